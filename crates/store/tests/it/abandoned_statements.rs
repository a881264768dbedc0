//! A statement that the client can abandon also ends on the server.

use std::time::Duration;

use consign_conformance::store::request::{claim, request};
use consign_core::ports::{InboxStore, InboxTransaction, OutboxStore, StoreError};
use consign_store::{mysql, postgres};
use consign_testkit::postgres::TestDatabase;
use consign_testkit::waiting::wait_until;

use crate::mysql::server::{Bench, Server};
use crate::postgres::server::{CONTRACT, options};
use crate::site::{NUMBERS, inbox_on, outbox_on};

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn postgres_ends_a_poll_of_a_locked_table() {
    let scratch = TestDatabase::new().await;
    scratch.run(CONTRACT).await;
    for url in [scratch.url(), format!("{}?pgbouncer=true", scratch.pooled_url())] {
        let outbox = outbox_on(postgres::Database::open(&options(url)).unwrap());
        wait_until("the outbox is idle", async || {
            claim(&outbox, 1).await.claims.is_empty() && outbox.is_idle()
        })
        .await;
        let lock = scratch.hold("LOCK TABLE outbox_event").await;

        let result = outbox.claim(request(1)).await;

        // The client's own timeout would be `Unavailable`.
        assert!(matches!(result, Err(StoreError::Contended(_))), "{result:?}");
        lock.rollback().await.unwrap();
    }
}

#[tokio::test]
#[ignore = "needs MySQL"]
async fn a_new_mysql_connection_ends_an_abandoned_write() {
    let bench = Bench::contract(Server::MySql).await;
    bench.run(&format!("CREATE TABLE numbers AS {NUMBERS} LIMIT 200")).await;
    let options = mysql::Options { unit_timeout: Duration::from_secs(2), ..bench.options() };
    let database = mysql::Database::open(&options).unwrap();
    let inbox = inbox_on(database.clone());
    // On MySQL 8.0, this table lacks the text of a prepared statement.
    let sleeping = "SELECT COUNT(*) FROM performance_schema.processlist
        WHERE db = DATABASE() AND command = 'Execute' AND id <> CONNECTION_ID()";
    wait_until("a write is abandoned", async || {
        let Ok(mut transaction) = inbox.begin().await else { return false };
        // One long SLEEP would notice the closed socket, which real work does not.
        let result = transaction.execute("UPDATE numbers SET number = SLEEP(1)", &[]).await;
        result.is_err() && bench.number(sleeping).await > 0
    })
    .await;

    wait_until("the write has ended", async || {
        database.reach().await.is_ok() && bench.number(sleeping).await == 0
    })
    .await;
}
