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

#[test]
fn the_error_for_another_encoding_names_utf8() {
    assert_eq!(Json::parse(b"\xff\xfe{\0}\0"), Err(InvalidJson { at: 0, problem: "not UTF-8" }));
    assert_eq!(Json::parse(b"\"caf\xe9\""), Err(InvalidJson { at: 4, problem: "not UTF-8" }));
}
