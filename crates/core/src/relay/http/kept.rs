//! Makes `concurrency` limit the handlers that run, and not only the requests.
//!
//! A handler may go on after its push has timed out. Such a push therefore *keeps* its slot until its connection answers
//! or closes, and for [`SLOT_KEPT_MAX`] at most. The timeout is judged like any other, and the row goes back to its table,
//! because its lease is ending. The relay does not push that event again while the slot is kept.
//!
//! Only the adapter knows whether a connection is still open. The relay's caller asks it about each
//! [`Relay::running_push`] that has timed out, calls [`Relay::keep_slot`] before it reports that timeout, and later calls
//! [`Relay::free_slot`].

use std::time::Duration;

use crate::event::EventId;
use crate::failure::FailureReason;
use crate::failure::reason::{HANDLER_OVERDUE, HANDLER_SLOW};
use crate::lease::{Claim, PublishId};
use crate::outcome::Outcome;
use crate::relay::destination::InFlight;
use crate::relay::failures::recall::{SHORT_WAIT, Waits};
use crate::relay::policy::Policy;
use crate::relay::{Input, Relay};
use crate::route::DestinationName;
use crate::settle::Transition;
use crate::time::{Monotonic, RandomSource};

use super::domain::EventGroup;
use super::state::{CallRole, DomainId, HttpPolicy};
use crate::safeguard::Safeguard;

/// How long a push may keep its slot after its timeout.
pub const SLOT_KEPT_MAX: Duration = Duration::from_mins(5);
/// The longest delay of a row whose handler is still running. A shorter timeout shortens it.
const HANDLER_WAIT_MAX: Duration = Duration::from_secs(15);

/// A push that has timed out, and whose handler may still be running. Its call stays in [`HttpPolicy::calls`].
#[derive(Debug)]
pub(super) struct KeptSlot {
    event: EventId,
    pub(super) ends: Monotonic,
}

impl HttpPolicy {
    pub(super) fn expire_kept_slots(&mut self, now: Monotonic) {
        for (id, _) in self.kept.extract_if(.., |_, slot| now >= slot.ends) {
            self.calls.remove(&id);
            self.schedule.invalidate();
        }
    }

    /// Returns whether a type can start no push until a kept slot is freed, which may take minutes.
    pub(super) fn is_stalled(&self, id: DomainId) -> bool {
        self.kept.len() >= self.shared_slots() && self.kept.keys().any(|call| self.calls[call].domain == id)
    }

    fn keeps_slot_for(&self, event: &EventId) -> bool {
        self.kept.values().any(|slot| slot.event == *event)
    }

    fn handler_wait(&self) -> Duration {
        self.limits.deadline.clamp(SHORT_WAIT, HANDLER_WAIT_MAX)
    }
}

impl<D: RandomSource> Relay<D> {
    /// Adapts the transition of a call that has just timed out, if it keeps its slot.
    pub(super) fn wait_for_handler(
        &self,
        publish: &InFlight,
        call: CallRole,
        mut to: Transition,
    ) -> Transition {
        let name = &publish.route.destination;
        let http = self.destinations[name].policy.http();
        if http.keeps_slot_for(&publish.pending.event.id)
            && let Transition::Retry { delay, why } | Transition::Release { delay, why } = &mut to
        {
            *delay = http.handler_wait().max(*delay);
            // An event's first timeout is no problem yet, because its handler may only be slow.
            if call.group != EventGroup::Retry {
                *why = FailureReason::Unknown(HANDLER_SLOW).into();
            }
            why.push_str(&self.handler_mark(&publish.pending.event.id));
        }
        to
    }

    /// Releases a claimed row if its handler is still running, and otherwise returns it.
    pub(super) fn release_if_running(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        claim: Claim,
    ) -> Option<Claim> {
        let http = self.destinations[name].policy.http();
        if !http.keeps_slot_for(&claim.event.id) || Safeguard::RunningHandler.is_disabled_by_test() {
            return Some(claim);
        }

        let wait = http.handler_wait();
        let why =
            format!("{}{}", FailureReason::Unknown(HANDLER_OVERDUE), self.handler_mark(&claim.event.id));
        self.push_settlement(now, claim.release(wait, why));
        None
    }

    /// Returns the end of the reason by which the handler's late success recalls its row (`wait.rs`).
    fn handler_mark(&self, event: &EventId) -> String {
        match self.waits {
            Waits::UntilWoken => FailureReason::handler_mark(event.as_str()),
            Waits::Short => String::new(),
        }
    }

    /// Returns the destination and the event of a publish in flight, if it is a push.
    pub fn running_push(&self, id: PublishId) -> Option<(&DestinationName, &EventId)> {
        let publish = self.destinations.values().find_map(|destination| destination.in_flight.get(&id))?;
        let name = &publish.route.destination;
        let event = &publish.pending.event;
        (!self.destinations[name].policy.is_broker() && self.routes.is_push(event, name))
            .then_some((name, &event.id))
    }

    /// Records that the connection of a push is still open after its timeout. A push in the extra slot counts as kept too.
    /// The extra slot then serves the remaining types, so a second hanging type cannot take it again and again.
    pub fn keep_slot(&mut self, now: Monotonic, id: PublishId) {
        let Some((name, event)) =
            self.running_push(id).filter(|_| !Safeguard::KeptSlot.is_disabled_by_test())
        else {
            return;
        };
        let slot = KeptSlot { event: event.clone(), ends: now.plus(SLOT_KEPT_MAX) };
        let http = self.http(&name.clone());

        http.expire_kept_slots(now);
        http.kept.insert(id, slot);
    }

    /// Records that the connection of a push has answered or closed after its timeout.
    ///
    /// A success shows that the handlers work. It cannot make the row SENT, because the lease has ended. The adapter has
    /// stored the answer for the row's next claim, so that row is recalled, and goes ahead of the backlog.
    pub fn free_slot(&mut self, now: Monotonic, id: PublishId, outcome: &Outcome) {
        for destination in self.destinations.values_mut() {
            let Policy::Http(http) = &mut destination.policy else { continue };
            let Some(slot) = http.kept.remove(&id) else { continue };
            let call = http.calls.remove(&id).expect("the call of a kept slot stays");
            http.schedule.invalidate();

            if matches!(outcome, Outcome::Confirmed(_)) {
                destination.circuit.record_response(now);
                http.record_response(now, call);
                if self.waits == Waits::UntilWoken && !Safeguard::LateRecall.is_disabled_by_test() {
                    http.waking.record_late_success(now, slot.event, self.queued_settlements);
                }
            }
        }
        self.handle(now, Input::Timer);
    }
}
