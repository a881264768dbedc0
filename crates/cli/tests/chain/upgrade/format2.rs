//! Upgrades from data format 2, whose tables of HTTP calls must be migrated.

use consign_stub::Stub;

use super::format1::assert_no_loss_or_duplicate;
use crate::harness::child::drain;
use crate::harness::command::run_command;
use crate::harness::{Child, Deployment, WAIT_LIMIT};

const MYSQL: &str = include_str!("format2/mysql.sql");
const SQLITE: &str = include_str!("format2/sqlite.sql");
const QUEUE: &str = include_str!("format2/queue.sql");

/// The idempotency key under which format 2 sent the call `call-keyed`.
const KEY: &str = "7bf53056-8b02-850d-b468-bc3b132c47f7";

/// The events are those of format 1, in the same states.
async fn events_and_calls_continue(deployment: Deployment) {
    let stub = Stub::start(0, &deployment.config.with_file_name("ledger.db")).await.unwrap();
    let provider = |name: &str, path: &str, duplicates: &str| {
        format!(
            "[[route]]\nevent_type = '{name}'\ndestination = '{name}'\n\
             [destination.{name}]\ntype = 'http'\nurl = 'http://{}/{path}'\nallow_networks = ['127.0.0.1']\n\
             duplicates = {duplicates}\nanswer = [{{ status = ['2xx'], outcome = 'confirmed', reference = '/id' }}]\n",
            stub.address
        )
    };
    let calls = deployment.copy_config("calls.toml", |text| {
        let outbox = "[[outbox]]\nname = 'calls'\ntable = 'provider_call'\n".to_owned();
        let keyed = provider("keyed", "refunds", "'recognised'\nkey_hours = 24");
        [outbox, keyed, provider("blind", "messages", "'harmful'"), text].concat()
    });

    let states = "SELECT CONCAT_WS('|', event_id, status, attempts) FROM provider_call ORDER BY event_id";
    let before = deployment.lines(states).await;
    let refused = run_command(&["relay"], &calls);
    let has_advice = refused.mentions("outdated layout") && refused.mentions("consign migrate");
    assert!(refused.code != 0 && has_advice, "{}", refused.stderr);
    assert_eq!(deployment.lines(states).await, before);
    assert_eq!([1, 2, 3, 4].map(|order| stub.requests(order).0), [0; 4]);

    run_command(&["migrate"], &deployment.config).assert_success();
    run_command(&["migrate"], &calls).assert_success();
    // Simulate a restored backup: the completed call is due again.
    deployment.run("UPDATE provider_call SET status = 'NEW' WHERE event_id = 'call-done'").await;

    let relay = Child::start("relay", &calls, &[]);
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM provider_call WHERE status IN ('NEW', 'SENDING')", 0)
        .await;
    drain(relay).await;

    // Orders 1 to 4 were: completed, in doubt without an idempotency key, in doubt with one, and unsent.
    assert_eq!([1, 2, 3, 4].map(|order| stub.requests(order).0), [0, 0, 1, 1]);
    assert!(stub.requests(3).1.contains(KEY), "{}", stub.requests(3).1);
    assert_eq!(
        deployment.lines("SELECT event_id FROM provider_call WHERE status = 'DEAD'").await,
        ["call-blind"]
    );
    assert_no_loss_or_duplicate(deployment).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn mysql_data_is_refused_until_it_is_migrated_and_then_continues() {
    events_and_calls_continue(Deployment::from_mysql_dump(MYSQL, QUEUE).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sqlite_data_is_refused_until_it_is_migrated_and_then_continues() {
    events_and_calls_continue(Deployment::from_sqlite_dump(SQLITE, QUEUE).await).await;
}
