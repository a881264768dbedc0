//! Publishes a source table: an application's own outbox table, whose definition consign does not change
//! (decision 23).
//!
//! The leader of an ordinary outbox, the *retry table*, also publishes the source table. It marks or deletes the rows
//! that were sent, and passes those that fail to the retry table. `consign_core`'s [`SourceLeader`] makes the decisions,
//! and this module runs its statements.
//!
//! If the source table keeps its rows, a failed row stays there, and its event in the retry table is a *copy*. To
//! *follow* a copy is to write its result back to the row.
//!
//! - The table: `table` has its settings, and `layout` its definition, built from `columns`, `indexes`, `key`,
//!   `expression`, `fragments` and `flags`. `statements` renders its SQL.
//! - The leader: `claim` runs the steps of a claim. `reads`, `page`, `blockers` and `lookup` read rows, `row` decodes
//!   them, and `writes` writes them. `progress` stores the state for the next leader.
//! - The retry table: `copies` copies rows to it, `copy_facts` looks up the rows of copies, and `follow` updates them.
//! - Operators: `state` has the table's state, `kept` serves their queries, and `trace` explains single rows.
//!   `survey` serves `consign init`, `latest` serves `consign preview`, and `listing` serves `consign sql`. `sample`
//!   reads the rows that `init` and `doctor` compare with the settings, and `checks` has the findings.

mod blockers;
pub mod checks;
mod claim;
mod columns;
mod copies;
pub mod copy_facts;
mod expression;
pub mod filter;
mod flags;
mod follow;
mod fragments;
mod indexes;
pub(super) mod kept;
mod key;
pub mod latest;
mod layout;
pub mod listing;
mod lookup;
mod page;
mod progress;
mod reads;
mod row;
pub(crate) mod sample;
mod sent_index;
pub mod state;
mod statements;
pub mod survey;
mod table;
pub mod trace;
mod writes;

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

use consign_core::finding::counted;
use consign_core::ports::StoreError;
use consign_core::problem::{Problem, ProblemKind};
use consign_core::relay::{DeadHead, Order};
use consign_core::settle::{SettleBatch, Settled};
use consign_core::source::{Action, ForeignMarks, SourceLeader};
use consign_core::time::Monotonic;
use consign_failpoint as failpoint;

use super::Outbox;
use super::exclusive::ExclusiveOutbox;
use super::order::OrderSettings;
use super::ordered::OrderedOutbox;
use super::relay::leadership::Leadership;
use super::relay::settling::BatchSelection;
use crate::driver::catalog;
use crate::driver::database::{Backend, Database};
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::table::mapping::Identifier;
pub use expression::SqlExpression;
pub use state::{ExistingRows, Intake, IntakeStatus, PassedBy, StrandedRows};
pub use survey::{SourceSurvey, ValueCounts};
pub use table::{ColumnValue, InvalidSource, SourceTable, TypeSource, WhenSent};
use writes::LeasedSource;

/// How long rows wait for a failing destination before that is reported as a problem.
const REPORT_WAITING_AFTER: Duration = Duration::from_secs(3);

/// A source table and its retry table, which one leader publishes. Clones share all state.
#[derive(Clone, Debug)]
pub struct SourceOutbox<D = Database> {
    /// The leader lease, which covers both tables.
    leadership: Arc<Leadership>,
    /// Claims from the retry table outside ordered mode, and settles its events in every mode.
    retries: ExclusiveOutbox<D>,
    /// Claims from the retry table in ordered mode.
    ordered: Option<OrderedOutbox<D>>,
    /// Runs statements on the source table, with or without the lease.
    source: Intake,
    shared: Arc<SourceState>,
}

#[derive(Debug)]
struct SourceState {
    /// The state machine that plans the reads and writes of the source table.
    leader: Mutex<SourceLeader>,
    /// Locked while source rows are brought up to date with their copies, so that no attempt counts twice. It holds
    /// the row key up to which the failed copies were last checked.
    following_copies: tokio::sync::Mutex<String>,
    /// Logs only once that the table waits for `consign adopt`.
    adoption_warning: Once,
    /// See [`take_marking_failure`].
    marking_failure: Mutex<Option<String>>,
    /// Counts the rows that another program, such as the old poller, has marked while this relay published them.
    foreign_marks: Mutex<ForeignMarks>,
}

impl SourceState {
    fn marking_failure(&self) -> MutexGuard<'_, Option<String>> {
        self.marking_failure.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn foreign_marks(&self) -> MutexGuard<'_, ForeignMarks> {
        self.foreign_marks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn leader(&self) -> MutexGuard<'_, SourceLeader> {
        self.leader.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<D: Backend> Outbox<D> {
    /// Publishes `table` too, with this outbox as its retry table. See [`Outbox::exclusive`] for the rest.
    pub fn source(
        self,
        table: SourceTable,
        order: Order,
        relay: String,
        lease: Duration,
        held_max: usize,
    ) -> SourceOutbox<D> {
        let outbox = self.with_kept_rows(&table);
        let ordered = match order {
            Order::Pipelined => None,
            Order::PerAggregate { dead } => Some(outbox.ordered(OrderSettings { partitions: 0, dead })),
        };
        let source = Intake { is_ordered: ordered.is_some(), ..outbox.intake(table) };
        let leadership = Arc::new(Leadership::new(outbox.without_backend_type(), relay, lease, held_max));
        let shared = Arc::new(SourceState {
            leader: SourceLeader::new(order, held_max).into(),
            following_copies: tokio::sync::Mutex::default(),
            adoption_warning: Once::new(),
            marking_failure: Mutex::default(),
            foreign_marks: Mutex::default(),
        });
        SourceOutbox { retries: outbox.led_by(Arc::clone(&leadership)), leadership, ordered, source, shared }
    }

    /// Like [`Self::source`], without order.
    pub fn append_only(
        self,
        table: SourceTable,
        relay: String,
        lease: Duration,
        held_max: usize,
    ) -> SourceOutbox<D> {
        self.source(table, Order::Pipelined, relay, lease, held_max)
    }
}

/// Fails if the source table is its own retry table under another spelling, such as `public.outbox_event`.
pub(crate) async fn check_distinct(
    session: &mut Session<'_>,
    source: &Identifier,
    retries: &Identifier,
) -> Result<(), UnitError> {
    if catalog::server_name(session, source).await? != catalog::server_name(session, retries).await? {
        return Ok(());
    }
    let text = format!(
        "table {source} is already used by an outbox, as {retries}: give [[outbox]] another table for the events \
         that fail, such as consign_retry"
    );
    Err(StoreError::Schema(text).into())
}

impl<D: Backend> SourceOutbox<D> {
    /// Returns the retry table.
    pub const fn outbox(&self) -> &Outbox<D> {
        self.retries.outbox()
    }

    /// Returns the operators' view of the source table.
    pub const fn intake(&self) -> &Intake {
        &self.source
    }

    /// Returns the names of the source table and its columns.
    pub fn table(&self) -> &SourceTable {
        &self.source.table
    }

    /// Returns the lease's token while this relay publishes the table, and how many rows it has tried to delete.
    pub(crate) fn delete_progress(&self) -> (Option<u128>, u64) {
        let token = self.leadership.token();
        (
            token.filter(|_| token == self.shared.leader().lease_token()),
            self.source.deletes.load(Ordering::SeqCst),
        )
    }

    /// Wraps this outbox in the type of exclusive mode. [`ExclusiveOutbox::source_outbox`] gives it back.
    pub fn into_exclusive(self) -> ExclusiveOutbox<D> {
        self.retries.clone().with_source(self)
    }

    /// Returns the retry table's ordered claims, in ordered mode.
    pub const fn ordered(&self) -> Option<&OrderedOutbox<D>> {
        self.ordered.as_ref()
    }

    /// Checks both tables, and *adopts* the source table: records that its existing rows are to be published. For
    /// an append-only table that already has rows, an operator must decide that with `consign adopt`.
    pub async fn check(&self) -> Result<(), StoreError> {
        let layout = self.source.layout().await?;
        self.retries.check().await?;
        self.source.check_retry_table().await?;
        if self.table().keeps_rows() {
            // Otherwise every row would be published again and again, because it cannot be marked.
            self.source.probe_writes().await?;
        }
        self.source.adopt_if_safe(&layout).await.map(drop)
    }

    /// Records the results of publishes. Unlike an ordinary settle, it may commit several times.
    pub async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        // First write to the source table: mark or delete the sent rows, and transfer failed ones to the retry
        // table.
        let mut settling = self.shared.leader().begin_settle(batch, self.leadership.token());
        let mut claims_lock = None;
        while let Some(write) = settling.next_write() {
            let Some(leased) = self.leased().await? else { break };
            if matches!(write.action, Action::Transfer(_)) && claims_lock.is_none() {
                // A claim from the retry table would take the transferred rows for those of another relay.
                claims_lock = Some(self.leadership.exclude_claims().await);
            }
            let mut marked_by_others = 0;
            settling.record(&write, &leased.run(&write, &mut marked_by_others).await?);
            self.record_foreign_marks(marked_by_others);
        }
        // Then settle the events that are in the retry table, including those that were just transferred.
        let for_retry_table =
            BatchSelection { settlements: settling.for_retry_table(batch), repeat: batch.repeat };
        let mut retried = Vec::new();
        if !for_retry_table.settlements.is_empty() {
            retried = self.retries.settle_selection(&for_retry_table).await?;
            drop(claims_lock);
            self.follow_settled(&for_retry_table).await;
        }
        Ok(self.shared.leader().finish_settle(self.now(), batch, settling, retried))
    }

    fn record_foreign_marks(&self, rows: u64) {
        let is_log_due = self.shared.foreign_marks().record(self.now(), rows);
        if is_log_due && let Some(problem) = foreign_marks(self) {
            let finding = problem.finding();
            tracing::warn!(code = finding.code, "{}: {}", finding.text, finding.fix);
        }
    }

    /// Brings the source rows of settled copies up to date. A later claim repeats that if it fails.
    async fn follow_settled(&self, settled: &BatchSelection<'_>) {
        if !self.table().keeps_rows() {
            return;
        }
        failpoint::pass("copy.after_settle");
        let ids: Vec<&str> = settled.settlements.iter().map(|one| one.id().as_str()).collect();
        let following = async {
            let Some(leased) = self.leased().await? else { return Ok(()) };
            leased.follow_settled_copies(&ids).await
        };
        if let Err::<(), StoreError>(error) = following.await {
            tracing::debug!(%error, "cannot update the source rows of settled events yet");
        }
    }

    /// See [`ExclusiveOutbox::stand_by`].
    pub fn stand_by(&self, standing_by: bool) {
        self.leadership.set_lacks_route(standing_by);
    }

    /// See [`ExclusiveOutbox::hold`].
    pub async fn hold(&self) -> Result<(), StoreError> {
        if self.leadership.is_yielding() { self.release().await } else { self.leadership.renew().await }
    }

    /// See [`ExclusiveOutbox::release`]. Sent rows that are not deleted yet are left to the next leader.
    pub async fn release(&self) -> Result<(), StoreError> {
        self.leadership.drain(|now| self.shared.leader().holds_rows(now)).await?;
        if let Some(leased) = self.leased().await? {
            let progress = self.shared.leader().resign(leased.token);
            if let Some(progress) = progress {
                leased.record(progress).await?;
            }
        }
        self.leadership.resign().await
    }

    /// Returns the handle for the leader's reads and writes, or `None` unless this relay is the leader.
    async fn leased(&self) -> Result<Option<LeasedSource>, StoreError> {
        let Some(token) = self.leadership.token() else { return Ok(None) };
        let layout = self.source.layout().await?;
        let lease = self.leadership.lease().await?;
        Ok(Some(LeasedSource {
            source: self.source.clone(),
            shared: Arc::clone(&self.shared),
            layout,
            lease,
            token,
        }))
    }

    fn blocks_behind_dead(&self) -> bool {
        self.ordered.as_ref().is_some_and(|ordered| ordered.settings().dead == DeadHead::Block)
    }

    fn now(&self) -> Monotonic {
        self.leadership.now()
    }
}

/// Describes the failure for which rows wait in the source table, while this relay is its leader. No table records it.
pub fn waiting_rows<D: Backend>(source: &SourceOutbox<D>) -> Option<Problem> {
    source.leadership.token()?;
    let leader = source.shared.leader();
    let waiting = leader.waiting(source.now(), REPORT_WAITING_AFTER)?;
    let detail = format!("event {} and later ones: {}", waiting.event_id, waiting.reason);
    Some(Problem::new(ProblemKind::WaitingRows, source.outbox().mapping().table().as_str(), detail))
}

/// Returns the first event's id and its error, if [`waiting_rows`] has written the problem.
pub fn first_waiting_row(problem: &Problem) -> Option<(&str, &str)> {
    let detail = (problem.kind == ProblemKind::WaitingRows).then_some(problem.detail.as_str())?;
    detail.strip_prefix("event ")?.split_once(" and later ones: ")
}

/// Describes the rows that another program has recently marked while this relay published them.
pub fn foreign_marks<D: Backend>(source: &SourceOutbox<D>) -> Option<Problem> {
    let rows = source.shared.foreign_marks().recent(source.now())?;
    let detail = format!("{} of {}", counted(rows, "row"), source.table().table);
    Some(Problem::new(ProblemKind::MarkedByOthers, source.outbox().mapping().table().as_str(), detail))
}

/// Returns the reason if the leader's last write of sent rows could mark or delete none of them. The settle succeeds
/// all the same, because the rows are skipped.
pub fn take_marking_failure<D: Backend>(source: &SourceOutbox<D>) -> Option<String> {
    source.shared.marking_failure().take()
}
