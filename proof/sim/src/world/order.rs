//! I39 in exclusive mode: on a table with the order index, each aggregate's events are first published in their order.

use std::collections::BTreeSet;

use crate::draw::Seeded;
use crate::options::{Fault, Options};
use crate::store::{Row, RowKind, Status};

use super::World;
use super::relay::{Lease, PublishResult};

crate::situations! {
    3,
    ReadAtCursor "leader-read-at-cursor" "A leader continued a backlog by sequence.",
    AwaitedStrayClaims "leader-awaited-claims" "A leader waited for claimed rows that it did not hold.",
    AwaitedLock "leader-awaited-lock" "A leader waited for a locked row.",
    FollowedFailure "leader-kept-order" "An event was first published after an earlier one of its aggregate had needed several publishes.",
}

/// What the order depends on, besides the rows.
#[derive(Debug, Default)]
pub(super) struct OrderFacts {
    /// The rows whose transaction is still open.
    pub uncommitted: BTreeSet<usize>,
    /// The rows that a leader has skipped after it had waited for their lock.
    pub long_locked: BTreeSet<usize>,
    /// Whether a route's circuit has opened. All events of the route then fail.
    pub has_opened_route: bool,
}

impl OrderFacts {
    /// Returns `None` unless the run's table has the order index. The others stand for retry tables.
    pub fn of(options: &Options) -> Option<Self> {
        const OF_INDEXES: u64 = 0x69_6e64_6578;
        (options.owners.is_some() && Seeded::new(options.seed ^ OF_INDEXES).chance(85)).then(Self::default)
    }
}

impl World {
    /// Checks a publish before it starts. Each earlier event has arrived, is in flight, or may be overtaken.
    pub(super) fn check_sequence(&mut self, relay: usize, number: usize) {
        let Some(facts) = &self.order else { return };
        let has_other_modes = self.options.faults.may(Fault::OldRelays)
            || self.options.owners.is_some_and(|owners| owners.mixed);
        let row = self.store.row(number);

        // A message from a closed channel is still in flight while it waits for its quarantine.
        let is_open =
            |lease: &Lease| lease.in_flight || lease.result == Some(PublishResult::Shared) && !lease.settled;
        let is_in_flight = |row: &Row| {
            self.slots[relay].leases.iter().any(|lease| lease.row == row.number && is_open(lease))
        };
        let is_first = row.copies == 0 && !is_in_flight(row);
        if has_other_modes
            || facts.has_opened_route
            || self.store.jumped()
            || row.aggregate.is_none()
            || !is_first
        {
            return;
        }

        let fails_by_itself = |row: &Row| {
            row.kind != RowKind::Plain
                || row.was_returned
                || row.was_passed
                || facts.long_locked.contains(&row.number)
        };
        let stream = self.store.rows()[..number]
            .iter()
            .filter(|earlier| (earlier.aggregate, earlier.destination) == (row.aggregate, row.destination));

        // An edit schedules its row.
        for earlier in
            stream.filter(|row| row.status != Status::Absent && !fails_by_itself(row) && !row.was_edited)
        {
            self.log.met.meet_if(earlier.publishes > 1, Met::FollowedFailure);
            if earlier.copies == 0 && !is_in_flight(earlier) {
                return self.log.violate("I39", Some(number), format!("overtook event {}", earlier.number));
            }
        }
    }

    /// Commits the open transactions of this row's aggregate, because those exclude each other.
    pub(super) fn lock_aggregate(&mut self, number: usize) {
        let Some(facts) = &mut self.order else { return };
        let aggregate = self.store.row(number).aggregate;
        let is_of_aggregate =
            |row: &usize| aggregate.is_some() && self.store.row(*row).aggregate == aggregate;
        let open = facts.uncommitted.iter().copied().find(is_of_aggregate);
        facts.uncommitted.insert(number);
        if let Some(earlier) = open {
            self.commit(earlier);
        }
    }
}
