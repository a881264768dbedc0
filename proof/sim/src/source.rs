//! Simulates relays that publish a *source table*, an application's own outbox table. It runs the production `Relay`
//! and `SourceLeader`. Each of their steps is a statement of its own, which can be slow, fail or lose its reply.
//!
//! - Setup: `setup` draws the configuration, `environment` has the shared state, and `situations` the coverage.
//! - The database: `table` is the source table, `retries` the retry table, and `copies` connects the two.
//! - A relay: `process` runs the engine, `driver` mirrors `store/src/outbox/source`, and `tasks` schedules its futures.
//! - Their surroundings: `application` (also the operators), `broker` and `chaos`.
//! - The checks: `history` has the safety invariants, `progress` those that hold while a fault lasts, and `ending`
//!   those that hold after the faults stop.

mod application;
mod broker;
mod chaos;
mod copies;
mod driver;
mod ending;
mod environment;
mod history;
mod process;
mod progress;
mod retries;
mod setup;
pub(crate) mod situations;
mod table;
mod tasks;

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use consign_core::relay::Input;
use consign_core::time::Monotonic;

use crate::log::RunLog;
use crate::options::{Cut, Injections, Options, millis};
use crate::progress::FailingRoute;
use crate::queue::Queue;

use broker::{Destination, Message};
use environment::{Environment, Shared};
use process::Process;
pub(crate) use setup::Setup;
use tasks::Task;

#[derive(Debug)]
enum Action {
    /// The application begins a transaction that inserts this many events.
    Begin(usize),
    /// The transaction with these events ends.
    Commit(Range<usize>),
    /// A message reaches the broker.
    Arrive(Message),
    /// An input reaches the process with this number.
    Deliver(u64, Input),
    Start(usize),
    /// The relays learn whether this destination is available.
    Announce(usize),
    ResumeDestinations,
    Chaos,
}

/// The results that the caller keeps, even after a panic.
pub(crate) struct Output<'a> {
    pub log: &'a mut RunLog,
    pub injections: &'a mut Injections,
    /// The number of faults that were drawn, which [`Cut::injections`] indexes.
    pub injected: &'a mut u32,
}

struct Scenario<'a> {
    output: Output<'a>,
    setup: Rc<Setup>,
    environment: Shared,
    queue: Queue<Action>,
    /// The number of actions so far, which keeps simultaneous ones in their order.
    scheduled: u64,
    processes: Vec<Option<Process>>,
    started: u64,
    /// The statements that crashed processes have sent, and that the database has yet to run.
    orphans: Vec<Task>,
    destinations: [Destination; 2],
    failing_route: Option<FailingRoute>,
    /// The number of transactions that have yet to begin or to end.
    transactions: usize,
    /// Whether stopped relays stay down.
    is_ending: bool,
}

/// Runs the scenario of the options' seed.
pub(crate) fn run(options: &Options, cut: &Cut, output: Output<'_>) {
    let setup = Rc::new(Setup::draw(options.seed));
    let log = std::mem::replace(output.log, RunLog::new(Monotonic::default(), false));
    let environment = Environment::new(Rc::clone(&setup), options, cut, log);
    let mut scenario = Scenario {
        output,
        environment: Rc::new(RefCell::new(environment)),
        queue: Queue::new(),
        scheduled: 0,
        processes: (0..setup.relays).map(|_| None).collect(),
        started: 0,
        orphans: Vec::new(),
        destinations: Default::default(),
        failing_route: None,
        transactions: 0,
        is_ending: false,
        setup,
    };
    scenario.plan_transactions();
    for relay in 0..scenario.setup.relays {
        let delay = scenario.environment.borrow_mut().span(200);
        scenario.schedule(delay, Action::Start(relay));
    }
    scenario.schedule(millis(100), Action::Chaos);
    scenario.run_for(scenario.setup.faults_end);
    scenario.finish();
}

impl Drop for Scenario<'_> {
    fn drop(&mut self) {
        let mut environment = self.environment.borrow_mut();
        std::mem::swap(self.output.log, &mut environment.log);
        self.output.injections.merge(&environment.injections);
        *self.output.injected = environment.injected;
    }
}

impl Scenario<'_> {
    fn now(&self) -> Monotonic {
        self.environment.borrow().log.now
    }

    fn is_passing(&self) -> bool {
        self.environment.borrow().log.violation.is_none()
    }

    fn schedule(&mut self, delay: Duration, action: Action) {
        self.schedule_at(self.now().plus(delay), action);
    }

    fn schedule_at(&mut self, at: Monotonic, action: Action) {
        self.scheduled += 1;
        self.queue.push(at, self.scheduled, action);
    }

    fn run_for(&mut self, duration: Duration) {
        let end = self.now().plus(duration);
        while self.is_passing() && self.now() < end {
            self.step(end);
        }
    }

    /// Runs whatever is due first, or lets the time pass until `end`.
    fn step(&mut self, end: Monotonic) {
        let processes = self.processes.iter().enumerate();
        let process =
            processes.filter_map(|(relay, process)| Some((process.as_ref()?.due_at()?, relay))).min();
        let orphan = self
            .orphans
            .iter()
            .enumerate()
            .filter_map(|(place, task)| Some((task.at_server()?, place)))
            .min();
        let action = self.queue.next_at();
        let times = [action, orphan.map(|(at, _)| at), process.map(|(at, _)| at)];
        let at = times.into_iter().flatten().fold(end, Monotonic::min);
        self.environment.borrow_mut().advance_to(at);
        if action == Some(at) {
            let (_, action) = self.queue.pop().expect("an action is due");
            self.perform(action);
        } else if let Some((_, place)) = orphan.filter(|(due, _)| *due == at) {
            // The reply has no receiver.
            let _ = self.orphans.swap_remove(place).poll(&self.environment);
        } else if let Some((_, relay)) = process.filter(|(due, _)| *due == at) {
            self.step_process(relay);
        }
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::Begin(events) => self.begin_transaction(events),
            Action::Commit(events) => self.end_transaction(events),
            Action::Arrive(message) => self.arrive(&message),
            Action::Deliver(number, input) => {
                if let Some(process) = self.process_mut(number) {
                    process.inbox.push_back(input);
                }
            }
            Action::Start(relay) => self.start(relay),
            Action::Announce(destination) => self.announce(destination),
            Action::ResumeDestinations => self.pause_destinations(&[]),
            Action::Chaos => self.chaos(),
        }
    }

    fn process_mut(&mut self, number: u64) -> Option<&mut Process> {
        self.processes.iter_mut().flatten().find(|process| process.number == number)
    }
}
