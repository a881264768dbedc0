//! The row transition that follows each publish outcome.

use std::time::Duration;

use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::relay::Report;
use consign_core::retry::{RetryPolicy, UnroutablePolicy};
use consign_core::settle::Transition;

use crate::harness::{
    Harness, channel_closed, confirmed, connection_lost, millis, refused, rejected, row, seconds, timed_out,
    unroutable,
};

#[test]
fn only_confirmed_leads_to_sent() {
    let others = [
        unroutable(),
        rejected("message larger than 16 MiB"),
        refused(),
        timed_out(),
        connection_lost(),
        channel_closed(),
        Outcome::Unknown(UnknownReason::Abandoned),
    ];
    for outcome in others {
        let mut harness = Harness::with_defaults();
        harness.publish(row("e", "a"), outcome.clone());
        // Messages from a closed channel are retried once, alone.
        if !harness.in_flight.is_empty() {
            harness.complete("e", outcome.clone());
        }

        let to = harness.settle_one();

        assert!(!matches!(to, Transition::Sent(_)), "{outcome:?} led to {to:?}");
        assert_eq!(harness.relay.totals().sent, 0);
    }

    let to = Harness::with_defaults().publish_one(row("e", "a"), confirmed());
    assert!(matches!(to, Transition::Sent(_)));
}

#[test]
fn a_message_that_is_rejected_again_while_others_are_sent_is_dead_and_reported() {
    let mut harness = Harness::with_defaults();
    let poison = harness.suspected(row("poison", "a"));

    let to = harness.publish_one(poison, rejected("message larger than 16 MiB"));

    assert_eq!(to, Transition::Dead { reason: "message larger than 16 MiB".into() });
    assert!(matches!(&harness.reports[..], [Report::Dead(id, _)] if id.as_str() == "poison"));
    assert_eq!(harness.relay.totals().dead, 1);
}

#[test]
fn a_rejected_message_does_not_affect_other_messages() {
    let mut harness = Harness::publishing(3);

    harness.complete("e1", rejected("message larger than 16 MiB"));
    harness.complete("e0", confirmed());
    harness.complete("e2", confirmed());

    let settled = harness.settle_all();
    let sent = settled.iter().filter(|(_, to)| matches!(to, Transition::Sent(_))).count();
    assert_eq!(sent, 2, "{settled:?}");
}

/// One full queue does not open the breaker while other queues work, so its rows must back off on their own.
#[test]
fn a_refused_row_waits_longer_with_its_attempts_and_its_age() {
    let retry = RetryPolicy { jitter: 0.0, ..RetryPolicy::default() };
    let cases = [
        (1, 0, 1_100),
        (2, 0, 2_100),
        (4, 0, 8_100),
        (1, 40, 40_100),
        (1, 3_600, 300_100),
        (50, 86_400, 300_100),
    ];
    for (attempt, age, delay) in cases {
        let row = row("e", "a").attempt(attempt).age(seconds(age));

        let to = Harness::with_retry(retry).publish_one(row, refused());

        let expected = Transition::Release { delay: millis(delay), why: "nack".into() };
        assert_eq!(to, expected, "attempt {attempt} after {age} s");
    }
}

/// The row should be due soon after the destination recovers.
#[test]
fn the_delay_ignores_the_row_age_while_the_destination_is_unavailable() {
    let retry = RetryPolicy { jitter: 0.0, ..RetryPolicy::default() };
    let mut harness = Harness::with_retry(retry);
    harness.claimed([row("e", "a").age(seconds(3_600))]);
    harness.unavailable("a");

    harness.complete("e", refused());

    let delay = Duration::from_millis(1_100);
    assert_eq!(harness.settle_one(), Transition::Release { delay, why: "nack".into() });
}

#[test]
fn an_unroutable_type_is_reported_once_a_minute() {
    let mut harness = Harness::publishing(3);

    harness.complete_all("e", 0..2, &unroutable());
    assert_eq!(harness.reports.len(), 1, "{:?}", harness.reports);
    harness.settle_all();
    harness.pass(seconds(61));
    harness.claimed([]);
    harness.publish_one(row("later", "a"), unroutable());

    let reported = harness.reports.iter().filter(|report| matches!(report, Report::Unroutable(..))).count();
    assert_eq!((reported, harness.relay.totals().unroutable), (2, 3));
}

#[test]
fn rows_are_counted_by_their_result() {
    let mut harness = Harness::publishing(10);

    harness.complete("e0", confirmed());
    harness.complete_all("e", 1..3, &unroutable());
    harness.complete_all("e", 3..6, &refused());
    harness.complete_all("e", 6..10, &rejected("too large"));
    harness.settle_all();

    let totals = harness.relay.totals();
    assert_eq!((totals.sent, totals.retried, totals.released, totals.dead), (1, 6, 3, 0));
    assert_eq!((totals.unroutable, totals.refused, totals.unknown, totals.fenced), (2, 3, 0, 0));
    assert_eq!((totals.claimed, totals.published, totals.late_outcomes), (10, 10, 0));
}

#[test]
fn a_refused_row_waits_for_retry_after_up_to_an_hour() {
    for (asked, delay) in [(seconds(90), seconds(90)), (Duration::from_hours(100_000), seconds(3_600))] {
        let outcome = Outcome::Refused { reason: "503".into(), retry_after: Some(asked) };

        let to = Harness::with_defaults().publish_one(row("e", "a"), outcome);

        assert_eq!(to, Transition::Release { delay, why: "503".into() }, "Retry-After {asked:?}");
    }
}

#[test]
fn unroutable_is_retried_counted_and_reported_loudly() {
    let mut harness = Harness::with_defaults();

    let to = harness.publish_one(row("e", "a"), unroutable());

    let Transition::Retry { why, .. } = to else { panic!("{to:?}") };
    assert_eq!(why, "unroutable: 312 NO_ROUTE (route key \"a\")");
    assert!(matches!(&harness.reports[..], [Report::Unroutable(id, _, _)] if id.as_str() == "e"));
    assert_eq!(harness.relay.totals().unroutable, 1);
}

#[test]
fn the_policy_may_say_that_unroutable_is_dead() {
    let retry = RetryPolicy { unroutable: UnroutablePolicy::Dead, ..RetryPolicy::default() };
    let mut harness = Harness::with_retry(retry);
    let bad = harness.suspected(row("e", "a"));

    let to = harness.publish_one(bad, unroutable());

    assert!(matches!(to, Transition::Dead { .. }), "{to:?}");
}

#[test]
fn dead_lettering_needs_the_attempt_limit_and_the_minimum_age() {
    let hour = Duration::from_hours(1);
    let cases = [(19, hour, false), (20, seconds(60), false), (20, hour, true), (200, seconds(60), false)];
    for (attempt, age, expected) in cases {
        let mut harness = Harness::with_defaults();
        let bad = harness.suspected(row("e", "a").attempt(attempt).age(age));

        let to = harness.publish_one(bad, unroutable());

        let reason = "given up after 20 attempts: unroutable: 312 NO_ROUTE (route key \"a\")";
        let recorded = if let Transition::Dead { reason } = &to { Some(reason.as_str()) } else { None };
        assert_eq!(recorded, expected.then_some(reason), "attempt {attempt} at age {age:?} led to {to:?}");
    }
}
