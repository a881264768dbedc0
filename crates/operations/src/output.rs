//! Command output: aligned tables that need no colour, JSON with the same data, and exit codes.

use std::fmt::{self, Write as _};
use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use consign_core::printed::is_hidden;
use serde::Serialize;

pub mod config_flag;
mod decisions;
mod exit;
mod payload;
mod progress;
pub mod wrap;

pub use decisions::{Decisions, Form};
pub use exit::Exit;
pub use payload::Payload;
pub use progress::Progress;

/// Whether the reader of stdout has exited.
static CLOSED: AtomicBool = AtomicBool::new(false);

/// A way to emphasize text on a terminal. Its value is the ANSI code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Style {
    Bold = 1,
    Red = 31,
    Green = 32,
    Yellow = 33,
}

impl Style {
    /// Returns `text`, which must be [`printable`], in this style if `stream` shows colour.
    pub fn paint(self, stream: &impl IsTerminal, text: &str) -> String {
        if shows_colour(stream) { format!("\x1b[{}m{text}\x1b[0m", self as u8) } else { text.into() }
    }
}

/// Returns whether `stream` is a terminal with colours that `NO_COLOR` (no-color.org) does not turn off.
pub fn shows_colour(stream: &impl IsTerminal) -> bool {
    let variable = |name| std::env::var_os(name).unwrap_or_default();
    stream.is_terminal() && variable("NO_COLOR").is_empty() && variable("TERM") != "dumb"
}

/// A text table with aligned columns. Numeric columns are aligned to the right.
#[derive(Clone, Debug)]
pub struct Table {
    header: Vec<String>,
    rows: Vec<Vec<String>>,
}

impl Table {
    pub fn new(header: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        Self { header: cells(header), rows: Vec::new() }
    }

    /// Adds a row. Missing cells stay empty. Panics if there are more cells than headings.
    pub fn row(&mut self, row: impl IntoIterator<Item = impl AsRef<str>>) -> &mut Self {
        let row = cells(row);
        assert!(row.len() <= self.header.len(), "a row has at most as many cells as there are headings");
        self.rows.push(row);
        self
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Formats the table for stdout. `style` gets the heading and the text of each cell, including the headings.
    pub fn styled(&self, style: impl Fn(&str, &str) -> Option<Style>) -> String {
        let mut lines = String::new();
        let columns = self.header.len();
        let cell = |row: &'_ [String], column: usize| row.get(column).cloned().unwrap_or_default();

        let widths: Vec<usize> = (0..columns)
            .map(|column| {
                let cells = self.rows.iter().filter_map(|row| row.get(column)).chain(self.header.get(column));
                cells.map(|cell| terminal_width(cell)).max().unwrap_or(0)
            })
            .collect();
        let numeric: Vec<bool> = (0..columns)
            .map(|column| {
                let mut cells = self.rows.iter().filter_map(|row| row.get(column)).peekable();
                cells.peek().is_some() && cells.all(|cell| is_number(cell))
            })
            .collect();

        for row in std::iter::once(&self.header).chain(&self.rows) {
            let mut line = String::new();
            for column in 0..columns {
                let text = cell(row, column);
                let padding = " ".repeat(widths[column] - terminal_width(&text));
                let text = style(&self.header[column], &text)
                    .map_or(text.clone(), |style| style.paint(&io::stdout(), &text));
                let gap = if column == 0 { "" } else { "  " };
                if numeric[column] {
                    let _ = write!(line, "{gap}{padding}{text}");
                } else {
                    let _ = write!(line, "{gap}{text}{padding}");
                }
            }
            lines.extend([line.trim_end(), "\n"]);
        }
        lines
    }
}

impl fmt::Display for Table {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.styled(|_, _| None))
    }
}

/// Escapes control characters, line breaks and bidirectional marks, so that stored data cannot forge output
/// lines or send escape sequences to a terminal.
pub fn printable(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        if is_hidden(character) {
            out.extend(character.escape_default());
        } else {
            out.push(character);
        }
    }
    out
}

/// Truncates `text` to `characters` characters, and appends `...` if it was longer.
pub fn shortened(text: &str, characters: usize) -> String {
    match text.char_indices().nth(characters) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.into(),
    }
}

/// Prints an error on stderr. Each line is escaped, because the text may contain stored data.
pub fn print_error(text: impl fmt::Display) {
    print_remark(Style::Red, "error", text);
}

/// Prints a note on stderr, escaped like an error.
pub fn print_note(text: impl fmt::Display) {
    print_remark(Style::Bold, "note", text);
}

fn print_remark(style: Style, kind: &str, text: impl fmt::Display) {
    let text = config_flag::with_config_flag(&text.to_string());
    let lines: Vec<String> = text.split('\n').map(printable).collect();
    progress::erase();
    let _ = writeln!(io::stderr(), "{}: {}", style.paint(&io::stderr(), kind), lines.join("\n"));
}

/// JSON allows some characters that control a terminal or reorder text. Replaces them with equivalent `\u…`
/// escapes.
pub fn printable_json(text: &str) -> String {
    let mut visible = String::with_capacity(text.len() + 1);
    for character in text.chars() {
        if character != '\n' && is_hidden(character) {
            for unit in character.encode_utf16(&mut [0; 2]) {
                let _ = write!(visible, "\\u{unit:04x}");
            }
        } else {
            visible.push(character);
        }
    }
    visible
}

pub fn print_json(value: &impl Serialize) -> io::Result<()> {
    print(printable_json(&serde_json::to_string_pretty(value)?) + "\n")
}

/// Prints text on stdout. Unlike `print!`, returns an error if stdout is closed, for example by a pager.
pub fn print(text: impl fmt::Display) -> io::Result<()> {
    progress::erase();
    let mut out = io::stdout().lock();
    let written = write!(out, "{text}").and_then(|()| out.flush());
    written.inspect_err(|error| CLOSED.store(error.kind() == io::ErrorKind::BrokenPipe, Ordering::Relaxed))
}

/// Returns whether printing failed because the reader of stdout has exited, as `head` does.
pub fn is_closed() -> bool {
    CLOSED.load(Ordering::Relaxed)
}

fn cells(cells: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<String> {
    cells.into_iter().map(|cell| printable(cell.as_ref())).collect()
}

fn is_number(cell: &str) -> bool {
    let digits = cell.strip_prefix('-').unwrap_or(cell);
    cell.is_empty()
        || digits.starts_with(|first: char| first.is_ascii_digit())
            && digits.bytes().all(|byte| byte.is_ascii_digit() || b".,".contains(&byte))
}

/// How many terminal columns a text takes: wide East Asian characters take two, combining marks none.
fn terminal_width(text: &str) -> usize {
    unicode_width::UnicodeWidthStr::width(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_and_numbers_end_at_the_right() {
        let mut table = Table::new(["STATUS", "COUNT"]);
        table.row(["NEW", "5"]).row(["SENDING", "1200"]);

        assert_eq!(table.to_string(), "STATUS   COUNT\nNEW          5\nSENDING   1200\n");
    }

    #[test]
    fn wide_characters_take_two_columns() {
        let mut table = Table::new(["KEY", "NOTE"]);
        table.row(["订单", "a"]).row(["abcd", "b"]);

        assert_eq!(table.to_string(), "KEY   NOTE\n订单  a\nabcd  b\n");
    }

    #[test]
    fn control_characters_never_reach_the_terminal() {
        let mut table = Table::new(["ID"]);
        table.row(["a\r\nX-Admin: 1"]).row(["topic\u{1b}[2J"]).row(["x\u{202e}y\u{9b}"]);

        let text = table.to_string();

        assert_eq!(text.lines().count(), 4);
        assert!(
            !text
                .chars()
                .any(|character| character != '\n' && (character.is_control() || character == '\u{202e}'))
        );
        assert!(text.contains(r"a\r\nX-Admin: 1"), "{text}");
    }

    #[test]
    fn a_long_text_is_cut_between_characters() {
        assert_eq!(shortened("订单订单", 2), "订单...");
        assert_eq!(shortened("订单", 2), "订单");
    }

    mod escaping {
        use super::*;

        /// serde_json does not escape all the characters that can control a terminal.
        #[test]
        fn escaped_json_is_the_same_document_without_hidden_characters() {
            let document = serde_json::json!({ "id": "a\u{1b}[2J \u{9b}2J \u{61c}\u{202e}b \u{e0041}名" });

            let text = printable_json(&serde_json::to_string_pretty(&document).unwrap());

            assert_eq!(text.chars().filter(|character| is_hidden(*character)).collect::<String>(), "\n\n");
            assert!(text.contains("\\u009b") && text.contains('名'), "{text}");
            assert_eq!(serde_json::from_str::<serde_json::Value>(&text).unwrap(), document);
        }
    }
}
