//! Paged table scans for reconciliation, and the lease that lets one process run them at a time.

use std::time::Duration;

use consign_core::ports::StoreError;
use consign_store::Schema;
use consign_store::reconcile::{Counts, DiscrepancyRecord};
use consign_store::walk::{Cell, LackingEvent, Position, Rows};

use crate::site::{Place, Site};

on_every_database!(
    every_row_is_returned_once_for_any_key_type,
    a_value_gives_the_same_cell_on_every_database,
    a_missing_event_is_appended_once_and_then_walked,
    a_subject_has_one_lease_holder_and_a_failed_run_keeps_the_earlier_state,
);

async fn every_row_is_returned_once_for_any_key_type(place: Place) {
    let site = Site::empty(place).await;
    let database = site.database().await;
    let [time, binary, collated] = match place {
        Place::Server(_) => ["DATETIME(6)", "BINARY(2)", "VARCHAR(9)"],
        Place::Postgres => ["TIMESTAMPTZ", "BYTEA", "VARCHAR(9) COLLATE \"und-x-icu\""],
        Place::File => ["DATETIME(6)", "BLOB", "VARCHAR(9)"],
    };
    let bytes = ["ff00", "00ff", "6162"].map(|digits| literal(place, digits));
    let keys = [
        ("BIGINT", ["9007199254740992", "9007199254740993", "-1"]),
        ("DECIMAL(12, 2)", ["9.5", "10.25", "100"]),
        (collated, ["'a'", "'B'", "'é '"]),
        (time, ["'2026-01-01 00:00:00.000001'", "'2026-01-01 00:00:00.000002'", "'1999-01-01 00:00:00'"]),
        (binary, bytes.each_ref().map(String::as_str)),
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
        let walk = walk.await.unwrap();
        let mut behind = Position::new();
        let mut seen = Vec::new();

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

fn literal(place: Place, hex: &str) -> String {
    if place == Place::Postgres { format!("'\\x{hex}'") } else { format!("x'{hex}'") }
}

async fn a_value_gives_the_same_cell_on_every_database(place: Place) {
    const UUID: &str = "0190a1b2-0000-7000-8000-0000000000ff";
    const TIME: &str = "'2026-01-01 10:00:00.500'";
    let site = Site::empty(place).await;
    let postgres = place == Place::Postgres;
    let uuid = literal(place, &UUID.replace('-', ""));
    let uuid = if postgres { format!("'{UUID}'") } else { uuid };
    let choice = if place == Place::File { "TEXT" } else { "ENUM('a', 'b')" };
    // The type on MySQL and SQLite, the type on PostgreSQL, a value, and its text.
    let cases = [
        ("BIGINT", "BIGINT", "-9007199254740993", "-9007199254740993"),
        ("DECIMAL(12, 4)", "NUMERIC", "1200.50", "1200.5"),
        ("FLOAT", "REAL", "0.1", "0.1"),
        ("DOUBLE", "FLOAT8", "1e20", "100000000000000000000"),
        ("BOOLEAN", "BOOLEAN", "TRUE", "1"),
        ("BINARY(16)", "UUID", &uuid, UUID),
        ("DATETIME(6)", "TIMESTAMP(3)", TIME, "2026-01-01 10:00:00.5"),
        ("TIMESTAMP(6)", "TIMESTAMPTZ(3)", TIME, "2026-01-01 10:00:00.5"),
        ("DATE", "DATE", "'2026-01-01'", "2026-01-01"),
        ("TEXT", "TEXT", "'é '", "é "),
        ("CHAR(4)", "CHAR(4)", "'a'", "a"),
        (choice, "choice", "'b'", "b"),
        ("JSON", "JSONB", r#"'{"aa":1.5,"b":[]}'"#, r#"{"aa":1.5,"b":[]}"#),
        ("BLOB", "BYTEA", &literal(place, "ff00"), "ff00"),
    ];
    let quoted = |sql: String| if postgres { sql.replace('`', "\"") } else { sql };
    let mut sql = String::new();
    let mut values = String::new();
    let mut columns = Vec::new();
    for (number, (other, own, value, _)) in cases.iter().enumerate() {
        sql.extend([format!(", `C{number}` {} NULL", if postgres { own } else { other })]);
        values.extend([", ", value]);
        columns.push(format!("C{number}"));
    }
    let types = if postgres { "CREATE TYPE choice AS ENUM ('a', 'b');" } else { "" };
    site.run(&quoted(format!(
        "{types} CREATE TABLE `Order` (`Id` INT PRIMARY KEY{sql}); INSERT INTO `Order` VALUES (1{values})"
    )))
    .await;
    let only = Some(("C11".into(), "b".into()));
    let condition = Some(quoted("`Id` = 1".into()));
    let rows = Rows { table: "Order".into(), only, condition, columns, at: Some("C7".into()) };

    let walk = site.database().await.walk(rows).await.unwrap();
    let row = walk.typed_page(&Position::new(), 9).await.unwrap().kept.remove(0);

    assert_eq!(row.cells.iter().map(Cell::text).collect::<Vec<_>>(), cases.map(|case| Some(case.3)));
    assert!(
        row.cells[..5].iter().all(|cell| matches!(cell, Cell::Number(_))) && row.age.is_some(),
        "{row:?}"
    );
    let is_instant = matches!(&row.cells[7], Cell::Timestamp(_, instant) if instant.ends_with("00.5"));
    assert_eq!(is_instant, place != Place::File, "{row:?}");
}

async fn a_missing_event_is_appended_once_and_then_walked(place: Place) {
    let site = Site::migrated(place).await;
    site.insert("z").await;
    site.run(&format!(
        "CREATE TABLE paid (id INT PRIMARY KEY, at TIMESTAMP NULL); INSERT INTO paid VALUES (7, {})",
        site.at(0)
    ))
    .await;
    let rows =
        Rows { table: "paid".into(), columns: vec!["id".into()], at: Some("at".into()), ..Rows::default() };
    let outbox = site.outbox().await;
    let table = site.database().await.walk(rows).await.unwrap();
    let lacking = LackingEvent {
        row: table.find(&["7", "8"]).await.unwrap().remove(0).position,
        age_max: Duration::from_hours(1),
        event_type: "Paid".into(),
        aggregate_id: "7".into(),
        payload: "id + 1".into(),
    };

    let id = outbox.append_lacking(&table, lacking.clone(), &super::ada()).await.unwrap();
    let again = outbox.append_lacking(&table, lacking, &super::ada()).await;

    assert!(matches!(again, Err(StoreError::Data(_))), "{again:?}");
    let first = outbox.walk(&Position::new(), 1, |walked| Some(walked.event.id)).await.unwrap();
    let rest = outbox.walk(&first.end, 9, |walked| Some(walked.event.id.to_string())).await.unwrap();
    let revisited = outbox.revisit(&[id.as_str(), "none"]).await.unwrap().remove(0).event;
    assert_eq!((first.kept, rest.kept, revisited.payload), (vec![id], vec!["z".into()], Some("8".into())));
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
        key: "键\0".repeat(2000),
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
    let walk = site.database().await.walk(rows).await.unwrap();
    let mut behind = Position::new();

    for expected in 0..8 {
        let page = walk.page(&behind, 1).await.unwrap();
        assert_eq!(page.kept[0].cells, [Some(expected.to_string())]);
        behind = page.end;
    }

    assert_eq!(walk.page(&behind, 1).await.unwrap().rows, 0);
}
