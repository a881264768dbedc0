//! Fits error texts into their columns, so that storing a broker's error can never make a settle fail.

use consign_core::failure::FailureReason;
use consign_core::ports::StoreError;

use crate::table::introspection::{Column, Unit};

/// Maximum length of a stored error text, even if its column is longer.
const CHARACTERS_MAX: u64 = 4096;

const REPLACEMENT: char = '?';

/// Truncates `text` to the length of `column`, and replaces characters that its character set lacks.
///
/// A suffix such as "(waits for a successful call to app)" is kept. When that destination recovers, the relay
/// finds its waiting events by this suffix.
pub fn fitted(text: &str, column: &Column) -> String {
    let limit = column.length.unwrap_or(CHARACTERS_MAX).min(CHARACTERS_MAX);
    let (reason, mark) = FailureReason::split_waiting_mark(text);
    match limit.checked_sub(mark.len() as u64) {
        Some(room) => truncated(reason, column, room) + &truncated(mark, column, limit),
        None => truncated(text, column, limit),
    }
}

fn truncated(text: &str, column: &Column, limit: u64) -> String {
    let is_storable = |character: char| match column.character_set.as_deref() {
        None | Some("utf8mb4" | "binary" | "utf16" | "utf32") => true,
        Some("utf8mb3" | "utf8" | "ucs2") => character as u32 <= 0xFFFF,
        Some(_) => character.is_ascii(),
    };
    let printable = text
        .chars()
        .map(|character| if character != '\0' && is_storable(character) { character } else { REPLACEMENT });
    let mut remaining = limit;
    printable
        .take_while(|character| {
            let size = match column.unit {
                Unit::Characters => 1,
                Unit::Bytes => character.len_utf8() as u64,
            };
            let fits = remaining >= size;
            remaining = if fits { remaining - size } else { 0 };
            fits
        })
        .collect()
}

/// Explains a duplicate-key error for which no duplicate row exists. The table then has an extra unique key,
/// or a key on a column prefix, and a retry would fail again.
pub(crate) fn explain_unexpected_key(error: StoreError) -> StoreError {
    match error {
        StoreError::Data(text) => StoreError::Data(format!(
            "{text}; the table has a unique key that consign does not expect, or one that covers only a \
             column prefix: run `consign doctor`"
        )),
        other => other,
    }
}

/// Truncates `text` on a character boundary to at most `bytes_max` bytes.
pub fn cut(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::introspection::ColumnKind;

    fn column(length: u64, character_set: &str) -> Column {
        Column {
            name: "last_error".into(),
            kind: ColumnKind::Text,
            declared: "varchar".into(),
            length: Some(length),
            unit: Unit::Characters,
            character_set: Some(character_set.into()),
            collation: None,
            fraction: None,
            nullable: true,
            numbered: false,
            default: None,
        }
    }

    /// `xibosignage/xibo#2702`: an error text longer than its column must not make the settle fail.
    #[test]
    fn a_mebibyte_of_error_text_is_cut_to_the_column() {
        assert_eq!(fitted(&"x".repeat(1 << 20), &column(255, "utf8mb4")).len(), 255);
        let mark = " (waits for a successful call to app)";
        let marked = fitted(&("x".repeat(300) + mark), &column(255, "utf8mb4"));
        assert!(marked.len() == 255 && marked.ends_with(mark), "{marked}");
    }

    /// `Open-Web-Analytics/Open-Web-Analytics#1032`: error texts can contain unsupported characters.
    #[test]
    fn characters_a_column_cannot_hold_are_replaced() {
        assert_eq!(fitted("é😀", &column(255, "utf8mb4")), "é😀");
        assert_eq!(fitted("é😀", &column(255, "utf8mb3")), "é?");
        assert_eq!(fitted("é😀\0", &column(255, "latin1")), "???");
    }

    #[test]
    fn a_cut_never_splits_a_character() {
        let bytes = Column { unit: Unit::Bytes, ..column(2, "utf8mb4") };

        assert_eq!(fitted("aé", &bytes), "a");
        assert_eq!(fitted("aé", &column(2, "utf8mb4")), "aé");
        assert_eq!(cut("aé", 2), "a");
    }
}
