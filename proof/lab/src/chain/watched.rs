//! Wrappers around consign's adapters that record each step and crash the process at the failure point.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

use consign::consumer::{Observation, Observe};
use consign_core::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use consign_core::inbox::{ProcessError, Processed};
use consign_core::lease::{ClaimRequest, Publish};
use consign_core::outcome::{Outcome, Proof};
use consign_core::ports::{Claimed, Destination, Lane, OutboxStore, Readiness, Source, StoreError};
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept, Transition};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};

use crate::life::{Life, Paid};
use crate::mailbox;
use crate::place::Broker;
use crate::record::{Actor, What};
use consign_core::event::Event;

/// The point at which the first process runs of a side crash.
#[derive(Clone, Debug, Default)]
pub struct Deaths {
    /// Crash after this many confirmed publishes, before the last one is settled.
    pub after_confirms: Option<u32>,
    /// Crash between the commit and the acknowledgement with this number.
    pub before_ack: Option<u32>,
    /// Number of process runs that crash.
    pub lives: u32,
    passed: Arc<AtomicU32>,
}

impl Deaths {
    pub fn after_confirms(count: u32) -> Self {
        Self { after_confirms: Some(count), lives: 1, ..Self::default() }
    }

    pub fn before_ack(number: u32, lives: u32) -> Self {
        Self { before_ack: Some(number), lives, ..Self::default() }
    }

    fn pass(&self, at: Option<u32>, life: &Life, actor: Actor) {
        if at.is_some_and(|at| self.passed.fetch_add(1, Ordering::SeqCst) + 1 >= at) {
            life.die_often(actor, self.lives);
        }
    }
}

/// Counts the consumers' unacknowledged deliveries, which RabbitMQ's queue depth does not include.
#[derive(Clone, Debug, Default)]
pub struct Hands(Arc<AtomicUsize>);

impl Hands {
    pub fn are_empty(&self) -> bool {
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
    pub life: Life,
    pub actor: Actor,
    pub deaths: Deaths,
    /// Used only by consumers.
    pub hands: Hands,
}

impl<T> Watched<T> {
    pub fn for_relay(inner: T, life: &Life, relay: &super::Relaying) -> Self {
        let (actor, deaths) = (relay.actor, relay.deaths.clone());
        Self { inner, life: life.clone(), actor, deaths, hands: Hands::default() }
    }
}

pub fn order_of(event: &Event) -> Option<i64> {
    event.aggregate.id.as_ref().and_then(|id| id.parse().ok())
}

impl<S: OutboxStore> OutboxStore for Watched<Arc<S>> {
    async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let claimed = self.inner.claim(request).await?;
        for claim in &claimed.claims {
            self.life.tell(self.actor, What::Claimed, order_of(claim.event()));
        }
        Ok(claimed)
    }

    async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        let answers = self.inner.settle(batch).await?;
        for (settlement, answer) in batch.settlements.iter().zip(&answers) {
            let what = match settlement.to() {
                _ if *answer == Settled::Fenced => What::Fenced,
                Transition::Dead { .. } => What::PutAside,
                Transition::Sent(_) => What::MarkedSent,
                Transition::Retry { .. } | Transition::Release { .. } => What::MarkedNew,
            };
            self.life.tell(self.actor, what, None);
        }
        Ok(answers)
    }

    async fn sweep(&self, request: SweepRequest) -> Result<Swept, StoreError> {
        self.inner.sweep(request).await
    }

    async fn share_trouble(&self, notes: &[SystemicFailureNote]) -> Result<Vec<SystemicFailure>, StoreError> {
        self.inner.share_trouble(notes).await
    }
}

impl<D: Destination> Destination for Watched<D> {
    async fn publish(&self, lane: Lane, publish: Publish) -> Outcome {
        let order = order_of(&publish.event);
        let outcome = self.inner.publish(lane, publish).await;
        let what = match &outcome {
            Outcome::Confirmed(Proof::Answered(ending)) if ending.answer.status == Some(402) => {
                What::Declined
            }
            Outcome::Confirmed(Proof::Answered(_)) => What::Charged,
            Outcome::Confirmed(_) => What::Confirmed,
            Outcome::Unroutable { .. } => What::Unroutable,
            Outcome::Declined { .. } | Outcome::Rejected { .. } | Outcome::Refused { .. } => What::Refused,
            Outcome::Doubtful { again: Some(_), .. } => What::Withheld,
            Outcome::Doubtful { again: None, .. } => What::LeftToPeople,
            Outcome::Unknown(_) => What::Unknown,
        };
        self.life.tell(self.actor, what, order);
        if matches!(outcome, Outcome::Confirmed(_)) {
            self.deaths.pass(self.deaths.after_confirms, &self.life, self.actor);
        }
        outcome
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
        self.life.tell(self.actor, What::Delivered, order);
        let receipt = WatchedReceipt {
            inner: receipt,
            life: self.life.clone(),
            actor: self.actor,
            deaths: self.deaths.clone(),
            id: message.id.clone(),
            order,
            _unacked: self.hands.take(),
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
    life: Life,
    actor: Actor,
    deaths: Deaths,
    id: Option<String>,
    order: Option<i64>,
    _unacked: UnackedGuard,
}

/// Records an acknowledgement before sending it. Another task may crash the process at any moment, and the
/// next run would wait in vain for a message that was acknowledged but not recorded.
async fn note(life: &Life, id: Option<&str>) {
    if let (Broker::RocketMq(_), Some(id)) = (&life.place.broker, id) {
        mailbox::acknowledged(&life.database, id).await.expect("the acknowledgement is recorded");
    }
}

impl<R: Receipt> Receipt for WatchedReceipt<R> {
    async fn ack(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        self.deaths.pass(self.deaths.before_ack, &self.life, self.actor);
        note(&self.life, self.id.as_deref()).await;
        self.inner.ack(permit).await?;
        self.life.tell(self.actor, What::Acknowledged, self.order);
        Ok(())
    }

    async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        self.inner.retry(delay).await?;
        self.life.tell(self.actor, What::Requeued, self.order);
        Ok(())
    }

    async fn put_aside(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        note(&self.life, self.id.as_deref()).await;
        self.inner.put_aside(permit).await?;
        self.life.tell(self.actor, What::Acknowledged, self.order);
        Ok(())
    }

    fn stays_with_broker(&self) -> bool {
        self.inner.stays_with_broker()
    }
}

/// Records the result of each delivery.
pub struct Observer {
    pub life: Life,
    pub actor: Actor,
}

impl Observe for Observer {
    fn processed(&self, observation: &Observation<'_>) {
        let what = match observation.result {
            Ok(Processed::Applied) => What::EffectCommitted,
            Ok(Processed::Duplicate) => What::TakenForRepeat,
            Ok(Processed::Conflict) => What::ConflictRecorded,
            Ok(Processed::Stale) => What::Stale,
            Err(ProcessError::Handler(_)) => What::Failed,
            // The delivery is retried, and the retry is recorded.
            Err(_) => return,
        };
        let order = observation.operation.key.split(':').nth(1).and_then(|order| order.parse().ok());
        self.life.tell(self.actor, what, order);
    }
}
