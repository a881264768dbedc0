//! Converts a stored row into a claim. A malformed row is dead-lettered and never blocks other rows.
//!
//! Claims and the queries of operators first read a [`StoredRow`], whose text is still bytes, so that invalid
//! content fails only that row and not the query.

use std::time::Duration;

use bytes::Bytes;
use consign_core::event::{Aggregate, Event, EventId, REPEAT};
use consign_core::lease::{Claim, ClaimRequest};
use consign_core::settle::Settlement;

use crate::outbox::pushed_payload;
use crate::table::headers;

/// A claimed row as read from the database, with text still undecoded.
#[derive(Clone, Debug, Default)]
pub struct StoredRow {
    pub event_id: String,
    /// `aggregate_type`, if the table has that column.
    pub aggregate_type: Option<Vec<u8>>,
    /// `aggregate_id` as text.
    pub aggregate_id: Option<Vec<u8>>,
    /// `aggregate_version`, if the table has that column.
    pub aggregate_version: Option<i64>,
    pub event_type: Option<Vec<u8>>,
    /// `payload`, exactly as the database returned it.
    pub payload: Option<Bytes>,
    /// `business_key`, if the table has that column.
    pub business_key: Option<Vec<u8>>,
    /// `headers`, if the table has that column.
    pub headers: Option<Vec<u8>>,
    /// `destination`, if the table has that column.
    pub destination: Option<Vec<u8>>,
    /// `route_key`, if the table has that column.
    pub route_key: Option<Vec<u8>>,
    /// `attempts`, including this claim.
    pub attempts: i64,
    /// `created_at` in microseconds since the Unix epoch.
    pub created_at_micros: Option<i64>,
    /// How long ago the row was created, in microseconds.
    pub age_micros: Option<i64>,
    /// Whether the table shows an earlier claim, so that the event may already have been published.
    pub repeated: bool,
    /// Whether the row is a suspected poison message, because its lease expired twice.
    pub suspect: bool,
    /// The reason why the row's content was not read.
    pub unread: Option<String>,
}

impl StoredRow {
    /// Creates a placeholder for a row whose payload exceeds the size limit and was not read.
    pub fn too_long(event_id: String, payload_bytes: u64, bytes_max: u64) -> Self {
        let unread = format!(
            "the payload has {payload_bytes} bytes, but payload_bytes_max of the outbox is {bytes_max}: \
             raise the limit, or store the content elsewhere"
        );
        Self { event_id, unread: Some(unread), ..Self::default() }
    }

    /// Returns the claim for this row, or the settlement that marks it DEAD if it is malformed.
    pub fn claim(self, request: &ClaimRequest) -> Result<Claim, Settlement> {
        let id = EventId::stored(self.event_id.as_str());
        if let Some(reason) = self.unread {
            return Err(request.malformed(id, reason));
        }
        let age = Duration::from_micros(self.age_micros.unwrap_or(0).try_into().unwrap_or(0));
        let suspect = self.suspect;
        let attempts = u32::try_from(self.attempts.max(0)).unwrap_or(u32::MAX);
        // The claim has already added 1, so a lower value means that the stored count was negative.
        let counted = if self.attempts < 1 {
            Err(format!("attempts was {}: set it to 0 or more", self.attempts.saturating_sub(1)))
        } else {
            Ok(attempts)
        };
        let event = counted.and_then(|_| self.event());
        match event {
            Ok(event) => {
                let claim = request.claim(event, attempts, age);
                Ok(if suspect { claim.suspected() } else { claim })
            }
            Err(reason) => Err(request.malformed(id, reason)),
        }
    }

    /// Returns the event, or the reason why it cannot be published.
    pub(crate) fn event(self) -> Result<Event, String> {
        let mut event = Event {
            id: EventId::stored(self.event_id),
            aggregate: Aggregate {
                kind: text("aggregate_type", self.aggregate_type)?,
                id: text("aggregate_id", self.aggregate_id)?,
                version: self.aggregate_version,
            },
            event_type: text("event_type", self.event_type)?.unwrap_or_default(),
            business_key: text("business_key", self.business_key)?,
            payload: self.payload,
            headers: match self.headers {
                Some(json) => headers::read(&json).map_err(|problem| format!("headers: {problem}"))?,
                None => Vec::new(),
            },
            destination: text("destination", self.destination)?.filter(|name| !name.is_empty()),
            route_key: text("route_key", self.route_key)?,
            created_at_micros: self.created_at_micros,
        };

        // Consumers rely on the possible-duplicate header, so a producer must not be able to set it.
        event.headers.retain(|(name, _)| name != REPEAT);
        if self.repeated {
            event.mark_repeat();
        }

        pushed_payload::decode(&mut event)?;
        event.check().map_err(|invalid| invalid.to_string())?;
        Ok(event)
    }
}

fn text(column: &str, bytes: Option<Vec<u8>>) -> Result<Option<String>, String> {
    bytes
        .map(|bytes| {
            String::from_utf8(bytes).map_err(|error| format!("{column} is not UTF-8: {}", error.utf8_error()))
        })
        .transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_producer_cannot_set_the_possible_duplicate_header() {
        let headers = |repeated| {
            let forged = Some(br#"{"consign-repeat":"yes"}"#.to_vec());
            let row = StoredRow { event_id: "e-1".into(), headers: forged, repeated, ..StoredRow::default() };
            row.event().expect("the row fits").headers
        };

        assert!(headers(false).is_empty());
        assert_eq!(headers(true), vec![("consign-repeat".to_owned(), "1".to_owned())]);
    }
}
