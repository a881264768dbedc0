//! The circuit breakers of all routes of a relay, and their synchronization with other relays.
//!
//! A route is a destination, event type and route key, and its *scope* is its name in the table of systemic
//! failures. The relay collects *notes* about failures, successes and probes. In a periodic *exchange*, it
//! writes them to that table and reads the state of all relays. If an exchange fails, the relay decides
//! *alone* until one succeeds.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::event::Event;
use crate::failure::FailureVerdict;
use crate::lease::Pending;
use crate::ports::StoreError;
use crate::relay::destination::InFlight;
use crate::relay::failures::route_circuit::{ROW_WAIT, RouteAdmission, RouteCircuit, RouteRecovery};
use crate::route::{DestinationName, Route, RouteTable};
use crate::systemic::{SystemicFailure, SystemicFailureNote, scope};
use crate::time::Monotonic;

/// Maximum number of routes tracked per destination, since a producer can use any number of event types.
const ROUTES_MAX: usize = 1_000;
/// How long notes are collected before an exchange.
const LINGER: Duration = Duration::from_millis(20);
/// The exchange interval while a route is failing.
const EXCHANGE_WHILE_FAILING: Duration = Duration::from_secs(1);
/// The usual exchange interval.
const EXCHANGE_EVERY: Duration = Duration::from_secs(5);
/// The exchange interval after a schema error, as when the table is missing.
const EXCHANGE_WITHOUT_TABLE: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(crate) struct RouteCircuits {
    /// The circuits by destination, and then by event type and route key.
    known: BTreeMap<DestinationName, BTreeMap<String, RouteCircuit>>,
    /// The failures of all relays that the last successful exchange returned, by scope.
    shared: BTreeMap<String, SystemicFailure>,
    /// When that exchange started. The ages in `shared` count back from this time.
    shared_at: Monotonic,
    /// Notes for the next exchange and their creation times, by scope.
    notes: BTreeMap<String, (Monotonic, SystemicFailureNote)>,
    /// When the exchange in progress started.
    asked_at: Option<Monotonic>,
    /// When the next exchange is due.
    due: Monotonic,
    /// Whether the last exchange failed, so that this relay decides alone.
    decides_alone: bool,
    /// Whether any route's circuit may be open, here or at another relay. If not, `admits` skips the lookup.
    maybe_open: bool,
    /// The types of the events that were sent since the last exchange, and may have waited for an open circuit.
    resumed_types: BTreeSet<String>,
}

/// Like [`SystemicFailure::is_open`], but also true if a success closely followed the first failure. Relays
/// backdate times by their query latency, so another relay may see that success as earlier.
fn may_seem_open(failure: &SystemicFailure) -> bool {
    const CLOSE: Duration = Duration::from_millis(100);
    failure.succeeded.is_none_or(|ago| ago + CLOSE > failure.since)
}

/// Returns a route's name for the table of systemic failures and for the log.
pub(crate) fn route_scope(destination: &DestinationName, event_type: &str, key: &str) -> String {
    scope(&format!("{destination} {event_type} {}", key.replace(' ', crate::systemic::SPACE_IN_ROUTE_KEY)))
}

impl RouteCircuits {
    pub(crate) fn new(now: Monotonic) -> Self {
        Self {
            known: BTreeMap::new(),
            shared: BTreeMap::new(),
            shared_at: now,
            notes: BTreeMap::new(),
            asked_at: None,
            due: now,
            decides_alone: false,
            maybe_open: false,
            resumed_types: BTreeSet::new(),
        }
    }

    /// Forgets this relay's circuits after a route change, which may have fixed the failure. Each is rebuilt from
    /// `shared` at its next use.
    pub(crate) fn reset_all(&mut self) {
        self.known.clear();
    }

    /// Returns the circuit of the event's route. A new one starts with the state from the last exchange.
    pub(crate) fn circuit(
        &mut self,
        routes: &RouteTable,
        destination: &DestinationName,
        event: &Event,
    ) -> &mut RouteCircuit {
        let circuits = self.known.entry(destination.clone()).or_default();
        // Unless the row has its own route key, its type alone identifies the circuit.
        let name = match &event.route_key {
            Some(_) => Cow::Owned(format!("{} {}", event.event_type, routes.key_pattern(event))),
            None => Cow::Borrowed(event.event_type.as_str()),
        };
        if !circuits.contains_key(&*name) {
            if circuits.len() >= ROUTES_MAX {
                circuits.retain(|_, circuit| circuit.open.is_some());
            }
            let mut circuit =
                RouteCircuit::new(route_scope(destination, &event.event_type, &routes.key_pattern(event)));
            if let Some(failure) = self.shared.get(&circuit.scope) {
                circuit.merge(self.shared_at, self.shared_at, Some(failure));
            }
            circuits.insert(name.clone().into_owned(), circuit);
        }
        circuits.get_mut(&*name).expect("the circuit was just inserted")
    }

    /// Records a successful publish.
    pub(crate) fn record_success(
        &mut self,
        now: Monotonic,
        routes: &RouteTable,
        publish: &InFlight,
    ) -> RouteRecovery {
        let circuit = self.circuit(routes, &publish.route.destination, &publish.pending.event);
        let recovery = circuit.record_success(now, publish);
        if let Some(scope) = recovery.circuit.clone() {
            self.queue_note(now, SystemicFailureNote::Succeeded { scope, ago: Duration::ZERO });
        }

        let Pending { event, age, .. } = &publish.pending;
        if self.maybe_open && *age >= ROW_WAIT / 2 && self.resumed_types.len() < ROUTES_MAX {
            self.resumed_types.insert(event.event_type.clone());
        }
        recovery
    }

    /// Returns the open circuits of other relays whose events this relay has just sent on another route. Its config has
    /// replaced theirs, so no success will ever close them.
    pub(crate) fn take_replaced_routes(&mut self) -> Vec<String> {
        let types: Vec<_> =
            std::mem::take(&mut self.resumed_types).iter().map(|name| format!(" {name} ")).collect();
        let open =
            self.shared.values().filter(|failure| failure.paused.is_some()).map(|failure| &failure.scope);
        open.filter(|scope| types.iter().any(|name| scope.contains(name)) && !self.is_open(scope))
            .cloned()
            .collect()
    }

    /// Records a failed publish. Returns the cause, and the route's name and error if an open circuit is due to be
    /// logged.
    pub(crate) fn record_failure(
        &mut self,
        now: Monotonic,
        routes: &RouteTable,
        publish: &InFlight,
        why: &str,
        is_last_attempt: bool,
    ) -> (FailureVerdict, Option<(String, String)>) {
        let event = &publish.pending.event;
        let circuit = self.circuit(routes, &publish.route.destination, event);
        let cause = circuit.record_failure(now, publish, why);
        let failed_first = circuit.failed_first(&event.id).unwrap_or(publish.started);
        if is_last_attempt && cause == FailureVerdict::Poison {
            circuit.forget_event(&event.id);
        }
        let due_report = circuit.due_report(now).map(|why| (circuit.scope.clone(), why));
        let pause = circuit.open.as_ref().map(|open| open.time_to_probe(now));
        let scope = circuit.scope.clone();
        // Any success after this time closes the circuit, or shows that the event is the cause.
        let ago = now.since(circuit.open.as_ref().map_or(failed_first, |open| open.timer.open_since));
        self.maybe_open |= pause.is_some();
        // Share an undecided final attempt too, so that other relays report their successes on this route.
        if pause.is_some() || (is_last_attempt && cause == FailureVerdict::Undecided) {
            self.queue_note(now, SystemicFailureNote::Failed { scope, ago, reason: why.into(), pause });
        }
        (cause, due_report)
    }

    /// Returns whether the event may be published now: its route's circuit is closed, or the event is the
    /// probe. When a probe is due, the relay requests it in the next exchange, so that only one relay sends
    /// it.
    pub(crate) fn admits(
        &mut self,
        now: Monotonic,
        routes: &RouteTable,
        route: &Route,
        event: &Event,
        probe_timeout: Duration,
    ) -> bool {
        if !self.maybe_open {
            return true;
        }
        let decides_alone = self.decides_alone;
        let circuit = self.circuit(routes, &route.destination, event);
        let admission = circuit.admission(now, &event.id, &route.key, probe_timeout);
        if let (RouteAdmission::ProbeDue, Some(open)) = (admission, &mut circuit.open) {
            // A relay that decides alone grants itself the probe. Otherwise the event waits for the exchange.
            open.may_probe_since = decides_alone.then_some(now);
            open.has_requested_probe = !decides_alone;
            if decides_alone {
                return circuit.admission(now, &event.id, &route.key, probe_timeout) == RouteAdmission::Admit;
            }
            let scope = circuit.scope.clone();
            self.queue_note(now, SystemicFailureNote::Probe { scope, lease: probe_timeout });
        }
        admission == RouteAdmission::Admit
    }

    fn queue_note(&mut self, now: Monotonic, note: SystemicFailureNote) {
        self.notes.insert(note.scope().to_owned(), (now, note));
        self.exchange_by(now.plus(LINGER));
    }

    /// Moves the next exchange forward to `at`, unless the last one failed.
    pub(crate) fn exchange_by(&mut self, at: Monotonic) {
        if !self.decides_alone {
            self.due = self.due.min(at);
        }
    }

    /// Returns when the next exchange is due; `None` while one is in progress.
    pub(crate) fn exchange_at(&self) -> Option<Monotonic> {
        self.asked_at.is_none().then_some(self.due)
    }

    /// Starts an exchange if one is due, and returns the notes to write.
    pub(crate) fn start_exchange(&mut self, now: Monotonic) -> Option<Vec<SystemicFailureNote>> {
        self.exchange_at().filter(|due| now >= *due)?;
        self.asked_at = Some(now);
        let shared = &self.shared;
        // Report this relay's successes on routes that the last exchange showed as failing.
        for circuit in self.known.values().flat_map(BTreeMap::values).filter(|_| !shared.is_empty()) {
            let open = shared.get(&circuit.scope).filter(|failure| may_seem_open(failure));
            if let (Some(failure), Some(success)) = (open, circuit.succeeded_at)
                && success >= self.shared_at.minus(failure.since)
            {
                let ago = now.since(success);
                let note = SystemicFailureNote::Succeeded { scope: circuit.scope.clone(), ago };
                self.notes.entry(circuit.scope.clone()).or_insert((now, note));
            }
        }
        let notes = std::mem::take(&mut self.notes).into_values();
        Some(notes.map(|(note_at, note)| note.older(now.since(note_at))).collect())
    }

    /// Merges the result of an exchange. Returns the names of the routes whose circuits closed.
    pub(crate) fn merge(&mut self, now: Monotonic, failures: Vec<SystemicFailure>) -> Vec<String> {
        let asked_at = self.asked_at.take().unwrap_or(now);
        let open = failures.iter().any(SystemicFailure::is_open);
        self.decides_alone = false;
        self.shared = failures.into_iter().map(|one| (one.scope.clone(), one)).collect();
        self.shared_at = asked_at;
        let mut closed_routes = Vec::new();
        for circuit in self.known.values_mut().flat_map(BTreeMap::values_mut) {
            if circuit.merge(now, asked_at, self.shared.get(&circuit.scope)) {
                closed_routes.push(circuit.scope.clone());
            }
        }
        self.maybe_open = self.shared.values().any(|failure| failure.paused.is_some()) || self.any_open();
        let interval = if open || self.maybe_open { EXCHANGE_WHILE_FAILING } else { EXCHANGE_EVERY };
        self.due = now.plus(if self.notes.is_empty() { interval } else { LINGER });
        closed_routes
    }

    /// Records a failed exchange. The relay decides alone until an exchange succeeds.
    pub(crate) fn exchange_failed(&mut self, now: Monotonic, error: &StoreError) {
        self.asked_at = None;
        self.decides_alone = true;
        self.notes.retain(|_, (_, note)| !matches!(note, SystemicFailureNote::Probe { .. }));
        for circuit in self.known.values_mut().flat_map(BTreeMap::values_mut) {
            if let Some(open) = &mut circuit.open {
                open.has_requested_probe = false;
            }
        }
        let may_lack_table = matches!(error, StoreError::Schema(_));
        self.due = now.plus(if may_lack_table { EXCHANGE_WITHOUT_TABLE } else { EXCHANGE_EVERY });
    }

    pub(crate) fn is_open(&self, scope: &str) -> bool {
        self.known
            .values()
            .flat_map(BTreeMap::values)
            .any(|circuit| circuit.open.is_some() && circuit.scope == scope)
    }

    pub(crate) fn any_open(&self) -> bool {
        self.known.values().flat_map(BTreeMap::values).any(|circuit| circuit.open.is_some())
    }
}
