//! Publishes a source table: an application's own outbox table, whose definition consign does not change
//! (decision 23).
//!
//! The leader of an ordinary outbox, the *retry table*, also publishes the source table. It marks or deletes the rows
//! that were sent, and passes all others to the retry table.
//!
//! - The table: `table` has its settings, and `layout` its statements, built from `columns`, `key`, `expression`
//!   and `fragments`.
//! - The leader: `term` is its state, `pass` plans its reads, `page` runs them, `row` decodes, `removal` writes,
//!   `copies` follows the retry table, and `edits` brings a copy's claim up to date with its row.
//! - Operators: `intake` has the table's state, `kept` serves their queries, `survey` serves `consign init`, and
//!   `latest` serves `consign preview`.
//!   `sample` reads the rows that `init` and `doctor` compare with the settings.

mod columns;
mod copies;
mod edits;
mod expression;
mod fragments;
mod intake;
pub(super) mod kept;
mod key;
pub(crate) mod latest;
mod layout;
mod page;
mod pass;
mod removal;
mod row;
pub(crate) mod sample;
mod survey;
mod table;
mod term;
pub(crate) mod trace;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, StoreError};
use consign_core::relay::Order;
use consign_core::settle::{SettleBatch, Settled, Settlement, Transition};
use consign_core::time::Monotonic;
use consign_failpoint as failpoint;

use super::Outbox;
use super::exclusive::{ExclusiveOutbox, RESIGN_POLL_INTERVAL};
use super::order::OrderSettings;
use super::ordered::OrderedOutbox;
use super::settling::Selection;
use crate::driver::database::{Backend, Database};
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::table::introspection::catalog;
use crate::table::mapping::Identifier;
pub use expression::SqlExpression;
pub use intake::{ExistingRows, Intake, IntakeStatus, PassedBy, StrandedRows};
use key::Key;
use removal::{Leased, Removal};
pub use survey::{SourceSurvey, ValueCounts};
pub use table::{ColumnValue, InvalidSource, SourceTable, TypeSource, WhenSent};
use term::Term;

/// The interval between claims from the retry table doubles within these bounds while they find nothing.
const RETRY_POLL: [Duration; 2] = [Duration::from_millis(10), Duration::from_secs(1)];

/// In ordered mode, the longest time for which a backlog in the retry table keeps further rows out of it.
const FEED_INTERVAL: Duration = Duration::from_secs(1);

/// A source table and its retry table, which one leader publishes. Clones share all state.
#[derive(Clone, Debug)]
pub struct SourceOutbox<D = Database> {
    retries: ExclusiveOutbox<D>,
    /// In ordered mode, every row passes through the retry table, whose claims keep the order.
    ordered: Option<OrderedOutbox<D>>,
    intake: Intake,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    held_max: usize,
    term: Mutex<Term>,
    /// Locked from the decision to write a receipt until the receipt has committed.
    writing_receipt: tokio::sync::Mutex<()>,
    /// Locked while source rows are brought up to date with their copies, so that no attempt counts twice.
    following_copies: tokio::sync::Mutex<()>,
    retry_poll: Mutex<RetryPoll>,
}

#[derive(Debug, Default)]
struct RetryPoll {
    due: Monotonic,
    interval: Duration,
    /// Whether the source table had the last claim although the retry table was due.
    has_waited: bool,
    /// In ordered mode: when further rows go to the retry table.
    next_feed: Monotonic,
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
        let ordered = match order {
            Order::Competing => None,
            Order::PerAggregate { dead } => Some(self.ordered(OrderSettings { partitions: 0, dead })),
        };
        let outbox = self.with_kept_rows(&table);
        SourceOutbox {
            intake: Intake { is_ordered: ordered.is_some(), ..outbox.intake(table) },
            ordered,
            retries: outbox.exclusive(relay, lease, held_max),
            shared: Arc::new(Shared { held_max, ..Shared::default() }),
        }
    }

    /// Like [`Self::source`], without order.
    pub fn append_only(
        self,
        table: SourceTable,
        relay: String,
        lease: Duration,
        held_max: usize,
    ) -> SourceOutbox<D> {
        self.source(table, Order::Competing, relay, lease, held_max)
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
        &self.intake
    }

    /// Returns the names of the source table and its columns.
    pub fn table(&self) -> &SourceTable {
        &self.intake.table
    }

    /// Returns the lease's token while this relay publishes the table, and how many rows it has tried to delete.
    pub(crate) fn delete_progress(&self) -> (Option<u128>, u64) {
        let token = self.retries.shared.leader_token();
        (token.filter(|_| token == self.term().token), self.intake.deletes.load(Ordering::SeqCst))
    }

    /// Returns the retry table in exclusive mode, with a link back to this outbox.
    pub fn into_exclusive(self) -> ExclusiveOutbox<D> {
        ExclusiveOutbox { fed_by: Some(Arc::new(self.clone())), ..self.retries }
    }

    /// Returns the retry table's ordered claims, in ordered mode.
    pub const fn ordered(&self) -> Option<&OrderedOutbox<D>> {
        self.ordered.as_ref()
    }

    /// Checks both tables, and adopts the source table unless its existing rows need a decision.
    pub async fn check(&self) -> Result<(), StoreError> {
        let layout = self.intake.layout().await?;
        self.retries.check().await?;
        self.intake.check_retry_table().await?;
        if self.table().keeps_rows() {
            // Otherwise every row would be published again and again, because it cannot be marked.
            self.intake.probe_writes().await?;
        }
        self.intake.adopt_if_safe(&layout).await.map(drop)
    }

    /// Returns events of one table if this relay is the leader. The tables take turns while both have events.
    pub async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        if let Some(ordered) = &self.ordered {
            return self.claim_in_order(ordered, request).await;
        }
        let (is_due, has_waited) = {
            let mut poll = self.retry_poll();
            let is_due = self.now() >= poll.due;
            let has_waited = poll.has_waited;
            poll.has_waited = is_due && !has_waited;
            (is_due, has_waited)
        };
        // If the source table is left out, the engine has to claim again at once.
        let mut read = Claimed { more: true, deferred: 1, ..Claimed::default() };
        if !has_waited {
            // After any error, the table's columns may have changed.
            let taken = self.lead_and_take(&request).await.inspect_err(|_| self.intake.layout.clear())?;
            match taken {
                Some(empty) if is_due && empty.claims.is_empty() => read = empty,
                Some(claimed) => return Ok(claimed),
                None => {
                    self.retry_poll().has_waited = false;
                    return Ok(Claimed::default());
                }
            }
        }
        let token = request.token().bits();
        let mut claimed = self.retries.claim(request).await;
        if let Ok(Claimed { claims, .. }) = &mut claimed {
            *claims = self.apply_edits(std::mem::take(claims), token).await;
        }
        let mut poll = self.retry_poll();
        let [least, most] = RETRY_POLL;
        let is_busy = claimed.as_ref().is_ok_and(|it| it.claims.len() + it.malformed.len() + it.deferred > 0);
        let interval = if is_busy { Duration::ZERO } else { (2 * poll.interval).clamp(least, most) };
        *poll = RetryPoll { due: self.now().plus(interval), interval, ..RetryPoll::default() };
        claimed.map(|it| Claimed { more: it.more || read.more, deferred: it.deferred + read.deferred, ..it })
    }

    /// Passes the next rows of the source table to the retry table, and claims from there.
    async fn claim_in_order(
        &self,
        ordered: &OrderedOutbox<D>,
        request: ClaimRequest,
    ) -> Result<Claimed, StoreError> {
        let mut fed = Claimed { more: true, ..Claimed::default() };
        let is_feeding = self.now() >= self.retry_poll().next_feed;
        if is_feeding {
            let taken = self.lead_and_take(&request).await.inspect_err(|_| self.intake.layout.clear())?;
            let Some(taken) = taken else { return Ok(Claimed::default()) };
            fed = taken;
        }
        let turn = self.retries.shared.turn.lock().await;
        let Some(token) = self.retries.shared.leader_token().filter(|_| !turn.leaving) else {
            return Ok(Claimed::default());
        };
        let claim_token = request.token().bits();
        let mut claimed = ordered.claim_as(request, Some(token)).await?;
        claimed.claims = self.apply_edits(claimed.claims, claim_token).await;
        let mut poll = self.retry_poll();
        if !claimed.more {
            poll.next_feed = Monotonic::default();
        } else if is_feeding {
            poll.next_feed = self.now().plus(FEED_INTERVAL);
        }
        Ok(Claimed { more: claimed.more || fed.more, deferred: claimed.deferred + fed.deferred, ..claimed })
    }

    /// Returns `None` if another relay is the leader, or if this one is resigning.
    async fn lead_and_take(&self, request: &ClaimRequest) -> Result<Option<Claimed>, StoreError> {
        let table = self.retries.table().await?;
        let turn = self.retries.shared.turn.lock().await;
        if turn.leaving {
            return Ok(None);
        }
        if self.retries.shared.leader_token().is_none() {
            self.intake.outbox.shared.bookmark.clear();
            self.retries.take_over(&table).await?;
        }
        let Some(leased) = self.leader_lease().await? else { return Ok(None) };
        self.take(&leased, request).await.map(Some)
    }

    /// Records the results of publishes. Unlike an ordinary settle, it may commit several times.
    pub async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        let mut answers = vec![None; batch.settlements.len()];
        let mut turn = None;
        let holds_rows = !self.term().held.is_empty();
        if holds_rows && let Some(leased) = self.leader_lease().await? {
            for (how, (places, keys)) in self.removals(batch, &leased) {
                let passed = if how == Removal::Sent {
                    self.confirm(&leased, &keys).await?
                } else {
                    if turn.is_none() {
                        // A claim from the retry table would take the moved rows for those of another relay.
                        turn = Some(self.retries.shared.turn.lock().await);
                    }
                    leased.remove(&keys, how).await?
                };
                // The retry table settles the moved rows. It also fences all rows after the lease is lost.
                let Some(passed) = passed else { break };
                for (place, key) in places.into_iter().zip(&keys) {
                    let is_done = how == Removal::Sent || passed.contains(&key.id);
                    answers[place] = is_done.then_some(Settled::Applied);
                }
            }
        }
        let open = batch.settlements.iter().zip(&answers).filter(|(_, answer)| answer.is_none());
        let rest = Selection { settlements: open.map(|(one, _)| one).collect(), repeat: batch.repeat };
        let mut settled = Vec::new().into_iter();
        if !rest.settlements.is_empty() {
            for settlement in &rest.settlements {
                self.term().edits.settle(settlement);
            }
            settled = self.retries.settle_selection(&rest).await?.into_iter();
            self.expect_retries();
            self.follow_settled(&rest).await;
        }
        let held = &mut self.term().held;
        for one in &batch.settlements {
            // After its lease has ended, a row may be held again under another token.
            if let Some((id, row)) = held.remove_entry(one.id().as_str())
                && row.token != one.token().bits()
            {
                held.insert(id, row);
            }
        }
        Ok(answers.into_iter().filter_map(|answer| answer.or_else(|| settled.next())).collect())
    }

    /// Brings the source rows of settled copies up to date. A later claim repeats that if it fails.
    async fn follow_settled(&self, settled: &Selection<'_>) {
        if !self.table().keeps_rows() {
            return;
        }
        failpoint::pass("copy.after_settle");
        let ids: Vec<&str> = settled.settlements.iter().map(|one| one.id().as_str()).collect();
        let following = async {
            let Some(leased) = self.leader_lease().await? else { return Ok(()) };
            let _alone = self.shared.following_copies.lock().await;
            let confirmed = self.term().edits.confirmed.clone();
            leased.follow_copies(Some(&ids), &confirmed).await.map(drop)
        };
        if let Err::<(), StoreError>(error) = following.await {
            tracing::debug!(%error, "cannot update the source rows of settled events yet");
        }
        self.term().edits.confirmed.retain(|id, _| !ids.contains(&&**id));
    }

    /// Groups the batch's rows of the source table, each with its place in the batch.
    fn removals(&self, batch: &SettleBatch, leased: &Leased) -> BTreeMap<Removal, (Vec<usize>, Vec<Key>)> {
        let term = self.term();
        let mut groups = BTreeMap::<_, (Vec<_>, Vec<_>)>::new();
        // The retry table also records the response to an HTTP call.
        let is_sent = |one: &Settlement| matches!(one.to(), Transition::Sent(_)) && one.ending().is_none();
        for (place, one) in batch.settlements.iter().enumerate().filter(|_| term.token == Some(leased.token))
        {
            if let Some(held) =
                term.held.get(one.id().as_str()).filter(|held| held.token == one.token().bits())
            {
                let how = if is_sent(one) { Removal::Sent } else { Removal::Claim(held.token) };
                groups.entry(how).or_default().extend([(place, held.key.clone())]);
            }
        }
        groups
    }

    /// Marks or deletes sent rows, or names them in a receipt. The result is that of [`Leased::remove`].
    async fn confirm(&self, leased: &Leased, keys: &[Key]) -> Result<Option<Vec<Arc<str>>>, StoreError> {
        let writing = self.shared.writing_receipt.lock().await;
        let receipt = {
            let mut term = self.term();
            // A row of an earlier pass may lie ahead of the cursor, where it would be read again.
            let is_behind =
                |key: &Key| term.held.get(&key.id).is_some_and(|held| held.pass == term.pass.number);
            let may =
                leased.layout.has_flag("receipts") && term.pass.in_backlog && keys.iter().all(is_behind);
            may.then(|| leased.receipt(keys)).flatten().inspect(|_| term.has_receipts = true)
        };
        let passed = if let Some(receipt) = receipt {
            let is_written = self.intake.execute(receipt).await? == 1;
            failpoint::pass("receipt.after_commit");
            is_written.then(Vec::new)
        } else {
            drop(writing);
            leased.remove(keys, Removal::Sent).await?
        };
        failpoint::pass("settle.after_update_before_commit");
        Ok(passed)
    }

    /// See [`ExclusiveOutbox::stand_by`].
    pub fn stand_by(&self, standing_by: bool) {
        self.retries.stand_by(standing_by);
    }

    /// See [`ExclusiveOutbox::hold`].
    pub async fn hold(&self) -> Result<(), StoreError> {
        if self.retries.shared.standing_by.load(Ordering::Relaxed) {
            return self.release().await;
        }
        self.retries.hold().await
    }

    /// See [`ExclusiveOutbox::release`]. Receipts are left to the next leader.
    pub async fn release(&self) -> Result<(), StoreError> {
        let lease = &self.retries.shared;
        lease.turn.lock().await.leaving = true;
        while lease.leader_token().is_some() && !self.term().held.is_empty() {
            self.retries.renew_lease(lease.lease, true).await?;
            tokio::time::sleep(RESIGN_POLL_INTERVAL).await;
            self.term().expire(self.now());
        }
        if let Some(leased) = self.leader_lease().await? {
            self.end_term(&leased).await?;
        }
        self.retries.release().await
    }

    /// Returns `None` unless this relay is the leader.
    async fn leader_lease(&self) -> Result<Option<Leased>, StoreError> {
        let Some(token) = self.retries.shared.leader_token() else { return Ok(None) };
        let layout = self.intake.layout().await?;
        let lease = self.retries.table().await?.leader_lease.clone();
        Ok(Some(Leased { intake: self.intake.clone(), layout, lease, token }))
    }

    fn expect_retries(&self) {
        let mut poll = self.retry_poll();
        poll.due = Monotonic::default();
        poll.interval = Duration::ZERO;
    }

    fn now(&self) -> Monotonic {
        self.retries.shared.now()
    }

    fn term(&self) -> MutexGuard<'_, Term> {
        self.shared.term.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn retry_poll(&self) -> MutexGuard<'_, RetryPoll> {
        self.shared.retry_poll.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
