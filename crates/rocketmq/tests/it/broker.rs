//! Tests against the real RocketMQ cluster given in the environment. Without one they fail rather than skip.

use std::time::Duration;

use consign_rocketmq::admin::{Admin, AdminOptions};
use consign_rocketmq::{
    Consumer, Filter, Message, Options, Producer, Readiness, Received, Subscription, TopicKind,
};
use tokio::time::{Instant, timeout};

#[derive(Clone, Copy, Debug)]
enum Mode {
    /// Proxy and broker in one process.
    Local,
    /// A standalone proxy, which tracks groups, clients and half messages differently.
    Cluster,
}

tokio::task_local! {
    static MODE: Mode;
}

/// Defaults to local mode for tests outside [`through_both_proxies`].
fn mode() -> Mode {
    MODE.try_with(|mode| *mode).unwrap_or(Mode::Local)
}

/// Generates one test per listed function and proxy mode.
macro_rules! through_both_proxies {
    (@$mode:ident in $module:ident: $($behaviour:ident),*) => {
        mod $module {
            use crate::broker::{MODE, Mode};

            $(#[tokio::test]
            async fn $behaviour() {
                MODE.scope(Mode::$mode, super::$behaviour()).await;
            })*
        }
    };
    ($($behaviour:ident),* $(,)?) => {
        through_both_proxies!(@Local in local_mode: $($behaviour),*);
        through_both_proxies!(@Cluster in cluster_mode: $($behaviour),*);
    };
}

mod consuming;
mod redelivery;
mod secure;
mod sending;
mod transactions;

const NAME_SERVERS: &str = "CONSIGN_TEST_ROCKETMQ_NAMESRV";

const PATIENCE: Duration = Duration::from_mins(1);
const INVISIBLE: Duration = Duration::from_secs(30);

fn environment(variable: &str) -> String {
    std::env::var(variable).unwrap_or_else(|_| {
        panic!("{variable} is not set: start the test services and export their addresses")
    })
}

fn options() -> Options {
    let variable = match mode() {
        Mode::Local => "CONSIGN_TEST_ROCKETMQ_URL",
        Mode::Cluster => "CONSIGN_TEST_ROCKETMQPROXY_URL",
    };
    options_from(variable)
}

/// Reads options from a variable, with timeouts long enough for an overloaded server.
fn options_from(variable: &str) -> Options {
    let options = environment(variable).parse().unwrap_or_else(|error| panic!("{variable}: {error}"));
    let long = Duration::from_secs(20);
    Options { connection_timeout: long, request_timeout: long, ..options }
}

fn soon() -> Instant {
    Instant::now() + PATIENCE
}

fn admin() -> Admin {
    Admin::new(AdminOptions { deadline: PATIENCE, ..AdminOptions::new(&environment(NAME_SERVERS)).unwrap() })
}

fn unique(purpose: &str) -> String {
    format!("consign_client_{purpose}_{:?}_{}", mode(), std::process::id())
}

/// Creates a topic and waits until the proxy has a route for it.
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
    waited.expect("a proxy should accept the settings").unwrap();
}

/// Starts a consumer that receives every later message. A new group's offset is set only by its first poll.
async fn consumer(topic: &str, group: &str, ordered: bool) -> Consumer {
    admin().create_group(group, ordered, 3).await.unwrap();
    let subscription = Subscription { topic: topic.to_owned(), filter: Filter::All };
    let consumer = Consumer::start(&options(), group, vec![subscription]).await.unwrap();
    connected(consumer.readiness()).await;
    // One poll initializes the offsets of all queues on the broker.
    let first = eventually("an empty poll", async || {
        consumer.receive(1, INVISIBLE, Duration::from_secs(1)).await.ok()
    });
    assert!(first.await.is_empty());
    consumer
}

async fn eventually<T>(what: &str, mut ask: impl AsyncFnMut() -> Option<T>) -> T {
    let asked = async {
        loop {
            if let Some(answer) = ask().await {
                return answer;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(PATIENCE, asked)
        .await
        .unwrap_or_else(|_| panic!("timed out after {PATIENCE:?} waiting for {what}"))
}

async fn receive(consumer: &Consumer, count: usize) -> Vec<Received> {
    let mut received = Vec::new();
    let enough = async {
        while received.len() < count {
            received.extend(consumer.receive(16, INVISIBLE, Duration::from_secs(5)).await.unwrap());
        }
    };
    timeout(PATIENCE, enough)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting for messages (expected {count})"));
    received
}

fn message(topic: &str, id: &str) -> Message {
    Message { topic: topic.to_owned(), message_id: id.to_owned(), body: "{}".into(), ..Message::default() }
}
