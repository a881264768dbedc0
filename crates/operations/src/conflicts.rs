//! Works out what is known about both sides of a conflict, for `consign conflicts` and the dashboard.
//!
//! A conflict's record has the compared values or the fingerprint of the marker that its message met. It may also have
//! a payload for the applied side, but that was read from the outbox afterwards, and the row may have changed or belong
//! to another event with the same id. So this file reports only as much of that payload as the fingerprint proves.

use std::collections::{BTreeMap, HashMap};

use consign_config::Config;
use consign_core::declared::{BindingSource, DeclaredComparison, DeclaredConsumer};
use consign_core::delivery::Message;
use consign_core::json::Json;
use consign_core::operation::{Comparison, content_part};
use consign_core::ports::StoreError;
use consign_store::Inbox;
use consign_store::record::ConflictRecord;

/// One value that a consumer compares.
#[derive(Debug)]
pub struct ComparedValue<'c> {
    /// The marker's column, or the binding's name in a fingerprint.
    pub name: &'c str,
    /// The JSON pointer of the payload's field, unless the value comes from elsewhere.
    pub pointer: Option<&'c str>,
    pub text: String,
}

/// Returns the contents that were applied under the key of each unresolved conflict before its applied side, by the
/// conflict's id. Reprocessing replaces a marker, but does not undo the earlier change.
pub async fn applied_earlier(
    inbox: &Inbox,
    conflicts: &[ConflictRecord],
) -> Result<HashMap<i64, Vec<String>>, StoreError> {
    let mut by_consumer: BTreeMap<&str, Vec<&ConflictRecord>> = BTreeMap::new();
    for conflict in conflicts.iter().filter(|conflict| conflict.resolved_at.is_none()) {
        by_consumer.entry(&conflict.consumer).or_default().push(conflict);
    }

    let mut earlier = HashMap::new();
    for (consumer, conflicts) in by_consumer {
        let keys = conflicts.iter().map(|conflict| conflict.business_key.clone()).collect();
        let replaced = inbox.replaced_contents(consumer, keys).await?;
        earlier
            .extend(conflicts.iter().filter_map(|it| Some((it.id, replaced.get(&it.business_key)?.clone()))));
    }
    Ok(earlier)
}

/// Returns the applied message's payload, if the marker's fingerprint covers the whole payload and matches it.
pub fn applied_payload(conflict: &ConflictRecord) -> Option<&[u8]> {
    let payload = conflict.existing_payload.as_deref()?;
    let message = applied_candidate(conflict)?;
    // A Rust consumer's fingerprint may leave out the message's type.
    let of_payload = Json::parse(payload).ok().map(|json| Comparison::fingerprint_of(&json));
    let mut fingerprints = of_payload.into_iter().chain([Comparison::content_of(&message)]);
    fingerprints.any(|fingerprint| is_applied(conflict, &fingerprint)).then_some(payload)
}

/// Returns the compared values of the applied message, if the marker stores them or its fingerprint proves them.
pub fn applied_values<'c>(config: &'c Config, conflict: &ConflictRecord) -> Option<Vec<ComparedValue<'c>>> {
    split_values(config, conflict, &conflict.existing).or_else(|| {
        let consumer = find_consumer(config, conflict)?;
        let message = applied_candidate(conflict)?;
        let (operation, _) = consumer.operation(&message).ok()?;
        fingerprinted_values(consumer, &message).filter(|_| is_applied(conflict, &operation.comparison))
    })
}

/// Returns the compared values of the conflicting message, if the config has its consumer.
pub fn received_values<'c>(config: &'c Config, conflict: &ConflictRecord) -> Option<Vec<ComparedValue<'c>>> {
    split_values(config, conflict, &conflict.comparison)
        .or_else(|| fingerprinted_values(find_consumer(config, conflict)?, &received_message(conflict)))
}

/// Splits one side's `column=value, …` into its values. Returns `None` unless `text` has exactly the columns that the
/// consumer compares.
pub fn split_values<'c>(
    config: &'c Config,
    conflict: &ConflictRecord,
    text: &str,
) -> Option<Vec<ComparedValue<'c>>> {
    let consumer = find_consumer(config, conflict)?;
    let DeclaredComparison::Columns(columns) = consumer.comparison() else { return None };
    let outbox = text.starts_with("outbox=").then_some(("outbox", None));
    let columns = columns.iter().map(|it| (it.column.as_str(), pointer_of(consumer, &it.binding)));
    let fields: Vec<_> = outbox.into_iter().chain(columns).collect();

    let names: Vec<&str> = fields.iter().map(|(name, _)| *name).collect();
    let values = fields.into_iter().zip(split(text, &names)?);
    Some(values.map(|((name, pointer), text)| ComparedValue { name, pointer, text: text.into() }).collect())
}

/// Formats values as `name=value, …`.
pub fn join_values(values: &[ComparedValue<'_>]) -> String {
    values.iter().map(|value| format!("{}={}", value.name, value.text)).collect::<Vec<_>>().join(", ")
}

/// Values are not quoted, so this gives up if a separator occurs twice. Part of a masked value could otherwise be
/// shown as its neighbour's.
fn split<'t>(text: &'t str, names: &[&str]) -> Option<Vec<&'t str>> {
    let (first, others) = names.split_first()?;
    let mut rest = text.strip_prefix(first)?.strip_prefix('=')?;
    let mut values = Vec::new();
    for name in others {
        let separator = format!(", {name}=");
        let (value, after) = rest.split_once(&separator).filter(|_| text.matches(&separator).count() == 1)?;
        values.push(value);
        rest = after;
    }
    values.push(rest);
    Some(values)
}

fn fingerprinted_values<'c>(
    consumer: &'c DeclaredConsumer,
    message: &Message,
) -> Option<Vec<ComparedValue<'c>>> {
    let DeclaredComparison::Fingerprint(names) = consumer.comparison() else { return None };
    let fields = consumer.bindings().read(&*consumer.decode(message).ok()?).ok()?;
    let value = |name: &'c String| {
        Some(ComparedValue { name, pointer: pointer_of(consumer, name), text: fields.get(name)?.text() })
    };
    names.iter().map(value).collect()
}

/// Returns whether the marker that the conflict's message met has this fingerprint.
fn is_applied(conflict: &ConflictRecord, comparison: &Comparison) -> bool {
    let Comparison::Fingerprint(fingerprint) = comparison else { return false };
    let stored = conflict.existing.rsplit_once("fingerprint=");
    stored.is_some_and(|(_, stored)| content_part(stored) == content_part(fingerprint))
}

/// Returns the message that may have been applied. Only its payload is recorded, so the rest is the conflicting one's.
fn applied_candidate(conflict: &ConflictRecord) -> Option<Message> {
    let body = conflict.existing_payload.clone()?;
    let is_whole = conflict.existing_payload_bytes.is_none_or(|bytes| bytes <= body.len() as u64);
    is_whole.then(|| Message { body, ..received_message(conflict) })
}

fn received_message(conflict: &ConflictRecord) -> Message {
    Message {
        id: conflict.message_id.clone(),
        message_type: conflict.message_type.clone(),
        headers: conflict.headers.clone(),
        body: conflict.payload.clone(),
        source: conflict.source.clone(),
        ..Message::default()
    }
}

fn find_consumer<'c>(config: &'c Config, conflict: &ConflictRecord) -> Option<&'c DeclaredConsumer> {
    config.consumers.iter().map(|it| &*it.consumer).find(|it| it.name() == conflict.consumer)
}

fn pointer_of<'c>(consumer: &'c DeclaredConsumer, binding: &str) -> Option<&'c str> {
    match &consumer.bindings().get(binding)?.source {
        BindingSource::Pointer(pointer) => Some(pointer),
        BindingSource::Header(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compared_values_are_split_only_if_that_is_unambiguous() {
        let names = ["card", "amount"];

        assert_eq!(split("card=a, b=c, amount=1", &names), Some(vec!["a, b=c", "1"]));
        for text in ["card=a, amount=secret, amount=1", "card=a", "amount=1, card=a", "fingerprint=00"] {
            assert_eq!(split(text, &names), None, "{text}");
        }
    }

    #[test]
    fn a_payload_is_the_applied_one_only_if_it_has_the_markers_fingerprint() {
        const APPLIED: &[u8] = br#"{"amount":100}"#;
        let with_type = Comparison::content_of(&Message { body: APPLIED.into(), ..Message::default() });
        for fingerprint in [with_type, Comparison::fingerprint_of(&Json::parse(APPLIED).unwrap())] {
            let conflict = |stored: &'static [u8]| ConflictRecord {
                existing: fingerprint.text(),
                existing_payload: Some(stored.into()),
                ..ConflictRecord::default()
            };

            assert_eq!(applied_payload(&conflict(APPLIED)), Some(APPLIED));
            assert_eq!(applied_payload(&conflict(br#"{"amount":777}"#)), None);
        }
    }
}
