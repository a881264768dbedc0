//! Parses RocketMQ's JSON dialect, which leaves numeric keys unquoted: `{"brokerAddrs":{0:"host:1"}}`.

use serde::de::DeserializeOwned;

pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    let text = std::str::from_utf8(body).map_err(|error| format!("the body is not UTF-8: {error}"))?;
    serde_json::from_str(&quote_keys(text))
        .map_err(|error| format!("the body is not the expected JSON: {error}"))
}

/// Adds quotes around unquoted keys.
fn quote_keys(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 16);
    // A key may follow `{`, or `,` inside an object.
    let mut name_follows = false;
    // The opening brackets of the enclosing objects and arrays.
    let mut nested: Vec<char> = Vec::new();
    let mut rest = text;

    while let Some(next) = rest.chars().next() {
        // Consume a whole string, a whole unquoted key, or else one character.
        let taken = match next {
            '"' => string_length(rest),
            '0'..='9' | '-' if name_follows => bare_length(rest),
            _ => next.len_utf8(),
        };
        let (piece, after) = rest.split_at(taken);
        let bare_name = name_follows && next != '"' && (next.is_ascii_digit() || next == '-');

        match next {
            '{' | '[' => nested.push(next),
            '}' | ']' => drop(nested.pop()),
            _ => {}
        }
        name_follows = match next {
            '{' => true,
            ',' => nested.last() == Some(&'{'),
            _ => name_follows && next.is_whitespace(),
        };

        if bare_name {
            out.push('"');
            out.push_str(piece);
            out.push('"');
        } else {
            out.push_str(piece);
        }
        rest = after;
    }
    out
}

/// Returns the length of the leading string including its quotes, or of all of `text` if it is unterminated.
fn string_length(text: &str) -> usize {
    let mut escaped = false;
    for (at, byte) in text.bytes().enumerate().skip(1) {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => return at + 1,
            _ => {}
        }
    }
    text.len()
}

/// Returns the length of the unquoted key at the start of `text`.
fn bare_length(text: &str) -> usize {
    text.find(|next: char| next == ':' || next.is_whitespace()).unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bare_numbers_become_names_and_nothing_else_changes() {
        let cases = [
            (r#"{"a":{0:"h:1",1:"h:2"},"b":[1,2],"c":3}"#, r#"{"a":{"0":"h:1","1":"h:2"},"b":[1,2],"c":3}"#),
            (r#"{ 12 :{"x":-1}, -3:4}"#, r#"{ "12" :{"x":-1}, "-3":4}"#),
            (r#"{"{0:1,2:3}":"\"{0:"}"#, r#"{"{0:1,2:3}":"\"{0:"}"#),
            (r#"{"ä":[{1:2},3,{"k":[4,5]}],6:7}"#, r#"{"ä":[{"1":2},3,{"k":[4,5]}],"6":7}"#),
        ];
        for (given, wanted) in cases {
            assert_eq!(quote_keys(given), wanted);
        }
    }

    #[test]
    fn broken_texts_are_errors_and_no_panics() {
        for broken in ["", "{", "{0", "\"", "{\"a\\", "[{1:", "{-", "}]"] {
            assert!(parse::<serde_json::Value>(broken.as_bytes()).is_err(), "{broken}");
        }
        assert!(parse::<serde_json::Value>(b"\xff").is_err());
    }
}
