//! Requeue and discard: small batches, each in a transaction of its own with its lines of the audit.

use std::collections::{HashMap, HashSet};

use consign_config::Config;
use consign_config::parts::Store;
use consign_core::event::EventId;
use consign_store::record::Audit;

use super::letter::{self, Letter, LetterId};
use crate::effects;

/// Decides in somebody's name.
pub struct Decider<'a> {
    pub store: &'a Store,
    pub config: &'a Config,
    /// Who, and why.
    pub audit: Audit,
}

/// Something is out on its way in spite of its status.
const MAYBE_SENT: &str = "; an earlier publish of it may have reached its consumers";

/// An owner publishes rows that are still NEW.
const MAYBE_READ: &str =
    "; if it was due, the owner of the outbox may have read it, and publishes it all the same";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Try again.
    Requeue,
    /// Try again under a new key, whatever came of earlier copies at a provider.
    Renew,
    /// Give up for good.
    Discard,
}

impl Verb {
    /// What became of a letter.
    pub const fn done(self) -> &'static str {
        match self {
            Self::Requeue | Self::Renew => "requeued",
            Self::Discard => "discarded",
        }
    }

    const fn meaning(self, id: &LetterId) -> &'static str {
        match (self, id) {
            (Self::Requeue, LetterId::Event { .. }) => "a relay publishes it again under the same event id",
            (Self::Renew, LetterId::Event { .. }) => "a relay sends it as a new effect, under a new key",
            (Self::Requeue | Self::Renew, LetterId::Delivery(_)) => "its consumer processes it again",
            (Self::Discard, _) => "it stays in its table",
        }
    }

    /// The statuses an event must have.
    const fn statuses(self) -> &'static [&'static str] {
        match self {
            Self::Requeue | Self::Renew => &["DEAD"],
            Self::Discard => &["NEW", "DEAD"],
        }
    }

    /// Why an event was not changed that has this status a moment later.
    fn refusal(self, status: &str) -> String {
        let statuses = self.statuses();
        if statuses.contains(&status) || (self, status) == (Self::Discard, "SENDING") {
            return "a relay had the event at that moment; try again".to_owned();
        }
        format!("the event is {status}, and only an event that is {} can be changed", statuses.join(" or "))
    }
}

impl Decider<'_> {
    /// Decides about one of [`batches`]. For each letter: what that means for it, or why it stays as it is.
    ///
    /// # Errors
    /// The store refused the whole batch.
    pub async fn decide(
        &self,
        verb: Verb,
        batch: &[LetterId],
    ) -> anyhow::Result<Vec<anyhow::Result<String>>> {
        let withheld = self.withheld(verb, batch).await?;
        let why_withheld = |id: &LetterId| withheld.get(&event_id(id)?);
        let free: Vec<LetterId> = batch.iter().filter(|id| why_withheld(id).is_none()).cloned().collect();
        let decided = self.carry_out(verb, &free).await?;
        let maybe_sent = self.maybe_sent(batch).await;
        let mut results = Vec::with_capacity(batch.len());
        for id in batch {
            let doubt = if maybe_sent.contains(id) {
                MAYBE_SENT
            } else if verb == Verb::Discard && self.config.relay.exclusive && event_id(id).is_some() {
                MAYBE_READ
            } else {
                ""
            };
            results.push(if decided.contains(id) {
                Ok(format!("{}{doubt}", verb.meaning(id)))
            } else if let Some(why) = why_withheld(id) {
                Err(anyhow::anyhow!("the effect {why}"))
            } else {
                Err(self.unchanged(id, verb).await)
            });
        }
        Ok(results)
    }

    async fn withheld(&self, verb: Verb, batch: &[LetterId]) -> anyhow::Result<HashMap<EventId, String>> {
        let (Verb::Requeue, [LetterId::Event { outbox: name, .. }, ..]) = (verb, batch) else {
            return Ok(HashMap::new());
        };
        let outbox = self.store.outbox(letter::outbox(self.config, name.as_deref())?)?;
        effects::withheld(self.config, &outbox, &batch.iter().filter_map(event_id).collect::<Vec<_>>()).await
    }

    /// Those events of the batch that may have reached the broker. Whoever cannot be asked knows of none.
    async fn maybe_sent(&self, batch: &[LetterId]) -> HashSet<LetterId> {
        let [LetterId::Event { outbox: name, .. }, ..] = batch else { return HashSet::new() };
        let asking = async {
            let outbox = self.store.outbox(letter::outbox(self.config, name.as_deref())?)?;
            let ids: Vec<EventId> = batch.iter().filter_map(event_id).collect();
            anyhow::Ok(outbox.maybe_sent(&ids).await?)
        };
        let found = asking.await.unwrap_or_default();
        found.into_iter().map(|event_id| LetterId::Event { outbox: name.clone(), event_id }).collect()
    }

    /// Those of the batch that were changed.
    async fn carry_out(&self, verb: Verb, batch: &[LetterId]) -> anyhow::Result<HashSet<LetterId>> {
        let (store, audit) = (self.store, &self.audit);
        let mut decided = HashSet::new();
        match batch {
            [LetterId::Event { outbox: name, .. }, ..] => {
                let outbox = letter::outbox(self.config, name.as_deref())?;
                let ids: Vec<EventId> = batch.iter().filter_map(event_id).collect();
                let changed = match verb {
                    Verb::Requeue => store.outbox(outbox)?.requeue_dead(&ids, audit).await?,
                    Verb::Renew => store.outbox(outbox)?.renew_effects(&ids, audit).await?,
                    Verb::Discard => store.outbox(outbox)?.discard(&ids, audit).await?,
                };
                decided.extend(
                    changed
                        .into_iter()
                        .map(|id| LetterId::Event { outbox: name.clone(), event_id: id.as_str().into() }),
                );
            }
            ids => {
                let inbox = store.inbox(self.config)?;
                for id in ids {
                    let LetterId::Delivery(number) = id else { continue };
                    let changed = match verb {
                        Verb::Requeue | Verb::Renew => inbox.requeue_dead_delivery(*number, audit).await?,
                        Verb::Discard => inbox.discard_dead_delivery(*number, audit).await?,
                    };
                    if changed {
                        decided.insert(id.clone());
                    }
                }
            }
        }
        Ok(decided)
    }

    /// Why nothing was changed.
    async fn unchanged(&self, id: &LetterId, verb: Verb) -> anyhow::Error {
        match super::find(self.store, self.config, id).await {
            Ok(Some(Letter::Event { event, .. })) => anyhow::anyhow!(verb.refusal(&event.status)),
            Ok(Some(Letter::Delivery(delivery))) => anyhow::anyhow!(
                "was {} at {} already",
                delivery.resolution.as_deref().unwrap_or("dealt with"),
                delivery.resolved_at.as_deref().unwrap_or("some time")
            ),
            Ok(None) => anyhow::anyhow!(super::missing(id)),
            Err(error) => error,
        }
    }
}

/// Cuts letters into batches of one table each. A delivery is a batch of its own: it is put back with its message.
pub fn batches(ids: &[LetterId], size: usize) -> impl Iterator<Item = &[LetterId]> {
    let together = |one: &LetterId, other: &LetterId| match (one, other) {
        (LetterId::Event { outbox: one, .. }, LetterId::Event { outbox: other, .. }) => one == other,
        _ => false,
    };
    ids.chunk_by(together).flat_map(move |run| run.chunks(size))
}

fn event_id(id: &LetterId) -> Option<EventId> {
    match id {
        LetterId::Event { event_id, .. } => Some(EventId::stored(event_id.as_str())),
        LetterId::Delivery(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_meets_a_claim_is_told_to_try_again_and_nobody_else_is() {
        for status in ["NEW", "SENDING", "DEAD"] {
            assert!(Verb::Discard.refusal(status).ends_with("try again"), "{status}");
        }
        assert!(Verb::Discard.refusal("SENT").contains("is SENT, and only an event that is NEW or DEAD"));
        assert!(Verb::Requeue.refusal("SENDING").contains("is SENDING, and only an event that is DEAD"));
    }

    #[test]
    fn a_batch_holds_events_of_one_outbox_or_one_delivery() {
        let event = |outbox: &str, id: &str| LetterId::Event {
            outbox: Some(outbox.to_owned()),
            event_id: id.to_owned(),
        };
        let ids = [
            event("a", "1"),
            event("a", "2"),
            event("a", "3"),
            event("b", "4"),
            LetterId::Delivery(5),
            LetterId::Delivery(6),
        ];

        let sizes: Vec<usize> = batches(&ids, 2).map(<[LetterId]>::len).collect();

        assert_eq!(sizes, [2, 1, 1, 1, 1]);
    }
}
