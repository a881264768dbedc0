//! Decisions about many events at once: each call is one transaction with its lines of the audit.

use consign_core::effect::Ending;
use consign_core::event::EventId;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::audit;
use crate::database::{Backend, Purpose};
use crate::effect::Sequel;
use crate::ids::Ids;
use crate::outbox::Outbox;
use crate::record::Audit;
use crate::record::draft::AuditDraft;
use crate::session::{Session, query};
use crate::sql::{DEAD_EVENT_REQUEUE, EVENT_DISCARD, EVENT_REPLAY, EVENT_RESOLVE, EVENTS_STANDING, File};
use crate::statement::{lists, padded};
use crate::text::ListText;
use crate::unit::UnitError;

/// What is decided: whose status it needs, what happens, and its word in the audit.
#[derive(Clone, Copy)]
struct Decision {
    standing: &'static str,
    file: File,
    action: &'static str,
}

const REQUEUE: Decision = Decision { standing: "dead", file: DEAD_EVENT_REQUEUE, action: "event_requeue" };
const DISCARD: Decision =
    Decision { standing: "waiting_or_dead", file: EVENT_DISCARD, action: "event_discard" };
const RENEW: Decision = Decision { action: "event_new_effect", ..REQUEUE };
const RESOLVE: Decision = Decision { standing: "dead", file: EVENT_RESOLVE, action: "event_resolve" };
const REPLAY: Decision = Decision { standing: "sent", file: EVENT_REPLAY, action: "event_replay" };

impl<D: Backend> Outbox<D> {
    /// Gives dead events another life: due now, with all their attempts. Gives those that were dead.
    ///
    /// # Errors
    /// The database cannot be reached, or refuses: nothing is changed.
    pub async fn requeue_dead(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.decide(ids, REQUEUE, None, audit).await
    }

    /// Puts waiting or dead events aside for good. Gives those that were either.
    ///
    /// # Errors
    /// The database cannot be reached, or refuses: nothing is changed.
    pub async fn discard(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.decide(ids, DISCARD, Some(Sequel::Discarded), audit).await
    }

    /// Lets the relays publish sent events again under the same event ids. Gives those that were sent.
    ///
    /// # Errors
    /// The database cannot be reached, or refuses: nothing is changed.
    pub async fn replay(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.decide(ids, REPLAY, None, audit).await
    }

    /// Requeues dead events as new effects: each leaves under a new key, whatever came of its copies before.
    ///
    /// # Errors
    /// The database cannot be reached, or refuses: nothing is changed.
    pub async fn renew_effects(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        self.decide(ids, RENEW, Some(Sequel::Renewed), audit).await
    }

    /// Makes a dead event SENT with the answer that somebody got from its provider, and appends its follow-up event. False when it is
    /// not dead.
    ///
    /// # Errors
    /// The database cannot be reached, or refuses: nothing is changed.
    pub async fn resolve_effect(&self, ending: Ending, audit: &Audit) -> Result<bool, StoreError> {
        let ids = [ending.event.id.clone()];
        Ok(!self.decide(&ids, RESOLVE, Some(Sequel::Resolved(Box::new(ending))), audit).await?.is_empty())
    }

    async fn decide(
        &self,
        ids: &[EventId],
        decision: Decision,
        sequel: Option<Sequel>,
        audit: &Audit,
    ) -> Result<Vec<EventId>, StoreError> {
        let (dialect, names, prepared) = (self.dialect(), self.mapping().names(), self.prepared().await?);
        let shape = &prepared.shape;
        let standing =
            ListText::with_words(dialect, EVENTS_STANDING, names, shape, [(decision.standing, true)]);
        let words = prepared.update_words().chain([prepared.log.moved_word()]);
        let update = ListText::with_words(dialect, decision.file, names, shape, words);
        let (audit, mut ids) = (audit.clone(), ids.to_vec());
        // Rows are changed in key order, as everywhere.
        ids.sort_unstable_by(|one, other| one.as_str().cmp(other.as_str()));
        ids.dedup();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let mut decided = Vec::with_capacity(ids.len());
                for list in lists(&ids) {
                    let found = lock(session, &prepared.ids, &standing, list).await?;
                    if found.is_empty() {
                        continue;
                    }
                    if decision.action == REPLAY.action {
                        prepared.log.replayed(session, &found).await?;
                    }
                    change(session, &prepared.ids, &update, &found).await?;
                    let drafts = found.iter().map(|id| AuditDraft::new(&audit, decision.action, id.as_str()));
                    audit::insert_all(session, &drafts.collect::<Vec<_>>()).await?;
                    if let Some(sequel) = &sequel {
                        sequel.follow(session, &prepared, &found).await?;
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

/// Locks those of the list that stand where the decision needs them.
async fn lock(
    session: &mut Session<'_>,
    names: &Ids,
    standing: &ListText,
    list: &[EventId],
) -> Result<Vec<EventId>, UnitError> {
    let select =
        query(standing.sized(list.len())).bind_all(names.bind_all(padded(list).map(EventId::as_str)));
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
        return Err(
            StoreError::Mismatch(format!("a decision changed {changed} rows instead of {wanted}")).into()
        );
    }
    Ok(())
}
