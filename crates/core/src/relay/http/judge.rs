//! Decides what happens to an event after its HTTP call.
//!
//! | The call | Is an attempt | Delays |
//! |---|---|---|
//! | was not sent | no | the destination |
//! | got a handler's 429, or a `Retry-After` that concerns all calls | no | its type |
//! | found the event busy, or its handler asks for a later retry | only the latter, under a user's limit | its event |
//! | failed in a handler that has its own limit | yes, but only the handler gives up | its event, as the handler asks |
//! | was still running at the shutdown's deadline | only a push | nothing |
//! | failed in any other way | yes | its event |
//!
//! A status does not show whether the event or the receiver is at fault. So attempts alone make no dead letter: enough of
//! them must also *count* against the event, because other events have succeeded meanwhile (`docs/internals/decisions/0014`).

use std::sync::Arc;
use std::time::Duration;

use crate::answer::Ending;
use crate::failure::FailureReason;
use crate::failure::reason::{HANDLER_SLOW, NO_RESPONSE};
use crate::lease::{Pending, PublishId};
use crate::outcome::{FailedAnswer, FailureKind, Outcome, UnknownReason};
use crate::ports::PublishMode;
use crate::relay::destination::InFlight;
use crate::relay::failures::circuit::capped_retry_after;
use crate::relay::failures::recall::Waits;
use crate::relay::path::judge::DeadLetterWhen;
use crate::relay::{CallTrouble, Relay, Report};
use crate::retry::{RetryPolicy, UnroutablePolicy, exhausted_reason};
use crate::route::DestinationName;
use crate::safeguard::Safeguard;
use crate::settle::{Settlement, Transition};
use crate::time::{Monotonic, RandomSource};

use super::state::{Call, Counted, FAILURES_TO_OPEN, HttpPolicy, PAUSE_MAX, Pause};

/// The longest wait of a row that no success would wake: an in-doubt call, or a retry in a table without room for a mark.
const UNMARKED_WAIT_MAX: Duration = Duration::from_mins(1);
/// The longest pause of a type of pushes. A gateway may ask for hours.
const TYPE_PAUSE_MAX: Duration = Duration::from_mins(1);
/// The longest wait that a handler can choose for one event. It equals the longest delay of the client packages' events.
const OWN_DELAY_MAX: Duration = Duration::from_hours(365 * 24);
/// How long a timeout makes the newest events of its type go first.
const HANG_MEMORY: Duration = Duration::from_mins(1);
/// How long a successful probe does. Older events may open the circuit again at once.
const PROBE_MEMORY: Duration = Duration::from_secs(1);
/// A dead letter needs as many counted failures as the policy has attempts, within these bounds. An outage counts once at
/// most, so three of them make none.
const COUNTED_MIN: u32 = 4;
const COUNTED_MAX: u32 = 10;

/// A failed attempt, which either the event or the receiver may have caused.
#[derive(Debug, Default)]
struct FailedAttempt {
    why: String,
    status: Option<u16>,
    /// The answer's `Retry-After`.
    delay_min: Duration,
    /// Whether [`COUNTED_MIN`] counted failures make a dead letter, whatever attempts are left.
    skips_retries: bool,
    /// Whether the receiver has certainly done nothing, and has not asked for fewer calls.
    is_refusal: bool,
}

/// Returns true if a rejection dead-letters its event without further evidence: 402 at once, and 400, 409, 413 and
/// 422 on a retry. Other statuses, such as 415, may affect all events because of the config.
fn is_final(ending: &Ending, attempt: u32) -> bool {
    let repeated = attempt > 1;
    matches!((ending.answer.status, repeated), (Some(402), _) | (Some(400 | 409 | 413 | 422), true))
        && !Safeguard::DeclineIsFinal.is_disabled_by_test()
}

fn is_final_on_retry(ending: &Ending) -> bool {
    is_final(ending, u32::MAX)
}

/// Returns how many failures must count against an event of this `age` for a dead letter.
fn counted_needed(policy: &RetryPolicy, age: Duration) -> u32 {
    let is_too_old = policy.max_age.is_some_and(|age_max| age >= age_max);
    if is_too_old { COUNTED_MIN } else { policy.attempts_max.clamp(COUNTED_MIN, COUNTED_MAX) }
}

impl HttpPolicy {
    /// Records an answer which shows that the receiver works. `settlements` counts all that the relay has queued.
    fn record_answer(&mut self, now: Monotonic, call: &Call, settlements: u64) {
        let was_paused = std::mem::take(&mut self.pause).count > 0;
        self.failures = 0;
        self.probes = 0;

        // A `Retry-After` stays in force, because this call may have begun before it.
        let health = self.health_mut(&call.lane);
        health.first_failures = 0;
        let had_failed = std::mem::take(&mut health.failures) > 0;
        if now >= health.pause.until {
            health.pause = Pause::default();
        }
        self.early.record_success(now, was_paused || had_failed, settlements);
    }

    pub(super) fn record_success(&mut self, now: Monotonic, call: &Call, settlements: u64) {
        if self.is_provider_down() && !call.lane.is_retry && self.type_of(&call.lane).health.is_none() {
            self.type_of(&call.lane).newest_until = now.plus(PROBE_MEMORY);
        }
        self.record_answer(now, call, settlements);
        self.counted.remove(&call.event);
        if !call.lane.is_retry {
            let health = self.health_mut(&call.lane);
            health.first_successes = health.first_successes.saturating_add(1);
            health.first_success_at = now;
        }
    }

    fn history(&self, call: &Call, pending: &Pending) -> Counted {
        // An operator has requeued the event if it has fewer attempts than counted failures.
        let known = self.counted.get(&call.event).filter(|counted| counted.failures < pending.attempt);
        known.copied().unwrap_or(Counted { failures: 0, last_at: call.started.minus(pending.age) })
    }

    /// Records a provider's `Retry-After`. Returns true if it concerns only this event, which fails again while others work.
    fn record_pause_request(&mut self, now: Monotonic, call: &Call, pending: &Pending) -> bool {
        let before = self.history(call, pending);
        let has_failed = call.lane.is_retry || self.counted.get(&call.event).is_some();
        if has_failed && self.health_mut(&call.lane).has_worked_since(before.last_at) {
            return true;
        }
        self.counted.record(now, call.event.clone(), Counted { last_at: now, ..before });
        false
    }

    /// Records a failed attempt. Returns how many have counted against its event, and whether this one does.
    fn count_failure(&mut self, now: Monotonic, call: &Call, pending: &Pending) -> (u32, bool) {
        let before = self.history(call, pending);
        let health = self.health_mut(&call.lane);
        health.record_failure(&call.lane);
        let counts =
            health.has_worked_since(before.last_at) || Safeguard::CountNeedsSuccess.is_disabled_by_test();
        let counts = counts && !Safeguard::FailureCounts.is_disabled_by_test();

        let failures = before.failures + u32::from(counts);
        if failures > 0 {
            self.counted.record(now, call.event.clone(), Counted { failures, last_at: now });
        } else {
            self.counted.remove(&call.event);
        }
        (failures, counts)
    }
}

impl<D: RandomSource> Relay<D> {
    pub(crate) fn judge_call(&mut self, now: Monotonic, id: PublishId, publish: InFlight, outcome: Outcome) {
        let name = &publish.route.destination.clone();
        let settlements = self.settler.queued_results;
        let unroutable = self.retry_policy(&publish.pending.event, name).unroutable;
        self.lane_claims.has_freed_slot = true;
        if publish.mode == PublishMode::Quarantine {
            self.suspect.settled_with = Some(settlements + 1);
        }
        let http = self.http(name);
        let call = http.calls[&id].clone();
        if call.kept_until.is_none() {
            http.end_call(now, id);
        }

        let settlement = match outcome {
            Outcome::Confirmed(proof) => {
                http.record_success(now, &call, settlements);
                return self.settle_confirmed(now, publish, proof);
            }
            // The adapter has rejected the request before sending it, so the receiver has not answered.
            Outcome::Rejected { reason } => return self.settle_rejected(now, publish, reason),
            Outcome::Declined { reason, ending, for_good } if for_good || is_final_on_retry(&ending) => {
                http.record_answer(now, &call, settlements);
                return self.settle_declined(now, publish, reason, ending, for_good);
            }
            Outcome::Doubtful { reason, again } => return self.settle_in_doubt(now, publish, reason, again),

            Outcome::Refused { reason, retry_after } => {
                self.pause_destination(now, publish, reason, retry_after)
            }
            Outcome::PartRefused { part, cause } => {
                self.pause_destination(now, publish, part.describe(&cause), None)
            }
            Outcome::Failed(answer) => self.judge_answer(now, publish, &call, answer),
            Outcome::Unknown(unknown) => self.judge_silence(now, publish, &call, &unknown),
            Outcome::Declined { reason, ending, .. } => {
                let attempt = FailedAttempt {
                    why: reason,
                    status: ending.answer.status,
                    skips_retries: true,
                    is_refusal: true,
                    ..FailedAttempt::default()
                };
                self.judge_attempt(now, publish, &call, attempt).declined(ending)
            }
            Outcome::Unroutable { code, text } => {
                self.totals.unroutable += 1;
                let why = FailureReason::Unroutable(&text).to_string();
                if self.log_limiter.should_log(now, Some(name), &call.lane.event_type) {
                    self.report(Report::Unroutable(call.event.clone(), name.clone(), why.clone()));
                }
                let skips_retries = unroutable == UnroutablePolicy::Dead;
                self.judge_attempt(
                    now,
                    publish,
                    &call,
                    FailedAttempt {
                        why,
                        status: Some(code),
                        skips_retries,
                        is_refusal: true,
                        ..FailedAttempt::default()
                    },
                )
            }
        };
        self.push_settlement(now, settlement);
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
                    delay: backoff.min(UNMARKED_WAIT_MAX).max(capped_retry_after(again)),
                    why: reason,
                }
            }
            None => Transition::Dead { reason },
        };
        self.push_settlement(now, publish.pending.settle(to));
    }

    /// Judges a request that was not sent.
    fn pause_destination(
        &mut self,
        now: Monotonic,
        publish: InFlight,
        why: String,
        retry_after: Option<Duration>,
    ) -> Settlement {
        let name = &publish.route.destination;
        self.totals.refused += 1;
        self.count_towards_outage(now, name, None, &why);
        let destination = self.destinations.get_mut(name).expect("routes only name configured destinations");
        destination.note_cause(&why);
        let pause = &mut destination.policy.http_mut().pause;
        if !Safeguard::UnsentPauses.is_disabled_by_test() {
            pause.extend(now, retry_after.map(capped_retry_after).unwrap_or_default(), &mut self.draw);
        }
        pause.reason.clone_from(&destination.unavailable_reason);

        // The delay grows with the age, so that one request that can never be sent pauses the others only rarely.
        let delay = pause.until.since(now).max(publish.pending.age.min(PAUSE_MAX));
        let mark = if retry_after.is_none() { self.waiting_mark(name) } else { String::new() };
        publish.pending.release(delay, why + &mark)
    }

    fn judge_answer(
        &mut self,
        now: Monotonic,
        publish: InFlight,
        call: &Call,
        answer: FailedAnswer,
    ) -> Settlement {
        let FailedAnswer { reason: why, status, retry_after, kind, .. } = answer;
        let name = &publish.route.destination;
        let Pending { ref event, age, .. } = publish.pending;
        let delay = retry_after.map(capped_retry_after).unwrap_or_default();
        let own_delay = retry_after.unwrap_or_default().min(OWN_DELAY_MAX);
        match kind {
            FailureKind::Refused => self.totals.refused += 1,
            FailureKind::InDoubt => self.totals.unknown += 1,
            FailureKind::RetryLater if self.routes.has_attempt_limit(event, name) => {
                return self.retry_within_limit(publish, own_delay, why);
            }
            FailureKind::RetryLater | FailureKind::NotRun => return publish.pending.release(own_delay, why),
            // The handler's limit bounds these calls, so they do not slow the retries of their type.
            FailureKind::OwnBackoff => {
                return publish.pending.settle(Transition::Retry { delay: own_delay, why });
            }
            FailureKind::GivenUp => {
                return publish.pending.settle(Transition::Dead { reason: why }).unblocking();
            }
        }
        // A provider's plain 429 may concern only this event, such as its recipient.
        let is_push = self.routes.is_push(event, name);
        let asks_for_pause = retry_after.is_some() || is_push && status == 429;
        let is_own = !asks_for_pause
            || !is_push && self.http(name).record_pause_request(now, call, &publish.pending)
            || Safeguard::AnswerPauses.is_disabled_by_test();
        if is_own {
            let is_refusal = kind == FailureKind::Refused && status != 429;
            let attempt = FailedAttempt {
                why,
                status: Some(status),
                delay_min: delay,
                skips_retries: false,
                is_refusal,
            };
            return self.judge_attempt(now, publish, call, attempt);
        }

        if status != 429 {
            self.count_towards_outage(now, name, Some(status), &why);
        }
        let destination = self.destinations.get_mut(name).expect("routes only name configured destinations");
        destination.note_cause(&why);
        let http = destination.policy.http_mut();
        http.pause.count = 0;
        http.type_of(&call.lane).answers = 0;
        let health = http.health_mut(&call.lane);
        if !is_push {
            health.record_failure(&call.lane);
        }
        let pause = &mut health.pause;
        pause.extend(now, if is_push { delay.min(TYPE_PAUSE_MAX) } else { delay }, &mut self.draw);
        pause.reason.clone_from(&destination.unavailable_reason);

        // A provider may answer like this whenever it gets one event, which then must not come back for each probe.
        let delay =
            pause.until.since(now).max(if is_push { Duration::ZERO } else { age.min(UNMARKED_WAIT_MAX) });
        self.report_for_type(now, name, call, CallTrouble::TypePaused, Some(status), &why);
        publish.pending.release(delay, why)
    }

    /// Judges a call that got no answer.
    fn judge_silence(
        &mut self,
        now: Monotonic,
        publish: InFlight,
        call: &Call,
        unknown: &UnknownReason,
    ) -> Settlement {
        self.totals.unknown += 1;
        let cause = match unknown {
            // An event's first timeout is no problem yet, because its handler may only be slow.
            UnknownReason::ConfirmTimedOut if call.kept_until.is_some() && !call.lane.is_retry => {
                HANDLER_SLOW.into()
            }
            UnknownReason::ConfirmTimedOut => NO_RESPONSE.into(),
            UnknownReason::Inconclusive(cause) => cause.clone(),
            UnknownReason::ConnectionLost(_)
            | UnknownReason::ChannelClosed(_)
            | UnknownReason::PartitionFailed(_)
            | UnknownReason::Abandoned => unknown.to_string(),
        };
        let why = FailureReason::Unknown(&cause).to_string();
        if *unknown == UnknownReason::Abandoned {
            // A handler has run, and its package must not take the next push for the first one.
            return if self.routes.is_push(&publish.pending.event, &publish.route.destination) {
                self.retry_within_limit(publish, Duration::ZERO, why)
            } else {
                publish.pending.release(Duration::ZERO, why)
            };
        }

        if *unknown == UnknownReason::ConfirmTimedOut {
            self.http(&publish.route.destination).type_of(&call.lane).newest_until = now.plus(HANG_MEMORY);
        }
        self.judge_attempt(now, publish, call, FailedAttempt { why, ..FailedAttempt::default() })
    }

    /// Settles a run that has neither succeeded nor failed. It is an attempt, which only a user's limit makes the last.
    fn retry_within_limit(&self, publish: InFlight, delay: Duration, why: String) -> Settlement {
        let name = &publish.route.destination;
        let Pending { ref event, attempt, age, .. } = publish.pending;
        if self.routes.has_attempt_limit(event, name)
            && self.retry_policy(event, name).exhausted(attempt, age)
        {
            return publish.pending.settle(Transition::Dead { reason: exhausted_reason(attempt, &why) });
        }
        publish.pending.settle(Transition::Retry { delay, why })
    }

    /// Chooses between a retry and a dead letter.
    fn judge_attempt(
        &mut self,
        now: Monotonic,
        publish: InFlight,
        call: &Call,
        failed: FailedAttempt,
    ) -> Settlement {
        let FailedAttempt { mut why, status, delay_min, skips_retries, is_refusal } = failed;
        let name = &publish.route.destination;
        let Pending { ref event, attempt, age, .. } = publish.pending;
        let policy = self.retry_policy(event, name);
        let has_limit =
            self.routes.has_attempt_limit(event, name) && !Safeguard::UserLimit.is_disabled_by_test();
        self.count_towards_outage(now, name, status, &why);

        let destination = self.destinations.get_mut(name).expect("routes only name configured destinations");
        destination.note_cause(&why);
        let http = destination.policy.http_mut();
        http.pause.count = 0;
        let (counted, counts) = http.count_failure(now, call, &publish.pending);
        http.health_mut(&call.lane).is_refusing =
            is_refusal && !Safeguard::RefusalsPass.is_disabled_by_test();
        let state = http.type_of(&call.lane);
        let is_provider = state.health.is_none();
        if is_provider {
            // Rows that were claimed ahead would only wait if the circuit opens.
            state.answers = 0;
        }
        if is_provider && http.is_provider_down() {
            http.provider.pause.extend(now, Duration::ZERO, &mut self.draw);
            http.provider.pause.reason.clone_from(&destination.unavailable_reason);
        }
        let handler_wait = call.kept_until.map(|_| http.handler_wait());
        if counts || http.health_mut(&call.lane).failures >= FAILURES_TO_OPEN && !http.is_down(now) {
            let trouble = if counts { CallTrouble::EventFails } else { CallTrouble::TypeFails };
            self.report_for_type(now, name, call, trouble, status, &why);
        }

        let needed = if skips_retries { COUNTED_MIN } else { counted_needed(&policy, age) };
        let is_proven = counts && (counted >= needed || Safeguard::RepeatedFailures.is_disabled_by_test());
        if is_proven && skips_retries {
            return publish.pending.settle(Transition::Dead { reason: why });
        }
        if (is_proven || has_limit) && policy.exhausted(attempt, age) {
            return publish.pending.settle(Transition::Dead { reason: exhausted_reason(attempt, &why) });
        }

        let doublings = if Safeguard::BackoffDoubles.is_disabled_by_test() { 1 } else { attempt };
        let mut delay = policy.delay(doublings, &mut self.draw);
        let may_start_early = !has_limit && (counted == 0 || Safeguard::CountedWaits.is_disabled_by_test());
        if may_start_early && self.waits == Waits::Short {
            delay = delay.min(UNMARKED_WAIT_MAX);
        }
        if let Some(wait) = handler_wait {
            delay = delay.max(wait);
            why.push_str(&self.handler_mark(&call.event));
        } else if !delay_min.is_zero() {
            delay = delay.max(delay_min);
        } else if may_start_early {
            why.push_str(&self.waiting_mark(name));
        }
        publish.pending.settle(Transition::Retry { delay, why })
    }

    /// Returns whether a failure of the call that now starts would make a dead letter, unless its type breaks meanwhile.
    pub(crate) fn is_last_attempt(&mut self, name: &DestinationName, pending: &Pending) -> bool {
        let Pending { ref event, attempt, age, .. } = *pending;
        let policy = self.retry_policy(event, name);
        let counted = self.http(name).counted.get(&event.id).map_or(0, |counted| counted.failures);
        (counted + 1 >= counted_needed(&policy, age) || self.routes.has_attempt_limit(event, name))
            && policy.exhausted(attempt, age)
    }

    /// Returns the end of the reason of a row that may start early (`early.rs`).
    fn waiting_mark(&self, name: &DestinationName) -> String {
        match self.waits {
            Waits::UntilWoken => FailureReason::waiting_mark(name.as_str()),
            Waits::Short => String::new(),
        }
    }

    /// Counts a failure towards an outage of the whole destination, and reports when that begins.
    fn count_towards_outage(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        status: Option<u16>,
        why: &str,
    ) {
        let http = self.http(name);
        http.failures = http.failures.saturating_add(1);
        http.failed_at = now;
        let has_pushes = http.types.values().any(|state| state.health.is_some());
        if http.failures == FAILURES_TO_OPEN && self.log_limiter.should_log(now, Some(name), "") {
            let trouble = if has_pushes { CallTrouble::EndpointFails } else { CallTrouble::ProviderFails };
            self.report(Report::Calls {
                trouble,
                destination: name.clone(),
                event: None,
                status,
                why: why.into(),
            });
        }
    }

    fn report_for_type(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        call: &Call,
        trouble: CallTrouble,
        status: Option<u16>,
        why: &str,
    ) {
        if self.log_limiter.should_log(now, Some(name), &call.lane.event_type) {
            let event = Some((call.event.clone(), call.lane.event_type.to_string()));
            self.report(Report::Calls { trouble, destination: name.clone(), event, status, why: why.into() });
        }
    }
}
