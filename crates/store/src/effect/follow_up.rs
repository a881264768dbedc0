//! Fits a provider's answer to what the database accepts, so that no answer prevents the record that a call was made.

use std::fmt::Write;
use std::sync::Arc;

use bytes::Bytes;
use consign_core::effect::{Answer, Ending};
use consign_core::event::NewEvent;

use crate::introspection::Column;

/// How much of a provider's answer a settle writes. A settle that the database rejects is repeated with the next level.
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

    /// What this level leaves out, for the log.
    pub(crate) const fn omitted(self) -> &'static str {
        match self {
            Self::Full => "nothing",
            Self::NoBody => "the body, in the follow-up event",
            Self::NoReference => "the body and the reference, in the follow-up event",
            Self::StatusOnly => "the body, the reference and the request id",
        }
    }

    /// The ending as the effect tables keep it.
    pub(super) fn recorded(self, ending: &Arc<Ending>) -> Arc<Ending> {
        if self == Self::StatusOnly { Arc::new(self.reduced(ending)) } else { Arc::clone(ending) }
    }

    /// The follow-up event, with as much detail up to this level as the length of the payload column allows.
    pub(super) fn follow_up(self, ending: &Ending, column: &Column) -> Option<NewEvent> {
        let is_narrow =
            column.character_set.as_deref().is_some_and(|set| !matches!(set, "utf8mb4" | "binary"));
        let mut level = self;
        loop {
            let mut event = level.reduced(ending).follow_up()?;
            let json = String::from_utf8_lossy(event.payload.as_deref()?);
            let json = if is_narrow { escaped(&json) } else { json.into_owned() };
            if column.excess(&json).is_none() || level >= Self::NoReference {
                if level != self {
                    let (event_id, omitted) = (ending.event.id.as_str(), level.omitted());
                    tracing::warn!(
                        event_id,
                        omitted,
                        "the provider's answer is too long for the outbox's payload column"
                    );
                }
                event.payload = Some(json.into());
                return Some(event);
            }
            level = if level == Self::Full { Self::NoBody } else { Self::NoReference };
        }
    }

    fn reduced(self, ending: &Ending) -> Ending {
        let full = ending.answer.clone();
        let without_body =
            Answer { body: Bytes::new(), body_cut: full.body_cut || !full.body.is_empty(), ..full.clone() };
        let answer = match self {
            Self::Full => full,
            Self::NoBody => without_body,
            Self::NoReference | Self::StatusOnly => {
                Answer { reference: None, request_id: None, ..without_body }
            }
        };
        Ending { answer, ..ending.clone() }
    }
}

/// The same JSON in ASCII. Other characters occur only inside strings, where an escape means the same.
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
