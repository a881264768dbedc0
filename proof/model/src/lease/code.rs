//! Encodes a state of the merged model in 64 bits, without collisions.
//!
//! The code is a mixed-radix number: each event's row and attempts, then the fault budget and the duplicate
//! count.

use crate::search::Compact;

use super::state::{Attempt, EVENTS_MAX, Event, Faults, Phase, State, Status};
use super::{Lease, Steps};

/// NEW, SENDING, SENDING with an expired lease, SENT, DEAD, DISCARDED.
const ROW_STATES: u64 = 6;
/// 0 to 3 attempts.
const ATTEMPTS: u64 = 4;
/// No attempt, or a held or written attempt whose lease is valid, expired or lost to another claim.
const ATTEMPT_STATES: u64 = 7;
/// 0 to 7 messages in transit that no relay waits for.
const LATE: u64 = 8;
/// 0 to 3 faults of each kind.
const FAULTS: u64 = 4;
/// 0 to 31 duplicate copies.
const EXCESS: u64 = 32;

impl Compact for Lease {
    fn code(&self, state: &State) -> u64 {
        assert!(self.bounds.steps == Steps::Merged && self.bounds.concurrent == 1 && !self.bounds.counts);
        let mut code = Code(0);
        for row in &state.events {
            let standing = match (row.status, row.live) {
                (Status::New, _) => 0,
                (Status::Sending, true) => 1,
                (Status::Sending, false) => 2,
                (Status::Sent, _) => 3,
                (Status::Dead, _) => 4,
                (Status::Discarded, _) => 5,
            };
            code.push(standing, ROW_STATES);
            code.push(row.attempts.into(), ATTEMPTS);
            code.push(row.copies.into(), 2);
            code.push(row.late.into(), LATE);
            for attempt in &row.places[..2] {
                code.push(work(*attempt), ATTEMPT_STATES);
            }
        }
        let left = state.left;
        for faults in [left.crashes, left.expiries, left.unknown, left.unanswered, left.operations] {
            code.push(faults.into(), FAULTS);
        }
        code.push(state.excess.into(), EXCESS);
        code.0
    }

    fn state(&self, code: u64) -> State {
        let mut code = Code(code);
        let excess = code.pop(EXCESS);
        let [operations, unanswered, unknown, expiries, crashes] = std::array::from_fn(|_| code.pop(FAULTS));
        let mut events = [Event::default(); EVENTS_MAX];
        for row in events.iter_mut().rev() {
            row.places[1] = attempt(code.pop(ATTEMPT_STATES));
            row.places[0] = attempt(code.pop(ATTEMPT_STATES));
            row.late = code.pop(LATE);
            row.copies = code.pop(2);
            row.attempts = code.pop(ATTEMPTS);
            row.charged = row.attempts;
            (row.status, row.live) = match code.pop(ROW_STATES) {
                0 => (Status::New, false),
                1 => (Status::Sending, true),
                2 => (Status::Sending, false),
                3 => (Status::Sent, false),
                4 => (Status::Dead, false),
                _ => (Status::Discarded, false),
            };
            row.claim = u8::from(row.status == Status::Sending);
        }
        State {
            events,
            left: Faults { crashes, expiries, unknown, unanswered, operations },
            excess,
            broken: None,
        }
    }
}

fn work(attempt: Option<Attempt>) -> u64 {
    let Some(Attempt { phase, claim, over }) = attempt else { return 0 };
    let standing = match (claim, over) {
        (1, false) => 0,
        (1, true) => 1,
        _ => 2,
    };
    1 + standing + if phase == Phase::Written { 3 } else { 0 }
}

fn attempt(work: u8) -> Option<Attempt> {
    let index = work.checked_sub(1)?;
    let phase = if index >= 3 { Phase::Written } else { Phase::Held };
    let (claim, over) = match index % 3 {
        0 => (1, false),
        1 => (1, true),
        _ => (2, true),
    };
    Some(Attempt { phase, claim, over })
}

struct Code(u64);

impl Code {
    fn push(&mut self, digit: u64, base: u64) {
        assert!(digit < base, "the state does not fit into its 64-bit code");
        self.0 = self.0 * base + digit;
    }

    fn pop(&mut self, base: u64) -> u8 {
        let digit = self.0 % base;
        self.0 /= base;
        u8::try_from(digit).expect("every radix fits into a u8")
    }
}
