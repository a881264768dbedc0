//! The broker. The messages of one connection arrive in the order in which they were sent, unless they are lost.

use consign_core::lease::PublishId;
use consign_core::outcome::{Outcome, Part};
use consign_core::ports::{PublishMode, Readiness};
use consign_core::relay::Input;
use consign_core::route::DestinationName;
use consign_core::time::Monotonic;

use crate::broker::{channel_closed, confirmed, connection_lost, queue_full, refused, rejected, timed_out};
use crate::options::Fault;
use crate::trace::Actor;
use crate::world::DESTINATIONS;

use super::history::{Kind, Label};
use super::{Action, Scenario};

pub(super) const PARTITIONS: usize = 2;

#[derive(Debug)]
pub(super) struct Message {
    pub process: u64,
    pub id: PublishId,
    pub mode: PublishMode,
    pub destination: usize,
    pub deadline: Monotonic,
    pub label: Label,
    /// An earlier event that was neither at the broker nor in flight when this publish began.
    pub overtaken: Option<usize>,
}

/// How publishes fail during an outage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Symptom {
    /// The adapter loses its connection, and reports that.
    #[default]
    Disconnected,
    Refusals,
    FullQueue,
    Timeouts,
    /// The adapter reports that the event's partition has no leader.
    PartitionUnavailable,
}

/// The current or latest outage of a destination.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Destination {
    pub down_until: Monotonic,
    pub symptom: Symptom,
    /// The only partition that is down, if the others work.
    pub partition: Option<usize>,
}

#[derive(Debug, Default)]
pub(super) struct Connection {
    last_arrival: Monotonic,
    last_reply: Monotonic,
    /// The last publish on a channel that the broker has closed.
    closed_up_to: Option<PublishId>,
}

impl Connection {
    /// Returns when a message arrives that would arrive at `earliest` by itself.
    pub fn send(&mut self, earliest: Monotonic) -> Monotonic {
        self.last_arrival = self.last_arrival.max(earliest);
        self.last_arrival
    }
}

impl Scenario<'_> {
    pub fn readiness(&self, destination: usize) -> Input {
        let Destination { down_until, symptom, .. } = self.destinations[destination];
        let is_down = symptom == Symptom::Disconnected && self.now() < down_until;
        let readiness =
            if is_down { Readiness::Unavailable("connection refused".into()) } else { Readiness::Accepting };
        Input::Readiness(DestinationName::new(DESTINATIONS[destination]), readiness)
    }

    pub fn announce(&mut self, destination: usize) {
        for relay in 0..self.processes.len() {
            let readiness = self.readiness(destination);
            if let Some(process) = &mut self.processes[relay] {
                process.inbox.push_back(readiness);
            }
        }
    }

    pub fn arrive(&mut self, message: &Message) {
        let Some((is_stored, outcome)) = self.judge_message(message) else { return };
        let mut environment = self.environment.borrow_mut();
        if is_stored {
            let row = Some(environment.history.events[message.label.content.event].id);
            environment.log.note(Actor::Broker(message.destination), "stores", row, 0);
            environment.record_arrival(message.label, message.overtaken);
        }
        let latency = environment.span(self.setup.broker_latency);
        let earliest = environment.log.now.plus(latency);
        drop(environment);
        let Some(process) = self.process_mut(message.process) else { return };
        let connection = &mut process.connections[message.destination];
        connection.last_reply = connection.last_reply.max(earliest);
        let at = if outcome == timed_out() { message.deadline.max(earliest) } else { connection.last_reply };
        self.schedule_at(at, Action::Deliver(message.process, Input::Outcome(message.id, outcome)));
    }

    /// Returns whether the broker stores a message, and the outcome. The messages of a crashed process are lost.
    fn judge_message(&mut self, message: &Message) -> Option<(bool, Outcome)> {
        let environment = &mut *self.environment.borrow_mut();
        let per_thousand = if self.setup.is_large() { 1 } else { 150 };
        let process =
            self.processes.iter_mut().flatten().find(|process| process.number == message.process)?;
        let last_publish = process.last_publish();
        let connection = &mut process.connections[message.destination];
        let content = message.label.content;
        let record = &mut environment.history.events[content.event];

        let failing_route = self.failing_route.as_mut().filter(|_| record.meets_lasting_fault);
        if let Some(failure) = failing_route.and_then(|route| route.failure(environment.log.now)) {
            record.was_unroutable |= matches!(failure, Outcome::Unroutable { .. });
            record.may_be_overtaken |= record.was_unroutable && !self.setup.is_ordered();
            return Some((false, failure));
        }

        let outage = self.destinations[message.destination];
        let partition = environment.aggregate_of(content).unwrap_or(0) % PARTITIONS;
        let is_down =
            environment.log.now < outage.down_until && outage.partition.is_none_or(|down| down == partition);
        let is_shared = message.mode == PublishMode::Window;

        let failure = match environment.history.kind(content) {
            _ if is_shared && Some(message.id) <= connection.closed_up_to => channel_closed(),
            _ if is_down => match outage.symptom {
                Symptom::Disconnected => connection_lost(),
                Symptom::Refusals => refused(None),
                Symptom::FullQueue => queue_full(),
                Symptom::Timeouts => timed_out(),
                Symptom::PartitionUnavailable => {
                    Outcome::PartRefused { part: Part::Partition, cause: "no leader".into() }
                }
            },
            Kind::Poison => {
                connection.closed_up_to = if is_shared { last_publish } else { connection.closed_up_to };
                channel_closed()
            }
            Kind::Invalid => rejected("the message is too large"),
            Kind::Unanswered => timed_out(),
            Kind::Unreadable | Kind::Crashing => unreachable!("no relay can send this event"),
            Kind::Healthy if environment.inject(Fault::Refusals, per_thousand) => {
                if environment.draw.chance(50) { queue_full() } else { refused(None) }
            }
            Kind::Healthy if environment.inject(Fault::LostConfirms, per_thousand) => {
                return Some((environment.draw.chance(50), timed_out()));
            }
            Kind::Healthy => return Some((true, confirmed())),
        };
        Some((false, failure))
    }
}
