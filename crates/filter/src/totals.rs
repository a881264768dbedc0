//! The filter's counters.

use std::sync::atomic::{AtomicU64, Ordering};

use consign_core::filter::Hint;

/// Counts since the filter was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FilterTotals {
    /// Operations found in the cache with the same content.
    pub hits: u64,
    /// Operations without a valid cache entry.
    pub misses: u64,
    /// Operations found in the cache with different content.
    pub contradictions: u64,
    /// Requests that failed with a timeout, a broken connection or a server error.
    pub errors: u64,
    /// Operations that were not looked up or stored because the circuit was open.
    pub skipped: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Tally {
    hits: AtomicU64,
    misses: AtomicU64,
    contradictions: AtomicU64,
    errors: AtomicU64,
    skipped: AtomicU64,
}

impl Tally {
    pub(crate) fn count_answer(&self, hint: Hint) {
        let count = match hint {
            Hint::Repeat => &self.hits,
            Hint::Unknown => &self.misses,
            Hint::Contradiction => &self.contradictions,
        };
        count.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn count_failure(&self) {
        self.errors.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn count_skipped(&self, operations: usize) {
        self.skipped.fetch_add(operations as u64, Ordering::Relaxed);
    }

    pub(crate) fn totals(&self) -> FilterTotals {
        FilterTotals {
            hits: self.hits.load(Ordering::Relaxed),
            misses: self.misses.load(Ordering::Relaxed),
            contradictions: self.contradictions.load(Ordering::Relaxed),
            errors: self.errors.load(Ordering::Relaxed),
            skipped: self.skipped.load(Ordering::Relaxed),
        }
    }
}
