//! Ends a round of continuous verification: decides which waiting events are lost, and prepares the next round.
//!
//! That decision is the *verdict* on a *span*, a range of sent events (see `ledger`). [`next_state`] makes it from
//! the evidence that their messages are no longer queued (see `progress`), although the consumer has no *record*,
//! such as a marker, of them. Each round that suggests a loss raises that evidence by one step, up to `Probable`. A
//! proof makes it `Certain`.
//!
//! A *sentinel* is a recently applied event that later rounds look up again. If its record is gone, the
//! consumer's database was restored, and all spans that are not skipped must be read again.
//!
//! `self.now` is the start of the round, and `self.findings` is what its reads have shown. A span's events without a
//! record were sent between its `sent_after` and `sent_before`. Until `date_new_spans` runs, `sent_before == self.now`
//! identifies the spans that this round has found.

use std::time::Duration;

use super::Round;
use crate::verification::Verification;
use crate::verification::ledger::{EventSpan, SpanState};
use crate::verification::progress::{LossEvidence, ProgressHistory, RoundFacts};

const SENTINELS_MAX: usize = 6;

impl Round {
    /// Gives the verdicts. `ended_at` is the current time.
    pub fn finish(mut self, ended_at: Duration) -> Verification {
        let is_falling_behind = self.is_falling_behind();
        self.date_new_spans(ended_at);
        if self.findings.was_restored {
            self.reset_after_restore();
        } else {
            self.renew_sentinels();
        }
        if self.findings.expects_new_type {
            self.state.spans_mut().for_each(|span| span.reopen_unmatched(self.now));
        }
        self.postpone_verdicts();
        self.give_verdicts(is_falling_behind);
        self.move_period(ended_at);
        for ledger in self.state.ledgers.values_mut() {
            ledger.compact(self.settings.spans_max);
        }
        self.state
    }

    /// Returns whether the round has found further events without a record, and no sign of any work.
    fn is_falling_behind(&self) -> bool {
        let findings = &self.findings;
        let may_have_worked =
            findings.is_partial || findings.newly_applied.is_some() || findings.working_on.is_some();
        // `absent` counts the events that should have a record and have none.
        let is_newly_absent =
            |span: &EventSpan| span.is_waiting() && span.absent > 0 && span.sent_before == self.now;
        // No round sees the consumer's work on a backlog that a restart has dropped.
        let may_work_unseen =
            self.state.closed.has_dropped_since(self.now.saturating_sub(self.settings.grace));
        !may_have_worked && !may_work_unseen && self.state.spans().any(is_newly_absent)
    }

    /// Moves `sent_before` of this round's spans to its end, because a round also finds events that are sent while
    /// it runs.
    fn date_new_spans(&mut self, ended_at: Duration) {
        for span in self.state.spans_mut().filter(|span| span.sent_before == self.now) {
            span.sent_before = ended_at;
        }
    }

    fn reset_after_restore(&mut self) {
        self.state
            .spans_mut()
            .filter(|span| span.state != SpanState::Skipped)
            .for_each(EventSpan::mark_unread);
        self.state.matched.forget_old_matches(self.now);
        self.state.sentinels.clear();
    }

    /// Adds this round's sentinels, and evicts the oldest.
    fn renew_sentinels(&mut self) {
        let Some(newest) = self.findings.newly_applied.clone() else { return };
        let sentinels = &mut self.state.sentinels;
        // If a sentinel could not be read, the oldest must stay, because it may be the only one from before a restore.
        let index_to_evict = usize::from(self.findings.sentinels_read < sentinels.len());
        // The record of `newest` may be old enough to survive a restore, so also keep one that is certainly recent.
        let certainly_new = self.findings.certainly_new.take().map(|(_, sentinel)| sentinel);
        sentinels.extend(certainly_new.filter(|sentinel| *sentinel != newest));
        sentinels.push(newest);
        // Another program may delete its old records, and an old sentinel would mistake that for a restore.
        let sentinels_max = if self.settings.is_foreign { 1 } else { SENTINELS_MAX };
        while sentinels.len() > sentinels_max {
            sentinels.remove(index_to_evict);
        }
    }

    /// If the consumer is still applying the events of a waiting span, discards the evidence against all spans that
    /// were found in the same round as that span, or later. Their messages may still be queued.
    fn postpone_verdicts(&mut self) {
        let Some(sent) = self.findings.working_on else { return };
        // A merged span has the `sent_before` of its newest part. Its oldest part was found about one interval
        // after `sent_after`, and three quarters of that allow for a round that started early.
        let found_at = sent.before.min(sent.after + self.settings.interval * 3 / 4);
        self.state
            .spans_mut()
            .filter(|span| found_at <= span.sent_before)
            .for_each(EventSpan::clear_evidence);
    }

    fn give_verdicts(&mut self, is_falling_behind: bool) {
        let Verification { ledgers, progress: history, .. } = &mut self.state;
        let newest = self.findings.newly_applied.as_ref();
        let reading = RoundFacts {
            progress: &self.progress,
            now: self.now,
            settings: &self.settings,
            newly_applied: newest.map(|event| history.record_applied(event.created_at, event.sent_after)),
            is_falling_behind,
        };
        history.record(&reading);
        for span in ledgers.values_mut().flat_map(|ledger| &mut ledger.spans) {
            span.state = next_state(span, history, &reading);
        }
    }

    /// Starts the period that the summary covers after all events that were skipped, or whose counts have expired.
    fn move_period(&mut self, ended_at: Duration) {
        let state = &mut self.state;
        if self.findings.has_skipped || state.since.is_none() && !state.ledgers.is_empty() {
            state.since = Some(ended_at);
        }
        let expired = state.ledgers.values_mut().filter_map(|ledger| ledger.expire(self.now)).max();
        state.since = state.since.max(expired).max(state.closed.expire(self.now));
        state.ever_verified = state.widest_period();
    }
}

/// Adds this round's evidence to a waiting span, and gives the verdict if it is due.
fn next_state(span: &EventSpan, history: &ProgressHistory, reading: &RoundFacts<'_>) -> SpanState {
    let SpanState::Waiting { evidence: earlier, since } = span.state else { return span.state };
    let evidence = history.evidence(reading, span.sent_before, earlier);
    // The evidence must be a round older than the lookup, which allows for a replica's lag, and for a consumer that
    // acknowledges before it commits.
    let is_due =
        span.awaits_verdict(reading.now, reading.settings.processing_time) && span.checked_at == reading.now;
    if !is_due || evidence < LossEvidence::Probable {
        SpanState::Waiting {
            evidence,
            since: if earlier == LossEvidence::None { reading.now } else { since },
        }
    } else if span.absent == 0 {
        // The only events without a record are those that may not need one.
        SpanState::COMPLETE
    } else {
        SpanState::Lost { is_certain: evidence == LossEvidence::Certain }
    }
}
