//! One destination as the relay sees it: its circuit, what waits for it, and what is in flight to it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::lease::{Claim, Pending, PublishId};
use crate::ports::Lane;
use crate::route::Route;
use crate::settle::Settlement;
use crate::time::Monotonic;

use super::circuit::Circuit;
use super::provider_queue::{Call, Group, ProviderState};
use super::returns::Returns;

const UNAVAILABLE: &str = "the destination is unavailable";

#[derive(Debug)]
pub(super) struct Outlet {
    pub(super) circuit: Circuit,
    pub(super) provider: ProviderState,
    /// The `last_error` of rows that are released because of the destination, with the latest cause.
    pub(super) unavailable_reason: String,
    /// Claimed rows that wait for a place in the window.
    pub(super) waiting: VecDeque<(Claim, Route)>,
    waiting_weight: usize,
    /// Rows whose channel died around them: tried again one at a time, under the same lease.
    pub(super) suspects: VecDeque<(Pending, Route)>,
    pub(super) flights: BTreeMap<PublishId, Flight>,
    pub(super) flying_weight: usize,
    quarantined: usize,
    returns: Returns,
}

/// One publish under way.
#[derive(Debug)]
pub(super) struct Flight {
    pub(super) pending: Pending,
    pub(super) route: Route,
    pub(super) lane: Lane,
    pub(super) weight: usize,
    pub(super) started: Monotonic,
    /// Another publish to the same destination was in flight at some moment of this one.
    pub(super) company: bool,
    /// The circuit was closed when it started.
    pub(super) healthy_start: bool,
    pub(super) call: Call,
}

impl Outlet {
    pub(super) fn new(now: Monotonic) -> Self {
        Self {
            circuit: Circuit::new(now),
            provider: ProviderState::new(now),
            unavailable_reason: UNAVAILABLE.into(),
            waiting: VecDeque::new(),
            waiting_weight: 0,
            suspects: VecDeque::new(),
            flights: BTreeMap::new(),
            flying_weight: 0,
            quarantined: 0,
            returns: Returns::default(),
        }
    }

    pub(super) fn held(&self) -> usize {
        self.waiting.len() + self.suspects.len() + self.flights.len()
    }

    pub(super) fn held_weight(&self) -> usize {
        let suspects: usize = self.suspects.iter().map(|(pending, _)| pending.event.weight()).sum();
        self.flying_weight + self.waiting_weight + suspects
    }

    /// True when a whole claim waits here already.
    pub(super) fn crowded(&self, rows: usize, bytes: usize) -> bool {
        self.waiting.len() >= rows || self.waiting_weight >= bytes
    }

    pub(super) fn queue(&mut self, claim: Claim, route: Route) {
        self.waiting_weight += claim.weight();
        self.waiting.push_back((claim, route));
    }

    pub(super) fn dequeue(&mut self) -> Option<(Claim, Route)> {
        self.dequeue_at(0)
    }

    pub(super) fn dequeue_at(&mut self, position: usize) -> Option<(Claim, Route)> {
        let (claim, route) = self.waiting.remove(position)?;
        self.waiting_weight -= claim.weight();
        Some((claim, route))
    }

    /// The circuit breaker that admits events of this group.
    pub(super) fn circuit_of(&mut self, group: Group) -> &mut Circuit {
        match group {
            Group::New => &mut self.circuit,
            Group::Backlog | Group::Retry => &mut self.provider.backlog_circuit,
        }
    }

    /// Remembers why the destination failed.
    pub(super) fn note_cause(&mut self, cause: &str) {
        self.unavailable_reason = unsent_because(UNAVAILABLE, cause);
    }

    /// Releases a row unpublished because of the destination. A row that has failed at a provider keeps its own error.
    pub(super) fn turn_away(&mut self, now: Monotonic, claim: Claim, delay: Duration) -> Settlement {
        let has_own_error = self.provider.evidence.last_failure(&claim.event.id, claim.attempt).is_some();
        let why = if has_own_error { String::new() } else { self.unavailable_reason.clone() };
        claim.release(self.return_delay(now, delay), why)
    }

    /// How long a row waits that goes back because of its destination: at least `delay`.
    pub(super) fn return_delay(&mut self, now: Monotonic, delay: Duration) -> Duration {
        self.returns.next(now, delay)
    }

    /// The destination takes messages again: what was given back need not be spread beyond the wait it has.
    pub(super) fn accepting(&mut self, now: Monotonic) {
        self.circuit.accepting(now);
        self.returns = Returns::default();
    }

    /// True while a publish is in flight on the quarantine lane, which takes one at a time.
    pub(super) fn quarantining(&self) -> bool {
        self.quarantined > 0
    }

    /// Records a flight and the company it keeps.
    pub(super) fn take_off(
        &mut self,
        id: PublishId,
        pending: Pending,
        route: Route,
        (lane, call): (Lane, Call),
        now: Monotonic,
    ) {
        let weight = pending.event.weight();
        let company = !self.flights.is_empty();
        if self.flights.len() == 1 {
            for flight in self.flights.values_mut() {
                flight.company = true;
            }
        }
        self.flying_weight += weight;
        self.quarantined += usize::from(lane == Lane::Quarantine);
        let healthy_start = self.circuit.healthy();
        let flight = Flight { pending, route, lane, weight, started: now, company, healthy_start, call };
        self.flights.insert(id, flight);
    }

    pub(super) fn land(&mut self, id: PublishId) -> Option<Flight> {
        let flight = self.flights.remove(&id)?;
        self.flying_weight -= flight.weight;
        self.quarantined -= usize::from(flight.lane == Lane::Quarantine);
        Some(flight)
    }
}

/// The reason of a row that is released unpublished because of another event's failure. The prefix `unknown: ` marks a row of which
/// a copy may have arrived, so it is removed from the `cause`.
pub(super) fn unsent_because(what: &str, cause: &str) -> String {
    format!("{what}: {}", cause.replace("unknown: ", ""))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::event::{Aggregate, Event, EventId};
    use crate::lease::{ClaimRequest, PublishLimits};
    use crate::route::DestinationName;

    const NOW: Monotonic = Monotonic::new(Duration::from_secs(1000));

    /// A claim on a row of so many bytes.
    fn claim(payload_bytes: usize) -> (Claim, Route) {
        let request = ClaimRequest::new(1, 1, Duration::from_secs(30), [1; 16], NOW);
        let event = Event {
            id: EventId::stored("e"),
            aggregate: Aggregate::default(),
            event_type: String::new(),
            business_key: None,
            payload: Some(Bytes::from(vec![b'x'; payload_bytes])),
            headers: Vec::new(),
            destination: None,
            route_key: None,
            created_at_micros: None,
        };
        let route = Route { destination: DestinationName::new("a"), key: String::new() };
        (request.claim(event, 1, Duration::ZERO), route)
    }

    fn queued(payloads: &[usize]) -> Outlet {
        let mut outlet = Outlet::new(NOW);
        for bytes in payloads {
            let (claim, route) = claim(*bytes);
            outlet.queue(claim, route);
        }
        outlet
    }

    /// Starts the next row that waits.
    fn start(outlet: &mut Outlet, id: u64, lane: Lane) {
        let limits = PublishLimits { deadline: Duration::from_secs(15), margin: Duration::from_secs(5) };
        let (claim, route) = outlet.dequeue().unwrap();
        let (_, pending) = claim.start(NOW, limits, route.clone()).unwrap();
        outlet.take_off(PublishId(id), pending, route, (lane, Call::default()), NOW);
    }

    #[test]
    fn rows_and_their_weight_are_held_from_the_queue_to_the_landing() {
        let bare = claim(0).0.weight();
        let mut outlet = queued(&[1_000, 20, 3]);
        assert_eq!((outlet.held(), outlet.held_weight()), (3, 3 * bare + 1_023));

        start(&mut outlet, 1, Lane::Window);
        start(&mut outlet, 2, Lane::Window);
        assert_eq!((outlet.waiting.len(), outlet.flying_weight), (1, 2 * bare + 1_020));
        assert_eq!((outlet.held(), outlet.held_weight()), (3, 3 * bare + 1_023));

        let flight = outlet.land(PublishId(1)).unwrap();
        assert_eq!((outlet.held(), outlet.held_weight()), (2, 2 * bare + 23));
        outlet.suspects.push_back((flight.pending, flight.route));
        assert_eq!((outlet.held(), outlet.held_weight()), (3, 3 * bare + 1_023));
        assert!(outlet.land(PublishId(1)).is_none(), "it has landed");
    }

    #[test]
    fn an_outlet_is_crowded_by_rows_or_by_bytes() {
        let outlet = queued(&[1_000, 1_000]);
        let weight = outlet.held_weight();

        assert!(outlet.crowded(2, weight + 1), "by rows");
        assert!(outlet.crowded(3, weight), "by bytes");
        assert!(!outlet.crowded(3, weight + 1));
    }

    #[test]
    fn one_publish_on_the_quarantine_lane_is_a_quarantine_until_it_lands() {
        let mut outlet = queued(&[1, 1]);
        start(&mut outlet, 1, Lane::Window);
        assert!(!outlet.quarantining());

        start(&mut outlet, 2, Lane::Quarantine);
        assert!(outlet.quarantining());
        outlet.land(PublishId(1)).unwrap();
        assert!(outlet.quarantining());

        outlet.land(PublishId(2)).unwrap();
        assert!(!outlet.quarantining());
    }

    #[test]
    fn a_flight_knows_whether_it_was_ever_in_company() {
        let mut outlet = queued(&[1, 1, 1]);
        start(&mut outlet, 1, Lane::Window);
        start(&mut outlet, 2, Lane::Window);
        assert!(outlet.land(PublishId(1)).unwrap().company, "the second came while it flew");
        assert!(outlet.land(PublishId(2)).unwrap().company, "the first was there");

        start(&mut outlet, 3, Lane::Window);
        assert!(!outlet.land(PublishId(3)).unwrap().company);
    }
}
