//! Settlements: the recorded result of a claimed row, valid only with that claim's lease token.
//!
//! A *released* row goes back to NEW without counting an attempt. Outside ordered mode, later rows may overtake it.
//! A leader that reads its table *in sequence* can *return* the row instead, for example while the broker is down:
//! the row has no delay, and is published before the later rows of its aggregate. `return_if_in_sequence` in
//! `relay/order/rewind.rs` decides that when the settlement is queued.

use std::sync::Arc;
use std::time::Duration;

use crate::answer::Ending;
use crate::event::{Event, EventId};
use crate::fencing::{Lease, LeaseState, LeaseToken};
use crate::outcome::Proof;
use crate::time::Monotonic;

/// The status change that ends a row's SENDING state. Only a claim can create one, so it always has the lease
/// token.
///
/// ```
/// # use consign_core::settle::{Settlement, Transition};
/// fn goes_back(settlement: &Settlement) -> bool {
///     matches!(settlement.to(), Transition::Retry { .. } | Transition::Release { .. })
/// }
/// ```
///
/// It cannot be forged, modified or used twice:
///
/// ```compile_fail,E0451
/// # use consign_core::{event::EventId, settle::{Settlement, Transition}};
/// fn forge(id: EventId, to: Transition) -> Settlement {
///     Settlement { id, to, ..unreachable!() }
/// }
/// ```
///
/// ```compile_fail,E0616
/// # use consign_core::settle::{Settlement, Transition};
/// fn turn(settlement: &mut Settlement, to: Transition) {
///     settlement.to = to;
/// }
/// ```
///
/// ```compile_fail,E0382
/// # use consign_core::settle::{SettleBatch, Settlement};
/// fn settle_twice(settlement: Settlement) -> SettleBatch {
///     SettleBatch { settlements: vec![settlement, settlement], repeat: false }
/// }
/// ```
#[must_use = "an unsettled row stays SENDING until its lease ends"]
#[derive(Debug)]
pub struct Settlement {
    id: EventId,
    lease: Lease,
    /// Whether the row was published under this lease.
    trial: Trial,
    /// The attempts under all leases and the row's age, for the retry limits.
    tries: RowTries,
    to: Transition,
    /// The provider's answer that ended an HTTP call: a success, or a rejection.
    ending: Option<Arc<Ending>>,
    /// The event of a released row that may be returned. `return_if_in_sequence` takes it out to find its route.
    pub(crate) released_event: Option<Arc<Event>>,
    /// Whether the release is a return. The leader then skips the row until it reads from the first pending row
    /// again.
    pub(crate) is_returned: bool,
    pub(crate) cause: ReleaseCause,
    /// Whether a broker has confirmed the event.
    pub(crate) is_confirmed_message: bool,
    /// Whether the row becomes a dead letter that lets the later events of its aggregate pass.
    unblocks: bool,
}

/// Why a row is released, as far as a decision depends on that. The text in its [`Transition`] is only stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReleaseCause {
    /// An operator has paused the destination.
    Paused,
    /// An earlier event has not been sent.
    BehindEarlierEvent,
    LeaseTooShort,
    /// The circuit of the row's route is open.
    RouteOpen,
    /// The row's route refuses events for now, as a full queue does.
    RouteRefused,
    /// The row's topic or binding does not exist.
    Unroutable,
    Other,
}

/// A row's attempt count, including the current claim, and its age.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RowTries {
    pub(crate) attempt: u32,
    pub(crate) age: Duration,
}

/// Whether a claimed row may have reached its destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trial {
    /// The row was never passed to a destination.
    Untried,
    /// The row was published at least once under this lease, with any outcome.
    Tried,
}

impl Settlement {
    pub(crate) fn new(id: EventId, lease: Lease, trial: Trial, tries: RowTries, to: Transition) -> Self {
        let ending =
            if let Transition::Sent(Proof::Answered(ending)) = &to { Some(Arc::clone(ending)) } else { None };
        Self {
            id,
            lease,
            trial,
            tries,
            to,
            ending,
            released_event: None,
            is_returned: false,
            cause: ReleaseCause::Other,
            is_confirmed_message: false,
            unblocks: false,
        }
    }

    /// Lets the later events of the aggregate pass this dead letter.
    pub(crate) fn unblocking(self) -> Self {
        Self { unblocks: true, ..self }
    }

    /// Returns whether the row becomes a dead letter that blocks nothing, even in ordered mode.
    pub fn unblocks(&self) -> bool {
        self.unblocks && matches!(self.to, Transition::Dead { .. })
    }

    pub(crate) fn because(self, cause: ReleaseCause) -> Self {
        Self { cause, ..self }
    }

    /// Like `new`, but keeps the event if the row may be returned.
    pub(crate) fn of_event(
        event: Arc<Event>,
        lease: Lease,
        trial: Trial,
        tries: RowTries,
        to: Transition,
    ) -> Self {
        let may_return = lease.is_in_sequence && matches!(to, Transition::Release { .. });
        let settlement = Self::new(event.id.clone(), lease, trial, tries, to);
        Self { released_event: may_return.then_some(event), ..settlement }
    }

    /// Returns whether a leader has read the row in the order of its table.
    pub(crate) const fn is_in_sequence(&self) -> bool {
        self.lease.is_in_sequence
    }

    /// Turns a release into a return. The row stays due, because the engine decides when to read it again.
    pub(crate) const fn mark_returned(&mut self) {
        self.is_returned = true;
        if let Transition::Release { delay, .. } = &mut self.to {
            *delay = Duration::ZERO;
        }
    }

    /// Attaches a provider's rejection, which is stored if the row becomes a dead letter.
    pub(crate) fn declined(self, ending: Arc<Ending>) -> Self {
        Self { ending: Some(ending), ..self }
    }

    /// Returns the provider's answer, which the store records in the same transaction as a final status.
    pub fn ending(&self) -> Option<&Arc<Ending>> {
        self.ending.as_ref()
    }

    /// Replaces a `Sent` or `Dead` transition. Those have no `released_event`, so the row is not returned even if
    /// `to` is a release. Do not call this on a release: `released_event` and `is_returned` would be stale.
    pub(crate) fn with_transition(self, to: Transition) -> Self {
        Self { to, ..self }
    }

    pub(crate) fn lease_ends(&self) -> Monotonic {
        self.lease.ends
    }

    /// Returns whether the row is now certainly younger than `age`, if its claim had a lease of this `length`.
    pub(crate) fn is_younger_than(&self, age: Duration, now: Monotonic, length: Duration) -> bool {
        let held = length.saturating_sub(self.lease.ends.since(now));
        self.lease.state == LeaseState::Claimed && self.tries.age.saturating_add(held) < age
    }

    /// Returns whether losing this result costs only a harmless duplicate.
    pub(crate) fn is_repeatable(&self) -> bool {
        self.ending().is_none_or(|ending| ending.harmless && ending.answer.follow_up.is_none())
    }

    pub(crate) fn tries(&self) -> RowTries {
        self.tries
    }

    /// Replaces the error text with one that any database accepts. Returns false if nothing changed.
    pub(crate) fn replace_reason(&mut self) -> bool {
        const PLAIN: &str = "the database rejected the original error text";
        let reason = match &mut self.to {
            Transition::Sent(_) => return false,
            Transition::Retry { why, .. } | Transition::Release { why, .. } => why,
            Transition::Dead { reason } => reason,
        };
        if reason.is_empty() || reason == PLAIN {
            return false;
        }
        *reason = PLAIN.into();
        true
    }

    /// Returns the row's id.
    pub fn id(&self) -> &EventId {
        &self.id
    }

    /// Returns the claim's lease token.
    pub fn token(&self) -> &LeaseToken {
        &self.lease.token
    }

    /// Returns whether the row was published under this lease.
    pub fn trial(&self) -> Trial {
        self.trial
    }

    /// Returns the status change.
    pub fn to(&self) -> &Transition {
        &self.to
    }
}

/// A row's next status after SENDING.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transition {
    /// SENT: the destination confirmed the message.
    Sent(Proof),
    /// Back to NEW after `delay`; the attempt counts.
    Retry {
        /// How long until the row may be claimed again.
        delay: Duration,
        /// The text for `last_error`.
        why: String,
    },
    /// Back to NEW after `delay`. The attempt does not count, because the row did not cause the failure.
    Release {
        /// How long until the row may be claimed again.
        delay: Duration,
        /// The text for `last_error`; may be empty.
        why: String,
    },
    /// DEAD: the row becomes a dead letter.
    Dead {
        /// The text for `last_error`.
        reason: String,
    },
}

impl Transition {
    /// Returns the value for the `status` column.
    pub fn status(&self) -> &'static str {
        match self {
            Self::Sent(_) => "SENT",
            Self::Retry { .. } | Self::Release { .. } => "NEW",
            Self::Dead { .. } => "DEAD",
        }
    }

    /// Returns the value for the `last_outcome` column.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Sent(_) => "confirmed",
            Self::Retry { .. } => "retry",
            Self::Release { .. } => "released",
            Self::Dead { .. } => "dead",
        }
    }
}

/// Settlements that are written in one transaction.
#[derive(Debug)]
pub struct SettleBatch {
    /// The settlements. The store answers in the same order.
    pub settlements: Vec<Settlement>,
    /// Whether an earlier attempt at this batch may have committed.
    pub repeat: bool,
}

/// What the store did with one settlement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settled {
    /// The row changed.
    Applied,
    /// The row already has this result from an earlier attempt at the batch.
    AlreadyApplied,
    /// The row no longer has this token, because another relay claimed or settled it. It was left unchanged.
    Fenced,
}

/// A request to recover rows whose lease has expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SweepRequest {
    /// Maximum number of rows.
    pub limit: u32,
    /// Delay before a recovered row is due again.
    pub delay: Duration,
    /// Minimum attempt count for marking a row DEAD.
    pub attempts_max: u32,
    /// Minimum age for marking a row DEAD.
    pub min_age_before_dead: Duration,
}

/// The result of a sweep.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Swept {
    /// Rows set back to NEW.
    pub returned: u32,
    /// Rows marked DEAD.
    pub dead: u32,
}
