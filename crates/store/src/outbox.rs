//! The outbox: a table of events shared by any number of relays and producers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use consign_core::finding::{Finding, Severity};
use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, OutboxStore, StoreError};
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use futures_util::FutureExt;

use crate::database::{Backend, Database, Purpose};
use crate::dialect::Dialect;
use crate::findings;
use crate::introspection::TableShape;
use crate::kept::Kept;
use crate::mapping::OutboxMapping;
use crate::outbox::bookmark::Bookmark;
use crate::outbox::prepared::Prepared;
use crate::retention::Keeping;
use crate::session::query;
use crate::text::Text;
use crate::trouble;

pub(crate) mod append;
pub(crate) mod attempts;
mod bookmark;
pub(crate) mod claim;
mod dead;
mod decide;
pub(crate) mod exclusive;
mod list;
mod ownership;
pub(crate) mod prepared;
pub(crate) mod repeated;
mod replay;
mod retention;
mod sample;
mod settle;
pub(crate) mod status;
mod sweep;
mod trace;
mod walk;

/// An outbox table. Cloning it shares everything.
///
/// The table is looked at when it is first needed, and again after the database said that it does not fit.
#[derive(Clone, Debug)]
pub struct Outbox<D = Database> {
    backend: D,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    database: Database,
    mapping: OutboxMapping,
    relay: String,
    keeping: Keeping,
    prepared: Kept<Prepared>,
    bookmark: Arc<Bookmark>,
    /// A claim failed over the table. Until somebody asks to look again, claims carry no payloads through a sort that the
    /// server might make.
    careful: AtomicBool,
    /// Longer payloads are not read.
    payload_bytes_max: AtomicU64,
}

impl<D: Backend> Outbox<D> {
    /// The outbox at `mapping` in `database`, which keeps everything. `relay` names this process in records of attempts.
    pub fn new(database: D, mapping: OutboxMapping, relay: impl Into<String>) -> Self {
        Self::with_keeping(database, mapping, relay, Keeping::default())
    }

    /// The same, keeping what `keeping` says.
    pub fn with_keeping(
        database: D,
        mapping: OutboxMapping,
        relay: impl Into<String>,
        keeping: Keeping,
    ) -> Self {
        let shared = Shared {
            database: database.clone().into(),
            mapping,
            relay: relay.into(),
            keeping,
            prepared: Kept::default(),
            bookmark: Arc::default(),
            careful: AtomicBool::new(false),
            payload_bytes_max: AtomicU64::new(u64::MAX),
        };
        Self { backend: database, shared: Arc::new(shared) }
    }

    /// An event with a longer payload goes DEAD without being read, whatever memory the relay has.
    #[must_use]
    pub fn with_payload_max(self, bytes: u64) -> Self {
        self.shared.payload_bytes_max.store(bytes, Ordering::Relaxed);
        self.shared.prepared.forget();
        self
    }

    pub fn database(&self) -> &D {
        &self.backend
    }

    pub fn mapping(&self) -> &OutboxMapping {
        &self.shared.mapping
    }

    /// What the table has.
    ///
    /// # Errors
    /// The database cannot be reached, or the table or one of its required columns is missing.
    pub async fn shape(&self) -> Result<TableShape, StoreError> {
        Ok(self.prepared().await?.shape.clone())
    }

    /// Checks the table and the claim against it. Looks at the table afresh.
    ///
    /// # Errors
    /// The database cannot be reached.
    pub async fn findings(&self) -> Result<Vec<Finding>, StoreError> {
        findings::outbox(self.store(), self.mapping()).await
    }

    /// What keeps events from going out, or slows them all down: the errors among [`Outbox::findings`], all that is said about
    /// rows, and the assumptions that the table's definition breaks.
    ///
    /// # Errors
    /// The database cannot be reached.
    pub async fn faults(&self) -> Result<Vec<Finding>, StoreError> {
        let mut findings = self.findings().await?;
        findings.retain(|finding| match finding.severity {
            Severity::Error => true,
            Severity::Warning => {
                findings::untaken::CODES.contains(&finding.code)
                    || findings::ASSUMPTIONS.contains(&finding.code)
            }
            Severity::Fine => false,
        });
        Ok(findings)
    }

    /// Makes the next call look at the table again: a migration may have added columns, which no statement misses.
    pub fn look_again(&self) {
        self.shared.careful.store(false, Ordering::Relaxed);
        self.shared.prepared.forget();
    }

    /// The same outbox without the type of its database.
    pub(crate) fn erased(&self) -> Outbox {
        Outbox { backend: self.store().clone(), shared: Arc::clone(&self.shared) }
    }

    pub(crate) fn store(&self) -> &Database {
        &self.shared.database
    }

    pub(crate) fn dialect(&self) -> Dialect {
        self.store().dialect()
    }

    /// Passes a result on; one that says the schema does not fit makes the next call look again.
    pub(crate) fn noting<R>(&self, result: Result<R, StoreError>) -> Result<R, StoreError> {
        self.shared.prepared.noting(result)
    }

    /// The table and its statements.
    pub(crate) async fn prepared(&self) -> Result<Arc<Prepared>, StoreError> {
        let shared = Arc::clone(&self.shared);
        let reading = self.store().read(move |session| {
            async move {
                let careful = shared.careful.load(Ordering::Relaxed);
                let prepared =
                    Prepared::read(session, &shared.mapping, shared.keeping, &shared.relay, careful).await?;
                let payload_bytes_max = shared.payload_bytes_max.load(Ordering::Relaxed);
                let time_zone = shared.database.time_zone().map(str::to_owned);
                Ok(Prepared { time_zone, payload_bytes_max, ..prepared })
            }
            .boxed()
        });
        self.shared.prepared.get(reading).await
    }

    /// False when `select` is not worth a lock on the whole database. What this look misses the next one sees.
    pub(crate) async fn is_worth_locking(&self, select: &Text) -> Result<bool, StoreError> {
        if !self.dialect().locks_all() {
            return Ok(true);
        }
        let select = select.clone();
        let look = self.store().read(move |session| {
            async move { Ok(query(&select).bind(1_u32).fetch_optional(session).await?.is_some()) }.boxed()
        });
        self.noting(look.await)
    }
}

impl<D: Backend> OutboxStore for Outbox<D> {
    async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let prepared = self.prepared().await?;
        if !self.is_worth_locking(&prepared.claim_select).await? {
            return Ok(Claimed::default());
        }
        let bookmark = Arc::clone(&self.shared.bookmark);
        let result = claim::claim(self.store(), prepared, bookmark, request).await;
        if matches!(result, Err(StoreError::Schema(_))) {
            self.shared.careful.store(true, Ordering::Relaxed);
        }
        self.noting(result)
    }

    async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        let prepared = self.prepared().await?;
        self.noting(settle::settle(self.store(), prepared, batch, None).await)
    }

    async fn sweep(&self, request: SweepRequest) -> Result<Swept, StoreError> {
        let prepared = self.prepared().await?;
        if !self.is_worth_locking(&prepared.sweep_select).await? {
            return Ok(Swept::default());
        }
        self.noting(sweep::sweep(self.store(), prepared, request).await)
    }
    async fn share_trouble(&self, notes: &[SystemicFailureNote]) -> Result<Vec<SystemicFailure>, StoreError> {
        let owner = trouble::of_outbox(self.mapping());
        trouble::share(self.store(), Purpose::Settle, owner, notes).await
    }
}
