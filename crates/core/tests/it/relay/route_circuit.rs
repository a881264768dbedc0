//! Route circuits: whether a failure is attributed to the event or to its route.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_core::event::EventId;
use consign_core::outcome::Outcome;
use consign_core::ports::Claimed;
use consign_core::relay::{Input, RelaySettings, Report};
use consign_core::retry::{RetryPolicy, UnroutablePolicy};
use consign_core::settle::Transition;
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};

use crate::harness::{
    Harness, Row, confirmed, down, millis, rejected, routes, row, rows, seconds, unroutable,
};

const ROUTE: &str = "a a {event_type}";
const HOUR: Duration = Duration::from_hours(1);

/// A relay that dead-letters unroutable events as early as possible.
fn strict() -> Harness {
    let retry = RetryPolicy { unroutable: UnroutablePolicy::Dead, ..RetryPolicy::default() };
    Harness::with_retry(retry)
}

/// A relay that shares systemic failures with other relays.
fn sharing() -> Harness {
    let mut harness = strict();
    harness.pass(seconds(61));
    // Discard the pending claim, whose lease would have expired.
    harness.claimed([]);
    harness
}

/// A sharing relay whose first exchange found no failures.
fn synchronized() -> Harness {
    let mut harness = sharing();
    harness.exchange(vec![]);
    harness
}

fn dead(settled: &[(String, Transition)]) -> Vec<&str> {
    let dead = settled.iter().filter(|(_, to)| matches!(to, Transition::Dead { .. }));
    dead.map(|(id, _)| id.as_str()).collect()
}

fn paused(harness: &Harness) -> usize {
    harness.reports.iter().filter(|report| matches!(report, Report::Paused(..))).count()
}

fn fail(harness: &mut Harness, rows: Vec<Row>, outcome: &Outcome) -> Vec<(String, Transition)> {
    harness.claimed(rows);
    while let Some(event) = harness.in_flight_ids().first().map(|event| (*event).to_owned()) {
        harness.complete(&event, outcome.clone());
    }
    harness.settle_all()
}

/// Offers the event repeatedly until it is published as the probe.
fn probe(harness: &mut Harness, id: &str) {
    for _ in 0..20 {
        harness.claimed([row(id, "a")]);
        if !harness.in_flight_ids().is_empty() {
            return;
        }
        harness.settle_all();
        harness.pass(seconds(1));
    }
    panic!("the route was never probed");
}

#[test]
fn nothing_is_dead_lettered_while_nothing_succeeds() {
    for outcome in &[unroutable(), rejected("no permission")] {
        let mut harness = strict();
        let mut published = 0;

        for round in 1..=50 {
            let old = |row: Row| row.attempt(20 + round).age(HOUR);
            let settled = fail(&mut harness, rows("e", 300, "a").into_iter().map(old).collect(), outcome);
            assert_eq!((settled.len(), dead(&settled)), (300, vec![]), "round {round}");
            harness.pass(seconds(5));
            published = harness.relay.totals().published;
        }

        assert!(published < 600, "the circuit should open, but there were {published} publishes");
        assert!((1..=6).contains(&paused(&harness)), "an open circuit is reported once a minute");
    }
}

#[test]
fn an_event_is_dead_lettered_when_it_fails_again_after_another_succeeded() {
    let mut harness = strict();
    let first = harness.publish_one(row("bad", "a"), rejected("no permission"));
    let again = harness.publish_one(row("bad", "a").attempt(2), rejected("no permission"));
    assert!(matches!((&first, &again), (Transition::Retry { .. }, Transition::Retry { .. })), "{again:?}");
    assert!(matches!(&harness.reports[..], [Report::Accused(id, ..)] if id.as_str() == "bad"));

    harness.others_succeed("a");
    let last = harness.publish_one(row("bad", "a").attempt(3), rejected("no permission"));

    assert_eq!(last, Transition::Dead { reason: "no permission".into() });
}

#[test]
fn a_success_of_another_type_is_not_evidence() {
    let mut harness = Harness::new(RelaySettings::default(), &["a", "b"]);
    harness.publish_one(row("bad", "a"), rejected("no permission"));

    harness.others_succeed("b");
    let to = harness.publish_one(row("bad", "a").attempt(2), rejected("no permission"));

    assert!(matches!(to, Transition::Retry { .. }), "{to:?}");
}

/// The route may have just failed, and another relay may have seen the event's earlier failure.
#[test]
fn a_success_before_the_first_failure_is_not_evidence() {
    let mut harness = strict();
    harness.others_succeed("a");
    harness.pass(seconds(1));

    for attempt in [2, 3, 4] {
        let to = harness.publish_one(row("e", "a").attempt(attempt).age(HOUR), unroutable());

        assert!(matches!(to, Transition::Retry { .. }), "{to:?}");
    }
}

#[test]
fn a_requeued_event_starts_without_failures() {
    let mut harness = strict();
    harness.publish_one(row("bad", "a"), rejected("no permission"));
    harness.others_succeed("a");

    let to = harness.publish_one(row("bad", "a"), rejected("no permission"));

    assert!(matches!(to, Transition::Retry { .. }), "{to:?}");
}

#[test]
fn failures_of_one_aggregate_do_not_open_the_circuit() {
    let mut harness = strict();
    let stuck = rows("e", 20, "a").into_iter().map(|row| row.of("customer")).collect();

    fail(&mut harness, stuck, &unroutable());
    harness.others_succeed("a");

    assert_eq!(paused(&harness), 0);
}

#[test]
fn one_event_probes_an_open_route_and_its_success_closes_the_circuit() {
    let mut harness = strict();
    fail(&mut harness, rows("e", 10, "a"), &unroutable());

    probe(&mut harness, "first");
    harness.claimed(rows("late", 3, "a"));
    assert_eq!(harness.in_flight_ids(), ["first"], "the other events wait for the probe's result");
    harness.settle_all();
    harness.complete("first", confirmed());
    harness.settle_all();

    assert!(harness.reports.contains(&Report::Resumed(ROUTE.into())), "{:?}", harness.reports);
    harness.claimed(rows("e", 10, "a"));
    assert_eq!(harness.in_flight.len(), 10);
}

#[test]
fn an_open_route_does_not_block_other_event_types() {
    let mut harness = Harness::new(RelaySettings::default(), &["a", "b"]);
    fail(&mut harness, rows("e", 10, "a"), &unroutable());

    harness.claimed([row("held", "a"), row("free", "b")]);

    assert_eq!(harness.in_flight_ids(), ["free"]);
}

#[test]
fn reconfiguring_closes_route_circuits() {
    let mut harness = strict();
    fail(&mut harness, rows("e", 10, "a"), &unroutable());

    harness.feed(Input::Reconfigure(Box::default(), routes(&["a"])));
    harness.claimed(rows("e", 10, "a"));

    assert_eq!(harness.in_flight.len(), 10);
}

#[test]
fn an_open_circuit_is_shared_and_only_one_relay_probes() {
    let mut harness = synchronized();
    fail(&mut harness, rows("e", 10, "a"), &unroutable());
    let notes = harness.exchange(vec![failure(Some(seconds(1)), false)]);
    assert!(
        matches!(&notes[..], [SystemicFailureNote::Failed { scope, pause: Some(_), .. }] if scope == ROUTE),
        "{notes:?}"
    );

    harness.exchange(vec![failure(Some(Duration::ZERO), false)]);
    harness.claimed([row("asks", "a")]);
    harness.settle_all();
    let notes = harness.exchange(vec![failure(Some(seconds(20)), false)]);
    assert!(matches!(&notes[..], [SystemicFailureNote::Probe { .. }]), "{notes:?}");
    harness.claimed([row("waits", "a")]);
    assert!(harness.in_flight_ids().is_empty(), "another relay sends the probe");
    harness.settle_all();

    harness.exchange(vec![failure(Some(seconds(20)), true)]);
    harness.claimed([row("tries", "a"), row("waits", "a")]);
    assert_eq!(harness.in_flight_ids(), ["tries"]);
}

#[test]
fn a_new_relay_follows_the_shared_circuit_state() {
    let mut harness = sharing();

    harness.exchange(vec![failure(Some(seconds(3)), false)]);
    harness.claimed(rows("e", 3, "a"));
    assert!(harness.in_flight_ids().is_empty());
    harness.settle_all();

    harness.exchange(vec![SystemicFailure { succeeded: Some(millis(1)), ..failure(None, false) }]);
    harness.claimed(rows("e", 3, "a"));
    assert_eq!(harness.in_flight.len(), 3);
}

#[test]
fn a_success_at_another_relay_is_evidence() {
    let mut harness = synchronized();
    harness.publish_one(row("bad", "a"), rejected("no permission"));
    let notes = harness.exchange(vec![failure(None, false)]);
    assert!(matches!(&notes[..], [SystemicFailureNote::Failed { pause: None, .. }]), "{notes:?}");
    harness.pass(seconds(10));

    harness.exchange(vec![SystemicFailure { succeeded: Some(millis(500)), ..failure(None, false) }]);
    let to = harness.publish_one(row("bad", "a").attempt(2), rejected("no permission"));

    assert!(matches!(to, Transition::Dead { .. }), "{to:?}");
}

#[test]
fn a_relay_shares_its_successes_on_a_failing_route() {
    let mut harness = synchronized();
    harness.others_succeed("a");

    harness.exchange(vec![SystemicFailure { since: seconds(6), ..failure(None, false) }]);
    let notes = harness.exchange(vec![]);

    assert!(
        matches!(&notes[..], [SystemicFailureNote::Succeeded { scope, .. }] if scope == ROUTE),
        "{notes:?}"
    );
}

fn failure(paused: Option<Duration>, probe: bool) -> SystemicFailure {
    let reason = "312 NO_ROUTE".into();
    SystemicFailure { scope: ROUTE.into(), since: seconds(5), paused, reason, succeeded: None, probe }
}

fn claim_undecodable(harness: &mut Harness, count: usize) {
    let request = harness.claim_request();
    let broken = |number| request.malformed(EventId::stored(format!("odd{number}")), "headers: not JSON");
    let malformed = (0..count).map(broken).collect();
    harness.feed(Input::Claimed(Claimed { to_settle: malformed, ..Claimed::default() }));
}

/// This happens when `headers` is mapped to a column of the wrong type.
#[test]
fn a_table_that_cannot_be_read_loses_a_few_rows_at_most() {
    let mut harness = Harness::with_defaults();

    claim_undecodable(&mut harness, 200);
    let settled = harness.settle_all();
    assert_eq!((settled.len(), dead(&settled).len()), (200, 4));
    assert!(matches!(&harness.reports[0], Report::Unreadable(..)), "{:?}", harness.reports);

    harness.others_succeed("a");
    claim_undecodable(&mut harness, 200);
    assert_eq!(dead(&harness.settle_all()).len(), 200, "other rows are readable");
}

/// Exchanges with other relays must not keep postponing the probe.
#[test]
fn a_route_is_probed_even_if_all_its_events_have_failed() {
    let mut harness = synchronized();
    fail(&mut harness, rows("e", 10, "a"), &unroutable());

    for _ in 0..10 {
        let notes = harness.exchange(vec![failure(Some(Duration::ZERO), false)]);
        if matches!(notes[..], [SystemicFailureNote::Probe { .. }]) {
            return;
        }
        harness.claimed([row("e0", "a").attempt(2)]);
        harness.settle_all();
    }
    panic!("the relay never requested a probe");
}

/// Poison messages must not take every probe from a healthy event that failed during an outage.
#[test]
fn events_take_turns_as_the_probe() {
    let mut harness = strict();
    fail(&mut harness, rows("e", 10, "a"), &unroutable());

    let mut tried = BTreeSet::new();
    for _ in 0..10 {
        while harness.in_flight_ids().is_empty() {
            harness.settle_all();
            harness.pass(seconds(1));
            harness.claimed(rows("e", 10, "a").into_iter().map(|row| row.attempt(2)));
        }
        let event = harness.in_flight_ids()[0].to_owned();
        harness.complete(&event, unroutable());
        tried.insert(event);
    }

    assert_eq!(tried.len(), 10, "{tried:?}");
}

#[test]
fn a_relay_keeps_its_probe_permission_until_an_event_is_due() {
    let mut harness = synchronized();
    fail(&mut harness, rows("e", 10, "a"), &unroutable());
    harness.exchange(vec![failure(Some(Duration::ZERO), true)]);

    harness.exchange(vec![failure(Some(Duration::ZERO), false)]);
    harness.pass(seconds(5));
    harness.claimed([row("e0", "a").attempt(2)]);

    assert_eq!(harness.in_flight_ids(), ["e0"]);
}

/// An open circuit is dated by an event whose first failure may precede the last success.
#[test]
fn a_route_is_probed_even_if_its_failure_predates_the_last_success() {
    let mut harness = synchronized();
    harness.others_succeed("a");
    fail(&mut harness, rows("e", 10, "a"), &unroutable());

    harness.exchange(vec![SystemicFailure { since: HOUR, ..failure(Some(Duration::ZERO), true) }]);
    harness.claimed([row("new", "a")]);

    assert_eq!(harness.in_flight_ids(), ["new"]);
}

/// A success that is shared late must keep its time, or events that failed after it would be dead-lettered.
#[test]
fn a_shared_success_keeps_its_original_time() {
    let mut harness = sharing();
    while harness.shares.is_empty() {
        harness.pass_to_timer();
    }
    harness.publish_one(row("bad", "a"), rejected("no permission"));
    harness.pass(seconds(5));

    harness.exchange(vec![]);
    let notes = harness.exchange(vec![]);

    assert!(
        matches!(&notes[..], [SystemicFailureNote::Failed { ago, .. }] if *ago >= seconds(5)),
        "{notes:?}"
    );
}

/// Poison messages must not open the circuit of a route on which another relay succeeds in between.
#[test]
fn a_success_at_another_relay_resets_the_run_of_failures() {
    let mut harness = synchronized();
    fail(&mut harness, rows("before", 4, "a"), &unroutable());
    harness.exchange(vec![failure(None, false)]);
    harness.pass(seconds(5));

    harness.exchange(vec![SystemicFailure { succeeded: Some(seconds(1)), ..failure(None, false) }]);
    fail(&mut harness, rows("after", 4, "a"), &unroutable());

    assert_eq!(paused(&harness), 0);
}

/// A relay that has not yet seen the success that closed its circuit must not reopen it for all relays.
#[test]
fn an_open_circuit_keeps_its_start_time() {
    let mut harness = synchronized();
    fail(&mut harness, rows("e", 10, "a"), &unroutable());
    harness.exchange(vec![failure(Some(Duration::ZERO), false)]);
    harness.pass(seconds(5));
    harness.exchange(vec![failure(Some(Duration::ZERO), true)]);

    harness.publish_one(row("tries", "a"), unroutable());
    let notes = harness.exchange(vec![]);

    let ago = |note: &SystemicFailureNote| matches!(note, SystemicFailureNote::Failed { ago, .. } if *ago >= seconds(5));
    assert!(matches!(&notes[..], [note] if ago(note)), "{notes:?}");
}

/// A leader can hold a row twice. The success lies between the starts of the two attempts, and so before any failure.
#[test]
fn a_late_failure_of_an_old_attempt_does_not_mark_the_event_dead() {
    let mut harness = strict();
    harness.claimed([row("e", "a")]);
    let old_attempt = harness.take_in_flight("e");
    harness.others_succeed("a");
    harness.pass(seconds(1));
    harness.publish_one(row("e", "a"), unroutable());

    harness.feed(Input::Outcome(old_attempt.id, unroutable()));
    harness.settle_one();

    let retried = harness.publish_one(row("e", "a").attempt(2), unroutable());
    assert!(matches!(retried, Transition::Retry { .. }), "{retried:?}");
}

#[test]
fn a_dead_settlement_is_repeated_unchanged_after_another_attempt_has_failed() {
    let mut harness = strict();
    let suspect = harness.suspected(row("e", "a"));
    harness.claimed([suspect.clone()]);
    harness.publish(suspect, unroutable());
    harness.wait_for_settle();
    assert_eq!(dead(&harness.settling()), ["e"]);

    harness.settle_failed(down());
    harness.complete("e", unroutable());
    harness.wait_for_settle();

    assert_eq!(dead(&harness.settling()), ["e"]);
}

/// Relays date shared times back by the duration of their query, so the waiting relay may see a close success as earlier.
#[test]
fn a_success_is_shared_when_the_previous_one_was_too_close_to_the_failure() {
    for (distance, is_shared) in [(millis(1), true), (seconds(1), false)] {
        let mut harness = synchronized();
        harness.others_succeed("a");
        let succeeded = seconds(6);

        harness.exchange(vec![SystemicFailure {
            since: succeeded + distance,
            succeeded: Some(succeeded),
            ..failure(None, false)
        }]);
        let notes = harness.exchange(vec![]);

        assert_eq!(matches!(notes[..], [SystemicFailureNote::Succeeded { .. }]), is_shared, "{distance:?}");
    }
}

#[test]
fn undecodable_rows_are_marked_dead_again_after_every_requeue() {
    let mut harness = Harness::with_defaults();

    for _ in 0..10 {
        claim_undecodable(&mut harness, 2);
        assert_eq!(dead(&harness.settle_all()), ["odd0", "odd1"]);
    }
}

/// The producers may have broken in between.
#[test]
fn events_sent_before_the_first_undecodable_row_do_not_prove_that_the_table_works() {
    let mut harness = Harness::with_defaults();
    harness.others_succeed("a");

    claim_undecodable(&mut harness, 5);

    let settled = harness.settle_all();
    assert_eq!((settled.len(), dead(&settled).len()), (5, 4));
}
