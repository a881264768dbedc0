//! Checks binding keys against the type of their exchange.

use consign_core::finding::Finding;

use super::{Binding, ExchangeKind, Queue, Topology};

/// Reports keys that the exchange ignores, and patterns that it treats as literal text.
pub(super) fn judge(queue: &Queue, topology: &Topology, findings: &mut Vec<Finding>) {
    for Binding { exchange, key } in &queue.bindings {
        let declared = topology.exchanges.iter().find(|known| known.name == *exchange && !known.external);
        let every = || {
            format!(
                "exchange {exchange:?} ignores routing keys: the queue gets every message, not only {key:?}"
            )
        };

        findings.extend(match declared.map(|exchange| &exchange.kind) {
            Some(ExchangeKind::Headers) if !is_catch_all(key) => Some(Finding::error(
                "binding-key-ignored",
                queue.subject(),
                every(),
                "bind it with { arguments = { HEADER = \"VALUE\" } } and remove the old binding from the \
                 broker; or use \"#\" if it should get every message",
            )),
            Some(ExchangeKind::Fanout) if !is_catch_all(key) => Some(Finding::warning(
                "binding-key-ignored",
                queue.subject(),
                every(),
                "use \"#\" if it should get every message; otherwise use a topic or direct exchange",
            )),
            Some(ExchangeKind::Direct) if key.split('.').any(|word| matches!(word, "*" | "#")) => {
                Some(Finding::error(
                    "binding-pattern-literal",
                    queue.subject(),
                    format!(
                        "exchange {exchange:?} is a direct exchange and does not support patterns: {key:?} \
                         matches only that exact key"
                    ),
                    "use exact keys, or use a topic exchange",
                ))
            }
            _ => None,
        });
    }
}

fn is_catch_all(key: &str) -> bool {
    matches!(key, "" | "#" | "*")
}

#[cfg(test)]
mod tests {
    use consign_core::finding::Severity;

    use super::*;
    use crate::rabbitmq::{Exchange, QueueKind};

    #[test]
    fn misleading_binding_keys_are_reported() {
        let found = |kind, key: &str| {
            let queue = Queue::durable("q", QueueKind::Quorum).bound_to("x", key);
            let topology = Topology { exchanges: vec![Exchange::durable("x", kind)], queues: vec![queue] };
            let mut findings = Vec::new();
            judge(&topology.queues[0], &topology, &mut findings);
            findings.first().map(|finding| (finding.code, finding.severity))
        };

        assert_eq!(found(ExchangeKind::Headers, "eu"), Some(("binding-key-ignored", Severity::Error)));
        assert_eq!(
            found(ExchangeKind::Fanout, "OrderPaid"),
            Some(("binding-key-ignored", Severity::Warning))
        );
        assert_eq!(
            found(ExchangeKind::Direct, "order.*"),
            Some(("binding-pattern-literal", Severity::Error))
        );
        for (kind, key) in [
            (ExchangeKind::Headers, "#"),
            (ExchangeKind::Fanout, ""),
            (ExchangeKind::Direct, "order.paid"),
            (ExchangeKind::Direct, "order#1"),
            (ExchangeKind::Topic, "order.*"),
            (ExchangeKind::ConsistentHash, "1"),
        ] {
            assert_eq!(found(kind.clone(), key), None, "{kind:?} {key}");
        }
    }
}
