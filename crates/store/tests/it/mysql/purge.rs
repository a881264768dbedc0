//! Index use and locking of the marker purge.

use consign_core::ports::StoreError;
use consign_store::mapping::MarkerMapping;
use consign_store::mysql::PayloadColumn;

use crate::mysql::files::{explain, plan_cell};
use crate::mysql::server::{Bench, Server};
use crate::operators::purge::beyond_a_week;

on_both_servers!(
    uncommitted_markers_do_not_block_a_purge,
    every_page_is_found_by_the_primary_key,
    a_numeric_timestamp_column_is_rejected,
);

/// Uncommitted markers can lie between old ones in key order. A server is most inclined to scan the table if
/// all of its markers are old.
async fn uncommitted_markers_do_not_block_a_purge(server: Server) {
    for (markers, old) in [(900, 300), (100, 100)] {
        purge_beside_uncommitted_markers(server, markers, old).await;
    }
}

async fn purge_beside_uncommitted_markers(server: Server, markers: u64, old: u64) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    bench
        .run(&format!(
            "INSERT INTO consumed_operation (consumer_name, business_key, applied_at)
             WITH RECURSIVE at (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM at WHERE n < {markers})
             SELECT 'c', LPAD(n * 2, 6, '0'), NOW(6) - INTERVAL IF(n <= {old}, 8, 6) DAY FROM at"
        ))
        .await;
    bench.run("ANALYZE TABLE consumed_operation").await;
    let mut holder = bench.begin().await;
    for key in ["000001", "000301", "000599"] {
        let insert = "INSERT INTO consumed_operation (consumer_name, business_key) VALUES ('c', ?)";
        sqlx::query(insert).bind(key).execute(&mut *holder).await.unwrap();
    }

    let report = bench.inbox().purge_markers(&beyond_a_week(500)).await.unwrap();

    assert_eq!((report.examined, report.purged, report.pages), (markers, old, 1));
    holder.commit().await.unwrap();
}

async fn every_page_is_found_by_the_primary_key(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    bench
        .run(
            "INSERT INTO consumed_operation (consumer_name, business_key)
             WITH RECURSIVE at (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM at WHERE n < 900)
             SELECT IF(n % 2, 'a', 'b'), LPAD(n, 6, '0') FROM at",
        )
        .await;
    bench.run("ANALYZE TABLE consumed_operation").await;
    for (flags, kinds) in [(&[][..], ["index", "range"]), (&["after"], ["range"; 2])] {
        let statements = bench.outbox().statements(&MarkerMapping::default(), flags).await.unwrap();
        let page = statements["marker_page"].sql.replace("LIMIT ?", "LIMIT 100");
        let plan = explain(&bench, &page, &["'2026-01-01'", "'a'", "'a'", "'000400'"]).await;
        let [key, kind, extra] = ["key", "type", "Extra"].map(|column| plan_cell(&plan[0], column));
        assert!(
            key == "PRIMARY" && kinds.contains(&&*kind) && !extra.contains("filesort"),
            "{key} {kind} {extra}"
        );
    }
}

async fn a_numeric_timestamp_column_is_rejected(server: Server) {
    let bench = Bench::contract(server).await;
    bench.run("ALTER TABLE consumed_operation ADD applied_at BIGINT").await;
    bench
        .run("INSERT INTO consumed_operation (consumer_name, business_key, applied_at) VALUES ('c', 'k', 1700000000)")
        .await;

    let error = bench.inbox().purge_markers(&beyond_a_week(10)).await.unwrap_err();

    assert!(matches!(&error, StoreError::Schema(text) if text.contains("bigint")), "{error}");
}
