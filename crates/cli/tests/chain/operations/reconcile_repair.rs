//! `consign reconcile --repair` sends lost events again without harming their consumer or its neighbours.

use super::reconcile::{WORK, lines, reconcile};
use crate::harness::child::drain;
use crate::harness::command::{run_command, set_up};
use crate::harness::config::catch_all_config;
use crate::harness::rabbitmq::{RabbitMqClient, connect};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

super::on_both! { an_event_with_a_marker_under_an_earlier_key_is_held_back }
super::on_sqlite! { an_overtaken_event_is_held_back_and_the_newest_are_sent_in_order }
super::on_postgres! { an_overtaken_event_is_held_back_and_the_newest_are_sent_in_order }

const MARKERS: &str = "SELECT COUNT(*) FROM consumed_operation";

/// Inserts recent sent events, and undoes the effects of those whose markers meet the condition `lost`.
async fn lose(deployment: &Deployment, events: u32, lost: &str) {
    deployment.append_config(&format!("{WORK}grace_seconds = 0"));
    deployment.insert_history(events).await;
    deployment
        .run(&format!(
            "UPDATE outbox_event SET created_at = {{now}}; DELETE FROM consumed_operation WHERE {lost};
         UPDATE points_account SET points = 10 * ({MARKERS}) WHERE user_id = 7"
        ))
        .await;
}

fn repair(deployment: &Deployment, flags: &str) -> Vec<String> {
    lines(&reconcile(deployment, &format!("--repair {flags}"), 3)["repairs"], &["key", "result", "hold"])
}

/// Runs a relay and the consumer until there are so many markers.
async fn deliver(deployment: &Deployment, markers: u32) {
    let program = Child::start("run", &deployment.config, &[]);
    deployment.until(3 * WAIT_LIMIT, MARKERS, markers).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status <> 'SENT'", 0).await;
    drain(program).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn one_run_repairs_more_than_a_thousand_events_and_no_other_queue_gets_them() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    lose(&deployment, 1200, "event_id <> 'e-1'").await;
    let neighbour = deployment.queue_name("audit");
    // The default exchange would route this key to the neighbour.
    deployment
        .run(&format!("UPDATE outbox_event SET route_key = '{neighbour}' WHERE event_id = 'e-2'"))
        .await;
    deployment.replace_in_config("[\"OrderPaid\"]", &format!("['OrderPaid', '{neighbour}']"));

    assert_eq!(repair(&deployment, "--yes --force").len(), 1199);
    deliver(&deployment, 1200).await;

    assert_eq!(deployment.points(7).await, 12_000);
    assert!(RabbitMqClient::open(deployment.broker).await.take(&neighbour).await.is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_that_reaches_another_queue_needs_a_confirmation() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    lose(&deployment, 3, "event_id = 'e-2'").await;

    run_command(&["reconcile", "--repair", "--yes"], &deployment.config)
        .assert_stdout(3, &["audit would also get", "--allow other-readers", "1 held"]);
    assert_eq!(deployment.count_status("SENT").await, 3);

    assert_eq!(repair(&deployment, "--yes --allow other-readers"), ["order:2:paid done -"]);
    deliver(&deployment, 3).await;
    assert_eq!(deployment.points(7).await, 30);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn the_overview_drops_a_count_that_precedes_a_repair() {
    let deployment = Deployment::on_postgres_and_embedded().await;
    lose(&deployment, 3, "event_id = 'e-2'").await;
    let dashboard = Child::monitored("dashboard", &deployment.config, &[]);
    let client = Client::of(&dashboard).await;

    assert_eq!(repair(&deployment, "--yes --allow other-readers --note T-1"), ["order:2:paid done -"]);

    let overview = client.until("/", "A repair has run since the last check").await;
    assert!(!overview.contains("check-discrepancies points-award count"), "{overview}");
    deployment.run("UPDATE outbox_event SET status = 'SENT'; DELETE FROM consumed_operation").await;
    reconcile(&deployment, "", 3);
    client.until("/", "The last check has found discrepancies").await;
}

async fn an_event_with_a_marker_under_an_earlier_key_is_held_back(deployment: Deployment) {
    lose(&deployment, 3, "event_id = 'e-2'").await;
    deployment.run("UPDATE consumed_operation SET business_key = 'old:1' WHERE event_id = 'e-1'").await;

    let made = repair(&deployment, "--yes --force --allow other-readers,out-of-order,repeat");
    deliver(&deployment, 3).await;

    assert_eq!(made, ["order:1:paid held recorded", "order:2:paid done -"]);
    assert_eq!(deployment.points(7).await, 30);
}

async fn an_overtaken_event_is_held_back_and_the_newest_are_sent_in_order(deployment: Deployment) {
    deployment.replace_in_config("points + :amount", ":order_id");
    deployment.replace_in_config("[\"*\"]", "['nothing']");
    deployment.switch_mode("ordered").await;
    deployment.replace_in_config("attempts_max = 2", "workers = 1");
    deployment.append_config(&format!("{WORK}grace_seconds = 0"));
    set_up(&deployment.config);
    for price in 7..=10 {
        deployment.insert_payment(&format!("e-{price}"), price, 7, 0).await;
    }
    // With equal timestamps, only the column `sequence` shows the order.
    deployment.run("UPDATE outbox_event SET aggregate_id = 1, created_at = {now}; UPDATE outbox_event SET status = 'SENT' WHERE event_id <> 'e-8'").await;
    deliver(&deployment, 1).await;

    let planned = repair(&deployment, "");
    repair(&deployment, "--yes");
    deliver(&deployment, 3).await;

    assert_eq!(
        planned,
        ["order:10:paid planned -", "order:7:paid held out-of-order", "order:9:paid planned -"]
    );
    assert_eq!(deployment.points(7).await, 10);
    repair(&deployment, "--yes --allow out-of-order");
    deliver(&deployment, 4).await;
    assert_eq!(deployment.points(7).await, 7);
}

/// Returns a source table with the sent rows 8 to 10, of which an external consumer has recorded only the first.
async fn source_table_with_losses() -> Deployment {
    let deployment = Deployment::new(Database::Postgres, Broker::RabbitMq).await;
    deployment
        .run(
            r#"CREATE TABLE outbox (id BIGINT PRIMARY KEY, item TEXT DEFAULT 'a', type TEXT DEFAULT 'Priced',
               body TEXT DEFAULT '{}', headers TEXT DEFAULT '{"region":"eu"}', tenant TEXT DEFAULT 'acme',
               sent_at TIMESTAMPTZ DEFAULT now());
           INSERT INTO outbox (id) VALUES (8), (9), (10);
           CREATE TABLE done (id TEXT PRIMARY KEY); INSERT INTO done VALUES ('p-8')"#,
        )
        .await;
    deployment.write_config(&format!(
        "{}{WORK}grace_seconds = 0\n[[outbox]]\nid_prefix = 'p-'\n\
         [outbox.source]\ntable = 'outbox'\nheader_columns.tenant = 'tenant'\n\
         columns = {{ event_id = 'id', aggregate_id = 'item', event_type = 'type', payload = 'body', headers = 'headers' }}\n\
         pending.sent_at = 'NULL'\nsent.sent_at = 'NOW'\n\
         [[consumer]]\nname = 'prices'\nsource = 'main'\nqueue = '{}'\nexternal = true\n\
         applied = {{ table = 'done', key = '{{id}}' }}",
        catch_all_config(&deployment, &deployment.broker.url(), ""), deployment.queue_name("audit")
    ));
    set_up(&deployment.config);
    deployment
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ"]
async fn rows_of_a_source_table_arrive_once_in_order_with_their_routing_key_and_headers() {
    let deployment = source_table_with_losses().await;
    let queue = deployment.queue_name("audit");
    let connection = connect(deployment.broker).await;
    let channel = connection.open_channel().await.unwrap();

    assert_eq!(repair(&deployment, "--yes --allow applied-table"), ["p-10 done -", "p-9 done -"]);

    for id in ["p-9", "p-10"] {
        let delivery = channel.get(&queue).await.unwrap().unwrap();
        let properties = delivery.properties.unwrap();
        let headers = ["region", "tenant"].map(|name| properties.headers.get(name)?.as_text());
        assert_eq!((properties.message_id.as_deref(), delivery.routing_key.as_str()), (Some(id), "Priced"));
        assert_eq!(headers, [Some("eu"), Some("acme")]);
        assert!(properties.headers.get("BCC").is_none());
        delivery.handle.ack().unwrap();
    }
    // The consumer has taken both messages, and has not recorded them yet.
    assert_eq!(repair(&deployment, "--yes --force"), ["p-10 held repeat", "p-9 held repeat"]);
    assert!(channel.get(&queue).await.unwrap().is_none());
    assert_eq!(repair(&deployment, "--yes --allow repeat,applied-table"), ["p-10 done -", "p-9 done -"]);
    assert!(channel.get(&queue).await.unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ"]
async fn a_pause_or_another_repair_stops_a_repair_which_can_be_run_again() {
    let deployment = source_table_with_losses().await;
    let error = || {
        lines(&reconcile(&deployment, "--repair --yes --allow applied-table", 1)["repairs"], &["error"])
            .remove(0)
    };

    run_command(&["pause", "--destination", "main"], &deployment.config).assert_success();
    assert_contains(&error(), &["main is paused"]);
    run_command(&["resume", "--destination", "main"], &deployment.config).assert_success();
    deployment.run("UPDATE consign_process SET held_until = now() + INTERVAL '1 hour'").await;
    assert_contains(&error(), &["another repair is running"]);
    deployment.run("DELETE FROM consign_process").await;
    repair(&deployment, "--yes --allow applied-table");

    let client = RabbitMqClient::open(deployment.broker).await;
    assert_eq!(client.take_all(&deployment.queue_name("audit")).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_loss_is_repaired_if_every_reader_has_markers_that_no_purge_has_reached() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    super::cutoffs::purge(&deployment, "points-award").await;
    lose(&deployment, 3, "event_id <> 'e-1'").await;
    // The horizon is 7 days, and the purge has reached the events that are older than 30.
    for (event, days) in [("e-2", 20), ("e-3", 40)] {
        let time = format!("datetime('now', '-{days} days')");
        let update = format!(
            "UPDATE outbox_event SET created_at = {time}, available_at = {time} WHERE event_id = '{event}'"
        );
        deployment.run(&update).await;
    }

    // The config does not show how the reader of the audit queue deduplicates.
    assert_eq!(
        repair(&deployment, "--allow other-readers"),
        ["order:2:paid held too-old", "order:3:paid held too-old"]
    );

    deployment.copy_parsed_config("consign.toml", |config| {
        let queues = config["destination"]["main"]["queue"].as_array_mut().unwrap();
        queues.retain(|queue| queue["name"].as_str() != Some("audit"));
    });
    assert_eq!(repair(&deployment, "--yes"), ["order:2:paid done -", "order:3:paid held too-old"]);
    deliver(&deployment, 2).await;
    assert_eq!(deployment.points(7).await, 20);
}
