//! A config without a mode keeps the order of events, or its relay does not start.

use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, run_command, run_with_variables, set_up};
use crate::harness::events::numbers_table;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};
use crate::order_setup::{assert_keeps_order, write_config};

const UNTIL_IDLE: [&str; 4] = ["run", "--until-idle", "--timeout", "60s"];

/// Returns the tables that competing mode needs, with a config that states no mode.
async fn without_index(database: Database) -> Deployment {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    write_config(&deployment, "competing");
    set_up(&deployment.config);
    deployment.replace_in_config("relay.mode = 'competing'\n", "");
    deployment
}

async fn assert_refused_until_migrated(database: Database) {
    let code = "outbox-order-index";
    let deployment = without_index(database).await;
    let config = &deployment.config;

    run_command(&UNTIL_IDLE, config).assert_stderr(1, &["lacks the", "`consign migrate`", "\"competing\""]);
    assert_eq!(doctor_finding(config, code).unwrap()["severity"], "error");

    assert_keeps_order(&deployment).await;
    assert_eq!(doctor_finding(config, code), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_default_on_sqlite_needs_its_index_and_then_keeps_the_order() {
    assert_refused_until_migrated(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL"]
async fn the_default_on_a_server_needs_its_index_and_then_keeps_the_order() {
    for database in [Database::MySql, Database::Postgres] {
        assert_refused_until_migrated(database).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL"]
async fn one_migration_adds_both_the_aggregate_column_and_its_index() {
    for database in [Database::Sqlite, Database::MySql, Database::Postgres] {
        let deployment = without_index(database).await;
        deployment.run("ALTER TABLE outbox_event DROP COLUMN aggregate_id").await;
        write_config(&deployment, "ordered");

        run_command(&["migrate"], &deployment.config).assert_success();

        let finding = doctor_finding(&deployment.config, "outbox-order-index");
        assert_eq!(finding, None);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn the_classic_tables_run_unmigrated_with_a_stated_mode() {
    let deployment = Deployment::unmigrated().await;
    write_config(&deployment, "exclusive");
    run_command(&["topology", "apply"], &deployment.config).assert_success();
    let refusal = ["`consign migrate` cannot change that", "\"ordered\"", "\"competing\""];
    run_command(&UNTIL_IDLE, &deployment.config).assert_stderr(1, &refusal);
    deployment.replace_in_config("relay.mode = 'exclusive'\n", "");
    run_command(&UNTIL_IDLE, &deployment.config).assert_stderr(1, &["`consign migrate`", "\"competing\""]);

    for (mode, sent) in [("competing", 1), ("ordered", 2)] {
        write_config(&deployment, mode);
        deployment.insert_event(mode, "Step", "{}").await;
        let _relay = Child::start("relay", &deployment.config, &[]);
        deployment.until_sent(WAIT_LIMIT, sent).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_of_competing_mode_blocks_nothing_in_the_default_mode() {
    let deployment = without_index(Database::Sqlite).await;
    deployment.insert_event("dead", "Step", "{}").await;
    deployment.run("UPDATE outbox_event SET status = 'DEAD'").await;
    deployment.insert_event("next", "Step", "{}").await;
    deployment.run("UPDATE outbox_event SET aggregate_id = 'order'").await;
    run_command(&["migrate"], &deployment.config).assert_success();

    let _relay = Child::start("relay", &deployment.config, &[]);

    deployment.until_sent(WAIT_LIMIT, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL"]
async fn each_mode_shares_a_backlog_with_a_competing_relay_and_leaves_nothing_behind() {
    const EVENTS: u32 = 300;
    let cases = [
        (Database::MySql, &[][..]),
        (Database::Postgres, &[]),
        (Database::Postgres, &[("CONSIGN__RELAY__MODE", "exclusive")]),
    ];
    for (database, mode) in cases {
        let deployment = without_index(database).await;
        let insert = async |round: u32| {
            let insert = format!(
                "{} INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
                 SELECT CONCAT('e-{round}-', n), CONCAT('a-', n % 7), 'Step', JSON_OBJECT('n', n) FROM numbers",
                numbers_table(EVENTS)
            );
            deployment.run(&insert).await;
        };
        let _old = Child::start("relay", &deployment.config, &[("CONSIGN__RELAY__MODE", "competing")]);
        insert(1).await;
        run_with_variables(&["migrate"], &deployment.config, mode).assert_success();

        let new = Child::monitored("relay", &deployment.config, mode);
        new.until_started().await;
        insert(2).await;
        deployment.until_sent(2 * WAIT_LIMIT, 2 * i64::from(EVENTS)).await;
        insert(3).await;
        drain(new).await;

        deployment.until_sent(2 * WAIT_LIMIT, 3 * i64::from(EVENTS)).await;
        let published = "SELECT COUNT(DISTINCT message_id) FROM consign_queue_message";
        assert_eq!(deployment.embedded_queue().number(published).await, 3 * i64::from(EVENTS));
    }
}
