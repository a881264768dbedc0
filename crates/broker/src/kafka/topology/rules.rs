//! The rules of Kafka's topology check, for `doctor` and `topology check`. They turn what `topology.rs` has read
//! about topics, brokers and groups into findings, and do no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::finding::Finding;
use consign_core::printed::shell_option;

use super::{Group, Topic};
use crate::kafka::PartitionLag;

const SECONDS_PER_DAY: u64 = 86_400;

/// The settings of a topic or broker. Empty if the user may not describe them.
pub(super) type ResourceSettings = BTreeMap<String, String>;

/// A topic that exists.
#[derive(Clone, Debug)]
pub(super) struct FoundTopic {
    pub partitions: Vec<FoundPartition>,
    pub settings: ResourceSettings,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct FoundPartition {
    pub id: i32,
    pub has_leader: bool,
    pub replicas: usize,
    pub in_sync: usize,
}

impl FoundTopic {
    /// Returns a numeric setting, unless it is unknown or -1, which means no limit.
    fn number(&self, name: &str) -> Option<u64> {
        self.settings.get(name)?.parse().ok()
    }

    /// Returns whether a setting contains `word`. `cleanup.policy` can list several words.
    fn has(&self, name: &str, word: &str) -> bool {
        self.settings.get(name).is_some_and(|value| value.contains(word))
    }

    /// Returns how long records are kept, if they are deleted by age.
    fn retention(&self) -> Option<Duration> {
        self.number("retention.ms")
            .filter(|_| self.has("cleanup.policy", "delete"))
            .map(Duration::from_millis)
    }

    /// Returns the age from which an unread record is close to being deleted.
    pub fn near_retention(&self) -> Duration {
        self.retention().map_or(Duration::MAX, |retention| retention / 4 * 3)
    }

    /// Lists the first few partitions that have a problem.
    fn list(&self, has_problem: impl Fn(&FoundPartition) -> bool) -> Option<String> {
        list(self.partitions.iter().filter(|partition| has_problem(partition)).map(|partition| partition.id))
    }
}

fn list(partitions: impl Iterator<Item = i32>) -> Option<String> {
    const SHOWN: usize = 10;
    let ids: Vec<String> = partitions.map(|id| id.to_string()).collect();
    match ids.len() {
        0 => None,
        1 => Some(format!("partition {}", ids[0])),
        2..=SHOWN => Some(format!("partitions {}", ids.join(", "))),
        count => Some(format!("{count} partitions")),
    }
}

fn alter_command(topic: &str, setting: &str) -> String {
    format!(
        "run `kafka-configs.sh --bootstrap-server HOST:PORT --alter {} --add-config {setting}`",
        shell_option("--topic", topic)
    )
}

pub(super) fn missing_topic_finding(name: &str, is_declared: bool) -> Finding {
    let declare =
        if is_declared { "" } else { "correct the name, or declare the topic in the destination and " };
    let fix = format!("{declare}run `consign topology apply`");
    Finding::error("topic-missing", format!("topic {name:?}"), "the topic does not exist", fix)
}

/// Returns an error if the topic does not have the configured number of partitions.
pub(super) fn partition_count(topic: &Topic, found: usize) -> Option<Finding> {
    let name = &topic.name;
    let wanted = topic.partitions as usize;
    let text = format!("the config has partitions = {wanted}, but the topic has {found}");
    let grow = "; to add partitions, which moves most keys, stop the relays, wait until the lag is 0, and use \
                `kafka-topics.sh --alter`";
    let fix = format!("set partitions = {found}{}", if found < wanted { grow } else { "" });
    (found != wanted).then(|| Finding::error("topic-differs", format!("topic {name:?}"), text, fix))
}

/// Checks a topic's availability, durability and retention. `declared` is `None` if the topic is only
/// consumed.
pub(super) fn topic(name: &str, declared: Option<&Topic>, found: &FoundTopic) -> Vec<Finding> {
    let subject = format!("topic {name:?}");
    let error = |code, text: &str, fix: &str| Finding::error(code, &subject, text, fix);
    let warning = |code, text: &str, fix: &str| Finding::warning(code, &subject, text, fix);

    let replicas = found.partitions.iter().map(|partition| partition.replicas).min().unwrap_or(0);
    // Kafka demands no more replicas than a partition has.
    let in_sync_min =
        found.number("min.insync.replicas").map(|set| usize::try_from(set).unwrap_or(replicas).min(replicas));
    let is_compacted = found.has("cleanup.policy", "compact");
    let restart = "start the brokers that hold the replicas; `kafka-topics.sh --describe` names them";

    let findings = [
        declared.and_then(|topic| partition_count(topic, found.partitions.len())),
        found.list(|partition| !partition.has_leader).map(|list| {
            error("partition-unavailable", &format!("{list}: no leader, so nothing can be published or read"), restart)
        }),
        found.list(|partition| partition.has_leader && Some(partition.in_sync) < in_sync_min).map(|list| {
            let text = format!("{list}: fewer replicas are in sync than min.insync.replicas, so publishing fails");
            error("partition-unavailable", &text, restart)
        }),
        (replicas > 1 && found.has("unclean.leader.election.enable", "true")).then(|| {
            let text = "a replica that lacks confirmed records may become the leader, which loses them";
            error("topic-unclean-election", text, &alter_command(name, "unclean.leader.election.enable=false"))
        }),
        declared.filter(|topic| is_compacted && !topic.compacted).map(|_| {
            let text = "the topic is compacted, so Kafka drops all but the last event of each aggregate";
            let fix = format!("{}, or set compacted = true if that is intended", alter_command(name, "cleanup.policy=delete"));
            error("topic-compacted", text, &fix)
        }),
        declared.filter(|topic| topic.compacted && !is_compacted && !found.settings.is_empty()).map(|_| {
            let fix = format!("{}, or remove compacted", alter_command(name, "cleanup.policy=compact"));
            warning("topic-differs", "the config has compacted = true, but the topic is not compacted", &fix)
        }),
        (replicas < 3).then(|| {
            let text = format!("the replication factor is {replicas}, so a failed broker stops publishing or loses records");
            let fix = "in production, use three brokers and replicas = 3; kafka-reassign-partitions.sh adds replicas \
                       to an existing topic";
            warning("topic-not-replicated", &text, fix)
        }),
        (replicas >= 3 && in_sync_min == Some(1)).then(|| {
            let text = "min.insync.replicas is 1, so an event can be SENT while only one broker has it";
            warning("topic-not-replicated", text, &alter_command(name, "min.insync.replicas=2"))
        }),
        (replicas >= 3 && in_sync_min == Some(replicas)).then(|| {
            let text = "min.insync.replicas equals the replication factor, so restarting one broker stops publishing";
            warning("topic-no-spare-replica", text, &alter_command(name, &format!("min.insync.replicas={}", replicas - 1)))
        }),
        found.number("retention.bytes").filter(|_| found.has("cleanup.policy", "delete")).map(|bytes| {
            let text = format!("a partition keeps only {bytes} bytes, so a burst can delete records before they are read");
            warning("topic-size-limited", &text, &alter_command(name, "retention.bytes=-1"))
        }),
        found.settings.is_empty().then(|| {
            let text = "the topic's settings cannot be read, so its durability and retention are not checked";
            warning("broker-rights", text, "with kafka-acls.sh, allow this user DescribeConfigs on the topic")
        }),
    ];

    let mut findings: Vec<Finding> = findings.into_iter().flatten().collect();
    if findings.is_empty() {
        findings.push(Finding::fine("topic", subject, "the topic is as configured"));
    }
    findings
}

/// Reports the number of brokers, and warns if they create topics automatically.
pub(super) fn broker(subject: &str, brokers: usize, settings: &ResourceSettings) -> Vec<Finding> {
    let mut findings = vec![Finding::fine("broker", subject, format!("brokers that answer: {brokers}"))];
    if settings.get("auto.create.topics.enable").is_some_and(|value| value == "true") {
        let text =
            "another client that uses a missing topic creates it, with the default partitions and replicas";
        findings.push(Finding::warning(
            "topic-auto-create",
            subject,
            text,
            "set auto.create.topics.enable=false on every broker",
        ));
    }
    findings
}

/// Checks the settings of a group's topic against the group's markers and dead-letter topics.
pub(super) fn group(
    group: &Group,
    found: &FoundTopic,
    topics: &BTreeMap<String, FoundTopic>,
) -> Vec<Finding> {
    let subject = format!("group {:?}", group.name);
    let topic = &group.topic;

    // A record that outlives its marker would be processed twice if the group read it again.
    let outlived = |kept: &Duration| {
        !found.settings.is_empty() && found.retention().is_none_or(|records| records > *kept)
    };
    let markers = group.markers_kept.filter(outlived).map(|kept| {
        let days = found.retention().map(|retention| retention.as_secs().div_ceil(SECONDS_PER_DAY));
        let (records, fix) = match days {
            Some(days) => (format!("for {days} days"), format!("raise retention_days in [inbox] to {days}, or ")),
            None => ("for ever".into(), "remove retention_days from [inbox], or ".into()),
        };
        let text = format!(
            "topic {topic:?} keeps records {records}, but markers are purged after {} days; a group whose offsets \
             expire reads all records again",
            kept.as_secs() / SECONDS_PER_DAY
        );
        let fix = fix + &alter_command(topic, &format!("cleanup.policy=delete,retention.ms={}", kept.as_millis()));
        Finding::error("markers-expire-first", &subject, text, fix)
    });

    let smaller = group.dead_letter_topics.iter().filter_map(|dead| {
        let needed = found.number("max.message.bytes")?;
        let limit = topics.get(dead)?.number("max.message.bytes")?;
        let text = format!(
            "dead-letter topic {dead:?} accepts {limit} bytes and topic {topic:?} {needed}, so larger dead letters go \
             to the database"
        );
        let fix = alter_command(dead, &format!("max.message.bytes={needed}"));
        (limit < needed).then(|| Finding::warning("dead-letter-topic-small", &subject, text, fix))
    });

    markers.into_iter().chain(smaller).collect()
}

/// Checks a group's offsets. Here a partition is late if its next record is close to being deleted.
pub(super) fn offsets(group: &Group, lags: &[PartitionLag]) -> Vec<Finding> {
    let subject = format!("group {:?}", group.name);
    let lost = lags.iter().filter_map(|lag| {
        let fix = format!(
            "stop the group's consumers, run `consign skip --consumer NAME --partition {} --lost --reason TEXT`, and \
             send the lost events again with `consign replay`",
            lag.partition
        );
        Some(Finding::error("group-records-lost", &subject, lag.loss()?, fix))
    });

    let near = list(lags.iter().filter(|lag| lag.is_late).map(|lag| lag.partition)).map(|list| {
        let text = format!(
            "{list}: unread records have used up three quarters of the retention of topic {:?}",
            group.topic
        );
        Finding::warning(
            "group-near-retention",
            &subject,
            text,
            "start or add consumers, or raise the topic's retention.ms",
        )
    });

    let mut findings: Vec<Finding> = lost.chain(near).collect();
    if findings.is_empty() {
        let lag: u64 = lags.iter().map(PartitionLag::lag).sum();
        findings.push(Finding::fine("group", subject, format!("the lag is {lag}")));
    }
    findings
}

#[cfg(test)]
mod tests {
    use consign_core::finding::Severity::{self, Error, Warning};

    use super::*;

    const DEFAULTS: &str =
        "cleanup.policy=delete retention.ms=604800000 retention.bytes=-1 min.insync.replicas=2";

    /// Returns the problems of a topic with two partitions and a group. The settings also apply to the broker.
    fn problems((replicas, in_sync): (usize, usize), settings: &str) -> Vec<Finding> {
        let pairs = settings.split([' ', ',', '`']).filter_map(|pair| pair.split_once('='));
        let settings: ResourceSettings = pairs.map(|(name, value)| (name.into(), value.into())).collect();
        let partitions =
            [0, 1].map(|id| FoundPartition { id, has_leader: in_sync > 0, replicas, in_sync }).into();
        let found = FoundTopic { partitions, settings };
        let reader =
            Group { markers_kept: Some(Duration::from_secs(8 * SECONDS_PER_DAY)), ..Group::new("g", "t") };
        let findings = [
            topic("t", Some(&Topic::new("t", 2, 3)), &found),
            broker("b", replicas, &found.settings),
            group(&reader, &found, &BTreeMap::new()),
        ];
        findings.into_iter().flatten().filter(|finding| finding.severity > Severity::Fine).collect()
    }

    fn codes(findings: &[Finding]) -> Vec<(&str, Severity)> {
        findings.iter().map(|finding| (finding.code, finding.severity)).collect()
    }

    #[test]
    fn a_risky_setting_is_reported_until_the_suggested_one_is_applied() {
        for (setting, code, severity) in [
            ("unclean.leader.election.enable=true", "topic-unclean-election", Error),
            ("cleanup.policy=compact+delete", "topic-compacted", Error),
            ("retention.ms=691200001", "markers-expire-first", Error),
            ("retention.ms=-1", "markers-expire-first", Error),
            ("min.insync.replicas=1", "topic-not-replicated", Warning),
            ("min.insync.replicas=4", "topic-no-spare-replica", Warning),
            ("retention.bytes=1000", "topic-size-limited", Warning),
            ("auto.create.topics.enable=true", "topic-auto-create", Warning),
        ] {
            let found = problems((3, 3), &format!("{DEFAULTS} {setting}"));

            assert_eq!(codes(&found), [(code, severity)], "{setting}");
            assert_eq!(problems((3, 3), &format!("{DEFAULTS} {setting} {}", found[0].fix)), [], "{setting}");
        }
    }

    #[test]
    fn replicas_are_an_error_only_while_a_partition_is_unusable() {
        let unclean = format!("{DEFAULTS} unclean.leader.election.enable=true");
        for (replicas, settings, expected) in [
            ((3, 2), DEFAULTS, &[][..]),
            ((3, 1), DEFAULTS, &[("partition-unavailable", Error)]),
            ((3, 0), DEFAULTS, &[("partition-unavailable", Error)]),
            ((1, 1), &unclean, &[("topic-not-replicated", Warning)]),
            ((3, 1), "", &[("broker-rights", Warning)]),
        ] {
            assert_eq!(codes(&problems(replicas, settings)), expected, "{replicas:?}");
        }
    }

    #[test]
    fn offsets_outside_a_partition_or_near_its_retention_are_reported() {
        for (committed, is_late, code, lag, lost) in [
            (None, false, "group", 10, 0),
            (Some(10), false, "group", 10, 0),
            (Some(20), false, "group", 0, 0),
            (Some(15), true, "group-near-retention", 5, 0),
            (Some(9), false, "group-records-lost", 10, 1),
            (Some(21), false, "group-records-lost", 0, 0),
        ] {
            let partition = PartitionLag { partition: 0, committed, first: 10, end: 20, is_late };
            let findings = offsets(&Group::new("g", "t"), &[partition]);

            assert_eq!(
                (findings[0].code, partition.lag(), partition.lost()),
                (code, lag, lost),
                "{committed:?}"
            );
        }
    }
}
