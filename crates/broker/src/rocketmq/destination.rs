//! Publishes events to RocketMQ through a gRPC proxy. `classic` does so without a proxy, with the same options.
//!
//! `mapping` converts an event to a message, which then takes one of three paths:
//!
//! - A normal message joins a batch for its topic (`batch`).
//! - A FIFO message waits for the earlier ones of its *message group*, which is its aggregate (`groups`).
//! - A delayed message is sent alone. So is a *quarantined* one, which the relay suspects of failing other
//!   messages.
//!
//! `outcome` converts the proxy's response to an [`Outcome`].

use std::fmt;
use std::sync::Arc;

use consign_core::event::Event;
use consign_core::lease::Publish;
use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::ports::{Destination, PublishMode, Readiness};
use consign_failpoint as failpoint;
use consign_rocketmq::{Kind, Message, Options, Producer, StartError};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use self::batch::ProxyBatches;
use self::groups::{Blocked, MessageGroups};
use self::mapping::Mapping;
use self::outcome::{outcome, refused};
use super::CONNECT_ADVICE;
use super::message_id::MessageIds;
use crate::envelope::WireMessage;

mod accepted;
mod batch;
pub mod classic;
mod groups;
pub(super) mod mapping;
mod outcome;

pub use self::accepted::StoredStatus;
pub use self::mapping::{EmptyBody, MessageType};

/// The default of `maxMessageSize` in broker and proxy.
const BODY_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum number of concurrent unbatched requests.
const SINGLE_REQUESTS_MAX: usize = 128;

/// Options of a [`RocketMqDestination`].
#[derive(Clone, Debug)]
pub struct DestinationOptions {
    /// The proxies' addresses and the credentials.
    pub connect: Options,
    /// Topics whose proxies are connected at startup. Other topics are resolved on first use.
    pub topics: Vec<String>,
    /// The type of all messages that this destination sends.
    pub message_type: MessageType,
    /// Statuses besides `SEND_OK` that count as success, although the message is not yet durable.
    pub accepted: Vec<StoredStatus>,
    /// Maximum body size. Larger messages are rejected without being sent.
    pub body_bytes_max: usize,
    /// How to handle an empty payload.
    pub empty_body: EmptyBody,
    /// What the destination sends as the message id.
    pub message_ids: MessageIds,
    /// The default CloudEvents `datacontenttype`; see [`crate::envelope::content_type`].
    pub content_type: String,
    /// The CloudEvents source.
    pub source: Arc<str>,
}

impl DestinationOptions {
    /// Returns options for normal JSON messages, with only `SEND_OK` counting as success.
    pub fn new(connect: Options) -> Self {
        Self {
            connect,
            topics: Vec::new(),
            message_type: MessageType::Normal,
            accepted: Vec::new(),
            body_bytes_max: BODY_BYTES_MAX,
            empty_body: EmptyBody::Reject,
            message_ids: MessageIds::EventId,
            content_type: "application/json".to_owned(),
            source: "consign".into(),
        }
    }

    fn mapping(&self) -> Mapping {
        Mapping {
            message_ids: self.message_ids,
            message_type: self.message_type,
            body_bytes_max: self.body_bytes_max,
            empty_body: self.empty_body,
            content_type: self.content_type.clone(),
            source: Arc::clone(&self.source),
        }
    }
}

/// Returns the message that would be published for an event, without connecting.
pub fn preview(options: &DestinationOptions, event: &Event, topic: &str) -> Result<WireMessage, String> {
    mapping::check_topic(topic)?;
    let message = options.mapping().convert(event, topic.into())?;
    let mut properties = vec![("message_id", message.message_id)];
    properties.extend((!message.keys.is_empty()).then(|| ("keys", message.keys.join(" "))));
    properties.extend(message.tag.map(|tag| ("tag", tag)));
    Ok(WireMessage {
        address: vec![("topic", message.topic)],
        key: if let Kind::Fifo { group } = message.kind { Some(group) } else { None },
        headers: message.properties.into_iter().collect(),
        properties,
        body: Some(message.body.into()),
    })
}

/// Like [`preview`], with the key that selects the queue when publishing without a proxy.
pub fn preview_classic(
    options: &DestinationOptions,
    event: &Event,
    topic: &str,
) -> Result<WireMessage, String> {
    Ok(WireMessage { key: mapping::hash_key(event).map(str::to_owned), ..preview(options, event, topic)? })
}

/// A destination whose route keys are topics. The message id depends only on the event id, so duplicates share one id.
///
/// Normal messages are batched by topic. FIFO, delayed and quarantined messages are sent individually.
pub struct RocketMqDestination {
    mapping: Mapping,
    accepted: Arc<[StoredStatus]>,
    origin: Instant,
    producer: Producer,
    batches: ProxyBatches,
    groups: MessageGroups,
    single_request_slots: Semaphore,
}

impl fmt::Debug for RocketMqDestination {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("RocketMqDestination")
            .field("client_id", &self.producer.client_id())
            .field("mapping", &self.mapping)
            .finish_non_exhaustive()
    }
}

impl RocketMqDestination {
    /// Starts connecting in the background. `origin` is the zero point of the relay's monotonic clock. Must
    /// be called on a tokio runtime. Fails if the options, such as the CA file, are invalid.
    pub async fn start(options: DestinationOptions, origin: Instant) -> Result<Self, StartError> {
        let mapping = options.mapping();
        let DestinationOptions { connect, topics, accepted, .. } = options;
        let accepted: Arc<[StoredStatus]> = accepted.into();
        let producer = Producer::start(&connect, topics).await?;
        Ok(Self {
            mapping,
            origin,
            batches: ProxyBatches::start(producer.clone(), Arc::clone(&accepted)),
            accepted,
            producer,
            groups: MessageGroups::default(),
            single_request_slots: Semaphore::new(SINGLE_REQUESTS_MAX),
        })
    }

    /// Returns the reason if the producer is disconnected. Sending anyway could use a connection that only
    /// appears open, which would leave the outcome unknown.
    fn disconnection_reason(&self) -> Option<String> {
        match &*self.producer.readiness().borrow() {
            consign_rocketmq::Readiness::Connected | consign_rocketmq::Readiness::Starting => None,
            consign_rocketmq::Readiness::NotConnected(reason) => Some(reason.clone()),
            consign_rocketmq::Readiness::Closed => Some("the destination is closed".to_owned()),
        }
    }

    async fn publish_alone(&self, message: Message, deadline: Instant) -> Outcome {
        let Ok(Ok(_permit)) = timeout_at(deadline, self.single_request_slots.acquire()).await else {
            return refused("no request slot became free before the publish deadline");
        };
        // Boxed, because the future is large and most publishes are batched instead.
        let sending = Box::pin(self.producer.send(message, deadline));
        // The failpoint simulates a crash between sending and the broker's response.
        failpoint::pass("publish.before_confirm");
        match timeout_at(deadline, sending).await {
            Ok(result) => outcome(result, &self.accepted),
            Err(_) => Outcome::Unknown(UnknownReason::ConfirmTimedOut),
        }
    }

    async fn publish_in_order(&self, group: &str, message: Message, deadline: Instant) -> Outcome {
        let turn = match self.groups.enter(group, deadline).await {
            Ok(turn) => turn,
            Err(Blocked::PredecessorFailed) => {
                return refused("an earlier message of its message group was not confirmed");
            }
            Err(Blocked::TimedOut) => {
                return refused(
                    "earlier messages of its message group were still in flight at the publish deadline",
                );
            }
        };
        let outcome = self.publish_alone(message, deadline).await;
        turn.end(matches!(outcome, Outcome::Confirmed(_)));
        outcome
    }
}

impl Destination for RocketMqDestination {
    async fn publish(&self, mode: PublishMode, publish: Publish) -> Outcome {
        let deadline = self.origin + publish.deadline.since_origin();
        let message = match self.mapping.message(&publish.event, publish.route.key) {
            Ok(message) => message,
            Err(outcome) => return outcome,
        };
        if deadline <= Instant::now() {
            return refused("the publish deadline has already passed");
        }
        if let Some(reason) = self.disconnection_reason() {
            return refused(reason);
        }
        match (&message.kind, mode) {
            (Kind::Fifo { group }, _) => {
                let group = group.clone();
                self.publish_in_order(&group, message, deadline).await
            }
            (Kind::Normal, PublishMode::Window) => self.batches.publish(message, deadline).await,
            (Kind::Normal, PublishMode::Quarantine) | (Kind::Delay { .. }, _) => {
                self.publish_alone(message, deadline).await
            }
        }
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        let mut readiness = self.producer.readiness();
        loop {
            let now = convert_readiness(&readiness.borrow_and_update());
            if now != *known {
                return now;
            }
            if readiness.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}

fn convert_readiness(readiness: &consign_rocketmq::Readiness) -> Readiness {
    match readiness {
        consign_rocketmq::Readiness::Connected => Readiness::Accepting,
        consign_rocketmq::Readiness::Starting => Readiness::Unavailable("not connected yet".to_owned()),
        consign_rocketmq::Readiness::NotConnected(reason) => {
            Readiness::Unavailable(format!("{reason}; {CONNECT_ADVICE}"))
        }
        consign_rocketmq::Readiness::Closed => Readiness::Unavailable("the destination is closed".to_owned()),
    }
}
