//! A handler that ends the inbox's transaction is detected before the operation counts as committed.

use consign_conformance::waiting::eventually;
use consign_core::delivery::Message;
use consign_core::inbox::{Handler, HandlerError, ProcessError, Processed};
use consign_core::operation::Operation;
use consign_core::ports::{CommitError, InboxStore, InboxTransaction, Mark, StoreError};
use consign_store::mysql::Transaction;
use sqlx::{AssertSqlSafe, query, raw_sql};

use crate::mysql::server::{Bench, PATIENCE, Server};
use crate::operation::{NoReceipt, award};
use crate::site::POINTS_ACCOUNT;

on_both_servers!(
    a_handler_that_uses_the_transaction_or_its_own_savepoint_is_committed,
    a_handler_that_commits_is_detected,
    a_handler_that_changes_the_schema_is_detected,
    a_handler_that_continues_after_a_deadlock_commits_nothing,
    a_statement_that_ends_the_transaction_is_detected_through_execute,
);

async fn bench(server: Server) -> Bench {
    let bench = Bench::contract(server).await;
    bench.run(POINTS_ACCOUNT).await;
    bench.run("INSERT INTO points_account VALUES (7, 0), (8, 0)").await;
    bench
}

/// Runs these statements on the raw transaction and ignores all errors.
struct IgnoresErrors(&'static [&'static str]);

impl Handler<Transaction> for IgnoresErrors {
    async fn apply(&self, tx: &mut Transaction, _: &Operation, _: &Message) -> Result<(), HandlerError> {
        let live = tx.inner().await?;
        for sql in self.0 {
            let _ = raw_sql(AssertSqlSafe(*sql)).execute(&mut **live).await;
        }
        Ok(())
    }
}

async fn process(bench: &Bench, key: &str, handler: &IgnoresErrors) -> Result<Processed, ProcessError> {
    let inbox = consign_core::inbox::Inbox::new(bench.inbox());
    let delivery = consign_core::delivery::Delivery { message: Message::default(), receipt: NoReceipt };
    match inbox.process(delivery, &award(key), handler).await {
        Ok(committed) => Ok(committed.processed),
        Err(failed) => Err(failed.error),
    }
}

fn assert_found_out(result: &Result<Processed, ProcessError>) {
    let Err(ProcessError::Handler(reason)) = result else { panic!("{result:?}") };
    assert!(reason.contains("ended the transaction itself"), "{reason}");
}

const AWARD: &str = "UPDATE points_account SET points = points + 100 WHERE user_id = 7";

async fn points(bench: &Bench) -> i64 {
    bench.number("SELECT points FROM points_account WHERE user_id = 7").await
}

async fn a_handler_that_uses_the_transaction_or_its_own_savepoint_is_committed(server: Server) {
    const SAVEPOINT: &[&str] =
        &["SAVEPOINT mine", AWARD, "ROLLBACK TO SAVEPOINT mine", "RELEASE SAVEPOINT mine", AWARD];
    let bench = bench(server).await;
    for (key, statements, total) in [("plain", &[AWARD][..], 100), ("savepoint", SAVEPOINT, 200)] {
        assert_eq!(process(&bench, key, &IgnoresErrors(statements)).await, Ok(Processed::Applied), "{key}");
        assert_eq!(process(&bench, key, &IgnoresErrors(statements)).await, Ok(Processed::Duplicate), "{key}");

        assert_eq!(points(&bench).await, total, "{key}");
    }
}

async fn a_handler_that_commits_is_detected(server: Server) {
    let bench = bench(server).await;
    for ending in ["COMMIT", "ROLLBACK", "BEGIN", "COMMIT AND CHAIN"] {
        let handler: &'static [&'static str] = Box::leak(Box::new([AWARD, ending, AWARD]));

        let result = process(&bench, ending, &IgnoresErrors(handler)).await;

        assert_found_out(&result);
    }
    // The connection is reusable afterwards, with no transaction left open.
    assert_eq!(process(&bench, "next", &IgnoresErrors(&[AWARD])).await, Ok(Processed::Applied));
    eventually(PATIENCE, || async { bench.open_transactions().await == 0 }).await;
}

async fn a_handler_that_changes_the_schema_is_detected(server: Server) {
    let bench = bench(server).await;

    let result = process(&bench, "k", &IgnoresErrors(&["CREATE TABLE surprise (id INT)", AWARD])).await;

    assert_found_out(&result);
}

/// The deadlock rolled back the marker too, so the handler's later writes would commit without it.
async fn a_handler_that_continues_after_a_deadlock_commits_nothing(server: Server) {
    let bench = bench(server).await;
    let inbox = bench.inbox();
    let mut other = bench.begin().await;
    // The other transaction changes more rows, so the server picks the inbox's as the deadlock victim.
    bench.run("CREATE TABLE ballast (id INT PRIMARY KEY)").await;
    for id in 0..50 {
        query("INSERT INTO ballast VALUES (?)").bind(id).execute(&mut *other).await.unwrap();
    }
    let lock = "UPDATE points_account SET points = points + 1 WHERE user_id = 8";
    raw_sql(lock).execute(&mut *other).await.expect("the row is locked");
    let mut tx = inbox.begin().await.expect("a transaction");
    assert_eq!(tx.mark(&award("k")).await, Ok(Mark::Inserted));
    let live = tx.inner().await.expect("the transaction is open");
    raw_sql(AWARD).execute(&mut **live).await.expect("the row is locked");
    let waiting = tokio::spawn(async move {
        raw_sql(AWARD).execute(&mut *other).await.expect("this transaction is not the deadlock victim");
        other
    });
    // Start the other wait first, because the inbox's lock timeout is only two seconds.
    let waits =
        format!("SELECT COUNT(*) FROM {} WHERE db = DATABASE() AND info = '{AWARD}'", server.sessions());
    eventually(PATIENCE, || async { bench.number(&waits).await > 0 }).await;
    // This statement completes the deadlock.
    let victim = raw_sql("UPDATE points_account SET points = points + 1 WHERE user_id = 8");
    let deadlock = victim.execute(&mut **live).await;
    let other = waiting.await.expect("no panic");
    other.rollback().await.expect("the transaction rolls back");
    assert!(deadlock.is_err(), "the inbox's transaction must be the deadlock victim");
    raw_sql(AWARD).execute(&mut **live).await.expect("the handler continues");

    let committed = tx.commit().await;

    assert!(matches!(committed, Err(CommitError::RolledBack(StoreError::Data(_)))), "{committed:?}");
    assert_eq!(points(&bench).await, 0);
    assert_eq!(bench.number("SELECT COUNT(*) FROM consumed_operation").await, 0);
}

async fn a_statement_that_ends_the_transaction_is_detected_through_execute(server: Server) {
    let bench = bench(server).await;
    bench.run("CREATE TABLE gone (id INT)").await;
    for ending in
        ["COMMIT", "  commit", "/* why */ COMMIT", "DROP TABLE gone", "TRUNCATE TABLE points_account"]
    {
        let mut tx = bench.inbox().begin().await.expect("a transaction");
        assert_eq!(tx.mark(&award(ending)).await, Ok(Mark::Inserted));
        tx.execute(AWARD, &[]).await.expect("the statement succeeds");
        // A server that cannot prepare this statement rejects it.
        let ran = tx.execute(ending, &[]).await;

        let committed = tx.commit().await;

        assert!(matches!(committed, Err(CommitError::RolledBack(_))), "{ending}: {ran:?}, {committed:?}");
    }
}
