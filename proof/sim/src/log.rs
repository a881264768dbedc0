//! The log of one simulation run: its trace, the rare situations it reached and its first violation.

use consign_core::time::Monotonic;

use crate::situation::Coverage;
use crate::trace::{Actor, Step, Trace};

/// A violated invariant. The ids are listed in `docs/internals/guarantees.md`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The id of the invariant, for example `I2`.
    pub invariant: &'static str,
    /// The number of the affected event.
    pub row: Option<usize>,
    pub what: String,
    pub at: Monotonic,
}

/// The simulated time and everything that is recorded while a seed runs.
#[derive(Debug)]
pub struct RunLog {
    pub now: Monotonic,
    pub met: Coverage,
    pub trace: Trace,
    /// The first violation, which ends the run.
    pub violation: Option<Violation>,
}

impl RunLog {
    /// Creates an empty log that starts at `now`. With `keep`, the steps are stored for printing.
    pub fn new(now: Monotonic, keep: bool) -> Self {
        Self { now, met: Coverage::default(), trace: Trace::new(keep), violation: None }
    }

    /// Adds a step to the trace.
    pub fn note(&mut self, actor: Actor, what: &'static str, row: Option<usize>, detail: u64) {
        self.trace.push(Step { at: self.now, actor, what, row, detail, change: None });
    }

    /// Adds a step to the trace that changed the status of a row.
    pub fn note_change(
        &mut self,
        actor: Actor,
        what: &'static str,
        row: usize,
        change: (&'static str, &'static str),
    ) {
        self.trace.push(Step { at: self.now, actor, what, row: Some(row), detail: 0, change: Some(change) });
    }

    /// Records a violation, unless an earlier one is already recorded.
    pub fn violate(&mut self, invariant: &'static str, row: Option<usize>, what: String) {
        if self.violation.is_none() {
            self.violation = Some(Violation { invariant, row, what, at: self.now });
        }
    }
}

/// Checks an invariant: `require!(log, "I2", row, condition, "message {}", …)`.
#[macro_export]
macro_rules! require {
    ($log:expr, $invariant:literal, $row:expr, $condition:expr, $($what:tt)+) => {
        if !$condition {
            let what = format!($($what)+);
            $log.violate($invariant, $row, what);
        }
    };
}
