//! The simulated outbox table. It checks the invariants on every change to a row.

mod claim;
mod exclusive;
mod operate;
mod ordered;
mod recall;
mod row;
pub(crate) mod sequence;
mod settle;
mod systemic_failure;

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use consign_core::event::EventId;
use consign_core::relay::{DeadHead, Order, RelaySettings};
use consign_core::time::Monotonic;

use crate::guard::StoreGuard;

use systemic_failure::FailureRow;

pub use exclusive::Claimer;
pub use row::{Row, RowKind, Status};

/// Delay before rows that are blocked by a DEAD row are considered again.
const DEAD_DELAY: Duration = Duration::from_secs(30);

/// Converts an event id to its row number. The simulator uses row numbers as ids.
pub fn number(id: &EventId) -> usize {
    id.as_str().parse().unwrap_or(usize::MAX)
}

/// The outbox table and the database's clock.
#[derive(Debug)]
pub struct SimStore {
    rows: Vec<Row>,
    failures: BTreeMap<String, FailureRow>,
    attempts_max: u32,
    age_min: Duration,
    order: Order,
    tokens: HashSet<u128>,
    /// The last leader's token and the end of its lease. `None` after the leader has resigned.
    ownership: Option<(u128, Monotonic)>,
    /// Offset of the database's clock from simulated time.
    ahead: Duration,
    /// Whether the clock has jumped, which disables the checks that depend on lease times.
    jumped: bool,
    /// The guard that mutation testing has disabled.
    missing: Option<StoreGuard>,
}

impl SimStore {
    /// Creates an empty table. The database's clock starts ten minutes ahead, so that it can also jump back.
    pub fn new(settings: &RelaySettings, missing: Option<StoreGuard>) -> Self {
        const AHEAD: Duration = Duration::from_mins(10);
        Self {
            rows: Vec::new(),
            failures: BTreeMap::new(),
            attempts_max: settings.retry.attempts_max,
            age_min: settings.retry.min_age_before_dead,
            order: settings.order,
            tokens: HashSet::new(),
            ownership: None,
            ahead: AHEAD,
            jumped: false,
            missing,
        }
    }

    /// Sets the ordering mode for later claims.
    pub fn set_order(&mut self, order: Order) {
        self.order = order;
    }

    fn guards(&self, guard: StoreGuard) -> bool {
        self.missing != Some(guard)
    }

    /// Returns the rows in insertion order.
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// Returns the number of the row with this id.
    pub fn find(&self, id: &EventId) -> Option<usize> {
        let given = |row: &Row| row.given.as_ref().is_some_and(|event| event.id == *id);
        let own = self.rows.get(number(id)).filter(|row| row.given.is_none() || given(row));
        own.map(|row| row.number).or_else(|| self.rows.iter().position(given))
    }

    pub fn row(&self, number: usize) -> &Row {
        &self.rows[number]
    }

    pub fn row_mut(&mut self, number: usize) -> &mut Row {
        &mut self.rows[number]
    }

    /// Converts simulated time to the database's time.
    pub fn clock(&self, now: Monotonic) -> Monotonic {
        now.plus(self.ahead)
    }

    /// Moves the database's clock forwards or backwards.
    pub fn jump(&mut self, forwards: bool, span: Duration) {
        self.jumped = true;
        self.ahead = if forwards { self.ahead + span } else { self.ahead.saturating_sub(span) };
    }

    /// Releases all row locks of other sessions.
    pub fn unlock_all(&mut self) {
        for row in &mut self.rows {
            row.locked = false;
        }
    }

    pub fn jumped(&self) -> bool {
        self.jumped
    }

    /// Returns true if later events of the aggregate no longer have to wait for this row.
    pub fn passed(&self, row: &Row) -> bool {
        let skips = self.order == Order::PerAggregate { dead: DeadHead::Skip };
        match row.status {
            Status::Sent | Status::Discarded | Status::Purged | Status::Absent => true,
            Status::Dead => skips,
            Status::New | Status::Sending => false,
        }
    }

    /// Returns the earlier rows of the same aggregate. Empty unless ordered mode is on.
    pub fn before(&self, number: usize) -> impl Iterator<Item = &Row> {
        let aggregate = self.rows[number].aggregate;
        let ordered = self.order != Order::Pipelined && aggregate.is_some();
        let before = if ordered { number } else { 0 };
        self.rows[..before].iter().filter(move |row| row.aggregate == aggregate)
    }

    /// Returns true if the row is final or permanently blocked, unless an operator intervenes.
    pub fn ended(&self, number: usize) -> bool {
        let row = &self.rows[number];
        row.ended()
            || (row.status == Status::New && self.before(number).any(|row| row.ended() && !self.passed(row)))
    }
}
