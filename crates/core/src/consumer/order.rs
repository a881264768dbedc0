//! Keeps the order of an aggregate's deliveries while one of them fails.
//!
//! | The failed delivery is | The later deliveries of its aggregate |
//! |---|---|
//! | in the same batch | are not attempted (`inbox/batch.rs`), and go into the batch's next round |
//! | kept in memory | stay in memory too, and the batch keeps its worker queue busy |
//! | parked | are parked *behind* it, without an attempt |
//!
//! Only the database knows what is parked, because another process may have parked it. So each round begins with
//! one read of [`Parking::holders`], unless no delivery has an aggregate. [`Parking::due`] returns the waiting
//! deliveries in order once their wait has ended, and that read checks them again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use sha2::{Digest, Sha256};

use super::worker::{KeptInMemory, Report, RetryPlan, Worker};
use super::{AnyReceipt, News, WorkerContext};
use crate::delivery::{Message, Receipt};
use crate::filter::DuplicateFilter;
use crate::guard::Step;
use crate::inbox::{Failed, FailureOrigin, ProcessError, Unit};
use crate::operation::Operation;
use crate::ports::{Destination, HOLD_BACK_MAX, Holder, InboxStore, ParkReason, Parking, StoreError};

pub(super) const AGGREGATE_ID: &str = "consign-aggregate-id";
const AGGREGATE_TYPE: &str = "consign-aggregate-type";

/// The length of the column that stores the aggregate of a parked delivery.
const NAME_BYTES_MAX: usize = 255;

/// While the table of parked deliveries is missing, it is read only this often, because databases log each error.
const MISSING_TABLE_INTERVAL: Duration = Duration::from_secs(30);

/// Returns the name of a message's aggregate: that of its guard, of its event, or else its record's key.
///
/// The name is stored, so it must not change between releases. It is a hash unless every database can store it.
pub fn aggregate_of(operation: Option<&Operation>, message: &Message) -> Option<String> {
    let header = |name| message.header(name).filter(|value| !value.is_empty());
    let guard = operation.and_then(|operation| operation.guard.as_ref());
    let name = match (guard, header(AGGREGATE_ID)) {
        (Some(guard), _) => guard.aggregate.clone(),
        (None, Some(id)) => {
            header(AGGREGATE_TYPE).map_or_else(|| id.to_owned(), |kind| format!("{kind}:{id}"))
        }
        (None, None) => message.key().filter(|key| !key.is_empty())?.to_owned(),
    };
    let is_storable = name.len() <= NAME_BYTES_MAX && name.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    Some(if is_storable { name } else { format!("sha256:{}", hex::encode(Sha256::digest(&name))) })
}

/// Returns the aggregate in which a delivery takes its turn, unless its broker or its guard keeps the order.
fn ordered_aggregate(operation: &Operation, message: &Message, stays_with_broker: bool) -> Option<String> {
    let is_sequential =
        operation.guard.as_ref().is_some_and(|guard| matches!(guard.step, Step::Sequential { .. }));
    if is_sequential || stays_with_broker { None } else { aggregate_of(Some(operation), message) }
}

/// Returns the aggregate whose earlier deliveries this one must wait for.
pub(super) fn awaited_aggregate<R: Receipt, H>(unit: &Unit<R, H>) -> Option<String> {
    ordered_aggregate(&unit.operation, &unit.delivery.message, unit.delivery.receipt.stays_with_broker())
}

/// Returns the aggregate that a failed delivery holds back. A delivery that a guard has refused holds back none.
pub(super) fn held_aggregate<R: Receipt>(failed: &Failed<R>, operation: &Operation) -> Option<String> {
    ordered_aggregate(operation, &failed.message, failed.stays_with_broker())
        .filter(|_| failed.cause != FailureOrigin::Guard)
}

/// The deliveries that one attempt at a batch leaves for the next.
pub(super) struct Unfinished<R, H> {
    /// The deliveries that have failed, and could not be parked.
    pub(super) in_memory: Vec<KeptInMemory<R, H>>,
    /// The deliveries that follow a failed one of their aggregate, in order.
    pub(super) followers: Vec<Unit<R, H>>,
    /// The aggregates in which a delivery has failed during this attempt.
    pub(super) stopped: BTreeSet<String>,
}

impl<R, H> Default for Unfinished<R, H> {
    fn default() -> Self {
        Self { in_memory: Vec::new(), followers: Vec::new(), stopped: BTreeSet::new() }
    }
}

impl<R: Receipt, H> Unfinished<R, H> {
    /// Adds deliveries that follow those of `self` in their aggregates.
    pub(super) fn append(&mut self, later: Self) {
        for (failed, operation, handler) in later.in_memory {
            if self.has_stopped(held_aggregate(&failed, &operation).as_deref()) {
                self.followers.push(Unit { delivery: failed.again(), operation, handler });
            } else {
                self.in_memory.push((failed, operation, handler));
            }
        }
        self.followers.extend(later.followers);
    }

    pub(super) fn has_stopped(&self, aggregate: Option<&str>) -> bool {
        aggregate.is_some_and(|aggregate| self.stopped.contains(aggregate))
    }
}

/// For each aggregate, the ids of the parked rows that hold it back, and whether each is leased.
struct Holders(BTreeMap<String, BTreeMap<i64, bool>>);

impl Holders {
    fn new(holders: Vec<Holder>) -> Self {
        let mut rows = BTreeMap::<_, BTreeMap<_, _>>::new();
        for Holder { aggregate, id, is_leased } in holders {
            rows.entry(aggregate).or_default().insert(id, is_leased);
        }
        Self(rows)
    }

    /// Returns whether it is this delivery's turn. If so, its own row no longer holds back the rest of the batch.
    fn take_turn<R, S: Parking>(&mut self, aggregate: &str, receipt: &AnyReceipt<R, S>) -> bool {
        let Some(rows) = self.0.get_mut(aggregate) else { return true };
        let Some((id, reason)) = receipt.parked_row() else { return rows.is_empty() };
        // A requeued dead letter has a new row, but is older than the others, which may be failing for lack of it.
        let is_next = reason == ParkReason::Requeued || rows.range(..id).next().is_none();
        if is_next && rows.get(&id) == Some(&true) {
            rows.remove(&id);
        }
        is_next
    }
}

impl<S, D, F, E> Worker<S, D, F, E>
where
    S: InboxStore + Parking,
    D: Destination,
    F: DuplicateFilter,
    E: WorkerContext,
{
    /// Returns the deliveries whose turn it is. Parks the others, or adds them to `unfinished` if the database fails.
    pub(super) async fn filter_in_turn<R: Receipt, H>(
        &self,
        units: Vec<Unit<AnyReceipt<R, S>, H>>,
        unfinished: &mut Unfinished<AnyReceipt<R, S>, H>,
        report: &mut Report,
    ) -> Vec<Unit<AnyReceipt<R, S>, H>> {
        let aggregates: Vec<Option<String>> = units.iter().map(awaited_aggregate).collect();
        let mut holders = match self.read_holders(&aggregates).await {
            Ok(holders) if holders.is_empty() => return units,
            holders => holders.map(Holders::new),
        };

        let mut in_turn = Vec::with_capacity(units.len());
        // Aggregates with a delivery in `in_turn` that is out of turn. Parking a later one would put it first.
        let mut overtaking = BTreeSet::new();
        for (unit, aggregate) in units.into_iter().zip(aggregates) {
            let Some(aggregate) = aggregate else {
                in_turn.push(unit);
                continue;
            };
            if unfinished.stopped.contains(&aggregate) || overtaking.contains(&aggregate) {
                unfinished.followers.push(unit);
                continue;
            }
            let has_turn =
                holders.as_mut().map(|holders| holders.take_turn(&aggregate, &unit.delivery.receipt));
            let has_turn = has_turn.map_err(|error| error.clone());
            if has_turn == Ok(true) {
                in_turn.push(unit);
                continue;
            }

            let Unit { delivery, operation, handler } = unit;
            let mut failed = Failed::refused(delivery, describe_wait(&aggregate));
            let error = if let Err(error) = has_turn {
                failed.cause = FailureOrigin::NotBegun;
                error
            } else {
                let Err((unparked, error)) = self.park_behind(failed, &operation, report).await else {
                    continue;
                };
                failed = unparked;
                error
            };

            if failed.cause != FailureOrigin::NotBegun
                && matches!(error, StoreError::Schema(_) | StoreError::Data(_))
            {
                // The message is too large to be parked. In memory, it would block the retry that it waits for.
                overtaking.insert(aggregate);
                in_turn.push(Unit { delivery: failed.again(), operation, handler });
            } else {
                failed.error = ProcessError::Store(error);
                unfinished.stopped.insert(aggregate);
                unfinished.in_memory.push((failed, operation, handler));
            }
        }
        in_turn
    }

    async fn read_holders(&self, aggregates: &[Option<String>]) -> Result<Vec<Holder>, StoreError> {
        let mut distinct: Vec<&str> = aggregates.iter().flatten().map(String::as_str).collect();
        distinct.sort_unstable();
        distinct.dedup();
        let now = self.surroundings.now();
        if distinct.is_empty() || now < *self.table_missing_until() {
            return Ok(Vec::new());
        }

        match self.inbox.store().holders(&self.name, &distinct).await {
            // Without the table, no delivery is parked.
            Err(StoreError::Schema(_)) => {
                *self.table_missing_until() = now.plus(MISSING_TABLE_INTERVAL);
                Ok(Vec::new())
            }
            read => read,
        }
    }

    /// Parks a delivery until it is its turn, without counting an attempt.
    async fn park_behind<R: Receipt>(
        &self,
        failed: Failed<R>,
        operation: &Operation,
        report: &mut Report,
    ) -> Result<(), (Failed<R>, StoreError)> {
        // This makes the batches from the broker small, so that the waiting deliveries can catch up later.
        report.course.refused += 1;
        let reason = ParkReason::Behind;
        let attempts = self.failed_attempts(&failed, Some(&operation.key));
        self.report_news(&News::Parking { operation, reason, detail: &failed.error.to_string(), attempts });

        // A release with data format 9 or earlier does not know the reason, and applies the delivery after the delay.
        let plan = RetryPlan { reason, attempts, delay: HOLD_BACK_MAX, in_memory: true };
        let parked = self.park(failed, Some(operation), plan, report).await;
        parked.inspect_err(|(_, error)| self.report_news(&News::NotParked { operation, error }))
    }
}

fn describe_wait(aggregate: &str) -> String {
    format!(
        "waits until an earlier message of aggregate {aggregate:?} is applied or becomes a dead letter, for about {} \
         minutes at most",
        HOLD_BACK_MAX.as_secs() / 60
    )
}
