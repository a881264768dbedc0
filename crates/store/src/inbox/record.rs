//! Writes and counts the records of conflicts and dead letters.

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::Database;
use crate::driver::failure::migrated;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::findings;
use crate::inbox::held::held;
use crate::operators::record::draft::{ConflictDraft, DeadDraft, MessageDraft, PAYLOAD_BYTES_MAX};
use crate::operators::status::{InboxStatus, OpenDeliveries};
use crate::outbox::settling::count;
use crate::outbox::status::Counter;
use crate::sql::{
    CONFLICT_COUNT, CONFLICT_RECORD, DEAD_DELIVERY_COUNT, DEAD_DELIVERY_RECORD, EVENT_PAYLOAD, INBOX_OPEN,
    MARKER_COUNT, PARKED_COUNT,
};
use crate::statement::text::Text;
use crate::table::introspection::TableShape;
use crate::table::introspection::catalog;
use crate::table::mapping::{Identifier, MarkerMapping, OutboxMapping};

/// Messages up to this size fit the packet limit of any server, so they are not checked.
const UNCHECKED_BYTES_MAX: usize = 512 * 1024;

/// Upper bound on the size of a record without its body and headers.
const OVERHEAD_BYTES_MAX: usize = 16 * 1024;

/// Records a conflict in the current transaction, with the applied event's payload if it is available.
pub(super) async fn conflict(
    session: &mut Session<'_>,
    draft: &ConflictDraft,
    outbox: Option<&OutboxMapping>,
) -> Result<(), UnitError> {
    let existing = match (outbox, &draft.existing_event_id) {
        (Some(outbox), Some(event_id)) => payload(session, outbox, event_id).await,
        (Some(_), None) | (None, _) => None,
    };
    let (existing, existing_bytes) = existing.unzip();
    query(&session.own(CONFLICT_RECORD))
        .bind(&draft.consumer)
        .bind(&draft.key)
        .bind(&draft.digest)
        .bind(&draft.event_id)
        .bind(&draft.existing_event_id)
        .bind(&draft.comparison)
        .bind(&draft.existing)
        .bind(&draft.message.id)
        .bind(&draft.message.message_type)
        .bind(&draft.message.source)
        .bind(&draft.message.headers)
        .bind(draft.message.body_within(PAYLOAD_BYTES_MAX))
        .bind(draft.message.body_bytes())
        .bind(existing)
        .bind(existing_bytes)
        .execute(session)
        .await
        .map_err(migrated)?;
    Ok(())
}

/// Returns the truncated payload of the applied event and its full length. Errors are ignored, because the
/// conflict record is useful without the payload.
async fn payload(
    session: &mut Session<'_>,
    outbox: &OutboxMapping,
    event_id: &str,
) -> Option<(Vec<u8>, i64)> {
    let shape = catalog::shape(session, OutboxMapping::TABLE, outbox.names()).await.ok()??;
    let (ids, _) = findings::ids::read(session.dialect(), outbox, &shape).ok()?;
    let select = Text::new(session.dialect(), EVENT_PAYLOAD, outbox.names(), &shape);
    let select = query(&select).bind(i64::try_from(PAYLOAD_BYTES_MAX).ok()?).bind(ids.bind(event_id));
    let row = select.fetch_optional(session).await.ok()??;
    let mut payload: Vec<u8> = row.get::<Option<_>>("payload").ok()??;
    // For a text column, the server truncated to characters, not bytes.
    payload.truncate(PAYLOAD_BYTES_MAX);
    Some((payload, row.get("payload_bytes").ok()?))
}

/// Returns the maximum size of a message and its headers in one statement, in bytes; `None` for SQLite.
pub(super) async fn largest_message(session: &mut Session<'_>) -> Result<Option<u64>, UnitError> {
    let packet = session.packet_bytes_max().await?;
    Ok(packet.map(|bytes| bytes.saturating_sub(OVERHEAD_BYTES_MAX) as u64))
}

/// Returns the server's size limit if `message` exceeds it. The server would close the connection on an
/// oversized packet, which looks like a network failure.
async fn smaller_limit(session: &mut Session<'_>, message: &MessageDraft) -> Result<Option<u64>, UnitError> {
    let bytes = message.body.len() + message.headers.len();
    if bytes <= UNCHECKED_BYTES_MAX {
        return Ok(None);
    }
    let largest = largest_message(session).await?;
    Ok(largest.filter(|largest| bytes as u64 > *largest))
}

pub(super) async fn check_packet(session: &mut Session<'_>, message: &MessageDraft) -> Result<(), UnitError> {
    let Some(largest) = smaller_limit(session, message).await? else { return Ok(()) };
    let bytes = message.body.len() + message.headers.len();
    Err(StoreError::Data(format!(
        "the message has {bytes} bytes, but the server accepts at most {largest} in one statement: raise \
         max_allowed_packet"
    ))
    .into())
}

/// Records a dead letter. An oversized message is stored in parts, because no other copy is kept.
pub(super) async fn dead(session: &mut Session<'_>, draft: &DeadDraft) -> Result<(), UnitError> {
    let Some(largest) = smaller_limit(session, &draft.message).await? else {
        return dead_part(session, draft).await;
    };
    let largest = usize::try_from(largest).unwrap_or(usize::MAX);
    let part_bytes = largest.saturating_sub(draft.message.headers.len()).max(OVERHEAD_BYTES_MAX);
    for part in draft.parts(part_bytes) {
        dead_part(session, &part).await?;
    }
    Ok(())
}

async fn dead_part(session: &mut Session<'_>, draft: &DeadDraft) -> Result<(), UnitError> {
    query(&session.own(DEAD_DELIVERY_RECORD))
        .bind(&draft.consumer)
        .bind(&draft.digest)
        .bind(&draft.key)
        .bind(&draft.message.id)
        .bind(&draft.message.message_type)
        .bind(&draft.message.source)
        .bind(&draft.reason)
        .bind(draft.attempts)
        .bind(&draft.message.headers)
        .bind(&draft.message.body[..])
        .bind(draft.payload_bytes)
        .execute(session)
        .await
        .map_err(migrated)?;
    Ok(())
}

/// Counts unresolved conflicts, dead letters and parked messages, by consumer.
pub(super) async fn open(session: &mut Session<'_>) -> Result<Vec<OpenDeliveries>, UnitError> {
    let rows = query(&session.own(INBOX_OPEN)).fetch_all(session).await.map_err(migrated)?;
    let open = rows.iter().map(|row| {
        Ok(OpenDeliveries { consumer: row.get(0)?, kind: row.get(1)?, deliveries: count(row.get(2)?) })
    });
    Ok(open.collect::<Result<_, sqlx::Error>>()?)
}

/// Counts markers and records. A count is `None` if its table does not exist or its query timed out.
pub(super) async fn status(database: &Database, mapping: &MarkerMapping) -> Result<InboxStatus, StoreError> {
    let own = |name| Identifier::table(name).expect("the constant is a valid table name");
    let dialect = database.dialect();
    let own_text = |file| Text::own(dialect, file);
    let markers = Text::new(dialect, MARKER_COUNT, mapping.names(), &TableShape::default());
    let mut counter = Counter::new(database);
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
        let exists =
            database.read(move |session| async move { catalog::exists(session, &table).await }.boxed());
        if exists.await? {
            *number = counter.number(name, &text).await?;
        }
    }
    if status.parked.is_some_and(|parked| parked > 0) {
        status.held = database.read(|session| held(session).boxed()).await?;
    }
    status.gave_up = counter.gave_up;
    Ok(status)
}
