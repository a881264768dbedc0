//! Changes events on behalf of an operator. Each call is one transaction that also writes the audit entries. An
//! event whose status does not suit the action is left alone, and is missing from the result.
//!
//! | Action | From | To |
//! |---|---|---|
//! | retry | NEW | NEW, due now |
//! | skip | NEW | DEAD |
//! | discard | NEW or DEAD | DISCARDED |
//! | requeue | DEAD | NEW |
//! | renew an HTTP call | DEAD | NEW, with a new idempotency key |
//! | resolve an HTTP call | DEAD or DISCARDED | SENT, or DISCARDED if the provider has rejected it |
//! | mark a task as done | DEAD | SENT, with the marker of its key |
//! | replay | SENT | NEW |

use consign_core::effect::{Ending, Verdict};
use consign_core::event::EventId;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Backend, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::query;
use crate::flag::Flag;
use crate::operators::audit;
use crate::operators::record::Audit;
use crate::operators::record::draft::AuditDraft;
use crate::outbox::Outbox;
use crate::outbox::effect::CallUpdate;
use crate::outbox::effect::task::TaskMarker;
use crate::sql::{
    DEAD_EVENT_REQUEUE, EVENT_DISCARD, EVENT_REPLAY, EVENT_RESOLVE, EVENT_RETRY, EVENT_SKIP, EVENTS_LOCK,
    File,
};

/// An operator action.
#[derive(Clone, Copy)]
struct OperatorAction<'a> {
    /// The flag of `events_lock.sql` that selects the statuses to which the action applies; `None` for DEAD.
    eligible: Option<Flag>,
    /// The UPDATE.
    file: File,
    /// The action's name in the audit log.
    action: &'static str,
    /// The new `last_error`, if the UPDATE sets one.
    error: Option<&'a str>,
}

const REQUEUE: OperatorAction =
    OperatorAction { eligible: None, file: DEAD_EVENT_REQUEUE, action: "event_requeue", error: None };
const DISCARD: OperatorAction = OperatorAction {
    eligible: Some(Flag::WAITING_OR_DEAD),
    file: EVENT_DISCARD,
    action: "event_discard",
    error: None,
};
const RENEW: OperatorAction = OperatorAction { action: "event_new_effect", ..REQUEUE };
const RESOLVE: OperatorAction =
    OperatorAction { eligible: None, file: EVENT_RESOLVE, action: "event_resolve", error: None };
const MARK_DONE: OperatorAction = OperatorAction { action: "event_mark_done", ..RESOLVE };
const REPLAY: OperatorAction =
    OperatorAction { eligible: Some(Flag::SENT), file: EVENT_REPLAY, action: "event_replay", error: None };
const RETRY: OperatorAction =
    OperatorAction { eligible: Some(Flag::WAITING), file: EVENT_RETRY, action: "event_retry", error: None };

/// Marks waiting events as DEAD, with `reason` as their last error, and returns their ids. That includes an event whose
/// lease has expired, because no relay may be left to sweep it.
pub async fn skip_events(
    outbox: &Outbox,
    ids: &[EventId],
    reason: &str,
    audit: &Audit,
) -> Result<Vec<EventId>, StoreError> {
    let skip = OperatorAction {
        eligible: Some(Flag::WITHOUT_LEASE),
        file: EVENT_SKIP,
        action: "event_skip",
        error: Some(reason),
    };
    outbox.apply_action(ids, skip, None, audit).await
}

/// Returns a handle whose searches find only rows that an action can change. For a source table, those are the rows
/// of its retry table, whereas searches through `outbox` may also find the source table's own rows.
pub fn without_kept_rows<D: Backend>(outbox: &Outbox<D>) -> Outbox {
    outbox.without_backend_type()
}

impl<D: Backend> Outbox<D> {
    /// Makes NEW events due now, and returns their ids. Check them with [`Self::can_retry`] first.
    pub async fn retry(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.apply_action(ids, RETRY, None, audit).await
    }

    /// Makes DEAD events due now and resets their attempts. Returns the ids that were requeued.
    pub async fn requeue_dead(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.apply_action(ids, REQUEUE, None, audit).await
    }

    /// Like [`Self::requeue_dead`], for an outbox with HTTP calls. Each later push states the requeue to its handler.
    pub async fn requeue_calls(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.apply_action(ids, REQUEUE, Some(CallUpdate::Requeued), audit).await
    }

    /// Marks NEW or DEAD events as DISCARDED. Returns the ids that were discarded.
    pub async fn discard(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.apply_action(ids, DISCARD, Some(CallUpdate::Discarded), audit).await
    }

    /// Makes SENT events due again with the same event ids. Returns the ids that were replayed.
    pub async fn replay(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        if let Some(source_rows) = &self.source_rows {
            return source_rows.replay(ids, audit).await;
        }
        self.apply_action(ids, REPLAY, None, audit).await
    }

    /// Requeues DEAD events with new idempotency keys, ignoring earlier calls. Returns the requeued ids.
    pub async fn renew_effects(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.apply_action(ids, RENEW, Some(CallUpdate::Renewed), audit).await
    }

    /// Finishes an event with a response that an operator obtained from the provider, and appends its follow-up
    /// event. The event becomes SENT, or DISCARDED if the call was rejected. Returns false unless it is DEAD, or with
    /// `was_discarded` DISCARDED.
    pub async fn resolve_effect(
        &self,
        ending: Ending,
        was_discarded: bool,
        audit: &Audit,
    ) -> Result<bool, StoreError> {
        let ids = [ending.event.id.clone()];
        let action = OperatorAction {
            eligible: was_discarded.then_some(Flag::WAS_DISCARDED),
            file: match ending.answer.verdict {
                Verdict::Confirmed => EVENT_RESOLVE,
                Verdict::Rejected => EVENT_DISCARD,
            },
            action: if ending.answer.is_declined_by_operator() { "event_decline" } else { RESOLVE.action },
            error: None,
        };
        let update = if was_discarded { CallUpdate::ResolvedAfterDiscard } else { CallUpdate::Resolved };
        Ok(!self.apply_action(&ids, action, Some(update(Box::new(ending))), audit).await?.is_empty())
    }

    /// Makes a DEAD push SENT, and writes the marker of its task. Returns false if it is not DEAD. Fails with
    /// [`StoreError::Data`], and changes nothing, if the task is running or has finished.
    pub async fn mark_task_done(
        &self,
        ending: Ending,
        marker: TaskMarker,
        audit: &Audit,
    ) -> Result<bool, StoreError> {
        let ids = [ending.event.id.clone()];
        let update = CallUpdate::TaskDone(Box::new(ending), marker);
        Ok(!self.apply_action(&ids, MARK_DONE, Some(update), audit).await?.is_empty())
    }

    /// Locks those of `ids` that are eligible, updates and audits them, and returns them. `call_update` is
    /// the matching change to the records of their HTTP calls.
    async fn apply_action(
        &self,
        ids: &[EventId],
        operator_action: OperatorAction<'_>,
        call_update: Option<CallUpdate>,
        audit: &Audit,
    ) -> Result<Vec<EventId>, StoreError> {
        let dialect = self.dialect();
        let names = self.mapping().names();
        let prepared = self.prepared().await?;
        let shape = &prepared.shape;
        let eligible = operator_action.eligible.map(|flag| (flag, true));
        let lock_eligible = Sql::with_flags(dialect, EVENTS_LOCK, names, shape, eligible);
        let was_discarded = eligible.filter(|(flag, _)| *flag == Flag::WAS_DISCARDED);
        let flags = prepared.table_flags().chain([prepared.log.moved_flag()]).chain(was_discarded);
        let update = Sql::with_flags(dialect, operator_action.file, names, shape, flags);

        let action = operator_action.action;
        let error = operator_action.error.and_then(|text| prepared.last_error(text));
        let audit = audit.clone();
        let mut ids = ids.to_vec();
        // Change rows in key order to avoid deadlocks.
        ids.sort_unstable_by(|one, other| one.as_str().cmp(other.as_str()));
        ids.dedup();

        let transaction = self.store().transact(Purpose::General, move |session| {
            async move {
                let with_ids = |text, ids: &[EventId]| {
                    query(text).list("ids", prepared.ids.bind_all(ids.iter().map(EventId::as_str)))
                };
                let mut found = Vec::with_capacity(ids.len());
                for row in with_ids(&lock_eligible, &ids).fetch_all(session).await? {
                    found.push(EventId::stored(prepared.ids.read(&row, "event_id")?));
                }
                if found.is_empty() {
                    return Ok(found);
                }

                if action == REPLAY.action {
                    prepared.log.log_before_replay(session, &found).await?;
                }
                let changed = with_ids(&update, &found).set("error", error).execute(session).await?;
                let wanted = found.len();
                if changed != wanted as u64 {
                    let text = format!("the operator action changed {changed} rows instead of {wanted}");
                    return Err(StoreError::Mismatch(text).into());
                }

                let drafts = found.iter().map(|id| AuditDraft::new(&audit, action, id.as_str()));
                audit::insert_all(session, &drafts.collect::<Vec<_>>()).await?;
                if let Some(call_update) = &call_update {
                    call_update.follow(session, &prepared, &found).await?;
                }
                Ok(found)
            }
            .boxed()
        });
        transaction.await
    }
}
