//! An operator's pause of a destination.
//!
//! While all destinations are paused, the relay claims nothing. Otherwise its claims also return the rows of
//! paused destinations. It postpones those for a long time and marks them, so that it does not claim them
//! again and again. After a resume, the caller makes the marked rows due.

use std::time::Duration;

use crate::failure::FailureReason;
use crate::relay::Relay;
use crate::relay::destination::InFlight;
use crate::route::DestinationName;
use crate::settle::ReleaseCause;
use crate::time::{Monotonic, RandomSource};

/// The start of every [`pause_reason`]. It is stored in tables, so do not change it.
pub const PAUSE_PREFIX: &str = FailureReason::PAUSED_PREFIX;

/// Returns the `last_error` of a row that is postponed because its destination is paused.
pub fn pause_reason(destination: &DestinationName) -> String {
    FailureReason::Paused(&format!("destination {destination}")).into()
}

impl<D: RandomSource> Relay<D> {
    /// Pauses these destinations and resumes all others. Publishes in flight still complete. If some other
    /// destination is not paused, rows are released with a [`pause_reason`] for at least `delay`.
    pub fn set_paused(&mut self, now: Monotonic, paused: &[DestinationName], delay: Duration) {
        for (name, destination) in &mut self.destinations {
            destination.paused = paused.contains(name).then_some(delay);
        }
        self.handle(now, crate::relay::Input::Wakeup);
    }

    /// Releases all rows of a destination that are not in flight, if it is paused.
    pub(crate) fn release_paused(&mut self, now: Monotonic, name: &DestinationName) {
        let Some(delay) = self.destinations[name].paused else { return };
        let claims_go_on = self.destinations.values().any(|destination| destination.paused.is_none());
        // Besides the queued rows, take a suspected poison message that waits to run alone, and the rows that
        // wait for a retry because their channel closed.
        let alone = self.suspect.waiting.take_if(|(_, route)| route.destination == *name);
        let destination = self.destination(name);
        let claims: Vec<_> = std::iter::from_fn(|| destination.dequeue()).chain(alone).collect();
        let suspects = std::mem::take(&mut destination.suspects);
        let wait = |relay: &mut Self| {
            if claims_go_on {
                (relay.stagger(now, delay), pause_reason(name))
            } else {
                (Duration::ZERO, String::new())
            }
        };
        for (claim, _) in claims {
            let (delay, why) = wait(self);
            self.push_settlement(now, claim.release(delay, why).because(ReleaseCause::Paused));
        }
        for InFlight { pending, .. } in suspects {
            let (delay, why) = wait(self);
            self.push_settlement(now, pending.release(delay, why).because(ReleaseCause::Paused));
        }
    }
}
