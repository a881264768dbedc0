//! Fixes for RabbitMQ queues and exchanges that are missing, different, unsafe or invalid.

use super::advice::{ALL, BEFORE_43, FROM_4, advice, follow_all};
use super::topology::{DEAD, DEAD_QUEUE, RELIABLE, classic, exchange, queues, tasks, unlimited};
use super::{V3, V4, V43};

const RECREATE: &str = "delete it when it is empty and run `consign topology apply`";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn fixes_create_missing_objects() {
    const APPLY: &str = "run `consign topology apply`";
    const TAKE_OVER: &str = "remove declared_elsewhere = true and run `consign topology apply`";
    let to_dead = format!("dead_letter_exchange = 'NAME-dead', {RELIABLE}");
    follow_all(&[
        advice("queue-missing", ALL, unlimited("")).fix(APPLY, unlimited("")),
        advice("queue-missing", ALL, unlimited("declared_elsewhere = true")).fix(TAKE_OVER, unlimited("")),
        advice("queue-missing", ALL, unlimited("").replace("NAME", "amq.NAME"))
            .fix("give it another name", unlimited("")),
        advice("exchange-missing", ALL, exchange("")).fix(APPLY, exchange("")),
        advice("exchange-missing", ALL, exchange("declared_elsewhere = true")).fix(TAKE_OVER, exchange("")),
        advice("exchange-missing", ALL, tasks(&to_dead)).existing(&[]).fix(
            "add it to the destination's other_exchange, with a durable queue that is bound to it",
            queues(&[("NAME-tasks", &to_dead), DEAD_QUEUE]) + DEAD,
        ),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn fixes_resolve_differences_between_config_and_broker() {
    const ALTERNATE: &str = r#"arguments = { "alternate-exchange" = "NAME-lost" }"#;
    const TTL: &str = r#"arguments = { "x-message-ttl" = 86400000 }"#;
    follow_all(&[
        advice("exchange-differs", ALL, exchange(""))
            .beside(exchange("type = 'direct'"))
            .fix(r#"write type = "direct""#, exchange("type = 'direct'")),
        advice("exchange-differs", ALL, exchange(""))
            .beside(exchange(ALTERNATE))
            .fix(&format!("write {ALTERNATE}"), exchange(ALTERNATE)),
        advice("exchange-differs", ALL, exchange(""))
            .beside(exchange("durable = false"))
            .fix(RECREATE, exchange(""))
            .deleting(&["NAME-orders"]),
        advice("queue-differs", ALL, unlimited(""))
            .beside(unlimited(TTL))
            .fix(&format!("write {TTL}"), unlimited(TTL)),
        advice("queue-differs", ALL, tasks(""))
            .beside(classic(""))
            .fix(r#"write type = "classic""#, classic(""))
            .choosing(&["queue-not-replicated"]),
        advice("queue-differs", ALL, unlimited("max_length = 5, overflow = 'drop-head'"))
            .beside(unlimited(""))
            .fix("remove max_length", unlimited("overflow = 'drop-head'")),
        advice("queue-differs", BEFORE_43, classic(""))
            .beside(classic("durable = false"))
            .fix(RECREATE, classic(""))
            .deleting(&["NAME-tasks"]),
        advice("delivery-limit-by-default", FROM_4, unlimited(""))
            .on_unprotected_queue(None)
            .fix(RECREATE, unlimited(""))
            .deleting(&["NAME-tasks"]),
        advice("delivery-limit-by-default", FROM_4, unlimited(""))
            .on_unprotected_queue(None)
            .fix("set declared_elsewhere = true", unlimited("declared_elsewhere = true")),
    ])
    .await;
}

/// Each unsafe object already exists on the broker when the finding is first reported.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn fixes_replace_objects_that_lose_messages() {
    let external = "[[consumer]]\nname = 'own'\nsource = 'main'\nqueue = 'NAME-tasks'\nexternal = true";
    let to_dead = format!("delivery_limit = 20, dead_letter_exchange = 'NAME-dead', {RELIABLE}");
    let protected = queues(&[("NAME-tasks", &to_dead), DEAD_QUEUE]) + DEAD;
    let bound = |durable| exchange("") + &classic(&format!("durable = {durable}, bindings = ['#']"));
    follow_all(&[
        advice("exchange-not-durable", ALL, exchange("durable = false"))
            .existing(&["NAME-orders"])
            .fix("set durable = true; if the exchange exists, delete it", exchange("durable = true")),
        advice("exchange-without-durable-queue", BEFORE_43, bound(false))
            .fix_and_recreate("set durable = true for one of them", bound(true)),
        advice("queue-not-durable", BEFORE_43, classic("durable = false"))
            .fix_and_recreate("set durable = true", classic("durable = true")),
        advice("queue-not-replicated", ALL, classic("")).existing(&[]).fix(
            "use a quorum queue if messages must not be lost",
            queues(&[("NAME-other", "type = 'quorum', delivery_limit = -1")]),
        ),
        advice("delivery-limit-loses", FROM_4, tasks("") + "CONSUMER")
            .on_unprotected_queue(None)
            .fix_and_recreate(
                "set delivery_limit = -1 and let consign count the attempts",
                unlimited("") + "CONSUMER",
            ),
        advice("delivery-limit-loses", &[V4], tasks(""))
            .on_unprotected_queue(None)
            .fix_and_recreate("bind a queue for the dead letters to that exchange", protected.clone()),
        advice("delivery-limit-loses", &[V4], protected.replace("delivery_limit = -1,", ""))
            .fix("set delivery_limit = -1, because this queue is the last place", protected.clone()),
        advice("external-queue-unprotected", &[V3, V4], unlimited("") + external)
            .fix_and_recreate("dead letters) and delivery_limit = 20", protected + external),
        advice("delivery-limit-loses", FROM_4, tasks("")).on_unprotected_queue(None).existing(&[]).fix(
            "or configure that in a policy and set declared_elsewhere = true",
            tasks("declared_elsewhere = true"),
        ),
        advice("delivery-limit-loses", &[V3], tasks("delivery_limit = 50") + "CONSUMER")
            .on_unprotected_queue(Some(50))
            .fix_and_recreate(
                "remove delivery_limit and let consign count the attempts",
                tasks("") + "CONSUMER",
            ),
        advice("classic-version-ignored", &[V4], classic("arguments = { x-queue-version = 1 }"))
            .fix_and_recreate("remove x-queue-version", classic("")),
    ])
    .await;
}

/// Covers arguments that are unknown to the RabbitMQ version, or invalid for the queue type.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn fixes_remove_unsupported_arguments() {
    const CODE: &str = "queue-argument-unsupported";
    const BALANCED: &str = "arguments = { x-queue-leader-locator = 'balanced' }";
    follow_all(&[
        advice(CODE, &[V3], classic(BALANCED)).fix("remove x-queue-leader-locator", classic("")),
        advice(CODE, BEFORE_43, unlimited("arguments = { x-consumer-timeout = 600000 }"))
            .fix("remove x-consumer-timeout", unlimited("")),
        advice(CODE, &[V43], classic("arguments = { x-queue-master-locator = 'min-masters' }"))
            .fix(r#"write "x-queue-leader-locator" = "balanced""#, classic(BALANCED)),
        advice(CODE, &[V43], classic("arguments = { x-queue-version = 1 }"))
            .fix("remove x-queue-version", classic("")),
    ])
    .await;
}

/// Settings that no RabbitMQ version supports are config errors, which name the key and the fix.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn fixes_correct_invalid_queue_settings() {
    const REJECT: &str = r#"write overflow = "reject-publish""#;
    let rejecting = || unlimited("max_length = 5, overflow = 'reject-publish'");
    follow_all(&[
        advice("queue[0].delivery_limit", ALL, tasks("delivery_limit = 0"))
            .fix("write -1 for no limit", unlimited("")),
        advice("queue[0].delivery_limit", ALL, classic("delivery_limit = 5"))
            .fix("remove it or use another type", classic(""))
            .choosing(&["queue-not-replicated"]),
        advice("queue[0].durable", ALL, unlimited("durable = false"))
            .fix("remove durable = false", unlimited("")),
        advice("queue[0].dead_letter_key", ALL, unlimited("dead_letter_key = 'dead'"))
            .fix("add it", unlimited("dead_letter_key = 'dead', dead_letter_exchange = 'amq.fanout'"))
            .choosing(&["dead-letter-at-most-once"]),
        advice("queue[0].max_length", ALL, unlimited("max_length = 5")).fix(REJECT, rejecting()),
        advice("queue[0].overflow", ALL, unlimited("max_length = 5, overflow = 'reject-publish-dlx'"))
            .fix(REJECT, rejecting()),
    ])
    .await;
}
