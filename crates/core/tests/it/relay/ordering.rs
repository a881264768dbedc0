//! Ordered mode publishes the events of one aggregate in sequence, and different aggregates concurrently.

use consign_core::effect::{Answer, Ending, LearntBy, Verdict};
use consign_core::outcome::{Outcome, Proof};
use consign_core::ports::{Claimed, Followers, StoreError};
use consign_core::relay::{DeadHead, Input, Order, RelaySettings};
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, Limits};
use consign_core::settle::{Settled, Transition};

use crate::harness::{
    Harness, Row, confirmed, down, millis, refused, rejected, routes, row, rows, rule, seconds, unroutable,
};

fn ordered(dead: DeadHead) -> Harness {
    let settings = RelaySettings { order: Order::PerAggregate { dead }, ..RelaySettings::default() };
    Harness::new(settings, &["a"])
}

/// A relay in ordered mode that has claimed `rows`.
fn claimed_in_order(rows: impl IntoIterator<Item = Row>) -> Harness {
    let mut harness = ordered(DeadHead::Block);
    harness.claimed(rows);
    harness
}

fn order(aggregate: &str, step: u32) -> Row {
    row(format!("{aggregate}{step}"), "a").of(aggregate)
}

fn ids(settled: &[(String, Transition)]) -> Vec<&str> {
    settled.iter().map(|(id, _)| id.as_str()).collect()
}

fn delay(transition: &Transition) -> std::time::Duration {
    match transition {
        Transition::Retry { delay, .. } | Transition::Release { delay, .. } => *delay,
        other => panic!("the row did not return to NEW: {other:?}"),
    }
}

#[test]
fn the_next_event_is_published_only_after_the_previous_one_is_settled() {
    let mut harness = claimed_in_order([order("x", 1), order("x", 2), order("x", 3)]);
    assert_eq!(harness.in_flight_ids(), ["x1"]);

    harness.complete("x1", confirmed());
    assert!(harness.in_flight_ids().is_empty(), "the next event waits for the settle, not only the confirm");
    assert_eq!(harness.settling().len(), 1, "with nothing in flight, the settle is written at once");

    harness.settled(Settled::Applied);
    assert_eq!(harness.in_flight_ids(), ["x2"]);
    harness.complete("x2", confirmed());
    harness.settle_all();
    assert_eq!(harness.in_flight_ids(), ["x3"]);
    harness.complete("x3", confirmed());
    harness.settle_all();
    assert_eq!(harness.relay.held(), 0);
    assert_eq!(harness.relay.totals().sent, 3);
}

/// A relay in ordered mode as the default.
fn with_separate_orders() -> Harness {
    let routes = routes(&["a"]).with_separate_orders(Vec::new());
    Harness::with_routes(RelaySettings::ordered(DeadHead::Block), &routes)
}

#[test]
fn by_default_the_next_event_is_published_once_the_broker_has_confirmed_the_previous_one() {
    let mut harness = with_separate_orders();
    harness.claimed((1..=4).map(|step| order("x", step)));

    for (sent, next) in [("x1", "x2"), ("x2", "x3")] {
        harness.complete(sent, confirmed());
        assert_eq!(harness.in_flight_ids(), [next]);
    }
    harness.complete("x3", unroutable());

    assert!(harness.in_flight_ids().is_empty());
    assert_eq!(ids(&harness.settling()), ["x1", "x2", "x3", "x4"], "one write records the whole chain");
}

#[test]
fn a_claim_is_told_the_types_that_were_confirmed_since_they_were_last_unroutable() {
    let mut harness = with_separate_orders();

    for (outcome, expected) in [(confirmed(), 1), (rejected("too large"), 1), (unroutable(), 0)] {
        harness.publish_one(row("free", "a"), outcome);
        harness.claimed([]);
        harness.wait_for_claim();
        let request = harness.claim_request();
        assert_eq!(request.confirmed_types.expect("the types are few").len(), expected);
        harness.feed(Input::Claimed(Claimed::default()));
    }
}

#[test]
fn a_chain_that_ends_during_a_claim_causes_another_claim_at_once() {
    let mut harness = with_separate_orders();
    harness.claimed_of_more([order("x", 1)]);
    harness.complete("x1", confirmed());
    harness.settle_all();

    harness.claimed_of_more([]);

    assert_eq!(harness.wait_for_claim(), millis(0));
}

#[test]
fn different_aggregates_are_published_concurrently() {
    let harness =
        claimed_in_order([order("x", 1), order("x", 2), order("y", 1), order("y", 2), order("z", 1)]);

    assert_eq!(harness.in_flight_ids(), ["x1", "y1", "z1"]);
}

#[test]
fn events_without_an_aggregate_have_no_order() {
    let harness = claimed_in_order([row("p", "a"), row("q", "a")]);

    assert_eq!(harness.in_flight_ids(), ["p", "q"]);
}

#[test]
fn competing_mode_does_not_wait_for_earlier_events() {
    let mut harness = Harness::with_defaults();

    harness.claimed([order("x", 1), order("x", 2)]);

    assert_eq!(harness.in_flight_ids(), ["x1", "x2"]);
}

#[test]
fn followers_go_back_with_the_event_before_them_and_for_as_long() {
    let mut harness = claimed_in_order([order("x", 1), order("x", 2), order("x", 3), order("y", 1)]);

    harness.complete("x1", refused());
    let settled = harness.settle_all();

    assert_eq!(ids(&settled), ["x1", "x2", "x3"]);
    let waits: Vec<_> = settled.iter().map(|(_, to)| delay(to)).collect();
    assert_eq!(waits, vec![waits[0]; 3]);
    assert!(settled[1..].iter().all(|(_, to)| matches!(to, Transition::Release { .. })), "{settled:?}");
    assert_eq!(harness.in_flight_ids(), ["y1"]);
    assert_eq!(harness.relay.held(), 1);
}

#[test]
fn followers_count_against_the_bytes_that_may_be_held_until_they_go() {
    let heavy = |step| order("x", step).payload(8_000);
    let settings = RelaySettings {
        batch_bytes: 10_000,
        held_bytes: 25_000,
        order: Order::PerAggregate { dead: DeadHead::Block },
        ..RelaySettings::default()
    };
    for (outcome, in_flight_ids) in [(confirmed(), vec!["x2"]), (refused(), vec![])] {
        let mut harness = Harness::new(settings.clone(), &["a"]);
        harness.claimed_of_more([heavy(1), heavy(2)]);
        harness.pass(seconds(1));
        assert!(harness.claims.is_empty(), "one event is in flight and one is queued behind it");

        harness.complete("x1", outcome);
        harness.settle_all();

        assert_eq!((harness.in_flight_ids(), harness.claims.len()), (in_flight_ids, 1));
    }
}

#[test]
fn a_dead_event_blocks_its_aggregate() {
    let mut harness = ordered(DeadHead::Block);
    let bad = harness.suspected(order("x", 1));
    harness.claimed([bad, order("x", 2), order("y", 1)]);

    harness.complete("x1", rejected("too large"));
    let settled = harness.settle_all();

    assert_eq!(ids(&settled), ["x1", "x2"]);
    assert!(matches!(settled[0].1, Transition::Dead { .. }));
    assert_eq!(delay(&settled[1].1), seconds(30));
    assert_eq!(harness.in_flight_ids(), ["y1"]);
}

#[test]
fn a_dead_event_is_skipped_once_it_is_dead_in_the_store_too() {
    let mut harness = ordered(DeadHead::Skip);
    let bad = harness.suspected(order("x", 1));
    harness.claimed([bad, order("x", 2)]);

    harness.complete("x1", rejected("too large"));
    assert!(harness.in_flight_ids().is_empty());
    let settled = harness.settle_all();

    assert_eq!(ids(&settled), ["x1"]);
    assert_eq!(harness.in_flight_ids(), ["x2"]);
}

#[test]
fn the_followers_of_a_fenced_event_are_not_published() {
    let mut harness = claimed_in_order([order("x", 1), order("x", 2)]);
    harness.complete("x1", confirmed());

    harness.settled(Settled::Fenced);

    let settled = harness.settle_all();
    assert_eq!(ids(&settled), ["x2"]);
    assert_eq!(delay(&settled[0].1), seconds(1));
    assert!(harness.in_flight_ids().is_empty());
}

#[test]
fn an_unanswered_settle_is_retried_before_the_next_event() {
    let mut harness = claimed_in_order([order("x", 1), order("x", 2)]);
    harness.complete("x1", confirmed());

    harness.settle_failed(StoreError::CommitUnknown("reset".into()));
    assert!(harness.in_flight_ids().is_empty());
    harness.pass(seconds(5));
    harness.settled(Settled::AlreadyApplied);

    assert_eq!(harness.in_flight_ids(), ["x2"]);
}

/// A late settle response must not let the next event overtake one that an operator has requeued.
#[test]
fn a_late_result_of_an_earlier_claim_does_not_advance_the_chain() {
    for late in [Settled::AlreadyApplied, Settled::Fenced] {
        let mut harness = ordered(DeadHead::Block);
        let bad = harness.suspected(order("x", 1));
        harness.publish(bad, rejected("too large"));
        assert_eq!(ids(&harness.settling()), ["x1"]);

        harness.claimed([order("x", 1), order("x", 2)]);
        assert_eq!(harness.in_flight_ids(), ["x1"], "the requeued event is claimed again");
        harness.settled(late);

        assert_eq!(harness.in_flight_ids(), ["x1"]);
        harness.complete("x1", confirmed());
        assert_eq!(ids(&harness.settle_all()), ["x1"]);
        assert_eq!(harness.in_flight_ids(), ["x2"]);
    }
}

#[test]
fn an_event_that_the_store_never_takes_for_sent_goes_back_with_those_behind_it() {
    let mut harness = claimed_in_order([order("x", 1), order("x", 2)]);
    harness.complete("x1", confirmed());

    harness.settle_failed(StoreError::Data("bad value".into()));

    let settled = harness.settle_all();
    assert_eq!(ids(&settled), ["x1", "x2"]);
    assert_eq!(delay(&settled[1].1), delay(&settled[0].1).min(seconds(30)));
    assert!(harness.in_flight_ids().is_empty());
    assert_eq!(harness.relay.held(), 0);
}

#[test]
fn a_chain_without_a_route_goes_back_whole() {
    let mut harness = claimed_in_order([row("x1", "nowhere").of("x"), order("x", 2)]);

    assert!(harness.in_flight_ids().is_empty());
    let settled = harness.settle_all();
    assert_eq!(ids(&settled), ["x1", "x2"]);
    assert_eq!(delay(&settled[1].1), delay(&settled[0].1));
}

#[test]
fn a_drain_releases_followers_and_waits_for_in_flight_events() {
    let mut harness = claimed_in_order([order("x", 1), order("x", 2), order("x", 3)]);
    harness.claim_request();

    harness.feed(Input::Drain);
    harness.feed(Input::ClaimFailed(StoreError::Contended("deadlock".into())));
    assert_eq!(harness.in_flight_ids(), ["x1"]);
    harness.complete("x1", confirmed());
    let settled = harness.settle_all();

    assert_eq!(ids(&settled), ["x2", "x3", "x1"]);
    assert!(harness.in_flight_ids().is_empty());
    assert_eq!(harness.relay.held(), 0);
}

/// Their leases expire anyway, and waiting for the database could block the drain forever.
#[test]
fn followers_are_dropped_when_the_store_is_unavailable_at_the_drain_deadline() {
    let mut harness = ordered(DeadHead::Block);
    harness.swept(0);
    harness.claimed_of_more([order("x", 1)]);
    harness.complete("x1", confirmed());
    assert_eq!((harness.settles.len(), harness.claims.len()), (1, 1));
    harness.feed(Input::Drain);
    harness.claimed([order("x", 2)]);
    harness.pass(RelaySettings::default().drain);
    assert_eq!((harness.relay.held(), harness.stops), (2, 0), "its settle has no answer yet");

    harness.settle_failed(down());

    assert_eq!((harness.relay.held(), harness.stops), (0, 1));
}

#[test]
fn followers_that_waited_too_long_are_not_published_on_a_lease_that_is_nearly_over() {
    let mut harness = claimed_in_order([order("x", 1), order("x", 2), order("x", 3)]);
    harness.complete("x1", confirmed());
    harness.pass(seconds(26));

    harness.settled(Settled::Applied);

    assert!(harness.in_flight_ids().is_empty());
    assert_eq!(ids(&harness.settle_all()), ["x2", "x3"]);
}

/// The event's lease expires and the same relay claims it again, while the older publish is still in flight.
#[test]
fn an_event_claimed_again_waits_for_its_own_older_attempt() {
    let mut harness = claimed_in_order([order("x", 1)]);
    harness.claimed([order("x", 1)]);
    assert_eq!(harness.in_flight_ids(), ["x1"]);

    harness.complete("x1", confirmed());
    harness.settled(Settled::Fenced);

    let settled = harness.settle_all();
    assert_eq!(ids(&settled), ["x1"]);
    assert_eq!(harness.relay.held(), 0);
}

#[test]
fn a_count_of_attempts_ends_in_dead_only_for_the_event_at_fault() {
    let retry = RetryPolicy { attempts_max: 1, min_age_before_dead: seconds(0), ..RetryPolicy::default() };
    let order_settings = Order::PerAggregate { dead: DeadHead::Block };
    let settings = RelaySettings { order: order_settings, retry, ..RelaySettings::default() };
    let mut harness = Harness::new(settings, &["a"]);
    let bad = harness.suspected(order("x", 1));
    harness.claimed([bad, order("x", 2)]);

    harness.complete("x1", unroutable());
    let settled = harness.settle_all();

    assert!(matches!(settled[0].1, Transition::Dead { .. }), "{settled:?}");
    assert!(matches!(settled[1].1, Transition::Release { .. }), "{settled:?}");
}

#[test]
fn a_result_does_not_linger_beside_queued_calls_if_the_next_event_of_its_aggregate_waits() {
    let settings = RelaySettings::ordered(DeadHead::Block);
    let mut harness = Harness::new(settings.clone(), &["a"]);
    let limits = Limits { window: 2, deadline: seconds(10) };
    harness.feed(Input::Reconfigure(
        Box::new(settings),
        routes(&["a"]).with_limits(DestinationName::new("a"), limits),
    ));
    harness.claimed([order("x", 1), order("y", 1), order("y", 2)].into_iter().chain(rows("queued", 9, "a")));
    let succeed = |harness: &mut Harness, id: &str| {
        let call = harness.take_in_flight(id);
        let ending = Ending {
            event: call.publish.event,
            destination: DestinationName::new("a"),
            key: String::new(),
            answer: Answer::bare(Verdict::Confirmed, LearntBy::Answer),
            conclusive: true,
            harmless: true,
        };
        harness.feed(Input::Outcome(call.id, Outcome::Confirmed(Proof::Answered(ending.into()))));
        harness.wait_for_settle()
    };
    succeed(&mut harness, "x1");
    harness.settled(Settled::Applied);

    assert!(succeed(&mut harness, "y1") <= millis(10));
}

/// Answers the next claim as a store that has seen all due rows.
fn claim_all(harness: &mut Harness, rows: impl IntoIterator<Item = Row>, followers: Followers) {
    let request = harness.claim_request();
    let claims = rows.into_iter().map(|row| row.claim(&request)).collect();
    harness.feed(Input::Claimed(Claimed { claims, followers, ..Claimed::default() }));
}

#[test]
fn a_result_lingers_until_a_claim_sees_a_follower_which_is_then_claimed_at_once() {
    let mut harness = with_separate_orders();
    harness.publish(order("w", 1), confirmed());
    harness.settled(Settled::Applied);
    claim_all(&mut harness, [order("x", 1)], Followers::Absent);
    harness.complete("x1", confirmed());
    claim_all(&mut harness, [], Followers::Absent);
    assert!(harness.settles.is_empty());

    claim_all(&mut harness, [], Followers::Waiting);

    assert_eq!(harness.wait_for_settle(), millis(0));
    harness.settled(Settled::Applied);
    assert_eq!(harness.wait_for_claim(), millis(0));
}

#[test]
fn a_relay_sleeps_until_the_next_due_time_unless_its_polls_are_configured_or_it_was_woken() {
    let pause = |poll_max, quiet_for, is_woken| {
        let defaults = RelaySettings::ordered(DeadHead::Block);
        let poll_max = Option::unwrap_or(poll_max, defaults.poll_max);
        let mut harness = Harness::new(RelaySettings { poll_max, ..defaults }, &["a"]);
        harness.claim_request();
        if is_woken {
            harness.feed(Input::Wakeup);
        }
        harness.feed(Input::Claimed(Claimed { quiet_for: Some(quiet_for), ..Claimed::default() }));
        harness.wait_for_claim()
    };

    assert_eq!(pause(None, seconds(60), false), seconds(3));
    assert_eq!(pause(None, millis(700), false), millis(700));
    assert_eq!(pause(Some(millis(200)), seconds(60), false), millis(200));
    assert_eq!(pause(None, seconds(60), true), millis(50));
}

#[test]
fn by_default_the_next_push_follows_the_answer_of_a_handler_that_deduplicates() {
    for (harmless, in_flight) in [(true, vec!["x2"]), (false, vec![])] {
        let name = DestinationName::new("a");
        let routes = routes(&["a"])
            .with_push_rule(rule("*", "a", "key"))
            .with_limits(name.clone(), Limits { window: 2, deadline: seconds(10) })
            .with_separate_orders(Vec::new());
        let mut harness = Harness::with_routes(RelaySettings::ordered(DeadHead::Block), &routes);
        harness.claimed([order("x", 1), order("x", 2)]);

        let call = harness.take_in_flight("x1");
        let ending = Ending {
            event: call.publish.event,
            destination: name,
            key: String::new(),
            answer: Answer::bare(Verdict::Confirmed, LearntBy::Answer),
            conclusive: true,
            harmless,
        };
        harness.feed(Input::Outcome(call.id, Outcome::Confirmed(Proof::Answered(ending.into()))));

        assert_eq!(harness.in_flight_ids(), in_flight);
    }
}
