//! A provider's answer: the parts that are stored, and the follow-up event that notifies the application.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest, Sha256};

use crate::event::{Aggregate, Event, EventId, NewEvent};
use crate::json::Json;
use crate::route::DestinationName;

/// Whether a provider processed a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The provider processed the request, even if the result is "card declined". The event becomes SENT.
    Confirmed,
    /// The provider rejected the request. The event becomes DEAD.
    Rejected,
}

/// How an answer became known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LearntBy {
    /// The provider answered the request.
    Answer,
    /// A lookup found the effect.
    Lookup,
    /// An operator asked the provider and entered the result.
    Person,
}

/// What a push handler says that it did with an event that it has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandlerReceipt {
    /// The handler has committed its change and a marker.
    Applied,
    /// The event's business key already had a marker.
    Duplicate,
    /// The handler ignores the event's type, and has written no marker.
    Skipped,
}

impl HandlerReceipt {
    /// Every receipt.
    pub const ALL: [Self; 3] = [Self::Applied, Self::Duplicate, Self::Skipped];

    /// Returns the value that tables store in place of [`LearntBy::Answer`]. The column holds eight characters.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::Duplicate => "repeated",
            Self::Skipped => "skipped",
        }
    }
}

impl Verdict {
    /// Returns the value used in tables and follow-up events.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Confirmed => "confirmed",
            Self::Rejected => "rejected",
        }
    }
}

impl LearntBy {
    /// Returns the value used in tables.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Answer => "answer",
            Self::Lookup => "lookup",
            Self::Person => "person",
        }
    }
}

/// A provider's answer to a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// Whether the provider processed the request.
    pub verdict: Verdict,
    /// How the answer became known.
    pub learnt_by: LearntBy,
    /// The HTTP status.
    pub status: Option<u16>,
    /// The provider's id for the effect, such as a payment id. That of a push handler is the business key.
    pub reference: Option<String>,
    /// What the handler of a push says that it did.
    pub receipt: Option<HandlerReceipt>,
    /// The provider's id for the request, needed for support tickets.
    pub request_id: Option<String>,
    /// The response body, possibly truncated.
    pub body: Bytes,
    /// Whether the body was truncated.
    pub body_cut: bool,
    /// The type of the follow-up event, if one is configured.
    pub follow_up: Option<String>,
}

impl Answer {
    /// Creates an answer without any response details.
    pub const fn bare(verdict: Verdict, learnt_by: LearntBy) -> Self {
        Self {
            verdict,
            learnt_by,
            status: None,
            reference: None,
            receipt: None,
            request_id: None,
            body: Bytes::new(),
            body_cut: false,
            follow_up: None,
        }
    }

    /// Returns the key under which a push handler says that it has a marker.
    pub fn marker_key(&self) -> Option<&str> {
        self.receipt.and(self.reference.as_deref())
    }

    /// Returns whether an operator has recorded that the provider declined the call. A config may count that as confirmed,
    /// but an operator gives a reference for every call that was executed.
    pub fn is_declined_by_operator(&self) -> bool {
        self.learnt_by == LearntBy::Person && self.done_as().is_none()
    }

    /// Returns the provider's reference if the effect was confirmed.
    pub fn done_as(&self) -> Option<&str> {
        self.reference.as_deref().filter(|_| self.verdict == Verdict::Confirmed)
    }
}

/// A finished call and its answer. The store records it in the transaction that updates the outbox row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ending {
    /// The event that was sent.
    pub event: Arc<Event>,
    /// The provider.
    pub destination: DestinationName,
    /// The idempotency key that was used.
    pub key: String,
    /// The provider's answer.
    pub answer: Answer,
    /// Whether the answer also covers all earlier calls, so that none remains in doubt.
    pub conclusive: bool,
    /// Whether a duplicate call does no harm.
    pub harmless: bool,
}

impl Ending {
    /// Builds the follow-up event. Its id is deterministic, so every relay builds the same event.
    pub fn follow_up(&self) -> Option<NewEvent> {
        let Self { event, answer, key, .. } = self;
        let text = |text: Option<&str>| text.map_or(Json::Null, |text| Json::Text(text.into())).canonical();
        let event_type = answer.follow_up.clone()?;

        let body = Json::parse(&answer.body).ok().filter(|body| !answer.body_cut && fits_any_column(body, 0));
        let payload = format!(
            r#"{{"effect":{},"aggregate_id":{},"outcome":"{}","status":{},"reference":{},"answer":{}}}"#,
            text(Some(event.id.as_str())),
            text(event.aggregate.id.as_deref()),
            answer.verdict.word(),
            answer.status.map_or_else(|| "null".into(), |status| status.to_string()),
            text(answer.reference.as_deref()),
            body.unwrap_or(Json::Null).canonical(),
        );

        Some(NewEvent {
            id: Some(EventId::stored(uuid_of(&format!("{key} {}", answer.verdict.word())))),
            aggregate: Aggregate { version: None, ..event.aggregate.clone() },
            event_type,
            payload: Some(payload.into()),
            business_key: event.business_key.clone(),
            headers: event
                .trace_context()
                .map(|(name, value)| (name.to_ascii_lowercase(), value.clone()))
                .collect(),
            destination: None,
            route_key: None,
            delay: Duration::ZERO,
        })
    }
}

/// The result must be storable with any body. MariaDB limits JSON to 32 levels, and MySQL numbers to 1e308.
fn fits_any_column(value: &Json, depth: usize) -> bool {
    const DEPTH_MAX: usize = 28;
    const DIGITS_MAX: usize = 300;
    let fits = |inner| depth < DEPTH_MAX && fits_any_column(inner, depth + 1);
    match value {
        Json::Null | Json::Boolean(_) | Json::Text(_) => true,
        Json::Number(number) => number.plain().is_some_and(|digits| digits.len() <= DIGITS_MAX),
        Json::Array(items) => items.iter().all(fits),
        Json::Object(entries) => entries.iter().map(|(_, inner)| inner).all(fits),
    }
}

/// Returns an event's idempotency key: its id if that is a UUID, else a UUID derived from the id. Some
/// providers accept only UUIDs, and some read only 36 characters.
pub fn key_of(id: &EventId) -> String {
    let id = id.as_str();
    let is_uuid = id.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && id.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
    if is_uuid { id.to_owned() } else { uuid_of(id) }
}

/// The first half of the text's SHA-256, as a UUID of version 8 (RFC 9562).
pub(crate) fn uuid_of(text: &str) -> String {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&Sha256::digest(text)[..16]);
    bytes[6] = bytes[6] & 0x0f | 0x80;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let hex = format!("{:032x}", u128::from_be_bytes(bytes));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}
