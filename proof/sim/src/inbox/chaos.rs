//! Injects faults into consumer processes, their channels and their database.

use std::time::Duration;

use consign_core::time::Monotonic;

use crate::options::{Fault, Faults};
use crate::trace::Actor;

use super::Consumers;
use super::locks::{LockKey, LockResult};
use super::shared::Alarm;
use super::situations::Met;
use super::tables::Broken;

impl Consumers {
    /// Injects one random fault, if this seed enables it, and schedules the next injection.
    pub(super) fn chaos(&mut self) {
        let process = {
            let mut state = self.shared.state();
            if state.faults == Faults::NONE {
                return;
            }
            let delay = state.span(400);
            state.schedule(delay, Alarm::Chaos);
            let processes = state.processes.len();
            state.draw.index(processes)
        };

        let (kind, alive) = {
            let mut state = self.shared.state();
            (state.draw.below(8), state.processes[process].alive)
        };

        let mut state = self.shared.state();
        if state.faults.may(Fault::BrokenHandlers) && state.inject(Fault::BrokenHandlers, 10) {
            let span = state.span(8_000);
            state.log.note(Actor::Operator, "drops a column", None, span.as_secs());
            state.broken_until = state.log.now.plus(span);
            state.broken_how = state.draw.below(3);
        }
        state.fill_table();
        state.purge_markers();

        match kind {
            0 | 1 if alive && state.inject(Fault::ConsumerCrashes, 100) => {
                drop(state);
                self.crash(process);
            }
            2 if alive && state.inject(Fault::ConsumerDrains, 100) => {
                state.running = (process, 0);
                state.note("is asked to stop", None, 0);
                state.stop(process);
            }
            3 if alive && state.inject(Fault::ConsumerStalls, 100) => {
                let span = state.span(6_000);
                state.running = (process, 0);
                state.note("is suspended", None, span.as_secs());
                state.log.met.meet_if(span > self.options.lease, Met::StalledBeyondLease);
                let until = state.log.now.plus(span);
                state.processes[process].stalled_until = until;
            }
            4 if alive && state.inject(Fault::LostChannels, 100) => {
                state.running = (process, 0);
                state.note("loses its channel", None, 0);
                state.replace_channel(process);
            }
            5 if state.inject(Fault::ReadOnlyInbox, 100) => {
                let span = state.span(2_000);
                state.log.note(Actor::Store, "is read-only", None, span.as_secs());
                state.read_only_until = state.log.now.plus(span);
            }
            6 if state.inject(Fault::LostSessions, 100) => {
                let owner = (process, state.processes[process].incarnation);
                state.log.note(Actor::Store, "drops a consumer's connections", None, process as u64);
                for number in 0..state.tables.open.len() {
                    if state.tables.open[number].as_ref().is_some_and(|open| open.owner == owner) {
                        state.break_transaction(number, Broken::Connection);
                    }
                }
            }
            7 if state.inject(Fault::ForeignLocks, 100) => {
                drop(state);
                self.lock_an_account();
            }
            _ => {}
        }
    }

    /// Locks an account from another session and schedules the release of the lock.
    fn lock_an_account(&mut self) {
        let mut state = self.shared.state();
        let other_session = (usize::MAX, 0);
        let number = state.tables.begin(other_session);
        if number >= state.serials.len() {
            state.serials.resize(number + 1, 0);
        }
        let user = 1 + i64::try_from(state.draw.below(3)).unwrap_or(0);
        let delay = state.span(4_000);
        if state.tables.locks.request(number, &LockKey::Account(user)) == LockResult::Granted {
            state.log.note(Actor::Operator, "locks an account", None, delay.as_secs());
        }
        let serial = state.serials[number];
        state.schedule(delay, Alarm::Notice { transaction: number, serial });
    }

    /// Stops all faults. Also changes the conflict policy `Stop`, which would block the consumer forever.
    pub fn heal(&mut self) {
        let mut state = self.shared.state();
        state.faults = Faults::NONE;
        state.read_only_until = Monotonic::default();
        state.broken_until = Monotonic::default();
        state.rejections.full_until = Monotonic::default();
        let now = state.log.now;
        for process in &mut state.processes {
            process.stalled_until = process.stalled_until.min(now);
        }
        state.schedule(Duration::ZERO, Alarm::Plain);
        drop(state);
        if self.options.settings.on_conflict == consign_core::consumer::ConflictPolicy::Stop {
            self.options.settings.on_conflict = consign_core::consumer::ConflictPolicy::RecordAndAck;
            for process in 0..self.processes.len() {
                let mut state = self.shared.state();
                if state.processes[process].alive {
                    state.stop(process);
                }
            }
        }
    }
}
