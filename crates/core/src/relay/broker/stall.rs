//! Decides which rows of one destination wait behind a failed row, and for how long, outside ordered mode.
//!
//! A leader keeps the order by leaving such rows pending in their table. A later *rewind* reads the table from its
//! first pending row again (`rewind.rs`). Rows wait by *stream*: the events with one aggregate id, or without one,
//! those with one route key.
//!
//! | Cause | Method | Stalls |
//! |---|---|---|
//! | a publish has failed | `stall_stream` | its stream |
//! | a route is paused after refusals (`throttle.rs`) | `await_route` | the row's stream |
//! | a topic or binding does not exist yet (`late_routes.rs`) | `await_late_route` | the stream's rows whose own route key is late |
//! | the destination is unavailable or paused | `stall_all` | all streams |
//!
//! The stalled streams share one timer. When it is due, the rewind calls `lift`. A stream stays stalled until none of its
//! events is in flight, because each of those may still fail.
//!
//! An event that keeps failing while others succeed must not hold its stream for ever. For example, if one partition is down,
//! its streams are retried every 0.1 to 5 seconds. A minute after the destination has confirmed another event, the types that
//! have failed *yield*: their failed rows lose their place, and are retried like any other row. Other types keep their order.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use crate::event::{Event, EventId};
use crate::lease::PublishId;
use crate::relay::destination::InFlight;
use crate::route::Route;
use crate::safeguard::Safeguard;
use crate::settle::Trial;
use crate::time::Monotonic;

/// How long an event may fail while others succeed, before they overtake it. Kafka elects a new leader for a partition
/// in less time. A stall also stops yielding after this long without a failure.
pub(super) const PATIENCE: Duration = Duration::from_mins(1);
/// The bounds of the pause before a stalled stream is tried again.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// After long failures, stalled streams are retried this long after the circuit's probe is due, so that an event of
/// another stream can be the probe.
const PROBE_HEAD_START: Duration = Duration::from_secs(1);
/// Frequent rewinds can keep the leader from reaching healthy rows at the end of the table. After this long, the next
/// rewind waits until the leader has read to the end, for at most [`PAUSE_MAX`].
const UNREAD_MAX: Duration = Duration::from_secs(2);
/// Many paused routes would cause one rewind after the other, so those rewinds have a minimum interval. It grows with
/// the age of the failures, up to this value.
const ROUTE_PAUSE_FLOOR_MAX: Duration = Duration::from_secs(1);
/// Maximum number of event types that reads leave out, or that yield one by one.
const TYPES_MAX: usize = 1024;

fn stream<'a>(event: &'a Event, route: &'a Route) -> &'a str {
    event.aggregate.id.as_deref().unwrap_or(&route.key)
}

/// Returns the pause of a stream whose cause has lasted for `age`.
fn pause(age: Duration) -> Duration {
    (age / 4).clamp(PAUSE_MIN, PAUSE_MAX)
}

/// A run of failures, from the failure of the event `first` until that event is confirmed. If other events succeed
/// for [`PATIENCE`] meanwhile, `first` is the cause.
#[derive(Debug)]
struct Series {
    first: EventId,
    /// The stream of `first`. An earlier row of it may become pending again, and then fails in place of `first`.
    stream: String,
    began: Monotonic,
    /// When `first` was last known to wait. The application may have deleted it since.
    last_seen: Monotonic,
    /// When the destination first and last confirmed an event that was published after `began`. Time alone says
    /// nothing against `first`, because an outage may have begun after the last success.
    others_succeeded: Option<(Monotonic, Monotonic)>,
    /// The event types that have failed since the connection last changed.
    types: HashSet<String>,
}

impl Series {
    fn record_type(&mut self, event: &Event) {
        if self.types.len() < TYPES_MAX && !self.types.contains(&event.event_type) {
            self.types.insert(event.event_type.clone());
        }
    }
}

/// The rows that wait for a late topic or binding: those with one of `keys` in one of `streams`.
///
/// These are two sets and not a set of pairs, so that routes which appear together resume in the order of the table.
#[derive(Debug, Default)]
struct LateRows {
    /// The streams with an unroutable row.
    streams: HashSet<String>,
    /// The late route keys that were tried since the last rewind.
    keys: HashSet<String>,
    /// The publish in each stream that tests a late route.
    probes: HashMap<String, PublishId>,
}

impl LateRows {
    fn contains(&self, event: &Event, route: &Route) -> bool {
        self.keys.contains(&route.key) && self.streams.contains(stream(event, route))
    }

    fn insert(&mut self, event: &Event, route: &Route) {
        self.streams.insert(stream(event, route).to_owned());
        self.keys.insert(route.key.clone());
    }

    /// Ends all waits, except for the streams and keys of these publishes.
    fn retain(&mut self, mut in_flight: Vec<&InFlight>) {
        in_flight.retain(|publish| self.contains(&publish.pending.event, &publish.route));
        self.streams.clear();
        self.keys.clear();
        for publish in in_flight {
            self.insert(&publish.pending.event, &publish.route);
        }
    }
}

/// The waiting streams of one destination. A row that *loses its place* is retried later, and stalls no stream.
#[derive(Debug, Default)]
pub(super) struct Stall {
    /// Set while all streams are stalled. It collects the event types that are known to have this destination, so that
    /// the leader's reads can leave them out.
    total_stall_types: Option<BTreeSet<String>>,
    /// The streams whose rows all wait.
    streams: HashSet<String>,
    late: LateRows,
    /// When the stalled streams are tried again.
    retry_streams_at: Monotonic,
    /// When the first of `streams` began to wait for a paused route.
    awaits_route_since: Option<Monotonic>,
    /// The key of that route, unless the streams wait for several.
    awaited_route_key: Option<String>,
    /// Since when streams have stalled without the leader reaching the end of the table.
    unread_since: Option<Monotonic>,
    series: Option<Series>,
    /// Until when the failed rows of each event type, or of all types, lose their place.
    yielding_types: HashMap<String, Monotonic>,
    all_yield_until: Monotonic,
}

impl Stall {
    pub(super) fn is_active(&self) -> bool {
        self.total_stall_types.is_some() || self.has_stalled_streams()
    }

    pub(super) fn has_stalled_streams(&self) -> bool {
        !self.streams.is_empty() || !self.late.streams.is_empty()
    }

    pub(super) const fn is_total(&self) -> bool {
        self.total_stall_types.is_some()
    }

    /// Returns the event types that the leader need not read while all streams are stalled.
    pub(super) fn types(&self) -> impl Iterator<Item = &String> {
        self.total_stall_types.iter().flatten()
    }

    /// Returns whether this event must wait for an earlier one that has gone back to the table.
    pub(super) fn holds_back(&self, event: &Event, route: &Route) -> bool {
        self.is_total() || self.streams.contains(stream(event, route)) || self.late.contains(event, route)
    }

    /// Returns whether the publish `id` would overtake a row that has gone back to the table.
    pub(super) fn is_behind_returned_row(&self, id: PublishId, event: &Event, route: &Route) -> bool {
        let stream = stream(event, route);
        self.streams.contains(stream)
            || self.late.contains(event, route) && self.late.probes.get(stream) != Some(&id)
    }

    /// Returns whether this event's row loses its place if it fails.
    pub(super) fn yields(&self, now: Monotonic, event: &Event) -> bool {
        self.yields_all(now) || self.yielding_types.get(&event.event_type).is_some_and(|until| now < *until)
    }

    pub(super) fn yields_all(&self, now: Monotonic) -> bool {
        now < self.all_yield_until
    }

    /// Lets the failed rows of all event types lose their place, for [`PATIENCE`].
    pub(super) fn yield_all(&mut self, now: Monotonic) {
        self.all_yield_until = now.plus(PATIENCE);
        self.series = None;
    }

    /// Prolongs the yielding of this event's type, because another of its rows has failed and lost its place.
    pub(super) fn keep_yielding(&mut self, now: Monotonic, event: &Event) {
        if self.yields_all(now) {
            self.yield_all(now);
        } else if let Some(until) = self.yielding_types.get_mut(&event.event_type) {
            *until = now.plus(PATIENCE);
        }
    }

    /// Ends the series, and lets the types yield that have failed in it.
    fn yield_series(&mut self, now: Monotonic) {
        let types = self.series.take().into_iter().flat_map(|series| series.types);
        self.yielding_types.retain(|_, until| now < *until);
        self.yielding_types.extend(types.map(|event_type| (event_type, now.plus(PATIENCE))));
        self.retry_streams_at = now;
        if self.yielding_types.len() >= TYPES_MAX {
            self.yield_all(now);
        }
    }

    /// Stalls all streams, because the destination could not take this event.
    pub(super) fn stall_all(&mut self, now: Monotonic, event: &Event) {
        self.total_stall_types.get_or_insert_default();
        self.record_waiting(now, event);
    }

    /// Records a row that waits behind others.
    pub(super) fn record_waiting(&mut self, now: Monotonic, event: &Event) {
        if let Some(types) = &mut self.total_stall_types
            // An event that names its own destination does not show where the rest of its type goes.
            && event.destination.is_none()
            && types.len() < TYPES_MAX
            && !types.contains(&event.event_type)
        {
            types.insert(event.event_type.clone());
        }
        if let Some(series) = self.series.as_mut().filter(|series| series.first == event.id) {
            series.last_seen = now;
        }
    }

    /// Stalls the stream of a row whose route is paused `until` then. The rewind at that time makes the first row the
    /// probe. `trial` says whether the route has refused this row, or whether the row was released unpublished.
    pub(super) fn await_route(
        &mut self,
        now: Monotonic,
        event: &Event,
        route: &Route,
        trial: Trial,
        until: Monotonic,
    ) {
        let floor = self.pause_of_series(now).min(ROUTE_PAUSE_FLOOR_MAX);
        let until = now.plus(until.since(now).clamp(floor, PAUSE_MAX));
        if let Some(series) = &mut self.series {
            series.record_type(event);
        }
        self.awaits_route_since.get_or_insert(now);
        self.awaited_route_key.take_if(|key| *key != route.key);
        if !self.has_stalled_streams() {
            self.awaited_route_key = Some(route.key.clone());
            self.retry_streams_at = until;
        } else if trial == Trial::Tried && self.awaited_route_key.is_some() && now < self.retry_streams_at {
            // This refusal may have paused the route, so that an earlier rewind would publish nothing.
            self.retry_streams_at = until;
        } else {
            self.retry_streams_at = self.retry_streams_at.min(until);
        }
        self.streams.insert(stream(event, route).to_owned());
    }

    /// Returns the pause for the age of the current series, or the shortest pause if there is none.
    fn pause_of_series(&self, now: Monotonic) -> Duration {
        pause(self.series.as_ref().map_or(Duration::ZERO, |series| now.since(series.began)))
    }

    /// Records an unroutable row whose route has been late for `age`.
    pub(super) fn await_late_route(&mut self, now: Monotonic, event: &Event, route: &Route, age: Duration) {
        if !self.has_stalled_streams() {
            self.retry_streams_at = now.plus(pause(age));
        }
        self.late.insert(event, route);
    }

    /// Records a publish to a late route. The rest of its stream stays queued until the outcome: if the route appeared
    /// between two publishes, the second event would overtake the first.
    pub(super) fn start_probe(&mut self, id: PublishId, event: &Event, route: &Route) {
        let stream = stream(event, route);
        // This event passes an unroutable one, in case only its own route has appeared. One such test is enough.
        if self.late.streams.contains(stream) {
            self.late.insert(event, route);
        }
        self.late.probes.insert(stream.to_owned(), id);
    }

    pub(super) fn awaits_probe(&self, event: &Event, route: &Route) -> bool {
        self.late.probes.contains_key(stream(event, route))
    }

    /// Records the end of any publish.
    pub(super) fn record_end(&mut self, id: PublishId, publish: &InFlight) {
        let stream = stream(&publish.pending.event, &publish.route);
        if self.late.probes.get(stream) == Some(&id) {
            self.late.probes.remove(stream);
        }
    }

    /// Shortens the pause of the stalled streams, because its cause has ended.
    pub(super) fn retry_soon(&mut self, now: Monotonic) {
        self.retry_streams_at = self.retry_streams_at.min(now.plus(PAUSE_MIN));
    }

    /// Records that so many rows wait that the leader cannot read past them. No other event can succeed then, so
    /// earlier successes are assumed to continue. Otherwise the series would never yield.
    pub(super) fn record_blocked_reading(&mut self, now: Monotonic) {
        if let Some(Series { others_succeeded: Some((_, last)), .. }) = &mut self.series {
            *last = now;
        }
    }

    pub(super) const fn awaits_route_since(&self) -> Option<Monotonic> {
        self.awaits_route_since
    }

    /// Records whether the leader has further rows to read, which the destination could take.
    pub(super) fn record_reading(&mut self, now: Monotonic, has_unread_rows: bool) {
        if !has_unread_rows {
            self.unread_since = None;
        } else if self.has_stalled_streams() {
            self.unread_since.get_or_insert(now);
        }
    }

    /// Returns `retry_streams_at`, or a later time if the leader must first read on (see [`UNREAD_MAX`]).
    fn streams_due_at(&self) -> Monotonic {
        match self.unread_since.map(|since| since.plus(UNREAD_MAX)) {
            Some(overdue) if overdue <= self.retry_streams_at => {
                self.retry_streams_at.max(overdue.plus(PAUSE_MAX))
            }
            Some(_) | None => self.retry_streams_at,
        }
    }

    /// Stalls the stream of a failed publish. `probe_at` is the time of the next probe if the circuit is open.
    pub(super) fn stall_stream(
        &mut self,
        now: Monotonic,
        event: &Event,
        route: &Route,
        probe_at: Option<Monotonic>,
    ) {
        self.record_waiting(now, event);
        // Start a new series if its first event seems to have left the table.
        self.series.take_if(|series| now.since(series.last_seen) >= PATIENCE);
        let series = self.series.get_or_insert_with(|| Series {
            first: event.id.clone(),
            stream: stream(event, route).to_owned(),
            began: now,
            last_seen: now,
            others_succeeded: None,
            types: HashSet::new(),
        });
        series.record_type(event);

        let age = now.since(series.began);
        // A failure in another stream does not show that `first` still fails.
        let is_events_fault = series.stream == stream(event, route)
            && series.others_succeeded.is_some_and(|(first, last)| last.since(first) >= PATIENCE);

        if !self.has_stalled_streams() {
            self.retry_streams_at = now.plus(pause(age));
        }
        // If the first event always probed, a fault of its own would keep the circuit open for all.
        if let Some(probe_at) = probe_at.filter(|_| age >= PATIENCE / 2) {
            self.retry_streams_at = probe_at.plus(PROBE_HEAD_START);
        }

        self.streams.insert(stream(event, route).to_owned());
        if is_events_fault && !Safeguard::StallYields.is_disabled_by_test() {
            self.yield_series(now);
        }
    }

    /// Records a confirmed publish that began at `started`.
    pub(super) fn record_success(&mut self, now: Monotonic, id: &EventId, started: Monotonic) {
        self.series.take_if(|series| series.first == *id);
        if let Some(series) = self.series.as_mut().filter(|series| started > series.began) {
            series.others_succeeded.get_or_insert((now, now)).1 = now;
        }
    }

    /// Forgets what was learned about single events, because the adapter has lost or regained its connection.
    pub(super) fn record_connection_change(&mut self, now: Monotonic) {
        self.retry_streams_at = now;
        if let Some(series) = &mut self.series {
            series.last_seen = now;
            series.others_succeeded = None;
            series.types.clear();
        }
    }

    /// Returns from when some stalled rows are worth reading again, provided that the destination takes them.
    pub(super) fn due_at(&self) -> Option<Monotonic> {
        if self.total_stall_types.is_some() {
            Some(Monotonic::default())
        } else {
            self.has_stalled_streams().then(|| self.streams_due_at())
        }
    }

    /// Ends the stalls that are due. Only a rewind may do that.
    pub(super) fn lift<'a>(&mut self, now: Monotonic, in_flight: impl Iterator<Item = &'a InFlight>) {
        self.total_stall_types = None;
        if now >= self.retry_streams_at || self.yields_all(now) {
            // Keep the streams with a publish in flight, unless a failed row would lose its place anyway.
            let in_flight: Vec<_> = in_flight
                .filter(|publish| publish.pending.lease.is_in_sequence && !self.yields_all(now))
                .collect();
            let busy: HashSet<&str> =
                in_flight.iter().map(|publish| stream(&publish.pending.event, &publish.route)).collect();
            self.streams.retain(|stream| busy.contains(stream.as_str()));
            self.late.retain(in_flight);

            self.retry_streams_at = now.plus(self.pause_of_series(now));
            self.awaits_route_since = None;
            self.awaited_route_key = None;
            // The leader has had its extra time to reach the end of the table, so start that count again.
            self.unread_since.take_if(|since| now.since(*since) >= UNREAD_MAX + PAUSE_MAX);
        }
    }
}
