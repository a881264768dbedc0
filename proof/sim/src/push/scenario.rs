//! The config, the events and the outages that a seed draws for its pushes.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use consign_core::relay::{DeadHead, Order, RelaySettings};
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, Limits, RouteTable, Rule, Template};

use crate::draw::Seeded;
use crate::options::{Faults, millis};

use super::response::Response;

/// The name of the consumer, and so of the destination that its URL creates.
pub(super) const CONSUMER: &str = "app";
pub(super) const TYPES_MAX: usize = 4;
/// The default timeout of a push.
pub(super) const TIMEOUT: Duration = Duration::from_secs(15);
/// The duration of a handler that is not slow.
pub(super) const QUICK: Duration = millis(20);
/// Faults are injected, and planned events are committed, for this long after the start.
pub(super) const BUSY_PERIOD: Duration = Duration::from_mins(1);
/// The only type that has faulty events.
pub(super) const FAULTY_TYPE: usize = 0;

/// What the handler does with an event outside an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Payload {
    Healthy,
    /// The first run asks for a retry after this delay.
    Early(Duration),
    /// Every run fails with 500.
    Failing,
    /// Every run rejects the event with 422.
    Rejected,
}

impl Payload {
    pub const fn is_faulty(self) -> bool {
        matches!(self, Self::Failing | Self::Rejected)
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PlannedEvent {
    /// The time of the commit, relative to the start.
    pub at: Duration,
    pub event_type: usize,
    /// `None` if the event is the only one of its aggregate.
    pub aggregate: Option<usize>,
    pub payload: Payload,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Symptom {
    /// Each request gets this response, and no handler runs.
    Responds(Response),
    /// Each handler keeps its marker locked for this long, and then fails.
    Hangs(Duration),
}

#[derive(Clone, Debug)]
pub(super) struct Outage {
    pub period: Range<Duration>,
    /// `None` for an outage of the whole endpoint.
    pub event_type: Option<usize>,
    pub symptom: Symptom,
}

/// The configuration of one run.
#[derive(Clone, Debug)]
pub(super) struct Scenario {
    pub seed: u64,
    pub relays: usize,
    pub settings: RelaySettings,
    pub concurrency: usize,
    /// The consumer's `attempts_max`, if the user has set it.
    pub attempts_max: Option<u32>,
    /// Whether `last_error` is long enough for the mark of a waiting row.
    pub can_wake: bool,
    /// How long the handler of each event type runs.
    pub durations: Vec<Duration>,
    /// The events, in the order of their commits.
    pub events: Vec<PlannedEvent>,
    pub outages: Vec<Outage>,
    /// The faults of the database, the relay processes and their connections.
    pub faults: Faults,
}

impl Scenario {
    pub fn draw(seed: u64, faults: Faults) -> Self {
        const OF_SCENARIOS: u64 = 0x6861_6e64_6c65_7273;
        let mut draw = Seeded::new(seed ^ OF_SCENARIOS);

        let defaults = match draw.below(6) {
            0 => RelaySettings::ordered(DeadHead::Block),
            1 => RelaySettings::ordered(DeadHead::Skip),
            2 => RelaySettings::default(),
            // As `consign init --push-to` writes it.
            _ => RelaySettings { sweep_delay: Duration::ZERO, ..RelaySettings::default() },
        };
        // Idle polls test nothing, and would take most of a run's steps.
        // With the shorter lease, a slow push needs its renewals.
        let lease = Duration::from_secs(draw.pick(&[30, 14]));
        let settings = RelaySettings { lease, poll_min: millis(50), poll_max: millis(1_000), ..defaults };

        let types = 1 + draw.index(TYPES_MAX);
        let slow = [1_000, 4_000, 12_000, 20_000, 60_000].map(millis);
        let mut durations: Vec<_> =
            (0..types).map(|_| if draw.chance(35) { draw.pick(&slow) } else { QUICK }).collect();
        let has_faulty_events = draw.chance(30);
        if has_faulty_events {
            durations[FAULTY_TYPE] = QUICK;
        }

        Self {
            seed,
            relays: draw.pick(&[1, 1, 2]),
            settings,
            concurrency: draw.pick(&[1, 2, 4, 8, 8]),
            attempts_max: draw.chance(40).then(|| 1 + draw.below_u32(4)),
            can_wake: draw.chance(85),
            durations,
            events: draw_events(&mut draw, types, has_faulty_events),
            outages: draw_outages(&mut draw, types),
            // Nearly every seed has some fault, but the bound of P2 holds only without any.
            faults: if draw.chance(50) { faults } else { Faults::NONE },
        }
    }

    /// Returns the policy that `retry_policies` in `config/src/section/push.rs` derives for a URL, except for a shorter
    /// backoff, which keeps the runs short.
    pub fn retry(&self) -> RetryPolicy {
        let policy = RetryPolicy {
            base: Duration::from_secs(1),
            cap: Duration::from_mins(1),
            jitter: 0.5,
            attempts_max: 10,
            ..RetryPolicy::default()
        };
        let limited =
            |attempts_max| RetryPolicy { attempts_max, min_age_before_dead: Duration::ZERO, ..policy };
        self.attempts_max.map_or(policy, limited)
    }

    /// Returns the routes that the config builds for a consumer with `push_to` and no `source`.
    pub fn routes(&self) -> RouteTable {
        let name = DestinationName::new(CONSUMER);
        let key = Template::parse("{event_type}").expect("the template is valid");
        let mut routes = RouteTable::new(Vec::new(), vec![name.clone()])
            .with_push_rule(Rule { event_type: "*".into(), destination: name.clone(), key, retry: None })
            .with_limits(name.clone(), Limits { window: self.concurrency, deadline: TIMEOUT })
            .with_retry(BTreeMap::from([(name.clone(), self.retry())]))
            .with_push_retry(CONSUMER, self.retry());
        if self.attempts_max.is_some() {
            routes.limit_push_attempts(CONSUMER, name);
        }
        if self.has_default_order() { routes.with_separate_orders(Vec::new()) } else { routes }
    }

    /// Returns whether the relays are in ordered mode although the config states no mode.
    pub fn has_default_order(&self) -> bool {
        self.settings.order == Order::PerAggregate { dead: DeadHead::Block } && !self.seed.is_multiple_of(3)
    }

    pub fn is_ordered(&self) -> bool {
        self.settings.order != Order::Pipelined
    }

    /// Returns the symptom that a request for this type meets at this time since the start.
    pub fn symptom(&self, event_type: usize, at: Duration) -> Option<Symptom> {
        let applies = |outage: &&Outage| {
            outage.period.contains(&at) && outage.event_type.is_none_or(|only| only == event_type)
        };
        self.outages.iter().find(applies).map(|outage| outage.symptom)
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { relays, concurrency, durations, .. } = self;
        let mode = if self.is_ordered() { "ordered" } else { "competing" };
        write!(
            formatter,
            "pushes in {mode} mode, relays: {relays}, concurrency: {concurrency}, handlers: {durations:?}"
        )?;
        self.attempts_max.map_or(Ok(()), |limit| write!(formatter, ", attempts_max: {limit}"))
    }
}

/// Draws a few batches of one type each, and single events in between.
fn draw_events(draw: &mut Seeded, types: usize, has_faulty_events: bool) -> Vec<PlannedEvent> {
    let mut batches = Vec::new();
    if has_faulty_events {
        batches.push((draw.pick(&[1, 3, 8]), FAULTY_TYPE, draw.pick(&[Payload::Failing, Payload::Rejected])));
    }
    for _ in 0..=draw.below(3) {
        batches.push((draw.pick(&[3, 10, 30]), draw.index(types), Payload::Healthy));
    }
    let large_batches = batches.len();
    for _ in 0..draw.pick(&[2, 10, 20]) {
        let early = Payload::Early(Duration::from_secs(draw.pick(&[1, 5, 90])));
        batches.push((1, draw.index(types), if draw.chance(10) { early } else { Payload::Healthy }));
    }

    let shared_aggregates = draw.pick(&[0, 0, 3, 20]);
    let mut events = Vec::new();
    for (batch, (count, event_type, payload)) in batches.into_iter().enumerate() {
        let is_at_start = batch < large_batches && draw.chance(50);
        let at = if is_at_start { Duration::ZERO } else { BUSY_PERIOD * draw.below_u32(1_000) / 1_000 };
        for _ in 0..count {
            let aggregate = (shared_aggregates > 0).then(|| draw.index(shared_aggregates));
            events.push(PlannedEvent { at, event_type, aggregate, payload });
        }
    }
    events.sort_by_key(|event| event.at);
    events
}

/// Draws up to three outages, which is as many as P1 allows.
fn draw_outages(draw: &mut Seeded, types: usize) -> Vec<Outage> {
    let draw_outage = |draw: &mut Seeded| {
        let delay = Duration::from_secs(draw.pick(&[1, 5, 30]));
        let of_endpoint = [Response::NotSent, Response::BadGateway, Response::Unavailable(delay)];
        let of_type = [
            Symptom::Responds(Response::Error),
            Symptom::Responds(Response::RateLimited(None)),
            Symptom::Responds(Response::RateLimited(Some(delay))),
            Symptom::Responds(Response::Unavailable(delay)),
            Symptom::Hangs(Duration::from_secs(40)),
            Symptom::Hangs(Duration::from_mins(6)),
        ];
        let (event_type, symptom) = if draw.chance(30) {
            (None, Symptom::Responds(draw.pick(&of_endpoint)))
        } else {
            (Some(draw.index(types)), draw.pick(&of_type))
        };

        let start = if draw.chance(40) { Duration::ZERO } else { millis(draw.below(40_000)) };
        let length = Duration::from_secs(draw.pick(&[2, 20, 60]));
        Outage { period: start..start + length, event_type, symptom }
    };
    (0..draw.pick(&[0, 1, 1, 2, 3])).map(|_| draw_outage(draw)).collect()
}
