//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.
//!
//! A new field of `Config` or method of `BrokerConfig` would change the API. So most functions here expose one of
//! three private parts:
//!
//! - `config.settings()`: the values of any section that have no public field. It is unrelated to
//!   `config.relay.settings`, the public settings of the relay engine.
//! - `config.written`: each key's value before validation, by which configs are compared and hashed.
//! - `destination.internals()`: all private methods of a destination type.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use consign_broker::admin::LoginAnswer;
use consign_broker::envelope::WireMessage;
use consign_broker::rabbitmq::resend::ResendFailure;
use consign_broker::rocketmq::dead_topic::DeadTopicCounter;
use consign_core::delivery::Message;
use consign_core::event::Event;
use consign_core::route::Route;
use consign_rocketmq::admin::Admin;

use crate::broker::{At, DestinationConfig};
use crate::checker::Owner;
use crate::consumer::applied::Applied;
use crate::{Config, ConfigArguments, ConfigError, Environment, RocketMqConfig};

/// From this number of outboxes on, they are polled together, and commands and pages show only the worst.
pub const MANY_OUTBOXES: usize = 10;

/// The settings that depend on how many outboxes one process relays.
pub struct Sharing {
    /// Whether messages get a header with the name of their outbox.
    pub names_outboxes: bool,
    /// The bound on the bytes that all relays hold, if their own limits add up to more.
    pub held_bytes: Option<usize>,
    /// Set if one shared task polls the idle outboxes. Each relay then uses this longer interval as its `poll_max`.
    pub own_poll_max: Option<Duration>,
}

impl Sharing {
    pub fn of(config: &Config) -> Self {
        const HELD_BYTES: usize = 64 << 20;
        let outboxes = config.outboxes.len();
        let needs_bound =
            !config.relay.sets_held_bytes && outboxes * config.relay.settings.held_bytes > HELD_BYTES;
        let polls_together = !config.relay.sets_poll_max && outboxes >= MANY_OUTBOXES;
        Self {
            // An `[[outbox]]` with `each` stands for a list of outboxes, even if that list has only one item now.
            names_outboxes: config.has_each || outboxes > 1,
            held_bytes: needs_bound.then_some(HELD_BYTES),
            own_poll_max: polls_together.then_some(Duration::from_secs(30)),
        }
    }
}

/// Returns the age at which running processes purge markers, if they do.
pub fn background_marker_retention(config: &Config) -> Option<Duration> {
    config.inbox.retention.filter(|_| config.inbox.purges_in_background && config.needs_markers())
}

/// Returns the names under which the config's consumers and their handlers store markers. The `push_to` handler
/// behind a queue uses `NAME:pushed`, because consign's own marker for the message has `NAME`.
pub fn marker_names(config: &Config) -> BTreeSet<String> {
    let of_queues = config.consumers.iter().map(|consumer| consumer.consumer.name());
    let names = of_queues.chain(config.direct_consumers().map(|(name, _)| name));
    names.flat_map(|name| [name.to_owned(), format!("{name}:pushed")]).collect()
}

/// Returns the config file of the service in `[database.NAME]`, if that section names one.
pub fn other_config_file<'c>(config: &'c Config, name: &str) -> Option<&'c std::path::Path> {
    config.neighbours.get(name)?.config.as_deref()
}

/// Returns a hash of the routes, the bindings and the consumers' keys of these configs, which continuous
/// verification stores. Its input must not change: a relay of an earlier release restarts each verification whose
/// stored hash differs from its own.
pub fn routing_digest<'c>(configs: impl IntoIterator<Item = &'c Config>) -> u64 {
    let mut hasher = DefaultHasher::new();
    for config in configs {
        config.written.hash_routing(&mut hasher);
        Sharing::of(config).names_outboxes.hash(&mut hasher);
    }
    hasher.finish()
}

/// Hashes the keys of a destination that decide which messages one of its queues gets.
pub fn hash_bindings(config: &Config, destination: &str, queue: &str, hasher: &mut impl Hasher) {
    config.written.hash_bindings(destination, queue, hasher);
}

/// Returns whether the config says that the broker keeps only the last message of each key for this queue.
pub fn is_compacted(destination: &DestinationConfig, queue: &str) -> bool {
    destination.topic_of(queue).is_some_and(|topic| destination.is_compacted(topic))
}

/// Returns the binding keys, tags and topics by which a queue subscribes.
pub fn subscribed_keys<'d>(destination: &'d DestinationConfig, queue: &str) -> Vec<&'d str> {
    let mut keys = destination.subscribed_keys(queue);
    keys.extend(destination.topic_of(queue));
    keys
}

/// Returns true if no message with this key, which may have placeholders, can reach the destination's queue. The message
/// is published to the same broker, or to another of its type. Servers can forward messages, so their configs prove nothing.
pub fn rules_out_delivery(
    destination: &DestinationConfig,
    is_same_broker: bool,
    key: &str,
    queue: &str,
) -> bool {
    destination.rules_out_delivery(is_same_broker, key, queue)
}

/// Loads a config for a command that uses only its databases. The secrets of other servers may be missing.
pub fn load_for_databases(arguments: &ConfigArguments) -> Result<Config, ConfigError> {
    let environment = Environment::of_process();
    let lenient = |error| arguments.load_as(Owner::DatabaseCommand, &environment).map_err(|_| error);
    arguments.load_with(&environment).or_else(lenient)
}

/// Returns the names of the outboxes that both configs describe in the same way.
pub fn unchanged_outboxes(before: &Config, after: &Config) -> BTreeSet<String> {
    before.written.outboxes_shared_with(&after.written)
}

/// Builds the message that the relay would publish on a route of this config, or says why it could not. Does not connect.
pub fn preview(config: &Config, event: &Event, route: &Route) -> Result<WireMessage, String> {
    let name = &route.destination;
    config.destinations[name].preview(At { config, name }, event, &route.key)
}

/// Returns how long after an event's creation the broker delivers it, if the destination asks for a delay.
pub fn delivery_delay(destination: &DestinationConfig) -> Option<Duration> {
    destination.delivery_delay()
}

/// Replaces each name of a renamed consumer with its `former_name`, by which the config and the tables know it.
pub fn use_stored_names<'n>(config: &Config, names: impl IntoIterator<Item = &'n mut String>) {
    for name in names {
        if let Some(former) = config.former_names.get(name) {
            name.clone_from(former);
        }
    }
}

/// Returns a client for the topic to which the broker itself moves a group's dead letters, if it can be queried.
pub fn dead_topic_counter(destination: &DestinationConfig, group: &str) -> Option<DeadTopicCounter> {
    destination.dead_topic_counter(group)
}

/// Logs in to a broker with the destination's current credentials. Fails if the broker gives no answer.
pub async fn try_login(at: At<'_>) -> anyhow::Result<LoginAnswer> {
    at.config.destinations[at.name].try_login(at).await
}

/// Returns whether the broker's type has the setting `message_ids`, whatever its value is.
pub fn can_derive_ids(destination: &DestinationConfig) -> bool {
    destination.can_derive_ids()
}

/// Returns whether the destination supports [`resend_to_queue`].
pub fn can_address_queue(destination: &DestinationConfig) -> bool {
    destination.can_address_queue()
}

/// Publishes events, each with its route key, to one queue only. If the whole call fails, nothing was published.
pub async fn resend_to_queue(
    at: At<'_>,
    queue: &str,
    events: &[(Event, String)],
) -> anyhow::Result<Vec<Result<(), ResendFailure>>> {
    at.config.destinations[at.name].resend_to_queue(at, queue, events).await
}

/// Returns the newest records of a topic, or `None` if reading them would take them from their consumers.
pub async fn last_records(
    destination: &DestinationConfig,
    topic: &str,
    count: u16,
) -> anyhow::Result<Option<Vec<Message>>> {
    destination.last_records(topic, count).await
}

/// The first part of [`crate::setup::set_up`]. With several outboxes, one that fails does not stop the others, and
/// its error is in the returned list.
pub async fn set_up_databases(config: &Config) -> anyhow::Result<Vec<anyhow::Error>> {
    crate::setup::set_up_databases(config).await
}

/// The second part of [`crate::setup::set_up`].
pub async fn set_up_topology(config: &Config) -> anyhow::Result<()> {
    crate::topology::apply_reporting(config, |line| tracing::info!("{line}")).await
}

/// Like [`crate::parts::rocketmq::admin`], with the timeout and the retries of lookups.
pub fn rocketmq_lookup_admin(cluster: &RocketMqConfig) -> anyhow::Result<Option<Admin>> {
    Ok(crate::parts::rocketmq::admin(cluster)?.map(Admin::for_lookups))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rust does not promise this value. Another one would restart every verification, and move RocketMQ's message
    /// groups to other brokers. If this test fails, give those users of `DefaultHasher` a `SipHasher13` with zero keys.
    #[test]
    fn the_standard_hasher_agrees_with_earlier_releases() {
        let mut hasher = DefaultHasher::new();
        ("order", true).hash(&mut hasher);

        assert_eq!(hasher.finish(), 0x1a55_f135_e2ab_71c6);
    }
}
