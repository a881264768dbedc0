//! Tests that a claim returns an event's payload and metadata unchanged.

use std::time::Duration;

use bytes::Bytes;
use consign_core::event::Event;
use consign_core::json::Json;

use super::request::{claim, settle};
use super::settle::assert_sent;
use super::settlement::sent;
use super::{NewRow, StoreFixture, insert_all, row, with_rows};
use crate::waiting::within;

async fn claimed_event<F: StoreFixture>(fixture: &F) -> Event {
    let claimed = within(Duration::from_mins(1), claim(&fixture.store(), 1)).await;
    assert!(claimed.to_settle.is_empty(), "{:?}", claimed.to_settle);
    claimed.claims.first().expect("a row is due").event().clone()
}

async fn payload_of<F: StoreFixture>(kind: F::Kind, row: NewRow) -> Option<Bytes> {
    let fixture = with_rows::<F>(kind, [row]).await;
    claimed_event(&fixture).await.payload
}

/// Numbers must not be parsed and reprinted (`serde-rs/json#1170`). A JSON column need only keep the value.
pub async fn payload_text_is_passed_on_unchanged<F: StoreFixture>(kind: F::Kind) {
    let texts = [
        r#"{"zeta":1, "a":2,"bb":{"y":1,"x":2}}"#,
        r#"{"id":9007199254740993}"#,
        r#"{"text":"\u0000 nul"}"#,
        r#"{"price":1.5777777777770001,"tax":1.10}"#,
        "{\"text\":\"\u{1f600} \u{4e2d}\u{6587} e\u{301}\"}",
        "[]",
        "\"just text\"",
        "42",
        "null",
    ];
    let capabilities = F::fresh(kind).await.capabilities();
    for text in texts.into_iter().filter(|text| capabilities.escaped_nul || !text.contains(r"\u0000")) {
        let payload =
            payload_of::<F>(kind, NewRow::new("event").with_payload(text)).await.expect("a payload");

        if capabilities.exact_json_text {
            assert_eq!(std::str::from_utf8(&payload), Ok(text));
        } else {
            let value = |bytes: &[u8]| Json::parse(bytes).expect("valid JSON");
            // A JSON column may reformat a floating-point number, but keeps integers, text and structure.
            if !text.contains("price") {
                assert_eq!(value(&payload), value(text.as_bytes()), "{text}");
            }
        }
    }
}

/// The table must store or reject binary and non-JSON payloads, including huge numbers (`serde-rs/json#604`).
pub async fn binary_payloads_are_passed_on_or_rejected_by_the_table<F: StoreFixture>(kind: F::Kind) {
    let payloads: [&[u8]; 6] = [
        b"\0\x01\x02\xff\xfe",
        b"nul in \0 the middle",
        b"not json",
        b"{\"a\":1,\"a\":2}",
        b"1e400",
        b"18446744073709551617",
    ];
    for payload in payloads {
        let fixture = F::fresh(kind).await;
        let inserted = fixture.insert(NewRow::new("event").with_payload(payload)).await;

        if fixture.capabilities().exact_payload {
            inserted.expect("a binary column accepts any payload");
            assert_eq!(claimed_event(&fixture).await.payload.as_deref(), Some(payload));
        } else if inserted.is_ok() {
            assert!(claimed_event(&fixture).await.payload.is_some());
        }
    }
}

pub async fn a_payload_of_eight_mebibytes_is_passed_on_unchanged<F: StoreFixture>(kind: F::Kind) {
    const LENGTH: usize = 8 * 1024 * 1024;
    const LETTERS: &str = "abcdefghijklmnopqrstuvwxyz";
    let text = format!("\"{}\"", &LETTERS.repeat(LENGTH / LETTERS.len() + 1)[..LENGTH - 2]);

    let payload =
        payload_of::<F>(kind, NewRow::new("event").with_payload(text.clone())).await.expect("a payload");

    assert_eq!(payload.len(), LENGTH);
    assert!(payload == text.as_bytes(), "the payload was changed");
}

/// A NULL payload must not crash the relay or turn into an empty one (`debezium/debezium#4761`).
pub async fn null_and_empty_payloads_stay_distinct<F: StoreFixture>(kind: F::Kind) {
    let none = payload_of::<F>(kind, NewRow { payload: None, ..NewRow::new("event") }).await;
    assert_eq!(none, None);

    let fixture = F::fresh(kind).await;
    let inserted = fixture.insert(NewRow::new("event").with_payload("")).await;
    if fixture.capabilities().exact_payload {
        inserted.expect("a binary column accepts an empty payload");
        assert_eq!(claimed_event(&fixture).await.payload, Some(Bytes::new()));
    } else {
        inserted.expect_err("a JSON column rejects empty text");
    }
}

/// A loose collation would merge distinct events (`unkeyed/unkey#4091`).
pub async fn ids_that_differ_by_case_or_trailing_space_are_different_rows<F: StoreFixture>(kind: F::Kind) {
    let names = ["order:42", "Order:42", "\u{d6}rder:42", "order:42 "];
    let fixture = with_rows::<F>(kind, names.map(NewRow::new)).await;
    let store = fixture.store();

    let claimed = claim(&store, 10).await;
    assert_eq!(claimed.claims.len(), 4);
    let one = claimed.claims.into_iter().find(|claim| claim.event().id.as_str() == "order:42 ");
    settle(&store, vec![sent(one.expect("the id with the trailing space was claimed"))]).await;

    for id in names {
        if id == "order:42 " {
            assert_sent(&fixture, id).await;
        } else {
            assert_eq!(row(&fixture, id).await.status, "SENDING", "row {id:?}");
        }
    }
}

pub async fn headers_and_names_come_with_the_event<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let full = fixture.capabilities().full_table;
    let headers = full.then(|| r#"{"traceparent":"00-ab-cd-01","n":1}"#.to_owned());
    insert_all(&fixture, [NewRow { headers, aggregate_id: 9_007_199_254_740_993, ..NewRow::new("event") }])
        .await;

    let event = claimed_event(&fixture).await;

    assert_eq!(event.event_type, "OrderPaid");
    assert_eq!(event.aggregate.id.as_deref(), Some("9007199254740993"));
    assert!(event.created_at_micros.is_some_and(|micros| micros > 0));
    let trace = event.headers.iter().find(|(name, _)| name == "traceparent");
    assert_eq!(trace.map(|(_, value)| value.as_str()), full.then_some("00-ab-cd-01"));
}
