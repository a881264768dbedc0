//! Converts between event ids and the values of the id column.
//!
//! Messages, records, logs and commands identify an event by its [`EventId`](consign_core::event::EventId).
//! The table may store that id as text, as a number, or as a 16-byte UUID. Statements bind ids in the
//! column's own type, so that they can use its index.

use crate::flag::Flag;
use crate::table::introspection::{Column, ColumnKind};

/// The id settings of an outbox.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IdSettings {
    /// A prefix added to the stored id to form the event id. Numeric ids need one, because they are unique
    /// only within their table. An empty prefix declares that no other outbox uses numeric ids.
    pub prefix: Option<String>,
    /// The byte order of UUIDs in a 16-byte column.
    pub bytes: UuidBytes,
}

/// The byte order of a UUID stored in 16 bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UuidBytes {
    /// The order of the text form: MySQL's `UUID_TO_BIN(x)`, Hibernate, and most others.
    #[default]
    InOrder,
    /// The high part of the timestamp first: MySQL's `UUID_TO_BIN(x, 1)`.
    TimeSwapped,
    /// The first three groups reversed: .NET's `Guid.ToByteArray`.
    LittleEndian,
}

impl UuidBytes {
    /// All byte orders.
    pub const ALL: [Self; 3] = [Self::InOrder, Self::TimeSwapped, Self::LittleEndian];

    /// Returns the value of `id_bytes` that selects this order in a config.
    pub const fn word(self) -> &'static str {
        match self {
            Self::InOrder => "in-order",
            Self::TimeSwapped => "time-swapped",
            Self::LittleEndian => "little-endian",
        }
    }
}

/// How an id column stores its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdKind {
    Text,
    /// A UUID type, which is read and written as text but accepts only UUIDs.
    Uuid,
    Bytes(UuidBytes),
    Number {
        signed: bool,
    },
}

impl IdKind {
    /// Returns `None` if the column's values have no unique text form.
    pub(crate) fn of(column: &Column, bytes: UuidBytes) -> Option<Self> {
        let declared = column.declared.to_ascii_lowercase();
        match (column.kind, declared.as_str()) {
            (ColumnKind::Text, _) => Some(Self::Text),
            (ColumnKind::Integer, _) => Some(Self::Number { signed: !declared.contains("unsigned") }),
            (_, "uuid" | "guid") => Some(Self::Uuid),
            // SQLite reports no length for a blob.
            (_, "binary(16)" | "varbinary(16)" | "blob(16)") => Some(Self::Bytes(bytes)),
            (ColumnKind::Bytes, "blob" | "") if column.length.is_none() => Some(Self::Bytes(bytes)),
            _ => None,
        }
    }

    /// Returns the SQL template flag for this id type; `None` for text.
    pub(crate) const fn flag(self) -> Option<Flag> {
        match self {
            Self::Text => None,
            Self::Uuid => Some(Flag::ID_UUID),
            Self::Bytes(_) => Some(Flag::ID_BYTES),
            Self::Number { .. } => Some(Flag::ID_NUMBER),
        }
    }
}
