//! Calls one suspected poison message at a time, beside all other calls.
//!
//! A call can take minutes, so other events do not wait for it. If the suspect crashes the process again, it takes them
//! along. That happens at most twice to each, because the second crash makes them suspects too.
//!
//! Further suspects stay in their table. A crash would cost a claimed row an attempt, and a release would clear its suspicion.

use crate::relay::Relay;
use crate::time::{Monotonic, RandomSource};

impl<D: RandomSource> Relay<D> {
    /// Returns whether a suspect waits for its call, is being called, or has a result that is not written yet.
    pub(crate) fn has_suspect_call(&self) -> bool {
        let mut http = self.destinations.values().filter(|destination| !destination.policy.is_broker());
        self.suspect.settled_with.is_some()
            || http.any(|it| it.is_quarantining() || it.waiting.iter().any(|(claim, _)| claim.suspect))
    }

    /// Looks for the next suspect once the result of the last one is written.
    pub(crate) fn look_for_next_suspect(&mut self, now: Monotonic) {
        let written = self.settler.written_results();
        if self.suspect.settled_with.take_if(|settlements| written >= *settlements).is_some() {
            self.wake(now);
        }
    }
}
