//! Selects the application's own headers of a message, such as a tenant, for its push to a handler.
//!
//! They travel as JSON in one HTTP header. Under their own names, a producer could set headers that the handler's
//! gateway or framework trusts, such as `X-Forwarded-User`.

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::event::{DIRECT_PUSH_HEADER, Headers, OUTBOX_HEADER};
use crate::json::Json;
use crate::lease::PublishAttempt;

/// The client packages emit up to 8 KiB of headers, which can become six times as long in ASCII. The servers of their
/// workers accept this much.
const JSON_BYTES_MAX: usize = 64 << 10;

/// Tells a handler that the push comes from a consumer of a queue. That consumer's own marker has the name of the
/// handler's inbox, so the inbox must write nothing under that name.
const FROM_QUEUE: (&str, &str) = ("consign-source", "queue");

/// Gives the handler of a direct push the event's own id, so that its inbox finds the marker of its own loop.
const EVENT_ID: &str = "consign-event-id";

/// Tells a handler the number of its attempt, whether a failure would make a dead letter, and the time of a requeue.
const ATTEMPT: &str = "consign-attempt";
const LAST_ATTEMPT: (&str, &str) = ("consign-last-attempt", "true");
const REQUEUED: &str = "consign-requeued";

/// The `CloudEvents` attributes, which a relay adds to each message.
const ATTRIBUTE_PREFIXES: [&str; 2] = ["cloudEvents:", "ce_"];

/// The headers that a stored push gets under fixed names.
const COPIED: [&str; 3] = ["traceparent", "tracestate", "content-type"];

/// Returns the headers of a consumed message that its push stores: the application's, and the outbox's name. Of two
/// with one name, the last counts.
pub fn forwarded_headers(headers: &Headers) -> Headers {
    let is_stored = |(name, value): &(&str, &str)| {
        let is_omitted = ATTRIBUTE_PREFIXES.iter().any(|prefix| has_prefix(name, prefix))
            || COPIED.iter().any(|copied| copied.eq_ignore_ascii_case(name));
        // PostgreSQL cannot store NUL in JSON.
        !is_omitted && !name.contains('\0') && !value.contains('\0')
    };
    let stored = public_headers(headers).into_iter().filter(is_stored);
    stored.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Returns the headers of a push for its handler, as a JSON object in printable ASCII.
///
/// # Errors
///
/// Fails if the headers are too large. Without one of them, a handler might choose the wrong tenant.
pub fn forwarded_json(headers: &Headers, attempt: PublishAttempt) -> Result<String, String> {
    let number = attempt.number.to_string();
    let requeued = attempt.requeued_micros.map(|micros| micros.to_string());
    let mut forwarded = public_headers(headers);
    forwarded.extend((attempt.number > 0).then_some((ATTEMPT, number.as_str())));
    forwarded.extend(attempt.is_last.then_some(LAST_ATTEMPT));
    forwarded.extend(requeued.as_deref().map(|micros| (REQUEUED, micros)));
    let direct = headers.iter().rfind(|(name, _)| name == DIRECT_PUSH_HEADER);
    forwarded.extend([direct.map_or(FROM_QUEUE, |(_, id)| (EVENT_ID, id))]);
    let entries: Vec<String> =
        forwarded.into_iter().map(|(name, value)| format!("{}:{}", quoted(name), quoted(value))).collect();
    let json = format!("{{{}}}", entries.join(","));

    if json.len() > JSON_BYTES_MAX {
        return Err(format!(
            "the headers have {} bytes as JSON in ASCII, but the limit of a push is {JSON_BYTES_MAX}: move the large \
             values into the payload",
            json.len()
        ));
    }
    Ok(json)
}

/// Leaves out consign's own headers, except the outbox's name.
fn public_headers(headers: &Headers) -> BTreeMap<&str, &str> {
    let pairs = headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    pairs.filter(|(name, _)| !has_prefix(name, "consign-") || *name == OUTBOX_HEADER).collect()
}

fn has_prefix(name: &str, prefix: &str) -> bool {
    name.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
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

    fn owned(headers: &[(&str, &str)]) -> Headers {
        headers.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect()
    }

    /// Returns the JSON of a direct push.
    fn json(headers: &[(&str, &str)]) -> Result<String, String> {
        forwarded_json(&owned(&[headers, &[(DIRECT_PUSH_HEADER, "e")]].concat()), PublishAttempt::default())
    }

    #[test]
    fn only_the_applications_headers_are_stored() {
        let own = [("CE_id", "1"), ("consign-repeat", "1"), ("Content-Type", "text/xml"), ("nul", "\0")];
        let other = [("tenant", "a"), own[0], ("tenant", "b"), ("content-type-version", "2")];

        assert_eq!(forwarded_headers(&owned(&own)), owned(&[]));
        assert_eq!(forwarded_headers(&owned(&other)), owned(&[other[3], other[2]]));
    }

    #[test]
    fn a_handler_gets_all_headers_but_consigns_own() {
        let headers = [("ce_kind", "1"), ("consign-repeat", "1"), ("traceparent", "00")];

        assert_eq!(json(&headers).unwrap(), r#"{"ce_kind":"1","consign-event-id":"e","traceparent":"00"}"#);
    }

    #[test]
    fn only_a_stored_push_says_that_it_comes_from_a_queue() {
        assert_eq!(
            forwarded_json(&owned(&[]), PublishAttempt::default()).unwrap(),
            r#"{"consign-source":"queue"}"#
        );
        assert_eq!(json(&[FROM_QUEUE, (EVENT_ID, "forged")]).unwrap(), r#"{"consign-event-id":"e"}"#);
    }

    #[test]
    fn only_the_relay_names_the_attempt() {
        let forged = owned(&[(ATTEMPT, "1"), LAST_ATTEMPT, (REQUEUED, "1")]);
        let attempt = |is_last| PublishAttempt { number: 3, is_last, requeued_micros: None };
        let json = |is_last| forwarded_json(&forged, attempt(is_last)).unwrap();

        assert_eq!(json(false), r#"{"consign-attempt":"3","consign-source":"queue"}"#);
        assert!(json(true).contains(r#""consign-last-attempt":"true""#));
    }

    #[test]
    fn any_text_stays_on_one_line_of_ascii() {
        assert_eq!(
            json(&[("é", "\"\r\n\u{7f}😀")]).unwrap(),
            r#"{"consign-event-id":"e","\u00e9":"\"\u000d\u000a\u007f\ud83d\ude00"}"#
        );
    }

    #[test]
    fn the_largest_headers_of_a_client_package_fit_and_larger_ones_fail() {
        let fitting = "x".repeat(JSON_BYTES_MAX - r#"{"a":"","consign-event-id":"e"}"#.len());

        assert_eq!(json(&[("a", &"\u{7f}".repeat(8192))]).unwrap().matches("u007f").count(), 8192);
        assert_eq!(json(&[("a", &fitting)]).unwrap().len(), JSON_BYTES_MAX);
        assert!(json(&[("a", &fitting), ("b", "1")]).unwrap_err().contains("the limit of a push is 65536"));
    }
}
