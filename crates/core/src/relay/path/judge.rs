//! Turns a publish outcome into a row transition. The destination's policy judges the outcome, and this file has the
//! steps that both policies use.
//!
//! `Transition::Retry` counts the attempt, and `Transition::Release` does not. A failure counts only if the destination
//! seemed healthy at the time, so an outage counts only for the publishes that reveal it. A row is dead-lettered only if it
//! fails again after another event succeeded on the same route (`failures/route_circuit.rs`).

use std::time::Duration;

use crate::event::Event;
use crate::failure::FailureVerdict;
use crate::lease::{Pending, PublishId};
use crate::outcome::{Outcome, Proof};
use crate::relay::destination::InFlight;
use crate::relay::failures::route_circuit::RouteRecovery;
use crate::relay::{Relay, Report};
use crate::retry::{RetryPolicy, exhausted_reason};
use crate::route::DestinationName;
use crate::settle::Transition;
use crate::time::{Monotonic, RandomSource};

/// Delay before retrying an event that was rejected for the first time.
const FIRST_RETRY: Duration = Duration::from_millis(100);

/// When to dead-letter an event that caused its own failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeadLetterWhen {
    AtOnce,
    AfterLastAttempt,
}

impl<D: RandomSource> Relay<D> {
    /// Ends the publish `id`, and decides what becomes of its row. The outcome of an abandoned publish is only
    /// counted.
    pub(crate) fn handle_outcome(&mut self, now: Monotonic, id: PublishId, outcome: Outcome) {
        let publish = self.destinations.values_mut().find_map(|destination| destination.finish_publish(id));
        let Some(publish) = publish else {
            self.totals.late_outcomes += 1;
            return;
        };
        self.suspect.publish.take_if(|alone| *alone == id);
        self.judge(now, id, publish, outcome);
    }

    /// Marks the row SENT, and closes the circuit of its route.
    pub(crate) fn settle_confirmed(&mut self, now: Monotonic, publish: InFlight, proof: Proof) {
        let RouteRecovery { circuit, key } = self.route_circuits.record_success(now, &self.routes, &publish);
        if let Some(scope) = circuit {
            self.resume_route(scope);
        }
        if let Some(key) = key {
            self.wake_route(key);
        }

        self.chains.record_confirmation(&publish.pending.event.event_type);
        let name = &publish.route.destination;
        let is_push = self.routes.is_push(&publish.pending.event, name);
        let mut sent = publish.pending.confirmed(proof);
        sent.is_confirmed_message = self.destinations[name].policy.is_broker();
        if sent.is_confirmed_message || is_push && sent.is_repeatable() {
            self.push_repeatable(now, sent);
        } else {
            self.push_settlement(now, sent);
        }
    }

    /// Settles an event that its destination will never accept.
    pub(crate) fn settle_rejected(&mut self, now: Monotonic, publish: InFlight, reason: String) {
        let to = self.attribute_failure(now, &publish, reason, DeadLetterWhen::AtOnce);
        self.push_settlement(now, publish.pending.settle(to));
    }

    /// Records a failure that the event may have caused. Dead-letters the event only if `when` allows it
    /// and other events succeed on its route.
    pub(crate) fn attribute_failure(
        &mut self,
        now: Monotonic,
        publish: &InFlight,
        why: String,
        when: DeadLetterWhen,
    ) -> Transition {
        let pending = &publish.pending;
        let name = &publish.route.destination;
        let policy = self.retry_policy(&pending.event, name);
        let delay = policy.delay(pending.attempt, &mut self.draw);
        let at_once = when == DeadLetterWhen::AtOnce;
        let is_last_attempt = at_once || policy.exhausted(pending.attempt, pending.age);

        let (cause, open_circuit) =
            self.route_circuits.record_failure(now, &self.routes, publish, &why, is_last_attempt);
        if let Some((route, why)) = open_circuit {
            self.report(Report::Paused(route, why));
        }

        match cause {
            FailureVerdict::Poison if at_once => Transition::Dead { reason: why },
            FailureVerdict::Poison if is_last_attempt => {
                Transition::Dead { reason: exhausted_reason(pending.attempt, &why) }
            }
            // Retry a first rejection quickly, to find its cause.
            FailureVerdict::Undecided if at_once && pending.attempt <= 1 => {
                if self.log_limiter.should_log(now, Some(name), &pending.event.event_type) {
                    self.report(Report::Accused(pending.event.id.clone(), name.clone(), why.clone()));
                }
                Transition::Retry { delay: FIRST_RETRY, why }
            }
            FailureVerdict::Poison | FailureVerdict::Undecided => Transition::Retry { delay, why },
            FailureVerdict::Systemic => Transition::Retry { delay: self.open_route_delay(now, name), why },
        }
    }

    pub(crate) fn backoff(&mut self, pending: &Pending, name: &DestinationName) -> Duration {
        self.retry_policy(&pending.event, name).delay(pending.attempt, &mut self.draw)
    }

    /// Returns the delay after the destination failed. It grows with the row's age, because a destination can
    /// refuse rows for hours. During an outage it stays short, so that the rows are due at the recovery.
    pub(crate) fn refused_delay(&mut self, pending: &Pending, name: &DestinationName) -> Duration {
        if self.destination(name).circuit.is_unavailable() {
            return self.backoff(pending, name);
        }
        self.retry_policy(&pending.event, name).refused_delay(pending.attempt, pending.age, &mut self.draw)
    }

    /// Returns the retry policy of the event's route, else of its destination, else of the relay.
    pub(crate) fn retry_policy(&self, event: &Event, name: &DestinationName) -> RetryPolicy {
        *self.routes.retry(event, name).unwrap_or(&self.settings.retry)
    }
}
