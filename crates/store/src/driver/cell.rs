//! Reads the values of an application's table for the scans of `consign reconcile`. Different values must give
//! different [`Cell`]s, and equal numbers or times the same, however a database prints them.
//!
//! A [`CellForm`], which the driver chooses from the declared type, says how a column is selected and decoded. Each
//! column of the table takes two columns of the result. The second is the value. The first is extra information:
//! the value's [`StorageClass`] on SQLite, the Unix time of a timestamp, or NULL.

use consign_core::json::Json;
use serde::{Deserialize, Serialize};

use crate::driver::dialect::Dialect;
use crate::driver::session::{Bind, Row};

/// A value with its type: that of its column on a server, and its own storage class on SQLite.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Cell {
    Null,
    /// A number in the form of [`plain_number`].
    Number(String),
    /// Text, a date or time without trailing zeros in its fraction, or `BINARY(16)` as a UUID.
    Text(String),
    /// A binary value that is valid UTF-8.
    Bytes(String),
    /// Any other binary value, in hexadecimal digits.
    Hex(String),
    /// An instant (MySQL's `TIMESTAMP`, PostgreSQL's `timestamptz`) in the session's time zone, which alone is
    /// ambiguous, and in Unix seconds.
    Timestamp(String, String),
    /// A value of a native JSON type, in canonical form.
    Json(String),
}

impl Cell {
    /// Returns the value as text, without its type; `None` for NULL.
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Null => None,
            Self::Number(text)
            | Self::Text(text)
            | Self::Bytes(text)
            | Self::Hex(text)
            | Self::Json(text)
            | Self::Timestamp(text, _) => Some(text),
        }
    }
}

/// How the declared type of a column is selected and read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CellForm {
    Number,
    /// A bit field or a boolean, which is read as a number.
    Bits,
    /// A 32-bit float.
    Single,
    /// A 64-bit float.
    Double,
    Text,
    Json,
    /// A type that the server has to print, such as MariaDB's UUID.
    Printed,
    /// A date or time without a time zone.
    Time,
    /// An instant, which the server prints in the session's time zone.
    Timestamp,
    /// `BINARY(16)`.
    Uuid,
    Bytes,
}

impl CellForm {
    /// Returns two SQL expressions for a column: the extra information that [`CellForm::read`] needs, and the
    /// value.
    ///
    /// A cast to text would lose data: MySQL prints 6 digits of a FLOAT and SQLite 15 of a REAL, and MySQL's
    /// cast returns NULL for invalid text and for a result above `max_allowed_packet`.
    pub(crate) fn select_expressions(self, dialect: Dialect, name: &str) -> String {
        let call = match self {
            Self::Timestamp => "@cell_timestamp('column')",
            Self::Bits => "@cell_bits('column')",
            Self::Number | Self::Printed | Self::Time => "@cell_printed('column')",
            Self::Single | Self::Double | Self::Text | Self::Json | Self::Uuid | Self::Bytes => {
                "@cell_raw('column')"
            }
        };
        dialect.rendering().render(call).replace("'column'", name)
    }

    /// Decodes the two result columns that start at the index `index`.
    pub(crate) fn read(self, dialect: Dialect, row: &Row, index: usize) -> Result<Cell, sqlx::Error> {
        // A value's own storage class overrides its column's form, except for times in text and UUIDs in
        // blobs.
        let form = if dialect.scanning.has_storage_classes {
            match (StorageClass::read(row, index)?, self) {
                (StorageClass::Integer, _) => {
                    return Ok(Cell::Number(row.get::<i64>(index + 1)?.to_string()));
                }
                (StorageClass::Real, _) => Self::Double,
                (StorageClass::Text, Self::Time) => Self::Time,
                (StorageClass::Text, _) => Self::Text,
                (StorageClass::Blob, Self::Uuid) => Self::Uuid,
                (StorageClass::Blob, _) => Self::Bytes,
            }
        } else {
            self
        };
        if matches!(form, Self::Single | Self::Double) {
            return Ok(row.get::<Option<f64>>(index + 1)?.map_or(Cell::Null, |number| form.float(number)));
        }
        Ok(match row.get::<Option<Vec<u8>>>(index + 1)?.map_or(Cell::Null, |bytes| form.bytes(bytes)) {
            Cell::Text(local) if form == Self::Timestamp => {
                Cell::Timestamp(local, number(row.get::<Option<String>>(index)?.unwrap_or_default()))
            }
            cell => cell,
        })
    }

    /// Formats an integer exactly, and a fraction as the shortest decimal that round-trips.
    fn float(self, number: f64) -> Cell {
        #[expect(clippy::cast_possible_truncation, reason = "the driver widened it from 32 bits")]
        let text = match self {
            _ if number.fract() == 0.0 => format!("{number:.0}"),
            Self::Single => (number as f32).to_string(),
            _ => number.to_string(),
        };
        Cell::Number(plain_number(&text).unwrap_or(text))
    }

    /// Converts a value that the database sent as text or bytes.
    pub(crate) fn bytes(self, bytes: Vec<u8>) -> Cell {
        if self == Self::Uuid
            && let Ok(uuid) = uuid::Uuid::from_slice(&bytes)
        {
            return Cell::Text(uuid.to_string());
        }
        match (String::from_utf8(bytes), self) {
            (Err(error), _) => Cell::Hex(hex::encode(error.as_bytes())),
            (Ok(text), Self::Number | Self::Bits | Self::Single | Self::Double) => Cell::Number(number(text)),
            (Ok(text), Self::Time | Self::Timestamp) => Cell::Text(time(text)),
            (Ok(text), Self::Json) => {
                Json::parse(text.as_bytes()).map(|json| json.canonical()).map_or(Cell::Text(text), Cell::Json)
            }
            (Ok(text), Self::Text | Self::Printed) => Cell::Text(text),
            (Ok(text), Self::Uuid | Self::Bytes) => Cell::Bytes(text),
        }
    }
}

/// The type of a single SQLite value, since any column can hold any type. NULL is read as an absent blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum StorageClass {
    Integer = b'i',
    Real = b'r',
    Text = b't',
    Blob = b'b',
}

impl StorageClass {
    /// Returns the class whose name begins with this letter.
    pub(crate) fn of(initial: u8) -> Self {
        [Self::Integer, Self::Real, Self::Text]
            .into_iter()
            .find(|class| *class as u8 == initial)
            .unwrap_or(Self::Blob)
    }

    pub(crate) fn read(row: &Row, index: usize) -> Result<Self, sqlx::Error> {
        Ok(row.get::<Vec<u8>>(index)?.first().copied().map_or(Self::Blob, Self::of))
    }

    /// Reads a key column of this class, for the position at which the scan's next page starts.
    pub(crate) fn key(self, row: &Row, index: usize) -> Result<Vec<u8>, sqlx::Error> {
        match self {
            Self::Integer => Ok(row.get::<i64>(index)?.to_string().into()),
            Self::Real => Ok(row.get::<f64>(index)?.to_string().into()),
            Self::Text | Self::Blob => row.get(index),
        }
    }

    /// The inverse of [`StorageClass::key`]; `None` for text that is not UTF-8, which the driver cannot bind.
    pub(crate) fn bind(self, key: &[u8]) -> Option<Bind<'_>> {
        let text = std::str::from_utf8(key).ok();
        match self {
            Self::Integer => text?.parse().ok().map(Bind::Integer),
            Self::Real => text?.parse().ok().map(Bind::Float),
            Self::Text => text.map(Into::into),
            Self::Blob => Some(key.into()),
        }
    }
}

/// Returns a number without exponent or redundant zeros; `None` if `text` is not a number.
pub fn plain_number(text: &str) -> Option<String> {
    // The parser would skip white space and a byte-order mark.
    let is_bare = text.bytes().all(|byte| byte.is_ascii_graphic());
    match Json::parse(text.as_bytes()) {
        Ok(Json::Number(number)) if is_bare => number.plain(),
        _ => None,
    }
}

/// Normalizes a number that the server printed.
fn number(text: String) -> String {
    if !text.starts_with('0') && !text.contains('.') {
        return text;
    }
    // ZEROFILL puts zeros in front, which JSON does not allow.
    let zeros =
        text.as_bytes().windows(2).take_while(|pair| pair[0] == b'0' && pair[1].is_ascii_digit()).count();
    plain_number(&text[zeros..]).unwrap_or(text)
}

/// Removes trailing zeros from the fraction of a second. A date column of SQLite may hold any text, so the form
/// is checked.
fn time(text: String) -> String {
    let are_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    match text.rsplit_once(':').and_then(|(_, seconds)| seconds.split_once('.')) {
        Some((whole, fraction)) if are_digits(whole) && are_digits(fraction) => {
            text.trim_end_matches('0').trim_end_matches('.').into()
        }
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_times_are_normalized_and_texts_stay_as_they_are() {
        for (form, stored, written) in [
            (CellForm::Number, "00042", "42"),
            (CellForm::Number, "000", "0"),
            (CellForm::Number, "000.50", "0.5"),
            (CellForm::Number, "-1200.00", "-1200"),
            (CellForm::Time, "2026-01-01 10:00:00.000", "2026-01-01 10:00:00"),
            (CellForm::Time, "2026-01-01 10:00:00.5+10:00", "2026-01-01 10:00:00.5+10:00"),
            (CellForm::Time, "v1.10", "v1.10"),
            (CellForm::Text, "042.0 ", "042.0 "),
            (CellForm::Bytes, "order:12345:paid", "order:12345:paid"),
        ] {
            assert_eq!(form.bytes(stored.into()).text(), Some(written));
        }
        assert_eq!(CellForm::Double.float(1e15), Cell::Number("1000000000000000".into()));
        assert_eq!(CellForm::Double.float(-0.0), Cell::Number("0".into()));
        assert_eq!(
            CellForm::Uuid.bytes(vec![0xab; 16]),
            Cell::Text("abababab-abab-abab-abab-abababababab".into())
        );
        assert_eq!(CellForm::Uuid.bytes(vec![0xff, 0]), Cell::Hex("ff00".into()));
        assert_eq!([" 1", "\u{feff}1"].map(plain_number), [None, None]);
    }
}
