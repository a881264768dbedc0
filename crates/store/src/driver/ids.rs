//! Binds event ids to statements and reads them from rows.
//!
//! An event id is the config's `id_prefix` followed by the text of the id column's value, the [`StoredId`]. For
//! example, the id `orders-42` has the key 42 in a BIGINT column. [`Ids`] converts in both directions for one
//! table. Only the canonical spelling has a key, so `orders-042` matches no row.

use std::collections::BTreeSet;

use consign_core::event::{EventId, NewEvent};
use uuid::Uuid;

use crate::driver::session::{Bind, ColumnKey, Row};
use crate::table::append::{AppendError, generate_id};
use crate::table::ids::{IdKind, IdSettings, UuidBytes};
use crate::table::introspection::{Column, TableShape};

/// The id format of an outbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ids {
    kind: IdKind,
    prefix: String,
    /// The largest number that the column can store. It is set, for any kind of id, only if the database fails a
    /// statement that compares the column with a value that it cannot store; see [`Self::storable_in`].
    storable_max: Option<i64>,
}

/// An id in the type of its column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoredId<'i> {
    Text(&'i str),
    Bytes([u8; 16]),
    Number(i128),
}

impl Ids {
    pub(crate) fn new(kind: IdKind, settings: &IdSettings) -> Self {
        Self { kind, prefix: settings.prefix.clone().unwrap_or_default(), storable_max: None }
    }

    /// Treats ids with NUL, and numbers beyond the range of `column`, as ids that no row can have.
    pub(crate) fn storable_in(self, column: &Column) -> Self {
        let max = match column.declared.as_str() {
            "smallint" => i16::MAX.into(),
            "integer" => i32::MAX.into(),
            _ => i64::MAX,
        };
        Self { storable_max: Some(max), ..self }
    }

    pub(crate) const fn kind(&self) -> IdKind {
        self.kind
    }

    pub(crate) fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns whether event ids are exactly the text in the column.
    pub(crate) fn are_plain(&self) -> bool {
        self.kind == IdKind::Text && self.prefix.is_empty()
    }

    /// Converts an event id to its column value; `None` if no row of this table can have the id.
    pub(crate) fn key<'i>(&self, id: &'i str) -> Option<StoredId<'i>> {
        self.kind.key(id.strip_prefix(self.prefix.as_str())?).filter(|key| match (key, self.storable_max) {
            (StoredId::Text(text), Some(_)) => !text.contains('\0'),
            (StoredId::Number(number), Some(max)) => (i128::from(-max - 1)..=max.into()).contains(number),
            (StoredId::Bytes(_), _) | (_, None) => true,
        })
    }

    /// Returns index ranges for an operator's search by the start of an id. Each has its first id, and its last
    /// unless it is open-ended. The ranges may also hold ids that do not begin with `start`.
    pub(crate) fn ranges(&self, start: &str) -> Vec<(String, Option<String>)> {
        const UUID: &str = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
        let unprefixed = start.strip_prefix(self.prefix.as_str()).unwrap_or(start);
        let ranges = match self.kind {
            IdKind::Text => vec![(unprefixed.to_owned(), None)],
            // Filling the unknown digits with 0 and with f gives bounds in every byte order.
            IdKind::Uuid | IdKind::Bytes(_) => {
                let unknown_part = UUID.get(unprefixed.len()..).unwrap_or_default();
                let filled = |digit| unprefixed.to_ascii_lowercase() + &unknown_part.replace('x', digit);
                vec![(filled("0"), Some(filled("f")))]
            }
            // 42 begins 42, 420 to 429, 4200 to 4299, and so on.
            IdKind::Number { signed } => {
                let max =
                    if signed { self.storable_max.unwrap_or(i64::MAX).into() } else { i128::from(u64::MAX) };
                let number = unprefixed.parse::<u64>().ok().map(i128::from);
                let range = |width: i128| {
                    let first = number?.checked_mul(width).filter(|first| (1..=max).contains(first))?;
                    Some((first.to_string(), Some(max.min(first + width - 1).to_string())))
                };
                (0..=u64::MAX.ilog10()).map_while(|more_digits| range(10_i128.pow(more_digits))).collect()
            }
        };

        let prefixed = ranges
            .into_iter()
            .map(|(first, last)| (self.with_prefix(first), last.map(|last| self.with_prefix(last))));
        prefixed.filter(|(first, _)| self.key(first).is_some()).collect()
    }

    /// Returns the event id for a UUID; `None` if the table uses numeric ids.
    pub(crate) fn of_uuid(&self, uuid: &EventId) -> Option<EventId> {
        (!matches!(self.kind, IdKind::Number { .. }))
            .then(|| EventId::stored(self.with_prefix(uuid.to_string())))
    }

    fn with_prefix(&self, text: String) -> String {
        if self.prefix.is_empty() { text } else { format!("{}{text}", self.prefix) }
    }

    /// Converts an event id to a bind value. An id that no row can have becomes NULL, which matches nothing.
    pub(crate) fn bind<'i>(&self, id: &'i str) -> Bind<'i> {
        match self.key(id) {
            Some(StoredId::Text(text)) => text.into(),
            Some(StoredId::Bytes(bytes)) => bytes.to_vec().into(),
            Some(StoredId::Number(number)) => Bind::Integer(number),
            None => Bind::Null,
        }
    }

    pub(crate) fn bind_all<'i>(
        &self,
        ids: impl IntoIterator<Item = &'i str>,
    ) -> impl Iterator<Item = Bind<'i>> {
        ids.into_iter().map(|id| self.bind(id))
    }

    /// Reads the event id from a result column. Fails if the value is NULL or has the wrong type.
    pub(crate) fn read<'n>(
        &self,
        row: &Row,
        column: impl Into<ColumnKey<'n>>,
    ) -> Result<String, sqlx::Error> {
        let unreadable =
            || sqlx::Error::Decode(format!("a stored event id is not {}", self.kind.describe_type()).into());
        self.find(row, column)?.ok_or_else(unreadable)
    }

    /// Like [`Self::read`], but returns `None` for a value of the wrong type, which SQLite allows. Such a row
    /// cannot be settled, and `doctor` reports it.
    pub(crate) fn find<'n>(
        &self,
        row: &Row,
        column: impl Into<ColumnKey<'n>>,
    ) -> Result<Option<String>, sqlx::Error> {
        let column = column.into();
        let text = match self.kind {
            IdKind::Text | IdKind::Uuid => {
                let text =
                    row.get::<Option<Vec<u8>>>(column)?.and_then(|bytes| String::from_utf8(bytes).ok());
                text.filter(|text| self.kind.key(text).is_some())
            }
            IdKind::Bytes(order) => {
                let bytes = row.get::<Option<Vec<u8>>>(column)?.and_then(|bytes| bytes.try_into().ok());
                bytes.map(|bytes| order.read(bytes).to_string())
            }
            IdKind::Number { signed: true } => {
                row.get::<Option<i64>>(column)?.map(|number| number.to_string())
            }
            IdKind::Number { signed: false } => {
                row.get::<Option<u64>>(column)?.map(|number| number.to_string())
            }
        };
        Ok(text.map(|text| self.with_prefix(text)))
    }

    /// Validates the event's id, or generates one. The event keeps no id if the column is auto-increment.
    pub(crate) fn assign_id(&self, event: NewEvent, shape: &TableShape) -> Result<NewEvent, AppendError> {
        let unfit = |problem| AppendError::Unfit { field: "event_id", problem };
        let column = &shape.columns["event_id"];
        let id = match (event.id.clone(), self.kind) {
            (Some(id), _) => id,
            (None, IdKind::Text | IdKind::Uuid | IdKind::Bytes(_)) => {
                EventId::stored(self.with_prefix(generate_id()))
            }
            (None, IdKind::Number { .. }) if column.numbered => return Ok(event),
            (None, IdKind::Number { .. }) => {
                let text = format!(
                    "{} is not an auto-increment column: give each event its own number",
                    column.name
                );
                return Err(unfit(text));
            }
        };

        let Some(key) = self.key(id.as_str()) else {
            let before = if self.prefix.is_empty() {
                String::new()
            } else {
                format!("{:?} followed by ", self.prefix)
            };
            let storable = if self.storable_max.is_some() { " that the column can store" } else { "" };
            return Err(unfit(format!(
                "{:?} is not {before}{}{storable}",
                id.as_str(),
                self.kind.describe_type()
            )));
        };

        if let StoredId::Text(text) = key
            && let Some(length) = column.excess(text)
        {
            let limit = column.length.unwrap_or(length);
            return Err(AppendError::TooLong { field: "event_id", length, limit });
        }
        Ok(event.with_id(id))
    }

    /// Returns the event id for an auto-increment value.
    pub(crate) fn id_of_number(&self, number: i128) -> EventId {
        EventId::stored(self.with_prefix(number.to_string()))
    }
}

impl IdKind {
    /// Describes this id type for error messages.
    pub(crate) const fn describe_type(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Uuid => "a UUID in lower case",
            Self::Bytes(_) => "a UUID in 16 bytes",
            Self::Number { .. } => "an integer",
        }
    }

    /// Returns `None` if the column cannot store `text`, or would return it in another form.
    fn key(self, text: &str) -> Option<StoredId<'_>> {
        match self {
            Self::Text => Some(StoredId::Text(text)),
            Self::Uuid => is_canonical_uuid(text).then_some(StoredId::Text(text)),
            Self::Bytes(order) => {
                let uuid = Uuid::try_parse(text).ok().filter(|_| is_canonical_uuid(text));
                uuid.map(|uuid| StoredId::Bytes(order.write(uuid)))
            }
            Self::Number { .. } => {
                let is_canonical = text == "0" || !text.trim_start_matches('-').starts_with(['0', '+']);
                text.parse().ok().filter(|_| is_canonical).map(StoredId::Number)
            }
        }
    }
}

impl UuidBytes {
    /// Returns the byte order that fits the sampled `ids` if `self` does not. In the right order, all ids
    /// from one producer have the same UUID version.
    pub(crate) fn corrected_byte_order(self, ids: &[Uuid]) -> Option<Self> {
        // Versions 2 and 8 are not generated in practice (RFC 9562, 5.2 and 5.8).
        const VERSIONS: [usize; 6] = [1, 3, 4, 5, 6, 7];
        let version = |order: Self, id: &Uuid| order.read(self.write(*id)).get_version_num();
        let fits = |order: Self| {
            let versions: BTreeSet<usize> = ids.iter().map(|id| version(order, id)).collect();
            versions.len() == 1 && versions.iter().all(|version| VERSIONS.contains(version))
        };
        if fits(self) { None } else { Self::ALL.into_iter().find(|order| fits(*order)) }
    }

    fn write(self, uuid: Uuid) -> [u8; 16] {
        let bytes = uuid.into_bytes();
        match self {
            Self::InOrder => bytes,
            Self::TimeSwapped => reorder_first_half(bytes, [6, 7, 4, 5, 0, 1, 2, 3]),
            Self::LittleEndian => uuid.to_bytes_le(),
        }
    }

    fn read(self, bytes: [u8; 16]) -> Uuid {
        match self {
            Self::InOrder => Uuid::from_bytes(bytes),
            Self::TimeSwapped => Uuid::from_bytes(reorder_first_half(bytes, [4, 5, 6, 7, 2, 3, 0, 1])),
            Self::LittleEndian => Uuid::from_bytes_le(bytes),
        }
    }
}

/// Returns whether `text` is a UUID as databases print it: in lower case, with hyphens. The relay asks several times
/// for each event, and this is much cheaper than parsing.
fn is_canonical_uuid(text: &str) -> bool {
    const PATTERN: &[u8; 36] = b"xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
    let fits = |(byte, expected): (&u8, &u8)| match expected {
        b'-' => *byte == b'-',
        _ => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
    };
    text.len() == PATTERN.len() && text.as_bytes().iter().zip(PATTERN).all(fits)
}

fn reorder_first_half(bytes: [u8; 16], order: [usize; 8]) -> [u8; 16] {
    std::array::from_fn(|place| bytes[order.get(place).copied().unwrap_or(place)])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(kind: IdKind, prefix: &str) -> Ids {
        Ids::new(kind, &IdSettings { prefix: Some(prefix.into()), ..IdSettings::default() })
    }

    /// The expected bytes are those that MySQL 9.7 and .NET 8 write for this UUID.
    #[test]
    fn a_uuid_is_found_in_each_order_of_its_bytes() {
        let text = "6ccd780c-baba-1026-9564-5b8c656024db";
        for (order, hex) in [
            (UuidBytes::InOrder, "6ccd780cbaba102695645b8c656024db"),
            (UuidBytes::TimeSwapped, "1026baba6ccd780c95645b8c656024db"),
            (UuidBytes::LittleEndian, "0c78cd6cbaba261095645b8c656024db"),
        ] {
            let written = order.write(text.parse().unwrap());
            assert_eq!(Uuid::from_bytes(written).simple().to_string(), hex, "{order:?}");
            assert_eq!(order.read(written).to_string(), text, "{order:?}");
        }
    }

    #[test]
    fn the_byte_order_is_detected_from_uuid_versions() {
        let time: [Uuid; 4] = std::array::from_fn(|number| {
            format!("6ccd{number}80c-baba-1026-9564-5b8c656024db").parse().unwrap()
        });
        for order in UuidBytes::ALL {
            // Read the stored bytes as if they were in text order.
            let misread = time.map(|id| Uuid::from_bytes(order.write(id)));
            let wanted = (order != UuidBytes::InOrder).then_some(order);
            assert_eq!(UuidBytes::InOrder.corrected_byte_order(&misread), wanted);
        }
        assert_eq!(UuidBytes::InOrder.corrected_byte_order(&[]), None);
    }

    #[test]
    fn only_the_canonical_form_of_an_id_matches() {
        let numbers = IdKind::Number { signed: false };
        let bytes = IdKind::Bytes(UuidBytes::default());
        let uuid = "0190a1b2-0000-7000-8000-0000000000ff";

        assert_eq!(ids(numbers, "orders-").key("orders-42"), Some(StoredId::Number(42)));
        assert_eq!(ids(numbers, "").key("18446744073709551615"), Some(StoredId::Number(u64::MAX.into())));
        assert!(ids(bytes, "").key(uuid).is_some());
        for (kind, prefix, other) in [
            (numbers, "orders-", "42"),
            (numbers, "orders-", "points-42"),
            (numbers, "orders-", "orders-042"),
            (numbers, "", "+42"),
            (numbers, "", "42 "),
            (bytes, "", "0190A1B2-0000-7000-8000-0000000000FF"),
            (bytes, "", "0190a1b200007000800000000000000ff"),
            (IdKind::Uuid, "", "e-1"),
            (IdKind::Text, "shop-", "e-1"),
        ] {
            assert_eq!(ids(kind, prefix).key(other), None, "{other:?}");
        }
    }
}
