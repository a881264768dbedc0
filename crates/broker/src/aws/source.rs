//! Reads an SQS queue. A background task (`driver`) makes every request (`requests`).

mod driver;
mod requests;

use std::num::NonZeroU16;
use std::time::Duration;

use consign_core::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use consign_core::ports::{Source, SourceFailure};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use self::driver::{Command, Driver, Limits, Settlement};
use self::requests::QueueClient;
use super::connection::AwsClient;
use super::{ConnectOptions, Queue};

/// How long `close` waits for SQS to confirm the last settlements.
const CLOSE_WAIT: Duration = Duration::from_secs(5);

/// A source that long-polls one queue, and keeps its messages hidden until their receipts are used.
///
/// From a FIFO queue it delivers one message of each group at a time.
#[derive(Debug)]
pub struct SqsSource {
    /// The driver limits its length. Closing it stops the driver's receives.
    deliveries: mpsc::UnboundedReceiver<Delivery<SqsReceipt>>,
    commands: mpsc::UnboundedSender<Command>,
    failure: SourceFailure,
}

impl SqsSource {
    /// Starts reading, with limits on the unacknowledged deliveries and their bytes.
    pub async fn start(
        connect: &ConnectOptions,
        queue: Queue,
        prefetch: NonZeroU16,
        held_bytes: usize,
    ) -> Self {
        let client = QueueClient::new(AwsClient::new(connect).await, queue);
        let (delivery_sender, deliveries) = mpsc::unbounded_channel();
        let (commands, command_receiver) = mpsc::unbounded_channel();
        let failure = SourceFailure::default();
        let limits = Limits { messages: prefetch.get().into(), bytes: held_bytes };
        let driver = Driver::new(client, limits, delivery_sender, commands.clone(), failure.clone());
        tokio::spawn(driver.run(command_receiver));
        Self { deliveries, commands, failure }
    }
}

impl Source for SqsSource {
    type Receipt = SqsReceipt;

    async fn next(&mut self) -> Option<Delivery<SqsReceipt>> {
        self.deliveries.recv().await
    }

    fn failure(&self) -> Option<SourceFailure> {
        Some(self.failure.clone())
    }

    /// Returns the buffered messages to the queue, and any that a pending receive still gets.
    async fn stop(&mut self) {
        self.deliveries.close();
        while self.deliveries.try_recv().is_ok() {}
    }

    async fn close(mut self) {
        self.stop().await;
        let (settled, waiting) = oneshot::channel();
        let _ = self.commands.send(Command::Close(settled));
        if timeout(CLOSE_WAIT, waiting).await.is_err() {
            tracing::warn!(
                "SQS did not confirm the last deletions before shutdown; their messages may be redelivered"
            );
        }
    }
}

/// The receipt of one delivery. Dropping it returns the message.
///
/// The methods return immediately, and the source sends the results in batches. If a deletion is lost, SQS
/// redelivers the message, and the consumer skips it as a duplicate.
#[derive(Debug)]
pub struct SqsReceipt {
    ticket: u64,
    is_fifo: bool,
    /// `None` once settled.
    commands: Option<mpsc::UnboundedSender<Command>>,
}

impl SqsReceipt {
    fn settle(&mut self, settlement: Settlement) -> Result<(), ReceiptLost> {
        let command = Command::Settle(self.ticket, settlement);
        let sent = self.commands.take().and_then(|commands| commands.send(command).ok());
        sent.ok_or_else(|| ReceiptLost("the source's task has ended".into()))
    }
}

impl Receipt for SqsReceipt {
    async fn ack(mut self, _permit: AckPermit) -> Result<(), ReceiptLost> {
        self.settle(Settlement::Delete)
    }

    async fn retry(mut self, delay: Duration) -> Result<(), ReceiptLost> {
        self.settle(Settlement::Return(delay))
    }

    /// Parking a message of a FIFO queue would let the rest of its group overtake it.
    fn stays_with_broker(&self) -> bool {
        self.is_fifo
    }

    fn retries_locally(&self) -> bool {
        self.is_fifo
    }
}

impl Drop for SqsReceipt {
    fn drop(&mut self) {
        let _ = self.settle(Settlement::Return(Duration::ZERO));
    }
}
