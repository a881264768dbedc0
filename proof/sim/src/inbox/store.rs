//! Implements the `InboxStore` and `Parking` ports on the in-memory tables.

use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::operation::{Operation, StoredMarker};
use consign_core::ports::{
    DeadDelivery, FollowerSearch, Holder, InboxStore, NEVER_DUE, ParkDelivery, ParkReason, ParkedDelivery,
    Parking, StoreError,
};

use crate::guard::StoreGuard;
use crate::options::Fault;

use super::shared::{Shared, State};
use super::situations::Met;
use super::tables::{Conflict, Dead, Parked, place};
use super::transaction::SimTransaction;

#[derive(Clone, Debug)]
pub struct SimInbox(pub Shared);

/// The result of a single-statement transaction.
enum Autocommit {
    Fails(StoreError),
    /// The statement is applied, but the reply is lost.
    Lost,
    Applied,
}

fn draw_autocommit(state: &mut State) -> Autocommit {
    if state.log.now < state.read_only_until {
        state.log.met.meet(Met::ReadOnly);
        return Autocommit::Fails(StoreError::Unavailable("read-only".into()));
    }
    if state.inject(Fault::LostSessions, 4) {
        return Autocommit::Fails(StoreError::Unavailable("connection reset".into()));
    }
    if state.inject(Fault::LostInboxCommits, 10) {
        return if state.draw.chance(60) { Autocommit::Lost } else { Autocommit::Fails(lost()) };
    }
    Autocommit::Applied
}

fn lost() -> StoreError {
    StoreError::CommitUnknown("connection lost".into())
}

impl SimInbox {
    /// Runs a change in its own transaction.
    async fn change<T>(&self, change: impl FnOnce(&mut State) -> T + Send) -> Result<T, StoreError> {
        self.0.trip().await;
        let (changed, replied) = {
            let mut state = self.0.state();
            match draw_autocommit(&mut state) {
                Autocommit::Fails(error) => return Err(error),
                Autocommit::Lost => (change(&mut state), false),
                Autocommit::Applied => (change(&mut state), true),
            }
        };
        self.0.trip().await;
        if replied { Ok(changed) } else { Err(lost()) }
    }

    async fn read<T>(&self, read: impl FnOnce(&State) -> T + Send) -> Result<T, StoreError> {
        self.0.trip().await;
        let mut state = self.0.state();
        if state.inject(Fault::LostSessions, 3) {
            return Err(StoreError::Unavailable("connection reset".into()));
        }
        Ok(read(&state))
    }
}

fn marker(state: &State, operation: &Operation) -> Option<StoredMarker> {
    let mut marker = state.tables.markers.get(&place(&operation.consumer, &operation.key))?.clone();
    for column in operation.marker_columns() {
        if !marker.columns.contains_key(column) {
            marker.columns.insert(column.to_owned(), None);
        }
    }
    Some(marker)
}

impl InboxStore for SimInbox {
    type Transaction = SimTransaction;

    async fn begin(&self) -> Result<SimTransaction, StoreError> {
        self.0.trip().await;
        if self.0.state().inject(Fault::LostSessions, 3) {
            return Err(StoreError::Unavailable("connection refused".into()));
        }
        Ok(SimTransaction::begin(&self.0))
    }

    async fn marker(&self, operation: &Operation) -> Result<Option<StoredMarker>, StoreError> {
        self.read(|state| marker(state, operation)).await
    }

    async fn markers(&self, operations: &[&Operation]) -> Result<Vec<Option<StoredMarker>>, StoreError> {
        self.read(|state| operations.iter().map(|operation| marker(state, operation)).collect()).await
    }

    async fn record_conflict(
        &self,
        operation: &Operation,
        message: &Message,
        _: &StoredMarker,
    ) -> Result<(), StoreError> {
        let key = place(&operation.consumer, &operation.key);
        let content = operation.comparison.text();
        self.change(|state| {
            let fact = state.fact_of(message.id.as_deref());
            state.note("records a conflict", fact, 0);
            let conflict = state.tables.conflicts.entry((key, content)).or_insert_with(|| Conflict {
                consumer: operation.consumer.clone(),
                key: operation.key.clone(),
                count: 0,
                message_id: message.id.clone(),
            });
            conflict.count += 1;
            let again = conflict.count > 1;
            state.log.met.meet(Met::ConflictRecorded);
            state.log.met.meet_if(again, Met::ConflictAgain);
        })
        .await
    }

    async fn record_dead(&self, dead: &DeadDelivery<'_>) -> Result<(), StoreError> {
        self.change(|state| {
            let fact = state.fact_of(dead.message.id.as_deref());
            state.note("records a dead delivery", fact, 0);
            let consumer = dead.consumer.to_owned();
            let message_id = dead.message.id.clone();
            let now = state.log.now;
            state.tables.dead.push(Dead { consumer, message_id, open_since: Some(now) });
            if dead.aggregate.is_some() && state.guards(StoreGuard::DeadLetterPlace) {
                let place = ParkDelivery {
                    consumer: dead.consumer,
                    business_key: dead.business_key,
                    message: dead.message,
                    reason: ParkReason::Dead,
                    detail: dead.reason,
                    attempts: dead.message.delivery_count,
                    step: None,
                    aggregate: dead.aggregate,
                    delay: NEVER_DUE,
                };
                state.tables.park(&place, now, true);
            }
            state.check_dead(fact);
        })
        .await
    }
}

impl Parking for SimInbox {
    async fn park(&self, parked: &ParkDelivery<'_>) -> Result<(), StoreError> {
        let done = self
            .change(|state| {
                let fact = state.fact_of(parked.message.id.as_deref());
                state.note("is parked", fact, u64::from(parked.attempts));
                let again = state.tables.park(parked, state.log.now, state.guards(StoreGuard::ParkEndsLease));
                state.log.met.meet_if(again, Met::ParkedTwice);
            })
            .await;
        if let Err(StoreError::CommitUnknown(_)) = &done {
            let mut state = self.0.state();
            let parked = state.tables.parked.iter().any(|row| row.message.id == parked.message.id);
            state.log.met.meet_if(parked, Met::ParkUnknown);
        }
        done
    }

    async fn due(
        &self,
        consumer: &str,
        limit: u32,
        lease: Duration,
    ) -> Result<Vec<ParkedDelivery>, StoreError> {
        self.change(|state| {
            let waits_here = state.guards(StoreGuard::StepWaitsHere);
            let due = state.tables.due(consumer, limit, lease, state.log.now, waits_here);
            for parked in &due {
                let fact = state.fact_of(parked.message.id.as_deref());
                state.has(fact);
                let overdue = state.tables.parked.iter().any(|row| row.id == parked.id && row.overdue);
                state.overdue.extend(fact.filter(|_| overdue).map(|fact| (state.running_process(), fact)));
            }
            due
        })
        .await
    }

    async fn followers_in_turn(
        &self,
        search: FollowerSearch<'_>,
        limit: u32,
        lease: Duration,
    ) -> Result<Vec<ParkedDelivery>, StoreError> {
        self.change(|state| {
            let leased = state.tables.followers_in_turn(search.consumer, limit, lease, state.log.now);
            for parked in &leased {
                state.has(state.fact_of(parked.message.id.as_deref()));
            }
            leased
        })
        .await
    }

    async fn holders(&self, consumers: &[String], aggregates: &[&str]) -> Result<Vec<Holder>, StoreError> {
        // The simulator has one consumer for each queue.
        let consumer = &consumers[0];
        self.read(|state| aggregates.iter().flat_map(|it| state.tables.holders(consumer, it)).collect()).await
    }

    async fn unpark(&self, ids: &[i64], lease_token: &str) -> Result<usize, StoreError> {
        self.change(|state| {
            let checks_lease = state.guards(StoreGuard::UnparkLease);
            let mut deleted = 0;
            for &id in ids {
                let Some(row) = state.tables.unpark(id, lease_token, checks_lease) else {
                    let taken = state.tables.parked.iter().any(|row| row.id == id && row.lease.is_some());
                    state.log.met.meet_if(taken, Met::ParkedLeaseLost);
                    continue;
                };
                let fact = state.fact_of(row.message.id.as_deref());
                state.note("is unparked", fact, 0);
                state.check_gone(fact, "a parked delivery was removed");
                deleted += 1;
            }
            deleted
        })
        .await
    }

    async fn remove_copy(&self, consumer: &str, message: &Message) -> Result<(), StoreError> {
        self.change(|state| {
            let is_copy = |row: &Parked| row.consumer == consumer && row.message.id == message.id;
            let Some(at) = state.tables.parked.iter().position(is_copy) else { return };
            state.tables.parked.remove(at);
            let fact = state.fact_of(message.id.as_deref());
            state.note("loses its parked copy", fact, 0);
            state.check_gone(fact, "a parked copy was removed");
        })
        .await
    }

    async fn give_back(&self, id: i64, lease_token: &str) -> Result<(), StoreError> {
        self.change(|state| state.tables.give_back(id, lease_token)).await
    }

    async fn release(&self, consumer: &str) -> Result<bool, StoreError> {
        self.change(|state| state.tables.release(consumer, state.log.now)).await.map(|()| false)
    }

    async fn adopt(&self, unhandled: &str, consumer: &str, event_types: &[String]) -> Result<(), StoreError> {
        self.change(|state| state.tables.adopt(unhandled, consumer, event_types, state.log.now)).await
    }
}
