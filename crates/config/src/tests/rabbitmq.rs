//! RabbitMQ exchanges and queues. Every topology that the docs or findings recommend must be configurable.

use consign_broker::rabbitmq::{DeadLetterStrategy, Overflow, Topology};

use super::*;

fn topology(keys: &str) -> Topology {
    let text =
        format!("{LEAST}[destination.points]\ntype = \"rabbitmq\"\nurl = \"amqp://mq.example\"\n{keys}");
    points_broker(&read(&text).unwrap()).topology.clone()
}

/// docs/behaviour/order.md: one queue per key, one consumer per queue.
#[test]
fn a_topology_that_keeps_the_order_can_be_declared() {
    let topology = topology(
        r#"
        exchange = { name = "orders", type = "x-consistent-hash" }
        queue = [{ name = "orders-0", bindings = ["1"], single_active_consumer = true }]
        "#,
    );

    assert_eq!(topology.exchanges[0].kind.as_str(), "x-consistent-hash");
    assert!(topology.queues[0].single_active_consumer);
}

/// The config accepts the settings that the findings for quorum queues recommend.
#[test]
fn a_queue_without_a_limit_and_one_with_safe_dead_letters_can_be_declared() {
    let topology = topology(
        r#"
        queue = [
            { name = "unlimited", delivery_limit = -1 },
            { name = "safe", dead_letter_exchange = "dead", dead_letter_strategy = "at-least-once", overflow = "reject-publish" },
        ]
        "#,
    );

    assert_eq!(topology.queues[0].delivery_limit, Some(-1));
    assert_eq!(topology.queues[1].dead_letter_strategy, Some(DeadLetterStrategy::AtLeastOnce));
    assert_eq!(topology.queues[1].overflow, Some(Overflow::RejectPublish));
}

mod declarations {
    use consign_broker::rabbitmq::{FieldTable, FieldValue, QueueKind};

    use super::*;
    use crate::broker::rabbitmq::errors;

    fn rejections(keys: &str) -> Vec<String> {
        let text = format!("{LEAST}[destination.points]\ntype = \"rabbitmq\"\n{keys}");
        let problems = read(&text).unwrap_err().problems.into_iter();
        problems.map(|problem| format!("{}: {}", problem.key, problem.text)).collect()
    }

    /// celery/kombu#824, MassTransit/MassTransit#3464: other programs declare queues with their own
    /// arguments.
    #[test]
    fn queues_and_exchanges_of_other_programs_can_be_configured() {
        let topology = topology(
            r##"
            exchange = { name = "orders", arguments = { "alternate-exchange" = "unrouted" } }
            other_exchange = [
                { name = "unrouted", type = "fanout" },
                { name = "regions", type = "headers" },
                { name = "stock", declared_elsewhere = true },
                { name = "late", type = "x-delayed-message", arguments = { "x-delayed-type" = "topic" } },
            ]
            queue = [
                { name = "tasks", type = "classic", arguments = { "x-max-priority" = 10, "x-expires" = 2592000000, "x-queue-mode" = "lazy" } },
                { name = "full", arguments = { "x-max-length" = 5, "x-overflow" = "reject-publish", share = 0.5, tags = ["a", true] } },
                { name = "theirs", declared_elsewhere = true, max_length = 5 },
                { name = "bound", bindings = [
                    "order.*",
                    { exchange = "stock", key = "#" },
                    { exchange = "regions", arguments = { region = "eu", vip = true, tenant = {}, "x-match" = "any" } },
                    { exchange = "unrouted", key = "" },
                ] },
            ]
            "##,
        );

        let kinds: Vec<&str> = topology.exchanges.iter().map(|exchange| exchange.kind.as_str()).collect();
        assert_eq!(kinds, ["topic", "fanout", "headers", "topic", "x-delayed-message"]);
        assert_eq!(topology.exchanges[0].arguments.get("alternate-exchange"), Some(&"unrouted".into()));
        let [tasks, full, theirs, bound] = &topology.queues[..] else { panic!("{topology:?}") };
        assert_eq!(tasks.kind, QueueKind::Classic);
        assert_eq!(tasks.arguments.get("x-max-priority"), Some(&FieldValue::Int(10)));
        assert_eq!((full.max_length, full.overflow), (Some(5), Some(Overflow::RejectPublish)));
        assert_eq!(full.arguments.get("share"), Some(&FieldValue::Float(0.5)));
        let tags = FieldValue::Array(vec!["a".into(), true.into()]);
        assert_eq!(full.arguments.get("tags"), Some(&tags));
        assert!(theirs.external && topology.exchanges[3].external);
        let bindings: Vec<_> =
            bound.bindings.iter().map(|it| (it.exchange.as_str(), it.key.as_str())).collect();
        assert_eq!(bindings, [("orders", "order.*"), ("stock", "#"), ("unrouted", "")]);
        let by_headers = FieldTable::new()
            .with("region", "eu")
            .with("tenant", FieldValue::Void)
            .with("vip", true)
            .with("x-match", "any");
        assert_eq!(bound.headers_bindings[0].arguments, by_headers);
    }

    /// The broker would reject these settings or silently behave differently.
    #[test]
    fn unsupported_queue_settings_are_rejected_with_a_fix() {
        const URL: &str = "url = \"amqp://mq.example\"\nexchange = { name = \"x\" }\n";
        let cases = [
            ("max_length = 9", "max_length", "overflow = \"reject-publish\""),
            ("arguments = { \"x-max-length\" = 9 }", "max_length", "overflow = \"drop-head\""),
            (
                "max_length = 9, overflow = \"reject-publish-dlx\"",
                "overflow",
                "write overflow = \"reject-publish\"",
            ),
            (
                "arguments = { \"x-max-priority\" = 9 }",
                "arguments",
                "x-max-priority does not apply to a quorum queue",
            ),
            (
                "type = \"stream\", arguments = { \"x-message-ttl\" = 9 }",
                "arguments",
                "does not apply to a stream queue",
            ),
            (
                "type = \"classic\", arguments = { \"x-max-prioirty\" = 9 }",
                "arguments",
                "did you mean \"x-max-priority\"?",
            ),
            (
                "type = \"classic\", arguments = { \"x-max-priority\" = \"9\" }",
                "arguments",
                "a whole number without quotes",
            ),
            (
                "delivery_limit = 9, arguments = { \"x-delivery-limit\" = 8 }",
                "arguments",
                "both x-delivery-limit and delivery_limit are set",
            ),
            ("arguments = { since = 2026-01-01 }", "arguments", "since is a date"),
            ("bindings = [{ arguments = { a = 1 } }]", "bindings[0]", "a topic exchange routes by key,"),
            ("bindings = [{ exchange = \"h\" }]", "bindings[0]", "add key, or arguments"),
            (
                "bindings = [{ exchange = \"h\", key = \"a\", arguments = { a = 1 } }]",
                "bindings[0]",
                "both key and arguments are set",
            ),
        ];
        for (settings, key, text) in cases {
            let problems = rejections(&format!("{URL}queue = [{{ name = \"q\", {settings} }}]\n"));

            assert_eq!(problems.len(), 1, "{problems:?}");
            assert!(problems[0].starts_with(&format!("destination.points.queue[0].{key}: ")), "{problems:?}");
            assert!(problems[0].contains(text), "{text} is not in {problems:?}");
        }
    }

    /// `connection_timeout=10000` means ten seconds to `RabbitMQ`'s own tools.
    #[test]
    fn a_timeout_in_milliseconds_is_reported_with_its_value_in_seconds() {
        let found = |query: &str| {
            let text = format!(
                "{LEAST}[destination.points]\ntype = \"rabbitmq\"\nurl = \"amqp://mq.example{query}\"\n"
            );
            let config = read(&text).unwrap();
            let findings = errors(&DestinationName::new("points"), points_broker(&config));
            findings.into_iter().map(|finding| finding.fix).collect::<Vec<_>>()
        };

        assert!(found("?connection_timeout=10000")[0].starts_with("write connection_timeout=10,"));
        for seconds in ["", "?connection_timeout=10", "?connection_timeout=300&heartbeat=600"] {
            assert_eq!(found(seconds), Vec::<String>::new());
        }
        let zero = rejections("url = \"amqp://mq.example?connection_timeout=0\"\n");
        assert!(zero[0].contains("not a whole number of seconds"), "{zero:?}");
    }

    /// These mistakes are findings, so that the commands can still work with a broker that has such a topology.
    #[test]
    fn faulty_topologies_load_and_report_findings_offline() {
        let topology = topology(
            r#"
            exchange = { name = "orders", type = "headers" }
            queue = [
                { name = "gone", type = "classic", durable = false, bindings = ["eu"] },
                { name = "safe", dead_letter_exchange = "dead", dead_letter_strategy = "at-least-once" },
            ]
            "#,
        );

        let mut codes: Vec<&str> = topology.errors().iter().map(|finding| finding.code).collect();
        codes.sort_unstable();

        assert_eq!(
            codes,
            [
                "binding-key-ignored",
                "dead-letter-strategy-ignored",
                "exchange-without-durable-queue",
                "queue-not-durable"
            ]
        );
    }
}

#[test]
fn a_destination_has_its_own_content_type_or_json() {
    let with = |value: &str| {
        let text = WHOLE.replace("exchange = {", &format!("content_type = {value:?}\nexchange = {{"));
        super::read(&text).map(|config| points_broker(&config).content_type.clone())
    };

    assert_eq!(points_broker(&super::read(WHOLE).unwrap()).content_type, "application/json");
    assert_eq!(
        (with("application/avro").unwrap(), with("").unwrap()),
        ("application/avro".into(), String::new())
    );
    assert!(with("avro").unwrap_err().to_string().contains("content_type: invalid media type"));
}

#[test]
fn only_an_external_consumer_reads_messages_with_lean_properties() {
    let config = |consumer: &str| {
        read(&format!(
            "{LEAST}[destination.points]\ntype = 'rabbitmq'\nurl = 'amqp://mq.example'\nlean_properties = true\n\
             queue = [{{ name = 'q' }}]\n[[consumer]]\nname = 'c'\nsource = 'points'\nqueue = 'q'\n{consumer}"
        ))
    };

    let error = config("push_to = 'https://shop.example/events'").map(drop).unwrap_err().to_string();

    assert!(error.contains("consumer[0].source: has lean_properties"), "{error}");
    config("external = true").unwrap();
}

#[test]
fn the_new_queue_of_an_own_consumer_keeps_the_order_unless_the_config_gives_it_up() {
    let default_of = |relay: &str, queue: &str, consumer: &str| {
        let text = format!(
            r#"store.url = "postgres://app@db.example/shop"
            {relay}
            destination.points = {{ type = "rabbitmq", url = "amqp://mq.example", queue = [{{ name = "billing" {queue} }}] }}
            [[consumer]]
            name = "billing"
            source = "points"
            queue = "billing"
            {consumer}"#
        );
        points_broker(&read(&text).unwrap()).topology.queues[0].default_single_active
    };
    let own = "key = '{event_id}'\ncompare = []\nstatements = 'none'";

    assert_eq!(default_of("", "", own), Some(true));
    assert_eq!(default_of("relay.mode = \"ordered\"", "", own), Some(true));
    assert_eq!(default_of("relay.mode = \"competing\"", "", own), Some(false));
    assert_eq!(default_of("", ", single_active_consumer = false", own), None);
    assert_eq!(default_of("", "", "external = true"), Some(false));
}
