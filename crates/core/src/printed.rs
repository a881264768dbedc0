//! Times and command arguments in human-readable text, written so that they can be pasted into a shell.

use std::fmt::Write as _;
use std::time::Duration;

use crate::value::Timestamp;

const TIME_FORMAT: &str = "%Y-%m-%dT%H:%M:%SZ";

/// Quotes `text` as one word of a shell command, unless it needs no quotes. On Windows, the shell is PowerShell.
pub fn shell_word(text: &str) -> String {
    if cfg!(windows) { powershell_word(text) } else { posix_word(text) }
}

/// Messages put commands between backticks, so a command must contain none.
fn needs_escape(character: char) -> bool {
    character == '`' || is_hidden(character)
}

fn posix_word(text: &str) -> String {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_:./,+@%=".contains(character);
    // zsh expands a word that starts with an equals sign.
    if !text.is_empty() && !text.starts_with('=') && text.chars().all(is_plain) {
        return text.to_owned();
    }
    if !text.contains(needs_escape) {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    // POSIX.1-2024, "Dollar-Single-Quotes". No quote remains inside, so an older shell also reads one harmless word.
    let mut word = String::from("$'");
    for character in text.chars() {
        if needs_escape(character) || matches!(character, '\'' | '\\') {
            for byte in character.encode_utf8(&mut [0; 4]).bytes() {
                let _ = write!(word, "\\{byte:03o}");
            }
        } else {
            word.push(character);
        }
    }
    word + "'"
}

fn powershell_word(text: &str) -> String {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_:./".contains(character);
    if !text.is_empty() && !text.starts_with('-') && text.chars().all(is_plain) {
        return text.to_owned();
    }
    // PowerShell also ends a string at a typographic quote.
    if !text.contains(|character| needs_escape(character) || matches!(character, '\u{2018}'..='\u{201B}')) {
        return format!("'{}'", text.replace('\'', "''"));
    }

    let mut word = String::from('"');
    for unit in text.encode_utf16() {
        if let Some(character) = char::from_u32(unit.into()).filter(|character| is_plain(*character)) {
            word.push(character);
        } else {
            let _ = write!(word, "$([char]{unit})");
        }
    }
    word + "\""
}

/// Formats an option such as `--consumer` with its value, which may start with a dash.
pub fn shell_option(option: &str, value: &str) -> String {
    format!("{option}{}{}", if value.starts_with('-') { '=' } else { ' ' }, shell_word(value))
}

/// Formats a positional argument, which may start with a dash. No option can follow it.
pub fn shell_operand(value: &str) -> String {
    format!("{}{}", if value.starts_with('-') { "-- " } else { "" }, shell_word(value))
}

/// Formats a Unix time in whole seconds, as in `2026-03-01T12:30:00Z`.
pub fn printed_time(since_epoch: Duration) -> String {
    let time = jiff::Timestamp::UNIX_EPOCH.checked_add(since_epoch).unwrap_or(jiff::Timestamp::MAX);
    time.strftime(TIME_FORMAT).to_string()
}

/// Formats a stored time like [`printed_time`]. The time must be in UTC, or have an offset. Other text is unchanged.
pub fn printed_utc(stored: &str) -> String {
    let Some(time) = Timestamp::parse_stored(stored) else { return stored.to_owned() };
    time.utc().strftime(TIME_FORMAT).to_string()
}

/// Matches control characters, and invisible marks that make different keys look the same.
pub fn is_hidden(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{AD}'
                | '\u{61C}'
                | '\u{180E}'
                | '\u{200B}'..='\u{200F}'
                | '\u{2028}'..='\u{202E}'
                | '\u{2060}'..='\u{206F}'
                | '\u{FEFF}'
                | '\u{FFF9}'..='\u{FFFB}'
                | '\u{E0000}'..='\u{E007F}'
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_words_that_a_shell_would_change_are_quoted() {
        for (text, word) in [
            ("outbox:e-42", "outbox:e-42"),
            ("", "''"),
            ("=ls", "'=ls'"),
            ("a;echo$(date)", "'a;echo$(date)'"),
            ("it's 订单", r"'it'\''s 订单'"),
            ("`a'\n1", r"$'\140a\047\0121'"),
        ] {
            assert_eq!(shell_word(text), word);
        }
    }

    #[test]
    fn powershell_reads_each_value_as_one_literal_word() {
        for (text, word) in [
            ("outbox:e-42", "outbox:e-42"),
            ("@a,b", "'@a,b'"),
            ("-a.b", "'-a.b'"),
            (r"C:\shop", r"'C:\shop'"),
            ("it's $HOME", "'it''s $HOME'"),
            ("a\u{2019};b", r#""a$([char]8217)$([char]59)b""#),
            ("`a\n", r#""$([char]96)a$([char]10)""#),
        ] {
            assert_eq!(powershell_word(text), word);
        }
    }

    #[test]
    fn a_value_with_a_leading_dash_is_not_taken_for_an_option() {
        assert_eq!(["7", "-7 a"].map(|id| shell_option("--id", id)), ["--id 7", "--id='-7 a'"]);
        assert_eq!(["7", "-7"].map(shell_operand), ["7", "-- -7"]);
    }

    #[test]
    fn a_time_is_one_word_in_utc() {
        assert_eq!(printed_time(Duration::from_millis(86_401_900)), "1970-01-02T00:00:01Z");
        assert_eq!(printed_utc("2026-03-01 12:30:00.900000"), "2026-03-01T12:30:00Z");
        assert_eq!(printed_utc("2026-03-01 12:30:00-05:00"), "2026-03-01T17:30:00Z");
        assert_eq!(printed_utc("infinity"), "infinity");
    }
}
