//! Prepares rows for consign's own tables: conflicts, dead letters, parked messages and audit entries.
//!
//! A *draft* is such a row before it is inserted, with its values fitted to the column limits, which are the
//! same in every database. Descriptive text is truncated. A key that is too long is an error instead, because
//! a truncated key would be a different key.

use std::collections::BTreeMap;

use bytes::Bytes;
use consign_core::delivery::Message;
use consign_core::event::{EventId, Headers};
use consign_core::json::Json;
use consign_core::operation::{Comparison, Operation, StoredMarker};
use consign_core::ports::{DeadDelivery, ParkDelivery, ParkReason, StoreError};
use consign_core::value::{Value, ValueType};
use sha2::{Digest, Sha256};

use crate::operators::record::Audit;
use crate::table::diagnostic::cut;
use identity::MessageIdentity;

pub(crate) mod identity;
mod requeue;

/// Payloads in a conflict record are truncated to this length.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 64 * 1024;
/// Limits of the text columns. They are in bytes, so that a value fits with any characters.
pub(crate) const TEXT_BYTES_MAX: usize = 60_000;
const REASON_BYTES_MAX: usize = 1024;
const NAME_BYTES_MAX: usize = 255;
const ACTOR_BYTES_MAX: usize = 128;
/// Limits of the key columns, in characters.
const CONSUMER_MAX: usize = 128;
const KEY_MAX: usize = 512;
const AGGREGATE_MAX: usize = 255;
const STATE_MAX: usize = 64;

/// The parts of a message that are needed to process it again.
#[derive(Clone, Debug)]
pub(crate) struct MessageDraft {
    pub(crate) id: Option<String>,
    pub(crate) message_type: Option<String>,
    pub(crate) source: String,
    /// A JSON object.
    pub(crate) headers: String,
    /// The full body.
    pub(crate) body: Bytes,
}

#[derive(Clone, Debug)]
pub(crate) struct ConflictDraft {
    pub(crate) consumer: String,
    pub(crate) key: String,
    /// The digest of the conflicting message's compared values.
    pub(crate) digest: String,
    pub(crate) event_id: Option<String>,
    pub(crate) existing_event_id: Option<String>,
    /// The compared values of the conflicting message, as text for operators.
    pub(crate) comparison: String,
    /// The same for the message that was applied.
    pub(crate) existing: String,
    pub(crate) message: MessageDraft,
}

#[derive(Clone, Debug)]
pub(crate) struct DeadDraft {
    pub(crate) consumer: String,
    pub(crate) identity: MessageIdentity,
    pub(crate) key: Option<String>,
    pub(crate) reason: String,
    pub(crate) attempts: i64,
    /// The full length of the body. `message` may hold only a part.
    pub(crate) payload_bytes: i64,
    pub(crate) message: MessageDraft,
}

#[derive(Clone, Debug)]
pub(crate) struct ParkedDraft {
    pub(crate) consumer: String,
    pub(crate) identity: MessageIdentity,
    pub(crate) key: Option<String>,
    pub(crate) reason: ParkReason,
    pub(crate) detail: String,
    pub(crate) attempts: i64,
    /// With `version`, the message's place in the order that a guard enforces. Without it, the aggregate whose later
    /// messages wait for this one.
    pub(crate) aggregate: Option<String>,
    pub(crate) version: Option<i64>,
    pub(crate) delay_micros: i64,
    pub(crate) message: MessageDraft,
}

#[derive(Clone, Debug)]
pub(crate) struct AuditDraft {
    pub(crate) actor: String,
    pub(crate) action: &'static str,
    pub(crate) subject: String,
    pub(crate) detail: Option<String>,
}

impl MessageDraft {
    fn new(message: &Message) -> Self {
        Self {
            id: message.id.as_deref().map(truncated_name),
            message_type: message.message_type.as_deref().map(truncated_name),
            source: truncated_name(&message.source),
            headers: headers_text(&message.headers),
            body: message.body.clone(),
        }
    }

    /// Returns the first `bytes_max` bytes of the body.
    pub(crate) fn body_within(&self, bytes_max: usize) -> &[u8] {
        &self.body[..self.body.len().min(bytes_max)]
    }

    pub(crate) fn body_bytes(&self) -> i64 {
        i64::try_from(self.body.len()).unwrap_or(i64::MAX)
    }
}

impl ConflictDraft {
    /// Fails if the consumer name or the business key is longer than its column.
    pub(crate) fn new(
        operation: &Operation,
        message: &Message,
        existing: &StoredMarker,
    ) -> Result<Self, StoreError> {
        let event_id = operation.event_id.as_ref().map(EventId::as_str).or(message.id.as_deref());
        let comparison = operation.distinction();
        let applied = operation.describe_marker(existing, &existing_text(&operation.comparison, existing));
        Ok(Self {
            consumer: whole_consumer(&operation.consumer)?,
            key: copy_key("business_key", &operation.key, KEY_MAX)?,
            digest: comparison_digest(operation),
            event_id: event_id.map(truncated_name),
            existing_event_id: existing.event_id.as_deref().map(truncated_name),
            comparison: cut(&comparison, TEXT_BYTES_MAX).to_owned(),
            existing: cut(&applied, TEXT_BYTES_MAX).to_owned(),
            message: MessageDraft::new(message),
        })
    }

    /// Drafts the conflict of a message whose aggregate version was already applied under another business key. A
    /// guard stores only the version, so the applied event and its content are unknown.
    pub(crate) fn of_reused_version(operation: &Operation, message: &Message) -> Result<Self, StoreError> {
        let existing = operation.guard.as_ref().and_then(|guard| {
            Some(format!("version {} of {} under another key", guard.version()?, guard.aggregate))
        });
        let existing = cut(&existing.unwrap_or_default(), TEXT_BYTES_MAX).to_owned();
        Ok(Self { existing, ..Self::new(operation, message, &StoredMarker::default())? })
    }
}

impl DeadDraft {
    /// Fails if the consumer name is longer than its column.
    pub(crate) fn new(dead: &DeadDelivery<'_>) -> Result<Self, StoreError> {
        Ok(Self {
            consumer: whole_consumer(dead.consumer)?,
            identity: MessageIdentity::new(dead.message, dead.business_key),
            key: dead.business_key.map(truncated_name),
            reason: cut(dead.reason, REASON_BYTES_MAX).to_owned(),
            attempts: i64::from(dead.message.delivery_count),
            payload_bytes: i64::try_from(dead.message.body.len()).unwrap_or(i64::MAX),
            message: MessageDraft::new(dead.message),
        })
    }

    /// Splits the body into records of at most `bytes_max` each.
    pub(crate) fn parts(&self, bytes_max: usize) -> impl Iterator<Item = Self> {
        let body = &self.message.body;
        let count = body.len().div_ceil(bytes_max);
        (0..count).map(move |number| {
            let from = number * bytes_max;
            let mut part = self.clone();
            part.message.body = body.slice(from..body.len().min(from + bytes_max));
            let reason = format!("part {} of {count}: {}", number + 1, self.reason);
            cut(&reason, REASON_BYTES_MAX).clone_into(&mut part.reason);
            part
        })
    }
}

impl ParkedDraft {
    /// Fails if the consumer name, the business key or the aggregate is longer than its column.
    pub(crate) fn new(parked: &ParkDelivery<'_>) -> Result<Self, StoreError> {
        let aggregate = parked.step.map(|(aggregate, _)| aggregate).or(parked.aggregate);
        let aggregate = aggregate.map(whole_aggregate).transpose()?;
        Ok(Self {
            consumer: whole_consumer(parked.consumer)?,
            identity: MessageIdentity::new(parked.message, parked.business_key),
            key: parked.business_key.map(|key| copy_key("business_key", key, KEY_MAX)).transpose()?,
            reason: parked.reason,
            detail: cut(parked.detail, REASON_BYTES_MAX).to_owned(),
            attempts: i64::from(parked.attempts),
            aggregate,
            version: parked.step.map(|(_, version)| version),
            delay_micros: crate::table::numbers::micros(parked.delay),
            message: MessageDraft::new(parked.message),
        })
    }
}

impl AuditDraft {
    pub(crate) fn new(audit: &Audit, action: &'static str, subject: &str) -> Self {
        Self {
            actor: cut(&audit.actor, ACTOR_BYTES_MAX).to_owned(),
            action,
            subject: truncated_name(subject),
            detail: audit.detail.as_deref().map(|detail| cut(detail, REASON_BYTES_MAX).to_owned()),
        }
    }
}

pub(crate) const fn reason_word(reason: ParkReason) -> &'static str {
    match reason {
        ParkReason::Retry => "RETRY",
        ParkReason::Gap => "GAP",
        ParkReason::Requeued => "REQUEUED",
        ParkReason::Held => "HELD",
        ParkReason::Behind => "BEHIND",
        ParkReason::Dead => "DEAD",
    }
}

/// Parses a stored reason. An unknown value from a newer release is treated as an ordinary retry.
pub(crate) fn reason_of(word: &str) -> ParkReason {
    match word {
        "GAP" => ParkReason::Gap,
        "REQUEUED" => ParkReason::Requeued,
        "HELD" => ParkReason::Held,
        "BEHIND" => ParkReason::Behind,
        "DEAD" => ParkReason::Dead,
        _ => ParkReason::Retry,
    }
}

/// Copies a consumer name, or fails if it is longer than its column.
pub(crate) fn whole_consumer(consumer: &str) -> Result<String, StoreError> {
    copy_key("consumer_name", consumer, CONSUMER_MAX)
}

pub(crate) fn whole_aggregate(aggregate: &str) -> Result<String, StoreError> {
    copy_key("aggregate", aggregate, AGGREGATE_MAX)
}

pub(crate) fn whole_state(state: &str) -> Result<String, StoreError> {
    copy_key("state", state, STATE_MAX)
}

/// Returns the digest of a further part of a dead letter. The first part has the number 0.
pub(crate) fn part_digest(first_digest: &str, number: usize) -> String {
    digest([first_digest.as_bytes(), number.to_string().as_bytes()])
}

/// Returns the digest that deduplicates conflict records.
pub(crate) fn comparison_digest(operation: &Operation) -> String {
    digest([operation.distinction().as_bytes()])
}

pub(crate) fn truncated_name(text: &str) -> String {
    cut(text, NAME_BYTES_MAX).to_owned()
}

/// Copies a key, or fails if it is longer than its column. A truncated key would be a different key.
fn copy_key(column: &str, text: &str, characters_max: usize) -> Result<String, StoreError> {
    let characters = text.chars().count();
    if characters > characters_max {
        return Err(StoreError::Data(format!(
            "{column} has {characters} characters, but its column allows at most {characters_max}: shorten \
             the value"
        )));
    }
    Ok(text.into())
}

/// Formats the stored marker's values as `column=value, …`, to be shown next to the conflicting message's.
fn existing_text(comparison: &Comparison, existing: &StoredMarker) -> String {
    let Comparison::Columns(compared) = comparison else { return String::new() };
    let texts = compared.iter().map(|compared| {
        let stored = existing.columns.get(&compared.column).and_then(Option::as_deref);
        format!("{}={}", compared.column, stored_text(&compared.value, stored.unwrap_or_default()))
    });
    texts.collect::<Vec<_>>().join(", ")
}

/// Formats a marker's stored value like the message's `value`, so that only real differences show. For
/// example, the column returns `100.000000000000000000` for 100, and `1` for true.
fn stored_text(value: &Value, stored: &str) -> String {
    let read = |kind| Value::read(&Json::parse(stored.as_bytes()).ok()?, kind).ok();
    let normalized = match value {
        _ if value.same_as_stored(Some(stored)) => Some(value.clone()),
        Value::Integer(_) | Value::Decimal(_) => read(ValueType::Decimal),
        Value::Json(_) => read(ValueType::Json),
        Value::Boolean(_) => matches!(stored, "0" | "1").then(|| Value::Boolean(stored == "1")),
        Value::Null | Value::Text(_) | Value::Timestamp(_) => None,
    };
    normalized.map_or_else(|| stored.to_owned(), |value| value.text())
}

/// Serializes headers as a JSON object.
fn headers_text(headers: &Headers) -> String {
    Json::Object(joined_headers(headers).into_iter().map(|(name, text)| (name, Json::Text(text))).collect())
        .canonical()
}

/// Joins the values of headers with the same name by commas, as in HTTP.
fn joined_headers(headers: &Headers) -> BTreeMap<String, String> {
    let mut joined: BTreeMap<String, String> = BTreeMap::new();
    for (name, text) in headers {
        joined
            .entry(name.clone())
            .and_modify(|list| list.extend([", ", text]))
            .or_insert_with(|| text.clone());
    }
    joined
}

pub(crate) fn digest<const N: usize>(parts: [&[u8]; N]) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update(part);
    }
    hex::encode(hash.finalize())
}

#[cfg(test)]
mod stored_values {
    use super::*;

    #[test]
    fn a_markers_value_is_written_like_the_value_that_it_conflicts_with() {
        for (value, stored, shown) in [
            (Value::Decimal("999".into()), "100.000000000000000000", "100"),
            (Value::Decimal("19.9".into()), "-0.500000000000000000", "-0.5"),
            (Value::Integer(7), "7.00", "7"),
            (Value::Boolean(false), "1", "true"),
            (Value::Json("{}".into()), r#"{"b": 1, "a": 2}"#, r#"{"a":2,"b":1}"#),
            (Value::Text("1.1".into()), "1.10", "1.10"),
            (Value::Decimal("1".into()), "no number", "no number"),
        ] {
            assert_eq!(stored_text(&value, stored), shown);
        }
    }
}
