//! A row or a delivery that violates a database constraint does not block the others.

use std::time::Duration;

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::run_command;
use crate::harness::{Child, Deployment, WAIT_LIMIT};
use crate::operations::on_both;

on_both! { an_extra_unique_key_does_not_stop_the_consumer }

/// A status column from an existing application, without the values DEAD and DISCARDED.
const APPLICATION: &str = "ENUM('NEW','SENDING','SENT','FAILED') NOT NULL DEFAULT 'NEW'";

async fn prepared(status: &str) -> (Deployment, std::path::PathBuf) {
    let deployment = Deployment::migrated().await;
    deployment.run(&format!("ALTER TABLE outbox_event MODIFY status {status}")).await;
    let config = deployment.prepare_relay("");
    (deployment, config)
}

/// Counts the log lines that report a rejected status for this event.
fn named(relay: &Child, event: &str) -> usize {
    let log = relay.log();
    log.lines().filter(|line| line.contains("rejected the status") && line.contains(event)).count()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_event_that_cannot_be_marked_dead_is_logged_and_blocks_no_other() {
    let (deployment, config) = prepared(APPLICATION).await;
    let relay = Child::start("relay", &config, &[]);
    deployment.run("INSERT INTO outbox_event (event_id, event_type, payload, headers) VALUES ('odd', 'OrderPaid', '{}', '[1]')").await;
    deployment.eventually(WAIT_LIMIT, "the relay logs the event id", async || named(&relay, "odd") > 0).await;

    for number in 1..=3 {
        deployment.insert_event(&format!("good-{number}"), "OrderPaid", "{}").await;
        deployment.until_sent(WAIT_LIMIT, number).await;
    }

    assert!(relay.log().contains("Data truncated for column 'status'"), "{}", relay.log());
    let logged = || relay.log().contains("lacks DEAD, DISCARDED") && relay.log().contains("ALTER TABLE");
    deployment.eventually(WAIT_LIMIT, "the relay logs the cause", async || logged()).await;
    run_command(&["doctor"], &config).assert_stdout(1, &["'FAILED','DEAD','DISCARDED'"]);
}

/// With the test config's retry delay of up to one second, more duplicates would mean a busy loop.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_event_that_cannot_be_marked_sent_is_not_published_at_full_speed() {
    let (deployment, config) =
        prepared("ENUM('NEW','SENDING','DEAD','DISCARDED') NOT NULL DEFAULT 'NEW'").await;
    let started = std::time::Instant::now();
    let _relay = Child::start("relay", &config, &[]);
    for id in ["one", "two"] {
        deployment.insert_event(id, "OrderPaid", "{}").await;
    }

    deployment.until_at_least(WAIT_LIMIT, "SELECT MIN(attempts) FROM outbox_event", 4).await;

    let copies = deployment.take_published_ids().await.len();
    let most = 2 * (started.elapsed() + Duration::from_secs(1)).as_secs() + 2;
    assert!((6..=most).contains(&(copies as u64)), "{copies} copies in {:?}", started.elapsed());
}

/// The marker table has an application-defined unique key in addition to consign's.
async fn an_extra_unique_key_does_not_stop_the_consumer(deployment: Deployment) {
    deployment.run("CREATE UNIQUE INDEX uq_event ON consumed_operation (event_id)").await;
    deployment.run("INSERT INTO consumed_operation (consumer_name, business_key, event_id, applied_at) VALUES ('other', 'k', 'taken', {now})").await;
    let running = Child::start("run", &deployment.config, DEBUG_LOG);

    deployment.insert_payment("taken", 1, 7, 10).await;
    for order in 2..=5 {
        deployment.insert_payment(&format!("free-{order}"), order, 7, 10).await;
    }

    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 40).await;
    deployment
        .until(
            WAIT_LIMIT,
            "SELECT COUNT(*) FROM consign_dead_delivery WHERE reason LIKE '%event%' AND message_id = 'taken'",
            1,
        )
        .await;
    drain(running).await;
}
