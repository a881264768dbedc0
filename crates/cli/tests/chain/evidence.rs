//! A message counts as a duplicate or as dead only on evidence. Each rule has one test, which runs on every broker.
//! `crates/consign/tests/it` has the same rules for Rust handlers.

use crate::harness::command::{
    doctor_finding, in_parallel, run_command, run_json, set_up, until_no_problem, until_problem,
};
use crate::harness::config::{COMPETING, base_config};
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::operations::pushes::Handler;

const EFFECTS: &str = "SELECT COUNT(*) FROM effect";
const DEAD: &str = "SELECT COUNT(*) FROM consign_dead_delivery";
const PARKED: &str = "SELECT COUNT(*) FROM consign_parked_delivery";
const CONFLICTS: &str = "SELECT COUNT(*) FROM consign_conflict";
const IN_ORDER: &str = "SELECT event_id FROM effect ORDER BY rowid";

const SQL_CONSUMER: &str = "key = '{event_id}'\nattempts_max = 1\n\
     statement = [{ sql = 'INSERT INTO effect (event_id) VALUES (:event_id)' }]";

/// A broker, as the TOML of its destination and of the consumer's source. NAME stands for the deployment's name.
struct Queue {
    broker: Broker,
    destination: String,
    route_key: &'static str,
    source: &'static str,
    is_fifo: bool,
}

fn embedded() -> Queue {
    let destination =
        "type = 'embedded'\npath = 'queue.db'\nqueue = [{ name = 'NAME', bindings = ['*'] }]".into();
    Queue {
        broker: Broker::Embedded,
        destination,
        route_key: "all",
        source: "queue = 'NAME'",
        is_fifo: false,
    }
}

fn rabbitmq() -> Queue {
    let destination = format!(
        "type = 'rabbitmq'\nurl = '{}'\nexchange = {{ name = 'NAME' }}\n\
         queue = [{{ name = 'NAME-audit', type = 'classic', bindings = ['#'] }}]",
        Broker::RabbitMq.url()
    );
    Queue {
        broker: Broker::RabbitMq,
        destination,
        route_key: "all",
        source: "queue = 'NAME-audit'",
        is_fifo: false,
    }
}

#[cfg(feature = "kafka")]
fn kafka() -> Queue {
    let destination = format!(
        "type = 'kafka'\nurl = '{}'\ntopic = [{{ name = 'NAME', partitions = 1, replicas = 1 }}]\n\
         group = [{{ name = 'NAME', topic = 'NAME' }}]",
        Broker::Kafka.url()
    );
    Queue { broker: Broker::Kafka, destination, route_key: "NAME", source: "group = 'NAME'", is_fifo: false }
}

#[cfg(feature = "aws")]
fn sqs_fifo() -> Queue {
    let destination = format!(
        "type = 'sqs'\nurl = 'sqs://us-east-1/123456789012?endpoint={}'\nqueue = [{{ name = 'NAME.fifo' }}]",
        crate::aws::endpoint("CONSIGN_TEST_SQS_URL")
    );
    let source = "queue = 'NAME.fifo'";
    // The emulator keeps its queues only in memory, so there is no broker to clean up.
    Queue { broker: Broker::Embedded, destination, route_key: "NAME.fifo", source, is_fifo: true }
}

fn rocketmq_fifo() -> Queue {
    let destination = format!(
        "type = 'rocketmq'\nurl = '{}'\nname_servers = ['{}']\nmessage_type = 'fifo'\n\
         topic = [{{ name = 'NAME', type = 'fifo', queues = 1 }}]\ngroup = [{{ name = 'NAME', topic = 'NAME' }}]",
        Broker::RocketMq.url(),
        crate::harness::environment("CONSIGN_TEST_ROCKETMQ_NAMESRV")
    );
    Queue {
        broker: Broker::RocketMq,
        destination,
        route_key: "NAME",
        source: "group = 'NAME'",
        is_fifo: true,
    }
}

/// Sets up a service whose consumer `billing` has these `keys`. All its events have one aggregate, and so one FIFO group.
async fn deploy(queue: &Queue, keys: &str) -> Deployment {
    let Queue { broker, destination, route_key, source, .. } = queue;
    let deployment = Deployment::on_sqlite(*broker);
    let base = base_config(&deployment.store_url()).replace(COMPETING, "mode = 'ordered'\n");
    let text = format!(
        "[destination.main]\n{destination}\n[[route]]\nevent_type = '*'\ndestination = 'main'\nkey = '{route_key}'\n\
         [[consumer]]\nname = 'billing'\nsource = 'main'\n{source}\n{keys}\n"
    );
    deployment.write_config(&(base + &text.replace("NAME", &deployment.name)));
    deployment.run("CREATE TABLE effect (event_id TEXT)").await;
    set_up(&deployment.config);
    deployment
}

/// Makes the consumer's statement fail for the events that meet the condition, until the trigger `broken` is dropped.
async fn break_statement(deployment: &Deployment, condition: &str) {
    let trigger = format!(
        "CREATE TRIGGER broken BEFORE INSERT ON effect WHEN {condition} BEGIN SELECT RAISE(ABORT, 'bad migration'); END"
    );
    deployment.run(&trigger).await;
}

/// Publishes an event in place of the outbox's earlier row with its id, as another producer might.
async fn publish_again(deployment: &Deployment, id: &str, event_type: &str, payload: &str) {
    let is_sent = format!("SELECT COUNT(*) FROM outbox_event WHERE event_id = '{id}' AND status = 'SENT'");
    deployment.until(WAIT_LIMIT, &is_sent, 1).await;
    deployment.run(&format!("DELETE FROM outbox_event WHERE event_id = '{id}'")).await;
    deployment.insert_event(id, event_type, payload).await;
}

/// Two messages are too few to open the circuit, and each has only one attempt.
async fn a_shared_failure_dead_letters_nothing_in_slow_traffic(queue: Queue) {
    let deployment = deploy(&queue, SQL_CONSUMER).await;
    break_statement(&deployment, "1").await;
    let program = Child::monitored("run", &deployment.config, &[]);
    deployment.insert_event("e-1", "Billed", "{}").await;
    deployment.insert_event("e-2", "Billed", "{}").await;

    program.until_deliveries_at_least(if queue.is_fifo { "returned" } else { "parked" }, 3).await;
    let status = run_command(&["status", "--details"], &deployment.config);
    deployment.run("DROP TRIGGER broken").await;

    deployment.until(WAIT_LIMIT, EFFECTS, 2).await;
    deployment.until(WAIT_LIMIT, PARKED, 0).await;
    assert_eq!(deployment.number(DEAD).await, 0);
    assert_contains(&status.stdout, &["bad migration"]);
    if queue.is_fifo {
        assert_eq!(deployment.lines(IN_ORDER).await, ["e-1", "e-2"]);
    }
}

async fn a_reused_id_is_a_conflict(queue: &Queue, keys: &str) -> Deployment {
    let deployment = deploy(queue, keys).await;
    let program = Child::monitored("run", &deployment.config, &[]);
    deployment.insert_event("order-42", "Created", r#"{"a":1,"b":2}"#).await;
    program.until_deliveries("applied", 1).await;

    publish_again(&deployment, "order-42", "Created", r#"{ "b": 2, "a": 1.0 }"#).await;
    program.until_deliveries_at_least("duplicate", 1).await;
    assert_eq!(deployment.number(CONFLICTS).await, 0);
    publish_again(&deployment, "order-42", "Paid", r#"{"a":1,"b":2}"#).await;
    publish_again(&deployment, "order-42", "Created", r#"{"a":2}"#).await;
    deployment.until(WAIT_LIMIT, CONFLICTS, 2).await;

    run_command(&["trace", "order-42"], &deployment.config).assert_stdout(3, &["conflict"]);
    run_command(&["reconcile", "--check", "billing", "--grace", "0s"], &deployment.config)
        .assert_stdout(3, &["order-42"]);
    let id = deployment.first_value("SELECT CAST(MAX(id) AS TEXT) FROM consign_conflict").await;
    run_command(&["conflicts", "resolve", &id, "--reprocess"], &deployment.config).assert_success();
    program.until_deliveries("applied", 2).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status <> 'SENT'", 0).await;
    deployment
}

async fn a_reused_id_is_a_conflict_for_sql_and_push(queue: Queue) {
    let handler = Handler::start().await;
    let push = format!("push_to = '{}'", handler.url);

    let [sql, _push] = in_parallel!(
        a_reused_id_is_a_conflict(&queue, SQL_CONSUMER),
        a_reused_id_is_a_conflict(&queue, &push)
    );

    assert_eq!(sql.number(EFFECTS).await, 2);
    let mut ids = handler.ids();
    ids.dedup();
    assert_eq!(ids.len(), 2, "the reprocessed message is another operation for the handler: {ids:?}");
}

async fn a_poison_message_blocks_its_fifo_group_until_an_operator_skips_it(queue: Queue) {
    let deployment = deploy(&queue, SQL_CONSUMER).await;
    let config = &deployment.config;
    break_statement(&deployment, "NEW.event_id = 'bad'").await;
    let _program = Child::start("run", config, &[]);
    deployment.insert_event("bad", "Billed", r#"{"order":1}"#).await;
    deployment.insert_event("good", "Billed", "{}").await;

    assert_contains(&until_problem(config, "consumer-blocked").await, &["\"bad\"", "bad migration"]);
    let stored = "SELECT CAST(payload AS TEXT) FROM consign_parked_delivery";
    assert_eq!(deployment.lines(stored).await, [r#"{"order":1}"#], "a copy outlives the broker's retention");
    let fix = doctor_finding(config, "consumer-blocked").unwrap()["fix"].to_string();
    assert_contains(&fix, &["consign skip --consumer billing --message ID"]);
    let skip = ["skip", "--consumer", "billing", "--reason", "TICKET-1", "--message"];
    run_command(&[&skip[..], &["good"]].concat(), config)
        .assert_stderr(1, &["no waiting message with this id"]);
    run_command(&[&skip[..], &["bad", "--dry-run"]].concat(), config).assert_stdout(0, &["bad migration"]);
    assert_eq!([deployment.number(DEAD).await, deployment.number(EFFECTS).await], [0, 0]);
    run_command(&[&skip[..], &["bad"]].concat(), config).assert_success();

    deployment.until(WAIT_LIMIT, EFFECTS, 1).await;
    until_no_problem(config).await;
    assert_eq!([deployment.number(DEAD).await, deployment.number(PARKED).await], [1, 0]);
    deployment.run("DROP TRIGGER broken").await;
    run_command(&["dead", "requeue", "--consumer", "billing", "--allow", "out-of-order"], config)
        .assert_success();
    deployment.until(WAIT_LIMIT, EFFECTS, 2).await;
    assert_eq!(deployment.lines(IN_ORDER).await, ["good", "bad"]);
}

macro_rules! on {
    ($queue:ident $(, $needs:literal)? $(; $fifo_test:ident)?) => {
        mod $queue {
            on!(@test $queue, a_shared_failure_dead_letters_nothing_in_slow_traffic $(, $needs)?);
            on!(@test $queue, a_reused_id_is_a_conflict_for_sql_and_push $(, $needs)?);
            on!(@fifo $queue $(, $needs)? $(; $fifo_test)?);
        }
    };
    (@fifo $queue:ident $(, $needs:literal)?) => {};
    (@fifo $queue:ident, $needs:literal; $test:ident) => {
        on!(@test $queue, $test, $needs);
    };
    (@test $queue:ident, $test:ident $(, $needs:literal)?) => {
        #[tokio::test(flavor = "multi_thread")]
        $(#[ignore = $needs])?
        async fn $test() {
            super::$test(super::$queue()).await;
        }
    };
}

on!(embedded);
on!(rabbitmq, "needs RabbitMQ");
#[cfg(feature = "kafka")]
on!(kafka, "needs Kafka (--full)");
#[cfg(feature = "aws")]
on!(sqs_fifo, "needs SQS"; a_poison_message_blocks_its_fifo_group_until_an_operator_skips_it);
on!(rocketmq_fifo, "needs RocketMQ (--full)"; a_poison_message_blocks_its_fifo_group_until_an_operator_skips_it);

/// Returns the running consumer after it has taken a second event with the first one's id for a duplicate.
async fn drops_a_reused_id(deployment: &Deployment, between: &str) -> Child {
    let program = Child::monitored("run", &deployment.config, &[]);
    deployment.insert_event("e-1", "Created", "{}").await;
    program.until_deliveries("applied", 1).await;
    deployment.run(between).await;
    publish_again(deployment, "e-1", "Paid", "[]").await;
    program.until_deliveries_at_least("duplicate", 1).await;
    assert_eq!(deployment.number(CONFLICTS).await, 0);
    program
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_comparison_is_obeyed() {
    let deployment = deploy(&embedded(), &format!("compare = []\n{SQL_CONSUMER}")).await;

    drops_a_reused_id(&deployment, "SELECT 1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_marker_of_an_earlier_release_still_means_a_duplicate() {
    let deployment = deploy(&embedded(), SQL_CONSUMER).await;

    drops_a_reused_id(&deployment, "UPDATE consumed_operation SET fingerprint = NULL").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_marker_table_without_a_fingerprint_works_with_a_warning_until_it_is_migrated() {
    let deployment = deploy(&embedded(), SQL_CONSUMER).await;
    deployment.run("ALTER TABLE consumed_operation DROP COLUMN fingerprint").await;

    let program = drops_a_reused_id(&deployment, "SELECT 1").await;

    program.until_logged(WAIT_LIMIT, "is dropped as a duplicate").await;
    assert!(doctor_finding(&deployment.config, "content-not-compared").is_some());
    run_command(&["migrate"], &deployment.config).assert_success();
    assert_eq!(doctor_finding(&deployment.config, "content-not-compared"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn outboxes_whose_ids_may_collide_are_reported_until_they_have_prefixes() {
    let deployment = deploy(&embedded(), SQL_CONSUMER).await;
    deployment
        .append_config("[[outbox]]\nname = 'eu'\n#eu\n[[outbox]]\nname = 'us'\ntable = 'us_event'\n#us");
    set_up(&deployment.config);
    let finding = doctor_finding(&deployment.config, "outbox-ids-may-collide").unwrap();
    assert_contains(finding["text"].as_str().unwrap(), &["\"eu\" and \"us\""]);

    for [eu, us] in [["eu-", "us-"], ["", ""]] {
        let config = deployment.copy_config("fixed.toml", |text| {
            text.replace("#eu", &format!("id_prefix = '{eu}'")).replace("#us", &format!("id_prefix = '{us}'"))
        });

        assert_eq!(doctor_finding(&config, "outbox-ids-may-collide"), None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn run_starts_a_service_that_only_consumes() {
    let producer = deploy(&embedded(), "external = true").await;
    let consumer = Deployment::on_sqlite(Broker::Embedded);
    let queue = producer.config.with_file_name("queue.db");
    consumer.write_config(&format!(
        "{}[destination.main]\ntype = 'embedded'\npath = {queue:?}\nqueue = [{{ name = '{name}', bindings = ['*'] }}]\n\
         [[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = '{name}'\n{SQL_CONSUMER}",
        base_config(&consumer.store_url()),
        queue = queue.to_str().unwrap(),
        name = producer.name,
    ));
    consumer.run("CREATE TABLE effect (event_id TEXT)").await;
    run_command(&["migrate"], &consumer.config).assert_success();
    run_json(&["doctor"], &consumer.config, 0);
    producer.insert_event("e-1", "Billed", "{}").await;

    let _relay = Child::start("relay", &producer.config, &[]);
    let program = Child::monitored("run", &consumer.config, &[]);

    consumer.until(WAIT_LIMIT, EFFECTS, 1).await;
    program.until_deliveries("applied", 1).await;
    assert_eq!(consumer.number("SELECT COUNT(*) FROM sqlite_master WHERE name = 'outbox_event'").await, 0);
}
