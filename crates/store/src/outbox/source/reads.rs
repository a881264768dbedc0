//! Runs the leader's reads of a source table, for the steps of a claim in `claim.rs`.
//!
//! A read returns a *page*, the next pending rows, and `page.rs` has its queries. This file avoids work around
//! them: an idle leader polls before it reads, and a read uses autocommit instead of a transaction where it can.

use std::sync::Arc;
use std::time::Instant;

use consign_core::ports::StoreError;
use consign_core::source::{Page, Read};
use consign_failpoint as failpoint;
use futures_util::FutureExt;

use super::expression::failure_of_expression;
use super::page;
use super::writes::LeasedSource;
use crate::driver::database::{LONG_LIST, Purpose};
use crate::sql;

impl LeasedSource {
    /// Returns the *horizon*, at which a scan of the table ends: the highest sequence of a pending row, as text.
    pub(super) async fn find_horizon(&self) -> Result<Option<String>, StoreError> {
        let select = self.layout.query(sql::SOURCE_HORIZON, &[]);
        Ok(self.source.list(select, |row| row.get::<Option<String>>("horizon")).await?.pop().flatten())
    }

    pub(super) async fn read_page(&self, read: Arc<Read>) -> Result<Page, StoreError> {
        if read.is_idle
            && let Some(empty) = self.empty_page_if_nothing_is_due().await?
        {
            return Ok(empty);
        }

        let store = self.source.outbox.store();
        let purpose = self.read_purpose(read.excluded_ids.len().max(read.excluded_aggregates.len()));
        let layout = Arc::clone(&self.layout);
        let first_try = Arc::clone(&read);
        let reading = store.transact(purpose, move |session| {
            async move { page::read(session, &layout, &first_try).await }.boxed()
        });

        let page = match reading.await {
            // A configured SQL expression that fails on one row fails the whole query, so find that row.
            Err(error) if self.layout.table.has_expressions() && failure_of_expression(&error).is_some() => {
                let layout = Arc::clone(&self.layout);
                store
                    .read(move |session| {
                        async move { page::read_isolating(session, &layout, &read).await }.boxed()
                    })
                    .await
            }
            page => page,
        };

        // A statement timeout counts as contention.
        if matches!(page, Err(StoreError::Contended(_))) {
            self.shared.leader().read_timed_out();
        }
        page.inspect(|_| failpoint::pass("claim.after_select"))
    }

    /// Checks for a due row with a query that is cheaper than a read.
    async fn empty_page_if_nothing_is_due(&self) -> Result<Option<Page>, StoreError> {
        let poll = self.layout.query(sql::SOURCE_POLL, &[self.layout.few_flag()]);
        let polling = self.source.outbox.store().transact(Purpose::Autocommit, move |session| {
            async move {
                let began = Instant::now();
                let is_empty = poll.fetch_optional(session).await?.is_none();
                Ok(is_empty.then(|| Page { took: began.elapsed(), ..Page::default() }))
            }
            .boxed()
        });
        polling.await
    }

    /// Chooses between autocommit and a claim's transaction, for a query whose longest list has `list_length`
    /// items.
    ///
    /// Autocommit saves round trips, but a [`LONG_LIST`] needs the plan of a claim's transaction.
    pub(super) fn read_purpose(&self, list_length: usize) -> Purpose {
        let dialect = self.layout.dialect;
        let needs_own_plan = dialect.arrays && list_length >= LONG_LIST;
        if (dialect.autocommits || dialect.locks_all) && !needs_own_plan {
            Purpose::Autocommit
        } else {
            Purpose::Claim
        }
    }
}
