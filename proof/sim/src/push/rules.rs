//! Checks the rules for pushes in the table of `core/src/relay/http.rs`, as P5 to P10.
//!
//! The engine's queue is not visible from outside, because a release appears only with the next settle. So if a push
//! passes a row that should have gone first, that row is only marked. The rule is broken if the row is pushed later
//! under the same claim, which proves that it was queued.
//!
//! Circuits are not visible either, and their probes ignore the usual order. So the order is checked only for *steady*
//! types, whose failures in this process cannot have opened a circuit.

use std::time::Duration;

use consign_core::failure::FailureReason;
use consign_core::lease::PublishId;
use consign_core::ports::PublishMode;
use consign_core::settle::Transition;
use consign_core::time::Monotonic;

use crate::log::RunLog;
use crate::options::Faults;
use crate::require;

use super::observer::{HeldRow, Observer, Progress};
use super::response::Response;
use super::scenario::{TIMEOUT, TYPES_MAX};
use super::situations::Met;
use super::slots::KeptPush;

/// This many failures in a row open the circuit of a type.
const FAILURES_TO_OPEN: u32 = 5;
/// The shortest pause of an open circuit.
const PAUSE_MIN: Duration = Duration::from_millis(500);
/// A relay that is not paused claims at least this often.
const CLAIM_INTERVAL_MAX: Duration = Duration::from_secs(2);
/// With the user's `attempts_max`, a success this long before an event's first failure makes it an attempt.
const RECENT_SUCCESS: Duration = Duration::from_secs(5);

/// What one process has seen of an event type.
#[derive(Debug, Default)]
pub(super) struct TypeHistory {
    pub was_claimed: bool,
    pub was_pushed: bool,
    may_have_opened: bool,
    /// The failures since the type's last success that may count towards its circuit.
    failures: u32,
    /// Those of them that certainly count, and that no success of any type has followed.
    certain_failures: u32,
    /// The end of the `Retry-After` of a 429 or a 503.
    paused_until: Monotonic,
    /// When the latest successful push started.
    success_started: Option<Monotonic>,
    /// When the last success arrived, and the shortest duration of any.
    pace: Option<(Monotonic, Duration)>,
}

/// What the rules demand of a held row.
#[derive(Debug, Default)]
pub(super) struct Expectations {
    /// The invariant and the message of the violation if the row is pushed under this claim.
    passed_over: Option<(&'static str, String)>,
    /// The row is not pushed before this time, unless the endpoint answers meanwhile.
    delayed_until: Monotonic,
    must_be_postponed: bool,
    attempt: Attempt,
}

/// Whether a failure counts as an attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Attempt {
    #[default]
    Forbidden,
    Allowed,
    Required,
}

impl Observer<'_> {
    /// Checks P5 and P6 when the row at `position` leaves the queue, and marks the rows that it should not pass.
    pub(super) fn check_turn(&mut self, log: &mut RunLog, position: usize) {
        let chosen = &self.held[position];
        let row = Some(chosen.row);
        if let Some((invariant, what)) = &chosen.expected.passed_over {
            log.violate(invariant, row, what.clone());
        }
        require!(
            log,
            "P9",
            row,
            !chosen.expected.must_be_postponed,
            "a slow type's surplus was not postponed"
        );

        let mut running = [0; TYPES_MAX];
        self.running().for_each(|held| running[held.event_type] += 1);
        self.kept.at(log.now).for_each(|push| running[push.event_type] += 1);
        let has_several_types = self.types.iter().filter(|history| history.was_pushed).count() > 1;
        if has_several_types && running.iter().sum::<usize>() + 1 == self.scenario.concurrency {
            require!(
                log,
                "P5",
                row,
                running[chosen.event_type] == 0,
                "a type with a running push took the last slot"
            );
            log.met.meet_if(self.scenario.concurrency > 1, Met::LastSlot);
        }

        for other in (0..self.held.len()).filter(|other| *other != position) {
            if self.held[other].progress == Progress::Waiting
                && let Some((invariant, what)) = self.broken_rule(log, position, other, &running)
            {
                let what = format!("event {} was pushed first, although {what}", self.held[position].row);
                self.held[other].expected.passed_over.get_or_insert((invariant, what));
            }
        }
    }

    /// Returns the rule by which the row at `waiting_at` comes before the one at `chosen_at`, if any.
    fn broken_rule(
        &self,
        log: &mut RunLog,
        chosen_at: usize,
        waiting_at: usize,
        running: &[usize; TYPES_MAX],
    ) -> Option<(&'static str, &'static str)> {
        let chosen = &self.held[chosen_at];
        let waiting = &self.held[waiting_at];
        if !self.is_steady(waiting.event_type) {
            return None;
        }
        let was_claimed_first = waiting_at < chosen_at;
        let are_untried = !self.is_retry(chosen) && !self.is_retry(waiting);

        if waiting.shares_aggregate {
            let precedes =
                waiting.event.aggregate.id == chosen.event.aggregate.id && waiting.row < chosen.row;
            let may_await_kept_slot = self.kept.at(log.now).any(|push| push.event_type == waiting.event_type);
            let is_passed =
                precedes && are_untried && self.is_steady(chosen.event_type) && !may_await_kept_slot;
            // The engine does not keep the rule here: a queue of one type stays in the order of its claims.
            let is_known_gap = !was_claimed_first && waiting.event_type == chosen.event_type;
            log.met.meet_if(is_passed && is_known_gap, Met::PassedReturnedEvent);
            return (is_passed && !is_known_gap)
                .then_some(("P6", "it follows this untried event in their aggregate"));
        }
        if waiting.event_type != chosen.event_type {
            let [own, other] = [waiting, chosen].map(|held| running[held.event_type]);
            log.met.meet_if(was_claimed_first && own > other, Met::FewestFirst);
            return (own < other && !self.is_retry(waiting))
                .then_some(("P5", "its type had more running pushes"));
        }

        // An event joins the backlog of an outage if its aggregate has rows there, and a backlog goes first.
        let has_no_backlog = (0..TYPES_MAX).all(|event_type| self.is_steady(event_type));
        let kept_retries = self.kept.at(log.now).filter(|push| push.is_retry).map(|push| push.event_type);
        let running_retries = self.running().filter(|held| self.is_retry(held)).map(|held| held.event_type);
        let mut retries = running_retries.chain(kept_retries);
        match (self.is_retry(chosen), self.is_retry(waiting)) {
            (false, false) => (was_claimed_first && (has_no_backlog || !chosen.shares_aggregate))
                .then_some(("P6", "it was claimed later")),
            (false, true) => {
                // A retry never takes the only slot from an untried event.
                let has_turn = self.scenario.concurrency > 1 && retries.next().is_none() && has_no_backlog;
                has_turn.then_some(("P6", "this retry was due, and no other retry was running"))
            }
            (true, false) => {
                log.met.meet(Met::RetryFirst);
                retries
                    .any(|event_type| event_type == chosen.event_type)
                    .then_some(("P6", "it is a retry, and another retry of its type was running"))
            }
            (true, true) => None,
        }
    }

    /// Checks P10 when the row at `position` is pushed: the handlers stay within their limit.
    pub(super) fn check_slot(&self, log: &mut RunLog, position: usize, mode: PublishMode) {
        let held = &self.held[position];
        let kept = || self.kept.at(log.now);
        let running = self.running().count();
        let handlers = running + kept().count();
        // A row whose lease has expired twice is the only one that its relay holds, and may always take the extra slot.
        let is_alone = mode == PublishMode::Quarantine;
        let may_take_extra =
            running == 0 && (is_alone || kept().all(|push| push.event_type != held.event_type));
        let runs_twice = !is_alone && kept().any(|push| push.row == held.row);

        let row = Some(held.row);
        let is_full = handlers >= self.scenario.concurrency;
        require!(log, "P10", row, !is_full || may_take_extra, "{handlers} other handlers may be running");
        let is_excused = self.scenario.faults != Faults::NONE;
        require!(log, "P10", row, !runs_twice || is_excused, "pushed while its handler is still running");
        log.met.meet_if(is_full, Met::ExtraSlot);
    }

    pub(super) fn keep_slot(&mut self, now: Monotonic, id: PublishId, position: usize) {
        let held = &self.held[position];
        let push = KeptPush { row: held.row, event_type: held.event_type, is_retry: self.is_retry(held) };
        self.kept.time_out(now, id, push);
    }

    /// A success after the timeout closes the circuits like any other, but is no evidence against other events.
    pub(super) fn record_late_response(&mut self, log: &mut RunLog, id: PublishId, response: Response) {
        if let Some(push) = self.kept.free(log.now, id).filter(|_| response == Response::Accepted) {
            log.met.meet(Met::LateSuccess);
            self.record_recovery(push.event_type);
        }
    }

    /// Checks P7 when the row at `position` is pushed: neither its type nor the endpoint is paused.
    pub(super) fn check_pauses(&self, log: &mut RunLog, position: usize) {
        let now = log.now;
        let held = &self.held[position];
        let pauses = [
            (self.types[held.event_type].paused_until, "the `Retry-After` of its type"),
            (self.endpoint_paused_until.unwrap_or_default(), "the `Retry-After` of the endpoint"),
            (held.expected.delayed_until, "the pause after a run of failures"),
        ];
        for (until, pause) in pauses {
            require!(
                log,
                "P7",
                Some(held.row),
                now >= until,
                "pushed {:?} before {pause} ended",
                until.since(now)
            );
        }
        log.met.meet_if(self.types.iter().any(|history| now < history.paused_until), Met::TypePaused);
    }

    /// Checks P7 at a claim: during the pause of a 429, the relay has kept looking for events of other types.
    pub(super) fn check_claims_go_on(&mut self, log: &mut RunLog) {
        let is_late = self.claim_due.take().is_some_and(|due| log.now > due);
        let is_excused = self.endpoint_paused_until.is_some() || self.scenario.faults != Faults::NONE;
        require!(log, "P7", None, !is_late || is_excused, "a 429 has paused the whole endpoint");
    }

    /// Derives what must follow from the response to the push of the row at `position`.
    pub(super) fn expect_consequences(
        &mut self,
        log: &mut RunLog,
        position: usize,
        started: Monotonic,
        response: Response,
    ) {
        let now = log.now;
        let HeldRow { row, event_type, attempt, .. } = self.held[position];
        self.held[position].expected.attempt = self.expected_attempt(position, started, response);

        match response {
            Response::Accepted => {
                let history = &mut self.types[event_type];
                let duration = now.since(started);
                history.success_started = history.success_started.max(Some(started));
                history.pace =
                    Some((now, history.pace.map_or(duration, |(_, shortest)| shortest.min(duration))));
                self.last_failures.remove(&row);
                return self.record_recovery(event_type);
            }
            Response::Rejected => return self.record_recovery(event_type),
            Response::RetryLater(_) => log.met.meet(Met::RetryLater),
            Response::MarkerLocked => log.met.meet(Met::MarkerLocked),
            Response::RateLimited(delay) => {
                self.pause_type(now, event_type, delay.unwrap_or_default());
                if delay > Some(CLAIM_INTERVAL_MAX) {
                    self.claim_due.get_or_insert(now.plus(CLAIM_INTERVAL_MAX));
                }
            }
            Response::Unavailable(delay) => {
                self.pause_type(now, event_type, delay);
                self.pause_endpoint_if_all_fail(log, delay);
            }
            Response::Error
            | Response::BadGateway
            | Response::NotSent
            | Response::ConnectionLost
            | Response::TimedOut => self.count_failure(log, position, response),
        }

        // The relay forgets an event that has used up its attempts, even if the dead letter is then fenced.
        let is_last = self.scenario.attempts_max.is_some_and(|limit| attempt >= limit);
        if is_last && self.held[position].expected.attempt == Attempt::Required {
            self.last_failures.remove(&row);
        } else {
            self.last_failures.insert(row, (now, attempt));
        }
    }

    /// An attempt needs another success since the event's previous failure (`docs/behaviour/failures.md`).
    fn expected_attempt(&self, position: usize, started: Monotonic, response: Response) -> Attempt {
        let held = &self.held[position];
        let previous = self.previous_failure(held);
        let has_success = |history: &TypeHistory, since| history.success_started >= Some(since);
        let allowed_if = |condition| if condition { Attempt::Allowed } else { Attempt::Forbidden };

        match (previous, self.scenario.attempts_max) {
            _ if !response.may_be_attempt() => Attempt::Forbidden,
            _ if response == Response::Rejected => Attempt::Required,
            (_, None) => allowed_if(previous.is_some_and(|at| has_success(&self.types[held.event_type], at))),
            (None, Some(_)) => allowed_if(
                self.types.iter().any(|history| has_success(history, started.minus(RECENT_SUCCESS))),
            ),
            (Some(at), Some(_)) if self.types.iter().any(|history| has_success(history, at)) => {
                Attempt::Required
            }
            (Some(_), Some(_)) => Attempt::Forbidden,
        }
    }

    /// An answer ends the run of failures of its own type, and may close the circuits of the others.
    fn record_recovery(&mut self, event_type: usize) {
        self.types[event_type].failures = 0;
        self.types.iter_mut().for_each(|history| history.certain_failures = 0);
        self.held.iter_mut().for_each(|held| held.expected.delayed_until = Monotonic::default());
    }

    fn pause_type(&mut self, now: Monotonic, event_type: usize, delay: Duration) {
        let history = &mut self.types[event_type];
        // A circuit that is open already keeps the time of its next probe, unless `Retry-After` is later.
        let delay = if history.may_have_opened { delay } else { delay.max(PAUSE_MIN) };
        history.may_have_opened = true;
        history.paused_until = history.paused_until.max(now.plus(delay));
    }

    fn pause_endpoint_if_all_fail(&mut self, log: &mut RunLog, delay: Duration) {
        if self.types.iter().any(|history| history.was_pushed && !history.may_have_opened) {
            return;
        }
        let until = self.endpoint_paused_until.get_or_insert_default();
        let seen = || self.types.iter().filter(|history| history.was_claimed);
        if seen().all(|history| log.now < history.paused_until) {
            *until = log.now.plus(delay).max(*until);
            log.met.meet_if(seen().count() > 1, Met::EndpointPaused);
        }
    }

    fn count_failure(&mut self, log: &mut RunLog, position: usize, response: Response) {
        let failed = &self.held[position];
        let event_type = failed.event_type;
        // The relay tolerates many more failures if they are handler errors, retries or part of a backlog.
        let is_certain = response != Response::Error
            && self.is_steady(event_type)
            && !self.is_retry(failed)
            && !failed.shares_aggregate;

        let history = &mut self.types[event_type];
        history.failures += 1;
        history.certain_failures += u32::from(is_certain);
        history.may_have_opened |= history.failures >= FAILURES_TO_OPEN;
        if is_certain && history.certain_failures == FAILURES_TO_OPEN {
            let is_queued =
                |held: &&mut HeldRow| held.event_type == event_type && held.progress == Progress::Waiting;
            for held in self.held.iter_mut().filter(is_queued) {
                held.expected.delayed_until = log.now.plus(PAUSE_MIN);
                log.met.meet(Met::RunOfFailures);
            }
        }
    }

    /// Marks the rows of a claim, from the position `first`, that their type is too slow to start within the lease.
    pub(super) fn expect_postponements(&mut self, now: Monotonic, asked_at: Monotonic, first: usize) {
        let settings = &self.scenario.settings;
        let concurrency = self.scenario.concurrency;
        let wait_max = settings.lease.saturating_sub(TIMEOUT + settings.publish.margin);
        // A relay with one type claims fewer rows instead. After a slow reply, it releases all rows at once.
        let has_several_types = self.types.iter().filter(|history| history.was_pushed).count() > 1;
        if !has_several_types || now.since(asked_at) >= wait_max || self.drain_ends.is_some() {
            return;
        }

        for event_type in 0..TYPES_MAX {
            let Some((measured_at, shortest)) = self.types[event_type].pace else { continue };
            // The relay forgets the pace of a type that has stopped succeeding.
            if !self.is_steady(event_type) || now.since(measured_at) >= 2 * shortest {
                continue;
            }
            let rounds =
                usize::try_from(wait_max.as_micros() / shortest.as_micros().max(1)).unwrap_or(usize::MAX);
            let is_in_line = |held: &HeldRow| {
                held.event_type == event_type && !held.shares_aggregate && !self.is_retry(held)
            };
            let in_line = (first..self.held.len()).filter(|position| is_in_line(&self.held[*position]));
            for position in in_line.skip(concurrency * (rounds + 1)).collect::<Vec<_>>() {
                self.held[position].expected.must_be_postponed = true;
            }
        }
    }

    /// Checks P4 and P7 to P9 when the row at `position` is settled.
    pub(super) fn check_transition(&self, log: &mut RunLog, position: usize, to: &Transition) {
        let held = &self.held[position];
        let row = Some(held.row);
        let progress = held.progress;
        let (is_attempt, delay) = match to {
            Transition::Sent(_) => return,
            Transition::Retry { delay, .. } => (true, Some(*delay)),
            Transition::Release { delay, .. } => (false, Some(*delay)),
            Transition::Dead { .. } => (true, None),
        };
        let wrong = if is_attempt { Attempt::Forbidden } else { Attempt::Required };
        let counted = if is_attempt { "an attempt" } else { "no attempt" };
        require!(log, "P8", row, held.expected.attempt != wrong, "{counted} was counted after {progress:?}");

        if let Progress::Answered(response) = progress {
            let is_delayed = delay >= response.requested_wait();
            require!(log, "P7", row, is_delayed, "the retry is due in {delay:?} after {response:?}");
            let is_final = response == Response::Rejected && held.attempt > 1;
            require!(log, "P4", row, !is_final || delay.is_none(), "a retry that got 422 is retried again");
            let is_uncounted = response.may_be_attempt() && held.expected.attempt == Attempt::Forbidden;
            log.met.meet_if(is_uncounted, Met::UncountedFailure);
        } else if let Transition::Release { delay, why } = to {
            let reason = FailureReason::parse(why);
            let is_blocked =
                matches!(reason, FailureReason::DestinationUnavailable(_)) && self.is_steady(held.event_type);
            require!(log, "P7", row, !is_blocked, "delayed by the failures of other events: {why}");
            let has_lapsed = held.expected.must_be_postponed && delay.is_zero();
            require!(log, "P9", row, !has_lapsed, "a slow type's surplus was released without a delay");
            log.met.meet_if(held.expected.must_be_postponed, Met::Postponed);
        }
    }

    fn is_steady(&self, event_type: usize) -> bool {
        !self.types[event_type].may_have_opened && self.endpoint_paused_until.is_none()
    }

    fn is_retry(&self, held: &HeldRow) -> bool {
        held.attempt > 1 || self.previous_failure(held).is_some()
    }

    /// Ignores the failure of a later attempt, which a relay can see first if it has lost a lease and claimed the row again.
    fn previous_failure(&self, held: &HeldRow) -> Option<Monotonic> {
        self.last_failures.get(&held.row).filter(|(_, attempt)| *attempt <= held.attempt).map(|(at, _)| *at)
    }
}
