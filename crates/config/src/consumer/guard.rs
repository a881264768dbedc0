//! `[consumer.guard]`: prevents an old version of an aggregate from overwriting a newer one.

use std::sync::Arc;
use std::time::Duration;

use consign_core::declared::{DeclaredGuard, DeclaredRule, VersionSource};
use consign_core::guard::Transitions;

use super::declared::template;
use crate::checker::Checker;
use crate::raw::RawGuard;

/// Maximum value of `gap_seconds`: one week.
const GAP_MAX: u64 = 7 * 86_400;

/// The width of the `state VARCHAR(64)` column.
const STATE_CHARACTERS_MAX: usize = 64;

#[derive(Clone, Copy)]
enum RuleChoice {
    ApplyIfNewer,
    Sequential,
    Transition,
}

/// Validates the guard. For a sequential guard, also returns how long to wait for a missing version.
pub fn guard(
    checker: &mut Checker<'_>,
    key: &str,
    raw: RawGuard,
) -> Option<(DeclaredGuard, Option<Duration>)> {
    let rules = [
        ("apply_if_newer", RuleChoice::ApplyIfNewer),
        ("sequential", RuleChoice::Sequential),
        ("transition", RuleChoice::Transition),
    ];
    let rule_key = format!("{key}.rule");
    let example = "rule = \"apply_if_newer\", \"sequential\" or \"transition\"";
    let word = checker.required(&rule_key, raw.rule, example);
    let rule = word.as_deref().and_then(|word| checker.choice(&rule_key, word, &rules));
    let aggregate =
        template(checker, &format!("{key}.aggregate"), raw.aggregate, "aggregate = \"order:{order_id}\"");

    let rule = rule?;
    let word = word?;
    let inapplicable: &[&str] = match rule {
        RuleChoice::ApplyIfNewer => &["first", "gap_seconds", "state", "allowed"],
        RuleChoice::Sequential => &["state", "allowed"],
        RuleChoice::Transition => &["version", "on_reused_version", "first", "gap_seconds"],
    };
    checker.forbid(key, inapplicable, &format!("does not apply to rule {word}: remove it"));
    checker.choice(&format!("{key}.on_reused_version"), &raw.on_reused_version, &[("conflict", ())]);

    let version = raw.version.map_or(VersionSource::Header, VersionSource::Binding);
    let (rule, wait) = match rule {
        RuleChoice::ApplyIfNewer => (DeclaredRule::ApplyIfNewer(version), None),
        RuleChoice::Sequential => {
            let wait = checker.seconds(&format!("{key}.gap_seconds"), raw.gap_seconds, 1..=GAP_MAX);
            (DeclaredRule::Sequential { version, first: raw.first }, Some(wait))
        }
        RuleChoice::Transition => (read_transition(checker, key, raw.state, &raw.allowed)?, None),
    };
    Some((DeclaredGuard { aggregate: aggregate?, rule }, wait))
}

fn read_transition(
    checker: &mut Checker<'_>,
    key: &str,
    state: Option<String>,
    allowed: &[String],
) -> Option<DeclaredRule> {
    let state = checker.required(&format!("{key}.state"), state, "state = \"BINDING\"");
    let allowed_key = format!("{key}.allowed");
    let states = allowed.iter().flat_map(|text| text.split("->"));
    if let Some(long) = states.map(str::trim).find(|state| state.chars().count() > STATE_CHARACTERS_MAX) {
        let text =
            format!("state {long:?} is longer than {STATE_CHARACTERS_MAX} characters: use a shorter name");
        checker.reject(&allowed_key, text);
    }
    let allowed = checker.valid(&allowed_key, Transitions::parse(allowed.iter().map(String::as_str)))?;
    Some(DeclaredRule::Transition { state: state?, allowed: Arc::new(allowed) })
}
