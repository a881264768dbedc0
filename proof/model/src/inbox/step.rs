//! The actions of the inbox model and their state transitions.

use super::state::{Broken, Phase, Processed, State, Worker};
use super::{Guard, Inbox};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// A process receives a delivery.
    Take { process: usize, key: usize, content: usize },
    /// The process reads the marker before its transaction, as a filter or a setting can request.
    ReadMarker { process: usize },
    /// The process trusts a filter hit without checking. Only a mutant does this.
    TrustFilter { process: usize },
    /// The process starts a transaction.
    Begin { process: usize },
    /// The process inserts the marker, or finds that it exists.
    Mark { process: usize },
    /// The handler makes the business change.
    Change { process: usize },
    /// The handler fails.
    Fail { process: usize },
    /// The event is older than the purge cut-off, so the transaction is rolled back.
    HoldOld { process: usize },
    /// The database rolls the transaction back, for example after a deadlock.
    RollBack { process: usize },
    /// The process sends COMMIT to the database.
    SendCommit { process: usize },
    /// The COMMIT succeeds, and the reply arrives.
    Commit { process: usize },
    /// The COMMIT reply is lost.
    CommitUnanswered { process: usize, applied: bool },
    /// The process reads the existing marker and compares its content.
    Compare { process: usize },
    /// The process commits a conflict record.
    RecordConflict { process: usize },
    /// The process commits a dead letter.
    RecordDead { process: usize },
    /// A conflict or dead letter is recorded, but the COMMIT reply is lost.
    RecordUnanswered { process: usize },
    /// The process returns the delivery to the queue.
    Requeue { process: usize },
    /// The process sends the ack to the broker.
    Acknowledge { process: usize },
    /// The channel closes, so the broker will redeliver the message.
    LoseChannel { process: usize },
    /// The process crashes, which rolls back an open transaction.
    Crash { process: usize },
    /// The process crashes, but its COMMIT is applied.
    CrashInCommit { process: usize },
    /// The relay publishes a duplicate.
    Copy { key: usize, content: usize },
    /// A purge stores its cut-off in the database.
    RecordCutoff,
    /// A purge deletes a marker.
    Purge { key: usize },
}

impl Inbox {
    pub(super) fn offer(&self, state: &State, actions: &mut Vec<Action>) {
        if state.broken.is_some() {
            return;
        }
        let purges = state.left.purges > 0;
        if purges && !state.cutoff {
            actions.push(Action::RecordCutoff);
        }
        for key in 0..self.bounds.keys {
            let announced = state.cutoff || self.lacks(Guard::CutoffBeforeDelete);
            if purges && announced && state.keys[key].marker.is_some() {
                actions.push(Action::Purge { key });
            }
            for content in 0..2 {
                if state.left.copies > 0 {
                    actions.push(Action::Copy { key, content });
                }
                for process in 0..2 {
                    let idle = state.workers[process].phase == Phase::Idle;
                    if idle && state.queue[key][content] > 0 {
                        actions.push(Action::Take { process, key, content });
                    }
                }
            }
        }
        for process in 0..2 {
            self.offer_process(state, process, actions);
        }
    }

    fn offer_process(&self, state: &State, process: usize, actions: &mut Vec<Action>) {
        let worker = &state.workers[process];
        if worker.phase == Phase::Idle {
            return;
        }
        if worker.connected && state.left.channels > 0 {
            actions.push(Action::LoseChannel { process });
        }
        if state.left.crashes > 0 {
            actions.push(Action::Crash { process });
        }
        let in_transaction = matches!(worker.phase, Phase::Begun) || worker.has_mark();
        if in_transaction {
            actions.push(Action::RollBack { process });
        }
        let unanswered = state.left.unanswered > 0;
        match worker.phase {
            Phase::Idle => {}
            Phase::Got => {
                actions.push(Action::Begin { process });
                actions.push(Action::ReadMarker { process });
                if self.lacks(Guard::FilterIsAHint) {
                    actions.push(Action::TrustFilter { process });
                }
            }
            Phase::Begun => {
                let other = &state.workers[1 - process];
                let waits = other.has_mark() && other.key == worker.key;
                if !waits || self.lacks(Guard::UniqueKey) || self.lacks(Guard::MarkerInTransaction) {
                    actions.push(Action::Mark { process });
                }
            }
            Phase::Marked if worker.saw_cutoff => actions.push(Action::HoldOld { process }),
            Phase::Marked => {
                actions.push(Action::Change { process });
                if state.left.failures > 0 {
                    actions.push(Action::Fail { process });
                }
            }
            Phase::Changed => {
                actions.push(Action::SendCommit { process });
                if self.lacks(Guard::AckAfterCommit) {
                    actions.push(Action::Acknowledge { process });
                }
            }
            Phase::Committing => {
                actions.push(Action::Commit { process });
                if unanswered {
                    actions.push(Action::CommitUnanswered { process, applied: true });
                    actions.push(Action::CommitUnanswered { process, applied: false });
                }
                if state.left.crashes > 0 {
                    actions.push(Action::CrashInCommit { process });
                }
            }
            Phase::Taken => actions.push(Action::Compare { process }),
            Phase::Conflicting => {
                actions.push(Action::RecordConflict { process });
                if unanswered {
                    actions.push(Action::RecordUnanswered { process });
                }
            }
            Phase::Refused => {
                actions.push(Action::Requeue { process });
                actions.push(Action::RecordDead { process });
                if unanswered {
                    actions.push(Action::RecordUnanswered { process });
                }
            }
            Phase::Failed => actions.push(Action::Requeue { process }),
            Phase::Done(_) => actions.push(Action::Acknowledge { process }),
        }
    }

    pub(super) fn act(&self, state: &State, action: Action) -> State {
        let mut next = *state;
        match action {
            Action::Take { process, key, content } => {
                next.queue[key][content] -= 1;
                let saw_cutoff = next.cutoff && self.lacks(Guard::CutoffAfterMarker);
                next.workers[process] =
                    Worker { phase: Phase::Got, key, content, connected: true, saw_cutoff };
            }
            Action::ReadMarker { process } => self.read_marker(&mut next, process, Phase::Begun),
            Action::TrustFilter { process } => {
                next.workers[process].phase = Phase::Done(Processed::Duplicate);
            }
            Action::Begin { process } => next.workers[process].phase = Phase::Begun,
            Action::Mark { process } => self.mark(&mut next, process),
            Action::Change { process } => {
                next.workers[process].phase = Phase::Changed;
                if self.lacks(Guard::ChangeInTransaction) {
                    apply_effect(&mut next, process);
                }
            }
            Action::Fail { process } => {
                next.left.failures -= 1;
                next.workers[process].phase = Phase::Refused;
            }
            Action::HoldOld { process } => next.workers[process].phase = Phase::Refused,
            Action::RecordCutoff => next.cutoff = true,
            Action::Purge { key } => {
                next.left.purges -= 1;
                next.keys[key].marker = None;
                next.keys[key].purged = true;
            }
            Action::RollBack { process } => next.workers[process].phase = Phase::Got,
            Action::SendCommit { process } => next.workers[process].phase = Phase::Committing,
            Action::Commit { process } => {
                self.commit(&mut next, process);
                next.workers[process].phase = Phase::Done(Processed::Applied);
            }
            Action::CommitUnanswered { process, applied } => {
                next.left.unanswered -= 1;
                if applied {
                    self.commit(&mut next, process);
                }
                let acknowledges = self.lacks(Guard::UnansweredCommitIsNotAcked);
                next.workers[process].phase =
                    if acknowledges { Phase::Done(Processed::Applied) } else { Phase::Failed };
            }
            Action::Compare { process } => self.read_marker(&mut next, process, Phase::Got),
            Action::RecordConflict { process } => self.record(&mut next, process, Processed::Conflict),
            Action::RecordDead { process } => self.record(&mut next, process, Processed::Dead),
            Action::RecordUnanswered { process } => {
                next.left.unanswered -= 1;
                let conflicting = next.workers[process].phase == Phase::Conflicting;
                let result = if conflicting { Processed::Conflict } else { Processed::Dead };
                self.record(&mut next, process, result);
                next.workers[process].phase = Phase::Failed;
            }
            Action::Requeue { process } => {
                requeue(&mut next, process);
                next.workers[process] = Worker::default();
            }
            Action::Acknowledge { process } => self.acknowledge(&mut next, process),
            Action::LoseChannel { process } => {
                next.left.channels -= 1;
                requeue(&mut next, process);
            }
            Action::Crash { process } => {
                next.left.crashes -= 1;
                requeue(&mut next, process);
                next.workers[process] = Worker::default();
            }
            Action::CrashInCommit { process } => {
                next.left.crashes -= 1;
                self.commit(&mut next, process);
                requeue(&mut next, process);
                next.workers[process] = Worker::default();
            }
            Action::Copy { key, content } => {
                next.left.copies -= 1;
                next.queue[key][content] += 1;
            }
        }
        if self.bounds.symmetry && self.removed.is_none() { next.representative() } else { next }
    }

    fn mark(&self, next: &mut State, process: usize) {
        let worker = &mut next.workers[process];
        let key = &mut next.keys[worker.key];
        if key.marker.is_some() && !self.lacks(Guard::TakenRollsBack) {
            worker.phase = Phase::Taken;
            return;
        }
        worker.phase = Phase::Marked;
        worker.saw_cutoff |= next.cutoff && !self.lacks(Guard::CutoffAfterMarker);
        if self.lacks(Guard::MarkerInTransaction) {
            key.marker = Some(worker.content);
        }
    }

    /// Commits the marker and the business change atomically.
    fn commit(&self, next: &mut State, process: usize) {
        let worker = next.workers[process];
        next.keys[worker.key].marker.get_or_insert(worker.content);
        if !self.lacks(Guard::ChangeInTransaction) {
            apply_effect(next, process);
        }
    }

    /// Reads the marker and compares its content. If there is no marker, continues in the phase `without`.
    fn read_marker(&self, next: &mut State, process: usize, without: Phase) {
        let other = next.workers[1 - process];
        let worker = &mut next.workers[process];
        let mut marker = next.keys[worker.key].marker;
        if self.lacks(Guard::LookReadsCommitted) && other.has_mark() && other.key == worker.key {
            marker.get_or_insert(other.content);
        }
        worker.phase = match marker {
            None => without,
            Some(content) if content == worker.content || self.lacks(Guard::SameKeyIsCompared) => {
                Phase::Done(Processed::Duplicate)
            }
            Some(_) => Phase::Conflicting,
        };
    }

    fn record(&self, next: &mut State, process: usize, result: Processed) {
        let worker = &mut next.workers[process];
        worker.phase = Phase::Done(result);
        let key = &mut next.keys[worker.key];
        if result == Processed::Conflict {
            key.conflicts[worker.content] |= !self.lacks(Guard::ConflictIsRecorded);
        } else {
            key.dead[worker.content] |= !self.lacks(Guard::DeadIsRecorded);
        }
    }

    fn acknowledge(&self, next: &mut State, process: usize) {
        let worker = next.workers[process];
        let key = &next.keys[worker.key];
        if !key.decided(worker.content) {
            let conflict = key.marker.is_some();
            next.broken = Some(if conflict { Broken::SilentConflict } else { Broken::EarlyAck });
        }
        if !worker.connected && self.lacks(Guard::ReceiptOfItsChannel) {
            // On the new channel, the same delivery tag refers to another delivery.
            next.workers[1 - process].connected = false;
        }
        next.workers[process] = Worker::default();
    }
}

fn apply_effect(next: &mut State, process: usize) {
    let worker = next.workers[process];
    next.keys[worker.key].effects[worker.content] += 1;
}

/// Returns the delivery to the queue, unless its channel has already closed.
fn requeue(next: &mut State, process: usize) {
    let worker = &mut next.workers[process];
    if worker.connected {
        worker.connected = false;
        next.queue[worker.key][worker.content] += 1;
    }
}
