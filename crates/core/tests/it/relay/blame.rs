//! Whose fault a failure is: the event's, or that of the way it takes.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_core::event::EventId;
use consign_core::outcome::Outcome;
use consign_core::ports::Claimed;
use consign_core::relay::{Input, RelaySettings, Report};
use consign_core::retry::{RetryPolicy, UnroutablePolicy};
use consign_core::settle::Transition;
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};

use crate::harness::{Harness, Row, confirmed, millis, routes, row, rows, seconds};

const WAY: &str = "a a {event_type}";
const HOUR: Duration = Duration::from_hours(1);

fn unroutable() -> Outcome {
    Outcome::Unroutable { code: 312, text: "NO_ROUTE".into() }
}

fn rejected() -> Outcome {
    Outcome::Rejected { reason: "no permission".into() }
}

/// A relay that gives up at once whatever can be given up at once.
fn hasty() -> Harness {
    let retry = RetryPolicy { unroutable: UnroutablePolicy::Dead, ..RetryPolicy::default() };
    Harness::new(RelaySettings { retry, ..RelaySettings::default() }, &["a"])
}

/// A relay that can ask others.
fn in_company() -> Harness {
    let mut harness = hasty();
    harness.pass(seconds(61));
    // Its lease would be over.
    harness.claimed([]);
    harness
}

fn dead(settled: &[(String, Transition)]) -> Vec<&str> {
    let dead = settled.iter().filter(|(_, to)| matches!(to, Transition::Dead { .. }));
    dead.map(|(id, _)| id.as_str()).collect()
}

fn paused(harness: &Harness) -> usize {
    harness.reports.iter().filter(|report| matches!(report, Report::Paused(..))).count()
}

/// Publishes rows that all end alike; gives what became of them.
fn fail(harness: &mut Harness, rows: Vec<Row>, outcome: fn() -> Outcome) -> Vec<(String, Transition)> {
    harness.claimed(rows);
    while let Some(event) = harness.flying().first().map(|event| (*event).to_owned()) {
        harness.land(&event, outcome());
    }
    harness.settle_all()
}

/// Lets the pause run out and one event of the way come by until it flies.
fn probe(harness: &mut Harness, id: &str) {
    for _ in 0..20 {
        harness.claimed([row(id, "a")]);
        if !harness.flying().is_empty() {
            return;
        }
        harness.settle_all();
        harness.pass(seconds(1));
    }
    panic!("nobody tries the way");
}

#[test]
fn nobody_dies_while_nobody_succeeds_whatever_the_outcome_is_called() {
    for outcome in [unroutable as fn() -> Outcome, rejected as fn() -> Outcome] {
        let mut harness = hasty();
        let mut published = 0;

        for round in 1..=50 {
            let old = |row: Row| row.attempt(20 + round).age(HOUR);
            let settled = fail(&mut harness, rows("e", 300, "a").into_iter().map(old).collect(), outcome);
            assert_eq!((settled.len(), dead(&settled)), (300, vec![]), "round {round}");
            harness.pass(seconds(5));
            published = harness.relay.totals().published;
        }

        assert!(published < 600, "the way pauses: {published} publishes");
        assert!((1..=6).contains(&paused(&harness)), "told once a minute");
    }
}

#[test]
fn an_event_at_fault_dies_when_it_fails_again_after_another_one_succeeded() {
    let mut harness = hasty();
    let first = harness.publish_one(row("bad", "a"), rejected());
    let again = harness.publish_one(row("bad", "a").attempt(2), rejected());
    assert!(matches!((&first, &again), (Transition::Retry { .. }, Transition::Retry { .. })), "{again:?}");
    assert!(matches!(&harness.reports[..], [Report::Accused(id, ..)] if id.as_str() == "bad"));

    harness.others_succeed("a");
    let last = harness.publish_one(row("bad", "a").attempt(3), rejected());

    assert_eq!(last, Transition::Dead { reason: "no permission".into() });
}

#[test]
fn a_success_of_another_type_judges_nobody() {
    let mut harness = Harness::new(RelaySettings::default(), &["a", "b"]);
    harness.publish_one(row("bad", "a"), rejected());

    harness.others_succeed("b");
    let to = harness.publish_one(row("bad", "a").attempt(2), rejected());

    assert!(matches!(to, Transition::Retry { .. }), "{to:?}");
}

/// As when the way was closed a moment ago, and another relay has seen the event fail before.
#[test]
fn a_success_from_before_the_first_failure_judges_nobody() {
    let mut harness = hasty();
    harness.others_succeed("a");
    harness.pass(seconds(1));

    for attempt in [2, 3, 4] {
        let to = harness.publish_one(row("e", "a").attempt(attempt).age(HOUR), unroutable());

        assert!(matches!(to, Transition::Retry { .. }), "{to:?}");
    }
}

#[test]
fn an_event_that_people_requeued_begins_anew() {
    let mut harness = hasty();
    harness.publish_one(row("bad", "a"), rejected());
    harness.others_succeed("a");

    let to = harness.publish_one(row("bad", "a"), rejected());

    assert!(matches!(to, Transition::Retry { .. }), "{to:?}");
}

#[test]
fn the_events_of_one_aggregate_make_nobody_else_wait() {
    let mut harness = hasty();
    let stuck = rows("e", 20, "a").into_iter().map(|row| row.of("customer")).collect();

    fail(&mut harness, stuck, unroutable);
    harness.others_succeed("a");

    assert_eq!(paused(&harness), 0);
}

#[test]
fn one_event_at_a_time_tries_a_way_that_pauses_and_its_success_lets_all_go() {
    let mut harness = hasty();
    fail(&mut harness, rows("e", 10, "a"), unroutable);

    probe(&mut harness, "first");
    harness.claimed(rows("late", 3, "a"));
    assert_eq!(harness.flying(), ["first"], "the others wait for what comes of it");
    harness.settle_all();
    harness.land("first", confirmed());
    harness.settle_all();

    assert!(harness.reports.contains(&Report::Resumed(WAY.into())), "{:?}", harness.reports);
    harness.claimed(rows("e", 10, "a"));
    assert_eq!(harness.flights.len(), 10);
}

#[test]
fn other_types_go_on_while_one_pauses() {
    let mut harness = Harness::new(RelaySettings::default(), &["a", "b"]);
    fail(&mut harness, rows("e", 10, "a"), unroutable);

    harness.claimed([row("held", "a"), row("free", "b")]);

    assert_eq!(harness.flying(), ["free"]);
}

#[test]
fn new_routes_end_a_pause_at_once() {
    let mut harness = hasty();
    fail(&mut harness, rows("e", 10, "a"), unroutable);

    harness.feed(Input::Reconfigure(Box::default(), routes(&["a"])));
    harness.claimed(rows("e", 10, "a"));

    assert_eq!(harness.flights.len(), 10);
}

#[test]
fn the_others_hear_of_a_pause_and_one_of_all_relays_tries() {
    let mut harness = in_company();
    harness.heard(vec![]);
    fail(&mut harness, rows("e", 10, "a"), unroutable);
    let told = harness.heard(vec![trouble(Some(seconds(1)), false)]);
    assert!(
        matches!(&told[..], [SystemicFailureNote::Failed { scope, pause: Some(_), .. }] if scope == WAY),
        "{told:?}"
    );

    harness.heard(vec![trouble(Some(Duration::ZERO), false)]);
    harness.claimed([row("asks", "a")]);
    harness.settle_all();
    let told = harness.heard(vec![trouble(Some(seconds(20)), false)]);
    assert!(matches!(&told[..], [SystemicFailureNote::Probe { .. }]), "{told:?}");
    harness.claimed([row("waits", "a")]);
    assert!(harness.flying().is_empty(), "another relay tries");
    harness.settle_all();

    harness.heard(vec![trouble(Some(seconds(20)), true)]);
    harness.claimed([row("tries", "a"), row("waits", "a")]);
    assert_eq!(harness.flying(), ["tries"]);
}

#[test]
fn a_relay_that_starts_waits_with_the_others_and_goes_on_with_them() {
    let mut harness = in_company();

    harness.heard(vec![trouble(Some(seconds(3)), false)]);
    harness.claimed(rows("e", 3, "a"));
    assert!(harness.flying().is_empty());
    harness.settle_all();

    harness.heard(vec![SystemicFailure { succeeded: Some(millis(1)), ..trouble(None, false) }]);
    harness.claimed(rows("e", 3, "a"));
    assert_eq!(harness.flights.len(), 3);
}

#[test]
fn what_succeeds_at_another_relay_judges_an_event_too() {
    let mut harness = in_company();
    harness.heard(vec![]);
    harness.publish_one(row("bad", "a"), rejected());
    let told = harness.heard(vec![trouble(None, false)]);
    assert!(matches!(&told[..], [SystemicFailureNote::Failed { pause: None, .. }]), "{told:?}");
    harness.pass(seconds(10));

    harness.heard(vec![SystemicFailure { succeeded: Some(millis(500)), ..trouble(None, false) }]);
    let to = harness.publish_one(row("bad", "a").attempt(2), rejected());

    assert!(matches!(to, Transition::Dead { .. }), "{to:?}");
}

#[test]
fn a_relay_tells_of_its_successes_where_others_fail() {
    let mut harness = in_company();
    harness.heard(vec![]);
    harness.others_succeed("a");

    harness.heard(vec![SystemicFailure { since: seconds(6), ..trouble(None, false) }]);
    let told = harness.heard(vec![]);

    assert!(matches!(&told[..], [SystemicFailureNote::Succeeded { scope, .. }] if scope == WAY), "{told:?}");
}

fn trouble(paused: Option<Duration>, probe: bool) -> SystemicFailure {
    let since = Duration::from_secs(5);
    SystemicFailure {
        scope: WAY.into(),
        since,
        paused,
        reason: "312 NO_ROUTE".into(),
        succeeded: None,
        probe,
    }
}

/// As when `headers` is mapped to a column of another kind.
#[test]
fn a_table_that_cannot_be_read_loses_a_few_rows_at_most() {
    let mut harness = Harness::with_defaults();
    let claim = |harness: &mut Harness| {
        let request = harness.claim_request();
        let broken = |number| request.malformed(EventId::stored(format!("odd{number}")), "headers: not JSON");
        let malformed = (0..200).map(broken).collect();
        harness.feed(Input::Claimed(Claimed { malformed, ..Claimed::default() }));
    };

    claim(&mut harness);
    let settled = harness.settle_all();
    assert_eq!((settled.len(), dead(&settled).len()), (200, 4));
    assert!(matches!(&harness.reports[0], Report::Unreadable(..)), "{:?}", harness.reports);

    harness.others_succeed("a");
    claim(&mut harness);
    assert_eq!(dead(&harness.settle_all()).len(), 200, "others can be read");
}

/// Found by the simulator: each answer of the others put the next try off.
#[test]
fn a_way_is_tried_though_only_events_are_left_that_failed_before() {
    let mut harness = in_company();
    harness.heard(vec![]);
    fail(&mut harness, rows("e", 10, "a"), unroutable);

    for _ in 0..10 {
        let told = harness.heard(vec![trouble(Some(Duration::ZERO), false)]);
        if matches!(told[..], [SystemicFailureNote::Probe { .. }]) {
            return;
        }
        harness.claimed([row("e0", "a").attempt(2)]);
        harness.settle_all();
    }
    panic!("nobody asks to try it");
}

/// Found by the simulator: events at fault took every turn, and a good one that had failed during an outage waited for ever.
#[test]
fn each_event_of_a_way_that_pauses_has_its_turn() {
    let mut harness = hasty();
    fail(&mut harness, rows("e", 10, "a"), unroutable);

    let mut tried = BTreeSet::new();
    for _ in 0..10 {
        while harness.flying().is_empty() {
            harness.settle_all();
            harness.pass(seconds(1));
            harness.claimed(rows("e", 10, "a").into_iter().map(|row| row.attempt(2)));
        }
        let event = harness.flying()[0].to_owned();
        harness.land(&event, unroutable());
        tried.insert(event);
    }

    assert_eq!(tried.len(), 10, "{tried:?}");
}

/// Found by the simulator: the turn was over when no event was back in time.
#[test]
fn a_relay_keeps_its_turn_until_an_event_is_there() {
    let mut harness = in_company();
    harness.heard(vec![]);
    fail(&mut harness, rows("e", 10, "a"), unroutable);
    harness.heard(vec![trouble(Some(Duration::ZERO), true)]);

    harness.heard(vec![trouble(Some(Duration::ZERO), false)]);
    harness.pass(seconds(5));
    harness.claimed([row("e0", "a").attempt(2)]);

    assert_eq!(harness.flying(), ["e0"]);
}

/// Found by the simulator: a pause is dated by an event that may have failed first before the last success.
#[test]
fn a_way_is_tried_though_its_trouble_is_older_than_the_last_success() {
    let mut harness = in_company();
    harness.heard(vec![]);
    harness.others_succeed("a");
    fail(&mut harness, rows("e", 10, "a"), unroutable);

    harness.heard(vec![SystemicFailure { since: HOUR, ..trouble(Some(Duration::ZERO), true) }]);
    harness.claimed([row("new", "a")]);

    assert_eq!(harness.flying(), ["new"]);
}

/// Found by the simulator: a success that was told late was dated late, and events were given up that had failed after it.
#[test]
fn news_is_dated_by_when_it_happened_not_by_when_it_is_told() {
    let mut harness = in_company();
    while harness.shares.is_empty() {
        harness.pass_to_timer();
    }
    harness.publish_one(row("bad", "a"), rejected());
    harness.pass(seconds(5));

    harness.heard(vec![]);
    let told = harness.heard(vec![]);

    assert!(matches!(&told[..], [SystemicFailureNote::Failed { ago, .. }] if *ago >= seconds(5)), "{told:?}");
}

/// Found by the simulator: events at fault paused a way on which another relay had sent others in between.
#[test]
fn events_that_fail_before_and_after_a_success_elsewhere_do_not_fail_alike() {
    let mut harness = in_company();
    harness.heard(vec![]);
    fail(&mut harness, rows("before", 4, "a"), unroutable);
    harness.heard(vec![trouble(None, false)]);
    harness.pass(seconds(5));

    harness.heard(vec![SystemicFailure { succeeded: Some(seconds(1)), ..trouble(None, false) }]);
    fail(&mut harness, rows("after", 4, "a"), unroutable);

    assert_eq!(paused(&harness), 0);
}

/// Found by the simulator: a relay that had not heard of the success which ended its pause began it again for all.
#[test]
fn a_pause_is_dated_by_its_beginning_however_long_it_lasts() {
    let mut harness = in_company();
    harness.heard(vec![]);
    fail(&mut harness, rows("e", 10, "a"), unroutable);
    harness.heard(vec![trouble(Some(Duration::ZERO), false)]);
    harness.pass(seconds(5));
    harness.heard(vec![trouble(Some(Duration::ZERO), true)]);

    harness.publish_one(row("tries", "a"), unroutable());
    let told = harness.heard(vec![]);

    let ago = |note: &SystemicFailureNote| matches!(note, SystemicFailureNote::Failed { ago, .. } if *ago >= seconds(5));
    assert!(matches!(&told[..], [note] if ago(note)), "{told:?}");
}
