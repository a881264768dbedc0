//! Kafka behind [`BrokerConfig`].

use std::time::SystemTime;

use consign::adapters::AnyBroker;
use consign_broker::kafka::{Admin, Group, Topology};
use consign_core::delivery::Position;
use consign_core::finding::{Finding, Severity};
use consign_core::relay::Order;
use consign_core::route::{DestinationName, Route};
use consign_store::AppendOnlyTable;
use consign_store::diagnostic::counted;
use consign_store::introspection::Column;

use super::inspect::Groups;
use super::{KafkaConfig, debezium, routes};
use crate::broker::{At, BrokerConfig, Counter, Destinations, NeededSetting, QueueInfo, Target, Work};
use crate::checker::Checker;

impl KafkaConfig {
    /// Returns a client for topics, groups and offsets. It does not connect yet.
    pub fn admin(&self) -> anyhow::Result<Admin> {
        Ok(Admin::new(self.options.connect.clone())?)
    }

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

    fn scratch(&self, name: &str, partitions: Option<u32>) -> Option<crate::scratch::Scratch> {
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
        let (mut options, mut groups) = (self.options.clone(), self.groups.clone());
        options.content_type = config.written.content_type(name.as_str());
        for group in &mut groups {
            let reader = config.consumers.iter().find(|it| it.source == *name && it.queue == group.group);
            group.type_header = reader.and_then(|reader| reader.consumer.format().type_header.clone());
            group.event_types = reader.map(|reader| reader.events.clone()).unwrap_or_default();
        }
        Box::pin(async { Ok(Some(AnyBroker::Kafka(Box::new(options), groups))) })
    }

    fn check<'a>(&'a self, at: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let admin = self.admin()?;
            let mut findings = self.topology(at).check(&admin).await;
            let is_reachable =
                findings.iter().all(|it| it.code != "broker-unreachable" || it.severity == Severity::Fine);
            if let Some(format) = self.options.debezium.as_ref().filter(|_| is_reachable) {
                findings.extend(debezium::check(format, self, &admin, at).await);
            }
            Ok(findings)
        })
    }

    fn imitates_debezium(&self) -> bool {
        self.options.debezium.is_some()
    }

    fn needed_settings(&self, table: &AppendOnlyTable, columns: &[Column]) -> Vec<NeededSetting> {
        self.options
            .debezium
            .iter()
            .flat_map(|format| debezium::needed_settings(format, table, columns))
            .collect()
    }

    fn unreachable<'a>(&'a self, _: At<'a>) -> Work<'a, Option<String>> {
        Box::pin(async {
            let findings = Topology::default().check(&self.admin()?).await;
            Ok(findings
                .into_iter()
                .find(|finding| finding.severity == Severity::Error)
                .map(|finding| finding.text))
        })
    }

    fn counter(&self, _: &AnyBroker) -> anyhow::Result<Option<Box<dyn Counter>>> {
        Ok(Some(Box::new(Groups(self.clone(), self.admin()?))))
    }

    fn lag(&self) -> Work<'_, Vec<serde_json::Value>> {
        Box::pin(self.group_documents())
    }

    fn find<'a>(&'a self, group: &'a str, _: &'a str) -> Work<'a, QueueInfo> {
        Box::pin(async {
            let lag = self.lag_of(group).await?;
            Ok(if lag.partitions.is_empty() { QueueInfo::Hidden } else { QueueInfo::Lag(lag.total) })
        })
    }

    fn locate<'a>(
        &'a self,
        topic: &'a str,
        event_id: &'a str,
        sent: SystemTime,
    ) -> Work<'a, Option<Result<Position, String>>> {
        Box::pin(async move { self.search(topic, event_id, sent).await.map(Some) })
    }

    fn has_passed<'a>(&'a self, group: &'a str, position: Position) -> Work<'a, bool> {
        Box::pin(async move {
            let partitions = self.lag_of(group).await?.partitions;
            Ok(partitions
                .iter()
                .any(|lag| lag.partition == position.partition && lag.committed > Some(position.offset)))
        })
    }

    fn offsets(&self) -> Option<anyhow::Result<Admin>> {
        Some(self.admin())
    }

    fn apply<'a>(&'a self, at: At<'a>) -> Work<'a, Option<String>> {
        Box::pin(async move {
            let created = self.topology(at).apply(&self.admin()?).await?;
            Ok(Some(format!("{} created, {} in all", counted(created, "topic"), self.topics.len())))
        })
    }
}
