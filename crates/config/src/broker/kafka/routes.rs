//! Checks the routes and dead letters that lead to a Kafka destination, and groups that destinations share.
//!
//! A parameter `key` is a config path such as `route[0].key`. The value at that path, the route key, is a topic's
//! name or a template for one.

use consign_broker::kafka::check_topic_name;
use consign_core::route::{DestinationName, Route, Template};

use super::KafkaConfig;
use crate::DestinationConfig;
use crate::broker::{Destinations, Target};
use crate::checker::Checker;

pub fn require_topic(checker: &mut Checker<'_>, key: &str, topic: &str, cluster: &KafkaConfig) {
    let names: Vec<&str> = cluster.topics.iter().map(|topic| topic.name.as_str()).collect();
    checker.known(key, topic, &names, "add it to the topics of the destination");
}

/// Checks the topic of a route or a dead letter. A fixed topic must be declared, and a template must give legal
/// names.
pub fn check_target(checker: &mut Checker<'_>, Target { key, topic, .. }: &Target, cluster: &KafkaConfig) {
    let Some(topic) = topic else { return };
    // The key of a dead letter is never a template.
    if !topic.contains('{') || !key.starts_with("route") {
        return require_topic(checker, key, topic, cluster);
    }

    // A route without `key` has the default template, `{event_type}`.
    let text = if !checker.has(key) {
        "a route to Kafka must name its topic: write key = \"orders\", or key = \"{event_type}\" for one topic per \
         event type"
            .to_owned()
    } else if Template::parse(topic).is_err() {
        // The route reports this.
        return;
    } else if topic.contains("{aggregate_id}") || topic.contains("{business_key}") {
        format!(
            "{topic:?} would need a topic for each id, and ids may not be legal topic names: name one topic here; \
             the record's key is already the aggregate id"
        )
    } else if check_topic_name(
        &topic.replace("{event_type}", "x").replace("{aggregate_type}", "x").replace("{outbox}", "x"),
    )
    .is_err()
    {
        format!(
            "{topic:?} never gives a legal topic name: use at most 249 ASCII letters, digits, dots, underscores \
             and hyphens"
        )
    } else {
        return;
    };
    checker.reject(key, text);
}

/// Rejects a topic that would return, drop or change dead letters. `group` is set if the consumer reads this cluster.
pub fn check_dead_letter(
    checker: &mut Checker<'_>,
    key: &str,
    letter: &Route,
    group: Option<&str>,
    cluster: &KafkaConfig,
) {
    let key = format!("{key}.dead_letter.key");
    let topic = &letter.key;
    let problem = if group.and_then(|name| cluster.group(name)).is_some_and(|group| group.topic == *topic) {
        "is the topic that this consumer reads, so its dead letters would return forever"
    } else if cluster.topic(topic).is_some_and(|topic| topic.compacted) {
        "is compacted, so Kafka would keep only the last dead letter of each key"
    } else if cluster.options.debezium.is_some() {
        let text = "Debezium's format would change the dead letter: use a second destination without it";
        return checker.reject(&key, text);
    } else {
        return;
    };
    checker.reject(&key, format!("{topic:?} {problem}: use another topic, or remove dead_letter"));
}

/// Rejects a group that an earlier destination with one of the same servers also has.
pub fn check_groups(
    checker: &mut Checker<'_>,
    name: &DestinationName,
    all: &Destinations,
    cluster: &KafkaConfig,
) {
    for (other_name, other) in all.range(..name) {
        let DestinationConfig::Kafka(other) = other else { continue };
        let servers = &other.options.connect.servers;
        let is_same_cluster = cluster.options.connect.servers.iter().any(|server| servers.contains(server));
        for (index, group) in cluster.groups.iter().enumerate() {
            if is_same_cluster && other.group(&group.group).is_some() {
                let text = format!(
                    "[destination.{other_name}] has the same cluster and also a group {:?}, so their consumers \
                     would divide the records: rename one group",
                    group.group
                );
                checker.reject(&format!("destination.{name}.group[{index}].name"), text);
            }
        }
    }
}
