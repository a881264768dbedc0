//! Paged table scans for reconciliation, and the lease that lets one process run them at a time.

use std::time::Duration;

use consign_core::ports::StoreError;
use consign_store::Schema;
use consign_store::reconcile::{Counts, DiscrepancyRecord};
use consign_store::walk::{Position, Rows};

use crate::site::{Place, Site};

on_every_database!(
    every_row_is_returned_once_for_any_key_type,
    a_subject_has_one_lease_holder_and_a_failed_run_keeps_the_earlier_state,
);

async fn every_row_is_returned_once_for_any_key_type(place: Place) {
    let site = Site::empty(place).await;
    let database = site.database().await;
    let bytes = [[0xff, 0], [0, 0xff], [b'a', b'b']].map(|bytes| Site::bytes(&bytes));
    let keys = [
        ("BIGINT", ["9007199254740992", "9007199254740993", "-1"]),
        ("DECIMAL(12, 2)", ["9.5", "10.25", "100"]),
        ("VARCHAR(9)", ["'a'", "'B'", "'é '"]),
        (
            "DATETIME(6)",
            ["'2026-01-01 00:00:00.000001'", "'2026-01-01 00:00:00.000002'", "'1999-01-01 00:00:00'"],
        ),
        (
            if matches!(place, Place::File) { "BLOB" } else { "BINARY(2)" },
            bytes.each_ref().map(String::as_str),
        ),
    ];
    for (number, (kind, values)) in keys.into_iter().enumerate() {
        let table = format!("t{number}");
        let rows: Vec<String> =
            (0..9).map(|row| format!("({}, {}, {row})", values[row / 3], values[row % 3])).collect();
        site.run(&format!(
            "CREATE TABLE {table} (a {kind} NOT NULL, b {kind} NOT NULL, n INT, PRIMARY KEY (a, b))"
        ))
        .await;
        site.run(&format!("INSERT INTO {table} VALUES {}", rows.join(", "))).await;
        let walk = database.walk(Rows {
            table,
            condition: Some("n <> 4".into()),
            columns: vec!["N".into()],
            ..Rows::default()
        });
        let (walk, mut behind, mut seen) = (walk.await.unwrap(), Position::new(), Vec::new());

        for expected in [2, 2, 2, 2, 1] {
            let page = walk.page(&behind, 2).await.unwrap();
            assert_eq!(page.rows, expected, "{kind}");
            seen.extend(page.kept.into_iter().flat_map(|row| row.cells).flatten());
            behind = page.end;
        }

        seen.sort();
        assert_eq!(seen.concat(), "01235678", "{kind}");
    }
    site.run("CREATE VIEW keyless AS SELECT n FROM t0").await;
    let refused = database.walk(Rows { table: "keyless".into(), ..Rows::default() }).await;
    assert!(matches!(&refused, Err(StoreError::Schema(text)) if text.contains("no key")), "{refused:?}");
}

async fn a_subject_has_one_lease_holder_and_a_failed_run_keeps_the_earlier_state(place: Place) {
    const HOUR: Duration = Duration::from_hours(1);
    let site = Site::empty(place).await;
    let database = site.database().await;
    Schema::new(database.clone()).with_operations().apply().await.unwrap();

    for (holder, span, holds) in [
        ("a", HOUR, true),
        ("b", HOUR, false),
        ("a", Duration::ZERO, true),
        ("b", HOUR, true),
        ("a", HOUR, false),
    ] {
        assert_eq!(database.hold("turn", holder, holder, span).await, Ok(holds), "{holder}");
    }
    assert_eq!(database.held().await.unwrap(), [("turn".into(), "b".into())]);

    let counts = Counts { missing: 1, ..Counts::default() };
    let found = DiscrepancyRecord {
        kind: "missing".into(),
        key: "键".repeat(2000),
        event_id: None,
        place: None,
        detail: String::new(),
        first_seen_at: None,
    };
    database.record_run("c", Ok(counts), vec![found]).await.unwrap();
    database.record_run("c", Err("away".into()), Vec::new()).await.unwrap();
    assert_eq!(database.runs("c", 1).await.unwrap()[0].outcome, Err("away".into()));
    assert_eq!(database.last_complete_run("c").await.unwrap().unwrap().outcome, Ok(counts));
    assert_eq!(database.discrepancies("c", 0, 9).await.unwrap().len(), 1);
}

/// SQLite sorts numbers before texts and texts before blobs, so a position of the wrong class would skip or repeat rows.
#[tokio::test]
async fn a_key_of_mixed_storage_classes_is_walked_to_its_end() {
    let site = Site::empty(Place::File).await;
    site.run(
        "CREATE TABLE mixed (id BLOB NOT NULL PRIMARY KEY, n INT);
         INSERT INTO mixed VALUES (0.3, 0), (0.1 + 0.2, 1), (7, 2), ('7', 3), ('a', 4), (x'', 5), (x'37', 6), (x'ff', 7)",
    )
    .await;
    let rows = Rows { table: "mixed".into(), columns: vec!["n".into()], ..Rows::default() };
    let (walk, mut behind) = (site.database().await.walk(rows).await.unwrap(), Position::new());

    for expected in 0..8 {
        let page = walk.page(&behind, 1).await.unwrap();
        assert_eq!(page.kept[0].cells, [Some(expected.to_string())]);
        behind = page.end;
    }

    assert_eq!(walk.page(&behind, 1).await.unwrap().rows, 0);
}
