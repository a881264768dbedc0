//! Stores a consumer's *progress*: the latest version and state that it has applied for each aggregate. A
//! guard compares a message with that progress to detect one that is outdated or too early.
//!
//! The consumer locks the rows, checks its guard, and saves the new progress, all in the transaction of the marker.
//! A new aggregate has no row to lock, so two transactions can race for its INSERT. The loser gets
//! `StoreError::Contended`.

use std::collections::HashMap;

use consign_core::guard::Progress;
use consign_core::ports::{Advance, StoreError};

use crate::driver::dialect::Dialect;
use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Insertion, Query, Session, query};
use crate::driver::unit::UnitError;
use crate::operators::record::draft::{whole_aggregate, whole_consumer, whole_state};
use crate::sql::{PROGRESS_INSERT, PROGRESS_SELECT, PROGRESS_UPDATE};
use crate::table::diagnostic::explain_unexpected_key;

/// The statements for the table `consign_progress`.
#[derive(Debug)]
pub(crate) struct ProgressStatements {
    select: Sql,
    insert: Sql,
    update: Sql,
}

/// The keys of the progress rows to lock.
#[derive(Debug)]
pub(crate) struct ProgressKeys {
    consumer: String,
    aggregates: Vec<String>,
}

/// The statements that save the progress of some aggregates.
pub(super) struct Saving {
    insert: Query,
    /// The keys that `insert` adds.
    new_keys: ProgressKeys,
    update: Query,
}

impl ProgressStatements {
    pub(super) fn new(dialect: Dialect) -> Self {
        let own = |file| Sql::own(dialect, file);
        Self { select: own(PROGRESS_SELECT), insert: own(PROGRESS_INSERT), update: own(PROGRESS_UPDATE) }
    }

    /// Locks and reads the progress rows, in the order of `wanted`. An aggregate without a row has `None`.
    pub(super) async fn lock(
        &self,
        session: &mut Session<'_>,
        wanted: &ProgressKeys,
    ) -> Result<Vec<Option<Progress>>, sqlx::Error> {
        let mut found: HashMap<String, Progress> = HashMap::with_capacity(wanted.aggregates.len());
        let select = query(&self.select).set("consumer", &wanted.consumer).list("keys", &wanted.aggregates);
        for row in select.fetch_all(session).await? {
            found.insert(row.get(0)?, Progress { version: row.get(1)?, state: row.get(2)? });
        }
        Ok(wanted.aggregates.iter().map(|aggregate| found.get(aggregate).cloned()).collect())
    }

    /// Builds the statements that save `advances`. Fails if a value is longer than its column.
    pub(super) fn build_saves(&self, consumer: &str, advances: &[Advance<'_>]) -> Result<Saving, StoreError> {
        // `first` selects the aggregates that have no row yet, and so need an INSERT.
        let write = |text: &Sql, first: bool| {
            let rows: Vec<_> = advances.iter().filter(|advance| advance.first == first).collect();
            let keys =
                ProgressKeys::new(consumer, &rows.iter().map(|row| row.aggregate).collect::<Vec<_>>())?;
            let states = rows.iter().map(|row| row.progress.state.as_deref().map(whole_state).transpose());
            let write = query(text)
                .list("version", rows.iter().map(|row| row.progress.version))
                .list("state", states.collect::<Result<Vec<_>, _>>()?)
                .list("consumer", rows.iter().map(|_| consumer))
                .list("aggregate", &keys.aggregates);
            Ok::<_, StoreError>((write, keys))
        };
        let (insert, new_keys) = write(&self.insert, true)?;
        Ok(Saving { insert, new_keys, update: write(&self.update, false)?.0 })
    }

    /// Runs the statements. After an error, the transaction must be rolled back.
    pub(super) async fn save(&self, session: &mut Session<'_>, saving: Saving) -> Result<(), UnitError> {
        let Saving { insert, mut new_keys, update } = saving;
        if let Insertion::Taken { rows, error } =
            insert.insert_new(session).await.map_err(with_migration_advice)?
        {
            // A key was taken. If none of these aggregates has a row, another unique key rejected the INSERT.
            new_keys.aggregates = new_keys.aggregates[rows].to_vec();
            if self.lock(session, &new_keys).await?.iter().all(Option::is_none) {
                return Err(explain_unexpected_key(error).into());
            }
            let reason = "another transaction applied the first event of the same aggregate concurrently";
            return Err(StoreError::Contended(reason.into()).into());
        }
        update.execute(session).await.map(drop).map_err(with_migration_advice)
    }
}

impl ProgressKeys {
    /// Fails if a name is longer than its column.
    pub(super) fn new(consumer: &str, aggregates: &[&str]) -> Result<Self, StoreError> {
        Ok(Self {
            consumer: whole_consumer(consumer)?,
            aggregates: aggregates
                .iter()
                .map(|aggregate| whole_aggregate(aggregate))
                .collect::<Result<_, _>>()?,
        })
    }
}
