//! The transactional outbox: a table of events shared by any number of relays and producers.
//!
//! This file has the type [`Outbox`], its cached table definition, and the relay's entry points: claim,
//! settle and sweep. The submodules implement those, and add the methods for producers and operators.
//!
//! | Modules | Job |
//! |---|---|
//! | `append`, `push` | write the events of producers, and of consumers with `push_to` |
//! | `relay` | claim, settle and sweep, and the other steps that the relay's modes share |
//! | `ordered`, `order` | ordered mode: its statements, and its rules |
//! | `exclusive`, `order_index` | exclusive mode, and the index with which it keeps the order |
//! | `source` | publish an application's own table |
//! | `queries` | count, list, trace and scan events for operators |
//! | `maintenance` | requeue, discard, retry, replay and purge events |
//! | `effect` | record HTTP calls |
//! | `findings`, `survey`, `listing` | serve `consign doctor`, `consign init` and `consign sql` |
//! | `prepared`, `row`, `pushed_payload` | read the table's definition, and decode its rows |

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use consign_core::finding::{Finding, Severity};
use consign_core::lease::{ClaimRequest, Renewal};
use consign_core::ports::{Claimed, OutboxStore, StoreError};
use consign_core::problem::{Problem, ProblemKind};
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::database::{Backend, Database, Purpose};
use crate::driver::dialect::Dialect;
use crate::driver::rendered::Sql;
use crate::driver::session::query;
use crate::findings::unclaimable;
use crate::operators::retention::Keeping;
use crate::outbox::effect::record_lookup::RecordLookups;
use crate::outbox::prepared::{ClaimOptions, Prepared};
use crate::outbox::relay::bookmark::Bookmark;
use crate::outbox::relay::{claim, idle, settle, sweep, systemic_failures};
use crate::outbox::source::Intake;
use crate::outbox::source::kept::KeptRows;
use crate::table::cache::Cached;
use crate::table::introspection::TableShape;
use crate::table::mapping::OutboxMapping;

pub(crate) mod append;
pub mod effect;
pub mod exclusive;
mod findings;
pub mod listing;
pub mod maintenance;
pub mod order;
pub mod order_index;
pub mod ordered;
pub(crate) mod prepared;
pub mod push;
pub(crate) mod pushed_payload;
pub mod queries;
pub mod relay;
pub mod row;
pub mod source;
mod survey;

/// After this many empty claims in a row, a cheap poll runs before each claim. One is too few: a busy relay
/// also has an empty claim now and then, and the poll would add latency.
const EMPTY_CLAIMS_UNTIL_IDLE: u8 = 2;
/// The value of `OutboxState::empty_claims` that means that a poll has found no due row.
const IDLE: u8 = u8::MAX;
/// A poll that takes longer counts as a full scan. A faster one may have spent its time on the network.
const SLOW_POLL: Duration = Duration::from_millis(20);

/// An outbox table. Clones share all state.
///
/// The table definition is read on first use, and again after a schema error.
#[derive(Clone, Debug)]
pub struct Outbox<D = Database> {
    /// The same database as `OutboxState::database`, with the type that the caller gave.
    backend: D,
    shared: Arc<OutboxState>,
    /// Set if this is the retry table of a source table that keeps its sent rows. The queries of operators
    /// then include those rows.
    source_rows: Option<Arc<KeptRows>>,
}

#[derive(Debug)]
struct OutboxState {
    database: Database,
    mapping: OutboxMapping,
    /// The name of this process in the attempt log.
    relay: String,
    /// Whether sent rows are kept or deleted, and which attempts are logged.
    keeping: Keeping,
    /// The table's definition, and the statements rendered for it.
    prepared: Cached<Prepared>,
    /// Where in the index of pending rows the next claim starts to read.
    bookmark: Arc<Bookmark>,
    /// The number of consecutive claims that returned no row, or [`IDLE`].
    empty_claims: AtomicU8,
    /// Whether the database wakes the relay for each commit that makes a row due.
    is_notified: AtomicBool,
    /// Whether a query that watches many outboxes has found this one without work; see `outbox/relay/idle.rs`.
    activity: idle::Activity,
    /// Set after a claim's schema error, and cleared by `look_again`. Meanwhile, claims fetch payloads in a
    /// separate query on a database that would otherwise have to sort them.
    reads_payloads_separately: AtomicBool,
    /// Payloads above this size are not read.
    payload_bytes_max: AtomicU64,
    /// Set by [`Outbox::label_publications`].
    labels_publications: AtomicBool,
    /// Whether the relay is known to have no HTTP destination, so that it needs no access to the tables of HTTP calls.
    makes_no_calls: AtomicBool,
    record_lookups: RecordLookups,
    receivers: std::sync::Mutex<ordered::receivers::Receivers>,
    /// Set if this outbox has no table of its own, and only shows the rows of this source table to operators.
    view_of: Option<Intake>,
}

impl OutboxState {
    fn read_definition(self: &Arc<Self>) -> BoxFuture<'_, Result<Prepared, StoreError>> {
        if let Some(source) = &self.view_of {
            return source.read_view_definition();
        }
        let shared = Arc::clone(self);
        let reading = self.database.read(move |session| {
            async move {
                let options = ClaimOptions {
                    reads_payloads_separately: shared.reads_payloads_separately.load(Ordering::Relaxed),
                    labels_publications: shared.labels_publications.load(Ordering::Relaxed),
                };
                let mut prepared =
                    Prepared::read(session, &shared.mapping, shared.keeping, &shared.relay, options).await?;
                let receivers =
                    shared.receivers.lock().unwrap_or_else(std::sync::PoisonError::into_inner).clone();
                receivers.define_in(&mut prepared.names);
                let payload_bytes_max = shared.payload_bytes_max.load(Ordering::Relaxed);
                let time_zone = shared.database.time_zone().map(str::to_owned);
                Ok(Prepared { time_zone, payload_bytes_max, ..prepared })
            }
            .boxed()
        });
        Box::pin(reading)
    }
}

impl<D: Backend> Outbox<D> {
    /// Creates an outbox with the default [`Keeping`]. `relay` identifies this process in the attempt log.
    pub fn new(database: D, mapping: OutboxMapping, relay: impl Into<String>) -> Self {
        Self::with_keeping(database, mapping, relay, Keeping::default())
    }

    /// Creates an outbox that retains sent rows and attempts as `keeping` specifies.
    pub fn with_keeping(
        database: D,
        mapping: OutboxMapping,
        relay: impl Into<String>,
        keeping: Keeping,
    ) -> Self {
        Self::create(database, mapping, relay.into(), keeping, None)
    }

    /// Returns this outbox with another type for its database. `backend` must be that same database.
    #[doc(hidden)]
    pub fn with_backend<B: Backend>(&self, backend: B) -> Outbox<B> {
        Outbox { backend, shared: Arc::clone(&self.shared), source_rows: self.source_rows.clone() }
    }

    fn create(
        database: D,
        mapping: OutboxMapping,
        relay: String,
        keeping: Keeping,
        view_of: Option<Intake>,
    ) -> Self {
        let shared = OutboxState {
            database: database.clone().into(),
            mapping,
            relay,
            view_of,
            keeping,
            prepared: Cached::default(),
            bookmark: Arc::default(),
            empty_claims: AtomicU8::new(0),
            is_notified: AtomicBool::new(false),
            activity: idle::Activity::default(),
            reads_payloads_separately: AtomicBool::new(false),
            payload_bytes_max: AtomicU64::new(u64::MAX),
            labels_publications: AtomicBool::new(false),
            makes_no_calls: AtomicBool::new(false),
            record_lookups: RecordLookups::new(database.clone().into()),
            receivers: std::sync::Mutex::default(),
        };
        Self { backend: database, shared: Arc::new(shared), source_rows: None }
    }

    /// Sets the maximum payload size. A larger event is marked DEAD without being read into memory.
    #[must_use]
    pub fn with_payload_max(self, bytes: u64) -> Self {
        self.shared.payload_bytes_max.store(bytes, Ordering::Relaxed);
        self.shared.prepared.clear();
        self
    }

    /// Gives claimed events the header [`PUBLICATION`](consign_core::event::PUBLICATION), by which a broker can
    /// drop a retry without dropping a replay. This works only if the table records replays: it needs the columns
    /// `last_outcome`, and `sent_at` with milliseconds.
    pub fn label_publications(&self) {
        self.shared.labels_publications.store(true, Ordering::Relaxed);
        self.shared.prepared.clear();
    }

    pub fn database(&self) -> &D {
        &self.backend
    }

    pub fn mapping(&self) -> &OutboxMapping {
        &self.shared.mapping
    }

    /// Returns the table's columns. Fails if the table or a required column is missing.
    pub async fn shape(&self) -> Result<TableShape, StoreError> {
        Ok(self.prepared().await?.shape.clone())
    }

    /// Checks the table and the claim's query plan, without using the cached table definition.
    pub async fn findings(&self) -> Result<Vec<Finding>, StoreError> {
        findings::outbox(self.store(), self.mapping()).await
    }

    /// Returns the [`Outbox::findings`] that stop or slow down publishing: all errors, and the warnings about
    /// unclaimable rows and about broken assumptions of the relay.
    pub async fn faults(&self) -> Result<Vec<Finding>, StoreError> {
        let mut findings = self.findings().await?;
        findings.retain(|finding| match finding.severity {
            Severity::Error => true,
            Severity::Warning => {
                unclaimable::CODES.contains(&finding.code) || findings::ASSUMPTIONS.contains(&finding.code)
            }
            Severity::Fine => false,
        });
        Ok(findings)
    }

    /// Invalidates the cached table definition, so that columns added by a migration are used.
    pub fn look_again(&self) {
        self.shared.reads_payloads_separately.store(false, Ordering::Relaxed);
        self.shared.prepared.clear();
    }

    /// Returns a handle to the same table without the type parameter. It leaves out the rows of a source
    /// table.
    pub(crate) fn without_backend_type(&self) -> Outbox {
        Outbox { backend: self.store().clone(), shared: Arc::clone(&self.shared), source_rows: None }
    }

    /// Returns the database without its backend type.
    pub(crate) fn store(&self) -> &Database {
        &self.shared.database
    }

    pub(crate) fn dialect(&self) -> Dialect {
        self.store().dialect()
    }

    /// Returns `result` unchanged, and invalidates the cached table definition if it is a schema error.
    pub(crate) fn reset_if_stale<R>(&self, result: Result<R, StoreError>) -> Result<R, StoreError> {
        self.shared.prepared.reset_if_stale(result)
    }

    /// Describes the rows that claims and sweeps skip, because the database rejects or ignores their update.
    pub fn rejected_rows(&self) -> Option<Problem> {
        let summary = self.shared.prepared.peek()?.rejected_rows.summary()?;
        Some(Problem::new(ProblemKind::RejectedRows, self.mapping().table().as_str(), summary))
    }

    /// Returns the cached table definition and statements.
    pub(crate) async fn prepared(&self) -> Result<Arc<Prepared>, StoreError> {
        self.shared.prepared.get(async { self.shared.read_definition().await }).await
    }

    /// Reads the failures of whole routes that the relays have stored.
    async fn read_systemic_failures(&self) -> Result<Vec<SystemicFailure>, StoreError> {
        // With no notes to write, the exchange only reads.
        self.share_trouble(&[]).await
    }

    /// Returns whether the relay's last poll found no due event.
    pub fn is_idle(&self) -> bool {
        self.shared.empty_claims.load(Ordering::Relaxed) == IDLE
    }

    /// Returns whether `select` finds a row. The next poll sees any row that this one misses.
    async fn poll(&self, select: &Sql) -> Result<bool, StoreError> {
        let select = query(select).set("limit", 1_u32);
        let poll = self.store().transact(Purpose::Autocommit, move |session| {
            async move { Ok(select.fetch_optional(session).await?.is_some()) }.boxed()
        });
        self.reset_if_stale(poll.await)
    }

    pub(crate) fn record_lookups(&self) -> &RecordLookups {
        &self.shared.record_lookups
    }

    /// Runs `claim`, unless the last claims were empty and the query `poll` finds no row either. On SQLite
    /// every claim polls first, so that an idle relay does not lock the whole file.
    pub(crate) async fn unless_idle(
        &self,
        poll: &Sql,
        claim: impl Future<Output = Result<Claimed, StoreError>>,
    ) -> Result<Claimed, StoreError> {
        let OutboxState { empty_claims, bookmark, .. } = &*self.shared;
        // After an error the count stays at zero, so that the outbox does not count as idle.
        let mut empty = empty_claims.swap(0, Ordering::Relaxed);
        let began = Instant::now();
        // `locks_all` is SQLite. A poll starts at the oldest row, so it is as costly as a claim's full scan,
        // and obeys the bookmark's limit on those.
        if self.dialect().locks_all || empty >= EMPTY_CLAIMS_UNTIL_IDLE && bookmark.may_scan(began) {
            if !self.poll(poll).await? {
                if began.elapsed() > SLOW_POLL {
                    bookmark.record_scan(began, Instant::now());
                }
                empty_claims.store(IDLE, Ordering::Relaxed);
                return Ok(Claimed::default());
            }
            empty = 0;
        }
        let claimed = claim.await?;
        if claimed.claims.is_empty() && claimed.to_settle.is_empty() {
            empty_claims.store(empty.saturating_add(1), Ordering::Relaxed);
        }
        Ok(claimed)
    }
}

impl<D: Backend> OutboxStore for Outbox<D> {
    fn suits_large_batches(&self) -> bool {
        // Producers wait for the whole transaction of a database that has only one lock.
        !self.dialect().locks_all
    }

    async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let prepared = self.prepared().await?;
        let claiming = claim::claim(&self.shared, Arc::clone(&prepared), request, claim::Claimant::default());
        let result = self.unless_idle(&prepared.idle_poll, claiming).await;
        // Without its index, a claim on MySQL sorts whole payloads and can run out of sort memory. That is reported
        // as a schema error, so let the next claim sort without the payloads.
        if matches!(result, Err(StoreError::Schema(_))) {
            self.shared.reads_payloads_separately.store(true, Ordering::Relaxed);
        }
        self.reset_if_stale(result)
    }

    async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        let prepared = self.prepared().await?;
        self.reset_if_stale(settle::settle(self.store(), prepared, &batch.into(), None).await)
    }

    async fn renew(&self, renewal: &Renewal) -> Result<Vec<bool>, StoreError> {
        self.renew_rows(&renewal.rows().collect::<Vec<_>>(), renewal.length).await
    }

    async fn sweep(&self, request: SweepRequest) -> Result<Swept, StoreError> {
        if !self.shared.activity.needs_sweep() {
            return Ok(Swept::default());
        }
        let prepared = self.prepared().await?;
        // Only SQLite polls first. A server's sweep always locks, which is how an idle relay notices that the
        // server became read-only.
        if self.dialect().locks_all && !self.poll(&prepared.sweep_select).await? {
            return Ok(Swept::default());
        }
        self.reset_if_stale(sweep::sweep(self.store(), prepared, request).await)
    }

    /// Stores this relay's observations about failing routes, and returns the failures that all relays have stored.
    async fn share_trouble(&self, notes: &[SystemicFailureNote]) -> Result<Vec<SystemicFailure>, StoreError> {
        let activity = &self.shared.activity;
        if notes.is_empty() && activity.is_still_without_failures() {
            return Ok(Vec::new());
        }
        let began = Instant::now();
        let owner = systemic_failures::of_outbox(self.mapping());
        let shared = systemic_failures::share(self.store(), owner, notes).await;
        activity.record_failures(began, !shared.as_ref().is_ok_and(Vec::is_empty));
        shared
    }
}
