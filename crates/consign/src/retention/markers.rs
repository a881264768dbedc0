//! Purges old markers in the background, in one process at a time.
//!
//! No index sorts the markers by age, so each pass reads all of them.

use std::convert::Infallible;
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::problem::{Problem, ProblemKind};
use consign_store::inbox::purge::{purge_markers_with_pauses, purge_scope_digest};
use consign_store::operators::clock::check_clocks;
use consign_store::record::{PurgeMarkers, PurgeReport};
use consign_store::{Database, Inbox};
use tokio::sync::watch;
use tokio::time::sleep;

use super::failures::PurgeFailures;
use super::{STEP_ROWS_MAX, pause_after};
use crate::problems::{self, new_reporter};
use crate::shutdown::shutdown;

/// The pause between two passes, and the duration of the lease that keeps other processes from starting one.
const INTERVAL: Duration = Duration::from_hours(1);
/// How often the lease is renewed during a pass, and how often other processes try to take it.
const LEASE_INTERVAL: Duration = Duration::from_mins(5);
const NAMES_SHOWN: usize = 10;

/// The purge of a marker table.
pub struct MarkerPurge {
    pub inbox: Inbox,
    /// The database with the table `consign_process`.
    pub home: Database,
    pub table: String,
    pub retention: Duration,
    /// Whether the markers outside the inbox's scope are known to belong to other services.
    pub is_shared: bool,
}

impl MarkerPurge {
    /// Deletes the old markers once an hour. Processes take turns through a lease. A lasting failure is stored as a
    /// problem. The future can be dropped at any time, and that problem then expires.
    pub async fn run(&self) -> Infallible {
        let failures = PurgeFailures::default();
        let growth = watch::Sender::new(None);
        let failure = |error| Problem::new(ProblemKind::MarkerPurgeFails, &self.table, error);
        let current =
            || failures.lasting_error().map(failure).into_iter().chain(growth.borrow().clone()).collect();
        let write = |reporter: String, problem, duration| async move {
            self.home.report_problem(&reporter, &problem, duration).await
        };

        let (_trigger, never_stops) = shutdown();
        let passes = Box::pin(repeat_passes(self, &failures, &growth));
        tokio::join!(passes, problems::report(current, write, never_stops)).0
    }

    /// Returns the problem of the markers that a finished pass has left to grow, if there are any.
    pub fn growth_problem(&self, report: &PurgeReport) -> Option<Problem> {
        let names: Vec<String> =
            report.growing_names.iter().take(NAMES_SHOWN).map(|name| format!("{name:?}")).collect();
        (!self.is_shared && !names.is_empty())
            .then(|| Problem::new(ProblemKind::MarkersNotPurged, &self.table, names.join(", ")))
    }
}

async fn repeat_passes(
    markers: &MarkerPurge,
    failures: &PurgeFailures,
    growth: &watch::Sender<Option<Problem>>,
) -> Infallible {
    let MarkerPurge { inbox, home, table, retention, .. } = markers;
    // Services that purge different consumers of one table must not wait for each other's lease.
    let scope = purge_scope_digest(inbox).map(|digest| format!(" {digest}")).unwrap_or_default();
    let subject = format!("purge {table}{scope}");
    let process = new_reporter();
    let take_lease = || home.hold(&subject, &process, "", INTERVAL);
    let purge = PurgeMarkers { retention: *retention, page: STEP_ROWS_MAX, limit: None };

    loop {
        // Check the clocks before taking the lease. If this host's clock is wrong, it cannot purge, and its lease
        // would block the processes that can. If the database's clock is ahead, the lease would expire far too
        // late.
        if let Err(error) = check_clocks(home).await {
            failures.record(Some(&error));
            wait_after_failure(table, &error).await;
            continue;
        }

        // The lease only saves work, so the pass also runs if the lease cannot be stored.
        if take_lease().await == Ok(false) {
            failures.record(None);
            sleep(LEASE_INTERVAL).await;
            continue;
        }

        let renewing = async {
            loop {
                sleep(LEASE_INTERVAL).await;
                let _ = take_lease().await;
            }
        };
        let purged = tokio::select! {
            purged = purge_markers_with_pauses(inbox, &purge, pause_after) => purged,
            never = renewing => never,
        };

        failures.record(purged.as_ref().err());
        match purged {
            Ok(report) => {
                growth.send_replace(markers.growth_problem(&report));
                tracing::info!(
                    table,
                    rows = report.purged,
                    "purged markers older than their retention period"
                );
                sleep(INTERVAL).await;
            }
            Err(error) => wait_after_failure(table, &error).await,
        }
    }
}

async fn wait_after_failure(table: &str, error: &StoreError) {
    tracing::warn!(table, %error, "cannot purge old markers; retrying in five minutes");
    sleep(LEASE_INTERVAL).await;
}
