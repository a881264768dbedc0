//! Checks RocketMQ consumer groups for `doctor` and `topology check`: their settings, the subscriptions of their
//! connected clients (*members*), and their dead letters.

use std::collections::BTreeSet;

use consign_core::finding::Finding;
use consign_core::printed::shell_word;
use consign_rocketmq::admin::{Admin, AdminError, Broker, Consumers, GroupConfig, Subscribed};
use consign_rocketmq::{Filter, Subscription};

use super::Group;
use crate::rocketmq::dead_topic::{count_on_broker, dead_topic_of};

/// The fix for a missing group that an external consumer reads. A running listener already has its group, so the name
/// is probably mistyped, and creating the group would hide that.
const MISSING_EXTERNAL_FIX: &str = "write the listener's consumerGroup as the group's `name` and as the consumer's \
    `group`. If the name is right, start the listener, or create its group with mqadmin updateSubGroup";

/// Compares a group with the settings `found` on one broker. `external_groups` are read by external consumers.
pub(super) fn compare(
    group: &Group,
    broker: &Broker,
    found: Option<&GroupConfig>,
    external_groups: &[String],
) -> Vec<Finding> {
    let subject = format!("group {:?} on broker {:?}", group.name, broker.name);
    let Some(found) = found else {
        let text = if group.ordered {
            "does not exist on the broker; if a consumer created it automatically, it would not be ordered"
        } else {
            "does not exist on the broker"
        };
        let is_external = external_groups.contains(&group.name);
        let fix = if is_external { MISSING_EXTERNAL_FIX } else { "run `consign topology apply`" };
        return vec![Finding::error("group-missing", subject, text, fix)];
    };

    let mut findings = Vec::new();
    let update = update(group, broker);
    if !found.enabled {
        findings.push(Finding::error(
            "group-disabled",
            subject.as_str(),
            "consumeEnable is false: its consumers receive no messages",
            format!("run {update}"),
        ));
    }

    if group.ordered && !found.ordered {
        findings.push(Finding::error(
            "group-not-ordered",
            subject.as_str(),
            "consumeMessageOrderly is false: messages of one message group are delivered in parallel, although the \
             topic is FIFO",
            format!("stop its consumers and run {update}"),
        ));
    }
    if !group.ordered && found.ordered {
        findings.push(Finding::warning(
            "group-ordered",
            subject.as_str(),
            "consumeMessageOrderly is true, but the topology does not require order: a message that is \
             being processed blocks its whole queue",
            format!("run {update}"),
        ));
    }

    if found.retries != group.retries {
        findings.push(Finding::warning(
            "group-retries-differ",
            subject.as_str(),
            format!(
                "retryMaxTimes is {} on the broker and {} in the topology: after that many retries the \
                 proxy moves a message to the group's dead-letter topic",
                found.retries, group.retries
            ),
            format!("write retries = {} in the topology, or run {update}", found.retries),
        ));
    }

    if findings.is_empty() {
        findings.push(Finding::fine("group-as-configured", subject, "exists as configured"));
    }
    findings
}

/// Returns the command that makes a group match the topology. It lists every option, because omitted options
/// are reset to their defaults (`UpdateSubGroupSubCommand` in apache/rocketmq).
fn update(group: &Group, broker: &Broker) -> String {
    let Group { name, ordered, retries, .. } = group;
    let name = shell_word(name);
    format!("mqadmin updateSubGroup -b {} -g {name} -s true -o {ordered} -r {retries}", broker.address)
}

/// Warns about messages in the group's dead-letter topic, which consign does not consume.
pub(super) async fn check_dead_letters(
    group: &Group,
    admin: &Admin,
    broker: &Broker,
) -> Result<Option<Finding>, AdminError> {
    let topic = dead_topic_of(&group.name);
    // The broker creates the topic with the first dead letter.
    let Some(found) = admin.topic(&broker.address, &topic).await? else { return Ok(None) };
    let messages = count_on_broker(admin, &broker.address, &topic, found.read_queues).await?;
    let letters_are = if messages == 1 { "letter is" } else { "letters are" };
    Ok((messages > 0).then(|| {
        Finding::warning(
            "group-dead-letters",
            format!("group {:?} on broker {:?}", group.name, broker.name),
            format!("{messages} dead {letters_are} in topic {topic:?}, which consign does not consume"),
            format!(
                "before the broker deletes them, read them with your own consumer, fix the cause and \
                 publish their events again; when they \
                 are no longer needed, run mqadmin deleteTopic -c {} -t {}",
                shell_word(&broker.cluster),
                shell_word(&topic)
            ),
        )
    }))
}

/// Compares the subscriptions of connected members with the topology. Brokers and proxies keep only the
/// group's newest subscription per topic, so the finding cannot name the member that differs. In cluster
/// mode, brokers do not see the proxies' clients, so only proxies can confirm that there are no members.
pub(super) async fn check_members(
    group: &Group,
    admin: &Admin,
    masters: &[Broker],
) -> Result<Vec<Finding>, AdminError> {
    let mut findings = Vec::new();
    let mut brokers_show_members = false;
    for broker in masters {
        if let Some(members) = admin.consumers(&broker.address, &group.name).await? {
            brokers_show_members = true;
            findings.extend(subscription_mismatch(group, &format!("on broker {:?}", broker.name), &members));
        }
    }

    let proxies = &admin.options().proxies;
    for proxy in proxies {
        match admin.consumers(proxy, &group.name).await {
            Ok(members) => {
                let subscription_mismatch =
                    |members| subscription_mismatch(group, &format!("at proxy {proxy:?}"), &members);
                findings.extend(members.and_then(subscription_mismatch));
            }
            Err(error) => findings.push(members_unknown(group, &error.to_string())),
        }
    }

    if !brokers_show_members && proxies.is_empty() {
        findings.push(members_unknown(
            group,
            "no broker reports any members, and proxies in cluster mode do not report theirs to brokers",
        ));
    }
    Ok(findings)
}

fn members_unknown(group: &Group, reason: &str) -> Finding {
    Finding::warning(
        "group-members-hidden",
        format!("group {:?}", group.name),
        format!(
            "cannot check for members with a different subscription ({reason}): such members cause each \
             other to miss messages"
        ),
        "set remoting_endpoints to the remoting port of every proxy (host:8080 by default)",
    )
}

pub(super) fn subscription_mismatch(group: &Group, place: &str, members: &Consumers) -> Option<Finding> {
    // Clients of the older protocol also subscribe to the group's retry topic.
    let retry = format!("%RETRY%{}", group.name);
    let other = |found: &&Subscribed| {
        found.topic != retry && !group.subscriptions.iter().any(|own| is_same_subscription(own, found))
    };
    let others: Vec<String> = members
        .subscriptions
        .iter()
        .filter(other)
        .map(|found| format!("topic {:?} with {:?}", found.topic, found.expression))
        .collect();
    if others.is_empty() {
        return None;
    }

    Some(Finding::error(
        "group-subscription-differs",
        format!("group {:?} {place}", group.name),
        format!(
            "its members ({}) are subscribed to {}, which differs from the config: members with different \
             subscriptions cause each other to miss messages",
            members.clients.join(", "),
            others.join(" and ")
        ),
        "if those members are an external consumer, copy their `topic` and `tags` to the group in the config; otherwise \
         stop them first, or give this consumer a group of its own",
    ))
}

/// Returns whether a subscription on the broker equals the configured one, ignoring the order of tags.
fn is_same_subscription(own: &Subscription, found: &Subscribed) -> bool {
    let tags =
        |text: &str| -> BTreeSet<String> { text.split("||").map(|tag| tag.trim().to_owned()).collect() };
    let language = found.language.as_deref().unwrap_or("TAG");
    own.topic == found.topic
        && match &own.filter {
            Filter::All => language == "TAG" && found.expression == "*",
            Filter::Tag(wanted) => language == "TAG" && tags(wanted) == tags(&found.expression),
            Filter::Sql(wanted) => language == "SQL92" && *wanted == found.expression,
        }
}

#[cfg(test)]
mod tests {
    use consign_core::finding::Severity;

    use super::*;

    fn group(ordered: bool) -> Group {
        Group { name: "points".to_owned(), ordered, retries: 3, subscriptions: Vec::new() }
    }

    /// The proxy acknowledges messages that one member's filter excludes for the whole group.
    #[test]
    fn a_different_subscription_is_an_error_but_tag_order_is_ignored() {
        let own = Subscription { topic: "paid".to_owned(), filter: Filter::Tag("a || b".to_owned()) };
        let group = Group { subscriptions: vec![own], ..group(false) };
        let found = |topic: &str, language: Option<&str>, expression: &str| {
            let language = language.map(ToOwned::to_owned);
            let subscribed =
                Subscribed { topic: topic.to_owned(), language, expression: expression.to_owned() };
            let members = Consumers { clients: vec!["c-1".to_owned()], subscriptions: vec![subscribed] };
            subscription_mismatch(&group, "a", &members).map(|finding| (finding.code, finding.severity))
        };

        assert_eq!(found("paid", Some("TAG"), "b||a"), None);
        assert_eq!(found("paid", None, "a || b"), None);
        assert_eq!(found("%RETRY%points", Some("TAG"), "*"), None);
        let differs = Some(("group-subscription-differs", Severity::Error));
        assert_eq!(found("paid", Some("TAG"), "a"), differs);
        assert_eq!(found("paid", Some("TAG"), "*"), differs);
        assert_eq!(found("paid", Some("SQL92"), "a || b"), differs);
        assert_eq!(found("created", Some("TAG"), "a || b"), differs);
    }

    fn codes(group: &Group, found: Option<&GroupConfig>) -> Vec<(&'static str, Severity)> {
        compare(group, &Broker::default(), found, &[])
            .iter()
            .map(|finding| (finding.code, finding.severity))
            .collect()
    }

    #[test]
    fn a_group_created_by_apply_passes_the_check() {
        for ordered in [false, true] {
            let group = group(ordered);
            assert_eq!(codes(&group, Some(&group.config())), [("group-as-configured", Severity::Fine)]);
            assert_eq!(codes(&group, None), [("group-missing", Severity::Error)]);
        }
    }

    #[test]
    fn only_the_missing_group_of_an_external_consumer_is_not_left_to_apply() {
        let fix = |external: &str| {
            compare(&group(false), &Broker::default(), None, &[external.to_owned()]).remove(0).fix
        };

        assert_eq!(fix("points"), MISSING_EXTERNAL_FIX);
        assert_eq!(fix("mail"), "run `consign topology apply`");
    }

    /// An unordered group consumes a FIFO topic out of order (apache/rocketmq#8154, #7999).
    #[test]
    fn a_group_without_order_is_an_error_where_order_is_asked_for() {
        assert_eq!(
            codes(&group(true), Some(&group(false).config())),
            [("group-not-ordered", Severity::Error)]
        );
        assert_eq!(codes(&group(false), Some(&group(true).config())), [("group-ordered", Severity::Warning)]);
    }

    #[test]
    fn disabled_groups_and_other_retries_are_reported() {
        let disabled = GroupConfig { enabled: false, retries: 16, ..group(true).config() };

        assert_eq!(
            codes(&group(true), Some(&disabled)),
            [("group-disabled", Severity::Error), ("group-retries-differ", Severity::Warning)]
        );
    }
}
