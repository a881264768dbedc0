//! Renders payloads and headers with masking. Values keep their original text, so numbers lose no precision.
//!
//! `payloads` in `[dashboard]` decides who sees them, and `redact` lists the names of the fields and headers to
//! mask. If `redact` is set, a payload that cannot be parsed into fields is hidden entirely.

use std::collections::BTreeMap;

use consign_core::json::unmarked;
use consign_operations::conflicts::ComparedValue;
use consign_operations::output::Payload;
use maud::{Markup, html};
use serde_json::value::RawValue;

use super::parts::{table, text};
use super::visit::Visit;

const MASK: &str = "***";
/// Larger or more deeply nested payloads are not parsed into fields.
const BYTES_MAX: usize = 64 << 10;
const DEPTH_MAX: usize = 32;

/// The original text of each value in a JSON payload, by JSON pointer.
pub type Members<'p> = BTreeMap<String, &'p str>;

/// Renders headers and payload. `kept` is the stored part of the payload, and `bytes` its full length.
pub fn render_message(visit: &Visit<'_>, headers: &[(String, String)], kept: &[u8], bytes: u64) -> Markup {
    let redact = &visit.site.gate.settings.redact;
    let headers =
        headers.iter().map(|(name, value)| [text(name.as_str()), text(mask_value(name, value, redact))]);
    html! {
        h2 { (visit.say("Payload", "消息体")) }
        (render_body(visit, kept, bytes))
        @if visit.sees_payloads() { (table(visit.say(["Header", "Value"], ["消息头", "值"]), headers)) }
    }
}

pub fn render_body(visit: &Visit<'_>, kept: &[u8], bytes: u64) -> Markup {
    html! {
        @if !visit.sees_payloads() {
            p.quiet { (visit.say("You are not allowed to see payloads: see the payloads setting in [dashboard].", "你无权查看消息体：见 [dashboard] 的 payloads。")) }
        } @else if visit.site.gate.settings.redact.is_empty() {
            @let stored = render_text(kept, bytes);
            @match indent(kept).filter(|it| kept.len() as u64 == bytes && it.as_bytes() != kept) {
                Some(indented) => {
                    pre { @for line in indented.lines() { (text(line)) "\n" } }
                    details { summary { (visit.say("Stored text", "原始文本")) } (stored) }
                }
                None => (stored),
            }
        } @else if let Some(members) = masked_fields(visit, kept) {
            (table(visit.say(["Field", "Value"], ["字段", "值"]), members.iter().map(|(place, value)| [text(place.as_str()), text(*value)])))
        } @else {
            p.quiet {
                (visit.say("The payload is hidden, because it is not JSON or is too large for its fields to be \
                     masked.", "已隐藏：它不是 JSON 或过大，无法对其脱敏。"))
            }
        }
    }
}

fn render_text(kept: &[u8], bytes: u64) -> Markup {
    html! { pre { @for line in Payload::new(kept, bytes).lines().lines() { (line.strip_prefix("    ").unwrap_or(line)) "\n" } } }
}

/// Indents a JSON payload. It changes only the white space between tokens, so numbers, escapes, repeated keys and
/// the order of keys stay as written. Returns `None` if the payload is not JSON or exceeds a limit.
fn indent(payload: &[u8]) -> Option<String> {
    if payload.len() > BYTES_MAX {
        return None;
    }
    let json: &RawValue = serde_json::from_slice(unmarked(payload)).ok()?;

    let mut indented = String::new();
    let mut depth = 0;
    let mut previous = ' ';
    let mut characters = json.get().chars();
    while let Some(character) = characters.find(|it| !it.is_ascii_whitespace()) {
        let has_opened = matches!(previous, '{' | '[');
        let closes = matches!(character, '}' | ']');
        depth = depth + usize::from(has_opened) - usize::from(closes);
        if depth > DEPTH_MAX {
            return None;
        }

        // An empty object or array stays on one line.
        if has_opened != closes || previous == ',' {
            indented.push('\n');
            indented.push_str(&"  ".repeat(depth));
        } else if previous == ':' {
            indented.push(' ');
        }
        indented.push(character);
        if character == '"' {
            copy_rest_of_string(&mut characters, &mut indented);
        }
        previous = character;
    }
    Some(indented)
}

/// Copies the characters up to and including the quote that ends a JSON string.
fn copy_rest_of_string(characters: &mut std::str::Chars<'_>, to: &mut String) {
    while let Some(character) = characters.next() {
        to.push(character);
        match character {
            '"' => return,
            '\\' => to.extend(characters.next()),
            _ => {}
        }
    }
}

/// Returns the masked fields, or `None` if the user may not see payloads or the payload cannot be parsed.
pub fn masked_fields<'p>(visit: &Visit<'_>, payload: &'p [u8]) -> Option<Members<'p>> {
    flatten(payload, &visit.site.gate.settings.redact).filter(|_| visit.sees_payloads())
}

/// Masks the compared values that come from a redacted field. Returns `None` if the user may not see payloads.
pub fn masked_values<'c>(
    visit: &Visit<'_>,
    mut values: Vec<ComparedValue<'c>>,
) -> Option<Vec<ComparedValue<'c>>> {
    let redact = &visit.site.gate.settings.redact;
    let is_redacted =
        |name: &str| redact.contains(&name.replace("~1", "/").replace("~0", "~").to_lowercase());
    for value in &mut values {
        let has_redacted_source = match value.pointer {
            // A whole payload may be encoded, so that no field can be found in it.
            Some("") => !redact.is_empty(),
            Some(pointer) => pointer.split('/').any(is_redacted),
            None => false,
        };
        value.text =
            if has_redacted_source { MASK } else { mask_value(value.name, &value.text, redact) }.to_owned();
    }
    visit.sees_payloads().then_some(values)
}

/// Lists the leaves of a JSON payload, and masks the fields that `redact` names. For example, `{"a":[1]}` gives
/// `/a/0` with the text `1`. Returns `None` if the payload is not JSON or exceeds a limit.
fn flatten<'p>(payload: &'p [u8], redact: &[String]) -> Option<Members<'p>> {
    if payload.len() > BYTES_MAX {
        return None;
    }
    let whole: &RawValue = serde_json::from_slice(unmarked(payload)).ok()?;
    // A push is stored as a base64 string if the outbox's column cannot hold its payload. The encoded text may
    // contain redacted fields, which cannot be found in it.
    if serde_json::from_str::<String>(whole.get()).is_ok_and(|text| is_base64(&text)) {
        return None;
    }

    let mut members = Members::new();
    // The values that are still to be visited, each with its JSON pointer and depth.
    let mut unvisited = vec![(String::new(), whole.get(), 0)];
    // Limit the total size, because a long key above a long array is repeated in every item's pointer.
    let mut budget = 4 * BYTES_MAX;
    while let Some((place, value, depth)) = unvisited.pop() {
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
            members.insert(place, mask_value("", value, redact));
            continue;
        }

        for (name, value) in inner {
            let pointer = format!("{place}/{}", name.replace('~', "~0").replace('/', "~1"));
            budget = budget.checked_sub(pointer.len())?;
            unvisited.push((
                pointer,
                if redact.contains(&name.to_lowercase()) { MASK } else { value.get() },
                depth + 1,
            ));
        }
    }
    Some(members)
}

fn is_base64(text: &str) -> bool {
    text.len().is_multiple_of(4)
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
}

/// Masks a whole value that mentions a redacted name, because a string may contain JSON or a query.
fn mask_value<'v>(name: &str, value: &'v str, redact: &[String]) -> &'v str {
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

        let members = flatten(payload, &["pin".into()]).unwrap();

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
    fn indenting_changes_only_the_space_between_tokens() {
        let payload = r#" {"z":9007199254740993.10,"a" : [1E3, {}, [ ]],"z":"{\"a, \u0041:\\", "名":null}"#;

        let expected = r#"{
  "z": 9007199254740993.10,
  "a": [
    1E3,
    {},
    []
  ],
  "z": "{\"a, \u0041:\\",
  "名": null
}"#;
        assert_eq!(indent(payload.as_bytes()).as_deref(), Some(expected));
    }

    #[test]
    fn truncated_and_deep_payloads_are_not_indented() {
        for payload in ["{\"a\": 1", "a=1", &format!("{}{}", "[".repeat(99), "]".repeat(99))] {
            assert_eq!(indent(payload.as_bytes()), None);
        }
    }

    #[test]
    fn truncated_deep_and_expanding_payloads_are_not_flattened() {
        let deep = format!("{}{}", "[".repeat(99), "]".repeat(99));
        let swelling = format!("{{\"{}\": [{}1]}}", "n".repeat(20_000), "1,".repeat(20_000));

        for payload in ["{\"pin\": 1", "pin=1", &deep, &swelling] {
            assert_eq!(flatten(payload.as_bytes(), &[]), None);
        }
    }
}
