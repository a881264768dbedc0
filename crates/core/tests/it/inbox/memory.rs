//! An in-memory inbox store with a unique key, key locks and scripted failures.

use std::collections::{BTreeMap, VecDeque};
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use consign_core::delivery::{AckPermit, Message, Receipt, ReceiptLost};
use consign_core::guard::Progress;
use consign_core::inbox::{Handler, HandlerError};
use consign_core::operation::{Comparison, Operation, StoredMarker};
use consign_core::ports::{
    Advance, CommitError, DeadDelivery, Holder, InboxStore, InboxTransaction, Mark, ParkDelivery,
    ParkedDelivery, Parking, StoreError,
};
use consign_core::value::Value;

/// Polls two futures alternately until both finish.
pub fn run_both<A, B>(first: impl Future<Output = A>, second: impl Future<Output = B>) -> (A, B) {
    const TURNS_MAX: usize = 1000;
    let mut first = pin!(first);
    let mut second = pin!(second);
    let mut one = None;
    let mut other = None;
    let mut context = Context::from_waker(Waker::noop());
    for _ in 0..TURNS_MAX {
        turn(first.as_mut(), &mut one, &mut context);
        turn(second.as_mut(), &mut other, &mut context);
        if one.is_some() && other.is_some() {
            break;
        }
    }
    (one.expect("the first future ends"), other.expect("the second future ends"))
}

fn turn<T>(future: Pin<&mut impl Future<Output = T>>, result: &mut Option<T>, context: &mut Context<'_>) {
    if result.is_none()
        && let Poll::Ready(value) = future.poll(context)
    {
        *result = Some(value);
    }
}

pub fn run<T>(future: impl Future<Output = T>) -> T {
    run_both(future, std::future::ready(())).0
}

async fn take_turns() {
    let mut waited = false;
    poll_fn(|_| if std::mem::replace(&mut waited, true) { Poll::Ready(()) } else { Poll::Pending }).await;
}

/// A recorded call to the store or the receipt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Begin,
    Mark,
    Apply,
    Commit,
    Rollback,
    ReadMarker,
    RecordConflict,
    RecordDead,
    Park,
    ReadHolders,
    Unpark,
    Ack,
    Retry,
    PutAside,
}

#[derive(Clone, Debug)]
pub enum Fault {
    Fails(Step, StoreError),
    /// The commit is applied, but its response is lost.
    CommitAnswerLost,
    /// The commit is not applied, and its response is lost.
    CommitLost,
    /// The marker is gone when it is read, as if its writer had rolled back.
    MarkerVanishes,
}

#[derive(Debug, Default)]
struct State {
    markers: BTreeMap<(String, String), StoredMarker>,
    progress: BTreeMap<(String, String), Progress>,
    /// Keys that an open transaction has inserted.
    locked: Vec<(String, String)>,
    effects: Vec<String>,
    conflicts: Vec<String>,
    dead: Vec<String>,
    parked: Vec<String>,
    holders: Vec<Holder>,
    retries: Vec<Duration>,
    steps: Vec<Step>,
    faults: VecDeque<Fault>,
    marked: Vec<String>,
    refused: Option<(String, StoreError)>,
    cutoff: Option<Duration>,
    /// A handler's error leaves its transaction open.
    answers: bool,
}

/// Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct Memory(Arc<Mutex<State>>);

impl Memory {
    pub fn failing(faults: impl IntoIterator<Item = Fault>) -> Self {
        let memory = Self::default();
        memory.state().faults.extend(faults);
        memory
    }

    pub fn fail_next(&self, fault: Fault) {
        self.state().faults.push_back(fault);
    }

    /// Reads or changes the rows that hold back aggregates.
    pub fn with_holders<T>(&self, visit: impl FnOnce(&mut Vec<Holder>) -> T) -> T {
        visit(&mut self.state().holders)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    pub fn effects(&self) -> Vec<String> {
        self.state().effects.clone()
    }

    pub fn markers(&self) -> usize {
        self.state().markers.len()
    }

    pub fn conflicts(&self) -> Vec<String> {
        self.state().conflicts.clone()
    }

    /// Returns the keys of all inserted markers in insertion order.
    pub fn marked(&self) -> Vec<String> {
        self.state().marked.clone()
    }

    pub fn version(&self, aggregate: &str) -> Option<i64> {
        let state = self.state();
        state.progress.get(&("points-award".into(), aggregate.into())).and_then(|progress| progress.version)
    }

    /// Returns the committed markers and progress, for comparing two stores.
    pub fn everything(&self) -> String {
        let state = self.state();
        format!("{:?} {:?}", state.markers, state.progress)
    }

    pub fn refusing_key(key: &str, error: StoreError) -> Self {
        let memory = Self::default();
        memory.state().refused = Some((key.into(), error));
        memory
    }

    /// Creates a store in which a handler's error fails only its statement.
    pub fn answering() -> Self {
        let memory = Self::default();
        memory.state().answers = true;
        memory
    }

    pub fn purge(&self, cutoff: Duration) {
        let mut state = self.state();
        state.markers.clear();
        state.cutoff = Some(cutoff);
    }

    pub fn dead(&self) -> Vec<String> {
        self.state().dead.clone()
    }

    pub fn parked(&self) -> Vec<String> {
        self.state().parked.clone()
    }

    /// Returns the delay of each delivery that was returned to the broker.
    pub fn retries(&self) -> Vec<Duration> {
        self.state().retries.clone()
    }

    pub fn steps(&self) -> Vec<Step> {
        self.state().steps.clone()
    }

    pub fn count(&self, step: &Step) -> usize {
        self.state().steps.iter().filter(|one| *one == step).count()
    }

    pub fn open_transactions(&self) -> usize {
        self.count(&Step::Begin) - self.count(&Step::Commit) - self.count(&Step::Rollback)
    }

    pub fn step(&self, step: Step) -> Result<(), StoreError> {
        let mut state = self.state();
        let due = matches!(state.faults.front(), Some(Fault::Fails(at, _)) if *at == step);
        state.steps.push(step);
        match due.then(|| state.faults.pop_front()).flatten() {
            Some(Fault::Fails(_, error)) => Err(error),
            Some(_) | None => Ok(()),
        }
    }

    pub fn receipt(&self) -> Handle {
        Handle { memory: self.clone(), refusals: None, stays: false, stale: false, acks_per_write: 1 }
    }
}

pub struct Open {
    memory: Memory,
    markers: Vec<((String, String), StoredMarker)>,
    progress: Vec<((String, String), Progress)>,
    effects: Vec<String>,
}

impl Open {
    fn unlock(&self) {
        let mut state = self.memory.state();
        state.locked.retain(|locked| self.markers.iter().all(|(key, _)| key != locked));
    }

    fn apply(&mut self) {
        let mut state = self.memory.state();
        state.markers.extend(self.markers.iter().cloned());
        state.progress.extend(self.progress.drain(..));
        state.effects.append(&mut self.effects);
    }
}

impl InboxTransaction for Open {
    async fn mark(&mut self, operation: &Operation) -> Result<Mark, StoreError> {
        self.memory.step(Step::Mark)?;
        let key = (operation.consumer.clone(), operation.key.clone());
        // Like a unique key, wait while another transaction holds the key.
        while self.memory.state().locked.contains(&key) {
            take_turns().await;
        }
        let mut state = self.memory.state();
        if state.markers.contains_key(&key) {
            return Ok(Mark::Taken);
        }
        match &state.refused {
            Some((refused, error)) if *refused == operation.key => return Err(error.clone()),
            Some(_) | None => {}
        }
        state.marked.push(operation.key.clone());
        state.locked.push(key.clone());
        let Comparison::Columns(columns) = &operation.comparison else { panic!("columns are compared here") };
        let columns = columns.iter().map(|one| (one.column.clone(), Some(one.value.text()))).collect();
        let event_id = operation.event_id.as_ref().map(ToString::to_string);
        self.markers.push((key, StoredMarker { event_id, columns, ..StoredMarker::default() }));
        Ok(Mark::Inserted)
    }

    async fn lock_progress(
        &mut self,
        consumer: &str,
        aggregates: &[&str],
    ) -> Result<Vec<Option<Progress>>, StoreError> {
        assert!(aggregates.is_sorted(), "locks are taken in a fixed order");
        let state = self.memory.state();
        let find = |aggregate: &&str| state.progress.get(&(consumer.into(), (*aggregate).into())).cloned();
        Ok(aggregates.iter().map(find).collect())
    }

    async fn save_progress(&mut self, consumer: &str, advances: &[Advance<'_>]) -> Result<(), StoreError> {
        self.progress.extend(
            advances
                .iter()
                .map(|advance| ((consumer.into(), advance.aggregate.into()), advance.progress.clone())),
        );
        Ok(())
    }

    async fn execute(&mut self, sql: &str, _: &[Value]) -> Result<u64, StoreError> {
        take_turns().await;
        self.memory.step(Step::Apply)?;
        self.effects.push(sql.into());
        Ok(1)
    }

    async fn only_statement_failed(&mut self) -> bool {
        self.memory.state().answers
    }

    async fn purge_cutoff(&mut self, _: &str) -> Result<Option<Duration>, StoreError> {
        assert!(!self.markers.is_empty(), "the cut-off is read after the markers are inserted");
        Ok(self.memory.state().cutoff)
    }

    async fn commit(mut self) -> Result<(), CommitError> {
        self.memory.step(Step::Commit).map_err(|error| {
            self.unlock();
            CommitError::RolledBack(error)
        })?;
        let fault = {
            let mut state = self.memory.state();
            state.faults.pop_front_if(|fault| matches!(fault, Fault::CommitAnswerLost | Fault::CommitLost))
        };
        if !matches!(fault, Some(Fault::CommitLost)) {
            self.apply();
        }
        self.unlock();
        match fault {
            Some(_) => Err(CommitError::Unknown(StoreError::CommitUnknown("connection lost".into()))),
            None => Ok(()),
        }
    }

    async fn rollback(self) -> Result<(), StoreError> {
        self.unlock();
        self.memory.step(Step::Rollback)
    }
}

impl InboxStore for Memory {
    type Transaction = Open;

    async fn begin(&self) -> Result<Open, StoreError> {
        self.step(Step::Begin)?;
        Ok(Open { memory: self.clone(), markers: Vec::new(), progress: Vec::new(), effects: Vec::new() })
    }

    async fn marker(&self, operation: &Operation) -> Result<Option<StoredMarker>, StoreError> {
        self.step(Step::ReadMarker)?;
        let mut state = self.state();
        let key = (operation.consumer.clone(), operation.key.clone());
        if state.faults.pop_front_if(|fault| matches!(fault, Fault::MarkerVanishes)).is_some() {
            state.markers.remove(&key);
        }
        Ok(state.markers.get(&key).cloned())
    }

    async fn record_conflict(
        &self,
        operation: &Operation,
        _: &Message,
        existing: &StoredMarker,
    ) -> Result<(), StoreError> {
        self.step(Step::RecordConflict)?;
        let conflict = format!("{} beside {:?}", operation.comparison.text(), existing.columns);
        self.state().conflicts.push(conflict);
        Ok(())
    }

    async fn record_dead(&self, dead: &DeadDelivery<'_>) -> Result<(), StoreError> {
        self.step(Step::RecordDead)?;
        let key = dead.business_key.unwrap_or("no key");
        let mut state = self.state();
        state.dead.push(format!("{} {key}: {}", dead.consumer, dead.reason));
        let holder = |aggregate: &str| Holder { aggregate: aggregate.into(), id: 0, is_leased: false };
        state.holders.extend(dead.aggregate.map(holder));
        Ok(())
    }
}

impl Parking for Memory {
    async fn park(&self, delivery: &ParkDelivery<'_>) -> Result<(), StoreError> {
        self.step(Step::Park)?;
        let ParkDelivery { reason, detail, attempts, step, delay, .. } = delivery;
        let entry = format!("{reason:?} {step:?} after {attempts} attempts for {delay:?}: {detail}");
        let mut state = self.state();
        state.parked.push(entry);
        let id = i64::try_from(state.parked.len()).unwrap();
        let holder = |aggregate: &str| Holder { aggregate: aggregate.into(), id, is_leased: false };
        state.holders.extend(delivery.aggregate.map(holder));
        Ok(())
    }

    async fn due(&self, _: &str, _: u32, _: Duration) -> Result<Vec<ParkedDelivery>, StoreError> {
        Ok(Vec::new())
    }

    async fn followers_in_turn(
        &self,
        _: consign_core::ports::FollowerSearch<'_>,
        _: u32,
        _: Duration,
    ) -> Result<Vec<ParkedDelivery>, StoreError> {
        Ok(Vec::new())
    }

    async fn holders(&self, _: &[String], _: &[&str]) -> Result<Vec<Holder>, StoreError> {
        self.step(Step::ReadHolders)?;
        Ok(self.state().holders.clone())
    }

    async fn unpark(&self, ids: &[i64], _: &str) -> Result<usize, StoreError> {
        self.step(Step::Unpark).map(|()| ids.len())
    }
}

#[derive(Debug)]
pub struct Handle {
    memory: Memory,
    /// The value of `Receipt::refusals`.
    pub refusals: Option<u32>,
    /// The value of `Receipt::stays_with_broker`.
    pub stays: bool,
    /// The value of `Receipt::is_stale`.
    pub stale: bool,
    /// An acknowledgement is answered only once the broker has received this many.
    pub acks_per_write: usize,
}

impl Handle {
    /// A scripted error at this step simulates a closed channel.
    fn step(&self, step: Step) -> Result<(), ReceiptLost> {
        self.memory.step(step).map_err(|error| ReceiptLost(error.to_string()))
    }
}

impl Receipt for Handle {
    async fn ack(self, _: AckPermit) -> Result<(), ReceiptLost> {
        self.step(Step::Ack)?;
        // Counting in every ack would make a long test quadratic.
        while self.acks_per_write > 1 && self.memory.count(&Step::Ack) < self.acks_per_write {
            take_turns().await;
        }
        Ok(())
    }

    async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        self.step(Step::Retry)?;
        self.memory.state().retries.push(delay);
        Ok(())
    }

    async fn put_aside(self, _: AckPermit) -> Result<(), ReceiptLost> {
        self.step(Step::PutAside)
    }

    fn refusals(&self) -> Option<u32> {
        self.refusals
    }

    fn stays_with_broker(&self) -> bool {
        self.stays
    }

    fn is_stale(&self) -> bool {
        self.stale
    }
}

/// A handler that runs one statement and then returns the given result.
pub struct Award(pub Result<(), HandlerError>);

impl Handler<Open> for Award {
    async fn apply(&self, tx: &mut Open, operation: &Operation, _: &Message) -> Result<(), HandlerError> {
        tx.execute(&operation.key, &[]).await?;
        self.0.clone()
    }
}
