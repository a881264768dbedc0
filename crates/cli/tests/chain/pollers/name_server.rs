//! `init` for a team that has only the address of RocketMQ's name server.

use consign_rocketmq::TopicKind;

use crate::harness::command::{CommandOutput, doctor_finding, run_command, set_up};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains, environment};

const TABLE: &str = "CREATE TABLE local_message (id BIGINT AUTO_INCREMENT PRIMARY KEY, tag VARCHAR(32), `keys` VARCHAR(32),
        aggregate_id VARCHAR(32), body TEXT, status VARCHAR(16) NOT NULL, KEY (status, id));
    INSERT INTO local_message VALUES (1, 'Paid', 'order-1', 'a', '[1]', 'SENT'), (2, 'Paid', 'order-2', 'a', '[2]', 'NEW')";

fn init(deployment: &Deployment, flags: &str) -> CommandOutput {
    let name_server = environment("CONSIGN_TEST_ROCKETMQ_NAMESRV");
    let store = deployment.store_url();
    let mut arguments = vec!["init", "--database", &store, "--name-server", &name_server, "--yes", "--force"];
    arguments.extend(flags.split(' '));
    run_command(&arguments, &deployment.config)
}

async fn until_routed(deployment: &Deployment) {
    let admin = deployment.rocketmq_admin();
    let is_routed = async || matches!(admin.route(&deployment.topic()).await, Ok(Some(_)));
    deployment.eventually(WAIT_LIMIT, "the name server knows the topic", is_routed).await;
}

pub async fn create_topic(deployment: &Deployment, kind: TopicKind) {
    let admin = deployment.rocketmq_admin();
    let is_created = async || admin.create_topic(&deployment.topic(), kind.clone(), 3).await.is_ok();
    deployment.eventually(WAIT_LIMIT, "the broker creates the topic", is_created).await;
    until_routed(deployment).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_local_message_table_is_published_without_a_proxy() {
    let deployment = Deployment::new(Database::MySql, Broker::RocketMq).await;
    let config = &deployment.config;
    let topic = deployment.topic();
    let flags = format!("--table local_message --topic {topic}");
    deployment.run(TABLE).await;
    init(&deployment, &flags).assert_rejected(2, &["does not exist"]);
    create_topic(&deployment, TopicKind::Normal).await;

    init(&deployment, &flags).assert_stdout(0, &["The hash of aggregate_id selects the queue"]);
    run_command(&["preview"], config).assert_stdout(0, &["tag = Paid", "order-2"]);
    run_command(&["migrate"], config).assert_success();
    run_command(&["doctor"], config).assert_success();
    let _service = Child::start("run", config, &[]);

    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM local_message WHERE status = 'SENT'", 2).await;
    let admin = deployment.rocketmq_admin();
    // Java's hash of "a" is 97, which selects the second of three queues.
    let has_arrived = async || {
        let Ok(masters) = admin.masters().await else { return false };
        admin.end_offset(&masters[0].address, &topic, 1).await.is_ok_and(|end| end > 0)
    };
    deployment.eventually(WAIT_LIMIT, "the key's queue has the message", has_arrived).await;
    assert!(!deployment.read_config().contains("rocketmq://"));
    assert_contains(&deployment.read_config(), &["\n# message_ids = ", "\n# external = true"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ (--full)"]
async fn a_new_ordered_outbox_gets_an_ordinary_topic_and_doctor_looks_up_other_topics() {
    let deployment = Deployment::on_sqlite(Broker::RocketMq);
    let topic = deployment.topic();

    init(&deployment, &format!("--name {topic} --ordered yes")).assert_stdout(0, &["orderly mode"]);
    set_up(&deployment.config);
    until_routed(&deployment).await;

    let text = deployment.read_config();
    assert_contains(&text, &["mode = \"ordered\""]);
    assert!(!text.contains("fifo") && !text.contains("rocketmq://"), "{text}");
    run_command(&["doctor"], &deployment.config).assert_success();
    deployment.replace_in_config("event_type = \"*\"", "event_type = \"Paid\"");
    deployment.replace_in_config("\nkey = \"", "\nkey = \"{event_type}-");
    assert_eq!(doctor_finding(&deployment.config, "route-target-missing").unwrap()["severity"], "warning");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn a_new_outbox_gets_ordered_mode_also_for_a_fifo_topic() {
    let deployment = Deployment::new(Database::MySql, Broker::RocketMq).await;
    let topic = deployment.topic();

    init(&deployment, &format!("--name {topic}"))
        .assert_stdout(0, &["orderly mode", "holds back the later events"]);

    create_topic(&deployment, TopicKind::Fifo).await;
    init(&deployment, &format!("--topic {topic}")).assert_stdout(0, &["holds back the later events"]);
}
