//! Starts retries before their backoff has ended, while their type works.
//!
//! The `last_error` of a retry that may start early ends with a *mark*. A recall (`recall.rs`) makes the next few marked
//! rows due, and is repeated until none is left. It leaves out the types whose last call has failed.

use std::time::Duration;

use crate::event::EventId;
use crate::relay::Relay;
use crate::relay::failures::recall::{Awaited, Recall, RecallKind, RecallState, Waits};
use crate::relay::policy::Policy;
use crate::route::DestinationName;
use crate::safeguard::Safeguard;
use crate::time::{Monotonic, RandomSource};

use super::state::{Gate, HttpPolicy, TypeState};

/// The rows of one recall. They are called even if the type fails again meanwhile.
const ROWS_MAX: u32 = 100;
/// A success repeats the recall after this long, because another relay may have marked rows.
const INTERVAL_MAX: Duration = Duration::from_secs(30);
/// After a recall that has left no rows, the next one waits for this, or for eight times the recall's duration.
const INTERVAL_MIN: Duration = Duration::from_millis(100);
const LATE_SUCCESSES_MAX: usize = 100;

#[derive(Debug, Default)]
pub(super) struct EarlyStart {
    /// Set if a recall is wanted, to the number of settlements that must be written first, so that it sees their marks.
    wanted: Option<u64>,
    not_before: Monotonic,
    began: Monotonic,
    /// The events whose handlers have succeeded after their timeout (`kept.rs`), each with that number.
    late_successes: Vec<(EventId, u64)>,
}

impl EarlyStart {
    /// A new process may have the repaired handler or config.
    pub(super) fn at_start() -> Self {
        Self { wanted: (!Safeguard::EarlyAtStart.is_disabled_by_test()).then_some(0), ..Self::default() }
    }

    /// `settlements` counts all that the relay has queued so far.
    pub(super) fn record_success(&mut self, now: Monotonic, ends_failures: bool, settlements: u64) {
        if (ends_failures || now.since(self.began) >= INTERVAL_MAX)
            && !Safeguard::EarlyStart.is_disabled_by_test()
        {
            self.wanted = Some(settlements);
        }
    }

    pub(super) fn record_late_success(&mut self, event: EventId, settlements: u64) {
        // The recalls may be failing. A row that none finds is only late.
        if self.late_successes.len() < LATE_SUCCESSES_MAX && !Safeguard::LateRecall.is_disabled_by_test() {
            self.late_successes.push((event, settlements));
        }
    }
}

impl HttpPolicy {
    /// Returns the types that must not start early. Returns `None` if no recall is useful now.
    fn failing_types(&self, now: Monotonic) -> Option<Vec<String>> {
        let works =
            |state: &TypeState| self.health(state).failures == 0 && self.gate(now, state, true) == Gate::All;
        let has_due_retries = self.types.values().any(|state| works(state) && state.lanes[1].is_waiting);
        let has_pushes = self.types.values().any(|state| state.health.is_some());
        if has_due_retries || self.pause.count > 0 || !has_pushes && !works(&TypeState::default()) {
            return None;
        }
        Some(self.types.iter().filter(|(_, state)| !works(state)).map(|(name, _)| name.to_string()).collect())
    }
}

impl<D: RandomSource> Relay<D> {
    /// Returns the recall that this destination needs now, and records that it starts.
    pub(crate) fn start_http_recall(&mut self, now: Monotonic, name: DestinationName) -> Option<Recall> {
        if self.waits != Waits::UntilWoken || self.destinations[&name].paused.is_some() {
            return None;
        }
        let written = self.settler.written_results();
        let has_claimed_since = self.recall != RecallState::Unclaimed;
        let http = self.http(&name);
        if let Some((event, _)) = http.early.late_successes.pop_if(|(_, settlements)| *settlements <= written)
        {
            return Some(Recall { awaited: Awaited::Handler(event), kind: RecallKind::Recovery });
        }

        http.early.wanted.filter(|settlements| *settlements <= written)?;
        let except =
            (has_claimed_since && now >= http.early.not_before).then(|| http.failing_types(now))??;
        http.early.wanted = None;
        http.early.began = now;
        Some(Recall {
            awaited: Awaited::Destination(name),
            kind: RecallKind::Early { rows_max: ROWS_MAX, except },
        })
    }

    /// Records that a recall has made this many `rows` due. The policy may have changed meanwhile.
    pub(crate) fn finish_early_recall(&mut self, now: Monotonic, name: &DestinationName, rows: u32) {
        let Policy::Http(http) = &mut self.destination(name).policy else { return };
        let early = &mut http.early;
        if rows >= ROWS_MAX {
            early.wanted.get_or_insert(0);
        } else {
            early.not_before = now.plus(INTERVAL_MIN.max(8 * now.since(early.began)));
        }
    }
}
