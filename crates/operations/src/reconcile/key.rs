//! The keys that rows are sorted and paired by: the key as users see it, a tab, and a suffix that keeps unlike keys with the same
//! text apart. The suffix is empty for an ordinary key and never contains a tab.

use std::fmt::Write as _;

use consign_store::walk::Cell;

/// An ordinary key.
pub fn plain(text: String) -> String {
    text + "\t"
}

/// The key with this text that was made of these cells. Hexadecimal digits that stand for bytes do not match a text.
pub fn of(text: String, cells: &[Cell]) -> String {
    let is_binary = cells.iter().any(|cell| matches!(cell, Cell::Hex(_)));
    plain(text) + if is_binary { "binary" } else { "" }
}

/// A key that matches no other. `owner` must identify the row among both sides.
pub fn unmatched(text: String, owner: &impl std::fmt::Debug) -> String {
    let mut key = plain(text);
    // `Debug` escapes tabs.
    let _ = write!(key, "{owner:?}");
    key
}

/// Whether a key is neither binary nor unmatched.
pub fn is_plain(key: &str) -> bool {
    key.ends_with('\t')
}

/// The key as users see it.
pub fn shown(key: &str) -> &str {
    key.rsplit_once('\t').map_or(key, |(text, _)| text)
}

/// Why these cells identify no row: one is NULL, or all are empty.
pub fn flaw(cells: &[Cell]) -> Option<&'static str> {
    if cells.contains(&Cell::Null) {
        Some("NULL")
    } else {
        cells.iter().all(|cell| cell.text() == Some("")).then_some("empty")
    }
}

/// The text of a cell in keys and messages.
pub fn text(cell: &Cell) -> &str {
    cell.text().unwrap_or("NULL")
}
