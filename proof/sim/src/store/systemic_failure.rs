//! The `consign_trouble` table, through which relays share systemic failures.

use std::time::Duration;

use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use consign_core::time::Monotonic;

use super::SimStore;

/// Time after the last reported failure at which a row is deleted.
const RETENTION: Duration = Duration::from_hours(1);

/// One row of the table. Times use the database's clock.
#[derive(Debug)]
pub(super) struct FailureRow {
    reason: String,
    began_at: Monotonic,
    failed_at: Monotonic,
    paused_until: Option<Monotonic>,
    succeeded_at: Option<Monotonic>,
}

impl SimStore {
    /// Applies the notes, whose times are relative to `asked_at`, and returns all recorded failures.
    pub fn share_trouble(
        &mut self,
        now: Monotonic,
        asked_at: Monotonic,
        notes: &[SystemicFailureNote],
    ) -> Vec<SystemicFailure> {
        let (now, late) = (self.clock(now), now.since(asked_at));
        self.failures.retain(|_, known| now.since(known.failed_at) < RETENTION);
        let mut probes = Vec::new();
        for note in notes {
            if self.write(now, late, note) {
                probes.push(note.scope());
            }
        }
        let to_failure = |(scope, known): (&String, &FailureRow)| SystemicFailure {
            scope: scope.clone(),
            since: now.since(known.began_at),
            paused: known.paused_until.map(|until| until.since(now)),
            reason: known.reason.clone(),
            succeeded: known.succeeded_at.map(|at| now.since(at)),
            probe: probes.contains(&scope.as_str()),
        };
        self.failures.iter().map(to_failure).collect()
    }

    /// Applies one note. Returns true if the note requests a probe and the probe is granted.
    fn write(&mut self, now: Monotonic, late: Duration, note: &SystemicFailureNote) -> bool {
        let known = self.failures.get_mut(note.scope());
        match (note, known) {
            (SystemicFailureNote::Failed { scope, ago, reason, pause }, None) => {
                let paused_until = pause.map(|pause| now.plus(pause));
                let began_at = now.minus(*ago + late);
                let failed_at = now;
                let succeeded_at = None;
                let known =
                    FailureRow { reason: reason.clone(), began_at, failed_at, paused_until, succeeded_at };
                self.failures.insert(scope.clone(), known);
            }
            (SystemicFailureNote::Failed { ago, reason, pause, .. }, Some(known)) => {
                let began_at = now.minus(*ago + late);
                let over = known.succeeded_at.is_some_and(|at| at >= known.began_at);
                known.began_at = if over { began_at } else { known.began_at.min(began_at) };
                known.reason.clone_from(reason);
                known.failed_at = now;

                let ended = known.succeeded_at.is_some_and(|at| at > began_at);
                let paused_until = pause.filter(|_| !ended).map(|pause| now.plus(pause));
                known.paused_until = paused_until.or(known.paused_until);
            }
            (SystemicFailureNote::Succeeded { ago, .. }, Some(known)) => {
                let at = now.minus(*ago + late);
                known.paused_until = known.paused_until.filter(|_| at < known.began_at);
                known.succeeded_at = known.succeeded_at.max(Some(at));
            }
            (SystemicFailureNote::Probe { lease, .. }, Some(known)) => {
                let due = known.paused_until.is_some_and(|until| until <= now);
                known.paused_until = if due { Some(now.plus(*lease)) } else { known.paused_until };
                return due;
            }
            (SystemicFailureNote::Succeeded { .. } | SystemicFailureNote::Probe { .. }, None) => {}
        }
        false
    }
}
