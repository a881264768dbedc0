//! The producers. Each transaction writes business rows, outbox rows and a ledger of committed events.
//!
//! Some transactions are rolled back on purpose, and their events must never be delivered. After an error,
//! the outcome of COMMIT is unknown, so the producer looks it up in the ledger. Each producer has aggregates of its
//! own, so the events of an aggregate commit in the order of their numbers.
//!
//! With a source table, the producers write Debezium's columns. Some of their transactions end late, and half of
//! those use a two-phase commit (XA). In tenants mode, each transaction writes to the table of a random tenant.
//!
//! In exclusive mode, only `sequence` gives the order: the ids are scattered, and one statement has several events of an
//! aggregate. Some payloads are large, and some transactions end late.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use consign_testkit::random::Random;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::collector::TRACEPARENT;
use crate::database::Database;
use crate::fleet::Mode;
use crate::tenants::{self, Tenant};

pub const EVENT_TYPE: &str = "OrderPaid";
pub const SECOND_EVENT_TYPE: &str = "ReceiptRequested";
/// An event of the second type has this prefix before the id of the event that it accompanies.
pub const SECOND_ID_PREFIX: &str = "second-";
/// An odd number, so that the second type occurs in each of a writer's four aggregates in the table of promises.
const SECOND_ONE_IN: u64 = 9;
/// One event of the second type in so many has its own aggregate, so that no waiting event precedes it.
const UNRELATED_ONE_IN: u64 = 5;
const WRITERS: u64 = 4;
const AGGREGATES_PER_WRITER: u64 = 25;
/// Maximum number of events per transaction.
const EVENTS_MAX: u64 = 20;
const ROLLED_BACK_ONE_IN: u64 = 40;
/// In exclusive mode, so many consecutive events belong to one aggregate.
const RUN_LENGTH: u64 = 3;
/// In exclusive mode, one payload in so many has [`PADDING_BYTES`], which a relay reads with a separate statement.
const LARGE_ONE_IN: u64 = 50;
const PADDING_BYTES: usize = 5000;
/// With a leader, one transaction in so many ends only after [`LATE`]. With a source table, as many roll back.
const LATE_ONE_IN: u64 = 10;
const LATE: Duration = Duration::from_millis(300);
const PAUSE: Duration = Duration::from_millis(50);
/// Number of steps in which a grant is released.
const SLICES: u32 = 20;

/// The events that the producers write.
#[derive(Clone, Copy)]
pub struct Shape {
    /// Replaces the mode's table. The producers then write only an id, an aggregate, a type and a payload.
    pub table: Option<&'static str>,
    pub aggregates_per_writer: u64,
    /// One payload in so many has [`PADDING_BYTES`].
    pub large_one_in: Option<u64>,
    pub second_type: SecondType,
}

/// Whether one event in [`SECOND_ONE_IN`] is followed by one of [`SECOND_EVENT_TYPE`], which the ledger omits.
#[derive(Clone, Copy)]
pub enum SecondType {
    Absent,
    /// Both events have the same aggregate, except for one pair in [`UNRELATED_ONE_IN`].
    SharedAggregates,
    OwnAggregates,
}

impl SecondType {
    /// Returns the aggregate of the event that follows the event `number` of `aggregate`, if one does.
    fn aggregate_after(self, number: u64, aggregate: &str) -> Option<String> {
        let is_shared = match self {
            Self::Absent => return None,
            Self::SharedAggregates => !number.is_multiple_of(SECOND_ONE_IN * UNRELATED_ONE_IN),
            Self::OwnAggregates => false,
        };
        number
            .is_multiple_of(SECOND_ONE_IN)
            .then(|| if is_shared { aggregate.into() } else { number.to_string() })
    }
}

/// The producer tasks, which write only as many events as [`Load::grant`] allows.
pub struct Load {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

struct Shared {
    database: Database,
    mode: Mode,
    shape: Shape,
    permits: Semaphore,
    next: AtomicU64,
    granted: AtomicU64,
    rolled_back: AtomicU64,
    unknown: AtomicU64,
    /// Event numbers that are known to be committed.
    committed: Mutex<Vec<u64>>,
    /// The tenants whose tables exist. It is empty in the other modes.
    tenants: Mutex<Vec<Tenant>>,
}

/// The aggregates and the table that a transaction writes to.
#[derive(Clone, Copy)]
struct Target {
    writer: u64,
    tenant: Option<Tenant>,
}

impl Load {
    pub fn start(database: Database, mode: Mode, random: &mut Random) -> Self {
        let shape = Shape {
            table: None,
            aggregates_per_writer: AGGREGATES_PER_WRITER,
            large_one_in: (mode == Mode::Exclusive).then_some(LARGE_ONE_IN),
            second_type: SecondType::Absent,
        };
        Self::start_shaped(database, mode, shape, random)
    }

    pub fn start_shaped(database: Database, mode: Mode, shape: Shape, random: &mut Random) -> Self {
        let shared = Arc::new(Shared {
            database,
            mode,
            shape,
            permits: Semaphore::new(0),
            next: AtomicU64::new(1),
            granted: AtomicU64::new(0),
            rolled_back: AtomicU64::new(0),
            unknown: AtomicU64::new(0),
            committed: Mutex::default(),
            tenants: Mutex::new(if mode == Mode::Tenants { tenants::INITIAL.into() } else { Vec::new() }),
        });
        let mut tasks = JoinSet::new();
        for writer in 0..WRITERS {
            tasks.spawn(Arc::clone(&shared).write(writer, random.fork()));
        }
        Self { shared, tasks }
    }

    /// Lets the producers write `events` more events, spread over `time`. Returns immediately.
    pub fn grant(&mut self, events: u64, time: Duration) {
        self.shared.granted.fetch_add(events, Ordering::SeqCst);
        let shared = Arc::clone(&self.shared);
        self.tasks.spawn(async move {
            let slices = u64::from(SLICES);
            for slice in 0..slices {
                let share = events * (slice + 1) / slices - events * slice / slices;
                shared.permits.add_permits(usize::try_from(share).expect("a slice of a grant fits in usize"));
                sleep(time / SLICES).await;
            }
        });
    }

    /// Lets the producers write one event in each `interval`, until the result is dropped.
    pub fn grant_steadily(&self, interval: Duration) -> JoinSet<()> {
        let shared = Arc::clone(&self.shared);
        let mut task = JoinSet::new();
        task.spawn(async move {
            loop {
                shared.granted.fetch_add(1, Ordering::SeqCst);
                shared.permits.add_permits(1);
                sleep(interval).await;
            }
        });
        task
    }

    /// Commits further events in one transaction, so that they appear as a backlog. Returns their numbers.
    pub async fn write_at_once(&self, events: u64, random: &mut Random) -> Range<u64> {
        self.write_reserved(self.reserve(events), random).await
    }

    /// Like [`Self::write_at_once`], in the table of this tenant.
    pub async fn write_to_tenant(&self, tenant: Tenant, events: u64, random: &mut Random) -> Range<u64> {
        self.write_transaction(Some(tenant), self.reserve(events), random).await
    }

    /// Returns the numbers of further events, which the caller must pass to [`Self::write_reserved`].
    pub fn reserve(&self, events: u64) -> Range<u64> {
        self.shared.granted.fetch_add(events, Ordering::SeqCst);
        self.shared.numbers(events)
    }

    /// Commits reserved events in one transaction. Returns their numbers.
    pub async fn write_reserved(&self, numbers: Range<u64>, random: &mut Random) -> Range<u64> {
        self.write_transaction(self.shared.pick_tenant(random), numbers, random).await
    }

    async fn write_transaction(
        &self,
        tenant: Option<Tenant>,
        numbers: Range<u64>,
        random: &mut Random,
    ) -> Range<u64> {
        self.shared.commit(Target { writer: WRITERS, tenant }, numbers.clone(), random).await;
        self.shared.committed().extend(numbers.clone());
        numbers
    }

    /// Returns the tenants that the producers write to.
    pub fn tenants(&self) -> Vec<Tenant> {
        self.shared.tenants().clone()
    }

    /// Lets the producers write to the table of a new tenant, which must exist.
    pub fn add_tenant(&self, tenant: Tenant) {
        self.shared.tenants().push(tenant);
    }

    pub fn granted(&self) -> u64 {
        self.shared.granted.load(Ordering::SeqCst)
    }

    /// Returns the lowest event number that no transaction has used yet.
    pub fn next_number(&self) -> u64 {
        self.shared.next.load(Ordering::SeqCst)
    }

    pub fn committed(&self) -> u64 {
        self.shared.committed().len() as u64
    }

    /// Returns the number of events that were rolled back on purpose.
    pub fn rolled_back(&self) -> u64 {
        self.shared.rolled_back.load(Ordering::SeqCst)
    }

    /// Returns the number of commits whose outcome had to be looked up in the ledger.
    pub fn unknown(&self) -> u64 {
        self.shared.unknown.load(Ordering::SeqCst)
    }

    /// Waits until all granted events are committed, and returns their numbers.
    pub async fn finish(&mut self, deadline: Duration) -> Result<Vec<u64>> {
        let end = Instant::now() + deadline;
        while self.committed() < self.granted() {
            anyhow::ensure!(
                Instant::now() < end,
                "the producers did not finish within {deadline:?}: {} of {} events are committed",
                self.committed(),
                self.granted()
            );
            sleep(PAUSE).await;
        }
        self.tasks.shutdown().await;
        Ok(std::mem::take(&mut *self.shared.committed()))
    }
}

impl Shared {
    fn committed(&self) -> std::sync::MutexGuard<'_, Vec<u64>> {
        self.committed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn tenants(&self) -> std::sync::MutexGuard<'_, Vec<Tenant>> {
        self.tenants.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a random tenant in tenants mode, and `None` in the other modes.
    fn pick_tenant(&self, random: &mut Random) -> Option<Tenant> {
        (self.mode == Mode::Tenants).then(|| random.pick(&self.tenants()))
    }

    async fn write(self: Arc<Self>, writer: u64, mut random: Random) {
        loop {
            let mut events = 0;
            let wanted = random.between(1, EVENTS_MAX);
            let Ok(permit) = self.permits.acquire().await else { return };
            permit.forget();
            events += 1;
            while events < wanted {
                let Ok(permit) = self.permits.try_acquire() else { break };
                permit.forget();
                events += 1;
            }
            let target = Target { writer, tenant: self.pick_tenant(&mut random) };
            let has_source_table = self.mode.has_source_table();
            if random.below(if has_source_table { LATE_ONE_IN } else { ROLLED_BACK_ONE_IN }) == 0 {
                let numbers = self.numbers(events);
                // An error also rolls the transaction back.
                if self.insert(target, numbers, false, &mut random).await.is_ok() {
                    self.rolled_back.fetch_add(events, Ordering::SeqCst);
                }
            }
            let numbers = self.numbers(events);
            self.commit(target, numbers.clone(), &mut random).await;
            self.committed().extend(numbers);
        }
    }

    fn numbers(&self, count: u64) -> Range<u64> {
        let first = self.next.fetch_add(count, Ordering::SeqCst);
        first..first + count
    }

    /// Retries until the events are known to be committed.
    async fn commit(&self, target: Target, numbers: Range<u64>, random: &mut Random) {
        while self.insert(target, numbers.clone(), true, random).await.is_err() {
            self.unknown.fetch_add(1, Ordering::SeqCst);
            sleep(PAUSE).await;
            let count = format!("SELECT COUNT(*) FROM ledger WHERE number = {}", numbers.start);
            let found = loop {
                match self.database.number(&count).await {
                    Ok(found) => break found,
                    Err(_) => sleep(PAUSE).await,
                }
            };
            if found == 1 {
                return;
            }
        }
    }

    async fn insert(
        &self,
        Target { writer, tenant }: Target,
        numbers: Range<u64>,
        commit: bool,
        random: &mut Random,
    ) -> sqlx::Result<()> {
        let has_source_table = self.mode.has_source_table();
        let is_exclusive = self.mode == Mode::Exclusive;
        let id =
            |number| if self.mode.has_leader() { scattered_id(number) } else { format!("e-{number:09}") };
        let (table, rest) = if let Some(table) = self.shape.table {
            (format!("{table} (event_id, aggregate_id, event_type, payload)"), String::new())
        } else if has_source_table {
            ("outboxevent (id, aggregateid, type, payload, aggregatetype)".into(), ", 'Order'".into())
        } else if is_exclusive {
            let headers = format!(r#", '{{"traceparent": "{TRACEPARENT}"}}'"#);
            ("outbox_event (event_id, aggregate_id, event_type, payload, headers)".into(), headers)
        } else {
            let table = tenant.map_or_else(|| "outbox_event".into(), tenants::table);
            (
                format!(
                    "{table} (event_id, aggregate_id, event_type, payload, status, available_at, created_at)"
                ),
                ", 'NEW', CURRENT_TIMESTAMP(6), CURRENT_TIMESTAMP(6)".into(),
            )
        };
        let rows = |row: &dyn Fn(u64) -> String| numbers.clone().map(row).collect::<Vec<_>>().join("), (");
        let orders = rows(&|number| format!("{number}, {}, {}", user(number), amount(number)));
        let events = rows(&|number| {
            let user = user(number);
            let amount = amount(number);
            let padding = if self.shape.large_one_in.is_some_and(|one_in| number % one_in == 0) {
                format!(r#", "padding": "{}""#, "x".repeat(PADDING_BYTES))
            } else {
                String::new()
            };
            let payload = format!(r#"{{"number": {number}, "userId": {user}, "amount": {amount}{padding}}}"#);
            let run = if is_exclusive { number / RUN_LENGTH } else { number };
            let aggregate = format!("{writer}-{}", run % self.shape.aggregates_per_writer);
            let id = id(number);
            let event = format!("'{id}', '{aggregate}', '{EVENT_TYPE}', '{payload}'{rest}");
            if let Some(aggregate) = self.shape.second_type.aggregate_after(number, &aggregate) {
                let payload = format!(r#"{{"number": {number}}}"#);
                format!(
                    "{event}), ('{SECOND_ID_PREFIX}{id}', '{aggregate}', '{SECOND_EVENT_TYPE}', '{payload}'{rest}"
                )
            } else {
                event
            }
        });
        // The ledger has the id of the message, which begins with the outbox's `id_prefix`.
        let prefix = tenant.map(|tenant| format!("{tenant}-")).unwrap_or_default();
        let ledger = rows(&|number| format!("{number}, '{prefix}{}'", id(number)));
        let sql = format!(
            "INSERT INTO purchase_order (number, user_id, amount) VALUES ({orders});
             INSERT INTO {table} VALUES ({events});
             INSERT INTO ledger (number, event_id) VALUES ({ledger})"
        );
        // Every rollback is late, so that a leader has time to read its rows by mistake.
        let late = self.mode.has_leader() && (!commit || random.below(LATE_ONE_IN) == 0);
        if late && has_source_table && random.below(2) == 0 {
            return self.database.transact_prepared(&sql, LATE, commit).await;
        }
        self.database.transact(&sql, if late { LATE } else { Duration::ZERO }, commit).await
    }
}

/// Returns an event's id in the modes with a leader. The multiplication spreads the ids as random UUIDs are spread.
pub fn scattered_id(number: u64) -> String {
    format!("{:08x}-0000-4000-8000-{number:012}", number * 0x9e37_79b1 % (1 << 32))
}

fn user(number: u64) -> u64 {
    number % 97
}

fn amount(number: u64) -> u64 {
    1 + number % 1000
}
