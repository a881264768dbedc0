//! A consumer is identified by its name, its key and the place of its records, however it gets its events.

use super::{NONE, confirm, start, warnings};
use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, run_command, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Database, Deployment, WAIT_LIMIT};
use crate::operations::direct_pushes::pushing;
use crate::operations::pushes::Handler;

const OWN_TABLE: &str = "applied = { table = 'processed_event', key = '{event_id}' }";
const BY_ORDER: &str = "key = 'order:{id}'\nbind.id = { pointer = '/orderId', type = 'integer' }";
const HISTORY: &str = "SELECT facts FROM consign_process WHERE subject = 'consumers'";

/// Sends an event, with a start that records the consumers. The test stands in for the service.
async fn send(shop: &Deployment, id: &str) {
    let program = start(shop).await;
    shop.insert_payment(id, 1, 7, 10).await;
    shop.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status <> 'SENT'", 0).await;
    drain(program).await;
}

async fn mark(shop: &Deployment, consumer: &str) {
    let row = format!("(consumer_name, business_key, event_id) VALUES ('{consumer}', 'order:1', 'e-1')");
    shop.run(&format!("INSERT INTO consumed_operation {row}")).await;
}

fn configure_listener(shop: &Deployment, keys: &str) {
    shop.write_config(&format!(
        "{}[destination.main]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{{ name = 'all', bindings = ['*'] }}]\n\
         [[route]]\nevent_type = '*'\ndestination = 'main'\n\
         [[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'all'\nexternal = true\n{keys}\n",
        base_config(&shop.store_url())
    ));
    set_up(&shop.config);
}

/// Returns a deployment that has sent `e-1` to an external consumer with these keys.
async fn listener(keys: &str) -> Deployment {
    let shop = Deployment::on_sqlite(Broker::Embedded);
    shop.run("CREATE TABLE processed_event (event_id TEXT PRIMARY KEY)").await;
    configure_listener(&shop, "");
    configure_listener(&shop, keys);
    send(&shop, "e-1").await;
    shop
}

fn assert_replay_is_held(shop: &Deployment, reason: &str) {
    run_command(&["replay", "--id", "e-1"], &shop.config).assert_rejected(2, &[reason, "e-1 a second time"]);
}

/// Follows a change from before its deployment until it is confirmed.
async fn assert_only_earlier_events_are_held(shop: &Deployment, consumer: &str, reason: &str) {
    assert_replay_is_held(shop, reason);
    assert!(doctor_finding(&shop.config, "consumer-changed").is_some());
    send(shop, "e-2").await;
    assert_eq!(warnings(shop), ["consumer-changed"]);

    confirm(shop, consumer);

    assert_eq!(warnings(shop), NONE);
    assert_replay_is_held(shop, reason);
    run_command(&["replay", "--id", "e-2"], &shop.config).assert_stdout(0, &["replayed 1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_from_the_services_own_table_to_markers_stops_a_replay() {
    let shop = listener(OWN_TABLE).await;

    configure_listener(&shop, "");

    assert_only_earlier_events_are_held(&shop, "billing", "from processed_event to consumed_operation").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_stays_known_while_the_config_declares_no_records() {
    let shop = listener(OWN_TABLE).await;
    configure_listener(&shop, "keeps_records = false");
    send(&shop, "e-2").await;
    assert_eq!(warnings(&shop), NONE);

    configure_listener(&shop, "");

    assert_replay_is_held(&shop, "from processed_event");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_key_of_an_external_consumer_stops_a_replay_but_its_first_declaration_does_not() {
    let shop = listener("").await;
    mark(&shop, "billing").await;
    configure_listener(&shop, BY_ORDER);
    send(&shop, "e-2").await;
    assert_eq!(warnings(&shop), NONE);

    shop.replace_in_config("order:", "paid:");

    assert_replay_is_held(&shop, "changed its key");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_place_that_the_last_release_did_not_record_is_no_change() {
    let shop = listener("").await;
    mark(&shop, "billing").await;
    let mut history = read_history(&shop).await;
    history["consumers"][0].as_object_mut().unwrap().remove("records");
    shop.run(&format!("UPDATE consign_process SET facts = 'state {history}' WHERE subject = 'consumers'"))
        .await;

    configure_listener(&shop, OWN_TABLE);

    assert_eq!(warnings(&shop), NONE);
}

async fn read_history(shop: &Deployment) -> serde_json::Value {
    serde_json::from_str(shop.first_value(HISTORY).await.trim_start_matches("state ")).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_does_not_start_with_another_marker_table_until_that_is_confirmed() {
    let shop = super::shop(Database::Sqlite).await;
    shop.append_config("[inbox]\ntable = 'markers'");
    set_up(&shop.config);

    let run = || run_command(&["run", "--until-idle", "--timeout", "2m"], &shop.config);
    run().assert_stderr(2, &["from consumed_operation to markers"]);
    confirm(&shop, "points");

    run().assert_success();
    assert_replay_is_held(&shop, "to markers");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rename_of_a_consumer_without_a_queue_stops_a_replay() {
    let handler = Handler::start().await;
    let shop = pushing(&handler, "");
    send(&shop, "e-1").await;
    shop.replace_in_config("name = 'billing'", "name = 'invoices'");
    assert_eq!(warnings(&shop), NONE, "the handler has no markers");
    mark(&shop, "billing:pushed").await;

    assert_only_earlier_events_are_held(&shop, "invoices", r#""invoices" has replaced "billing""#).await;

    // Version 0.2.0 would take these for a consumer that has left its queue, and for a change to forget.
    let history = read_history(&shop).await;
    assert_eq!([&history["consumers"], &history["changes"]], [&serde_json::json!([]); 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handler_behind_a_queue_that_moves_its_records_stops_a_replay_of_its_pushes_but_no_start() {
    let handler = Handler::start().await;
    let shop = listener("").await;
    shop.replace_in_config("external = true", &format!("push_to = '{}'\n{OWN_TABLE}", handler.url));
    set_up(&shop.config);
    run_command(&["run", "--until-idle", "--timeout", "2m"], &shop.config).assert_success();
    let push = shop.first_value("SELECT event_id FROM outbox_event WHERE event_id <> 'e-1'").await;

    shop.replace_in_config(OWN_TABLE, "");

    send(&shop, "e-2").await;
    run_command(&["replay", "--id", &push], &shop.config).assert_rejected(2, &["from processed_event"]);
}
