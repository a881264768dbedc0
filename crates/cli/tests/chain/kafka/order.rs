//! The order that a leader keeps while Kafka fails its Produce requests.

use std::collections::HashSet;

use consign_testkit::kafka::{Failure, ProduceFaults};
use consign_testkit::proxy::Proxy;
use consign_testkit::waiting::{PATIENCE, wait_until};

use super::start_service;
use crate::harness::kafka::EXAMPLE;
use crate::harness::{Child, Deployment, environment};

const UNSENT: &str = "SELECT COUNT(*) FROM outbox_event WHERE status <> 'SENT'";
/// The suffixes of the example's two topics.
const FIRST: &str = "";
const SECOND: &str = "-dead";

/// A relay in exclusive mode, behind the proxy. An event's type and its aggregate id are the name of its topic.
struct Leader {
    program: Child,
    deployment: Deployment,
    faults: ProduceFaults,
    _proxy: Proxy,
    /// The number of events so far. Each event has its own number as the payload.
    appended: u32,
}

impl Leader {
    async fn start() -> Self {
        let faults = ProduceFaults::default();
        let (proxy, url) = faults.proxied(&environment("CONSIGN_TEST_KAFKA_URL")).await;
        let route = "[[route]]\nevent_type = '*'\ndestination = \"points\"\nkey = '{event_type}'";
        let deployment = Deployment::kafka_example(&[
            ("kafka://127.0.0.1:23092", &url),
            ("sql_file = ", "# sql_file = "),
            (&EXAMPLE[EXAMPLE.find("[[route]]").unwrap()..], route),
            ("lease_seconds = 60", "mode = 'exclusive'\nlease_seconds = 900\nwindow = 256"),
            // The ordinary delivery timeout outlasts each test.
            ("publish_deadline_seconds = 40", "publish_deadline_seconds = 600"),
        ])
        .await;
        Self { program: start_service(&deployment).await, deployment, faults, _proxy: proxy, appended: 0 }
    }

    /// Appends events for a topic, and returns their numbers.
    async fn append(&mut self, suffix: &str, count: u32) -> Vec<u32> {
        let topic = format!("{}{suffix}", self.deployment.name);
        let first = self.appended + 1;
        self.appended += count;
        let insert = format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
             SELECT 'e-' || n, '{topic}', '{topic}', to_json(n) FROM generate_series({first}, {}) AS n",
            self.appended
        );
        self.deployment.run(&insert).await;
        (first..=self.appended).collect()
    }

    /// Appends an event, and waits until all are sent. Kafka checks a producer's sequence numbers only once the
    /// partition has one of its records.
    async fn send_one(&mut self, suffix: &str) -> Vec<u32> {
        let numbers = self.append(suffix, 1).await;
        self.deployment.until(PATIENCE, UNSENT, 0).await;
        numbers
    }

    /// Returns the numbers in a topic, without duplicates.
    fn first_arrivals(&self, suffix: &str) -> Vec<u32> {
        let records = self.deployment.records(suffix);
        let numbers = records.iter().map(|record| record["payload"].as_str().unwrap().parse().unwrap());
        let mut seen = HashSet::new();
        numbers.filter(|number| seen.insert(*number)).collect()
    }
}

/// A retry limit in librdkafka reorders events if the fault ends with the oldest record's last try.
async fn assert_order_after_brief(failure: Failure) {
    let mut leader = Leader::start().await;

    for tries in [1, 2, 3, 3, 3] {
        leader.send_one(FIRST).await;
        leader.faults.fail_tries(&leader.deployment.name, failure, tries);
        wait_until("the last failed try", async || {
            leader.append(FIRST, 1).await;
            !leader.faults.is_failing()
        })
        .await;
        leader.deployment.until(PATIENCE, UNSENT, 0).await;
    }

    leader.program.drain(PATIENCE).await;
    assert_eq!(leader.first_arrivals(FIRST), (1..=leader.appended).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_brief_lack_of_replicas_keeps_the_order() {
    assert_order_after_brief(Failure::NotEnoughReplicas).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn several_lost_connections_in_a_row_keep_the_order() {
    assert_order_after_brief(Failure::ClosedConnection).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_topic_that_lacks_replicas_names_the_cause_and_stops_no_other_topic() {
    /// More than the relay's `window`.
    const BACKLOG: u32 = 600;
    let mut leader = Leader::start().await;
    let mut waiting = leader.send_one(FIRST).await;

    leader.faults.fail(&leader.deployment.name, Failure::NotEnoughReplicas);
    waiting.extend(leader.append(FIRST, BACKLOG).await);
    let healthy = leader.append(SECOND, 50).await;

    leader.deployment.until(PATIENCE, UNSENT, BACKLOG).await;
    assert_eq!(leader.first_arrivals(SECOND), healthy);
    let named = format!("{UNSENT} AND last_error LIKE '%min.insync.replicas%'");
    wait_until("the cause in last_error", async || leader.deployment.number(&named).await > 0).await;

    leader.faults.heal();
    leader.deployment.until(PATIENCE, UNSENT, 0).await;
    leader.program.drain(PATIENCE).await;
    assert_eq!(leader.first_arrivals(FIRST), waiting);
}
