//! Deadlocks and lock waits between the relay and another client that locks outbox rows.

use std::path::PathBuf;
use std::time::Duration;

use consign_conformance::proxy::{Direction, Flow, Proxy};
use sqlx::mysql::MySqlDatabaseError;
use sqlx::{MySqlTransaction, query};

use crate::harness::audit::count_duplicates;
use crate::harness::{Child, Deployment};

const DEADLINE: Duration = Duration::from_mins(1);
const ROWS: u32 = 60;
const DEADLOCK: u16 = 1213;

/// A relay behind a proxy that can withhold confirms, so that rows stay SENDING.
struct HeldRelay<'a> {
    relay: Child,
    proxy: Proxy,
    deployment: &'a Deployment,
    rows: u32,
}

impl<'a> HeldRelay<'a> {
    async fn start(deployment: &'a Deployment) -> Self {
        let (proxy, through) = deployment.start_broker_proxy().await;
        // Use long leases, because an expired lease would cause a second attempt.
        let config = deployment
            .config_builder()
            .lease(90, 60)
            .set("relay.margin_seconds", "5")
            .without_consumer_queues();
        deployment.prepare(config.clone());
        // The proxy also withholds heartbeats, so a long interval keeps the connection open.
        let through = format!("{through}?heartbeat=60");
        let proxied: PathBuf = config.broker(through).write("proxied.toml");
        deployment
            .run(
                "CREATE TABLE ballast (id INT PRIMARY KEY, touched INT NOT NULL) ENGINE = InnoDB;
                 INSERT INTO ballast WITH RECURSIVE number (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM number WHERE n < 900)
                 SELECT n, 0 FROM number",
            )
            .await;
        let relay = Child::monitored("relay", &proxied, &[]);
        relay.until_destination_available().await;
        Self { relay, proxy, deployment, rows: 0 }
    }

    /// Inserts rows, waits until they are published but unconfirmed, and returns their ids, highest first.
    async fn publish(&mut self) -> Vec<String> {
        self.proxy.set(Direction::ToClient, Flow::Hold);
        let first = self.rows + 1;
        self.rows += ROWS;
        let mut ids: Vec<String> = (first..=self.rows).map(id).collect();
        self.deployment.purchase_all(first..=self.rows).await;
        self.deployment.until_status(DEADLINE, "SENDING", ROWS).await;
        let published = async || self.deployment.read_audit_queue().await.len() == self.rows as usize;
        self.deployment.eventually(DEADLINE, "every new row is published", published).await;
        ids.reverse();
        ids
    }

    async fn until_waiting_for_lock(&self) {
        let waits = format!(
            "SELECT COUNT(*) FROM performance_schema.data_locks WHERE lock_status = 'WAITING' AND object_schema = '{}'",
            self.deployment.name
        );
        self.deployment.until_at_least(DEADLINE, &waits, 1).await;
    }

    async fn until_error_logged(&self, error: u16, times: usize) {
        let logged = async || self.count_errors(error) >= times;
        self.deployment.eventually(DEADLINE, &format!("the relay logs error {error}"), logged).await;
    }

    fn count_errors(&self, error: u16) -> usize {
        self.relay.log().matches(&format!("({error})")).count()
    }

    async fn until_all_sent(&self) {
        self.deployment.until_sent(DEADLINE, self.rows).await;
    }

    /// Asserts that every event was published once, at its first attempt, and that the relay still runs.
    async fn assert_sent_at_first_attempt(&mut self) {
        self.until_all_sent().await;
        let copies = self.deployment.assert_sent(self.rows).await;
        assert_eq!(count_duplicates(&copies), 0);
        let spent = "SELECT COUNT(*) FROM outbox_event WHERE attempts <> 1";
        assert_eq!(self.deployment.number(spent).await, 0, "no row may have a second attempt");
        let recorded = "SELECT COUNT(consign_sent_by) FROM outbox_event";
        assert_eq!(
            self.deployment.number(recorded).await,
            i64::from(self.rows),
            "every row must record its successful attempt"
        );
        assert_eq!(
            self.deployment.number("SELECT COUNT(*) FROM consign_attempt").await,
            0,
            "no failed attempt may be logged"
        );
        assert!(self.relay.is_running(), "{}", self.relay.log());
    }
}

fn id(order: u32) -> String {
    format!("e-{order:06}")
}

/// Updates one row, as an application might.
async fn touch(client: &mut MySqlTransaction<'_>, id: &str) -> sqlx::Result<()> {
    let touch = "UPDATE outbox_event SET aggregate_type = 'touched' WHERE event_id = ?";
    query(touch).bind(id).execute(&mut **client).await.map(drop)
}

fn is_deadlock(error: &sqlx::Error) -> bool {
    let server = error.as_database_error().and_then(|error| error.try_downcast_ref::<MySqlDatabaseError>());
    server.is_some_and(|server| server.number() == DEADLOCK)
}

/// TencentBlueKing/bk-ci and others. The relay locks rows in ascending key order and the client in descending
/// order. InnoDB rolls back the smaller transaction, so the test varies the client's size to make each side
/// the victim.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn deadlocks_lose_no_event_and_count_no_attempt() {
    const EACH: usize = 3;
    const ROUNDS_MAX: usize = 40;
    let deployment = Deployment::migrated().await;
    let mut held = HeldRelay::start(&deployment).await;
    let mut lost_by_client = 0;

    let mut rounds = 0;
    while lost_by_client < EACH || held.count_errors(DEADLOCK) < EACH {
        rounds += 1;
        assert!(rounds <= ROUNDS_MAX, "{lost_by_client} deadlocks lost by the client: {}", held.relay.log());
        let ids = held.publish().await;
        let mut client = deployment.mysql_pool().begin().await.unwrap();
        if held.count_errors(DEADLOCK) < EACH {
            query("UPDATE ballast SET touched = touched + 1").execute(&mut *client).await.unwrap();
        }
        touch(&mut client, &ids[0]).await.unwrap();
        held.proxy.heal();
        held.until_waiting_for_lock().await;
        let mut outcome = Ok(());
        for id in &ids[1..] {
            outcome = touch(&mut client, id).await;
            if outcome.is_err() {
                break;
            }
        }
        match outcome {
            Ok(()) => client.commit().await.unwrap(),
            Err(error) if is_deadlock(&error) => {
                lost_by_client += 1;
                client.rollback().await.unwrap();
            }
            Err(error) => panic!("the client failed: {error}"),
        }
        held.until_all_sent().await;
    }

    println!("{rounds} rounds: the client lost {lost_by_client}, the relay {}", held.count_errors(DEADLOCK));
    held.assert_sent_at_first_attempt().await;
}

/// The client holds a row lock for several times the relay's lock wait timeout.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn settling_is_retried_after_a_lock_wait_timeout() {
    const LOCK_WAIT: u16 = 1205;
    const TIMES: usize = 3;
    let deployment = Deployment::migrated().await;
    let mut held = HeldRelay::start(&deployment).await;
    let ids = held.publish().await;
    let mut client = deployment.mysql_pool().begin().await.unwrap();
    touch(&mut client, &ids[ids.len() / 2]).await.unwrap();

    held.proxy.heal();
    held.until_error_logged(LOCK_WAIT, TIMES).await;
    assert!(deployment.count_status("SENDING").await > 0, "the locked row must stay SENDING");
    client.commit().await.unwrap();

    held.assert_sent_at_first_attempt().await;
}
