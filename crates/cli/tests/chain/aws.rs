//! `examples/aws` and `consign init` from end to end, on the emulators of SQS and SNS.

mod credentials;
mod logins;

use consign_testkit::waiting::{PATIENCE, wait_until};

use crate::commands::statements_of;
use crate::harness::command::{lists_problem, run_command, run_json};
use crate::harness::{Broker, Child, Database, Deployment, assert_contains, environment};

const EXAMPLE: &str = include_str!("../../../../examples/aws/consign.toml");
const POINTS: &str = "SELECT points FROM points_account WHERE user_id = 7";

/// Checks that consign inherits dummy credentials, and looks for no others.
fn assert_dummy_credentials() {
    assert!(["AWS_ACCESS_KEY_ID", "AWS_EC2_METADATA_DISABLED"].map(environment) == ["test", "true"]);
}

/// Returns an emulator's URL.
pub fn endpoint(variable: &str) -> String {
    assert_dummy_credentials();
    environment(variable)
}

/// The emulators keep queues only in memory, so the deployment has no broker to clean up.
async fn example() -> Deployment {
    const RELAY: &str =
        "[relay]\nlease_seconds = 60\npublish_deadline_seconds = 40\npoll_max_milliseconds = 100\n[setup]";
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let text = EXAMPLE
        .replace("[setup]", RELAY)
        .replace("postgres://postgres@127.0.0.1:23032/points_aws", &deployment.store_url())
        .replace("http://127.0.0.1:23024", &endpoint("CONSIGN_TEST_SQS_URL"))
        .replace("\"../", concat!("\"", env!("CARGO_MANIFEST_DIR"), "/../../examples/"))
        .replace(":9185", ":0")
        .replace("points.fifo", &format!("{}.fifo", deployment.name));
    deployment.write_config(&text);
    deployment
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and SQS"]
async fn the_example_awards_points_once_and_a_replay_reaches_the_fifo_queue() {
    let deployment = example().await;
    let config = &deployment.config;
    let mut program = Child::monitored("run", config, &[]);
    program.until_started().await;
    deployment.run(&statements_of("examples/aws/README.md")).await;
    deployment.until(PATIENCE, POINTS, 100).await;
    deployment.until_sent(PATIENCE, 1).await;
    run_command(&["doctor"], config).assert_stdout(0, &[]);
    program.drain(PATIENCE).await;

    // Without a consumer, the replayed message stays in the queue.
    run_command(&["replay", "--id", "order-1001-paid"], config).assert_success();
    let mut relay = Child::start("relay", config, &[]);
    wait_until("status shows the replayed message", async || {
        let queue = &run_json(&["status"], config, 0)["queues"][0];
        // The abandoned long poll of the stopped consumer may have hidden it.
        queue["ready"] == 1 || queue["leased"] == 1
    })
    .await;
    relay.drain(PATIENCE).await;
    assert_eq!(deployment.number(POINTS).await, 100);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and SQS"]
async fn a_fifo_queue_drops_the_retry_after_a_crash_and_stores_a_replay_and_a_requeue() {
    let deployment = example().await;
    // In ordered mode, each relay would wait for the partitions of the crashed one.
    deployment.replace_in_config("[relay]", "[relay]\nmode = \"competing\"");
    let config = &deployment.config;
    let queued = || run_json(&["status"], config, 0)["queues"][0]["ready"].clone();
    let crash_after_publishing = async || {
        Child::crash("relay", config, "publish.before_confirm=abort", PATIENCE).await;
        deployment.run("UPDATE outbox_event SET locked_until = '2020-01-01'").await;
    };
    let publish = async || {
        let mut relay = Child::start("relay", config, &[]);
        deployment.until_sent(PATIENCE, 1).await;
        relay.drain(PATIENCE).await;
    };
    run_command(&["migrate"], config).assert_success();
    let status = run_json(&["status"], config, 1);
    assert!(status["notes"].to_string().contains("cannot be read"), "the queue is missing: {status}");
    deployment.insert_event("e-1", "OrderPaid", "{}").await;

    crash_after_publishing().await;
    assert_eq!(queued(), 1);
    publish().await;
    assert_eq!(queued(), 1, "the retry is dropped");

    run_command(&["replay", "--id", "e-1"], config).assert_success();
    crash_after_publishing().await;
    assert_eq!(queued(), 2, "the replay is stored");
    deployment.run("UPDATE outbox_event SET status = 'DEAD', lease_token = NULL").await;
    run_command(&["dead", "requeue", "--all", "--yes"], config).assert_success();
    publish().await;
    assert_eq!(queued(), 3, "the requeued event is stored");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs SNS"]
async fn init_writes_a_topic_whose_events_wait_until_it_has_a_subscription() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let config = &deployment.config;
    let database = format!("sqlite:{}", deployment.folder.path().join("points.db").display());
    let broker = format!("sns://us-east-1/123456789012?endpoint={}", endpoint("CONSIGN_TEST_SNS_URL"));
    let name = &deployment.name;
    run_command(&["init", "--database", &database, "--broker", &broker, "--name", name, "--yes"], config)
        .assert_success();
    let whole = std::fs::read_to_string(config).unwrap();
    let without_queue: Vec<_> = whole.lines().filter(|line| !line.starts_with("queue = ")).collect();
    let unsubscribed = deployment.write_file("unsubscribed.toml", &without_queue.join("\n"));
    run_command(&["migrate"], config).assert_success();
    run_command(&["topology", "apply"], &unsubscribed);
    let _relay = Child::start("relay", config, &[]);

    deployment.insert_event("e-1", "OrderPaid", "{}").await;

    let waiting = "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%no confirmed subscription%'";
    deployment.until(PATIENCE, waiting, 1).await;
    run_command(&["topology", "check"], config).assert_stdout(3, &["is not subscribed"]);
    run_command(&["topology", "apply"], config).assert_success();
    deployment.until_sent(PATIENCE, 1).await;
    assert_eq!(run_json(&["status"], config, 0)["queues"][0]["ready"], 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs SNS"]
async fn optional_subscribers_excuse_a_missing_subscription_but_not_a_missing_topic() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let config = &deployment.config;
    deployment.write_config(&format!(
        "store.url = '{}'\nroute = [{{ event_type = '*', destination = 'main', key = '{name}', subscribers = 'optional' }}]\n\
         [destination.main]\ntype = 'sns'\nurl = 'sns://us-east-1/123456789012?endpoint={}'\ntopic = [{{ name = '{name}' }}]",
        deployment.store_url(),
        endpoint("CONSIGN_TEST_SNS_URL"),
        name = deployment.name,
    ));
    run_command(&["migrate"], config).assert_success();
    deployment.insert_event("e-1", "OrderPaid", "{}").await;

    let _relay = Child::start("relay", config, &[]);

    deployment.until(PATIENCE, "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%404%'", 1).await;
    run_command(&["topology", "apply"], config).assert_success();
    deployment.until_sent(PATIENCE, 1).await;
    run_command(&["topology", "check"], config).assert_success();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs SNS"]
async fn a_queue_that_is_not_subscribed_is_reported_until_it_is_and_stops_no_other() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let config = &deployment.config;
    let name = &deployment.name;
    // The relay probes only the first topic by itself.
    let with_topics = |topics: &str| {
        format!(
            "store.url = '{}'\nroute = [{{ event_type = '*', destination = 'main', key = '{name}' }}]\n\
             [destination.main]\ntype = 'sns'\nurl = 'sns://us-east-1/123456789012?endpoint={}'\n\
             topic = [{{ name = '{name}-first' }}, {{ name = '{name}' }}]\n\
             queue = [{{ name = '{name}-a', topics = ['{name}-first', '{name}'] }}, \
             {{ name = '{name}-b', topics = [{topics}] }}]",
            deployment.store_url(),
            endpoint("CONSIGN_TEST_SNS_URL"),
        )
    };
    deployment.write_config(&with_topics(""));
    run_command(&["migrate"], config).assert_success();
    run_command(&["topology", "apply"], config).assert_success();
    deployment.write_config(&with_topics(&format!("'{name}'")));
    deployment.insert_event("e-1", "OrderPaid", "{}").await;

    let relay = Child::start("relay", config, &[]);

    deployment.until_sent(PATIENCE, 1).await;
    assert_contains(&relay.log(), &["a configured queue is not subscribed", &format!("{name}-b")]);
    wait_until("status shows the queue", async || lists_problem(config, "queue-unbound")).await;
    run_command(&["topology", "apply"], config).assert_success();
    wait_until("the report ends", async || !lists_problem(config, "queue-unbound")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL, SQS and boto3"]
async fn ordered_pushes_use_the_fifo_group_and_warn_of_a_message_without_an_aggregate() {
    const SEND: &str = "import boto3, sys
sqs = boto3.client('sqs', region_name='us-east-1', endpoint_url=sys.argv[1])
url = lambda name: sqs.get_queue_url(QueueName=name)['QueueUrl']
sqs.send_message(QueueUrl=url(sys.argv[2] + '.fifo'), MessageBody='{}', MessageGroupId='g-42', MessageDeduplicationId='1')
sqs.send_message(QueueUrl=url(sys.argv[2]), MessageBody='{}')";
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let name = &deployment.name;
    let endpoint = endpoint("CONSIGN_TEST_SQS_URL");
    // `consume` stores the pushes, and only a relay would send them.
    let consumer = |consumer: &str, queue: &str| {
        format!(
            "[[consumer]]\nname = '{consumer}'\nsource = 'main'\nqueue = '{queue}'\nordered = true\n\
             push_to = 'http://127.0.0.1:{}/'\n",
            consign_testkit::servers::closed_port()
        )
    };
    deployment.write_config(&format!(
        "store.url = '{}'\n[destination.main]\ntype = 'sqs'\nurl = 'sqs://us-east-1/123456789012?endpoint={endpoint}'\n\
         queue = [{{ name = '{name}.fifo' }}, {{ name = '{name}' }}]\n{}{}",
        deployment.store_url(),
        consumer("grouped", &format!("{name}.fifo")),
        consumer("loose", name),
    ));
    run_command(&["migrate"], &deployment.config).assert_success();
    run_command(&["topology", "apply"], &deployment.config).assert_success();
    let mut python = std::process::Command::new(environment("CONSIGN_TEST_BOTO3_PYTHON"));
    consign_testkit::process::output(python.args(["-c", SEND, &endpoint, name])).unwrap();

    let program = Child::start("consume", &deployment.config, &[]);

    deployment.until(PATIENCE, "SELECT COUNT(*) FROM outbox_event", 2).await;
    assert_eq!(deployment.number("SELECT COUNT(*) FROM outbox_event WHERE aggregate_id = 'g-42'").await, 1);
    let log = program.log();
    let warnings: Vec<_> = log.lines().filter(|line| line.contains("names no aggregate")).collect();
    assert!(matches!(warnings[..], [line] if line.contains("loose")), "{log}");
}
