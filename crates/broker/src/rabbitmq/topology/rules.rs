//! Finds settings in a RabbitMQ topology that can lose or duplicate messages, or that the broker's version does not
//! support, for `doctor` and `topology check`. *External* queues and exchanges are skipped, because another
//! application declares them.

use consign_core::finding::Finding;

use super::difference::with_redeclare;
use super::validation::Mistake;
use super::{
    DeadLetterStrategy, Exchange, ExchangeKind, Overflow, Queue, QueueKind, Topology, argument, bindings,
    delivery_limit,
};
use crate::rabbitmq::server::ServerRelease;

/// Returns the findings about the server and about every exchange and queue that consign declares. Does no
/// I/O.
pub(super) fn judge(topology: &Topology, server: &ServerRelease) -> Vec<Finding> {
    let mut findings = vec![judge_server(server)];
    for exchange in topology.exchanges.iter().filter(|exchange| !exchange.external) {
        judge_exchange(exchange, topology, &mut findings);
    }
    for queue in topology.queues.iter().filter(|queue| !queue.external) {
        findings.extend(queue.mistakes().into_iter().map(|Mistake { code, key, text, fix }| {
            Finding::error(code, queue.subject(), format!("{key}: {text}"), fix)
        }));
        judge_durability(queue, server, &mut findings);
        judge_replication(queue, server, &mut findings);
        delivery_limit::judge(queue, topology, server, &mut findings);
        judge_dead_letters(queue, topology, &mut findings);
        judge_overflow(queue, topology, &mut findings);
        judge_arguments(queue, server, &mut findings);
        bindings::judge(queue, topology, &mut findings);
    }
    findings
}

fn judge_server(server: &ServerRelease) -> Finding {
    let subject = format!("{} {}", server.product, server.text);
    if server.product != "RabbitMQ" {
        return Finding::warning(
            "broker-unknown",
            subject,
            "consign's checks are written for RabbitMQ, so they cannot verify this broker's durability or \
             confirms",
            "use RabbitMQ where a lost message matters, or check what a publisher confirm means on this broker",
        );
    }
    if !server.is_at_least(3, 10) {
        return Finding::warning(
            "broker-old",
            subject,
            "consign is tested with 3.10 and later",
            "upgrade to a supported release",
        );
    }
    let mirrored = if server.is_at_least(4, 0) {
        "mirrored-queue policies no longer exist: only quorum queues and streams replicate"
    } else {
        "only quorum queues and streams are replicated safely; mirrored classic queues are removed in \
         version 4"
    };
    Finding::fine("broker-version", subject, mirrored)
}

/// Notes a size above the broker's default. AMQP cannot show the actual limit, so this is not a warning.
pub(super) fn judge_size(message_bytes: usize, server: &ServerRelease) -> Option<Finding> {
    let by_default = server.message_bytes_max();
    (message_bytes > by_default).then(|| {
        Finding::fine(
            "message-size",
            format!("{} {}", server.product, server.text),
            format!(
                "message_bytes_max = {message_bytes} requires that the broker's max_message_size was raised \
                 from {by_default}: events that the broker rejects are marked DEAD"
            ),
        )
    })
}

fn judge_exchange(exchange: &Exchange, topology: &Topology, findings: &mut Vec<Finding>) {
    let subject = format!("exchange {:?}", exchange.name);
    if exchange.name.is_empty() {
        findings.push(Finding::error(
            "exchange-unnamed",
            subject,
            "the default exchange always exists and cannot be declared",
            "remove it from the topology",
        ));
        return;
    }

    if !exchange.durable {
        findings.push(Finding::error(
            "exchange-not-durable",
            subject.clone(),
            "it is lost when the broker restarts, after which every publish to it closes the channel",
            "set durable = true; if the exchange exists, delete it and run `consign topology apply`, which \
             recreates it and binds the topology's queues",
        ));
    }

    // An exchange without queues is valid: the service publishes to queues that other services declare.
    let mut bound = topology.queues_bound_to(&exchange.name).peekable();
    if bound.peek().is_some() && !bound.any(|queue| queue.durable) {
        findings.push(Finding::error(
            "exchange-without-durable-queue",
            subject,
            "every queue in the topology that is bound to it is lost when the broker restarts",
            with_redeclare("set durable = true for one of them"),
        ));
    }
}

fn judge_durability(queue: &Queue, server: &ServerRelease, findings: &mut Vec<Finding>) {
    if !queue.durable {
        let refused = if server.is_at_least(4, 3) {
            ", and RabbitMQ 4.3 accepts it only if the deprecated feature transient_nonexcl_queues is \
             permitted"
        } else {
            ""
        };
        findings.push(Finding::error(
            "queue-not-durable",
            queue.subject(),
            format!("it is lost when the broker restarts, including its persistent messages{refused}"),
            with_redeclare("set durable = true"),
        ));
    }
    if queue.auto_delete {
        findings.push(Finding::error(
            "queue-auto-delete",
            queue.subject(),
            "it is deleted when its last consumer disconnects, together with all confirmed but unconsumed \
             messages",
            with_redeclare("set auto_delete = false"),
        ));
    }
}

fn judge_replication(queue: &Queue, server: &ServerRelease, findings: &mut Vec<Finding>) {
    findings.push(match queue.kind {
        QueueKind::Quorum => Finding::fine(
            "queue-replicated",
            queue.subject(),
            "a confirm means that a majority of its members wrote the message to disk",
        ),
        QueueKind::Stream => Finding::fine(
            "queue-replicated",
            queue.subject(),
            "a confirm means that a majority of its members have the message; an operating system crash on all of \
             them can still lose it, since streams do not flush each message",
        ),
        QueueKind::Classic => Finding::warning(
            "queue-not-replicated",
            queue.subject(),
            if server.is_at_least(4, 0) {
                "it is stored on one node, so it is unavailable when that node is down and lost if its disk \
                 fails; mirroring no longer exists"
            } else if server.is_at_least(3, 11) {
                "it is stored on one node unless a policy mirrors it, and mirroring is removed in version 4"
            } else {
                "it is stored on one node unless a policy mirrors it; while that node is down, a cluster before \
                 version 3.11 confirms messages that reach only other queues, so this queue misses SENT events"
            },
            "use a quorum queue if messages must not be lost; with any queue type, a broker crash can undo a binding \
             that is seconds old, so declare new bindings again after a crash",
        ),
    });
}

/// Reports the ways in which the queue's dead letters can be lost.
fn judge_dead_letters(queue: &Queue, topology: &Topology, findings: &mut Vec<Finding>) {
    let Some(exchange) = &queue.dead_letter_exchange else { return };
    let owned = topology.exchanges.iter().any(|known| known.name == *exchange && !known.external);
    if owned && topology.queues_bound_to(exchange).next().is_none() {
        findings.push(Finding::error(
            "dead-letter-unrouted",
            queue.subject(),
            format!("no queue of the topology is bound to its dead-letter exchange {exchange:?}: dead letters are dropped"),
            "bind a durable queue to it, or set declared_elsewhere = true for the exchange if another application \
             does that",
        ));
    }

    if queue.dead_letter_strategy == Some(DeadLetterStrategy::AtLeastOnce)
        && queue.kind == QueueKind::Quorum
        && queue.overflow != Some(Overflow::RejectPublish)
    {
        findings.push(Finding::error(
            "dead-letter-strategy-ignored",
            queue.subject(),
            "at-least-once dead-lettering needs overflow reject-publish: without it, the broker moves dead \
             letters without confirms and can lose them",
            with_redeclare("write overflow = \"reject-publish\""),
        ));
        return;
    }

    let (text, fix) = match (queue.kind, queue.dead_letter_strategy) {
        (QueueKind::Stream, _) | (QueueKind::Quorum, Some(DeadLetterStrategy::AtLeastOnce)) => return,
        (QueueKind::Quorum, Some(DeadLetterStrategy::AtMostOnce) | None) => (
            "dead letters are moved without confirms and can be lost",
            "set dead_letter_strategy = \"at-least-once\" and overflow = \"reject-publish\"",
        ),
        (QueueKind::Classic, _) => (
            "classic queues move dead letters without confirms and can lose them",
            "remove dead_letter_exchange and set the consumer's dead_letter, so that consign publishes dead \
             letters itself",
        ),
    };
    findings.push(Finding::warning("dead-letter-at-most-once", queue.subject(), text, with_redeclare(fix)));
}

/// Warns about duplicates in other queues when this queue is full and rejects a publish.
fn judge_overflow(queue: &Queue, topology: &Topology, findings: &mut Vec<Finding>) {
    if !queue.is_limited() || matches!(queue.overflow, None | Some(Overflow::DropHead)) {
        return;
    }
    let shared = queue.bound_exchanges().find(|exchange| topology.queues_bound_to(exchange).count() > 1);
    if let Some(exchange) = shared {
        let kind = topology.exchanges.iter().find(|known| known.name == exchange);
        let routes = match kind.map(|exchange| &exchange.kind) {
            Some(ExchangeKind::Fanout) => "every message",
            _ => "a message routed to several queues",
        };
        findings.push(Finding::warning(
            "overflow-mixed",
            queue.subject(),
            format!(
                "other queues are also bound to exchange {exchange:?}: when this queue is full, {routes} is \
                 nacked although the other queues accepted it, so they receive duplicates"
            ),
            "bind the queue to its own exchange and remove the old binding from the broker; or ignore this \
             if the consumers are idempotent, as consign's are",
        ));
    }
}

/// Reports arguments that this broker version does not support yet, or no longer supports.
fn judge_arguments(queue: &Queue, server: &ServerRelease, findings: &mut Vec<Finding>) {
    for (name, _) in queue.declared_arguments(queue.delivery_limit).iter() {
        let since = argument::known(name).and_then(|argument| argument.missing_until(queue.kind, server));
        if let Some((major, minor)) = since {
            findings.push(Finding::error(
                "queue-argument-unsupported",
                queue.subject(),
                format!(
                    "{name} on {} queues requires RabbitMQ {major}.{minor} or later",
                    queue.kind.as_str()
                ),
                format!("remove {name}, or upgrade the broker"),
            ));
        }
    }

    if queue.arguments.get("x-queue-master-locator").is_some() && server.is_at_least(4, 3) {
        findings.push(Finding::error(
            "queue-argument-unsupported",
            queue.subject(),
            "RabbitMQ 4.3 rejects x-queue-master-locator",
            with_redeclare("write \"x-queue-leader-locator\" = \"balanced\" or \"client-local\""),
        ));
    }

    match queue.classic_version {
        Some(1) if queue.kind == QueueKind::Classic && server.is_at_least(4, 3) => {
            findings.push(Finding::error(
                "queue-argument-unsupported",
                queue.subject(),
                "RabbitMQ 4.3 rejects storage version 1",
                with_redeclare("remove x-queue-version"),
            ));
        }
        Some(1) if queue.kind == QueueKind::Classic && server.is_at_least(4, 0) => {
            findings.push(Finding::warning(
                "classic-version-ignored",
                queue.subject(),
                "storage version 1 was removed in RabbitMQ 4.0: version 2 is used",
                with_redeclare("remove x-queue-version"),
            ));
        }
        Some(_) | None => {}
    }
}

#[cfg(test)]
mod tests {
    use consign_amqp::ServerInfo;
    use consign_core::finding::Severity;

    use super::*;

    fn server(version: &str) -> ServerRelease {
        ServerRelease::new(&ServerInfo {
            product: "RabbitMQ".into(),
            version: version.into(),
            ..ServerInfo::default()
        })
    }

    fn orders() -> Exchange {
        Exchange::durable("orders", ExchangeKind::Topic)
    }

    fn quorum() -> Queue {
        Queue::durable("points", QueueKind::Quorum).bound_to("orders", "order.*")
    }

    fn findings(queue: Queue, version: &str) -> Vec<Finding> {
        judge(&Topology { exchanges: vec![orders()], queues: vec![queue] }, &server(version))
    }

    fn severity(findings: &[Finding], code: &str) -> Option<Severity> {
        findings.iter().find(|finding| finding.code == code).map(|finding| finding.severity)
    }

    fn problems(findings: &[Finding]) -> Vec<&str> {
        findings
            .iter()
            .filter(|finding| finding.severity > Severity::Fine)
            .map(|finding| finding.code)
            .collect()
    }

    /// Since 4.0, a quorum queue drops a message after 20 requeues by default
    /// (rabbitmq/rabbitmq-server#11937).
    #[test]
    fn a_quorum_queue_without_dead_letters_loses_messages_from_4_0_on() {
        assert_eq!(problems(&findings(quorum(), "3.13.7")), Vec::<&str>::new());
        assert_eq!(problems(&findings(quorum(), "4.0.5")), ["delivery-limit-loses"]);
        assert_eq!(problems(&findings(quorum(), "4.3.0-beta.1")), ["delivery-limit-loses"]);
        let unlimited = Queue { delivery_limit: Some(-1), ..quorum() };
        assert_eq!(problems(&findings(unlimited, "4.0.5")), Vec::<&str>::new());
        let limited = Queue { delivery_limit: Some(5), ..quorum() };
        assert_eq!(problems(&findings(limited, "3.13.7")), ["delivery-limit-loses"]);
    }

    /// At-least-once needs both the strategy and the overflow setting (rabbitmq/rabbitmq-server#3100).
    #[test]
    fn dead_lettering_without_confirms_is_a_warning() {
        let elsewhere = Queue { dead_letter_exchange: Some("dead".into()), ..quorum() };
        let half = Queue { dead_letter_strategy: Some(DeadLetterStrategy::AtLeastOnce), ..elsewhere.clone() };
        let safe = Queue { overflow: Some(Overflow::RejectPublish), ..half.clone() };
        let classic = Queue { kind: QueueKind::Classic, ..safe.clone() };

        assert_eq!(problems(&findings(elsewhere, "4.0.5")), ["dead-letter-at-most-once"]);
        assert_eq!(problems(&findings(half, "4.0.5")), ["dead-letter-strategy-ignored"]);
        assert_eq!(problems(&findings(safe, "4.0.5")), Vec::<&str>::new());
        assert_eq!(
            severity(&findings(classic, "4.0.5"), "dead-letter-at-most-once"),
            Some(Severity::Warning)
        );
    }

    #[test]
    fn a_dead_letter_exchange_without_a_queue_is_an_error() {
        let dead = Exchange::durable("dead", ExchangeKind::Fanout);
        let queue = Queue { dead_letter_exchange: Some("dead".into()), ..quorum() };
        let topology = Topology { exchanges: vec![orders(), dead], queues: vec![queue] };

        let findings = judge(&topology, &server("4.0.5"));

        assert_eq!(severity(&findings, "dead-letter-unrouted"), Some(Severity::Error));
    }

    /// drop-head loses confirmed messages (see "Queue Length Limit" in RabbitMQ's documentation).
    #[test]
    fn a_length_limit_that_drops_the_head_is_an_error() {
        let by_default = Queue { max_length: Some(10), ..quorum() };
        let refusing = Queue { overflow: Some(Overflow::RejectPublish), ..by_default.clone() };

        assert_eq!(severity(&findings(by_default, "3.10.8"), "overflow-drops-head"), Some(Severity::Error));
        assert_eq!(problems(&findings(refusing, "3.10.8")), Vec::<&str>::new());
    }

    /// With fan-out, one full queue causes a nack for the whole publish (rabbitmq/rabbitmq-server#8495).
    #[test]
    fn a_limited_queue_beside_others_on_one_exchange_is_a_warning() {
        let limited = Queue { max_length: Some(10), overflow: Some(Overflow::RejectPublish), ..quorum() };
        let other = Queue::durable("audit", QueueKind::Quorum).bound_to("orders", "#");
        let topology = Topology { exchanges: vec![orders()], queues: vec![limited, other] };

        let findings = judge(&topology, &server("3.10.8"));

        assert_eq!(severity(&findings, "overflow-mixed"), Some(Severity::Warning));
    }

    /// See rabbitmq/rabbitmq-server#1877. RabbitMQ 4.3 rejects some of these queues.
    #[test]
    fn queues_that_do_not_outlive_restarts_or_consumers_are_errors() {
        let transient = Queue { durable: false, kind: QueueKind::Classic, ..quorum() };
        let auto_delete = Queue { auto_delete: true, kind: QueueKind::Classic, ..quorum() };

        let old = findings(transient.clone(), "4.0.5");
        let new = findings(transient, "4.3.6");

        assert_eq!(severity(&old, "queue-not-durable"), Some(Severity::Error));
        assert_eq!(severity(&old, "exchange-without-durable-queue"), Some(Severity::Error));
        let text = |findings: &[Finding]| {
            findings.iter().find(|finding| finding.code == "queue-not-durable").unwrap().text.clone()
        };
        assert!(!text(&old).contains("4.3") && text(&new).contains("4.3"));
        assert_eq!(severity(&findings(auto_delete, "4.0.5"), "queue-auto-delete"), Some(Severity::Error));
    }

    #[test]
    fn exchanges_that_lose_messages_are_errors() {
        let transient = Exchange { durable: false, ..orders() };
        let topology = Topology { exchanges: vec![transient], queues: vec![quorum()] };
        let published = Topology { exchanges: vec![orders()], queues: Vec::new() };

        assert_eq!(
            severity(&judge(&topology, &server("4.0.5")), "exchange-not-durable"),
            Some(Severity::Error)
        );
        assert_eq!(
            problems(&judge(&published, &server("4.0.5"))),
            Vec::<&str>::new(),
            "another service declares the queues"
        );
    }

    #[test]
    fn the_default_exchange_is_an_error_until_it_is_removed() {
        let of = |exchanges| judge(&Topology { exchanges, queues: Vec::new() }, &server("4.0.5"));

        let unnamed = of(vec![Exchange::durable("", ExchangeKind::Direct)]);

        assert_eq!(problems(&unnamed), ["exchange-unnamed"]);
        assert_eq!(problems(&of(Vec::new())), Vec::<&str>::new());
    }

    #[test]
    fn only_quorum_queues_and_streams_count_as_replicated() {
        let kind = |kind| findings(Queue { kind, ..quorum() }, "3.13.7");

        assert_eq!(severity(&kind(QueueKind::Quorum), "queue-replicated"), Some(Severity::Fine));
        assert_eq!(severity(&kind(QueueKind::Stream), "queue-replicated"), Some(Severity::Fine));
        assert_eq!(severity(&kind(QueueKind::Classic), "queue-not-replicated"), Some(Severity::Warning));
    }

    #[test]
    fn arguments_of_another_queue_type_or_version_are_reported() {
        let classic = Queue { kind: QueueKind::Classic, ..quorum() };
        let first = Queue { classic_version: Some(1), ..classic.clone() };
        let stream =
            Queue { kind: QueueKind::Stream, dead_letter_exchange: Some("orders".into()), ..quorum() };

        let limited = findings(Queue { delivery_limit: Some(3), ..classic }, "4.0.5");
        assert_eq!(severity(&limited, "queue-argument-unsupported"), Some(Severity::Error));
        assert_eq!(
            severity(&findings(first.clone(), "4.0.5"), "classic-version-ignored"),
            Some(Severity::Warning)
        );
        assert_eq!(severity(&findings(first, "4.3.6"), "queue-argument-unsupported"), Some(Severity::Error));
        assert_eq!(severity(&findings(stream, "4.0.5"), "queue-argument-unsupported"), Some(Severity::Error));
        let single = Queue { kind: QueueKind::Stream, single_active_consumer: true, ..quorum() };
        assert_eq!(severity(&findings(single, "4.0.5"), "queue-argument-unsupported"), Some(Severity::Error));
    }

    #[test]
    fn other_products_and_old_versions_are_warnings() {
        let other = ServerRelease::new(&ServerInfo {
            product: "LavinMQ".into(),
            version: "2.5.0".into(),
            ..ServerInfo::default()
        });
        let topology = Topology::default();

        assert_eq!(severity(&judge(&topology, &other), "broker-unknown"), Some(Severity::Warning));
        assert_eq!(severity(&judge(&topology, &server("3.8.9")), "broker-old"), Some(Severity::Warning));
        assert_eq!(severity(&judge(&topology, &server("4.1.0")), "broker-version"), Some(Severity::Fine));
    }
}
