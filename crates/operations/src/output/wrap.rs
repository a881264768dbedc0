//! Breaks human-readable text into lines, and keeps each command on one line, so that it can be copied.

use super::config_flag::with_config_flag;
use super::{printable, terminal_width};

const COLUMNS: usize = 100;

/// Escapes `text`, and breaks it at spaces into lines of at most 100 columns. Each line starts with a prefix and ends
/// with a line break. Only a long word, or a long command between backticks, makes a line wider.
pub fn wrap(text: &str, first_prefix: &str, rest_prefix: &str) -> String {
    let text = printable(&with_config_flag(text));
    let mut lines = Vec::new();
    let (first, mut rest) = split_word(&text);
    let mut line = format!("{first_prefix}{first}");
    while let Some((word, after)) = rest.map(split_word) {
        if terminal_width(&line) + terminal_width(word) < COLUMNS {
            line.push(' ');
        } else {
            lines.push(std::mem::replace(&mut line, rest_prefix.to_owned()));
        }
        line.push_str(word);
        rest = after;
    }
    lines.push(line);
    lines.join("\n") + "\n"
}

/// Splits `text` at the first space outside backticks.
fn split_word(text: &str) -> (&str, Option<&str>) {
    let mut is_quoted = false;
    for (at, character) in text.char_indices() {
        match character {
            ' ' if !is_quoted => return (&text[..at], Some(&text[at + 1..])),
            '`' if is_quoted => is_quoted = false,
            // A single backtick in a stored error must not pair with the one that opens a command.
            '`' => {
                is_quoted =
                    text[at + 1..].split_once('`').is_some_and(|(_, after)| !after.starts_with("consign "));
            }
            _ => {}
        }
    }
    (text, None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_at_most_a_hundred_columns_with_its_prefix() {
        let wide = "订".repeat(48);

        assert_eq!(wrap(&format!("{wide} a b"), "- ", "  "), format!("- {wide} a\n  b\n"));
    }

    #[test]
    fn a_command_is_never_broken() {
        let command = format!("`consign trace '{}'`", "a  b ".repeat(30));

        assert_eq!(
            wrap(&format!("near `x: see {command} now"), "", ""),
            format!("near `x: see\n{command}\nnow\n")
        );
    }
}
