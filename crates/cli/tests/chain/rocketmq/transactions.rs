//! Transaction messages under crashes and outages. A message must be delivered exactly if its local
//! transaction commits.
//!
//! The test broker sends five check-backs within about five seconds, and then discards the half message.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use consign::shutdown::shutdown;
use consign::transaction::service::{ServiceSettings, TransactionService};
use consign::transaction::{
    MarkError, MarkerKeeping, MessageCopy, MySqlMarkers, Prepared, Spans, StoreName, TransactionKey,
    TransactionMessage, TransactionProducer,
};
use consign_broker::rocketmq::{RocketMqHalves, RocketMqLedger};
use consign_conformance::proxy::Cut;
use consign_core::transaction::half::{HalfMessage, HalfMessages};
use consign_core::transaction::marker::MarkerStore;
use consign_rocketmq::admin::DISCARDED_TOPIC;
use consign_store::mysql::{Database, Options};
use sqlx::MySqlTransaction;
use toml::Table;

use super::DEADLINE;
use crate::harness::command::{in_parallel, run_command, set_up};
use crate::harness::config::section_mut;
use crate::harness::{Child, Deployment, environment, proxied};

/// The time that the transaction checker allows a local transaction.
const LONGEST: Duration = Duration::from_secs(1);
/// Delay between a commit and the first lookup of its message, because the broker's index lags.
const FIRST_LOOKUP: Duration = Duration::from_secs(2);

type Producer = TransactionProducer<MySqlMarkers, RocketMqHalves>;

/// Returns a deployment that is configured to answer check-backs. No relay runs yet.
async fn deploy_for_check_backs() -> Deployment {
    deploy_for_check_backs_with(|_| {}).await
}

async fn deploy_for_check_backs_with(change: impl FnOnce(&mut Table)) -> Deployment {
    let deployment = Deployment::rocketmq_example(|table| {
        let transaction = section_mut(table, "transaction");
        let longest = i64::try_from(LONGEST.as_secs()).unwrap();
        transaction.insert("longest_local_seconds".into(), longest.into());
        transaction.insert("repair_seconds".into(), 1.into());
        change(table);
    })
    .await;
    set_up(&deployment.config);
    deployment
}

/// Starts a relay and waits until it is ready, because the broker sends check-backs only briefly.
async fn start_answering_relay(deployment: &Deployment) -> Child {
    let relay = Child::monitored("relay", &deployment.config, &[]);
    relay.until_started().await;
    relay
}

/// Starts a relay and freezes it, so that it cannot fence a transaction that takes over [`LONGEST`].
async fn start_frozen_relay(deployment: &Deployment) -> Child {
    let relay = start_answering_relay(deployment).await;
    relay.freeze();
    relay
}

fn topic(prefix: &str) -> String {
    format!("{prefix}-points-transaction")
}

async fn markers(url: &str, copy: MessageCopy) -> MySqlMarkers {
    let database = Database::connect(&Options::new(url)).await.unwrap();
    MySqlMarkers::new(
        database,
        StoreName::new("points").unwrap(),
        MarkerKeeping { copy, first_look: FIRST_LOOKUP },
    )
}

/// Returns a producer that declares no topic, and so receives no check-backs. It allows local transactions a
/// minute, which is longer than the checker allows.
async fn producer(url: &str, copy: MessageCopy) -> Producer {
    producer_at(&environment("CONSIGN_TEST_ROCKETMQ_URL"), url, copy).await
}

async fn producer_at(proxy: &str, url: &str, copy: MessageCopy) -> Producer {
    let mut connect: consign_broker::rocketmq::Options = proxy.parse().unwrap();
    connect.access_points_only = true;
    let halves = Arc::new(RocketMqHalves::start(&connect, [], None).await.unwrap());
    TransactionProducer::new(markers(url, copy).await, halves, Spans::default())
}

/// Sends a half message, retrying until the proxy knows the new topic.
async fn begin_transaction(producer: &Producer, topic: &str) -> Prepared<MySqlMarkers, RocketMqHalves> {
    const TRY_EVERY: Duration = Duration::from_millis(100);
    let message = TransactionMessage::new(topic, "OrderPaid", r#"{"orderId":1}"#);
    let taken = async {
        loop {
            match producer.begin(message.clone()).await {
                Ok(prepared) => return prepared,
                Err(_) => tokio::time::sleep(TRY_EVERY).await,
            }
        }
    };
    tokio::time::timeout(DEADLINE, taken).await.expect("the broker accepts a half message")
}

async fn pay(tx: &mut MySqlTransaction<'_>) {
    sqlx::query("INSERT INTO purchase_order (id, status) VALUES (1, 'PAID')")
        .execute(&mut **tx)
        .await
        .unwrap();
}

async fn count_markers(deployment: &Deployment, key: &TransactionKey, condition: &str) -> i64 {
    let count = "SELECT COUNT(*) FROM consign_transaction WHERE transaction_key";
    deployment.number(&format!("{count} = '{key}' AND {condition}")).await
}

/// Waits until the marker is COMMITTED and its message has been found in the topic.
async fn eventually_confirmed(deployment: &Deployment, key: &TransactionKey) {
    // A failed lookup is retried after a minute or more. Bring forward retries due within the deadline.
    let soon = format!("UTC_TIMESTAMP(6) + INTERVAL {} SECOND", FIRST_LOOKUP.as_secs());
    let hasten = format!(
        "UPDATE consign_transaction SET due_at = {soon} WHERE transaction_key = '{key}' AND attempts > 0
         AND due_at BETWEEN {soon} AND UTC_TIMESTAMP(6) + INTERVAL {} SECOND",
        DEADLINE.as_secs()
    );
    let confirmed = async || {
        deployment.run(&hasten).await;
        count_markers(deployment, key, "state = 'COMMITTED' AND evidence = 'STORED'").await == 1
    };
    deployment.eventually(DEADLINE, "the message of a committed transaction is found", confirmed).await;
    assert!(deployment.count_copies(&topic(&deployment.name), key.as_str()).await > 0);
}

async fn drain_answering_relay(mut relay: Child) {
    relay.drain(DEADLINE).await;
    assert!(relay.log().contains("stopped answering transaction checks"), "{}", relay.log());
}

/// The points at which a producer is killed.
const WINDOWS: [&str; 2] =
    ["half message sent, local transaction open", "local transaction committed, broker not notified"];

/// Kills a producer between the half message and the COMMIT, and between the COMMIT and the end-transaction
/// request. The producer is a child process that runs this same test, with the kill point in
/// `CONSIGN_TEST_WINDOW`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_killed_producers_message_is_delivered_only_if_it_committed() {
    if let Ok(window) = std::env::var("CONSIGN_TEST_WINDOW") {
        return run_until_killed(&window).await;
    }
    let deployment = deploy_for_check_backs().await;
    // Either relay may receive a check-back, and both may receive one for the same transaction.
    let [relay, other] = in_parallel!(start_answering_relay(&deployment), start_answering_relay(&deployment));

    let abandoned = kill_producer_at(0, &deployment, [&relay, &other]).await;
    let fenced = async || count_markers(&deployment, &abandoned, "state = 'ROLLED_BACK'").await == 1;
    deployment.eventually(DEADLINE, "the transaction that never committed is fenced", fenced).await;
    let committed = kill_producer_at(1, &deployment, [&relay, &other]).await;

    eventually_confirmed(&deployment, &committed).await;
    assert_eq!(deployment.count_copies(&topic(&deployment.name), abandoned.as_str()).await, 0);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM purchase_order").await, 1, "one order was committed");
    drop(other);
    drain_answering_relay(relay).await;
}

/// Kills a producer at this point and returns its key. The relays are frozen so that they cannot fence it.
async fn kill_producer_at(window: usize, deployment: &Deployment, relays: [&Child; 2]) -> TransactionKey {
    let file = deployment.folder.path().join(format!("key-{window}"));
    relays.into_iter().for_each(Child::freeze);
    let mut doomed = Command::new(std::env::current_exe().unwrap())
        .args([
            "--ignored",
            "--exact",
            "rocketmq::transactions::a_killed_producers_message_is_delivered_only_if_it_committed",
        ])
        .env("CONSIGN_TEST_WINDOW", WINDOWS[window])
        .env("CONSIGN_TEST_STORE", deployment.store_url())
        .env("CONSIGN_TEST_TOPIC", topic(&deployment.name))
        .env("CONSIGN_TEST_KEY_FILE", &file)
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let key = async || file.exists();
    deployment.eventually(DEADLINE, "the producer has reached its kill point", key).await;
    relays.into_iter().for_each(Child::resume);
    doomed.kill().unwrap();
    doomed.wait().unwrap();
    TransactionKey::new(std::fs::read_to_string(&file).unwrap()).unwrap()
}

/// Runs a producer up to the kill point, writes its transaction key to a file, and waits to be killed.
async fn run_until_killed(window: &str) {
    let variable = |name: &str| std::env::var(name).unwrap();
    let url = variable("CONSIGN_TEST_STORE");
    let producer = producer(&url, MessageCopy::UntilConfirmed).await;
    let pool = sqlx::MySqlPool::connect(&url).await.unwrap();
    let prepared = begin_transaction(&producer, &variable("CONSIGN_TEST_TOPIC")).await;
    let key = prepared.key().to_string();
    let mut tx = pool.begin().await.unwrap();
    pay(&mut tx).await;
    let marked = prepared.mark(&mut tx).await.unwrap();
    let _open = if window == WINDOWS[0] {
        Some(tx)
    } else {
        tx.commit().await.unwrap();
        None
    };
    let file = PathBuf::from(variable("CONSIGN_TEST_KEY_FILE"));
    write_whole(&file, &key);
    std::future::pending::<()>().await;
    drop(marked);
}

/// Writes a file atomically.
fn write_whole(file: &Path, text: &str) {
    let draft = file.with_extension("draft");
    std::fs::write(&draft, text).unwrap();
    std::fs::rename(&draft, file).unwrap();
}

/// The check-back arrives after the open local transaction has exceeded its time limit.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_local_transaction_that_a_check_back_has_fenced_cannot_commit() {
    let deployment = deploy_for_check_backs().await;
    let relay = start_answering_relay(&deployment).await;
    let producer = producer(&deployment.store_url(), MessageCopy::UntilConfirmed).await;

    let prepared = begin_transaction(&producer, &topic(&deployment.name)).await;
    let key = prepared.key().clone();
    let mut tx = deployment.mysql_pool().begin().await.unwrap();
    pay(&mut tx).await;
    let fenced = async || count_markers(&deployment, &key, "state = 'ROLLED_BACK'").await == 1;
    deployment.eventually(DEADLINE, "the check-back fences the transaction", fenced).await;
    let refused = prepared.mark(&mut tx).await.err();
    tx.rollback().await.unwrap();

    assert!(matches!(&refused, Some(MarkError::Fenced { key: fenced }) if *fenced == key), "{refused:?}");
    assert_eq!(deployment.number("SELECT COUNT(*) FROM purchase_order").await, 0);
    assert_eq!(deployment.count_copies(&topic(&deployment.name), key.as_str()).await, 0);
    drain_answering_relay(relay).await;
}

/// The check-back must wait for the commit or rollback of the transaction that wrote the marker.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_check_back_decides_nothing_while_an_open_transaction_holds_its_marker() {
    let deployment = deploy_for_check_backs().await;
    let relay = start_frozen_relay(&deployment).await;
    let producer = producer(&deployment.store_url(), MessageCopy::UntilConfirmed).await;

    let prepared = begin_transaction(&producer, &topic(&deployment.name)).await;
    let mut tx = deployment.mysql_pool().begin().await.unwrap();
    pay(&mut tx).await;
    let marked = prepared.mark(&mut tx).await.unwrap();
    relay.resume();
    let waits = format!(
        "SELECT COUNT(*) FROM performance_schema.data_locks
         WHERE lock_status = 'WAITING' AND object_schema = '{}' AND object_name = 'consign_transaction'",
        deployment.name
    );
    deployment.until_at_least(DEADLINE, &waits, 1).await;
    assert_eq!(deployment.count_copies(&topic(&deployment.name), marked.key().as_str()).await, 0);
    let sent = marked.commit(tx).await.unwrap();

    eventually_confirmed(&deployment, &sent.key).await;
    assert_eq!(deployment.number("SELECT COUNT(*) FROM purchase_order").await, 1);
    drain_answering_relay(relay).await;
}

/// apache/rocketmq#9431. Only the proxy that accepted a half message can end it. If that proxy is gone, the
/// broker sends a check-back through another proxy.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_commit_whose_proxy_is_gone_arrives_through_another() {
    let deployment = deploy_for_check_backs().await;
    let relay = start_frozen_relay(&deployment).await;
    let (proxy, through) = proxied(&environment("CONSIGN_TEST_ROCKETMQ_URL")).await;
    let producer = producer_at(&through, &deployment.store_url(), MessageCopy::UntilConfirmed).await;

    let prepared = begin_transaction(&producer, &topic(&deployment.name)).await;
    proxy.refuse();
    proxy.cut(Cut::Reset);
    let mut tx = deployment.mysql_pool().begin().await.unwrap();
    pay(&mut tx).await;
    let marked = prepared.mark(&mut tx).await.unwrap();
    relay.resume();
    let sent = marked.commit(tx).await.unwrap();

    assert!(sent.told.is_err(), "the end-transaction request must fail");
    assert!(proxy.connections() > 0, "the half message went through the proxy");
    eventually_confirmed(&deployment, &sent.key).await;
    assert_eq!(deployment.number("SELECT COUNT(*) FROM purchase_order").await, 1);
    drain_answering_relay(relay).await;
}

/// No checker runs until the broker discards the half message. The marker holds only a digest, so the message
/// must be recovered from the broker's topic of discarded half messages.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_committed_message_that_the_broker_discarded_is_resent() {
    let deployment = deploy_for_check_backs().await;
    let producer = producer(&deployment.store_url(), MessageCopy::Digest).await;

    let prepared = begin_transaction(&producer, &topic(&deployment.name)).await;
    let key = prepared.key().clone();
    let mut tx = deployment.mysql_pool().begin().await.unwrap();
    let marked = prepared.mark(&mut tx).await.unwrap();
    tx.commit().await.unwrap();
    drop(marked);
    let given_up = async || deployment.count_copies(DISCARDED_TOPIC, key.as_str()).await > 0;
    deployment.eventually(DEADLINE, "the broker discards the half message", given_up).await;
    assert_eq!(deployment.count_copies(&topic(&deployment.name), key.as_str()).await, 0);
    deployment.run("UPDATE consign_transaction SET created_at = created_at - INTERVAL 1 HOUR").await;
    assert!(doctor(&deployment).contains("[transactions-late]"), "{}", doctor(&deployment));

    let relay = Child::start("relay", &deployment.config, &[]);
    eventually_confirmed(&deployment, &key).await;
    assert!(relay.log().contains("was missing at the broker and has been resent"), "{}", relay.log());
    assert!(!doctor(&deployment).contains("transactions-late"), "{}", doctor(&deployment));
    drain_answering_relay(relay).await;
}

fn doctor(deployment: &Deployment) -> String {
    run_command(&["doctor"], &deployment.config).stdout
}

/// The test runs the SQL statement from the guide that the finding links to.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn transaction_findings_disappear_after_their_fix() {
    const PAGE: &str = include_str!("../../../../../docs/guides/rocketmq-transactions.md");
    let (_, rest) =
        PAGE.split_once("-- The consumers have applied the message.\n").expect("the page says what to do");
    let (decide, _) = rest.split_once("```").expect("the statement ends");
    let deployment = deploy_for_check_backs().await;
    deployment.run("DROP TABLE consign_transaction").await;
    assert!(doctor(&deployment).contains("[transactions-unreadable]"), "{}", doctor(&deployment));

    run_command(&["migrate"], &deployment.config).assert_success();

    assert!(!doctor(&deployment).contains("transactions-unreadable"), "{}", doctor(&deployment));
    let old = "INSERT INTO consign_transaction (transaction_key, state, topic, attempts, created_at, due_at)
               VALUES ('t-1', 'COMMITTED', 'orders', 1, UTC_TIMESTAMP(6) - INTERVAL 40 HOUR, UTC_TIMESTAMP(6))";
    deployment.run(old).await;
    assert!(doctor(&deployment).contains("[transactions-unconfirmed]"), "{}", doctor(&deployment));

    deployment.run(&decide.replace('…', "t-1")).await;

    assert!(!doctor(&deployment).contains("transactions-unconfirmed"), "{}", doctor(&deployment));
}

/// A resent half message, a repeated check-back answer or a repair can store a message twice under one id.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_duplicate_transaction_message_is_applied_once() {
    let deployment = deploy_for_check_backs_with(|table| {
        let topic = section_mut(table, "transaction")["topics"][0].clone();
        section_mut(section_mut(table, "destination"), "points")["group"][0]
            .as_table_mut()
            .unwrap()
            .insert("topic".into(), topic);
    })
    .await;
    let relay = start_frozen_relay(&deployment).await;
    let url = deployment.store_url();
    let topic = topic(&deployment.name);
    let producer = producer(&url, MessageCopy::UntilConfirmed).await;
    drop(begin_transaction(&producer, &topic).await);
    let paid = r#"{"orderId":1,"userId":7,"amount":100}"#;
    let message = TransactionMessage::new(topic.as_str(), "OrderPaid", paid);

    let prepared = producer.begin(message.clone()).await.unwrap();
    let mut tx = deployment.mysql_pool().begin().await.unwrap();
    pay(&mut tx).await;
    let sent = prepared.mark(&mut tx).await.unwrap().commit(tx).await.unwrap();
    relay.resume();
    let markers = markers(&url, MessageCopy::UntilConfirmed).await;
    let connect = environment("CONSIGN_TEST_ROCKETMQ_URL").parse().unwrap();
    let halves = RocketMqHalves::start(&connect, [], None).await.unwrap();
    let again = HalfMessage {
        key: sent.key.clone(),
        store: markers.name().clone(),
        begun_at_micros: markers.now().await.unwrap(),
        message,
    };
    // Do not end this half message. The check-back commits it because of the marker.
    drop(halves.send_half(&again).await.unwrap());
    let twice = async || deployment.count_copies(&topic, sent.key.as_str()).await == 2;
    deployment.eventually(DEADLINE, "the topic has the message twice", twice).await;

    let mut consumers = Child::start("consume", &deployment.config, &[]);
    let group = format!("{}-points-award", deployment.name);
    let consumed = async || deployment.group_lag(&group, &topic).await == 0;
    deployment.eventually(DEADLINE, "both messages are consumed", consumed).await;
    consumers.drain(DEADLINE).await;

    assert_eq!(deployment.number("SELECT points FROM points_account WHERE user_id = 7").await, 100);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
    drain_answering_relay(relay).await;
}

/// The committed message must still be delivered afterwards.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn check_backs_are_not_answered_during_a_database_outage() {
    let deployment = deploy_for_check_backs().await;
    let topic = topic(&deployment.name);
    let url = deployment.store_url();
    let (proxy, through) = proxied(&url).await;
    let connect = environment("CONSIGN_TEST_ROCKETMQ_URL").parse().unwrap();
    let halves = Arc::new(RocketMqHalves::start(&connect, [topic.clone()], None).await.unwrap());
    let spans = Spans::default();
    let service = TransactionService {
        markers: markers(&through, MessageCopy::UntilConfirmed).await,
        broker: Arc::clone(&halves),
        ledger: Some(RocketMqLedger::new(deployment.rocketmq_admin())),
        settings: ServiceSettings {
            spans: Spans::new(LONGEST, spans.horizon(), spans.keep(), spans.keep_unconfirmed()).unwrap(),
            repair_every: Duration::from_secs(1),
            ..ServiceSettings::default()
        },
    };
    let (trigger, asked) = shutdown();
    let running = tokio::spawn(service.run(asked));
    let producer = producer(&url, MessageCopy::UntilConfirmed).await;
    // A check-back for an uncommitted probe transaction shows that the broker has discovered the checker.
    let probe = begin_transaction(&producer, &topic).await;
    let probe_key = probe.key().clone();
    drop(probe);
    let asked = async || count_markers(&deployment, &probe_key, "state = 'ROLLED_BACK'").await == 1;
    deployment.eventually(DEADLINE, "the checker receives a check-back", asked).await;
    proxy.refuse();
    proxy.cut(Cut::Reset);

    let prepared = begin_transaction(&producer, &topic).await;
    let mut tx = deployment.mysql_pool().begin().await.unwrap();
    let committed = prepared.mark(&mut tx).await.unwrap();
    tx.commit().await.unwrap();
    let abandoned = begin_transaction(&producer, &topic).await;
    let committed_key = committed.key().clone();
    let abandoned_key = abandoned.key().clone();
    drop((committed, abandoned));
    for key in [&committed_key, &abandoned_key] {
        let given_up = async || deployment.count_copies(DISCARDED_TOPIC, key.as_str()).await > 0;
        deployment.eventually(DEADLINE, "the broker discards the half message", given_up).await;
        assert_eq!(deployment.count_copies(&topic, key.as_str()).await, 0);
    }
    assert!(proxy.refused() > 0, "the checker must have tried to reach the database");
    let rows = "SELECT COUNT(*) FROM consign_transaction";
    assert_eq!(deployment.number(rows).await, 2, "nothing else was fenced");

    proxy.heal();
    eventually_confirmed(&deployment, &committed_key).await;
    assert_eq!(deployment.count_copies(&topic, abandoned_key.as_str()).await, 0);
    trigger.request();
    let totals = running.await.unwrap();
    assert!(totals.unknowns >= 2, "{totals:?}");
    assert!(totals.sent_again >= 1, "{totals:?}");
    assert_eq!(totals.lost, 0, "{totals:?}");
    assert_eq!(
        count_markers(&deployment, &abandoned_key, "TRUE").await,
        0,
        "the abandoned transaction must have no marker"
    );
    halves.close().await;
}
