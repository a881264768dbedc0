//! Changing settings and routes at run time, and the retry policies of destinations and routes.

use std::collections::BTreeMap;

use consign_core::relay::{Input, RelaySettings};
use consign_core::retry::{RetryPolicy, UnroutablePolicy};
use consign_core::route::{DestinationName, RouteTable, Rule};
use consign_core::settle::Transition;

use crate::harness::{Harness, confirmed, release_delay, routes, row, rows, seconds, unroutable};

fn dead_at_once() -> RetryPolicy {
    RetryPolicy { unroutable: UnroutablePolicy::Dead, ..RetryPolicy::default() }
}

fn rule(event_type: &str, retry: Option<RetryPolicy>) -> Rule {
    Rule { retry, ..crate::harness::rule(event_type, "a", "k") }
}

fn table(rules: Vec<Rule>) -> RouteTable {
    RouteTable::new(rules, vec![DestinationName::new("a")])
}

#[test]
fn a_new_window_holds_from_the_next_publish_on() {
    let mut harness = Harness::with_window(1);
    harness.claimed(rows("e", 3, "a"));
    assert_eq!(harness.in_flight.len(), 1);

    let wider = RelaySettings { window: 3, ..RelaySettings::default() };
    harness.feed(Input::Reconfigure(Box::new(wider), routes(&["a"])));

    assert_eq!(harness.in_flight.len(), 3);
}

#[test]
fn a_new_route_takes_events_that_had_none() {
    let mut harness = Harness::with_defaults();
    harness.claimed([row("e", "other")]);
    assert!(matches!(harness.settle_one(), Transition::Release { .. }));

    harness.feed(Input::Reconfigure(Box::default(), table(vec![rule("other", None)])));
    harness.claimed([row("e", "other")]);

    assert_eq!(harness.in_flight_ids(), ["e"]);
    harness.complete("e", confirmed());
    assert!(matches!(harness.settle_one(), Transition::Sent(_)));
}

#[test]
fn a_routes_policy_comes_before_the_destinations_and_that_before_the_relays() {
    let mut harness = Harness::with_defaults();
    let by_route = table(vec![rule("strict", Some(dead_at_once())), rule("*", None)]);
    let by_destination = table(vec![rule("lenient", Some(RetryPolicy::default())), rule("*", None)])
        .with_retry(BTreeMap::from([(DestinationName::new("a"), dead_at_once())]));

    let goes_dead = |harness: &mut Harness, event_type: &str| {
        let bad = harness.suspected(row("e", event_type));
        matches!(harness.publish_one(bad, unroutable()), Transition::Dead { .. })
    };

    harness.feed(Input::Reconfigure(Box::default(), by_route));
    assert!(goes_dead(&mut harness, "strict") && !goes_dead(&mut harness, "other"));

    harness.feed(Input::Reconfigure(Box::default(), by_destination));
    assert!(!goes_dead(&mut harness, "lenient") && goes_dead(&mut harness, "other"));
}

#[test]
fn a_sweep_uses_the_most_lenient_retry_policy() {
    let patient = RetryPolicy { attempts_max: 500, ..RetryPolicy::default() };
    let mut harness = Harness::with_defaults();
    harness.sweeps.clear();
    harness.feed(Input::Reconfigure(Box::default(), table(vec![rule("*", Some(patient))])));
    harness.feed(Input::Swept(consign_core::settle::Swept::default()));

    harness.pass(seconds(3));

    assert_eq!(harness.sweeps.front().expect("a sweep is open").attempts_max, 500);
}

#[test]
fn an_event_beyond_max_age_is_dead_lettered_at_its_next_counted_failure() {
    let retry = RetryPolicy { max_age: Some(seconds(60)), ..RetryPolicy::default() };
    let mut harness = Harness::with_retry(retry);
    let [young, spared, old] = [("young", 59), ("spared", 61), ("old", 61)]
        .map(|(id, age)| harness.suspected(row(id, "a").age(seconds(age))));

    let young = harness.publish_one(young, unroutable());
    let refused = harness.publish_one(spared, crate::harness::refused());
    let old = harness.publish_one(old, unroutable());

    assert!(matches!(young, Transition::Retry { .. }), "{young:?}");
    assert!(
        matches!(refused, Transition::Release { .. }),
        "an outage must not dead-letter the event: {refused:?}"
    );
    assert!(matches!(old, Transition::Dead { .. }), "{old:?}");
}

/// A long backlog for an unavailable destination must not fill every claim.
#[test]
fn rows_released_for_an_unavailable_destination_are_staggered() {
    let settings = RelaySettings { batch_rows: 500, ..RelaySettings::default() };
    let mut harness = Harness::new(settings, &["a", "b"]);
    harness.unavailable("a");
    let mut due = std::collections::BTreeMap::<u128, usize>::new();

    for round in 0..40 {
        harness.claimed_of_more(rows(&format!("{round}-"), 500, "a"));
        for (_, to) in harness.settle_all() {
            let at = harness.now.plus(release_delay(&to)).since_origin();
            *due.entry(at.as_millis() / 1_000).or_default() += 1;
        }
    }

    let most = due.values().max().copied().unwrap();
    assert!(most <= 2_500, "{most} of 20000 rows come back within one second: {due:?}");
    harness.accepting("a");
    harness.unavailable("a");
    harness.claimed_of_more(rows("late-", 1, "a"));
    let delay = release_delay(&harness.settle_one());
    assert!(delay <= seconds(5), "a new outage restarts the schedule: {delay:?}");
}

#[test]
fn a_slow_destination_leaves_capacity_for_the_others() {
    let settings = RelaySettings { batch_rows: 4, window: 1, held_rows: 20, ..RelaySettings::default() };
    let mut harness = Harness::new(settings, &["a", "b"]);

    for round in 0..8 {
        harness.claimed_of_more(rows(&format!("slow{round}-"), 4, "a"));
        harness.settle_all();
    }
    harness.claimed_of_more([row("quick", "b")]);

    assert!(harness.in_flight_ids().contains(&"quick"), "{:?}", harness.in_flight_ids());
    assert!(harness.relay.held() <= 20);
    assert!(harness.relay.totals().released > 20);
}
