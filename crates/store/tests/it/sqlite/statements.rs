//! The SQL files: they run as they are on the contract's tables, and they use the indexes their headers name.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use consign_store::Schema;
use sqlx::{AssertSqlSafe, Row};

use crate::sqlite::file::File;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/driver/sqlite/sql")
}

fn files() -> BTreeSet<String> {
    let entries = std::fs::read_dir(folder()).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

fn read(name: &str) -> String {
    std::fs::read_to_string(folder().join(name)).unwrap()
}

/// Returns the SQL file with one row in each list, as a SQL client could run it.
fn plain(name: &str) -> String {
    read(name).lines().filter(|line| !line.starts_with("--")).collect::<Vec<_>>().join("\n")
}

#[tokio::test]
async fn every_file_can_be_explained_as_it_is() {
    let full = File::contract().await;
    let schema = Schema::new(full.database().await).with_operations().with_effects().with_requests();
    schema.apply().await.unwrap();
    let empty = File::empty().await;
    for name in files() {
        let text = plain(&name);
        let creates = name.starts_with("create_");
        for statement in text.split(';').map(str::trim).filter(|statement| !statement.is_empty()) {
            if creates {
                empty.run(statement).await;
            } else {
                full.run(&format!("EXPLAIN {statement}")).await;
            }
        }
    }
}

async fn plan(file: &File, name: &str) -> String {
    let explain = format!("EXPLAIN QUERY PLAN {}", plain(name));
    let rows = sqlx::query(AssertSqlSafe(explain)).fetch_all(&file.pool).await.unwrap();
    rows.iter().map(|row| row.get::<String, _>("detail")).collect::<Vec<_>>().join("; ")
}

#[tokio::test]
async fn claims_and_sweeps_read_the_pending_index_in_order() {
    for file in [File::contract().await, File::migrated().await] {
        for name in [
            "claim_select.sql",
            "sweep_select.sql",
            "untaken_rows.sql",
            "outbox_pending.sql",
            "outbox_sample.sql",
        ] {
            let plan = plan(&file, name).await;
            assert!(plan.contains("SEARCH") && plan.contains("idx_pending"), "{name}: {plan}");
            assert!(!plan.contains("TEMP B-TREE"), "{name}: {plan}");
        }
        for name in ["outbox_status.sql", "untaken_word.sql"] {
            assert!(plan(&file, name).await.contains("COVERING INDEX idx_pending"), "{name}");
        }
    }
}

#[tokio::test]
async fn rows_are_found_by_their_unique_key() {
    let names = [
        "claim_mark.sql",
        "claim_fetch.sql",
        "settle_sent.sql",
        "settle_retry.sql",
        "settle_release.sql",
        "settle_dead.sql",
        "settle_inspect.sql",
        "sweep_return.sql",
        "sweep_dead.sql",
        "marker_select.sql",
        "marker_find.sql",
        "marker_delete.sql",
        "event_payload.sql",
        "dead_event_requeue.sql",
        "event_discard.sql",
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
    for name in ["marker_page.sql", "marker_purge.sql"] {
        let plan = plan(&file, name).await;
        assert!(plan.contains("sqlite_autoindex_consumed_operation_1"), "{name}: {plan}");
        assert!(!plan.contains("TEMP B-TREE"), "{name}: {plan}");
    }
}

#[tokio::test]
async fn parked_deliveries_are_found_by_due_time_or_version() {
    let plan = plan(&File::migrated().await, "parked_look.sql").await;

    for index in ["consign_parked_due", "consign_parked_step", "sqlite_autoindex_consign_progress_1"] {
        assert!(plan.contains(index), "{index}: {plan}");
    }
    assert!(!plan.contains("SCAN consign_parked_delivery"), "{plan}");
}

#[tokio::test]
async fn the_records_of_a_message_are_found_by_unique_keys() {
    let file = File::migrated().await;
    for (name, index) in [
        ("attempt_find.sql", "consign_attempt_event"),
        ("conflict_find.sql", "sqlite_autoindex_consign_conflict_1"),
        ("dead_delivery_find.sql", "sqlite_autoindex_consign_dead_delivery_1"),
        ("parked_find.sql", "sqlite_autoindex_consign_parked_delivery_1"),
        ("event_search.sql", "idx_pending"),
    ] {
        let plan = plan(&file, name).await;
        assert!(plan.contains("SEARCH") && plan.contains(index), "{name}: {plan}");
    }
}
