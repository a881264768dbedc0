//! Measures by how much the running handlers of one relay process exceed `concurrency`.
//!
//! The engine limits only its requests, so a handler that outlives its request is not limited. This module measures
//! against a limit on handlers, which the engine does not enforce:
//!
//! - A push has one of `concurrency` *slots*. After its timeout, it *keeps* the slot until its connection answers or
//!   closes, for five minutes at most.
//! - If all slots are kept, one extra slot serves the types that keep none. A timeout frees that slot.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::lease::PublishId;
use consign_core::time::Monotonic;

const KEPT_MAX: Duration = Duration::from_mins(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Slot {
    Running,
    Kept { until: Monotonic },
    Extra,
}

#[derive(Debug)]
pub(super) struct Slots {
    concurrency: usize,
    /// The event type and the slot of each push.
    taken: BTreeMap<PublishId, (usize, Slot)>,
}

impl Slots {
    pub const fn new(concurrency: usize) -> Self {
        Self { concurrency, taken: BTreeMap::new() }
    }

    /// Records the start of a push, and returns the number of handlers above the limit.
    pub fn take(&mut self, now: Monotonic, id: PublishId, event_type: usize) -> usize {
        self.taken.retain(|_, (_, slot)| !matches!(slot, Slot::Kept { until } if *until <= now));

        let kept = || self.taken.values().filter(|(_, slot)| matches!(slot, Slot::Kept { .. }));
        let takes_extra = kept().count() >= self.concurrency
            && kept().all(|(other, _)| *other != event_type)
            && self.taken.values().all(|(_, slot)| *slot != Slot::Extra);
        self.taken.insert(id, (event_type, if takes_extra { Slot::Extra } else { Slot::Running }));

        let regular = self.taken.values().filter(|(_, slot)| *slot != Slot::Extra);
        regular.count().saturating_sub(self.concurrency)
    }

    pub fn time_out(&mut self, now: Monotonic, id: PublishId) {
        match self.taken.get_mut(&id) {
            Some((_, slot @ Slot::Running)) => *slot = Slot::Kept { until: now.plus(KEPT_MAX) },
            Some((_, Slot::Extra)) => self.free(id),
            Some((_, Slot::Kept { .. })) | None => {}
        }
    }

    /// Records that the connection of a push has answered or closed.
    pub fn free(&mut self, id: PublishId) {
        self.taken.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Monotonic = Monotonic::new(Duration::ZERO);
    const HANGING: usize = 0;
    const OTHER: usize = 1;

    /// Returns two slots, which the pushes 1 and 2 keep.
    fn kept_slots() -> Slots {
        let mut slots = Slots::new(2);
        for id in [PublishId(1), PublishId(2)] {
            assert_eq!(slots.take(START, id, HANGING), 0);
            slots.time_out(START, id);
        }
        slots
    }

    #[test]
    fn a_push_keeps_its_slot_until_its_connection_answers() {
        let mut slots = kept_slots();
        slots.free(PublishId(1));

        assert_eq!(slots.take(START, PublishId(3), HANGING), 0);
        assert_eq!(slots.take(START, PublishId(4), HANGING), 1);
    }

    #[test]
    fn a_push_keeps_its_slot_for_five_minutes_at_most() {
        assert_eq!(kept_slots().take(START.plus(Duration::from_secs(299)), PublishId(3), HANGING), 1);
        assert_eq!(kept_slots().take(START.plus(Duration::from_mins(5)), PublishId(3), HANGING), 0);
    }

    #[test]
    fn another_type_gets_one_extra_slot_that_its_timeout_frees() {
        let mut slots = kept_slots();

        assert_eq!(slots.take(START, PublishId(3), OTHER), 0);
        slots.time_out(START, PublishId(3));
        assert_eq!(slots.take(START, PublishId(4), OTHER), 0);
        assert_eq!(slots.take(START, PublishId(5), OTHER), 1);
    }
}
