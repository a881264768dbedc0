//! Lists, requeues and discards the dead letters of consumers.
//!
//! A dead letter keeps its row, and is *resolved* once an operator has requeued or discarded it. A requeue does not
//! use the broker: it parks the message in the database, where the consumer finds it. `record.rs` writes the dead
//! letters.

use consign_core::json::Json;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Backend, Purpose};
use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::inbox::record::WHOLE_PAYLOAD;
use crate::inbox::{Inbox, cutoff, parking};
use crate::operators::audit;
use crate::operators::criteria::{Criteria, EXAMINED_MAX, Page};
use crate::operators::record::draft::{AuditDraft, ParkedDraft};
use crate::operators::record::{Audit, DeadDeliveryRecord, DeadFilter, LIST_PAYLOAD_BYTES};
use crate::sql::{DEAD_DELIVERY_EDGE, DEAD_DELIVERY_LOCK, DEAD_DELIVERY_RESOLVE, DEAD_DELIVERY_SELECT, File};
use crate::table::numbers::{count, micros};

impl<D: Backend> Inbox<D> {
    /// Returns the matching dead letters, oldest first, with payloads truncated to [`LIST_PAYLOAD_BYTES`].
    pub async fn dead_deliveries(&self, filter: &DeadFilter) -> Result<Vec<DeadDeliveryRecord>, StoreError> {
        let filter = filter.clone();
        let reading = self.store().read(move |session| async move { list(session, &filter).await }.boxed());
        reading.await
    }

    /// Returns up to `limit` matching dead letters without payloads, among the [`EXAMINED_MAX`] unresolved ones
    /// that follow the id `after`. The filter's destination names a consumer, and its times are those of the
    /// last failure.
    pub async fn find_dead(
        &self,
        criteria: &Criteria,
        after: i64,
        limit: u32,
    ) -> Result<Page<DeadDeliveryRecord, i64>, StoreError> {
        let store = self.store();
        let dialect = self.store().dialect();
        // A filter could read the whole table, so first find the id of the last row that this page may
        // examine. `None` means no bound: there is no filter, or fewer rows remain.
        let mut edge = None;
        if *criteria != Criteria::new(criteria.status) {
            let select = query(&Sql::own(dialect, DEAD_DELIVERY_EDGE)).set("after_id", after);
            edge = store.list(select.set("depth", EXAMINED_MAX - 1), |row| row.get::<i64>("id")).await?.pop();
        }
        let flags = [(Flag::UNRESOLVED, true), (Flag::AFTER_ID, true), (Flag::EDGE_ID, edge.is_some())];
        let text =
            Sql::own_with_flags(dialect, DEAD_DELIVERY_SELECT, flags.into_iter().chain(criteria.flags()));
        let select = criteria.bind(query(&text)).set("after_id", after).set("edge_id", edge);
        // Only the stored headers, which are canonical JSON, name the message's aggregate.
        let aggregate = Json::Text(criteria.key.clone().unwrap_or_default()).canonical();
        let select = select.set("aggregate_header", format!("\"consign-aggregate-id\":{aggregate}"));
        // One extra row shows whether another page follows.
        let select = select.set("bytes_max", 0).set("limit", limit.saturating_add(1)).once();
        Ok(Page::new(store.list(select, decode_dead_letter).await?, limit, edge, |last| Some(last.id)))
    }

    /// Returns one dead letter with its full payload.
    pub async fn dead_delivery(&self, id: i64) -> Result<Option<DeadDeliveryRecord>, StoreError> {
        let reading = self.store().read(move |session| {
            async move {
                Ok(find(session, DEAD_DELIVERY_SELECT, id)
                    .await?
                    .as_ref()
                    .map(decode_dead_letter)
                    .transpose()?)
            }
            .boxed()
        });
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
                let Some(row) = find(session, DEAD_DELIVERY_LOCK, id).await? else { return Ok(false) };
                let mut dead = decode_dead_letter(&row)?;
                if dead.resolved_at.is_some() {
                    return Ok(false);
                }
                // Exempt an old message from the purge cut-off, or the consumer would reject it again.
                cutoff::add_release(session, &dead.consumer, &mut dead.headers).await?;
                let parked = ParkedDraft::requeued(&dead)?;
                require_exact_id(&parked, &row)?;
                parking::insert(session, &parked).await?;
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
                let Some(row) = find(session, DEAD_DELIVERY_LOCK, id).await? else { return Ok(false) };
                resolve(session, &decode_dead_letter(&row)?, "discarded", &audit, "dead_delivery_discard")
                    .await
            }
            .boxed()
        });
        unit.await
    }
}

async fn list(session: &mut Session<'_>, filter: &DeadFilter) -> Result<Vec<DeadDeliveryRecord>, UnitError> {
    // Each of these filters has a parameter with the name of its flag.
    let texts = [
        (Flag::CONSUMER, &filter.consumer),
        (Flag::EVENT_TYPE, &filter.event_type),
        (Flag::REASON_CONTAINS, &filter.reason_contains),
    ];
    let flags = texts.map(|(flag, text)| (flag, text.is_some()));
    let others =
        [(Flag::OLDER_THAN, filter.older_than.is_some()), (Flag::UNRESOLVED, filter.unresolved_only)];
    let text = session.own_with_flags(DEAD_DELIVERY_SELECT, flags.into_iter().chain(others));
    let select = query(&text).set("bytes_max", LIST_PAYLOAD_BYTES as u64).set("limit", filter.limit);
    let select =
        texts.into_iter().fold(select, |select, (flag, text)| select.set(flag.name(), Bind::lossy(text)));
    let rows = select
        .set("older_than", filter.older_than.map(micros))
        .fetch_all(session)
        .await
        .map_err(with_migration_advice)?;
    Ok(rows.iter().map(decode_dead_letter).collect::<Result<_, _>>()?)
}

/// Reads one dead letter with its full payload, by the statement `file`.
async fn find(session: &mut Session<'_>, file: File, id: i64) -> Result<Option<Row>, UnitError> {
    let select = query(&session.own_with_flags(file, [(Flag::ID, true)])).set("id", id).set("limit", 1);
    select.set("bytes_max", WHOLE_PAYLOAD).fetch_optional(session).await.map_err(with_migration_advice)
}

/// Fails if the database replaced characters of the message id, which could then give another message's key.
fn require_exact_id(parked: &ParkedDraft, row: &Row) -> Result<(), UnitError> {
    let is_replaced = parked.message.id.as_ref().is_some_and(|id| id.contains(char::REPLACEMENT_CHARACTER));
    if is_replaced && !parked.identity.digests.contains(&row.get("content_digest")?) {
        let reason = "the message id contained NUL, which this database cannot store: discard the dead letter, \
                      and resend the message with another id";
        return Err(StoreError::Data(reason.into()).into());
    }
    Ok(())
}

fn decode_dead_letter(row: &Row) -> Result<DeadDeliveryRecord, sqlx::Error> {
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
        payload: parking::payload_of(row)?,
        payload_bytes: count(row.get("payload_bytes")?),
        count: count(row.get("count")?),
        first_seen_at: row.get("first_seen_at")?,
        last_seen_at: row.get("last_seen_at")?,
        resolved_at: row.get("resolved_at")?,
        resolution: row.get("resolution")?,
    })
}

/// Marks the dead letter as resolved and writes the audit row. Returns false if it was resolved already.
async fn resolve(
    session: &mut Session<'_>,
    dead: &DeadDeliveryRecord,
    resolution: &'static str,
    audit: &Audit,
    action: &'static str,
) -> Result<bool, UnitError> {
    let update = query(&session.own(DEAD_DELIVERY_RESOLVE)).set("resolution", resolution).set("id", dead.id);
    if update.execute(session).await.map_err(with_migration_advice)? == 0 {
        return Ok(false);
    }
    let message = dead.message_id.as_deref().unwrap_or_default();
    let subject = format!("dead delivery {}: {} {message}", dead.id, dead.consumer);
    audit::insert(session, &AuditDraft::new(audit, action, &subject)).await?;
    Ok(true)
}
