//! Tests against a real Apache RocketMQ cluster. They fail, rather than skip, if the cluster is not configured.

use std::time::Duration;

use consign_rocketmq::admin::{Admin, AdminOptions};
use consign_rocketmq::{
    Consumer, Filter, Message, Options, Producer, Readiness, Received, Subscription, TopicKind,
};
use consign_testkit::servers::{environment, parsed};
use consign_testkit::waiting::{PATIENCE, wait_for as eventually};
use tokio::time::{Instant, timeout};

/// The mode of the RocketMQ proxy that a test connects to.
#[derive(Clone, Copy, Debug)]
enum Mode {
    /// The proxy runs inside the broker process.
    Local,
    /// The proxy is a separate process. It tracks groups, clients and half messages differently.
    Cluster,
}

tokio::task_local! {
    static MODE: Mode;
}

/// Returns the mode that [`through_both_proxies`] set for this test. The default is local.
fn mode() -> Mode {
    MODE.try_with(|mode| *mode).unwrap_or(Mode::Local)
}

/// Generates a test for each function and each proxy mode.
macro_rules! through_both_proxies {
    (@$mode:ident in $module:ident, $reason:literal: $($behaviour:ident),*) => {
        mod $module {
            use crate::broker::{MODE, Mode};

            $(#[tokio::test]
            #[ignore = $reason]
            async fn $behaviour() {
                MODE.scope(Mode::$mode, super::$behaviour()).await;
            })*
        }
    };
    ($($behaviour:ident),* $(,)?) => {
        through_both_proxies!(@Local in local_mode, "needs RocketMQ": $($behaviour),*);
        through_both_proxies!(@Cluster in cluster_mode, "needs a second RocketMQ proxy (--full)": $($behaviour),*);
    };
}

mod consuming;
mod redelivery;
mod secure;
mod sending;
mod transactions;

const NAME_SERVERS: &str = "CONSIGN_TEST_ROCKETMQ_NAMESRV";

/// The time before an unacknowledged message is redelivered.
const INVISIBLE: Duration = Duration::from_secs(30);

fn options() -> Options {
    let variable = match mode() {
        Mode::Local => "CONSIGN_TEST_ROCKETMQ_URL",
        Mode::Cluster => "CONSIGN_TEST_ROCKETMQPROXY_URL",
    };
    options_from(variable)
}

/// Reads the options from an environment variable, with timeouts long enough for a slow server.
fn options_from(variable: &str) -> Options {
    let long = Duration::from_secs(20);
    Options { connection_timeout: long, request_timeout: long, ..parsed(variable) }
}

fn soon() -> Instant {
    Instant::now() + PATIENCE
}

pub fn admin() -> Admin {
    Admin::new(AdminOptions { deadline: PATIENCE, ..AdminOptions::new(&environment(NAME_SERVERS)).unwrap() })
}

/// Returns a name that is unique to this process and proxy mode.
fn unique(purpose: &str) -> String {
    format!("consign_client_{purpose}_{:?}_{}", mode(), std::process::id())
}

/// Creates a topic and waits until the proxy routes to it.
async fn topic(purpose: &str, kind: TopicKind) -> String {
    let name = unique(purpose);
    admin().create_topic(&name, kind.clone(), 4).await.unwrap();
    let producer = Producer::start(&options(), [name.clone()]).await.unwrap();
    // The proxy caches "no such topic" for a while.
    eventually("the topic in a route", async || {
        producer.route(&name, soon()).await.ok().filter(|route| route.accepts == [kind.clone()])
    })
    .await;
    producer.close().await;
    name
}

async fn producer(topic: &str) -> Producer {
    let producer = Producer::start(&options(), [topic.to_owned()]).await.unwrap();
    connected(producer.readiness()).await;
    producer
}

async fn connected(mut readiness: tokio::sync::watch::Receiver<Readiness>) {
    let waited = timeout(PATIENCE, readiness.wait_for(|readiness| *readiness == Readiness::Connected)).await;
    waited.expect("no proxy accepted the client settings in time").unwrap();
}

/// Starts a consumer that receives every message sent from now on.
async fn consumer(topic: &str, group: &str, ordered: bool) -> Consumer {
    admin().create_group(group, ordered, 3).await.unwrap();
    let subscription = Subscription { topic: topic.to_owned(), filter: Filter::All };
    let consumer = Consumer::start(&options(), group, vec![subscription]).await.unwrap();
    connected(consumer.readiness()).await;
    // A new group starts at the end of a queue when it first polls that queue. One poll covers all queues.
    let first = eventually("an empty poll", async || {
        consumer.receive(1, INVISIBLE, Duration::from_secs(1)).await.ok()
    });
    assert!(first.await.is_empty());
    consumer
}

/// Receives until at least `count` messages have arrived.
async fn receive(consumer: &Consumer, count: usize) -> Vec<Received> {
    let mut received = Vec::new();
    let enough = async {
        while received.len() < count {
            received.extend(consumer.receive(16, INVISIBLE, Duration::from_secs(5)).await.unwrap());
        }
    };
    timeout(PATIENCE, enough).await.unwrap_or_else(|_| panic!("timed out waiting for {count} messages"));
    received
}

fn message(topic: &str, id: &str) -> Message {
    Message { topic: topic.to_owned(), message_id: id.to_owned(), body: "{}".into(), ..Message::default() }
}
