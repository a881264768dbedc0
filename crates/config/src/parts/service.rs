//! Describes the relays and consumers of a config, for [`consign::service::assembly::start_service`].
//!
//! Each `describe_…` function converts config to the *spec* that the library's builder would create: settings
//! together with opened clients. A *shard* is an outbox in another database than that of `[store]`.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign::adapters::AnyDestination;
use consign::consumer::{ConflictPolicy, ConsumerSettings, DeadLetters};
use consign::partitions::RelayOutbox;
use consign::pause::Pauses;
use consign::retention::RetentionPeriods;
use consign::service::assembly::{
    ConsumerSpec, InboxSpec, Monitor, RelayMode, RelayOptions, RelaySpec, ServiceSpec, SharedFilter,
    sql_consumer,
};
use consign_store::outbox::effect::push_cutoff::PushCutoff;
use consign_store::{Inbox, Outbox};

use super::{AnyFilter, Broker, Store};
use crate::{Config, ConsumerConfig, OnConflict, OutboxConfig, RelayConfig};

impl Broker {
    /// Describes a service that relays `outboxes`, which are all of [`Store::outboxes`] or none. With an
    /// `inbox`, the service also runs [`Config::own_consumers`].
    pub fn describe_service(
        &self,
        config: &Config,
        store: &Store,
        outboxes: Vec<(String, RelayOutbox)>,
        inbox: Option<Inbox>,
        filter: Arc<AnyFilter>,
        monitor: Arc<dyn Monitor>,
    ) -> anyhow::Result<ServiceSpec> {
        let mut spec = ServiceSpec::new(self.clock, monitor);
        spec.wakeup_address.clone_from(&config.relay.wakeup);
        for (outbox_config, (_, outbox)) in config.outboxes.iter().zip(outboxes) {
            spec.relays.push(describe_relay(self, config, store, outbox_config, outbox));
        }
        if let Some(inbox) = inbox {
            let consumers = config.own_consumers().map(|consumer| self.describe_consumer(config, consumer));
            // Without consumers, the database of `[store]` may have no table for pauses.
            let pauses = if config.consumes() { store.pauses(None) } else { Pauses::none() };
            let mut inbox = InboxSpec::new(inbox, consumers.collect::<anyhow::Result<_>>()?, pauses);
            inbox.filter = SharedFilter::new(filter);
            inbox.unhandled_patience = config.inbox.unhandled_patience;
            spec.inbox = Some(inbox);
        }
        Ok(spec)
    }

    fn describe_consumer(&self, config: &Config, consumer: &ConsumerConfig) -> anyhow::Result<ConsumerSpec> {
        let handler = sql_consumer(Arc::new(consumer.interpreter()));
        let mut spec =
            ConsumerSpec::new(self.reader(consumer)?, handler, consumer_settings(config, consumer));
        spec.dead_letters = self.dead_letters(consumer)?;
        spec.parked_max = consumer.parked_max;
        Ok(spec)
    }

    fn dead_letters(&self, consumer: &ConsumerConfig) -> anyhow::Result<DeadLetters<AnyDestination>> {
        let Some(route) = &consumer.dead_letter else { return Ok(DeadLetters::Table) };
        let destination = self
            .destinations
            .get(&route.destination)
            .with_context(|| format!("dead_letter names unknown destination {:?}", route.destination))?;
        Ok(DeadLetters::Destination(Arc::clone(destination), route.clone()))
    }
}

/// Describes the relay of one outbox.
pub fn describe_relay(
    broker: &Broker,
    config: &Config,
    store: &Store,
    outbox: &OutboxConfig,
    opened: RelayOutbox,
) -> RelaySpec {
    let mut destinations = broker.destinations_of(opened.table());
    // A direct consumer has no queue: the relay calls its HTTP handler. Its destination follows the rules for
    // pushes, and holds back events whose markers may have been purged.
    for (consumer, to) in config.direct_consumers() {
        if let Some(AnyDestination::Http(calls)) = destinations.get(to).map(Arc::as_ref) {
            let cutoff = push_cutoff(store, consumer, outbox, opened.table());
            let pushes = calls.clone().pushing(consumer, &outbox.name, cutoff);
            destinations.insert(to.clone(), Arc::new(AnyDestination::Http(pushes)));
        }
    }

    let pauses = store.pauses(Some(&outbox.name));
    let mut relay =
        RelaySpec::new(relay_options(config, outbox), opened, destinations, config.routes.clone(), pauses);
    relay.home = store.home.clone();
    relay.listen_channel.clone_from(&config.relay.listen_channel);
    relay.may_sleep = crate::Sharing::of(config).may_sleep;
    relay.is_shard = outbox.database.is_some();
    relay
}

/// Returns the check for events of `outbox` that are too old to push to a direct consumer: their markers may have
/// been purged, so its handler could apply them twice. `table` is the opened outbox.
pub fn push_cutoff(store: &Store, consumer: &str, outbox: &OutboxConfig, table: &Outbox) -> PushCutoff {
    let shard = outbox.database.as_ref().map(|_| table.database().clone());
    PushCutoff::new(store.home.clone(), consumer, &outbox.name, shard)
}

/// Returns the resolved settings of the relay of `outbox`.
pub fn relay_options(config: &Config, outbox: &OutboxConfig) -> RelayOptions {
    let RelayConfig { name, settings, exclusive, partitions, partition_lease, .. } = &config.relay;
    let mode = RelayMode::select(settings.order, *exclusive, outbox.source.as_ref());
    let first_in_database = config.outboxes.iter().find(|other| other.database == outbox.database);
    let mut options = RelayOptions::new(&outbox.name, name, mode, settings.clone());
    options.mode_origin = config.relay.mode_origin;
    options.partitions = *partitions;
    options.partition_lease = *partition_lease;
    options.on_sent = outbox.on_sent;
    options.attempt_log = config.attempts.log;
    options.retention =
        RetentionPeriods { sent: outbox.retention, attempts: Some(config.attempts.retention) };
    // The outboxes of one database share the attempt log, so only the first purges it.
    options.purges_attempts = first_in_database.is_some_and(|first| first.name == outbox.name);
    options.payload_bytes_max = outbox.payload_bytes_max;
    options.is_single_writer = config.store.is_single_writer;
    options
}

/// Returns the resolved settings of `consumer`.
pub fn consumer_settings(config: &Config, consumer: &ConsumerConfig) -> ConsumerSettings {
    ConsumerSettings {
        workers: consumer.workers,
        batch: consumer.batch,
        batch_bytes: ConsumerSettings::default().batch_bytes,
        linger: consumer.batch_linger,
        gap_wait: consumer.gap_wait.unwrap_or_default(),
        on_conflict: match consumer.on_conflict {
            OnConflict::RecordAndAck => ConflictPolicy::RecordAndAck,
            OnConflict::DeadLetter => ConflictPolicy::DeadLetter,
            OnConflict::Stop => ConflictPolicy::Stop,
        },
        attempts_max: consumer.attempts_max,
        retry_delay: consumer.retry_delay,
        publish_deadline: config.relay.settings.publish.deadline.max(Duration::from_secs(1)),
    }
}
