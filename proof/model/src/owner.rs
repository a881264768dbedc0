//! M5, the lease on an outbox: relays of which one reads rows without claiming them, one that competes, and one event.
//!
//! | here | in the product |
//! |---|---|
//! | `TakeOver`, `LeaseIsFree` | `owner_change.sql` |
//! | `Expire` | the lease is over, for its owner no later than for the database; what that one has in its hands goes on, as after a pause |
//! | `Read`, `SkipsLocked` | `claim_select.sql` for rows that are `listed` |
//! | `FirstClaims` | `Taking::Inherit` (`core/src/owner.rs`); `TakeOthers` uses an inheritance up with rows that the model does not have |
//! | `Claim`, `Admits` | `Ownership::admit` in `mark` (`store/src/outbox/claim.rs`) |
//! | `Write`, `StillNew`, `Checksum` | the `unclaimed` lines of `settle_sent.sql` and `claim_mark.sql`; the row is locked from here on |
//! | `Ask`, `Fence`, `FenceAfterLock` | `Unclaimed::owns` (`store/src/outbox/exclusive/unclaimed.rs`), which locks nothing |
//! | `Commit`, `CommitUnanswered` | the end of the settle; after no answer it goes out again |
//! | `Leave`, `LeavesIdle` | `ExclusiveOutbox::release` |
//! | `Edit`, `Discard`, `Revive` | the application, `consign dead discard`, and `requeue` or `replay` |
//!
//! A row that is claimed goes the way of [`lease`](crate::lease), of which no more is here than it takes to go on.

mod step;

use stateright::{Model, Property};

use step::Action;

/// Relays 0 and 1 are in exclusive mode, and this one competes.
const COMPETING: usize = 2;

/// A guard that a mutation takes away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Guard {
    /// A lease that lasts is not taken over.
    LeaseIsFree,
    /// A settle asks whether its relay owns the outbox.
    Fence,
    /// It asks when it has locked the row.
    FenceAfterLock,
    /// A row that a settle has locked is not read.
    SkipsLocked,
    /// A row that was only read is settled only while it is NEW.
    StillNew,
    /// And only as it was read.
    Checksum,
    /// After a lease that expired the first rows are claimed.
    FirstClaims,
    /// Nobody else claims while the outbox has an owner.
    Admits,
    /// An owner takes leave only with empty hands.
    LeavesIdle,
}

impl Guard {
    pub const ALL: [Self; 9] = [
        Self::LeaseIsFree,
        Self::Fence,
        Self::FenceAfterLock,
        Self::SkipsLocked,
        Self::StillNew,
        Self::Checksum,
        Self::FirstClaims,
        Self::Admits,
        Self::LeavesIdle,
    ];
}

/// How often each of these may still happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Faults {
    pub crashes: u8,
    /// Of the lease on the outbox, and of claims.
    pub expiries: u8,
    pub unanswered: u8,
    pub operations: u8,
    pub takeovers: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Status {
    New,
    /// Claimed by this relay.
    Sending(usize),
    Sent,
    Dead,
    Discarded,
}

/// What a relay does with the event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Stage {
    Taken,
    /// Its publish has come to this end.
    Judged(Status),
    /// The settle has passed the fence, and has not locked the row yet.
    Early(Status),
    /// It has changed the row, and not committed.
    Written(Status),
    /// The fence is behind it, too.
    Passed(Status),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Hand {
    stage: Stage,
    /// The token of the lease on the outbox under which the row was only read.
    read: Option<u8>,
    /// The row's version then.
    version: u8,
    marked: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Relay {
    /// The token of the lease that it has.
    tenure: Option<u8>,
    inherits: bool,
    hand: Option<Hand>,
}

/// What a step did that it must not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Broken {
    Overwritten,
    TakenFromOwner,
    UnmarkedRepeat,
    CopyWithoutFault,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts, not states of one thing")]
pub struct State {
    status: Status,
    /// Stands for the checksum: people raise it.
    version: u8,
    /// A claim of it has ended, which marks its later copies.
    tried: bool,
    /// The token in the lease's row, and whether that lease lasts.
    token: Option<u8>,
    live: bool,
    relays: [Relay; 3],
    /// The broker has a copy of this version, and one without the mark of a repeat.
    copy: bool,
    unmarked: bool,
    /// The event was passed by, by an heir or by a relay that competes: nothing tells any more that it is a repeat.
    unknown: bool,
    left: Faults,
    broken: Option<Broken>,
}

/// The model, whole or with a guard taken away.
#[derive(Clone, Copy, Debug)]
pub struct Ownership {
    pub faults: Faults,
    /// The guard that is missing.
    pub removed: Option<Guard>,
}

impl State {
    fn owns(&self, token: Option<u8>) -> bool {
        self.live && token.is_some() && token == self.token
    }

    /// Who has changed the row and not committed.
    fn locker(&self) -> Option<usize> {
        let locks = |hand: Hand| matches!(hand.stage, Stage::Written(_) | Stage::Passed(_));
        self.relays.iter().position(|relay| relay.hand.is_some_and(locks))
    }

    /// The owner, if it has read the row as it is now.
    fn reader(&self) -> Option<usize> {
        let has = |hand: Hand| self.owns(hand.read) && hand.version == self.version;
        self.relays.iter().position(|relay| relay.hand.is_some_and(has))
    }
}

impl Model for Ownership {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            status: Status::New,
            version: 0,
            tried: false,
            token: None,
            live: false,
            relays: [Relay::default(); 3],
            copy: false,
            unmarked: false,
            unknown: false,
            left: self.faults,
            broken: None,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.broken.is_none() {
            actions.extend(Action::all());
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        self.act(&mut next, action).map(|()| next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("SENT implies a copy of the row as it is", |_, state: &State| {
                state.status != Status::Sent || state.copy
            }),
            Property::always("a settle undoes no claim and no decision", |_, state: &State| {
                state.broken != Some(Broken::Overwritten)
            }),
            Property::always("no relay changes a row that the owner has read", |_, state: &State| {
                state.broken != Some(Broken::TakenFromOwner)
            }),
            Property::always("a repeat among the first rows is marked", |_, state: &State| {
                state.broken != Some(Broken::UnmarkedRepeat)
            }),
            Property::always("there is no second copy without a fault", |_, state: &State| {
                state.broken != Some(Broken::CopyWithoutFault)
            }),
            Property::sometimes("the event is SENT without a claim", |_, state: &State| {
                state.status == Status::Sent && !state.tried
            }),
            Property::sometimes("another relay takes over in the middle of a settle", |_, state: &State| {
                let late = |hand: Hand| matches!(hand.stage, Stage::Passed(_)) && !state.owns(hand.read);
                state.live && state.relays.iter().any(|relay| relay.hand.is_some_and(late))
            }),
            Property::sometimes(
                "a paused owner and the new one have both read the row",
                |_, state: &State| {
                    state.relays[..COMPETING]
                        .iter()
                        .all(|relay| relay.hand.is_some_and(|hand| hand.read.is_some()))
                },
            ),
            Property::sometimes("a row is discarded and published all the same", |_, state: &State| {
                state.status == Status::Discarded && state.copy
            }),
        ]
    }
}
