//! The operations of [`Admin`] on offsets and records: a group's lag for `status` and the metrics, the search for
//! an event for `trace`, and moving a group past a record for `skip`. The async methods run the blocking ones of
//! `AdminSession`, in the second half of this file.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use consign_core::delivery::Message;
use consign_core::finding::Finding;
use rdkafka::consumer::{CommitMode, Consumer};
use rdkafka::error::{KafkaError as Error, RDKafkaErrorCode as Code};
use rdkafka::message::BorrowedMessage;
use rdkafka::metadata::Metadata;
use rdkafka::{Message as _, Offset, TopicPartitionList};

use super::KafkaError;
use super::admin::{Admin, AdminSession, NO_GROUP, client, denial_finding, is_denial};
use super::source::record::message;

/// A partition is late if its next record has waited for this long.
pub const LATE: Duration = Duration::from_mins(1);
/// A search reads these periods before and after the time of sending, one after the other.
const WINDOWS: [Duration; 3] = [Duration::from_secs(2), Duration::from_secs(30), Duration::from_mins(15)];
const SEARCHED_RECORDS_MAX: u64 = 200_000;

/// How far a group is behind in a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lag {
    /// Empty if the topic does not exist.
    pub partitions: Vec<PartitionLag>,
    /// The sum of [`PartitionLag::lag`].
    pub total: u64,
}

/// A group's position in one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionLag {
    pub partition: i32,
    /// The next offset that the group reads, if the group has committed one.
    pub committed: Option<i64>,
    /// The oldest offset that the partition still has.
    pub first: i64,
    /// The offset that the next new record gets.
    pub end: i64,
    /// Whether an unread record is older than [`LATE`]: the group is stuck here, or far behind.
    pub is_late: bool,
}

/// The result of searching a topic for an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Search {
    Found {
        partition: i32,
        offset: i64,
    },
    /// No record within this period before or after the time of sending has the id.
    Absent {
        within: Duration,
    },
    /// The search reached its limit of time or of records.
    GaveUp {
        records: u64,
    },
}

impl PartitionLag {
    /// Returns the oldest offset that the group has not read and that still exists.
    pub fn next(&self) -> i64 {
        self.committed.unwrap_or(self.first).max(self.first)
    }

    /// Returns the number of unread offsets. Transactions and compaction leave offsets without a record.
    pub fn lag(&self) -> u64 {
        u64::try_from(self.end - self.next()).unwrap_or(0)
    }

    /// Returns the number of offsets that were deleted before the group read them.
    pub fn lost(&self) -> u64 {
        self.committed.and_then(|committed| u64::try_from(self.first - committed).ok()).unwrap_or(0)
    }

    /// Describes a committed offset that is outside the partition.
    pub fn loss(&self) -> Option<String> {
        let Self { partition, first, end, .. } = self;
        let committed = self.committed?;
        if committed > *end {
            let cause = "the topic was recreated or truncated";
            return Some(format!(
                "partition {partition} ends at offset {end}, before the group's offset {committed}: {cause}"
            ));
        }
        (committed < *first).then(|| {
            format!(
                "offsets {committed} to {} of partition {partition} were deleted before the group read them",
                first - 1
            )
        })
    }
}

impl Admin {
    /// Returns the group's position in every partition of the topic. Fails if a partition has no leader.
    pub async fn lag(&self, group: &str, topic: &str) -> Result<Lag, KafkaError> {
        let topic = topic.to_owned();
        let partitions = self.run(group, move |session| session.lag(&topic, LATE)).await?;
        Ok(Lag { total: partitions.iter().map(PartitionLag::lag).sum(), partitions })
    }

    /// Searches the records around the time `sent` for the event id. Reads at most 200,000 records.
    pub async fn find(&self, topic: &str, event_id: &str, sent: SystemTime) -> Result<Search, KafkaError> {
        let topic = topic.to_owned();
        let event_id = event_id.to_owned();
        Ok(self.run(NO_GROUP, move |session| session.find(&topic, &event_id, sent)).await?)
    }

    /// Returns the names of all topics that this user may describe.
    pub(super) async fn list_topics(&self) -> Result<Vec<String>, Finding> {
        let names = |session: &AdminSession| {
            Ok(session.metadata(None)?.topics().iter().map(|it| it.name().to_owned()).collect())
        };
        self.run("", names).await
    }

    /// Returns the newest record of a topic, or `None` if it has none or does not deliver it in time.
    pub async fn last_record(&self, topic: &str) -> Result<Option<Message>, KafkaError> {
        Ok(last_records(self, topic, 1).await?.pop())
    }

    /// Returns the first committed record at or after an offset, as a consumer of the group would receive it.
    pub async fn record(
        &self,
        group: &str,
        topic: &str,
        partition: i32,
        offset: i64,
    ) -> Result<Option<Message>, KafkaError> {
        let group = group.to_owned();
        let topic = topic.to_owned();
        let read = self.run("", move |AdminSession { deadline, connect, .. }| {
            // The record of an aborted transaction must never reach a handler, not even as a requeued dead letter.
            let consumer = client(connect, &group, "read_committed")?;
            let session = AdminSession { consumer, deadline: *deadline, connect: connect.clone() };
            session.read(&topic, [(partition, offset..i64::MAX)].into(), |record| Some(message(record)))
        });
        match read.await? {
            ControlFlow::Continue(()) => Ok(None),
            ControlFlow::Break(None) => {
                Err(KafkaError::new("the record did not arrive in time; run `consign doctor`"))
            }
            ControlFlow::Break(message) => Ok(message),
        }
    }

    /// Sets the next offset that a group reads. Fails while the group has members.
    pub async fn commit(
        &self,
        group: &str,
        topic: &str,
        partition: i32,
        offset: i64,
    ) -> Result<(), KafkaError> {
        let offsets = partition_list(topic, [(partition, Offset::Offset(offset))]);
        let answer = self.run(group, move |session| {
            session.request(|timeout| {
                // A commit has no timeout, so first see that the group's coordinator answers.
                session.consumer.committed_offsets(offsets.clone(), timeout)
            })?;
            Ok(session.consumer.commit(&offsets, CommitMode::Sync))
        });
        answer.await?.map_err(|error| match error.rdkafka_error_code() {
            Some(Code::UnknownMemberId | Code::IllegalGeneration | Code::RebalanceInProgress) => KafkaError::new(format!(
                "group {group:?} has members, and Kafka lets only them commit: stop all its consumers and repeat the \
                 command; a consumer that was killed stays a member until its session times out, within a minute"
            )),
            _ => KafkaError::failed(&format!("commit for group {group:?}"), &error),
        })
    }
}

/// Returns up to `count` of the newest records of a topic, the newest first. It joins no group and commits nothing.
pub async fn last_records(admin: &Admin, topic: &str, count: u16) -> Result<Vec<Message>, KafkaError> {
    let topic = topic.to_owned();
    Ok(admin.run(NO_GROUP, move |session| session.last_records(&topic, count)).await?)
}

/// Returns the ids of the partitions of the one topic in `metadata`, or none if the topic does not exist.
pub(super) fn partitions(metadata: &Metadata) -> Result<Vec<i32>, Finding> {
    let Some(topic) = metadata.topics().first() else { return Ok(Vec::new()) };
    if let Some(code) = topic.error().map(Code::from).filter(|code| is_denial(*code)) {
        return Err(denial_finding(&format!("topic {:?}", topic.name()), code));
    }
    let mut ids: Vec<i32> = topic.partitions().iter().map(rdkafka::metadata::MetadataPartition::id).collect();
    ids.sort_unstable();
    Ok(ids)
}

fn partition_list(topic: &str, offsets: impl IntoIterator<Item = (i32, Offset)>) -> TopicPartitionList {
    let mut list = TopicPartitionList::new();
    for (partition, offset) in offsets {
        // This fails only for a negative offset, and then leaves the partition without one.
        let _ = list.add_partition(topic, partition).set_offset(offset);
    }
    list
}

/// Returns the numeric offsets in a response, by partition. Partitions without one are left out.
fn offsets_by_partition(list: &TopicPartitionList) -> Result<BTreeMap<i32, i64>, Error> {
    let mut numbers = BTreeMap::new();
    for element in list.elements() {
        element.error()?;
        if let Offset::Offset(offset) = element.offset() {
            numbers.insert(element.partition(), offset);
        }
    }
    Ok(numbers)
}

/// Returns the value with which `AdminSession::offsets` asks for the first offset at or after a time. librdkafka
/// takes the time, in milliseconds, in place of an offset.
fn offset_at_time(time: Option<SystemTime>) -> Offset {
    let since = time.and_then(|time| time.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    Offset::Offset(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

impl AdminSession {
    /// Returns the beginning, the end or the offset at a time, for all partitions in one request per broker.
    fn offsets(&self, topic: &str, partitions: &[i32], place: Offset) -> Result<BTreeMap<i32, i64>, Finding> {
        let wanted = partition_list(topic, partitions.iter().map(|partition| (*partition, place)));
        self.request(|timeout| {
            offsets_by_partition(&self.consumer.offsets_for_times(wanted.clone(), timeout)?)
        })
    }

    /// Returns the position of this session's group in each partition. A partition is marked as late if its
    /// next unread record is older than `late`.
    pub(super) fn lag(&self, topic: &str, late: Duration) -> Result<Vec<PartitionLag>, Finding> {
        let ids = partitions(&self.metadata(Some(topic))?)?;
        if ids.is_empty() {
            return Ok(Vec::new());
        }

        // The first, committed and end offsets only grow. Reading them in this order means that a running
        // group never appears to be outside the partition.
        let first = self.offsets(topic, &ids, Offset::Beginning)?;
        let wanted = partition_list(topic, ids.iter().map(|id| (*id, Offset::Invalid)));
        let committed = self.request(|timeout| {
            offsets_by_partition(&self.consumer.committed_offsets(wanted.clone(), timeout)?)
        })?;
        let end = self.offsets(topic, &ids, Offset::End)?;
        #[expect(
            clippy::disallowed_methods,
            reason = "records are dated by wall clocks, and this only informs"
        )]
        let recent = self.offsets(topic, &ids, offset_at_time(SystemTime::now().checked_sub(late)))?;

        let lags = ids.into_iter().map(|partition| {
            let [first, end] = [&first, &end].map(|offsets| offsets.get(&partition).copied().unwrap_or(0));
            let lag = PartitionLag {
                partition,
                committed: committed.get(&partition).copied(),
                first,
                end,
                is_late: false,
            };
            PartitionLag {
                // Records before the offset in `recent` are older than `late`.
                is_late: lag.next() < end.min(recent.get(&partition).copied().unwrap_or(end)),
                ..lag
            }
        });
        Ok(lags.collect())
    }

    fn last_records(&self, topic: &str, count: u16) -> Result<Vec<Message>, Finding> {
        let ids = partitions(&self.metadata(Some(topic))?)?;
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let first = self.offsets(topic, &ids, Offset::Beginning)?;
        // Every second offset may be the marker of a transaction.
        let offsets = 2 * i64::from(count);
        let tail = |(id, end): (i32, i64)| (id, first.get(&id).copied().unwrap_or(0).max(end - offsets)..end);
        let tails = self.offsets(topic, &ids, Offset::End)?.into_iter().map(tail);
        let mut newest = BTreeMap::new();
        let _ = self.read(topic, tails.collect(), |record| {
            newest.insert(
                (record.timestamp().to_millis(), record.offset(), record.partition()),
                message(record),
            );
            if newest.len() > count.into() {
                newest.pop_first();
            }
            None::<()>
        })?;
        Ok(newest.into_values().rev().collect())
    }

    /// Searches ever wider periods around `sent`, until it finds the event or reaches a limit.
    fn find(&self, topic: &str, event_id: &str, sent: SystemTime) -> Result<Search, Finding> {
        let ids = partitions(&self.metadata(Some(topic))?)?;
        let mut records = 0;
        for window in WINDOWS.into_iter().filter(|_| !ids.is_empty()) {
            let from = self.offsets(topic, &ids, offset_at_time(sent.checked_sub(window)))?;
            let to = self.offsets(topic, &ids, offset_at_time(sent.checked_add(window)))?;
            let ranges =
                from.into_iter().map(|(id, from)| (id, from..to.get(&id).copied().unwrap_or(i64::MAX)));
            let read = self.read(topic, ranges.collect(), |record| {
                records += 1;
                if message(record).id.as_deref() == Some(event_id) {
                    return Some(Search::Found { partition: record.partition(), offset: record.offset() });
                }
                (records >= SEARCHED_RECORDS_MAX).then_some(Search::GaveUp { records })
            });
            if let ControlFlow::Break(search) = read? {
                return Ok(search.unwrap_or(Search::GaveUp { records }));
            }
        }
        Ok(Search::Absent { within: WINDOWS[WINDOWS.len() - 1] })
    }

    /// Passes the records in the offset range of each partition to `visit`, until that returns `Some`. The
    /// result is `Break(Some(_))` in that case, `Break(None)` at the deadline, and `Continue` after the last
    /// record.
    fn read<T>(
        &self,
        topic: &str,
        mut ranges: BTreeMap<i32, Range<i64>>,
        mut visit: impl FnMut(&BorrowedMessage<'_>) -> Option<T>,
    ) -> Result<ControlFlow<Option<T>>, Finding> {
        ranges.retain(|_, range| !range.is_empty());
        let starts = partition_list(
            topic,
            ranges.iter().map(|(partition, range)| (*partition, Offset::Offset(range.start))),
        );
        self.request(|_| self.consumer.assign(&starts))?;

        let mut flow = ControlFlow::Continue(());
        while !ranges.is_empty() && flow.is_continue() {
            match self.consumer.poll(self.remaining()) {
                _ if self.remaining().is_zero() => flow = ControlFlow::Break(None),
                Some(Ok(record)) => {
                    let partition = record.partition();
                    if ranges.get(&partition).is_some_and(|range| range.contains(&record.offset())) {
                        flow = visit(&record).map_or(flow, |answer| ControlFlow::Break(Some(answer)));
                    } else if ranges.remove(&partition).is_some() {
                        // Otherwise this partition's later records would use up the time.
                        let _ = self
                            .consumer
                            .incremental_unassign(&partition_list(topic, [(partition, Offset::Invalid)]));
                    }
                }
                Some(Err(Error::PartitionEOF(partition))) => drop(ranges.remove(&partition)),
                Some(Err(Error::MessageConsumption(code @ Code::TopicAuthorizationFailed))) => {
                    return Err(denial_finding(&format!("topic {topic:?}"), code));
                }
                // librdkafka retries after the other errors.
                Some(Err(_)) | None => {}
            }
        }

        let _ = self.consumer.unassign();
        Ok(flow)
    }
}
