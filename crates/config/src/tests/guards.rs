//! Version guards and comparison history.

use std::sync::Arc;

use consign_core::declared::{DeclaredRule, VersionSource};
use consign_core::guard::{Step, Transitions};

use super::*;

fn bound(guard: &str) -> String {
    let bindings = "bind.version = { pointer = \"/version\", type = \"integer\" }\n\
                    bind.state = { pointer = \"/state\", type = \"string\" }\n\
                    bind.maybe = { pointer = \"/maybe\", type = \"integer\", required = false }\n\n\
                    [[consumer.statement]]";
    format!("{}[consumer.guard]\n{guard}\n", changed("\n[[consumer.statement]]", bindings))
}

const AGGREGATE: &str = "aggregate = \"order:{order_id}\"";

#[test]
fn each_rule_is_read_with_its_defaults() {
    let consumer = |guard: &str| read(&bound(&format!("{AGGREGATE}\n{guard}"))).unwrap().consumers.remove(0);
    let rule = |guard: &str| consumer(guard).consumer.guard().unwrap().rule.clone();
    let allowed = ["->NEW", "NEW->PAID"];

    assert_eq!(rule("rule = \"apply_if_newer\""), DeclaredRule::ApplyIfNewer(VersionSource::Header));
    assert_eq!(
        rule("rule = \"apply_if_newer\"\nversion = \"version\""),
        DeclaredRule::ApplyIfNewer(VersionSource::Binding("version".into()))
    );
    assert_eq!(
        rule("rule = \"sequential\""),
        DeclaredRule::Sequential { version: VersionSource::Header, first: 1 }
    );
    assert_eq!(
        rule("rule = \"sequential\"\nfirst = 0\nversion = \"version\""),
        DeclaredRule::Sequential { version: VersionSource::Binding("version".into()), first: 0 }
    );
    assert_eq!(
        rule("rule = \"transition\"\nstate = \"state\"\nallowed = [\"->NEW\", \"NEW->PAID\"]"),
        DeclaredRule::Transition {
            state: "state".into(),
            allowed: Arc::new(Transitions::parse(allowed).unwrap())
        }
    );
    assert_eq!(consumer("rule = \"sequential\"").gap_wait, Some(Duration::from_mins(5)));
    assert_eq!(consumer("rule = \"sequential\"\ngap_seconds = 9").gap_wait, Some(Duration::from_secs(9)));
    assert_eq!(consumer("rule = \"apply_if_newer\"").gap_wait, None);
    assert!(read(WHOLE).unwrap().consumers[0].consumer.guard().is_none());
}

#[test]
fn guards_and_filters_can_be_overridden_by_the_environment() {
    let text = bound(&format!("rule = \"sequential\"\n{AGGREGATE}"));

    let config = read_with(
        &text,
        &[
            ("CONSIGN__CONSUMER__POINTS_AWARD__GUARD__GAP_SECONDS", "9"),
            ("CONSIGN__FILTER__TYPE", "redis"),
            ("CONSIGN__FILTER__URL", "redis://:s3cr3t@cache.example"),
        ],
    )
    .unwrap();

    assert_eq!(config.consumers[0].gap_wait, Some(Duration::from_secs(9)));
    assert_eq!(config.filter.unwrap().url.host, "cache.example");
}

#[test]
fn a_guarded_consumer_reads_the_step_from_the_message() {
    let guard = format!("{AGGREGATE}\nrule = \"apply_if_newer\"\nversion = \"version\"");
    let config = read(&bound(&guard)).unwrap();
    let body = br#"{"orderId":42,"userId":7,"amount":100,"version":3,"state":"PAID"}"#.as_slice();

    let message = Message { body: body.into(), ..Message::default() };
    let (operation, _) = config.consumers[0].consumer.operation(&message).unwrap();

    let guard = operation.guard.unwrap();
    assert_eq!((guard.aggregate.as_str(), guard.step), ("order:42", Step::ApplyIfNewer { version: 3 }));
}

#[test]
fn invalid_guards_are_rejected() {
    let newer = format!("rule = \"apply_if_newer\"\n{AGGREGATE}");
    let sequential = format!("rule = \"sequential\"\n{AGGREGATE}");
    let transition = format!("rule = \"transition\"\n{AGGREGATE}\nstate = \"state\"");
    let long = "x".repeat(65);
    for (guard, expected) in [
        (
            AGGREGATE.to_owned(),
            "33: consumer[0].guard.rule: required key is missing: write rule = \"apply_if_newer\", \
             \"sequential\" or \"transition\"",
        ),
        (
            format!("{AGGREGATE}\nrule = \"newer\""),
            "35: consumer[0].guard.rule: unknown value \"newer\": use one of apply_if_newer, sequential, \
             transition",
        ),
        (
            "rule = \"sequential\"".into(),
            "33: consumer[0].guard.aggregate: required key is missing: write aggregate = \
             \"order:{order_id}\"",
        ),
        (
            newer.replace("{order_id}", "{ordr_id}"),
            "35: consumer[0].guard.aggregate: \"order:{ordr_id}\" uses unknown name \"ordr_id\": did you mean \"order_id\"?",
        ),
        (
            newer.replace("{order_id}", "{maybe}"),
            "35: consumer[0].guard.aggregate: \"order:{maybe}\" uses \"maybe\", which is optional: a key needs it in every message, remove required = false",
        ),
        (
            newer.replace("{order_id}", "{order_id"),
            "35: consumer[0].guard.aggregate: \"order:{order_id\" has an unpaired brace: write placeholders as {name}",
        ),
        (
            format!("{newer}\nversion = \"vresion\""),
            "36: consumer[0].guard.version: \"vresion\" is not bound: did you mean \"version\"?",
        ),
        (
            format!("{newer}\nversion = \"state\""),
            "36: consumer[0].guard.version: \"state\" has type a string, and the guard needs an integer: bind another field",
        ),
        (
            format!("{newer}\nversion = \"maybe\""),
            "36: consumer[0].guard.version: \"maybe\" may be absent, and a guard needs it in every message: bind a payload field without required = false",
        ),
        (
            format!("{newer}\nfirst = 1"),
            "36: consumer[0].guard.first: does not apply to rule apply_if_newer: remove it",
        ),
        (
            format!("{newer}\ngap_seconds = 10"),
            "36: consumer[0].guard.gap_seconds: does not apply to rule apply_if_newer: remove it",
        ),
        (
            format!("{sequential}\nallowed = []"),
            "36: consumer[0].guard.allowed: does not apply to rule sequential: remove it",
        ),
        (
            format!("{sequential}\ngap_seconds = 0"),
            "36: consumer[0].guard.gap_seconds: 0 is out of range: use 1 to 604800",
        ),
        (
            format!("{transition}\nallowed = [\"->NEW\"]\nversion = \"version\""),
            "38: consumer[0].guard.version: does not apply to rule transition: remove it",
        ),
        (
            transition.clone(),
            "33: consumer[0].guard.allowed: no transition defines an initial state: add \"->FIRST\"",
        ),
        (
            format!("{transition}\nallowed = [\"->NEW\", \"NEW=>PAID\"]"),
            "37: consumer[0].guard.allowed: \"NEW=>PAID\" is not a transition: write \"FROM->TO\", or \"->TO\" for the first state",
        ),
        (
            format!("{transition}\nallowed = [\"->{long}\"]"),
            &format!(
                "37: consumer[0].guard.allowed: state \"{long}\" is longer than 64 characters: use a \
                 shorter name"
            ),
        ),
        (
            format!("{transition}\nallowed = [\"->NEW\"]").replace("\"state\"", "\"version\""),
            "36: consumer[0].guard.state: \"version\" has type an integer, and the guard needs a string: bind another field",
        ),
        (
            format!("{newer}\ngap_second = 1"),
            "36: consumer[0].guard.gap_second: unknown key, did you mean \"gap_seconds\"?",
        ),
    ] {
        assert_eq!(error_messages(&bound(&guard)), [format!("consign.toml:{expected}")], "{guard}");
    }
}

/// Returns `WHOLE` with `keys` inserted after `compare`, which is on line 23.
fn versioned(keys: &str) -> String {
    let compare = "compare = [\"user_id\", \"amount\"]\n";
    changed(compare, &format!("{compare}{keys}\n"))
}

#[test]
fn earlier_comparisons_are_read_under_their_versions() {
    let text = versioned(
        "compare_version = 3\ncompare_history = [{ version = 1, compare = [\"user_id\"] }, \
         { version = 2, fingerprint = [\"user_id\", \"amount\"] }]",
    );

    let config = read(&text).unwrap();

    let consumer = &config.consumers[0].consumer;
    assert_eq!(consumer.comparison_version(), 3);
    assert_eq!(consumer.earlier().iter().map(|earlier| earlier.version).collect::<Vec<_>>(), [1, 2]);
    assert!(consumer.uses_fingerprint());
    assert_eq!(read(WHOLE).unwrap().consumers[0].consumer.comparison_version(), 1);
}

#[test]
fn invalid_comparison_histories_are_rejected() {
    let first = "compare_version = 2\ncompare_history = [{ version = 1, compare = [\"user_id\"] }";
    for (keys, expected) in [
        ("compare_version = 0", "24: consumer[0].compare_version: 0 is out of range: use 1 to 1000000"),
        (
            "compare_history = [{ version = 1, compare = [] }]",
            "24: consumer[0].compare_history[0].version: version 1 is not earlier than compare_version, which is 1: raise compare_version whenever the comparison changes",
        ),
        (
            "compare_version = 2\ncompare_history = [{ version = 0, compare = [] }]",
            "25: consumer[0].compare_history[0].version: version 0 is invalid: versions start at 1",
        ),
        (
            &format!("{first}, {{ version = 1, compare = [] }}]"),
            "25: consumer[0].compare_history[1].version: version 1 is listed twice: keep the comparison that was deployed under it",
        ),
        (
            &format!("{first}, {{ compare = [] }}]"),
            "25: consumer[0].compare_history[1].version: required key is missing: write the compare_version \
             that used this comparison",
        ),
        (
            "compare_version = 2\ncompare_history = [{ version = 1 }]",
            "25: consumer[0].compare_history[0].compare: required key is missing: list the bindings that \
             must be equal in a duplicate, write compare = [] to deduplicate by key alone, or use \
             fingerprint",
        ),
        (
            "compare_version = 2\ncompare_history = [{ version = 1, compare = [\"userid\"] }]",
            "25: consumer[0].compare_history[0].compare: \"userid\" is not bound: did you mean \"user_id\"?",
        ),
        (
            "compare_version = 2\ncompare_history = [{ version = 1, fingerprint = [\"userid\"] }]",
            "25: consumer[0].compare_history[0].fingerprint: \"userid\" is not bound: did you mean \"user_id\"?",
        ),
        (
            "compare_version = 2\ncompare_history = [{ version = 1, compare = { business_key = \"user_id\" } }]",
            "25: consumer[0].compare_history[0].compare: column \"business_key\" of consumed_operation is \
             written by consign itself: compare a different column",
        ),
    ] {
        assert_eq!(error_messages(&versioned(keys)), [format!("consign.toml:{expected}")]);
    }
}
