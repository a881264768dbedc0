//! The column that `init` chooses to order a source table, and what `init` and `doctor` say about it.

use serde_json::{Value, json};

use crate::harness::child::drain;
use crate::harness::command::{CommandOutput, doctor_finding, run_command, run_json, set_up};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};

const CODE: &str = "outbox-order-sequence";
const TIME: &str = "created_at TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP";
const VERSION: &str = "aggregate_id VARCHAR(9), aggregate_version INT NOT NULL";

/// Creates a source table with the further `columns`.
async fn create_table(deployment: &Deployment, columns: &str) {
    deployment
        .run(&format!(
            "CREATE TABLE outbox (event_id VARCHAR(36) NOT NULL UNIQUE, type VARCHAR(9), payload TEXT,
                sent_at TIMESTAMP NULL, {columns})"
        ))
        .await;
}

fn run_init(deployment: &Deployment, flags: &[&str]) -> CommandOutput {
    let store = deployment.store_url();
    let broker = deployment.broker.url();
    let usual = ["init", "--database", &store, "--broker", &broker, "--yes", "--table", "outbox"];
    run_command(&[&usual, flags].concat(), &deployment.config)
}

/// Creates a source table with the further `columns`, and returns the output of `init` for it.
async fn init(deployment: &Deployment, columns: &str, flags: &[&str]) -> CommandOutput {
    create_table(deployment, columns).await;
    let output = run_init(deployment, flags);
    output.assert_success();
    output
}

/// Returns the severity and the subject of each finding about a sequence.
fn sequence_findings(deployment: &Deployment) -> Value {
    let report = run_json(&["doctor"], &deployment.config, 0);
    let findings = report["findings"].as_array().unwrap().iter().filter(|finding| finding["code"] == CODE);
    findings.map(|finding| json!([finding["severity"], finding["subject"]])).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_serial_number_is_preferred_to_a_version() {
    for (columns, sequence) in [
        (format!("{TIME}, {VERSION}, n INTEGER PRIMARY KEY AUTOINCREMENT"), "n"),
        (format!("{TIME}, {VERSION}, seq BIGINT NOT NULL"), "seq"),
        (format!("{TIME}, {VERSION}"), "aggregate_version"),
    ] {
        let deployment = Deployment::new(Database::Sqlite, Broker::Embedded).await;

        init(&deployment, &columns, &[]).await;

        assert_contains(&deployment.read_config(), &[&format!("columns.sequence = \"{sequence}\"")]);
        set_up(&deployment.config);
        assert_eq!(sequence_findings(&deployment), json!([["fine", format!("outbox.{sequence}")]]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_without_an_exact_sequence_is_refused() {
    for columns in [
        TIME.into(),
        // A version orders nothing without its aggregate, or where it is NULL.
        format!("{TIME}, aggregate_version INT NOT NULL"),
        format!("{TIME}, aggregate_id TEXT, aggregate_version INT"),
    ] {
        let deployment = Deployment::on_sqlite(Broker::Embedded);
        create_table(&deployment, &columns).await;

        run_init(&deployment, &[]).assert_rejected(2, &["INTEGER PRIMARY KEY AUTOINCREMENT", "--ordered no"]);

        assert!(!deployment.config.exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL"]
async fn the_offered_column_becomes_the_sequence() {
    for (database, time) in [(Database::MySql, "DATETIME(6)"), (Database::Postgres, "TIMESTAMPTZ")] {
        let table = format!(
            "CREATE TABLE outbox (id VARCHAR(36) PRIMARY KEY, type VARCHAR(64), payload JSON,
                created_at {time} NOT NULL DEFAULT CURRENT_TIMESTAMP(6), sent_at {time})"
        );
        for flags in [&[][..], &["--add-columns"]] {
            let deployment = Deployment::new(database, Broker::Embedded).await;
            deployment.run(&table).await;

            let refusal = run_init(&deployment, flags);
            refusal.assert_rejected(2, &["no serial column"]);
            let statement = refusal.stderr.lines().find(|line| line.contains("ALTER TABLE")).unwrap();
            deployment.run(statement).await;

            run_init(&deployment, flags).assert_stdout(0, &["are published in"]);
            let config = deployment.read_config();
            assert!(!config.contains("[\"sequence\"]"), "the column is unused:\n{config}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_who_gives_up_the_order_gets_no_sequence_and_no_warning() {
    for flag in ["--ordered=no", "--column=sequence="] {
        let deployment = Deployment::new(Database::Sqlite, Broker::Embedded).await;

        let output = init(&deployment, TIME, &[flag]).await;

        output.assert_stdout(0, &["events are published in no order"]);
        set_up(&deployment.config);
        assert_eq!(sequence_findings(&deployment), json!([]));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn init_says_which_order_the_default_mode_keeps() {
    for (columns, notes) in [
        (
            VERSION,
            ["same aggregate_id are published in the order of aggregate_version", "All first versions"],
        ),
        (
            "seq INT NOT NULL",
            [
                "same topic or queue are published in the order of seq",
                "--ordered yes --column aggregate_id=NAME",
            ],
        ),
    ] {
        let deployment = Deployment::new(Database::Sqlite, Broker::RabbitMq4).await;

        init(&deployment, columns, &["--name", &deployment.name]).await.assert_stdout(0, &notes);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sequence_that_cannot_order_its_rows_is_reported() {
    for (columns, flags, reason) in [
        (TIME, "--column sequence=event_id", "may not sort"),
        ("seq INT", "--column sequence=seq", "allows NULL"),
        ("v INT NOT NULL", "--column sequence=v --column aggregate_version=v", "aggregate_id is not set"),
    ] {
        let deployment = Deployment::new(Database::Sqlite, Broker::Embedded).await;
        init(&deployment, columns, &flags.split(' ').collect::<Vec<_>>()).await;
        set_up(&deployment.config);

        let finding = doctor_finding(&deployment.config, CODE).expect(reason);

        assert_contains(finding["text"].as_str().unwrap(), &[reason]);
        assert_contains(finding["fix"].as_str().unwrap(), &["add an auto-increment"]);
    }
}

async fn a_time_is_reported_until_the_suggested_column_is_mapped(database: Database) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let config = &deployment.config;
    let flags = ["--column", "sequence=created_at"];
    init(&deployment, &format!("{TIME}, {VERSION}"), &flags).await.assert_stdout(0, &["is a time"]);
    deployment.replace_in_config("[store]", "relay.mode = \"ordered\"\n[store]");
    set_up(config);

    // The retry table has a sequence of its own, which says nothing about this order.
    assert_eq!(sequence_findings(&deployment), json!([["warning", "outbox.created_at"]]));
    let better = "columns.sequence = \"aggregate_version\"";
    assert_contains(doctor_finding(config, CODE).unwrap()["fix"].as_str().unwrap(), &[better]);
    run_command(&["status"], config).assert_success();

    deployment.replace_in_config("columns.sequence = \"created_at\"", better);
    assert_eq!(sequence_findings(&deployment), json!([["fine", "outbox.aggregate_version"]]));
    // These rows have the same time, and their ids are in the wrong order.
    deployment
        .run(
            "INSERT INTO outbox (event_id, type, payload, aggregate_id, aggregate_version)
             VALUES ('b', 'Paid', '[1]', '7', 1), ('a', 'Paid', '[2]', '7', 2)",
        )
        .await;
    let relay = Child::start("relay", config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox WHERE sent_at IS NULL", 0).await;
    drain(relay).await;
    let bodies = "SELECT CAST(body AS TEXT) FROM consign_queue_message ORDER BY id";
    assert_eq!(deployment.embedded_queue().lines(bodies).await, ["[1]", "[2]"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_as_the_sequence_is_reported_on_sqlite() {
    a_time_is_reported_until_the_suggested_column_is_mapped(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL (--full)"]
async fn a_time_as_the_sequence_is_reported_on_servers() {
    a_time_is_reported_until_the_suggested_column_is_mapped(Database::MySql).await;
    a_time_is_reported_until_the_suggested_column_is_mapped(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn a_cached_sequence_is_reported_even_if_the_column_does_not_own_it() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    deployment.run(r#"CREATE SEQUENCE "Shared Ids" CACHE 20"#).await;
    init(&deployment, r#""Seq" BIGINT PRIMARY KEY DEFAULT nextval('"Shared Ids"')"#, &[]).await;
    set_up(&deployment.config);
    assert_eq!(sequence_findings(&deployment), json!([["warning", "outbox.Seq"]]));

    deployment.run(doctor_finding(&deployment.config, CODE).unwrap()["fix"].as_str().unwrap()).await;

    assert_eq!(sequence_findings(&deployment), json!([["fine", "outbox.Seq"]]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL (--full)"]
async fn ids_that_start_again_after_a_truncate_are_reported() {
    let deployment = Deployment::new(Database::MySql, Broker::Embedded).await;
    let config = &deployment.config;
    deployment
        .run("CREATE TABLE outbox (id BIGINT AUTO_INCREMENT PRIMARY KEY, type VARCHAR(9), payload TEXT, sent_at TIMESTAMP NULL)")
        .await;
    let store = deployment.store_url();
    let broker = deployment.broker.url();
    run_command(&["init", "--database", &store, "--broker", &broker, "--yes", "--table", "outbox"], config)
        .assert_success();
    set_up(config);
    let publish = async |rows: usize| {
        let values = vec!["('Paid', '{}')"; rows].join(", ");
        deployment.run(&format!("INSERT INTO outbox (type, payload) VALUES {values}")).await;
        let relay = Child::start("relay", config, &[]);
        deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox WHERE sent_at IS NULL", 0).await;
        drain(relay).await;
        doctor_finding(config, "source-ids-reused")
    };
    assert_eq!(publish(20).await, None);

    deployment.run("TRUNCATE outbox").await;
    let finding = publish(2).await.expect("the ids 1 and 2 were published twice");
    assert_contains(finding["fix"].as_str().unwrap(), &["at least 23"]);

    deployment.run("ALTER TABLE outbox AUTO_INCREMENT = 23").await;
    assert_eq!(publish(1).await, None);
}
