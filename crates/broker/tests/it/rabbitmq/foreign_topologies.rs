//! Topologies that other applications declared, on every RabbitMQ version. Applying a fix removes its
//! finding.

use consign_amqp::{FieldTable, FieldValue, Properties, QueueDeclaration, Verdict};
use consign_broker::rabbitmq::{
    DeadLetterStrategy, Exchange, ExchangeKind, HeadersBinding, Overflow, Queue, QueueKind, Topology,
    TopologyError,
};
use consign_core::finding::{Finding, Severity};

use super::fixture::{Server, declare_exchange, errors, finding, publish_raw, topology_of, unique, with_id};
use crate::events::eventually;

async fn check(topology: &Topology, server: Server) -> Vec<Finding> {
    topology.check(&server.connect()).await
}

async fn apply_and_check(topology: &Topology, server: Server) -> (Result<(), TopologyError>, Vec<Finding>) {
    (topology.apply(&server.connect()).await, check(topology, server).await)
}

fn problem_codes(findings: &[Finding]) -> Vec<&str> {
    findings.iter().filter(|finding| finding.severity > Severity::Fine).map(|finding| finding.code).collect()
}

/// celery/kombu#824, MassTransit/MassTransit#3464, codalab/codabench#1473: a queue declared with custom
/// arguments.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn an_existing_queue_argument_can_be_configured_as_the_finding_suggests() {
    let cases: [(QueueKind, &str, FieldValue, &str); 5] = [
        (QueueKind::Classic, "x-max-priority", 10.into(), "arguments = { \"x-max-priority\" = 10 }"),
        (
            QueueKind::Classic,
            "x-expires",
            2_592_000_000_i64.into(),
            "arguments = { \"x-expires\" = 2592000000 }",
        ),
        (
            QueueKind::Quorum,
            "x-message-ttl",
            86_400_000.into(),
            "arguments = { \"x-message-ttl\" = 86400000 }",
        ),
        (
            QueueKind::Quorum,
            "x-queue-leader-locator",
            "balanced".into(),
            "\"x-queue-leader-locator\" = \"balanced\"",
        ),
        (QueueKind::Stream, "x-max-age", "604800s".into(), "arguments = { \"x-max-age\" = \"604800s\" }"),
    ];
    for server in Server::all() {
        let side = server.channel().await;
        for (kind, argument, value, written) in &cases {
            let name = unique("tasks");
            let arguments =
                FieldTable::new().with("x-queue-type", kind.as_str()).with(*argument, value.clone());
            side.queue_declare(&name, &QueueDeclaration::durable(arguments)).await.unwrap();
            let plain = Queue::durable(&name, *kind);

            let differs = check(&topology_of(plain.clone()), server).await;
            let mut explicit = plain;
            explicit.set_argument(argument, value.clone()).unwrap();
            let (applied, same) = apply_and_check(&topology_of(explicit), server).await;

            side.queue_delete(&name, false, false).await.unwrap();
            let fix = &finding(&differs, "queue-differs").fix;
            assert!(fix.contains(written) && !fix.contains("delete"), "{server:?}: {fix}");
            assert_eq!((applied, errors(&same)), (Ok(()), vec![]), "{server:?} {argument}: {same:#?}");
        }
    }
}

/// spring-projects/spring-amqp#3428: consign only checks that external queues and exchanges exist.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn external_queues_and_exchanges_must_exist_and_are_not_created_or_compared() {
    for server in Server::all() {
        let queue = unique("theirs");
        let exchange = unique("theirs");
        let side = server.channel().await;
        let theirs = Topology {
            exchanges: vec![Exchange { external: true, ..Exchange::durable(&exchange, ExchangeKind::Topic) }],
            queues: vec![Queue { external: true, ..Queue::durable(&queue, QueueKind::Quorum) }],
        };

        let absent = theirs.apply(&server.connect()).await.unwrap_err();
        let missing = check(&theirs, server).await;
        let arguments = FieldTable::new().with("x-max-length", 5);
        let different = QueueDeclaration { auto_delete: true, ..QueueDeclaration::durable(arguments) };
        side.queue_declare(&queue, &different).await.unwrap();
        declare_exchange(&side, &exchange, "headers").await;
        let (applied, there) = apply_and_check(&theirs, server).await;

        side.queue_delete(&queue, false, false).await.unwrap();
        side.exchange_delete(&exchange, false).await.unwrap();
        assert!(matches!(&absent, TopologyError::Refused { code: 404, .. }), "{absent}");
        assert!(absent.to_string().contains("external exchange"), "{absent}");
        assert_eq!(problem_codes(&missing), ["exchange-missing", "queue-missing"], "{missing:#?}");
        assert_eq!((applied, problem_codes(&there)), (Ok(()), vec![]), "{server:?}");
    }
}

/// The queues of a service that only publishes belong to other teams.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_topology_that_only_publishes_has_no_findings_about_queues() {
    for server in Server::all() {
        let name = unique("published");
        let connect = server.connect();
        let exchanges = vec![Exchange::durable(&name, ExchangeKind::Topic)];
        let topology = Topology { exchanges, queues: Vec::new() };

        topology.apply(&connect).await.unwrap();
        let findings = check(&topology, server).await;

        server.channel().await.exchange_delete(&name, false).await.unwrap();
        assert_eq!(problem_codes(&findings), Vec::<&str>::new(), "{findings:#?}");
    }
}

/// RabbitMQ's docs recommend policies for dead-lettering and limits, and policies are invisible over AMQP.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn dead_lettering_that_a_policy_may_set_is_not_an_error() {
    for server in Server::all() {
        let name = unique("by-policy");
        let connect = server.connect();
        let topology =
            topology_of(Queue { delivery_limit: Some(5), ..Queue::durable(&name, QueueKind::Quorum) });

        topology.apply(&connect).await.unwrap();
        let findings = check(&topology, server).await;

        server.channel().await.queue_delete(&name, false, false).await.unwrap();
        let limit = finding(&findings, "delivery-limit-loses");
        assert!(limit.text.contains("unless a policy says otherwise"), "{limit:?}");
        assert_eq!(errors(&findings), Vec::<&str>::new(), "{server:?}: {findings:#?}");
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn bindings_to_several_exchanges_and_by_headers_route_as_configured() {
    for server in Server::all() {
        let keys = unique("keys");
        let headers = unique("headers");
        let queue = unique("bound");
        let arguments =
            FieldTable::new().with("x-match", "all").with("region", "eu").with("tenant", FieldValue::Void);
        let topology = Topology {
            exchanges: vec![
                Exchange::durable(&keys, ExchangeKind::Direct),
                Exchange::durable(&headers, ExchangeKind::Headers),
            ],
            queues: vec![Queue {
                headers_bindings: vec![HeadersBinding { exchange: headers.clone(), arguments }],
                ..Queue::durable(&queue, QueueKind::Quorum).bound_to(&keys, "paid")
            }],
        };
        topology.apply(&server.connect()).await.unwrap();
        topology.apply(&server.connect()).await.unwrap();

        let publisher = server.publisher().await;
        let mut taken = Vec::new();
        for (exchange, key, region, tenant) in [
            (&keys, "paid", "us", "a"),
            (&keys, "sent", "eu", "a"),
            (&headers, "paid", "eu", "a"),
            (&headers, "paid", "us", "a"),
            (&headers, "paid", "eu", ""),
        ] {
            let mut found = FieldTable::new().with("region", region);
            if !tenant.is_empty() {
                found.insert("tenant", tenant);
            }
            let verdict =
                publish_raw(&publisher, exchange, key, Properties { headers: found, ..with_id("e") }).await;
            taken.push(matches!(verdict, Verdict::Acked { .. }));
        }

        let side = server.channel().await;
        side.queue_delete(&queue, false, false).await.unwrap();
        for exchange in [&keys, &headers] {
            side.exchange_delete(exchange, false).await.unwrap();
        }
        assert_eq!(taken, [true, false, true, false, false], "{server:?}");
    }
}

/// 3.10 and 4.0 close the connection on an unknown exchange type, and 4.3 closes the channel. No test server
/// has the plugin.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn an_exchange_type_without_its_plugin_is_reported_and_blocks_nothing_else() {
    for server in Server::all() {
        const PLUGIN: &str = "rabbitmq-plugins enable rabbitmq_consistent_hash_exchange";
        let hashed = unique("hashed");
        let plain = unique("plain");
        let queue = unique("behind");
        let topology = Topology {
            exchanges: vec![
                Exchange::durable(hashed, ExchangeKind::ConsistentHash),
                Exchange::durable(&plain, ExchangeKind::Topic),
            ],
            queues: vec![Queue::durable(&queue, QueueKind::Quorum).bound_to(&plain, "#")],
        };

        let before = check(&topology, server).await;
        let refused = topology.apply(&server.connect()).await.unwrap_err();
        let after = check(&topology, server).await;

        let side = server.channel().await;
        side.queue_delete(&queue, false, false).await.unwrap();
        side.exchange_delete(&plain, false).await.unwrap();
        assert!(finding(&before, "exchange-type-unknown").fix.contains(PLUGIN), "{before:#?}");
        let text = refused.to_string();
        assert!(
            text.contains("unknown exchange type 'x-consistent-hash'") && text.contains(PLUGIN),
            "{text}"
        );
        assert_eq!(
            errors(&after),
            ["exchange-type-unknown"],
            "{server:?}: the rest of the topology must be created"
        );
    }
}

/// The broker reports "none" for an undeclared argument, even if the configured value is the default.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_default_value_may_be_configured_for_a_queue_declared_without_it() {
    for server in Server::all() {
        for kind in [QueueKind::Classic, QueueKind::Quorum] {
            let name = unique("limited");
            let side = server.channel().await;
            let arguments = FieldTable::new().with("x-queue-type", kind.as_str()).with("x-max-length", 5);
            side.queue_declare(&name, &QueueDeclaration::durable(arguments)).await.unwrap();
            let silent = Queue { max_length: Some(5), ..Queue::durable(&name, kind) };
            let explicit = Queue { overflow: Some(Overflow::DropHead), ..silent.clone() };

            let found = check(&topology_of(silent), server).await;
            let (applied, fixed) = apply_and_check(&topology_of(explicit), server).await;

            side.queue_delete(&name, false, false).await.unwrap();
            assert!(finding(&found, "overflow-drops-head").fix.contains("overflow = \"drop-head\""));
            assert_eq!((applied, errors(&fixed)), (Ok(()), vec![]), "{server:?} {kind:?}");
        }
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn queue_findings_disappear_after_their_fix() {
    let quorum = || Queue::durable("of-nobody", QueueKind::Quorum);
    let classic = || Queue::durable("of-nobody", QueueKind::Classic);
    let strategy = Queue {
        dead_letter_exchange: Some(String::new()),
        dead_letter_key: Some("dead".into()),
        dead_letter_strategy: Some(DeadLetterStrategy::AtLeastOnce),
        ..quorum()
    };
    let cases = [
        (
            Queue { max_length: Some(9), overflow: Some(Overflow::RejectPublishDlx), ..quorum() },
            "queue-argument-unsupported",
            "overflow = \"reject-publish\"",
            Queue { max_length: Some(9), overflow: Some(Overflow::RejectPublish), ..quorum() },
        ),
        (
            Queue { delivery_limit: Some(5), ..classic() },
            "queue-argument-unsupported",
            "remove it",
            classic(),
        ),
        (
            Queue { dead_letter_key: Some("dead".into()), ..classic() },
            "dead-letter-without-exchange",
            "add it",
            Queue {
                dead_letter_key: Some("dead".into()),
                dead_letter_exchange: Some(String::new()),
                ..classic()
            },
        ),
        (
            strategy.clone(),
            "dead-letter-strategy-ignored",
            "overflow = \"reject-publish\"",
            Queue { overflow: Some(Overflow::RejectPublish), ..strategy },
        ),
        (Queue { durable: false, ..classic() }, "queue-not-durable", "durable = true", classic()),
        (Queue { auto_delete: true, ..classic() }, "queue-auto-delete", "auto_delete = false", classic()),
    ];
    for server in Server::all() {
        for (wrong, code, advice, right) in &cases {
            let found = check(&topology_of(wrong.clone()), server).await;
            let fixed = check(&topology_of(right.clone()), server).await;

            assert!(finding(&found, code).fix.contains(advice), "{server:?}: {found:#?}");
            assert!(fixed.iter().all(|finding| finding.code != *code), "{server:?} {code}: {fixed:#?}");
        }
    }
}

/// Tries each argument on each queue type. A finding must predict exactly those that the broker rejects.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn findings_predict_which_queue_arguments_each_version_rejects() {
    let samples: [(&str, FieldValue); 24] = [
        ("x-dead-letter-exchange", "dead".into()),
        ("x-single-active-consumer", true.into()),
        ("x-delivery-limit", 5.into()),
        ("x-max-length", 5.into()),
        ("x-max-length-bytes", 5_000_000.into()),
        ("x-overflow", "reject-publish".into()),
        ("x-expires", 600_000.into()),
        ("x-message-ttl", 600_000.into()),
        ("x-max-priority", 5.into()),
        ("x-queue-mode", "lazy".into()),
        ("x-queue-version", 2.into()),
        ("x-queue-master-locator", "min-masters".into()),
        ("x-queue-leader-locator", "client-local".into()),
        ("x-quorum-initial-group-size", 1.into()),
        ("x-max-in-memory-length", 5.into()),
        ("x-max-in-memory-bytes", 5000.into()),
        ("x-consumer-timeout", 600_000.into()),
        ("x-consumer-disconnected-timeout", 600_000.into()),
        ("x-delayed-retry-type", "all".into()),
        ("x-max-age", "1D".into()),
        ("x-stream-max-segment-size-bytes", 5_000_000.into()),
        ("x-stream-filter-size-bytes", 16.into()),
        ("x-initial-cluster-size", 1.into()),
        ("x-team", "billing".into()),
    ];
    let mut surprises = Vec::new();
    for server in Server::all() {
        let mut connection = server.open().await;
        for kind in [QueueKind::Classic, QueueKind::Quorum, QueueKind::Stream] {
            for (argument, value) in &samples {
                let name = unique("argument");
                let mut queue = Queue::durable(&name, kind);
                queue.set_argument(argument, value.clone()).unwrap();

                let predicted =
                    errors(&check(&topology_of(queue), server).await).contains(&"queue-argument-unsupported");
                let arguments =
                    FieldTable::new().with("x-queue-type", kind.as_str()).with(*argument, value.clone());
                let channel = connection.open_channel().await.unwrap();
                let taken = channel.queue_declare(&name, &QueueDeclaration::durable(arguments)).await;

                if taken.is_ok() {
                    channel.queue_delete(&name, false, false).await.unwrap();
                }
                // A version that does not know an argument accepts and ignores it.
                let ignored = predicted && taken.is_ok() && server != Server::V43;
                if !ignored && predicted != taken.is_err() {
                    surprises.push(format!("{server:?} {kind:?} {argument}: {taken:?}"));
                }
                if !connection.is_open() {
                    connection = server.open().await;
                }
            }
        }
    }
    assert_eq!(surprises, Vec::<String>::new());
}

/// `return_one` in `rabbit_fifo.erl`: this is why `delivery_limit = 0` requires a dead-letter exchange. Since
/// 4.3 only a lost connection counts.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_delivery_limit_of_zero_loses_unacknowledged_messages() {
    for server in Server::before_4_3() {
        let name = unique("zero");
        let side = server.channel().await;
        let queue = Queue { delivery_limit: Some(0), ..Queue::durable(&name, QueueKind::Quorum) };
        topology_of(queue.clone()).apply(&server.connect()).await.unwrap();
        let publisher = server.publisher().await;
        for _ in 0..3 {
            let _ = publish_raw(&publisher, "", &name, with_id("e")).await;
        }
        let consumer = server.channel().await;
        drop((consumer.get(&name).await.unwrap(), consumer));
        eventually("the message to be dropped", || async {
            side.queue_declare_passive(&name).await.unwrap().messages == 2
        })
        .await;

        side.queue_delete(&name, false, false).await.unwrap();
        assert!(
            errors(&check(&topology_of(queue), server).await).contains(&"delivery-limit-drops"),
            "{server:?}"
        );
    }
}
