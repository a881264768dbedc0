//! Fixes for RabbitMQ queues and exchanges that are missing, different, unsafe or invalid.

use super::advice::{ALL, BEFORE_43, FROM_4, advice, follow_all};
use super::{V3, V4, V43};

#[tokio::test(flavor = "multi_thread")]
async fn fixes_create_missing_objects() {
    follow_all(&[
        advice(
            "queue-missing",
            ALL,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#,
            "run consign topology apply",
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#,
        ),
        advice(
            "queue-missing",
            ALL,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, external = true }]"#,
            "remove external = true and run consign topology apply",
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#,
        ),
        advice(
            "queue-missing",
            ALL,
            r#"queue = [{ name = "amq.NAME-tasks", delivery_limit = -1 }]"#,
            "give it another name",
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#,
        ),
        advice(
            "exchange-missing",
            ALL,
            r#"exchange = { name = "NAME-orders" }"#,
            "run consign topology apply",
            r#"exchange = { name = "NAME-orders" }"#,
        ),
        advice(
            "exchange-missing",
            ALL,
            r#"exchange = { name = "NAME-orders", external = true }"#,
            "remove external = true and run consign topology apply",
            r#"exchange = { name = "NAME-orders" }"#,
        ),
        advice(
            "exchange-missing",
            ALL,
            r#"
            [[destination.main.queue]]
            name = "NAME-tasks"
            dead_letter_exchange = "NAME-dead"
            dead_letter_strategy = "at-least-once"
            overflow = "reject-publish"
            "#,
            "add it to the destination's other_exchange, with a durable queue that is bound to it",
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
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fixes_resolve_differences_between_config_and_broker() {
    follow_all(&[
        advice(
            "exchange-differs",
            ALL,
            r#"exchange = { name = "NAME-orders" }"#,
            r#"write type = "direct""#,
            r#"exchange = { name = "NAME-orders", type = "direct" }"#,
        )
        .beside(r#"exchange = { name = "NAME-orders", type = "direct" }"#),
        advice(
            "exchange-differs",
            ALL,
            r#"exchange = { name = "NAME-orders" }"#,
            r#"write arguments = { "alternate-exchange" = "NAME-lost" }"#,
            r#"exchange = { name = "NAME-orders", arguments = { "alternate-exchange" = "NAME-lost" } }"#,
        )
        .beside(r#"exchange = { name = "NAME-orders", arguments = { "alternate-exchange" = "NAME-lost" } }"#),
        advice(
            "exchange-differs",
            ALL,
            r#"exchange = { name = "NAME-orders" }"#,
            "delete it when it is empty and run consign topology apply",
            r#"exchange = { name = "NAME-orders" }"#,
        )
        .beside(r#"exchange = { name = "NAME-orders", durable = false }"#)
        .deleting(&["NAME-orders"]),
        advice(
            "queue-differs",
            ALL,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#,
            r#"write arguments = { "x-message-ttl" = 86400000 }"#,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, arguments = { "x-message-ttl" = 86400000 } }]"#,
        )
        .beside(r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, arguments = { "x-message-ttl" = 86400000 } }]"#),
        advice(
            "queue-differs",
            ALL,
            r#"queue = [{ name = "NAME-tasks" }]"#,
            r#"write type = "classic""#,
            r#"queue = [{ name = "NAME-tasks", type = "classic" }]"#,
        )
        .beside(r#"queue = [{ name = "NAME-tasks", type = "classic" }]"#)
        .choosing(&["queue-not-replicated"]),
        advice(
            "queue-differs",
            ALL,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, max_length = 5, overflow = "drop-head" }]"#,
            "remove max_length",
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, overflow = "drop-head" }]"#,
        )
        .beside(r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#),
        advice(
            "queue-differs",
            BEFORE_43,
            r#"queue = [{ name = "NAME-tasks", type = "classic" }]"#,
            "delete it when it is empty and run consign topology apply",
            r#"queue = [{ name = "NAME-tasks", type = "classic" }]"#,
        )
        .beside(r#"queue = [{ name = "NAME-tasks", type = "classic", durable = false }]"#)
        .deleting(&["NAME-tasks"]),
        advice(
            "delivery-limit-by-default",
            FROM_4,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#,
            "delete it when it is empty and run consign topology apply",
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#,
        )
        .beside(r#"queue = [{ name = "NAME-tasks" }]"#)
        .deleting(&["NAME-tasks"]),
        advice(
            "delivery-limit-by-default",
            FROM_4,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#,
            "set external = true",
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, external = true }]"#,
        )
        .beside(r#"queue = [{ name = "NAME-tasks" }]"#),
    ])
    .await;
}

/// Each unsafe object already exists on the broker when the finding is first reported.
#[tokio::test(flavor = "multi_thread")]
async fn fixes_replace_objects_that_lose_messages() {
    follow_all(&[
        advice(
            "exchange-not-durable",
            ALL,
            r#"exchange = { name = "NAME-orders", durable = false }"#,
            "set durable = true; if the exchange exists, delete it",
            r#"exchange = { name = "NAME-orders", durable = true }"#,
        )
        .existing(&["NAME-orders"]),
        advice(
            "exchange-without-durable-queue",
            BEFORE_43,
            r##"
            exchange = { name = "NAME-orders" }
            queue = [{ name = "NAME-tasks", type = "classic", durable = false, bindings = ["#"] }]
            "##,
            "set durable = true for one of them; if the queue exists, delete it when it is empty",
            r##"
            exchange = { name = "NAME-orders" }
            queue = [{ name = "NAME-tasks", type = "classic", durable = true, bindings = ["#"] }]
            "##,
        )
        .existing(&["NAME-tasks"]),
        advice(
            "queue-not-durable",
            BEFORE_43,
            r#"queue = [{ name = "NAME-tasks", type = "classic", durable = false }]"#,
            "set durable = true; if the queue exists, delete it when it is empty",
            r#"queue = [{ name = "NAME-tasks", type = "classic", durable = true }]"#,
        )
        .existing(&["NAME-tasks"]),
        advice(
            "queue-not-replicated",
            ALL,
            r#"queue = [{ name = "NAME-tasks", type = "classic" }]"#,
            "use a quorum queue if messages must not be lost",
            r#"queue = [{ name = "NAME-other", type = "quorum", delivery_limit = -1 }]"#,
        )
        .existing(&[]),
        advice(
            "delivery-limit-loses",
            FROM_4,
            r#"queue = [{ name = "NAME-tasks" }]"#,
            "set delivery_limit = -1 and let consign count the attempts; if the queue exists, delete it when it is empty",
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#,
        )
        .existing(&["NAME-tasks"]),
        advice(
            "delivery-limit-loses",
            FROM_4,
            r#"queue = [{ name = "NAME-tasks" }]"#,
            "or configure that in a policy and set external = true",
            r#"queue = [{ name = "NAME-tasks", external = true }]"#,
        )
        .existing(&[]),
        advice(
            "delivery-limit-loses",
            &[V3],
            r#"queue = [{ name = "NAME-tasks", delivery_limit = 5 }]"#,
            "remove delivery_limit and let consign count the attempts; if the queue exists, delete it when it is empty",
            r#"queue = [{ name = "NAME-tasks" }]"#,
        )
        .existing(&["NAME-tasks"]),
        advice(
            "classic-version-ignored",
            &[V4],
            r#"queue = [{ name = "NAME-tasks", type = "classic", arguments = { "x-queue-version" = 1 } }]"#,
            "remove x-queue-version; if the queue exists, delete it when it is empty",
            r#"queue = [{ name = "NAME-tasks", type = "classic" }]"#,
        )
        .existing(&["NAME-tasks"]),
    ])
    .await;
}

/// Covers arguments that are unknown to the RabbitMQ version, or invalid for the queue type.
#[tokio::test(flavor = "multi_thread")]
async fn fixes_remove_unsupported_arguments() {
    follow_all(&[
        advice(
            "queue-argument-unsupported",
            &[V3],
            r#"queue = [{ name = "NAME-tasks", type = "classic", arguments = { "x-queue-leader-locator" = "balanced" } }]"#,
            "remove x-queue-leader-locator",
            r#"queue = [{ name = "NAME-tasks", type = "classic" }]"#,
        ),
        advice(
            "queue-argument-unsupported",
            BEFORE_43,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, arguments = { "x-consumer-timeout" = 600000 } }]"#,
            "remove x-consumer-timeout",
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#,
        ),
        advice(
            "queue-argument-unsupported",
            &[V43],
            r#"queue = [{ name = "NAME-tasks", type = "classic", arguments = { "x-queue-master-locator" = "min-masters" } }]"#,
            r#"write "x-queue-leader-locator" = "balanced""#,
            r#"queue = [{ name = "NAME-tasks", type = "classic", arguments = { "x-queue-leader-locator" = "balanced" } }]"#,
        ),
        advice(
            "queue-argument-unsupported",
            &[V43],
            r#"queue = [{ name = "NAME-tasks", type = "classic", arguments = { "x-queue-version" = 1 } }]"#,
            "remove x-queue-version",
            r#"queue = [{ name = "NAME-tasks", type = "classic" }]"#,
        ),
    ])
    .await;
}

/// Settings that no RabbitMQ version supports are config errors, which name the key and the fix.
#[tokio::test(flavor = "multi_thread")]
async fn fixes_correct_invalid_queue_settings() {
    follow_all(&[
        advice(
            "queue[0].delivery_limit",
            ALL,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = 0 }]"#,
            "write -1 for no limit",
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#,
        ),
        advice(
            "queue[0].delivery_limit",
            ALL,
            r#"queue = [{ name = "NAME-tasks", type = "classic", delivery_limit = 5 }]"#,
            "remove it or use another type",
            r#"queue = [{ name = "NAME-tasks", type = "classic" }]"#,
        )
        .choosing(&["queue-not-replicated"]),
        advice(
            "queue[0].durable",
            ALL,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, durable = false }]"#,
            "remove durable = false",
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#,
        ),
        advice(
            "queue[0].dead_letter_key",
            ALL,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, dead_letter_key = "dead" }]"#,
            "add it",
            r#"
            [[destination.main.queue]]
            name = "NAME-tasks"
            delivery_limit = -1
            dead_letter_key = "dead"
            dead_letter_exchange = "amq.fanout"
            "#,
        )
        .choosing(&["dead-letter-at-most-once"]),
        advice(
            "queue[0].max_length",
            ALL,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, max_length = 5 }]"#,
            r#"write overflow = "reject-publish""#,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, max_length = 5, overflow = "reject-publish" }]"#,
        ),
        advice(
            "queue[0].overflow",
            ALL,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, max_length = 5, overflow = "reject-publish-dlx" }]"#,
            r#"write overflow = "reject-publish""#,
            r#"queue = [{ name = "NAME-tasks", delivery_limit = -1, max_length = 5, overflow = "reject-publish" }]"#,
        ),
    ])
    .await;
}
