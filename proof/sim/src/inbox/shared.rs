//! The state that consumer tasks share with the scheduler: database, queue, clock and faults.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use consign_core::time::Monotonic;

use crate::draw::Seeded;
use crate::guard::StoreGuard;
use crate::log::RunLog;
use crate::options::{Cut, Fault, Faults, Injections, millis};
use crate::queue::Queue;
use crate::trace::Actor;

use super::deliveries::Deliveries;
use super::facts::{Fact, Rule};
use super::purge::Purges;
use super::rejections::Rejections;
use super::tables::{Broken, Tables};

/// A scheduled step.
#[derive(Clone, Copy, Debug)]
pub(super) enum Alarm {
    /// Resumes a task at an await.
    Wake { task: usize, ticket: u64, wake: Wake },
    /// Runs one iteration of a process's main loop.
    Turn(usize),
    /// Starts or restarts a process.
    Start(usize),
    /// A message with this fact arrives in the queue.
    Arrive(usize),
    /// A requeued message becomes ready for redelivery.
    Return(usize),
    /// The server detects that a transaction's client has disconnected.
    Notice { transaction: usize, serial: u64 },
    /// A COMMIT is applied after its client has stopped waiting.
    LateCommit { transaction: usize, serial: u64 },
    /// Creates an account that was missing until now.
    OpenAccount(i64),
    /// May inject a fault.
    Chaos,
    /// Sends a valid message.
    Plain,
}

/// The reason why an await resumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wake {
    /// The delay has passed or the awaited lock is free.
    Go,
    TimedOut,
    /// The transaction was chosen as a deadlock victim.
    Victim,
}

/// The scheduler's view of a consumer process.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags, not states")]
pub struct ProcessState {
    pub alive: bool,
    /// Number of times the process has started.
    pub incarnation: u64,
    /// The process accepts no new deliveries and finishes those it has started.
    pub stopping: bool,
    /// A conflict has triggered the `Stop` policy.
    pub halted: bool,
    /// The process is suspended until this time.
    pub stalled_until: Monotonic,
    /// The time of the next iteration of the main loop.
    pub turn_at: Option<Monotonic>,
    /// The next iteration must poll for parked deliveries.
    pub poll_now: bool,
    /// The next poll must first make held deliveries due.
    pub release: bool,
    /// The time at which the process last applied a delivery.
    pub applied_at: Option<Monotonic>,
}

#[derive(Debug)]
pub struct State {
    pub log: RunLog,
    /// The store guard that mutation testing has disabled.
    pub missing: Option<StoreGuard>,
    pub draw: Seeded,
    /// The faults that are currently enabled.
    pub faults: Faults,
    pub injections: Injections,
    /// Number of faults drawn so far.
    pub injected: u32,
    pub cut: Cut,
    pub(super) alarms: Queue<Alarm>,
    pub tables: Tables,
    pub deliveries: Deliveries,
    /// Message contents, indexed by message id.
    pub facts: Vec<Fact>,
    pub rule: Rule,
    pub processes: Vec<ProcessState>,
    /// Disables the scheduler and all faults, so that a real executor can run the conformance suite.
    pub free: bool,
    /// Writes fail until this time.
    pub read_only_until: Monotonic,
    pub running: (usize, usize),
    /// The ticket of the await that is being resumed, and the reason.
    woken: Option<(u64, Wake)>,
    tickets: u64,
    /// The tickets of each task's pending awaits. A task has several while it acknowledges a batch.
    awaits: Vec<Vec<u64>>,
    /// Awaits that end early when their process is asked to stop, as (process, task, ticket).
    pauses: Vec<(usize, usize, u64)>,
    /// For each transaction number, a counter that distinguishes successive uses of that number.
    pub serials: Vec<u64>,
    /// Orders whose COMMIT reply was lost, each with whether the COMMIT was applied.
    pub unknown_commits: Vec<(i64, bool)>,
    /// Facts whose acknowledgement was lost.
    pub lost_acks: Vec<usize>,
    /// Orders whose entry the database rejected.
    pub rejected_orders: Vec<i64>,
    /// Facts that arrived before the preceding version was applied.
    pub early: Vec<usize>,
    /// Facts that were overdue, with no earlier version parked, when a (process, incarnation) leased them.
    pub overdue: BTreeSet<((usize, u64), usize)>,
    /// Users whose account did not exist when a handler needed it.
    pub missed_users: Vec<i64>,
    /// Number of handler failures per fact.
    pub failures: BTreeMap<usize, u32>,
    /// Number of handler failures after which a fact may be dead-lettered.
    pub attempts_max: u32,
    /// The time of the first delivery for each (process, incarnation, order).
    pub first_had: BTreeMap<(usize, u64, i64), Monotonic>,
    /// Every handler fails until this time, because a column is missing.
    pub broken_until: Monotonic,
    /// Selects the error for that failure: 0 is a schema error, 1 a data error, 2 zero affected rows.
    pub broken_how: u64,
    pub rejections: Rejections,
    pub purges: Purges,
    /// The last version applied to each stream.
    pub streams: BTreeMap<i64, i64>,
    /// The duplicate filter's entries, from key to content.
    pub filter: BTreeMap<String, String>,
    /// The process and incarnation that applied each order.
    pub applied_by: Vec<(i64, (usize, u64))>,
}

#[derive(Clone, Debug)]
pub struct Shared(Arc<Mutex<State>>);

impl State {
    pub fn new(seed: u64, faults: Faults, rule: Rule, processes: usize) -> Self {
        let start = Monotonic::default();
        Self {
            log: RunLog::new(start, false),
            missing: None,
            draw: Seeded::new(seed),
            faults,
            injections: Injections::default(),
            injected: 0,
            cut: Cut::default(),
            alarms: Queue::new(),
            tables: Tables::default(),
            deliveries: Deliveries::new(processes),
            facts: Vec::new(),
            rule,
            processes: vec![ProcessState::default(); processes],
            free: false,
            read_only_until: start,
            running: (0, 0),
            woken: None,
            tickets: 0,
            awaits: Vec::new(),
            pauses: Vec::new(),
            serials: Vec::new(),
            unknown_commits: Vec::new(),
            lost_acks: Vec::new(),
            rejected_orders: Vec::new(),
            early: Vec::new(),
            overdue: BTreeSet::new(),
            missed_users: Vec::new(),
            failures: BTreeMap::new(),
            attempts_max: 0,
            first_had: BTreeMap::new(),
            broken_until: start,
            broken_how: 0,
            rejections: Rejections::default(),
            purges: Purges::default(),
            streams: BTreeMap::new(),
            filter: BTreeMap::new(),
            applied_by: Vec::new(),
        }
    }

    /// Decides whether to inject this fault now, with a probability of `percent` percent if it is enabled.
    pub fn inject(&mut self, fault: Fault, percent: u64) -> bool {
        if self.free || !self.faults.may(fault) || !self.draw.chance(percent) {
            return false;
        }
        let kept = !self.cut.consumer_injections.contains(&self.injected);
        self.injected += 1;
        if kept {
            self.injections.count(fault);
        }
        kept
    }

    /// Returns true unless mutation testing has disabled the guard.
    pub fn guards(&self, guard: StoreGuard) -> bool {
        self.missing != Some(guard)
    }

    pub(super) fn schedule(&mut self, delay: Duration, alarm: Alarm) {
        let tie = self.draw.number();
        self.alarms.push(self.log.now.plus(delay), tie, alarm);
    }

    /// Returns a random duration of 1 to `longest` milliseconds.
    pub fn span(&mut self, longest: u64) -> Duration {
        millis(1 + self.draw.below(longest.max(1)))
    }

    /// Returns a random one-way network latency.
    fn trip(&mut self) -> Duration {
        if self.inject(Fault::SlowInbox, 4) {
            self.span(4_000)
        } else {
            Duration::from_micros(self.draw.below(9_000))
        }
    }

    /// Returns the number of the fact in the message with this id.
    pub fn fact_of(&self, message_id: Option<&str>) -> Option<usize> {
        let number = message_id?.parse().ok()?;
        (number < self.facts.len()).then_some(number)
    }

    /// Records when the running process first received the fact's order.
    pub fn has(&mut self, fact: Option<usize>) {
        let (Some(fact), now) = (fact, self.log.now) else { return };
        let (process, incarnation) = self.running_process();
        self.first_had.entry((process, incarnation, self.facts[fact].order)).or_insert(now);
    }

    /// Returns the process that is being polled and its incarnation.
    pub fn running_process(&self) -> (usize, u64) {
        (self.running.0, self.processes[self.running.0].incarnation)
    }

    /// Adds a step of the running process to the trace.
    pub fn note(&mut self, what: &'static str, fact: Option<usize>, detail: u64) {
        self.log.note(Actor::Consumer(self.running.0), what, fact, detail);
    }

    /// Registers a new await of the running task and returns its ticket.
    pub fn await_ticket(&mut self) -> u64 {
        self.tickets += 1;
        let task = self.running.1;
        if task >= self.awaits.len() {
            self.awaits.resize(task + 1, Vec::new());
        }
        self.awaits[task].push(self.tickets);
        self.tickets
    }

    /// Returns true if the task is still suspended at this await.
    pub fn at_await(&self, task: usize, ticket: u64) -> bool {
        self.awaits.get(task).is_some_and(|pending| pending.contains(&ticket))
    }

    /// Cancels the task's pending awaits.
    pub fn cancel_task(&mut self, task: usize) {
        if let Some(pending) = self.awaits.get_mut(task) {
            pending.clear();
        }
    }

    /// Sets the task that is about to be polled and the await that may resume.
    pub fn wake(&mut self, process: usize, task: usize, woken: Option<(u64, Wake)>) {
        self.running = (process, task);
        self.woken = woken;
        if let Some((resumed, _)) = woken {
            self.awaits[task].retain(|ticket| *ticket != resumed);
        }
    }

    /// Returns the wake reason if this await is being resumed.
    pub fn woken(&self, ticket: u64) -> Option<Wake> {
        self.woken.filter(|(woken, _)| *woken == ticket).map(|(_, wake)| wake)
    }

    fn task_at(&self, ticket: u64) -> Option<usize> {
        self.awaits.iter().position(|pending| pending.contains(&ticket))
    }

    /// Schedules an await to resume after a short random delay.
    pub fn wake_soon(&mut self, ticket: u64, wake: Wake) {
        if let Some(task) = self.task_at(ticket) {
            let delay = Duration::from_micros(self.draw.below(2_000));
            self.schedule(delay, Alarm::Wake { task, ticket, wake });
        }
    }

    /// Releases a transaction's locks and wakes the transactions that wait for them.
    pub fn release(&mut self, transaction: usize) {
        for waiter in self.tables.locks.release(transaction) {
            match waiter.waker {
                Some(waker) => waker.wake(),
                None => self.wake_soon(waiter.ticket, Wake::Go),
            }
        }
    }

    /// Rolls a transaction back on the server. The client gets an error at its next statement.
    pub fn break_transaction(&mut self, transaction: usize, broken: Broken) {
        let open = self.tables.transaction(transaction);
        if open.broken.is_none() {
            open.broken = Some(broken);
            self.release(transaction);
        }
    }

    /// Ends a transaction without applying its changes.
    pub fn discard(&mut self, transaction: usize) {
        self.release(transaction);
        self.tables.open[transaction] = None;
        self.serials[transaction] += 1;
    }

    pub fn turn_soon(&mut self, process: usize) {
        self.turn_after(process, Duration::ZERO);
    }

    /// Schedules an iteration of the process's main loop, unless an earlier one is already scheduled.
    pub fn turn_after(&mut self, process: usize, delay: Duration) {
        let jitter = Duration::from_micros(self.draw.below(3_000));
        let at = self.log.now.plus(delay + jitter);
        let known = self.processes[process].turn_at;
        if self.processes[process].alive && known.is_none_or(|known| known > at) {
            self.processes[process].turn_at = Some(at);
            let tie = self.draw.number();
            self.alarms.push(at, tie, Alarm::Turn(process));
        }
    }

    /// Asks a process to stop and interrupts its pauses.
    pub fn stop(&mut self, process: usize) {
        self.processes[process].stopping = true;
        let pauses = std::mem::take(&mut self.pauses);
        for (paused, task, ticket) in pauses {
            if paused == process {
                self.wake_soon(ticket, Wake::Go);
            } else if self.at_await(task, ticket) {
                self.pauses.push((paused, task, ticket));
            }
        }
        self.turn_soon(process);
    }
}

impl Shared {
    pub fn new(state: State) -> Self {
        Self(Arc::new(Mutex::new(state)))
    }

    /// Locks the state. The guard must not be held across an await.
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a one-way network latency.
    pub fn trip(&self) -> Sleep {
        let span = self.state().trip();
        self.sleep(span)
    }

    pub fn sleep(&self, span: Duration) -> Sleep {
        Sleep { shared: self.clone(), span, ticket: None, pause: false }
    }

    /// Waits for the given time. Returns `false` early if the process is asked to stop.
    pub async fn pause(&self, span: Duration) -> bool {
        let process = self.state().running.0;
        if self.state().processes[process].stopping {
            return false;
        }
        Sleep { shared: self.clone(), span, ticket: None, pause: true }.await;
        !self.state().processes[process].stopping
    }
}

/// A future that completes after a delay in simulated time.
#[derive(Debug)]
pub struct Sleep {
    shared: Shared,
    span: Duration,
    ticket: Option<u64>,
    pause: bool,
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let sleep = self.get_mut();
        let shared = sleep.shared.clone();
        let mut state = shared.state();
        match sleep.ticket {
            Some(_) if state.free => Poll::Ready(()),
            Some(ticket) if state.woken(ticket).is_some() => Poll::Ready(()),
            Some(_) => Poll::Pending,
            None if state.free => {
                sleep.ticket = Some(0);
                context.waker().wake_by_ref();
                Poll::Pending
            }
            None => {
                let ticket = state.await_ticket();
                let (process, task) = state.running;
                if sleep.pause {
                    state.pauses.push((process, task, ticket));
                }
                state.schedule(sleep.span, Alarm::Wake { task, ticket, wake: Wake::Go });
                sleep.ticket = Some(ticket);
                Poll::Pending
            }
        }
    }
}
