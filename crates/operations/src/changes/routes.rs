//! Finds the event types that a route *diverts* from a queue. Only the first matching route applies to an event. So
//! if a route for `order.paid` is added above the route for `*`, the queues behind `*` silently stop getting that
//! type.
//!
//! Such a route is usually intended. It is reported only if the queue *expects* the type: a binding or a consumer
//! names the type exactly, or the queue's consumer has applied such events.

use std::collections::BTreeSet;

use consign_config::parts::Store;
use consign_config::{Config, ConsumerConfig, DestinationConfig, Reach};
use consign_core::event::EventId;
use consign_core::finding::Finding;
use consign_core::route::{DestinationName, Rule};
use consign_store::destination::DestinationFilter;
use consign_store::inbox::names::sample_markers;
use consign_store::replay::ReplayFilter;

use super::unless_missing;
use crate::places::load_other_services;

/// Number of markers that are read for each consumer.
const MARKERS_MAX: u32 = 500;
/// Number of their events that are read with their payloads, for each destination.
const EVENTS_MAX: usize = 20;

/// A queue or consumer group that a config declares.
struct Subscriber<'c> {
    /// The config with the routes.
    producer: &'c Config,
    /// The config with the queue.
    owner: &'c Config,
    source: &'c DestinationName,
    queue: &'c str,
}

/// Reports the diverted types that a binding or a consumer names, also in the configs of `[database.NAME]`.
pub fn diverted_declared_types(config: &Config) -> Vec<Finding> {
    let mut findings = Vec::new();
    if config.routes.rules().len() < 2 {
        return findings;
    }
    let others = load_other_services(config);
    for owner in std::iter::once(config).chain(others.values().flatten().map(|other| &**other)) {
        for (source, destination) in &owner.destinations {
            for queue in destination.queue_names() {
                let subscriber = Subscriber { producer: config, owner, source, queue };
                let types = subscriber.listed_types();
                let named = types.iter().filter(|event_type| subscriber.declares(event_type));
                findings.extend(named.filter_map(|event_type| subscriber.check(event_type)));
            }
        }
    }
    findings
}

/// Reports the other diverted types, as far as a sample of each consumer's markers has events of that type.
pub async fn diverted_applied_types(config: &Config, store: &Store) -> anyhow::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for consumer in &config.consumers {
        let subscriber =
            Subscriber { producer: config, owner: config, source: &consumer.source, queue: &consumer.queue };
        let listed = subscriber.listed_types();
        for event_type in find_applied_types(config, store, consumer).await? {
            let is_reported = listed.contains(&event_type) && subscriber.declares(&event_type);
            if !is_reported {
                findings.extend(subscriber.check(&event_type));
            }
        }
    }
    Ok(findings)
}

/// Returns the types that the consumer has applied, and whose route now leads to another destination than its source.
async fn find_applied_types(
    config: &Config,
    store: &Store,
    consumer: &ConsumerConfig,
) -> anyhow::Result<BTreeSet<String>> {
    let mut types = BTreeSet::new();
    let mut others: BTreeSet<_> = config.routes.rules().iter().map(|rule| &rule.destination).collect();
    others.remove(&consumer.source);
    // All outboxes have the same routes.
    let outbox = config.outboxes.iter().find(|outbox| outbox.database.is_none());
    let Some(outbox) = outbox.filter(|_| !others.is_empty()) else { return Ok(types) };

    let outbox = store.outbox(outbox)?;
    let inbox = store.inbox(config)?;
    let markers = unless_missing(sample_markers(&inbox, consumer.consumer.name(), MARKERS_MAX).await)?;
    let ids: Vec<EventId> = markers.into_iter().flatten().map(EventId::stored).collect();
    if ids.is_empty() {
        return Ok(types);
    }

    let mut filter = ReplayFilter { ids, ..ReplayFilter::default() };
    for destination in others {
        filter.destination = Some(DestinationFilter::new(destination.as_str(), &config.routes));
        let page = unless_missing(outbox.replay_page(&filter, None, MARKERS_MAX).await)?;
        let ids: Vec<&str> = page.chosen.iter().take(EVENTS_MAX).map(|it| it.event_id.as_str()).collect();
        if !ids.is_empty() {
            let events = outbox.revisit(&ids).await?.into_iter().map(|row| row.event);
            types.extend(events.filter(|event| event.destination.is_none()).map(|event| event.event_type));
        }
    }
    Ok(types)
}

impl Subscriber<'_> {
    /// Returns the types that a route or a consumer names, and those that the queue's exact bindings may stand for.
    fn listed_types(&self) -> BTreeSet<String> {
        let rules = self.producer.routes.rules();
        let routed = rules.iter().filter(|rule| rule.prefix().is_none()).map(|rule| &rule.event_type);
        let consumed = self.owner.consumers.iter().flat_map(|it| &it.events);
        let mut types: BTreeSet<String> = routed.chain(consumed).cloned().collect();
        for key in
            self.broker().subscribed_keys(self.queue).into_iter().chain(self.broker().topic_of(self.queue))
        {
            if !key.contains(['*', '#']) {
                types.insert(key.to_owned());
                types.extend(rules.iter().filter_map(|rule| type_with_key(rule, key)));
            }
        }
        types
    }

    /// Returns a finding if the type's route bypasses the queue, which would otherwise get it.
    fn check(&self, event_type: &String) -> Option<Finding> {
        let rule = self.producer.routes.rules().iter().find(|rule| rule.takes(event_type))?;
        let is_subscribed = match self.shadowed_rule(event_type) {
            Some(shadowed) => self.gets(shadowed, event_type),
            None => self.broker().reach(event_type, event_type, self.queue) == Reach::Gets,
        };
        if !is_subscribed || !self.is_bypassed_by(rule, event_type) {
            return None;
        }

        let queue = self.queue;
        let loser = match self.consumers().find(|it| it.events.is_empty() || it.events.contains(event_type)) {
            Some(it) => format!("consumer {:?} on queue {queue:?}", it.consumer.name()),
            None if self.consumers().next().is_none() => format!("queue {queue:?}"),
            None => return None,
        };

        Some(Finding::warning(
            "route-diverts-events",
            format!("route {:?}", rule.event_type),
            format!(
                "{loser} gets no events of type {event_type:?}: this route sends them to destination {:?} with the \
                 key {:?} instead, and only the first matching route applies",
                rule.destination,
                route_key(rule, event_type)
            ),
            "to reach both receivers, remove this route, and add a second queue with the same binding and a consumer, \
             which calls an HTTP destination with push_to. If the queue does not need these events, list only the \
             other types in its `bindings` and in its consumer's `events`",
        ))
    }

    /// Returns whether a later route matches the type too, and a consumer or a binding names the type exactly.
    fn declares(&self, event_type: &String) -> bool {
        self.shadowed_rule(event_type).is_some_and(|rule| {
            // Test whether the binding is exact with two invented types. Only a wildcard or a constant route key
            // would deliver them too.
            let longer = [format!("{event_type}~"), format!("~{event_type}")];
            self.consumers().any(|consumer| consumer.events.contains(event_type))
                || !longer.iter().any(|other| self.gets(rule, other))
        })
    }

    /// Returns the rule that would apply without the first matching one.
    fn shadowed_rule(&self, event_type: &str) -> Option<&Rule> {
        self.producer.routes.rules().iter().filter(|rule| rule.takes(event_type)).nth(1)
    }

    /// Returns whether the queue would get an event of this type if `rule` routed it.
    fn gets(&self, rule: &Rule, event_type: &str) -> bool {
        let reach = self.broker().reach(&route_key(rule, event_type), event_type, self.queue);
        self.is_source(rule) && matches!(reach, Reach::Gets | Reach::Shares)
    }

    /// Returns true only if the configs prove that the rule's events miss the queue.
    fn is_bypassed_by(&self, rule: &Rule, event_type: &str) -> bool {
        let broker = self.broker();
        let key = route_key(rule, event_type);
        let target = self.producer.destinations.get(&rule.destination);

        if let Some(target) = target.filter(|target| target.kind() == broker.kind()) {
            // Two services may have different addresses for one broker.
            let is_same_broker = if std::ptr::eq(self.producer, self.owner) {
                target.address() == broker.address()
            } else {
                self.is_source(rule)
            };
            if broker.rules_out_delivery(is_same_broker, &key, self.queue) {
                return true;
            }
        }

        if self.is_source(rule) {
            return !key.contains('{') && broker.reach(&key, event_type, self.queue) == Reach::Misses;
        }
        // Another exchange or topic of the same broker may also lead to the queue.
        target.is_some_and(|target| {
            let has_same_address = target.address().is_some() && target.address() == broker.address();
            target.kind() != broker.kind() && !has_same_address
        })
    }

    /// Returns whether the rule publishes to the destination that has the queue. Two configs may name that
    /// destination differently. Like [`crate::reach::is_source`], for a queue that may have no consumer.
    fn is_source(&self, rule: &Rule) -> bool {
        if std::ptr::eq(self.producer, self.owner) {
            return rule.destination == *self.source;
        }
        let broker = self.broker();
        let target = self.producer.destinations.get(&rule.destination);
        target.is_some_and(|it| it.kind() == broker.kind() && it.identity() == broker.identity())
    }

    fn broker(&self) -> &DestinationConfig {
        &self.owner.destinations[self.source]
    }

    fn consumers(&self) -> impl Iterator<Item = &ConsumerConfig> {
        self.owner.consumers.iter().filter(|it| it.source == *self.source && it.queue == self.queue)
    }
}

/// The placeholders that depend on more than the type stay in the result.
fn route_key(rule: &Rule, event_type: &str) -> String {
    rule.key.to_string().replace("{event_type}", event_type)
}

/// Returns the type for which [`route_key`] gives `key`.
fn type_with_key(rule: &Rule, key: &str) -> Option<String> {
    let template = rule.key.to_string();
    let (before, after) = template.split_once("{event_type}")?;
    Some(key.strip_prefix(before)?.strip_suffix(after)?.to_owned())
}
