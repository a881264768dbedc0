//! The environment of a simulated worker (clock, randomness, reporting) and the simulated duplicate filter.

use std::time::Duration;

use consign_core::consumer::{News, WorkerContext};
use consign_core::filter::{DuplicateFilter, Hint};
use consign_core::inbox::{ProcessError, Processed};
use consign_core::operation::Operation;
use consign_core::ports::ParkReason;
use consign_core::time::{Monotonic, RandomSource};

use crate::options::Fault;

use super::shared::{Shared, State};
use super::situations::Met;
use super::tables::place;

/// The environment that one process provides to its worker.
#[derive(Debug)]
pub struct Environment {
    pub shared: Shared,
    pub process: usize,
}

impl State {
    fn fact_of_operation(&self, operation: &Operation) -> Option<usize> {
        self.fact_of(operation.event_id.as_ref().map(consign_core::event::EventId::as_str))
    }

    fn processed(&mut self, operation: &Operation, processed: Processed) {
        let fact = self.fact_of_operation(operation);
        let what = match processed {
            Processed::Applied => "was applied",
            Processed::Duplicate => "is a duplicate",
            Processed::Conflict => "is a conflict",
            Processed::Stale => "is stale",
        };
        self.note(what, fact, 0);

        let Some(number) = fact else { return };
        let order = self.facts[number].order;
        let waited = |reason: ParkReason| {
            let id = number.to_string();
            let mine = self.tables.parked.iter().find(|row| row.message.id.as_deref() == Some(id.as_str()));
            mine.is_some_and(|row| row.reason == reason)
        };
        let gap = waited(ParkReason::Gap);
        let retry = waited(ParkReason::Retry);
        let held = waited(ParkReason::Held);
        let behind = waited(ParkReason::Behind);
        let unknown = self.unknown_commits.iter().rev().find(|(known, _)| *known == order);
        let was_applied = unknown.map(|(_, applied)| *applied);

        match processed {
            Processed::Applied => {
                self.log.met.meet(Met::Applied);
                self.log.met.meet_if(gap, Met::GapResumed);
                self.log.met.meet_if(retry, Met::RetryApplied);
                self.log.met.meet_if(behind, Met::AppliedInTurn);
                self.log.met.meet_if(held, Met::AppliedAfterAPause);
                let now = self.log.now;
                let process = self.running.0;
                self.processes[process].applied_at = Some(now);
                self.log.met.meet_if(was_applied == Some(false), Met::UnknownCommitLost);
            }
            Processed::Duplicate => {
                let key = place(&operation.consumer, &operation.key);
                let id = number.to_string();
                let marked = self.tables.markers.get(&key).and_then(|marker| marker.event_id.clone());
                self.log.met.meet(Met::Duplicate);
                self.log.met.meet_if(marked.is_some_and(|marked| marked != id), Met::Rewrapped);
                self.log.met.meet_if(was_applied == Some(true), Met::UnknownCommitApplied);
                self.log.met.meet_if(self.lost_acks.contains(&number), Met::AckLost);
            }
            Processed::Stale => self.log.met.meet(Met::StaleSkipped),
            Processed::Conflict => {}
        }
    }

    fn dead_lettered(&mut self, key: Option<&str>, reason: &str) {
        self.note("was dead-lettered", None, 0);
        self.log.met.meet(match key {
            None => Met::Undecodable,
            Some(_) if reason.starts_with("conflict") => Met::ConflictDeadLettered,
            Some(_) if reason.contains("came before version") => Met::GapOverdue,
            Some(_) => Met::AttemptsExhausted,
        });
    }
}

impl WorkerContext for Environment {
    async fn pause(&self, span: Duration) -> bool {
        self.shared.pause(span).await
    }

    fn now(&self) -> Monotonic {
        self.shared.state().log.now
    }

    fn fraction(&self) -> f64 {
        self.shared.state().draw.fraction()
    }

    fn fresh_id(&self) -> String {
        format!("fresh-{}", self.shared.state().draw.number())
    }

    fn wake_parked(&self) {
        let mut state = self.shared.state();
        state.processes[self.process].poll_now = true;
        state.turn_soon(self.process);
    }

    fn wake_held(&self) {
        self.shared.state().processes[self.process].release = true;
        self.wake_parked();
    }

    fn halt(&self, _: String) {
        let mut state = self.shared.state();
        state.log.met.meet(Met::ConflictStopped);
        state.processes[self.process].halted = true;
        state.turn_soon(self.process);
    }

    fn report_blocking(&self, message: &str, _: &str) {
        let mut state = self.shared.state();
        let fact = state.fact_of(Some(message));
        state.note("blocks its group", fact, 0);
        state.log.met.meet(Met::GroupBlocked);
    }

    fn tell(&self, news: &News<'_>) {
        let mut state = self.shared.state();
        match *news {
            News::Processed { operation, processed, .. } => state.processed(operation, processed),
            // Ignored: the queue tracks acks itself, and every decodable message here is also readable.
            News::Acknowledged | News::Unread { .. } => {}
            News::Refused { operation, error, .. } => {
                let fact = state.fact_of_operation(operation);
                if let (ProcessError::Gap { expected, version, .. }, Some(number)) = (error, fact) {
                    state.note("arrived too early", fact, 0);
                    state.check_early(number, *expected, *version);
                } else {
                    state.note("failed in the handler", fact, 0);
                    if let Some(number) = fact {
                        *state.failures.entry(number).or_default() += 1;
                    }
                }
            }
            News::InHand { operation, tries, .. } => {
                let fact = state.fact_of_operation(operation);
                state.note("stays unacknowledged", fact, u64::from(tries));
            }
            News::Parking { reason, .. } => state.log.met.meet(match reason {
                ParkReason::Gap => Met::GapParked,
                ParkReason::Held => Met::HeldParked,
                ParkReason::Behind => Met::ParkedBehind,
                ParkReason::Retry | ParkReason::Requeued | ParkReason::Dead => Met::RetryParked,
            }),
            News::Pausing { .. } => {
                state.note("pauses", None, 0);
                state.log.met.meet(Met::ConsumerPaused);
            }
            News::GoingOn { .. } => {
                state.note("resumes processing", None, 0);
                state.log.met.meet(Met::ConsumerWentOn);
            }
            News::NotParked { operation, .. } => {
                let fact = state.fact_of_operation(operation);
                state.note("was not parked", fact, 0);
            }
            News::Dead { key, reason } => state.dead_lettered(key, reason),
            News::NotDead { .. } => {
                state.log.met.meet(Met::DeadLetterRefused);
                state.note("was not dead-lettered", None, 0);
            }
        }
    }
}

/// A duplicate filter that can give wrong answers.
#[derive(Debug)]
pub struct SimFilter {
    pub shared: Shared,
    /// Whether this seed uses a filter.
    pub present: bool,
}

impl DuplicateFilter for SimFilter {
    async fn hints(&self, operations: &[&Operation]) -> Vec<Hint> {
        if !self.present {
            return vec![Hint::Unknown; operations.len()];
        }
        let mut state = self.shared.state();
        operations.iter().map(|operation| hint(&mut state, operation)).collect()
    }

    async fn remember(&self, operations: &[&Operation]) {
        if !self.present {
            return;
        }
        let mut state = self.shared.state();
        for operation in operations {
            let key = place(&operation.consumer, &operation.key);
            let fact = state.fact_of_operation(operation);
            let purged = fact.is_some_and(|fact| state.purges.purged.contains(&state.facts[fact].order));
            if !state.tables.markers.contains_key(&key) && !purged {
                state.log.violate(
                    "I23",
                    fact,
                    "the duplicate filter received an uncommitted operation".into(),
                );
            }
            state.filter.insert(key, operation.comparison.text());
        }
    }
}

fn hint(state: &mut State, operation: &Operation) -> Hint {
    let key = place(&operation.consumer, &operation.key);
    let marked = state.tables.markers.contains_key(&key);
    let hint = if state.inject(Fault::LyingFilter, 40) {
        state.draw.pick(&[Hint::Unknown, Hint::Repeat, Hint::Contradiction])
    } else {
        match state.filter.get(&key) {
            None => Hint::Unknown,
            Some(content) if *content == operation.comparison.text() => Hint::Repeat,
            Some(_) => Hint::Contradiction,
        }
    };
    let known = hint != Hint::Unknown;
    state.log.met.meet_if(known && !marked, Met::FilterLied);
    state.log.met.meet_if(known && marked, Met::FilterHit);
    hint
}
