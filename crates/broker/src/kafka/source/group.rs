//! The client's callbacks, which run on the member's thread while it polls: rebalances, commits and the log.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use consign_core::delivery::Position;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, RebalanceProtocol};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::types::RDKafkaRespErr;
use rdkafka::{ClientContext, Offset, TopicPartitionList};

use super::Shared;
use crate::kafka::connection::ClientLog;

/// How long a revocation waits for the transactions in progress. The new owner skips a later one as a duplicate.
const REVOKE_WAIT: Duration = Duration::from_secs(2);
const COMMITTED_WAIT: Duration = Duration::from_secs(15);
/// Starts the metadata of a commit. The id of the topic follows.
const TOPIC_ID_PREFIX: &str = "consign-topic-id=";
/// The id that a broker before Kafka 2.8 gives to every topic.
const NO_TOPIC_ID: &str = "AAAAAAAAAAAAAAAAAAAAAA";

/// What is known about one client.
#[derive(Debug, Default)]
pub(super) struct Session {
    /// The id of the topic that the positions refer to.
    pub topic_id: Option<String>,
    /// The id of a new topic that has replaced it.
    pub new_topic_id: Option<String>,
    /// The client reads no more, and is replaced when its records are finished.
    pub rejoin: bool,
    /// Whether the partitions are paused. `None` after an assignment, because librdkafka remembers earlier pauses.
    pub paused: Option<bool>,
    /// librdkafka has stopped a partition. Its error names none, so all of them must be compared with the log.
    pub out_of_range: bool,
    /// Number of those errors, less the number of partitions that were found outside the log.
    pub unexplained: i32,
    /// The partitions whose position is outside the log, each with the log's first offset.
    pub lost: BTreeMap<i32, i64>,
}

#[derive(Debug)]
pub(super) struct Group {
    pub shared: Arc<Shared>,
    session: Mutex<Session>,
    log: ClientLog,
}

impl Group {
    pub(super) fn new(shared: Arc<Shared>, topic_id: Option<String>) -> Self {
        Self {
            shared,
            session: Mutex::new(Session { topic_id, ..Session::default() }),
            log: ClientLog::default(),
        }
    }

    pub(super) fn session(&self) -> MutexGuard<'_, Session> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a commit without waiting. librdkafka waits for the answer before it gives up a partition or closes.
    pub(super) fn commit(&self, client: &BaseConsumer<Self>, positions: &[Position]) {
        let session = self.session();
        if positions.is_empty() || session.new_topic_id.is_some() {
            return;
        }
        let mut list = TopicPartitionList::new();
        let listed = positions.iter().try_for_each(|position| {
            let mut entry = list.add_partition(&self.shared.options.topic, position.partition);
            if let Some(id) = &session.topic_id {
                entry.set_metadata(format!("{TOPIC_ID_PREFIX}{id}"));
            }
            entry.set_offset(Offset::Offset(position.offset))
        });
        drop(session);
        self.commit_callback(listed.and_then(|()| client.commit(&list, CommitMode::Async)), &list);
    }

    /// Starts each partition at its committed offset, or else at its beginning.
    fn assign(&self, client: &BaseConsumer<Self>, partitions: &TopicPartitionList) -> KafkaResult<()> {
        let starts = client.committed_offsets(partitions.clone(), COMMITTED_WAIT)?;
        starts
            .elements()
            .iter()
            .try_for_each(rdkafka::topic_partition_list::TopicPartitionListElem::error)?;
        let mut session = self.session();
        session.paused = None;
        for mut entry in starts.elements() {
            let of_other_topic = (entry.metadata().strip_prefix(TOPIC_ID_PREFIX))
                .is_some_and(|id| session.topic_id.get_or_insert_with(|| id.to_owned()) != id);
            let start = match entry.offset() {
                Offset::Offset(_) if of_other_topic => Some(0),
                Offset::Offset(offset) => Some(offset),
                _ => None,
            };
            entry.set_offset(start.map_or(Offset::Beginning, Offset::Offset))?;
            self.shared.state().offsets.assign(entry.partition(), start);
        }
        client.incremental_assign(&starts)
    }

    fn revoke(&self, client: &BaseConsumer<Self>, partitions: &[i32]) {
        // Another member may already own a lost partition, and the broker would still accept a commit for it.
        let owned = !client.assignment_lost();
        let mut session = self.session();
        // The stopped partition may be among these, and could then not be identified.
        session.rejoin |= session.out_of_range;
        session.lost.retain(|partition, _| !partitions.contains(partition));
        drop(session);
        for partition in partitions {
            self.shared.state().offsets.revoke(*partition);
        }
        self.shared.wait_while(REVOKE_WAIT, |state| owned && state.offsets.is_revoking());
        let release = |partition: &i32| self.shared.state().offsets.release(*partition);
        let last: Vec<Position> = partitions.iter().filter_map(release).collect();
        if owned {
            self.commit(client, &last);
        }
    }

    /// Notices that the topic was deleted and created again. librdkafka would go on at its old positions, and would skip
    /// the new topic's first records if the new log is already longer.
    fn observe_topic_id(&self, id: &str) {
        let mut session = self.session();
        if id == NO_TOPIC_ID || session.topic_id.get_or_insert_with(|| id.to_owned()) == id {
            return;
        }
        session.rejoin = true;
        if session.new_topic_id.replace(id.to_owned()).is_some() {
            return;
        }
        let positions = self.shared.state().offsets.positions();
        let known =
            positions.iter().filter_map(|(partition, offset)| Some(format!("{partition}:{}", (*offset)?)));
        tracing::error!(
            topic = self.shared.options.topic,
            group = self.shared.options.group,
            positions = known.collect::<Vec<_>>().join(" "),
            "the topic was deleted and created again, so any unread records of the old topic are lost; the consumer \
             continues at the beginning of the new topic. Use `consign replay` to publish lost events again"
        );
        self.shared.lost_ranges.fetch_add(1, Ordering::Relaxed);
    }
}

impl ClientContext for Group {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        // This line is the only place where rdkafka shows a topic's id. It precedes the records of that topic.
        match message.split_once(" changed id from ").and_then(|(_, ids)| ids.split_once(" to ")) {
            Some((_, id)) => self.observe_topic_id(id),
            None if matches!(level, RDKafkaLogLevel::Debug) => {}
            None => self.log.log(level, facility, message),
        }
    }

    fn error(&self, error: KafkaError, reason: &str) {
        self.log.error(error, reason);
    }
}

impl ConsumerContext for Group {
    fn rebalance(&self, client: &BaseConsumer<Self>, event: RDKafkaRespErr, list: &mut TopicPartitionList) {
        let (topic, group) = (&self.shared.options.topic, &self.shared.options.group);
        let partitions: Vec<i32> = list.elements().into_iter().map(|entry| entry.partition()).collect();
        let assigned = event == RDKafkaRespErr::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS;
        if !partitions.is_empty() {
            tracing::info!(
                topic,
                group,
                ?partitions,
                "partitions {}",
                if assigned { "assigned" } else { "revoked" }
            );
        }
        let result = if !assigned {
            self.revoke(client, &partitions);
            match client.rebalance_protocol() {
                RebalanceProtocol::Cooperative => client.incremental_unassign(list),
                RebalanceProtocol::None | RebalanceProtocol::Eager => client.unassign(),
            }
        } else if partitions.is_empty() {
            client.incremental_assign(list)
        } else {
            // librdkafka needs an answer even after a failure.
            self.assign(client, list).inspect_err(|_| drop(client.incremental_assign(list)))
        };
        if let Err(error) = result {
            tracing::warn!(topic, group, %error, "cannot complete a rebalance; the consumer joins its group again");
            self.session().rejoin = true;
        }
    }

    fn commit_callback(&self, result: KafkaResult<()>, offsets: &TopicPartitionList) {
        let each = || offsets.elements().into_iter().try_for_each(|entry| entry.error());
        if let Err(error) = result.and_then(|()| each()) {
            self.shared.state().offsets.commit_failed();
            let reason = format!(
                "cannot commit offsets of group {}, and will retry: {error}",
                self.shared.options.group
            );
            self.log.error(error, &reason);
        }
    }
}
