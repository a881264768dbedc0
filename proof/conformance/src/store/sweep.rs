//! Tests for recovering rows whose lease has expired.

use std::sync::Arc;
use std::time::{Duration, Instant};

use consign_core::ports::{OutboxStore, StoreError};
use consign_core::settle::{Settled, SweepRequest, Swept};
use tokio::sync::Barrier;
use tokio::task::JoinSet;

use super::request::{claim, ids, settle, sweeping, uncontended};
use super::settle::with_one_claim;
use super::settlement::{is_suspected, retry, sent};
use super::{NewRow, StoreFixture, insert_all, row, with_rows};
use crate::waiting::{millis_since, within};

const TIMEOUT: Duration = Duration::from_secs(30);
const DELAY: Duration = Duration::from_mins(1);

/// Sweeps, retrying after lock contention.
pub(crate) async fn sweep<S: OutboxStore>(store: &S, limit: u32, delay: Duration) -> Swept {
    sweep_as(store, sweeping(limit, delay)).await
}

async fn sweep_as<S: OutboxStore>(store: &S, request: SweepRequest) -> Swept {
    uncontended(|| store.sweep(request)).await.expect("the sweep succeeds")
}

async fn with_expired<F: StoreFixture>(kind: F::Kind, names: &[&str]) -> F {
    let fixture = with_rows::<F>(kind, names.iter().map(|id| NewRow::new(*id))).await;
    let rows = u32::try_from(names.len()).expect("a few rows");
    assert_eq!(claim(&fixture.store(), rows).await.claims.len(), names.len());
    for id in names {
        fixture.expire_lease(id).await;
    }
    fixture
}

/// Simulates a relay crash: claims the row, lets its lease expire and sweeps it.
async fn crash_on<F: StoreFixture>(fixture: &F, id: &str) {
    fixture.make_due(id).await;
    let claimed = claim(&fixture.store(), 100).await;
    assert!(ids(&claimed).contains(&id), "row {id} is claimed");
    fixture.expire_lease(id).await;
    let swept = sweep(&fixture.store(), 100, Duration::ZERO).await;
    assert_eq!(swept, Swept { returned: 1, dead: 0 });
    fixture.make_due(id).await;
}

pub async fn an_expired_lease_goes_back_to_new_after_the_delay<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_expired::<F>(kind, &["event"]).await;
    let began = Instant::now();

    let swept = sweep(&fixture.store(), 10, DELAY).await;

    assert_eq!(swept, Swept { returned: 1, dead: 0 });
    let stored = row(&fixture, "event").await;
    assert_eq!((stored.status.as_str(), stored.attempts), ("NEW", 1));
    assert_eq!(stored.token, None);
    let least = 55_000 - millis_since(began);
    assert!((least..=60_000).contains(&stored.due_in_millis), "due in {} ms", stored.due_in_millis);
    assert!(ids(&claim(&fixture.store(), 10).await).is_empty());
}

pub async fn a_valid_lease_is_not_swept<F: StoreFixture>(kind: F::Kind) {
    let (fixture, claim) = with_one_claim::<F>(kind).await;

    let swept = sweep(&fixture.another_store().await, 10, DELAY).await;

    assert_eq!(swept, Swept::default());
    assert_eq!(row(&fixture, "event").await.status, "SENDING");

    assert_eq!(settle(&fixture.store(), vec![sent(claim)]).await, [Settled::Applied]);
}

/// A sweep marks a row DEAD only if it has no attempts left, is old enough and was swept twice before.
pub async fn a_row_swept_again_and_again_goes_dead_at_the_attempts_cap<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, [NewRow { attempts: 2, ..NewRow::new("killer") }]).await;
    let policy = SweepRequest { attempts_max: 4, ..sweeping(10, Duration::ZERO) };
    crash_on(&fixture, "killer").await;

    claim(&fixture.store(), 10).await;
    fixture.expire_lease("killer").await;
    let young = sweep_as(&fixture.store(), policy).await;
    fixture.make_due("killer").await;
    claim(&fixture.store(), 10).await;
    fixture.expire_lease("killer").await;
    let old = SweepRequest { min_age_before_dead: Duration::ZERO, ..policy };
    let old = sweep_as(&fixture.store(), old).await;

    assert_eq!((young, old), (Swept { returned: 1, dead: 0 }, Swept { returned: 0, dead: 1 }));
    let stored = row(&fixture, "killer").await;
    assert_eq!((stored.status.as_str(), stored.attempts, stored.token), ("DEAD", 5, None));
}

/// Rows can exceed their attempt limit and still be retried. One relay crash must not mark all of them DEAD.
pub async fn a_row_whose_last_attempt_was_settled_outlives_a_sweep<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, [NewRow { attempts: 50, ..NewRow::new("kept") }]).await;
    let kept = claim(&fixture.store(), 10).await.claims.pop().expect("the row is due");
    settle(&fixture.store(), vec![retry(kept, Duration::from_millis(100))]).await;
    fixture.make_due("kept").await;
    assert_eq!(claim(&fixture.store(), 10).await.claims.len(), 1);
    fixture.expire_lease("kept").await;

    let request = SweepRequest { min_age_before_dead: Duration::ZERO, ..sweeping(10, DELAY) };
    let swept = sweep_as(&fixture.store(), request).await;

    // Without `last_outcome`, the previous result is unknown, so only age and attempts decide.
    let outlives = fixture.capabilities().keeps_outcome;
    assert_eq!(swept, Swept { returned: u32::from(outlives), dead: u32::from(!outlives) });
}

pub async fn a_sweep_takes_at_most_its_limit<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_expired::<F>(kind, &["a", "b", "c"]).await;

    let first = sweep(&fixture.store(), 2, DELAY).await;
    let second = sweep(&fixture.store(), 2, DELAY).await;
    let third = sweep(&fixture.store(), 2, DELAY).await;

    assert_eq!((first.returned, second.returned, third.returned), (2, 1, 0));
}

pub async fn a_swept_row_is_fenced_for_its_old_owner<F: StoreFixture>(kind: F::Kind) {
    let (fixture, old) = with_one_claim::<F>(kind).await;
    fixture.expire_lease("event").await;
    sweep(&fixture.store(), 10, DELAY).await;

    let answers = settle(&fixture.store(), vec![sent(old)]).await;

    assert_eq!(answers, [Settled::Fenced]);
    assert_eq!(row(&fixture, "event").await.status, "NEW");
}

/// One expired lease does not make a row a suspected poison message.
pub async fn a_row_swept_once_is_claimed_with_others<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, [NewRow::new("unlucky")]).await;
    crash_on(&fixture, "unlucky").await;
    insert_all(&fixture, [NewRow::new("other")]).await;

    let claimed = claim(&fixture.store(), 10).await;

    assert_eq!(claimed.claims.len(), 2);
    assert!(claimed.claims.into_iter().all(|claim| !is_suspected(claim)));
}

pub async fn a_crash_during_a_retry_makes_a_suspect_but_no_dead_letter<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, [NewRow { attempts: 50, ..NewRow::new("failed") }]).await;
    crash_on(&fixture, "failed").await;

    let claim = claim(&fixture.store(), 10).await.claims.pop().expect("the row is due");
    fixture.expire_lease("failed").await;
    let request = SweepRequest { min_age_before_dead: Duration::ZERO, ..sweeping(10, DELAY) };
    let swept = sweep_as(&fixture.store(), request).await;

    // Without `last_outcome`, the table shows only the last crash.
    let is_blamed = !fixture.capabilities().keeps_outcome;
    assert_eq!((is_suspected(claim), swept.dead), (true, u32::from(is_blamed)));
}

/// Claiming a suspected poison message alone keeps it from affecting other rows if it crashes the relay.
pub async fn a_row_swept_twice_is_claimed_alone_and_suspected<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, [NewRow::new("killer")]).await;
    crash_on(&fixture, "killer").await;
    crash_on(&fixture, "killer").await;
    insert_all(&fixture, ["a", "b"].map(|id| NewRow::new(id).due_in_millis(-60_000))).await;
    insert_all(&fixture, ["y", "z"].map(|id| NewRow::new(id).due_in_millis(-1))).await;

    let before = claim(&fixture.store(), 10).await;
    let alone = claim(&fixture.store(), 10).await;
    let after = claim(&fixture.store(), 10).await;

    assert_eq!(ids(&before), ["a", "b"], "earlier rows are claimed without the suspected row");
    assert_eq!(ids(&alone), ["killer"], "the suspected row is claimed alone");
    assert_eq!(ids(&after), ["y", "z"], "later rows wait for the next claim");
    assert!((before.more, alone.more) == (true, true), "the relay must be asked to claim again");
    assert!(alone.claims.into_iter().all(is_suspected), "the row must be flagged as suspected");
    let mut others = before.claims.into_iter().chain(after.claims);
    assert!(others.all(|claim| !is_suspected(claim)), "other rows must not be flagged");
}

/// A settle shows that the row did not crash the relay.
pub async fn a_settle_clears_the_poison_suspicion<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, [NewRow::new("cleared")]).await;
    crash_on(&fixture, "cleared").await;
    crash_on(&fixture, "cleared").await;
    let suspect = claim(&fixture.store(), 10).await.claims.pop().expect("the suspected row is due");
    settle(&fixture.store(), vec![retry(suspect, Duration::from_millis(100))]).await;
    fixture.make_due("cleared").await;

    let claim = claim(&fixture.store(), 10).await.claims.pop().expect("the row is due again");

    assert!(!is_suspected(claim));
}

/// A missing binding can cause thousands of retried rows, and none of them is a poison message.
pub async fn rows_that_were_retried_often_are_claimed_together<F: StoreFixture>(kind: F::Kind) {
    let fixture =
        with_rows::<F>(kind, ["a", "b", "c"].map(|id| NewRow { attempts: 7, ..NewRow::new(id) })).await;
    for retried in claim(&fixture.store(), 10).await.claims {
        settle(&fixture.store(), vec![retry(retried, Duration::from_millis(100))]).await;
    }
    for id in ["a", "b", "c"] {
        fixture.make_due(id).await;
    }

    let claimed = claim(&fixture.store(), 10).await;

    assert_eq!(claimed.claims.len(), 3);
    assert!(claimed.claims.into_iter().all(|claim| !is_suspected(claim)));
}

/// If locks cover the whole table, the sweep must instead fail with `Contended` and change nothing.
pub async fn a_locked_expired_row_does_not_hold_up_the_sweep<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_expired::<F>(kind, &["a", "b"]).await;
    let store = fixture.hasty_store().await;
    let lock = fixture.lock("a").await;

    if fixture.capabilities().skip_locked {
        let swept = within(TIMEOUT, sweep(&store, 10, DELAY)).await;

        assert_eq!(swept.returned, 1);
        fixture.unlock(lock).await;
        assert_eq!(row(&fixture, "a").await.status, "SENDING");
    } else {
        let refused = within(TIMEOUT, store.sweep(sweeping(10, DELAY))).await;

        assert!(matches!(refused, Err(StoreError::Contended(_))), "{refused:?}");
        fixture.unlock(lock).await;
        assert_eq!(row(&fixture, "b").await.status, "SENDING");
        assert_eq!(sweep(&store, 10, DELAY).await.returned, 2);
    }
}

pub async fn many_sweepers_sweep_every_row_once<F: StoreFixture>(kind: F::Kind) {
    const SWEEPERS: usize = 4;
    let names: Vec<String> = (0..40).map(|number| format!("event-{number:02}")).collect();
    let fixture = with_expired::<F>(kind, &names.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let barrier = Arc::new(Barrier::new(SWEEPERS));
    let mut sweepers = JoinSet::new();
    for _ in 0..SWEEPERS {
        let store = fixture.another_store().await;
        let barrier = Arc::clone(&barrier);
        sweepers.spawn(async move {
            barrier.wait().await;
            let mut total = 0;
            loop {
                let swept = sweep(&store, 7, DELAY).await;
                if swept == Swept::default() {
                    return total;
                }
                total += swept.returned;
            }
        });
    }

    let total: u32 = within(TIMEOUT, sweepers.join_all()).await.iter().sum();
    let rest = sweep(&fixture.store(), 100, DELAY).await.returned;

    assert_eq!(total + rest, 40);
    assert_eq!(row(&fixture, "event-00").await.attempts, 1);
}
