//! Decides how many rows of each lane a claim may take, so that the relay holds only what it can soon start.
//!
//! A lane is *waiting* if its table is known to have further due rows. A claim reads by due time, so the rows of one
//! waiting lane can hide all others. The relay therefore makes three kinds of claim:
//!
//! - An ordinary one leaves out the waiting lanes that have no quota.
//! - After a full claim, one that *looks behind* also leaves out the lanes that have filled it.
//! - A *dedicated* one takes a provider's probe, or the newest rows of a type that has timed out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::lanes::{DestinationQuota, Lane, QuotaCheck, Quotas};
use crate::lease::Claim;
use crate::ports::Claimed;
use crate::relay::Relay;
use crate::relay::policy::Policy;
use crate::route::DestinationName;
use crate::safeguard::Safeguard;
use crate::time::{Monotonic, RandomSource};

use super::state::{Gate, HttpPolicy, LaneId, LaneState, TypeState};

/// The relay claims the rows that it can start within this span, or within four claims if the database is slow.
const SPAN_MIN: Duration = Duration::from_secs(1);
/// A type may have this many queued rows for each call that has ended, so that one quick answer proves little.
const ROWS_PER_ANSWER: usize = 4;
/// A claim reads at least this many rows, to find the lanes that it cannot serve yet.
const ROWS_READ_MIN: usize = 16;
/// A query that steps over waiting lanes and finds no backlog is repeated after this, or after thrice its duration.
const LOOK_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// What the relay remembers between its claims.
#[derive(Debug, Default)]
pub(crate) struct LaneClaims {
    /// The quotas of the running claim, or else of the last one.
    quotas: Option<Arc<Quotas>>,
    kind: ClaimKind,
    /// The duration of the last claim.
    took: Duration,
    next_look: Monotonic,
    /// Whether a call has ended since the last claim began, so that a waiting lane need not wait for the next poll.
    pub(super) has_freed_slot: bool,
    /// The lanes whose rows a leader has passed over since its last rewind.
    passed: BTreeSet<Lane>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ClaimKind {
    #[default]
    Ordinary,
    LookBehind,
    Dedicated,
}

/// A waiting lane, and the rows that the claim may take of it.
struct Candidate<'p> {
    id: LaneId,
    state: &'p TypeState,
    lane: &'p LaneState,
    rows: usize,
}

/// Returns how many calls of this `duration` fit into a `span`.
fn calls_within(span: Duration, duration: Duration) -> usize {
    usize::try_from(span.as_micros() / duration.as_micros().max(1)).unwrap_or(usize::MAX)
}

/// Returns whether a claim of this kind serves the lane.
fn serves(kind: ClaimKind, now: Monotonic, state: &TypeState, is_retry: bool) -> bool {
    let takes_newest =
        !is_retry && now < state.newest_until && !Safeguard::NewestAfterTimeout.is_disabled_by_test();
    let is_behind = kind == ClaimKind::LookBehind && state.lanes[usize::from(is_retry)].has_filled_claim;
    takes_newest == (kind == ClaimKind::Dedicated) && !is_behind
}

impl HttpPolicy {
    fn waiting_lanes(&self) -> impl Iterator<Item = Candidate<'_>> {
        let lanes = self.types.iter().flat_map(|(name, state)| [(name, state, false), (name, state, true)]);
        lanes.filter_map(|(name, state, is_retry)| {
            let lane = &state.lanes[usize::from(is_retry)];
            let id = || LaneId { event_type: Arc::clone(name), is_retry };
            lane.is_waiting.then(|| Candidate { id: id(), state, lane, rows: 0 })
        })
    }

    /// Returns the most rows that the rules allow a lane.
    fn rows_allowed(&self, now: Monotonic, state: &TypeState, is_retry: bool) -> usize {
        if self.gate(now, state, is_retry) != Gate::All {
            0
        } else if is_retry {
            self.retries_allowed(now, state)
        } else {
            usize::MAX
        }
    }

    /// Returns how many rows may join a lane's queue, which should last for its `share` of the slots' time. A queue is
    /// refilled once it is half empty.
    fn rows_ahead(
        &self,
        now: Monotonic,
        state: &TypeState,
        lane: &LaneState,
        share: Duration,
        rows_max: usize,
    ) -> usize {
        // A row that has to go back gets a new due time, and would then pass for the newest.
        let may_stop = now < state.newest_until || state.health.is_none() && self.provider.failures > 0;
        let Some(average) = state.average.or(self.average).filter(|_| !may_stop) else { return 0 };
        let capacity = calls_within(share, average).min(ROWS_PER_ANSWER * state.answers).min(rows_max);
        let capacity = capacity.max((average <= SPAN_MIN).into());
        if lane.queued > capacity / 2 { 0 } else { capacity - lane.queued }
    }

    /// Returns the quotas for a claim of the rows that can start within `span`. At most `rows_max` may be queued.
    fn quota(&self, now: Monotonic, kind: ClaimKind, span: Duration, rows_max: usize) -> DestinationQuota {
        let allowed = |it: &Candidate| self.rows_allowed(now, it.state, it.id.is_retry);
        let mut waiting: Vec<_> = self.waiting_lanes().collect();
        let slots = u32::try_from(self.limits.window).unwrap_or(u32::MAX);
        let sharers =
            waiting.iter().filter(|it| self.gate(now, it.state, it.id.is_retry) == Gate::All).count();
        let share = span * slots / u32::try_from(sharers.max(1)).unwrap_or(u32::MAX);
        let rows_each = (rows_max / sharers.max(1)).max(1);

        // Give the free slots to the waiting lanes, as `next_call` will. A lane keeps its slots even if this claim leaves it out.
        let mut taken = self.calls.len();
        let mut given: BTreeMap<Arc<str>, usize> = BTreeMap::new();
        loop {
            let may_start = |it: &&mut Candidate| {
                let own = it.state.running() + given.get(&it.id.event_type).unwrap_or(&0);
                it.lane.queued == 0 && it.rows < allowed(it) && self.slots_for(now, it.state, own, taken) > 0
            };
            let turn = |it: &&mut Candidate| (it.lane.running + it.rows, it.lane.yields_until);
            let Some(next) = waiting.iter_mut().filter(may_start).min_by_key(turn) else { break };
            next.rows += 1;
            taken += 1;
            *given.entry(Arc::clone(&next.id.event_type)).or_default() += 1;
        }

        // Fill their queues, until all queues together would last for twice the span.
        let duration = |state: &TypeState| state.average.or(self.average).unwrap_or(Duration::MAX);
        let work = |state: &TypeState, rows: usize| {
            duration(state).saturating_mul(rows.try_into().unwrap_or(u32::MAX))
        };
        let mut budget = self.types.values().fold(2 * span * slots, |left, state| {
            let startable = state.lanes[0].queued + state.lanes[1].queued;
            left.saturating_sub(work(state, startable))
        });
        waiting.sort_by_key(|it| (it.lane.running + it.lane.queued, it.lane.yields_until));
        for it in waiting.iter_mut().filter(|it| serves(kind, now, it.state, it.id.is_retry)) {
            let ahead = self.rows_ahead(now, it.state, it.lane, share, rows_each);
            let ahead = ahead.min(allowed(it) - it.rows).min(calls_within(budget, duration(it.state)));
            budget = budget.saturating_sub(work(it.state, ahead));
            it.rows += ahead;
        }

        // The other lanes probably have no rows. They share what is left.
        let free = self.limits.window.saturating_sub(taken);
        let spare = self.average.map_or(0, |average| calls_within(budget, average));
        let spare = spare.max(self.limits.window).min(rows_max.saturating_sub(self.queue.len()));
        let of_idle_lane = |state: &TypeState, is_retry: bool| {
            let ahead = self.rows_ahead(now, state, &state.lanes[usize::from(is_retry)], share, rows_each);
            let rows = self.slots_for(now, state, state.running(), taken) + ahead;
            let is_served = kind != ClaimKind::Dedicated && serves(kind, now, state, is_retry);
            if is_served { rows.min(self.rows_allowed(now, state, is_retry)) } else { 0 }
        };
        let of_type = |state| [false, true].map(|is_retry| of_idle_lane(state, is_retry));
        let mut quota = DestinationQuota {
            total: free + if self.average.is_some() { spare } else { 0 },
            types: self.types.iter().map(|(name, state)| (Arc::clone(name), of_type(state))).collect(),
            unknown: of_idle_lane(&TypeState::default(), false),
        };
        for Candidate { id, state, rows, .. } in waiting {
            let rows = if serves(kind, now, state, id.is_retry) { rows } else { 0 };
            quota.total += rows;
            quota.types.entry(id.event_type).or_default()[usize::from(id.is_retry)] = rows;
        }
        quota
    }

    /// Returns the quota for a provider's probe, if one is due, and whether it is the newest untried event.
    fn probe_quota(&self, now: Monotonic) -> Option<(DestinationQuota, bool)> {
        let is_queued = self.queue.iter().any(|(id, _)| self.types[&id.event_type].health.is_none());
        let mut lanes: Vec<_> = self
            .waiting_lanes()
            .filter(|it| self.gate(now, it.state, it.id.is_retry) == Gate::Probe)
            .collect();
        if is_queued || lanes.is_empty() || self.calls.len() >= self.limits.window {
            return None;
        }

        let is_newest = self.probes.is_multiple_of(2)
            && lanes.iter().any(|it| !it.id.is_retry)
            && !Safeguard::NewestProbe.is_disabled_by_test();
        lanes.retain(|it| !(is_newest && it.id.is_retry));
        let mut quota = DestinationQuota { total: 1, ..DestinationQuota::default() };
        for Candidate { id, .. } in lanes {
            quota.types.entry(id.event_type).or_default()[usize::from(id.is_retry)] = 1;
        }
        Some((quota, is_newest))
    }
}

impl<D: RandomSource> Relay<D> {
    pub(super) fn claim_span(&self) -> Duration {
        SPAN_MIN.max(4 * self.lane_claims.took)
    }

    /// Returns the HTTP destinations that have quotas. The rows of a paused one are claimed and postponed (`pause.rs`).
    fn http_destinations(&self) -> impl Iterator<Item = (&DestinationName, &HttpPolicy)> {
        self.destinations.iter().filter_map(|(name, destination)| match &destination.policy {
            Policy::Http(http) if destination.paused.is_none() => Some((name, &**http)),
            Policy::Http(_) | Policy::Broker(_) => None,
        })
    }

    /// Returns the quotas for a claim of this kind, and the number of rows that they give to waiting lanes.
    fn quotas(&self, now: Monotonic, kind: ClaimKind) -> (Quotas, usize) {
        let span = if Safeguard::ClaimAtPace.is_disabled_by_test() {
            Duration::from_hours(1)
        } else {
            self.claim_span()
        };
        let mut quotas = Quotas { routes: Arc::clone(&self.routes), chain_rows: 1, ..Quotas::default() };
        let mut refill_rows = 0;
        for (name, http) in self.http_destinations() {
            let is_dedicated = kind == ClaimKind::Dedicated;
            // At the start, a destination is usually ready by the end of the first claim.
            let is_unavailable = self.destinations[name].circuit.is_unavailable() && !http.types.is_empty();
            let (quota, is_newest) = match is_dedicated.then(|| http.probe_quota(now)).flatten() {
                _ if is_unavailable || is_dedicated && refill_rows > 0 => {
                    (DestinationQuota::default(), false)
                }
                Some(probe) => probe,
                None => (http.quota(now, kind, span, self.sizes().held_rows / 2), is_dedicated),
            };

            let mut given = 0;
            for Candidate { id, .. } in http.waiting_lanes() {
                let rows = quota.types.get(&id.event_type).map_or(0, |rows| rows[usize::from(id.is_retry)]);
                let is_routed = self.routes.destination_of(None, &id.event_type) == Some(name);
                let columns = [Some(name.as_str())].into_iter().chain(is_routed.then_some(None));
                let lanes = columns.map(|destination| Lane::new(destination, &id.event_type, id.is_retry));
                match rows {
                    0 if Safeguard::LeaveOutLanes.is_disabled_by_test() => {}
                    0 => quotas.except.extend(lanes),
                    _ if is_newest => quotas.newest.extend(lanes),
                    _ => {}
                }
                given += rows;
                quotas.has_backlog = true;
            }
            refill_rows += given.min(quota.total);
            quotas.chain_rows =
                quotas.chain_rows.max(http.average.map_or(1, |average| calls_within(span, average)));
            quotas.destinations.insert(name.clone(), quota);
        }
        if self.has_suspect_call() {
            quotas.except.push(Lane::of_suspects());
            quotas.has_backlog = true;
        }
        quotas.except.sort_unstable();
        (quotas, refill_rows)
    }

    /// Returns whether a waiting lane may have got a quota since the last claim.
    pub(crate) fn may_refill_lanes(&self) -> bool {
        self.lane_claims.has_freed_slot && !self.claimer.backoff.is_failing()
    }

    /// Plans a claim of at most `limit` rows, and returns its limit and quotas. Returns `None` if it must not start yet.
    pub(crate) fn plan_lanes(&mut self, now: Monotonic, limit: u32) -> Option<(u32, Option<Arc<Quotas>>)> {
        let is_due = now >= self.claimer.due;
        self.lane_claims.has_freed_slot = false;
        let has_waiting_lanes =
            self.http_destinations().any(|(_, http)| http.waiting_lanes().next().is_some());
        if self.http_destinations().next().is_none() {
            self.lane_claims.quotas = None;
            return is_due.then_some((limit, None));
        }
        if !is_due && !has_waiting_lanes {
            return None;
        }

        // The special kinds never follow themselves, so they cannot starve the ordinary one.
        let LaneClaims { kind: last_kind, next_look, .. } = self.lane_claims;
        let may_dedicate = has_waiting_lanes && last_kind != ClaimKind::Dedicated;
        let dedicated =
            may_dedicate.then(|| self.quotas(now, ClaimKind::Dedicated)).filter(|(_, rows)| *rows > 0);
        let kind = match dedicated {
            Some(_) => ClaimKind::Dedicated,
            None if Safeguard::LookBehind.is_disabled_by_test() => ClaimKind::Ordinary,
            None if self.claimer.has_backlog && last_kind != ClaimKind::LookBehind && now >= next_look => {
                ClaimKind::LookBehind
            }
            None => ClaimKind::Ordinary,
        };
        let (quotas, refill_rows) = dedicated.unwrap_or_else(|| self.quotas(now, kind));
        if refill_rows == 0 && (!is_due || quotas.is_filtered() && now < next_look) {
            self.claimer.due = if is_due { next_look } else { self.claimer.due };
            return None;
        }

        // A leader's cursor has passed the rows of the lanes that it left out.
        if self.lane_claims.passed.iter().any(|lane| quotas.except.binary_search(lane).is_err()) {
            self.lane_claims.passed.clear();
            self.rewind.is_pending = true;
            self.rewind(now);
        }
        if self.rewind.is_pending {
            return None;
        }

        let narrow = |rows: usize| u32::try_from(rows).unwrap_or(u32::MAX);
        let total: usize = quotas.destinations.values().map(|quota| quota.total).sum();
        let limit = match refill_rows {
            0 if quotas.destinations.len() < self.destinations.len() => limit,
            0 => limit.min(narrow(total.max(ROWS_READ_MIN))),
            rows => narrow(rows).min(self.refill_limit(limit)),
        };
        self.lane_claims.passed.extend(quotas.except.iter().cloned());
        self.lane_claims.kind = kind;
        self.lane_claims.quotas = Some(Arc::new(quotas));
        Some((limit, self.lane_claims.quotas.clone()))
    }

    /// Learns from a claim which lanes are waiting.
    pub(crate) fn record_lanes(&mut self, now: Monotonic, claimed: &Claimed) {
        let Some(quotas) = self.lane_claims.quotas.clone() else { return };
        let claims = &mut self.lane_claims;
        claims.took = now.since(self.claimer.limit.began);
        claims.passed.extend(claimed.left.iter().cloned());
        if !claimed.more && (quotas.is_filtered() || claims.kind == ClaimKind::LookBehind) {
            claims.next_look = now.plus(LOOK_INTERVAL_MIN.max(3 * claims.took));
        }
        let is_dedicated = claims.kind == ClaimKind::Dedicated;
        if is_dedicated || claims.kind == ClaimKind::LookBehind {
            claims.has_freed_slot = true;
        }

        // A claim that is not full has seen all rows of the lanes that it has read.
        for name in quotas.destinations.keys().filter(|_| !claimed.more) {
            let Policy::Http(http) = &mut self.destination(name).policy else { continue };
            for (event_type, state) in &mut http.types {
                for (lane, is_retry) in state.lanes.iter_mut().zip([false, true]) {
                    lane.is_waiting = lane.is_waiting
                        && !quotas.reads(&Lane::new(Some(name.as_str()), event_type, is_retry));
                    lane.has_filled_claim &= is_dedicated;
                }
            }
        }

        // A lane's rows may all wait for events of other lanes, which then need its slot.
        for (name, quota) in quotas.destinations.iter().filter(|_| claimed.claims.is_empty()) {
            let Policy::Http(http) = &mut self.destination(name).policy else { continue };
            for (event_type, state) in &mut http.types {
                let lanes = state.lanes.iter_mut().zip(quota.types.get(event_type).into_iter().flatten());
                for (lane, _) in lanes.filter(|(lane, rows)| lane.is_waiting && **rows > 0) {
                    lane.yields_until = lane.yields_until.max(now);
                }
            }
        }

        let filling = claimed
            .claims
            .iter()
            .filter(|_| claimed.more)
            .map(|claim| Lane::of(claim.event(), claim.attempt > 1));
        let mut has_found_lane = false;
        for lane in filling.chain(claimed.left.iter().cloned()).collect::<BTreeSet<_>>() {
            let Some((name, _)) = quotas.destination_of(&lane) else { continue };
            if self.destinations[name].policy.is_broker() {
                continue;
            }
            let id = self.lane_of_type(name, lane.columns().1, lane.is_retry(), self.routes.is_handler(name));
            let http = self.http(name);
            let has_room = !http.has_many_types();
            let state = http.lane(&id);
            has_found_lane |= has_room && !state.is_waiting;
            state.is_waiting |= has_room;
            state.has_filled_claim |= claimed.more;
        }
        if has_found_lane {
            self.claimer.due = if claimed.more { now } else { self.claimer.due };
            self.lane_claims.has_freed_slot = true;
        }
    }

    /// Releases the claimed rows that exceed their quotas, and returns the others. A leader can have read such rows.
    pub(crate) fn release_beyond_quotas(&mut self, now: Monotonic, mut claims: Vec<Claim>) -> Vec<Claim> {
        let Some(quotas) = self.lane_claims.quotas.clone() else { return claims };
        // A source table is always read oldest first. Its newest rows are found by moving the others to the retry table.
        let moves_rows = !quotas.newest.is_empty() && !claims.is_sorted_by(|a, b| a.age <= b.age);
        if moves_rows {
            claims.reverse();
        }

        let mut check = QuotaCheck::new(Some(&quotas));
        let mut admitted = Vec::with_capacity(claims.len());
        for claim in claims {
            let lane = Lane::of(claim.event(), claim.attempt > 1);
            match quotas.destination_of(&lane) {
                Some((name, _))
                    if !check.admits(Some(&lane)) && !self.destinations[name].policy.is_broker() =>
                {
                    let id = self.lane_of(name, &claim);
                    let delay = Duration::from_millis((!quotas.newest.is_empty()).into());
                    self.release_unstarted(now, name, &id, claim, delay);
                }
                Some(_) | None => admitted.push(claim),
            }
        }
        if moves_rows {
            admitted.reverse();
        }
        admitted
    }
}
