//! Session settings and recovery from broken connections.

use std::time::Duration;

use consign_conformance::proxy::{Cut, Direction, Flow};
use consign_conformance::store::request::sweeping;
use consign_conformance::waiting::{eventually, within};
use consign_core::operation::{Comparison, Operation};
use consign_core::ports::{InboxStore, InboxTransaction, Mark, OutboxStore, StoreError};
use consign_core::settle::{SettleBatch, Settled};
use consign_store::mysql::{Database, Encryption, Inbox, Options, PayloadColumn};
use sqlx::{AssertSqlSafe, MySqlPool, Row, raw_sql};

use crate::deliveries::mark;
use crate::mysql::server::{Bench, PATIENCE, Server, claim, dead, released, request, settle};
use crate::operation::award;
use crate::site::{Place, Site, inbox_on};

on_both_servers!(
    sessions_are_read_committed_strict_and_in_the_servers_zone,
    sessions_use_utf8mb4_whatever_the_url_or_the_applications_pool_says,
    a_read_only_error_replaces_all_pooled_connections,
    an_idle_connection_closed_by_the_server_is_replaced_without_an_error,
    a_killed_connection_fails_at_most_one_transaction,
    a_transaction_on_an_unresponsive_server_times_out,
    the_first_connection_uses_the_configured_timeout,
    the_store_reconnects_after_an_outage,
    a_wrong_password_is_reported_without_revealing_it,
    encryption_can_be_required_or_switched_off,
);
on!(mysql: prepared_statements_stay_few_whatever_the_batch_sizes);

fn with_one_connection(bench: &Bench) -> Inbox {
    let options = Options { connections_max: 1, ..bench.options() };
    inbox_on(Database::open(&options).expect("valid options"))
}

async fn apply(inbox: &Inbox, key: &str) -> Result<Mark, StoreError> {
    let comparison = Comparison::Fingerprint("f".repeat(64));
    mark(inbox, &Operation { comparison, ..award(key) }).await
}

/// Runs SQL on the inbox's only connection and returns the connection id.
async fn run_on_connection(inbox: &Inbox, sql: &str) -> i64 {
    let mut tx = inbox.begin().await.expect("a transaction");
    let connection = tx.inner().await.expect("the transaction is open");
    let row = raw_sql("SELECT CONNECTION_ID()").fetch_one(&mut **connection).await.expect("an id");
    raw_sql(AssertSqlSafe(sql.to_owned())).execute(&mut **connection).await.expect("the session is modified");
    tx.rollback().await.expect("the rollback succeeds");
    row.try_get_unchecked(0).expect("a number")
}

/// `woocommerce/woocommerce#68778`: session settings decide whether the server silently truncates values.
async fn sessions_are_read_committed_strict_and_in_the_servers_zone(server: Server) {
    let bench = Bench::new(server).await;
    let level = if server == Server::MySql { "transaction_isolation" } else { "tx_isolation" };
    let sql = format!(
        "SELECT CONCAT_WS('|', @@{level}, @@SESSION.sql_mode LIKE '%STRICT_TRANS_TABLES%', \
         @@SESSION.time_zone = @@GLOBAL.time_zone, @@innodb_lock_wait_timeout, @@autocommit = 1, 1 || 0)"
    );

    let row = raw_sql(AssertSqlSafe(sql)).fetch_one(bench.database().pool()).await.expect("a session");

    let text: String = row.try_get_unchecked(0).expect("text");
    assert_eq!(text, "READ-COMMITTED|1|1|2|1|1");
}

async fn sessions_use_utf8mb4_whatever_the_url_or_the_applications_pool_says(server: Server) {
    const SESSION: &str = "SELECT CONCAT_WS('|', CONVERT(X'F09F918D' USING utf8mb4), CHAR_LENGTH('好👍'), @@collation_connection)";
    let bench = Bench::new(server).await;

    for (query, collation) in [
        ("charset=utf8", "utf8mb4_"),
        ("charset=gbk&collation=gbk_chinese_ci", "utf8mb4_general_ci"),
        ("charset=latin1&collation=latin1_bin", "utf8mb4_bin"),
        ("charset=utf8&collation=utf8_unicode_ci", "utf8mb4_unicode_ci"),
        ("collation=utf8mb4_swedish_ci", "utf8mb4_swedish_ci"),
    ] {
        let url = format!("{}?ssl-mode=disabled&{query}", bench.url());
        let beside = Database::beside(&MySqlPool::connect_lazy(&url).expect("a valid URL"));
        let opened = Database::open(&Options { url, ..bench.options() }).expect("valid options");

        for database in [opened, beside] {
            let row = raw_sql(SESSION).fetch_one(database.pool()).await.expect(query);

            let text: String = row.try_get_unchecked(0).expect("text");
            assert!(text.starts_with(&format!("👍|2|{collation}")), "{query}: {text}");
        }
    }
}

/// `brettwooldridge/HikariCP#1971`: after a failover, connections to the old primary look healthy but cannot
/// write.
async fn a_read_only_error_replaces_all_pooled_connections(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let inbox = with_one_connection(&bench);
    run_on_connection(&inbox, "SET SESSION TRANSACTION READ ONLY").await;

    let refused = apply(&inbox, "k").await;

    assert!(matches!(refused, Err(StoreError::Unavailable(_))), "{refused:?}");
    assert_eq!(apply(&inbox, "k").await, Ok(Mark::Inserted));
}

/// `gotify/server#324`: the server closes idle connections.
async fn an_idle_connection_closed_by_the_server_is_replaced_without_an_error(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let inbox = with_one_connection(&bench);
    let id = run_on_connection(&inbox, "SET SESSION wait_timeout = 2").await;
    let table = server.sessions();
    bench.until(Duration::from_secs(30), &format!("SELECT COUNT(*) FROM {table} WHERE id = {id}"), 0).await;

    assert_eq!(apply(&inbox, "k").await, Ok(Mark::Inserted));
}

async fn a_killed_connection_fails_at_most_one_transaction(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let inbox = with_one_connection(&bench);
    let id = run_on_connection(&inbox, "DO 0").await;
    bench.run(&format!("KILL CONNECTION {id}")).await;

    let first = apply(&inbox, "k").await;

    assert!(matches!(first, Ok(Mark::Inserted) | Err(StoreError::Unavailable(_))), "{first:?}");
    if first.is_err() {
        assert_eq!(apply(&inbox, "k").await, Ok(Mark::Inserted));
    }
}

/// `t8y2/dbx#1391`: dropped packets must not hang a transaction forever.
async fn a_transaction_on_an_unresponsive_server_times_out(server: Server) {
    let bench = Bench::contract(server).await;
    bench.insert("a").await;
    let (proxy, outbox) = bench.behind_proxy(Duration::from_secs(1)).await;
    let claims = claim(&bench.outbox(), 1).await.claims;
    let settled = SettleBatch { settlements: released(claims), repeat: false };
    // Open the connection used for settling. On a busy machine even a healthy server can miss this short
    // timeout.
    eventually(PATIENCE, || async { outbox.sweep(sweeping(1, Duration::ZERO)).await.is_ok() }).await;
    proxy.set(Direction::ToClient, Flow::Swallow);

    let lost = Box::pin(within(Duration::from_secs(20), outbox.settle(&settled))).await;

    assert!(matches!(lost, Err(StoreError::Unavailable(_) | StoreError::CommitUnknown(_))), "{lost:?}");
    proxy.heal();
    let again = SettleBatch { repeat: true, ..settled };
    let answers = loop {
        match outbox.settle(&again).await {
            Err(StoreError::Contended(_) | StoreError::Unavailable(_) | StoreError::CommitUnknown(_)) => {}
            result => break result.expect("the retry succeeds"),
        }
    };
    assert_ne!(answers, [Settled::Fenced]);
    assert_eq!(bench.status_of("a").await, "NEW");
}

async fn the_first_connection_uses_the_configured_timeout(server: Server) {
    let bench = Bench::new(server).await;
    let (proxy, options) = bench.proxied().await;
    proxy.set(Direction::ToClient, Flow::Swallow);

    let options = Options { connect_timeout: Duration::from_millis(50), ..options };
    let error = Database::connect(&options).await.err();

    assert_eq!(error, Some(StoreError::Unavailable("cannot connect to the server within 50ms".into())));
}

async fn the_store_reconnects_after_an_outage(server: Server) {
    let bench = Bench::contract(server).await;
    bench.insert("a").await;
    let (proxy, outbox) = bench.behind_proxy(PATIENCE).await;
    claim(&outbox, 0).await;
    proxy.refuse();
    proxy.cut(Cut::Reset);
    eventually(Duration::from_secs(20), || async {
        matches!(outbox.claim(request(1)).await, Err(StoreError::Unavailable(_)))
    })
    .await;

    proxy.heal();

    let mut settled = false;
    eventually(Duration::from_secs(20), || async { outbox.claim(request(0)).await.is_ok() }).await;
    let claims = claim(&outbox, 1).await.claims;
    if !claims.is_empty() {
        settled = settle(&outbox, released(claims)).await == [Settled::Applied];
    }
    assert!(settled || bench.status_of("a").await == "SENDING");
}

async fn a_wrong_password_is_reported_without_revealing_it(server: Server) {
    let bench = Bench::new(server).await;
    let user = format!("u{}", &bench.name[8..]);
    bench.run(&format!("CREATE USER '{user}'@'%' IDENTIFIED BY 'right'")).await;
    bench.run(&format!("GRANT ALL ON {}.* TO '{user}'@'%'", bench.name)).await;
    let url = bench.options().url.replacen("root", &user, 1);

    let right = Options { password: Some("right".into()), ..Options::new(url.clone()) };
    let connected = Database::connect(&right).await;
    let wrong = Options { password: Some("hidden-word".into()), ..Options::new(url) };
    let refused = Database::connect(&wrong).await.expect_err("the password is wrong");

    bench.run(&format!("DROP USER '{user}'@'%'")).await;
    connected.expect("the password is right");
    assert!(!refused.to_string().contains("hidden-word"), "{refused}");
    assert!(!format!("{wrong:?}").contains("hidden-word"));
}

#[tokio::test]
async fn an_invalid_url_is_reported_without_revealing_its_password() {
    let options = Options::new("mysql:/root:hidden-word@[::1:3306/x");

    let refused = Database::open(&options).expect_err("the URL is invalid");

    assert!(!refused.to_string().contains("hidden-word"), "{refused}");
}

async fn encryption_can_be_required_or_switched_off(server: Server) {
    let bench = Bench::new(server).await;
    let cipher = "SHOW SESSION STATUS LIKE 'Ssl_cipher'";
    let encrypted = |encryption| {
        let options = Options { encryption, ..bench.options() };
        async move {
            let database = Database::connect(&options).await?;
            let row = raw_sql(cipher).fetch_one(database.pool()).await.expect("a session");
            Ok::<_, StoreError>(row.try_get_unchecked::<String, _>(1).is_ok_and(|cipher| !cipher.is_empty()))
        }
    };

    assert_eq!(encrypted(Encryption::Off).await, Ok(false));
    let required = encrypted(Encryption::Required).await;
    // The MariaDB under test has no certificate: required encryption must then fail, never fall back.
    match server {
        Server::MySql => assert_eq!(required, Ok(true)),
        Server::MariaDb => assert!(matches!(required, Err(StoreError::Unavailable(_))), "{required:?}"),
    }
}

/// `zio/zio-quill#1862`: one prepared statement per list length would exhaust the server's limit. MariaDB
/// does not show other sessions' statements, but it receives the same SQL.
async fn prepared_statements_stay_few_whatever_the_batch_sizes(place: Place) {
    let bench = Site::contract(place).await.into_bench();
    let outbox = bench.outbox();
    for size in [1, 2, 3, 5, 7, 9, 12, 17, 23, 31, 33, 40, 50, 63, 65, 70] {
        for number in 0..size {
            bench.insert(&format!("event-{size}-{number}")).await;
        }
        let claims = claim(&outbox, 512).await.claims;
        assert_eq!(claims.len(), size);
        settle(&outbox, dead(claims, "over")).await;
    }

    let count = format!(
            "SELECT COALESCE(MAX(c), 0) FROM (SELECT COUNT(*) AS c FROM performance_schema.prepared_statements_instances s
             JOIN performance_schema.threads t ON t.thread_id = s.owner_thread_id
             WHERE t.processlist_db = '{}' GROUP BY s.owner_thread_id) counts",
            bench.name
        );
    let most = bench.number(&count).await;
    assert!((1..=30).contains(&most), "{most} statements on one connection");
}
