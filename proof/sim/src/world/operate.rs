//! Operator actions: requeue, discard, replay and purge.

use crate::store::{RowKind, Status};
use crate::trace::Actor;

use super::World;
use super::situations::Met;

impl World {
    /// Performs one random operator action.
    pub(super) fn operate(&mut self) {
        let rows = self.store.rows().len();
        let from = self.draw.index(rows);
        let first = |status: Status| {
            (0..rows).map(|offset| (from + offset) % rows).find(|number| self.is(*number, status))
        };
        let dead = first(Status::Dead);
        let sent = first(Status::Sent);
        let new = first(Status::New);
        // Operators may act on an outdated list, in which case the command matches no row.
        let stale = from;

        match self.draw.below(8) {
            0..3 => {
                let requeued = self.store.requeue(&mut self.log, dead.unwrap_or(stale));
                let fixed = self.draw.chance(50);
                let row = self.store.row_mut(dead.unwrap_or(stale));
                row.was_requeued |= requeued;
                if requeued && fixed && row.is_at_fault() {
                    row.kind = RowKind::Plain;
                }
            }
            3 => {
                let waiting = self.draw.chance(50);
                let chosen = if waiting { new.or(dead) } else { dead.or(new) };
                let discarded = self.store.discard(&mut self.log, chosen.unwrap_or(stale));
                self.log.met.meet_if(discarded, Met::Discarded);
            }
            4..7 => {
                let replayed = self.store.replay(&mut self.log, sent.unwrap_or(stale));
                let row = self.store.row_mut(sent.unwrap_or(stale));
                row.was_replayed |= replayed;
            }
            _ => {
                let replayed = self.store.replay(&mut self.log, sent.unwrap_or(stale));
                let row = self.store.row_mut(sent.unwrap_or(stale));
                row.was_replayed |= replayed;
                let purged = self.purge();
                self.log.met.meet_if(replayed && purged > 0, Met::PurgedBesideReplay);
            }
        }
    }

    /// Deletes SENT events and returns their number.
    pub(super) fn purge(&mut self) -> usize {
        let purged = self.store.purge(&mut self.log);
        self.log.note(Actor::Operator, "purges", None, purged as u64);
        purged
    }
}
