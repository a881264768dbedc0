//! Claims and settles whose connection is cut before the response to COMMIT has arrived.

use std::time::Duration;

use consign_conformance::proxy::{Direction, Flow};
use consign_conformance::store::request::sweeping;
use consign_conformance::waiting::eventually;
use consign_core::ports::{OutboxStore, StoreError};
use consign_core::settle::{SettleBatch, Settled};
use consign_store::{Database, Outbox};

use crate::mysql::server::{claim, dead, ids, request, settle};
use crate::site::{Place, Site, outbox_on};

on_every_server!(
    a_claim_with_an_unknown_commit_is_recovered_by_a_sweep,
    a_settle_with_a_lost_commit_response_is_retried_and_never_fenced,
);

/// Returns byte offsets at which to cut `total` bytes of responses: sparse at first, dense around the COMMIT
/// response.
fn cuts(total: u64) -> impl Iterator<Item = u64> {
    let last = total.saturating_sub(120);
    (0..last).step_by(usize::try_from(last / 8 + 1).expect("a small number")).chain((last..total).step_by(4))
}

/// Returns a new store behind the proxy with its connections already open, so the next statement is BEGIN.
async fn warm(database: Database) -> Outbox {
    let outbox = outbox_on(database);
    claim(&outbox, 0).await;
    outbox.sweep(sweeping(0, Duration::ZERO)).await.expect("the sweep succeeds");
    outbox
}

/// The relay discards a claim whose commit is in doubt. If the commit succeeded, the lease expires and the
/// row is claimed again.
async fn a_claim_with_an_unknown_commit_is_recovered_by_a_sweep(place: Place) {
    let site = Site::contract(place).await;
    let (proxy, open) = site.behind_proxy().await;
    let direct = site.outbox().await;
    let proxied = warm(open(1)).await;
    site.insert("event-none").await;
    let before = proxy.bytes(Direction::ToClient);
    assert_eq!(ids(&claim(&proxied, 1).await), ["event-none"]);
    let total = proxy.bytes(Direction::ToClient) - before;
    site.run("DELETE FROM outbox_event").await;
    let mut unknown = 0;
    let mut applied = 0;
    for cut in cuts(total) {
        let id = format!("event-{cut:04}");
        let proxied = warm(open(1)).await;
        site.insert(&id).await;
        proxy.set(Direction::ToClient, Flow::CutAfter(cut));

        let claimed = proxied.claim(request(1)).await;

        proxy.heal();
        match claimed {
            Ok(claimed) => assert_eq!(ids(&claimed), [id.as_str()]),
            Err(StoreError::CommitUnknown(_)) => unknown += 1,
            Err(StoreError::Unavailable(_)) => {}
            Err(other) => panic!("cut after {cut} bytes: {other}"),
        }
        eventually(Duration::from_secs(20), || async { site.open_transactions().await == 0 }).await;
        applied += i32::from(site.lines("SELECT status FROM outbox_event").await[0] == "SENDING");
        site.update("locked_until = CURRENT_TIMESTAMP(6) - INTERVAL '1' SECOND").await;
        direct.sweep(sweeping(10, Duration::ZERO)).await.expect("the sweep succeeds");
        assert_eq!(ids(&claim(&direct, 10).await), [id.as_str()]);
        site.run("DELETE FROM outbox_event").await;
    }
    assert!(unknown > 0, "no cut hit the response to COMMIT");
    assert!(applied > 0, "no claim was applied");
}

/// A settle may be retried after a lost response. The retry finds the row as the first attempt left it.
async fn a_settle_with_a_lost_commit_response_is_retried_and_never_fenced(place: Place) {
    let site = Site::migrated(place).await;
    let (proxy, open) = site.behind_proxy().await;
    let direct = site.outbox().await;
    let proxied = warm(open(1)).await;
    site.insert("event-none").await;
    let claims = claim(&direct, 1).await.claims;
    let before = proxy.bytes(Direction::ToClient);
    settle(&proxied, dead(claims, "test")).await;
    let total = proxy.bytes(Direction::ToClient) - before;
    let mut unknown = 0;
    let mut already = 0;
    for cut in cuts(total) {
        let id = format!("event-{cut:04}");
        let proxied = warm(open(1)).await;
        site.insert(&id).await;
        let claims = claim(&direct, 1).await.claims;
        let mut batch = SettleBatch { settlements: dead(claims, "test"), repeat: false };
        proxy.set(Direction::ToClient, Flow::CutAfter(cut));

        let settled = proxied.settle(&batch).await;

        proxy.heal();
        batch.repeat = match settled {
            Ok(answers) => {
                assert_eq!(answers, [Settled::Applied]);
                false
            }
            Err(StoreError::CommitUnknown(_)) => {
                unknown += 1;
                true
            }
            Err(StoreError::Unavailable(_)) => true,
            Err(other) => panic!("cut after {cut} bytes: {other}"),
        };
        if batch.repeat {
            // The server may still have to notice that the session is gone.
            eventually(Duration::from_secs(20), || async { site.open_transactions().await == 0 }).await;
            let answers = direct.settle(&batch).await.expect("the retry succeeds");
            assert_ne!(answers, [Settled::Fenced], "cut after {cut} bytes");
            already += i32::from(answers == [Settled::AlreadyApplied]);
        }
        assert_eq!(site.lines("SELECT DISTINCT status FROM outbox_event").await, ["DEAD"]);
    }
    assert!(unknown > 0, "no cut hit the response to COMMIT");
    assert!(already > 0, "no settle was applied before its response was lost");
}
