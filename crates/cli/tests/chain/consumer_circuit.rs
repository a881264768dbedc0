//! When all of its deliveries fail, a consumer pauses and dead-letters none of them.

use serde_json::Value;

use crate::harness::command::run_command;
use crate::harness::config::base_config;
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT};

const ORDERS: i64 = 300;
const DEAD: &str = "SELECT COUNT(*) FROM consign_dead_delivery";
const MESSAGES: &str = "SELECT COUNT(*) FROM sms_message";
const PARKED: &str = "SELECT COUNT(*) FROM consign_parked_delivery";
/// Age of the oldest parked delivery in seconds. Without the pause, it would be dead-lettered after 3 s.
const WAITED: &str = "SELECT MAX(TIMESTAMPDIFF(SECOND, parked_at, NOW(6))) FROM consign_parked_delivery";

/// Sets up [`sms_config`]. Also returns a client for the queue.
async fn deploy(key: &str, statement: &str) -> (Deployment, RabbitMqClient) {
    let deployment = Deployment::migrated().await;
    deployment.write_config(&sms_config(&deployment, key, statement));
    run_command(&["topology", "apply"], &deployment.config).assert_success();
    (deployment, RabbitMqClient::open(Broker::RabbitMq).await)
}

/// Returns a consumer that inserts one row per order. The table has no unique key that could hide a duplicate.
fn sms_config(deployment: &Deployment, key: &str, statement: &str) -> String {
    let name = &deployment.name;
    let broker = Broker::RabbitMq.url();
    format!(
        "{}[destination.main]\ntype = \"rabbitmq\"\nurl = \"{broker}\"\nexchange = {{ name = \"{name}\" }}\n\n\
         [[destination.main.queue]]\nname = \"{name}\"\ntype = \"quorum\"\nbindings = [\"OrderPaid\"]\n\n\
         [[route]]\nevent_type = \"*\"\ndestination = \"main\"\n\n\
         [[consumer]]\nname = \"sms\"\nsource = \"main\"\nqueue = \"{name}\"\nkey = \"order:{{order}}\"\n\
         compare = [\"user_id\"]\nattempts_max = 2\nprefetch = 40\n\
         bind.order = {{ pointer = \"/{key}\", type = \"integer\" }}\n\
         bind.user_id = {{ pointer = \"/userId\", type = \"integer\" }}\n\
         [[consumer.statement]]\nsql = \"{statement}\"\n",
        base_config(&deployment.store_url())
    )
}

fn start_consumer(deployment: &Deployment) -> Child {
    Child::start("consume", &deployment.config, &[("CONSIGN_LOG", "info,sqlx=off")])
}

async fn send_order(deployment: &Deployment, rabbitmq: &RabbitMqClient, key: &str, order: i64, user: i64) {
    let body = format!("{{\"{key}\":{order},\"userId\":{user}}}");
    rabbitmq.send(&deployment.name, &format!("e-{order}"), "OrderPaid", &body).await;
}

async fn send_all_orders(deployment: &Deployment, rabbitmq: &RabbitMqClient, key: &str) {
    let body = |order| format!("{{\"{key}\":{order},\"userId\":{}}}", 1000 + order);
    let orders = (1..=ORDERS).map(|order| (format!("e-{order}"), body(order)));
    rabbitmq.send_all(&deployment.name, "OrderPaid", orders).await;
}

/// Runs two failing consumers and restarts one of them. No delivery may be dead-lettered meanwhile.
async fn run_failing_consumers(deployment: &Deployment) -> [Child; 2] {
    let mut consumers = [start_consumer(deployment), start_consumer(deployment)];
    // Wait until both consumers have used up their attempts.
    deployment.until_at_least(WAIT_LIMIT, WAITED, 5).await;
    consumers[0].drain(WAIT_LIMIT).await;
    consumers[0] = start_consumer(deployment);
    // Wait until the restarted consumer has used up its attempts.
    deployment.until_at_least(WAIT_LIMIT, WAITED, 12).await;
    assert_eq!(deployment.number(DEAD).await, 0);
    consumers
}

async fn assert_all_applied(deployment: &Deployment) {
    deployment.until_at_least(WAIT_LIMIT, MESSAGES, ORDERS).await;
    deployment.until(WAIT_LIMIT, PARKED, 0).await;
    let orders = "SELECT COUNT(DISTINCT order_id) FROM sms_message";
    let found = [MESSAGES, orders, DEAD].map(|query| deployment.number(query));
    assert_eq!(futures_util::future::join_all(found).await, [ORDERS, ORDERS, 0]);
}

fn held_deliveries(deployment: &Deployment) -> Value {
    let status = run_command(&["status", "--json"], &deployment.config).json();
    status["inbox"]["held_deliveries"].clone()
}

const INSERT: &str =
    "INSERT INTO sms_message (order_id, user_id, event_type) VALUES (:order, :user_id, :event_type)";

/// The consumer is deployed before its schema migration.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn deliveries_wait_for_a_missing_column() {
    let statement = "INSERT INTO sms_message (order_id, user_id, event_type, sender) VALUES (:order, :user_id, :event_type, 'shop')";
    let (deployment, rabbitmq) = deploy("orderId", statement).await;
    send_all_orders(&deployment, &rabbitmq, "orderId").await;

    let consumers = run_failing_consumers(&deployment).await;
    consumers[1].until_logged(WAIT_LIMIT, "circuit opened because messages").await;
    let held = held_deliveries(&deployment);
    let doctor = run_command(&["doctor"], &deployment.config);
    deployment.run("ALTER TABLE sms_message ADD COLUMN sender VARCHAR(16) NULL").await;
    assert_all_applied(&deployment).await;

    assert_eq!(held[0]["consumer"], "sms", "{held}");
    assert!(held[0]["reason"].as_str().is_some_and(|reason| reason.contains("sender")), "{held}");
    assert!(doctor.stdout.contains("deliveries-held") && doctor.code == 1, "{}", doctor.stdout);
    assert_eq!(held_deliveries(&deployment).as_array().map(Vec::len), Some(0));
    assert!(!run_command(&["doctor"], &deployment.config).stdout.contains("deliveries-held"));
}

/// The statement succeeds but changes no row, because a data migration has not run yet.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn deliveries_wait_for_missing_business_rows() {
    let statement = "INSERT INTO sms_message (order_id, user_id, event_type) SELECT :order, user_id, :event_type FROM points_account WHERE user_id = :user_id";
    let (deployment, rabbitmq) = deploy("orderId", statement).await;
    send_all_orders(&deployment, &rabbitmq, "orderId").await;

    let _consumers = run_failing_consumers(&deployment).await;
    let accounts = "INSERT INTO points_account (user_id, points) WITH RECURSIVE number (n) AS \
                    (SELECT 1 UNION ALL SELECT n + 1 FROM number WHERE n < 300) SELECT 1000 + n, 0 FROM number";
    deployment.run(accounts).await;

    assert_all_applied(&deployment).await;
}

/// A new release of the producer changes the format of every payload.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_payload_of_a_new_release_waits_for_the_config_that_reads_it() {
    let (deployment, rabbitmq) = deploy("orderId", INSERT).await;
    send_all_orders(&deployment, &rabbitmq, "order_number").await;

    let consumers = run_failing_consumers(&deployment).await;
    for mut consumer in consumers {
        consumer.drain(WAIT_LIMIT).await;
    }
    deployment.write_config(&sms_config(&deployment, "order_number", INSERT));
    let _consumer = start_consumer(&deployment);

    assert_all_applied(&deployment).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn one_bad_delivery_among_good_ones_is_dead_lettered() {
    let (deployment, rabbitmq) = deploy("orderId", INSERT).await;
    deployment.run("ALTER TABLE sms_message ADD CONSTRAINT known CHECK (user_id <> 13)").await;
    let _consumer = start_consumer(&deployment);
    for order in 1..=20 {
        send_order(&deployment, &rabbitmq, "orderId", order, if order == 13 { 13 } else { 7 }).await;
    }

    deployment.until_at_least(WAIT_LIMIT, DEAD, 1).await;
    deployment.until_at_least(WAIT_LIMIT, MESSAGES, 19).await;

    let attempts = "SELECT attempts FROM consign_dead_delivery WHERE business_key = 'order:13'";
    assert_eq!((deployment.number(attempts).await, deployment.number(DEAD).await), (2, 1));
    deployment.until(WAIT_LIMIT, PARKED, 0).await;
}

/// Without other traffic, the consumer cannot distinguish a poison message from a systemic failure.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_bad_delivery_on_a_quiet_queue_waits_until_another_one_was_applied() {
    let (deployment, rabbitmq) = deploy("orderId", INSERT).await;
    deployment.run("ALTER TABLE sms_message ADD CONSTRAINT known CHECK (user_id <> 13)").await;
    let _consumer = start_consumer(&deployment);
    send_order(&deployment, &rabbitmq, "orderId", 1, 13).await;
    // Wait until the delivery has used up its attempts.
    deployment.until_at_least(WAIT_LIMIT, WAITED, 12).await;

    let held = held_deliveries(&deployment);
    let doctor = run_command(&["doctor"], &deployment.config);
    assert_eq!((deployment.number(DEAD).await, &held[0]["deliveries"]), (0, &1.into()), "{held}");
    assert!(doctor.stdout.contains("delivery-held"), "{}", doctor.stdout);
    send_order(&deployment, &rabbitmq, "orderId", 2, 7).await;

    deployment.until_at_least(WAIT_LIMIT, DEAD, 1).await;
    // The parked row is deleted only after its dead letter was stored.
    deployment.until(WAIT_LIMIT, PARKED, 0).await;
    assert_eq!(deployment.number(MESSAGES).await, 1);
    assert!(!run_command(&["doctor"], &deployment.config).stdout.contains("delivery-held"));
}

/// Two releases read the queue, and the old one does not know the new comparison version.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_marker_of_a_newer_release_is_left_to_that_release_and_stops_nothing() {
    let (deployment, rabbitmq) = deploy("orderId", INSERT).await;
    let grown = "compare = [\"user_id\"]\ncompare_version = 2\ncompare_history = [{ version = 1, compare = [\"user_id\"] }]";
    let newer = sms_config(&deployment, "orderId", INSERT).replace("compare = [\"user_id\"]", grown);
    let newer = deployment.write_file("newer.toml", &newer);
    let start = || Child::start("consume", &newer, &[]);
    let mut new = start();
    for order in 1..=5 {
        send_order(&deployment, &rabbitmq, "orderId", order, 7).await;
    }
    // Wait until the new release applies its orders.
    deployment.until_at_least(WAIT_LIMIT, MESSAGES, 5).await;
    new.drain(WAIT_LIMIT).await;

    let _old = start_consumer(&deployment);
    for order in 1..=8 {
        send_order(&deployment, &rabbitmq, "orderId", order, 7).await;
    }
    // Wait until the old release applies the new orders.
    deployment.until_at_least(WAIT_LIMIT, MESSAGES, 8).await;
    // Wait until the old release parks the duplicates.
    deployment.until_at_least(WAIT_LIMIT, PARKED, 5).await;
    let _new = start();

    deployment.until(WAIT_LIMIT, PARKED, 0).await;
    let conflicts = "SELECT COUNT(*) FROM consign_conflict";
    let found = [MESSAGES, DEAD, conflicts].map(|query| deployment.number(query));
    assert_eq!(futures_util::future::join_all(found).await, [8, 0, 0]);
}
