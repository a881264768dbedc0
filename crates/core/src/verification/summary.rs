//! Adds up the ledgers, so that each event of the period is counted in one class.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Verification;
use super::ledger::{HISTORY, Span, State};

/// The result of a consumer's verification.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The start of the period.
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
    /// Events that can no longer be judged, because the config has changed or their rows were deleted.
    pub dropped: u64,
    /// Lost, dropped and unmatched events that an operator has accepted.
    pub accepted: u64,
    /// Events that the config does not select for the consumer. They are in no class.
    pub not_needed: u64,
    /// The missing and overdue events were sent after this time.
    pub lost_since: Option<Duration>,
}

impl Summary {
    /// Returns whether no class has an event.
    pub const fn is_idle(&self) -> bool {
        let without_record = self.waiting + self.missing + self.overdue + self.unmatched;
        self.matched + self.failed + without_record + self.dropped + self.accepted == 0
    }
}

/// The counts of recent events that no round reads again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Closed {
    dropped: u64,
    accepted: u64,
    /// The events between the accepted ones, by outbox.
    matched: BTreeMap<String, u64>,
    /// All of these events were sent by the round that started at this time.
    until: Option<Duration>,
}

impl Closed {
    pub(super) fn add_dropped(&mut self, events: u64, now: Duration) {
        if events > 0 {
            self.dropped += events;
            self.until = self.until.max(Some(now));
        }
    }

    /// Returns whether events were dropped after this time.
    pub(super) fn has_dropped_since(&self, time: Duration) -> bool {
        self.dropped > 0 && self.until > Some(time)
    }

    pub(super) fn add_accepted(&mut self, outbox: &str, span: &Span) {
        self.accepted += span.without_record() + span.found.failed;
        *self.matched.entry(outbox.to_owned()).or_default() += span.found.matched;
        self.until = self.until.max(Some(span.checked_at));
    }

    pub(super) fn accept_dropped(&mut self) -> u64 {
        self.accepted += self.dropped;
        std::mem::take(&mut self.dropped)
    }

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
                State::Skipped => continue,
                State::Unread | State::Waiting { .. } => summary.waiting += span.open_events(),
                // The period must not include events that are in no class.
                State::Complete { .. } if !span.is_classified() => {
                    summary.since = summary.since.max(Some(span.sent_before));
                }
                State::Complete { .. } => {}
                State::Lost { is_certain: true } => summary.missing += span.absent,
                State::Lost { is_certain: false } => summary.overdue += span.absent,
            }
            summary.not_needed += span.found.not_needed;
            summary.failed += span.found.failed;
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
