//! A first push needs no in-doubt record, and a crash never changes the id by which its handler deduplicates.

use crate::harness::child::drain;
use crate::harness::command::{run_command, run_trace};
use crate::harness::config::base_config_for_consumer;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};
use crate::operations::pushes::{Handler, pushing};

const RECORDS: &str = "SELECT COUNT(*) FROM consign_effect_doubt";

async fn with_event(database: Database, config: &str) -> Deployment {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deployment
        .write_config(&format!("{}{config}", base_config_for_consumer(&deployment.store_url(), config)));
    run_command(&["migrate"], &deployment.config).assert_success();
    deployment.insert_event("e-1", "Billed", "[1]").await;
    deployment
}

fn consumer(push_to: &str) -> String {
    format!("[[consumer]]\nname = 'billing'\npush_to = '{push_to}'\n")
}

/// Kills a relay when the handler has answered, and returns the number of in-doubt records.
async fn crash_during_push(deployment: &Deployment) -> i64 {
    Child::crash("run", &deployment.config, "effect.after_head=abort", WAIT_LIMIT).await;
    deployment.number(RECORDS).await
}

async fn recover(deployment: &Deployment) {
    deployment.run("UPDATE outbox_event SET locked_until = {long_ago}").await;
    let relay = Child::start("run", &deployment.config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    drain(relay).await;
}

async fn an_edited_replay_gets_a_new_id_and_each_id_survives_a_crash(database: Database) {
    let handler = Handler::start().await;
    let deployment = with_event(database, &consumer(&handler.url)).await;
    assert_eq!(crash_during_push(&deployment).await, 0);
    recover(&deployment).await;
    run_trace(&["e-1"], &deployment.config).assert_stdout(0, &["the handler accepted the push"]);

    deployment.run("UPDATE outbox_event SET payload = '[2]'").await;
    run_command(&["replay", "--type", "Billed", "--since", "1h"], &deployment.config).assert_success();
    assert_eq!(crash_during_push(&deployment).await, 1);
    recover(&deployment).await;

    assert_eq!(handler.bodies(204), [b"[1]", b"[1]", b"[2]", b"[2]"]);
    let ids = handler.ids();
    assert!(ids[0] == ids[1] && ids[1] != ids[2] && ids[2] == ids[3], "{ids:?}");
    assert_eq!(deployment.number(RECORDS).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edited_replay_gets_a_new_id_and_each_id_survives_a_crash_on_sqlite() {
    an_edited_replay_gets_a_new_id_and_each_id_survives_a_crash(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn an_edited_replay_gets_a_new_id_and_each_id_survives_a_crash_on_postgres() {
    an_edited_replay_gets_a_new_id_and_each_id_survives_a_crash(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_push_whose_duplicates_are_harmless_is_sent_without_a_record() {
    let handler = Handler::start().await;
    let direct = consumer("api");
    let ordered = format!("{direct}ordered = true\n");
    for (sender, duplicates, records) in [
        (ordered.as_str(), "'harmless'", 0),
        (direct.as_str(), "'recognised'\nkey_hours = 24", 1),
        ("[[route]]\nevent_type = '*'\ndestination = 'api'\n", "'harmless'", 1),
    ] {
        let config = format!(
            "{sender}[destination.api]\ntype = 'http'\nurl = '{}'\nallow_networks = ['127.0.0.1']\n\
             duplicates = {duplicates}\n",
            handler.url
        );
        let deployment = with_event(Database::Sqlite, &config).await;

        assert_eq!(crash_during_push(&deployment).await, records, "{config}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_from_a_queue_is_pushed_without_a_record() {
    let handler = Handler::start().await;
    let deployment = pushing(Database::Sqlite, &handler, "").await;
    deployment.insert_event("e-1", "Billed", "[1]").await;

    assert_eq!(crash_during_push(&deployment).await, 0);
}
