//! The queue or consumer group that a consumer reads.

use std::collections::BTreeMap;

use consign_core::route::DestinationName;

use super::ConsumerContext;
use crate::broker::{DestinationConfig, Reads, TYPES};
use crate::checker::Checker;
use crate::raw::RawConsumer;

/// Validates `source` with `queue` or `group`, whichever its type has. Returns the destination and that name.
pub fn source(
    checker: &mut Checker<'_>,
    key: &str,
    raw: &mut RawConsumer,
    context: &ConsumerContext<'_>,
) -> Option<(DestinationName, String)> {
    let source_key = format!("{key}.source");
    let queue_key = format!("{key}.queue");
    let group_key = format!("{key}.group");
    let source = checker.required(&source_key, raw.source.take(), "source = \"DESTINATION\"");
    let queue = raw.queue.take();
    let group = raw.group.take();

    let named = |name: &str| context.destinations.get(&DestinationName::new(name));
    let reads_group = match source.as_deref().and_then(named).map(DestinationConfig::reads) {
        Some(Reads::Groups) => true,
        Some(Reads::Queues) => false,
        Some(Reads::Nothing) => {
            checker.reject(
                &source_key,
                "cannot consume from an http destination: route its follow-up events to a broker and \
                 consume them there",
            );
            return None;
        }
        // The source is missing or invalid, which is reported elsewhere. Go by the key that is written.
        None => group.is_some(),
    };

    let types = TYPES.iter().filter_map(|(name, reads)| (*reads == Reads::Groups).then_some(*name));
    let types = types.collect::<Vec<_>>().join(" or ");
    let (name_key, name) = if reads_group {
        if queue.is_some() {
            checker.reject(
                &queue_key,
                format!("does not apply to a source of type {types}: write group = \"NAME\""),
            );
        }
        let name = checker.required(&group_key, group, "group = \"NAME\"")?;
        (group_key, name)
    } else {
        if group.is_some() {
            checker.reject(
                &group_key,
                format!("applies to a source of type {types} only: write queue = \"NAME\""),
            );
        }
        let name = checker.required(&queue_key, queue, "queue = \"NAME\"")?;
        (queue_key, name)
    };

    let source = source?;
    if !checker.known_destination(&source_key, &source, context.names) {
        return None;
    }
    let source = DestinationName::new(source);
    let destination = context.destinations.get(&source)?;
    let what = if reads_group { "groups" } else { "queues" };
    let fix = format!("add it to the {what} of [destination.{source}]");
    checker.known(&name_key, &name, &destination.queue_names(), &fix);
    Some((source, name))
}

/// Rejects two consumers in one group, because each would receive only some of the messages.
pub fn check_shared_groups(checker: &mut Checker<'_>, raw: &[RawConsumer]) {
    let mut first_readers = BTreeMap::new();
    for (index, consumer) in raw.iter().enumerate() {
        let Some(group) = &consumer.group else { continue };
        let first: usize = *first_readers.entry((&consumer.source, group)).or_insert(index);
        if first < index {
            let name = raw[first].name.as_deref().unwrap_or_default();
            let text = format!(
                "consumer {name:?} also reads group {group:?}, and a group delivers each message to only \
                 one member: give each consumer its own group"
            );
            checker.reject(&format!("consumer[{index}].group"), text);
        }
    }
}
