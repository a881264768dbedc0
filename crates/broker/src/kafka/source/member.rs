//! The thread of a Kafka source. It polls the *client*, a librdkafka consumer, and queues the records for consign's
//! consumer. It keeps polling while the handlers are slow, or Kafka would remove this member from its group.
//!
//! `GroupClient::run` uses one client after another. With each, `consume` polls for records, commits the finished
//! offsets and checks for lost records, until the source closes or the session's `rejoin` flag asks for a new
//! client.
//!
//! The [`GroupSession`] is the state that this thread shares with the client's callbacks. A record is *finished*
//! once it is acknowledged or filtered out. Records are *lost* if Kafka deleted them before they were read.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use consign_core::delivery::Position;
use consign_core::offsets::Intake;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError as ClientError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::BorrowedMessage;
use rdkafka::{Message as _, Offset, TopicPartitionList};

use super::group::{GroupContext, GroupSession};
use super::{OnLostRecords, SharedKafkaSource, SourceOptions, SourceStage, record};
use crate::kafka::KafkaError;

/// The longest wait in one poll, and so the longest delay before a resume or a close.
const POLL_WAIT: Duration = Duration::from_millis(50);
const COMMIT_INTERVAL: Duration = Duration::from_millis(250);
const WATERMARKS_WAIT: Duration = Duration::from_secs(5);
const REJOIN_DELAY: Duration = Duration::from_secs(1);
/// The delay doubles up to this while one client after another fails, because each join rebalances the group.
const REJOIN_DELAY_MAX: Duration = Duration::from_secs(16);
/// A failure is over when a new client has been in the group for this long without an error.
const RECOVERED_AFTER: Duration = Duration::from_secs(5);
/// The lower limit of the poll interval, which leaves time for a revocation.
const POLL_INTERVAL_MIN: Duration = Duration::from_secs(6);

/// One client, from joining the group until leaving it.
pub(super) struct GroupClient {
    client: BaseConsumer<GroupContext>,
    shared: Arc<SharedKafkaSource>,
}

impl GroupClient {
    /// Creates a client. `topic_id` is the topic's id as the previous client knew it.
    pub(super) fn new(shared: &Arc<SharedKafkaSource>, topic_id: Option<String>) -> Result<Self, KafkaError> {
        let SourceOptions { connect, group, session_timeout, .. } = &shared.options;
        let fetch_bytes = shared.state().fetch_size.bytes();
        // Adapting the fetch size takes two samples of the statistics, so ask for them more often (in
        // milliseconds).
        let statistics_interval = if shared.state().fetch_size.adapts() { "500" } else { "2000" };
        let millis = |span: Duration| span.as_millis().to_string();

        let client = connect
            .client_config("consign-consumer")
            .set("group.id", group)
            .set("partition.assignment.strategy", "cooperative-sticky")
            .set("session.timeout.ms", millis(*session_timeout))
            // Members learn of a rebalance from their next heartbeat.
            .set("heartbeat.interval.ms", millis((*session_timeout / 10).min(Duration::from_secs(1))))
            .set("max.poll.interval.ms", millis(POLL_INTERVAL_MIN.max(*session_timeout)))
            .set("enable.auto.commit", "false")
            .set("enable.auto.offset.store", "false")
            .set("isolation.level", "read_committed")
            // librdkafka goes on with the next batch after a wrong checksum, so the error ends this client.
            .set("check.crcs", "true")
            // Every other value skips records silently.
            .set("auto.offset.reset", "error")
            // A small queue needs a short backoff, or it runs empty before the next fetch.
            .set("queued.min.messages", "5000")
            .set("queued.max.messages.kbytes", "4096")
            .set("fetch.max.bytes", fetch_bytes.to_string())
            .set("max.partition.fetch.bytes", fetch_bytes.to_string())
            // librdkafka requires this limit on requests to be no larger than `fetch.max.bytes`.
            .set("message.max.bytes", fetch_bytes.to_string())
            .set("fetch.queue.backoff.ms", "10")
            .set("fetch.wait.max.ms", "100")
            // Finds a new topic and new partitions. The maximum age is set too, because its default follows this
            // interval.
            .set("topic.metadata.refresh.interval.ms", "5000")
            .set("metadata.max.age.ms", "900000")
            .set("statistics.interval.ms", statistics_interval)
            // For the topic's id: see `GroupContext::log`.
            .set("debug", "metadata")
            .set_log_level(RDKafkaLogLevel::Debug)
            .create_with_context(GroupContext::new(Arc::clone(shared), topic_id))
            .map_err(|error| KafkaError::failed("create the consumer", &error))?;
        Ok(Self { client, shared: Arc::clone(shared) })
    }

    /// Consumes until the source is closed, with a new client whenever one cannot go on.
    pub(super) fn run(self) {
        let shared = Arc::clone(&self.shared);
        let mut topic_id = None;
        let mut next = Ok(self);
        let mut delay = REJOIN_DELAY;

        loop {
            let fetch_bytes = shared.state().fetch_size.bytes();
            let result = next.and_then(|member| {
                let result = member.consume().map_err(|error| KafkaError::failed("consume", &error));
                if member.is_established() {
                    delay = REJOIN_DELAY;
                }
                topic_id = member.leave();
                result
            });

            let is_resized = result.is_ok() && shared.state().fetch_size.bytes() != fetch_bytes;
            if let Err(error) = result {
                tracing::error!(group = shared.options.group, %error, "the consumer joins its group again");
                shared.failure.set(Some(error.to_string()));
            }
            // A new fetch size needs a new client too, but is no failure, so it needs no backoff.
            if !is_resized {
                shared.wait_while(delay, |state| state.stage != SourceStage::Closed);
                delay = REJOIN_DELAY_MAX.min(2 * delay);
            }

            if shared.state().stage == SourceStage::Closed {
                return;
            }
            next = Self::new(&shared, topic_id.clone());
        }
    }

    fn group(&self) -> &GroupContext {
        self.client.context()
    }

    /// Returns whether this client has been in the group long enough to end an earlier failure.
    fn is_established(&self) -> bool {
        let session = self.group().session();
        session.blocked_since.is_none() && session.joined_at.is_some_and(|at| at.elapsed() >= RECOVERED_AFTER)
    }

    /// Subscribes, and polls until this client must end.
    fn consume(&self) -> KafkaResult<()> {
        self.client.subscribe(&[&self.shared.options.topic])?;
        let mut committed_at = Instant::now();
        // The consumer is woken once after a burst of records, because each wake-up costs a context switch.
        let mut in_burst = false;
        while let Some(intake) = self.next_intake() {
            // `Wait` means that the limit on unfinished records was just reached, so the loop does not poll.
            // If that lasts, it becomes `Pause`: the partitions are paused, and polling keeps the member in
            // its group.
            let mut received = false;
            if intake != Intake::Wait {
                self.set_paused(intake == Intake::Pause)?;
                received = self.poll(if in_burst { Duration::ZERO } else { POLL_WAIT })?;
            }

            if in_burst && !received {
                self.shared.arrived.notify_one();
            }
            in_burst = received;
            if intake == Intake::Wait {
                self.shared.wait_while(POLL_WAIT, |state| {
                    state.stage == SourceStage::Open && state.offsets.is_full()
                });
            }

            if committed_at.elapsed() >= COMMIT_INTERVAL {
                self.shared.arrived.notify_one();
                self.commit()?;
                self.find_lost_records()?;
                if self.is_established() && !self.group().session().rejoin {
                    self.shared.failure.set(None);
                }
                committed_at = Instant::now();
            }
        }
        Ok(())
    }

    /// Returns whether to take more records. Returns `None` if this client must end, because the source is closed
    /// or because the client is to be replaced and its records are finished.
    fn next_intake(&self) -> Option<Intake> {
        let rejoin = self.group().session().rejoin;
        let mut state = self.shared.state();
        let finished = |(partition, _): &(i32, _)| state.offsets.is_finished(*partition);
        match state.stage {
            SourceStage::Closed => None,
            SourceStage::Open if rejoin && state.offsets.positions().iter().all(finished) => None,
            SourceStage::Open if !rejoin => Some(state.offsets.intake(self.shared.now())),
            SourceStage::Open | SourceStage::Stopped => Some(Intake::Pause),
        }
    }

    /// Returns true if a record arrived.
    fn poll(&self, wait: Duration) -> KafkaResult<bool> {
        match self.client.poll(wait) {
            Some(Ok(record)) => {
                self.receive(&record);
                return Ok(true);
            }
            Some(Err(ClientError::MessageConsumption(RDKafkaErrorCode::AutoOffsetReset))) => {
                let mut session = self.group().session();
                session.out_of_range = true;
                session.unexplained_errors += 1;
            }
            Some(Err(fatal @ ClientError::MessageConsumptionFatal(_))) => return Err(fatal),
            // `GroupContext::error` has handled it.
            Some(Err(_)) | None => {}
        }
        Ok(false)
    }

    /// Queues a record for delivery, or moves past it if its event type is not wanted.
    fn receive(&self, record: &BorrowedMessage<'_>) {
        // The next client reads this record again.
        if self.group().session().rejoin {
            return;
        }
        let message = record::message(record);
        if self.shared.options.skips(&message) {
            return self
                .shared
                .state()
                .offsets
                .advance(Position::new(record.partition(), record.offset() + 1));
        }
        let headers: usize = message.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        let position = Position::new(record.partition(), record.offset());
        self.shared.state().offsets.receive(position, message.body.len() + headers, Arc::new(message));
    }

    /// Pauses or resumes the assigned partitions. Those that were stopped because of lost records stay
    /// paused.
    fn set_paused(&self, paused: bool) -> KafkaResult<()> {
        if self.group().session().paused.replace(paused) == Some(paused) {
            return Ok(());
        }
        let mut list = TopicPartitionList::new();
        let positions = self.shared.state().offsets.positions();
        for (partition, _) in positions {
            if !self.group().session().lost.contains_key(&partition) {
                list.add_partition(&self.shared.options.topic, partition);
            }
        }
        match (list.count(), paused) {
            (0, _) => Ok(()),
            (_, true) => self.client.pause(&list),
            (_, false) => self.client.resume(&list),
        }
    }

    /// Commits the offsets that have changed since the last commit.
    fn commit(&self) -> KafkaResult<()> {
        // librdkafka's position also moves past transaction markers, which are never delivered as records. It
        // is not usable during a rejoin, because `receive` then discards records.
        if !self.group().session().rejoin {
            for entry in self.client.position()?.elements() {
                if let Offset::Offset(offset) = entry.offset() {
                    self.shared.state().offsets.advance(Position::new(entry.partition(), offset));
                }
            }
        }
        let commits = self.shared.state().offsets.commits();
        self.group().commit(&self.client, &commits);
        Ok(())
    }

    /// After an out-of-range error, reports and stops the partitions whose position is outside their stored
    /// offsets.
    ///
    /// librdkafka's error names no partition, so all are checked. Each error adds one to `unexplained_errors`, and
    /// each partition found here subtracts one. If errors remain, a position is in range again: its partition was
    /// truncated and rewritten.
    fn find_lost_records(&self) -> KafkaResult<()> {
        let SourceOptions { topic, group, on_lost_records, .. } = &self.shared.options;
        if matches!(
            *self.group().session(),
            GroupSession { out_of_range: false, .. } | GroupSession { rejoin: true, .. }
        ) {
            return Ok(());
        }

        // Compare each partition's position with the first and the end offset of its log.
        let positions = self.shared.state().offsets.positions();
        let mut all_checked = true;
        for (partition, position) in positions {
            let Some(position) = position.filter(|_| !self.group().session().lost.contains_key(&partition))
            else {
                continue;
            };
            let Ok((first, end)) = self.client.fetch_watermarks(topic, partition, WATERMARKS_WAIT) else {
                all_checked = false;
                continue;
            };

            let cause = match position {
                _ if position < first => {
                    format!("offsets {position} to {} were deleted before they were read", first - 1)
                }
                _ if position > end => {
                    format!("the log was truncated, and offsets {end} to {} are gone", position - 1)
                }
                _ => continue,
            };
            let action = match on_lost_records {
                OnLostRecords::Continue => format!("the consumer continues at offset {first}"),
                OnLostRecords::Stop => {
                    "this partition is stopped until you accept the loss with `consign skip --lost`, or restart with \
                     on_lost_records = \"continue\"".into()
                }
            };
            tracing::error!(topic, group, partition, "records are lost: {cause}; {action}");
            self.shared.lost_ranges.fetch_add(1, Ordering::Relaxed);

            let mut list = TopicPartitionList::new();
            list.add_partition(topic, partition);
            self.client.pause(&list)?;
            let mut session = self.group().session();
            session.lost.insert(partition, first);
            session.unexplained_errors -= 1;
        }

        self.decide_on_rejoin(all_checked);
        Ok(())
    }

    fn decide_on_rejoin(&self, all_checked: bool) {
        let SourceOptions { topic, group, on_lost_records, .. } = &self.shared.options;
        let mut session = self.group().session();
        // If a partition could not be checked, the next call tries again.
        session.out_of_range = !all_checked;
        if session.unexplained_errors <= 0 {
            // librdkafka cannot restart a single stopped partition of a subscription.
            session.rejoin = *on_lost_records == OnLostRecords::Continue && !session.lost.is_empty();
        } else if all_checked {
            tracing::error!(
                topic,
                group,
                "a partition's log changed under the consumer, for example in an unclean leader election, so records \
                 may be lost; the consumer continues at its committed offsets. Run `consign reconcile` to check"
            );
            self.shared.lost_ranges.fetch_add(1, Ordering::Relaxed);
            session.rejoin = true;
        }
    }

    /// Commits and leaves the group. Returns the topic's id for the next client.
    fn leave(self) -> Option<String> {
        let shared = Arc::clone(&self.shared);
        let group = Arc::clone(self.client.context());
        // Move each stopped partition to its oldest record, so that the last commit skips the lost range.
        if shared.options.on_lost_records == OnLostRecords::Continue {
            for (partition, first) in &group.session().lost {
                let mut state = shared.state();
                if state.offsets.is_finished(*partition) {
                    state.offsets.assign(*partition, Some(*first));
                }
            }
        }
        // Closing the client revokes its partitions, which commits them. After a fatal error it does not.
        drop(self);
        let positions = shared.state().offsets.positions();
        for (partition, _) in positions {
            shared.state().offsets.release(partition);
        }
        let session = group.session();
        session.new_topic_id.clone().or_else(|| session.topic_id.clone())
    }
}
