//! What somebody sees of a message. Values stay as they were written: no number passes through a float.

use std::collections::BTreeMap;

use consign_core::json::unmarked;
use consign_operations::output::Payload;
use maud::{Markup, html};
use serde_json::value::RawValue;

use super::parts::{table, text};
use super::visit::Visit;

const MASK: &str = "***";
/// A longer payload is not taken apart, a deeper member neither, and no more is shown of it.
const BYTES_MAX: usize = 64 << 10;
const DEPTH_MAX: usize = 32;

/// The values of a JSON payload as written, by their JSON pointers.
pub type Members<'p> = BTreeMap<String, &'p str>;

/// Headers and payload, of which `kept` is there and `bytes` the whole length.
pub fn message(visit: &Visit<'_>, headers: &[(String, String)], kept: &[u8], bytes: u64) -> Markup {
    let redact = &visit.site.gate.settings.redact;
    let headers =
        headers.iter().map(|(name, value)| [text(name.as_str()), text(masked(name, value, redact))]);
    html! {
        h2 { (visit.say("Payload", "消息体")) }
        (body(visit, kept, bytes))
        @if visit.sees_payloads() { (table(visit.say(["Header", "Value"], ["消息头", "值"]), headers)) }
    }
}

pub fn body(visit: &Visit<'_>, kept: &[u8], bytes: u64) -> Markup {
    html! {
        @if !visit.sees_payloads() {
            p.quiet { (visit.say("You may not see payloads: see payloads of [dashboard].", "你无权查看消息体：见 [dashboard] 的 payloads。")) }
        } @else if visit.site.gate.settings.redact.is_empty() {
            pre { @for line in Payload::new(kept, bytes).lines().lines() { (line.strip_prefix("    ").unwrap_or(line)) "\n" } }
        } @else if let Some(members) = members(visit, kept) {
            (table(visit.say(["Member", "Value"], ["字段", "值"]), members.iter().map(|(place, value)| [text(place.as_str()), text(*value)])))
        } @else {
            p.quiet {
                (visit.say("It is hidden: it is no JSON, or too large, so nothing in it can be masked.", "已隐藏：它不是 JSON 或过大，无法对其脱敏。"))
            }
        }
    }
}

/// `None` for who may not see it, and for what cannot be taken apart.
pub fn members<'p>(visit: &Visit<'_>, payload: &'p [u8]) -> Option<Members<'p>> {
    taken_apart(payload, &visit.site.gate.settings.redact).filter(|_| visit.sees_payloads())
}

fn taken_apart<'p>(payload: &'p [u8], redact: &[String]) -> Option<Members<'p>> {
    BYTES_MAX.checked_sub(payload.len())?;
    let whole: &RawValue = serde_json::from_slice(unmarked(payload)).ok()?;
    let (mut members, mut open) = (Members::new(), vec![(String::new(), whole.get(), 0)]);
    // A long name above a long list is repeated in the pointer of each item.
    let mut room = 4 * BYTES_MAX;
    while let Some((place, value, depth)) = open.pop() {
        let inner: Vec<(String, &RawValue)> = match value.as_bytes().first() {
            Some(b'{' | b'[') if depth == DEPTH_MAX => return None,
            Some(b'{') => serde_json::from_str::<BTreeMap<_, _>>(value).ok()?.into_iter().collect(),
            Some(b'[') => (0..)
                .map(|index: u32| index.to_string())
                .zip(serde_json::from_str::<Vec<_>>(value).ok()?)
                .collect(),
            _ => Vec::new(),
        };
        if inner.is_empty() {
            members.insert(place, masked("", value, redact));
            continue;
        }
        for (name, value) in inner {
            let pointer = format!("{place}/{}", name.replace('~', "~0").replace('/', "~1"));
            room = room.checked_sub(pointer.len())?;
            open.push((
                pointer,
                if redact.contains(&name.to_lowercase()) { MASK } else { value.get() },
                depth + 1,
            ));
        }
    }
    Some(members)
}

/// A text that holds such a name is masked whole: it may be JSON, or a query, inside a string.
fn masked<'v>(name: &str, value: &'v str, redact: &[String]) -> &'v str {
    let plain = serde_json::from_str::<String>(value).as_deref().unwrap_or(value).to_lowercase();
    if redact.iter().any(|secret| *secret == name.to_lowercase() || plain.contains(secret)) {
        MASK
    } else {
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_masked_at_any_depth_in_any_spelling_and_numbers_stay_as_written() {
        let payload = br#"{"n": 9007199254740993.10, "a/b": [{"Pin": {"x": 1}}, []], "\u0070in": 2, "in": "{\"pin\": 3}"}"#;

        let members = taken_apart(payload, &["pin".into()]).unwrap();

        let expected = [
            ("/a~1b/0/Pin", MASK),
            ("/a~1b/1", "[]"),
            ("/in", MASK),
            ("/n", "9007199254740993.10"),
            ("/pin", MASK),
        ];
        assert_eq!(members, expected.map(|(place, value)| (place.to_owned(), value)).into());
    }

    #[test]
    fn what_is_cut_deep_or_would_swell_is_not_taken_apart() {
        let deep = format!("{}{}", "[".repeat(99), "]".repeat(99));
        let swelling = format!("{{\"{}\": [{}1]}}", "n".repeat(20_000), "1,".repeat(20_000));

        for payload in ["{\"pin\": 1", "pin=1", &deep, &swelling] {
            assert_eq!(taken_apart(payload.as_bytes(), &[]), None);
        }
    }
}
