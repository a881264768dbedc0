//! Validates the config that tells consign how to interpret an HTTP provider's responses:
//!
//! - `answer` rules map a status code and body to an outcome.
//! - The `lookup` is a request that asks the provider whether an in-doubt call was executed.
//! - Either can name a *follow-up event*, which is appended to the outbox with the result and needs a route.

use std::collections::BTreeMap;

use consign::effects::{AnswerRule, Condition, Lookup, Meaning, Options, Verdict};
use consign_core::json::Json;
use consign_core::route::{DestinationName, RouteTable};
use serde_json::Value;

use super::keys::{RawAnswer, RawLookup};
use crate::broker::DestinationConfig;
use crate::checker::Checker;
use crate::raw::word::Word;

/// The width of the outbox's `event_type` column.
const TYPE_CHARACTERS_MAX: usize = 64;

/// Validates one `answer` rule. `section` is its path in the config.
pub fn read_rule(checker: &mut Checker<'_>, section: &str, raw: RawAnswer) -> AnswerRule {
    let key = |key: &str| format!("{section}.{key}");
    let meanings = [
        ("confirmed", Meaning::Decided(Verdict::Confirmed)),
        ("rejected", Meaning::Decided(Verdict::Rejected)),
        ("refused", Meaning::Refused),
        ("unroutable", Meaning::Unroutable),
        ("unknown", Meaning::Unknown),
    ];
    let word = checker.required(&key("outcome"), raw.outcome, "outcome = \"confirmed\"");
    let meaning = word
        .and_then(|word| checker.choice(&key("outcome"), &word, &meanings))
        .unwrap_or(Meaning::Decided(Verdict::Confirmed));
    if !matches!(meaning, Meaning::Decided(_)) && (raw.event.is_some() || raw.reference.is_some()) {
        checker.reject(
            &key("outcome"),
            "only the outcomes \"confirmed\" and \"rejected\" can have an event or a reference: remove \
             those keys or change the outcome",
        );
    }

    let when = raw.when.and_then(|when| {
        if when.is.is_empty() {
            checker.reject(&key("when.is"), "required key is missing: write is = [\"succeeded\"]");
        }
        let example = "pointer = \"/status\", or pointer = \"\" for a plain-text body";
        let pointer = match when.pointer {
            Some(whole_body) if whole_body.is_empty() => whole_body,
            other => checker.required(&key("when.pointer"), other, example)?,
        };
        Some((pointer, when.is))
    });

    let reference = raw.reference.inspect(|text| check_pointer(checker, &key("reference"), text));
    AnswerRule {
        condition: read_condition(checker, section, &raw.status, when),
        meaning,
        event: raw.event,
        reference,
    }
}

/// Validates the lookup. Its `found` and `absent` responses must be distinguishable.
pub fn read_lookup(checker: &mut Checker<'_>, section: &str, raw: RawLookup) -> Option<Lookup> {
    let key = |key: &str| format!("{section}.{key}");
    let url = super::read_url(checker, &key("url"), raw.url);
    // `is_own` is false for another service's config, whose lookups this process never sends.
    if url.as_ref().is_some_and(|url| !url.has_placeholder()) && checker.is_own() {
        checker.reject(
            &key("url"),
            "the lookup URL does not identify the call: add {event_id}, {key} or {business_key} to it",
        );
    }

    let as_single_values =
        |equals: BTreeMap<String, Value>| equals.into_iter().map(|(pointer, value)| (pointer, vec![value]));
    let found_rule = raw.found.unwrap_or_default();
    let absent = raw.absent.unwrap_or_default();
    let found =
        read_condition(checker, &key("found"), &found_rule.status, as_single_values(found_rule.equals));
    let absent = read_condition(checker, &key("absent"), &absent.status, as_single_values(absent.equals));
    let reference = found_rule.pointer.inspect(|text| check_pointer(checker, &key("found.pointer"), text));

    let shares_status = found
        .statuses
        .iter()
        .cloned()
        .flatten()
        .any(|status| absent.statuses.iter().any(|other| other.contains(&status)));
    if shares_status && (absent.values.is_empty() || reference.is_none() && found.values.is_empty()) {
        checker.reject(
            section,
            "found and absent share a status code: to distinguish them by body, set `pointer` in found and \
             `equals` in absent",
        );
    }

    let Some(seconds) = raw.settled_seconds else {
        checker.reject(
            &key("settled_seconds"),
            "required key is missing: write how long the provider may take to process a request and show it \
             in a lookup",
        );
        return None;
    };
    let settled = checker.seconds(&key("settled_seconds"), seconds, 1..=86_400);
    Some(Lookup { url: url?, found, reference, event: found_rule.event, absent, settled })
}

/// Builds the condition that a response must meet: one of `statuses`, and for each JSON pointer one of its
/// values.
fn read_condition(
    checker: &mut Checker<'_>,
    section: &str,
    statuses: &[Word],
    values: impl IntoIterator<Item = (String, Vec<Value>)>,
) -> Condition {
    const FIX: &str = "write status = [402] or [\"2xx\"]";
    let key = format!("{section}.status");
    let mut condition = Condition::default();

    if statuses.is_empty() {
        checker.reject(&key, format!("required key is missing: {FIX}"));
    }
    for Word(word) in statuses {
        // Find the lowest and highest status: "4xx" gives 400 and 499, and "402" gives 402 twice.
        match ["00", "99"].map(|digits| {
            word.strip_suffix("xx").map_or_else(|| word.parse(), |class| format!("{class}{digits}").parse())
        }) {
            [Ok(low @ 200..), Ok(high @ ..600)] => condition.statuses.push(low..=high),
            _ => checker.reject(&key, format!("{word:?} is not a valid HTTP status: {FIX}")),
        }
    }

    for (text, values) in values {
        check_pointer(checker, section, &text);
        condition.values.push((
            text,
            values.iter().filter_map(|value| Json::parse(value.to_string().as_bytes()).ok()).collect(),
        ));
    }
    condition
}

fn check_pointer(checker: &mut Checker<'_>, key: &str, text: &str) {
    if !text.is_empty() && !text.starts_with('/') {
        checker.reject(key, format!("{text:?} is not a JSON pointer: write \"/{text}\""));
    }
}

/// Returns the config key and event type of each of a provider's follow-up events.
fn follow_ups(options: &Options) -> impl Iterator<Item = (String, &String)> {
    let of_rules = options
        .answers
        .iter()
        .enumerate()
        .map(|(index, rule)| (format!("answer[{index}].event"), &rule.event));
    let of_lookup = options.lookup.iter().map(|lookup| ("lookup.found.event".to_owned(), &lookup.event));
    of_rules.chain(of_lookup).filter_map(|(key, event)| Some((key, event.as_ref()?)))
}

/// Requires each follow-up event to have a route that does not lead back to its provider. Also returns `routes`
/// with each provider's request deadline and concurrency added.
pub fn check_follow_ups(
    checker: &mut Checker<'_>,
    destinations: &BTreeMap<DestinationName, DestinationConfig>,
    routes: &RouteTable,
) -> RouteTable {
    let route =
        |event: &String| routes.rules().iter().find(|rule| rule.takes(event)).map(|rule| &rule.destination);

    let mut limited = routes.clone();
    for (name, options) in destinations.iter().filter_map(|(name, it)| Some((name, it.provider()?))) {
        limited = limited.with_limits(name.clone(), options.limits);
        for (key, event) in follow_ups(options) {
            // Collect every destination that this event leads to, directly or through further follow-up
            // events.
            let mut reached: Vec<&DestinationName> = route(event).into_iter().collect();
            for _ in 0..destinations.len() {
                let providers = reached.iter().filter_map(|name| destinations.get(*name)?.provider());
                let next: Vec<_> = providers
                    .flat_map(follow_ups)
                    .filter_map(|(_, event)| route(event))
                    .filter(|name| !reached.contains(name))
                    .collect();
                reached.extend(next);
            }

            let why = if !(1..=TYPE_CHARACTERS_MAX).contains(&event.chars().count()) {
                format!("is not a valid event type: use 1 to {TYPE_CHARACTERS_MAX} characters")
            } else if reached.is_empty() {
                "has no route: add a [[route]] that sends it to a broker".into()
            } else if reached.contains(&name) {
                format!(
                    "is routed back to {name}, so each response would trigger another request: add an \
                     earlier [[route]] that sends it to a broker"
                )
            } else {
                continue;
            };
            checker.reject(&format!("destination.{name}.{key}"), format!("{event:?} {why}"));
        }
    }
    limited
}
