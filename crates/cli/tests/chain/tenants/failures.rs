//! An outbox that is missing or unavailable affects no other.

use consign_testkit::proxy::Cut;

use super::{config, insert, on_each_database, outbox_names, tenants, until_sent};
use crate::harness::command::{run_command, run_json, set_up};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains, proxied};
use crate::web::Client;

on_each_database! {
    a_missing_table_stops_neither_the_relay_nor_a_command
}

async fn until_readiness(deployment: &Deployment, relay: &Child, parts: &[&str]) {
    let has_parts = async || {
        relay.get("/readyz").await.is_some_and(|answer| parts.iter().all(|part| answer.contains(part)))
    };
    deployment.eventually(WAIT_LIMIT, &format!("the readiness has {parts:?}"), has_parts).await;
}

async fn a_missing_table_stops_neither_the_relay_nor_a_command(database: Database) {
    let deployment = tenants(database, "[1, 2, 3]", "").await;
    let config = &deployment.config;
    deployment.run("DROP TABLE outbox_1").await;
    insert(&deployment, "outbox_2", "new", "NEW").await;
    insert(&deployment, "outbox_3", "dead", "DEAD").await;

    let mut relay = Child::monitored("run", config, &[]);
    until_sent(&deployment, "outbox_2", 1).await;
    until_readiness(&deployment, &relay, &["ready\n", "relay of tenant-1: cannot start"]).await;
    assert_contains(&Client::of(&relay).await.get("/dead").await.body, &["t3-dead", "tenant-1"]);

    let status = run_json(&["status"], config, 1);
    assert_eq!((outbox_names(&status).len(), &status["outbox"][1]["sent"]), (3, &1.into()));
    assert_contains(status["notes"][0].as_str().unwrap(), &["outbox \"tenant-1\": it cannot be read"]);
    let list = run_command(&["dead", "list"], config);
    list.assert_stdout(1, &["outbox/tenant-3:t3-dead"]);
    list.assert_stderr(1, &["outbox \"tenant-1\" is not listed"]);
    run_command(&["dead", "list", "--outbox", "tenant-3"], config).assert_stdout(0, &["t3-dead"]);
    run_command(&["dead", "requeue", "--all", "--yes"], config).assert_stderr(1, &["tenant-1"]);
    until_sent(&deployment, "outbox_3", 1).await;

    set_up(config);
    insert(&deployment, "outbox_1", "new", "NEW").await;
    until_sent(&deployment, "outbox_1", 1).await;
    relay.drain(WAIT_LIMIT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_without_any_usable_outbox_does_not_start() {
    let deployment = tenants(Database::Sqlite, "[1, 2]", "").await;
    deployment.run("DROP TABLE outbox_1; DROP TABLE outbox_2").await;

    run_command(&["relay"], &deployment.config).assert_stderr(1, &["outbox \"tenant-1\""]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn an_unavailable_database_fails_only_its_own_migration_and_not_the_readiness() {
    let home = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let shard = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let (home_proxy, home_url) = proxied(&home.store_url()).await;
    let (shard_proxy, shard_url) = proxied(&shard.store_url()).await;
    let outboxes =
        format!("[[outbox]]\nname = \"far\"\nurl = \"{shard_url}\"\n[[outbox]]\nname = \"near\"\n");
    home.write_config(&config(&home, &outboxes).replace(&home.store_url(), &home_url));
    shard_proxy.refuse();

    run_command(&["migrate"], &home.config).assert_stderr(1, &["the database of outbox \"far\""]);
    run_command(&["topology", "apply"], &home.config).assert_success();
    let mut relay = Child::monitored("run", &home.config, &[]);
    insert(&home, "outbox_event", "near", "NEW").await;
    until_sent(&home, "outbox_event", 1).await;
    until_readiness(&home, &relay, &["ready\n", "outbox.far: is unavailable"]).await;

    home_proxy.refuse();
    home_proxy.cut(Cut::Reset);
    let is_unready = async || relay.get("/readyz").await.is_some_and(|answer| !answer.contains("ready\n"));
    home.eventually(WAIT_LIMIT, "no outbox can be served", is_unready).await;

    shard_proxy.heal();
    run_command(&["migrate"], &home.config).assert_stderr(1, &["outbox \"near\""]);
    insert(&shard, "outbox_event", "far", "NEW").await;
    until_sent(&shard, "outbox_event", 1).await;
    until_readiness(&home, &relay, &["ready\n", "store: is unavailable"]).await;
    assert_eq!(run_json(&["status"], &home.config, 1)["outbox"][0]["sent"], 1);
    run_command(&["replay", "--outbox", "far", "--id", "far", "--dry-run"], &home.config).assert_success();
    run_command(&["pause", "--destination", "main"], &home.config).assert_stderr(1, &["outbox \"near\""]);
    assert_eq!(shard.number("SELECT COUNT(*) FROM consign_pause").await, 1);
    home_proxy.heal();
    relay.drain(WAIT_LIMIT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shared_attempt_log_is_purged_although_the_first_table_is_missing() {
    let deployment = tenants(Database::Sqlite, "[1, 2]", "").await;
    deployment
        .run(
            "DROP TABLE outbox_1; INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome)
             VALUES ('old', 't', 'r', {long_ago}, 'fenced')",
        )
        .await;

    let _relay = Child::start("relay", &deployment.config, &[]);

    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_attempt", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_connections_of_a_removed_database_are_closed() {
    let home = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let shard = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let name = &shard.name;
    let far =
        format!("[[outbox]]\nname = \"far\"\nurl = \"{}?application_name={name}\"\n", shard.store_url());
    let kept = format!("[[outbox]]\nname = \"kept\"\nurl = \"{}?application_name=kept\"\n", home.store_url());
    home.write_config(&config(&home, &format!("{far}{kept}")));
    crate::harness::command::set_up(&home.config);
    let relay = Child::monitored("run", &home.config, &[]);
    insert(&shard, "outbox_event", "far", "NEW").await;
    until_sent(&shard, "outbox_event", 1).await;
    let sessions = format!("SELECT COUNT(*) FROM pg_stat_activity WHERE application_name = '{name}'");
    assert!(shard.number(&sessions).await > 0);

    home.replace_in_config(&far, "");
    relay.send_sighup();

    shard.until(WAIT_LIMIT, &sessions, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sqlite_file_that_cannot_be_opened_stops_no_other_outbox() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let outboxes =
        "[[outbox]]\nname = \"far\"\nurl = \"sqlite:far/tenant.db\"\n[[outbox]]\nname = \"near\"\n";
    deployment.write_config(&config(&deployment, outboxes));
    let [mounted, away] = ["far", "away"].map(|name| deployment.folder.path().join(name));
    std::fs::create_dir(&mounted).unwrap();
    crate::harness::command::set_up(&deployment.config);
    std::fs::rename(&mounted, &away).unwrap();

    let relay = Child::monitored("run", &deployment.config, &[]);
    insert(&deployment, "outbox_event", "near", "NEW").await;

    until_sent(&deployment, "outbox_event", 1).await;
    until_readiness(&deployment, &relay, &["ready\n", "far"]).await;
    assert_eq!(run_json(&["status", "--outbox", "near"], &deployment.config, 0)["outbox"][0]["sent"], 1);
    std::fs::rename(&away, &mounted).unwrap();
    let has_recovered = async || {
        relay.get("/readyz").await.is_some_and(|body| body.contains("ready\n") && !body.contains("far"))
    };
    deployment.eventually(WAIT_LIMIT, "the outbox recovers", has_recovered).await;
}
