//! Claims and leases: a relay's time-limited right to publish a row and record the result.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::event::{Event, EventId};
use crate::failure::FailureReason;
use crate::fencing::{Lease, LeaseState};
use crate::lanes::{QuotaCheck, Quotas};
use crate::outcome::Proof;
use crate::route::Route;
use crate::safeguard::Safeguard;
use crate::settle::{ReleaseCause, RowTries, Settlement, Transition, Trial};
use crate::time::Monotonic;

pub use crate::fencing::LeaseToken;

/// A request to claim due rows. The store writes its token to the rows and turns them into [`Claim`]s.
#[derive(Debug)]
pub struct ClaimRequest {
    /// Maximum number of rows.
    pub limit: u32,
    /// Maximum payload bytes. The first row is claimed regardless of its size.
    pub bytes_max: usize,
    /// The lease's length; the store adds it to the database's clock.
    pub length: Duration,
    token: Arc<LeaseToken>,
    asked_at: Monotonic,
    /// How often the engine has asked for a *rewind* (`relay/order/rewind.rs`). When this number grows, a leader reads
    /// its table from the first row again, and so finds the rows that the engine could not publish.
    pub(crate) rewinds: u64,
    /// The event types whose destination is unavailable. The read of a source table leaves them out if it can.
    pub(crate) stalled_types: Vec<String>,
    /// The size of the events that the engine already holds. It counts towards the memory limit that the relays of a
    /// process share.
    pub held_bytes: usize,
    /// The limits on the rows of HTTP destinations, if the relay has any.
    pub quotas: Option<Arc<Quotas>>,
    /// In ordered mode, the events that have ended since the last claim, and may have postponed followers. A store postpones
    /// followers for long only if the caller reports these.
    pub finished: Option<Vec<EventId>>,
    /// In ordered mode, a chain for a broker ends with the first event of any other type, because its topic or binding may be
    /// missing. `None` sets no such limit.
    pub confirmed_types: Option<Arc<BTreeSet<String>>>,
}

impl ClaimRequest {
    /// Creates a request. The lease counts from `asked_at`, so a slow database can only shorten it.
    pub fn new(
        limit: u32,
        bytes_max: usize,
        length: Duration,
        random: [u8; 16],
        asked_at: Monotonic,
    ) -> Self {
        let token = Arc::new(LeaseToken::new(random));
        Self {
            limit,
            bytes_max,
            length,
            token,
            asked_at,
            rewinds: 0,
            stalled_types: Vec::new(),
            held_bytes: 0,
            quotas: None,
            finished: None,
            confirmed_types: None,
        }
    }

    /// Returns whether the quotas make the query leave out due rows.
    pub fn is_filtered(&self) -> bool {
        self.quotas.as_ref().is_some_and(|quotas| quotas.is_filtered())
    }

    /// Returns a new count of rows against the quotas.
    pub fn quota_check(&self) -> QuotaCheck<'_> {
        QuotaCheck::new(self.quotas.as_deref())
    }

    /// Returns the token that the store writes to the claimed rows.
    pub fn token(&self) -> &LeaseToken {
        &self.token
    }

    /// Creates the claim for a row that now has `attempt` attempts and was created `age` ago.
    pub fn claim(&self, event: Event, attempt: u32, age: Duration) -> Claim {
        Claim {
            event: Arc::new(event),
            attempt,
            age,
            delay: Duration::ZERO,
            suspect: false,
            lease: self.lease(),
        }
    }

    /// Creates the settlement that marks a claimed but unreadable row DEAD.
    pub fn malformed(&self, id: EventId, reason: impl Into<String>) -> Settlement {
        let to = Transition::Dead { reason: reason.into() };
        Settlement::new(id, self.lease(), Trial::Untried, RowTries::default(), to)
    }

    fn lease(&self) -> Lease {
        Lease {
            token: Arc::clone(&self.token),
            ends: self.asked_at.plus(self.length),
            state: LeaseState::Claimed,
            is_in_sequence: false,
        }
    }
}

/// A request to extend the leases of claimed rows.
#[derive(Debug)]
pub struct Renewal {
    /// The rows with their tokens, sorted by id.
    pub(crate) rows: Vec<(EventId, Arc<LeaseToken>)>,
    /// The new length of each lease; the store adds it to the database's clock.
    pub length: Duration,
    pub(crate) asked_at: Monotonic,
}

impl Renewal {
    /// Creates a request for these claims, to publish without the relay engine.
    pub fn of<'c>(
        claims: impl IntoIterator<Item = &'c Claim>,
        length: Duration,
        asked_at: Monotonic,
    ) -> Self {
        let rows = claims.into_iter().map(|claim| (claim.event.id.clone(), Arc::clone(&claim.lease.token)));
        let mut rows: Vec<_> = rows.collect();
        rows.sort_by(|(one, _), (other, _)| one.cmp(other));
        Self { rows, length, asked_at }
    }

    /// Returns the id and the lease token of each row.
    pub fn rows(&self) -> impl Iterator<Item = (&EventId, &LeaseToken)> {
        self.rows.iter().map(|(id, token)| (id, &**token))
    }

    /// Returns until when a renewed lease is certainly valid.
    pub(crate) fn ends(&self) -> Monotonic {
        self.asked_at.plus(self.length)
    }
}

/// A claimed row: the right to start one publish.
///
/// ```
/// # use consign_core::{lease::Claim, settle::Settlement};
/// fn give_back(claim: Claim) -> Settlement {
///     claim.release(std::time::Duration::ZERO, "")
/// }
/// ```
///
/// A claim cannot be used twice or cloned:
///
/// ```compile_fail,E0382
/// # use consign_core::{lease::Claim, settle::Settlement};
/// fn give_back_twice(claim: Claim) -> [Settlement; 2] {
///     [claim.release(std::time::Duration::ZERO, ""), claim.release(std::time::Duration::ZERO, "")]
/// }
/// ```
///
/// ```compile_fail,E0308
/// # use consign_core::{lease::Claim, settle::Settlement};
/// fn give_back_twice(claim: &Claim) -> Settlement {
///     let copy: Claim = claim.clone();
///     copy.release(std::time::Duration::ZERO, "")
/// }
/// ```
///
/// Only a [`ClaimRequest`] can create one:
///
/// ```compile_fail,E0451
/// # use consign_core::{event::Event, lease::{Claim, LeaseToken}};
/// # use std::{sync::Arc, time::Duration};
/// fn forge(event: Arc<Event>) -> Claim {
///     Claim { event, attempt: 1, age: Duration::ZERO, suspect: false, ..unreachable!() }
/// }
/// ```
#[must_use = "a dropped claim stays SENDING until its lease ends"]
#[derive(Debug)]
pub struct Claim {
    pub(crate) event: Arc<Event>,
    pub(crate) attempt: u32,
    /// The time since the event first became due. The method [`Claim::age`] adds `delay` to it.
    pub(crate) age: Duration,
    /// The time between the event's creation and its first due time.
    delay: Duration,
    pub(crate) suspect: bool,
    pub(crate) lease: Lease,
}

impl Claim {
    /// Marks a row whose lease expired twice as a suspected poison message. The relay publishes it alone, so
    /// that a row that crashes relays cannot get other rows dead-lettered.
    pub fn suspected(mut self) -> Self {
        self.suspect = true;
        self
    }

    /// Marks a row that a leader has read in the order of its table.
    pub(crate) const fn in_sequence(mut self) -> Self {
        self.lease.is_in_sequence = true;
        self
    }

    /// Records that the producer scheduled the event for `delay` after its creation. The retry policy does not count that time.
    pub fn delayed(mut self, delay: Duration) -> Self {
        let age = self.age();
        self.delay = delay.min(age);
        self.age = age.saturating_sub(delay);
        crate::due::set_due_time(Arc::make_mut(&mut self.event), self.delay);
        self
    }

    /// Sets or removes the event's [`PUBLICATION`](crate::event::PUBLICATION) header.
    pub fn with_publication(mut self, label: Option<String>) -> Self {
        let event = Arc::make_mut(&mut self.event);
        match label {
            Some(label) => event.set_publication(label),
            None => event.headers.retain(|(name, _)| name != crate::event::PUBLICATION),
        }
        self
    }

    /// Returns the event's size for byte limits.
    pub fn weight(&self) -> usize {
        self.event.weight()
    }

    /// Starts the publish: splits the claim into the request for the broker and the right to record the
    /// result. If too little of the lease is left, returns a settlement that releases the row instead.
    pub fn start(
        self,
        now: Monotonic,
        limits: PublishLimits,
        route: Route,
    ) -> Result<(Publish, Pending), Settlement> {
        let Self { event, attempt, age, lease, .. } = self;
        Pending { event, attempt, age, lease, trial: Trial::Untried }.publish(now, limits, route)
    }

    /// Like [`Self::start`], for a publish whose lease is renewed, so that it has its whole timeout.
    pub(crate) fn start_renewed(
        self,
        now: Monotonic,
        limits: PublishLimits,
        route: Route,
    ) -> Result<(Publish, Pending), Settlement> {
        let (publish, pending) = self.start(now, limits, route)?;
        Ok((Publish { deadline: now.plus(limits.deadline), ..publish }, pending))
    }

    /// Releases the row unpublished, without counting the attempt.
    pub fn release(self, delay: Duration, why: impl Into<String>) -> Settlement {
        self.untried(Transition::Release { delay, why: why.into() })
    }

    /// Releases the row because an earlier one waits in the table.
    pub(crate) fn release_behind(self) -> Settlement {
        self.release(Duration::ZERO, FailureReason::BehindEarlierEvent)
            .because(ReleaseCause::BehindEarlierEvent)
    }

    /// Marks the row DEAD without publishing it.
    pub fn dead(self, reason: impl Into<String>) -> Settlement {
        self.untried(Transition::Dead { reason: reason.into() })
    }

    fn untried(self, to: Transition) -> Settlement {
        let tries = RowTries { attempt: self.attempt, age: self.age };
        Settlement::of_event(self.event, self.lease, Trial::Untried, tries, to)
    }

    /// Returns the claimed event.
    pub fn event(&self) -> &Event {
        &self.event
    }

    /// Returns the claimed event as the pointer that its [`Publish`] will have.
    pub const fn shared_event(&self) -> &Arc<Event> {
        &self.event
    }

    /// Returns the row's age when it was claimed, by the database's clock.
    pub const fn age(&self) -> Duration {
        self.age.saturating_add(self.delay)
    }

    /// Returns the time since the event first became due. The retry policy uses this age.
    pub const fn since_due(&self) -> Duration {
        self.age
    }

    /// See [`Event::name_outbox`].
    pub fn name_outbox(&mut self, outbox: &str) {
        Arc::make_mut(&mut self.event).name_outbox(outbox);
    }
}

/// How long a publish may take, and how much of the lease must remain after it.
#[derive(Clone, Copy, Debug)]
pub struct PublishLimits {
    /// Maximum wait for an outcome.
    pub deadline: Duration,
    /// Lease time reserved for recording the result.
    pub margin: Duration,
}

/// The right to record the result of an in-flight publish. It holds the lease token and stays in the engine.
///
/// ```
/// # use consign_core::{lease::{Pending, PublishLimits}, route::Route, time::Monotonic};
/// fn publish(pending: Pending, now: Monotonic, limits: PublishLimits, route: Route) {
///     let again = pending.publish(now, limits, route);
/// }
/// ```
///
/// Every method consumes it, so a publish cannot be settled twice:
///
/// ```compile_fail,E0382
/// # use consign_core::{lease::{Pending, PublishLimits}, route::Route, time::Monotonic};
/// fn publish_twice(pending: Pending, now: Monotonic, limits: PublishLimits, route: Route) {
///     let once = pending.publish(now, limits, route.clone());
///     let twice = pending.publish(now, limits, route);
/// }
/// ```
///
/// Code outside the engine can settle only with a [`Proof`]:
///
/// ```compile_fail,E0624
/// # use consign_core::{lease::Pending, settle::{Settlement, Transition}};
/// fn dead_letter(pending: Pending) -> Settlement {
///     pending.settle(Transition::Dead { reason: String::new() })
/// }
/// ```
#[must_use = "a dropped pending publish stays SENDING until its lease ends"]
#[derive(Debug)]
pub struct Pending {
    pub(crate) event: Arc<Event>,
    pub(crate) attempt: u32,
    pub(crate) age: Duration,
    pub(crate) lease: Lease,
    /// Whether a publish has started under this lease, so that the destination may have the event.
    trial: Trial,
}

impl Pending {
    /// Takes back the row's only publish, which was never passed to its destination.
    pub(crate) fn withdraw(self) -> Self {
        Self { trial: Trial::Untried, ..self }
    }

    /// Releases the row because an earlier one waits in the table.
    pub(crate) fn release_behind(self) -> Settlement {
        self.release(Duration::ZERO, FailureReason::BehindEarlierEvent)
            .because(ReleaseCause::BehindEarlierEvent)
    }

    /// Publishes again under the same lease, for example after a channel closed. If too little of the lease
    /// is left, returns a settlement that releases the row.
    pub fn publish(
        mut self,
        now: Monotonic,
        limits: PublishLimits,
        route: Route,
    ) -> Result<(Publish, Self), Settlement> {
        // With less time than this, the outcome would almost certainly be unknown.
        const LEAST_WAIT: Duration = Duration::from_millis(500);
        let latest = self.lease.ends.minus(limits.margin);
        if now.plus(LEAST_WAIT.min(limits.deadline)) > latest && !Safeguard::LeaseBudget.is_disabled_by_test()
        {
            let settlement = self.release(Duration::ZERO, FailureReason::LeaseTooShort);
            return Err(settlement.because(ReleaseCause::LeaseTooShort));
        }
        let timeout = now.plus(limits.deadline);
        let deadline =
            if Safeguard::DeadlineInLease.is_disabled_by_test() { timeout } else { timeout.min(latest) };
        self.trial = Trial::Tried;
        let attempt = PublishAttempt { number: self.attempt, ..PublishAttempt::default() };
        Ok((Publish { event: Arc::clone(&self.event), route, deadline, attempt }, self))
    }

    pub(crate) fn settle(self, to: Transition) -> Settlement {
        let tries = RowTries { attempt: self.attempt, age: self.age };
        Settlement::of_event(self.event, self.lease, self.trial, tries, to)
    }

    /// Marks the row SENT. Use this to publish without the relay engine.
    pub fn confirmed(self, proof: Proof) -> Settlement {
        self.settle(Transition::Sent(proof))
    }

    pub(crate) fn release(self, delay: Duration, why: impl Into<String>) -> Settlement {
        self.settle(Transition::Release { delay, why: why.into() })
    }
}

/// A request to publish an event. It has no lease token, so a destination can never change the row.
#[derive(Clone, Debug)]
pub struct Publish {
    /// The event. Its id and payload are published unchanged.
    pub event: Arc<Event>,
    /// The destination, and the address within it.
    pub route: Route,
    /// When the destination must return an outcome, on the monotonic clock.
    pub deadline: Monotonic,
    /// Which attempt this is.
    pub attempt: PublishAttempt,
}

/// The place of a publish among the attempts of its event. A push passes it on to its handler.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PublishAttempt {
    /// Counts from 1, and again after a requeue. It is 0 if the event has no row.
    pub number: u32,
    /// Whether a failure of this push would make the event a dead letter.
    pub is_last: bool,
    /// When the event was last requeued, in microseconds since the Unix epoch. The number cannot show a requeue, because a
    /// claim that is lost in a crash also raises it.
    pub requeued_micros: Option<i64>,
}

/// Identifies one in-flight publish. A relay that loses a lease may claim the same event again, and a late
/// outcome of the first publish must not settle the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublishId(pub u64);
