//! Push without a broker. A consumer with `push_to` and no `source` is a *direct consumer*: shorthand for a route from
//! the outboxes to its handler. It is not one of [`Config::consumers`], because it reads no queue.

use std::collections::BTreeMap;

use consign_core::push_types::{PushTypes, TypeSelection};
use consign_core::route::{DestinationName, RouteTable, Rule, Template};

use crate::Config;
use crate::checker::Checker;
use crate::consumer::applied::{ConsumerRecords, read_records};
use crate::consumer::{ConsumerContext, check_push_destination};
use crate::raw::RawConsumer;

/// The keys with which consign would recognize a duplicate.
const DEDUPLICATION_KEYS: [&str; 5] = ["key", "compare", "fingerprint", "compare_version", "compare_history"];

/// The other keys that apply only to messages from a queue.
const QUEUE_KEYS: &str = "external id_header type_header unwrap_json prefetch held_bytes message_bytes_max workers batch \
     batch_linger_milliseconds schema guard on_conflict dead_letter bind statement statements tombstone parked_max";

/// A consumer with `push_to` and no `source`.
#[derive(Clone, Debug)]
pub struct DirectConsumer {
    pub destination: DestinationName,
    pub records: ConsumerRecords,
    pub handler_keys: BTreeMap<String, String>,
}

pub fn is_direct(consumer: &RawConsumer) -> bool {
    let RawConsumer { push_to, source, queue, group, .. } = consumer;
    push_to.is_some() && source.is_none() && queue.is_none() && group.is_none()
}

/// Returns the direct consumers by name. `databases` has the names of `[database.NAME]`.
pub fn read_consumers(
    checker: &mut Checker<'_>,
    consumers: &[RawConsumer],
    databases: &[&str],
) -> BTreeMap<String, DirectConsumer> {
    let direct = consumers.iter().enumerate().filter(|(_, consumer)| is_direct(consumer));
    direct
        .filter_map(|(index, raw)| {
            let records = read_records(checker, &format!("consumer[{index}]"), raw, databases);
            let destination = super::destination_of(raw)?;
            let handler_keys = raw.handler_keys.clone();
            Some((raw.name.clone()?, DirectConsumer { destination, records, handler_keys }))
        })
        .collect()
}

/// Validates the direct consumers, and returns `routes` with their rules. Every `push_to` must be a name by now.
pub fn add_routes(
    checker: &mut Checker<'_>,
    consumers: &[RawConsumer],
    context: &ConsumerContext<'_>,
    mut routes: RouteTable,
) -> RouteTable {
    for (index, consumer) in consumers.iter().enumerate() {
        let section = format!("consumer[{index}]");
        if !is_direct(consumer) {
            let text = "applies only to a consumer with push_to and no source: remove it";
            checker.forbid(
                &section,
                &["only_types", "except_types", "timeout_seconds", "handler_keys"],
                text,
            );
            continue;
        }

        check_keys(checker, &section, consumer);
        let name = consumer.push_to.as_deref().unwrap_or_default();
        let destination = DestinationName::new(name);
        let key = format!("{section}.push_to");
        check_push_destination(checker, &key, name, context);

        // Retry policies, pauses and dead letters are looked up by destination, so the consumer cannot share one.
        let pushers = consumers.iter().filter(|other| other.push_to == consumer.push_to).count();
        if pushers > 1 || routes.leads_to(&destination) {
            let text = format!(
                "a route or another consumer also uses destination {name:?}, but a consumer without a source needs its \
                 own: declare a second destination with the same url"
            );
            checker.reject(&key, text);
        }

        let all = ["*".to_owned()];
        for event_type in if consumer.events.is_empty() { &all[..] } else { &consumer.events } {
            check_overlap(checker, &section, event_type, &destination, &routes);
            let key = Template::parse("{event_type}").expect("the constant is a valid template");
            let rule =
                Rule { event_type: event_type.clone(), destination: destination.clone(), key, retry: None };
            routes = routes.with_push_rule(rule);
        }
        routes = routes.with_push_types(destination, read_types(checker, &section, consumer));
    }
    routes
}

fn read_types(checker: &mut Checker<'_>, section: &str, consumer: &RawConsumer) -> PushTypes {
    let selection = match (&consumer.only_types[..], &consumer.except_types[..]) {
        ([], []) => TypeSelection::All,
        ([], except) => TypeSelection::Except(except.iter().cloned().collect()),
        (only, _) => {
            checker.forbid(
                section,
                &["except_types"],
                "cannot be combined with only_types: remove one of them",
            );
            TypeSelection::Only(only.iter().cloned().collect())
        }
    };

    let key = format!("{section}.timeout_seconds");
    let timeouts = consumer.timeout_seconds.iter();
    let timeouts =
        timeouts.map(|(name, seconds)| (name.clone(), checker.seconds(&key, *seconds, 1..=86_400)));
    PushTypes { selection, timeouts: timeouts.collect() }
}

fn check_keys(checker: &mut Checker<'_>, section: &str, consumer: &RawConsumer) {
    checker.required_name(&format!("{section}.name"), consumer.name.clone(), "billing");
    checker.within(&format!("{section}.attempts_max"), consumer.attempts_max, 1..=1000_u32);
    checker.seconds(&format!("{section}.retry_delay_seconds"), consumer.retry_delay_seconds, 0..=3600);
    checker.forbid(
        section,
        &DEDUPLICATION_KEYS,
        "has no effect without a source, because your handler deduplicates: remove it, or add a queue with source and \
         queue",
    );
    checker.forbid(
        section,
        &QUEUE_KEYS.split(' ').collect::<Vec<_>>(),
        "applies only to messages from a queue: remove it, or add a queue with source and queue",
    );
}

/// An outbox row goes to one destination, so only a queue can give an event to two receivers.
fn check_overlap(
    checker: &mut Checker<'_>,
    section: &str,
    event_type: &str,
    own: &DestinationName,
    routes: &RouteTable,
) {
    let overlaps = |rule: &&Rule| rule.destination != *own && (event_type == "*" || rule.takes(event_type));
    let Some(rule) = routes.rules().iter().find(overlaps) else { return };
    let shared = if event_type == "*" { &rule.event_type } else { event_type };
    let text = format!(
        "events of type {shared:?} also go to {:?}, but without a broker an event has only one receiver: add a queue \
         for each receiver and name it with source and queue, or list different events",
        rule.destination
    );
    checker.reject(&format!("{section}.events"), text);
}

impl Config {
    /// Returns the name and the destination of each consumer that has `push_to` and no `source`. Such a consumer is a
    /// route, and so not one of [`Self::consumers`].
    pub fn direct_consumers(&self) -> impl Iterator<Item = (&str, &DestinationName)> {
        self.direct_consumers.iter().map(|(name, consumer)| (name.as_str(), &consumer.destination))
    }

    /// Returns the destination of one of [`Self::direct_consumers`].
    pub fn direct_destination(&self, consumer: &str) -> Option<&DestinationName> {
        Some(&self.direct_consumers.get(consumer)?.destination)
    }

    /// Returns `handler_keys` of one of [`Self::direct_consumers`].
    pub fn handler_keys(&self, consumer: &str) -> Option<&BTreeMap<String, String>> {
        Some(&self.direct_consumers.get(consumer)?.handler_keys)
    }

    /// Returns the one of [`Self::direct_consumers`] that has this destination.
    pub fn direct_consumer(&self, destination: &str) -> Option<&str> {
        self.direct_consumers().find(|(_, own)| own.as_str() == destination).map(|(name, _)| name)
    }
}
