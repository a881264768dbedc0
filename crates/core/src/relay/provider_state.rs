//! Classifies and ranks the events of an HTTP provider, so that `provider_queue.rs` can choose the next call.
//!
//! An open circuit admits only an occasional call, the *probe*. An event that always fails would keep the
//! circuit open, so the probe should be the event that is most likely to succeed. A *strike* is a failure of
//! an event while others succeeded. Where a function takes `lease`, the length of a claim's lease, it uses it
//! to work out when the event was created.
//!
//! A provider has two circuits: the destination's own for [`Group::New`], and `backlog_circuit` for the other groups,
//! so that old events that fail cannot stop new ones. Rows behind an open circuit are released and claimed again
//! later. The relay remembers the best of them, and a due probe waits a little for it to come back.
//!
//! `is_enabled(Safeguard::..)` is always true in production. Mutation tests switch such checks off.

use std::cmp::Reverse;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use crate::event::EventId;
use crate::lease::Claim;
use crate::safeguard::{Safeguard, is_enabled};
use crate::time::Monotonic;

use super::circuit::Circuit;
use super::evidence::Evidence;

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
    /// Not tried yet, and already waiting when the circuit for new events was last probed: it may be part of a batch
    /// of failing events.
    Backlog,
    /// The event has failed before.
    Retry,
}

/// The role of an HTTP call that is in flight.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Call {
    pub(super) group: Group,
    /// Whether the call probes its group's circuit.
    pub(super) probe: bool,
    /// Whether a failure of this call would be a strike.
    pub(super) tests_event: bool,
}

/// How likely a row is to succeed as a probe; the greatest goes first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// Fewest strikes, then the oldest failure, so that every retry gets its turn.
    Retry(Reverse<(u32, Monotonic)>),
    /// An event that was never tried, which ranks above every retry. The fields are its `insertion_order`, or
    /// a hash for an arbitrary order.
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
        backlog_circuit.mark_available(now);
        Self {
            evidence: Evidence::default(),
            backlog_circuit,
            backlog_until: None,
            probes: 0,
            tolerated: 0,
            awaited: None,
        }
    }

    /// Records an answer which shows that the provider works.
    pub(super) fn record_response(&mut self, now: Monotonic) {
        self.backlog_circuit.record_response(now);
        self.probes = 0;
        self.tolerated = TOLERATED_FAILURES;
        self.awaited = None;
    }

    /// Returns true if a failed first attempt in the backlog should not count towards its circuit, so that
    /// healthy events are found quickly. Never if a failed event has recently succeeded: then failures are
    /// temporary, as under a rate limit, and more calls would do harm. And never for an in-doubt call that would
    /// dead-letter its event.
    pub(super) fn tolerate_failure(&mut self, now: Monotonic, in_doubt: bool) -> bool {
        let harmless = (!in_doubt || self.evidence.retries_in_doubt_calls())
            && self.evidence.recovered_after(now).is_none();
        let tolerates = harmless && self.tolerated > 0 && self.backlog_circuit.is_healthy();
        self.tolerated -= u32::from(tolerates);
        tolerates
    }

    pub(super) fn start_probe(&mut self, now: Monotonic, group: Group) {
        match group {
            // The probe is the youngest new event. If it succeeds, that says little about the older ones.
            Group::New => self.backlog_until = Some(now),
            Group::Backlog | Group::Retry => {
                self.probes = self.probes.wrapping_add(1);
                self.awaited = None;
            }
        }
    }

    pub(super) fn group(&self, claim: &Claim, lease: Duration) -> Group {
        if !is_enabled(Safeguard::UntriedProbe) {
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

    /// The youngest untried event is the least likely to share the cause of the failures. Every second probe
    /// takes an arbitrary one instead, in case healthy events lie between two batches of failing ones.
    pub(super) fn rank(&self, claim: &Claim, lease: Duration) -> Rank {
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

    /// Returns true if the probe should wait for a released row that ranks above `claim`.
    pub(super) fn awaits_better(&self, now: Monotonic, claim: &Claim, lease: Duration) -> bool {
        self.awaited.as_ref().is_some_and(|(id, rank, until)| {
            now < *until && *id != claim.event.id && *rank > self.rank(claim, lease)
        })
    }

    /// Tracks a row that is released for `delay` if it is the best candidate for the next probe.
    pub(super) fn expect_back(&mut self, now: Monotonic, claim: &Claim, lease: Duration, delay: Duration) {
        if !self.awaits_better(now, claim, lease) {
            let until = now.plus((delay + RETURN_MARGIN).min(RETURN_WAIT_MAX));
            self.awaited = Some((claim.event.id.clone(), self.rank(claim, lease), until));
        }
    }
}

/// Returns the creation time in nanoseconds on the relay's clock; negative if it precedes the clock's origin.
fn created(claim: &Claim, lease: Duration) -> i128 {
    // The lease began when the row was claimed, and `age` is the row's age at that moment.
    nanos(claim.lease.ends.since_origin()) - nanos(lease) - nanos(claim.age)
}

/// Sorts younger events last: by creation time, id length and id. Events of one INSERT share a timestamp, but
/// their ids often count up, and the length puts 9 before 10.
pub(super) fn insertion_order(claim: &Claim, lease: Duration) -> (i128, usize, &str) {
    let id = claim.event.id.as_str();
    let stored = claim.event.created_at_micros;
    (stored.map_or_else(|| created(claim, lease), i128::from), id.len(), id)
}

fn nanos(span: Duration) -> i128 {
    i128::try_from(span.as_nanos()).unwrap_or(i128::MAX)
}
