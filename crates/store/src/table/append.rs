//! Validates an event against the outbox table, so that no field is truncated or dropped on insert.
//!
//! A producer *appends* an event in its own transaction. `outbox/append.rs` first builds an [`Appended`] from the
//! event and the table's actual columns, its [`TableShape`], and then runs the INSERT.

use bytes::Bytes;
use consign_core::event::{EventId, InvalidEvent, NewEvent};
use consign_core::ports::StoreError;

use crate::table::headers;
use crate::table::introspection::{ColumnKind, TableShape};
use crate::table::numbers::micros;

/// Why an event was not appended. After any error the producer's transaction must be rolled back.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The event is invalid: no broker could publish it.
    #[error(transparent)]
    Invalid(#[from] InvalidEvent),
    /// The table has no column for a field that is set.
    #[error(
        "the outbox table has no column for {field}: add it with `consign migrate` or leave the field empty"
    )]
    NoColumn {
        /// The standard name of the column.
        field: &'static str,
    },
    /// The field is longer than its column.
    #[error(
        "{field} has length {length}, but its column allows at most {limit}: shorten the value or widen the \
         column"
    )]
    TooLong {
        /// The standard name of the column.
        field: &'static str,
        /// The field's length in the column's unit.
        length: u64,
        /// The maximum length that the column allows.
        limit: u64,
    },
    /// The field does not fit its column's type.
    #[error("{field} does not fit its column: {problem}")]
    Unfit {
        /// The standard name of the column.
        field: &'static str,
        problem: String,
    },
    /// An event with this id is already in the outbox.
    #[error("event {0} is already in the outbox: give every event its own id")]
    Duplicate(EventId),
    /// The database operation failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A validated event, ready to be bound to an INSERT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The event id, generated if the producer supplied none.
    pub id: EventId,
    pub aggregate_type: Option<String>,
    pub aggregate_id: Option<String>,
    pub aggregate_version: Option<i64>,
    pub event_type: String,
    pub payload: Option<Bytes>,
    pub business_key: Option<String>,
    /// `headers` as JSON text.
    pub headers: Option<String>,
    pub destination: Option<String>,
    pub route_key: Option<String>,
    /// The delay before the event is due, in microseconds.
    pub delay_micros: i64,
}

impl Appended {
    /// Validates `event` against the columns of the table.
    pub fn new(event: NewEvent, shape: &TableShape) -> Result<Self, AppendError> {
        let headers = headers::write(&event.headers).map_err(|name| AppendError::Unfit {
            field: "headers",
            problem: format!("two headers are named {name:?}"),
        })?;
        let appended = Self {
            id: event.id.unwrap_or_else(|| EventId::stored(generate_id())),
            aggregate_type: event.aggregate.kind,
            aggregate_id: event.aggregate.id,
            aggregate_version: event.aggregate.version,
            event_type: event.event_type,
            payload: event.payload,
            business_key: event.business_key,
            headers,
            destination: event.destination,
            route_key: event.route_key,
            delay_micros: micros(event.delay),
        };
        appended.check(shape)?;
        Ok(appended)
    }

    /// Returns the approximate size of the event in an INSERT, in bytes.
    pub fn weight(&self) -> usize {
        const OTHER_FIELDS_BYTES: usize = 1024;
        self.payload.as_ref().map_or(0, Bytes::len)
            + self.headers.as_ref().map_or(0, String::len)
            + OTHER_FIELDS_BYTES
    }

    fn check(&self, shape: &TableShape) -> Result<(), AppendError> {
        EventId::new(self.id.as_str())?;
        for (field, text) in [("event_type", Some(&self.event_type)), ("route_key", self.route_key.as_ref())]
        {
            let bytes = text.map_or(0, String::len);
            if bytes > consign_core::event::NAME_BYTES_MAX {
                return Err(InvalidEvent::TooLong { field, bytes }.into());
            }
        }
        if self.aggregate_version.is_some() && !shape.has("aggregate_version") {
            return Err(AppendError::NoColumn { field: "aggregate_version" });
        }
        // The aggregate id has its own check, because its column may be an integer.
        let [texts @ .., _aggregate_id] = self.texts();
        texts.into_iter().try_for_each(|(field, text)| check_length(shape, field, text))?;
        Self::check_aggregate_id(self.aggregate_id.as_deref(), shape)?;
        self.check_payload(shape)
    }

    /// Rejects the character NUL, for a database that cannot store it in text or jsonb.
    pub(crate) fn check_nul(&self, shape: &TableShape) -> Result<(), AppendError> {
        let payload = self.payload.as_deref().and_then(|bytes| std::str::from_utf8(bytes).ok());
        for (field, text) in self.texts().into_iter().chain([("payload", payload)]) {
            let (Some(text), Some(column)) = (text, shape.column(field)) else { continue };
            // Remove escaped backslashes first, so that `\\u0000` is not taken for an escaped NUL.
            let escaped = column.declared == "jsonb" && text.replace(r"\\", "").contains(r"\u0000");
            if escaped || column.kind != ColumnKind::Bytes && text.contains('\0') {
                let problem = format!(
                    "{} cannot store the character NUL (\\u0000): remove or encode it",
                    column.declared
                );
                return Err(AppendError::Unfit { field, problem });
            }
        }
        Ok(())
    }

    /// Returns the text fields, each with the standard name of its column.
    pub(crate) fn texts(&self) -> [(&'static str, Option<&str>); 7] {
        [
            ("event_type", Some(&self.event_type)),
            ("aggregate_type", self.aggregate_type.as_deref()),
            ("business_key", self.business_key.as_deref()),
            ("headers", self.headers.as_deref()),
            ("destination", self.destination.as_deref()),
            ("route_key", self.route_key.as_deref()),
            ("aggregate_id", self.aggregate_id.as_deref()),
        ]
    }

    pub(crate) fn check_aggregate_id(id: Option<&str>, shape: &TableShape) -> Result<(), AppendError> {
        let integer = shape.column("aggregate_id").is_some_and(|column| column.kind == ColumnKind::Integer);
        match id {
            Some(id) if integer && id.parse::<i64>().is_err() && id.parse::<u64>().is_err() => {
                Err(AppendError::Unfit {
                    field: "aggregate_id",
                    problem: format!("{id:?} is not an integer, but the column has an integer type"),
                })
            }
            Some(id) if !integer => check_length(shape, "aggregate_id", Some(id)),
            _ => Ok(()),
        }
    }

    fn check_payload(&self, shape: &TableShape) -> Result<(), AppendError> {
        let (Some(payload), Some(column)) = (&self.payload, shape.column("payload")) else { return Ok(()) };
        let unfit = |problem| Err(AppendError::Unfit { field: "payload", problem });
        match column.kind {
            ColumnKind::Json => match consign_core::json::Json::parse(payload) {
                Ok(_) if consign_core::json::unmarked(payload).len() < payload.len() => unfit(
                    "the payload begins with a byte-order mark, which a JSON column rejects: remove the mark"
                        .into(),
                ),
                Ok(_) => Ok(()),
                Err(error) => unfit(error.to_string()),
            },
            ColumnKind::Text => match std::str::from_utf8(payload) {
                Ok(text) => check_length(shape, "payload", Some(text)),
                Err(error) => {
                    unfit(format!("the column holds text, but the payload is not valid UTF-8: {error}"))
                }
            },
            ColumnKind::Bytes
            | ColumnKind::Integer
            | ColumnKind::Decimal
            | ColumnKind::Float
            | ColumnKind::DateTime
            | ColumnKind::Other => match column.length {
                Some(limit) if payload.len() as u64 > limit => {
                    Err(AppendError::TooLong { field: "payload", length: payload.len() as u64, limit })
                }
                _ => Ok(()),
            },
        }
    }
}

pub(crate) fn generate_id() -> String {
    uuid::Uuid::now_v7().to_string()
}

fn check_length(shape: &TableShape, field: &'static str, text: Option<&str>) -> Result<(), AppendError> {
    let Some(text) = text else { return Ok(()) };
    let Some(column) = shape.column(field) else { return Err(AppendError::NoColumn { field }) };
    match column.excess(text) {
        Some(length) => Err(AppendError::TooLong { field, length, limit: column.length.unwrap_or(length) }),
        None => Ok(()),
    }
}
