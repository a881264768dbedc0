//! Collects publish results, writes them in batches, and retries failed writes.
//!
//! Results wait briefly (*linger*), so that one commit records many. Only one batch is written at a time. A
//! batch that fails is queued in `failed_batches` and retried before any new one. If the database rejects some
//! row, the batch is halved until that row is alone. A batch that times out is halved too.
//!
//! Two timers hold back a batch that is not full. `due` waits a few milliseconds for the other publishes in
//! flight, and is also the end of a backoff. `linger_until` keeps a minimum interval between writes, if no other
//! work depends on the results.
//!
//! In ordered mode, the claimed events of an aggregate form a *chain*. `chains.rs` says when one waits until the result
//! of the one before it is written. If that result is lost, the chain is *cut*: its other rows are released.

use std::collections::VecDeque;
use std::time::Duration;

use crate::event::EventId;
use crate::ports::{Followers, StoreError};
use crate::relay::failures::backoff::Backoff;
use crate::relay::failures::stagger::Stagger;
use crate::relay::log_limiter::LogLimiter;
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
struct SentRejections {
    since: Monotonic,
    /// The first event that failed.
    first: EventId,
    /// Whether another event has failed too.
    has_several_events: bool,
}

/// The results that are not written yet.
#[derive(Debug)]
pub(crate) struct Settler {
    /// The results that wait for the next batch.
    pub(crate) results: Vec<Settlement>,
    /// The number of all results since the start. A recall uses it to wait until earlier ones are written.
    pub(crate) queued_results: u64,
    pub(crate) due: Option<Monotonic>,
    /// Until then, results on which no delivery depends wait for a fuller batch.
    pub(crate) linger_until: Monotonic,
    pub(crate) backoff: Backoff,
    /// These are retried before any new batch.
    pub(crate) failed_batches: VecDeque<SettleBatch>,
    /// The number of rows in the batch that is being written.
    pub(crate) rows_in_write: usize,
    write_began: Monotonic,
    /// When a row was last marked SENT.
    pub(crate) sent_at: Option<Monotonic>,
    /// Failures to mark a row SENT since `sent_at`.
    sent_rejections: Option<SentRejections>,
    /// Staggers the retries of rows whose status update the database rejects.
    rejected_rows: Stagger,
    /// Limits the log lines about those rows.
    log_limiter: LogLimiter,
}

impl Settler {
    pub(crate) fn new(now: Monotonic) -> Self {
        Self {
            results: Vec::new(),
            queued_results: 0,
            due: None,
            linger_until: now,
            backoff: Backoff::default(),
            failed_batches: VecDeque::new(),
            rows_in_write: 0,
            write_began: now,
            sent_at: None,
            sent_rejections: None,
            rejected_rows: Stagger::slow(),
            log_limiter: LogLimiter::default(),
        }
    }

    pub(crate) fn unwritten_results(&self) -> usize {
        let failed: usize = self.failed_batches.iter().map(|batch| batch.settlements.len()).sum();
        self.results.len() + self.rows_in_write + failed
    }

    /// Returns how many results have been written or given up. They are written in their order.
    pub(crate) fn written_results(&self) -> u64 {
        self.queued_results.saturating_sub(self.unwritten_results() as u64)
    }

    fn has_results(&self) -> bool {
        !self.results.is_empty() || !self.failed_batches.is_empty()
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

impl<D: RandomSource> Relay<D> {
    /// Queues a result for the next batch. In ordered mode, also releases the rows that it blocks.
    pub(crate) fn push_settlement(&mut self, now: Monotonic, mut settlement: Settlement) {
        // Only a plain SENT may linger. Any other settlement makes an event due, which is its own row, the next one of its
        // chain or the follow-up of an HTTP call, or it ends the doubt about a call that must not be repeated.
        let may_linger = matches!(settlement.to(), Transition::Sent(_))
            && !self.chains.has_follower(&settlement)
            && !(self.chains.is_head(&settlement) && self.may_have_postponed_followers(now, &settlement))
            && settlement.is_repeatable();
        let latest =
            if may_linger { settlement.lease_ends().minus(self.settings.publish.margin) } else { now };
        self.settler.linger_until = self.settler.linger_until.min(latest);
        let mut behind = self.chains.release_if_blocked(&settlement);
        for released in std::iter::once(&mut settlement).chain(&mut behind) {
            self.return_if_in_sequence(now, released);
        }
        self.settler.queued_results += 1 + behind.len() as u64;
        self.settler.results.push(settlement);
        self.settler.results.extend(behind);
        self.settler.due.get_or_insert(now.plus(self.settings.settle_linger.min(GATHER_MAX)));
    }

    /// Returns until when a batch that is not full waits, or time zero if it must not wait. Each write costs the
    /// database a commit, but waiting must delay neither a claim, nor the next event of an aggregate, nor a
    /// successor of this relay.
    pub(crate) fn lingers_until(&self) -> Monotonic {
        let has_room = self.has_room_for_batch(self.held());
        let would_delay_claim = if self.sizing.has_grown(&self.settings) {
            // Several batches are held, so the write can wait until it makes room for one.
            !has_room && self.has_room_for_batch(self.held() - self.settler.results.len())
        } else {
            self.claimer.has_backlog || !has_room
        };
        // The next event of an aggregate may still be in the table.
        let would_delay_rows =
            would_delay_claim || self.chains.has_heads() && self.claimer.followers != Followers::Absent;
        // A suspected poison message is published only once all other rows are settled.
        let would_delay_work = would_delay_rows && !self.has_queued_calls()
            || self.suspect.waiting.is_some()
            || self.suspect.settled_with.is_some()
            || self.settler.backoff.is_failing();
        let is_leaving = self.phase != RelayPhase::Running || self.handover.standby().is_some();
        if would_delay_work || is_leaving || !self.settler.failed_batches.is_empty() {
            Monotonic::default()
        } else {
            self.settler.linger_until
        }
    }

    /// Returns whether all results are of calls to one HTTP destination, and its queue has more rows than there are
    /// results. The destination then has work while the results linger.
    fn has_queued_calls(&self) -> bool {
        let mut names = self.settler.results.iter().map(|settlement| Some(&settlement.ending()?.destination));
        names.next().flatten().is_some_and(|name| {
            self.destinations.get(name).is_some_and(|it| it.waiting.len() > self.settler.results.len())
                && names.all(|other| other == Some(name))
        })
    }

    /// Emits the command to write the next batch, if one is ready and no write is in progress.
    pub(crate) fn settle(&mut self, now: Monotonic) {
        if self.settler.rows_in_write > 0 && !Safeguard::OneSettle.is_disabled_by_test() {
            return;
        }
        let due = self.settler.due.is_some_and(|due| now >= due);
        let batch = if self.settler.failed_batches.is_empty() {
            self.fresh_batch(now, due)
        } else if due {
            self.settler.failed_batches.pop_front()
        } else {
            None
        };
        let Some(batch) = batch else { return };
        self.settler.rows_in_write = batch.settlements.len();
        self.settler.write_began = now;
        // A leader must know which rows were not sent before it reads from the start again (`rewind.rs`).
        self.rewind.awaits_settle = batch.settlements.iter().any(precedes_rewind);
        self.settler.due = self.settler.has_results().then_some(now);
        self.settler.linger_until = self.settler.due.unwrap_or(now.plus(self.settings.settle_linger));
        self.commands.push_back(Command::Settle(batch));
    }

    /// Takes a batch of new results if it is full, or if there is no more reason to wait.
    fn fresh_batch(&mut self, now: Monotonic, due: bool) -> Option<SettleBatch> {
        let batch_rows = self.sizes().batch_rows as usize;
        let full = self.settler.results.len() >= batch_rows;
        // Rows in chains are waiting for this settle, so do not wait for them.
        let expects_no_results = self.rows_without_result() == self.chains.rows();
        if self.settler.results.is_empty()
            || !(full || (expects_no_results || due) && now >= self.lingers_until())
        {
            return None;
        }
        let size = self.settler.results.len().min(batch_rows);
        let settlements = self.settler.results.drain(..size).collect();
        Some(SettleBatch { settlements, repeat: false })
    }

    /// Handles a written batch: counts the results, and lets the next event of each aggregate start.
    pub(crate) fn handle_settled(&mut self, now: Monotonic, batch: &SettleBatch, answers: &[Settled]) {
        assert_eq!(batch.settlements.len(), answers.len(), "the store must answer every settlement");
        self.settler.rows_in_write = 0;
        self.settler.backoff.record_success();

        for (settlement, answer) in batch.settlements.iter().zip(answers) {
            match answer {
                Settled::Applied | Settled::AlreadyApplied => match settlement.to() {
                    Transition::Sent(_) => {
                        self.totals.sent += 1;
                        self.settler.sent_at = Some(now);
                        self.settler.sent_rejections = None;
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
        self.settler.rows_in_write = 0;
        batch.repeat |=
            matches!(error, StoreError::CommitUnknown(_)) && !Safeguard::RepeatIsKnown.is_disabled_by_test();
        let next_try = now.plus(self.settler.backoff.record_failure(&error, &mut self.draw));

        if self.phase == RelayPhase::Abandoning {
            // Leave these rows to the sweep. Results that were not written yet still get one attempt.
            self.settler.failed_batches.clear();
            self.chains.clear();
        } else if matches!(error, StoreError::Data(_) | StoreError::Mismatch(_)) {
            self.bisect(now, batch, &error);
            self.settler.due = self.settler.has_results().then_some(now);
            if self.settler.due.is_none() {
                // Nothing is left to settle, so reset the backoff, or claims would stay blocked.
                self.settler.backoff.record_success();
            }
            return;
        } else if !Safeguard::SettleAgain.is_disabled_by_test() {
            // Each failed row can need its own statement, so a distant database may never finish the whole batch in time.
            let rows = batch.settlements.len();
            if rows > 1 && now.since(self.settler.write_began) >= ClaimLimit::SLOW_FAILURE {
                let settlements = batch.settlements.split_off(rows / 2);
                self.settler.failed_batches.push_front(SettleBatch { settlements, repeat: batch.repeat });
            }
            self.settler.failed_batches.push_front(batch);
        }

        self.settler.due = self.settler.has_results().then_some(next_try);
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
                self.settler.failed_batches.push_front(SettleBatch { settlements, repeat });
            }
        }
    }

    /// Handles a row whose new status the database always rejects, as when an ENUM lacks the value. The row
    /// returns to NEW and is published again, so its attempts count. If NEW fails too, its lease expires.
    fn handle_rejected_row(&mut self, now: Monotonic, rejected: Settlement, error: &StoreError) {
        let status = rejected.to().status();
        let tries = rejected.tries();
        if self.settler.log_limiter.should_log(now, None, rejected.id().as_str()) {
            self.report(Report::Unsettled(rejected.id().clone(), status, error.clone()));
        }

        let (attempts_max, age_min) = self.routes.most_lenient_limits(&self.settings.retry);
        let exhausted = tries.attempt >= attempts_max && tries.age >= age_min;
        let retry_interval = UNSETTLEABLE_DELAY.min(self.settings.retry.cap);
        // If the table rejects every event, the table is the cause, and no event is dead-lettered.
        let rejects_all = matches!(rejected.to(), Transition::Sent(_))
            && self.settler.rejects_all(now, rejected.id(), retry_interval);
        // The row is at fault only if another row was marked SENT within its lifetime.
        let accepts_others = self.settler.sent_at >= Some(now.minus(tries.age)) && !rejects_all;

        let why = format!("the database rejected the status {status}: {error}");
        let to = match rejected.to() {
            Transition::Retry { .. } | Transition::Release { .. } => return self.cut_chain(now, &rejected),
            Transition::Sent(_) if exhausted && accepts_others => {
                Transition::Dead { reason: exhausted_reason(tries.attempt, &why) }
            }
            Transition::Sent(_) | Transition::Dead { .. } => {
                let delay = self.settler.rejected_rows.next(now, retry_interval);
                match rejected.trial() {
                    Trial::Tried => Transition::Retry { delay, why },
                    Trial::Untried => Transition::Release { delay, why },
                }
            }
        };
        self.push_settlement(now, rejected.with_transition(to));
    }
}
