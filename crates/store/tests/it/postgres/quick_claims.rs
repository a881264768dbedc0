//! An ordered claim of a few healthy events is one statement. The shared suites check that it keeps the order.

use consign_conformance::ordered::OrderedRow;
use consign_conformance::store::request::{claim, ids, request_with_bytes};
use consign_conformance::waiting::eventually;
use consign_core::ports::{Followers, OutboxStore};
use consign_store::PayloadColumn;
use consign_store::order::OrderSettings;
use consign_testkit::waiting::PATIENCE;

use crate::ordered::BLOCK;
use crate::site::{Place, Site, outbox_on};

const NEW_AGGREGATE: &str = "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
    VALUES (gen_random_uuid(), gen_random_uuid(), 'T', '1')";

async fn site() -> Site {
    Site::ordered(Place::POSTGRES, PayloadColumn::Json).await
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_healthy_event_is_claimed_in_one_round_trip_with_and_without_partitions() {
    for partitions in [0, 4] {
        let site = site().await;
        let (proxy, open) = site.behind_proxy().await;
        let outbox = outbox_on(open(1)).ordered(OrderSettings { partitions, ..BLOCK });

        // The first claim prepares its statement, and the pool sometimes adds a ping.
        let claims_quickly = || async {
            outbox.hold_partitions("ada", PATIENCE).await.unwrap();
            site.run(NEW_AGGREGATE).await;
            let before = proxy.round_trips();
            claim(&outbox, 9).await.claims.len() == 1 && proxy.round_trips() - before == 1
        };
        eventually(PATIENCE, claims_quickly).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_claim_reports_whether_it_has_left_followers() {
    let site = site().await;
    let outbox = site.outbox().await.ordered(BLOCK);
    site.append(&[OrderedRow::new("a1", "a")], 0, true).await;
    let first = claim(&outbox, 9).await;
    assert_eq!((ids(&first), first.followers), (vec!["a1"], Followers::Absent));

    site.append(&[OrderedRow::new("a2", "a"), OrderedRow::new("b1", "b")], 1, true).await;
    let second = claim(&outbox, 9).await;

    assert_eq!((ids(&second), second.followers), (vec!["b1"], Followers::Waiting));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_limits_on_rows_and_bytes_hold_for_healthy_events() {
    let site = site().await;
    site.run(&[NEW_AGGREGATE; 5].join(";")).await;

    let by_rows = claim(&site.outbox().await.ordered(BLOCK), 2).await;
    let by_bytes = site.outbox().await.ordered(BLOCK).claim(request_with_bytes(9, 2)).await.unwrap();

    assert_eq!([by_rows, by_bytes].map(|claimed| (claimed.claims.len(), claimed.more)), [(2, true); 2]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_trigger_that_undoes_a_claim_is_noticed_although_it_is_newer_than_the_relay() {
    let site = site().await;
    let outbox = site.outbox().await.ordered(BLOCK);
    assert!(claim(&outbox, 9).await.claims.is_empty());
    site.run(
        "CREATE FUNCTION undo() RETURNS trigger LANGUAGE plpgsql AS
             $$ BEGIN UPDATE outbox_event SET status = 'NEW' WHERE event_id = NEW.event_id; RETURN NULL; END $$;
         CREATE TRIGGER undo AFTER UPDATE ON outbox_event FOR EACH ROW WHEN (NEW.status = 'SENDING')
             EXECUTE FUNCTION undo()",
    )
    .await;
    site.run(NEW_AGGREGATE).await;

    let claimed = outbox.claim(request_with_bytes(9, 1 << 20)).await;

    assert!(claimed.unwrap().claims.is_empty());
    let rejected = outbox.outbox().rejected_rows();
    assert!(format!("{rejected:?}").contains("check the table's triggers"), "{rejected:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_plan_for_an_empty_or_a_full_table_still_suits_a_large_one() {
    const SESSIONS: &str = "SELECT COUNT(*) FROM pg_stat_activity
        WHERE datname = current_database() AND application_name = 'consign'";
    const ENTRIES_READ: &str = "SELECT CAST(SUM(idx_tup_read) + MAX(seq_tup_read) AS BIGINT)
        FROM pg_stat_user_indexes JOIN pg_stat_user_tables USING (relid) WHERE relid = 'outbox_event'::regclass";
    let rows = |prefix: &str, count: u32, status: &str| {
        format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, status, available_at)
             SELECT '{prefix}' || n, '{prefix}' || n, 'T', {status}, now() + INTERVAL '1 day'
             FROM generate_series(1, {count}) AS n"
        )
    };

    for rows_at_analyze in [0, 200] {
        let site = site().await;
        site.run("ALTER TABLE outbox_event SET (autovacuum_enabled = off)").await;
        site.run(&rows("old", rows_at_analyze, "'NEW'")).await;
        site.run("ANALYZE outbox_event").await;
        let database = site.database().await;
        let outbox = outbox_on(database.clone()).ordered(BLOCK);
        assert!(claim(&outbox, 9).await.claims.is_empty());

        site.run(&rows("new", 20_000, "(ARRAY['NEW', 'SENT', 'DEAD'])[n % 3 + 1]")).await;
        site.run(NEW_AGGREGATE).await;
        assert_eq!(claim(&outbox, 9).await.claims.len(), 1);

        // A session reports its counters when it ends.
        database.close().await;
        site.until(PATIENCE, SESSIONS, 0).await;
        let entries = site.number(ENTRIES_READ).await;
        assert!((1..1_000).contains(&entries), "{entries} after an analysis of {rows_at_analyze} rows");
    }
}
