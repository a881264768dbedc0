//! The network between relays and the broker: messages in transit, publish outcomes and broken connections.

use consign_core::lease::{Publish, PublishId};
use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::ports::{PublishMode, Readiness};
use consign_core::relay::Input;
use consign_core::route::DestinationName;

use crate::broker::{self, Copy};
use crate::options::{Fault, millis};
use crate::store::{RowKind, Status, number};
use crate::trace::Actor;
use crate::world::situations::Met;
use crate::world::{DESTINATIONS, Event, Sent, Success, World};

use super::{Failures, Flight, PublishResult, destination};

/// Number of distinct aggregates that must fail in a row to open a route circuit.
const FAILURES_TO_OPEN: usize = 5;

impl World {
    pub(super) fn publish(&mut self, relay: usize, id: PublishId, lane: PublishMode, publish: &Publish) {
        let row = number(&publish.event.id);
        let destination = destination(&publish.route.destination);
        self.check_sequence(relay, row);
        let Some(token) = self.check_publish(relay, lane, publish) else { return };
        self.check_order(row);
        self.store.row_mut(row).publishes += 1;
        self.log.note(Actor::Relay(relay), "publishes", Some(row), destination as u64);

        let now = self.log.now;
        let elsewhere = self.slots.iter().enumerate().any(|(other, slot)| {
            other != relay && slot.alive() && slot.flights.values().any(|flight| flight.row == row)
        });
        self.log.met.meet_if(elsewhere, Met::PublishedByTwo);

        let slot = &mut self.slots[relay];
        let mut overlapped = false;
        for beside in slot.flights.values_mut().filter(|flight| flight.destination == destination) {
            beside.overlapped = true;
            overlapped = true;
        }
        let flight = Flight {
            row,
            token,
            destination,
            lane,
            weight: publish.event.weight(),
            overlapped,
            started: now,
            probe: slot.view[destination].open,
            former: false,
            edition: 0,
            lost: false,
            taken: false,
        };

        slot.flights.insert(id, flight);
        self.send(relay, id, lane, publish);
    }

    /// Schedules the outcome of a publish. A later fault can still override that outcome.
    fn send(&mut self, relay: usize, id: PublishId, lane: PublishMode, publish: &Publish) {
        let now = self.log.now;
        let row = number(&publish.event.id);
        let destination = destination(&publish.route.destination);
        let incarnation = self.slots[relay].incarnation;
        let there = &self.broker.destinations[destination];
        let completion = |outcome| Event::Completion { relay, incarnation, id, edition: 0, outcome };
        if there.down || !self.slots[relay].view[destination].connected {
            return self.schedule_at(now.plus(millis(1)), completion(broker::not_connected()));
        }

        // The publish times out unless another outcome arrives before the deadline.
        self.schedule_at(publish.deadline, completion(broker::timed_out()));
        let left = publish.deadline.since(now);
        let slow = self.inject(Fault::SlowConfirms, 8);
        let longest = if slow { left } else { left.min(millis(40)) };
        let delay = self.span(u64::try_from(longest.as_millis()).unwrap_or(1));
        let view = &mut self.slots[relay].view[destination];
        // Messages on one connection arrive in order.
        let soon = now.plus(delay).max(view.sent_until).min(publish.deadline);
        view.sent_until = soon;

        let arrive = |world: &mut Self, at, confirm| {
            let copy = Copy { event: publish.event.clone(), row, at };
            let token = world.slots[relay].flights.get(&id).map_or(0, |flight| flight.token);
            let sent = Sent { relay, incarnation, id, token, destination, copy, confirm };
            world.schedule_at(at, Event::Accept(sent));
        };

        let kind = self.store.row(row).kind;
        match kind {
            RowKind::Plain if self.inject(Fault::Refusals, 15) => {
                let retry_after = self.draw.chance(20).then(|| millis(500 + self.draw.below(5_000)));
                self.log.met.meet_if(retry_after.is_some(), Met::RetryAfter);
                let is_of_route = retry_after.is_none() && row.is_multiple_of(2);
                let refusal = if is_of_route { broker::queue_full() } else { broker::refused(retry_after) };
                self.schedule_at(soon, completion(refusal));
            }
            RowKind::Plain if self.inject(Fault::LostConfirms, 20) => {
                let zombie = publish.deadline.plus(millis(self.draw.below(5_000)));
                if let Some(at) = self.draw.pick(&[Some(soon), Some(zombie), None]) {
                    arrive(self, at, false);
                }
            }
            RowKind::Plain => arrive(self, soon, true),
            RowKind::Poison if lane == PublishMode::Window => {
                self.schedule_at(soon, Event::ChannelDeath { relay, incarnation, id });
            }
            RowKind::Poison => self.schedule_at(soon, completion(broker::rejected("406 message too large"))),
            RowKind::Invalid => {
                self.schedule_at(soon, completion(broker::rejected("a header with a \0 byte")));
            }
            RowKind::Unroutable => self.schedule_at(soon, completion(broker::returned())),
            RowKind::Malformed | RowKind::NoRoute => {
                self.log.violate(
                    "I1",
                    Some(row),
                    format!("an event that must not be published was published ({kind:?})"),
                );
            }
        }
    }

    /// Handles a message that reaches the broker.
    pub(in crate::world) fn accept(&mut self, mut sent: Sent) {
        let now = self.log.now;
        let alive = self.slots[sent.relay].is(sent.incarnation);
        let flight = self.slots[sent.relay].flights.get_mut(&sent.id).filter(|_| alive);
        // A message from a crashed relay may be lost in a socket buffer.
        if flight.as_ref().is_some_and(|flight| flight.lost) || (!alive && self.draw.chance(30)) {
            return;
        }

        let there = &self.broker.destinations[sent.destination];
        if there.blocked {
            // The message stays buffered until the broker unblocks.
            return self.schedule_at(now.plus(millis(200)), Event::Accept(sent));
        }

        let relay = sent.relay;
        let incarnation = sent.incarnation;
        let id = sent.id;
        let completion = |outcome| Event::Completion { relay, incarnation, id, edition: 0, outcome };
        let number = sent.copy.row;
        if there.unbound {
            self.store.row_mut(number).was_returned = true;
            return self.schedule_at(now.plus(millis(1)), completion(broker::returned()));
        }

        let late = flight.is_none();
        if let Some(flight) = flight {
            flight.taken = true;
        }
        if sent.confirm {
            let delay = self.span(20);
            self.schedule(delay, completion(broker::confirmed()));
        }

        sent.copy.at = now;
        self.check_copy(&sent.copy);
        let row = self.store.row_mut(number);
        row.copies += 1;
        row.copies_since_reset += 1;

        let status = row.status;
        let held = row.token == Some(sent.token);
        let met = &mut self.log.met;
        met.meet_if(!held && status == Status::Sending, Met::CopyAfterTheLeaseWasLost);
        met.meet_if(!held && status == Status::Sent, Met::CopyAfterSent);
        met.meet_if(matches!(status, Status::Dead | Status::Discarded), Met::CopyAfterDead);
        met.meet_if(!alive, Met::CopyAfterCrash);
        met.meet_if(late && sent.confirm && alive, Met::UnblockedLate);

        self.log.note(Actor::Broker(sent.destination), "takes", Some(number), u64::from(late));
        self.broker.take(sent.destination, sent.copy);
        if let Some(consumers) = &mut self.consumers {
            consumers.publish(&mut self.log, number);
        }
    }

    pub(in crate::world) fn completion(
        &mut self,
        relay: usize,
        incarnation: u64,
        id: PublishId,
        edition: u32,
        outcome: Outcome,
    ) {
        let slot = &self.slots[relay];
        if !slot.is(incarnation) || slot.flights.get(&id).is_none_or(|flight| flight.edition != edition) {
            return;
        }

        if slot.paused_until > self.log.now {
            let until = slot.paused_until;
            let event = Event::Completion { relay, incarnation, id, edition, outcome };
            return self.schedule_at(until, event);
        }
        if matches!(outcome, Outcome::Confirmed(_)) && self.maybe_crash(relay, Some(Met::CrashBeforeSettle)) {
            return;
        }

        self.record_outcome(relay, id, &outcome);
        // A relay takes one step for all outcomes that arrive together. Odd seeds simulate that by delaying the step.
        let now = self.log.now;
        match &mut self.slots[relay].engine {
            Some(engine) if self.options.seed % 2 == 1 => {
                engine.record_outcome(now, id, outcome);
                self.schedule_at(now, Event::Reply(relay, incarnation, Input::Timer));
            }
            _ => self.feed(relay, Input::Outcome(id, outcome)),
        }
    }

    /// Updates the simulator's view of a process from a publish outcome that the process receives.
    fn record_outcome(&mut self, relay: usize, id: PublishId, outcome: &Outcome) {
        let now = self.log.now;
        let slot = &mut self.slots[relay];
        let Some(flight) = slot.flights.remove(&id) else { return };
        let view = &mut slot.view[flight.destination];
        let silent = view.answered_at.is_none_or(|at| at <= flight.started);

        let (result, word) = match outcome {
            Outcome::Confirmed(_) => (PublishResult::Confirmed, "gets a confirm"),
            Outcome::Unroutable { .. } => (PublishResult::Unroutable, "gets a return"),
            Outcome::Declined { .. } | Outcome::Doubtful { .. } | Outcome::Failed(_) => {
                unreachable!("only HTTP providers return these outcomes")
            }
            Outcome::Rejected { .. } => (PublishResult::Rejected, "gets a rejection"),
            Outcome::Refused { .. } | Outcome::PartRefused { .. } => (PublishResult::Refused, "gets a nack"),
            Outcome::Unknown(UnknownReason::ConfirmTimedOut) if flight.overlapped && silent => {
                (PublishResult::UnknownShared, "times out")
            }
            Outcome::Unknown(UnknownReason::ConnectionLost(_)) if flight.overlapped => {
                (PublishResult::UnknownShared, "loses its connection")
            }
            Outcome::Unknown(UnknownReason::ConfirmTimedOut) => (PublishResult::Unknown, "times out"),
            Outcome::Unknown(UnknownReason::ChannelClosed(_)) if flight.lane == PublishMode::Window => {
                (PublishResult::Shared, "loses its channel")
            }
            Outcome::Unknown(_) => (PublishResult::Unknown, "loses its channel"),
        };

        let answers =
            matches!(result, PublishResult::Confirmed | PublishResult::Unroutable | PublishResult::Rejected);
        if answers || *outcome == broker::queue_full() {
            view.answered_at = Some(now);
            view.open = false;
        }
        if let Some(lease) = slot.lease(flight.row, flight.token) {
            lease.in_flight = false;
            lease.result = Some(result);
        }

        if result == PublishResult::Confirmed {
            self.successes.push(Success { row: flight.row, destination: flight.destination, at: now });
            slot.history.failed_in_a_row[flight.destination].clear();
            slot.history.sent[flight.destination] = Some(now);
            slot.history.table_works |= !slot.history.unreadable.is_empty();
            self.paused[flight.destination] = false;
        } else if matches!(
            result,
            PublishResult::Unroutable | PublishResult::Rejected | PublishResult::Unknown
        ) {
            let row = self.store.row(flight.row);
            let history = &mut slot.history;
            let first = Failures {
                first: flight.started,
                tries: 0,
                token: flight.token,
                refused: None,
                forgotten: false,
            };

            // Restart the count for a row that an operator has requeued.
            let known = history
                .failures
                .remove(&flight.row)
                .filter(|seen| row.attempts_begun() > 1 && !seen.forgotten);
            let failures = history.failures.entry(flight.row).or_insert(known.unwrap_or(first));
            failures.tries += 1;
            failures.token = flight.token;
            let counts = answers && self.healed_at.is_some_and(|healed| flight.started >= healed);
            failures.refused = failures.refused.or(Some(flight.started).filter(|_| counts));
            let failed_in_a_row = &mut history.failed_in_a_row[flight.destination];
            failed_in_a_row.insert(row.aggregate.ok_or(flight.row));
            self.paused[flight.destination] |= failed_in_a_row.len() >= FAILURES_TO_OPEN;
        }

        let met = &mut self.log.met;
        met.meet_if(flight.probe && result == PublishResult::Confirmed, Met::ProbeAnswered);
        met.meet_if(flight.probe && !answers, Met::ProbeFailed);
        let innocent = flight.lane == PublishMode::Quarantine && result == PublishResult::Confirmed;
        let suspect = self.store.row(flight.row).alone;
        met.meet_if(innocent && !suspect, Met::InnocentCleared);
        self.log.note(Actor::Relay(relay), word, Some(flight.row), 0);
    }

    /// Closes the shared channel because of a poison message, which ends every publish on that channel.
    pub(in crate::world) fn channel_death(&mut self, relay: usize, incarnation: u64, id: PublishId) {
        let slot = &self.slots[relay];
        let killer = slot.flights.get(&id).filter(|flight| slot.is(incarnation) && flight.edition == 0);
        if let Some((destination, row)) = killer.map(|flight| (flight.destination, flight.row)) {
            self.log.note(Actor::Broker(destination), "closes the channel", Some(row), 0);
            self.end_flights(relay, destination, Some(PublishMode::Window), &broker::channel_closed());
        }
    }

    /// Breaks a relay's connection to a destination. A random prefix of its in-flight messages arrives.
    pub(in crate::world) fn disconnect(&mut self, relay: usize, destination: usize) {
        let arrived = self.draw.index(4);
        let slot = &mut self.slots[relay];
        slot.view[destination].connected = false;
        let here = slot.flights.values_mut().filter(|flight| flight.destination == destination);
        let mut taken = 0;
        let mut lost = 0;
        for flight in here {
            if flight.taken || taken < arrived {
                taken += 1;
            } else {
                flight.lost = true;
                lost += 1;
            }
        }
        self.log.met.meet_if(taken > 0 && lost > 0, Met::ConnectionLostPartlyAccepted);
        self.log.note(Actor::Relay(relay), "loses a connection", None, destination as u64);
        self.end_flights(relay, destination, None, &broker::connection_lost());
        let incarnation = self.slots[relay].incarnation;
        self.schedule(millis(1), Event::Readiness { relay, incarnation, destination });
        let delay = self.span(2_000);
        self.schedule(delay, Event::Reconnect { relay, incarnation, destination });
    }

    fn end_flights(
        &mut self,
        relay: usize,
        destination: usize,
        lane: Option<PublishMode>,
        outcome: &Outcome,
    ) {
        let slot = &mut self.slots[relay];
        let incarnation = slot.incarnation;
        let hit = |flight: &Flight| {
            flight.destination == destination && lane.is_none_or(|lane| flight.lane == lane)
        };
        let mut ended = Vec::new();
        for (id, flight) in slot.flights.iter_mut().filter(|(_, flight)| hit(flight)) {
            flight.edition += 1;
            ended.push((*id, flight.edition));
        }
        for (id, edition) in ended {
            let delay = self.span(3);
            let outcome = outcome.clone();
            self.schedule(delay, Event::Completion { relay, incarnation, id, edition, outcome });
        }
    }

    pub(in crate::world) fn reconnect(&mut self, relay: usize, incarnation: u64, destination: usize) {
        if self.slots[relay].is(incarnation) {
            self.slots[relay].view[destination].connected = true;
            self.readiness(relay, incarnation, destination);
        }
    }

    pub(in crate::world) fn notify_readiness(&mut self, destination: usize) {
        for relay in 0..self.slots.len() {
            let incarnation = self.slots[relay].incarnation;
            self.readiness(relay, incarnation, destination);
        }
    }

    pub(in crate::world) fn readiness(&mut self, relay: usize, incarnation: u64, destination: usize) {
        let slot = &self.slots[relay];
        if !slot.is(incarnation) {
            return;
        }
        if slot.paused_until > self.log.now {
            let until = slot.paused_until;
            return self.schedule_at(until, Event::Readiness { relay, incarnation, destination });
        }
        let there = &self.broker.destinations[destination];
        let readiness = if there.down || !slot.view[destination].connected {
            Readiness::Unavailable("connection refused".into())
        } else if there.blocked {
            Readiness::Unavailable("blocked: memory".into())
        } else {
            Readiness::Accepting
        };
        self.feed(relay, Input::Readiness(DestinationName::new(DESTINATIONS[destination]), readiness));
    }
}
