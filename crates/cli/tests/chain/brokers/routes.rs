//! Fixes for RabbitMQ bindings, dead-letter settings, and queues that do not fit a route or consumer.

use super::V4;
use super::advice::{ALL, BEFORE_43, advice, follow_all};
use super::topology::{DEAD, DEAD_QUEUE, RELIABLE, classic, exchange, queues, tasks, unlimited};

/// The keys of a queue that receives every message of the destination's exchange.
const CATCH_ALL: &str = "delivery_limit = -1, bindings = ['#']";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn dead_letters_arrive_after_the_fix() {
    const BIND: &str = "bind a durable queue to it";
    let to_dead = format!("dead_letter_exchange = 'NAME-dead', {RELIABLE}");
    let limited = tasks(&format!("delivery_limit = 50, {to_dead}"));
    let to_itself =
        format!("bindings = ['#'], delivery_limit = 50, dead_letter_exchange = 'NAME-orders', {RELIABLE}");
    follow_all(&[
        advice("dead-letter-unrouted", ALL, tasks(&to_dead) + DEAD)
            .existing(&[])
            .fix(BIND, queues(&[("NAME-tasks", &to_dead), DEAD_QUEUE]) + DEAD),
        advice("dead-letter-unrouted", ALL, limited.clone() + DEAD).existing(&[]).fix(
            "set declared_elsewhere = true for the exchange if another application does that",
            limited + "other_exchange = [{ name = 'NAME-dead', declared_elsewhere = true }]",
        ),
        advice("delivery-limit-loses", ALL, exchange("") + &tasks(&to_itself))
            .existing(&[])
            .fix(BIND, exchange("") + &queues(&[("NAME-tasks", &to_itself), ("NAME-dead", CATCH_ALL)])),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn dead_letters_are_moved_with_confirms_after_the_fix() {
    const TO_FANOUT: &str = "dead_letter_exchange = 'amq.fanout'";
    let reliable = || tasks(&format!("{TO_FANOUT}, {RELIABLE}"));
    let without_overflow = tasks(&format!("{TO_FANOUT}, dead_letter_strategy = 'at-least-once'"));
    follow_all(&[
        advice("dead-letter-strategy-ignored", ALL, without_overflow)
            .fix_and_recreate(r#"write overflow = "reject-publish""#, reliable()),
        advice("dead-letter-at-most-once", ALL, tasks(TO_FANOUT)).fix_and_recreate(
            r#"set dead_letter_strategy = "at-least-once" and overflow = "reject-publish""#,
            reliable(),
        ),
        advice("dead-letter-at-most-once", ALL, classic(TO_FANOUT)).existing(&["NAME-tasks"]).fix(
            "remove dead_letter_exchange and set the consumer's dead_letter, so that consign publishes \
             dead letters itself",
            classic("") + "CONSUMER\ndead_letter = { destination = 'main', key = 'NAME-dead' }",
        ),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn fixes_correct_bindings_that_do_not_fit_the_exchange_type() {
    let bound = |kind: &str, binding: &str| {
        exchange(&format!("type = '{kind}'")) + &unlimited(&format!("bindings = [{binding}]"))
    };
    let on_a_topic_exchange = |binding| bound("topic", binding).replace("NAME-orders", "NAME-other");
    let ignored = |kind, binding| advice("binding-key-ignored", ALL, bound(kind, binding)).existing(&[]);
    let literal = || advice("binding-pattern-literal", ALL, bound("direct", "'order.*'")).existing(&[]);
    follow_all(&[
        ignored("headers", "'eu'").fix(
            r#"bind it with { arguments = { HEADER = "VALUE" } }"#,
            bound("headers", "{ arguments = { region = 'eu' } }"),
        ),
        ignored("fanout", "'OrderPaid'")
            .fix(r##"use "#" if it should get every message"##, bound("fanout", "'#'")),
        ignored("fanout", "'OrderPaid'")
            .fix("otherwise use a topic or direct exchange", on_a_topic_exchange("'OrderPaid'")),
        literal().fix("use exact keys", bound("direct", "'order.paid'")),
        literal().fix("or use a topic exchange", on_a_topic_exchange("'order.*'")),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn a_full_queue_is_alone_on_its_exchange_after_the_fix() {
    let bound = |binding: &str| {
        let full = format!(
            "delivery_limit = -1, max_length = 1000, overflow = 'reject-publish', bindings = [{binding}]"
        );
        let queues = queues(&[("NAME-other", CATCH_ALL), ("NAME-tasks", &full)]);
        exchange("") + "other_exchange = [{ name = 'NAME-other' }]\n" + &queues
    };
    follow_all(&[advice("overflow-mixed", ALL, bound("'#'"))
        .existing(&[])
        .fix("bind the queue to its own exchange", bound("{ exchange = 'NAME-other', key = '#' }"))])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn consumers_and_routes_fit_their_queues_after_the_fix() {
    let consumed = |keys, attempts: u32| format!("{}CONSUMER\nattempts_max = {attempts}", tasks(keys));
    // No test server has the plugin for this exchange type. The check only tests that an external
    // exchange exists.
    let hashed = exchange("type = 'x-consistent-hash', declared_elsewhere = true")
        + "[relay]\nmode = 'ordered'\n[[route]]\nevent_type = '*'\ndestination = 'main'\n";
    follow_all(&[
        advice("attempts-reach-delivery-limit", &[V4], consumed("", 20))
            .existing(&[])
            .fix("set attempts_max below 20", consumed("", 19)),
        advice("attempts-reach-delivery-limit", BEFORE_43, consumed("delivery_limit = 1", 5))
            .fix_and_recreate("set delivery_limit above 5", consumed("delivery_limit = 6", 5)),
        advice("order-lost-by-key", ALL, hashed.clone())
            .beside(exchange(""))
            .fix(r#"set key = "{aggregate_id}" in the route"#, hashed + "key = '{aggregate_id}'"),
    ])
    .await;
}
