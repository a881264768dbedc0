//! What can be said of a RabbitMQ destination without asking the broker.

use consign_broker::rabbitmq::{CONNECTION_TIMEOUT_MAX, ConnectOptions};
use consign_core::finding::Finding;
use consign_core::route::DestinationName;

use crate::{Config, DestinationConfig, RabbitMqConfig, parts};

/// What is wrong with it whatever the broker's version is, and keeps nobody from starting.
pub fn errors(name: &DestinationName, broker: &RabbitMqConfig) -> Vec<Finding> {
    let mut errors = broker.topology.errors();
    let connect = parts::connect_options(&broker.url, &broker.tls);
    errors.extend(connect.ok().and_then(|connect| timeout_in_milliseconds(name, &connect)));
    errors
}

/// The exchanges that the config's destinations create in the virtual host of `connect`.
pub(super) fn planned_exchanges<'c>(config: &'c Config, connect: &ConnectOptions) -> Vec<&'c str> {
    let place = |options: &ConnectOptions| (options.host.clone(), options.port, options.virtual_host.clone());
    let mut names = Vec::new();
    for destination in config.destinations.values() {
        if let DestinationConfig::RabbitMq(broker) = destination
            && parts::connect_options(&broker.url, &broker.tls).is_ok_and(|own| place(&own) == place(connect))
        {
            let created = broker.topology.exchanges.iter().filter(|exchange| !exchange.external);
            names.extend(created.map(|exchange| exchange.name.as_str()));
        }
    }
    names
}

/// `RabbitMQ`'s own tools write the timeouts of their urls in milliseconds.
pub fn timeout_in_milliseconds(name: &DestinationName, connect: &ConnectOptions) -> Option<Finding> {
    let written = connect.connection_timeout.as_secs();
    let longest = CONNECTION_TIMEOUT_MAX.as_secs();
    (written > longest).then(|| {
        Finding::error(
            "connection-timeout-unit",
            name.as_str(),
            format!("connection_timeout={written} in its url are seconds here, of which consign waits {longest} at most"),
            format!("write connection_timeout={}, if these were milliseconds as in RabbitMQ's own urls", written.div_ceil(1000)),
        )
    })
}
