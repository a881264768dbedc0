//! What the running relays of a source table report.

use std::path::PathBuf;

use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, in_parallel, set_up, until_no_problem, until_problem};
use crate::harness::config::{COMPETING, base_config};
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};

const CODE: &str = "source-pending-differs";
const BILLING: &str = r#"pending = { sent_at = "NULL", service = "billing" }"#;
const SHIPPING: &str = r#"pending = { sent_at = "NULL", service = "shipping" }"#;

pub async fn deploy(database: Database) -> Deployment {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deployment
        .run("CREATE TABLE outbox (id INT PRIMARY KEY, service TEXT, type TEXT, payload TEXT, sent_at TIMESTAMP NULL)")
        .await;
    deployment
}

/// Writes a config for the table of [`deploy`], and creates its retry table.
pub fn write_config(deployment: &Deployment, table: &str, retry_table: &str, pending: &str) -> PathBuf {
    let text = format!(
        "{}[destination.main]\ntype = 'embedded'\npath = 'queue.db'\n\
         [[destination.main.queue]]\nname = 'all'\nbindings = ['*']\n\
         [[route]]\nevent_type = '*'\ndestination = 'main'\n\
         [[outbox]]\nname = 'events'\nid_prefix = 'events-'\ntable = '{retry_table}'\n\
         [outbox.source]\ntable = '{table}'\n{pending}\nsent = {{ sent_at = 'NOW' }}\n\
         columns = {{ event_id = 'id', event_type = 'type', payload = 'payload' }}\n",
        base_config(&deployment.store_url())
    );
    let config = deployment.write_file(&format!("{table}.{retry_table}.toml"), &text);
    set_up(&config);
    config
}

/// The second relay spells the table as `spelling`. It stands by if it has the retry table of the first.
async fn check_relays(database: Database, spelling: &str, retry_table: &str) {
    let deployment = deploy(database).await;
    let billing = write_config(&deployment, "outbox", "retry", BILLING);
    let shipping = write_config(&deployment, spelling, retry_table, SHIPPING);

    let first = Child::start("relay", &billing, &[]);
    let second = Child::start("relay", &shipping, &[]);

    for (relay, config) in [(&first, &billing), (&second, &shipping)] {
        assert_contains(&until_problem(config, CODE).await, &[BILLING, SHIPPING]);
        assert_eq!(doctor_finding(config, CODE).unwrap()["severity"], "error");
        relay.until_lines(WAIT_LIMIT, &["ERROR", BILLING, SHIPPING, "give all relays"], 1).await;
    }

    drain(second).await;
    let agreeing = write_config(&deployment, spelling, retry_table, BILLING);
    let second = Child::start("relay", &agreeing, &[]);
    deployment
        .until(
            WAIT_LIMIT,
            "SELECT COUNT(*) FROM consign_process WHERE subject LIKE 'pending %' AND facts LIKE '%billing%'",
            2,
        )
        .await;
    until_no_problem(&billing).await;
    assert!(!second.log().contains("disagree"), "{}", second.log());
    drain(first).await;
    drain(second).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn relays_with_different_pending_settings_are_reported_until_they_agree() {
    in_parallel!(
        check_relays(Database::Postgres, "public.outbox", "other_retry"),
        check_relays(Database::Sqlite, "OUTBOX", "retry"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_another_program_marks_first_is_reported() {
    const CODE: &str = "source-marked-by-others";
    let deployment = deploy(Database::Sqlite).await;
    let config = write_config(&deployment, "outbox", "retry", BILLING);
    // The trigger stands for a program that always marks a row just before the relay does.
    deployment
        .run(
            "CREATE TRIGGER poller BEFORE UPDATE ON outbox BEGIN
                 UPDATE outbox SET sent_at = CURRENT_TIMESTAMP WHERE id = OLD.id; SELECT RAISE(IGNORE);
             END",
        )
        .await;

    let relay = Child::start("relay", &config, &[]);
    // A row does not count if the relay has lost its lease meanwhile, so rows keep coming.
    let is_logged = async || {
        deployment
            .run("INSERT INTO outbox SELECT COUNT(*) + 1, 'billing', 'T', '{}', NULL FROM outbox")
            .await;
        relay.log().contains(CODE)
    };
    deployment.eventually(WAIT_LIMIT, "the relay warns", is_logged).await;

    assert_contains(&until_problem(&config, CODE).await, &["another program marked"]);
    let warns =
        async || doctor_finding(&config, CODE).is_some_and(|finding| finding["severity"] == "warning");
    deployment.eventually(WAIT_LIMIT, "doctor warns", warns).await;
}

/// Writes a config that publishes the table of [`deploy`] in order. Events of the type `T` go to a queue with room for
/// one message, and those of the type `Other` to a queue without a limit.
fn write_rabbitmq_config(deployment: &Deployment, url: &str) -> PathBuf {
    let queue = deployment.queue_name("audit");
    let other = deployment.queue_name("points");
    let text = format!(
        "{}[destination.main]\ntype = 'rabbitmq'\nurl = '{url}'\nexchange = {{ name = '{}' }}\n\
         queue = [{{ name = '{queue}', type = 'classic', bindings = ['T'], max_length = 1, overflow = 'reject-publish' }},\n\
         {{ name = '{other}', type = 'classic', bindings = ['Other'] }}]\n\
         [[route]]\nevent_type = '*'\ndestination = 'main'\n\
         [[outbox]]\nid_prefix = 'e-'\ntable = 'retry'\n\
         [outbox.source]\ntable = 'outbox'\npending.sent_at = 'NULL'\nsent.sent_at = 'NOW'\n\
         columns = {{ event_id = 'id', event_type = 'type', aggregate_id = 'service', sequence = 'id' }}\n",
        base_config(&deployment.store_url()),
        deployment.name
    );
    let config = deployment.write_file("consign.toml", &text);
    set_up(&config);
    config
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ"]
async fn rows_that_a_full_queue_refuses_wait_in_their_table_and_are_reported() {
    let deployment = deploy(Database::Postgres).await.with_broker(Broker::RabbitMq);
    let config = write_rabbitmq_config(&deployment, &Broker::RabbitMq.url());
    let queue = deployment.queue_name("audit");
    deployment.run("INSERT INTO outbox (id, type, payload) VALUES (1, 'T', '{}'), (2, 'T', '{}')").await;

    let relay = Child::start("relay", &config, &[]);

    assert_contains(
        &until_problem(&config, "source-rows-waiting").await,
        &["e-2", "nack", r#"route key "T""#],
    );
    assert_eq!(deployment.number("SELECT COUNT(*) FROM retry").await, 0);
    let client = RabbitMqClient::open(Broker::RabbitMq).await;
    assert_eq!(client.take(&queue).await.unwrap().id, "e-1");
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox WHERE sent_at IS NULL", 0).await;
    assert_eq!(client.take(&queue).await.unwrap().id, "e-2");
    until_no_problem(&config).await;
    drain(relay).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ"]
async fn a_backlog_for_a_full_queue_does_not_hold_up_another_queue() {
    let deployment = deploy(Database::Postgres).await.with_broker(Broker::RabbitMq);
    let config = write_rabbitmq_config(&deployment, &Broker::RabbitMq.url());
    deployment
        .run(
            "INSERT INTO outbox (id, service, type, payload)
             SELECT n, n, CASE n WHEN 1001 THEN 'Other' ELSE 'T' END, '{}' FROM generate_series(1, 1001) n",
        )
        .await;

    let relay = Child::start("relay", &config, &[]);

    deployment.until(WAIT_LIMIT, "SELECT COUNT(sent_at) FROM outbox WHERE type = 'Other'", 1).await;
    drain(relay).await;
    let client = RabbitMqClient::open(Broker::RabbitMq).await;
    assert_eq!(client.take(&deployment.queue_name("points")).await.unwrap().id, "e-1001");
    assert_eq!(deployment.number("SELECT COUNT(sent_at) FROM outbox WHERE type = 'T'").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ (--full)"]
async fn a_relay_that_cannot_reach_its_broker_is_reported_while_rows_wait() {
    let deployment = deploy(Database::Postgres).await.with_broker(Broker::RabbitMq);
    let (proxy, url) = deployment.start_broker_proxy().await;
    let config = write_rabbitmq_config(&deployment, &url);
    proxy.refuse();
    let insert = "INSERT INTO outbox (id, service, type, payload) VALUES (1, 'a', 'T', '{}')";
    deployment.run(insert).await;

    let relay = Child::start("relay", &config, &[]);

    assert_contains(&until_problem(&config, "source-rows-waiting").await, &["cannot reach destination main"]);
    deployment.run("DELETE FROM outbox").await;
    until_no_problem(&config).await;
    deployment.run(insert).await;
    until_problem(&config, "source-rows-waiting").await;
    proxy.heal();
    until_no_problem(&config).await;
    drain(relay).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_wait_behind_a_dead_letter_show_in_doctor_and_the_metrics() {
    let deployment = deploy(Database::Sqlite).await;
    let config = write_config(&deployment, "outbox", "retry", "pending.sent_at = 'NULL'");
    let text = std::fs::read_to_string(&config).unwrap();
    let text = text.replace("columns = {", "columns = { sequence = 'id', aggregate_id = 'service',");
    std::fs::write(&config, text.replace(COMPETING, "mode = 'ordered'\n")).unwrap();
    set_up(&config);
    deployment
        .run("INSERT INTO retry (event_id, aggregate_id, event_type, payload, status) VALUES ('events-1', 'a', 'T', '{}', 'DEAD')")
        .await;
    deployment
        .run("INSERT INTO outbox (id, service, type) VALUES (2, 'a', 'T'), (3, 'a', 'T'), (4, 'b', 'T')")
        .await;

    let relay = Child::monitored("relay", &config, &[]);

    relay.until_metric("consign_order_blocked_aggregates", "", |blocked| blocked == 1).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox WHERE sent_at IS NULL", 2).await;
    let finding = doctor_finding(&config, "order-blocked").expect("two rows wait");
    assert_eq!(finding["text"], "dead letters block 2 events of 1 aggregate, such as \"a\"");
    drain(relay).await;
}
