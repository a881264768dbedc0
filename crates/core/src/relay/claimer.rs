//! Claims: when to ask for rows, for how many, and where each one waits.

use std::time::Duration;

use crate::lease::{Claim, ClaimRequest};
use crate::ports::{Claimed, StoreError};
use crate::route::Route;
use crate::safeguard::{Safeguard, stands};
use crate::settle::{Settlement, Transition};
use crate::time::{Draw, Monotonic};

use super::circuit::Admission;
use super::outlet::Outlet;
use super::settings::{DeadHead, Order};
use super::{Command, Phase, Relay, Report};

/// How long a row without a route waits at most.
const NO_ROUTE_DELAY: Duration = Duration::from_secs(30);
/// How long a row waits that cannot be read, like all others.
const UNREADABLE_DELAY: Duration = Duration::from_secs(10);

impl<D: Draw> Relay<D> {
    pub(super) fn has_room(&self) -> bool {
        let weight: usize =
            self.outlets.values().map(Outlet::held_weight).sum::<usize>() + self.chains.weight();
        let batch_rows = self.settings.batch_rows as usize;
        let draining = self.phase != Phase::Running && stands(Safeguard::NoClaimInDrain);
        let claiming = self.claiming && stands(Safeguard::OneClaim);
        // What cannot be settled must not be added to.
        let unsettled = self.settle_backoff.failing() && stands(Safeguard::NoClaimWhileUnsettled);
        !draining
            && !claiming
            && !unsettled
            && self.alone.is_none()
            && self.alone_flight.is_none()
            && (self.held() + batch_rows <= self.settings.held_max() || !stands(Safeguard::RoomBeforeClaim))
            && weight + self.settings.batch_bytes <= self.settings.held_bytes.max(self.settings.batch_bytes)
    }

    /// How many rows to claim at `now`: none while every destination is unavailable; one for the probe of the only
    /// destination. Where there are several, the rows of one that is away may lie before the one that the probe needs.
    pub(super) fn claim_size(&self, now: Monotonic) -> Option<u32> {
        if !self.has_room() {
            return None;
        }
        // Rows for a destination in quarantine would only wait.
        let open = self.outlets.iter().filter(|(_, outlet)| !outlet.quarantining());
        // A provider's best probe may lie behind any number of failing rows, so claims go on while its circuit is open.
        let mut admissions = open.map(|(name, outlet)| match outlet.circuit.admission(now) {
            _ if self.is_provider(name) && !outlet.circuit.forbids_probes(now) => Admission::Full,
            admission => admission,
        });
        let probe = admissions.clone().any(|admission| admission == Admission::Probe);
        let shared = self.outlets.len() > 1;
        if admissions.any(|admission| admission == Admission::Full) || self.outlets.is_empty() {
            Some(self.settings.batch_rows)
        } else {
            probe.then_some(if shared { self.settings.batch_rows } else { 1 })
        }
    }

    pub(super) fn claim(&mut self, now: Monotonic) {
        if now < self.claim_due || self.handover.standby().is_some() {
            return;
        }
        let Some(limit) = self.claim_size(now) else { return };
        let bits = if stands(Safeguard::FreshToken) { self.draw.bits() } else { [7; 16] };
        let request = ClaimRequest::new(limit, self.settings.batch_bytes, self.settings.lease, bits, now);
        self.claiming = true;
        self.commands.push_back(Command::Claim(request));
    }

    pub(super) fn claimed(&mut self, now: Monotonic, claimed: Claimed) {
        self.claiming = false;
        self.claim_backoff.succeeded();
        let rows = claimed.claims.len() + claimed.malformed.len();
        self.totals.claimed += rows as u64;
        // What was put off made room for what lies behind it.
        let moved = rows + claimed.deferred;
        self.poll = if moved == 0 {
            (self.poll * 2).clamp(self.settings.poll_min, self.settings.poll_max)
        } else {
            self.settings.poll_min
        };
        // A store that has more but gave nothing is asked again after the pause: its rows are locked by others.
        self.claim_due = if claimed.more && moved > 0 { now } else { now.plus(self.poll) };
        for settlement in claimed.malformed {
            let settlement = self.spare(now, settlement);
            self.push_settlement(now, settlement);
        }
        // Every row of a chain is known before its first one takes off: when that one goes back at once, all do.
        let free: Vec<Claim> =
            claimed.claims.into_iter().filter_map(|claim| self.chains.enlist(claim)).collect();
        for claim in free {
            self.accept(now, claim);
        }
    }

    /// A row that cannot be read goes DEAD, unless none can: then it waits until somebody has looked at the table. Where events
    /// go on without a DEAD one they have done so already, and it must not come after them.
    fn spare(&mut self, now: Monotonic, settlement: Settlement) -> Settlement {
        let skips = self.settings.order == Order::PerAggregate { dead: DeadHead::Skip };
        let why = match settlement.to() {
            Transition::Dead { reason }
                if !skips && !self.unreadable.is_at_fault(settlement.id(), now, self.sent_at) =>
            {
                reason.clone()
            }
            Transition::Dead { .. }
            | Transition::Sent(_)
            | Transition::Retry { .. }
            | Transition::Release { .. } => return settlement,
        };
        if self.notices.is_news(now, None, "") {
            self.report(Report::Unreadable(settlement.id().clone(), why.clone()));
        }
        let delay = self.stray(now, UNREADABLE_DELAY);
        settlement.instead(Transition::Release { delay, why })
    }

    /// Rows that wait equally long come back spread out.
    fn stray(&mut self, now: Monotonic, delay: Duration) -> Duration {
        self.strays.entry(delay).or_default().next(now, delay)
    }

    pub(super) fn accept(&mut self, now: Monotonic, claim: Claim) {
        if self.phase != Phase::Running {
            return self.push_settlement(now, claim.release(Duration::ZERO, ""));
        }
        match self.routes.resolve(claim.event()) {
            Err(error) => {
                if self.notices.is_news(now, None, &claim.event().event_type) {
                    self.report(Report::NoRoute(claim.event().id.clone(), error.to_string()));
                    self.handover.request(now, &error);
                }
                let delay = self.stray(now, unrouted_delay(claim.age));
                self.push_settlement(now, claim.release(delay, error.to_string()));
            }
            Ok(route) if !claim.suspect || !stands(Safeguard::SuspectAlone) => self.queue(now, claim, route),
            Ok(route) if self.alone.is_none() => self.alone = Some((claim, route)),
            Ok(_) => self.push_settlement(now, claim.release(Duration::ZERO, "one suspect at a time")),
        }
    }

    /// One destination that is slow must not fill the relay's hands while others could go on: what it cannot take for
    /// long goes back.
    fn queue(&mut self, now: Monotonic, claim: Claim, route: Route) {
        const SURPLUS_DELAY: Duration = Duration::from_secs(1);
        let shared = self.outlets.len() > 1;
        let (rows, bytes) = (self.settings.batch_rows as usize, self.settings.batch_bytes);
        let outlet = self.outlet(&route.destination);
        if shared && outlet.crowded(rows, bytes) {
            let delay = outlet.return_delay(now, SURPLUS_DELAY);
            self.push_settlement(now, claim.release(delay, "the destination is slow"));
        } else {
            outlet.queue(claim, route);
        }
    }

    pub(super) fn claim_failed(&mut self, now: Monotonic, error: StoreError) {
        self.claiming = false;
        self.claim_due = now.plus(self.claim_backoff.failed(&error, &mut self.draw));
        self.report(Report::Store("claim", error));
    }

    /// A missed wake-up costs latency, and one during a store failure changes nothing.
    pub(super) fn wake(&mut self, now: Monotonic) {
        self.poll = self.settings.poll_min;
        if !self.claim_backoff.failing() {
            self.claim_due = now;
        }
    }
}

/// Short while the event is young, so that a relay with its route gets it soon after a handover. It grows with the event's age, so that
/// events for which no relay has a route cost little.
fn unrouted_delay(age: Duration) -> Duration {
    Duration::from_secs(1 << (age.as_secs() / 4).max(1).ilog2()).min(NO_ROUTE_DELAY)
}
