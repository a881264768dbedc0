//! Hands an outbox over to the relays that have a route for its events.
//!
//! During a rolling deployment, relays with old and new routes share an outbox. An old relay would block a
//! new event type for as long as it holds the partitions, is the leader, or wins the claims. Relays therefore
//! exchange expiring entries through the table of systemic failures:
//!
//! 1. A relay that claims an event without a route writes a *request* for that event type or destination.
//! 2. Each healthy relay that has the route answers with an *offer*, and renews it every second.
//! 3. A relay stands by, and claims nothing, while there is an offer for a route that it lacks.
//!
//! Several offered routes take turns, so relays that each lack a route of the other alternate and never all
//! stop.
//!
//! An *exchange* is one round trip in which a relay writes its own entries and reads those of all relays.
//!
//! `reach.rs` uses the same kind of entries, and this file's standby, to yield to a relay that is connected to more
//! brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::relay::Relay;
use crate::relay::failures::circuit::Admission;
use crate::route::{DestinationName, NoRoute, RouteTable};
use crate::safeguard::Safeguard;
use crate::systemic::{HANDOVER_MARK, SystemicFailure, SystemicFailureNote, scope};
use crate::time::{Monotonic, RandomSource};

const REQUEST: &str = "wanted: ";
const OFFER: &str = "offered: ";
const EVENT_TYPE: &str = "event type ";
const DESTINATION: &str = "destination ";

/// A relay that stands by claims nothing and cannot renew its request. It tries the outbox again after this long.
const REQUEST_LIFE: Duration = Duration::from_mins(10);
/// The outbox is idle for at most this long after the last relay that offers a route was killed.
pub(crate) const OFFER_LIFE: Duration = Duration::from_secs(5);
/// How often entries are exchanged while there is a request.
pub(crate) const EXCHANGE_EVERY: Duration = Duration::from_secs(1);
/// Length of one offered route's turn. Moving partitions or leadership takes up to two seconds of it.
const TURN: Duration = Duration::from_secs(5);
/// Maximum number of unwritten requests, since a producer can use any number of event types.
const UNWRITTEN_MAX: usize = 100;

/// One relay's part in the handover. Routes are named `event type T` or `destination D`.
#[derive(Debug, Default)]
pub(crate) struct RouteHandover {
    /// Requests that are not known to be written. The value is true once the exchange in progress carries the request.
    unwritten: BTreeMap<String, bool>,
    /// The routes that any relay requested, as of the last exchange.
    requested: Vec<String>,
    exchange_at: Option<Monotonic>,
    /// The route that this relay lacks and another one offers, and when that offer expires.
    standby: Option<(String, Monotonic)>,
}

impl RouteHandover {
    /// Queues a request for a route that this relay lacks.
    pub(crate) fn request(&mut self, now: Monotonic, missing: &NoRoute) {
        let route = match missing {
            NoRoute::NoRule { event_type } => format!("{EVENT_TYPE}{event_type}"),
            NoRoute::UnknownDestination { name } => format!("{DESTINATION}{name}"),
        };
        if self.unwritten.len() < UNWRITTEN_MAX {
            self.unwritten.entry(route).or_default();
            self.exchange_at = Some(now);
        }
    }

    /// Returns when the next exchange is needed; `None` means at the relay's usual interval.
    pub(crate) const fn exchange_at(&self) -> Option<Monotonic> {
        self.exchange_at
    }

    pub(crate) const fn standby(&self) -> Option<&(String, Monotonic)> {
        self.standby.as_ref()
    }

    /// Stands by for a `lacking` broker connection, unless the relay already stands by. `reach.rs` calls this, and
    /// the next [`Self::read`] replaces that standby.
    pub(crate) fn stand_by(&mut self, lacking: String, until: Monotonic) {
        self.standby.get_or_insert((lacking, until));
    }

    /// Moves the next exchange forward to `at`.
    pub(crate) fn exchange_by(&mut self, at: Monotonic) {
        self.exchange_at = Some(self.exchange_at.map_or(at, |due| due.min(at)));
    }

    /// Ends the standby once its offer has expired.
    pub(crate) fn expire(&mut self, now: Monotonic) {
        self.standby.take_if(|(_, until)| *until <= now);
    }

    /// Returns the entries to write in the next exchange. Only a `healthy` relay offers its routes.
    fn entries(&mut self, routes: &RouteTable, healthy: bool) -> Vec<SystemicFailureNote> {
        self.exchange_at = None;
        self.unwritten.values_mut().for_each(|carried| *carried = true);
        let requests = self.unwritten.keys().map(|route| entry(REQUEST, route, REQUEST_LIFE));
        let offered = self.requested.iter().filter(|route| healthy && serves_route(routes, route));
        requests.chain(offered.map(|route| entry(OFFER, route, OFFER_LIFE))).collect()
    }

    /// Reads the entries of all relays, and decides whether this relay stands by.
    pub(crate) fn read(&mut self, now: Monotonic, routes: &RouteTable, entries: &[SystemicFailure]) {
        self.unwritten.retain(|_, carried| !*carried);
        let requested: Vec<String> =
            live(entries, REQUEST, REQUEST_LIFE).map(|(route, _)| route.into()).collect();
        // Exchange again at once if there is a request to write, or a new one that this relay can answer.
        let is_new = |route: &String| !self.requested.contains(route) && serves_route(routes, route);
        self.exchange_at = if !self.unwritten.is_empty() || requested.iter().any(is_new) {
            Some(now)
        } else {
            (!requested.is_empty()).then(|| now.plus(EXCHANGE_EVERY))
        };
        self.requested = requested;

        // Stand by if this relay lacks the offered route whose turn it is.
        let mut offers: Vec<_> = live(entries, OFFER, OFFER_LIFE).collect();
        offers.sort_by_key(|(route, _)| *route);
        // The age of an entry comes from the database's clock, so all relays agree on whose turn it is.
        let turns = offers.first().map_or(0, |(_, offer)| offer.since.as_secs() / TURN.as_secs());
        let turns = usize::try_from(turns).ok().filter(|_| !Safeguard::HandoverTurns.is_disabled_by_test());
        let current = turns.and_then(|turns| turns.checked_rem(offers.len())).unwrap_or_default();
        self.standby = offers
            .get(current)
            .filter(|(route, _)| !serves_route(routes, route) && !Safeguard::Handover.is_disabled_by_test())
            .map(|(route, offer)| ((*route).to_owned(), now.plus(offer.paused.unwrap_or_default())));
    }
}

/// Encodes a request or offer as a failure note, because both share the table `consign_trouble`. When the entry is
/// read back, its `paused` is its remaining lifetime, and its `since` is its age.
pub(crate) fn entry(kind: &str, route: &str, life: Duration) -> SystemicFailureNote {
    SystemicFailureNote::Failed {
        scope: scope(&format!("{HANDOVER_MARK}{kind}{route}")),
        ago: Duration::ZERO,
        reason: "not a failure: relays with different routes or connections agree on which of them publishes"
            .into(),
        pause: Some(life),
    }
}

/// Returns the unexpired entries of one kind. An entry with more than `life` left predates a backward jump of
/// the database's clock, and is ignored.
pub(crate) fn live<'e>(
    entries: &'e [SystemicFailure],
    kind: &'static str,
    life: Duration,
) -> impl Iterator<Item = (&'e str, &'e SystemicFailure)> {
    entries.iter().filter_map(move |entry| {
        let route = entry.scope.strip_prefix(HANDOVER_MARK)?.strip_prefix(kind)?;
        entry.paused.filter(|left| !left.is_zero() && *left <= life).map(|_| (route, entry))
    })
}

/// Returns whether this relay's config can publish the named event type or destination.
fn serves_route(routes: &RouteTable, route: &str) -> bool {
    let configured = |name: &DestinationName| routes.destinations().contains(name);
    match (route.strip_prefix(EVENT_TYPE), route.strip_prefix(DESTINATION)) {
        (Some(event_type), _) => {
            let rule = routes.rules().iter().find(|rule| rule.takes(event_type));
            rule.is_some_and(|rule| configured(&rule.destination))
        }
        (None, Some(name)) => configured(&DestinationName::new(name)),
        (None, None) => false,
    }
}

impl<D: RandomSource> Relay<D> {
    /// Returns the route (`event type T` or `destination D`) or the connection for which this relay yields to another.
    /// The engine then claims nothing, and the caller must call [`crate::ports::OutboxStore::stand_by`].
    pub fn standing_by_for(&self) -> Option<&str> {
        self.handover.standby().map(|(route, _)| route.as_str())
    }

    /// Returns this relay's requests and offers. An offer stops other relays, so a relay with any failure
    /// makes none: its new config may be the broken one.
    pub(crate) fn handover_entries(&mut self, now: Monotonic) -> Vec<SystemicFailureNote> {
        let healthy = self
            .destinations
            .values()
            .all(|destination| destination.circuit.admission(now) == Admission::Full)
            && !self.claimer.backoff.is_failing()
            && !self.settler.backoff.is_failing()
            && !self.route_circuits.any_open();
        self.handover.entries(&self.routes, healthy)
    }
}
