//! What can happen, and what it does. A step that is not possible gives `None`.

use super::{Broken, COMPETING, Faults, Guard, Hand, Ownership, Relay, Stage, State, Status};

/// One step of somebody.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    TakeOver {
        relay: usize,
    },
    /// An heir has taken as many other rows as it inherited.
    TakeOthers {
        relay: usize,
    },
    Read {
        relay: usize,
    },
    Claim {
        relay: usize,
    },
    Publish {
        relay: usize,
    },
    /// The broker will never take it.
    Reject {
        relay: usize,
    },
    /// The settle changes the row, if that is as it should be.
    Write {
        relay: usize,
    },
    /// The settle asks whose the outbox is.
    Ask {
        relay: usize,
    },
    Commit {
        relay: usize,
    },
    /// COMMIT is applied, and has no answer.
    CommitUnanswered {
        relay: usize,
    },
    Leave {
        relay: usize,
    },
    Crash {
        relay: usize,
    },
    /// The lease on the outbox ends.
    Expire,
    /// The lease of a claim ends, and the row goes back.
    Sweep,
    Edit,
    Discard,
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
                Self::Ask { relay },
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
                let hand = state.relays[relay].hand.as_mut().filter(|hand| hand.stage == Stage::Taken)?;
                hand.stage = Stage::Judged(Status::Dead);
                Some(())
            }
            Action::Write { relay } => self.write(state, relay),
            Action::Ask { relay } => self.ask(state, relay),
            Action::Commit { relay } => commit(state, relay, true),
            Action::CommitUnanswered { relay } => {
                spend(&mut state.left.unanswered)?;
                commit(state, relay, false)
            }
            Action::Leave { relay } => {
                let Relay { tenure, inherits, hand } = state.relays[relay];
                when(state.owns(tenure) && (hand.is_none() || self.lacks(Guard::LeavesIdle)))?;
                (state.live, state.token) = (false, state.token.filter(|_| inherits));
                state.relays[relay] = Relay { hand, ..Relay::default() };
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
                    .for_each(|relay| *relay = Relay { hand: relay.hand, ..Relay::default() });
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
        (state.token, state.live) = (Some(state.left.takeovers), true);
        (state.relays[relay].tenure, state.relays[relay].inherits) = (state.token, inherits);
        Some(())
    }

    fn read(self, state: &mut State, relay: usize) -> Option<()> {
        let Relay { tenure, inherits, hand } = state.relays[relay];
        when(state.status == Status::New && (state.locker().is_none() || self.lacks(Guard::SkipsLocked)))?;
        when(hand.is_none() && !inherits)?;
        state.relays[relay].hand = Some(Hand {
            stage: Stage::Taken,
            read: Some(tenure?),
            version: state.version,
            marked: state.tried,
        });
        Some(())
    }

    fn claim(self, state: &mut State, relay: usize) -> Option<()> {
        let Relay { tenure, inherits, hand } = state.relays[relay];
        when(state.status == Status::New && state.locker().is_none() && hand.is_none())?;
        when(relay == COMPETING || tenure.is_some())?;
        when(!state.live || state.owns(tenure) || self.lacks(Guard::Admits))?;
        if state.reader().is_some() {
            state.broken = Some(Broken::TakenFromOwner);
        }
        state.unknown |= relay == COMPETING && state.token.is_some();
        let marked = inherits || state.tried;
        state.relays[relay].hand =
            Some(Hand { stage: Stage::Taken, read: None, version: state.version, marked });
        (state.status, state.tried, state.relays[relay].inherits) = (Status::Sending(relay), true, false);
        Some(())
    }

    fn publish(self, state: &mut State, relay: usize) -> Option<()> {
        let hand = state.relays[relay].hand.as_mut().filter(|hand| hand.stage == Stage::Taken)?;
        hand.stage = Stage::Judged(Status::Sent);
        if hand.version != state.version {
            return Some(());
        }
        if state.copy && state.left == (Faults { takeovers: state.left.takeovers, ..self.faults }) {
            state.broken = Some(Broken::CopyWithoutFault);
        } else if !hand.marked && state.unmarked && !state.unknown {
            state.broken = Some(Broken::UnmarkedRepeat);
        }
        (state.copy, state.unmarked) = (true, state.unmarked || !hand.marked);
        Some(())
    }

    fn write(self, state: &mut State, relay: usize) -> Option<()> {
        let hand = state.relays[relay].hand.filter(|_| state.locker().is_none())?;
        let asks_first = hand.read.is_some() && self.lacks(Guard::FenceAfterLock);
        let stage = match hand.stage {
            Stage::Judged(to) if hand.read.is_none() => Stage::Passed(to),
            Stage::Judged(to) if !asks_first => Stage::Written(to),
            Stage::Early(to) => Stage::Passed(to),
            Stage::Taken | Stage::Judged(_) | Stage::Written(_) | Stage::Passed(_) => return None,
        };
        let matches = match hand.read {
            None => state.status == Status::Sending(relay),
            Some(_) => {
                (state.status == Status::New || self.lacks(Guard::StillNew))
                    && (hand.version == state.version || self.lacks(Guard::Checksum))
            }
        };
        state.relays[relay].hand = matches.then_some(Hand { stage, ..hand });
        Some(())
    }

    fn ask(self, state: &mut State, relay: usize) -> Option<()> {
        let hand = state.relays[relay].hand.filter(|hand| hand.read.is_some())?;
        let stage = match hand.stage {
            Stage::Written(to) => Stage::Passed(to),
            Stage::Judged(to) if self.lacks(Guard::FenceAfterLock) => Stage::Early(to),
            Stage::Taken | Stage::Judged(_) | Stage::Early(_) | Stage::Passed(_) => return None,
        };
        let passes = state.owns(hand.read) || self.lacks(Guard::Fence);
        state.relays[relay].hand = passes.then_some(Hand { stage, ..hand });
        Some(())
    }
}

fn commit(state: &mut State, relay: usize, answered: bool) -> Option<()> {
    let hand = state.relays[relay].hand.take()?;
    let Stage::Passed(to) = hand.stage else { return None };
    if hand.read.is_some() && state.status != Status::New {
        state.broken = Some(Broken::Overwritten);
    } else if hand.read.is_some() && state.reader().is_some() {
        state.broken = Some(Broken::TakenFromOwner);
    }
    state.status = to;
    state.relays[relay].hand = (!answered).then_some(Hand { stage: Stage::Judged(to), ..hand });
    Some(())
}

/// People wait for a lock, like everybody. What becomes NEW by their hand is to be published anew.
fn operate(state: &mut State, from: &[Status], to: Status) -> Option<()> {
    when(from.contains(&state.status) && state.locker().is_none())?;
    spend(&mut state.left.operations)?;
    if to == Status::New {
        (state.version, state.copy, state.unmarked) = (state.version + 1, false, false);
    }
    state.status = to;
    Some(())
}
