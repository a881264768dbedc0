//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.

pub use crate::classic::link::{Link, LinkError, LinkState};
pub use crate::classic::route::{BrokerQueues, PublishRoute, publish_route, queue_index};
pub use crate::classic::send::{EncodedMessage, Queue, SendResponse};
