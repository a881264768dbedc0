//! An event type without a subscriber is set aside after a minute, and rejoins the order with its first success.

use consign_core::relay::{DeadHead, RelaySettings};
use consign_core::settle::Transition;
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};

use crate::harness::{Harness, confirmed, routes, row, seconds, unroutable};

/// The destinations `a` and `b` get the types of the same names.
fn new_relay() -> Harness {
    let routes = routes(&["a", "b"]).with_separate_orders(Vec::new());
    Harness::with_routes(RelaySettings::ordered(DeadHead::Block), &routes)
}

fn fail(harness: &mut Harness, event_type: &str) -> Transition {
    harness.publish_one(row(event_type, event_type).attempt(9), unroutable())
}

/// Lets time pass, and returns the types that are set aside then.
fn set_aside_after(harness: &mut Harness, span: u64) -> String {
    harness.pass(seconds(span));
    harness.claimed([]);
    harness.relay.routes().set_aside_types().join(" ")
}

#[test]
fn a_type_is_set_aside_a_minute_after_its_first_failure() {
    let mut harness = new_relay();
    fail(&mut harness, "a");
    assert_eq!(set_aside_after(&mut harness, 50), "");
    fail(&mut harness, "a");

    assert_eq!(set_aside_after(&mut harness, 11), "a");
}

#[test]
fn a_type_that_succeeds_between_its_failures_is_not_set_aside() {
    let mut harness = new_relay();
    fail(&mut harness, "a");
    harness.publish_one(row("other", "a"), confirmed());

    assert_eq!(set_aside_after(&mut harness, 70), "");
}

#[test]
fn after_the_success_of_one_type_the_others_hold_back_again_until_they_fail() {
    let mut harness = new_relay();
    fail(&mut harness, "a");
    fail(&mut harness, "b");
    assert_eq!(set_aside_after(&mut harness, 61), "a b");

    harness.publish_one(row("a", "a"), confirmed());

    assert_eq!(set_aside_after(&mut harness, 1), "");
    fail(&mut harness, "b");
    assert_eq!(set_aside_after(&mut harness, 0), "b");
}

#[test]
fn the_backoff_of_an_unbound_type_stays_short() {
    let mut harness = new_relay();
    fail(&mut harness, "a");
    harness.pass(seconds(1));

    let Transition::Retry { delay, .. } = fail(&mut harness, "a") else { panic!("the event is retried") };

    assert_eq!(delay, seconds(10));
}

#[test]
fn another_relay_continues_the_minute() {
    let mut first = new_relay();
    fail(&mut first, "a");
    let notes = first.exchange(Vec::new());
    let scope = notes
        .iter()
        .map(SystemicFailureNote::scope)
        .find(|scope| scope.contains("unbound"))
        .unwrap()
        .to_owned();
    let mut second = new_relay();

    second.exchange(vec![SystemicFailure { scope, since: seconds(55), ..SystemicFailure::default() }]);

    assert_eq!(set_aside_after(&mut second, 0), "");
    assert_eq!(set_aside_after(&mut second, 6), "a");
}
