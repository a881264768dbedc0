//! Applying an operation in the caller's transaction, at both isolation levels.

use std::time::Duration;

use consign_conformance::waiting::eventually;
use consign_core::delivery::Message;
use consign_core::inbox::{ProcessError, Processed};
use consign_core::operation::Operation;
use consign_core::ports::StoreError;
use consign_store::mysql::Inbox;
use sqlx::{AssertSqlSafe, MySql, query, raw_sql};

use crate::mysql::server::{Bench, Server};
use crate::operation::{paid, step};

on_both_servers!(
    an_old_snapshot_does_not_hide_a_marker,
    a_concurrent_duplicate_waits_and_is_applied_when_the_first_rolls_back,
    a_session_that_truncates_values_is_rejected,
    two_first_versions_of_an_aggregate_are_never_both_applied,
);

const LEVELS: [&str; 2] = ["READ COMMITTED", "REPEATABLE READ"];

/// Creates one account, and a marker table that compares keys exactly.
async fn points(server: Server) -> Bench {
    let bench = Bench::migrated(server, consign_store::mysql::PayloadColumn::Json).await;
    bench.run("ALTER TABLE consumed_operation ADD amount INT").await;
    bench.run("CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL)").await;
    bench.run("INSERT INTO points_account VALUES (7, 0)").await;
    bench
}

async fn own(bench: &Bench, level: &str) -> sqlx::Transaction<'static, MySql> {
    let mut connection = bench.pool.acquire().await.expect("a connection");
    let set = format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}");
    raw_sql(AssertSqlSafe(set)).execute(&mut *connection).await.expect("the level is set");
    sqlx::Transaction::begin(connection, None).await.expect("the transaction begins")
}

/// Applies an operation like an application that runs its own consumer loop.
async fn consume(
    bench: &Bench,
    level: &str,
    inbox: &Inbox,
    operation: &Operation,
) -> Result<Processed, ProcessError> {
    let mut tx = own(bench, level).await;
    let processed = inbox.apply(&mut tx, operation, &Message::default()).await?;
    if processed == Processed::Applied {
        let award = query("UPDATE points_account SET points = points + 100 WHERE user_id = 7");
        assert_eq!(award.execute(&mut *tx).await.expect("the statement succeeds").rows_affected(), 1);
    }
    tx.commit().await.expect("the transaction commits");
    Ok(processed)
}

/// Under REPEATABLE READ a plain read would find no marker, although the key is taken.
async fn an_old_snapshot_does_not_hide_a_marker(server: Server) {
    for level in LEVELS {
        let bench = points(server).await;
        let (inbox, message) = (bench.inbox(), Message::default());
        let mut tx = own(&bench, level).await;
        let snapshot = query("SELECT points FROM points_account").fetch_all(&mut *tx).await;
        assert_eq!(snapshot.expect("the query succeeds").len(), 1);
        for order in ["order:1", "order:2"] {
            assert_eq!(consume(&bench, level, &inbox, &paid(order, 100)).await, Ok(Processed::Applied));
        }
        assert_eq!(consume(&bench, level, &inbox, &step("step:1", 1)).await, Ok(Processed::Applied));

        let results = [
            inbox.apply(&mut tx, &paid("order:1", 100), &message).await,
            inbox.apply(&mut tx, &paid("order:2", 250), &message).await,
            inbox.apply(&mut tx, &step("step:2", 2), &message).await,
        ];
        tx.commit().await.expect("the transaction commits");

        assert_eq!(
            results,
            [Ok(Processed::Duplicate), Ok(Processed::Conflict), Ok(Processed::Applied)],
            "{level}"
        );
    }
}

async fn a_concurrent_duplicate_waits_and_is_applied_when_the_first_rolls_back(server: Server) {
    for level in LEVELS {
        let bench = points(server).await;
        let (inbox, message) = (bench.inbox(), Message::default());
        let mut first = own(&bench, level).await;
        assert_eq!(inbox.apply(&mut first, &paid("order:1", 100), &message).await, Ok(Processed::Applied));
        let second = {
            let (inbox, mut tx) = (inbox.clone(), own(&bench, level).await);
            tokio::spawn(async move {
                let processed = inbox.apply(&mut tx, &paid("order:1", 100), &Message::default()).await;
                tx.commit().await.expect("the transaction commits");
                processed
            })
        };
        let waiting = format!(
            "SELECT COUNT(*) FROM {} WHERE db = DATABASE() AND info LIKE 'INSERT INTO `consumed_operation`%'",
            server.sessions()
        );
        eventually(Duration::from_secs(20), || async { bench.number(&waiting).await > 0 }).await;

        first.rollback().await.expect("the transaction rolls back");

        let second = second.await.expect("no panic");
        assert_eq!(second, Ok(Processed::Applied), "{level}");
        assert_eq!(bench.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
    }
}

/// `woocommerce/woocommerce#68778`: a non-strict session silently truncates a compared value.
async fn a_session_that_truncates_values_is_rejected(server: Server) {
    let bench = points(server).await;
    let inbox = bench.inbox();
    let mut tx = bench.begin().await;
    raw_sql("SET SESSION sql_mode = ''").execute(&mut *tx).await.expect("the mode is set");

    let refused = inbox.apply(&mut tx, &paid("order:1", 1 << 40), &Message::default()).await;

    let Err(ProcessError::Store(StoreError::Schema(text))) = refused else { panic!("{refused:?}") };
    assert!(text.ends_with("add STRICT_TRANS_TABLES"), "{text}");
    raw_sql("SET SESSION sql_mode = 'STRICT_TRANS_TABLES'").execute(&mut *tx).await.expect("the mode is set");
    let applied = inbox.apply(&mut tx, &paid("order:1", 100), &Message::default()).await;
    assert_eq!(applied, Ok(Processed::Applied));
    tx.commit().await.expect("the transaction commits");
    assert_eq!(bench.number("SELECT COUNT(*) FROM consumed_operation WHERE amount = 100").await, 1);
}

/// Neither transaction finds a stored version, so the unique key or a deadlock picks the winner.
async fn two_first_versions_of_an_aggregate_are_never_both_applied(server: Server) {
    for level in LEVELS {
        let bench = points(server).await;
        let inbox = bench.inbox();
        let consumers = ["a", "b", "c", "d"].map(|key| {
            let (inbox, operation) = (inbox.clone(), step(key, 1));
            let pool = bench.pool.clone();
            let level = format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}");
            tokio::spawn(async move {
                loop {
                    let mut connection = pool.acquire().await.expect("a connection");
                    raw_sql(AssertSqlSafe(level.clone()))
                        .execute(&mut *connection)
                        .await
                        .expect("the isolation level is set");
                    let mut tx =
                        sqlx::Transaction::begin(connection, None).await.expect("the transaction begins");
                    match inbox.apply(&mut tx, &operation, &Message::default()).await {
                        Ok(processed) => {
                            tx.commit().await.expect("the transaction commits");
                            return processed;
                        }
                        Err(ProcessError::Store(StoreError::Contended(_))) => {
                            // After a deadlock there may be nothing left to roll back.
                            let _ = tx.rollback().await;
                        }
                        Err(error) => panic!("{error}"),
                    }
                }
            })
        });
        let mut results = Vec::new();
        for consumer in consumers {
            results.push(consumer.await.expect("no panic"));
        }
        results.sort_unstable();

        let stale = Processed::Stale;
        assert_eq!(results, [Processed::Applied, stale, stale, stale], "{level}");
        assert_eq!(bench.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
    }
}
