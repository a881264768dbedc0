//! One receipt type for deliveries from the broker and for deliveries that were parked in the database.
//!
//! A *receipt* is the handle that acknowledges a delivery or returns it for a retry. With [`AnyReceipt`], a worker
//! treats both kinds alike: to acknowledge a parked delivery is to delete its row.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use crate::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use crate::inbox::Committed;
use crate::ports::{ParkReason, ParkedDelivery, Parking};
use crate::time::Monotonic;

/// The receipt of a parked delivery: a lease on its row.
#[derive(Debug)]
pub struct ParkedReceipt<S> {
    store: Arc<S>,
    id: i64,
    lease_token: String,
    reason: ParkReason,
    /// When the lease expires.
    until: Monotonic,
    /// Number of earlier failed attempts.
    refusals: u32,
    age: Duration,
}

/// Why a delivery was parked, and whether its wait has timed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    /// Why the delivery was parked.
    pub reason: ParkReason,
    /// Whether the wait has timed out.
    pub overdue: bool,
}

/// The receipt of a delivery from either source.
#[derive(Debug)]
pub enum AnyReceipt<R, S> {
    /// From the broker.
    Broker(R),
    /// From the consumer's own database.
    Parked(ParkedReceipt<S>),
    /// Already acknowledged, by a mutation test that disables `commit-before-ack`.
    #[cfg(feature = "mutants")]
    Spent,
}

impl<R, S: Parking> AnyReceipt<R, S> {
    /// Wraps a delivery from the broker.
    pub fn from_broker(delivery: Delivery<R>) -> Delivery<Self> {
        let Delivery { message, receipt } = delivery;
        Delivery { message, receipt: Self::Broker(receipt) }
    }

    /// Wraps a parked delivery whose lease expires at `until`.
    pub fn from_parked(store: Arc<S>, parked: ParkedDelivery, until: Monotonic) -> (Delivery<Self>, Wait) {
        let ParkedDelivery { id, lease_token, reason, overdue, age, message } = parked;
        let refusals = message.delivery_count.saturating_sub(1);
        let receipt = Self::Parked(ParkedReceipt { store, id, lease_token, reason, until, refusals, age });
        (Delivery { message, receipt }, Wait { reason, overdue })
    }

    /// Returns the id of a parked delivery's row, and why it was parked.
    pub(super) const fn parked_row(&self) -> Option<(i64, ParkReason)> {
        if let Self::Parked(parked) = self { Some((parked.id, parked.reason)) } else { None }
    }

    /// Returns true if the lease has expired, so that another consumer may take the delivery.
    pub(super) fn is_expired(&self, now: Monotonic) -> bool {
        matches!(self, Self::Parked(parked) if parked.until <= now)
    }
}

impl<S: Parking> ParkedReceipt<S> {
    async fn ack(self, _: AckPermit) -> Result<(), ReceiptLost> {
        match self.store.unpark(&[self.id], &self.lease_token).await {
            Ok(0) => Err(ReceiptLost("another consumer process took over the parked delivery".into())),
            Ok(_) => Ok(()),
            Err(error) => Err(ReceiptLost(error.to_string())),
        }
    }
}

/// Acknowledges deliveries together, and returns how many of their receipts were not lost. A broker can then record
/// them with one write, and the parked rows of one lease are deleted with one statement.
pub(super) async fn acknowledge_together<R: Receipt, S: Parking>(
    store: &S,
    all: Vec<Committed<AnyReceipt<R, S>>>,
) -> usize {
    let mut acks = Vec::new();
    let mut leases: BTreeMap<String, Vec<i64>> = BTreeMap::new();
    for (receipt, permit) in all.into_iter().map(Committed::into_receipt) {
        if let AnyReceipt::Parked(parked) = receipt {
            leases.entry(parked.lease_token).or_default().push(parked.id);
        } else {
            acks.push(receipt.ack(permit));
        }
    }

    let mut acknowledged = join_all(acks).await.iter().filter(|ack| ack.is_ok()).count();
    for (lease_token, ids) in leases {
        // A row that is left returns after its lease, as a duplicate.
        acknowledged += store.unpark(&ids, &lease_token).await.unwrap_or(0);
    }
    acknowledged
}

impl<R: Receipt, S: Parking> Receipt for AnyReceipt<R, S> {
    async fn ack(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        match self {
            Self::Broker(receipt) => receipt.ack(permit).await,
            Self::Parked(receipt) => receipt.ack(permit).await,
            #[cfg(feature = "mutants")]
            Self::Spent => Ok(()),
        }
    }

    /// With a non-zero delay, a parked delivery is simply left until its lease expires.
    async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        match self {
            Self::Broker(receipt) => receipt.retry(delay).await,
            Self::Parked(parked) if delay.is_zero() => {
                let given_back = parked.store.give_back(parked.id, &parked.lease_token).await;
                given_back.map_err(|error| ReceiptLost(error.to_string()))
            }
            Self::Parked(_) => Ok(()),
            #[cfg(feature = "mutants")]
            Self::Spent => Ok(()),
        }
    }

    /// Ends a delivery whose dead letter is stored. A broker may move it to its own dead-letter queue. A parked
    /// delivery is no longer in the broker, so its row is deleted instead.
    async fn put_aside(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        match self {
            Self::Broker(receipt) => receipt.put_aside(permit).await,
            Self::Parked(receipt) => receipt.ack(permit).await,
            #[cfg(feature = "mutants")]
            Self::Spent => Ok(()),
        }
    }

    fn stays_with_broker(&self) -> bool {
        matches!(self, Self::Broker(receipt) if receipt.stays_with_broker())
    }

    fn retries_locally(&self) -> bool {
        matches!(self, Self::Broker(receipt) if receipt.retries_locally())
    }

    fn is_stale(&self) -> bool {
        matches!(self, Self::Broker(receipt) if receipt.is_stale())
    }

    fn refusals(&self) -> Option<u32> {
        match self {
            Self::Broker(receipt) => receipt.refusals(),
            Self::Parked(parked) => Some(parked.refusals),
            #[cfg(feature = "mutants")]
            Self::Spent => None,
        }
    }

    fn parked_for(&self) -> Duration {
        if let Self::Parked(parked) = self { parked.age } else { Duration::ZERO }
    }
}
