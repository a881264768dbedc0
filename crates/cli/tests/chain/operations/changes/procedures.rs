//! Runs the code blocks of the page "Change a running system", and checks the effects at the consumers.

use std::path::Path;

use consign_testkit::process::isolated;

use super::{
    NAME, NEW_NAME, NONE, PARKED, POINTS, empty_shop, park_message, pay, route_to_provider, shop, start,
    warnings,
};
use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, run_command, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};
use crate::manual::blocks;
use crate::operations::pushes::Handler;

const PAGE: &str = include_str!("../../../../../../docs/operations/changes.md");

/// Returns all code blocks below a heading.
fn section<const N: usize>(heading: &str) -> [&'static str; N] {
    let text = PAGE.split("\n## ").find(|text| text.starts_with(heading)).unwrap();
    blocks(text).into_iter().map(|(_, code)| code).collect::<Vec<_>>().try_into().unwrap()
}

fn shell(shop: &Deployment, script: &str) {
    let programs = Path::new(env!("CARGO_BIN_EXE_consign")).parent().unwrap();
    let mut shell = isolated("/bin/sh");
    let output =
        shell.args(["-ec", script]).current_dir(&shop.folder).env("PATH", programs).output().unwrap();
    assert!(output.status.success(), "{script} failed: {output:?}");
}

/// Returns a deployment with the same config, a copy of the database, and an empty queue.
async fn copy(shop: &Deployment) -> Deployment {
    let copy = Deployment::on_sqlite(Broker::Embedded);
    shop.run(&format!("VACUUM INTO '{}'", copy.folder.path().join("points.db").display())).await;
    copy.write_config(&shop.read_config());
    set_up(&copy.config);
    copy
}

/// Leaves the event `e-2` in the queue.
async fn queue_second_payment(shop: &Deployment) {
    shop.insert_payment("e-2", 2, 7, 10).await;
    let relay = Child::start("relay", &shop.config, &[]);
    shop.until_sent(WAIT_LIMIT, 2).await;
    drain(relay).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_receiver_takes_nothing_from_the_first() {
    let [receiver, create, replay] = section("Add a receiver");
    let partner = Handler::start().await;
    let shop = shop(Database::Sqlite).await;
    let original = shop.read_config();
    route_to_provider(&shop, "OrderPaid", &partner.url);
    assert_eq!(warnings(&shop), ["route-diverts-events"]);

    shop.write_config(&(original + &receiver.replace("https://partner.example/hooks", &partner.url)));
    shell(&shop, create);
    let program = start(&shop).await;
    shell(&shop, replay);
    shop.insert_payment("e-2", 2, 7, 10).await;

    shop.until_sent(WAIT_LIMIT, 4).await;
    program.until_deliveries_at_least("duplicate", 1).await;
    shop.until(WAIT_LIMIT, POINTS, 20).await;
    assert_eq!(partner.ids().into_iter().collect::<std::collections::BTreeSet<_>>().len(), 2);
    assert_eq!(warnings(&shop), NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_name_keeps_the_markers_and_the_parked_messages() {
    let [names, _, _] = section("Rename a consumer");
    let shop = shop(Database::Sqlite).await;
    park_message(&shop).await;
    shop.replace_in_config(NAME, NEW_NAME);
    let finding = doctor_finding(&shop.config, "consumer-changed").unwrap();
    assert!(finding["fix"].as_str().unwrap().contains("former_name = \"points\""), "{finding}");

    shop.replace_in_config(NEW_NAME, names);
    shell(
        &shop,
        "consign pause --consumer loyalty; consign resume --consumer points; consign replay --id e-1",
    );
    let program = start(&shop).await;

    program.until_deliveries_at_least("duplicate", 1).await;
    shop.until(WAIT_LIMIT, PARKED, 0).await;
    assert_eq!([shop.points(7).await, shop.points(8).await], [10, 5]);
    assert_eq!(warnings(&shop), NONE);
    // The config for the rollback of an upgrade.
    shop.replace_in_config(names, NAME);
    assert_eq!(warnings(&shop), NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_name_can_take_over_the_parked_messages() {
    let [_, hand_over, confirm] = section("Rename a consumer");
    let shop = shop(Database::Sqlite).await;
    park_message(&shop).await;
    shop.replace_in_config(NAME, NEW_NAME);
    assert!(doctor_finding(&shop.config, "parked-without-owner").is_some());

    shop.run(hand_over).await;
    shell(&shop, confirm);
    let _program = start(&shop).await;

    shop.until(WAIT_LIMIT, PARKED, 0).await;
    assert_eq!(shop.points(8).await, 5);
    assert_eq!(warnings(&shop), NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_confirmed_key_change_still_stops_a_replay() {
    let [confirm] = section("Change a key");
    let shop = shop(Database::Sqlite).await;
    shop.replace_in_config("order:{order_id}", "paid:{order_id}");
    run_command(&["status", "--details"], &shop.config)
        .assert_stdout(0, &[r#"from "order:{/orderId}" to "paid:{/orderId}""#]);

    shell(&shop, confirm);

    pay(&shop, 2).await;
    let program = start(&shop).await;
    assert_eq!(warnings(&shop), NONE);
    assert!(format!("{:?}", shop.audit_log().await).contains("change_confirm"));
    run_command(&["replay", "--since", "1h"], &shop.config).assert_rejected(2, &["changed its key"]);
    run_command(&["replay", "--id", "e-1", "--force"], &shop.config).assert_stderr(0, &["changed its key"]);
    program.until_deliveries_at_least("duplicate", 1).await;
    assert_eq!(shop.points(7).await, 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn since_excuses_the_events_and_the_markers_of_an_earlier_key() {
    let shop = shop(Database::Sqlite).await;
    shop.run("UPDATE outbox_event SET created_at = datetime('now', '-2 hours')").await;
    shop.run("UPDATE consumed_operation SET applied_at = datetime('now', '-2 hours')").await;
    shop.replace_in_config("order:{order_id}", "paid:{order_id}");
    super::confirm(&shop, "points");
    pay(&shop, 2).await;
    let reconcile = || run_command(&["reconcile", "--grace", "0s"], &shop.config);
    reconcile().assert_stdout(3, &["order:1", "paid:1"]);

    let change = shop.first_value("SELECT strftime('%Y-%m-%dT%H:%M:%SZ', 'now', '-1 hour')").await;
    shop.replace_in_config("[reconcile]", &format!("[reconcile]\nsince.points = '{change}'"));

    reconcile().assert_success();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_to_another_broker_leaves_no_message_behind() {
    let [switch] = section("Move to another broker");
    let shop = shop(Database::Sqlite).await;
    queue_second_payment(&shop).await;
    shop.insert_payment("e-3", 3, 7, 10).await;
    shop.copy_config("old.toml", |config| config);
    shop.replace_in_config("queue.db", "new.db");

    shell(&shop, &switch.replace("10m", "2m"));

    assert_eq!(shop.points(7).await, 30);
    pay(&shop, 4).await;
    assert_eq!(warnings(&shop), NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrected_handler_applies_an_event_again() {
    let [undo, replay] = section("Apply events again");
    let shop = shop(Database::Sqlite).await;
    shop.replace_in_config("+ :amount", "+ 3 * :amount");
    shop.sql().run(undo).await;
    shell(&shop, replay);

    let _program = start(&shop).await;

    shop.until(WAIT_LIMIT, POINTS, 30).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_address_is_in_no_table() {
    let [erase] = section("Erase a person");
    let shop = empty_shop(Database::Sqlite).await;
    let keys = "['amount', 'email']\non_conflict = 'dead_letter'\nbind.email = { pointer = '/email', type = 'string' }";
    shop.replace_in_config("['amount']", keys);
    set_up(&shop.config);
    let program = start(&shop).await;
    for number in 1..=2 {
        let payload = format!(r#"{{"orderId":1,"userId":7,"amount":{number},"email":"mei@example.com"}}"#);
        shop.insert_event(&format!("e-{number}"), "OrderPaid", &payload).await;
    }
    shop.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_dead_delivery", 1).await;
    shop.until_sent(WAIT_LIMIT, 2).await;
    drain(program).await;
    let has_address = async || {
        let copy = copy(&shop).await;
        String::from_utf8_lossy(&std::fs::read(copy.folder.path().join("points.db")).unwrap())
            .contains("mei@")
    };
    assert!(has_address().await);

    shop.run(erase).await;

    assert!(!has_address().await);
    assert_eq!(shop.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_repeats_no_call_and_loses_no_message() {
    let [pause, waiting, discard, resend, resume] = section("Restore a backup");
    let provider = Handler::start().await;
    let shop = shop(Database::Sqlite).await;
    queue_second_payment(&shop).await;
    route_to_provider(&shop, "RefundRequested", &provider.url);
    shop.insert_event("refund-1", "RefundRequested", "[1]").await;
    let restored = copy(&shop).await;
    let program = start(&shop).await;
    shop.eventually(WAIT_LIMIT, "the first refund", async || !provider.exchanges().is_empty()).await;
    drain(program).await;

    shell(&restored, pause);
    assert_eq!(restored.lines(waiting).await, ["refund-1"]);
    shell(&restored, discard);
    let program = start(&restored).await;
    shell(&restored, resend);
    program.until_deliveries_at_least("duplicate", 1).await;
    restored.until(WAIT_LIMIT, POINTS, 20).await;
    shell(&restored, resume);
    restored.insert_event("refund-2", "RefundRequested", "[2]").await;

    restored.eventually(WAIT_LIMIT, "the second refund", async || provider.exchanges().len() > 1).await;
    drain(program).await;
    assert_eq!(provider.exchanges().into_iter().map(|it| it.1).collect::<Vec<_>>(), [b"[1]", b"[2]"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn staging_does_none_of_the_pending_work_of_production() {
    let [clear, _] = section("Copy production to staging");
    let provider = Handler::start().await;
    let shop = shop(Database::Sqlite).await;
    park_message(&shop).await;
    route_to_provider(&shop, "RefundRequested", &provider.url);
    shop.insert_event("refund-1", "RefundRequested", "[1]").await;
    let staging = copy(&shop).await;

    staging.run(clear).await;

    pay(&staging, 2).await;
    assert_eq!([staging.points(8).await, staging.number(PARKED).await], [0, 0]);
    assert_eq!(provider.exchanges(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn staging_sends_no_copy_of_a_source_row() {
    let [_, clear] = section("Copy production to staging");
    let provider = Handler::start().await;
    let shop = Deployment::on_sqlite(Broker::Embedded);
    shop.run("CREATE TABLE outbox (id TEXT PRIMARY KEY NOT NULL, kind TEXT NOT NULL, body TEXT, processed_at TEXT)").await;
    shop.write_config(&format!(
        "{}[[outbox]]\ntable = 'consign_retry_outbox'\n[outbox.source]\ntable = 'outbox'\n\
         columns = {{ event_id = 'id', event_type = 'kind', payload = 'body' }}\n\
         pending = {{ processed_at = 'NULL' }}\nsent = {{ processed_at = 'NOW' }}\n\
         [[consumer]]\nname = 'app'\npush_to = '{}'\n",
        base_config(&shop.store_url()),
        provider.url
    ));
    set_up(&shop.config);
    shop.run(r#"INSERT INTO outbox VALUES ('a', 'Billed', '["fail"]', NULL)"#).await;
    let program = start(&shop).await;
    shop.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_retry_outbox", 1).await;
    drain(program).await;
    let staging = copy(&shop).await;
    provider.fix();

    staging.run(clear).await;

    staging.run("INSERT INTO outbox VALUES ('b', 'Billed', '[2]', NULL)").await;
    run_command(&["run", "--until-idle", "--timeout", "55s"], &staging.config).assert_success();
    assert_eq!(provider.bodies(204), [b"[2]"]);
}
