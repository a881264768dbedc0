//! Checks of a RabbitMQ destination that need no connection to the broker.

use consign_broker::rabbitmq::{ConnectOptions, QueueKind, Topology};
use consign_core::finding::Finding;
use consign_core::route::DestinationName;

use super::connect_options;
use crate::{Config, DestinationConfig};

/// Warns about the queues of external consumers in which a poison message is dropped or redelivered forever.
pub(super) fn external_queues(
    config: &Config,
    source: &DestinationName,
    topology: &Topology,
) -> Vec<Finding> {
    let declared = topology.queues.iter().filter(|queue| !queue.external && queue.kind != QueueKind::Stream);
    let findings = declared.filter_map(|queue| {
        config.consumers.iter().find(|it| it.is_external() && it.source == *source && it.queue == queue.name)?;
        let is_unlimited = queue.kind == QueueKind::Quorum && queue.delivery_limit.is_none_or(|limit| limit < 0);
        let lacks = [
            (queue.dead_letter_exchange.is_none(), "dead_letter_exchange (with a queue for the dead letters)"),
            (is_unlimited, "delivery_limit = 20"),
        ];
        let keys: Vec<&str> = lacks.into_iter().filter_map(|(is_missing, key)| is_missing.then_some(key)).collect();
        (!keys.is_empty()).then(|| {
            Finding::warning(
                "external-queue-unprotected",
                format!("queue {:?}", queue.name),
                "an external consumer reads it, so consign cannot dead-letter a message that keeps failing: the \
                 broker may drop that message or redeliver it forever",
                format!(
                    "set {}; if the queue exists, delete it when it is empty and run consign topology apply, or \
                     configure that in a policy and set external = true on the queue",
                    keys.join(" and ")
                ),
            )
        })
    });
    findings.collect()
}

/// Returns the exchanges that the config's destinations create in the virtual host of `connect`.
pub(super) fn planned_exchanges<'c>(config: &'c Config, connect: &ConnectOptions) -> Vec<&'c str> {
    let place = |options: &ConnectOptions| (options.host.clone(), options.port, options.virtual_host.clone());
    let mut names = Vec::new();
    for destination in config.destinations.values() {
        if let DestinationConfig::RabbitMq(broker) = destination
            && connect_options(&broker.url, &broker.tls).is_ok_and(|own| place(&own) == place(connect))
        {
            let created = broker.topology.exchanges.iter().filter(|exchange| !exchange.external);
            names.extend(created.map(|exchange| exchange.name.as_str()));
        }
    }
    names
}
