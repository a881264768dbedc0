//! Consistency checks across RocketMQ destinations, routes and the relay mode.
//!
//! A destination sends only one message type, so a config may have several destinations for one cluster. Each is
//! compared with the *earlier* ones, in the order of their names, so that a conflict is reported once.

use std::collections::BTreeMap;

use consign_broker::rocketmq::MessageType;
use consign_core::finding::Finding;
use consign_core::relay::Order;
use consign_core::route::DestinationName;

use super::{GroupConfig, ONE_SUBSCRIPTION, RocketMqConfig, kind_word};
use crate::broker::{DestinationConfig, Destinations, Target};
use crate::checker::Checker;

/// Checks that a destination agrees with the earlier ones of its cluster, its routes and the relay mode.
pub fn check(
    checker: &mut Checker<'_>,
    name: &DestinationName,
    cluster: &RocketMqConfig,
    all: &Destinations,
    order: Order,
    targets: &[Target],
) {
    if cluster.message_type == MessageType::Fifo && order == Order::Pipelined {
        checker.reject(
            &format!("destination.{name}.message_type"),
            "\"fifo\" cannot preserve order outside ordered mode, because the relay then publishes an aggregate's \
             events concurrently: set relay.mode = \"ordered\", or use \"normal\"",
        );
    }

    let mut groups = Vec::new();
    for (_, earlier) in all.range(..name) {
        if let DestinationConfig::RocketMq(earlier) = earlier
            && earlier.is_same_cluster(cluster)
        {
            check_shared(checker, name, cluster, earlier);
            groups.extend(&earlier.groups);
        }
    }
    check_retry_topics(checker, name, cluster, &groups);

    for target in targets {
        if let Some(topic) = &target.topic {
            check_target(checker, &target.key, name, cluster, topic);
        }
    }
}

/// Reports groups and topics that two destinations of one cluster define in conflicting ways.
fn check_shared(
    checker: &mut Checker<'_>,
    name: &DestinationName,
    cluster: &RocketMqConfig,
    earlier: &RocketMqConfig,
) {
    for (at, group) in cluster.groups.iter().enumerate() {
        if earlier.group(&group.name).is_some() {
            let text = format!(
                "group {:?} is also defined by another destination with the same proxy: {ONE_SUBSCRIPTION}",
                group.name
            );
            checker.reject(&format!("destination.{name}.group[{at}].name"), text);
        }
    }

    for (at, topic) in cluster.topics.iter().enumerate() {
        let Some(other) = earlier.topic(&topic.name).filter(|other| other.kind != topic.kind) else {
            continue;
        };
        let this = kind_word(&topic.kind);
        let other = kind_word(&other.kind);
        checker.add_finding(Finding::error(
            "topic-contradicts",
            format!("destination.{name}.topic[{at}].type"),
            format!(
                "topic {:?} has type {this} here but type {other} in another destination with the same \
                 proxy, so the broker will reject messages of one of the two types",
                topic.name
            ),
            "use a separate topic for each message type",
        ));
    }
}

/// Rejects groups that would share a retry topic and receive each other's failed messages. RocketMQ names it
/// `%RETRY%{group}_{topic}` (`KeyBuilder` in apache/rocketmq), which is ambiguous.
fn check_retry_topics(
    checker: &mut Checker<'_>,
    name: &DestinationName,
    cluster: &RocketMqConfig,
    others: &[&GroupConfig],
) {
    let retry_topic = |group: &GroupConfig| format!("{}_{}", group.name, group.subscription.topic);
    let mut owners: BTreeMap<String, &GroupConfig> =
        others.iter().map(|&group| (retry_topic(group), group)).collect();
    for (at, group) in cluster.groups.iter().enumerate() {
        let other = *owners.entry(retry_topic(group)).or_insert(group);
        if other.name != group.name {
            let text = format!(
                "group {:?} on topic {:?} and group {:?} on topic {:?} share the retry topic %RETRY%{}, so \
                 each would receive the other's failed messages: rename one of the groups",
                group.name,
                group.subscription.topic,
                other.name,
                other.subscription.topic,
                retry_topic(group)
            );
            checker.reject(&format!("destination.{name}.group[{at}].name"), text);
        }
    }
}

/// Requires the topic of a route or dead letter to be declared, and to accept the destination's message type. A
/// template is not checked, because its topics depend on the events.
fn check_target(
    checker: &mut Checker<'_>,
    key: &str,
    name: &DestinationName,
    cluster: &RocketMqConfig,
    topic: &str,
) {
    if topic.contains('{') {
        return;
    }
    let names: Vec<&str> = cluster.topics.iter().map(|topic| topic.name.as_str()).collect();
    let fix = format!("the route key is the topic name, so add this topic to [destination.{name}]");
    if !checker.known(key, topic, &names, &fix) {
        return;
    }

    let Some(declared) = cluster.topic(topic).filter(|declared| !cluster.may_send_to(declared)) else {
        return;
    };
    checker.reject(
        key,
        format!(
            "topic {topic:?} has type {} and does not accept {} messages: use another topic, or change \
             message_type in [destination.{name}]",
            kind_word(&declared.kind),
            cluster.message_word()
        ),
    );
}
