//! Providers of effects.

use super::{mistakes, read_with};
use crate::Difference;

fn story() -> String {
    include_str!("../../../../examples/points/effects.toml").replace("sql_file", "# sql_file")
}

#[test]
fn what_could_repeat_or_lose_an_effect_is_refused_by_name() {
    assert_eq!(mistakes(&story()), [""; 0]);
    for (right, wrong, said) in [
        ("second_copy = \"harmful\"", "", "sms.second_copy: is missing"),
        ("key_hours = 24", "", "refunds.key_hours: is missing"),
        ("key_hours = 24", "key_hours = -1", "-1 is no span"),
        ("key_hours = 24", "key_hours = 24\ndeadline_seconds = 26", "lease_seconds of [relay] to 31"),
        ("key_hours = 24", "key_hours = 24\nheaders.Host = 'other'", "no header that can be set"),
        ("key_hours = 24", "key_hours = 24\nauth = '${PAY}'", "PAY"),
        ("event_type = \"*\"", "event_type = \"Refund*\"", "\"SmsSent\" has no route"),
        ("\"RefundDone\"", "\"RefundRequested\"", "leads back to refunds"),
        ("settled_seconds = 5", "", "settled_seconds: is missing"),
        ("?key={key}", "", "is the same for every effect"),
        (", equals = { \"/charges\" = [] }", "", "have a status in common"),
        ("[402]", "['40x']", "\"40x\" is no status"),
        ("allow_networks", "# ", "is not encrypted"),
        ("source = \"points\"", "source = \"sms\"", "delivers nothing"),
        ("compare =", "dead_letter = { destination = 'sms', key = 'k' }\ncompare =", "keeps no letters"),
    ] {
        let found = mistakes(&story().replacen(right, wrong, 1));
        assert!(found.iter().any(|mistake| mistake.contains(said)), "{said}: {found:?}");
    }
    let circle =
        story().replace("\"RefundDone\"", "\"SmsRequested\"").replace("\"SmsSent\"", "\"RefundRequested\"");
    assert!(mistakes(&circle)[0].contains("leads back"));
}

#[test]
fn a_condition_for_success_needs_no_second_rule_and_may_name_a_plain_text_body() {
    for (when, mistakes_expected) in
        [("pointer = '/errcode', is = [0]", 0), ("pointer = '', is = ['ok']", 0), ("is = ['ok']", 1)]
    {
        let config = story().replacen("[402]", &format!("['2xx']\nwhen = {{ {when} }}"), 1);
        let found = mistakes(&config);
        assert_eq!(found.len(), mistakes_expected, "{when}: {found:?}");
    }
}

#[test]
fn credentials_change_without_a_restart_and_are_never_shown() {
    let with = |auth| {
        read_with(
            &story().replace("/refunds\"", &format!("/${{PAY}}\"\nauth = '{auth}'")),
            &[("PAY", "s3cret")],
        )
        .unwrap()
    };
    let (before, after) = (with("Bearer ${PAY}"), with("Bearer s3cret-2"));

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
        crate::parts::providers::outlasts_drain(&name, &options, std::time::Duration::from_secs(drain))
    };

    let fix = finding(14).unwrap().fix;

    assert!(fix.contains("drain_seconds = 15") && fix.contains("TimeoutStopSec"), "{fix}");
    assert_eq!(finding(15), None);
}
