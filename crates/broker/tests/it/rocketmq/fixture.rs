//! A new topic on a real RocketMQ cluster, behind a TCP proxy that can break connections.

use std::num::NonZeroU16;
use std::time::Duration;

use consign_broker::rocketmq::{
    Admin, DestinationOptions, Filter, Options, RocketMqDestination, SourceOptions, StoredMessage, TopicKind,
};
use consign_conformance::proxy::Proxy;
use consign_core::event::Event;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode};
use consign_testkit::servers::proxied;
use tokio::time::Instant;

use super::{Mode, admin, unique};
pub use crate::events::accepting;
use crate::events::{PUBLISH_WAIT, eventually, publish, within};

pub const QUEUES: u32 = 4;

/// A few seconds longer than a poll, because the invisible time starts when the poll does.
pub const INVISIBLE: Duration = Duration::from_secs(8);

pub struct Fixture {
    mode: Mode,
    pub topic: String,
    pub proxy: Proxy,
    pub origin: Instant,
    pub admin: Admin,
    /// The consumer group that [`Fixture::stored`] reads with.
    pub reader: String,
    pub master: String,
}

impl Fixture {
    pub async fn new(kind: TopicKind) -> Self {
        Self::through(Mode::Local, kind).await
    }

    pub async fn through(mode: Mode, kind: TopicKind) -> Self {
        let admin = admin();
        let topic = unique("topic");
        let reader = unique("reader");
        admin.create_topic(&topic, kind, QUEUES).await.unwrap();
        admin.create_group(&reader, false, 16).await.unwrap();
        let master = admin.masters().await.unwrap()[0].address.clone();
        let Options { addresses, .. } = mode.options();
        let (proxy, _) = proxied(&format!("{}:{}", addresses[0].host, addresses[0].port)).await;
        Self { mode, topic, proxy, origin: Instant::now(), admin, reader, master }
    }

    /// Creates another topic and waits until the RocketMQ proxy routes to it. That proxy caches "topic not found" for a
    /// while.
    pub async fn create_topic(&self, name: &str, kind: TopicKind) {
        self.admin.create_topic(name, kind, QUEUES).await.unwrap();
        let producer =
            consign_rocketmq::Producer::start(&self.mode.options(), [name.to_owned()]).await.unwrap();
        eventually("the topic in a route", || async {
            let asked = Box::pin(producer.route(name, Instant::now() + Duration::from_secs(5)));
            asked.await.is_ok_and(|route| {
                !route.writable.is_empty() && !route.accepts.contains(&TopicKind::Unspecified)
            })
        })
        .await;
        producer.close().await;
    }

    /// Creates a consumer group that reads `topic` from the start.
    pub async fn create_group(&self, group: &str, ordered: bool, topic: &str) {
        self.admin.create_group(group, ordered, 16).await.unwrap();
        self.begin_at_the_start(group, topic).await;
    }

    /// Makes a new group read from the start of the topic. By default it would start at the end.
    pub async fn begin_at_the_start(&self, group: &str, topic: &str) {
        for queue in 0..QUEUES {
            self.admin.put_group_offset(&self.master, group, topic, queue, 0).await.unwrap();
        }
    }

    /// Returns the number of messages that a group has not acknowledged, including those in its retry topics.
    pub async fn behind(&self, group: &str, topic: &str) -> u64 {
        let retries = [format!("%RETRY%{group}_{topic}"), format!("%RETRY%{group}+{topic}")];
        let queues = (0..QUEUES).map(|queue| (topic, queue)).chain(retries.iter().map(|retry| (&**retry, 0)));
        let mut behind = 0;
        for (topic, queue) in queues {
            let end = self.admin.end_offset(&self.master, topic, queue).await.unwrap_or(0);
            let at = self.admin.group_offset(&self.master, group, topic, queue).await.unwrap();
            behind += end.saturating_sub(at.unwrap_or(0));
        }
        behind
    }

    /// Returns options that connect through the TCP proxy.
    pub fn connect(&self) -> Options {
        let address = self.proxy.address();
        let mut options = self.mode.options();
        options.addresses.truncate(1);
        options.addresses[0].host = address.ip().to_string();
        options.addresses[0].port = address.port();
        // Routes contain the RocketMQ proxy's own address, which would bypass the TCP proxy.
        options.access_points_only = true;
        options
    }

    pub fn options(&self) -> DestinationOptions {
        DestinationOptions { topics: vec![self.topic.clone()], ..DestinationOptions::new(self.connect()) }
    }

    pub fn source_options(&self, group: &str, topic: &str) -> SourceOptions {
        SourceOptions {
            connect: self.connect(),
            group: group.to_owned(),
            topic: topic.to_owned(),
            filter: Filter::All,
            prefetch: NonZeroU16::new(16).unwrap(),
            invisible: INVISIBLE,
            ordered: false,
            broker_retries: true,
            dead_letter_topic: true,
        }
    }

    /// Returns a connected destination.
    pub async fn destination(&self) -> RocketMqDestination {
        self.destination_with(self.options()).await
    }

    pub async fn destination_with(&self, options: DestinationOptions) -> RocketMqDestination {
        let destination = RocketMqDestination::start(options, self.origin).await.unwrap();
        accepting(&destination).await;
        destination
    }

    pub async fn publish(&self, destination: &RocketMqDestination, event: Event) -> Outcome {
        self.publish_to(destination, PublishMode::Window, event, &self.topic).await
    }

    pub async fn publish_to(
        &self,
        destination: &RocketMqDestination,
        mode: PublishMode,
        event: Event,
        topic: &str,
    ) -> Outcome {
        let publish = publish(event, topic, self.origin, PUBLISH_WAIT);
        within("the result of the publish", destination.publish(mode, publish)).await
    }

    /// Waits until the topic has `count` messages, and returns them ordered by queue and offset.
    pub async fn stored(&self, count: usize) -> Vec<StoredMessage> {
        eventually("the messages in the topic", || async { self.pulled().await.len() >= count }).await;
        // Read again, because surplus messages would arrive last.
        let stored = self.pulled().await;
        assert_eq!(stored.len(), count, "messages in the topic");
        stored
    }

    async fn pulled(&self) -> Vec<StoredMessage> {
        let mut stored = Vec::new();
        for queue in 0..QUEUES {
            let mut offset = 0;
            loop {
                let pull = self.admin.pull(&self.master, &self.reader, &self.topic, queue, offset, 32);
                let pulled = pull.await.unwrap();
                offset = pulled.next_offset;
                let more = pulled.more;
                stored.extend(pulled.messages);
                if !more {
                    break;
                }
            }
        }
        stored
    }
}
