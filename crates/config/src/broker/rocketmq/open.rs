//! Converts the validated config of a RocketMQ destination to the clients and options of its adapter in
//! `consign_broker`. Other code calls it through [`BrokerConfig`], which documents the methods.
//!
//! On RocketMQ, a route key is a topic, and a "queue" is a consumer group. A destination with a `url` uses a gRPC
//! *proxy*. One without is *classic*: it finds the brokers through name servers, and can only publish.

use std::time::Duration;

use consign::adapters::AnyBroker;
use consign_broker::admin::{BrokerAdmin, Inspector, LoginAnswer};
use consign_broker::custom::CustomBroker;
use consign_broker::envelope::WireMessage;
use consign_broker::rocketmq::administration::PublishPath;
use consign_broker::rocketmq::dead_topic::DeadTopicCounter;
use consign_broker::rocketmq::destination::classic::{ClassicConnector, KeyMoves, KeyPlacement};
use consign_broker::rocketmq::destination::{preview, preview_classic};
use consign_broker::rocketmq::login::{try_classic_login, try_proxy_login};
use consign_broker::rocketmq::{
    Administration, DestinationOptions, Filter, MessageType, Topic, TopicKind, Topology,
};
use consign_core::event::Event;
use consign_core::finding::Finding;
use consign_core::relay::Order;
use consign_core::route::{DestinationName, Route};

use super::classic::NEEDS_PROXY;
use super::connect::{
    admin, connect_options, destination_options, lookup_admin, order_lost, source_options, topology,
};
use super::{GroupConfig, RocketMqConfig, cluster, consumer};
use crate::Config;
use crate::broker::{At, BrokerConfig, Destinations, Reach, Reader, RouteTarget, Target, Work};
use crate::checker::Checker;
use crate::section::order::OrderPromise;
use crate::topology::publish_path::TargetProbe;

impl RocketMqConfig {
    fn destination_options(&self, at: At<'_>) -> anyhow::Result<DestinationOptions> {
        let mut options = destination_options(self)?;
        options.content_type.clone_from(&self.content_type);
        options.source = at.sender().into();
        Ok(options)
    }

    fn administration(&self, at: At<'_>) -> anyhow::Result<Administration> {
        let path = if self.is_classic() {
            PublishPath::Classic(key_placement(at.config, self))
        } else {
            PublishPath::Proxy(Box::new(connect_options(self)?))
        };
        let external = at.config.consumers.iter().filter(|it| it.is_external() && it.source == *at.name);
        Ok(Administration {
            admin: lookup_admin(self)?,
            topology: topology(at.config, at.name, self),
            path: Some(path),
            external_groups: external.map(|it| it.queue.clone()).collect(),
        })
    }
}

/// Decides when the classic publisher may send an aggregate's events to another broker. Such a move can reorder
/// them, so a stricter promise of order allows fewer moves.
fn key_placement(config: &Config, cluster: &RocketMqConfig) -> KeyPlacement {
    KeyPlacement {
        moves: match OrderPromise::of(config) {
            None => KeyMoves::OnFailure,
            Some(OrderPromise::InSequence) => KeyMoves::WithRoute,
            Some(OrderPromise::OneAtATime) => KeyMoves::Never,
        },
        fixed: cluster.fixed_queues.clone(),
    }
}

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

    fn reach(&self, key: &str, tag: &str, queue: &str) -> Reach {
        match self.group(queue).filter(|it| it.subscription.topic == key).map(|it| &it.subscription.filter) {
            Some(Filter::All) => Reach::Gets,
            Some(Filter::Tag(tags)) => Reach::gets(tags.split("||").any(|listed| listed.trim() == tag)),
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
        if self.is_classic() && !reader.external {
            checker.reject(&format!("{key}.source"), format!("consign's consumers need {NEEDS_PROXY}"));
        }
        let Some(group) = self.group(reader.queue) else { return };
        if !reader.external {
            consumer::check_group(checker, key, group, reader);
        }
        consumer::check_tags(checker, key, group, reader);
    }

    fn check_dead_letter(&self, checker: &mut Checker<'_>, key: &str, letter: &Route, queue: Option<&str>) {
        consumer::check_dead_letter(checker, key, self, letter, queue);
    }

    fn open<'a>(&'a self, at: At<'a>) -> Work<'a, Option<AnyBroker>> {
        Box::pin(async move {
            let options = self.destination_options(at)?;
            if self.is_classic()
                && let Some(admin) = admin(self)?
            {
                let connector =
                    ClassicConnector { admin, options, placement: key_placement(at.config, self) };
                return Ok(Some(AnyBroker::Custom(CustomBroker::new(connector))));
            }
            let groups = self.groups.iter().map(|group| source_options(&options.connect, group)).collect();
            Ok(Some(AnyBroker::RocketMq(Box::new(options), groups, admin(self)?.map(Box::new))))
        })
    }

    fn create_admin(&self, at: At<'_>) -> anyhow::Result<Option<Box<dyn BrokerAdmin>>> {
        Ok(Some(Box::new(self.administration(at)?)))
    }

    fn create_inspector(&self) -> anyhow::Result<Option<Box<dyn Inspector>>> {
        let groups = self.groups.iter().map(GroupConfig::group).collect();
        Ok(Some(Box::new(Administration::new(
            lookup_admin(self)?,
            Topology { groups, ..Topology::default() },
        ))))
    }

    fn preview(&self, at: At<'_>, event: &Event, key: &str) -> Result<WireMessage, String> {
        let build = if self.is_classic() { preview_classic } else { preview };
        let options = self.destination_options(at).map_err(|error| error.to_string())?;
        build(&options, event, key)
    }

    fn route_targets(&self, key: String) -> Vec<RouteTarget> {
        let port = self.url.port.map(|port| format!(":{port}")).unwrap_or_default();
        vec![RouteTarget::Topic { server: format!("rocketmq://{}{port}", self.url.host), name: key }]
    }

    fn delivery_delay(&self) -> Option<Duration> {
        if let MessageType::Delay(delay) = self.message_type { Some(delay) } else { None }
    }

    fn can_derive_ids(&self) -> bool {
        true
    }

    fn check_order(&self, at: At<'_>, _: OrderPromise) -> Vec<Finding> {
        Vec::from_iter(order_lost(at.config, at.name, self))
    }

    fn probe_for(&self, key: &str) -> anyhow::Result<Option<TargetProbe>> {
        if self.topic(key).is_some() {
            return Ok(None);
        }
        // The probe only checks that the topic exists, so its kind and its queues are placeholders.
        let topics = vec![Topic { name: key.into(), kind: TopicKind::Normal, queues: 1 }];
        let admin = Administration::new(lookup_admin(self)?, Topology { topics, ..Topology::default() });
        Ok(Some(TargetProbe { admin: Box::new(admin), noun: "topic", missing_code: "topic-not-routed" }))
    }

    fn dead_topic_counter(&self, group: &str) -> Option<DeadTopicCounter> {
        // The lookup of the group's lag reports invalid settings.
        Some(DeadTopicCounter::new(lookup_admin(self).ok()??, group))
    }

    fn try_login<'a>(&'a self, at: At<'a>) -> Work<'a, LoginAnswer> {
        Box::pin(async move {
            if self.is_classic()
                && let Some(admin) = admin(self)?
            {
                return try_classic_login(&admin).await;
            }
            try_proxy_login(&connect_options(self)?, &topology(at.config, at.name, self).topics).await
        })
    }

    fn subscribed_keys(&self, queue: &str) -> Vec<&str> {
        match self.group(queue).map(|it| &it.subscription.filter) {
            Some(Filter::Tag(tags)) => tags.split("||").map(str::trim).collect(),
            Some(Filter::All | Filter::Sql(_)) | None => Vec::new(),
        }
    }
}
