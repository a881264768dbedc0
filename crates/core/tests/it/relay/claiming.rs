//! When the engine claims, and how much.

use std::time::Duration;

use consign_core::ports::{Claimed, StoreError};
use consign_core::relay::{Input, Relay, RelaySettings, Report};
use consign_core::route::{DestinationName, RouteTable};
use consign_core::settle::{Settled, Transition};

use crate::harness::{Harness, confirmed, down, millis, release_delay, row, rows, rule, seconds};

fn small() -> RelaySettings {
    RelaySettings { batch_rows: 4, window: 2, held_rows: 0, ..RelaySettings::default() }
}

#[test]
fn a_claim_is_bounded_by_rows_and_bytes() {
    let settings = RelaySettings { batch_rows: 7, batch_bytes: 1234, ..RelaySettings::default() };
    let mut harness = Harness::new(settings, &["a"]);

    let request = harness.claim_request();

    assert_eq!((request.limit, request.bytes_max), (7, 1234));
    assert_eq!(request.length, seconds(30));
}

#[test]
fn every_claim_has_a_new_token() {
    let mut harness = Harness::with_defaults();
    let mut tokens = std::collections::BTreeSet::new();

    for _ in 0..50 {
        let request = harness.claim_request();
        tokens.insert(request.token().to_hex());
        harness.feed(Input::Claimed(Claimed::default()));
    }

    assert_eq!(tokens.len(), 50);
}

#[test]
fn nothing_is_claimed_before_a_destination_accepts() {
    let mut harness = Harness::disconnected(RelaySettings::default(), &["a"]);

    harness.pass(seconds(60));
    assert!(harness.claims.is_empty());

    harness.accepting("a");
    assert_eq!(harness.claims.len(), 1);
}

#[test]
fn one_claim_is_open_at_a_time() {
    let mut harness = Harness::with_defaults();
    assert_eq!(harness.claims.len(), 1);

    harness.feed(Input::Wakeup);
    harness.pass(seconds(10));

    assert_eq!(harness.claims.len(), 1);
}

#[test]
fn a_full_batch_is_followed_by_the_next_claim_at_once() {
    let mut harness = Harness::with_defaults();

    harness.claimed_of_more([row("e", "a")]);

    assert_eq!(harness.claims.len(), 1);
}

/// Rows that other relays have locked are due but cannot be claimed, so an immediate retry would busy-loop.
#[test]
fn an_empty_claim_with_more_due_rows_waits_all_the_same() {
    let mut harness = Harness::with_defaults();

    harness.claimed_of_more([]);

    assert!(harness.claims.is_empty());
    harness.pass(millis(50));
    assert_eq!(harness.claims.len(), 1);
}

/// In ordered mode, a long blocked aggregate may come before all other rows and is postponed page by page.
#[test]
fn a_claim_that_only_put_rows_off_is_followed_by_the_next_at_once() {
    let mut harness = idle();
    harness.claim_request();

    harness.feed(Input::Claimed(Claimed { more: true, deferred: 570, ..Claimed::default() }));

    assert_eq!(harness.claims.len(), 1);
}

#[test]
fn idle_polling_slows_down_from_25_milliseconds_to_90() {
    let mut harness = Harness::with_defaults();
    let mut pauses = Vec::new();

    for _ in 0..12 {
        harness.claimed([]);
        pauses.push(harness.wait_for_claim());
        harness.claimed([]);
    }

    assert_eq!(pauses[0], millis(50));
    assert!(pauses.is_sorted(), "{pauses:?}");
    assert_eq!(*pauses.last().unwrap(), millis(90));
}

#[test]
fn a_minimum_poll_interval_above_the_default_maximum_applies() {
    let mut harness = Harness::new(RelaySettings { poll_min: millis(200), ..small() }, &["a"]);

    harness.claimed([]);

    assert_eq!(harness.wait_for_claim(), millis(200));
}

#[test]
fn a_maximum_poll_interval_below_the_default_minimum_applies() {
    let mut harness =
        Harness::new(RelaySettings { poll_max: millis(10), ..RelaySettings::default() }, &["a"]);

    harness.claimed([row("e", "a")]);
    assert_eq!(harness.wait_for_claim(), millis(10));
    harness.claimed([]);
    assert_eq!(harness.wait_for_claim(), millis(10));
}

#[test]
fn a_row_makes_polling_quick_again() {
    let mut harness = idle();

    harness.claimed([row("e", "a")]);

    assert_eq!(harness.wait_for_claim(), millis(25));
}

#[test]
fn a_wake_up_claims_at_once_and_makes_polling_quick_again() {
    let mut harness = idle();
    harness.claimed([]);
    assert!(harness.claims.is_empty());

    harness.feed(Input::Wakeup);

    assert_eq!(harness.claims.len(), 1);
    harness.claimed([]);
    assert_eq!(harness.wait_for_claim(), millis(50));
}

fn idle() -> Harness {
    let mut harness = Harness::with_defaults();
    for _ in 0..12 {
        harness.claimed([]);
    }
    harness.wait_for_claim();
    harness
}

#[test]
fn claims_stop_at_capacity_and_resume_when_rows_are_settled() {
    let mut harness = Harness::new(small(), &["a"]);
    harness.claimed_of_more(rows("first", 4, "a"));
    harness.claimed_of_more(rows("second", 4, "a"));

    harness.pass(seconds(5));
    assert!(harness.claims.is_empty());
    assert_eq!(harness.relay.held(), 8);

    for _ in 0..4 {
        let event = harness.in_flight_ids()[0].to_owned();
        harness.complete(&event, confirmed());
    }
    harness.settle_all();
    assert_eq!(harness.relay.held(), 4);
    assert_eq!(harness.claims.len(), 1);
}

#[test]
fn claims_stop_while_another_batch_would_exceed_the_byte_limit() {
    let settings =
        RelaySettings { batch_bytes: 10_000, held_bytes: 25_000, window: 1, ..RelaySettings::default() };
    let mut harness = Harness::new(settings, &["a"]);

    harness.claimed_of_more([row("first", "a").payload(8_000)]);
    harness.claimed_of_more([row("second", "a").payload(8_000)]);

    harness.pass(seconds(5));
    assert!(harness.claims.is_empty());
    harness.complete("first", confirmed());
    assert_eq!(harness.claims.len(), 1);
}

#[test]
fn a_batch_above_the_byte_limit_is_claimed_when_nothing_is_held() {
    let settings = RelaySettings { batch_bytes: 10_000, held_bytes: 5_000, ..RelaySettings::default() };
    let mut harness = Harness::new(settings, &["a"]);

    harness.claimed_of_more([row("e", "a")]);
    assert!(harness.claims.is_empty());

    harness.complete("e", confirmed());
    assert_eq!(harness.claims.len(), 1);
}

#[test]
fn one_row_heavier_than_every_limit_still_flows() {
    let settings = RelaySettings {
        batch_bytes: 1_000,
        held_bytes: 2_000,
        window_bytes: 1_000,
        ..RelaySettings::default()
    };
    let mut harness = Harness::new(settings, &["a"]);

    harness.claimed([row("heavy", "a").payload(1_000_000)]);

    assert_eq!(harness.in_flight_ids(), ["heavy"]);
    harness.pass(seconds(1));
    assert!(harness.claims.is_empty(), "no further rows are claimed");
}

#[test]
fn a_failed_claim_owns_nothing_and_is_repeated_after_a_growing_pause() {
    let mut harness = Harness::with_defaults();
    let mut pauses = Vec::new();

    for _ in 0..10 {
        harness.claim_failed(down());
        pauses.push(harness.wait_for_claim());
    }

    assert!(pauses[0] <= millis(100), "{pauses:?}");
    assert!(pauses[9] >= millis(2500) && pauses[9] <= seconds(5), "{pauses:?}");
    assert_eq!(harness.relay.held(), 0);
    assert!(harness.reports.iter().any(|report| matches!(report, Report::Store("claim", _))));
}

/// A sweep recovers the rows, and the next claim uses a new token.
#[test]
fn a_claim_whose_commit_got_no_answer_owns_nothing() {
    let mut harness = Harness::with_defaults();
    let request = harness.claim_request();
    let lost = request.token().to_hex();

    harness.feed(Input::ClaimFailed(StoreError::CommitUnknown("connection lost".into())));

    assert_eq!(harness.relay.held(), 0);
    assert!(harness.in_flight.is_empty());
    assert_ne!(harness.claim_request().token().to_hex(), lost);
}

#[test]
fn a_wake_up_does_not_hurry_a_failing_store() {
    let mut harness = Harness::with_defaults();
    harness.claim_failed(down());

    harness.feed(Input::Wakeup);

    assert!(harness.claims.is_empty());
}

/// Deadlock victims (MySQL error 1213) retry almost at once.
#[test]
fn a_contended_claim_is_repeated_within_milliseconds() {
    let mut harness = Harness::with_defaults();
    harness.claim_failed(StoreError::Contended("deadlock".into()));

    harness.pass(millis(5));

    assert_eq!(harness.claims.len(), 1);
}

#[test]
fn an_event_without_a_route_waits_and_is_reported() {
    let mut harness = Harness::with_defaults();

    harness.claimed([row("lost", "nowhere").age(seconds(600)), row("found", "a")]);

    assert_eq!(harness.in_flight_ids(), ["found"]);
    assert!(matches!(&harness.reports[..], [Report::NoRoute(id, _)] if id.as_str() == "lost"));
    let Transition::Release { delay, why } = harness.settle_one() else { panic!("expected a release") };
    assert_eq!(delay, seconds(30));
    assert!(why.contains("no route matches event type \"nowhere\""), "{why}");
}

/// During a rolling deployment, another relay may have the route.
#[test]
fn a_young_event_without_a_route_is_soon_offered_to_other_relays() {
    let mut harness = Harness::with_defaults();

    let ages = [0, 7, 8, 40, 130];
    harness.claimed(ages.map(|age| row(format!("lost-{age}"), "nowhere").age(seconds(age))));

    let delays = harness.settle_all().into_iter().map(|(_, to)| release_delay(&to).as_secs());
    assert_eq!(delays.collect::<Vec<_>>(), [1, 1, 2, 8, 30]);
}

#[test]
fn a_rule_that_leads_to_an_unconfigured_destination_is_reported_too() {
    let mut harness = Harness::with_defaults();
    let routes = RouteTable::new(vec![rule("*", "gone", "k")], vec![DestinationName::new("a")]);
    harness.relay = Relay::new(RelaySettings::default(), routes, crate::draw::Seeded::new(1), harness.now);
    harness.claims.clear();
    harness.sweeps.clear();
    harness.accepting("a");

    harness.claimed([row("lost", "x"), row("lost suspect", "y").swept_twice()]);

    let lost = harness.reports.iter().filter(|report| matches!(report, Report::NoRoute(..))).count();
    assert_eq!(lost, 2, "{:?}", harness.reports);
    assert_eq!(harness.settle_all().len(), 2);
}

/// A missing rule affects every event of a type, so it must flood neither the log nor the claims.
#[test]
fn events_without_a_route_are_reported_once_and_staggered() {
    let mut harness = Harness::with_defaults();

    harness.claimed(rows("lost", 1_100, "nowhere"));

    let delays: Vec<Duration> = harness.settle_all().iter().map(|(_, to)| release_delay(to)).collect();
    assert_eq!((delays.iter().min(), delays.iter().max()), (Some(&seconds(1)), Some(&millis(1_500))));
    assert!(matches!(&harness.reports[..], [Report::NoRoute(..)]), "{:?}", harness.reports);
}

#[test]
fn a_malformed_row_goes_dead_and_its_neighbours_flow() {
    let mut harness = Harness::with_defaults();
    let request = harness.claim_request();
    let malformed =
        request.malformed(consign_core::event::EventId::stored("broken"), "payload is not valid JSON");
    let claims = vec![row("fine", "a").claim(&request)];

    harness.feed(Input::Claimed(Claimed { claims, to_settle: vec![malformed], ..Claimed::default() }));

    assert_eq!(harness.in_flight_ids(), ["fine"]);
    let reason = "payload is not valid JSON".into();
    assert_eq!(harness.settle_one(), Transition::Dead { reason });
    assert_eq!((harness.relay.totals().claimed, harness.relay.totals().dead), (2, 1));
}

#[test]
fn nothing_is_claimed_while_settles_fail() {
    let mut harness = Harness::with_defaults();
    harness.publish(row("e", "a"), confirmed());
    harness.claim_request();
    harness.settle_failed(StoreError::Unavailable("read-only".into()));
    harness.feed(Input::Claimed(Claimed::default()));

    harness.feed(Input::Wakeup);
    assert!(harness.claims.is_empty());

    harness.wait_for_settle();
    harness.settled(Settled::Applied);
    harness.pass(Duration::from_secs(1));
    assert_eq!(harness.claims.len(), 1);
}
