//! What a relay remembers about an HTTP destination and its event types. A restart forgets all of it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use crate::event::EventId;
use crate::failure::{FailureHistory, ProbeTimer};
use crate::lease::PublishId;
use crate::route::Limits;
use crate::safeguard::Safeguard;
use crate::time::{Monotonic, RandomSource};

use super::early::EarlyStart;

/// Failures in a row that are reported as an outage. As many of first calls open a provider's circuit.
pub(super) const FAILURES_TO_OPEN: u32 = 5;
/// Failures in a row after which a type starts one retry per [`SLOW_RETRY_INTERVAL`].
const FAILURES_TO_SLOW: usize = 100;
pub(super) const SLOW_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The first calls that must have succeeded in a row before a failure is blamed on its event.
const WITNESSES: u32 = 2;
/// The longest pause that the receiver has not asked for.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(30);
/// An outage is no longer reported this long after its last failure, because another relay may have sent the events.
const OUTAGE_MEMORY: Duration = Duration::from_mins(2);
/// Beyond this number, the types without rows are forgotten. A claim's query must list those that wait.
const TYPES_MAX: usize = 1_000;
/// The number of events whose counted failures are remembered, and when a full history forgets an event.
const COUNTED_MAX: usize = 10_000;
const COUNTED_MEMORY: Duration = Duration::from_hours(3);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LaneId {
    pub(super) event_type: Arc<str>,
    pub(super) is_retry: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TypeKind {
    /// Calls to a provider, or events that are not known to be pushes.
    Call,
    Push,
    /// Pushes that this process leaves to other processes.
    Left,
}

#[derive(Debug, Default)]
pub(super) struct LaneState {
    pub(super) queued: usize,
    /// The calls that have a slot.
    pub(super) running: usize,
    /// The lane loses a tie to those with an earlier time.
    pub(super) yields_until: Monotonic,
    /// Whether the table is known to have further due rows.
    pub(super) is_waiting: bool,
    /// Whether its rows have filled a claim since the relay last saw the end of the due rows.
    pub(super) has_filled_claim: bool,
}

#[derive(Debug, Default)]
pub(super) struct TypeState {
    /// First calls, then retries.
    pub(super) lanes: [LaneState; 2],
    /// `None` for the events of a provider, which share [`HttpPolicy::provider`].
    pub(super) health: Option<Health>,
    /// Whether this process leaves the type to other processes. Its lanes then wait for good.
    pub(super) is_left: bool,
    /// The usual duration of a call.
    pub(super) average: Option<Duration>,
    /// The calls that have ended since the type was last paused or overloaded.
    pub(super) answers: usize,
    /// The newest first calls go first until then: for a minute after a timeout, and a second after a successful probe.
    pub(super) newest_until: Monotonic,
}

impl TypeState {
    pub(super) const fn running(&self) -> usize {
        self.lanes[0].running + self.lanes[1].running
    }
}

/// The recent results of one type of pushes, or of a provider.
#[derive(Debug, Default)]
pub(super) struct Health {
    /// The failures since the last success, and those of them that were first calls.
    pub(super) failures: u32,
    pub(super) first_failures: u32,
    /// Whether the last failure was a refusal other than 429. A further first call then risks nothing.
    pub(super) is_refusing: bool,
    pub(super) pause: Pause,
    pub(super) next_slow_retry: Monotonic,
    /// The first calls that have succeeded in a row, and when the last of them ended.
    pub(super) first_successes: u32,
    pub(super) first_success_at: Monotonic,
}

impl Health {
    pub(super) const fn record_failure(&mut self, lane: &LaneId) {
        self.is_refusing = false;
        self.failures = self.failures.saturating_add(1);
        if !lane.is_retry {
            self.first_failures = self.first_failures.saturating_add(1);
            self.first_successes = 0;
        }
    }

    /// Returns whether the last first calls have succeeded, and one of them after `time`.
    pub(super) fn has_worked_since(&self, time: Monotonic) -> bool {
        let witnesses = if Safeguard::TwoWitnesses.is_disabled_by_test() { 1 } else { WITNESSES };
        self.first_successes >= witnesses && self.first_success_at > time
    }
}

/// A time without calls. It doubles until the receiver works again.
#[derive(Debug, Default)]
pub(super) struct Pause {
    pub(super) until: Monotonic,
    /// The part of it that the receiver has asked for.
    pub(super) asked_until: Monotonic,
    /// The pauses in a row.
    pub(super) count: u32,
    /// The `last_error` for the untried rows that go back to their table.
    pub(super) reason: String,
}

impl Pause {
    /// Begins the next pause, unless one is in force, and makes it last as long as the receiver has `asked`.
    pub(super) fn extend(&mut self, now: Monotonic, asked: Duration, draw: &mut impl RandomSource) {
        if now >= self.until {
            self.until = now.plus(ProbeTimer::jittered_backoff(self.count, PAUSE_MAX, draw));
            self.count = self.count.saturating_add(1);
        }
        self.asked_until = self.asked_until.max(now.plus(asked));
        self.until = self.until.max(self.asked_until);
    }
}

/// Which calls of a type may start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gate {
    All,
    /// One call, which tests a provider whose circuit is open.
    Probe,
    Nothing,
}

/// A call that has a slot.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) event: EventId,
    pub(super) lane: LaneId,
    pub(super) started: Monotonic,
    /// Set if the call has timed out, and keeps its slot until then at most (`kept.rs`).
    pub(super) kept_until: Option<Monotonic>,
}

/// The failures that have counted against an event.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counted {
    pub(super) failures: u32,
    pub(super) last_at: Monotonic,
}

#[derive(Debug)]
pub(crate) struct HttpPolicy {
    pub(crate) limits: Limits,
    pub(super) types: BTreeMap<Arc<str>, TypeState>,
    /// Whether a type of pushes has been seen beside another type.
    pub(super) has_several_types: bool,
    /// The lane and the arrival of each row of `DestinationState::waiting`, at the same position.
    pub(super) queue: VecDeque<(LaneId, Monotonic)>,
    pub(super) calls: BTreeMap<PublishId, Call>,
    pub(super) provider: Health,
    /// The probes since the last success.
    pub(super) probes: u32,
    /// The pause after an unsent request.
    pub(super) pause: Pause,
    /// The failures of all types since the last success, and when the last one happened.
    pub(super) failures: u32,
    pub(super) failed_at: Monotonic,
    /// The usual duration of a call of any type.
    pub(super) average: Option<Duration>,
    pub(super) counted: FailureHistory<EventId, Counted>,
    pub(super) early: EarlyStart,
}

impl HttpPolicy {
    pub(crate) fn new(limits: Limits) -> Self {
        Self {
            limits,
            types: BTreeMap::new(),
            has_several_types: false,
            queue: VecDeque::new(),
            calls: BTreeMap::new(),
            provider: Health::default(),
            probes: 0,
            pause: Pause::default(),
            failures: 0,
            failed_at: Monotonic::default(),
            average: None,
            counted: FailureHistory::new(COUNTED_MAX, COUNTED_MEMORY),
            early: EarlyStart::at_start(),
        }
    }

    /// Returns the id of a lane, and creates the state of its type.
    pub(super) fn lane_id(&mut self, event_type: &str, is_retry: bool, kind: TypeKind) -> LaneId {
        let event_type = if let Some((known, _)) = self.types.get_key_value(event_type) {
            Arc::clone(known)
        } else {
            self.forget_idle_types();
            event_type.into()
        };

        let state = self.types.entry(Arc::clone(&event_type)).or_default();
        state.is_left = kind == TypeKind::Left;
        if kind != TypeKind::Call && !Safeguard::HealthPerType.is_disabled_by_test() {
            state.health.get_or_insert_default();
        }
        self.has_several_types = self.has_several_types
            || kind == TypeKind::Push && self.types.values().filter(|state| !state.is_left).nth(1).is_some();
        LaneId { event_type, is_retry }
    }

    fn forget_idle_types(&mut self) {
        if self.has_many_types() {
            let is_busy = |lane: &LaneState| lane.queued + lane.running > 0 || lane.is_waiting;
            self.types.retain(|_, state| state.lanes.iter().any(is_busy));
        }
    }

    pub(super) fn has_many_types(&self) -> bool {
        self.types.len() >= TYPES_MAX
    }

    pub(super) fn type_of(&mut self, id: &LaneId) -> &mut TypeState {
        self.types.entry(Arc::clone(&id.event_type)).or_default()
    }

    pub(super) fn lane(&mut self, id: &LaneId) -> &mut LaneState {
        &mut self.type_of(id).lanes[usize::from(id.is_retry)]
    }

    pub(super) fn health<'s>(&'s self, state: &'s TypeState) -> &'s Health {
        state.health.as_ref().unwrap_or(&self.provider)
    }

    pub(super) fn health_mut(&mut self, id: &LaneId) -> &mut Health {
        let own = self.types.get_mut(&id.event_type).and_then(|state| state.health.as_mut());
        own.unwrap_or(&mut self.provider)
    }

    pub(super) fn gate(&self, now: Monotonic, state: &TypeState, is_retry: bool) -> Gate {
        let Health { pause, is_refusing, .. } = self.health(state);
        let passes_circuit = *is_refusing && !is_retry && state.health.is_none();
        let paused_until = if passes_circuit { pause.asked_until } else { pause.until };
        if state.is_left || now < self.pause.until.max(paused_until) {
            Gate::Nothing
        } else if state.health.is_some() || !self.is_provider_down() || passes_circuit {
            Gate::All
        } else if self.calls.values().any(|call| self.types[&call.lane.event_type].health.is_none()) {
            Gate::Nothing
        } else {
            Gate::Probe
        }
    }

    pub(super) fn is_provider_down(&self) -> bool {
        self.provider.first_failures >= FAILURES_TO_OPEN && !Safeguard::ProviderCircuit.is_disabled_by_test()
    }

    /// Returns how many further retries the relay may claim for a type.
    pub(super) fn retries_allowed(&self, now: Monotonic, state: &TypeState) -> usize {
        let Health { failures, next_slow_retry, .. } = *self.health(state);
        let LaneState { queued, running, .. } = state.lanes[1];
        match FAILURES_TO_SLOW.saturating_sub(failures as usize) {
            _ if Safeguard::SlowRetries.is_disabled_by_test() => usize::MAX,
            0 => usize::from(queued == 0 && now >= next_slow_retry),
            FAILURES_TO_SLOW => FAILURES_TO_SLOW.max(self.limits.window).saturating_sub(queued),
            left => left.saturating_sub(queued + running),
        }
    }

    /// Returns whether all recent calls have failed, so that the whole destination may be down.
    pub(crate) fn is_down(&self, now: Monotonic) -> bool {
        self.failures >= FAILURES_TO_OPEN && now.since(self.failed_at) < OUTAGE_MEMORY
    }
}
