//! Messages and marker tables that consign did not create.

use consign_core::declared::{ExpectRows, Statement};
use consign_core::event::EventId;
use consign_core::operation::Operation;
use consign_core::ports::{InboxStore, InboxTransaction, Mark, StoreError};
use consign_core::value::{Timestamp, Value};

use crate::deliveries::mark;
use crate::mysql::server::{Bench, Server};
use crate::operation::compared_by;

on_both_servers!(
    a_timestamp_is_compared_at_the_precision_of_its_column,
    a_float_column_takes_only_values_that_it_returns_unchanged,
    a_message_without_an_id_gets_a_marker_even_if_the_table_requires_an_id,
    a_required_id_that_is_missing_is_reported,
    an_upsert_of_an_existing_row_counts_as_one_row,
);

fn paid(key: &str, at: &str) -> Operation {
    compared_by(key, &[("paid_at", Value::Timestamp(Timestamp::parse(at).expect("a time")))])
}

/// MySQL rounds excess fractional digits, and MariaDB truncates them.
async fn a_timestamp_is_compared_at_the_precision_of_its_column(server: Server) {
    for (column, kept, other) in [
        ("DATETIME", "2026-11-30 08:15:30", "2026-11-30T08:15:31Z"),
        ("DATETIME(3)", "2026-11-30 08:15:30.987", "2026-11-30T08:15:30.988Z"),
        ("DATETIME(6)", "2026-11-30 08:15:30.987654", "2026-11-30T08:15:30.987655Z"),
        ("VARCHAR(26)", "2026-11-30 08:15:30.987654", "2026-11-30T08:15:30.987655Z"),
    ] {
        let bench = Bench::contract(server).await;
        bench.run(&format!("ALTER TABLE consumed_operation ADD paid_at {column}")).await;

        let marked = mark(&bench.inbox(), &paid("k", "2026-11-30T08:15:30.9876547Z")).await;
        assert_eq!(marked, Ok(Mark::Inserted));

        assert_eq!(bench.text("SELECT paid_at FROM consumed_operation").await.as_deref(), Some(kept));
        let same = async |at| {
            let repeat = paid("k", at);
            let marker = bench.inbox().marker(&repeat).await.expect("a result").expect("a marker");
            repeat.same_as(&marker).expect("a known version")
        };
        for copy in ["2026-11-30T08:15:30.987654Z", "2026-11-30T09:15:30.987654789+0100"] {
            assert!(same(copy).await, "{column}: {copy}");
        }
        assert!(!same(other).await, "{column}");
    }
}

/// Particular/docs.particular.net#4132, vyuldashev/laravel-queue-rabbitmq#520.
async fn a_message_without_an_id_gets_a_marker_even_if_the_table_requires_an_id(server: Server) {
    let bench = Bench::contract(server).await;
    bench.run("ALTER TABLE consumed_operation MODIFY event_id VARCHAR(64) NOT NULL").await;
    let without = Operation { consumer: "points-award".into(), key: "k".into(), ..Operation::default() };

    assert_eq!(mark(&bench.inbox(), &without).await, Ok(Mark::Inserted));

    assert_eq!(bench.text("SELECT event_id FROM consumed_operation").await.as_deref(), Some(""));
    let marker = bench.inbox().marker(&without).await.expect("a result").expect("a marker");
    assert_eq!(marker.event_id, None);
}

async fn a_required_id_that_is_missing_is_reported(server: Server) {
    let bench = Bench::contract(server).await;
    bench.run("ALTER TABLE consumed_operation MODIFY event_id BIGINT NOT NULL").await;
    let without = Operation { consumer: "points-award".into(), key: "k".into(), ..Operation::default() };

    let refused = mark(&bench.inbox(), &without).await;

    let Err(StoreError::Data(text)) = refused else { panic!("{refused:?}") };
    assert!(text.contains("the message has no message id") && text.contains("allow NULL"), "{text}");
    bench.run("ALTER TABLE consumed_operation MODIFY event_id BIGINT NULL").await;
    assert_eq!(mark(&bench.inbox(), &without).await, Ok(Mark::Inserted));
    let numbered = Operation { key: "l".into(), event_id: Some(EventId::stored("17")), ..without };
    assert_eq!(mark(&bench.inbox(), &numbered).await, Ok(Mark::Inserted));
}

/// The server counts an upsert of an existing row as two rows, whether or not the row changes.
async fn an_upsert_of_an_existing_row_counts_as_one_row(server: Server) {
    let bench = Bench::contract(server).await;
    bench
        .run("CREATE TABLE balance (user INT PRIMARY KEY, code INT UNIQUE, points INT) ENGINE = InnoDB")
        .await;
    bench.run("INSERT INTO balance VALUES (8, 8, 8), (9, 9, 9)").await;
    let mut tx = bench.inbox().begin().await.expect("a transaction");
    for sql in [
        "INSERT INTO balance VALUES (7, 7, 1) ON DUPLICATE KEY UPDATE points = points + 1",
        "INSERT INTO balance SET user = 7, points = 1 ON DUPLICATE KEY UPDATE points = 0",
        "REPLACE INTO balance (user, code, points) VALUES (7, 7, 2)",
        // This row replaces two others.
        "REPLACE INTO balance SET user = 8, code = 9",
    ] {
        let statement = Statement::parse(sql, [], ExpectRows::default()).expect("a statement");
        for _ in 0..3 {
            let counted = tx.execute(statement.sql(), &[]).await.expect("the statement succeeds");

            assert_eq!(statement.matched(counted), 1, "{sql}: {counted}");
        }
    }
    tx.rollback().await.expect("the rollback succeeds");
}

async fn a_float_column_takes_only_values_that_it_returns_unchanged(server: Server) {
    for (column, kept, rounded) in [
        ("FLOAT", "1234.56", "1234567.89"),
        ("FLOAT", "0.0000001", "10.000001"),
        ("FLOAT(10, 2)", "12345.67", "1.005"),
        ("DOUBLE", "1234567.89", "9007199254740993"),
    ] {
        let bench = Bench::contract(server).await;
        bench.run(&format!("ALTER TABLE consumed_operation ADD price {column}")).await;
        let priced = |digits: &str| compared_by(digits, &[("price", Value::Decimal(digits.into()))]);

        let rejected = mark(&bench.inbox(), &priced(rounded)).await;
        assert_eq!(mark(&bench.inbox(), &priced(kept)).await, Ok(Mark::Inserted), "{column}");

        assert!(matches!(rejected, Err(StoreError::Data(text)) if text.contains("DECIMAL")), "{column}");
        let marker = bench.inbox().marker(&priced(kept)).await.expect("a result").expect("a marker");
        assert!(priced(kept).same_as(&marker).expect("a known version"), "{column}: {marker:?}");
    }
}
