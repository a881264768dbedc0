//! Lets `trace` and `reconcile` find the records of an external consumer that stores RocketMQ's message id instead
//! of the event id.
//!
//! With `message_ids = "rocketmq"`, the relay computes that message id from the event id. This is the *derived id*.
//! Lookups try both ids whatever the setting, because a record can be older than a change of it.

use consign_broker::rocketmq::message_id::{contains_derived_id, derive_message_id};
use consign_core::delivery::Message;
use consign_core::operation::Operation;
use consign_store::trace::TracedDelivery;

use crate::places::{Answer, Receiver};

impl Receiver {
    /// Returns the other id under which the consumer may have recorded an event. consign's own consumers have none.
    pub(crate) fn derived_id(&self, event_id: &str) -> Option<String> {
        self.may_store_derived_ids().then(|| derive_message_id(event_id))
    }

    /// Returns whether a marker's key was made from a derived id, which cannot be turned back into an event id.
    pub(crate) fn is_derived_key(&self, key: &str) -> bool {
        self.may_store_derived_ids()
            && self.consumer.consumer.key().names().any(|name| name == "event_id")
            && contains_derived_id(key)
    }

    /// Like [`Self::delivery`], but a marker with the derived id appears as one with the event id.
    pub(crate) async fn delivery_under_either_id(
        &self,
        message: &Message,
        operation: Option<&Operation>,
    ) -> Answer<TracedDelivery> {
        let mut found = self.delivery(message, operation).await?;
        let Some(id) = message.id.as_deref().and_then(|id| self.derived_id(id)) else { return Ok(found) };
        let derived = Message { id: Some(id), ..message.clone() };
        let key = self.consumer.interpreter().operation(&derived).ok().map(|(read, _)| read.key);
        // If the business key contains the event id, the derived id gives another key. Look up that key too.
        if found.marker.is_none()
            && let Some((operation, key)) = operation.zip(key)
            && key != operation.key
        {
            let other = self.delivery(&derived, Some(&Operation { key, ..operation.clone() })).await?;
            if other.marker.is_some() {
                found = other;
            }
        }
        if let Some(marker) = found.marker.as_mut().filter(|marker| marker.event_id == derived.id) {
            marker.event_id.clone_from(&message.id);
        }
        Ok(found)
    }

    fn may_store_derived_ids(&self) -> bool {
        self.consumer.is_external()
            && self.config.destinations.get(&self.consumer.source).is_some_and(|it| it.can_derive_ids())
    }
}
