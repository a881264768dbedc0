//! Exclusive mode: one relay, the leader, reads rows without claiming them and writes each row once, after
//! the publish.
//!
//! The relay engine still sees ordinary claims and settles. `sequence` reads the rows of a table with the order index,
//! and `unclaimed` settles them. The rows of a retry table get ordinary claims. `relay/leadership.rs` elects the leader.
//!
//! An *unclaimed* row stays NEW while it is published, and the leader remembers its checksum to detect a change. If
//! there are signs of another writer, the leader falls back to real claims for a minute. The *order index* lists
//! the NEW rows by `sequence`; see `order_index.rs`.

mod sequence;
pub(super) mod unclaimed;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use consign_core::event::EventId;
use consign_core::leader::{FetchMode, Held};
use consign_core::lease::LeaseToken;
use consign_core::lease::{ClaimRequest, Renewal};
use consign_core::ports::{Claimed, OutboxStore, StoreError};
use consign_core::settle::{SettleBatch, Settled, Settlement};
use consign_core::time::Monotonic;
use futures_util::FutureExt;

use super::Outbox;
use super::prepared::Prepared;
use super::relay::claim::{Claimant, claim};
use super::relay::leader_lease::LeaderLease;
use super::relay::leadership::Leadership;
use super::relay::settle;
use super::relay::settling::BatchSelection;
use crate::driver::database::{Backend, Database};
use crate::driver::rendered::Sql;
use crate::flag::Flag;
use crate::outbox::source::SourceOutbox;
use crate::sql;
use unclaimed::Unclaimed;

/// How often a standby checks the leader lease while no event is due.
const IDLE_TAKEOVER_INTERVAL: Duration = Duration::from_secs(1);

/// An outbox on a server that one leader publishes while the other relays stand by. Clones share all state.
#[derive(Clone, Debug)]
pub struct ExclusiveOutbox<D = Database> {
    outbox: Outbox<D>,
    leadership: Arc<Leadership>,
    /// A cache, which is rebuilt whenever the outbox has read its table definition again.
    table: Arc<Mutex<Option<Arc<LeaderTable>>>>,
    /// When a standby next checks the leader lease even if no event is due.
    next_idle_takeover: Arc<tokio::sync::Mutex<Monotonic>>,
    /// The source outbox, if this outbox is its retry table. It is only kept here for [`Self::source_outbox`].
    source: Option<Arc<SourceOutbox<D>>>,
    /// A retry table is never read by sequence, because the source table's leader handles the returned rows.
    is_retry_table: bool,
}

/// The table's definition, and the leader's statements for it.
#[derive(Debug)]
pub(super) struct LeaderTable {
    prepared: Arc<Prepared>,
    leader_lease: LeaderLease,
    /// Locks the listed rows, and reads them with their checksums.
    lock_rows: Sql,
    /// Claims the listed rows.
    mark_sending: Sql,
    /// Marks unclaimed rows SENT, or deletes them.
    mark_sent: Sql,
    /// Set if the leader keeps the order of this table.
    in_sequence: Option<Arc<sequence::SequenceStatements>>,
}

impl<D: Backend> Outbox<D> {
    /// Switches to exclusive mode with a leader `lease`. No relay holds more than `held_max` rows in memory.
    pub fn exclusive(self, relay: String, lease: Duration, held_max: usize) -> ExclusiveOutbox<D> {
        let leadership = Leadership::new(self.without_backend_type(), relay, lease, held_max);
        // `led_by` only supplies the other fields here.
        ExclusiveOutbox { is_retry_table: false, ..self.led_by(Arc::new(leadership)) }
    }

    /// Makes this outbox the retry table of a source table's leader.
    pub(super) fn led_by(self, leadership: Arc<Leadership>) -> ExclusiveOutbox<D> {
        ExclusiveOutbox {
            outbox: self,
            leadership,
            table: Arc::default(),
            next_idle_takeover: Arc::default(),
            source: None,
            is_retry_table: true,
        }
    }

    /// Returns the name of the current leader, if there is one.
    pub async fn owner(&self) -> Result<Option<String>, StoreError> {
        let Some(leader_lease) = self.prepared().await?.leader_lease.clone() else { return Ok(None) };
        let lease =
            self.store().read(|session| async move { leader_lease.lease(session).await }.boxed()).await?;
        Ok(lease.relay.filter(|_| lease.live))
    }
}

impl Leadership {
    /// Makes the leader claim its rows for the next minute, and logs when that begins.
    fn fall_back_to_claims(&self, why: &str) {
        if self.leader().record_foreign_writer(self.now()) {
            tracing::warn!(
                relay = self.relay,
                why,
                "the leader falls back to claiming each row until one minute after this last occurs"
            );
        }
    }
}

impl<D: Backend> ExclusiveOutbox<D> {
    /// Returns the underlying outbox. Sweeps and systemic failures work as in competing mode.
    pub const fn outbox(&self) -> &Outbox<D> {
        &self.outbox
    }

    /// Returns the source outbox whose retry table this is. A relay must then use that outbox instead.
    pub fn source_outbox(&self) -> Option<&SourceOutbox<D>> {
        self.source.as_deref()
    }

    pub(super) fn with_source(self, source: SourceOutbox<D>) -> Self {
        Self { source: Some(Arc::new(source)), ..self }
    }

    /// Checks that the tables support exclusive mode.
    pub async fn check(&self) -> Result<(), StoreError> {
        self.table().await.map(drop)
    }

    /// Returns due rows if this relay is the leader. A standby relay takes over an expired lease here,
    /// because only a relay that is able to publish calls this method.
    pub async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let table = self.table().await?;
        // Claims run one at a time. A relay that is draining or has resigned gets no turn.
        let Some(_turn) = self.leadership.turn().await else { return Ok(Claimed::default()) };
        // SQLite cannot compute the checksums that rows without a claim need.
        if self.outbox.dialect().locks_all {
            return self.outbox.claim(request).await;
        }

        let mut next_idle_takeover = self.next_idle_takeover.lock().await;
        let now = self.leadership.now();
        let is_takeover_due = self.leadership.token().is_none() && now >= *next_idle_takeover;
        if is_takeover_due {
            *next_idle_takeover = now.plus(IDLE_TAKEOVER_INTERVAL);
        }

        let taking = async {
            let Some(token) = self.leadership.acquire().await? else { return Ok(Claimed::default()) };
            let table = Arc::clone(&table);
            let wants_newest = request.quotas.as_ref().is_some_and(|quotas| !quotas.newest.is_empty());
            let taken = if let Some(statements) = table.in_sequence.clone().filter(|_| !wants_newest) {
                let leadership = Arc::clone(&self.leadership);
                sequence::SequenceFetch { leadership, table, statements, request, leader_token: token }
                    .run(self.outbox.store())
                    .boxed()
                    .await
            } else {
                self.claim_by_due_time(&table, request, token).await
            };
            self.outbox.reset_if_stale(taken)
        };

        // `unless_idle` skips the work while no event is due, so the periodic check of the lease bypasses it.
        if is_takeover_due {
            taking.await
        } else {
            self.outbox.unless_idle(&table.prepared.idle_poll, taking).await
        }
    }

    /// Claims rows as a competing relay would, and registers them with the leader.
    async fn claim_by_due_time(
        &self,
        table: &LeaderTable,
        request: ClaimRequest,
        leader_token: u128,
    ) -> Result<Claimed, StoreError> {
        let now = self.leadership.now();
        let claimant = {
            let mut leader = self.leadership.leader();
            leader.sweep(now);
            Claimant {
                leader_token: Some(leader_token),
                unclaimed: leader.unclaimed_ids().map(String::from).collect(),
                may_repeat: leader.fetch_mode(now) == FetchMode::Inherit,
            }
        };
        let held = Held { token: request.token().bits(), until: now.plus(request.length), checksum: None };

        let claimed = claim(&self.outbox.shared, Arc::clone(&table.prepared), request, claimant).await?;

        let publishable = claimed.claims.iter().map(|claim| &claim.event().id);
        let ids = publishable.chain(claimed.to_settle.iter().map(Settlement::id));
        let rows = ids.map(|id| (id.as_str().to_owned(), held)).collect();
        Ok(self.leadership.leader().receive(self.leadership.now(), leader_token, (claimed, rows)))
    }

    /// Extends the leases of claimed rows, and the time for which the leader holds unclaimed ones.
    pub async fn renew(&self, renewal: &Renewal) -> Result<Vec<bool>, StoreError> {
        self.renew_rows(&renewal.rows().collect::<Vec<_>>(), renewal.length).await
    }

    pub(in crate::outbox) async fn renew_rows(
        &self,
        rows: &[(&EventId, &LeaseToken)],
        length: Duration,
    ) -> Result<Vec<bool>, StoreError> {
        let now = self.leadership.now();
        let is_unclaimed = |(id, token): &(&EventId, &LeaseToken)| {
            self.leadership.leader().extend(now, id.as_str(), token.bits(), length) == Some(false)
        };
        let is_renewed: Vec<bool> = rows.iter().map(is_unclaimed).collect();
        let claimed: Vec<_> = rows
            .iter()
            .zip(&is_renewed)
            .filter(|(_, is_renewed)| !**is_renewed)
            .map(|(row, _)| *row)
            .collect();
        let mut answers = self.outbox.renew_rows(&claimed, length).await?.into_iter();
        Ok(is_renewed.into_iter().map(|is_renewed| is_renewed || answers.next() == Some(true)).collect())
    }

    /// Settles claimed rows under their lease tokens, and unclaimed rows under the leader lease.
    pub async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        self.settle_selection(&batch.into()).await
    }

    /// Like [`Self::settle`], for a part of a batch. A result may need no write: an unclaimed row that returns
    /// after a broker failure is still NEW. Such a result counts as applied.
    pub(super) async fn settle_selection(
        &self,
        batch: &BatchSelection<'_>,
    ) -> Result<Vec<Settled>, StoreError> {
        let needs_write: Vec<bool> = {
            let leader = self.leadership.leader();
            batch.settlements.iter().map(|one| leader.needs_write(one)).collect()
        };
        let to_write =
            batch.settlements.iter().zip(&needs_write).filter_map(|(one, needed)| needed.then_some(*one));
        let to_write = BatchSelection { settlements: to_write.collect(), repeat: batch.repeat };
        let mut written = self.write_results(&to_write).await?.into_iter();
        let mut leader = self.leadership.leader();
        batch.settlements.iter().for_each(|one| leader.settled(one));
        let answer = |needed| if needed { written.next() } else { Some(Settled::Applied) };
        Ok(needs_write.into_iter().filter_map(answer).collect())
    }

    async fn write_results(&self, batch: &BatchSelection<'_>) -> Result<Vec<Settled>, StoreError> {
        let table = self.table().await?;
        let unclaimed =
            Unclaimed::of(batch, &self.leadership, Arc::clone(&table), self.outbox.shared.keeping.lease);
        let settled =
            settle::settle(self.outbox.store(), Arc::clone(&table.prepared), batch, unclaimed.clone()).await;
        if matches!(settled, Err(StoreError::Data(_) | StoreError::Mismatch(_))) {
            self.leadership.fall_back_to_claims(
                "the database rejected an update of a row, which a claim would detect before publishing",
            );
        }
        let answers = self.outbox.reset_if_stale(settled)?;
        if unclaimed.is_some() && answers.contains(&Settled::Fenced) {
            self.leadership.fall_back_to_claims("another process changed a row after the leader had read it");
        }
        Ok(answers)
    }

    /// Makes [`hold`](Self::hold) release the outbox, to yield to a relay with a route that this one lacks.
    pub fn stand_by(&self, standing_by: bool) {
        self.leadership.set_lacks_route(standing_by);
    }

    /// Renews the leader lease, or rejoins after [`release`](Self::release). Call it several times per lease.
    pub async fn hold(&self) -> Result<(), StoreError> {
        if self.leadership.is_yielding() { self.release().await } else { self.leadership.renew().await }
    }

    /// Stops taking rows, waits until the current ones are settled, and hands the outbox to the next relay.
    /// After an error, the lease simply expires.
    pub async fn release(&self) -> Result<(), StoreError> {
        self.leadership.drain(|_| false).await?;
        self.leadership.resign().await
    }

    /// Returns the leader's statements for the current table definition. Fails if the database has no table
    /// for the leader lease.
    async fn table(&self) -> Result<Arc<LeaderTable>, StoreError> {
        let prepared = self.outbox.prepared().await?;
        let cached = || self.table.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(table) = cached().as_ref().filter(|table| Arc::ptr_eq(&table.prepared, &prepared)) {
            return Ok(Arc::clone(table));
        }

        let leader_lease = self.leadership.lease().await?;
        let dialect = self.outbox.dialect();
        let names = &prepared.names;
        let shape = &prepared.shape;
        let keeps_order = prepared.order_index.keeps_order() && !self.is_retry_table;
        let render = |file, further: &[(Flag, bool)]| {
            let flags = prepared.table_flags().chain([(Flag::UNCLAIMED, true), (Flag::IN_SEQUENCE, true)]);
            Sql::with_flags(dialect, file, names, shape, flags.chain(further.iter().copied()))
        };
        let text = |file| render(file, &[]);

        let table = LeaderTable {
            leader_lease,
            lock_rows: text(sql::LEADER_LOCK),
            mark_sending: text(sql::CLAIM_MARK),
            mark_sent: text(if prepared.deletes_sent { sql::LEADER_DELETE } else { sql::LEADER_SENT }),
            in_sequence: keeps_order.then(|| Arc::new(sequence::SequenceStatements::new(render))),
            prepared: Arc::clone(&prepared),
        };

        if !self.is_retry_table
            && let Some(warning) = prepared.order_index.warning(dialect, self.outbox.mapping())
        {
            tracing::warn!(table = warning.subject, fix = warning.fix, "{}", warning.text);
        }

        Ok(Arc::clone(cached().insert(Arc::new(table))))
    }
}

/// Returns whether this relay is the outbox's leader, and is not about to resign.
pub fn is_leader<D: Backend>(outbox: &ExclusiveOutbox<D>) -> bool {
    outbox.leadership.token().is_some() && !outbox.leadership.is_yielding()
}

/// Makes the leader finish its events and resign. It tries to become the leader again after `duration`.
pub fn yield_leadership<D: Backend>(outbox: &ExclusiveOutbox<D>, duration: Duration) {
    outbox.leadership.yield_for(duration);
}

/// Returns whether the leader publishes this outbox by sequence. That is known after [`ExclusiveOutbox::check`].
pub fn reads_in_sequence<D: Backend>(outbox: &ExclusiveOutbox<D>) -> bool {
    let table = outbox.table.lock().unwrap_or_else(PoisonError::into_inner);
    table.as_ref().is_some_and(|table| table.in_sequence.is_some())
}
