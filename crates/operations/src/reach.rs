//! Determines from the config which queues a route leads to, since brokers do not report their bindings.
//!
//! `trace`, `reconcile` and `replay` use this to know which consumers should get an event. A *tag* is the label by
//! which a RocketMQ consumer group filters its topic. By default it is the event type.
//!
//! `producer` is the config of the service that publishes. `to` is a consumer with its own service's config, which
//! may be another one. [`Reach`] is `Unknown` if the configs lack the route or the bindings, and `Shares` if an
//! exchange sends each message to only one of several queues.

use std::sync::Arc;

pub(crate) use consign_broker::rocketmq::property::tag_of;
use consign_config::Config;
pub use consign_config::Reach;
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::route::{DestinationName, NoRoute, Route};

use crate::places::Receiver;

/// Returns whether a consumer receives an event of `outbox` that is published with the routes of `producer`.
pub(crate) fn reaches_consumer<I>(producer: &Config, outbox: &str, event: &Event, to: &Receiver<I>) -> Reach {
    let consumer = &to.consumer;
    if !consumer.events.is_empty() && !consumer.events.contains(&event.event_type) {
        return Reach::Misses;
    }
    match producer.routes.resolve_from(outbox, event) {
        Ok(route) if is_source(producer, &route, to) => {
            let source = to.config.destinations.get(&consumer.source);
            source.map_or(Reach::Misses, |it| it.reach(&route.key, tag_of(event), &consumer.queue))
        }
        Ok(_) => Reach::Misses,
        // The event is published by a relay with a different config.
        Err(_) => Reach::Unknown,
    }
}

/// Returns whether an event goes to the topic of the consumer's group with a tag that is not its type. The group's tags
/// can then exclude the event, although the consumer lists its type.
pub(crate) fn depends_on_own_tag<I>(
    producer: &Config,
    outbox: &str,
    event: &Event,
    to: &Receiver<I>,
) -> bool {
    let topic =
        to.config.destinations.get(&to.consumer.source).and_then(|it| it.topic_of(&to.consumer.queue));
    let leads_to_topic = |route: Route| is_source(producer, &route, to) && topic == Some(route.key.as_str());
    tag_of(event) != event.event_type && producer.routes.resolve_from(outbox, event).is_ok_and(leads_to_topic)
}

/// Returns whether a route leads to the consumer's source. Two services may use different names and addresses
/// for one broker, so this compares the exchange or the queue file.
pub(crate) fn is_source<I>(producer: &Config, route: &Route, to: &Receiver<I>) -> bool {
    // Within one config, the destination's name is enough.
    if std::ptr::eq(producer, Arc::as_ptr(&to.config)) {
        return route.destination == to.consumer.source;
    }
    let both =
        producer.destinations.get(&route.destination).zip(to.config.destinations.get(&to.consumer.source));
    both.is_some_and(|(one, other)| one.kind() == other.kind() && one.identity() == other.identity())
}

/// Returns the configured queues that receive a route's events with this RocketMQ tag, by default their type.
pub fn queues(config: &Config, route: &Route, tag: &str) -> Vec<String> {
    let Some(destination) = config.destinations.get(&route.destination) else { return Vec::new() };
    let gets =
        |queue: &&str| matches!(destination.reach(&route.key, tag, queue), Reach::Gets | Reach::Shares);
    destination.queues_for(&route.key).into_iter().filter(gets).map(str::to_owned).collect()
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
