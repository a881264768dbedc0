//! Consumes from one RocketMQ topic through a proxy, as a member of a consumer group.
//!
//! The broker hides a received message from other consumers for its *invisible time*, and redelivers it afterwards
//! unless it was acknowledged. To *settle* a message is to acknowledge, dead-letter or return it.
//!
//! This file has the source and its receipts. `driver` is the task that calls the proxy, `tracker` decides which
//! calls each message needs, `mapping` converts messages, and `start` holds back the first receive while offsets
//! are missing.

use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use consign_core::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use consign_core::finding::{Finding, Severity};
use consign_core::ports::{Source, SourceFailure};
use consign_rocketmq::{Consumer, Filter, Options, StartError, Subscription};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::topology::starts::find_undecided;
use super::{Admin, Group};

mod driver;
mod mapping;
mod start;
mod tracker;

use driver::{CLOSE_WAIT, SharedTracker, SourceDriver};
use start::StartCheck;
use tracker::{Disposition, MessageTicket};

/// Options of a [`RocketMqSource`].
#[derive(Clone, Debug)]
pub struct SourceOptions {
    /// The proxies' addresses and the credentials.
    pub connect: Options,
    /// The consumer group. All members need the same subscription, because the proxy acknowledges messages
    /// that one member's filter excludes for the whole group. A new group starts at the end of the topic.
    pub group: String,
    pub topic: String,
    /// The message filter. The proxy acknowledges non-matching messages for the whole group.
    pub filter: Filter,
    /// Maximum number of unacknowledged messages, including those that pending receives may return.
    pub prefetch: NonZeroU16,
    /// How long a received message stays invisible to other consumers. Set it longer than the slowest handler
    /// plus its queueing time: an expired message is redelivered, which counts as an attempt, and extensions
    /// are limited. The time starts at the receive request, up to five seconds before the message arrives. By
    /// default, proxies allow 10 seconds to 12 hours.
    pub invisible: Duration,
    /// Whether the group is ordered (`consumeMessageOrderly`). Messages of a message group are then delivered
    /// one at a time, and a failed message blocks the rest until it succeeds or is dead-lettered.
    pub ordered: bool,
    /// Whether failed messages return to the broker instead of being parked in the consumer's database. The
    /// broker counts attempts and dead-letters at its own limit. An ordered group never parks messages.
    pub broker_retries: bool,
    /// Whether dead letters are forwarded to the topic `%DLQ%<group>` after the database has recorded them.
    pub dead_letter_topic: bool,
}

impl SourceOptions {
    /// Returns options for an unordered group, with the same defaults as the config file.
    pub fn new(connect: Options, group: impl Into<String>, subscription: Subscription) -> Self {
        Self {
            connect,
            group: group.into(),
            topic: subscription.topic,
            filter: subscription.filter,
            prefetch: const { NonZeroU16::new(200).unwrap() },
            invisible: Duration::from_mins(5),
            ordered: false,
            broker_retries: false,
            dead_letter_topic: false,
        }
    }

    /// Returns the group with this subscription, and RocketMQ's default number of retries.
    pub fn to_group(&self) -> Group {
        let subscriptions = vec![Subscription { topic: self.topic.clone(), filter: self.filter.clone() }];
        Group { name: self.group.clone(), ordered: self.ordered, retries: 16, subscriptions }
    }
}

/// A source that consumes from one topic. It reconnects automatically. Receipts stay valid across reconnects,
/// because RocketMQ's receipt handles are not tied to a connection.
#[derive(Debug)]
pub struct RocketMqSource {
    shared: Arc<SharedTracker>,
    driver: JoinHandle<()>,
    stopped: bool,
}

impl RocketMqSource {
    /// Like [`start`](Self::start), but fails if `admin` finds group members with a different subscription. If
    /// the cluster cannot be queried, only logs a warning.
    ///
    /// While an existing group has no offset in a queue of which only some messages have expired, the source receives
    /// nothing, and reports that as its [`failure`](Source::failure).
    pub async fn join(options: SourceOptions, admin: Option<&Admin>) -> Result<Self, StartError> {
        let (group, Some(admin)) = (options.group.as_str(), admin) else { return Self::start(options).await };
        let wanted = options.to_group();
        // The client has not connected yet, so it cannot have created the group.
        let (members, undecided) =
            tokio::join!(wanted.check_members(admin), Box::pin(find_undecided(&wanted, admin)));
        let findings = members.unwrap_or_else(|error| {
            tracing::warn!(group, %error, "cannot check whether the consumer group has members with a different subscription");
            Vec::new()
        });
        for Finding { severity, subject, text, fix, .. } in findings {
            if severity == Severity::Error {
                return Err(StartError::Invalid(format!("cannot join {subject}: {text}; {fix}")));
            }
            tracing::warn!(
                group,
                reason = text,
                fix,
                "some members of the consumer group may not be visible"
            );
        }
        let check = StartCheck::unless_decided(wanted, admin, &undecided);
        Self::start_after(check, options).await
    }

    /// Starts receiving in the background, which also fixes the start position of a new group. Must be called
    /// on a tokio runtime. Fails if the options are invalid, but not if a proxy is down.
    pub async fn start(options: SourceOptions) -> Result<Self, StartError> {
        Self::start_after(None, options).await
    }

    /// Starts the source. With a `check`, it receives nothing until that check finds no obstacle.
    async fn start_after(check: Option<StartCheck>, options: SourceOptions) -> Result<Self, StartError> {
        let subscription = Subscription { topic: options.topic.clone(), filter: options.filter.clone() };
        let consumer = Consumer::start(&options.connect, &options.group, vec![subscription]).await?;
        let shared = Arc::new(SharedTracker::new(&options));
        let driver = tokio::spawn(SourceDriver::new(Arc::clone(&shared), consumer, options).run(check));
        Ok(Self { shared, driver, stopped: false })
    }
}

impl Source for RocketMqSource {
    type Receipt = RocketMqReceipt;

    async fn next(&mut self) -> Option<Delivery<RocketMqReceipt>> {
        if self.stopped {
            return None;
        }
        let (ticket, message) = self.shared.next().await;
        let receipt = RocketMqReceipt { shared: Arc::clone(&self.shared), ticket: Some(ticket) };
        Some(Delivery { message, receipt })
    }

    fn failure(&self) -> Option<SourceFailure> {
        Some(self.shared.failure.clone())
    }

    /// Releases all buffered messages, and any that pending receives still return.
    async fn stop(&mut self) {
        self.stopped = true;
        self.shared.stop();
    }

    /// Waits for pending long polls (up to five seconds) and for the broker to confirm all settlements.
    async fn close(mut self) {
        self.shared.close();
        if timeout(CLOSE_WAIT, &mut self.driver).await.is_err() {
            tracing::warn!(
                "the broker did not confirm the last acknowledgements before shutdown; their messages may \
                 be redelivered"
            );
        }
    }
}

impl Drop for RocketMqSource {
    /// The background task keeps running until all outstanding receipts are settled.
    fn drop(&mut self) {
        self.shared.close();
    }
}

/// The receipt of one delivery. Dropping it returns the message to the broker.
///
/// The methods return immediately. A background task sends the results to the broker, batches
/// acknowledgements, and retries unanswered calls while the handle may be valid. If an acknowledgement is
/// late or lost in a broker crash, the message is redelivered and the consumer skips it as a duplicate.
///
/// [`Receipt::retry`] sets the message's invisible time to the delay and publishes nothing. In an ordered
/// group, the source keeps the message and retries it without calling the broker. Each redelivery by the
/// broker counts as an attempt; a group allows 17 by default (`retryMaxTimes`).
#[derive(Debug)]
pub struct RocketMqReceipt {
    shared: Arc<SharedTracker>,
    /// `None` once settled.
    ticket: Option<MessageTicket>,
}

impl RocketMqReceipt {
    fn settle(mut self, settlement: Disposition) -> Result<(), ReceiptLost> {
        let settled = self.ticket.take().is_some_and(|ticket| self.shared.settle(ticket, settlement));
        if settled { Ok(()) } else { Err(ReceiptLost("the message's invisible time has expired".to_owned())) }
    }
}

impl Receipt for RocketMqReceipt {
    async fn ack(self, _permit: AckPermit) -> Result<(), ReceiptLost> {
        self.settle(Disposition::Ack)
    }

    async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        self.settle(Disposition::Return(delay))
    }

    async fn put_aside(self, _permit: AckPermit) -> Result<(), ReceiptLost> {
        let dead_letter_topic = self.shared.dead_letter_topic;
        self.settle(if dead_letter_topic { Disposition::DeadLetter } else { Disposition::Ack })
    }

    fn stays_with_broker(&self) -> bool {
        self.shared.ordered || self.shared.broker_retries
    }

    fn retries_locally(&self) -> bool {
        self.shared.ordered
    }
}

impl Drop for RocketMqReceipt {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket.take() {
            self.shared.settle(ticket, Disposition::Return(Duration::ZERO));
        }
    }
}
