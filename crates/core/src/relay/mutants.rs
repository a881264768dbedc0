//! Deliberately wrong relay behaviour, used by mutation tests that disable a safeguard.

use crate::outcome::made_up_proof;
use crate::settle::Transition;
use crate::time::{Monotonic, RandomSource};

use super::Relay;
use super::destination::InFlight;

impl<D: RandomSource> Relay<D> {
    /// Without `unknown-is-not-sent`: marks a row SENT although its outcome is unknown.
    pub(crate) fn take_for_sent(&mut self, now: Monotonic, publish: InFlight) {
        self.push_settlement(now, publish.pending.settle(Transition::Sent(made_up_proof())));
    }
}
