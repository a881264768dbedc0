//! Statements use the indexes that their headers name.

use crate::site::{NUMBERS, Place, Site};
use crate::sqlite::file::File;
use crate::statements::{complete, listed};

/// Statements, and the words that their plans contain, or lack after a `!`. The minimal tables suffice for these.
const MINIMAL: [(&str, &[&str]); 3] = [
    (
        "claim_select sweep_select untaken_far outbox_pending outbox_sample",
        &["SEARCH", "idx_pending", NO_SORT],
    ),
    ("outbox_status untaken_word", &["COVERING INDEX idx_pending"]),
    (
        "claim_mark claim_read settle_sent settle_retry settle_release settle_dead settle_inspect sweep_return \
         settle_postpone settle_sent_mixed sweep_dead marker_select marker_find marker_delete event_payload dead_event_requeue event_discard",
        &["SEARCH", "sqlite_autoindex"],
    ),
];

const MIGRATED: [(&str, &[&str]); 9] = [
    ("parked_holders parked_in_turn", &["consign_parked_step", "!SCAN consign_parked_delivery"]),
    ("marker_page marker_purge", &["sqlite_autoindex_consumed_operation_1", NO_SORT]),
    ("parked_look", &["consign_parked_due", "consign_parked_step", "sqlite_autoindex_consign_progress_1"]),
    ("parked_look", &["!SCAN consign_parked_delivery"]),
    ("attempt_find", &["SEARCH", "consign_attempt_event"]),
    (
        "conflict_find conflict_replace_existing conflict_reprocessed conflict_reprocessing",
        &["SEARCH", "sqlite_autoindex_consign_conflict_1"],
    ),
    ("dead_delivery_find", &["SEARCH", "sqlite_autoindex_consign_dead_delivery_1"]),
    ("parked_find", &["SEARCH", "sqlite_autoindex_consign_parked_delivery_1"]),
    ("event_search", &["SEARCH", "idx_pending"]),
];

const NO_SORT: &str = "!TEMP B-TREE";

#[tokio::test]
async fn statements_search_their_indexes() {
    for (file, more) in [(File::contract().await, &[][..]), (File::migrated().await, &MIGRATED)] {
        let statements = listed(file.outbox().await).await;
        for (names, words) in MINIMAL.iter().chain(more) {
            for name in names.split(' ') {
                let plan = file.rows(&format!("EXPLAIN QUERY PLAN {}", statements[name].sql)).await;
                let plan = format!("{plan:?}");
                let holds =
                    |word: &&str| plan.contains(word.trim_start_matches('!')) != word.starts_with('!');
                assert!(words.iter().all(holds), "{name}: {plan}");
            }
        }
    }
}

#[tokio::test]
async fn unsent_rows_are_searched_by_status_although_the_statistics_show_only_sent_rows() {
    let site = complete(Place::SQLITE).await;
    let Site::File(file) = &site else { unreachable!() };
    // Most builds of SQLite store no samples of the values.
    site.run(&format!(
        "INSERT INTO outbox_event (event_id, aggregate_id, event_type, status) SELECT number, number, 'T', 'SENT' FROM ({NUMBERS});
         ANALYZE; DELETE FROM sqlite_stat4"
    ))
    .await;
    let statements = listed(site.outbox().await).await;

    for name in [
        "sweep_select",
        "outbox_expired",
        "untaken_leased",
        "unsent_range_last",
        "push_count",
        "blocked_select",
    ] {
        let plan =
            file.rows(&format!("ANALYZE sqlite_schema; EXPLAIN QUERY PLAN {}", statements[name].sql)).await;
        assert!(format!("{plan:?}").contains("idx_pending (status=?"), "{name}: {plan:?}");
    }
}
