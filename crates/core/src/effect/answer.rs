//! Answers as business results: what is kept of them, and the event that tells the application.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest, Sha256};

use crate::event::{Aggregate, Event, EventId, NewEvent};
use crate::json::Json;
use crate::route::DestinationName;

/// What a provider made of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It has decided, be it "card declined": the event is SENT.
    Confirmed,
    /// It does not take the request: the event is DEAD.
    Rejected,
}

/// How an answer became known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LearntBy {
    /// The provider answered the request.
    Answer,
    /// A look-up found the effect.
    Lookup,
    /// Somebody asked the provider.
    Person,
}

impl Verdict {
    /// Its word in tables and events.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Confirmed => "confirmed",
            Self::Rejected => "rejected",
        }
    }
}

impl LearntBy {
    /// Its word in tables.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Answer => "answer",
            Self::Lookup => "lookup",
            Self::Person => "person",
        }
    }
}

/// What a provider said about an effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// What it comes to.
    pub verdict: Verdict,
    /// How it became known.
    pub learnt_by: LearntBy,
    /// The HTTP status.
    pub status: Option<u16>,
    /// The provider's name for the effect.
    pub reference: Option<String>,
    /// The provider's name for the request, which its support asks for.
    pub request_id: Option<String>,
    /// As much of the body as is kept.
    pub body: Bytes,
    /// There was more.
    pub body_cut: bool,
    /// The type of the event that tells the application.
    pub follow_up: Option<String>,
}

impl Answer {
    /// An answer of which nothing else is known.
    pub const fn bare(verdict: Verdict, learnt_by: LearntBy) -> Self {
        Self {
            verdict,
            learnt_by,
            status: None,
            reference: None,
            request_id: None,
            body: Bytes::new(),
            body_cut: false,
            follow_up: None,
        }
    }

    /// The name of an effect that was done.
    pub fn done_as(&self) -> Option<&str> {
        self.reference.as_deref().filter(|_| self.verdict == Verdict::Confirmed)
    }
}

/// An effect with its answer, on its way to the settle that records both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ending {
    /// The request.
    pub event: Arc<Event>,
    /// Where it went.
    pub destination: DestinationName,
    /// The key that it went under.
    pub key: String,
    /// What came back.
    pub answer: Answer,
    /// It speaks for all copies: no doubt is left.
    pub conclusive: bool,
    /// Nobody minds a second effect.
    pub harmless: bool,
}

impl Ending {
    /// The event that tells the application, under a UUID that is the same whoever makes it.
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

/// No body is to keep its result from being recorded: MariaDB's JSON ends at 32 levels, MySQL's numbers at 1e308.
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

/// The key of an event's effect: its id when that is a UUID, else a UUID made of it. Some providers take no other characters, and
/// some look at 36 only.
pub fn key_of(id: &EventId) -> String {
    let id = id.as_str();
    let is_uuid = id.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && id.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
    if is_uuid { id.to_owned() } else { uuid_of(id) }
}

/// The first half of the text's SHA-256, as a UUID of version 8 (RFC 9562).
fn uuid_of(text: &str) -> String {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&Sha256::digest(text)[..16]);
    bytes[6] = bytes[6] & 0x0f | 0x80;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let hex = format!("{:032x}", u128::from_be_bytes(bytes));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}
