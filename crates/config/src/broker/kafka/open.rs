//! Converts the validated config of a Kafka destination to the clients and options of its adapter in
//! `consign_broker`. Other code calls it through [`BrokerConfig`], which documents the methods.
//!
//! On Kafka, a route key is a topic, and a "queue" is a consumer group.

use consign::adapters::AnyBroker;
use consign_broker::admin::{BrokerAdmin, Inspector, LoginAnswer};
use consign_broker::envelope::WireMessage;
use consign_broker::kafka::admin::try_login;
use consign_broker::kafka::destination::record::preview;
use consign_broker::kafka::inspect::last_records;
use consign_broker::kafka::topology::topic_size_limits;
use consign_broker::kafka::{Admin, Administration, DestinationOptions, Group, Topic, Topology};
use consign_core::delivery::Message;
use consign_core::event::Event;
use consign_core::finding::{Finding, Severity};
use consign_core::relay::Order;
use consign_core::route::{DestinationName, Route};
use consign_socket::lookup;
use consign_store::SourceTable;
use consign_store::introspection::Column;

use super::{KafkaConfig, debezium, routes};
use crate::broker::{At, BrokerConfig, Destinations, NeededSetting, RouteTarget, Target, Work};
use crate::checker::Checker;
use crate::topology::publish_path::TargetProbe;

impl KafkaConfig {
    /// Returns a client for topics, groups and offsets. It does not connect yet.
    pub fn admin(&self) -> anyhow::Result<Admin> {
        let admin = Admin::new(self.options.connect.clone())?;
        Ok(match lookup::command_timeout() {
            Some(timeout) => admin.within(timeout),
            None => admin,
        })
    }

    /// Warns of each topic whose size limit is below `message_bytes_max`. The client fills batches up to that size,
    /// and Kafka applies a topic's limit to a whole batch.
    async fn size_limit_findings(&self, at: At<'_>) -> anyhow::Result<Vec<Finding>> {
        let own = self.options.message_bytes_max;
        let topics = self.topics.iter().map(|topic| topic.name.clone()).collect();
        let limits = topic_size_limits(&self.admin()?, topics).await;
        let lower = limits.into_iter().filter(|(_, limit)| *limit < own && at.config.produces());
        let finding = |(topic, limit)| {
            Finding::warning(
                "topic-limit-lower",
                format!("topic {topic:?}"),
                format!(
                    "the topic accepts {limit} bytes, but the relay sends batches of up to {own}; the events of a \
                     refused batch are sent again one by one, after later events"
                ),
                format!(
                    "set message_bytes_max = {limit} in [destination.{}], or raise the topic's max.message.bytes",
                    at.name
                ),
            )
        };
        Ok(lower.map(finding).collect())
    }

    fn destination_options(&self, at: At<'_>) -> DestinationOptions {
        let mut options = self.options.clone();
        options.source = at.sender().into();
        options
    }

    /// Returns the topics and groups to check or create. A group also gets its consumer's dead-letter topic and the
    /// retention of the markers.
    fn topology(&self, At { config, name }: At<'_>) -> Topology {
        let groups = self.groups.iter().map(|options| {
            let mut group = Group::new(&options.group, &options.topic);
            if let Some(reader) =
                config.consumers.iter().find(|it| it.source == *name && it.queue == group.name)
            {
                let letter = reader.dead_letter.as_ref().filter(|letter| letter.destination == *name);
                group.dead_letter_topics.extend(letter.map(|letter| letter.key.clone()));
                group.markers_kept = config.inbox.retention;
            }
            group
        });
        Topology { topics: self.topics.clone(), groups: groups.collect() }
    }
}

impl BrokerConfig for KafkaConfig {
    fn queue_names(&self) -> Vec<&str> {
        self.groups.iter().map(|group| group.group.as_str()).collect()
    }

    fn topic_of(&self, group: &str) -> Option<&str> {
        Some(&self.group(group)?.topic)
    }

    fn scratch(&self, name: &str, partitions: Option<u32>) -> Option<crate::scratch::description::Scratch> {
        Some(super::scratch::describe(self, name, partitions))
    }

    fn delete_scratch<'a>(&'a self, name: &'a str) -> Work<'a, ()> {
        Box::pin(super::scratch::delete(self, name))
    }

    fn message_bytes_max(&self) -> Option<usize> {
        Some(self.options.message_bytes_max)
    }

    fn check_routes(
        &self,
        checker: &mut Checker<'_>,
        name: &DestinationName,
        all: &Destinations,
        _: Order,
        targets: &[Target],
    ) {
        routes::check_groups(checker, name, all, self);
        for target in targets {
            routes::check_target(checker, target, self);
        }
    }

    fn check_dead_letter(&self, checker: &mut Checker<'_>, key: &str, letter: &Route, queue: Option<&str>) {
        routes::check_dead_letter(checker, key, letter, queue, self);
    }

    fn open<'a>(&'a self, At { config, name }: At<'a>) -> Work<'a, Option<AnyBroker>> {
        let options = self.destination_options(At { config, name });
        let mut groups = self.groups.clone();
        for group in &mut groups {
            let reader = config.consumers.iter().find(|it| it.source == *name && it.queue == group.group);
            group.type_header = reader.and_then(|reader| reader.consumer.format().type_header.clone());
            group.event_types = reader.map(|reader| reader.events.clone()).unwrap_or_default();
        }
        Box::pin(async { Ok(Some(AnyBroker::Kafka(Box::new(options), groups))) })
    }

    fn create_admin(&self, at: At<'_>) -> anyhow::Result<Option<Box<dyn BrokerAdmin>>> {
        Ok(Some(Box::new(Administration::new(self.admin()?, self.topology(at)))))
    }

    fn create_inspector(&self) -> anyhow::Result<Option<Box<dyn Inspector>>> {
        let groups = self.groups.iter().map(|options| Group::new(&options.group, &options.topic)).collect();
        Ok(Some(Box::new(Administration::new(self.admin()?, Topology { topics: Vec::new(), groups }))))
    }

    fn check<'a>(&'a self, at: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let administration = Administration::new(self.admin()?, self.topology(at));
            let mut findings = administration.check_topology(at.name).await?;
            let is_reachable =
                findings.iter().all(|it| it.code != "broker-unreachable" || it.severity == Severity::Fine);
            if is_reachable && !self.topics.is_empty() {
                findings.extend(self.size_limit_findings(at).await?);
            }
            if let Some(format) = self.options.debezium.as_ref().filter(|_| is_reachable) {
                findings.extend(debezium::check_id_prefixes(at));
                let prefixes = debezium::route_prefixes(at);
                findings.extend(administration.check_debezium_records(at.name, format, &prefixes).await);
            }
            Ok(findings)
        })
    }

    fn imitates_debezium(&self) -> bool {
        self.options.debezium.is_some()
    }

    fn needed_settings(&self, table: &SourceTable, columns: &[Column]) -> Vec<NeededSetting> {
        self.options
            .debezium
            .iter()
            .flat_map(|format| debezium::needed_settings(format, table, columns))
            .collect()
    }

    fn offsets(&self) -> Option<anyhow::Result<Admin>> {
        Some(self.admin())
    }

    fn preview(&self, at: At<'_>, event: &Event, key: &str) -> Result<WireMessage, String> {
        preview(&self.destination_options(at), event, key, self.topic(key).map(|topic| topic.partitions))
    }

    fn route_targets(&self, key: String) -> Vec<RouteTarget> {
        let mut servers = self.options.connect.servers.clone();
        servers.sort();
        vec![RouteTarget::Topic { server: format!("kafka://{}", servers.join(",")), name: key }]
    }

    fn is_compacted(&self, topic: &str) -> bool {
        self.topic(topic).is_some_and(|topic| topic.compacted)
    }

    fn last_records<'a>(&'a self, topic: &'a str, count: u16) -> Work<'a, Option<Vec<Message>>> {
        Box::pin(async move { Ok(Some(last_records(&self.admin()?, topic, count).await?)) })
    }

    fn probe_for(&self, key: &str) -> anyhow::Result<Option<TargetProbe>> {
        if self.topic(key).is_some() {
            return Ok(None);
        }
        // Only the existence of the topic is checked, so its partitions and replicas do not matter.
        let admin = Administration::new(
            self.admin()?,
            Topology { topics: vec![Topic::new(key, 1, 1)], groups: Vec::new() },
        );
        Ok(Some(TargetProbe { admin: Box::new(admin), noun: "topic", missing_code: "topic-missing" }))
    }

    fn try_login<'a>(&'a self, _: At<'a>) -> Work<'a, LoginAnswer> {
        Box::pin(async move { try_login(self.admin()?).await })
    }
}
