//! Decides what a broker's outcome means for its row.
//!
//! | Failure | Concerns | Counts an attempt | Under a leader, the row | The wait ends with |
//! |---|---|---|---|---|
//! | refusal, timeout, lost connection | the destination | only if the event may be the cause, and its row loses its place | keeps its place | a probe of the destination's circuit |
//! | unavailable partition | that partition | no | keeps its place | a retry |
//! | full queue | the route key | no | keeps its place | a probe of the throttle |
//! | missing topic or binding | the route key | once the row loses its place | keeps its place while the route is late | a retry, or a probe of the route's circuit |
//! | rejection | the event | yes | is overtaken | a dead letter, once another event succeeds |
//! | closed channel | some event on it | only in quarantine | is published alone at once | |
//!
//! An event type that keeps failing while others succeed *yields*: its rows no longer keep their place (`stall.rs`).

use std::time::Duration;

use crate::failure::FailureReason;
use crate::lease::PublishId;
use crate::outcome::{FailedAnswer, NO_SUBSCRIBER, Outcome, Part, Proof, UnknownReason};
use crate::ports::PublishMode;
use crate::relay::cooperation::route_circuits::route_scope;
use crate::relay::destination::InFlight;
use crate::relay::failures::circuit::capped_retry_after;
use crate::relay::path::judge::DeadLetterWhen;
use crate::relay::{Relay, RelayPhase, Report};
use crate::retry::UnroutablePolicy;
use crate::route::DestinationName;
use crate::safeguard::Safeguard;
use crate::settle::{ReleaseCause, Transition};
use crate::time::{Monotonic, RandomSource};

use super::BrokerPolicy;
use super::throttle::{Throttle, row_delay};

/// Minimum delay of a row whose partition is unavailable.
const PARTITION_RETRY: Duration = Duration::from_secs(1);
/// That delay doubles with the row's age up to this value, so that the retries leave time for the other partitions.
const PARTITION_RETRY_MAX: Duration = Duration::from_secs(4);
/// The delay once a partition has failed for so long that its rows lose their place. Each retry then writes the row.
const LASTING_PARTITION_RETRY: Duration = Duration::from_secs(16);

impl<D: RandomSource> Relay<D> {
    pub(crate) fn judge_message(
        &mut self,
        now: Monotonic,
        id: PublishId,
        publish: InFlight,
        outcome: Outcome,
    ) {
        let name = &publish.route.destination.clone();
        let broker = self.broker(name);
        broker.stall.record_end(id, &publish);
        broker.update_throttle(now, &publish, &outcome);

        match outcome {
            Outcome::Confirmed(proof) => {
                self.unbound.record_success(now, &publish, true);
                self.confirm_message(now, publish, proof);
            }
            // On a route with `subscribers = "optional"`, a message that no queue wants counts as sent.
            Outcome::Unroutable { code: NO_SUBSCRIBER, .. }
                if !self.routes.needs_subscriber(&publish.pending.event) =>
            {
                self.unbound.record_success(now, &publish, false);
                self.confirm_message(now, publish, Proof::AcceptedAs { status: "NO_ROUTE" });
            }
            Outcome::Unroutable { code, text } => self.judge_unroutable(now, publish, name, code, &text),
            Outcome::Rejected { reason } => {
                self.destination(name).circuit.record_response(now);
                self.settle_rejected(now, publish, reason);
            }
            Outcome::Refused { reason, retry_after } => {
                self.totals.refused += 1;
                self.wait_for_destination(now, publish, reason, retry_after);
            }
            Outcome::PartRefused { part, cause } => {
                self.totals.refused += 1;
                match part {
                    Part::Partition => self.wait_for_partition(now, publish, name, part.describe(&cause)),
                    Part::Route if Safeguard::RefusalIsPerRoute.is_disabled_by_test() => {
                        self.wait_for_destination(now, publish, part.describe(&cause), None);
                    }
                    Part::Route => self.wait_for_route(now, publish, name),
                }
            }
            #[cfg(feature = "mutants")]
            Outcome::Unknown(_) if Safeguard::UnknownIsNotSent.is_disabled_by_test() => {
                self.take_for_sent(now, publish);
            }
            Outcome::Unknown(unknown) => {
                self.totals.unknown += 1;
                let why = FailureReason::Unknown(&unknown.to_string()).to_string();
                if matches!(unknown, UnknownReason::PartitionFailed(_)) {
                    self.wait_for_partition(now, publish, name, why);
                } else {
                    self.judge_unknown(now, publish, name, &unknown, why);
                }
            }
            // No broker has these three outcomes, but a custom destination may.
            Outcome::Failed(FailedAnswer { reason, retry_after, .. }) => {
                self.totals.refused += 1;
                self.wait_for_destination(now, publish, reason, retry_after);
            }
            Outcome::Declined { reason, ending, for_good } => {
                self.destination(name).circuit.record_response(now);
                self.settle_declined(now, publish, reason, ending, for_good);
            }
            Outcome::Doubtful { reason, again } => {
                self.destination(name).circuit.probe_withdrawn(now);
                self.settle_in_doubt(now, publish, reason, again);
            }
        }
    }

    fn confirm_message(&mut self, now: Monotonic, publish: InFlight, proof: Proof) {
        let destination = self.destination(&publish.route.destination);
        destination.circuit.record_response(now);

        let BrokerPolicy { stall, late_routes, .. } = destination.policy.broker_mut();
        stall.record_success(now, &publish.pending.event.id, publish.started);
        if late_routes.record_success(now, &publish) {
            stall.retry_soon(now);
        }
        self.settle_confirmed(now, publish, proof);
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
        self.destination(name).circuit.record_response(now);
        let why = FailureReason::Unroutable(&format!("{code} {text} (route key {:?})", publish.route.key))
            .to_string();
        let event = &publish.pending.event;
        if self.log_limiter.should_log(now, Some(name), &event.event_type) {
            self.report(Report::Unroutable(event.id.clone(), name.clone(), why.clone()));
        }

        self.chains.record_unroutable(&event.event_type);
        if self.routes.has_separate_orders() {
            self.unbound.record_failure(now, &publish, &why);
        }

        let when = match self.retry_policy(&publish.pending.event, name).unroutable {
            UnroutablePolicy::Dead => DeadLetterWhen::AtOnce,
            UnroutablePolicy::Retry => DeadLetterWhen::AfterLastAttempt,
        };
        // A leader lets the row keep its place for a while, in case the topic or binding is about to be created.
        let to = if self.awaits_late_route(now, &publish) {
            Transition::Release { delay: Duration::ZERO, why }
        } else {
            self.route_circuits
                .circuit(&self.routes, name, event)
                .record_unroutable_key(now, &publish.route.key);
            let mut to = self.attribute_failure(now, &publish, why, when);
            if let Transition::Retry { delay, .. } = &mut to {
                *delay = self.unbound.limit_backoff(now, &event.event_type, *delay);
            }
            to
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
        why: String,
    ) {
        let circuit = &self.destination(name).circuit;
        let has_answered_others = circuit.answered_since(publish.started);
        let unavailable = circuit.is_unavailable();
        // The circuit was closed at the start, and no other publish to the destination ran meanwhile.
        let was_alone = !publish.overlapped && publish.healthy_start;
        let may_be_events_fault = match unknown {
            // The channel was shared, so any message on it may have closed it.
            UnknownReason::ChannelClosed(reason)
                if publish.mode == PublishMode::Window
                    && self.phase == RelayPhase::Running
                    && !Safeguard::ChannelDeathBlamesNobody.is_disabled_by_test() =>
            {
                return self.quarantine(now, publish, name, reason);
            }
            // On a dedicated channel, only this message can have caused the error.
            UnknownReason::ChannelClosed(_) => {
                publish.mode == PublishMode::Quarantine
                    || Safeguard::ChannelDeathBlamesNobody.is_disabled_by_test()
            }
            // A broker that blocks publishers confirms nothing, and reports the block only after the first
            // publish. Reduced durability also affects every message.
            UnknownReason::ConfirmTimedOut | UnknownReason::Inconclusive(_) => {
                ((has_answered_others || was_alone) && !unavailable)
                    || Safeguard::OutageIsNoFault.is_disabled_by_test()
            }
            // A lost connection fails all publishes, so it counts only against a row that was alone.
            UnknownReason::ConnectionLost(_) => was_alone,
            UnknownReason::Abandoned | UnknownReason::PartitionFailed(_) => false,
        };

        match unknown {
            UnknownReason::ConfirmTimedOut
            | UnknownReason::Inconclusive(_)
            | UnknownReason::ConnectionLost(_) => {
                self.record_destination_failure(now, name, None, &why);
            }
            // None of these reveals the destination's health: a closed channel is caused by a message.
            UnknownReason::ChannelClosed(_)
            | UnknownReason::Abandoned
            | UnknownReason::PartitionFailed(_) => {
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
                UnknownReason::ChannelClosed(_)
                | UnknownReason::ConfirmTimedOut
                | UnknownReason::Inconclusive(_)
                | UnknownReason::PartitionFailed(_)
                | UnknownReason::ConnectionLost(_) => self.backoff(&publish.pending, name),
            };
            Transition::Release { delay, why }
        };
        self.push_settlement(now, publish.pending.settle(to));
    }

    /// Releases a row that the whole destination has refused, and counts that towards its circuit.
    fn wait_for_destination(
        &mut self,
        now: Monotonic,
        publish: InFlight,
        why: String,
        retry_after: Option<Duration>,
    ) {
        let name = &publish.route.destination;
        self.record_destination_failure(now, name, retry_after, &why);

        let delay =
            retry_after.map_or_else(|| self.refused_delay(&publish.pending, name), capped_retry_after);
        let to = if Safeguard::RefusalRefunds.is_disabled_by_test() {
            Transition::Retry { delay, why }
        } else {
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
        let delay = staggered.max(if destination.policy.broker().stall.yields(now, &publish.pending.event) {
            LASTING_PARTITION_RETRY
        } else {
            by_age
        });
        self.push_settlement(now, publish.pending.settle(Transition::Release { delay, why }));
    }

    /// Releases a row that its route has refused. The destination has answered, so its other routes go on.
    fn wait_for_route(&mut self, now: Monotonic, publish: InFlight, name: &DestinationName) {
        self.destination(name).circuit.record_response(now);
        let why = self.broker(name).refusal_reason(&publish.route);
        let event_type = &publish.pending.event.event_type;
        if self.log_limiter.should_log(now, Some(name), event_type) {
            self.report(Report::Paused(route_scope(name, event_type, &publish.route.key), why.clone()));
        }

        // The throttle paces the route. A longer delay would hold back the row's aggregate after the queue has drained.
        let throttle = self.broker(name).throttle.as_ref();
        let delay = match throttle.and_then(|it| it.paused_until(now, &publish.pending.event, &publish.route))
        {
            Some(until) => row_delay(until.since(now)),
            None => self.refused_delay(&publish.pending, name),
        };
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

impl BrokerPolicy {
    /// Adapts the flow on the route of a publish to its outcome.
    fn update_throttle(&mut self, now: Monotonic, publish: &InFlight, outcome: &Outcome) {
        self.throttle.take_if(|throttle| throttle.is_outdated(now));
        if let Outcome::PartRefused { part: Part::Route, cause } = outcome {
            let reason = &Part::Route.describe(cause);
            self.throttle.get_or_insert_with(|| Throttle::new(now)).record_refusal(now, publish, reason);
        } else if let Some(throttle) = &mut self.throttle {
            if matches!(outcome, Outcome::Confirmed(_)) {
                throttle.record_success(now, publish);
            } else {
                throttle.record_other_failure(publish);
            }
        }
    }
}
