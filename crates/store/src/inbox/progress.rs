//! Stores the latest version and state that a consumer has applied for each aggregate, for its guards.

use std::collections::HashMap;

use consign_core::guard::Progress;
use consign_core::ports::{Advance, StoreError};

use crate::driver::dialect::Dialect;
use crate::driver::failure::store_error;
use crate::driver::session::{Query, Session, query};
use crate::operators::record::draft::{whole_aggregate, whole_consumer, whole_state};
use crate::sql::{PROGRESS_INSERT, PROGRESS_SELECT, PROGRESS_UPDATE};
use crate::statement::packet;
use crate::statement::padded;
use crate::statement::text::{ListText, RowsText};
use crate::table::diagnostic::explain_unexpected_key;

#[derive(Debug)]
pub(crate) struct ProgressTexts {
    select: ListText,
    insert: RowsText,
    update: RowsText,
}

/// The keys of the progress rows to lock.
#[derive(Debug)]
pub(crate) struct Wanted {
    consumer: String,
    aggregates: Vec<String>,
}

impl ProgressTexts {
    pub(super) fn new(dialect: Dialect) -> Self {
        let rendering = dialect.rendering();
        Self {
            select: ListText::rendered(dialect, &rendering, PROGRESS_SELECT),
            insert: RowsText::rendered(dialect, &rendering, PROGRESS_INSERT),
            update: RowsText::rendered(dialect, &rendering, PROGRESS_UPDATE),
        }
    }

    /// Locks and reads the progress rows, in the order of `wanted`.
    pub(super) async fn lock(
        &self,
        session: &mut Session<'_>,
        wanted: &Wanted,
    ) -> Result<Vec<Option<Progress>>, sqlx::Error> {
        let mut found: HashMap<String, Progress> = HashMap::with_capacity(wanted.aggregates.len());
        let weigh = |aggregate: &String| packet::weight(1, aggregate.len());
        for aggregates in packet::pieces(&wanted.aggregates, |rest| packet::list(rest, weigh)) {
            let select = query(self.select.sized(aggregates.len())).bind(&wanted.consumer);
            for row in select.bind_all(padded(aggregates)).fetch_all(session).await? {
                found.insert(row.get(0)?, Progress { version: row.get(1)?, state: row.get(2)? });
            }
        }
        Ok(wanted.aggregates.iter().map(|aggregate| found.get(aggregate).cloned()).collect())
    }

    /// Classifies a duplicate-key error from inserting the first progress rows of some aggregates.
    pub(super) async fn classify_duplicate(
        &self,
        session: &mut Session<'_>,
        first: &Wanted,
        error: &sqlx::Error,
    ) -> Result<StoreError, sqlx::Error> {
        let found = self.lock(session, first).await?;
        Ok(if found.iter().any(Option::is_some) {
            StoreError::Contended(
                "another transaction applied the first event of the same aggregate concurrently".into(),
            )
        } else {
            explain_unexpected_key(store_error(error))
        })
    }

    /// Builds the statements that save `advances`, INSERTs first. Each comes with the keys that it inserts,
    /// for [`Self::classify_duplicate`]. Fails if a value is longer than its column.
    pub(super) fn save(
        &self,
        consumer: &str,
        advances: &[Advance<'_>],
    ) -> Result<Vec<(Query, Wanted)>, StoreError> {
        let consumer = whole_consumer(consumer)?;
        let mut ready = Vec::new();
        for first in [true, false] {
            let text = if first { &self.insert } else { &self.update };
            let mut rows = Vec::new();
            for advance in advances.iter().filter(|advance| advance.first == first) {
                let state = advance.progress.state.as_deref().map(whole_state).transpose()?;
                rows.push((whole_aggregate(advance.aggregate)?, advance.progress.version, state));
            }
            let weigh = |(aggregate, _, state): &(String, Option<i64>, Option<String>)| {
                let state = state.as_ref().map_or(0, String::len);
                packet::weight(4, consumer.len() + aggregate.len() + 8 + state)
            };
            for piece in packet::pieces(&rows, |rest| packet::rows(rest, weigh)) {
                let write = query(text.sized(piece.len()));
                let write = piece.iter().fold(write, |write, (aggregate, version, state)| {
                    write.bind(version).bind(state).bind(&consumer).bind(aggregate)
                });
                let steps = if first { piece } else { &[] };
                let aggregates = steps.iter().map(|(aggregate, ..)| aggregate.clone()).collect();
                ready.push((write, Wanted { consumer: consumer.clone(), aggregates }));
            }
        }
        Ok(ready)
    }
}

impl Wanted {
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
