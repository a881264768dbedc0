//! The state that the relays, the application and the checks share: the database, the clock and the faults.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use consign_core::time::Monotonic;

use crate::draw::Seeded;
use crate::guard::StoreGuard;
use crate::log::RunLog;
use crate::options::{Cut, Fault, Faults, Injections, Options, millis};
use crate::require;
use crate::store::SimStore;

use super::history::History;
use super::retries::RetryTable;
use super::setup::Setup;
use super::table::SourceTable;
use super::tasks::Wait;

/// The number of steps without time advancing that counts as an endless loop.
const STEPS_PER_MOMENT_MAX: u32 = 20_000;

pub(super) type Shared = Rc<RefCell<Environment>>;

pub(super) struct Environment {
    pub setup: Rc<Setup>,
    pub log: RunLog,
    pub draw: Seeded,
    /// The faults that are currently enabled.
    pub faults: Faults,
    pub is_healed: bool,
    pub injections: Injections,
    pub injected: u32,
    cut_injections: Vec<u32>,
    missing: Option<StoreGuard>,
    pub table: SourceTable,
    pub retries: RetryTable,
    /// Holds the leader lease and the systemic failures.
    pub store: SimStore,
    pub history: History,
    /// What the task that is being polled waits for.
    pub wait: Option<Wait>,
    steps_at_this_moment: u32,
}

impl Environment {
    pub fn new(setup: Rc<Setup>, options: &Options, cut: &Cut, log: RunLog) -> Self {
        Self {
            log,
            draw: Seeded::new(!options.seed),
            faults: cut.faults.iter().fold(options.faults, |faults, cut| faults.without(*cut)),
            is_healed: false,
            injections: Injections::default(),
            injected: 0,
            cut_injections: cut.injections.clone(),
            missing: options.missing,
            table: SourceTable::default(),
            retries: RetryTable::default(),
            store: SimStore::new(&setup.settings, None),
            history: History::default(),
            wait: None,
            steps_at_this_moment: 0,
            setup,
        }
    }

    pub fn advance_to(&mut self, at: Monotonic) {
        self.steps_at_this_moment = if at > self.log.now { 0 } else { self.steps_at_this_moment + 1 };
        let moves = self.steps_at_this_moment < STEPS_PER_MOMENT_MAX;
        require!(self.log, "L0", None, moves, "endless loop: time does not advance");
        self.log.now = self.log.now.max(at);
    }

    /// Decides whether to inject this fault now, `per_thousand` times in a thousand if it is enabled.
    pub fn inject(&mut self, fault: Fault, per_thousand: u64) -> bool {
        if !self.faults.may(fault) || self.draw.below(1_000) >= per_thousand {
            return false;
        }
        let is_kept = !self.cut_injections.contains(&self.injected);
        self.injected += 1;
        if is_kept {
            self.injections.count(fault);
        }
        is_kept
    }

    /// Returns true unless a mutation test has disabled the guard.
    pub fn guards(&self, guard: StoreGuard) -> bool {
        self.missing != Some(guard)
    }

    /// Returns a random duration of 1 to `longest` milliseconds.
    pub fn span(&mut self, longest: u64) -> Duration {
        millis(1 + self.draw.below(longest))
    }

    /// Returns a random duration that is shorter than `longest`.
    pub fn part_of(&mut self, longest: Duration) -> Duration {
        longest * self.draw.below_u32(10_000) / 10_000
    }

    /// Returns the time that a statement or its reply travels.
    pub fn latency(&mut self) -> Duration {
        if self.inject(Fault::SlowStore, 8) {
            self.span(2_500)
        } else if self.draw.chance(4) {
            self.span(60)
        } else {
            Duration::from_micros(100 + self.draw.below(1_000))
        }
    }

    /// Returns whether the leader lease has this token and is valid.
    pub fn is_leader(&self, token: u128) -> bool {
        self.store.owner(self.log.now) == Some(token)
    }
}
