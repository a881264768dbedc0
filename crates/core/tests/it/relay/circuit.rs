//! A destination's circuit breaker and readiness.

use std::time::Duration;

use consign_core::outcome::Outcome;
use consign_core::relay::{RelaySettings, Report};
use consign_core::settle::Transition;

use crate::harness::{
    Harness, channel_closed, confirmed, millis, refused, release_delay, row, rows, seconds, timed_out,
    unroutable,
};

/// A relay whose breaker for `a` is open.
fn with_open_breaker(destinations: &[&str]) -> Harness {
    let mut harness = Harness::new(RelaySettings::default(), destinations);
    harness.open_breaker(&refused());
    harness
}

fn probe(harness: &mut Harness, outcome: Outcome) {
    harness.claimed_of_more([row("probe", "a")]);
    harness.complete("probe", outcome);
    harness.settle_all();
}

#[test]
fn claims_pause_while_the_only_destination_is_unavailable_and_resume_when_it_accepts() {
    let mut harness = Harness::with_defaults();
    harness.unavailable("a");
    harness.claimed([]);

    harness.pass(Duration::from_hours(1));
    assert!(harness.claims.is_empty());
    assert!(matches!(harness.reports.as_slice(), [Report::Unavailable(..)]));

    harness.accepting("a");
    assert_eq!(harness.claims.len(), 1);
    assert_eq!(harness.claim_request().limit, 500);
}

#[test]
fn rows_that_wait_for_a_destination_that_becomes_unavailable_are_released() {
    let mut harness = Harness::with_window(1);
    harness.claimed(rows("e", 3, "a"));

    harness.unavailable("a");

    let settled = harness.settle_all();
    assert_eq!(settled.len(), 2, "{settled:?}");
    assert!(settled.iter().all(|(_, to)| matches!(to, Transition::Release { .. })), "{settled:?}");
    assert_eq!(harness.in_flight_ids(), ["e0"]);
}

#[test]
fn a_row_for_an_unavailable_destination_comes_back_within_seconds() {
    let mut harness = Harness::new(RelaySettings::default(), &["a", "b"]);
    harness.unavailable("a");
    harness.pass(Duration::from_hours(1));

    assert_eq!(returns_after(&mut harness, "e"), seconds(5));
}

#[test]
fn other_destinations_flow_while_one_is_unavailable_or_its_breaker_is_open() {
    let mut unavailable = Harness::new(RelaySettings::default(), &["a", "b"]);
    unavailable.unavailable("a");
    for (case, mut harness) in [("unavailable", unavailable), ("open", with_open_breaker(&["a", "b"]))] {
        harness.claimed_of_more([row("stuck", "a"), row("free", "b")]);

        assert_eq!(harness.in_flight_ids(), ["free"], "{case}");
        assert_eq!(harness.claim_request().limit, 500, "{case}");
    }
}

#[test]
fn the_breaker_opens_after_five_failures_in_a_row() {
    let mut harness = Harness::publishing(6);

    harness.complete_all("e", 0..4, &refused());
    assert!(harness.reports.is_empty());

    harness.complete("e4", timed_out());
    assert!(matches!(harness.reports.as_slice(), [Report::CircuitOpened(name, _)] if name.as_str() == "a"));
}

#[test]
fn an_answer_in_between_keeps_the_breaker_closed() {
    let mut harness = Harness::publishing(9);

    for number in 0..9 {
        let outcome = if number == 4 { confirmed() } else { refused() };
        harness.complete(&format!("e{number}"), outcome);
    }

    assert!(harness.reports.is_empty(), "{:?}", harness.reports);
}

#[test]
fn retry_after_opens_the_breaker_at_once() {
    let asked = Outcome::Refused { reason: "429".into(), retry_after: Some(seconds(40)) };
    let mut harness = Harness::with_defaults();
    harness.claimed_of_more([row("e", "a")]);
    harness.complete("e", asked);
    harness.settle_all();
    let delay = returns_after(&mut harness, "next");
    assert!(delay > seconds(39), "the row should wait for Retry-After, not {delay:?}");

    harness.pass(seconds(39));
    assert!(harness.claims.is_empty());

    harness.pass(seconds(1));
    assert_eq!(harness.claim_request().limit, 1);
}

/// An earlier `Retry-After` must not delay a row that is released because of a disconnect.
#[test]
fn a_row_does_not_wait_an_hour_because_others_were_asked_to() {
    let hour = Duration::from_hours(1);
    let asked = Outcome::Refused { reason: "503".into(), retry_after: Some(hour) };
    let mut harness = Harness::new(RelaySettings::default(), &["a", "b"]);
    harness.publish_one(row("asked", "a"), asked);
    assert!(returns_after(&mut harness, "while asked") > Duration::from_mins(59));

    harness.unavailable("a");

    assert!(returns_after(&mut harness, "while away") <= seconds(5));
}

fn returns_after(harness: &mut Harness, id: &str) -> Duration {
    harness.claimed([row(id, "a")]);
    release_delay(&harness.settle_one())
}

#[test]
fn an_open_breaker_stops_claims_until_its_pause_is_over() {
    let mut harness = with_open_breaker(&["a"]);

    // Opening the breaker has already taken the linger time.
    harness.pass(millis(499).saturating_sub(RelaySettings::default().settle_linger));
    assert!(harness.claims.is_empty());

    harness.pass(millis(501));
    assert_eq!(harness.claims.len(), 1);
}

#[test]
fn a_probe_is_exactly_one_event() {
    let mut harness = with_open_breaker(&["a"]);

    harness.wait_for_claim();
    assert_eq!(harness.claims[0].limit, 1);
    harness.claimed(rows("e", 3, "a"));

    assert_eq!(harness.in_flight_ids(), ["e0"]);
    assert_eq!(harness.settle_all().len(), 2, "the other rows are released");
    harness.pass(seconds(14));
    assert!(harness.claims.is_empty(), "nothing is claimed while the probe is in flight");
}

/// Rows for an unavailable destination may come before the first row for the destination that needs a probe.
#[test]
fn a_probe_does_not_wait_behind_the_backlog_of_another_destination() {
    let mut harness = with_open_breaker(&["a", "b"]);
    harness.unavailable("b");

    harness.wait_for_claim();
    assert_eq!(harness.claims[0].limit, 500);
    harness.claimed_of_more([rows("stuck", 400, "b"), rows("e", 100, "a")].concat());

    assert_eq!(harness.in_flight_ids(), ["e0"], "only one probe is sent");
    harness.complete("e0", confirmed());
    assert_eq!(harness.claim_request().limit, 500);
}

#[test]
fn a_probe_that_the_broker_answers_closes_the_breaker() {
    for outcome in [confirmed(), unroutable()] {
        let mut harness = with_open_breaker(&["a"]);

        probe(&mut harness, outcome.clone());

        assert_eq!(harness.claim_request().limit, 500, "{outcome:?}");
    }
}

#[test]
fn failed_probes_pause_longer_and_longer_up_to_half_a_minute() {
    let mut harness = with_open_breaker(&["a"]);
    let mut pauses = Vec::new();

    for _ in 0..9 {
        probe(&mut harness, timed_out());
        pauses.push(harness.wait_for_claim());
    }

    assert!(pauses[0] < seconds(2), "{pauses:?}");
    assert!(pauses[8] > seconds(14) && pauses[8] <= seconds(30), "{pauses:?}");
}

#[test]
fn a_destination_that_accepts_again_is_probed_at_once() {
    let mut harness = with_open_breaker(&["a"]);
    harness.unavailable("a");
    assert!(harness.claims.is_empty());

    harness.accepting("a");

    // A reconnect overrides the breaker's remaining delay.
    let request = harness.claims.pop_front().expect("a claim is issued at once");
    assert_eq!(request.limit, 1);
}

/// Rows released during an outage must be due within seconds of its end, however long the breaker stays open.
#[test]
fn an_open_breaker_delays_rows_for_seconds_only() {
    let mut harness = with_open_breaker(&["a", "b"]);
    for _ in 0..8 {
        // Claims continue for the other destination. The probe is due when a row for `a` is published.
        while harness.in_flight.is_empty() {
            harness.claimed([row("probe", "a")]);
            harness.settle_all();
            harness.pass(seconds(1));
            // Answer the pending claim, so that the next one has a full lease.
            harness.claimed([]);
        }
        harness.complete("probe", timed_out());
        harness.settle_all();
    }

    let delay = returns_after(&mut harness, "e");
    assert!(delay <= seconds(5), "{delay:?}");
}

/// A probe that was never sent must not leave the breaker waiting for its outcome.
#[test]
fn a_probe_whose_lease_is_nearly_over_is_replaced() {
    let mut harness = with_open_breaker(&["a"]);
    harness.wait_for_claim();
    harness.pass(seconds(28));
    harness.claimed([row("late", "a")]);
    assert!(harness.in_flight.is_empty());
    harness.settle_all();

    harness.claimed([row("next", "a")]);

    assert_eq!(harness.in_flight_ids(), ["next"]);
}

#[test]
fn a_probe_whose_channel_closed_late_is_replaced() {
    let mut harness = with_open_breaker(&["a"]);
    harness.wait_for_claim();
    harness.pass(seconds(20));
    harness.claimed([row("probe", "a")]);
    harness.pass(seconds(5));
    harness.complete("probe", channel_closed());
    assert!(harness.in_flight.is_empty(), "too little of the lease is left for a retry");
    harness.settle_all();

    harness.claimed([row("next", "a")]);

    assert_eq!(harness.in_flight_ids(), ["next"]);
}

/// The probe becomes due while the quarantine blocks it. The engine's timer must not busy-loop.
#[test]
fn a_breaker_that_opens_beside_a_quarantine_waits_for_its_end() {
    let mut harness = Harness::publishing(6);
    harness.claimed([]);
    harness.complete("e0", channel_closed());
    harness.complete_all("e", 1..6, &timed_out());
    harness.settle_all();

    harness.pass(seconds(10));
    assert!(harness.claims.is_empty());

    harness.complete("e0", confirmed());
    assert_eq!(harness.claim_request().limit, 500);
}

#[test]
fn a_hundred_failures_at_once_open_the_breaker_once() {
    let mut harness = Harness::publishing(100);

    harness.complete_all("e", 0..100, &timed_out());

    assert_eq!(harness.breakers_opened(), 1);
}
