//! Looks up a business key among the markers of all consumers, and of the handlers that they push to.

use consign_store::internal::KeyRecords;
use futures_util::future::{join, join_all};

use super::judge::PARTLY_APPLIED;
use super::report::{Evidence, Handoff, Lines};
use crate::places::{Answer, Places, Receiver};

/// The records of one key under one consumer name.
pub struct Keyed<'p> {
    pub receiver: &'p Receiver,
    /// Whether these are the records of the consumer's handler, whose name ends in `:pushed`.
    pub is_of_handler: bool,
    pub answer: Answer<KeyRecords>,
}

pub async fn look_up<'p>(places: &'p Places, key: &str) -> Vec<Keyed<'p>> {
    let queries = places.receivers.iter().map(|receiver| async move {
        let (own, of_handler) = join(receiver.key(key), receiver.handler_key(key)).await;
        [(false, own), (true, of_handler)].map(|(is_of_handler, answer)| Keyed {
            receiver,
            is_of_handler,
            answer,
        })
    });
    join_all(queries).await.into_iter().flatten().collect()
}

impl Keyed<'_> {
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

    /// Reports the marker, if there is one. `rest` ends the sentence about a key that was applied.
    pub fn report_marker(&self, lines: &mut Lines<'_>, key: &str, rest: &str) {
        let Some(KeyRecords { traced, is_partial }) = self.marker() else { return };
        let (evidence, text) = if *is_partial {
            (Evidence::Missing, format!("{key} was {PARTLY_APPLIED}"))
        } else if self.receiver.consumer.push_to().is_some() && !self.is_of_handler {
            (Evidence::Recorded, format!("{key} was stored for a push{rest}"))
        } else {
            (Evidence::Proved, format!("{key} was applied{rest}"))
        };
        lines.fact((Handoff::Effect, &self.place()), evidence, traced.applied_at.as_ref(), text);
    }

    pub fn place(&self) -> String {
        [self.receiver.name.as_str(), if self.is_of_handler { ":pushed" } else { "" }].concat()
    }
}
