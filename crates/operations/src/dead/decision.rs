//! Requeues and discards dead letters in small batches. Each batch and its audit rows share a transaction.
//!
//! A requeued event could take effect twice in two ways:
//!
//! - Its HTTP call may have been executed. This file *withholds* (refuses) the requeue, unless the call is safe to
//!   repeat.
//! - Its marker may have been purged. [`Decider::decide`] does not refuse such an event. Unless the operator gives
//!   `--force`, the caller first asks [`super::too_old`], and then uses [`decide_unforced`].
//!
//! A requeue is also refused if a later event of the aggregate has taken effect, unless the operator accepts that risk.
//!
//! A *direct push* goes from the outbox straight to a consumer's HTTP handler. The relay dead-letters such an event
//! if it is older than the handler's *cut-off*, the time up to which markers were purged. So a requeue also
//! *releases* the event from that cut-off, or the relay would only dead-letter it again.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use consign_config::Config;
use consign_config::parts::Store;
use consign_config::parts::service::push_cutoff;
use consign_core::event::{Event, EventId};
use consign_core::inbox::cutoff;
use consign_core::ports::StoreError;
use consign_core::printed::shell_operand;
use consign_store::operators::local_time::LocalTimes;
use consign_store::outbox::effect::push_cutoff::PushCutoff;
use consign_store::record::{Audit, DeadEvent};

use super::later_events::{self, Remarks};
use super::letter::{self, Letter, LetterId};
use crate::{effects, reach};

/// Requeues or discards dead letters on behalf of an operator.
pub struct Decider<'a> {
    pub store: &'a Store,
    pub config: &'a Config,
    pub audit: Audit,
    /// The risk that the operator has accepted.
    pub allowed: Option<RequeueRisk>,
}

/// A risk of a requeue that an operator can accept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum RequeueRisk {
    /// The event takes effect after a later event of its aggregate.
    OutOfOrder,
}

/// What has happened to a batch. A dead letter that is in neither field did not have a suitable status.
#[derive(Default)]
struct Decided {
    changed: HashSet<LetterId>,
    failed: HashMap<LetterId, StoreError>,
}

/// Warning for an event whose earlier publish had an unknown outcome.
const MAYBE_SENT: &str = "; an earlier publish may already have reached its consumers";

const STAYS_IN_DOUBT: &str =
    "; its HTTP call may have been executed, and `consign trace` still shows its key";

/// A client package stores a task's idempotency key itself, and no command replaces it.
const RENEWED_PUSH: &str =
    "a relay will push it again, but a task keeps the idempotency key that it passes to its provider";

/// Warning for exclusive mode, where the leader publishes rows while they are still NEW.
const MAYBE_READ: &str =
    "; if the event was due, the leader may already have read it and will still publish it";

/// A relay claims events in advance, so trying again usually finds the event SENDING until it is SENT.
const STILL_CLAIMED: &str = "a relay or worker has claimed the event, and is delivering it or will do so when its turn comes; \
     to keep it from starting, stop that process with SIGTERM, which releases its waiting events, and then discard it";

/// What an operator does with a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    Requeue,
    /// Requeue with a new idempotency key, regardless of earlier calls to the provider.
    Renew,
    Discard,
}

impl Verb {
    /// Returns the past tense, for messages and JSON keys.
    pub const fn done(self) -> &'static str {
        match self {
            Self::Requeue | Self::Renew => "requeued",
            Self::Discard => "discarded",
        }
    }

    /// Describes what happens to the dead letter next.
    const fn meaning(self, id: &LetterId) -> &'static str {
        match (self, id) {
            (Self::Requeue, LetterId::Event { .. }) => "a relay will publish it again with the same event id",
            (Self::Renew, LetterId::Event { .. }) => {
                "a relay will send it as a new call with a new idempotency key"
            }
            (Self::Requeue | Self::Renew, LetterId::Delivery(_)) => "its consumer will process it again",
            (Self::Discard, _) => "the row stays in its table",
        }
    }

    /// Returns the statuses of the events that this verb can change.
    const fn statuses(self) -> &'static [&'static str] {
        match self {
            Self::Requeue | Self::Renew => &["DEAD"],
            Self::Discard => &["NEW", "DEAD"],
        }
    }

    /// Explains why an event was not changed, given the status that was read afterwards.
    fn explain_refusal(self, status: &str) -> String {
        if (self, status) == (Self::Discard, "SENDING") {
            return STILL_CLAIMED.to_owned();
        }

        let statuses = self.statuses();
        if statuses.contains(&status) {
            return "a relay had claimed the event at that moment; try again".to_owned();
        }
        format!("the event is {status}, and only an event that is {} can be changed", statuses.join(" or "))
    }
}

impl Decider<'_> {
    /// Applies `verb` to one of the [`batches`], and returns a description or an error for each dead letter.
    /// The outer error means that the whole batch failed.
    pub async fn decide(
        &self,
        verb: Verb,
        batch: &[LetterId],
    ) -> anyhow::Result<Vec<anyhow::Result<String>>> {
        let old_pushes = self.find_old_pushes(verb, batch).await?;
        self.release_and_decide(verb, batch, &old_pushes).await
    }

    /// Like [`Self::decide`], but releases only `old_pushes`. The relay dead-letters any other old push again.
    async fn release_and_decide(
        &self,
        verb: Verb,
        batch: &[LetterId],
        old_pushes: &[(Event, Arc<PushCutoff>)],
    ) -> anyhow::Result<Vec<anyhow::Result<String>>> {
        let remarks = if verb == Verb::Discard {
            Remarks::new()
        } else {
            Box::pin(later_events::describe(self.store, self.config, batch)).await
        };
        let refusals = self.find_refusals(verb, batch, &remarks).await?;
        let allowed: Vec<LetterId> = batch.iter().filter(|id| !refusals.contains_key(*id)).cloned().collect();
        let renewed_pushes = self.find_renewed_pushes(verb, &allowed).await?;

        // The release commits before the requeue, after which a relay may claim the event at once. If the requeue
        // then fails, the release remains, but the row is still DEAD, so no relay pushes it.
        let allowed_events: HashSet<EventId> = allowed.iter().filter_map(event_id).collect();
        for (event, cutoff) in old_pushes {
            if allowed_events.contains(&event.id) {
                cutoff.release(event).await?;
            }
        }
        let Decided { changed, mut failed } = self.execute(verb, &allowed).await?;
        let maybe_sent = self.find_maybe_sent(batch).await;
        let in_doubt = self.find_discarded_doubts(verb, batch).await;

        let mut results = Vec::with_capacity(batch.len());
        for id in batch {
            let warning = if event_id(id).is_some_and(|id| in_doubt.contains_key(id.as_str())) {
                STAYS_IN_DOUBT
            } else if maybe_sent.contains(id) {
                MAYBE_SENT
            } else if verb == Verb::Discard
                && self.config.outboxes.iter().any(|it| self.config.has_leader(it))
                && event_id(id).is_some()
            {
                MAYBE_READ
            } else {
                ""
            };
            results.push(if changed.contains(id) {
                let meaning = if renewed_pushes.contains(id) { RENEWED_PUSH } else { verb.meaning(id) };
                let later = remarks.get(id).map(|remark| format!("; {}", remark.text)).unwrap_or_default();
                Ok(format!("{meaning}{warning}{later}"))
            } else if let Some(error) = failed.remove(id) {
                Err(error.into())
            } else if let Some(refusal) = refusals.get(id) {
                Err(anyhow::anyhow!("{refusal}"))
            } else {
                Err(self.explain_unchanged(id, verb).await)
            });
        }
        Ok(results)
    }

    /// Returns the dead letters that must stay as they are, each with the reason.
    async fn find_refusals(
        &self,
        verb: Verb,
        batch: &[LetterId],
        remarks: &Remarks,
    ) -> anyhow::Result<HashMap<LetterId, String>> {
        let withheld = self.find_withheld(verb, batch).await?;
        let keeps_order = self.allowed != Some(RequeueRisk::OutOfOrder);
        let flag = if verb == Verb::Renew { " --new-effect" } else { "" };

        let mut refusals = HashMap::new();
        for id in batch {
            if let Some(why) = event_id(id).and_then(|event| withheld.get(&event)) {
                refusals.insert(id.clone(), format!("the HTTP call {why}"));
            } else if let Some(remark) = remarks.get(id).filter(|remark| remark.breaks_order && keeps_order) {
                let letter = shell_operand(&id.to_string());
                let command = format!("consign dead requeue{flag} --allow out-of-order {letter}");
                let refusal =
                    format!("{}: discard it, or run `{command}` if the order does not matter", remark.text);
                refusals.insert(id.clone(), refusal);
            }
        }
        Ok(refusals)
    }

    /// Returns the pushes among the events that are sent as new calls.
    async fn find_renewed_pushes(&self, verb: Verb, ids: &[LetterId]) -> anyhow::Result<HashSet<LetterId>> {
        let mut pushes = HashSet::new();
        let has_pushes =
            self.config.direct_consumers().next().is_some() || self.config.push_outbox().is_some();
        if verb != Verb::Renew || !has_pushes {
            return Ok(pushes);
        }
        for id in ids {
            if let Some(letter @ Letter::Event { .. }) = super::find(self.store, self.config, id).await?
                && letter.consumer(self.config).is_some()
            {
                pushes.insert(id.clone());
            }
        }
        Ok(pushes)
    }

    /// Returns the events that must not be requeued because their HTTP call may have been executed, each with
    /// the reason. Only a plain requeue of events is ever withheld.
    async fn find_withheld(
        &self,
        verb: Verb,
        batch: &[LetterId],
    ) -> anyhow::Result<HashMap<EventId, String>> {
        let (Verb::Requeue, [LetterId::Event { outbox: name, .. }, ..]) = (verb, batch) else {
            return Ok(HashMap::new());
        };
        let outbox = self.store.outbox(letter::outbox(self.config, name.as_deref())?)?;
        effects::withheld(self.config, &outbox, &batch.iter().filter_map(event_id).collect::<Vec<_>>()).await
    }

    /// Returns the events that may have reached the broker, or an empty set if the query fails.
    async fn find_maybe_sent(&self, batch: &[LetterId]) -> HashSet<LetterId> {
        let [LetterId::Event { outbox: name, .. }, ..] = batch else { return HashSet::new() };
        let query = async {
            let outbox = self.store.outbox(letter::outbox(self.config, name.as_deref())?)?;
            let ids: Vec<EventId> = batch.iter().filter_map(event_id).collect();
            anyhow::Ok(outbox.maybe_sent(&ids).await?)
        };
        let found = query.await.unwrap_or_default();
        found.into_iter().map(|event_id| LetterId::Event { outbox: name.clone(), event_id }).collect()
    }

    /// Returns the calls that a discard leaves in doubt, or none if the query fails.
    async fn find_discarded_doubts(&self, verb: Verb, batch: &[LetterId]) -> HashMap<String, String> {
        let (Verb::Discard, [LetterId::Event { outbox: name, .. }, ..]) = (verb, batch) else {
            return HashMap::new();
        };
        let query = async {
            let outbox = self.store.outbox(letter::outbox(self.config, name.as_deref())?)?;
            let ids: Vec<EventId> = batch.iter().filter_map(event_id).collect();
            effects::keys_in_doubt(self.config, &outbox, &ids).await
        };
        query.await.unwrap_or_default()
    }

    async fn execute(&self, verb: Verb, batch: &[LetterId]) -> anyhow::Result<Decided> {
        let [LetterId::Event { outbox: name, .. }, ..] = batch else {
            return self
                .execute_deliveries(verb, &batch.iter().filter_map(delivery_id).collect::<Vec<_>>())
                .await;
        };

        let outbox = self.store.outbox(letter::outbox(self.config, name.as_deref())?)?;
        let ids: Vec<EventId> = batch.iter().filter_map(event_id).collect();
        let changed = match verb {
            Verb::Requeue if self.config.has_effects() => outbox.requeue_calls(&ids, &self.audit).await?,
            Verb::Requeue => outbox.requeue_dead(&ids, &self.audit).await?,
            Verb::Renew => outbox.renew_effects(&ids, &self.audit).await?,
            Verb::Discard => outbox.discard(&ids, &self.audit).await?,
        };
        let letter = |id: EventId| LetterId::Event { outbox: name.clone(), event_id: id.as_str().into() };
        Ok(Decided { changed: changed.into_iter().map(letter).collect(), failed: HashMap::new() })
    }

    /// Changes the deliveries together. If the data of one makes that fail, the others are still changed. A lock
    /// timeout fails them all, because each further attempt might wait as long.
    async fn execute_deliveries(&self, verb: Verb, ids: &[i64]) -> anyhow::Result<Decided> {
        let mut decided = Decided::default();
        if ids.is_empty() {
            return Ok(decided);
        }
        let inbox = self.store.inbox(self.config)?;

        let mut parts = vec![ids];
        while let Some(part) = parts.pop() {
            let result = match verb {
                Verb::Requeue | Verb::Renew => inbox.requeue_dead_deliveries(part, &self.audit).await,
                Verb::Discard => inbox.discard_dead_deliveries(part, &self.audit).await,
            };
            match result {
                Ok(changed) => decided.changed.extend(changed.into_iter().map(LetterId::Delivery)),
                Err(StoreError::Data(_)) if part.len() > 1 => {
                    let (first, second) = part.split_at(part.len() / 2);
                    parts.extend([second, first]);
                }
                Err(error @ StoreError::Data(_)) => {
                    decided.failed.insert(LetterId::Delivery(part[0]), error);
                }
                Err(error) if decided.changed.is_empty() => return Err(error.into()),
                // The earlier parts have committed, so only the rest has failed.
                Err(error) => {
                    let rest = parts.drain(..).chain([part]).flatten();
                    decided.failed.extend(rest.map(|id| (LetterId::Delivery(*id), error.clone())));
                }
            }
        }
        Ok(decided)
    }

    /// Returns the direct pushes that `verb` would release, each with the cut-off that has dead-lettered it.
    async fn find_old_pushes(
        &self,
        verb: Verb,
        batch: &[LetterId],
    ) -> anyhow::Result<Vec<(Event, Arc<PushCutoff>)>> {
        let [LetterId::Event { outbox: name, .. }, ..] = batch else { return Ok(Vec::new()) };
        if verb == Verb::Discard || self.config.direct_consumers().next().is_none() {
            return Ok(Vec::new());
        }

        let outbox = letter::outbox(self.config, name.as_deref())?;
        let ids: Vec<EventId> = batch.iter().filter_map(event_id).collect();
        let table = self.store.outbox(outbox)?;
        // Read the events by their ids, for their routes and due times.
        let rows = table.revisit(&ids.iter().map(EventId::as_str).collect::<Vec<_>>()).await?;

        let mut held = Vec::new();
        for (consumer, destination) in self.config.direct_consumers() {
            let cutoff = Arc::new(push_cutoff(self.store, consumer, outbox, &table));
            for event in rows.iter().map(|row| &row.event) {
                let route = reach::destination(self.config, &event.event_type, event.destination.as_deref());
                if route.is_ok_and(|name| name.as_str() == destination.as_str())
                    && cutoff.holds(event).await?
                    && table.dead_event(&event.id).await?.is_some_and(|found| may_be_released(&found))
                {
                    held.push((event.clone(), Arc::clone(&cutoff)));
                }
            }
        }
        Ok(held)
    }

    /// Explains why a dead letter was not changed.
    async fn explain_unchanged(&self, id: &LetterId, verb: Verb) -> anyhow::Error {
        match super::find(self.store, self.config, id).await {
            Ok(Some(Letter::Event { event, .. })) => anyhow::anyhow!(verb.explain_refusal(&event.status)),
            Ok(Some(Letter::Delivery(delivery))) => {
                let at = delivery.resolved_at.as_deref().unwrap_or("an unknown time");
                let at = LocalTimes::print(&self.store.home, at).await;
                anyhow::anyhow!(
                    "the delivery was already {} at {at}",
                    delivery.resolution.as_deref().unwrap_or("resolved")
                )
            }
            Ok(None) => anyhow::anyhow!(super::missing(id)),
            Err(error) => error,
        }
    }
}

/// Like [`Decider::decide`], but refuses each direct push that it would release. [`super::too_old`] finds those by their
/// stored reason, which a table may lack or truncate.
pub async fn decide_unforced(
    decider: &Decider<'_>,
    verb: Verb,
    batch: &[LetterId],
) -> anyhow::Result<Vec<anyhow::Result<String>>> {
    let old = decider.find_old_pushes(verb, batch).await?;
    let is_old = |id: &LetterId| event_id(id).is_some_and(|id| old.iter().any(|(event, _)| event.id == id));
    let others: Vec<LetterId> = batch.iter().filter(|id| !is_old(id)).cloned().collect();
    let mut results = decider.release_and_decide(verb, &others, &[]).await?;
    for (index, _) in batch.iter().enumerate().filter(|(_, id)| is_old(id)) {
        results.insert(index, Err(anyhow::anyhow!(cutoff::REASON)));
    }
    Ok(results)
}

/// Returns whether the cut-off made the event dead, because only then was the operator warned of a duplicate. A
/// table may store only the start of the reason, or no reason, and both count as a match.
fn may_be_released(event: &DeadEvent) -> bool {
    event.status == "DEAD"
        && event.last_error.as_deref().is_none_or(|error| cutoff::REASON.starts_with(error))
}

/// Splits ids into batches of one table each.
pub fn batches(ids: &[LetterId], size: usize) -> impl Iterator<Item = &[LetterId]> {
    let together = |one: &LetterId, other: &LetterId| match (one, other) {
        (LetterId::Event { outbox: one, .. }, LetterId::Event { outbox: other, .. }) => one == other,
        (LetterId::Delivery(_), LetterId::Delivery(_)) => true,
        _ => false,
    };
    ids.chunk_by(together).flat_map(move |run| run.chunks(size))
}

/// Returns `None` for a delivery.
pub fn event_id(id: &LetterId) -> Option<EventId> {
    match id {
        LetterId::Event { event_id, .. } => Some(EventId::stored(event_id.as_str())),
        LetterId::Delivery(_) => None,
    }
}

pub(super) const fn delivery_id(id: &LetterId) -> Option<i64> {
    match id {
        LetterId::Event { .. } => None,
        LetterId::Delivery(id) => Some(*id),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_race_with_a_relay_suggests_trying_again() {
        for status in ["NEW", "DEAD"] {
            assert!(Verb::Discard.explain_refusal(status).ends_with("try again"), "{status}");
        }
        assert!(
            Verb::Discard.explain_refusal("SENT").contains("is SENT, and only an event that is NEW or DEAD")
        );
        assert!(
            Verb::Requeue.explain_refusal("SENDING").contains("is SENDING, and only an event that is DEAD")
        );
    }

    #[test]
    fn a_claimed_event_can_be_discarded_after_its_relay_has_stopped() {
        let refusal = Verb::Discard.explain_refusal("SENDING");

        assert!(refusal.contains("stop that process") && !refusal.contains("try again"), "{refusal}");
    }

    #[test]
    fn a_batch_holds_events_of_one_outbox_or_deliveries() {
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

        assert_eq!(sizes, [2, 1, 1, 2]);
    }
}
