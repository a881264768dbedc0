//! The actions of the chain model and their state transitions.

use super::state::{Answer, Broken, EVENTS, Flight, Held, Relay, Row, Settlement, State, Status, To};
use super::{Chain, Guard, OnDead};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// A claim selects this number of rows.
    Plan { relay: usize, rows: usize },
    /// The claim locks and marks the selected rows that are still available, and commits.
    Lock { relay: usize },
    /// Like `Lock`, but the reply is lost.
    LockUnanswered { relay: usize },
    /// A publish starts.
    Start { relay: usize, flight: usize },
    /// The relay releases the row without publishing it.
    Withdraw { relay: usize, flight: usize },
    /// The broker accepts and confirms the message.
    Confirm { relay: usize, flight: usize },
    /// The broker returns the message, which counts as a failed attempt.
    Return { relay: usize, flight: usize },
    /// The broker rejects the message permanently.
    Reject { relay: usize, flight: usize },
    /// The publish ends with an unknown outcome.
    UnknownOutcome { relay: usize, flight: usize },
    /// The first pending settlement commits, and the reply arrives.
    Settle { relay: usize },
    /// The settlement commits, but the reply is delayed.
    SettleSlowly { relay: usize },
    /// The delayed reply arrives.
    ReceiveReply { relay: usize },
    /// The settlement commits, but the reply is lost.
    SettleUnanswered { relay: usize },
    /// A relay crashes and loses all rows that it holds.
    Crash { relay: usize },
    /// The lease of this row's claim expires.
    Expire { event: usize },
    /// A sweep recovers the row after its lease has expired.
    Sweep { event: usize },
    /// The row's `available_at` passes.
    Due { event: usize },
    /// A message arrives after its relay has stopped waiting for it.
    Arrive { event: usize },
    /// An operator runs `consign dead requeue`.
    Requeue { event: usize },
    /// An operator runs `consign dead discard`.
    Discard { event: usize },
}

impl Chain {
    pub(super) fn offer(&self, state: &State, actions: &mut Vec<Action>) {
        if state.broken.is_some() {
            return;
        }
        for relay in 0..2 {
            self.offer_relay(state, relay, actions);
        }
        for event in 0..self.bounds.events {
            let row = &state.rows[event];
            let first = (0..event).all(|other| state.rows[other].claim != row.claim);
            if row.status == Status::Sending && row.live && first && state.left.expiries > 0 {
                actions.push(Action::Expire { event });
            }
            if row.status == Status::Sending && !row.live {
                actions.push(Action::Sweep { event });
            }
            if row.status == Status::New && !row.due {
                actions.push(Action::Due { event });
            }
            if row.late > 0 {
                actions.push(Action::Arrive { event });
            }
            if row.status == Status::Dead && state.left.operations > 0 {
                actions.push(Action::Requeue { event });
                actions.push(Action::Discard { event });
            }
        }
    }

    fn offer_relay(&self, state: &State, number: usize, actions: &mut Vec<Action>) {
        let relay = &state.relays[number];
        let settles = !relay.settlements.is_empty() || relay.answer.is_some();
        let busy = relay.chained || !relay.flights.is_empty() || settles;
        if state.left.crashes > 0 && (busy || !relay.plan.is_empty()) {
            actions.push(Action::Crash { relay: number });
        }
        if relay.plan.is_empty() {
            for rows in 1..=self.ready(state).len() {
                actions.push(Action::Plan { relay: number, rows });
            }
        } else {
            actions.push(Action::Lock { relay: number });
            if state.left.unanswered > 0 {
                actions.push(Action::LockUnanswered { relay: number });
            }
        }
        for (flight, Flight { held, started }) in relay.flights.iter().enumerate() {
            if *started {
                actions.push(Action::Confirm { relay: number, flight });
                actions.push(Action::Return { relay: number, flight });
                actions.push(Action::Reject { relay: number, flight });
                if state.left.unknown > 0 {
                    actions.push(Action::UnknownOutcome { relay: number, flight });
                }
                continue;
            }
            let checked = !self.lacks(Guard::LeaseCheck);
            if !(checked && held.over) {
                actions.push(Action::Start { relay: number, flight });
            }
            actions.push(Action::Withdraw { relay: number, flight });
        }
        // A relay has at most one settle pending.
        if relay.answer.is_some() {
            actions.push(Action::ReceiveReply { relay: number });
        } else if !relay.settlements.is_empty() {
            actions.push(Action::Settle { relay: number });
            if state.left.slow > 0 {
                actions.push(Action::SettleSlowly { relay: number });
            }
            if state.left.unanswered > 0 {
                actions.push(Action::SettleUnanswered { relay: number });
            }
        }
    }

    /// Returns the rows that a claim may select: the earliest NEW rows, up to the first that is not ready.
    fn ready(&self, state: &State) -> Vec<usize> {
        let rows = &state.rows[..self.bounds.events];
        if rows.iter().any(|row| row.status == Status::Sending) && !self.lacks(Guard::HeldAggregate) {
            return Vec::new();
        }
        let blocks = self.bounds.on_dead == OnDead::Block && !self.lacks(Guard::DeadBlocks);
        let waiting = (0..rows.len()).filter(|&event| rows[event].status == Status::New);
        let ready = |&event: &usize| {
            let dead = blocks && rows[..event].iter().any(|row| row.status == Status::Dead);
            rows[event].due && !dead
        };
        if self.lacks(Guard::HeadFirst) {
            return waiting.filter(ready).collect();
        }
        waiting.take_while(ready).collect()
    }

    pub(super) fn act(&self, state: &State, action: Action) -> State {
        let mut next = state.clone();
        match action {
            Action::Plan { relay, rows } => {
                let mut plan = self.ready(&next);
                plan.truncate(rows);
                next.relays[relay].plan = plan;
            }
            Action::Lock { relay } => {
                for held in self.lock(&mut next, relay) {
                    add_to_chain(&mut next, relay, held);
                }
            }
            Action::LockUnanswered { relay } => {
                next.left.unanswered -= 1;
                self.lock(&mut next, relay);
            }
            Action::Start { relay, flight } => self.start(&mut next, relay, flight),
            Action::Withdraw { relay, flight } => self.finish_publish(&mut next, relay, flight, To::Release),
            Action::Confirm { relay, flight } => {
                let held = next.relays[relay].flights[flight].held;
                accept_copy(&mut next, held.event);
                self.finish_publish(&mut next, relay, flight, To::Sent);
                if self.lacks(Guard::FollowAfterSettle) {
                    self.follow(&mut next, relay, held);
                }
            }
            Action::Return { relay, flight } => self.fail_attempt(&mut next, relay, flight),
            Action::Reject { relay, flight } => self.finish_publish(&mut next, relay, flight, To::Dead),
            Action::UnknownOutcome { relay, flight } => {
                next.left.unknown -= 1;
                let event = next.relays[relay].flights[flight].held.event;
                next.rows[event].late += 1;
                self.fail_attempt(&mut next, relay, flight);
            }
            Action::Settle { relay } => {
                let answer = self.settle(&mut next, relay);
                self.handle_reply(&mut next, relay, answer);
            }
            Action::SettleSlowly { relay } => {
                next.left.slow -= 1;
                next.relays[relay].answer = Some(self.settle(&mut next, relay));
            }
            Action::ReceiveReply { relay } => {
                if let Some(answer) = next.relays[relay].answer.take() {
                    self.handle_reply(&mut next, relay, answer);
                }
            }
            Action::SettleUnanswered { relay } => {
                next.left.unanswered -= 1;
                let settlement = next.relays[relay].settlements[0];
                self.change(&mut next, settlement);
                next.relays[relay].settlements[0].repeat = true;
            }
            Action::Crash { relay } => {
                next.left.crashes -= 1;
                let dead = std::mem::take(&mut next.relays[relay]);
                for flight in dead.flights.iter().filter(|flight| flight.started) {
                    next.rows[flight.held.event].late += 1;
                }
            }
            Action::Expire { event } => expire(&mut next, event),
            Action::Sweep { event } => {
                let exhausted = next.rows[event].attempts >= self.bounds.attempts_max;
                end_lease(&mut next.rows[event], if exhausted { Status::Dead } else { Status::New });
                // In ordered mode, a swept row is due immediately.
                next.rows[event].due = true;
            }
            Action::Due { event } => next.rows[event].due = true,
            Action::Arrive { event } => {
                next.rows[event].late -= 1;
                accept_copy(&mut next, event);
            }
            Action::Requeue { event } => {
                next.left.operations -= 1;
                end_lease(&mut next.rows[event], Status::New);
                next.rows[event].attempts = 0;
                next.rows[event].due = true;
            }
            Action::Discard { event } => {
                next.left.operations -= 1;
                end_lease(&mut next.rows[event], Status::Discarded);
            }
        }
        next.rename();
        if self.bounds.symmetry && self.removed.is_none() { next.representative() } else { next }
    }

    /// Locks and marks the selected rows, and returns those that were claimed.
    fn lock(&self, next: &mut State, relay: usize) -> Vec<Held> {
        let plan = std::mem::take(&mut next.relays[relay].plan);
        let claim = 1 + next.rows.iter().map(|row| row.claim).max().unwrap_or(0);
        // Choose a token above all tokens in use.
        let claim = claim.max(1 + u8::try_from(EVENTS).expect("EVENTS fits into a u8"));
        let mut had = Vec::new();
        for event in plan {
            let row = &mut next.rows[event];
            let is_new = row.status == Status::New;
            if !is_new && !self.lacks(Guard::LockedRowsAreNew) {
                if self.lacks(Guard::UnbrokenChain) {
                    continue;
                }
                break;
            }
            if !is_new {
                next.broken = Some(Broken::IllegalTransition);
            }
            row.status = Status::Sending;
            row.live = true;
            row.claim = claim;
            row.attempts += 1;
            had.push(Held { event, claim, over: false });
        }
        had
    }

    fn start(&self, next: &mut State, relay: usize, flight: usize) {
        let flight = &mut next.relays[relay].flights[flight];
        flight.started = true;
        let Held { event, claim, .. } = flight.held;
        let row = &next.rows[event];
        if claim == 0 || row.claim != claim || !row.live {
            next.broken = Some(Broken::OutsideLease);
        }
        let skips = self.bounds.on_dead == OnDead::Skip;
        let finished = |row: &Row| match row.status {
            Status::Sent | Status::Discarded => true,
            // The skip policy allows an event that was skipped to be requeued later.
            Status::Dead | Status::New | Status::Sending => skips && row.was_dead,
        };
        if !next.rows[..event].iter().all(finished) {
            next.broken = Some(Broken::Overtaken);
        }
    }

    /// Ends a publish as a failed attempt: retries the event, or marks it DEAD at the limit.
    fn fail_attempt(&self, next: &mut State, relay: usize, flight: usize) {
        let event = next.relays[relay].flights[flight].held.event;
        let exhausted = next.rows[event].attempts >= self.bounds.attempts_max;
        self.finish_publish(next, relay, flight, if exhausted { To::Dead } else { To::Retry });
    }

    /// Ends a publish and queues its settlement. After a failure, also releases the rest of the chain.
    fn finish_publish(&self, next: &mut State, relay: usize, flight: usize, to: To) {
        let Flight { held, .. } = next.relays[relay].flights.remove(flight);
        next.relays[relay].settlements.push(Settlement { held, to, repeat: false });
        let cuts = match to {
            To::Sent => false,
            To::Dead => self.bounds.on_dead == OnDead::Block && !self.lacks(Guard::DeathCuts),
            To::Retry | To::Release => !self.lacks(Guard::FailureCuts),
        };
        if cuts {
            self.cut(next, relay, held);
        }
    }

    fn settle(&self, next: &mut State, relay: usize) -> Answer {
        let settlement = next.relays[relay].settlements.remove(0);
        let before = next.rows[settlement.held.event].status;
        let applied =
            self.change(next, settlement) || settlement.repeat && before == target_status(settlement.to);
        Answer { settlement, applied }
    }

    /// Handles the reply to a settle, like `Relay::settled`.
    fn handle_reply(&self, next: &mut State, relay: usize, Answer { settlement, applied }: Answer) {
        if !applied {
            self.cut(next, relay, settlement.held);
            return;
        }
        let follows = match settlement.to {
            To::Sent | To::Dead => true,
            To::Retry | To::Release => self.lacks(Guard::FailureCuts),
        };
        if follows && !self.lacks(Guard::FollowAfterSettle) {
            self.follow(next, relay, settlement.held);
        }
    }

    /// Clears the head of the chain if this claim is the head, and returns whether it was (`Chains::end_lease`).
    fn leave_chain(&self, relay: &mut Relay, held: Held) -> bool {
        let head = &mut relay.heads[held.event];
        let own = *head == Some(held.claim) || head.is_some() && self.lacks(Guard::HeadOfThisClaim);
        if own {
            *head = None;
        }
        own
    }

    /// Makes the next event of the chain ready to publish, like `Chains::next`.
    fn follow(&self, next: &mut State, relay: usize, finished: Held) {
        let relay = &mut next.relays[relay];
        if !self.leave_chain(relay, finished) {
            return;
        }
        if relay.followers.is_empty() {
            relay.chained = false;
            return;
        }
        let held = relay.followers.remove(0);
        relay.heads[held.event] = Some(held.claim);
        relay.flights.push(Flight { held, started: false });
    }

    /// Releases the rest of the chain, like `Chains::cut`.
    fn cut(&self, next: &mut State, relay: usize, lost: Held) {
        let relay = &mut next.relays[relay];
        if !self.leave_chain(relay, lost) {
            return;
        }
        relay.chained = false;
        for held in relay.followers.drain(..) {
            relay.settlements.push(Settlement { held, to: To::Release, repeat: false });
        }
    }

    /// Applies a settlement like `settle_*.sql`, and returns whether the row changed.
    fn change(&self, next: &mut State, settlement: Settlement) -> bool {
        let Settlement { held, to, .. } = settlement;
        let row = &mut next.rows[held.event];
        let sending = row.status == Status::Sending;
        let own = sending && held.claim != 0 && row.claim == held.claim;
        if !(own || sending && self.lacks(Guard::SettleToken)) {
            return false;
        }
        if !own {
            next.broken = Some(Broken::ForeignSettle);
        }
        if to == To::Release {
            row.attempts = row.attempts.saturating_sub(1);
        }
        row.due = !matches!(to, To::Retry | To::Release);
        end_lease(row, target_status(to));
        true
    }
}

fn target_status(to: To) -> Status {
    match to {
        To::Sent => Status::Sent,
        To::Retry | To::Release => Status::New,
        To::Dead => Status::Dead,
    }
}

fn expire(next: &mut State, event: usize) {
    next.left.expiries -= 1;
    let claim = next.rows[event].claim;
    for row in next.rows.iter_mut().filter(|row| row.claim == claim) {
        row.live = false;
    }
    for held in next.holds().filter(|held| held.claim == claim) {
        held.over = true;
    }
}

/// Sets the row's status and clears its lease.
fn end_lease(row: &mut Row, status: Status) {
    row.status = status;
    row.live = false;
    row.claim = 0;
    row.was_dead |= matches!(status, Status::Dead | Status::Discarded);
    if status != Status::New {
        row.attempts = 0;
        row.due = true;
    }
}

fn accept_copy(next: &mut State, event: usize) {
    let row = &next.rows[event];
    let overtaken = next.rows[event + 1..].iter().any(|later| later.copied);
    if !row.copied && overtaken && !row.was_dead {
        next.broken = Some(Broken::Disorder);
    }
    next.rows[event].copied = true;
}

/// Adds a claimed row to the relay's chain.
fn add_to_chain(next: &mut State, relay: usize, held: Held) {
    let relay = &mut next.relays[relay];
    if relay.chained {
        relay.followers.push(held);
        return;
    }
    relay.chained = true;
    relay.heads[held.event] = Some(held.claim);
    relay.flights.push(Flight { held, started: false });
}
