//! Compares a RocketMQ broker's settings with what transactional messages need, for the topology check.
//!
//! A producer sends a *half message*, which consumers cannot see, runs its *local transaction* in the database, and
//! then commits the message. While that commit is missing, the broker asks a producer for the result. This is a
//! *transaction check*, or check-back.
//!
//! The first check comes at age `transactionTimeOut`, and one more in each *round* of `transactionCheckInterval`.
//! After `transactionCheckMax` checks, answered or not, the broker discards the message, even if its local
//! transaction commits later. So the checks must last longer than any local transaction.

use std::time::Duration;

use consign_core::finding::Finding;
use consign_rocketmq::admin::BrokerSettings;

use super::Transactions;
use crate::rocketmq::message_index::retention;

/// The minimum margin for an outage of all processes that answer checks.
const OUTAGE_MIN: Duration = Duration::from_mins(1);

/// The number of rounds that the broker may count before it first checks a message (apache/rocketmq#8311).
const EARLY_ROUNDS: u64 = 3;

/// The broker's schedule of transaction checks.
struct CheckSchedule {
    first: Duration,
    interval: Duration,
    checks: u64,
}

impl CheckSchedule {
    /// Reads the schedule, with the defaults of RocketMQ 5 for unreported settings.
    fn of(settings: &BrokerSettings) -> Self {
        Self {
            first: settings.milliseconds("transactionTimeOut").unwrap_or(Duration::from_secs(6)),
            interval: settings.milliseconds("transactionCheckInterval").unwrap_or(Duration::from_secs(30)),
            checks: settings.number("transactionCheckMax").unwrap_or(15),
        }
    }

    /// Returns the earliest message age at which the last check can occur.
    fn last_check(&self) -> Duration {
        self.first.saturating_add(times(self.interval, self.checks.saturating_sub(1)))
    }

    /// Returns the number of checks needed to cover `age`.
    fn checks_until(&self, age: Duration) -> u128 {
        rounds(age.saturating_sub(self.first), self.interval) + 1
    }
}

impl std::fmt::Display for CheckSchedule {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            formatter,
            "transactionTimeOut={} ms, transactionCheckInterval={} ms, transactionCheckMax={}: the last \
             transaction check occurs at age {} s",
            self.first.as_millis(),
            self.interval.as_millis(),
            self.checks,
            self.last_check().as_secs()
        )
    }
}

/// Compares a broker's settings with what the application's transactions need.
pub(super) fn judge(broker: &str, settings: &BrokerSettings, transactions: &Transactions) -> Vec<Finding> {
    let subject = format!("broker {broker:?}");
    let schedule = CheckSchedule::of(settings);
    let mut findings = vec![judge_duration(&subject, &schedule, transactions.longest)];
    if let Some(after) = transactions.first_check_after {
        findings.extend(judge_first_check(&subject, &schedule, after));
    }
    findings.extend(judge_retention(&subject, settings, transactions.longest));
    findings.extend(judge_index(&subject, settings, transactions.send_again));
    findings.extend(rejection(broker, settings));
    findings
}

/// Returns an error if the broker rejects all transactional messages.
pub(super) fn rejection(broker: &str, settings: &BrokerSettings) -> Option<Finding> {
    (settings.flag("rejectTransactionMessage") == Some(true)).then(|| {
        Finding::error(
            "transactions-refused",
            format!("broker {broker:?}"),
            "rejectTransactionMessage is on: the broker rejects every transactional message",
            "set rejectTransactionMessage=false at the broker",
        )
    })
}

/// Checks that the last transaction check comes at least `OUTAGE_MIN` after the longest local transaction
/// ends.
fn judge_duration(subject: &str, schedule: &CheckSchedule, longest: Duration) -> Finding {
    let last = schedule.last_check();
    let seconds = longest.as_secs_f64();
    let fix = format!(
        "set transactionCheckMax={} at the broker, or lower longest_local_seconds",
        schedule.checks_until(longest.saturating_add(OUTAGE_MIN))
    );

    match last.checked_sub(longest) {
        None | Some(Duration::ZERO) => Finding::error(
            "check-back-too-short",
            subject,
            format!(
                "{schedule}, and a local transaction may take {seconds} s: the broker discards half messages \
                 whose transactions can still commit"
            ),
            fix,
        ),
        Some(margin) if margin < OUTAGE_MIN => Finding::warning(
            "check-back-tight",
            subject,
            format!(
                "{schedule}, and a local transaction may take {seconds} s: if checks go unanswered for {} s, \
                 the broker discards messages of committed transactions, and consign must send them again \
                 from the database",
                margin.as_secs_f64()
            ),
            fix,
        ),
        Some(margin) => Finding::fine(
            "check-back-budget",
            subject,
            format!(
                "{schedule}; after the longest local transaction of {seconds} s, checks may go unanswered for \
                 {} s",
                margin.as_secs_f64()
            ),
        ),
    }
}

/// The broker counts rounds even before a message's first check is due (apache/rocketmq#8311).
fn judge_first_check(subject: &str, schedule: &CheckSchedule, after: Duration) -> Option<Finding> {
    let counted = times(schedule.interval, schedule.checks.saturating_sub(EARLY_ROUNDS));
    (after >= counted).then(|| {
        Finding::error(
            "first-check-too-late",
            subject,
            format!(
                "{schedule}, and messages request their first check after {} s: the broker counts earlier \
                 rounds too, and may discard a message without ever checking it (apache/rocketmq#8311)",
                after.as_secs_f64()
            ),
            format!(
                "lower first_check_seconds below {}, or set transactionCheckMax={} at the broker",
                counted.as_secs_f64(),
                rounds(after, schedule.interval) + 1 + u128::from(EARLY_ROUNDS)
            ),
        )
    })
}

/// The broker discards half messages older than its log retention, regardless of the number of checks.
fn judge_retention(subject: &str, settings: &BrokerSettings, longest: Duration) -> Option<Finding> {
    let hours = settings.number("fileReservedTime")?;
    let reserved = times(Duration::from_hours(1), hours);
    (reserved <= longest).then(|| {
        Finding::error(
            "half-messages-expire",
            subject,
            format!(
                "fileReservedTime={hours} h, and a local transaction may take {} s: the broker discards \
                 older half messages without checking them",
                longest.as_secs_f64()
            ),
            format!(
                "set fileReservedTime={} at the broker, or lower longest_local_seconds",
                longest.as_secs() / 3600 + 1
            ),
        )
    })
}

/// A message that the broker cannot find by id is indistinguishable from one that never arrived.
fn judge_index(subject: &str, settings: &BrokerSettings, send_again: Duration) -> Option<Finding> {
    let retention = match retention(settings) {
        Ok(retention) => retention,
        Err(wanted) => {
            return Some(Finding::error(
                "messages-not-indexed",
                subject,
                "the broker cannot find messages by id, so no transaction is ever confirmed and discarded \
                 messages are never sent again",
                format!("set {wanted} at the broker"),
            ));
        }
    };

    (retention.duration() <= send_again).then(|| {
        let found = retention.duration().as_secs() / 3600;
        Finding::error(
            "messages-deleted-early",
            subject,
            format!(
                "{retention}: the broker finds messages for only {found} h, but missing transactional messages \
                 should be sent again for {} h; consign cannot know whether an older message was delivered, \
                 and does not send it again",
                send_again.as_secs() / 3600
            ),
            format!("lower send_again_hours below {found}, or set {} at the broker", retention.covering(send_again)),
        )
    })
}

/// Returns the number of intervals that cover `duration`, rounded up.
fn rounds(duration: Duration, interval: Duration) -> u128 {
    duration.as_millis().div_ceil(interval.as_millis().max(1))
}

fn times(duration: Duration, count: u64) -> Duration {
    duration.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use consign_core::finding::Severity;

    use super::*;

    fn findings(lines: &str, longest: u64, first_check_after: Option<u64>) -> Vec<Finding> {
        let transactions = Transactions {
            longest: Duration::from_secs(longest),
            first_check_after: first_check_after.map(Duration::from_secs),
            send_again: Duration::from_mins(30),
        };
        judge("a", &BrokerSettings::from_lines(lines), &transactions)
    }

    fn problems(lines: &str, longest: u64, first_check_after: Option<u64>) -> Vec<(&'static str, Severity)> {
        let findings = findings(lines, longest, first_check_after);
        let problem = |finding: &Finding| {
            (finding.severity > Severity::Fine).then_some((finding.code, finding.severity))
        };
        findings.iter().filter_map(problem).collect()
    }

    /// RocketMQ's defaults: the last check occurs at 6 s + 14 × 30 s.
    const DEFAULTS: &str = "transactionTimeOut=6000\ntransactionCheckInterval=30000\ntransactionCheckMax=15";

    #[test]
    fn local_transactions_must_end_before_the_last_check() {
        assert_eq!(problems(DEFAULTS, 30, None), []);
        assert_eq!(problems(DEFAULTS, 366, None), []);
        assert_eq!(problems(DEFAULTS, 367, None), [("check-back-tight", Severity::Warning)]);
        assert_eq!(problems(DEFAULTS, 425, None), [("check-back-tight", Severity::Warning)]);
        assert_eq!(problems(DEFAULTS, 426, None), [("check-back-too-short", Severity::Error)]);
        assert_eq!(problems("", 426, None), [("check-back-too-short", Severity::Error)]);
        let finding = &findings(DEFAULTS, 30, None)[0];
        assert!(
            finding.text.contains("age 426 s") && finding.text.contains("unanswered for 396 s"),
            "{}",
            finding.text
        );
    }

    #[test]
    fn no_check_at_all_is_too_short_for_any_transaction() {
        let none = "transactionTimeOut=1000\ntransactionCheckInterval=1000\ntransactionCheckMax=0";

        assert_eq!(problems(none, 1, None), [("check-back-too-short", Severity::Error)]);
    }

    /// A first check at 600 s with 15 rounds of 30 s discards the message unchecked (apache/rocketmq#8311).
    #[test]
    fn a_first_check_later_than_the_rounds_last_is_an_error() {
        assert_eq!(problems(DEFAULTS, 30, Some(359)), []);
        assert_eq!(problems(DEFAULTS, 30, Some(360)), [("first-check-too-late", Severity::Error)]);
        assert_eq!(problems(DEFAULTS, 30, Some(600)), [("first-check-too-late", Severity::Error)]);
    }

    #[test]
    fn half_messages_that_expire_with_the_log_and_refused_ones_are_errors() {
        let long = "transactionCheckMax=1000000\nfileReservedTime=1";
        let refusing = format!("{DEFAULTS}\nrejectTransactionMessage=true\nfileReservedTime=48");

        assert_eq!(problems(long, 3599, None), []);
        assert_eq!(problems(long, 3600, None), [("half-messages-expire", Severity::Error)]);
        assert_eq!(problems(&refusing, 30, None), [("transactions-refused", Severity::Error)]);
    }

    /// A short retention and a missing index both make delivered messages appear lost.
    #[test]
    fn messages_that_cannot_be_found_while_they_would_be_sent_again_are_errors() {
        let keeping = |hours: u64, send_again: u64| {
            let settings = BrokerSettings::from_lines(&format!("fileReservedTime={hours}"));
            let transactions = Transactions {
                longest: Duration::from_secs(30),
                first_check_after: None,
                send_again: Duration::from_hours(send_again),
            };
            judge("a", &settings, &transactions)
                .iter()
                .any(|finding| finding.code == "messages-deleted-early")
        };

        assert!(keeping(36, 36) && keeping(24, 36));
        assert!(!keeping(48, 36));
        for off in ["messageIndexEnable=false", "indexFileWriteEnable=false"] {
            let unindexed = format!("{DEFAULTS}\n{off}");
            assert_eq!(problems(&unindexed, 30, None), [("messages-not-indexed", Severity::Error)], "{off}");
        }
    }

    mod fixes {
        use super::*;
        use crate::rocketmq::topology::advice::apply_fixes;

        #[test]
        fn applying_the_suggested_settings_clears_all_findings() {
            for (lines, longest, first_check, send_again) in [
                (DEFAULTS, 426, None, 1),
                (DEFAULTS, 367, Some(600), 1),
                ("transactionCheckInterval=1000\ntransactionCheckMax=0\nfileReservedTime=1", 7200, None, 100),
                (
                    "rejectTransactionMessage=true\nmessageIndexEnable=false\nindexFileWriteEnable=false",
                    30,
                    None,
                    49,
                ),
                (
                    "indexFileReadEnable=false\nindexRocksDBEnable=true\nmaxRocksDBIndexQueryDays=1\nfileReservedTime=72",
                    30,
                    None,
                    48,
                ),
            ] {
                let transactions = Transactions {
                    longest: Duration::from_secs(longest),
                    first_check_after: first_check.map(Duration::from_secs),
                    send_again: Duration::from_hours(send_again),
                };
                apply_fixes(lines, |settings| judge("a", settings, &transactions));
            }
        }
    }
}
