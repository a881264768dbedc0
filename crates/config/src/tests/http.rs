//! HTTP destinations.

use super::{error_messages, read_with};
use crate::Difference;

fn example() -> String {
    include_str!("../../../../examples/points/effects.toml").replace("sql_file", "# sql_file")
}

#[test]
fn settings_that_could_duplicate_or_lose_a_call_are_rejected() {
    assert_eq!(error_messages(&example()), [""; 0]);
    for (right, wrong, expected) in [
        ("duplicates = \"harmful\"", "", "sms.duplicates: required key is missing"),
        ("key_hours = 24", "", "refunds.key_hours: required key is missing"),
        ("key_hours = 24", "key_hours = -1", "-1 is not a duration"),
        ("key_hours = 24", "key_hours = 24\nheaders.Host = 'other'", "cannot set header \"Host\""),
        ("key_hours = 24", "key_hours = 24\nauth = '${PAY}'", "PAY"),
        ("event_type = \"*\"", "event_type = \"Refund*\"", "\"SmsSent\" has no route"),
        ("\"RefundDone\"", "\"RefundRequested\"", "is routed back to refunds"),
        ("settled_seconds = 5", "", "settled_seconds: required key is missing"),
        ("?key={key}", "", "does not identify the call"),
        (", equals = { \"/charges\" = [] }", "", "share a status code"),
        ("[402]", "['40x']", "\"40x\" is not a valid HTTP status"),
        ("allow_networks", "# ", "is not encrypted"),
        ("source = \"points\"", "source = \"sms\"", "cannot consume from an http destination"),
        (
            "compare =",
            "dead_letter = { destination = 'sms', key = 'k' }\ncompare =",
            "cannot send dead letters",
        ),
    ] {
        let found = error_messages(&example().replacen(right, wrong, 1));
        assert!(found.iter().any(|error| error.contains(expected)), "{expected}: {found:?}");
    }
    let circle =
        example().replace("\"RefundDone\"", "\"SmsRequested\"").replace("\"SmsSent\"", "\"RefundRequested\"");
    assert!(error_messages(&circle)[0].contains("is routed back"));
}

#[test]
fn a_condition_for_success_needs_no_second_rule_and_may_name_a_plain_text_body() {
    for (when, error_count) in
        [("pointer = '/errcode', is = [0]", 0), ("pointer = '', is = ['ok']", 0), ("is = ['ok']", 1)]
    {
        let config = example().replacen("[402]", &format!("['2xx']\nwhen = {{ {when} }}"), 1);
        let found = error_messages(&config);
        assert_eq!(found.len(), error_count, "{when}: {found:?}");
    }
}

#[test]
fn credentials_change_without_a_restart_and_are_never_shown() {
    let with = |auth| {
        read_with(
            &example().replace("/refunds\"", &format!("/${{PAY}}\"\nauth = '{auth}'")),
            &[("PAY", "s3cret")],
        )
        .unwrap()
    };
    let before = with("Bearer ${PAY}");
    let after = with("Bearer s3cret-2");

    assert_eq!(
        before.written.difference(&after.written),
        Difference::Changeable(vec!["destination.refunds.auth".into()])
    );
    assert!(!format!("{before:?}").contains("s3cret"));
}

#[test]
fn a_deadline_beyond_the_drain_is_reported_until_the_drain_is_raised() {
    let options = consign::effects::Options::new(
        "https://pay.example".parse().unwrap(),
        consign::effects::SecondCopy::Harmful,
    );
    let name = consign_core::route::DestinationName::new("pay");
    let finding = |drain| {
        crate::broker::http::open::outlasts_drain(&name, &options, std::time::Duration::from_secs(drain))
    };

    let fix = finding(14).unwrap().fix;

    assert!(fix.contains("drain_seconds = 15") && fix.contains("TimeoutStopSec"), "{fix}");
    assert_eq!(finding(15), None);
}
