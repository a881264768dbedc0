//! What the dashboard shows of an outage and of a loss, on each kind of broker.

use consign_conformance::proxy::Cut;

use super::super::reconcile::reconcile;
use super::{EVERY_SECOND, after_rounds, pay, purge_queue, until, until_idle, use_external_consumer};
use crate::harness::command::{lists_problem, set_up, until_listed};
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

const AWARDS: &str = "SELECT COUNT(*) FROM consumed_operation WHERE consumer_name LIKE '%award'";

async fn an_outage_is_one_notice_and_a_loss_leads_to_its_event(deployment: Deployment) {
    set_up(&deployment.config);
    let (proxy, url) = deployment.start_broker_proxy().await;
    // RocketMQ's client would otherwise connect to the addresses that the server names.
    let options = if matches!(deployment.broker, Broker::RocketMq) { "?access_points_only=true" } else { "" };
    deployment.replace_in_config(&deployment.broker.url(), &format!("{url}{options}"));
    deployment.append_config(EVERY_SECOND);
    let run = Child::monitored("run", &deployment.config, &[]);
    let client = Client::of(&run).await;
    until_idle(&deployment).await;
    pay(&deployment, [1]).await;
    deployment.until(WAIT_LIMIT, AWARDS, 1).await;

    proxy.refuse();
    proxy.cut(Cut::Reset);
    deployment.insert_payment("e-2", 2, 7, 10).await;

    let page = client.until("/", "The destination accepts no messages").await;
    assert_eq!(page.matches("notice problem").count(), 1, "{page}");

    proxy.heal();
    deployment.until(3 * WAIT_LIMIT, AWARDS, 2).await;
    until(&deployment, |line| line["matched"] == 2).await;
    after_rounds(&deployment, 2).await;

    // A restore loses the newest marker. Some brokers show that only while later events are applied.
    deployment.run("DELETE FROM consumed_operation WHERE business_key = 'order:2:paid'").await;
    let mut order = 2;
    while !lists_problem(&deployment.config, "events-not-applied") {
        order += 1;
        assert!(order < 60, "the loss of e-2 was not reported");
        pay(&deployment, [order]).await;
        after_rounds(&deployment, 1).await;
    }

    let page = client.until("/", "the consumer has not applied them").await;
    let link = crate::web::quoted(&page, " href=")
        .into_iter()
        .find(|it| it.starts_with("/reconcile?check="))
        .unwrap();
    assert_contains(&client.get(&link).await.body, &["order:2:paid", "/event?id=e-2\""]);
    assert_contains(&client.get("/search?q=2").await.body, &["award: not applied yet"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn the_dashboard_shows_an_outage_and_a_loss_on_rabbitmq() {
    an_outage_is_one_notice_and_a_loss_leads_to_its_event(Deployment::on_mysql_and_rabbitmq().await).await;
}

#[cfg(feature = "kafka")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka (--full)"]
async fn the_dashboard_shows_an_outage_and_a_loss_on_kafka() {
    let deployment =
        Deployment::kafka_example(&[("publish_deadline_seconds = 40", "publish_deadline_seconds = 10")])
            .await;
    an_outage_is_one_notice_and_a_loss_leads_to_its_event(deployment).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn the_dashboard_shows_an_outage_and_a_loss_on_rocketmq() {
    an_outage_is_one_notice_and_a_loss_leads_to_its_event(Deployment::rocketmq_example(|_| {}).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_calls_purged_messages_neither_consistent_nor_behind() {
    const STATE: &str = "subject LIKE 'verification %award'";
    let deployment = Deployment::on_sqlite_and_embedded().await;
    // The verdict on an external consumer's events waits for its `processing_seconds`.
    use_external_consumer(&deployment).await;
    deployment.replace_in_config("external = true", "external = true\nprocessing_seconds = 600");
    let relay = Child::monitored("relay", &deployment.config, &[]);
    let client = Client::of(&relay).await.on_a_page();
    until_idle(&deployment).await;
    assert_contains(&client.get("/reconcile?language=zh").await.body, &["近期没有事件"]);
    pay(&deployment, 1..=3).await;
    until(&deployment, |line| line["waiting"] == 2).await;

    client.post("/reconcile", "action=run").await;

    assert!(!client.until("/reconcile", "not known yet").await.contains("consistent"));

    // Make the last round an hour later than the events.
    purge_queue(&deployment).await;
    let is_empty = format!(
        "SELECT COUNT(*) FROM consign_process WHERE {STATE} AND facts LIKE '%\"is_queue_empty\":true%'"
    );
    deployment.until(WAIT_LIMIT, &is_empty, 1).await;
    drop(relay);
    let later = "'state ' || json_set(substr(facts, 7), '$.checked_at.secs', unixepoch() + 3600)";
    let postdate = format!("UPDATE consign_process SET facts = {later} WHERE {STATE}");
    deployment.run(&postdate).await;

    let problem = until_listed(&deployment.config, "events-gone").await;
    assert_contains(&problem.to_string(), &["the queue is empty", "--repair"]);
    assert!(!lists_problem(&deployment.config, "queue-backlog"));

    let dashboard = Child::monitored("dashboard", &deployment.config, &[]);
    let check = format!("/reconcile?check={}", problem["subject"]["name"].as_str().unwrap());
    let client = Client::of(&dashboard).await;
    // Each round of this dashboard resets the time, so retry.
    let mut page = String::new();
    for _ in 0..20 {
        deployment.run(&postdate).await;
        page = client.get(&check).await.body;
        if page.contains("--reported --repair") {
            break;
        }
    }
    assert_eq!(page.matches("href=\"/event?id=").count(), 2, "{page}");
    assert!(!page.contains("No discrepancies") && page.contains("--reported --repair"), "{page}");

    drop(dashboard);
    deployment.run(&postdate).await;
    reconcile(&deployment, "--reported --repair --allow applied-table --yes", 3);
    assert_eq!(deployment.count_status("NEW").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_that_has_skipped_no_key_is_consistent() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config("[reconcile]\ngrace_seconds = 1\n");
    let run = Child::monitored("run", &deployment.config, &[]);
    let client = Client::of(&run).await.on_a_page();
    pay(&deployment, [1]).await;
    deployment.until(WAIT_LIMIT, AWARDS, 1).await;
    let is_old = "SELECT COUNT(*) FROM consumed_operation WHERE applied_at < datetime('now', '-2 seconds')";
    deployment.until(WAIT_LIMIT, is_old, 1).await;

    client.post("/reconcile", "action=run").await;

    assert!(!client.until("/reconcile", "consistent").await.contains("not known yet"));
}
