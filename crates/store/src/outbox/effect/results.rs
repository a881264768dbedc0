//! Records the provider's responses to HTTP calls, in the transaction that settles their events.
//!
//! A response that makes its event SENT or DEAD is stored as the call's *result*, which replaces the in-doubt
//! record. Its follow-up event, which tells the application about the result, is appended to the outbox. Any
//! other response is only saved in the in-doubt record, and only if it is *conclusive*: it also covers all
//! earlier calls. An `Ending` is a response together with its event.
//!
//! A response may carry the provider's *reference*, such as a payment id. Two different references for one
//! event show that the provider executed the call twice.

use std::sync::Arc;

use consign_core::effect::{Ending, Fingerprint, LearntBy, Verdict};
use consign_core::event::NewEvent;
use consign_core::ports::StoreError;
use consign_core::settle::{Settled, Transition};

use super::follow_up::Detail;
use super::tables::{CallTable, CallTables};
use super::{EffectRecords, bind_answers, bind_provider_id, cut_provider_id};
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::outbox::append::Appending;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::settling::BatchSelection;
use crate::sql::{IN_DOUBT_DOUBLE, IN_DOUBT_LATE_RESPONSE, RESULT_DOUBLE, RESULT_INSERT};
use crate::table::append::AppendError;
use crate::table::numbers::micros;

/// The provider responses in a batch of settlements.
#[derive(Debug)]
pub(crate) struct Endings {
    responses: Vec<CallResponse>,
    detail: Detail,
}

#[derive(Debug)]
struct CallResponse {
    /// The index of its settlement in the batch.
    index: usize,
    ending: Arc<Ending>,
    /// Whether the response makes its event SENT or DEAD.
    is_final: bool,
}

impl Endings {
    pub(crate) fn of(batch: &BatchSelection<'_>, detail: Detail) -> Self {
        let answered = batch.settlements.iter().enumerate().filter_map(|(index, settlement)| {
            let ending = settlement.ending()?;
            let is_final = matches!(
                (settlement.to(), ending.answer.verdict),
                (Transition::Sent(_), Verdict::Confirmed) | (Transition::Dead { .. }, Verdict::Rejected)
            );
            Some(CallResponse { index, ending: detail.response_to_store(ending), is_final })
        });
        Self { responses: answered.collect(), detail }
    }

    /// Records the responses after the outbox rows were updated. A fenced relay writes no result and no
    /// follow-up event; it only saves the response in the in-doubt record.
    pub(crate) async fn record_responses(
        &self,
        session: &mut Session<'_>,
        prepared: &Prepared,
        settled: &[Settled],
    ) -> Result<(), UnitError> {
        if self.responses.is_empty() {
            return Ok(());
        }
        let tables = CallTables::of(session, prepared).await?;
        let mut ended = Vec::new();
        for CallResponse { index, ending, is_final } in &self.responses {
            if *is_final && settled[*index] == Settled::Applied {
                ended.push(&**ending);
            } else {
                save_response(session, tables, ending).await?;
            }
        }
        ended.sort_by_key(|ending| &ending.event.id);
        record(session, tables, &ended, self.detail).await
    }
}

/// Saves a response for the relay that claims the event next, and checks it for a duplicate execution.
pub(super) async fn save_response(
    session: &mut Session<'_>,
    tables: CallTables<'_>,
    ending: &Ending,
) -> Result<(), sqlx::Error> {
    if ending.conclusive {
        let update = tables
            .query(session, IN_DOUBT_LATE_RESPONSE)
            .set("id", &ending.event.id)
            .set("digest", digest(ending));
        bind_answers(update, &std::iter::once(&ending.answer)).execute(session).await?;
        for table in CallTable::BOTH {
            flag_if_duplicate(session, tables, table, ending, ending.answer.done_as()).await?;
        }
    }
    Ok(())
}

fn digest(ending: &Ending) -> String {
    Fingerprint::new(&ending.event, ending.harmless).digest
}

/// Flags a duplicate execution if `reference` differs from the recorded one, unless duplicates are harmless.
/// Callers take it from `Answer::done_as`, which returns only the reference of a confirmed call.
async fn flag_if_duplicate(
    session: &mut Session<'_>,
    tables: CallTables<'_>,
    table: CallTable,
    ending: &Ending,
    reference: Option<&str>,
) -> Result<(), sqlx::Error> {
    let Some(reference) = reference.filter(|_| !ending.harmless) else { return Ok(()) };
    let Ending { event, destination, .. } = ending;
    let file = if table == CallTable::InDoubt { IN_DOUBT_DOUBLE } else { RESULT_DOUBLE };
    let update =
        tables.query(session, file).set("id", &event.id).set("reference", bind_provider_id(reference));
    if update.execute(session).await? > 0 {
        tracing::error!(
            event_id = %event.id, %destination, reference = cut_provider_id(reference),
            "the provider executed the same HTTP call twice: run `consign calls list`"
        );
    }
    Ok(())
}

/// Records the results of the events that this transaction finished, deletes their in-doubt records, and
/// appends their follow-up events.
pub(super) async fn record(
    session: &mut Session<'_>,
    tables: CallTables<'_>,
    endings: &[&Ending],
    detail: Detail,
) -> Result<(), UnitError> {
    let ids: Vec<&str> = endings.iter().map(|ending| ending.event.id.as_str()).collect();
    let locked = true;
    let known = tables.read(session, &ids, locked).await?.records;

    let mut new_results = Vec::new();
    let mut replaced_results = Vec::new();
    let mut resolved_doubts = Vec::new();
    let mut follow_ups = Vec::new();
    for (&ending, &id) in endings.iter().zip(&ids) {
        // Delete the in-doubt record, unless the response is inconclusive and an earlier call may have taken
        // effect. A record can exist without such a call, for example to hold an assigned key. `doubt` is then
        // `None`.
        if known.doubts.contains_key(id) && (ending.conclusive || known.doubt(id).is_none()) {
            resolved_doubts.push(id);
        }

        // An earlier success remains the result, unless the replay of a push has named another marker.
        if let Some(earlier) = known.done(id) {
            if ending.harmless
                && ending.answer.marker_key().is_some_and(|key| Some(key) != earlier.answer.marker_key())
            {
                replaced_results.push(id);
                new_results.push(ending);
            }
            flag_if_duplicate(session, tables, CallTable::Results, ending, ending.answer.done_as()).await?;
            continue;
        }

        // An earlier rejection is replaced. Its follow-up event is not repeated for the same verdict.
        let rejected = known.results.get(id).map(|result| &result.answer);
        if !rejected
            .is_some_and(|before| before.verdict == ending.answer.verdict && before.follow_up.is_some())
        {
            follow_ups.extend(detail.follow_up(ending, &tables.prepared.shape.columns["payload"]));
        }
        replaced_results.extend(rejected.map(|_| id));
        new_results.push(ending);
    }

    tables.delete(session, CallTable::Results, &replaced_results).await?;
    insert_results(session, tables, &new_results, &known).await?;

    // Compare each new result with the references that other attempts saved in the in-doubt record.
    for ending in new_results {
        let Some(record) = known.doubts.get(ending.event.id.as_str()) else { continue };
        // `heard` is a response that `save_response` has stored.
        let heard = record.doubt.as_ref().and_then(|doubt| doubt.heard.as_ref()?.done_as());
        for late in [heard, record.second_reference.as_deref()] {
            flag_if_duplicate(session, tables, CallTable::Results, ending, late).await?;
        }
    }

    tables.delete(session, CallTable::InDoubt, &resolved_doubts).await?;
    append_follow_ups(session, tables.prepared, follow_ups).await
}

async fn insert_results(
    session: &mut Session<'_>,
    tables: CallTables<'_>,
    endings: &[&Ending],
    known: &EffectRecords,
) -> Result<(), sqlx::Error> {
    // The time since the first call for the event began, in microseconds, if it is known.
    let since = |ending: &&Ending| match known.doubt(ending.event.id.as_str()) {
        Some(doubt) => Some(micros(doubt.since)),
        // A first push has no record of its start. The time of its settle still reveals a later row with the same id.
        None => (ending.harmless && ending.answer.learnt_by == LearntBy::Answer).then_some(0),
    };
    let insert = tables
        .query(session, RESULT_INSERT)
        .list("id", endings.iter().map(|ending| &ending.event.id))
        .list("destination", endings.iter().map(|ending| ending.destination.as_str()))
        .list("key", endings.iter().map(|ending| &ending.key))
        .list("digest", endings.iter().map(|ending| digest(ending)))
        .list("since", endings.iter().map(since));
    let insert = bind_answers(insert, &endings.iter().map(|ending| &ending.answer));
    insert.execute(session).await.map(drop)
}

async fn append_follow_ups(
    session: &mut Session<'_>,
    prepared: &Prepared,
    mut events: Vec<NewEvent>,
) -> Result<(), UnitError> {
    for event in &mut events {
        event.id = event.id.take().and_then(|uuid| prepared.ids.of_uuid(&uuid));
    }
    let is_only_event = events.len() == 1;
    match (Appending { prepared }).run(session, events).await {
        Ok(_) => Ok(()),
        // The id of a follow-up event is deterministic, so this one was appended before. With several events,
        // the others may be missing.
        Err(AppendError::Duplicate(_)) if is_only_event => Ok(()),
        Err(AppendError::Store(error @ (StoreError::Unavailable(_) | StoreError::Contended(_)))) => {
            Err(error.into())
        }
        // Report a data error, so that the relay settles the other events and keeps this response.
        Err(error) => Err(StoreError::Data(format!("cannot append the follow-up event: {error}")).into()),
    }
}
