//! The embedded queue: one handle, several handles, and processes that are killed.

mod administration;
mod compatibility;
mod limits;
mod order;

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use consign_broker::embedded::{EmbeddedSource, Look, Queue, QueueCounts, SourceOptions, look_for};
use consign_core::outcome::{Outcome, Proof};
use consign_core::ports::{Destination, PublishMode, Readiness, Source};
use sqlx::ConnectOptions;
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::events::{PATIENCE, ack, event, eventually, header, next, publish, retry, within};

/// Long enough that no test sees the lease expire.
const LEASE: Duration = Duration::from_mins(2);

/// Restores a renamed table atomically. Otherwise a writer could open the file in between and create a new
/// table.
pub const UNHIDE: &str = "BEGIN IMMEDIATE; DROP TABLE IF EXISTS consign_queue_message; \
                          ALTER TABLE hidden RENAME TO consign_queue_message; COMMIT";

struct Fixture {
    directory: tempfile::TempDir,
    queue: Queue,
    origin: Instant,
}

impl Fixture {
    async fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let queue = Queue::open(directory.path().join("queue.db")).await.unwrap();
        Self { directory, queue, origin: Instant::now() }
    }

    /// Declares the queue `points`, bound to the topic `order.paid`.
    async fn with_queue() -> Self {
        let fixture = Self::new().await;
        fixture.queue.declare("points", &["order.paid"]).await.unwrap();
        fixture
    }

    /// Also publishes `count` messages, with the ids `e-0`, `e-1` and so on.
    async fn with_backlog(count: usize) -> Self {
        let fixture = Self::with_queue().await;
        for number in 0..count {
            assert!(confirmed(&fixture.publish(format!("e-{number}"), "order.paid").await));
        }
        fixture
    }

    /// Opens a second writer on the same file, as another process would.
    async fn other(&self) -> Queue {
        Queue::open(self.queue.path()).await.unwrap()
    }

    async fn publish(&self, id: impl Into<String>, key: &str) -> Outcome {
        publish_to(&self.queue, self.origin, id, key).await
    }

    async fn counts(&self, name: &str) -> QueueCounts {
        let counts = self.queue.counts().await.unwrap();
        counts.into_iter().find(|counts| counts.queue == name).expect("the queue is declared")
    }
}

async fn publish_to(queue: &Queue, origin: Instant, id: impl Into<String>, key: &str) -> Outcome {
    let destination = queue.destination(origin, "test");
    destination
        .publish(PublishMode::Window, publish(event(id, "{\"amount\":5}"), key, origin, PATIENCE))
        .await
}

fn source(queue: &Queue, name: &str, prefetch: u16, lease: Duration) -> EmbeddedSource {
    queue.source(SourceOptions { queue: name.to_owned(), prefetch, lease })
}

fn confirmed(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Confirmed(Proof::Appended { .. }))
}

#[tokio::test]
async fn a_message_reaches_every_queue_bound_to_its_topic_once() {
    let fixture = Fixture::new().await;
    fixture.queue.declare("points", &["order.paid", "order.*"]).await.unwrap();
    fixture.queue.declare("audit", &["*"]).await.unwrap();
    fixture.queue.declare("other", &["order.paid.late", "Order.*", "order_*"]).await.unwrap();

    let outcome = fixture.publish("e-1", "order.paid").await;

    assert!(confirmed(&outcome), "{outcome:?}");
    assert_eq!(fixture.counts("points").await.ready, 1);
    assert_eq!(fixture.counts("audit").await.ready, 1);
    assert_eq!(fixture.counts("other").await.ready, 0);
}

#[tokio::test]
async fn a_lookup_finds_a_queued_message_and_creates_no_file() {
    let fixture = Fixture::with_backlog(2).await;
    let mut source = source(&fixture.queue, "points", 1, LEASE);
    let _held = next(&mut source).await;
    let look = async |queue, id| look_for(fixture.queue.path(), queue, id).await.unwrap();

    let found = Look { messages: 2, more: false, copies: 1, deliveries: 1 };
    assert_eq!(look("points", "e-0").await, found);
    assert_eq!(look("points", "e-3").await, Look { copies: 0, deliveries: 0, ..found });
    assert_eq!(look("other", "e-0").await, Look::default());
    let absent = fixture.directory.path().join("absent.db");
    assert!(look_for(&absent, "points", "e-1").await.is_err() && !absent.exists());
}

#[tokio::test]
async fn a_topic_without_a_queue_is_unroutable() {
    let fixture = Fixture::new().await;

    let outcome = fixture.publish("e-1", "order.paid").await;

    assert!(matches!(outcome, Outcome::Unroutable { code: 312, .. }), "{outcome:?}");
}

#[tokio::test]
async fn a_delivery_carries_id_type_headers_and_the_payload_unchanged() {
    let fixture = Fixture::with_queue().await;
    let mut source = source(&fixture.queue, "points", 1, LEASE);
    let payload: Vec<u8> = (0..=255).collect();
    let destination = fixture.queue.destination(fixture.origin, "test");
    let publish = publish(event("e-1", payload.clone()), "order.paid", fixture.origin, PATIENCE);
    assert!(confirmed(&destination.publish(PublishMode::Quarantine, publish).await));

    let message = next(&mut source).await.message;

    assert_eq!(message.id.as_deref(), Some("e-1"));
    assert_eq!(message.message_type.as_deref(), Some("OrderPaid"));
    assert_eq!(&message.body[..], &payload[..]);
    assert_eq!((message.redelivered, message.delivery_count), (false, 1));
    assert_eq!(message.source, "points");
    assert_eq!(message.undecodable, None);
    assert_eq!(header(&message, "consign-business-key"), Some("order:42:paid"));
    assert_eq!(header(&message, "cloudEvents:id"), Some("e-1"));
    assert!(header(&message, "traceparent").is_some());
}

#[tokio::test]
async fn an_acknowledged_message_is_gone_and_a_retried_one_comes_again_after_its_delay() {
    let fixture = Fixture::with_queue().await;
    let mut source = source(&fixture.queue, "points", 1, LEASE);
    assert!(confirmed(&fixture.publish("e-1", "order.paid").await));
    let retried_at = Instant::now();
    retry(next(&mut source).await, Duration::from_millis(300)).await.unwrap();

    let again = next(&mut source).await;

    let waited = retried_at.elapsed();
    assert!(waited >= Duration::from_millis(290), "redelivered after {waited:?}");
    assert_eq!((again.message.redelivered, again.message.delivery_count), (true, 2));
    ack(again).await.unwrap();
    let counts = fixture.counts("points").await;
    assert_eq!((counts.ready, counts.delayed, counts.leased), (0, 0, 0));
}

#[tokio::test]
async fn an_ack_after_another_consumer_took_the_message_is_a_lost_receipt_and_deletes_nothing() {
    let fixture = Fixture::with_backlog(1).await;
    let other = fixture.other().await;
    let mut slow = source(&fixture.queue, "points", 1, LEASE);
    let mut fast = source(&other, "points", 1, LEASE);
    let late = next(&mut slow).await;
    run(&mut other_connection(&fixture).await, "UPDATE consign_queue_message SET locked_until = 0").await;

    let taken = next(&mut fast).await;
    let lost = ack(late).await;

    assert!(lost.is_err());
    assert_eq!((taken.message.redelivered, taken.message.delivery_count), (true, 2));
    assert_eq!(fixture.counts("points").await.leased, 1);
    ack(taken).await.unwrap();
}

#[tokio::test]
async fn unsettled_deliveries_never_exceed_the_prefetch() {
    let fixture = Fixture::with_backlog(5).await;
    let mut source = source(&fixture.queue, "points", 2, LEASE);
    let first = next(&mut source).await;
    let _second = next(&mut source).await;

    let third = tokio::time::timeout(Duration::from_millis(100), source.next()).await;

    assert!(third.is_err(), "a third delivery came with two unsettled");
    assert_eq!(fixture.counts("points").await.leased, 2);
    ack(first).await.unwrap();
    assert_eq!(next(&mut source).await.message.id.as_deref(), Some("e-2"));
}

#[tokio::test]
async fn stopping_hands_back_what_no_consumer_has_seen_and_leaves_receipts_valid() {
    let fixture = Fixture::with_backlog(3).await;
    let mut stopping = source(&fixture.queue, "points", 10, LEASE);
    let held = next(&mut stopping).await;

    within("the stop", stopping.stop()).await;

    assert!(stopping.next().await.is_none());
    let counts = fixture.counts("points").await;
    assert_eq!((counts.ready, counts.leased), (2, 1));
    ack(held).await.unwrap();
    let mut later = source(&fixture.queue, "points", 10, LEASE);
    let handed_back = next(&mut later).await.message;
    assert_eq!((handed_back.delivery_count, handed_back.redelivered), (1, false));
}

#[tokio::test]
async fn a_buffered_delivery_past_half_its_lease_is_claimed_again() {
    let fixture = Fixture::with_backlog(2).await;
    let lease = Duration::from_millis(600);
    let mut source = source(&fixture.queue, "points", 2, lease);
    ack(next(&mut source).await).await.unwrap();
    let claimed = Instant::now();
    eventually("half of the lease", || async { claimed.elapsed() > lease / 2 }).await;

    let second = next(&mut source).await;

    assert_eq!(second.message.delivery_count, 1, "the buffered delivery must not be counted");
    eventually("the first lease to expire", || async { claimed.elapsed() > lease }).await;
    ack(second).await.expect("the lease has not expired");
}

#[tokio::test]
async fn dropping_the_future_of_next_loses_no_message() {
    let fixture = Fixture::with_queue().await;
    let mut source = source(&fixture.queue, "points", 4, LEASE);
    for number in 0..50 {
        assert!(confirmed(&fixture.publish(format!("e-{number}"), "order.paid").await));
    }
    let mut seen = 0;
    let mut dropped = 0;

    while seen < 50 {
        // Poll once, because a timer can be slower than a claim.
        let polled = tokio::select! {
            biased;
            delivery = source.next() => Some(delivery),
            () = std::future::ready(()) => None,
        };
        tokio::task::yield_now().await;
        match polled {
            Some(delivery) => {
                let delivery = delivery.expect("the source is not stopped");
                assert_eq!(delivery.message.delivery_count, 1);
                ack(delivery).await.unwrap();
                seen += 1;
            }
            None => dropped += 1,
        }
    }

    assert!(dropped > 0, "no future was dropped");
}

#[tokio::test]
async fn a_publish_that_times_out_on_a_locked_file_fails_and_stores_nothing() {
    let fixture = Fixture::with_queue().await;
    let destination = fixture.queue.destination(fixture.origin, "test");
    let mut other_connection = other_connection(&fixture).await;
    run(&mut other_connection, "BEGIN IMMEDIATE").await;
    let late = publish(event("e-1", "{}"), "order.paid", fixture.origin, Duration::from_millis(200));

    let outcome = within("the outcome", destination.publish(PublishMode::Window, late)).await;
    run(&mut other_connection, "ROLLBACK").await;

    assert!(matches!(outcome, Outcome::Refused { .. }), "{outcome:?}");
    // The writer runs commands in order, so this publish completes after the late one was handled.
    assert!(confirmed(&fixture.publish("e-2", "order.paid").await));
    assert_eq!(fixture.counts("points").await.ready, 1);
}

#[tokio::test]
async fn invalid_names_are_rejected_with_the_reason() {
    let fixture = Fixture::new().await;

    let empty = fixture.queue.declare("", &[]).await.unwrap_err();
    let middle = fixture.queue.declare("points", &["order.*.paid"]).await.unwrap_err();

    assert_eq!(empty.to_string(), "queue \"\" is empty: give it a name");
    assert!(middle.to_string().contains("order.*.paid"), "{middle}");
    assert_eq!(fixture.queue.counts().await.unwrap(), []);
}

/// An unwritable file is a failure of the destination, not of the message. Publishing resumes afterwards.
#[tokio::test]
async fn an_unwritable_file_makes_the_destination_unavailable_until_it_recovers() {
    let fixture = Fixture::with_queue().await;
    let destination = fixture.queue.destination(fixture.origin, "test");
    let mut other_connection = other_connection(&fixture).await;
    run(&mut other_connection, "ALTER TABLE consign_queue_message RENAME TO hidden").await;

    let refused = fixture.publish("e-1", "order.paid").await;
    let down = within("the readiness", destination.readiness_after(&Readiness::Accepting)).await;
    run(&mut other_connection, UNHIDE).await;
    let up = within("the recovery", destination.readiness_after(&down)).await;

    assert!(matches!(refused, Outcome::Refused { .. }), "{refused:?}");
    assert!(matches!(down, Readiness::Unavailable(_)));
    assert_eq!(up, Readiness::Accepting);
    assert!(confirmed(&fixture.publish("e-2", "order.paid").await));
}

async fn other_connection(fixture: &Fixture) -> SqliteConnection {
    let options = SqliteConnectOptions::new().filename(fixture.queue.path()).busy_timeout(PATIENCE);
    options.connect().await.unwrap()
}

async fn run(other_connection: &mut SqliteConnection, sql: &'static str) {
    sqlx::raw_sql(sql).execute(other_connection).await.unwrap();
}

/// Dictionarry-Hub/profilarr#519, vjt/grappa-irc#524: several writers on one file never see SQLITE_BUSY.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn eight_writers_and_consumers_on_one_file_lose_and_duplicate_nothing() {
    const WRITERS: usize = 8;
    const EACH: usize = 50;
    let fixture = Fixture::with_queue().await;
    let mut publishers = JoinSet::new();
    let mut consumers = JoinSet::new();
    let acknowledged = watch::Sender::new(0);

    for writer in 0..WRITERS {
        let queue = fixture.other().await;
        let origin = fixture.origin;
        let reader = queue.clone();
        let acknowledged = acknowledged.clone();
        publishers.spawn(async move {
            for number in 0..EACH {
                let outcome = publish_to(&queue, origin, format!("e-{writer}-{number}"), "order.paid").await;
                assert!(confirmed(&outcome), "{outcome:?}");
            }
        });
        consumers.spawn(async move {
            let mut source = source(&reader, "points", 4, LEASE);
            let mut ids = Vec::new();
            let mut of_all = acknowledged.subscribe();
            loop {
                let delivery = tokio::select! {
                    delivery = source.next() => delivery.expect("the source is not stopped"),
                    _ = of_all.wait_for(|count| *count >= WRITERS * EACH) => return ids,
                };
                assert_eq!(delivery.message.delivery_count, 1);
                ids.push(delivery.message.id.clone().expect("the message has an id"));
                ack(delivery).await.unwrap();
                acknowledged.send_modify(|count| *count += 1);
            }
        });
    }
    publishers.join_all().await;
    let mut ids: Vec<_> = within("every ack", consumers.join_all()).await.into_iter().flatten().collect();

    ids.sort();
    ids.dedup();
    assert_eq!(ids.len(), WRITERS * EACH);
    let counts = fixture.counts("points").await;
    assert_eq!((counts.ready, counts.delayed, counts.leased), (0, 0, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_publishes_share_transactions() {
    let fixture = Fixture::with_queue().await;
    let mut publishes = JoinSet::new();

    for number in 0..500 {
        let queue = fixture.queue.clone();
        let origin = fixture.origin;
        publishes.spawn(async move { publish_to(&queue, origin, format!("e-{number}"), "order.paid").await });
    }
    let outcomes = publishes.join_all().await;

    assert!(outcomes.iter().all(confirmed));
    assert_eq!(fixture.counts("points").await.ready, 500);
    let frames = std::fs::metadata(fixture.directory.path().join("queue.db-wal")).unwrap().len() / 4096;
    // One transaction each would write at least three pages (table, index, sequence) per message.
    assert!(frames < 500 * 3, "{frames} pages were written");
}

/// Prints the publish and acknowledge rates of one file. Asserts only that each message arrives once. Run
/// with `--release -- --nocapture rate_of`.
#[tokio::test(flavor = "multi_thread")]
async fn rate_of_publishing_and_acknowledging_with_a_window_of_256() {
    const WINDOW: u16 = 256;
    const MESSAGES: u32 = 5_000;
    let fixture = Fixture::with_queue().await;
    let rate = |started: Instant| f64::from(MESSAGES) / started.elapsed().as_secs_f64();

    let started = Instant::now();
    let mut publishes: JoinSet<Outcome> = JoinSet::new();
    for number in 0..MESSAGES {
        if publishes.len() >= usize::from(WINDOW) {
            assert!(confirmed(&publishes.join_next().await.unwrap().unwrap()));
        }
        let queue = fixture.queue.clone();
        let origin = fixture.origin;
        publishes.spawn(async move { publish_to(&queue, origin, format!("e-{number}"), "order.paid").await });
    }
    assert!(publishes.join_all().await.iter().all(confirmed));
    println!("{:.0} confirmed publishes a second", rate(started));

    let started = Instant::now();
    let mut source = source(&fixture.queue, "points", WINDOW, LEASE);
    let mut acks = JoinSet::new();
    for _ in 0..MESSAGES {
        let delivery = next(&mut source).await;
        assert_eq!(delivery.message.delivery_count, 1);
        acks.spawn(ack(delivery));
    }
    assert!(acks.join_all().await.iter().all(Result::is_ok));
    println!("{:.0} deliveries acknowledged a second", rate(started));
    assert_eq!(fixture.counts("points").await.ready, 0);
}

/// Gives the queue's file to a child process, and makes its test play the child's part.
const CHILD_FILE: &str = "CONSIGN_TEST_CHILD_FILE";

/// Runs the test again in a child process.
fn child(test: &str, path: &Path) -> Child {
    Command::new(std::env::current_exe().unwrap())
        .args(["--exact", &format!("embedded::{test}"), "--nocapture"])
        .env(CHILD_FILE, path)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

/// Reads `count` ids from the child's output, then kills the child with SIGKILL.
fn read_ids_and_kill(mut child: Child, count: usize) -> Vec<String> {
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let reported = lines
        .map_while(Result::ok)
        .filter_map(|line| line.split_once("reported id ").map(|(_, id)| id.to_owned()))
        .take(count)
        .collect::<Vec<_>>();
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(reported.len(), count, "the child exited unexpectedly");
    reported
}

#[tokio::test]
async fn confirmed_messages_survive_a_killed_publisher() {
    if let Some(path) = std::env::var_os(CHILD_FILE) {
        return publish_until_killed(path.as_ref()).await;
    }
    let fixture = Fixture::with_queue().await;
    let path = fixture.queue.path().to_owned();

    let process = child("confirmed_messages_survive_a_killed_publisher", &path);
    let reported = tokio::task::spawn_blocking(|| read_ids_and_kill(process, 100)).await.unwrap();

    let mut source = source(&fixture.queue, "points", 1000, LEASE);
    let mut found = Vec::new();
    while found.len() < reported.len() {
        let delivery = next(&mut source).await;
        found.push(delivery.message.id.clone().unwrap());
        ack(delivery).await.unwrap();
    }
    assert!(reported.iter().all(|id| found.contains(id)), "reported {reported:?}, found {found:?}");
}

#[tokio::test]
async fn messages_leased_by_a_killed_consumer_are_redelivered() {
    if let Some(path) = std::env::var_os(CHILD_FILE) {
        return hold_a_message_until_killed(path.as_ref()).await;
    }
    let fixture = Fixture::with_backlog(1).await;
    let path = fixture.queue.path().to_owned();

    let process = child("messages_leased_by_a_killed_consumer_are_redelivered", &path);
    let reported = tokio::task::spawn_blocking(|| read_ids_and_kill(process, 1)).await.unwrap();

    let again = next(&mut source(&fixture.queue, "points", 1, LEASE)).await;
    assert_eq!(again.message.id.as_deref(), Some(reported[0].as_str()));
    assert_eq!((again.message.redelivered, again.message.delivery_count), (true, 2));
}

async fn publish_until_killed(path: &Path) {
    let queue = Queue::open(path).await.unwrap();
    let origin = Instant::now();
    for number in 0.. {
        let id = format!("e-{number}");
        assert!(confirmed(&publish_to(&queue, origin, id.clone(), "order.paid").await));
        println!("reported id {id}");
    }
}

async fn hold_a_message_until_killed(path: &Path) {
    let queue = Queue::open(path).await.unwrap();
    let mut source = source(&queue, "points", 10, Duration::from_millis(500));
    let held = next(&mut source).await;
    println!("reported id {}", held.message.id.unwrap());
    std::future::pending::<()>().await;
}
