//! `[transaction]`: the RocketMQ transactional messages that this process resolves, and their retention.
//!
//! A service sends a *half message*, which the broker hides, runs its *local transaction*, which stores a record,
//! and then commits the message. If that commit is lost, the broker sends a *status check*, which this process
//! answers from the record. The broker may send checks until the *horizon*, so records must be kept longer. A
//! record is *unconfirmed* until its message is found in the topic, and a missing message is resent.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_broker::rocketmq::TopicKind;
use consign_core::finding::Finding;
use consign_core::route::DestinationName;
use consign_core::transaction::message::StoreName;
use consign_core::transaction::{InvalidSpans, Spans};

use crate::broker::DestinationConfig;
use crate::broker::rocketmq::classic::NEEDS_PROXY;
use crate::broker::rocketmq::kind_word;
use crate::checker::Checker;
use crate::raw::RawTransaction;

/// The longest delay before the first status check that a proxy accepts (`recoverOrphanedTransaction`), in
/// seconds.
const FIRST_CHECK_MAX: u64 = 3600;
const LOCAL_SECONDS_MAX: u64 = 86_400;
/// Two years.
const HOURS_MAX: u64 = 24 * 732;

/// Settings for the service that answers the broker's transaction status checks and resends discarded
/// messages.
#[derive(Clone, Debug)]
pub struct TransactionConfig {
    /// The RocketMQ destination.
    pub destination: DestinationName,
    /// The topics whose status checks this process answers.
    pub topics: Vec<String>,
    /// The name of the database that records the transactions. Every half message carries it.
    pub store: StoreName,
    /// The maximum duration of a transaction and the retention of its record.
    pub spans: Spans,
    /// The delay before the broker's first status check. `None` uses the broker's default.
    pub first_check: Option<Duration>,
    /// The interval between scans for unconfirmed transactions.
    pub repair_every: Duration,
    /// A missing message is resent only within this time after its local transaction.
    pub send_again: Duration,
}

pub fn read_transaction(
    checker: &mut Checker<'_>,
    raw: Option<RawTransaction>,
    destinations: &BTreeMap<DestinationName, DestinationConfig>,
    names: &[&str],
) -> Option<TransactionConfig> {
    let raw = raw?;
    let spans = read_spans(checker, &raw);
    let first_check = first_check(checker, raw.first_check_seconds, raw.longest_local_seconds);
    let repair_every = checker.seconds("transaction.repair_seconds", raw.repair_seconds, 1..=86_400);

    let send_again_hours: u64 =
        checker.within("transaction.send_again_hours", raw.send_again_hours, 0..=HOURS_MAX);
    let send_again = Duration::from_hours(send_again_hours);
    if !send_again.is_zero() && repair_every >= send_again {
        let text = format!(
            "{} s is not shorter than send_again_hours ({send_again_hours}), so a missing message could be \
             detected too late to resend it: lower repair_seconds, or set send_again_hours = 0 to disable \
             resending",
            raw.repair_seconds
        );
        checker.reject("transaction.repair_seconds", text);
    }
    if let Some(keep) = spans.map(Spans::keep_unconfirmed).filter(|keep| send_again > *keep) {
        let text = format!(
            "{send_again_hours} exceeds keep_unconfirmed_hours ({}), and a message cannot be resent after \
             its record is purged: lower send_again_hours or raise keep_unconfirmed_hours",
            keep.as_secs() / 3600
        );
        checker.reject("transaction.send_again_hours", text);
    }

    let store = checker.required("transaction.store", raw.store, "store = \"orders-db\"");
    let store = store.and_then(|name| checker.valid("transaction.store", StoreName::new(name)));
    let destination =
        checker.required("transaction.destination", raw.destination, "destination = \"NAME\"")?;
    let fix = format!("add [destination.{destination}]");
    checker.known("transaction.destination", &destination, names, &fix);
    let destination = DestinationName::new(destination);
    check_topics(checker, &destination, destinations.get(&destination)?, &raw.topics);

    Some(TransactionConfig {
        destination,
        topics: raw.topics,
        store: store?,
        spans: spans?,
        first_check,
        repair_every,
        send_again,
    })
}

impl TransactionConfig {
    /// Returns how long after a local transaction a duplicate of its message can arrive. In the worst case,
    /// the message is resent at the last moment, its commit is lost, and the broker checks it for the whole
    /// horizon.
    pub fn publishing(&self) -> Duration {
        self.send_again.saturating_add(self.spans.horizon())
    }
}

/// Validates the durations that depend on each other: a local transaction ends before the horizon, and its record
/// is kept beyond it.
fn read_spans(checker: &mut Checker<'_>, raw: &RawTransaction) -> Option<Spans> {
    let mut hours = |key: &str, hours: u64| {
        let hours: u64 = checker.within(&format!("transaction.{key}"), hours, 1..=HOURS_MAX);
        Duration::from_hours(hours)
    };
    let horizon = hours("horizon_hours", raw.horizon_hours);
    let keep = hours("keep_hours", raw.keep_hours);
    let keep_unconfirmed = hours("keep_unconfirmed_hours", raw.keep_unconfirmed_hours);
    let local_key = "transaction.longest_local_seconds";
    let longest = checker.seconds(local_key, raw.longest_local_seconds, 1..=LOCAL_SECONDS_MAX);

    match Spans::new(longest, horizon, keep, keep_unconfirmed) {
        Ok(spans) => Some(spans),
        Err(InvalidSpans::LongestReachesHorizon { .. }) => {
            checker.reject(
                local_key,
                format!(
                    "{} s is not shorter than horizon_hours ({}), and a transaction must end before the \
                     broker stops checking its status: lower longest_local_seconds or raise horizon_hours",
                    raw.longest_local_seconds, raw.horizon_hours
                ),
            );
            None
        }
        Err(InvalidSpans::ForgetsTooEarly { field, span, .. }) => {
            let key = if field == "keep" { "keep_hours" } else { "keep_unconfirmed_hours" };
            checker.reject(
                &format!("transaction.{key}"),
                format!(
                    "{} is less than horizon_hours + 1 ({}), so the broker could check a transaction whose \
                     record was purged: raise this value or lower horizon_hours",
                    span.as_secs() / 3600,
                    raw.horizon_hours + 1
                ),
            );
            None
        }
    }
}

fn first_check(checker: &mut Checker<'_>, seconds: Option<u64>, longest_local: u64) -> Option<Duration> {
    let key = "transaction.first_check_seconds";
    let seconds = seconds?;
    if seconds < longest_local {
        checker.reject(
            key,
            format!(
                "{seconds} is less than longest_local_seconds ({longest_local}), so the broker would check \
                 running transactions and then reject their commits: raise first_check_seconds or remove it"
            ),
        );
    }
    Some(checker.seconds(key, seconds, 1..=FIRST_CHECK_MAX))
}

fn check_topics(
    checker: &mut Checker<'_>,
    name: &DestinationName,
    destination: &DestinationConfig,
    topics: &[String],
) {
    let DestinationConfig::RocketMq(cluster) = destination else {
        checker.reject(
            "transaction.destination",
            format!("\"{name}\" is not of type rocketmq: only RocketMQ has transactional messages"),
        );
        return;
    };

    if cluster.is_classic() {
        checker.reject("transaction.destination", format!("transaction messages need {NEEDS_PROXY}"));
    }
    if cluster.name_servers.is_empty() {
        checker.add_finding(Finding::error(
            "transactions-unwatched",
            "transaction.destination",
            format!(
                "destination \"{name}\" has no name_servers, so committed messages that the broker discards \
                 cannot be detected and are lost"
            ),
            format!("set name_servers in [destination.{name}] to the cluster's name servers (host:9876)"),
        ));
    }

    if topics.is_empty() {
        checker.reject(
            "transaction.topics",
            "no topic is listed: add the transaction topics whose status checks this process should answer",
        );
    }
    let known: Vec<&str> = cluster.topics.iter().map(|topic| topic.name.as_str()).collect();
    for (index, topic) in topics.iter().enumerate() {
        let key = format!("transaction.topics[{index}]");
        let fix = format!("add it to the topics of [destination.{name}] with type = \"transaction\"");
        if !checker.known(&key, topic, &known, &fix) {
            continue;
        }
        match cluster.topic(topic).map(|declared| &declared.kind) {
            None | Some(TopicKind::Transaction) => {}
            Some(TopicKind::Mixed) => checker.reject(
                &key,
                format!(
                    "topic {topic:?} has type mixed, for which proxies send no transaction status checks: \
                     use a topic of type transaction"
                ),
            ),
            Some(kind) => checker.reject(
                &key,
                format!(
                    "topic {topic:?} has type {} and does not accept transactional messages: use a topic of \
                     type transaction",
                    kind_word(kind)
                ),
            ),
        }
    }

    let names: Vec<&str> = topics.iter().map(String::as_str).collect();
    checker.unique(&names, |index| format!("transaction.topics[{index}]"));
}
