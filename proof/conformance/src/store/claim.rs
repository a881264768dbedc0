//! Tests for claiming rows.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use consign_core::ports::{OutboxStore, StoreError};
use tokio::sync::Barrier;
use tokio::task::JoinSet;

use super::request::{claim, claim_as, ids, request, request_with_bytes, settle};
use super::{NewRow, StoreFixture, insert_all, row, with_rows};
use crate::waiting::within;

const TIMEOUT: Duration = Duration::from_secs(30);

pub async fn a_claim_takes_the_oldest_due_rows_first<F: StoreFixture>(kind: F::Kind) {
    // The due times are ordered differently from both the ids and the inserts.
    let due = [("b", -1000), ("d", -4000), ("a", -2000), ("c", -3000)];
    let fixture =
        with_rows::<F>(kind, due.map(|(id, millis)| NewRow::new(id).due_in_millis(millis * 60))).await;

    let claimed = claim(&fixture.store(), 3).await;

    assert_eq!(ids(&claimed), ["d", "c", "a"]);
}

pub async fn a_claim_takes_at_most_its_limit_and_says_that_more_are_due<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, (0..5).map(|number| NewRow::new(format!("event-{number}")))).await;

    let first = claim(&fixture.store(), 3).await;
    let second = claim(&fixture.store(), 3).await;

    assert_eq!((first.claims.len(), first.more), (3, true));
    assert_eq!((second.claims.len(), second.more), (2, false));
}

pub async fn a_claim_writes_status_token_and_attempt<F: StoreFixture>(kind: F::Kind) {
    let tried = NewRow { attempts: 1, ..NewRow::new("tried") };
    let fixture = with_rows::<F>(kind, [NewRow::new("fresh"), tried]).await;

    let asked = request(10);
    let token = asked.token().to_hex();
    let claimed = fixture.store().claim(asked).await.expect("the claim succeeds");

    assert_eq!(claimed.claims.len(), 2);
    for (id, attempts) in [("fresh", 1), ("tried", 2)] {
        let stored = row(&fixture, id).await;
        assert_eq!(stored.status, "SENDING");
        assert_eq!(stored.attempts, attempts);
        assert_eq!(stored.token.as_deref(), Some(token.as_str()));
        assert!(stored.leased, "locked_until is set");
    }
}

/// The token changes even when the same store claims the same row again.
pub async fn every_claim_writes_its_own_token<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, [NewRow::new("event")]).await;
    let store = fixture.store();
    let mut tokens = BTreeSet::new();

    for _ in 0..3 {
        let mut claimed = claim(&store, 1).await;
        tokens.insert(row(&fixture, "event").await.token.expect("a claimed row has a token"));
        let claim = claimed.claims.pop().expect("the row is due");
        settle(&store, vec![claim.release(Duration::ZERO, "")]).await;
    }

    assert_eq!(tokens.len(), 3);
}

pub async fn rows_that_are_not_due_are_not_claimed<F: StoreFixture>(kind: F::Kind) {
    let fixture =
        with_rows::<F>(kind, [NewRow::new("later").due_in_millis(60_000), NewRow::new("now")]).await;

    let claimed = claim(&fixture.store(), 10).await;

    assert_eq!(ids(&claimed), ["now"]);
    assert!(!claimed.more);
    let later = row(&fixture, "later").await;
    assert_eq!((later.status.as_str(), later.attempts), ("NEW", 0));
    fixture.make_due("later").await;
    assert_eq!(ids(&claim(&fixture.store(), 10).await), ["later"]);
}

pub async fn rows_that_are_not_new_are_never_claimed<F: StoreFixture>(kind: F::Kind) {
    let ended = ["SENT", "DEAD", "DISCARDED"];
    let fixture = with_rows::<F>(kind, ended.map(|status| NewRow { status, ..NewRow::new(status) })).await;

    let claimed = claim(&fixture.store(), 10).await;

    assert!(ids(&claimed).is_empty());
    for status in ended {
        assert_eq!(row(&fixture, status).await.status, status);
    }
}

pub async fn an_empty_table_gives_an_empty_claim<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;

    let claimed = claim(&fixture.store(), 10).await;

    assert!(claimed.claims.is_empty() && claimed.to_settle.is_empty() && !claimed.more);
}

/// One locked row must not starve other relays (`OneUptime/oneuptime#3117`). If locks cover the whole table,
/// the claim must fail with `Contended` and change nothing.
pub async fn a_locked_row_does_not_hold_up_the_others<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, ["a", "b", "c"].map(NewRow::new)).await;
    let store = fixture.hasty_store().await;
    let lock = fixture.lock("a").await;

    if fixture.capabilities().skip_locked {
        let claimed = within(TIMEOUT, claim(&store, 10)).await;

        assert_eq!(ids(&claimed), ["b", "c"]);
        fixture.unlock(lock).await;
    } else {
        let refused = within(TIMEOUT, store.claim(request(10))).await;

        assert!(matches!(refused, Err(StoreError::Contended(_))), "{refused:?}");
        fixture.unlock(lock).await;
        assert_eq!(row(&fixture, "b").await.status, "NEW");
        assert_eq!(ids(&claim(&store, 10).await), ["a", "b", "c"]);
    }
}

pub async fn two_claims_never_return_the_same_row<F: StoreFixture>(kind: F::Kind) {
    let fixture = with_rows::<F>(kind, (0..10).map(|number| NewRow::new(format!("event-{number}")))).await;
    let other = fixture.another_store().await;

    let first = claim(&fixture.store(), 5).await;
    let second = claim(&other, 10).await;

    let mut all = ids(&first);
    all.extend(ids(&second));
    assert_eq!(all.len(), 10);
    assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), 10);
}

/// Relays that start at the same time must not send the same rows (`dotnetcore/CAP#1257`).
pub async fn many_claimers_claim_every_row_once<F: StoreFixture>(kind: F::Kind) {
    all_claimed_once::<F>(kind, 0).await;
}

/// Retried rows must be claimed in the same way as new rows (`dotnetcore/CAP#1390`).
pub async fn retried_rows_are_claimed_once_by_concurrent_relays<F: StoreFixture>(kind: F::Kind) {
    all_claimed_once::<F>(kind, 1).await;
}

async fn all_claimed_once<F: StoreFixture>(kind: F::Kind, attempts: u32) {
    const CLAIMERS: usize = 8;
    const ROWS: usize = 200;
    let rows = (0..ROWS).map(|number| NewRow { attempts, ..NewRow::new(format!("event-{number:03}")) });
    let fixture = with_rows::<F>(kind, rows).await;
    let barrier = Arc::new(Barrier::new(CLAIMERS));
    let mut claimers = JoinSet::new();
    for _ in 0..CLAIMERS {
        let store = fixture.another_store().await;
        let barrier = Arc::clone(&barrier);
        claimers.spawn(async move {
            let mut mine = Vec::new();
            barrier.wait().await;
            // A claim can be empty because other relays have locked the rows, so only the total is checked.
            loop {
                let claimed = claim(&store, 7).await;
                if claimed.claims.is_empty() && !claimed.more {
                    return mine;
                }
                mine.extend(ids(&claimed).into_iter().map(str::to_owned));
            }
        });
    }

    let mut all = within(TIMEOUT, claimers.join_all()).await.concat();
    // Collect the rows that every relay skipped because another relay had them locked.
    let rest = claim(&fixture.store(), u32::try_from(ROWS).expect("a small number")).await;
    all.extend(ids(&rest).into_iter().map(str::to_owned));

    assert_eq!(all.len(), ROWS, "no row is claimed twice");
    assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), ROWS, "every row is claimed");
    assert_eq!(row(&fixture, "event-000").await.attempts, attempts + 1);
}

/// Rows beyond `bytes_max` stay NEW, and `more` is set.
pub async fn a_claim_reads_at_most_its_bytes<F: StoreFixture>(kind: F::Kind) {
    let payload = format!("\"{}\"", "x".repeat(10_000));
    let big = |id: &str, millis| NewRow::new(id).with_payload(payload.clone()).due_in_millis(millis);
    let fixture =
        with_rows::<F>(kind, [big("a", -4000), big("b", -3000), big("c", -2000), big("d", -1000)]).await;

    let claimed = claim_as(&fixture.store(), || request_with_bytes(10, 25_000)).await;

    assert_eq!(ids(&claimed), ["a", "b"]);
    assert!(claimed.more);
    let waiting = row(&fixture, "c").await;
    assert_eq!((waiting.status.as_str(), waiting.attempts, waiting.token), ("NEW", 0, None));
}

/// A claim always takes at least one row, or a large row would never be sent.
pub async fn a_row_larger_than_the_byte_limit_is_claimed_alone<F: StoreFixture>(kind: F::Kind) {
    let payload = format!("\"{}\"", "x".repeat(10_000));
    let big = NewRow::new("big").with_payload(payload).due_in_millis(-2000);
    let fixture = with_rows::<F>(kind, [big, NewRow::new("small")]).await;

    let first = claim_as(&fixture.store(), || request_with_bytes(10, 100)).await;
    let second = claim(&fixture.store(), 10).await;

    assert_eq!((ids(&first), first.more), (vec!["big"], true));
    assert_eq!(ids(&second), ["small"]);
}

/// An undecodable row is returned as malformed and must not block later rows (`watt-mind/factory#1479`).
pub async fn a_malformed_row_does_not_block_other_rows<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let mut rows = vec![NewRow::new("").due_in_millis(-3000), NewRow::new("fine")];
    let mut broken = vec![""];
    if fixture.capabilities().full_table {
        rows.push(NewRow { headers: Some("[1]".into()), ..NewRow::new("headers").due_in_millis(-2000) });
        broken.push("headers");
    }
    insert_all(&fixture, rows).await;
    let store = fixture.store();

    let claimed = claim(&store, 10).await;

    assert_eq!(ids(&claimed), ["fine"]);
    let malformed: BTreeSet<&str> = claimed.to_settle.iter().map(|row| row.id().as_str()).collect();
    assert_eq!(malformed, broken.iter().copied().collect());
    settle(&store, claimed.to_settle).await;
    for id in broken {
        assert_eq!(row(&fixture, id).await.status, "DEAD");
    }
}
