//! Tests that dropping a store's future can cost time but never data.
//!
//! Known pitfalls: a cancelled BEGIN can leave a transaction open on a pooled connection
//! (`transact-rs/sqlx#4385`), and a dropped future can lose the data that it holds (`tokio-rs/tokio#5947`).

use std::time::Duration;

use consign_core::ports::OutboxStore;
use consign_core::settle::{SettleBatch, Settled};

use super::request::{claim, ids, request, settle, sweeping};
use super::settle::assert_sent;
use super::settlement::sent;
use super::{NewRow, StoreFixture, insert_all, row, with_rows};
use crate::waiting::{drop_after, eventually};

const TIMEOUT: Duration = Duration::from_secs(30);
/// Each test drops futures after 0 to `DROPS - 1` polls.
const DROPS: usize = 12;

async fn wait_until_idle<F: StoreFixture>(fixture: &F) {
    eventually(TIMEOUT, || async { fixture.open_transactions().await == 0 }).await;
}

/// Every row is either untouched or fully claimed, and no transaction stays open.
pub async fn a_dropped_claim_leaves_nothing_half_done<F: StoreFixture>(kind: F::Kind) {
    let names: Vec<String> = (0..DROPS).map(|number| format!("event-{number:02}")).collect();
    let fixture = with_rows::<F>(kind, names.iter().map(NewRow::new)).await;
    let store = fixture.store();

    for polls in 0..DROPS {
        drop_after(polls, store.claim(request(1))).await;
    }

    wait_until_idle(&fixture).await;
    for id in &names {
        let stored = row(&fixture, id).await;
        let whole = (stored.status == "NEW", stored.attempts, stored.token.is_some(), stored.leased);
        assert!([(true, 0, false, false), (false, 1, true, true)].contains(&whole), "row {id}: {stored:?}");
        fixture.expire_lease(id).await;
    }
    super::sweep::sweep(&store, 100, Duration::ZERO).await;
    assert_usable(&fixture).await;
}

/// The row is either settled or still claimed, and retrying the batch completes it.
pub async fn a_dropped_settle_leaves_nothing_half_done<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    for polls in 0..DROPS {
        let id = format!("event-{polls:02}");
        insert_all(&fixture, [NewRow::new(&id)]).await;
        let settlements = claim(&store, 1).await.claims.into_iter().map(sent).collect();
        let batch = SettleBatch { settlements, repeat: false };

        drop_after(polls, store.settle(&batch)).await;

        wait_until_idle(&fixture).await;
        if fixture.row(&id).await.is_none_or(|row| row.status != "SENDING") {
            assert_sent(&fixture, &id).await;
        }
        let repeat = SettleBatch { settlements: batch.settlements, repeat: true };
        let answers = super::request::settle_batch(&store, &repeat).await;
        assert!(!answers.contains(&Settled::Fenced), "a retry of the same batch must not be fenced");
        assert_sent(&fixture, &id).await;
    }
    assert_usable(&fixture).await;
}

pub async fn a_dropped_sweep_leaves_nothing_half_done<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    insert_all(&fixture, (0..DROPS).map(|number| NewRow::new(format!("event-{number:02}")))).await;
    let claimed = claim(&store, 100).await;
    assert_eq!(claimed.claims.len(), DROPS);
    for id in ids(&claimed) {
        fixture.expire_lease(id).await;
    }

    for polls in 0..DROPS {
        drop_after(polls, store.sweep(sweeping(1, Duration::ZERO))).await;
    }

    wait_until_idle(&fixture).await;
    super::sweep::sweep(&store, 100, Duration::ZERO).await;
    for id in ids(&claimed) {
        let stored = row(&fixture, id).await;
        assert_eq!((stored.status.as_str(), stored.attempts, stored.token), ("NEW", 1, None), "row {id}");
    }
    assert_usable(&fixture).await;
}

/// Asserts that the store still commits its writes and leaves no transaction open.
async fn assert_usable<F: StoreFixture>(fixture: &F) {
    insert_all(fixture, [NewRow::new("afterwards")]).await;
    let store = fixture.store();
    let claims = claim(&store, 100).await.claims;
    let one = claims.into_iter().find(|claim| claim.event().id.as_str() == "afterwards");
    let one = one.expect("the row is due");
    assert_eq!(settle(&store, vec![sent(one)]).await, [Settled::Applied]);
    assert_sent(fixture, "afterwards").await;
    wait_until_idle(fixture).await;
}
