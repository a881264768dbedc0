//! The consumer side of the simulation. Each process runs the production worker and inbox against an
//! in-memory queue and database. Futures are polled one await at a time, so a fault can occur between any two
//! awaits.
//!
//! - Setup: [`options`], [`facts`] (message contents and the consumer), `feed` (other producers).
//! - Broker: [`deliveries`]. Database: [`store`], [`transaction`], [`tables`], [`locks`].
//! - Processes: `process`, `environment` (what a worker needs), [`shared`] (state and scheduler).
//! - Faults: `chaos`, [`purge`] (marker purges), [`rejections`] (errors that look like an outage).
//! - Checks: [`check`] (invariants), [`situations`] (rare situations to cover).

mod chaos;
pub mod check;
pub mod deliveries;
mod environment;
pub mod facts;
mod feed;
pub mod locks;
pub mod options;
mod process;
pub mod purge;
pub mod rejections;
pub mod shared;
pub mod situations;
pub mod store;
pub mod tables;
pub mod transaction;

use std::mem::swap;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use consign_core::declared::DeclaredConsumer;
use consign_core::time::Monotonic;

use crate::guard::StoreGuard;
use crate::log::RunLog;
use crate::options::{Cut, Faults, Injections};

use options::ConsumerOptions;
use process::{Done, Process, Task};
use shared::{Alarm, Shared, State, Wake};

/// All consumer processes of one seed, with their queue and database.
#[derive(Debug)]
pub struct Consumers {
    shared: Shared,
    options: ConsumerOptions,
    consumer: Arc<DeclaredConsumer>,
    processes: Vec<Process>,
    tasks: Vec<Option<Task>>,
}

struct Ended {
    process: usize,
    done: Done,
}

impl Consumers {
    /// Creates the consumers. The facts in `outbox` get the lowest numbers, so they match the row numbers.
    pub fn new(
        options: ConsumerOptions,
        faults: Faults,
        cut: &Cut,
        missing: Option<StoreGuard>,
        outbox: Vec<facts::Fact>,
        log: &mut RunLog,
    ) -> Self {
        let mut state = State::new(options.seed, faults, options.rule, options.processes);
        state.deliveries.prefetch = options.prefetch;
        state.deliveries.counts = options.counts;
        state.facts = outbox;
        state.missing = missing;
        state.cut = cut.clone();
        state.attempts_max = options.settings.attempts_max;

        let consumer = facts::consumer(options.rule, options.accounts, options.fingerprint);
        let settings = &options.settings;
        let bounds = consign_core::consumer::Bounds { rows: settings.batch, bytes: settings.batch_bytes };
        let process = |_| Process::new(settings.workers, bounds);
        let mut consumers = Self {
            shared: Shared::new(state),
            consumer: Arc::new(consumer),
            processes: (0..options.processes).map(process).collect(),
            tasks: Vec::new(),
            options,
        };

        consumers.with_log(log, Self::feed);
        consumers
    }

    /// Lends the run log to the shared state while `run` executes.
    fn with_log<T>(&mut self, log: &mut RunLog, run: impl FnOnce(&mut Self) -> T) -> T {
        swap(&mut self.shared.state().log, log);
        let result = run(self);
        swap(&mut self.shared.state().log, log);
        result
    }

    /// Recovers the run log if a panic left it in the shared state.
    pub fn recover_log(&mut self, log: &mut RunLog) {
        let mut state = self.shared.state();
        // Between steps the shared state holds an empty placeholder log whose time is zero.
        if state.log.now > log.now {
            swap(&mut state.log, log);
        }
    }

    /// Returns the time of the next scheduled step.
    pub fn next_at(&self) -> Option<Monotonic> {
        self.shared.state().alarms.next_at()
    }

    /// Runs the next scheduled step. The caller has already advanced the log's time to that step.
    pub fn step(&mut self, log: &mut RunLog) {
        let Some((_, alarm)) = self.shared.state().alarms.pop() else { return };
        self.with_log(log, |consumers| consumers.happen(alarm));
    }

    /// Adds a message that a relay published to the queue.
    pub fn publish(&mut self, log: &mut RunLog, fact: usize) {
        self.with_log(log, |consumers| consumers.shared.state().arrive(fact));
    }

    /// Returns true if no work is left in the queue or the database.
    pub fn drained(&self) -> bool {
        self.shared.state().drained()
    }

    /// Checks that every message has a committed result.
    pub fn check_at_the_end(&mut self, log: &mut RunLog) {
        self.with_log(log, |consumers| consumers.shared.state().check_at_the_end());
    }

    /// Reports that work is still left long after the faults stopped at `since`.
    pub fn check_liveness(&mut self, log: &mut RunLog, since: Monotonic) {
        self.with_log(log, |consumers| consumers.shared.state().check_liveness(since));
    }

    pub fn injections(&self) -> Injections {
        self.shared.state().injections
    }

    /// Returns the number of faults drawn so far, which [`Cut::consumer_injections`] indexes.
    pub fn injected(&self) -> u32 {
        self.shared.state().injected
    }

    fn happen(&mut self, alarm: Alarm) {
        match alarm {
            Alarm::Wake { task, ticket, wake } => self.wake(task, ticket, wake),
            Alarm::Turn(process) => {
                let mut state = self.shared.state();
                let now = state.log.now;
                let at = state.processes[process].turn_at;
                if !state.processes[process].alive || at.is_none_or(|at| at > now) {
                    return;
                }

                state.processes[process].turn_at = None;
                let stalled = state.processes[process].stalled_until;
                if stalled > now {
                    return state.turn_after(process, stalled.since(now));
                }
                drop(state);
                self.turn(process);
            }
            Alarm::Start(process) => self.start(process),
            Alarm::Arrive(fact) => {
                let mut state = self.shared.state();
                state.deliveries.to_come -= 1;
                state.arrive(fact);
            }
            Alarm::Return(copy) => self.shared.state().come_back(copy),
            Alarm::Notice { transaction, serial } => self.shared.state().notice(transaction, serial),
            Alarm::LateCommit { transaction, serial } => self.shared.state().commit_late(transaction, serial),
            Alarm::OpenAccount(user) => {
                self.shared.state().tables.accounts.entry(user).or_default();
            }
            Alarm::Chaos => self.chaos(),
            Alarm::Plain => self.send_plain(),
        }
    }

    fn wake(&mut self, task: usize, ticket: u64, wake: Wake) {
        let Some(process) = self.tasks.get(task).and_then(Option::as_ref).map(|task| task.process) else {
            return;
        };
        {
            let mut state = self.shared.state();
            if !state.at_await(task, ticket) {
                return;
            }
            let now = state.log.now;
            let stalled = state.processes[process].stalled_until;
            if stalled > now {
                return state.schedule(stalled.since(now), Alarm::Wake { task, ticket, wake });
            }
        }
        self.poll(task, Some((ticket, wake)));
    }

    /// Polls a task and, if it completes, handles its result.
    fn poll(&mut self, number: usize, woken: Option<(u64, Wake)>) {
        let Some(task) = &mut self.tasks[number] else { return };
        self.shared.state().wake(task.process, number, woken);
        let mut context = Context::from_waker(Waker::noop());
        let Poll::Ready(done) = task.future.as_mut().poll(&mut context) else { return };
        let process = task.process;
        self.tasks[number] = None;
        self.shared.state().cancel_task(number);
        self.ended(Ended { process, done });
    }
}
