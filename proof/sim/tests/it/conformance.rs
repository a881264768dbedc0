//! Runs the store conformance suites against the simulated outbox, which must behave like a real one.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use consign_conformance::ordered::{OrderedFixture, OrderedRow};
use consign_conformance::store::{NewRow, StoreCapabilities, StoreFixture, StoredRow};
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::lease::{ClaimRequest, Renewal};
use consign_core::ports::{Claimed, OutboxStore, StoreError};
use consign_core::relay::{DeadHead, Order, RelaySettings};
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use consign_core::time::Monotonic;
use consign_sim::log::RunLog;
use consign_sim::store::{Row, RowKind, SimStore, Status};

consign_conformance::store_suite!(simulated_outbox, SimulatedOutbox, ());
consign_conformance::ordered_suite!(simulated_ordered_outbox, SimulatedOutbox, ());

/// The time that each claim adds to the table's clock, which does not advance on its own.
const TICK: Duration = Duration::from_millis(10);

struct Table {
    store: SimStore,
    log: RunLog,
}

/// A handle through which several relays use one table.
#[derive(Clone)]
pub struct Shared(Arc<Mutex<Table>>);

impl Shared {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl OutboxStore for Shared {
    async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let Table { store, log } = &mut *self.table();
        log.now = log.now.plus(TICK);
        Ok(store.claim(log, &request))
    }

    async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        let Table { store, log } = &mut *self.table();
        Ok(store.settle(log, batch))
    }

    async fn renew(&self, renewal: &Renewal) -> Result<Vec<bool>, StoreError> {
        let Table { store, log } = &mut *self.table();
        Ok(store.renew(log, renewal))
    }

    async fn sweep(&self, request: SweepRequest) -> Result<Swept, StoreError> {
        let Table { store, log } = &mut *self.table();
        Ok(store.sweep(log, request))
    }

    async fn share_trouble(&self, notes: &[SystemicFailureNote]) -> Result<Vec<SystemicFailure>, StoreError> {
        let Table { store, log } = &mut *self.table();
        log.now = log.now.plus(TICK);
        Ok(store.share_trouble(log.now, log.now, notes))
    }
}

pub struct SimulatedOutbox(Shared);

impl SimulatedOutbox {
    /// Calls `act` with the row and the database's time. Returns `None` if the row does not exist.
    fn with_row<T>(&self, id: &str, act: impl FnOnce(&mut Row, Monotonic) -> T) -> Option<T> {
        let Table { store, log } = &mut *self.0.table();
        let number = store.find(&EventId::stored(id))?;
        let clock = store.clock(log.now);
        let row = store.row_mut(number);
        (row.status != Status::Purged).then(|| act(row, clock))
    }
}

fn status(word: &str) -> Status {
    let all = [Status::New, Status::Sending, Status::Sent, Status::Dead, Status::Discarded];
    all.into_iter().find(|status| status.word() == word).expect("the status name is valid")
}

fn moment(clock: Monotonic, millis: i64) -> Monotonic {
    let span = Duration::from_millis(millis.unsigned_abs());
    if millis < 0 { clock.minus(span) } else { clock.plus(span) }
}

fn millis(clock: Monotonic, moment: Monotonic) -> i64 {
    let ahead = moment.since(clock);
    let behind = clock.since(moment);
    i64::try_from(ahead.as_millis()).unwrap() - i64::try_from(behind.as_millis()).unwrap()
}

impl StoreFixture for SimulatedOutbox {
    type Kind = ();
    type Store = Shared;
    type Lock = String;

    async fn fresh((): ()) -> Self {
        let store = SimStore::new(&RelaySettings::default(), None);
        let log = RunLog::new(Monotonic::new(Duration::from_secs(1_000)), false);
        Self(Shared(Arc::new(Mutex::new(Table { store, log }))))
    }

    fn capabilities(&self) -> StoreCapabilities {
        StoreCapabilities {
            skip_locked: true,
            exact_payload: true,
            exact_json_text: true,
            escaped_nul: true,
            keeps_sent: true,
            full_table: false,
            keeps_outcome: true,
        }
    }

    fn store(&self) -> Shared {
        self.0.clone()
    }

    async fn another_store(&self) -> Shared {
        self.0.clone()
    }

    async fn insert(&self, new: NewRow) -> Result<(), String> {
        let Table { store, log } = &mut *self.0.table();
        let clock = store.clock(log.now);
        let kind = if new.id.is_empty() { RowKind::Malformed } else { RowKind::Plain };
        let mut row = Row::new(store.rows().len(), kind, 0, 0);
        row.given = Some(Event {
            id: EventId::stored(new.id),
            aggregate: Aggregate { id: Some(new.aggregate_id.to_string()), ..Aggregate::default() },
            event_type: new.event_type,
            business_key: None,
            payload: new.payload.map(Bytes::from),
            headers: Vec::new(),
            destination: None,
            route_key: None,
            created_at_micros: Some(1),
        });
        row.status = status(new.status);
        row.attempts = new.attempts;
        row.created_at = clock;
        row.available_at = moment(clock, new.due_in_millis);
        store.insert(row);
        Ok(())
    }

    async fn row(&self, id: &str) -> Option<StoredRow> {
        self.with_row(id, |row, clock| StoredRow {
            status: row.status.word().into(),
            attempts: row.attempts,
            token: row.token.map(|token| format!("{token:032x}")),
            leased: row.token.is_some(),
            due_in_millis: millis(clock, row.available_at),
            last_error: None,
        })
    }

    async fn delete(&self, id: &str) {
        self.with_row(id, |row, _| row.status = Status::Purged);
    }

    async fn expire_lease(&self, id: &str) {
        self.with_row(id, |row, clock| row.locked_until = clock.minus(Duration::from_secs(1)));
    }

    async fn make_due(&self, id: &str) {
        self.with_row(id, |row, clock| row.available_at = clock.minus(Duration::from_secs(1)));
    }

    async fn lock(&self, id: &str) -> String {
        self.with_row(id, |row, _| row.locked = true);
        id.to_owned()
    }

    async fn unlock(&self, lock: String) {
        self.with_row(&lock, |row, _| row.locked = false);
    }

    async fn open_transactions(&self) -> u32 {
        // Each simulated transaction is one atomic step.
        0
    }
}

impl OrderedFixture for SimulatedOutbox {
    type Kind = ();
    type Store = Shared;

    async fn fresh((): ()) -> Self {
        <Self as StoreFixture>::fresh(()).await
    }

    fn full(&self) -> bool {
        false
    }

    fn wakes_followers(&self) -> bool {
        false
    }

    async fn store(&self, dead: DeadHead) -> Shared {
        self.0.table().store.set_order(Order::PerAggregate { dead });
        self.0.clone()
    }

    async fn append(&self, rows: &[OrderedRow]) {
        let Table { store, log } = &mut *self.0.table();
        let clock = store.clock(log.now);
        for new in rows {
            let kind = if new.attempts < 0 { RowKind::Malformed } else { RowKind::Plain };
            let mut row = Row::new(store.rows().len(), kind, 0, 0);
            row.aggregate = new.aggregate.as_ref().map(|id| id.parse().expect("aggregates are numbers"));
            row.given = Some(Event {
                id: EventId::stored(new.id.clone()),
                aggregate: Aggregate { id: new.aggregate.clone(), ..Aggregate::default() },
                event_type: "OrderPaid".into(),
                business_key: None,
                payload: Some(Bytes::from_static(b"{}")),
                headers: Vec::new(),
                destination: None,
                route_key: None,
                created_at_micros: Some(1),
            });
            row.status = status(new.status);
            row.created_at = clock;
            row.available_at = moment(clock, new.due_in_millis);
            store.insert(row);
        }
    }

    async fn status(&self, id: &str) -> String {
        self.with_row(id, |row, _| row.status.word().to_owned()).expect("the row exists")
    }

    async fn set_status(&self, id: &str, word: &str) {
        self.with_row(id, |row, _| row.status = status(word));
    }

    async fn due_in_millis(&self, id: &str) -> i64 {
        self.with_row(id, |row, clock| millis(clock, row.available_at)).expect("the row exists")
    }

    async fn set_due(&self, id: &str, millis: i64) {
        self.with_row(id, |row, clock| row.available_at = moment(clock, millis));
    }

    async fn expire_lease(&self, id: &str) {
        StoreFixture::expire_lease(self, id).await;
    }
}
