//! What operators see while an event or message holds back the later ones of its aggregate.

use std::num::NonZeroU16;

use consign_amqp::ConsumeOptions;
use serde_json::Value;

use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, lists_problem, run_command, run_json, set_up, until_listed};
use crate::harness::config::base_config;
use crate::harness::rabbitmq::connect;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::source_relays;
use crate::web::Client;

pub(super) const CHANGES: &str = "SELECT changes FROM account WHERE id = 7";
pub(super) const DEAD: &str = "SELECT COUNT(*) FROM consign_dead_delivery WHERE resolved_at IS NULL";
pub(super) const ROUTE: &str = "[[route]]\nevent_type = '*'\ndestination = 'main'\n";

/// Returns a consumer that has the name of its event type, and fails for an account that does not exist.
fn consumer(name: &str, queue: &str) -> String {
    format!(
        "[[consumer]]\nname = '{name}'\nsource = 'main'\nqueue = '{queue}'\nevents = ['{name}']\nkey = '{{event_id}}'\n\
         attempts_max = 2\nretry_delay_seconds = 0\nbind.id = {{ pointer = '/id', type = 'integer' }}\n\
         [[consumer.statement]]\nsql = 'UPDATE account SET changes = changes + 1 WHERE id = :id'\nexpect_rows = 1\n"
    )
}

/// Leaves the failing message `first` of the consumer `Opened`, and two of the consumer `Closed` behind it.
pub(super) async fn deploy_with_followers() -> (Deployment, Child) {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deployment.write_config(&format!(
        "[store]\nurl = '{}'\n[destination.main]\ntype = 'embedded'\npath = 'queue.db'\n\
         queue = [{{ name = 'q', bindings = ['*'] }}]\n{ROUTE}{}{}",
        deployment.store_url(),
        consumer("Opened", "q"),
        consumer("Closed", "q")
    ));
    deployment
        .run("CREATE TABLE account (id INT PRIMARY KEY, changes INT NOT NULL); INSERT INTO account VALUES (7, 0), (8, 0)")
        .await;
    set_up(&deployment.config);
    deployment.insert_event("first", "Opened", r#"{"id":55}"#).await;
    for id in ["second", "third"] {
        deployment.insert_event(id, "Closed", r#"{"id":7}"#).await;
    }

    let program = Child::monitored("run", &deployment.config, &[]);
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery WHERE reason = 'BEHIND'", 2)
        .await;
    (deployment, program)
}

/// Lets other messages of its type succeed until `first` is a dead letter.
pub(super) async fn dead_letter_first(deployment: &Deployment) {
    let mut aggregate = 100_u32;
    let is_dead = async || {
        aggregate += 1;
        deployment.insert_event_of(aggregate, &format!("healthy-{aggregate}"), "Opened", r#"{"id":8}"#).await;
        deployment.number(DEAD).await == 1
    };
    deployment.eventually(WAIT_LIMIT, "the dead letter", is_dead).await;
}

fn problems(status: &Value, code: &str) -> Vec<Value> {
    let all = status["runtime_problems"].as_array().unwrap();
    all.iter().filter(|problem| problem["code"] == code).cloned().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_message_is_named_with_its_followers_once_it_has_lasted() {
    let (deployment, _program) = deploy_with_followers().await;
    let config = &deployment.config;
    deployment.run("UPDATE consign_parked_delivery SET parked_at = '2099-01-01 00:00:00.000000'").await;
    assert!(!lists_problem(config, "order-delayed"));

    deployment.run("UPDATE consign_parked_delivery SET parked_at = {long_ago}").await;

    let status = run_json(&["status"], config, 0);
    let delayed = problems(&status, "order-delayed");
    assert_eq!(delayed.len(), 1, "{status}");
    assert_eq!(delayed[0]["command"], "consign trace first");
    assert_contains(
        delayed[0]["text"].as_str().unwrap(),
        &["\"first\" is failing and holds back 2 later messages"],
    );
    assert_contains(
        delayed[0]["fix"].as_str().unwrap(),
        &["`consign skip --consumer Opened --message first "],
    );
    let parked = problems(&status, "messages-parked");
    assert!(parked.iter().all(|problem| problem["subject"]["name"] != "Closed"), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_view_names_the_dead_letter_that_blocks_a_queues_consumers_until_its_requeue() {
    const TEXT: &str =
        "dead letters block 1 aggregate: \"first\" holds back 2 later messages of aggregate \"1\"";
    const COMMAND: &str = "consign dead requeue delivery:1";
    let (deployment, program) = deploy_with_followers().await;
    let config = &deployment.config;

    dead_letter_first(&deployment).await;

    run_command(&["status"], config).unwrapped().assert_stdout(0, &["error: consumer Opened", TEXT, COMMAND]);
    run_command(&["status", "--details"], config).assert_stdout(0, &[COMMAND]);
    let row = run_json(&["status"], config, 0)["blocking_messages"][0].take();
    let facts = (row["message_id"].as_str(), row["cause"].as_str(), row["waiting"].as_u64());
    assert_eq!(facts, (Some("first"), Some("dead"), Some(2)), "{row}");
    assert_contains(doctor_finding(config, "order-blocked").unwrap()["fix"].as_str().unwrap(), &[COMMAND]);
    Client::of(&program).await.until("/", "holds back 2 later messages").await;
    program
        .until_metric("consign_order_blocked_aggregates", "consumer=\"Opened\"", |blocked| blocked == 1)
        .await;
    drain(program).await;

    let limited = deployment.copy_config("limited.toml", |text| {
        text.replace("attempts_max = 2", "attempts_max = 2\nparked_max = 1")
    });
    run_command(&["status"], &limited)
        .unwrapped()
        .assert_stdout(3, &["2 messages are parked, and parked_max is 1"]);
    run_command(&["run", "--until-idle", "--timeout", "1s"], config).assert_stdout(3, &["2 parked messages"]);

    deployment.run("INSERT INTO account VALUES (55, 0)").await;
    run_command(&["dead", "requeue", "delivery:1"], config).assert_success();
    run_command(&["run", "--until-idle", "--timeout", "55s"], config).assert_success();
    assert_eq!(deployment.number(CHANGES).await, 2);
    assert!(!lists_problem(config, "order-blocked"));
}

/// The UPDATE stands for a discard by version 0.2.0, which leaves the parked row.
#[tokio::test(flavor = "multi_thread")]
async fn a_dead_message_whose_dead_letter_is_resolved_is_reported_with_its_skip() {
    const COMMAND: &str = "consign skip --consumer Opened --message first --reason TEXT";
    let (deployment, _program) = deploy_with_followers().await;
    dead_letter_first(&deployment).await;

    deployment.run("UPDATE consign_dead_delivery SET resolved_at = {now}, resolution = 'discarded'").await;

    assert_eq!(until_listed(&deployment.config, "order-blocked").await["command"], COMMAND);
    let arguments: Vec<&str> = COMMAND.split(' ').skip(1).collect();
    run_command(&arguments, &deployment.config).assert_success();
    deployment.until(WAIT_LIMIT, CHANGES, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unbound_row_of_a_source_table_is_named_with_the_command_that_ends_the_wait() {
    let deployment = source_relays::deploy(Database::Sqlite).await;
    let config = &deployment.config;
    deployment.write_config(&format!(
        "{}[destination.main]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{{ name = 'q', bindings = ['Bound'] }}]\n\
         {ROUTE}[[outbox]]\nid_prefix = 'e-'\ntable = 'retry'\n\
         [outbox.source]\ntable = 'outbox'\npending.sent_at = 'NULL'\nsent.sent_at = 'NOW'\n\
         columns = {{ event_id = 'id', event_type = 'type', aggregate_id = 'service', sequence = 'id' }}\n",
        base_config(&deployment.store_url())
    ));
    set_up(config);
    deployment
        .run("INSERT INTO outbox (id, service, type, payload) VALUES (1, 'a', 'Late', '{}'), (2, 'a', 'Late', '{}')")
        .await;
    let _relay = Child::start("relay", config, &[]);

    let problem = until_listed(config, "source-rows-waiting").await;

    assert_eq!(problem["command"], "consign trace e-1");
    assert_contains(problem["fix"].as_str().unwrap(), &["`bindings`", "`consign topology apply`"]);
    deployment.replace_in_config("'Bound'", "'Bound', 'Late'");
    run_command(&["topology", "apply"], config).assert_success();
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox WHERE sent_at IS NULL", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_second_reader_is_reported_unless_the_queue_has_a_single_active_consumer_or_no_order() {
    let deployment = Deployment::on_sqlite(Broker::RabbitMq4);
    let config = &deployment.config;
    let [old, new] = ["points", "sms"].map(|suffix| deployment.queue_name(suffix));
    let queue = |name: &str| format!("[[destination.main.queue]]\nname = '{name}'\nbindings = ['#']\n");
    deployment.write_config(&format!(
        "[store]\nurl = '{}'\n{ROUTE}[destination.main]\ntype = 'rabbitmq'\nurl = '{}'\n\
         exchange = {{ name = '{}', type = 'topic' }}\n{}",
        deployment.store_url(),
        Broker::RabbitMq4.url(),
        deployment.name,
        queue(&old)
    ));
    // A queue gets a single active consumer only if the config has a consumer for it when it is created.
    set_up(config);
    deployment.append_config(&[queue(&new), consumer("Opened", &old), consumer("Closed", &new)].concat());
    set_up(config);

    let connection = connect(Broker::RabbitMq4).await;
    let mut readers = Vec::new();
    for name in [&new, &new, &old, &old] {
        readers.push(connection.open_consumer(name, ConsumeOptions::new(NonZeroU16::MIN)).await.unwrap());
    }

    until_listed(config, "order-lost").await;
    let lost = problems(&run_json(&["status"], config, 0), "order-lost");
    assert!(matches!(&lost[..], [only] if only["subject"]["name"] == "Opened"), "{lost:?}");
    deployment.replace_in_config(&queue(&old), &format!("{}single_active_consumer = false\n", queue(&old)));
    assert!(!lists_problem(config, "order-lost"));
    drop(readers);
}
