//! Per-provider limits, `Retry-After` and backlogs.

use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::relay::{Input, RelaySettings};
use consign_core::route::{DestinationName, Limits};
use consign_core::settle::Transition;

use crate::harness::{Harness, Row, confirmed, refused, routes, row, rows, seconds};

fn limited(waiting: usize) -> Harness {
    let mut harness = Harness::with_defaults();
    let routes =
        routes(&["a"]).with_limits(DestinationName::new("a"), Limits { window: 2, deadline: seconds(20) });
    harness.feed(Input::Reconfigure(Box::default(), routes));
    harness.claimed(rows("e", 2 + waiting, "a"));
    harness
}

#[test]
fn a_request_has_its_whole_deadline_or_does_not_begin() {
    let mut harness = limited(1);
    assert_eq!(harness.in_flight_ids(), ["e0", "e1"]);
    assert_eq!(harness.in_flight[0].publish.deadline, harness.now.plus(seconds(20)));

    harness.pass(seconds(6));
    harness.complete("e0", confirmed());

    assert_eq!(harness.in_flight_ids(), ["e1"]);
}

#[test]
fn retry_after_outlasts_the_answers_to_earlier_requests() {
    let mut harness = limited(0);

    harness.complete(
        "e0",
        Outcome::Unknown(UnknownReason::Answered { status: 503, retry_after: Some(seconds(3600)) }),
    );
    harness.complete("e1", confirmed());

    assert!(matches!(harness.settle_all()[0].1, Transition::Release { delay, .. } if delay == seconds(3600)));
    harness.pass(seconds(60));
    assert!(harness.claims.is_empty());
}

/// A relay with small claims, whose provider has just recovered from an outage. Older rows are now its backlog.
fn recovered() -> Harness {
    let settings = RelaySettings { batch_rows: 10, held_rows: 20, ..RelaySettings::default() };
    let mut harness = Harness::new(settings.clone(), &["a"]);
    let limits = Limits { window: 2, deadline: seconds(10) };
    harness.feed(Input::Reconfigure(
        Box::new(settings),
        routes(&["a"]).with_limits(DestinationName::new("a"), limits),
    ));
    harness.open_breaker(&refused());
    harness.pass(seconds(1));
    harness.others_succeed("a");
    harness
}

fn backlog(count: usize) -> impl Iterator<Item = Row> {
    rows("old", count, "a").into_iter().map(|row| row.age(seconds(120)))
}

fn youngest() -> Row {
    row("youngest", "a").age(seconds(60))
}

fn settled_ids(harness: &mut Harness) -> Vec<String> {
    harness.settle_all().into_iter().map(|(id, _)| id).collect()
}

#[test]
fn the_oldest_rows_of_a_backlog_wait_in_the_relay_while_calls_hang() {
    let mut harness = recovered();
    harness.claimed([row("hangs", "a").age(seconds(120))]);
    // The last success is then no longer recent.
    harness.pass(seconds(6));

    harness.claimed([youngest()].into_iter().chain(backlog(7)));

    assert_eq!(settled_ids(&mut harness), ["old5", "old6", "youngest"], "only the surplus is released");
    harness.complete("hangs", confirmed());
    assert_eq!(harness.in_flight_ids(), ["old0"]);
}

#[test]
fn a_new_event_keeps_a_slot_but_does_not_pass_the_backlog_of_its_aggregate() {
    let mut harness = recovered();
    harness.pass(seconds(1));
    let order = |id, age| row(id, "a").of("order").age(seconds(age));

    harness.claimed([
        order("shipped", 0),
        order("paid", 60),
        order("created", 90),
        row("other", "a").of("b"),
    ]);

    assert_eq!(harness.in_flight_ids(), ["created", "other"]);
    harness.complete("other", confirmed());
    harness.complete("created", confirmed());
    assert_eq!(harness.in_flight_ids(), ["paid"]);
    harness.complete("paid", confirmed());
    assert_eq!(harness.in_flight_ids(), ["shipped"]);
}

#[test]
fn a_backlog_is_sent_youngest_first_only_while_its_oldest_rows_fail() {
    let mut harness = recovered();
    harness.claimed(backlog(5).chain([youngest()]));

    for id in ["old0", "old1", "old2"] {
        harness.complete(id, refused());
    }

    assert_eq!(harness.in_flight_ids(), ["youngest"]);
    harness.complete("youngest", confirmed());
    assert_eq!(harness.in_flight_ids(), ["old3"]);
}

#[test]
fn one_failure_reverses_a_backlog_whose_oldest_rows_have_only_failed() {
    let mut harness = recovered();
    harness.claimed(backlog(7).chain([youngest()]));
    for id in ["old0", "old1", "old2"] {
        harness.complete(id, refused());
    }
    harness.complete("youngest", confirmed());

    harness.complete("old3", refused());

    assert_eq!(harness.in_flight_ids(), ["old6"]);
}

#[test]
fn a_backlog_stays_reversed_for_longer_if_its_oldest_rows_fail_slowly() {
    let mut harness = recovered();
    harness.claimed(backlog(5).chain([youngest()]));
    harness.complete("old0", refused());
    harness.complete("old1", refused());
    harness.pass(seconds(2));
    harness.complete("old2", refused());

    harness.complete("youngest", confirmed());

    assert_eq!(harness.in_flight_ids(), ["old4"]);
}
