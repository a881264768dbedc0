//! Consumer group settings reported by a proxy.

use crate::generated::messages::Settings;
use crate::generated::messages::settings::PubSub;

/// The consumer group settings that a proxy returns in response to a client's settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupSettings {
    /// Whether the messages of a message group are delivered one at a time.
    pub fifo: Option<bool>,
    /// Maximum number of deliveries before a message goes to the dead-letter topic.
    pub max_attempts: Option<u32>,
}

impl GroupSettings {
    pub(crate) fn new(settings: &Settings) -> Self {
        let fifo = match &settings.pub_sub {
            Some(PubSub::Subscription(subscription)) => subscription.fifo,
            Some(PubSub::Publishing(_)) | None => None,
        };
        let max_attempts =
            settings.backoff_policy.as_ref().and_then(|policy| policy.max_attempts.try_into().ok());
        Self { fifo, max_attempts }
    }
}
