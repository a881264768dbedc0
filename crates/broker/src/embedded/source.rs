//! Consumes from the embedded queue, with leases and adaptive polling.
//!
//! The source claims a batch of messages into a buffer, and hands them out one by one. Each receipt holds
//! permits of two semaphores, which limit the number and the total size of the unacknowledged messages.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use consign_core::delivery::{AckPermit, Delivery, Message, Receipt, ReceiptLost};
use consign_core::ports::{Source, SourceFailure};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio::time::{Instant, timeout};

use super::claim::{ClaimRequest, LeasedMessage};
use super::writer::{ClaimCommand, LeasedId, SettleTo, WriterCommand};
use super::{QueueError, SharedQueueFile};

/// Poll interval after the first empty claim. The interval doubles with each further empty claim.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(5);
/// Maximum poll interval, and thus the longest delay for a message that another process published.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(250);

/// Options of an [`EmbeddedSource`].
#[derive(Clone, Debug)]
pub struct SourceOptions {
    pub queue: String,
    /// Maximum number of unacknowledged deliveries; at least 1.
    pub prefetch: u16,
    /// How long a delivery is reserved. Set it longer than the slowest handler, because a message is
    /// redelivered when its lease expires. A delivery is returned with at least half of its lease left.
    pub lease: Duration,
}

/// A source that consumes from one embedded queue.
#[derive(Debug)]
pub struct EmbeddedSource {
    shared: Arc<SharedQueueFile>,
    options: SourceOptions,
    /// The prefix of this source's lease tokens. It changes whenever the source may lease a message that it will not
    /// hand out, so that such a message holds back its aggregate as that of a crashed consumer does.
    holder: String,
    /// One permit for each delivery that may be unacknowledged.
    slots: Arc<Semaphore>,
    /// One permit for each body byte that may be unacknowledged.
    byte_budget: Arc<Semaphore>,
    buffer: VecDeque<Buffered>,
    claim: Option<PendingClaim>,
    /// Changes when this process makes messages available.
    arrivals: watch::Receiver<u64>,
    /// The current poll interval.
    poll_interval: Duration,
    stopped: bool,
    failure: SourceFailure,
}

/// A claimed message that has not been handed out yet.
#[derive(Debug)]
struct Buffered {
    leased: LeasedMessage,
    receipt: EmbeddedReceipt,
    /// The time at which half of the lease has elapsed.
    stale_at: Instant,
}

/// A claim in progress. The source stores it so that dropping the future of `next` loses no rows.
#[derive(Debug)]
struct PendingClaim {
    token: Arc<str>,
    requested_at: Instant,
    slots: OwnedSemaphorePermit,
    answer: oneshot::Receiver<Result<Vec<LeasedMessage>, QueueError>>,
}

/// The receipt of a leased message. If it is dropped, the message is redelivered when the lease expires.
#[derive(Debug)]
pub struct EmbeddedReceipt {
    shared: Arc<SharedQueueFile>,
    message: LeasedId,
    _slot: Option<OwnedSemaphorePermit>,
    _bytes: Option<OwnedSemaphorePermit>,
}

/// Maximum byte budget: a semaphore grants at most `u32::MAX` permits in one call.
const BYTE_BUDGET_MAX: usize = u32::MAX as usize;

impl EmbeddedSource {
    pub(super) fn new(shared: Arc<SharedQueueFile>, options: SourceOptions) -> Self {
        let slots = Arc::new(Semaphore::new(usize::from(options.prefetch.max(1))));
        let arrivals = shared.arrivals.subscribe();
        Self {
            shared,
            options,
            holder: fresh_token(),
            slots,
            byte_budget: Arc::new(Semaphore::new(BYTE_BUDGET_MAX)),
            buffer: VecDeque::new(),
            claim: None,
            arrivals,
            poll_interval: POLL_INTERVAL_MIN,
            stopped: false,
            failure: SourceFailure::default(),
        }
    }

    /// Pauses claiming while `bytes_max` bytes (at most 4 GiB) of message bodies are unacknowledged. Memory
    /// use can exceed the limit by one message.
    #[must_use]
    pub fn holding(mut self, bytes_max: usize) -> Self {
        self.byte_budget = Arc::new(Semaphore::new(bytes_max.clamp(1, BYTE_BUDGET_MAX)));
        self
    }

    /// Returns the oldest buffered delivery that has half of its lease left. Older deliveries are released
    /// without increasing their delivery count.
    fn take_buffered(&mut self) -> Option<Delivery<EmbeddedReceipt>> {
        while let Some(buffered) = self.buffer.pop_front() {
            if Instant::now() < buffered.stale_at {
                return Some(Delivery {
                    message: message(buffered.leased, &self.options.queue),
                    receipt: buffered.receipt,
                });
            }
            // The release can fail.
            self.holder = fresh_token();
            buffered.receipt.release();
        }
        None
    }

    /// Claims messages into the buffer, and waits for the next poll if there are none.
    async fn fill(&mut self) {
        if self.claim.is_none() {
            self.arrivals.mark_unchanged();
            self.claim = self.start_claim().await;
        }

        let Some(claim) = &mut self.claim else { return self.wait().await };
        let answer = (&mut claim.answer).await;
        let Some(claim) = self.claim.take() else { return };
        if let Ok(claimed) = &answer {
            self.failure.set(claimed.as_ref().err().map(ToString::to_string));
        }

        let found = match answer {
            Ok(Ok(leased)) => self.accept(claim, leased),
            Ok(Err(error)) => {
                tracing::warn!(
                    queue = %self.options.queue, %error,
                    "cannot claim messages from the embedded queue"
                );
                // The claim may have been committed.
                self.holder = fresh_token();
                false
            }
            // The writer task stops only when the runtime shuts down.
            Err(_) => std::future::pending().await,
        };

        if found {
            self.poll_interval = POLL_INTERVAL_MIN;
        } else {
            self.wait().await;
        }
    }

    /// Sends a claim for as many messages as the limits allow. Returns `None` if the writer has stopped.
    async fn start_claim(&self) -> Option<PendingClaim> {
        // Wait until at least one byte and one slot are free, then take all free slots.
        drop(self.byte_budget.acquire().await.ok()?);
        drop(Arc::clone(&self.slots).acquire_owned().await.ok()?);
        let bytes_max = i64::try_from(self.byte_budget.available_permits()).unwrap_or(i64::MAX);
        let limit = u32::try_from(self.slots.available_permits()).unwrap_or(u32::MAX);
        let slots = Arc::clone(&self.slots).try_acquire_many_owned(limit).ok()?;
        let send_permit = self.shared.commands.reserve().await.ok()?;
        let (sender, answer) = oneshot::channel();
        let token: Arc<str> = format!("{}-{}", self.holder, fresh_token()).into();
        let requested_at = Instant::now();
        let request = ClaimRequest {
            queue: self.options.queue.clone(),
            limit,
            bytes_max,
            length: self.options.lease,
            holder: self.holder.clone(),
            token: Arc::clone(&token),
        };
        send_permit.send(WriterCommand::Claim(ClaimCommand { request, answer: sender }));
        Some(PendingClaim { token, requested_at, slots, answer })
    }

    /// Buffers the claimed messages, and gives each receipt its permits. Returns whether there were any.
    fn accept(&mut self, mut claim: PendingClaim, leased: Vec<LeasedMessage>) -> bool {
        let stale_at = claim.requested_at + self.options.lease / 2;
        let found = !leased.is_empty();
        for leased in leased {
            let message = LeasedId { id: leased.id, token: Arc::clone(&claim.token) };
            // The last message may exceed the budget, and then takes all permits that are left.
            let bytes = leased.body.len().min(self.byte_budget.available_permits());
            let byte_budget = Arc::clone(&self.byte_budget)
                .try_acquire_many_owned(u32::try_from(bytes).unwrap_or(u32::MAX));
            let receipt = EmbeddedReceipt {
                shared: Arc::clone(&self.shared),
                message,
                _slot: claim.slots.split(1),
                _bytes: byte_budget.ok(),
            };
            self.buffer.push_back(Buffered { leased, receipt, stale_at });
        }
        found
    }

    /// Waits until this process publishes a message or the poll interval ends.
    async fn wait(&mut self) {
        let poll_interval = self.poll_interval;
        self.poll_interval = (poll_interval * 2).min(POLL_INTERVAL_MAX);
        // A publish and a timeout both lead to a poll, so the result does not matter.
        let _ = timeout(poll_interval, self.arrivals.changed()).await;
    }
}

impl Source for EmbeddedSource {
    type Receipt = EmbeddedReceipt;

    fn failure(&self) -> Option<SourceFailure> {
        Some(self.failure.clone())
    }

    async fn next(&mut self) -> Option<Delivery<EmbeddedReceipt>> {
        while !self.stopped {
            if let Some(delivery) = self.take_buffered() {
                return Some(delivery);
            }
            self.fill().await;
        }
        None
    }

    async fn stop(&mut self) {
        self.stopped = true;
        if let Some(claim) = &mut self.claim {
            let answer = (&mut claim.answer).await;
            if let (Some(claim), Ok(Ok(leased))) = (self.claim.take(), answer) {
                self.accept(claim, leased);
            }
        }
        for buffered in std::mem::take(&mut self.buffer) {
            // If the release fails, the message is redelivered when its lease expires.
            let _ = buffered.receipt.settle(SettleTo::Released).await;
        }
    }

    /// Nothing needs flushing: an acknowledgement is committed before it returns.
    async fn close(mut self) {
        self.stop().await;
    }
}

impl Drop for EmbeddedSource {
    fn drop(&mut self) {
        for buffered in self.buffer.drain(..) {
            buffered.receipt.release();
        }
    }
}

impl EmbeddedReceipt {
    async fn settle(self, to: SettleTo) -> Result<(), ReceiptLost> {
        let Self { shared, message, _slot, _bytes } = self;
        match shared.request(|answer| WriterCommand::Settle { message, to, answer }).await {
            Ok(Ok(true)) => Ok(()),
            Ok(Ok(false)) => {
                Err(ReceiptLost("the lease expired and another consumer claimed the message".to_owned()))
            }
            Ok(Err(error)) | Err(error) => Err(ReceiptLost(error.to_string())),
        }
    }

    /// Releases the message without waiting. If the writer's channel is full, the lease expires instead.
    fn release(self) {
        let (answer, _) = oneshot::channel();
        let release = WriterCommand::Settle { message: self.message, to: SettleTo::Released, answer };
        let _ = self.shared.commands.try_send(release);
    }
}

impl Receipt for EmbeddedReceipt {
    async fn ack(self, _permit: AckPermit) -> Result<(), ReceiptLost> {
        self.settle(SettleTo::Acknowledged).await
    }

    async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        self.settle(SettleTo::Retry(delay)).await
    }
}

fn message(leased: LeasedMessage, queue: &str) -> Message {
    let headers: Result<Vec<(String, String)>, _> = serde_json::from_str(&leased.headers);
    let undecodable =
        headers.as_ref().err().map(|error| format!("the headers are not a list of string pairs: {error}"));
    Message {
        id: Some(leased.message_id).filter(|id| !id.is_empty()),
        message_type: Some(leased.message_type).filter(|message_type| !message_type.is_empty()),
        headers: headers.unwrap_or_default(),
        body: leased.body.into(),
        redelivered: leased.delivery_count > 1,
        delivery_count: leased.delivery_count,
        source: queue.to_owned(),
        undecodable,
    }
}

fn fresh_token() -> String {
    let mut bits = [0; 16];
    getrandom::fill(&mut bits).expect("the system's random number generator failed");
    format!("{:032x}", u128::from_le_bytes(bits))
}
