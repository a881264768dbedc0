//! Decides, round by round, whether a consumer has a record of every event that was sent to it.
//!
//! A *record* is the consumer's evidence of an event, usually its marker. The consumer has *passed* an event if the
//! message can no longer be waiting in its queue. A *foreign* consumer is another program that writes its own
//! records.
//!
//! Each outbox lists its sent events in the order of an index. A `SpanLedger` divides that list into consecutive
//! *spans*, and stores counts instead of event ids, so its size does not depend on the number of missing events.
//!
//! ```text
//! new events ─► Complete ◄───── records appear ─────┬──────────────┐
//!      │           │ an event is sent late          │              │
//!      └───────────┴───────── a record is absent ─► Waiting ─────► Lost ─ accepted ─► Skipped
//!                                                    the consumer has passed the events
//! ```
//!
//! Time alone never makes an event lost: `progress` decides whether the consumer has passed it. `matching` decides
//! whether an absent record means anything. `round` reads the outboxes, through the port [`SentEvents`].
//!
//! During an upgrade, two versions share the state. A version drops the fields that it does not know, and cannot read an
//! unknown variant. So a new field needs a default, and no stored enum may grow (decision 0024).
//!
//! All times are durations since the Unix epoch, by the clock of the database that stores the [`Verification`].
//!
//! [`Summary`] defines the results for an event, such as *missing*, *overdue*, *unmatched* and *dropped*.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

mod compaction;
mod ledger;
mod matching;
mod progress;
mod purge;
mod round;
mod summary;
#[cfg(test)]
mod tests;

use ledger::{EventSpan, SpanLedger, SpanState};
use matching::{MatchedTypes, RECORDS_KEPT, TOLERANCE};
use progress::ProgressHistory;
pub use progress::{PartitionOffsets, Progress};
pub use purge::{LATE, PurgeLimit};
pub use round::Round;
use summary::ClosedCounts;
pub use summary::Summary;

/// Returns the name under which a [`Verification`] stores its results for one index of an outbox. An empty `index` gives
/// the start of all names of that outbox.
pub fn ledger_name(outbox: &str, index: &str) -> String {
    format!("{outbox:?} {index}")
}

/// The place of an event in its outbox's index. Only the database can sort positions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Position {
    /// The value of the indexed column, as text.
    pub value: String,
    /// The event's id, which orders the events with the same value.
    pub event_id: String,
}

/// A part of an outbox's index.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Range {
    /// The exclusive start. `None` is the beginning of the table.
    pub after: Option<Position>,
    /// The inclusive end.
    pub through: Position,
}

/// The rows in a [`Range`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeCount {
    /// The number of sent events.
    pub sent: u64,
    /// Whether the range has an event that a relay has yet to send.
    pub has_unsent: bool,
}

/// The events that an outbox had sent before its relay started. A verification that begins there covers all others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline {
    /// A time after the outbox was read, and before the relay started.
    pub taken_at: Duration,
    /// The last sent event.
    pub newest: Option<Position>,
    /// The ranges before `newest` that had only unsent events, such as delayed ones. The last range comes first.
    pub gaps: Vec<Range>,
    /// The number of unsent events before all `gaps`. They count as dropped.
    pub unlisted: u64,
}

impl Baseline {
    /// Returns whether no clean-up job can have deleted the record of an event that was sent since.
    pub fn is_recent(&self, now: Duration) -> bool {
        now < self.taken_at + RECORDS_KEPT
    }
}

/// The first sent events of a [`Range`], in order.
#[derive(Debug)]
pub struct Page<T> {
    /// Empty only on the last page.
    pub events: Vec<(Position, T)>,
    /// Whether the range has no further events.
    pub is_last: bool,
}

/// What the consumer's database says about one sent event.
#[derive(Clone, Debug)]
pub struct Observation {
    /// The event's type.
    pub event_type: String,
    /// When the event was created, if the outbox stores that.
    pub created_at: Option<Duration>,
    /// Whether the broker may deliver the message ahead of earlier ones.
    pub has_priority: bool,
    /// What the consumer's config says about the event.
    pub declared: Declared,
    /// The broker may delete the message once it has a later one with this key.
    pub compaction_key: Option<String>,
    /// The result of the lookup.
    pub record: Record,
}

/// What the config of another program's consumer says about an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Declared {
    /// The consumer may ignore the event's type.
    Nothing,
    /// The consumer handles the type, but may compute its keys in code.
    Type,
    /// The consumer handles the type, and records the event under a known key.
    TypeAndKey,
    /// A push handler has named the key of this event's record in its answer.
    Receipt,
}

/// Whether a consumer has a record of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The event has a record under the key that the config derives from it.
    Applied,
    /// Only the event's id finds a record, so the consumer computes its keys in code.
    AppliedUnderOtherKey,
    /// The event needs no record of its own: it is a duplicate or stale, or an operator has discarded it.
    Accounted,
    /// The event should have a record, and has none.
    Absent,
    /// The event has no record, and it is unknown whether it should have one.
    Unmatchable,
    /// The consumer has received the event, and has not applied it: it is parked, a dead letter or in conflict.
    Failed,
    /// The event is meant for other consumers.
    NotNeeded,
}

impl Record {
    /// Returns whether the event has a record, or needs none.
    pub const fn is_found(self) -> bool {
        match self {
            Self::Applied | Self::AppliedUnderOtherKey | Self::Accounted | Self::Failed | Self::NotNeeded => {
                true
            }
            Self::Absent | Self::Unmatchable => false,
        }
    }

    /// Returns whether the consumer is done with the event. On a compacted topic, that supersedes earlier events.
    pub const fn is_matched(self) -> bool {
        matches!(self, Self::Applied | Self::AppliedUnderOtherKey | Self::Accounted)
    }
}

/// The sent events of one outbox, as they concern one consumer.
pub trait SentEvents {
    /// Why a database could not be read.
    type Error;

    /// Returns the position of the last sent event.
    fn newest(&self) -> impl Future<Output = Result<Option<Position>, Self::Error>> + Send;

    /// Counts a range without reading its events.
    fn count(&self, range: &Range) -> impl Future<Output = Result<RangeCount, Self::Error>> + Send;

    /// Reads the first events of a range, and then looks up their records.
    fn read(&self, range: &Range) -> impl Future<Output = Result<Page<Observation>, Self::Error>> + Send;

    /// Returns whether the outbox still has the event, in any status.
    fn contains(&self, event_id: &str) -> impl Future<Output = Result<bool, Self::Error>> + Send;

    /// Returns false once this outbox has used its share of the round. The next round continues the work.
    fn has_time(&self) -> bool;
}

/// The settings of a [`Round`].
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The time between two rounds.
    pub interval: Duration,
    /// How long a connected consumer may hold a message while its queue is empty and it applies no other.
    pub grace: Duration,
    /// How much longer than usual the consumer may need to write a record, after it has passed the message.
    pub processing_time: Duration,
    /// Whether another program writes the records. It may ignore event types, and delete old records.
    pub is_foreign: bool,
    /// The number of spans above which an outbox's ledger merges neighbours, at the cost of longer reads.
    pub spans_max: usize,
}

/// The stored state of one consumer's verification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verification {
    /// Events that were sent before this time are not covered.
    since: Option<Duration>,
    /// By the name of the outbox.
    ledgers: BTreeMap<String, SpanLedger>,
    progress: ProgressHistory,
    /// How the records of each event type were found, which shows whether an absent one is a loss.
    matched: MatchedTypes,
    /// One or two applied events from each of the latest rounds that found any.
    sentinels: Vec<Sentinel>,
    /// The counts of recent events that no span covers any more, such as accepted and dropped ones.
    #[serde(default)]
    closed: ClosedCounts,
    /// From the first round to the furthest time that was ever verified.
    #[serde(default)]
    ever_verified: Option<std::ops::Range<Duration>>,
    /// No round has matched an event that was created before this time. Zero if the stored state lacks this field.
    #[serde(default)]
    no_match_before: Duration,
}

/// A recently applied event. If its record disappears, the consumer's database has gone back in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Sentinel {
    outbox: String,
    /// A range that ends with the event.
    range: Range,
    created_at: Duration,
    sent_after: Duration,
}

/// A range with missing or overdue events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// The name that the outbox had in [`Round::check`].
    pub outbox: String,
    /// Whether the events are missing, and not only overdue.
    pub is_certain: bool,
    /// Whether an earlier round may have found records of these events.
    pub was_verified: bool,
    range: Range,
    span: EventSpan,
}

impl Verification {
    /// Returns whether the events that were sent at this time have been verified, even if their records are gone now.
    pub fn was_verified(&self, sent_at: Duration) -> bool {
        sent_at + TOLERANCE >= self.no_match_before
            && self.widest_period().is_some_and(|period| period.contains(&sent_at))
    }

    /// Returns the period that covers both what is verified now and what was verified earlier.
    fn widest_period(&self) -> Option<std::ops::Range<Duration>> {
        let current = self.since.zip(self.verified_until()).map(|(since, until)| since..until);
        let periods = current.into_iter().chain(self.ever_verified.clone());
        periods.reduce(|one, other| one.start.min(other.start)..one.end.max(other.end))
    }

    fn verified_until(&self) -> Option<Duration> {
        self.ledgers.values().map(SpanLedger::verified_until).min()
    }

    /// Returns the ranges with missing or overdue events.
    pub fn losses(&self) -> Vec<Loss> {
        self.ranges(EventSpan::is_lost)
    }

    /// Returns the ranges with events that the consumer may still receive. None of them is certain to be lost.
    pub fn waiting(&self) -> Vec<Loss> {
        self.ranges(EventSpan::is_waiting)
    }

    fn ranges(&self, is_selected: fn(&EventSpan) -> bool) -> Vec<Loss> {
        let of_ledger = |(outbox, ledger): (&String, &SpanLedger)| {
            let lost = ledger.spans.iter().enumerate().filter(|(_, span)| is_selected(span));
            lost.map(|(index, span)| Loss {
                outbox: outbox.clone(),
                is_certain: span.state == SpanState::Lost { is_certain: true },
                was_verified: span.had_records,
                range: ledger.range(index),
                span: span.clone(),
            })
            .collect::<Vec<_>>()
        };
        self.ledgers.iter().flat_map(of_ledger).collect()
    }

    /// Returns the ids of up to `limit` events of `loss` that still have no record. Returns none if the range has more
    /// events without a record than were reported, because the others may be queued, or may have been applied.
    pub async fn lost_events<S: SentEvents>(
        &self,
        loss: &Loss,
        is_foreign: bool,
        events: &S,
        limit: usize,
    ) -> Result<Vec<String>, S::Error> {
        let mut range = loss.range.clone();
        let mut ids = Vec::new();
        let mut absent = 0;
        loop {
            let mut page = events.read(&range).await?;
            compaction::supersede(&mut page, events, &loss.span).await?;
            for (position, event) in page.events {
                if self.matched.judge(&event, loss.span.creation_of(&event), is_foreign) == Record::Absent {
                    absent += 1;
                    ids.extend((ids.len() < limit).then(|| position.event_id.clone()));
                }
                range.after = Some(position);
            }
            if page.is_last {
                return Ok(if absent > loss.span.absent { Vec::new() } else { ids });
            }
        }
    }

    /// Stops reporting the events that are now missing or overdue. Returns a time before which they were sent.
    pub fn accept_losses(&mut self) -> Option<Duration> {
        let sent_before = self.spans().filter(|span| span.is_lost()).map(|span| span.sent_before).max();
        self.accept_spans(EventSpan::is_lost);
        sent_before
    }

    /// Accepts the dropped and unmatched events, and returns their number.
    pub fn accept_unchecked(&mut self) -> u64 {
        let unmatched = self.summary().unmatched;
        self.accept_spans(|span| matches!(span.state, SpanState::Complete { .. }) && span.unmatched > 0);
        unmatched - self.summary().unmatched + self.closed.accept_dropped()
    }

    fn accept_spans(&mut self, is_accepted: fn(&EventSpan) -> bool) {
        for (outbox, ledger) in &mut self.ledgers {
            for span in ledger.spans.iter_mut().filter(|span| is_accepted(span)) {
                self.closed.add_accepted(outbox, span);
                span.skip();
            }
        }
    }

    /// Continues with the events that are sent after the next round, and keeps only the known losses. Call it if the
    /// routes or the consumer's key have changed, because earlier events cannot be judged by the new ones.
    pub fn restart(&mut self) {
        self.closed.restart();
        for ledger in self.ledgers.values_mut() {
            let unjudged = ledger.spans.iter().filter(|span| !span.is_lost());
            self.closed.add_dropped(unjudged.map(EventSpan::dropped_if_abandoned).sum(), ledger.caught_up_at);
            ledger.restart();
        }
        self.matched.forget_matches_by_id();
        self.sentinels.clear();
        self.since = None;
    }

    /// Gives up on the waiting events, which then count as dropped. Call it if they were sent before the consumer's
    /// queue existed, because the consumer may never have been meant to get them.
    pub fn drop_waiting(&mut self) {
        for ledger in self.ledgers.values_mut() {
            for span in ledger.spans.iter_mut().filter(|span| span.is_waiting()) {
                self.closed.add_dropped(span.dropped_if_abandoned(), ledger.caught_up_at);
                span.skip();
                self.since = None;
            }
        }
    }

    /// Makes the next rounds judge the unmatched events again. Call it instead of [`Self::restart`] if the only
    /// change is that the config now lists the consumer's event types.
    pub fn declare_types(&mut self, event_types: &[String], now: Duration) {
        self.matched.expect_from_first_event(event_types);
        // The unmatched events that once had records were cleaned up.
        self.spans_mut().filter(|span| !span.had_records).for_each(|span| span.reopen_unmatched(now));
    }

    /// Makes the next rounds look up the unmatched events again. Call it if lookups can now find more records, as
    /// with a new index.
    pub fn reopen_unmatched(&mut self, now: Duration) {
        self.spans_mut().for_each(|span| span.reopen_unmatched(now));
    }

    /// Discards the evidence against waiting events. Call it if the consumer's database could not be read, because the
    /// consumer may have been unable to write to it.
    pub fn interrupt(&mut self) {
        self.spans_mut().for_each(EventSpan::clear_evidence);
    }

    /// Returns the outboxes whose verification has begun.
    pub fn outboxes(&self) -> impl Iterator<Item = &str> {
        self.ledgers.keys().map(String::as_str)
    }

    /// Forgets the outboxes for which `is_known` returns false.
    pub fn retain_outboxes(&mut self, is_known: impl Fn(&str) -> bool) {
        for (_, ledger) in self.ledgers.iter().filter(|(outbox, _)| !is_known(outbox)) {
            self.closed.add_dropped(
                ledger.spans.iter().map(EventSpan::dropped_if_abandoned).sum(),
                ledger.caught_up_at,
            );
        }
        self.ledgers.retain(|outbox, _| is_known(outbox));
        self.sentinels.retain(|sentinel| is_known(&sentinel.outbox));
    }

    /// Returns the number of spans, which determines the size of the state.
    pub fn size(&self) -> usize {
        self.spans().count()
    }

    fn spans(&self) -> impl Iterator<Item = &EventSpan> {
        self.ledgers.values().flat_map(|ledger| &ledger.spans)
    }

    fn spans_mut(&mut self) -> impl Iterator<Item = &mut EventSpan> {
        self.ledgers.values_mut().flat_map(|ledger| &mut ledger.spans)
    }
}
