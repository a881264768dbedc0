//! A healthy system in ordinary use is OK and raises no alert, and it still reports a single lost push.

use std::ops::RangeInclusive;
use std::time::Duration;

use consign_broker::kafka::{Admin, ConnectOptions};
use consign_testkit::waiting::{poll, wait_until};
use serde_json::Value;

use super::super::pushes::Handler;
use super::super::reconcile::{lines, reconcile};
use super::{EVERY_SECOND, until_idle};
use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, run_command, run_json, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};

mod alerts;

use alerts::{Scrape, fired};

/// `refunds` skips most records of its topic, and the topic of `audit` also has a transactional producer.
const CONFIG: &str = r"
[destination.main]
type = 'kafka'
url = 'KAFKA'
topic = [{ name = 'NAME', partitions = 1, replicas = 1 }, { name = 'NAME.order', partitions = 1, replicas = 1 }]
group = [{ name = 'NAME-audit', topic = 'NAME' }, { name = 'NAME-refunds', topic = 'NAME.order' }]

[[route]]
event_type = 'Audited'
destination = 'main'
key = 'NAME'

[[route]]
event_type = 'Order*'
destination = 'main'
key = 'NAME.order'

[[consumer]]
name = 'refunds'
source = 'main'
group = 'NAME-refunds'
events = ['OrderRefunded']
key = 'refund:{order}'
compare = ['amount']
bind.order = { pointer = '/order', type = 'integer' }
bind.amount = { pointer = '/amount', type = 'integer' }
statement = [{ sql = 'INSERT INTO refund VALUES (:amount)' }]

[[consumer]]
name = 'audit'
source = 'main'
group = 'NAME-audit'
events = ['Audited']
external = true

[[consumer]]
name = 'billing'
events = ['Billed']
push_to = 'HANDLER'

[[consumer]]
name = 'partner'
events = ['Shared']
push_to = 'HANDLER'
keeps_records = false
";
const EMIT: &str = "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)";
const MARK: &str = "INSERT INTO consumed_operation (consumer_name, business_key, event_id)";
const REFUNDS: &str = "SELECT COUNT(*) FROM refund";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL, Kafka and promtool"]
async fn ordinary_use_and_a_rolling_restart_raise_no_alarm_but_one_lost_push_does() {
    let handler = Handler::start().await;
    let shop = deploy(&handler).await;
    let old = Child::monitored("run", &shop.config, &[]);
    until_idle(&shop).await;

    end_topic_with_transaction_marker(&shop).await;
    schedule_reminder(&shop).await;
    shop.insert_event("shared", "Shared", "{}").await;
    bill(&shop, 1..=50).await;
    view(&shop, 1..=50).await;
    reprocess_conflict(&shop, &old).await;

    let new = Child::monitored("run", &shop.config, &[]);
    new.until_started().await;
    let first_of_new = Scrape::of(&new, &shop).await;
    let last_of_old = Scrape::of(&old, &shop).await;
    bill(&shop, 51..=100).await;
    drain(old).await;
    view(&shop, 51..=100).await;

    let status = until_status(&shop, |status| {
        status["verification"].as_array().unwrap().iter().map(|line| &line["matched"]).eq([2, 1, 100, 0])
    })
    .await;
    let results = lines(&status["verification"], &["consumer", "result"]);
    assert_eq!(results, ["refunds verified", "audit verified", "billing verified", "partner not_verified"]);
    new.until_metric("consign_queue_offset", "refunds", |offset| offset >= 102).await;
    reconcile(&shop, "--grace 0s", 0);
    // The unread transaction marker could raise an alarm only once it is a minute old.
    new.until_metric("consign_queue_partitions", "state=\"late\"", |partitions| partitions == 1).await;
    new.until_metric("consign_queue_caught_up", "audit", |is_caught_up| is_caught_up == 1).await;
    // This gauge is polled, so it may still show the last burst. The reminder must not count.
    let has_no_backlog =
        async || Scrape::of(&new, &shop).await.is_zero("consign_outbox_oldest_pending_seconds");
    shop.eventually(4 * WAIT_LIMIT, "no event is pending", has_no_backlog).await;

    run_command(&["status"], &shop.config).assert_stdout(0, &["OK: no problem found"]);
    let series = [last_of_old.then_stopped(), Scrape::of(&new, &shop).await.continued(&first_of_new)];
    assert_eq!(fired(&shop, &series.concat()), None);

    // The handler accepts this push, and commits nothing.
    shop.insert_event("lost", "Billed", "{}").await;

    let status = until_status(&shop, |status| status["verification"][2]["unmatched"] == 1).await;
    assert_eq!(lines(&status["runtime_problems"], &["code"]), ["events-unverified"]);
    run_command(&["status"], &shop.config)
        .unwrapped()
        .assert_stdout(0, &["PROBLEMS", "pushes without a marker: 1"]);
    drain(new).await;
}

async fn deploy(handler: &Handler) -> Deployment {
    let shop = Deployment::new(Database::Postgres, Broker::Kafka).await;
    let rest = CONFIG.replace("NAME", &shop.name).replace("KAFKA", &Broker::Kafka.url());
    let rest = rest.replace("HANDLER", &handler.url);
    shop.write_config(&format!("{}{EVERY_SECOND}{rest}", base_config(&shop.store_url())));
    shop.run("CREATE TABLE refund (amount BIGINT)").await;
    set_up(&shop.config);
    // More markers than a round searches without an index.
    shop.run(&format!("{MARK} SELECT 'billing:pushed', n, n FROM generate_series(1, 2100) AS n")).await;
    shop
}

/// Lets `audit` apply one event, and read one record of a transaction. Its offset then stays before the marker.
async fn end_topic_with_transaction_marker(shop: &Deployment) {
    shop.run(&format!("{MARK} VALUES ('audit', 'audited', 'audited')")).await;
    shop.insert_event("audited", "Audited", "{}").await;
    shop.until_sent(WAIT_LIMIT, 1).await;
    shop.produce_in_transaction(&[], "key|{}\n");

    let admin = Admin::new(ConnectOptions::parse(&Broker::Kafka.url()).unwrap()).unwrap();
    let group = format!("{}-audit", shop.name);
    admin.commit(&group, &shop.name, 0, 2).await.unwrap();
    wait_until("only the marker is unread", async || admin.lag(&group, &shop.name).await.unwrap().total == 1)
        .await;
}

async fn schedule_reminder(shop: &Deployment) {
    shop.run(
        "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, available_at)
         VALUES ('reminder', 0, 'OrderReminded', '{}', now() + INTERVAL '30 days')",
    )
    .await;
    assert!(doctor_finding(&shop.config, "outbox-due-far").is_some());
}

/// Emits pushes, with the markers that their handler writes under its own keys. A UUID is its own `webhook-id`.
async fn bill(shop: &Deployment, orders: RangeInclusive<u32>) {
    let orders = format!("FROM generate_series({}, {}) AS n", orders.start(), orders.end());
    shop.run(&format!("{MARK} SELECT 'billing:pushed', 'order:' || n, md5(n::text)::uuid {orders}")).await;
    shop.run(&format!("{EMIT} SELECT md5(n::text)::uuid, n, 'Billed', '{{}}' {orders}")).await;
}

/// Emits events that `refunds` skips.
async fn view(shop: &Deployment, orders: RangeInclusive<u32>) {
    let orders = format!("FROM generate_series({}, {}) AS n", orders.start(), orders.end());
    shop.run(&format!("{EMIT} SELECT 'view-' || n, n, 'OrderViewed', '{{}}' {orders}")).await;
}

async fn reprocess_conflict(shop: &Deployment, process: &Child) {
    shop.insert_event("refund-1", "OrderRefunded", r#"{"order":1,"amount":10}"#).await;
    shop.until(4 * WAIT_LIMIT, REFUNDS, 1).await;
    shop.insert_event("refund-2", "OrderRefunded", r#"{"order":1,"amount":20}"#).await;

    // The open conflict shows that the scrapes can raise an alert.
    process.until_metric("consign_inbox_open", "kind=\"conflict\"", |conflicts| conflicts == 1).await;
    let scrape = Scrape::of(process, shop).await;
    assert_contains(&fired(shop, &scrape.continued(&scrape)).unwrap(), &["OperatorActionNeeded"]);

    run_command(&["conflicts", "resolve", "1", "--reprocess"], &shop.config).assert_success();
    shop.until(WAIT_LIMIT, REFUNDS, 2).await;
}

async fn until_status(shop: &Deployment, condition: impl Fn(&Value) -> bool) -> Value {
    let mut status = Value::Null;
    let found = poll(4 * WAIT_LIMIT, Duration::from_secs(1), async || {
        status = run_json(&["status"], &shop.config, 0);
        condition(&status).then_some(())
    });
    assert!(found.await.is_some(), "status still shows {status}");
    status
}
