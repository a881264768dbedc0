//! The unvalidated `[destination.NAME]` section.

use serde::{Deserialize, Serialize};

use super::{RawHttp, RawRabbitMq, RawRetryPart, RawRocketMq};

/// The keys common to all destination types.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RawDestination {
    #[serde(rename = "type")]
    pub kind: Option<String>,
    pub retry: Option<RawRetryPart>,
    /// `None` if `type` is missing or unknown.
    #[serde(flatten, skip_deserializing)]
    pub broker: Option<RawBroker>,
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

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RawEmbedded {
    pub path: Option<String>,
    pub queue: Vec<RawEmbeddedQueue>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RawEmbeddedQueue {
    pub name: Option<String>,
    pub bindings: Vec<String>,
}
