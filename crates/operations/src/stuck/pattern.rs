//! Reduces an error message to a pattern without ids and values, so that similar errors can be grouped.

/// A quoted text after one of these words names a part of the schema or the topology, and is kept.
const WORDS_BEFORE_NAME: [&str; 9] =
    ["column", "table", "relation", "constraint", "field", "type", "destination", "queue", "exchange"];
/// A number of three digits after one of these words is an HTTP status.
const WORDS_BEFORE_STATUS: [&str; 3] = ["answered", "status", "http"];

/// Returns the pattern of `error`, which concerns the event or message `id`.
///
/// Each token that looks like a value becomes `?`: a quoted text, the id, or a word with a digit, `:`, `@` or
/// `=`. For example, `no account 42 in table "points"` becomes `no account ? in table "points"`.
pub fn of(error: &str, id: Option<&str>) -> String {
    let mut pattern = String::new();
    let mut rest = error;
    let mut previous = "";
    let follows =
        |previous: &str, words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(previous));

    while let Some(first) = rest.chars().next() {
        let length = match first {
            '"' | '\'' | '`' => quoted_length(rest, first),
            _ if first.is_alphanumeric() => word_length(rest),
            // The sign of a number.
            '-' if rest[1..].starts_with(|next: char| next.is_ascii_digit()) => 1 + word_length(&rest[1..]),
            _ => {
                pattern.push(first);
                rest = &rest[first.len_utf8()..];
                continue;
            }
        };
        let token;
        (token, rest) = rest.split_at(length);

        if token.len() == 3
            && token.bytes().all(|byte| byte.is_ascii_digit())
            && follows(previous, &WORDS_BEFORE_STATUS)
        {
            // The response body follows, which may differ in any way.
            return pattern + token;
        }

        let is_value = if first.is_alphanumeric() {
            Some(token) == id || token.contains(|letter: char| letter.is_numeric() || ":@=".contains(letter))
        } else {
            !follows(previous, &WORDS_BEFORE_NAME)
        };
        pattern.push_str(if is_value { "?" } else { token });
        previous = token;
    }
    pattern
}

/// Returns the length up to the closing quote, or the whole length if the text was truncated.
fn quoted_length(text: &str, quote: char) -> usize {
    let mut characters = text.char_indices().skip(1);
    while let Some((at, character)) = characters.next() {
        // A quote before a letter is an apostrophe: MySQL does not escape the values that it quotes.
        if character == quote && !text[at + 1..].starts_with(char::is_alphanumeric) {
            return at + 1;
        }
        if character == '\\' {
            characters.next();
        }
    }
    text.len()
}

/// Punctuation belongs to a word only between its letters, as in `order:42:paid`.
fn word_length(text: &str) -> usize {
    let end = text.find(|character: char| !character.is_alphanumeric() && !"_-.:@=/+'".contains(character));
    text[..end.unwrap_or(text.len())].trim_end_matches(|last: char| !last.is_alphanumeric()).len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_that_differ_only_by_an_id_or_a_value_have_one_pattern() {
        for (one, other) in [
            (
                r#"unroutable: 312 NO_ROUTE (route key "user.ada")"#,
                r#"unroutable: 312 NO_ROUTE (route key "a\"b")"#,
            ),
            ("Duplicate entry 'O'Brien' for key 'name'", "Duplicate entry '7' for key 'name'"),
            ("order:ab:paid waits for version 3", "order:42:paid waits for version 12"),
            ("balance -1.50 of ada@example.com", "balance 20 of 0190a1b2-0000-7000-8000-0000000000ff"),
            (r#"the provider answered 500: {"trace":"ab"}"#, "the provider answered 500: <html>"),
            ("first isn't readable", "second isn't readable"),
            ("Incorrect string value: '😀 and a text that was cut", "Incorrect string value: '订单"),
        ] {
            assert_eq!(of(one, Some("first")), of(other, Some("second")));
        }
    }

    #[test]
    fn errors_with_different_causes_have_different_patterns() {
        for (one, other) in [
            ("the provider answered 500", "the provider answered 403"),
            ("Data too long for column 'name' at row 1", "Data too long for column 'city' at row 1"),
            (r#"relation "orders" does not exist (42P01)"#, r#"relation "users" does not exist (42P01)"#),
            (r#"no route takes event type "OrderV1""#, r#"no route takes event type "OrderV2""#),
            ("it doesn't exist", "it doesn't fit"),
        ] {
            assert_ne!(of(one, None), of(other, None));
        }
    }
}
