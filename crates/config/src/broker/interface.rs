//! [`BrokerConfig`], through which all other code uses a destination type, and the types of its arguments.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::{Duration, SystemTime};

use consign::adapters::AnyBroker;
use consign_broker::admin::{BrokerAdmin, DepthCounter, Inspector, LoginAnswer, Lookup};
use consign_broker::envelope::WireMessage;
use consign_broker::rabbitmq::resend::ResendFailure;
use consign_broker::rocketmq::dead_topic::DeadTopicCounter;
use consign_core::delivery::{Message, Position};
use consign_core::event::Event;
use consign_core::finding::Finding;
use consign_core::relay::Order;
use consign_core::route::{DestinationName, Route};
use consign_store::SourceTable;
use consign_store::introspection::Column;

use super::{DestinationConfig, RouteTarget};
use crate::Config;
use crate::checker::Checker;
use crate::scratch::description::Scratch;
use crate::section::order::OrderPromise;
use crate::topology::publish_path::TargetProbe;

/// What consign needs to know and do for one type of destination. "Queue" also means a consumer group.
pub trait BrokerConfig: Send + Sync + 'static {
    /// Returns the names of the queues that consumers can read.
    fn queue_names(&self) -> Vec<&str>;

    /// Returns those of `queues` that have messages and no consumer, each with its number of messages. A broker that
    /// deletes old messages by itself returns none.
    fn unread_backlogs<'a>(&'a self, _queues: Vec<&'a str>) -> Work<'a, Vec<(&'a str, u64)>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Returns the topic that a consumer group reads.
    fn topic_of(&self, _group: &str) -> Option<&str> {
        None
    }

    /// Describes a temporary queue or topic on the same broker, for `bench` and `lab`.
    fn scratch(&self, _name: &str, _partitions: Option<u32>) -> Option<Scratch> {
        None
    }

    /// Deletes everything that the result of `scratch` declares under this name.
    fn delete_scratch<'a>(&'a self, _name: &'a str) -> Work<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Returns a function that counts this process's requests to the broker, if the broker charges for each.
    fn request_counter(&self) -> Option<fn() -> u64> {
        None
    }

    /// Returns the configured limit on payload bytes.
    fn message_bytes_max(&self) -> Option<usize> {
        None
    }

    /// Returns a text that is equal for two destinations of one config if they have the same queues.
    fn address(&self) -> Option<String> {
        None
    }

    /// Returns the name, such as an exchange's, by which the destinations of two services are matched. The
    /// services may use different addresses for one broker.
    fn identity(&self) -> Option<String> {
        None
    }

    /// Returns whether `queue` receives events with this route key and RocketMQ tag (by default the event type).
    fn reach(&self, key: &str, _tag: &str, queue: &str) -> Reach {
        Reach::gets(self.topic_of(queue) == Some(key))
    }

    /// Returns the queues that a route key can lead to, including undeclared ones.
    fn queues_for<'a>(&'a self, _key: &'a str) -> Vec<&'a str> {
        self.queue_names()
    }

    /// Returns the queue to which the broker itself moves the dead letters of `queue`, if the config shows one.
    fn dead_letter_queue(&self, _queue: &str) -> Option<&str> {
        None
    }

    /// Returns whether consign creates this dead-letter queue together with another queue, without a key in the config. It
    /// does not exist if that queue was created in another way.
    fn is_default_dead_queue(&self, _queue: &str) -> bool {
        false
    }

    /// Makes a new `queue` deliver to one consumer at a time, if the broker has such a setting and the config leaves it open.
    fn prefer_single_active(&mut self, _queue: &str) {}

    /// Returns whether the config states that several consumers share the work of `queue`.
    fn has_competing_readers(&self, _queue: &str) -> bool {
        false
    }

    /// Returns whether the broker is known to divide an aggregate's messages among the readers of `queue`. It may connect.
    fn spreads_over_readers<'a>(&'a self, _queue: &'a str) -> Work<'a, bool> {
        Box::pin(async { Ok(false) })
    }

    /// Returns whether the config shows that `queue` keeps a message however often it is read and returned.
    fn keeps_returned_messages(&self, _queue: &str) -> bool {
        false
    }

    /// Returns OpenTelemetry's destination name for a route key, and the routing key if the broker has one.
    fn span_address<'a>(&self, key: &'a str) -> (String, Option<&'a str>) {
        (key.to_owned(), None)
    }

    /// Validates this destination against the others, the relay's order, and the routes that lead to it.
    fn check_routes(
        &self,
        _checker: &mut Checker<'_>,
        _name: &DestinationName,
        _all: &Destinations,
        _order: Order,
        _targets: &[Target],
    ) {
    }

    /// Validates the consumer at `key`, which reads from this destination.
    fn check_consumer(&self, _checker: &mut Checker<'_>, _key: &str, _reader: &Reader<'_>) {}

    /// Validates the dead-letter route to this destination of the consumer at `key`. `queue` is set if the
    /// consumer also reads from this destination.
    fn check_dead_letter(
        &self,
        _checker: &mut Checker<'_>,
        _key: &str,
        _letter: &Route,
        _queue: Option<&str>,
    ) {
    }

    /// Returns the settings for publishing and consuming, or `None` if this is not a broker. Does not connect.
    fn open<'a>(&'a self, at: At<'a>) -> Work<'a, Option<AnyBroker>>;

    /// Returns the adapter's client for the configured topology. Does not connect.
    fn create_admin(&self, _at: At<'_>) -> anyhow::Result<Option<Box<dyn BrokerAdmin>>> {
        Ok(None)
    }

    /// Returns the adapter's client for the state of queues, if the type has queues. Does not connect.
    fn create_inspector(&self) -> anyhow::Result<Option<Box<dyn Inspector>>> {
        Ok(None)
    }

    /// Returns whether the destination writes the records of Debezium's outbox router.
    fn imitates_debezium(&self) -> bool {
        false
    }

    /// Returns the columns of an append-only table for which the records would differ from Debezium's.
    fn needed_settings(&self, _table: &SourceTable, _columns: &[Column]) -> Vec<NeededSetting> {
        Vec::new()
    }

    /// Returns the client with which `consign skip` moves a group, if the broker has offsets.
    #[cfg(feature = "kafka")]
    fn offsets(&self) -> Option<anyhow::Result<consign_broker::kafka::Admin>> {
        None
    }

    /// Builds the message that the relay would publish with this route key, or says why it could not. Does not
    /// connect.
    fn preview(&self, at: At<'_>, event: &Event, key: &str) -> Result<WireMessage, String>;

    /// Returns where a route with this key leads.
    fn route_targets(&self, key: String) -> Vec<RouteTarget>;

    /// Returns how long after an event's creation the broker delivers it, if the destination asks for a delay.
    fn delivery_delay(&self) -> Option<Duration> {
        None
    }

    /// Returns a check of the queue or topic that a route key names, unless the destination declares it.
    fn probe_for(&self, _key: &str) -> anyhow::Result<Option<TargetProbe>> {
        Ok(None)
    }

    /// Warns about the settings with which the broker breaks the promised order.
    fn check_order(&self, _at: At<'_>, _promise: OrderPromise) -> Vec<Finding> {
        Vec::new()
    }

    /// Returns a client for the topic to which the broker itself moves a group's dead letters, if it can be queried.
    fn dead_topic_counter(&self, _group: &str) -> Option<DeadTopicCounter> {
        None
    }

    /// Logs in with the destination's current credentials. Fails if the broker gives no answer.
    fn try_login<'a>(&'a self, _at: At<'a>) -> Work<'a, LoginAnswer> {
        Box::pin(async { Ok(LoginAnswer::Accepted) })
    }

    /// Returns whether the topic has `compacted = true`.
    fn is_compacted(&self, _topic: &str) -> bool {
        false
    }

    /// Returns the binding keys or tags by which a queue subscribes.
    fn subscribed_keys(&self, _queue: &str) -> Vec<&str> {
        Vec::new()
    }

    /// Returns true if no message with this key, which may have placeholders, can reach `queue`. The message is
    /// published to the same broker, or to another of its type. Servers can forward messages, so their configs prove
    /// nothing.
    fn rules_out_delivery(&self, _is_same_broker: bool, _key: &str, _queue: &str) -> bool {
        false
    }

    /// Returns whether the type has the setting `message_ids`, whatever its value is.
    fn can_derive_ids(&self) -> bool {
        false
    }

    /// Returns whether the type implements `resend_to_queue`.
    fn can_address_queue(&self) -> bool {
        false
    }

    /// Publishes events, each with its route key, to one queue only. If the whole call fails, nothing was published.
    fn resend_to_queue<'a>(
        &'a self,
        at: At<'a>,
        _queue: &'a str,
        _events: &'a [(Event, String)],
    ) -> Work<'a, Vec<Result<(), ResendFailure>>> {
        Box::pin(async move { anyhow::bail!("destination {} cannot publish to a single queue", at.name) })
    }

    /// Returns the newest records of a topic, or `None` if reading them would take them from their consumers.
    fn last_records<'a>(&'a self, _topic: &'a str, _count: u16) -> Work<'a, Option<Vec<Message>>> {
        Box::pin(async { Ok(None) })
    }

    // The remaining methods forward to the adapter's clients, so a new type does not implement them.

    /// Compares the broker with the config. A type overrides this to add findings that need only the config.
    fn check<'a>(&'a self, at: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let Some(admin) = self.create_admin(at)? else { return Ok(Vec::new()) };
            admin.check_topology(at.name).await
        })
    }

    /// Returns the reason why the broker is unreachable, or `None` if it is reachable or local.
    fn unreachable<'a>(&'a self, at: At<'a>) -> Work<'a, Option<String>> {
        Box::pin(async move {
            let Some(admin) = self.create_admin(at)? else { return Ok(None) };
            admin.probe_connection(at.name).await
        })
    }

    /// Returns the errors that `check` would report after `apply`, without changing anything.
    fn errors_if_applied<'a>(&'a self, at: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let Some(admin) = self.create_admin(at)? else { return Ok(Vec::new()) };
            admin.preview_errors().await
        })
    }

    /// Creates the configured topology, and returns a summary if the type has a topology.
    fn apply<'a>(&'a self, at: At<'a>) -> Work<'a, Option<String>> {
        Box::pin(async move {
            let Some(admin) = self.create_admin(at)? else { return Ok(None) };
            admin.apply_topology(at.name).await
        })
    }

    /// Returns a client that polls the depth of queues, if the broker reports it. `opened` comes from `open`.
    fn counter(&self, _opened: &AnyBroker) -> anyhow::Result<Option<Box<dyn DepthCounter>>> {
        Ok(self.create_inspector()?.and_then(|inspector| inspector.create_counter()))
    }

    /// Returns this destination's entries for `queues` in `consign status`.
    fn status<'a>(&'a self, at: At<'a>) -> Work<'a, Vec<serde_json::Value>> {
        Box::pin(async move {
            let Some(inspector) = self.create_inspector()? else { return Ok(Vec::new()) };
            inspector.describe_queues(at.name).await
        })
    }

    /// Looks for an event in a queue, without consuming it.
    fn find<'a>(&'a self, queue: &'a str, event_id: &'a str) -> Work<'a, Lookup> {
        Box::pin(async move {
            let Some(inspector) = self.create_inspector()? else {
                return Ok(Lookup::Unknown("this type of destination cannot be searched"));
            };
            inspector.find_event(queue, event_id).await
        })
    }

    /// Returns this destination's entries for `groups` in `consign status`.
    fn lag(&self) -> Work<'_, Vec<serde_json::Value>> {
        Box::pin(async move {
            let Some(inspector) = self.create_inspector()? else { return Ok(Vec::new()) };
            inspector.describe_groups().await
        })
    }

    /// Searches a topic near the time of sending, if the broker's records have positions. The inner error says
    /// how far an unsuccessful search went.
    fn locate<'a>(
        &'a self,
        topic: &'a str,
        event_id: &'a str,
        sent: SystemTime,
    ) -> Work<'a, Option<Result<Position, String>>> {
        Box::pin(async move {
            let Some(inspector) = self.create_inspector()? else { return Ok(None) };
            inspector.locate_event(topic, event_id, sent).await
        })
    }

    /// Returns whether a group has committed an offset beyond a position from `locate`.
    fn has_passed<'a>(&'a self, group: &'a str, position: Position) -> Work<'a, bool> {
        Box::pin(async move {
            let Some(inspector) = self.create_inspector()? else { return Ok(false) };
            inspector.has_passed(group, position).await
        })
    }
}

/// The future of a [`BrokerConfig`] method, boxed so that the trait can be used as `dyn`.
pub type Work<'a, T> = Pin<Box<dyn Future<Output = anyhow::Result<T>> + Send + 'a>>;

pub type Destinations = BTreeMap<DestinationName, DestinationConfig>;

/// A destination's name, and the config that contains it.
#[derive(Clone, Copy)]
pub struct At<'a> {
    pub config: &'a Config,
    pub name: &'a DestinationName,
}

impl At<'_> {
    /// Returns the CloudEvents source of the destination's messages.
    pub(crate) fn sender(self) -> String {
        format!("consign/{}", self.name)
    }
}

/// A column that a destination writes differently than Debezium does.
#[derive(Clone, Debug)]
pub struct NeededSetting {
    pub column: Column,
    /// The line of TOML for the destination's `debezium` that corrects this, if there is one.
    pub setting: Option<String>,
}

/// What the consumers of a destination read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    Queues,
    /// Topics, as members of consumer groups. The route key is the topic.
    Groups,
    Nothing,
}

/// The unvalidated destination and route key of a route or a consumer's `dead_letter`.
#[derive(Clone)]
pub struct Target {
    /// The config key to report errors at.
    pub key: String,
    pub destination: Option<String>,
    /// The route key or its template, also on brokers without topics.
    pub topic: Option<String>,
}

/// The settings of a consumer that concern its broker. See [`crate::ConsumerConfig`].
pub struct Reader<'a> {
    pub queue: &'a str,
    pub events: &'a [String],
    pub external: bool,
    /// Whether an outbox of the config sets `property_columns.tag`.
    pub has_tag_column: bool,
    pub prefetch: u16,
    pub workers: usize,
    pub batch: usize,
    pub linger: Duration,
    pub attempts_max: u32,
}

/// Whether a queue or consumer group receives the messages of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    Gets,
    /// A consistent-hash exchange sends each message to one of several queues.
    Shares,
    /// The config does not contain the queue's bindings.
    Unknown,
    Misses,
}

impl Reach {
    pub(super) const fn gets(gets: bool) -> Self {
        if gets { Self::Gets } else { Self::Misses }
    }
}
