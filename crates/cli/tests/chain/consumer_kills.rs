//! Consumers are killed at random while they process a mix of orders, duplicates, conflicts and poison
//! messages.
//!
//! Afterwards each account must have exactly the points of its orders. Each order must have one marker, each
//! conflict one record, and each poison message one dead letter.

use consign_testkit::random::Random;
use consign_testkit::servers::is_full_run;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::harness::command::set_up;
use crate::harness::config::{BY_ORDER, base_config, points_consumer};
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Deployment};

const DEADLINE: Duration = Duration::from_mins(5);
const CONSUMERS: usize = 4;
const ACCOUNTS: u64 = 500;
const AMOUNT: u64 = 5;

/// The messages to send, and their expected results.
#[derive(Default)]
struct Traffic {
    messages: Vec<(String, String)>,
    /// Points by account.
    points: BTreeMap<u64, u64>,
    orders: u64,
    conflicts: u64,
    poison: u64,
}

impl Traffic {
    /// Generates 30 % duplicates, 1 % conflicts and 1 % poison messages (unknown account or invalid JSON).
    fn new(deliveries: u64) -> Self {
        let mut traffic = Self::default();
        let mut sequence = Random::new(42);
        for number in 0..deliveries {
            let known = traffic.orders;
            let body = match sequence.below(100) {
                0..30 if known > 0 => {
                    let back = sequence.below(known.min(2000));
                    order(known - 1 - back, AMOUNT)
                }
                // Conflict only with a much older order, which is certain to have been applied first.
                30 if known > (deliveries / 4).max(3_000) => {
                    traffic.conflicts += 1;
                    order(traffic.conflicts, AMOUNT + 1)
                }
                31 if number % 2 == 0 => {
                    traffic.poison += 1;
                    format!(
                        r#"{{"orderId":{},"userId":999999999,"amount":{AMOUNT}}}"#,
                        1_000_000_000 + number
                    )
                }
                31 => {
                    traffic.poison += 1;
                    format!("this is no JSON: {number}")
                }
                _ => {
                    traffic.orders += 1;
                    *traffic.points.entry(account(known)).or_default() += AMOUNT;
                    order(known, AMOUNT)
                }
            };
            traffic.messages.push((format!("storm-{number}"), body));
        }
        traffic
    }

    fn another(&mut self) -> (String, String) {
        let number = self.orders;
        self.orders += 1;
        *self.points.entry(account(number)).or_default() += AMOUNT;
        (format!("storm-more-{number}"), order(number, AMOUNT))
    }
}

const fn account(order: u64) -> u64 {
    100 + order.wrapping_mul(2_654_435_761) % ACCOUNTS
}

fn order(order: u64, amount: u64) -> String {
    format!(r#"{{"orderId":{order},"userId":{},"amount":{amount}}}"#, account(order))
}

fn config(deployment: &Deployment, extra: &str) -> String {
    let name = &deployment.name;
    let broker = Broker::RabbitMq.url();
    [
        base_config(&deployment.store_url()),
        format!(
            r#"
{extra}
[destination.main]
type = "rabbitmq"
url = "{broker}"
exchange = {{ name = "{name}" }}

[[destination.main.queue]]
name = "{name}-points"
type = "quorum"
bindings = ["OrderPaid"]
dead_letter_exchange = "{name}"
dead_letter_key = "dead"

[[destination.main.queue]]
name = "{name}-dead"
type = "quorum"
bindings = ["dead"]
"#
        ),
        points_consumer(
            &format!("{name}-points"),
            &format!("{BY_ORDER}\nattempts_max = 2\nretry_delay_seconds = 0"),
        ),
        "expect_rows = 1\n".into(),
    ]
    .concat()
}

/// Returns the number of deliveries, which `CONSIGN_TEST_DELIVERIES` can override.
fn deliveries() -> u64 {
    let default = if is_full_run() { 12_000 } else { 6_000 };
    std::env::var("CONSIGN_TEST_DELIVERIES").ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

async fn open_accounts(deployment: &Deployment) {
    let accounts: Vec<String> = (100..100 + ACCOUNTS).map(|user| format!("({user}, 0)")).collect();
    deployment
        .run(&format!("INSERT INTO points_account (user_id, points) VALUES {}", accounts.join(", ")))
        .await;
}

/// Expires the one-minute leases that killed consumers hold on parked messages. Updates one row at a time, to
/// avoid deadlocks with the running consumers.
async fn end_leases(deployment: &Deployment) {
    let leased = "SELECT id FROM consign_parked_delivery WHERE locked_until > NOW(6)";
    for id in sqlx::query_scalar::<_, i64>(leased).fetch_all(deployment.mysql_pool()).await.unwrap() {
        deployment
            .run(&format!("UPDATE consign_parked_delivery SET locked_until = NOW(6) WHERE id = {id}"))
            .await;
    }
}

async fn assert_exact(deployment: &Deployment, traffic: &Traffic) {
    let rows: Vec<(u64, i64)> =
        sqlx::query_as("SELECT CAST(user_id AS UNSIGNED), points FROM points_account WHERE user_id >= 100")
            .fetch_all(deployment.mysql_pool())
            .await
            .unwrap();
    let wrong: Vec<_> = rows
        .iter()
        .map(|(user, points)| (*user, *points, traffic.points.get(user).copied().unwrap_or_default()))
        .filter(|(_, found, expected)| u64::try_from(*found).ok() != Some(*expected))
        .collect();
    assert!(wrong.is_empty(), "{} accounts have the wrong points: {wrong:?}", wrong.len());
    for (what, query, expected) in [
        ("markers", "SELECT COUNT(*) FROM consumed_operation", traffic.orders),
        ("conflicts", "SELECT COUNT(*) FROM consign_conflict", traffic.conflicts),
        ("dead deliveries", "SELECT COUNT(*) FROM consign_dead_delivery", traffic.poison),
        ("parked deliveries", "SELECT COUNT(*) FROM consign_parked_delivery", 0),
    ] {
        assert_eq!(deployment.number(query).await, i64::try_from(expected).unwrap(), "{what}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn randomly_killed_consumers_apply_each_order_once() {
    let deployment = Deployment::migrated().await;
    let config = deployment.write_file("storm.toml", &config(&deployment, ""));
    set_up(&config);
    open_accounts(&deployment).await;
    let mut traffic = Traffic::new(deliveries());
    let queue = format!("{}-points", deployment.name);
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq).await;
    let quiet = [("CONSIGN_LOG", "off")];
    let mut consumers: Vec<Child> =
        (0..CONSUMERS).map(|_| Child::start("consume", &config, &quiet)).collect();

    let markers_per_kill = if is_full_run() { 1_000 } else { 500 };
    let mut kills = 0_u32;
    let mut sequence = Random::new(7);
    let sending = rabbitmq.send_all(&queue, "OrderPaid", traffic.messages.iter().cloned());
    let storm = async {
        let mut seen = 0;
        deployment
            .eventually(DEADLINE, "everything is processed in spite of the kills", async || {
                let markers = deployment.number("SELECT COUNT(*) FROM consumed_operation").await;
                // Kill by progress rather than by time, so that the machine's speed does not matter.
                if markers >= seen + markers_per_kill {
                    seen = markers;
                    let victim = usize::try_from(sequence.below(CONSUMERS as u64)).unwrap();
                    consumers[victim].kill();
                    consumers[victim] = Child::start("consume", &config, &quiet);
                    kills += 1;
                }
                markers >= i64::try_from(traffic.orders).unwrap()
                    && deployment.number("SELECT COUNT(*) FROM consign_conflict").await
                        >= i64::try_from(traffic.conflicts).unwrap()
                    && rabbitmq.count_ready(&queue).await == 0
            })
            .await;
    };
    tokio::join!(sending, storm);
    let planned = traffic.orders;
    end_leases(&deployment).await;
    // A consumer dead-letters a poison message only after it has applied other messages, so send more orders.
    while deployment.number("SELECT COUNT(*) FROM consign_parked_delivery").await > 0 {
        assert!(traffic.orders < planned + 1000, "the poison messages were never dead-lettered");
        let next = traffic.another();
        rabbitmq.send_all(&queue, "OrderPaid", [next]).await;
        let orders = i64::try_from(traffic.orders).unwrap();
        deployment.until_at_least(DEADLINE, "SELECT COUNT(*) FROM consumed_operation", orders).await;
    }
    for consumer in &mut consumers {
        consumer.drain(DEADLINE).await;
    }

    assert!(traffic.conflicts > 0, "no conflict was sent: send more deliveries");
    assert!(kills >= 3, "only {kills} consumers were killed: send more deliveries");
    assert_eq!(rabbitmq.count_ready(&queue).await, 0, "a delivery was not acknowledged");
    assert_exact(&deployment, &traffic).await;
}
