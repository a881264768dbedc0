//! Makes deliveries wait for the earlier ones of their aggregate, as `order.rs` demands.
//!
//! | The failed delivery is | The later deliveries of its aggregate |
//! |---|---|
//! | in the same batch | are not attempted (`inbox/batch.rs`), and go into the batch's next round |
//! | kept in memory | stay in memory too, and the batch keeps its worker queue busy |
//! | parked, or a dead letter | are parked *behind* it, without an attempt |
//!
//! Only the database knows what is parked, because another process or another consumer of the queue may have parked it.
//! So each round begins with a read, unless no delivery has an aggregate. [`Parking::followers_in_turn`] returns the
//! waiting deliveries in order once their wait has ended, and that read checks them again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::order::ConsumerOrder;
use super::worker::{KeptInMemory, Report, Worker};
use super::{AnyReceipt, News, WorkerContext};
use crate::delivery::{Message, Receipt, ReceiptLost};
use crate::filter::DuplicateFilter;
use crate::inbox::{Failed, FailureOrigin, ProcessError, Unit};
use crate::ports::{
    Destination, Holder, InboxStore, NEVER_DUE, ParkDelivery, ParkReason, Parking, StoreError,
};

/// While the table of parked deliveries is missing, it is read only this often, because databases log each error.
const MISSING_TABLE_INTERVAL: Duration = Duration::from_secs(30);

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
    pub(super) fn append(&mut self, later: Self, order: &ConsumerOrder) {
        for (failed, operation, handler) in later.in_memory {
            if self.has_stopped(order.held_by(&failed, Some(&operation)).as_deref()) {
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

/// The parked rows that hold back the aggregates of a batch.
#[derive(Default)]
struct Holders {
    /// For the aggregates of parked deliveries: the ids of the rows, and whether each is leased.
    rows: BTreeMap<String, BTreeMap<i64, bool>>,
    /// Those of the other aggregates that have any row.
    held: BTreeSet<String>,
}

impl Holders {
    /// Returns the name under which a delivery must wait. Otherwise its own row no longer holds back the rest of the batch.
    fn take_turn<'n, R, S: Parking>(
        &mut self,
        names: &'n [String],
        receipt: &AnyReceipt<R, S>,
    ) -> Option<&'n String> {
        let rows_of = |name: &String| self.rows.get(name).into_iter().flat_map(BTreeMap::keys);
        let Some((id, reason)) = receipt.parked_row() else {
            return names.iter().find(|name| self.held.contains(*name) || rows_of(name).next().is_some());
        };

        // A dead letter that has not kept its place gets a new row. It is older than the others, which may be failing for
        // lack of it.
        if reason == ParkReason::Requeued && !names.iter().flat_map(rows_of).any(|row| *row == id) {
            return None;
        }
        if let Some(name) = names.iter().find(|name| rows_of(name).next().is_some_and(|first| *first < id)) {
            return Some(name);
        }
        for name in names {
            if let Some(rows) = self.rows.get_mut(name).filter(|rows| rows.get(&id) == Some(&true)) {
                rows.remove(&id);
            }
        }
        None
    }
}

/// The row of a delivery that waits for its turn.
struct FollowerRow {
    /// The name under which the earlier delivery is parked.
    aggregate: String,
    key: String,
    detail: String,
    attempts: u32,
}

impl FollowerRow {
    /// `message` is a placeholder, for which [`Failed::park`] substitutes the real one.
    fn to_park<'a>(&'a self, consumer: &'a str, message: &'a Message) -> ParkDelivery<'a> {
        ParkDelivery {
            consumer,
            business_key: Some(&self.key),
            message,
            reason: ParkReason::Behind,
            detail: &self.detail,
            attempts: self.attempts,
            step: None,
            aggregate: Some(&self.aggregate),
            delay: NEVER_DUE,
        }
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
        let names: Vec<Vec<String>> = units.iter().map(|unit| self.order.awaited_names(unit)).collect();
        let are_parked: Vec<bool> =
            units.iter().map(|it| it.delivery.receipt.parked_row().is_some()).collect();
        let mut holders = self.read_holders(&names, &are_parked).await;

        let mut in_turn = Vec::with_capacity(units.len());
        let mut waiting = Vec::new();
        for (unit, names) in units.into_iter().zip(names) {
            match (&mut holders, names.first()) {
                (_, None) => in_turn.push(unit),
                (Ok(holders), Some(_)) => match holders.take_turn(&names, &unit.delivery.receipt) {
                    None => in_turn.push(unit),
                    Some(name) => waiting.push((unit, name.clone())),
                },
                (Err(_), Some(name)) if unfinished.stopped.contains(name) => unfinished.followers.push(unit),
                (Err(error), Some(name)) => {
                    let mut failed = Failed::refused(unit.delivery, "");
                    failed.cause = FailureOrigin::NotBegun;
                    failed.error = ProcessError::Store(error.clone());
                    unfinished.stopped.insert(name.clone());
                    unfinished.in_memory.push((failed, unit.operation, unit.handler));
                }
            }
        }

        if !waiting.is_empty() {
            in_turn.extend(self.park_behind(waiting, unfinished, report).await);
        }
        in_turn
    }

    /// Reads what holds back the aggregates in `names`. Only a parked delivery can be ahead of some of those rows.
    async fn read_holders(&self, names: &[Vec<String>], are_parked: &[bool]) -> Result<Holders, StoreError> {
        let mut has_parked = BTreeMap::<&str, bool>::new();
        for (names, is_parked) in names.iter().zip(are_parked) {
            for name in names {
                *has_parked.entry(name).or_default() |= is_parked;
            }
        }
        let now = self.surroundings.now();
        if now < *self.table_missing_until() {
            return Ok(Holders::default());
        }

        let (of_parked, others): (Vec<&str>, Vec<&str>) =
            has_parked.keys().partition(|name| has_parked[*name]);
        let store = self.inbox.store();
        let reading = async {
            let mut holders = Holders::default();
            if !others.is_empty() {
                holders.held.extend(store.held_aggregates(&self.queue_consumers, &others).await?);
            }
            if !of_parked.is_empty() {
                for Holder { aggregate, id, is_leased } in
                    store.holders(&self.queue_consumers, &of_parked).await?
                {
                    holders.rows.entry(aggregate).or_default().insert(id, is_leased);
                }
            }
            Ok(holders)
        };
        match reading.await {
            // Without the table, no delivery is parked.
            Err(StoreError::Schema(_)) => {
                *self.table_missing_until() = now.plus(MISSING_TABLE_INTERVAL);
                Ok(Holders::default())
            }
            read => read,
        }
    }

    /// Parks deliveries until it is their turn, each under the given name and without counting an attempt. Returns those
    /// that are too large for that. In memory, they would block the retry that they wait for.
    async fn park_behind<R: Receipt, H>(
        &self,
        waiting: Vec<(Unit<R, H>, String)>,
        unfinished: &mut Unfinished<R, H>,
        report: &mut Report,
    ) -> Vec<Unit<R, H>> {
        let mut all = Vec::new();
        let mut rest = Vec::new();
        for (Unit { delivery, operation, handler }, aggregate) in waiting {
            let detail = format!(
                "waits until an earlier message of aggregate {aggregate:?} is applied, discarded or skipped"
            );
            let failed = Failed::refused(delivery, detail.clone());
            let attempts = self.failed_attempts(&failed, Some(&operation.key));
            let reason = ParkReason::Behind;
            self.report_news(&News::Parking { operation: &operation, reason, detail: &detail, attempts });
            rest.push((
                FollowerRow { aggregate, key: operation.key.clone(), detail, attempts },
                operation,
                handler,
            ));
            all.push(failed);
        }

        // One transaction for all, so that a blocked aggregate's messages pass as fast as healthy ones.
        let store = self.inbox.store();
        let placeholder = Message::default();
        let were_parked: Vec<bool> = all.iter().map(|failed| failed.refusals().is_some()).collect();
        let rows = rest.iter().map(|(row, ..)| row.to_park(&self.name, &placeholder)).collect();
        let all = match Failed::park_all(all, store, rows).await {
            Ok(acks) => {
                for (ack, was_parked) in acks.iter().zip(were_parked) {
                    report.count_parked(ack, was_parked);
                }
                return Vec::new();
            }
            Err(all) => all,
        };

        let mut too_large = Vec::new();
        // Parking a later delivery of these aggregates would put it ahead of the one that is too large.
        let mut overtaking = BTreeSet::new();
        for ((failed, (row, operation, handler)), was_parked) in all.into_iter().zip(rest).zip(were_parked) {
            let aggregate = self.order.aggregate(Some(&operation), &failed.message).unwrap_or_default();
            if unfinished.stopped.contains(&aggregate) || overtaking.contains(&aggregate) {
                unfinished.followers.push(Unit { delivery: failed.again(), operation, handler });
                continue;
            }

            let (mut failed, error) = match failed.park(store, row.to_park(&self.name, &placeholder)).await {
                Ok(ack) => {
                    report.count_parked(&ack, was_parked);
                    continue;
                }
                Err(not_parked) => not_parked,
            };
            self.report_news(&News::NotParked { operation: &operation, error: &error });
            if matches!(error, StoreError::Schema(_) | StoreError::Data(_)) {
                overtaking.insert(aggregate);
                too_large.push(Unit { delivery: failed.again(), operation, handler });
            } else {
                failed.error = ProcessError::Store(error);
                unfinished.stopped.insert(aggregate);
                unfinished.in_memory.push((failed, operation, handler));
            }
        }
        too_large
    }
}

impl Report {
    /// Counts a parked delivery. Parking it again ends its lease, so its receipt has nothing left to acknowledge.
    pub(super) fn count_parked(&mut self, ack: &Result<(), ReceiptLost>, was_parked: bool) {
        self.totals.parked += 1;
        self.totals.receipts_lost += u64::from(ack.is_err() && !was_parked);
    }
}
