//! An operator's pause of a destination.

use std::time::Duration;

use consign_core::relay::{DeadHead, Input, Order, RelaySettings, pause_reason};
use consign_core::route::DestinationName;
use consign_core::settle::Transition;

use crate::harness::{Harness, channel_closed, confirmed, release_delay, row, rows, seconds};

const DELAY: Duration = Duration::from_mins(30);

fn pause(harness: &mut Harness, names: &[&str]) {
    let names: Vec<_> = names.iter().map(|name| DestinationName::new(*name)).collect();
    harness.relay.set_paused(harness.now, &names, DELAY);
    harness.feed(Input::Timer);
}

#[test]
fn a_relay_whose_only_destination_is_paused_finishes_its_publishes_and_claims_nothing() {
    let mut harness = Harness::with_window(1);
    harness.claimed(rows("e", 2, "a"));
    let publishing = harness.in_flight_ids()[0].to_owned();

    pause(&mut harness, &["a"]);
    harness.complete(&publishing, confirmed());

    let settled: Vec<_> = harness.settle_all().into_iter().map(|(_, to)| to).collect();
    assert_eq!(settled[0], Transition::Release { delay: Duration::ZERO, why: String::new() });
    assert!(matches!(settled[1..], [Transition::Sent(_)]), "{settled:?}");
    harness.pass(seconds(600));
    assert!(harness.claims.is_empty() && harness.in_flight.is_empty());

    pause(&mut harness, &[]);
    assert_eq!(harness.claims.len(), 1, "a resume claims at once");
}

#[test]
fn the_rows_of_a_paused_destination_are_marked_and_postponed_while_others_are_published() {
    let mut harness = Harness::new(RelaySettings::default(), &["a", "b"]);
    harness.claimed([row("suspect", "a")]);
    pause(&mut harness, &["a"]);

    harness.complete("suspect", channel_closed());
    harness.claimed([row("waits", "a"), row("alone", "a").swept_twice(), row("goes", "b")]);

    assert_eq!(harness.in_flight_ids(), ["goes"]);
    let released = harness.settle_all();
    let postponed = Transition::Release { delay: DELAY, why: pause_reason(&DestinationName::new("a")) };
    assert_eq!(released, ["suspect", "waits", "alone"].map(|id| (id.to_owned(), postponed.clone())));
}

#[test]
fn in_ordered_mode_no_event_overtakes_an_event_for_a_paused_destination() {
    let order = Order::PerAggregate { dead: DeadHead::Block };
    let mut harness = Harness::new(RelaySettings { order, ..RelaySettings::default() }, &["a", "b"]);
    pause(&mut harness, &["a"]);

    harness.claimed([row("first", "a").of("x"), row("second", "b").of("x"), row("other", "b").of("y")]);

    assert_eq!(harness.in_flight_ids(), ["other"]);
    let delays: Vec<_> = harness.settle_all().iter().map(|(_, to)| release_delay(to)).collect();
    assert_eq!(delays, [DELAY, Duration::from_secs(30)]);
}
