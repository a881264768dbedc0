//! Simulates statements that fail with an outage error code although the connection works.

use std::collections::{BTreeMap, BTreeSet};

use consign_core::ports::StoreError;
use consign_core::time::Monotonic;

use super::shared::State;
use super::situations::Met;
use crate::options::Fault;
use crate::require;
use crate::trace::Actor;

#[derive(Debug, Default)]
pub struct Rejections {
    /// Orders whose statement always fails.
    pub poisoned: BTreeSet<i64>,
    /// Every statement fails until this time.
    pub full_until: Monotonic,
    /// The time at which each order's statement first failed with an outage error code.
    pub first: BTreeMap<i64, Monotonic>,
    /// The time at which a statement last succeeded.
    pub accepted_at: Monotonic,
}

impl State {
    /// May make the business table full for a while.
    pub(super) fn fill_table(&mut self) {
        if self.inject(Fault::FullTables, 10) {
            let span = self.span(8_000);
            self.log.note(Actor::Store, "has a full table", None, span.as_secs());
            self.rejections.full_until = self.log.now.plus(span);
        }
    }

    /// Returns the outage-like error for this order's statement, if it should fail.
    pub(super) fn rejection(&mut self, order: i64) -> Option<StoreError> {
        let now = self.log.now;
        let error = if now < self.broken_until && self.broken_how == 0 {
            StoreError::Schema("unknown column amount".into())
        } else if now < self.rejections.full_until {
            StoreError::Unavailable("the table is full".into())
        } else if self.rejections.poisoned.contains(&order) {
            let error = match order % 3 {
                0 => StoreError::Unavailable,
                1 => StoreError::Schema,
                _ => StoreError::Contended,
            };
            error("raised by a trigger".into())
        } else {
            return None;
        };
        self.rejections.first.entry(order).or_insert(now);
        Some(error)
    }

    /// Checks I30: a delivery with only outage-like errors is dead-lettered only if a statement succeeded
    /// after its first failure. L9 requires that the delivery is then dead-lettered.
    pub(super) fn check_outage_is_disproved(&mut self, fact: usize) {
        let order = self.facts[fact].order;
        let Some(&first) = self.rejections.first.get(&order) else { return };
        let disproved = first <= self.rejections.accepted_at;
        require!(self.log, "I30", Some(fact), disproved, "order {order} was dead-lettered during an outage");
        self.log.met.meet_if(self.rejections.poisoned.contains(&order), Met::MisleadingErrorDead);
    }
}
