//! The names of an append-only table and its columns.

use crate::table::ids::IdSettings;
use crate::table::mapping::Identifier;

/// An outbox table without a status column, such as Debezium's.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AppendOnlyTable {
    pub table: Identifier,
    /// The primary key: a UUID, text or an integer.
    pub event_id: Identifier,
    pub aggregate_type: Identifier,
    pub aggregate_id: Identifier,
    pub event_type: Identifier,
    pub payload: Identifier,
    /// Without this column, an event's age counts from when the relay reads it.
    pub created_at: Option<Identifier>,
    /// A column with a JSON object of headers.
    pub headers: Option<Identifier>,
    /// Header names, each with the column that is read as its text. NULL gives no header.
    pub header_columns: Vec<(String, Identifier)>,
    /// The prefix of event ids, and the byte order of binary UUIDs.
    pub ids: IdSettings,
}

impl AppendOnlyTable {
    /// Describes `table` with Debezium's column names.
    pub fn new(table: Identifier) -> Self {
        let column = |name| Identifier::column(name).expect("the constant is a valid column name");
        Self {
            table,
            event_id: column("id"),
            aggregate_type: column("aggregatetype"),
            aggregate_id: column("aggregateid"),
            event_type: column("type"),
            payload: column("payload"),
            created_at: None,
            headers: None,
            header_columns: Vec::new(),
            ids: IdSettings::default(),
        }
    }
}
