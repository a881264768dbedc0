//! Tests how responses are interpreted and which reason is stored.

use std::mem::discriminant;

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

fn reply_to_retry(options: &Options, response: &HttpResponse) -> Reply {
    rules::interpret(options, &options.credentials, ReceiverKind::Provider, response, true)
}

/// Returns `None` if the outcome is unknown.
fn verdict(options: &Options, status: u16, body: &str) -> Option<Verdict> {
    match reply(options, &response(status, &[], body)) {
        Reply::Decided(answer) => Some(answer.verdict),
        Reply::Open(Outcome::Failed(FailedAnswer { kind: FailureKind::InDoubt, .. })) => None,
        other => panic!("{status} {body}: {other:?}"),
    }
}

fn reason(options: &Options, status: u16, body: &str) -> String {
    match reply(options, &response(status, &[], body)) {
        Reply::Open(Outcome::Failed(FailedAnswer { reason, .. })) => {
            reason.strip_prefix("unknown: ").expect("the call is in doubt").into()
        }
        Reply::Undone(
            Outcome::Failed(FailedAnswer { reason, .. }) | Outcome::Unroutable { text: reason, .. },
        ) => reason,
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
    let cut = HttpResponse { complete: false, ..response(200, &[], "ok") };
    assert!(matches!(reply(&options, &cut), Reply::Open(_)));
}

#[test]
fn only_2xx_and_422_are_the_answer_of_a_pushs_handler() {
    let options = options("https://shop.example");
    let replayed = [("idempotent-replayed", "true")];
    for (status, is_retry) in (100..1000).flat_map(|status| [(status, false), (status, true)]) {
        let reply = rules::interpret(
            &options,
            &options.credentials,
            ReceiverKind::Handler,
            &response(status, &replayed, ""),
            is_retry,
        );

        let is_expected = match status {
            200..=299 => matches!(reply, Reply::Decided(Answer { verdict: Verdict::Confirmed, .. })),
            422 => matches!(reply, Reply::Invalid(_)),
            _ => matches!(
                reply,
                Reply::Undone(Outcome::Failed(_) | Outcome::Unroutable { .. })
                    | Reply::Open(Outcome::Failed(_))
            ),
        };
        assert!(is_expected, "{status}: {reply:?}");
    }
}

#[test]
fn a_web_page_does_not_apply_a_push() {
    let options = options("https://shop.example");
    let confirms = |receiver, body| {
        let response = response(200, &[("content-type", "text/html")], body);
        matches!(
            rules::interpret(&options, &options.credentials, receiver, &response, false),
            Reply::Decided(_)
        )
    };

    for page in [
        "<!DOCTYPE html>\n<html>Welcome to nginx!",
        "\u{feff}\n<HTML lang=en>Back soon",
        "<!-- MIT -->",
        "<h1>Down",
    ] {
        assert!(!confirms(ReceiverKind::Handler, page), "{page}");
        assert!(confirms(ReceiverKind::Provider, page), "{page}");
    }
    for text in ["", "ok", r#""<html>""#] {
        assert!(confirms(ReceiverKind::Handler, text), "{text}");
    }
}

#[test]
fn a_handlers_request_for_a_later_retry_concerns_only_its_message() {
    let options = options("https://shop.example");
    let reply = |status| {
        rules::interpret(
            &options,
            &options.credentials,
            ReceiverKind::Handler,
            &response(status, &[("retry-after", "90")], ""),
            false,
        )
    };

    let failure = |status| match reply(status) {
        Reply::Open(Outcome::Failed(answer)) => (answer.kind, answer.retry_after),
        other => panic!("{other:?}"),
    };

    assert_eq!(failure(500), (FailureKind::RetryLater, Some(Duration::from_secs(90))));
    assert_eq!(failure(503), (FailureKind::InDoubt, Some(Duration::from_mins(1))));
}

fn package_reply(receiver: ReceiverKind, status: u16, result: &str, body: &str) -> Reply {
    let options = options("https://shop.example");
    let mut headers = vec![("consign-result", result)];
    headers.extend(["retry", "later", "busy"].contains(&result).then_some(("retry-after", "90000")));
    rules::interpret(&options, &options.credentials, receiver, &response(status, &headers, body), false)
}

#[test]
fn a_packages_header_says_how_its_handler_failed() {
    for (status, result, kind, retry_after) in [
        (500, "error", FailureKind::InDoubt, None),
        (500, "retry", FailureKind::OwnBackoff, Some(90_000)),
        (500, "later", FailureKind::RetryLater, Some(90_000)),
        (500, "busy", FailureKind::NotRun, Some(90_000)),
        (500, "unavailable", FailureKind::InDoubt, Some(0)),
        (422, "given-up", FailureKind::GivenUp, None),
        // A later version may add a value, and a proxy may replace the status.
        (500, "new", FailureKind::InDoubt, None),
        (502, "given-up", FailureKind::InDoubt, None),
    ] {
        let reply = package_reply(ReceiverKind::Handler, status, result, "the database is failing");

        let (Reply::Open(Outcome::Failed(answer)) | Reply::Undone(Outcome::Failed(answer))) = reply else {
            panic!("{result}: {reply:?}");
        };
        assert_eq!(
            (answer.kind, answer.retry_after),
            (kind, retry_after.map(Duration::from_secs)),
            "{result}"
        );
    }
}

#[test]
fn only_a_handler_can_reject_an_event_for_good_or_name_a_file() {
    let body = "KeyError at jobs/mail2.py:17";
    let reason = |receiver| match package_reply(receiver, 500, "error", body) {
        Reply::Open(Outcome::Failed(answer)) => answer.reason,
        other => panic!("{other:?}"),
    };

    assert!(matches!(package_reply(ReceiverKind::Handler, 422, "rejected", body), Reply::Rejected(_)));
    assert!(matches!(package_reply(ReceiverKind::Provider, 422, "rejected", body), Reply::Invalid(_)));
    assert!(reason(ReceiverKind::Handler).ends_with(body));
    assert!(!reason(ReceiverKind::Provider).contains("mail2"));
}

#[test]
fn a_rule_overrides_the_meaning_of_a_status_for_pushes_too() {
    let mut options = options("https://shop.example");
    let rule = |status, meaning| AnswerRule {
        condition: condition(status, &[]),
        meaning,
        event: None,
        reference: None,
    };
    options.answers = vec![rule(303, CONFIRMED), rule(400, REJECTED)];

    for (status, verdict) in [(303, Verdict::Confirmed), (400, Verdict::Rejected)] {
        let reply = rules::interpret(
            &options,
            &options.credentials,
            ReceiverKind::Handler,
            &response(status, &[], ""),
            false,
        );

        assert!(matches!(&reply, Reply::Decided(answer) if answer.verdict == verdict), "{reply:?}");
    }
}

#[test]
fn a_signed_webhook_differs_from_a_call_only_in_that_303_does_not_confirm() {
    let mut options = options("https://shop.example");
    options.credentials.signing.push("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw".parse().unwrap());
    let receiver = ReceiverKind::of(&event("1", "{}"), &options.credentials);
    let kind = |receiver, status| {
        discriminant(&rules::interpret(
            &options,
            &options.credentials,
            receiver,
            &response(status, &[], ""),
            false,
        ))
    };

    let differing =
        (100..1000).filter(|&status| kind(receiver, status) != kind(ReceiverKind::Provider, status));

    assert_eq!(differing.collect::<Vec<_>>(), [303]);
    assert_eq!(kind(receiver, 303), kind(receiver, 500));
}

#[test]
fn statuses_409_and_410_are_in_doubt_only_on_a_retry() {
    let options = options("https://pay.example");
    let conflict = response(409, &[], "already refunded");
    let gone = response(410, &[], "this was done");

    assert!(matches!(reply(&options, &conflict), Reply::Invalid(_)));
    assert!(matches!(reply(&options, &gone), Reply::Undone(Outcome::Unroutable { .. })));
    assert!(matches!(
        reply_to_retry(&options, &conflict),
        Reply::Open(Outcome::Doubtful { again: Some(_), .. })
    ));
    assert!(matches!(
        reply_to_retry(&options, &gone),
        Reply::Open(Outcome::Doubtful { again: None, reason }) if reason.ends_with("body: this was done")
    ));
}

#[test]
fn a_decline_that_repeats_a_credential_is_recorded_without_its_body() {
    let mut options = with_rules(&[(REJECTED, &[])]);
    options.credentials.headers.insert("authorization", "Bearer opensesame".parse().unwrap());
    let recorded = |status, body| match reply(&options, &response(status, &[], body)) {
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
        (403, "Cannot POST /hooks/abc$HOME9?key=a~b", ", body: Cannot POST ***"),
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

#[test]
fn a_success_has_a_receipt_only_from_a_handler_and_with_a_key_that_can_be_stored() {
    use consign_core::effect::HandlerReceipt::{Applied, Duplicate, Skipped};
    let options = options("https://shop.example");
    let too_long = "k".repeat(256);
    for (receiver, result, key, expected) in [
        (ReceiverKind::Handler, "applied", "a%20b+%C3%A9", (Some(Applied), Some("a b+é"))),
        (ReceiverKind::Handler, "duplicate", "k", (Some(Duplicate), Some("k"))),
        (ReceiverKind::Handler, "skipped", "", (Some(Skipped), None)),
        (ReceiverKind::Handler, "applied", "", (None, None)),
        (ReceiverKind::Handler, "applied", "%FF", (None, None)),
        (ReceiverKind::Handler, "applied", "%00", (None, None)),
        (ReceiverKind::Handler, "applied", &too_long, (None, None)),
        (ReceiverKind::Handler, "new", "k", (None, None)),
        (ReceiverKind::Webhook, "applied", "k", (None, None)),
    ] {
        let response = response(204, &[("consign-result", result), ("consign-key", key)], "");

        let reply = rules::interpret(&options, &options.credentials, receiver, &response, false);

        let Reply::Decided(answer) = reply else { panic!("{result}: {reply:?}") };
        assert_eq!((answer.receipt, answer.reference.as_deref()), expected, "{result} {key}");
    }
}
