//! The points example on RocketMQ. No event is lost and each is applied once, even when processes are killed.

use std::time::Duration;

use consign_conformance::proxy::{Cut, Direction, Flow};
use serde_json::Value as Json;

use crate::harness::command::run_command;
use crate::harness::config::section_mut;
use crate::harness::{Child, Deployment, assert_contains, environment, proxied};

mod benches;
mod classic;
mod external;
mod message_ids;
mod permission;
mod tags;
mod transactions;

/// Long enough for several redeliveries of a killed consumer's messages.
const DEADLINE: Duration = Duration::from_mins(3);

/// Environment that makes a relay recover expired leases quickly.
const SOON_AGAIN: [(&str, &str); 1] = [("CONSIGN__RELAY__SWEEP_DELAY_SECONDS", "1")];

fn event(order: u32) -> String {
    format!("e-{order:06}")
}

/// Repeatedly sends SIGKILL to relays and consumers while purchases are being inserted.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn purchases_over_rocketmq_survive_relays_and_consumers_that_are_killed() {
    const PURCHASES: u32 = 200;
    const KILL_EVERY: u32 = 20;
    let deployment = Deployment::prepared_on_rocketmq().await;
    let commands = ["relay", "consume", "relay", "consume"];
    let mut children = commands.map(|command| Child::monitored(command, &deployment.config, &SOON_AGAIN));
    for child in &children {
        child.until_started().await;
    }

    for order in 1..=PURCHASES {
        deployment.purchase(order).await.unwrap();
        if order % KILL_EVERY == 0 {
            let victim = (order / KILL_EVERY) as usize % commands.len();
            children[victim].kill();
            children[victim] = Child::start(commands[victim], &deployment.config, &SOON_AGAIN);
        }
    }
    deployment.expire_leases().await;

    deployment.until_sent_and_consumed(DEADLINE, PURCHASES).await;
    deployment.assert_in_topic_and_applied_once(PURCHASES).await;
    for child in &mut children {
        child.drain(DEADLINE).await;
    }
}

/// RocketMQ can look up a message by its id only after a short indexing delay.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn an_event_is_traced_to_its_place_in_the_topic_and_to_its_effects() {
    let deployment = Deployment::prepared_on_rocketmq().await;
    deployment.purchase(1).await.unwrap();
    let mut relay = Child::start("relay", &deployment.config, &[]);
    deployment.until_sent(DEADLINE, 1).await;
    relay.drain(DEADLINE).await;
    let trace = || run_command(&["trace", &event(1)], &deployment.config).unwrapped();

    let is_found = async || trace().stdout.matches("and the group has not reached it yet").count() == 2;
    deployment.eventually(DEADLINE, "the trace shows the message waiting for both groups", is_found).await;
    let waiting = trace();
    let _consumers = Child::start("consume", &deployment.config, &[]);
    deployment.until_sent_and_consumed(DEADLINE, 1).await;
    let done = trace();

    assert_eq!((waiting.code, done.code), (3, 0), "{}{}", waiting.stdout, done.stdout);
    assert_eq!(done.stdout.matches("applied by this event").count(), 2, "{}", done.stdout);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_relay_crash_after_a_confirm_resends_the_same_message_ids() {
    const ORDERS: u32 = 30;
    let deployment = Deployment::prepared_on_rocketmq().await;
    deployment.insert_paid_events(ORDERS).await;

    Child::crash("relay", &deployment.config, "publish.after_outcome=abort", DEADLINE).await;

    assert_eq!(deployment.count_status("SENT").await, 0);
    deployment.expire_leases().await;
    let _relay = Child::start("relay", &deployment.config, &SOON_AGAIN);
    let _consumers = Child::start("consume", &deployment.config, &[]);
    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    let repeats = deployment.assert_in_topic_and_applied_once(ORDERS).await;
    assert!(repeats > 0, "a confirmed event without a recorded result must be sent again");
}

/// The transaction commits but the ack is never sent. The redelivery must change nothing.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_consumer_crash_between_commit_and_ack_applies_each_effect_once() {
    const ORDERS: u32 = 30;
    let deployment = Deployment::prepared_on_rocketmq().await;
    let _relay = Child::start("relay", &deployment.config, &[]);
    deployment.insert_paid_events(ORDERS).await;

    Child::crash("consume", &deployment.config, "consume.after_commit=abort@5", DEADLINE).await;

    let committed = deployment.number("SELECT COUNT(*) FROM consumed_operation").await;
    assert!(committed >= 5, "expected five commits before the crash, found {committed}");
    let _second = Child::monitored("consume", &deployment.config, &[]);
    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    deployment.assert_in_topic_and_applied_once(ORDERS).await;
}

/// One process runs the relay, the consumers and the transaction checker.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn one_process_runs_the_whole_chain_over_rocketmq() {
    const ORDERS: u32 = 30;
    let deployment = Deployment::prepared_on_rocketmq().await;
    let mut whole = Child::start("run", &deployment.config, &[]);

    deployment.insert_paid_events(ORDERS).await;

    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    whole.drain(DEADLINE).await;
    assert_contains(
        &whole.log(),
        &["relay drained", "consumer drained", "stopped answering transaction checks"],
    );
    deployment.assert_in_topic_and_applied_once(ORDERS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn the_topology_is_checked_and_created() {
    let deployment = Deployment::rocketmq_example(|_| {}).await;

    let before = run_command(&["topology", "check", "--json"], &deployment.config);
    let first = run_command(&["topology", "apply"], &deployment.config);
    let second = run_command(&["topology", "apply"], &deployment.config);
    let after = run_command(&["topology", "check", "--json"], &deployment.config);

    let codes = |text: &str| -> Vec<String> {
        let document: Json = serde_json::from_str(text).unwrap();
        let findings = document["findings"].as_array().unwrap().iter();
        findings.map(|finding| finding["code"].as_str().unwrap().to_owned()).collect()
    };
    let found = codes(&before.stdout);
    let made = codes(&after.stdout);
    assert_eq!(before.code, 3, "{}", before.stdout);
    assert_eq!(found.iter().filter(|code| *code == "topic-missing").count(), 3, "{found:?}");
    assert_eq!(found.iter().filter(|code| *code == "group-missing").count(), 2, "{found:?}");
    assert_eq!((first.code, second.code), (0, 0), "{} {}", first.stderr, second.stderr);
    assert_contains(
        &first.stderr,
        &["3 topics and 2 groups are as configured (newly created: 3 topics and 2 groups)"],
    );
    assert!(second.stderr.contains("newly created: 0 topics and 0 groups"), "{}", second.stderr);
    assert!(!made.iter().any(|code| code.ends_with("-missing")), "{made:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn topology_commands_report_a_missing_name_server() {
    let deployment = Deployment::rocketmq_example(|table| {
        section_mut(section_mut(table, "destination"), "points").remove("name_servers");
    })
    .await;

    let check = run_command(&["topology", "check"], &deployment.config);
    let apply = run_command(&["topology", "apply"], &deployment.config);

    check.assert_stdout(0, &["no name server is configured"]);
    apply.assert_stderr(1, &["destination points has no name_servers: add them"]);
}

/// A proxy acknowledges, for the whole group, messages that do not match a member's tags. Members with
/// different tags would therefore lose each other's messages.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_member_with_other_tags_does_not_join_its_group() {
    const CODE: &str = "group-subscription-differs";
    let deployment = Deployment::prepared_on_rocketmq().await;
    let mut first = Child::start("consume", &deployment.config, &[]);
    let other = deployment.copy_parsed_config("other.toml", |table| {
        let groups =
            section_mut(section_mut(table, "destination"), "points")["group"].as_array_mut().unwrap();
        groups[0].as_table_mut().unwrap().insert("tags".into(), vec!["OrderCreated"].into());
    });
    let reported = async || run_command(&["topology", "check", "--json"], &other).stdout.contains(CODE);
    deployment.eventually(DEADLINE, "the broker knows the first member", reported).await;

    let mut second = Child::start("consume", &other, &[]);
    let ended = second.wait(DEADLINE).await;

    assert_eq!(ended.code(), Some(1), "{}", second.log());
    let log = second.log();
    assert_contains(&log, &["cannot join group", "OrderPaid", "give this consumer a group of its own"]);
    assert!(!run_command(&["topology", "check", "--json"], &deployment.config).stdout.contains(CODE));

    // Follow the fix: after the first member stops, the second may join.
    first.drain(DEADLINE).await;
    deployment
        .eventually(DEADLINE, "the broker has removed the first member", async || !reported().await)
        .await;
    let mut second = Child::monitored("consume", &other, &[]);
    second.until_started().await;
    second.drain(DEADLINE).await;
}

/// The broker stores every event, but its responses are dropped.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn sends_with_lost_responses_are_retried_and_applied_once() {
    const ORDERS: u32 = 20;
    let (proxy, through) = proxied(&environment("CONSIGN_TEST_ROCKETMQ_URL")).await;
    let deployment = Deployment::prepared_on_rocketmq().await;
    let direct = deployment.config.clone();
    let relayed = deployment.copy_parsed_config("relayed.toml", |table| {
        section_mut(section_mut(table, "destination"), "points")
            .insert("url".into(), format!("{through}?access_points_only=true").into());
    });
    let relay = Child::monitored("relay", &relayed, &[]);
    relay.until_destination_available().await;

    proxy.set(Direction::ToClient, Flow::Swallow);
    deployment.insert_paid_events(ORDERS).await;
    let stored = async || {
        for order in 1..=ORDERS {
            if deployment.count_copies(&deployment.topic(), &event(order)).await == 0 {
                return false;
            }
        }
        true
    };
    deployment.eventually(DEADLINE, "the broker has all events", stored).await;
    assert_eq!(deployment.count_status("SENT").await, 0, "no row may be SENT without a response");
    proxy.heal();
    // The dropped bytes have corrupted the stream, so reset the connection.
    proxy.cut(Cut::Reset);

    let _consumers = Child::start("consume", &direct, &[]);
    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    deployment.assert_in_topic_and_applied_once(ORDERS).await;
    for order in 1..=ORDERS {
        let copies = deployment.count_copies(&deployment.topic(), &event(order)).await;
        assert!(copies > 1, "order {order} was sent again, there are {copies} copies");
    }
}

/// A consumer is frozen in a transaction for longer than the invisibility timeout. A second consumer receives
/// the same messages and blocks. The first then commits, with expired receipt handles.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn messages_are_applied_once_when_receipt_handles_expire() {
    const ORDERS: u32 = 12;
    let deployment = Deployment::prepared_on_rocketmq().await;
    // Remove the example's setup step, which would block on the frozen consumer's locks.
    let consuming = deployment.copy_parsed_config("consuming.toml", |table| {
        table.remove("setup");
    });
    let waits = |table: &str| {
        format!(
            "SELECT COUNT(*) FROM performance_schema.data_locks
             WHERE lock_status = 'WAITING' AND object_schema = '{}' AND object_name = '{table}'",
            deployment.name
        )
    };
    let mut frozen = Child::monitored("consume", &deployment.config, &[]);
    let relay = Child::monitored("relay", &deployment.config, &[]);
    frozen.until_started().await;
    relay.until_started().await;
    let mut accounts = deployment.mysql_pool().begin().await.unwrap();
    sqlx::query("SELECT points FROM points_account FOR UPDATE").fetch_all(&mut *accounts).await.unwrap();
    deployment.insert_paid_events(ORDERS).await;
    let working = async || deployment.number(&waits("points_account")).await > 0;
    // The consumer retries after a lock wait of two seconds, so check its state again once it is frozen.
    let caught = async || {
        if !working().await {
            return false;
        }
        frozen.freeze();
        let caught = working().await;
        if !caught {
            frozen.resume();
        }
        caught
    };
    deployment.eventually(DEADLINE, "the first consumer is in a transaction", caught).await;
    accounts.rollback().await.unwrap();

    let _second = Child::start("consume", &consuming, &[]);
    // A lock wait on a marker proves that both consumers have the same order.
    deployment.until_at_least(DEADLINE, &waits("consumed_operation"), 1).await;
    frozen.resume();

    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    // An expired handle must not be an error.
    frozen.drain(DEADLINE).await;
    deployment.assert_in_topic_and_applied_once(ORDERS).await;
}
