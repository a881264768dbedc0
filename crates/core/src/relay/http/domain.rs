//! A *failure domain*: the events of an HTTP destination that are expected to fail together. All events of
//! a provider share one domain. For pushes, each event type has its own, because it may have its own handler.
//!
//! A domain has two circuit breakers. One admits new events, and the other the backlog and the retries, so that old
//! events that fail cannot stop new ones. Any answer that shows a working receiver closes both. An open circuit admits
//! only an occasional call, the *probe*. An event that always fails would keep the circuit open, so the probe should be
//! the event that is most likely to succeed.
//!
//! `judge.rs` records failed calls here, and `queue.rs` asks which row to call next. Three types
//! describe a row: its [`EventGroup`] selects the circuit, its [`CallTurn`] is its priority in the queue, and its
//! [`CallRank`] decides whether it becomes the probe. A *released* row has gone back to its table, and is claimed
//! again later.
//!
//! Where a function takes `lease`, the length of a claim's lease, it uses it to work out when the event was created.

use std::cmp::Reverse;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use crate::event::EventId;
use crate::lease::Claim;
use crate::relay::failures::circuit::Circuit;
use crate::relay::failures::recall::RETURN_MARGIN;
use crate::time::Monotonic;

use super::evidence::CallEvidence;
use super::state::CallRole;
use super::throughput::Throughput;
use crate::safeguard::Safeguard;

/// Failed first attempts that may be kept from the circuits after each sign that the receiver works.
const TOLERATED_FAILURES: u32 = 100;
/// For this long after a success, a receiver is assumed to work.
pub(super) const RECENT_SUCCESS: Duration = Duration::from_secs(5);

/// An event's class, based on its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EventGroup {
    /// Not tried yet, and not part of the backlog.
    New,
    /// Not tried yet, and already waiting while the circuit for new events was open: it may be part of a batch of
    /// failing events.
    Backlog,
    /// The event has failed before.
    Retry,
}

impl EventGroup {
    /// Calls of the backlog and retries are more likely to fail or hang. They have their own circuit.
    pub(super) fn is_risky(self) -> bool {
        self != Self::New
    }
}

/// A row's priority class. The queue is sorted in this order, and `schedule.rs` decides which
/// class gets a free slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CallTurn {
    /// The row tests an open circuit.
    Probe,
    /// The backlog, oldest first, and then the new events.
    InOrder,
    /// A backlog whose oldest rows fail, youngest first.
    Reversed,
    /// The row has failed.
    Retry,
}

/// How likely a row is to succeed as a probe; the greatest goes first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CallRank {
    /// Fewest strikes (failures while other events succeeded, see `evidence.rs`), then the oldest failure.
    Retry(Reverse<(u32, Monotonic)>),
    /// An event that was never tried. The fields are [`creation_key_with_id`], or a hash for an arbitrary order.
    Untried(i128, usize, String),
    /// An operator or another relay has made the event due early.
    Requested,
}

impl CallRank {
    /// Ranks younger events higher.
    pub(super) fn by_youth(claim: &Claim, lease: Duration) -> Self {
        let (created, length, id) = creation_key_with_id(claim, lease);
        Self::Untried(created, length, id.into())
    }
}

/// Decides from which end the backlog is sent. If its oldest rows keep failing, they may begin a batch of
/// bad events, so the youngest go first for a while.
#[derive(Debug, Default)]
struct Direction {
    /// Consecutive failures of the oldest rows.
    failures: u32,
    /// How often the backlog has changed to youngest first, since one of the oldest rows last succeeded. A change
    /// after a hanging call counts twice, because that call has kept the healthy rows from a slot.
    reversals: u32,
    /// The successes of other rows after which the oldest are tried again.
    successes_left: u32,
}

impl Direction {
    const FAILURES_TO_REVERSE: u32 = 3;
    /// Each reversal lasts this many times longer, so that old rows that hang cost only a few timeouts.
    const GROWTH: u32 = 8;

    fn is_oldest_first(&self) -> bool {
        self.successes_left == 0 || Safeguard::Reversal.is_disabled_by_test()
    }

    fn record_failure(&mut self, has_hung: bool) {
        self.failures += u32::from(self.is_oldest_first());
        // After a reversal, one failure shows that the batch of bad events goes on.
        let failures_needed = if self.reversals == 0 { Self::FAILURES_TO_REVERSE } else { 1 };
        if self.failures == failures_needed {
            self.failures = 0;
            self.reversals += u32::from(has_hung);
            let growth = if Safeguard::ReversalGrowth.is_disabled_by_test() { 1 } else { Self::GROWTH };
            self.successes_left = growth.saturating_pow(self.reversals);
            self.reversals += 1;
        }
    }
}

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts, not states")]
pub(super) struct FailureDomain {
    /// Set if this is the domain of one type of pushes.
    pub(super) event_type: Option<String>,
    /// The past successes and failures of events, which show whether a failing event is itself the cause.
    pub(super) evidence: CallEvidence,
    /// The circuit breaker of new events.
    pub(super) new_circuit: Circuit,
    /// The circuit breaker of the backlog and the retries.
    pub(super) backlog_circuit: Circuit,
    /// Events created before this moment are the backlog.
    pub(super) backlog_until: Option<Monotonic>,
    /// The first failure since the domain's last answer.
    pub(super) failing_since: Option<Monotonic>,
    /// Whether the latest failure was a handler's 429, which is no outage.
    pub(super) is_rate_limited: bool,
    /// Whether the user has limited the attempts of the push that failed last.
    pub(super) has_attempt_limit: bool,
    /// How fast the receiver answers.
    pub(super) throughput: Throughput,
    /// The `last_error` of rows that are released untried, with the latest cause.
    pub(super) unavailable_reason: String,
    /// Whether rows wait in the table for the recovery, which then *recalls* them (makes them due early).
    pub(super) has_waiting_rows: bool,
    /// The end of the latest `Retry-After`. The circuits may stay open for longer.
    pub(super) paused_until: Monotonic,
    /// The number of rows that were released during that pause.
    pub(super) paused_rows: u32,
    direction: Direction,
    /// When the last outage ended.
    recovered_at: Option<Monotonic>,
    /// Number of backlog probes since the receiver last worked.
    backlog_probes: u32,
    /// The remainder of [`TOLERATED_FAILURES`].
    tolerated_failures_left: u32,
    has_answered: bool,
    /// The released row that would be the best next probe, and until when to wait for it. A claim returns
    /// only one batch, and the best row may be many batches behind.
    awaited_probe: Option<(EventId, CallRank, Monotonic)>,
    /// The youngest row of the backlog that was released in this outage.
    youngest: Option<CallRank>,
    /// The row with [`CallRank::Requested`].
    requested: Option<EventId>,
}

impl FailureDomain {
    pub(super) fn new(now: Monotonic, event_type: Option<String>) -> Self {
        let closed = || {
            let mut circuit = Circuit::new(now);
            circuit.mark_available(now);
            circuit
        };

        Self {
            event_type,
            evidence: CallEvidence::default(),
            new_circuit: closed(),
            backlog_circuit: closed(),
            backlog_until: None,
            failing_since: None,
            is_rate_limited: false,
            has_attempt_limit: false,
            throughput: Throughput::default(),
            unavailable_reason: String::new(),
            has_waiting_rows: false,
            paused_until: now,
            paused_rows: 0,
            direction: Direction::default(),
            recovered_at: None,
            backlog_probes: 0,
            tolerated_failures_left: TOLERATED_FAILURES,
            has_answered: false,
            awaited_probe: None,
            youngest: None,
            requested: None,
        }
    }

    /// Returns the circuit that decides whether a call of `group` may start. A `Retry-After` applies to all groups.
    pub(super) fn deciding_circuit(&self, now: Monotonic, group: EventGroup) -> &Circuit {
        if group == EventGroup::New || self.new_circuit.forbids_probes(now) {
            &self.new_circuit
        } else {
            &self.backlog_circuit
        }
    }

    pub(super) const fn circuit_of(&mut self, group: EventGroup) -> &mut Circuit {
        match group {
            EventGroup::New => &mut self.new_circuit,
            EventGroup::Backlog | EventGroup::Retry => &mut self.backlog_circuit,
        }
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.new_circuit.is_healthy() && self.backlog_circuit.is_healthy()
    }

    pub(super) fn pause(&mut self, now: Monotonic, length: Duration) {
        if now >= self.paused_until {
            self.paused_rows = 0;
        }
        self.paused_until = self.paused_until.max(now.plus(length));
    }

    /// Returns how long the outage has lasted. There is none while only the backlog fails, and new events succeed.
    pub(super) fn outage(&self, now: Monotonic) -> Option<Duration> {
        let since = self.failing_since?;
        let has_just_worked = self.evidence.has_success_since(now.minus(RECENT_SUCCESS));
        let is_down =
            !self.new_circuit.is_healthy() || !self.backlog_circuit.is_healthy() && !has_just_worked;
        is_down.then(|| now.since(since))
    }

    /// Closes both circuits, unless a `Retry-After` is in force.
    pub(super) fn close_circuits(&mut self, now: Monotonic) {
        if self.outage(now).is_some() {
            self.recovered_at = Some(now);
        }
        if !self.new_circuit.is_healthy() {
            self.backlog_until = Some(now);
            self.direction = Direction::default();
        }
        self.new_circuit.record_response(now);
        self.backlog_circuit.record_response(now);
        self.backlog_probes = 0;
        self.awaited_probe = None;
        self.youngest = None;
        self.requested = None;
    }

    /// Records an answer which shows that the receiver works. Returns whether the turn of other rows may have changed.
    pub(super) fn record_response(&mut self, now: Monotonic, call: CallRole) -> bool {
        let was_healthy = self.is_healthy();
        let was_oldest_first = self.direction.is_oldest_first();
        self.close_circuits(now);
        self.failing_since = None;
        self.has_answered = true;
        self.tolerated_failures_left = TOLERATED_FAILURES;

        if call.is_oldest_of_backlog() {
            self.direction = Direction::default();
        } else if call.group.is_risky() {
            self.direction.successes_left = self.direction.successes_left.saturating_sub(1);
        }
        !was_healthy || was_oldest_first != self.direction.is_oldest_first()
    }

    pub(super) fn record_failure(&mut self, now: Monotonic, call: CallRole) {
        self.failing_since.get_or_insert(now);
        if call.is_oldest_of_backlog() {
            self.direction.record_failure(self.throughput.is_overdue(now, call.started));
        }
    }

    /// Returns true if a failed first attempt in the backlog should not count towards its circuit, so that
    /// healthy events are found quickly. Never if a failed event has recently succeeded: then failures are
    /// temporary, as under a rate limit, and more calls would do harm. And never for an in-doubt call that would
    /// dead-letter its event.
    pub(super) fn may_search_backlog(&self, now: Monotonic, in_doubt: bool) -> bool {
        let harmless = (!in_doubt || self.evidence.retries_in_doubt_calls())
            && self.evidence.recovered_after(now).is_none();
        harmless && self.backlog_circuit.is_healthy() && self.has_answered
    }

    /// Uses up one of the [`TOLERATED_FAILURES`]. Returns false if none is left.
    pub(super) fn tolerate_failure(&mut self) -> bool {
        let tolerates = self.tolerated_failures_left > 0 && !Safeguard::Tolerance.is_disabled_by_test();
        self.tolerated_failures_left -= u32::from(tolerates);
        tolerates
    }

    /// Makes this row the probe of its open circuit at once, unless a probe is in flight or a `Retry-After` in force.
    pub(super) fn request_probe(&mut self, now: Monotonic, claim: &Claim, lease: Duration) {
        let group = self.group(claim, lease);
        let circuit = self.circuit_of(group);
        if circuit.probe_at().is_some() {
            circuit.mark_available(now);
            self.requested = Some(claim.event.id.clone());
        }
    }

    pub(super) fn start_probe(&mut self, now: Monotonic, group: EventGroup) {
        self.circuit_of(group).start_probe();
        let is_requested = self.requested.take().is_some();
        match group {
            // The probe is the youngest new event. If it succeeds, that says little about the older ones.
            EventGroup::New => self.backlog_until = Some(now),
            EventGroup::Backlog | EventGroup::Retry => {
                self.backlog_probes = self.backlog_probes.wrapping_add(1);
                // A requested probe is an extra one, so the awaited row keeps its turn.
                if !is_requested {
                    self.awaited_probe = None;
                }
            }
        }
    }

    pub(super) fn group(&self, claim: &Claim, lease: Duration) -> EventGroup {
        if Safeguard::UntriedProbe.is_disabled_by_test() {
            EventGroup::New
        } else if claim.attempt > 1 || self.evidence.last_failure(&claim.event.id, claim.attempt).is_some() {
            EventGroup::Retry
        } else if self.backlog_until.is_some_and(|until| created(claim, lease) < nanos(until.since_origin()))
            && !Safeguard::Backlog.is_disabled_by_test()
        {
            EventGroup::Backlog
        } else {
            EventGroup::New
        }
    }

    /// Returns the turn of a row whose circuit is closed. A row that has only failed in the outage keeps its place.
    pub(super) fn turn(&self, claim: &Claim, group: EventGroup) -> CallTurn {
        let failed_in_outage = || {
            let failed = self.evidence.last_failure(&claim.event.id, claim.attempt);
            failed.is_some_and(|failed| failed.strikes == 0 && Some(failed.at) <= self.recovered_at)
                && !Safeguard::KeepsPlace.is_disabled_by_test()
        };
        match (group, self.direction.is_oldest_first()) {
            (EventGroup::New, _) | (EventGroup::Backlog, true) => CallTurn::InOrder,
            (EventGroup::Backlog, false) => CallTurn::Reversed,
            (EventGroup::Retry, true) if failed_in_outage() => CallTurn::InOrder,
            (EventGroup::Retry, _) => CallTurn::Retry,
        }
    }

    /// The youngest untried event is the least likely to share the cause of the failures. Every second probe of the
    /// backlog takes an arbitrary one instead, in case healthy events lie between two batches of failing ones. That probe
    /// also ignores strikes, so that every retry has its turn.
    pub(super) fn rank(&self, claim: &Claim, group: EventGroup, lease: Duration) -> CallRank {
        let id = &claim.event.id;
        let is_arbitrary =
            !self.backlog_probes.is_multiple_of(2) && !Safeguard::ArbitraryProbe.is_disabled_by_test();
        match group {
            _ if self.requested.as_ref() == Some(id) || Safeguard::UntriedProbe.is_disabled_by_test() => {
                CallRank::Requested
            }
            EventGroup::Retry => {
                let failed = self
                    .evidence
                    .last_failure(id, claim.attempt)
                    .filter(|_| !Safeguard::RetryRank.is_disabled_by_test());
                let (strikes, at) = failed.map(|failed| (failed.strikes, failed.at)).unwrap_or_default();
                CallRank::Retry(Reverse((if is_arbitrary { 0 } else { strikes }, at)))
            }
            EventGroup::Backlog if is_arbitrary => {
                let mut hasher = DefaultHasher::new();
                (id.as_str(), self.backlog_probes).hash(&mut hasher);
                CallRank::Untried(hasher.finish().into(), 0, String::new())
            }
            EventGroup::New | EventGroup::Backlog if Safeguard::YoungestProbe.is_disabled_by_test() => {
                CallRank::Untried(0, 0, String::new())
            }
            EventGroup::New | EventGroup::Backlog => CallRank::by_youth(claim, lease),
        }
    }

    /// Returns true if the backlog's probe should wait for a released row that ranks above this one.
    pub(super) fn awaits_better(&self, now: Monotonic, id: &EventId, rank: &CallRank) -> bool {
        self.awaited_probe
            .as_ref()
            .is_some_and(|(other, better, until)| now < *until && other != id && better > rank)
            && !Safeguard::AwaitedProbe.is_disabled_by_test()
    }

    /// Remembers the best candidate for the backlog's next probe, which is released for `delay`. The probe waits
    /// for that row to be claimed again (see [`Self::awaits_better`]).
    pub(super) fn expect_back(&mut self, now: Monotonic, id: EventId, rank: CallRank, delay: Duration) {
        self.awaited_probe = Some((id, rank, now.plus(delay + RETURN_MARGIN)));
    }

    /// Records a row of the backlog, and returns whether no younger one was seen in this outage.
    pub(super) fn record_youngest(&mut self, rank: CallRank) -> bool {
        let is_youngest = self.youngest.as_ref().is_none_or(|youngest| rank >= *youngest);
        if is_youngest {
            self.youngest = Some(rank);
        }
        is_youngest
    }
}

/// Returns the creation time in nanoseconds on the relay's clock; negative if it precedes the clock's origin. A
/// delayed event counts from its first due time.
fn created(claim: &Claim, lease: Duration) -> i128 {
    // The lease began when the row was claimed, and `age` is the row's age at that moment.
    nanos(claim.lease.ends.since_origin()) - nanos(lease) - nanos(claim.age)
}

/// Returns a sort key that puts younger events last. The rows of one INSERT may have equal keys.
///
/// The key is the database's time in microseconds or, for a row without a creation time, [`created`] on the relay's
/// clock. The two cannot be compared, so the order between a dated and an undated row is arbitrary. Such rows meet
/// if `created_at` is NULL in some rows, or if a source table lacks the column that its retry table has. That is
/// tolerable, because the key only chooses probes and sorts a backlog, whose order is not promised. In ordered
/// mode, the queue has only one event of each aggregate.
pub(super) fn creation_key(claim: &Claim, lease: Duration) -> i128 {
    claim.event.created_at_micros.map_or_else(|| created(claim, lease), i128::from)
}

/// Like [`creation_key`], but breaks ties by id. The ids of one INSERT often count up, and comparing their lengths
/// first puts 9 before 10.
pub(super) fn creation_key_with_id(claim: &Claim, lease: Duration) -> (i128, usize, &str) {
    let id = claim.event.id.as_str();
    (creation_key(claim, lease), id.len(), id)
}

fn nanos(span: Duration) -> i128 {
    i128::try_from(span.as_nanos()).unwrap_or(i128::MAX)
}
