//! Tests the admin client against a real cluster.

use consign_rocketmq::TopicKind;
use consign_rocketmq::admin::{Admin, AdminError, AdminOptions, DISCARDED_TOPIC, GroupConfig, ServerVersion};
use consign_testkit::random::unique;
use consign_testkit::waiting::wait_for as eventually;

use crate::remoting::{send, send_expired_half};

use crate::broker::admin;

async fn master(admin: &Admin) -> String {
    let masters = admin.masters().await.unwrap();
    assert_eq!(masters.len(), 1, "{masters:?}");
    masters[0].address.clone()
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn topics_of_every_kind_are_made_found_routed_and_deleted() {
    let admin = admin();
    let broker = master(&admin).await;
    for kind in [TopicKind::Normal, TopicKind::Fifo, TopicKind::Delay, TopicKind::Transaction] {
        let name = unique("kind");
        assert_eq!(admin.topic(&broker, &name).await.unwrap(), None);
        assert_eq!(admin.route(&name).await.unwrap(), None);

        admin.create_topic(&name, kind.clone(), 3).await.unwrap();
        admin.create_topic(&name, kind.clone(), 3).await.unwrap();

        let topic = admin.topic(&broker, &name).await.unwrap().unwrap();
        assert_eq!((topic.name.as_str(), topic.kind()), (name.as_str(), kind.clone()));
        assert_eq!((topic.read_queues, topic.write_queues), (3, 3));
        assert!(topic.readable() && topic.writable());
        assert_eq!(topic.order, kind == TopicKind::Fifo);
        let route = eventually("the route", async || admin.route(&name).await.unwrap()).await;
        assert_eq!(route.queues.len(), 1);
        assert_eq!(route.queues[0].master.as_deref(), Some(broker.as_str()));
        assert_eq!(route.queues[0].write_queues, 3);

        admin.delete_topic(&name).await.unwrap();
        assert_eq!(admin.topic(&broker, &name).await.unwrap(), None);
    }
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn groups_keep_their_order_flag_retries_and_offsets() {
    let admin = admin();
    let broker = master(&admin).await;
    let group = unique("group");
    let topic = unique("topic");
    admin.create_topic(&topic, TopicKind::Fifo, 1).await.unwrap();
    assert_eq!(admin.group_offset(&broker, &group, &topic, 0).await.unwrap(), None);
    assert_eq!(admin.group(&broker, &group).await.unwrap(), None);
    assert_eq!(admin.group(&broker, &group).await.unwrap(), None, "the query must not create the group");

    admin.create_group(&group, true, 3).await.unwrap();

    assert_eq!(admin.group(&broker, &group).await.unwrap(), Some(GroupConfig::new(group.as_str(), true, 3)));
    assert_eq!(admin.consumers(&broker, &group).await.unwrap(), None);
    assert_eq!(admin.group_offset(&broker, &group, &topic, 0).await.unwrap(), None);
    admin.put_group_offset(&broker, &group, &topic, 0, 5).await.unwrap();
    assert_eq!(admin.group_offset(&broker, &group, &topic, 0).await.unwrap(), Some(5));
    admin.delete_group(&group).await.unwrap();
    admin.delete_topic(&topic).await.unwrap();
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_broker_reports_its_settings_version_and_disk_usage() {
    let admin = admin();
    let broker = master(&admin).await;

    let settings = admin.settings(&broker).await.unwrap();
    let runtime = admin.runtime(&broker).await.unwrap();

    for name in ["flushDiskType", "brokerRole"] {
        assert!(settings.text(name).is_some(), "{name}");
    }
    for name in [
        "inSyncReplicas",
        "transactionTimeOut",
        "transactionCheckInterval",
        "transactionCheckMax",
        "fileReservedTime",
    ] {
        assert!(settings.number(name).is_some(), "{name}");
    }
    assert_eq!(settings.flag("autoCreateTopicEnable"), Some(false));
    let version = runtime.version.unwrap();
    assert!(version >= ServerVersion { major: 5, minor: 3, patch: 0 }, "{version}");
    assert!(runtime.disk_used.is_some_and(|used| used > 0.0), "{runtime:?}");
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_message_is_found_by_its_id_and_pulled_from_its_queue() {
    let admin = admin();
    let broker = master(&admin).await;
    let group = unique("group");
    let topic = unique("topic");
    let id = unique("id");
    admin.create_topic(&topic, TopicKind::Normal, 1).await.unwrap();
    admin.create_group(&group, false, 3).await.unwrap();
    let before = admin.pull(&broker, &group, &topic, 0, 0, 32).await.unwrap();
    assert_eq!((before.messages.len(), before.more), (0, false));
    assert_eq!(admin.copies(&broker, &topic, &id).await.unwrap(), []);

    send(&broker, &topic, &id, b"paid").await;
    send(&broker, &topic, &id, b"paid").await;

    let copies = eventually("the index", async || {
        Some(admin.copies(&broker, &topic, &id).await.unwrap()).filter(|copies| copies.len() == 2)
    })
    .await;
    assert_eq!(copies[0].message_id(), Some(id.as_str()));
    assert_eq!(copies[0].tag(), Some("paid"));
    assert_eq!(copies[0].keys().collect::<Vec<_>>(), [format!("{id}-key")]);
    assert_eq!(&copies[0].body[..], b"paid");
    assert_ne!(copies[0].log_offset, copies[1].log_offset);
    assert_eq!(admin.end_offset(&broker, &topic, 0).await.unwrap(), 2);
    let second = admin.pull(&broker, &group, &topic, 0, 1, 32).await.unwrap();
    assert_eq!((second.messages.len(), second.next_offset), (1, 2));
    assert_eq!(second.messages[0].queue_offset, 1);
    assert!(!admin.pull(&broker, &group, &topic, 0, 2, 32).await.unwrap().more);
    admin.delete_group(&group).await.unwrap();
    admin.delete_topic(&topic).await.unwrap();
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_discarded_half_message_is_found_only_in_the_system_topic() {
    let admin = admin();
    let broker = master(&admin).await;
    let topic = unique("half");
    let id = unique("id");
    admin.create_topic(&topic, TopicKind::Transaction, 1).await.unwrap();

    send_expired_half(&broker, &topic, &id, b"order 1").await;

    let discarded = async || {
        let copies = admin.copies(&broker, DISCARDED_TOPIC, &id).await.unwrap();
        Some(copies).filter(|copies| copies.len() == 1)
    };
    let copies = eventually("the discarded message", discarded).await;
    assert_eq!(copies[0].topic, DISCARDED_TOPIC);
    assert_eq!(copies[0].real_topic(), Some(topic.as_str()));
    assert_eq!(copies[0].property("colour"), Some("red"));
    assert_eq!(&copies[0].body[..], b"order 1");
    assert_eq!(admin.copies(&broker, &topic, &id).await.unwrap(), [], "a discarded message is not visible");

    admin.delete_topic(&topic).await.unwrap();
}

#[tokio::test]
async fn a_closed_port_is_an_error_that_names_the_address() {
    let address = format!("127.0.0.1:{}", consign_testkit::servers::closed_port());

    let error = Admin::new(AdminOptions::new(&address).unwrap()).masters().await.unwrap_err();

    assert!(matches!(error, AdminError::Unreachable { .. }), "{error}");
    assert!(error.to_string().contains(&address), "{error}");
}
