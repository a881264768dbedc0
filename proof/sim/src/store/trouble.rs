//! What relays tell each other when events fail whoever's they are.

use std::time::Duration;

use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use consign_core::time::Monotonic;

use super::SimStore;

/// Trouble that nobody spoke of for so long is forgotten.
const MEMORY: Duration = Duration::from_hours(1);

/// One row of `consign_trouble`, by the database's clock.
#[derive(Debug)]
pub(super) struct Known {
    reason: String,
    began_at: Monotonic,
    failed_at: Monotonic,
    paused_until: Option<Monotonic>,
    succeeded_at: Option<Monotonic>,
}

impl SimStore {
    /// Writes the notes of `asked_at` in one transaction and reads what is known.
    pub fn share_trouble(
        &mut self,
        now: Monotonic,
        asked_at: Monotonic,
        notes: &[SystemicFailureNote],
    ) -> Vec<SystemicFailure> {
        let (now, late) = (self.clock(now), now.since(asked_at));
        self.trouble.retain(|_, known| now.since(known.failed_at) < MEMORY);
        let mut probes = Vec::new();
        for note in notes {
            if self.write(now, late, note) {
                probes.push(note.scope());
            }
        }
        let trouble = |(scope, known): (&String, &Known)| SystemicFailure {
            scope: scope.clone(),
            since: now.since(known.began_at),
            paused: known.paused_until.map(|until| until.since(now)),
            reason: known.reason.clone(),
            succeeded: known.succeeded_at.map(|at| now.since(at)),
            probe: probes.contains(&scope.as_str()),
        };
        self.trouble.iter().map(trouble).collect()
    }

    /// True for a wish to probe that is granted.
    fn write(&mut self, now: Monotonic, late: Duration, note: &SystemicFailureNote) -> bool {
        let known = self.trouble.get_mut(note.scope());
        match (note, known) {
            (SystemicFailureNote::Failed { scope, ago, reason, pause }, None) => {
                let paused_until = pause.map(|pause| now.plus(pause));
                let (began_at, failed_at, succeeded_at) = (now.minus(*ago + late), now, None);
                let known = Known { reason: reason.clone(), began_at, failed_at, paused_until, succeeded_at };
                self.trouble.insert(scope.clone(), known);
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
