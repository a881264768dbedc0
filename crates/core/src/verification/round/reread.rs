//! Reads a *span*, a range of sent events (see `ledger`), again during a verification round: looks up the consumer's
//! *record* of each event, usually its marker, and replaces the span with the result.
//!
//! A span stores no event ids, so [`SpanChange`] infers from the counts of the two reads what has happened. Usually the
//! consumer has applied more events. But events can also be sent late, deleted, replayed or rerouted, and records
//! can disappear.
//!
//! A span is *open* while its events are unread, waiting or lost. A *foreign* consumer is another program, which
//! writes its own records and may delete old ones.

use std::time::Duration;

use super::{Pieces, Round, RoundOutbox, SentBetween, keep_newer};
use crate::verification::ledger::{EventSpan, SpanState};
use crate::verification::{SentEvents, Sentinel, compaction};

/// The difference between two reads of a span.
struct SpanChange {
    /// The number of sent events now.
    sent: u64,
    /// Events that were committed or sent after the earlier read.
    late: u64,
    /// Events that were deleted or replayed.
    departed: u64,
    /// Events that the config no longer routes to the consumer.
    rerouted: u64,
    /// How many of the late events, and of those that lacked a record, no longer count as lacking one.
    resolved: u64,
    /// Whether more events lack a record than late events and requeues can explain.
    has_lost_records: bool,
    /// Whether a failed event has lost its record, as a requeued dead letter does.
    has_requeued: bool,
}

impl SpanChange {
    fn between(before: &EventSpan, after: &[EventSpan]) -> Self {
        let sum = |of: fn(&EventSpan) -> u64| after.iter().map(of).sum::<u64>();
        let sent = sum(|span| span.sent);
        let late = sent.saturating_sub(before.sent);
        let expected_without_record = before.without_record() + late;
        let without_record = sum(EventSpan::without_record);
        let no_longer_failed = before.found.failed.saturating_sub(sum(|span| span.found.failed));
        let rerouted = sum(|span| span.found.not_needed).saturating_sub(before.found.not_needed + late);
        Self {
            sent,
            late,
            departed: before.sent.saturating_sub(sent),
            rerouted: if before.has_found_counts() { rerouted } else { 0 },
            resolved: expected_without_record.saturating_sub(without_record),
            has_lost_records: without_record > expected_without_record + no_longer_failed,
            has_requeued: without_record > expected_without_record && no_longer_failed > 0,
        }
    }

    /// Returns how many of the resolved events may have been deleted or rerouted instead of applied. A replayed
    /// event is not among them, because it is checked when it is sent again.
    async fn count_dropped<S: SentEvents>(&self, before: &EventSpan, events: &S) -> Result<u64, S::Error> {
        let last = &before.end.event_id;
        let first = before.first_open.as_ref().unwrap_or(last);
        // A replayed row is still in the outbox. Only these two ids are known, so they stand for the whole span.
        let were_deleted = self.departed.min(self.resolved) > 0
            && !(events.contains(first).await? && events.contains(last).await?);
        Ok(self.resolved.min(self.rerouted + if were_deleted { self.departed } else { 0 }))
    }
}

impl Round {
    /// Reads a whole span, and replaces it with what it contains now. Returns whether fewer events lack a record.
    pub(super) async fn read_again<S: SentEvents>(
        &mut self,
        outbox: &mut RoundOutbox<'_, S>,
        index: usize,
    ) -> Result<bool, S::Error> {
        let before = outbox.ledger.spans[index].clone();
        let Pieces { mut spans, newest_applied } = self.read_pieces(outbox, index).await?;
        let change = SpanChange::between(&before, &spans);

        if change.has_lost_records {
            // Lost records mean that the consumer's database was restored, with two exceptions. A span from before
            // `since`, the latest start of the verification, may have been read with another business key. And a
            // foreign consumer may have deleted them.
            let has_same_key = self.state.since.is_some_and(|since| since <= before.sent_before);
            self.findings.was_restored |= has_same_key && !self.settings.is_foreign;
            if before.is_lost() || !before.is_open() && self.settings.is_foreign {
                // A clean-up job or a new key hides which events were applied, so keep the earlier result.
                outbox.ledger.spans[index] = EventSpan { sent: change.sent, checked_at: self.now, ..before };
                return Ok(false);
            }
        }

        self.state.closed.add_dropped(change.count_dropped(&before, outbox.events).await?, self.now);
        for span in spans.iter_mut().filter(|span| span.without_record() > 0) {
            span.had_records |= change.has_lost_records;
            // Some of these events are newly without a record, so the consumer may not have received them yet.
            if change.late > 0 || change.has_requeued || !before.is_open() && span.absent > 0 {
                self.wait_anew(span, &before);
            }
        }

        self.record_work(&before, &change, newest_applied);
        outbox.ledger.spans.splice(index..=index, spans);
        Ok(change.resolved > 0)
    }

    /// Reads all pages of a span, and returns the spans that would replace it.
    async fn read_pieces<S: SentEvents>(
        &mut self,
        outbox: &mut RoundOutbox<'_, S>,
        index: usize,
    ) -> Result<Pieces, S::Error> {
        let span = &outbox.ledger.spans[index];
        // On a compacted topic, an event needs no record once the consumer has applied a later one with its key.
        // Searching for such events costs reads, and is pointless for a span that the consumer has not reached.
        let is_in_backlog = span.is_waiting()
            && !span.may_have_matched()
            && !span.awaits_verdict(self.now, self.settings.processing_time);
        let mut range = outbox.ledger.range(index);
        let mut pieces = Pieces::default();
        loop {
            let mut page = outbox.events.read(&range).await?;
            if !is_in_backlog {
                let rows = compaction::supersede(&mut page, outbox.events, span).await?;
                // These further rows count against the allowance of `poll_unfinished_spans`.
                outbox.ledger.wasted_rows += if span.is_waiting() { 0 } else { rows };
            }
            self.divide(outbox.name, &range, &page, span, &mut pieces);
            if page.is_last {
                return Ok(pieces);
            }
            range.after = pieces.spans.last().map(|span| span.end.clone());
        }
    }

    /// Restarts the wait of a span with newly sent events, to which the earlier evidence of a loss does not apply.
    const fn wait_anew(&self, span: &mut EventSpan, before: &EventSpan) {
        span.state = SpanState::WAITING;
        span.sent_after = if before.is_open() { before.sent_after } else { before.checked_at };
        span.sent_before = self.now;
    }

    /// Records what the change shows about the consumer's progress.
    fn record_work(&mut self, before: &EventSpan, change: &SpanChange, newest_applied: Option<Sentinel>) {
        let findings = &mut self.findings;
        // No event had a record at the earlier read, so any record is new. A restore would remove it first.
        if before.without_record() == before.sent && !self.settings.is_foreign {
            let found = newest_applied.clone().map(|sentinel| (before.sent_before, sentinel));
            findings.certainly_new =
                findings.certainly_new.take().into_iter().chain(found).max_by_key(|it| it.0);
        }
        if change.resolved == 0 {
            return;
        }
        keep_newer(&mut findings.newly_applied, newest_applied);
        if before.is_waiting() {
            let sent = findings
                .working_on
                .get_or_insert(SentBetween { after: Duration::MAX, before: Duration::MAX });
            sent.after = sent.after.min(before.sent_after);
            sent.before = sent.before.min(before.sent_before);
        }
    }
}
