//! Tracks whether a running consumer makes progress. The consumer records its batches and failures here.
//!
//! - [`Progress::stall`] serves the readiness check. A consumer is *stalled* if it cannot read from its broker, or
//!   if it keeps failing or working without completing a delivery.
//! - `is_unable_to_work` is the same check, but ignores a stall that a single failing message causes.
//! - `problems` serves `status` and `doctor`. It also reports a wait for the database, a failing message that blocks
//!   its FIFO group, and a *position key*: a business key made from a record's position in its topic, because the
//!   record has no id.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use consign_core::ports::SourceFailure;
use consign_core::problem::{Problem, ProblemKind};
use tokio::time::Instant;

/// A consumer is stalled after its deliveries have failed for this long without any completing.
const STALLED_AFTER_FAILING: Duration = Duration::from_secs(20);
/// A consumer is also stalled when it has worked for this long without completing a delivery.
const STALLED_AFTER_BUSY: Duration = Duration::from_secs(40);
/// Retries are at most a minute apart, so a longer silence means that another process completed the delivery.
const FAILURES_EXPIRE_AFTER: Duration = Duration::from_secs(70);
/// If only the same message has failed for this long, the stall counts as that of a single message.
const OTHER_FAILURES_EXPIRE_AFTER: Duration = Duration::from_mins(3);
/// A wait for the database is reported once it has lasted this long.
const DATABASE_WAIT_REPORTED_AFTER: Duration = Duration::from_secs(5);
/// A record without an id is reported for this long.
const POSITION_KEY_EXPIRES_AFTER: Duration = Duration::from_hours(1);
const ERROR_BYTES_MAX: usize = 500;

/// A handle on the progress of one running consumer. Clones share the state.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Mutex<ProgressState>>);

#[derive(Debug, Default)]
struct ProgressState {
    /// Start of the current period in which batches ran continuously without completing a delivery.
    busy_since: Option<Instant>,
    /// The failures since a delivery was last completed.
    failing: Option<FailurePeriod>,
    /// The business key or id of the message that failed last, unless a delivery was completed since.
    failed_message: Option<String>,
    /// When a message last failed directly after a different one.
    several_failed_at: Option<Instant>,
    /// The source's current error, if it cannot read from the broker.
    source: SourceFailure,
    /// The last error of the batches that wait for an unavailable database, and when they began to wait.
    database_wait: Option<(String, Instant)>,
    /// The id of a recent record whose position was used in a business key, and when it arrived.
    position_key: Option<(String, Instant)>,
    /// The last error of each message that blocks its group, and when it occurred.
    blocking: BTreeMap<String, (String, Instant)>,
}

/// A series of failures with no completed delivery in between, and the last error.
#[derive(Debug)]
struct FailurePeriod {
    first: Instant,
    last: Instant,
    error: String,
}

impl ProgressState {
    fn recent_position_key(&self) -> Option<&str> {
        let (id, at) = self.position_key.as_ref()?;
        (at.elapsed() < POSITION_KEY_EXPIRES_AFTER).then_some(id)
    }

    /// Describes why the consumer takes no messages: its broker fails, or its batches wait for the database.
    fn read_failure(&self) -> Option<String> {
        if let Some(error) = self.source.get() {
            return Some(one_line(&error));
        }
        let (error, since) = self.database_wait.as_ref()?;
        (since.elapsed() >= DATABASE_WAIT_REPORTED_AFTER)
            .then(|| format!("it is waiting for a database connection: {error}"))
    }

    /// Describes one of the messages that block their groups. `status` lists them all.
    fn blockage(&mut self) -> Option<String> {
        self.blocking.retain(|_, (_, failed_at)| failed_at.elapsed() < FAILURES_EXPIRE_AFTER);
        let (message, (error, _)) = self.blocking.first_key_value()?;
        Some(describe_blockage(message, error))
    }
}

impl Progress {
    pub(super) fn new(source: SourceFailure) -> Self {
        Self(Arc::new(Mutex::new(ProgressState { source, ..ProgressState::default() })))
    }

    /// Returns why the consumer is stalled, or `None` if it is making progress or idle.
    pub fn stall(&self) -> Option<String> {
        let state = self.state();
        if let Some(error) = state.source.get() {
            return Some(format!("cannot read from the broker: {}", one_line(&error)));
        }
        let busy = state.busy_since.map(|since| since.elapsed()).filter(|busy| *busy >= STALLED_AFTER_BUSY);
        // Blame the failures if the consumer has been busy for too long, or if they have lasted and still
        // recur.
        let failing = state.failing.as_ref().filter(|failing| {
            busy.is_some()
                || failing.last - failing.first >= STALLED_AFTER_FAILING
                    && failing.last.elapsed() < FAILURES_EXPIRE_AFTER
        });
        let (duration, reason) = match failing {
            Some(FailurePeriod { first, error, .. }) => {
                (first.elapsed().max(busy.unwrap_or_default()), error.as_str())
            }
            None => (busy?, "a handler, the database or the broker does not return"),
        };
        Some(format!("no progress for {} s while messages wait: {reason}", duration.as_secs()))
    }

    /// Returns whether the consumer is stalled by more than the retries of a single parked message.
    pub(crate) fn is_unable_to_work(&self) -> bool {
        let is_stalled = self.stall().is_some();
        let state = self.state();
        is_stalled
            && (state.source.get().is_some()
                || state.busy_since.is_some_and(|since| since.elapsed() >= STALLED_AFTER_BUSY)
                || state.several_failed_at.is_some_and(|at| at.elapsed() < OTHER_FAILURES_EXPIRE_AFTER))
    }

    /// Returns whether a batch is running.
    pub(crate) fn is_busy(&self) -> bool {
        self.state().busy_since.is_some()
    }

    /// Returns the problems that `status` and `doctor` cannot see by themselves.
    pub(super) fn problems(&self, consumer: &str) -> Vec<Problem> {
        let mut state = self.state();
        let blocked = state.blockage().map(|detail| (ProblemKind::BlockedGroup, detail));
        let cannot_read = state.read_failure().map(|detail| (ProblemKind::CannotRead, detail));
        let position_key = state.recent_position_key().map(|id| (ProblemKind::PositionAsKey, id.to_owned()));
        cannot_read
            .into_iter()
            .chain(position_key)
            .chain(blocked)
            .map(|(kind, detail)| Problem::new(kind, consumer, detail))
            .collect()
    }

    /// Records and logs a business key that contains a record's position, unless a recent one is known.
    pub(super) fn record_position_key(&self, consumer: &str, id: &str) {
        let mut state = self.state();
        if state.recent_position_key().is_none() {
            state.position_key = Some((id.to_owned(), Instant::now()));
            let finding = Problem::new(ProblemKind::PositionAsKey, consumer, id).finding();
            tracing::warn!(consumer, fix = finding.fix, "{}", finding.text);
        }
    }

    /// Records a failure of a message that blocks its group, and logs the first.
    pub(super) fn record_blocking(&self, consumer: &str, message: &str, error: &str) {
        if self.state().blocking.insert(message.to_owned(), (one_line(error), Instant::now())).is_none() {
            let detail = describe_blockage(message, &one_line(error));
            let finding = Problem::new(ProblemKind::BlockedGroup, consumer, detail).finding();
            tracing::error!(consumer, fix = finding.fix, "{}", finding.text);
        }
    }

    pub(super) fn forget_blocking(&self, message: &str) {
        self.state().blocking.remove(message);
    }

    /// Records the start of a batch.
    pub(super) fn record_start(&self) {
        self.state().busy_since.get_or_insert_with(Instant::now);
    }

    /// Records the end of a batch. `completed` means that at least one delivery got a final result, and was not
    /// only parked or returned for a retry.
    pub(super) fn record_end(&self, completed: bool, others_running: bool) {
        let mut state = self.state();
        if completed {
            state.failing = None;
            state.failed_message = None;
            state.several_failed_at = None;
        }
        if completed || !others_running {
            state.database_wait = None;
        }
        // Restart the busy period, unless batches keep running and failing without a break.
        if completed || state.failing.is_none() || !others_running {
            state.busy_since = others_running.then(Instant::now);
        }
    }

    /// Adds a failure to the current series, or starts a new series if the last failure has expired.
    pub(super) fn record_failure(&self, error: &str) {
        let mut state = self.state();
        let last = Instant::now();
        // During an outage one batch keeps running, and its retries may be minutes apart.
        let busy = state.busy_since.is_some_and(|since| since.elapsed() >= STALLED_AFTER_BUSY);
        let earlier =
            state.failing.take().filter(|failing| busy || last - failing.last < FAILURES_EXPIRE_AFTER);
        let error = one_line(error);
        state.failing =
            Some(FailurePeriod { first: earlier.map_or(last, |failing| failing.first), last, error });
    }

    /// Records that a batch will be retried because the database is unavailable.
    pub(super) fn record_database_wait(&self, error: &str) {
        let mut state = self.state();
        let since = state.database_wait.take().map_or_else(Instant::now, |(_, since)| since);
        state.database_wait = Some((one_line(error), since));
    }

    /// Records which message has failed, by its business key or id.
    pub(super) fn record_failed_message(&self, message: &str) {
        let mut state = self.state();
        if state.failed_message.replace(message.to_owned()).is_some_and(|previous| previous != message) {
            state.several_failed_at = Some(Instant::now());
        }
    }

    fn state(&self) -> MutexGuard<'_, ProgressState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn describe_blockage(message: &str, error: &str) -> String {
    format!("message {:?}: {error}", one_line(message))
}

/// Shortens an error and replaces its control characters, so that it fits one line of a report.
pub(crate) fn one_line(error: &str) -> String {
    error[..error.floor_char_boundary(ERROR_BYTES_MAX)].replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    /// Simulates a batch in which a delivery fails and is parked.
    fn fail(progress: &Progress) {
        progress.record_start();
        progress.record_failure("no such\ntable");
        progress.record_end(false, false);
    }

    #[tokio::test(start_paused = true)]
    async fn a_consumer_that_keeps_failing_is_stalled_until_it_completes_a_delivery() {
        let progress = Progress::default();
        fail(&progress);
        advance(STALLED_AFTER_FAILING).await;
        assert_eq!(progress.stall(), None, "another process may have applied the delivery");

        fail(&progress);
        assert_eq!(progress.stall().unwrap(), "no progress for 20 s while messages wait: no such table");

        progress.record_end(true, false);
        assert_eq!(progress.stall(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_consumer_is_unable_to_work_only_while_several_messages_fail() {
        let progress = Progress::default();
        let retry = async |message: &str, times: u64| {
            for _ in 0..times {
                advance(STALLED_AFTER_FAILING).await;
                progress.record_failed_message(message);
                fail(&progress);
            }
            assert!(progress.stall().is_some());
            progress.is_unable_to_work()
        };

        assert!(!retry("a", 2).await);
        assert!(retry("b", 1).await);
        // Another process has applied the first message.
        assert!(!retry("b", OTHER_FAILURES_EXPIRE_AFTER.as_secs() / STALLED_AFTER_FAILING.as_secs()).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stall_ends_when_no_failing_delivery_comes_back() {
        let progress = Progress::default();
        fail(&progress);
        advance(STALLED_AFTER_FAILING).await;
        fail(&progress);

        advance(FAILURES_EXPIRE_AFTER).await;
        assert_eq!(progress.stall(), None);
        fail(&progress);
        assert_eq!(progress.stall(), None, "a new failure restarts the timer");
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_that_never_ends_stalls_a_consumer_unless_others_complete() {
        let progress = Progress::default();
        advance(STALLED_AFTER_BUSY).await;
        progress.record_start();
        assert_eq!(progress.stall(), None, "idle time does not count");

        advance(STALLED_AFTER_BUSY).await;
        assert!(progress.stall().unwrap().contains("does not return"));
        assert!(progress.is_unable_to_work());
        progress.record_failure("the store is unavailable");
        assert!(progress.stall().unwrap().ends_with("40 s while messages wait: the store is unavailable"));

        progress.record_end(true, true);
        assert_eq!(progress.stall(), None);
    }
}
