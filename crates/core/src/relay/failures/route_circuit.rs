//! The circuit breaker of one route: a destination, an event type and the configured key. All keys of a template share
//! one circuit. It tracks which events succeeded and failed, and decides whether the event or the route caused a failure.
//!
//! An event is at fault if it fails again after another event has succeeded on the route. The route is at
//! fault if events of several aggregates fail with no success in between. The circuit then opens, and only an
//! occasional *probe* is published until one succeeds. Relays share this state through the database, and
//! agree on which of them sends each probe.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use crate::event::{Event, EventId};
use crate::failure::{FailureHistory, FailureVerdict, ProbeTimer};
use crate::relay::destination::InFlight;
use crate::safeguard::Safeguard;
use crate::systemic::SystemicFailure;
use crate::time::Monotonic;

use super::route_wait::{AwaitedRoute, RouteWait};

/// The route's circuit opens after this many distinct aggregates fail in a row.
pub(crate) const FAILURES_TO_OPEN: usize = 5;
/// Maximum number of failed events tracked per route.
const FAILED_MAX: usize = 10_000;
/// A full history evicts the events that have not failed for this long.
const STALE_AFTER: Duration = Duration::from_mins(10);
const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(5);
/// Average delay of a row that may be the next probe.
pub(crate) const ROW_WAIT: Duration = Duration::from_secs(2);
/// The number of such rows.
const CANDIDATES: usize = 2;
const LOG_EVERY: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(crate) struct RouteCircuit {
    /// The route's name in the table of systemic failures.
    pub(crate) scope: String,
    /// This relay's last success.
    pub(crate) succeeded_at: Option<Monotonic>,
    /// The last success that another relay reported.
    succeeded_elsewhere: Option<Monotonic>,
    /// The events whose last attempt failed.
    failed: FailureHistory<EventId, FailureTimes>,
    /// Hashes of the aggregates that failed since the last known success, and when each attempt started.
    failed_aggregates: BTreeMap<u64, Monotonic>,
    /// The exact route keys whose last event was unroutable. A template gives one route many keys.
    unroutable_keys: FailureHistory<String, UnroutableKey>,
    pub(crate) open: Option<OpenRouteCircuit>,
    /// When the open circuit was last logged.
    last_logged: Option<Monotonic>,
}

/// When an event's first and latest failed attempts started.
#[derive(Clone, Copy, Debug)]
struct FailureTimes {
    first: Monotonic,
    last: Monotonic,
}

#[derive(Clone, Copy, Debug)]
struct UnroutableKey {
    since: Monotonic,
    /// Whether the key has failed again after another key's success. Further such successes say nothing about it.
    fails_alone: bool,
}

/// What a success has shown to work again.
#[derive(Debug)]
pub(crate) struct RouteRecovery {
    /// The name of the circuit, if it has closed.
    pub(crate) circuit: Option<String>,
    /// The event's route key, if it has failed alone.
    pub(crate) key: Option<AwaitedRoute>,
}

/// How likely an event is to succeed as a probe. The least value is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ProbeRank {
    has_unroutable_key: bool,
    last_failure: Option<Monotonic>,
}

/// A row that was released only briefly, because it may be the next probe.
#[derive(Clone, Debug)]
struct ProbeCandidate {
    event: EventId,
    rank: ProbeRank,
    released_at: Monotonic,
}

/// An open circuit, which admits only an occasional probe.
///
/// When `timer` is due, `route_circuits.rs` asks the database for the probe, and sets `has_requested_probe`. If
/// this relay gets it, [`RouteCircuit::merge`] sets `may_probe_since`. [`RouteCircuit::admission`] then chooses an
/// event, and restarts the timer.
#[derive(Clone, Debug)]
pub(crate) struct OpenRouteCircuit {
    pub(crate) timer: ProbeTimer,
    /// Whether this relay has requested the next probe from the other relays.
    pub(crate) has_requested_probe: bool,
    /// Since when this relay may send a probe.
    pub(crate) may_probe_since: Option<Monotonic>,
    /// Start of the current round, in which each event may probe once.
    round_began: Monotonic,
    /// The latest error.
    pub(crate) why: String,
    /// When this relay learned that the circuit is open.
    learned_at: Monotonic,
    /// The best rows that are not due yet, the best first.
    candidates: Vec<ProbeCandidate>,
    /// By when a candidate comes back whose route key is not known to be unroutable.
    other_key_due_by: Monotonic,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RouteAdmission {
    /// The event may be published.
    Admit,
    /// The event must wait.
    Wait,
    /// A probe is due, but the relays must first agree on which of them sends it.
    ProbeDue,
}

impl RouteCircuit {
    pub(crate) fn new(scope: String) -> Self {
        Self {
            scope,
            succeeded_at: None,
            succeeded_elsewhere: None,
            failed: FailureHistory::new(FAILED_MAX, STALE_AFTER),
            failed_aggregates: BTreeMap::new(),
            unroutable_keys: FailureHistory::new(FAILED_MAX, STALE_AFTER),
            open: None,
            last_logged: None,
        }
    }

    /// Records a successful publish, which closes the circuit.
    pub(crate) fn record_success(&mut self, now: Monotonic, publish: &InFlight) -> RouteRecovery {
        self.succeeded_at = Some(now);
        self.failed_aggregates.clear();
        self.failed.remove(&publish.pending.event.id);

        let key = &publish.route.key;
        let has_failed_alone = self.unroutable_keys.remove(key).is_some_and(|key| key.fails_alone);
        RouteRecovery {
            circuit: self.open.take().map(|_| self.scope.clone()),
            key: has_failed_alone.then(|| AwaitedRoute::Key { scope: self.scope.clone(), key: key.clone() }),
        }
    }

    pub(crate) fn record_unroutable_key(&mut self, now: Monotonic, key: &str) {
        let since = self.unroutable_keys.get(key).map_or(now, |key| key.since);
        // Another relay's success does not count, because it may have had this key.
        let fails_alone = self.succeeded_at > Some(since);
        self.unroutable_keys.record(now, key.into(), UnroutableKey { since, fails_alone });
    }

    fn rank(&self, event: &EventId, key: &str) -> ProbeRank {
        ProbeRank {
            has_unroutable_key: self.unroutable_keys.get(key).is_some(),
            last_failure: self.failed.get(event).map(|failed| failed.last),
        }
    }

    /// Decides how a row waits that was not admitted. Returns `None` if the circuit is closed.
    pub(crate) fn plan_wait(&mut self, now: Monotonic, event: &EventId, key: &str) -> Option<RouteWait> {
        let scope = self.scope.clone();
        let (awaited, since) = match self.unroutable_keys.get(key).filter(|key| key.fails_alone) {
            Some(failed) => (AwaitedRoute::Key { scope, key: key.into() }, failed.since),
            None => (AwaitedRoute::Circuit { scope }, self.open.as_ref()?.timer.open_since),
        };

        let rank = self.rank(event, key);
        let is_candidate = self.open.as_mut()?.add_candidate(now, event, rank);
        Some(RouteWait { awaited, outage: now.since(since), is_candidate })
    }

    /// Returns the latest error; empty if the circuit is closed.
    pub(crate) fn open_cause(&self) -> &str {
        self.open.as_ref().map_or("", |open| &open.why)
    }

    /// Records a failed publish and decides whether the event or its route caused it.
    pub(crate) fn record_failure(&mut self, now: Monotonic, publish: &InFlight, why: &str) -> FailureVerdict {
        let event = &publish.pending.event;
        // A leader may hold a row twice. Ignore the older attempt, which would backdate the failure.
        if self.failed.get(&event.id).is_some_and(|failed| publish.started < failed.last) {
            return FailureVerdict::Undecided;
        }

        // On a first attempt, any earlier failure predates a requeue by an operator and does not count.
        let first_failure = self.failed.remove(&event.id).filter(|_| publish.pending.attempt > 1);
        let first_failure = first_failure.map(|failed| failed.first);
        let failed = FailureTimes { first: first_failure.unwrap_or(publish.started), last: publish.started };
        self.failed.record(now, event.id.clone(), failed);

        let last_success = self.succeeded_at.max(self.succeeded_elsewhere);
        let event_at_fault = first_failure.is_some_and(|first_failure| last_success >= Some(first_failure));
        if let Some(open) = &mut self.open {
            open.failed_again(now, why);
            return FailureVerdict::Systemic;
        }
        if event_at_fault || Safeguard::BlameNeedsSuccess.is_disabled_by_test() {
            return FailureVerdict::Poison;
        }
        // Another relay saw the earlier failure and has the evidence, so this one adds nothing.
        let created = publish.started.minus(publish.pending.age);
        if first_failure.is_none() && publish.pending.attempt > 1 && last_success >= Some(created) {
            return FailureVerdict::Undecided;
        }

        self.failed_aggregates.insert(aggregate(event), publish.started);
        if self.failed_aggregates.len() < FAILURES_TO_OPEN {
            return FailureVerdict::Undecided;
        }
        self.failed_aggregates.clear();
        self.open = Some(OpenRouteCircuit::new(publish.started, now, why));
        FailureVerdict::Systemic
    }

    /// Returns the open circuit's error if it is due to be logged.
    pub(crate) fn due_report(&mut self, now: Monotonic) -> Option<String> {
        let open = self.open.as_ref()?;
        if self.last_logged.is_some_and(|last_logged| now.since(last_logged) < LOG_EVERY) {
            return None;
        }
        self.last_logged = Some(now);
        Some(open.why.clone())
    }

    pub(crate) fn failed_first(&self, event: &EventId) -> Option<Monotonic> {
        self.failed.get(event).map(|failed| failed.first)
    }

    pub(crate) fn forget_event(&mut self, event: &EventId) {
        self.failed.remove(event);
    }

    /// Decides whether an event may be published. Events that have not failed or probed yet are preferred as
    /// probes, because a poison message reveals nothing about the route. The next probe waits for `probe_timeout`.
    pub(crate) fn admission(
        &mut self,
        now: Monotonic,
        event: &EventId,
        key: &str,
        probe_timeout: Duration,
    ) -> RouteAdmission {
        let rank = self.rank(event, key);
        let Some(open) = &mut self.open else { return RouteAdmission::Admit };
        let Some(may_probe_since) = open.may_probe_since else {
            return if open.timer.is_due(now) && !open.has_requested_probe {
                RouteAdmission::ProbeDue
            } else {
                RouteAdmission::Wait
            };
        };

        // This relay may probe. An event that has failed first waits for a better one to be claimed, and
        // waits twice as long if it has already probed in this round. If it still gets the probe, a new round
        // begins.
        let probed_this_round = rank.last_failure >= Some(open.round_began);
        let wait = if probed_this_round { 2 * ROW_WAIT } else { ROW_WAIT };
        let awaits_other_key = rank.has_unroutable_key && now < open.other_key_due_by;
        if awaits_other_key || rank.last_failure.is_some() && now < may_probe_since.plus(wait) {
            return RouteAdmission::Wait;
        }
        if probed_this_round {
            open.round_began = now;
        }
        open.may_probe_since = None;
        open.timer.postpone(now, probe_timeout);
        RouteAdmission::Admit
    }

    /// Merges the route's entry in the shared table, if it has one. The entry's ages count back from
    /// `asked_at`, when the query started. Returns true if the circuit closed.
    pub(crate) fn merge(
        &mut self,
        now: Monotonic,
        asked_at: Monotonic,
        failure: Option<&SystemicFailure>,
    ) -> bool {
        let succeeded = failure.and_then(|failure| failure.succeeded).map(|ago| asked_at.minus(ago));
        self.succeeded_elsewhere = self.succeeded_elsewhere.max(succeeded);
        self.failed_aggregates.retain(|_, tried| Some(*tried) > self.succeeded_elsewhere);

        // `paused` is the time until the next probe. Without it, the shared circuit is closed.
        let paused = failure.and_then(|failure| Some((failure, failure.paused?)));
        let Some((failure, left)) = paused else {
            // A circuit that opened after the query started cannot be in its result.
            return self.open.take_if(|open| open.learned_at < asked_at).is_some();
        };
        let since = asked_at.minus(failure.since);
        // This relay has a later success that it has not shared yet. A circuit that is open locally is
        // exempt: it opened after the last local success, even if it is dated earlier.
        if self.open.is_none() && self.succeeded_at >= Some(since) {
            return false;
        }

        let open = self.open.get_or_insert_with(|| OpenRouteCircuit::new(since, now, &failure.reason));
        // Zero means that the probe is due, and may have been for a long time.
        open.timer.due_at = if left.is_zero() { open.timer.due_at.min(now) } else { now.plus(left) };
        open.timer.open_since = open.timer.open_since.min(since);
        open.has_requested_probe = false;
        // Keep the permission to probe until it is used, because all rows may be waiting to retry.
        open.may_probe_since = open.may_probe_since.or(failure.probe.then_some(now));
        false
    }
}

impl OpenRouteCircuit {
    fn new(since: Monotonic, now: Monotonic, why: &str) -> Self {
        let timer = ProbeTimer::start(since, now);
        Self {
            timer,
            has_requested_probe: false,
            may_probe_since: None,
            round_began: now,
            why: why.into(),
            learned_at: now,
            candidates: Vec::new(),
            other_key_due_by: now,
        }
    }

    /// Records another failure. The probe interval grows with the age of the outage, within bounds.
    fn failed_again(&mut self, now: Monotonic, why: &str) {
        self.timer.postpone(now, self.timer.backoff(now, PROBE_INTERVAL_MAX));
        self.why = why.into();
        self.has_requested_probe = false;
        self.may_probe_since = None;
    }

    /// Returns whether this row is among the best for the next probe, and remembers it if so.
    fn add_candidate(&mut self, now: Monotonic, event: &EventId, rank: ProbeRank) -> bool {
        // Count only the rows that cannot be due yet. Another relay may have claimed and postponed any other.
        self.candidates.retain(|other| other.event != *event && now.since(other.released_at) < ROW_WAIT / 2);

        let position = self.candidates.partition_point(|other| other.rank <= rank);
        self.candidates.insert(position, ProbeCandidate { event: event.clone(), rank, released_at: now });
        self.candidates.truncate(CANDIDATES);
        if !rank.has_unroutable_key {
            self.other_key_due_by = now.plus(2 * ROW_WAIT);
        }
        position < CANDIDATES
    }

    pub(crate) fn time_to_probe(&self, now: Monotonic) -> Duration {
        self.timer.time_left(now)
    }
}

/// Hashes the event's aggregate. An event without an aggregate counts as its own.
fn aggregate(event: &Event) -> u64 {
    let mut hasher = DefaultHasher::new();
    match &event.aggregate.id {
        Some(id) => (&event.aggregate.kind, id).hash(&mut hasher),
        None => event.id.as_str().hash(&mut hasher),
    }
    hasher.finish()
}
