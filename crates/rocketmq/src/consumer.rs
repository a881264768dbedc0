//! Receives messages over the gRPC protocol of RocketMQ 5, through the *proxies* in front of the brokers.
//!
//! Each call of [`Consumer::receive`] long-polls one topic on one broker, and successive calls take turns among
//! them. The broker hides a delivered message for its *invisible duration*, and redelivers it unless it is
//! acknowledged by then. `settle` has the calls for that. The `ClientSession` finds each topic's brokers and
//! proxies (its *route*), and keeps the client registered with those proxies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::code::Code;
use crate::error::{CallError, StartError};
use crate::generated::messages::receive_message_response::Content;
use crate::generated::messages::settings::PubSub;
use crate::generated::messages::{
    self, ClientType, FilterExpression, FilterType, MessageQueue, ReceiveMessageRequest, SubscriptionEntry,
};
use crate::group_settings::GroupSettings;
use crate::identity::{ClientIdentity, resource};
use crate::message::duration;
use crate::options::Options;
use crate::readiness::Readiness;
use crate::route::RoutedBroker;
use crate::session::{ClientRole, ClientSession, lock};
use crate::status::check;
use crate::transport::{Messages, ProxyLink};

mod received;
mod settle;

pub use received::{Handle, Received};
pub use settle::HandleKept;

/// A proxy's default minimum long-poll duration. It rejects a shorter deadline with `ILLEGAL_POLLING_TIME`
/// (`grpcClientConsumerMinLongPollingTimeoutMillis` in apache/rocketmq).
const POLL_MIN: Duration = Duration::from_secs(5);

/// Selects which messages of a topic to receive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Filter {
    #[default]
    All,
    /// Messages with one of these tags, written as `a || b`.
    Tag(String),
    /// Messages whose properties match an SQL-92 condition. Requires `enablePropertyFilter` on the broker.
    Sql(String),
}

/// A topic and a filter. All members of a group must use the same subscription: a proxy *acknowledges*
/// messages that do not match a request's filter (`ConsumerProcessor` in apache/rocketmq), so other members
/// never see them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subscription {
    pub topic: String,
    pub filter: Filter,
}

impl Filter {
    fn on_the_wire(&self) -> FilterExpression {
        let (kind, expression) = match self {
            Self::All => (FilterType::Tag, "*"),
            Self::Tag(expression) => (FilterType::Tag, expression.as_str()),
            Self::Sql(expression) => (FilterType::Sql, expression.as_str()),
        };
        FilterExpression { r#type: kind.into(), expression: expression.to_owned() }
    }
}

/// A member of a consumer group. Clones share one session, which ends with [`close`](Self::close) or when the
/// last clone is dropped. Unacknowledged messages are redelivered after their invisible duration.
///
/// A new group starts at the end of the topic and never sees earlier messages (`ReceiveMessageActivity` in
/// apache/rocketmq pops with `ConsumeInitMode.MAX`).
#[derive(Clone)]
pub struct Consumer {
    inner: Arc<Inner>,
}

struct Inner {
    session: ClientSession,
    group: messages::Resource,
    subscriptions: Vec<Subscription>,
    /// Counts the polls, to choose their targets round-robin.
    turn: AtomicUsize,
    /// The ids of receive attempts whose response was lost, by topic and broker.
    lost_attempts: Mutex<BTreeMap<(String, String), Vec<String>>>,
}

/// What one poll reads: a subscribed topic on one broker.
enum PollTarget {
    Broker(Subscription, RoutedBroker),
    /// The topic has no route yet.
    Unrouted(Subscription),
}

impl Consumer {
    /// Starts a consumer on the current tokio runtime. It connects in the background, so an unavailable proxy
    /// does not delay the start. See [`readiness`](Self::readiness).
    pub async fn start(
        options: &Options,
        group: &str,
        subscriptions: Vec<Subscription>,
    ) -> Result<Self, StartError> {
        let topics: BTreeSet<&str> =
            subscriptions.iter().map(|subscription| subscription.topic.as_str()).collect();
        if topics.len() != subscriptions.len() {
            return Err(StartError::Invalid(format!("group {group} subscribes to the same topic twice")));
        }

        let identity = Arc::new(ClientIdentity::new(options)?);
        let group = resource(group);
        let entries = subscriptions.iter().map(|subscription| SubscriptionEntry {
            topic: Some(resource(&subscription.topic)),
            expression: Some(subscription.filter.on_the_wire()),
        });
        let subscription = messages::Subscription {
            group: Some(group.clone()),
            subscriptions: entries.collect(),
            ..messages::Subscription::default()
        };
        let role = ClientRole {
            client_type: ClientType::SimpleConsumer,
            pub_sub: PubSub::Subscription(subscription),
            group: Some(group.clone()),
            topics: topics.into_iter().map(str::to_owned).collect(),
            orphans: None,
        };

        let session = ClientSession::start(options, identity, role).await?;
        let turn = AtomicUsize::new(0);
        let lost_attempts = Mutex::default();
        Ok(Self { inner: Arc::new(Inner { session, group, subscriptions, turn, lost_attempts }) })
    }

    /// Watches whether this consumer is registered with a proxy.
    pub fn readiness(&self) -> watch::Receiver<Readiness> {
        self.inner.session.shared().readiness()
    }

    /// Watches the group settings last reported by a proxy. The value is `None` until the first response.
    pub fn settings(&self) -> watch::Receiver<Option<GroupSettings>> {
        self.inner.session.shared().group_settings.subscribe()
    }

    /// Requests fresh [`settings`](Self::settings) from every proxy. A proxy reports settings even for a
    /// missing group, and sends no update when the group is created or changed.
    pub fn ask_for_settings(&self) {
        self.inner.session.shared().want_settings();
    }

    /// Returns the number of topic and broker pairs, each of which is polled separately. With fewer
    /// concurrent [`receive`](Self::receive) calls than that, a message may wait until its broker is polled.
    pub async fn count_poll_targets(&self, deadline: Instant) -> Result<usize, CallError> {
        let shared = self.inner.session.shared();
        let mut count = 0;
        for subscription in &self.inner.subscriptions {
            count += shared.route(&subscription.topic, deadline).await?.readable().len();
        }
        Ok(count)
    }

    /// Long-polls the next topic and broker for up to `max` messages (1 to 32), and hides them from other
    /// consumers for `invisible`. Returns an empty list if no message arrives within `wait`. By default, a
    /// proxy allows 10 seconds to 12 hours for `invisible` and clamps `wait` to between 5 and 20 seconds.
    ///
    /// Calls may run concurrently. If the future is dropped, the poll finishes in the background and releases
    /// its messages. It is not cancelled, because the proxy would then release messages immediately, and a
    /// 5.5 broker loses a message released in the millisecond of its delivery (see
    /// [`change_invisible`](Self::change_invisible)).
    pub async fn receive(
        &self,
        max: u32,
        invisible: Duration,
        wait: Duration,
    ) -> Result<Vec<Received>, CallError> {
        let (answer, answered) = oneshot::channel();
        let consumer = self.clone();
        tokio::spawn(async move {
            let received = consumer.poll(max, invisible, wait).await;
            if let Err(Ok(unwanted)) = answer.send(received) {
                consumer.release_all(unwanted).await;
            }
        });
        answered.await.unwrap_or_else(|_| Err(CallError::unknown("the runtime shut down during the poll")))
    }

    async fn release_all(&self, unwanted: Vec<Received>) {
        for Received { handle, .. } in unwanted {
            let deadline = Instant::now() + self.inner.session.shared().options.request_timeout;
            if let Err(kept) = self.release(handle, deadline).await {
                tracing::debug!(
                    %kept,
                    "cannot release the message; it will be redelivered after its invisible duration"
                );
            }
        }
    }

    /// Makes one long poll of the next target, through the first of its broker's proxies that can be reached.
    async fn poll(&self, max: u32, invisible: Duration, wait: Duration) -> Result<Vec<Received>, CallError> {
        let shared = self.inner.session.shared();
        let deadline = Instant::now() + wait.max(POLL_MIN) + shared.options.request_timeout;
        let (subscription, broker) = match self.inner.next_target() {
            None => return Err(CallError::not_sent("no subscribed topic has a readable queue")),
            Some(PollTarget::Broker(subscription, broker)) => (subscription, broker),
            Some(PollTarget::Unrouted(subscription)) => {
                let route = shared.route(&subscription.topic, deadline).await?;
                let broker = route.readable().first().cloned();
                let text =
                    || CallError::not_sent(format!("topic {} has no readable queue", subscription.topic));
                (subscription.clone(), broker.ok_or_else(text)?)
            }
        };

        let attempt = ReceiveAttempt::begin(&self.inner, &subscription.topic, &broker.name)?;
        let request = ReceiveMessageRequest {
            group: Some(self.inner.group.clone()),
            message_queue: Some(MessageQueue {
                topic: Some(resource(&subscription.topic)),
                // Queue id -1 makes the proxy read all queues of the broker.
                id: -1,
                broker: Some(messages::Broker { name: broker.name.clone(), id: 0, endpoints: None }),
                ..MessageQueue::default()
            }),
            filter_expression: Some(subscription.filter.on_the_wire()),
            batch_size: i32::try_from(max).unwrap_or(i32::MAX),
            invisible_duration: Some(duration(invisible)),
            auto_renew: false,
            long_polling_timeout: Some(duration(wait)),
            attempt_id: Some(attempt.id.clone()),
        };

        let mut failure = CallError::not_sent("no proxy has accepted this client's settings");
        for address in shared.proxies.wait_for_registered(&broker.addresses, deadline).await? {
            let link = shared.link(&address);
            match link.receive(request.clone(), deadline).await {
                Ok(messages) => {
                    let received = read_messages(messages, &link, &broker).await;
                    attempt.record_response(&received);
                    return received;
                }
                Err(error @ CallError::NotSent { .. }) => failure = error,
                Err(error) => return Err(error),
            }
        }
        Err(failure)
    }

    /// Stops the background tasks and unregisters from the proxies. Calls in progress continue.
    pub async fn close(&self) {
        self.inner.session.close().await;
    }
}

impl Inner {
    /// Chooses the next topic and broker round-robin. Returns `None` if no topic has a readable queue.
    fn next_target(&self) -> Option<PollTarget> {
        let mut targets = Vec::new();
        for subscription in &self.subscriptions {
            match self.session.shared().known_route(&subscription.topic) {
                Some(route) => targets.extend(
                    route
                        .readable()
                        .iter()
                        .map(|broker| PollTarget::Broker(subscription.clone(), broker.clone())),
                ),
                None => targets.push(PollTarget::Unrouted(subscription.clone())),
            }
        }
        if targets.is_empty() {
            return None;
        }
        let index = self.turn.fetch_add(1, Ordering::Relaxed) % targets.len();
        Some(targets.swap_remove(index))
    }
}

/// Reads the response stream. Received messages are already leased, so they are returned even if the stream
/// fails.
async fn read_messages(
    mut messages: Messages,
    link: &Arc<ProxyLink>,
    broker: &RoutedBroker,
) -> Result<Vec<Received>, CallError> {
    let mut received = Vec::new();
    let mut status = None;
    let ended = loop {
        match messages.next().await {
            Ok(Some(response)) => match response.content {
                Some(Content::Message(message)) => received.push(Received::new(message, link, broker)),
                Some(Content::Status(content)) => status = Some(content),
                Some(Content::DeliveryTimestamp(_)) | None => {}
            },
            Ok(None) => break Ok(()),
            Err(error) => break Err(error),
        }
    };

    if !received.is_empty() {
        return Ok(received);
    }
    ended?;
    match check(status.as_ref()) {
        Err(CallError::Answered { code: Code::MESSAGE_NOT_FOUND, .. }) | Ok(()) => Ok(received),
        Err(error) => {
            // A proxy that lost this client's settings may report only a generic error
            // (apache/rocketmq-clients#1137).
            if matches!(error.code(), Some(Code::UNRECOGNIZED_CLIENT_TYPE | Code::INTERNAL_SERVER_ERROR)) {
                link.want_settings();
            }
            Err(error)
        }
    }
}

/// The id of one receive attempt. If the response is lost, the next poll of that topic and broker reuses the
/// id. For an ordered group, the broker then recognizes the retry and returns the same messages immediately.
struct ReceiveAttempt<'a> {
    inner: &'a Inner,
    target: (String, String),
    id: String,
    /// True until a response is recorded. Dropping a lost attempt saves its id for the next poll.
    lost: bool,
}

impl<'a> ReceiveAttempt<'a> {
    fn begin(inner: &'a Inner, topic: &str, broker: &str) -> Result<Self, CallError> {
        let target = (topic.to_owned(), broker.to_owned());
        let repeated = lock(&inner.lost_attempts).get_mut(&target).and_then(Vec::pop);
        let id = if let Some(id) = repeated {
            id
        } else {
            let mut random = [0; 16];
            getrandom::fill(&mut random)
                .map_err(|error| CallError::not_sent(format!("cannot generate a random id: {error}")))?;
            hex::encode_upper(random)
        };
        Ok(Self { inner, target, id, lost: true })
    }

    fn record_response(mut self, received: &Result<Vec<Received>, CallError>) {
        self.lost = matches!(received, Err(CallError::Unknown { .. }));
    }
}

impl Drop for ReceiveAttempt<'_> {
    fn drop(&mut self) {
        if self.lost {
            let target = std::mem::take(&mut self.target);
            let id = std::mem::take(&mut self.id);
            lock(&self.inner.lost_attempts).entry(target).or_default().push(id);
        }
    }
}
