//! Makes `concurrency` limit the handlers that run, and not only the requests.
//!
//! A handler may go on after its push has timed out. Such a push therefore *keeps* its slot until its connection answers
//! or closes, and for [`SLOT_KEPT_MAX`] at most. The timeout is judged like any other, and the row goes back to its table,
//! where operators see it. The relay does not push that event again while the slot is kept.
//!
//! Only the adapter knows whether a connection is still open. The relay's caller asks it about each
//! [`Relay::running_push`] that has timed out, calls [`Relay::keep_slot`] before it reports that timeout, and later calls
//! [`Relay::free_slot`].

use std::time::Duration;

use crate::event::EventId;
use crate::failure::FailureReason;
use crate::lease::{Claim, PublishId};
use crate::outcome::Outcome;
use crate::relay::failures::recall::{SHORT_WAIT, Waits};
use crate::relay::policy::Policy;
use crate::relay::{Input, Relay};
use crate::route::DestinationName;
use crate::safeguard::Safeguard;
use crate::time::{Monotonic, RandomSource};

use super::state::HttpPolicy;

/// How long a push may keep its slot after its timeout.
pub const SLOT_KEPT_MAX: Duration = Duration::from_mins(5);
/// The longest delay of a row whose handler is still running. A shorter timeout shortens it.
const HANDLER_WAIT_MAX: Duration = Duration::from_secs(15);

impl HttpPolicy {
    pub(crate) fn expire_kept_slots(&mut self, now: Monotonic) {
        let expired = self.calls.iter().filter(|(_, call)| call.kept_until.is_some_and(|until| now >= until));
        for id in expired.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.end_call(now, id);
        }
    }

    /// Returns the least delay of a row whose handler is still running.
    pub(super) fn handler_wait(&self) -> Duration {
        self.limits.deadline.clamp(SHORT_WAIT, HANDLER_WAIT_MAX)
    }
}

impl<D: RandomSource> Relay<D> {
    /// Releases a claimed row if this relay's earlier call for it still has a slot, and otherwise returns it. That call
    /// has timed out, or its lease could not be renewed.
    pub(super) fn release_if_running(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        claim: Claim,
    ) -> Option<Claim> {
        let http = self.http(name);
        let is_running = claim.attempt > 1 && http.calls.values().any(|call| call.event == claim.event.id);
        if !is_running || Safeguard::RunningHandler.is_disabled_by_test() {
            return Some(claim);
        }

        let wait = http.handler_wait();
        let why = format!("{}{}", FailureReason::OVERDUE_HANDLER, self.handler_mark(&claim.event.id));
        self.push_settlement(now, claim.release(wait, why));
        None
    }

    /// Returns the end of the reason by which the handler's late success recalls its row (`early.rs`).
    pub(super) fn handler_mark(&self, event: &EventId) -> String {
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

    /// Records that the connection of a push is still open after its timeout.
    pub fn keep_slot(&mut self, now: Monotonic, id: PublishId) {
        let Some(name) = self.running_push(id).map(|(name, _)| name.clone()) else { return };
        if let Some(call) = self.http(&name).calls.get_mut(&id)
            && !Safeguard::KeptSlot.is_disabled_by_test()
        {
            call.kept_until = Some(now.plus(SLOT_KEPT_MAX));
        }
    }

    /// Records that the connection of a push has answered or closed after its timeout.
    ///
    /// A success shows that the handler works. It cannot make the row SENT, because the claim has ended. The adapter has
    /// stored the answer for the row's next claim, so that row is recalled.
    pub fn free_slot(&mut self, now: Monotonic, id: PublishId, outcome: &Outcome) {
        for destination in self.destinations.values_mut() {
            let Policy::Http(http) = &mut destination.policy else { continue };
            let Some(call) = http.end_call(now, id) else { continue };
            if matches!(outcome, Outcome::Confirmed(_)) {
                http.record_success(now, &call, self.settler.queued_results);
                http.early.record_late_success(call.event, self.settler.queued_results);
            }
        }
        self.lane_claims.has_freed_slot = true;
        self.handle(now, Input::Timer);
    }
}
