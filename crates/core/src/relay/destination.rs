//! The relay's state for one destination: its circuit breaker, queued rows and in-flight publishes.
//!
//! A *weight* is the size of events in bytes. The *window* is the limit on publishes in flight.
//!
//! `claimer.rs` adds rows to `waiting`, `publisher.rs` moves them to `in_flight`, and `judge.rs` removes them when
//! their outcome arrives. Use the methods for that, because they also keep the sums of the weights.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::failure::FailureReason;
use crate::lease::{Claim, Pending, PublishId};
use crate::ports::PublishMode;
use crate::route::Route;
use crate::time::Monotonic;

use super::failures::circuit::Circuit;
use super::failures::stagger::Stagger;
use super::policy::Policy;

const UNAVAILABLE: &str = "the destination is unavailable";

#[derive(Debug)]
pub(crate) struct DestinationState {
    pub(crate) circuit: Circuit,
    pub(crate) policy: Policy,
    /// The `last_error` of rows that are released because of the destination, with the latest cause.
    pub(crate) unavailable_reason: String,
    /// Claimed rows that wait for a place in the window.
    pub(crate) waiting: VecDeque<(Claim, Route)>,
    waiting_weight: usize,
    /// Rows whose channel closed during their publish. They are retried one by one under the same lease.
    pub(crate) suspects: VecDeque<InFlight>,
    pub(crate) in_flight: BTreeMap<PublishId, InFlight>,
    pub(crate) in_flight_weight: usize,
    /// Set while an operator has paused the destination, to the delay of its rows.
    pub(crate) paused: Option<Duration>,
    /// When the adapter last lost or regained its connection.
    pub(crate) readiness_changed_at: Monotonic,
    /// The number of suspected poison messages in flight.
    quarantined: usize,
    /// Spreads the due times of the rows that are released because of this destination.
    stagger: Stagger,
}

#[derive(Debug)]
pub(crate) struct InFlight {
    pub(crate) pending: Pending,
    pub(crate) route: Route,
    pub(crate) mode: PublishMode,
    pub(crate) weight: usize,
    pub(crate) started: Monotonic,
    /// Whether this publish overlapped with another one to the same destination.
    pub(crate) overlapped: bool,
    /// Whether the circuit was closed when the publish started.
    pub(crate) healthy_start: bool,
}

impl DestinationState {
    pub(crate) fn new(now: Monotonic, policy: Policy) -> Self {
        Self {
            circuit: Circuit::new(now),
            policy,
            unavailable_reason: UNAVAILABLE.into(),
            waiting: VecDeque::new(),
            waiting_weight: 0,
            suspects: VecDeque::new(),
            in_flight: BTreeMap::new(),
            in_flight_weight: 0,
            paused: None,
            readiness_changed_at: now,
            quarantined: 0,
            stagger: Stagger::default(),
        }
    }

    pub(crate) fn held_rows(&self) -> usize {
        self.waiting.len() + self.suspects.len() + self.in_flight.len()
    }

    pub(crate) fn held_weight(&self) -> usize {
        let suspects: usize = self.suspects.iter().map(|suspect| suspect.weight).sum();
        self.in_flight_weight + self.waiting_weight + suspects
    }

    /// Returns true if a full batch is already queued.
    pub(crate) fn is_crowded(&self, rows: usize, bytes: usize) -> bool {
        self.waiting.len() >= rows || self.waiting_weight >= bytes
    }

    pub(crate) fn queue(&mut self, claim: Claim, route: Route) {
        self.waiting_weight += claim.weight();
        self.waiting.push_back((claim, route));
    }

    pub(crate) fn dequeue(&mut self) -> Option<(Claim, Route)> {
        self.dequeue_at(0)
    }

    pub(crate) fn dequeue_at(&mut self, position: usize) -> Option<(Claim, Route)> {
        let (claim, route) = self.waiting.remove(position)?;
        self.waiting_weight -= claim.weight();
        self.policy.record_dequeued(position);
        Some((claim, route))
    }

    /// Sets `unavailable_reason`. Untried rows get that text, so it must not say that an event may have arrived.
    pub(crate) fn note_cause(&mut self, cause: &str) {
        self.unavailable_reason =
            FailureReason::DestinationUnavailable(&FailureReason::without_unknown(cause)).into();
    }

    /// Returns the staggered delay, at least `delay`, for a row that is released because of the destination.
    pub(crate) fn return_delay(&mut self, now: Monotonic, delay: Duration) -> Duration {
        self.stagger.next(now, delay)
    }

    /// Records that the destination is available again, and resets the staggering of released rows.
    pub(crate) fn mark_available(&mut self, now: Monotonic) {
        self.circuit.mark_available(now);
        self.stagger = Stagger::default();
    }

    /// Returns true while a suspected poison message is in flight.
    pub(crate) fn is_quarantining(&self) -> bool {
        self.quarantined > 0
    }

    /// Returns false if rows that are claimed now could not be published yet.
    pub(crate) fn takes_rows(&self) -> bool {
        !(self.policy.is_broker() && self.is_quarantining()) && self.paused.is_none()
    }

    /// Records a publish as in flight, until [`Self::finish_publish`].
    pub(crate) fn begin_publish(
        &mut self,
        id: PublishId,
        pending: Pending,
        route: Route,
        mode: PublishMode,
        now: Monotonic,
    ) {
        let weight = pending.event.weight();
        let overlapped = !self.in_flight.is_empty();
        // Two or more publishes in flight are already marked as overlapped.
        if self.in_flight.len() == 1 {
            for publish in self.in_flight.values_mut() {
                publish.overlapped = true;
            }
        }

        self.in_flight_weight += weight;
        self.quarantined += usize::from(mode == PublishMode::Quarantine);
        let healthy_start = self.circuit.is_healthy();
        let publish = InFlight { pending, route, mode, weight, started: now, overlapped, healthy_start };
        self.in_flight.insert(id, publish);
    }

    pub(crate) fn finish_publish(&mut self, id: PublishId) -> Option<InFlight> {
        let publish = self.in_flight.remove(&id)?;
        self.in_flight_weight -= publish.weight;
        self.quarantined -= usize::from(publish.mode == PublishMode::Quarantine);
        Some(publish)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::event::{Aggregate, Event, EventId};
    use crate::lease::{ClaimRequest, PublishLimits};
    use crate::route::DestinationName;

    const NOW: Monotonic = Monotonic::new(Duration::from_secs(1000));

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

    fn queued(payloads: &[usize]) -> DestinationState {
        let mut destination = DestinationState::new(NOW, Policy::new(None));
        for bytes in payloads {
            let (claim, route) = claim(*bytes);
            destination.queue(claim, route);
        }
        destination
    }

    fn start(destination: &mut DestinationState, id: u64, mode: PublishMode) {
        let limits = PublishLimits { deadline: Duration::from_secs(15), margin: Duration::from_secs(5) };
        let (claim, route) = destination.dequeue().unwrap();
        let (_, pending) = claim.start(NOW, limits, route.clone()).unwrap();
        destination.begin_publish(PublishId(id), pending, route, mode, NOW);
    }

    #[test]
    fn rows_and_bytes_are_counted_from_queueing_to_completion() {
        let bare = claim(0).0.weight();
        let mut destination = queued(&[1_000, 20, 3]);
        assert_eq!((destination.held_rows(), destination.held_weight()), (3, 3 * bare + 1_023));

        start(&mut destination, 1, PublishMode::Window);
        start(&mut destination, 2, PublishMode::Window);
        assert_eq!((destination.waiting.len(), destination.in_flight_weight), (1, 2 * bare + 1_020));
        assert_eq!((destination.held_rows(), destination.held_weight()), (3, 3 * bare + 1_023));

        let publish = destination.finish_publish(PublishId(1)).unwrap();
        assert_eq!((destination.held_rows(), destination.held_weight()), (2, 2 * bare + 23));
        destination.suspects.push_back(publish);
        assert_eq!((destination.held_rows(), destination.held_weight()), (3, 3 * bare + 1_023));
        assert!(destination.finish_publish(PublishId(1)).is_none(), "the publish has already completed");
    }

    #[test]
    fn a_destination_is_crowded_by_rows_or_by_bytes() {
        let destination = queued(&[1_000, 1_000]);
        let weight = destination.held_weight();

        assert!(destination.is_crowded(2, weight + 1), "by rows");
        assert!(destination.is_crowded(3, weight), "by bytes");
        assert!(!destination.is_crowded(3, weight + 1));
    }

    #[test]
    fn a_quarantine_lasts_until_its_publish_completes() {
        let mut destination = queued(&[1, 1]);
        start(&mut destination, 1, PublishMode::Window);
        assert!(!destination.is_quarantining());

        start(&mut destination, 2, PublishMode::Quarantine);
        assert!(destination.is_quarantining());
        destination.finish_publish(PublishId(1)).unwrap();
        assert!(destination.is_quarantining());

        destination.finish_publish(PublishId(2)).unwrap();
        assert!(!destination.is_quarantining());
    }

    #[test]
    fn a_publish_records_whether_it_overlapped_with_another() {
        let mut destination = queued(&[1, 1, 1]);
        start(&mut destination, 1, PublishMode::Window);
        start(&mut destination, 2, PublishMode::Window);
        assert!(
            destination.finish_publish(PublishId(1)).unwrap().overlapped,
            "the second publish started during the first"
        );
        assert!(
            destination.finish_publish(PublishId(2)).unwrap().overlapped,
            "the first publish was still in flight"
        );

        start(&mut destination, 3, PublishMode::Window);
        assert!(!destination.finish_publish(PublishId(3)).unwrap().overlapped);
    }
}
