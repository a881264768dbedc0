//! Server errors with codes that consign does not list.

use consign_core::delivery::Message;
use consign_core::ports::{InboxStore, InboxTransaction, ParkDelivery, Parking, StoreError};
use consign_store::mysql::PayloadColumn;

use crate::mysql::rewriting_proxy;
use crate::mysql::server::{Bench, Server};
use crate::operators::parked::parked;
use crate::site::inbox_on;

on_both_servers!(
    nothing_runs_after_an_unknown_error_that_ended_the_transaction,
    an_unknown_error_while_connecting_is_an_outage,
    a_failure_to_park_is_attributed_to_the_message_only_if_the_table_accepts_another,
    a_lock_wait_timeout_is_not_attributed_to_a_message,
);

const UNKNOWN: &str = "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 7777";

/// A statement after the rollback would commit by itself, without a marker.
async fn nothing_runs_after_an_unknown_error_that_ended_the_transaction(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    bench.run("CREATE TABLE item (id INT)").await;
    bench.run(&format!("CREATE PROCEDURE roll_back() BEGIN ROLLBACK; {UNKNOWN}; END")).await;
    let ends = |statement: &str| (statement == "DELETE FROM item").then(|| "CALL roll_back()".to_owned());
    let inbox = inbox_on(rewriting_proxy::database(&bench, ends).await);
    let mut tx = inbox.begin().await.unwrap();

    let first = tx.execute("DELETE FROM item", &[]).await;
    let second = tx.execute("INSERT INTO item VALUES (1)", &[]).await;

    assert!(matches!(&first, Err(StoreError::Data(text)) if text.contains("7777")), "{first:?}");
    assert!(second.is_err() && tx.commit().await.is_err());
    assert_eq!(bench.number("SELECT COUNT(*) FROM item").await, 0);
}

async fn an_unknown_error_while_connecting_is_an_outage(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let fails = |statement: &str| (statement == "BEGIN").then(|| UNKNOWN.to_owned());
    let inbox = inbox_on(rewriting_proxy::database(&bench, fails).await);

    let begun = inbox.begin().await;

    assert!(matches!(&begun, Err(StoreError::Unavailable(text)) if text.contains("7777")), "{begun:?}");
}

async fn a_failure_to_park_is_attributed_to_the_message_only_if_the_table_accepts_another(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let message = Message::default();
    let parked = ParkDelivery { business_key: Some("k"), ..parked(&message) };
    let mut results = Vec::new();
    for (name, condition) in [("one", "NEW.business_key = 'k'"), ("every", "TRUE")] {
        let when = "BEFORE INSERT ON consign_parked_delivery FOR EACH ROW";
        bench.run(&format!("CREATE TRIGGER `{name}` {when} IF {condition} THEN {UNKNOWN}; END IF")).await;
        results.push(bench.inbox().park(&parked).await);
    }

    assert!(
        matches!(results[..], [Err(StoreError::Data(_)), Err(StoreError::Unavailable(_))]),
        "{results:?}"
    );
    assert_eq!(bench.number("SELECT COUNT(*) FROM consign_parked_delivery").await, 0);
}

async fn a_lock_wait_timeout_is_not_attributed_to_a_message(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    bench.run("CREATE TABLE item (id INT PRIMARY KEY); INSERT INTO item VALUES (1)").await;
    let mut holder = bench.begin().await;
    sqlx::query("DELETE FROM item").execute(&mut *holder).await.unwrap();
    let mut tx = bench.inbox().begin().await.unwrap();

    let locked = tx.execute("SELECT id FROM item FOR UPDATE NOWAIT", &[]).await;

    assert!(matches!(locked, Err(StoreError::Contended(_))), "{locked:?}");
    assert!(!tx.only_statement_failed().await);
    tx.rollback().await.unwrap();
    holder.rollback().await.unwrap();
}
