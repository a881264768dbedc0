//! The cost of ordered claims on PostgreSQL, where a long transaction keeps the old versions of rows in the indexes.

use std::time::Duration;

use consign_conformance::store::request::{claim, settle};
use consign_conformance::store::settlement::sent;
use consign_core::lease::Claim;
use consign_core::relay::BEHIND;
use consign_store::PayloadColumn;
use consign_testkit::waiting::PATIENCE;

use super::{BLOCK, rows};
use crate::site::{Place, Site, outbox_on};

const SESSIONS: &str = "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'consign'";
const ENTRIES_READ: &str = "SELECT idx_tup_read FROM pg_stat_user_indexes
    WHERE relname = 'outbox_event' AND indexrelname LIKE '%aggregate%'";
const EVENTS: u32 = 1_000;
const ROUNDS: u32 = 10;

/// Claims from one aggregate beside a long transaction. Returns the rows claimed, and the index entries read.
async fn claim_beside_a_transaction(fails: bool) -> (usize, i64) {
    let site = Site::ordered(Place::POSTGRES, PayloadColumn::Json).await;
    site.append(&rows(1, EVENTS), 0, true).await;
    site.run("UPDATE outbox_event SET created_at = available_at; ANALYZE outbox_event").await;
    let long = site.hold("SELECT txid_current()").await;
    let database = site.database().await;
    let outbox = outbox_on(database.clone()).ordered(BLOCK);

    let mut claimed = 0;
    for _ in 0..ROUNDS {
        let claims = claim(&outbox, EVENTS / ROUNDS).await.claims;
        claimed += claims.len();
        let end = |(place, claim): (usize, Claim)| match (fails, place) {
            (false, _) => sent(claim),
            (true, 0) => claim.release(Duration::ZERO, "the handler has failed"),
            (true, _) => claim.release(Duration::ZERO, BEHIND),
        };
        settle(&outbox, claims.into_iter().enumerate().map(end).collect()).await;
    }

    // A session reports its counters when it ends.
    database.close().await;
    site.until(PATIENCE, SESSIONS, 0).await;
    long.release().await;
    (claimed, site.number(ENTRIES_READ).await)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_events_behind_a_failing_one_are_not_claimed_again_for_each_attempt() {
    let (claimed, entries_read) = claim_beside_a_transaction(true).await;

    assert_eq!(claimed, 100 + 9);
    assert!((1..10_000).contains(&entries_read), "{entries_read}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_claim_steps_over_the_old_versions_of_an_aggregate_once_and_not_for_each_row() {
    let (claimed, entries_read) = claim_beside_a_transaction(false).await;

    assert_eq!(claimed, 1_000);
    assert!((1..50_000).contains(&entries_read), "{entries_read}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_heads_of_an_analyzed_backlog_are_found_by_the_index() {
    let site = Site::ordered(Place::POSTGRES, PayloadColumn::Json).await;
    site.run(
        "INSERT INTO outbox_event (event_id, aggregate_id, event_type) SELECT n, n, 'T' FROM generate_series(1, 10000) AS n;
         ANALYZE outbox_event",
    )
    .await;
    let database = site.database().await;

    assert_eq!(claim(&outbox_on(database.clone()).ordered(BLOCK), 100).await.claims.len(), 100);

    database.close().await;
    site.until(PATIENCE, SESSIONS, 0).await;
    let scanned =
        site.number("SELECT seq_tup_read FROM pg_stat_user_tables WHERE relname = 'outbox_event'").await;
    assert!(scanned < 100_000, "{scanned}");
}
