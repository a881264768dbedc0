//! Tags that are not event types.

use super::event;
use crate::harness::command::{run_json, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Database, Deployment, environment};
use crate::manual::blocks;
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
    group = [{ name = "TOPIC", topic = "TOPIC", tags = ["EU"] }]

    [[consumer]]
    name = "billing"
    source = "main"
    group = "TOPIC"
    external = true
    events = ["Billed"]
    key = "seen:{event_id}"
"#;

fn write_config(deployment: &Deployment) {
    let tables = LISTENER
        .replace("TOPIC", &deployment.name)
        .replace("NAME_SERVER", &environment("CONSIGN_TEST_ROCKETMQ_NAMESRV"));
    deployment.write_config(&format!("{}{WORK}{tables}", base_config(&deployment.store_url())));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ"]
async fn a_listener_needs_a_record_of_exactly_the_events_with_its_tags() {
    let deployment = Deployment::on_sqlite(Broker::RocketMq);
    write_config(&deployment);
    set_up(&deployment.config);
    for (order, tag) in [(1, "EU"), (2, "US"), (3, "EU"), (4, "EU")] {
        let id = event(order);
        let statements = format!(
            r#"INSERT INTO outbox_event (event_id, event_type, business_key, payload, headers, status, created_at)
               VALUES ('{id}', 'Billed', '{id}', '{order}', '{{"consign-rocketmq-tag":"{tag}"}}', 'SENT', {{long_ago}});
               INSERT INTO consumed_operation (consumer_name, business_key, event_id, applied_at)
               SELECT 'billing', 'seen:{id}', '{id}', {{long_ago}} WHERE {order} IN (1, 4)"#
        );
        deployment.run(&statements).await;
    }

    let report = reconcile(&deployment, "--check billing", 3);

    assert_eq!(lines(&report["checks"][0]["discrepancies"], &["event_id"]), [event(3)]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn the_guides_recipe_splits_a_column_into_topic_and_tag() {
    let guide = blocks(include_str!("../../../../../docs/guides/rocketmq.md"));
    let (_, recipe) = guide.iter().find(|(_, code)| code.contains("columns.route_key")).unwrap();
    let deployment = Deployment::new(Database::MySql, Broker::Embedded).await;
    deployment.run("CREATE TABLE message (id INT PRIMARY KEY, destination TEXT, payload TEXT)").await;
    deployment.run("INSERT INTO message VALUES (1, 'orders:Paid', '1'), (2, 'refunds', '2')").await;
    write_config(&deployment);
    deployment.append_config(&format!(
        "[[outbox]]\nid_prefix = ''\n[outbox.source]\ntable = 'message'\nsent = 'delete'\n{recipe}"
    ));

    for (id, topic, tag) in [("1", "orders", Some("Paid")), ("2", "refunds", None)] {
        let preview = run_json(&["preview", "--id", id], &deployment.config, 0);

        assert_eq!(preview["messages"][0]["topic"], topic);
        assert_eq!(preview["messages"][0]["properties"]["tag"].as_str(), tag);
    }
}
