//! Writing markers on SQLite: comparison versions, batches, and handlers that end the transaction.

use consign_core::declared::{ExpectRows, Statement};
use consign_core::guard::Progress;
use consign_core::operation::{Comparison, Operation};
use consign_core::ports::{Advance, CommitError, EachError, InboxStore, InboxTransaction, Mark, StoreError};
use consign_core::value::Value;
use consign_store::sqlite::Inbox;

use crate::operation::compared_by;
use crate::sqlite::file::File;

fn comparing(key: &str, columns: &[(&str, i128)]) -> Operation {
    let columns: Vec<_> = columns.iter().map(|&(column, number)| (column, Value::Integer(number))).collect();
    compared_by(key, &columns)
}

async fn migrated() -> (File, Inbox) {
    let file = File::migrated().await;
    let inbox = file.inbox().await;
    (file, inbox)
}

async fn apply(inbox: &Inbox, operations: &[&Operation]) {
    let mut tx = inbox.begin().await.unwrap();
    assert_eq!(tx.mark_all(operations).await, Ok(Mark::Inserted));
    tx.commit().await.expect("the markers commit");
}

#[tokio::test]
async fn operations_that_compare_differently_share_a_transaction() {
    let (_file, inbox) = migrated().await;
    let print = Operation { comparison: Comparison::Fingerprint("a".repeat(64)), ..comparing("b", &[]) };
    let (amount, both) = (comparing("a", &[("amount", 1)]), comparing("c", &[("amount", 1), ("user_id", 2)]));
    let operations = [&amount, &print, &both];

    apply(&inbox, &operations).await;

    for (operation, marker) in operations.into_iter().zip(inbox.markers(&operations).await.unwrap()) {
        assert_eq!(operation.same_as(&marker.unwrap()), Ok(true), "{}", operation.key);
    }
}

/// Without the column, version 2 would be mistaken for version 1.
#[tokio::test]
async fn a_second_version_needs_its_column_and_finds_it_once_it_is_there() {
    let file = File::contract().await;
    let inbox = file.inbox().await;
    let first = comparing("order:1", &[("amount", 100)]);
    apply(&inbox, &[&first]).await;
    assert_eq!(inbox.marker(&first).await.unwrap().unwrap().comparison_version, None);
    let second = Operation { comparison_version: 2, ..comparing("order:2", &[("amount", 1)]) };

    let mut tx = inbox.begin().await.unwrap();
    let error = tx.mark(&second).await.unwrap_err();
    tx.rollback().await.unwrap();
    assert!(matches!(&error, StoreError::Schema(text) if text.contains("consign migrate")), "{error}");

    file.schema().await.apply().await.unwrap();
    apply(&inbox, &[&second]).await;
}

#[tokio::test]
async fn a_version_applied_concurrently_is_contended() {
    let (file, inbox) = migrated().await;
    let first = [Advance { aggregate: "order:1", progress: Progress::default(), first: true }];
    let mut tx = inbox.begin().await.unwrap();
    tx.save_progress("a", &first).await.unwrap();
    tx.commit().await.unwrap();

    let mut tx = inbox.begin().await.unwrap();
    let error = tx.save_progress("a", &first).await.unwrap_err();

    assert!(matches!(error, StoreError::Contended(_)), "{error}");
    assert!(tx.commit().await.is_err());
    assert_eq!(file.number("SELECT COUNT(*) FROM consign_progress").await, 1);
}

/// Statements after the end of the transaction would autocommit, separating the marker from its effect.
#[tokio::test]
async fn a_handler_that_ends_the_transaction_is_detected() {
    let endings: [&[&str]; 5] = [
        &["COMMIT"],
        &["ROLLBACK"],
        &["COMMIT", "BEGIN"],
        &["INSERT OR ROLLBACK INTO item VALUES (1)", "INSERT INTO item VALUES (2)"],
        &["INSERT INTO strict_item VALUES (1)", "INSERT INTO item VALUES (2)"],
    ];
    for ending in endings {
        let file = File::migrated().await;
        file.run(
            "CREATE TABLE item (id INTEGER PRIMARY KEY); INSERT INTO item VALUES (1);
             CREATE TABLE strict_item (id INTEGER);
             CREATE TRIGGER strict BEFORE INSERT ON strict_item BEGIN SELECT RAISE(ROLLBACK, 'no'); END;",
        )
        .await;
        let inbox = file.inbox().await;
        let operation = comparing("order:1", &[("amount", 1)]);
        let mut tx = inbox.begin().await.unwrap();
        tx.mark(&operation).await.unwrap();
        let mut refused = false;
        for sql in ending {
            refused |= tx.execute(sql, &[]).await.is_err();
        }

        let ended = tx.commit().await;

        let reported =
            matches!(&ended, Err(CommitError::RolledBack(StoreError::Data(text))) if text.contains("itself"));
        assert!(reported, "{ending:?}: {ended:?}");
        assert_eq!(refused, ending[0].starts_with("INSERT"), "{ending:?}");
        assert!(!file.is_locked().await, "{ending:?}");
        assert_eq!(file.number("SELECT COUNT(*) FROM item").await, 1, "{ending:?}: nothing may autocommit");
        let next = comparing("order:2", &[("amount", 1)]);
        apply(&inbox, &[&next]).await;
    }
}

#[tokio::test]
async fn a_handler_may_use_a_nested_transaction() {
    let (file, inbox) = migrated().await;
    file.run("CREATE TABLE item (id INTEGER PRIMARY KEY)").await;
    let mut tx = inbox.begin().await.unwrap();
    tx.mark(&comparing("order:1", &[("amount", 1)])).await.unwrap();
    let mut nested = sqlx::Connection::begin(&mut **tx.inner().await.unwrap()).await.unwrap();
    sqlx::query("INSERT INTO item VALUES (1)").execute(&mut *nested).await.unwrap();
    nested.commit().await.unwrap();

    tx.commit().await.unwrap();

    assert_eq!(file.number("SELECT COUNT(*) FROM item JOIN consumed_operation").await, 1);
}

fn declared(sql: &str) -> Statement {
    Statement::parse(sql, ["id", "amount"], ExpectRows::Any).unwrap()
}

#[tokio::test]
async fn a_statement_runs_once_for_each_operation() {
    let (file, inbox) = migrated().await;
    file.run("CREATE TABLE account (id INTEGER PRIMARY KEY, points BIGINT NOT NULL, seen TEXT DEFAULT '')")
        .await;
    file.run("INSERT INTO account (id, points) VALUES (1, 0), (2, 0), (3, 0)").await;
    let statements = [
        "UPDATE account SET points = points + :amount, seen = seen || :amount || ';' WHERE id >= :id",
        "UPDATE account SET points = points + :amount, seen = seen || :amount || ';' WHERE id >= :id -- why not",
        "UPDATE account SET points = points + :amount, seen = seen || :amount || ';' WHERE id >= :id RETURNING id",
    ];
    for (number, sql) in [1_usize, 2, 15, 16, 17, 100].into_iter().zip(statements.into_iter().cycle()) {
        file.run("UPDATE account SET points = 0, seen = ''").await;
        let values: Vec<_> = (0..number)
            .map(|at| {
                // The concatenation records the order, and uses the amount a second time.
                let amount = Value::Integer(i128::try_from(at).unwrap());
                [amount.clone(), amount, Value::Integer(i128::try_from(at % 5).unwrap())]
            })
            .collect();
        let values: Vec<&[Value]> = values.iter().map(|values| &values[..]).collect();

        let mut tx = inbox.begin().await.unwrap();
        let rows = tx.execute_each(&declared(sql), &values).await.unwrap();
        tx.commit().await.unwrap();

        let wanted: Vec<u64> = (0..number).map(|at| [3, 3, 2, 1, 0][at % 5]).collect();
        assert_eq!(rows, wanted, "{sql}");
        let seen: Vec<_> = (0..number).filter(|at| at % 5 < 4).map(|at| at.to_string()).collect();
        let seen = seen.join(";");
        let third = format!("SELECT COUNT(*) FROM account WHERE id = 3 AND seen = '{seen};'");
        assert_eq!(file.number(&third).await, 1, "{number}: in order");
    }
}

#[tokio::test]
async fn the_failing_operation_is_identified() {
    let (file, inbox) = migrated().await;
    file.run("CREATE TABLE item (id INTEGER PRIMARY KEY, amount BIGINT NOT NULL)").await;
    for culprit in [0, 1, 15, 16, 20] {
        let mut values: Vec<_> = (0..21).map(|id| [Value::Integer(id), Value::Integer(1)]).collect();
        values[culprit][1] = Value::Null;
        let values: Vec<&[Value]> = values.iter().map(|values| &values[..]).collect();

        let mut tx = inbox.begin().await.unwrap();
        let failed = tx.execute_each(&declared("INSERT INTO item VALUES (:id, :amount)"), &values).await;
        tx.rollback().await.unwrap();

        let Err(EachError { at, error: StoreError::Data(_) }) = failed else { panic!("{failed:?}") };
        assert_eq!(at, Some(culprit));
    }
}
