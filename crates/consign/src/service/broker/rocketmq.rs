//! A service on RocketMQ: one topic, and for each queue name a consumer group that filters by event type.

use std::collections::{BTreeMap, BTreeSet};

use consign_broker::rocketmq::administration::is_outage as is_rocketmq_outage;
use consign_broker::rocketmq::{
    Admin, AdminOptions, DestinationOptions, Filter, MessageType, Options, SourceOptions, Subscription,
    Topic, TopicKind, Topology,
};
use consign_core::relay::Order;

use super::BrokerNeeds;
use crate::adapters::{AnyBroker, OpenError};
use crate::opening::retry_while_unavailable;

/// The number of queues of a declared topic, on each broker.
const TOPIC_QUEUES: u32 = 8;

/// Returns the settings of the producer and the groups for `Consign::start`. If the service declares its queues,
/// this also creates the topic and the groups, which needs the `name_servers`.
pub async fn open(
    url: &str,
    name_servers: Option<&str>,
    topic: &str,
    needs: BrokerNeeds<'_>,
) -> Result<AnyBroker, OpenError> {
    let BrokerNeeds { subscriptions, declares, relay, stop, .. } = needs;
    let ordered = relay.order != Order::Pipelined;
    let connect: Options = url.parse().map_err(OpenError::new)?;
    let admin = name_servers.map(AdminOptions::new).transpose().map_err(OpenError::new)?.map(|options| {
        let Options { credentials, tls, .. } = connect.clone();
        Box::new(Admin::new(AdminOptions { credentials, tls, ..options }))
    });
    check_name(topic)?;

    let mut event_types: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (_, wanted) in subscriptions {
        event_types.entry(&wanted.queue).or_default().extend(wanted.event_types.iter().map(String::as_str));
    }
    let mut groups = Vec::new();
    for (group, event_types) in event_types {
        check_name(group)?;
        let subscription = Subscription { topic: topic.into(), filter: filter(group, event_types)? };
        groups.push(SourceOptions { ordered, ..SourceOptions::new(connect.clone(), group, subscription) });
    }

    let (kind, message_type) =
        if ordered { (TopicKind::Fifo, MessageType::Fifo) } else { (TopicKind::Normal, MessageType::Normal) };
    if declares {
        let advice = "declaring a RocketMQ topic needs the name servers: pass them to `Consign::rocketmq`";
        let admin = admin.as_deref().ok_or_else(|| OpenError::new(advice))?;
        let topics = vec![Topic { name: topic.into(), kind, queues: TOPIC_QUEUES }];
        let topology = Topology {
            topics,
            groups: groups.iter().map(SourceOptions::to_group).collect(),
            transactions: None,
        };
        retry_while_unavailable("broker", stop, is_rocketmq_outage, || topology.apply(admin))
            .await
            .map_err(OpenError::new)?;
    }

    let options =
        DestinationOptions { topics: vec![topic.into()], message_type, ..DestinationOptions::new(connect) };
    Ok(AnyBroker::RocketMq(Box::new(options), groups, admin))
}

fn check_name(name: &str) -> Result<(), OpenError> {
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"%|_-".contains(&byte);
    if (1..=120).contains(&name.len()) && name.bytes().all(is_valid) {
        return Ok(());
    }
    Err(OpenError::new(format_args!(
        "{name:?} is not a valid RocketMQ topic or group: use 1 to 120 letters, digits, underscores and hyphens"
    )))
}

/// Returns the group's filter. A message's tag is its event type, and the proxy drops messages that match no tag.
/// An event type that cannot be a tag is therefore an error, because its messages would be lost silently.
fn filter(group: &str, event_types: BTreeSet<&str>) -> Result<Filter, OpenError> {
    if event_types.is_empty() || event_types.contains("*") || event_types.contains("#") {
        return Ok(Filter::All);
    }
    match event_types
        .iter()
        .find(|tag| tag.is_empty() || tag.trim() != **tag || tag.contains(['|', '*', '#']))
    {
        Some(tag) => Err(OpenError::new(format_args!(
            "group {group:?} cannot subscribe to {tag:?}, because RocketMQ matches whole tags: list each event \
             type, or use \"*\" for all types"
        ))),
        None => Ok(Filter::Tag(Vec::from_iter(event_types).join(" || "))),
    }
}
