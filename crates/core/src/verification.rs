//! Decides, round by round, whether a consumer has a record of every event that was sent to it.
//!
//! Each outbox lists its sent events in the order of an index. A `Ledger` divides that list into consecutive *spans*,
//! and stores counts instead of event ids, so its size does not depend on the number of missing events.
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
//! All times are durations since the Unix epoch, by the clock of the database that stores the [`Verification`].

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

mod ledger;
mod matching;
mod progress;
mod round;

use ledger::{Ledger, Span, State};
use matching::MatchedTypes;
use progress::ProgressHistory;
pub use progress::{PartitionOffsets, Progress};
pub use round::Round;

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
    /// The result of the lookup.
    pub record: Record,
}

/// Whether a consumer has a record of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The event has a record under the key that the config derives from it.
    Applied,
    /// Only the event's id finds a record, so the consumer computes its keys in code.
    AppliedUnderOtherKey,
    /// The event needs no record of its own: it is a duplicate, stale, parked, a dead letter, or meant for others.
    Accounted,
    /// The event should have a record, and has none.
    Absent,
    /// The event has no record, and it is unknown whether it should have one.
    Unmatchable,
}

impl Record {
    /// Returns whether the event has a record, or needs none.
    pub const fn is_found(self) -> bool {
        match self {
            Self::Applied | Self::AppliedUnderOtherKey | Self::Accounted => true,
            Self::Absent | Self::Unmatchable => false,
        }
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
    ledgers: BTreeMap<String, Ledger>,
    progress: ProgressHistory,
    matched: MatchedTypes,
    /// One or two applied events from each of the latest rounds that found any.
    sentinels: Vec<Sentinel>,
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

/// The result of a consumer's verification.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// When the verification began.
    pub since: Option<Duration>,
    /// No event that was sent from `since` to this time is waiting, missing or overdue.
    pub verified_until: Option<Duration>,
    /// Whether any event was ever found to be applied.
    pub has_matched: bool,
    /// Events without a record that the consumer may still receive.
    pub waiting: u64,
    /// Events without a record that the consumer has certainly passed.
    pub missing: u64,
    /// Events without a record that the consumer has probably passed.
    pub overdue: u64,
    /// Recent events without a record that may not need one.
    pub unmatched: u64,
    /// The missing and overdue events were sent after this time.
    pub lost_since: Option<Duration>,
}

/// A range with missing or overdue events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// The name that the outbox had in [`Round::check`].
    pub outbox: String,
    range: Range,
    span: Span,
}

impl Verification {
    /// Adds up the ledgers.
    pub fn summary(&self) -> Summary {
        let mut summary = Summary {
            since: self.since,
            verified_until: self.ledgers.values().map(Ledger::verified_until).min(),
            has_matched: self.progress.has_applied_any(),
            lost_since: self.spans().filter(|span| span.is_lost()).map(|span| span.sent_after).min(),
            ..Summary::default()
        };
        for span in self.spans() {
            match span.state {
                State::Skipped | State::Unread => continue,
                State::Waiting { .. } => {
                    summary.waiting += span.without_record();
                    continue;
                }
                State::Complete { .. } => {}
                State::Lost { is_certain: true } => summary.missing += span.absent,
                State::Lost { is_certain: false } => summary.overdue += span.absent,
            }
            summary.unmatched += span.unmatched;
        }
        summary
    }

    /// Returns the ranges with missing or overdue events.
    pub fn losses(&self) -> Vec<Loss> {
        let of_ledger = |(outbox, ledger): (&String, &Ledger)| {
            let lost = ledger.spans.iter().enumerate().filter(|(_, span)| span.is_lost());
            lost.map(|(index, span)| Loss {
                outbox: outbox.clone(),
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
            let page = events.read(&range).await?;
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
        self.spans_mut().filter(|span| span.is_lost()).for_each(Span::skip);
        sent_before
    }

    /// Continues with the events that are sent after the next round, and keeps only the known losses. Call it if the
    /// routes or the consumer's key have changed, because earlier events cannot be judged by the new ones.
    pub fn restart(&mut self) {
        self.ledgers.values_mut().for_each(Ledger::restart);
        self.sentinels.clear();
        self.since = None;
    }

    /// Discards the evidence against waiting events. Call it if the consumer's database could not be read, because the
    /// consumer may have been unable to write to it.
    pub fn interrupt(&mut self) {
        self.spans_mut().for_each(Span::clear_evidence);
    }

    /// Forgets the outboxes for which `is_known` returns false.
    pub fn retain_outboxes(&mut self, is_known: impl Fn(&str) -> bool) {
        self.ledgers.retain(|outbox, _| is_known(outbox));
        self.sentinels.retain(|sentinel| is_known(&sentinel.outbox));
    }

    /// Returns the number of spans, which determines the size of the state.
    pub fn size(&self) -> usize {
        self.spans().count()
    }

    fn spans(&self) -> impl Iterator<Item = &Span> {
        self.ledgers.values().flat_map(|ledger| &ledger.spans)
    }

    fn spans_mut(&mut self) -> impl Iterator<Item = &mut Span> {
        self.ledgers.values_mut().flat_map(|ledger| &mut ledger.spans)
    }
}
