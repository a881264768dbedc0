//! Operator actions on events. Each call is one transaction that also writes the audit entries.

use consign_core::effect::Ending;
use consign_core::event::EventId;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Backend, Purpose};
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::effect::CallUpdate;
use crate::operators::audit;
use crate::operators::record::Audit;
use crate::operators::record::draft::AuditDraft;
use crate::outbox::Outbox;
use crate::sql::{DEAD_EVENT_REQUEUE, EVENT_DISCARD, EVENT_REPLAY, EVENT_RESOLVE, EVENTS_STANDING, File};
use crate::statement::text::ListText;
use crate::statement::{lists, padded};
use crate::table::ids::Ids;

/// An operator action: the template flag for the required status, the UPDATE, and the audit name.
#[derive(Clone, Copy)]
struct Decision {
    eligible: &'static str,
    file: File,
    action: &'static str,
}

const REQUEUE: Decision = Decision { eligible: "dead", file: DEAD_EVENT_REQUEUE, action: "event_requeue" };
const DISCARD: Decision =
    Decision { eligible: "waiting_or_dead", file: EVENT_DISCARD, action: "event_discard" };
const RENEW: Decision = Decision { action: "event_new_effect", ..REQUEUE };
const RESOLVE: Decision = Decision { eligible: "dead", file: EVENT_RESOLVE, action: "event_resolve" };
const REPLAY: Decision = Decision { eligible: "sent", file: EVENT_REPLAY, action: "event_replay" };

impl<D: Backend> Outbox<D> {
    /// Makes DEAD events due now and resets their attempts. Returns the ids that were requeued.
    pub async fn requeue_dead(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.decide(ids, REQUEUE, None, audit).await
    }

    /// Marks NEW or DEAD events as DISCARDED. Returns the ids that were discarded.
    pub async fn discard(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.decide(ids, DISCARD, Some(CallUpdate::Discarded), audit).await
    }

    /// Makes SENT events due again with the same event ids. Returns the ids that were replayed.
    pub async fn replay(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.decide(ids, REPLAY, None, audit).await
    }

    /// Requeues DEAD events with new idempotency keys, ignoring earlier calls. Returns the requeued ids.
    pub async fn renew_effects(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.decide(ids, RENEW, Some(CallUpdate::Renewed), audit).await
    }

    /// Marks a DEAD event as SENT with a response that an operator obtained from the provider, and appends
    /// its follow-up event. Returns false if the event is not DEAD.
    pub async fn resolve_effect(&self, ending: Ending, audit: &Audit) -> Result<bool, StoreError> {
        let ids = [ending.event.id.clone()];
        Ok(!self.decide(&ids, RESOLVE, Some(CallUpdate::Resolved(Box::new(ending))), audit).await?.is_empty())
    }

    async fn decide(
        &self,
        ids: &[EventId],
        decision: Decision,
        call_update: Option<CallUpdate>,
        audit: &Audit,
    ) -> Result<Vec<EventId>, StoreError> {
        let (dialect, names, prepared) = (self.dialect(), self.mapping().names(), self.prepared().await?);
        let shape = &prepared.shape;
        let eligible =
            ListText::with_words(dialect, EVENTS_STANDING, names, shape, [(decision.eligible, true)]);
        let words = prepared.update_words().chain([prepared.log.moved_word()]);
        let update = ListText::with_words(dialect, decision.file, names, shape, words);
        let (audit, mut ids) = (audit.clone(), ids.to_vec());
        // Change rows in key order to avoid deadlocks.
        ids.sort_unstable_by(|one, other| one.as_str().cmp(other.as_str()));
        ids.dedup();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let mut decided = Vec::with_capacity(ids.len());
                for list in lists(&ids) {
                    let found = lock(session, &prepared.ids, &eligible, list).await?;
                    if found.is_empty() {
                        continue;
                    }
                    if decision.action == REPLAY.action {
                        prepared.log.replayed(session, &found).await?;
                    }
                    change(session, &prepared.ids, &update, &found).await?;
                    let drafts = found.iter().map(|id| AuditDraft::new(&audit, decision.action, id.as_str()));
                    audit::insert_all(session, &drafts.collect::<Vec<_>>()).await?;
                    if let Some(call_update) = &call_update {
                        call_update.follow(session, &prepared, &found).await?;
                    }
                    decided.extend(found);
                }
                Ok(decided)
            }
            .boxed()
        });
        unit.await
    }
}

/// Locks the listed events that have the required status, and returns their ids.
async fn lock(
    session: &mut Session<'_>,
    names: &Ids,
    eligible: &ListText,
    list: &[EventId],
) -> Result<Vec<EventId>, UnitError> {
    let select =
        query(eligible.sized(list.len())).bind_all(names.bind_all(padded(list).map(EventId::as_str)));
    let rows = select.fetch_all(session).await?;
    let found = rows.iter().map(|row| Ok(EventId::stored(names.read(row, "event_id")?)));
    Ok(found.collect::<Result<_, sqlx::Error>>()?)
}

async fn change(
    session: &mut Session<'_>,
    names: &Ids,
    update: &ListText,
    found: &[EventId],
) -> Result<(), UnitError> {
    let statement = query(update.sized(found.len()));
    let statement = statement.bind_all(names.bind_all(padded(found).map(EventId::as_str)));
    let changed = statement.execute(session).await?;
    if changed != found.len() as u64 {
        let wanted = found.len();
        return Err(StoreError::Mismatch(format!(
            "the operator action changed {changed} rows instead of {wanted}"
        ))
        .into());
    }
    Ok(())
}
