//! Applies a batch in as few transactions as possible, and splits it when an operation fails.
//!
//! ```text
//! distinct keys ─► transaction ─► all applied
//!                    ├ a key exists ─► read all markers ─► remove duplicates and conflicts, retry the rest
//!                    ├ a known operation failed ─► split: before it, itself, after it
//!                    └ an unknown operation failed ─► split in halves
//! ```
//!
//! Operations keep their order, except that a duplicate waits for the first operation with its key.

use std::collections::{HashMap, VecDeque};

use crate::inbox::transaction::{self, Halt, classify};
use crate::inbox::{
    FailureOrigin, Handler, InboxFailure, ProcessError, Processed, Success, Work, is_reprocessed,
};
use crate::operation::{Operation, StoredMarker};
use crate::ports::{InboxStore, StoreError};
use crate::safeguard::Safeguard;

/// Maximum number of runs of a group that is rolled back because of other transactions.
const CONTENDED_TRIES: u32 = 5;

type OperationResult = Result<Success, InboxFailure>;

/// Indexes of operations with distinct keys that run in one transaction.
struct OperationGroup {
    members: Vec<usize>,
    /// Whether to read the markers first.
    read_markers: bool,
    /// Number of rollbacks so far.
    tries: u32,
}

/// Returns one result per operation, in order. `look_first` reads the markers before the first transaction.
/// `aggregates` is empty, or has the aggregate of each operation.
pub(super) async fn run<S, H>(
    store: &S,
    work: &[Work<'_, H>],
    aggregates: &[Option<String>],
    look_first: bool,
) -> Vec<OperationResult>
where
    S: InboxStore,
    H: Handler<S::Transaction>,
{
    let mut batch = InboxBatch { store, work, aggregates, results: vec![None; work.len()] };
    let mut queue = rounds(work, look_first);
    while let Some(mut group) = queue.pop_front() {
        batch.hold_back_followers(&mut group);
        if group.members.len() > 1 && batch.follows_failures(group.members[0]) {
            // In a run of bad messages, each would otherwise fail twice: in its group, and then alone.
            split(group, &[1], &mut queue);
            continue;
        }
        if let Err(failure) = batch.attempt_group(group, &mut queue).await {
            // The database failed, and the remaining groups would fail in the same way.
            batch.fail_the_rest(&failure);
            break;
        }
    }
    batch.end_reprocessing().await;
    batch.results.into_iter().map(|result| result.expect("every operation has a result")).collect()
}

/// Puts operations with the same key into successive groups, so that later ones find the first one's marker.
fn rounds<H>(work: &[Work<'_, H>], look_first: bool) -> VecDeque<OperationGroup> {
    let mut rounds: VecDeque<OperationGroup> = VecDeque::new();
    let mut seen: HashMap<&str, usize> = HashMap::new();
    for (index, work) in work.iter().enumerate() {
        let mut round = *seen.entry(work.operation.key.as_str()).and_modify(|round| *round += 1).or_insert(0);
        if Safeguard::CopiesInTurn.is_disabled_by_test() {
            round = 0;
        }
        if round == rounds.len() {
            rounds.push_back(OperationGroup {
                members: Vec::new(),
                read_markers: look_first || round > 0,
                tries: 0,
            });
        }
        rounds[round].members.push(index);
    }
    rounds
}

/// Splits a group at the given indexes, and puts the pieces at the front of the queue in order.
fn split(mut group: OperationGroup, places: &[usize], queue: &mut VecDeque<OperationGroup>) {
    for &place in places.iter().rev() {
        let members = group.members.split_off(place);
        queue.push_front(OperationGroup { members, read_markers: group.read_markers, tries: 0 });
    }
    queue.push_front(OperationGroup { tries: 0, ..group });
}

fn halt_for_read(operations: usize, error: StoreError) -> Halt {
    if matches!(error, StoreError::Unavailable(_)) {
        Halt::NotBegun(error)
    } else {
        transaction::halt_for_error(operations, None, classify(error))
    }
}

struct InboxBatch<'a, S, H> {
    store: &'a S,
    work: &'a [Work<'a, H>],
    aggregates: &'a [Option<String>],
    results: Vec<Option<OperationResult>>,
}

impl<S, H> InboxBatch<'_, S, H>
where
    S: InboxStore,
    H: Handler<S::Transaction>,
{
    /// Removes the operations that follow a failed one of their aggregate from the group, and gives them its failure.
    fn hold_back_followers(&mut self, group: &mut OperationGroup) {
        let mut first_failures: HashMap<&str, usize> = HashMap::new();
        for (index, (aggregate, result)) in self.aggregates.iter().zip(&self.results).enumerate() {
            if let (Some(aggregate), Some(Err(failure))) = (aggregate, result)
                && failure.cause != FailureOrigin::Guard
            {
                first_failures.entry(aggregate).or_insert(index);
            }
        }
        if first_failures.is_empty() {
            return;
        }

        group.members.retain(|&index| {
            let failed =
                self.aggregates[index].as_deref().and_then(|aggregate| first_failures.get(aggregate));
            let Some(&failed) = failed.filter(|failed| **failed < index) else { return true };
            let failure = self.results[failed].clone();
            self.results[index] = failure;
            false
        });
    }

    /// Returns whether the handlers of the two operations before this one have failed.
    fn follows_failures(&self, index: usize) -> bool {
        let has_failed = |result: &Option<OperationResult>| {
            matches!(result, Some(Err(InboxFailure { error: ProcessError::Handler(_), .. })))
        };
        self.results[..index].last_chunk::<2>().is_some_and(|previous| previous.iter().all(has_failed))
    }

    /// Attempts one group. An error is a database failure that affects all remaining groups.
    async fn attempt_group(
        &mut self,
        mut group: OperationGroup,
        queue: &mut VecDeque<OperationGroup>,
    ) -> Result<(), InboxFailure> {
        if let Err(halt) = self.read_former_markers(&mut group).await {
            return self.handle_halt(halt, group, queue);
        }
        if group.read_markers && !group.members.is_empty() {
            let halt = self.read_markers(&mut group).await;
            if let Err(halt) = halt {
                return self.handle_halt(halt, group, queue);
            }
            self.hold_back_followers(&mut group);
        }
        if group.members.is_empty() {
            return Ok(());
        }

        let work: Vec<Work<'_, H>> = group.members.iter().map(|&index| self.work[index]).collect();
        match transaction::apply(self.store, &work).await {
            Ok(()) => {
                for &index in &group.members {
                    self.results[index] = Some(Ok(Processed::Applied.into()));
                }
                Ok(())
            }
            // A guard has found a new key with the last applied version. Record that conflict after the rollback.
            Err(Halt::Operation(_, Ok(Success { processed: Processed::Conflict, .. })))
                if work.len() == 1 =>
            {
                let recorded = self.judge_reused_version(work[0]).await;
                self.results[group.members[0]] =
                    Some(recorded.map(Success::from).map_err(|error| classify(error).into()));
                Ok(())
            }
            Err(halt) => self.handle_halt(halt, group, queue),
        }
    }

    /// Removes the operations that were applied under a former key from the group. An operator has decided about a
    /// reprocessed conflict, so that one stays.
    async fn read_former_markers(&mut self, group: &mut OperationGroup) -> Result<(), Halt> {
        let mut lookups = Vec::new();
        for &index in &group.members {
            let Work { operation, message, handler } = self.work[index];
            let former_keys = handler.former_keys().iter().filter(|former| former.key != operation.key);
            for former in former_keys.filter(|_| !is_reprocessed(message)) {
                lookups.push((index, former, Operation { key: former.key.clone(), ..operation.clone() }));
            }
        }
        if lookups.is_empty() {
            return Ok(());
        }

        let operations: Vec<_> = lookups.iter().map(|(_, _, operation)| operation).collect();
        let markers = self.store.markers(&operations).await;
        let markers = markers.map_err(|error| halt_for_read(group.members.len(), error))?;
        for ((index, former, operation), marker) in lookups.iter().zip(markers) {
            if marker.is_some_and(|marker| former.is_applied(operation, &marker)) {
                self.results[*index] = Some(Ok(Processed::Duplicate.into()));
            }
        }
        group.members.retain(|&index| self.results[index].is_none());
        Ok(())
    }

    /// Reads the markers, and removes duplicates and conflicts from the group.
    async fn read_markers(&mut self, group: &mut OperationGroup) -> Result<(), Halt> {
        let operations: Vec<_> = group.members.iter().map(|&index| self.work[index].operation).collect();
        let markers = self.store.markers(&operations).await;
        let markers = markers.map_err(|error| halt_for_read(operations.len(), error))?;

        let mut to_apply = Vec::with_capacity(group.members.len());
        for (&index, marker) in group.members.iter().zip(markers) {
            let Some(marker) = marker else {
                to_apply.push(index);
                continue;
            };

            let work = self.work[index];
            let result = match work.operation.same_as(&marker) {
                Ok(true) => Ok(Processed::Duplicate),
                Ok(false) if Safeguard::ConflictIsRecorded.is_disabled_by_test() => Ok(Processed::Duplicate),
                Ok(false) => match self.judge_other_content(work, &marker).await {
                    Ok(Some(processed)) => Ok(processed),
                    Ok(None) => {
                        to_apply.push(index);
                        continue;
                    }
                    Err(_) if Safeguard::ConflictRecordCommitted.is_disabled_by_test() => {
                        Ok(Processed::Conflict)
                    }
                    Err(error) => Err(classify(error)),
                },
                // The message is valid. It waits until the config includes that comparison version.
                Err(unknown) => Err(ProcessError::Store(StoreError::Schema(unknown.to_string()))),
            };
            self.results[index] = Some(result.map(Success::from).map_err(InboxFailure::from));
        }

        group.members = to_apply;
        Ok(())
    }

    /// Returns the result of an operation whose key has a marker with other content, or `None` to replace that marker.
    async fn judge_other_content(
        &self,
        work: Work<'_, H>,
        marker: &StoredMarker,
    ) -> Result<Option<Processed>, StoreError> {
        if self.store.is_reprocessing(work.operation).await? {
            // Only the parked copy is applied, because only its push has an id of its own. Another copy is no new
            // conflict, or `on_conflict = "stop"` would stop the consumer before it reaches the parked one.
            return Ok((!is_reprocessed(work.message)).then_some(Processed::Duplicate));
        }
        self.store.record_conflict(work.operation, work.message, marker).await?;
        Ok(Some(Processed::Conflict))
    }

    /// Records the conflict of a reused version, unless a parked copy of the message is about to be applied.
    async fn judge_reused_version(&self, work: Work<'_, H>) -> Result<Processed, StoreError> {
        if self.store.is_reprocessing(work.operation).await? {
            return Ok(Processed::Duplicate);
        }
        self.store.record_reused_version(work.operation, work.message).await?;
        Ok(Processed::Conflict)
    }

    /// Records the outcome of each reprocessed message that is finished, although no transaction has committed it.
    async fn end_reprocessing(&mut self) {
        for (work, result) in self.work.iter().zip(&mut self.results) {
            let processed = match result {
                Some(Ok(success)) if is_reprocessed(work.message) => success.processed,
                Some(_) | None => continue,
            };
            let is_applied = match processed {
                Processed::Duplicate => true,
                Processed::Stale => false,
                Processed::Applied | Processed::Conflict => continue,
            };
            if let Err(error) = self.store.end_reprocessing(work.operation, is_applied).await {
                *result = Some(Err(classify(error).into()));
            }
        }
    }

    /// Acts on a rollback: queues the group again, whole or in pieces, or records its results. An error is a
    /// database failure that affects all remaining groups.
    fn handle_halt(
        &mut self,
        halt: Halt,
        mut group: OperationGroup,
        queue: &mut VecDeque<OperationGroup>,
    ) -> Result<(), InboxFailure> {
        group.tries += 1;
        match halt {
            // A key already has a marker.
            Halt::MarkerExists if group.tries < CONTENDED_TRIES => {
                group.read_markers = true;
                queue.push_front(group);
            }
            // The key existed on every attempt, but its writer rolled back before each read.
            Halt::MarkerExists => {
                let contended = StoreError::Contended(
                    "another transaction repeatedly inserted this deduplication record and rolled back"
                        .into(),
                );
                self.fail_members(&group.members, &ProcessError::Store(contended));
            }
            // One known operation was not applied. Its result is final only if it ran alone.
            Halt::Operation(at, result) if group.members.len() == 1 => {
                self.results[group.members[at]] = Some(result);
            }
            Halt::Operation(at, _) => split(group, &[at, at + 1], queue),
            Halt::UnknownOperation => {
                let middle = group.members.len() / 2;
                split(group, &[middle], queue);
            }
            Halt::Database(ProcessError::Store(StoreError::Contended(_)))
                if group.tries < CONTENDED_TRIES =>
            {
                queue.push_front(group);
            }
            Halt::NotBegun(error) => {
                return Err(InboxFailure {
                    error: ProcessError::Store(error),
                    cause: FailureOrigin::NotBegun,
                });
            }
            Halt::Database(error) => {
                self.fail_members(&group.members, &error);
                // The other groups were not part of that COMMIT.
                return Err(match error {
                    ProcessError::CommitUnknown(cause) => {
                        ProcessError::Store(StoreError::Unavailable(cause.to_string())).into()
                    }
                    other => other.into(),
                });
            }
        }
        Ok(())
    }

    fn fail_members(&mut self, members: &[usize], error: &ProcessError) {
        for &index in members {
            self.results[index] = Some(Err(error.clone().into()));
        }
    }

    fn fail_the_rest(&mut self, failure: &InboxFailure) {
        for result in &mut self.results {
            result.get_or_insert_with(|| Err(failure.clone()));
        }
    }
}
