//! Follows the handlers of one relay process that outlast their push, for P10.
//!
//! A push has one of `concurrency` *slots*. After its timeout, it *keeps* the slot until its connection answers or closes,
//! for five minutes at most.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::lease::PublishId;
use consign_core::time::Monotonic;

const KEPT_MAX: Duration = Duration::from_mins(5);

/// A push that has timed out.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeptPush {
    pub row: usize,
    pub event_type: usize,
}

#[derive(Debug, Default)]
pub(super) struct KeptSlots {
    /// The pushes, with the times of their timeouts.
    pushes: BTreeMap<PublishId, (KeptPush, Monotonic)>,
}

impl KeptSlots {
    pub fn at(&self, now: Monotonic) -> impl Iterator<Item = &KeptPush> {
        let is_kept = move |(_, timed_out): &&(KeptPush, Monotonic)| now.since(*timed_out) < KEPT_MAX;
        self.pushes.values().filter(is_kept).map(|(push, _)| push)
    }

    pub fn time_out(&mut self, now: Monotonic, id: PublishId, push: KeptPush) {
        self.pushes.insert(id, (push, now));
    }

    /// Records that the connection of a push has answered or closed. Returns the push if it still had its slot.
    pub fn free(&mut self, now: Monotonic, id: PublishId) -> Option<KeptPush> {
        let (push, timed_out) = self.pushes.remove(&id)?;
        (now.since(timed_out) < KEPT_MAX).then_some(push)
    }
}
