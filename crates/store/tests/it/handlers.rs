//! A handler that ends the inbox's transaction is detected before the operation counts as committed.

use consign_conformance::waiting::eventually;
use consign_core::delivery::{Delivery, Message};
use consign_core::inbox::{Handler, HandlerError, Inbox, ProcessError, Processed};
use consign_core::operation::Operation;
use consign_core::ports::{CommitError, InboxStore, InboxTransaction, Mark, StoreError};
use consign_store::{SqlxBackend, Transaction};
use consign_testkit::sql::Sql;
use sqlx::{AssertSqlSafe, Executor, query, raw_sql};

use crate::mysql::server::PATIENCE;
use crate::operation::{NoReceipt, award, step};
use crate::postgres::server::open;
use crate::site::{Place, Site, inbox_on};

on_every_server!(
    a_handler_that_uses_the_transaction_or_its_own_savepoint_is_committed,
    a_handler_that_commits_is_detected,
    a_statement_that_ends_the_transaction_is_detected_through_execute,
);
on_every_database!(a_handler_that_rolls_back_saves_no_progress);
on!(mysql, mariadb: a_handler_that_changes_the_schema_is_detected);
on!(mysql, mariadb: a_handler_that_continues_after_a_deadlock_commits_nothing);
on!(postgres: a_handler_that_ignores_an_error_commits_nothing);

/// Runs these statements on the raw transaction and ignores all errors.
struct IgnoresErrors(&'static [&'static str]);

impl<D: SqlxBackend> Handler<Transaction<D>> for IgnoresErrors
where
    for<'c> &'c mut <D::Sqlx as sqlx::Database>::Connection: Executor<'c, Database = D::Sqlx>,
{
    async fn apply(&self, tx: &mut Transaction<D>, _: &Operation, _: &Message) -> Result<(), HandlerError> {
        let live = tx.inner().await?;
        for sql in self.0 {
            let _ = (&mut **live).execute(AssertSqlSafe(*sql)).await;
        }
        Ok(())
    }
}

async fn process(
    site: &Site,
    operation: &Operation,
    handler: &IgnoresErrors,
) -> Result<Processed, ProcessError> {
    let delivery = Delivery { message: Message::default(), receipt: NoReceipt };
    let result = match site {
        Site::Server(bench) => Inbox::new(bench.inbox()).process(delivery, operation, handler).await,
        Site::Postgres(scratch) => {
            Inbox::new(inbox_on(open(scratch))).process(delivery, operation, handler).await
        }
        Site::File(file) => Inbox::new(file.inbox().await).process(delivery, operation, handler).await,
    };
    result.map(|committed| committed.processed).map_err(|failed| failed.error)
}

fn assert_found_out(result: &Result<Processed, ProcessError>) {
    let Err(ProcessError::Handler(reason)) = result else { panic!("{result:?}") };
    assert!(reason.contains("ended the transaction itself"), "{reason}");
}

const AWARD: &str = "UPDATE points_account SET points = points + 100 WHERE user_id = 7";

async fn points(site: &Sql) -> i64 {
    site.number("SELECT points FROM points_account WHERE user_id = 7").await
}

async fn a_handler_that_uses_the_transaction_or_its_own_savepoint_is_committed(place: Place) {
    const SAVEPOINT: &[&str] =
        &["SAVEPOINT mine", AWARD, "ROLLBACK TO SAVEPOINT mine", "RELEASE SAVEPOINT mine", AWARD];
    let site = Site::with_account(place).await;
    for (key, statements, total) in [("plain", &[AWARD][..], 100), ("savepoint", SAVEPOINT, 200)] {
        for expected in [Processed::Applied, Processed::Duplicate] {
            assert_eq!(process(&site, &award(key), &IgnoresErrors(statements)).await, Ok(expected), "{key}");
        }

        assert_eq!(points(&site).await, total, "{key}");
    }
}

async fn a_handler_that_commits_is_detected(place: Place) {
    let site = Site::with_account(place).await;
    // PostgreSQL ignores BEGIN inside a transaction.
    let restart = if place == Place::Postgres { "ROLLBACK; BEGIN" } else { "BEGIN" };
    for ending in ["COMMIT", "ROLLBACK", restart, "COMMIT AND CHAIN"] {
        let handler: &'static [&'static str] = Box::leak(Box::new([AWARD, ending, AWARD]));

        let result = process(&site, &award(ending), &IgnoresErrors(handler)).await;

        assert_found_out(&result);
    }
    // The connection is reusable afterwards, with no transaction left open.
    assert_eq!(process(&site, &award("next"), &IgnoresErrors(&[AWARD])).await, Ok(Processed::Applied));
    eventually(PATIENCE, || async { site.open_transactions().await == 0 }).await;
}

/// Progress without its marker would make the next attempt stale, so the message would be lost.
async fn a_handler_that_rolls_back_saves_no_progress(place: Place) {
    let site = Site::with_account(place).await;

    assert_found_out(&process(&site, &step("k", 1), &IgnoresErrors(&["ROLLBACK"])).await);

    assert_eq!(process(&site, &step("k", 1), &IgnoresErrors(&[AWARD])).await, Ok(Processed::Applied));
}

/// PostgreSQL answers COMMIT in an aborted transaction with success, and rolls back.
async fn a_handler_that_ignores_an_error_commits_nothing(place: Place) {
    const FAILS: &str = "SELECT 1 / 0";
    let site = Site::with_account(place).await;
    for handler in [&[AWARD, FAILS][..], &[AWARD, FAILS, "COMMIT"], &[AWARD, FAILS, "COMMIT AND CHAIN"]] {
        let result = process(&site, &award("k"), &IgnoresErrors(handler)).await;

        assert!(matches!(result, Err(ProcessError::Handler(_))), "{handler:?}: {result:?}");
    }
    for (next, commits) in [(AWARD, false), ("COMMIT", false), ("ROLLBACK TO mine", true)] {
        let mut tx = site.inbox().await.begin().await.unwrap();
        assert_eq!(tx.mark(&award("k")).await, Ok(Mark::Inserted));
        for sql in ["SAVEPOINT mine", FAILS, next, AWARD] {
            let _ = tx.execute(sql, &[]).await;
        }

        assert_eq!(tx.commit().await.is_ok(), commits, "{next}");
        assert_eq!(points(&site).await, 100 * i64::from(commits), "{next}");
    }
}

async fn a_handler_that_changes_the_schema_is_detected(place: Place) {
    let site = Site::with_account(place).await;

    let result =
        process(&site, &award("k"), &IgnoresErrors(&["CREATE TABLE surprise (id INT)", AWARD])).await;

    assert_found_out(&result);
}

/// The deadlock rolled back the marker too, so the handler's later writes would commit without it.
async fn a_handler_that_continues_after_a_deadlock_commits_nothing(place: Place) {
    let Place::Server(server) = place else { unreachable!("this test needs MySQL or MariaDB") };
    let bench = Site::with_account(place).await.into_bench();
    bench.run("INSERT INTO points_account VALUES (8, 0)").await;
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
        format!("SELECT COUNT(*) FROM {} WHERE db = DATABASE() AND info LIKE '%{AWARD}'", server.sessions());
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

async fn a_statement_that_ends_the_transaction_is_detected_through_execute(place: Place) {
    let site = Site::with_account(place).await;
    site.run("CREATE TABLE gone (id INT)").await;
    let endings =
        ["COMMIT", "  commit", "/* why */ COMMIT", "DROP TABLE gone", "TRUNCATE TABLE points_account"];
    // PostgreSQL's DDL is transactional.
    for ending in endings.into_iter().take(if place == Place::Postgres { 3 } else { 5 }) {
        let mut tx = site.inbox().await.begin().await.expect("a transaction");
        assert_eq!(tx.mark(&award(ending)).await, Ok(Mark::Inserted));
        tx.execute(AWARD, &[]).await.expect("the statement succeeds");
        // A server that cannot prepare this statement rejects it.
        let ran = tx.execute(ending, &[]).await;

        let committed = tx.commit().await;

        assert!(matches!(committed, Err(CommitError::RolledBack(_))), "{ending}: {ran:?}, {committed:?}");
    }
}
