//! Events: the rows of the outbox table.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;

/// Maximum length of ids and types in bytes. This is the limit of an AMQP short string.
pub const NAME_BYTES_MAX: usize = 255;

/// A header with the value `1` that marks an event that may have been published before.
pub const REPEAT: &str = "consign-repeat";

/// A header that is equal for all attempts to publish an event, and changes with a replay or requeue. An event has it
/// only if a destination of its relay [deduplicates](crate::ports::Destination::deduplicates).
pub const PUBLICATION: &str = "consign-publication";

/// The header that marks the outbox event of a pushed message. Its value is the consumer's name.
pub const PUSHED_HEADER: &str = "consign-pushed-by";

/// Marks a push that comes straight from an outbox, so that consign has no marker of its own for it. Its value is
/// the event's id. It is never stored.
pub const DIRECT_PUSH_HEADER: &str = "consign-direct-push";

/// The header with the name of the outbox that an event comes from.
pub const OUTBOX_HEADER: &str = "consign-outbox";

/// Marks a conflicting message that an operator has chosen to apply as a second operation.
pub const REPROCESSED_HEADER: &str = "consign-reprocessed";

/// An event's header with this prefix sets the AMQP property that the rest of its name gives. As a header, the value
/// also survives in the retry table.
pub const AMQP_PROPERTY_PREFIX: &str = "consign-amqp-";

/// The prefix of the headers that set the tag and the keys of a RocketMQ message.
pub const ROCKETMQ_PROPERTY_PREFIX: &str = "consign-rocketmq-";

/// W3C Trace Context asks for at least 512 characters, and many servers reject a header of 8 KiB.
const TRACE_HEADER_BYTES_MAX: usize = 2048;

/// An event's permanent id and message id. It is compared byte by byte: `A`, `a` and `a ` all differ.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EventId(Box<str>);

impl EventId {
    /// Wraps a stored id without validation, so that rows with invalid ids can still be addressed.
    pub fn stored(text: impl Into<Box<str>>) -> Self {
        Self(text.into())
    }

    /// Validates an id from a producer: it must have 1 to [`NAME_BYTES_MAX`] bytes.
    pub fn new(text: impl Into<Box<str>>) -> Result<Self, InvalidEvent> {
        let text = text.into();
        check_id(&text)?;
        Ok(Self(text))
    }

    /// Returns the id as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl fmt::Debug for EventId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "EventId({:?})", &self.0)
    }
}

/// The entity that an event is about, such as order 42 at version 3.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Aggregate {
    /// The aggregate type, such as `order`; `None` if the table has no such column.
    pub kind: Option<String>,
    /// The aggregate id, as text even if the column is numeric.
    pub id: Option<String>,
    /// The aggregate's version after the event; `None` if the producer keeps no versions.
    pub version: Option<i64>,
}

/// Text headers of an event, in the order they were written.
pub type Headers = Vec<(String, String)>;

/// One event as claimed from the outbox. Payload bytes are passed on unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The event's id.
    pub id: EventId,
    /// The entity that the event is about.
    pub aggregate: Aggregate,
    /// The event's type, for instance `OrderPaid`; may be empty.
    pub event_type: String,
    /// The business key, when the table has the column and the producer set it.
    pub business_key: Option<String>,
    /// The payload: `None` is an SQL `NULL`, which is not the same as an empty payload.
    pub payload: Option<Bytes>,
    /// Headers the producer wrote, [`REPEAT`] and [`PUBLICATION`].
    pub headers: Headers,
    /// The destination the producer asked for, overriding the routes.
    pub destination: Option<String>,
    /// The route key the producer asked for, overriding the route's template.
    pub route_key: Option<String>,
    /// When the row was created, in microseconds since the Unix epoch, computed by the database.
    pub created_at_micros: Option<i64>,
}

impl Event {
    /// Returns the name of the consumer whose message this event pushes; `None` for any other event.
    pub fn pushed_by(&self) -> Option<&str> {
        self.headers.iter().find(|(name, _)| name == PUSHED_HEADER).map(|(_, consumer)| consumer.as_str())
    }

    /// Adds the [`REPEAT`] header.
    pub fn mark_repeat(&mut self) {
        if self.headers.iter().all(|(name, _)| name != REPEAT) {
            self.headers.push((REPEAT.to_owned(), "1".to_owned()));
        }
    }

    /// Returns the value of the [`PUBLICATION`] header.
    pub fn publication(&self) -> Option<&str> {
        self.headers.iter().find(|(name, _)| name == PUBLICATION).map(|(_, label)| label.as_str())
    }

    /// Sets the [`PUBLICATION`] header.
    pub fn set_publication(&mut self, label: String) {
        self.headers.retain(|(name, _)| name != PUBLICATION);
        self.headers.push((PUBLICATION.to_owned(), label));
    }

    /// Returns the W3C Trace Context headers, matched in any case. A malformed `traceparent` is omitted with
    /// its `tracestate`. A `tracestate` is omitted if it is not printable ASCII or over 2,048 bytes.
    pub fn trace_context(&self) -> impl Iterator<Item = &(String, String)> {
        let find = |wanted: &str, is_valid: fn(&str) -> bool| {
            self.headers.iter().find(|(name, value)| {
                name.eq_ignore_ascii_case(wanted)
                    && value.len() <= TRACE_HEADER_BYTES_MAX
                    && value.bytes().all(|byte| matches!(byte, b'\t' | b' '..=b'~'))
                    && is_valid(value.trim())
            })
        };
        let parent = find("traceparent", is_traceparent);
        parent.into_iter().chain(parent.and_then(|_| find("tracestate", |state| !state.is_empty())))
    }

    /// Returns the size that counts against byte limits: payload, headers and a fixed allowance for the rest.
    pub fn weight(&self) -> usize {
        const ROW_ALLOWANCE_BYTES: usize = 256;
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        self.payload.as_ref().map_or(0, Bytes::len) + headers + ROW_ALLOWANCE_BYTES
    }

    /// Checks the length limits that apply to every broker.
    pub fn check(&self) -> Result<(), InvalidEvent> {
        check_id(self.id.as_str())?;
        check_length("event_type", &self.event_type)?;
        self.route_key.as_deref().map_or(Ok(()), |key| check_length("route_key", key))
    }

    /// Sets the header [`OUTBOX_HEADER`], in place of any that the producer wrote. A push keeps the header of the message
    /// that it stands for.
    pub fn name_outbox(&mut self, outbox: &str) {
        if self.pushed_by().is_none() {
            self.headers.retain(|(name, _)| !name.eq_ignore_ascii_case(OUTBOX_HEADER));
            self.headers.push((OUTBOX_HEADER.into(), outbox.into()));
        }
    }
}

/// Version, trace id, parent id and flags in lower-case hexadecimal. Only versions after 00 may add fields.
fn is_traceparent(value: &str) -> bool {
    let mut fields = value.split('-');
    let is_well_formed = [2, 32, 16, 2].into_iter().all(|digits| {
        fields.next().is_some_and(|field| {
            field.len() == digits && field.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
        })
    });
    is_well_formed && (fields.next().is_none() || !value.starts_with("00"))
}

/// Why an event cannot be published to any broker.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidEvent {
    /// The event id is empty.
    #[error("event_id is empty: give every event a unique id of 1 to {NAME_BYTES_MAX} bytes")]
    EmptyId,
    /// A field does not fit a broker's short string.
    #[error("{field} has {bytes} bytes: shorten it to at most {NAME_BYTES_MAX}")]
    TooLong {
        /// The column's default name.
        field: &'static str,
        /// Its length in bytes.
        bytes: usize,
    },
}

fn check_id(text: &str) -> Result<(), InvalidEvent> {
    if text.is_empty() {
        return Err(InvalidEvent::EmptyId);
    }
    check_length("event_id", text)
}

fn check_length(field: &'static str, text: &str) -> Result<(), InvalidEvent> {
    if text.len() > NAME_BYTES_MAX {
        return Err(InvalidEvent::TooLong { field, bytes: text.len() });
    }
    Ok(())
}

/// An event to append to the outbox. Setting a field that the table has no column for is an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEvent {
    /// The event's id; `None` generates a time-ordered UUID.
    pub id: Option<EventId>,
    /// The entity that the event is about.
    pub aggregate: Aggregate,
    /// The event's type.
    pub event_type: String,
    /// The payload. It must be JSON text if the column has the default JSON type.
    pub payload: Option<Bytes>,
    /// The business key consumers deduplicate by.
    pub business_key: Option<String>,
    /// Headers to carry, such as the trace context.
    pub headers: Headers,
    /// A destination that overrides the routes.
    pub destination: Option<String>,
    /// A route key that overrides the route's template.
    pub route_key: Option<String>,
    /// Delay before the event may be published.
    pub delay: Duration,
}

impl NewEvent {
    /// Creates an event with a JSON payload.
    pub fn new(
        event_type: impl Into<String>,
        aggregate_id: impl fmt::Display,
        payload: impl Into<Bytes>,
    ) -> Self {
        Self {
            id: None,
            aggregate: Aggregate { kind: None, id: Some(aggregate_id.to_string()), version: None },
            event_type: event_type.into(),
            payload: Some(payload.into()),
            business_key: None,
            headers: Headers::new(),
            destination: None,
            route_key: None,
            delay: Duration::ZERO,
        }
    }

    /// Creates an event whose payload is `payload`, serialized as JSON.
    ///
    /// Fails if JSON cannot represent the value, such as a map whose keys are tuples. For text that is JSON already,
    /// use [`new`](Self::new): this function would quote it as a JSON string.
    pub fn json(
        event_type: impl Into<String>,
        aggregate_id: impl fmt::Display,
        payload: &(impl serde::Serialize + ?Sized),
    ) -> Result<Self, serde_json::Error> {
        Ok(Self::new(event_type, aggregate_id, serde_json::to_vec(payload)?))
    }

    /// Sets the event's id.
    #[must_use]
    pub fn with_id(mut self, id: EventId) -> Self {
        self.id = Some(id);
        self
    }
}
