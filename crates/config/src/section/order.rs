//! The order that a config promises, and the warnings about brokers that cannot keep it.
//!
//! A *promise* means that the relay publishes each aggregate's events in order. A broker can still reorder them,
//! for example in a standard SQS queue. Each destination type reports such settings in its `check_order`.

use std::collections::BTreeMap;

use consign_core::consumer::OrderScope;
use consign_core::finding::Finding;
use consign_core::relay::Order;
use consign_core::route::DestinationName;

use super::push::direct::DirectConsumer;
use crate::broker::Destinations;
use crate::checker::Checker;
use crate::parts::service::relay_options;
use crate::{At, Config, ConsumerConfig, RelayConfig};

/// How the relays keep the order of an aggregate's events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrderPromise {
    /// A leader publishes in sequence, without waiting for confirms: in exclusive mode, or from a source table.
    InSequence,
    /// Ordered mode waits for each confirm.
    OneAtATime,
}

impl OrderPromise {
    /// Returns `None` if no outbox keeps an order. One outbox is enough for a promise, because all share the
    /// destinations.
    pub fn of(config: &Config) -> Option<Self> {
        // `Order::Pipelined` stands for every mode except ordered mode.
        if config.relay.settings.order != Order::Pipelined {
            return Some(Self::OneAtATime);
        }
        let is_in_sequence = |outbox| relay_options(config, outbox).promises_order();
        config.outboxes.iter().any(is_in_sequence).then_some(Self::InSequence)
    }

    /// Returns the warning that `cause` breaks the order. Its fix lists ordered mode, if that is off, and then
    /// `steps`.
    pub fn warn(self, subject: String, cause: &str, steps: Option<&str>) -> Finding {
        let mode = (self == Self::InSequence).then_some("set relay.mode = \"ordered\"");
        let steps: Vec<&str> = mode.into_iter().chain(steps).collect();
        Finding::warning(
            "order-lost",
            subject,
            format!(
                "the relay publishes an aggregate's events in order, but {cause}, so consumers may receive them out of order"
            ),
            format!("{}; or give the consumers a version guard", steps.join(", ")),
        )
    }
}

/// Returns the warnings of all destinations. They need no server.
pub fn findings(config: &Config) -> Vec<Finding> {
    let Some(promise) = OrderPromise::of(config) else { return Vec::new() };
    let destinations = config.destinations.iter();
    destinations.flat_map(|(name, it)| it.check_order(At { config, name }, promise)).collect()
}

/// Gives each queue of consign's own consumers one reader at a time, unless the config gives up the order. A new queue gets a
/// single active consumer for that.
pub fn limit_readers(
    checker: &Checker<'_>,
    relay: &RelayConfig,
    consumers: &mut [ConsumerConfig],
    destinations: &mut Destinations,
) {
    if checker.has("relay.mode") && !relay.exclusive && relay.settings.order == Order::Pipelined {
        return;
    }
    for consumer in
        consumers.iter_mut().filter(|it| !it.is_external() && it.order.scope != OrderScope::Nothing)
    {
        if let Some(source) = destinations.get_mut(&consumer.source) {
            source.prefer_single_active(&consumer.queue);
            consumer.reads_alone = !source.has_competing_readers(&consumer.queue);
        }
    }
}

/// Returns the HTTP destinations that get no pushes, and whose dead calls hold back nothing unless `on_dead` is stated.
pub fn third_parties(
    checker: &Checker<'_>,
    destinations: &Destinations,
    consumers: &[ConsumerConfig],
    direct: &BTreeMap<String, DirectConsumer>,
) -> Vec<DestinationName> {
    let handlers = consumers.iter().filter_map(ConsumerConfig::push_to);
    let handlers: Vec<&DestinationName> = handlers.chain(direct.values().map(|it| &it.destination)).collect();
    let calls = destinations.iter().filter(|(name, it)| it.provider().is_some() && !handlers.contains(name));
    calls.filter(|_| !checker.has("relay.on_dead")).map(|(name, _)| name.clone()).collect()
}
