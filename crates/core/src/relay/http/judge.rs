//! Decides what happens to an event after its HTTP call. A failure leads to a retry, a release, or a dead letter.
//!
//! The status code does not show whether the event or the provider is at fault, so `evidence.rs` compares
//! events. A *strike* is a repeated failure of an event while other events succeed. Only a strike counts as
//! an attempt, and an event is *proven* to be the cause after several. Other failures count towards the
//! circuit breakers of the event's failure domain (`domain.rs` and `docs/internals/decisions/0014`).
//!
//! A *domain* is a set of a destination's events that are expected to fail together. Its *backlog* is the untried
//! events that were already waiting during an outage. A failure can count towards three circuits:
//!
//! | Circuit | Admits | Counts |
//! |---|---|---|
//! | `backlog_circuit` | the domain's backlog and retries | every failure that counts against the domain |
//! | `new_circuit` | the domain's new events | the failure of a new event, or a `Retry-After` |
//! | the destination's | all calls | a `Retry-After`, unless the domain *fails alone* while others work |

use std::sync::Arc;
use std::time::Duration;

use crate::answer::Ending;
use crate::failure::{FailureReason, Verdict};
use crate::lease::PublishId;
use crate::outcome::{Outcome, UnknownReason};
use crate::relay::cooperation::route_circuits::route_scope;
use crate::relay::destination::InFlight;
use crate::relay::failures::circuit::capped_retry_after;
use crate::relay::path::judge::DeadLetterWhen;
use crate::relay::{Relay, Report};
use crate::retry::{UnroutablePolicy, exhausted_reason};
use crate::safeguard::{Safeguard, is_enabled};
use crate::settle::Transition;
use crate::time::{Monotonic, RandomSource};

use super::domain::Group;
use super::evidence::FailedCall;
use super::state::Call;

/// Delay after a strike for an event that has exhausted its retry policy but needs more strikes.
const NEXT_STRIKE_DELAY: Duration = Duration::from_secs(1);
/// The backlog's circuit often opens while new events succeed, so log it only this long after a success.
const LOGGED_WITHOUT_SUCCESS: Duration = Duration::from_mins(1);

/// Maximum interval between checks of an in-doubt call, unless the provider needs longer.
const IN_DOUBT_POLL: Duration = Duration::from_mins(1);

/// A failure that either the event or the provider may have caused.
#[derive(Debug)]
struct Failure {
    why: String,
    kind: Kind,
    retry_after: Option<Duration>,
}

#[derive(Debug)]
enum Kind {
    /// The request was not sent, so its content is not the cause.
    Unsent,
    /// The provider answered with an error, and did nothing.
    Refused,
    /// The call may have had its effect.
    Unknown,
    Unroutable,
    /// The provider is still processing an earlier call. This does not indicate an outage.
    Busy,
    /// The provider rejected the request with a status that may affect all events. The answer is recorded if
    /// the event becomes a dead letter.
    Rejected(Arc<Ending>),
}

/// Returns true if a rejection dead-letters its event without further evidence: 402 at once, and 400, 409, 413 and
/// 422 on a retry. Other statuses, such as 415, may affect all events because of the config. `ending` holds the
/// provider's answer.
fn is_final(ending: &Ending, attempt: u32) -> bool {
    let repeated = attempt > 1;
    matches!((ending.answer.status, repeated), (Some(402), _) | (Some(400 | 409 | 413 | 422), true))
        && is_enabled(Safeguard::DeclineIsFinal)
}

/// Returns true if the rejection would be final on a retry.
fn is_final_on_retry(ending: &Ending) -> bool {
    is_final(ending, u32::MAX)
}

impl Failure {
    fn in_doubt(unknown: &UnknownReason) -> Self {
        let (cause, retry_after) = match unknown {
            UnknownReason::Inconclusive(answer) => (answer.clone(), None),
            UnknownReason::Answered { retry_after, .. } => (unknown.to_string(), *retry_after),
            UnknownReason::ConfirmTimedOut => {
                ("the provider did not answer before the deadline".into(), None)
            }
            UnknownReason::ConnectionLost(_) | UnknownReason::ChannelClosed(_) | UnknownReason::Abandoned => {
                (unknown.to_string(), None)
            }
        };
        Self { why: FailureReason::Unknown(&cause).into(), kind: Kind::Unknown, retry_after }
    }
}

/// Returns whether the request has reached the provider, which the adapter states in its reason.
fn is_answer(reason: &str) -> bool {
    matches!(FailureReason::parse(reason), FailureReason::Answered(_))
}

impl<D: RandomSource> Relay<D> {
    pub(crate) fn judge_call(&mut self, now: Monotonic, id: PublishId, publish: InFlight, outcome: Outcome) {
        let name = &publish.route.destination.clone();
        let call = self.http(name).calls.remove(&id).expect("every publish of this policy is a call");
        self.settle_call(now, publish, call, outcome);

        // A probe that neither closed nor reopened its circuit was inconclusive, so allow another.
        if call.is_probe() {
            self.http(name)[call.domain].circuit_of(call.group).probe_withdrawn(now);
        }
    }

    fn settle_call(&mut self, now: Monotonic, publish: InFlight, call: Call, outcome: Outcome) {
        let name = &publish.route.destination;
        let event = &publish.pending.event.id;
        let failure = match outcome {
            // These outcomes need no comparison with other calls.
            Outcome::Confirmed(proof) => {
                self.measure_call(now, name, call.started);
                self.record_answer(now, &publish, call);
                self.http(name)[call.domain].evidence.record_success(now, event, call.started);
                return self.settle_confirmed(now, publish, proof);
            }
            // The adapter has rejected the request before sending it, so the provider has not answered.
            Outcome::Rejected { reason } => return self.settle_rejected(now, publish, reason),
            Outcome::Declined { reason, ending, for_good } if for_good || is_final_on_retry(&ending) => {
                self.record_answer(now, &publish, call);
                if for_good || is_final(&ending, publish.pending.attempt) {
                    self.http(name)[call.domain].evidence.forget_event(event);
                }
                return self.settle_declined(now, publish, reason, ending, for_good);
            }
            Outcome::Doubtful { reason, again } if again.is_none() || !is_answer(&reason) => {
                return self.settle_in_doubt(now, publish, reason, again);
            }
            Outcome::Unknown(unknown @ UnknownReason::Abandoned) => {
                self.totals.unknown += 1;
                let why = Failure::in_doubt(&unknown).why;
                return self.push_settlement(now, publish.pending.release(Duration::ZERO, why));
            }

            // Either the event or the provider may have caused these.
            Outcome::Refused { reason, retry_after } => {
                let kind = if is_answer(&reason) { Kind::Refused } else { Kind::Unsent };
                Failure { why: reason, kind, retry_after }
            }
            Outcome::Unroutable { text, .. } => Failure {
                why: FailureReason::Unroutable(&text).into(),
                kind: Kind::Unroutable,
                retry_after: None,
            },
            Outcome::Declined { reason, ending, .. } => {
                Failure { why: reason, kind: Kind::Rejected(ending), retry_after: None }
            }
            Outcome::Doubtful { reason, again } => {
                Failure { why: reason, kind: Kind::Busy, retry_after: again }
            }
            Outcome::Unknown(unknown) => Failure::in_doubt(&unknown),
        };
        self.call_failed(now, publish, call, failure);
    }

    /// Records that the provider has answered, even with a rejection. That closes its circuits, and may wake the rows
    /// that have waited for its recovery.
    fn record_answer(&mut self, now: Monotonic, publish: &InFlight, call: Call) {
        let settlements = self.queued_settlements;
        let destination = self.destination(&publish.route.destination);
        destination.circuit.record_response(now);

        let http = destination.policy.http_mut();
        if http.record_response(now, call) {
            http.waking.record_recovery(now, settlements);
        } else {
            http.waking.record_response(publish.pending.age);
        }
    }

    /// Settles a call that the provider has rejected with the answer in `ending`.
    pub(crate) fn settle_declined(
        &mut self,
        now: Monotonic,
        publish: InFlight,
        reason: String,
        ending: Arc<Ending>,
        for_good: bool,
    ) {
        let reason = self.reason_for(&publish, reason);
        let to = if for_good || is_final(&ending, publish.pending.attempt) {
            Transition::Dead { reason }
        } else if is_final_on_retry(&ending) {
            Transition::Retry {
                delay: self.backoff(&publish.pending, &publish.route.destination),
                why: reason,
            }
        } else {
            self.attribute_failure(now, &publish, reason, DeadLetterWhen::AtOnce)
        };
        self.push_settlement(now, publish.pending.settle(to).declined(ending));
    }

    /// Settles an event whose earlier call is in doubt. It is checked `again` later, or left to an operator.
    pub(crate) fn settle_in_doubt(
        &mut self,
        now: Monotonic,
        publish: InFlight,
        reason: String,
        again: Option<Duration>,
    ) {
        let to = match again {
            Some(again) => {
                let backoff = self.refused_delay(&publish.pending, &publish.route.destination);
                Transition::Release {
                    delay: backoff.min(IN_DOUBT_POLL).max(capped_retry_after(again)),
                    why: reason,
                }
            }
            None => Transition::Dead { reason },
        };
        self.push_settlement(now, publish.pending.settle(to));
    }

    /// Returns the reason to store for a failed call.
    fn reason_for(&self, publish: &InFlight, why: String) -> String {
        let is_push = self.routes.is_push(&publish.pending.event, &publish.route.destination);
        if is_push { FailureReason::parse(&why).of_push().into() } else { why }
    }

    /// Records a failed call, updates the circuit breakers, and settles the row.
    fn call_failed(&mut self, now: Monotonic, publish: InFlight, call: Call, failure: Failure) {
        let failure = Failure { why: self.reason_for(&publish, failure.why), ..failure };
        let name = &publish.route.destination;
        let pending = &publish.pending;
        let event = &pending.event;
        let attempt = pending.attempt;
        let policy = self.retry_policy(event, name);
        let sent = !matches!(failure.kind, Kind::Unsent);
        let busy = matches!(failure.kind, Kind::Busy);
        let provider = self.http(name);
        provider.schedule.invalidate();
        let domain = &mut provider[call.domain];
        // Weigh the evidence against the event.
        let strike = sent
            && call.provider_works_for_others
            && domain.new_circuit.is_healthy()
            && is_enabled(Safeguard::StrikeCounts);
        let asks_to_wait = failure.retry_after.is_some() && !busy;
        let started = publish.started;
        let in_doubt = matches!(failure.kind, Kind::Unknown);
        let failed = FailedCall {
            event: &event.id,
            attempt,
            error: &failure.why,
            started,
            strike,
            in_doubt,
            asks_to_wait,
        };
        let proven = domain.evidence.record_failure(now, failed) == Verdict::Poison && sent;
        if !busy {
            domain.record_failure(now, started, call.turn);
        }
        // A failure that does not point to the event counts against its domain. Some failures in the
        // backlog are tolerated, so that a batch of bad events does not hide the healthy ones.
        let tolerable = call.group == Group::Backlog && sent && !asks_to_wait;
        if !(strike || proven || busy || (tolerable && domain.tolerate_failure(now, in_doubt))) {
            self.count_against_domain(now, &publish, call, &failure);
        }
        self.note_failure(now, &publish, &failure, strike);

        let Failure { why, kind, retry_after } = failure;
        // Choose the transition. These failures are dead-lettered once proven, whatever attempts are left.
        let skips_retries = match kind {
            Kind::Rejected(_) => true,
            Kind::Unroutable => policy.unroutable == UnroutablePolicy::Dead,
            Kind::Unsent | Kind::Refused | Kind::Unknown | Kind::Busy => false,
        };
        // An attempt that does not count never lengthens the backoff. No circuit slows these rows down, so their age does.
        let age = if !strike && (proven || busy) { pending.age } else { Duration::ZERO };
        let backoff = policy.refused_delay(attempt, age, &mut self.draw);
        let asked = retry_after.map(capped_retry_after);
        let wait = |delay: Duration| delay.max(asked.unwrap_or_default());
        let is_out_of_attempts = skips_retries || policy.exhausted(attempt, pending.age);
        // A retry counts the attempt, and a release does not.
        let to = match (strike, is_out_of_attempts) {
            (true, true) if proven => {
                self.http(name)[call.domain].evidence.forget_event(&event.id);
                let reason = if skips_retries { why } else { exhausted_reason(attempt, &why) };
                Transition::Dead { reason }
            }
            // Out of attempts, but not proven yet: try again soon to collect more strikes.
            (true, true) => Transition::Release { delay: wait(backoff.min(NEXT_STRIKE_DELAY)), why },
            (true, false) => Transition::Retry { delay: wait(backoff), why },
            (false, _) if busy => Transition::Release { delay: wait(backoff.min(IN_DOUBT_POLL)), why },
            (false, _) => Transition::Release { delay: asked.unwrap_or(backoff), why },
        };
        if let Transition::Retry { delay, .. } | Transition::Release { delay, .. } = to {
            self.http(name).record_release(now, &event.id, delay);
        }
        let settlement = publish.pending.settle(to);
        let settlement =
            if let Kind::Rejected(ending) = kind { settlement.declined(ending) } else { settlement };
        self.push_settlement(now, settlement);
    }

    /// Counts a failure towards the backlog's circuit, and towards the circuit for new events if it was the
    /// call of a new event or had a `Retry-After`.
    fn count_against_domain(&mut self, now: Monotonic, publish: &InFlight, call: Call, failure: &Failure) {
        let name = &publish.route.destination;
        let destination = self.destinations.get_mut(name).expect("routes only name configured destinations");
        destination.note_cause(&failure.why);
        let domain = &mut destination.policy.http_mut()[call.domain];
        domain.unavailable_reason.clone_from(&destination.unavailable_reason);
        let was_closed = domain.new_circuit.is_healthy();
        // A `Retry-After` pauses all calls, unless this receiver is known to send it for single events or domains.
        let pause = failure.retry_after.filter(|_| !(was_closed && domain.evidence.delays_single_events()));
        domain.paused_until =
            domain.paused_until.max(now.plus(pause.map(capped_retry_after).unwrap_or_default()));
        if pause.is_some() && !domain.fails_alone() {
            destination.circuit.record_failure(now, pause, &mut self.draw);
        }
        // A rejected first attempt leaves nothing in doubt, so keep searching for a healthy event.
        let refused = matches!(failure.kind, Kind::Refused | Kind::Unroutable | Kind::Rejected(_));
        let backlog_opened = if refused && call.is_probe() && call.group == Group::Backlog {
            domain.backlog_circuit.record_failure_without_backoff(now, pause, &mut self.draw);
            false
        } else {
            domain.backlog_circuit.record_failure(now, pause, &mut self.draw)
        };
        // A call that started before the circuit opened does not count as its probe.
        let tests_new_events = call.group == Group::New && (was_closed || call.is_probe());
        let opened = (tests_new_events || pause.is_some())
            && domain.new_circuit.record_failure(now, pause, &mut self.draw);
        if opened && was_closed {
            // The events that are already waiting become the backlog.
            domain.backlog_until = Some(now);
            // The first event that arrives from now on is the probe, unless the receiver asked for a pause.
            domain.new_circuit.mark_available(now);
        }
        let has_recent_success = domain.evidence.has_success_since(now.minus(LOGGED_WITHOUT_SUCCESS));
        if opened || (backlog_opened && !has_recent_success) {
            let event_type = &publish.pending.event.event_type;
            if !domain.fails_alone() {
                self.report(Report::CircuitOpened(name.clone(), failure.why.clone()));
            } else if self.log_limiter.should_log(now, Some(name), event_type) {
                self.report(Report::Paused(
                    route_scope(name, event_type, &publish.route.key),
                    failure.why.clone(),
                ));
            }
        }
    }

    /// Updates the totals, and logs an event that is unroutable or fails while others succeed.
    fn note_failure(&mut self, now: Monotonic, publish: &InFlight, failure: &Failure, strike: bool) {
        match failure.kind {
            Kind::Unsent | Kind::Refused => self.totals.refused += 1,
            Kind::Unknown => self.totals.unknown += 1,
            Kind::Unroutable => self.totals.unroutable += 1,
            Kind::Busy | Kind::Rejected(_) => {}
        }
        let name = &publish.route.destination;
        let event = &publish.pending.event;
        let unroutable = matches!(failure.kind, Kind::Unroutable);
        if (strike || unroutable) && self.log_limiter.should_log(now, Some(name), &event.event_type) {
            let report = if strike { Report::Accused } else { Report::Unroutable };
            self.report(report(event.id.clone(), name.clone(), failure.why.clone()));
        }
    }
}
