//! Keeps the [`Problem`]s of a running relay or consumer in the database, for `status` and `doctor`.
//!
//! Those commands run in another process, and cannot see an error such as a lost broker connection. So [`report`]
//! stores each problem as an expiring row of `consign_process`, and renews the row while the problem lasts.
//!
//! `stalls` detects claims and settles that keep failing, `outage` destinations that are down, and `pending` relays
//! that disagree about a source table.

use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::problem::Problem;
use consign_core::time::RandomSource;
use tokio::time::timeout;

use crate::draw::SystemDraw;
use crate::shutdown::Shutdown;

pub(crate) mod outage;
pub(crate) mod pending;
pub mod stalls;

const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// How long the report of a killed process stays visible.
const REPORT_LIFETIME: Duration = Duration::from_secs(15);

/// Writes the `current` problems until shutdown, and withdraws each when it ends. Without a problem, this never
/// uses the database.
///
/// `write` stores a problem under this reporter's random id, for the given lifetime. A lifetime of zero
/// withdraws it.
pub(crate) async fn report<F>(
    current: impl Fn() -> Vec<Problem>,
    write: impl Fn(String, Problem, Duration) -> F,
    mut stop: Shutdown,
) where
    F: Future<Output = Result<(), StoreError>>,
{
    let reporter = new_reporter();
    let mut reported: Vec<Problem> = Vec::new();
    let mut has_warned = false;

    loop {
        let is_last = timeout(REPORT_INTERVAL, stop.requested()).await.is_ok();
        let problems = if is_last { Vec::new() } else { current() };

        for ended in std::mem::take(&mut reported) {
            if problems.iter().all(|problem| problem.kind != ended.kind) {
                // After an error, the report expires by itself.
                let _ = write(reporter.clone(), ended, Duration::ZERO).await;
            }
        }

        for problem in problems {
            match write(reporter.clone(), problem.clone(), REPORT_LIFETIME).await {
                Ok(()) => reported.push(problem),
                Err(error @ StoreError::Schema(_)) if !has_warned => {
                    has_warned = true;
                    tracing::warn!(
                        %error,
                        "`status` and `doctor` cannot show this process's problems; run `consign migrate`, and grant \
                         SELECT, INSERT, UPDATE and DELETE on consign_process"
                    );
                }
                Err(error) => tracing::debug!(%error, "cannot report a problem"),
            }
        }

        if is_last {
            return;
        }
    }
}

/// Returns a random id for the entries that one task writes to `consign_process`.
pub(crate) fn new_reporter() -> String {
    format!("{:032x}", u128::from_le_bytes(SystemDraw.bits()))
}
