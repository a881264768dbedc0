//! The state of the chain model: the rows of one aggregate, and two relays.

/// Maximum number of events.
pub const EVENTS: usize = 3;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Status {
    #[default]
    New,
    Sending,
    Sent,
    Dead,
    Discarded,
}

#[expect(clippy::struct_excessive_bools, reason = "independent flags, not states")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Row {
    pub status: Status,
    /// Whether `available_at` has passed.
    pub due: bool,
    /// Whether `locked_until` is in the future.
    pub live: bool,
    /// The `lease_token` column, with 0 for NULL.
    pub claim: u8,
    pub attempts: u8,
    /// Whether the broker has a copy.
    pub copied: bool,
    /// Number of messages still in transit after their relay stopped waiting.
    pub late: u8,
    /// Whether the row was ever DEAD or DISCARDED.
    pub was_dead: bool,
}

/// A claimed row that a relay holds in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Held {
    pub event: usize,
    /// The claim's token, or 0 once the row no longer has that token.
    pub claim: u8,
    /// Whether too little of the lease is left, by the relay's clock.
    pub over: bool,
}

/// The event at the head of a chain, which is ready to publish or in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Flight {
    pub held: Held,
    /// Whether the message was passed to the broker client.
    pub started: bool,
}

/// The transition that a settlement applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum To {
    Sent,
    /// Back to NEW, counting the attempt.
    Retry,
    /// Back to NEW without counting the attempt.
    Release,
    Dead,
}

/// A publish result that is waiting to be recorded in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Settlement {
    pub held: Held,
    pub to: To,
    /// Whether an earlier try of this settle may have been applied.
    pub repeat: bool,
}

/// The reply to a settle, while it is in transit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Answer {
    pub settlement: Settlement,
    /// Whether this try or an earlier one changed the row.
    pub applied: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Relay {
    /// The events that the relay's open claim transaction has selected.
    pub plan: Vec<usize>,
    /// Whether the relay has a chain for the aggregate (`Chains::followers`).
    pub chained: bool,
    /// For each event, the token of the chain's head (`Chains::heads`), or 0 if that token is outdated.
    pub heads: [Option<u8>; EVENTS],
    /// Claimed events that wait for an earlier event, in order.
    pub followers: Vec<Held>,
    pub flights: Vec<Flight>,
    /// Pending settlements, in order.
    pub settlements: Vec<Settlement>,
    /// The reply to the last settle, if it is still in transit.
    pub answer: Option<Answer>,
}

/// The number of times each fault may occur.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Faults {
    /// Relay crashes.
    pub crashes: u8,
    /// Claim leases that expire.
    pub expiries: u8,
    /// Publishes with an unknown outcome.
    pub unknown: u8,
    /// Lost COMMIT replies.
    pub unanswered: u8,
    /// Delayed settle replies.
    pub slow: u8,
    /// Requeues and discards by an operator.
    pub operations: u8,
}

/// The invariant that a step violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Broken {
    /// A publish started before an earlier event was finished.
    Overtaken,
    /// An event's first copy arrived after a copy of a later event.
    Disorder,
    /// A settle changed a row that belonged to another claim.
    ForeignSettle,
    /// A row that was not NEW was claimed.
    IllegalTransition,
    /// A publish started without a valid lease.
    OutsideLease,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct State {
    /// The rows, in aggregate order.
    pub rows: [Row; EVENTS],
    pub relays: [Relay; 2],
    /// The remaining fault budget.
    pub left: Faults,
    pub broken: Option<Broken>,
}

impl State {
    /// Returns the initial state, with no claims.
    pub fn new(faults: Faults) -> Self {
        let row = Row {
            status: Status::New,
            due: true,
            live: false,
            claim: 0,
            attempts: 0,
            copied: false,
            late: 0,
            was_dead: false,
        };
        Self { rows: [row; EVENTS], relays: [Relay::default(), Relay::default()], left: faults, broken: None }
    }

    /// Returns every claimed row that a relay holds.
    pub fn holds(&mut self) -> impl Iterator<Item = &mut Held> {
        self.relays.iter_mut().flat_map(|relay| {
            let flights = relay.flights.iter_mut().map(|flight| &mut flight.held);
            let settlements = relay.settlements.iter_mut().map(|settlement| &mut settlement.held);
            let answer = relay.answer.iter_mut().map(|answer| &mut answer.settlement.held);
            relay.followers.iter_mut().chain(flights).chain(settlements).chain(answer)
        })
    }

    /// Normalises tokens: numbers each claim by its first row, and sets tokens that no row has to 0.
    pub fn rename(&mut self) {
        let mut names = [0; EVENTS];
        let old = self.rows.map(|row| row.claim);
        for event in 0..EVENTS {
            let first = (0..=event).find(|&other| old[other] == old[event]).unwrap_or(event);
            names[event] = if old[event] == 0 { 0 } else { u8::try_from(first + 1).unwrap_or(0) };
        }
        for held in self.holds() {
            held.claim = if held.claim == old[held.event] { names[held.event] } else { 0 };
            // If the row no longer has this token, the lease is also over by the relay's clock.
            held.over |= held.claim == 0;
        }
        for heads in self.relays.iter_mut().map(|relay| &mut relay.heads) {
            for (event, head) in heads.iter_mut().enumerate() {
                *head = head.map(|claim| if claim == old[event] { names[event] } else { 0 });
            }
        }
        for (row, name) in self.rows.iter_mut().zip(names) {
            row.claim = name;
        }
    }

    /// Returns the smaller of this state and the state with the two relays swapped.
    pub fn representative(self) -> Self {
        let mut other = self.clone();
        other.relays.swap(0, 1);
        self.min(other)
    }
}
