//! The statements that run for every event use their indexes, whatever their parameters are.

use consign_conformance::store::request::claim;
use consign_core::ports::{InboxStore, Mark};
use consign_testkit::waiting::PATIENCE;

use crate::deliveries::mark;
use crate::operation::paid;
use crate::site::{Place, Site, inbox_on, outbox_on};
use crate::statements::{complete, listed};

/// Each index, the condition with which it is searched, and the statements that do so.
const INDEXED: [(&str, &str, &str); 3] = [
    ("outbox_event_status_available_at_event_id_idx", "(status)", "claim_select claim_resume sweep_select"),
    (
        "outbox_event_pkey",
        "(event_id)::text = ANY",
        "claim_mark claim_read settle_sent settle_delete settle_retry settle_release settle_dead \
         settle_postpone settle_sent_mixed settle_inspect sweep_return sweep_dead",
    ),
    (
        "consumed_operation_pkey",
        "(business_key)",
        "marker_select marker_latest marker_find marker_delete marker_purge",
    ),
];

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn generic_plans_search_their_indexes() {
    let site = complete(Place::POSTGRES).await;
    site.run(
        "INSERT INTO outbox_event (event_id, event_type, payload, status, locked_until)
         SELECT n, 'T', '{}', CASE WHEN n <= 100 THEN 'SENDING' WHEN n % 2 = 0 THEN 'NEW' ELSE 'SENT' END,
             CASE WHEN n <= 100 THEN now() END
         FROM generate_series(1, 10000) AS n;
         INSERT INTO consumed_operation (consumer_name, business_key) SELECT 'c', generate_series(1, 10000);
         ANALYZE outbox_event, consumed_operation",
    )
    .await;
    let statements = listed(site.outbox().await).await;

    for (index, condition, names) in INDEXED {
        for name in names.split(' ') {
            let sql = &statements[name].sql;
            let values = vec!["NULL"; statements[name].parameters.len()];
            let explain = format!(
                "SET LOCAL plan_cache_mode = force_generic_plan; PREPARE {name} AS {sql}; EXPLAIN EXECUTE {name}({})",
                values.join(", ")
            );
            let plan = site.lines(&explain).await;

            let searches = |step: &[String]| {
                step[0].contains(index) && step[1].contains("Index Cond") && step[1].contains(condition)
            };
            assert!(plan.windows(2).any(searches), "{name}: {plan:#?}");
            // Sorting a list of ids is cheap, but sorting a backlog is not.
            let sorts = condition == "(status)" && plan.concat().contains("Sort");
            assert!(!sorts && !plan.concat().contains("Seq Scan"), "{name}: {plan:#?}");
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn markers_are_looked_up_by_index_although_the_table_was_small_when_it_was_analyzed() {
    let site = Site::migrated(Place::POSTGRES).await;
    site.run("INSERT INTO consumed_operation VALUES ('points-award', 'k'); ANALYZE consumed_operation").await;
    let database = site.database().await;
    let inbox = inbox_on(database.clone());

    assert_eq!(mark(&inbox, &paid("k", 1)).await, Ok(Mark::Taken));
    assert!(inbox.marker(&paid("k", 1)).await.unwrap().is_some());

    // A session reports its counters when it ends. The INSERT searches the index too.
    database.close().await;
    let scans =
        "SELECT idx_scan FROM pg_stat_user_tables WHERE relid = CAST('consumed_operation' AS regclass)";
    site.until(PATIENCE, scans, 3).await;
}

/// A claim keeps the plan of its first query. A kept plan of its update could search the whole pending index by id.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn claims_that_began_on_an_empty_table_still_use_its_indexes_when_it_has_grown() {
    const SESSIONS: &str = "SELECT COUNT(*) FROM pg_stat_activity
        WHERE datname = current_database() AND application_name = 'consign'";
    let site = Site::migrated(Place::POSTGRES).await;
    site.run(
        "ALTER TABLE outbox_event SET (autovacuum_enabled = off);
         CREATE TABLE seen (plan_cache_mode TEXT);
         CREATE FUNCTION record_mode() RETURNS trigger LANGUAGE plpgsql AS
             $$ BEGIN INSERT INTO seen VALUES (current_setting('plan_cache_mode')); RETURN NULL; END $$;
         CREATE TRIGGER record_mode AFTER UPDATE ON outbox_event EXECUTE FUNCTION record_mode();
         ANALYZE outbox_event",
    )
    .await;
    let database = site.database().await;
    let outbox = outbox_on(database.clone());
    site.insert("a").await;
    assert_eq!(claim(&outbox, 9).await.claims.len(), 1);

    site.run(
        "INSERT INTO outbox_event (event_id, event_type, payload) SELECT n, 'T', '1' FROM generate_series(1, 20000) AS n",
    )
    .await;
    for _ in 0..3 {
        assert_eq!(claim(&outbox, 9).await.claims.len(), 9);
    }

    assert_eq!(site.lines("SELECT plan_cache_mode FROM seen").await, ["force_custom_plan"; 4]);
    // A session reports its counters when it ends.
    database.close().await;
    site.until(PATIENCE, SESSIONS, 0).await;
    let rows_read = site
        .number("SELECT idx_tup_fetch + seq_tup_read FROM pg_stat_user_tables WHERE relname = 'outbox_event'")
        .await;
    assert!((1..1000).contains(&rows_read), "{rows_read}");
}
