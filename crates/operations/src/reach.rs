//! Determines from the config which queues a route leads to, since brokers do not report their bindings.

use std::sync::Arc;

use consign_broker::rabbitmq::{Binding, ExchangeKind};
use consign_broker::rocketmq::Filter;
use consign_config::{Config, DestinationConfig, RabbitMqConfig};
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::route::{DestinationName, NoRoute, Route};

use crate::places::Receiver;

/// Whether a queue or consumer group receives the messages of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    Gets,
    /// A consistent-hash exchange sends each message to one of several queues.
    Shares,
    /// The config does not contain the queue's bindings.
    Unknown,
    Misses,
}

/// Returns whether a consumer receives an event that is published with the routes of `producer`.
pub fn of_consumer(producer: &Config, event: &Event, to: &Receiver) -> Reach {
    let consumer = &to.consumer;
    if !consumer.events.is_empty() && !consumer.events.contains(&event.event_type) {
        return Reach::Misses;
    }
    match producer.routes.resolve(event) {
        Ok(route) if is_source(producer, &route, to) => of(
            &to.config,
            &Route { destination: consumer.source.clone(), ..route },
            &event.event_type,
            &consumer.queue,
        ),
        Ok(_) => Reach::Misses,
        // The event is published by a relay with a different config.
        Err(_) => Reach::Unknown,
    }
}

/// Returns whether a route leads to the consumer's source. Two services may use different names and addresses
/// for one broker, so this compares the exchange or the queue file.
pub fn is_source(producer: &Config, route: &Route, to: &Receiver) -> bool {
    if std::ptr::eq(producer, Arc::as_ptr(&to.config)) {
        return route.destination == to.consumer.source;
    }
    match (producer.destinations.get(&route.destination), to.config.destinations.get(&to.consumer.source)) {
        (Some(DestinationConfig::RabbitMq(one)), Some(DestinationConfig::RabbitMq(other))) => {
            one.exchange().map(|exchange| &exchange.name) == other.exchange().map(|exchange| &exchange.name)
        }
        (Some(DestinationConfig::Embedded(one)), Some(DestinationConfig::Embedded(other))) => {
            one.path.file_name() == other.path.file_name()
        }
        (Some(DestinationConfig::RocketMq(_)), Some(DestinationConfig::RocketMq(_))) => true,
        _ => false,
    }
}

/// Returns the configured queues that receive events of this type on a route.
pub fn queues(config: &Config, route: &Route, event_type: &str) -> Vec<String> {
    let Some(destination) = config.destinations.get(&route.destination) else { return Vec::new() };
    if let DestinationConfig::RabbitMq(broker) = destination
        && broker.exchange().is_none()
    {
        return vec![route.key.clone()];
    }
    let gets = |queue: &&str| matches!(of(config, route, event_type, queue), Reach::Gets | Reach::Shares);
    destination.queue_names().into_iter().filter(gets).map(str::to_owned).collect()
}

/// Returns the destination for an event type. `named` is the destination in the event's row, if any.
pub fn destination(
    config: &Config,
    event_type: &str,
    named: Option<&str>,
) -> Result<DestinationName, NoRoute> {
    let event = Event {
        id: EventId::stored(""),
        aggregate: Aggregate::default(),
        event_type: event_type.into(),
        business_key: None,
        payload: None,
        headers: Vec::new(),
        destination: named.map(str::to_owned),
        route_key: None,
        created_at_micros: None,
    };
    Ok(config.routes.resolve(&event)?.destination)
}

fn of(config: &Config, route: &Route, event_type: &str, queue: &str) -> Reach {
    match config.destinations.get(&route.destination) {
        Some(DestinationConfig::RabbitMq(broker)) => of_rabbitmq(broker, &route.key, queue),
        Some(DestinationConfig::Embedded(file)) => {
            let declared = file.queues.iter().find(|declared| declared.name == queue);
            let bound = |topic: &String| is_prefix_match(topic, &route.key);
            gets(declared.is_some_and(|declared| declared.bindings.iter().any(bound)))
        }
        Some(DestinationConfig::RocketMq(cluster)) => match cluster.group(queue).map(|it| &it.subscription) {
            Some(subscription) if subscription.topic == route.key => match &subscription.filter {
                Filter::All => Reach::Gets,
                Filter::Tag(tags) => gets(tags.split("||").any(|tag| tag.trim() == event_type)),
                Filter::Sql(_) => Reach::Unknown,
            },
            Some(_) | None => Reach::Misses,
        },
        Some(DestinationConfig::Http(_)) | None => Reach::Misses,
    }
}

fn of_rabbitmq(broker: &RabbitMqConfig, key: &str, queue: &str) -> Reach {
    let Some(exchange) = broker.exchange() else { return gets(queue == key) };
    let declared = broker.topology.queues.iter().find(|declared| declared.name == queue);
    let Some(declared) = declared else { return Reach::Unknown };
    let matches = |Binding { exchange: bound, key: binding }: &Binding| {
        *bound == exchange.name
            && match exchange.kind {
                ExchangeKind::Direct => binding == key,
                ExchangeKind::Topic => {
                    let (pattern, words): (Vec<&str>, Vec<&str>) =
                        (binding.split('.').collect(), key.split('.').collect());
                    is_topic_match(&pattern, &words)
                }
                ExchangeKind::Fanout | ExchangeKind::ConsistentHash => true,
                ExchangeKind::Headers | ExchangeKind::Other(_) => false,
            }
    };
    match exchange.kind {
        ExchangeKind::Headers | ExchangeKind::Other(_) => Reach::Unknown,
        ExchangeKind::ConsistentHash if declared.bindings.iter().any(matches) => Reach::Shares,
        _ if declared.bindings.iter().any(matches) => Reach::Gets,
        // Another service manages the queue and may have added bindings.
        _ if declared.external => Reach::Unknown,
        _ => Reach::Misses,
    }
}

const fn gets(gets: bool) -> Reach {
    if gets { Reach::Gets } else { Reach::Misses }
}

/// Matches like a topic exchange: `*` is one word, and `#` is any number of words.
fn is_topic_match(pattern: &[&str], words: &[&str]) -> bool {
    match (pattern.split_first(), words.split_first()) {
        (None, None) => true,
        (Some((&"#", rest)), _) => {
            is_topic_match(rest, words)
                || words.split_first().is_some_and(|(_, words)| is_topic_match(pattern, words))
        }
        (Some((&"*", rest)), Some((_, words))) => is_topic_match(rest, words),
        (Some((word, rest)), Some((first, words))) => word == first && is_topic_match(rest, words),
        (Some(_), None) | (None, Some(_)) => false,
    }
}

/// Matches like the embedded queue: exactly, or by the prefix before a trailing `*`.
fn is_prefix_match(topic: &str, key: &str) -> bool {
    topic == key || topic.strip_suffix('*').is_some_and(|prefix| key.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_matches_word_by_word() {
        let matches = |pattern: &str, key: &str| {
            is_topic_match(&pattern.split('.').collect::<Vec<_>>(), &key.split('.').collect::<Vec<_>>())
        };

        for (pattern, key) in
            [("a.b", "a.b"), ("#", "a.b"), ("a.#", "a"), ("*.b", "a.b"), ("#.b.#", "a.b.c"), ("a.*.#", "a.b")]
        {
            assert!(matches(pattern, key), "{pattern} {key}");
        }
        for (pattern, key) in [("a", "a.b"), ("*", "a.b"), ("a.*", "a"), ("A.b", "a.b"), ("#.c", "a.b")] {
            assert!(!matches(pattern, key), "{pattern} {key}");
        }
    }

    #[test]
    fn an_embedded_topic_is_exact_or_a_beginning() {
        assert!(
            is_prefix_match("dead", "dead")
                && is_prefix_match("dead.*", "dead.sms")
                && is_prefix_match("*", "x")
        );
        assert!(!is_prefix_match("dead", "dead.sms") && !is_prefix_match("dead.*", "dead"));
    }
}
