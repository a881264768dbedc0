//! Model M4, check-backs for transaction messages. A producer runs a local transaction, the broker holds its
//! half message, and two members of the producer group answer the broker's questions about the result.
//!
//! | Action or guard | Production code |
//! |---|---|
//! | `Begin`, `Mark`, `Change`, `SendCommit` | `Prepared`, `Marked` (`core/src/transaction/local.rs`), `transaction_mark.sql` |
//! | `MarkerInTransaction`, `ChangeInTransaction` | `Prepared::mark` uses the caller's transaction |
//! | `MarkInTime` | `Prepared::in_time` |
//! | `Commit`, `CommitUnanswered`, `UnsureSendsNothing` | `Marked::ended`: after a lost COMMIT reply, the producer sends nothing |
//! | `SendEnd`, `End`, `LoseEnd` | `HalfMessages::end`, which the broker does not acknowledge |
//! | `Ask` | `HalfMessages::next_orphan`: the broker asks any member of the group, or several |
//! | `Read`, `AnswersNeedMarkers`, `ReadsCommitted` | `check` (`core/src/transaction/check.rs`) and `transaction_look.sql` |
//! | `ForeignIsUnknown`, `Patience`, `ForgottenIsUnknown` | the reasons `Foreign`, `Young` and `Forgotten` of `Verdict::Unknown` |
//! | `Fence`, `RollbackIsFenced` | `transaction_fence.sql`, which inserts a rollback marker |
//! | `OneKey` | the primary key of `consign_transaction` |
//! | `TakenIsReadAgain` | the second read after `Fence::Taken` |
//! | `Reply`, `LoseReply`, `GiveUp` | answers can be late or lost, and the broker eventually stops asking |
//! | `Find`, `Repair` | `repair` (`core/src/transaction/repair.rs`) finds the message in its topic, or resends and commits it |
//! | `EndIsNoProof` | `Evidence`: a commit sent by the producer or by a repair does not prove delivery |
//! | `RepairsCommitted` | `state = 'COMMITTED'` in `transaction_unconfirmed.sql` |
//! | `Purge`, `KeptBeyondHorizon` | `transaction_ended.sql`; `Spans::new` requires markers to be kept for as long as the broker asks |
//!
//! Safety comes from the rollback marker. Waiting until a transaction is old only avoids aborting healthy
//! transactions, so that guard has its own property. One repair is modelled, because further repairs behave
//! the same way.
//!
//! Not modelled: a committed message that stays missing until its marker is purged anyway
//! (`keep_unconfirmed`). A check-back after that purge would roll back a repair that was sent just before it.

mod state;
mod step;

use stateright::{Model, Property};

pub use state::{Faults, State};
pub use step::Action;

use state::{AGAIN, Age, Answer, Broken, FIRST, Half, HalfState, Marker, Member, Producer};

crate::guards::guards! {
    /// The marker is written in the business transaction.
    MarkerInTransaction,
    /// The business change is made in the marker's transaction.
    ChangeInTransaction,
    /// A transaction has at most one marker.
    OneKey,
    /// A member answers COMMIT only if a marker exists.
    AnswersNeedMarkers,
    /// A member answers ROLLBACK only after a rollback marker is stored.
    RollbackIsFenced,
    /// If inserting the rollback marker hits a duplicate key, the marker is read again.
    TakenIsReadAgain,
    /// Members read only committed markers.
    ReadsCommitted,
    /// A member that uses another database answers "unknown".
    ForeignIsUnknown,
    /// A member does not roll back a transaction that may still be running.
    Patience,
    /// A producer whose COMMIT reply was lost sends no result to the broker.
    UnsureSendsNothing,
    /// Sending the final commit does not count as proof that the message is visible.
    EndIsNoProof,
    /// A transaction that has exceeded its time limit cannot insert a marker.
    MarkInTime,
    /// A member answers "unknown" if the marker may already have been purged.
    ForgottenIsUnknown,
    /// Markers are kept for longer than the broker asks.
    KeptBeyondHorizon,
    /// Only messages of committed transactions are resent.
    RepairsCommitted,
}

/// The limits of the state space. There is always one transaction and at most two concurrent check-backs.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    pub faults: Faults,
}

#[derive(Clone, Copy, Debug)]
pub struct CheckBack {
    pub bounds: Bounds,
    /// The guard that mutation testing has disabled.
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
        let half = |status| Half { status, age: Age::Young, end: None };
        vec![State {
            producer: Producer::Ready,
            halves: [half(HalfState::Undecided), half(HalfState::Absent)],
            marker: None,
            purged: false,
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
            Property::always("COMMIT is answered only after the marker is committed", |_, state: &State| {
                let commits = state.members.iter().any(|member| member.replies(Answer::Commit));
                let was_there = state.purged && state.changed;
                !commits || was_there || state.marker == Some(Marker::Committed)
            }),
            Property::always("a transaction reported as rolled back never commits", |_, state: &State| {
                let answered = state.members.iter().any(|member| member.replies(Answer::Rollback));
                !((answered || state.any(HalfState::RolledBack)) && state.changed)
            }),
            Property::always("a visible message implies a committed business change", |_, state: &State| {
                !state.any(HalfState::Visible) || state.changed
            }),
            Property::always(
                "until it is purged, a commit marker exists exactly when the change does",
                |_, state: &State| {
                    let there = state.marker == Some(Marker::Committed);
                    there == state.changed || state.purged && !there
                },
            ),
            Property::always("no rollback marker is inserted before the time limit", |_, state: &State| {
                state.broken != Some(Broken::Impatient)
            }),
            Property::always("a message recorded as found is visible", |_, state: &State| {
                !state.found || state.any(HalfState::Visible)
            }),
        ];
        properties.extend(situations());
        properties
    }
}

fn situations() -> Vec<Property<CheckBack>> {
    let mut situations = producers_situations();
    situations.extend([
        Property::sometimes("two members answer concurrently", |_, state: &State| {
            state.members.iter().all(|member| member.replies(Answer::Commit))
        }),
        Property::sometimes("the broker stops asking about a committed transaction", |_, state: &State| {
            state.halves[FIRST].status == HalfState::GivenUp && state.changed
        }),
        Property::sometimes("a resent message becomes visible", |_, state: &State| {
            state.halves[FIRST].status == HalfState::GivenUp
                && state.halves[AGAIN].status == HalfState::Visible
        }),
        Property::sometimes("the broker asks about a resent message", |_, state: &State| {
            state.members.contains(&Member::Asked { home: true, half: AGAIN })
        }),
        Property::sometimes("a message is visible twice", |_, state: &State| {
            state.halves.iter().all(|half| half.status == HalfState::Visible)
        }),
        Property::sometimes("the broker asks after the marker was purged", |_, state: &State| {
            state.purged && state.members.iter().any(|member| member.replies(Answer::Unknown))
        }),
    ]);
    situations
}

fn producers_situations() -> Vec<Property<CheckBack>> {
    vec![
        Property::sometimes(
            "the final commit makes the message visible",
            |model: &CheckBack, state: &State| {
                state.halves[FIRST].status == HalfState::Visible
                    && state.left.asks == model.bounds.faults.asks
            },
        ),
        Property::sometimes(
            "a check-back makes the message of a crashed producer visible",
            |_, state: &State| {
                state.halves[FIRST].status == HalfState::Visible && state.producer == Producer::Gone
            },
        ),
        Property::sometimes("a rollback marker exists while the transaction is open", |_, state: &State| {
            state.marker == Some(Marker::RolledBack)
                && matches!(state.producer, Producer::Ready | Producer::Open)
        }),
        Property::sometimes("a member waits for the marker of an open transaction", |_, state: &State| {
            state.members.contains(&Member::Fencing { half: FIRST }) && state.producer.has_mark()
        }),
        Property::sometimes("a member answers unknown", |_, state: &State| {
            state.members.iter().any(|member| member.replies(Answer::Unknown))
        }),
        Property::sometimes("a COMMIT with a lost reply was applied", |_, state: &State| {
            state.producer == Producer::Unsure && state.changed
        }),
    ]
}
