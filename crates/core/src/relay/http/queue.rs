//! Sorts the claimed rows of an HTTP destination and calls them, so that a backlog is sent in order, and failing events do
//! not block others (`docs/internals/decisions/0014`).
//!
//! The terms come from `domain.rs`:
//!
//! - A *domain* is a set of events that are expected to fail together, with its own circuit breakers. An open circuit
//!   admits only an occasional call, the *probe*.
//! - A row's [`EventGroup`] is its history: new, in the backlog of an outage, or a retry. It selects the circuit.
//! - A row's [`CallTurn`] is its priority class in the queue.
//! - A row's [`CallRank`] estimates how likely it is to succeed as a probe.
//!
//! Whenever the queue or a circuit changes, `review_queue` gives each row its turn, and sorts the queue by it. It
//! releases the rows behind an open circuit to their table (`wait.rs`), so that claims go on and find the
//! new events. `schedule.rs` then shares the *window*, the slots for concurrent calls, among the turns.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use crate::lease::{Claim, PublishId};
use crate::ports::PublishMode;
use crate::relay::Relay;
use crate::relay::destination::DestinationState;
use crate::relay::failures::circuit::{Admission, Circuit};
use crate::relay::failures::recall::SHORT_WAIT;
use crate::route::{DestinationName, Route};
use crate::time::{Monotonic, RandomSource};

use super::domain::{CallRank, CallTurn, EventGroup, FailureDomain, creation_key, creation_key_with_id};
use super::schedule::{CallSchedule, ReviewedRow};
use super::state::{CallRole, DomainId};
use super::wait::WaitUntil;
use crate::safeguard::Safeguard;

impl DestinationState {
    /// Returns the circuit that decides whether a call may start. That is a circuit of the domain, unless the whole
    /// destination is unavailable or has sent a `Retry-After`.
    pub(super) fn deciding_circuit(&self, now: Monotonic, domain: DomainId, group: EventGroup) -> &Circuit {
        if self.circuit.forbids_probes(now) {
            &self.circuit
        } else {
            self.policy.http()[domain].deciding_circuit(now, group)
        }
    }
}

impl<D: RandomSource> Relay<D> {
    /// Starts the calls that the window and the circuits allow.
    pub(crate) fn start_calls(&mut self, now: Monotonic, name: &DestinationName) {
        let window_bytes = self.settings.window_bytes;
        // Just after an outage, the rows that waited in the table must be claimed first, or they would be overtaken. A
        // queue that leaves no room for that claim must get shorter first.
        let awaits_recall = self.http(name).waking.holds_calls(now)
            && !Safeguard::WakeHold.is_disabled_by_test()
            && self.has_room_for_batch(self.destinations[name].waiting.len());
        loop {
            if now >= self.destinations[name].policy.http().schedule.valid_until {
                self.review_queue(now, name);
            }
            let destination = self.destination(name);
            if awaits_recall || destination.is_quarantining() {
                return;
            }

            let Some(position) = destination.policy.http().next_call() else { return };
            let weight = destination.in_flight_weight + destination.waiting[position].0.weight();
            if !destination.in_flight.is_empty() && weight > window_bytes {
                return;
            }
            let Some((claim, route)) = destination.dequeue_at(position) else { return };
            self.start_call(now, claim, route, PublishMode::Window);
        }
    }

    /// Starts one call and returns its id. Returns `None` if the row is released instead, because a circuit is open or
    /// the lease is too short.
    pub(crate) fn start_call(
        &mut self,
        now: Monotonic,
        claim: Claim,
        route: Route,
        mode: PublishMode,
    ) -> Option<PublishId> {
        let name = &route.destination.clone();
        let (call, admission) = self.plan_call(now, name, &claim);
        if matches!(admission, Admission::Wait(_)) {
            self.release_blocked(now, name, (call.domain, call.group), claim, WaitUntil::NextProbe);
            return None;
        }

        let claim = self.admit_to_route(now, claim, &route)?;
        if self.would_be_cut_short(now, &claim, name) {
            self.push_settlement(now, claim.release(Duration::ZERO, ""));
            return None;
        }
        let id = self.start_publish(now, claim, route, mode)?;

        let http = self.http(name);
        if admission == Admission::Probe {
            http[call.domain].start_probe(now, call.group);
        }
        http.calls.insert(id, call);
        Some(id)
    }

    /// Returns true if the lease would shorten the call's timeout, which risks a needless in-doubt call.
    fn would_be_cut_short(&self, now: Monotonic, claim: &Claim, name: &DestinationName) -> bool {
        now.plus(self.lease_needed(self.publish_limits(name).deadline)) > claim.lease.ends
            && !Safeguard::WholeTimeout.is_disabled_by_test()
    }

    /// Returns how much of a lease must remain when an HTTP call starts. A row may always start in the first fifth of its
    /// lease; otherwise a short lease would allow no calls.
    pub(super) fn lease_needed(&self, deadline: Duration) -> Duration {
        let margin = self.settings.publish.margin;
        deadline.min(self.settings.lease.saturating_sub(margin) * 4 / 5) + margin
    }

    /// Returns the role that this row's call would have now, and whether it may start. It can make a probe due.
    pub(super) fn plan_call(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        claim: &Claim,
    ) -> (CallRole, Admission) {
        let destination = self.destinations.get_mut(name).expect("routes only name configured destinations");
        let id = destination.policy.http_mut().domain_of(now, &self.routes, name, claim.event());
        // An operator or a recall has made this released row due ahead of time, so it may probe at once.
        if destination.policy.http_mut().has_returned_early(now, claim)
            && !Safeguard::RequestedProbe.is_disabled_by_test()
        {
            destination.policy.http_mut()[id].request_probe(now, claim, self.settings.lease);
        }
        let domain = &destination.policy.http()[id];
        let group = domain.group(claim, self.settings.lease);
        let admission = destination.deciding_circuit(now, id, group).admission(now);
        let turn = if admission == Admission::Full { domain.turn(claim, group) } else { CallTurn::Probe };
        let provider_works_for_others =
            domain.evidence.provider_works_for_others(&claim.event.id, claim.attempt);
        (CallRole { started: now, domain: id, group, turn, provider_works_for_others }, admission)
    }

    /// Rebuilds the queue in the order of the turns, and releases the rows that cannot be called soon.
    fn review_queue(&mut self, now: Monotonic, name: &DestinationName) {
        let DestinationState { waiting, policy, .. } = self.destination(name);
        // Rows with equal creation times would otherwise stay reversed when the backlog is sent oldest first again.
        waiting.make_contiguous()[policy.http().schedule.positions(CallTurn::Reversed)].reverse();

        let mut kept = Vec::with_capacity(waiting.len());
        // The rows behind each open circuit. A domain has one for risky calls, and one for the others.
        let mut blocked: BTreeMap<(DomainId, bool), Vec<ReviewedRow>> = BTreeMap::new();
        while let Some((claim, route)) = self.destination(name).dequeue() {
            // Too little of the lease is left for the call's timeout. A new claim brings a full lease.
            if self.would_be_cut_short(now, &claim, name) {
                self.push_settlement(now, claim.release(Duration::ZERO, ""));
                continue;
            }
            let (CallRole { domain, group, turn, .. }, admission) = self.plan_call(now, name, &claim);
            let rows = if admission == Admission::Full {
                &mut kept
            } else {
                blocked.entry((domain, group.is_risky())).or_default()
            };
            let is_stalled =
                self.http(name).is_stalled(domain) && !Safeguard::StalledTypes.is_disabled_by_test();
            rows.push(ReviewedRow { claim, route, domain, group, turn, is_stalled });
        }
        for ((domain, _), rows) in blocked {
            kept.extend(self.choose_probe(now, name, domain, rows));
        }

        sort_by_turn(&mut kept, self.settings.lease);
        self.postpone_slow_types(now, name, &mut kept);
        self.release_behind_hanging_calls(now, name, &mut kept);

        let schedule = CallSchedule::new(now, &kept, self.settings.lease);
        let destination = self.destination(name);
        for ReviewedRow { claim, route, .. } in kept {
            destination.queue(claim, route);
        }
        destination.policy.http_mut().schedule = schedule;
    }

    /// Takes the rows behind one open circuit, returns the best one if it can be the probe now, and releases the
    /// others.
    ///
    /// The best and the youngest row are released only until the next probe, and all others until the recovery.
    fn choose_probe(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        id: DomainId,
        rows: Vec<ReviewedRow>,
    ) -> Option<ReviewedRow> {
        let lease = self.settings.lease;
        let destination = self.destination(name);
        let is_probe_due =
            destination.deciding_circuit(now, id, rows.first()?.group).admission(now) == Admission::Probe;
        let domain = &mut destination.policy.http_mut()[id];
        let (rank, best) = highest_ranked(domain, &rows, lease)?;
        let best_id = rows[best].claim.event.id.clone();
        let best_group = rows[best].group;
        // An earlier review may have released an even better row, for which the backlog's probe waits.
        let best_may_probe = best_group == EventGroup::New || !domain.awaits_better(now, &best_id, &rank);
        let youngest = record_youngest_of_backlog(domain, &rows, lease)
            .filter(|_| !Safeguard::YoungestReturns.is_disabled_by_test());

        let mut kept = None;
        let mut backlog_probe_delay = None;
        for (position, row) in rows.into_iter().enumerate() {
            let is_next_probe = position == best && best_may_probe;
            if is_next_probe && is_probe_due {
                kept = Some(ReviewedRow { turn: CallTurn::Probe, ..row });
                continue;
            }
            let until = if is_next_probe || Some(position) == youngest {
                WaitUntil::NextProbe
            } else {
                WaitUntil::Recovery
            };
            let delay = self.release_blocked(now, name, (id, row.group), row.claim, until);
            if is_next_probe && best_group != EventGroup::New {
                backlog_probe_delay = Some(delay);
            }
        }
        if let Some(delay) = backlog_probe_delay {
            self.http(name)[id].expect_back(now, best_id, rank, delay);
        }
        kept
    }

    /// While a risky call hangs, shortens a long queue by releasing its last backlog rows and retries. They would
    /// otherwise fill the relay, and stop the claims that find new events.
    fn release_behind_hanging_calls(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        rows: &mut Vec<ReviewedRow>,
    ) {
        let batch_rows = self.sizes().batch_rows as usize;
        // Keep half of the row count at which the relay would stop claiming or start releasing new rows.
        let rows_max =
            if self.destinations.len() > 1 { batch_rows } else { self.sizes().held_rows - batch_rows } / 2;
        let http = self.destinations[name].policy.http();
        let hangs = |call: &CallRole| {
            call.group.is_risky() && http[call.domain].throughput.is_overdue(now, call.started)
        };
        if rows.len() <= rows_max
            || !http.calls.values().any(hangs)
            || Safeguard::HangingRelease.is_disabled_by_test()
        {
            return;
        }

        let is_releasable = |row: &ReviewedRow| row.group.is_risky() && row.turn != CallTurn::Probe;
        // The first of these rows stays, and gets the next free slot.
        let releasable =
            (0..rows.len()).filter(|position| is_releasable(&rows[*position])).skip(1).collect::<Vec<_>>();
        let excess_rows = rows.len() - rows_max;
        let Some(&from) = releasable.get(releasable.len().saturating_sub(excess_rows)) else { return };
        for ReviewedRow { claim, .. } in rows.extract_if(from.., |row| is_releasable(row)) {
            let delay = self.destination(name).return_delay(now, SHORT_WAIT);
            self.push_settlement(now, claim.release(delay, ""));
        }
    }
}

/// Returns the rank and position of the best row for a probe. Among equal ranks, that is the first row.
fn highest_ranked(
    domain: &FailureDomain,
    rows: &[ReviewedRow],
    lease: Duration,
) -> Option<(CallRank, usize)> {
    let ranked =
        rows.iter().enumerate().map(|(position, row)| (domain.rank(&row.claim, row.group, lease), position));
    ranked.rev().max_by(|(one, _), (other, _)| one.cmp(other))
}

/// Records the youngest row of the backlog among `rows`. Returns its position, unless the domain has seen a younger
/// one in this outage. Every second probe takes the youngest row, so that row must come back soon.
fn record_youngest_of_backlog(
    domain: &mut FailureDomain,
    rows: &[ReviewedRow],
    lease: Duration,
) -> Option<usize> {
    let backlog = rows.iter().enumerate().filter(|(_, row)| row.group == EventGroup::Backlog);
    let (rank, position) =
        backlog.map(|(position, row)| (CallRank::by_youth(&row.claim, lease), position)).max()?;
    domain.record_youngest(rank).then_some(position)
}

/// Puts a new event into the backlog if its aggregate has rows there, so that it does not take the slot of new events.
fn keep_aggregates_together(rows: &mut [ReviewedRow]) {
    let backlog = rows.iter().filter(|row| row.turn == CallTurn::InOrder && row.group.is_risky());
    let in_backlog: HashSet<_> = backlog.filter_map(ReviewedRow::aggregate).collect();
    let follows = |row: &ReviewedRow| {
        row.turn == CallTurn::InOrder && row.aggregate().is_some_and(|it| in_backlog.contains(&it))
    };
    let followers: Vec<_> = (0..rows.len()).filter(|position| follows(&rows[*position])).collect();
    for position in followers {
        rows[position].group = EventGroup::Backlog;
    }
}

fn sort_by_turn(rows: &mut [ReviewedRow], lease: Duration) {
    if rows.iter().all(|row| row.turn == CallTurn::InOrder && row.group == EventGroup::New) {
        return;
    }

    if !Safeguard::AggregatesTogether.is_disabled_by_test() {
        keep_aggregates_together(rows);
    }
    // The sort is stable, so new events and retries stay in the order of their claims.
    let class = |row: &ReviewedRow| (row.turn, row.group == EventGroup::New);
    rows.sort_by(|one, other| {
        class(one).cmp(&class(other)).then_with(|| match one.turn {
            CallTurn::InOrder if one.group.is_risky() && !Safeguard::OldestFirst.is_disabled_by_test() => {
                creation_key(&one.claim, lease).cmp(&creation_key(&other.claim, lease))
            }
            CallTurn::Reversed => {
                creation_key_with_id(&other.claim, lease).cmp(&creation_key_with_id(&one.claim, lease))
            }
            CallTurn::Probe | CallTurn::InOrder | CallTurn::Retry => Ordering::Equal,
        })
    });
}
