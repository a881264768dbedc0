//! Processes a batch: runs its transactions, then acknowledges, parks or dead-letters each delivery.
//!
//! A delivery that can be neither finished nor parked, as during a database outage, is kept *in memory*: it
//! stays unacknowledged, and the worker retries it.
//!
//! A delivery that *stays with the broker* is returned instead of parked after a failure, either to keep the order
//! of its queue or because the broker counts the attempts.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use super::attempts::{self, Attempts};
use super::attribution::{Attribution, CircuitReport};
#[cfg(feature = "mutants")]
use super::mutants;
use super::order::ConsumerOrder;
use super::pacing::RetryBudget;
use super::turns::Unfinished;
use super::{AnyReceipt, Batch, ConsumerSettings, ConsumerTotals, Course, DeadLetters, News, WorkerContext};
use crate::delivery::{Delivery, Message, Receipt};
use crate::filter::{DuplicateFilter, Hint};
use crate::inbox::{Concluded, Failed, FailureOrigin, Handler, Inbox, ProcessError, Processed, Unit};
use crate::operation::Operation;
use crate::ports::{Destination, InboxStore, ParkReason, Parking, StoreError};
use crate::safeguard::Safeguard;
use crate::time::Monotonic;

/// Unacknowledged deliveries are parked after this many consecutive failures, which take 15 minutes at most.
/// RabbitMQ closes a channel on which a delivery stays unacknowledged for 30 minutes.
pub(super) const TRIES_IN_MEMORY: u32 = 12;

/// If the database is reachable, deliveries that have failed for this long are parked after one more attempt,
/// so that `consign status` shows their error within a minute.
const STUCK_AFTER: Duration = Duration::from_secs(20);

/// How a failed delivery waits for its next attempt.
#[derive(Clone, Copy)]
pub(super) struct RetryPlan {
    pub(super) reason: ParkReason,
    /// Number of failed attempts that count towards the limit.
    pub(super) attempts: u32,
    pub(super) delay: Duration,
    /// If parking fails, keep the delivery in memory: returning it would raise the broker's delivery count.
    pub(super) in_memory: bool,
}

/// Processes the batches of one consumer. All of the consumer's tasks share one worker.
#[derive(Debug)]
pub struct Worker<S, D, F, E> {
    /// The consumer's name, which is part of every marker's key.
    pub name: String,
    /// The inbox that applies operations.
    pub inbox: Arc<Inbox<S>>,
    /// Where dead letters are sent.
    pub dead_letters: Arc<DeadLetters<D>>,
    /// The filter that avoids write transactions for likely duplicates.
    pub filter: Arc<F>,
    /// The consumer's settings.
    pub settings: ConsumerSettings,
    /// The host process's clock, timers and logging.
    pub surroundings: E,
    /// The order that the consumer keeps.
    pub order: ConsumerOrder,
    /// The names of all consumers of its queue, whose deliveries share one order.
    pub queue_consumers: Vec<String>,
    /// Failed attempts of the deliveries that could not be parked.
    attempts: Mutex<Attempts>,
    /// Recent results, which show whether a message or an outage causes a failure, and the circuit breakers.
    attribution: Mutex<Attribution>,
    retry_budget: Mutex<RetryBudget>,
    /// Until then, the table of parked deliveries is taken to be missing.
    table_missing_until: Mutex<Monotonic>,
}

/// The result of a batch.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The batch's contribution to the consumer's counters.
    pub totals: ConsumerTotals,
    /// Statistics for sizing the next batch.
    pub course: Course,
    /// The aggregates in which a parked delivery may have ended, so that it may be the next one's turn.
    pub freed: BTreeSet<String>,
}

impl<S, D, F, E> Worker<S, D, F, E>
where
    S: InboxStore + Parking,
    D: Destination,
    F: DuplicateFilter,
    E: WorkerContext,
{
    /// Creates a worker with no failure history.
    pub fn new(
        name: impl Into<String>,
        inbox: Arc<Inbox<S>>,
        dead_letters: Arc<DeadLetters<D>>,
        filter: Arc<F>,
        settings: ConsumerSettings,
        surroundings: E,
    ) -> Self {
        let name = name.into();
        let attempts = Mutex::new(Attempts::default());
        let attribution = Mutex::new(Attribution::new(surroundings.now()));
        Self {
            order: ConsumerOrder::default(),
            queue_consumers: vec![name.clone()],
            name,
            inbox,
            dead_letters,
            filter,
            settings,
            surroundings,
            attempts,
            attribution,
            retry_budget: Mutex::default(),
            table_missing_until: Mutex::default(),
        }
    }

    /// Sets the number of parked messages at which a run of data errors slows the fetching.
    #[must_use]
    pub fn with_parked_max(self, parked_max: u32) -> Self {
        self.attribution().parked.max = parked_max;
        self
    }

    /// Sets the order that the consumer keeps, and the names of all consumers of its queue.
    #[must_use]
    pub fn with_order(self, order: ConsumerOrder, queue_consumers: Vec<String>) -> Self {
        Self { order, queue_consumers, ..self }
    }

    /// Returns when to lease the next few parked deliveries, if so many retries fail that they must be paced.
    pub fn next_retry_at(&self) -> Option<Monotonic> {
        self.retry_budget().retry_at(self.surroundings.now())
    }

    /// Returns when to fetch the next probe, if the circuit breaker has slowed the fetching.
    pub fn next_probe_at(&self) -> Option<Monotonic> {
        self.attribution().probe_at()
    }

    /// Processes a batch until every delivery is acknowledged, parked, dead-lettered or returned to the
    /// broker. Retries for as long as the database is unavailable.
    ///
    /// Run this in a task that is never aborted, so that each transaction reaches its COMMIT or ROLLBACK.
    pub async fn process<R: Receipt, H: Handler<S::Transaction>>(
        &self,
        batch: Batch<AnyReceipt<R, S>, H>,
    ) -> Report {
        if let Some((delivery, reason)) = batch.invalid {
            return self.refuse(delivery, reason).await;
        }

        let mut report = Report::default();
        report.course.rows = batch.units.len();
        report.totals.batches = 1;
        let is_parked = |unit: &&Unit<AnyReceipt<R, S>, H>| unit.delivery.receipt.parked_row().is_some();
        let retries = batch.units.iter().filter(is_parked).count();
        report.freed =
            batch.units.iter().filter(is_parked).flat_map(|it| self.order.awaited_names(it)).collect();
        let began = self.surroundings.now();
        self.process_batch(batch, &mut report).await;
        // `refused` counts the failures of all deliveries, and only those of parked ones are charged.
        self.charge_retries(retries.min(report.course.refused), began);
        self.refresh_parked_count().await;
        self.surroundings.resume();
        self.report_open_circuit();
        report
    }

    /// Attempts the batch in rounds. Each round after the first retries the deliveries that were kept in
    /// memory, and takes up those that followed a failed one of their aggregate.
    async fn process_batch<R: Receipt, H: Handler<S::Transaction>>(
        &self,
        batch: Batch<AnyReceipt<R, S>, H>,
        report: &mut Report,
    ) {
        // With `look_first`, the inbox reads the markers before it begins a transaction, because duplicates are
        // likely. `overdue` deliveries have already waited their full time for an earlier version.
        let Batch { mut units, mut look_first, overdue, .. } = batch;
        drop_stale(&mut units, report);
        let mut units = self.filter_admitted(units, report).await;

        let mut tries = 0;
        let mut began = None;
        // True if the deliveries have failed for `STUCK_AFTER` although the database answers.
        let mut stuck = false;
        #[cfg(feature = "mutants")]
        if Safeguard::CommitBeforeAck.is_disabled_by_test() {
            mutants::acknowledge_early(&mut units).await;
        }

        loop {
            // Drop parked deliveries whose lease has expired. Their result could not be recorded under that
            // lease, so they would be processed forever.
            let now = self.surroundings.now();
            let stuck_at = began.get_or_insert(now).plus(STUCK_AFTER);
            units.retain(|unit| !unit.delivery.receipt.is_expired(now));

            let Unfinished { mut in_memory, followers, .. } =
                self.attempt(units, look_first, overdue, report).await;
            // A COMMIT with an unknown outcome may have succeeded.
            look_first = true;

            tries += u32::from(!in_memory.is_empty());
            if tries >= TRIES_IN_MEMORY || stuck {
                in_memory = self.park_stuck(in_memory, tries, report).await;
            }
            let Some((failed, operation, _)) = in_memory.first() else {
                units = followers;
                drop_stale(&mut units, report);
                if units.is_empty() {
                    return;
                }
                continue;
            };

            // Keep the deliveries in memory, so that the broker does not raise their delivery count.
            let rows = in_memory.len() + followers.len();
            self.report_news(&News::InHand { operation, error: &failed.error, rows, tries });
            // If the first delivery can be parked, reading its marker will test whether the database answers.
            let probe = (!failed.stays_with_broker()).then(|| operation.clone());

            let until_stuck = stuck_at.since(self.surroundings.now());
            let pause = if until_stuck.is_zero() {
                self.retry_delay(tries)
            } else {
                self.retry_delay(tries).min(until_stuck)
            };
            // A pause returns false when shutdown begins.
            if !self.surroundings.pause(pause).await {
                for (failed, ..) in in_memory {
                    self.hand_back(failed, Duration::ZERO, report).await;
                }
                for unit in followers {
                    self.return_unprocessed(unit.delivery).await;
                }
                return;
            }

            // Check before the retry, so that deliveries that only waited for an outage are applied in order.
            stuck = match probe.filter(|_| self.surroundings.now() >= stuck_at) {
                Some(operation) => self.inbox.store().marker(&operation).await.is_ok(),
                None => false,
            };

            let again = |(failed, operation, handler): KeptInMemory<AnyReceipt<R, S>, H>| Unit {
                delivery: failed.again(),
                operation,
                handler,
            };
            units = in_memory.into_iter().map(again).chain(followers).collect();
            drop_stale(&mut units, report);
        }
    }

    /// Runs one round: applies the deliveries whose turn it is, and acts on each result.
    async fn attempt<R: Receipt, H: Handler<S::Transaction>>(
        &self,
        units: Vec<Unit<AnyReceipt<R, S>, H>>,
        look_first: bool,
        overdue: bool,
        report: &mut Report,
    ) -> Unfinished<AnyReceipt<R, S>, H> {
        let mut unfinished = Unfinished::default();
        let units = self.filter_in_turn(units, &mut unfinished, report).await;
        // The deliveries that `filter_in_turn` has left follow all of `units` that have their aggregate.
        let later = std::mem::take(&mut unfinished);

        let mut round = self.attribution().begin_round();
        let mut unacknowledged = Vec::new();
        for Concluded { result, operation, handler } in self.run(units, look_first).await {
            let result = match result {
                Ok(committed) if committed.processed != Processed::Conflict => {
                    unacknowledged
                        .push(self.record_committed(committed, &operation, &mut round, report).await);
                    continue;
                }
                result => result,
            };
            // The earlier deliveries are settled first, because a broker that keeps an order expects that.
            self.acknowledge_all(std::mem::take(&mut unacknowledged), report).await;

            let held = result.as_ref().err().and_then(|failed| self.order.held_by(failed, Some(&operation)));
            let result = match result {
                // Only an aggregate's first failure counts, because the later deliveries did not have their turn.
                Err(failed) if unfinished.has_stopped(held.as_deref()) => {
                    unfinished.followers.push(Unit { delivery: failed.again(), operation, handler });
                    continue;
                }
                result => result,
            };
            unfinished.stopped.extend(held);

            let kept = match result {
                Ok(committed) => self.finish_committed(committed, &operation, &mut round, report).await,
                Err(failed) => match &failed.error {
                    // A schema error, or only the handler's statement failed: the message may be the cause.
                    ProcessError::Store(error)
                        if matches!(error, StoreError::Schema(_))
                            || failed.cause == FailureOrigin::Statement =>
                    {
                        self.handle_failure(failed, &operation, overdue, &mut round, report).await
                    }
                    // The database failed, so keep the delivery for the next round.
                    ProcessError::Store(_) | ProcessError::CommitUnknown(_) => Some(failed),
                    #[cfg(feature = "mutants")]
                    ProcessError::Handler(_) | ProcessError::Gap { .. }
                        if report.course.rows > 1 && Safeguard::AckByDelivery.is_disabled_by_test() =>
                    {
                        let _ = mutants::acknowledge_unproven(failed).await;
                        None
                    }
                    ProcessError::Handler(_) | ProcessError::Gap { .. } => {
                        self.handle_failure(failed, &operation, overdue, &mut round, report).await
                    }
                },
            };
            unfinished.in_memory.extend(kept.map(|failed| (failed, operation, handler)));
        }
        self.acknowledge_all(unacknowledged, report).await;
        unfinished.append(later, &self.order);
        unfinished
    }

    /// Parks deliveries that have been unacknowledged for too long, and returns those that must stay in
    /// memory. If the database is unavailable, the consumer stops fetching.
    async fn park_stuck<R: Receipt, H>(
        &self,
        in_memory: Vec<KeptInMemory<R, H>>,
        tries: u32,
        report: &mut Report,
    ) -> Vec<KeptInMemory<R, H>> {
        let mut kept = Vec::new();
        let mut unavailable = false;
        for (failed, operation, handler) in in_memory {
            if failed.cause == FailureOrigin::NotBegun {
                // Parking may work on another connection, but would let later messages overtake a healthy one.
                unavailable |= tries >= TRIES_IN_MEMORY;
                kept.push((failed, operation, handler));
                continue;
            }
            if failed.stays_with_broker() && matches!(failed.error, ProcessError::Handler(_)) {
                // Return the failed delivery so that other messages can proceed.
                self.hand_back(failed, Duration::ZERO, report).await;
                continue;
            }
            if unavailable || failed.stays_with_broker() {
                // These deliveries are not parked, so a marker read tests whether the database is reachable.
                unavailable = unavailable
                    || matches!(self.inbox.store().marker(&operation).await, Err(StoreError::Unavailable(_)));
                kept.push((failed, operation, handler));
                continue;
            }

            let key = operation.key.as_str();
            // Retry soon if the delivery only shared a stuck batch, and late if it is stuck again.
            // Only the receipt of a parked delivery counts `refusals`, its failed attempts.
            let parked_before = failed.refusals().is_some();
            let delay = self.retry_delay(if parked_before { TRIES_IN_MEMORY } else { tries });
            let attempts = self.failed_attempts(&failed, Some(key));
            let wait = RetryPlan { reason: ParkReason::Retry, attempts, delay, in_memory: true };

            let not_parked = match self.park(failed, Some(&operation), wait, report).await {
                Ok(()) => continue,
                // The message or the parking table does not allow parking. Use the remaining tries first.
                Err((failed, StoreError::Data(_) | StoreError::Schema(_))) if tries < TRIES_IN_MEMORY => {
                    failed
                }
                // The message still fails and is too large to park.
                Err((failed, StoreError::Data(_))) => {
                    match self
                        .dead_letter(self.with_attempt_number(failed, Some(key)), Some(key), None, report)
                        .await
                    {
                        Ok(()) => continue,
                        Err(failed) => failed,
                    }
                }
                Err((failed, StoreError::Schema(_))) if matches!(failed.error, ProcessError::Handler(_)) => {
                    self.hand_back(failed, Duration::ZERO, report).await;
                    continue;
                }
                Err((failed, StoreError::Schema(_))) => failed,
                Err((failed, _)) => {
                    unavailable = true;
                    failed
                }
            };
            kept.push((not_parked, operation, handler));
        }

        if unavailable {
            // Stop fetching. `process` resumes it once this batch is done.
            self.surroundings.rest();
        }
        kept
    }

    /// Processes the deliveries. Likely duplicates run separately, because they may need only a read.
    async fn run<R: Receipt, H: Handler<S::Transaction>>(
        &self,
        units: Vec<Unit<R, H>>,
        mut look_first: bool,
    ) -> Vec<Concluded<R, H>> {
        let operations: Vec<&Operation> = units.iter().map(|unit| &unit.operation).collect();
        let hints = self.filter.hints(&operations).await;
        let mut likely_duplicates = Vec::new();
        let mut in_order = Vec::new();
        let mut aggregates = Vec::new();
        for (unit, hint) in units.into_iter().zip(hints) {
            let is_likely_duplicate = match hint {
                Hint::Unknown => false,
                Hint::Repeat | Hint::Contradiction => true,
            };
            // A hint may be wrong, so it must not move a delivery behind later ones of its aggregate.
            let aggregate = self.order.awaited_by(&unit);
            if is_likely_duplicate && aggregate.is_none() {
                likely_duplicates.push(unit);
            } else {
                look_first |= is_likely_duplicate;
                in_order.push(unit);
                aggregates.push(aggregate);
            }
        }

        let mut concluded = self.inbox.process_in_order(in_order, &aggregates, look_first).await;
        #[cfg(feature = "mutants")]
        if Safeguard::HintIsChecked.is_disabled_by_test() {
            concluded.extend(likely_duplicates.drain(..).map(Concluded::believed));
        }
        if !likely_duplicates.is_empty() {
            concluded.extend(self.inbox.process_all(likely_duplicates, true).await);
        }

        let applied = |concluded: &&Concluded<R, H>| {
            let processed = concluded.result.as_ref().map(|committed| committed.processed);
            matches!(processed, Ok(Processed::Applied | Processed::Duplicate))
                || Safeguard::FilterHearsCommits.is_disabled_by_test()
        };
        let remembered: Vec<&Operation> =
            concluded.iter().filter(applied).map(|concluded| &concluded.operation).collect();
        self.filter.remember(&remembered).await;
        concluded
    }

    /// Returns the number of earlier failed attempts, from the receipt or else from memory.
    pub(super) fn failed_attempts<R: Receipt>(&self, failed: &Failed<R>, key: Option<&str>) -> u32 {
        let counted_in_memory =
            || key.map_or(0, |key| self.attempts().of(&attempts::key_of(&failed.message, key)));
        let refused = failed.refusals().unwrap_or_else(counted_in_memory);
        if Safeguard::OnlyRefusalsCount.is_disabled_by_test() {
            failed.message.delivery_count.max(1) - 1
        } else {
            refused
        }
    }

    pub(super) fn forget_attempts(&self, message: &Message, key: &str) {
        let mut attempts = self.attempts();
        if !attempts.is_empty() {
            attempts.forget(&attempts::key_of(message, key));
        }
    }

    /// Replaces the broker's delivery count with the attempt number, which appears in logs and dead letters.
    pub(super) fn with_attempt_number<R: Receipt>(
        &self,
        mut failed: Failed<R>,
        key: Option<&str>,
    ) -> Failed<R> {
        failed.message.delivery_count = self.failed_attempts(&failed, key) + 1;
        failed
    }

    /// Returns a delivery to its source, to be redelivered after about `delay`.
    pub(super) async fn hand_back<R: Receipt>(
        &self,
        failed: Failed<R>,
        delay: Duration,
        report: &mut Report,
    ) {
        match failed.retry(delay).await {
            Ok(()) => report.totals.retried += 1,
            Err(_) => report.totals.receipts_lost += 1,
        }
    }

    /// Returns an unprocessed delivery to its source.
    pub async fn return_unprocessed<R: Receipt>(&self, delivery: Delivery<R>) {
        // If the receipt is lost, the broker redelivers the message anyway.
        let _ = delivery.receipt.retry(Duration::ZERO).await;
    }

    /// Returns a delay that doubles with each attempt, at most six times and up to a minute. Jitter removes
    /// up to half of it.
    pub(super) fn retry_delay(&self, attempt: u32) -> Duration {
        const PAUSE_MAX: Duration = Duration::from_mins(1);
        let ceiling = self.settings.retry_delay.saturating_mul(1 << attempt.saturating_sub(1).min(6));
        ceiling.min(PAUSE_MAX).mul_f64(0.5 + self.surroundings.fraction() / 2.0)
    }

    /// Records failed retries of parked deliveries, which ran from `began` until now.
    pub(super) fn charge_retries(&self, failures: usize, began: Monotonic) {
        let now = self.surroundings.now();
        self.retry_budget().charge(failures.try_into().unwrap_or(u32::MAX), now.since(began), now);
    }

    fn retry_budget(&self) -> std::sync::MutexGuard<'_, RetryBudget> {
        self.retry_budget.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn table_missing_until(&self) -> std::sync::MutexGuard<'_, Monotonic> {
        self.table_missing_until.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn report_news(&self, news: &News<'_>) {
        self.surroundings.tell(news);
    }

    pub(super) fn report_open_circuit(&self) {
        let now = self.surroundings.now();
        let circuit = self.attribution().due_report(now);
        if let Some(CircuitReport { event_type, reason, since }) = circuit {
            self.report_news(&News::Pausing {
                event_type: &event_type,
                reason: &reason,
                lasts: now.since(since),
            });
        }
    }

    pub(super) fn attribution(&self) -> std::sync::MutexGuard<'_, Attribution> {
        self.attribution.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn attempts(&self) -> std::sync::MutexGuard<'_, Attempts> {
        self.attempts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Drops the deliveries that another consumer has taken over.
fn drop_stale<R: Receipt, H>(units: &mut Vec<Unit<R, H>>, report: &mut Report) {
    let before = units.len();
    units.retain(|unit| !unit.delivery.receipt.is_stale());
    report.totals.receipts_lost += (before - units.len()) as u64;
}

/// A delivery that is kept in memory, with the operation and handler for its retry.
pub(super) type KeptInMemory<R, H> = (Failed<R>, Operation, H);
