//! Tracks which topics exist and which of their partitions are unavailable. Records for those are refused at
//! once, because waiting for their timeouts would use up the relay's limit on publishes in flight.
//!
//! A partition is unavailable if the topic's metadata shows no leader for it, or if it is *failing*:
//!
//! ```text
//! healthy ─ a record fails ─► failing ─ a record is stored, and no probe is in flight ─► healthy
//! ```
//!
//! A failing partition admits one record at a time, its *probe*. Batches call [`Topics::admit`] before they send a
//! record. The lookups and the delivery results come from `producers.rs`.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use consign_core::outcome::Outcome;
use rdkafka::Message;
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::metadata::{Metadata, MetadataBroker};

use super::outcome::{self, RecordStage};
use super::record::OutgoingRecord;

/// While a partition is unavailable, its topic is looked up and one record is admitted at this interval.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// A failed lookup is forgotten after this time, because route keys may come from rows.
const FAILURE_KEPT: Duration = Duration::from_mins(1);

/// A token that goes with the only record in flight to a failing partition, and has that partition's last error.
/// The partition keeps a weak reference, and so sees when the probe has ended.
pub(super) type Probe = Arc<Code>;

/// The permission to send a record.
pub(super) struct SendPermit {
    /// `None` leaves the choice to librdkafka.
    pub(super) partition: Option<i32>,
    pub(super) probe: Option<Probe>,
}

#[derive(Debug, Default)]
pub(super) struct Topics(Mutex<TopicsState>);

#[derive(Debug, Default)]
struct TopicsState {
    known: BTreeMap<String, KnownTopic>,
    /// The topics that the supervisor must look up.
    wanted: VecDeque<String>,
    /// The addresses of the cluster's brokers, as of the last lookup.
    brokers: Vec<String>,
}

#[derive(Debug)]
struct KnownTopic {
    /// When the last lookup started.
    lookup_started: Instant,
    /// The number of partitions, which is at least 1, or the error of the lookup.
    partitions: Result<i32, Code>,
    leaderless: Vec<i32>,
    failing: BTreeMap<i32, FailingPartition>,
}

/// A partition whose last record failed.
#[derive(Debug)]
struct FailingPartition {
    code: Code,
    probe_at: Instant,
    /// Alive while a [`Probe`] is in flight.
    probe: Weak<Code>,
}

impl Topics {
    fn lock(&self) -> MutexGuard<'_, TopicsState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Decides whether a publish that began at `started` is sent, and chooses the partition of a record without
    /// a key if some partitions are unavailable. Returns `None` if the topic must be looked up first.
    pub(super) fn admit(
        &self,
        record: &OutgoingRecord<'_>,
        started: Instant,
    ) -> Option<Result<SendPermit, Outcome>> {
        let name = record.topic;
        let explicit_partition = record.partition;
        let mut state = self.lock();

        // `None` is less than any count, so a record without an explicit partition needs only the topic. A topic or
        // partition counts as missing only after a lookup that is no older than the publish.
        let has_partition =
            |topic: &KnownTopic| topic.partitions.is_ok_and(|count| explicit_partition < Some(count));
        let known =
            state.known.get_mut(name).filter(|topic| has_partition(topic) || topic.lookup_started >= started);
        let Some(topic) = known else {
            state.request_metadata(name);
            return None;
        };

        if let (Some(partition), Ok(count)) = (explicit_partition, topic.partitions)
            && partition >= count
        {
            let reason =
                format!("topic {name} has no partition {partition}; add partitions, or correct the event");
            return Some(Err(Outcome::Rejected { reason }));
        }
        if topic.partitions.is_ok() && topic.leaderless.is_empty() && topic.failing.is_empty() {
            return Some(Ok(SendPermit { partition: explicit_partition, probe: None }));
        }

        let admission = topic.partitions.and_then(|count| {
            if let Some(partition) = explicit_partition {
                return topic.admit_to_partition(partition);
            }
            // The predicted partition only decides whether to send the record. librdkafka still places it.
            if let Some(key) = &record.key {
                return topic
                    .admit_to_partition(partition_of(key, count))
                    .map(|admitted| SendPermit { partition: None, ..admitted });
            }
            // A record without a key may go anywhere, so it falls back to the next healthy partition.
            let first = partition_of(record.event.id.as_str(), count);
            let healthy = (first + 1..count).chain(0..first).find(|next| topic.is_healthy(*next));
            topic.admit_to_partition(first).or_else(|code| topic.admit_to_partition(healthy.ok_or(code)?))
        });

        if topic.lookup_started.elapsed() >= PROBE_INTERVAL {
            state.request_metadata(name);
        }
        Some(admission.map_err(|code| outcome::outcome_of_failure(code, name, RecordStage::Unsent)))
    }

    /// Returns the reason if a record that is waiting for its result has no leader, or no topic any more.
    pub(super) fn undeliverable_reason(&self, record: &OutgoingRecord<'_>) -> Option<Code> {
        let name = record.topic;
        let mut state = self.lock();
        if state.known.get(name)?.lookup_started.elapsed() >= PROBE_INTERVAL {
            state.request_metadata(name);
        }
        let topic = &state.known[name];
        let count = match topic.partitions {
            Ok(count) => count,
            Err(code) => return (!outcome::is_batch_error(code)).then_some(code),
        };
        let partition = record.partition.or_else(|| Some(partition_of(record.key.as_ref()?, count)))?;
        topic.leaderless.contains(&partition).then_some(Code::LeaderNotAvailable)
    }

    /// Records that a partition stored a record (`None`), or failed to.
    pub(super) fn record_delivery(&self, record: &impl Message, probe: Option<Probe>, error: Option<Code>) {
        let mut state = self.lock();
        // If this record was the probe, it must no longer count as in flight below.
        drop(probe);
        let Some(topic) = state.known.get_mut(record.topic()) else { return };
        // A producer that has not seen the topic yet has chosen no partition.
        let predicted = || Some(partition_of(str::from_utf8(record.key()?).ok()?, topic.partitions.ok()?));
        let Some(partition) = Some(record.partition()).filter(|partition| *partition >= 0).or_else(predicted)
        else {
            return;
        };
        let probe = topic.failing.get(&partition).map(|failing| failing.probe.clone()).unwrap_or_default();
        if let Some(code) = error {
            topic.failing.insert(
                partition,
                FailingPartition { code, probe_at: Instant::now() + PROBE_INTERVAL, probe },
            );
        } else if probe.strong_count() == 0 {
            // The partition recovers only once no probe is in flight. A probe may use the other of the two
            // producers, so the next record could overtake it.
            topic.failing.remove(&partition);
        }
    }

    pub(super) fn brokers(&self) -> Vec<String> {
        self.lock().brokers.clone()
    }

    pub(super) fn next_wanted(&self) -> Option<String> {
        self.lock().wanted.front().cloned()
    }

    pub(super) fn any_known(&self) -> Option<String> {
        self.lock().known.keys().next().cloned()
    }

    /// Stores the result of a lookup that began at `lookup_started`. Returns the partitions without a leader.
    pub(super) fn looked_up(&self, name: &str, lookup_started: Instant, metadata: &Metadata) -> Vec<i32> {
        let found = metadata.topics().first();
        let all = found.map_or(&[][..], |topic| topic.partitions());
        let partitions = match found.and_then(rdkafka::metadata::MetadataTopic::error) {
            Some(error) => Err(error.into()),
            None => i32::try_from(all.len()).ok().filter(|count| *count > 0).ok_or(Code::LeaderNotAvailable),
        };
        let leaderless: Vec<i32> =
            all.iter().filter(|it| it.leader() < 0).map(rdkafka::metadata::MetadataPartition::id).collect();
        let mut state = self.lock();
        state.brokers = metadata.brokers().iter().map(address_of).collect();
        state.wanted.retain(|wanted| wanted != name);
        state
            .known
            .retain(|_, topic| topic.partitions.is_ok() || topic.lookup_started.elapsed() < FAILURE_KEPT);
        let failing = state.known.remove(name).map(|topic| topic.failing).unwrap_or_default();
        let topic = KnownTopic { lookup_started, partitions, leaderless: leaderless.clone(), failing };
        state.known.insert(name.to_owned(), topic);
        leaderless
    }

    pub(super) fn clear(&self) {
        *self.lock() = TopicsState::default();
    }
}

impl TopicsState {
    fn request_metadata(&mut self, name: &str) {
        if self.wanted.iter().all(|wanted| wanted != name) {
            self.wanted.push_back(name.to_owned());
        }
    }
}

impl KnownTopic {
    fn is_healthy(&self, partition: i32) -> bool {
        !self.leaderless.contains(&partition) && !self.failing.contains_key(&partition)
    }

    /// Admits a record if the partition is healthy, or if the record is its next probe.
    fn admit_to_partition(&mut self, partition: i32) -> Result<SendPermit, Code> {
        if self.leaderless.contains(&partition) {
            return Err(Code::LeaderNotAvailable);
        }
        let Some(failing) = self.failing.get_mut(&partition) else {
            return Ok(SendPermit { partition: Some(partition), probe: None });
        };
        if Instant::now() < failing.probe_at || failing.probe.strong_count() > 0 {
            return Err(failing.code);
        }
        let probe = Arc::new(failing.code);
        failing.probe = Arc::downgrade(&probe);
        failing.probe_at = Instant::now() + PROBE_INTERVAL;
        Ok(SendPermit { partition: Some(partition), probe: Some(probe) })
    }
}

fn address_of(broker: &MetadataBroker) -> String {
    let host = broker.host();
    let port = broker.port();
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Predicts the choice of librdkafka's partitioner, which Rust code cannot call: `Utils.murmur2` of the Java
/// client. It decides only whether a record with a key is sent, never where.
pub(super) fn partition_of(key: &str, count: i32) -> i32 {
    const MULTIPLIER: u32 = 0x5bd1_e995;
    let (words, tail) = key.as_bytes().as_chunks::<4>();
    let mut hash = 0x9747_b28c ^ u32::try_from(key.len()).unwrap_or(u32::MAX);
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(MULTIPLIER);
        hash = hash.wrapping_mul(MULTIPLIER) ^ (word ^ (word >> 24)).wrapping_mul(MULTIPLIER);
    }
    if !tail.is_empty() {
        let rest = tail.iter().rev().fold(0, |rest, byte| rest << 8 | u32::from(*byte));
        hash = (hash ^ rest).wrapping_mul(MULTIPLIER);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(MULTIPLIER);
    ((hash ^ (hash >> 15)) & 0x7fff_ffff).cast_signed() % count
}
