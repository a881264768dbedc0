//! A database whose transactions are serializable by default.

use consign_conformance::store::request::claim;
use consign_store::postgres::Database;
use consign_testkit::postgres::TestDatabase;
use consign_testkit::waiting::wait_until;

use super::server::{CONTRACT, options};
use crate::site::outbox_on;

/// The producer has read a row that another transaction has since changed. If a serializable poll then reads past its event, the
/// server aborts the producer.
async fn assert_that_the_producer_commits(url_of: fn(&TestDatabase) -> String) {
    const SERIALIZABLE: &str = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE";
    for query in ["", "?schema=public", "?schema=public&pgbouncer=true"] {
        let scratch = TestDatabase::new().await;
        scratch.run(&format!("{CONTRACT}; CREATE TABLE price AS SELECT 1 AS amount")).await;
        let name = &scratch.name;
        scratch.run(&format!("ALTER DATABASE {name} SET default_transaction_isolation = serializable")).await;
        let outbox = outbox_on(Database::open(&options(url_of(&scratch) + query)).unwrap());
        let polls = async || claim(&outbox, 9).await.claims.is_empty() && outbox.is_idle();

        let mut producer = scratch.hold(&format!("{SERIALIZABLE}; TABLE price")).await;
        scratch.hold(&format!("{SERIALIZABLE}; UPDATE price SET amount = 2")).await.commit().await.unwrap();
        let insert = "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
                      VALUES ('e-1', 1, 'T', '{}', 'NEW', '2020-01-01', '2020-01-01')";
        sqlx::raw_sql(insert).execute(&mut *producer).await.unwrap();
        wait_until("a poll", polls).await;

        producer.commit().await.unwrap_or_else(|error| panic!("{query}: {error}"));
        assert_eq!(claim(&outbox, 9).await.claims.len(), 1, "{query}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_poll_aborts_no_serializable_producer() {
    assert_that_the_producer_commits(TestDatabase::url).await;
}

#[tokio::test]
#[ignore = "needs PgBouncer (--full)"]
async fn a_poll_through_a_pooler_aborts_no_serializable_producer() {
    assert_that_the_producer_commits(TestDatabase::pooled_url).await;
}
