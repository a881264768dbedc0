//! `consign init` on empty databases, existing tables and bad input. The cases are in `init.toml`.

mod order;
mod schemas;
mod second_service;

use std::path::Path;
use std::process::{Command, Stdio};

use consign_testkit::mysql::{self, Server};
use consign_testkit::postgres;
use consign_testkit::servers::closed_port;
use consign_testkit::sql::Sql;

use crate::harness::command::{doctor_finding, run_json, set_up};
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};

/// Runs a shell script in `folder`. Returns its exit code, and its output followed by the config.
fn shell(script: &str, folder: &Path, database: &str) -> (i64, String) {
    let script = format!("exec 2>&1; consign() {{ '{}' \"$@\"; }}; {script}", env!("CARGO_BIN_EXE_consign"));
    // Scripts that use the broker name it in their test's `ignore` reason. The others also run without it.
    let broker = if script.contains("BROKER") { Broker::RabbitMq.url() } else { String::new() };
    let closed = closed_port().to_string();
    let variables = [("DATABASE", database), ("BROKER", &broker), ("CLOSED", &closed)];
    let mut command = Command::new("sh");
    command.args(["-c", &script]).env_clear().envs(variables).current_dir(folder).stdin(Stdio::null());
    let output = command.output().unwrap();
    let config = std::fs::read_to_string(folder.join("consign.toml")).unwrap_or_else(|_| "no config".into());
    (output.status.code().unwrap().into(), String::from_utf8(output.stdout).unwrap() + &config)
}

/// Returns the codes of `doctor`'s errors and warnings after the setup, except those about the test servers.
pub fn complaints(config: &Path) -> Vec<String> {
    set_up(config);
    let findings = run_json(&["doctor"], config, 0)["findings"].as_array().unwrap().clone();
    let loud = findings.iter().filter(|it| it["severity"] != "fine").map(|it| it["code"].as_str().unwrap());
    loud.filter(|code| !["account-rights", "server-durability"].contains(code)).map(str::to_owned).collect()
}

async fn check(name: &str, case: &toml::Value, sql: &Sql, database: &str, folder: &Path) {
    let text = |key: &str| case.get(key).and_then(toml::Value::as_str);
    let list = |key: &str| -> Option<Vec<String>> { Some(case.get(key)?.clone().try_into().unwrap()) };
    if let Some(statements) = text("sql") {
        sql.run(statements).await;
    }
    let usual = format!(
        "consign init --database $DATABASE --broker embedded:q.db --yes {}",
        text("flags").unwrap_or("")
    );

    let (code, output) = shell(text("script").unwrap_or(&usual), folder, database);

    assert_eq!(Some(code), case["exit"].as_integer(), "{name}: {output}");
    assert_contains(&output, &list("shows").unwrap().iter().map(String::as_str).collect::<Vec<_>>());
    assert!(!output.contains("s3cr3t"), "{name}: {output}");
    if let Some(expected) = list("warnings") {
        assert_eq!(complaints(&folder.join("consign.toml")), expected, "{name}: {output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB, PostgreSQL and RabbitMQ (--full)"]
async fn each_case_gets_a_working_config_or_an_error_that_says_what_to_do() {
    for (name, case) in &include_str!("init.toml").parse::<toml::Table>().unwrap() {
        let folder = tempfile::tempdir().unwrap();
        match case["on"].as_str().unwrap() {
            "postgres" => {
                let database = postgres::TestDatabase::new().await;
                check(name, case, &database, &database.url(), folder.path()).await;
            }
            "sqlite" => {
                let file = format!("sqlite:{}/shop.db?mode=rwc", folder.path().display());
                let sql = Sql::Sqlite(sqlx::SqlitePool::connect_lazy(&file).unwrap());
                check(name, case, &sql, "sqlite:shop.db", folder.path()).await;
            }
            server => {
                let server = if server == "mariadb" { Server::MariaDb } else { Server::MySql };
                let database = mysql::TestDatabase::with_exact_collation(server).await;
                check(name, case, &database, &database.url(), folder.path()).await;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn the_first_event_of_a_new_outbox_reaches_a_queue_and_doctor_has_no_warning() {
    let deployment = Deployment::unmigrated().await.with_broker(Broker::RabbitMq4);
    deployment.run("DROP TABLE outbox_event").await;
    let folder = deployment.folder.path();
    let name = &deployment.name;
    let script =
        format!("consign init --database $DATABASE --broker {} --name {name} --yes", deployment.broker.url());

    let (code, output) = shell(&script, folder, &deployment.store_url());

    assert!(code == 0 && !output.contains("guest"), "{output}");
    assert_eq!(complaints(&folder.join("consign.toml")), [""; 0]);
    deployment.insert_event("first", "OrderPaid", r#"{"z":1,"a":2}"#).await;
    let _relay = Child::start("relay", &folder.join("consign.toml"), &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    // A quorum queue updates its count with a delay.
    let is_reported = async || doctor_finding(&deployment.config, "queue-unread").is_some();
    deployment.eventually(WAIT_LIMIT, "doctor reports the queue that nothing reads", &is_reported).await;
    let rabbitmq = RabbitMqClient::open(deployment.broker).await;
    let body = rabbitmq.consume_body(name).await;
    deployment.eventually(WAIT_LIMIT, "doctor accepts the empty queue", async || !is_reported().await).await;
    rabbitmq.delete(std::slice::from_ref(name), &[]).await;
    assert_eq!(body, br#"{"z":1,"a":2}"#);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ and the script program (--full)"]
async fn on_a_terminal_init_asks_again_for_a_server_that_fails() {
    let folder = tempfile::tempdir().unwrap();
    let answers = "mysql://app@127.0.0.1:$CLOSED/shop\nsqlite:shop.db\namqp://127.0.0.1:$CLOSED\n\n\
                   embedded:q.db\n\n";
    let program = env!("CARGO_BIN_EXE_consign");
    let script = format!("printf \"{answers}\" | /usr/bin/script -qec \"'{program}' init\" /dev/null");

    let (code, output) = shell(&script, folder.path(), "");

    assert_eq!(code, 0, "{output}");
    let failures = ["cannot connect to the store mysql://app@127.0.0.1:", "cannot use the broker"];
    assert_contains(&output, &failures);
    let config = std::fs::read_to_string(folder.path().join("consign.toml")).unwrap();
    assert_contains(&config, &["sqlite:shop.db", "type = \"embedded\""]);
    assert!(!config.contains("mysql") && !config.contains("amqp"), "{config}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL, RabbitMQ and the script program (--full)"]
async fn enter_writes_the_config_of_the_yes_flag() {
    let database = postgres::TestDatabase::new().await;
    let init = |answers: &str, flags: &str| {
        let folder = tempfile::tempdir().unwrap();
        let program = env!("CARGO_BIN_EXE_consign");
        let command =
            format!("'{program}' init --database '$DATABASE' --broker '$BROKER' --schema none {flags}");
        let script = format!("printf \"{answers}\" | /usr/bin/script -qec \"{command}\" /dev/null");
        let (code, output) = shell(&script, folder.path(), &database.url());
        assert_eq!(code, 0, "{output}");
        std::fs::read_to_string(folder.path().join("consign.toml")).unwrap()
    };

    assert_eq!(init("\n", ""), init("", "--yes"));
}
