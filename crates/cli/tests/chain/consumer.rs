//! The outcomes of a configured consumer: applied, duplicate, conflict or dead-lettered.

use consign_testkit::waiting::wait_for;

use crate::harness::child::drain;
use crate::harness::command::{run_command, set_up};
use crate::harness::config::base_config;
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};

const DEAD_LETTER: &str = "dead_letter = { destination = \"main\", key = \"dead\" }\n";

/// Returns a config with the consumers `points-award` and `sms`, their queues, and a dead-letter queue.
fn two_consumers_config(deployment: &Deployment, store: &str, comparison: &str, dead_letter: &str) -> String {
    let name = &deployment.name;
    let broker = Broker::RabbitMq.url();
    let queue = |queue: &str, binding: &str| {
        format!(
            "[[destination.main.queue]]\nname = \"{name}-{queue}\"\ntype = \"quorum\"\nsingle_active_consumer = false\ndead_letter_exchange = \"{name}\"\ndead_letter_key = \"dead\"\nbindings = [\"{binding}\"]\n\n"
        )
    };
    let consumer = |consumer: &str, queue: &str, key: &str, comparison: &str, sql: &str| {
        format!(
            "[[consumer]]\nname = \"{consumer}\"\nsource = \"main\"\nqueue = \"{name}-{queue}\"\nprefetch = 10\nkey = \"{key}\"\n\
             {comparison}\nattempts_max = 3\n{dead_letter}\
             bind.order_id = {{ pointer = \"/orderId\", type = \"integer\" }}\n\
             bind.user_id = {{ pointer = \"/userId\", type = \"integer\" }}\n\
             bind.amount = {{ pointer = \"/amount\", type = \"integer\" }}\n\
             [[consumer.statement]]\nsql = \"{sql}\"\n\n"
        )
    };
    let award = "UPDATE points_account SET points = points + :amount WHERE user_id = :user_id";
    let message =
        "INSERT INTO sms_message (order_id, user_id, event_type) VALUES (:order_id, :user_id, :event_type)";
    [
        base_config(store),
        format!("[destination.main]\ntype = \"rabbitmq\"\nurl = \"{broker}\"\nexchange = {{ name = \"{name}\" }}\n\n"),
        queue("points", "OrderPaid"),
        queue("sms", "OrderPaid"),
        queue("dead", "dead"),
        "[[route]]\nevent_type = \"*\"\ndestination = \"main\"\n\n".into(),
        consumer("points-award", "points", "order:{order_id}:paid", comparison, award),
        consumer("sms", "sms", "order:{order_id}:{event_type}", "compare = [\"user_id\"]", message),
    ]
    .concat()
}

/// Sets up [`two_consumers_config`] and the accounts. Also returns a client for the queues.
async fn deploy(comparison: &str, dead_letter: &str) -> (Deployment, RabbitMqClient) {
    let deployment = Deployment::unmigrated().await;
    deployment.write_config(&two_consumers_config(
        &deployment,
        &deployment.store_url(),
        comparison,
        dead_letter,
    ));
    deployment.run("REPLACE INTO points_account (user_id, points) VALUES (7, 0), (9007199254740992, 0), (9007199254740993, 0)").await;
    set_up(&deployment.config);
    (deployment, RabbitMqClient::open(Broker::RabbitMq).await)
}

/// Waits until `count` deliveries are parked. They are dead-lettered only after another delivery has been applied.
async fn until_parked(deployment: &Deployment, count: usize) {
    let parked = "SELECT COUNT(*) FROM consign_parked_delivery";
    deployment.until_at_least(WAIT_LIMIT, parked, i64::try_from(count).unwrap()).await;
}

/// Drains the consumers and asserts that every delivery was acknowledged.
async fn drain_and_assert_acked(deployment: &Deployment, rabbitmq: &RabbitMqClient, consumers: Vec<Child>) {
    for consumer in consumers {
        drain(consumer).await;
    }
    assert_eq!(
        rabbitmq.count_ready(&deployment.queue_name("points")).await,
        0,
        "a delivery was not acknowledged"
    );
}

fn mentions(log: &str, word: &str) -> usize {
    log.lines().filter(|line| line.contains(word)).count()
}

fn paid(order: u64, user: u64, amount: u64) -> String {
    format!("{{\"orderId\": {order}, \"userId\": {user}, \"amount\": {amount}}}")
}

const COLUMNS: &str = "compare = [\"user_id\", \"amount\"]";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn the_same_key_with_another_amount_is_one_recorded_conflict_whose_count_grows() {
    let (deployment, rabbitmq) = deploy(COLUMNS, "").await;
    let consumer = Child::monitored("consume", &deployment.config, &[]);
    rabbitmq.send_paid(&deployment, "e-1", &paid(1, 7, 100)).await;
    consumer.until_deliveries("applied", 1).await;

    rabbitmq.send_paid(&deployment, "e-2", &paid(1, 7, 999)).await;
    consumer.until_deliveries("conflict", 1).await;
    rabbitmq.send_paid(&deployment, "e-3", &paid(1, 7, 999)).await;
    consumer.until_deliveries("conflict", 2).await;
    rabbitmq.send_paid(&deployment, "e-4", &paid(1, 7, 5)).await;
    consumer.until_deliveries("conflict", 3).await;
    // The marker still holds the first content.
    rabbitmq.send_paid(&deployment, "e-5", &paid(1, 7, 100)).await;
    consumer.until_deliveries("duplicate", 1).await;

    let rows = "SELECT GROUP_CONCAT(CONCAT_WS('|', consumer_name, business_key, existing, comparison, existing_event_id, event_id, \
                count) ORDER BY comparison SEPARATOR '\\n') FROM consign_conflict";
    let rows = deployment.first_value(rows).await;
    let key = "points-award|order:1:paid|user_id=7, amount=100";
    assert_eq!(rows, format!("{key}|user_id=7, amount=5|e-1|e-4|1\n{key}|user_id=7, amount=999|e-1|e-3|2"));
    assert_eq!(deployment.points(7).await, 100);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
    assert!(consumer.log().contains("was recorded and not applied"), "a conflict must be logged");
    drain_and_assert_acked(&deployment, &rabbitmq, vec![consumer]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn the_same_content_with_a_new_id_or_formatting_is_a_duplicate() {
    let (deployment, rabbitmq) = deploy(COLUMNS, "").await;
    let consumer = Child::monitored("consume", &deployment.config, &[]);
    rabbitmq.send_paid(&deployment, "e-1", &paid(1, 7, 100)).await;
    consumer.until_deliveries("applied", 1).await;

    let spellings = [
        paid(1, 7, 100),
        "{\"amount\":100,\"userId\":7,\"orderId\":1}".into(),
        "{ \"orderId\" : 1.0, \"userId\" : 7.00, \"amount\" : 1e2 }\n".into(),
        "{\"orderId\": 1, \"userId\": 7, \"amount\": 100, \"note\": \"sent again\"}".into(),
    ];
    for (copy, body) in spellings.iter().enumerate() {
        rabbitmq.send_paid(&deployment, &format!("copy-{copy}"), body).await;
    }
    consumer.until_deliveries("duplicate", spellings.len()).await;

    assert_eq!(deployment.points(7).await, 100);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_conflict").await, 0);
    assert_eq!(deployment.first_value("SELECT event_id FROM consumed_operation").await, "e-1");
    drain_and_assert_acked(&deployment, &rabbitmq, vec![consumer]).await;
}

/// Both ids round to the same double, so a JSON parser that uses doubles cannot distinguish them.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn ids_above_two_to_the_53_that_differ_by_one_are_a_conflict() {
    let (deployment, rabbitmq) = deploy(COLUMNS, "").await;
    let consumer = Child::monitored("consume", &deployment.config, &[]);
    rabbitmq.send_paid(&deployment, "e-1", &paid(1, 9_007_199_254_740_993, 100)).await;
    consumer.until_deliveries("applied", 1).await;

    rabbitmq.send_paid(&deployment, "e-2", &paid(1, 9_007_199_254_740_992, 100)).await;
    consumer.until_deliveries("conflict", 1).await;
    // As business keys, the two ids identify two orders.
    rabbitmq.send_paid(&deployment, "e-3", &paid(9_007_199_254_740_992, 7, 1)).await;
    rabbitmq.send_paid(&deployment, "e-4", &paid(9_007_199_254_740_993, 7, 1)).await;
    consumer.until_deliveries("applied", 3).await;

    assert_eq!(deployment.points(9_007_199_254_740_993).await, 100);
    assert_eq!(deployment.points(9_007_199_254_740_992).await, 0);
    assert_eq!(deployment.points(7).await, 2);
    drain_and_assert_acked(&deployment, &rabbitmq, vec![consumer]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn two_consumer_processes_apply_many_duplicates_once() {
    const ORDERS: usize = 40;
    const COPIES: usize = 5;
    let (deployment, rabbitmq) = deploy(COLUMNS, "").await;
    // Both processes subscribe before the first message is sent.
    let consumers = [
        Child::monitored("consume", &deployment.config, &[]),
        Child::monitored("consume", &deployment.config, &[]),
    ];
    consumers[0].until_metric("consign_queue_consumers", "points-award", |subscribed| subscribed == 2).await;
    for order in 0..ORDERS {
        for copy in 0..COPIES {
            rabbitmq.send_paid(&deployment, &format!("e-{order}-{copy}"), &paid(order as u64, 7, 3)).await;
        }
    }
    let count = async |result| [consumers[0].deliveries(result).await, consumers[1].deliveries(result).await];
    let (applied, duplicates) = wait_for("every copy was processed", async || {
        let applied = count("applied").await;
        let duplicates = count("duplicate").await;
        (applied.iter().chain(&duplicates).sum::<usize>() >= ORDERS * COPIES).then_some((applied, duplicates))
    })
    .await;

    assert_eq!(applied.iter().sum::<usize>(), ORDERS);
    assert_eq!(duplicates.iter().sum::<usize>(), ORDERS * (COPIES - 1));
    for (applied, duplicates) in applied.into_iter().zip(duplicates) {
        assert!(applied + duplicates > 0, "one process handled every message, so there was no race");
    }
    assert_eq!(deployment.points(7).await, i64::try_from(ORDERS).unwrap() * 3);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consumed_operation").await, 40);
    drain_and_assert_acked(&deployment, &rabbitmq, consumers.into()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_operation_that_changes_no_row_is_rolled_back_retried_and_dead_lettered() {
    let (deployment, rabbitmq) = deploy(COLUMNS, "").await;
    let consumer = Child::monitored("consume", &deployment.config, &[]);

    rabbitmq.send_paid(&deployment, "e-1", &paid(1, 77, 100)).await;
    until_parked(&deployment, 1).await;
    rabbitmq.send_paid(&deployment, "e-2", &paid(2, 7, 100)).await;

    consumer.until_deliveries("applied", 1).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_dead_delivery", 1).await;
    assert_eq!(
        mentions(&consumer.log(), "failed and will be retried"),
        2,
        "expected three attempts in total: {}",
        consumer.log()
    );
    let row = deployment.first_value("SELECT CONCAT_WS('|', consumer_name, business_key, message_id, message_type, count, source, reason) FROM consign_dead_delivery").await;
    assert!(
        row.starts_with(&format!(
            "points-award|order:1:paid|e-1|OrderPaid|1|{}|",
            deployment.queue_name("points")
        )),
        "{row}"
    );
    assert!(row.contains('0') && row.contains("row"), "the reason names the count: {row}");
    assert_eq!(
        deployment.first_value("SELECT CAST(payload AS CHAR) FROM consign_dead_delivery").await,
        paid(1, 77, 100)
    );
    assert_eq!(
        deployment.first_value("SELECT GROUP_CONCAT(business_key) FROM consumed_operation").await,
        "order:2:paid"
    );

    // Once the account exists, the same message can be sent again and is applied.
    deployment.run("INSERT INTO points_account (user_id, points) VALUES (77, 0)").await;
    rabbitmq.send_paid(&deployment, "e-1", &paid(1, 77, 100)).await;
    consumer.until_deliveries("applied", 2).await;
    assert_eq!(deployment.points(77).await, 100);
    drain_and_assert_acked(&deployment, &rabbitmq, vec![consumer]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn dead_letters_reach_their_queue_with_reason_and_consumer_name() {
    let (deployment, rabbitmq) = deploy(COLUMNS, DEAD_LETTER).await;
    let consumer = Child::monitored("consume", &deployment.config, &[]);

    let spoiled = [
        ("broken", "{\"orderId\": 1,"),
        ("empty", ""),
        ("latin", "\u{fffd}"),
        ("text", "\"OrderPaid\""),
        ("keyless", "{\"userId\": 7, \"amount\": 1}"),
        ("wordy", "{\"orderId\": \"1\", \"userId\": 7, \"amount\": 1}"),
        ("half", "{\"orderId\": 1, \"userId\": 7, \"amount\": 1.5}"),
        ("poor", "{\"orderId\": 4, \"userId\": 404, \"amount\": 1}"),
    ];
    for (id, body) in spoiled {
        rabbitmq.send_paid(&deployment, id, body).await;
    }
    until_parked(&deployment, spoiled.len()).await;
    rabbitmq.send_paid(&deployment, "good", &paid(5, 7, 100)).await;
    consumer.until_deliveries("applied", 1).await;
    consumer.until_deliveries("dead", spoiled.len()).await;

    let dead = rabbitmq.take_all(&deployment.queue_name("dead")).await;
    assert_eq!(dead.len(), spoiled.len());
    for (id, body) in spoiled {
        let letter = dead.iter().find(|letter| letter.id == id).unwrap_or_else(|| panic!("{id} is missing"));
        assert_eq!(&letter.body[..], body.as_bytes(), "{id}");
        assert_eq!(letter.kind.as_deref(), Some("OrderPaid"), "{id}");
        assert_eq!(letter.header("consign-dead-consumer"), Some("points-award"), "{id}");
        assert_eq!(
            letter.header("consign-dead-source"),
            Some(deployment.queue_name("points").as_str()),
            "{id}"
        );
        let reason = letter.header("consign-dead-reason").unwrap();
        let wanted = match id {
            "broken" | "empty" | "latin" => "JSON",
            "keyless" | "wordy" => "order_id",
            "half" | "text" => "amount",
            _ => "row",
        };
        assert!(reason.contains(wanted), "{id}: {reason}");
    }
    assert_eq!(deployment.points(7).await, 100);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_dead_delivery").await, 0);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
    drain_and_assert_acked(&deployment, &rabbitmq, vec![consumer]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn invalid_json_is_stored_in_the_table_without_a_dead_letter_queue() {
    let (deployment, rabbitmq) = deploy(COLUMNS, "").await;
    let consumer = Child::monitored("consume", &deployment.config, &[]);
    rabbitmq.send_paid(&deployment, "broken", "{\"orderId\": 1,").await;
    rabbitmq.send_paid(&deployment, "empty", "").await;
    until_parked(&deployment, 2).await;
    rabbitmq.send_paid(&deployment, "good", &paid(5, 7, 100)).await;

    consumer.until_deliveries("applied", 1).await;
    consumer.until_deliveries("dead", 2).await;

    let rows = "SELECT GROUP_CONCAT(CONCAT_WS('|', message_id, payload_bytes, IFNULL(business_key, '-')) ORDER BY message_id) FROM consign_dead_delivery";
    assert_eq!(deployment.first_value(rows).await, "broken|14|-,empty|0|-");
    let reasons = deployment.first_value("SELECT GROUP_CONCAT(reason) FROM consign_dead_delivery").await;
    assert_eq!(reasons.matches("JSON").count(), 2, "{reasons}");
    drain_and_assert_acked(&deployment, &rabbitmq, vec![consumer]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_fingerprint_detects_changed_content_and_ignores_formatting() {
    let (deployment, rabbitmq) = deploy("fingerprint = [\"user_id\", \"amount\"]", "").await;
    let consumer = Child::monitored("consume", &deployment.config, &[]);
    rabbitmq.send_paid(&deployment, "e-1", &paid(1, 7, 100)).await;
    consumer.until_deliveries("applied", 1).await;

    rabbitmq.send_paid(&deployment, "e-2", "{\"amount\":1.00e2,  \"userId\":7.0,\"orderId\":1}").await;
    consumer.until_deliveries("duplicate", 1).await;
    rabbitmq.send_paid(&deployment, "e-3", &paid(1, 7, 101)).await;
    consumer.until_deliveries("conflict", 1).await;
    rabbitmq.send_paid(&deployment, "e-4", &paid(1, 9_007_199_254_740_993, 100)).await;
    consumer.until_deliveries("conflict", 2).await;

    assert_eq!(deployment.points(7).await, 100);
    let marker = deployment
        .first_value("SELECT CONCAT_WS('|', event_id, LENGTH(fingerprint), user_id) FROM consumed_operation")
        .await;
    assert_eq!(marker, "e-1|64", "the columns of other consumers stay NULL");
    assert_eq!(
        deployment.number("SELECT COUNT(*) FROM consign_conflict WHERE existing LIKE 'fingerprint=%'").await,
        2
    );
    drain_and_assert_acked(&deployment, &rabbitmq, vec![consumer]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn each_consumer_has_its_own_markers_and_outcomes() {
    let (deployment, rabbitmq) = deploy(COLUMNS, "").await;
    let everything = Child::monitored("run", &deployment.config, &[]);
    // Order 1 succeeds in both consumers. Order 2 has no account, so it gets an SMS but no points. Order 1
    // with another amount is a conflict for `points-award` and a duplicate for `sms`.
    deployment.insert_event("e-1", "OrderPaid", &paid(1, 7, 100)).await;
    everything.until_deliveries("applied", 2).await;
    deployment.insert_event_of(2, "e-2", "OrderPaid", &paid(2, 77, 100)).await;
    deployment.insert_event("e-3", "OrderPaid", &paid(1, 7, 5)).await;
    everything.until_deliveries("applied", 3).await;
    everything.until_deliveries("conflict", 1).await;
    everything.until_deliveries("duplicate", 1).await;
    // Once another order is applied, the failure is attributed to order 2 itself.
    everything.until_lines(WAIT_LIMIT, &["is not dead-lettered until another"], 1).await;
    deployment.insert_event("e-4", "OrderPaid", &paid(3, 7, 1)).await;
    everything.until_deliveries("dead", 1).await;
    // The other consumer and the relay may still be working.
    everything.until_deliveries("applied", 5).await;
    deployment.until_sent(WAIT_LIMIT, 4).await;

    assert_eq!(deployment.count_status("SENT").await, 4);
    assert_eq!(deployment.points(7).await, 101);
    let messages = deployment.first_value("SELECT GROUP_CONCAT(CONCAT_WS('|', order_id, user_id, event_type) ORDER BY order_id) FROM sms_message").await;
    assert_eq!(messages, "1|7|OrderPaid,2|77|OrderPaid,3|7|OrderPaid");
    let markers = deployment.first_value("SELECT GROUP_CONCAT(CONCAT_WS('|', consumer_name, business_key) ORDER BY 1) FROM consumed_operation")
    .await;
    let mut markers: Vec<&str> = markers.split(',').collect();
    markers.sort_unstable();
    assert_eq!(
        markers,
        [
            "points-award|order:1:paid",
            "points-award|order:3:paid",
            "sms|order:1:OrderPaid",
            "sms|order:2:OrderPaid",
            "sms|order:3:OrderPaid"
        ]
    );
    assert_eq!(
        deployment.first_value("SELECT GROUP_CONCAT(consumer_name) FROM consign_conflict").await,
        "points-award"
    );
    assert_eq!(
        deployment.first_value("SELECT GROUP_CONCAT(consumer_name) FROM consign_dead_delivery").await,
        "points-award"
    );
    drain_and_assert_acked(&deployment, &rabbitmq, vec![everything]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and RabbitMQ (--full)"]
async fn the_points_example_runs_on_mariadb() {
    let mariadb = Deployment::new(Database::MariaDb, Broker::RabbitMq).await;
    let store = mariadb.store_url().replacen("mysql://", "mariadb://", 1);
    let tables = "CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL);
        CREATE TABLE sms_message (order_id BIGINT NOT NULL, user_id BIGINT NOT NULL, event_type VARCHAR(64) NOT NULL);
        INSERT INTO points_account VALUES (7, 0)";
    mariadb.run(tables).await;
    let config = mariadb.write_file("mariadb.toml", &two_consumers_config(&mariadb, &store, COLUMNS, ""));
    run_command(&["migrate"], &config).assert_success();
    set_up(&config);
    run_command(&["doctor"], &config).assert_success();

    let mut everything = Child::start("run", &config, &[]);
    for (id, order, amount) in [("a", 1, 100), ("A", 2, 100), ("b", 1, 100), ("c", 1, 999)] {
        let insert = format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at) \
             VALUES ('{id}', {order}, 'OrderPaid', '{}', 'NEW', NOW(6), NOW(6))",
            paid(order, 7, amount)
        );
        mariadb.run(&insert).await;
        // Wait for the first event, so that its amount is the one that is applied.
        mariadb.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status <> 'SENT'", 0).await;
        if id == "a" {
            mariadb.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 2).await;
        }
        if id == "c" {
            mariadb.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 1).await;
            mariadb.until(WAIT_LIMIT, "SELECT points FROM points_account", 200).await;
            mariadb.until(WAIT_LIMIT, "SELECT COUNT(*) FROM sms_message", 2).await;
        }
    }
    everything.drain(WAIT_LIMIT).await;
}
