//! Applying and checking topologies.

use consign_amqp::{Channel, FieldTable, QueueDeclaration, Verdict};
use consign_broker::admin::{DepthCounter, is_queue_denied};
use consign_broker::rabbitmq::{
    ConnectOptions, Exchange, ExchangeKind, Overflow, Queue, QueueCounter, QueueKind, Topology, TopologyError,
};
use consign_core::finding::{Finding, Severity};

use super::fixture::{Server, finding, publish_raw, topology_of, unique, with_id};

/// A topology with unique names. [`Names::delete`] removes it from the broker.
struct Names {
    exchange: String,
    dead: String,
    quorum: String,
    classic: String,
    stream: String,
}

impl Names {
    fn new() -> Self {
        let unique = |what| unique(&format!("topology-{what}"));
        Self {
            exchange: unique("exchange"),
            dead: unique("dead"),
            quorum: unique("quorum"),
            classic: unique("classic"),
            stream: unique("stream"),
        }
    }

    fn topology(&self) -> Topology {
        let dead_letters = |queue: Queue| Queue {
            dead_letter_exchange: Some(self.dead.clone()),
            overflow: Some(Overflow::RejectPublish),
            ..queue
        };
        Topology {
            exchanges: vec![
                Exchange::durable(&self.exchange, ExchangeKind::Topic),
                Exchange::durable(&self.dead, ExchangeKind::Fanout),
            ],
            queues: vec![
                Queue {
                    delivery_limit: Some(10),
                    ..dead_letters(Queue::durable(&self.quorum, QueueKind::Quorum))
                }
                .bound_to(&self.exchange, "order.*"),
                Queue {
                    max_length: Some(1000),
                    single_active_consumer: true,
                    ..dead_letters(Queue::durable(&self.classic, QueueKind::Classic))
                }
                .bound_to(&self.dead, ""),
                Queue::durable(&self.stream, QueueKind::Stream).bound_to(&self.exchange, "#"),
            ],
        }
    }

    async fn delete(&self, side: &Channel) {
        for queue in [&self.quorum, &self.classic, &self.stream] {
            side.queue_delete(queue, false, false).await.unwrap();
        }
        for exchange in [&self.exchange, &self.dead] {
            side.exchange_delete(exchange, false).await.unwrap();
        }
    }
}

fn errors(findings: &[Finding]) -> Vec<(&str, &str)> {
    findings
        .iter()
        .filter(|finding| finding.severity == Severity::Error)
        .map(|finding| (finding.code, finding.subject.as_str()))
        .collect()
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn an_applied_topology_matches_the_config_and_applying_again_changes_nothing() {
    for server in Server::before_4_3() {
        let names = Names::new();
        let connect = server.connect();
        let topology = names.topology();

        topology.apply(&connect).await.unwrap();
        topology.apply(&connect).await.unwrap();
        let findings = topology.check(&connect).await;

        names.delete(&server.channel().await).await;
        assert_eq!(errors(&findings), [], "{server:?}");
        let as_configured = |code: &str| findings.iter().filter(|finding| finding.code == code).count();
        assert_eq!(as_configured("queue-as-configured"), 3, "{findings:#?}");
        assert_eq!(as_configured("exchange-as-configured"), 2);
        assert_eq!(as_configured("broker-version"), 1);
        assert_eq!(as_configured("bindings-not-visible"), 1);
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn apply_binds_so_that_messages_arrive() {
    for server in Server::before_4_3() {
        let names = Names::new();
        names.topology().apply(&server.connect()).await.unwrap();
        let publisher = server.publisher().await;

        let verdict = publish_raw(&publisher, &names.exchange, "order.paid", with_id("e-1")).await;

        let side = server.channel().await;
        let arrived = side.get(&names.quorum).await.unwrap();
        names.delete(&side).await;
        assert!(matches!(verdict, Verdict::Acked { .. }), "{verdict:?}");
        assert!(arrived.is_some());
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn checking_an_empty_broker_reports_everything_as_missing_and_creates_nothing() {
    for server in Server::before_4_3() {
        let names = Names::new();
        let connect = server.connect();

        let first = names.topology().check(&connect).await;
        let second = names.topology().check(&connect).await;

        let missing = |findings: &[Finding]| {
            errors(findings).iter().filter(|(code, _)| code.ends_with("-missing")).count()
        };
        assert_eq!((missing(&first), missing(&second)), (5, 5), "{first:#?}");
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_queue_that_differs_is_named_with_the_argument_and_both_values() {
    for server in Server::before_4_3() {
        let name = unique("differs");
        let connect = server.connect();
        let side = server.channel().await;
        let existing = QueueDeclaration::durable(
            FieldTable::new().with("x-queue-type", "classic").with("x-max-length", 5),
        );
        side.queue_declare(&name, &existing).await.unwrap();
        let longer = topology_of(Queue { max_length: Some(6), ..Queue::durable(&name, QueueKind::Classic) });
        let quorum = topology_of(Queue { max_length: Some(5), ..Queue::durable(&name, QueueKind::Quorum) });

        let length = longer.apply(&connect).await.unwrap_err();
        let kind = quorum.apply(&connect).await.unwrap_err();
        let checked = quorum.check(&connect).await;

        side.queue_delete(&name, false, false).await.unwrap();
        let TopologyError::Differs { subject, argument, wanted, found } = &length else {
            panic!("{length:?}")
        };
        assert!(subject.contains(&name), "{length}");
        assert_eq!((argument.as_str(), wanted.as_str(), found.as_str()), ("x-max-length", "6", "5"));
        let TopologyError::Differs { argument, wanted, found, .. } = &kind else { panic!("{kind:?}") };
        assert_eq!([argument, wanted, found], ["x-queue-type", "quorum", "classic"]);
        let finding = finding(&checked, "queue-differs");
        assert!(finding.subject.contains(&name) && finding.text.contains("x-queue-type"), "{finding:?}");
    }
}

/// The finding says what happens to a message that keeps being requeued, and whether consign dead-letters it
/// first.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn the_effective_delivery_limit_is_reported_with_its_consequences() {
    for server in Server::before_4_3() {
        let name = unique("limit");
        let connect = server.connect();
        let topology = topology_of(Queue::durable(&name, QueueKind::Quorum));
        topology.apply(&connect).await.unwrap();
        let consumed = topology.consumed("of-another-topology", 100).consumed(&name, 20).consumed(&name, 5);

        let findings = consumed.check(&connect).await;

        server.channel().await.queue_delete(&name, false, false).await.unwrap();
        let reported = |code: &str| findings.iter().any(|finding| finding.code == code);
        let codes = ["delivery-limit", "delivery-limit-loses", "attempts-reach-delivery-limit"];
        let expected = match server {
            Server::V3 => [true, false, false],
            Server::V4 | Server::V43 => [false, true, true],
        };
        assert_eq!(codes.map(reported), expected, "{server:?}: {findings:#?}");
        assert!(reported("queue-as-configured"), "attempts are not a queue argument");
    }
}

/// Queues declared by other programs often carry no explicit type.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_classic_queue_that_was_declared_without_a_type_is_as_configured() {
    for server in Server::before_4_3() {
        let name = unique("untyped");
        let connect = server.connect();
        let side = server.channel().await;
        side.queue_declare(&name, &QueueDeclaration::durable(FieldTable::new())).await.unwrap();
        let topology = topology_of(Queue::durable(&name, QueueKind::Classic));

        let applied = topology.apply(&connect).await;
        let findings = topology.check(&connect).await;

        side.queue_delete(&name, false, false).await.unwrap();
        assert_eq!(applied, Ok(()), "{server:?}");
        assert!(findings.iter().any(|finding| finding.code == "queue-as-configured"), "{findings:#?}");
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn an_exchange_of_another_type_differs() {
    for server in Server::before_4_3() {
        let name = unique("kind");
        let connect = server.connect();
        let side = server.channel().await;
        let exchange =
            |kind| Topology { exchanges: vec![Exchange::durable(&name, kind)], queues: Vec::new() };
        exchange(ExchangeKind::Direct).apply(&connect).await.unwrap();

        let error = exchange(ExchangeKind::Topic).apply(&connect).await.unwrap_err();

        side.exchange_delete(&name, false).await.unwrap();
        let TopologyError::Differs { argument, wanted, found, .. } = &error else { panic!("{error:?}") };
        assert_eq!((argument.as_str(), wanted.as_str(), found.as_str()), ("type", "topic", "direct"));
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_dead_letter_exchange_that_does_not_exist_is_an_error() {
    let name = unique("dead-end");
    let connect = Server::V4.connect();
    let queue =
        Queue { dead_letter_exchange: Some(unique("absent")), ..Queue::durable(&name, QueueKind::Quorum) };

    let findings = topology_of(queue).check(&connect).await;

    assert!(errors(&findings).iter().any(|(code, _)| *code == "exchange-missing"), "{findings:#?}");
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_broker_that_cannot_be_reached_is_a_finding_without_the_password() {
    let connect = ConnectOptions { password: "s3cret".into(), ..Server::V4.connect() };

    let findings = Topology::default().check(&connect).await;

    assert_eq!(findings.len(), 1);
    assert_eq!((findings[0].code, findings[0].severity), ("broker-unreachable", Severity::Error));
    assert!(!format!("{findings:?}").contains("s3cret"));
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn the_depth_of_an_inaccessible_queue_is_an_error() {
    let name = unique("exclusive");
    let owner = Server::V4.channel().await;
    let mut counter = QueueCounter::new(Server::V4.connect(), "test");
    assert_eq!(counter.read_depth(&name).await.unwrap(), None);
    let classic = FieldTable::new().with("x-queue-type", "classic");
    let exclusive = QueueDeclaration { exclusive: true, ..QueueDeclaration::durable(classic) };
    owner.queue_declare(&name, &exclusive).await.unwrap();

    let error = counter.read_depth(&name).await.unwrap_err();

    assert!(is_queue_denied(&error) && error.to_string().contains("RESOURCE_LOCKED"), "{error}");
}

/// A queue keeps the form that it was created with, whichever default a later definition has.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn only_a_new_queue_gets_a_single_active_consumer_to_keep_the_order() {
    for server in Server::before_4_3() {
        let connect = server.connect();
        for (first_default, has_dead_queue) in [(true, true), (false, true), (true, false), (false, false)] {
            let name = unique("single-active");
            let defined = |default| {
                topology_of(Queue {
                    default_single_active: Some(default),
                    ..Queue::durable(&name, QueueKind::Quorum)
                })
            };
            let first = defined(first_default);
            if has_dead_queue { first.with_default_dead_queues() } else { first }
                .apply(&connect)
                .await
                .unwrap();

            let later = defined(!first_default).with_default_dead_queues();
            let applied = later.apply(&connect).await;
            let findings = later.check(&connect).await;
            let is_single_active =
                defined(true).with_default_dead_queues().is_single_active(&name, &connect).await;

            for queue in [name.clone(), format!("{name}-dead")] {
                server.channel().await.queue_delete(&queue, false, false).await.unwrap();
            }
            assert_eq!((applied, is_single_active), (Ok(()), first_default), "{server:?}");
            assert!(findings.iter().all(|finding| finding.code != "queue-differs"), "{findings:#?}");
        }
    }
}
