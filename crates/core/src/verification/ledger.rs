//! Stores what verification knows about the events that one outbox has sent to one consumer.
//!
//! A [`SpanLedger`] divides the outbox's index into [`EventSpan`]s, which hold counts instead of event ids. `round`
//! updates the spans, `summary` adds them up, and this file merges them to keep their number small. A round either
//! *reads* a span, which looks up the consumer's record (usually the marker) of each event, or only *counts* its
//! rows, which is cheaper and reveals events that were committed or sent late. To *poll* a span is to read it again
//! because more of its events may have been applied since.
//!
//! A read puts each event into one of three counters:
//!
//! - `found`: the event has a record, or needs none. `found.failed` counts the parked, dead and conflicting events
//!   among them. They are not lost, but a retry or an operator can still apply them, so their span is polled.
//! - `absent`: the event has no record, and should have one. Only such an event can be lost.
//! - `unmatched`: the event has no record, and it is unknown whether it should have one (see `matching`).
//!
//! A read may split a span, and each piece then has its own [`SpanState`]:
//!
//! | From | To | When |
//! |---|---|---|
//! | new events, `Unread` | `Complete` | a read finds all records |
//! | new events, `Unread` | `Waiting` | a read finds absent or unmatched events |
//! | `Waiting` | `Lost` | the consumer has passed the events (see `progress`), and some are absent |
//! | `Waiting` | `Complete` | the records appear, or the consumer has passed the events and none is absent |
//! | `Lost` | `Complete` | no event is absent any more, as after a replay |
//! | `Complete`, `Lost` | `Waiting` | a late or requeued event has no record |
//! | `Complete` | `Waiting` | unmatched events must be judged again, because their type may now be expected |
//! | all but `Skipped` | `Unread` | the consumer's database has lost records, as in a restore |
//! | `Complete` | `Skipped` | the span is older than [`HISTORY`], or an operator accepts its unmatched events |
//! | `Lost` | `Skipped` | an operator accepts the loss |
//! | all but `Lost` | `Skipped` | the verification restarts after a config change |
//!
//! A span is *open* while it is `Unread`, `Waiting` or `Lost`. The outbox is verified up to its oldest open span.
//!
//! These types are stored, so their fields and variants must keep their names.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::matching::RECORDS_KEPT;
use super::progress::LossEvidence;
use super::{Baseline, Observation, Position, Range, RangeCount, Record};

/// How far back events are read again after a restore. It is half of the shortest retention of markers.
pub(super) const HISTORY: Duration = Duration::from_hours(12);
/// The numbers of rounds before each count of a complete span. The counts find events that were committed late.
const RECOUNT_AFTER_ROUNDS: [u32; 4] = [1, 3, 12, 48];
/// A span with unsent events is counted until it has none, at about this many rows per round.
const COUNTED_ROWS_PER_ROUND: u64 = 10_000;
/// The size up to which spans merge while they are still counted. A late event makes the whole span be read again.
const COUNTED_SPAN_ROWS_MAX: u64 = 50_000;
/// Multiplies the cost of merging waiting spans of different rounds, which postpones the verdict on the older one.
const POSTPONED_VERDICT_PENALTY: u64 = 8;
const SECONDS_PER_HOUR: u64 = 3600;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SpanLedger {
    /// Each span starts after the end of the one before it, and the first at the beginning of the table.
    pub(super) spans: Vec<EventSpan>,
    /// The start of the last round that read all new events.
    pub(super) caught_up_at: Duration,
    /// Whether the next round skips the events that were sent before it.
    pub(super) is_starting: bool,
    /// A debt that limits polling. A poll that finds no change adds the rows that it has read, and each round
    /// subtracts a fixed allowance. See `Round::poll_unfinished_spans`.
    pub(super) wasted_rows: u64,
}

/// Consecutive sent events in one state.
///
/// | State | Valid counters |
/// |---|---|
/// | `Waiting`, `Lost` | All. |
/// | `Complete` | All, and `absent` is zero. A count lowers only `sent` if rows have left the span. |
/// | `Unread` | Only `sent`, the events left to read. `absent` is stale, and the others are zero. |
/// | `Skipped` | None. `found` is zero, and the others are stale. |
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct EventSpan {
    /// The inclusive end.
    pub(super) end: Position,
    pub(super) state: SpanState,
    /// The number of sent events, including those for other consumers.
    pub(super) sent: u64,
    /// The number of events that lack a record and should have one.
    pub(super) absent: u64,
    /// The number of events that lack a record and may not need one.
    pub(super) unmatched: u64,
    /// The events without a record were sent between these two times. A complete span keeps the times, as an
    /// estimate of its age.
    pub(super) sent_after: Duration,
    pub(super) sent_before: Duration,
    /// The start of the round that last read or counted the span.
    pub(super) checked_at: Duration,
    #[serde(default)]
    pub(super) found: FoundCounts,
    /// The id of the first event without a record. It shows whether rows that have left the span were deleted or replayed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) first_open: Option<String>,
    /// Whether the events without a record may have had one before, as after a restore or a clean-up. The consumer
    /// may then have applied them, so their loss is reported with `was_verified`.
    #[serde(default = "cannot_be_ruled_out")]
    pub(super) had_records: bool,
}

/// The value of `had_records` in a span that was stored without that field.
const fn cannot_be_ruled_out() -> bool {
    true
}

/// The numbers of a span's events that have a record or need none. [`super::Summary`] describes each field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FoundCounts {
    pub(super) matched: u64,
    pub(super) failed: u64,
    pub(super) not_needed: u64,
}

impl FoundCounts {
    const NONE: Self = Self { matched: 0, failed: 0, not_needed: 0 };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum SpanState {
    /// The events are never read: they precede the verification, are too old, or an operator has accepted their loss.
    Skipped,
    /// The events must be read again, because the consumer's database has lost records.
    Unread,
    /// No event lacks a record that it should have. `recounts` is the span's place in [`RECOUNT_AFTER_ROUNDS`], and
    /// `has_unsent` says whether the last count found an event that a relay has yet to send.
    Complete { recounts: usize, has_unsent: bool },
    /// Some events have no record yet. `since` is the round that brought the first evidence of their loss.
    Waiting { evidence: LossEvidence, since: Duration },
    /// The consumer has passed events of which it has no record. They are reported as *missing* if that is certain,
    /// and otherwise as *overdue*.
    Lost { is_certain: bool },
}

impl SpanState {
    pub(super) const COMPLETE: Self = Self::Complete { recounts: 0, has_unsent: false };
    pub(super) const WAITING: Self = Self::Waiting { evidence: LossEvidence::None, since: Duration::ZERO };

    /// Returns the state of a span that replaces two neighbours, or `None` if no state is true of both.
    fn merged(self, other: Self) -> Option<Self> {
        match (self, other) {
            (
                Self::Complete { recounts, has_unsent },
                Self::Complete { recounts: others, has_unsent: also },
            ) => Some(Self::Complete { recounts: recounts.min(others), has_unsent: has_unsent || also }),
            (Self::Waiting { evidence, since }, Self::Waiting { evidence: other, since: others }) => {
                Some(Self::Waiting { evidence: evidence.min(other), since: since.max(others) })
            }
            (Self::Lost { is_certain }, Self::Lost { is_certain: other }) => {
                Some(Self::Lost { is_certain: is_certain && other })
            }
            (Self::Complete { .. }, open @ (Self::Waiting { .. } | Self::Lost { .. }))
            | (open @ (Self::Waiting { .. } | Self::Lost { .. }), Self::Complete { .. }) => Some(open),
            (
                Self::Skipped
                | Self::Unread
                | Self::Complete { .. }
                | Self::Waiting { .. }
                | Self::Lost { .. },
                _,
            ) => (self == other).then_some(self),
        }
    }
}

impl EventSpan {
    /// Returns a span without events, for the round that started at `now`.
    pub(super) const fn empty(end: Position, state: SpanState, sent_after: Duration, now: Duration) -> Self {
        Self {
            end,
            state,
            sent: 0,
            absent: 0,
            unmatched: 0,
            sent_after,
            sent_before: now,
            checked_at: now,
            found: FoundCounts::NONE,
            first_open: None,
            had_records: false,
        }
    }

    pub(super) fn add_event(&mut self, position: &Position, record: Record) {
        self.sent += 1;
        match record {
            Record::Applied | Record::AppliedUnderOtherKey | Record::Accounted => self.found.matched += 1,
            Record::Failed => self.found.failed += 1,
            Record::NotNeeded => self.found.not_needed += 1,
            Record::Absent => self.absent += 1,
            Record::Unmatchable => self.unmatched += 1,
        }
        if !record.is_found() {
            self.first_open.get_or_insert_with(|| position.event_id.clone());
        }
    }

    /// Returns whether the counters cover all sent events. They may not if the span was stored without
    /// the field `found`.
    pub(super) const fn has_found_counts(&self) -> bool {
        self.found.matched + self.found.failed + self.found.not_needed + self.without_record() >= self.sent
    }

    /// Returns whether a round has, or may have, matched any of the events.
    pub(super) const fn may_have_matched(&self) -> bool {
        self.found.matched > 0 || !self.has_found_counts()
    }

    /// Returns the number of events that keep the span open.
    pub(super) const fn open_events(&self) -> u64 {
        match self.state {
            SpanState::Skipped | SpanState::Complete { .. } => 0,
            SpanState::Unread => self.sent,
            SpanState::Waiting { .. } | SpanState::Lost { .. } => self.without_record(),
        }
    }

    /// Returns how many events are *dropped*, that is, reported as unchecked, if no round judges the span again, as
    /// after a config change.
    pub(super) const fn dropped_if_abandoned(&self) -> u64 {
        if matches!(self.state, SpanState::Complete { .. }) { self.unmatched } else { self.open_events() }
    }

    /// Makes a complete span with unmatched events wait again. It stays complete if a clean-up job may have deleted
    /// the records of its matched events, which would then look lost.
    pub(super) fn reopen_unmatched(&mut self, now: Duration) {
        let may_be_cleaned = self.may_have_matched() && self.sent_after + RECORDS_KEPT < now;
        if matches!(self.state, SpanState::Complete { .. }) && self.unmatched > 0 && !may_be_cleaned {
            self.state = SpanState::WAITING;
        }
    }

    /// Returns whether a further read can find more events applied.
    pub(super) const fn may_advance(&self) -> bool {
        self.is_waiting() || self.is_lost() || self.found.failed > 0
    }

    /// Discards the results of earlier reads.
    pub(super) const fn mark_unread(&mut self) {
        self.had_records |= self.may_have_matched();
        self.state = SpanState::Unread;
        self.found = FoundCounts::NONE;
        self.unmatched = 0;
    }

    pub(super) const fn without_record(&self) -> u64 {
        self.absent + self.unmatched
    }

    pub(super) const fn is_waiting(&self) -> bool {
        matches!(self.state, SpanState::Waiting { .. })
    }

    pub(super) const fn is_lost(&self) -> bool {
        matches!(self.state, SpanState::Lost { .. })
    }

    /// Returns whether the span keeps the verified time from advancing.
    pub(super) const fn is_open(&self) -> bool {
        matches!(self.state, SpanState::Unread | SpanState::Waiting { .. } | SpanState::Lost { .. })
    }

    /// Estimates when one of the span's events was created. A producer's clock or time zone may be ahead.
    pub(super) fn creation_of(&self, event: &Observation) -> Duration {
        event.created_at.map_or(self.sent_after, |created_at| created_at.min(self.sent_before))
    }

    pub(super) const fn skip(&mut self) {
        self.state = SpanState::Skipped;
        self.found = FoundCounts::NONE;
    }

    /// Discards the evidence that the consumer has passed a waiting span.
    pub(super) const fn clear_evidence(&mut self) {
        if self.is_waiting() {
            self.state = SpanState::WAITING;
        }
    }

    /// Returns whether the events are lost if the next read still finds no record.
    pub(super) fn awaits_verdict(&self, now: Duration, processing_time: Duration) -> bool {
        matches!(self.state, SpanState::Waiting { evidence, since }
            if evidence >= LossEvidence::Probable && now >= since + processing_time)
    }

    /// Returns whether a complete span is due for a count. `interval` is the time between two rounds.
    pub(super) fn needs_count(&self, now: Duration, interval: Duration) -> bool {
        let SpanState::Complete { recounts, has_unsent } = self.state else { return false };
        let rounds_for_unsent =
            has_unsent.then(|| u32::try_from(1 + self.sent / COUNTED_ROWS_PER_ROUND).unwrap_or(u32::MAX));
        let rounds = RECOUNT_AFTER_ROUNDS.get(recounts).copied().into_iter().chain(rounds_for_unsent).min();
        // A round may start a little early.
        rounds.is_some_and(|rounds| now + interval / 2 >= self.checked_at + interval.saturating_mul(rounds))
    }

    /// Returns whether merging with the next span makes no later read or count more expensive.
    fn merges_for_free(&self, next: &Self) -> bool {
        let hour = |span: &Self| span.sent_before.as_secs() / SECONDS_PER_HOUR;
        self.state == next.state
            && self.found.failed + next.found.failed == 0
            && (self.state == SpanState::Skipped || self.has_found_counts() == next.has_found_counts())
            && match self.state {
                SpanState::Skipped => true,
                SpanState::Complete { recounts, has_unsent: false }
                    if recounts >= RECOUNT_AFTER_ROUNDS.len() =>
                {
                    // All counts are done. One span per hour remains, so that old events can expire.
                    hour(self) == hour(next)
                }
                // Spans merge only after their first count, which shows which of them have unsent or late events.
                SpanState::Complete { recounts: 1.., has_unsent: false } => {
                    self.checked_at == next.checked_at && self.sent + next.sent <= COUNTED_SPAN_ROWS_MAX
                }
                SpanState::Complete { .. }
                | SpanState::Unread
                | SpanState::Waiting { .. }
                | SpanState::Lost { .. } => false,
            }
    }

    /// Extends the span to the end of the next one. The counters add up, and the times must still enclose every
    /// event that keeps the span open.
    fn absorb(&mut self, next: &Self, state: SpanState) {
        // Beside an open span, the times of a complete one do not matter.
        if self.is_open() == next.is_open() {
            self.sent_after = self.sent_after.min(next.sent_after);
            self.sent_before = self.sent_before.max(next.sent_before);
        } else if next.is_open() {
            self.sent_after = next.sent_after;
            self.sent_before = next.sent_before;
        }
        self.end = next.end.clone();
        self.state = state;
        self.sent += next.sent;
        self.absent += next.absent;
        self.unmatched += next.unmatched;
        self.found.matched += next.found.matched;
        self.found.failed += next.found.failed;
        self.found.not_needed += next.found.not_needed;
        self.first_open = self.first_open.take().or_else(|| next.first_open.clone());
        self.had_records |= next.had_records;
        self.checked_at = self.checked_at.max(next.checked_at);
    }

    /// Records a count that found no further event.
    pub(super) fn record_count(&mut self, count: RangeCount, now: Duration) {
        if let SpanState::Complete { recounts, .. } = self.state {
            // While unsent events make the counts frequent, they must not use up the schedule.
            let recounts = if count.has_unsent { recounts.max(1) } else { recounts + 1 };
            self.state = SpanState::Complete { recounts, has_unsent: count.has_unsent };
            self.sent = count.sent;
            self.checked_at = now;
        }
    }
}

impl SpanLedger {
    pub(super) const fn new(now: Duration) -> Self {
        Self { spans: Vec::new(), caught_up_at: now, is_starting: true, wasted_rows: 0 }
    }

    /// Skips the events that were sent before the relay started, the *baseline*. A *gap* is a range among them with
    /// only unsent events, such as delayed ones. It is counted until those are sent.
    pub(super) fn from_baseline(Baseline { taken_at, newest, gaps, .. }: Baseline) -> Self {
        let skipped = |end| EventSpan::empty(end, SpanState::Skipped, taken_at, taken_at);
        let unsent = SpanState::Complete { recounts: 0, has_unsent: true };
        let mut spans = Vec::new();
        for Range { after, through } in gaps.into_iter().rev() {
            spans.extend(after.map(skipped));
            spans.push(EventSpan::empty(through, unsent, taken_at, taken_at));
        }
        spans.extend(newest.map(skipped));
        Self { spans, is_starting: false, ..Self::new(taken_at) }
    }

    /// Returns the position after which the new events begin.
    pub(super) fn cursor(&self) -> Option<&Position> {
        self.spans.last().map(|span| &span.end)
    }

    pub(super) fn range(&self, index: usize) -> Range {
        let after = self.spans[..index].last().map(|span| span.end.clone());
        Range { after, through: self.spans[index].end.clone() }
    }

    /// Returns a time before which no open span has an event without a record.
    pub(super) fn verified_until(&self) -> Duration {
        let open = self.spans.iter().filter(|span| span.is_open());
        open.map(|span| span.sent_after).fold(self.caught_up_at, Duration::min)
    }

    /// Skips all spans except the lost ones. The next round also skips the events that are sent until then.
    pub(super) fn restart(&mut self) {
        self.spans.iter_mut().filter(|span| !span.is_lost()).for_each(EventSpan::skip);
        self.is_starting = true;
    }

    /// Skips old spans. Returns a time before which their events were sent.
    pub(super) fn expire(&mut self, now: Duration) -> Option<Duration> {
        let mut sent_before = None;
        for span in &mut self.spans {
            // A span with failed events is polled, so its `checked_at` never becomes old.
            let aged_from = if span.found.failed > 0 { span.sent_before } else { span.checked_at };
            if matches!(span.state, SpanState::Complete { has_unsent: false, .. })
                && aged_from + HISTORY < now
            {
                sent_before = sent_before.max(Some(span.sent_before));
                span.skip();
            }
        }
        sent_before
    }

    /// Merges neighbouring spans: all that merge for free, and then others while there are more than `spans_max`.
    pub(super) fn compact(&mut self, spans_max: usize) {
        self.merge_free_pairs();
        self.merge_cheapest_pairs(spans_max);
    }

    fn merge_free_pairs(&mut self) {
        self.spans.dedup_by(|next, span| {
            let merges = span.merges_for_free(next);
            if merges {
                span.absorb(next, next.state);
            }
            merges
        });
    }

    /// Merges until `spans_max` spans remain, or no neighbours have compatible states. The cost of a pair is its
    /// number of events, because a span is read again as a whole.
    fn merge_cheapest_pairs(&mut self, spans_max: usize) {
        while self.spans.len() > spans_max {
            let pairs = self.spans.windows(2).enumerate().filter_map(|(index, pair)| {
                let state = pair[0].state.merged(pair[1].state)?;
                let postpones_verdict =
                    pair.iter().all(EventSpan::is_waiting) && pair[0].sent_before != pair[1].sent_before;
                let penalty = if postpones_verdict { POSTPONED_VERDICT_PENALTY } else { 1 };
                Some(((pair[0].sent + pair[1].sent) * penalty, index, state))
            });
            let Some((_, index, state)) = pairs.min_by_key(|(cost, ..)| *cost) else { return };
            let next = self.spans.remove(index + 1);
            self.spans[index].absorb(&next, state);
        }
    }
}
