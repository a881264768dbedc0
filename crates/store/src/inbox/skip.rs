//! Turns a parked message into a dead letter, for `consign skip`.

use consign_core::ports::{DeadDelivery, StoreError};
use futures_util::FutureExt;

use crate::driver::database::Purpose;
use crate::driver::failure::with_migration_advice;
use crate::driver::session::query;
use crate::inbox::{Inbox, parking, record};
use crate::operators::audit;
use crate::operators::record::Audit;
use crate::operators::record::draft::{AuditDraft, DeadDraft};
use crate::sql::PARKED_NAMED;

/// Stores a consumer's parked message as a dead letter, and deletes its parked row. `name` is the message's id or,
/// if it has none, its business key. Without `audit`, nothing is changed.
///
/// Returns the message's last error, or `None` if no such message is parked.
pub async fn skip_parked(
    inbox: &Inbox,
    consumer: &str,
    name: &str,
    audit: Option<&Audit>,
) -> Result<Option<String>, StoreError> {
    let consumer = consumer.to_owned();
    let name = name.to_owned();
    let audit = audit.cloned();
    let unit = inbox.store().transact(Purpose::General, move |session| {
        async move {
            let select = query(&session.own(PARKED_NAMED)).set("consumer", &consumer).set("name", &name);
            let Some(row) = select.fetch_optional(session).await.map_err(with_migration_advice)? else {
                return Ok(None);
            };
            let error: String = row.get("detail")?;
            let Some(audit) = audit else { return Ok(Some(error)) };
            let key: Option<String> = row.get("business_key")?;
            let message = parking::decode_delivery(&row, "")?.message;
            let reason = format!("skipped by {}: {error}", audit.actor);
            let dead = DeadDelivery {
                consumer: &consumer,
                business_key: key.as_deref(),
                message: &message,
                reason: &reason,
            };
            let draft = DeadDraft::new(&dead)?;
            record::record_dead_letter(session, &draft).await?;
            parking::delete(session, row.get("id")?).await?;
            let subject = format!("parked message: {consumer} {name}");
            audit::insert(session, &AuditDraft::new(&audit, "message_skip", &subject)).await?;
            Ok(Some(error))
        }
        .boxed()
    });
    unit.await
}
