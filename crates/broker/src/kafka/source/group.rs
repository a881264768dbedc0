//! librdkafka's callbacks for a Kafka source: rebalances, commits, statistics, errors and the log. They run on the
//! thread of the group *member* (`member.rs`) while it polls its *client*, a librdkafka consumer.
//!
//! The callbacks record what they learn in a `GroupSession`, on which the member's loop acts. Most problems are
//! solved by setting `rejoin`: the loop then replaces the client with a new one, which starts at the
//! committed offsets.
//!
//! Kafka gives a topic a new id when it is deleted and created again. Each commit carries that id as
//! metadata, so that an offset of the old topic is never applied to the new one.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consign_core::delivery::Position;
use rdkafka::client::OAuthToken;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, RebalanceProtocol};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::types::RDKafkaRespErr;
use rdkafka::{ClientContext, Offset, Statistics, TopicPartitionList};

use super::fetch_size::FetchSample;
use super::{SharedKafkaSource, SourceOptions};
use crate::kafka::connection::{ClientLog, read_token};

/// How long a revocation waits for the transactions in progress. The new owner skips a later one as a duplicate.
const REVOKE_WAIT: Duration = Duration::from_secs(2);
/// Timeout for reading the committed offsets of newly assigned partitions.
const COMMITTED_WAIT: Duration = Duration::from_secs(15);
/// Timeout for reading the oldest offsets of the partitions that have no committed offset.
const FIRST_OFFSETS_WAIT: Duration = Duration::from_secs(3);
/// A join may have to wait until the session of a crashed member has timed out, and for this much longer.
const JOIN_MARGIN: Duration = Duration::from_secs(5);
/// A client that cannot read for this long is reported, whatever the session timeout.
const BLOCKED_MAX: Duration = Duration::from_secs(50);
/// Starts the metadata of a commit. The id of the topic follows.
const TOPIC_ID_PREFIX: &str = "consign-topic-id=";
/// The id that a broker before Kafka 2.8 gives to every topic.
const NO_TOPIC_ID: &str = "AAAAAAAAAAAAAAAAAAAAAA";

/// The state of one client, from joining the group until leaving it.
#[derive(Debug, Default)]
pub(super) struct GroupSession {
    /// The id of the topic that the positions refer to.
    pub topic_id: Option<String>,
    /// The id of a new topic that has replaced it.
    pub new_topic_id: Option<String>,
    /// The client reads no more, and is replaced when its records are finished.
    pub rejoin: bool,
    /// When the group first gave this client an assignment, which may have been empty.
    pub joined_at: Option<Instant>,
    /// Since when the client's statistics have shown that it cannot read.
    pub blocked_since: Option<Instant>,
    /// Whether the partitions are paused. `None` after an assignment, because librdkafka remembers earlier pauses.
    pub paused: Option<bool>,
    /// librdkafka has stopped a partition whose read position no longer exists. The error does not name the
    /// partition, so `GroupClient::find_lost_records` must check all of them.
    pub out_of_range: bool,
    /// The number of out-of-range errors, minus the number of partitions that were added to `lost`. If it stays
    /// positive, a position was invalid but is in range again, so the partition was truncated and rewritten.
    pub unexplained_errors: i32,
    /// The partitions whose read position is outside their stored offsets, each with its oldest stored offset.
    pub lost: BTreeMap<i32, i64>,
    /// The last statistics.
    sample: FetchSample,
}

/// The context of one client, which receives librdkafka's callbacks.
#[derive(Debug)]
pub(super) struct GroupContext {
    pub shared: Arc<SharedKafkaSource>,
    session: Mutex<GroupSession>,
    log: ClientLog,
    /// Identifies the credentials with which the client was created, to notice when they are renewed.
    credentials_hash: u64,
}

impl GroupContext {
    pub(super) fn new(shared: Arc<SharedKafkaSource>, topic_id: Option<String>) -> Self {
        Self {
            credentials_hash: shared.options.connect.credentials_hash(),
            shared,
            session: Mutex::new(GroupSession { topic_id, ..GroupSession::default() }),
            log: ClientLog::default(),
        }
    }

    pub(super) fn session(&self) -> MutexGuard<'_, GroupSession> {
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
        let mut starts = client.committed_offsets(partitions.clone(), COMMITTED_WAIT)?;
        starts
            .elements()
            .iter()
            .try_for_each(rdkafka::topic_partition_list::TopicPartitionListElem::error)?;
        self.session().paused = None;

        let mut uncommitted = TopicPartitionList::new();
        for mut entry in starts.elements() {
            // Ignore an offset that was committed for another topic id: the topic was created again, or the offsets
            // were mirrored from another cluster. If this client knows no id yet, it adopts that of the commit.
            let of_other_topic = (entry.metadata().strip_prefix(TOPIC_ID_PREFIX))
                .is_some_and(|id| self.session().topic_id.get_or_insert_with(|| id.to_owned()) != id);
            let start = match entry.offset() {
                Offset::Offset(offset) if !of_other_topic => Some(offset),
                _ => None,
            };

            if start.is_none() {
                entry.set_offset(Offset::Beginning)?;
                uncommitted.add_partition_offset(entry.topic(), entry.partition(), Offset::Beginning)?;
            }
            self.shared.state().offsets.assign(entry.partition(), start);
        }

        // Make the oldest offsets part of the next commit. Without a committed offset, the consumer could not
        // notice that retention has deleted unread records.
        for first in first_offsets(client, uncommitted) {
            starts.set_partition_offset(
                &self.shared.options.topic,
                first.partition,
                Offset::Offset(first.offset),
            )?;
            self.shared.state().offsets.advance(first);
        }
        client.incremental_assign(&starts)
    }

    /// Reports that the source cannot read, and has the client replaced. librdkafka reports most errors only once,
    /// so only a new client can show whether the cause is gone.
    fn fail(&self, reason: &str) {
        let SourceOptions { topic, group, .. } = &self.shared.options;
        if !std::mem::replace(&mut self.session().rejoin, true) {
            tracing::error!(topic, group, reason, "the consumer cannot read, and will join its group again");
            self.shared.failure.set(Some(reason.to_owned()));
        }
    }

    /// Stops handing out the partitions' records, waits briefly for the deliveries in progress, and commits
    /// the final offsets if this member still owns the partitions.
    fn revoke(&self, client: &BaseConsumer<Self>, partitions: &[i32]) {
        // Another member may already own a lost partition, and the broker would still accept a commit for it.
        let owned = !client.assignment_lost();
        let mut session = self.session();
        // An out-of-range error that is still unexplained may concern one of these partitions, which can then
        // no longer be checked. A new client finds the partition again.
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

    /// Has the client replaced if its fetches should have another size.
    fn adapt_fetch_size(&self, sample: FetchSample) {
        let mut session = self.session();
        let before = std::mem::replace(&mut session.sample, sample);
        // A pause discards fetched records, which distorts the counters.
        if session.rejoin || session.paused != Some(false) {
            return;
        }
        drop(session);
        let mut state = self.shared.state();
        let changed = state.fetch_size.adapt(&before, &sample);
        let fetch_bytes = state.fetch_size.bytes();
        drop(state);
        if changed {
            let SourceOptions { topic, group, .. } = &self.shared.options;
            tracing::info!(
                topic,
                group,
                fetch_bytes,
                "the consumer joins its group again with another fetch size"
            );
            self.session().rejoin = true;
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

/// Returns the oldest offset of each partition, or nothing if a partition has no leader.
fn first_offsets(client: &BaseConsumer<GroupContext>, partitions: TopicPartitionList) -> Vec<Position> {
    if partitions.count() == 0 {
        return Vec::new();
    }
    // `Offset::Beginning` is -2, which as the timestamp of a ListOffsets request asks for the oldest offset.
    let found = client.offsets_for_times(partitions, FIRST_OFFSETS_WAIT).unwrap_or_default();
    let positions = found.elements().into_iter().filter_map(|entry| match (entry.error(), entry.offset()) {
        (Ok(()), Offset::Offset(offset)) => Some(Position::new(entry.partition(), offset)),
        _ => None,
    });
    positions.collect()
}

/// Returns what keeps the client from reading. librdkafka retries a lost connection or an unanswered join forever,
/// and reports no error when it succeeds, so only its statistics tell whether such a problem lasts.
fn blocking_reason(statistics: &Statistics, topic: &str, session: &GroupSession) -> Option<String> {
    let group = statistics.cgrp.as_ref()?;
    if group.state != "up" {
        return Some("cannot reach its group's coordinator".into());
    }
    if group.join_state != "steady" {
        return Some(format!("cannot join its group (state {})", group.join_state));
    }
    // A client that fetches nothing lets its connections close.
    let partitions =
        statistics.topics.get(topic).filter(|_| session.paused == Some(false))?.partitions.values();
    let is_connected =
        |id| statistics.brokers.values().any(|broker| broker.nodeid == id && broker.state == "UP");
    let mut assigned = partitions.filter(|it| it.desired && !session.lost.contains_key(&it.partition));
    let unreachable = assigned.find(|partition| !is_connected(partition.broker))?;
    Some(format!("cannot reach the leader of partition {}", unreachable.partition))
}

/// Returns whether the same client recovers from this error, as it does from restarts and rebalances.
fn is_transient(code: Code) -> bool {
    matches!(
        code,
        Code::AllBrokersDown
            | Code::BrokerTransportFailure
            | Code::NetworkException
            | Code::Resolve
            | Code::BrokerDestroy
            | Code::DestroyBroker
            | Code::OperationTimedOut
            | Code::RequestTimedOut
            | Code::TimedOutQueue
            | Code::BrokerNotAvailable
            | Code::LeaderNotAvailable
            | Code::NotLeaderForPartition
            | Code::WaitingForCoordinator
            | Code::CoordinatorLoadInProgress
            | Code::CoordinatorNotAvailable
            | Code::NotCoordinator
            | Code::RebalanceInProgress
            | Code::IllegalGeneration
            | Code::UnknownMemberId
            | Code::AssignmentLost
            | Code::PollExceeded
            | Code::NoOffset
            | Code::UnknownTopic
            | Code::UnknownTopicId
            | Code::UnknownPartition
            | Code::UnknownTopicOrPartition
            | Code::AutoOffsetReset
            | Code::LogTruncation
    )
}

impl ClientContext for GroupContext {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, file: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
        read_token(file)
    }

    /// Adapts the fetch size, and reports the source as failing once the client has been unable to read for too long.
    fn stats(&self, statistics: Statistics) {
        self.adapt_fetch_size(FetchSample::of(&statistics));
        let mut session = self.session();
        let Some(obstacle) = blocking_reason(&statistics, &self.shared.options.topic, &session) else {
            session.blocked_since = None;
            return;
        };
        let blocked_for = session.blocked_since.get_or_insert_with(Instant::now).elapsed();
        if blocked_for >= BLOCKED_MAX.min(self.shared.options.session_timeout + JOIN_MARGIN) {
            let reason = match self.log.last_error() {
                Some(error) => format!("{obstacle}; the client's last error was: {error}"),
                None => obstacle,
            };
            self.log.warn(&format!("the consumer of group {} {reason}", self.shared.options.group));
            self.shared.failure.set(Some(format!("it {reason}")));
        }
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        // This line is the only place where rdkafka shows a topic's id. It precedes the records of that topic.
        match message.split_once(" changed id from ").and_then(|(_, ids)| ids.split_once(" to ")) {
            Some((_, id)) => self.observe_topic_id(id),
            None if matches!(level, RDKafkaLogLevel::Debug) => {}
            None => self.log.log(level, facility, message),
        }
    }

    fn error(&self, error: KafkaError, reason: &str) {
        if !error.rdkafka_error_code().is_some_and(is_transient) {
            return self.fail(reason);
        }
        // An expired certificate looks like any other failed connection.
        if self.shared.options.connect.credentials_hash() != self.credentials_hash {
            self.session().rejoin = true;
        }
        self.log.error(error, reason);
    }
}

impl ConsumerContext for GroupContext {
    fn rebalance(&self, client: &BaseConsumer<Self>, event: RDKafkaRespErr, list: &mut TopicPartitionList) {
        let topic = &self.shared.options.topic;
        let group = &self.shared.options.group;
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

        if assigned {
            self.session().joined_at.get_or_insert_with(Instant::now);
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
            self.fail(&format!("cannot complete a rebalance: {error}"));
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
            self.error(error, &reason);
        }
    }
}
