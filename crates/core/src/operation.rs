//! Operations: the unit of deduplication, and the comparison that distinguishes a duplicate from a conflict.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use crate::delivery::Message;
use crate::event::EventId;
use crate::guard::Guard;
use crate::json::Json;
use crate::value::Value;

/// Starts a *content fingerprint*, which covers a message's type and whole payload. Consumers that deduplicate by
/// message id write one by default. It has 64 characters, like any other fingerprint.
const CONTENT_PREFIX: &str = "content:";

/// A stored fingerprint may end with this sign and [`OUTBOX_DIGITS`] of the hash of an outbox's name. They replace the end
/// of the content's hash, or stand alone if columns are compared. The client packages write the same.
const BEFORE_OUTBOX: char = '@';
/// In the same place, a client package may write this sign and a hash that covers the message's type.
const BEFORE_TYPE: char = '#';
const OUTBOX_DIGITS: usize = 15;
const CONTENT_DIGITS: usize = 48;

/// Returns the part of a fingerprint that is equal for equal content from all outboxes.
pub fn content_part(fingerprint: &str) -> &str {
    fingerprint.get(..CONTENT_DIGITS).unwrap_or(fingerprint)
}

/// Returns the part of a fingerprint that names an outbox.
pub fn outbox_part(fingerprint: &str) -> Option<&str> {
    Some(fingerprint.split_once(BEFORE_OUTBOX)?.1)
}

/// Returns the [`outbox_part`] of the markers for the events of this outbox.
pub fn outbox_hash(name: &str) -> String {
    hex::encode(Sha256::digest(name))[..OUTBOX_DIGITS].to_owned()
}

/// One business operation of one consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The consumer's name.
    pub consumer: String,
    /// The business key, which is equal for all messages about the same fact, whatever their event ids.
    pub key: String,
    /// The id of the event that carried the operation.
    pub event_id: Option<EventId>,
    /// The values that must be equal for a second message with this key to be a duplicate.
    pub comparison: Comparison,
    /// The comparison's version, from 1, stored with the marker. Raise it when the compared fields change.
    pub comparison_version: u32,
    /// The comparisons of earlier versions, so that adding a field does not turn old markers into conflicts.
    pub earlier: Vec<EarlierComparison>,
    /// The aggregate's version, when the message carries one.
    pub aggregate_version: Option<i64>,
    /// The rule that keeps an old version from overwriting a new one.
    pub guard: Option<Guard>,
    /// The outbox that the message names in its header `consign-outbox`. Two tenants can both have an order 42, so a key
    /// that was applied for another outbox is a conflict.
    pub outbox: Option<String>,
}

/// An operation's comparison under an earlier version of the consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierComparison {
    /// The earlier version number.
    pub version: u32,
    /// That version's comparison, with this message's values.
    pub comparison: Comparison,
}

/// The values that distinguish a duplicate from a conflict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// Named columns of the marker table.
    Columns(Vec<Compared>),
    /// A digest of selected payload fields in canonical form: 64 lower-case hexadecimal digits. A digest of the
    /// message's type and whole payload has `content:` in place of the first eight.
    Fingerprint(String),
}

/// One comparison column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compared {
    /// The column's name.
    pub column: String,
    /// The value this operation carries.
    pub value: Value,
}

/// A marker (deduplication record) as read from the database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredMarker {
    /// The event that was applied.
    pub event_id: Option<String>,
    /// The comparison columns as text, by name.
    pub columns: BTreeMap<String, Option<String>>,
    /// The fingerprint column.
    pub fingerprint: Option<String>,
    /// The comparison version that wrote the marker. `None` means 1, and so does the 0 of a client package's copy.
    pub comparison_version: Option<u32>,
}

/// The marker was written by a version of the comparison that this consumer does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the deduplication record was written by comparison version {0}, which this consumer does not know: \
     deploy the config that wrote it, or add that version to compare_history"
)]
pub struct UnknownComparison(pub u32);

impl Default for Operation {
    fn default() -> Self {
        Self {
            consumer: String::new(),
            key: String::new(),
            event_id: None,
            comparison: Comparison::Columns(Vec::new()),
            comparison_version: 1,
            earlier: Vec::new(),
            aggregate_version: None,
            guard: None,
            outbox: None,
        }
    }
}

impl Operation {
    /// Returns true if the marker records this operation, under the comparison version that wrote it.
    pub fn same_as(&self, stored: &StoredMarker) -> Result<bool, UnknownComparison> {
        let version = stored.comparison_version.unwrap_or(1).max(1);
        let current = (version == self.comparison_version).then_some(&self.comparison);
        let earlier = self.earlier.iter().filter(|earlier| earlier.version == version);
        let mut candidates = current.into_iter().chain(earlier.map(|earlier| &earlier.comparison));
        // There is usually one candidate. A consumer written in Rust can have two with the same version: the
        // fingerprint of the payload alone, and the content fingerprint. The marker's prefix shows which one it
        // stored.
        let of_same_kind =
            candidates.clone().find(|comparison| comparison.is_content() == stored.has_content());
        let comparison = of_same_kind.or_else(|| candidates.next()).ok_or(UnknownComparison(version))?;
        let is_of_other_outbox =
            stored.outbox_hash().zip(self.outbox_hash()).is_some_and(|(applied, own)| applied != own);
        Ok(comparison.matches(stored) && !is_of_other_outbox)
    }

    /// Returns the value for the column `fingerprint` of a new marker.
    pub fn stored_fingerprint(&self) -> Option<String> {
        let digest = match &self.comparison {
            Comparison::Fingerprint(digest) => Some(digest),
            Comparison::Columns(_) => None,
        };
        let Some(outbox) = self.outbox_hash() else { return digest.cloned() };
        Some(format!("{}{BEFORE_OUTBOX}{outbox}", digest.map_or("", |digest| content_part(digest))))
    }

    /// Formats what distinguishes this operation from others with its key, for conflict records.
    pub fn distinction(&self) -> String {
        self.outbox.as_ref().map_or_else(|| self.comparison.text(), |name| self.text_in(name))
    }

    /// Formats the marker that this operation conflicts with. `compared` is the text of its comparison columns. Of
    /// another outbox, only the hash is known.
    pub fn describe_marker(&self, stored: &StoredMarker, compared: &str) -> String {
        let fingerprint = stored.fingerprint.as_deref().unwrap_or_default();
        let compared = match &self.comparison {
            Comparison::Columns(_) => compared.to_owned(),
            Comparison::Fingerprint(_) => {
                format!("fingerprint={}", fingerprint.split(BEFORE_OUTBOX).next().unwrap_or_default())
            }
        };
        match (stored.outbox_hash(), &self.outbox) {
            (None, _) => compared,
            (Some(hash), Some(name)) if self.outbox_hash().as_deref() == Some(hash) => {
                with_outbox(name, &compared)
            }
            (Some(hash), _) => with_outbox(&format!("{BEFORE_OUTBOX}{hash}"), &compared),
        }
    }

    /// Returns whether `text` is what [`Self::describe_marker`] gives for this operation's own marker.
    pub fn is_described_by(&self, text: &str) -> bool {
        let hashed = self.outbox_hash().map(|hash| self.text_in(&format!("{BEFORE_OUTBOX}{hash}")));
        text == self.comparison.text() || text == self.distinction() || hashed.as_deref() == Some(text)
    }

    fn text_in(&self, outbox: &str) -> String {
        match &self.comparison {
            Comparison::Columns(_) => with_outbox(outbox, &self.comparison.text()),
            Comparison::Fingerprint(digest) => {
                with_outbox(outbox, &format!("fingerprint={}", content_part(digest)))
            }
        }
    }

    fn outbox_hash(&self) -> Option<String> {
        self.outbox.as_deref().map(outbox_hash)
    }

    /// Returns the distinct marker columns of all comparison versions.
    pub fn marker_columns(&self) -> Vec<&str> {
        let mut names: Vec<&str> = Vec::new();
        for comparison in self.comparisons() {
            let Comparison::Columns(columns) = comparison else { continue };
            for compared in columns {
                if !names.contains(&compared.column.as_str()) {
                    names.push(&compared.column);
                }
            }
        }
        names
    }

    /// Returns true if any comparison version needs the column `fingerprint`. The default comparison of a message's
    /// content uses that column only if it exists.
    pub fn uses_fingerprint(&self) -> bool {
        self.comparisons()
            .any(|comparison| matches!(comparison, Comparison::Fingerprint(_)) && !comparison.is_content())
    }

    fn comparisons(&self) -> impl Iterator<Item = &Comparison> {
        std::iter::once(&self.comparison).chain(self.earlier.iter().map(|earlier| &earlier.comparison))
    }
}

fn with_outbox(outbox: &str, compared: &str) -> String {
    if compared.is_empty() { format!("outbox={outbox}") } else { format!("outbox={outbox}, {compared}") }
}

impl StoredMarker {
    fn outbox_hash(&self) -> Option<&str> {
        outbox_part(self.fingerprint.as_deref()?)
    }

    fn has_content(&self) -> bool {
        self.fingerprint.as_deref().is_some_and(|fingerprint| fingerprint.starts_with(CONTENT_PREFIX))
    }
}

impl Comparison {
    /// Returns the content fingerprint of a message. A payload that is not JSON counts byte by byte.
    pub fn content_of(message: &Message) -> Self {
        let payload = match Json::parse(&message.body) {
            Ok(json) => Self::fingerprint_of(&json),
            Err(_) => Self::Fingerprint(hex::encode(Sha256::digest(&message.body))),
        };
        payload.with_type_of(message)
    }

    /// Extends the fingerprint of a whole payload to a content fingerprint. Markers store the result, so it must never
    /// change.
    #[must_use]
    pub fn with_type_of(&self, message: &Message) -> Self {
        let event_type = message.message_type.as_deref().unwrap_or_default();
        let digest = hex::encode(Sha256::new().chain_update(self.text()).chain_update(event_type).finalize());
        Self::Fingerprint(format!("{CONTENT_PREFIX}{}", &digest[CONTENT_PREFIX.len()..]))
    }

    /// Returns true for the default comparison of a message's type and whole payload.
    pub fn is_content(&self) -> bool {
        matches!(self, Self::Fingerprint(digest) if digest.starts_with(CONTENT_PREFIX))
    }

    /// Fingerprints a whole payload. Key order, white space and number formatting do not affect the result.
    pub fn fingerprint_of(payload: &Json) -> Self {
        Self::Fingerprint(hex::encode(Sha256::digest(payload.canonical())))
    }

    /// Returns true if the marker holds the same values.
    pub fn matches(&self, stored: &StoredMarker) -> bool {
        match self {
            Self::Columns(columns) => columns.iter().all(|compared| {
                stored
                    .columns
                    .get(&compared.column)
                    .is_some_and(|text| compared.value.same_as_stored(text.as_deref()))
            }),
            // Without a content fingerprint, the marker is from a time or a table in which the key alone decided.
            Self::Fingerprint(_) if self.is_content() && !stored.has_content() => true,
            Self::Fingerprint(wanted) => stored.fingerprint.as_deref().is_some_and(|found| {
                found
                    .split_once([BEFORE_OUTBOX, BEFORE_TYPE])
                    .map_or(found == wanted, |(content, _)| content == content_part(wanted))
            }),
        }
    }

    /// Formats the comparison for conflict records. The idempotency keys of pushed messages derive from this
    /// text, so its format must never change.
    pub fn text(&self) -> String {
        match self {
            Self::Columns(columns) => columns
                .iter()
                .map(|compared| format!("{}={}", compared.column, compared.value.text()))
                .collect::<Vec<_>>()
                .join(", "),
            Self::Fingerprint(digest) => format!("fingerprint={digest}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn amount(value: Value) -> Comparison {
        Comparison::Columns(vec![Compared { column: "amount".into(), value }])
    }

    fn stored(text: &str) -> StoredMarker {
        let columns = BTreeMap::from([("amount".to_owned(), Some(text.to_owned()))]);
        StoredMarker { columns, ..StoredMarker::default() }
    }

    #[test]
    fn numbers_are_the_same_by_value_and_text_by_bytes() {
        assert!(amount(Value::Integer(100)).matches(&stored("100")));
        assert!(amount(Value::Decimal("10.5".into())).matches(&stored("10.500")));
        assert!(!amount(Value::Integer(100)).matches(&stored("101")));
        assert!(!amount(Value::Text("a".into())).matches(&stored("A")));
        assert!(!amount(Value::Text("a".into())).matches(&stored("a ")));
    }

    #[test]
    fn integers_above_two_to_the_53_never_collide() {
        assert!(!amount(Value::Integer(9_007_199_254_740_993)).matches(&stored("9007199254740992")));
    }

    #[test]
    fn only_a_known_other_outbox_makes_equal_content_a_conflict() {
        let digest = |digit: &str| Comparison::Fingerprint(digit.repeat(64));
        let from = |outbox: Option<&str>, comparison| Operation {
            outbox: outbox.map(str::to_owned),
            comparison,
            ..Operation::default()
        };
        let marker =
            |applied: &Operation| StoredMarker { fingerprint: applied.stored_fingerprint(), ..stored("1") };

        for comparison in [digest("a"), amount(Value::Integer(1))] {
            for (applied, arrived, is_same) in [
                (Some("eu"), Some("eu"), true),
                (Some("eu"), Some("us"), false),
                (Some("eu"), None, true),
                (None, Some("us"), true),
            ] {
                let applied = from(applied, comparison.clone());
                let marker = marker(&applied);
                assert!(applied.is_described_by(
                    &from(arrived, comparison.clone()).describe_marker(&marker, "amount=1")
                ));
                assert_eq!(from(arrived, comparison.clone()).same_as(&marker), Ok(is_same), "{marker:?}");
                assert_eq!(from(arrived, digest("b")).same_as(&marker), Ok(false), "{marker:?}");
            }
        }
        assert_eq!(
            from(Some("eu"), digest("a")).stored_fingerprint(),
            Some("a".repeat(48) + "@4d0282941aaf2d6")
        );
    }

    #[test]
    fn a_marker_without_the_column_is_not_the_same() {
        assert!(!amount(Value::Integer(1)).matches(&StoredMarker::default()));
    }

    #[test]
    fn a_fingerprint_of_any_version_needs_its_column() {
        let fingerprint = || Comparison::fingerprint_of(&Json::parse(b"{}").unwrap());
        let by = |comparison, earlier: Vec<Comparison>| {
            let earlier = earlier.into_iter().zip(1..);
            let earlier = earlier.map(|(comparison, version)| EarlierComparison { version, comparison });
            Operation { comparison, earlier: earlier.collect(), ..Operation::default() }
        };
        let columns = || amount(Value::Integer(1));

        assert!(by(fingerprint(), vec![]).uses_fingerprint());
        assert!(by(columns(), vec![columns(), fingerprint()]).uses_fingerprint());
        assert!(!by(columns(), vec![columns()]).uses_fingerprint());
    }

    #[test]
    fn a_fingerprint_matches_itself_alone() {
        let one = Comparison::fingerprint_of(&Json::parse(br#"{"a":1.0,"b":2}"#).unwrap());
        let Comparison::Fingerprint(digest) = &one else { panic!("{one:?}") };
        let other = Comparison::fingerprint_of(&Json::parse(br#"{"a":1,"b":3}"#).unwrap());
        let marker = StoredMarker { fingerprint: Some(digest.clone()), ..StoredMarker::default() };

        // printf '{"a":1,"b":2}' | sha256sum
        assert_eq!(digest, "43258cff783fe7036d8a43033f830adfc60ec037382473548ac742b888292777");
        assert_eq!(one.text(), format!("fingerprint={digest}"));
        assert!(one.matches(&marker) && !other.matches(&marker));
        assert!(!one.matches(&StoredMarker::default()));
    }

    fn content(event_type: &str, body: &'static str) -> Comparison {
        Comparison::content_of(&Message {
            message_type: Some(event_type.into()),
            body: body.into(),
            ..Message::default()
        })
    }

    fn marker_of(comparison: &Comparison) -> StoredMarker {
        let Comparison::Fingerprint(digest) = comparison else { panic!("{comparison:?}") };
        assert_eq!(digest.len(), 64);
        StoredMarker { fingerprint: Some(digest.clone()), ..StoredMarker::default() }
    }

    #[test]
    fn content_differs_by_type_and_by_canonical_payload() {
        let marker = marker_of(&content("Paid", r#"{"a":1,"b":2}"#));

        assert!(content("Paid", r#"{ "b": 2, "a": 1.0 }"#).matches(&marker));
        assert!(!content("Shipped", r#"{"a":1,"b":2}"#).matches(&marker));
        assert!(!content("Paid", r#"{"a":1,"b":3}"#).matches(&marker));
        assert!(!content("Paid", "<a/>").matches(&marker_of(&content("Paid", "<b/>"))));
    }

    #[test]
    fn a_marker_without_a_content_fingerprint_means_a_duplicate() {
        let other_kind = marker_of(&Comparison::fingerprint_of(&Json::Null));

        assert!(content("Paid", "{}").matches(&StoredMarker::default()));
        assert!(content("Paid", "{}").matches(&other_kind));
    }

    #[test]
    fn a_marker_is_judged_by_the_version_that_wrote_it() {
        let both = Comparison::Columns(vec![
            Compared { column: "amount".into(), value: Value::Integer(100) },
            Compared { column: "currency".into(), value: Value::Text("EUR".into()) },
        ]);
        let operation = Operation {
            comparison: both,
            comparison_version: 2,
            earlier: vec![EarlierComparison { version: 1, comparison: amount(Value::Integer(100)) }],
            ..Operation::default()
        };
        let mut marker = stored("100");
        marker.columns.insert("currency".into(), None);

        assert_eq!(operation.marker_columns(), ["amount", "currency"]);
        assert_eq!(operation.same_as(&marker), Ok(true), "a marker without a version counts as version 1");
        marker.comparison_version = Some(0);
        assert_eq!(operation.same_as(&marker), Ok(true), "a package's copy counts like its original");
        marker.comparison_version = Some(2);
        assert_eq!(operation.same_as(&marker), Ok(false), "version 2 would have stored the currency");
        marker.comparison_version = Some(3);
        assert_eq!(operation.same_as(&marker), Err(UnknownComparison(3)));
    }
}
