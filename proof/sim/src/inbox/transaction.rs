//! A transaction in the consumers' database. A fault can interrupt it at every statement.

use std::future::poll_fn;
use std::task::{Context, Poll};
use std::time::Duration;

use consign_core::declared::Statement;
use consign_core::guard::Progress;
use consign_core::operation::{Comparison, Operation, StoredMarker};
use consign_core::ports::{Advance, CommitError, EachError, InboxTransaction, Mark, StoreError};
use consign_core::value::Value;

use crate::guard::StoreGuard;
use crate::options::Fault;

use super::facts::{AMOUNT_MAX, AWARD, ENTER};
use super::locks::{LockKey, LockResult};
use super::shared::{Alarm, Shared, State, Wake};
use super::situations::Met;
use super::tables::{Broken, Entry, place};

const LOCK_WAIT_MILLIS: u64 = 5_000;
/// Maximum length of a business key, in characters.
pub const KEY_CHARS_MAX: usize = 128;
const AGGREGATE_CHARS_MAX: usize = 255;

#[derive(Debug)]
pub struct SimTransaction {
    shared: Shared,
    number: usize,
    ended: bool,
    /// A statement failed, but the transaction and its connection are still usable.
    rejected: bool,
}

/// The result of a COMMIT as the client sees it.
enum CommitResult {
    Committed,
    RolledBack(StoreError),
    Unknown,
}

fn broken(broken: Broken) -> StoreError {
    match broken {
        Broken::Deadlock => StoreError::Contended("deadlock".into()),
        Broken::Connection => StoreError::Unavailable("connection reset".into()),
    }
}

impl SimTransaction {
    pub fn begin(shared: &Shared) -> Self {
        let mut state = shared.state();
        let process = state.running.0;
        let incarnation = state.processes.get(process).map_or(0, |process| process.incarnation);
        let number = state.tables.begin((process, incarnation));
        if number >= state.serials.len() {
            state.serials.resize(number + 1, 0);
        }
        drop(state);
        Self { shared: shared.clone(), number, ended: false, rejected: false }
    }

    /// Simulates sending a statement to the server, which may fail with an injected fault.
    async fn statement(&mut self, writes: bool) -> Result<(), StoreError> {
        self.shared.trip().await;
        let mut state = self.shared.state();
        if let Some(reason) = state.tables.transaction(self.number).broken {
            return Err(broken(reason));
        }
        let breaks = if state.inject(Fault::LostSessions, 3) {
            Some(Broken::Connection)
        } else {
            state.inject(Fault::InboxDeadlocks, 3).then_some(Broken::Deadlock)
        };
        if let Some(reason) = breaks {
            state.note("transaction is aborted", None, self.number as u64);
            state.log.met.meet_if(reason == Broken::Connection, Met::ConnectionLost);
            state.break_transaction(self.number, reason);
            return Err(broken(reason));
        }
        if writes && state.log.now < state.read_only_until {
            state.log.met.meet(Met::ReadOnly);
            return Err(StoreError::Unavailable("read-only".into()));
        }
        Ok(())
    }

    /// Acquires a lock. Returns true if the transaction had to wait.
    async fn lock(&self, key: LockKey) -> Result<bool, StoreError> {
        let mut ticket = None;
        poll_fn(|context| self.poll_lock(&key, &mut ticket, context)).await
    }

    fn poll_lock(
        &self,
        key: &LockKey,
        ticket: &mut Option<u64>,
        context: &mut Context<'_>,
    ) -> Poll<Result<bool, StoreError>> {
        let mut state = self.shared.state();
        if let Some(waited) = *ticket
            && !state.free
        {
            match state.woken(waited) {
                None => return Poll::Pending,
                Some(Wake::Go | Wake::Victim) => {}
                Some(Wake::TimedOut) => {
                    state.tables.locks.cancel_wait(self.number);
                    state.log.met.meet(Met::LockWaitTimeout);
                    state.note("lock wait timeout", None, self.number as u64);
                    return Poll::Ready(Err(StoreError::Contended("lock wait timeout".into())));
                }
            }
        }
        if let Some(reason) = state.tables.transaction(self.number).broken {
            return Poll::Ready(Err(broken(reason)));
        }

        let mut lock_result = state.tables.locks.request(self.number, key);
        if let LockResult::Deadlock(other) = lock_result {
            state.log.met.meet(Met::Deadlock);
            state.note("deadlock", None, other as u64);
            if state.free || state.draw.chance(50) || !break_waiter(&mut state, other) {
                state.break_transaction(self.number, Broken::Deadlock);
                return Poll::Ready(Err(broken(Broken::Deadlock)));
            }
            lock_result = state.tables.locks.request(self.number, key);
        }

        match lock_result {
            LockResult::Granted => Poll::Ready(Ok(ticket.is_some())),
            LockResult::Busy(holder) | LockResult::Deadlock(holder) => {
                if ticket.is_none() {
                    state.note("waits for a lock", None, holder as u64);
                    let orphan = state.tables.transaction(holder).orphan;
                    state.log.met.meet_if(orphan, Met::OrphanHeldLock);
                    state.log.met.meet_if(matches!(key, LockKey::Marker(_)), Met::MarkerWait);
                }
                *ticket = Some(self.wait(&mut state, key, context));
                Poll::Pending
            }
        }
    }

    fn wait(&self, state: &mut State, key: &LockKey, context: &Context<'_>) -> u64 {
        if state.free {
            let waker = Some(context.waker().clone());
            state.tables.locks.wait(self.number, key.clone(), 0, waker);
            return 0;
        }
        let ticket = state.await_ticket();
        let task = state.running.1;
        let longest = if state.inject(Fault::InboxLockWaits, 20) { 300 } else { LOCK_WAIT_MILLIS };
        state.tables.locks.wait(self.number, key.clone(), ticket, None);
        let timeout = state.span(longest);
        state.schedule(timeout, Alarm::Wake { task, ticket, wake: Wake::TimedOut });
        ticket
    }

    async fn add_points(&mut self, sql: &str, values: &[Value]) -> Result<u64, StoreError> {
        let [points, user, conditions @ ..] = values else { return Err(unknown_statement(sql)) };
        let holds = match (&sql[AWARD.len()..], conditions) {
            ("", []) => true,
            (" AND ? = ? AND COALESCE(?, 'none') = 'none'", [left, right, null]) => {
                left == right && *null == Value::Null
            }
            _ => return Err(unknown_statement(sql)),
        };
        let points = number(points)?;
        let user = number(user)?;
        if !holds || !self.shared.state().tables.accounts.contains_key(&user) {
            self.shared.state().missed_users.push(user);
            return Ok(0);
        }
        self.lock(LockKey::Account(user)).await?;
        self.shared.state().tables.transaction(self.number).points.push((user, points));
        Ok(1)
    }

    fn enter(&mut self, values: &[Value]) -> Result<u64, StoreError> {
        let mut numbers = [0; 5];
        for (place, value) in numbers.iter_mut().zip(values) {
            *place = number(value)?;
        }
        let [order, user, amount, stream, version] = numbers;
        let mut state = self.shared.state();
        if let Some(error) = state.rejection(order) {
            self.rejected = true;
            return Err(error);
        }
        if state.log.now < state.broken_until {
            state.rejected_orders.push(order);
            let missing = StoreError::Data("unknown column amount".into());
            return if state.broken_how == 1 { Err(missing) } else { Ok(0) };
        }
        if amount > AMOUNT_MAX {
            state.rejected_orders.push(order);
            return Err(StoreError::Data(format!("amount of order {order} is out of range")));
        }
        state.rejections.accepted_at = state.log.now;
        let entry = Entry { order, user, amount, stream, version };
        state.tables.transaction(self.number).entries.push(entry);
        Ok(1)
    }

    /// Runs the server side of COMMIT.
    fn conclude(&mut self) -> CommitResult {
        self.ended = true;
        let mut state = self.shared.state();
        let number = self.number;
        match state.tables.transaction(number).broken {
            // After a deadlock there is nothing left to commit, and the server still answers OK.
            Some(Broken::Deadlock) => {
                state.discard(number);
                return CommitResult::Committed;
            }
            Some(Broken::Connection) => {
                state.lost_commit(number, false);
                state.discard(number);
                return CommitResult::Unknown;
            }
            None => {}
        }

        if state.inject(Fault::RolledBackCommits, 6) {
            state.log.met.meet(Met::CommitRolledBack);
            state.note("commit is rolled back", None, number as u64);
            state.discard(number);
            let error = if state.draw.chance(50) {
                StoreError::Contended("deadlock".into())
            } else {
                StoreError::Unavailable("shutting down".into())
            };
            return CommitResult::RolledBack(error);
        }

        if !state.inject(Fault::LostInboxCommits, 12) {
            state.apply(number);
            return CommitResult::Committed;
        }

        match state.draw.below(3) {
            0 => {
                state.lost_commit(number, true);
                state.apply(number);
            }
            1 => {
                state.lost_commit(number, false);
                state.discard(number);
            }
            // A slow server applies the COMMIT after the client has stopped waiting.
            _ => {
                state.lost_commit(number, true);
                let delay = state.span(2_500);
                let serial = state.serials[number];
                state.schedule(delay, Alarm::LateCommit { transaction: number, serial });
            }
        }
        state.note("commit reply is lost", None, number as u64);
        CommitResult::Unknown
    }
}

/// Makes another transaction the deadlock victim. Returns false if that transaction is not waiting.
fn break_waiter(state: &mut State, transaction: usize) -> bool {
    let Some(waiter) = state.tables.locks.cancel_wait(transaction) else { return false };
    state.break_transaction(transaction, Broken::Deadlock);
    state.wake_soon(waiter.ticket, Wake::Victim);
    true
}

fn unknown_statement(sql: &str) -> StoreError {
    StoreError::Schema(format!("no table for {sql}"))
}

fn number(value: &Value) -> Result<i64, StoreError> {
    let number = match value {
        Value::Integer(number) => i64::try_from(*number).ok(),
        Value::Decimal(text) => text.parse().ok(),
        Value::Null | Value::Text(_) | Value::Boolean(_) | Value::Timestamp(_) | Value::Json(_) => None,
    };
    number.ok_or_else(|| StoreError::Data("expected a 64-bit integer".into()))
}

fn stored(operation: &Operation) -> StoredMarker {
    let (columns, fingerprint) = match &operation.comparison {
        Comparison::Columns(columns) => {
            let text = |value: &Value| (*value != Value::Null).then(|| value.text());
            (columns.iter().map(|one| (one.column.clone(), text(&one.value))).collect(), None)
        }
        Comparison::Fingerprint(digest) => (std::collections::BTreeMap::new(), Some(digest.clone())),
    };
    StoredMarker {
        event_id: operation.event_id.as_ref().map(ToString::to_string),
        columns,
        fingerprint,
        comparison_version: Some(operation.comparison_version),
    }
}

impl InboxTransaction for SimTransaction {
    async fn mark(&mut self, operation: &Operation) -> Result<Mark, StoreError> {
        self.statement(true).await?;
        if operation.key.chars().count() > KEY_CHARS_MAX {
            return Err(StoreError::Data("business_key is longer than its column".into()));
        }

        let key = place(&operation.consumer, &operation.key);
        let (committed, unique) = {
            let state = self.shared.state();
            (state.tables.markers.contains_key(&key), state.guards(StoreGuard::MarkerUnique))
        };
        // The unique index decides, so wait while another open transaction holds the key.
        let waited = unique && !committed && self.lock(LockKey::Marker(key.clone())).await?;

        let mut state = self.shared.state();
        let fact = state.fact_of(operation.event_id.as_ref().map(consign_core::event::EventId::as_str));
        let taken = (unique && state.tables.markers.contains_key(&key))
            || state.tables.transaction(self.number).markers.iter().any(|(own, _)| *own == key);
        state.note(
            if taken { "marker already exists" } else { "inserts a marker" },
            fact,
            self.number as u64,
        );
        state.log.met.meet_if(waited && taken, Met::WaitEndedTaken);
        state.log.met.meet_if(waited && !taken, Met::WaitEndedFree);

        if taken {
            return Ok(Mark::Taken);
        }
        state.tables.transaction(self.number).markers.push((key, stored(operation)));
        Ok(Mark::Inserted)
    }

    async fn lock_progress(
        &mut self,
        consumer: &str,
        aggregates: &[&str],
    ) -> Result<Vec<Option<Progress>>, StoreError> {
        self.statement(false).await?;
        let mut found = Vec::with_capacity(aggregates.len());
        for aggregate in aggregates {
            if aggregate.chars().count() > AGGREGATE_CHARS_MAX {
                return Err(StoreError::Data("aggregate is longer than its column".into()));
            }
            let key = place(consumer, aggregate);
            let lock = LockKey::Progress(key.clone());
            // A row that does not exist cannot be locked.
            let exists = {
                let state = self.shared.state();
                state.tables.progress.contains_key(&key) || state.tables.locks.is_held(&lock)
            };
            if exists && self.shared.state().guards(StoreGuard::ProgressLock) {
                self.lock(lock).await?;
            }
            found.push(self.shared.state().tables.progress.get(&key).cloned());
        }
        Ok(found)
    }

    async fn save_progress(&mut self, consumer: &str, advances: &[Advance<'_>]) -> Result<(), StoreError> {
        self.statement(true).await?;
        for advance in advances {
            let key = place(consumer, advance.aggregate);
            self.lock(LockKey::Progress(key.clone())).await?;
            let mut state = self.shared.state();
            let unique = state.guards(StoreGuard::FirstStepUnique);
            if unique && advance.first && state.tables.progress.contains_key(&key) {
                state.log.met.meet(Met::FirstStepRace);
                return Err(StoreError::Contended("another transaction inserted the first version".into()));
            }
            state.tables.transaction(self.number).progress.push((key, advance.progress.clone()));
        }
        Ok(())
    }

    async fn execute_each(
        &mut self,
        statement: &Statement,
        values: &[&[Value]],
    ) -> Result<Vec<u64>, EachError> {
        // When rows are merged into one statement, an error does not identify the failing row.
        let merged = values.len() > 1 && {
            let mut state = self.shared.state();
            !state.free && state.draw.chance(60)
        };
        let mut rows = Vec::with_capacity(values.len());
        for (at, values) in values.iter().enumerate() {
            let matched = self.execute(statement.sql(), values).await;
            let matched = matched.map_err(|error| {
                let refused = matches!(error, StoreError::Data(_));
                self.shared.state().log.met.meet_if(merged && refused, Met::Halved);
                EachError { at: (!merged).then_some(at), error }
            });
            rows.push(matched?);
        }
        Ok(rows)
    }

    async fn execute(&mut self, sql: &str, values: &[Value]) -> Result<u64, StoreError> {
        self.statement(true).await?;
        if sql.starts_with(AWARD) {
            self.add_points(sql, values).await
        } else if sql == ENTER && values.len() == 5 {
            self.enter(values)
        } else {
            Err(unknown_statement(sql))
        }
    }

    async fn only_statement_failed(&mut self) -> bool {
        self.rejected && self.statement(false).await.is_ok()
    }

    async fn purge_cutoff(&mut self, _: &str) -> Result<Option<Duration>, StoreError> {
        self.statement(false).await?;
        Ok(self.shared.state().purges.cutoff())
    }

    async fn commit(mut self) -> Result<(), CommitError> {
        self.shared.trip().await;
        let result = self.conclude();
        self.shared.trip().await;
        match result {
            CommitResult::Committed => Ok(()),
            CommitResult::RolledBack(error) => Err(CommitError::RolledBack(error)),
            CommitResult::Unknown => {
                Err(CommitError::Unknown(StoreError::CommitUnknown("connection lost".into())))
            }
        }
    }

    async fn rollback(mut self) -> Result<(), StoreError> {
        self.shared.trip().await;
        self.ended = true;
        let mut state = self.shared.state();
        let lost = state.tables.transaction(self.number).broken == Some(Broken::Connection);
        state.note("rolls back", None, self.number as u64);
        state.discard(self.number);
        if lost { Err(broken(Broken::Connection)) } else { Ok(()) }
    }
}

impl Drop for SimTransaction {
    /// Simulates a disconnect, which the server detects after a delay.
    fn drop(&mut self) {
        if self.ended {
            return;
        }
        let mut state = self.shared.state();
        if state.free {
            return state.discard(self.number);
        }
        state.tables.transaction(self.number).orphan = true;
        let slow = state.inject(Fault::SlowDisconnects, 40);
        let delay = state.span(if slow { 4_000 } else { 5 });
        let serial = state.serials[self.number];
        state.schedule(delay, Alarm::Notice { transaction: self.number, serial });
    }
}
