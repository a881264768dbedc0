//! Routing of events: bindings, exchanges, size limits, queue types, TLS, renamed tables and missing routes.

use crate::harness::{Broker, Child, World, assert_contains, environment, url};
use crate::post::{
    Post, SOON, beginning, catch_all, cell, must, prepare_relay, published_ids, run, set_up, write,
};

/// amqp-node/amqplib#115, jakubkulhan/bunny#25. RabbitMQ confirms an unroutable message after returning it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_unroutable_event_is_not_sent_until_a_binding_exists() {
    let world = World::migrated().await;
    let name = world.name.clone();
    let unbound =
        catch_all(&world, &url(Broker::RabbitMq), "").replace("bindings = [\"#\"]", "bindings = []");
    let config = write(&world, "unbound.toml", &unbound);
    must(&["topology", "apply"], &config);
    let post = Post::open(Broker::RabbitMq).await;
    world.insert("e-1", "OrderPaid", "{}").await;

    let relay = Child::start("relay", &config, &[]);
    world.until_at_least(SOON, "SELECT CAST(attempts AS SIGNED) FROM outbox_event", 2).await;

    assert_eq!(world.count("SENT").await + world.count("DEAD").await, 0);
    let error = cell(&world, "SELECT last_error FROM outbox_event").await;
    assert_contains(&error, &["312", "OrderPaid"]);
    assert!(relay.log().contains("message was unroutable"), "{}", relay.log());

    post.bind(&format!("{name}-audit"), &name, "OrderPaid").await;
    world.until_sent(SOON, 1).await;

    assert_eq!(published_ids(&world).await, ["e-1"]);
    drop(relay);
}

/// MassTransit/MassTransit#6216. Each publish to a missing exchange closes the channel.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn rows_for_a_missing_exchange_do_not_block_other_rows() {
    let world = World::migrated().await;
    let name = world.name.clone();
    let broker = url(Broker::RabbitMq);
    let good = catch_all(&world, &broker, "");
    let config = write(&world, "good.toml", &good);
    must(&["topology", "apply"], &config);
    let both = format!(
        "{good}\n[destination.nowhere]\ntype = \"rabbitmq\"\nurl = \"{broker}\"\nexchange = {{ name = \"{name}-nowhere\" }}\n"
    );
    let config = write(&world, "both.toml", &both);
    for row in 0..40 {
        world.insert(&format!("e-{row:02}"), "OrderPaid", "{}").await;
    }
    world
        .run("UPDATE outbox_event SET destination = 'nowhere' WHERE event_id LIKE '%3' OR event_id = 'e-00'")
        .await;
    assert_eq!(world.number("SELECT COUNT(*) FROM outbox_event WHERE destination = 'nowhere'").await, 5);

    let relay = Child::start("relay", &config, &[]);
    world.until_sent(SOON, 35).await;
    let attempts = "SELECT MAX(attempts) FROM outbox_event WHERE destination = 'nowhere'";
    world.until_at_least(SOON, attempts, 2).await;
    // An event inserted later is not blocked either.
    world.insert("late", "OrderPaid", "{}").await;
    world.until_sent(SOON, 36).await;

    assert_eq!(world.number("SELECT COUNT(*) FROM outbox_event WHERE destination = 'nowhere' AND status IN ('SENT', 'DEAD')").await, 0);
    world
        .eventually(SOON, "the reason is recorded", async || {
            cell(&world, "SELECT MAX(last_error) FROM outbox_event WHERE destination = 'nowhere'")
                .await
                .contains("404")
        })
        .await;
    drop(relay);
    assert_eq!(published_ids(&world).await.len(), 36, "each of the other events must be published once");
}

/// rabbitmq/rabbitmq-server#1812, rebus-org/Rebus#173.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn only_the_event_over_the_configured_size_limit_goes_dead() {
    let world = World::migrated().await;
    let config = prepare_relay(&world, "message_bytes_max = 1000");
    for row in 0..20 {
        let filler = "x".repeat(if row == 10 { 2000 } else { 10 });
        world.insert(&format!("e-{row:02}"), "OrderPaid", &format!("{{\"filler\": \"{filler}\"}}")).await;
    }

    let relay = Child::start("relay", &config, &[]);
    world.until_sent(SOON, 19).await;
    world.until_status(SOON, "DEAD", 1).await;

    let dead =
        cell(&world, "SELECT CONCAT(event_id, ' ', last_error) FROM outbox_event WHERE status = 'DEAD'")
            .await;
    assert!(dead.starts_with("e-10 ") && dead.contains("2014 bytes") && dead.contains("1000"), "{dead}");
    drop(relay);
    assert_eq!(published_ids(&world).await.len(), 19);
}

/// If the limit is not in the config, the broker closes the channel while other publishes are in flight.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn only_the_event_over_the_brokers_size_limit_goes_dead() {
    let world = World::migrated().await.on(Broker::RabbitMq4);
    let config = prepare_relay(&world, "message_bytes_max = 100000000");
    for row in 0..20 {
        world.insert(&format!("e-{row:02}"), "OrderPaid", "{}").await;
    }
    let large = format!("\"{}\"", "x".repeat(17 << 20));
    world.insert("large", "OrderPaid", &large).await;
    // Move the oversized event to the middle of the batch.
    world.run("UPDATE outbox_event SET available_at = (SELECT at FROM (SELECT available_at AS at FROM outbox_event WHERE event_id = 'e-09') AS middle) WHERE event_id = 'large'").await;

    let relay = Child::start("relay", &config, &[]);
    world.until_sent(SOON, 20).await;
    world.until_status(SOON, "DEAD", 1).await;

    let dead =
        cell(&world, "SELECT CONCAT(event_id, ' ', last_error) FROM outbox_event WHERE status = 'DEAD'")
            .await;
    assert!(dead.starts_with("large ") && dead.contains("406"), "{dead}");
    drop(relay);
    let mut ids = published_ids(&world).await;
    // Events that were in flight when the channel closed may have been published twice.
    ids.dedup();
    assert_eq!(ids, (0..20).map(|row| format!("e-{row:02}")).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn classic_queues_quorum_queues_and_streams_of_both_brokers_take_every_row() {
    const ROWS: usize = 25;
    let world = World::unmigrated().await;
    let name = world.name.clone();
    for broker in [Broker::RabbitMq, Broker::RabbitMq4] {
        let address = url(broker);
        let queues = ["classic", "quorum", "stream"].map(|kind| {
            format!("  {{ name = \"{name}-{kind}\", type = \"{kind}\", bindings = [\"#\"] }},\n")
        });
        let text = format!(
            "{}[destination.main]\ntype = \"rabbitmq\"\nurl = \"{address}\"\nexchange = {{ name = \"{name}\" }}\n\
             queue = [\n{}]\n\n[[route]]\nevent_type = \"*\"\ndestination = \"main\"\n",
            beginning(&world.store_url()),
            queues.concat()
        );
        let config = write(&world, "kinds.toml", &text);
        must(&["topology", "apply"], &config);
        must(&["topology", "check"], &config);
        world.run("DELETE FROM outbox_event").await;
        for row in 0..ROWS {
            world.insert(&format!("e-{row:02}"), "OrderPaid", "{\"amount\": 1}").await;
        }

        let relay = Child::start("relay", &config, &[]);
        world.until_sent(SOON, 25).await;
        drop(relay);

        let post = Post::open(broker).await;
        let wanted: Vec<String> = (0..ROWS).map(|row| format!("e-{row:02}")).collect();
        for kind in ["classic", "quorum", "stream"] {
            let queue = format!("{name}-{kind}");
            let mut ids = match kind {
                "stream" => post.stream_ids(&queue, ROWS).await,
                _ => post.take_all(&queue).await.into_iter().map(|taken| taken.id).collect(),
            };
            ids.sort();
            assert_eq!(ids, wanted, "{kind} on {address}");
        }
        let queues = ["classic", "quorum", "stream"].map(|kind| format!("{name}-{kind}"));
        post.delete(&queues, std::slice::from_ref(&name)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn rows_are_sent_over_tls_with_a_configured_ca() {
    let broker = environment("CONSIGN_TEST_RABBITMQ4_TLS_URL");
    let authority = environment("CONSIGN_TEST_TLS_CA");
    let world = World::unmigrated().await.on(Broker::RabbitMq4);
    let trusted = catch_all(&world, &broker, &format!("tls_ca_file = \"{authority}\""));
    let config = write(&world, "tls.toml", &trusted);
    let untrusted = write(&world, "rejected.toml", &catch_all(&world, &broker, ""));
    must(&["topology", "apply"], &config);
    world.insert("e-1", "OrderPaid", "{}").await;

    // Without the CA file, the certificate is rejected.
    run(&["topology", "apply"], &untrusted).assert_stderr(1, &["certificate"]);

    let relay = Child::start("relay", &config, &[]);
    world.until_sent(SOON, 1).await;
    drop(relay);
    assert_eq!(published_ids(&world).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn renamed_tables_and_columns_work_from_insert_to_effect() {
    let world = World::unmigrated().await;
    let name = world.name.clone();
    world.run("DROP TABLE outbox_event").await;
    world.run("DROP TABLE consumed_operation").await;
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
        catch_all(&world, &url(Broker::RabbitMq), "")
    );
    let config = write(&world, "renamed.toml", &text);
    set_up(&config);
    must(&["doctor"], &config);
    world.run("INSERT INTO points_account (user_id, points) VALUES (70, 5)").await;

    let all = Child::start("run", &config, &[]);
    world
        .run(
            "INSERT INTO order_messages (id, `order`, kind, body, state, due_at, created_at) VALUES \
         ('e-1', 1, 'OrderPaid', '{\"orderId\": 1, \"userId\": 70, \"amount\": 30}', 'NEW', NOW(6), NOW(6))",
        )
        .await;
    let sent = "SELECT COUNT(*) FROM order_messages WHERE state = 'SENT' AND owner IS NULL AND tries = 1";
    world.until(SOON, sent, 1).await;
    world.until(SOON, "SELECT points FROM points_account WHERE user_id = 70", 35).await;

    let marker =
        self::cell(&world, "SELECT CONCAT_WS(' ', who, what, event_id, buyer, points) FROM done_operations")
            .await;
    assert_eq!(marker, "points-award order:1:paid e-1 70 30");
    drop(all);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_row_without_a_route_is_logged_and_sent_once_a_route_exists() {
    let world = World::migrated().await;
    let all = catch_all(&world, &url(Broker::RabbitMq), "");
    let narrow =
        write(&world, "narrow.toml", &all.replace("event_type = \"*\"", "event_type = \"OrderPaid\""));
    let wide = write(&world, "wide.toml", &all);
    must(&["topology", "apply"], &narrow);
    world.insert("lost", "OrderRefunded", "{}").await;
    world.insert("e-1", "OrderPaid", "{}").await;

    let mut relay = Child::start("relay", &narrow, &[]);
    world.until_sent(SOON, 1).await;
    relay.until_logged(SOON, "no route matches this event").await;
    assert_contains(&relay.log(), &["OrderRefunded", "[[route]]"]);
    world.until_status(SOON, "NEW", 1).await;
    let error = cell(&world, "SELECT last_error FROM outbox_event WHERE event_id = 'lost'").await;
    assert!(error.contains("no route matches event type \"OrderRefunded\""), "{error}");
    assert_eq!(world.count("DEAD").await, 0);
    relay.drain(SOON).await;

    world.run("UPDATE outbox_event SET available_at = NOW(6) WHERE event_id = 'lost'").await;
    let relay = Child::start("relay", &wide, &[]);
    world.until_sent(SOON, 2).await;
    drop(relay);
}
