//! A relay process: the production engine, the tasks that run its commands, and its inputs in transit.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use consign_core::lease::{ClaimRequest, Publish, PublishId};
use consign_core::outcome::Outcome;
use consign_core::ports::PublishMode;
use consign_core::relay::{Command, Input, Relay, Report};
use consign_core::time::Monotonic;

use crate::broker::channel_closed;
use crate::draw::Seeded;
use crate::options::Fault;
use crate::require;
use crate::trace::Actor;
use crate::world::routes;

use super::broker::{Connection, Message};
use super::driver::Driver;
use super::history::{Kind, Label};
use super::situations::Met;
use super::tasks::Task;
use super::{Action, Scenario};

/// The most claims within a second while nothing is published or written.
const IDLE_CLAIMS_MAX: u32 = 150;
/// The size of a claim before the batches have grown.
const FIRST_BATCH_ROWS: u32 = 500;

pub(super) struct Process {
    /// Distinguishes this process from the relay's earlier ones.
    pub number: u64,
    pub engine: Relay<Seeded>,
    driver: Rc<Driver>,
    tasks: Vec<Task>,
    pub inbox: VecDeque<Input>,
    pub suspended_until: Monotonic,
    pub connections: [Connection; 2],
    timer: Option<Monotonic>,
    /// The event of each publish whose outcome the engine has not received.
    publishes: BTreeMap<PublishId, usize>,
    /// The number of those publishes for each event.
    in_flight: HashMap<usize, u32>,
    /// The events that were in flight when another publish failed. They may overtake it even from a quarantine.
    raced: HashSet<usize>,
    idle_claims: IdleClaims,
}

#[derive(Default)]
struct IdleClaims {
    count: u32,
    since: Monotonic,
    progress: u64,
}

impl Process {
    pub fn due_at(&self) -> Option<Monotonic> {
        let input = if self.inbox.is_empty() { self.timer } else { Some(Monotonic::default()) };
        let tasks = self.tasks.iter().filter_map(|task| task.due_at(self.suspended_until));
        tasks.chain(input.map(|at| at.max(self.suspended_until))).min()
    }

    pub fn last_publish(&self) -> Option<PublishId> {
        self.publishes.keys().next_back().copied()
    }

    fn spawn<F: Future<Output = Option<Input>> + 'static>(&mut self, task: impl FnOnce(Rc<Driver>) -> F) {
        self.tasks.push(Task::new(task(Rc::clone(&self.driver))));
    }
}

impl Scenario<'_> {
    pub fn start(&mut self, relay: usize) {
        if self.is_ending {
            return;
        }

        let mut environment = self.environment.borrow_mut();
        environment.log.note(Actor::Relay(relay), "starts", None, 0);
        let draw = Seeded::new(environment.draw.number());
        let mut engine = Relay::new(
            self.setup.settings.clone(),
            routes(self.setup.destinations),
            draw,
            environment.log.now,
        );
        drop(environment);
        engine.allow_large_batches();

        self.started += 1;
        let mut process = Process {
            number: self.started,
            engine,
            driver: Rc::new(Driver::new(relay, Rc::clone(&self.setup), Rc::clone(&self.environment))),
            tasks: Vec::new(),
            inbox: (0..self.setup.destinations).map(|destination| self.readiness(destination)).collect(),
            suspended_until: Monotonic::default(),
            connections: Default::default(),
            timer: None,
            publishes: BTreeMap::new(),
            in_flight: HashMap::new(),
            raced: HashSet::new(),
            idle_claims: IdleClaims::default(),
        };

        process.spawn(async |driver| {
            loop {
                driver.renew_lease().await;
            }
        });
        self.processes[relay] = Some(process);
    }

    /// Ends a process, and starts its successor a little later.
    pub fn end_process(&mut self, relay: usize, what: &'static str) {
        let Some(process) = self.processes[relay].take() else { return };
        self.orphans.extend(process.tasks.into_iter().filter(|task| task.at_server().is_some()));
        self.environment.borrow_mut().log.note(Actor::Relay(relay), what, None, 0);
        let delay = self.environment.borrow_mut().span(500);
        self.schedule(delay, Action::Start(relay));
    }

    /// Continues a task that is due, or else gives the engine its next input.
    pub fn step_process(&mut self, relay: usize) {
        let now = self.now();
        let Some(process) = &mut self.processes[relay] else { return };

        let is_due = |task: &Task| task.due_at(process.suspended_until).is_some_and(|due| due <= now);
        if let Some(place) = process.tasks.iter().position(is_due) {
            let progress = self.environment.borrow().history.progress;
            match process.tasks[place].poll(&self.environment) {
                Poll::Ready(None) => return self.end_process(relay, "has stopped"),
                Poll::Ready(Some(input)) => {
                    process.tasks.remove(place);
                    process.inbox.push_back(input);
                }
                Poll::Pending => {}
            }

            let has_written = self.environment.borrow().history.progress > progress;
            if has_written && self.environment.borrow_mut().inject(Fault::CrashPoints, 30) {
                self.end_process(relay, "is killed");
            }
            return;
        }

        let input = process.inbox.pop_front().unwrap_or(Input::Timer);
        if let Input::Outcome(id, outcome) = &input
            && let Some(event) = process.publishes.remove(id)
        {
            *process.in_flight.entry(event).or_default() -= 1;
            let is_confirmed = matches!(outcome, Outcome::Confirmed(_));
            if !is_confirmed && *outcome != channel_closed() {
                process.raced.extend(process.publishes.values());
            }
            let mut environment = self.environment.borrow_mut();
            let row = Some(environment.history.events[event].id);
            environment.log.note(
                Actor::Relay(relay),
                if is_confirmed { "confirmed" } else { "failed" },
                row,
                0,
            );
            environment.record_outcome(event, is_confirmed);
        }

        process.engine.handle(now, input);
        self.run_commands(relay);
    }

    /// Runs the engine's commands. Checks L0: its next timer lies in the future.
    pub fn run_commands(&mut self, relay: usize) {
        let now = self.now();
        while let Some(process) = &mut self.processes[relay] {
            let Some(command) = process.engine.next_command() else {
                process.timer = process.engine.next_timer();
                let is_ahead = process.timer.is_none_or(|timer| timer > now);
                let log = &mut self.environment.borrow_mut().log;
                require!(log, "L0", None, is_ahead, "relay {relay} set a timer that is already due");
                return;
            };

            match command {
                Command::Claim(request) => self.claim(relay, request),
                Command::Publish(id, mode, publish) => self.publish(relay, id, mode, &publish),
                Command::Settle(batch) => process.spawn(async move |driver| {
                    Some(match driver.settle(&batch).await {
                        Ok(answers) => Input::Settled(batch, answers),
                        Err(error) => Input::SettleFailed(batch, error),
                    })
                }),
                Command::Renew(_) => unreachable!("only an HTTP call renews its lease"),
                Command::Sweep(request) => process.spawn(async move |driver| {
                    let swept = driver.run(|environment| environment.sweep(request)).await;
                    Some(swept.map_or_else(Input::SweepFailed, Input::Swept))
                }),
                Command::ShareTrouble(notes) => process.spawn(async move |driver| {
                    let known = driver
                        .run(|environment| environment.store.share_trouble(environment.log.now, now, &notes));
                    Some(known.await.map_or_else(Input::TroubleUnshared, Input::Trouble))
                }),
                Command::Report(Report::Paused(_, why)) if !crate::broker::is_queue_full(&why) => {
                    self.environment.borrow_mut().history.has_opened_route = true;
                }
                Command::Report(_) => {}
                Command::Stopped => process.spawn(async |driver| {
                    // After an error, the leader lease simply expires.
                    let _ = driver.resign().await;
                    None
                }),
            }
        }
    }

    /// Starts a claim. Checks L0: the relay does not claim again and again without an effect.
    fn claim(&mut self, relay: usize, request: ClaimRequest) {
        let Some(process) = &mut self.processes[relay] else { return };
        let environment = &mut *self.environment.borrow_mut();
        let now = environment.log.now;
        let progress = environment.history.progress;
        let idle = &mut process.idle_claims;
        if idle.progress != progress || now.since(idle.since) >= Duration::from_secs(1) {
            *idle = IdleClaims { count: 0, since: now, progress };
        }
        idle.count += 1;
        require!(
            environment.log,
            "L0",
            None,
            idle.count <= IDLE_CLAIMS_MAX,
            "relay {relay} claims in a busy loop"
        );
        environment.log.met.meet_if(request.limit > FIRST_BATCH_ROWS, Met::BatchesGrew);
        process.spawn(async move |driver| {
            Some(driver.claim(&request).await.map_or_else(Input::ClaimFailed, Input::Claimed))
        });
    }

    fn publish(&mut self, relay: usize, id: PublishId, mode: PublishMode, publish: &Publish) {
        let Some(process) = &mut self.processes[relay] else { return };
        let mut environment = self.environment.borrow_mut();
        let label = Label::of(&publish.event);
        let event = label.content.event;
        let record = &environment.history.events[event];
        let (row, destination) = (record.id, record.destination);
        environment.log.note(Actor::Relay(relay), "publishes", Some(row), label.content.version.into());

        let is_in_flight = |earlier| process.in_flight.get(&earlier).is_some_and(|count| *count > 0);
        let overtaken = environment.check_publish(&publish.event, is_in_flight);
        let has_raced = process.raced.remove(&event) && mode == PublishMode::Quarantine;
        let overtaken = overtaken.filter(|_| !has_raced);
        process.publishes.insert(id, event);
        *process.in_flight.entry(event).or_default() += 1;

        let latency = environment.span(self.setup.broker_latency);
        let arrives_at = process.connections[destination].send(environment.log.now.plus(latency));
        let crashes = environment.history.kind(label.content) == Kind::Crashing;
        drop(environment);
        if crashes {
            return self.end_process(relay, "crashes");
        }

        let message = Message {
            process: process.number,
            id,
            mode,
            destination,
            deadline: publish.deadline,
            label,
            overtaken,
        };
        self.schedule_at(arrives_at, Action::Arrive(message));
    }
}
