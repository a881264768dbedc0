//! Lists, requeues and discards the dead letters of consumers.
//!
//! A dead letter keeps its row, and is *resolved* once an operator has requeued or discarded it. A requeue does not
//! use the broker: it parks the message in the database, where the consumer finds it. `record.rs` writes the dead
//! letters.

use std::collections::{BTreeSet, HashMap};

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
use crate::inbox::{Inbox, cutoff, parking, places};
use crate::operators::audit;
use crate::operators::criteria::{Criteria, EXAMINED_MAX, Page};
use crate::operators::record::draft::{AuditDraft, ParkedDraft};
use crate::operators::record::{Audit, DeadDeliveryRecord, DeadFilter, LIST_PAYLOAD_BYTES};
use crate::sql::{DEAD_DELIVERY_EDGE, DEAD_DELIVERY_LOCK, DEAD_DELIVERY_RESOLVE, DEAD_DELIVERY_SELECT};
use crate::table::numbers::{count, micros};

/// The payload bytes that a batch reads of each dead letter, which bounds its memory.
const BATCH_PAYLOAD_BYTES: i32 = 64 * 1024;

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
        let flags = [(Flag::UNRESOLVED, true), (Flag::AFTER_ID, true), (Flag::BOUNDED, edge.is_some())];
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
        Ok(self.read_dead_deliveries(&[id], WHOLE_PAYLOAD).await?.pop())
    }

    /// Returns those of the dead letters that exist, with payloads truncated to 64 KiB.
    pub async fn dead_deliveries_among(&self, ids: &[i64]) -> Result<Vec<DeadDeliveryRecord>, StoreError> {
        self.read_dead_deliveries(ids, BATCH_PAYLOAD_BYTES).await
    }

    async fn read_dead_deliveries(
        &self,
        ids: &[i64],
        bytes_max: i32,
    ) -> Result<Vec<DeadDeliveryRecord>, StoreError> {
        let text = Sql::own_with_flags(self.store().dialect(), DEAD_DELIVERY_SELECT, [(Flag::ID, true)]);
        let select = query(&text).list("ids", ids).set("bytes_max", bytes_max).set("limit", ids.len() as u64);
        let reading = self.store().read(move |session| {
            async move {
                let rows = select.fetch_all(session).await.map_err(with_migration_advice)?;
                Ok(rows.iter().map(decode_dead_letter).collect::<Result<_, _>>()?)
            }
            .boxed()
        });
        reading.await
    }

    /// Parks dead letters for immediate processing, in the order of `ids`, and resets their attempts. Returns the ids of
    /// those that were unresolved.
    ///
    /// The consumer applies a message even if it is older than the cut-off of a marker purge. Fails with
    /// [`StoreError::Data`] if a record holds only part of its message. An error changes nothing.
    pub async fn requeue_dead_deliveries(&self, ids: &[i64], audit: &Audit) -> Result<Vec<i64>, StoreError> {
        let audit = audit.clone();
        let ids = ids.to_vec();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let mut letters = lock_unresolved(session, &ids, BATCH_PAYLOAD_BYTES).await?;
                for group in groups(&mut letters) {
                    if group[0].is_whole() {
                        let drafts = draft_requeues(session, group).await?;
                        let without_place = places::requeue(session, drafts).await?;
                        parking::insert_all(session, &without_place).await?;
                        continue;
                    }
                    // Only one large payload is in memory at a time.
                    let mut whole = lock_unresolved(session, &[group[0].record.id], WHOLE_PAYLOAD).await?;
                    let drafts = draft_requeues(session, &mut whole).await?;
                    for draft in places::requeue(session, drafts).await? {
                        parking::insert(session, &draft).await?;
                    }
                }
                resolve(session, &letters, "requeued", &audit, "dead_delivery_requeue").await
            }
            .boxed()
        });
        unit.await
    }

    /// Marks dead letters as discarded, which ends the waits behind them. Returns the ids of those that were unresolved.
    pub async fn discard_dead_deliveries(&self, ids: &[i64], audit: &Audit) -> Result<Vec<i64>, StoreError> {
        let audit = audit.clone();
        let ids = ids.to_vec();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let mut letters = lock_unresolved(session, &ids, BATCH_PAYLOAD_BYTES).await?;
                for group in groups(&mut letters) {
                    let mut whole = Vec::new();
                    if !group[0].is_whole() {
                        whole = lock_unresolved(session, &[group[0].record.id], WHOLE_PAYLOAD).await?;
                    }
                    // A dead letter that has only a part of its message was never parked.
                    let drafts = group.iter().chain(&whole).flat_map(|it| ParkedDraft::requeued(&it.record));
                    let drafts: Vec<ParkedDraft> = drafts.collect();
                    places::discard(session, &drafts).await?;
                }
                resolve(session, &letters, "discarded", &audit, "dead_delivery_discard").await
            }
            .boxed()
        });
        unit.await
    }
}

/// An unresolved dead letter whose row the transaction has locked.
struct LockedLetter {
    record: DeadDeliveryRecord,
    digest: String,
}

impl LockedLetter {
    fn is_whole(&self) -> bool {
        self.record.payload.len() as u64 == self.record.payload_bytes
    }
}

/// Groups the letters by consumer, and keeps their order. One whose payload was not read whole forms its own group.
fn groups(letters: &mut [LockedLetter]) -> Vec<&mut [LockedLetter]> {
    letters.sort_by(|one, other| one.record.consumer.cmp(&other.record.consumer));
    let go_together = |one: &LockedLetter, other: &LockedLetter| {
        one.record.consumer == other.record.consumer && one.is_whole() && other.is_whole()
    };
    letters.chunk_by_mut(go_together).collect()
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

/// Locks the dead letters, and returns the unresolved ones in the order of `ids`, each once.
async fn lock_unresolved(
    session: &mut Session<'_>,
    ids: &[i64],
    bytes_max: i32,
) -> Result<Vec<LockedLetter>, UnitError> {
    let ascending: BTreeSet<i64> = ids.iter().copied().collect();
    let select = query(&session.own(DEAD_DELIVERY_LOCK)).list("ids", ascending).set("bytes_max", bytes_max);
    let mut letters = HashMap::new();
    for row in select.fetch_all(session).await.map_err(with_migration_advice)? {
        let record = decode_dead_letter(&row)?;
        if record.resolved_at.is_none() {
            letters.insert(record.id, LockedLetter { record, digest: row.get("content_digest")? });
        }
    }
    Ok(ids.iter().filter_map(|id| letters.remove(id)).collect())
}

/// Returns the parked rows for dead letters of one consumer.
async fn draft_requeues(
    session: &mut Session<'_>,
    letters: &mut [LockedLetter],
) -> Result<Vec<ParkedDraft>, UnitError> {
    let Some(consumer) = letters.first().map(|letter| letter.record.consumer.clone()) else {
        return Ok(Vec::new());
    };
    // Exempt old messages from the purge cut-off, or the consumer would reject them again.
    let headers = letters.iter_mut().map(|letter| &mut letter.record.headers).collect();
    cutoff::add_releases(session, &consumer, headers).await?;

    let draft = |letter: &LockedLetter| {
        let parked = ParkedDraft::requeued(&letter.record)?;
        require_exact_id(&parked, &letter.digest)?;
        Ok(parked)
    };
    letters.iter().map(draft).collect()
}

/// Fails if the database replaced characters of the message id, which could then give another message's key.
fn require_exact_id(parked: &ParkedDraft, stored_digest: &str) -> Result<(), UnitError> {
    let is_replaced = parked.message.id.as_ref().is_some_and(|id| id.contains(char::REPLACEMENT_CHARACTER));
    if is_replaced && !parked.identity.digests.iter().any(|digest| digest == stored_digest) {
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

/// Marks the dead letters as resolved, writes their audit rows, and returns their ids.
async fn resolve(
    session: &mut Session<'_>,
    letters: &[LockedLetter],
    resolution: &'static str,
    audit: &Audit,
    action: &'static str,
) -> Result<Vec<i64>, UnitError> {
    let ids: Vec<i64> = letters.iter().map(|letter| letter.record.id).collect();
    let update = query(&session.own(DEAD_DELIVERY_RESOLVE)).set("resolution", resolution).list("ids", &ids);
    let changed = update.execute(session).await.map_err(with_migration_advice)?;
    if changed != ids.len() as u64 {
        let wanted = ids.len();
        let reason = format!("resolving dead letters changed {changed} rows instead of {wanted}");
        return Err(StoreError::Mismatch(reason).into());
    }

    let entry = |LockedLetter { record, .. }: &LockedLetter| {
        let message = record.message_id.as_deref().unwrap_or_default();
        AuditDraft::new(audit, action, &format!("dead delivery {}: {} {message}", record.id, record.consumer))
    };
    let entries: Vec<AuditDraft> = letters.iter().map(entry).collect();
    audit::insert_all(session, &entries).await?;
    Ok(ids)
}
