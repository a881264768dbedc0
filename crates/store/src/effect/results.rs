//! Records HTTP call results, follow-up events and duplicate executions in the settle's transaction.

use std::sync::Arc;

use consign_core::effect::{Ending, Fingerprint, Verdict};
use consign_core::event::NewEvent;
use consign_core::ports::StoreError;
use consign_core::settle::{SettleBatch, Settled, Transition};

use super::follow_up::Detail;
use super::tables::{Table, Tables};
use super::{EffectRecords, bind_answer, name};
use crate::driver::session::{Bind, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::append::Appending;
use crate::outbox::prepared::Prepared;
use crate::outbox::settling::micros;
use crate::sql::{EFFECT_DOUBLE, IN_DOUBT_LATE_RESPONSE, RESULT_INSERT};
use crate::statement::packet;
use crate::table::append::AppendError;

/// The provider responses in a batch, each with its index and whether it finishes its event.
#[derive(Debug)]
pub(crate) struct Endings(Vec<(usize, Arc<Ending>, bool)>, Detail);

impl Endings {
    pub(crate) fn of(batch: &SettleBatch, detail: Detail) -> Self {
        let answered = batch.settlements.iter().enumerate().filter_map(|(place, settlement)| {
            let ending = settlement.ending()?;
            let ends = matches!(
                (settlement.to(), ending.answer.verdict),
                (Transition::Sent(_), Verdict::Confirmed) | (Transition::Dead { .. }, Verdict::Rejected)
            );
            Some((place, detail.recorded(ending), ends))
        });
        Self(answered.collect(), detail)
    }

    /// Records the responses after the outbox rows were updated. A fenced relay writes no result and no
    /// follow-up event; it only saves the response in the in-doubt record.
    pub(crate) async fn settled(
        &self,
        session: &mut Session<'_>,
        prepared: &Prepared,
        answers: &[Settled],
    ) -> Result<(), UnitError> {
        if self.0.is_empty() {
            return Ok(());
        }
        let (tables, mut ended) = (Tables::of(session, prepared).await?, Vec::new());
        for (place, ending, ends) in &self.0 {
            if *ends && answers[*place] == Settled::Applied {
                ended.push(&**ending);
            } else {
                save_response(session, tables, ending).await?;
            }
        }
        ended.sort_by_key(|ending| &ending.event.id);
        record(session, tables, &ended, self.1).await
    }
}

/// Saves a response for the relay that claims the event next, and checks it for a duplicate execution.
pub(super) async fn save_response(
    session: &mut Session<'_>,
    tables: Tables<'_>,
    ending: &Ending,
) -> Result<(), sqlx::Error> {
    if ending.conclusive {
        bind_answer(query(&session.own_where(IN_DOUBT_LATE_RESPONSE, tables.word())), &ending.answer)
            .bind(&ending.event.id)
            .bind(tables.outbox)
            .bind_all(digest(tables, ending))
            .execute(session)
            .await?;
        for table in Table::BOTH {
            compare(session, tables, table, ending, ending.answer.done_as()).await?;
        }
    }
    Ok(())
}

fn digest(tables: Tables<'_>, ending: &Ending) -> Option<String> {
    tables.migrated.then(|| Fingerprint::new(&ending.event, ending.harmless).digest)
}

/// Flags a duplicate execution if `reference` differs from the recorded reference.
async fn compare(
    session: &mut Session<'_>,
    tables: Tables<'_>,
    table: Table,
    ending: &Ending,
    reference: Option<&str>,
) -> Result<(), sqlx::Error> {
    let Some(reference) = reference.map(name).filter(|_| !ending.harmless) else { return Ok(()) };
    let Ending { event, destination, .. } = ending;
    let update = query(&session.own_where(EFFECT_DOUBLE, table.word()))
        .bind(reference)
        .bind(&event.id)
        .bind(tables.outbox)
        .bind(reference);
    if update.execute(session).await? > 0 {
        tracing::error!(
            event_id = %event.id, %destination, reference,
            "the provider executed the same HTTP call twice: run `consign effects list`"
        );
    }
    Ok(())
}

/// Records the results of the events that this transaction finished.
pub(super) async fn record(
    session: &mut Session<'_>,
    tables: Tables<'_>,
    endings: &[&Ending],
    detail: Detail,
) -> Result<(), UnitError> {
    let ids: Vec<&str> = endings.iter().map(|ending| ending.event.id.as_str()).collect();
    let known = tables.read(session, &ids, true).await?.records;
    let (mut new, mut replaced, mut cleared, mut follow_ups) =
        (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for (&ending, &id) in endings.iter().zip(&ids) {
        if ending.conclusive || known.doubt(id).is_none() {
            cleared.push(id);
        }
        if known.done(id).is_some() {
            compare(session, tables, Table::Results, ending, ending.answer.done_as()).await?;
            continue;
        }
        let rejected = known.results.get(id).map(|result| &result.answer);
        if !rejected
            .is_some_and(|before| before.verdict == ending.answer.verdict && before.follow_up.is_some())
        {
            follow_ups.extend(detail.follow_up(ending, &tables.prepared.shape.columns["payload"]));
        }
        replaced.extend(rejected.map(|_| id));
        new.push(ending);
    }
    tables.delete(session, Table::Results, &replaced).await?;
    insert(session, tables, &new, &known).await?;
    for ending in new {
        let Some(record) = known.doubts.get(ending.event.id.as_str()) else { continue };
        let heard = record.doubt.as_ref().and_then(|doubt| doubt.heard.as_ref()?.done_as());
        for late in [heard, record.second_reference.as_deref()] {
            compare(session, tables, Table::Results, ending, late).await?;
        }
    }
    tables.delete(session, Table::InDoubt, &cleared).await?;
    append(session, tables.prepared, follow_ups).await
}

async fn insert(
    session: &mut Session<'_>,
    tables: Tables<'_>,
    endings: &[&Ending],
    known: &EffectRecords,
) -> Result<(), sqlx::Error> {
    const REST_BYTES: usize = 400;
    for rows in
        packet::pieces(endings, |rest| packet::rows(rest, |ending| REST_BYTES + ending.answer.body.len()))
    {
        let insert = rows.iter().fold(
            query(&session.own_list_where(RESULT_INSERT, rows.len(), tables.word())),
            |insert, ending| {
                let insert = insert
                    .bind(&ending.event.id)
                    .bind(tables.outbox)
                    .bind(ending.destination.as_str())
                    .bind(&ending.key);
                let left =
                    known.doubt(ending.event.id.as_str()).map(|doubt| Bind::Before(micros(doubt.since)));
                bind_answer(insert, &ending.answer).bind_all(digest(tables, ending)).bind(left)
            },
        );
        insert.execute(session).await?;
    }
    Ok(())
}

async fn append(
    session: &mut Session<'_>,
    prepared: &Prepared,
    mut events: Vec<NewEvent>,
) -> Result<(), UnitError> {
    for event in &mut events {
        event.id = event.id.take().and_then(|uuid| prepared.ids.of_uuid(&uuid));
    }
    let alone = events.len() == 1;
    match (Appending { prepared }).run(session, events).await {
        Ok(_) => Ok(()),
        Err(AppendError::Duplicate(_)) if alone => Ok(()),
        Err(AppendError::Store(error @ (StoreError::Unavailable(_) | StoreError::Contended(_)))) => {
            Err(error.into())
        }
        // Report a data error, so that the relay settles the other events and keeps this response.
        Err(error) => Err(StoreError::Data(format!("cannot append the follow-up event: {error}")).into()),
    }
}
