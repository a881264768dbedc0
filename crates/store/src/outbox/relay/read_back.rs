//! Detects a write that the database counts but does not keep, as when a trigger restores the row's status.
//!
//! Such a row is due again at once, and would be published without end. Only reading it back shows the fault, and
//! that costs a statement. So only a few writes per second are checked, which is enough, because the row is part of
//! nearly every batch. After a fault, all writes are checked. A fault is a [`StoreError::Mismatch`], like a wrong
//! row count, and is handled in the same way.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consign_core::ports::StoreError;

use crate::driver::unit::UnitError;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A check reads every row of its write, so large writes are checked less often.
const CHECK_INTERVAL_PER_ROW: Duration = Duration::from_millis(1);
/// Longer than the delay of a rejected row, so that its next try is checked too.
const CHECK_ALL_FOR: Duration = Duration::from_mins(10);

/// Decides which writes of one kind are read back.
#[derive(Debug, Default)]
pub(crate) struct ReadBack(Mutex<ReadBackSchedule>);

#[derive(Debug, Default)]
struct ReadBackSchedule {
    last_check: Option<Instant>,
    last_fault: Option<Instant>,
}

impl ReadBack {
    /// Returns whether the caller must check the write that it has just made.
    pub(crate) fn is_due(&self) -> bool {
        self.is_due_for(1)
    }

    /// Like [`Self::is_due`], for a write of this many rows.
    pub(crate) fn is_due_for(&self, rows: usize) -> bool {
        let interval = CHECK_INTERVAL.max(CHECK_INTERVAL_PER_ROW * u32::try_from(rows).unwrap_or(u32::MAX));
        let mut schedule = self.schedule();
        let is_due = schedule.last_check.is_none_or(|at| at.elapsed() >= interval)
            || schedule.last_fault.is_some_and(|at| at.elapsed() < CHECK_ALL_FOR);
        if is_due {
            schedule.last_check = Some(Instant::now());
        }
        is_due
    }

    pub(crate) fn record_fault(&self) {
        self.schedule().last_fault = Some(Instant::now());
    }

    /// Records a fault, and returns the error for a row that has the status `found` after `write`.
    pub(crate) fn record_reverted_write(&self, write: &str, found: &str) -> UnitError {
        self.record_fault();
        let text = format!(
            "{write} succeeded, but the row is {found} afterwards: check the table's triggers and rules"
        );
        StoreError::Mismatch(text).into()
    }

    fn schedule(&self) -> MutexGuard<'_, ReadBackSchedule> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
