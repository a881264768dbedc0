//! The queue or RocketMQ consumer group that a consumer reads.

use std::time::Duration;

use consign_broker::rabbitmq::QueueKind;
use consign_broker::rocketmq::{Filter, MessageType};
use consign_core::finding::Finding;
use consign_core::route::{DestinationName, Route};

use super::Context;
use crate::checker::Checker;
use crate::destination::{DestinationConfig, GroupConfig};
use crate::raw::RawConsumer;

/// The store's timeout for a consumer transaction.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(15);

pub fn source(
    checker: &mut Checker<'_>,
    key: &str,
    raw: &mut RawConsumer,
    context: &Context<'_>,
) -> Option<(DestinationName, String)> {
    let (source_key, queue_key, group_key) =
        (format!("{key}.source"), format!("{key}.queue"), format!("{key}.group"));
    let source = checker.required(&source_key, raw.source.take(), "source = \"DESTINATION\"");
    let (queue, group) = (raw.queue.take(), raw.group.take());
    let named = |name: &str| context.destinations.get(&DestinationName::new(name));
    let of_group = match source.as_deref().and_then(named) {
        Some(DestinationConfig::RocketMq(_)) => true,
        Some(DestinationConfig::RabbitMq(_) | DestinationConfig::Embedded(_)) => false,
        Some(DestinationConfig::Http(_)) => {
            checker.reject(
                &source_key,
                "cannot consume from an http destination: route its follow-up events to a broker and \
                 consume them there",
            );
            return None;
        }
        None => group.is_some(),
    };
    let (name_key, name) = if of_group {
        if queue.is_some() {
            checker.reject(&queue_key, "does not apply to a source of type rocketmq: write group = \"NAME\"");
        }
        let name = checker.required(&group_key, group, "group = \"NAME\"")?;
        (group_key, name)
    } else {
        if group.is_some() {
            checker.reject(&group_key, "applies to a source of type rocketmq only: write queue = \"NAME\"");
        }
        let name = checker.required(&queue_key, queue, "queue = \"NAME\"")?;
        (queue_key, name)
    };
    let source = source?;
    if !checker.known(&source_key, &source, context.names, &format!("add [destination.{source}]")) {
        return None;
    }
    let source = DestinationName::new(source);
    let destination = context.destinations.get(&source)?;
    let what = if of_group { "groups" } else { "queues" };
    let fix = format!("add it to the {what} of [destination.{source}]");
    checker.known(&name_key, &name, &destination.queue_names(), &fix);
    if let DestinationConfig::RabbitMq(broker) = destination {
        let stream =
            broker.topology.queues.iter().any(|known| known.name == name && known.kind == QueueKind::Stream);
        if stream && !raw.external {
            let text = format!(
                "{name:?} is a stream, which does not track acknowledgements: consume from a quorum \
                     queue"
            );
            checker.reject(&name_key, text);
        }
    }
    Some((source, name))
}

/// Rejects two consumers in one group, because each would receive only some of the messages.
pub fn check_shared_groups(checker: &mut Checker<'_>, raw: &[RawConsumer]) {
    for (index, consumer) in raw.iter().enumerate() {
        let Some(group) = &consumer.group else { continue };
        let earlier =
            raw[..index].iter().find(|it| it.group.as_ref() == Some(group) && it.source == consumer.source);
        if let Some(earlier) = earlier {
            let name = earlier.name.as_deref().unwrap_or_default();
            let text = format!(
                "consumer {name:?} also reads group {group:?}, and a group delivers each message to only \
                 one member: give each consumer its own group"
            );
            checker.reject(&format!("consumer[{index}].group"), text);
        }
    }
}

/// The settings that determine how long a consumer may hold a delivery. See [`super::ConsumerConfig`].
pub struct Load {
    pub prefetch: u16,
    pub workers: usize,
    pub batch: usize,
    pub linger: Duration,
    pub attempts_max: u32,
}

/// Rejects a group that would redeliver or dead-letter a message while the consumer is still processing it.
pub fn check_group(checker: &mut Checker<'_>, key: &str, group: &GroupConfig, load: &Load) {
    let concurrent = load.workers.saturating_mul(load.batch).max(1);
    let turns = usize::from(load.prefetch).div_ceil(concurrent);
    let turns = u32::try_from(turns).unwrap_or(u32::MAX);
    let longest = TRANSACTION_TIMEOUT.saturating_mul(turns).saturating_add(load.linger);
    if group.invisible <= longest {
        checker.reject(
            &format!("{key}.group"),
            format!(
                "group {:?} redelivers a message after {} s, but with a prefetch of {} processing may take \
                 {} s: raise the group's invisible_seconds to at least {}, or lower prefetch",
                group.name,
                group.invisible.as_secs(),
                load.prefetch,
                longest.as_secs_f64(),
                longest.as_secs() + 1
            ),
        );
    }
    let deliveries = group.retries.saturating_add(1);
    if group.keeps_refused() && load.attempts_max > deliveries {
        checker.reject(
            &format!("{key}.attempts_max"),
            format!(
                "{} attempts are more than group {:?} allows: the broker dead-letters a message after \
                 delivery {deliveries}; lower attempts_max or raise the group's retries",
                load.attempts_max, group.name
            ),
        );
    }
}

/// Rejects event types that are missing from the group's tags. The proxy would acknowledge such messages
/// without delivering them.
pub fn check_tags(checker: &mut Checker<'_>, key: &str, group: &GroupConfig, events: &[String]) {
    let Filter::Tag(tags) = &group.subscription.filter else { return };
    for event_type in events.iter().filter(|event_type| tags.split(" || ").all(|tag| tag != **event_type)) {
        let text = format!(
            "{event_type:?} is not among the tags of group {:?}, so the consumer would never receive it: \
             add it to the group's tags or remove it from events",
            group.name
        );
        checker.reject(&format!("{key}.events"), text);
    }
}

/// Reports a RocketMQ dead-letter route that loops back to the consumer or cannot accept dead letters.
pub fn check_dead_letter(
    checker: &mut Checker<'_>,
    key: &str,
    source: Option<(&DestinationName, &GroupConfig)>,
    letter: &Route,
    context: &Context<'_>,
) {
    let Some(DestinationConfig::RocketMq(cluster)) = context.destinations.get(&letter.destination) else {
        return;
    };
    let mut report = |code, text: String, fix: &str| {
        checker.add_finding(Finding::error(code, format!("{key}.dead_letter"), text, fix));
    };
    if let Some((source, group)) = source
        && *source == letter.destination
        && group.subscription.topic == letter.key
    {
        report(
            "dead-letters-return",
            format!(
                "{:?} is the topic that group {:?} reads, so dead letters would be redelivered forever",
                letter.key, group.name
            ),
            "use a separate topic for dead letters, or remove dead_letter to store them in \
             consign_dead_delivery",
        );
    }
    if matches!(cluster.message_type, MessageType::Delay(_)) {
        report(
            "dead-letters-undated",
            format!(
                "destination {} delays messages relative to created_at, which dead letters lack, so they \
                 are stored in consign_dead_delivery instead",
                letter.destination
            ),
            "use a destination with message_type = \"normal\", or remove dead_letter",
        );
    }
}
