//! Reads and writes the table `consign_transaction`, which supports `RocketMQ`'s transaction messages.
//!
//! The broker hides such a message until it learns whether the producer's database transaction committed. A
//! *marker* is the row that records the answer:
//!
//! 1. `mark` inserts it inside the producer's transaction, so it exists only if that commits.
//! 2. When the broker asks, `look` reads it. If it is missing, `fence` inserts a rollback marker with the
//!    same key, so that the transaction can no longer commit.
//! 3. `unconfirmed` lists the committed markers whose message has not been seen in its topic, and `confirm`
//!    records that it has.
//! 4. `forget` purges old markers.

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
use crate::driver::failure::with_migration_advice;
use crate::driver::session::{Insertion, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::sql::{
    File, TRANSACTION_CONFIRM, TRANSACTION_ENDED, TRANSACTION_FENCE, TRANSACTION_FORGET, TRANSACTION_LOOK,
    TRANSACTION_MARK, TRANSACTION_NOW, TRANSACTION_PUT_OFF, TRANSACTION_STANDING, TRANSACTION_UNCONFIRMED,
    TRANSACTION_UNFOUND,
};
use crate::statement::LIST_MAX;
use crate::table::numbers::micros;
use crate::transaction::{LocalMarkers, MarkerKeeping, MarkerRow, StoredTransaction, marker, put_off};

/// The markers in `consign_transaction`. Clones share the same connections.
#[derive(Clone, Debug)]
pub struct TransactionMarkers<D = Database> {
    /// The database with its driver's type, which `mark` needs to use the caller's sqlx transaction.
    backend: D,
    /// The same database without that type, for all other statements.
    database: Database,
    name: StoreName,
    /// Whether a marker keeps a copy of its message, and when the message is first looked for.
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

    /// Inserts a committed marker in the caller's transaction. Returns [`Mark::Taken`] if the key has one
    /// already.
    async fn mark_in(
        &self,
        session: &mut Session<'_>,
        key: &TransactionKey,
        message: &TransactionMessage,
    ) -> Result<Mark, StoreError> {
        let row = MarkerRow::new(message, self.keeping.copy)?;
        let inserted = query(&session.own(TRANSACTION_MARK))
            .set("key", key)
            .set("topic", &message.topic)
            .set("event_id", &message.event_id)
            .set("event_type", &message.event_type)
            .set("business_key", &message.business_key)
            .set("headers", &row.headers)
            .set("payload", row.payload)
            .set("digest", &row.digest)
            .set("delay", micros(self.keeping.first_look))
            .insert_new(session)
            .await;
        match inserted {
            Ok(Insertion::Inserted) => Ok(Mark::Inserted),
            Ok(Insertion::Taken { .. }) => Ok(Mark::Taken),
            Err(error) => Err(self.database.classify(&with_migration_advice(error))),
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
                let select = query(&session.own(TRANSACTION_LOOK)).set("key", &key);
                let row = select.fetch_one(session).await.map_err(with_migration_advice)?;
                let state: Option<String> = row.get("state")?;
                Ok(Look { marker: marker(state.as_deref())?, now_micros: row.get("now_micros")? })
            }
            .boxed()
        });
        reading.await
    }

    async fn fence(&self, key: &TransactionKey, topic: &str) -> Result<Fence, StoreError> {
        let key = key.clone();
        let topic = topic.to_owned();
        let unit = self.database.transact(Purpose::General, move |session| {
            async move {
                let insert = query(&session.own(TRANSACTION_FENCE)).set("key", &key).set("topic", topic);
                match insert.insert_new(session).await.map_err(with_migration_advice)? {
                    Insertion::Inserted => Ok(Fence::Inserted),
                    Insertion::Taken { .. } => Ok(Fence::Taken),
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
            async move { take_due(session, limit, pause).await }.boxed()
        });
        Ok(unit.await?.into_iter().map(StoredTransaction::unconfirmed).collect())
    }

    async fn confirm(&self, keys: &[TransactionKey], evidence: Evidence) -> Result<u64, StoreError> {
        let mut keys = keys.to_vec();
        keys.sort_unstable();
        let unit = self.database.transact(Purpose::General, move |session| {
            async move {
                let update = query(&session.own(TRANSACTION_CONFIRM)).set("evidence", evidence.word());
                update.list("keys", &keys).execute(session).await.map_err(with_migration_advice)
            }
            .boxed()
        });
        unit.await
    }

    async fn forget(&self, spans: &Spans, limit: u32) -> Result<Forgotten, StoreError> {
        let spans = *spans;
        let unit = self.database.transact(Purpose::General, move |session| {
            async move {
                let [keep, keep_unconfirmed] = [spans.keep(), spans.keep_unconfirmed()].map(micros);
                // A marker has ended if it was confirmed or rolled back.
                let ended = keys_older_than(session, TRANSACTION_ENDED, keep, limit).await?;
                let unconfirmed =
                    keys_older_than(session, TRANSACTION_UNFOUND, keep_unconfirmed, limit).await?;
                let more = [ended.len(), unconfirmed.len()].iter().any(|&found| found >= limit as usize);
                Ok(Forgotten {
                    ended: delete(session, ended, keep).await?,
                    unconfirmed: delete(session, unconfirmed, keep_unconfirmed).await?,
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
                let row = select.fetch_one(session).await.map_err(with_migration_advice)?;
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
async fn take_due(
    session: &mut Session<'_>,
    limit: u32,
    pause: Pause,
) -> Result<Vec<StoredTransaction>, UnitError> {
    let select = query(&session.own(TRANSACTION_UNCONFIRMED)).set("limit", limit);
    let rows = select.fetch_all(session).await.map_err(with_migration_advice)?;
    let mut found = rows.iter().map(decode_row).collect::<Result<Vec<_>, _>>()?;
    for (pause, keys) in put_off(&mut found, pause) {
        let update = query(&session.own(TRANSACTION_PUT_OFF)).set("delay", micros(pause));
        update.list("keys", keys).execute(session).await?;
    }
    Ok(found)
}

fn decode_row(row: &Row) -> Result<StoredTransaction, sqlx::Error> {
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

/// Returns the keys that the query in `file` finds for this age, sorted.
async fn keys_older_than(
    session: &mut Session<'_>,
    file: File,
    age_micros: i64,
    limit: u32,
) -> Result<Vec<String>, UnitError> {
    let select = query(&session.own(file)).set("age", age_micros).set("limit", limit);
    let rows = select.fetch_all(session).await.map_err(with_migration_advice)?;
    let mut keys = rows.iter().map(|row| row.get(0)).collect::<Result<Vec<String>, sqlx::Error>>()?;
    // Change rows in key order to avoid deadlocks.
    keys.sort_unstable();
    Ok(keys)
}

async fn delete(session: &mut Session<'_>, keys: Vec<String>, keep_micros: i64) -> Result<u64, UnitError> {
    Ok(query(&session.own(TRANSACTION_FORGET))
        .list("keys", keys)
        .set("age", keep_micros)
        .execute(session)
        .await?)
}
