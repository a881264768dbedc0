//! The state of the lease model: rows, the relays' attempts and the remaining fault budget.

pub const EVENTS_MAX: usize = 3;
/// Maximum number of concurrent attempts per event: two relays with two attempts each.
pub const PLACES: usize = 4;
pub const RELAYS: usize = 2;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Status {
    #[default]
    New,
    Sending,
    Sent,
    Dead,
    Discarded,
}

/// The transition that a settlement applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum To {
    Sent,
    /// Back to NEW, counting the attempt.
    Retry,
    /// Back to NEW without counting the attempt.
    Release,
    /// DEAD, because the attempt limit is reached.
    Exhausted,
    /// DEAD, because the broker rejected this message.
    Rejected,
}

/// The progress of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Phase {
    /// The claim is committed, and its reply is in transit.
    Asked,
    /// The relay holds the row and can publish it, either for the first time or in quarantine.
    Held,
    /// The message was passed to the broker client, which has not written it yet.
    Started,
    /// The message is in transit to the broker.
    Written,
    /// The broker has a copy, and its confirm is in transit.
    Accepted,
    /// The relay waits for the store to record the result.
    Settling {
        to: To,
        /// Whether an earlier try of this settle may have been applied.
        repeat: bool,
    },
}

/// One relay's attempt to publish a row under one claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Attempt {
    pub phase: Phase,
    /// The claim's token, which equals the row's token while the claim is current.
    pub claim: u8,
    /// Whether too little of the lease is left, by the relay's clock.
    pub over: bool,
}

/// An outbox row, with its copies at the broker and its attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Event {
    pub status: Status,
    /// Whether `locked_until` is in the future.
    pub live: bool,
    /// The `lease_token` column, with 0 for NULL.
    pub claim: u8,
    /// The claiming relay, for the mutant that uses relay names as tokens. Otherwise 0.
    pub owner: u8,
    pub attempts: u8,
    /// The expected value of `attempts`: claims minus releases.
    pub charged: u8,
    /// Number of copies at the broker. Capped at 1 unless `Bounds::counts` is set.
    pub copies: u8,
    /// Number of publishes that started and were not rejected. Always 0 unless `Bounds::counts` is set.
    pub publishes: u8,
    /// Number of messages still in transit after their relay stopped waiting.
    pub late: u8,
    /// The current attempts, grouped by relay.
    pub places: [Option<Attempt>; PLACES],
}

/// The number of times each fault may occur.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Faults {
    /// Relay crashes.
    pub crashes: u8,
    /// Leases that expire before their row is settled.
    pub expiries: u8,
    /// Publishes with an unknown outcome.
    pub unknown: u8,
    /// Lost COMMIT replies.
    pub unanswered: u8,
    /// Requeues, discards and replays by an operator.
    pub operations: u8,
}

impl Faults {
    pub const fn sum(self) -> u8 {
        self.crashes + self.expiries + self.unknown + self.unanswered + self.operations
    }
}

/// The invariant that a step violated. It is stored in the state so that the checker can see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Broken {
    /// A settle changed a row that belonged to another claim.
    ForeignSettle,
    /// A status change does not follow the state machine.
    IllegalTransition,
    /// A publish started without a valid lease.
    OutsideLease,
    /// A row was marked DEAD before its attempt limit.
    PrematureDead,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct State {
    pub events: [Event; EVENTS_MAX],
    /// The remaining fault budget.
    pub left: Faults,
    /// Number of duplicate copies, summed over all events.
    pub excess: u8,
    pub broken: Option<Broken>,
}
