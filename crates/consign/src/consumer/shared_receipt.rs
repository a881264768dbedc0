//! The receipt of a delivery from a shared queue, which reports to the queue when its consumer has finished it.

use std::time::Duration;

use consign_core::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use tokio::sync::mpsc::UnboundedSender;

/// Sends the aggregate of a delivery when it is dropped.
#[derive(Debug)]
pub(super) struct TurnEnd {
    aggregate: String,
    queue: UnboundedSender<String>,
}

impl TurnEnd {
    pub(super) const fn new(aggregate: String, queue: UnboundedSender<String>) -> Self {
        Self { aggregate, queue }
    }
}

impl Drop for TurnEnd {
    fn drop(&mut self) {
        // An error means that the queue has ended.
        let _ = self.queue.send(std::mem::take(&mut self.aggregate));
    }
}

/// The broker's receipt. Using or dropping it ends the delivery's turn.
#[derive(Debug)]
pub struct SharedReceipt<R> {
    receipt: R,
    _turn: Option<TurnEnd>,
}

impl<R> SharedReceipt<R> {
    pub(super) fn wrap(Delivery { message, receipt }: Delivery<R>, turn: Option<TurnEnd>) -> Delivery<Self> {
        Delivery { message, receipt: Self { receipt, _turn: turn } }
    }
}

impl<R: Receipt> Receipt for SharedReceipt<R> {
    async fn ack(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        self.receipt.ack(permit).await
    }

    async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        self.receipt.retry(delay).await
    }

    async fn put_aside(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        self.receipt.put_aside(permit).await
    }

    fn stays_with_broker(&self) -> bool {
        self.receipt.stays_with_broker()
    }

    fn retries_locally(&self) -> bool {
        self.receipt.retries_locally()
    }

    fn is_stale(&self) -> bool {
        self.receipt.is_stale()
    }
}
