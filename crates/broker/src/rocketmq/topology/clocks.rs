//! The part of the topology check that detects producers of transactional messages whose clock is behind.
//!
//! A *half message* is a transactional message that is not committed yet. The broker measures its age from the
//! producer's timestamp (`ProducerProcessor` and `EndTransactionProcessor` in apache/rocketmq), so a slow clock
//! makes it look older. Once it looks older than `first_check_after`, the broker rejects the commit. The message is
//! then delayed until the broker's *check*, in which it asks a producer for the result.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::finding::Finding;
use consign_rocketmq::TopicKind;
use consign_rocketmq::admin::{Admin, AdminError, Broker, StoredMessage};

use super::{Topology, Transactions};

/// The system topic that stores half messages. It has one queue.
const HALF_TOPIC: &str = "RMQ_SYS_TRANS_HALF_TOPIC";
/// An administrative consumer group that every broker has.
const READER: &str = "TOOLS_CONSUMER";
/// The number of recent half messages to sample.
const SAMPLE_SIZE: u32 = 32;
/// The normal maximum time from producer to the broker's disk.
const TRANSIT_MAX: Duration = Duration::from_secs(1);

/// Samples recent half messages and reports producers whose clock makes their commits appear late. The broker
/// rejects a late commit only if the message specifies its own first-check time.
pub(super) async fn check(
    topology: &Topology,
    admin: &Admin,
    broker: &Broker,
) -> Result<Vec<Finding>, AdminError> {
    let Some(Transactions { longest, first_check_after: Some(first_check), .. }) = topology.transactions
    else {
        return Ok(Vec::new());
    };

    let end = admin.end_offset(&broker.address, HALF_TOPIC, 0).await?;
    let from = end.saturating_sub(SAMPLE_SIZE.into());
    let pulled = admin.pull(&broker.address, READER, HALF_TOPIC, 0, from, SAMPLE_SIZE).await?;
    let ours = |message: &&StoredMessage| {
        let topics = topology.topics.iter().filter(|topic| topic.kind == TopicKind::Transaction);
        topics.into_iter().any(|topic| message.real_topic() == Some(&topic.name))
    };

    // For each producer's host, how old its newest message appeared when the broker stored it.
    let mut behind = BTreeMap::new();
    for message in pulled.messages.iter().filter(ours).filter(|message| is_first_copy(message)) {
        let from = message.property("__BORNHOST").unwrap_or("unknown");
        let producer = from.rsplit_once(':').map_or(from, |(host, _port)| host);
        // A fast clock only delays the first check and causes no rejections.
        behind.insert(producer, message.stored_at.duration_since(message.born_at).unwrap_or_default());
    }

    let late =
        behind.into_iter().filter(|(_, behind)| *behind > TRANSIT_MAX && *behind + longest > first_check);
    Ok(late.map(|(producer, behind)| finding(&broker.name, producer, behind, first_check)).collect())
}

/// The broker appends a half message again each time it performs or postpones a check.
fn is_first_copy(message: &StoredMessage) -> bool {
    message.checks() == 0 && message.property("TRAN_PREPARED_QUEUE_OFFSET").is_none()
}

fn finding(broker: &str, producer: &str, behind: Duration, first_check: Duration) -> Finding {
    Finding::warning(
        "producer-clock",
        format!("producer {producer} at broker {broker:?}"),
        format!(
            "its half messages were already {} s old on arrival, and request their first check after {} s: \
             the broker rejects commits that appear later than that, which delays the message until a \
             transaction check",
            behind.as_secs(),
            first_check.as_secs()
        ),
        "correct that machine's clock (NTP), or raise first_check_seconds and the check_after of its \
         producers",
    )
}
