//! Tests your consumers on your own database, without a broker.
//!
//! A [`Scenario`] delivers events to the consumers of a [`Consign`] builder, one at a time, through the inbox
//! code that runs in production. `docs/guides/rust.md` has a complete test.

use std::time::Duration;

use consign_broker::envelope;
use consign_core::delivery::{AckPermit, Delivery, Message, Receipt, ReceiptLost};
use consign_core::event::{Event, EventId};
use consign_core::inbox::{Inbox, Processed};
use consign_store::{Backend, Transaction};
use futures_util::future::BoxFuture;
use sha2::{Digest, Sha256};

use crate::consumer::Interpret;
use crate::service::StartError;
use crate::{Consign, NewEvent, Supported};

/// Events to deliver to the consumers of a service. The same scenario always makes the same deliveries.
#[must_use = "nothing is delivered before `run`"]
pub struct Scenario<DB: Supported> {
    service: Consign<DB>,
    events: Vec<NewEvent>,
    duplicates: u8,
    seed: Option<u64>,
}

/// The results of a [`Scenario`], summed over all consumers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// Deliveries whose handler ran and committed.
    pub applied: usize,
    /// Deliveries that were skipped because their business key was already applied.
    pub duplicates: usize,
    /// Deliveries whose business key was already applied with different content.
    pub conflicts: usize,
    /// Deliveries that a version guard skipped.
    pub stale: usize,
    /// Why deliveries still failed at the end, such as `event 0, consumer "points": no account`. An event
    /// that no consumer subscribes to is also a failure.
    pub failures: Vec<String>,
    /// The order of the deliveries, without retries. Events are numbered from 0 as they were added.
    pub order: Vec<usize>,
}

impl<DB: Supported> Scenario<DB> {
    /// Uses the pool, tables and consumers of `service`. No relay runs, and a configured broker is ignored.
    pub fn new(service: Consign<DB>) -> Self {
        Self { service, events: Vec::new(), duplicates: 0, seed: None }
    }

    /// Adds an event. Its delay and routing are ignored. If it has no id, it gets one that depends only on its
    /// content and number.
    pub fn event(mut self, event: NewEvent) -> Self {
        self.events.push(event);
        self
    }

    /// Delivers each event `duplicates` more times, with the same id.
    pub fn duplicates(self, duplicates: u8) -> Self {
        Self { duplicates, ..self }
    }

    /// Reorders all deliveries. The same seed gives the same order on every machine.
    pub fn shuffle(self, seed: u64) -> Self {
        Self { seed: Some(seed), ..self }
    }

    /// Makes the deliveries and commits their changes. Failed deliveries are retried after the others, until
    /// a round has no success. Retry, dead-letter and conflict policies do not apply.
    ///
    /// Fails like [`Consign::start`], but does not wait for an unavailable database.
    pub async fn run(self) -> Result<Report, StartError> {
        let Self { service, events, duplicates, seed } = self;
        let (inbox, name) = service.open_inbox().await?;
        let messages: Vec<_> =
            events.into_iter().enumerate().map(|(number, event)| message(number, event, name)).collect();

        // Each delivery is an event's number and the number of its copy. Copy 0 is the original.
        let mut order: Vec<_> =
            (0..=duplicates).flat_map(|copy| (0..messages.len()).map(move |number| (number, copy))).collect();
        if let Some(seed) = seed {
            order.sort_by_cached_key(|(number, copy)| hash(&format!("{seed} {number} {copy}")));
        }

        let mut report = Report::default();
        let mut pending = Vec::new();
        for (number, copy) in order {
            let event_type = messages[number].message_type.as_deref().unwrap_or_default();
            let before = pending.len();
            pending.extend(service.subscribers(event_type).map(|consumer| (number, copy, consumer)));
            if pending.len() == before && copy == 0 {
                report.failures.push(format!("event {number}: no consumer subscribes to {event_type:?}"));
            }
            report.order.push(number);
        }

        loop {
            let tried = pending.len();
            let mut failures = Vec::new();
            for (number, copy, (name, consumer)) in std::mem::take(&mut pending) {
                let message =
                    Message { redelivered: copy > 0, source: name.into(), ..messages[number].clone() };
                match consumer.deliver(&inbox, message).await {
                    Ok(Processed::Applied) => report.applied += 1,
                    Ok(Processed::Duplicate) => report.duplicates += 1,
                    Ok(Processed::Conflict) => report.conflicts += 1,
                    Ok(Processed::Stale) => report.stale += 1,
                    Err(why) => {
                        failures.push(format!("event {number}, consumer {name:?}: {why}"));
                        pending.push((number, copy, (name, consumer)));
                    }
                }
            }

            // No delivery of this round succeeded, or none was left.
            if pending.len() == tried {
                report.failures.extend(failures);
                report.failures.sort();
                report.failures.dedup();
                return Ok(report);
            }
        }
    }
}

fn hash(text: &str) -> [u8; 16] {
    *Sha256::digest(text).first_chunk().expect("a SHA-256 digest has 32 bytes")
}

/// Returns the message that a broker would deliver for `event`.
fn message(number: usize, event: NewEvent, source: &str) -> Message {
    let uuid = uuid::Builder::from_random_bytes(hash(&format!("{number} {event:?}"))).into_uuid();
    let NewEvent {
        id, aggregate, event_type, payload, business_key, headers, destination, route_key, ..
    } = event;
    let id = id.unwrap_or_else(|| EventId::stored(uuid.to_string()));
    let event = Event {
        id,
        aggregate,
        event_type,
        business_key,
        payload,
        headers,
        destination,
        route_key,
        created_at_micros: None,
    };
    Message {
        id: Some(event.id.as_str().into()),
        headers: envelope::headers(&event, source),
        message_type: Some(event.event_type),
        body: event.payload.unwrap_or_default(),
        delivery_count: 1,
        ..Message::default()
    }
}

/// A consumer whose payload type is erased.
pub(crate) trait Deliver<D: Backend>: Send + Sync {
    fn deliver<'a>(
        &'a self,
        inbox: &'a Inbox<consign_store::Inbox<D>>,
        message: Message,
    ) -> BoxFuture<'a, Result<Processed, String>>;
}

impl<D: Backend, C: Interpret<Transaction<D>>> Deliver<D> for C {
    fn deliver<'a>(
        &'a self,
        inbox: &'a Inbox<consign_store::Inbox<D>>,
        message: Message,
    ) -> BoxFuture<'a, Result<Processed, String>> {
        Box::pin(async move {
            let (operation, handler) = self.interpret(&message)?;
            let result = inbox.process(Delivery { message, receipt: NoBroker }, &operation, &handler).await;
            result.map(|committed| committed.processed).map_err(|failed| failed.error.to_string())
        })
    }
}

struct NoBroker;

impl Receipt for NoBroker {
    async fn ack(self, _: AckPermit) -> Result<(), ReceiptLost> {
        Ok(())
    }

    async fn retry(self, _: Duration) -> Result<(), ReceiptLost> {
        Ok(())
    }
}
