//! An outbox whose claims never take an event before an earlier event of the same aggregate.
//!
//! `order.rs` explains why the order holds, and defines *head* and *chain*. This file has the shared state and the
//! statements. `claim` runs a claim, `quick` does the simplest ones in one statement, `partition` leases the partitions, and `followers` wakes the events that
//! waited for an earlier one. `first_start` keeps older dead letters from blocking, and `receivers` gives each destination its own order. `blockers`, `findings` and
//! `status` serve operators.
//!
//! A *partition* is a share of the aggregates that one relay leases. Partitions only spread the work, and the order
//! holds without them (`partitions` is then 0).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use consign_core::lease::{ClaimRequest, Renewal};
use consign_core::ports::{Claimed, Followers, OutboxStore, StoreError};
use consign_core::relay::DeadHead;
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use futures_util::FutureExt;

use crate::driver::catalog::{index_on, is_view};
use crate::driver::database::{Backend, Database, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::outbox::order::{OrderSettings, index_columns};
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::idle::SleepingRelay;
use crate::outbox::relay::lanes::LaneStatement;
use crate::sql::{
    FOLLOWER_ANY, FOLLOWER_LATER, FOLLOWER_PAGE, FOLLOWER_WAKE, File, ORDERED_CHAIN, ORDERED_CHAINS,
    ORDERED_DEFER, ORDERED_DEFER_LOCK, ORDERED_LOCK, ORDERED_PAGE, ORDERED_QUICK, ORDERED_SCAN,
    ORDERED_SCAN_CHAINS,
};
use crate::table::cache::Cached;
use crate::table::introspection::TableShape;
use crate::table::mapping::{Identifier, Names, OutboxMapping};

pub mod blockers;
mod claim;
mod findings;
mod first_start;
mod followers;
mod partition;
mod quick;
pub mod receivers;
mod status;

use followers::{FollowerScan, FollowerStatements, FollowerWatch, can_mark};
use quick::{QuickClaim, QuickClaims};

/// A claim usually reads more rows than it can take, because some will be blocked. From this payload size it does
/// not, because measuring the extra payloads would be a large part of its cost.
const LARGE_ROW_BYTES: usize = 128 << 10;

/// An outbox that keeps the events of each aggregate in order; see [`crate::outbox::order`]. Clones share all state.
///
/// With partitions, a relay claims only from those that it holds. Call [`OrderedOutbox::hold_partitions`]
/// before the first claim and then several times per lease. SQLite needs no partitions, because its claims
/// exclude each other.
#[derive(Clone, Debug)]
pub struct OrderedOutbox<D = Database> {
    outbox: Outbox<D>,
    shared: Arc<OrderedState>,
}

#[derive(Debug)]
struct OrderedState {
    settings: OrderSettings,
    statements: Cached<OrderedStatements>,
    held: Mutex<HeldPartitions>,
    scan: Mutex<FollowerScan>,
    watch: Arc<FollowerWatch>,
    start: first_start::Start,
    /// Whether every row of the last claim had at least [`LARGE_ROW_BYTES`].
    has_large_rows: AtomicBool,
    /// Whether this relay gives up its partitions to one that has a route which this one lacks.
    standing_by: AtomicBool,
}

/// The partitions that this relay last acquired.
#[derive(Clone, Debug, Default)]
struct HeldPartitions {
    relay: String,
    /// The lease token of each partition, by partition number.
    tokens: BTreeMap<u16, String>,
    /// When their leases were last renewed.
    renewed: Option<Instant>,
}

/// The statements of an ordered claim.
#[derive(Debug)]
struct OrderedStatements {
    /// Reads a page of due rows.
    page: Sql,
    /// Like `page`, but only from the relay's own partitions.
    page_shared: Sql,
    /// Like those two, with the newest rows first.
    newest_pages: [Sql; 2],
    /// Like the first two, for a claim that leaves out lanes.
    filtered_pages: [LaneStatement; 2],
    /// What those variants are rendered from.
    page_template: (File, Names, [(Flag, bool); 2]),
    chains: ChainStatements,
    /// Locks and reads the rows to claim.
    lock: Sql,
    /// Locks rows, and returns only their ids.
    defer_lock: Sql,
    /// Postpones blocked rows.
    defer: Sql,
    /// Postpones blocked rows for long, and wakes them when their turn comes. `None` if the table lacks the index,
    /// the unique ids or the columns for that, so that blocked rows are postponed only briefly.
    followers: Option<FollowerStatements>,
    /// Whether an event's end can wake its follower. That needs the row of the event, also after it is sent.
    wakes_at_end: bool,
    /// `None` if the database or the table does not suit quick claims.
    quick: Option<QuickClaims>,
}

/// The statement that reads *chains*: the earliest NEW rows of some aggregates, in order.
#[derive(Debug)]
enum ChainStatements {
    /// With the aggregate index and LATERAL: one statement reads all chains of similar length.
    Together(Sql),
    /// With the aggregate index but no LATERAL: one statement reads a few chains, one subquery each.
    Each(Sql),
    /// Without the aggregate index: one statement scans all unfinished rows.
    Scanned(Sql),
}

impl<D: Backend> Outbox<D> {
    /// Returns a view of this outbox that claims events in order.
    pub fn ordered(&self, settings: OrderSettings) -> OrderedOutbox<D> {
        let partitions = if self.dialect().locks_all { 0 } else { settings.partitions };
        let settings = OrderSettings { partitions, ..settings };
        let shared = OrderedState {
            settings,
            statements: Cached::default(),
            held: Mutex::default(),
            scan: Mutex::default(),
            watch: Arc::default(),
            start: first_start::Start::default(),
            has_large_rows: false.into(),
            standing_by: false.into(),
        };
        OrderedOutbox { outbox: self.clone(), shared: Arc::new(shared) }
    }
}

impl<D: Backend> OrderedOutbox<D> {
    pub fn outbox(&self) -> &Outbox<D> {
        &self.outbox
    }

    /// Invalidates the cached table definition, like [`Outbox::look_again`].
    pub fn look_again(&self) {
        self.outbox.look_again();
        self.shared.statements.clear();
    }

    /// Returns the settings in effect.
    pub fn settings(&self) -> OrderSettings {
        self.shared.settings
    }

    /// Claims events, as the leader with this lease if the outbox has one.
    pub(super) async fn claim_as(
        &self,
        request: ClaimRequest,
        leader_token: Option<u128>,
    ) -> Result<Claimed, StoreError> {
        self.finish_start().await?;
        let settings = self.shared.settings;
        let partitions = self.held().restriction(settings.partitions);
        if request.limit == 0 || partitions.as_ref().is_some_and(String::is_empty) {
            return Ok(Claimed::default());
        }
        let prepared = self.outbox.prepared().await?;
        let poll = prepared.idle_poll.clone();
        let statements = self.statements().await?;
        let has_large_rows = self.shared.has_large_rows.load(Ordering::Relaxed);
        let watch = Arc::clone(&self.shared.watch);
        let to_check =
            request.finished.as_ref().filter(|_| statements.wakes_at_end && leader_token.is_none());
        let to_check = to_check.map(|finished| watch.take_due(finished)).unwrap_or_default();
        let may_be_idle = to_check.is_empty();
        let claiming = claim::OrderedClaim {
            prepared,
            statements,
            settings,
            partitions,
            leader_token,
            has_large_rows,
            watch,
            to_check,
        };
        let request = Arc::new(request);
        let claiming = Arc::new(claiming);
        let store = self.outbox.store();
        let quick = QuickClaim::new(&claiming, &self.outbox.shared, &request);
        // On an own session, a quick claim costs less than a poll.
        let polls_first = may_be_idle && !(quick.is_some() && store.driver().has_own_sessions());
        let either = async {
            if let Some(quick) = quick
                && let Some(claimed) = quick.run().await?
            {
                return Ok(claimed);
            }
            self.outbox.shared.activity.record_no_claims(None);
            claiming.run(store, &request).await
        };
        let mut result =
            if polls_first { self.outbox.unless_idle(&poll, either).await } else { either.await };
        if let Some(claimed) = result.as_mut().ok().filter(|_| polls_first && leader_token.is_none())
            && self.outbox.is_idle()
        {
            claimed.followers = Followers::Absent;
        }

        let claims = result.iter().flat_map(|claimed| &claimed.claims);
        let smallest = claims.map(|claim| claim.event().payload.as_ref().map_or(0, Bytes::len)).min();
        self.shared.has_large_rows.store(smallest >= Some(LARGE_ROW_BYTES), Ordering::Relaxed);
        self.shared.statements.reset_if_stale(self.outbox.reset_if_stale(result))
    }

    /// Calls `wake` after each commit that makes an event due, while the database can report that. The relay's claims
    /// then tell it to sleep. Ends at once if the database has no such feature.
    pub async fn follow_changes(&self, wake: impl Fn() + Send + Sync) {
        let relay = SleepingRelay { outbox: &self.outbox.shared, wake };
        self.outbox.store().driver().follow_changes(self.outbox.mapping().table(), &relay).await;
    }

    fn held(&self) -> MutexGuard<'_, HeldPartitions> {
        self.shared.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn statements(&self) -> Result<Arc<OrderedStatements>, StoreError> {
        let prepared = self.outbox.prepared().await?;
        let receiver = Flag::RECEIVER.name();
        let statements = self.cached_statements(Arc::clone(&prepared)).await?;
        if statements.page_template.1.fragment(receiver) == prepared.names.fragment(receiver) {
            return Ok(statements);
        }
        // A reload has changed the routes.
        self.shared.statements.clear();
        self.cached_statements(prepared).await
    }

    async fn cached_statements(&self, prepared: Arc<Prepared>) -> Result<Arc<OrderedStatements>, StoreError> {
        let mapping = self.outbox.mapping().clone();
        let settings = self.shared.settings;
        let reading = self.outbox.store().read(move |session| {
            async move { OrderedStatements::read(session, &mapping, &prepared, settings).await }.boxed()
        });
        self.shared.statements.get(reading).await
    }
}

impl<D: Backend> OutboxStore for OrderedOutbox<D> {
    async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        self.claim_as(request, None).await
    }

    async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        self.outbox.settle(batch).await
    }

    async fn renew(&self, renewal: &Renewal) -> Result<Vec<bool>, StoreError> {
        self.outbox.renew(renewal).await
    }

    async fn sweep(&self, request: SweepRequest) -> Result<Swept, StoreError> {
        let swept = self.outbox.sweep(request).await?;
        if let Err(error) = self.shared.statements.reset_if_stale(self.wake_followers().await) {
            let table = self.outbox.mapping().table();
            tracing::warn!(%table, %error, "cannot resume the events that waited for an earlier one; retrying");
        }
        Ok(swept)
    }

    async fn share_trouble(&self, notes: &[SystemicFailureNote]) -> Result<Vec<SystemicFailure>, StoreError> {
        self.outbox.share_trouble(notes).await
    }

    fn stand_by(&self, standing_by: bool) {
        self.shared.standing_by.store(standing_by, Ordering::Relaxed);
        // End the idle state, in which the relay would hand its partitions over late.
        self.outbox.shared.empty_claims.store(0, Ordering::Relaxed);
    }
}

impl OrderedStatements {
    async fn read(
        session: &mut Session<'_>,
        mapping: &OutboxMapping,
        prepared: &Prepared,
        settings: OrderSettings,
    ) -> Result<Self, UnitError> {
        let dialect = session.dialect();
        let shape = &prepared.shape;
        let ids_may_repeat = prepared.repeated_ids.is_some();
        let mut names = prepared.names.clone();
        let index = aggregate_index(session, mapping, shape).await?;
        let page = if index.is_some() { ORDERED_PAGE } else { ORDERED_SCAN };
        let indexed = index.is_some();
        if let Some(index) = index {
            names.insert("idx_aggregate", index);
        }

        let flags = [(Flag::BLOCK, settings.dead == DeadHead::Block), (Flag::REPEATS, ids_may_repeat)];
        let render = |file, options: &[Flag]| {
            let flags = flags.into_iter().chain(options.iter().map(|flag| (*flag, true)));
            Sql::with_flags(dialect, file, &names, shape, prepared.table_flags().chain(flags))
        };
        let text = |file| render(file, &[]);
        let has_marks = indexed && !ids_may_repeat && can_mark(shape);
        // The statement keeps its plan, which only the pending index makes safe.
        let has_quick_claims = has_marks
            && !dialect.template(ORDERED_QUICK).is_empty()
            && prepared.claim_purpose == Purpose::OrderedRead
            && !is_view(session, mapping.table()).await?;

        Ok(Self {
            page: text(page),
            page_shared: render(page, &[Flag::SHARED]),
            newest_pages: [render(page, &[Flag::NEWEST]), render(page, &[Flag::NEWEST, Flag::SHARED])],
            filtered_pages: Default::default(),
            page_template: (page, names.clone(), flags),
            chains: if !indexed {
                ChainStatements::Scanned(text(ORDERED_SCAN_CHAINS))
            } else if !ids_may_repeat && has_lateral(session).await? {
                // This statement finds the rows of a chain by their ids, which must be unique.
                ChainStatements::Together(text(ORDERED_CHAINS))
            } else {
                ChainStatements::Each(text(ORDERED_CHAIN))
            },
            lock: text(ORDERED_LOCK),
            defer_lock: text(ORDERED_DEFER_LOCK),
            defer: text(ORDERED_DEFER),
            followers: has_marks.then(|| FollowerStatements {
                defer: render(ORDERED_DEFER, &[Flag::WAKEABLE]),
                later: text(FOLLOWER_LATER),
                any: text(FOLLOWER_ANY),
                first_pages: [text(FOLLOWER_PAGE), render(FOLLOWER_PAGE, &[Flag::LANES])],
                next_pages: [
                    render(FOLLOWER_PAGE, &[Flag::BEHIND]),
                    render(FOLLOWER_PAGE, &[Flag::BEHIND, Flag::LANES]),
                ],
                wakes: [text(FOLLOWER_WAKE), render(FOLLOWER_WAKE, &[Flag::LANES])],
            }),
            wakes_at_end: has_marks && !prepared.deletes_sent,
            quick: has_quick_claims.then(QuickClaims::default),
        })
    }

    fn render(&self, prepared: &Prepared, file: File, further: &[(Flag, bool)]) -> Sql {
        let (_, names, flags) = &self.page_template;
        let flags = prepared.table_flags().chain(*flags).chain(further.iter().copied());
        Sql::with_flags(self.page.dialect(), file, names, &prepared.shape, flags)
    }
}

/// Returns whether the server supports LATERAL. PostgreSQL does, and MySQL since 8.0.14 (manual, Lateral
/// Derived Tables); MariaDB and SQLite do not. Any unrelated error will recur in the real statements.
async fn has_lateral(session: &mut Session<'_>) -> Result<bool, UnitError> {
    let probe = "SELECT 1 FROM (SELECT 1 AS one) AS a CROSS JOIN LATERAL (SELECT a.one AS same) AS b";
    match session.run(probe).await {
        Ok(()) => Ok(true),
        Err(error) if error.as_database_error().is_some() => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Returns the name of the aggregate index. An index whose name cannot be quoted counts as missing.
pub(crate) async fn aggregate_index(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Option<Identifier>, UnitError> {
    let found = index_on(session, mapping, index_columns(shape)).await?;
    Ok(found.and_then(|name| Identifier::column(&name).ok()))
}
