//! Lists, requeues and discards the dead letters of consumers.

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Backend, Purpose};
use crate::driver::failure::migrated;
use crate::driver::session::{Bind, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::inbox::{Inbox, cutoff, parking};
use crate::operators::audit;
use crate::operators::record::draft::{AuditDraft, ParkedDraft};
use crate::operators::record::{Audit, DeadDeliveryRecord, DeadFilter, LIST_PAYLOAD_BYTES};
use crate::outbox::settling::count;
use crate::outbox::settling::micros;
use crate::sql::{DEAD_DELIVERY_RESOLVE, DEAD_DELIVERY_SELECT};

impl<D: Backend> Inbox<D> {
    /// Returns the matching dead letters, oldest first, with payloads truncated to [`LIST_PAYLOAD_BYTES`].
    pub async fn dead_deliveries(&self, filter: &DeadFilter) -> Result<Vec<DeadDeliveryRecord>, StoreError> {
        let filter = filter.clone();
        let reading = self.store().read(move |session| async move { list(session, &filter).await }.boxed());
        reading.await
    }

    /// Returns one dead letter with its full payload.
    pub async fn dead_delivery(&self, id: i64) -> Result<Option<DeadDeliveryRecord>, StoreError> {
        let reading = self.store().read(move |session| async move { find(session, id, false).await }.boxed());
        reading.await
    }

    /// Parks a dead letter for immediate processing and resets its attempts. Returns false if it is unknown
    /// or already resolved.
    ///
    /// The consumer applies the message even if it is older than the cut-off of a marker purge. Fails with
    /// [`StoreError::Data`] if the record holds only part of the message. An error changes nothing.
    pub async fn requeue_dead_delivery(&self, id: i64, audit: &Audit) -> Result<bool, StoreError> {
        let audit = audit.clone();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let Some(mut dead) = find(session, id, true).await? else { return Ok(false) };
                if dead.resolved_at.is_some() {
                    return Ok(false);
                }
                cutoff::add_release(session, &dead.consumer, &mut dead.headers).await?;
                parking::insert(session, &ParkedDraft::requeued(&dead)?).await?;
                resolve(session, &dead, "requeued", &audit, "dead_delivery_requeue").await
            }
            .boxed()
        });
        unit.await
    }

    /// Marks a dead letter as discarded. Returns false if it is unknown or already resolved.
    pub async fn discard_dead_delivery(&self, id: i64, audit: &Audit) -> Result<bool, StoreError> {
        let audit = audit.clone();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let Some(dead) = find(session, id, true).await? else { return Ok(false) };
                resolve(session, &dead, "discarded", &audit, "dead_delivery_discard").await
            }
            .boxed()
        });
        unit.await
    }
}

async fn list(session: &mut Session<'_>, filter: &DeadFilter) -> Result<Vec<DeadDeliveryRecord>, UnitError> {
    let texts = [
        ("consumer", &filter.consumer),
        ("event_type", &filter.event_type),
        ("reason_contains", &filter.reason_contains),
    ];
    let words = texts.map(|(word, text)| (word, text.is_some()));
    let others = [("older_than", filter.older_than.is_some()), ("unresolved", filter.unresolved_only)];
    let text = session.own_where(DEAD_DELIVERY_SELECT, words.into_iter().chain(others));
    let mut select = query(&text).bind(i64::try_from(LIST_PAYLOAD_BYTES).unwrap_or(i64::MAX));
    for (_, value) in texts {
        if let Some(value) = value {
            select = select.bind(value);
        }
    }
    if let Some(age) = filter.older_than {
        select = select.bind(Bind::Before(micros(age)));
    }
    let rows = select.bind(filter.limit).fetch_all(session).await.map_err(migrated)?;
    Ok(rows.iter().map(record).collect::<Result<_, _>>()?)
}

/// Reads one dead letter. Set `locked` before resolving it, so that two operators cannot both do so.
async fn find(
    session: &mut Session<'_>,
    id: i64,
    locked: bool,
) -> Result<Option<DeadDeliveryRecord>, UnitError> {
    let text = session.own_where(DEAD_DELIVERY_SELECT, [("id", true), ("locked", locked)]);
    let select = query(&text).bind(i64::MAX).bind(id).bind(1);
    let row = select.fetch_optional(session).await.map_err(migrated)?;
    Ok(row.as_ref().map(record).transpose()?)
}

fn record(row: &Row) -> Result<DeadDeliveryRecord, sqlx::Error> {
    let attempts: Option<i64> = row.get("attempts")?;
    Ok(DeadDeliveryRecord {
        id: row.get("id")?,
        consumer: row.get("consumer_name")?,
        business_key: row.get("business_key")?,
        message_id: row.get("message_id")?,
        message_type: row.get("message_type")?,
        source: row.get("source")?,
        reason: row.get("reason")?,
        attempts: attempts.map(|attempts| u32::try_from(attempts.max(0)).unwrap_or(u32::MAX)),
        headers: parking::headers_of(row)?.0,
        payload: row.get::<Vec<u8>>("payload")?.into(),
        payload_bytes: count(row.get("payload_bytes")?),
        count: count(row.get("count")?),
        first_seen_at: row.get("first_seen_at")?,
        last_seen_at: row.get("last_seen_at")?,
        resolved_at: row.get("resolved_at")?,
        resolution: row.get("resolution")?,
    })
}

async fn resolve(
    session: &mut Session<'_>,
    dead: &DeadDeliveryRecord,
    resolution: &'static str,
    audit: &Audit,
    action: &'static str,
) -> Result<bool, UnitError> {
    let update = query(&session.own(DEAD_DELIVERY_RESOLVE)).bind(resolution).bind(dead.id);
    if update.execute(session).await.map_err(migrated)? == 0 {
        return Ok(false);
    }
    let message = dead.message_id.as_deref().unwrap_or_default();
    let subject = format!("dead delivery {}: {} {message}", dead.id, dead.consumer);
    audit::insert(session, &AuditDraft::new(audit, action, &subject)).await?;
    Ok(true)
}
