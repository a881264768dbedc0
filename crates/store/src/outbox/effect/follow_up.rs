//! Shortens a provider's response until the database accepts it, so that the call is always recorded.
//!
//! The response is stored twice: in the call's result, and in the *follow-up event* that is appended to the
//! outbox to tell the application about it.

use std::fmt::Write;
use std::sync::Arc;

use bytes::Bytes;
use consign_core::effect::{Answer, Ending};
use consign_core::event::NewEvent;

use crate::table::introspection::Column;

/// How much of a provider's response a settle writes. A rejected settle is retried at the next level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Detail {
    Full,
    /// The follow-up event has `"answer": null`.
    NoBody,
    /// The follow-up event also has `"reference": null`.
    NoReference,
    /// The result also lacks body, reference and request id.
    StatusOnly,
}

impl Detail {
    pub(crate) const REDUCED: [Self; 3] = [Self::NoBody, Self::NoReference, Self::StatusOnly];

    /// Describes what this level omits, for the log.
    pub(crate) const fn describe_omitted(self) -> &'static str {
        match self {
            Self::Full => "nothing",
            Self::NoBody => "the body, in the follow-up event",
            Self::NoReference => "the body and the reference, in the follow-up event",
            Self::StatusOnly => "the body, the reference and the request id",
        }
    }

    /// Returns the response as the result table stores it at this level.
    pub(super) fn response_to_store(self, ending: &Arc<Ending>) -> Arc<Ending> {
        if self == Self::StatusOnly { Arc::new(self.reduce_response(ending)) } else { Arc::clone(ending) }
    }

    /// Builds the follow-up event at this level of detail, or lower if the payload column is too short.
    pub(super) fn follow_up(self, ending: &Ending, column: &Column) -> Option<NewEvent> {
        // A column that cannot store all of Unicode gets ASCII-only JSON.
        let is_narrow =
            column.character_set.as_deref().is_some_and(|set| !matches!(set, "utf8mb4" | "binary"));
        let mut level = self;
        loop {
            let mut event = level.reduce_response(ending).follow_up()?;
            let json = String::from_utf8_lossy(event.payload.as_deref()?);
            let json = if is_narrow { escaped(&json) } else { json.into_owned() };
            if column.excess(&json).is_none() || level >= Self::NoReference {
                if level != self {
                    let event_id = ending.event.id.as_str();
                    let omitted = level.describe_omitted();
                    tracing::warn!(
                        event_id,
                        omitted,
                        "the provider's response is too long for the outbox's payload column; shortening \
                         the follow-up event"
                    );
                }
                event.payload = Some(json.into());
                return Some(event);
            }
            level = if level == Self::Full { Self::NoBody } else { Self::NoReference };
        }
    }

    fn reduce_response(self, ending: &Ending) -> Ending {
        let full = ending.answer.clone();
        let without_body =
            Answer { body: Bytes::new(), body_cut: full.body_cut || !full.body.is_empty(), ..full.clone() };
        let answer = match self {
            Self::Full => full,
            Self::NoBody => without_body,
            Self::NoReference | Self::StatusOnly => {
                Answer { reference: None, receipt: None, request_id: None, ..without_body }
            }
        };
        Ending { answer, ..ending.clone() }
    }
}

/// Escapes all non-ASCII characters. JSON allows them only inside strings, where the escape is equivalent.
fn escaped(json: &str) -> String {
    let mut ascii = String::with_capacity(json.len());
    for unit in json.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte) if byte.is_ascii() => ascii.push(byte.into()),
            Ok(_) | Err(_) => drop(write!(ascii, "\\u{unit:04x}")),
        }
    }
    ascii
}
