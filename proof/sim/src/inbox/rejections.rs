//! Statements that fail with the code of an outage while their connection works: for one message, or for all.

use std::collections::{BTreeMap, BTreeSet};

use consign_core::ports::StoreError;
use consign_core::time::Monotonic;

use super::shared::State;
use super::situations::Met;
use crate::options::Fault;
use crate::require;
use crate::trace::Actor;

/// What the database rejects, and what it rejected.
#[derive(Debug, Default)]
pub struct Rejections {
    /// Orders whose statement always fails.
    pub poisoned: BTreeSet<i64>,
    /// Every statement fails until then.
    pub full_until: Monotonic,
    /// When the statement of each order first failed in this way.
    pub first: BTreeMap<i64, Monotonic>,
    /// When a statement last succeeded.
    pub accepted_at: Monotonic,
}

impl State {
    /// Perhaps the business table is full for a while.
    pub(super) fn fill_table(&mut self) {
        if self.strikes(Fault::FullTables, 10) {
            let span = self.span(8_000);
            self.book.note(Actor::Store, "has a full table", None, span.as_secs());
            self.rejections.full_until = self.book.now.plus(span);
        }
    }

    /// The error of this order's statement, if it fails like an outage.
    pub(super) fn rejection(&mut self, order: i64) -> Option<StoreError> {
        let now = self.book.now;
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

    /// I30: a delivery that only ever failed like an outage is dead-lettered only if a statement succeeded after its first
    /// failure. L9 demands that it then is.
    pub(super) fn check_outage_is_disproved(&mut self, fact: usize) {
        let order = self.facts[fact].order;
        let Some(&first) = self.rejections.first.get(&order) else { return };
        let disproved = first <= self.rejections.accepted_at;
        require!(self.book, "I30", Some(fact), disproved, "order {order} was dead-lettered during an outage");
        self.book.met.meet_if(self.rejections.poisoned.contains(&order), Met::MisleadingErrorDead);
    }
}
