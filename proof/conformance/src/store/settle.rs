//! Tests for recording publish results.

use std::time::{Duration, Instant};

use consign_core::lease::Claim;
use consign_core::settle::{SettleBatch, Settled, Settlement};

use super::request::{claim, settle, settle_batch};
use super::settlement::{retry, sent};
use super::{NewRow, StoreFixture, row, with_rows};
use crate::waiting::millis_since;

/// The tolerance for a delay, in addition to the time that the test itself took.
const TOLERANCE_MILLIS: i64 = 5_000;
const DELAY: Duration = Duration::from_mins(1);

type Settle = fn(Claim) -> Settlement;

async fn claim_one<F: StoreFixture>(fixture: &F) -> Claim {
    claim(&fixture.store(), 1).await.claims.pop().expect("a row is due")
}

pub(super) async fn with_one_claim<F: StoreFixture>(kind: F::Kind) -> (F, Claim) {
    let fixture = with_rows::<F>(kind, [NewRow::new("event")]).await;
    let claim = claim_one(&fixture).await;
    (fixture, claim)
}

/// Settles a claimed row with `transition` and checks the row. A NEW row must be due after [`DELAY`].
async fn assert_settled<F: StoreFixture>(
    kind: F::Kind,
    transition: Settle,
    expected: (&str, u32),
    error: &str,
) {
    let (fixture, claim) = with_one_claim::<F>(kind).await;
    let began = Instant::now();

    let answers = settle(&fixture.store(), vec![transition(claim)]).await;

    assert_eq!(answers, [Settled::Applied]);
    let stored = row(&fixture, "event").await;
    assert_eq!((stored.status.as_str(), stored.attempts), expected);
    assert_eq!((stored.token, stored.leased), (None, false));
    if stored.status == "NEW" {
        let wanted = i64::try_from(DELAY.as_millis()).expect("a short delay");
        let least = wanted - TOLERANCE_MILLIS - millis_since(began);
        assert!((least..=wanted).contains(&stored.due_in_millis), "due in {} ms", stored.due_in_millis);
    }
    if fixture.capabilities().full_table {
        assert!(stored.last_error.is_some_and(|last| last.contains(error)), "expected the error {error:?}");
    }
}

/// The row becomes SENT and its lease is cleared, or the row is deleted.
pub async fn sent_ends_the_row<F: StoreFixture>(kind: F::Kind) {
    let (fixture, claim) = with_one_claim::<F>(kind).await;

    let answers = settle(&fixture.store(), vec![sent(claim)]).await;

    assert_eq!(answers, [Settled::Applied]);
    assert_sent(&fixture, "event").await;
    if fixture.capabilities().keeps_sent {
        let stored = row(&fixture, "event").await;
        assert_eq!(stored.attempts, 1);
        assert_eq!((stored.token, stored.leased), (None, false));
    }
}

/// Asserts that the row is SENT, or deleted if the store does not keep sent rows.
pub(super) async fn assert_sent<F: StoreFixture>(fixture: &F, id: &str) {
    let stored = fixture.row(id).await.map(|row| row.status);
    let wanted = fixture.capabilities().keeps_sent.then_some("SENT");
    assert_eq!(stored.as_deref(), wanted, "row {id:?}");
}

pub async fn retry_keeps_the_attempt_and_waits_for_the_delay<F: StoreFixture>(kind: F::Kind) {
    assert_settled::<F>(kind, |claim| retry(claim, DELAY), ("NEW", 1), "NO_ROUTE").await;
}

/// The row becomes NEW and due after the delay, and the attempt is not counted.
pub async fn release_does_not_count_the_attempt<F: StoreFixture>(kind: F::Kind) {
    assert_settled::<F>(kind, |claim| claim.release(DELAY, "broker down"), ("NEW", 0), "broker down").await;
}

pub async fn dead_keeps_its_reason<F: StoreFixture>(kind: F::Kind) {
    assert_settled::<F>(kind, |claim| claim.dead("body too large"), ("DEAD", 1), "body too large").await;
}

async fn claimed_again<F: StoreFixture>(fixture: &F) -> Claim {
    let store = fixture.store();
    fixture.expire_lease("event").await;
    super::sweep::sweep(&store, 10, Duration::ZERO).await;
    fixture.make_due("event").await;
    claim_one(fixture).await
}

/// A slow relay must not settle a row that another relay has claimed since (`xavierjohn/Trellis#644`).
pub async fn an_old_token_is_fenced_and_changes_nothing<F: StoreFixture>(kind: F::Kind) {
    let transitions: [(&str, Settle); 4] = [
        ("sent", sent),
        ("retry", |claim| retry(claim, DELAY)),
        ("release", |claim| claim.release(DELAY, "late")),
        ("dead", |claim| claim.dead("late")),
    ];
    for (name, transition) in transitions {
        let (fixture, old) = with_one_claim::<F>(kind).await;
        let current = claimed_again(&fixture).await;
        let before = row(&fixture, "event").await;

        let answers = settle(&fixture.store(), vec![transition(old)]).await;

        assert_eq!(answers, [Settled::Fenced], "{name}");
        let after = row(&fixture, "event").await;
        assert_eq!((&after.status, after.attempts), (&before.status, before.attempts), "{name}");
        assert_eq!((&after.token, &after.last_error), (&before.token, &before.last_error), "{name}");
        assert_eq!(settle(&fixture.store(), vec![sent(current)]).await, [Settled::Applied], "{name}");
    }
}

/// A store may settle the rows of several claims with one statement.
pub async fn a_token_in_a_batch_is_valid_only_for_the_rows_of_its_claim<F: StoreFixture>(kind: F::Kind) {
    let (fixture, old) = with_one_claim::<F>(kind).await;
    fixture.insert(NewRow::new("other")).await.unwrap();
    fixture.expire_lease("event").await;
    super::sweep::sweep(&fixture.store(), 10, Duration::ZERO).await;
    fixture.make_due("event").await;
    let mut current = claim(&fixture.store(), 2).await.claims;
    current.sort_by(|one, other| one.event().id.cmp(&other.event().id));
    let [event, other] = current.try_into().expect("both rows are due");

    let answers = settle(&fixture.store(), vec![sent(old), sent(other)]).await;

    assert_eq!(answers, [Settled::Fenced, Settled::Applied]);
    assert_eq!(settle(&fixture.store(), vec![sent(event)]).await, [Settled::Applied]);
}

/// A late settle must not overwrite the result of a newer claim (`Particular/ServiceControl#5812`).
pub async fn a_late_settle_does_not_undo_a_later_one<F: StoreFixture>(kind: F::Kind) {
    let (fixture, old) = with_one_claim::<F>(kind).await;
    let current = claimed_again(&fixture).await;
    settle(&fixture.store(), vec![current.dead("rejected")]).await;

    let answers = settle(&fixture.store(), vec![sent(old)]).await;

    assert_eq!(answers, [Settled::Fenced]);
    assert_eq!(row(&fixture, "event").await.status, "DEAD");
}

/// A settle can be retried after a lost reply without changing the rows again.
pub async fn a_repeated_settle_is_already_applied<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, ["a", "b", "c", "d"].map(NewRow::new)).await;
    let store = fixture.store();
    let mut claims = claim(&store, 4).await.claims.into_iter();
    let mut next = || claims.next().expect("four rows are due");
    let settlements =
        vec![sent(next()), retry(next(), DELAY), next().release(DELAY, ""), next().dead("rejected")];
    let first = SettleBatch { settlements, repeat: false };
    assert_eq!(settle_batch(&store, &first).await, [Settled::Applied; 4]);

    let repeat = SettleBatch { settlements: first.settlements, repeat: true };
    let answers = settle_batch(&store, &repeat).await;

    assert_eq!(answers, [Settled::AlreadyApplied; 4]);
    assert_sent(&fixture, "a").await;
    for (id, attempts) in [("b", 1), ("c", 0), ("d", 1)] {
        assert_eq!(row(&fixture, id).await.attempts, attempts, "row {id} must not be counted twice");
    }
}

pub async fn a_repeated_settle_after_another_claim_is_fenced<F: StoreFixture>(kind: F::Kind) {
    let (fixture, claim) = with_one_claim::<F>(kind).await;
    let first = SettleBatch { settlements: vec![claim.release(Duration::ZERO, "")], repeat: false };
    settle_batch(&fixture.store(), &first).await;
    fixture.make_due("event").await;
    let current = claim_one(&fixture).await;
    let before = row(&fixture, "event").await;

    let repeat = SettleBatch { settlements: first.settlements, repeat: true };
    let answers = settle_batch(&fixture.store(), &repeat).await;

    assert_eq!(answers, [Settled::Fenced]);
    assert_eq!(row(&fixture, "event").await.token, before.token);
    assert_eq!(settle(&fixture.store(), vec![sent(current)]).await, [Settled::Applied]);
}

/// Only a settle that is flagged as a retry may be reported as already applied.
pub async fn a_first_settle_of_a_settled_row_is_fenced<F: StoreFixture>(kind: F::Kind) {
    let (fixture, old) = with_one_claim::<F>(kind).await;
    let current = claimed_again(&fixture).await;
    settle(&fixture.store(), vec![sent(current)]).await;

    let answers = settle(&fixture.store(), vec![sent(old)]).await;

    assert_eq!(answers, [Settled::Fenced]);
}

pub async fn a_mixed_batch_is_answered_in_its_order<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, ["a", "b", "c", "d", "e"].map(NewRow::new)).await;
    let store = fixture.store();
    let mut claims = claim(&store, 5).await.claims;
    fixture.expire_lease("d").await;
    super::sweep::sweep(&store, 10, DELAY).await;

    let mut take = |id: &str| {
        let at = claims.iter().position(|claim| claim.event().id.as_str() == id).expect("the row is due");
        claims.swap_remove(at)
    };
    let batch = vec![
        take("e").dead("rejected"),
        sent(take("d")),
        retry(take("b"), DELAY),
        sent(take("a")),
        take("c").release(DELAY, ""),
    ];
    let answers = settle(&store, batch).await;

    let applied = Settled::Applied;
    assert_eq!(answers, [applied, Settled::Fenced, applied, applied, applied]);
    assert_sent(&fixture, "a").await;
    for (id, status, attempts) in [("b", "NEW", 1), ("c", "NEW", 0), ("d", "NEW", 1), ("e", "DEAD", 1)] {
        let stored = row(&fixture, id).await;
        assert_eq!((stored.status.as_str(), stored.attempts), (status, attempts), "row {id}");
    }
}

pub async fn a_settle_of_a_deleted_row_is_fenced<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, ["gone", "here"].map(NewRow::new)).await;
    let claims = claim(&fixture.store(), 2).await.claims;
    fixture.delete("gone").await;

    let batch = claims.into_iter().map(sent).collect::<Vec<_>>();
    let order: Vec<String> = batch.iter().map(|settlement| settlement.id().as_str().to_owned()).collect();
    let answers = settle(&fixture.store(), batch).await;

    for (id, answer) in order.iter().zip(answers) {
        let wanted = if id == "gone" { Settled::Fenced } else { Settled::Applied };
        assert_eq!(answer, wanted, "row {id}");
    }
    assert_sent(&fixture, "here").await;
}

/// A batch of 700 rows settles in one call, even if some rows are fenced.
pub async fn a_large_batch_settles_whole<F: StoreFixture>(kind: F::Kind) {
    const ROWS: u32 = 700;
    let fixture =
        with_rows::<F>(kind, (0..ROWS).map(|number| NewRow::new(format!("event-{number:03}")))).await;
    let store = fixture.store();
    let claims = claim(&store, ROWS).await.claims;
    assert_eq!(claims.len(), 700);
    for id in ["event-007", "event-333"] {
        fixture.delete(id).await;
    }

    let answers = settle(&store, claims.into_iter().map(sent).collect()).await;

    assert_eq!(answers.len(), 700);
    assert_eq!(answers.iter().filter(|answer| **answer == Settled::Fenced).count(), 2);
    for id in ["event-000", "event-699"] {
        assert_sent(&fixture, id).await;
    }
}

/// A long or unusual error text must not fail the settle (`Open-Web-Analytics/Open-Web-Analytics#1032`,
/// `xibosignage/xibo#2702`).
pub async fn a_huge_reason_never_fails_a_settle<F: StoreFixture>(kind: F::Kind) {
    let (fixture, claim) = with_one_claim::<F>(kind).await;

    let reason = "r\u{e9}fus\u{e9} \u{1f6ab}\0".repeat(100_000);
    let answers = settle(&fixture.store(), vec![claim.dead(reason)]).await;

    assert_eq!(answers, [Settled::Applied]);
    let stored = row(&fixture, "event").await;
    assert_eq!(stored.status, "DEAD");
    if fixture.capabilities().full_table {
        assert!(stored.last_error.is_some_and(|error| error.starts_with("r\u{e9}fus\u{e9} ")));
    }
}
