//! Many outboxes from one `[[outbox]]` entry: their messages, reloads, failures and resources.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::harness::command::{doctor_finding, run_command, run_json, set_up};
use crate::harness::config::COMPETING;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};
use crate::operations::on_each_database;
use crate::operations::pushes::Handler;
use crate::web::Client;

mod collisions;
mod failures;
mod resources;

on_each_database! {
    a_reload_starts_new_outboxes_and_stops_removed_ones
    outboxes_that_are_polled_together_publish_and_recover_their_events
}

/// One table for each tenant.
const TABLES: &str = "name = \"tenant-{each}\"\ntable = \"outbox_{each}\"\nid_prefix = \"t{each}-\"\n";

/// Returns a config whose events go to the embedded queue `all`. `rest` follows the keys of `[store]`.
///
/// The relays compete, unless `rest` states a mode.
fn config(deployment: &Deployment, rest: &str) -> String {
    let competing = format!("[relay]\n{COMPETING}");
    let rest = match (rest.contains("mode = "), rest.contains("[relay]\n")) {
        (true, _) => rest.to_owned(),
        (false, true) => rest.replace("[relay]\n", &competing),
        (false, false) => format!("{rest}\n{competing}"),
    };
    format!(
        "[store]\nurl = \"{}\"\n{rest}\n[destination.main]\ntype = \"embedded\"\npath = \"queue.db\"\n\
         queue = [{{ name = \"all\", bindings = [\"*\"] }}]\n\n[[route]]\nevent_type = \"*\"\ndestination = \"main\"\n",
        deployment.store_url()
    )
}

/// Creates a deployment with a table for each value of `each`. `more` has further sections.
async fn tenants(database: Database, each: &str, more: &str) -> Deployment {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deployment.write_config(&config(&deployment, &format!("[[outbox]]\neach = {each}\n{TABLES}{more}")));
    set_up(&deployment.config);
    deployment
}

async fn insert(deployment: &Deployment, table: &str, id: &str, status: &str) {
    let now = deployment.now();
    deployment
        .run(&format!(
            "INSERT INTO {table} (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             VALUES ('{id}', 1, 'Paid', '{{}}', '{status}', {now}, {now})"
        ))
        .await;
}

async fn until_sent(deployment: &Deployment, table: &str, rows: i64) {
    deployment.until(WAIT_LIMIT, &format!("SELECT COUNT(*) FROM {table} WHERE status = 'SENT'"), rows).await;
}

/// Returns the id of each message in a queue, with the outbox that its header names.
async fn messages(deployment: &Deployment, queue: &str) -> Vec<(String, String)> {
    let select =
        format!("SELECT message_id, headers FROM consign_queue_message WHERE queue = '{queue}' ORDER BY 1");
    let rows = deployment.embedded_queue().rows(&select).await;
    let message = |row: Vec<Option<String>>| {
        let [id, headers] = [&row[0], &row[1]].map(|cell| cell.clone().unwrap());
        let outbox = headers.split('"').skip_while(|word| *word != "consign-outbox").nth(2);
        (id, outbox.unwrap_or_default().to_owned())
    };
    rows.into_iter().map(message).collect()
}

fn outbox_names(status: &Value) -> Vec<&str> {
    status["outbox"].as_array().unwrap().iter().map(|outbox| outbox["name"].as_str().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_names_its_outbox_in_a_header_and_in_its_route_key() {
    let deployment = tenants(Database::Sqlite, "[\"eu\", \"us\"]", "").await;
    deployment.replace_in_config(
        "name = \"all\", bindings = [\"*\"]",
        "name = \"eu\", bindings = [\"tenant-eu.Paid\"]",
    );
    deployment.append_config("key = \"{outbox}.{event_type}\"\nsubscribers = \"optional\"\n");
    set_up(&deployment.config);
    for table in ["outbox_eu", "outbox_us"] {
        insert(&deployment, table, "1", "NEW").await;
    }
    deployment.run("UPDATE outbox_eu SET headers = '{\"consign-outbox\": \"tenant-us\"}'").await;

    let mut relay = Child::start("relay", &deployment.config, &[]);
    until_sent(&deployment, "outbox_eu", 1).await;
    until_sent(&deployment, "outbox_us", 1).await;
    relay.drain(WAIT_LIMIT).await;

    assert_eq!(messages(&deployment, "eu").await, [("teu-1".into(), "tenant-eu".into())]);
}

async fn a_reload_starts_new_outboxes_and_stops_removed_ones(database: Database) {
    let deployment = tenants(database, "[1, 2]", "").await;
    let mut relay = Child::monitored("relay", &deployment.config, &[]);
    insert(&deployment, "outbox_1", "early", "NEW").await;
    until_sent(&deployment, "outbox_1", 1).await;

    insert(&deployment, "outbox_1", "dead", "DEAD").await;
    deployment.replace_in_config("[1, 2]", "\"2..3\"");
    relay.send_sighup();
    relay.until_lines(WAIT_LIMIT, &["has unsent events", "tenant-1"], 1).await;
    // The new outbox has no table yet, and starts as soon as it has one.
    relay.until_lines(WAIT_LIMIT, &["cannot be relayed", "tenant-3"], 1).await;
    set_up(&deployment.config);
    for table in ["outbox_1", "outbox_2", "outbox_3"] {
        insert(&deployment, table, "late", "NEW").await;
    }
    until_sent(&deployment, "outbox_2", 1).await;
    until_sent(&deployment, "outbox_3", 1).await;
    let has_only_current_metrics = async || {
        let metrics = relay.get("/metrics").await.unwrap_or_default();
        metrics.contains("tenant-3") && !metrics.contains("tenant-1")
    };
    deployment.eventually(WAIT_LIMIT, "the metrics follow the config", has_only_current_metrics).await;
    assert_eq!(deployment.number("SELECT COUNT(*) FROM outbox_1 WHERE status = 'NEW'").await, 1);
    assert_eq!(relay.log().matches("relay drained").count(), 1, "the other outbox must keep running");

    deployment.replace_in_config("\"2..3\"", "\"1..3\"");
    relay.send_sighup();
    until_sent(&deployment, "outbox_1", 2).await;
    relay.drain(WAIT_LIMIT).await;
    let ids: Vec<String> = messages(&deployment, "all").await.into_iter().map(|(id, _)| id).collect();
    assert_eq!(ids, ["t1-early", "t1-late", "t2-late", "t3-late"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_event_page_reads_an_outbox_that_a_reload_adds() {
    let deployment = tenants(Database::Sqlite, "[1, 2, 3]", "").await;
    insert(&deployment, "outbox_3", "late", "DEAD").await;
    deployment.replace_in_config("[1, 2, 3]", "[1, 2]");
    let mut relay = Child::monitored("relay", &deployment.config, &[]);
    relay.until_started().await;
    let client = Client::of(&relay).await;
    let is_absent = async || client.get("/event/t3-late").await.body.contains("No event with this id");
    deployment.eventually(WAIT_LIMIT, "the page has searched the first outboxes", is_absent).await;

    deployment.replace_in_config("[1, 2]", "[1, 2, 3]");
    relay.send_sighup();

    let is_shown = async || {
        let page = client.get("/event/t3-late").await.body;
        page.contains("tenant-3") && page.contains("DEAD")
    };
    deployment.eventually(WAIT_LIMIT, "the page shows the event of the new outbox", is_shown).await;
    relay.drain(WAIT_LIMIT).await;
}

/// A relay that polls for itself only every 30 s would need minutes for these rounds.
async fn outboxes_that_are_polled_together_publish_and_recover_their_events(database: Database) {
    let deployment = tenants(database, "\"1..12\"", "[relay]\nsweep_delay_seconds = 0\n").await;
    let mut relay = Child::start("relay", &deployment.config, &[]);
    for tenant in 1..=12 {
        insert(&deployment, &format!("outbox_{tenant}"), "new", "NEW").await;
        until_sent(&deployment, &format!("outbox_{tenant}"), 1).await;
    }

    insert(&deployment, "outbox_1", "abandoned", "SENDING").await;
    until_sent(&deployment, "outbox_1", 2).await;
    // A table that disappears fails the query on all tables.
    deployment.run("ALTER TABLE outbox_2 RENAME TO hidden").await;
    insert(&deployment, "outbox_3", "beside", "NEW").await;
    until_sent(&deployment, "outbox_3", 2).await;
    deployment.run("ALTER TABLE hidden RENAME TO outbox_2").await;
    insert(&deployment, "outbox_2", "back", "NEW").await;
    until_sent(&deployment, "outbox_2", 2).await;

    relay.drain(WAIT_LIMIT).await;
    assert_eq!(messages(&deployment, "all").await.len(), 15);
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_show_a_total_and_the_worst_of_many_outboxes() {
    let deployment = tenants(Database::Sqlite, "\"1..30\"", "").await;
    let config = &deployment.config;
    insert(&deployment, "outbox_7", "dead", "DEAD").await;
    insert(&deployment, "outbox_9", "sent", "SENT").await;
    deployment.run("DROP TABLE outbox_20").await;

    let status = run_command(&["status", "--details"], config);
    status.assert_stdout(1, &["(all 30)", "2 of 30 outboxes", "outbox \"tenant-20\": it cannot be read"]);
    let rows = status.stdout.lines().filter_map(|line| line.split(' ').next()?.strip_prefix("tenant-"));
    assert_eq!(rows.collect::<Vec<_>>(), ["20", "7"], "{}", status.stdout);
    assert_eq!(outbox_names(&run_json(&["status"], config, 1)).len(), 30);
    assert_eq!(outbox_names(&run_json(&["status", "--outbox", "tenant-7"], config, 0)), ["tenant-7"]);
    run_command(&["status", "--outbox", "tenant-31"], config).assert_stderr(2, &["no outbox \"tenant-31\""]);

    let doctor = run_command(&["doctor"], config);
    doctor.assert_stdout(1, &["30 outboxes: 1 with errors", "outbox_20"]);
    assert!(!doctor.stdout.contains("outbox_9"), "{}", doctor.stdout);
    run_command(&["doctor", "--outbox", "tenant-9"], config).assert_stdout(0, &["outbox_9"]);
    let report = run_json(&["doctor"], config, 1);
    let named: BTreeSet<_> =
        report["findings"].as_array().unwrap().iter().filter_map(|it| it["outbox"].as_str()).collect();
    assert_eq!(named.len(), 30);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn relays_share_the_leaderships() {
    let deployment = tenants(Database::Postgres, "\"1..6\"", "[relay]\nmode = \"exclusive\"\n").await;
    let leaderships = "SELECT COUNT(*) FROM consign_partition WHERE lease_until > now()";
    let mut first = Child::start("relay", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, leaderships, 6).await;

    let mut second = Child::start("relay", &deployment.config, &[]);
    first.until_lines(WAIT_LIMIT, &["handing the outbox over"], 3).await;
    second.until_lines(WAIT_LIMIT, &["now the leader"], 3).await;
    deployment.until(WAIT_LIMIT, leaderships, 6).await;

    for tenant in 1..=6 {
        insert(&deployment, &format!("outbox_{tenant}"), "1", "NEW").await;
        until_sent(&deployment, &format!("outbox_{tenant}"), 1).await;
    }
    first.drain(WAIT_LIMIT).await;
    second.drain(WAIT_LIMIT).await;
    assert_eq!(messages(&deployment, "all").await.len(), 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_the_outbox_and_the_aggregate_that_a_dead_letter_blocks() {
    let deployment = tenants(Database::Sqlite, "[1, 2]", "[relay]\nmode = \"ordered\"\n").await;
    let config = &deployment.config;
    insert(&deployment, "outbox_2", "first", "DEAD").await;
    insert(&deployment, "outbox_2", "second", "NEW").await;

    let finding = doctor_finding(config, "order-blocked").expect("the second event waits");
    assert_eq!(finding["outbox"], "tenant-2");
    assert_eq!(finding["text"], "dead letters block 1 event of 1 aggregate, such as \"1\"");

    run_command(&["dead", "discard", "t2-first"], config).assert_success();
    assert_eq!(doctor_finding(config, "order-blocked"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn pushes_move_to_a_named_outbox_and_those_already_stored_are_delivered() {
    let handler = Handler::start().await;
    let consumer = format!(
        "[[outbox]]\nname = \"pushes\"\ntable = \"outbox_pushes\"\nid_prefix = \"\"\n\n[[consumer]]\nname = \"billing\"\n\
         source = \"main\"\nqueue = \"all\"\npush_to = \"{}\"\n",
        handler.url
    );
    let deployment =
        tenants(Database::Sqlite, "[1]", &format!("[inbox]\npush_outbox = \"tenant-1\"\n{consumer}")).await;
    let config = &deployment.config;
    let unnamed =
        deployment.copy_config("unnamed.toml", |text| text.replace("push_outbox = \"tenant-1\"", ""));
    run_command(&["run"], &unnamed).assert_rejected(2, &["inbox.push_outbox: required"]);
    let store_push = async |id: &str, table: &str| {
        insert(&deployment, "outbox_1", id, "NEW").await;
        let sent = format!("SELECT COUNT(*) FROM outbox_1 WHERE event_id = '{id}' AND status = 'SENT'");
        let mut relay = Child::start("relay", config, &[]);
        deployment.until(WAIT_LIMIT, &sent, 1).await;
        relay.drain(WAIT_LIMIT).await;
        let mut consumer = Child::start("consume", config, &[]);
        deployment
            .until(WAIT_LIMIT, &format!("SELECT COUNT(*) FROM {table} WHERE destination = 'billing'"), 1)
            .await;
        consumer.drain(WAIT_LIMIT).await;
    };
    store_push("before", "outbox_1").await;

    deployment.replace_in_config("push_outbox = \"tenant-1\"", "push_outbox = \"pushes\"");
    store_push("after", "outbox_pushes").await;
    let mut relay = Child::start("relay", config, &[]);
    until_sent(&deployment, "outbox_pushes", 1).await;
    until_sent(&deployment, "outbox_1", 3).await;
    relay.drain(WAIT_LIMIT).await;

    let heads: Vec<String> = handler.exchanges().into_iter().map(|(head, ..)| head).collect();
    assert_eq!(heads.len(), 2);
    assert!(heads.iter().all(|head| head.contains("consign-outbox: tenant-1")), "{heads:?}");
}
