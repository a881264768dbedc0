//! `consign sql --grants`: each role works with exactly the printed privileges.

use std::path::PathBuf;

use crate::harness::command::{run_command, set_up};
use crate::harness::config::{BY_ORDER, base_config, points_consumer};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};

const ROLES: [&str; 3] = ["relay", "consume", "operator"];
const TABLES: &str = r#"
    CREATE TABLE outbox (id INT PRIMARY KEY, type VARCHAR(9), payload TEXT, sent_at TIMESTAMP NULL);
    CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL);
    CREATE TABLE award (id SERIAL, order_id BIGINT);
    CREATE TABLE region (name TEXT);
    INSERT INTO points_account VALUES (7, 0);
    INSERT INTO outbox (id, type, payload)
    VALUES (1, 'Paid', '{"orderId": 1, "userId": 7, "amount": 5}'), (2, 'Unrouted', '{}')"#;

/// Returns a unique name within MySQL's 32 characters.
fn account(deployment: &Deployment, role: &str) -> String {
    format!("{role}_{}", &deployment.name["consign_".len()..])
}

/// Creates the role's account with the printed grants, and returns a config that uses it.
async fn create_account(deployment: &Deployment, database: Database, role: &str) -> PathBuf {
    let account = account(deployment, role);
    let (owner, password) =
        if database == Database::Postgres { ("postgres@", "PASSWORD") } else { ("root@", "IDENTIFIED BY") };
    let grants = run_command(&["sql", "--grants", &account, "--role", role], &deployment.config);
    grants.assert_success();
    assert_eq!(grants.stdout.contains("points_account"), role != "relay", "{}", grants.stdout);
    deployment.run(&format!("CREATE USER {account} {password} 'word';\n{}", grants.stdout)).await;
    assert!(deployment.read_config().contains(owner));
    deployment.copy_config(&format!("{role}.toml"), |text| text.replace(owner, &format!("{account}:word@")))
}

async fn check_roles(database: Database, sent: &str) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deployment.run(TABLES).await;
    deployment.write_config(&format!(
        "{}[destination.main]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{{ name = 'points', bindings = ['Paid'] }}]\n\
         [[route]]\nevent_type = 'Paid'\ndestination = 'main'\n\
         [[outbox]]\nid_prefix = 'e-'\ntable = 'retry'\n\
         [outbox.source]\ntable = 'outbox'\npending = {{ sent_at = 'NULL' }}\nsent = {sent}\ncolumns.event_type = 'type'\n\
         header_columns.region.sql = '(SELECT MAX(name) FROM region)'\n\
         {}[[consumer.statement]]\nsql = 'INSERT INTO award (order_id) VALUES (:order_id)'\n",
        base_config(&deployment.store_url()),
        points_consumer("points", BY_ORDER)
    ));
    set_up(&deployment.config);
    let mut processes = Vec::new();
    for role in &ROLES[..2] {
        let process = Child::monitored(role, &create_account(&deployment, database, role).await, &[]);
        process.until_started().await;
        processes.push(process);
    }

    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM award", 1).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox WHERE id = 1 AND sent_at IS NULL", 0).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM retry WHERE event_type = 'Unrouted'", 1).await;
    if sent != "'delete'" {
        // The retry follows a corrected row.
        let payload = r#"{"orderId": 2, "userId": 7, "amount": 5}"#;
        deployment.run(&format!("UPDATE outbox SET type = 'Paid', payload = '{payload}' WHERE id = 2")).await;
        deployment.until(3 * WAIT_LIMIT, "SELECT COUNT(*) FROM award", 2).await;
    }

    for process in &mut processes {
        process.drain(WAIT_LIMIT).await;
        assert!(!process.log().contains("denied"), "{}", process.log());
    }
    let operator = create_account(&deployment, database, "operator").await;
    for command in [&["doctor"][..], &["status"], &["trace", "e-2"], &["dead", "list"]] {
        let output = run_command(command, &operator);
        assert!(
            output.code != 2 && !output.mentions("denied"),
            "{command:?}: {}{}",
            output.stdout,
            output.stderr
        );
        assert!(!output.mentions("GRANT "), "{command:?}: {}", output.stdout);
    }
    run_command(&["pause", "--destination", "main"], &operator).assert_success();
    for account in ROLES.map(|role| account(&deployment, role)) {
        if database == Database::Postgres {
            deployment.run(&format!("DROP OWNED BY {account}")).await;
        }
        deployment.run(&format!("DROP USER {account}")).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn the_printed_grants_are_sufficient_on_mysql() {
    check_roles(Database::MySql, "{ sent_at = 'NOW' }").await;
    check_roles(Database::MySql, "'delete'").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_printed_grants_are_sufficient_on_postgres() {
    check_roles(Database::Postgres, "{ sent_at = 'NOW' }").await;
    check_roles(Database::Postgres, "'delete'").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn grants_need_a_server_and_a_plain_account_name() {
    let deployment = Deployment::on_sqlite_and_embedded().await;

    for (account, error) in [("consign", "SQLite has no accounts"), ("'a'@'%'", "without quotes")] {
        run_command(&["sql", "--grants", account], &deployment.config).assert_rejected(2, &[error]);
    }
}
