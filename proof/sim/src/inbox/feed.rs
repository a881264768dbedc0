//! Messages from producers other than the outbox, including duplicates, conflicts and poison messages.

use std::time::Duration;

use bytes::Bytes;

use crate::options::{Fault, millis};

use super::Consumers;
use super::facts::{AMOUNT_MAX, Fact};
use super::shared::{Alarm, State};

/// The time by which all messages have arrived, unless traffic is slow, and all late accounts are open.
const LATEST_MILLIS: u64 = 4_000;
/// The first order and stream number for other producers. The outbox uses lower numbers.
const FIRST: i64 = 10_000;
/// The first order and stream number for messages sent after the faults stop.
const PLAIN_FIRST: i64 = 1_000_000;
/// An account that is never opened.
const MISSING_USER: i64 = 404;

impl Consumers {
    /// Schedules all messages and the start of each process.
    pub(super) fn feed(&mut self) {
        let mut state = self.shared.state();
        state.purges.dated = state.faults.may(Fault::MarkerPurges);
        for user in 1..=self.options.users {
            if state.faults.may(Fault::LateAccounts) && state.inject(Fault::LateAccounts, 50) {
                let delay = state.span(LATEST_MILLIS);
                state.schedule(delay, Alarm::OpenAccount(user));
            } else {
                state.tables.accounts.insert(user, 0);
            }
        }

        state.deliveries.has_groups = state.inject(Fault::FifoGroups, 100);
        let is_slow = state.inject(Fault::SlowTraffic, 100);
        if is_slow && state.draw.chance(50) {
            // Healing ends the outage.
            state.broken_until = state.log.now.plus(Duration::from_hours(1));
            state.broken_how = state.draw.below(3);
        }

        let (interval_max, latest) = if is_slow { (3_000, 10 * LATEST_MILLIS) } else { (250, LATEST_MILLIS) };
        let users = self.options.users;
        let mut versions = vec![0; usize::try_from(self.options.streams).unwrap_or(1)];
        let mut moment = 0;
        for number in 0..self.options.facts {
            let stream = state.draw.index(versions.len());
            versions[stream] += 1;
            let fact = Fact {
                order: FIRST + i64::try_from(number).unwrap_or(i64::MAX),
                user: 1 + i64::try_from(state.draw.below(users.unsigned_abs())).unwrap_or(0),
                amount: 1 + i64::from(state.draw.below_u32(500)),
                stream: FIRST + i64::try_from(stream).unwrap_or(0),
                version: versions[stream],
                undecodable: false,
                body: Bytes::new(),
            };

            moment += state.draw.below(interval_max);
            let fact = maybe_make_invalid(&mut state, fact);
            if state.cut.messages.contains(&number) {
                // Keep the fact without sending it, so that later facts keep their numbers.
                state.facts.push(fact.with_body(0));
            } else {
                send(&mut state, fact, millis(moment.min(latest)));
            }
        }

        // Other producers may also send duplicates of outbox facts, or conflicting versions of them.
        for number in 0..state.facts.len() {
            vary(&mut state, number);
        }

        for process in 0..self.options.processes {
            let delay = state.span(50);
            if !state.cut.consumers.contains(&process) {
                state.schedule(delay, Alarm::Start(process));
            }
        }
        state.schedule(millis(100), Alarm::Chaos);
    }
}

impl Consumers {
    /// Sends a valid message every 2 s, because poison messages are dead-lettered only while others succeed. An operator
    /// also ends the waits behind dead letters.
    pub(super) fn send_plain(&mut self) {
        let mut state = self.shared.state();
        state.tables.discard_blockers();
        let number = PLAIN_FIRST + i64::try_from(state.facts.len()).unwrap_or(0);
        let fact = Fact {
            order: number,
            user: 1,
            amount: 1,
            stream: number,
            version: 1,
            undecodable: false,
            body: Bytes::new(),
        };
        send(&mut state, fact, Duration::ZERO);
        state.schedule(Duration::from_secs(2), Alarm::Plain);
    }
}

fn maybe_make_invalid(state: &mut State, mut fact: Fact) -> Fact {
    if state.inject(Fault::OddMessages, 25) {
        match state.draw.below(3) {
            0 => fact.undecodable = true,
            1 => fact.amount = AMOUNT_MAX + 1,
            _ => fact.user = MISSING_USER,
        }
    }
    if state.inject(Fault::MisleadingErrors, 25) {
        state.rejections.poisoned.insert(fact.order);
    }
    fact
}

fn send(state: &mut State, fact: Fact, at: Duration) {
    state.facts.push(fact.with_body(0));
    arrive(state, state.facts.len() - 1, at);
}

fn arrive(state: &mut State, number: usize, at: Duration) {
    let at = if state.inject(Fault::Reordering, 50) { state.span(LATEST_MILLIS) } else { at };
    state.deliveries.to_come += 1;
    state.schedule(at, Alarm::Arrive(number));
    while state.inject(Fault::Duplicates, 35) {
        let again = if state.draw.chance(50) { at } else { state.span(LATEST_MILLIS) };
        state.deliveries.to_come += 1;
        state.schedule(again, Alarm::Arrive(number));
    }
}

/// May send the operation again under another event id, or with different content.
fn vary(state: &mut State, number: usize) {
    if state.inject(Fault::Rewraps, 30) {
        let fact = state.facts[number].clone();
        let at = state.span(LATEST_MILLIS);
        send(state, fact, at);
    }
    if state.inject(Fault::Conflicts, 30) {
        let mut fact = state.facts[number].clone();
        let at = state.span(LATEST_MILLIS);
        fact.amount += 1;
        send(state, fact, at);
    }
}
