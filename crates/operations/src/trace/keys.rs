//! Looks up a business key among the markers of all consumers, and of the handlers that they push to.
//!
//! `consign trace` does this if its argument is no event id. The markers lead to the events, and show their effects
//! even after the outbox rows are deleted.
//!
//! A consumer with `push_to` can have two markers for a message. Its own shows that it has stored a push, and its
//! HTTP handler's shows that the push was applied. A marker is *partial* if a handler failed after it had committed
//! some of its work.

use consign_config::Config;
use consign_store::inbox::trace::KeyRecords;
use futures_util::future::{join, join_all};

use super::judge::PARTLY_APPLIED;
use super::report::{Evidence, Handoff, TraceLines};
use crate::owner::Owner;
use crate::places::{Answer, Places};

/// The records of one key under one consumer name.
pub struct RecordsOfKey<'p> {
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
}

pub async fn look_up<'p>(places: &'p Places, key: &str) -> Vec<RecordsOfKey<'p>> {
    let of_consumers = places.receivers.iter().map(|receiver| async move {
        RecordsOfKey {
            name: &receiver.name,
            owner: places.owner(&receiver.name),
            config: &receiver.config,
            is_of_handler: false,
            is_direct: false,
            only_stores: receiver.consumer.push_to().is_some(),
            answer: receiver.key(key).await,
        }
    });
    let of_handlers = places.handlers.iter().map(|handler| async move {
        RecordsOfKey {
            name: &handler.name,
            owner: places.owner(&handler.name),
            config: &handler.config,
            is_of_handler: true,
            is_direct: handler.is_direct,
            only_stores: false,
            answer: handler.key(key).await,
        }
    });
    let (of_consumers, of_handlers) = join(join_all(of_consumers), join_all(of_handlers)).await;
    of_consumers.into_iter().chain(of_handlers).collect()
}

impl RecordsOfKey<'_> {
    /// Returns the records if they include a marker.
    pub fn marker(&self) -> Option<&KeyRecords> {
        self.answer.as_ref().ok().filter(|records| records.traced.applied || records.is_partial)
    }

    /// Returns the ids of the events that the marker and the conflicts name. A handler's marker names a push.
    pub fn events(&self) -> impl Iterator<Item = &String> {
        self.answer
            .iter()
            .flat_map(|records| records.traced.event_id.iter().chain(&records.traced.conflicting))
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
