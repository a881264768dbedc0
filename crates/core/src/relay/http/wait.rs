//! Lets the rows of an HTTP destination wait in their table during an outage, and wakes them when it ends.
//!
//! A waiting row is postponed for a multiple of the outage's length, and its `last_error` gets a mark. Only the
//! candidates for the next probe come back sooner. After a success, a recall (`recall.rs`) makes the marked rows due,
//! oldest first. The mark is in the table, so any relay can do that. A row that waits for its schedule, its backoff or a
//! `Retry-After` has no mark. In a table that cannot hold the mark, all rows come back every few seconds.

use std::time::Duration;

use crate::event::EventId;
use crate::failure::FailureReason;
use crate::lease::Claim;
use crate::relay::Relay;
use crate::relay::failures::circuit::Admission;
use crate::relay::failures::recall::{
    EventTypes, RETURN_MARGIN, RecallKind, SHORT_WAIT, Waits, postponement,
};
use crate::route::DestinationName;
use crate::time::{Monotonic, RandomSource};

use super::domain::EventGroup;
use super::state::DomainId;
use crate::safeguard::Safeguard;

/// The shortest pause of a circuit after its jitter, and so the least that a released probe has waited.
const PROBE_WAIT_MIN: Duration = Duration::from_millis(500);
/// The pause after a recall that found no rows.
const RECALL_INTERVAL_MAX: Duration = Duration::from_secs(30);
const LATE_SUCCESSES_MAX: usize = 100;

/// Until when a row behind an open circuit is not needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitUntil {
    NextProbe,
    Recovery,
}

/// Decides when to wake the waiting rows of one destination. A recovery takes these steps:
///
/// 1. `record_recovery` asks for a recall, and begins a [`WakeHold`].
/// 2. `start_recall` lets the recall run, once the relay has written all of its postponements.
/// 3. `record_recall` notes that the rows are due.
/// 4. `record_claim` ends the hold, because the rows are in the queue. Otherwise it ends after [`RETURN_MARGIN`].
#[derive(Debug)]
pub(super) struct Waking {
    wanted: Option<Wanted>,
    /// The earliest time for the next recall.
    not_before: Monotonic,
    /// Whether the last recall found rows, so that it may have left some.
    has_found_rows: bool,
    /// The pause after the next recall, if it finds nothing. The recall at the start has none, because relays that start
    /// together have not postponed any row yet.
    pause_if_empty: Duration,
    hold: Option<WakeHold>,
    /// The events whose handlers have succeeded after their timeout, and whose rows are not recalled yet.
    late_successes: Vec<EventId>,
}

/// Why a recall is wanted.
#[derive(Clone, Copy, Debug)]
enum Wanted {
    /// Another process or an earlier recall may have left rows waiting.
    Leftovers,
    /// An outage has ended. Its rows are in the table once the relay has written this many settlements.
    Recovery { settlements: u64 },
}

/// A pause of all calls while the woken rows are on their way to the queue, so that newer rows do not overtake them.
#[derive(Debug)]
struct WakeHold {
    until: Monotonic,
    /// When the recall finished.
    woken_at: Option<Monotonic>,
}

impl Waking {
    /// The new process may have the corrected config, so it does not leave the rows of an earlier one waiting.
    pub(super) fn at_start() -> Self {
        Self {
            wanted: (!Safeguard::WakeAtStart.is_disabled_by_test()).then_some(Wanted::Leftovers),
            not_before: Monotonic::default(),
            has_found_rows: false,
            pause_if_empty: Duration::ZERO,
            hold: None,
            late_successes: Vec::new(),
        }
    }

    /// Records the end of an outage. `settlements` counts all that the relay has queued so far. The recall waits
    /// until they are written, because it would miss a row whose postponement is not in the table yet.
    pub(super) fn record_recovery(&mut self, now: Monotonic, settlements: u64) {
        self.wanted = Some(Wanted::Recovery { settlements });
        self.not_before = now;
        self.hold = Some(WakeHold { until: now.plus(RETURN_MARGIN), woken_at: None });
    }

    /// Records a success after a timeout (`kept.rs`). It is a recovery that first recalls the event's own row.
    pub(super) fn record_late_success(&mut self, now: Monotonic, event: EventId, settlements: u64) {
        // The recalls may be failing. A row that none finds is due soon anyway.
        if self.late_successes.len() < LATE_SUCCESSES_MAX {
            self.late_successes.push(event);
        }
        self.record_recovery(now, settlements);
    }

    /// Returns such an event, once the relay has `written` the postponement of its row.
    pub(super) fn take_late_success(&mut self, written: u64) -> Option<EventId> {
        let is_ready =
            matches!(self.wanted, Some(Wanted::Recovery { settlements }) if written >= settlements);
        self.late_successes.pop_if(|_| is_ready)
    }

    /// Records a response outside a recovery, and asks for a recall if rows may still wait. An event whose `age`
    /// shows that it has waited may have been released as a probe by another relay, which then has postponed others
    /// too.
    pub(super) fn record_response(&mut self, age: Duration) {
        if (age >= PROBE_WAIT_MIN || self.has_found_rows)
            && !Safeguard::WakeAfterSuccess.is_disabled_by_test()
        {
            self.wanted.get_or_insert(Wanted::Leftovers);
        }
    }

    const fn has_pending_recovery(&self) -> bool {
        matches!(self.wanted, Some(Wanted::Recovery { .. }))
    }

    /// Returns whether a recall can start, given the number of `written` settlements, and records that it does.
    fn start_recall(&mut self, now: Monotonic, written: u64) -> bool {
        let is_ready = |wanted: &mut Wanted| match *wanted {
            Wanted::Leftovers => true,
            Wanted::Recovery { settlements } => written >= settlements,
        };
        now >= self.not_before && self.wanted.take_if(is_ready).is_some()
    }

    /// Records that a recall has made this many `rows` due.
    pub(super) fn record_recall(&mut self, now: Monotonic, rows: u32) {
        self.has_found_rows = rows > 0;
        // A recovery during this recall needs its own.
        if !self.has_pending_recovery() {
            self.not_before = now.plus(if rows > 0 { RETURN_MARGIN } else { self.pause_if_empty });
            self.pause_if_empty = RECALL_INTERVAL_MAX;
            if let Some(hold) = &mut self.hold {
                hold.woken_at = Some(now);
            }
        }
    }

    /// Ends the hold if the claim that `began` at this time has seen the woken rows, or if it was full and the recall
    /// has started.
    pub(super) fn record_claim(&mut self, began: Monotonic, is_full: bool) {
        let has_recall_started = !self.has_pending_recovery();
        self.hold
            .take_if(|hold| hold.woken_at.is_some_and(|at| began >= at) || is_full && has_recall_started);
    }

    /// Returns whether a [`WakeHold`] is in force, after dropping an expired one.
    pub(super) fn holds_calls(&mut self, now: Monotonic) -> bool {
        self.hold.take_if(|hold| now >= hold.until);
        self.hold.is_some()
    }

    pub(super) fn timer(&self) -> Option<Monotonic> {
        self.hold.as_ref().map(|hold| hold.until)
    }
}

impl<D: RandomSource> Relay<D> {
    /// Sends a row whose circuit is open back to its table, and returns its delay. `id` and `group` select that
    /// circuit. A row that has failed keeps its own error.
    pub(super) fn release_blocked(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        (id, group): (DomainId, EventGroup),
        claim: Claim,
        until: WaitUntil,
    ) -> Duration {
        let circuit = self.destinations[name].deciding_circuit(now, id, group);
        let wait = match circuit.admission(now) {
            Admission::Wait(delay) => delay,
            Admission::Full | Admission::Probe => SHORT_WAIT,
        };
        let probe_at = circuit.probe_at();
        if until == WaitUntil::Recovery
            && group != EventGroup::Retry
            && let Some(delay) = self.paused_surplus_delay(now, name, id, wait)
        {
            self.postpone_surplus(now, name, id, claim, delay);
            return delay;
        }

        let destination = self.destinations.get_mut(name).expect("routes only name configured destinations");
        let domain = &destination.policy.http()[id];
        let mut why = match domain.evidence.last_failure(&claim.event.id, claim.attempt) {
            Some(failed) => failed.error.clone(),
            None if destination.circuit.forbids_probes(now) => destination.unavailable_reason.clone(),
            None => domain.unavailable_reason.clone(),
        };

        // A `Retry-After` is in force, or the destination is unavailable. The row then gets no mark.
        let is_paused = now < domain.paused_until || destination.circuit.forbids_probes(now);
        // Set only if the row gets the mark, so that a recall can wake it.
        let outage = domain.outage(now).filter(|_| {
            self.waits == Waits::UntilWoken && !is_paused && !Safeguard::Postponement.is_disabled_by_test()
        });
        let delay = match (outage, until) {
            (None, _) => destination.return_delay(now, wait),
            (Some(_), WaitUntil::NextProbe) => probe_at.map_or(wait, |at| at.since(now).max(wait)),
            (Some(length), WaitUntil::Recovery) => postponement(length, &mut self.draw),
        };

        if outage.is_some() {
            why.push_str(&FailureReason::waiting_mark(name.as_str()));
            destination.policy.http_mut()[id].has_waiting_rows = true;
        }
        destination.policy.http_mut().record_release(now, &claim.event.id, delay);
        self.push_settlement(now, claim.release(delay, why));
        delay
    }

    /// Returns the recall that is due for this destination, and records that it starts. It wakes all rows of the
    /// failure domains (`domain.rs`) that have no outage.
    pub(super) fn start_waking(&mut self, now: Monotonic, name: &DestinationName) -> Option<RecallKind> {
        let written = self.written_settlements();
        let destination = self.destination(name);
        let state = destination.policy.http_mut();
        if destination.paused.is_some() || !state.waking.start_recall(now, written) {
            return None;
        }
        let types = state.event_types(|id| state[id].outage(now).is_none());
        (types != EventTypes::Only(Vec::new())).then_some(RecallKind::Recovery(types))
    }
}
