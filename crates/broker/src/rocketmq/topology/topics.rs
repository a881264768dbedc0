//! Checks RocketMQ topics for `doctor` and `topology check`: their settings on each broker, the broker's support
//! for delayed messages, and whether the name server lists them.

use consign_core::finding::Finding;
use consign_core::printed::shell_word;
use consign_rocketmq::TopicKind;
use consign_rocketmq::admin::{Admin, AdminError, Broker, BrokerRuntime, BrokerSettings, TopicConfig};

use super::{Topic, Topology};

pub(super) fn compare(topic: &Topic, broker: &Broker, found: Option<&TopicConfig>) -> Vec<Finding> {
    let subject = format!("topic {:?} on broker {:?}", topic.name, broker.name);
    let Some(found) = found else {
        return vec![Finding::error(
            "topic-missing",
            subject,
            "does not exist on the broker",
            "run `consign topology apply`",
        )];
    };

    let mut findings = Vec::new();
    if found.kind() == TopicKind::Mixed && topic.kind == TopicKind::Transaction {
        findings.push(Finding::error(
            "topic-mixed",
            subject.as_str(),
            "message.type is MIXED: the proxy does not forward transaction checks for such a topic",
            "send transaction messages to another topic, of type transaction",
        ));
    }

    for difference in topic.differences(found) {
        findings.push(Finding::error(
            "topic-differs",
            subject.as_str(),
            format!(
                "{} is {} on the broker and {} in the topology",
                difference.argument, difference.found, difference.wanted
            ),
            format!(
                "change type or queues in the topology; or drain the topic and run {}",
                update(topic, broker, found)
            ),
        ));
    }

    if !(found.readable() && found.writable()) {
        findings.push(Finding::error(
            "topic-closed",
            subject.as_str(),
            format!(
                "perm is {}: {}",
                found.permission,
                if found.readable() { "producers are rejected" } else { "consumers receive no messages" }
            ),
            format!("run {}", update(topic, broker, found)),
        ));
    }

    if findings.is_empty() {
        findings.push(Finding::fine("topic-as-configured", subject, "exists as configured"));
    }
    findings
}

/// Returns the command that makes a topic match the topology, readable and writable. It includes the number
/// of queues, which would otherwise be reset (`UpdateTopicSubCommand` in apache/rocketmq).
fn update(topic: &Topic, broker: &Broker, found: &TopicConfig) -> String {
    let Topic { name, kind, queues } = topic;
    let name = shell_word(name);
    let command = format!("mqadmin updateTopic -b {} -t {name} -r {queues} -w {queues} -p 6", broker.address);
    // The mqadmin of RocketMQ 4 has no option for attributes.
    if *kind == TopicKind::Normal && found.attributes.is_empty() {
        return command;
    }
    format!("{command} -a +message.type={kind}")
}

/// Returns an error if there is a delay topic and the broker's timer wheel is disabled or missing.
pub(super) fn delays(
    topics: &[Topic],
    broker: &str,
    settings: &BrokerSettings,
    runtime: BrokerRuntime,
) -> Option<Finding> {
    let delayed = topics.iter().find(|topic| topic.kind == TopicKind::Delay)?;
    // RocketMQ 4 reports the setting if its configuration file has it, but ignores it.
    let is_too_old = runtime.version.is_some_and(|version| version.major < 5);
    (is_too_old || settings.flag("timerWheelEnable") != Some(true)).then(|| {
        Finding::error(
            "delays-refused",
            format!("topic {:?} on broker {broker:?}", delayed.name),
            "timerWheelEnable is off, or the broker is older than RocketMQ 5: it cannot delay messages, and events \
             wait in the outbox",
            "set timerWheelEnable=true at a broker of RocketMQ 5, or delay events with available_at and send \
             them to a topic of type normal",
        )
    })
}

/// Reports declared or consumed topics for which the name server has no route.
pub(super) async fn check_routes(
    topology: &Topology,
    admin: &Admin,
    findings: &mut Vec<Finding>,
) -> Result<(), AdminError> {
    let subscriptions = topology.groups.iter().flat_map(|group| &group.subscriptions);
    let consumed = subscriptions.map(|subscription| &subscription.topic);
    let mut names: Vec<&String> = topology.topics.iter().map(|topic| &topic.name).chain(consumed).collect();
    names.sort_unstable();
    names.dedup();
    for name in names {
        if admin.route(name).await?.is_none() {
            findings.push(Finding::error(
                "topic-not-routed",
                format!("topic {name:?}"),
                "the name server has no route for it, so clients cannot find it",
                "run `consign topology apply`; a new topic takes a moment to appear on the name server",
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use consign_core::finding::Severity;

    use super::*;

    fn topic(kind: TopicKind) -> Topic {
        Topic { name: "points".to_owned(), kind, queues: 8 }
    }

    fn codes(topic: &Topic, found: Option<&TopicConfig>) -> Vec<(&'static str, Severity)> {
        compare(topic, &Broker::default(), found)
            .iter()
            .map(|finding| (finding.code, finding.severity))
            .collect()
    }

    #[test]
    fn a_topic_created_by_apply_passes_the_check() {
        for kind in [TopicKind::Normal, TopicKind::Fifo, TopicKind::Delay, TopicKind::Transaction] {
            let topic = topic(kind);
            assert_eq!(codes(&topic, Some(&topic.config())), [("topic-as-configured", Severity::Fine)]);
        }
        assert_eq!(codes(&topic(TopicKind::Fifo), None), [("topic-missing", Severity::Error)]);
    }

    #[test]
    fn another_kind_or_number_of_queues_is_an_error() {
        let normal = topic(TopicKind::Normal);
        let without_kind = TopicConfig { attributes: BTreeMap::default(), ..normal.config() };
        let fewer = TopicConfig { read_queues: 4, ..normal.config() };

        assert_eq!(codes(&normal, Some(&without_kind)), [("topic-as-configured", Severity::Fine)]);
        assert_eq!(codes(&normal, Some(&fewer)), [("topic-differs", Severity::Error)]);
        assert_eq!(
            codes(&topic(TopicKind::Transaction), Some(&normal.config())),
            [("topic-differs", Severity::Error)]
        );
    }

    /// In cluster mode, the proxy does not register producers for transaction checks on a MIXED topic.
    #[test]
    fn a_mixed_topic_is_refused_for_transactions() {
        let mixed = topic(TopicKind::Mixed).config();

        assert_eq!(
            codes(&topic(TopicKind::Transaction), Some(&mixed)),
            [("topic-mixed", Severity::Error), ("topic-differs", Severity::Error)]
        );
        let another = topic(TopicKind::Transaction);
        assert_eq!(codes(&another, Some(&another.config())), [("topic-as-configured", Severity::Fine)]);
    }

    #[test]
    fn closed_topics_are_reported() {
        let fifo = topic(TopicKind::Fifo);
        let closed = TopicConfig { permission: 4, ..fifo.config() };

        assert_eq!(codes(&fifo, Some(&closed)), [("topic-closed", Severity::Error)]);
    }

    mod broker_flags {
        use super::*;
        use crate::rocketmq::topology::advice::apply_fixes;

        /// The `order` flag does not keep a message group in one queue, so the check must not demand it
        /// (`AbstractSendMessageProcessor` and `MessageQueueSelector` in apache/rocketmq).
        #[test]
        fn the_order_flag_of_a_topic_is_ignored() {
            let fifo = topic(TopicKind::Fifo);
            let unordered = TopicConfig { order: false, ..fifo.config() };

            assert_eq!(codes(&fifo, Some(&unordered)), [("topic-as-configured", Severity::Fine)]);
        }

        #[test]
        fn a_broker_without_its_timer_is_an_error_for_delay_topics_alone() {
            let judge = |kind, lines: &str| {
                delays(&[topic(kind)], "a", &BrokerSettings::from_lines(lines), BrokerRuntime::default())
            };

            let refused = judge(TopicKind::Delay, "timerWheelEnable=false").map(|finding| finding.code);
            assert_eq!(refused, Some("delays-refused"));
            assert_eq!(judge(TopicKind::Normal, "timerWheelEnable=false"), None);
            apply_fixes("timerWheelEnable=false", |settings| {
                delays(&[topic(TopicKind::Delay)], "a", settings, BrokerRuntime::default())
                    .into_iter()
                    .collect()
            });
        }
    }
}
