//! RocketMQ behind [`BrokerConfig`]. There is no counter, because topics keep consumed messages.

use anyhow::Context;
use consign::adapters::AnyBroker;
use consign_broker::rocketmq::{Filter, without_name_server};
use consign_core::finding::Finding;
use consign_core::relay::Order;
use consign_core::route::{DestinationName, Route};
use consign_store::diagnostic::counted;

use super::connect::{admin, destination_options, order_lost, source_options, topology};
use super::{RocketMqConfig, cluster, consumer};
use crate::broker::{At, BrokerConfig, Destinations, QueueInfo, Reach, Reader, Target, Work};
use crate::checker::Checker;

impl BrokerConfig for RocketMqConfig {
    fn queue_names(&self) -> Vec<&str> {
        self.groups.iter().map(|group| group.name.as_str()).collect()
    }

    fn topic_of(&self, group: &str) -> Option<&str> {
        Some(&self.group(group)?.subscription.topic)
    }

    fn message_bytes_max(&self) -> Option<usize> {
        self.message_bytes_max
    }

    fn reach(&self, key: &str, event_type: &str, queue: &str) -> Reach {
        match self.group(queue).filter(|it| it.subscription.topic == key).map(|it| &it.subscription.filter) {
            Some(Filter::All) => Reach::Gets,
            Some(Filter::Tag(tags)) => Reach::gets(tags.split("||").any(|tag| tag.trim() == event_type)),
            Some(Filter::Sql(_)) => Reach::Unknown,
            None => Reach::Misses,
        }
    }

    fn check_routes(
        &self,
        checker: &mut Checker<'_>,
        name: &DestinationName,
        all: &Destinations,
        order: Order,
        targets: &[Target],
    ) {
        cluster::check(checker, name, self, all, order, targets);
    }

    fn check_consumer(&self, checker: &mut Checker<'_>, key: &str, reader: &Reader<'_>) {
        let Some(group) = self.group(reader.queue) else { return };
        if !reader.external {
            consumer::check_group(checker, key, group, reader);
        }
        consumer::check_tags(checker, key, group, reader.events);
    }

    fn check_dead_letter(&self, checker: &mut Checker<'_>, key: &str, letter: &Route, queue: Option<&str>) {
        consumer::check_dead_letter(checker, key, self, letter, queue);
    }

    fn open<'a>(&'a self, at: At<'a>) -> Work<'a, Option<AnyBroker>> {
        Box::pin(async move {
            let mut options = destination_options(self)?;
            options.content_type = at.config.written.content_type(at.name.as_str());
            let groups = self.groups.iter().map(|group| source_options(&options.connect, group)).collect();
            Ok(Some(AnyBroker::RocketMq(Box::new(options), groups, admin(self)?.map(Box::new))))
        })
    }

    fn check<'a>(&'a self, At { config, name }: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let mut findings = Vec::from_iter(order_lost(config, name, self));
            match admin(self)? {
                Some(admin) => findings.extend(topology(config, name, self).check(&admin).await),
                None => findings.push(without_name_server(name.as_str())),
            }
            Ok(findings)
        })
    }

    fn unreachable<'a>(&'a self, _: At<'a>) -> Work<'a, Option<String>> {
        Box::pin(async {
            let Some(admin) = admin(self)? else { return Ok(None) };
            Ok(admin.masters().await.err().map(|error| error.to_string()))
        })
    }

    fn errors_if_applied<'a>(&'a self, at: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let Some(admin) = admin(self)? else { return Ok(Vec::new()) };
            Ok(topology(at.config, at.name, self).errors_if_applied(&admin).await?)
        })
    }

    fn apply<'a>(&'a self, at: At<'a>) -> Work<'a, Option<String>> {
        Box::pin(async move {
            let admin = admin(self)?.with_context(|| {
                format!(
                    "destination {} has no name_servers: add them, or create its topics and groups manually",
                    at.name
                )
            })?;
            let applied = topology(at.config, at.name, self).apply(&admin).await?;
            Ok(Some(format!(
                "{} and {} are as configured (newly created: {} and {})",
                counted(self.topics.len(), "topic"),
                counted(self.groups.len(), "group"),
                counted(applied.topics, "topic"),
                counted(applied.groups, "group")
            )))
        })
    }

    fn find<'a>(&'a self, group: &'a str, event_id: &'a str) -> Work<'a, QueueInfo> {
        Box::pin(async move {
            let (Some(admin), Some(topic)) = (admin(self)?, self.topic_of(group)) else {
                return Ok(QueueInfo::Unknown(
                    "the cluster cannot be queried, because the config has no name_servers",
                ));
            };
            for broker in admin.masters().await? {
                if let Some(copy) = admin.copies(&broker.address, topic, event_id).await?.last() {
                    let (queue, offset) = (copy.queue_id, copy.queue_offset);
                    let next = admin.group_offset(&broker.address, group, topic, queue).await?;
                    let is_passed = next.is_some_and(|next| next > offset);
                    return Ok(QueueInfo::Stored { unit: "queue", queue, offset, is_passed });
                }
            }
            Ok(QueueInfo::Unknown(
                "the cluster finds no message with this id: the message was deleted, or ids are not indexed",
            ))
        })
    }
}
