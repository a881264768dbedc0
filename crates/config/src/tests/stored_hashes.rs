//! The hashes that continuous verification stores. If one changes, an upgrade restarts the verification, which then
//! drops its waiting events. The expected values are those of data format 9, and must never be edited.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::*;

const SHOP: &str = r#"store.url = "postgres://app@db.example/shop"
inbox.unhandled_seconds = 5
outbox = [{ name = "orders" }, { name = "refunds", table = "refund_event" }]
route = [
    { event_type = "Order*", destination = "bus", key = "order.{event_type}", retry.attempts_max = 9 },
    { event_type = "Stock*", destination = "rocket", key = "stock" },
    { event_type = "Refund*", destination = "pay" },
    { event_type = "*", destination = "local", subscribers = "optional" },
]

[destination.bus]
type = "rabbitmq"
url = "amqp://mq.example/%2f"
exchange = { name = "shop", declared_elsewhere = true }
other_exchange = [{ name = "legacy", type = "fanout" }]
queue = [
    { name = "billing", bindings = ["order.#", { exchange = "legacy", key = "paid" }], single_active_consumer = true },
    { name = "audit", declared_elsewhere = true },
]

[destination.rocket]
type = "rocketmq"
url = "rocketmq://proxy.example"
message_ids = "rocketmq"
topic = [{ name = "stock" }]
group = [{ name = "warehouse", topic = "stock", tags = ["StockLow"] }]

[destination.local]
type = "embedded"
path = "queues.db"
queue = [{ name = "mail", bindings = ["UserJoined"] }]

[destination.pay]
type = "http"
url = "https://pay.example/refunds"
duplicates = "harmless"

[[consumer]]
name = "billing"
source = "bus"
queue = "billing"
events = ["OrderPaid"]
key = "order:{order_id}"
bind.order_id = { pointer = "/orderId", type = "integer" }
compare = []
statements = "none"

[[consumer]]
name = "warehouse"
source = "rocket"
group = "warehouse"
external = true
applied = { table = "stock_change", key = "{event_id}" }

[[consumer]]
name = "mail"
source = "local"
queue = "mail"
push_to = "https://mail.example/events"
"#;

fn bindings_digest(config: &Config, destination: &str, queue: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    config.written.hash_bindings(destination, queue, &mut hasher);
    hasher.finish()
}

#[test]
fn the_hashes_of_routes_bindings_and_records_do_not_change() {
    let config = read(SHOP).unwrap();
    let mut records = DefaultHasher::new();
    config.applied("warehouse").hash(&mut records);

    assert_eq!(routing_digest([&config]), 0x296e_2f97_4b9e_0bfb);
    assert_eq!(bindings_digest(&config, "bus", "billing"), 0xc3d7_38b5_a505_99f8);
    assert_eq!(bindings_digest(&config, "bus", "audit"), 0x9f1f_fa53_2ef2_b637);
    assert_eq!(bindings_digest(&config, "local", "mail"), 0xb102_9a19_964c_15f9);
    assert_eq!(bindings_digest(&config, "rocket", "warehouse"), 0x5f08_b101_b24e_29eb);
    assert_eq!(records.finish(), 0x7600_aa92_79f9_3943);
}

#[cfg(all(feature = "aws", feature = "kafka"))]
#[test]
fn the_hashes_for_kafka_and_sns_do_not_change() {
    const CLOUD: &str = r#"store.url = "mysql://app@db.example/shop"
route = [
    { event_type = "Order*", destination = "log", key = "orders" },
    { event_type = "*", destination = "fanout", key = "users" },
]

[destination.log]
type = "kafka"
url = "kafka://one.example"
topic = [{ name = "orders", partitions = 12 }]
group = [{ name = "points", topic = "orders" }]

[destination.fanout]
type = "sns"
url = "sns://eu-west-1/123456789012"
topic = [{ name = "users" }]
queue = [{ name = "mail", topics = ["users"] }]
"#;
    let config = read(CLOUD).unwrap();

    assert_eq!(routing_digest([&config]), 0xc738_c4fa_0b85_c268);
    assert_eq!(bindings_digest(&config, "fanout", "mail"), 0x0d45_247e_bba0_7c32);
    assert_eq!(bindings_digest(&config, "log", "points"), 0x3061_e290_a87a_27ac);
}

/// Rust does not promise this value. Another one would restart every verification, and move RocketMQ's message
/// groups to other brokers. If this test fails, give those users of `DefaultHasher` a `SipHasher13` with zero keys.
#[test]
fn the_standard_hasher_does_not_change() {
    let mut hasher = DefaultHasher::new();
    ("order", true).hash(&mut hasher);

    assert_eq!(hasher.finish(), 0x1a55_f135_e2ab_71c6);
}
