//! Fixes for RabbitMQ bindings, dead-letter settings, and queues that do not fit a route or consumer.

use super::V4;
use super::advice::{ALL, BEFORE_43, advice, follow_all};

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_arrive_after_the_fix() {
    follow_all(&[
        advice(
            "dead-letter-unrouted",
            ALL,
            r#"
            other_exchange = [{ name = "NAME-dead" }]
            [[destination.main.queue]]
            name = "NAME-tasks"
            dead_letter_exchange = "NAME-dead"
            dead_letter_strategy = "at-least-once"
            overflow = "reject-publish"
            "#,
            "bind a durable queue to it",
            r##"
            other_exchange = [{ name = "NAME-dead" }]
            [[destination.main.queue]]
            name = "NAME-tasks"
            dead_letter_exchange = "NAME-dead"
            dead_letter_strategy = "at-least-once"
            overflow = "reject-publish"
            [[destination.main.queue]]
            name = "NAME-dead"
            delivery_limit = -1
            bindings = [{ exchange = "NAME-dead", key = "#" }]
            "##,
        )
        .existing(&[]),
        advice(
            "dead-letter-unrouted",
            ALL,
            r#"
            other_exchange = [{ name = "NAME-dead" }]
            [[destination.main.queue]]
            name = "NAME-tasks"
            delivery_limit = 50
            dead_letter_exchange = "NAME-dead"
            dead_letter_strategy = "at-least-once"
            overflow = "reject-publish"
            "#,
            "set external = true for the exchange if another application does that",
            r#"
            other_exchange = [{ name = "NAME-dead", external = true }]
            [[destination.main.queue]]
            name = "NAME-tasks"
            delivery_limit = 50
            dead_letter_exchange = "NAME-dead"
            dead_letter_strategy = "at-least-once"
            overflow = "reject-publish"
            "#,
        )
        .existing(&[]),
        advice(
            "delivery-limit-loses",
            ALL,
            r##"
            exchange = { name = "NAME-orders" }
            [[destination.main.queue]]
            name = "NAME-tasks"
            bindings = ["#"]
            delivery_limit = 50
            dead_letter_exchange = "NAME-orders"
            dead_letter_strategy = "at-least-once"
            overflow = "reject-publish"
            "##,
            "bind a durable queue to it",
            r##"
            exchange = { name = "NAME-orders" }
            [[destination.main.queue]]
            name = "NAME-tasks"
            bindings = ["#"]
            delivery_limit = 50
            dead_letter_exchange = "NAME-orders"
            dead_letter_strategy = "at-least-once"
            overflow = "reject-publish"
            [[destination.main.queue]]
            name = "NAME-dead"
            delivery_limit = -1
            bindings = ["#"]
            "##,
        )
        .existing(&[]),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_are_moved_with_confirms_after_the_fix() {
    follow_all(&[
        advice(
            "dead-letter-strategy-ignored",
            ALL,
            r#"
            [[destination.main.queue]]
            name = "NAME-tasks"
            dead_letter_exchange = "amq.fanout"
            dead_letter_strategy = "at-least-once"
            "#,
            "write overflow = \"reject-publish\"; if the queue exists, delete it when it is empty",
            r#"
            [[destination.main.queue]]
            name = "NAME-tasks"
            dead_letter_exchange = "amq.fanout"
            dead_letter_strategy = "at-least-once"
            overflow = "reject-publish"
            "#,
        )
        .existing(&["NAME-tasks"]),
        advice(
            "dead-letter-at-most-once",
            ALL,
            r#"queue = [{ name = "NAME-tasks", dead_letter_exchange = "amq.fanout" }]"#,
            "set dead_letter_strategy = \"at-least-once\" and overflow = \"reject-publish\"; if the queue exists, delete it",
            r#"
            [[destination.main.queue]]
            name = "NAME-tasks"
            dead_letter_exchange = "amq.fanout"
            dead_letter_strategy = "at-least-once"
            overflow = "reject-publish"
            "#,
        )
        .existing(&["NAME-tasks"]),
        advice(
            "dead-letter-at-most-once",
            ALL,
            r#"queue = [{ name = "NAME-tasks", type = "classic", dead_letter_exchange = "amq.fanout" }]"#,
            "remove dead_letter_exchange and set the consumer's dead_letter, so that consign publishes dead letters itself",
            r#"
            queue = [{ name = "NAME-tasks", type = "classic" }]
            CONSUMER
            dead_letter = { destination = "main", key = "NAME-dead" }
            "#,
        )
        .existing(&["NAME-tasks"]),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fixes_correct_bindings_that_do_not_fit_the_exchange_type() {
    follow_all(&[
        advice(
            "binding-key-ignored",
            ALL,
            r#"
            exchange = { name = "NAME-orders", type = "headers" }
            queue = [{ name = "NAME-tasks", delivery_limit = -1, bindings = ["eu"] }]
            "#,
            r#"bind it with { arguments = { HEADER = "VALUE" } }"#,
            r#"
            exchange = { name = "NAME-orders", type = "headers" }
            queue = [{ name = "NAME-tasks", delivery_limit = -1, bindings = [{ arguments = { region = "eu" } }] }]
            "#,
        )
        .existing(&[]),
        advice(
            "binding-key-ignored",
            ALL,
            r#"
            exchange = { name = "NAME-orders", type = "fanout" }
            queue = [{ name = "NAME-tasks", delivery_limit = -1, bindings = ["OrderPaid"] }]
            "#,
            r##"use "#" if it should get every message"##,
            r##"
            exchange = { name = "NAME-orders", type = "fanout" }
            queue = [{ name = "NAME-tasks", delivery_limit = -1, bindings = ["#"] }]
            "##,
        )
        .existing(&[]),
        advice(
            "binding-key-ignored",
            ALL,
            r#"
            exchange = { name = "NAME-orders", type = "fanout" }
            queue = [{ name = "NAME-tasks", delivery_limit = -1, bindings = ["OrderPaid"] }]
            "#,
            "otherwise use a topic or direct exchange",
            r#"
            exchange = { name = "NAME-other", type = "topic" }
            queue = [{ name = "NAME-tasks", delivery_limit = -1, bindings = ["OrderPaid"] }]
            "#,
        )
        .existing(&[]),
        advice(
            "binding-pattern-literal",
            ALL,
            r#"
            exchange = { name = "NAME-orders", type = "direct" }
            queue = [{ name = "NAME-tasks", delivery_limit = -1, bindings = ["order.*"] }]
            "#,
            "use exact keys",
            r#"
            exchange = { name = "NAME-orders", type = "direct" }
            queue = [{ name = "NAME-tasks", delivery_limit = -1, bindings = ["order.paid"] }]
            "#,
        )
        .existing(&[]),
        advice(
            "binding-pattern-literal",
            ALL,
            r#"
            exchange = { name = "NAME-orders", type = "direct" }
            queue = [{ name = "NAME-tasks", delivery_limit = -1, bindings = ["order.*"] }]
            "#,
            "or use a topic exchange",
            r#"
            exchange = { name = "NAME-other", type = "topic" }
            queue = [{ name = "NAME-tasks", delivery_limit = -1, bindings = ["order.*"] }]
            "#,
        )
        .existing(&[]),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_queue_is_alone_on_its_exchange_after_the_fix() {
    follow_all(&[advice(
        "overflow-mixed",
        ALL,
        r##"
            exchange = { name = "NAME-orders" }
            other_exchange = [{ name = "NAME-other" }]
            [[destination.main.queue]]
            name = "NAME-other"
            delivery_limit = -1
            bindings = ["#"]
            [[destination.main.queue]]
            name = "NAME-tasks"
            delivery_limit = -1
            max_length = 1000
            overflow = "reject-publish"
            bindings = ["#"]
            "##,
        "bind the queue to its own exchange",
        r##"
            exchange = { name = "NAME-orders" }
            other_exchange = [{ name = "NAME-other" }]
            [[destination.main.queue]]
            name = "NAME-other"
            delivery_limit = -1
            bindings = ["#"]
            [[destination.main.queue]]
            name = "NAME-tasks"
            delivery_limit = -1
            max_length = 1000
            overflow = "reject-publish"
            bindings = [{ exchange = "NAME-other", key = "#" }]
            "##,
    )
    .existing(&[])])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn consumers_and_routes_fit_their_queues_after_the_fix() {
    follow_all(&[
        advice(
            "attempts-reach-delivery-limit",
            &[V4],
            r#"
            queue = [{ name = "NAME-tasks" }]
            CONSUMER
            attempts_max = 20
            "#,
            "set attempts_max below 20",
            r#"
            queue = [{ name = "NAME-tasks" }]
            CONSUMER
            attempts_max = 19
            "#,
        )
        .existing(&[]),
        advice(
            "attempts-reach-delivery-limit",
            BEFORE_43,
            r#"
            queue = [{ name = "NAME-tasks", delivery_limit = 1 }]
            CONSUMER
            attempts_max = 5
            "#,
            "set delivery_limit above 5; if the queue exists, delete it when it is empty",
            r#"
            queue = [{ name = "NAME-tasks", delivery_limit = 6 }]
            CONSUMER
            attempts_max = 5
            "#,
        )
        .existing(&["NAME-tasks"]),
        // The test servers lack this exchange type, but an external exchange only has to exist.
        advice(
            "order-lost-by-key",
            ALL,
            r#"
            exchange = { name = "NAME-orders", type = "x-consistent-hash", external = true }
            [relay]
            mode = "ordered"
            [[route]]
            event_type = "*"
            destination = "main"
            "#,
            r#"set key = "{aggregate_id}" in the route"#,
            r#"
            exchange = { name = "NAME-orders", type = "x-consistent-hash", external = true }
            [relay]
            mode = "ordered"
            [[route]]
            event_type = "*"
            destination = "main"
            key = "{aggregate_id}"
            "#,
        )
        .beside(r#"exchange = { name = "NAME-orders" }"#),
    ])
    .await;
}
