//! Routing of events: bindings, exchanges, size limits, queue types, TLS, renamed tables and missing routes.

use crate::harness::command::{run_command, set_up};
use crate::harness::config::{base_config, catch_all_config};
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains, environment};

/// amqp-node/amqplib#115, jakubkulhan/bunny#25. RabbitMQ confirms an unroutable message after returning it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_unroutable_event_is_not_sent_until_a_binding_exists() {
    let deployment = Deployment::migrated().await;
    let name = deployment.name.clone();
    let unbound = catch_all_config(&deployment, &Broker::RabbitMq.url(), "")
        .replace("bindings = [\"#\"]", "bindings = []");
    let config = deployment.write_file("unbound.toml", &unbound);
    run_command(&["topology", "apply"], &config).assert_success();
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq).await;
    deployment.insert_event("e-1", "OrderPaid", "{}").await;

    let relay = Child::start("relay", &config, &[]);
    deployment.until_at_least(WAIT_LIMIT, "SELECT CAST(attempts AS SIGNED) FROM outbox_event", 2).await;

    assert_eq!(deployment.count_status("SENT").await + deployment.count_status("DEAD").await, 0);
    let error = deployment.first_value("SELECT last_error FROM outbox_event").await;
    assert_contains(&error, &["312", "OrderPaid"]);
    assert!(relay.log().contains("message was unroutable"), "{}", relay.log());

    rabbitmq.bind(&format!("{name}-audit"), &name, "OrderPaid").await;
    deployment.until_sent(WAIT_LIMIT, 1).await;

    assert_eq!(deployment.take_published_ids().await, ["e-1"]);
    drop(relay);
}

/// MassTransit/MassTransit#6216. Each publish to a missing exchange closes the channel.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn rows_for_a_missing_exchange_do_not_block_other_rows() {
    let deployment = Deployment::migrated().await;
    let name = deployment.name.clone();
    let broker = Broker::RabbitMq.url();
    let good = catch_all_config(&deployment, &broker, "");
    let config = deployment.write_file("good.toml", &good);
    run_command(&["topology", "apply"], &config).assert_success();
    let both = format!(
        "{good}\n[destination.nowhere]\ntype = \"rabbitmq\"\nurl = \"{broker}\"\nexchange = {{ name = \"{name}-nowhere\" }}\n"
    );
    let config = deployment.write_file("both.toml", &both);
    for row in 0..40 {
        deployment.insert_event(&format!("e-{row:02}"), "OrderPaid", "{}").await;
    }
    deployment
        .run("UPDATE outbox_event SET destination = 'nowhere' WHERE event_id LIKE '%3' OR event_id = 'e-00'")
        .await;
    assert_eq!(deployment.number("SELECT COUNT(*) FROM outbox_event WHERE destination = 'nowhere'").await, 5);

    let relay = Child::start("relay", &config, &[]);
    deployment.until_sent(WAIT_LIMIT, 35).await;
    let attempts = "SELECT MAX(attempts) FROM outbox_event WHERE destination = 'nowhere'";
    deployment.until_at_least(WAIT_LIMIT, attempts, 2).await;
    // An event inserted later is not blocked either.
    deployment.insert_event("late", "OrderPaid", "{}").await;
    deployment.until_sent(WAIT_LIMIT, 36).await;

    assert_eq!(deployment.number("SELECT COUNT(*) FROM outbox_event WHERE destination = 'nowhere' AND status IN ('SENT', 'DEAD')").await, 0);
    deployment
        .eventually(WAIT_LIMIT, "the reason is recorded", async || {
            deployment
                .first_value("SELECT MAX(last_error) FROM outbox_event WHERE destination = 'nowhere'")
                .await
                .contains("404")
        })
        .await;
    drop(relay);
    assert_eq!(
        deployment.take_published_ids().await.len(),
        36,
        "each of the other events must be published once"
    );
}

/// rabbitmq/rabbitmq-server#1812, rebus-org/Rebus#173.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn only_the_event_over_the_configured_size_limit_goes_dead() {
    let deployment = Deployment::migrated().await;
    let config = deployment.prepare_relay("message_bytes_max = 1000");
    for row in 0..20 {
        let filler = "x".repeat(if row == 10 { 2000 } else { 10 });
        deployment
            .insert_event(&format!("e-{row:02}"), "OrderPaid", &format!("{{\"filler\": \"{filler}\"}}"))
            .await;
    }

    let relay = Child::start("relay", &config, &[]);
    deployment.until_sent(WAIT_LIMIT, 19).await;
    deployment.until_status(WAIT_LIMIT, "DEAD", 1).await;

    let dead = deployment
        .first_value("SELECT CONCAT(event_id, ' ', last_error) FROM outbox_event WHERE status = 'DEAD'")
        .await;
    assert!(dead.starts_with("e-10 ") && dead.contains("2014 bytes") && dead.contains("1000"), "{dead}");
    drop(relay);
    assert_eq!(deployment.take_published_ids().await.len(), 19);
}

/// If the limit is not in the config, the broker closes the channel while other publishes are in flight.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn only_the_event_over_the_brokers_size_limit_goes_dead() {
    let deployment = Deployment::migrated().await.with_broker(Broker::RabbitMq4);
    let config = deployment.prepare_relay("message_bytes_max = 100000000");
    for row in 0..20 {
        deployment.insert_event(&format!("e-{row:02}"), "OrderPaid", "{}").await;
    }
    let large = format!("\"{}\"", "x".repeat(17 << 20));
    deployment.insert_event("large", "OrderPaid", &large).await;
    // Move the oversized event to the middle of the batch.
    deployment.run("UPDATE outbox_event SET available_at = (SELECT at FROM (SELECT available_at AS at FROM outbox_event WHERE event_id = 'e-09') AS middle) WHERE event_id = 'large'").await;

    let relay = Child::start("relay", &config, &[]);
    deployment.until_sent(WAIT_LIMIT, 20).await;
    deployment.until_status(WAIT_LIMIT, "DEAD", 1).await;

    let dead = deployment
        .first_value("SELECT CONCAT(event_id, ' ', last_error) FROM outbox_event WHERE status = 'DEAD'")
        .await;
    assert!(dead.starts_with("large ") && dead.contains("406"), "{dead}");
    drop(relay);
    let mut ids = deployment.take_published_ids().await;
    // Events that were in flight when the channel closed may have been published twice.
    ids.dedup();
    assert_eq!(ids, (0..20).map(|row| format!("e-{row:02}")).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn classic_queues_quorum_queues_and_streams_of_both_brokers_take_every_row() {
    const ROWS: usize = 25;
    let deployment = Deployment::unmigrated().await;
    let name = deployment.name.clone();
    for broker in [Broker::RabbitMq, Broker::RabbitMq4] {
        let address = broker.url();
        let queues = ["classic", "quorum", "stream"].map(|kind| {
            format!("  {{ name = \"{name}-{kind}\", type = \"{kind}\", bindings = [\"#\"] }},\n")
        });
        let text = format!(
            "{}[destination.main]\ntype = \"rabbitmq\"\nurl = \"{address}\"\nexchange = {{ name = \"{name}\" }}\n\
             queue = [\n{}]\n\n[[route]]\nevent_type = \"*\"\ndestination = \"main\"\n",
            base_config(&deployment.store_url()),
            queues.concat()
        );
        let config = deployment.write_file("kinds.toml", &text);
        run_command(&["topology", "apply"], &config).assert_success();
        run_command(&["topology", "check"], &config).assert_success();
        deployment.run("DELETE FROM outbox_event").await;
        for row in 0..ROWS {
            deployment.insert_event(&format!("e-{row:02}"), "OrderPaid", "{\"amount\": 1}").await;
        }

        let relay = Child::start("relay", &config, &[]);
        deployment.until_sent(WAIT_LIMIT, 25).await;
        drop(relay);

        let rabbitmq = RabbitMqClient::open(broker).await;
        let wanted: Vec<String> = (0..ROWS).map(|row| format!("e-{row:02}")).collect();
        for kind in ["classic", "quorum", "stream"] {
            let queue = format!("{name}-{kind}");
            let mut ids = match kind {
                "stream" => rabbitmq.stream_ids(&queue, ROWS).await,
                _ => rabbitmq.take_all(&queue).await.into_iter().map(|taken| taken.id).collect(),
            };
            ids.sort();
            assert_eq!(ids, wanted, "{kind} on {address}");
        }
        let queues = ["classic", "quorum", "stream"].map(|kind| format!("{name}-{kind}"));
        rabbitmq.delete(&queues, std::slice::from_ref(&name)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn rows_are_sent_over_tls_with_a_configured_ca() {
    let broker = environment("CONSIGN_TEST_RABBITMQ4_TLS_URL");
    let authority = environment("CONSIGN_TEST_TLS_CA");
    let deployment = Deployment::unmigrated().await.with_broker(Broker::RabbitMq4);
    let trusted = catch_all_config(&deployment, &broker, &format!("tls_ca_file = \"{authority}\""));
    let config = deployment.write_file("tls.toml", &trusted);
    let untrusted = deployment.write_file("rejected.toml", &catch_all_config(&deployment, &broker, ""));
    run_command(&["topology", "apply"], &config).assert_success();
    deployment.insert_event("e-1", "OrderPaid", "{}").await;

    // Without the CA file, the certificate is rejected.
    run_command(&["topology", "apply"], &untrusted).assert_stderr(1, &["certificate"]);

    let relay = Child::start("relay", &config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    drop(relay);
    assert_eq!(deployment.take_published_ids().await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn renamed_tables_and_columns_work_from_insert_to_effect() {
    let deployment = Deployment::unmigrated().await;
    let name = deployment.name.clone();
    deployment.run("DROP TABLE outbox_event").await;
    deployment.run("DROP TABLE consumed_operation").await;
    let text = format!(
        "{}\n[[destination.main.queue]]\nname = \"{name}-points\"\ntype = \"classic\"\nbindings = [\"OrderPaid\"]\n\n\
         [[outbox]]\nname = \"orders\"\ntable = \"order_messages\"\ncolumns = {{ event_id = \"id\", event_type = \"kind\", \
         payload = \"body\", status = \"state\", available_at = \"due_at\", lease_token = \"owner\", attempts = \"tries\", \
         last_error = \"problem\", aggregate_id = \"order\" }}\n\n\
         [inbox]\ntable = \"done_operations\"\ncolumns = {{ business_key = \"what\", consumer_name = \"who\" }}\n\n\
         [[consumer]]\nname = \"points-award\"\nsource = \"main\"\nqueue = \"{name}-points\"\nkey = \"order:{{order_id}}:paid\"\n\
         compare = {{ buyer = \"user_id\", points = \"amount\" }}\n\
         bind.order_id = {{ pointer = \"/orderId\", type = \"integer\" }}\n\
         bind.user_id = {{ pointer = \"/userId\", type = \"integer\" }}\n\
         bind.amount = {{ pointer = \"/amount\", type = \"integer\" }}\n\
         [[consumer.statement]]\nsql = \"UPDATE points_account SET points = points + :amount WHERE user_id = :user_id\"\n",
        catch_all_config(&deployment, &Broker::RabbitMq.url(), "")
    );
    let config = deployment.write_file("renamed.toml", &text);
    set_up(&config);
    run_command(&["doctor"], &config).assert_success();
    deployment.run("INSERT INTO points_account (user_id, points) VALUES (70, 5)").await;

    let all = Child::start("run", &config, &[]);
    deployment
        .run(
            "INSERT INTO order_messages (id, `order`, kind, body, state, due_at, created_at) VALUES \
         ('e-1', 1, 'OrderPaid', '{\"orderId\": 1, \"userId\": 70, \"amount\": 30}', 'NEW', NOW(6), NOW(6))",
        )
        .await;
    let sent = "SELECT COUNT(*) FROM order_messages WHERE state = 'SENT' AND owner IS NULL AND tries = 1";
    deployment.until(WAIT_LIMIT, sent, 1).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 70", 35).await;

    let marker = deployment
        .first_value("SELECT CONCAT_WS(' ', who, what, event_id, buyer, points) FROM done_operations")
        .await;
    assert_eq!(marker, "points-award order:1:paid e-1 70 30");
    drop(all);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_row_without_a_route_is_logged_and_sent_once_a_route_exists() {
    let deployment = Deployment::migrated().await;
    let all = catch_all_config(&deployment, &Broker::RabbitMq.url(), "");
    let narrow = deployment
        .write_file("narrow.toml", &all.replace("event_type = \"*\"", "event_type = \"OrderPaid\""));
    let wide = deployment.write_file("wide.toml", &all);
    run_command(&["topology", "apply"], &narrow).assert_success();
    deployment.insert_event("lost", "OrderRefunded", "{}").await;
    deployment.insert_event("e-1", "OrderPaid", "{}").await;

    let mut relay = Child::start("relay", &narrow, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    relay.until_logged(WAIT_LIMIT, "no route matches this event").await;
    assert_contains(&relay.log(), &["OrderRefunded", "[[route]]"]);
    deployment.until_status(WAIT_LIMIT, "NEW", 1).await;
    let error = deployment.first_value("SELECT last_error FROM outbox_event WHERE event_id = 'lost'").await;
    assert!(error.contains("no route matches event type \"OrderRefunded\""), "{error}");
    assert_eq!(deployment.count_status("DEAD").await, 0);
    relay.drain(WAIT_LIMIT).await;

    deployment.run("UPDATE outbox_event SET available_at = NOW(6) WHERE event_id = 'lost'").await;
    let relay = Child::start("relay", &wide, &[]);
    deployment.until_sent(WAIT_LIMIT, 2).await;
    drop(relay);
}

#[tokio::test(flavor = "multi_thread")]
async fn status_keeps_an_event_type_and_a_route_key_with_spaces_apart() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let config = &deployment.config;
    deployment.write_config(&format!(
        "store.url = '{}'\nroute = [{{ event_type = '*', destination = 'main', key = 'eu west {{event_type}}' }}]\n\
         destination.main = {{ type = 'embedded', path = 'queue.db' }}",
        deployment.store_url()
    ));
    run_command(&["migrate"], config).assert_success();
    // The route's circuit opens only for events of several aggregates.
    for number in 0..12 {
        deployment.insert_event(&format!("e-{number}"), "Order Paid", "{}").await;
    }
    deployment.run("UPDATE outbox_event SET aggregate_id = event_id").await;

    let _relay = Child::start("relay", config, &[]);

    let is_shown = async || {
        let stuck = &run_command(&["status", "--json"], config).json()["stuck"][0];
        stuck["event_type"] == "Order Paid" && stuck["route_key"] == "eu west Order Paid"
    };
    deployment.eventually(WAIT_LIMIT, "status shows the type and the key", is_shown).await;
}
