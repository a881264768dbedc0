//! Settings that have no field in the validated config.
//!
//! Programs build `Config` and its parts with struct literals, so a new field there would break them. Such a setting
//! gets a field here instead, which the crate reads through [`Config::settings`].

use std::collections::{BTreeMap, BTreeSet};

use consign_core::route::DestinationName;

use crate::Config;
use crate::broker::rocketmq::classic::FixedQueues;
use crate::consumer::applied::Applied;
use crate::raw::Raw;
use crate::section::push;
use crate::section::push::direct::is_direct;

#[derive(Clone, Default, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the config")]
pub struct PrivateSettings {
    /// `store.server_connections`.
    pub server_connections: u32,
    /// `inbox.push_outbox`.
    pub push_outbox: Option<String>,
    /// `inbox.background_purge`.
    pub purges_markers: bool,
    /// Whether `inbox.purge_scope` is `"own"`.
    pub purges_own_markers_only: bool,
    /// `reconcile.verify_seconds`.
    pub verify_seconds: u64,
    /// The `processing_seconds` of each consumer.
    pub processing_seconds: BTreeMap<String, u64>,
    /// The consumers that have `keeps_records = false`.
    pub without_records: BTreeSet<String>,
    /// The `parked_max` of each consumer.
    pub parked_max: BTreeMap<String, u32>,
    /// Whether an `[[outbox]]` entry has `each`.
    pub has_each: bool,
    /// Whether the config sets `relay.held_bytes`.
    pub sets_held_bytes: bool,
    /// Whether the config sets `relay.poll_max_milliseconds`.
    pub sets_poll_max: bool,
    /// `relay.listen_channel`.
    pub listen_channel: Option<String>,
    /// Whether the mode is exclusive or an outbox has a source table, which always has a leader.
    pub has_leader: bool,
    /// For each outbox that sets `payload_type`, whether the type is text.
    pub text_payloads: BTreeMap<String, bool>,
    /// The names of the consumers whose `push_to` is a URL, and not the name of a destination.
    pub url_consumers: BTreeSet<String>,
    /// The destination of each consumer that has `push_to` and no `source`.
    pub direct_consumers: BTreeMap<String, DestinationName>,
    /// The `former_name` of each consumer that has one, by its `name`.
    pub former_names: BTreeMap<String, String>,
    /// The validated `applied` of each consumer that has one.
    pub applied: BTreeMap<String, Applied>,
    /// Whether a consumer of a queue has `ordered = true`.
    pub has_ordered_consumer: bool,
    /// The files with the credentials of HTTP providers, as they are written.
    pub provider_secret_files: Vec<String>,
    /// The `brokers` of the topics of each RocketMQ destination.
    pub fixed_queues: BTreeMap<String, FixedQueues>,
    content_types: BTreeMap<String, String>,
    /// The key templates of each destination's routes.
    route_keys: BTreeMap<String, Vec<String>>,
}

impl PrivateSettings {
    /// Copies the settings from `raw`, which each section validates later. Loading fills in `has_each`,
    /// `sets_held_bytes`, `former_names` and `applied` afterwards.
    pub fn of(raw: &Raw) -> Self {
        let has_source_table = raw.outbox.iter().any(|it| it.source.is_some() || it.append_only.is_some());
        let text_payloads =
            raw.outbox.iter().filter_map(|it| Some((it.name.clone(), it.payload_type.as_ref()? == "text")));
        let url_consumers = raw.consumer.iter().filter(|it| it.push_to.as_deref().is_some_and(push::is_url));
        let direct = raw.consumer.iter().filter(|consumer| is_direct(consumer));

        let mut settings = Self {
            server_connections: raw
                .store
                .as_ref()
                .map_or(0, |store| store.server_connections.try_into().unwrap_or(u32::MAX)),
            push_outbox: raw.inbox.push_outbox.clone(),
            purges_markers: raw.inbox.background_purge,
            purges_own_markers_only: raw.inbox.purge_scope == "own",
            verify_seconds: raw.reconcile.verify_seconds,
            processing_seconds: raw
                .consumer
                .iter()
                .filter_map(|it| Some((it.name.clone()?, it.processing_seconds)))
                .collect(),
            without_records: raw
                .consumer
                .iter()
                .filter(|it| !it.keeps_records)
                .filter_map(|it| it.name.clone())
                .collect(),
            parked_max: raw
                .consumer
                .iter()
                .filter_map(|it| Some((it.name.clone()?, it.parked_max.try_into().ok()?)))
                .collect(),
            sets_poll_max: raw.relay.poll_max_milliseconds.is_some(),
            listen_channel: raw.relay.listen_channel.clone(),
            has_leader: raw.relay.mode == "exclusive" || has_source_table,
            text_payloads: text_payloads.collect(),
            url_consumers: url_consumers.filter_map(|consumer| consumer.name.clone()).collect(),
            direct_consumers: direct
                .filter_map(|it| Some((it.name.clone()?, push::destination_of(it)?)))
                .collect(),
            has_ordered_consumer: raw
                .consumer
                .iter()
                .any(|consumer| consumer.ordered && !is_direct(consumer)),
            provider_secret_files: raw.consumer.iter().flat_map(|it| it.signing_files.clone()).collect(),
            ..Self::default()
        };

        for (name, destination) in &raw.destination {
            let Some(broker) = &destination.broker else { continue };
            settings.provider_secret_files.extend(broker.provider_secret_files());
            settings.fixed_queues.extend(broker.fixed_queues().map(|topics| (name.clone(), topics)));
            if let Some(content_type) = broker.content_type() {
                settings.content_types.insert(name.clone(), content_type.to_owned());
            }
        }
        for route in &raw.route {
            let Some(destination) = &route.destination else { continue };
            settings.route_keys.entry(destination.clone()).or_default().push(route.key.clone());
        }
        settings
    }

    /// Returns a destination's `content_type` or the default.
    pub fn content_type(&self, destination: &DestinationName) -> String {
        let written = self.content_types.get(destination.as_str());
        written.map_or(consign_broker::envelope::JSON, String::as_str).to_owned()
    }

    /// Returns the key templates of the routes that lead to a destination.
    #[cfg_attr(not(feature = "kafka"), expect(dead_code, reason = "only Kafka's checks read the templates"))]
    pub fn route_keys(&self, destination: &DestinationName) -> &[String] {
        self.route_keys.get(destination.as_str()).map_or(&[], Vec::as_slice)
    }
}

impl Config {
    pub(crate) const fn settings(&self) -> &PrivateSettings {
        &self.written.settings
    }
}
