//! When all of its deliveries fail, a consumer pauses and dead-letters none of them.

use std::path::PathBuf;

use serde_json::Value;

use crate::commands::json;
use crate::harness::{Broker, Child, World, url};
use crate::post::{Post, SOON, beginning, must, run, write};

const ORDERS: i64 = 300;
const DEAD: &str = "SELECT COUNT(*) FROM consign_dead_delivery";
const MESSAGES: &str = "SELECT COUNT(*) FROM sms_message";
const PARKED: &str = "SELECT COUNT(*) FROM consign_parked_delivery";
/// Age of the oldest parked delivery in seconds. Without the pause, it would be dead-lettered after 3 s.
const WAITED: &str = "SELECT MAX(TIMESTAMPDIFF(SECOND, parked_at, NOW(6))) FROM consign_parked_delivery";

/// A consumer that inserts one row per order. The table has no unique key that could hide a duplicate.
struct Shop {
    world: World,
    config: PathBuf,
    post: Post,
}

impl Shop {
    async fn new(key: &str, statement: &str) -> Self {
        let world = World::migrated().await;
        let config = write(&world, "shop.toml", &Self::text(&world, key, statement));
        must(&["topology", "apply"], &config);
        Self { world, config, post: Post::open(Broker::RabbitMq).await }
    }

    fn text(world: &World, key: &str, statement: &str) -> String {
        let (name, broker) = (&world.name, url(Broker::RabbitMq));
        format!(
            "{}[destination.main]\ntype = \"rabbitmq\"\nurl = \"{broker}\"\nexchange = {{ name = \"{name}\" }}\n\n\
             [[destination.main.queue]]\nname = \"{name}\"\ntype = \"quorum\"\nbindings = [\"OrderPaid\"]\n\n\
             [[route]]\nevent_type = \"*\"\ndestination = \"main\"\n\n\
             [[consumer]]\nname = \"sms\"\nsource = \"main\"\nqueue = \"{name}\"\nkey = \"order:{{order}}\"\n\
             compare = [\"user_id\"]\nattempts_max = 2\nbind.order = {{ pointer = \"/{key}\", type = \"integer\" }}\n\
             bind.user_id = {{ pointer = \"/userId\", type = \"integer\" }}\n\
             [[consumer.statement]]\nsql = \"{statement}\"\n",
            beginning(&world.store_url())
        )
    }

    fn consume(&self) -> Child {
        Child::start("consume", &self.config, &[("CONSIGN_LOG", "info,sqlx=off")])
    }

    async fn order(&self, key: &str, order: i64, user: i64) {
        let body = format!("{{\"{key}\":{order},\"userId\":{user}}}");
        self.post.send(&self.world.name, &format!("e-{order}"), "OrderPaid", &body).await;
    }

    async fn order_many(&self, key: &str) {
        let body = |order| format!("{{\"{key}\":{order},\"userId\":{}}}", 1000 + order);
        let orders = (1..=ORDERS).map(|order| (format!("e-{order}"), body(order)));
        self.post.send_all(&self.world.name, "OrderPaid", orders).await;
    }

    async fn until(&self, what: &str, query: &str, least: i64) {
        self.world.eventually(SOON, what, async || self.world.number(query).await >= least).await;
    }

    /// Runs two failing consumers and restarts one of them. No delivery may be dead-lettered meanwhile.
    async fn outlast(&self) -> [Child; 2] {
        let mut consumers = [self.consume(), self.consume()];
        self.until("both consumers have used up their attempts", WAITED, 5).await;
        consumers[0].drain(SOON).await;
        consumers[0] = self.consume();
        self.until("the restarted consumer has used up its attempts", WAITED, 12).await;
        assert_eq!(self.world.number(DEAD).await, 0);
        consumers
    }

    async fn recovers(&self) {
        self.until("all orders are applied", MESSAGES, ORDERS).await;
        self.world.until(SOON, PARKED, 0).await;
        let orders = "SELECT COUNT(DISTINCT order_id) FROM sms_message";
        let found = [MESSAGES, orders, DEAD].map(|query| self.world.number(query));
        assert_eq!(futures_util::future::join_all(found).await, [ORDERS, ORDERS, 0]);
    }

    fn held(&self) -> Value {
        let status = json(&run(&["status", "--json"], &self.config));
        status["inbox"]["held_deliveries"].clone()
    }
}

const INSERT: &str =
    "INSERT INTO sms_message (order_id, user_id, event_type) VALUES (:order, :user_id, :event_type)";

/// The consumer is deployed before its schema migration.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn deliveries_wait_for_a_missing_column() {
    let statement = "INSERT INTO sms_message (order_id, user_id, event_type, sender) VALUES (:order, :user_id, :event_type, 'shop')";
    let shop = Shop::new("orderId", statement).await;
    shop.order_many("orderId").await;

    let consumers = shop.outlast().await;
    let (held, doctor) = (shop.held(), run(&["doctor"], &shop.config));
    shop.world.run("ALTER TABLE sms_message ADD COLUMN sender VARCHAR(16) NULL").await;
    shop.recovers().await;

    assert_eq!(held[0]["consumer"], "sms", "{held}");
    assert!(held[0]["reason"].as_str().is_some_and(|reason| reason.contains("sender")), "{held}");
    assert!(doctor.stdout.contains("deliveries-held") && doctor.code == 1, "{}", doctor.stdout);
    assert_eq!(shop.held().as_array().map(Vec::len), Some(0));
    assert!(!run(&["doctor"], &shop.config).stdout.contains("deliveries-held"));
    // A process that received only a few messages may not have paused.
    let paused = |consumer: &Child| consumer.log().contains("consumer paused because messages");
    assert!(consumers.iter().any(paused), "{}", consumers[1].log());
}

/// The statement succeeds but changes no row, because a data migration has not run yet.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn deliveries_wait_for_missing_business_rows() {
    let statement = "INSERT INTO sms_message (order_id, user_id, event_type) SELECT :order, user_id, :event_type FROM points_account WHERE user_id = :user_id";
    let shop = Shop::new("orderId", statement).await;
    shop.order_many("orderId").await;

    let _consumers = shop.outlast().await;
    let accounts = "INSERT INTO points_account (user_id, points) WITH RECURSIVE number (n) AS \
                    (SELECT 1 UNION ALL SELECT n + 1 FROM number WHERE n < 300) SELECT 1000 + n, 0 FROM number";
    shop.world.run(accounts).await;

    shop.recovers().await;
}

/// A new release of the producer changes the format of every payload.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_payload_of_a_new_release_waits_for_the_config_that_reads_it() {
    let shop = Shop::new("orderId", INSERT).await;
    shop.order_many("order_number").await;

    let consumers = shop.outlast().await;
    for mut consumer in consumers {
        consumer.drain(SOON).await;
    }
    write(&shop.world, "shop.toml", &Shop::text(&shop.world, "order_number", INSERT));
    let _consumer = shop.consume();

    shop.recovers().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn one_bad_delivery_among_good_ones_is_dead_lettered() {
    let shop = Shop::new("orderId", INSERT).await;
    shop.world.run("ALTER TABLE sms_message ADD CONSTRAINT known CHECK (user_id <> 13)").await;
    let _consumer = shop.consume();
    for order in 1..=20 {
        shop.order("orderId", order, if order == 13 { 13 } else { 7 }).await;
    }

    shop.until("the invalid delivery is dead-lettered", DEAD, 1).await;
    shop.until("the other deliveries are applied", MESSAGES, 19).await;

    let attempts = "SELECT attempts FROM consign_dead_delivery WHERE business_key = 'order:13'";
    assert_eq!((shop.world.number(attempts).await, shop.world.number(DEAD).await), (2, 1));
    assert_eq!(shop.world.number(PARKED).await, 0);
}

/// Without other traffic, the consumer cannot distinguish a poison message from a systemic failure.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_bad_delivery_on_a_quiet_queue_waits_until_another_one_was_applied() {
    let shop = Shop::new("orderId", INSERT).await;
    shop.world.run("ALTER TABLE sms_message ADD CONSTRAINT known CHECK (user_id <> 13)").await;
    let _consumer = shop.consume();
    shop.order("orderId", 1, 13).await;
    shop.until("the delivery has used up its attempts", WAITED, 12).await;

    let (held, doctor) = (shop.held(), run(&["doctor"], &shop.config));
    assert_eq!((shop.world.number(DEAD).await, &held[0]["deliveries"]), (0, &1.into()), "{held}");
    assert!(doctor.stdout.contains("delivery-held"), "{}", doctor.stdout);
    shop.order("orderId", 2, 7).await;

    shop.until("the delivery is dead-lettered", DEAD, 1).await;
    assert_eq!((shop.world.number(MESSAGES).await, shop.world.number(PARKED).await), (1, 0));
    assert!(!run(&["doctor"], &shop.config).stdout.contains("delivery-held"));
}

/// Two releases read the queue, and the old one does not know the new comparison version.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_marker_of_a_newer_release_is_left_to_that_release_and_stops_nothing() {
    let shop = Shop::new("orderId", INSERT).await;
    let grown = "compare = [\"user_id\"]\ncompare_version = 2\ncompare_history = [{ version = 1, compare = [\"user_id\"] }]";
    let newer = Shop::text(&shop.world, "orderId", INSERT).replace("compare = [\"user_id\"]", grown);
    let newer = write(&shop.world, "newer.toml", &newer);
    let start = || Child::start("consume", &newer, &[]);
    let mut new = start();
    for order in 1..=5 {
        shop.order("orderId", order, 7).await;
    }
    shop.until("the new release applies its orders", MESSAGES, 5).await;
    new.drain(SOON).await;

    let _old = shop.consume();
    for order in 1..=8 {
        shop.order("orderId", order, 7).await;
    }
    shop.until("the old release applies the new orders", MESSAGES, 8).await;
    shop.until("the old release parks the duplicates", PARKED, 5).await;
    let _new = start();

    shop.world.until(SOON, PARKED, 0).await;
    let conflicts = "SELECT COUNT(*) FROM consign_conflict";
    let found = [MESSAGES, DEAD, conflicts].map(|query| shop.world.number(query));
    assert_eq!(futures_util::future::join_all(found).await, [8, 0, 0]);
}
