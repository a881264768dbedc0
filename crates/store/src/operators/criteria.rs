//! The filter with which operators select events, to list them or to act on them.

use crate::driver::session::Query;
use crate::operators::destination::{self, DestinationFilter};

/// Selects the events of one status. An event must match every field that is set.
///
/// The status and the times narrow the range of the pending index. The other fields have no index.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Criteria {
    /// One of [`STATUSES`](crate::mapping::STATUSES).
    pub status: &'static str,
    /// The whole event type.
    pub event_type: Option<String>,
    pub destination: Option<DestinationFilter>,
    /// A part of the last error. It has no wildcards.
    pub error: Option<String>,
    /// The earliest due time, as `YYYY-MM-DD HH:MM:SS.ffffff` in the session's time zone.
    pub from: Option<String>,
    /// The latest due time, in the same form.
    pub to: Option<String>,
}

impl Criteria {
    /// Selects all events with this standard status.
    pub const fn new(status: &'static str) -> Self {
        Self { status, event_type: None, destination: None, error: None, from: None, to: None }
    }

    /// Returns whether rows must be read to tell if they match.
    pub const fn reads_rows(&self) -> bool {
        self.event_type.is_some() || self.destination.is_some() || self.error.is_some()
    }

    /// Returns the template flags of the conditions `@in_range` and `@matches`.
    pub(crate) const fn flags(&self) -> [(&'static str, bool); 6] {
        [
            (self.status, true),
            ("by_event_type", self.event_type.is_some()),
            ("by_destination", self.destination.is_some()),
            ("by_error", self.error.is_some()),
            ("by_from", self.from.is_some()),
            ("by_to", self.to.is_some()),
        ]
    }

    /// Sets the parameters of a statement that was rendered with [`Self::flags`].
    pub(crate) fn bind(&self, statement: Query) -> Query {
        destination::filtered(statement, self.destination.as_ref())
            .set("status", self.status)
            .set("event_type", &self.event_type)
            .set("error", &self.error)
            .set("from", &self.from)
            .set("to", &self.to)
    }
}
