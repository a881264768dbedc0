//! Graceful shutdown of the relay engine.

use consign_core::ports::Claimed;
use consign_core::relay::{DeadHead, Input, RelaySettings};
use consign_core::settle::Transition;

use crate::harness::{Harness, Row, channel_closed, confirmed, down, rejected, row, rows, seconds};

/// A relay with no pending claim or sweep.
fn resting(settings: RelaySettings) -> Harness {
    let mut harness = Harness::new(settings, &["a"]);
    harness.swept(0);
    harness
}

/// A relay that has claimed `rows` and then begun to drain.
fn draining(settings: RelaySettings, rows: impl IntoIterator<Item = Row>) -> Harness {
    let mut harness = resting(settings);
    harness.claimed(rows);
    harness.feed(Input::Drain);
    harness
}

fn deadline(drain_seconds: u64) -> RelaySettings {
    RelaySettings { drain: seconds(drain_seconds), ..RelaySettings::default() }
}

fn released(settled: &[(String, Transition)]) -> Vec<&str> {
    settled
        .iter()
        .filter(|(_, to)| matches!(to, Transition::Release { delay, .. } if delay.is_zero()))
        .map(|(id, _)| id.as_str())
        .collect()
}

#[test]
fn a_drain_releases_queued_rows_and_stops_when_all_publishes_are_settled() {
    let mut harness = draining(RelaySettings { window: 1, ..RelaySettings::default() }, rows("e", 3, "a"));
    assert_eq!(released(&harness.settle_all()), ["e1", "e2"]);
    assert_eq!((harness.stops, harness.in_flight_ids()), (0, vec!["e0"]));

    harness.complete("e0", confirmed());
    assert_eq!(harness.stops, 0);
    assert!(matches!(harness.settle_one(), Transition::Sent(_)));
    assert_eq!(harness.stops, 1);
}

#[test]
fn a_drain_claims_and_sweeps_nothing_more() {
    let mut harness = resting(RelaySettings::default());
    harness.claimed_of_more([row("e", "a")]);
    harness.claimed([]);

    harness.feed(Input::Drain);
    harness.feed(Input::Wakeup);
    harness.pass(seconds(10));

    assert!(harness.claims.is_empty() && harness.sweeps.is_empty());
}

#[test]
fn rows_of_a_claim_that_was_open_when_the_drain_began_are_released() {
    let mut harness = resting(RelaySettings::default());
    assert_eq!(harness.claims.len(), 1);
    harness.feed(Input::Drain);
    assert_eq!(harness.stops, 0, "the claim may still bring rows");

    harness.claimed([row("e", "a"), row("killer", "a").swept_twice()]);

    assert_eq!(released(&harness.settle_all()), ["e", "killer"]);
    assert!(harness.in_flight.is_empty());
    assert_eq!(harness.stops, 1);
}

#[test]
fn a_drain_waits_for_an_open_sweep() {
    let mut harness = Harness::with_defaults();
    harness.claimed([]);

    harness.feed(Input::Drain);
    assert_eq!(harness.stops, 0);

    harness.swept(0);
    assert_eq!(harness.stops, 1);
}

#[test]
fn what_is_in_flight_at_the_deadline_is_abandoned_and_given_back() {
    let mut harness = draining(deadline(3), rows("e", 2, "a"));

    harness.pass(seconds(2));
    assert!(harness.settles.is_empty());

    harness.pass(seconds(1));
    assert_eq!(released(&harness.settling()), ["e0", "e1"]);
    harness.settle_all();
    assert_eq!(harness.stops, 1);
}

#[test]
fn an_outcome_after_the_deadline_settles_nothing() {
    let mut harness = draining(deadline(3), [row("e", "a")]);
    harness.pass(seconds(3));

    harness.complete("e", confirmed());

    assert_eq!(released(&harness.settle_all()), ["e"]);
    assert_eq!((harness.relay.totals().late_outcomes, harness.stops), (1, 1));
}

#[test]
fn a_channel_that_closes_during_the_drain_quarantines_nothing() {
    let mut harness = draining(RelaySettings::default(), rows("e", 2, "a"));

    harness.complete_all("e", 0..2, &channel_closed());

    assert!(harness.in_flight.is_empty());
    let settled = harness.settle_all();
    assert!(settled.iter().all(|(_, to)| matches!(to, Transition::Release { .. })), "{settled:?}");
    assert_eq!((settled.len(), harness.stops), (2, 1));
}

#[test]
fn suspects_and_twice_swept_rows_are_released_by_a_drain() {
    let mut harness = resting(RelaySettings::default());
    harness.claimed_of_more(rows("e", 3, "a"));
    harness.claimed([row("killer", "a").swept_twice()]);
    harness.close_channel(3);
    assert_eq!(harness.in_flight_ids(), ["e0"]);

    harness.feed(Input::Drain);

    assert_eq!(released(&harness.settle_all()), ["e1", "e2", "killer"]);
    harness.complete("e0", confirmed());
    harness.settle_all();
    assert_eq!(harness.stops, 1);
}

#[test]
fn a_drain_against_a_failing_store_gives_up_after_a_last_try_at_the_deadline() {
    let mut harness = draining(deadline(6), [row("e", "a")]);
    let began = harness.now;
    harness.complete("e", confirmed());

    harness.settle_failed(down());
    while harness.now < began.plus(seconds(6)) {
        assert_eq!(harness.stops, 0);
        harness.pass_to_timer();
        if !harness.settles.is_empty() && harness.now < began.plus(seconds(6)) {
            harness.settle_failed(down());
        }
    }

    assert_eq!(harness.settling().len(), 1, "the last try goes out at the deadline");
    assert_eq!(harness.now, began.plus(seconds(6)));
    harness.settle_failed(down());

    assert_eq!(harness.stops, 1);
    assert_eq!(harness.relay.next_timer(), None);
}

/// A release that was never attempted must not be dropped together with an older failed settle.
#[test]
fn a_settle_that_fails_past_the_deadline_takes_no_other_with_it() {
    let mut harness = draining(deadline(3), rows("e", 2, "a"));
    harness.complete("e0", confirmed());
    harness.pass(RelaySettings::default().settle_linger);
    assert_eq!(harness.settling().len(), 1);

    harness.pass(seconds(3));
    harness.settle_failed(down());

    assert_eq!(harness.stops, 0);
    assert_eq!(released(&harness.settle_all()), ["e1"]);
    assert_eq!(harness.stops, 1);
}

#[test]
fn an_idle_relay_stops_at_once_and_ignores_everything_after_the_stop() {
    let mut harness = draining(RelaySettings::default(), []);
    assert_eq!((harness.stops, harness.relay.next_timer()), (1, None));

    harness.feed(Input::Drain);
    harness.feed(Input::Wakeup);
    harness.accepting("a");
    harness.unavailable("a");
    harness.feed(Input::Timer);

    assert_eq!(harness.stops, 1);
}

#[test]
fn a_second_drain_does_not_lengthen_the_first() {
    let mut harness = draining(deadline(3), [row("e", "a")]);
    harness.pass(seconds(2));
    harness.feed(Input::Drain);

    harness.pass(seconds(1));

    assert_eq!(harness.settling().len(), 1);
    harness.feed(Input::Claimed(Claimed::default()));
}

#[test]
fn a_row_that_becomes_free_during_a_drain_is_left_to_the_next_relay() {
    let mut harness = resting(RelaySettings::ordered(DeadHead::Skip));
    let first = harness.suspected(row("first", "a").of("order"));
    harness.claimed([first, row("second", "a").of("order")]);
    harness.feed(Input::Drain);

    harness.complete("first", rejected("too large"));

    let settled = harness.settle_all();
    assert!(
        settled.iter().any(|(id, to)| id == "first" && matches!(to, Transition::Dead { .. })),
        "{settled:?}"
    );
    assert_eq!(released(&settled), ["second"]);
    assert!(harness.in_flight.is_empty());
}

#[test]
fn a_late_row_without_a_route_does_not_keep_a_relay_from_stopping() {
    let mut harness = resting(deadline(3));
    harness.claimed_of_more([row("e", "a")]);
    harness.complete("e", confirmed());
    harness.feed(Input::Drain);
    harness.pass(seconds(2));
    assert_eq!((harness.claims.len(), harness.settles.len()), (1, 1));

    harness.claimed([row("unrouted", "nowhere")]);
    harness.pass(seconds(1));
    harness.settle_failed(down());

    assert_eq!(harness.settling()[0].0, "unrouted");
    harness.settle_failed(down());
    assert_eq!(harness.stops, 1);
}
