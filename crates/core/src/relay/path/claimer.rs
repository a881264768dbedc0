//! Decides when to claim and how many rows, and queues each claimed row for its destination.
//!
//! The engine calls `claim` after every input, and runs one claim at a time. `handle_claimed` takes the result, and
//! passes each row to `route_claim`. In ordered mode, a row first waits for the earlier events of its aggregate
//! (`chains.rs`). A row that cannot be queued is *released*: it becomes NEW again, and no attempt is counted.
//!
//! A leader keeps the order after a failure by leaving rows pending in their table. It then *rewinds*: it reads
//! from the first pending row again (`rewind.rs`).

use std::time::Duration;

use crate::failure::FailureReason;
use crate::lease::{Claim, ClaimRequest};
use crate::ports::{Claimed, Followers, StoreError};
use crate::relay::destination::DestinationState;
use crate::relay::failures::backoff::Backoff;
use crate::relay::failures::circuit::Admission;
use crate::relay::failures::recall::RecallState;
use crate::relay::path::sizing::{AUTOMATIC_BATCH_ROWS, ClaimLimit};
use crate::relay::settings::{DeadHead, Order, RelaySettings};
use crate::relay::{Command, Relay, RelayPhase, Report};
use crate::route::DestinationName;
use crate::safeguard::Safeguard;
use crate::settle::{Settlement, Transition};
use crate::time::{Monotonic, RandomSource};

/// Maximum delay of an event that has no route.
const NO_ROUTE_DELAY: Duration = Duration::from_secs(30);
/// Delay of an unreadable row when the table or its mapping may be the cause.
const UNREADABLE_DELAY: Duration = Duration::from_secs(10);
/// The lease token of every claim in the mutation test that reuses tokens.
const MUTANT_TOKEN: [u8; 16] = [7; 16];

/// The running claim, and the time of the next one.
#[derive(Debug)]
pub(crate) struct Claimer {
    pub(crate) is_running: bool,
    /// What has happened during the running claim, which it may not have seen.
    pub(crate) missed: Missed,
    pub(crate) followers: Followers,
    /// Whether the last claim left due rows behind.
    pub(crate) has_backlog: bool,
    pub(crate) due: Monotonic,
    pub(crate) backoff: Backoff,
    /// The current interval between claims.
    pub(crate) poll: Duration,
    /// Shrinks the claims while payloads are large.
    pub(crate) limit: ClaimLimit,
}

/// A change during a claim, in the order of its urgency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Missed {
    #[default]
    Nothing,
    /// A row may have become due, so the relay does not sleep.
    WakeUp,
    /// A chain has ended. The next claim follows at once if this one has found followers.
    ChainEnd,
    /// A chain has ended beside a backlog, so the next claim follows at once.
    ChainEndInBacklog,
}

impl Claimer {
    pub(crate) fn record_change(&mut self, change: Missed) {
        if self.is_running {
            self.missed = self.missed.max(change);
        }
    }

    pub(crate) fn new(now: Monotonic, poll: Duration) -> Self {
        Self {
            is_running: false,
            missed: Missed::Nothing,
            followers: Followers::Unknown,
            has_backlog: false,
            due: now,
            backoff: Backoff::default(),
            poll,
            limit: ClaimLimit::default(),
        }
    }
}

impl<D: RandomSource> Relay<D> {
    /// Returns whether the relay may claim, and has room for a full batch in both rows and bytes.
    pub(crate) fn has_capacity(&self) -> bool {
        let held_bytes = self.held_bytes();
        let RelaySettings { batch_bytes, held_bytes: held_bytes_max, .. } = self.settings;
        // A suspected poison message goes to a broker while the relay holds no other row of a broker.
        let has_suspect = self.suspect.waiting.is_some() || self.suspect.publish.is_some();
        let draining = self.phase != RelayPhase::Running && !Safeguard::NoClaimInDrain.is_disabled_by_test();
        let claiming = self.claimer.is_running && !Safeguard::OneClaim.is_disabled_by_test();
        // Do not claim more rows while results cannot be recorded.
        let unsettled =
            self.settler.backoff.is_failing() && !Safeguard::NoClaimWhileUnsettled.is_disabled_by_test();
        !draining
            && !claiming
            && !unsettled
            && !has_suspect
            // The rows that the rewind will read again must be settled first.
            && !self.rewind.is_pending
            && (self.has_room_for_batch(self.held()) || Safeguard::RoomBeforeClaim.is_disabled_by_test())
            // A relay that holds nothing can always claim.
            && held_bytes + batch_bytes <= held_bytes_max.max(batch_bytes)
    }

    fn held_bytes(&self) -> usize {
        self.destinations.values().map(DestinationState::held_weight).sum::<usize>() + self.chains.weight()
    }

    /// Returns whether a relay that holds `rows` rows may claim another batch.
    pub(crate) fn has_room_for_batch(&self, rows: usize) -> bool {
        let sizes = self.sizes();
        rows + sizes.batch_rows as usize <= sizes.held_rows
    }

    /// Returns how many rows to claim now, if any.
    ///
    /// If no circuit is closed, the claim only has to find a *probe*, the one event that tests a destination. One
    /// row is enough, unless the first rows may be unusable: they may belong to another destination, or have to
    /// wait behind a failed row (`stall.rs`).
    pub(crate) fn claim_size(&self, now: Monotonic) -> Option<u32> {
        if !self.has_capacity() {
            return None;
        }
        let taking_rows = self.destinations.values().filter(|destination| destination.takes_rows());
        let mut admissions = taking_rows.map(|destination| destination.claim_admission(now));
        let probe = admissions.clone().any(|admission| admission == Admission::Probe);
        let may_skip_rows = self.destinations.len() > 1 || self.has_stalled_streams();
        let rows = self.sizes().batch_rows.min(self.claimer.limit.rows);
        if admissions.any(|admission| admission == Admission::Full) || self.destinations.is_empty() {
            Some(rows)
        } else {
            probe.then_some(if may_skip_rows { rows } else { 1 })
        }
    }

    /// Returns the most rows of a claim for lanes that can start them all. Unless the user has set `batch_rows`, that is
    /// all the room, which makes up for the claims that look for other lanes.
    pub(crate) fn refill_limit(&self, limit: u32) -> u32 {
        let room = u32::try_from(self.sizes().held_rows.saturating_sub(self.held())).unwrap_or(u32::MAX);
        if self.settings.batch_rows == AUTOMATIC_BATCH_ROWS {
            room.min(self.claimer.limit.rows).max(limit)
        } else {
            limit
        }
    }

    /// Emits the command to claim, if a claim is due and allowed.
    pub(crate) fn claim(&mut self, now: Monotonic) {
        if now < self.claimer.due && !self.may_refill_lanes() || self.handover.standby().is_some() {
            return;
        }
        let Some(limit) = self.claim_size(now) else { return };
        let Some((limit, quotas)) = self.plan_lanes(now, limit) else { return };
        let bits = if Safeguard::FreshToken.is_disabled_by_test() { MUTANT_TOKEN } else { self.draw.bits() };
        let mut request = ClaimRequest::new(limit, self.settings.batch_bytes, self.settings.lease, bits, now);
        // A new count makes a leader rewind. It need not read the stalled types, whose rows would only wait.
        request.rewinds = self.rewind.count;
        request.stalled_types = self.stalled_types();
        request.held_bytes = self.held_bytes();
        request.quotas = quotas;
        request.finished = self.chains.take_finished();
        request.confirmed_types = self.chains.confirmed_types();
        self.claimer.is_running = true;
        self.claimer.limit.record_request(now, limit);
        self.commands.push_back(Command::Claim(request));
    }

    /// Schedules the next claim, and routes the claimed rows. The poll interval doubles while claims find
    /// nothing.
    pub(crate) fn handle_claimed(&mut self, now: Monotonic, claimed: Claimed) {
        self.claimer.is_running = false;
        self.claimer.has_backlog = claimed.more;
        // This claim may have fetched the rows that a *recall* has made due early, so the next recall can start.
        if self.recall == RecallState::Unclaimed {
            self.recall = RecallState::Ready;
        }

        self.route_waits.record_claim();
        self.claimer.limit.record_rows(&claimed, self.settings.batch_bytes);
        self.claimer.backoff.record_success();

        let rows = claimed.claims.len() + claimed.to_settle.len();
        self.totals.claimed += rows as u64;
        let progress = claimed.progress();
        self.claimer.poll = if progress == 0 {
            self.settings.bounded_poll(self.claimer.poll * 2)
        } else {
            self.settings.shortest_poll()
        };
        self.claimer.followers = claimed.followers;
        let pause = match (std::mem::take(&mut self.claimer.missed), claimed.quiet_for) {
            // If rows are due but none were returned, other relays have locked them, and the relay polls.
            _ if claimed.more && progress > 0 => Duration::ZERO,
            (Missed::ChainEndInBacklog, _) => Duration::ZERO,
            (Missed::ChainEnd, _) if claimed.followers == Followers::Waiting => Duration::ZERO,
            (Missed::Nothing, Some(quiet_for)) => self.settings.bounded_sleep(quiet_for),
            (Missed::Nothing | Missed::WakeUp | Missed::ChainEnd, _) => self.claimer.poll,
        };
        self.claimer.due = now.plus(pause);
        self.record_lanes(now, &claimed);
        if claimed.deferred > 0 {
            self.chains.record_postponement(now);
        }

        for settlement in claimed.to_settle {
            let settlement = self.postpone_if_systemic(now, settlement);
            self.push_settlement(now, settlement);
        }

        // Build the chains before publishing, so that releasing a head also releases all of its followers.
        let mut publishable = Vec::with_capacity(claimed.claims.len());
        for claim in claimed.claims {
            // The leader may have read this row before it learned that an earlier event of the aggregate had
            // failed.
            if self.chains.holds_back(&claim) {
                self.push_settlement(now, claim.release_behind());
            } else {
                publishable.extend(self.chains.add_claim(claim, &self.routes));
            }
        }
        for claim in self.release_beyond_quotas(now, publishable) {
            self.route_claim(now, claim);
        }
    }

    /// Releases an unreadable row instead of marking it DEAD if all rows are unreadable. With
    /// `DeadHead::Skip` it always becomes DEAD, because later events of its aggregate were published.
    fn postpone_if_systemic(&mut self, now: Monotonic, settlement: Settlement) -> Settlement {
        let skips = self.settings.order == Order::PerAggregate { dead: DeadHead::Skip };
        let why = match settlement.to() {
            Transition::Dead { reason }
                if !skips && !self.unreadable.is_at_fault(settlement.id(), now, self.settler.sent_at) =>
            {
                reason.clone()
            }
            Transition::Dead { .. }
            | Transition::Sent(_)
            | Transition::Retry { .. }
            | Transition::Release { .. } => return settlement,
        };
        if self.log_limiter.should_log(now, None, "") {
            self.report(Report::Unreadable(settlement.id().clone(), why.clone()));
        }
        let delay = self.stagger(now, UNREADABLE_DELAY);
        settlement.with_transition(Transition::Release { delay, why })
    }

    /// Adjusts `delay` so that the rows postponed by it do not all become due at once.
    pub(crate) fn stagger(&mut self, now: Monotonic, delay: Duration) -> Duration {
        self.postponed.entry(delay).or_default().next(now, delay)
    }

    /// Queues a claimed row for its destination. Releases it instead during shutdown, or if it has no route. A
    /// *suspect*, a row whose lease has expired twice, may crash relays, so the relay holds only one at a time.
    pub(crate) fn route_claim(&mut self, now: Monotonic, claim: Claim) {
        if self.phase != RelayPhase::Running {
            return self.push_settlement(now, claim.release(Duration::ZERO, ""));
        }
        match self.routes.resolve(claim.event()) {
            Err(error) => {
                if self.log_limiter.should_log(now, None, &claim.event().event_type) {
                    self.report(Report::NoRoute(claim.event().id.clone(), error.to_string()));
                    self.handover.request(now, &error);
                }
                let delay = self.stagger(now, unrouted_delay(claim.age));
                self.push_settlement(now, claim.release(delay, error.to_string()));
            }
            Ok(route) if !claim.suspect || Safeguard::SuspectAlone.is_disabled_by_test() => {
                self.queue_claim(now, claim, route);
            }
            Ok(_) if self.suspect.waiting.is_some() || self.has_suspect_call() => {
                self.push_settlement(now, claim.release(Duration::ZERO, FailureReason::AnotherSuspectFirst));
            }
            Ok(route) if self.destinations[&route.destination].policy.is_broker() => {
                self.suspect.waiting = Some((claim, route));
            }
            Ok(route) => self.queue_claim(now, claim, route),
        }
    }

    /// Releases a *surplus* row, for which its destination's queue has no room.
    pub(crate) fn release_surplus(&mut self, now: Monotonic, name: &DestinationName, claim: Claim) {
        const SURPLUS_DELAY: Duration = Duration::from_secs(1);
        let delay = self.destination(name).return_delay(now, SURPLUS_DELAY);
        self.push_settlement(now, claim.release(delay, FailureReason::DestinationSlow));
    }

    pub(crate) fn claim_failed(&mut self, now: Monotonic, error: StoreError) {
        self.claimer.is_running = false;
        self.claimer.limit.record_failure(now);
        let waited = now.since(self.claimer.limit.began);
        self.claimer.due =
            now.plus(self.claimer.backoff.record_failure_after(waited, &error, &mut self.draw));
        self.report(Report::Store("claim", error));
    }

    /// Claims at once, unless the database is failing. A missed wake-up only adds latency.
    pub(crate) fn wake(&mut self, now: Monotonic) {
        self.claimer.record_change(Missed::WakeUp);
        self.claimer.poll = self.settings.shortest_poll();
        if !self.claimer.backoff.is_failing() {
            self.claimer.due = now;
        }
    }
}

/// Returns the delay of an event without a route. It is short for a young event, so that a relay with its
/// route gets it soon after a handover. It is a quarter of the age, rounded down to a power of two, so that
/// events that no relay can route cost little.
fn unrouted_delay(age: Duration) -> Duration {
    Duration::from_secs(1 << (age.as_secs() / 4).max(1).ilog2()).min(NO_ROUTE_DELAY)
}
