//! What operators see of a worker's dead task, and how they settle it. The tests write the rows that a client package
//! keeps for a task. `clients/conformance/test_tasks.py` runs the same commands beside real workers.

use super::on_each_database;
use super::push_policy::deploy;
use super::pushes::Handler;
use super::reconcile::reconcile;
use crate::harness::command::run_command;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};
use crate::web::{Client, quoted};

on_each_database! { a_dead_task_has_its_own_key_and_is_marked_as_done_with_its_marker }

/// The key that the provider has received from the task of `sale:1`.
pub const IDEMPOTENCY_KEY: &str = "0f0e0d0c-0b0a-8908-8706-050403020100";

/// Dead-letters `charge`, whose task has given up, and `invoice`, whose handler has rejected it.
pub async fn deploy_dead_task(database: Database, handler: &Handler) -> Deployment {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deploy(&deployment, handler, "", "");
    deployment.insert_event_of(1, "charge", "Due", r#"["reject","key:sale:1","result:given-up"]"#).await;
    deployment.insert_event_of(2, "invoice", "Sold", r#"["reject","key:sale:2","result:rejected"]"#).await;
    run_command(&["run", "--until-idle"], &deployment.config).assert_stdout(3, &[]);
    deployment
        .run(&format!(
            "INSERT INTO consign_progress (consumer_name, aggregate, version, state, updated_at)
             VALUES ('app:runs', 'sale:1', 2, 'given up', {{now}}), ('app:runs:call', 'sale:1', 0, '{IDEMPOTENCY_KEY}', {{now}})"
        ))
        .await;
    deployment
}

async fn a_dead_task_has_its_own_key_and_is_marked_as_done_with_its_marker(database: Database) {
    const MARKERS: &str =
        "SELECT CONCAT(consumer_name, ' ', business_key, ' ', event_id) FROM consumed_operation";
    let handler = Handler::start().await;
    let deployment = deploy_dead_task(database, &handler).await;
    let run = |arguments: &[&str]| run_command(arguments, &deployment.config).unwrapped();
    let mark_done = |id| run(&["dead", "resolve", id, "--done", "ch_1"]);
    let set_run = async |state: &str, until: &str| {
        let change = format!("state = '{state}', updated_at = '{until}-01-01 00:00:00.000000'");
        deployment
            .run(&format!("UPDATE consign_progress SET {change} WHERE consumer_name = 'app:runs'"))
            .await;
    };

    run(&["trace", IDEMPOTENCY_KEY]).assert_stdout(3, &["charge: not done", IDEMPOTENCY_KEY]);
    run(&["trace", "invoice"]).assert_stdout(3, &["no idempotency key of sale:2 is stored"]);
    mark_done("invoice").assert_stderr(1, &["requeue or discard it"]);
    set_run("running:a", "2037").await;
    mark_done("charge").assert_stderr(1, &["is running"]);
    assert_eq!((deployment.count_status("DEAD").await, deployment.lines(MARKERS).await.len()), (2, 0));

    set_run("running:a", "2020").await;
    mark_done("charge").assert_stdout(0, &["SENT", "sale:1 never runs again"]);

    let is_of_charge = |(_, (_, body, _)): &(String, (String, Vec<u8>, u16))| body.ends_with(b"given-up\"]");
    let (push, _) = handler.ids().into_iter().zip(handler.exchanges()).find(is_of_charge).unwrap();
    assert_eq!(deployment.lines(MARKERS).await, [format!("app:pushed sale:1 {push}")]);
    run(&["trace", IDEMPOTENCY_KEY])
        .assert_stdout(0, &["marked the task as done", "reference ch_1", IDEMPOTENCY_KEY]);
    run(&["dead", "discard", "invoice", "--note", "T-1"]).assert_success();
    reconcile(&deployment, "--grace 0s", 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_push_offers_no_action_of_a_call_and_its_key_outlasts_a_discard() {
    let handler = Handler::start().await;
    let deployment = deploy_dead_task(Database::Sqlite, &handler).await;
    deployment.insert_event_of(3, "failing", "Sold", r#"["fail","key:sale:3","result:error"]"#).await;
    let run = Child::start("run", &deployment.config, &[]);
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_effect_doubt WHERE reference = 'sale:3'", 1)
        .await;
    crate::harness::child::drain(run).await;
    deployment.run("UPDATE outbox_event SET status = 'DEAD'").await;
    let dashboard = Child::monitored("dashboard", &deployment.config, &[]);
    let client = Client::of(&dashboard).await;

    for (key, id, actions) in [
        ("sale:1", "charge", &["done", "requeue", "discard"][..]),
        ("sale:2", "invoice", &["requeue", "discard"]),
        ("sale:3", "failing", &["requeue", "discard"]),
    ] {
        let page = format!("/event?id={id}");
        assert_eq!(quoted(&client.get(&page).await.body, "name=\"action\" value="), actions);

        run_command(&["dead", "discard", id, "--note", "T-1"], &deployment.config).assert_success();

        assert_eq!(client.get(&format!("/search?q={key}")).await.header("location"), page);
        run_command(&["trace", key], &deployment.config)
            .assert_stdout(0, &["nothing is pending", "DISCARDED"]);
    }
}
