//! Purging markers beyond their retention.

use std::ops::ControlFlow;
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_store::record::{PurgeMarkers, PurgePlan, PurgeReport};

use crate::site::{Place, Site};

const DAY: Duration = Duration::from_hours(24);

on_every_database!(
    only_old_markers_are_purged_at_any_page_size,
    a_purge_stops_at_its_limit_and_the_next_one_continues,
    a_purge_can_be_cancelled,
    a_purge_handles_empty_tables_and_tables_without_timestamps,
);

pub fn beyond_a_week(page: u32) -> PurgeMarkers {
    PurgeMarkers { retention: 7 * DAY, page, limit: None }
}

/// Replaces the marker table with one that has eleven old markers of three consumers among ten recent ones, one
/// without a timestamp and one with an invalid timestamp. On servers the keys are case-insensitive, as in many
/// real tables.
async fn fill(site: &Site, place: Place) {
    let (keys, none) = match place {
        Place::Server(_) => ("DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_general_ci", "0000-00-00 00:00:00"),
        Place::File => ("", "1700000000"),
        Place::Postgres => ("", "-infinity"),
    };
    let time = if place == Place::Postgres { "TIMESTAMPTZ" } else { "DATETIME(6)" };
    site.run("DROP TABLE consumed_operation").await;
    site.run(&format!(
        "CREATE TABLE consumed_operation (consumer_name VARCHAR(64), business_key VARCHAR(128), amount BIGINT,
             applied_at {time} NULL, PRIMARY KEY (consumer_name, business_key)) {keys}"
    ))
    .await;
    let mut rows = vec![
        "('a', 'undated', NULL)".to_owned(),
        format!("('b', 'other', '{none}')"),
        "('', '', '2020-01-01 00:00:00.000000')".to_owned(),
    ];
    for number in 1..=20 {
        let consumer = if number <= 7 { 'a' } else { 'B' };
        let key = if number % 3 == 0 { "key" } else { "Key" };
        let applied = site.ago(if number % 2 == 0 { 6 * DAY } else { 8 * DAY });
        rows.push(format!("('{consumer}', '{key}-{}', {applied})", number * 7 % 20));
    }
    let insert = "INSERT INTO consumed_operation (consumer_name, business_key, applied_at) VALUES";
    let lenient = if matches!(place, Place::Server(_)) { "SET SESSION sql_mode = ''; " } else { "" };
    site.run(&format!("{lenient}{insert} {}", rows.join(", "))).await;
}

async fn only_old_markers_are_purged_at_any_page_size(place: Place) {
    // A numeric timestamp does not count as missing.
    let undated_rows = if place == Place::File { 1 } else { 2 };
    let site = Site::migrated(place).await;
    for page in [1, 2, 7, 22, 23, 24, 1000] {
        fill(&site, place).await;
        let plan = site.inbox().await.plan_purge(&beyond_a_week(page)).await.unwrap();
        let PurgePlan { examined, old, undated, oldest_applied_at } = plan;
        assert_eq!((examined, old, undated), (23, 11, undated_rows), "page {page}");
        assert_eq!(oldest_applied_at.as_deref(), Some("2020-01-01 00:00:00.000000"));

        let report = site.inbox().await.purge_markers(&beyond_a_week(page)).await.unwrap();

        assert_eq!((report.examined, report.purged, report.undated), (23, 11, undated_rows), "page {page}");
        assert!(report.finished && report.pages <= 11 && report.pages >= 1, "{report:?}");
        let young = site.ago(7 * DAY);
        let young = format!("SELECT COUNT(*) FROM consumed_operation WHERE applied_at > {young}");
        assert_eq!(site.number(&young).await, 10);
        assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation").await, 12);
    }
}

async fn a_purge_stops_at_its_limit_and_the_next_one_continues(place: Place) {
    let site = Site::migrated(place).await;
    for page in [1, 4, 100] {
        fill(&site, place).await;
        let inbox = site.inbox().await;
        let purge = PurgeMarkers { limit: Some(4), ..beyond_a_week(page) };

        let mut purged = Vec::new();
        for _ in 0..3 {
            let report = inbox.purge_markers(&purge).await.unwrap();
            assert_eq!(report.finished, report.purged < 4, "{report:?}");
            purged.push(report.purged);
        }

        assert_eq!(purged, [4, 4, 3], "page {page}");
    }
}

async fn a_purge_can_be_cancelled(place: Place) {
    let site = Site::migrated(place).await;
    fill(&site, place).await;
    let mut seen = Vec::new();
    let two_pages = |report: &PurgeReport| {
        seen.push(report.examined);
        if seen.len() == 2 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };

    let stopped = site.inbox().await.purge_markers_while(&beyond_a_week(5), two_pages).await.unwrap();

    assert_eq!((seen, stopped.examined, stopped.finished), (vec![5, 10], 10, false));
    let kept = site.number("SELECT COUNT(*) FROM consumed_operation").await;
    assert_eq!(u64::try_from(kept).unwrap() + stopped.purged, 23);
}

async fn a_purge_handles_empty_tables_and_tables_without_timestamps(place: Place) {
    let migrated = Site::migrated(place).await;
    let contract = Site::contract(place).await;
    let report = migrated.inbox().await.purge_markers(&beyond_a_week(10)).await;
    assert_eq!(report, Ok(PurgeReport { finished: true, ..PurgeReport::default() }));

    let error = contract.inbox().await.purge_markers(&beyond_a_week(10)).await.unwrap_err();
    assert!(matches!(&error, StoreError::Schema(text) if text.contains("no column applied_at")), "{error}");
}
