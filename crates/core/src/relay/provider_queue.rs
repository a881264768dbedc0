//! Chooses the next event for an HTTP provider, so that failing events do not block others
//! (`docs/internals/decisions/0014`).
//!
//! A provider has two circuit breakers. The destination's own admits *new* events. A second one admits the
//! *backlog* and the *retries*, so their failures never delay a new event. Any answer that shows a working
//! provider closes both.

use std::cmp::Reverse;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use crate::event::EventId;
use crate::lease::Claim;
use crate::ports::PublishMode;
use crate::route::DestinationName;
use crate::safeguard::{Safeguard, stands};
use crate::time::{Draw, Monotonic};

use super::Relay;
use super::circuit::{Admission, Circuit};
use super::destination::DestinationState;
use super::evidence::Evidence;

/// Delay of a row that was not chosen as the probe, or that is queued behind hanging calls.
const SHORT_WAIT: Duration = Duration::from_secs(1);
/// A call that has no answer after this long may be hanging.
const STALLED_AFTER: Duration = Duration::from_secs(1);
/// A due probe waits for the best row until that row is due plus this margin, and never longer than the maximum.
const RETURN_MARGIN: Duration = Duration::from_secs(2);
const RETURN_WAIT_MAX: Duration = Duration::from_secs(10);
/// Failures in the backlog that do not count towards its circuit after each sign that the provider works.
const TOLERATED_FAILURES: u32 = 100;

/// An event's priority class, based on its history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Group {
    /// Not tried yet, and not part of the backlog. Every event for a broker is in this group.
    #[default]
    New,
    /// Not tried yet, and already waiting when the circuit opened: it may be part of a batch of failing events.
    Backlog,
    /// The event has failed before.
    Retry,
}

/// The circumstances in which a call started.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Call {
    pub(super) group: Group,
    /// Whether the call probes its group's circuit.
    pub(super) probe: bool,
    /// See [`Evidence::provider_works_for_others`].
    pub(super) tests_event: bool,
}

/// How likely a row is to succeed as a probe; the greatest goes first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Fewest strikes, then the oldest failure, so that every retry gets its turn.
    Retry(Reverse<(u32, Monotonic)>),
    Untried(i128, usize, String),
}

/// The destination state that only HTTP providers use.
#[derive(Debug)]
pub(super) struct ProviderState {
    pub(super) evidence: Evidence,
    /// The circuit breaker of the backlog and the retries.
    pub(super) backlog_circuit: Circuit,
    /// Events created before this moment are the backlog.
    pub(super) backlog_until: Option<Monotonic>,
    /// Number of backlog probes since the provider last worked.
    probes: u32,
    /// The remainder of [`TOLERATED_FAILURES`].
    tolerated: u32,
    /// The released row that would be the best next probe, and until when to wait for it. A claim returns
    /// only one batch, and the best row may be many batches behind.
    awaited: Option<(EventId, Rank, Monotonic)>,
}

impl ProviderState {
    pub(super) fn new(now: Monotonic) -> Self {
        let mut backlog_circuit = Circuit::new(now);
        backlog_circuit.accepting(now);
        Self {
            evidence: Evidence::default(),
            backlog_circuit,
            backlog_until: None,
            probes: 0,
            tolerated: 0,
            awaited: None,
        }
    }

    pub(super) fn answered(&mut self, now: Monotonic) {
        self.backlog_circuit.answered(now);
        (self.probes, self.tolerated, self.awaited) = (0, TOLERATED_FAILURES, None);
    }

    /// Returns true if a failed first attempt in the backlog should not count towards its circuit, so that
    /// healthy events are found quickly. Never after a recent recovery, which suggests rate limiting, and
    /// never for an in-doubt call that would dead-letter its event.
    pub(super) fn tolerates(&mut self, now: Monotonic, in_doubt: bool) -> bool {
        let harmless = (!in_doubt || self.evidence.retries_in_doubt_calls())
            && self.evidence.recovered_after(now).is_none();
        let tolerates = harmless && self.tolerated > 0 && self.backlog_circuit.healthy();
        self.tolerated -= u32::from(tolerates);
        tolerates
    }

    pub(super) fn probing(&mut self, now: Monotonic, group: Group) {
        match group {
            // The probe is the youngest new event. If it succeeds, that says little about the older ones.
            Group::New => self.backlog_until = Some(now),
            Group::Backlog | Group::Retry => {
                (self.probes, self.awaited) = (self.probes.wrapping_add(1), None);
            }
        }
    }

    pub(super) fn group(&self, claim: &Claim, lease: Duration) -> Group {
        if !stands(Safeguard::UntriedProbe) {
            Group::New
        } else if claim.attempt > 1 || self.evidence.last_failure(&claim.event.id, claim.attempt).is_some() {
            Group::Retry
        } else if self.backlog_until.is_some_and(|until| created(claim, lease) < nanos(until.since_origin()))
        {
            Group::Backlog
        } else {
            Group::New
        }
    }

    /// The youngest untried event is the least likely to share the cause of the failures. Every second probe takes an
    /// arbitrary one instead, in case healthy events lie between two batches of failing ones.
    fn rank(&self, claim: &Claim, lease: Duration) -> Rank {
        match self.evidence.last_failure(&claim.event.id, claim.attempt) {
            Some(failed) => Rank::Retry(Reverse((failed.strikes, failed.at))),
            None if claim.attempt > 1 => Rank::Retry(Reverse((0, Monotonic::default()))),
            None if self.probes.is_multiple_of(2) => {
                let (created, length, id) = insertion_order(claim, lease);
                Rank::Untried(created, length, id.into())
            }
            None => {
                let mut hasher = DefaultHasher::new();
                (claim.event.id.as_str(), self.probes).hash(&mut hasher);
                Rank::Untried(hasher.finish().into(), 0, String::new())
            }
        }
    }

    fn awaits_better(&self, now: Monotonic, claim: &Claim, lease: Duration) -> bool {
        self.awaited.as_ref().is_some_and(|(id, rank, until)| {
            now < *until && *id != claim.event.id && *rank > self.rank(claim, lease)
        })
    }

    /// Tracks a row that is released for `delay` if it is the best candidate for the next probe.
    fn expect_back(&mut self, now: Monotonic, claim: &Claim, lease: Duration, delay: Duration) {
        if !self.awaits_better(now, claim, lease) {
            let until = now.plus((delay + RETURN_MARGIN).min(RETURN_WAIT_MAX));
            self.awaited = Some((claim.event.id.clone(), self.rank(claim, lease), until));
        }
    }
}

/// Returns the creation time in nanoseconds on the relay's clock; negative if it precedes the clock's origin.
fn created(claim: &Claim, lease: Duration) -> i128 {
    nanos(claim.lease.ends.since_origin()) - nanos(lease) - nanos(claim.age)
}

/// Sorts younger events last. Events inserted by one statement share a timestamp, but their ids often count
/// up.
fn insertion_order(claim: &Claim, lease: Duration) -> (i128, usize, &str) {
    let (id, stored) = (claim.event.id.as_str(), claim.event.created_at_micros);
    (stored.map_or_else(|| created(claim, lease), i128::from), id.len(), id)
}

fn nanos(span: Duration) -> i128 {
    i128::try_from(span.as_nanos()).unwrap_or(i128::MAX)
}

impl DestinationState {
    pub(super) fn admission(&self, now: Monotonic, group: Group) -> Admission {
        if group == Group::New || self.circuit.forbids_probes(now) {
            self.circuit.admission(now)
        } else {
            self.provider.backlog_circuit.admission(now)
        }
    }

    /// Returns the position of the queued row to send next.
    fn next_call(&self, now: Monotonic, window: usize, lease: Duration) -> Option<usize> {
        if self.in_flight.len() >= window || self.quarantining() {
            return None;
        }
        let state = &self.provider;
        let rows = || self.waiting.iter().map(|(claim, _)| claim).enumerate();
        let of = |group| rows().filter(move |(_, claim)| state.group(claim, lease) == group);
        let youngest = |group| of(group).max_by_key(|(_, claim)| insertion_order(claim, lease));
        let count_in_flight =
            |group| self.in_flight.values().filter(|publish| publish.call.group == group).count();
        let older_count = self.in_flight.len() - count_in_flight(Group::New);
        let older = self.admission(now, Group::Backlog);
        // New events go first, but leave one slot to the backlog and the retries.
        let front = rows().next().filter(|(_, claim)| state.group(claim, lease) != Group::New);
        if front.is_some() && older_count == 0 && window > 1 && older == Admission::Full {
            return Some(0);
        }
        let new = match self.admission(now, Group::New) {
            Admission::Full => of(Group::New).next(),
            Admission::Probe if stands(Safeguard::UntriedProbe) => youngest(Group::New),
            Admission::Probe => rows().next(),
            Admission::Wait(_) => None,
        };
        // Backlog and retry calls may hang until their deadline, so they leave one slot to new events.
        let chosen = new.or_else(|| match older {
            _ if older_count >= window.saturating_sub(1).max(1) => None,
            Admission::Full => {
                let retry = of(Group::Retry).next();
                retry
                    .filter(|_| count_in_flight(Group::Retry) == 0)
                    .or_else(|| youngest(Group::Backlog))
                    .or(retry)
            }
            Admission::Probe => of(Group::Retry)
                .chain(of(Group::Backlog))
                .max_by_key(|(_, claim)| state.rank(claim, lease))
                .filter(|(_, claim)| !state.awaits_better(now, claim, lease)),
            Admission::Wait(_) => None,
        });
        chosen.map(|(position, _)| position)
    }
}

impl<D: Draw> Relay<D> {
    /// Starts the calls that the window and the circuits allow, and releases the rows that would have to wait long.
    pub(super) fn pump_calls(&mut self, now: Monotonic, name: &DestinationName, window: usize) {
        let (lease, window_bytes) = (self.settings.lease, self.settings.window_bytes);
        loop {
            let destination = self.destination(name);
            let Some(position) = destination.next_call(now, window, lease) else { break };
            let weight = destination.in_flight_weight + destination.waiting[position].0.weight();
            if !destination.in_flight.is_empty() && weight > window_bytes {
                break;
            }
            let Some((claim, route)) = destination.dequeue_at(position) else { break };
            self.start(now, claim, route, PublishMode::Window);
        }
        // Rows are not called in the order of their claims, so one may be passed over until its lease is nearly used up.
        while self.destinations[name]
            .waiting
            .front()
            .is_some_and(|(claim, _)| self.would_be_cut_short(now, claim, name))
            && let Some((claim, _)) = self.destination(name).dequeue()
        {
            self.push_settlement(now, claim.release(Duration::ZERO, ""));
        }
        self.release_blocked(now, name);
    }

    /// Releases the rows behind an open circuit or hanging calls, so that claims go on and find the new events.
    fn release_blocked(&mut self, now: Monotonic, name: &DestinationName) {
        let (lease, batch_rows) = (self.settings.lease, self.settings.batch_rows as usize);
        // Keep half of the row count at which the relay would stop claiming or start releasing new rows.
        let kept =
            if self.destinations.len() > 1 { batch_rows } else { self.settings.held_max() - batch_rows } / 2;
        let destination = self.destination(name);
        let mut older_calls =
            destination.in_flight.values().filter(|publish| publish.call.group != Group::New);
        let stalled = older_calls.any(|publish| now.since(publish.started) >= STALLED_AFTER);
        let mut surplus = if stalled { destination.waiting.len().saturating_sub(kept) } else { 0 };
        if surplus == 0 && destination.circuit.healthy() && destination.provider.backlog_circuit.healthy() {
            return;
        }
        // The youngest row of the backlog gets the next free slot, so it is never surplus.
        let rows = destination.waiting.iter().map(|(claim, _)| claim);
        let backlog = rows.filter(|claim| destination.provider.group(claim, lease) == Group::Backlog);
        let next =
            backlog.max_by_key(|claim| insertion_order(claim, lease)).map(|claim| claim.event.id.clone());
        let mut released = Vec::new();
        for _ in 0..destination.waiting.len() {
            let Some((claim, route)) = destination.dequeue() else { break };
            let group = destination.provider.group(&claim, lease);
            match (destination.admission(now, group), group) {
                (Admission::Wait(delay), Group::New) => {
                    released.push(destination.release_unsent(now, claim, delay));
                }
                (Admission::Wait(delay), Group::Backlog | Group::Retry) => {
                    destination.provider.expect_back(now, &claim, lease, delay);
                    released.push(destination.release_unsent(now, claim, delay));
                }
                (Admission::Probe, Group::Backlog | Group::Retry) => {
                    released.push(destination.release_unsent(now, claim, SHORT_WAIT));
                }
                (Admission::Full, Group::Backlog | Group::Retry)
                    if surplus > 0 && next.as_ref() != Some(&claim.event.id) =>
                {
                    surplus -= 1;
                    released.push(claim.release(destination.return_delay(now, SHORT_WAIT), ""));
                }
                (Admission::Full | Admission::Probe, _) => destination.queue(claim, route),
            }
        }
        for settlement in released {
            self.push_settlement(now, settlement);
        }
    }
}
