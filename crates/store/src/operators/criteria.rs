//! The filter with which operators select events, to list them or to act on them.
//!
//! `outbox/queries/find.rs` runs the queries. Most fields have no index, so each query examines at most
//! [`EXAMINED_MAX`] rows. A [`Page`] can therefore be short or empty although more events match.

use std::time::Duration;

use crate::driver::session::Query;
use crate::flag::{Flag, status_flags};
use crate::operators::destination::{self, DestinationFilter};
use crate::operators::record::DeadEvent;

/// Maximum number of rows that one count or one page examines.
pub const EXAMINED_MAX: u32 = 5_000;

/// Selects the events of one status. An event must match every field that is set.
///
/// The status and the times narrow the range of the index on status and due time. The other fields have no index.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Criteria {
    /// One of [`STATUSES`](crate::table::mapping::STATUSES).
    pub status: &'static str,
    /// The whole event type.
    pub event_type: Option<String>,
    pub destination: Option<DestinationFilter>,
    /// The whole business key or aggregate id.
    pub key: Option<String>,
    /// A part of the last error. It has no wildcards.
    pub error: Option<String>,
    /// The earliest due time, as `YYYY-MM-DD HH:MM:SS.ffffff` in the session's time zone.
    pub from: Option<String>,
    /// The latest due time, in the same form.
    pub to: Option<String>,
    /// The route key of one consumer's stored pushes.
    pub(crate) push_key: Option<String>,
}

/// The number of matching rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    pub matched: u64,
    /// Whether counting stopped after [`EXAMINED_MAX`] rows, so that more rows may match.
    pub is_capped: bool,
}

/// An event's place in the order of due times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// The due time, as text that the database reads back.
    pub due_at: String,
    pub event_id: String,
}

/// An event of any status in a list.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FoundEvent {
    /// The row, without its payload.
    pub event: DeadEvent,
    pub due_at: Option<String>,
    /// Time since the event was created, by the database's clock.
    pub age: Option<Duration>,
    pub(crate) position: Option<Position>,
}

/// One page of a bounded search.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Page<T, P> {
    pub items: Vec<T>,
    /// The position after which the search continues; `None` if it is complete.
    pub next: Option<P>,
    /// Whether the search stopped after [`EXAMINED_MAX`] rows, before the page was full.
    pub is_cut: bool,
}

impl<T, P> Default for Page<T, P> {
    fn default() -> Self {
        Self { items: Vec::new(), next: None, is_cut: false }
    }
}

impl<T, P> Page<T, P> {
    /// Builds a page from a query that asked for one row more than `limit`, which shows whether more match.
    /// `edge` is the position of the last row that the query could examine; `None` if it reached the end.
    pub(crate) fn new(mut items: Vec<T>, limit: u32, edge: Option<P>, position: fn(&T) -> Option<P>) -> Self {
        if items.len() <= limit as usize {
            return Self { items, is_cut: edge.is_some(), next: edge };
        }
        items.truncate(limit as usize);
        Self { next: items.last().and_then(position), items, is_cut: false }
    }
}

impl Criteria {
    /// Selects all events with this standard status.
    pub const fn new(status: &'static str) -> Self {
        Self {
            status,
            event_type: None,
            destination: None,
            key: None,
            error: None,
            from: None,
            to: None,
            push_key: None,
        }
    }

    /// Returns whether a field without an index is set, so that the index alone does not show which rows match.
    pub const fn reads_rows(&self) -> bool {
        self.event_type.is_some()
            || self.destination.is_some()
            || self.key.is_some()
            || self.error.is_some()
            || self.push_key.is_some()
    }

    /// Returns the template flags of the conditions `@in_range` and `@matches`.
    pub(crate) fn flags(&self) -> Vec<(Flag, bool)> {
        let filters = [
            (Flag::BY_EVENT_TYPE, self.event_type.is_some()),
            (Flag::BY_DESTINATION, self.destination.is_some()),
            (Flag::BY_KEY, self.key.is_some()),
            (Flag::BY_ERROR, self.error.is_some()),
            (Flag::BY_PUSH, self.push_key.is_some()),
            (Flag::BY_FROM, self.from.is_some()),
            (Flag::BY_TO, self.to.is_some()),
        ];
        [&status_flags(self.status)[..], &filters].concat()
    }

    /// Sets the parameters of a statement that was rendered with [`Self::flags`].
    pub(crate) fn bind(&self, statement: Query) -> Query {
        destination::bind_destination(statement, self.destination.as_ref())
            .set("status", self.status)
            .set("event_type", &self.event_type)
            .set("key", &self.key)
            .set("error", &self.error)
            .set("push_key", &self.push_key)
            .set("from", &self.from)
            .set("to", &self.to)
    }
}
