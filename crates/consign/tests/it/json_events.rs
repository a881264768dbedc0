//! Events whose payload is a `Serialize` value.

use std::collections::BTreeMap;

use consign::NewEvent;

#[test]
fn a_value_becomes_the_json_payload() {
    #[derive(serde::Serialize)]
    struct Paid {
        order: u64,
        note: &'static str,
    }

    let event = NewEvent::json("OrderPaid", 42, &Paid { order: u64::MAX, note: "\"é\"" }).unwrap();

    assert_eq!(event, NewEvent::new("OrderPaid", 42, r#"{"order":18446744073709551615,"note":"\"é\""}"#));
}

#[test]
fn a_value_that_json_cannot_represent_is_an_error() {
    let seats = BTreeMap::from([((1, 2), "taken")]);

    assert!(NewEvent::json("SeatsBooked", 42, &seats).is_err());
}
