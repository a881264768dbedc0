//! Effects for operators: what is open, what follows from their decisions, and what may be forgotten.

use std::collections::HashSet;
use std::time::Duration;

use consign_core::effect::{Ending, Fingerprint};
use consign_core::event::{Event, EventId};
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::follow_up::Detail;
use super::tables::{Known, Table, Tables};
use super::{EffectRecords, InDoubtRecord, ResultRecord, ending};
use crate::audit;
use crate::database::{Backend, Purpose};
use crate::failure::migrated;
use crate::introspection::look;
use crate::mapping::{Identifier, OutboxMapping};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::record::Audit;
use crate::record::draft::AuditDraft;
use crate::session::{Bind, Row, Session, query};
use crate::settling::{count, micros};
use crate::sql::{DOUBT_SELECT, EFFECT_COUNT, EVENTS_STANDING, RESULT_PAGE, RESULT_RESOLVE, RESULT_SELECT};
use crate::statement::{LIST_MAX, padded};
use crate::text::{ListText, Text};
use crate::unit::UnitError;

/// The effects at one destination that are not in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenEffects {
    /// How many may or may not have been done. Those of which a copy is under way do not count.
    pub doubtful: u64,
    /// How many were done twice, and nobody has dealt with that.
    pub doubled: u64,
    /// The oldest of the doubtful.
    pub doubts: Vec<InDoubtRecord>,
    /// The newest of those done twice.
    pub doubles: Vec<ResultRecord>,
}

impl<D: Backend> Outbox<D> {
    /// What is recorded of the effects of these events.
    ///
    /// # Errors
    /// The database cannot be reached, or lacks the tables.
    pub async fn effects(&self, ids: &[EventId]) -> Result<EffectRecords, StoreError> {
        Ok(self.known(ids.to_vec()).await?.records)
    }

    /// What is recorded of this event's effect, without a confirmed result that another request left under the same id.
    ///
    /// # Errors
    /// As [`Outbox::effects`].
    pub async fn effects_of(&self, event: &Event) -> Result<EffectRecords, StoreError> {
        let (mut known, prepared) = (self.known(vec![event.id.clone()]).await?, self.prepared().await?);
        if known.result_conflict(event.id.as_str(), &Fingerprint::new(event, false), &prepared).is_some() {
            known.records.results.clear();
        }
        Ok(known.records)
    }

    /// True when both effect tables are keyed by outbox and id and keep digests; `consign migrate` brings them there.
    ///
    /// # Errors
    /// The database cannot be reached.
    pub async fn effect_tables_are_current(&self) -> Result<bool, StoreError> {
        self.store()
            .read(|session| async { Ok(super::tables::migration(session).await?.is_empty()) }.boxed())
            .await
    }

    async fn known(&self, ids: Vec<EventId>) -> Result<Known, StoreError> {
        let prepared = self.prepared().await?;
        let reading = self.store().read(move |session| {
            async move {
                let tables = Tables::of(session, &prepared).await?;
                tables.read(session, &texts(&ids), false).await.map_err(migrated)
            }
            .boxed()
        });
        reading.await
    }

    /// Counts the effects that were done twice or have been in doubt for longer than `grace`, and names up to `limit` of each.
    ///
    /// # Errors
    /// As [`Outbox::effects`].
    pub async fn open_effects(
        &self,
        destination: &str,
        grace: Duration,
        limit: u32,
    ) -> Result<OpenEffects, StoreError> {
        let (outbox, ago) = (self.mapping().table().as_str(), || Bind::Before(micros(grace)));
        let listed = |file| {
            query(&Text::own_where(self.dialect(), file, [("listed", true), ("by_destination", true)]))
        };
        let counts = listed(EFFECT_COUNT).bind(ago()).bind_all([outbox, destination, outbox, destination]);
        let read = |row: &Row| Ok((count(row.get("doubtful")?), count(row.get("doubled")?)));
        let (doubtful, doubled) = self.store().list(counts, read).await?.pop().unwrap_or_default();
        let mut open = OpenEffects { doubtful, doubled, ..OpenEffects::default() };
        if limit > 0 {
            let doubts = listed(DOUBT_SELECT).bind(outbox).bind(destination).bind(ago()).bind(limit);
            open.doubts = self.store().list(doubts, InDoubtRecord::read).await?;
            let doubles = listed(RESULT_SELECT).bind(outbox).bind(true).bind(destination).bind(limit);
            open.doubles = self.store().list(doubles, ResultRecord::read).await?;
        }
        Ok(open)
    }

    /// The newest results that need nobody.
    ///
    /// # Errors
    /// As [`Outbox::effects`].
    pub async fn latest_results(&self, limit: u32) -> Result<Vec<ResultRecord>, StoreError> {
        let select = query(&Text::own_where(self.dialect(), RESULT_SELECT, [("listed", true)]));
        self.store()
            .list(select.bind(self.mapping().table().as_str()).bind(false).bind(limit), ResultRecord::read)
            .await
    }

    /// Notes that somebody has dealt with an effect that was done twice. False when there is none that waits for that.
    ///
    /// # Errors
    /// As [`Outbox::effects`].
    pub async fn resolve_double(&self, id: &EventId, audit: &Audit) -> Result<bool, StoreError> {
        let update =
            query(&Text::own(self.dialect(), RESULT_RESOLVE)).bind(id).bind(self.mapping().table().as_str());
        let line = AuditDraft::new(audit, "event_double_resolve", id.as_str());
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let changed = update.execute(session).await.map_err(migrated)? == 1;
                if changed {
                    audit::insert(session, &line).await?;
                }
                Ok(changed)
            }
            .boxed()
        });
        unit.await
    }

    /// Deletes some results from before the date whose events are gone: while an event is there, its result is what keeps a
    /// replay from repeating the effect. True when there may be more.
    pub(crate) async fn purge_results(&self, before: &str) -> Result<bool, StoreError> {
        let (prepared, before) = (self.prepared().await?, before.to_owned());
        if !self.store().read(|session| are_kept(session).boxed()).await? {
            return Ok(false);
        }
        self.store()
            .transact(Purpose::General, move |session| {
                async move { purge(session, &prepared, &before).await }.boxed()
            })
            .await
    }
}

async fn purge(session: &mut Session<'_>, prepared: &Prepared, before: &str) -> Result<bool, UnitError> {
    let Prepared { names, shape, ids, .. } = prepared;
    let standing =
        ListText::with_words(session.dialect(), EVENTS_STANDING, names, shape, [("unlocked", true)]);
    let mut skipped = 0;
    loop {
        let page = query(&session.own(RESULT_PAGE)).bind(names[OutboxMapping::TABLE].as_str()).bind(before);
        let page = page.bind(LIST_MAX as u64).bind(skipped).fetch_all(session).await?;
        let old: Vec<String> = page.iter().map(|row| row.get(0)).collect::<Result<_, _>>()?;
        if old.is_empty() {
            return Ok(false);
        }
        let select =
            query(standing.sized(old.len())).bind_all(ids.bind_all(padded(&old).map(String::as_str)));
        let there = select.fetch_all(session).await?;
        let there: HashSet<String> =
            there.iter().map(|row| ids.read(row, "event_id")).collect::<Result<_, _>>()?;
        let gone: Vec<&str> = old.iter().filter(|id| !there.contains(*id)).map(String::as_str).collect();
        if !gone.is_empty() {
            Tables::of(session, prepared).await?.delete(session, Table::Results, &gone).await?;
            return Ok(true);
        }
        skipped += old.len() as u64;
    }
}

async fn are_kept(session: &mut Session<'_>) -> Result<bool, UnitError> {
    look::exists(session, &Identifier::table("consign_effect_result").expect("a constant name")).await
}

fn texts(ids: &[EventId]) -> Vec<&str> {
    ids.iter().map(EventId::as_str).collect()
}

/// What a decision about events means for their effects.
pub(crate) enum Sequel {
    /// Nobody wants to know any more.
    Discarded,
    Renewed,
    Resolved(Box<Ending>),
}

impl Sequel {
    /// In the decision's transaction, for the events that it changed.
    pub(crate) async fn follow(
        &self,
        session: &mut Session<'_>,
        prepared: &Prepared,
        changed: &[EventId],
    ) -> Result<(), UnitError> {
        let ids = texts(changed);
        let tables = Tables::of(session, prepared).await?;
        match self {
            Self::Resolved(ending) if !ids.is_empty() => {
                ending::record(session, tables, &[ending], Detail::Full).await.map_err(migrated)?;
            }
            Self::Discarded if are_kept(session).await? => {
                tables.delete(session, Table::Doubts, &ids).await?;
            }
            Self::Resolved(_) | Self::Discarded => {}
            Self::Renewed => {
                if !tables.read(session, &ids, true).await.map_err(migrated)?.others.is_empty() {
                    tables.allow_shared_ids(session).await?;
                }
                for id in ids {
                    tables.renew(session, id).await?;
                }
            }
        }
        Ok(())
    }
}
