//! The list of destination types, and [`BrokerConfig`], through which all other code uses them.
//!
//! Each type has these files:
//!
//! - `<name>/keys.rs`: `Keys`, the unvalidated keys of its section.
//! - `<name>.rs`: its validated config, and `read`, which builds that config from the keys.
//! - `<name>/open.rs`: its implementations of [`BrokerConfig`] and `BrokerInternals`, which convert the config to the adapter's
//!   options. Every request to a broker is made by the adapter, in `consign_broker`.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::{Duration, SystemTime};

use consign::adapters::{AnyBroker, AnyDestination};
use consign_broker::admin::{BrokerAdmin, Inspector};
use consign_broker::internal::{DeadTopicCounter, LoginAnswer, ResendFailure, WireMessage};
use consign_core::delivery::{Message, Position};
use consign_core::event::Event;
use consign_core::finding::Finding;
use consign_core::relay::{Order, RelaySettings};
use consign_core::route::{DestinationName, Route};
use consign_store::SourceTable;
use consign_store::introspection::Column;
use toml::Spanned;
use toml::de::DeValue;

use crate::checker::Checker;
use crate::parsing::shape::{Shape, Shaped};
use crate::parsing::source::ParsedText;
use crate::scratch::description::Scratch;
use crate::section::order::OrderPromise;
use crate::topology::publish_path::TargetProbe;
use crate::{Config, Problem};

pub mod embedded;
pub mod http;
mod inspection;
#[cfg(feature = "kafka")]
pub mod kafka;
#[cfg(not(feature = "kafka"))]
pub mod kafka {
    pub mod keys;
}
pub mod rabbitmq;
pub mod rocketmq;
#[cfg(feature = "aws")]
pub mod sns;
#[cfg(not(feature = "aws"))]
pub mod sns {
    pub mod keys;
}
#[cfg(feature = "aws")]
pub mod sqs;
#[cfg(not(feature = "aws"))]
pub mod sqs {
    pub mod keys;
}

use inspection::{AdapterCounter, NOT_SEARCHABLE};
pub use inspection::{Counter, QueueDepth, QueueInfo};

/// Declares the destination types, and generates `DestinationConfig`, `RawBroker` and `TYPES` from them.
/// Each entry has the value of `type`, the variant with its config, the module, and what its consumers read.
///
/// `batches_if` tests whether these keys select a client with large batches, which needs a larger `relay.window`. A
/// type with `if "feature"` has its keys in every build, but works only in a build with that cargo feature.
macro_rules! brokers {
    ($(
        $name:literal => $variant:ident($config:ty) in $module:ident reads $reads:ident
        $(batches_if($batches:expr))? $(if $feature:literal)?,
    )*) => {
        /// A validated `[destination.NAME]`. It dereferences to [`BrokerConfig`].
        #[derive(Clone, Debug)]
        // Programs that were written before the feature existed match on all other variants.
        #[cfg_attr(any(feature = "aws", feature = "kafka"), non_exhaustive)]
        pub enum DestinationConfig {
            $($(#[cfg(feature = $feature)])? #[doc = concat!("`type = \"", $name, "\"`")] $variant($config),)*
        }

        impl DestinationConfig {
            /// Returns the destination's `type`.
            pub const fn kind(&self) -> &'static str {
                match self { $($(#[cfg(feature = $feature)])? Self::$variant(_) => $name,)* }
            }

            /// Returns what the destination's consumers read.
            pub const fn reads(&self) -> Reads {
                match self { $($(#[cfg(feature = $feature)])? Self::$variant(_) => Reads::$reads,)* }
            }

            pub(crate) fn internals(&self) -> &dyn BrokerInternals {
                match self { $($(#[cfg(feature = $feature)])? Self::$variant(config) => config.as_internals(),)* }
            }
        }

        impl std::ops::Deref for DestinationConfig {
            type Target = dyn BrokerConfig;

            fn deref(&self) -> &Self::Target {
                match self { $($(#[cfg(feature = $feature)])? Self::$variant(config) => config.erased(),)* }
            }
        }

        /// Each `type`, with what its consumers read.
        pub const TYPES: &[(&str, Reads)] = &[$(($name, Reads::$reads),)*];

        /// The keys specific to one destination type.
        #[derive(serde::Serialize)]
        #[serde(untagged)]
        pub enum RawBroker {
            $($variant(Box<$module::keys::Keys>),)*
        }

        impl Shaped for RawBroker {
            fn shape() -> Shape {
                Shape::Typed(vec![$(($name, $module::keys::Keys::shape()),)*])
            }
        }

        impl RawBroker {
            /// Deserializes a destination's table. Returns `None` if the type is unknown.
            pub fn parse(
                kind: &str,
                source: &ParsedText<'_>,
                table: Spanned<DeValue<'_>>,
                problems: &mut Vec<Problem>,
            ) -> Option<Self> {
                match kind {
                    $($name => Some(Self::$variant(source.deserialize(table, problems))),)*
                    _ => None,
                }
            }

            pub fn publishes_large_batches(&self) -> bool {
                match self {
                    $($(Self::$variant(keys) => {
                        let test: fn(&$module::keys::Keys) -> bool = $batches;
                        test(keys)
                    })?)*
                    _ => false,
                }
            }

            /// Validates the section at `key`.
            pub fn read(self, checker: &mut Checker<'_>, key: &str, relay: &RelaySettings) -> Option<DestinationConfig> {
                match self {$(
                    $(#[cfg(feature = $feature)])?
                    Self::$variant(keys) => {
                        Some(DestinationConfig::$variant($module::read(checker, key, *keys, relay)?.into()))
                    }
                    $(#[cfg(not(feature = $feature))]
                    Self::$variant(_) => {
                        checker.reject(&format!("{key}.type"), explain_missing_feature($name, $feature));
                        None
                    })?
                )*}
            }
        }
    };
}

/// Says how to get a build that supports `subject`.
#[cfg(not(all(feature = "aws", feature = "kafka")))]
pub(crate) fn explain_missing_feature(subject: &str, feature: &str) -> String {
    if cfg!(windows) {
        return format!("consign does not support {subject} on Windows: run it in WSL or in a container");
    }
    format!(
        "this build of consign does not support {subject}: install a release package, or build it with \
         `cargo install --locked --path crates/cli --features {feature}`"
    )
}

brokers! {
    "rabbitmq" => RabbitMq(Box<rabbitmq::RabbitMqConfig>) in rabbitmq reads Queues,
    "rocketmq" => RocketMq(Box<rocketmq::RocketMqConfig>) in rocketmq reads Groups batches_if(|keys| keys.url.is_none()),
    "kafka" => Kafka(Box<kafka::KafkaConfig>) in kafka reads Groups batches_if(|_| true) if "kafka",
    "sqs" => Sqs(Box<sqs::AwsConfig>) in sqs reads Queues if "aws",
    "sns" => Sns(Box<sqs::AwsConfig>) in sns reads Queues if "aws",
    "embedded" => Embedded(embedded::EmbeddedConfig) in embedded reads Queues,
    "http" => Http(Box<consign::effects::Options>) in http reads Nothing,
}

impl DestinationConfig {
    /// Returns a separate broker for reading `queue`, if that needs settings that [`AnyBroker`] has no field for.
    pub(crate) fn broker_of_queue(&self, queue: &str) -> anyhow::Result<Option<AnyBroker>> {
        if let Self::RabbitMq(config) = self { config.single_active_broker(queue) } else { Ok(None) }
    }

    /// Gives a started destination the settings that [`AnyBroker`] has no field for.
    pub(crate) fn configure(&self, destination: &mut AnyDestination) {
        if let (Self::RabbitMq(config), AnyDestination::RabbitMq(destination)) = (self, destination) {
            consign_broker::internal::keep_bindings(destination, &config.topology);
        }
    }
}

impl RawBroker {
    /// Returns `content_type` for the types whose validated config has no field for it.
    pub fn content_type(&self) -> Option<&str> {
        match self {
            Self::RabbitMq(keys) => keys.content_type.as_deref(),
            Self::RocketMq(keys) => keys.content_type.as_deref(),
            Self::Kafka(keys) => keys.content_type.as_deref(),
            _ => None,
        }
    }

    /// Returns whether this is a RocketMQ destination whose message ids differ from the event ids.
    pub fn derives_message_ids(&self) -> bool {
        matches!(self, Self::RocketMq(keys) if keys.message_ids.as_deref() == Some(rocketmq::DERIVED_IDS))
    }

    /// Returns the `brokers` of RocketMQ topics.
    pub fn fixed_queues(&self) -> Option<rocketmq::classic::FixedQueues> {
        let Self::RocketMq(keys) = self else { return None };
        Some(rocketmq::classic::fixed_queues(keys))
    }

    /// Returns the files with an HTTP provider's credentials.
    pub fn provider_secret_files(&self) -> Vec<String> {
        let Self::Http(keys) = self else { return Vec::new() };
        keys.auth_file.iter().chain(&keys.signing_files).cloned().collect()
    }
}

/// What consign needs to know and do for one type of destination. "Queue" also means a consumer group.
pub trait BrokerConfig: Send + Sync + 'static {
    /// Returns the names of the queues that consumers can read.
    fn queue_names(&self) -> Vec<&str>;

    /// Returns those of `queues` that have messages and no consumer, each with its number of messages. A broker that
    /// deletes old messages by itself returns none.
    #[doc(hidden)]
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
    fn counter(&self, _opened: &AnyBroker) -> anyhow::Result<Option<Box<dyn Counter>>> {
        let Some(inspector) = self.create_inspector()? else { return Ok(None) };
        Ok(inspector.create_counter().map(|counter| Box::new(AdapterCounter(counter)) as Box<dyn Counter>))
    }

    /// Returns this destination's entries for `queues` in `consign status`.
    fn status<'a>(&'a self, at: At<'a>) -> Work<'a, Vec<serde_json::Value>> {
        Box::pin(async move {
            let Some(inspector) = self.create_inspector()? else { return Ok(Vec::new()) };
            inspector.describe_queues(at.name).await
        })
    }

    /// Looks for an event in a queue, without consuming it.
    fn find<'a>(&'a self, queue: &'a str, event_id: &'a str) -> Work<'a, QueueInfo> {
        Box::pin(async move {
            let Some(inspector) = self.create_inspector()? else { return Ok(NOT_SEARCHABLE) };
            Ok(inspector.find_event(queue, event_id).await?.into())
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

/// A destination type's methods that are not public API, unlike [`BrokerConfig`]. They serve previews,
/// `doctor`, the readiness check and repairs. Other crates call them through [`crate::internal`].
pub(crate) trait BrokerInternals: Sync {
    /// Builds the message that the relay would publish with this route key, or says why it could not. Does not
    /// connect.
    fn preview(&self, at: At<'_>, event: &Event, key: &str) -> Result<WireMessage, String>;

    /// See [`crate::internal::delivery_delay`].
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

    /// See [`crate::internal::dead_topic_counter`].
    fn dead_topic_counter(&self, _group: &str) -> Option<DeadTopicCounter> {
        None
    }

    /// See [`crate::internal::try_login`].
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

    /// See [`crate::internal::rules_out_delivery`].
    fn rules_out_delivery(&self, _is_same_broker: bool, _key: &str, _queue: &str) -> bool {
        false
    }

    /// See [`crate::internal::can_derive_ids`].
    fn can_derive_ids(&self) -> bool {
        false
    }

    /// Returns whether the type implements `resend_to_queue`.
    fn can_address_queue(&self) -> bool {
        false
    }

    /// See [`crate::internal::resend_to_queue`].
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
}

/// Lets `brokers!` convert boxed and unboxed configs to trait objects alike, since a method call derefs a `Box`.
trait Erased: BrokerConfig + BrokerInternals + Sized {
    fn erased(&self) -> &dyn BrokerConfig {
        self
    }

    fn as_internals(&self) -> &dyn BrokerInternals {
        self
    }
}

impl<T: BrokerConfig + BrokerInternals> Erased for T {}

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
#[non_exhaustive]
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
    const fn gets(gets: bool) -> Self {
        if gets { Self::Gets } else { Self::Misses }
    }
}
