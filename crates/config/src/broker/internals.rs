//! The methods of a destination type that only consign's own crates call.

use std::time::Duration;

use consign_broker::admin::LoginAnswer;
use consign_broker::envelope::WireMessage;
use consign_broker::rabbitmq::resend::ResendFailure;
use consign_broker::rocketmq::dead_topic::DeadTopicCounter;
use consign_core::delivery::Message;
use consign_core::event::Event;
use consign_core::finding::Finding;

use super::{At, RouteTarget, Work};
use crate::section::order::OrderPromise;
use crate::topology::publish_path::TargetProbe;

/// A destination type's methods that are not public API, unlike [`super::BrokerConfig`]. They serve
/// previews, `doctor`, the readiness check and repairs. Other crates call them through
/// [`crate::internal`].
pub(crate) trait BrokerInternals: Sync {
    /// Builds the message that the relay would publish with this route key, or says why it could not. Does not
    /// connect.
    fn preview(&self, at: At<'_>, event: &Event, key: &str) -> Result<WireMessage, String>;

    /// Returns where a route with this key leads.
    fn route_targets(&self, key: String) -> Vec<RouteTarget>;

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
