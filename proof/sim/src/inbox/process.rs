//! Consumer processes, which batch deliveries in worker queues and run the production worker on them.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use consign_core::consumer::{
    AnyReceipt, Batch, Bounds, ConsumerOrder, DeadLetters, Report, Wait, Worker, WorkerQueues,
};
use consign_core::declared::DeclaredChange;
use consign_core::delivery::Delivery;
use consign_core::inbox::{Inbox, Unit};
use consign_core::ports::{FollowerSearch, ParkedDelivery, Parking, StoreError};
use consign_core::route::{DestinationName, Route};
use consign_core::time::Monotonic;

use super::deliveries::{SimDeadLetters, SimReceipt, next_delivery};
use super::environment::{Environment, SimFilter};
use super::facts::CONSUMER;
use super::situations::Met;
use super::store::SimInbox;
use super::{Consumers, Ended};

/// The shortest interval between polls for parked deliveries. It doubles after each empty poll.
const IDLE_MIN: Duration = Duration::from_millis(50);
const IDLE_MAX: Duration = Duration::from_secs(1);

type AnyReceiptHere = AnyReceipt<SimReceipt, SimInbox>;
type SimWorker = Worker<SimInbox, SimDeadLetters, SimFilter, Environment>;

/// The result of a task.
pub(super) enum Done {
    Batch(usize, Report),
    ParkedPolled(Result<Vec<ParkedDelivery>, StoreError>, Monotonic),
    Other,
}

type Running = Pin<Box<dyn Future<Output = Done> + Send>>;

pub(super) struct Task {
    pub process: usize,
    pub future: Running,
}

pub(super) struct Process {
    worker: Option<Arc<SimWorker>>,
    lanes: WorkerQueues<AnyReceiptHere, DeclaredChange>,
    /// Parked deliveries that are leased but not started, each with the end of its lease.
    ready: VecDeque<(ParkedDelivery, Monotonic)>,
    polling: bool,
    poll_at: Monotonic,
    idle: Duration,
    linger_until: Option<Monotonic>,
    /// Deliveries that had not started when the process was asked to stop.
    unstarted: Option<Vec<Delivery<AnyReceiptHere>>>,
}

impl fmt::Debug for Task {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Task").field("process", &self.process).finish_non_exhaustive()
    }
}

impl fmt::Debug for Process {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Process").field("lanes", &self.lanes).finish_non_exhaustive()
    }
}

impl Process {
    pub(super) fn new(workers: usize, bounds: Bounds) -> Self {
        Self {
            worker: None,
            lanes: WorkerQueues::new(workers, bounds),
            ready: VecDeque::new(),
            polling: false,
            poll_at: Monotonic::default(),
            idle: IDLE_MIN,
            linger_until: None,
            unstarted: None,
        }
    }
}

impl Consumers {
    fn fresh_process(&self) -> Process {
        let settings = &self.options.settings;
        Process::new(settings.workers, Bounds { rows: settings.batch, bytes: settings.batch_bytes })
    }

    pub(super) fn start(&mut self, process: usize) {
        let mut state = self.shared.state();
        if state.processes[process].alive {
            return;
        }

        let incarnation = state.processes[process].incarnation + 1;
        state.processes[process] = super::shared::ProcessState {
            alive: true,
            incarnation,
            release: true,
            ..super::shared::ProcessState::default()
        };
        state.running = (process, 0);
        state.note("starts", None, incarnation);
        state.turn_soon(process);
        drop(state);

        let shared = self.shared.clone();
        let dead_letters = if self.options.dead_letters {
            let route = Route { destination: DestinationName::new("dead"), key: "dead".into() };
            DeadLetters::Destination(Arc::new(SimDeadLetters(shared.clone())), route)
        } else {
            DeadLetters::Table
        };
        let filter = SimFilter { shared: shared.clone(), present: self.options.filter };
        let worker = Worker::new(
            CONSUMER,
            Arc::new(Inbox::new(SimInbox(shared.clone()))),
            Arc::new(dead_letters),
            Arc::new(filter),
            self.options.settings.clone(),
            Environment { shared, process },
        );

        self.processes[process] = self.fresh_process();
        self.processes[process].worker = Some(Arc::new(worker));
    }

    /// Kills a process: drops its tasks and requeues its unacknowledged deliveries.
    pub(super) fn crash(&mut self, process: usize) {
        self.note_crash(process);
        for number in 0..self.tasks.len() {
            if self.tasks[number].as_ref().is_some_and(|task| task.process == process) {
                self.shared.state().cancel_task(number);
                self.tasks[number] = None;
            }
        }
        self.close(process, true);
    }

    fn note_crash(&self, process: usize) {
        let mut state = self.shared.state();
        state.running = (process, 0);
        state.note("crashes", None, 0);
        let owner = (process, state.processes[process].incarnation);
        let inside =
            state.tables.open.iter().flatten().any(|open| open.owner == owner && !open.markers.is_empty());
        state.log.met.meet_if(inside, Met::CrashBeforeCommit);
        let held = state.deliveries.held_by(process);
        let unacknowledged = held.iter().any(|fact| {
            let order = state.facts[*fact].order;
            state.applied_by.contains(&(order, owner))
        });
        state.log.met.meet_if(unacknowledged, Met::CrashBeforeAck);
    }

    /// Removes a process and schedules its replacement.
    fn close(&mut self, process: usize, crashed: bool) {
        // Drop the old process before locking the state, because dropping it may take the same lock.
        self.processes[process] = self.fresh_process();
        let mut state = self.shared.state();
        state.processes[process].alive = false;
        state.processes[process].turn_at = None;
        state.replace_channel(process);
        if !crashed {
            state.running = (process, 0);
            state.note("has stopped", None, 0);
        }
        let delay = state.span(if crashed { 2_000 } else { 500 });
        state.schedule(delay, super::shared::Alarm::Start(process));
    }

    /// Runs one iteration of the process's main loop.
    pub(super) fn turn(&mut self, process: usize) {
        let state = self.shared.state().processes[process];
        if state.halted && !state.stopping {
            self.shared.state().stop(process);
        }
        if state.stopping || state.halted {
            return self.shut_down(process);
        }
        self.accept(process);
        self.poll_parked(process, state.poll_now);
        self.dispatch(process);
    }

    fn has_tasks(&self, process: usize) -> bool {
        self.tasks.iter().flatten().any(|task| task.process == process)
    }

    /// Shuts a process down: waits for running tasks, then returns the deliveries that have not started.
    fn shut_down(&mut self, process: usize) {
        if self.processes[process].unstarted.is_none() {
            let drained = self.processes[process].lanes.drain();
            self.shared.state().log.met.meet_if(!drained.is_empty(), Met::StoppedWithUnstarted);
            self.processes[process].unstarted = Some(drained);
        }
        if self.has_tasks(process) {
            return;
        }
        let unstarted = self.processes[process].unstarted.replace(Vec::new()).unwrap_or_default();
        let worker = self.processes[process].worker.clone();
        let Some(worker) = worker.filter(|_| !unstarted.is_empty()) else {
            return self.close(process, false);
        };
        self.spawn(process, async move {
            for delivery in unstarted {
                worker.return_unprocessed(delivery).await;
            }
            Done::Other
        });
    }

    /// Accepts deliveries from the queue and from the parked table while there is capacity.
    fn accept(&mut self, process: usize) {
        while self.wants_one_more(process) {
            let Some((delivery, wait)) = self.next(process) else { return };
            match self.consumer.operation(&delivery.message) {
                Ok((operation, handler)) => {
                    let unit = Unit { delivery, operation, handler };
                    self.processes[process].lanes.accept(unit, wait);
                }
                Err(refusal) if ConsumerOrder::default().aggregate(None, &delivery.message).is_some() => {
                    self.processes[process].lanes.accept_invalid(delivery, refusal.to_string());
                }
                Err(refusal) => self.refuse(process, delivery, refusal.to_string()),
            }
        }
    }

    /// Chooses randomly between parked and queued deliveries, like `select!` in the production consumer.
    fn next(&mut self, process: usize) -> Option<(Delivery<AnyReceiptHere>, Option<Wait>)> {
        let here = &mut self.processes[process];
        let queue_first = !here.ready.is_empty() && self.shared.state().draw.chance(50);
        let from_queue = || Some((AnyReceipt::from_broker(next_delivery(&self.shared, process)?), None));
        if let Some(delivery) = queue_first.then(from_queue).flatten() {
            return Some(delivery);
        }
        let Some((parked, until)) = here.ready.pop_front() else { return from_queue() };
        let store = Arc::new(SimInbox(self.shared.clone()));
        let (delivery, wait) = AnyReceipt::from_parked(store, parked, until);
        Some((delivery, Some(wait)))
    }

    fn next_probe_at(&self, process: usize) -> Option<Monotonic> {
        self.processes[process].worker.as_ref()?.next_probe_at()
    }

    /// Returns true if the process has capacity. A paused consumer accepts only an occasional probe.
    fn wants_one_more(&self, process: usize) -> bool {
        let here = &self.processes[process];
        let Some(one_at) = self.next_probe_at(process) else {
            return !here.lanes.full();
        };
        let mut state = self.shared.state();
        let now = state.log.now;
        if one_at > now {
            state.turn_after(process, one_at.since(now));
        }
        one_at <= now && here.lanes.idle()
    }

    fn refuse(&mut self, process: usize, delivery: Delivery<AnyReceiptHere>, reason: String) {
        let Some(worker) = self.processes[process].worker.clone() else { return };
        self.spawn(process, async move {
            worker.refuse(delivery, reason).await;
            Done::Other
        });
    }

    /// Polls for parked deliveries that are due. As in production, a paused consumer leases only one, which
    /// leaves the rest to processes that can determine whether a delivery is a poison message.
    fn poll_parked(&mut self, process: usize, immediately: bool) {
        let pauses = self.next_probe_at(process).is_some();
        if pauses && !self.wants_one_more(process) {
            return;
        }

        let here = &mut self.processes[process];
        let now = self.shared.state().log.now;
        if immediately {
            here.idle = IDLE_MIN;
        }
        if here.polling || !here.ready.is_empty() {
            return;
        }
        if !immediately && here.poll_at > now {
            let delay = here.poll_at.since(now);
            return self.shared.state().turn_after(process, delay);
        }

        let release = {
            let known = &mut self.shared.state().processes[process];
            known.poll_now = false;
            std::mem::take(&mut known.release)
        };
        here.polling = true;

        let store = SimInbox(self.shared.clone());
        let lease = self.options.lease;
        let until = now.plus(lease);
        let limit = if pauses { 1 } else { u32::try_from(self.options.settings.batch).unwrap_or(u32::MAX) };
        self.spawn(process, async move {
            if release {
                // Errors can be ignored, because held deliveries become due later anyway.
                let _ = store.release(CONSUMER).await;
            }
            let search =
                FollowerSearch { consumer: CONSUMER, consumers: &[CONSUMER.into()], aggregates: None };
            let polled = match store.followers_in_turn(search, limit, lease).await {
                Ok(followers) if followers.is_empty() => Parking::due(&store, CONSUMER, limit, lease).await,
                followers => followers,
            };
            Done::ParkedPolled(polled, until)
        });
    }

    fn parked_polled(
        &mut self,
        process: usize,
        found: Result<Vec<ParkedDelivery>, StoreError>,
        until: Monotonic,
    ) {
        let here = &mut self.processes[process];
        here.polling = false;
        let now = self.shared.state().log.now;
        match found {
            Ok(found) if found.is_empty() => here.idle = (here.idle * 2).min(IDLE_MAX),
            Ok(found) => {
                here.ready.extend(found.into_iter().map(|parked| (parked, until)));
                here.idle = IDLE_MIN;
            }
            Err(_) => here.idle = IDLE_MAX,
        }
        here.poll_at = now.plus(here.idle);
    }

    /// Starts every batch that is full or whose linger time has passed.
    fn dispatch(&mut self, process: usize) {
        let now = self.shared.state().log.now;
        let here = &mut self.processes[process];
        let lingered = here.linger_until.is_some_and(|until| until <= now);
        while let Some(batch) = self.processes[process].lanes.take(lingered) {
            self.begin(process, batch);
        }
        let here = &mut self.processes[process];
        if !here.lanes.partial() {
            here.linger_until = None;
        } else if here.linger_until.is_none() || lingered {
            here.linger_until = Some(now.plus(self.options.settings.linger));
        }
        if let Some(until) = self.processes[process].linger_until {
            self.shared.state().turn_after(process, until.since(now));
        }
    }

    fn begin(&mut self, process: usize, batch: Batch<AnyReceiptHere, DeclaredChange>) {
        let Some(worker) = self.processes[process].worker.clone() else { return };
        let keys: BTreeSet<&str> = batch.units.iter().map(|unit| unit.operation.key.as_str()).collect();
        let copies = keys.len() < batch.units.len();
        self.shared.state().log.met.meet_if(copies, Met::CopiesInOneBatch);
        self.spawn(process, async move {
            let lane = batch.worker;
            Done::Batch(lane, worker.process(batch).await)
        });
    }

    fn spawn(&mut self, process: usize, future: impl Future<Output = Done> + Send + 'static) {
        let task = Task { process, future: Box::pin(future) };
        let number = self.tasks.iter().position(Option::is_none).unwrap_or_else(|| {
            self.tasks.push(None);
            self.tasks.len() - 1
        });
        self.tasks[number] = Some(task);
        self.poll(number, None);
    }

    /// Handles the result of a completed task.
    pub(super) fn ended(&mut self, ended: Ended) {
        let Ended { process, done } = ended;
        match done {
            Done::Batch(lane, report) => {
                let course = report.course;
                let totals = report.totals;
                let mut state = self.shared.state();
                let split = course.refused > 0 && course.rows > course.refused && totals.applied > 0;
                state.log.met.meet_if(split, Met::SplitToCulprit);
                let stopping = state.processes[process].stopping;
                state.log.met.meet_if(stopping && totals.retried > 0, Met::StoppedDuringOutage);
                state.processes[process].poll_now |= !report.freed.is_empty();
                drop(state);
                self.processes[process].lanes.finished(lane, course);
            }
            Done::ParkedPolled(found, until) => self.parked_polled(process, found, until),
            Done::Other => {}
        }
        self.shared.state().turn_soon(process);
    }
}
