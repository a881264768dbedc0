//! One round of a verification: reads the new events and the spans that are due, and then gives the verdicts.

use std::time::Duration;

use super::ledger::{Ledger, Span, State};
use super::progress::{Evidence, Progress, Reading};
use super::{Observation, Page, Position, Range, Record, SentEvents, Sentinel, Settings, Verification};

/// How many rows of an outbox a round may read again without finding a change, as behind a stopped consumer.
const WASTED_ROWS_PER_ROUND: u64 = 2000;
/// The cost of a read's statements, in rows.
const ROWS_PER_READ: u64 = 50;
const SENTINELS_MAX: usize = 6;

/// Call [`Self::check`] for every outbox, then [`Self::check_for_restore`] for every outbox, and then [`Self::finish`].
/// After an error, the round can continue with the other outboxes.
pub struct Round {
    state: Verification,
    settings: Settings,
    /// The start of the round, before `progress` was read.
    now: Duration,
    progress: Progress,
    /// The newest event that this round was the first to find applied.
    newly_applied: Option<Sentinel>,
    /// An applied event of the latest span that had no record at all, with the span's `sent_before`. The record of
    /// `newly_applied` may be an old one, and an event that was sent late is applied after newer events.
    certainly_new: Option<(Duration, Sentinel)>,
    /// The earliest times of the waiting spans in which the consumer has applied further events.
    working_on: Option<SentBetween>,
    /// The number of sentinels that this round has read.
    sentinels_read: usize,
    was_restored: bool,
    /// Whether an error or a lack of time may have hidden the consumer's work.
    is_partial: bool,
}

#[derive(Clone, Copy)]
struct SentBetween {
    after: Duration,
    before: Duration,
}

/// The spans into which the events of a range were divided.
#[derive(Default)]
struct Pieces {
    spans: Vec<Span>,
    newest_applied: Option<Sentinel>,
}

/// An outbox and its ledger during a round.
struct Outbox<'a, S> {
    name: &'a str,
    events: &'a S,
    ledger: &'a mut Ledger,
}

impl Round {
    /// Starts a round at the time `now`. `progress` must be read after that time, and before any event.
    pub const fn begin(state: Verification, settings: Settings, now: Duration, progress: Progress) -> Self {
        Self {
            state,
            settings,
            now,
            progress,
            newly_applied: None,
            certainly_new: None,
            working_on: None,
            sentinels_read: 0,
            was_restored: false,
            is_partial: false,
        }
    }

    /// Checks one outbox.
    pub async fn check<S: SentEvents>(&mut self, name: &str, events: &S) -> Result<(), S::Error> {
        let newest = events.newest().await?;
        let mut ledger = self.state.ledgers.remove(name).unwrap_or(Ledger::new(self.now));
        let outbox = &mut Outbox { name, events, ledger: &mut ledger };
        let checking = async {
            self.revisit_due_spans(outbox).await?;
            self.read_new_events(outbox, newest).await?;
            self.read_restored_spans(outbox).await?;
            self.poll_open_spans(outbox).await
        };
        let result = checking.await;
        self.is_partial |= result.is_err() || !events.has_time();
        self.state.ledgers.insert(name.to_owned(), ledger);
        result
    }

    /// Checks that the records of earlier rounds still exist. It comes last, so that a restore during the round cannot
    /// hide behind a newer record.
    pub async fn check_for_restore<S: SentEvents>(&mut self, name: &str, events: &S) -> Result<(), S::Error> {
        for sentinel in self.state.sentinels.iter().filter(|sentinel| sentinel.outbox == name) {
            let page = events.read(&sentinel.range).await?;
            let event = page.events.iter().find(|(position, _)| *position == sentinel.range.through);
            self.was_restored |= event.is_some_and(|(_, event)| !event.record.is_found());
            self.sentinels_read += 1;
        }
        Ok(())
    }

    /// Gives the verdicts. `ended_at` is the current time.
    pub fn finish(mut self, ended_at: Duration) -> Verification {
        let mut state = std::mem::take(&mut self.state);
        let newly_applied = self
            .newly_applied
            .as_ref()
            .map(|event| state.progress.record_applied(event.created_at, event.sent_after));
        let is_falling_behind = !self.is_partial
            && newly_applied.is_none()
            && self.working_on.is_none()
            && state.spans().any(|span| span.is_waiting() && span.absent > 0 && span.sent_before == self.now);
        let reading = Reading {
            progress: &self.progress,
            now: self.now,
            settings: &self.settings,
            newly_applied,
            is_falling_behind,
        };
        state.progress.record(&reading);
        for ledger in state.ledgers.values_mut() {
            for span in &mut ledger.spans {
                if span.sent_before == self.now {
                    span.sent_before = ended_at;
                }
                if self.was_restored && span.state != State::Skipped {
                    span.state = State::Unread;
                }
                // The consumer is still busy with events that the same round, or an earlier one, may have found.
                let is_as_old = |sent: SentBetween| {
                    sent.before.min(sent.after + self.settings.interval * 3 / 4) <= span.sent_before
                };
                if self.working_on.is_some_and(is_as_old) {
                    span.clear_evidence();
                }
                if let State::Waiting { evidence: earlier, since } = span.state {
                    let evidence = state.progress.evidence(&reading, span.sent_before, earlier);
                    // The evidence must be a round older than the lookup, which allows for a replica's lag, and for a
                    // consumer that acknowledges before it commits.
                    let is_due = span.awaits_verdict(self.now, self.settings.processing_time)
                        && span.checked_at == self.now;
                    span.state = if !is_due || evidence < Evidence::Probable {
                        State::Waiting {
                            evidence,
                            since: if earlier == Evidence::None { self.now } else { since },
                        }
                    } else if span.absent == 0 {
                        State::COMPLETE
                    } else {
                        State::Lost { is_certain: evidence == Evidence::Certain }
                    };
                }
            }
            ledger.compact(self.now, self.settings.spans_max);
        }
        if self.was_restored {
            state.matched.forget_old_matches(self.now);
            state.sentinels.clear();
        } else if let Some(sentinel) = self.newly_applied {
            // If a sentinel could not be read, the oldest must stay, because it may be the only one from before a restore.
            let replaced = usize::from(self.sentinels_read < state.sentinels.len());
            state
                .sentinels
                .extend(self.certainly_new.map(|(_, other)| other).filter(|other| *other != sentinel));
            state.sentinels.push(sentinel);
            // A clean-up job deletes the older sentinels first.
            while state.sentinels.len() > if self.settings.is_foreign { 1 } else { SENTINELS_MAX } {
                state.sentinels.remove(replaced);
            }
        }
        if !state.ledgers.is_empty() {
            state.since.get_or_insert(self.now);
        }
        state
    }

    /// Counts the complete spans that are due, and reads the waiting spans that have probably changed or await a verdict.
    async fn revisit_due_spans<S: SentEvents>(&mut self, outbox: &mut Outbox<'_, S>) -> Result<(), S::Error> {
        // A consumer works on the oldest waiting span, and then on those that follow.
        let mut is_oldest = true;
        let mut follows_change = false;
        let mut index = 0;
        while let Some(span) = outbox.ledger.spans.get(index).filter(|_| outbox.events.has_time()) {
            if span.is_waiting() && span.checked_at != self.now {
                let was_read_once = span.checked_at <= span.sent_before;
                let is_next = follows_change || is_oldest && span.sent <= WASTED_ROWS_PER_ROUND;
                if was_read_once || is_next || span.awaits_verdict(self.now, self.settings.processing_time) {
                    follows_change = self.read_again(outbox, index).await?;
                }
                is_oldest = false;
            } else if span.needs_count(self.now, self.settings.interval) {
                let count = outbox.events.count(&outbox.ledger.range(index)).await?;
                if count.sent > span.sent {
                    self.read_again(outbox, index).await?;
                } else {
                    outbox.ledger.spans[index].record_count(count, self.now);
                }
            }
            index += 1;
        }
        Ok(())
    }

    async fn read_new_events<S: SentEvents>(
        &mut self,
        outbox: &mut Outbox<'_, S>,
        newest: Option<Position>,
    ) -> Result<(), S::Error> {
        let ledger = &mut *outbox.ledger;
        while let Some(newest) = newest.as_ref().filter(|newest| ledger.cursor() != Some(newest)) {
            let range = Range { after: ledger.cursor().cloned(), through: newest.clone() };
            let mut whole = Span::empty(newest.clone(), State::WAITING, ledger.caught_up_at, self.now);
            let page = if ledger.is_starting { None } else { Some(outbox.events.read(&range).await?) };
            // If the range is empty, the newest event precedes the cursor: the table's ids or its clock have gone back,
            // or the later rows are gone. The cursor follows, or it would miss the next events.
            let Some(page) = page.filter(|page| !page.events.is_empty()) else {
                whole.skip();
                ledger.spans.push(whole);
                break;
            };
            let mut pieces = Pieces::default();
            self.divide(outbox.name, &range, &page, &whole, &mut pieces);
            ledger.spans.extend(pieces.spans);
            keep_newer(&mut self.newly_applied, pieces.newest_applied);
            if !page.is_last && !outbox.events.has_time() {
                return Ok(());
            }
        }
        ledger.is_starting = false;
        ledger.caught_up_at = self.now;
        Ok(())
    }

    /// Reads the spans that a restore has made unknown, a page at a time, because they can be very large.
    async fn read_restored_spans<S: SentEvents>(
        &mut self,
        outbox: &mut Outbox<'_, S>,
    ) -> Result<(), S::Error> {
        let ledger = &mut *outbox.ledger;
        while let Some(index) = ledger.spans.iter().position(|span| span.state == State::Unread) {
            let range = ledger.range(index);
            let page = outbox.events.read(&range).await?;
            let whole =
                Span::empty(range.through.clone(), State::WAITING, ledger.spans[index].sent_after, self.now);
            let mut pieces = Pieces::default();
            self.divide(outbox.name, &range, &page, &whole, &mut pieces);
            ledger.spans.splice(index..index + usize::from(page.is_last), pieces.spans);
            keep_newer(&mut self.newly_applied, pieces.newest_applied);
            if !outbox.events.has_time() {
                break;
            }
        }
        Ok(())
    }

    /// Reads the other waiting and lost spans in turn, within the allowance for reads that find no change.
    async fn poll_open_spans<S: SentEvents>(&mut self, outbox: &mut Outbox<'_, S>) -> Result<(), S::Error> {
        outbox.ledger.wasted_rows = outbox.ledger.wasted_rows.saturating_sub(WASTED_ROWS_PER_ROUND);
        while outbox.ledger.wasted_rows < WASTED_ROWS_PER_ROUND && outbox.events.has_time() {
            let spans = outbox.ledger.spans.iter().enumerate();
            let open = spans
                .filter(|(_, span)| (span.is_waiting() || span.is_lost()) && span.checked_at != self.now);
            let Some((index, span)) = open.min_by_key(|(_, span)| span.checked_at) else { break };
            let rows = span.sent + ROWS_PER_READ;
            if !self.read_again(outbox, index).await? {
                outbox.ledger.wasted_rows += rows;
            }
        }
        Ok(())
    }

    /// Reads a whole span, and replaces it with what it contains now. Returns whether fewer events lack a record.
    async fn read_again<S: SentEvents>(
        &mut self,
        outbox: &mut Outbox<'_, S>,
        index: usize,
    ) -> Result<bool, S::Error> {
        let before = outbox.ledger.spans[index].clone();
        let mut range = outbox.ledger.range(index);
        let mut pieces = Pieces::default();
        loop {
            let page = outbox.events.read(&range).await?;
            self.divide(outbox.name, &range, &page, &before, &mut pieces);
            if page.is_last {
                break;
            }
            range.after = pieces.spans.last().map(|span| span.end.clone());
        }
        let sent: u64 = pieces.spans.iter().map(|span| span.sent).sum();
        let without_record: u64 = pieces.spans.iter().map(Span::without_record).sum();
        let late_events = sent.saturating_sub(before.sent);
        let has_lost_records = without_record > before.without_record() + late_events;
        let has_same_key = self.state.since.is_some_and(|since| since <= before.sent_before);
        self.was_restored |= has_lost_records && has_same_key && !self.settings.is_foreign;
        if has_lost_records && (before.is_lost() || !before.is_open() && self.settings.is_foreign) {
            // A clean-up job or a new key hides which events were applied.
            outbox.ledger.spans[index] = Span { sent, checked_at: self.now, ..before };
            return Ok(false);
        }
        if late_events > 0 || !before.is_open() {
            // The evidence so far does not apply to an event that was sent after it.
            for span in pieces.spans.iter_mut().filter(|span| span.without_record() > 0) {
                span.state = State::WAITING;
                span.sent_after = if before.is_open() { before.sent_after } else { before.checked_at };
                span.sent_before = self.now;
            }
        }
        let has_advanced = without_record < before.without_record() + late_events;
        if before.without_record() == before.sent && !self.settings.is_foreign {
            let found = pieces.newest_applied.clone().map(|sentinel| (before.sent_before, sentinel));
            self.certainly_new = self.certainly_new.take().into_iter().chain(found).max_by_key(|it| it.0);
        }
        if has_advanced {
            keep_newer(&mut self.newly_applied, pieces.newest_applied);
        }
        if has_advanced && before.is_waiting() {
            let sent =
                self.working_on.get_or_insert(SentBetween { after: Duration::MAX, before: Duration::MAX });
            sent.after = sent.after.min(before.sent_after);
            sent.before = sent.before.min(before.sent_before);
        }
        outbox.ledger.spans.splice(index..=index, pieces.spans);
        Ok(has_advanced)
    }

    /// Divides a page of the span `whole` into up to three spans. The one from the first to the last event without a
    /// record has the state of `whole`, and those before and after it are complete.
    fn divide(
        &mut self,
        outbox: &str,
        range: &Range,
        page: &Page<Observation>,
        whole: &Span,
        pieces: &mut Pieces,
    ) {
        let events = &page.events;
        let is_foreign = self.settings.is_foreign;
        if events.iter().any(|(_, event)| event.has_priority) {
            self.state.progress.record_priority();
        }
        for (_, event) in events.iter().filter(|_| is_foreign) {
            self.state.matched.learn(event, whole.creation_of(event));
        }
        let judge = |event| self.state.matched.judge(event, whole.creation_of(event), is_foreign);
        let records: Vec<Record> = events.iter().map(|(_, event)| judge(event)).collect();

        let applied = (0..events.len())
            .filter(|&it| matches!(records[it], Record::Applied | Record::AppliedUnderOtherKey));
        let newest = applied.map(|index| (whole.creation_of(&events[index].1), index)).max();
        let sentinel = newest.map(|(created_at, index)| {
            let after =
                events[..index].last().map(|(position, _)| position).or(range.after.as_ref()).cloned();
            Sentinel {
                outbox: outbox.to_owned(),
                range: Range { after, through: events[index].0.clone() },
                created_at,
                sent_after: whole.sent_after,
            }
        });
        keep_newer(&mut pieces.newest_applied, sentinel);

        let lacks_record = |record: &Record| !record.is_found();
        let start = records.iter().position(lacks_record).unwrap_or(0);
        let end = records.iter().rposition(lacks_record).map_or(0, |last| last + 1);
        let complete = |end: &Position| Span {
            sent_before: whole.sent_before,
            ..Span::empty(end.clone(), State::COMPLETE, whole.sent_after, self.now)
        };
        for part in [0..start, start..end, end..events.len()].into_iter().filter(|part| !part.is_empty()) {
            let count =
                |wanted| records[part.clone()].iter().filter(|record| **record == wanted).count() as u64;
            let mut span = complete(&events[part.end - 1].0);
            span.sent = part.len() as u64;
            span.absent = count(Record::Absent);
            span.unmatched = count(Record::Unmatchable);
            if span.absent > 0 || span.unmatched > 0 && whole.is_waiting() {
                span.state = whole.state;
            }
            pieces.spans.push(span);
        }
        // The range's last event may have been deleted or replayed.
        if page.is_last && pieces.spans.last().is_none_or(|span| span.end != range.through) {
            pieces.spans.push(complete(&range.through));
        }
    }
}

fn keep_newer(known: &mut Option<Sentinel>, found: Option<Sentinel>) {
    *known = known.take().into_iter().chain(found).max_by_key(|sentinel| sentinel.created_at);
}
