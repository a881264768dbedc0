//! Checks a broker's version, disk usage and settings for risks of message loss.

use consign_core::finding::Finding;
use consign_rocketmq::admin::{BrokerRuntime, BrokerSettings, ServerVersion};

/// The first release in which consumers cannot read unflushed messages or lose unacknowledged ones.
const RELEASE_MIN: ServerVersion = ServerVersion { major: 5, minor: 3, patch: 0 };
/// The oldest release line that publishing over the classic protocol is tested with.
const CLASSIC_RELEASE_MIN: ServerVersion = ServerVersion { major: 4, minor: 9, patch: 0 };

/// The disk usage above which a broker rejects all messages. It can be configured lower, but not higher
/// (`getDiskSpaceWarningLevelRatio` in `DefaultMessageStore`).
const DISK_FULL: f64 = 0.90;
/// The disk usage above which a broker by default deletes its oldest messages, even unconsumed ones
/// (`getDiskSpaceCleanForciblyRatio` and `cleanFileForciblyEnable`).
const DISK_CLEANED: f64 = 0.85;

/// Returns the findings about one broker of a destination that uses a proxy, for `doctor` and `topology check`.
pub(super) fn judge(broker: &str, settings: &BrokerSettings, runtime: BrokerRuntime) -> Vec<Finding> {
    let subject = format!("broker {broker:?}");
    let mut findings =
        vec![release(&subject, runtime.version), durability(&subject, settings, runtime.version)];
    findings.extend(runtime.disk_used.and_then(|used| disk(&subject, settings, used)));

    let is_on = |name| settings.flag(name) == Some(true);
    // Brokers that track deliveries in RocksDB are not affected (`PopConsumerService` in apache/rocketmq).
    if !is_on("enablePopBufferMerge") && !is_on("popConsumerKVServiceEnable") {
        findings.push(Finding::warning(
            "pop-redelivery",
            subject.as_str(),
            "enablePopBufferMerge is off: when a consumer crashes or disconnects, the proxy returns the \
             messages of its pending polls in the same millisecond that they were received, and the broker \
             loses them",
            "set enablePopBufferMerge=true at the broker",
        ));
    }

    findings.extend(torn_record(&subject, settings));
    if settings.flag("autoCreateSubscriptionGroup") != Some(false) {
        findings.push(Finding::warning(
            "group-auto-create",
            subject,
            "autoCreateSubscriptionGroup is on: a mistyped group name is not reported, but created as an \
             unordered group with 16 retries",
            "run `consign topology apply`, which creates the configured groups and the group that proxies \
             need, then set autoCreateSubscriptionGroup=false",
        ));
    }
    findings
}

/// Like [`judge`], for a destination that only publishes. The risks of consuming through a proxy do not apply.
pub(super) fn judge_for_classic(
    broker: &str,
    settings: &BrokerSettings,
    runtime: BrokerRuntime,
) -> Vec<Finding> {
    let subject = format!("broker {broker:?}");
    let version = match runtime.version {
        Some(version) if version < CLASSIC_RELEASE_MIN => Finding::warning(
            "broker-old",
            subject.as_str(),
            format!("consign is not tested with RocketMQ {version}"),
            format!("upgrade to {CLASSIC_RELEASE_MIN} or later"),
        ),
        Some(version) => Finding::fine("broker-version", subject.as_str(), format!("RocketMQ {version}")),
        None => release(&subject, None),
    };
    let mut findings = vec![version, durability(&subject, settings, runtime.version)];
    findings.extend(runtime.disk_used.and_then(|used| disk(&subject, settings, used)));
    // Older brokers have no setting that would fix it.
    findings.extend(settings.flag("enabledAppendPropCRC").and_then(|_| torn_record(&subject, settings)));
    findings
}

/// Warns if a crash can leave a partly written message in the log.
///
/// Crash recovery verifies a record's body but not its properties, which are written last and contain the message
/// id. The fix needs two steps, because a broker that verifies properties truncates its log at the first record
/// without their checksum (`checkMessageAndReturnSize` in `CommitLog`).
fn torn_record(subject: &str, settings: &BrokerSettings) -> Option<Finding> {
    let is_on = |name| settings.flag(name) == Some(true);
    let fix = match (is_on("enabledAppendPropCRC"), is_on("forceVerifyPropCRC")) {
        (true, true) => return None,
        (false, _) => {
            "set enabledAppendPropCRC=true and, for now, forceVerifyPropCRC=false at the broker, then \
             restart it; consign doctor will then show the second step"
        }
        (true, false) => {
            "wait until the broker has deleted all messages stored without enabledAppendPropCRC \
             (fileReservedTime), or its next start truncates the log at those messages; then set \
             forceVerifyPropCRC=true"
        }
    };
    Some(Finding::warning(
        "torn-record",
        subject,
        "a broker that crashes while writing a message may keep it without its id and headers; the relay \
         sends the event again, and a consumer that deduplicates by message id processes both",
        fix,
    ))
}

fn disk(subject: &str, settings: &BrokerSettings, used: f64) -> Option<Finding> {
    let percent = format!("the commit log's disk is {:.0} % full", used * 100.0);
    if used > DISK_FULL {
        Some(Finding::error(
            "broker-disk-full",
            subject,
            format!("{percent}: the broker rejects every message, and events wait in the outbox"),
            "free space on the broker's disk, or lower fileReservedTime",
        ))
    } else if used > DISK_CLEANED {
        let deletes = match settings.flag("cleanFileForciblyEnable") {
            Some(false) => "",
            Some(true) | None => "the broker deletes its oldest messages, consumed or not; ",
        };
        Some(Finding::warning(
            "broker-disk",
            subject,
            format!("{percent}: {deletes}above {:.0} % the broker rejects every message", DISK_FULL * 100.0),
            "free space on the broker's disk, or lower fileReservedTime",
        ))
    } else {
        None
    }
}

fn release(subject: &str, version: Option<ServerVersion>) -> Finding {
    match version {
        Some(version) if version >= RELEASE_MIN => {
            Finding::fine("broker-version", subject, format!("RocketMQ {version}"))
        }
        Some(version) => Finding::error(
            "broker-old",
            subject,
            format!(
                "RocketMQ {version} can lose messages: before {RELEASE_MIN}, queues roll back behind consumers after \
                 a crash (apache/rocketmq#8239) and unacknowledged messages vanish on their way to the retry topic \
                 (apache/rocketmq#7914)"
            ),
            format!("upgrade to {RELEASE_MIN} or later"),
        ),
        None => Finding::warning(
            "broker-version-unknown",
            subject,
            "the broker does not report its version",
            format!("use {RELEASE_MIN} or later, which reports its version"),
        ),
    }
}

/// Reports whether a message is flushed and replicated when the broker answers SEND_OK.
fn durability(subject: &str, settings: &BrokerSettings, version: Option<ServerVersion>) -> Finding {
    if settings.flag("enableDLegerCommitLog") == Some(true) {
        return replicated_log(subject);
    }

    let on_disk = settings.text("flushDiskType") == Some("SYNC_FLUSH");
    let role = settings.text("brokerRole").unwrap_or("ASYNC_MASTER");
    let replicas = replicas_waited_for(role, settings, version);
    let flush = settings.text("flushDiskType").unwrap_or("ASYNC_FLUSH");
    let found = format!(
        "flushDiskType={flush}, brokerRole={role}, inSyncReplicas={}",
        settings.text("inSyncReplicas").unwrap_or("1")
    );
    let role_note = if role == "SYNC_MASTER" && !replicas {
        " (SYNC_MASTER does not wait for a replica while inSyncReplicas is 1)"
    } else {
        ""
    };

    match (on_disk, replicas) {
        (true, true) => Finding::fine(
            "broker-durable",
            subject,
            format!("{found}: SEND_OK means that the message is on this broker's disk and on a replica"),
        ),
        (true, false) => Finding::warning(
            "broker-not-replicated",
            subject,
            format!(
                "{found}: SEND_OK means that the message is on one node's disk, so a disk failure loses \
                 confirmed messages{role_note}"
            ),
            "set brokerRole=SYNC_MASTER and inSyncReplicas=2 with a replica",
        ),
        (false, true) => Finding::warning(
            "broker-not-flushed",
            subject,
            format!(
                "{found}: SEND_OK means that the message is in the memory of this broker and a replica, so \
                 a power failure on both loses confirmed messages"
            ),
            "set flushDiskType=SYNC_FLUSH",
        ),
        (false, false) => Finding::warning(
            "broker-not-durable",
            subject,
            format!(
                "{found}: SEND_OK means that the message is in one node's page cache, so a power failure \
                 loses confirmed messages{role_note}"
            ),
            "set flushDiskType=SYNC_FLUSH, or brokerRole=SYNC_MASTER and inSyncReplicas=2 with a replica; or keep \
             SENT events long enough for consign replay",
        ),
    }
}

/// `DLedgerCommitLog` in apache/rocketmq ignores `flushDiskType` and always flushes in the background.
fn replicated_log(subject: &str) -> Finding {
    Finding::warning(
        "broker-not-flushed",
        subject,
        "enableDLegerCommitLog=true: regardless of flushDiskType, SEND_OK means that the message is in the \
         memory of most replicas, so a power failure on all of them loses confirmed messages",
        "keep the replicas on separate power and SENT events long enough for consign replay; or set \
         enableDLegerCommitLog=false, flushDiskType=SYNC_FLUSH, brokerRole=SYNC_MASTER and inSyncReplicas=2",
    )
}

/// Returns whether the broker waits for a replica before it answers. Since RocketMQ 5, the role alone does not
/// determine that.
fn replicas_waited_for(role: &str, settings: &BrokerSettings, version: Option<ServerVersion>) -> bool {
    let all_in_sync = settings.flag("enableControllerMode") == Some(true)
        && settings.flag("allAckInSyncStateSet") == Some(true);
    let several = settings.number("inSyncReplicas").is_some_and(|replicas| replicas > 1);
    role == "SYNC_MASTER" && (several || all_in_sync || version.is_some_and(|version| version.major < 5))
}

#[cfg(test)]
mod tests {
    use consign_core::finding::Severity;

    use super::*;

    const CLOSED: &str = "autoCreateSubscriptionGroup=false\nenablePopBufferMerge=true\n\
                          enabledAppendPropCRC=true\nforceVerifyPropCRC=true\n";

    const CURRENT: Option<ServerVersion> = Some(ServerVersion { major: 5, minor: 3, patch: 3 });
    const SAFE: &str = "flushDiskType=SYNC_FLUSH\nbrokerRole=SYNC_MASTER\ninSyncReplicas=2\n";

    fn problems(lines: &str, version: Option<ServerVersion>) -> Vec<(&'static str, Severity)> {
        problems_of(lines, BrokerRuntime { version, disk_used: None })
    }

    fn problems_of(lines: &str, runtime: BrokerRuntime) -> Vec<(&'static str, Severity)> {
        let findings = judge("a", &BrokerSettings::from_lines(lines), runtime);
        assert!(
            findings.iter().all(|finding| (finding.severity == Severity::Fine) == finding.fix.is_empty())
        );
        let problem = |finding: &Finding| {
            (finding.severity > Severity::Fine).then_some((finding.code, finding.severity))
        };
        findings.iter().filter_map(problem).collect()
    }

    fn durable(flush: &str, rest: &str) -> String {
        format!("{CLOSED}flushDiskType={flush}\n{rest}")
    }

    /// With the default settings, SEND_OK does not guarantee durability (apache/rocketmq#2066).
    #[test]
    fn a_synchronous_master_of_release_4_is_enough_for_the_classic_protocol() {
        let settings = BrokerSettings::from_lines("flushDiskType=SYNC_FLUSH\nbrokerRole=SYNC_MASTER");
        let runtime = BrokerRuntime { version: ServerVersion::parse("V4_9_7"), disk_used: None };

        let codes: Vec<_> = judge_for_classic("a", &settings, runtime).iter().map(|it| it.code).collect();

        assert_eq!(codes, ["broker-version", "broker-durable"]);
    }

    #[test]
    fn the_default_settings_are_reported_as_not_durable() {
        let defaults = durable("ASYNC_FLUSH", "brokerRole=ASYNC_MASTER\ninSyncReplicas=1");

        assert_eq!(problems(&defaults, CURRENT), [("broker-not-durable", Severity::Warning)]);
        assert_eq!(problems(CLOSED, CURRENT), [("broker-not-durable", Severity::Warning)]);
    }

    #[test]
    fn a_synchronous_master_counts_as_replicated_only_when_it_waits_for_a_replica() {
        let alone = durable("SYNC_FLUSH", "brokerRole=SYNC_MASTER\ninSyncReplicas=1");
        let waiting = durable("SYNC_FLUSH", "brokerRole=SYNC_MASTER\ninSyncReplicas=2");
        let controlled = durable(
            "SYNC_FLUSH",
            "brokerRole=SYNC_MASTER\nenableControllerMode=true\nallAckInSyncStateSet=true",
        );
        let asynchronous = durable("SYNC_FLUSH", "brokerRole=ASYNC_MASTER\ninSyncReplicas=2");
        let in_memory = durable("ASYNC_FLUSH", "brokerRole=SYNC_MASTER\ninSyncReplicas=2");

        assert_eq!(problems(&alone, CURRENT), [("broker-not-replicated", Severity::Warning)]);
        assert_eq!(problems(&asynchronous, CURRENT), [("broker-not-replicated", Severity::Warning)]);
        assert_eq!(problems(&in_memory, CURRENT), [("broker-not-flushed", Severity::Warning)]);
        assert_eq!(problems(&waiting, CURRENT), []);
        assert_eq!(problems(&controlled, CURRENT), []);
    }

    /// See apache/rocketmq#8239 and apache/rocketmq#7914.
    #[test]
    fn releases_before_five_three_are_errors_and_an_unknown_one_is_a_warning() {
        let settings = durable("SYNC_FLUSH", "brokerRole=SYNC_MASTER\ninSyncReplicas=2");
        let old = Some(ServerVersion { major: 5, minor: 2, patch: 9 });

        assert_eq!(problems(&settings, old), [("broker-old", Severity::Error)]);
        assert_eq!(problems(&settings, None), [("broker-version-unknown", Severity::Warning)]);
        assert_eq!(problems(&settings, Some(RELEASE_MIN)), []);
    }

    /// The broker keys deliveries by millisecond, so two can collide (`PopReviveService`, RocketMQ 5.5.0).
    #[test]
    fn deliveries_that_are_not_merged_in_memory_are_a_warning() {
        let durable = durable("SYNC_FLUSH", "brokerRole=SYNC_MASTER\ninSyncReplicas=2");
        let off = durable.replace("enablePopBufferMerge=true", "enablePopBufferMerge=false");
        let silent = durable.replace("enablePopBufferMerge=true", "");

        for settings in [off, silent] {
            assert_eq!(problems(&settings, CURRENT), [("pop-redelivery", Severity::Warning)]);
        }
    }

    /// Enabling verification before the checksums are written would truncate the log at the next start.
    #[test]
    fn the_torn_record_fix_writes_checksums_before_verifying_them() {
        let fixes = |lines: &str| {
            let settings = BrokerSettings::from_lines(lines);
            torn_record("a", &settings).map(|finding| finding.fix).unwrap_or_default()
        };

        for lines in ["", "forceVerifyPropCRC=true"] {
            let fix = fixes(lines);
            assert!(
                fix.contains("enabledAppendPropCRC=true") && fix.contains("forceVerifyPropCRC=false"),
                "{fix}"
            );
            assert!(!fix.contains("forceVerifyPropCRC=true"), "{fix}");
        }
        assert!(fixes("enabledAppendPropCRC=true").contains("forceVerifyPropCRC=true"));
        assert_eq!(fixes(CLOSED), "");
    }

    #[test]
    fn a_disk_that_fills_up_is_a_warning_before_it_is_an_error() {
        let lines = format!("{SAFE}{CLOSED}");
        let disk = |used: f64| problems_of(&lines, BrokerRuntime { version: CURRENT, disk_used: Some(used) });

        assert_eq!(disk(0.85), []);
        assert_eq!(disk(0.86), [("broker-disk", Severity::Warning)]);
        assert_eq!(disk(0.90), [("broker-disk", Severity::Warning)]);
        assert_eq!(disk(0.94), [("broker-disk-full", Severity::Error)]);
    }

    mod other_configurations {
        use super::*;
        use crate::rocketmq::topology::advice::apply_fixes;

        /// `DLedgerCommitLog` flushes in the background even with SYNC_FLUSH.
        #[test]
        fn a_replicated_log_is_never_called_safe_on_disk() {
            let dledger = format!("{CLOSED}{SAFE}enableDLegerCommitLog=true");

            assert_eq!(problems(&dledger, CURRENT), [("broker-not-flushed", Severity::Warning)]);
        }

        /// `PopConsumerService` uses keys that cannot collide within a millisecond.
        #[test]
        fn deliveries_kept_in_rocksdb_are_not_lost_with_a_consumer() {
            let rocksdb =
                format!("{SAFE}{CLOSED}enablePopBufferMerge=false\npopConsumerKVServiceEnable=true\n");

            assert_eq!(problems(&rocksdb, CURRENT), []);
        }

        /// Topics are never auto-created through a proxy (`TopicRouteService`, apache/rocketmq#6540). An
        /// auto-created group is not ordered (apache/rocketmq#8154).
        #[test]
        fn auto_creation_is_a_warning_for_groups_but_not_for_topics() {
            let settings = format!("{SAFE}{}", CLOSED.replace("autoCreateSubscriptionGroup=false", ""));
            let open = format!("{settings}autoCreateTopicEnable=true\nautoCreateSubscriptionGroup=true");

            assert_eq!(problems(&open, CURRENT), [("group-auto-create", Severity::Warning)]);
            assert_eq!(
                problems(&settings, CURRENT),
                [("group-auto-create", Severity::Warning)],
                "on by default"
            );
            assert_eq!(problems(&format!("{settings}{CLOSED}"), CURRENT), []);
        }

        #[test]
        fn applying_the_suggested_settings_clears_all_findings() {
            let judge = |settings: &BrokerSettings| {
                judge("a", settings, BrokerRuntime { version: CURRENT, disk_used: None })
            };
            for lines in [
                "",
                "flushDiskType=SYNC_FLUSH",
                "brokerRole=SYNC_MASTER",
                "brokerRole=SYNC_MASTER\ninSyncReplicas=2",
                "enableDLegerCommitLog=true\nflushDiskType=SYNC_FLUSH",
            ] {
                apply_fixes(lines, judge);
            }
        }
    }
}
