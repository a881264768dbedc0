//! RocketMQ server configurations that can lose or duplicate messages. These tests reconfigure the servers.

use std::time::Duration;

use consign_broker::rocketmq::{Options, RocketMqLedger};
use consign_core::transaction::marker::Unconfirmed;
use consign_core::transaction::message::TransactionKey;
use consign_core::transaction::repair::Ledger;

use consign_rocketmq::{Message, Producer, TopicKind};
use tokio::time::Instant;

use crate::DEADLINE;
use crate::harness::rocketmq::entry;
use crate::harness::{Child, assert_contains, consign, text};
use crate::servers::{FURTHER_PROXY, STRICT_ROCKETMQ, Scene, setting};

fn checked(config: &std::path::Path) -> String {
    let output = consign(&["topology", "check", "--json", "--config", text(config)]);
    String::from_utf8(output.stdout).unwrap()
}

/// apache/rocketmq#6950, #9567. A broker cannot see the consumers behind a proxy in cluster mode. If
/// consumers with different tags join one group, they lose each other's messages.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_member_with_other_tags_does_not_join_a_group_behind_a_proxy_in_cluster_mode() {
    const DIFFERS: &str = "group-subscription-differs";
    const HIDDEN: &str = "group-members-hidden";
    let (scene, url) = Scene::behind_two_proxies(|_| {}).await;
    let site = &scene.place;
    let behind = |file: &str, tag: &str, remoting: Vec<String>| {
        site.rewritten(file, |table| {
            let points = entry(entry(table, "destination"), "points");
            points.insert("url".into(), url.as_str().into());
            points.insert("remoting_endpoints".into(), remoting.into());
            let group = points["group"][0].as_table_mut().unwrap();
            group.insert("tags".into(), vec![tag].into());
        })
    };
    let remoting = vec![setting(FURTHER_PROXY, "REMOTING")];
    let first = behind("first.toml", "OrderPaid", remoting.clone());
    let other = behind("other.toml", "OrderCreated", remoting);
    let blind = behind("blind.toml", "OrderCreated", Vec::new());

    let _first = Child::start("consume", &first, &[]);
    let reported = async || checked(&other).contains(DIFFERS);
    site.world.eventually(DEADLINE, "the proxy knows the first member", reported).await;
    let mut second = Child::start("consume", &other, &[]);
    let ended = second.wait(DEADLINE).await;

    assert_eq!(ended.code(), Some(1), "{}", second.log());
    assert!(second.log().contains("cannot join group"), "{}", second.log());
    let (same, unasked) = (checked(&first), checked(&blind));
    assert!(!same.contains(DIFFERS) && !same.contains(HIDDEN), "{same}");
    assert!(!unasked.contains(DIFFERS) && unasked.contains(HIDDEN), "{unasked}");
    site.clean().await;
}

/// A broker without a message index also responds "not found" (`DefaultMessageStore` of apache/rocketmq).
/// Treating that as a missing message would resend every committed message at each lookup.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_committed_message_is_not_missing_where_the_broker_writes_no_index() {
    const WAIT: Duration = Duration::from_secs(5);
    let scene = Scene::over_strict_rocketmq(|_| {}).await;
    let site = &scene.place;
    let (topic, group) = (site.topic(), format!("{}-points-award", site.world.name));
    let connect: Options = setting(STRICT_ROCKETMQ, "URL").parse().unwrap();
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
        site.behind(&group, &topic).await > 0
    };
    site.world.eventually(DEADLINE, "the message is in its topic", stored).await;

    let sought = Unconfirmed {
        key: TransactionKey::new("committed").unwrap(),
        topic: topic.clone(),
        message: None,
        digest: String::new(),
        attempts: 1,
        age: Duration::ZERO,
    };
    let answers = RocketMqLedger::new(site.admin.clone()).holds(&[sought]).await;

    let error = answers[0].as_ref().expect_err("a lookup without an index must fail");
    assert!(error.to_string().contains("indexFileWriteEnable=true"), "{error}");
    assert!(checked(&site.config).contains("messages-not-indexed"));
    site.clean().await;
}

/// apache/rocketmq#7306. Proxies in cluster mode share their client lists through a consumer group that they
/// do not create. If the broker does not create it either, members behind different proxies each receive
/// every message.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_missing_proxy_sync_group_is_an_error_until_it_is_created() {
    const TOPIC: &str = "DefaultHeartBeatSyncerTopic";
    const APART: &str = "proxies-apart";
    let scene = Scene::over_strict_rocketmq(|_| {}).await;
    let site = &scene.place;
    assert!(!checked(&site.config).contains(APART), "no proxy is in cluster mode");

    // Create the topic, as the first proxy in cluster mode does at startup.
    site.admin.create_topic(TOPIC, TopicKind::Normal, 1).await.unwrap();
    let apart = checked(&site.config);
    site.prepare();
    let mended = checked(&site.config);

    site.admin.delete_topic(TOPIC).await.unwrap();
    site.admin.delete_group(&format!("CID_{TOPIC}")).await.unwrap();
    site.clean().await;
    assert_contains(&apart, &[APART, "run consign topology apply"]);
    assert!(!mended.contains(APART), "{mended}");
}
