//! SQLite-specific inbox behaviour: type affinity, row counts and placeholders.

use consign_core::operation::Operation;
use consign_core::ports::{CommitError, InboxStore, InboxTransaction, Mark, StoreError};
use consign_core::value::Value;
use consign_store::sqlite::Inbox;

use crate::deliveries::mark;
use crate::operation::compared_by;
use crate::sqlite::file::File;

fn comparing(column: &str, value: Value) -> Operation {
    compared_by("order:42:paid", &[(column, value)])
}

/// Inserts the marker, reads it back, and returns whether it matches the operation.
async fn survives(inbox: &Inbox, operation: &Operation) -> Result<bool, StoreError> {
    assert_eq!(mark(inbox, operation).await?, Mark::Inserted);
    let stored = inbox.marker(operation).await?.expect("the marker is there");
    Ok(operation.comparison.matches(&stored))
}

/// For any declared column type, a duplicate must read back the value that was written.
#[tokio::test]
async fn a_value_is_read_back_equal_or_is_rejected() {
    let values = [
        Value::Null,
        Value::Integer(i128::from(i64::MAX)),
        Value::Integer(1 << 70),
        Value::Decimal("10.5".into()),
        Value::Decimal("0.1".into()),
        Value::Decimal("12345678901234567890.12345".into()),
        Value::Text("007".into()),
        Value::Text("1e3".into()),
        Value::Text(" a ".into()),
        Value::Text("nul \0 inside".into()),
        Value::Boolean(true),
        Value::Json("{\"a\":1}".into()),
        Value::Json("1.5".into()),
    ];
    let mut refused = 0;
    for declared in ["BIGINT", "TEXT", "DECIMAL(20,5)", "REAL", "BLOB", "BOOLEAN", "JSON", "DATETIME(6)"] {
        let file = File::contract().await;
        file.run(&format!("ALTER TABLE consumed_operation ADD compared {declared}")).await;
        let inbox = file.inbox().await;
        for value in &values {
            file.run("DELETE FROM consumed_operation").await;

            match survives(&inbox, &comparing("compared", value.clone())).await {
                Ok(same) => assert!(same, "{value:?} in {declared}"),
                Err(StoreError::Data(_)) => refused += 1,
                Err(error) => panic!("{value:?} in {declared}: {error}"),
            }
        }
    }
    assert!(refused > 10, "numeric columns must reject text that looks like a number");
}

/// SQLite keeps reporting the row count of the last write, so a SELECT must count its own rows.
#[tokio::test]
async fn every_kind_of_statement_counts_its_own_rows() {
    let file = File::contract().await;
    file.run("CREATE TABLE item (id INTEGER PRIMARY KEY, name TEXT)").await;
    let inbox = file.inbox().await;
    let mut tx = inbox.begin().await.unwrap();

    for (sql, rows) in [
        ("INSERT INTO item (name) VALUES ('a'), ('b'), ('c')", 3),
        ("SELECT id FROM item WHERE name = 'a'", 1),
        ("SELECT id FROM item WHERE name = 'z'", 0),
        ("UPDATE item SET name = name", 3),
        ("CREATE TABLE other (id INTEGER)", 0),
        ("DELETE FROM item WHERE id > 1 RETURNING id", 2),
        (
            "-- nothing left but one\nWITH one AS (SELECT 1 AS id) UPDATE item SET name = 'x' WHERE id IN one",
            1,
        ),
    ] {
        assert_eq!(tx.execute(sql, &[]).await, Ok(rows), "{sql}");
    }
    tx.commit().await.unwrap();
}

/// SQLite would bind a missing value as NULL.
#[tokio::test]
async fn a_missing_or_superfluous_value_is_an_error() {
    let file = File::contract().await;
    file.run("CREATE TABLE item (id INTEGER PRIMARY KEY, name TEXT)").await;
    let inbox = file.inbox().await;

    for values in [vec![], vec![Value::Integer(1)], vec![Value::Null, Value::Null, Value::Null]] {
        let mut tx = inbox.begin().await.unwrap();
        let error = tx.execute("INSERT INTO item VALUES (?, ?)", &values).await.unwrap_err();
        assert!(matches!(error, StoreError::Schema(_)), "{error}");
        let after = tx.commit().await;
        assert!(matches!(after, Err(CommitError::RolledBack(_))), "{after:?}");
    }
    assert_eq!(file.number("SELECT COUNT(*) FROM item").await, 0);
}

/// A rejected value leaves the transaction usable, so the handler decides what to do.
#[tokio::test]
async fn a_rejected_value_is_distinguished_from_an_invalid_statement() {
    let file = File::contract().await;
    file.run("CREATE TABLE item (id INTEGER PRIMARY KEY, name TEXT NOT NULL CHECK (name <> 'x'))").await;
    let inbox = file.inbox().await;
    let mut tx = inbox.begin().await.unwrap();

    for sql in ["INSERT INTO item VALUES (1, NULL)", "INSERT INTO item VALUES (1, 'x')", "SELECT json('{')"] {
        let error = tx.execute(sql, &[]).await.unwrap_err();
        assert!(matches!(error, StoreError::Data(_)), "{sql}: {error}");
    }
    let error = tx.execute("INSERT INTO items VALUES (1)", &[]).await.unwrap_err();
    assert!(matches!(error, StoreError::Schema(_)), "{error}");
    tx.rollback().await.unwrap();
}

/// If a handler ends the transaction itself, its connection is discarded.
#[tokio::test]
async fn a_statement_that_ends_the_transaction_does_not_affect_later_ones() {
    let file = File::contract().await;
    let inbox = file.inbox().await;
    let operation = comparing("amount", Value::Integer(1));
    let mut tx = inbox.begin().await.unwrap();
    tx.execute("ROLLBACK", &[]).await.unwrap();

    let refused = tx.commit().await;
    assert!(matches!(&refused, Err(CommitError::RolledBack(StoreError::Data(_)))), "{refused:?}");

    assert!(survives(&inbox, &operation).await.unwrap());
}
