//! One PostgreSQL database has an outbox in `public` and another in `consign`.

use std::path::{Path, PathBuf};

use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, run_command, run_json, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};

const CODE: &str = "outbox-unread";

/// Writes a config for one layout. `schema` is empty for the role's own search path.
fn write_config(deployment: &Deployment, file: &str, schema: &str) -> PathBuf {
    let key = if schema.is_empty() { String::new() } else { format!("schema = '{schema}'\n") };
    let start = base_config(&deployment.store_url()).replace("[store]\n", &format!("[store]\n{key}"));
    let routes = "[destination.main]\ntype = 'embedded'\npath = 'queue.db'\n\
                  queue = [{ name = 'all', bindings = ['*'] }]\n[[route]]\nevent_type = '*'\ndestination = 'main'\n";
    deployment.write_file(file, &(start + routes))
}

/// Returns the configs of the tables in `public` and of those in `consign`.
async fn with_both_layouts() -> (Deployment, PathBuf, PathBuf) {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let public = write_config(&deployment, "public.toml", "");
    set_up(&public);
    set_up(&write_config(&deployment, "alone.toml", "consign"));
    let separate = write_config(&deployment, "separate.toml", "consign, public");
    (deployment, public, separate)
}

async fn insert(deployment: &Deployment, table: &str, id: &str, created_at: &str, available_at: &str) {
    let columns = "event_id, event_type, payload, created_at, available_at";
    let values = format!("'{id}', 'Paid', '[]', {created_at}, {available_at}");
    deployment.run(&format!("INSERT INTO {table} ({columns}) VALUES ({values})")).await;
}

/// Returns whether `status`, `doctor` and `migrate` report the table, and asserts that they agree.
#[track_caller]
fn is_reported(config: &Path, table: &str) -> bool {
    let status = run_json(&["status"], config, 0);
    let problems = status["runtime_problems"].as_array().unwrap();
    let in_status = problems.iter().any(|it| it["code"] == CODE && it["subject"]["name"] == table);
    assert_eq!(status["verdict"] == "ok", !in_status, "{status}");

    assert_eq!(doctor_finding(config, CODE).is_some_and(|it| it["subject"] == table), in_status);
    let migrate = run_command(&["migrate"], config);
    migrate.assert_success();
    assert_eq!(migrate.mentions(table), in_status, "{}", migrate.stderr);
    assert_eq!(migrate.mentions("everything is in place"), !in_status, "{}", migrate.stderr);
    in_status
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn late_events_of_a_hidden_outbox_are_reported_until_a_relay_publishes_them() {
    const HIDDEN: &str = "public.outbox_event";
    let (deployment, public, separate) = with_both_layouts().await;
    insert(&deployment, HIDDEN, "scheduled", "{long_ago}", "now() + INTERVAL '1 day'").await;
    assert!(!is_reported(&separate, HIDDEN));

    insert(&deployment, HIDDEN, "late", "{long_ago}", "{long_ago}").await;
    assert!(is_reported(&separate, HIDDEN));

    let relay = Child::start("relay", &public, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    drain(relay).await;
    assert!(!is_reported(&separate, HIDDEN));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_config_without_a_schema_reports_the_outbox_of_the_guides() {
    let (deployment, public, _) = with_both_layouts().await;

    insert(&deployment, "consign.outbox_event", "late", "{long_ago}", "{long_ago}").await;

    assert!(is_reported(&public, "consign.outbox_event"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn an_outbox_is_not_reported_while_its_relay_runs_even_if_that_publishes_nothing() {
    const OTHER: &str = "public.outbox_event";
    const ANNOUNCED: &str =
        "SELECT COUNT(*) FROM consign_process WHERE subject LIKE 'relay %' AND held_until > now()";
    let (deployment, public, separate) = with_both_layouts().await;
    run_command(&["pause", "--destination", "main"], &public).assert_success();
    insert(&deployment, OTHER, "late", "{long_ago}", "{long_ago}").await;

    let relay = Child::start("relay", &public, &[]);
    deployment.until(WAIT_LIMIT, ANNOUNCED, 1).await;
    assert!(!is_reported(&separate, OTHER));
    drain(relay).await;
    deployment.run("UPDATE consign_process SET held_until = now()").await;
    assert!(is_reported(&separate, OTHER));

    // A relay of the Rust library makes no announcement, but holds a lease or a claim.
    deployment.run("INSERT INTO consign_partition VALUES ('outbox_event', 0, 0, 'old', 't', now() + INTERVAL '1 hour')").await;
    assert!(!is_reported(&separate, OTHER));
    deployment.run("DELETE FROM consign_partition").await;
    deployment
        .run("UPDATE outbox_event SET status = 'SENDING', locked_until = now() + INTERVAL '1 hour'")
        .await;
    assert!(!is_reported(&separate, OTHER));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn an_unrelated_table_with_the_same_name_is_ignored() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    set_up(&write_config(&deployment, "alone.toml", "consign"));

    deployment
        .run("CREATE TABLE outbox_event (id INT, status INT); INSERT INTO outbox_event VALUES (1, 0)")
        .await;

    assert!(!is_reported(
        &write_config(&deployment, "separate.toml", "consign, public"),
        "public.outbox_event"
    ));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn migrate_says_that_a_new_schema_leaves_the_tables_where_they_are() {
    const NOTE: &str = "names the schema consign first, but consign's tables are in public";
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    set_up(&write_config(&deployment, "public.toml", ""));
    let separate = write_config(&deployment, "separate.toml", "consign, public");

    let migrate = run_command(&["migrate"], &separate);

    migrate.assert_stderr(0, &[NOTE]);
    assert!(!migrate.mentions("everything is in place"), "{}", migrate.stderr);
    run_command(&["migrate", "--print"], &separate).assert_stdout(0, &[NOTE]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_locked_outbox_of_another_service_is_only_a_note() {
    let (deployment, _, separate) = with_both_layouts().await;
    let pool = &deployment.postgres().pool;
    let _lock = pool.begin_with("BEGIN; LOCK TABLE public.outbox_event").await.unwrap();

    let status = run_command(&["status"], &separate).unwrapped();

    status.assert_stdout(0, &["OK: no problem found", "the search for unread outboxes failed"]);
}
