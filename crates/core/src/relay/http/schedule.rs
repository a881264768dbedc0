//! Chooses the queued row that gets a free *slot*, one of the concurrent calls of an HTTP destination.
//!
//! The event type with the fewest running calls goes next, and among its rows the [`CallTurn`] decides. All events of a
//! provider count as one type.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use crate::lease::Claim;
use crate::route::Route;
use crate::time::Monotonic;

use super::domain::{CallTurn, EventGroup, creation_key};
use super::state::{DomainId, HttpPolicy};
use crate::safeguard::Safeguard;

/// An unchanged queue is reviewed at most this often, because probes become due and leases run out.
const REVIEW_INTERVAL: Duration = Duration::from_millis(100);

/// A row under review.
pub(super) struct ReviewedRow {
    pub(super) claim: Claim,
    pub(super) route: Route,
    pub(super) domain: DomainId,
    pub(super) group: EventGroup,
    pub(super) turn: CallTurn,
    /// Whether the row's type waits for a kept slot. Events of other types then do not wait for the row.
    pub(super) is_stalled: bool,
}

impl ReviewedRow {
    pub(super) fn aggregate(&self) -> Option<(Option<&str>, &str)> {
        let aggregate = &self.claim.event.aggregate;
        Some((aggregate.kind.as_deref(), aggregate.id.as_deref()?))
    }

    /// Returns whether the row keeps the order of its aggregate, unlike a retry, a probe, or a provider's reversed backlog.
    pub(super) fn is_in_line(&self) -> bool {
        match self.turn {
            CallTurn::InOrder => true,
            CallTurn::Reversed => self.domain != DomainId::SHARED,
            CallTurn::Probe | CallTurn::Retry => false,
        }
    }
}

/// The result of the last review.
#[derive(Debug, Default)]
pub(crate) struct CallSchedule {
    /// An entry for each row of `DestinationState::waiting`, at the same position. They are sorted by turn.
    entries: VecDeque<ScheduleEntry>,
    /// Whether each reviewed row is still queued, by [`ScheduleEntry::number`].
    is_queued: Vec<bool>,
    /// The number of queued rows of each domain, including those that were claimed since the review.
    pub(super) rows: BTreeMap<DomainId, usize>,
    pub(super) valid_until: Monotonic,
}

#[derive(Debug)]
struct ScheduleEntry {
    /// The row's position at the review.
    number: usize,
    domain: DomainId,
    group: EventGroup,
    turn: CallTurn,
    /// The number of the aggregate's previous row, which must start first.
    predecessor: Option<usize>,
}

impl CallSchedule {
    pub(super) fn new(now: Monotonic, rows: &[ReviewedRow], lease: Duration) -> Self {
        let entries = rows.iter().zip(predecessors(rows, lease)).enumerate();
        let entries = entries.map(|(number, (row, predecessor))| ScheduleEntry {
            number,
            domain: row.domain,
            group: row.group,
            turn: row.turn,
            predecessor,
        });
        Self {
            entries: entries.collect(),
            is_queued: vec![true; rows.len()],
            rows: count_by_domain(rows),
            valid_until: now.plus(REVIEW_INTERVAL),
        }
    }

    pub(crate) fn invalidate(&mut self) {
        self.valid_until = Monotonic::default();
    }

    pub(super) fn next_review(&self) -> Option<Monotonic> {
        (!self.entries.is_empty()).then_some(self.valid_until)
    }

    /// Follows the removal of a row from the queue.
    pub(crate) fn remove(&mut self, position: usize) {
        if let Some(entry) = self.entries.remove(position) {
            self.is_queued[entry.number] = false;
            self.rows.entry(entry.domain).and_modify(|rows| *rows -= 1);
        }
    }

    pub(super) fn rows_of(&self, id: DomainId) -> usize {
        self.rows.get(&id).copied().unwrap_or_default()
    }

    pub(super) fn positions(&self, turn: CallTurn) -> Range<usize> {
        self.entries.partition_point(|entry| entry.turn < turn)
            ..self.entries.partition_point(|entry| entry.turn <= turn)
    }

    /// Returns the position of the first row with this turn that is chosen, and has no queued predecessor.
    fn first(&self, turn: CallTurn, is_chosen: impl Fn(&ScheduleEntry) -> bool) -> Option<usize> {
        self.positions(turn).find(|position| {
            let entry = &self.entries[*position];
            is_chosen(entry) && entry.predecessor.is_none_or(|number| !self.is_queued[number])
        })
    }
}

impl HttpPolicy {
    /// Returns the position in the queue of the row to call next, if a slot is free for it.
    pub(super) fn next_call(&self) -> Option<usize> {
        if self.calls.len() >= self.limits.window {
            // While all slots are kept (`kept.rs`), one extra slot serves the types that keep none.
            let has_extra_slot =
                self.calls.len() == self.kept.len() && !Safeguard::ExtraSlot.is_disabled_by_test();
            let keeps_none = |id| self.calls.values().all(|call| call.domain != id);
            return has_extra_slot.then(|| self.next_by_turn(keeps_none)).flatten();
        }
        if !self.has_several_types() {
            return self.next_by_turn(|_| true);
        }

        let mut running = vec![0; self.domain_ids().count()];
        for call in self.calls.values() {
            running[call.domain.0] += 1;
        }

        let with_rows = self.schedule.rows.iter().filter(|(_, rows)| **rows > 0);
        let mut counts: Vec<usize> = with_rows.map(|(id, _)| running[id.0]).collect();
        counts.retain(|count| *count == 0 || self.calls.len() < self.shared_slots());
        if Safeguard::FewestFirst.is_disabled_by_test() {
            return self.next_by_turn(|id| counts.contains(&running[id.0]));
        }
        counts.sort_unstable();
        counts.dedup();
        counts.into_iter().find_map(|count| self.next_by_turn(|id| running[id.0] == count))
    }

    /// Returns the number of slots that any type may take. A further one is kept for a type without a running call.
    pub(super) fn shared_slots(&self) -> usize {
        let is_reserved = self.has_several_types() && !Safeguard::LastSlot.is_disabled_by_test();
        self.limits.window.saturating_sub(is_reserved.into()).max(1)
    }

    /// Returns the position of the next row among those of the chosen domains.
    fn next_by_turn(&self, is_chosen: impl Fn(DomainId) -> bool) -> Option<usize> {
        let first = |turn| self.schedule.first(turn, |entry| is_chosen(entry.domain));
        let first_new = |turn| {
            self.schedule.first(turn, |entry| entry.group == EventGroup::New && is_chosen(entry.domain))
        };
        let risky = || self.calls.values().filter(|call| call.group.is_risky() && is_chosen(call.domain));
        let new = first_new(CallTurn::InOrder);

        // Risky calls may hang until their deadline, so they leave one slot to new events, unless there is only one.
        let risky_calls = risky().count();
        if risky_calls >= self.shared_slots().saturating_sub(1).max(1)
            && !Safeguard::SlotForNewEvents.is_disabled_by_test()
        {
            return first_new(CallTurn::Probe).or(new);
        }

        // Probes go first, because they can end an outage. A risky one does not take the only slot from a new event.
        let has_spare_slot = new.is_none() || self.limits.window > 1;
        let probe = first_new(CallTurn::Probe).or_else(|| first(CallTurn::Probe).filter(|_| has_spare_slot));

        // Retries and a reversed backlog come last, but one call at a time goes ahead, so that they do not starve.
        let may_go_ahead = |turn| match new {
            _ if Safeguard::RetryGoesAhead.is_disabled_by_test() => false,
            Some(_) => has_spare_slot && risky_calls == 0,
            None => risky().all(|call| call.turn != turn),
        };
        let ahead = [CallTurn::Retry, CallTurn::Reversed].into_iter().filter(|turn| may_go_ahead(*turn));
        probe
            .or_else(|| ahead.chain([CallTurn::InOrder, CallTurn::Reversed, CallTurn::Retry]).find_map(first))
    }
}

pub(super) fn count_by_domain(rows: &[ReviewedRow]) -> BTreeMap<DomainId, usize> {
    let mut counts = BTreeMap::new();
    for row in rows {
        *counts.entry(row.domain).or_default() += 1;
    }
    counts
}

/// Returns for each row the position of the previous row of its aggregate, unless the queue keeps that order anyway.
pub(super) fn predecessors(rows: &[ReviewedRow], lease: Duration) -> Vec<Option<usize>> {
    let mut predecessors = vec![None; rows.len()];
    if rows.iter().all(|row| row.domain == rows[0].domain && row.turn != CallTurn::Reversed) {
        return predecessors;
    }

    let mut oldest_first: Vec<usize> =
        (0..rows.len()).filter(|position| rows[*position].is_in_line()).collect();
    oldest_first.sort_by_key(|position| creation_key(&rows[*position].claim, lease));

    let mut latest = HashMap::new();
    for position in oldest_first {
        let Some(aggregate) = rows[position].aggregate() else { continue };
        predecessors[position] = latest.get(&aggregate).copied();
        if !rows[position].is_stalled && !Safeguard::Predecessor.is_disabled_by_test() {
            latest.insert(aggregate, position);
        }
    }
    predecessors
}
