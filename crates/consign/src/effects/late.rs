//! Follows the pushes that have timed out, and frees their request slots when their connections end.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use consign_broker::http::RequestSlot;
use consign_core::event::EventId;
use consign_core::outcome::{Outcome, UnknownReason};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// The pushes of one outbox that keep a slot, until the relay asks for their outcome. The slots bound their number.
#[derive(Clone, Debug, Default)]
pub(super) struct LatePushes(Arc<Mutex<HashMap<EventId, oneshot::Receiver<Outcome>>>>);

impl LatePushes {
    /// Holds the `slot` until the task of the `call` has ended, even if the relay stops earlier.
    pub fn follow(&self, event: EventId, call: JoinHandle<Option<Outcome>>, slot: RequestSlot) {
        let (to_relay, outcome) = oneshot::channel();
        self.lock().insert(event.clone(), outcome);

        let pushes = self.clone();
        tokio::spawn(async move {
            let outcome = call.await;
            // The relay may start its next push as soon as it has the outcome.
            drop(slot);
            pushes.lock().remove(&event);
            if let Ok(Some(outcome)) = outcome {
                drop(to_relay.send(outcome));
            }
        });
    }

    /// Returns the future outcome of this event's push, unless that has ended.
    pub fn take(&self, event: &EventId) -> Option<BoxFuture<'static, Outcome>> {
        let outcome = self.lock().remove(event)?;
        Some(outcome.map(|outcome| outcome.unwrap_or(Outcome::Unknown(UnknownReason::Abandoned))).boxed())
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<EventId, oneshot::Receiver<Outcome>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
