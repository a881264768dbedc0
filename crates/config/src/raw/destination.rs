//! The unvalidated `[destination.NAME]` section.

use serde::Serialize;

use super::{RawHttp, RawRabbitMq, RawRetryPart, RawRocketMq};

sections! {
    /// The keys common to all destination types.
    pub struct RawDestination {
        #[serde(rename = "type")]
        pub kind: Option<String>,
        pub retry: Option<RawRetryPart>,
        /// `None` if `type` is missing or unknown.
        #[serde(flatten, skip_deserializing)]
        pub broker: Option<RawBroker>,
    }

    pub struct RawEmbedded {
        pub path: Option<String>,
        pub queue: Vec<RawEmbeddedQueue>,
    }

    pub struct RawEmbeddedQueue {
        pub name: Option<String>,
        pub bindings: Vec<String>,
    }
}

/// The keys specific to one destination type.
#[derive(Serialize)]
#[serde(untagged)]
pub enum RawBroker {
    RabbitMq(Box<RawRabbitMq>),
    RocketMq(Box<RawRocketMq>),
    Embedded(RawEmbedded),
    Http(Box<RawHttp>),
}
