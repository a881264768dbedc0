//! Tests how responses are interpreted and which reason is stored.

use consign_core::outcome::without_body;

use super::*;

const CONFIRMED: Meaning = Meaning::Decided(Verdict::Confirmed);
const REJECTED: Meaning = Meaning::Decided(Verdict::Rejected);

fn with_rules(rules: &[(Meaning, &[(&str, &str)])]) -> Options {
    let rule = |(meaning, values): &(Meaning, &[(&str, &str)])| AnswerRule {
        condition: Condition { statuses: vec![200..=299], ..condition(200, values) },
        meaning: *meaning,
        event: None,
        reference: None,
    };
    let mut options = options("https://pay.example");
    options.answers = rules.iter().map(rule).collect();
    options
}

/// Returns `None` if the outcome is unknown.
fn verdict(options: &Options, status: u16, body: &str) -> Option<Verdict> {
    match rules::reply(options, &response(status, &[], body)) {
        Reply::Decided(answer) => Some(answer.verdict),
        Reply::Open(Outcome::Unknown(_)) => None,
        other => panic!("{status} {body}: {other:?}"),
    }
}

fn reason(options: &Options, status: u16, body: &str) -> String {
    match rules::reply(options, &response(status, &[], body)) {
        Reply::Open(Outcome::Unknown(UnknownReason::Inconclusive(reason)))
        | Reply::Undone(Outcome::Refused { reason, .. } | Outcome::Unroutable { text: reason, .. }) => reason,
        other => panic!("{status} {body}: {other:?}"),
    }
}

#[test]
fn an_answer_that_fails_the_condition_for_success_is_not_confirmed() {
    let options = with_rules(&[(CONFIRMED, &[("/errcode", "0")])]);

    assert_eq!(verdict(&options, 200, r#"{"errcode":0}"#), Some(Verdict::Confirmed));
    for (status, body) in [
        (200, r#"{"errcode":310000,"errmsg":"no"}"#),
        (200, r#"{"errcode":"0"}"#),
        (200, "{}"),
        (200, "null"),
        (200, ""),
        (200, "ok"),
        (204, ""),
        (303, ""),
    ] {
        assert_eq!(verdict(&options, status, body), None, "{status} {body}");
    }
    assert_eq!(
        reason(&options, 200, r#"{"errcode":310000}"#),
        r#"the provider answered 200, which does not meet the `when` condition for success, body: {"errcode":310000}"#
    );
}

#[test]
fn a_later_rule_decides_what_a_failed_condition_means() {
    let options = with_rules(&[(CONFIRMED, &[("/errcode", "0")]), (REJECTED, &[])]);

    assert_eq!(verdict(&options, 200, r#"{"errcode":1}"#), Some(Verdict::Rejected));
    assert_eq!(verdict(&options, 200, "<h1>Maintenance</h1>"), None);
}

#[test]
fn the_empty_pointer_matches_a_plain_text_body() {
    let options = with_rules(&[
        (CONFIRMED, &[("/ok", "true")]),
        (CONFIRMED, &[("", r#""ok""#)]),
        (CONFIRMED, &[("", r#""1""#)]),
        (REJECTED, &[("", r#""invalid_payload""#)]),
    ]);

    for body in ["ok", "ok\r\n", "\u{feff}ok", r#""ok""#, "1", r#"{"ok":true}"#] {
        assert_eq!(verdict(&options, 200, body), Some(Verdict::Confirmed), "{body}");
    }
    assert_eq!(verdict(&options, 200, "invalid_payload"), Some(Verdict::Rejected));
    for body in ["not ok", "okay", "OK", ""] {
        assert_eq!(verdict(&options, 200, body), None, "{body}");
    }
    let cut = Response { complete: false, ..response(200, &[], "ok") };
    assert!(matches!(rules::reply(&options, &cut), Reply::Open(_)));
}

#[test]
fn statuses_409_and_410_are_in_doubt_only_on_a_retry() {
    let options = options("https://pay.example");
    let conflict = response(409, &[], "already refunded");
    let gone = response(410, &[], "this was done");

    assert!(matches!(rules::reply(&options, &conflict), Reply::Invalid(_)));
    assert!(matches!(rules::reply(&options, &gone), Reply::Undone(Outcome::Unroutable { .. })));
    assert!(matches!(
        rules::reply_to_retry(&options, &conflict),
        Reply::Open(Outcome::Doubtful { again: Some(_), .. })
    ));
    assert!(matches!(
        rules::reply_to_retry(&options, &gone),
        Reply::Open(Outcome::Doubtful { again: None, reason }) if reason.ends_with("body: this was done")
    ));
}

#[test]
fn a_decline_that_repeats_a_credential_is_recorded_without_its_body() {
    let mut options = with_rules(&[(REJECTED, &[])]);
    options.credentials.headers.insert("authorization", "Bearer opensesame".parse().unwrap());
    let recorded = |status, body| match rules::reply(&options, &response(status, &[], body)) {
        Reply::Decided(answer) | Reply::Invalid(answer) => (answer.body.len(), answer.body_cut),
        other => panic!("{status}: {other:?}"),
    };

    for status in [200, 400, 402, 422] {
        assert_eq!(recorded(status, "opensesame may not"), (0, true), "{status}");
        assert_eq!(recorded(status, "declined"), (8, false), "{status}");
    }
}

#[test]
fn a_reason_quotes_the_printable_start_of_the_body_without_secrets() {
    let mut options = options("https://pay.example");
    options.credentials.headers.insert("authorization", "Bearer opensesame".parse().unwrap());
    let long = format!(", body: {}...", "é".repeat(120));

    for (status, body, quoted) in [
        (500, "no such\r\n\u{1b}[2J\u{202e}customer\0", ", body: no such [2J customer"),
        (500, &*"é".repeat(2_000), &*long),
        (503, "", ""),
        (403, "card 4242424242424242 of ann@shop.example at /hooks/abc", ", body: card *** of *** at ***"),
        (403, "unknown: user", ", body: unknown user"),
        (403, "opensesame is revoked", ""),
        (401, "no such key: abc", ""),
    ] {
        let reason = reason(&options, status, body);
        assert_eq!(reason, format!("the provider answered {status}{quoted}"));
        assert_eq!(without_body(&reason), format!("the provider answered {status}"));
    }
    options.answer_bytes = 0;
    assert_eq!(reason(&options, 500, "private"), "the provider answered 500");
}
