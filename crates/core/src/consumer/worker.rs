//! What becomes of a batch: its transactions, then the acknowledgements, the parked and the dead.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use super::attempts::Attempts;
use super::blame::{Blame, Pausing, Round};
use super::refused::Wait;
#[cfg(feature = "mutants")]
use super::wrong;
use super::{
    AnyReceipt, Batch, ConflictPolicy, ConsumerSettings, ConsumerTotals, Course, DeadLetters, News,
    Surroundings,
};
use crate::delivery::{Delivery, Receipt};
use crate::filter::{Hint, RepeatFilter};
use crate::inbox::{Cause, Committed, Concluded, Failed, Handler, Inbox, ProcessError, Processed, Unit};
use crate::operation::Operation;
use crate::ports::{Destination, InboxStore, ParkReason, Parking, StoreError};
use crate::safeguard::{Safeguard, stands};
use crate::time::Monotonic;

/// After so many tries in a row, deliveries in hand are parked if the store takes them. That is a few minutes, up to a
/// quarter of an hour: RabbitMQ closes a channel on which nothing was acknowledged for half an hour.
pub(super) const HELD_TRIES: u32 = 12;

/// Deliveries that have failed for this long are parked after one more try if the store answers, so that `status` shows them
/// with their error within a minute.
const STUCK_AFTER: Duration = Duration::from_secs(20);

/// Everything the batches of one consumer share.
#[derive(Debug)]
pub struct Worker<S, D, F, E> {
    /// The consumer's name, part of every marker's key.
    pub name: String,
    /// Markers and business tables.
    pub inbox: Arc<Inbox<S>>,
    /// Where failures go.
    pub dead_letters: Arc<DeadLetters<D>>,
    /// What spares transactions for repeats.
    pub filter: Arc<F>,
    /// How it runs.
    pub settings: ConsumerSettings,
    /// The process around it.
    pub surroundings: E,
    attempts: Mutex<Attempts>,
    blame: Mutex<Blame>,
}

/// What a batch came to.
#[derive(Clone, Copy, Debug, Default)]
pub struct Report {
    /// What its deliveries came to.
    pub totals: ConsumerTotals,
    /// How it went, for the lane.
    pub course: Course,
}

impl<S, D, F, E> Worker<S, D, F, E>
where
    S: InboxStore + Parking,
    D: Destination,
    F: RepeatFilter,
    E: Surroundings,
{
    /// A worker that has refused nothing yet.
    pub fn new(
        name: impl Into<String>,
        inbox: Arc<Inbox<S>>,
        dead_letters: Arc<DeadLetters<D>>,
        filter: Arc<F>,
        settings: ConsumerSettings,
        surroundings: E,
    ) -> Self {
        let (name, attempts) = (name.into(), Mutex::new(Attempts::default()));
        let blame = Mutex::new(Blame::new(surroundings.now()));
        Self { name, inbox, dead_letters, filter, settings, surroundings, attempts, blame }
    }

    /// While the consumer pauses, because what it gets is refused alike: when it wants the next delivery, and only that one.
    /// Others that it gets are parked.
    pub fn wants_one_at(&self) -> Option<Monotonic> {
        self.blame().probe_at()
    }

    /// Processes a batch to its end: each delivery is acknowledged, parked, put aside or handed back, and stays in hand
    /// while the store is away.
    ///
    /// Run it in a task that nothing aborts: a unit of work must reach its COMMIT or ROLLBACK.
    pub async fn process<R: Receipt, H: Handler<S::Transaction>>(
        &self,
        batch: Batch<AnyReceipt<R, S>, H>,
    ) -> Report {
        let mut report = Report::default();
        report.course.rows = batch.units.len();
        report.totals.batches = 1;
        self.work(batch, &mut report).await;
        self.surroundings.resume();
        self.tell_of_pause();
        report
    }

    async fn work<R: Receipt, H: Handler<S::Transaction>>(
        &self,
        batch: Batch<AnyReceipt<R, S>, H>,
        report: &mut Report,
    ) {
        let Batch { units, mut look_first, overdue, .. } = batch;
        let mut units = self.admitted(units, report).await;
        let (mut tries, mut began, mut stuck) = (0, None, false);
        #[cfg(feature = "mutants")]
        if !stands(Safeguard::CommitBeforeAck) {
            wrong::acknowledge_early(&mut units).await;
        }
        loop {
            // Left to their next lease: under the one that is over, nothing that is done here could be settled, and
            // deliveries that wait longer than their leases would be processed for ever.
            let now = self.surroundings.now();
            let stuck_at = began.get_or_insert(now).plus(STUCK_AFTER);
            units.retain(|unit| !unit.delivery.receipt.lapsed(now));
            let mut in_hand = Vec::new();
            let mut round = self.blame().round();
            for Concluded { result, operation, handler } in self.run(units, look_first).await {
                let kept = match result {
                    Ok(committed) => self.committed(committed, &operation, &mut round, report).await,
                    Err(failed) => match &failed.error {
                        ProcessError::Store(error)
                            if matches!(error, StoreError::Schema(_)) || failed.cause == Cause::Statement =>
                        {
                            self.failed(failed, &operation, overdue, &mut round, report).await
                        }
                        ProcessError::Store(_) | ProcessError::CommitUnknown(_) => Some(failed),
                        #[cfg(feature = "mutants")]
                        ProcessError::Handler(_) | ProcessError::Gap { .. }
                            if report.course.rows > 1 && !stands(Safeguard::AckByDelivery) =>
                        {
                            let _ = wrong::acknowledge_unproven(failed).await;
                            None
                        }
                        ProcessError::Handler(_) | ProcessError::Gap { .. } => {
                            self.failed(failed, &operation, overdue, &mut round, report).await
                        }
                    },
                };
                in_hand.extend(kept.map(|failed| (failed, operation, handler)));
            }
            tries += 1;
            if tries >= HELD_TRIES || stuck {
                in_hand = self.set_down(in_hand, tries, report).await;
            }
            let Some((failed, operation, _)) = in_hand.first() else { return };
            // The store is away or contended: the deliveries stay in hand, so that the broker counts nothing.
            self.tell(&News::InHand { operation, error: &failed.error, rows: in_hand.len(), tries });
            let probe = (!failed.stays_with_broker()).then(|| operation.clone());
            let left = stuck_at.since(self.surroundings.now());
            let pause = if left.is_zero() { self.pause(tries) } else { self.pause(tries).min(left) };
            if !self.surroundings.pause(pause).await {
                for (failed, ..) in in_hand {
                    self.hand_back(failed, Duration::ZERO, report).await;
                }
                return;
            }
            // Asked before the try: deliveries that only waited for the end of an outage are applied by it, in their order.
            stuck = match probe.filter(|_| self.surroundings.now() >= stuck_at) {
                Some(operation) => self.inbox.store().marker(&operation).await.is_ok(),
                None => false,
            };
            let again = |(failed, operation, handler): Held<AnyReceipt<R, S>, H>| Unit {
                delivery: failed.again(),
                operation,
                handler,
            };
            units = in_hand.into_iter().map(again).collect();
            // An unknown COMMIT may have been applied.
            look_first = true;
        }
    }

    /// Parks what has been in hand for too long, as it is: the store may be there for others, and the broker will not wait
    /// for ever. Gives back what stays in hand. A store that takes none of it is away, and then no more is wanted.
    async fn set_down<R: Receipt, H>(
        &self,
        in_hand: Vec<Held<R, H>>,
        tries: u32,
        report: &mut Report,
    ) -> Vec<Held<R, H>> {
        let mut kept = Vec::new();
        let mut away = false;
        for (failed, operation, handler) in in_hand {
            if failed.stays_with_broker() && matches!(failed.error, ProcessError::Handler(_)) {
                // What was refused gives others their turn.
                self.hand_back(failed, Duration::ZERO, report).await;
                continue;
            }
            if away || failed.stays_with_broker() {
                // Nothing is parked of these, so that the store is asked for something else.
                away = away
                    || matches!(self.inbox.store().marker(&operation).await, Err(StoreError::Unavailable(_)));
                kept.push((failed, operation, handler));
                continue;
            }
            let key = operation.key.as_str();
            // A delivery that only shared a batch with the stuck one comes back soon; one that is stuck again waits longest.
            let parked_before = failed.refusals().is_some();
            let delay = self.pause(if parked_before { HELD_TRIES } else { tries });
            let attempts = self.refusals(&failed, Some(key));
            let wait = Wait { reason: ParkReason::Retry, attempts, delay, in_hand: true };
            let back = match self.park(failed, Some(&operation), wait, report).await {
                Ok(()) => continue,
                Err((failed, StoreError::Data(_) | StoreError::Schema(_))) if tries < HELD_TRIES => failed,
                // Neither applied in all this time, nor small enough to wait.
                Err((failed, StoreError::Data(_))) => {
                    match self.bury(self.counted(failed, Some(key)), Some(key), report).await {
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
                    away = true;
                    failed
                }
            };
            kept.push((back, operation, handler));
        }
        if away {
            self.surroundings.rest();
        }
        kept
    }

    /// Processes units, those apart that the filter takes for repeats: they probably need no transaction.
    async fn run<R: Receipt, H: Handler<S::Transaction>>(
        &self,
        units: Vec<Unit<R, H>>,
        look_first: bool,
    ) -> Vec<Concluded<R, H>> {
        let operations: Vec<&Operation> = units.iter().map(|unit| &unit.operation).collect();
        let hints = self.filter.hints(&operations).await;
        let (mut known, mut unknown) = (Vec::new(), Vec::new());
        for (unit, hint) in units.into_iter().zip(hints) {
            match hint {
                Hint::Unknown => unknown.push(unit),
                Hint::Repeat | Hint::Contradiction => known.push(unit),
            }
        }
        let mut concluded = self.inbox.process_all(unknown, look_first).await;
        #[cfg(feature = "mutants")]
        if !stands(Safeguard::HintIsChecked) {
            concluded.extend(known.drain(..).map(Concluded::believed));
        }
        if !known.is_empty() {
            concluded.extend(self.inbox.process_all(known, true).await);
        }
        let applied = |concluded: &&Concluded<R, H>| {
            let processed = concluded.result.as_ref().map(|committed| committed.processed);
            matches!(processed, Ok(Processed::Applied | Processed::Duplicate))
                || !stands(Safeguard::FilterHearsCommits)
        };
        let remembered: Vec<&Operation> =
            concluded.iter().filter(applied).map(|concluded| &concluded.operation).collect();
        self.filter.remember(&remembered).await;
        concluded
    }

    /// Acknowledges, unless a conflict's policy wants something else. Gives back what has to stay in hand.
    async fn committed<R: Receipt>(
        &self,
        committed: Committed<R>,
        operation: &Operation,
        round: &mut Round,
        report: &mut Report,
    ) -> Option<Failed<R>> {
        let (key, processed) = (&operation.key, committed.processed);
        self.attempts().forget(key);
        self.concluded(&committed, key, round);
        self.tell(&News::Processed { operation, processed, message: &committed.message });
        match processed {
            Processed::Applied => report.totals.applied += 1,
            Processed::Duplicate => report.totals.duplicates += 1,
            Processed::Stale => report.totals.stale += 1,
            Processed::Conflict => report.totals.conflicts += 1,
        }
        report.course.repeats += usize::from(matches!(processed, Processed::Duplicate | Processed::Conflict));
        if processed == Processed::Applied && operation.guard.is_some() {
            // The next step of the aggregate may be waiting.
            self.surroundings.wake_parked();
        }
        if processed == Processed::Conflict {
            match self.settings.on_conflict {
                ConflictPolicy::RecordAndAck => {}
                ConflictPolicy::DeadLetter => {
                    let failed = committed.refuse("conflict: same business key, other content");
                    return self.give_up(self.counted(failed, Some(key)), operation, report).await;
                }
                ConflictPolicy::Stop => {
                    let reason = format!("conflict on {key:?}: see consign conflicts list");
                    self.surroundings.halt(reason.clone());
                    self.hand_back(committed.refuse(reason), Duration::ZERO, report).await;
                    return None;
                }
            }
        }
        match committed.ack().await {
            Ok(_) => self.tell(&News::Acknowledged { operation }),
            Err(_) => report.totals.receipts_lost += 1,
        }
        None
    }

    /// How often a delivery was refused before: its place knows, or else this process.
    pub(super) fn refusals<R: Receipt>(&self, failed: &Failed<R>, key: Option<&str>) -> u32 {
        let here = || key.map_or(0, |key| self.attempts().of(key));
        let refused = failed.refusals().unwrap_or_else(here);
        if stands(Safeguard::OnlyRefusalsCount) { refused } else { failed.message.delivery_count.max(1) - 1 }
    }

    /// From here on the delivery's count is that of its tries, which operators read in logs and records.
    pub(super) fn counted<R: Receipt>(&self, mut failed: Failed<R>, key: Option<&str>) -> Failed<R> {
        failed.message.delivery_count = self.refusals(&failed, key) + 1;
        failed
    }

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

    /// Hands back what was never processed.
    pub async fn return_unprocessed<R: Receipt>(&self, delivery: Delivery<R>) {
        // A lost receipt comes again as well.
        let _ = delivery.receipt.retry(Duration::ZERO).await;
    }

    pub(super) fn pause(&self, attempt: u32) -> Duration {
        const PAUSE_MAX: Duration = Duration::from_mins(1);
        let ceiling = self.settings.retry_delay.saturating_mul(1 << attempt.saturating_sub(1).min(6));
        ceiling.min(PAUSE_MAX).mul_f64(0.5 + self.surroundings.fraction() / 2.0)
    }

    pub(super) fn tell(&self, news: &News<'_>) {
        self.surroundings.tell(news);
    }

    /// Says that the consumer pauses, now and then for as long as it does.
    pub(super) fn tell_of_pause(&self) {
        let now = self.surroundings.now();
        let pausing = self.blame().due_news(now);
        if let Some(Pausing { event_type, reason, since }) = pausing {
            self.tell(&News::Pausing { event_type: &event_type, reason: &reason, lasts: now.since(since) });
        }
    }

    pub(super) fn blame(&self) -> std::sync::MutexGuard<'_, Blame> {
        self.blame.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn attempts(&self) -> std::sync::MutexGuard<'_, Attempts> {
        self.attempts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A delivery in hand, with what it asks for.
type Held<R, H> = (Failed<R>, Operation, H);
