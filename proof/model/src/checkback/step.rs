//! What can happen, and what it does.

use super::state::{AGAIN, Age, Answer, Broken, FIRST, Half, Marker, Member, Producer, Standing, State};
use super::{CheckBack, Guard};

/// One step of somebody.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// The producer begins its local transaction.
    Begin,
    /// It inserts the marker, or finds it taken and rolls back.
    Mark,
    /// It makes the business change.
    Change,
    /// It sends COMMIT.
    SendCommit,
    /// COMMIT succeeds and is answered.
    Commit,
    /// COMMIT has no answer.
    CommitUnanswered { applied: bool },
    /// The transaction is rolled back.
    RollBack,
    /// The producer tells the broker how it ended.
    SendEnd,
    /// The broker hears how the transaction of a half message ended.
    End { half: usize },
    /// The broker never hears it.
    LoseEnd { half: usize },
    /// The producer dies.
    Crash,
    /// The producer dies, and its COMMIT is applied all the same.
    CrashInCommit,
    /// Time passes.
    Age { half: usize },
    /// The broker asks a member.
    Ask { member: usize, home: bool, half: usize },
    /// The member reads the marker.
    Read { member: usize },
    /// It inserts a rollback marker, or finds the key taken.
    Fence { member: usize },
    /// It inserts a rollback marker, and its COMMIT has no answer.
    FenceUnanswered { member: usize },
    /// Its answer arrives.
    Reply { member: usize },
    /// Its answer is lost.
    LoseReply { member: usize },
    /// The broker asks no more.
    GiveUp { half: usize },
    /// The message is found in its topic, which the marker notes.
    Find,
    /// It is not there: it is sent once more as a half message, and a commit after it.
    Repair,
    /// The marker is deleted.
    Forget,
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
        for (member, standing) in state.members.iter().enumerate() {
            match standing {
                Member::Idle | Member::Asked { .. } => {}
                // The key waits for the transaction that holds it.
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
            if matches!(standing, Member::Asked { .. }) {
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

    /// What looks after committed transactions, and forgets those that are over.
    fn offer_service(self, state: &State, actions: &mut Vec<Action>) {
        let committed = state.marker == Some(Marker::Committed);
        let rolled_back = state.marker == Some(Marker::RolledBack);
        if committed && !state.found && state.any(Standing::Visible) {
            actions.push(Action::Find);
        }
        let open = committed && !state.found || rolled_back && self.lacks(Guard::RepairsCommitted);
        if open && !state.any(Standing::Visible) && state.halves[AGAIN].standing == Standing::Absent {
            actions.push(Action::Repair);
        }
        let past = state.halves.iter().all(|half| half.standing == Standing::Absent || half.age == Age::Past);
        // No statement takes as long as a marker is kept.
        let at_work = state.members.iter().any(|member| matches!(member, Member::Fencing { .. }));
        let over = rolled_back || state.found;
        if state.marker.is_some() && over && (past || self.lacks(Guard::KeptBeyondHorizon)) && !at_work {
            actions.push(Action::Forget);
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
            Action::GiveUp { half } => next.halves[half].standing = Standing::GivenUp,
            Action::Find => next.found = true,
            Action::Repair => {
                next.halves[AGAIN] =
                    Half { standing: Standing::Undecided, age: Age::Young, end: Some(Answer::Commit) };
                next.found |= self.lacks(Guard::EndIsNoProof);
            }
            Action::Forget => {
                next.marker = None;
                next.forgotten = true;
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
    if half.standing == Standing::Absent {
        return;
    }
    // The later one is never the older one.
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
    if half.standing != Standing::Undecided {
        return;
    }
    // Members are alike: the first one that is idle is asked.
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

/// Marker and change, as a whole.
fn commit(next: &mut State) {
    next.marker = Some(Marker::Committed);
    next.changed = true;
}

fn older(age: Age) -> Age {
    if age == Age::Young { Age::Old } else { Age::Past }
}

fn decide(half: &mut Half, answer: Answer) {
    if half.standing != Standing::Undecided {
        return;
    }
    half.standing = match answer {
        Answer::Commit => Standing::Visible,
        Answer::Rollback => Standing::RolledBack,
        Answer::Unknown => Standing::Undecided,
    };
}
