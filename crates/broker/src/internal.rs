//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.
//!
//! Each adapter has a `preview` function, which builds a message with the code that publishes it. Its error is the
//! reason why the adapter would reject the event.

use consign_core::event::Headers;

#[cfg(feature = "aws")]
pub use crate::aws::administration::try_login as try_aws_login;
#[cfg(feature = "aws")]
pub use crate::aws::destination::preview as preview_aws;
#[cfg(feature = "embedded")]
pub use crate::embedded::{
    destination::preview as preview_embedded, search::read_bindings as read_embedded_bindings,
};
#[cfg(feature = "http")]
pub use crate::http::{
    request::preview as preview_http,
    slots::{KeptSlot, request_slots},
    url::path_digest,
};
#[cfg(feature = "kafka")]
pub use crate::kafka::topology::topic_size_limits;
#[cfg(feature = "kafka")]
pub use crate::kafka::{
    admin::try_login as try_kafka_login, destination::record::preview as preview_kafka, inspect::last_records,
};
#[cfg(feature = "rabbitmq")]
pub use crate::rabbitmq::{
    administration::try_login as try_rabbitmq_login,
    properties::SETTABLE as AMQP_PROPERTIES,
    publisher::{binding_failure, keep_bindings, preview as preview_rabbitmq},
    resend::{ResendFailure, resend as resend_to_rabbitmq},
    single_active::single_active_connector,
};
#[cfg(feature = "rocketmq")]
pub use crate::rocketmq::{
    administration::{PublishPath, is_outage as is_rocketmq_outage, with_external_groups, with_publish_path},
    dead_topic::DeadTopicCounter,
    derived_ids::DerivedIdsConnector,
    destination::classic::{ClassicConnector, KeyMoves, KeyPlacement},
    destination::{preview as preview_rocketmq, preview_classic},
    login::{try_classic_login, try_proxy_login},
    message_id::{MessageIds, contains_derived_id, derive_message_id},
    property::{SETTABLE as ROCKETMQ_PROPERTIES, tag_of},
};

/// A broker's answer to a login. The `try_*_login` functions return an error if there is no answer.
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
        |error| error.downcast_ref().is_some_and(is_rocketmq_outage),
    ];
    adapters.iter().any(|is_outage| is_outage(error))
}

/// Returns why a configured queue may be missing messages that the destination confirms.
pub fn custom_binding_failure(destination: &crate::custom::CustomDestination) -> Option<String> {
    destination.binding_failure()
}

/// Returns the number of messages that a group has not read, or `None` if its topic does not exist.
pub fn total_lag(offsets: &[crate::admin::GroupOffsets]) -> Option<u64> {
    offsets.iter().map(|it| it.end.saturating_sub(it.next)).reduce(u64::saturating_add)
}

/// A message as a broker receives it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WireMessage {
    /// Where it goes, in the broker's terms: `topic`, `queue`, `exchange`, `routing_key` or `url`.
    pub address: Vec<(&'static str, String)>,
    /// The key that selects a partition or queue, or the message group of a FIFO queue or topic.
    pub key: Option<String>,
    pub headers: Headers,
    pub properties: Vec<(&'static str, String)>,
    /// `None` is Kafka's tombstone.
    pub body: Option<Vec<u8>>,
}
