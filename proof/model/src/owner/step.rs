//! The actions of the exclusive mode model and their state transitions. An impossible action returns `None`.

use super::{Attempt, Broken, COMPETING, Faults, Guard, Ownership, Relay, Stage, State, Status};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// A relay acquires the lease and becomes the leader.
    TakeOver { relay: usize },
    /// A new leader uses up its initial claims on other rows.
    TakeOthers { relay: usize },
    /// The leader reads the row without claiming it.
    Read { relay: usize },
    /// A relay marks the row SENDING.
    Claim { relay: usize },
    /// The broker accepts and confirms the message.
    Publish { relay: usize },
    /// The broker rejects the message permanently.
    Reject { relay: usize },
    /// The settle updates the row if its conditions match.
    Write { relay: usize },
    /// The settle checks that its relay is still the leader.
    CheckLeader { relay: usize },
    /// The settle commits, and the reply arrives.
    Commit { relay: usize },
    /// The COMMIT is applied, but the reply is lost.
    CommitUnanswered { relay: usize },
    /// The leader releases its lease.
    Leave { relay: usize },
    /// A relay crashes and loses its state.
    Crash { relay: usize },
    /// The leader's lease expires.
    Expire,
    /// A claim's lease expires, and the row is reset to NEW.
    Sweep,
    /// The application changes the row.
    Edit,
    /// An operator discards the event.
    Discard,
    /// An operator requeues or replays the event.
    Revive,
}

impl Action {
    pub(super) fn all() -> impl Iterator<Item = Self> {
        let of = |relay| {
            [
                Self::TakeOver { relay },
                Self::TakeOthers { relay },
                Self::Read { relay },
                Self::Claim { relay },
                Self::Publish { relay },
                Self::Reject { relay },
                Self::Write { relay },
                Self::CheckLeader { relay },
                Self::Commit { relay },
                Self::CommitUnanswered { relay },
                Self::Leave { relay },
                Self::Crash { relay },
            ]
        };
        (0..=COMPETING).flat_map(of).chain([
            Self::Expire,
            Self::Sweep,
            Self::Edit,
            Self::Discard,
            Self::Revive,
        ])
    }
}

fn when(condition: bool) -> Option<()> {
    condition.then_some(())
}

fn spend(left: &mut u8) -> Option<()> {
    *left = left.checked_sub(1)?;
    Some(())
}

impl Ownership {
    fn lacks(self, guard: Guard) -> bool {
        self.removed == Some(guard)
    }

    pub(super) fn act(self, state: &mut State, action: Action) -> Option<()> {
        match action {
            Action::TakeOver { relay } => self.take_over(state, relay),
            Action::TakeOthers { relay } => {
                state.unknown = true;
                when(std::mem::take(&mut state.relays[relay].inherits))
            }
            Action::Read { relay } => self.read(state, relay),
            Action::Claim { relay } => self.claim(state, relay),
            Action::Publish { relay } => self.publish(state, relay),
            Action::Reject { relay } => {
                let attempt =
                    state.relays[relay].attempt.as_mut().filter(|attempt| attempt.stage == Stage::Taken)?;
                attempt.stage = Stage::Judged(Status::Dead);
                Some(())
            }
            Action::Write { relay } => self.write(state, relay),
            Action::CheckLeader { relay } => self.check_leader(state, relay),
            Action::Commit { relay } => commit(state, relay, true),
            Action::CommitUnanswered { relay } => {
                spend(&mut state.left.unanswered)?;
                commit(state, relay, false)
            }
            Action::Leave { relay } => {
                let Relay { leader_token, inherits, attempt } = state.relays[relay];
                when(state.owns(leader_token) && (attempt.is_none() || self.lacks(Guard::LeavesIdle)))?;
                state.live = false;
                state.token = state.token.filter(|_| inherits);
                state.relays[relay] = Relay { attempt, ..Relay::default() };
                Some(())
            }
            Action::Crash { relay } => {
                when(std::mem::take(&mut state.relays[relay]) != Relay::default())?;
                spend(&mut state.left.crashes)
            }
            Action::Expire => {
                when(std::mem::take(&mut state.live))?;
                state
                    .relays
                    .iter_mut()
                    .for_each(|relay| *relay = Relay { attempt: relay.attempt, ..Relay::default() });
                spend(&mut state.left.expiries)
            }
            Action::Sweep => {
                when(matches!(state.status, Status::Sending(_)) && state.locker().is_none())?;
                state.status = Status::New;
                spend(&mut state.left.expiries)
            }
            Action::Edit => operate(state, &[Status::New], Status::New),
            Action::Discard => operate(state, &[Status::New, Status::Dead], Status::Discarded),
            Action::Revive => operate(state, &[Status::Sent, Status::Dead], Status::New),
        }
    }

    fn take_over(self, state: &mut State, relay: usize) -> Option<()> {
        when(relay != COMPETING && (!state.live || self.lacks(Guard::LeaseIsFree)))?;
        spend(&mut state.left.takeovers)?;
        let inherits = state.token.is_some() && !self.lacks(Guard::FirstClaims);
        state.token = Some(state.left.takeovers);
        state.live = true;
        state.relays[relay].leader_token = state.token;
        state.relays[relay].inherits = inherits;
        Some(())
    }

    fn read(self, state: &mut State, relay: usize) -> Option<()> {
        let Relay { leader_token, inherits, attempt } = state.relays[relay];
        when(state.status == Status::New && (state.locker().is_none() || self.lacks(Guard::SkipsLocked)))?;
        when(attempt.is_none() && !inherits)?;
        state.relays[relay].attempt = Some(Attempt {
            stage: Stage::Taken,
            read: Some(leader_token?),
            version: state.version,
            marked: state.tried,
        });
        Some(())
    }

    fn claim(self, state: &mut State, relay: usize) -> Option<()> {
        let Relay { leader_token, inherits, attempt } = state.relays[relay];
        when(state.status == Status::New && state.locker().is_none() && attempt.is_none())?;
        when(relay == COMPETING || leader_token.is_some())?;
        when(!state.live || state.owns(leader_token) || self.lacks(Guard::Admits))?;
        if state.reader().is_some() {
            state.broken = Some(Broken::TakenFromOwner);
        }
        state.unknown |= relay == COMPETING && state.token.is_some();
        let marked = inherits || state.tried;
        state.relays[relay].attempt =
            Some(Attempt { stage: Stage::Taken, read: None, version: state.version, marked });
        state.status = Status::Sending(relay);
        state.tried = true;
        state.relays[relay].inherits = false;
        Some(())
    }

    fn publish(self, state: &mut State, relay: usize) -> Option<()> {
        let attempt = state.relays[relay].attempt.as_mut().filter(|attempt| attempt.stage == Stage::Taken)?;
        attempt.stage = Stage::Judged(Status::Sent);
        if attempt.version != state.version {
            return Some(());
        }
        if state.copy && state.left == (Faults { takeovers: state.left.takeovers, ..self.faults }) {
            state.broken = Some(Broken::CopyWithoutFault);
        } else if !attempt.marked && state.unmarked && !state.unknown {
            state.broken = Some(Broken::UnmarkedRepeat);
        }
        state.copy = true;
        state.unmarked = state.unmarked || !attempt.marked;
        Some(())
    }

    fn write(self, state: &mut State, relay: usize) -> Option<()> {
        let attempt = state.relays[relay].attempt.filter(|_| state.locker().is_none())?;
        let asks_first = attempt.read.is_some() && self.lacks(Guard::FenceAfterLock);
        let stage = match attempt.stage {
            Stage::Judged(to) if attempt.read.is_none() => Stage::Passed(to),
            Stage::Judged(to) if !asks_first => Stage::Written(to),
            Stage::Early(to) => Stage::Passed(to),
            Stage::Taken | Stage::Judged(_) | Stage::Written(_) | Stage::Passed(_) => return None,
        };
        let matches = match attempt.read {
            None => state.status == Status::Sending(relay),
            Some(_) => {
                (state.status == Status::New || self.lacks(Guard::StillNew))
                    && (attempt.version == state.version || self.lacks(Guard::Checksum))
            }
        };
        state.relays[relay].attempt = matches.then_some(Attempt { stage, ..attempt });
        Some(())
    }

    fn check_leader(self, state: &mut State, relay: usize) -> Option<()> {
        let attempt = state.relays[relay].attempt.filter(|attempt| attempt.read.is_some())?;
        let stage = match attempt.stage {
            Stage::Written(to) => Stage::Passed(to),
            Stage::Judged(to) if self.lacks(Guard::FenceAfterLock) => Stage::Early(to),
            Stage::Taken | Stage::Judged(_) | Stage::Early(_) | Stage::Passed(_) => return None,
        };
        let passes = state.owns(attempt.read) || self.lacks(Guard::Fence);
        state.relays[relay].attempt = passes.then_some(Attempt { stage, ..attempt });
        Some(())
    }
}

fn commit(state: &mut State, relay: usize, answered: bool) -> Option<()> {
    let attempt = state.relays[relay].attempt.take()?;
    let Stage::Passed(to) = attempt.stage else { return None };
    if attempt.read.is_some() && state.status != Status::New {
        state.broken = Some(Broken::Overwritten);
    } else if attempt.read.is_some() && state.reader().is_some() {
        state.broken = Some(Broken::TakenFromOwner);
    }
    state.status = to;
    state.relays[relay].attempt = (!answered).then_some(Attempt { stage: Stage::Judged(to), ..attempt });
    Some(())
}

/// Applies a manual change once the row is unlocked. A row that becomes NEW must be published again.
fn operate(state: &mut State, from: &[Status], to: Status) -> Option<()> {
    when(from.contains(&state.status) && state.locker().is_none())?;
    spend(&mut state.left.operations)?;
    if to == Status::New {
        state.version += 1;
        state.copy = false;
        state.unmarked = false;
    }
    state.status = to;
    Some(())
}
