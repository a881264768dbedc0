//! Ordered mode: finds the earlier events of a page's aggregates, in the retry table and in the source table.

use consign_core::internal::source::{BlockerSearch, Blockers, RetryState};
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::copies::on_retry_table;
use super::writes::Leased;
use crate::driver::database::Purpose;
use crate::driver::session::Row;
use crate::sql;
use crate::statement::flag::Flag;

impl Leased {
    /// Runs the search. With `blocks_behind_dead`, dead letters count as unfinished.
    pub(super) async fn find_blockers(
        &self,
        mut search: BlockerSearch,
        blocks_behind_dead: bool,
    ) -> Result<Blockers, StoreError> {
        let layout = &self.layout;
        let store = self.source.outbox.store();
        let retries = self.source.outbox.prepared().await?;
        let mut blockers = Blockers::default();
        let unfinished = |listed| {
            on_retry_table(
                layout,
                &retries,
                sql::COPY_BLOCKERS,
                &[(Flag::BLOCK, blocks_behind_dead), (Flag::LISTED, listed)],
            )
        };
        // Usually the retry table has no unfinished event at all, and the aggregates need not be sent.
        let any = unfinished(false);
        let probing = store.transact(Purpose::Poll, |session| {
            async { Ok(any.fetch_optional(session).await?.is_some()) }.boxed()
        });
        if self.source.outbox.reset_if_stale(probing.await)? {
            search.aggregate_ids.sort_unstable();
            search.aggregate_ids.dedup();
            let decode = |row: &Row| {
                let state =
                    if row.get::<i64>("is_dead")? == 1 { RetryState::Dead } else { RetryState::Unsent };
                Ok(((row.get("aggregate_type")?, row.get("aggregate_id")?), state))
            };
            let select = unfinished(true).list("aggregate_ids", &search.aggregate_ids).searching();
            blockers.in_retry_table = store.list(select, decode).await?;
        }
        if let Some(last) = &search.up_to {
            let flags = [
                (Flag::BOUNDED, last.sequence.is_some() || !layout.reads_sequence),
                (Flag::EXCLUDING, !search.excluded_ids.is_empty()),
            ];
            let select = layout.bind_cursor(layout.query(sql::SOURCE_BLOCKERS, &flags), last);
            let select = layout
                .bind_aggregates(layout.bind_excluded(select, &search.excluded_ids), &search.aggregates);
            let purpose = self.read_purpose(search.excluded_ids.len().max(search.aggregates.len()));
            let rows = store
                .transact(purpose, |session| async { Ok(select.fetch_all(session).await?) }.boxed())
                .await?;
            let decode =
                |row: &Row| Ok((layout.key.read_id(row)?.into(), row.get::<Vec<u8>>("order_key")?.into()));
            let pending: Result<_, sqlx::Error> = rows.iter().map(decode).collect();
            blockers.pending = pending.map_err(|error| StoreError::Schema(error.to_string()))?;
        }
        Ok(blockers)
    }
}
