//! Deletes sent events and publish attempts in the background once their retention period has passed.
//!
//! Pass the [`RetentionPeriods`] to `Consign::keep`. A purge runs beside each relay.
//! A *pass* deletes all expired rows of one kind in small batches, called
//! *steps*. Their size adapts to their duration, and a pause after each leaves the database to the application.

use std::time::Duration;

use consign_core::ports::StoreError;
use consign_store::retention::{PurgeStep, SentPosition, StepSize};

use crate::shutdown::Shutdown;
use failures::PurgeFailures;
use unapplied::{Purgeable, UnappliedEvents};

mod failures;
#[doc(hidden)]
pub mod markers;
#[doc(hidden)]
pub mod reported;
#[doc(hidden)]
pub mod unapplied;

use consign_store::retention::Retention;

pub(crate) const PURGE_EVERY: Duration = Duration::from_mins(1);
/// Maximum number of rows deleted in one batch.
#[doc(hidden)]
pub const STEP_ROWS_MAX: u32 = 1_000;
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// Ratio of a pause to the preceding batch, so that purging uses at most a fifth of one connection's time.
const PAUSE_FACTOR: u32 = 4;

/// Default retention period of publish attempts.
pub const ATTEMPTS_KEPT: Duration = Duration::from_hours(7 * 24);

/// Retention periods for an outbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetentionPeriods {
    /// How long sent events are kept. `None` keeps them forever. While the verification shows that one of the service's
    /// consumers has lost or late events, none is deleted.
    pub sent: Option<Duration>,
    /// How long publish attempts are kept. Use `None` if another outbox in the same database purges them.
    pub attempts: Option<Duration>,
}

impl Default for RetentionPeriods {
    /// Keeps sent events forever and attempts for a week.
    fn default() -> Self {
        Self { sent: None, attempts: Some(ATTEMPTS_KEPT) }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RowKind {
    Sent,
    Attempts,
}

/// Purges expired rows every minute, and stops after the current batch on shutdown. Errors are logged under
/// the name `outbox`, and the next pass retries.
async fn repeat_passes<S: Retention>(
    outbox: &str,
    store: &S,
    periods: RetentionPeriods,
    unapplied: Option<&UnappliedEvents>,
    failures: &PurgeFailures,
    mut shutdown: Shutdown,
) {
    let kinds = [(RowKind::Sent, periods.sent), (RowKind::Attempts, periods.attempts)];
    let mut is_waiting = false;
    loop {
        let mut first_error = None;
        for (matter, period) in kinds {
            let Some(period) = period else { continue };
            let purgeable = match unapplied.filter(|_| matter == RowKind::Sent) {
                Some(unapplied) => unapplied.purgeable(outbox, period).await,
                None => Ok(Purgeable::OlderThan(period)),
            };
            let purged = match purgeable {
                Ok(Purgeable::OlderThan(age)) => purge_pass(store, matter, age, &mut shutdown).await,
                Ok(Purgeable::AfterConsumer(consumer)) => {
                    if !std::mem::replace(&mut is_waiting, true) {
                        tracing::info!(
                            outbox,
                            consumer,
                            "the purge waits until the consumer has no lost or late events"
                        );
                    }
                    continue;
                }
                Err(error) => Err(error),
            };
            is_waiting &= matter != RowKind::Sent;
            match purged {
                Ok(0) => {}
                Ok(rows) => {
                    tracing::info!(outbox, ?matter, rows, "purged rows older than their retention period");
                }
                Err(error) => {
                    tracing::warn!(outbox, ?matter, %error, "purge failed; retrying in a minute");
                    first_error.get_or_insert(error);
                }
            }
        }
        failures.record(first_error.as_ref());

        if shutdown_within(&mut shutdown, PURGE_EVERY).await {
            return;
        }
    }
}

/// Purges all expired rows, oldest first, and returns their number.
async fn purge_pass<S: Retention>(
    store: &S,
    matter: RowKind,
    period: Duration,
    shutdown: &mut Shutdown,
) -> Result<u64, StoreError> {
    let before = store.before(period).await?;
    let mut size = StepSize::new(STEP_ROWS_MAX);
    let mut after: Option<SentPosition> = None;
    let mut purged = 0;

    loop {
        let step = match matter {
            RowKind::Sent => store.purge_sent(&before, after.as_ref(), size.rows()).await,
            RowKind::Attempts => store.purge_attempts(&before, size.rows()).await,
        };
        let took = match step {
            Ok(step) => {
                purged += step.purged;
                size.learn(&step);
                if !step.more {
                    return Ok(purged);
                }
                let PurgeStep { took, last, .. } = step;
                after = last;
                took
            }
            // A row is locked: retry with a smaller batch after a longer pause.
            Err(StoreError::Contended(_)) => {
                size.shrink();
                StepSize::TARGET
            }
            Err(error) => return Err(error),
        };

        if shutdown_within(shutdown, pause_after(took)).await {
            return Ok(purged);
        }
    }
}

/// Returns how long to pause after a batch that ran for `took`.
#[doc(hidden)]
pub fn pause_after(took: Duration) -> Duration {
    (took * PAUSE_FACTOR).max(PAUSE_MIN)
}

/// Sleeps for `pause`. Returns true early if shutdown is requested.
pub(crate) async fn shutdown_within(shutdown: &mut Shutdown, pause: Duration) -> bool {
    tokio::time::timeout(pause, shutdown.requested()).await.is_ok()
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::shutdown::{ShutdownTrigger, shutdown};

    /// A fake table of expired rows that records batch sizes and periodically reports a lock conflict.
    struct Table {
        left: Mutex<u64>,
        steps: Mutex<Vec<u32>>,
        contended_every: usize,
        /// Requests shutdown during the batch with this number.
        drain: Option<(usize, ShutdownTrigger)>,
    }

    impl Table {
        fn of(rows: u64, contended_every: usize) -> Self {
            Self { left: Mutex::new(rows), steps: Mutex::new(Vec::new()), contended_every, drain: None }
        }

        fn step(&self, rows: u32) -> Result<PurgeStep, StoreError> {
            let mut steps = self.steps.lock().unwrap();
            steps.push(rows);
            if let Some((at, trigger)) = &self.drain
                && steps.len() == *at
            {
                trigger.request();
            }
            if steps.len().is_multiple_of(self.contended_every) {
                return Err(StoreError::Contended("a row is locked".into()));
            }
            let mut left = self.left.lock().unwrap();
            let purged = u64::from(rows).min(*left);
            *left -= purged;
            Ok(PurgeStep { purged, more: *left > 0, ..PurgeStep::default() })
        }
    }

    impl Retention for Table {
        async fn before(&self, _: Duration) -> Result<String, StoreError> {
            Ok("2026-01-01 00:00:00.000000".into())
        }

        async fn purge_sent(
            &self,
            _: &str,
            _: Option<&SentPosition>,
            rows: u32,
        ) -> Result<PurgeStep, StoreError> {
            self.step(rows)
        }

        async fn purge_attempts(&self, _: &str, rows: u32) -> Result<PurgeStep, StoreError> {
            self.step(rows)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pass_purges_all_rows_and_shrinks_the_batch_after_a_lock() {
        let table = Table::of(5_000, 5);
        let (_trigger, mut stop) = shutdown();

        let purged = purge_pass(&table, RowKind::Sent, Duration::ZERO, &mut stop).await;

        assert_eq!(purged, Ok(5_000));
        let steps = table.steps.lock().unwrap().clone();
        assert_eq!(steps[..7], [64, 128, 256, 512, 1_000, 500, 1_000], "{steps:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn shutdown_stops_the_purge_between_batches() {
        const STEPS: usize = 10;
        let (trigger, stop) = shutdown();
        let table = Table { drain: Some((STEPS, trigger)), ..Table::of(u64::MAX, usize::MAX) };
        let periods = RetentionPeriods { sent: Some(Duration::ZERO), attempts: None };

        repeat_passes("outbox", &table, periods, None, &PurgeFailures::default(), stop).await;

        assert_eq!(table.steps.lock().unwrap().len(), STEPS, "no batch may run after shutdown is requested");
    }
}
