//! Limits the concurrent requests of one process to a provider.
//!
//! A single relay already keeps this limit (`core/src/relay/http/kept.rs`). The relays of several outboxes know nothing
//! of each other, so this module applies the same rules to all of them together: a push that has timed out *keeps* its
//! slot, and while all slots are kept, one extra slot serves the event types that keep none.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// The request slots of one provider.
#[derive(Debug)]
pub struct RequestSlots {
    limit: usize,
    regular: Arc<Semaphore>,
    extra: Arc<Semaphore>,
    /// The event type of each kept slot.
    kept: watch::Sender<Vec<String>>,
}

/// The right to make one request. Dropping it frees the slot.
#[derive(Debug)]
pub enum RequestSlot {
    Regular(OwnedSemaphorePermit),
    Extra(OwnedSemaphorePermit),
}

/// The slot of a push that has timed out. Dropping it frees the slot.
#[derive(Debug)]
pub struct KeptSlot {
    event_type: String,
    kept: watch::Sender<Vec<String>>,
    /// `None` for a push that had the extra slot.
    _permit: Option<OwnedSemaphorePermit>,
}

impl RequestSlots {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            regular: Arc::new(Semaphore::new(limit)),
            extra: Arc::new(Semaphore::new(1)),
            kept: watch::Sender::default(),
        }
    }

    /// Waits for a slot that an event of this type may take.
    pub async fn take(&self, event_type: &str) -> RequestSlot {
        let acquire = async |slots: &Arc<Semaphore>| {
            Arc::clone(slots).acquire_owned().await.expect("the semaphore is never closed")
        };
        let extra = async {
            let may_take =
                |kept: &Vec<String>| kept.len() >= self.limit && kept.iter().all(|it| it != event_type);
            // This fails only without a sender, and `self` has one.
            drop(self.kept.subscribe().wait_for(may_take).await);
            acquire(&self.extra).await
        };

        tokio::select! {
            biased;
            permit = acquire(&self.regular) => RequestSlot::Regular(permit),
            permit = extra => RequestSlot::Extra(permit),
        }
    }

    /// Keeps the slot of a push that has timed out. The extra slot is freed for the other types, and its push keeps a
    /// regular one only if that has become free.
    pub fn keep(&self, slot: RequestSlot, event_type: &str) -> KeptSlot {
        let permit = match slot {
            RequestSlot::Regular(permit) => Some(permit),
            RequestSlot::Extra(_) => Arc::clone(&self.regular).try_acquire_owned().ok(),
        };
        self.kept.send_modify(|kept| kept.push(event_type.into()));
        KeptSlot { event_type: event_type.into(), kept: self.kept.clone(), _permit: permit }
    }
}

impl Drop for KeptSlot {
    fn drop(&mut self) {
        self.kept.send_modify(|kept| {
            if let Some(position) = kept.iter().position(|it| *it == self.event_type) {
                kept.swap_remove(position);
            }
        });
    }
}

/// Returns the slots that all relays of this process share.
pub const fn request_slots(provider: &super::Provider) -> &RequestSlots {
    &provider.request_slots
}

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::task::{Context, Poll, Waker};

    use super::*;

    fn poll_once(taking: Pin<&mut impl Future<Output = RequestSlot>>) -> Option<RequestSlot> {
        match taking.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(slot) => Some(slot),
            Poll::Pending => None,
        }
    }

    fn take(slots: &RequestSlots, event_type: &str) -> Option<RequestSlot> {
        poll_once(pin!(slots.take(event_type)))
    }

    #[test]
    fn a_waiting_type_gets_the_extra_slot_once_all_others_are_kept() {
        let slots = RequestSlots::new(2);
        let _first = slots.keep(take(&slots, "Hangs").unwrap(), "Hangs");
        let running = take(&slots, "AlsoHangs").unwrap();
        let mut waiting = pin!(slots.take("Quick"));
        assert!(poll_once(waiting.as_mut()).is_none());

        let _second = slots.keep(running, "AlsoHangs");
        assert!(take(&slots, "Hangs").is_none());
        let extra = poll_once(waiting);

        assert!(matches!(extra, Some(RequestSlot::Extra(_))));
        assert!(take(&slots, "Quick").is_none(), "there is only one extra slot");
    }

    #[test]
    fn a_timeout_frees_the_extra_slot_for_other_types_and_an_answer_frees_a_kept_one() {
        let slots = RequestSlots::new(1);
        let kept = slots.keep(take(&slots, "Hangs").unwrap(), "Hangs");

        let also_kept = slots.keep(take(&slots, "AlsoHangs").unwrap(), "AlsoHangs");
        assert!(take(&slots, "AlsoHangs").is_none());
        assert!(matches!(take(&slots, "Other"), Some(RequestSlot::Extra(_))));

        drop((kept, also_kept));
        let running = take(&slots, "Hangs");
        assert!(matches!(running, Some(RequestSlot::Regular(_))));
        assert!(take(&slots, "Other").is_none(), "no slot is kept");
    }
}
