//! The backlog and the dead-letter queue of a consumer on RabbitMQ.

use consign_amqp::{FieldValue, QueueDeclaration};
use consign_testkit::proxy::Cut;
use consign_testkit::waiting::wait_until;
use serde_json::json;

use crate::harness::command::{doctor_finding, run_command, run_json, set_up, until_listed};
use crate::harness::config::base_config;
use crate::harness::rabbitmq::{RabbitMqClient, connect};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

/// Rejects the next message of a queue, as the user's service does.
async fn reject_next(deployment: &Deployment, queue: &str) {
    let connection = connect(deployment.broker).await;
    let channel = connection.open_channel().await.unwrap();
    channel.get(queue).await.unwrap().unwrap().handle.reject(false).unwrap();
    // A request on the same channel returns only after the broker has read the rejection.
    channel.queue_declare_passive(queue).await.unwrap();
}

/// The consumer `points` with `external = true`, and its queues.
struct External {
    deployment: Deployment,
    rabbitmq: RabbitMqClient,
    queue: String,
    dead: String,
}

impl External {
    /// Declares the dead-letter queue with these keys.
    async fn set_up(dead_keys: &str) -> Self {
        let deployment = Deployment::new(Database::Sqlite, Broker::RabbitMq4).await;
        let [queue, dead] = ["points", "dead"].map(|suffix| deployment.queue_name(suffix));
        deployment.write_config(&format!(
            "{}[destination.main]\ntype = 'rabbitmq'\nurl = '{}'\n\
             queue = [{{ name = '{queue}', dead_letter_queue = '{dead}' }}, {{ name = '{dead}', {dead_keys} }}]\n\
             [[consumer]]\nname = 'points'\nsource = 'main'\nqueue = '{queue}'\nexternal = true\n",
            base_config(&deployment.store_url()),
            deployment.broker.url()
        ));
        set_up(&deployment.config);
        let rabbitmq = RabbitMqClient::open(deployment.broker).await;
        Self { deployment, rabbitmq, queue, dead }
    }

    async fn dead_letter_one(&self) {
        self.rabbitmq.send(&self.queue, "e-1", "A", "").await;
        reject_next(&self.deployment, &self.queue).await;
        self.until_dead(1).await;
    }

    async fn until_dead(&self, count: u32) {
        wait_until("the dead-letter queue has its messages", async || {
            self.rabbitmq.count_ready(&self.dead).await == count
        })
        .await;
    }
}

const REQUEUE: [&str; 4] = ["dead", "requeue", "--consumer", "points"];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_message_that_the_broker_did_not_dead_letter_stays() {
    let external = External::set_up("delivery_limit = -1").await;
    external.rabbitmq.send(&external.dead, "direct", "A", "").await;

    run_command(&REQUEUE, &external.deployment.config).assert_stderr(1, &["was published there directly"]);

    external.until_dead(1).await;
    assert_eq!(external.rabbitmq.count_ready(&external.queue).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_new_queue_gets_a_dead_letter_queue_and_an_existing_one_stays_as_it_is() {
    let deployment = Deployment::new(Database::Sqlite, Broker::RabbitMq4).await;
    let [new, existing, dead] = ["points", "sms", "points-dead"].map(|suffix| deployment.queue_name(suffix));
    let consumer = |name, queue| {
        format!("[[consumer]]\nname = '{name}'\nsource = 'main'\nqueue = '{queue}'\nexternal = true\n")
    };
    deployment.write_config(&format!(
        "{}[destination.main]\ntype = 'rabbitmq'\nurl = '{}'\nqueue = [{{ name = '{new}' }}, {{ name = '{existing}' }}]\n{}{}",
        base_config(&deployment.store_url()),
        deployment.broker.url(),
        consumer("points", &new),
        consumer("sms", &existing),
    ));
    let connection = connect(deployment.broker).await;
    let arguments = [("x-queue-type".to_owned(), FieldValue::from("quorum"))].into_iter().collect();
    let plain = QueueDeclaration { durable: true, exclusive: false, auto_delete: false, arguments };
    connection.open_channel().await.unwrap().queue_declare(&existing, &plain).await.unwrap();
    let config = &deployment.config;
    set_up(config);
    run_command(&["topology", "apply"], config).assert_success();
    let rabbitmq = RabbitMqClient::open(deployment.broker).await;
    rabbitmq.send(&new, "e-1", "A", "").await;

    let channel = connection.open_channel().await.unwrap();
    wait_until("the message exceeds the delivery limit", async || {
        if let Some(got) = channel.get(&new).await.unwrap() {
            got.handle.reject(true).unwrap();
        }
        rabbitmq.count_ready(&dead).await == 1
    })
    .await;

    let status = run_json(&["status"], config, 0);
    assert_eq!([&status["external"][0]["dead"], &status["external"][1]["dead"]], [1, 0], "{status}");
    let unprotected = doctor_finding(config, "external-queue-unprotected").unwrap();
    assert_contains(unprotected["subject"].as_str().unwrap(), &[&existing]);
    run_command(&REQUEUE, config).assert_success();
    wait_until("the message is back", async || rabbitmq.count_ready(&new).await == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn the_backlog_and_the_dead_letters_are_shown_and_requeued() {
    let deployment = Deployment::new(Database::Sqlite, Broker::RabbitMq4).await;
    let [queue, other, dead] = ["points", "sms", "dead"].map(|suffix| deployment.queue_name(suffix));
    deployment.write_config(&format!(
        "{}[destination.main]\ntype = 'rabbitmq'\nurl = '{}'\n\
         queue = [{{ name = '{queue}', dead_letter_queue = '{dead}' }}, {{ name = '{other}', dead_letter_queue = '{dead}' }}]\n\
         [[route]]\nevent_type = '*'\ndestination = 'main'\nkey = '{queue}'\n\
         [[consumer]]\nname = 'points'\nsource = 'main'\nqueue = '{queue}'\nexternal = true\n",
        base_config(&deployment.store_url()),
        deployment.broker.url()
    ));
    let config = &deployment.config;
    set_up(config);
    run_command(&["doctor"], config).assert_stdout(0, &["0 errors, 0 warnings"]);
    let rabbitmq = RabbitMqClient::open(deployment.broker).await;
    let until_ready = async |queue: &str, count| {
        wait_until("the queue has its messages", async || rabbitmq.count_ready(queue).await == count).await;
    };
    rabbitmq.send_all(&queue, "A", (1..=102).map(|id| (format!("e-{id}"), format!("body {id}")))).await;
    reject_next(&deployment, &queue).await;
    reject_next(&deployment, &queue).await;
    until_ready(&dead, 2).await;
    until_ready(&queue, 100).await;

    let depths =
        json!({ "consumer": "points", "queue": queue, "waiting": 100, "dead_letter_queue": dead, "dead": 2 });
    assert_eq!(run_json(&["status"], config, 0)["external"], json!([depths]));
    let listed = run_command(&["dead", "list"], config);
    listed.assert_stdout(0, &[&dead]);
    listed.assert_stderr(0, &["consign dead requeue --consumer points"]);
    assert!(!listed.mentions("no unresolved"));
    run_command(&["pause", "--consumer", "points"], config).assert_success();
    let relay = Child::monitored("relay", config, &[]);
    relay.until_metric("consign_dead_queue_messages", "consumer=\"points\"", |depth| depth == 2).await;
    let client = Client::of(&relay).await;
    client.until("/", &format!("points · its dead-letter queue &quot;{dead}&quot; has 2 messages")).await;
    client.until("/", "points · 100 messages waiting in its queue").await;
    assert!(!client.until("/dead", &format!("in queue {dead}: 2")).await.contains("No dead letters"));
    client.until("/flow", "a pause stops it only if").await;

    rabbitmq.send(&other, "foreign", "A", "").await;
    reject_next(&deployment, &other).await;
    until_ready(&dead, 3).await;
    let requeue =
        |flags: &[&str]| run_command(&[&["dead", "requeue", "--consumer", "points"], flags].concat(), config);
    requeue(&["--dry-run"]).assert_stderr(0, &["3 dead letters would be requeued"]);
    requeue(&["--type", "A"]).assert_stderr(0, &["cannot be filtered"]);
    assert_eq!(rabbitmq.count_ready(&dead).await, 3);
    requeue(&["--limit", "1"]).assert_stderr(0, &["requeued 1 dead letter "]);
    requeue(&[]).assert_stderr(1, &["requeued 1 dead letter ", &format!("came from queue {other:?}")]);

    until_ready(&dead, 1).await;
    let messages = rabbitmq.take_all(&queue).await;
    let again: Vec<_> = messages[100..].iter().map(|it| (&*it.id, it.kind.as_deref(), &*it.body)).collect();
    assert_eq!(again, [("e-1", Some("A"), &b"body 1"[..]), ("e-2", Some("A"), b"body 2")]);
    assert!(messages[100].headers.get("x-death").is_none());
    assert_contains(
        &deployment.lines("SELECT action FROM consign_audit").await.concat(),
        &["dead_queue_requeue"],
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_dead_letter_queue_with_a_delivery_limit_is_read_only_with_force() {
    let external = External::set_up("type = 'quorum'").await;
    external.dead_letter_one().await;
    let config = &external.deployment.config;

    run_command(&REQUEUE, config).assert_stderr(2, &["may have a delivery limit"]);

    run_command(&[&REQUEUE[..], &["--force"]].concat(), config)
        .assert_stderr(0, &["requeued 1 dead letter "]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_retry_queue_is_not_a_dead_letter_queue() {
    let keys = "type = 'classic', dead_letter_exchange = '', arguments = { x-message-ttl = 60000 }";
    let external = External::set_up(keys).await;

    let status = run_json(&["status"], &external.deployment.config, 0);

    assert_eq!(status["external"][0]["consumer"], "points");
    assert_eq!(status["external"][0]["dead_letter_queue"], json!(null));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn dead_letters_in_the_database_come_first_unless_the_printed_command_names_the_queue() {
    let external = External::set_up("delivery_limit = -1").await;
    external.deployment.run(
            "INSERT INTO consign_dead_delivery (consumer_name, content_digest, source, reason, payload_bytes, count, \
             first_seen_at, last_seen_at, payload) VALUES ('points', 'd', 'q', 'failed', 2, 1, datetime(), datetime(), x'7b7d')",
).await;

    let planned = run_command(&[&REQUEUE[..], &["--dry-run"]].concat(), &external.deployment.config);

    planned.assert_stderr(0, &["1 dead letter would be requeued", "in the database come first"]);

    external.dead_letter_one().await;
    let problem = until_listed(&external.deployment.config, "queue-has-dead-letters").await;
    let printed: Vec<&str> = problem["command"].as_str().unwrap().split(' ').skip(1).collect();
    run_command(&printed, &external.deployment.config)
        .assert_stderr(0, &["requeued 1 dead letter from queue"]);
    let unresolved = "SELECT COUNT(*) FROM consign_dead_delivery WHERE resolved_at IS NULL";
    assert_eq!(external.deployment.number(unresolved).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn the_brokers_dead_letters_of_a_sql_consumer_are_reported_and_requeued() {
    const FINDING: &str = "queue-has-dead-letters";
    let queues = External::set_up("delivery_limit = -1").await;
    let External { deployment, rabbitmq, queue, dead } = &queues;
    let config = &deployment.config;
    deployment.run("CREATE TABLE seen (id TEXT)").await;
    let statement = "key = '{event_id}'\n[[consumer.statement]]\nsql = 'INSERT INTO seen VALUES (:event_id)'";
    deployment.replace_in_config("external = true", statement);
    set_up(config);
    run_command(&["dead", "list"], config).assert_stderr(0, &["no unresolved dead letters"]);
    for id in ["e-1", "e-2"] {
        rabbitmq.send(queue, id, "A", "{}").await;
    }
    reject_next(deployment, queue).await;
    queues.until_dead(1).await;
    wait_until("one message waits", async || rabbitmq.count_ready(queue).await == 1).await;

    let depths =
        json!({ "consumer": "points", "queue": queue, "waiting": 1, "dead_letter_queue": dead, "dead": 1 });
    assert_eq!(run_json(&["status"], config, 0)["backlogs"], json!([depths]));
    run_command(&["status"], config).assert_stdout(0, &[dead]);
    until_listed(config, "consumer-not-running").await;
    assert_eq!(run_json(&["dead", "list"], config, 0)["queues"][0]["messages"], 1);
    let advice = REQUEUE.join(" ");
    run_command(&["dead", "requeue", "--all", "--yes"], config).assert_stderr(0, &[&advice]);
    assert_contains(doctor_finding(config, FINDING).unwrap()["fix"].as_str().unwrap(), &[&advice]);
    let consumer = Child::monitored("consume", config, &[]);
    consumer.until_metric("consign_dead_queue_messages", "consumer=\"points\"", |depth| depth == 1).await;

    run_command(&REQUEUE, config).assert_stderr(0, &["requeued 1 dead letter "]);

    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM seen", 2).await;
    queues.until_dead(0).await;
    assert_eq!(doctor_finding(config, FINDING), None);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_deleted_queue_is_exported_as_missing() {
    let external = External::set_up("delivery_limit = -1").await;
    let dashboard = Child::monitored("dashboard", &external.deployment.config, &[]);
    dashboard.until_metric("consign_consumer_external", "points", |mark| mark == 1).await;
    dashboard.until_metric("consign_queue_missing", "points", |missing| missing == 0).await;

    let connection = connect(external.deployment.broker).await;
    connection.open_channel().await.unwrap().queue_delete(&external.queue, false, false).await.unwrap();

    dashboard.until_metric("consign_queue_missing", "points", |missing| missing == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn a_separate_dashboard_is_ready_while_no_consumer_runs() {
    let External { deployment, .. } = &External::set_up("delivery_limit = -1").await;
    deployment.run("CREATE TABLE seen (id TEXT)").await;
    let statement = "key = '{event_id}'\n[[consumer.statement]]\nsql = 'INSERT INTO seen VALUES (:event_id)'";
    deployment.replace_in_config("external = true", statement);
    set_up(&deployment.config);

    let dashboard = Child::monitored("dashboard", &deployment.config, &[]);

    dashboard.until_metric("consign_queue_consumers", "points", |readers| readers == 0).await;
    Client::of(&dashboard).await.until("/readyz", "ready\n").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_deleted_queue_is_one_problem() {
    let External { deployment, queue, .. } = &External::set_up("delivery_limit = -1").await;
    let config = &deployment.config;
    deployment.run("CREATE TABLE seen (id TEXT)").await;
    let statement = "key = '{event_id}'\n[[consumer.statement]]\nsql = 'INSERT INTO seen VALUES (:event_id)'";
    deployment.replace_in_config("external = true", statement);
    set_up(config);
    let consumer = Child::monitored("consume", config, &[]);
    consumer.until_metric("consign_queue_consumers", "points", |readers| readers > 0).await;

    let connection = connect(deployment.broker).await;
    connection.open_channel().await.unwrap().queue_delete(queue, false, false).await.unwrap();
    let problems = "SELECT COUNT(*) FROM consign_process WHERE subject LIKE '%consumer-cannot-read %'";
    deployment.until(WAIT_LIMIT, problems, 1).await;
    let reports = "SELECT COUNT(*) FROM consign_process WHERE facts LIKE '%queue of points: does not exist%'";
    deployment.until(WAIT_LIMIT, reports, 1).await;

    run_command(&["status"], config)
        .assert_stdout(0, &["PROBLEMS: 1 error, 0 warnings", "\n  $ consign topology apply\n"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn the_queue_and_the_broker_of_an_external_consumer_do_not_affect_readiness() {
    let External { deployment, .. } = &External::set_up("delivery_limit = -1").await;
    let (proxy, url) = deployment.start_broker_proxy().await;
    deployment.replace_in_config(&deployment.broker.url(), &url);
    deployment.append_config("[[route]]\nevent_type = '*'\ndestination = 'main'");
    run_command(&["migrate"], &deployment.config).assert_success();
    let program = Child::monitored("run", &deployment.config, &[]);
    let client = Client::of(&program).await;

    program.until_metric("consign_queue_consumers", "points", |readers| readers == 0).await;
    client.until("/readyz", "ready\n").await;

    proxy.refuse();
    proxy.cut(Cut::Reset);
    let is_noticed = async || !client.get("/metrics").await.body.contains("consign_queue_consumers{");
    deployment.eventually(WAIT_LIMIT, "the poll of the queue fails", is_noticed).await;
    client.until("/readyz", "ready\n").await;
}
