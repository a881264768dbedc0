//! Wrappers around consign's adapters that record each step and crash the process at the failure point.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

use consign::consumer::{Observation, Observe};
use consign_core::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use consign_core::inbox::{ProcessError, Processed};
use consign_core::lease::{ClaimRequest, Publish, Renewal};
use consign_core::outcome::{FailedAnswer, FailureKind, Outcome, Proof};
use consign_core::ports::{
    Claimed, ClaimedEvents, Destination, OutboxStore, PublishMode, Readiness, Source, StoreError,
};
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept, Transition};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};

use crate::process::{Paid, Process};
use crate::queue;
use crate::record::{Action, Actor};
use crate::sandbox::Broker;
use consign_core::event::Event;

/// The point at which the first process runs of a side crash.
#[derive(Clone, Debug, Default)]
pub struct Crashes {
    /// Crash after this many confirmed publishes, before the last one is settled.
    pub after_confirms: Option<u32>,
    /// Crash between the commit and the acknowledgement with this number.
    pub before_ack: Option<u32>,
    /// Number of process runs that crash.
    pub runs: u32,
    passed: Arc<AtomicU32>,
}

impl Crashes {
    pub fn after_confirms(count: u32) -> Self {
        Self { after_confirms: Some(count), runs: 1, ..Self::default() }
    }

    pub fn before_ack(number: u32, runs: u32) -> Self {
        Self { before_ack: Some(number), runs, ..Self::default() }
    }

    fn pass(&self, at: Option<u32>, process: &Process, actor: Actor) {
        if at.is_some_and(|at| self.passed.fetch_add(1, Ordering::SeqCst) + 1 >= at) {
            process.crash_in_runs(actor, self.runs);
        }
    }
}

/// Counts the consumers' unacknowledged deliveries, which RabbitMQ's queue depth does not include.
#[derive(Clone, Debug, Default)]
pub struct Unacked(Arc<AtomicUsize>);

impl Unacked {
    pub fn is_empty(&self) -> bool {
        self.0.load(Ordering::SeqCst) == 0
    }

    fn take(&self) -> UnackedGuard {
        self.0.fetch_add(1, Ordering::SeqCst);
        UnackedGuard(Arc::clone(&self.0))
    }
}

/// Keeps one delivery counted until it is dropped.
struct UnackedGuard(Arc<AtomicUsize>);

impl Drop for UnackedGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

pub struct Watched<T> {
    pub inner: T,
    pub process: Process,
    pub actor: Actor,
    pub crashes: Crashes,
    /// Used only by consumers.
    pub unacked: Unacked,
}

impl<T> Watched<T> {
    pub fn for_relay(inner: T, process: &Process, relay: &super::RelaySetup) -> Self {
        let actor = relay.actor;
        let crashes = relay.crashes.clone();
        Self { inner, process: process.clone(), actor, crashes, unacked: Unacked::default() }
    }
}

pub fn order_of(event: &Event) -> Option<i64> {
    event.aggregate.id.as_ref().and_then(|id| id.parse().ok())
}

impl<S: OutboxStore> OutboxStore for Watched<Arc<S>> {
    async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let claimed = self.inner.claim(request).await?;
        for claim in &claimed.claims {
            self.process.record(self.actor, Action::Claimed, order_of(claim.event()));
        }
        Ok(claimed)
    }

    async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        let answers = self.inner.settle(batch).await?;
        for (settlement, answer) in batch.settlements.iter().zip(&answers) {
            let action = match settlement.to() {
                _ if *answer == Settled::Fenced => Action::Fenced,
                Transition::Dead { .. } => Action::DeadLettered,
                Transition::Sent(_) => Action::MarkedSent,
                Transition::Retry { .. } | Transition::Release { .. } => Action::MarkedNew,
            };
            self.process.record(self.actor, action, None);
        }
        Ok(answers)
    }

    async fn renew(&self, renewal: &Renewal) -> Result<Vec<bool>, StoreError> {
        self.inner.renew(renewal).await
    }

    async fn sweep(&self, request: SweepRequest) -> Result<Swept, StoreError> {
        self.inner.sweep(request).await
    }

    async fn share_trouble(&self, notes: &[SystemicFailureNote]) -> Result<Vec<SystemicFailure>, StoreError> {
        self.inner.share_trouble(notes).await
    }
}

impl<D: Destination> Destination for Watched<D> {
    async fn publish(&self, lane: PublishMode, publish: Publish) -> Outcome {
        let order = order_of(&publish.event);
        let outcome = self.inner.publish(lane, publish).await;
        let action = match &outcome {
            Outcome::Confirmed(Proof::Answered(ending)) if ending.answer.status == Some(402) => {
                Action::Declined
            }
            Outcome::Confirmed(Proof::Answered(_)) => Action::Charged,
            Outcome::Confirmed(_) => Action::Confirmed,
            Outcome::Unroutable { .. } => Action::Unroutable,
            Outcome::Declined { .. }
            | Outcome::Failed(FailedAnswer { kind: FailureKind::Refused, .. })
            | Outcome::Rejected { .. }
            | Outcome::Refused { .. }
            | Outcome::PartRefused { .. } => Action::Refused,
            Outcome::Doubtful { again: Some(_), .. } => Action::Withheld,
            Outcome::Doubtful { again: None, .. } => Action::LeftToOperator,
            Outcome::Unknown(_) | Outcome::Failed(_) => Action::Unknown,
        };
        self.process.record(self.actor, action, order);
        if matches!(outcome, Outcome::Confirmed(_)) {
            self.crashes.pass(self.crashes.after_confirms, &self.process, self.actor);
        }
        outcome
    }

    fn prefetch(&self, events: &mut ClaimedEvents<'_>) {
        self.inner.prefetch(events);
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        self.inner.readiness_after(known).await
    }
}

impl<Q: Source> Source for Watched<Q> {
    type Receipt = WatchedReceipt<Q::Receipt>;

    async fn next(&mut self) -> Option<Delivery<Self::Receipt>> {
        let Delivery { message, receipt } = self.inner.next().await?;
        let order = Paid::read(&message.body).ok().map(|paid| paid.order_id);
        self.process.record(self.actor, Action::Delivered, order);
        let receipt = WatchedReceipt {
            inner: receipt,
            process: self.process.clone(),
            actor: self.actor,
            crashes: self.crashes.clone(),
            id: message.id.clone(),
            order,
            _unacked: self.unacked.take(),
        };
        Some(Delivery { message, receipt })
    }

    async fn stop(&mut self) {
        self.inner.stop().await;
    }

    async fn close(self) {
        self.inner.close().await;
    }
}

pub struct WatchedReceipt<R> {
    inner: R,
    process: Process,
    actor: Actor,
    crashes: Crashes,
    id: Option<String>,
    order: Option<i64>,
    _unacked: UnackedGuard,
}

/// Records an acknowledgement before sending it. Another task may crash the process at any moment, and the
/// next run would wait in vain for a message that was acknowledged but not recorded.
async fn note(process: &Process, id: Option<&str>) {
    if let (Broker::RocketMq(_), Some(id)) = (&process.sandbox.broker, id) {
        queue::acknowledged(&process.database, id).await.expect("the acknowledgement is recorded");
    }
}

impl<R: Receipt> Receipt for WatchedReceipt<R> {
    async fn ack(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        self.crashes.pass(self.crashes.before_ack, &self.process, self.actor);
        note(&self.process, self.id.as_deref()).await;
        self.inner.ack(permit).await?;
        self.process.record(self.actor, Action::Acknowledged, self.order);
        Ok(())
    }

    async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        self.inner.retry(delay).await?;
        self.process.record(self.actor, Action::Requeued, self.order);
        Ok(())
    }

    async fn put_aside(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        note(&self.process, self.id.as_deref()).await;
        self.inner.put_aside(permit).await?;
        self.process.record(self.actor, Action::Acknowledged, self.order);
        Ok(())
    }

    fn is_stale(&self) -> bool {
        self.inner.is_stale()
    }

    fn stays_with_broker(&self) -> bool {
        self.inner.stays_with_broker()
    }

    fn retries_locally(&self) -> bool {
        self.inner.retries_locally()
    }
}

/// Records the result of each delivery.
pub struct Observer {
    pub process: Process,
    pub actor: Actor,
}

impl Observe for Observer {
    fn processed(&self, observation: &Observation<'_>) {
        let action = match observation.result {
            Ok(Processed::Applied) => Action::EffectCommitted,
            Ok(Processed::Duplicate) => Action::SkippedDuplicate,
            Ok(Processed::Conflict) => Action::ConflictRecorded,
            Ok(Processed::Stale) => Action::Stale,
            Err(ProcessError::Handler(_)) => Action::Failed,
            // The delivery is retried, and the retry is recorded.
            Err(_) => return,
        };
        let order = observation.operation.key.split(':').nth(1).and_then(|order| order.parse().ok());
        self.process.record(self.actor, action, order);
    }
}
