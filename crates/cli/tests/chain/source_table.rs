//! An application's own outbox table, from `init` to the operators' commands. The tables are in `source_tables.toml`.

use serde_json::json;

use crate::harness::child::drain;
use crate::harness::command::{run_command, run_json, set_up};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

const BODIES: &str = "SELECT CAST(body AS TEXT) FROM consign_queue_message ORDER BY id";

/// Runs `init` for `table`, and returns its output followed by the config.
fn init(deployment: &Deployment, table: &str, flags: &str) -> String {
    let store = deployment.store_url();
    let broker = deployment.broker.url();
    let mut arguments = vec!["init", "--database", &store, "--broker", &broker, "--yes", "--table", table];
    arguments.extend(flags.split_whitespace());
    let output = run_command(&arguments, &deployment.config);
    output.assert_success();
    output.stdout + &deployment.read_config()
}

async fn check_table(name: &str, case: &toml::Value, database: Database) {
    let text = |key: &str| case.get(key).and_then(toml::Value::as_str).unwrap_or_default();
    let table = text("table");
    let insert = |row: u32| {
        let body = format!(r#"{{"type": "Paid", "label": "row-{row}"}}"#);
        let uuid = format!("00000000-0000-4000-8000-{row:012}");
        text("insert").replace("{row}", &row.to_string()).replace("{uuid}", &uuid).replace("{body}", &body)
    };
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let config = &deployment.config;
    deployment.run(text("sql")).await;
    let has_marker = !text("sent").is_empty();
    if has_marker {
        deployment.run(&format!("{}; UPDATE {table} SET {}", insert(1), text("sent"))).await;
    }
    deployment.run(&insert(2)).await;

    let output = init(&deployment, table, text("flags"));
    set_up(config);
    if !has_marker {
        run_command(&["adopt", "--existing-rows", "publish"], config).assert_success();
    }
    let relay = Child::start("run", config, &[]);
    let unsent = format!("SELECT COUNT(*) FROM {table} WHERE {}", text("unsent"));
    deployment.until(WAIT_LIMIT, &unsent, 0).await;
    deployment.run(&insert(3)).await;
    deployment.until(WAIT_LIMIT, &unsent, 0).await;
    drain(relay).await;

    let shows: Vec<&str> = case["shows"].as_array().unwrap().iter().map(|it| it.as_str().unwrap()).collect();
    assert_contains(&output, &shows);
    let bodies = deployment.embedded_queue().lines(BODIES).await;
    assert!(
        matches!(&bodies[..], [one, two] if one.contains("row-2") && two.contains("row-3")),
        "{name}: {bodies:?}"
    );
    let kept = deployment.number(&format!("SELECT COUNT(*) FROM {table}")).await;
    assert_eq!(kept, if has_marker { 3 } else { 0 }, "{name}");
    assert_eq!(run_json(&["status"], config, 0)["outbox"][0]["sent"], kept, "{name}");
    run_command(&["doctor"], config).assert_success();
}

async fn check_tables(kind: &str, database: Database) {
    let cases: toml::Table = include_str!("source_tables.toml").parse().unwrap();
    let cases: Vec<_> = cases.iter().filter(|(_, case)| case["on"].as_str() == Some(kind)).collect();
    assert!(!cases.is_empty());
    for (name, case) in cases {
        eprintln!("{name}");
        check_table(name, case, database).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_table_is_published_as_it_is_on_sqlite() {
    check_tables("sqlite", Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn each_table_is_published_as_it_is_on_postgres() {
    check_tables("postgres", Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and MariaDB"]
async fn each_table_is_published_as_it_is_on_mysql() {
    check_tables("mysql", Database::MySql).await;
    check_tables("mariadb", Database::MariaDb).await;
}

/// Creates a table with `rows` pending events of three aggregates, and its config.
async fn deploy(database: Database, rows: u32) -> Deployment {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let values = (1..=rows).map(|row| format!("({row}, '{}', 'Paid', '{row}')", row % 3));
    deployment
        .run(&format!(
            "CREATE TABLE outbox (id BIGINT PRIMARY KEY, aggregate_id VARCHAR(9), type VARCHAR(9), payload TEXT,
                created_at TIMESTAMP NULL DEFAULT CURRENT_TIMESTAMP, sent_at TIMESTAMP NULL);
             INSERT INTO outbox (id, aggregate_id, type, payload) VALUES {}",
            values.collect::<Vec<_>>().join(", ")
        ))
        .await;
    init(&deployment, "outbox", "--id-prefix n- --column sequence=id --accept payload");
    deployment
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_prints_the_read_and_the_mark_with_the_names_of_the_table() {
    let deployment = deploy(Database::Sqlite, 1).await;
    set_up(&deployment.config);
    let print = |name| {
        let printed = run_command(&["sql", name], &deployment.config).stdout;
        printed.split_whitespace().collect::<Vec<_>>().join(" ")
    };

    assert_contains(&print("source_read"), &[r#"FROM "outbox""#, r#"."type""#, r#"."sent_at" IS NULL"#]);
    assert_contains(&print("source_mark"), &[r#"UPDATE "outbox""#, r#"SET "sent_at" = "#, r#"."id" IN ("#]);
}

async fn after_each_kill_the_unsent_rows_are_pending_and_the_order_holds(database: Database) {
    const ROWS: u32 = 60;
    let deployment = deploy(database, ROWS).await;
    let config = &deployment.config;
    deployment.replace_in_config("[store]", "relay.mode = \"ordered\"\n[store]");
    deployment.replace_in_config(r#"bindings = ["*"]"#, r#"bindings = ["Paid"]"#);
    set_up(config);
    // The first event of each aggregate fails once, and so gets a copy.
    let unroutable = deployment
        .copy_config("unroutable.toml", |text| text.replace("[[route]]", "[[route]]\nkey = 'Unbound'"));
    let relay = Child::start("relay", &unroutable, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_retry_outbox", 3).await;
    drain(relay).await;
    deployment.run("UPDATE consign_retry_outbox SET available_at = '2020-01-01'").await;
    let published = async || -> Vec<u32> {
        deployment.embedded_queue().lines(BODIES).await.iter().map(|body| body.parse().unwrap()).collect()
    };

    for point in [
        "copy.after_settle=abort@1",
        "copy.after_update_before_commit=abort@1",
        "settle.after_update_before_commit=abort@1",
        "publish.before_first_byte=abort@4",
    ] {
        Child::crash("relay", config, point, WAIT_LIMIT).await;

        let published = published().await;
        for id in deployment.lines("SELECT payload FROM outbox WHERE sent_at IS NOT NULL").await {
            assert!(
                published.contains(&id.parse().unwrap()),
                "{point}: row {id} is marked, but was not published"
            );
        }
        deployment
            .run(
                "UPDATE consign_partition SET lease_until = '2020-01-01';
                 UPDATE consign_retry_outbox SET locked_until = '2020-01-01' WHERE status = 'SENDING'",
            )
            .await;
    }
    let relay = Child::start("relay", config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox WHERE sent_at IS NULL", 0).await;
    drain(relay).await;

    let mut first_copies = Vec::new();
    for row in published().await {
        if !first_copies.contains(&row) {
            assert!(
                row <= 3 || first_copies.contains(&(row - 3)),
                "{row} overtook its predecessor: {first_copies:?}"
            );
            first_copies.push(row);
        }
    }
    assert_eq!(first_copies.len(), ROWS as usize);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_retry_outbox").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn kills_lose_nothing_and_keep_the_order_on_sqlite() {
    after_each_kill_the_unsent_rows_are_pending_and_the_order_holds(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL"]
async fn kills_lose_nothing_and_keep_the_order_on_servers() {
    after_each_kill_the_unsent_rows_are_pending_and_the_order_holds(Database::MySql).await;
    after_each_kill_the_unsent_rows_are_pending_and_the_order_holds(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn trace_replay_reconcile_and_the_dashboard_see_the_kept_rows() {
    let deployment = deploy(Database::Sqlite, 3).await;
    let config = &deployment.config;
    deployment.run("CREATE TABLE seen (n INT)").await;
    deployment.replace_in_config("[store]", "reconcile.grace_seconds = 0\n[store]");
    deployment.append_config(
        "[[consumer]]\nname = 'counter'\nsource = 'main'\nqueue = 'points-events'\nkey = '{event_id}'\ncompare = []\n\
         [[consumer.statement]]\nsql = 'INSERT INTO seen VALUES (1)'\n",
    );
    set_up(config);
    let service = Child::monitored("run", config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM seen", 3).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox WHERE sent_at IS NULL", 0).await;

    run_command(&["trace", "n-2"], config).assert_stdout(0, &["SENT", "counter"]);
    Client::of(&service).await.until("/events?status=SENT", "n-3").await;
    assert_eq!(run_json(&["replay", "--aggregate", "2"], config, 0)["replayed"], json!(1));
    service.until_deliveries("duplicate", 1).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_copy", 0).await;
    drain(service).await;
    // The application's clean-up job leaves a marker without an event.
    deployment.run("DELETE FROM outbox WHERE id = 1").await;
    run_command(&["reconcile"], config).assert_success();
    deployment.run("INSERT INTO outbox VALUES (4, '1', 'Paid', '4', datetime('now', '-1 hour'), datetime('now', '-1 hour'))").await;
    run_command(&["reconcile"], config).assert_stdout(3, &["n-4"]);
}
