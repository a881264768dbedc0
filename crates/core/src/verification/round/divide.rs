//! Turns a page of sent events into *spans*, ranges of events that share a state (see `ledger`). A verification round
//! does this for each page, after it has looked up the consumer's *record*, usually the marker, of each event.
//!
//! The events that are finished get their own complete spans where possible, so that later rounds read fewer rows.
//! Throughout this file, `whole` is the span that is being read, and its *pieces* are the spans that replace it.
//!
//! An event without a record is *absent* if it should have one, and *unmatched* if that is unknown. For example, an
//! external consumer (`is_foreign`) may ignore its type. `state.matched` (`matching.rs`) learns which types such a
//! consumer records, and its `judge` turns the other absent events into unmatched ones.

use super::{Round, keep_newer};
use crate::verification::ledger::{EventSpan, SpanState};
use crate::verification::{Observation, Page, Position, Range, Record, Sentinel};

/// The spans into which the events of a range were divided.
#[derive(Default)]
pub(super) struct Pieces {
    pub(super) spans: Vec<EventSpan>,
    /// The most recently created event that was applied. It shows the consumer's progress.
    pub(super) newest_applied: Option<Sentinel>,
}

impl Round {
    /// Divides a page of the span `whole` into up to three spans. The middle one reaches from the first to the last event
    /// that must be read again, and those before and after it are complete.
    pub(super) fn divide(
        &mut self,
        outbox: &str,
        range: &Range,
        page: &Page<Observation>,
        whole: &EventSpan,
        pieces: &mut Pieces,
    ) {
        self.learn_from(page, whole);
        keep_newer(&mut pieces.newest_applied, newest_applied(outbox, range, page, whole));

        let judge =
            |event| self.state.matched.judge(event, whole.creation_of(event), self.settings.is_foreign);
        let records: Vec<_> = page.events.iter().map(|(position, event)| (position, judge(event))).collect();
        // `Failed` means that the message is parked, a dead letter or in conflict, so it may still be applied.
        let is_unfinished = |(_, record): &(_, Record)| !record.is_found() || *record == Record::Failed;
        let start = records.iter().position(is_unfinished).unwrap_or(0);
        let end = records.iter().rposition(is_unfinished).map_or(0, |last| last + 1);
        for part in [&records[..start], &records[start..end], &records[end..]] {
            pieces.spans.extend(part.last().map(|(end, _)| self.piece_of(whole, end, part)));
        }
        // The range's last event may have been deleted or replayed.
        if page.is_last && pieces.spans.last().is_none_or(|span| span.end != range.through) {
            pieces.spans.push(self.piece_of(whole, &range.through, &[]));
        }
    }

    /// Records what the page shows about the consumer. This comes first, because it affects how the page is judged.
    fn learn_from(&mut self, page: &Page<Observation>, whole: &EventSpan) {
        for (_, event) in &page.events {
            // With priorities, an event that later ones have overtaken may still be in the queue.
            if event.has_priority {
                self.state.progress.record_priority();
            }
            // Remember the creation time of the oldest event that the consumer is done with.
            if event.record.is_matched() {
                self.state.no_match_before = self.state.no_match_before.min(whole.creation_of(event));
            }
            if self.settings.is_foreign {
                self.findings.expects_new_type |= self.state.matched.declare(event);
                self.state.matched.learn(event, whole.creation_of(event));
            }
        }
    }

    /// Returns a piece with these records. It keeps the state of `whole` if an event is absent, or if an event is
    /// unmatched and `whole` is still waiting. Otherwise it is complete.
    fn piece_of(&self, whole: &EventSpan, end: &Position, records: &[(&Position, Record)]) -> EventSpan {
        let mut span = EventSpan::empty(end.clone(), SpanState::COMPLETE, whole.sent_after, self.now);
        span.sent_before = whole.sent_before;
        for (position, record) in records {
            span.add_event(position, *record);
        }
        // `had_records` says that the events without a record may have had one earlier.
        span.had_records = whole.had_records && span.without_record() > 0;
        if span.absent > 0 || span.unmatched > 0 && whole.is_waiting() {
            span.state = whole.state;
        }
        span
    }
}

/// Returns the page's most recently created event that was applied, with a range by which to read it again.
fn newest_applied(
    outbox: &str,
    range: &Range,
    page: &Page<Observation>,
    whole: &EventSpan,
) -> Option<Sentinel> {
    let events = page.events.iter().map(|(_, event)| event).enumerate();
    let applied =
        events.filter(|(_, event)| matches!(event.record, Record::Applied | Record::AppliedUnderOtherKey));
    let (created_at, index) = applied.map(|(index, event)| (whole.creation_of(event), index)).max()?;
    let after = page.events[..index].last().map(|(position, _)| position).or(range.after.as_ref());
    Some(Sentinel {
        outbox: outbox.to_owned(),
        range: Range { after: after.cloned(), through: page.events[index].0.clone() },
        created_at,
        sent_after: whole.sent_after,
    })
}
