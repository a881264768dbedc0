//! Turns a publish outcome into a row transition, and decides whether a failure counts as an attempt.
//!
//! A failure counts only if the destination was healthy at the time, so even a long outage dead-letters
//! nothing. A row is dead-lettered only if it fails again after another event succeeded on the same route
//! (`route_circuit.rs`). `http/judge.rs` handles failed HTTP calls, and `throttle.rs` slows down a route that refuses.
//!
//! `Transition::Retry` counts the attempt, and `Transition::Release` does not. A *provider* is an HTTP destination,
//! and a *probe* is the one publish that an open circuit breaker admits.
//!
//! A leader reads rows in the order of their table (`is_in_sequence`). If such a row is released because its broker
//! failed, it can *keep its place*: the later rows of its aggregate wait for it (`rewind.rs`). An event type that
//! keeps failing while others succeed *yields*, and its failed rows are then overtaken (`stall.rs`).

use std::time::Duration;

use crate::event::Event;
use crate::failure::{FailureReason, Verdict};
use crate::internal::NO_SUBSCRIBER;
use crate::lease::{Pending, PublishId};
use crate::outcome::{Outcome, Proof, UnknownReason};
use crate::ports::PublishMode;
use crate::relay::cooperation::route_circuits::route_scope;
use crate::relay::destination::{DestinationState, InFlight};
use crate::relay::failures::circuit::capped_retry_after;
use crate::relay::http::judge::{Failure, IN_DOUBT_POLL, is_final, is_final_on_retry};
use crate::relay::{Phase, Relay, Report};
use crate::retry::{RetryPolicy, UnroutablePolicy, exhausted_reason};
use crate::route::DestinationName;
use crate::safeguard::{Safeguard, is_enabled};
use crate::settle::{ReleaseCause, Transition};
use crate::source::SourceSafeguard;
use crate::time::{Monotonic, RandomSource};

/// Delay before retrying an event that was rejected for the first time.
const FIRST_RETRY: Duration = Duration::from_millis(100);
/// Minimum delay of a row whose partition is unavailable.
const PARTITION_RETRY: Duration = Duration::from_secs(1);
/// That delay doubles with the row's age up to this value, so that the retries leave time for the other partitions.
const PARTITION_RETRY_MAX: Duration = Duration::from_secs(4);
/// The delay once a partition has failed for so long that its rows lose their place. Each retry then writes the row.
const LASTING_PARTITION_RETRY: Duration = Duration::from_secs(16);

/// When to dead-letter an event that caused its own failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DeadLetterWhen {
    AtOnce,
    AfterLastAttempt,
}

fn is_partition_failure(reason: &str) -> bool {
    matches!(FailureReason::parse(reason), FailureReason::PartitionUnavailable(_))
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
        self.alone_publish.take_if(|alone| *alone == id);
        let name = publish.route.destination.clone();
        let call = publish.call;
        // `call` is set only for an HTTP destination.
        match call.and_then(|call| Some((call, Failure::of(&outcome)?))) {
            Some((call, failure)) => self.call_failed(now, publish, call, failure),
            None => self.judge_outcome(now, publish, &name, outcome),
        }
        // A probe that neither closed nor reopened its circuit was inconclusive, so allow another.
        if let Some(call) = call.filter(|call| call.is_probe()) {
            self.destination(&name).provider[call.domain].circuit_of(call.group).probe_withdrawn(now);
        }
    }

    /// Judges every outcome of a broker, and those of a provider that need no comparison with other calls.
    fn judge_outcome(&mut self, now: Monotonic, publish: InFlight, name: &DestinationName, outcome: Outcome) {
        self.destination(name).update_throttle(now, &publish, &outcome);
        match outcome {
            Outcome::Confirmed(proof) => {
                self.measure_call(now, name, publish.started);
                self.record_response(now, &publish);
                let destination = self.destination(name);
                if let Some(call) = publish.call {
                    let evidence = &mut destination.provider[call.domain].evidence;
                    evidence.record_success(now, &publish.pending.event.id, publish.started);
                }
                destination.stall.record_success(now, &publish.pending.event.id, publish.started);
                if destination.late_routes.record_success(now, &publish) {
                    destination.stall.retry_soon(now);
                }
                if let Some(route) = self.route_circuits.record_success(now, &self.routes, &publish) {
                    self.report(Report::Resumed(route));
                }
                self.push_settlement(now, publish.pending.settle(Transition::Sent(proof)));
            }
            // On a route with `subscribers = "optional"`, a message that no queue wants counts as sent.
            Outcome::Unroutable { code: NO_SUBSCRIBER, .. }
                if !self.routes.needs_subscriber(&publish.pending.event) =>
            {
                let accepted = Outcome::Confirmed(Proof::AcceptedAs { status: "NO_ROUTE" });
                self.judge_outcome(now, publish, name, accepted);
            }
            Outcome::Unroutable { code, text } => self.judge_unroutable(now, publish, name, code, &text),
            Outcome::Rejected { reason } => {
                // An HTTP request is rejected locally, before it is sent, so the provider has not responded.
                if !self.is_provider(name) {
                    self.record_response(now, &publish);
                }
                let to = self.attribute_failure(now, &publish, reason, DeadLetterWhen::AtOnce);
                self.push_settlement(now, publish.pending.settle(to));
            }
            // A provider has rejected the call, and `ending` holds its answer. Some answers are final at once
            // (`for_good`, or status 402), and some on a retry (such as 400). The others, such as 415, may affect
            // all events, so they need a comparison with other events.
            Outcome::Declined { reason, ending, for_good } => {
                let reason = self.reason_for(&publish, reason);
                self.record_response(now, &publish);
                let to = if for_good || is_final(&ending, publish.pending.attempt) {
                    if let Some(call) = publish.call {
                        self.destination(name).provider[call.domain]
                            .evidence
                            .forget_event(&publish.pending.event.id);
                    }
                    Transition::Dead { reason }
                } else if is_final_on_retry(&ending) {
                    Transition::Retry { delay: self.backoff(&publish.pending, name), why: reason }
                } else {
                    self.attribute_failure(now, &publish, reason, DeadLetterWhen::AtOnce)
                };
                self.push_settlement(now, publish.pending.settle(to).declined(ending));
            }
            // An earlier HTTP call is in doubt. Check again later, or leave the decision to an operator.
            Outcome::Doubtful { reason, again } => {
                if !self.is_provider(name) {
                    self.destination(name).circuit.probe_withdrawn(now);
                }
                let to = match again {
                    Some(again) => {
                        let delay = self
                            .refused_delay(&publish.pending, name)
                            .min(IN_DOUBT_POLL)
                            .max(capped_retry_after(again));
                        Transition::Release { delay, why: reason }
                    }
                    None => Transition::Dead { reason },
                };
                self.push_settlement(now, publish.pending.settle(to));
            }
            Outcome::Refused { reason, .. } if is_partition_failure(&reason) => {
                self.totals.refused += 1;
                self.wait_for_partition(now, publish, name, reason);
            }
            Outcome::Refused { .. }
                if outcome.route_refusal().is_some() && SourceSafeguard::RefusalIsPerRoute.is_enabled() =>
            {
                self.wait_for_route(now, publish, name);
            }
            Outcome::Refused { reason, retry_after } => {
                self.totals.refused += 1;
                self.record_destination_failure(now, name, retry_after, &reason);
                let delay = retry_after
                    .map_or_else(|| self.refused_delay(&publish.pending, name), capped_retry_after);
                let to = if is_enabled(Safeguard::RefusalRefunds) {
                    Transition::Release { delay, why: reason }
                } else {
                    Transition::Retry { delay, why: reason }
                };
                self.push_settlement(now, publish.pending.settle(to));
            }
            #[cfg(feature = "mutants")]
            Outcome::Unknown(_) if !is_enabled(Safeguard::UnknownIsNotSent) => {
                self.take_for_sent(now, publish);
            }
            Outcome::Unknown(unknown) => self.judge_unknown(now, publish, name, &unknown),
        }
    }

    fn judge_unroutable(
        &mut self,
        now: Monotonic,
        publish: InFlight,
        name: &DestinationName,
        code: u16,
        text: &str,
    ) {
        self.totals.unroutable += 1;
        self.record_response(now, &publish);
        let why = FailureReason::Unroutable(&format!("{code} {text} (route key {:?})", publish.route.key))
            .to_string();
        let event = &publish.pending.event;
        if self.log_limiter.should_log(now, Some(name), &event.event_type) {
            self.report(Report::Unroutable(event.id.clone(), name.clone(), why.clone()));
        }
        let when = match self.retry_policy(&publish.pending.event, name).unroutable {
            UnroutablePolicy::Dead => DeadLetterWhen::AtOnce,
            UnroutablePolicy::Retry => DeadLetterWhen::AfterLastAttempt,
        };
        // A leader lets the row keep its place for a while, in case the topic or binding is about to be created.
        let to = if self.awaits_late_route(now, &publish) {
            Transition::Release { delay: Duration::ZERO, why }
        } else {
            self.attribute_failure(now, &publish, why, when)
        };
        self.push_settlement(now, publish.pending.settle(to).because(ReleaseCause::Unroutable));
    }

    /// Settles a publish that may or may not have reached the broker. It counts as an attempt only if the event may
    /// be the cause.
    fn judge_unknown(
        &mut self,
        now: Monotonic,
        publish: InFlight,
        name: &DestinationName,
        unknown: &UnknownReason,
    ) {
        self.totals.unknown += 1;
        let why = FailureReason::Unknown(&unknown.to_string()).to_string();
        let circuit = &self.destination(name).circuit;
        let has_answered_others = circuit.answered_since(publish.started);
        let unavailable = circuit.is_unavailable();
        // The circuit was closed at the start, and no other publish to the destination ran meanwhile.
        let was_alone = !publish.overlapped && publish.healthy_start;
        let may_be_events_fault = match unknown {
            UnknownReason::Inconclusive(reason) if is_partition_failure(reason) => {
                return self.wait_for_partition(now, publish, name, why);
            }
            // The channel was shared, so any message on it may have closed it.
            UnknownReason::ChannelClosed(reason)
                if publish.mode == PublishMode::Window
                    && self.phase == Phase::Running
                    && is_enabled(Safeguard::ChannelDeathBlamesNobody) =>
            {
                return self.quarantine(now, publish, name, reason);
            }
            // On a dedicated channel, only this message can have caused the error.
            UnknownReason::ChannelClosed(_) => {
                publish.mode == PublishMode::Quarantine || !is_enabled(Safeguard::ChannelDeathBlamesNobody)
            }
            // A broker that blocks publishers confirms nothing, and reports the block only after the first
            // publish. Reduced durability also affects every message.
            UnknownReason::ConfirmTimedOut | UnknownReason::Inconclusive(_) => {
                ((has_answered_others || was_alone) && !unavailable)
                    || !is_enabled(Safeguard::OutageIsNoFault)
            }
            // A lost connection fails all publishes, so it counts only against a row that was alone.
            UnknownReason::ConnectionLost(_) => was_alone,
            UnknownReason::Abandoned | UnknownReason::Answered { .. } => false,
        };
        match unknown {
            UnknownReason::ConfirmTimedOut
            | UnknownReason::Inconclusive(_)
            | UnknownReason::ConnectionLost(_) => {
                self.record_destination_failure(now, name, None, &why);
            }
            UnknownReason::Answered { retry_after, .. } => {
                self.record_destination_failure(now, name, *retry_after, &why);
            }
            // Neither outcome reveals the destination's health: a closed channel is caused by a message.
            UnknownReason::ChannelClosed(_) | UnknownReason::Abandoned => {
                self.destination(name).circuit.probe_withdrawn(now);
            }
        }
        // The first event of an outage fails alone too. Counting that attempt would let later rows of a leader
        // overtake it, so `stall.rs` decides later whether the event is the cause.
        let keeps_place = publish.pending.lease.is_in_sequence
            && !matches!(unknown, UnknownReason::ChannelClosed(_))
            && self.keeps_place(now, name, &publish.pending.event);
        let to = if may_be_events_fault && !keeps_place {
            self.attribute_failure(now, &publish, why, DeadLetterWhen::AfterLastAttempt)
        } else {
            let delay = match unknown {
                UnknownReason::Abandoned => Duration::ZERO,
                UnknownReason::Answered { retry_after, .. } => {
                    retry_after.map_or_else(|| self.refused_delay(&publish.pending, name), capped_retry_after)
                }
                UnknownReason::ChannelClosed(_)
                | UnknownReason::ConfirmTimedOut
                | UnknownReason::Inconclusive(_)
                | UnknownReason::ConnectionLost(_) => self.backoff(&publish.pending, name),
            };
            Transition::Release { delay, why }
        };
        self.push_settlement(now, publish.pending.settle(to));
    }

    /// Releases a row whose partition is unavailable. Responses for other partitions are no evidence against the
    /// row, and opening the circuit would stop those partitions too.
    fn wait_for_partition(&mut self, now: Monotonic, publish: InFlight, name: &DestinationName, why: String) {
        let destination = self.destination(name);
        destination.circuit.probe_withdrawn(now);
        // Whole seconds, because the store updates rows with equal delays in one statement.
        let staggered = Duration::from_secs(destination.return_delay(now, PARTITION_RETRY).as_secs());
        let age = publish.pending.age.clamp(PARTITION_RETRY, PARTITION_RETRY_MAX);
        let by_age = Duration::from_secs(1 << age.as_secs().ilog2());
        let delay = staggered.max(if destination.stall.yields(now, &publish.pending.event) {
            LASTING_PARTITION_RETRY
        } else {
            by_age
        });
        self.push_settlement(now, publish.pending.settle(Transition::Release { delay, why }));
    }

    /// Releases a row that its route has refused. The destination has answered, so its other routes go on.
    fn wait_for_route(&mut self, now: Monotonic, publish: InFlight, name: &DestinationName) {
        self.totals.refused += 1;
        self.record_response(now, &publish);
        let why = self.destination(name).refusal_reason(&publish.route);
        let event_type = &publish.pending.event.event_type;
        if self.log_limiter.should_log(now, Some(name), event_type) {
            self.report(Report::Paused(route_scope(name, event_type, &publish.route.key), why.clone()));
        }
        let delay = self.refused_delay(&publish.pending, name);
        self.push_settlement(now, publish.pending.release(delay, why).because(ReleaseCause::RouteRefused));
    }

    /// Queues a message from a closed channel for a retry alone, since it may be the cause.
    fn quarantine(&mut self, now: Monotonic, publish: InFlight, name: &DestinationName, reason: &str) {
        let destination = self.destination(name);
        destination.circuit.probe_withdrawn(now);
        let first = destination.suspects.is_empty() && !destination.is_quarantining();
        destination.suspects.push_back(publish);
        if first {
            self.report(Report::Quarantined(name.clone(), reason.into()));
        }
    }

    /// Records a failure that the event may have caused. Dead-letters the event only if `when` allows it
    /// and other events succeed on its route.
    fn attribute_failure(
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
            Verdict::Poison if at_once => Transition::Dead { reason: why },
            Verdict::Poison if is_last_attempt => {
                Transition::Dead { reason: exhausted_reason(pending.attempt, &why) }
            }
            // Retry a first rejection quickly, to find its cause.
            Verdict::Undecided if at_once && pending.attempt <= 1 => {
                if self.log_limiter.should_log(now, Some(name), &pending.event.event_type) {
                    self.report(Report::Accused(pending.event.id.clone(), name.clone(), why.clone()));
                }
                Transition::Retry { delay: FIRST_RETRY, why }
            }
            Verdict::Poison | Verdict::Undecided => Transition::Retry { delay, why },
            Verdict::Systemic => Transition::Retry { delay: self.open_route_delay(now, name), why },
        }
    }

    fn backoff(&mut self, pending: &Pending, name: &DestinationName) -> Duration {
        self.retry_policy(&pending.event, name).delay(pending.attempt, &mut self.draw)
    }

    /// Returns the delay after the destination failed. It grows with the row's age, because a full queue can
    /// reject rows for hours. During an outage it stays short, so that the rows are due at the recovery.
    fn refused_delay(&mut self, pending: &Pending, name: &DestinationName) -> Duration {
        if self.destination(name).circuit.is_unavailable() {
            return self.backoff(pending, name);
        }
        self.retry_policy(&pending.event, name).refused_delay(pending.attempt, pending.age, &mut self.draw)
    }

    /// Returns the retry policy of the event's route, else of its destination, else of the relay.
    pub(crate) fn retry_policy(&self, event: &Event, name: &DestinationName) -> RetryPolicy {
        *self.routes.retry(event, name).unwrap_or(&self.settings.retry)
    }

    /// Records that the destination has answered, even with a rejection. That closes its circuits, and may wake the
    /// rows that have waited for a provider's recovery.
    fn record_response(&mut self, now: Monotonic, publish: &InFlight) {
        let settlements = self.queued_settlements;
        let DestinationState { circuit, provider, .. } = self.destination(&publish.route.destination);
        circuit.record_response(now);
        let Some(call) = publish.call else { return };
        if provider.record_response(now, call, publish.started) {
            provider.waking.record_recovery(now, settlements);
        } else {
            provider.waking.record_response(publish.pending.age);
        }
    }

    fn record_destination_failure(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        retry_after: Option<Duration>,
        why: &str,
    ) {
        let destination = self.destinations.get_mut(name).expect("routes only name configured destinations");
        if !destination.circuit.is_unavailable() {
            destination.note_cause(why);
        }
        if destination.circuit.record_failure(now, retry_after, &mut self.draw) {
            self.report(Report::CircuitOpened(name.clone(), why.into()));
        }
    }
}
