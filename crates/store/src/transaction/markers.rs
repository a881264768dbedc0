//! Reads and writes the markers of transaction messages.

use std::time::Duration;

use consign_core::ports::{CommitError, Mark, StoreError};
use consign_core::transaction::Spans;
use consign_core::transaction::marker::{
    Evidence, Fence, Forgotten, Look, MarkerStore, Pause, Standing, Unconfirmed,
};
use consign_core::transaction::message::{StoreName, TransactionKey, TransactionMessage};
use futures_util::FutureExt;

use crate::driver::SqlxBackend;
use crate::driver::database::{Backend, Database, Purpose};
use crate::driver::failure::{self, migrated};
use crate::driver::session::{Bind, Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::settling::micros;
use crate::sql::{
    TRANSACTION_CONFIRM, TRANSACTION_ENDED, TRANSACTION_FENCE, TRANSACTION_FORGET, TRANSACTION_LOOK,
    TRANSACTION_MARK, TRANSACTION_NOW, TRANSACTION_PUT_OFF, TRANSACTION_STANDING, TRANSACTION_UNCONFIRMED,
    TRANSACTION_UNFOUND,
};
use crate::statement::{LIST_MAX, lists, padded};
use crate::transaction::{LocalMarkers, MarkerKeeping, MarkerRow, StoredTransaction, marker, put_off};

/// The markers in `consign_transaction`. Clones share the same connections.
#[derive(Clone, Debug)]
pub struct TransactionMarkers<D = Database> {
    backend: D,
    database: Database,
    name: StoreName,
    keeping: MarkerKeeping,
}

impl<D: Backend> TransactionMarkers<D> {
    /// Creates the store. `database` must not be a replica, and all its users must pass the same `name`.
    pub fn new(database: D, name: StoreName, keeping: MarkerKeeping) -> Self {
        Self { database: database.clone().into(), backend: database, name, keeping }
    }

    /// Returns the database that holds the markers.
    pub fn database(&self) -> &D {
        &self.backend
    }

    async fn mark_in(
        &self,
        session: &mut Session<'_>,
        key: &TransactionKey,
        message: &TransactionMessage,
    ) -> Result<Mark, StoreError> {
        let row = MarkerRow::new(message, self.keeping.copy)?;
        let inserted = query(&session.own(TRANSACTION_MARK))
            .bind(key)
            .bind(&message.topic)
            .bind(&message.event_id)
            .bind(&message.event_type)
            .bind(&message.business_key)
            .bind(&row.headers)
            .bind(row.payload)
            .bind(&row.digest)
            .bind(Bind::After(micros(self.keeping.first_look)))
            .execute(session)
            .await;
        match inserted {
            Ok(_) => Ok(Mark::Inserted),
            Err(error) if failure::is_duplicate(&error) => Ok(Mark::Taken),
            Err(error) => Err(self.database.classify(&migrated(error))),
        }
    }
}

impl<D: SqlxBackend> LocalMarkers for TransactionMarkers<D> {
    type Database = D::Sqlx;

    async fn mark(
        &self,
        tx: &mut sqlx::Transaction<'static, D::Sqlx>,
        key: &TransactionKey,
        message: &TransactionMessage,
    ) -> Result<Mark, StoreError> {
        self.mark_in(&mut self.backend.session(tx), key, message).await
    }

    async fn commit(&self, tx: sqlx::Transaction<'static, D::Sqlx>) -> Result<(), CommitError> {
        D::commit(tx, false).await.map_err(|error| self.database.classify_commit(&error))
    }
}

impl<D: Backend> MarkerStore for TransactionMarkers<D> {
    fn name(&self) -> &StoreName {
        &self.name
    }

    async fn look(&self, key: &TransactionKey) -> Result<Look, StoreError> {
        let key = key.clone();
        let reading = self.database.read(move |session| {
            async move {
                let select = query(&session.own(TRANSACTION_LOOK)).bind(key.as_str());
                let row = select.fetch_one(session).await.map_err(migrated)?;
                let state: Option<String> = row.get("state")?;
                Ok(Look { marker: marker(state.as_deref())?, now_micros: row.get("now_micros")? })
            }
            .boxed()
        });
        reading.await
    }

    async fn fence(&self, key: &TransactionKey, topic: &str) -> Result<Fence, StoreError> {
        let (key, topic) = (key.clone(), topic.to_owned());
        let unit = self.database.transact(Purpose::General, move |session| {
            async move {
                let insert = query(&session.own(TRANSACTION_FENCE)).bind(key.as_str()).bind(&topic);
                match insert.execute(session).await {
                    Ok(_) => Ok(Fence::Inserted),
                    Err(error) if failure::is_duplicate(&error) => Ok(Fence::Taken),
                    Err(error) => Err(migrated(error)),
                }
            }
            .boxed()
        });
        unit.await
    }

    async fn now(&self) -> Result<i64, StoreError> {
        let reading = self.database.read(move |session| {
            async move {
                let row = query(&session.own(TRANSACTION_NOW)).fetch_one(session).await?;
                Ok(row.get("now_micros")?)
            }
            .boxed()
        });
        reading.await
    }

    async fn unconfirmed(
        &self,
        limit: u32,
        pause: Pause,
    ) -> Result<Vec<Result<Unconfirmed, StoreError>>, StoreError> {
        let limit = limit.min(u32::try_from(LIST_MAX).unwrap_or(u32::MAX));
        let unit = self.database.transact(Purpose::General, move |session| {
            async move { due(session, limit, pause).await }.boxed()
        });
        Ok(unit.await?.into_iter().map(StoredTransaction::unconfirmed).collect())
    }

    async fn confirm(&self, keys: &[TransactionKey], evidence: Evidence) -> Result<u64, StoreError> {
        let mut keys = keys.to_vec();
        keys.sort_unstable();
        let unit = self.database.transact(Purpose::General, move |session| {
            async move {
                let mut confirmed = 0;
                for list in lists(&keys) {
                    let text = session.own_list(TRANSACTION_CONFIRM, list.len());
                    let update = query(&text).bind(evidence.word()).bind_all(padded(list));
                    confirmed += update.execute(session).await.map_err(migrated)?;
                }
                Ok(confirmed)
            }
            .boxed()
        });
        unit.await
    }

    async fn forget(&self, spans: &Spans, limit: u32) -> Result<Forgotten, StoreError> {
        let spans = *spans;
        let unit = self.database.transact(Purpose::General, move |session| {
            async move {
                let keep = micros(spans.keep());
                let ended = query(&session.own(TRANSACTION_ENDED));
                let ended = keys(
                    session,
                    ended.bind(Bind::Before(keep)).bind(limit).bind(Bind::Before(keep)).bind(limit),
                )
                .await?;
                let keep_unfound = micros(spans.keep_unconfirmed());
                let unfound =
                    query(&session.own(TRANSACTION_UNFOUND)).bind(Bind::Before(keep_unfound)).bind(limit);
                let unfound = keys(session, unfound).await?;
                let more = [ended.len(), unfound.len()].iter().any(|&found| found >= limit as usize);
                Ok(Forgotten {
                    ended: delete(session, ended, keep).await?,
                    unconfirmed: delete(session, unfound, keep_unfound).await?,
                    more,
                })
            }
            .boxed()
        });
        unit.await
    }

    async fn standing(&self) -> Result<Standing, StoreError> {
        let reading = self.database.read(move |session| {
            async move {
                let select = query(&session.own(TRANSACTION_STANDING));
                let row = select.fetch_one(session).await.map_err(migrated)?;
                let unconfirmed: i64 = row.get("unconfirmed")?;
                let oldest: Option<i64> = row.get("oldest_micros")?;
                Ok(Standing {
                    unconfirmed: unconfirmed.unsigned_abs(),
                    oldest_unconfirmed: oldest.map(|age| Duration::from_micros(age.max(0).unsigned_abs())),
                })
            }
            .boxed()
        });
        reading.await
    }
}

/// Returns the unconfirmed transactions that are due for a check, and schedules their next check.
async fn due(
    session: &mut Session<'_>,
    limit: u32,
    pause: Pause,
) -> Result<Vec<StoredTransaction>, UnitError> {
    let select = query(&session.own(TRANSACTION_UNCONFIRMED)).bind(limit);
    let rows = select.fetch_all(session).await.map_err(migrated)?;
    let mut found = rows.iter().map(stored).collect::<Result<Vec<_>, _>>()?;
    for (pause, keys) in put_off(&mut found, pause) {
        for list in lists(&keys) {
            let text = session.own_list(TRANSACTION_PUT_OFF, list.len());
            let update = query(&text).bind(Bind::After(micros(pause))).bind_all(padded(list));
            update.execute(session).await?;
        }
    }
    Ok(found)
}

fn stored(row: &Row) -> Result<StoredTransaction, sqlx::Error> {
    Ok(StoredTransaction {
        key: row.get("transaction_key")?,
        topic: row.get("topic")?,
        event_id: row.get("event_id")?,
        event_type: row.get("event_type")?,
        business_key: row.get("business_key")?,
        headers: row.get("headers")?,
        payload: row.get("payload")?,
        digest: row.get("payload_digest")?,
        attempts: row.get("attempts")?,
        age_micros: row.get("age_micros")?,
    })
}

async fn keys(session: &mut Session<'_>, select: Query) -> Result<Vec<String>, UnitError> {
    let rows = select.fetch_all(session).await.map_err(migrated)?;
    let mut keys = rows.iter().map(|row| row.get(0)).collect::<Result<Vec<String>, sqlx::Error>>()?;
    // Change rows in key order to avoid deadlocks.
    keys.sort_unstable();
    Ok(keys)
}

async fn delete(session: &mut Session<'_>, keys: Vec<String>, keep_micros: i64) -> Result<u64, UnitError> {
    let mut deleted = 0;
    for list in lists(&keys) {
        let text = session.own_list(TRANSACTION_FORGET, list.len());
        let statement = query(&text).bind_all(padded(list));
        deleted += statement.bind(Bind::Before(keep_micros)).execute(session).await?;
    }
    Ok(deleted)
}
