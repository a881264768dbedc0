//! `consign pause`, `resume` and `retry`, next to running processes.

use super::site::{Site, drain};
use crate::harness::{Child, assert_contains};
use crate::metrics::LISTEN;
use crate::post::{SOON, must};
use crate::web::Client;

super::on_both! { a_retry_ends_a_backoff_but_not_a_schedule }
super::on_postgres! { a_retry_ends_a_backoff_but_not_a_schedule }

const SENT: &str = "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'";
const APPLIED: &str = "SELECT COUNT(*) FROM consumed_operation";
const OTHER: &str = "[[route]]\nevent_type = 'Other'\ndestination = 'other'\n\
                     [destination.other]\ntype = 'embedded'\npath = 'other.db'\nqueue = [{ name = 'all', bindings = ['*'] }]\n";

#[tokio::test(flavor = "multi_thread")]
async fn pauses_hold_in_competing_mode() {
    pauses_hold_in_two_processes_and_after_a_restart(Site::on_sqlite_and_embedded().await, "competing").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn pauses_hold_in_ordered_mode() {
    pauses_hold_in_two_processes_and_after_a_restart(Site::on_postgres_and_embedded().await, "ordered").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn pauses_hold_in_exclusive_mode() {
    pauses_hold_in_two_processes_and_after_a_restart(Site::on_mysql_and_rabbitmq().await, "exclusive").await;
}

async fn pauses_hold_in_two_processes_and_after_a_restart(site: Site, mode: &str) {
    site.config_with("consign.toml", |text| format!("{OTHER}{text}\n{LISTEN}"));
    let environment = [("CONSIGN__RELAY__MODE", mode), ("CONSIGN__SETUP__ON_START", "true")];
    let start = || Child::start("run", &site.config, &environment);
    let (first, second) = (start(), start());
    // A process that starts during a pause has no consumers to stop.
    first.until_started().await;
    second.until_started().await;
    site.pay("e-1", 1, 7, 1).await;
    site.until(APPLIED, 1).await;

    site.json(&["pause", "--consumer", "points-award", "--actor", "mei", "--note", "T-1"]);
    first.until_logged(SOON, "have stopped for a pause").await;
    second.until_logged(SOON, "have stopped for a pause").await;
    site.pay("e-2", 2, 7, 1).await;
    site.until(SENT, 2).await;
    site.json(&["pause", "--destination", "main"]);
    assert_eq!(site.json(&["pause", "--destination", "main"])["changed"], false);
    // These events are due when the next process starts.
    drain(first).await;
    drain(second).await;
    for order in 3..=5 {
        site.pay(&format!("e-{order}"), order, 7, 1).await;
    }
    site.event("other", "Other", "{}").await;
    site.run("UPDATE outbox_event SET aggregate_id = 2 WHERE event_id = 'other'").await;
    let program = start();

    site.until(&format!("{SENT} AND event_id = 'other'"), 1).await;
    site.until(
        "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND attempts = 0 AND last_error IS NOT NULL",
        3,
    )
    .await;
    // In ordered mode, a claim postpones this event without marking it.
    site.pay("e-6", 6, 7, 1).await;
    site.until(
        &format!("SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND available_at > {}", site.now()),
        4,
    )
    .await;
    let client = Client::of(&program).await;
    client.until("/", "points-award · paused for").await;
    client.until("/", "main · paused for").await;
    if mode == "exclusive" {
        client.until("/metrics", "consign_queue_consumers{consumer=\"points-award\"} 0").await;
    }
    client.until("/readyz", "ready").await;
    let status = site.json(&["status"]);
    assert_contains(&status["pauses"].to_string(), &["main", "points-award", "mei", "T-1"]);
    assert!(site.json_of_failure(&["retry", "e-3"]).to_string().contains("consign resume"));
    assert_eq!((site.number(SENT).await, site.number(APPLIED).await), (3, 1));

    site.json(&["resume", "--destination", "main"]);
    site.until(&format!("{SENT} AND attempts <= 1"), 7).await;
    assert_eq!(site.number(APPLIED).await, 1);
    site.json(&["resume", "--consumer", "points-award"]);
    site.until("SELECT points FROM points_account WHERE user_id = 7", 6).await;
    let actions: Vec<_> = site.audit().await.into_iter().map(|(_, action, _)| action).collect();
    assert_eq!(actions, ["pause", "pause", "resume", "resume"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_table_events_flow_and_the_commands_ask_for_a_migration() {
    let site = Site::on_sqlite_and_embedded().await;
    site.run("DROP TABLE consign_pause").await;
    let _program = site.start();

    site.pay("e-1", 1, 7, 1).await;

    site.until(APPLIED, 1).await;
    site.json(&["status"]);
    for (arguments, advice) in [
        (["pause", "--destination", "main"], "consign migrate"),
        (["resume", "--consumer", "points-award"], "consign migrate"),
        (["pause", "--consumer", "main"], "this config has [\"points-award\"]"),
    ] {
        let ended = site.call(&arguments);
        assert!(ended.code == 1 && ended.stderr.contains(advice), "{arguments:?}: {}", ended.stderr);
    }
}

async fn a_retry_ends_a_backoff_but_not_a_schedule(site: Site) {
    for (order, id) in (1..).zip(["one", "nack", "timeout", "scheduled"]) {
        site.pay(id, order, 7, 1).await;
    }
    site.run(
        "UPDATE outbox_event SET available_at = '2037-01-01 00:00:00.000000';
         UPDATE outbox_event SET attempts = 1, last_error = event_id WHERE event_id <> 'scheduled'",
    )
    .await;

    for (arguments, retried) in [
        (&["--all", "--dry-run"][..], 0),
        (&["--type", "Other"], 0),
        (&["one"], 1),
        (&["--error", "nack", "--destination", "main"], 2),
        (&["--all"], 3),
    ] {
        site.json(&[&["retry"], arguments].concat());
        assert_eq!(site.audit().await.len(), retried, "{arguments:?}");
    }

    assert!(site.json_of_failure(&["retry", "scheduled"]).to_string().contains("has scheduled it"));
    let waiting = format!("SELECT event_id FROM outbox_event WHERE available_at > {}", site.now());
    assert_eq!(site.texts(&waiting).await, ["scheduled"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_resume_wakes_the_events_of_a_destination_that_the_config_no_longer_has() {
    let site = Site::on_sqlite_and_embedded().await;
    let with_other = site.config_with("other.toml", |text| format!("{OTHER}{text}"));
    must(&["topology", "apply"], &with_other);
    must(&["pause", "--destination", "other"], &with_other);
    site.event("e-1", "Other", "{}").await;
    let relay = Child::start("relay", &with_other, &[]);
    site.until("SELECT COUNT(*) FROM outbox_event WHERE last_error IS NOT NULL", 1).await;
    drain(relay).await;
    let relay = Child::monitored("relay", &site.config, &[]);
    relay.until_started().await;

    site.json(&["resume", "--destination", "other"]);

    site.until(SENT, 1).await;
}
