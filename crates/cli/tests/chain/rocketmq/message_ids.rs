//! `message_ids = "rocketmq"`: consumers, `trace` and `reconcile` know an event under both of its ids.

use consign_broker::rocketmq::message_id::derive_message_id;

use super::{DEADLINE, event};
use crate::harness::command::{run_command, set_up};
use crate::harness::config::{base_config, section_mut};
use crate::harness::{Broker, Child, Deployment, environment};
use crate::operations::reconcile::{WORK, lines, reconcile};

const LISTENER: &str = r#"
    [[route]]
    event_type = "*"
    destination = "main"
    key = "TOPIC"

    [destination.main]
    type = "rocketmq"
    name_servers = ["NAME_SERVER"]
    topic = [{ name = "TOPIC", queues = 1 }]
    group = [{ name = "TOPIC", topic = "TOPIC" }]

    [[consumer]]
    name = "billing"
    source = "main"
    group = "TOPIC"
    external = true
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn consumers_and_trace_keep_using_the_event_id() {
    let deployment = Deployment::rocketmq_example(|table| {
        section_mut(section_mut(table, "destination"), "points")
            .insert("message_ids".into(), "rocketmq".into());
    })
    .await;
    set_up(&deployment.config);
    deployment.purchase(1).await.unwrap();

    let _relay = Child::start("relay", &deployment.config, &[]);
    let is_found = async || {
        run_command(&["trace", &event(1), "--json"], &deployment.config).mentions("has not reached it yet")
    };
    deployment.eventually(DEADLINE, "the trace finds the message", is_found).await;
    let _consumers = Child::start("consume", &deployment.config, &[]);
    deployment.until_sent_and_consumed(DEADLINE, 1).await;

    assert!(deployment.count_copies(&deployment.topic(), &derive_message_id(&event(1))).await > 0);
    let markers = format!("SELECT COUNT(*) FROM consumed_operation WHERE event_id = '{}'", event(1));
    assert_eq!(deployment.number(&markers).await, 2);
}

/// Returns a producer of the events 1 to 4. Its listener has the first under its event id, has the second and the
/// fourth under their derived ids, and has lost the third.
async fn listener(keys: &str, key_of: impl Fn(u32, &str) -> String) -> Deployment {
    let deployment = Deployment::on_sqlite(Broker::RocketMq);
    let tables = LISTENER
        .replace("TOPIC", &deployment.name)
        .replace("NAME_SERVER", &environment("CONSIGN_TEST_ROCKETMQ_NAMESRV"));
    deployment.write_config(&format!("{}{WORK}{tables}{keys}", base_config(&deployment.store_url())));
    set_up(&deployment.config);
    for order in 1..=4 {
        let event_id = event(order);
        let id = if order == 1 { event_id.clone() } else { derive_message_id(&event_id) };
        let key = key_of(order, &id);
        let statements = format!(
            "INSERT INTO outbox_event (event_id, event_type, business_key, payload, status, created_at)
             VALUES ('{event_id}', 'Billed', 'sale:{order}', '{{\"order\":{order}}}', 'SENT', {{long_ago}});
             INSERT INTO consumed_operation (consumer_name, business_key, event_id, applied_at)
             SELECT 'billing', '{key}', '{id}', {{long_ago}} WHERE {order} <> 3"
        );
        deployment.run(&statements).await;
    }
    deployment
}

fn listed(deployment: &Deployment, list: &str, code: i32) -> Vec<String> {
    lines(&reconcile(deployment, "--check billing", code)["checks"][0][list], &["event_id"])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ"]
async fn a_key_from_either_id_matches_in_markers_and_in_a_table_of_the_listener() {
    let deployment = listener("key = 'seen:{event_id}'\n", |_, id| format!("seen:{id}")).await;

    assert_eq!(listed(&deployment, "discrepancies", 3), [event(3)]);
    run_command(&["trace", &event(2)], &deployment.config).assert_success();

    deployment.run("CREATE TABLE done (id TEXT PRIMARY KEY)").await;
    deployment.run("INSERT INTO done SELECT business_key FROM consumed_operation").await;
    deployment.append_config("applied = { table = 'done', key = '{id}' }");
    assert_eq!(listed(&deployment, "discrepancies", 3), [event(3)]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ"]
async fn a_marker_with_a_key_from_code_matches_by_either_id() {
    let deployment = listener("", |order, _| format!("sale:{order}")).await;

    assert_eq!(listed(&deployment, "unmatched_events", 0), [event(3)]);
    deployment.run("CREATE INDEX by_event ON consumed_operation (event_id)").await;
    assert_eq!(listed(&deployment, "unmatched_events", 0), [event(3)]);

    // Only markers with derived ids remain to show that the listener applies this event type.
    deployment.append_config("key = 'sale:{n}'\nbind.n = { pointer = '/order', type = 'integer' }");
    for table in ["outbox_event", "consumed_operation"] {
        deployment.run(&format!("DELETE FROM {table} WHERE business_key = 'sale:1'")).await;
    }
    assert_eq!(listed(&deployment, "discrepancies", 3), [event(3)]);
    let traced = run_command(&["trace", "sale:2"], &deployment.config);
    assert!(
        traced.mentions(&event(2)) && !traced.mentions(&derive_message_id(&event(2))),
        "{}",
        traced.stdout
    );
}
