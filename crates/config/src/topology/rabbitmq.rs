//! Checks of a RabbitMQ destination that need no connection to the broker.

use consign_broker::rabbitmq::{CONNECTION_TIMEOUT_MAX, ConnectOptions};
use consign_core::finding::Finding;
use consign_core::route::DestinationName;

use crate::{Config, DestinationConfig, RabbitMqConfig, parts};

/// Returns the configuration errors that apply to every broker version. They do not prevent startup.
pub fn errors(name: &DestinationName, broker: &RabbitMqConfig) -> Vec<Finding> {
    let mut errors = broker.topology.errors();
    let connect = parts::connect_options(&broker.url, &broker.tls);
    errors.extend(connect.ok().and_then(|connect| timeout_in_milliseconds(name, &connect)));
    errors
}

/// Returns the exchanges that the config's destinations create in the virtual host of `connect`.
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

/// Reports a timeout that looks like milliseconds, the unit that `RabbitMQ`'s own tools use in URLs.
pub fn timeout_in_milliseconds(name: &DestinationName, connect: &ConnectOptions) -> Option<Finding> {
    let written = connect.connection_timeout.as_secs();
    let longest = CONNECTION_TIMEOUT_MAX.as_secs();
    (written > longest).then(|| {
        Finding::error(
            "connection-timeout-unit",
            name.as_str(),
            format!("connection_timeout={written} in the URL is read as seconds and capped at {longest}"),
            format!(
                "write connection_timeout={}, if you meant milliseconds as in RabbitMQ's own URLs",
                written.div_ceil(1000)
            ),
        )
    })
}
