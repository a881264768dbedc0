//! Selects the application's own headers of a message, such as a tenant, for its push to a handler.
//!
//! They travel as JSON in one HTTP header. Under their own names, a producer could set headers that the handler's
//! gateway or framework trusts, such as `X-Forwarded-User`.

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::event::{Headers, OUTBOX_HEADER};
use crate::json::Json;

/// Many servers reject a request whose headers exceed 8 KiB in all.
const JSON_BYTES_MAX: usize = 4096;

/// The headers of consign and of `CloudEvents`, and those that a push has under their own names.
const OMITTED_PREFIXES: [&str; 6] =
    ["consign-", "cloudEvents:", "ce_", "traceparent", "tracestate", "content-type"];

/// Returns the application's headers and the outbox's name, without the largest ones if not all fit. Of two with
/// one name, the last counts.
pub fn forwarded_headers(headers: &Headers) -> Headers {
    let is_forwarded = |(name, value): &&(String, String)| {
        let has_prefix =
            |prefix: &&str| name.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix));
        let is_omitted = OMITTED_PREFIXES.iter().any(has_prefix) && name != OUTBOX_HEADER;
        // PostgreSQL cannot store NUL in JSON.
        !is_omitted && !name.contains('\0') && !value.contains('\0')
    };
    let distinct: BTreeMap<&String, &String> =
        headers.iter().filter(is_forwarded).map(|(name, value)| (name, value)).collect();
    // Each entry has a colon, and a comma or the closing brace.
    let size = |(name, value): &(&String, &String)| quoted(name).len() + quoted(value).len() + 2;
    let mut entries: Vec<_> = distinct.into_iter().collect();
    entries.sort_by_cached_key(size);
    let mut bytes = "{".len();
    entries.retain(|entry| {
        bytes += size(entry);
        bytes <= JSON_BYTES_MAX
    });
    entries.sort_unstable();
    entries.into_iter().map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Returns [`forwarded_headers`] as a JSON object in printable ASCII, or `None` if there are none.
pub fn forwarded_json(headers: &Headers) -> Option<String> {
    let entries = forwarded_headers(headers)
        .into_iter()
        .map(|(name, value)| format!("{}:{}", quoted(&name), quoted(&value)));
    let entries: Vec<String> = entries.collect();
    (!entries.is_empty()).then(|| format!("{{{}}}", entries.join(",")))
}

/// Returns a JSON string in printable ASCII, which is safe in an HTTP header.
fn quoted(text: &str) -> String {
    let mut ascii = String::new();
    for unit in Json::Text(text.into()).canonical().encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') => ascii.push(byte.into()),
            Ok(_) | Err(_) => write!(ascii, "\\u{unit:04x}").expect("writing to a string cannot fail"),
        }
    }
    ascii
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(headers: &[(&str, &str)]) -> Option<String> {
        forwarded_json(&headers.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect())
    }

    #[test]
    fn only_the_applications_headers_are_forwarded() {
        let own = [("CE_id", "1"), ("consign-repeat", "1"), ("Content-Type", "text/xml"), ("nul", "\0")];

        assert_eq!(json(&own), None);
        assert_eq!(json(&[("tenant", "a"), own[0], ("tenant", "b")]).unwrap(), r#"{"tenant":"b"}"#);
    }

    #[test]
    fn any_text_stays_on_one_line_of_ascii() {
        assert_eq!(
            json(&[("é", "\"\r\n\u{7f}😀")]).unwrap(),
            r#"{"\u00e9":"\"\u000d\u000a\u007f\ud83d\ude00"}"#
        );
    }

    #[test]
    fn a_large_header_displaces_no_smaller_one() {
        let fitting = "x".repeat(JSON_BYTES_MAX - r#"{"a":""}"#.len());

        assert_eq!(json(&[("a", &fitting)]).unwrap().len(), JSON_BYTES_MAX);
        assert_eq!(json(&[("a", &fitting), ("b", "1")]).unwrap(), r#"{"b":"1"}"#);
        assert_eq!(json(&[("a", &(fitting + "x"))]), None);
    }
}
