//! Finds the earlier events that rows of a source table must wait for in ordered mode.
//!
//! An earlier event of the same aggregate may have failed, and be in the retry table. Or it may be a pending row
//! that the leader's read has left out, for example because it is scheduled for later. This file only runs the
//! searches. `SourceLeader` in `consign_core` decides which rows wait; see `claim.rs`.
//!
//! An [`OrderKey`] identifies an aggregate. The methods of [`LeasedSource`] serve the leader's claims. Those of
//! [`Intake`] need no leader lease, and serve operators and the check of retried events in `copy_facts.rs`.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use consign_core::ports::StoreError;
use consign_core::source::{OrderKey, RetryState, RowKey, RowSearch, UnfinishedRetries};
use futures_util::FutureExt;

use super::copies::on_retry_table;
use super::layout::Layout;
use super::state::Intake;
use super::writes::LeasedSource;
use crate::driver::database::Purpose;
use crate::driver::session::Row;
use crate::flag::Flag;
use crate::outbox::ordered::blockers::SampledRow;
use crate::sql;

impl LeasedSource {
    /// Returns the unfinished events that these aggregates have in the retry table. With `blocks_behind_dead`, dead
    /// letters count as unfinished.
    pub(super) async fn find_retries(
        &self,
        mut aggregate_ids: Vec<String>,
        blocks_behind_dead: bool,
    ) -> Result<UnfinishedRetries, StoreError> {
        // Usually the retry table has no unfinished event at all, and the aggregates need not be sent.
        let has_unsent = match self.any_retry(blocks_behind_dead).await? {
            None => return Ok(UnfinishedRetries::default()),
            Some(RetryState::Unsent) => true,
            // The query returns only one row, so ask again without dead letters.
            Some(RetryState::Dead) => self.any_retry(false).await?.is_some(),
        };
        aggregate_ids.sort_unstable();
        aggregate_ids.dedup();
        let retries = self.source.outbox.prepared().await?;
        let flags = [(Flag::BLOCK, blocks_behind_dead), (Flag::LISTED, true)];
        let select = on_retry_table(&self.layout, &retries, sql::COPY_BLOCKERS, &flags);
        let select = select.list("aggregate_ids", &aggregate_ids).searching();
        let decode =
            |row: &Row| Ok(((row.get("aggregate_type")?, row.get("aggregate_id")?), decode_state(row)?));
        Ok(UnfinishedRetries { has_unsent, of_page: self.source.outbox.store().list(select, decode).await? })
    }

    /// Returns the state of any unsent event of the retry table, or with `or_dead` also of a dead letter.
    async fn any_retry(&self, or_dead: bool) -> Result<Option<RetryState>, StoreError> {
        let outbox = &self.source.outbox;
        let retries = outbox.prepared().await?;
        let select = on_retry_table(&self.layout, &retries, sql::COPY_BLOCKERS, &[(Flag::BLOCK, or_dead)]);
        let probing = outbox.store().transact(Purpose::Autocommit, |session| {
            async { Ok(select.fetch_optional(session).await?.as_ref().map(decode_state).transpose()?) }
                .boxed()
        });
        outbox.reset_if_stale(probing.await)
    }

    /// Returns the id and the aggregate of the pending rows that the search selects in the source table, in order.
    pub(super) async fn find_earlier_rows(
        &self,
        search: RowSearch,
    ) -> Result<Vec<(Arc<str>, OrderKey)>, StoreError> {
        let layout = &self.layout;
        let flags = [
            // A row whose sequence is NULL cannot be the end of a range.
            (Flag::BOUNDED, search.up_to.sequence.is_some() || !layout.has_flag(Flag::SEQUENCE)),
            (Flag::EXCLUDING, !search.excluded_ids.is_empty()),
        ];
        let select = layout.bind_cursor(layout.query(sql::SOURCE_BLOCKERS, &flags), &search.up_to);
        let select =
            layout.bind_aggregates(layout.bind_excluded(select, &search.excluded_ids), &search.aggregates);
        let purpose = self.read_purpose(search.excluded_ids.len().max(search.aggregates.len()));
        let store = self.source.outbox.store();
        let rows =
            store.transact(purpose, |session| async { Ok(select.fetch_all(session).await?) }.boxed()).await?;
        let pending: Result<_, _> = rows.iter().map(|row| decode_id_and_aggregate(layout, row)).collect();
        pending.map_err(|error| StoreError::Schema(error.to_string()))
    }
}

impl Intake {
    /// Reads the first pending rows in their order for `status` and `trace`.
    pub(in crate::outbox) async fn sample_pending_rows(
        &self,
        limit: u32,
    ) -> Result<Vec<SampledRow>, StoreError> {
        let layout = self.layout().await?;
        let select = self.sample_query(&layout, sql::SOURCE_SCHEDULED, limit).await?;
        self.list(select, |row| SampledRow::read(layout.key.read_id(row)?, row)).await
    }

    /// Returns the id of the pending row that directly precedes each of these rows in its aggregate, if there is one.
    pub(super) async fn find_predecessors(
        &self,
        layout: &Arc<Layout>,
        rows: &[RowKey],
    ) -> Result<HashMap<Arc<str>, Arc<str>>, StoreError> {
        let aggregates: Vec<OrderKey> = rows.iter().filter_map(|row| row.aggregate.clone()).collect();
        if aggregates.is_empty() {
            return Ok(HashMap::new());
        }

        let select = layout.bind_aggregates(layout.list_query(sql::SOURCE_BLOCKERS, rows, &[]), &aggregates);
        let wanted: HashSet<Arc<str>> = rows.iter().map(|row| Arc::clone(&row.id)).collect();
        let layout = Arc::clone(layout);
        let reading = self.outbox.store().transact(Purpose::Claim, move |session| {
            async move {
                // A blocked aggregate can have any number of rows, so they are not collected.
                let mut latest = HashMap::new();
                let mut predecessors = HashMap::new();
                let take = &mut |row| {
                    let (id, aggregate) = decode_id_and_aggregate(&layout, &row)?;
                    let earlier = latest.insert(aggregate, Arc::clone(&id));
                    predecessors
                        .extend(earlier.filter(|_| wanted.contains(&id)).map(|earlier| (id, earlier)));
                    Ok(())
                };
                select.each(session, take).await?;
                Ok(predecessors)
            }
            .boxed()
        });
        reading.await
    }
}

/// Decodes a row of `copy_blockers.sql`.
fn decode_state(row: &Row) -> Result<RetryState, sqlx::Error> {
    Ok(if row.get::<i64>("is_dead")? == 1 { RetryState::Dead } else { RetryState::Unsent })
}

/// Decodes a row of `source_blockers.sql`.
fn decode_id_and_aggregate(layout: &Layout, row: &Row) -> Result<(Arc<str>, OrderKey), sqlx::Error> {
    Ok((layout.key.read_id(row)?.into(), row.get::<Vec<u8>>("order_key")?.into()))
}
