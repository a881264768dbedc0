//! Decides whether a parked row or a dead letter holds a given message, so that its redeliveries share one row.
//!
//! Both tables identify a row by a unique *digest*. Normally that is a hash of the message's id and body. Earlier
//! releases store that digest, and `trace` can compute it from an outbox event without knowing what a broker
//! adds.
//!
//! Different messages can have the same id and body, though. So each message has four digests, and a new row
//! takes the first one that is free. They cover:
//!
//! 1. the id and the body;
//! 2. also the message type and the outbox;
//! 3. also the producer's headers and the queue or topic;
//! 4. also the business key.
//!
//! To find a message, the inbox reads the rows with any of its digests. [`MessageIdentity::find`] then compares
//! the remaining fields, the [`Envelope`].

use std::collections::BTreeMap;

use consign_core::delivery::{Message, OFFSET_HEADER, PARTITION_HEADER};
use consign_core::due::DUE_HEADER;
use consign_core::event::{Headers, OUTBOX_HEADER, PUBLICATION, REPEAT, REPROCESSED_HEADER};

use super::{digest, joined_headers, truncated_name};

/// The starts of the headers that a relay, a broker or an operator's command changes between deliveries of one
/// message.
const DELIVERY_HEADERS: [&str; 14] = [
    DUE_HEADER,
    REPEAT,
    PUBLICATION,
    PARTITION_HEADER,
    OFFSET_HEADER,
    REPROCESSED_HEADER,
    "consign-released-",
    "traceparent",
    "tracestate",
    "x-acquired-count",
    "x-delivery-count",
    "x-death",
    "x-first-death-",
    "x-last-death-",
];

/// What can distinguish two messages with the same id and body.
#[derive(Clone, Debug)]
pub(crate) struct Envelope {
    message_type: Option<String>,
    source: String,
    headers: BTreeMap<String, String>,
    business_key: Option<String>,
}

impl Envelope {
    pub(crate) fn new(
        message_type: Option<&str>,
        source: &str,
        headers: &Headers,
        business_key: Option<&str>,
    ) -> Self {
        // A message must equal its own row, where names are truncated and may have lost their NULs.
        let as_stored = |name: &str| truncated_name(&name.replace('\0', "\u{fffd}"));
        Self {
            message_type: message_type.map(as_stored),
            source: as_stored(source),
            headers: joined_headers(headers),
            business_key: business_key.map(str::to_owned),
        }
    }

    pub(crate) fn is_same_message(&self, other: &Self) -> bool {
        if self.message_type != other.message_type || self.outbox() != other.outbox() {
            return false;
        }
        let has_same_source = self.source == other.source;
        match (&self.business_key, &other.business_key) {
            // An unchanged message gets another key if the consumer's config has changed.
            (Some(key), Some(other_key)) => {
                key == other_key || (has_same_source && self.headers == other.headers)
            }
            // A key is unknown. It could be derived from any header of the producer, so all of those must be
            // equal.
            _ => has_same_source && self.producer_headers().eq(other.producer_headers()),
        }
    }

    /// Like [`Self::is_same_message`], but more tolerant, for an envelope that was rebuilt from an outbox event.
    /// A message format can change the type, and a new config can change the key. So the messages count as
    /// different only if both differ, or if the outbox does.
    fn may_be_same_message(&self, other: &Self) -> bool {
        let differ =
            |one: Option<&str>, other: Option<&str>| one.zip(other).is_some_and(|(one, other)| one != other);
        let is_other_operation = differ(self.message_type.as_deref(), other.message_type.as_deref())
            && differ(self.business_key.as_deref(), other.business_key.as_deref());
        !is_other_operation && !differ(self.outbox(), other.outbox())
    }

    fn outbox(&self) -> Option<&str> {
        self.headers.get(OUTBOX_HEADER).map(String::as_str)
    }

    fn producer_headers(&self) -> impl Iterator<Item = (&str, &str)> {
        let headers = self.headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        headers.filter(|(name, _)| !DELIVERY_HEADERS.iter().any(|start| name.starts_with(start)))
    }
}

/// Parked rows or dead letters by their digests, each with what the caller has read from it.
pub(crate) type StoredMessages<T> = BTreeMap<String, (Envelope, T)>;

#[derive(Clone, Debug)]
pub(crate) struct MessageIdentity {
    envelope: Envelope,
    /// The digests that the message's row can have, in the order of preference. They are stored, so their input must
    /// never change.
    pub(crate) digests: [String; 4],
}

impl MessageIdentity {
    pub(crate) fn new(message: &Message, business_key: Option<&str>) -> Self {
        let message_type = message.message_type.as_deref();
        let envelope = Envelope::new(message_type, &message.source, &message.headers, business_key);
        let id = message.id.as_deref().unwrap_or_default();
        let headers = envelope.producer_headers().flat_map(<[&str; 2]>::from);

        let of_content = digest([id.as_bytes(), &[0], &message.body]);
        let with_origin =
            extend(&of_content, [message_type, envelope.outbox()].map(Option::unwrap_or_default));
        let with_headers = extend(&with_origin, headers.chain([message.source.as_str()]));
        let with_key = extend(&with_headers, business_key);
        Self { envelope, digests: [of_content, with_origin, with_headers, with_key] }
    }

    /// Returns the digest and the content of the row that holds this message.
    pub(crate) fn find<'r, T>(&self, rows: &'r StoredMessages<T>) -> Option<(&'r str, &'r T)> {
        self.find_by(rows, Envelope::is_same_message)
    }

    /// Like [`Self::find`], for a message that may have been rebuilt from its outbox event. Use it only for reports.
    pub(crate) fn find_closest<'r, T>(&self, rows: &'r StoredMessages<T>) -> Option<&'r T> {
        let found = self.find(rows).or_else(|| self.find_by(rows, Envelope::may_be_same_message));
        found.map(|(_, content)| content)
    }

    /// Prefers a later digest, so that a message keeps its row when an earlier digest becomes free.
    fn find_by<'r, T>(
        &self,
        rows: &'r StoredMessages<T>,
        matches: fn(&Envelope, &Envelope) -> bool,
    ) -> Option<(&'r str, &'r T)> {
        self.digests.iter().rev().find_map(|digest| {
            let (digest, (envelope, content)) = rows.get_key_value(digest)?;
            matches(&self.envelope, envelope).then_some((digest.as_str(), content))
        })
    }
}

/// Returns the digest of an earlier digest and further fields.
fn extend<'f>(earlier: &str, fields: impl IntoIterator<Item = &'f str>) -> String {
    let mut input = Vec::new();
    for field in fields {
        input.extend((field.len() as u64).to_be_bytes());
        input.extend(field.as_bytes());
    }
    digest([earlier.as_bytes(), &input])
}
