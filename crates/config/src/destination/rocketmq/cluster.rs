//! What destinations of one cluster, the relay and its routes make of each other.

use std::collections::BTreeMap;

use consign_broker::rocketmq::MessageType;
use consign_core::finding::Finding;
use consign_core::relay::Order;
use consign_core::route::DestinationName;

use super::{DestinationConfig, GroupConfig, ONE_SUBSCRIPTION, RocketMqConfig, kind_word};
use crate::checker::Checker;

/// Where a relay or a consumer publishes: the key it stands at, the destination and the route key as written.
pub struct Target {
    /// The key of the config.
    pub key: String,
    pub destination: Option<String>,
    /// The route key: a topic when it has no placeholder.
    pub topic: Option<String>,
}

/// Checks what destinations, routes and relay make of each other.
pub fn check_relay(
    checker: &mut Checker<'_>,
    destinations: &BTreeMap<DestinationName, DestinationConfig>,
    order: Order,
    targets: &[Target],
) {
    let clusters = destinations.iter().filter_map(|(name, destination)| match destination {
        DestinationConfig::RocketMq(cluster) => Some((name, cluster.as_ref())),
        DestinationConfig::RabbitMq(_) | DestinationConfig::Embedded(_) | DestinationConfig::Http(_) => None,
    });
    let clusters: Vec<(&DestinationName, &RocketMqConfig)> = clusters.collect();
    for (index, (name, cluster)) in clusters.iter().enumerate() {
        if cluster.message_type == MessageType::Fifo && order == Order::Competing {
            checker.refuse(
                &format!("destination.{name}.message_type"),
                "\"fifo\" keeps no order while relay.mode is \"competing\", which sends events of one aggregate side by \
                 side: write relay.mode = \"ordered\", or use normal",
            );
        }
        let earlier = clusters[..index].iter().map(|(_, earlier)| *earlier);
        let earlier: Vec<_> = earlier.filter(|earlier| earlier.is_same_cluster(cluster)).collect();
        for earlier in &earlier {
            check_shared(checker, name, cluster, earlier);
        }
        let groups: Vec<_> = earlier.iter().flat_map(|earlier| &earlier.groups).collect();
        check_retry_topics(checker, name, cluster, &groups);
    }
    for target in targets {
        let named = clusters.iter().find(|(name, _)| Some(name.as_str()) == target.destination.as_deref());
        if let (Some((name, cluster)), Some(topic)) = (named, &target.topic) {
            check_target(checker, &target.key, name, cluster, topic);
        }
    }
}

/// What two destinations of one cluster say of the same group or topic.
fn check_shared(
    checker: &mut Checker<'_>,
    name: &DestinationName,
    cluster: &RocketMqConfig,
    earlier: &RocketMqConfig,
) {
    for (at, group) in cluster.groups.iter().enumerate() {
        if earlier.group(&group.name).is_some() {
            let text = format!(
                "{:?} is a group of another destination at the same proxy: {ONE_SUBSCRIPTION}",
                group.name
            );
            checker.refuse(&format!("destination.{name}.group[{at}].name"), text);
        }
    }
    for (at, topic) in cluster.topics.iter().enumerate() {
        let Some(other) = earlier.topic(&topic.name).filter(|other| other.kind != topic.kind) else {
            continue;
        };
        let (this, other) = (kind_word(&topic.kind), kind_word(&other.kind));
        checker.tolerate(Finding::error(
            "topic-contradicts",
            format!("destination.{name}.topic[{at}].type"),
            format!(
                "{:?} is a topic of type {this} here and of type {other} in another destination at the same proxy: the broker \
                 has one of them, and refuses what is sent by the other",
                topic.name
            ),
            "give every type of messages a topic of its own",
        ));
    }
}

/// Refused deliveries wait in a topic that is named `%RETRY%`, group, `_`, topic (`KeyBuilder` of apache/rocketmq): two groups may
/// have one and the same, and then each gets what the other refused.
fn check_retry_topics(
    checker: &mut Checker<'_>,
    name: &DestinationName,
    cluster: &RocketMqConfig,
    others: &[&GroupConfig],
) {
    let retry_topic = |group: &GroupConfig| format!("{}_{}", group.name, group.subscription.topic);
    for (at, group) in cluster.groups.iter().enumerate() {
        let mut earlier = others.iter().copied().chain(&cluster.groups[..at]);
        let collides =
            |other: &&GroupConfig| other.name != group.name && retry_topic(other) == retry_topic(group);
        if let Some(other) = earlier.find(collides) {
            let text = format!(
                "{:?} on topic {:?} and {:?} on topic {:?} share the topic %RETRY%{}, and each would get the messages that the \
                 other refused: give one of the groups another name",
                group.name,
                group.subscription.topic,
                other.name,
                other.subscription.topic,
                retry_topic(group)
            );
            checker.refuse(&format!("destination.{name}.group[{at}].name"), text);
        }
    }
}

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
    let fix = format!("the route key is the topic, add it to the topics of [destination.{name}]");
    if !checker.known(key, topic, &names, &fix) {
        return;
    }
    let Some(declared) = cluster.topic(topic).filter(|declared| !cluster.may_send_to(declared)) else {
        return;
    };
    checker.refuse(
        key,
        format!(
            "{topic:?} is a topic of type {}, which takes no messages of type {}: use another topic, or change \
             message_type of [destination.{name}]",
            kind_word(&declared.kind),
            cluster.message_word()
        ),
    );
}
