//! Encodings that producers send instead of plain UTF-8 JSON.

use super::*;

/// Some producers add the mark by default (rabbitmq/rabbitmq-server#13748, Particular/NServiceBus#3050).
#[test]
fn a_byte_order_mark_changes_nothing() {
    let marked = |text: &str| Json::parse(format!("\u{feff}{text}").as_bytes());

    assert_eq!(marked(r#"{"a":1}"#), Json::parse(br#"{"a":1}"#));
    assert_eq!(marked("x"), Err(InvalidJson { at: 3, problem: "unexpected character" }));
    assert_eq!(marked("\u{feff}1"), Err(InvalidJson { at: 3, problem: "unexpected character" }));
}

/// Reported in rabbitmq/rabbitmq-amqp-dotnet-client#115 and Workable/rabbit-queue#75.
#[test]
fn the_error_names_a_recognized_non_json_format() {
    for (bytes, name) in [
        (&b"\x00Sw\xa1\x0b{\"order\":1}"[..], "AMQP 1.0"),
        (b"\x1f\x8b\x08\x00", "gzip"),
        (b"\xff\xfe{\x00}\x00", "UTF-16"),
        (b"{\x00}\x00", "UTF-16"),
        (b"\xac\xed\x00\x05sr", "Java"),
        (b"\x80\x05\x95", "pickle"),
        (b"{'order': 1}", "json.dumps"),
        (b"eyJvcmRlciI6MX0=", "base64"),
        (b"<order id='1'/>", "XML"),
    ] {
        let text = Json::parse(bytes).unwrap_err().to_string();

        assert!(text.contains(name), "{text}");
    }
}
