//! Checks of a RabbitMQ destination that need no connection to the broker.

use consign_broker::rabbitmq::ConnectOptions;

pub use crate::destination::rabbitmq::{errors, timeout_in_milliseconds};
use crate::{Config, DestinationConfig, parts};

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
