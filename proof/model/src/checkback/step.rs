//! The actions of the check-back model and their state transitions.

use super::state::{AGAIN, Age, Answer, Broken, FIRST, Half, HalfState, Marker, Member, Producer, State};
use super::{CheckBack, Guard};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// The producer begins its local transaction.
    Begin,
    /// The producer inserts the marker, or rolls back if a marker exists.
    Mark,
    /// The producer makes the business change.
    Change,
    /// The producer sends COMMIT to its database.
    SendCommit,
    /// The COMMIT succeeds, and the reply arrives.
    Commit,
    /// The COMMIT reply is lost.
    CommitUnanswered { applied: bool },
    /// The local transaction is rolled back.
    RollBack,
    /// The producer sends the final commit or rollback to the broker.
    SendEnd,
    /// The final commit or rollback reaches the broker.
    End { half: usize },
    /// The final commit or rollback is lost.
    LoseEnd { half: usize },
    /// The producer crashes, which rolls back an open transaction.
    Crash,
    /// The producer crashes, but its COMMIT is applied.
    CrashInCommit,
    /// The message moves to the next age.
    Age { half: usize },
    /// The broker sends a check-back to a member.
    Ask { member: usize, home: bool, half: usize },
    /// The member reads the marker.
    Read { member: usize },
    /// The member inserts a rollback marker, or finds that a marker exists.
    Fence { member: usize },
    /// Like `Fence`, but the COMMIT reply is lost.
    FenceUnanswered { member: usize },
    /// The member's answer reaches the broker.
    Reply { member: usize },
    /// The member's answer does not reach the broker.
    LoseReply { member: usize },
    /// The broker stops asking and drops the message.
    GiveUp { half: usize },
    /// The message is found in its topic, and the marker records that.
    Find,
    /// The message is missing, so it is resent as a half message and committed.
    Repair,
    /// The marker is deleted.
    Purge,
}

impl CheckBack {
    pub(super) fn offer(self, state: &State, actions: &mut Vec<Action>) {
        if state.broken.is_some() {
            return;
        }
        self.offer_producer(state, actions);
        for half in [FIRST, AGAIN] {
            offer_half(state, half, actions);
        }
        for (member, status) in state.members.iter().enumerate() {
            match status {
                Member::Idle | Member::Asked { .. } => {}
                // The insert waits for the open transaction that holds the key.
                Member::Fencing { .. } if state.producer.has_mark() && !self.lacks(Guard::OneKey) => {}
                Member::Fencing { .. } => {
                    actions.push(Action::Fence { member });
                    if state.left.unanswered > 0 {
                        actions.push(Action::FenceUnanswered { member });
                    }
                }
                Member::Replying { .. } => {
                    actions.push(Action::Reply { member });
                    if state.left.losses > 0 {
                        actions.push(Action::LoseReply { member });
                    }
                }
            }
            if matches!(status, Member::Asked { .. }) {
                actions.push(Action::Read { member });
            }
        }
        self.offer_service(state, actions);
    }

    fn offer_producer(self, state: &State, actions: &mut Vec<Action>) {
        let crashes = state.left.crashes > 0;
        let in_time = state.halves[FIRST].age != Age::Past || self.lacks(Guard::MarkInTime);
        match state.producer {
            Producer::Ready => actions.push(Action::Begin),
            Producer::Open if in_time => actions.push(Action::Mark),
            Producer::Open => {}
            Producer::Marked => actions.push(Action::Change),
            Producer::Changed => actions.push(Action::SendCommit),
            Producer::Committing => {
                actions.push(Action::Commit);
                if state.left.unanswered > 0 {
                    actions.push(Action::CommitUnanswered { applied: true });
                    actions.push(Action::CommitUnanswered { applied: false });
                }
                if crashes {
                    actions.push(Action::CrashInCommit);
                }
            }
            Producer::Committed | Producer::RolledBack => actions.push(Action::SendEnd),
            Producer::Unsure if self.lacks(Guard::UnsureSendsNothing) => actions.push(Action::SendEnd),
            Producer::Unsure | Producer::Over | Producer::Gone => return,
        }
        if state.producer.has_mark() || state.producer == Producer::Open {
            actions.push(Action::RollBack);
        }
        if crashes {
            actions.push(Action::Crash);
        }
    }

    /// Offers the actions of the background service: finding and repairing messages, and purging markers.
    fn offer_service(self, state: &State, actions: &mut Vec<Action>) {
        let committed = state.marker == Some(Marker::Committed);
        let rolled_back = state.marker == Some(Marker::RolledBack);
        if committed && !state.found && state.any(HalfState::Visible) {
            actions.push(Action::Find);
        }
        let open = committed && !state.found || rolled_back && self.lacks(Guard::RepairsCommitted);
        if open && !state.any(HalfState::Visible) && state.halves[AGAIN].status == HalfState::Absent {
            actions.push(Action::Repair);
        }
        let past = state.halves.iter().all(|half| half.status == HalfState::Absent || half.age == Age::Past);
        // No purge happens during an insert, because no statement lasts as long as a marker is kept.
        let at_work = state.members.iter().any(|member| matches!(member, Member::Fencing { .. }));
        let over = rolled_back || state.found;
        if state.marker.is_some() && over && (past || self.lacks(Guard::KeptBeyondHorizon)) && !at_work {
            actions.push(Action::Purge);
        }
    }

    pub(super) fn act(self, state: &State, action: Action) -> State {
        let mut next = *state;
        match action {
            Action::Begin => next.producer = Producer::Open,
            Action::Mark => {
                let taken = next.marker.is_some() && !self.lacks(Guard::OneKey);
                next.producer = if taken { Producer::RolledBack } else { Producer::Marked };
                if !taken && self.lacks(Guard::MarkerInTransaction) {
                    next.marker = Some(Marker::Committed);
                }
            }
            Action::Change => {
                next.producer = Producer::Changed;
                next.changed |= self.lacks(Guard::ChangeInTransaction);
            }
            Action::SendCommit => next.producer = Producer::Committing,
            Action::Commit => {
                commit(&mut next);
                next.producer = Producer::Committed;
            }
            Action::CommitUnanswered { applied } => {
                next.left.unanswered -= 1;
                if applied {
                    commit(&mut next);
                }
                next.producer = Producer::Unsure;
            }
            Action::RollBack => next.producer = Producer::RolledBack,
            Action::SendEnd => {
                let committed = next.producer == Producer::Committed;
                next.halves[FIRST].end = Some(if committed { Answer::Commit } else { Answer::Rollback });
                next.found |= committed && self.lacks(Guard::EndIsNoProof);
                next.producer = Producer::Over;
            }
            Action::End { half } => {
                if let Some(end) = next.halves[half].end.take() {
                    decide(&mut next.halves[half], end);
                }
            }
            Action::LoseEnd { half } => {
                next.left.losses -= 1;
                next.halves[half].end = None;
            }
            Action::Crash => {
                next.left.crashes -= 1;
                next.producer = Producer::Gone;
            }
            Action::CrashInCommit => {
                next.left.crashes -= 1;
                commit(&mut next);
                next.producer = Producer::Gone;
            }
            Action::Age { half } => next.halves[half].age = older(next.halves[half].age),
            Action::Ask { member, home, half } => {
                next.left.asks -= 1;
                next.members[member] = Member::Asked { home, half };
            }
            Action::Read { member } => next.members[member] = self.read(&next, member),
            Action::Fence { member } => self.fence(&mut next, member),
            Action::FenceUnanswered { member } => {
                next.left.unanswered -= 1;
                self.fence(&mut next, member);
                if let Member::Replying { answer, .. } = &mut next.members[member] {
                    *answer = Answer::Unknown;
                }
            }
            Action::Reply { member } => {
                let reply = std::mem::replace(&mut next.members[member], Member::Idle);
                if let Member::Replying { answer, half } = reply {
                    decide(&mut next.halves[half], answer);
                }
            }
            Action::LoseReply { member } => {
                next.left.losses -= 1;
                next.members[member] = Member::Idle;
            }
            Action::GiveUp { half } => next.halves[half].status = HalfState::GivenUp,
            Action::Find => next.found = true,
            Action::Repair => {
                next.halves[AGAIN] =
                    Half { status: HalfState::Undecided, age: Age::Young, end: Some(Answer::Commit) };
                next.found |= self.lacks(Guard::EndIsNoProof);
            }
            Action::Purge => {
                next.marker = None;
                next.purged = true;
            }
        }
        next
    }

    fn read(self, state: &State, member: usize) -> Member {
        let Member::Asked { home, half } = state.members[member] else { return state.members[member] };
        let age = state.halves[half].age;
        let replying = |answer| Member::Replying { answer, half };
        if !home {
            let decides = self.lacks(Guard::ForeignIsUnknown) && age != Age::Young;
            return replying(if decides { Answer::Rollback } else { Answer::Unknown });
        }
        let uncommitted = state.producer.has_mark() && self.lacks(Guard::ReadsCommitted);
        match state.marker {
            Some(Marker::RolledBack) => replying(Answer::Rollback),
            Some(Marker::Committed) => replying(Answer::Commit),
            None if uncommitted || self.lacks(Guard::AnswersNeedMarkers) => replying(Answer::Commit),
            None if age == Age::Young && !self.lacks(Guard::Patience) => replying(Answer::Unknown),
            None if age == Age::Past && !self.lacks(Guard::ForgottenIsUnknown) => replying(Answer::Unknown),
            None if self.lacks(Guard::RollbackIsFenced) => replying(Answer::Rollback),
            None => Member::Fencing { half },
        }
    }

    fn fence(self, next: &mut State, member: usize) {
        let Member::Fencing { half } = next.members[member] else { return };
        let answer = match next.marker {
            Some(Marker::Committed) if !self.lacks(Guard::TakenIsReadAgain) => Answer::Commit,
            Some(_) => Answer::Rollback,
            None => {
                next.marker = Some(Marker::RolledBack);
                if next.halves[half].age == Age::Young {
                    next.broken = Some(Broken::Impatient);
                }
                Answer::Rollback
            }
        };
        next.members[member] = Member::Replying { answer, half };
    }
}

fn offer_half(state: &State, number: usize, actions: &mut Vec<Action>) {
    let half = &state.halves[number];
    if half.status == HalfState::Absent {
        return;
    }
    // The resent message is never older than the original.
    let may_age = number == FIRST || half.age < state.halves[FIRST].age;
    if half.age != Age::Past && may_age {
        actions.push(Action::Age { half: number });
    }
    if half.end.is_some() {
        actions.push(Action::End { half: number });
        if state.left.losses > 0 {
            actions.push(Action::LoseEnd { half: number });
        }
    }
    if half.status != HalfState::Undecided {
        return;
    }
    // Members are interchangeable, so the broker always asks the first idle one.
    let idle = state.members.iter().position(|member| *member == Member::Idle);
    match idle.filter(|_| state.left.asks > 0) {
        Some(member) => {
            actions.push(Action::Ask { member, home: true, half: number });
            actions.push(Action::Ask { member, home: false, half: number });
        }
        None if state.left.asks == 0 => actions.push(Action::GiveUp { half: number }),
        None => {}
    }
}

/// Commits the marker and the business change atomically.
fn commit(next: &mut State) {
    next.marker = Some(Marker::Committed);
    next.changed = true;
}

fn older(age: Age) -> Age {
    if age == Age::Young { Age::Old } else { Age::Past }
}

fn decide(half: &mut Half, answer: Answer) {
    if half.status != HalfState::Undecided {
        return;
    }
    half.status = match answer {
        Answer::Commit => HalfState::Visible,
        Answer::Rollback => HalfState::RolledBack,
        Answer::Unknown => HalfState::Undecided,
    };
}
