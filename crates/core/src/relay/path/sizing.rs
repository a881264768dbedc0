//! Sizes a relay's batches: small under light load, and large in a backlog that drains quickly.
//!
//! Large batches spread the cost of each statement and round trip over more events. But a crash repeats all rows that
//! the relay holds, and rows that wait for a slow destination use up their lease. So the sizes grow by one step only
//! after the relay has sent as many rows as it may hold, in a small part of a lease. Limits in bytes always apply.
//!
//! [`Sizing`] makes that measurement. [`ClaimLimit`] is a second, independent limit for tables with large payloads.

use std::time::Duration;

use crate::lease::Claim;
use crate::ports::Claimed;
use crate::relay::settings::{Order, RelaySettings};
use crate::time::Monotonic;

/// The sizes that a relay with default settings moves through.
const STEPS: [Sizes; 4] = [
    Sizes { batch_rows: 500, held_rows: 1000 },
    Sizes { batch_rows: 500, held_rows: 2000 },
    Sizes { batch_rows: 1000, held_rows: 4000 },
    Sizes { batch_rows: 2000, held_rows: 8000 },
];
const LAST_STEP: usize = STEPS.len() - 1;

/// The defaults of the settings `batch_rows` and `held_rows`. A setting with this value follows [`STEPS`], even if
/// the user has written it.
pub(crate) const AUTOMATIC_BATCH_ROWS: u32 = STEPS[LAST_STEP].batch_rows;
pub(crate) const AUTOMATIC_HELD_ROWS: usize = STEPS[LAST_STEP].held_rows;

/// The sizes grow if the held rows are sent within the lease divided by this: 1 s by default.
const QUICK_LEASE_DIVISOR: u32 = 30;
/// The sizes shrink if that takes longer than the lease divided by this: 3 s by default.
const SLOW_LEASE_DIVISOR: u32 = 10;

/// The row limits that apply at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sizes {
    pub(crate) batch_rows: u32,
    pub(crate) held_rows: usize,
}

impl Sizes {
    pub(crate) fn smallest(settings: &RelaySettings) -> Self {
        Self::at(0, settings)
    }

    pub(crate) fn largest(settings: &RelaySettings) -> Self {
        Self::at(LAST_STEP, settings)
    }

    /// Returns the sizes of a step, with the limits that the user has set in place of the automatic ones.
    fn at(step: usize, settings: &RelaySettings) -> Self {
        let has_automatic_batches = settings.batch_rows == AUTOMATIC_BATCH_ROWS;
        // An ordered relay waits for a settle between two events of an aggregate, so it needs short writes.
        let grows = has_automatic_batches && settings.order == Order::Pipelined;
        let automatic = STEPS[if grows { step } else { 0 }];
        let held_rows =
            if settings.held_rows == AUTOMATIC_HELD_ROWS { automatic.held_rows } else { settings.held_rows };
        if has_automatic_batches {
            let half = u32::try_from(held_rows / 2).unwrap_or(u32::MAX);
            Self { batch_rows: automatic.batch_rows.min(half.max(1)), held_rows: held_rows.max(1) }
        } else {
            let batch_rows = settings.batch_rows;
            Self { batch_rows, held_rows: held_rows.max(2 * batch_rows as usize) }
        }
    }
}

/// What the sizes depend on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    /// Whether the last claim left due rows behind.
    pub(crate) has_backlog: bool,
    pub(crate) held_rows: usize,
    /// The number of rows that were marked SENT since the relay started.
    pub(crate) sent_rows: u64,
}

/// The current step, and the measurement that decides the next one.
#[derive(Debug, Default)]
pub(crate) struct Sizing {
    /// Whether the store can use large batches.
    pub(crate) may_grow: bool,
    step: usize,
    measured_since: Monotonic,
    /// The value of [`Load::sent_rows`] from which the measurement counts.
    sent_before: u64,
}

impl Sizing {
    pub(crate) fn sizes(&self, settings: &RelaySettings) -> Sizes {
        Sizes::at(self.step, settings)
    }

    pub(crate) fn has_grown(&self, settings: &RelaySettings) -> bool {
        self.sizes(settings) != Sizes::smallest(settings)
    }

    /// Measures how long the relay takes to send as many rows as its step may hold, and moves one step up or down
    /// once that is known to be quick or slow. Light load resets the step. Called after every input.
    pub(crate) fn update(&mut self, now: Monotonic, load: Load, settings: &RelaySettings) {
        let took = now.since(self.measured_since);
        let has_sent_enough = load.sent_rows >= self.sent_before + STEPS[self.step].held_rows as u64;
        let mut uncounted_rows = 0;
        let is_light = !load.has_backlog && load.held_rows <= STEPS[0].held_rows;
        if is_light || !self.may_grow {
            self.step = 0;
        } else if took > settings.lease / SLOW_LEASE_DIVISOR {
            self.step = self.step.saturating_sub(1);
            // A slow destination may confirm these rows all at once, which would look quick.
            uncounted_rows = load.held_rows as u64;
        } else if !has_sent_enough {
            return;
        } else if took <= settings.lease / QUICK_LEASE_DIVISOR {
            self.step = LAST_STEP.min(self.step + 1);
        }
        self.measured_since = now;
        self.sent_before = load.sent_rows + uncounted_rows;
    }
}

/// Lowers a claim's row limit while payloads are large. The database measures every row up to that limit, also those that
/// exceed the limit in bytes, and to measure JSON it must read all of it.
#[derive(Debug)]
pub(crate) struct ClaimLimit {
    pub(crate) rows: u32,
    /// When the last claim began, and its row limit.
    pub(crate) began: Monotonic,
    requested: u32,
}

impl Default for ClaimLimit {
    fn default() -> Self {
        Self { rows: u32::MAX, began: Monotonic::default(), requested: u32::MAX }
    }
}

impl ClaimLimit {
    /// The factor by which the limit shrinks after a timeout, and grows at most. Large rows may follow a few small ones.
    const FACTOR: u32 = 4;
    /// A claim that fails after this long may have timed out. A wait for a row lock ends earlier.
    pub(crate) const SLOW_FAILURE: Duration = Duration::from_secs(8);

    pub(crate) const fn record_request(&mut self, now: Monotonic, rows: u32) {
        self.began = now;
        self.requested = rows;
    }

    /// Sets the limit to the number of rows that fit into `bytes_max`, if the next rows are as large as these. It
    /// grows to at most [`Self::FACTOR`] times the rows of this claim.
    pub(crate) fn record_rows(&mut self, claimed: &Claimed, bytes_max: usize) {
        let narrow = |rows: usize| u32::try_from(rows).unwrap_or(u32::MAX);
        let bytes: usize = claimed.claims.iter().map(Claim::weight).sum();
        let fitting =
            bytes_max.saturating_mul(claimed.claims.len()).checked_div(bytes).map_or(u32::MAX, narrow);
        let handled = narrow(claimed.progress());
        self.rows = self.rows.max(handled.saturating_mul(Self::FACTOR)).min(fitting).max(1);
    }

    pub(crate) fn record_failure(&mut self, now: Monotonic) {
        if now.since(self.began) >= Self::SLOW_FAILURE {
            self.rows = (self.requested / Self::FACTOR).max(1);
        }
    }
}
