//! From outcome to transition: what counts as an attempt, and who is to blame.
//!
//! A failure counts only when the destination was demonstrably healthy around it, or the row was alone while nothing
//! spoke against the destination. An outage of hours therefore leaves every row deliverable. And a row is given up only
//! when it fails again after another one succeeded on the same way (`way.rs`). Failed HTTP calls are judged in
//! `provider_judge.rs`.

use std::time::Duration;

use crate::event::Event;
use crate::lease::{Pending, PublishId};
use crate::outcome::{Outcome, UnknownReason};
use crate::ports::Lane;
use crate::retry::{RetryPolicy, UnroutablePolicy};
use crate::route::DestinationName;
use crate::safeguard::{Safeguard, stands};
use crate::settle::Transition;
use crate::time::{Draw, Monotonic};

use super::circuit::granted;
use super::outlet::Flight;
use super::provider_judge::{Failure, is_explicit, is_final};
use super::way::Blame;
use super::{Phase, Relay, Report};

/// An event that may be at fault for good is tried again after this long.
const SECOND_LOOK: Duration = Duration::from_millis(100);

/// A doubtful effect is looked at so often, unless its provider needs longer.
pub(super) const DOUBT_LOOK: Duration = Duration::from_mins(1);

/// When an event is given up that is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sentence {
    AtOnce,
    AfterLastAttempt,
}

impl<D: Draw> Relay<D> {
    pub(super) fn landed(&mut self, now: Monotonic, id: PublishId, outcome: Outcome) {
        let flight = self.outlets.values_mut().find_map(|outlet| outlet.land(id));
        let Some(flight) = flight else {
            self.totals.late_outcomes += 1;
            return;
        };
        self.alone_flight.take_if(|alone| *alone == id);
        let (name, call) = (flight.route.destination.clone(), flight.call);
        match self.is_provider(&name).then(|| Failure::of(&outcome)).flatten() {
            Some(failure) => self.call_failed(now, flight, failure),
            None => self.judge(now, flight, &name, outcome),
        }
        // A probe that neither closed nor reopened its circuit said nothing about the provider: the next one may go.
        if call.probe {
            self.outlet(&name).circuit_of(call.group).probe_withdrawn(now);
        }
    }

    fn judge(&mut self, now: Monotonic, flight: Flight, name: &DestinationName, outcome: Outcome) {
        match outcome {
            Outcome::Confirmed(proof) => {
                self.answered(now, name);
                self.outlet(name).provider.evidence.succeeded(now, &flight.pending.event.id, flight.started);
                if let Some(way) = self.ways.succeeded(now, &self.routes, &flight) {
                    self.report(Report::Resumed(way));
                }
                self.push_settlement(now, flight.pending.settle(Transition::Sent(proof)));
            }
            Outcome::Unroutable { code, text } => self.unroutable(now, flight, name, code, &text),
            Outcome::Rejected { reason } => {
                // A request for a provider is rejected before it is sent.
                if !self.is_provider(name) {
                    self.answered(now, name);
                }
                let to = self.blame(now, &flight, reason, Sentence::AtOnce);
                self.push_settlement(now, flight.pending.settle(to));
            }
            Outcome::Declined { reason, ending, for_good } => {
                self.answered(now, name);
                let to = if for_good || is_final(&ending, flight.pending.attempt) {
                    self.outlet(name).provider.evidence.forget(&flight.pending.event.id);
                    Transition::Dead { reason }
                } else if is_explicit(&ending) {
                    Transition::Retry { delay: self.backoff(&flight.pending, name), why: reason }
                } else {
                    self.blame(now, &flight, reason, Sentence::AtOnce)
                };
                self.push_settlement(now, flight.pending.settle(to).declined(ending));
            }
            Outcome::Doubtful { reason, again } => {
                if !self.is_provider(name) {
                    self.outlet(name).circuit.probe_withdrawn(now);
                }
                let to = match again {
                    Some(again) => {
                        let delay =
                            self.refused_delay(&flight.pending, name).min(DOUBT_LOOK).max(granted(again));
                        Transition::Release { delay, why: reason }
                    }
                    None => Transition::Dead { reason },
                };
                self.push_settlement(now, flight.pending.settle(to));
            }
            Outcome::Refused { reason, retry_after } => {
                self.totals.refused += 1;
                self.failed(now, name, retry_after, &reason);
                let delay = retry_after.map_or_else(|| self.refused_delay(&flight.pending, name), granted);
                let to = if stands(Safeguard::RefusalRefunds) {
                    Transition::Release { delay, why: reason }
                } else {
                    Transition::Retry { delay, why: reason }
                };
                self.push_settlement(now, flight.pending.settle(to));
            }
            #[cfg(feature = "mutants")]
            Outcome::Unknown(_) if !stands(Safeguard::UnknownIsNotSent) => self.take_for_sent(now, flight),
            Outcome::Unknown(doubt) => self.unknown(now, flight, name, &doubt),
        }
    }

    fn unroutable(&mut self, now: Monotonic, flight: Flight, name: &DestinationName, code: u16, text: &str) {
        self.totals.unroutable += 1;
        self.answered(now, name);
        let why = format!("unroutable: {code} {text} (route key {:?})", flight.route.key);
        let event = &flight.pending.event;
        if self.notices.is_news(now, Some(name), &event.event_type) {
            self.report(Report::Unroutable(event.id.clone(), name.clone(), why.clone()));
        }
        let sentence = match self.policy(&flight.pending.event, name).unroutable {
            UnroutablePolicy::Dead => Sentence::AtOnce,
            UnroutablePolicy::Retry => Sentence::AfterLastAttempt,
        };
        let to = self.blame(now, &flight, why, sentence);
        self.push_settlement(now, flight.pending.settle(to));
    }

    fn unknown(&mut self, now: Monotonic, flight: Flight, name: &DestinationName, doubt: &UnknownReason) {
        self.totals.unknown += 1;
        let why = format!("unknown: {doubt}");
        let circuit = &self.outlet(name).circuit;
        let answered = circuit.answered_since(flight.started);
        let unavailable = circuit.is_unavailable();
        let alone = !flight.company && flight.healthy_start;
        let counts = match doubt {
            UnknownReason::ChannelClosed(reason)
                if flight.lane == Lane::Window
                    && self.phase == Phase::Running
                    && stands(Safeguard::ChannelDeathBlamesNobody) =>
            {
                return self.quarantine(now, flight, name, reason);
            }
            // The channel was this message's own: nobody else can be blamed.
            UnknownReason::ChannelClosed(_) => {
                flight.lane == Lane::Quarantine || !stands(Safeguard::ChannelDeathBlamesNobody)
            }
            // A broker that blocks its publishers answers nobody, and says so only after the first publish. One that stores
            // without being safe does so with every message.
            UnknownReason::ConfirmTimedOut | UnknownReason::Inconclusive(_) => {
                ((answered || alone) && !unavailable) || !stands(Safeguard::OutageIsNoFault)
            }
            // A lost connection takes everybody along; only a lone row can have caused it.
            UnknownReason::ConnectionLost(_) => alone,
            UnknownReason::Abandoned | UnknownReason::Answered { .. } => false,
        };
        match doubt {
            UnknownReason::ConfirmTimedOut
            | UnknownReason::Inconclusive(_)
            | UnknownReason::ConnectionLost(_) => {
                self.failed(now, name, None, &why);
            }
            UnknownReason::Answered { retry_after, .. } => self.failed(now, name, *retry_after, &why),
            // Neither says anything about the destination: a closed channel speaks about its messages.
            UnknownReason::ChannelClosed(_) | UnknownReason::Abandoned => {
                self.outlet(name).circuit.probe_withdrawn(now);
            }
        }
        let to = if counts {
            self.blame(now, &flight, why, Sentence::AfterLastAttempt)
        } else {
            let delay = match doubt {
                UnknownReason::Abandoned => Duration::ZERO,
                UnknownReason::Answered { retry_after, .. } => {
                    retry_after.map_or_else(|| self.refused_delay(&flight.pending, name), granted)
                }
                UnknownReason::ChannelClosed(_)
                | UnknownReason::ConfirmTimedOut
                | UnknownReason::Inconclusive(_)
                | UnknownReason::ConnectionLost(_) => self.backoff(&flight.pending, name),
            };
            Transition::Release { delay, why }
        };
        self.push_settlement(now, flight.pending.settle(to));
    }

    /// Everything that was in flight on a dead channel is suspect: tried again one by one under the same lease.
    fn quarantine(&mut self, now: Monotonic, flight: Flight, name: &DestinationName, reason: &str) {
        let outlet = self.outlet(name);
        outlet.circuit.probe_withdrawn(now);
        let first = outlet.suspects.is_empty() && !outlet.quarantining();
        outlet.suspects.push_back((flight.pending, flight.route));
        if first {
            self.report(Report::Quarantined(name.clone(), reason.into()));
        }
    }

    /// The failure speaks against the event. It dies of it when its time has come and others succeed where it fails; until
    /// then it waits.
    fn blame(&mut self, now: Monotonic, flight: &Flight, why: String, sentence: Sentence) -> Transition {
        let (pending, name) = (&flight.pending, &flight.route.destination);
        let policy = self.policy(&pending.event, name);
        let delay = policy.delay(pending.attempt, &mut self.draw);
        let at_once = sentence == Sentence::AtOnce;
        let last = at_once || policy.exhausted(pending.attempt, pending.age);
        let (blame, news) = self.ways.failed(now, &self.routes, flight, &why, last);
        if let Some((way, why)) = news {
            self.report(Report::Paused(way, why));
        }
        match blame {
            Blame::Event if at_once => Transition::Dead { reason: why },
            Blame::Event if last => {
                Transition::Dead { reason: format!("given up after {} attempts: {why}", pending.attempt) }
            }
            // A first failure is looked into soon.
            Blame::Nobody if at_once && pending.attempt <= 1 => {
                if self.notices.is_news(now, Some(name), &pending.event.event_type) {
                    self.report(Report::Accused(pending.event.id.clone(), name.clone(), why.clone()));
                }
                Transition::Retry { delay: SECOND_LOOK, why }
            }
            Blame::Event | Blame::Nobody => Transition::Retry { delay, why },
            Blame::Way => Transition::Retry { delay: self.turn_delay(now, name), why },
        }
    }

    fn backoff(&mut self, pending: &Pending, name: &DestinationName) -> Duration {
        self.policy(&pending.event, name).delay(pending.attempt, &mut self.draw)
    }

    /// A queue that is full refuses its rows while the destination takes all others, until an operator helps. While the
    /// destination itself is away, its rows are to be there when it comes back.
    fn refused_delay(&mut self, pending: &Pending, name: &DestinationName) -> Duration {
        if self.outlet(name).circuit.is_unavailable() {
            return self.backoff(pending, name);
        }
        self.policy(&pending.event, name).refused_delay(pending.attempt, pending.age, &mut self.draw)
    }

    /// The policy of the event's rule, else of its destination, else the relay's.
    pub(super) fn policy(&self, event: &Event, name: &DestinationName) -> RetryPolicy {
        *self.routes.retry(event, name).unwrap_or(&self.settings.retry)
    }

    fn answered(&mut self, now: Monotonic, name: &DestinationName) {
        let outlet = self.outlet(name);
        outlet.circuit.answered(now);
        outlet.provider.answered(now);
    }

    fn failed(&mut self, now: Monotonic, name: &DestinationName, retry_after: Option<Duration>, why: &str) {
        let outlet = self.outlets.get_mut(name).expect("routes lead to configured destinations only");
        if !outlet.circuit.is_unavailable() {
            outlet.note_cause(why);
        }
        if outlet.circuit.failed(now, retry_after, &mut self.draw) {
            self.report(Report::CircuitOpened(name.clone(), why.into()));
        }
    }
}
