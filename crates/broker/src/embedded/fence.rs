//! Keeps a publish from overtaking an earlier one that the queue file has refused.
//!
//! The relay has many publishes in flight, and learns of a refusal only after it has started later ones. So each
//! refusal raises the *fence*, a point in time, and the writer refuses every publish that started before the fence. A
//! broker with connections has the same effect when it drops one.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::Instant;

/// The fence of one writer. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Fence(Arc<Mutex<Option<Instant>>>);

impl Fence {
    /// Excludes the publishes that start before `until`.
    pub fn raise(&self, until: Instant) {
        let mut fence = self.lock();
        *fence = (*fence).max(Some(until));
    }

    /// Returns whether a publish that started at this time must be refused.
    pub fn excludes(&self, started: Instant) -> bool {
        self.lock().is_some_and(|fence| started < fence)
    }

    fn lock(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
