//! Processes that take only some event types, and timeouts by type.

use super::on_each_database;
use super::push_policy::{deploy, until_pushed};
use super::pushes::Handler;
use crate::harness::command::{lists_problem, run_command, until_problem};
use crate::harness::events::numbers_table;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};

const ONLY_MAIL: &str = "only_types = ['Mail']";

/// Starts a process that pushes the types to `handler` which the deployment's own config leaves.
fn start_the_other_process(deployment: &Deployment, own: &Handler, handler: &Handler) -> Child {
    let config =
        deployment.read_config().replace("only_types", "except_types").replace(&own.url, &handler.url);
    Child::start("run", &deployment.write_file("other.toml", &config), &[])
}

async fn a_process_finds_its_types_behind_a_backlog_that_it_leaves_alone(database: Database) {
    for relay in ["", "mode = 'competing'"] {
        let handler = Handler::start().await;
        let deployment = Deployment::new(database, Broker::Embedded).await;
        deploy(&deployment, &handler, relay, ONLY_MAIL);
        let backlog =
            "INSERT INTO outbox_event (event_id, event_type, payload) SELECT n, 'Export', '[0]' FROM numbers";
        deployment.run(&format!("{} {backlog}", numbers_table(600))).await;
        deployment.insert_event("first", "Mail", "[1]").await;

        let _program = Child::start("run", &deployment.config, &[]);

        deployment.until_sent(WAIT_LIMIT, 1).await;
        deployment.insert_event("second", "Mail", "[2]").await;
        deployment.until_sent(WAIT_LIMIT, 2).await;
        assert_eq!(handler.bodies(204), [b"[1]", b"[2]"], "{relay}");
        let untouched = "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND last_outcome IS NULL";
        assert_eq!(deployment.number(untouched).await, 600, "{relay}");
    }
}

/// If a change of the process waited for a postponed row, the test would take hours.
async fn two_processes_keep_the_order_of_alternating_types(database: Database) {
    let handler = Handler::start().await;
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deploy(&deployment, &handler, "", ONLY_MAIL);
    let _mail = Child::start("run", &deployment.config, &[]);
    let _others = start_the_other_process(&deployment, &handler, &handler);

    for number in 0..40 {
        let event_type = ["Mail", "Export"][number % 2];
        deployment.insert_event_of(1, &format!("e-{number}"), event_type, &format!("[{number}]")).await;
    }

    deployment.until_sent(WAIT_LIMIT, 40).await;
    assert_eq!(handler.bodies(204), (0..40).map(|it| format!("[{it}]").into_bytes()).collect::<Vec<_>>());
}

on_each_database! {
    a_process_finds_its_types_behind_a_backlog_that_it_leaves_alone
    two_processes_keep_the_order_of_alternating_types
}

#[tokio::test(flavor = "multi_thread")]
async fn status_names_a_type_that_no_process_takes_until_one_does() {
    let (mail, others) = (Handler::start().await, Handler::start().await);
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deploy(&deployment, &mail, "", ONLY_MAIL);
    deployment.insert_event("export", "Export", "[1]").await;
    run_command(&["run", "--until-idle"], &deployment.config).assert_success();
    let _mail = Child::start("run", &deployment.config, &[]);

    until_problem(&deployment.config, "type-untaken").await;
    let status = run_command(&["status"], &deployment.config).unwrapped();
    assert_contains(&status.stdout, &["start a worker that takes", "Export"]);

    let _others = start_the_other_process(&deployment, &mail, &others);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    assert!(!lists_problem(&deployment.config, "type-untaken"));
    assert_eq!(mail.exchanges(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_type_with_its_own_timeout_outlasts_that_of_the_others() {
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deploy(&deployment, &handler, "publish_deadline_seconds = 2", "timeout_seconds = { Export = 600 }");
    let timed_out = "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%after the timeout%'";
    deployment.insert_event("export", "Export", r#"["hang",1]"#).await;
    let _program = Child::start("run", &deployment.config, &[]);
    until_pushed(&deployment, &handler, r#"["hang",1]"#, 1).await;

    deployment.insert_event_of(2, "mail", "Mail", r#"["hang",2]"#).await;

    deployment.until(WAIT_LIMIT, &format!("{timed_out} AND event_id = 'mail'"), 1).await;
    assert_eq!(deployment.number(timed_out).await, 1);
}
