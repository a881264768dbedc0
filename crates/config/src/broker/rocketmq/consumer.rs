//! Checks of a consumer against its RocketMQ consumer group.
//!
//! A delivered message is hidden from other consumers for the group's `invisible` time, and is then delivered
//! again. A group subscribes by *tags*, and a message's tag is its event type unless the event sets another.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_broker::rocketmq::{Filter, MessageType};
use consign_core::finding::Finding;
use consign_core::route::Route;

use super::{GroupConfig, RocketMqConfig};
use crate::broker::Reader;
use crate::checker::Checker;

/// The store's timeout for a consumer transaction.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(15);

/// Rejects a group that would redeliver or dead-letter a message while the consumer is still processing it.
pub fn check_group(checker: &mut Checker<'_>, key: &str, group: &GroupConfig, reader: &Reader<'_>) {
    // The last prefetched message waits for `turns` rounds of transactions, each of which may run to its timeout.
    let concurrent = reader.workers.saturating_mul(reader.batch).max(1);
    let turns = usize::from(reader.prefetch).div_ceil(concurrent);
    let turns = u32::try_from(turns).unwrap_or(u32::MAX);
    let longest = TRANSACTION_TIMEOUT.saturating_mul(turns).saturating_add(reader.linger);
    if group.invisible <= longest {
        checker.reject(
            &format!("{key}.group"),
            format!(
                "group {:?} redelivers a message after {} s, but with a prefetch of {} processing may take \
                 {} s: raise the group's invisible_seconds to at least {}, or lower prefetch",
                group.name,
                group.invisible.as_secs(),
                reader.prefetch,
                longest.as_secs_f64(),
                longest.as_secs() + 1
            ),
        );
    }

    // With `keeps_refused`, a failed message goes back to the broker instead of being parked, so each attempt uses
    // up one of the broker's deliveries.
    let deliveries = group.retries.saturating_add(1);
    if group.keeps_refused() && reader.attempts_max > deliveries {
        checker.reject(
            &format!("{key}.attempts_max"),
            format!(
                "{} attempts are more than group {:?} allows: the broker dead-letters a message after \
                 delivery {deliveries}; lower attempts_max or raise the group's retries",
                reader.attempts_max, group.name
            ),
        );
    }
}

/// Rejects event types that are missing from the group's tags, if those tags are event types. The proxy would
/// acknowledge such messages without delivering them.
pub fn check_tags(checker: &mut Checker<'_>, key: &str, group: &GroupConfig, reader: &Reader<'_>) {
    let Filter::Tag(tags) = &group.subscription.filter else { return };
    let tags: BTreeSet<&str> = tags.split(" || ").collect();
    let missing: Vec<&String> = reader.events.iter().filter(|it| !tags.contains(it.as_str())).collect();
    // Tags need not be event types: they can come from a column, or from an event's header, which the config does
    // not show. Assume the latter for an external consumer if none of its event types is a tag.
    if reader.has_tag_column || reader.external && missing.len() == reader.events.len() {
        return;
    }
    for event_type in missing {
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
    cluster: &RocketMqConfig,
    letter: &Route,
    queue: Option<&str>,
) {
    let mut report = |code, text: String, fix: &str| {
        checker.add_finding(Finding::error(code, format!("{key}.dead_letter"), text, fix));
    };

    if let Some(group) = queue.and_then(|queue| cluster.group(queue))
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
