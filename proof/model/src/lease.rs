//! Model M1, leases: two relays compete for the rows of one outbox while leases expire, relays crash and
//! replies are lost.
//!
//! | Action or guard | Production code |
//! |---|---|
//! | `Claim` | `claim_select.sql` and `claim_mark.sql` in one transaction, with a new token from `ClaimRequest::new` |
//! | `ClaimStatus` | `status = 'NEW'` in both files, and the check of the row count |
//! | `ClaimAnswered`, `LeaseFromBeforeTheClaim` | `ClaimRequest::lease`: the lease is measured from before the claim was sent |
//! | `ClaimUnanswered`, `UnansweredClaimIsNotOwned` | `Relay::claim_failed`: the relay assumes that it holds no rows |
//! | `Start`, `LeaseCheck` | `Claim::start` and `Pending::publish` (`core/src/lease.rs`) |
//! | `Withdraw` | `Claim::release`, for a lease that is nearly over, an open circuit or a shutdown |
//! | `Write`, `Accept`, `Confirm` | the AMQP client and `Outcome::Confirmed` |
//! | `Refuse`, `ReleaseRefunds` | `Outcome::Refused`; `attempts - 1` in `settle_release.sql` |
//! | `Return`, `ReturnBeforeAck` | `Outcome::Unroutable`; `amqp/src/confirms.rs` pairs a return with the ack that follows it |
//! | `Reject` | `Outcome::Rejected` |
//! | `UnknownOutcome`, `UnknownIsNotSent` | `Outcome::Unknown`, which may or may not count as an attempt |
//! | `JudgeCap` | `RetryPolicy::exhausted` |
//! | `ChannelClosed` | quarantine, then `Pending::publish` under the same lease |
//! | `OneLayerRetries` | the broker client never resends on its own |
//! | `Settle`, `SettleToken` | `settle_{sent,retry,release,dead}.sql`: `status = 'SENDING' AND lease_token = ?` |
//! | `TokenPerClaim` | each claim has 128 random bits as its token, not the relay's name |
//! | `SettleUnanswered` | `Relay::settle_failed` with `CommitUnknown`: the batch is retried with `repeat` |
//! | `Expire` | `locked_until <= NOW(6)` |
//! | `Sweep`, `SweepStatus`, `SweepLeaseEnd` | `sweep_select.sql`, `sweep_return.sql` |
//! | `SweepCap` | `attempts >= attempts_max` before `sweep_dead.sql` (`store/src/outbox/relay/sweep.rs`) |
//! | `Requeue`, `Discard`, `Replay` | `dead_event_requeue.sql`, `event_discard.sql`, `event_replay.sql`, each with a status check |
//!
//! Safely omitted: `available_at` (a NEW row is always due, which only allows more behaviour), batches (each
//! row is guarded by its own columns), and the minimum age, failure attribution and poison message rules
//! (which only make DEAD rarer). The model shows that the token check makes `status = 'SENDING'` redundant,
//! because other rows have no token. The status check is therefore disabled only together with the token
//! check.
//!
//! # Merged steps
//!
//! Three events with separate steps give too many states. With merged steps, an attempt is either held or in
//! flight, and an outcome and its settle are one step. This hides no violation:
//!
//! - A claim reply in transit is equivalent to a row that the relay holds but does not use.
//! - An unwritten message is equivalent to a slow message in transit.
//! - An unsettled outcome is equivalent to a late outcome, because only its relay can see it.
//! - A copy is counted at its confirm, which is stricter because the properties require a copy at SENT.
//! - A lost settle reply only keeps the relay busy for longer, which allows less behaviour.
//!
//! A test checks this for one event: merged steps reach every idle state of separate steps, with no more
//! faults. One event suffices because rows interact only through their relays.
//!
//! # Clocks
//!
//! Clocks are not modelled, so a lease can expire at any time. The only assumption is that a relay considers
//! its lease expired no later than the database does. Measuring from before the claim and keeping a margin
//! ensure that.

pub mod code;
mod property;
pub mod state;
mod step;
#[cfg(test)]
mod tests;

use stateright::{Model, Property};

pub use step::Action;

use state::{Event, Faults, State};

crate::guards::guards! {
    /// A claim takes NEW rows only.
    ClaimStatus,
    /// A relay does not use a claim whose COMMIT reply was lost.
    UnansweredClaimIsNotOwned,
    /// The lease is measured from before the claim was sent.
    LeaseFromBeforeTheClaim,
    /// A publish starts only if enough of the lease is left.
    LeaseCheck,
    /// A settle requires the row's lease token.
    SettleToken,
    /// A settle requires the row's lease token and the status SENDING.
    SettleTokenAndStatus,
    /// Every claim has a unique token.
    TokenPerClaim,
    /// A publish with an unknown outcome is not marked SENT.
    UnknownIsNotSent,
    /// An ack that follows a return does not count as a confirm.
    ReturnBeforeAck,
    /// Only the relay retries a publish, never the broker client.
    OneLayerRetries,
    /// A release does not count as an attempt.
    ReleaseRefunds,
    /// The relay marks an event DEAD only at the attempt limit.
    JudgeCap,
    /// A sweep takes SENDING rows only.
    SweepStatus,
    /// A sweep takes only rows whose lease has expired.
    SweepLeaseEnd,
    /// A sweep marks an event DEAD only at the attempt limit.
    SweepCap,
    /// Only DEAD events are requeued.
    RequeueStatus,
    /// Only NEW and DEAD events are discarded.
    DiscardStatus,
    /// Only SENT events are replayed.
    ReplayStatus,
}

/// The granularity of the model's steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Steps {
    /// Each protocol step is a separate action.
    Fine,
    /// Steps that only the relay can observe are merged with the following step.
    Merged,
}

/// The limits of the state space.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Number of events, at most three.
    pub events: usize,
    /// Maximum number of rows that one relay holds.
    pub hold: usize,
    /// Concurrent attempts per relay and event. With two, a relay can reclaim a row whose lease it lost.
    pub concurrent: usize,
    pub steps: Steps,
    pub attempts_max: u8,
    pub faults: Faults,
    /// Whether to count copies and publishes per event, instead of only tracking whether a copy exists.
    pub counts: bool,
    /// Whether to merge states that differ only in the numbering of relays or events.
    pub symmetry: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct Lease {
    pub bounds: Bounds,
    /// The guard that mutation testing has disabled.
    pub removed: Option<Guard>,
}

impl Lease {
    fn lacks(&self, guard: Guard) -> bool {
        self.removed == Some(guard)
    }
}

impl Model for Lease {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let events = [Event::default(); state::EVENTS_MAX];
        vec![State { events, left: self.bounds.faults, excess: 0, broken: None }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.offer(state, actions);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        Some(self.act(state, action))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        property::all(self)
    }
}
