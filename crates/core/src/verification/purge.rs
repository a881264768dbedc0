//! Decides which sent events a purge may delete. The row of an event that was not applied may be its last copy.

use std::time::Duration;

use super::Verification;
use super::ledger::EventSpan;

/// Events are *late* if they wait this much longer than their consumer's processing time.
pub const LATE: Duration = Duration::from_mins(5);

/// What one consumer's verification leaves to the purge of one outbox. A greater value keeps more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PurgeLimit {
    /// Only the events that were sent longer ago than this may be deleted.
    OlderThan(Duration),
    /// Events are lost or late, which `status` shows. No age is safe then, because a table without `sent_at` dates
    /// its events by their due time.
    Wait,
}

impl Verification {
    /// Returns the name of each ledger that has events without a record, and the limit that those set.
    pub fn purge_limits(
        &self,
        now: Duration,
        processing_time: Duration,
    ) -> impl Iterator<Item = (&str, PurgeLimit)> {
        let limit = move |span: &EventSpan| {
            let age = now.saturating_sub(span.sent_after);
            let is_late = age > LATE.saturating_add(processing_time);
            if span.is_lost() || is_late { PurgeLimit::Wait } else { PurgeLimit::OlderThan(age) }
        };
        self.ledgers.iter().filter_map(move |(name, ledger)| {
            Some((name.as_str(), ledger.spans.iter().filter(|span| span.is_open()).map(limit).max()?))
        })
    }
}
