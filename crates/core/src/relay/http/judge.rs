//! Decides what happens to an event after its HTTP call. A failure leads to a retry, a release, or a dead letter.
//!
//! The status code does not show whether the event or the provider is at fault, so `evidence.rs` compares
//! events. A *strike* is a repeated failure of an event while other events succeed. Unless the user has set a limit,
//! only a strike counts as an attempt. An event is *proven* to be the cause after several. Other failures count towards the
//! circuit breakers of the event's failure domain (`domain.rs` and `docs/internals/decisions/0014`).
//!
//! A *domain* is a set of a destination's events that are expected to fail together. Its *backlog* is the untried
//! events that were already waiting during an outage. A failure can count towards three circuits:
//!
//! | Circuit | Admits | Counts |
//! |---|---|---|
//! | `backlog_circuit` | the domain's backlog and retries | every failure that counts against the domain |
//! | `new_circuit` | the domain's new events | the failure of a new event, or a `Retry-After` |
//! | the destination's | all calls | a `Retry-After`, but for pushes only if all types fail, and never a 429 |

use std::sync::Arc;
use std::time::Duration;

use crate::answer::Ending;
use crate::failure::reason::NO_RESPONSE;
use crate::failure::{FailureReason, FailureVerdict};
use crate::lease::{Pending, PublishId};
use crate::outcome::{Outcome, UnknownReason};
use crate::relay::cooperation::route_circuits::route_scope;
use crate::relay::destination::InFlight;
use crate::relay::failures::circuit::capped_retry_after;
use crate::relay::failures::recall::SHORT_WAIT;
use crate::relay::path::judge::DeadLetterWhen;
use crate::relay::{Relay, Report};
use crate::retry::{UnroutablePolicy, exhausted_reason};
use crate::settle::Transition;
use crate::time::{Monotonic, RandomSource};

use super::domain::{EventGroup, FailureDomain, RECENT_SUCCESS};
use super::evidence::FailedCall;
use super::state::{CallRole, SILENCE_MAX};
use crate::safeguard::Safeguard;

/// Maximum interval between checks of an in-doubt call, unless the provider needs longer.
const IN_DOUBT_POLL: Duration = Duration::from_mins(1);

/// A failure that either the event or the provider may have caused.
#[derive(Debug)]
struct CallFailure {
    why: String,
    kind: FailureKind,
    retry_after: Option<Duration>,
}

#[derive(Debug)]
enum FailureKind {
    /// The request was not sent, so its content is not the cause.
    Unsent,
    /// The provider answered with an error, and did nothing.
    Refused,
    /// The handler of a push answered 429.
    RateLimited,
    /// The handler of a push answered 500.
    HandlerError,
    /// The call may have had its effect.
    Unknown,
    Unroutable,
    /// The provider is still processing an earlier call, or a handler asks for a later retry. That is no outage.
    Busy,
    /// The provider rejected the request with a status that may affect all events. The answer is recorded if
    /// the event becomes a dead letter.
    Rejected(Arc<Ending>),
}

/// How a failure counts against its event.
#[derive(Clone, Copy, Debug)]
struct Blame {
    counts_attempt: bool,
    /// The event has failed again after another one succeeded.
    is_strike: bool,
    /// The event may become a dead letter.
    is_proven: bool,
}

/// Returns true if a rejection dead-letters its event without further evidence: 402 at once, and 400, 409, 413 and
/// 422 on a retry. Other statuses, such as 415, may affect all events because of the config. `ending` holds the
/// provider's answer.
fn is_final(ending: &Ending, attempt: u32) -> bool {
    let repeated = attempt > 1;
    matches!((ending.answer.status, repeated), (Some(402), _) | (Some(400 | 409 | 413 | 422), true))
        && !Safeguard::DeclineIsFinal.is_disabled_by_test()
}

/// Returns true if the rejection would be final on a retry.
fn is_final_on_retry(ending: &Ending) -> bool {
    is_final(ending, u32::MAX)
}

impl CallFailure {
    fn refusal(why: String, retry_after: Option<Duration>, is_push: bool) -> Self {
        match FailureReason::parse(&why) {
            // Without `Retry-After`, the circuit's own backoff decides the length of the pause.
            reason if is_push && reason.http_status() == Some(429) => Self {
                why,
                kind: FailureKind::RateLimited,
                retry_after: retry_after.or(Some(Duration::ZERO)),
            },
            FailureReason::Answered(_) => Self { why, kind: FailureKind::Refused, retry_after },
            _ => Self { why, kind: FailureKind::Unsent, retry_after },
        }
    }

    /// Some failed first attempts do not count against their domain, so that bad events do not hide the healthy ones.
    fn is_tolerated(&self, now: Monotonic, call: CallRole, domain: &mut FailureDomain) -> bool {
        let is_tolerable = match (&self.kind, call.group) {
            (FailureKind::Unsent, _) | (_, EventGroup::Retry) => false,
            (FailureKind::HandlerError, EventGroup::New | EventGroup::Backlog) => !call.is_probe(),
            (kind, EventGroup::Backlog) => {
                domain.may_search_backlog(now, matches!(kind, FailureKind::Unknown))
            }
            (_, EventGroup::New) => false,
        };
        is_tolerable && self.retry_after.is_none() && domain.tolerate_failure()
    }

    fn in_doubt(unknown: &UnknownReason, is_push: bool) -> Self {
        let (cause, retry_after) = match unknown {
            UnknownReason::Inconclusive(answer) => (answer.clone(), None),
            UnknownReason::Answered { retry_after, .. } => (unknown.to_string(), *retry_after),
            UnknownReason::ConfirmTimedOut => (NO_RESPONSE.into(), None),
            UnknownReason::ConnectionLost(_)
            | UnknownReason::ChannelClosed(_)
            | UnknownReason::PartitionFailed(_)
            | UnknownReason::Abandoned => (unknown.to_string(), None),
        };
        let is_handler_error = is_push && FailureReason::parse(&cause).http_status() == Some(500);
        let kind = if is_handler_error { FailureKind::HandlerError } else { FailureKind::Unknown };
        Self { why: FailureReason::Unknown(&cause).into(), kind, retry_after }
    }
}

/// Returns whether the request has reached the provider, which the adapter states in its reason.
fn is_answer(reason: &str) -> bool {
    matches!(FailureReason::parse(reason), FailureReason::Answered(_))
}

impl<D: RandomSource> Relay<D> {
    pub(crate) fn judge_call(&mut self, now: Monotonic, id: PublishId, publish: InFlight, outcome: Outcome) {
        let name = &publish.route.destination.clone();
        let http = self.http(name);
        let call = http.calls[&id];
        if !http.kept.contains_key(&id) {
            http.calls.remove(&id);
        }
        self.settle_call(now, publish, call, outcome);

        // A probe that neither closed nor reopened its circuit was inconclusive, so allow another.
        if call.is_probe() {
            self.http(name)[call.domain].circuit_of(call.group).probe_withdrawn(now);
        }
    }

    fn settle_call(&mut self, now: Monotonic, publish: InFlight, call: CallRole, outcome: Outcome) {
        let name = &publish.route.destination;
        let event = &publish.pending.event.id;
        let failure = match outcome {
            // These outcomes need no comparison with other calls.
            Outcome::Confirmed(proof) => {
                self.record_answer(now, &publish, call);
                let domain = &mut self.http(name)[call.domain];
                domain.throughput.record(now, now.since(call.started), publish.pending.age);
                domain.evidence.record_success(now, event, call.started);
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
                let why = FailureReason::Unknown(&unknown.to_string()).to_string();
                return self.push_settlement(now, publish.pending.release(Duration::ZERO, why));
            }

            // Either the event or the provider may have caused these.
            Outcome::Refused { reason, retry_after } => {
                CallFailure::refusal(reason, retry_after, self.routes.is_push(&publish.pending.event, name))
            }
            Outcome::PartRefused { part, cause } => CallFailure::refusal(part.describe(&cause), None, false),
            Outcome::Unroutable { text, .. } => CallFailure {
                why: FailureReason::Unroutable(&text).into(),
                kind: FailureKind::Unroutable,
                retry_after: None,
            },
            Outcome::Declined { reason, ending, .. } => {
                CallFailure { why: reason, kind: FailureKind::Rejected(ending), retry_after: None }
            }
            Outcome::Doubtful { reason, again } => {
                CallFailure { why: reason, kind: FailureKind::Busy, retry_after: again }
            }
            Outcome::Unknown(unknown) => {
                CallFailure::in_doubt(&unknown, self.routes.is_push(&publish.pending.event, name))
            }
        };
        self.call_failed(now, publish, call, failure);
    }

    /// Records that the provider has answered, even with a rejection. That closes its circuits, and may wake the rows
    /// that have waited for its recovery.
    fn record_answer(&mut self, now: Monotonic, publish: &InFlight, call: CallRole) {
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
    fn call_failed(&mut self, now: Monotonic, publish: InFlight, call: CallRole, failure: CallFailure) {
        let failure = CallFailure { why: self.reason_for(&publish, failure.why), ..failure };
        let name = &publish.route.destination;
        let blame = self.blame_event(now, &publish, call, &failure);

        self.http(name).schedule.invalidate();
        if !matches!(failure.kind, FailureKind::Busy) {
            let domain = &mut self.http(name)[call.domain];
            domain.record_failure(now, call);
            // A failure that does not point to the event counts against its domain.
            if !(blame.is_strike || blame.is_proven || failure.is_tolerated(now, call, domain)) {
                self.count_against_domain(now, &publish, call, &failure);
            }
        }
        self.note_failure(now, &publish, &failure, blame.is_strike);

        let to = self.choose_transition(&publish, &failure, blame);
        let to = self.wait_for_handler(&publish, call, to);
        let event = &publish.pending.event.id;
        if let Transition::Retry { delay, .. } | Transition::Release { delay, .. } = to {
            self.http(name).record_release(now, event, delay);
        } else {
            self.http(name)[call.domain].evidence.forget_event(event);
        }

        let settlement = publish.pending.settle(to);
        let settlement = if let FailureKind::Rejected(ending) = failure.kind {
            settlement.declined(ending)
        } else {
            settlement
        };
        self.push_settlement(now, settlement);
    }

    /// Adds a failure to the evidence, and decides how it counts against its event.
    fn blame_event(
        &mut self,
        now: Monotonic,
        publish: &InFlight,
        call: CallRole,
        failure: &CallFailure,
    ) -> Blame {
        let name = &publish.route.destination;
        let Pending { event, attempt, .. } = &publish.pending;
        let is_requested_wait = failure.retry_after.is_some() && self.routes.is_push(event, name);
        let may_count = !matches!(failure.kind, FailureKind::Unsent) && !is_requested_wait;
        let has_limit = may_count && self.routes.has_attempt_limit(event, name);

        let http = self.http(name);
        let domain = &mut http[call.domain];
        domain.has_attempt_limit = has_limit;
        let last_failure = domain.evidence.last_failure(&event.id, *attempt).map(|failed| failed.at);
        let is_strike =
            may_count && call.provider_works_for_others && !Safeguard::StrikeCounts.is_disabled_by_test();
        let failed = FailedCall {
            event: &event.id,
            attempt: *attempt,
            error: &failure.why,
            started: call.started,
            strike: is_strike,
            in_doubt: matches!(failure.kind, FailureKind::Unknown | FailureKind::HandlerError),
            asks_to_wait: failure.retry_after.is_some() && !matches!(failure.kind, FailureKind::Busy),
        };
        let is_proven = domain.evidence.record_failure(now, failed) == FailureVerdict::Poison && may_count;
        if !has_limit {
            return Blame { counts_attempt: is_strike, is_strike, is_proven };
        }

        // With the user's own limit, a success of any type is enough. A first failure counts too, but makes no dead
        // letter, because an outage may have just begun.
        let counts_attempt =
            http.has_success_since(last_failure.unwrap_or(call.started.minus(RECENT_SUCCESS)));
        let is_strike = counts_attempt && last_failure.is_some();
        Blame { counts_attempt, is_strike, is_proven: is_strike }
    }

    /// A retry counts the attempt, and a release does not.
    fn choose_transition(&mut self, publish: &InFlight, failure: &CallFailure, blame: Blame) -> Transition {
        let name = &publish.route.destination;
        let Pending { ref event, attempt, age, .. } = publish.pending;
        let policy = self.retry_policy(event, name);
        let why = failure.why.clone();
        let is_busy = matches!(failure.kind, FailureKind::Busy);

        // A handler gets the delay that it requests, unless that is too short to replace the backoff.
        let mut asked = failure.retry_after.map(capped_retry_after);
        if self.routes.is_push(event, name)
            && let Some(delay) = asked.take()
            && delay >= SHORT_WAIT
        {
            return Transition::Release { delay, why };
        }

        // An attempt that does not count never lengthens the backoff. No circuit slows these rows down, so their age does.
        let backs_off_by_age = !blame.counts_attempt
            && (blame.is_proven || is_busy)
            && !Safeguard::AgeBackoff.is_disabled_by_test();
        let backoff = policy.refused_delay(
            attempt,
            if backs_off_by_age { age } else { Duration::ZERO },
            &mut self.draw,
        );
        let wait = |delay: Duration| delay.max(asked.unwrap_or_default());

        // These failures are dead-lettered once proven, whatever attempts are left.
        let skips_retries = match failure.kind {
            FailureKind::Rejected(_) => true,
            FailureKind::Unroutable => policy.unroutable == UnroutablePolicy::Dead,
            FailureKind::Unsent
            | FailureKind::Refused
            | FailureKind::RateLimited
            | FailureKind::HandlerError
            | FailureKind::Unknown
            | FailureKind::Busy => false,
        };
        let is_out_of_attempts = skips_retries || policy.exhausted(attempt, age);

        match (blame.counts_attempt, is_out_of_attempts) {
            (true, true) if blame.is_proven => {
                Transition::Dead { reason: if skips_retries { why } else { exhausted_reason(attempt, &why) } }
            }
            // Out of attempts, but not proven yet. The further strikes do not raise the count beyond its limit.
            (true, true) => Transition::Release { delay: wait(backoff), why },
            (true, false) => Transition::Retry { delay: wait(backoff), why },
            (false, _) if is_busy => Transition::Release { delay: wait(backoff.min(IN_DOUBT_POLL)), why },
            (false, _) => Transition::Release { delay: asked.unwrap_or(backoff), why },
        }
    }

    /// Counts a failure towards the backlog's circuit, and towards the circuit for new events if it was the
    /// call of a new event or had a `Retry-After`.
    fn count_against_domain(
        &mut self,
        now: Monotonic,
        publish: &InFlight,
        call: CallRole,
        failure: &CallFailure,
    ) {
        let name = &publish.route.destination;
        let destination = self.destinations.get_mut(name).expect("routes only name configured destinations");
        destination.note_cause(&failure.why);
        let http = destination.policy.http_mut();
        http.last_answer.take_if(|_| matches!(failure.kind, FailureKind::Unsent));
        let are_other_types_down = http.are_other_types_down(call.domain);
        let domain = &mut http[call.domain];
        domain.is_rate_limited = matches!(failure.kind, FailureKind::RateLimited);
        domain.unavailable_reason.clone_from(&destination.unavailable_reason);
        let was_closed = domain.new_circuit.is_healthy();

        // A `Retry-After` pauses the domain, unless this provider is known to send it for single events.
        let pause = failure.retry_after.filter(|_| !(was_closed && domain.evidence.delays_single_events()));
        domain.pause(now, pause.map(capped_retry_after).unwrap_or_default());
        if pause.is_some()
            && are_other_types_down
            && !domain.is_rate_limited
            && !Safeguard::EndpointPause.is_disabled_by_test()
        {
            destination.circuit.record_failure(now, pause, &mut self.draw);
        }

        // A rejected first attempt leaves nothing in doubt, so keep searching for a healthy event.
        let refused =
            matches!(failure.kind, FailureKind::Refused | FailureKind::Unroutable | FailureKind::Rejected(_))
                && !Safeguard::QuickProbes.is_disabled_by_test();
        let backlog_opened = if refused && call.is_probe() && call.group == EventGroup::Backlog {
            domain.backlog_circuit.record_failure_without_backoff(now, pause, &mut self.draw);
            false
        } else {
            domain.backlog_circuit.record_failure(now, pause, &mut self.draw)
        };

        // A call that started before the circuit opened does not count as its probe.
        let tests_new_events = call.group == EventGroup::New && (was_closed || call.is_probe());
        let opened = (tests_new_events || pause.is_some())
            && domain.new_circuit.record_failure(now, pause, &mut self.draw);
        if opened && was_closed {
            // The events that are already waiting become the backlog.
            domain.backlog_until = Some(now);
        }

        // The backlog's circuit often opens while new events succeed, which is not worth a log line.
        let has_recent_success = domain.evidence.has_success_since(now.minus(SILENCE_MAX));
        if opened || (backlog_opened && !has_recent_success) {
            let event_type = &publish.pending.event.event_type;
            if !http.fails_alone(now, call.domain) {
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
    fn note_failure(&mut self, now: Monotonic, publish: &InFlight, failure: &CallFailure, strike: bool) {
        match failure.kind {
            FailureKind::Unsent | FailureKind::Refused | FailureKind::RateLimited => self.totals.refused += 1,
            FailureKind::Unknown | FailureKind::HandlerError => self.totals.unknown += 1,
            FailureKind::Unroutable => self.totals.unroutable += 1,
            FailureKind::Busy | FailureKind::Rejected(_) => {}
        }
        let name = &publish.route.destination;
        let event = &publish.pending.event;
        let unroutable = matches!(failure.kind, FailureKind::Unroutable);
        if (strike || unroutable) && self.log_limiter.should_log(now, Some(name), &event.event_type) {
            let report = if strike { Report::Accused } else { Report::Unroutable };
            self.report(report(event.id.clone(), name.clone(), failure.why.clone()));
        }
    }
}
