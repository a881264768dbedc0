//! Checks the delivery limit of quorum queues, whose meaning depends on the RabbitMQ version.
//!
//! A message that is requeued more often than the limit goes to the queue's dead-letter exchange, or is dropped if
//! there is none.
//!
//! - Before 4.0, there is no limit by default, and a negative limit is exceeded by the first requeue.
//! - Since 4.0, the default is 20, and a negative limit means none.
//! - Since 4.3, `basic.nack`, with which consign requeues, does not count.

use consign_core::finding::Finding;

use super::difference::with_redeclare;
use super::queue::DELIVERY_LIMIT;
use super::{Queue, QueueKind, Topology};
use crate::rabbitmq::server::ServerRelease;

/// The default delivery limit since RabbitMQ 4.0. Earlier versions have no default limit.
const DEFAULT_FROM_4: i64 = 20;

/// Reports an existing queue that expresses "no limit" in the form of another RabbitMQ version. A queue keeps
/// its arguments across broker upgrades, until it is deleted and declared again.
pub(super) fn version_mismatch(
    queue: &Queue,
    server: &ServerRelease,
    argument: &str,
    found: &str,
) -> Option<Finding> {
    if argument != DELIVERY_LIMIT {
        return None;
    }

    if found.starts_with('-') && !server.is_at_least(4, 0) {
        return Some(Finding::error(
            "delivery-limit-drops",
            queue.subject(),
            format!(
                "it was declared with {DELIVERY_LIMIT} = {found}, which means no limit only since RabbitMQ 4.0: \
                 this broker removes a message the first time it is requeued, as happens when a consumer \
                 stops, and drops it unless there is a dead-letter exchange"
            ),
            "stop its publishers, let a consumer drain it without restarting, delete it when it is empty, \
             and run `consign topology apply`",
        ));
    }

    if found == "none" && queue.delivery_limit.is_some_and(|limit| limit < 0) {
        return Some(Finding::error(
            "delivery-limit-by-default",
            queue.subject(),
            format!(
                "it was declared without {DELIVERY_LIMIT}, which meant no limit only before RabbitMQ 4.0: this \
                 broker removes a message after {DEFAULT_FROM_4} requeues, unless a policy says otherwise"
            ),
            "set delivery-limit = -1 in a policy and set declared_elsewhere = true in the config, or delete it when it is \
             empty and run `consign topology apply`",
        ));
    }
    None
}

/// What happens to a message that exceeds the delivery limit. The first two variants describe where it goes.
enum OverLimit {
    /// The message goes to a queue in the topology.
    Routed(String),
    /// The message goes to a queue or exchange outside the topology.
    Unknown(String),
    /// The message is dropped, unless a policy (invisible over AMQP) overrides the queue's settings.
    Dropped { because: String, fix: String },
}

/// Reports the effective limit, and where messages go when they exceed it.
pub(super) fn judge(queue: &Queue, topology: &Topology, server: &ServerRelease, findings: &mut Vec<Finding>) {
    if queue.kind != QueueKind::Quorum {
        return;
    }
    let Some(limit) = effective_limit(queue, server) else {
        findings.push(Finding::fine(
            "delivery-limit",
            queue.subject(),
            "the topology sets no delivery limit, so only the consumer decides how often a message is attempted; \
             a limit set by a policy is not visible over AMQP",
        ));
        return;
    };

    let over_limit = over_limit(queue, topology, server);
    let returned = format!("a message requeued more than {limit} times ({})", describe_limit_origin(queue));
    let counted = describe_what_counts(server);
    findings.push(match &over_limit {
        OverLimit::Routed(place) => {
            Finding::fine("delivery-limit", queue.subject(), format!("{returned} goes to {place}; {counted}"))
        }
        OverLimit::Unknown(place) => Finding::fine(
            "delivery-limit",
            queue.subject(),
            format!(
                "{returned} goes to {place}, and whether a queue receives it there is not visible over \
                 AMQP; {counted}"
            ),
        ),
        OverLimit::Dropped { because, fix } => Finding::warning(
            "delivery-limit-loses",
            queue.subject(),
            format!("{returned} is dropped, unless a policy says otherwise: {because}; {counted}"),
            fix.as_str(),
        ),
    });

    if let Some(attempts_max) = queue.attempts_max {
        findings.push(judge_attempts(queue, attempts_max, limit, server));
    }
}

/// Checks that consign, which keeps a record, dead-letters a message before the broker does. The broker also
/// counts deliveries that were requeued unprocessed after a shutdown or a lost connection.
fn judge_attempts(queue: &Queue, attempts_max: u32, limit: i64, server: &ServerRelease) -> Finding {
    const FINE: &str = "attempts-below-delivery-limit";
    if server.nack_leaves_no_trace() {
        let text = "consign decides when to dead-letter a message: it requeues with basic.nack, which does not \
             count toward the limit since 4.3";
        return Finding::fine(FINE, queue.subject(), text);
    }

    if i64::from(attempts_max) < limit {
        let text = format!(
            "consign decides when to dead-letter a message: attempts_max = {attempts_max} is below the \
             broker's limit of {limit}"
        );
        return Finding::fine(FINE, queue.subject(), text);
    }

    let fix = if limit > 1 {
        format!("set attempts_max below {limit}")
    } else {
        with_redeclare(&format!("set delivery_limit above {attempts_max}"))
    };
    Finding::warning(
        "attempts-reach-delivery-limit",
        queue.subject(),
        format!(
            "the broker may remove a message before consign dead-letters it: attempts_max = {attempts_max} \
             is not below the broker's limit of {limit}"
        ),
        fix,
    )
}

/// Warns if the queue of an external consumer drops a poison message or redelivers it forever. `queue.external`
/// means something else: another application declares the queue, so its settings are unknown.
pub(super) fn check_poison_protection(queue: &Queue, server: &ServerRelease) -> Option<Finding> {
    if queue.external || queue.kind == QueueKind::Stream {
        return None;
    }
    let is_unlimited = queue.kind == QueueKind::Quorum && effective_limit(queue, server).is_none();
    let lacks = [
        (queue.dead_letter_exchange.is_none(), "dead_letter_exchange (with a queue for the dead letters)"),
        (is_unlimited, "delivery_limit = 20"),
    ];
    let keys: Vec<&str> =
        lacks.into_iter().filter_map(|(is_missing, key)| is_missing.then_some(key)).collect();
    (!keys.is_empty()).then(|| {
        Finding::warning(
            "external-queue-unprotected",
            format!("queue {:?}", queue.name),
            "an external consumer reads it, so consign cannot dead-letter a message that keeps failing: the \
             broker may drop that message or redeliver it forever",
            format!(
                "set {}; if the queue exists, delete it when it is empty and run `consign topology apply`, or \
                 configure that in a policy and set declared_elsewhere = true on the queue",
                keys.join(" and ")
            ),
        )
    })
}

/// Returns the limit that applies unless a policy sets a lower one, or `None` if there is no limit.
fn effective_limit(queue: &Queue, server: &ServerRelease) -> Option<i64> {
    let by_default = server.is_at_least(4, 0).then_some(DEFAULT_FROM_4);
    queue.declared_delivery_limit(server).or(by_default).filter(|limit| *limit >= 0)
}

fn describe_limit_origin(queue: &Queue) -> &'static str {
    if queue.delivery_limit.is_some() { "its delivery_limit" } else { "the default since RabbitMQ 4.0" }
}

fn describe_what_counts(server: &ServerRelease) -> &'static str {
    if server.nack_leaves_no_trace() {
        "rejects and lost connections count, nacks do not"
    } else {
        "every requeue counts, including retries during an outage"
    }
}

/// Returns whether `queue` is the dead-letter queue of another queue in the topology.
pub(super) fn holds_dead_letters(queue: &Queue, topology: &Topology) -> bool {
    topology.queues.iter().any(|other| match other.dead_letter_exchange.as_deref() {
        Some("") => other.dead_letter_key.as_ref() == Some(&queue.name),
        // An exchange that also feeds `other` carries ordinary messages as well.
        Some(exchange) => {
            [queue, other].map(|it| it.bound_exchanges().any(|bound| bound == exchange)) == [true, false]
        }
        None => false,
    })
}

/// Follows the queue's dead-letter settings to find where a message goes when it exceeds the limit.
fn over_limit(queue: &Queue, topology: &Topology, server: &ServerRelease) -> OverLimit {
    let Some(exchange) = &queue.dead_letter_exchange else {
        let unlimited =
            if server.is_at_least(4, 0) { "set delivery_limit = -1" } else { "remove delivery_limit" };
        let change = if queue.attempts_max.is_some() {
            format!("{unlimited} and let consign count the attempts")
        } else if holds_dead_letters(queue, topology) {
            format!("{unlimited}, because this queue is the last place for dead letters")
        } else {
            // Without a limit, another program's consumer would receive a poison message forever.
            "set dead_letter_exchange, and bind a queue for the dead letters to that exchange".to_owned()
        };
        return OverLimit::Dropped {
            because: "no dead-letter exchange is declared".to_owned(),
            fix: format!(
                "{}, or configure that in a policy and set declared_elsewhere = true",
                with_redeclare(&change)
            ),
        };
    };

    // The default exchange routes to the queue whose name is the routing key.
    if exchange.is_empty() {
        let Some(key) = &queue.dead_letter_key else {
            return OverLimit::Unknown("the queue named by the message's routing key".to_owned());
        };
        let known = topology.queues.iter().any(|other| other.name == *key);
        let place = format!("queue {key:?}");
        return if known { OverLimit::Routed(place) } else { OverLimit::Unknown(place) };
    }

    let listed = topology.exchanges.iter().any(|known| known.name == *exchange && !known.external);
    // The broker drops a message that is dead-lettered back to its own queue, to break the cycle.
    let others = topology.queues_bound_to(exchange).filter(|other| other.name != queue.name);
    let receivers: Vec<String> = others.map(Queue::subject).collect();
    match (receivers.is_empty(), listed) {
        (false, _) => OverLimit::Routed(format!(
            "{} through dead-letter exchange {exchange:?}",
            receivers.join(" and ")
        )),
        (true, true) => OverLimit::Dropped {
            because: format!("no other queue of the topology is bound to dead-letter exchange {exchange:?}"),
            fix: "bind a durable queue to it".to_owned(),
        },
        (true, false) => OverLimit::Unknown(format!("dead-letter exchange {exchange:?}")),
    }
}

#[cfg(test)]
mod tests {
    use consign_amqp::ServerInfo;
    use consign_core::finding::Severity;

    use super::*;
    use crate::rabbitmq::{Exchange, ExchangeKind};

    fn quorum() -> Queue {
        Queue::durable("points", QueueKind::Quorum).bound_to("orders", "order.*")
    }

    /// Checks `queue` in a topology where the exchange `dead` has a bound queue and `void` has none.
    fn findings(queue: Queue, version: &str) -> Vec<Finding> {
        let exchange = |name: &str| Exchange::durable(name, ExchangeKind::Fanout);
        let graveyard = Queue::durable("graveyard", QueueKind::Classic).bound_to("dead", "");
        let topology = Topology {
            exchanges: vec![exchange("orders"), exchange("dead"), exchange("void")],
            queues: vec![queue, graveyard],
        };
        let info =
            ServerInfo { product: "RabbitMQ".into(), version: version.into(), ..ServerInfo::default() };
        let mut findings = Vec::new();
        judge(&topology.queues[0], &topology, &ServerRelease::new(&info), &mut findings);
        findings
    }

    fn of(findings: &[Finding]) -> Vec<(&str, Severity)> {
        findings.iter().map(|finding| (finding.code, finding.severity)).collect()
    }

    fn text(queue: Queue, version: &str) -> String {
        findings(queue, version)[0].text.clone()
    }

    fn dead_lettered(exchange: &str) -> Queue {
        Queue { dead_letter_exchange: Some(exchange.into()), ..quorum() }
    }

    /// See rabbitmq/rabbitmq-server#11937.
    #[test]
    fn the_limit_is_twenty_from_4_0_on_and_none_before_unless_declared() {
        let limited = Queue { delivery_limit: Some(7), ..quorum() };
        let unlimited = Queue { delivery_limit: Some(-1), ..quorum() };

        assert_eq!(of(&findings(quorum(), "3.10.8")), [("delivery-limit", Severity::Fine)]);
        assert!(text(quorum(), "3.10.8").contains("no delivery limit"));
        assert!(text(quorum(), "4.0.5").contains("more than 20 times (the default since RabbitMQ 4.0)"));
        for version in ["3.10.8", "4.0.5"] {
            assert!(text(limited.clone(), version).contains("more than 7 times (its delivery_limit)"));
        }
        for version in ["3.13.7", "4.0.5"] {
            assert!(text(unlimited.clone(), version).contains("no delivery limit"));
        }
    }

    #[test]
    fn other_queue_types_have_no_delivery_limit() {
        for kind in [QueueKind::Classic, QueueKind::Stream] {
            let queue = Queue { kind, attempts_max: Some(100), ..quorum() };
            assert_eq!(findings(queue, "4.0.5"), []);
        }
    }

    #[test]
    fn the_finding_says_where_messages_over_the_limit_go() {
        let by_key = |key: &str| Queue { dead_letter_key: Some(key.into()), ..dead_lettered("") };
        let fine = [
            (dead_lettered("dead"), "queue \"graveyard\" through dead-letter exchange \"dead\""),
            (dead_lettered("elsewhere"), "dead-letter exchange \"elsewhere\", and whether"),
            (by_key("graveyard"), "goes to queue \"graveyard\";"),
            (by_key("elsewhere"), "queue \"elsewhere\", and whether"),
            (dead_lettered(""), "named by the message's routing key, and whether"),
        ];
        for (queue, place) in fine {
            assert_eq!(of(&findings(queue.clone(), "4.0.5")), [("delivery-limit", Severity::Fine)]);
            assert!(text(queue.clone(), "4.0.5").contains(place), "{}", text(queue, "4.0.5"));
        }
        let dropped = [
            (quorum(), "no dead-letter exchange is declared"),
            (dead_lettered("void"), "no other queue"),
            (dead_lettered("orders"), "no other queue"),
        ];
        for (queue, because) in dropped {
            assert_eq!(of(&findings(queue.clone(), "4.0.5")), [("delivery-limit-loses", Severity::Warning)]);
            assert!(text(queue, "4.0.5").contains(because));
        }
    }

    #[test]
    fn what_counts_against_the_limit_depends_on_the_version() {
        assert!(text(quorum(), "4.2.1").contains("every requeue counts"));
        assert!(text(quorum(), "4.3.0").contains("nacks do not"));
    }

    #[test]
    fn attempts_must_stay_below_the_limit_so_that_consign_decides() {
        const FINE: (&str, Severity) = ("attempts-below-delivery-limit", Severity::Fine);
        const PROBLEM: Option<(&str, Severity)> = Some(("attempts-reach-delivery-limit", Severity::Warning));
        let attempts = |attempts_max, queue: Queue, version: &str| {
            let found = findings(Queue { attempts_max: Some(attempts_max), ..queue }, version);
            found.get(1).map(|finding| (finding.code, finding.severity))
        };
        let limited = |limit| Queue { delivery_limit: Some(limit), ..dead_lettered("dead") };

        assert_eq!(attempts(19, dead_lettered("dead"), "4.0.5"), Some(FINE));
        assert_eq!(attempts(20, dead_lettered("dead"), "4.0.5"), PROBLEM);
        assert_eq!(attempts(20, dead_lettered("elsewhere"), "4.0.5"), PROBLEM);
        assert_eq!(attempts(20, quorum(), "4.0.5"), PROBLEM);
        assert_eq!(attempts(5, limited(5), "3.10.8"), PROBLEM);
        assert_eq!(attempts(5, limited(6), "3.10.8"), Some(FINE));
        assert_eq!(attempts(1, limited(1), "4.0.5"), PROBLEM);
        assert_eq!(attempts(1000, limited(-1), "4.0.5"), None);
        assert_eq!(attempts(1000, quorum(), "3.10.8"), None);
        assert_eq!(attempts(1000, quorum(), "4.3.0"), Some(FINE));
    }

    #[test]
    fn the_fix_names_only_attempts_that_can_be_configured() {
        let fix = |limit| {
            let queue = Queue { delivery_limit: Some(limit), attempts_max: Some(5), ..quorum() };
            findings(queue, "4.0.5")[1].fix.clone()
        };

        assert_eq!(fix(2), "set attempts_max below 2");
        assert!(fix(1).starts_with("set delivery_limit above 5;"), "attempts_max must be at least 1");
    }
}
