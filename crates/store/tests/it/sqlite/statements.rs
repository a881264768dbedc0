//! Statements use the indexes that their headers name.

use sqlx::{AssertSqlSafe, Row};

use crate::sqlite::file::File;
use crate::statements::listed;

async fn plan(file: &File, name: &str) -> String {
    let explain = format!("EXPLAIN QUERY PLAN {}", listed(file.outbox().await).await[name].sql);
    let rows = sqlx::query(AssertSqlSafe(explain)).fetch_all(&file.pool).await.unwrap();
    rows.iter().map(|row| row.get::<String, _>("detail")).collect::<Vec<_>>().join("; ")
}

#[tokio::test]
async fn claims_and_sweeps_read_the_pending_index_in_order() {
    for file in [File::contract().await, File::migrated().await] {
        for name in ["claim_select", "sweep_select", "untaken_far", "outbox_pending", "outbox_sample"] {
            let plan = plan(&file, name).await;
            assert!(plan.contains("SEARCH") && plan.contains("idx_pending"), "{name}: {plan}");
            assert!(!plan.contains("TEMP B-TREE"), "{name}: {plan}");
        }
        for name in ["outbox_status", "untaken_word"] {
            assert!(plan(&file, name).await.contains("COVERING INDEX idx_pending"), "{name}");
        }
    }
}

#[tokio::test]
async fn rows_are_found_by_their_unique_key() {
    let names = [
        "claim_mark",
        "claim_read",
        "settle_sent",
        "settle_retry",
        "settle_release",
        "settle_dead",
        "settle_inspect",
        "sweep_return",
        "sweep_dead",
        "marker_select",
        "marker_find",
        "marker_delete",
        "event_payload",
        "dead_event_requeue",
        "event_discard",
    ];
    for file in [File::contract().await, File::migrated().await] {
        for name in names {
            let plan = plan(&file, name).await;
            assert!(plan.contains("SEARCH") && plan.contains("sqlite_autoindex"), "{name}: {plan}");
        }
    }
}

#[tokio::test]
async fn markers_are_purged_along_their_key() {
    let file = File::migrated().await;
    for name in ["marker_page", "marker_purge"] {
        let plan = plan(&file, name).await;
        assert!(plan.contains("sqlite_autoindex_consumed_operation_1"), "{name}: {plan}");
        assert!(!plan.contains("TEMP B-TREE"), "{name}: {plan}");
    }
}

#[tokio::test]
async fn parked_deliveries_are_found_by_due_time_or_version() {
    let plan = plan(&File::migrated().await, "parked_look").await;

    for index in ["consign_parked_due", "consign_parked_step", "sqlite_autoindex_consign_progress_1"] {
        assert!(plan.contains(index), "{index}: {plan}");
    }
    assert!(!plan.contains("SCAN consign_parked_delivery"), "{plan}");
}

#[tokio::test]
async fn the_records_of_a_message_are_found_by_unique_keys() {
    let file = File::migrated().await;
    for (name, index) in [
        ("attempt_find", "consign_attempt_event"),
        ("conflict_find", "sqlite_autoindex_consign_conflict_1"),
        ("dead_delivery_find", "sqlite_autoindex_consign_dead_delivery_1"),
        ("parked_find", "sqlite_autoindex_consign_parked_delivery_1"),
        ("event_search", "idx_pending"),
    ] {
        let plan = plan(&file, name).await;
        assert!(plan.contains("SEARCH") && plan.contains(index), "{name}: {plan}");
    }
}
