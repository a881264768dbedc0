//! Consumes from one RabbitMQ queue.
//!
//! `next` drives a state machine. Any failure leads back to `Closed`, with a backoff:
//!
//! ```text
//! Closed ─► Opening ─► Open ◄─► Probing
//! ```
//!
//! `Probing` exists because AMQP does not tell a consumer the type of its queue, and streams are not
//! supported.

use std::num::NonZeroU16;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_amqp::{ChannelError, ConnectOptions, ConsumeOptions, Consumer, ConsumerEnd, DeliveryHandle};
use consign_core::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use consign_core::ports::{Source, SourceFailure};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::connection::{ConnectionWatch, ReconnectBackoff, Supervisor};
use super::mapping::message;

/// A failure is over when the consumer has been subscribed for this long, or has received a message.
const RECOVERED_AFTER: Duration = Duration::from_secs(1);

/// Options of a [`RabbitMqSource`].
#[derive(Clone, Debug)]
pub struct SourceOptions {
    /// The broker's address and credentials.
    pub connect: ConnectOptions,
    /// A classic or quorum queue. Streams are rejected: they store no offset for AMQP 0-9-1 consumers.
    pub queue: String,
    /// Maximum number of unacknowledged deliveries, including those that wait for a retry.
    pub prefetch: NonZeroU16,
    /// Whether the queue has a single active consumer, which must never be cancelled. The broker would give later
    /// messages to the next consumer, while this one still holds earlier ones. Closing the connection instead
    /// requeues those and activates the next consumer in one step.
    pub is_single_active: bool,
}

/// A source that consumes from one queue. It reconnects automatically, and subscribes again if the broker
/// cancels the consumer or closes its channel, for example after a consumer timeout.
#[derive(Debug)]
pub struct RabbitMqSource {
    options: SourceOptions,
    supervisor: Supervisor,
    connections: ConnectionWatch,
    state: SubscriptionState,
    backoff: ReconnectBackoff,
    /// The last failure that was logged, so that a missing queue produces only one warning.
    last_logged: String,
    /// Whether the broker has confirmed that the queue is not a stream.
    is_known_non_stream: bool,
    /// Set by [`Source::stop`]. Retried deliveries are then requeued only when the source closes.
    stopped: Arc<AtomicBool>,
    /// Reading pauses while this many body bytes are unacknowledged.
    bytes_max: usize,
    failure: SourceFailure,
    /// Whether `failure` has been cleared since the consumer was opened.
    has_recovered: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum QueueType {
    Stream,
    Other,
    /// The probe failed, for example because the connection was lost.
    Unknown,
}

#[derive(Debug)]
enum SubscriptionState {
    /// There is no consumer. The next attempt to open one starts at `until`.
    Closed {
        until: Instant,
    },
    /// The consumer is opened in a task, so that dropping the future of `next` does not restart the attempt.
    Opening(JoinHandle<Result<Consumer, ChannelError>>),
    Open {
        consumer: Consumer,
        since: Instant,
    },
    /// A delivery seems to come from a stream, and is held until the queue's type is known.
    Probing {
        probe: JoinHandle<QueueType>,
        consumer: Consumer,
        since: Instant,
        held: Box<consign_amqp::Delivery>,
    },
    /// The consumer is kept because outstanding receipts need its channel.
    Stopped(Option<Consumer>),
}

impl RabbitMqSource {
    /// Starts connecting in the background. Must be called on a tokio runtime.
    pub fn new(options: SourceOptions) -> Self {
        let failure = SourceFailure::default();
        let purpose = format!("consumer of {}", options.queue);
        let supervisor = Supervisor::start_reporting(options.connect.clone(), &purpose, failure.clone());
        Self {
            connections: supervisor.connection(),
            supervisor,
            options,
            state: SubscriptionState::Closed { until: Instant::now() },
            backoff: ReconnectBackoff::new(),
            last_logged: String::new(),
            is_known_non_stream: false,
            stopped: Arc::default(),
            bytes_max: usize::MAX,
            failure,
            has_recovered: false,
        }
    }

    /// Pauses reading while `bytes_max` bytes of message bodies are unacknowledged. Memory use can exceed the
    /// limit by one message.
    #[must_use]
    pub fn holding(mut self, bytes_max: usize) -> Self {
        self.bytes_max = bytes_max;
        self
    }

    fn start_opening(&self) -> SubscriptionState {
        let mut connections = self.connections.clone();
        let queue = self.options.queue.clone();
        let options =
            ConsumeOptions { bytes_max: self.bytes_max, ..ConsumeOptions::new(self.options.prefetch) };
        SubscriptionState::Opening(tokio::spawn(async move {
            match connections.next().await {
                Some(connection) => connection.open_consumer(&queue, options).await,
                // The source was dropped, so nothing waits for this task.
                None => std::future::pending().await,
            }
        }))
    }

    fn start_probing(&mut self, held: consign_amqp::Delivery) -> SubscriptionState {
        let probe = tokio::spawn(probe(self.connections.clone(), self.options.queue.clone()));
        match self.take_state() {
            SubscriptionState::Open { consumer, since } => {
                SubscriptionState::Probing { probe, consumer, since, held: Box::new(held) }
            }
            other => other,
        }
    }

    /// Returns the held delivery if the probe showed that the queue is not a stream.
    fn finish_probe(&mut self, queue_type: QueueType) -> Option<Delivery<RabbitMqReceipt>> {
        let SubscriptionState::Probing { consumer, since, held, .. } = self.take_state() else { return None };
        self.state = match queue_type {
            QueueType::Other => {
                self.is_known_non_stream = true;
                self.record_recovery();
                self.state = SubscriptionState::Open { consumer, since };
                return Some(self.delivery(*held));
            }
            QueueType::Stream => self.back_off(
                "the queue is a stream, which stores no offset for AMQP consumers: bind a quorum queue to \
                 the same exchange and consume from that queue",
            ),
            QueueType::Unknown => self.back_off("cannot determine the queue's type"),
        };
        None
    }

    fn take_state(&mut self) -> SubscriptionState {
        std::mem::replace(&mut self.state, SubscriptionState::Closed { until: Instant::now() })
    }

    fn handle_opened(&mut self, opened: Result<Consumer, ChannelError>) -> SubscriptionState {
        match opened {
            Ok(consumer) => {
                tracing::info!(queue = %self.options.queue, channel = %consumer.id(), "consuming");
                self.has_recovered = false;
                SubscriptionState::Open { consumer, since: Instant::now() }
            }
            Err(error) => {
                let fix = match &error {
                    ChannelError::Closed { code: 404, .. } => {
                        "; run `consign topology apply`, or let the queue's owner create it"
                    }
                    ChannelError::Closed { code: 403, .. } => {
                        "; grant this user read access to the queue with rabbitmqctl set_permissions"
                    }
                    _ => "",
                };
                self.back_off(&format!("{error}{fix}"))
            }
        }
    }

    /// Backs off after the broker has ended a consumer that was opened at `since`.
    fn handle_end(&mut self, end: Option<&ConsumerEnd>, since: Instant) -> SubscriptionState {
        const HEALTHY_AFTER: Duration = Duration::from_secs(10);
        if since.elapsed() > HEALTHY_AFTER {
            self.backoff.reset();
        }
        self.back_off(&end.map_or_else(|| "the consumer ended".to_owned(), ToString::to_string))
    }

    fn record_recovery(&mut self) {
        if !std::mem::replace(&mut self.has_recovered, true) {
            self.failure.set(None);
        }
    }

    /// Reports a failure, and returns the state that waits for the next attempt.
    fn back_off(&mut self, reason: &str) -> SubscriptionState {
        self.failure.set(Some(reason.to_owned()));
        if reason == self.last_logged {
            tracing::debug!(queue = %self.options.queue, reason, "still cannot consume from the queue");
        } else {
            tracing::warn!(queue = %self.options.queue, reason, "cannot consume from the queue; retrying");
            reason.clone_into(&mut self.last_logged);
        }
        SubscriptionState::Closed { until: Instant::now() + self.backoff.pause() }
    }

    fn delivery(&self, delivery: consign_amqp::Delivery) -> Delivery<RabbitMqReceipt> {
        let consign_amqp::Delivery { handle, redelivered, properties, body, .. } = delivery;
        Delivery {
            message: message(properties, body, redelivered, &self.options.queue),
            receipt: RabbitMqReceipt { handle, stopped: Arc::clone(&self.stopped) },
        }
    }
}

/// Checks for the offset header that streams add. A message moved from a stream to a queue may also have it.
fn looks_like_a_stream(delivery: &consign_amqp::Delivery) -> bool {
    delivery.properties.as_ref().is_ok_and(|properties| properties.headers.get("x-stream-offset").is_some())
}

/// Detects a stream by consuming with `x-stream-offset` on a separate channel. Every other queue type rejects
/// that argument with a channel error.
async fn probe(mut connections: ConnectionWatch, queue: String) -> QueueType {
    let Some(connection) = connections.next().await else { return QueueType::Unknown };
    let mut options = ConsumeOptions::new(NonZeroU16::MIN);
    options.arguments.insert("x-stream-offset", "next");
    match connection.open_consumer(&queue, options).await {
        Ok(_) => QueueType::Stream,
        Err(ChannelError::Closed { code: 406, text }) if text.contains("x-stream-offset") => QueueType::Other,
        Err(_) => QueueType::Unknown,
    }
}

impl Source for RabbitMqSource {
    type Receipt = RabbitMqReceipt;

    async fn next(&mut self) -> Option<Delivery<RabbitMqReceipt>> {
        loop {
            self.state = match &mut self.state {
                SubscriptionState::Stopped(_) => return None,
                SubscriptionState::Closed { until } => {
                    sleep_until(*until).await;
                    self.start_opening()
                }
                SubscriptionState::Opening(opening) => match opening.await {
                    Ok(opened) => self.handle_opened(opened),
                    Err(error) => self.back_off(&format!("opening the consumer failed: {error}")),
                },
                SubscriptionState::Open { consumer, since } => {
                    let since = *since;
                    let next = if self.has_recovered {
                        consumer.next().await
                    } else if let Ok(next) = timeout_at(since + RECOVERED_AFTER, consumer.next()).await {
                        next
                    } else {
                        self.record_recovery();
                        continue;
                    };

                    match next {
                        Some(held) if !self.is_known_non_stream && looks_like_a_stream(&held) => {
                            self.start_probing(held)
                        }
                        Some(delivery) => {
                            self.last_logged.clear();
                            self.record_recovery();
                            return Some(self.delivery(delivery));
                        }
                        None => {
                            let end = consumer.ended();
                            self.handle_end(end.as_ref(), since)
                        }
                    }
                }
                SubscriptionState::Probing { probe, .. } => {
                    let queue_type = probe.await.unwrap_or(QueueType::Unknown);
                    if let Some(delivery) = self.finish_probe(queue_type) {
                        return Some(delivery);
                    }
                    continue;
                }
            };
        }
    }

    fn failure(&self) -> Option<SourceFailure> {
        Some(self.failure.clone())
    }

    async fn stop(&mut self) {
        self.stopped.store(true, Ordering::Release);
        let consumer = match std::mem::replace(&mut self.state, SubscriptionState::Stopped(None)) {
            SubscriptionState::Open { consumer, .. } => Some(consumer),
            SubscriptionState::Probing { probe, consumer, .. } => {
                probe.abort();
                Some(consumer)
            }
            SubscriptionState::Opening(opening) => {
                opening.abort();
                None
            }
            SubscriptionState::Closed { .. } => None,
            SubscriptionState::Stopped(consumer) => consumer,
        };
        self.state = SubscriptionState::Stopped(consumer);
        if let SubscriptionState::Stopped(Some(consumer)) = &mut self.state {
            consumer.keep_no_more();
            if !self.options.is_single_active
                && let Err(error) = consumer.cancel().await
            {
                // The channel is closed, so the broker has already requeued its deliveries.
                tracing::debug!(queue = %self.options.queue, %error, "cannot cancel the consumer");
            }
        }
    }

    /// Closing requeues the remaining deliveries in order. Where it is harmless, deliveries that no handler saw
    /// are nacked first, so that their delivery count does not increase.
    ///
    /// AMQP does not confirm acks. The broker reads them all before it confirms the close, but discards those that
    /// it has buffered for a busy quorum queue. Their messages return as duplicates.
    async fn close(mut self) {
        self.stop().await;
        let server = self.supervisor.server();
        if !self.options.is_single_active
            && let SubscriptionState::Stopped(Some(consumer)) = self.take_state()
            && server.is_some_and(|server| server.nack_leaves_no_trace())
        {
            consumer.give_back();
        }
        self.supervisor.close().await;
    }
}

impl Drop for RabbitMqSource {
    fn drop(&mut self) {
        match &self.state {
            SubscriptionState::Opening(opening) => opening.abort(),
            SubscriptionState::Probing { probe, .. } => probe.abort(),
            SubscriptionState::Closed { .. }
            | SubscriptionState::Open { .. }
            | SubscriptionState::Stopped(_) => {}
        }
    }
}

/// The receipt of one delivery. It is valid only on the channel that received the delivery.
///
/// [`Receipt::retry`] uses `basic.nack`, never `basic.reject`. Quorum queues drop a message that exceeds
/// their delivery limit (20 by default since RabbitMQ 4.0) unless they have a dead-letter exchange. Retries
/// during an outage of the consumer's database must not lose messages, and since 4.3 a nack does not count
/// toward the limit. Before 4.3 every requeue counts, so the topology check requires a dead-letter exchange
/// or `delivery_limit = -1`. The check also requires the consumer's attempts to stay below the limit, so that
/// consign decides when a failing message is dead-lettered.
///
/// After [`Source::stop`], retries are requeued only when the source closes. Individual nacks would move
/// messages behind the backlog on some queues, and a burst of nacks would delay acknowledgements.
///
/// Consecutive calls of [`Receipt::ack`], as after the commit of a batch, are combined into few frames.
#[derive(Debug)]
pub struct RabbitMqReceipt {
    handle: DeliveryHandle,
    stopped: Arc<AtomicBool>,
}

impl RabbitMqReceipt {
    fn into_valid_handle(self) -> Result<DeliveryHandle, ReceiptLost> {
        if self.handle.is_valid() {
            return Ok(self.handle);
        }
        Err(ReceiptLost(format!("delivery {} belongs to a channel that is closed", self.handle.id())))
    }
}

impl Receipt for RabbitMqReceipt {
    async fn ack(self, _permit: AckPermit) -> Result<(), ReceiptLost> {
        self.handle.ack().map_err(|lost| ReceiptLost(lost.to_string()))
    }

    /// Holds the message, which still counts toward the prefetch limit, and requeues it after `delay`. If the
    /// source, process or channel ends earlier, the broker redelivers the message immediately.
    async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        let stopped = Arc::clone(&self.stopped);
        let handle = self.into_valid_handle()?;
        let requeue = move || if stopped.load(Ordering::Acquire) { Ok(()) } else { handle.nack(true) };
        if delay.is_zero() {
            return requeue().map_err(|lost| ReceiptLost(lost.to_string()));
        }
        let due = Instant::now() + delay;
        tokio::spawn(async move {
            sleep_until(due).await;
            if let Err(error) = requeue() {
                tracing::debug!(
                    %error,
                    "the channel closed before the retry was due, so the broker requeued the delivery"
                );
            }
        });
        Ok(())
    }
}
