//! A consumer's worker, which fetches from its queue and retries its parked deliveries.

use std::time::Duration;

use consign_core::consumer::WorkerContext;
use consign_core::delivery::Message;
use consign_core::inbox::HandlerError;
use consign_core::ports::StoreError;

use super::traffic::{State, TICK, Traffic};
use super::{Process, Rule};
use crate::inbox::memory::{Award, Memory};
use crate::inbox::operation;
use crate::inbox::worker::{Consumer, delivered};

const PARKED_FOR: Duration = Duration::from_secs(7);

pub struct ConsumerProcess(Consumer);

impl Process for ConsumerProcess {
    fn start(_: Rule, _: &Traffic) -> Self {
        Self(Consumer::new(Memory::default()))
    }

    fn work(&mut self, traffic: &mut Traffic) {
        let Self(consumer) = self;
        consumer.pass(TICK);
        for id in traffic.due() {
            if consumer.worker.next_probe_at() > Some(consumer.worker.surroundings.now()) {
                return;
            }
            let violation = HandlerError::Store(StoreError::Data("violates a foreign key".into()));
            let handler = Award(if traffic.fails(id) { Err(violation) } else { Ok(()) });
            let entry = &mut traffic.messages[id];
            entry.attempts += 1;
            let message =
                Message { message_type: Some(entry.event_type.into()), ..delivered(entry.attempts) };
            let totals =
                consumer.deliver_message(message, operation(&id.to_string(), 1), handler, false).totals;
            entry.state = match (totals.applied, totals.dead) {
                (0, 0) => State::Due(traffic.now.plus(PARKED_FOR)),
                (0, _) => State::Blamed,
                _ => State::Delivered(traffic.now),
            };
        }
    }
}
