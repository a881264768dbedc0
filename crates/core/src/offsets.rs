//! Tracks the records that one member of a consumer group has read from a partitioned log, such as a Kafka topic.
//!
//! A log stores one committed offset per partition, while workers finish records in any order. [`Offsets`] therefore
//! commits only the *finished prefix*: up to the lowest unfinished record, or else up to the read position. It never
//! counts offsets, because compaction and transactions leave holes between them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::delivery::{Position, ReceiptLost};
use crate::safeguard::Safeguard;
use crate::time::Monotonic;

/// How long the limits must stay reached before fetching is paused. A pause discards the records that the client has
/// fetched ahead, so a busy consumer must not pause between its batches.
pub const PAUSE_AFTER: Duration = Duration::from_secs(1);

/// The right to finish or retry one delivery. It is valid only during the assignment that the record was read in.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket {
    position: Position,
    assignment: u64,
}

/// What the client should do about new records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intake {
    /// Resume the partitions if they are paused, and read a record.
    Read,
    /// Read nothing until a record is finished.
    Wait,
    /// Pause the partitions, and keep polling to stay in the group.
    Pause,
}

#[derive(Debug)]
struct UnfinishedRecord<T> {
    record: T,
    bytes: usize,
    delivered: bool,
}

#[derive(Debug)]
struct PartitionState<T> {
    assignment: u64,
    unfinished: BTreeMap<i64, UnfinishedRecord<T>>,
    /// The next offset to read. It is unknown until the first record if the group has no committed offset.
    position: Option<i64>,
    /// The last offset that was committed, or sent in a commit that has not failed.
    committed: Option<i64>,
    /// Number of tickets that workers hold.
    in_progress: usize,
    revoked: bool,
}

impl<T> PartitionState<T> {
    fn finished_prefix(&self) -> Option<i64> {
        let lowest =
            self.unfinished.keys().next().filter(|_| !Safeguard::FinishedPrefix.is_disabled_by_test());
        lowest.copied().or(self.position)
    }
}

/// The assigned partitions of one consumer, and their unfinished records of type `T`.
#[derive(Debug)]
pub struct Offsets<T> {
    partitions: BTreeMap<i32, PartitionState<T>>,
    ready: VecDeque<Ticket>,
    retries: BTreeSet<(Monotonic, Ticket)>,
    assignments: u64,
    records: usize,
    records_max: usize,
    bytes: usize,
    bytes_max: usize,
    full_since: Option<Monotonic>,
}

impl<T: Clone> Offsets<T> {
    /// Creates a tracker without partitions. The last record that is read may exceed `bytes_max`.
    pub fn new(records_max: usize, bytes_max: usize) -> Self {
        Self {
            partitions: BTreeMap::new(),
            ready: VecDeque::new(),
            retries: BTreeSet::new(),
            assignments: 0,
            records: 0,
            records_max,
            bytes: 0,
            bytes_max,
            full_since: None,
        }
    }

    /// Starts a new assignment of a partition at its committed offset. Tickets of earlier assignments become invalid.
    pub fn assign(&mut self, partition: i32, committed: Option<i64>) {
        self.release(partition);
        self.assignments += 1;
        let assigned = PartitionState {
            assignment: self.assignments,
            unfinished: BTreeMap::new(),
            position: committed,
            committed,
            in_progress: 0,
            revoked: false,
        };
        self.partitions.insert(partition, assigned);
    }

    /// Stops handing out a partition's records. Deliveries in progress can be finished until [`Offsets::release`].
    pub fn revoke(&mut self, partition: i32) {
        if let Some(partition) = self.partitions.get_mut(&partition) {
            partition.revoked = true;
        }
    }

    /// Returns true while workers hold tickets of a revoked partition.
    pub fn is_revoking(&self) -> bool {
        self.partitions.values().any(|partition| partition.revoked && partition.in_progress > 0)
    }

    /// Forgets a partition, and returns the offset for its last commit.
    pub fn release(&mut self, partition: i32) -> Option<Position> {
        let released = self.partitions.remove(&partition)?;
        self.records -= released.unfinished.len();
        self.bytes -= released.unfinished.values().map(|unfinished| unfinished.bytes).sum::<usize>();
        self.ready.retain(|ticket| ticket.position.partition != partition);
        self.retries.retain(|(_, ticket)| ticket.position.partition != partition);
        Some(Position::new(partition, released.finished_prefix()?))
    }

    /// Returns each assigned partition with the next offset to read, if that is known.
    pub fn positions(&self) -> Vec<(i32, Option<i64>)> {
        self.partitions.iter().map(|(number, partition)| (*number, partition.position)).collect()
    }

    /// Returns true if every record that was read from the partition is finished.
    pub fn is_finished(&self, partition: i32) -> bool {
        self.partitions.get(&partition).is_none_or(|partition| partition.unfinished.is_empty())
    }

    /// Returns true if the number or the size of the unfinished records has reached its limit.
    pub fn is_full(&self) -> bool {
        self.records > 0 && (self.records >= self.records_max || self.bytes >= self.bytes_max)
    }

    /// Decides whether to read another record.
    pub fn intake(&mut self, now: Monotonic) -> Intake {
        if !self.is_full() || Safeguard::UnfinishedLimit.is_disabled_by_test() {
            self.full_since = None;
            return Intake::Read;
        }
        let since = *self.full_since.get_or_insert(now);
        if now.since(since) < PAUSE_AFTER { Intake::Wait } else { Intake::Pause }
    }

    /// Adds a record, unless it was read before or its partition is not assigned.
    pub fn receive(&mut self, position: Position, bytes: usize, record: T) {
        let Some(partition) = self.partitions.get_mut(&position.partition) else { return };
        if partition.position > Some(position.offset) {
            return;
        }
        partition.position = Some(position.offset + 1);
        partition.unfinished.insert(position.offset, UnfinishedRecord { record, bytes, delivered: false });
        self.ready.push_back(Ticket { position, assignment: partition.assignment });
        self.records += 1;
        self.bytes += bytes;
    }

    /// Moves the read position over offsets that hold no record, such as the marker that ends a transaction.
    pub fn advance(&mut self, position: Position) {
        if let Some(partition) = self.partitions.get_mut(&position.partition) {
            partition.position = partition.position.max(Some(position.offset));
        }
    }

    /// Hands out a retry that is due, or else the oldest new record. The flag is true for a retry.
    pub fn take(&mut self, now: Monotonic) -> Option<(Ticket, T, bool)> {
        loop {
            let due = self.next_retry().is_some_and(|at| at <= now);
            let ticket = if due { self.retries.pop_first()?.1 } else { self.ready.pop_front()? };
            if let Some(partition) = self.partitions.get_mut(&ticket.position.partition)
                && !partition.revoked
                && let Some(unfinished) = partition.unfinished.get_mut(&ticket.position.offset)
            {
                partition.in_progress += 1;
                let again = std::mem::replace(&mut unfinished.delivered, true);
                return Some((ticket, unfinished.record.clone(), again));
            }
        }
    }

    /// Returns when the earliest retry is due.
    pub fn next_retry(&self) -> Option<Monotonic> {
        self.retries.first().map(|(at, _)| *at)
    }

    /// Returns true if the ticket's partition is revoked, so that its next owner reads the record again.
    pub fn is_stale(&self, ticket: &Ticket) -> bool {
        let partition = self.partitions.get(&ticket.position.partition);
        partition.is_none_or(|partition| partition.revoked || partition.assignment != ticket.assignment)
    }

    /// Marks a record as finished. Fails, and changes nothing, if the ticket's assignment has ended.
    #[expect(clippy::needless_pass_by_value, reason = "a ticket can be used only once")]
    pub fn finish(&mut self, ticket: Ticket) -> Result<(), ReceiptLost> {
        if let Some(finished) = self.partition_of_ticket(&ticket)?.unfinished.remove(&ticket.position.offset)
        {
            self.records -= 1;
            self.bytes -= finished.bytes;
        }
        Ok(())
    }

    /// Hands the record out again at `at`. No commit passes the record meanwhile. Fails like [`Offsets::finish`].
    pub fn retry(&mut self, ticket: Ticket, at: Monotonic) -> Result<(), ReceiptLost> {
        self.partition_of_ticket(&ticket)?;
        if !Safeguard::RetryFromMemory.is_disabled_by_test() {
            self.retries.insert((at, ticket));
        }
        Ok(())
    }

    fn partition_of_ticket(&mut self, ticket: &Ticket) -> Result<&mut PartitionState<T>, ReceiptLost> {
        let number = ticket.position.partition;
        match self.partitions.get_mut(&number) {
            Some(partition)
                if partition.assignment == ticket.assignment
                    || Safeguard::AssignmentFence.is_disabled_by_test() =>
            {
                partition.in_progress = partition.in_progress.saturating_sub(1);
                Ok(partition)
            }
            _ => Err(ReceiptLost(format!("partition {number} was revoked from this consumer"))),
        }
    }

    /// Returns the offsets that have changed since the last call. The caller commits them.
    pub fn commits(&mut self) -> Vec<Position> {
        let changed = self.partitions.iter_mut().filter_map(|(number, partition)| {
            let prefix = partition.finished_prefix()?;
            (partition.committed.replace(prefix) != Some(prefix)).then(|| Position::new(*number, prefix))
        });
        changed.collect()
    }

    /// Makes the next [`Offsets::commits`] return every partition.
    pub fn commit_failed(&mut self) {
        for partition in
            self.partitions.values_mut().filter(|_| !Safeguard::CommitAgain.is_disabled_by_test())
        {
            partition.committed = None;
        }
    }
}
