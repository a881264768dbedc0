//! Detects rows that wait for a destination which their relay cannot reach, for `status` and `doctor`.
//!
//! The leader of a source table, or of an outbox that it reads in sequence, leaves such rows unchanged during an
//! outage. No table then records the error, so the relay must report it as a problem.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consign_core::ports::{Destination, Readiness, StoreError};
use consign_core::route::{DestinationName, RouteTable};
use consign_store::criteria::Criteria;
use consign_store::destination::DestinationFilter;
use consign_store::outbox::source::state::count_due_rows;
use consign_store::{Outbox, SourceTable};
use futures_util::FutureExt;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::REPORT_INTERVAL;
use crate::consumer::progress::one_line;
use crate::reload::Reload;

/// A shorter outage may be a start or a reconnect.
const REPORT_AFTER: Duration = Duration::from_secs(10);

/// Watches the destinations of one outbox. It queries the database only during an outage.
pub(crate) struct OutageWatch<D> {
    /// The outbox table. With a `source`, this is its retry table.
    pub(crate) outbox: Outbox,
    pub(crate) source: Option<Box<SourceTable>>,
    pub(crate) destinations: BTreeMap<DestinationName, Arc<D>>,
    pub(crate) routes: RouteTable,
    /// Replaces `routes` when the config changes.
    pub(crate) reload: Reload,
}

impl<D: Destination> OutageWatch<D> {
    /// Sets `detail` to the error of the first destination that has been down for [`REPORT_AFTER`] and may have
    /// waiting rows, or else to `None`. Reports nothing while `keeps_rows_in_place` returns false. Never returns.
    pub(crate) async fn run(
        mut self,
        keeps_rows_in_place: impl Fn() -> bool,
        detail: &watch::Sender<Option<String>>,
    ) {
        // Make searches of the outbox include the rows of the source table.
        if let Some(source) = &self.source {
            self.outbox = self.outbox.with_kept_rows(source);
        }

        let mut down_since = BTreeMap::new();
        loop {
            sleep(REPORT_INTERVAL).await;
            if let Some(changes) = self.reload.taken().now_or_never() {
                self.routes = changes.routes;
            }

            let mut found = None;
            for (name, destination) in &self.destinations {
                let Some(error) = error_of(&**destination) else {
                    down_since.remove(name);
                    continue;
                };
                let has_lasted =
                    down_since.entry(name.clone()).or_insert_with(Instant::now).elapsed() >= REPORT_AFTER;
                // A failed lookup must not hide the outage.
                if has_lasted
                    && found.is_none()
                    && keeps_rows_in_place()
                    && self.may_have_rows_for(name).await.unwrap_or(true)
                {
                    found = Some(format!(
                        "a running relay cannot reach destination {name}: {}",
                        one_line(&error)
                    ));
                }
            }

            detail.send_replace(found);
        }
    }

    /// Returns false if no row is due, or if none of the pending rows goes to this destination.
    async fn may_have_rows_for(&self, destination: &DestinationName) -> Result<bool, StoreError> {
        let has_due_rows = match self.source.as_deref() {
            Some(source) => count_due_rows(&self.outbox.intake(source.clone()), 1).await? > 0,
            None => self.outbox.oldest_pending().await?.is_some(),
        };
        // The rows of an append-only table cannot be searched by destination.
        let is_searchable = self.source.as_deref().is_none_or(SourceTable::keeps_rows);
        if !has_due_rows || !is_searchable || self.destinations.len() == 1 {
            return Ok(has_due_rows);
        }
        let mut criteria = Criteria::new("NEW");
        criteria.destination = Some(DestinationFilter::new(destination.as_str(), &self.routes));
        let count = self.outbox.count(&criteria, false).await?;
        // A capped count has not examined all rows, so it cannot rule out a match.
        Ok(count.matched > 0 || count.is_capped)
    }
}

/// Returns why the destination is unavailable. `readiness_after` resolves at once only in that case.
fn error_of(destination: &impl Destination) -> Option<String> {
    match destination.readiness_after(&Readiness::Accepting).now_or_never()? {
        Readiness::Unavailable(reason) => Some(reason),
        Readiness::Accepting => None,
    }
}
