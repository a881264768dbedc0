//! An event type without a subscriber is set aside after a minute, and rejoins the order with its first success.

use consign_core::relay::{DeadHead, RelaySettings};
use consign_core::route::{DestinationName, RouteTable};
use consign_core::settle::Transition;
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};

use crate::harness::{Harness, confirmed, row, rule, seconds, unroutable};

/// The broker `main` gets all types.
fn new_relay() -> Harness {
    let routes = RouteTable::new(vec![rule("*", "main", "{event_type}")], vec![DestinationName::new("main")]);
    Harness::with_routes(RelaySettings::ordered(DeadHead::Block), &routes.with_separate_orders(Vec::new()))
}

/// Lets these types fail before and after another type succeeds.
fn fail_beside_success(harness: &mut Harness, types: &[&str]) {
    for event_type in types {
        fail(harness, event_type);
    }
    harness.pass(seconds(1));
    harness.publish_one(row("bound", "bound"), confirmed());
    for event_type in types {
        fail(harness, event_type);
    }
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
    fail_beside_success(&mut harness, &["a", "b"]);
    assert_eq!(set_aside_after(&mut harness, 61), "a b");

    harness.publish_one(row("a", "a"), confirmed());

    assert_eq!(set_aside_after(&mut harness, 1), "");
    fail(&mut harness, "b");
    assert_eq!(set_aside_after(&mut harness, 0), "b");
}

#[test]
fn no_type_stays_set_aside_while_several_fail_and_nothing_succeeds() {
    let mut harness = new_relay();
    fail(&mut harness, "a");
    assert_eq!(set_aside_after(&mut harness, 61), "a");

    fail(&mut harness, "b");

    assert_eq!(set_aside_after(&mut harness, 0), "");
    assert_eq!(set_aside_after(&mut harness, 600), "");
}

#[test]
fn a_type_that_fails_beside_successes_stays_set_aside_in_an_outage_of_all_types() {
    let mut harness = new_relay();
    fail_beside_success(&mut harness, &["a"]);

    fail(&mut harness, "b");
    fail(&mut harness, "c");

    assert_eq!(set_aside_after(&mut harness, 61), "a");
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
fn another_relay_continues_the_minute_and_knows_of_the_successes() {
    let mut first = new_relay();
    fail_beside_success(&mut first, &["a", "b"]);
    let notes = first.exchange(Vec::new());
    let entry = |note: &SystemicFailureNote| SystemicFailure {
        scope: note.scope().into(),
        since: seconds(55),
        ..SystemicFailure::default()
    };
    let mut second = new_relay();

    second.exchange(notes.iter().filter(|note| note.scope().contains("unbound")).map(entry).collect());

    assert_eq!(set_aside_after(&mut second, 0), "");
    assert_eq!(set_aside_after(&mut second, 6), "a b");
}
