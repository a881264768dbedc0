//! A row whose status update the database always rejects must not block other rows.

use std::time::Duration;

use consign_core::event::EventId;
use consign_core::ports::{Claimed, StoreError};
use consign_core::relay::{Input, Report};
use consign_core::settle::{Settled, Transition};

use crate::harness::{Harness, confirmed, rejected, row, rows};

const MINUTE: Duration = Duration::from_mins(1);

/// Settles all rows against a status column that accepts only `words`, and returns the accepted transitions.
fn settle_by(harness: &mut Harness, words: &[&str]) -> Vec<(String, Transition)> {
    let mut settled = Vec::new();
    loop {
        if harness.settles.is_empty() {
            harness.pass(Duration::from_millis(5));
        }
        let Some(batch) = harness.settles.front() else { return settled };
        if batch.settlements.iter().all(|one| words.contains(&one.to().status())) {
            settled.extend(harness.settling());
            harness.settled(Settled::Applied);
        } else {
            harness.settle_failed(StoreError::Data("Data truncated for column 'status'".into()));
        }
    }
}

fn named(harness: &Harness) -> Vec<&str> {
    let names = harness.reports.iter().filter_map(|report| match report {
        Report::Unsettled(id, ..) => Some(id.as_str()),
        _ => None,
    });
    names.collect()
}

#[test]
fn an_event_that_cannot_be_marked_sent_comes_again_a_minute_later_and_the_claims_go_on() {
    let mut harness = Harness::with_defaults();
    harness.publish(row("e", "a"), confirmed());

    let settled = settle_by(&mut harness, &["NEW", "SENDING"]);

    let [(id, Transition::Retry { delay, why })] = &settled[..] else { panic!("{settled:?}") };
    assert_eq!((id.as_str(), *delay), ("e", MINUTE));
    assert!(why.contains("SENT") && why.contains("Data truncated"), "{why}");
    assert_eq!(named(&harness), ["e"]);
    harness.pass(Duration::from_secs(1));
    assert!(!harness.claims.is_empty());
}

#[test]
fn an_event_that_cannot_go_dead_comes_again_a_minute_later_and_its_neighbours_are_settled() {
    let mut harness = Harness::with_defaults();
    let bad = harness.suspected(row("e1", "a"));
    harness.claimed([row("e0", "a"), bad, row("e2", "a")]);
    harness.complete("e0", confirmed());
    harness.complete("e1", rejected("too large"));
    harness.complete("e2", confirmed());

    let settled = settle_by(&mut harness, &["NEW", "SENT"]);

    let back: Vec<_> = settled.iter().filter(|(_, to)| to.status() == "NEW").collect();
    let [(id, Transition::Retry { delay, .. })] = &back[..] else { panic!("{settled:?}") };
    assert_eq!((id.as_str(), *delay, settled.len()), ("e1", MINUTE, 3));
}

#[test]
fn a_row_that_was_never_published_and_cannot_go_dead_gets_its_attempt_back() {
    let mut harness = Harness::with_defaults();
    let malformed = harness.claim_request().malformed(EventId::stored("odd"), "headers: not an object");
    harness.feed(Input::Claimed(Claimed { to_settle: vec![malformed], ..Claimed::default() }));

    let settled = settle_by(&mut harness, &["NEW"]);

    assert!(matches!(&settled[..], [(_, Transition::Release { delay: MINUTE, .. })]), "{settled:?}");
}

/// Every retry publishes another duplicate, so the retries must end.
#[test]
fn an_event_that_cannot_be_marked_sent_is_dead_lettered_after_its_last_attempt() {
    let mut harness = Harness::with_defaults();
    let exhausted = || row("e", "a").attempt(20).age(Duration::from_hours(1));
    harness.publish(exhausted(), confirmed());
    let settled = settle_by(&mut harness, &["NEW", "DEAD"]);
    assert!(
        matches!(&settled[..], [(_, Transition::Retry { .. })]),
        "no event has been SENT yet, so this one is retried: {settled:?}"
    );
    harness.claimed([]);
    harness.others_succeed("a");

    harness.publish(exhausted(), confirmed());
    let settled = settle_by(&mut harness, &["NEW", "DEAD"]);

    let [(_, Transition::Dead { reason })] = &settled[..] else { panic!("{settled:?}") };
    assert!(
        reason.starts_with("given up after 20 attempts: the database rejected the status SENT"),
        "{reason}"
    );
}

#[test]
fn nothing_is_dead_lettered_while_the_store_rejects_every_sent_status() {
    let mut harness = Harness::with_defaults();
    harness.others_succeed("a");
    for attempt in [1, 20] {
        harness.claimed(["e0", "e1"].map(|id| row(id, "a").attempt(attempt).age(Duration::from_hours(1))));
        harness.complete_all("e", 0..2, &confirmed());

        let settled = settle_by(&mut harness, &["NEW", "DEAD"]);

        assert!(
            matches!(&settled[..], [(_, Transition::Retry { .. }), (_, Transition::Retry { .. })]),
            "{settled:?}"
        );
        harness.pass(MINUTE);
        harness.claimed([]);
    }
}

#[test]
fn an_event_that_takes_no_status_at_all_is_left_to_its_lease_and_the_claims_go_on() {
    let mut harness = Harness::publishing(2);
    harness.complete("e0", confirmed());
    harness.complete("e1", rejected("too large"));

    let settled = settle_by(&mut harness, &[]);

    assert_eq!((settled.len(), harness.relay.held()), (0, 0));
    harness.pass(Duration::from_secs(1));
    assert!(!harness.claims.is_empty());
}

#[test]
fn thousands_of_rejected_rows_are_staggered_and_a_hundred_are_reported() {
    let mut harness = Harness::with_defaults();
    let mut last = Duration::ZERO;
    for batch in 0..10 {
        harness.claimed(rows(&format!("e{batch}-"), 200, "a"));
        harness.complete_all(&format!("e{batch}-"), 0..200, &confirmed());
        for (_, to) in settle_by(&mut harness, &["NEW"]) {
            let Transition::Retry { delay, .. } = to else { panic!("{to:?}") };
            last = last.max(delay);
        }
    }

    assert!(
        last >= MINUTE + Duration::from_secs(19),
        "2000 rows at 100 in a second, the last after {last:?}"
    );
    assert_eq!(named(&harness).len(), 100);
}
