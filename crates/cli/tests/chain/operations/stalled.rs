//! The gauge `consign_stalled` of broken and healthy processes.
//!
//! Each scrape must equal the input series of one job in `monitoring/alerts.test.yml`, on which `promtool` tests the
//! alert.

use std::collections::BTreeSet;

use consign_testkit::waiting::{QUICKLY, poll};

use crate::harness::command::{in_parallel, run_command};
use crate::harness::{Child, Database, Deployment, WAIT_LIMIT};
use crate::source_relays;
use crate::web::Client;

const ALERT_TESTS: &str = include_str!("../../../../../monitoring/alerts.test.yml");
const PENDING: &str = "pending = { sent_at = 'NULL' }";

/// Returns the series of a job in the alert tests, as the lines of a scrape.
fn recorded(job: &str) -> BTreeSet<String> {
    let start = format!("consign_stalled{{job=\"{job}\",");
    let lines = ALERT_TESTS.lines().filter_map(|line| {
        let (labels, values) = line.split_once(&start)?.1.split_once("', values: \"")?;
        Some(format!("consign_stalled{{{labels} {}", values.split_once('x')?.0))
    });
    let lines: BTreeSet<String> = lines.collect();
    assert!(!lines.is_empty(), "the alert tests have no job {job}");
    lines
}

async fn scrape(process: &Child) -> BTreeSet<String> {
    let page = process.get("/metrics").await.unwrap_or_default();
    page.lines().filter(|line| line.starts_with("consign_stalled")).map(str::to_owned).collect()
}

async fn until_scrape_equals(process: &Child, job: &str) {
    let expected = recorded(job);
    let mut last = BTreeSet::new();
    poll(4 * WAIT_LIMIT, 10 * QUICKLY, async || {
        last = scrape(process).await;
        (last == expected).then_some(())
    })
    .await;
    assert_eq!(last, expected, "{job}: {:?}", process.get("/readyz").await);
}

/// Runs `damage` under a healthy relay, and then `repair`.
async fn break_and_repair(deployment: &Deployment, relay: &Child, damage: &str, repair: &str) {
    until_scrape_equals(relay, "healthy-relay").await;
    deployment.run(damage).await;
    until_scrape_equals(relay, "broken-relay").await;
    deployment.run(repair).await;
    until_scrape_equals(relay, "healthy-relay").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn an_outbox_is_stalled_by_a_renamed_column_a_revoked_right_or_a_read_only_database() {
    let check = async |damage: &str, repair: &str| {
        let deployment = source_relays::deploy(Database::Postgres).await;
        let config = source_relays::write_config(&deployment, "outbox", "retry", PENDING);
        let user = format!("relay_{}", deployment.name.replace('-', "_"));
        deployment
            .run(&format!(
                "CREATE USER {user} PASSWORD 'word'; GRANT ALL ON ALL TABLES IN SCHEMA public TO {user}"
            ))
            .await;
        let url = format!("postgres://{user}:word@{}", deployment.store_url().rsplit_once('@').unwrap().1);
        let relay = Child::monitored("relay", &config, &[("CONSIGN__STORE__URL", &url)]);

        break_and_repair(
            &deployment,
            &relay,
            &damage.replace("{user}", &user),
            &repair.replace("{user}", &user),
        )
        .await;

        drop(relay);
        deployment.run(&format!("DROP OWNED BY {user}; DROP USER {user}")).await;
    };
    // Only the relay's own sessions become read-only, because other tests share the server.
    let read_only = "BEGIN; ALTER USER {user} SET default_transaction_read_only = on; COMMIT; \
                     SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{user}'";
    in_parallel!(
        check("ALTER TABLE outbox RENAME sent_at TO done_at", "ALTER TABLE outbox RENAME done_at TO sent_at"),
        check("REVOKE ALL ON outbox FROM {user}", "GRANT ALL ON outbox TO {user}"),
        check(read_only, "ALTER USER {user} RESET default_transaction_read_only"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_is_stalled_by_several_failing_messages_but_not_by_one_or_by_a_pause() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let program = Child::monitored("run", &deployment.config, &[]);
    until_scrape_equals(&program, "healthy-service").await;

    // User 77 has no account.
    deployment.insert_payment("e-1", 1, 77, 10).await;
    Client::of(&program).await.until("/readyz", "consumer points-award: no progress for").await;
    assert_eq!(scrape(&program).await, recorded("healthy-service"));

    deployment.run("ALTER TABLE points_account RENAME TO former_account").await;
    deployment.insert_payment("e-2", 2, 7, 10).await;
    until_scrape_equals(&program, "broken-consumer").await;

    run_command(&["pause", "--consumer", "points-award"], &deployment.config).assert_success();
    until_scrape_equals(&program, "healthy-service").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn an_unreachable_broker_stalls_everything_that_is_not_paused() {
    let deployment = Deployment::prepared().await;
    let (broker, url) = deployment.start_broker_proxy().await;
    broker.refuse();
    let config = deployment.config_builder().broker(url).write("unreachable.toml");
    let program = Child::monitored("run", &config, &[]);
    program.until_started().await;
    program.until_metric("consign_stalled", "", |stalled| stalled == 3).await;

    run_command(&["pause", "--destination", "main"], &config).assert_success();
    run_command(&["pause", "--consumer", "sms"], &config).assert_success();

    until_scrape_equals(&program, "partly-paused").await;
}
