//! Lists and resolves conflicts: messages that reuse a business key with different content.

use consign_core::event::REPROCESSED_HEADER;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Backend, Purpose};
use crate::driver::failure::with_migration_advice;
use crate::driver::session::{Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::inbox::message_row::MessageRow;
use crate::inbox::record::WHOLE_PAYLOAD;
use crate::inbox::{Inbox, cutoff, parking};
use crate::operators::audit;
use crate::operators::record::draft::{AuditDraft, ParkedDraft};
use crate::operators::record::{Audit, ConflictFilter, ConflictRecord, LIST_PAYLOAD_BYTES, REPROCESSING};
use crate::sql::{CONFLICT_LOCK, CONFLICT_RESOLVE, CONFLICT_SELECT, PARKED_FIND};
use crate::table::numbers::count;

impl<D: Backend> Inbox<D> {
    /// Returns the matching conflicts, newest first, with payloads truncated to [`LIST_PAYLOAD_BYTES`].
    pub async fn conflicts(&self, filter: &ConflictFilter) -> Result<Vec<ConflictRecord>, StoreError> {
        let filter = filter.clone();
        let reading = self.store().read(move |session| async move { list(session, &filter).await }.boxed());
        reading.await
    }

    /// Returns one conflict with both stored payloads.
    pub async fn conflict(&self, id: i64) -> Result<Option<ConflictRecord>, StoreError> {
        let reading = self.store().read(move |session| async move { find(session, id, false).await }.boxed());
        reading.await
    }

    /// Resolves a conflict by keeping the applied message. Returns false if it is unknown or resolved, or if its
    /// reprocessed message is still parked.
    pub async fn keep_conflict(&self, id: i64, audit: &Audit) -> Result<bool, StoreError> {
        let audit = audit.clone();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let Some(conflict) = find_undecided(session, id).await? else { return Ok(false) };
                resolve(session, &conflict, "kept", &audit, "conflict_keep").await
            }
            .boxed()
        });
        unit.await
    }

    /// Parks the rejected message for immediate processing. The transaction that applies it replaces the key's
    /// marker, and resolves the conflict. Returns false in the same cases as [`Inbox::keep_conflict`].
    ///
    /// The changes of the first message are not undone. Fails with [`StoreError::Data`] if the stored message
    /// is truncated. An error changes nothing.
    pub async fn reprocess_conflict(&self, id: i64, audit: &Audit) -> Result<bool, StoreError> {
        let audit = audit.clone();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let Some(mut conflict) = find_undecided(session, id).await? else { return Ok(false) };
                // A message older than the purge cut-off would become a dead letter, so exempt this one.
                cutoff::add_releases(session, &conflict.consumer, vec![&mut conflict.headers]).await?;
                // The consumer's guard and the id of a push recognize a deliberate second operation by this header.
                conflict.headers.retain(|(name, _)| name != REPROCESSED_HEADER);
                conflict.headers.push((REPROCESSED_HEADER.into(), "1".into()));
                let parked = ParkedDraft::reprocessed(&conflict)?;
                // A row that holds the message already would keep its own headers.
                if let Some(id) = find_parked(session, &parked).await? {
                    parking::delete(session, id).await?;
                }
                parking::insert(session, &parked).await?;
                resolve(session, &conflict, REPROCESSING, &audit, "conflict_reprocess").await
            }
            .boxed()
        });
        unit.await
    }
}

async fn list(session: &mut Session<'_>, filter: &ConflictFilter) -> Result<Vec<ConflictRecord>, UnitError> {
    let filters = [
        (Flag::CONSUMER, filter.consumer.is_some()),
        (Flag::KEY, filter.key.is_some()),
        (Flag::BEFORE_ID, filter.before_id.is_some()),
        (Flag::UNRESOLVED, filter.unresolved_only),
    ];
    let text = session.own_with_flags(CONFLICT_SELECT, filters);
    let select = query(&text).set("bytes_max", LIST_PAYLOAD_BYTES as u64).set("limit", filter.limit);
    let select =
        select.set("consumer", &filter.consumer).set("key", &filter.key).set("before_id", filter.before_id);
    let rows = select.fetch_all(session).await.map_err(with_migration_advice)?;
    Ok(rows.iter().map(decode_conflict).collect::<Result<_, _>>()?)
}

/// Reads one conflict. Set `locked` before resolving it, so that two operators cannot both do so.
async fn find(session: &mut Session<'_>, id: i64, locked: bool) -> Result<Option<ConflictRecord>, UnitError> {
    let text = if locked {
        session.own(CONFLICT_LOCK)
    } else {
        session.own_with_flags(CONFLICT_SELECT, [(Flag::ID, true)])
    };
    let select = query(&text).set("bytes_max", WHOLE_PAYLOAD).set("id", id).set("limit", 1);
    let row = select.fetch_optional(session).await.map_err(with_migration_advice)?;
    Ok(row.as_ref().map(decode_conflict).transpose()?)
}

fn decode_conflict(row: &Row) -> Result<ConflictRecord, sqlx::Error> {
    Ok(ConflictRecord {
        id: row.get("id")?,
        consumer: row.get("consumer_name")?,
        business_key: row.get("business_key")?,
        event_id: row.get("event_id")?,
        existing_event_id: row.get("existing_event_id")?,
        comparison: row.get("comparison")?,
        existing: row.get("existing")?,
        message_id: row.get("message_id")?,
        message_type: row.get("message_type")?,
        source: row.get("source")?,
        headers: parking::headers_of(row)?.0,
        payload: parking::payload_of(row)?,
        payload_bytes: count(row.get("payload_bytes")?),
        existing_payload: row.get::<Option<Vec<u8>>>("existing_payload")?.map(Into::into),
        existing_payload_bytes: row.get::<Option<i64>>("existing_payload_bytes")?.map(count),
        count: count(row.get("count")?),
        first_seen_at: row.get("first_seen_at")?,
        last_seen_at: row.get("last_seen_at")?,
        resolved_at: row.get("resolved_at")?,
        resolution: row.get("resolution")?,
    })
}

/// Locks and reads a conflict, unless it is resolved, or its reprocessed message is still parked.
async fn find_undecided(session: &mut Session<'_>, id: i64) -> Result<Option<ConflictRecord>, UnitError> {
    let Some(conflict) = find(session, id, true).await? else { return Ok(None) };
    let is_waiting = conflict.resolution.as_deref() == Some(REPROCESSING)
        && find_parked(session, &ParkedDraft::reprocessed(&conflict)?).await?.is_some();
    Ok((conflict.resolved_at.is_none() && !is_waiting).then_some(conflict))
}

/// Returns the id of the row in which the message is parked.
async fn find_parked(session: &mut Session<'_>, parked: &ParkedDraft) -> Result<Option<i64>, UnitError> {
    let row = MessageRow { select: PARKED_FIND, consumer: &parked.consumer, identity: &parked.identity };
    Ok(row.find(session).await?.map(|row| row.get("id")).transpose()?)
}

/// Records the decision and writes the audit row. Returns false if it was resolved already.
async fn resolve(
    session: &mut Session<'_>,
    conflict: &ConflictRecord,
    resolution: &'static str,
    audit: &Audit,
    action: &'static str,
) -> Result<bool, UnitError> {
    let text = session.own_with_flags(CONFLICT_RESOLVE, [(Flag::UNRESOLVED, resolution == REPROCESSING)]);
    let update = query(&text).set("resolution", resolution).set("id", conflict.id);
    if update.execute(session).await.map_err(with_migration_advice)? == 0 {
        return Ok(false);
    }
    let subject = format!("conflict {}: {} {}", conflict.id, conflict.consumer, conflict.business_key);
    audit::insert(session, &AuditDraft::new(audit, action, &subject)).await?;
    Ok(true)
}
