//! Optional consumer settings: JSON Schema, timestamp comparison, comparison history and guards.

use std::path::{Path, PathBuf};

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{run_command, set_up};
use crate::harness::config::{base_config, points_consumer};
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT};

/// Returns a config with one consumer. `keys` go into its table, and `tables` follow its statement.
fn config(deployment: &Deployment, keys: &str, tables: &str) -> String {
    let name = &deployment.name;
    let broker = Broker::RabbitMq.url();
    format!(
        "{}[destination.main]\ntype = \"rabbitmq\"\nurl = \"{broker}\"\nexchange = {{ name = \"{name}\" }}\n\n\
         [[destination.main.queue]]\nname = \"{name}-points\"\nbindings = [\"OrderPaid\"]\n\n\
         [[route]]\nevent_type = \"*\"\ndestination = \"main\"\n{}{tables}\n",
        base_config(&deployment.store_url()),
        points_consumer(&format!("{name}-points"), keys)
    )
}

const KEY: &str = "key = \"order:{order_id}:paid\"";

/// Writes [`config`], creates its tables and queue, and returns its path.
fn set_up_consumer(deployment: &Deployment, keys: &str, tables: &str) -> PathBuf {
    let config = deployment.write_file("declared.toml", &config(deployment, keys, tables));
    set_up(&config);
    config
}

fn consume(config: &Path) -> Child {
    // One test checks that even the debug log contains no values from a payload.
    Child::monitored("consume", config, DEBUG_LOG)
}

/// A retry cannot succeed, and would only delay other messages.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_schema_violation_is_dead_lettered_without_retries() {
    let deployment = Deployment::migrated().await;
    let rabbitmq = RabbitMqClient::open(deployment.broker).await;
    let schema = r#"{"type":"object","properties":{"amount":{"type":"integer","maximum":1000}}}"#;
    deployment.write_file("paid.schema.json", schema);
    let keys = format!("{KEY}\ncompare = [\"user_id\", \"amount\"]\nschema = \"paid.schema.json\"");
    let config = set_up_consumer(&deployment, &keys, "");
    let consumer = consume(&config);

    rabbitmq.send_paid(&deployment, "e-1", r#"{"orderId":1,"userId":7,"amount":1001}"#).await;
    rabbitmq.send_paid(&deployment, "e-2", r#"{"orderId":2,"userId":7,"amount":1000}"#).await;

    consumer.until_deliveries("applied", 1).await;
    consumer.until_deliveries("dead", 1).await;
    assert_eq!(
        deployment.first_value("SELECT CONCAT_WS('|', message_id, reason) FROM consign_dead_delivery").await,
        "e-1|payload field /amount does not fit the schema: maximum failed, rule \"/properties/amount/maximum\""
    );
    assert_eq!(deployment.points(7).await, 1000);
    // Skip the timestamp of each line, which may contain any digits.
    let log = consumer.log();
    let mut texts = log.lines().map(|line| line.trim_start_matches(|sign| "0123456789-:.T".contains(sign)));
    assert!(!texts.any(|text| text.contains("1001")), "{log}");
    let file = deployment.write_file("message.json", r#"{"orderId":3,"userId":7,"amount":1001}"#);
    let look = run_command(&["consume", "--dry-run", file.to_str().unwrap()], &config);
    assert!(look.code == 3 && look.stdout.contains("maximum failed"), "{}{}", look.stdout, look.stderr);
    drain(consumer).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn timestamps_are_compared_by_instant_at_the_column_precision() {
    let deployment = Deployment::migrated().await;
    let rabbitmq = RabbitMqClient::open(deployment.broker).await;
    let keys = format!(
        "{KEY}\ncompare = [\"paid_at\"]\nattempts_max = 1\nbind.paid_at = {{ pointer = \"/paidAt\", type = \"timestamp\" }}"
    );
    let config = set_up_consumer(&deployment, &keys, "");
    let consumer = consume(&config);
    let paid =
        |order: u32, at: &str| format!(r#"{{"orderId":{order},"userId":7,"amount":10,"paidAt":"{at}"}}"#);

    rabbitmq.send_paid(&deployment, "e-1", &paid(1, "2026-02-01T08:59:59.5+09:00")).await;
    consumer.until_deliveries("applied", 1).await;
    rabbitmq.send_paid(&deployment, "e-2", &paid(1, "2026-01-31T23:59:59.500000Z")).await;
    consumer.until_deliveries("duplicate", 1).await;
    rabbitmq.send_paid(&deployment, "e-3", &paid(1, "2026-01-31T23:59:59.500001Z")).await;
    consumer.until_deliveries("conflict", 1).await;
    assert_eq!(
        deployment.first_value("SELECT CAST(paid_at AS CHAR) FROM consumed_operation").await,
        "2026-01-31 23:59:59.500000"
    );
    drain(consumer).await;

    deployment.run("ALTER TABLE consumed_operation MODIFY paid_at DATETIME(3) NULL").await;
    let consumer = consume(&config);
    rabbitmq.send_paid(&deployment, "e-4", &paid(1, "2026-01-31T23:59:59.5Z")).await;
    consumer.until_deliveries("duplicate", 1).await;
    rabbitmq.send_paid(&deployment, "e-5", &paid(2, "2026-01-31T23:59:59.9876Z")).await;
    consumer.until_deliveries("applied", 1).await;
    rabbitmq.send_paid(&deployment, "e-6", &paid(2, "2026-01-31T23:59:59.9876543Z")).await;
    consumer.until_deliveries("duplicate", 2).await;
    let kept = "SELECT CAST(paid_at AS CHAR) FROM consumed_operation WHERE business_key = 'order:2:paid'";
    assert_eq!(deployment.first_value(kept).await, "2026-01-31 23:59:59.987");
    assert_eq!(deployment.points(7).await, 20);
    drain(consumer).await;
}

/// Adding a field to the comparison must not turn duplicates of older operations into conflicts.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn old_markers_are_compared_by_their_own_comparison_version() {
    let deployment = Deployment::migrated().await;
    let rabbitmq = RabbitMqClient::open(deployment.broker).await;
    let config = set_up_consumer(&deployment, &format!("{KEY}\ncompare = [\"user_id\"]"), "");
    let paid = |order: u32, user: u32, amount: u32| {
        format!(r#"{{"orderId":{order},"userId":{user},"amount":{amount}}}"#)
    };
    let consumer = consume(&config);
    rabbitmq.send_paid(&deployment, "e-1", &paid(1, 7, 10)).await;
    consumer.until_deliveries("applied", 1).await;
    drain(consumer).await;

    let grown = "compare = [\"user_id\", \"amount\"]\ncompare_version = 2\n\
                 compare_history = [{ version = 1, compare = [\"user_id\"] }]";
    let config = set_up_consumer(&deployment, &format!("{KEY}\n{grown}"), "");
    let consumer = consume(&config);
    rabbitmq.send_paid(&deployment, "e-2", &paid(1, 7, 99)).await;
    consumer.until_deliveries("duplicate", 1).await;
    rabbitmq.send_paid(&deployment, "e-3", &paid(1, 8, 10)).await;
    consumer.until_deliveries("conflict", 1).await;
    rabbitmq.send_paid(&deployment, "e-4", &paid(2, 7, 10)).await;
    consumer.until_deliveries("applied", 1).await;
    rabbitmq.send_paid(&deployment, "e-5", &paid(2, 7, 99)).await;
    consumer.until_deliveries("conflict", 2).await;
    assert_eq!(deployment.points(7).await, 20);
    let versions =
        "SELECT GROUP_CONCAT(IFNULL(comparison_version, 1) ORDER BY business_key) FROM consumed_operation";
    assert_eq!(deployment.first_value(versions).await, "1,2");
    drain(consumer).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_guard_skips_old_versions_and_rejects_forbidden_states() {
    let deployment = Deployment::migrated().await;
    let rabbitmq = RabbitMqClient::open(deployment.broker).await;
    let keys = "key = \"order:{order_id}:{state}\"\ncompare = []\nattempts_max = 1\n\
                bind.state = { pointer = \"/state\", type = \"string\" }";
    let guard = "[consumer.guard]\nrule = \"transition\"\naggregate = \"order:{order_id}\"\nstate = \"state\"\n\
                 allowed = [\"->NEW\", \"NEW->PAID\", \"NEW->CANCELLED\"]";
    let config = set_up_consumer(&deployment, keys, guard);
    let consumer = consume(&config);
    let moved = |state: &str| format!(r#"{{"orderId":1,"userId":7,"amount":1,"state":"{state}"}}"#);

    rabbitmq.send_paid(&deployment, "e-1", &moved("NEW")).await;
    consumer.until_deliveries("applied", 1).await;
    rabbitmq.send_paid(&deployment, "e-2", &moved("PAID")).await;
    consumer.until_deliveries("applied", 2).await;
    rabbitmq.send_paid(&deployment, "e-3", &moved("CANCELLED")).await;
    // The line is logged again at attempts 4, 8 and so on.
    consumer.until_lines(WAIT_LIMIT, &["is not dead-lettered until another", "attempt=2 "], 1).await;
    let other = r#"{"orderId":2,"userId":7,"amount":1,"state":"NEW"}"#;
    rabbitmq.send_paid(&deployment, "e-4", other).await;
    consumer.until_deliveries("dead", 1).await;

    assert_eq!(deployment.points(7).await, 3);
    assert_eq!(
        deployment.first_value("SELECT CONCAT_WS('|', consumer_name, aggregate, state) FROM consign_progress WHERE aggregate = 'order:1'")
            .await,
        "points-award|order:1|PAID"
    );
    let reason = deployment.first_value("SELECT reason FROM consign_dead_delivery").await;
    assert!(reason.contains("order:1 cannot go from \"PAID\" to \"CANCELLED\""), "{reason}");
    drain(consumer).await;
}
