//! What a provider's answers mean, how it is looked up, and where the follow-up events go.

use std::collections::BTreeMap;

use consign::effects::{AnswerRule, Condition, Lookup, Meaning, Options, Verdict};
use consign_core::json::Json;
use consign_core::route::{DestinationName, RouteTable};
use serde_json::Value;

use crate::checker::Checker;
use crate::destination::{DestinationConfig, Target};
use crate::raw::{RawAnswer, RawLookup, Word};

/// What the contract's column takes of an event's type.
const TYPE_CHARACTERS_MAX: usize = 64;

pub fn rule(checker: &mut Checker<'_>, section: &str, raw: RawAnswer) -> AnswerRule {
    let key = |key: &str| format!("{section}.{key}");
    let meanings = [
        ("confirmed", Meaning::Decided(Verdict::Confirmed)),
        ("rejected", Meaning::Decided(Verdict::Rejected)),
        ("refused", Meaning::Refused),
        ("unroutable", Meaning::Unroutable),
        ("unknown", Meaning::Unknown),
    ];
    let word = checker.required(&key("outcome"), raw.outcome, "outcome = \"confirmed\"");
    let meaning =
        word.and_then(|word| checker.choice(&key("outcome"), &word, &meanings)).unwrap_or(meanings[0].1);
    if !matches!(meaning, Meaning::Decided(_)) && (raw.event.is_some() || raw.reference.is_some()) {
        checker.refuse(
            &key("outcome"),
            "ends nothing, so it has neither event nor reference: remove them, or write \"confirmed\"",
        );
    }
    let when = raw.when.and_then(|when| {
        if when.is.is_empty() {
            checker.refuse(&key("when.is"), "is missing: write is = [\"succeeded\"]");
        }
        let example = "pointer = \"/status\", or pointer = \"\" for a plain-text body";
        let pointer = match when.pointer {
            Some(whole_body) if whole_body.is_empty() => whole_body,
            other => checker.required(&key("when.pointer"), other, example)?,
        };
        Some((pointer, when.is))
    });
    let reference = raw.reference.inspect(|text| pointer(checker, &key("reference"), text));
    AnswerRule {
        condition: condition(checker, section, &raw.status, when),
        meaning,
        event: raw.event,
        reference,
    }
}

pub fn lookup(checker: &mut Checker<'_>, section: &str, raw: RawLookup) -> Option<Lookup> {
    let key = |key: &str| format!("{section}.{key}");
    let url = super::url(checker, &key("url"), raw.url);
    if url.as_ref().is_some_and(|url| !url.has_placeholder()) && checker.is_own() {
        checker.refuse(
            &key("url"),
            "is the same for every effect: put {event_id}, {key} or {business_key} into it",
        );
    }
    let each =
        |equals: BTreeMap<String, Value>| equals.into_iter().map(|(pointer, value)| (pointer, vec![value]));
    let (sign, absent) = (raw.found.unwrap_or_default(), raw.absent.unwrap_or_default());
    let found = condition(checker, &key("found"), &sign.status, each(sign.equals));
    let absent = condition(checker, &key("absent"), &absent.status, each(absent.equals));
    let reference = sign.pointer.inspect(|text| pointer(checker, &key("found.pointer"), text));
    let shared = found
        .statuses
        .iter()
        .cloned()
        .flatten()
        .any(|status| absent.statuses.iter().any(|other| other.contains(&status)));
    if shared && (absent.values.is_empty() || reference.is_none() && found.values.is_empty()) {
        checker.refuse(section, "found and absent have a status in common: give found a pointer, and absent what its body `equals`");
    }
    let Some(seconds) = raw.settled_seconds else {
        checker.refuse(
            &key("settled_seconds"),
            "is missing: write the provider's longest work on a request plus the delay of its reads",
        );
        return None;
    };
    let settled = checker.seconds(&key("settled_seconds"), seconds, 1..=86_400);
    Some(Lookup { url: url?, found, reference, event: sign.event, absent, settled })
}

fn condition(
    checker: &mut Checker<'_>,
    section: &str,
    statuses: &[Word],
    values: impl IntoIterator<Item = (String, Vec<Value>)>,
) -> Condition {
    const FIX: &str = "write status = [402] or [\"2xx\"]";
    let (key, mut condition) = (format!("{section}.status"), Condition::default());
    if statuses.is_empty() {
        checker.refuse(&key, format!("is missing: {FIX}"));
    }
    for Word(word) in statuses {
        match ["00", "99"].map(|digits| {
            word.strip_suffix("xx").map_or_else(|| word.parse(), |class| format!("{class}{digits}").parse())
        }) {
            [Ok(low @ 200..), Ok(high @ ..600)] => condition.statuses.push(low..=high),
            _ => checker.refuse(&key, format!("{word:?} is no status: {FIX}")),
        }
    }
    for (text, values) in values {
        pointer(checker, section, &text);
        condition.values.push((
            text,
            values.iter().filter_map(|value| Json::parse(value.to_string().as_bytes()).ok()).collect(),
        ));
    }
    condition
}

fn pointer(checker: &mut Checker<'_>, key: &str, text: &str) {
    if !text.is_empty() && !text.starts_with('/') {
        checker.refuse(key, format!("{text:?} is no JSON pointer: write \"/{text}\""));
    }
}

/// The follow-up events of a provider, each with its key in the config.
fn follow_ups(options: &Options) -> impl Iterator<Item = (String, &String)> {
    let of_rules = options
        .answers
        .iter()
        .enumerate()
        .map(|(index, rule)| (format!("answer[{index}].event"), &rule.event));
    let of_lookup = options.lookup.iter().map(|lookup| ("lookup.found.event".to_owned(), &lookup.event));
    of_rules.chain(of_lookup).filter_map(|(key, event)| Some((key, event.as_ref()?)))
}

/// Checks what leads to providers and away from them; gives the routes with the providers' limits.
pub fn check_routes(
    checker: &mut Checker<'_>,
    destinations: &BTreeMap<DestinationName, DestinationConfig>,
    targets: &[Target],
    routes: &RouteTable,
) -> RouteTable {
    let route =
        |event: &String| routes.rules().iter().find(|rule| rule.takes(event)).map(|rule| &rule.destination);
    let mut limited = routes.clone();
    for (name, options) in destinations.iter().filter_map(|(name, it)| Some((name, it.provider()?))) {
        limited = limited.with_limits(name.clone(), options.limits);
        for (key, event) in follow_ups(options) {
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
                format!("is no event type: use 1 to {TYPE_CHARACTERS_MAX} characters")
            } else if reached.is_empty() {
                "has no route: add a [[route]] that takes it to a broker".into()
            } else if reached.contains(&name) {
                format!(
                    "leads back to {name}, where each answer would make another request: route it to a broker, further up"
                )
            } else {
                continue;
            };
            checker.refuse(&format!("destination.{name}.{key}"), format!("{event:?} {why}"));
        }
        for target in targets.iter().filter(|target| target.destination.as_deref() == Some(name.as_str())) {
            if let Some(consumer) = target.key.strip_suffix(".dead_letter.key") {
                checker.refuse(
                    &format!("{consumer}.dead_letter"),
                    format!("{name} is of type http and keeps no letters: name a broker"),
                );
            }
        }
    }
    limited
}
