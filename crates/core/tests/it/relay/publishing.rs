//! When publishes start, and how the lease limits their deadlines.

use consign_core::ports::{Claimed, PublishMode};
use consign_core::relay::{Input, RelaySettings};
use consign_core::settle::Transition;

use crate::harness::{Harness, confirmed, down, event, millis, refused, row, rows, seconds, timed_out};

#[test]
fn a_claimed_row_is_published_at_once_with_the_whole_deadline() {
    let mut harness = Harness::with_defaults();

    harness.claimed([row("e", "a")]);

    let entry = &harness.in_flight[0];
    assert_eq!(entry.mode, PublishMode::Window);
    assert_eq!(entry.publish.deadline, harness.now.plus(seconds(15)));
    assert_eq!((entry.publish.route.destination.as_str(), entry.publish.route.key.as_str()), ("a", "a"));
}

#[test]
fn the_lease_counts_from_before_the_claim_was_sent() {
    let mut harness = Harness::with_defaults();
    let asked = harness.now;

    harness.pass(seconds(12));
    harness.claimed([row("e", "a")]);

    let latest = asked.plus(seconds(30 - 5));
    assert_eq!(harness.in_flight[0].publish.deadline, latest);
}

#[test]
fn a_row_with_less_than_the_margin_left_is_released_and_its_attempt_given_back() {
    for spent in [millis(24_501), seconds(25), seconds(29), seconds(30), seconds(300)] {
        let mut harness = Harness::with_defaults();
        harness.pass(spent);

        harness.claimed([row("late", "a")]);

        assert!(harness.in_flight.is_empty(), "published after {spent:?}");
        assert!(matches!(harness.settle_one(), Transition::Release { .. }), "after {spent:?}");
    }
}

#[test]
fn every_deadline_ends_before_the_lease_less_the_margin() {
    for spent in (0..=24_500).step_by(250) {
        let mut harness = Harness::with_defaults();
        let asked = harness.now;
        harness.pass(millis(spent));

        harness.claimed([row("e", "a")]);

        let deadline = harness.in_flight[0].publish.deadline;
        assert!(deadline <= asked.plus(seconds(25)), "after {spent} ms");
        assert!(deadline >= harness.now.plus(millis(500)), "after {spent} ms");
    }
}

/// A relay that resumes after SIGSTOP finds that its leases have expired.
#[test]
fn rows_that_waited_through_a_pause_longer_than_their_lease_are_not_published() {
    let mut harness = Harness::with_window(1);
    harness.claimed(rows("e", 3, "a"));
    assert_eq!(harness.in_flight_ids(), ["e0"]);

    harness.now = harness.now.plus(seconds(90));
    harness.complete("e0", confirmed());

    assert!(harness.in_flight.is_empty());
    let settled = harness.settle_all();
    assert!(matches!(settled[0], (ref id, Transition::Sent(_)) if id == "e0"), "{settled:?}");
    assert!(settled[1..].iter().all(|(_, to)| matches!(to, Transition::Release { .. })), "{settled:?}");
    assert_eq!(settled.len(), 3);
}

#[test]
fn the_window_bounds_the_publishes_in_flight_per_destination() {
    let settings = RelaySettings { window: 2, ..RelaySettings::default() };
    let mut harness = Harness::new(settings, &["a", "b"]);

    harness.claimed([rows("a", 5, "a"), rows("b", 1, "b")].concat());
    assert_eq!(harness.in_flight_ids(), ["a0", "a1", "b0"]);

    harness.complete("a1", confirmed());
    assert_eq!(harness.in_flight_ids(), ["a0", "b0", "a2"]);
}

#[test]
fn the_window_bounds_the_bytes_in_flight_per_destination() {
    let settings = RelaySettings { window_bytes: 10_000, ..RelaySettings::default() };
    let mut harness = Harness::new(settings, &["a"]);

    harness.claimed((0..3).map(|number| row(format!("e{number}"), "a").payload(6_000)));
    assert_eq!(harness.in_flight_ids(), ["e0"]);

    harness.complete("e0", confirmed());
    assert_eq!(harness.in_flight_ids(), ["e1"]);
}

#[test]
fn a_row_that_exactly_fills_the_window_is_published() {
    let weight = event("e0", "a", 5_000).weight();
    for (window_bytes, in_flight_ids) in [(2 * weight, 2), (2 * weight - 1, 1)] {
        let mut harness = Harness::new(RelaySettings { window_bytes, ..RelaySettings::default() }, &["a"]);

        harness.claimed((0..3).map(|number| row(format!("e{number}"), "a").payload(5_000)));

        assert_eq!(harness.in_flight.len(), in_flight_ids, "{window_bytes} bytes");
    }
}

#[test]
fn rows_of_one_destination_are_published_in_claim_order() {
    let mut harness = Harness::with_window(1);
    harness.claimed(rows("e", 4, "a"));
    let mut order = Vec::new();

    while let Some(entry) = harness.in_flight.first() {
        let event = entry.event().to_owned();
        harness.complete(&event, confirmed());
        order.push(event);
    }

    assert_eq!(order, ["e0", "e1", "e2", "e3"]);
}

#[test]
fn a_late_outcome_of_an_old_publish_settles_nothing() {
    let mut harness = Harness::with_defaults();
    harness.claimed([row("e", "a")]);
    let old = harness.take_in_flight("e");
    harness.feed(Input::Outcome(old.id, timed_out()));
    harness.settle_all();
    harness.claimed([row("e", "a").attempt(2)]);
    assert_ne!(harness.in_flight[0].id, old.id);

    harness.feed(Input::Outcome(old.id, confirmed()));

    assert_eq!(harness.in_flight_ids(), ["e"], "the second attempt is still in flight");
    assert!(harness.settle_all().is_empty());
    assert_eq!(harness.relay.totals().late_outcomes, 1);
}

#[test]
fn a_failing_store_does_not_keep_claimed_rows_from_being_published() {
    let mut harness = Harness::with_window(1);
    harness.claimed(rows("e", 2, "a"));
    harness.complete("e0", confirmed());
    harness.pass(millis(5));
    harness.settle_failed(down());

    assert_eq!(harness.in_flight_ids(), ["e1"]);
}

#[test]
fn totals_count_what_happened() {
    let mut harness = Harness::publishing(3);
    harness.complete("e0", confirmed());
    harness.complete("e1", refused());
    harness.complete("e2", timed_out());
    harness.settle_all();

    let totals = harness.relay.totals();

    assert_eq!((totals.claimed, totals.published, totals.sent), (3, 3, 1));
    assert_eq!((totals.refused, totals.unknown, totals.released + totals.retried), (1, 1, 2));
    harness.feed(Input::Claimed(Claimed::default()));
}
