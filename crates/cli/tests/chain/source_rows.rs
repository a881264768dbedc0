//! `init` and `doctor` on tables whose rows contradict their names. Most cases are in `source_rows.toml`.

use std::time::UNIX_EPOCH;

use crate::harness::child::drain;
use crate::harness::command::{CommandOutput, doctor_finding, run_command, set_up};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};
use crate::init::complaints;

const PLAIN: &str =
    "CREATE TABLE outbox (id INT PRIMARY KEY, payload TEXT, sent_at TIMESTAMP, expires TIMESTAMP)";

fn init(deployment: &Deployment, flags: &[&str]) -> CommandOutput {
    let store = deployment.store_url();
    let broker = deployment.broker.url();
    let usual = ["init", "--database", &store, "--broker", &broker, "--ordered=no", "--yes", "--force"];
    run_command(&[&usual, flags].concat(), &deployment.config)
}

/// Replaces the placeholders for times.
fn fill(sql: &str, database: Database) -> String {
    let (time, ahead) = match database {
        Database::Sqlite => ("DATETIME", "datetime('now', '+# hours')"),
        Database::Postgres => ("TIMESTAMP", "(now() + INTERVAL '# hours')"),
        _ => ("DATETIME", "(NOW() + INTERVAL # HOUR)"),
    };
    let sql =
        sql.replace("{time}", time).replace("{unix}", &UNIX_EPOCH.elapsed().unwrap().as_secs().to_string());
    (0..=168).fold(sql, |sql, hours| {
        sql.replace(&format!("{{+{hours}}}"), &ahead.replace('#', &hours.to_string()))
    })
}

fn list<'c>(case: &'c toml::Value, key: &str) -> Vec<&'c str> {
    case.get(key)
        .and_then(toml::Value::as_array)
        .into_iter()
        .flatten()
        .map(|it| it.as_str().unwrap())
        .collect()
}

/// Asserts that `doctor` has nothing against the config, and reports exactly these problems of the running system.
fn assert_complaints(deployment: &Deployment, problems: &[&str]) {
    let mut codes = complaints(&deployment.config);
    // MySQL's findings include any configured time zone that is not the server's.
    codes.retain(|code| code != "source-index-missing" && code != "session-time-zone");
    assert_eq!(codes, problems, "{}", run_command(&["doctor"], &deployment.config).stdout);
}

async fn check(case: &toml::Value, database: Database) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let config = &deployment.config;
    let columns = case["columns"].as_str().unwrap();
    let rows: Vec<_> =
        list(case, "rows").iter().zip(1..).map(|(row, id)| format!("({id}, 'Paid', {row})")).collect();
    let create = format!("CREATE TABLE outbox (id BIGINT PRIMARY KEY, type VARCHAR(9), {columns})");
    let before = case.get("before").map_or("", |it| it.as_str().unwrap());
    deployment
        .run(&fill(&format!("{before}{create}; INSERT INTO outbox VALUES {}", rows.join(", ")), database))
        .await;

    if case.get("asks").is_some() {
        init(&deployment, &list(case, "flags")).assert_rejected(2, &list(case, "asks"));
        assert!(!config.exists());
    }
    if let [code, columns, severity] = list(case, "finding")[..] {
        init(&deployment, &["--accept", columns]).assert_success();
        let is_due = case.get("due_only_with_answer").is_none();
        assert_complaints(&deployment, if is_due { &["relay-not-running"] } else { &[] });
        deployment.replace_in_config("\naccepted =", "\n# accepted =");
        assert_eq!(doctor_finding(config, code).expect(code)["severity"], severity);
    }
    init(&deployment, &[list(case, "flags"), list(case, "answer")].concat())
        .assert_stdout(0, &list(case, "shows"));
    assert_complaints(&deployment, &["relay-not-running"]);

    let ids: Vec<_> = case["published"].as_array().unwrap().iter().map(ToString::to_string).collect();
    let events = i64::try_from(ids.len()).unwrap();
    let marked = case.get("marked").map_or("sent_at IS NOT NULL", |it| it.as_str().unwrap());
    let marked = fill(&format!("SELECT COUNT(*) FROM outbox WHERE id > 1 AND {marked}"), database);
    let relay = Child::start("relay", config, &[]);
    deployment.until(WAIT_LIMIT, &format!("{marked} AND id IN ({})", ids.join(", ")), events).await;
    drain(relay).await;
    assert_eq!(deployment.number(&marked).await, events);
    let bodies =
        deployment.embedded_queue().lines("SELECT CAST(body AS TEXT) FROM consign_queue_message").await;
    assert_eq!(bodies.len(), ids.len());
    assert_complaints(&deployment, &[]);
}

async fn check_cases(database: Database) {
    for (name, case) in &include_str!("source_rows.toml").parse::<toml::Table>().unwrap() {
        if case.get("on").is_none() || list(case, "on").contains(&format!("{database:?}").as_str()) {
            eprintln!("{name}");
            check(case, database).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_contradiction_is_reported_until_it_is_answered_on_sqlite() {
    check_cases(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn each_contradiction_is_reported_until_it_is_answered_on_postgres() {
    check_cases(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL (--full)"]
async fn each_contradiction_is_reported_until_it_is_answered_on_mysql() {
    check_cases(Database::MySql).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB (--full)"]
async fn each_contradiction_is_reported_until_it_is_answered_on_mariadb() {
    check_cases(Database::MariaDb).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_table_without_pending_rows_shows_its_expiry_and_a_single_zero_time() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let rows = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3000)
        INSERT INTO outbox SELECT i, '{}', IIF(i = 1500, '0001-01-01', {now}), datetime('now', '+1 day') FROM n";
    deployment.run(&format!("{PLAIN}; {rows}")).await;

    init(&deployment, &[])
        .assert_rejected(2, &["--pending sent_at=0001-01-01", "--sent 'expires=NOW + 1 day'"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_interval_is_rejected() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deployment.run(PLAIN).await;

    for interval in
        ["+", "+ 1", "+ 1 month", "- 1 day", "+ 1.5 days", "+ 3651 days", "+ 999999999999999999 days"]
    {
        init(&deployment, &["--sent", &format!("expires=NOW {interval}")])
            .assert_rejected(2, &["invalid interval"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistyped_table_is_a_question() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deployment.run("CREATE TABLE messages (id INT)").await;
    init(&deployment, &["--table", "mesages"]).assert_rejected(2, &["\"messages\"", "--new-table"]);
    init(&deployment, &["--table", "outbox"]).assert_success();

    deployment.run("CREATE TABLE outbox_event (id INT)").await;
    init(&deployment, &["--table", "outbox"]).assert_rejected(2, &["\"outbox_event\"", "--new-table"]);
    init(&deployment, &["--table", "outbox", "--new-table"]).assert_success();
}

#[tokio::test(flavor = "multi_thread")]
async fn migrate_questions_the_name_of_a_source_table_only_if_it_is_missing() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deployment.run(PLAIN).await;
    init(&deployment, &[]).assert_success();

    let correct = run_command(&["migrate"], &deployment.config);
    deployment.run("DROP TABLE outbox").await;
    let missing = run_command(&["migrate"], &deployment.config);

    assert!(correct.code == 0 && !correct.mentions("`table` key"), "{}", correct.stderr);
    missing.assert_stderr(0, &["source table outbox does not exist", "`table` key"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn an_unreadable_column_is_reported_until_it_is_accepted() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let role = &deployment.name;
    deployment.run(PLAIN).await;
    init(&deployment, &[]).assert_success();
    set_up(&deployment.config);
    let grants = format!(
        "CREATE ROLE {role} LOGIN PASSWORD 'test'; GRANT ALL ON ALL TABLES IN SCHEMA public TO {role};
         REVOKE SELECT ON outbox FROM {role}; GRANT SELECT (id, payload, sent_at) ON outbox TO {role}"
    );
    deployment.run(&grants).await;
    deployment.replace_in_config("postgres@", &format!("{role}:test@"));

    let before = doctor_finding(&deployment.config, "source-rows-unchecked");
    deployment.replace_in_config("[outbox.source]", "[outbox.source]\naccepted = ['expires']");
    let after = doctor_finding(&deployment.config, "source-rows-unchecked");

    deployment.run(&format!("DROP OWNED BY {role}; DROP ROLE {role}")).await;
    assert!(before.is_some());
    assert_eq!(after, None);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn times_in_the_zone_of_the_database_are_no_question() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let zone = format!("ALTER DATABASE {} SET timezone = 'Asia/Tokyo'", deployment.name);
    let row = "INSERT INTO outbox VALUES (1, '{}', NULL, now() AT TIME ZONE 'Asia/Tokyo')";
    deployment.run(&format!("{zone}; {}; {row}", PLAIN.replace("expires", "created_at"))).await;

    init(&deployment, &[]).assert_success();
}
