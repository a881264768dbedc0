//! A row whose lease expired twice is a suspected poison message, and is published to a broker alone.

use consign_core::ports::PublishMode;
use consign_core::relay::{Input, RelaySettings};
use consign_core::route::{DestinationName, Limits};
use consign_core::settle::{Settled, Transition};

use crate::harness::{Harness, confirmed, refused, routes, row, seconds, timed_out};

#[test]
fn a_twice_swept_row_is_published_alone_in_quarantine() {
    let mut harness = Harness::with_defaults();

    harness.claimed([row("killer", "a").swept_twice()]);

    assert_eq!(harness.in_flight_ids(), ["killer"]);
    assert_eq!(harness.mode("killer"), PublishMode::Quarantine);
}

#[test]
fn a_twice_swept_row_waits_until_no_other_row_is_held() {
    let mut harness = Harness::with_defaults();
    harness.claimed_of_more([row("e", "a")]);

    harness.claimed([row("killer", "a").swept_twice()]);
    assert_eq!(harness.in_flight_ids(), ["e"]);
    assert_eq!(harness.relay.held(), 2, "the waiting row counts as held");

    harness.complete("e", confirmed());
    assert!(harness.in_flight.is_empty(), "an unsettled row would still be lost in a crash");

    harness.pass(seconds(1));
    harness.settled(Settled::Applied);
    assert_eq!(harness.in_flight_ids(), ["killer"]);
}

#[test]
fn nothing_is_claimed_while_a_twice_swept_row_is_held() {
    let mut harness = Harness::new(RelaySettings::default(), &["a", "b"]);
    harness.claimed_of_more([row("e", "a")]);
    harness.claimed_of_more([row("killer", "a").swept_twice()]);
    harness.pass(seconds(1));
    assert!(harness.claims.is_empty(), "nothing is claimed while the row waits");

    harness.complete("e", confirmed());
    harness.settle_all();
    assert_eq!(harness.in_flight_ids(), ["killer"]);
    harness.pass(seconds(10));
    assert!(harness.claims.is_empty(), "nothing is claimed while the row is in flight");

    harness.complete("killer", confirmed());
    assert_eq!(harness.claims.len(), 1);
}

/// Returns a relay with the broker `a` and the HTTP destination `api`.
fn with_http() -> Harness {
    let mut harness = Harness::new(RelaySettings::default(), &["a", "api"]);
    let limits = Limits { window: 8, deadline: seconds(600) };
    let routes = routes(&["a", "api"]).with_limits(DestinationName::new("api"), limits);
    harness.feed(Input::Reconfigure(Box::default(), routes));
    // The pending claim was made for two brokers.
    harness.claimed([]);
    harness
}

#[test]
fn a_twice_swept_row_waits_for_no_http_call() {
    for destination in ["a", "api"] {
        let mut harness = with_http();
        harness.claimed([row("long", "api")]);

        harness.claimed([row("killer", destination).swept_twice()]);

        assert_eq!(harness.in_flight_ids(), ["long", "killer"]);
    }
}

#[test]
fn claims_leave_out_other_suspects_until_the_result_of_a_suspects_call_is_written() {
    let leaves_suspects = |harness: &mut Harness| {
        harness.wait_for_claim();
        harness.claims[0].quotas.as_ref().unwrap().leaves_suspects()
    };
    let mut harness = with_http();
    harness.claimed([row("killer", "api").swept_twice()]);
    assert!(leaves_suspects(&mut harness));

    harness.claimed([row("healthy", "api")]);
    assert_eq!(harness.in_flight_ids(), ["killer", "healthy"]);
    harness.complete("killer", confirmed());
    assert!(leaves_suspects(&mut harness), "a crash would still be blamed on the row");

    harness.settle_all();
    harness.claimed([]);
    assert!(!leaves_suspects(&mut harness));
}

/// If a store returns two such rows, the second must not be stuck until its lease expires.
#[test]
fn a_second_twice_swept_row_is_given_back() {
    let mut harness = Harness::with_defaults();

    harness.claimed([row("first", "a").swept_twice(), row("second", "a").swept_twice()]);

    let settled = harness.settle_all();
    assert!(matches!(&settled[..], [(id, Transition::Release { .. })] if id == "second"), "{settled:?}");
    assert_eq!(harness.in_flight_ids(), ["first"]);
}

#[test]
fn a_twice_swept_row_that_waited_out_its_lease_is_given_back() {
    let mut harness = Harness::with_defaults();
    harness.claimed_of_more([row("slow", "a")]);
    harness.claimed([row("killer", "a").swept_twice()]);

    harness.pass(seconds(26));
    harness.complete("slow", timed_out());
    let settled = harness.settle_all();

    assert!(harness.in_flight.is_empty());
    assert_eq!(settled.len(), 2, "{settled:?}");
    assert!(matches!(&settled[1], (id, Transition::Release { .. }) if id == "killer"), "{settled:?}");
}

#[test]
fn a_twice_swept_row_for_an_unavailable_destination_is_given_back() {
    let mut harness = Harness::new(RelaySettings::default(), &["a", "b"]);
    harness.unavailable("a");

    harness.claimed([row("killer", "a").swept_twice()]);

    assert!(matches!(harness.settle_one(), Transition::Release { .. }));
    assert!(harness.in_flight.is_empty());
}

#[test]
fn a_twice_swept_row_can_be_the_probe_of_an_open_breaker() {
    let mut harness = Harness::with_defaults();
    harness.open_breaker(&refused());

    harness.claimed([row("killer", "a").swept_twice()]);
    assert_eq!(harness.in_flight_ids(), ["killer"]);
    harness.complete("killer", refused());
    harness.settle_all();

    assert!(harness.wait_for_claim() >= seconds(1), "the failed probe opened the breaker again");
}
