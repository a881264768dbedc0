//! Graceful shutdown: stops claiming, awaits in-flight publishes until a deadline, and releases other rows.

use std::time::Duration;

use crate::lease::PublishId;
use crate::outcome::{Outcome, UnknownReason};
use crate::relay::destination::InFlight;
use crate::relay::{Relay, RelayPhase};
use crate::safeguard::Safeguard;
use crate::settle::Transition;
use crate::time::{Monotonic, RandomSource};

impl<D: RandomSource> Relay<D> {
    /// Begins the shutdown, and releases every row that is not in flight.
    pub(crate) fn drain(&mut self, now: Monotonic) {
        if self.phase != RelayPhase::Running {
            return;
        }
        self.phase = RelayPhase::Draining { until: now.plus(self.settings.drain) };
        if Safeguard::DrainReleases.is_disabled_by_test() {
            return;
        }

        let mut released = Vec::new();
        for destination in self.destinations.values_mut() {
            while let Some((claim, _)) = destination.dequeue() {
                released.push(claim.release(Duration::ZERO, ""));
            }
            // These rows wait for a retry because their channel closed during the publish.
            let suspects = destination.suspects.drain(..).map(|InFlight { pending, .. }| {
                pending.settle(Transition::Release { delay: Duration::ZERO, why: String::new() })
            });
            released.extend(suspects);
        }

        // Also the rows that wait for an earlier event, and a suspected poison message that waits to run
        // alone.
        released.extend(self.chains.release_followers());
        released.extend(self.suspect.waiting.take().map(|(claim, _)| claim.release(Duration::ZERO, "")));

        for settlement in released {
            self.push_settlement(now, settlement);
        }
    }

    /// After the drain's deadline, treats every in-flight publish as unknown and releases its row.
    pub(crate) fn abandon_drain(&mut self, now: Monotonic) {
        if !matches!(self.phase, RelayPhase::Draining { until } if now >= until) {
            return;
        }
        self.phase = RelayPhase::Abandoning;
        // Retry failed settles once more, without waiting for their backoff.
        self.settler.due = self.settler.due.map(|_| now);
        let ids: Vec<PublishId> = self
            .destinations
            .values()
            .flat_map(|destination| destination.in_flight.keys().copied())
            .collect();
        for id in ids {
            self.handle_outcome(now, id, Outcome::Unknown(UnknownReason::Abandoned));
        }
    }
}
