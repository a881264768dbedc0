//! `status`, the metrics, `trace`, `doctor` and `skip` on Kafka.

use consign_broker::kafka::{Admin, ConnectOptions};
use consign_testkit::process::{Process, Signal};
use consign_testkit::waiting::{PATIENCE, wait_until};

use super::{POINTS, paid, start_service};
use crate::harness::command::{run_command, until_listed};
use crate::harness::kafka::{EXAMPLE, kcat};
use crate::harness::{Deployment, assert_contains, environment};
use crate::web::Client;

const EXTERNAL: &str =
    "[[consumer]]\nname = 'billing'\nsource = \"points\"\ngroup = \"points-sms\"\nexternal = true";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn an_operator_sees_the_lag_finds_a_record_skips_it_and_accepts_a_loss() {
    let second = &EXAMPLE[EXAMPLE.rfind("[[consumer]]").unwrap()..];
    let deployment =
        Deployment::kafka_example(&[(second, EXTERNAL), ("partitions = 3", "partitions = 1")]).await;
    let topic = &deployment.name;
    let award = format!("{}-award", deployment.name);
    let sms = format!("{}-sms", deployment.name);
    let admin = Admin::new(ConnectOptions::parse(&environment("CONSIGN_TEST_KAFKA_URL")).unwrap()).unwrap();
    let skip = |consumer: &str, more: &[&str]| {
        let arguments =
            ["skip", "--consumer", consumer, "--partition", "0", "--reason", "too big", "--actor", "ana"];
        run_command(&[&arguments, more].concat(), &deployment.config)
    };
    let shows = |arguments: &[&str], parts: &[&str]| {
        let output = run_command(arguments, &deployment.config).stdout;
        assert_contains(&output.split_whitespace().collect::<Vec<_>>().join(" "), parts);
    };
    let mut program = start_service(&deployment).await;
    deployment
        .run(
            r#"INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, created_at)
           VALUES ('e-1', 1, 'OrderPaid', '{"orderId":1,"userId":7,"amount":10}', now() - interval '1 day')"#,
        )
        .await;
    deployment.until(PATIENCE, POINTS, 10).await;
    deployment.until_sent(PATIENCE, 1).await;

    // The external consumer is a member of its group, and commits nothing.
    let mut service = kcat(&[
        "-u",
        "-X",
        "enable.auto.offset.store=false",
        "-X",
        "auto.offset.reset=earliest",
        "-G",
        &sms,
        topic,
    ]);
    let service = Process::spawn(&mut service, deployment.config.with_file_name("kcat.log")).unwrap();
    wait_until("the service has joined", async || service.log().contains("assigned:")).await;
    skip("billing", &["--offset", "0"]).assert_stderr(1, &["stop all its consumers"]);
    service.signal(Signal::TERM).unwrap();
    shows(&["trace", "e-1"], &["partition 0, at offset 0", "the group has not reached it yet"]);
    let client = Client::of(&program).await;
    client.until("/metrics", "consign_queue_messages{consumer=\"billing\"} 1").await;
    client.until("/metrics", "consign_queue_partitions{consumer=\"billing\",state=\"lost\"} 0").await;
    program.drain(PATIENCE).await;
    wait_until("the group is empty", async || admin.commit(&award, topic, 0, 1).await.is_ok()).await;

    deployment.produce(&(paid(2, 7) + &paid(3, 7)));
    skip(&award, &["--offset", "2"]).assert_stderr(1, &["next record is at offset 1"]);
    skip(&award, &["--offset", "1", "--dry-run"]).assert_stdout(0, &["planned"]);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_dead_delivery").await, 0);
    // Interrupt the command between the dead letter and the commit.
    deployment.run("ALTER TABLE consign_audit RENAME TO hidden").await;
    skip(&award, &["--offset", "1"]).assert_stderr(1, &["consign_audit"]);
    deployment.run("ALTER TABLE hidden RENAME TO consign_audit").await;
    skip(&award, &["--offset", "1"]).assert_stdout(0, &["continues at offset 2"]);
    skip(&award, &["--offset", "1", "--json"]).assert_stdout(0, &["unchanged"]);
    run_command(&["dead", "show", "delivery:1"], &deployment.config)
        .assert_stdout(0, &["skipped by ana: too big", "consign-record-offset"]);

    wait_until("the service has left", async || admin.commit(&sms, topic, 0, 99).await.is_ok()).await;
    shows(
        &["status", "--details"],
        &[&format!("{award} {topic} 1 0"), &format!("{sms} 0 99 0 3"), "recreated"],
    );
    run_command(&["doctor"], &deployment.config).assert_stdout(1, &["--partition 0 --lost"]);
    skip("billing", &["--lost"]).assert_stdout(0, &["continues at offset 0"]);
    let audit =
        deployment.lines("SELECT action FROM consign_audit WHERE detail LIKE '%too big' ORDER BY id").await;
    assert_eq!(audit, ["record_skip", "lost_records_accept"]);

    let _program = start_service(&deployment).await;
    deployment
        .until(PATIENCE, "SELECT COUNT(*) FROM consumed_operation WHERE business_key = 'order:3:paid'", 1)
        .await;
    assert_eq!(deployment.number(POINTS).await, 20);
    run_command(&["dead", "requeue", "delivery:1"], &deployment.config).assert_stdout(0, &[]);
    deployment.until(PATIENCE, POINTS, 30).await;
}

/// <https://github.com/confluentinc/librdkafka/issues/3917>
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka (--full)"]
async fn skipped_records_are_progress_and_one_offset_is_tolerated_unless_an_event_waits() {
    let second = &EXAMPLE[EXAMPLE.rfind("[[consumer]]").unwrap()..];
    let external = format!(
        "{EXTERNAL}\nevents = ['OrderPaid']\n\
         applied = {{ table = 'billed', key = '{{id}}' }}\n[reconcile]\nverify_seconds = 1"
    );
    let deployment =
        Deployment::kafka_example(&[(second, &external), ("partitions = 3", "partitions = 1")]).await;
    let topic = &deployment.name;
    let group = format!("{topic}-sms");
    let admin = Admin::new(ConnectOptions::parse(&environment("CONSIGN_TEST_KAFKA_URL")).unwrap()).unwrap();
    deployment.run("CREATE TABLE billed (id TEXT PRIMARY KEY); INSERT INTO billed VALUES ('e-0')").await;
    let program = start_service(&deployment).await;

    deployment.produce_in_transaction(&["ce_type=OrderViewed"], "1|{}\n");
    program.until_metric("consign_queue_offset", "-award", |offset| offset == 2).await;

    admin.commit(&group, topic, 0, 1).await.unwrap();
    program.until_metric("consign_queue_partitions", "\"billing\",state=\"late\"", |late| late == 1).await;
    program.until_metric("consign_queue_caught_up", "billing", |is_caught_up| is_caught_up == 1).await;
    run_command(&["status"], &deployment.config).assert_stdout(0, &["OK: no problem found"]);

    admin.commit(&group, topic, 0, 2).await.unwrap();
    deployment.insert_payment("e-1", 1, 7, 10).await;
    program.until_metric("consign_queue_caught_up", "billing", |is_caught_up| is_caught_up == 0).await;
    program.until_metric("consign_queue_partitions", "\"billing\",state=\"late\"", |late| late == 1).await;
    until_listed(&deployment.config, "group-lagging").await;
}
