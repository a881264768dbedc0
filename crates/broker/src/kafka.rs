//! Apache Kafka, through librdkafka. No type of `rdkafka` leaves this module.
//!
//! - [`ConnectOptions`] names the cluster, with TLS and SASL.
//! - [`KafkaDestination`] publishes events. The route key is the topic, and the aggregate id is the record key.
//! - [`KafkaSource`] consumes a topic as a member of a consumer group.
//! - [`Admin`] reads lag and finds records, and [`Topology`] creates and checks topics with it.
//! - [`Administration`] serves the operator's commands.

pub mod admin;
mod administration;
mod connection;
pub mod destination;
pub mod inspect;
mod source;
pub mod topology;

pub use admin::Admin;
pub use administration::Administration;
pub use connection::{ConnectOptions, Sasl, SaslMechanism, Tls};
pub use destination::{
    ColumnKind, ColumnType, Compression, Converter, DebeziumFormat, DestinationOptions, KafkaDestination,
    Part, check_topic_name,
};
pub use inspect::{LATE, Lag, PartitionLag, Search};
pub use source::{KafkaReceipt, KafkaSource, OnLostRecords, SourceOptions};
pub use topology::{Group, Topic, Topology};

/// An invalid setting, or a failed request to the cluster. The text never contains a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct KafkaError(String);

impl KafkaError {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Describes a failure of librdkafka, for instance with the `action` "create the producer".
    pub(crate) fn failed(action: &str, error: &rdkafka::error::KafkaError) -> Self {
        match error {
            // The default text of this variant quotes the value, which may be the password.
            rdkafka::error::KafkaError::ClientConfig(_, _, key, _) => {
                Self(format!("cannot {action}: librdkafka does not accept the value of {key}"))
            }
            error => Self(format!("cannot {action}: {error}")),
        }
    }
}
