//! New database connections read the certificate files again, and old ones are replaced.

use std::time::Duration;

use consign_core::ports::Parking;
use consign_socket::addresses::AGE_MAX;
use consign_store::mapping::MarkerMapping;
use consign_store::{Inbox, mysql, postgres};
use consign_testkit::waiting::{wait_until, within};
use tokio::net::TcpListener;
use tokio::sync::Notify;

use super::DEADLINE;
use crate::harness::{Broker, Database, Deployment, environment, path_text, proxied};

/// Longer than any test, although the tests advance the clock.
const CONNECT_TIMEOUT: Duration = Duration::from_hours(1);

pub(super) fn open(url: String) -> consign_store::Database {
    if url.starts_with("postgres") {
        let mut options = postgres::Options::new(url);
        options.connect_timeout = CONNECT_TIMEOUT;
        postgres::Database::open(&options).unwrap().into()
    } else {
        mysql::Database::open(&mysql::Options {
            connect_timeout: CONNECT_TIMEOUT,
            ..mysql::Options::new(url)
        })
        .unwrap()
        .into()
    }
}

/// Returns whether consign's own work, and a handler, can connect.
async fn can_connect(store: &consign_store::Database) -> [bool; 2] {
    let of_handler = match store {
        consign_store::Database::Postgres(server) => server.pool().acquire().await.is_ok(),
        consign_store::Database::MySql(server) => server.pool().acquire().await.is_ok(),
        _ => panic!("this test needs a server"),
    };
    [store.run("SELECT 1").await.is_ok(), of_handler]
}

async fn a_renewed_certificate_file_is_used(database: Database) {
    let (server, query) = match database {
        Database::Postgres => ("POSTGRES", "sslmode=verify-full&sslrootcert"),
        _ => ("MYSQL", "ssl-mode=verify_identity&ssl-ca"),
    };
    let authority = tempfile::NamedTempFile::new().unwrap();
    let url = environment(&format!("CONSIGN_TEST_{server}_TLS_URL"));
    let store = open(format!("{url}?{query}={}", path_text(authority.path())));
    assert_eq!(can_connect(&store).await, [false; 2]);

    std::fs::copy(environment(&format!("CONSIGN_TEST_{server}_TLS_CA")), &authority).unwrap();

    assert_eq!(can_connect(&store).await, [true; 2]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_renewed_certificate_file_is_used_on_postgres() {
    a_renewed_certificate_file_is_used(Database::Postgres).await;
}

#[tokio::test]
#[ignore = "needs MySQL"]
async fn a_renewed_certificate_file_is_used_on_mysql() {
    a_renewed_certificate_file_is_used(Database::MySql).await;
}

async fn advance_clock(span: Duration) {
    tokio::time::pause();
    tokio::time::advance(span).await;
    tokio::time::resume();
}

/// Runs a statement in each second of the maximum age, so that the connection is never closed as idle.
async fn work_for_the_maximum_age(store: &consign_store::Database) {
    for _ in 0..=AGE_MAX.as_secs() {
        advance_clock(Duration::from_secs(1)).await;
        within(DEADLINE, store.run("SELECT 1")).await.unwrap();
    }
}

async fn an_old_connection_is_replaced_only_if_a_new_one_opens(database: Database) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let (proxy, url) = proxied(&deployment.store_url()).await;
    let store = open(url);
    let session = if database == Database::Postgres { "pg_backend_pid()" } else { "CONNECTION_ID()" };
    deployment.run("CREATE TABLE used (id BIGINT)").await;
    let count_sessions = async || {
        store.run(&format!("INSERT INTO used VALUES ({session})")).await.unwrap();
        deployment.number("SELECT COUNT(DISTINCT id) FROM used").await
    };
    count_sessions().await;

    work_for_the_maximum_age(&store).await;
    wait_until("the work moves to a new connection", async || count_sessions().await > 1).await;

    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    proxy.lead_to(silent.local_addr().unwrap());
    work_for_the_maximum_age(&store).await;

    // A replacement was attempted. It now fails.
    drop(within(DEADLINE, silent.accept()).await.unwrap());
    work_for_the_maximum_age(&store).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_old_connection_is_replaced_only_if_a_new_one_opens_on_postgres() {
    an_old_connection_is_replaced_only_if_a_new_one_opens(Database::Postgres).await;
}

#[tokio::test]
#[ignore = "needs MySQL"]
async fn an_old_connection_is_replaced_only_if_a_new_one_opens_on_mysql() {
    an_old_connection_is_replaced_only_if_a_new_one_opens(Database::MySql).await;
}

/// Waits until the handlers have exactly one connection, which is idle, and returns the id of its session.
async fn only_handler_session(store: &consign_store::Database) -> i64 {
    let has_one_idle = async || match store {
        consign_store::Database::Postgres(server) => {
            server.pool().size() == 1 && server.pool().num_idle() == 1
        }
        consign_store::Database::MySql(server) => server.pool().size() == 1 && server.pool().num_idle() == 1,
        _ => panic!("this test needs a server"),
    };
    wait_until("the handlers have one idle connection", has_one_idle).await;

    let session = match store {
        consign_store::Database::Postgres(server) => {
            sqlx::query_scalar("SELECT pg_backend_pid()::bigint").fetch_one(server.pool()).await
        }
        consign_store::Database::MySql(server) => {
            sqlx::query_scalar("SELECT CAST(CONNECTION_ID() AS SIGNED)").fetch_one(server.pool()).await
        }
        _ => panic!("this test needs a server"),
    };
    wait_until("the connection is returned", has_one_idle).await;
    session.unwrap()
}

async fn a_consumer_keeps_its_last_connection_until_a_successor_is_open(database: Database) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let (proxy, url) = proxied(&deployment.store_url()).await;
    let store = open(url);
    // This is a consumer's first call. It does not matter that the table is missing.
    let _ = Inbox::new(store.clone(), MarkerMapping::default()).due("billing", 1, DEADLINE).await;
    let first = only_handler_session(&store).await;

    proxy.refuse();
    advance_clock(AGE_MAX).await;
    wait_until("a successor is refused", async || proxy.refused() > 0).await;
    assert_eq!(only_handler_session(&store).await, first);

    proxy.heal();
    advance_clock(AGE_MAX).await;
    let sessions = match database {
        Database::Postgres => "pg_stat_activity WHERE pid",
        _ => "performance_schema.processlist WHERE id",
    };
    deployment.until(DEADLINE, &format!("SELECT COUNT(*) FROM {sessions} = {first}"), 0).await;
    proxy.refuse();
    assert_ne!(only_handler_session(&store).await, first);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_consumer_keeps_its_last_connection_until_a_successor_is_open_on_postgres() {
    a_consumer_keeps_its_last_connection_until_a_successor_is_open(Database::Postgres).await;
}

#[tokio::test]
#[ignore = "needs MySQL"]
async fn a_consumer_keeps_its_last_connection_until_a_successor_is_open_on_mysql() {
    a_consumer_keeps_its_last_connection_until_a_successor_is_open(Database::MySql).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_old_listener_is_replaced_and_wakes_the_relay() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let (proxy, url) = proxied(&deployment.store_url()).await;
    let store = postgres::Database::open(&postgres::Options::new(url + "?connect_timeout=60")).unwrap();
    let woken = Notify::new();

    let scenario = async {
        within(DEADLINE, woken.notified()).await;
        advance_clock(AGE_MAX).await;
        within(DEADLINE, woken.notified()).await;
        assert_eq!(proxy.connections(), 2);

        deployment.run("NOTIFY consign").await;
        within(DEADLINE, woken.notified()).await;
    };
    tokio::select! {
        () = scenario => {}
        never = store.listen("consign", || woken.notify_one()) => match never {},
    }
}
