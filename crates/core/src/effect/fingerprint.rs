//! Detects when a different request reuses the event id of a recorded call.
//!
//! consign records each HTTP call under its event id. If a producer reused that id for another refund, the old
//! result would pass for the new one's. So the store compares their fingerprints before the call is sent.

use sha2::{Digest, Sha256};

use crate::event::{Aggregate, Event};
use crate::outcome::Outcome;
use crate::route::DestinationName;

/// Identifies a request, for comparison with the records stored under its event id.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Fingerprint {
    /// SHA-256 of the event's type, aggregate, business key and payload, as 64 hexadecimal digits.
    pub digest: String,
    /// When the event's row was created, in microseconds since the Unix epoch.
    pub created_at_micros: Option<i64>,
    /// Whether a duplicate call does no harm, so that this request may replace the records of another.
    pub harmless: bool,
    /// Whether the request goes to a consumer's handler. An edit then keeps the key of an in-doubt call, which the
    /// handler may have applied.
    pub is_push: bool,
}

impl Fingerprint {
    /// Digests are stored, so their input must never change. Headers, routing and timestamps are left out:
    /// relays, operators and `ON UPDATE` clauses change them while the request stays the same.
    pub fn new(event: &Event, harmless: bool) -> Self {
        let Aggregate { kind, id, version } = &event.aggregate;
        let version = version.map(|version| version.to_string());
        let texts = [
            Some(&event.event_type),
            kind.as_ref(),
            id.as_ref(),
            version.as_ref(),
            event.business_key.as_ref(),
        ];
        let fields =
            texts.into_iter().map(|text| text.map(String::as_bytes)).chain([event.payload.as_deref()]);
        let mut hasher = Sha256::new();
        for field in fields.map(Option::unwrap_or_default) {
            hasher.update((field.len() as u64).to_be_bytes());
            hasher.update(field);
        }
        let digest = hex::encode(hasher.finalize());
        Self {
            digest,
            created_at_micros: event.created_at_micros,
            harmless,
            is_push: event.pushed_by().is_some(),
        }
    }
}

/// The event id already has records of a different request. Nothing was sent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IdConflict {
    /// A request with different content was confirmed.
    #[error("the event id was used before, for a request with other content that {0} confirmed")]
    Confirmed(DestinationName),
    /// A request with different content is in doubt.
    #[error("the event id was used before, for a request with other content that {0} may have carried out")]
    InDoubt(DestinationName),
    /// The result belongs to an earlier row: it has no digest, or the table generated the id twice.
    #[error("the event id was used before, for an earlier row whose request {0} confirmed")]
    EarlierRow(DestinationName),
}

impl IdConflict {
    /// Returns the outcome that leaves the event to an operator. The row may be the same request after an edit, and a
    /// new key would then repeat its effect.
    pub(super) fn outcome(&self) -> Outcome {
        let advice = "run `consign dead requeue ID --new-effect` to send it under a new idempotency key, or discard it";
        Outcome::Doubtful { reason: format!("not sent: {self}; {advice}"), again: None }
    }
}
