//! Adds up a consumer's verification into the [`Summary`] that operators see.
//!
//! Verification checks in periodic *rounds* that the consumer has a *record*, usually a marker, of each sent event.
//! The consumer has *passed* an event if the message can no longer be in its queue. Times are since the Unix epoch.
//!
//! Most counts come from each outbox's *ledger*, a list of *spans*: ranges of events in one state. A *skipped* span is
//! never read again and has no valid counts, so [`ClosedCounts`] keeps those of the events that were dropped, or that
//! an operator has accepted.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Verification;
use super::ledger::{EventSpan, HISTORY, SpanState};

/// The result of a consumer's verification.
///
/// It covers the events that were sent during the *period*, from `since` until the latest round. Each event for
/// this consumer is in exactly one of the counters from `matched` to `accepted`. Missing and overdue events stay
/// counted even if the period has moved past them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The start of the period. It advances when old counts expire. `None` until the first round after the
    /// verification has started or restarted.
    pub since: Option<Duration>,
    /// No event that was sent from `since` to this time is waiting, missing or overdue.
    pub verified_until: Option<Duration>,
    /// Whether any event was ever found to be applied, also before the period.
    pub has_matched: bool,
    /// Events that were applied, or that need no record of their own.
    pub matched: u64,
    /// Events that are parked, dead letters or in conflict.
    pub failed: u64,
    /// Events without a record that the consumer may still receive, and events that must be read again after a restore.
    pub waiting: u64,
    /// Events without a record that the consumer has certainly passed.
    pub missing: u64,
    /// Events without a record that the consumer has probably passed.
    pub overdue: u64,
    /// Events without a record that may not need one.
    pub unmatched: u64,
    /// Events that can no longer be judged, because the config has changed, their rows were deleted, or the queue did
    /// not exist yet.
    pub dropped: u64,
    /// Missing, overdue, dropped and unmatched events that an operator has accepted. Whole ranges are accepted, so
    /// this includes the failed events in those ranges.
    pub accepted: u64,
    /// Events that the config does not select for the consumer.
    pub not_needed: u64,
    /// The missing and overdue events were sent after this time.
    pub lost_since: Option<Duration>,
}

impl Summary {
    /// Returns whether all counters except `not_needed` are zero.
    pub const fn is_idle(&self) -> bool {
        let without_record = self.waiting + self.missing + self.overdue + self.unmatched;
        self.matched + self.failed + without_record + self.dropped + self.accepted == 0
    }
}

/// The counts of recent events that no span counts and no round reads again. They expire together, [`HISTORY`]
/// after `until`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClosedCounts {
    dropped: u64,
    accepted: u64,
    /// The matched events of the accepted spans, by outbox. They still count as matched.
    matched: BTreeMap<String, u64>,
    /// All of these events were sent by the round that started at this time.
    until: Option<Duration>,
}

impl ClosedCounts {
    pub(super) fn add_dropped(&mut self, events: u64, now: Duration) {
        if events > 0 {
            self.dropped += events;
            self.until = self.until.max(Some(now));
        }
    }

    /// Returns whether events may have been dropped after this time.
    pub(super) fn has_dropped_since(&self, time: Duration) -> bool {
        self.dropped > 0 && self.until > Some(time)
    }

    /// Takes over the counts of a span that an operator has accepted. Call it before the span is skipped. Its
    /// failed events count as accepted too, because no round will see whether they are applied later.
    pub(super) fn add_accepted(&mut self, outbox: &str, span: &EventSpan) {
        self.accepted += span.without_record() + span.found.failed;
        *self.matched.entry(outbox.to_owned()).or_default() += span.found.matched;
        self.until = self.until.max(Some(span.checked_at));
    }

    /// Counts the dropped events as accepted, and returns their number.
    pub(super) fn accept_dropped(&mut self) -> u64 {
        self.accepted += self.dropped;
        std::mem::take(&mut self.dropped)
    }

    /// Begins a new period. The dropped events stay counted until they are accepted or expire.
    pub(super) fn restart(&mut self) {
        self.accepted = 0;
        self.matched.clear();
    }

    /// Forgets old counts, and then returns the earliest time at which the period may start.
    pub(super) fn expire(&mut self, now: Duration) -> Option<Duration> {
        let until = self.until.filter(|until| *until + HISTORY < now)?;
        *self = Self::default();
        Some(until)
    }
}

impl Verification {
    /// Adds up the ledgers.
    pub fn summary(&self) -> Summary {
        let mut summary = Summary {
            since: self.since,
            verified_until: self.verified_until(),
            has_matched: self.progress.has_applied_any(),
            matched: self.matched_by_outbox().map(|(_, events)| events).sum(),
            dropped: self.closed.dropped,
            accepted: self.closed.accepted,
            lost_since: self.spans().filter(|span| span.is_lost()).map(|span| span.sent_after).min(),
            ..Summary::default()
        };

        for span in self.spans() {
            match span.state {
                SpanState::Skipped => continue,
                SpanState::Unread | SpanState::Waiting { .. } => summary.waiting += span.open_events(),
                // An older data format has not kept this span's counts, so the period starts after the span.
                SpanState::Complete { .. } if !span.has_found_counts() => {
                    summary.since = summary.since.max(Some(span.sent_before));
                }
                SpanState::Complete { .. } => {}
                SpanState::Lost { is_certain: true } => summary.missing += span.absent,
                SpanState::Lost { is_certain: false } => summary.overdue += span.absent,
            }

            summary.not_needed += span.found.not_needed;
            summary.failed += span.found.failed;
            // The unmatched events of a waiting span were counted as waiting.
            summary.unmatched += if span.is_waiting() { 0 } else { span.unmatched };
        }
        summary
    }

    /// Returns the outboxes that have matched events, with their number.
    pub fn matched_by_outbox(&self) -> impl Iterator<Item = (&str, u64)> {
        self.ledgers.iter().filter_map(|(outbox, ledger)| {
            let in_spans = ledger.spans.iter().map(|span| &span.found.matched);
            let events: u64 = in_spans.chain(self.closed.matched.get(outbox)).sum();
            (events > 0).then_some((outbox.as_str(), events))
        })
    }
}
