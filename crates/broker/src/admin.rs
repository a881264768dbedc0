//! What the operator's commands need from a broker, besides publishing and consuming.
//!
//! - [`BrokerAdmin`] checks and creates the topology, for `doctor` and `topology`.
//! - [`Inspector`] reads the state of queues and finds events, for `status` and `trace`.
//! - [`DepthCounter`] polls the depth of queues, for the metrics.
//!
//! Each adapter implements them in its `administration.rs`, and leaves out the methods that its broker cannot
//! answer. "Queue" also means a consumer group. Errors are untyped, because they are only shown to an operator.

use std::pin::Pin;
use std::time::SystemTime;

use consign_core::delivery::Position;
use consign_core::finding::Finding;
use consign_core::route::DestinationName;
use serde_json::Value;

/// A request to a broker.
pub type Request<'a, T> = Pin<Box<dyn Future<Output = anyhow::Result<T>> + Send + 'a>>;

/// Compares a broker with the topology that a destination needs, and creates that topology. The destination's
/// `name` appears in findings and errors.
pub trait BrokerAdmin: Send + Sync {
    /// Compares the broker with the topology. An unreachable broker is a finding, not an error.
    fn check_topology<'a>(&'a self, name: &'a DestinationName) -> Request<'a, Vec<Finding>>;

    /// Returns the errors that a check would report after [`Self::apply_topology`], without changing anything.
    fn preview_errors(&self) -> Request<'_, Vec<Finding>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Creates what is missing, and returns a summary if the broker has a topology.
    fn apply_topology<'a>(&'a self, _name: &'a DestinationName) -> Request<'a, Option<String>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns the reason why the broker is unreachable, or `None` if it is reachable or local.
    fn probe_connection<'a>(&'a self, _name: &'a DestinationName) -> Request<'a, Option<String>> {
        Box::pin(async { Ok(None) })
    }

    /// Moves up to `limit` messages from `dead_queue` back to `queue`, and adds their number to `moved`, also if it
    /// fails. A message leaves `dead_queue` only after the broker has confirmed its copy.
    fn requeue_dead_letters<'a>(
        &'a self,
        dead_queue: &'a str,
        _queue: &'a str,
        _limit: u64,
        _moved: &'a mut u64,
    ) -> Request<'a, ()> {
        Box::pin(async move {
            anyhow::bail!("cannot move messages out of {dead_queue:?}: use the broker's tools")
        })
    }
}

/// Reads the state of a broker's queues, without consuming a message.
pub trait Inspector: Send + Sync {
    /// Returns a client that polls the depth of queues, if the broker reports it. Does not connect.
    fn create_counter(&self) -> Option<Box<dyn DepthCounter>> {
        None
    }

    /// Returns the destination's entries for `queues` in `consign status`. An entry's `error` becomes a note.
    fn describe_queues<'a>(&'a self, _name: &'a DestinationName) -> Request<'a, Vec<Value>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Returns the destination's entries for `groups` in `consign status`.
    fn describe_groups(&self) -> Request<'_, Vec<Value>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Looks for an event in a queue.
    fn find_event<'a>(&'a self, queue: &'a str, event_id: &'a str) -> Request<'a, Lookup>;

    /// Searches a topic near the time of sending, if the broker's records have positions. The inner error says
    /// how far an unsuccessful search went.
    fn locate_event<'a>(
        &'a self,
        _topic: &'a str,
        _event_id: &'a str,
        _sent: SystemTime,
    ) -> Request<'a, Option<Result<Position, String>>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns whether a group has committed an offset beyond a position from [`Self::locate_event`].
    fn has_passed<'a>(&'a self, _group: &'a str, _position: Position) -> Request<'a, bool> {
        Box::pin(async { Ok(false) })
    }

    /// Returns a group's offsets in all partitions of its topic, or `None` if the broker has none or cannot be asked.
    fn read_offsets<'a>(&'a self, _group: &'a str) -> Request<'a, Option<Vec<GroupOffsets>>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns whether a consumer gets the messages of a queue or partition in order, and has finished all those before
    /// its offset. Priorities and redeliveries do not count.
    fn delivers_in_order(&self) -> bool {
        false
    }
}

/// A consumer group's place in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupOffsets {
    /// A name that is unique within the topic.
    pub partition: String,
    /// The next offset that the group reads.
    pub next: u64,
    /// The offset that the next new message gets.
    pub end: u64,
    /// Whether the group has committed an offset. If not, `next` is the oldest message.
    pub is_committed: bool,
}

/// Polls a broker for the depth of queues, and keeps its connections between calls.
pub trait DepthCounter: Send + Sync {
    /// Returns the queue's depth, or `None` if the queue does not exist.
    fn read_depth<'a>(&'a mut self, queue: &'a str) -> Request<'a, Option<Depth>>;
}

/// The backlog of one queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Depth {
    /// Number of messages waiting for delivery.
    pub messages: u64,
    /// Number of consumers, if the broker reports it.
    pub consumers: Option<u64>,
    /// `[late, lost]`, if the broker has partitions: the number of partitions whose next record has waited
    /// for more than a minute, and the number whose committed offset is no longer in the log.
    pub partitions: Option<[u64; 2]>,
}

impl Depth {
    /// Returns the depth of a queue for which only the number of messages is known.
    pub const fn new(messages: u64) -> Self {
        Self { messages, consumers: None, partitions: None }
    }
}

/// The number of `consumers` in [`Lookup::Depth`] if the broker does not report it.
pub const CONSUMERS_UNKNOWN: u32 = u32::MAX;

/// The result of looking for an event in a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// Only the numbers of waiting messages and connected consumers.
    Depth { messages: u32, consumers: u32 },
    /// Only the number of offsets that the consumer group has not read.
    Lag(u64),
    /// The queue does not exist, or this user cannot see it.
    Hidden,
    /// The result of searching the embedded queue for the message.
    #[cfg(feature = "embedded")]
    Searched(crate::embedded::Look),
    /// The message's position in its topic, and whether the consumer group has passed it. `unit` is the
    /// broker's word for the part of a topic that `queue` numbers.
    Stored { unit: &'static str, queue: u32, offset: u64, is_passed: bool },
    /// No information, with the reason.
    Unknown(&'static str),
}

/// Returns the number of messages that a group has not read, or `None` if its topic does not exist.
pub fn total_lag(offsets: &[GroupOffsets]) -> Option<u64> {
    offsets.iter().map(|it| it.end.saturating_sub(it.next)).reduce(u64::saturating_add)
}

/// A broker's answer to a login. The `try_login` functions return an error if there is no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginAnswer {
    /// The broker accepts the credentials, or needs none. The account may still lack permissions.
    Accepted,
    Refused,
}

/// The error of a broker that is available, but does not report on one queue. That queue may exist.
#[derive(Debug, thiserror::Error)]
pub enum QueueRefusal {
    /// An account that only publishes needs no access to queues, so this is no outage.
    #[error("{0}")]
    Denied(String),
    /// For example, the queue's node is down.
    #[error("{0}")]
    Failed(String),
}

/// Returns whether an error is a [`QueueRefusal::Denied`].
pub fn is_queue_denied(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(QueueRefusal::Denied(_)))
}

/// Returns whether a topology could not be applied only because the broker is down or starting. A refused login is
/// no outage.
pub fn is_broker_outage(error: &anyhow::Error) -> bool {
    let adapters: &[fn(&anyhow::Error) -> bool] = &[
        #[cfg(feature = "aws")]
        |error| error.downcast_ref().is_some_and(crate::aws::failure::AwsFailure::is_unavailable),
        #[cfg(feature = "kafka")]
        |error| error.downcast_ref().is_some_and(crate::kafka::KafkaError::is_unreachable),
        #[cfg(feature = "rabbitmq")]
        |error| matches!(error.downcast_ref(), Some(crate::rabbitmq::TopologyError::Unavailable(_))),
        #[cfg(feature = "rocketmq")]
        |error| error.downcast_ref().is_some_and(crate::rocketmq::administration::is_outage),
    ];
    adapters.iter().any(|is_outage| is_outage(error))
}
