//! The consumer's side of reprocessing a conflict. `conflict.rs` has the operator's side.
//!
//! ```text
//! unresolved ─ operator ─► reprocessing ─┬ the transaction of the new effect ─► reprocessed
//!                                        └ a guard skips the message ─────────► skipped, and still unresolved
//! ```
//!
//! The conflict's row is the permission to replace the key's marker. It covers one content, and the transaction that
//! replaces the marker uses it up. So a key always has a marker, and a redelivered message replaces none.

use consign_core::delivery::Message;
use consign_core::operation::{Operation, StoredMarker};

use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Query, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::inbox::marker::PreparedInbox;
use crate::operators::record::draft::{ConflictDraft, PAYLOAD_BYTES_MAX, comparison_digest};
use crate::operators::record::{REPROCESSED, REPROCESSING, SKIPPED};
use crate::sql::{CONFLICT_REPLACE_EXISTING, CONFLICT_REPROCESSED, CONFLICT_REPROCESSING, MARKER_DELETE};

/// Returns whether the operation's conflict waits for its message to be applied.
pub(super) async fn is_pending(session: &mut Session<'_>, operation: &Operation) -> Result<bool, UnitError> {
    let select = bind_conflict(query(&session.own(CONFLICT_REPROCESSING)), operation);
    let Some(row) = select.fetch_optional(session).await.map_err(with_migration_advice)? else {
        return Ok(false);
    };
    Ok(row.get::<Option<String>>("resolution")?.as_deref() == Some(REPROCESSING))
}

/// Records that the operation is applied, or else skipped. Returns false if its conflict was not being reprocessed.
pub(super) async fn end(
    session: &mut Session<'_>,
    operation: &Operation,
    is_applied: bool,
) -> Result<bool, UnitError> {
    let text = session.own_with_flags(CONFLICT_REPROCESSED, [(Flag::UNRESOLVED, !is_applied)]);
    let resolution = if is_applied { REPROCESSED } else { SKIPPED };
    let update = bind_conflict(query(&text), operation).set("resolution", resolution);
    Ok(update.execute(session).await.map_err(with_migration_advice)? == 1)
}

/// Resolves the operation's conflict, and deletes the marker that it conflicts with. Returns false, and changes nothing,
/// if the conflict is not being reprocessed. The transaction must not commit without the operation's marker and effect.
pub(super) async fn release_marker(
    session: &mut Session<'_>,
    prepared: &PreparedInbox,
    operation: &Operation,
    message: &Message,
) -> Result<bool, UnitError> {
    // Read first: above READ COMMITTED, MySQL would lock a gap for an UPDATE that finds no row.
    if !is_pending(session, operation).await? || !end(session, operation, true).await? {
        return Ok(false);
    }

    // A marker with the operation's own content stays, so that the operation is a duplicate.
    let marker = prepared.prepare_read(&[operation])?.run_latest(session).await?.pop().flatten();
    if marker.is_some_and(|marker| operation.same_as(&marker) == Ok(false)) {
        let text = Sql::new(session.dialect(), MARKER_DELETE, prepared.mapping().names(), prepared.shape());
        query(&text).set("consumer", &operation.consumer).set("key", &operation.key).execute(session).await?;
    }

    let applied = ConflictDraft::new(operation, message, &StoredMarker::default())?;
    query(&session.own(CONFLICT_REPLACE_EXISTING))
        .set("consumer", &applied.consumer)
        .set("key", &applied.key)
        .set("event_id", Bind::lossy(&applied.event_id))
        .set("comparison", Bind::lossy(&applied.comparison))
        .set("payload", applied.message.body_within(PAYLOAD_BYTES_MAX))
        .set("payload_bytes", applied.message.body_bytes())
        .execute(session)
        .await
        .map_err(with_migration_advice)?;
    Ok(true)
}

fn bind_conflict(statement: Query, operation: &Operation) -> Query {
    let digest = comparison_digest(operation);
    statement.set("consumer", &operation.consumer).set("key", &operation.key).set("digest", &digest)
}
