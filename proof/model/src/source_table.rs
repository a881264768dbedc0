//! Model M7, a source table that keeps its rows: one row, its copy in the retry table, two relays that take turns as
//! the leader, and the application with its earlier poller and its clean-up job.
//!
//! | Action | Production code in `store/src/outbox/source` |
//! |---|---|
//! | `Read` | `source_read.sql` with `@is_unsent` |
//! | `Mark` | `finish_in` (`writes.rs`) with `source_mark.sql` |
//! | `Copy` | `transfer_in` (`writes.rs`) and `insert` (`copies.rs`) |
//! | `Look`, `Follow` | `copy_changed.sql`, and `follow_group` (`follow.rs`) |
//!
//! [`append_only`](crate::append_only) covers passes and duplicate flags, and the other models cover the retry table.

use stateright::{Model, Property};

crate::guards::guards! {
    /// A row is marked only if it still has the content that was published.
    SameContent,
    /// A row stays pending when it gets a copy.
    CopyLeavesPending,
    /// A read leaves out a row that has a copy.
    SkipsCopied,
    /// Only a SENT copy marks its row. One that was deleted proves nothing.
    NeedsSentCopy,
    /// A dead letter does not overwrite the marker of a row that the earlier poller has sent.
    FailsOnlyPending,
    /// One transaction marks the row and deletes its copy.
    FollowsAtomically,
    /// Only the leader writes. A deposed one could undo the application's request to resend the row.
    LeaderWrites,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// The earlier poller publishes the pending row and marks it.
    Poll,
    /// The application makes the row pending again, with the same or with new content.
    Reset {
        rewrites: bool,
    },
    CleanUp,
    /// The retry table publishes the copy, or makes it a dead letter.
    SendCopy,
    KillCopy,
    Requeue,
    DeleteCopy,
    /// The leader's lease expires. Its pending work continues, as after a pause.
    Expire,
    Relay {
        relay: usize,
        step: Step,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    TakeOver,
    Read,
    Publish,
    Mark,
    Copy,
    Look,
    Follow,
    Crash,
}

const STEPS: [Step; 8] = [
    Step::TakeOver,
    Step::Read,
    Step::Publish,
    Step::Mark,
    Step::Copy,
    Step::Look,
    Step::Follow,
    Step::Crash,
];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Status {
    #[default]
    Pending,
    Sent,
    Failed,
}

/// The row's entry in `consign_copy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Link {
    content: usize,
    is_failed: bool,
}

/// What a relay is doing. Each variant has the content that it is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Work {
    Taken(usize),
    Confirmed(usize),
    /// The state of the copy, or `None` if it was deleted.
    Seen(usize, Option<Status>),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    row: Status,
    is_deleted: bool,
    /// The index of the row's current content.
    content: usize,
    link: Option<Link>,
    copy: Option<Status>,
    published: [bool; 2],
    leader: Option<usize>,
    work: [Option<Work>; 2],
    faults: u8,
    broken: Option<&'static str>,
}

#[derive(Clone, Copy, Debug)]
pub struct SourceTable {
    /// The number of crashes, expiries, resets, deleted copies and sends by the earlier poller, in any mixture.
    pub faults: u8,
    /// The guard that mutation testing has disabled.
    pub removed: Option<Guard>,
}

const FAULTLESS: &str = "there is no duplicate without a fault";
const STAYS_SENT: &str = "consign never takes a sent marker back";
const NOT_LEADER: &str = "only the leader writes";

fn when(condition: bool) -> Option<()> {
    condition.then_some(())
}

impl State {
    fn require(&mut self, holds: bool, invariant: &'static str) {
        self.broken = self.broken.or((!holds).then_some(invariant));
    }

    fn publish(&mut self, content: usize) {
        self.require(!self.published[content] || self.faults > 0, FAULTLESS);
        self.published[content] = true;
    }
}

impl SourceTable {
    fn has(self, guard: Guard) -> bool {
        self.removed != Some(guard)
    }

    fn is_unsent(self, state: &State) -> bool {
        let is_copied = state.link.is_some_and(|link| !link.is_failed) && self.has(Guard::SkipsCopied);
        !state.is_deleted && state.row == Status::Pending && !is_copied
    }

    /// `source_mark.sql`.
    fn mark(self, state: &mut State, content: usize, to: Status) {
        let is_same = state.content == content || !self.has(Guard::SameContent);
        if !state.is_deleted && is_same && (state.row != Status::Sent || !self.has(Guard::FailsOnlyPending)) {
            state.require(state.row != Status::Sent || to == Status::Sent, STAYS_SENT);
            state.row = to;
        }
    }

    fn write(self, state: &mut State, work: Work, step: Step) -> Option<()> {
        match (work, step) {
            (Work::Confirmed(content), Step::Mark) => self.mark(state, content, Status::Sent),
            (Work::Taken(content), Step::Copy) => {
                // The retry table has one row for each id, and only a dead letter is replaced.
                let has_room = state.copy.is_none_or(|copy| copy == Status::Failed);
                if self.is_unsent(state) && state.content == content && has_room {
                    state.copy = Some(Status::Pending);
                    state.link = Some(Link { content, is_failed: false });
                    if !self.has(Guard::CopyLeavesPending) {
                        state.row = Status::Sent;
                    }
                }
            }
            (Work::Seen(content, Some(Status::Sent)), Step::Follow) => {
                if state.copy.take_if(|copy| *copy == Status::Sent).is_some() {
                    state.link = None;
                    if self.has(Guard::FollowsAtomically) {
                        self.mark(state, content, Status::Sent);
                    }
                }
            }
            (Work::Seen(content, Some(seen)), Step::Follow) => {
                self.mark(state, content, seen);
                state.link = state.link.map(|link| Link { is_failed: seen == Status::Failed, ..link });
            }
            (Work::Seen(content, None), Step::Follow) => {
                state.link = None;
                if !self.has(Guard::NeedsSentCopy) {
                    self.mark(state, content, Status::Sent);
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn step(self, state: &mut State, relay: usize, step: Step) -> Option<()> {
        let leads = state.leader == Some(relay);
        let work = state.work[relay];
        state.work[relay] = match (step, work) {
            (Step::TakeOver, None) if state.leader.is_none() => {
                state.leader = Some(relay);
                None
            }
            (Step::Read, None) if leads && self.is_unsent(state) => Some(Work::Taken(state.content)),
            (Step::Publish, Some(Work::Taken(content))) => {
                state.publish(content);
                Some(Work::Confirmed(content))
            }
            (Step::Look, None) if leads => {
                let link = state.link?;
                when(state.copy != Some(if link.is_failed { Status::Failed } else { Status::Pending }))?;
                Some(Work::Seen(link.content, state.copy))
            }
            (Step::Mark | Step::Copy | Step::Follow, Some(work)) => {
                if leads || !self.has(Guard::LeaderWrites) {
                    self.write(state, work, step)?;
                    state.require(leads, NOT_LEADER);
                }
                None
            }
            (Step::Crash, _) if leads || work.is_some() => {
                state.faults += 1;
                state.leader.take_if(|_| leads);
                None
            }
            _ => return None,
        };
        Some(())
    }
}

impl Model for SourceTable {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.broken.is_none() {
            actions.extend([Action::Poll, Action::CleanUp, Action::SendCopy, Action::KillCopy]);
            actions.extend([Action::Requeue, Action::DeleteCopy, Action::Expire]);
            actions.extend([false, true].map(|rewrites| Action::Reset { rewrites }));
            actions.extend((0..2).flat_map(|relay| STEPS.map(|step| Action::Relay { relay, step })));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        next.faults += u8::from(matches!(
            action,
            Action::Poll | Action::Reset { .. } | Action::DeleteCopy | Action::Expire
        ));
        let mut change_copy = |from, to| when(next.copy.replace(to) == Some(from));
        match action {
            Action::KillCopy => change_copy(Status::Pending, Status::Failed)?,
            Action::Requeue => change_copy(Status::Failed, Status::Pending)?,
            Action::SendCopy => {
                change_copy(Status::Pending, Status::Sent)?;
                next.publish(state.link?.content);
            }
            Action::DeleteCopy => next.copy.take().map(drop)?,
            Action::Poll => {
                when(!state.is_deleted && state.row == Status::Pending)?;
                next.publish(state.content);
                next.row = Status::Sent;
            }
            Action::Reset { rewrites } => {
                when(!state.is_deleted)?;
                next.row = Status::Pending;
                next.content |= usize::from(rewrites);
            }
            Action::CleanUp => {
                when(state.row == Status::Sent && !std::mem::replace(&mut next.is_deleted, true))?;
            }
            Action::Expire => next.leader.take().map(drop)?,
            Action::Relay { relay, step } => self.step(&mut next, relay, step)?,
        }
        (next.faults <= self.faults).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("the content of a marked row is at the broker", |_, state: &State| {
                state.row != Status::Sent || state.published[state.content]
            }),
            Property::always(FAULTLESS, |_, state: &State| state.broken != Some(FAULTLESS)),
            Property::always(STAYS_SENT, |_, state: &State| state.broken != Some(STAYS_SENT)),
            Property::always(NOT_LEADER, |_, state: &State| state.broken != Some(NOT_LEADER)),
            Property::sometimes("a leader is lost between a sent copy and its marker", |_, state: &State| {
                state.leader.is_none() && state.copy == Some(Status::Sent) && state.row == Status::Pending
            }),
            Property::sometimes("a row is rewritten while its copy waits", |_, state: &State| {
                state.copy == Some(Status::Pending)
                    && state.link.is_some_and(|link| link.content != state.content)
            }),
            Property::sometimes("the application revives a failed row", |_, state: &State| {
                state.row == Status::Pending && state.link.is_some_and(|link| link.is_failed)
            }),
        ]
    }
}
