//! Warns of messages for which `ordered = true` has no effect.
//!
//! A consumer with `push_to` forwards each message to an HTTP handler, and `ordered = true` keeps the order of
//! these pushes within each aggregate. A message that names no aggregate has nothing to be ordered by.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use consign_core::declared::{DeclaredChange, DeclaredConsumer};
use consign_core::delivery::Message;

/// Logs the first message of each consumer in this process that is pushed without an aggregate.
pub fn warn_if_unordered(consumer: &DeclaredConsumer, message: &Message, change: &DeclaredChange) {
    static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if consumer.lacks_aggregate(change)
        && WARNED.lock().unwrap_or_else(PoisonError::into_inner).insert(consumer.name().to_owned())
    {
        tracing::warn!(
            consumer = consumer.name(),
            message_id = message.id.as_deref(),
            "the consumer has ordered = true, but this message names no aggregate, so it is pushed in any order; make \
             the producer set the header consign-aggregate-id, a Kafka key or a FIFO message group. Further such \
             messages are not logged"
        );
    }
}
