//! RocketMQ server configurations that can lose or duplicate messages. These tests reconfigure the servers.

use std::time::Duration;

use consign_broker::rocketmq::{Options, RocketMqLedger};
use consign_core::transaction::marker::Unconfirmed;
use consign_core::transaction::message::TransactionKey;
use consign_core::transaction::repair::Ledger;

use consign_rocketmq::{Message, Producer, TopicKind};
use tokio::time::Instant;

use crate::DEADLINE;
use crate::harness::command::{run_command, set_up};
use crate::harness::config::section_mut;
use crate::harness::{Child, assert_contains, server_setting};
use crate::rocketmq::{deploy_on_rocketmq, deploy_on_strict_rocketmq};
use crate::servers::FURTHER_PROXY;

fn check_topology(config: &std::path::Path) -> String {
    run_command(&["topology", "check", "--json"], config).stdout
}

/// apache/rocketmq#6950, #9567. A broker cannot see the consumers behind a proxy in cluster mode. If
/// consumers with different tags join one group, they lose each other's messages.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn a_member_with_other_tags_does_not_join_a_group_behind_a_proxy_in_cluster_mode() {
    const DIFFERS: &str = "group-subscription-differs";
    const HIDDEN: &str = "group-members-hidden";
    let (mut servers, deployment) = deploy_on_rocketmq(|_| {}).await;
    servers.start_temporary(FURTHER_PROXY);
    let url = server_setting(FURTHER_PROXY, "URL");
    let behind = |file: &str, tag: &str, remoting: Vec<String>| {
        deployment.copy_parsed_config(file, |table| {
            let points = section_mut(section_mut(table, "destination"), "points");
            points.insert("url".into(), url.as_str().into());
            points.insert("remoting_endpoints".into(), remoting.into());
            let group = points["group"][0].as_table_mut().unwrap();
            group.insert("tags".into(), vec![tag].into());
        })
    };
    let remoting = vec![server_setting(FURTHER_PROXY, "REMOTING")];
    let first = behind("first.toml", "OrderPaid", remoting.clone());
    let other = behind("other.toml", "OrderCreated", remoting);
    let blind = behind("blind.toml", "OrderCreated", Vec::new());

    let _first = Child::start("consume", &first, &[]);
    let reported = async || check_topology(&other).contains(DIFFERS);
    deployment.eventually(DEADLINE, "the proxy knows the first member", reported).await;
    let mut second = Child::start("consume", &other, &[]);
    let ended = second.wait(DEADLINE).await;

    assert_eq!(ended.code(), Some(1), "{}", second.log());
    assert!(second.log().contains("cannot join group"), "{}", second.log());
    let same = check_topology(&first);
    let unasked = check_topology(&blind);
    assert!(!same.contains(DIFFERS) && !same.contains(HIDDEN), "{same}");
    assert!(!unasked.contains(DIFFERS) && unasked.contains(HIDDEN), "{unasked}");
}

/// A broker without a message index also responds "not found" (`DefaultMessageStore` of apache/rocketmq).
/// Treating that as a missing message would resend every committed message at each lookup.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn a_committed_message_is_not_missing_where_the_broker_writes_no_index() {
    const WAIT: Duration = Duration::from_secs(5);
    let (_servers, deployment) = deploy_on_strict_rocketmq(|_| {}).await;
    let topic = deployment.topic();
    let group = format!("{}-points-award", deployment.name);
    let connect: Options = deployment.broker.url().parse().unwrap();
    let producer = Producer::start(&connect, [topic.clone()]).await.unwrap();
    let stored = async || {
        let message = Message {
            topic: topic.clone(),
            message_id: "committed".into(),
            body: "{}".into(),
            ..Message::default()
        };
        // This broker never confirms that a message is durable, so ignore the result.
        drop(producer.send(message, Instant::now() + WAIT).await);
        deployment.group_lag(&group, &topic).await > 0
    };
    deployment.eventually(DEADLINE, "the message is in its topic", stored).await;

    let sought = Unconfirmed {
        key: TransactionKey::new("committed").unwrap(),
        topic: topic.clone(),
        message: None,
        digest: String::new(),
        attempts: 1,
        age: Duration::ZERO,
    };
    let answers = RocketMqLedger::new(deployment.rocketmq_admin()).holds(&[sought]).await;

    let error = answers[0].as_ref().expect_err("a lookup without an index must fail");
    assert!(error.to_string().contains("indexFileWriteEnable=true"), "{error}");
    assert!(check_topology(&deployment.config).contains("messages-not-indexed"));
}

/// apache/rocketmq#7306. Proxies in cluster mode share their client lists through a consumer group that they
/// do not create. If the broker does not create it either, members behind different proxies each receive
/// every message.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn a_missing_proxy_sync_group_is_an_error_until_it_is_created() {
    const TOPIC: &str = "DefaultHeartBeatSyncerTopic";
    const APART: &str = "proxies-apart";
    let (_servers, deployment) = deploy_on_strict_rocketmq(|_| {}).await;
    assert!(!check_topology(&deployment.config).contains(APART), "no proxy is in cluster mode");

    // Create the topic, as the first proxy in cluster mode does at startup.
    deployment.rocketmq_admin().create_topic(TOPIC, TopicKind::Normal, 1).await.unwrap();
    let apart = check_topology(&deployment.config);
    set_up(&deployment.config);
    let mended = check_topology(&deployment.config);

    deployment.rocketmq_admin().delete_topic(TOPIC).await.unwrap();
    deployment.rocketmq_admin().delete_group(&format!("CID_{TOPIC}")).await.unwrap();
    assert_contains(&apart, &[APART, "run `consign topology apply`"]);
    assert!(!mended.contains(APART), "{mended}");
}
