//! Settlements: what becomes of a claimed row, under its own token only.

use std::sync::Arc;
use std::time::Duration;

use crate::effect::Ending;
use crate::event::EventId;
use crate::lease::{Lease, LeaseToken};
use crate::outcome::Proof;

/// One row's way out of SENDING. Private fields: it comes from a claim and nowhere else, so settling needs the
/// token of that very claim.
///
/// ```
/// # use consign_core::settle::{Settlement, Transition};
/// fn goes_back(settlement: &Settlement) -> bool {
///     matches!(settlement.to(), Transition::Retry { .. } | Transition::Release { .. })
/// }
/// ```
///
/// It cannot be forged, nor turned into another one, nor sent twice:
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
    trial: Trial,
    tries: Tries,
    to: Transition,
    ending: Option<Arc<Ending>>,
}

/// What a claim knows of its row's past: how many attempts were counted, its own among them, and how old the row is.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tries {
    pub(crate) attempt: u32,
    pub(crate) age: Duration,
}

/// Whether anything of a claimed row may have left for its destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trial {
    /// It was never handed to a destination: there was no attempt.
    Untried,
    /// It was published at least once under its lease, whatever came of it.
    Tried,
}

impl Settlement {
    pub(crate) fn new(id: EventId, lease: Lease, trial: Trial, tries: Tries, to: Transition) -> Self {
        let ending =
            if let Transition::Sent(Proof::Answered(ending)) = &to { Some(Arc::clone(ending)) } else { None };
        Self { id, lease, trial, tries, to, ending }
    }

    /// The same with the answer that a provider declined with.
    pub(crate) fn declined(self, ending: Arc<Ending>) -> Self {
        Self { ending: Some(ending), ..self }
    }

    /// What a provider answered. A store records it with the settle that ends the row accordingly.
    pub fn ending(&self) -> Option<&Arc<Ending>> {
        self.ending.as_ref()
    }

    /// Another way out for the row, because the store refuses this one.
    pub(crate) fn instead(self, to: Transition) -> Self {
        Self { to, ..self }
    }

    pub(crate) fn tries(&self) -> Tries {
        self.tries
    }

    /// Puts a reason that any store takes in the place of its own; false when it carries none of its own.
    pub(crate) fn forget_reason(&mut self) -> bool {
        const PLAIN: &str = "the store refused the text of the reason";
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

    /// The row's id.
    pub fn id(&self) -> &EventId {
        &self.id
    }

    /// The token its claim wrote.
    pub fn token(&self) -> &LeaseToken {
        &self.lease.token
    }

    /// Whether the row was published under this lease.
    pub fn trial(&self) -> Trial {
        self.trial
    }

    /// Where the row goes.
    pub fn to(&self) -> &Transition {
        &self.to
    }
}

/// Where a row goes from SENDING.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transition {
    /// SENT: the broker proved that it took the message.
    Sent(Proof),
    /// Back to NEW after `delay`; the attempt counts.
    Retry {
        /// How long until the row may be claimed again.
        delay: Duration,
        /// For `last_error`.
        why: String,
    },
    /// Back to NEW after `delay`; the attempt is given back, since the row was not at fault.
    Release {
        /// How long until the row may be claimed again.
        delay: Duration,
        /// For `last_error`; empty when there is nothing to tell.
        why: String,
    },
    /// DEAD, with the reason.
    Dead {
        /// For `last_error`.
        reason: String,
    },
}

impl Transition {
    /// The status that the row gets.
    pub fn status(&self) -> &'static str {
        match self {
            Self::Sent(_) => "SENT",
            Self::Retry { .. } | Self::Release { .. } => "NEW",
            Self::Dead { .. } => "DEAD",
        }
    }

    /// The word for `last_outcome`.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Sent(_) => "confirmed",
            Self::Retry { .. } => "retry",
            Self::Release { .. } => "released",
            Self::Dead { .. } => "dead",
        }
    }
}

/// Settlements that go to the store together.
#[derive(Debug)]
pub struct SettleBatch {
    /// The rows, in the order the answers are given.
    pub settlements: Vec<Settlement>,
    /// True when an earlier try of the same batch may have been applied: its COMMIT got no answer.
    pub repeat: bool,
}

/// What the store did with one settlement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settled {
    /// The row changed.
    Applied,
    /// A repeated settle found the row where the first try had put it.
    AlreadyApplied,
    /// The row no longer carries this token: somebody else owns or settled it. Counted, never forced.
    Fenced,
}

/// One sweep about to be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SweepRequest {
    /// Rows at most.
    pub limit: u32,
    /// How long a swept row waits.
    pub delay: Duration,
    /// A row with fewer attempts is never given up.
    pub attempts_max: u32,
    /// A younger row is never given up.
    pub min_age_before_dead: Duration,
}

/// What one sweep did with rows whose lease had ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Swept {
    /// Rows put back to NEW.
    pub returned: u32,
    /// Rows that were given up.
    pub dead: u32,
}
