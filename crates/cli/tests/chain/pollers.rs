//! Replacing an application's poller, judged by what its consumer receives. The applications are in `pollers.toml`.

mod consumers;
mod delays;
mod name_server;

use serde_json::Value;

use crate::harness::child::drain;
use crate::harness::command::{CommandOutput, run_command, run_json};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, path_text};
use consumers::{Consumer, RabbitMq};

const TABLE: &str =
    "CREATE TABLE outbox (id TEXT PRIMARY KEY, type TEXT, aggregate_id TEXT, payload TEXT, sent_at TEXT);
    INSERT INTO outbox VALUES ('a', 'Paid', 'k1', '[1]', CURRENT_TIMESTAMP), ('b', 'Paid', 'k2', '[2]', NULL),
        ('c', 'Viewed', 'k3', '[3]', NULL), ('d', 'Mistyped', 'k4', '[4]', NULL)";
const SENT: &str = "SELECT COUNT(*) FROM outbox WHERE sent_at IS NOT NULL";

/// Runs `init`. In `flags`, `{name}` is the deployment's name.
fn init(deployment: &Deployment, broker: &str, flags: &str) -> CommandOutput {
    let store = deployment.store_url();
    let flags = flags.replace("{name}", &deployment.name);
    let mut arguments =
        vec!["init", "--database", &store, "--broker", broker, "--table", "outbox", "--yes", "--force"];
    arguments.extend(flags.split_whitespace());
    run_command(&arguments, &deployment.config)
}

/// Runs `init` on [`TABLE`], which has no serial column.
fn init_unordered(deployment: &Deployment, flags: &str) -> CommandOutput {
    init(deployment, &deployment.broker.url(), &format!("--ordered no {flags}"))
}

fn change_source(deployment: &Deployment, settings: &toml::Value) {
    deployment.copy_parsed_config("consign.toml", |config| {
        let source = config["outbox"][0]["source"].as_table_mut().unwrap();
        for (key, entries) in settings.as_table().unwrap() {
            let table = source.entry(key).or_insert(toml::Table::new().into()).as_table_mut().unwrap();
            table.extend(entries.as_table().unwrap().clone());
            table.retain(|_, value| !value.is_bool());
        }
    });
}

async fn replace_poller(case: &toml::Value, broker: Broker, consumer: &impl Consumer) {
    let database = if case.get("mysql").is_some() { Database::MySql } else { Database::Postgres };
    let deployment = Deployment::new(database, broker).await;
    let config = &deployment.config;
    let text =
        |key| case.get(key).and_then(toml::Value::as_str).unwrap_or("").replace("{name}", &deployment.name);
    deployment.run(&text("sql")).await;
    let url = consumer.declare(&deployment, case).await;
    let old = deployment.write_file("old.json", &text("message"));
    let compare = || run_command(&["preview", "--compare", path_text(&old)], config);

    if case.get("flags").is_some() {
        init(&deployment, &url, &text("order")).assert_rejected(2, &[&text("asks")]);
        assert!(!config.exists());
    }
    init(&deployment, &url, &format!("{} {}", text("order"), text("flags")))
        .assert_stdout(0, &["preview --compare"]);
    if let Some(settings) = case.get("settings") {
        let differences = compare();
        for (key, entries) in settings.as_table().unwrap() {
            for name in entries.as_table().unwrap().keys() {
                differences.assert_stdout(3, &[&format!(" {key}.{name} ")]);
            }
        }
        change_source(&deployment, settings);
    }
    compare().assert_stdout(0, &["matches the old message"]);
    let previews = run_json(&["preview"], config, 0)["messages"].as_array().unwrap().clone();
    run_command(&["migrate"], config).assert_success();
    let deletes_rows = deployment.read_config().contains("\"delete\"");
    if deletes_rows {
        run_command(&["adopt", "--existing-rows", "publish"], config).assert_success();
    }
    let relay = Child::start("relay", config, &[]);
    if deletes_rows {
        deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox", 0).await;
    } else {
        let is_sent = async || run_json(&["status"], config, 0)["outbox"][0]["sent"] == 2;
        deployment.eventually(WAIT_LIMIT, "the pending row is sent", is_sent).await;
    }
    drain(relay).await;

    let [received] = consumer.receive(&deployment).await.try_into().expect("exactly one message arrives");
    for (part, wanted) in serde_json::from_str::<Value>(&text("message")).unwrap().as_object().unwrap() {
        match wanted.as_object().filter(|_| part != "body") {
            Some(entries) => {
                for (name, value) in entries {
                    assert_eq!(received[part][name], *value, "{name}");
                }
            }
            None => assert_eq!(received[part], *wanted, "{part}"),
        }
    }
    assert!(
        previews.iter().any(|it| it["headers"] == received["headers"]),
        "{received} is not in {previews:?}"
    );
    let partition = |preview: &Value| preview["properties"]["partition"].clone();
    assert!(
        received["key"].is_null()
            || previews
                .iter()
                .any(|it| it["key"] == received["key"] && partition(it) == received["partition"])
    );
    run_command(&["doctor"], config).assert_success();
}

/// Checks the applications that use one kind of broker, and returns their number.
async fn replace_pollers(kind: &str, broker: Broker, consumer: impl Consumer) -> usize {
    let mut cases: toml::Table = include_str!("pollers.toml").parse().unwrap();
    cases.retain(|_, case| case["broker"].as_str() == Some(kind));
    for (name, case) in &cases {
        eprintln!("{name}");
        replace_poller(case, broker, &consumer).await;
    }
    cases.len()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, PostgreSQL and RabbitMQ"]
async fn each_rabbitmq_consumer_receives_the_message_of_its_old_poller() {
    assert_eq!(replace_pollers("rabbitmq", Broker::RabbitMq, RabbitMq).await, 5);
}

#[cfg(feature = "kafka")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, PostgreSQL and Kafka"]
async fn each_kafka_consumer_receives_the_message_of_its_old_poller() {
    assert_eq!(replace_pollers("kafka", Broker::Kafka, consumers::Kafka).await, 5);
}

#[cfg(feature = "aws")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and SNS (--full)"]
async fn each_aws_consumer_receives_the_message_of_its_old_poller() {
    assert_eq!(replace_pollers("sns", Broker::Embedded, consumers::Aws("sns")).await, 2);
    assert_eq!(replace_pollers("sqs", Broker::Embedded, consumers::Aws("sqs")).await, 2);
}

async fn on_rabbitmq() -> Deployment {
    let deployment = Deployment::on_sqlite(Broker::RabbitMq);
    deployment.run(TABLE).await;
    RabbitMq::declare_bound(&deployment, "direct", "Paid").await;
    deployment
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn init_accepts_only_a_destination_that_exists_and_that_the_rows_do_not_contradict() {
    let deployment = on_rabbitmq().await;
    let init = |flags| init_unordered(&deployment, flags);

    init("--queue {name}-typo").assert_rejected(2, &["-typo\" does not exist"]);
    init("--exchange {name}-typo --routing-key k").assert_rejected(2, &["-typo\" does not exist"]);
    init("--exchange {name}").assert_rejected(2, &["--routing-key KEY"]);
    init("--topic {name}").assert_rejected(2, &["--topic applies only to Kafka"]);
    init("--queue {event_type}").assert_rejected(2, &["\"Paid\"", "do not exist"]);
    assert!(!deployment.config.exists());
    init("--route Paid={name}-points --route Veiwed=exchange:{name}/k").assert_stdout(
        3,
        &["{\"Mistyped\", \"Viewed\"} have no route", "{\"Veiwed\"}. Check their spelling"],
    );
    init("--route Paid={name}-points --route Viewed=exchange:{name}/k --route Mistyped={name}-points")
        .assert_stdout(0, &["routing key \"k\""]);
    init("--name {name}-new").assert_stdout(0, &["nothing reads it yet"]);

    let list = format!("[\"{}\", \"other\"]", deployment.queue_name("points"));
    deployment.run(&format!("ALTER TABLE outbox ADD goes_to TEXT DEFAULT '{list}'; UPDATE outbox SET payload = NULL WHERE id = 'd'")).await;
    init("--queue {name}-points").assert_rejected(2, &["unused column goes_to"]);
    let ordered = "--queue {name}-points --accept goes_to --column sequence=id";
    self::init(&deployment, &deployment.broker.url(), ordered)
        .assert_stdout(0, &["mode = \"ordered\"", "NULL payload"]);
    deployment
        .run("ALTER TABLE outbox DROP goes_to; UPDATE outbox SET aggregate_id = X'ff' WHERE id = 'd'")
        .await;
    init("--queue {name}-points").assert_stdout(3, &["not UTF-8"]);

    deployment.run("ALTER TABLE outbox ADD destination TEXT DEFAULT 'billing'").await;
    init("--queue {name}-points").assert_rejected(2, &["\"billing\" from the column destination"]);
    deployment.run("UPDATE outbox SET destination = 'amq.fanout'").await;
    init("--exchange {name}").assert_rejected(2, &["--exchange-column destination"]);
    deployment.run("UPDATE outbox SET sent_at = NULL; ALTER TABLE outbox DROP destination").await;
    init("").assert_stdout(0, &["nothing reads it yet"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn the_rows_of_another_job_need_no_destination_and_are_not_previewed() {
    let deployment = on_rabbitmq().await;
    let name = &deployment.name;
    deployment
        .run(&format!(
            "ALTER TABLE outbox ADD exchange TEXT DEFAULT 'INTERNAL'; UPDATE outbox SET exchange = '{name}' WHERE type = 'Paid'"
        ))
        .await;
    let init = |flags: &str| init_unordered(&deployment, &format!("--routing-key Paid {flags}"));

    init("--exchange {name}").assert_rejected(2, &["INTERNAL"]);
    init("--exchange-column exchange --pending type=Paid").assert_success();
    init("--exchange {name} --pending type=it's").assert_rejected(2, &["without control characters"]);
    init("--exchange {name} --pending type=Paid").assert_success();

    let preview = run_json(&["preview"], &deployment.config, 0);
    let types: Vec<_> =
        preview["messages"].as_array().unwrap().iter().map(|it| it["type"].as_str()).collect();
    assert_eq!(types, [Some("Paid")]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn doctor_reports_a_route_to_a_missing_queue_until_its_key_is_corrected() {
    let deployment = on_rabbitmq().await;
    let config = &deployment.config;
    let queue = deployment.queue_name("points");
    init_unordered(&deployment, "--queue {name}-points").assert_success();
    run_command(&["migrate"], config).assert_success();
    deployment.copy_parsed_config("consign.toml", |config| {
        config["destination"]["main"].as_table_mut().unwrap().remove("queue");
        config["route"][0]["key"] = format!("{queue}-typo").into();
    });

    run_command(&["doctor"], config).assert_stdout(1, &["route-target-missing", "-typo"]);
    deployment.replace_in_config("-typo", "");
    run_command(&["doctor"], config).assert_success();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn a_table_that_gets_consigns_columns_needs_its_destination_too() {
    let deployment = on_rabbitmq().await;
    deployment.run("ALTER TABLE outbox ADD status TEXT DEFAULT 'NEW'; UPDATE outbox SET status = 'SENT' WHERE id = 'a'").await;
    let init = |flags| init_unordered(&deployment, flags);

    init("--add-columns").assert_rejected(2, &["--queue NAME"]);
    init("--add-columns --queue {name}-points").assert_stdout(0, &["Paid (event b of outbox)", "[2]"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn only_the_types_of_an_optional_route_are_sent_without_a_subscriber() {
    let deployment = on_rabbitmq().await;
    let config = &deployment.config;
    init_unordered(&deployment, "--exchange {name} --routing-key {event_type} --route Viewed=seen")
        .assert_success();
    deployment.replace_in_config("key = \"seen\"", "key = \"seen\"\nsubscribers = \"optional\"");
    run_command(&["migrate"], config).assert_success();

    let relay = Child::monitored("relay", config, &[]);
    deployment.until(WAIT_LIMIT, SENT, 3).await;
    relay.until_metric("consign_publishes_total", "outcome=\"confirmed\"", |publishes| publishes == 2).await;
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_retry_outbox WHERE last_error LIKE '%312%'", 1)
        .await;
    drain(relay).await;

    assert_eq!(deployment.lines("SELECT type FROM outbox WHERE sent_at IS NULL").await, ["Mistyped"]);
    assert_eq!(RabbitMq.receive(&deployment).await.len(), 1);
}

#[cfg(feature = "kafka")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka (--full)"]
async fn compare_reads_the_pollers_records_from_the_topic_and_not_consigns_own() {
    let deployment = Deployment::on_sqlite(Broker::Kafka);
    deployment.run(TABLE).await;
    consumers::Kafka::create_topics(&deployment).await;
    init_unordered(&deployment, "--topic {name}").assert_success();
    let compare = || run_command(&["preview", "--compare", "--ignore", "partition"], &deployment.config);

    deployment.produce_with(&["ce_source=consign/main"], "k1|[1]\n");
    compare().assert_rejected(2, &["no recent record of the poller"]);
    deployment.produce_with(&[], "k1|[ 1 ]\n");
    compare().assert_stdout(0, &["Paid (event a of outbox) matches", "types [\"Mistyped\", \"Viewed\"]"]);
    deployment.produce_with(&["tenant=7"], "other|[3]\n");
    compare().assert_stdout(
        3,
        &["Viewed (event c of outbox) differs", "columns.aggregate_id", "header_columns.tenant"],
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ (--full)"]
async fn an_existing_rocketmq_topic_is_used_as_it_is() {
    let deployment = Deployment::on_sqlite(Broker::RocketMq);
    deployment.run(TABLE).await;
    let topic = deployment.topic();
    let name_server = crate::harness::environment("CONSIGN_TEST_ROCKETMQ_NAMESRV");
    let init = || init_unordered(&deployment, &format!("--topic {topic} --name-server {name_server}"));
    init().assert_rejected(2, &["does not exist"]);
    let admin = deployment.rocketmq_admin();
    admin.create_topic(&topic, consign_rocketmq::TopicKind::Normal, 3).await.unwrap();
    let is_routed = async || matches!(admin.route(&topic).await, Ok(Some(_)));
    deployment.eventually(WAIT_LIMIT, "the name server knows the topic", is_routed).await;

    init().assert_stdout(0, &["tag = Paid", "--column tag=NAME"]);

    run_command(&["migrate"], &deployment.config).assert_success();
    let _relay = Child::start("relay", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, SENT, 4).await;
    assert!(deployment.read_config().contains("queues = 3"));
}
