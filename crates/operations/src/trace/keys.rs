//! Looks up a business key among the markers, conflicts, parked messages and dead letters of all consumers, and of the handlers that they push to.
//!
//! `consign trace` does this if its argument is no event id. The markers lead to the events, and show their effects
//! even after the outbox rows are deleted. The same records find a message of another service by its id.
//!
//! A consumer with `push_to` can have two markers for a message. Its own shows that it has stored a push, and its
//! HTTP handler's shows that the push was applied. A marker is *partial* if a handler failed after it had committed
//! some of its work.

use consign_config::Config;
use consign_store::inbox::trace::KeyRecords;
use consign_store::trace::TracedDelivery;
use futures_util::future::{join, join_all};

use super::judge::{self, PARTLY_APPLIED};
use super::report::{Evidence, Handoff, TraceLines};
use crate::owner::Owner;
use crate::places::{Answer, Places, Receiver, query};

/// The records of one key under one consumer name.
pub struct RecordsOfKey<'p> {
    pub key: String,
    pub name: &'p str,
    pub owner: Owner,
    pub config: &'p Config,
    /// Whether these are the records of the consumer's handler, whose name ends in `:pushed`.
    pub is_of_handler: bool,
    /// Whether the consumer has no queue.
    pub is_direct: bool,
    /// Whether a marker shows only that the message was stored for a push.
    only_stores: bool,
    pub answer: Answer<KeyRecords>,
    /// The parked messages and the dead letters, each with its message's id.
    failed: Vec<(Option<String>, TracedDelivery)>,
}

pub async fn look_up<'p>(places: &'p Places, key: &str) -> Vec<RecordsOfKey<'p>> {
    let of_consumers = places.receivers.iter().map(|receiver| async move {
        // Read the tables in the order that a message moves through them, so a move cannot hide it.
        let (failed, answer) = match read_failed(receiver, key).await {
            Ok(failed) => (failed, receiver.key(key).await),
            Err(failure) => (Vec::new(), Err(failure)),
        };
        RecordsOfKey { failed, ..RecordsOfKey::of_consumer(places, receiver, key, answer) }
    });
    let of_handlers = places.handlers.iter().map(|handler| async move {
        RecordsOfKey {
            key: key.into(),
            name: &handler.name,
            owner: places.owner(&handler.name),
            config: &handler.config,
            is_of_handler: true,
            is_direct: handler.is_direct,
            only_stores: false,
            answer: handler.key(key).await,
            failed: Vec::new(),
        }
    });
    let (of_consumers, of_handlers) = join(join_all(of_consumers), join_all(of_handlers)).await;
    of_consumers.into_iter().chain(of_handlers).collect()
}

/// Returns the records of the keys that consumers have applied, or found in conflict, for the message with this id.
pub async fn look_up_message<'p>(places: &'p Places, id: &str) -> Vec<RecordsOfKey<'p>> {
    let of_consumers = places.receivers.iter().map(|receiver| async move {
        let finding = async {
            query(receiver.inbox.clone()?.key_of_message(receiver.consumer.marker_name(), id)).await
        };
        Some(match finding.await {
            Ok(key) => {
                let key = key?;
                RecordsOfKey::of_consumer(places, receiver, &key, receiver.key(&key).await)
            }
            Err(failure) => RecordsOfKey::of_consumer(places, receiver, id, Err(failure)),
        })
    });
    join_all(of_consumers).await.into_iter().flatten().collect()
}

async fn read_failed(receiver: &Receiver, key: &str) -> Answer<Vec<(Option<String>, TracedDelivery)>> {
    if receiver.consumer.is_external() {
        return Ok(Vec::new());
    }
    query(receiver.inbox.clone()?.trace_failed(receiver.consumer.consumer.name(), key)).await
}

impl<'p> RecordsOfKey<'p> {
    fn of_consumer(places: &Places, receiver: &'p Receiver, key: &str, answer: Answer<KeyRecords>) -> Self {
        Self {
            key: key.into(),
            name: &receiver.name,
            owner: places.owner(&receiver.name),
            config: &receiver.config,
            is_of_handler: false,
            is_direct: false,
            only_stores: receiver.consumer.push_to().is_some(),
            answer,
            failed: Vec::new(),
        }
    }

    /// Returns whether all tables have answered, and none has the key.
    pub fn is_absent(&self) -> bool {
        self.answer.is_ok()
            && self.marker().is_none()
            && self.failed.is_empty()
            && self.events().next().is_none()
    }

    /// Reports the parked messages and the dead letters that have this id, or no id.
    pub fn report_failed(&self, lines: &mut TraceLines<'_>, message_id: Option<&str>) {
        let stage = (Handoff::Effect, self.name);
        for (_, found) in self.failed.iter().filter(|(id, _)| id.as_deref() == message_id) {
            found.parked.iter().for_each(|parked| judge::parked(lines, stage, parked));
            found.dead.iter().for_each(|dead| judge::dead_letter(lines, stage, dead));
        }
    }

    /// Returns the records if they include a marker.
    pub fn marker(&self) -> Option<&KeyRecords> {
        self.answer.as_ref().ok().filter(|records| records.traced.applied || records.is_partial)
    }

    /// Returns the ids of the events that the records name. A handler's marker names a push.
    pub fn events(&self) -> impl Iterator<Item = &String> {
        self.answer
            .iter()
            .flat_map(|records| records.traced.event_id.iter().chain(&records.traced.conflicting))
            .chain(self.failed.iter().filter_map(|(id, _)| id.as_ref()))
    }

    /// Reports the marker, if there is one. `suffix` ends the sentence about a key that was applied.
    pub fn report_marker(&self, lines: &mut TraceLines<'_>, key: &str, suffix: &str) {
        let Some(KeyRecords { traced, is_partial }) = self.marker() else { return };
        let (evidence, text) = if *is_partial {
            (Evidence::Missing, format!("{key} was {PARTLY_APPLIED}"))
        } else if self.only_stores {
            (Evidence::Recorded, format!("{key} was stored for a push{suffix}"))
        } else {
            (Evidence::Proved, format!("{key} was applied{suffix}"))
        };
        lines.fact((Handoff::Effect, &self.place()), evidence, traced.applied_at.as_ref(), text);
    }

    /// Returns the name under which the report lists these records.
    pub fn place(&self) -> String {
        [self.name, if self.is_of_handler { ":pushed" } else { "" }].concat()
    }
}
