//! The lag and the dead letters of an external consumer, with only a name server's address.

use std::sync::Arc;

use consign_rocketmq::admin::{Admin, AdminOptions};
use consign_rocketmq::classic::link::Link;
use consign_rocketmq::classic::send::{EncodedMessage, Queue};
use consign_rocketmq::{Message, TopicKind};
use serde_json::json;
use tokio::time::Instant;

use super::DEADLINE;
use crate::harness::command::{run_command, run_json, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Deployment, environment};
use crate::web::Client;

const CONFIG: &str = r#"
    [destination.main]
    type = "rocketmq"
    name_servers = ["SERVER"]
    topic = [{ name = "NAME", queues = 1 }]
    group = [{ name = "NAME", topic = "NAME" }]

    [[route]]
    event_type = "Paid"
    destination = "main"
    key = "NAME"

    [[consumer]]
    name = "points"
    source = "main"
    group = "NAME"
    external = true
"#;

/// Stores one message in the first queue of a topic on each master, and returns the number of masters.
async fn send_to_each_master(admin: &Admin, topic: &str) -> usize {
    let message = Message { message_id: "e-1".into(), body: "{}".into(), ..Message::default() };
    let message = EncodedMessage::new(&message).unwrap();
    let masters = admin.masters().await.unwrap();
    for master in &masters {
        let link = Link::start(admin.clone(), master.address.clone(), false, Arc::default());
        let queue = Queue { topic: topic.into(), broker: master.name.clone(), id: 0 };
        let response = link.send(&queue, &[&message], Instant::now() + DEADLINE).await.unwrap();
        assert_eq!(response.code, 0, "{}", response.remark);
    }
    masters.len()
}

fn check_mistyped_group(deployment: &Deployment) {
    for start in ["group = [{ name = \"", "group = \""] {
        deployment.replace_in_config(start, &format!("{start}mistyped-"));
    }

    let status = run_command(&["status", "--json"], &deployment.config);
    let check = run_command(&["topology", "check"], &deployment.config);

    let document: serde_json::Value = serde_json::from_str(&status.stdout).unwrap();
    assert!(document["external"][0]["waiting"].is_null(), "{document}");
    assert!(status.mentions("the group or its topic does not exist"), "{document}");
    assert!(check.mentions("consumerGroup") && !check.mentions("topology apply"), "{}", check.stdout);
}

async fn check_lag_and_dead_letters(server: &str) {
    let admin = Admin::new(AdminOptions { deadline: DEADLINE, ..AdminOptions::new(server).unwrap() });
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let name = &deployment.name;
    let dead_topic = format!("%DLQ%{name}");
    deployment.write_config(&base_config(&deployment.store_url()));
    deployment.append_config(&CONFIG.replace("NAME", name).replace("SERVER", server));
    set_up(&deployment.config);
    let until_status = async |waiting: usize, dead: usize| {
        let expected = json!([{
            "consumer": "points", "queue": name, "waiting": waiting, "dead_letter_queue": dead_topic, "dead": dead,
        }]);
        let is_shown = async || run_json(&["status"], &deployment.config, 0)["external"] == expected;
        deployment.eventually(DEADLINE, &format!("status shows {expected}"), is_shown).await;
    };
    let mut sent = 0;
    for _ in 0..3 {
        sent += send_to_each_master(&admin, name).await;
    }
    until_status(sent, 0).await;

    let master = admin.masters().await.unwrap().remove(0).address;
    admin.put_group_offset(&master, name, name, 0, 1).await.unwrap();
    admin.create_topic(&dead_topic, TopicKind::Normal, 1).await.unwrap();
    let dead = send_to_each_master(&admin, &dead_topic).await;

    until_status(sent - 1, dead).await;
    let doctor = run_command(&["doctor"], &deployment.config);
    assert!(
        doctor.mentions("[group-dead-letters]") && !doctor.mentions("[queue-has-dead-letters]"),
        "{}",
        doctor.stdout
    );
    let relay = Child::monitored("relay", &deployment.config, &[]);
    relay.until_metric("consign_queue_messages", "points", |lag| lag == sent - 1).await;
    relay.until_metric("consign_queue_offset", "points", |offset| offset == 1).await;
    relay.until_metric("consign_dead_queue_messages", "points", |count| count == dead).await;
    let client = Client::of(&relay).await;
    client.until("/dead", &format!("{dead_topic}: {dead}")).await;
    client.until("/readyz", "ready\n").await;

    admin.delete_topic(&dead_topic).await.unwrap();
    until_status(sent - 1, 0).await;
    check_mistyped_group(&deployment);
    admin.delete_topic(name).await.unwrap();
    admin.delete_group(name).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ"]
async fn the_lag_and_the_dead_letters_are_shown_on_release_5() {
    Box::pin(check_lag_and_dead_letters(&environment("CONSIGN_TEST_ROCKETMQ_NAMESRV"))).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ 4 (--full)"]
async fn the_lag_and_the_dead_letters_are_shown_on_release_4() {
    Box::pin(check_lag_and_dead_letters(&environment("CONSIGN_TEST_ROCKETMQ4_NAMESRV"))).await;
}
