//! Simulates marker purges and old events that arrive again after a purge.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::time::Monotonic;

use super::facts::CONSUMER;
use super::shared::{Alarm, State};
use super::tables::place;
use crate::guard::StoreGuard;
use crate::options::Fault;
use crate::require;
use crate::trace::Actor;

/// The start of the simulation, 2026-01-01, as time since the Unix epoch.
const BEGIN: Duration = Duration::from_hours(490_896);

#[derive(Debug, Default)]
pub struct Purges {
    /// Whether messages carry their event time. Only seeds that purge markers set this.
    pub dated: bool,
    /// The event time of each order, which is the time of its first delivery.
    created: BTreeMap<i64, Monotonic>,
    /// The commit time of each order's marker.
    pub applied_at: BTreeMap<i64, Monotonic>,
    /// The purge cut-off that is recorded in the database.
    cutoff: Option<Monotonic>,
    /// Orders whose marker was deleted.
    pub purged: BTreeSet<i64>,
}

impl Purges {
    /// Returns the recorded cut-off as time since the Unix epoch.
    pub fn cutoff(&self) -> Option<Duration> {
        self.cutoff.map(|cutoff| BEGIN + cutoff.since_origin())
    }

    /// Returns true if the order's event is older than the recorded cut-off.
    pub fn precedes(&self, order: i64) -> bool {
        self.created.get(&order).zip(self.cutoff).is_some_and(|(created, cutoff)| *created < cutoff)
    }
}

impl State {
    /// Adds the event time header to a message.
    pub fn date(&mut self, fact: usize, message: &mut Message) {
        if !self.purges.dated {
            return;
        }
        let created = self.purges.created.entry(self.facts[fact].order).or_insert(self.log.now);
        let seconds = created.since_origin().as_secs();
        let micros = created.since_origin().subsec_micros();
        let hour = seconds / 3600;
        let minute = seconds / 60 % 60;
        let second = seconds % 60;
        let time = format!("2026-01-01T{hour:02}:{minute:02}:{second:02}.{micros:06}Z");
        message.headers.push(("cloudEvents:time".into(), time));
    }

    /// May purge old markers and send some of their events again, as a restored backup would.
    pub(super) fn purge_markers(&mut self) {
        if !self.inject(Fault::MarkerPurges, 15) {
            return;
        }

        let retention = self.span(1_500);
        let cutoff = self.log.now.minus(retention);
        let old = self.purges.applied_at.extract_if(.., |_, applied_at| *applied_at < cutoff);
        let old: Vec<i64> = old.map(|(order, _)| order).collect();
        if old.is_empty() {
            return;
        }

        self.log.note(Actor::Operator, "purges markers", None, old.len() as u64);
        if self.guards(StoreGuard::PurgeRecordsCutoff) {
            self.purges.cutoff = self.purges.cutoff.max(Some(cutoff));
        }

        for order in old {
            self.tables.markers.remove(&place(CONSUMER, &format!("order:{order}:paid")));
            self.purges.purged.insert(order);
            let arrived = |fact: &usize| self.facts[*fact].order == order && self.deliveries.arrived(*fact);
            if let Some(fact) = (0..self.facts.len()).find(arrived)
                && self.draw.chance(50)
            {
                self.deliveries.to_come += 1;
                let delay = self.span(500);
                self.schedule(delay, Alarm::Arrive(fact));
            }
        }
    }

    /// Checks I31: an operation whose marker was purged is not applied again.
    pub(super) fn check_not_purged(&mut self, order: i64) {
        let purged = self.purges.purged.contains(&order);
        require!(
            self.log,
            "I31",
            None,
            !purged,
            "order {order} was applied again after its marker was purged"
        );
    }
}
