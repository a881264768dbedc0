//! Checks that a RabbitMQ destination preserves the order in which the relay publishes.

use consign_broker::rabbitmq::ExchangeKind;
use consign_core::finding::Finding;
use consign_core::route::DestinationName;

use crate::{Config, RabbitMqConfig};

/// Warns about routes whose key lets a consistent-hash exchange spread one aggregate's events over several
/// queues.
pub fn findings(config: &Config, name: &DestinationName, broker: &RabbitMqConfig) -> Vec<Finding> {
    let spreading = broker.exchange().filter(|exchange| exchange.kind == ExchangeKind::ConsistentHash);
    let Some(exchange) = spreading else {
        return Vec::new();
    };
    let rules = config.routes.rules().iter();
    rules
        .filter(|rule| rule.destination == *name && !rule.key.has_aggregate_id())
        .map(|rule| {
            Finding::warning(
                "order-lost-by-key",
                format!("route {:?}", rule.event_type),
                format!(
                    "exchange {:?} picks a queue by route key, and this route's key does not contain the \
                     aggregate id, so an aggregate's events can arrive out of order",
                    exchange.name
                ),
                "set key = \"{aggregate_id}\" in the route",
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::Environment;

    fn subjects(mode: &str, exchange: &str) -> Vec<String> {
        let text = format!(
            r#"
            store.url = "mysql://app@localhost/points"
            relay.mode = "{mode}"
            [destination.points]
            type = "rabbitmq"
            url = "amqp://mq.example"
            exchange = {{ name = "orders", type = "{exchange}" }}
            [[route]]
            event_type = "OrderPaid"
            destination = "points"
            [[route]]
            event_type = "Order*"
            destination = "points"
            key = "{{aggregate_type}}/{{aggregate_id}}"
            "#
        );
        let config = Config::read("consign.toml", &text, Path::new(""), &Environment::default()).unwrap();
        config
            .findings
            .into_iter()
            .filter(|finding| finding.code == "order-lost-by-key")
            .map(|finding| finding.subject)
            .collect()
    }

    #[test]
    fn ordered_routes_to_a_hash_exchange_need_the_aggregate_id_in_their_key() {
        assert_eq!(subjects("ordered", "x-consistent-hash"), ["route \"OrderPaid\""]);
        assert_eq!(subjects("exclusive", "x-consistent-hash"), ["route \"OrderPaid\""]);
        assert!(subjects("competing", "x-consistent-hash").is_empty(), "competing mode guarantees no order");
        assert!(subjects("ordered", "topic").is_empty(), "a topic exchange does not hash its keys");
    }
}
