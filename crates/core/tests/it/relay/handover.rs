//! Relays with different routes on one outbox.

use consign_core::relay::Input;
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};

use crate::harness::{Harness, millis, row, seconds};

/// An entry that was created `since` seconds ago and expires in `left` seconds.
fn entry(scope: &str, since: u64, left: u64) -> SystemicFailure {
    SystemicFailure {
        scope: scope.into(),
        since: seconds(since),
        paused: Some(seconds(left)),
        ..SystemicFailure::default()
    }
}

fn scopes(notes: &[SystemicFailureNote]) -> Vec<&str> {
    notes.iter().map(SystemicFailureNote::scope).collect()
}

/// A relay that shares systemic failures and has a route only for the event type `a`.
fn relay() -> Harness {
    let mut harness = Harness::with_defaults();
    harness.exchange(Vec::new());
    harness
}

#[test]
fn a_missing_route_is_requested_until_the_request_is_written() {
    let mut harness = relay();
    harness.claimed([row("first", "new"), row("second", "new")]);

    assert_eq!(scopes(&harness.shares[0]), ["~wanted: event type new"]);
    harness.alone();
    assert_eq!(scopes(&harness.exchange(Vec::new())), ["~wanted: event type new"]);
    assert!(harness.exchange(Vec::new()).is_empty());
}

#[test]
fn a_relay_offers_the_requested_routes_that_it_has_while_it_is_healthy() {
    let wanted = ["event type a", "event type new", "destination a", "destination new"];
    let requests = || wanted.map(|route| entry(&format!("~wanted: {route}"), 1, 500)).to_vec();
    let mut harness = relay();

    harness.exchange(requests());
    let offers = harness.exchange(requests());
    assert_eq!(scopes(&offers), ["~offered: event type a", "~offered: destination a"]);

    harness.unavailable("a");
    assert!(harness.exchange(requests()).is_empty());
}

#[test]
fn an_expired_or_implausibly_long_offer_stops_no_relay() {
    let expired = vec![entry("~wanted: event type new", 30, 500), entry("~offered: event type new", 30, 0)];
    let too_long = vec![entry("~offered: event type new", 0, 3_600)];
    for (case, entries) in [("an unanswered request", expired), ("a database clock set back", too_long)] {
        let mut harness = relay();

        harness.exchange(entries);

        assert_eq!(harness.relay.standing_by_for(), None, "{case}");
    }
}

#[test]
fn a_relay_claims_nothing_until_the_offer_of_a_route_that_it_lacks_expires() {
    let mut harness = relay();
    harness.exchange(vec![entry("~offered: event type new", 0, 4)]);
    harness.claimed([]);

    harness.feed(Input::Wakeup);
    harness.pass(millis(3_999));
    assert_eq!((harness.relay.standing_by_for(), harness.claims.len()), (Some("event type new"), 0));

    harness.pass(millis(1));
    assert_eq!((harness.relay.standing_by_for(), harness.claims.len()), (None, 1));
}

#[test]
fn relays_that_each_lack_a_route_take_turns() {
    let mut harness = relay();

    let turns = [0, 4, 5, 9, 10].map(|since| {
        harness
            .exchange(vec![entry("~offered: event type a", since, 4), entry("~offered: event type b", 0, 4)]);
        harness.relay.standing_by_for().is_some()
    });

    assert_eq!(turns, [false, false, true, true, false]);
}
