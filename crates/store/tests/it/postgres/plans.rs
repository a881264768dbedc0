//! The statements that run for every event use their indexes, whatever their parameters are.

use consign_core::ports::{InboxStore, Mark};
use consign_testkit::waiting::PATIENCE;

use crate::deliveries::mark;
use crate::operation::paid;
use crate::site::{Place, Site, inbox_on};
use crate::statements::{complete, listed};

/// Each index, the condition with which it is searched, and the statements that do so.
const INDEXED: [(&str, &str, &str); 3] = [
    ("outbox_event_status_available_at_event_id_idx", "(status)", "claim_select claim_resume sweep_select"),
    (
        "outbox_event_pkey",
        "(event_id)::text = ANY",
        "claim_mark claim_read settle_sent settle_delete settle_retry settle_release settle_dead \
         settle_postpone settle_inspect sweep_return sweep_dead",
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
