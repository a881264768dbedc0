//! The transaction before an HTTP call. It records the call as in doubt, and checks that earlier records with
//! the same event id belong to the same request.
//!
//! Usually the id is new, or its records come from an earlier attempt at the same call. It may also have been
//! reused, by another outbox or for a request with a different [`Fingerprint`]. The idempotency key derives
//! from the id, so the provider would take such a call for a duplicate. It therefore gets a new key, or is
//! refused with an [`IdConflict`].

use consign_core::effect::{Fingerprint, IdConflict, OutgoingCall, Past};
use consign_core::ports::StoreError;
use consign_failpoint as failpoint;

use super::EffectRecords;
use super::tables::{CallTable, CallTables, RequestOrigin, StoredCalls};
use crate::driver::catalog;
use crate::driver::failure::with_migration_advice;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::prepared::Prepared;
use crate::sql::{EFFECT_SAME_OUTBOX, IN_DOUBT_ADOPT, IN_DOUBT_INSERT, RESULT_ADOPT};
use crate::table::mapping::{Identifier, OutboxMapping};
use crate::table::numbers::micros;

/// A call about to start. Without a fingerprint, any record with its outbox and event id counts as a match.
#[derive(Clone, Debug)]
pub(super) struct StartingCall {
    /// The attempt: its event id, destination, token and time limit.
    pub outgoing: OutgoingCall,
    /// Identifies the request's content.
    pub request: Option<Fingerprint>,
}

/// The call's idempotency key and history, or the id conflict that forbids the call.
pub(super) type CallHistory = Result<(String, Past), IdConflict>;

/// Records the calls, which are sorted by id, as in doubt and returns one result per call, in order.
pub(super) async fn record_calls(
    session: &mut Session<'_>,
    prepared: &Prepared,
    calls: &[StartingCall],
) -> Result<Vec<CallHistory>, UnitError> {
    let tables = CallTables::of(session, prepared).await?;
    insert(session, tables, calls).await.map_err(with_migration_advice)?;
    // If two outboxes use the same id concurrently, the locks ensure that at least one sees the other's record.
    let ids: Vec<&str> = calls.iter().map(StartingCall::id).collect();
    let known = tables.read(session, &ids, true).await.map_err(with_migration_advice)?;
    failpoint::pass("effect.before_doubt");
    let mut histories = Vec::with_capacity(calls.len());
    for call in calls {
        let is_shared = known.others.contains_key(call.id());
        histories.push(
            if is_shared || call.conflict(&known, tables).is_some() || call.was_corrected(&known) {
                record_call_with_reused_id(session, tables, call).await?
            } else {
                Ok(read_call_history(&known.records, &call.outgoing)?)
            },
        );
    }
    Ok(histories)
}

/// Inserts an in-doubt record for each call that has none.
pub(super) async fn insert(
    session: &mut Session<'_>,
    tables: CallTables<'_>,
    calls: &[StartingCall],
) -> Result<(), sqlx::Error> {
    // An upsert cannot change a row twice, and only the first call with an id would be recorded anyway.
    let distinct_calls = || calls.chunk_by(|one, other| one.id() == other.id()).map(|same| &same[0]);
    let insert = tables
        .query(session, IN_DOUBT_INSERT)
        .list("id", distinct_calls().map(StartingCall::id))
        .list("destination", distinct_calls().map(|call| call.outgoing.destination.as_str()))
        .list("token", distinct_calls().map(|call| &call.outgoing.token))
        .list("within", distinct_calls().map(|call| micros(call.outgoing.within)))
        .list("digest", distinct_calls().map(|call| call.request.as_ref().map(|request| &request.digest)));
    insert.execute(session).await.map(drop)
}

/// Inserts an in-doubt record for the call unless one exists, and reads all records with its event id.
async fn insert_and_read(
    session: &mut Session<'_>,
    tables: CallTables<'_>,
    call: &StartingCall,
) -> Result<StoredCalls, sqlx::Error> {
    insert(session, tables, std::slice::from_ref(call)).await?;
    tables.read(session, &[call.id()], false).await
}

/// Handles a call whose id has records of another outbox or of another request. The call is refused, gets a
/// new idempotency key, or continues with the records that it has.
async fn record_call_with_reused_id(
    session: &mut Session<'_>,
    tables: CallTables<'_>,
    call: &StartingCall,
) -> Result<CallHistory, UnitError> {
    let id = call.id();
    let mut known = insert_and_read(session, tables, call).await?;
    // The "other outbox" may be this one under an earlier name.
    if call.is_first(&known) && adopt(session, tables, call, &known).await? {
        known = insert_and_read(session, tables, call).await?;
    }

    let is_shared = known.others.contains_key(id);
    let conflict = call.conflict(&known, tables);
    // The key derives from the id, so the provider would treat this call as a duplicate of the other request.
    let needs_new_key =
        conflict.is_some() || call.was_corrected(&known) || is_shared && call.is_first(&known);

    // A conflict within this outbox refuses the call unless a duplicate is harmless.
    if let Some(conflict) = conflict
        && call.request.as_ref().is_some_and(|request| !request.harmless)
    {
        // No request will be sent, so remove the record that this attempt inserted.
        if call.inserted_in_doubt_record(&known) {
            tables.delete(session, CallTable::InDoubt, &[id]).await?;
        }
        return Ok(Err(conflict));
    }

    // The insert added no record, because a unique index on the id still holds the other outbox's.
    if is_shared && !known.records.doubts.contains_key(id) {
        tables.allow_shared_ids(session).await?;
    }
    if needs_new_key {
        tables.renew(session, id).await?;
    }

    // The steps above may have removed or prevented this call's record, so insert it again.
    Ok(Ok(read_call_history(&insert_and_read(session, tables, call).await?.records, &call.outgoing)?))
}

/// Takes over the records that this outbox wrote under a former name, so that they keep protecting their
/// event. Returns whether there were any.
async fn adopt(
    session: &mut Session<'_>,
    tables: CallTables<'_>,
    call: &StartingCall,
    known: &StoredCalls,
) -> Result<bool, UnitError> {
    for other in known.others.get(call.id()).into_iter().flatten() {
        if is_former_name(session, tables, call, other).await? {
            tables.delete(session, CallTable::InDoubt, &[call.id()]).await?;
            for file in [IN_DOUBT_ADOPT, RESULT_ADOPT] {
                let update = tables.query(session, file).set("id", call.id()).set("former", &other.outbox);
                update.execute(session).await?;
            }
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether the record names this table in another spelling, or a table that was renamed away.
async fn is_former_name(
    session: &mut Session<'_>,
    tables: CallTables<'_>,
    call: &StartingCall,
    record: &RequestOrigin,
) -> Result<bool, UnitError> {
    let Ok(recorded_table) = Identifier::table(&record.outbox) else { return Ok(false) };
    let own = &tables.prepared.names[OutboxMapping::TABLE];
    if recorded_table.local().eq_ignore_ascii_case(own.local()) {
        let quote = session.dialect().quote;
        let select = query(&session.own(EFFECT_SAME_OUTBOX))
            .set("schema", recorded_table.schema())
            .set("own_schema", own.schema())
            .set("table", recorded_table.quoted(quote))
            .set("own_table", own.quoted(quote));
        if select.fetch_one(session).await?.get("same")? {
            return Ok(true);
        }
    }
    // A table that this account cannot see also appears to be missing, so the record must match the call too.
    let matches_call = record.destination == call.outgoing.destination.as_str()
        && !call.request.as_ref().is_some_and(|request| record.differs_from(request));
    Ok(matches_call && !catalog::exists(session, &recorded_table).await?)
}

impl StartingCall {
    fn id(&self) -> &str {
        self.outgoing.id.as_str()
    }

    /// Returns whether the in-doubt record was inserted for this attempt, and not for an earlier one.
    fn inserted_in_doubt_record(&self, known: &StoredCalls) -> bool {
        let doubt = known.records.doubts.get(self.id()).and_then(|record| record.doubt.as_ref());
        doubt.is_some_and(|doubt| doubt.token == self.outgoing.token)
    }

    /// Returns whether the event id has no result, earlier in-doubt call or assigned key in this outbox.
    fn is_first(&self, known: &StoredCalls) -> bool {
        let doubt = known.records.doubts.get(self.id());
        !known.records.results.contains_key(self.id())
            && doubt.is_none_or(|doubt| doubt.key.is_none() && self.inserted_in_doubt_record(known))
    }

    /// Returns the conflict if a result or an in-doubt record with this id belongs to a different request.
    fn conflict(&self, known: &StoredCalls, tables: CallTables<'_>) -> Option<IdConflict> {
        let request = self.request.as_ref()?;
        let of_result = known.result_conflict(self.id(), request, tables.prepared);
        // An edited push keeps the key of its in-doubt call, because the handler may already have applied that
        // call.
        let keeps_key = request.is_push && request.harmless;
        of_result.or_else(|| known.doubt_conflict(self.id(), request).filter(|_| !keeps_key))
    }

    /// Returns whether the request was corrected after a rejection: the provider rejected a different request with
    /// this id, and no earlier call is in doubt.
    fn was_corrected(&self, known: &StoredCalls) -> bool {
        self.inserted_in_doubt_record(known)
            && self.request.as_ref().is_some_and(|request| known.rejected_another(self.id(), request))
    }
}

/// Returns the idempotency key, and whether an earlier attempt succeeded or is still in doubt.
fn read_call_history(records: &EffectRecords, outgoing: &OutgoingCall) -> Result<(String, Past), StoreError> {
    let id = outgoing.id.as_str();
    let destination = outgoing.destination.as_str();
    let past = match (records.done(id), records.doubt(id)) {
        (Some(result), _) if result.destination == destination => {
            Past::Done(result.answer.clone(), result.since)
        }
        // Another destination confirmed the call, so this provider has never seen its idempotency key. The maximum
        // age makes the key count as expired.
        (Some(result), _) => Past::Done(result.answer.clone(), std::time::Duration::MAX),
        (None, Some(doubt)) if doubt.token == outgoing.token => Past::Clear,
        (None, Some(doubt)) => Past::Doubted(doubt.clone()),
        (None, None) => {
            return Err(StoreError::Mismatch(format!(
                "the in-doubt record of event {id:?} was inserted but cannot be read back"
            )));
        }
    };
    Ok((records.key(&outgoing.id), past))
}
