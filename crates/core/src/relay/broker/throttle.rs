//! Flow control for the routes that refuse events, as a full queue does. It blames no event.
//!
//! RabbitMQ delivers a refused message to the other queues of its route key, so each retry is a duplicate there. A
//! refusal therefore pauses its route. After the pause, one event is published as the *probe*, and the route's window
//! grows again with the events that it accepts. The rows of a paused route are released unpublished.
//!
//! A broker may also refuse single events, for their size or headers. So a few events that are refused again and again
//! are *set aside*: they pause only themselves. Otherwise the first row of a source table would be every probe.
//!
//! A route is an event type with one exact route key here, because the key selects the queues. A circuit of
//! `route_circuit.rs` covers all keys of a template, and would close at full speed as soon as the queue has one place.
//!
//! `publisher.rs` asks for the [`Flow`] before each publish, and `judge.rs` reports each outcome.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use crate::event::{Event, EventId};
use crate::failure::FailureHistory;
use crate::relay::destination::InFlight;
use crate::relay::failures::route_circuit::FAILURES_TO_OPEN;
use crate::route::Route;
use crate::safeguard::Safeguard;
use crate::time::Monotonic;

const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The longest pause after minutes of refusals.
const LASTING_PAUSE_MAX: Duration = Duration::from_secs(30);
/// A route's *window*, its limit on publishes in flight, grows by one for this many accepted events. When the queue
/// fills up again, the whole window is refused, so there is about one duplicate for this many accepted events.
const ACCEPTED_PER_SLOT: usize = 8;
const REFUSALS_TO_SET_ASIDE: u32 = 3;
/// Maximum number of events that are set aside between two pauses of a route.
const SET_ASIDE_MAX: usize = FAILURES_TO_OPEN - 1;
/// Maximum number of a destination's probes that fail in one period. If a route key contains an aggregate's id, one
/// full queue refuses any number of routes.
const FAILED_PROBES_MAX: usize = 10;
const PROBE_PERIOD: Duration = Duration::from_secs(1);
/// Maximum number of routes, and of events, that are tracked. Further rows have only their own backoff.
const TRACKED_MAX: usize = 100_000;
/// A destination's refusals are forgotten after this long without one.
const MEMORY: Duration = Duration::from_mins(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flow {
    Publish,
    /// The route's window is full, so the row waits in the relay.
    AwaitOutcome,
    /// The row is released, and need not be tried before this time.
    PausedUntil(Monotonic),
}

/// A route that has refused an event. It is paused until `resumes_at`, then probes while `accepted` is 0, and then
/// widens its window. The next refusal pauses it again.
#[derive(Clone, Copy, Debug)]
struct ThrottledRoute {
    pause: Duration,
    resumes_at: Monotonic,
    /// The number of events that the route has accepted since `resumes_at`.
    accepted: usize,
    /// The number of events that were set aside since `resumes_at`.
    set_aside: usize,
    /// The first refusal since the route last accepted an event.
    refusing_since: Monotonic,
}

impl ThrottledRoute {
    fn paused(now: Monotonic, pause: Duration, refusing_since: Monotonic) -> Self {
        Self { pause, resumes_at: now.plus(pause), accepted: 0, set_aside: 0, refusing_since }
    }

    /// The pause grows while the route accepts little, and shrinks again when it accepts more.
    fn paused_again(self, now: Monotonic) -> Self {
        let refusing_since = if self.accepted == 0 { self.refusing_since } else { now };
        let pause = if self.accepted < ACCEPTED_PER_SLOT { self.pause * 2 } else { self.pause / 2 };
        Self::paused(now, pause.clamp(PAUSE_MIN, longest_pause(now.since(refusing_since))), refusing_since)
    }
}

#[derive(Clone, Copy, Debug)]
struct RefusedEvent {
    since: Monotonic,
    last: Monotonic,
    refusals: u32,
}

impl RefusedEvent {
    fn is_set_aside(self) -> bool {
        self.refusals >= REFUSALS_TO_SET_ASIDE && !Safeguard::SetAside.is_disabled_by_test()
    }

    /// Returns when an event that is set aside may be tried again. The longer it has been refused, the longer it
    /// waits.
    fn resumes_at(self) -> Monotonic {
        let age = self.last.since(self.since);
        self.last.plus((age / 4).clamp(PAUSE_MIN, longest_pause(age)))
    }
}

/// Returns the upper bound of a pause, which grows once the refusals have lasted for about a minute.
fn longest_pause(refused_for: Duration) -> Duration {
    (refused_for / 10).clamp(PAUSE_MAX, LASTING_PAUSE_MAX)
}

/// The recent refusals of one destination.
#[derive(Debug)]
pub(super) struct Throttle {
    /// The throttled routes, by [`route_id`].
    routes: FailureHistory<u64, ThrottledRoute>,
    events: FailureHistory<EventId, RefusedEvent>,
    /// The routes whose probe is in flight.
    probing: BTreeSet<u64>,
    /// The number of probes that have failed in the period that lasts until `period_ends`.
    failed_probes: usize,
    period_ends: Monotonic,
    last_refusal: Monotonic,
    /// The broker's latest reason.
    cause: String,
}

fn route_id(event: &Event, route: &Route) -> u64 {
    let mut hasher = DefaultHasher::new();
    (&event.event_type, &route.key).hash(&mut hasher);
    hasher.finish()
}

/// Returns the delay of a released row whose pause has `left` to run. There are few values, because the store
/// updates rows with equal delays in one statement. A row that returns before the pause ends is released again.
pub(super) fn row_delay(left: Duration) -> Duration {
    [PAUSE_MAX / 10, PAUSE_MAX / 2, PAUSE_MAX]
        .into_iter()
        .find(|delay| *delay >= left)
        .unwrap_or(LASTING_PAUSE_MAX / 2)
}

impl Throttle {
    pub(super) fn new(now: Monotonic) -> Self {
        Self {
            routes: FailureHistory::new(TRACKED_MAX, MEMORY),
            events: FailureHistory::new(TRACKED_MAX, MEMORY),
            probing: BTreeSet::new(),
            failed_probes: 0,
            period_ends: now,
            last_refusal: now,
            cause: String::new(),
        }
    }

    pub(super) fn is_outdated(&self, now: Monotonic) -> bool {
        now.since(self.last_refusal) >= MEMORY
    }

    /// Returns the `last_error` of a row that waits for this route.
    pub(super) fn reason(&self, route: &Route) -> String {
        format!("{} (route key {:?})", self.cause, route.key)
    }

    /// Decides whether an event may be published, beside the destination's publishes that are `in_flight`.
    pub(super) fn flow<'a>(
        &self,
        now: Monotonic,
        event: &Event,
        route: &Route,
        in_flight: impl ExactSizeIterator<Item = &'a InFlight>,
    ) -> Flow {
        let Some(throttled) = self.routes.get(&route_id(event, route)) else { return Flow::Publish };
        if let Some(until) = self.paused_until(now, event, route) {
            return Flow::PausedUntil(until);
        }
        let window = 1 + throttled.accepted / ACCEPTED_PER_SLOT;
        let is_on_route = |other: &&InFlight| {
            other.route.key == route.key && other.pending.event.event_type == event.event_type
        };
        let is_full = in_flight.len() >= window && in_flight.filter(is_on_route).count() >= window;
        let has_used_all_probes = throttled.accepted == 0
            && self.probing.len() + self.recent_failed_probes(now) >= FAILED_PROBES_MAX;
        if (is_full || has_used_all_probes) && !Safeguard::RouteWindow.is_disabled_by_test() {
            Flow::AwaitOutcome
        } else {
            Flow::Publish
        }
    }

    /// Returns when this event may be published, if that time is in the future.
    pub(super) fn paused_until(&self, now: Monotonic, event: &Event, route: &Route) -> Option<Monotonic> {
        let throttled = self.routes.get(&route_id(event, route))?;
        let set_aside = self.events.get(&event.id).filter(|refused| refused.is_set_aside());
        let of_event = set_aside.map(|refused| refused.resumes_at());
        let has_used_all_probes =
            throttled.accepted == 0 && self.recent_failed_probes(now) >= FAILED_PROBES_MAX;
        let of_destination = has_used_all_probes.then_some(self.period_ends);
        let of_route = Some(throttled.resumes_at).filter(|_| !Safeguard::RoutePause.is_disabled_by_test());
        of_route.max(of_event).max(of_destination).filter(|until| now < *until)
    }

    /// Returns whether the route's pause has ended after `since`, and the route has accepted nothing yet.
    pub(super) fn probe_became_due(
        &self,
        since: Monotonic,
        now: Monotonic,
        event: &Event,
        route: &Route,
    ) -> bool {
        self.routes.get(&route_id(event, route)).is_some_and(|throttled| {
            throttled.accepted == 0 && since < throttled.resumes_at && throttled.resumes_at <= now
        })
    }

    fn recent_failed_probes(&self, now: Monotonic) -> usize {
        if now < self.period_ends { self.failed_probes } else { 0 }
    }

    pub(super) fn record_start(&mut self, event: &Event, route: &Route) {
        let id = route_id(event, route);
        if self.routes.get(&id).is_some_and(|throttled| throttled.accepted == 0) {
            self.probing.insert(id);
        }
    }

    /// Records a publish that was taken back before it reached the broker.
    pub(super) fn record_withdrawal(&mut self, publish: &InFlight) {
        self.probing.remove(&route_id(&publish.pending.event, &publish.route));
    }

    pub(super) fn record_success(&mut self, now: Monotonic, publish: &InFlight) {
        let id = route_id(&publish.pending.event, &publish.route);
        self.probing.remove(&id);
        self.events.remove(&publish.pending.event.id);
        // A publish that began before the pause says nothing about the queue's room after it.
        if let Some(&throttled) =
            self.routes.get(&id).filter(|throttled| publish.started >= throttled.resumes_at)
        {
            self.routes.record(
                now,
                id,
                ThrottledRoute { accepted: throttled.accepted.saturating_add(1), ..throttled },
            );
        }
    }

    /// Pauses the route, unless the publish began before its last pause or the event is set aside.
    pub(super) fn record_refusal(&mut self, now: Monotonic, publish: &InFlight, cause: &str) {
        let event = &publish.pending.event;
        let id = route_id(event, &publish.route);
        self.last_refusal = now;
        cause.clone_into(&mut self.cause);
        if self.probing.remove(&id) {
            self.failed_probes = self.recent_failed_probes(now) + 1;
            if now >= self.period_ends {
                self.period_ends = now.plus(PROBE_PERIOD);
            }
        }

        let earlier = self.events.get(&event.id).copied();
        let refused = RefusedEvent {
            since: earlier.map_or(now, |earlier| earlier.since),
            last: now,
            refusals: earlier.map_or(1, |earlier| earlier.refusals.saturating_add(1)),
        };
        self.events.record(now, event.id.clone(), refused);

        let throttled = match self.routes.get(&id).copied() {
            None => ThrottledRoute::paused(now, PAUSE_MIN, now),
            Some(throttled) if publish.started < throttled.resumes_at => throttled,
            Some(throttled) => {
                // Count each event once between two pauses. If too many are refused, the route is the cause.
                let is_counted = earlier.is_some_and(|earlier| earlier.last >= throttled.resumes_at);
                let set_aside = throttled.set_aside + usize::from(!is_counted);
                if refused.is_set_aside() && set_aside <= SET_ASIDE_MAX {
                    ThrottledRoute { set_aside, ..throttled }
                } else {
                    throttled.paused_again(now)
                }
            }
        };
        self.routes.record(now, id, throttled);
    }

    /// Stops throttling a route that fails in another way. One timeout after the other would hold up all routes.
    pub(super) fn record_other_failure(&mut self, publish: &InFlight) {
        let id = route_id(&publish.pending.event, &publish.route);
        self.probing.remove(&id);
        self.routes.remove(&id);
    }
}
