//! The rows that the relay engine has *returned* unsent, for example because their broker is down.
//!
//! Such a row keeps its place in the source table. The leader does not read it again until the engine *rewinds*, that
//! is, asks for the rows from the first pending one again (`relay/order/rewind.rs`).

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::event::EventId;
use crate::settle::{ReleaseCause, Settlement, Transition};
use crate::time::Monotonic;

/// A failure of a destination, for which rows wait in the source table.
#[derive(Debug)]
pub struct Waiting {
    /// The first event that had to wait.
    pub event_id: EventId,
    /// The latest error.
    pub reason: String,
    pub(super) since: Monotonic,
}

#[derive(Debug, Default)]
pub(super) struct ReturnedRows {
    /// The event ids, which reads leave out.
    pub(super) ids: BTreeSet<Arc<str>>,
    /// The failure to show to operators. It outlasts rewinds.
    pub(super) waiting: Option<Waiting>,
    /// The engine's count of its rewinds, as of its last claim.
    rewinds: u64,
}

impl ReturnedRows {
    /// Remembers a returned row, and why it has to wait.
    pub(super) fn add(&mut self, now: Monotonic, id: Arc<str>, settlement: &Settlement) {
        self.ids.insert(id);
        let Transition::Release { why, .. } = settlement.to() else { return };
        let is_failure = !why.is_empty()
            && !matches!(
                settlement.cause,
                ReleaseCause::Paused | ReleaseCause::BehindEarlierEvent | ReleaseCause::LeaseTooShort
            );
        if is_failure {
            let event_id = settlement.id().clone();
            let waiting = self.waiting.get_or_insert(Waiting { event_id, reason: String::new(), since: now });
            waiting.reason.clone_from(why);
        }
    }

    /// Takes the engine's count of its rewinds. If that has changed, forgets the rows and returns true.
    pub(super) fn clear_if_rewound(&mut self, rewinds: u64) -> bool {
        let has_rewound = rewinds != self.rewinds;
        if has_rewound {
            self.rewinds = rewinds;
            self.ids.clear();
        }
        has_rewound
    }

    /// Stops reporting the failure if this event was the first that had to wait.
    pub(super) fn end_wait_of(&mut self, id: &str) {
        self.waiting.take_if(|waiting| waiting.event_id.as_str() == id);
    }
}
