//! Applying an operation in the caller's transaction, at both isolation levels.

use std::sync::Arc;
use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::inbox::{ProcessError, Processed};
use consign_core::ports::StoreError;
use consign_testkit::postgres::LOCK_WAITS;
use sqlx::raw_sql;

use crate::caller_transactions::{LEVELS, consume};
use crate::operation::{paid, step};
use crate::site::{Place, Site, in_parallel};

on_every_server!(
    an_old_snapshot_does_not_hide_a_marker,
    a_concurrent_duplicate_waits_and_is_applied_when_the_first_rolls_back,
    two_first_versions_of_an_aggregate_are_never_both_applied,
);
on!(mysql, mariadb: a_session_that_truncates_values_is_rejected);

/// Under REPEATABLE READ a plain read would find no marker, although the key is taken. PostgreSQL cannot
/// read past the snapshot, so it reports a serialization failure, and the caller receives the message again.
async fn an_old_snapshot_does_not_hide_a_marker(place: Place) {
    for level in LEVELS.into_iter().chain((place == Place::Postgres).then_some("SERIALIZABLE")) {
        let site = Site::with_account(place).await;
        let mut tx = site.begin_at(level).await;
        // The first read takes the snapshot.
        tx.run("SELECT points FROM points_account").await;
        for order in ["order:1", "order:2"] {
            assert_eq!(consume(&site, level, &paid(order, 100)).await, Ok(Processed::Applied));
        }
        assert_eq!(consume(&site, level, &step("step:1", 1)).await, Ok(Processed::Applied));

        let results = [
            tx.apply(&site, &paid("order:1", 100)).await,
            tx.apply(&site, &paid("order:2", 250)).await,
            tx.apply(&site, &step("step:2", 2)).await,
        ];
        tx.commit().await;

        if place == Place::Postgres && level != "READ COMMITTED" {
            let is_contended = |result| matches!(result, &Err(ProcessError::Store(StoreError::Contended(_))));
            assert!(results[..2].iter().all(is_contended), "{level}: {results:?}");
            assert!(matches!(results[2], Err(ProcessError::Gap { .. })), "{level}: {results:?}");
        } else {
            let expected = [Processed::Duplicate, Processed::Conflict, Processed::Applied];
            assert_eq!(results, expected.map(Ok), "{level}");
        }
    }
}

async fn a_concurrent_duplicate_waits_and_is_applied_when_the_first_rolls_back(place: Place) {
    for level in LEVELS {
        let site = Site::with_account(place).await;
        let operation = paid("order:1", 100);
        let mut first = site.begin_at(level).await;
        assert_eq!(first.apply(&site, &operation).await, Ok(Processed::Applied));
        let waiting = match place {
            // MySQL 8.0 does not show the text of a prepared statement in its list of sessions.
            Place::MYSQL => "SELECT COUNT(*) FROM performance_schema.data_locks
                WHERE object_schema = DATABASE() AND object_name = 'consumed_operation' AND lock_status = 'WAITING'".into(),
            Place::Server(server) => format!(
                "SELECT COUNT(*) FROM {} WHERE db = DATABASE() AND info LIKE '/* consign % */ INSERT INTO `consumed_operation`%'",
                server.sessions()
            ),
            _ => LOCK_WAITS.into(),
        };
        let roll_back = async {
            site.until(Duration::from_secs(20), &waiting, 1).await;
            first.release().await;
        };

        let (second, ()) = tokio::join!(Box::pin(consume(&site, level, &operation)), roll_back);

        assert_eq!(second, Ok(Processed::Applied), "{level}");
        assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
    }
}

/// `woocommerce/woocommerce#68778`: a non-strict session silently truncates a compared value.
async fn a_session_that_truncates_values_is_rejected(place: Place) {
    let bench = Site::migrated(place).await.into_bench();
    bench.run("ALTER TABLE consumed_operation MODIFY amount INT").await;
    let inbox = bench.inbox();
    let mut tx = bench.begin().await;
    raw_sql("SET SESSION sql_mode = ''").execute(&mut *tx).await.unwrap();

    let refused = inbox.apply(&mut tx, &paid("order:1", 1 << 40), &Message::default()).await;

    let Err(ProcessError::Store(StoreError::Schema(text))) = refused else { panic!("{refused:?}") };
    assert!(text.ends_with("add STRICT_TRANS_TABLES"), "{text}");
    raw_sql("SET SESSION sql_mode = 'STRICT_TRANS_TABLES'").execute(&mut *tx).await.unwrap();
    let applied = inbox.apply(&mut tx, &paid("order:1", 100), &Message::default()).await;
    assert_eq!(applied, Ok(Processed::Applied));
    tx.commit().await.unwrap();
    assert_eq!(bench.number("SELECT COUNT(*) FROM consumed_operation WHERE amount = 100").await, 1);
}

/// Neither transaction finds a stored version, so the unique key or a deadlock picks the winner.
async fn two_first_versions_of_an_aggregate_are_never_both_applied(place: Place) {
    for level in LEVELS {
        let site = Arc::new(Site::with_account(place).await);
        let consumers = ["a", "b", "c", "d"].map(|key| {
            let site = Arc::clone(&site);
            async move {
                loop {
                    let mut tx = site.begin_at(level).await;
                    match tx.apply(&site, &step(key, 1)).await {
                        Ok(processed) => {
                            tx.commit().await;
                            return processed;
                        }
                        Err(ProcessError::Store(StoreError::Contended(_))) => tx.release().await,
                        Err(error) => panic!("{error}"),
                    }
                }
            }
        });
        let mut results = Box::pin(in_parallel(consumers)).await;
        results.sort_unstable();

        let reused = Processed::Conflict;
        assert_eq!(results, [Processed::Applied, reused, reused, reused], "{level}");
        assert_eq!(site.number("SELECT COUNT(*) FROM consign_conflict").await, 3);
        assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
    }
}
