//! Collects publish results, writes them in batches, and retries failed writes.
//!
//! Results wait briefly (*linger*), so that one commit records many. Only one batch is written at a time. A
//! batch that fails is queued in `unsettled` and retried before any new one. If the database rejects some
//! row, the batch is halved until that row is alone. A batch that times out is halved too.
//!
//! Two timers hold back a batch that is not full. `settle_due` waits a few milliseconds for the other publishes in
//! flight, and is also the end of a backoff. `linger_until` keeps a minimum interval between writes, if no other
//! work depends on the results.
//!
//! In ordered mode, the claimed events of an aggregate form a *chain* (`chains.rs`). Each waits until the result of
//! the one before it is written. If that result is lost, the chain is *cut*: its other rows are released.

use std::time::Duration;

use crate::event::EventId;
use crate::ports::StoreError;
use crate::relay::order::rewind::precedes_rewind;
use crate::relay::{Command, Relay, RelayPhase, Report};
use crate::retry::exhausted_reason;
use crate::safeguard::Safeguard;
use crate::settle::{SettleBatch, Settled, Settlement, Transition, Trial};
use crate::time::{Monotonic, RandomSource};

use super::sizing::ClaimLimit;

/// How long a result waits for those of the other in-flight publishes, unless `settle_linger` is shorter.
const GATHER_MAX: Duration = Duration::from_millis(5);

/// Delay of a row whose status update the database rejects. The retry policy's cap applies if it is shorter.
const UNSETTLEABLE_DELAY: Duration = Duration::from_mins(1);

/// A run of failures to mark events SENT, with no success in between.
#[derive(Debug)]
pub(crate) struct SentRejections {
    since: Monotonic,
    /// The first event that failed.
    first: EventId,
    /// Whether another event has failed too.
    has_several_events: bool,
}

impl<D: RandomSource> Relay<D> {
    /// Queues a result for the next batch. In ordered mode, also releases the rows that it blocks.
    pub(crate) fn push_settlement(&mut self, now: Monotonic, mut settlement: Settlement) {
        // Only a plain SENT may linger. Any other settlement makes an event due, which is its own row, the next one of its
        // chain or the follow-up of an HTTP call, or it ends the doubt about a call that must not be repeated.
        let may_linger = matches!(settlement.to(), Transition::Sent(_))
            && !self.chains.has_follower(&settlement)
            && settlement.ending().is_none_or(|ending| ending.harmless && ending.answer.follow_up.is_none());
        let latest =
            if may_linger { settlement.lease_ends().minus(self.settings.publish.margin) } else { now };
        self.linger_until = self.linger_until.min(latest);
        let mut behind = self.chains.release_if_blocked(&settlement);
        for released in std::iter::once(&mut settlement).chain(&mut behind) {
            self.return_if_in_sequence(now, released);
        }
        self.queued_settlements += 1 + behind.len() as u64;
        self.settlements.push(settlement);
        self.settlements.extend(behind);
        self.settle_due.get_or_insert(now.plus(self.settings.settle_linger.min(GATHER_MAX)));
    }

    /// Returns until when a batch that is not full waits, or time zero if it must not wait. Each write costs the
    /// database a commit, but waiting must delay neither a claim, nor the next event of an aggregate, nor a
    /// successor of this relay.
    pub(crate) fn lingers_until(&self) -> Monotonic {
        let has_room = self.has_room_for_batch(self.held());
        let would_delay_claim = if self.sizing.has_grown(&self.settings) {
            // Several batches are held, so the write can wait until it makes room for one.
            !has_room && self.has_room_for_batch(self.held() - self.settlements.len())
        } else {
            self.backlog || !has_room
        };
        // The next event of an aggregate may still be in the table.
        let would_delay_rows = would_delay_claim || self.chains.has_heads();
        // `alone` is a suspected poison message, which is published only once all other rows are settled.
        let would_delay_work = would_delay_rows && !self.has_queued_calls()
            || self.alone.is_some()
            || self.suspect_settled_with.is_some()
            || self.settle_backoff.is_failing();
        let is_leaving = self.phase != RelayPhase::Running || self.handover.standby().is_some();
        if would_delay_work || is_leaving || !self.unsettled.is_empty() {
            Monotonic::default()
        } else {
            self.linger_until
        }
    }

    /// Returns whether all results are of calls to one HTTP destination, and its queue has more rows than there are
    /// results. The destination then has work while the results linger.
    fn has_queued_calls(&self) -> bool {
        let mut names = self.settlements.iter().map(|settlement| Some(&settlement.ending()?.destination));
        names.next().flatten().is_some_and(|name| {
            self.destinations.get(name).is_some_and(|it| it.waiting.len() > self.settlements.len())
                && names.all(|other| other == Some(name))
        })
    }

    /// Returns how many settlements have been written or given up. They are written in their order.
    pub(crate) fn written_settlements(&self) -> u64 {
        let unwritten = self.settlements.len() + self.settling + self.unsettled_rows();
        self.queued_settlements.saturating_sub(unwritten as u64)
    }

    /// Emits the command to write the next batch, if one is ready and no write is in progress.
    pub(crate) fn settle(&mut self, now: Monotonic) {
        if self.settling > 0 && !Safeguard::OneSettle.is_disabled_by_test() {
            return;
        }
        let due = self.settle_due.is_some_and(|due| now >= due);
        let batch = if self.unsettled.is_empty() {
            self.fresh_batch(now, due)
        } else if due {
            self.unsettled.pop_front()
        } else {
            None
        };
        let Some(batch) = batch else { return };
        self.settling = batch.settlements.len();
        self.settle_began = now;
        // A leader must know which rows were not sent before it reads from the start again (`rewind.rs`).
        self.rewind.awaits_settle = batch.settlements.iter().any(precedes_rewind);
        self.settle_due = self.something_to_settle().then_some(now);
        self.linger_until = self.settle_due.unwrap_or(now.plus(self.settings.settle_linger));
        self.commands.push_back(Command::Settle(batch));
    }

    /// Takes a batch of new results if it is full, or if there is no more reason to wait.
    fn fresh_batch(&mut self, now: Monotonic, due: bool) -> Option<SettleBatch> {
        let batch_rows = self.sizes().batch_rows as usize;
        let full = self.settlements.len() >= batch_rows;
        // Rows in chains are waiting for this settle, so do not wait for them.
        let expects_no_results = self.rows_without_result() == self.chains.rows();
        if self.settlements.is_empty()
            || !(full || (expects_no_results || due) && now >= self.lingers_until())
        {
            return None;
        }
        let size = self.settlements.len().min(batch_rows);
        let settlements = self.settlements.drain(..size).collect();
        Some(SettleBatch { settlements, repeat: false })
    }

    fn something_to_settle(&self) -> bool {
        !self.settlements.is_empty() || !self.unsettled.is_empty()
    }

    /// Handles a written batch: counts the results, and lets the next event of each aggregate start.
    pub(crate) fn handle_settled(&mut self, now: Monotonic, batch: &SettleBatch, answers: &[Settled]) {
        assert_eq!(batch.settlements.len(), answers.len(), "the store must answer every settlement");
        self.settling = 0;
        self.settle_backoff.record_success();

        for (settlement, answer) in batch.settlements.iter().zip(answers) {
            match answer {
                Settled::Applied | Settled::AlreadyApplied => match settlement.to() {
                    Transition::Sent(_) => {
                        self.totals.sent += 1;
                        self.sent_at = Some(now);
                        self.sent_rejections = None;
                        self.start_next_in_chain(now, settlement);
                    }
                    Transition::Retry { .. } => self.totals.retried += 1,
                    Transition::Release { .. } => self.totals.released += 1,
                    Transition::Dead { reason } => {
                        self.totals.dead += 1;
                        self.report(Report::Dead(settlement.id().clone(), reason.clone()));
                        self.start_next_in_chain(now, settlement);
                    }
                },
                Settled::Fenced => {
                    self.totals.fenced += 1;
                    self.report(Report::Fenced(settlement.id().clone()));
                    if Safeguard::ChainStopsAtLoss.is_disabled_by_test() {
                        self.start_next_in_chain(now, settlement);
                    } else {
                        self.cut_chain(now, settlement);
                    }
                }
            }

            if Safeguard::ChainGoesBack.is_disabled_by_test() {
                self.start_next_in_chain(now, settlement);
            }
        }
    }

    /// Handles a failed write: bisects the batch if a row may be the cause, and otherwise retries after a
    /// backoff.
    pub(crate) fn settle_failed(&mut self, now: Monotonic, mut batch: SettleBatch, error: StoreError) {
        self.settling = 0;
        batch.repeat |=
            matches!(error, StoreError::CommitUnknown(_)) && !Safeguard::RepeatIsKnown.is_disabled_by_test();
        let next_try = now.plus(self.settle_backoff.record_failure(&error, &mut self.draw));

        if self.phase == RelayPhase::Abandoning {
            // Leave these rows to the sweep. Results that were not written yet still get one attempt.
            self.unsettled.clear();
            self.chains.clear();
        } else if matches!(error, StoreError::Data(_) | StoreError::Mismatch(_)) {
            self.bisect(now, batch, &error);
            self.settle_due = self.something_to_settle().then_some(now);
            if self.settle_due.is_none() {
                // Nothing is left to settle, so reset the backoff, or claims would stay blocked.
                self.settle_backoff.record_success();
            }
            return;
        } else if !Safeguard::SettleAgain.is_disabled_by_test() {
            // Each failed row can need its own statement, so a distant database may never finish the whole batch in time.
            let rows = batch.settlements.len();
            if rows > 1 && now.since(self.settle_began) >= ClaimLimit::SLOW_FAILURE {
                let settlements = batch.settlements.split_off(rows / 2);
                self.unsettled.push_front(SettleBatch { settlements, repeat: batch.repeat });
            }
            self.unsettled.push_front(batch);
        }

        self.settle_due = self.something_to_settle().then_some(next_try);
        self.report(Report::Store("settle", error));
    }

    /// Bisects a batch in which the database rejects some row, so that the other rows can be settled. A
    /// single rejected row is retried without its error text.
    fn bisect(&mut self, now: Monotonic, batch: SettleBatch, error: &StoreError) {
        let SettleBatch { mut settlements, repeat } = batch;
        let second_half = settlements.split_off(settlements.len().div_ceil(2));
        if second_half.is_empty()
            && let Some(mut rejected) = settlements.pop()
        {
            if rejected.replace_reason() {
                settlements.push(rejected);
            } else {
                self.handle_rejected_row(now, rejected, error);
            }
        }
        for settlements in [second_half, settlements] {
            if !settlements.is_empty() {
                self.unsettled.push_front(SettleBatch { settlements, repeat });
            }
        }
    }

    /// Handles a row whose new status the database always rejects, as when an ENUM lacks the value. The row
    /// returns to NEW and is published again, so its attempts count. If NEW fails too, its lease expires.
    fn handle_rejected_row(&mut self, now: Monotonic, rejected: Settlement, error: &StoreError) {
        let status = rejected.to().status();
        let tries = rejected.tries();
        if self.unsettled_log_limiter.should_log(now, None, rejected.id().as_str()) {
            self.report(Report::Unsettled(rejected.id().clone(), status, error.clone()));
        }

        let (attempts_max, age_min) = self.routes.most_lenient_limits(&self.settings.retry);
        let exhausted = tries.attempt >= attempts_max && tries.age >= age_min;
        let retry_interval = UNSETTLEABLE_DELAY.min(self.settings.retry.cap);
        // If the table rejects every event, the table is the cause, and no event is dead-lettered.
        let rejects_all = matches!(rejected.to(), Transition::Sent(_))
            && self.rejects_all(now, rejected.id(), retry_interval);
        // The row is at fault only if another row was marked SENT within its lifetime.
        let accepts_others = self.sent_at >= Some(now.minus(tries.age)) && !rejects_all;

        let why = format!("the database rejected the status {status}: {error}");
        let to = match rejected.to() {
            Transition::Retry { .. } | Transition::Release { .. } => return self.cut_chain(now, &rejected),
            Transition::Sent(_) if exhausted && accepts_others => {
                Transition::Dead { reason: exhausted_reason(tries.attempt, &why) }
            }
            Transition::Sent(_) | Transition::Dead { .. } => {
                let delay = self.unsettleable.next(now, retry_interval);
                match rejected.trial() {
                    Trial::Tried => Transition::Retry { delay, why },
                    Trial::Untried => Transition::Release { delay, why },
                }
            }
        };
        self.push_settlement(now, rejected.with_transition(to));
    }

    /// Records a rejection. Returns true if several events, and no success, were seen for a whole `retry_interval`.
    fn rejects_all(&mut self, now: Monotonic, id: &EventId, retry_interval: Duration) -> bool {
        let series = self.sent_rejections.get_or_insert_with(|| SentRejections {
            since: now,
            first: id.clone(),
            has_several_events: false,
        });
        series.has_several_events |= series.first != *id;
        series.has_several_events && now.since(series.since) >= retry_interval
    }
}
