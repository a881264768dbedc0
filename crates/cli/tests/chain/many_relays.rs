//! Competing relays: sharing rows, fencing a frozen relay, draining, and memory use.

use std::path::Path;
use std::time::Duration;

use consign_conformance::proxy::{Cut, Direction, Flow};
use consign_testkit::servers::is_full_run;

use crate::harness::audit::{count_duplicates, group_by_event};
use crate::harness::command::run_json;
use crate::harness::{Child, Deployment};

const DEADLINE: Duration = Duration::from_mins(1);

/// dotnetcore/CAP#1257: several relays that start together share the rows and send each one once.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, RabbitMQ and an idle machine"]
async fn three_relays_send_each_row_of_a_backlog_once() {
    let rows: u32 = if is_full_run() { 20_000 } else { 5_000 };
    let deployment = Deployment::migrated().await;
    let config = deployment.prepare(deployment.config_builder().without_consumer_queues());
    deployment.insert_paid_events(rows).await;

    let relays = [(); 3].map(|()| Child::start("relay", &config, &[]));

    deployment.until_sent(2 * DEADLINE, rows).await;
    assert_eq!(
        deployment.number("SELECT COUNT(*) FROM outbox_event WHERE attempts = 1").await,
        i64::from(rows)
    );
    let copies = deployment.assert_sent(rows).await;
    assert_eq!(count_duplicates(&copies), 0);
    drop(relays);
}

fn fenced(config: &Path) -> i64 {
    run_json(&["status"], config, 0)["outbox"][0]["fenced"].as_i64().unwrap()
}

/// xavierjohn/Trellis#644, aasmanj/altarwed#615. A relay is frozen with an unconfirmed publish until its
/// lease expires. It must not overwrite the second relay's result, and `status` must count the fenced result.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn relay_that_was_frozen_past_its_lease_is_fenced() {
    /// More bytes than a minute of heartbeats, and fewer than one message.
    const SOME_BYTES: u64 = 150;
    let deployment = Deployment::migrated().await;
    let (proxy, through) = deployment.start_broker_proxy().await;
    let direct = deployment.prepare(deployment.config_builder());
    let proxied = deployment.config_builder().lease(8, 6).broker(through).write("proxied.toml");
    let mut first = Child::monitored("relay", &proxied, &[]);
    first.until_destination_available().await;

    proxy.set(Direction::ToClient, Flow::Swallow);
    let before = proxy.bytes(Direction::ToServer);
    deployment.insert_paid_events(1).await;
    // The relay must be frozen before its publish deadline, so avoid slow server queries until then.
    let written = async || proxy.bytes(Direction::ToServer) > before + SOME_BYTES;
    deployment.eventually(DEADLINE, "the relay has written the message", written).await;
    first.freeze();
    let published = async || deployment.read_audit_queue().await.len() == 1;
    deployment.eventually(DEADLINE, "the broker has the message", published).await;
    assert_eq!(deployment.count_status("SENDING").await, 1, "the confirm is withheld");
    let _second = Child::start("relay", &direct, &[]);
    deployment.until_sent(DEADLINE, 1).await;
    let row = "SELECT CONCAT(status, attempts, available_at, sent_at) FROM outbox_event";
    let left: String = sqlx::query_scalar(row).fetch_one(deployment.mysql_pool()).await.unwrap();
    proxy.heal();
    first.resume();

    let fenced = async || fenced(&direct) == 1;
    deployment.eventually(DEADLINE, "the status counts the fenced settle", fenced).await;
    first.drain(DEADLINE).await;
    let found: String = sqlx::query_scalar(row).fetch_one(deployment.mysql_pool()).await.unwrap();
    assert_eq!(found, left, "the row stays as the second relay left it");
    let copies = deployment.assert_sent(1).await;
    assert_eq!(count_duplicates(&copies), 1, "expected one publish by each relay, and none after the freeze");
}

/// The second relay still awaits its confirm, so the row is SENDING again with another lease token.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn frozen_relay_does_not_change_the_lease_of_its_successor() {
    let deployment = Deployment::migrated().await;
    let (first_proxy, first_url) = deployment.start_broker_proxy().await;
    let (second_proxy, second_url) = deployment.start_broker_proxy().await;
    let direct = deployment.prepare(deployment.config_builder());
    // The proxy also drops heartbeats, so a long interval keeps the connection open.
    let [first_url, second_url] = [first_url, second_url].map(|url| format!("{url}?heartbeat=60"));
    let first_config = deployment.config_builder().lease(60, 40).broker(first_url).write("first.toml");
    let second_config = deployment.config_builder().lease(120, 100).broker(second_url).write("second.toml");
    let first = Child::monitored("relay", &first_config, &[]);
    first.until_destination_available().await;
    first_proxy.set(Direction::ToClient, Flow::Swallow);

    deployment.insert_paid_events(1).await;
    let copies = async |wanted| deployment.read_audit_queue().await.len() == wanted;
    deployment
        .eventually(DEADLINE, "the broker has the first relay's message", async || copies(1).await)
        .await;
    first.freeze();
    // The second relay starts only now. If it were frozen instead, a claim that it had sent could lock the new row.
    let mut second = Child::monitored("relay", &second_config, &[]);
    second.until_destination_available().await;
    second_proxy.set(Direction::ToClient, Flow::Swallow);
    deployment.expire_leases().await;
    deployment
        .eventually(DEADLINE, "the broker has the second relay's message", async || copies(2).await)
        .await;
    let lease = "SELECT CONCAT_WS(' ', status, attempts, lease_token, locked_until) FROM outbox_event";
    let held: String = sqlx::query_scalar(lease).fetch_one(deployment.mysql_pool()).await.unwrap();
    assert!(held.starts_with("SENDING 2 "), "the second relay holds the row: {held}");
    // The frozen relay's publish ends with an unknown outcome, which that relay then tries to record.
    first_proxy.cut(Cut::Reset);
    first.resume();

    let fenced = async || fenced(&direct) == 1;
    deployment.eventually(DEADLINE, "the status counts the fenced settle", fenced).await;
    let found: String = sqlx::query_scalar(lease).fetch_one(deployment.mysql_pool()).await.unwrap();
    assert_eq!(found, held, "the second relay must keep its lease");
    drop(first);
    second_proxy.heal();
    second_proxy.cut(Cut::Reset);
    deployment.until_sent(DEADLINE, 1).await;
    second.drain(DEADLINE).await;
    deployment.assert_sent(1).await;
}

/// On SIGTERM, the relay settles its in-flight publishes and releases its other rows.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn drained_relay_releases_its_rows_and_causes_no_duplicates() {
    const ROWS: u32 = 5_000;
    let deployment = Deployment::migrated().await;
    let config = deployment
        .prepare(deployment.config_builder().without_consumer_queues().set("relay.drain_seconds", "50"));
    deployment.insert_paid_events(ROWS).await;
    let mut relay = Child::start("relay", &config, &[]);
    deployment.until_sent_beyond(DEADLINE, 300).await;

    relay.drain(DEADLINE).await;
    let sent = deployment.count_status("SENT").await;
    let left = deployment.count_status("NEW").await;
    assert!(left > 0, "the relay was stopped in the middle of its work");
    assert_eq!(sent + left, i64::from(ROWS), "every row is SENT or NEW");
    let published = group_by_event(deployment.read_audit_queue().await).len();
    assert_eq!(i64::try_from(published).unwrap(), sent, "what was published was settled");
    let _next = Child::start("relay", &config, &[]);
    deployment.until_sent(DEADLINE, ROWS).await;
    let copies = deployment.assert_sent(ROWS).await;
    assert_eq!(count_duplicates(&copies), 0);
}

/// The relay exits without draining. Its rows are recovered when their leases expire.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn second_signal_ends_the_relay_at_once_and_loses_nothing() {
    const ROWS: u32 = 50;
    const AT_ONCE: Duration = Duration::from_secs(3);
    let deployment = Deployment::migrated().await;
    let (proxy, through) = deployment.start_broker_proxy().await;
    let direct = deployment.prepare(deployment.config_builder());
    // The proxy also drops heartbeats, so a long interval keeps the connection open.
    let through = format!("{through}?heartbeat=60");
    let proxied =
        deployment.config_builder().set("relay.drain_seconds", "50").broker(through).write("proxied.toml");
    let mut relay = Child::monitored("relay", &proxied, &[("CONSIGN_LOG", "info,consign::signals=debug")]);
    relay.until_destination_available().await;
    proxy.set(Direction::ToClient, Flow::Swallow);
    deployment.insert_paid_events(ROWS).await;
    let published = async || !deployment.read_audit_queue().await.is_empty();
    deployment.eventually(DEADLINE, "the broker has a message", published).await;

    relay.terminate();
    // Two signals within 100 ms count as one, so wait before sending the second.
    let draining = async || ["draining", "force an exit"].iter().all(|words| relay.log().contains(words));
    deployment.eventually(DEADLINE, "the relay drains", draining).await;
    relay.terminate();

    let status = relay.wait(AT_ONCE).await;
    assert_eq!(status.code(), Some(1), "{}", relay.log());
    assert!(deployment.count_status("SENDING").await > 0, "the relay did not wait for its confirms");
    deployment.expire_leases().await;
    let _next = Child::start("run", &direct, &[]);
    deployment.until_sent_and_consumed(DEADLINE, ROWS).await;
    deployment.assert_sent_and_applied_once(ROWS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, RabbitMQ and an idle machine (--full)"]
async fn a_large_backlog_needs_less_than_11_mebibytes_of_heap() {
    // This is as many rows as a relay holds before its batches grow.
    assert_heap_limit(Some(1000), Verification::Off, 11 * 1024).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, RabbitMQ and an idle machine (--full)"]
async fn growing_batches_add_less_than_two_kibibytes_of_heap_for_each_held_row() {
    // By default, a relay holds up to 8,000 rows. Each takes its payload, and about as much again.
    assert_heap_limit(None, Verification::Off, 15 * 1024 + 2 * (8000 - 1000)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, RabbitMQ and an idle machine (--full)"]
async fn the_verification_adds_less_than_two_kibibytes_of_heap_for_each_cached_row() {
    // A round caches four pages of 500 rows while it reads a fifth.
    assert_heap_limit(Some(1000), Verification::EverySecond, 11 * 1024 + 2 * 5 * 500).await;
}

/// With the default interval, a round would fall into the measurement only on a slow machine.
#[derive(Clone, Copy)]
enum Verification {
    Off,
    EverySecond,
}

/// The backlog is more than twice as large as the memory limit, so the relay must not load it all.
async fn assert_heap_limit(held_rows: Option<u32>, verification: Verification, limit_kib: u64) {
    /// The query below generates every five-digit number.
    const ROWS: u32 = 100_000;
    const PAYLOAD_BYTES: u32 = 800;
    const SENT: i64 = 20_000;
    assert!(
        u64::from(ROWS * PAYLOAD_BYTES) > 2 * limit_kib * 1024,
        "the backlog must be much larger than the memory limit"
    );
    let deployment = Deployment::migrated().await;
    let (interval, rounds) = match verification {
        Verification::Off => ("0", 0),
        Verification::EverySecond => ("1", 2),
    };
    let mut config =
        deployment.config_builder().without_consumer_queues().set("reconcile.verify_seconds", interval);
    if let Some(rows) = held_rows {
        config = config.set("relay.held_rows", &rows.to_string());
    }
    let config = deployment.prepare(config);
    deployment
        .run(&format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             WITH RECURSIVE ten (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM ten WHERE n < 9)
             SELECT CONCAT('e-', LPAD(number, 7, '0')), number, 'OrderPaid',
                    JSON_OBJECT('note', REPEAT('x', {PAYLOAD_BYTES})), 'NEW', NOW(6), NOW(6)
             FROM (SELECT a.n + 10 * b.n + 100 * c.n + 1000 * d.n + 10000 * e.n AS number
                   FROM ten e, ten d, ten c, ten b, ten a) AS numbers"
        ))
        .await;
    // By default, the allocator keeps freed memory for a second, and its amount depends on the machine's load.
    let mut relay = Child::start("relay", &config, &[("MIMALLOC_PURGE_DELAY", "0")]);

    let sent = "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'";
    // Each round stores a new version.
    let version = "SELECT holder FROM consign_process WHERE subject LIKE 'verification %award'";
    let work = async {
        deployment.until_at_least(2 * DEADLINE, sent, SENT).await;
        for _ in 0..rounds {
            let before = deployment.lines(version).await;
            let has_changed = async || deployment.lines(version).await != before;
            deployment.eventually(DEADLINE, "a round of the verification ends", has_changed).await;
        }
    };
    let peak = relay.peak_heap_kib(work).await;

    println!("{} of {ROWS} rows sent, {peak} KiB at most", deployment.number(sent).await);
    assert!(peak < limit_kib, "the relay used {peak} KiB");
    relay.drain(DEADLINE).await;
    let sent = deployment.count_status("SENT").await;
    let left = deployment.count_status("NEW").await;
    assert_eq!(sent + left, i64::from(ROWS), "every row is SENT or NEW");
}
