//! Outages of a consumer's dependencies: the Redis duplicate filter, and a database that becomes read-only.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use consign_amqp::{Properties, Publication, Verdict};
use tokio::time::Instant;

use crate::harness::rabbitmq::connect;
use crate::harness::{Broker, Child, Deployment};
use crate::{DEADLINE, deploy_on_rabbitmq};

pub const REDIS: &str = "redis";

/// Publishes duplicates of these orders, as a broker does after it loses acks.
async fn repeat(deployment: &Deployment, orders: std::ops::RangeInclusive<u32>) {
    let connection = connect(Broker::RabbitMq4).await;
    let publisher = connection.open_publisher().await.unwrap();
    for order in orders {
        let publication = Publication {
            exchange: String::new(),
            routing_key: format!("{}-points", deployment.name),
            properties: Properties {
                message_id: Some(format!("e-{order:06}")),
                kind: Some("OrderPaid".into()),
                delivery_mode: Some(2),
                ..Properties::default()
            },
            body: format!(r#"{{"orderId":{order},"userId":{},"amount":10}}"#, 7 + order % 3).into(),
        };
        let verdict = publisher.publish(publication, Instant::now() + DEADLINE).await;
        assert!(matches!(verdict, Verdict::Acked { .. }), "{verdict:?}");
    }
    connection.close(Duration::from_secs(5)).await;
}

fn redis(command: &[&str]) -> String {
    let url = crate::harness::environment("CONSIGN_TEST_REDIS_URL");
    let address = url.trim_start_matches("redis://").trim_end_matches('/');
    let mut stream = TcpStream::connect(address).expect("Redis listens");
    let mut request = format!("*{}\r\n", command.len()).into_bytes();
    for word in command {
        write!(request, "${}\r\n{word}\r\n", word.len()).unwrap();
    }
    stream.write_all(&request).unwrap();
    let mut answer = [0; 64];
    let read = stream.read(&mut answer).unwrap();
    String::from_utf8_lossy(&answer[..read]).into_owned()
}

/// Inserts orders after `last` until the filter has entries, and returns the last order. After one slow
/// reply, consumers bypass the filter for a while, so the earlier orders may not be enough.
async fn buy_until_remembered(deployment: &Deployment, mut last: u32) -> u32 {
    let remembered = async || {
        let remembered = redis(&["DBSIZE"]).trim() != ":0";
        if !remembered {
            last += 1;
            deployment.purchase(last).await.unwrap();
        }
        remembered
    };
    deployment.eventually(DEADLINE, "the filter has entries", remembered).await;
    last
}

/// The filter is only a hint. Each order must be applied once while Redis is flushed, corrupted and killed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, RabbitMQ and Redis"]
async fn flushed_corrupted_or_killed_filter_does_not_affect_results() {
    const FIRST: u32 = 400;
    const SECOND: u32 = 800;
    const ORDERS: u32 = 1_200;
    const CORRUPT_ENTRIES: &str = "for _,k in ipairs(redis.call('KEYS','*')) do redis.call('SET',k,string.rep('f',64)) end return #redis.call('KEYS','*')";
    let (servers, deployment) = deploy_on_rabbitmq().await;
    servers.control(&["up", REDIS]);
    redis(&["FLUSHALL"]);
    let url = crate::harness::environment("CONSIGN_TEST_REDIS_URL");
    let config = deployment
        .prepare(deployment.config_builder().raw(&format!("[filter]\ntype = \"redis\"\nurl = \"{url}\"\n")));
    let mut chain = Child::start("run", &config, &[("CONSIGN_LOG", "info")]);
    deployment.insert_paid_events(FIRST).await;
    deployment.until_sent_and_consumed(DEADLINE, FIRST).await;
    let first = buy_until_remembered(&deployment, FIRST).await;

    redis(&["FLUSHALL"]);
    repeat(&deployment, 1..=100).await;
    deployment.purchase_all(first + 1..=SECOND).await;
    deployment.until_sent_and_consumed(DEADLINE, SECOND).await;
    let second = buy_until_remembered(&deployment, SECOND).await;
    let corrupted = redis(&["EVAL", CORRUPT_ENTRIES, "0"]);
    assert!(
        corrupted.starts_with(':') && corrupted.trim() != ":0",
        "the filter must have entries to corrupt: {corrupted:?}"
    );
    repeat(&deployment, 1..=second).await;
    servers.control(&["kill", REDIS]);
    deployment.purchase_all(second + 1..=ORDERS).await;
    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    servers.control(&["up", REDIS]);
    repeat(&deployment, 1..=100).await;

    let drained = async || {
        let connection = connect(Broker::RabbitMq4).await;
        let channel = connection.open_channel().await.unwrap();
        let queue = channel.queue_declare_passive(&format!("{}-points", deployment.name)).await.unwrap();
        connection.close(Duration::from_secs(5)).await;
        queue.messages == 0
    };
    deployment.eventually(DEADLINE, "every duplicate is consumed", drained).await;
    chain.drain(DEADLINE).await;
    assert_eq!(
        deployment.number("SELECT COUNT(*) FROM consign_conflict").await,
        0,
        "a corrupt filter entry must not cause a conflict"
    );
    deployment.assert_effects_once(ORDERS).await;
}

/// While the primary is read-only (MySQL error 1290), consumers wait and dead-letter nothing.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn database_that_turns_read_only_is_waited_for() {
    const ORDERS: u32 = 600;
    let (_servers, deployment) = deploy_on_rabbitmq().await;
    let config = deployment.prepare(deployment.config_builder());
    deployment.insert_paid_events(ORDERS).await;
    let mut relay = Child::start("relay", &config, &[]);
    deployment.until_sent(DEADLINE, ORDERS).await;
    relay.drain(DEADLINE).await;
    let mut consumers = Child::start("consume", &config, &[]);
    deployment.until_at_least(DEADLINE, "SELECT COUNT(*) FROM consumed_operation", 51).await;

    deployment.run("SET GLOBAL super_read_only = 1").await;
    repeat(&deployment, 1..=ORDERS).await;
    consumers.until_logged(DEADLINE, "they stay unacknowledged and will be retried").await;
    deployment.run("SET GLOBAL super_read_only = 0; SET GLOBAL read_only = 0").await;

    deployment
        .eventually(DEADLINE, "everything is consumed", async || deployment.is_consumed(ORDERS).await)
        .await;
    consumers.drain(DEADLINE).await;
    for table in ["consign_dead_delivery", "consign_conflict"] {
        assert_eq!(deployment.number(&format!("SELECT COUNT(*) FROM {table}")).await, 0, "{table}");
    }
    deployment.assert_effects_once(ORDERS).await;
}
