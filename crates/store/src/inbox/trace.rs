//! Looks up what a consumer's database records about a message, for `consign trace`.

use std::collections::HashMap;

use consign_core::delivery::Message;
use consign_core::guard::Progress;
use consign_core::operation::Operation;
use consign_core::ports::{InboxStore, StoreError};
use futures_util::FutureExt;

use crate::driver::catalog::has_own_table;
use crate::driver::database::Backend;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::inbox::Inbox;
use crate::inbox::marker::PreparedInbox;
use crate::inbox::message_row::read_envelope;
use crate::operators::record::draft::comparison_digest;
use crate::operators::record::draft::identity::{MessageIdentity, StoredMessages};
use crate::operators::record::{REPROCESSED, REPROCESSING, SKIPPED};
use crate::operators::trace::{TracedDelivery, TracedKey, TracedParked, TracedRecord};
use crate::sql::{
    CONFLICT_FIND, CONFLICT_OF_MESSAGE, DEAD_DELIVERY_FIND, DEAD_DELIVERY_OF_KEY, File, MARKER_FIND,
    MARKER_OF_MESSAGE, PARKED_FIND, PARKED_OF_KEY, PROGRESS_FIND,
};

/// Maximum number of conflicts reported for one business key.
const CONFLICTS_MAX: usize = 100;

/// The resolution that a trace gives a reprocessed conflict, as seen from the message whose marker it has replaced.
/// No table stores it.
pub const REPLACED: &str = "replaced";

/// One of consign's own tables, a column that it must have, and the query that looks up a consumer's rows by their keys.
type LookupTable = (&'static str, &'static str, File);

const PARKED: LookupTable = ("consign_parked_delivery", "consumer_name", PARKED_FIND);
const DEAD: LookupTable = ("consign_dead_delivery", "id", DEAD_DELIVERY_FIND);
const CONFLICTS: LookupTable = ("consign_conflict", "id", CONFLICT_FIND);
const PROGRESS: LookupTable = ("consign_progress", "consumer_name", PROGRESS_FIND);

/// A message that had the business key of an applied one, but different content.
struct Conflict {
    content_digest: String,
    event_id: Option<String>,
    /// The event and the compared values of the marker that the message met.
    existing_event_id: Option<String>,
    existing: String,
    record: TracedRecord,
}

impl Conflict {
    fn is_resolved_as(&self, resolution: &str) -> bool {
        self.record.resolution.as_deref() == Some(resolution)
    }

    /// Returns whether the marker that the message met was that of `operation`.
    fn has_met(&self, operation: &Operation) -> bool {
        // The text may be truncated, or from an earlier comparison. The id then decides, unless it was reused.
        let unique_id = self.existing_event_id.as_deref().filter(|id| self.event_id.as_deref() != Some(id));
        operation.is_described_by(&self.existing)
            || operation.event_id.as_ref().is_some_and(|id| Some(id.as_str()) == unique_id)
    }
}

/// What a consumer has recorded for a business key.
#[derive(Clone, Debug, Default)]
pub struct KeyRecords {
    pub traced: TracedKey,
    /// Whether the key has a [provisional](is_provisional) marker. `traced.applied` is then false.
    pub is_partial: bool,
}

/// Returns whether a marker with this fingerprint is *provisional*. A client package replaces that fingerprint when its
/// handler has succeeded, so a marker that keeps it shows that a failed handler committed part of its work.
pub fn is_provisional(fingerprint: Option<&str>) -> bool {
    fingerprint.is_some_and(|fingerprint| fingerprint.starts_with("partial:"))
}

impl<D: Backend> Inbox<D> {
    /// Returns what `consumer` has recorded about a message. `operation` is the business key and values that
    /// the consumer extracts from it, or `None` if it cannot. A missing consign table counts as empty.
    pub async fn trace(
        &self,
        consumer: &str,
        message: &Message,
        operation: Option<&Operation>,
    ) -> Result<TracedDelivery, StoreError> {
        let mut traced = self.trace_all(consumer, &[(message, operation)]).await?.pop().unwrap_or_default();
        if let (Some(_), Some(operation)) = (&traced.marker, operation) {
            traced.applied_at = self.trace_key(consumer, &operation.key).await?.applied_at;
        }
        Ok(traced)
    }

    /// Like [`Inbox::trace`] for many messages, in order, but without the timestamps of their markers.
    pub async fn trace_all(
        &self,
        consumer: &str,
        messages: &[(&Message, Option<&Operation>)],
    ) -> Result<Vec<TracedDelivery>, StoreError> {
        let operations: Vec<&Operation> = messages.iter().filter_map(|(_, operation)| *operation).collect();
        let identities: Vec<MessageIdentity> = messages
            .iter()
            .map(|(message, operation)| MessageIdentity::new(message, operation.map(|it| it.key.as_str())))
            .collect();
        let keys: Vec<String> = operations.iter().map(|operation| operation.key.clone()).collect();
        let guards = operations.iter().filter_map(|operation| operation.guard.as_ref());
        let aggregates: Vec<String> = guards.map(|guard| guard.aggregate.clone()).collect();

        // Parked rows and dead letters are found by the message's digests, and conflicts by its business key.
        let name = consumer.to_owned();
        let digests: Vec<String> = identities.iter().flat_map(|identity| identity.digests.clone()).collect();
        // Read the tables in the order that a message moves through them, so a move cannot hide it.
        let reading = self.store().read(move |session| {
            async move {
                let parked = find_messages(session, PARKED, &name, &digests, read_waiting).await?;
                let dead = find_messages(session, DEAD, &name, &digests, read_record).await?;
                let conflicts = find_records(session, CONFLICTS, &name, &keys, read_conflict).await?;
                let progress = find_records(session, PROGRESS, &name, &aggregates, read_progress).await?;
                Ok((parked, dead, conflicts, progress))
            }
            .boxed()
        });
        let (parked, dead, conflicts, progress) = reading.await?;

        let mut markers = self.markers(&operations).await?.into_iter();
        let dated = self.keeps("applied_at").await?;

        let traced = messages.iter().zip(&identities).map(|((_, operation), identity)| TracedDelivery {
            marker: operation.and_then(|_| markers.next()?),
            applied_at: None,
            dated,
            conflict: operation.and_then(|operation| conflict_of(operation, conflicts.get(&operation.key)?)),
            dead: identity.find_closest(&dead).cloned(),
            parked: identity.find_closest(&parked).cloned().flatten(),
            progress: operation
                .and_then(|operation| progress.get(&operation.guard.as_ref()?.aggregate)?.first().cloned()),
        });
        Ok(traced.collect())
    }

    /// Returns the parked messages and the dead letters that have this business key or message id, each with its message's id.
    pub async fn trace_failed(
        &self,
        consumer: &str,
        name: &str,
    ) -> Result<Vec<(Option<String>, TracedDelivery)>, StoreError> {
        let consumer = consumer.to_owned();
        let name = name.to_owned();
        let parked = |row: &Row| {
            Ok((
                row.get("message_id")?,
                TracedDelivery { parked: Some(read_parked(row)?), ..Default::default() },
            ))
        };
        let dead = |row: &Row| {
            Ok((
                row.get("message_id")?,
                TracedDelivery { dead: Some(read_record(row)?), ..Default::default() },
            ))
        };

        let reading = self.store().read(move |session| {
            async move {
                let mut found =
                    find_named(session, (PARKED.0, PARKED.1, PARKED_OF_KEY), &consumer, &name, parked)
                        .await?;
                found.extend(
                    find_named(session, (DEAD.0, DEAD.1, DEAD_DELIVERY_OF_KEY), &consumer, &name, dead)
                        .await?,
                );
                Ok(found)
            }
            .boxed()
        });
        reading.await
    }

    /// Returns the business key of the marker or conflict that has this message id. It may read all markers of the consumer.
    pub async fn key_of_message(&self, consumer: &str, id: &str) -> Result<Option<String>, StoreError> {
        let prepared = self.prepared().await?;
        let consumer = consumer.to_owned();
        let id = id.to_owned();
        let reading = self.store().read(move |session| {
            async move {
                let conflicts = (CONFLICTS.0, CONFLICTS.1, CONFLICT_OF_MESSAGE);
                let key =
                    find_named(session, conflicts, &consumer, &id, |row| row.get::<String>(0)).await?.pop();
                if key.is_some() || !prepared.shape().has("event_id") {
                    return Ok(key);
                }

                let select = Sql::new(
                    session.dialect(),
                    MARKER_OF_MESSAGE,
                    prepared.mapping().names(),
                    prepared.shape(),
                );
                let select =
                    query(&select).searching().set("consumer", &consumer).set("id", Bind::lossy(&id));
                Ok(select.fetch_optional(session).await?.map(|row| row.get::<String>(0)).transpose()?)
            }
            .boxed()
        });
        reading.await
    }

    /// Returns the contents that were applied under each key before a reprocessed conflict replaced their marker.
    pub async fn replaced_contents(
        &self,
        consumer: &str,
        keys: Vec<String>,
    ) -> Result<HashMap<String, Vec<String>>, StoreError> {
        let consumer = consumer.to_owned();
        let reading = self.store().read(move |session| {
            async move { find_records(session, CONFLICTS, &consumer, &keys, read_conflict).await }.boxed()
        });
        let contents = |(key, mut conflicts): (String, Vec<Conflict>)| {
            conflicts.retain(|conflict| conflict.is_resolved_as(REPROCESSED));
            conflicts.sort_by_key(|conflict| conflict.record.id);
            (key, conflicts.into_iter().map(|conflict| conflict.existing).collect())
        };
        Ok(reading.await?.into_iter().map(contents).collect())
    }

    /// Returns whether the marker table has the standard column `column`.
    pub async fn keeps(&self, column: &str) -> Result<bool, StoreError> {
        Ok(self.prepared().await?.shape().has(column))
    }

    /// Returns the marker and the conflicts that a consumer has for a business key.
    pub async fn trace_key(&self, consumer: &str, key: &str) -> Result<TracedKey, StoreError> {
        Ok(read_key(self, consumer, key).await?.traced)
    }
}

/// Selects [`TracedDelivery::conflict`] from the conflicts of the operation's key. Reprocessing replaces a marker, so
/// only the conflict still shows that the earlier message was applied.
fn conflict_of(operation: &Operation, conflicts: &[Conflict]) -> Option<TracedRecord> {
    let content = comparison_digest(operation);
    let own = conflicts.iter().find(|it| it.content_digest == content);
    // The marker is read after the conflicts, so a message that was still waiting may have replaced it.
    let may_have_replaced =
        |it: &&Conflict| it.is_resolved_as(REPROCESSED) || it.is_resolved_as(REPROCESSING);
    let replacing = conflicts.iter().filter(may_have_replaced).find(|it| it.has_met(operation));
    match replacing {
        Some(other) if own.is_none_or(|own| own.is_resolved_as("kept")) => {
            Some(TracedRecord { resolution: Some(REPLACED.into()), ..other.record.clone() })
        }
        Some(_) | None => own.map(|own| own.record.clone()),
    }
}

/// Like [`Inbox::trace_key`], and also returns whether the key was partly applied.
pub async fn read_key<D: Backend>(
    inbox: &Inbox<D>,
    consumer: &str,
    key: &str,
) -> Result<KeyRecords, StoreError> {
    let prepared = inbox.prepared().await?;
    let consumer = consumer.to_owned();
    let key = key.to_owned();
    let reading = inbox.store().read(move |session| {
        async move {
            let mut records = find_marker(session, &prepared, &consumer, &key).await?.unwrap_or_default();
            let conflicts = find_records(session, CONFLICTS, &consumer, &[key], read_conflict).await?;
            let conflicting = conflicts.into_values().flatten().filter_map(|conflict| conflict.event_id);
            records.traced.conflicting = conflicting.take(CONFLICTS_MAX).collect();
            Ok(records)
        }
        .boxed()
    });
    reading.await
}

/// Returns what the marker of a key says.
async fn find_marker(
    session: &mut Session<'_>,
    prepared: &PreparedInbox,
    consumer: &str,
    key: &str,
) -> Result<Option<KeyRecords>, UnitError> {
    let select = Sql::new(session.dialect(), MARKER_FIND, prepared.mapping().names(), prepared.shape());
    let row = query(&select).set("consumer", consumer).set("key", key).fetch_optional(session).await?;
    let text = |row: &Row, name: &str| if row.has(name) { row.get::<Option<String>>(name) } else { Ok(None) };
    let read = |row: Row| {
        let is_partial = is_provisional(text(&row, "fingerprint")?.as_deref());
        let traced = TracedKey {
            applied: !is_partial,
            event_id: text(&row, "event_id")?.filter(|id| !id.is_empty()),
            applied_at: text(&row, "applied_at")?,
            conflicting: Vec::new(),
        };
        Ok::<_, sqlx::Error>(KeyRecords { traced, is_partial })
    };
    Ok(row.map(read).transpose()?)
}

/// Looks up the parked rows or dead letters with these digests.
async fn find_messages<T>(
    session: &mut Session<'_>,
    table: LookupTable,
    consumer: &str,
    digests: &[String],
    read: fn(&Row) -> Result<T, sqlx::Error>,
) -> Result<StoredMessages<T>, UnitError> {
    let with_envelope = move |row: &Row| Ok((read_envelope(row)?, read(row)?));
    let found = find_records(session, table, consumer, digests, with_envelope).await?;
    Ok(found.into_iter().filter_map(|(digest, mut rows)| Some((digest, rows.pop()?))).collect())
}

/// Looks up the rows for the keys in `lookup_keys`, grouped by their first column.
async fn find_records<T>(
    session: &mut Session<'_>,
    (table, column, file): LookupTable,
    consumer: &str,
    lookup_keys: &[String],
    read: impl Fn(&Row) -> Result<T, sqlx::Error>,
) -> Result<HashMap<String, Vec<T>>, UnitError> {
    let mut found: HashMap<String, Vec<T>> = HashMap::new();
    if lookup_keys.is_empty() || !has_own_table(session, table, column).await? {
        return Ok(found);
    }
    let select = query(&session.own(file)).set("consumer", consumer);
    for row in select.list("keys", lookup_keys.iter().map(Bind::lossy)).fetch_all(session).await? {
        found.entry(row.get(0)?).or_default().push(read(&row)?);
    }
    Ok(found)
}

/// Looks up the rows that have `name`, which is a business key or a message id.
async fn find_named<T>(
    session: &mut Session<'_>,
    (table, column, file): LookupTable,
    consumer: &str,
    name: &str,
    read: impl Fn(&Row) -> Result<T, sqlx::Error>,
) -> Result<Vec<T>, UnitError> {
    if !has_own_table(session, table, column).await? {
        return Ok(Vec::new());
    }
    let select = query(&session.own(file)).set("consumer", consumer).set("name", Bind::lossy(name));
    Ok(select.fetch_all(session).await?.iter().map(read).collect::<Result<_, _>>()?)
}

fn read_conflict(row: &Row) -> Result<Conflict, sqlx::Error> {
    let mut record = read_record(row)?;
    // After a guard has skipped the reprocessed message, the operator must decide again.
    record.resolution.take_if(|resolution| resolution == SKIPPED);
    Ok(Conflict {
        content_digest: row.get("content_digest")?,
        event_id: row.get("event_id")?,
        existing_event_id: row.get("existing_event_id")?,
        existing: row.get("existing")?,
        record,
    })
}

fn read_record(row: &Row) -> Result<TracedRecord, sqlx::Error> {
    Ok(TracedRecord {
        id: row.get("id")?,
        reason: if row.has("reason") { row.get("reason")? } else { None },
        last_seen_at: row.get("last_seen_at")?,
        resolution: row.get("resolution")?,
    })
}

/// Returns `None` for a row that only keeps the place of a dead letter.
fn read_waiting(row: &Row) -> Result<Option<TracedParked>, sqlx::Error> {
    row.get::<bool>("is_waiting")?.then(|| read_parked(row)).transpose()
}

fn read_parked(row: &Row) -> Result<TracedParked, sqlx::Error> {
    Ok(TracedParked {
        detail: row.get("detail")?,
        attempts: row.get("attempts")?,
        due_at: row.get("due_at")?,
    })
}

fn read_progress(row: &Row) -> Result<Progress, sqlx::Error> {
    Ok(Progress { version: row.get(1)?, state: row.get(2)? })
}
