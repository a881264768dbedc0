//! Upgrades from data format 1. None of its tables has changed, so it lacks only optional tables and columns, as the
//! classic tables do.

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::run_command;
use crate::harness::{Child, Deployment, WAIT_LIMIT};

const MYSQL: &str = include_str!("format1/mysql.sql");
const SQLITE: &str = include_str!("format1/sqlite.sql");
const QUEUE: &str = include_str!("format1/queue.sql");

/// Returns the event ids in the audit queue, which receives every event.
async fn copies(deployment: &Deployment) -> Vec<String> {
    let messages = "SELECT message_id FROM consign_queue_message WHERE queue = 'audit' ORDER BY message_id";
    deployment.embedded_queue().lines(messages).await
}

const SENT: &str = "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'";
const MARKERS: &str = "SELECT COUNT(*) FROM consumed_operation";

pub async fn assert_no_loss_or_duplicate(deployment: Deployment) {
    run_command(&["topology", "apply"], &deployment.config).assert_success();
    // Create the account that the parked delivery needs.
    deployment.run("INSERT INTO points_account (user_id, points) VALUES (10, 0)").await;

    let running = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.until(WAIT_LIMIT, SENT, 8).await;
    deployment.until(WAIT_LIMIT, MARKERS, 5).await;

    // Each event was published once, except the leased event, which stays with its relay.
    let all = ["abandoned", "conflict", "parked", "queued", "returned", "sent", "unreadable", "waiting"];
    assert_eq!(copies(&deployment).await, all);
    let leased = "SELECT lease_token FROM outbox_event WHERE event_id = 'leased' AND status = 'SENDING'";
    assert_eq!(deployment.lines(leased).await.len(), 1, "the lease is still valid");
    deployment
        .run("UPDATE outbox_event SET status = 'SENT', lease_token = NULL, locked_until = NULL WHERE event_id = 'leased'")
        .await;
    deployment.until(WAIT_LIMIT, SENT, 9).await;

    // An order that the old release applied is a duplicate for the current release.
    deployment.insert_payment("again", 1, 7, 10).await;
    deployment.insert_payment("next", 20, 7, 5).await;
    deployment.until(WAIT_LIMIT, MARKERS, 6).await;
    let mut points = Vec::new();
    for user in [7, 8, 9, 10] {
        points.push(deployment.points(user).await);
    }
    assert_eq!(points, [15, 10, 20, 10]);

    for (arguments, known) in
        [(["dead", "list"], ["outbox:dead", "delivery:1"]), (["conflicts", "list"], ["order:1:paid", "99"])]
    {
        let listed = run_command(&arguments, &deployment.config);
        let whole = listed.code == 0 && known.iter().all(|word| listed.stdout.contains(word));
        assert!(whole, "{arguments:?}: {}{}", listed.stdout, listed.stderr);
    }
    drain(running).await;
}

/// Asserts that `trace` finds each event in the state in which the old release left it.
fn earlier_events_are_traced(deployment: &Deployment) {
    let config = deployment.copy_config("reconcile.toml", |text| {
        text + "[reconcile]\nwork_folder = \"work\"\ngrace_seconds = 0"
    });
    let compared = run_command(&["reconcile"], &config);
    let places =
        ["conflicts show 1", "dead show delivery:1", "waiting for a retry", "waiting in queue points"];
    let is_whole = compared.code == 3 && places.iter().all(|place| compared.stdout.contains(place));
    assert!(is_whole, "{}{}", compared.stdout, compared.stderr);
    for (event, code, words) in [
        ("sent", 0, "order:1:paid was applied by this event"),
        ("conflict", 3, "`consign conflicts show 1`"),
        ("parked", 3, "is stored for a retry"),
        ("unreadable", 3, "`consign dead show delivery:1`"),
        ("queued", 3, "message is in the queue"),
        ("dead", 3, "headers: an array instead of an object"),
        ("waiting", 3, "no publish attempt is recorded"),
    ] {
        let traced = run_command(&["trace", event], &deployment.config).unwrapped();
        assert_eq!(traced.code, code, "{event}: {}{}", traced.stdout, traced.stderr);
        assert!(traced.stdout.contains(words), "{event}: {}", traced.stdout);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn mysql_data_works_without_a_migration() {
    assert_no_loss_or_duplicate(Deployment::from_mysql_dump(MYSQL, QUEUE).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn earlier_data_is_traced_without_a_migration() {
    earlier_events_are_traced(&Deployment::from_mysql_dump(MYSQL, QUEUE).await);
    earlier_events_are_traced(&Deployment::from_sqlite_dump(SQLITE, QUEUE).await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn mysql_data_works_after_a_migration() {
    let deployment = Deployment::from_mysql_dump(MYSQL, QUEUE).await;
    run_command(&["migrate"], &deployment.config).assert_success();
    assert_no_loss_or_duplicate(deployment).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sqlite_data_works_without_a_migration() {
    assert_no_loss_or_duplicate(Deployment::from_sqlite_dump(SQLITE, QUEUE).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sqlite_data_works_after_a_migration() {
    let deployment = Deployment::from_sqlite_dump(SQLITE, QUEUE).await;
    run_command(&["migrate"], &deployment.config).assert_success();
    assert_no_loss_or_duplicate(deployment).await;
}
