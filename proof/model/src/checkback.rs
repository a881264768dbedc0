//! M4, the check-back of transaction messages: a producer with a local transaction, a broker with a half message, two members of
//! the producer group who are asked what became of it.
//!
//! | here | in the product |
//! |---|---|
//! | `Begin`, `Mark`, `Change`, `SendCommit` | `Prepared`, `Marked` (`core/src/transaction/local.rs`), `transaction_mark.sql` |
//! | `MarkerInTransaction`, `ChangeInTransaction` | `Prepared::mark` takes the caller's own transaction |
//! | `MarkInTime` | `Prepared::in_time` |
//! | `Commit`, `CommitUnanswered`, `UnsureSendsNothing` | `Marked::ended`: for a COMMIT without an answer there is no end |
//! | `SendEnd`, `End`, `LoseEnd` | `HalfMessages::end`, which has no acknowledgement |
//! | `Ask` | `HalfMessages::next_orphan`: the broker asks any member of the group, and may ask several |
//! | `Read`, `AnswersNeedMarkers`, `ReadsCommitted` | `check` (`core/src/transaction/check.rs`) and `transaction_look.sql` |
//! | `ForeignIsUnknown` | `Doubt::Foreign` |
//! | `Patience`, `Age` | `Doubt::Young` |
//! | `ForgottenIsUnknown` | `Doubt::Forgotten` |
//! | `Fence`, `RollbackIsFenced` | `transaction_fence.sql` |
//! | `OneKey` | the primary key of `consign_transaction` |
//! | `TakenIsReadAgain` | the second look behind `Fence::Taken` |
//! | `Reply`, `LoseReply`, `GiveUp` | answers may come late or never; at last the broker gives up |
//! | `Find`, `Repair` | `repair` (`core/src/transaction/repair.rs`): found in its topic, or sent again as a half message with a commit after it |
//! | `EndIsNoProof` | `Evidence`: neither the producer's commit nor that of a repair is one |
//! | `RepairsCommitted` | `state = 'COMMITTED'` in `transaction_unconfirmed.sql` |
//! | `Forget`, `KeptBeyondHorizon` | `transaction_ended.sql`, and `Spans::new`, which refuses to keep markers for less than the broker asks |
//!
//! That a member waits until a transaction is old keeps nothing safe: the fence does. It spares healthy transactions, and has a
//! property of its own, since its mutation would break no other. Of repairs there is one: each further one is like it.
//!
//! Not in the model: a committed message that is found nowhere for so long that its marker is forgotten all the same
//! (`keep_unconfirmed`). What a repair sent shortly before would be rolled back by a check-back after it.

mod state;
mod step;

use stateright::{Model, Property};

pub use state::{Faults, State};
pub use step::Action;

use state::{AGAIN, Age, Answer, Broken, FIRST, Half, Marker, Member, Producer, Standing};

/// A guard that a mutation takes away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Guard {
    /// The marker is written in the transaction of the change.
    MarkerInTransaction,
    /// The change is made in the transaction of the marker.
    ChangeInTransaction,
    /// A transaction has one marker.
    OneKey,
    /// No marker, no COMMIT.
    AnswersNeedMarkers,
    /// ROLLBACK is answered behind a rollback marker.
    RollbackIsFenced,
    /// A key that is taken is read again.
    TakenIsReadAgain,
    /// Only committed markers are believed.
    ReadsCommitted,
    /// A member without this database knows nothing.
    ForeignIsUnknown,
    /// A young transaction is left alone.
    Patience,
    /// A producer that is unsure says nothing.
    UnsureSendsNothing,
    /// A final commit is no evidence that consumers get the message.
    EndIsNoProof,
    /// A transaction whose time is over gets no marker.
    MarkInTime,
    /// The broker asks about what is older than markers are kept for: nobody knows.
    ForgottenIsUnknown,
    /// Markers are kept for longer than the broker asks.
    KeptBeyondHorizon,
    /// Only the messages of committed transactions are sent again.
    RepairsCommitted,
}

impl Guard {
    pub const ALL: [Self; 15] = [
        Self::MarkerInTransaction,
        Self::ChangeInTransaction,
        Self::OneKey,
        Self::AnswersNeedMarkers,
        Self::RollbackIsFenced,
        Self::TakenIsReadAgain,
        Self::ReadsCommitted,
        Self::ForeignIsUnknown,
        Self::Patience,
        Self::UnsureSendsNothing,
        Self::EndIsNoProof,
        Self::MarkInTime,
        Self::ForgottenIsUnknown,
        Self::KeptBeyondHorizon,
        Self::RepairsCommitted,
    ];
}

/// How far the model goes: one transaction, two members asked at a time.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// How many of each fault, and how often the broker asks.
    pub faults: Faults,
}

/// The model, whole or with a guard taken away.
#[derive(Clone, Copy, Debug)]
pub struct CheckBack {
    /// How far it goes.
    pub bounds: Bounds,
    /// The guard that is missing.
    pub removed: Option<Guard>,
}

impl CheckBack {
    fn lacks(self, guard: Guard) -> bool {
        self.removed == Some(guard)
    }
}

impl Model for CheckBack {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let half = |standing| Half { standing, age: Age::Young, end: None };
        vec![State {
            producer: Producer::Ready,
            halves: [half(Standing::Undecided), half(Standing::Absent)],
            marker: None,
            forgotten: false,
            changed: false,
            members: [Member::Idle; 2],
            found: false,
            left: self.bounds.faults,
            broken: None,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.offer(state, actions);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        Some(self.act(state, action))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::always("COMMIT is answered only behind a committed marker", |_, state: &State| {
                let commits = state.members.iter().any(|member| member.replies(Answer::Commit));
                let was_there = state.forgotten && state.changed;
                !commits || was_there || state.marker == Some(Marker::Committed)
            }),
            Property::always("what was rolled back never commits", |_, state: &State| {
                let answered = state.members.iter().any(|member| member.replies(Answer::Rollback));
                !((answered || state.any(Standing::RolledBack)) && state.changed)
            }),
            Property::always("a visible message has its business change", |_, state: &State| {
                !state.any(Standing::Visible) || state.changed
            }),
            Property::always(
                "a commit marker is there when the change is, until it is forgotten",
                |_, state: &State| {
                    let there = state.marker == Some(Marker::Committed);
                    there == state.changed || state.forgotten && !there
                },
            ),
            Property::always("a young transaction is not fenced", |_, state: &State| {
                state.broken != Some(Broken::Impatient)
            }),
            Property::always("evidence implies a visible message", |_, state: &State| {
                !state.found || state.any(Standing::Visible)
            }),
        ];
        properties.extend(situations());
        properties
    }
}

fn situations() -> Vec<Property<CheckBack>> {
    let mut situations = producers_situations();
    situations.extend([
        Property::sometimes("two members answer at once", |_, state: &State| {
            state.members.iter().all(|member| member.replies(Answer::Commit))
        }),
        Property::sometimes("the broker gives up on a committed transaction", |_, state: &State| {
            state.halves[FIRST].standing == Standing::GivenUp && state.changed
        }),
        Property::sometimes("a message is sent again and visible", |_, state: &State| {
            state.halves[FIRST].standing == Standing::GivenUp
                && state.halves[AGAIN].standing == Standing::Visible
        }),
        Property::sometimes("the broker asks about a message that was sent again", |_, state: &State| {
            state.members.contains(&Member::Asked { home: true, half: AGAIN })
        }),
        Property::sometimes("a message is visible twice", |_, state: &State| {
            state.halves.iter().all(|half| half.standing == Standing::Visible)
        }),
        Property::sometimes("the broker asks about a transaction that is forgotten", |_, state: &State| {
            state.forgotten && state.members.iter().any(|member| member.replies(Answer::Unknown))
        }),
    ]);
    situations
}

fn producers_situations() -> Vec<Property<CheckBack>> {
    vec![
        Property::sometimes(
            "the final commit makes the message visible",
            |model: &CheckBack, state: &State| {
                state.halves[FIRST].standing == Standing::Visible
                    && state.left.asks == model.bounds.faults.asks
            },
        ),
        Property::sometimes(
            "a check-back makes the message of a dead producer visible",
            |_, state: &State| {
                state.halves[FIRST].standing == Standing::Visible && state.producer == Producer::Gone
            },
        ),
        Property::sometimes(
            "a rollback marker is there while the transaction is open",
            |_, state: &State| {
                state.marker == Some(Marker::RolledBack)
                    && matches!(state.producer, Producer::Ready | Producer::Open)
            },
        ),
        Property::sometimes("a member waits for the marker of an open transaction", |_, state: &State| {
            state.members.contains(&Member::Fencing { half: FIRST }) && state.producer.has_mark()
        }),
        Property::sometimes("an unknown answer is given", |_, state: &State| {
            state.members.iter().any(|member| member.replies(Answer::Unknown))
        }),
        Property::sometimes("a COMMIT without an answer had been applied", |_, state: &State| {
            state.producer == Producer::Unsure && state.changed
        }),
    ]
}
