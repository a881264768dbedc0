//! Turns conflict and dead-letter records back into parked messages.
//!
//! That is how an operator requeues a dead letter or reprocesses a conflict. The consumer retries parked messages
//! from its database, so the broker is not involved. A [`ParkedDraft`] is the row before it is inserted.

use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::ports::{ParkDelivery, ParkReason, StoreError};

use crate::operators::record::draft::ParkedDraft;
use crate::operators::record::{ConflictRecord, DeadDeliveryRecord};

impl ParkedDraft {
    /// Parks the message of a conflict for immediate processing. Fails if the stored body is truncated.
    pub(crate) fn reprocessed(conflict: &ConflictRecord) -> Result<Self, StoreError> {
        let advice = "delete the marker and resend the message from its source, or keep the first message";
        require_full_body("conflict", conflict.id, &conflict.payload, conflict.payload_bytes, advice)?;
        let message = Message {
            id: conflict.message_id.clone(),
            message_type: conflict.message_type.clone(),
            headers: conflict.headers.clone(),
            body: conflict.payload.clone(),
            source: conflict.source.clone(),
            ..Message::default()
        };
        let detail = format!("conflict {} is reprocessed", conflict.id);
        Self::due_now(&conflict.consumer, Some(&conflict.business_key), &message, &detail)
    }

    /// Parks a dead letter for immediate processing. Fails if the record holds only part of the body.
    pub(crate) fn requeued(dead: &DeadDeliveryRecord) -> Result<Self, StoreError> {
        let advice = "join the parts, or resend the message from its source";
        require_full_body("dead delivery", dead.id, &dead.payload, dead.payload_bytes, advice)?;
        let message = Message {
            id: dead.message_id.clone(),
            message_type: dead.message_type.clone(),
            headers: dead.headers.clone(),
            body: dead.payload.clone(),
            source: dead.source.clone(),
            ..Message::default()
        };
        let detail = format!("dead delivery {} is tried again", dead.id);
        Self::due_now(&dead.consumer, dead.business_key.as_deref(), &message, &detail)
    }

    fn due_now(
        consumer: &str,
        business_key: Option<&str>,
        message: &Message,
        detail: &str,
    ) -> Result<Self, StoreError> {
        Self::new(&ParkDelivery {
            consumer,
            business_key,
            message,
            reason: ParkReason::Requeued,
            detail,
            attempts: 0,
            step: None,
            aggregate: None,
            delay: Duration::ZERO,
        })
    }
}

/// Fails if the record does not hold the full body.
fn require_full_body(
    what: &str,
    id: i64,
    payload: &[u8],
    payload_bytes: u64,
    advice: &str,
) -> Result<(), StoreError> {
    if payload.len() as u64 == payload_bytes {
        return Ok(());
    }
    Err(StoreError::Data(format!(
        "{what} {id} holds only {} of the message's {payload_bytes} bytes: {advice}",
        payload.len()
    )))
}
