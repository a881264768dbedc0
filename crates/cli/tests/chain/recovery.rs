//! Recovery from crashes, lost acks, late commits, drains and outages, based on other systems' bug reports.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use consign_conformance::proxy::{Cut, Direction, Flow};
use consign_testkit::waiting::poll;
use sqlx::{AssertSqlSafe, MySql, Transaction};

use crate::harness::audit::{count_duplicates, group_by_event};
use crate::harness::config::Config;
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Deployment, assert_contains};

const DEADLINE: Duration = Duration::from_mins(1);
const DEBUG_LOG: &[(&str, &str)] = &[("CONSIGN_LOG", "info,consign=debug,sqlx=off")];

/// Locks all accounts, so that consumer transactions block between the marker insert and the commit.
async fn hold_accounts(deployment: &Deployment) -> Transaction<'static, MySql> {
    let mut tx = deployment.mysql_pool().begin().await.unwrap();
    sqlx::query("SELECT points FROM points_account FOR UPDATE").fetch_all(&mut *tx).await.unwrap();
    tx
}

/// Locks the markers of these orders, so that the points consumer blocks when it reaches them.
async fn hold_markers(deployment: &Deployment, orders: RangeInclusive<u32>) -> Transaction<'static, MySql> {
    let rows: Vec<String> =
        orders.map(|order| format!("('points-award', 'order:{order}:paid', 'held', 0, 0)")).collect();
    let insert = format!(
        "INSERT INTO consumed_operation (consumer_name, business_key, event_id, user_id, amount) VALUES {}",
        rows.join(", ")
    );
    let mut tx = deployment.mysql_pool().begin().await.unwrap();
    sqlx::raw_sql(AssertSqlSafe(insert)).execute(&mut *tx).await.unwrap();
    tx
}

async fn wait_until_blocked(deployment: &Deployment) {
    // InnoDB's transaction view is not refreshed while it is polled. On MySQL,
    // `information_schema.processlist` fails with error 3854 if any statement contains binary values.
    let mariadb = deployment.lines("SELECT VERSION()").await[0].contains("MariaDB");
    let schema = if mariadb { "information_schema" } else { "performance_schema" };
    let waiting = format!(
        "SELECT COUNT(*) FROM {schema}.processlist
         WHERE db = '{}' AND info LIKE '/* consign % */ UPDATE %points_account%'",
        deployment.name
    );
    deployment.until_at_least(DEADLINE, &waiting, 1).await;
}

async fn points(deployment: &Deployment, user: u32) -> i64 {
    deployment.number(&format!("SELECT points FROM points_account WHERE user_id = {user}")).await
}

async fn markers(deployment: &Deployment) -> i64 {
    deployment.number("SELECT COUNT(*) FROM consumed_operation WHERE consumer_name = 'points-award'").await
}

fn drain_summary(consumer: &Child) -> String {
    let log = consumer.log();
    let line = log.lines().find(|line| line.contains("consumer drained") && line.contains("points-award"));
    line.unwrap_or_else(|| panic!("the consumer did not log its drain: {log}")).to_owned()
}

/// soterika/aura-vault-protocol#581, CERT-Polska/Artemis#2677. If the marker survived a crash before the
/// commit, the retry would count as a duplicate and the change would be lost.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn consumer_crash_before_the_commit_leaves_no_marker_and_is_retried() {
    let deployment = Deployment::prepared().await;
    let _relay = Child::start("relay", &deployment.config, &[]);
    let mut consumer = Child::start("consume", &deployment.config, &[]);
    let accounts = hold_accounts(&deployment).await;
    deployment.purchase(1).await.unwrap();
    wait_until_blocked(&deployment).await;

    consumer.kill();
    assert_eq!(markers(&deployment).await, 0, "the marker must be rolled back with its transaction");
    accounts.rollback().await.unwrap();
    let _next = Child::start("consume", &deployment.config, &[]);

    deployment.until_sent_and_consumed(DEADLINE, 1).await;
    deployment.assert_sent_and_applied_once(1).await;
}

/// ruby-amqp/hutch#364. A failed ack after the commit is not a handler failure.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn lost_ack_after_the_commit_causes_only_a_duplicate() {
    let deployment = Deployment::migrated().await;
    let (proxy, through) = deployment.start_broker_proxy().await;
    let direct = deployment.prepare(deployment.config_builder());
    let proxied = deployment.config_builder().broker(through).write("proxied.toml");
    let _relay = Child::start("relay", &direct, &[]);
    let mut consumer = Child::monitored("consume", &proxied, DEBUG_LOG);
    let accounts = hold_accounts(&deployment).await;
    deployment.purchase(1).await.unwrap();
    wait_until_blocked(&deployment).await;

    proxy.cut(Cut::Reset);
    consumer.until_logged(DEADLINE, "cannot consume").await;
    accounts.rollback().await.unwrap();

    consumer.until_deliveries_at_least("duplicate", 1).await;
    deployment.purchase(2).await.unwrap();
    deployment.until_sent_and_consumed(DEADLINE, 2).await;
    consumer.drain(DEADLINE).await;
    let drain_summary = drain_summary(&consumer);
    assert_contains(&drain_summary, &["receipts_lost: 1", "retried: 0", "dead: 0"]);
    deployment.assert_sent_and_applied_once(2).await;
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq).await;
    assert_eq!(
        rabbitmq.count_ready(&format!("{}-points", deployment.name)).await,
        0,
        "every delivery was acknowledged"
    );
}

/// ThreeDotsLabs/watermill#311, SQLStreamStore/SQLStreamStore#121, NEventStore/NEventStore#425. Ids are
/// assigned before the commit, so a reader with a forward-only cursor skips a row that commits late.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn row_that_is_committed_after_later_ones_were_sent_is_sent_too() {
    let deployment = Deployment::prepared().await;
    let _chain = Child::start("run", &deployment.config, &[]);
    let mut late = deployment.mysql_pool().begin().await.unwrap();
    sqlx::raw_sql(
        "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
         VALUES ('e-000001', 1, 'OrderPaid', '{\"orderId\": 1, \"userId\": 8, \"amount\": 10}', 'NEW', NOW(6), NOW(6))",
    )
    .execute(&mut *late)
    .await
    .unwrap();
    deployment.purchase_all(2..=20).await;
    deployment.until_sent(DEADLINE, 19).await;

    late.commit().await.unwrap();

    deployment.until_sent_and_consumed(DEADLINE, 20).await;
    let first = "SELECT event_id = 'e-000001' FROM outbox_event ORDER BY sequence LIMIT 1";
    assert_eq!(deployment.number(first).await, 1, "the late row has the lowest number");
    deployment.assert_sent_and_applied_once(20).await;
}

/// MassTransit/MassTransit#1478, redpanda-data/connect#173.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn drain_waits_for_confirms_that_come_late() {
    const ROWS: u32 = 200;
    const LATE: Duration = Duration::from_secs(3);
    let deployment = Deployment::migrated().await;
    let (proxy, through) = deployment.start_broker_proxy().await;
    let slow = deployment.config_builder().lease(40, 30).set("relay.drain_seconds", "30");
    deployment.prepare(slow.clone());
    let proxied = slow.broker(format!("{through}?heartbeat=60")).write("proxied.toml");
    let mut relay = Child::monitored("relay", &proxied, &[]);
    relay.until_destination_available().await;
    proxy.set(Direction::ToClient, Flow::Hold);
    deployment.insert_paid_events(ROWS).await;
    let published = async || !deployment.read_audit_queue().await.is_empty();
    deployment.eventually(DEADLINE, "the broker has messages", published).await;
    assert_eq!(deployment.count_status("SENT").await, 0, "no confirm has come yet");

    relay.terminate();
    relay.until_draining().await;
    // A drain that did not wait for confirms would finish during this sleep.
    tokio::time::sleep(LATE).await;
    proxy.heal();

    let status = relay.wait(DEADLINE).await;
    assert_eq!(status.code(), Some(0), "{}", relay.log());
    let sent = deployment.count_status("SENT").await;
    let left = deployment.count_status("NEW").await;
    assert!(sent > 0, "the drain must wait for in-flight confirms");
    assert_eq!(sent + left, i64::from(ROWS), "no row is left SENDING");
    let published = group_by_event(deployment.read_audit_queue().await);
    assert_eq!(i64::try_from(published.len()).unwrap(), sent, "what was published was settled");
    assert_eq!(count_duplicates(&published), 0);
}

/// rabbitmq/rabbitmq-server#1399, ruby-amqp/bunny#350. A row must not be marked SENT without a confirm.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn drain_releases_unconfirmed_rows_at_its_deadline() {
    const ROWS: u32 = 50;
    let deployment = Deployment::migrated().await;
    let (proxy, through) = deployment.start_broker_proxy().await;
    let patient = deployment.config_builder().lease(60, 50).set("relay.drain_seconds", "1");
    let direct = deployment.prepare(patient.clone());
    let proxied = patient.broker(through).write("proxied.toml");
    let mut relay = Child::monitored("relay", &proxied, &[]);
    relay.until_destination_available().await;
    proxy.set(Direction::ToClient, Flow::Swallow);
    deployment.insert_paid_events(ROWS).await;
    let published = async || deployment.read_audit_queue().await.len() == ROWS as usize;
    deployment.eventually(DEADLINE, "the broker has the messages", published).await;

    relay.drain(DEADLINE).await;
    assert_eq!(
        deployment.count_status("NEW").await,
        i64::from(ROWS),
        "every row must be released, and none SENT"
    );
    let _next = Child::start("run", &direct, &[]);
    deployment.until_sent_and_consumed(DEADLINE, ROWS).await;
    let copies = deployment.assert_sent_and_applied_once(ROWS).await;
    assert_eq!(
        count_duplicates(&copies),
        ROWS as usize,
        "every row was published once more, under its own id"
    );
}

/// dapr/dapr#7653, ag2ai/faststream#1648. Deliveries that were not started go back to the queue.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn consumer_that_drains_commits_and_acknowledges_what_it_has_begun() {
    const ORDERS: u32 = 30;
    let deployment = Deployment::prepared().await;
    let mut consumer = Child::monitored("consume", &deployment.config, DEBUG_LOG);
    let accounts = hold_accounts(&deployment).await;
    deployment.insert_paid_events(ORDERS).await;
    let _relay = Child::start("relay", &deployment.config, &[]);
    wait_until_blocked(&deployment).await;

    consumer.terminate();
    consumer.until_draining().await;
    assert!(consumer.is_running(), "the consumer must wait for its open transaction");
    accounts.rollback().await.unwrap();

    let status = consumer.wait(DEADLINE).await;
    assert_eq!(status.code(), Some(0), "{}", consumer.log());
    deployment.until_sent(DEADLINE, ORDERS).await;
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq).await;
    let done = markers(&deployment).await;
    let queue = format!("{}-points", deployment.name);
    let whole = async || done + i64::from(rabbitmq.count_ready(&queue).await) == i64::from(ORDERS);
    deployment.eventually(DEADLINE, "every delivery is either done or back in the queue", whole).await;
    let awarded = points(&deployment, 7).await + points(&deployment, 8).await + points(&deployment, 9).await;
    assert_eq!(awarded, 10 * done, "points and markers were committed together");
    let _next = Child::start("consume", &deployment.config, &[]);
    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    deployment.assert_sent_and_applied_once(ORDERS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn consumers_that_drain_under_load_cause_no_duplicates() {
    assert_eq!(count_duplicates_of_drains("classic").await, 0);
}

/// When a channel closes, RabbitMQ discards the acks that it has buffered for a busy quorum queue, so duplicates are
/// possible. `docs/guides/rabbitmq.md` states this limit.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn consumers_that_drain_under_load_lose_nothing_in_a_quorum_queue() {
    count_duplicates_of_drains("quorum").await;
}

/// Stops several busy consumers, and asserts that every order is applied once. Returns the number of applied messages
/// that were seen again, in the queue or by a consumer.
async fn count_duplicates_of_drains(queue_type: &str) -> i64 {
    const ORDERS: u32 = 1_000;
    const DRAINS: u32 = 5;
    /// Maximum number of orders that each consumer can apply, however late its signal arrives.
    const SHARE: u32 = 190;
    let deployment = Deployment::migrated().await;
    // Use small batches, so that some deliveries have not been started when the drain begins.
    let config = deployment.config_builder().set("consumer.0.batch", "4").set("consumer.1.batch", "4");
    let queue_type = format!("'{queue_type}'");
    let config = config.set("destination.main.queue.0.type", &queue_type);
    let config = deployment.prepare(config.set("destination.main.queue.1.type", &queue_type));
    deployment.insert_paid_events(ORDERS).await;
    let _relay = Child::start("relay", &config, &[]);
    deployment.until_sent(DEADLINE, ORDERS).await;
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq).await;
    let queue = format!("{}-points", deployment.name);

    let mut duplicates = 0;
    for drain in 1..=DRAINS {
        let before = markers(&deployment).await;
        let rest = hold_markers(&deployment, drain * SHARE + 1..=ORDERS).await;
        let mut consumer = Child::monitored("consume", &config, DEBUG_LOG);
        let busy = async || markers(&deployment).await > before + 8;
        deployment.eventually(DEADLINE, "the consumer is busy", busy).await;
        consumer.terminate();
        consumer.until_draining().await;
        rest.rollback().await.unwrap();
        assert!(consumer.wait(DEADLINE).await.success(), "{}", consumer.log());

        let unapplied = i64::from(ORDERS) - markers(&deployment).await;
        let mut queued = 0;
        let requeued = poll(DEADLINE, Duration::from_millis(400), async || {
            queued = i64::from(rabbitmq.count_ready(&queue).await);
            (queued >= unapplied).then_some(())
        });
        assert!(
            requeued.await.is_some(),
            "after drain {drain}, {queued} of {unapplied} unapplied orders are queued"
        );
        duplicates += queued - unapplied;
        duplicates += i64::try_from(consumer.log().matches("processed=Duplicate").count()).unwrap();
    }
    assert!(
        markers(&deployment).await < i64::from(ORDERS),
        "every drain must happen before the work is finished"
    );
    let _last = Child::start("consume", &config, &[]);
    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    deployment.assert_sent_and_applied_once(ORDERS).await;
    duplicates
}

/// The deployment's config with a second broker, which gets `OrderCreated`.
fn two_brokers(deployment: &Deployment) -> Config {
    let name = &deployment.name;
    deployment.config_builder().set("route.0.event_type", "\"OrderPaid\"").raw(&format!(
        "
[destination.second]
type = \"rabbitmq\"
url = \"{}\"
exchange = {{ name = \"{name}-second\" }}

[[destination.second.queue]]
name = \"{name}-second\"
bindings = [\"#\"]

[[route]]
event_type = \"OrderCreated\"
destination = \"second\"
",
        Broker::RabbitMq4.url()
    ))
}

/// JasperFx/wolverine#2361. Each row's result must come from its own destination.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn outage_of_one_broker_does_not_hold_up_the_rows_of_another() {
    const EACH: u32 = 40;
    let deployment = Deployment::migrated().await;
    let (proxy, through) = deployment.start_broker_proxy().await;
    deployment.prepare(two_brokers(&deployment));
    let proxied: PathBuf = two_brokers(&deployment).broker(through).write("proxied.toml");
    proxy.refuse();
    let relay = Child::start("relay", &proxied, &[]);

    deployment.insert_paid_events(EACH).await;
    for order in 1..=EACH {
        deployment
            .insert_event(&format!("c-{order:06}"), "OrderCreated", &format!("{{\"orderId\": {order}}}"))
            .await;
    }

    let created = "SELECT COUNT(*) FROM outbox_event WHERE event_type = 'OrderCreated' AND status = 'SENT'";
    deployment.until(DEADLINE, created, EACH).await;
    assert_eq!(
        deployment.count_status("SENT").await,
        i64::from(EACH),
        "the first broker must not have confirmed anything"
    );
    assert!(proxy.refused() > 0, "the relay tries to connect to the first broker");
    proxy.heal();
    deployment.until_sent(DEADLINE, 2 * EACH).await;
    assert_eq!(
        deployment.number("SELECT MAX(attempts) FROM outbox_event").await,
        1,
        "an outage must not count as an attempt"
    );
    let audited = group_by_event(deployment.read_audit_queue().await);
    assert!(audited.keys().all(|id| id.starts_with("e-")) && audited.len() == EACH as usize, "{audited:?}");
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq4).await;
    let second = rabbitmq.take_all(&format!("{}-second", deployment.name)).await;
    assert!(second.iter().all(|message| message.id.starts_with("c-")) && second.len() == EACH as usize);
    drop(relay);
    let names = [format!("{}-second", deployment.name)];
    rabbitmq.delete(&names, &names).await;
}
