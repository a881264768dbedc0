//! The records that the lines of a trace refer to, as values from which the dashboard builds its links.

use crate::owner::Owner;

/// A record that a fact refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordLink {
    pub owner: Owner,
    pub target: LinkTarget,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkTarget {
    /// Another event, such as the one that applied the key first.
    Event(String),
    DeadDelivery(i64),
    Conflict(i64),
    /// A dead letter whose id the trace does not know.
    DeadLetters,
    /// A conflict whose id the trace does not know.
    Conflicts,
    /// The list that has a call which was executed twice.
    Calls,
}
