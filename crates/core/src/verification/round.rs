//! Runs one verification round, which checks that a consumer has a *record*, usually a marker, of each sent event.
//!
//! A round updates *spans*: ranges of an outbox's events that share a state (`ledger`). To *read* a span is to look up
//! its records. To *count* it is cheaper, and only finds events that were sent late.
//!
//! For each outbox, [`Round::check`] visits in this order:
//!
//! 1. the spans that are due for a count, or for the *verdict* on whether their events are lost,
//! 2. the new events,
//! 3. the spans that are `Unread`, because the consumer's database was restored,
//! 4. the other spans with waiting, lost or failed events, which it *polls* within an allowance of rows.
//!
//! `divide` turns a page of events into spans, and `reread` compares a span with its earlier read. Neither declares
//! a loss: they collect [`Findings`], from which `verdict` draws the conclusions once all outboxes were read.
//!
//! A [`Sentinel`] is a recently applied event. If its record disappears, the consumer's database was restored. An
//! event is *dropped* if verification gives up on it without a result.

use std::time::Duration;

use super::ledger::{EventSpan, SpanLedger, SpanState};
use super::progress::Progress;
use super::{Baseline, Position, Range, SentEvents, Sentinel, Settings, Verification};

mod divide;
mod reread;
mod verdict;

use divide::Pieces;

/// How many rows of an outbox a round may read again without finding a change, as behind a stopped consumer.
const WASTED_ROWS_PER_ROUND: u64 = 2000;
/// The cost of a read's statements, in rows.
const ROWS_PER_READ: u64 = 50;

/// Call [`Self::check`] for every outbox, then [`Self::check_for_restore`] for every outbox, and then [`Self::finish`].
/// After an error, the round can continue with the other outboxes.
pub struct Round {
    state: Verification,
    settings: Settings,
    /// The start of the round, before `progress` was read.
    now: Duration,
    /// The state of the consumer's queue, which shows whether a message can still be waiting there.
    progress: Progress,
    findings: Findings,
}

/// What the reads of a round have shown, beyond the spans.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent observations")]
struct Findings {
    /// The newest event that this round was the first to find applied.
    newly_applied: Option<Sentinel>,
    /// An applied event of the latest span that had no record at all in its previous read, with the span's
    /// `sent_before`. Its record is certainly recent, so it is a second [`Sentinel`]. `newly_applied` alone could
    /// miss a restore: its record may be old, and an event that was sent late is applied after newer events.
    certainly_new: Option<(Duration, Sentinel)>,
    /// The earliest `sent_after` and `sent_before` of the waiting spans in which further records have appeared.
    working_on: Option<SentBetween>,
    /// The number of sentinels that this round has read.
    sentinels_read: usize,
    was_restored: bool,
    /// Whether an error or a lack of time may have hidden the consumer's work.
    is_partial: bool,
    /// Whether a ledger has started, and has skipped the events before it.
    has_skipped: bool,
    /// Whether a declared event type has become expected.
    expects_new_type: bool,
}

#[derive(Clone, Copy)]
struct SentBetween {
    after: Duration,
    before: Duration,
}

/// An outbox and its ledger during a round.
struct RoundOutbox<'a, S> {
    name: &'a str,
    events: &'a S,
    ledger: &'a mut SpanLedger,
}

impl Round {
    /// Starts a round at the time `now`. `progress` must be read after that time, and before any event.
    pub fn begin(mut state: Verification, settings: Settings, now: Duration, progress: Progress) -> Self {
        // No earlier round has found a record. Each event that is found applied lowers this time.
        if state.ledgers.is_empty() && !state.progress.has_applied_any() {
            state.no_match_before = Duration::MAX;
        }
        Self { state, settings, now, progress, findings: Findings::default() }
    }

    /// Begins to verify an outbox at its baseline, unless that has begun already. Without a baseline, the first
    /// [`Self::check`] skips all events that are sent by then.
    pub fn begin_outbox(&mut self, name: &str, baseline: Baseline) {
        if !self.state.ledgers.contains_key(name) {
            self.state.since = self.state.since.max(Some(baseline.taken_at));
            self.state.closed.add_dropped(baseline.unlisted, baseline.taken_at);
            self.state.ledgers.insert(name.to_owned(), SpanLedger::from_baseline(baseline));
        }
    }

    /// Returns whether an outbox with this newest event has sent any since it was last checked.
    pub fn has_new_events(&self, name: &str, newest: Option<&Position>) -> bool {
        self.state.ledgers.get(name).is_some_and(|ledger| ledger.cursor() != newest)
    }

    /// Checks one outbox.
    pub async fn check<S: SentEvents>(&mut self, name: &str, events: &S) -> Result<(), S::Error> {
        let newest = events.newest().await?;
        let mut ledger = self.state.ledgers.remove(name).unwrap_or(SpanLedger::new(self.now));
        let outbox = &mut RoundOutbox { name, events, ledger: &mut ledger };
        let checking = async {
            self.revisit_due_spans(outbox).await?;
            if outbox.ledger.is_starting {
                self.skip_earlier_events(outbox, newest).await?;
            } else {
                self.read_new_events(outbox, newest).await?;
            }
            self.read_restored_spans(outbox).await?;
            self.poll_unfinished_spans(outbox).await
        };
        let result = checking.await;
        self.findings.is_partial |= result.is_err() || !events.has_time();
        self.state.ledgers.insert(name.to_owned(), ledger);
        result
    }

    /// Checks that the records of earlier rounds still exist. It comes last, so that a restore during the round cannot
    /// hide behind a newer record.
    pub async fn check_for_restore<S: SentEvents>(&mut self, name: &str, events: &S) -> Result<(), S::Error> {
        for sentinel in self.state.sentinels.iter().filter(|sentinel| sentinel.outbox == name) {
            let page = events.read(&sentinel.range).await?;
            let event = page.events.iter().find(|(position, _)| *position == sentinel.range.through);
            self.findings.was_restored |= event.is_some_and(|(_, event)| !event.record.is_found());
            self.findings.sentinels_read += 1;
        }
        Ok(())
    }

    /// Counts the complete spans that are due, and reads the waiting spans that have probably changed or await a verdict.
    async fn revisit_due_spans<S: SentEvents>(
        &mut self,
        outbox: &mut RoundOutbox<'_, S>,
    ) -> Result<(), S::Error> {
        // A consumer works on the oldest waiting span, and then on those that follow.
        let mut is_oldest = true;
        let mut follows_change = false;
        let mut index = 0;
        while let Some(span) = outbox.ledger.spans.get(index).filter(|_| outbox.events.has_time()) {
            if span.is_waiting() && span.checked_at != self.now {
                // The round that finds a span sets both times, and later reads advance only `checked_at`.
                let was_read_once = span.checked_at <= span.sent_before;
                let is_next = follows_change || is_oldest && span.sent <= WASTED_ROWS_PER_ROUND;
                if was_read_once || is_next || span.awaits_verdict(self.now, self.settings.processing_time) {
                    follows_change = self.read_again(outbox, index).await?;
                }
                is_oldest = false;
            } else if span.needs_count(self.now, self.settings.interval) {
                let count = outbox.events.count(&outbox.ledger.range(index)).await?;
                // Polling skips a span that this round has counted. A span with unsent events may be counted in
                // every round, so its failed events must be read here.
                let misses_polls =
                    span.may_advance() && matches!(span.state, SpanState::Complete { has_unsent: true, .. });
                if count.sent > span.sent || misses_polls {
                    self.read_again(outbox, index).await?;
                } else {
                    outbox.ledger.spans[index].record_count(count, self.now);
                }
            }
            index += 1;
        }
        Ok(())
    }

    /// Starts a ledger at the newest event. If a config change has restarted the verification
    /// ([`Verification::restart`]), the events since the previous round count as dropped.
    async fn skip_earlier_events<S: SentEvents>(
        &mut self,
        outbox: &mut RoundOutbox<'_, S>,
        newest: Option<Position>,
    ) -> Result<(), S::Error> {
        let ledger = &mut *outbox.ledger;
        if let Some(newest) = newest.filter(|newest| ledger.cursor() != Some(newest)) {
            // A new ledger was created in this round, with `caught_up_at` set to `now`.
            let is_restart = ledger.caught_up_at != self.now;
            if is_restart {
                let range = Range { after: ledger.cursor().cloned(), through: newest.clone() };
                self.state.closed.add_dropped(outbox.events.count(&range).await?.sent, self.now);
            }
            ledger.spans.push(EventSpan::empty(newest, SpanState::Skipped, ledger.caught_up_at, self.now));
            self.findings.has_skipped = true;
        }
        ledger.is_starting = false;
        ledger.caught_up_at = self.now;
        Ok(())
    }

    async fn read_new_events<S: SentEvents>(
        &mut self,
        outbox: &mut RoundOutbox<'_, S>,
        newest: Option<Position>,
    ) -> Result<(), S::Error> {
        let ledger = &mut *outbox.ledger;
        while let Some(newest) = newest.as_ref().filter(|newest| ledger.cursor() != Some(newest)) {
            let range = Range { after: ledger.cursor().cloned(), through: newest.clone() };
            let mut whole =
                EventSpan::empty(newest.clone(), SpanState::WAITING, ledger.caught_up_at, self.now);
            let page = outbox.events.read(&range).await?;

            // If the range is empty, the newest event precedes the cursor: the table's ids or its clock have gone back,
            // or the later rows are gone. The cursor follows, or it would miss the next events.
            if page.events.is_empty() {
                whole.skip();
                ledger.spans.push(whole);
                break;
            }

            let mut pieces = Pieces::default();
            self.divide(outbox.name, &range, &page, &whole, &mut pieces);
            ledger.spans.extend(pieces.spans);
            keep_newer(&mut self.findings.newly_applied, pieces.newest_applied);
            if !page.is_last && !outbox.events.has_time() {
                return Ok(());
            }
        }

        ledger.caught_up_at = self.now;
        Ok(())
    }

    /// Reads the spans that a restore has made unknown, a page at a time, because they can be very large.
    async fn read_restored_spans<S: SentEvents>(
        &mut self,
        outbox: &mut RoundOutbox<'_, S>,
    ) -> Result<(), S::Error> {
        let ledger = &mut *outbox.ledger;
        while let Some(index) = ledger.spans.iter().position(|span| span.state == SpanState::Unread) {
            let range = ledger.range(index);
            let page = outbox.events.read(&range).await?;
            let unread = &mut ledger.spans[index];
            unread.sent = unread.sent.saturating_sub(page.events.len() as u64);
            let whole = EventSpan {
                had_records: unread.had_records,
                ..EventSpan::empty(range.through.clone(), SpanState::WAITING, unread.sent_after, self.now)
            };
            let mut pieces = Pieces::default();
            self.divide(outbox.name, &range, &page, &whole, &mut pieces);
            // Insert the pieces before the unread span, which shortens it. The last page replaces it.
            ledger.spans.splice(index..index + usize::from(page.is_last), pieces.spans);
            keep_newer(&mut self.findings.newly_applied, pieces.newest_applied);
            if !outbox.events.has_time() {
                break;
            }
        }
        Ok(())
    }

    /// Reads the remaining spans with waiting, lost or failed events, the least recently checked first. Reads that
    /// find no change add to the debt `wasted_rows`, and polling pauses until later rounds have repaid enough of
    /// it.
    async fn poll_unfinished_spans<S: SentEvents>(
        &mut self,
        outbox: &mut RoundOutbox<'_, S>,
    ) -> Result<(), S::Error> {
        outbox.ledger.wasted_rows = outbox.ledger.wasted_rows.saturating_sub(WASTED_ROWS_PER_ROUND);
        while outbox.ledger.wasted_rows < WASTED_ROWS_PER_ROUND && outbox.events.has_time() {
            let spans = outbox.ledger.spans.iter().enumerate();
            let unfinished = spans.filter(|(_, span)| span.may_advance() && span.checked_at != self.now);
            let Some((index, span)) = unfinished.min_by_key(|(_, span)| span.checked_at) else { break };
            let rows = span.sent + ROWS_PER_READ;
            if !self.read_again(outbox, index).await? {
                outbox.ledger.wasted_rows += rows;
            }
        }
        Ok(())
    }
}

/// Keeps in `known` the event that was created later.
fn keep_newer(known: &mut Option<Sentinel>, found: Option<Sentinel>) {
    *known = known.take().into_iter().chain(found).max_by_key(|sentinel| sentinel.created_at);
}
