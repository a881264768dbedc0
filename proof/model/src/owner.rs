//! Model M5, exclusive mode: two relays take turns as the leader, which reads rows without claiming them,
//! while a third relay runs in competing mode. There is one event.
//!
//! | Action or guard | Production code |
//! |---|---|
//! | `TakeOver`, `LeaseIsFree` | `owner_change.sql` |
//! | `Expire` | the lease expires, for the leader no later than for the database; the leader's pending work continues, as after a pause |
//! | `Read`, `SkipsLocked` | `sequence_read.sql` and `leader_lock.sql` |
//! | `FirstClaims`, `TakeOthers` | `FetchMode::Inherit` (`core/src/leader.rs`): a new leader claims its first rows, which may be other events |
//! | `Claim`, `Admits` | `LeaderLease::admit` (`store/src/outbox/relay/leader_lease.rs`) |
//! | `Write`, `StillNew`, `Checksum` | `leader_sent.sql` and the `unclaimed` line of `claim_mark.sql`, which lock the row |
//! | `CheckLeader`, `Fence`, `FenceAfterLock` | `Unclaimed::is_leader` (`store/src/outbox/exclusive/unclaimed.rs`), which takes no lock |
//! | `Commit`, `CommitUnanswered` | the settle commits, and is retried if the reply is lost |
//! | `Leave`, `LeavesIdle` | `ExclusiveOutbox::release` |
//! | `Edit`, `Discard`, `Revive` | an application update, `consign dead discard`, and `requeue` or `replay` |
//!
//! Claimed rows are covered by [`lease`](crate::lease) and are modelled only minimally here.

mod step;

use stateright::{Model, Property};

use step::Action;

/// The index of the relay in competing mode. Relays 0 and 1 run in exclusive mode.
const COMPETING: usize = 2;

crate::guards::guards! {
    /// A valid lease cannot be taken over.
    LeaseIsFree,
    /// A settle checks that its relay is still the leader.
    Fence,
    /// That check happens after the row is locked.
    FenceAfterLock,
    /// A leader skips a row that a settle has locked.
    SkipsLocked,
    /// An unclaimed row is settled only while it is NEW.
    StillNew,
    /// An unclaimed row is settled only if it is unchanged since it was read.
    Checksum,
    /// After a lease has expired, the new leader claims its first rows instead of only reading them.
    FirstClaims,
    /// No other relay claims while there is a leader.
    Admits,
    /// A leader releases its lease only when it holds no rows.
    LeavesIdle,
}

/// The number of times each fault or event may occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Faults {
    pub crashes: u8,
    /// Expiries of the leader's lease and of claims.
    pub expiries: u8,
    pub unanswered: u8,
    pub operations: u8,
    pub takeovers: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Status {
    New,
    /// Claimed by the given relay.
    Sending(usize),
    Sent,
    Dead,
    Discarded,
}

/// The progress of a relay's attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Stage {
    Taken,
    /// The publish has finished, and the row should get this status.
    Judged(Status),
    /// The settle has passed the leader check but has not locked the row.
    Early(Status),
    /// The settle has updated the row but not committed.
    Written(Status),
    /// The settle has updated the row and passed the leader check.
    Passed(Status),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Attempt {
    stage: Stage,
    /// The leader token under which the row was read, or `None` if the row was claimed.
    read: Option<u8>,
    /// The row's version when it was read.
    version: u8,
    marked: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Relay {
    /// The relay's leader token.
    leader_token: Option<u8>,
    inherits: bool,
    attempt: Option<Attempt>,
}

/// The invariant that a step violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Broken {
    Overwritten,
    TakenFromOwner,
    UnmarkedRepeat,
    CopyWithoutFault,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags, not states")]
pub struct State {
    status: Status,
    /// Represents the checksum. An edit, requeue or replay increments it.
    version: u8,
    /// Whether the row was claimed before, so that later messages are flagged as duplicates.
    tried: bool,
    /// The leader token stored in the database. `live` is true while that lease is valid.
    token: Option<u8>,
    live: bool,
    relays: [Relay; 3],
    /// Whether the broker has a copy of this version. `unmarked` is true if a copy lacks the duplicate flag.
    copy: bool,
    unmarked: bool,
    /// A new leader or a competing relay took other rows first, so a duplicate can no longer be recognised.
    unknown: bool,
    left: Faults,
    broken: Option<Broken>,
}

#[derive(Clone, Copy, Debug)]
pub struct Ownership {
    pub faults: Faults,
    /// The guard that mutation testing has disabled.
    pub removed: Option<Guard>,
}

impl State {
    fn owns(&self, token: Option<u8>) -> bool {
        self.live && token.is_some() && token == self.token
    }

    /// Returns the relay that has updated the row and not committed.
    fn locker(&self) -> Option<usize> {
        let locks = |attempt: Attempt| matches!(attempt.stage, Stage::Written(_) | Stage::Passed(_));
        self.relays.iter().position(|relay| relay.attempt.is_some_and(locks))
    }

    /// Returns the leader if it has read the current version of the row.
    fn reader(&self) -> Option<usize> {
        let has = |attempt: Attempt| self.owns(attempt.read) && attempt.version == self.version;
        self.relays.iter().position(|relay| relay.attempt.is_some_and(has))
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
            Property::always("SENT implies a copy of the row's current version", |_, state: &State| {
                state.status != Status::Sent || state.copy
            }),
            Property::always("a settle overwrites no claim and no final status", |_, state: &State| {
                state.broken != Some(Broken::Overwritten)
            }),
            Property::always("no other relay changes a row that the leader has read", |_, state: &State| {
                state.broken != Some(Broken::TakenFromOwner)
            }),
            Property::always("a duplicate among a new leader's first rows is flagged", |_, state: &State| {
                state.broken != Some(Broken::UnmarkedRepeat)
            }),
            Property::always("there is no duplicate without a fault", |_, state: &State| {
                state.broken != Some(Broken::CopyWithoutFault)
            }),
            Property::sometimes("the event is SENT without a claim", |_, state: &State| {
                state.status == Status::Sent && !state.tried
            }),
            Property::sometimes("another relay takes over in the middle of a settle", |_, state: &State| {
                let late =
                    |attempt: Attempt| matches!(attempt.stage, Stage::Passed(_)) && !state.owns(attempt.read);
                state.live && state.relays.iter().any(|relay| relay.attempt.is_some_and(late))
            }),
            Property::sometimes(
                "a paused leader and its successor have both read the row",
                |_, state: &State| {
                    state.relays[..COMPETING]
                        .iter()
                        .all(|relay| relay.attempt.is_some_and(|attempt| attempt.read.is_some()))
                },
            ),
            Property::sometimes("a row is discarded but still published", |_, state: &State| {
                state.status == Status::Discarded && state.copy
            }),
        ]
    }
}
