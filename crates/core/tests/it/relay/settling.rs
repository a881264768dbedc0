//! How publish results are batched, written and retried.

use consign_core::ports::StoreError;
use consign_core::relay::{DeadHead, Input, RelaySettings, Report};
use consign_core::settle::{Settled, Transition};

use crate::harness::{Harness, confirmed, down, millis, rejected, row, rows, seconds};

fn batches_of(batch_rows: u32) -> RelaySettings {
    RelaySettings { batch_rows, ..RelaySettings::default() }
}

#[test]
fn a_result_waits_5_milliseconds_for_those_of_other_publishes() {
    let mut harness = Harness::publishing(3);
    harness.complete("e0", confirmed());
    harness.pass(millis(2));
    harness.complete("e1", confirmed());
    harness.pass(millis(2));
    assert!(harness.settles.is_empty());

    harness.pass(millis(1));

    assert_eq!(harness.settling().len(), 2);
}

#[test]
fn a_full_batch_does_not_wait() {
    let mut harness = Harness::new(batches_of(2), &["a"]);
    harness.claimed_of_more(rows("e", 2, "a"));
    harness.claimed(rows("f", 2, "a"));

    harness.complete("e0", confirmed());
    assert!(harness.settles.is_empty());
    harness.complete("e1", confirmed());

    assert_eq!(harness.settling().len(), 2);
}

#[test]
fn settlements_do_not_linger_when_nothing_is_in_flight() {
    let mut harness = Harness::with_defaults();
    harness.claimed([row("e", "a")]);

    harness.complete("e", confirmed());

    assert_eq!(harness.settling().len(), 1);
}

#[test]
fn a_success_soon_after_a_settle_lingers_unless_something_waits_for_it() {
    type Then = fn(&mut Harness);
    let usual = RelaySettings::default;
    let cases: [(&str, RelaySettings, Then, u64); 10] = [
        ("nothing waits", usual(), |_| {}, 250),
        ("no linger", RelaySettings { settle_linger: millis(0), ..usual() }, |_| {}, 0),
        ("no aggregate", RelaySettings::ordered(DeadHead::Block), |_| {}, 250),
        (
            "aggregate",
            RelaySettings::ordered(DeadHead::Block),
            |harness| harness.publish(row("c", "a").of("x"), confirmed()),
            5,
        ),
        ("shutdown", usual(), |harness| harness.feed(Input::Drain), 0),
        ("retry", usual(), |harness| harness.publish(row("c", "a"), rejected("no")), 5),
        ("backlog", usual(), |harness| harness.claimed_of_more([row("c", "a")]), 5),
        ("no room", usual(), |harness| harness.claimed(rows("c", 500, "a")), 5),
        ("suspect", usual(), |harness| harness.claimed([row("c", "a").swept_twice()]), 5),
        // The margin of 5 s starts 1 s after the claim.
        ("lease", RelaySettings { lease: seconds(6), settle_linger: seconds(2), ..usual() }, |_| {}, 1000),
    ];
    for (case, settings, then, waits) in cases {
        // The claims below must not use up the time that is measured.
        let mut harness = Harness::new(RelaySettings { poll_min: millis(5), ..settings }, &["a"]);
        let began = harness.now;
        harness.claimed(rows("e", 2, "a"));
        harness.complete("e0", confirmed());
        harness.wait_for_settle();
        let first = harness.now;
        harness.settled(Settled::Applied);
        harness.claimed([]);
        harness.complete("e1", confirmed());

        then(&mut harness);

        harness.wait_for_settle();
        let waited = harness.now.since(if case == "lease" { began } else { first });
        assert!((millis(waits)..=millis(waits + 10)).contains(&waited), "{case}: {waited:?}");
    }
}

#[test]
fn one_batch_is_open_at_a_time_and_the_next_follows_at_once() {
    let mut harness = Harness::new(batches_of(2), &["a"]);
    harness.claimed_of_more(rows("e", 2, "a"));
    harness.claimed_of_more(rows("f", 2, "a"));
    for event in ["e0", "e1", "f0", "f1"] {
        harness.complete(event, confirmed());
    }
    assert_eq!(harness.settles.len(), 1);

    harness.settled(Settled::Applied);

    assert_eq!(harness.settling().len(), 2);
}

#[test]
fn every_settlement_carries_the_token_of_its_own_claim() {
    let mut harness = Harness::with_defaults();
    let first = harness.claims[0].token().to_hex();
    harness.claimed_of_more([row("first", "a")]);
    let second = harness.claims[0].token().to_hex();
    harness.claimed([row("second", "a")]);

    harness.complete("first", confirmed());
    harness.complete("second", confirmed());
    harness.pass(millis(5));

    let mut settled = Vec::new();
    while let Some(batch) = harness.settles.front() {
        settled.extend(batch.settlements.iter().map(|one| one.token().to_hex()));
        harness.settled(Settled::Applied);
    }
    assert_eq!(settled, [first, second]);
}

#[test]
fn a_settle_that_failed_is_repeated_whole_and_later_settlements_wait_behind_it() {
    let mut harness = Harness::publishing(3);
    harness.complete_all("e", 0..2, &confirmed());
    harness.pass(millis(5));
    harness.settle_failed(down());
    harness.complete("e2", confirmed());
    assert!(harness.settles.is_empty());
    assert_eq!(harness.relay.held(), 3);

    harness.wait_for_settle();

    let ids: Vec<String> = harness.settling().into_iter().map(|(id, _)| id).collect();
    assert_eq!(ids, ["e0", "e1"]);
    harness.settled(Settled::Applied);
    assert_eq!(harness.settling().len(), 1);
    harness.settled(Settled::Applied);
    assert_eq!((harness.relay.totals().sent, harness.relay.held()), (3, 0));
}

#[test]
fn a_failed_settle_changed_nothing_and_is_no_repeat() {
    let mut harness = Harness::with_defaults();
    harness.publish(row("e", "a"), confirmed());
    assert!(!harness.settles[0].repeat);

    harness.settle_failed(StoreError::Contended("deadlock".into()));
    harness.pass(millis(5));

    assert!(!harness.settles[0].repeat);
}

#[test]
fn a_settle_whose_commit_got_no_answer_is_repeated_as_a_repeat() {
    let mut harness = Harness::with_defaults();
    harness.publish(row("e", "a"), confirmed());
    harness.settle_failed(StoreError::CommitUnknown("connection lost".into()));
    harness.wait_for_settle();
    assert!(harness.settles[0].repeat);

    harness.settle_failed(StoreError::Unavailable("still down".into()));
    harness.wait_for_settle();
    assert!(harness.settles[0].repeat);

    harness.settled(Settled::AlreadyApplied);
    assert_eq!((harness.relay.totals().sent, harness.relay.totals().fenced), (1, 0));
}

#[test]
fn failing_settles_back_off_without_losing_a_row() {
    let mut harness = Harness::with_defaults();
    let bad = harness.suspected(row("e1", "a"));
    harness.claimed([row("e0", "a"), bad]);
    harness.complete("e0", confirmed());
    harness.complete("e1", rejected("too large"));
    let mut pauses = Vec::new();

    for _ in 0..10 {
        pauses.push(harness.wait_for_settle());
        harness.settle_failed(down());
    }

    assert!(pauses[9] >= millis(2500) && pauses[9] <= seconds(5), "{pauses:?}");
    harness.wait_for_settle();
    harness.settle_all();
    assert_eq!((harness.relay.totals().sent, harness.relay.totals().dead), (2, 1));
}

#[test]
fn claims_that_succeed_do_not_hurry_a_settle_that_fails() {
    let mut harness = Harness::with_defaults();
    harness.claimed_of_more([row("e", "a")]);
    harness.complete("e", confirmed());
    for _ in 0..6 {
        harness.settle_failed(down());
        harness.wait_for_settle();
    }

    harness.claimed([]);
    harness.settle_failed(down());

    harness.pass(seconds(1));
    assert!(harness.settles.is_empty(), "the settle backoff is unchanged");
}

#[test]
fn fenced_rows_are_counted_and_reported_and_never_forced() {
    let mut harness = Harness::with_defaults();
    harness.publish(row("e", "a"), confirmed());

    harness.settled(Settled::Fenced);

    assert_eq!((harness.relay.totals().fenced, harness.relay.totals().sent), (1, 0));
    assert!(matches!(harness.reports.as_slice(), [Report::Fenced(id)] if id.as_str() == "e"));
    assert_eq!(harness.relay.held(), 0);
    harness.pass(seconds(60));
    assert!(harness.settles.is_empty(), "a fenced settle is not retried");
}

/// One row whose error text the database rejects must not block the other rows.
#[test]
fn a_rejected_value_is_narrowed_down_to_its_row_which_is_settled_with_a_plain_reason() {
    let mut harness = Harness::with_defaults();
    let bad = harness.suspected(row("e3", "a"));
    harness.claimed(rows("e", 3, "a").into_iter().chain([bad, row("e4", "a")]));
    for number in 0..5 {
        let bad = number == 3;
        harness.complete(&format!("e{number}"), if bad { rejected("a \0 byte") } else { confirmed() });
    }
    harness.pass(millis(5));
    let mut settled = Vec::new();

    while let Some(batch) = harness.settles.front() {
        let unfit = |to: &Transition| matches!(to, Transition::Dead { reason } if reason.contains('\0'));
        if batch.settlements.iter().any(|one| unfit(one.to())) {
            harness.settle_failed(StoreError::Data("invalid byte sequence 0x00".into()));
        } else {
            settled.extend(harness.settling());
            harness.settled(Settled::Applied);
        }
    }

    settled.sort_by(|one, other| one.0.cmp(&other.0));
    let ids: Vec<&str> = settled.iter().map(|(id, _)| id.as_str()).collect();
    assert_eq!(ids, ["e0", "e1", "e2", "e3", "e4"]);
    let reason = "the database rejected the original error text".into();
    assert_eq!(settled[3].1, Transition::Dead { reason });
    assert_eq!(harness.relay.held(), 0);
}

#[test]
fn a_row_that_is_rejected_without_its_reason_too_is_left_to_the_sweep() {
    const TURNS_MAX: usize = 20;
    for outcome in [confirmed(), rejected("too large")] {
        let mut harness = Harness::publishing(3);
        harness.complete("e0", confirmed());
        harness.complete("e1", outcome);
        harness.complete("e2", confirmed());
        harness.pass(millis(5));
        let mut settled = Vec::new();

        for _ in 0..TURNS_MAX {
            let Some(batch) = harness.settles.front() else { break };
            if batch.settlements.iter().any(|one| one.id().as_str() == "e1") {
                harness.settle_failed(StoreError::Mismatch("2 rows changed, not 1".into()));
                harness.pass(millis(200));
            } else {
                settled.extend(harness.settling().into_iter().map(|(id, _)| id));
                harness.settled(Settled::Applied);
            }
        }

        settled.sort();
        assert_eq!(settled, ["e0", "e2"]);
        assert_eq!(harness.relay.held(), 0);
    }
}

#[test]
fn a_repeated_batch_that_is_narrowed_down_stays_a_repeat() {
    let mut harness = Harness::publishing(2);
    harness.complete("e0", confirmed());
    harness.complete("e1", rejected("a \0 byte"));
    harness.pass(millis(5));
    harness.settle_failed(StoreError::CommitUnknown("connection lost".into()));
    harness.wait_for_settle();

    harness.settle_failed(StoreError::Data("invalid byte sequence 0x00".into()));

    assert_eq!(harness.settling().len(), 1);
    assert!(harness.settles[0].repeat);
}

#[test]
fn a_batch_that_times_out_is_halved() {
    let mut harness = Harness::publishing(4);
    harness.complete_all("e", 0..4, &confirmed());
    harness.wait_for_settle();

    harness.pass(seconds(15));
    harness.settle_failed(StoreError::CommitUnknown("timed out".into()));

    for half in [["e0", "e1"], ["e2", "e3"]] {
        harness.wait_for_settle();
        let ids: Vec<String> = harness.settling().into_iter().map(|(id, _)| id).collect();
        assert_eq!(ids, half);
        assert!(harness.settles[0].repeat);
        harness.settled(Settled::Applied);
    }
}
