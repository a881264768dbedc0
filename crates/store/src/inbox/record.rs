//! Stores a consumer's conflicts and dead letters, and counts the inbox's rows for `consign status`. `conflict.rs`
//! and `dead.rs` have the operators' actions on those records.
//!
//! A *draft* is an owned copy of a record's values, ready to be stored. MySQL limits the size of a statement, its
//! *packet*, so a larger message cannot be parked, and its dead letter takes several rows.

use consign_core::ports::StoreError;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::catalog;
use crate::driver::database::Database;
use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Query, Session, query};
use crate::driver::unit::UnitError;
use crate::findings;
use crate::inbox::held::read_held_deliveries;
use crate::inbox::message_row::MessageRow;
use crate::operators::record::draft::{
    ConflictDraft, DeadDraft, MessageDraft, PAYLOAD_BYTES_MAX, part_digest,
};
use crate::operators::status::{InboxStatus, OpenDeliveries};
use crate::outbox::queries::status::{RowCounter, Totals};
use crate::sql::{
    CONFLICT_COUNT, CONFLICT_RECORD, DEAD_DELIVERY_COUNT, DEAD_DELIVERY_FIND, DEAD_DELIVERY_RECORD,
    EVENT_PAYLOAD, INBOX_OPEN, MARKER_COUNT, MARKER_PROBE, PARKED_COUNT,
};
use crate::table::introspection::TableShape;
use crate::table::mapping::{Identifier, MarkerMapping, OutboxMapping};
use crate::table::numbers::count;

/// Messages up to this size fit the packet limit of any server, so they are not checked.
const UNCHECKED_BYTES_MAX: usize = 512 * 1024;

/// Upper bound on the size of a record without its body and headers.
const OVERHEAD_BYTES_MAX: usize = 16 * 1024;

/// A payload length that selects the whole payload. It is the largest that every database accepts.
pub(super) const WHOLE_PAYLOAD: i32 = i32::MAX;

/// Records a conflict in the current transaction, with the applied event's payload if it is available.
pub(super) fn conflict<'a>(
    session: &'a mut Session<'_>,
    draft: &'a ConflictDraft,
    outbox: Option<&'a OutboxMapping>,
) -> BoxFuture<'a, Result<(), UnitError>> {
    Box::pin(async move {
        let existing = match (outbox, &draft.existing_event_id) {
            (Some(outbox), Some(event_id)) => {
                let outbox = outbox.clone();
                let event_id = event_id.clone();
                // Errors are ignored, because the conflict record is useful without the payload.
                read_without_aborting(session, |session| applied_payload(session, outbox, event_id).boxed())
                    .await
                    .ok()
                    .flatten()
            }
            (Some(_), None) | (None, _) => None,
        };
        let (existing, existing_bytes) = existing.unzip();

        bind_message(query(&session.own(CONFLICT_RECORD)), &draft.message)
            .set("consumer", &draft.consumer)
            .set("key", &draft.key)
            .set("digest", &draft.digest)
            .set("event_id", Bind::lossy(&draft.event_id))
            .set("existing_event_id", &draft.existing_event_id)
            .set("comparison", Bind::lossy(&draft.comparison))
            .set("existing", Bind::lossy(&draft.existing))
            .set("payload", draft.message.body_within(PAYLOAD_BYTES_MAX))
            .set("payload_bytes", draft.message.body_bytes())
            .set("existing_payload", existing)
            .set("existing_payload_bytes", existing_bytes)
            .execute(session)
            .await
            .map_err(with_migration_advice)?;
        Ok(())
    })
}

/// Sets the parameters that describe a message to operators. Its headers are JSON, which escapes NUL.
fn bind_message(record: Query, message: &MessageDraft) -> Query {
    record
        .set("message_id", Bind::lossy(&message.id))
        .set("message_type", Bind::lossy(&message.message_type))
        .set("source", Bind::lossy(&message.source))
        .set("headers", &message.headers)
}

/// Runs reads whose failure must leave the transaction usable. Where an error aborts the transaction, they
/// run under a savepoint.
pub(super) async fn read_without_aborting<T, W>(session: &mut Session<'_>, work: W) -> Result<T, UnitError>
where
    W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> BoxFuture<'s, Result<T, UnitError>>,
{
    if !session.dialect().errors_abort {
        return work(session).await;
    }
    session.run("SAVEPOINT consign_attempt").await?;
    let result = work(session).await;
    // A read-only session that has recovered by itself lacks the savepoint. In any other session, a failure here
    // also fails the next statement and the commit.
    let _ = session.run("ROLLBACK TO SAVEPOINT consign_attempt; RELEASE SAVEPOINT consign_attempt").await;
    result
}

/// Returns the truncated payload of the applied event and its full length.
async fn applied_payload(
    session: &mut Session<'_>,
    outbox: OutboxMapping,
    event_id: String,
) -> Result<Option<(Vec<u8>, i64)>, UnitError> {
    let Some(shape) = catalog::shape(session, OutboxMapping::TABLE, outbox.names()).await? else {
        return Ok(None);
    };
    let Ok((ids, _)) = findings::ids::read(session.dialect(), &outbox, &shape) else { return Ok(None) };
    let select = query(&Sql::new(session.dialect(), EVENT_PAYLOAD, outbox.names(), &shape));
    let select = select.set("bytes_max", PAYLOAD_BYTES_MAX as u64).set("event_id", ids.bind(&event_id));
    let Some(row) = select.fetch_optional(session).await? else { return Ok(None) };
    let mut payload: Vec<u8> = row.get("payload")?;
    // For a text column, the server truncated to characters, not bytes.
    payload.truncate(PAYLOAD_BYTES_MAX);
    Ok(Some((payload, row.get("payload_bytes")?)))
}

/// Returns the maximum size of a message and its headers in one statement, in bytes; `None` if there is none.
pub(super) async fn largest_message(session: &mut Session<'_>) -> Result<Option<u64>, UnitError> {
    let packet = session.packet_bytes_max().await?;
    Ok(packet.map(|bytes| bytes.saturating_sub(OVERHEAD_BYTES_MAX) as u64))
}

/// Returns the server's size limit if `message` exceeds it. The server would close the connection on an
/// oversized packet, which looks like a network failure.
async fn exceeded_limit(session: &mut Session<'_>, message: &MessageDraft) -> Result<Option<u64>, UnitError> {
    let bytes = message.body.len() + message.headers.len();
    if bytes <= UNCHECKED_BYTES_MAX {
        return Ok(None);
    }
    let largest = largest_message(session).await?;
    Ok(largest.filter(|largest| bytes as u64 > *largest))
}

/// Fails if the message is too large for one statement.
pub(super) async fn check_packet(session: &mut Session<'_>, message: &MessageDraft) -> Result<(), UnitError> {
    let Some(largest) = exceeded_limit(session, message).await? else { return Ok(()) };
    let bytes = message.body.len() + message.headers.len();
    Err(StoreError::Data(format!(
        "the message has {bytes} bytes, but the server accepts at most {largest} in one statement: raise \
         max_allowed_packet"
    ))
    .into())
}

/// Records a dead letter. An oversized message is stored in parts, because no other copy is kept.
pub(super) fn record_dead_letter<'a>(
    session: &'a mut Session<'_>,
    draft: &'a DeadDraft,
) -> BoxFuture<'a, Result<(), UnitError>> {
    Box::pin(async move {
        let upsert = session.own(DEAD_DELIVERY_RECORD);
        let row =
            MessageRow { select: DEAD_DELIVERY_FIND, consumer: &draft.consumer, identity: &draft.identity };
        let Some(largest) = exceeded_limit(session, &draft.message).await? else {
            return row.write(session, &|| bind_dead_letter(&upsert, draft)).await.map(drop);
        };

        let largest = usize::try_from(largest).unwrap_or(usize::MAX);
        // Each part repeats the headers. The lower bound keeps a part from being empty if they are very
        // large.
        let part_bytes = largest.saturating_sub(draft.message.headers.len()).max(OVERHEAD_BYTES_MAX);
        let mut first_digest = String::new();
        for (number, part) in draft.parts(part_bytes).enumerate() {
            let bind = || bind_dead_letter(&upsert, &part);
            if number == 0 {
                first_digest = row.write(session, &bind).await?;
            } else {
                let digest = part_digest(&first_digest, number);
                bind().set("digest", &digest).execute(session).await.map_err(with_migration_advice)?;
            }
        }
        Ok(())
    })
}

fn bind_dead_letter(upsert: &Sql, draft: &DeadDraft) -> Query {
    bind_message(query(upsert), &draft.message)
        .set("consumer", &draft.consumer)
        .set("key", Bind::lossy(&draft.key))
        .set("reason", Bind::lossy(&draft.reason))
        .set("attempts", draft.attempts.min(i32::MAX.into()))
        .set("payload", &draft.message.body[..])
        .set("payload_bytes", draft.payload_bytes)
}

/// Counts unresolved conflicts, dead letters and parked messages, by consumer.
pub(super) async fn count_unresolved(session: &mut Session<'_>) -> Result<Vec<OpenDeliveries>, UnitError> {
    let rows = query(&session.own(INBOX_OPEN)).fetch_all(session).await.map_err(with_migration_advice)?;
    let open = rows.iter().map(|row| {
        Ok(OpenDeliveries { consumer: row.get(0)?, kind: row.get(1)?, deliveries: count(row.get(2)?) })
    });
    Ok(open.collect::<Result<_, sqlx::Error>>()?)
}

pub(super) async fn probe_markers(
    session: &mut Session<'_>,
    mapping: MarkerMapping,
) -> Result<bool, UnitError> {
    let exists = catalog::exists(session, mapping.table()).await?;
    if exists {
        let probe = Sql::new(session.dialect(), MARKER_PROBE, mapping.names(), &TableShape::default());
        query(&probe).fetch_all(session).await?;
    }
    Ok(exists)
}

/// Counts markers and records. A count is `None` if its table does not exist or its query timed out.
pub(super) fn status<'a>(
    database: &'a Database,
    mapping: &'a MarkerMapping,
    totals: Totals,
) -> BoxFuture<'a, Result<InboxStatus, StoreError>> {
    Box::pin(async move {
        let own = |name| Identifier::table(name).expect("the constant is a valid table name");
        let dialect = database.dialect();
        let own_text = |file| Sql::own(dialect, file);
        let markers = Sql::new(dialect, MARKER_COUNT, mapping.names(), &TableShape::default());

        let mut counter = RowCounter::new(database);
        let mut status = InboxStatus::default();
        for (name, table, text, number) in [
            ("markers", mapping.table().clone(), markers, &mut status.markers),
            ("conflicts", own("consign_conflict"), own_text(CONFLICT_COUNT), &mut status.conflicts),
            (
                "dead_deliveries",
                own("consign_dead_delivery"),
                own_text(DEAD_DELIVERY_COUNT),
                &mut status.dead_deliveries,
            ),
            ("parked_deliveries", own("consign_parked_delivery"), own_text(PARKED_COUNT), &mut status.parked),
        ] {
            if totals == Totals::Skip && Totals::includes(name) {
                continue;
            }
            let exists =
                database.read(move |session| async move { catalog::exists(session, &table).await }.boxed());
            if exists.await? {
                *number = counter.count(name, query(&text)).await?;
            }
        }

        if status.parked.is_some_and(|parked| parked > 0) {
            status.held = database.read(|session| read_held_deliveries(session).boxed()).await?;
        }
        status.gave_up = counter.timed_out;
        Ok(status)
    })
}
