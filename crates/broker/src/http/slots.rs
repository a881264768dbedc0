//! Limits the concurrent requests of one process to a provider.
//!
//! A single relay already keeps this limit (`core/src/relay/http/slots.rs`). The relays of several outboxes know nothing of
//! each other, so this module limits all of them together. As in one relay, no type of pushes takes every slot once a second
//! type has been seen.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Beyond this number, the types without a request are forgotten.
const TYPES_MAX: usize = 1_000;

/// The request slots of one provider.
#[derive(Debug)]
pub struct RequestSlots {
    all: Arc<Semaphore>,
    /// The slots that one type may take, of which it has a semaphore in `types`.
    share: usize,
    types: Mutex<HashMap<String, Arc<Semaphore>>>,
}

/// The right to make one request. Dropping it frees the slot.
#[derive(Debug)]
pub struct RequestSlot {
    _of_all: OwnedSemaphorePermit,
    _of_type: Option<OwnedSemaphorePermit>,
}

impl RequestSlots {
    pub(super) fn new(limit: usize) -> Self {
        let share = limit.saturating_sub(1).max(1);
        Self { all: Arc::new(Semaphore::new(limit)), share, types: Mutex::default() }
    }

    /// Waits for a slot. Only a push has a `push_type`.
    pub async fn take(&self, push_type: Option<&str>) -> RequestSlot {
        let acquire = async |slots: Arc<Semaphore>| slots.acquire_owned().await.expect("it is never closed");
        let of_type = match push_type.map(|name| self.share_of(name)) {
            Some((share, true)) => Some(acquire(share).await),
            Some((share, false)) => share.try_acquire_owned().ok(),
            None => None,
        };
        RequestSlot { _of_all: acquire(Arc::clone(&self.all)).await, _of_type: of_type }
    }

    /// Returns the share of a type, and whether another type has been seen.
    fn share_of(&self, event_type: &str) -> (Arc<Semaphore>, bool) {
        let mut types = self.types.lock().unwrap_or_else(PoisonError::into_inner);
        if !types.contains_key(event_type) {
            if types.len() >= TYPES_MAX {
                types.retain(|_, share| Arc::strong_count(share) > 1);
            }
            types.insert(event_type.into(), Arc::new(Semaphore::new(self.share)));
        }
        (Arc::clone(&types[event_type]), types.len() > 1)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    fn take(slots: &RequestSlots, event_type: &str) -> Option<RequestSlot> {
        match pin!(slots.take(Some(event_type))).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(slot) => Some(slot),
            Poll::Pending => None,
        }
    }

    #[test]
    fn a_type_takes_every_slot_only_until_another_type_is_seen() {
        let slots = RequestSlots::new(2);
        let alone = [take(&slots, "Slow").unwrap(), take(&slots, "Slow").unwrap()];
        assert!(take(&slots, "Quick").is_none());

        drop(alone);
        let _running = take(&slots, "Slow").unwrap();

        assert!(take(&slots, "Slow").is_none());
        assert!(take(&slots, "Quick").is_some());
    }
}
