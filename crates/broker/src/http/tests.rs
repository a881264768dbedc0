//! HTTP tests that need no connection, and those of proxies.

mod answers;
mod proxies;

use consign_core::effect::Verdict;
use consign_core::event::{Aggregate, EventId};
use consign_core::json::Json;
use consign_core::outcome::{FailedAnswer, FailureKind};

use super::connection::HttpResponse;
use super::*;

pub(super) fn options(url: &str) -> Options {
    Options::new(url.parse().unwrap(), SecondCopy::Harmless)
}

pub(super) fn event(aggregate: &str, payload: &str) -> Event {
    Event {
        id: EventId::stored("e-1"),
        aggregate: Aggregate { id: Some(aggregate.into()), ..Aggregate::default() },
        event_type: "Refund 退款".into(),
        business_key: None,
        payload: Some(payload.to_owned().into()),
        headers: vec![("Authorization".into(), "the producer's".into())],
        destination: None,
        route_key: None,
        created_at_micros: None,
    }
}

pub(super) fn sealed(options: &Options, event: &Event) -> Result<HttpRequest, String> {
    request::authorize_and_sign(
        request::post(options, &DestinationName::new("pay"), event, PublishAttempt::default())?,
        options,
        &options.credentials,
        event,
        "k",
    )
}

fn response(status: u16, headers: &[(&'static str, &str)], body: &str) -> HttpResponse {
    let headers = headers.iter().map(|(name, value)| (HeaderName::from_static(name), value.parse().unwrap()));
    HttpResponse { status, headers: headers.collect(), body: body.into(), complete: true }
}

fn reply(options: &Options, response: &HttpResponse) -> Reply {
    rules::interpret(options, &options.credentials, ReceiverKind::Provider, response, false)
}

pub(super) fn condition(status: u16, values: &[(&str, &str)]) -> Condition {
    let values =
        values.iter().map(|(pointer, json)| ((*pointer).into(), vec![Json::parse(json.as_bytes()).unwrap()]));
    Condition { statuses: vec![status..=status], values: values.collect() }
}

#[test]
fn a_request_states_the_content_type_of_its_payload() {
    let stated = |event: &Event| {
        sealed(&options("https://pay.example"), event).unwrap().headers().get("content-type").cloned()
    };
    let labelled = Event { headers: vec![("content-type".into(), "text/xml".into())], ..event("1", "<a/>") };

    assert_eq!(stated(&event("1", "{}")).unwrap(), "application/json");
    assert_eq!(stated(&event("1", "<a/>")), None);
    assert_eq!(stated(&labelled).unwrap(), "text/xml");
}

#[test]
fn each_status_code_has_its_default_meaning() {
    let options = options("https://pay.example");
    let statuses_where = |is: fn(&Reply) -> bool| {
        (100..1000).filter(|status| is(&reply(&options, &response(*status, &[], "")))).collect::<Vec<u16>>()
    };

    assert_eq!(
        statuses_where(|reply| matches!(reply, Reply::Decided(_))),
        (200..300).chain([303]).collect::<Vec<_>>()
    );
    assert_eq!(
        statuses_where(|reply| matches!(reply, Reply::Invalid(_))),
        [400, 402, 409, 411, 413, 414, 415, 422, 431, 451]
    );
    assert_eq!(
        statuses_where(|reply| matches!(reply, Reply::Undone(Outcome::Unroutable { .. }))),
        [301, 307, 308, 404, 405, 410]
    );
    assert_eq!(
        statuses_where(|reply| matches!(
            reply,
            Reply::Undone(Outcome::Failed(FailedAnswer { kind: FailureKind::Refused, .. }))
        )),
        [401, 403, 407, 421, 425, 429]
    );
    assert_eq!(statuses_where(|reply| matches!(reply, Reply::Open(_))).len(), 900 - 101 - 10 - 6 - 6);
}

#[test]
fn retry_after_is_seconds_or_a_date_by_the_providers_clock() {
    let date = ("date", "Sun, 06 Nov 1994 08:49:37 GMT");
    for (text, seconds) in [
        ("120", Some(120)),
        ("Sun, 06 Nov 1994 08:50:07 GMT", Some(30)),
        (date.1, None),
        ("-1", None),
        ("soon", None),
    ] {
        let reply =
            reply(&options("https://pay.example"), &response(429, &[date, ("retry-after", text)], ""));
        assert!(
            matches!(reply, Reply::Undone(Outcome::Failed(FailedAnswer { retry_after, .. })) if retry_after == seconds.map(Duration::from_secs)),
            "{text}"
        );
    }
}

#[test]
fn a_rule_that_cannot_read_its_body_confirms_nothing() {
    let mut options = options("https://pay.example");
    let condition = condition(200, &[("/code", r#""FAIL""#)]);
    options.answers = vec![AnswerRule {
        condition,
        meaning: Meaning::Decided(Verdict::Rejected),
        event: None,
        reference: None,
    }];
    let verdict =
        |body, complete| match reply(&options, &HttpResponse { complete, ..response(200, &[], body) }) {
            Reply::Decided(answer) => Some(answer.verdict),
            _ => None,
        };

    assert_eq!(verdict(r#"{"code":"FAIL"}"#, true), Some(Verdict::Rejected));
    assert_eq!(verdict(r#"{"code":"OK"}"#, true), Some(Verdict::Confirmed));
    assert_eq!(verdict(r#"{"code":"OK"}"#, false), None);
    assert_eq!(verdict("<h1>Maintenance</h1>", true), None);
}

#[test]
fn an_inconclusive_lookup_is_an_error() {
    let lookup = Lookup {
        url: "https://sms.example/{key}".parse().unwrap(),
        found: condition(200, &[]),
        reference: Some("/all/0".into()),
        event: None,
        absent: condition(200, &[("/all", "[]")]),
        settled: Duration::ZERO,
    };
    let read = |status, body| lookup.read(&response(status, &[], body), 0).map(|found| found?.reference).ok();

    assert_eq!(read(200, r#"{"all":[9007199254740993]}"#), Some(Some("9007199254740993".into())));
    assert_eq!(read(200, r#"{"all":[]}"#), Some(None));
    for (status, body) in [(200, "{}"), (200, ""), (200, r#"{"all":[null]}"#), (404, r#"{"all":[]}"#)] {
        assert_eq!(read(status, body), None, "{status} {body}");
    }
}

#[test]
fn event_fields_are_escaped_in_the_url_and_headers() {
    let mut options = options("https://pay.example/o/{aggregate_id}/refunds?k={key}");
    options.encoding = Encoding::CloudEvents;
    let request = sealed(&options, &event("../a?b#c\r\n", "{}")).unwrap();

    assert_eq!(request.uri(), "/o/..%2Fa%3Fb%23c%0D%0A/refunds?k=k");
    assert_eq!(request.headers()["ce-type"], "Refund%20%E9%80%80%E6%AC%BE");
    assert!(!request.headers().contains_key("authorization"));
    assert!(sealed(&options, &event("..", "{}")).unwrap_err().contains("aggregate_id"));
    assert!(sealed(&options, &event("1", &" ".repeat((1 << 20) + 1))).unwrap_err().contains("1048577 bytes"));
    assert_eq!(format!("{:?}", options.url), "https://pay.example");
    for url in [
        "https://{aggregate_id}.example/",
        "https://pay.example{event_type}",
        "https://a:b@pay.example",
        "https://pay.example:99999",
        "https://a/{b}",
        "ftp://a",
        "https:///",
    ] {
        assert!(url.parse::<Url>().is_err(), "{url}");
    }
}

#[test]
fn the_event_type_cannot_break_its_header_or_change_the_target() {
    let mut options = options("https://pay.example/on/{event_type}?t={event_type}");
    let of_type = |text: &str| Event { event_type: text.into(), ..event("1", "{}") };
    for (text, header, segment) in [
        ("order.paid", "order.paid", "order.paid"),
        ("../a?b#c&d", "../a?b#c&d", "..%2Fa%3Fb%23c%26d"),
        (" é+%2e\r\n\0\x7f", "%20%C3%A9%2B%252e%0D%0A%00%7F", "%20%C3%A9%2B%252e%0D%0A%00%7F"),
    ] {
        let request = sealed(&options, &of_type(text)).unwrap();
        assert_eq!(request.headers()["consign-event-type"], header);
        assert_eq!(request.uri().to_string(), format!("/on/{segment}?t={segment}"));
    }
    for text in ["", ".", ".."] {
        assert!(sealed(&options, &of_type(text)).unwrap_err().contains("event_type"), "{text}");
    }
    assert!(!options.url.has_placeholder(), "a lookup by type would find other calls");
    assert!(
        !sealed(&options, &of_type(&"x".repeat(4097))).unwrap().headers().contains_key("consign-event-type")
    );
    options.credentials.headers.insert("consign-event-type", HeaderValue::from_static("own"));
    let request = sealed(&options, &of_type("a")).unwrap();
    assert_eq!(Vec::from_iter(request.headers().get_all("consign-event-type")), ["own"]);
}

#[test]
fn a_form_is_a_flat_object_with_exact_numbers() {
    let mut options = options("https://pay.example");
    options.encoding = Encoding::Form;
    let body = |payload| sealed(&options, &event("1", payload)).map(HttpRequest::into_body);

    assert_eq!(
        body(r#"{"to":"+1 &b=","n":9007199254740993,"x":null}"#).unwrap(),
        "n=9007199254740993&to=%2B1+%26b%3D"
    );
    assert_eq!(
        body(r#"{"a": 10.50 ,"b":20.00,"c":1E3,"d":-0.0,"\u0065":1e999,"f":true,"b":2.0}"#).unwrap(),
        "a=10.50&b=2.0&c=1E3&d=-0.0&e=1e999&f=true"
    );
    assert!(body(r#"{"a":{}}"#).unwrap_err().contains("\"a\" of the payload is an object"));
}

/// Uses the test vector of the Standard Webhooks libraries and the key of RFC 8032, test 1.
#[test]
fn a_request_is_signed_with_every_key() {
    use base64::{Engine, engine::general_purpose::STANDARD};
    let keys =
        ["whsec_C2FVsBQIhrscChlQIMV+b5sSYspob7oD", "whsk_nWGxne/9WmC6hEr0kuwsxERJxWl7MmkZcDusAxyuf2A="]
            .map(|key| key.parse().unwrap());
    let id = "msg_27UH4WbU6Z5A5EzD8u03UvzRbpk";
    let body = r#"{"email":"test@example.com","username":"test_user"}"#;

    let signatures = signing::sign(&keys, id, 1_649_367_553, body.as_bytes());

    let second = signatures.strip_prefix("v1,tZ1I4/hDygAJgO5TYxiSd6Sd0kDW6hPenDe+bTa3Kkw= v1a,").unwrap();
    let public = STANDARD.decode("11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo=").unwrap();
    let public = ring::signature::UnparsedPublicKey::new(&ring::signature::ED25519, public);
    public.verify(format!("{id}.1649367553.{body}").as_bytes(), &STANDARD.decode(second).unwrap()).unwrap();
}

#[test]
fn only_public_and_named_addresses_pass_the_guard() {
    let passes = |address: &str, encrypted, allowed: &[&str]| {
        let allowed: Vec<Network> = allowed.iter().map(|network| network.parse().unwrap()).collect();
        guard::check(address.parse().unwrap(), encrypted, &allowed).is_ok()
    };
    let all = ["0.0.0.0/0", "::/0"];
    for address in ["172.32.0.1", "100.128.0.1", "2600::1", "64:ff9b::172.32.0.1"] {
        assert!(passes(address, true, &[]) && !passes(address, false, &[]), "{address}");
    }
    for address in [
        "0.0.0.0",
        "127.0.0.1",
        "172.31.0.1",
        "255.255.255.255",
        "::1",
        "::ffff:10.0.0.1",
        "64:ff9b::a00:1",
        "64:ff9b::7f00:1",
        "64:ff9b:1::172.32.0.1",
        "2002::1",
        "fc00::1",
    ] {
        assert!(!passes(address, true, &["10.1.0.0/16"]) && passes(address, false, &all), "{address}");
    }
    for address in ["169.254.0.1", "::ffff:169.254.0.1", "64:ff9b::169.254.0.1", "fe80::1", "168.63.129.16"] {
        assert!(!passes(address, true, &all), "{address}");
    }
}
