//! Messages from other producers, and their results in `consume --dry-run`.

use std::path::PathBuf;

use serde_json::Value;

use crate::harness::{Broker, Child, World, assert_contains, url};
use crate::interop::producer;
use crate::post::{SOON, beginning, cell, must, run, set_up, write};

const TABLES: &str = "
CREATE TABLE consumed_operation (consumer_name VARCHAR(64) NOT NULL, business_key VARCHAR(128) NOT NULL,
    event_id VARCHAR(64) NOT NULL, paid_at DATETIME(6) NULL, PRIMARY KEY (consumer_name, business_key))
    ENGINE = InnoDB COLLATE = utf8mb4_0900_bin;
CREATE TABLE balance (customer BIGINT NOT NULL PRIMARY KEY, amount INT NOT NULL, orders INT NOT NULL) ENGINE = InnoDB";

/// A consumer that keeps each customer's balance in existing tables.
struct Story {
    world: World,
    config: PathBuf,
}

impl Story {
    async fn new() -> Self {
        let world = World::unmigrated().await;
        world.run(&format!("DROP TABLE IF EXISTS consumed_operation; {TABLES}")).await;
        let (name, broker) = (&world.name, url(Broker::RabbitMq4));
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
            beginning(&world.store_url())
        );
        let config = write(&world, "strangers.toml", &text);
        set_up(&config);
        must(&["consume", "--check"], &config);
        Self { world, config }
    }

    fn start(&self) -> Child {
        Child::monitored("consume", &self.config, &[])
    }

    /// Publishes a message without a message id, as Spring and PHP clients do.
    async fn send(&self, body: &[u8]) {
        producer::publish(&url(Broker::RabbitMq4), &self.world.name, "application/json", body).await;
    }

    fn dry_run(&self, body: &[u8]) -> Value {
        let file = self.world.folder.path().join("message");
        std::fs::write(&file, body).unwrap();
        let looked = run(&["consume", "--json", "--dry-run", file.to_str().unwrap()], &self.config);
        serde_json::from_str(&looked.stdout).unwrap_or_else(|_| panic!("{}{}", looked.stdout, looked.stderr))
    }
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
    let story = Story::new().await;
    let marked = |body: Vec<u8>| [&b"\xef\xbb\xbf"[..], &body].concat();
    let messages = [
        paid(1, "2026-11-30T08:15:30.1234567Z"),
        paid(2, "2026-11-30T08:15:30.123456789+01:00"),
        paid(3, "2026-11-30T08:15:30+0000"),
        paid(4, "2026-11-30T08:15Z"),
        marked(paid(5, "2026-11-30T08:15:30Z")),
    ];
    for message in &messages {
        assert_eq!(story.dry_run(message)["result"], "applied", "{}", String::from_utf8_lossy(message));
    }
    let mut consumer = story.start();
    for message in &messages {
        story.send(message).await;
    }
    story.world.until(SOON, "SELECT SUM(orders) FROM balance", 5).await;

    // The same events, with timestamps of a different precision.
    let copies = [
        paid(1, "2026-11-30T08:15:30.123456Z"),
        paid(1, "2026-11-30T08:15:30.123456789Z"),
        paid(2, "2026-11-30 07:15:30.123456+00"),
        marked(paid(3, "2026-11-30T08:15:30.000Z")),
    ];
    for copy in &copies {
        assert_eq!(story.dry_run(copy)["result"], "duplicate", "{}", String::from_utf8_lossy(copy));
        story.send(copy).await;
    }

    consumer.until_deliveries("duplicate", copies.len()).await;
    assert_eq!(story.world.number("SELECT amount FROM balance").await, 50);
    assert_eq!(story.world.number("SELECT COUNT(*) FROM consign_conflict").await, 0);
    assert_eq!(story.world.number("SELECT COUNT(*) FROM consign_dead_delivery").await, 0);
    consumer.drain(SOON).await;
}

/// rabbitmq/rabbitmq-amqp-dotnet-client#115, Workable/rabbit-queue#75.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn unreadable_messages_are_dead_lettered_with_a_specific_reason() {
    let story = Story::new().await;
    let plain = paid(1, "2026-11-30T08:15Z");
    let section = [&b"\x00Sw\xa1"[..], &[u8::try_from(plain.len()).unwrap()], &plain].concat();
    let wide: Vec<u8> = "{}".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let cases = [
        (serde_json::to_vec(std::str::from_utf8(&plain).unwrap()).unwrap(), "JSON inside a string"),
        (section, "an AMQP 1.0 value section"),
        (wide, "UTF-16"),
        (b"\x1f\x8b\x08".to_vec(), "gzip"),
        (Vec::new(), "the text is empty"),
        (paid(1, "2026-11-30T08:15:30"), "a time without an offset"),
        (paid(1, "2026-11-30"), "a date without a time of day"),
    ];
    let mut consumer = story.start();

    for (number, (body, name)) in (1..).zip(&cases) {
        let looked = story.dry_run(body);
        assert_eq!(looked["result"], "refused", "{looked}");
        assert!(looked["reason"].as_str().unwrap().contains(name), "{looked}");
        story.send(body).await;
        let held = "SELECT COUNT(*) FROM consign_parked_delivery WHERE reason = 'HELD'";
        story.world.until(SOON, held, 1).await;
        story.send(&paid(number + 9, "2026-11-30T08:15Z")).await;
        let last = "SELECT reason FROM consign_dead_delivery ORDER BY id DESC LIMIT 1";
        story.world.until(SOON, "SELECT COUNT(*) FROM consign_dead_delivery", number).await;
        assert_eq!(cell(&story.world, last).await, looked["reason"].as_str().unwrap());
    }

    consumer.drain(SOON).await;
}

/// debezium/debezium-server#13, apache/flink-cdc#1177. The consumer skips delete events.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_skipped_message_is_not_dead_lettered() {
    const DELETED: &[u8] = br#"{"orderId":1,"op":"d","after":null}"#;
    let story = Story::new().await;
    assert_eq!(story.dry_run(DELETED)["result"], "skipped");
    let mut consumer = story.start();

    story.send(DELETED).await;
    story.send(&paid(2, "2026-11-30T08:15Z")).await;

    story.world.until(SOON, "SELECT COUNT(*) FROM consumed_operation", 2).await;
    assert_eq!(story.world.number("SELECT SUM(orders) FROM balance").await, 1);
    assert_eq!(story.world.number("SELECT COUNT(*) FROM consign_dead_delivery").await, 0);
    consumer.drain(SOON).await;
}

/// MySQL counts an updated row of an upsert twice, so the count of a multi-row upsert is ambiguous.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_ambiguous_row_count_is_reported_until_expect_rows_is_a_lower_bound() {
    let story = Story::new().await;
    let text = std::fs::read_to_string(&story.config).unwrap();
    let several = text.replace("VALUES (:customer, :amount, 1) ", "SELECT :customer, :amount, 1 FROM DUAL ");
    assert_ne!(text, several);
    let check = |text: &str| {
        let checked = run(&["consume", "--check"], &write(&story.world, "several.toml", text));
        assert_eq!(checked.code, 0, "{}{}", checked.stdout, checked.stderr);
        checked.stdout
    };

    let found = check(&several);

    assert_contains(&found, &["[statement-row-count]", "write expect_rows = \">=1\""]);
    let mended = check(&format!("{several}expect_rows = \">=1\"\n"));
    assert!(!mended.contains("statement-row-count"), "{mended}");
}
