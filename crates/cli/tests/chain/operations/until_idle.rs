//! `consign run --until-idle`: when it exits with 0, and which reasons it gives otherwise.

use super::pushes::Handler;
use crate::harness::command::{CommandOutput, run_command};
use crate::harness::config::{base_config, section_mut};
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT};

super::on_both! { it_ends_when_all_due_events_are_applied only_new_dead_letters_and_conflicts_fail_the_run }
super::on_postgres! { it_ends_when_all_due_events_are_applied }
super::on_sqlite! {
    unfinished_work_is_named_after_the_timeout
    a_parked_message_of_an_unhandled_type_is_unfinished
    a_signal_does_not_look_like_success
}

const APPLIED: &str = "SELECT COUNT(*) FROM consumed_operation";
const LATER: &str = "'2099-01-01 00:00:00.000000'";

fn run(deployment: &Deployment, timeout: &str) -> CommandOutput {
    run_command(&["run", "--until-idle", "--timeout", timeout], &deployment.config)
}

async fn it_ends_when_all_due_events_are_applied(deployment: Deployment) {
    for order in 0..=30 {
        deployment.insert_payment(&format!("e-{order}"), order, 7, 1).await;
    }
    deployment.run(&format!("UPDATE outbox_event SET available_at = {LATER} WHERE event_id = 'e-0'")).await;

    run(&deployment, "55s").assert_stdout(0, &["idle: nothing is due"]);

    assert_eq!(deployment.number(APPLIED).await, 30);
    assert_eq!(deployment.count_status("NEW").await, 1, "the scheduled event");
}

async fn only_new_dead_letters_and_conflicts_fail_the_run(deployment: Deployment) {
    deployment.replace_in_config("attempts_max = 2", "on_conflict = 'dead_letter'");
    deployment.insert_payment("e-1", 1, 7, 1).await;
    deployment.insert_payment("e-2", 1, 7, 2).await;

    let reasons = ["not every event succeeded", "\"points-award\": 1 new dead letter", "1 new conflict"];
    run(&deployment, "55s").assert_stdout(3, &reasons);

    run(&deployment, "55s").assert_success();
}

async fn unfinished_work_is_named_after_the_timeout(deployment: Deployment) {
    deployment.run("ALTER TABLE points_account RENAME TO other").await;
    deployment.insert_payment("parked", 1, 7, 1).await;
    let mut program = Child::start("run", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery", 1).await;
    program.drain(WAIT_LIMIT).await;
    run_command(&["pause", "--consumer", "points-award"], &deployment.config).assert_success();
    deployment.insert_payment("queued", 2, 7, 1).await;
    let mut relay = Child::start("relay", &deployment.config, &[]);
    deployment.until_sent(WAIT_LIMIT, 2).await;
    relay.drain(WAIT_LIMIT).await;
    deployment.insert_payment("retry", 3, 7, 1).await;
    let postpone = format!("available_at = {LATER}, attempts = 1, last_error = 'refused'");
    deployment.run(&format!("UPDATE outbox_event SET {postpone} WHERE event_id = 'retry'")).await;

    run(&deployment, "1s").assert_stdout(
        3,
        &[
            "not idle after 1s",
            "1 unsent event, such as \"retry\": refused",
            "messages wait in",
            "1 parked message",
        ],
    );

    deployment.run("UPDATE outbox_event SET status = 'ODD' WHERE event_id = 'retry'").await;
    run(&deployment, "1s").assert_stdout(3, &["ODD"]);
}

async fn a_parked_message_of_an_unhandled_type_is_unfinished(deployment: Deployment) {
    deployment.copy_parsed_config("consign.toml", |config| {
        config["consumer"][0].as_table_mut().unwrap().insert("events".into(), vec!["Other"].into());
    });
    deployment.insert_payment("e-1", 1, 7, 1).await;
    let _program = Child::start("run", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery", 1).await;

    run(&deployment, "1s").assert_stdout(3, &["1 parked message"]);
}

async fn a_signal_does_not_look_like_success(deployment: Deployment) {
    run_command(&["pause", "--destination", "main"], &deployment.config).assert_success();
    deployment.insert_payment("e-1", 1, 7, 1).await;
    let mut program =
        Child::with_arguments(&["run", "--until-idle", "--timeout", "1h"], &deployment.config, &[]);
    program.until_logged(WAIT_LIMIT, "running").await;

    program.interrupt();

    assert_eq!(program.wait(WAIT_LIMIT).await.code(), Some(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_waits_behind_one_that_is_not_due_is_unfinished() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.copy_parsed_config("consign.toml", |config| {
        section_mut(config, "relay").insert("mode".into(), "ordered".into());
    });
    run_command(&["migrate"], &deployment.config).assert_success();
    deployment.insert_event("reminder", "OrderPaid", "{}").await;
    deployment.run(&format!("UPDATE outbox_event SET available_at = {LATER}, created_at = {LATER}")).await;
    deployment.insert_event("follower", "OrderPaid", "{}").await;
    let _relay = Child::start("relay", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(consign_delay) FROM outbox_event", 1).await;

    run(&deployment, "1s").assert_stdout(3, &["1 unsent event, such as \"follower\""]);
}

/// RabbitMQ reports an empty queue while the consumer holds the message.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn it_waits_for_messages_that_the_consumer_has_fetched() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    deployment.replace_in_config("points = points + :amount", "points = points + :amount + SLEEP(0.3)");
    for order in 1..=5 {
        deployment.insert_payment(&format!("e-{order}"), order, 7, 1).await;
    }

    run(&deployment, "55s").assert_success();

    assert_eq!(deployment.number(APPLIED).await, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn it_follows_the_due_rows_of_a_source_table_through_a_queue_to_a_handler() {
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deployment.write_config(&format!(
        "{}[[outbox]]\nname = 'pushes'\n[[outbox]]\nname = 'own'\ntable = 'retries'\n\
         [outbox.source]\ntable = 'messages'\npending = {{ sent = 0 }}\nsent = {{ sent = 1 }}\n\
         columns = {{ event_id = 'id', event_type = 'kind', payload = 'body', available_at = 'due' }}\n\
         [destination.main]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{{ name = 'bills', bindings = ['*'] }}]\n\
         [[route]]\nevent_type = '*'\ndestination = 'main'\n\
         [[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'bills'\npush_to = '{}'\n",
        base_config(&deployment.store_url()),
        handler.url
    ));
    let columns =
        "id TEXT PRIMARY KEY NOT NULL, kind TEXT NOT NULL, body TEXT, due TEXT, sent INTEGER NOT NULL";
    let rows = format!("('a', 'Billed', '[1]', NULL, 0), ('b', 'Billed', '[2]', {LATER}, 0)");
    deployment.run(&format!("CREATE TABLE messages ({columns}); INSERT INTO messages VALUES {rows}")).await;
    run_command(&["migrate"], &deployment.config).assert_success();

    run(&deployment, "55s").assert_success();

    assert_eq!(handler.bodies(204), [b"[1]"]);
}
