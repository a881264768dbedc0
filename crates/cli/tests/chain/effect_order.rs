//! Under the defaults, an aggregate's events take effect in their order: at consumers, handlers and webhooks.

use std::fmt::Write as _;

use crate::harness::command::{doctor_finding, run_command, set_up};
use crate::harness::events::numbers_table;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};
use crate::operations::on_each_database;
use crate::operations::pushes::Handler;

/// Each step appends its digit to the trail. The step 9 fails until `highest` is raised.
const TABLE: &str = "CREATE TABLE account (id INT PRIMARY KEY, trail BIGINT NOT NULL, highest INT NOT NULL, CHECK (trail % 10 <= highest))";
const EMBEDDED: &str = "type = 'embedded'\npath = 'queue.db'\nqueue = [{ name = 'q', bindings = ['*'] }]";
const DEAD: &str = "SELECT COUNT(*) FROM consign_dead_delivery WHERE resolved_at IS NULL";
const WAITING: &str = "SELECT COUNT(*) FROM consign_parked_delivery WHERE reason = 'BEHIND'";

fn broker_config(deployment: &Deployment, broker: &str) -> String {
    format!(
        "[store]\nurl = '{}'\n[destination.main]\n{broker}\n[[route]]\nevent_type = '*'\ndestination = 'main'\n",
        deployment.store_url()
    )
}

/// Adds a SQL consumer of `queue` for each of the types `Odd` and `Even`, and 100 accounts.
async fn add_consumers(deployment: &Deployment, queue: &str) {
    let mut text = String::new();
    for event_type in ["Odd", "Even"] {
        let _ = write!(
            text,
            "[[consumer]]\nname = '{event_type}'\nsource = 'main'\nqueue = '{queue}'\nevents = ['{event_type}']\n\
             attempts_max = 2\nretry_delay_seconds = 0\nkey = '{{event_id}}'\n\
             bind.id = {{ pointer = '/id', type = 'integer' }}\nbind.step = {{ pointer = '/step', type = 'integer' }}\n\
             [[consumer.statement]]\nsql = 'UPDATE account SET trail = trail * 10 + :step WHERE id = :id'\n"
        );
    }
    deployment.append_config(&text);
    deployment
        .run(&format!("{TABLE}; {} INSERT INTO account SELECT n, 0, 8 FROM numbers", numbers_table(100)))
        .await;
}

fn type_of(step: u32) -> &'static str {
    if step % 2 == 1 { "Odd" } else { "Even" }
}

async fn write_step(deployment: &Deployment, account: u32, step: u32) {
    let payload = format!(r#"{{"id":{account},"step":{step}}}"#);
    deployment.insert_event_of(account, &format!("{account}-{step}"), type_of(step), &payload).await;
}

async fn until_trail(deployment: &Deployment, account: u32, trail: u32) {
    deployment.until(WAIT_LIMIT, &format!("SELECT trail FROM account WHERE id = {account}"), trail).await;
}

/// Writes these steps for the first 100 accounts, account by account.
async fn write_steps_of_all(deployment: &Deployment, steps: std::ops::RangeInclusive<u32>) {
    let row = |account, step| {
        format!(
            r#"('{account}-{step}', '{account}', '{}', '{{"id":{account},"step":{step}}}')"#,
            type_of(step)
        )
    };
    let rows: Vec<String> =
        (1..=100).flat_map(|account| steps.clone().map(move |step| row(account, step))).collect();
    deployment
        .run(&format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload) VALUES {}",
            rows.join(", ")
        ))
        .await;
}

async fn assert_all_trails(deployment: &Deployment, steps: u32, trail: &str) {
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 100 * steps).await;
    assert_eq!(deployment.lines("SELECT DISTINCT trail FROM account").await, [trail]);
}

async fn with_consumers(database: Database) -> Deployment {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deployment.write_config(&broker_config(&deployment, EMBEDDED));
    add_consumers(&deployment, "q").await;
    set_up(&deployment.config);
    deployment
}

async fn the_consumers_of_a_queue_keep_one_order(database: Database) {
    let deployment = with_consumers(database).await;
    write_steps_of_all(&deployment, 1..=6).await;

    let _program = Child::start("run", &deployment.config, &[]);

    assert_all_trails(&deployment, 6, "123456").await;
}

/// The first message of account 1 fails, and those of the accounts 2 and 3 are invalid.
async fn a_dead_letter_holds_back_its_aggregate_until_an_operator_ends_the_wait(database: Database) {
    let deployment = with_consumers(database).await;
    let config = &deployment.config;
    write_step(&deployment, 1, 9).await;
    for account in [2, 3] {
        deployment.insert_event_of(account, &format!("invalid-{account}"), "Odd", "{}").await;
    }
    for account in 1..=3 {
        write_step(&deployment, account, 2).await;
        write_step(&deployment, account, 3).await;
    }
    let _program = Child::start("run", config, &[]);
    let mut healthy = 4..=100;
    let are_dead = async || {
        let account = healthy.next().expect("a success of the type makes the dead letters");
        write_step(&deployment, account, 1).await;
        until_trail(&deployment, account, 1).await;
        deployment.number(DEAD).await == 3
    };
    deployment.eventually(WAIT_LIMIT, "three dead letters", are_dead).await;
    write_step(&deployment, 1, 4).await;
    deployment.until(WAIT_LIMIT, WAITING, 7).await;
    assert_eq!(deployment.number("SELECT COUNT(*) FROM account WHERE id <= 3 AND trail > 0").await, 0);

    let letter = async |id: &str| {
        let select = format!("SELECT id FROM consign_dead_delivery WHERE message_id = '{id}'");
        format!("delivery:{}", deployment.number(&select).await)
    };
    deployment.run("UPDATE account SET highest = 9").await;
    run_command(&["dead", "requeue", &letter("1-9").await], config).assert_success();
    run_command(&["dead", "discard", &letter("invalid-2").await], config).assert_success();
    run_command(&["skip", "--consumer", "Odd", "--message", "invalid-3", "--reason", "bad"], config)
        .assert_success();

    for (account, trail) in [(1, 9234), (2, 23), (3, 23)] {
        until_trail(&deployment, account, trail).await;
    }
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery", 0).await;
    assert_eq!(deployment.number(DEAD).await, 1, "a skipped message stays a dead letter");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ"]
async fn one_process_reads_a_queue_without_a_single_active_consumer_and_a_standby_keeps_the_order() {
    let deployment = Deployment::new(Database::Postgres, Broker::RabbitMq4).await;
    let name = &deployment.name;
    let broker = format!(
        "type = 'rabbitmq'\nurl = '{}'\nexchange = {{ name = '{name}', type = 'topic' }}\n\
         queue = [{{ name = '{name}', bindings = ['#'], delivery_limit = -1 }}]",
        Broker::RabbitMq4.url()
    );
    // The queue exists before its consumers join the config.
    deployment.write_config(&broker_config(&deployment, &broker));
    set_up(&deployment.config);
    add_consumers(&deployment, name).await;
    set_up(&deployment.config);
    let _relay = Child::start("relay", &deployment.config, &[]);
    let reader = Child::start("consume", &deployment.config, &[]);
    write_steps_of_all(&deployment, 1..=1).await;
    assert_all_trails(&deployment, 1, "1").await;
    let standby = Child::start("consume", &deployment.config, &[]);
    standby.until_logged(WAIT_LIMIT, "standing by, because another process reads this queue").await;

    write_steps_of_all(&deployment, 2..=5).await;
    assert_all_trails(&deployment, 5, "12345").await;
    drop(reader);
    write_steps_of_all(&deployment, 6..=8).await;

    assert_all_trails(&deployment, 8, "12345678").await;
}

fn webhook(handler: &Handler) -> String {
    format!(
        "[destination.hook]\ntype = 'http'\nurl = '{}'\nduplicates = 'harmless'\nallow_networks = ['127.0.0.1/32']\n\
         retry = {{ base_seconds = 1, cap_seconds = 1 }}\n[[route]]\nevent_type = 'Hook'\ndestination = 'hook'\n",
        handler.url
    )
}

fn delivered(handler: &Handler) -> Vec<String> {
    handler.bodies(204).into_iter().map(|body| String::from_utf8(body).unwrap()).collect()
}

async fn each_receiver_has_its_own_order_and_a_dead_call_holds_back_nothing(database: Database) {
    let [hook, handler] = [Handler::start().await, Handler::start().await];
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let consumer = format!("[[consumer]]\nname = 'app'\nevents = ['Push']\npush_to = '{}'\n", handler.url);
    deployment.write_config(&format!(
        "[store]\nurl = '{}'\n{}{consumer}",
        deployment.store_url(),
        webhook(&hook)
    ));
    set_up(&deployment.config);
    let events = [
        ("Hook", r#"["reject"]"#),
        ("Push", r#"["fail"]"#),
        ("Hook", "[1]"),
        ("Push", "[2]"),
        ("Hook", "[3]"),
    ];
    for (number, (event_type, payload)) in events.into_iter().enumerate() {
        deployment.insert_event_of(1, &format!("e-{number}"), event_type, payload).await;
    }

    let _program = Child::start("run", &deployment.config, &[]);

    deployment.until_sent(WAIT_LIMIT, 2).await;
    let statuses: Vec<u16> = hook.exchanges().iter().map(|(.., status)| *status).collect();
    assert_eq!((statuses, delivered(&hook)), (vec![422, 422, 204, 204], vec!["[1]".into(), "[3]".into()]));
    assert_eq!(delivered(&handler), [""; 0]);
    handler.fix();
    run_command(&["retry", "e-1"], &deployment.config);
    deployment.until_sent(WAIT_LIMIT, 4).await;
    assert_eq!(delivered(&handler), [r#"["fail"]"#, "[2]"]);
}

async fn webhooks_get_their_order_once_the_table_has_its_index(database: Database) {
    let hook = Handler::start().await;
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let config = &deployment.config;
    deployment.write_config(&format!(
        "relay.mode = 'competing'\n[store]\nurl = '{}'\n{}",
        deployment.store_url(),
        webhook(&hook)
    ));
    set_up(config);
    deployment.replace_in_config("relay.mode = 'competing'\n", "");
    deployment.insert_event_of(1, "failing", "Hook", r#"["fail"]"#).await;
    deployment.insert_event_of(1, "overtaking", "Hook", "[1]").await;

    let mut program = Child::start("run", config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    program.drain(WAIT_LIMIT).await;
    assert!(run_command(&["status"], config).unwrapped().mentions("its HTTP calls are made in any order"));
    assert_eq!(doctor_finding(config, "outbox-order-index").unwrap()["severity"], "warning");

    run_command(&["migrate"], config).assert_success();
    deployment.insert_event_of(1, "waiting", "Hook", "[2]").await;
    deployment.insert_event_of(2, "other", "Hook", "[3]").await;
    let _program = Child::start("run", config, &[]);
    deployment.until_sent(WAIT_LIMIT, 2).await;
    hook.fix();

    deployment.until_sent(WAIT_LIMIT, 4).await;
    assert_eq!(delivered(&hook), ["[1]", "[3]", r#"["fail"]"#, "[2]"]);
}

/// The first push of aggregate 2 has the aggregate type of data format 10.
async fn a_queued_push_waits_only_for_its_own_aggregate_type_and_for_older_pushes(database: Database) {
    let handler = Handler::start().await;
    let deployment = crate::operations::pushes::pushing(database, &handler, "ordered = true").await;
    let write = async |id: &str, kind: &str, aggregate: u32, payload: &str| {
        let columns = "event_id, aggregate_type, aggregate_id, event_type, payload";
        deployment.run(&format!("INSERT INTO outbox_event ({columns}) VALUES ('{id}', '{kind}', '{aggregate}', 'T', '{payload}')")).await;
    };
    let pushes = "SELECT COUNT(*) FROM outbox_event WHERE destination = 'billing'";
    let _program = Child::start("run", &deployment.config, &[]);
    write("user-1", "user", 1, r#"["fail"]"#).await;
    write("order-2", "order", 2, r#"["fail"]"#).await;
    deployment.until(WAIT_LIMIT, pushes, 2).await;
    deployment
        .run("UPDATE outbox_event SET aggregate_type = 'billing' WHERE aggregate_type = 'billing/order'")
        .await;

    write("order-2-again", "order", 2, "[2]").await;
    write("user-1-again", "user", 1, "[3]").await;
    deployment.until(WAIT_LIMIT, pushes, 4).await;
    write("order-1", "order", 1, "[1]").await;

    deployment.eventually(WAIT_LIMIT, "a push succeeds", async || !delivered(&handler).is_empty()).await;
    assert_eq!(delivered(&handler), ["[1]"]);
    assert_eq!(deployment.number(&format!("{pushes} AND aggregate_type = 'billing'")).await, 2);
}

on_each_database! {
    the_consumers_of_a_queue_keep_one_order
    a_dead_letter_holds_back_its_aggregate_until_an_operator_ends_the_wait
    each_receiver_has_its_own_order_and_a_dead_call_holds_back_nothing
    webhooks_get_their_order_once_the_table_has_its_index
    a_queued_push_waits_only_for_its_own_aggregate_type_and_for_older_pushes
}
