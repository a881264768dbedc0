//! The list of destination types. All other code uses them through [`BrokerConfig`].
//!
//! Each type has these files:
//!
//! - `<name>/keys.rs`: `Keys`, the unvalidated keys of its section.
//! - `<name>.rs`: its validated config, and `read`, which builds that config from the keys.
//! - `<name>/open.rs`: its implementation of [`BrokerConfig`], which converts the config to the adapter's options.
//!   Every request to a broker is made by the adapter, in `consign_broker`.

use consign::service::assembly::Receiver;
use consign_core::relay::RelaySettings;
use toml::Spanned;
use toml::de::DeValue;

use crate::Problem;
use crate::checker::Checker;
use crate::parsing::shape::{Shape, Shaped};
use crate::parsing::source::ParsedText;

pub mod embedded;
pub mod http;
mod interface;
#[cfg(feature = "kafka")]
pub mod kafka;
#[cfg(not(feature = "kafka"))]
pub mod kafka {
    pub mod keys;
}
pub mod rabbitmq;
pub mod rocketmq;
pub mod route_target;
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

pub use interface::{At, BrokerConfig, Destinations, NeededSetting, Reach, Reader, Reads, Target, Work};
use route_target::RouteTarget;

/// Declares the destination types, and generates `DestinationConfig`, `RawBroker` and `TYPES` from them.
/// Each entry has the value of `type`, the variant with its config, the module, and what its consumers read.
///
/// `orders` tells from the keys and a route key what the destination needs to keep the order of events.
/// `batches_if` tests whether these keys select a client with large batches, which needs a larger `relay.window`. A
/// type with `if "feature"` has its keys in every build, but works only in a build with that cargo feature.
macro_rules! brokers {
    ($(
        $name:literal => $variant:ident($config:ty) in $module:ident reads $reads:ident orders($orders:expr)
        $(batches_if($batches:expr))? $(if $feature:literal)?,
    )*) => {
        /// A validated `[destination.NAME]`. It dereferences to [`BrokerConfig`].
        #[derive(Clone, Debug)]
        pub enum DestinationConfig {
            $($(#[cfg(feature = $feature)])? #[doc = concat!("`type = \"", $name, "\"`")] $variant(Box<$config>),)*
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
        }

        impl std::ops::Deref for DestinationConfig {
            type Target = dyn BrokerConfig;

            fn deref(&self) -> &Self::Target {
                match self { $($(#[cfg(feature = $feature)])? Self::$variant(config) => &**config,)* }
            }
        }

        impl std::ops::DerefMut for DestinationConfig {
            fn deref_mut(&mut self) -> &mut Self::Target {
                match self { $($(#[cfg(feature = $feature)])? Self::$variant(config) => &mut **config,)* }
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

            pub fn receiver(&self, route_key: &str) -> Receiver {
                match self {
                    $(Self::$variant(keys) => {
                        let classify: fn(&$module::keys::Keys, &str) -> Receiver = $orders;
                        classify(keys, route_key)
                    })*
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
    "rabbitmq" => RabbitMq(rabbitmq::RabbitMqConfig) in rabbitmq reads Queues orders(|_, _| Receiver::SequentialBroker),
    "rocketmq" => RocketMq(rocketmq::RocketMqConfig) in rocketmq reads Groups orders(|keys, _| rocketmq::receiver(keys))
        batches_if(|keys| keys.url.is_none()),
    "kafka" => Kafka(kafka::KafkaConfig) in kafka reads Groups orders(|_, _| Receiver::SequentialBroker)
        batches_if(|_| true) if "kafka",
    "sqs" => Sqs(sqs::AwsConfig) in sqs reads Queues
        orders(|keys, key| aws_receiver(key, keys.queue.iter().map(|it| it.name.as_deref()))) if "aws",
    "sns" => Sns(sqs::AwsConfig) in sns reads Queues
        orders(|keys, key| aws_receiver(key, keys.topic.iter().map(|it| it.name.as_deref()))) if "aws",
    "embedded" => Embedded(embedded::EmbeddedConfig) in embedded reads Queues orders(|_, _| Receiver::SequentialBroker),
    "http" => Http(consign::effects::Options) in http reads Nothing orders(|_, _| Receiver::ThirdParty),
}

/// On SQS and SNS, only a FIFO queue or topic keeps an order, and its name says so. A route key that depends on the
/// event can lead to any of the `declared` names.
fn aws_receiver<'a>(key: &str, declared: impl Iterator<Item = Option<&'a str>>) -> Receiver {
    let is_fifo = |name: &str| name.strip_suffix(".fifo").is_some();
    if is_fifo(key) || key.contains('{') && declared.flatten().any(is_fifo) {
        Receiver::FifoBroker
    } else {
        Receiver::Unordered
    }
}

impl RawBroker {
    /// Returns the files with an HTTP provider's credentials.
    pub fn provider_secret_files(&self) -> Vec<String> {
        let Self::Http(keys) = self else { return Vec::new() };
        keys.auth_file.iter().chain(&keys.signing_files).cloned().collect()
    }
}
