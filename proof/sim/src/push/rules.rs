//! Checks the rules of `core/src/relay/http.rs` that a single push or settlement shows, as P4 to P10.
//!
//! The scripts in `scripted` measure the others, whose effect is a delay or a number of calls.

use std::time::Duration;

use consign_core::lease::PublishId;
use consign_core::settle::Transition;
use consign_core::time::Monotonic;

use crate::log::RunLog;
use crate::require;

use super::observer::{HeldRow, Observer, Progress};
use super::response::Response;
use super::scenario::TYPES_MAX;
use super::situations::Met;
use super::slots::KeptPush;

/// The shortest pause after a 429 or an unsent request.
const PAUSE_MIN: Duration = Duration::from_millis(500);

/// What one process has seen of an event type.
#[derive(Debug, Default)]
pub(super) struct TypeHistory {
    pub was_pushed: bool,
    /// The end of the `Retry-After` of a 429 or a 503.
    paused_until: Monotonic,
}

impl Observer<'_> {
    /// Checks P10 when the row at `position` is pushed, and P5 if it comes from the queue.
    pub(super) fn check_slot(&self, log: &mut RunLog, position: usize, is_queued: bool) {
        let held = &self.held[position];
        let row = Some(held.row);
        let mut running = [0; TYPES_MAX];
        self.running().for_each(|held| running[held.event_type] += 1);
        self.kept.at(log.now).for_each(|push| running[push.event_type] += 1);
        let handlers: usize = running.iter().sum();
        require!(
            log,
            "P10",
            row,
            handlers < self.scenario.concurrency,
            "{handlers} other handlers are running"
        );

        let is_running = self.kept.at(log.now).any(|push| push.row == held.row);
        require!(log, "P10", row, !is_running, "pushed while its earlier push keeps a slot");

        let has_several_types = self.types.iter().filter(|history| history.was_pushed).count() > 1;
        if is_queued && has_several_types && handlers > 0 && handlers + 1 == self.scenario.concurrency {
            require!(
                log,
                "P5",
                row,
                running[held.event_type] == 0,
                "a type with a running push took the last slot"
            );
            log.met.meet(Met::LastSlot);
        }
    }

    /// Checks P7 when the row at `position` is pushed: neither its type nor the endpoint is paused.
    pub(super) fn check_pauses(&self, log: &mut RunLog, position: usize) {
        let now = log.now;
        let held = &self.held[position];
        let pauses = [
            (self.types[held.event_type].paused_until, "the `Retry-After` of its type"),
            (self.endpoint_paused_until, "the pause after an unsent request"),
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

    /// Derives what must follow from the response to the push `id` of the row at `position`.
    pub(super) fn expect_consequences(
        &mut self,
        log: &mut RunLog,
        id: PublishId,
        position: usize,
        response: Response,
    ) {
        let now = log.now;
        let HeldRow { row, event_type, .. } = self.held[position];
        match response {
            Response::RetryLater(_) => log.met.meet(Met::RetryLater),
            Response::MarkerLocked => log.met.meet(Met::MarkerLocked),
            Response::RateLimited(_) | Response::Unavailable(_) => {
                let until = &mut self.types[event_type].paused_until;
                *until = now.plus(response.requested_wait().unwrap_or_default()).max(*until);
            }
            // A pause that is in force is not extended, and its end is not known.
            Response::NotSent if !std::mem::replace(&mut self.has_had_unsent_request, true) => {
                self.endpoint_paused_until = now.plus(PAUSE_MIN);
                log.met.meet(Met::EndpointPaused);
            }
            Response::TimedOut => self.kept.time_out(now, id, KeptPush { row, event_type }),
            // The answer to an earlier request ends the pause.
            Response::Accepted | Response::Rejected => self.endpoint_paused_until = Monotonic::default(),
            Response::Error | Response::BadGateway | Response::NotSent | Response::ConnectionLost => {}
        }
    }

    /// Records that the connection of a push has answered or closed after its timeout.
    pub(super) fn record_late_response(&mut self, log: &mut RunLog, id: PublishId, response: Response) {
        if self.kept.free(log.now, id).is_some() && response == Response::Accepted {
            log.met.meet(Met::LateSuccess);
            self.endpoint_paused_until = Monotonic::default();
        }
    }

    /// Returns whether `to` is what P8 requires for an abandoned push: it is an attempt, and its retry is due at once.
    pub(super) fn ends_abandoned_push(&self, position: usize, to: &Transition) -> bool {
        let is_last = self.scenario.attempts_max.is_some_and(|limit| self.held[position].attempt >= limit);
        match to {
            Transition::Retry { delay, .. } => !is_last && delay.is_zero(),
            Transition::Dead { .. } => is_last,
            Transition::Sent(_) | Transition::Release { .. } => false,
        }
    }

    /// Checks P4, P7 and P8 when the row at `position` is settled.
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
        let response = if let Progress::Answered(response) = progress { Some(response) } else { None };
        let limit = self.scenario.attempts_max;
        let must_be_attempt = response.is_some_and(|response| response.is_attempt(limit.is_some()));
        require!(log, "P8", row, is_attempt == must_be_attempt, "{to:?} follows {progress:?}");

        let Some(response) = response else { return };
        let is_delayed = delay.is_none() || delay >= response.requested_wait();
        require!(log, "P7", row, is_delayed, "the retry is due in {delay:?} after {response:?}");
        let is_final = response == Response::Rejected && held.attempt > 1;
        require!(log, "P4", row, !is_final || delay.is_none(), "a retry that got 422 is retried again");
        let is_last =
            is_attempt && response != Response::Rejected && limit.is_some_and(|limit| held.attempt >= limit);
        require!(log, "P8", row, !is_last || delay.is_none(), "retried beyond the user's limit");
    }
}
