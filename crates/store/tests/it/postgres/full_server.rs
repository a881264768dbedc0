//! A server that admits no further connection. Another client takes the place of any connection that consign closes.

use consign_core::ports::{InboxStore, InboxTransaction};
use consign_store::mapping::MarkerMapping;
use consign_store::postgres::{Database, Schema};
use consign_testkit::postgres::TestDatabase;
use consign_testkit::waiting::wait_until;
use futures_util::future::join;

use super::server::{open, options};
use crate::site::inbox_on;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn handlers_keep_their_only_connection_while_one_of_them_tries_to_open_another() {
    let scratch = TestDatabase::new().await;
    Schema::new(open(&scratch)).with_markers(MarkerMapping::default()).apply().await.unwrap();
    let role = format!("full_{}", uuid::Uuid::new_v4().simple());
    scratch
        .run(&format!("CREATE ROLE {role} LOGIN PASSWORD 'word' CONNECTION LIMIT 2 IN ROLE postgres"))
        .await;
    let database =
        Database::open(&options(scratch.url().replacen("postgres@", &format!("{role}:word@"), 1))).unwrap();
    let own = consign_store::Database::from(database.clone());
    let inbox = inbox_on(own.clone());
    let handler =
        format!("SELECT pid FROM pg_stat_activity WHERE usename = '{role}' AND xact_start IS NOT NULL");
    let first = inbox.begin().await.unwrap();
    let session = scratch.lines(&handler).await;

    // The server refuses a second connection for consign's own work, and then one for the handlers.
    let (one, other) = join(own.run("SELECT pg_sleep(0.2)"), own.run("SELECT 1")).await;
    one.and(other).unwrap();
    let mut second = Box::pin(inbox.begin());
    let is_connecting = async || database.pool().size() == 2;
    tokio::select! {
        _ = &mut second => panic!("the server has admitted a third connection"),
        () = wait_until("an attempt to connect", is_connecting) => {}
    }
    first.rollback().await.unwrap();
    let next = tokio::select! {
        third = inbox.begin() => third.unwrap(),
        second = &mut second => second.unwrap(),
    };

    assert_eq!(scratch.lines(&handler).await, session);
    drop((second, next));
    database.close().await;
    scratch.run(&format!("DROP ROLE {role}")).await;
}
