//! The rows of a source table, as the store reads them.

use std::sync::Arc;
use std::time::Duration;

use crate::event::Event;

/// The database's own value for a row's aggregate, which statements can compare exactly.
pub type OrderKey = Arc<[u8]>;

/// What is needed to mark, copy or delete a row after it was read.
#[derive(Clone, Debug, Default)]
pub struct RowKey {
    /// The event id.
    pub id: Arc<str>,
    /// A hash of the row's content, by which a write recognises another event under the same id. It is 0 where ids
    /// never come again.
    pub checksum: i64,
    /// How often the row was skipped, because it could not be read or written.
    pub tries: i64,
    /// The size of the event in memory.
    pub bytes: usize,
    /// The row's aggregate, in ordered mode.
    pub aggregate: Option<OrderKey>,
    /// Whether the retry table has a dead letter with this id, which the row replaces.
    pub has_dead_copy: bool,
}

impl RowKey {
    /// Returns a key with only an id.
    pub fn of(id: impl Into<Arc<str>>) -> Self {
        Self { id: id.into(), ..Self::default() }
    }
}

/// A pending row that is due.
#[derive(Debug)]
pub struct Row {
    /// Identifies the row and its content.
    pub key: RowKey,
    /// The event, or why the row cannot be read.
    pub event: Result<Event, String>,
    /// The time since the row was created.
    pub age: Duration,
    /// For how long after its creation the row was scheduled.
    pub delay: Duration,
}

/// A position in the order of the table.
#[derive(Clone, Debug, Default)]
pub struct Cursor {
    /// The event id of the row at that position.
    pub id: Arc<str>,
    /// Its value in the sequence column, as text. `None` if that is NULL, or if the id is the sequence.
    pub sequence: Option<String>,
}

/// The result of a [`Read`](super::Read).
#[derive(Debug, Default)]
pub struct Page {
    /// The rows, in the order of the table. No row of that order is missing before `last`.
    pub rows: Vec<Row>,
    /// The position of the last row.
    pub last: Option<Cursor>,
    /// Whether the page ends before the limit of rows although more may follow, as at the limit of bytes.
    pub is_cut_short: bool,
    /// The duration of the query.
    pub took: Duration,
}
