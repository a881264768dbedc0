//! A route that refuses events is slowed down, and holds up no other route.

use consign_core::relay::{Input, RelaySettings};
use consign_core::route::{DestinationName, RouteTable};
use consign_core::settle::Transition;

use crate::harness::{Harness, confirmed, queue_full, row, rows, rule, seconds, timed_out};

/// Returns a relay whose route keys are the aggregates' ids.
fn keyed_by_aggregate() -> Harness {
    let mut harness = Harness::with_defaults();
    let routes = RouteTable::new(vec![rule("a", "a", "{aggregate_id}")], vec![DestinationName::new("a")]);
    harness.feed(Input::Reconfigure(Box::<RelaySettings>::default(), routes));
    harness
}

/// Returns a relay with a backlog for a route whose pause has ended.
fn probing() -> Harness {
    let mut harness = Harness::with_defaults();
    harness.publish_one(row("first", "a"), queue_full());
    harness.pass(seconds(1));
    harness.claimed(rows("e", 100, "a"));
    harness
}

#[test]
fn refusals_pause_only_their_route_key_and_name_it() {
    let mut harness = keyed_by_aggregate();
    harness.claimed(rows("e", 20, "a").into_iter().map(|row| row.of("full")));
    harness.complete_all("e", 0..20, &queue_full());

    harness.claimed([row("later", "a").of("full"), row("healthy", "a").of("other")]);

    assert_eq!(harness.in_flight_ids(), ["healthy"]);
    let settled = harness.settle_all();
    assert_eq!(settled.len(), 21);
    for (id, to) in settled {
        let names_key =
            matches!(&to, Transition::Release { why, .. } if why.ends_with(r#"(route key "full")"#));
        assert!(names_key, "{id}: {to:?}");
    }
}

#[test]
fn an_old_row_comes_back_when_the_pause_of_its_route_ends() {
    let to = Harness::with_defaults().publish_one(row("old", "a").age(seconds(200)), queue_full());

    assert!(matches!(to, Transition::Release { delay, .. } if delay < seconds(1)), "{to:?}");
}

#[test]
fn after_the_pause_the_window_grows_with_the_accepted_events() {
    let mut harness = probing();
    assert_eq!(harness.in_flight_ids(), ["e0"]);

    harness.complete_all("e", 0..32, &confirmed());

    assert_eq!(harness.in_flight.len(), 5);
}

#[test]
fn a_route_that_fails_in_another_way_gets_the_whole_window_again() {
    let mut harness = probing();

    harness.complete("e0", timed_out());

    assert_eq!(harness.in_flight.len(), 99);
}

#[test]
fn many_refusing_route_keys_share_ten_probes_a_second() {
    let backlog = || (0..100).map(|number| row(format!("e{number}"), "a").of(&number.to_string()));
    let mut harness = keyed_by_aggregate();
    harness.claimed(backlog());
    harness.complete_all("e", 0..100, &queue_full());
    harness.settle_all();
    harness.pass(seconds(1));

    harness.claimed(backlog().chain([row("healthy", "a").of("other")]));
    harness.complete_all("e", 0..10, &queue_full());

    assert_eq!(harness.in_flight_ids(), ["healthy"]);
}
