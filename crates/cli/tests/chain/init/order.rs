//! With the config of `init --yes`, consumers apply the events of each aggregate in order.

use consign_config::{Config, Environment};
use consign_core::relay::Order;
use consign_testkit::servers::closed_port;

use crate::harness::command::{CommandOutput, run_command, set_up};
use crate::harness::events::numbers_table;
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};

const EVENTS: u32 = 300;
const AGGREGATES: u32 = 5;

/// Small batches let the relay crash within the backlog. The test itself ends its leases.
const RELAY: [(&str, &str); 3] = [
    ("CONSIGN__RELAY__PARTITION_LEASE_SECONDS", "600"),
    ("CONSIGN__RELAY__BATCH_ROWS", "20"),
    ("CONSIGN__RELAY__HELD_ROWS", "40"),
];

const CONSUMER: &str = r#"
[[consumer]]
name = "steps"
source = "main"
key = "step:{n}"
compare = []
bind.n = { pointer = "/n", type = "integer" }
statement = [{ sql = "INSERT INTO applied (n) VALUES (:n)" }]
"#;

/// Runs `init --yes`, and adds a consumer. `source` is the rest of the consumer's config.
async fn init(deployment: &Deployment, source: &str) {
    let store = deployment.store_url();
    let broker = deployment.broker.url();
    let init = ["init", "--database", &store, "--broker", &broker, "--name", &deployment.name, "--yes"];
    run_command(&init, &deployment.config)
        .assert_stdout(0, &["are published in order", "An event that fails holds back"]);
    deployment.append_config(&format!("{CONSUMER}{source}\n"));
    deployment.run("CREATE TABLE applied (id SERIAL, n BIGINT NOT NULL)").await;
    set_up(&deployment.config);
}

/// Inserts all events with one statement, so that they have the same time. Their ids fall, and some payloads are large.
async fn insert_backlog(deployment: &Deployment) {
    let numbers = numbers_table(EVENTS);
    let insert = format!(
        "{numbers} INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
         SELECT CONCAT('e-', 9999 - n), CONCAT('order-', n % {AGGREGATES}), 'Step',
             JSON_OBJECT('n', n, 'padding', REPEAT('x', CASE WHEN n % 13 = 0 THEN 5000 ELSE 0 END))
         FROM numbers ORDER BY n"
    );
    deployment.run(&insert).await;
}

async fn assert_order_survives_a_crash(deployment: &Deployment) {
    insert_backlog(deployment).await;
    let _consumers = [(); 2].map(|()| Child::start("consume", &deployment.config, &[]));
    let crashing =
        [RELAY.as_slice(), &[("CONSIGN_FAILPOINTS", "settle.after_update_before_commit=abort@4")]].concat();
    let mut relay = Child::start("relay", &deployment.config, &crashing);
    assert_eq!(relay.wait(2 * WAIT_LIMIT).await.code(), None, "the relay must abort:\n{}", relay.log());
    assert!(deployment.count_status("NEW").await > 0);

    deployment.run("UPDATE consign_partition SET lease_until = {now}").await;
    deployment.run("DELETE FROM consign_relay").await;
    deployment.run("UPDATE outbox_event SET locked_until = {now} WHERE status = 'SENDING'").await;
    let _successor = Child::start("relay", &deployment.config, &RELAY);

    deployment.until(3 * WAIT_LIMIT, "SELECT COUNT(*) FROM applied", EVENTS).await;
    let applied_by = |column: &str| format!("SELECT n FROM applied ORDER BY n % {AGGREGATES}, {column}");
    assert_eq!(deployment.lines(&applied_by("id")).await, deployment.lines(&applied_by("n")).await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_backlog_from_mysql_to_rabbitmq_is_applied_in_order_although_the_relay_crashes() {
    let deployment = Deployment::new(Database::MySql, Broker::RabbitMq4).await;
    let name = &deployment.name;
    init(&deployment, &format!("queue = {name:?}")).await;

    assert_order_survives_a_crash(&deployment).await;

    RabbitMqClient::open(deployment.broker).await.delete(std::slice::from_ref(name), &[]).await;
}

#[cfg(feature = "kafka")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_backlog_from_postgres_to_kafka_is_applied_in_order_although_the_relay_crashes() {
    let deployment = Deployment::new(Database::Postgres, Broker::Kafka).await;
    let name = &deployment.name;
    let group = format!("group = {name:?}\n[[destination.main.group]]\nname = {name:?}\ntopic = {name:?}");
    init(&deployment, &group).await;

    assert_order_survives_a_crash(&deployment).await;
}

fn is_ordered(deployment: &Deployment) -> bool {
    Config::load(&deployment.config, &Environment::default()).unwrap().relay.settings.order
        != Order::Pipelined
}

fn init_pushes(deployment: &Deployment, flags: &[&str]) -> CommandOutput {
    let store = deployment.store_url();
    let endpoint = format!("http://127.0.0.1:{}/events", closed_port());
    let usual = ["init", "--database", &store, "--push-to", &endpoint, "--yes", "--force"];
    run_command(&[&usual, flags].concat(), &deployment.config)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_note_for_a_webhook_says_whether_a_dead_call_is_overtaken() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let store = deployment.store_url();
    let webhook = format!("http://127.0.0.1:{}/events", closed_port());
    let usual = ["init", "--database", &store, "--broker", &webhook, "--yes", "--force"];

    for (flags, note) in
        [(&[][..], "they overtake a dead one"), (&["--ordered", "yes"], "a dead letter does so")]
    {
        run_command(&[&usual, flags].concat(), &deployment.config).unwrapped().assert_stdout(0, &[note]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pushes_keep_the_order_of_a_pollers_table_with_a_key_and_a_sequence() {
    const KEY: &str = "--column=aggregate_id=order_no";
    const HELD_BACK: &str = "holds back the later events of its key, and a dead letter does so";
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let table = "CREATE TABLE outbox (sequence INTEGER PRIMARY KEY, event_id TEXT NOT NULL UNIQUE, order_no TEXT, \
                 type TEXT, payload TEXT, sent_at TEXT)";
    deployment.run(table).await;

    for (flags, note) in [
        (&[KEY][..], HELD_BACK),
        (&[KEY, "--add-columns"], HELD_BACK),
        (&[KEY, "--ordered=no"], "can overtake each other"),
        (&[], "can overtake each other"),
        (&["--add-columns"], HELD_BACK),
    ] {
        init_pushes(&deployment, flags).assert_stdout(0, &[note]);
        assert_eq!(is_ordered(&deployment), note == HELD_BACK, "{flags:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pushes_from_consigns_own_table_are_ordered_unless_the_user_declines() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);

    init_pushes(&deployment, &[]).assert_stdout(0, &["are published in order", "holds back"]);
    assert!(is_ordered(&deployment) && !deployment.read_config().contains("[relay]"));

    init_pushes(&deployment, &["--ordered=no"]).assert_success();
    assert_contains(&deployment.read_config(), &["mode = \"competing\"\nsweep_delay_seconds = 0"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_table_that_cannot_get_the_order_index_gets_ordered_mode() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    deployment.run("CREATE TABLE outbox (id SERIAL PRIMARY KEY, type TEXT, payload TEXT)").await;
    let store = deployment.store_url();
    let init = ["init", "--database", &store, "--broker", "embedded:q.db", "--add-columns", "--yes"];

    run_command(&init, &deployment.config).assert_stdout(0, &["not exact", "holds back"]);

    set_up(&deployment.config);
    assert!(is_ordered(&deployment));
    run_command(&["run", "--until-idle"], &deployment.config).assert_success();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advised_flags_give_an_existing_table_ordered_pushes() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let table =
        "CREATE TABLE outbox (id INTEGER PRIMARY KEY, order_no TEXT, type TEXT, payload TEXT, sent_at TEXT)";
    deployment.run(table).await;
    let init = |flags: &[&str]| init_pushes(&deployment, flags);

    init(&["--ordered=no"])
        .assert_stdout(0, &["--ordered yes --column aggregate_id=NAME, which sets mode = \"ordered\""]);
    assert!(!is_ordered(&deployment));
    init(&["--ordered=yes"]).assert_rejected(2, &["--column aggregate_id=NAME"]);
    init(&["--ordered=yes", "--column=aggregate_id=order_no"])
        .assert_stdout(0, &["holds back the later events"]);
    assert!(is_ordered(&deployment));
    init(&["--ordered=yes", "--column=aggregate_id=order_no", "--add-columns"])
        .assert_stdout(0, &["not exact"]);
    assert!(is_ordered(&deployment));
}
