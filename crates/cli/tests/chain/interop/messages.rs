//! Messages from other producers, and their results in `consume --dry-run`.

use serde_json::Value;

use crate::harness::command::{run_command, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::interop::producer;

const TABLES: &str = "
CREATE TABLE consumed_operation (consumer_name VARCHAR(64) NOT NULL, business_key VARCHAR(128) NOT NULL,
    event_id VARCHAR(64) NOT NULL, paid_at DATETIME(6) NULL, PRIMARY KEY (consumer_name, business_key))
    ENGINE = InnoDB COLLATE = utf8mb4_0900_bin;
CREATE TABLE balance (customer BIGINT NOT NULL PRIMARY KEY, amount INT NOT NULL, orders INT NOT NULL) ENGINE = InnoDB";

/// Sets up a consumer that keeps each customer's balance in existing tables.
async fn deploy() -> Deployment {
    let deployment = Deployment::unmigrated().await;
    deployment.run(&format!("DROP TABLE IF EXISTS consumed_operation; {TABLES}")).await;
    let name = &deployment.name;
    let broker = Broker::RabbitMq4.url();
    let text = format!(
        "{}[destination.main]\ntype = \"rabbitmq\"\nurl = \"{broker}\"\n\n\
         [[destination.main.queue]]\nname = \"{name}\"\ndelivery_limit = -1\n\n\
         [[consumer]]\nname = \"balance\"\nsource = \"main\"\nqueue = \"{name}\"\nkey = \"order:{{order}}\"\n\
         compare = [\"paid_at\"]\n\
         bind.order = {{ pointer = \"/orderId\", type = \"integer\" }}\n\
         bind.customer = {{ pointer = \"/customer\", type = \"integer\" }}\n\
         bind.amount = {{ pointer = \"/amount\", type = \"integer\" }}\n\
         bind.paid_at = {{ pointer = \"/paidAt\", type = \"timestamp\" }}\n\
         bind.op = {{ pointer = \"/op\", type = \"string\", required = false, skip = [\"d\"] }}\n\n\
         [[consumer.statement]]\nsql = \"INSERT INTO balance VALUES (:customer, :amount, 1) \
         ON DUPLICATE KEY UPDATE amount = amount + VALUES(amount), orders = orders + 1\"\n",
        base_config(&deployment.store_url())
    );
    deployment.write_config(&text);
    set_up(&deployment.config);
    run_command(&["consume", "--check"], &deployment.config).assert_success();
    deployment
}

/// Publishes a message without a message id, as Spring and PHP clients do.
async fn send(deployment: &Deployment, body: &[u8]) {
    producer::publish(&Broker::RabbitMq4.url(), &deployment.name, "application/json", body).await;
}

fn dry_run(deployment: &Deployment, body: &[u8]) -> Value {
    let file = deployment.folder.path().join("message");
    std::fs::write(&file, body).unwrap();
    let looked = run_command(&["consume", "--json", "--dry-run", file.to_str().unwrap()], &deployment.config);
    serde_json::from_str(&looked.stdout).unwrap_or_else(|_| panic!("{}{}", looked.stdout, looked.stderr))
}

fn paid(order: u32, at: &str) -> Vec<u8> {
    format!(r#"{{"orderId":{order},"customer":7,"amount":10,"paidAt":"{at}"}}"#).into_bytes()
}

/// Covers these reported cases:
/// - Timestamps with 7 or 9 fractional digits: OpenHFT/Chronicle-Wire#1211, ChargeTimeEU/Java-OCA-OCPP#368.
/// - No message id: Particular/docs.particular.net#4132, vyuldashev/laravel-queue-rabbitmq#520.
/// - A byte-order mark: rabbitmq/rabbitmq-server#13748, Particular/NServiceBus#3050.
/// - An upsert that MySQL counts as two rows.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn ordinary_messages_of_other_producers_are_applied_once_each() {
    let deployment = deploy().await;
    let marked = |body: Vec<u8>| [&b"\xef\xbb\xbf"[..], &body].concat();
    let messages = [
        paid(1, "2026-11-30T08:15:30.1234567Z"),
        paid(2, "2026-11-30T08:15:30.123456789+01:00"),
        paid(3, "2026-11-30T08:15:30+0000"),
        paid(4, "2026-11-30T08:15Z"),
        marked(paid(5, "2026-11-30T08:15:30Z")),
    ];
    for message in &messages {
        assert_eq!(
            dry_run(&deployment, message)["result"],
            "applied",
            "{}",
            String::from_utf8_lossy(message)
        );
    }
    let mut consumer = Child::monitored("consume", &deployment.config, &[]);
    for message in &messages {
        send(&deployment, message).await;
    }
    deployment.until(WAIT_LIMIT, "SELECT SUM(orders) FROM balance", 5).await;

    // The same events, with timestamps of a different precision.
    let copies = [
        paid(1, "2026-11-30T08:15:30.123456Z"),
        paid(1, "2026-11-30T08:15:30.123456789Z"),
        paid(2, "2026-11-30 07:15:30.123456+00"),
        marked(paid(3, "2026-11-30T08:15:30.000Z")),
    ];
    for copy in &copies {
        assert_eq!(dry_run(&deployment, copy)["result"], "duplicate", "{}", String::from_utf8_lossy(copy));
        send(&deployment, copy).await;
    }

    consumer.until_deliveries("duplicate", copies.len()).await;
    assert_eq!(deployment.number("SELECT amount FROM balance").await, 50);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_conflict").await, 0);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_dead_delivery").await, 0);
    consumer.drain(WAIT_LIMIT).await;
}

/// rabbitmq/rabbitmq-amqp-dotnet-client#115, Workable/rabbit-queue#75.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn unreadable_messages_are_dead_lettered_with_a_specific_reason() {
    let deployment = deploy().await;
    let plain = paid(1, "2026-11-30T08:15Z");
    let section = [&b"\x00Sw\xa1"[..], &[u8::try_from(plain.len()).unwrap()], &plain].concat();
    let wide: Vec<u8> = "{}".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let cases = [
        (serde_json::to_vec(std::str::from_utf8(&plain).unwrap()).unwrap(), "JSON inside a string"),
        (section, "not UTF-8"),
        (wide, "not valid JSON at byte 1"),
        (b"\x1f\x8b\x08".to_vec(), "not UTF-8"),
        (Vec::new(), "the text is empty"),
        (paid(1, "2026-11-30T08:15:30"), "a time without an offset"),
        (paid(1, "2026-11-30"), "a date without a time of day"),
    ];
    let mut consumer = Child::monitored("consume", &deployment.config, &[]);

    for (number, (body, name)) in (1..).zip(&cases) {
        let looked = dry_run(&deployment, body);
        assert_eq!(looked["result"], "refused", "{looked}");
        assert!(looked["reason"].as_str().unwrap().contains(name), "{looked}");
        send(&deployment, body).await;
        let held = "SELECT COUNT(*) FROM consign_parked_delivery WHERE reason = 'HELD'";
        deployment.until(WAIT_LIMIT, held, 1).await;
        send(&deployment, &paid(number + 9, "2026-11-30T08:15Z")).await;
        let last = "SELECT reason FROM consign_dead_delivery ORDER BY id DESC LIMIT 1";
        deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_dead_delivery", number).await;
        assert_eq!(deployment.first_value(last).await, looked["reason"].as_str().unwrap());
    }

    consumer.drain(WAIT_LIMIT).await;
}

/// debezium/debezium-server#13, apache/flink-cdc#1177. The consumer skips delete events.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_skipped_message_is_not_dead_lettered() {
    const DELETED: &[u8] = br#"{"orderId":1,"op":"d","after":null}"#;
    let deployment = deploy().await;
    assert_eq!(dry_run(&deployment, DELETED)["result"], "skipped");
    let mut consumer = Child::monitored("consume", &deployment.config, &[]);

    send(&deployment, DELETED).await;
    send(&deployment, &paid(2, "2026-11-30T08:15Z")).await;

    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 2).await;
    assert_eq!(deployment.number("SELECT SUM(orders) FROM balance").await, 1);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_dead_delivery").await, 0);
    consumer.drain(WAIT_LIMIT).await;
}

/// MySQL counts an updated row of an upsert twice, so the count of a multi-row upsert is ambiguous.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn an_ambiguous_row_count_is_reported_until_expect_rows_is_a_lower_bound() {
    let deployment = deploy().await;
    let text = std::fs::read_to_string(&deployment.config).unwrap();
    let several = text.replace("VALUES (:customer, :amount, 1) ", "SELECT :customer, :amount, 1 FROM DUAL ");
    assert_ne!(text, several);
    let check = |text: &str| {
        let checked = run_command(&["consume", "--check"], &deployment.write_file("several.toml", text));
        assert_eq!(checked.code, 0, "{}{}", checked.stdout, checked.stderr);
        checked.stdout
    };

    let found = check(&several);

    assert_contains(&found, &["[statement-row-count]", "write expect_rows = \">=1\""]);
    let mended = check(&format!("{several}expect_rows = \">=1\"\n"));
    assert!(!mended.contains("statement-row-count"), "{mended}");
}
