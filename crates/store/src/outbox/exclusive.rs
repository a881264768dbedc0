//! Exclusive mode: one relay, the leader, reads rows without claiming them and writes each row once, after
//! the publish.
//!
//! The relay engine still sees ordinary claims and settles. `take` reads the rows, and `unclaimed` settles
//! them.
//!
//! The leader holds the *leader lease*, a row in the database that it renews with `hold` and gives up with
//! `release`. The other relays are standbys, and try to take the lease over whenever they claim.

mod take;
pub(super) mod unclaimed;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consign_core::leader::{FetchMode, Leader};
use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, OutboxStore, StoreError};
use consign_core::settle::{SettleBatch, Settled};
use consign_core::time::Monotonic;
use futures_util::FutureExt;
use uuid::Uuid;

use super::Outbox;
use super::leader_lease::{LeaderLease, Lease, hex};
use super::prepared::Prepared;
use super::settling::Selection;
use crate::driver::database::{Backend, Database, Purpose};
use crate::driver::session::Session;
use crate::driver::unit::Pending;
use crate::sql;
use crate::statement::text::Text;
use unclaimed::Unclaimed;

/// How often a resigning leader checks whether its rows are settled.
pub(super) const RESIGN_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often a standby checks the leader lease while no event is due.
const IDLE_TAKEOVER_INTERVAL: Duration = Duration::from_secs(1);

/// An outbox on a server that one leader publishes while the other relays stand by. Clones share all state.
#[derive(Clone, Debug)]
pub struct ExclusiveOutbox<D = Database> {
    pub(super) outbox: Outbox<D>,
    pub(super) shared: Arc<Shared>,
    /// The source outbox, if this outbox is its retry table.
    pub(super) fed_by: Option<Arc<crate::SourceOutbox<D>>>,
}

#[derive(Debug)]
pub(super) struct Shared {
    relay: String,
    /// The length of the leader lease.
    pub(super) lease: Duration,
    /// The zero of the clock that `now` reads.
    origin: Instant,
    /// This relay's view of the leader lease, and the rows that it has read and not yet settled.
    leader: Mutex<Leader>,
    /// A cache, which is rebuilt whenever the outbox has read its table definition again.
    table: Mutex<Option<Arc<Table>>>,
    /// Locked for the whole of each claim, so that no claim is running once the leader starts to resign.
    pub(super) turn: tokio::sync::Mutex<Turn>,
    /// Whether this relay yields to one that has a route which this one lacks.
    pub(super) standing_by: AtomicBool,
}

/// The state that claims use, one at a time.
#[derive(Debug, Default)]
pub(super) struct Turn {
    /// Set while the relay resigns or has resigned. It then takes no rows.
    pub(super) leaving: bool,
    /// The time of the next check for claims by other relays.
    next_other_relays_check: Monotonic,
    /// When a standby next checks the leader lease even if no event is due.
    next_idle_takeover: Monotonic,
    /// Until then, rows are fetched in a transaction that can claim them.
    locks_until: Monotonic,
}

/// The introspected table with the leader's statements.
#[derive(Debug)]
pub(super) struct Table {
    prepared: Arc<Prepared>,
    pub(super) leader_lease: LeaderLease,
    /// Selects due ids, with a full scan (0) or from the bookmark (1).
    ids: [Text; 2],
    /// Locks the listed rows, and reads them with their checksums.
    rows: Text,
    /// Like `ids`, but reads whole rows.
    read: [Text; 2],
    /// Finds claims by other relays.
    other_claims: Text,
    /// Claims the listed rows.
    mark: Text,
    /// Marks unclaimed rows SENT, or deletes them.
    sent: Text,
}

impl<D: Backend> Outbox<D> {
    /// Switches to exclusive mode with a leader `lease`. No relay holds more than `held_max` rows in memory.
    pub fn exclusive(self, relay: String, lease: Duration, held_max: usize) -> ExclusiveOutbox<D> {
        let shared = Shared {
            relay,
            lease,
            origin: Instant::now(),
            leader: Leader::new(held_max).into(),
            table: Mutex::default(),
            turn: Turn::default().into(),
            standing_by: false.into(),
        };
        ExclusiveOutbox { outbox: self, shared: Arc::new(shared), fed_by: None }
    }

    /// Returns the name of the current leader, if there is one.
    pub async fn owner(&self) -> Result<Option<String>, StoreError> {
        let Some(leader_lease) = self.prepared().await?.leader_lease.clone() else { return Ok(None) };
        let lease =
            self.store().read(|session| async move { leader_lease.lease(session).await }.boxed()).await?;
        Ok(lease.relay.filter(|_| lease.live))
    }
}

impl Shared {
    pub(super) fn now(&self) -> Monotonic {
        Monotonic::new(self.origin.elapsed())
    }

    fn leader(&self) -> MutexGuard<'_, Leader> {
        self.leader.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the token of the leader lease; `None` if this relay is not the leader.
    pub(super) fn leader_token(&self) -> Option<u128> {
        self.leader().token(self.now())
    }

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
    pub fn append_only(&self) -> Option<&crate::SourceOutbox<D>> {
        self.fed_by.as_deref()
    }

    /// Checks that the tables support exclusive mode.
    pub async fn check(&self) -> Result<(), StoreError> {
        self.table().await.map(drop)
    }

    /// Returns due rows if this relay is the leader. A standby relay takes over an expired lease here,
    /// because only a relay that is able to publish calls this method.
    pub async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let table = self.table().await?;
        let mut turn = self.shared.turn.lock().await;
        if turn.leaving {
            return Ok(Claimed::default());
        }
        // SQLite cannot compute the checksums that rows without a claim need.
        if self.outbox.dialect().locks_all {
            return self.outbox.claim(request).await;
        }
        let checks_lease =
            self.shared.leader_token().is_none() && self.shared.now() >= turn.next_idle_takeover;
        if checks_lease {
            turn.next_idle_takeover = self.shared.now().plus(IDLE_TAKEOVER_INTERVAL);
        }
        let taking = async {
            if self.shared.leader_token().is_none() {
                // The previous leader's rows may lie before the bookmark from this relay's earlier term.
                self.outbox.shared.bookmark.clear();
                self.take_over(&table).await?;
            }
            let Some(token) = self.shared.leader_token() else { return Ok(Claimed::default()) };
            self.outbox.reset_if_stale(take::take(self, Arc::clone(&table), request, token, &mut turn).await)
        };
        // `unless_idle` skips the work while no event is due, so the periodic check of the lease bypasses it.
        if checks_lease {
            taking.await
        } else {
            self.outbox.unless_idle(&table.prepared.idle_poll, taking).await
        }
    }

    /// Settles claimed rows under their lease tokens, and unclaimed rows under the leader lease.
    pub async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        self.settle_selection(&batch.into()).await
    }

    pub(super) async fn settle_selection(&self, batch: &Selection<'_>) -> Result<Vec<Settled>, StoreError> {
        let table = self.table().await?;
        let unclaimed =
            Unclaimed::of(batch, &self.shared, Arc::clone(&table), self.outbox.shared.keeping.lease);
        let settled =
            super::settle::settle(self.outbox.store(), Arc::clone(&table.prepared), batch, unclaimed.clone())
                .await;
        if matches!(settled, Err(StoreError::Data(_) | StoreError::Mismatch(_))) {
            self.shared.fall_back_to_claims(
                "the database rejected an update of a row, which a claim would detect before publishing",
            );
        }
        let answers = self.outbox.reset_if_stale(settled)?;
        if unclaimed.is_some() && answers.contains(&Settled::Fenced) {
            self.shared.fall_back_to_claims("another process changed a row after the leader had read it");
        }
        let mut leader = self.shared.leader();
        batch.settlements.iter().for_each(|one| leader.settled(one.id().as_str(), one.token().bits()));
        Ok(answers)
    }

    /// Makes [`hold`](Self::hold) release the outbox, to yield to a relay with a route that this one lacks.
    pub fn stand_by(&self, standing_by: bool) {
        self.shared.standing_by.store(standing_by, Ordering::Relaxed);
        // End the idle state, in which the relay would hand its leases over late.
        self.outbox.shared.empty_claims.store(0, Ordering::Relaxed);
    }

    /// Renews the leader lease, or rejoins after [`release`](Self::release). Call it several times per lease.
    pub async fn hold(&self) -> Result<(), StoreError> {
        if self.shared.standing_by.load(Ordering::Relaxed) {
            return self.release().await;
        }
        // If a claim holds the lock, the flag is cleared by a later call.
        if let Ok(mut turn) = self.shared.turn.try_lock() {
            turn.leaving = false;
        }
        self.renew_lease(self.shared.lease, true).await
    }

    /// Stops taking rows, waits until the current ones are settled, and hands the outbox to the next relay.
    /// After an error, the lease simply expires.
    pub async fn release(&self) -> Result<(), StoreError> {
        let shared = &self.shared;
        shared.turn.lock().await.leaving = true;
        while shared.leader_token().is_some() && !shared.leader().is_idle() {
            self.renew_lease(shared.lease, true).await?;
            tokio::time::sleep(RESIGN_POLL_INTERVAL).await;
            shared.leader().sweep(shared.now());
        }
        // If rows of a crashed predecessor remain, end the lease as if this relay had crashed too. The next
        // leader then flags those rows as possible duplicates.
        let unfinished = shared.leader().fetch_mode(shared.now()) == FetchMode::Inherit;
        self.renew_lease(Duration::ZERO, unfinished).await
    }

    /// Makes the leader lease end `length` from now. Does nothing on a standby. Without `keeps_token`, the
    /// relay's name and token are removed, which tells the next leader that this one resigned cleanly.
    pub(super) async fn renew_lease(&self, length: Duration, keeps_token: bool) -> Result<(), StoreError> {
        let Some(token) = self.shared.leader_token() else { return Ok(()) };
        let table = self.table().await?;
        let relay = self.shared.relay.clone();
        let asked = self.shared.now();
        let known = Lease { relay: None, token: Some(hex(token)), live: true };
        let changing = self.write_lease(move |session| {
            async move {
                let to = keeps_token.then_some((relay.as_str(), token));
                table.leader_lease.change(session, &known, to, length).await
            }
            .boxed()
        });
        // Count from before the request, so that the lease ends here no later than in the database. If the
        // row did not match, the lease is already lost.
        let until = if changing.await? { asked.plus(length) } else { asked };
        self.shared.leader().renew(token, until);
        Ok(())
    }

    /// Makes this relay the leader if the lease is free or has expired.
    pub(super) async fn take_over(&self, table: &Arc<Table>) -> Result<(), StoreError> {
        let table = Arc::clone(table);
        let shared = Arc::clone(&self.shared);
        let taking = self.write_lease(move |session| {
            async move {
                let known = table.leader_lease.lease(session).await?;
                let token = Uuid::new_v4().as_u128();
                let asked = shared.now();
                if !known.live
                    && table
                        .leader_lease
                        .change(session, &known, Some((&shared.relay, token)), shared.lease)
                        .await?
                {
                    // A token that is still in the row means that the previous leader did not resign.
                    shared.leader().begin(token, asked.plus(shared.lease), known.token.is_some());
                    tracing::info!(
                        relay = shared.relay,
                        expired = known.relay,
                        "this relay is now the leader of the outbox"
                    );
                }
                Ok(())
            }
            .boxed()
        });
        taking.await
    }

    /// Uses autocommit if possible: a relay that is paused before its COMMIT locks all other relays out.
    async fn write_lease<T, W>(&self, unit: W) -> Result<T, StoreError>
    where
        T: Send + 'static,
        W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> Pending<'s, T> + Send + 'static,
    {
        let store = self.outbox.store();
        store.transact(if store.dialect().autocommits { Purpose::Poll } else { Purpose::General }, unit).await
    }

    /// Returns the leader's statements for the current table definition. Fails if the database has no table
    /// for the leader lease.
    pub(super) async fn table(&self) -> Result<Arc<Table>, StoreError> {
        let prepared = self.outbox.prepared().await?;
        let mut cached = self.shared.table.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(table) = cached.as_ref().filter(|table| Arc::ptr_eq(&table.prepared, &prepared)) {
            return Ok(Arc::clone(table));
        }
        let no_lease_table = || {
            StoreError::Schema(
                "exclusive mode needs a database server with the table consign_partition: run `consign \
                 migrate`"
                    .into(),
            )
        };
        let dialect = self.outbox.dialect();
        let names = &prepared.names;
        let shape = &prepared.shape;
        let words = || prepared.update_words().chain([("unclaimed", true)]);
        let text = |file| Text::with_words(dialect, file, names, shape, words());
        let table = Table {
            leader_lease: self
                .outbox
                .reset_if_stale(prepared.leader_lease.clone().ok_or_else(no_lease_table))?,
            ids: [sql::LEADER_SELECT, sql::LEADER_RESUME].map(text),
            rows: text(sql::LEADER_LOCK),
            read: [false, true].map(|resumes| {
                Text::with_words(
                    dialect,
                    sql::LEADER_READ,
                    names,
                    shape,
                    words().chain([("resumes", resumes)]),
                )
            }),
            other_claims: text(sql::OWNER_RIVALS),
            mark: text(sql::CLAIM_MARK),
            sent: text(if prepared.deletes_sent { sql::LEADER_DELETE } else { sql::LEADER_SENT }),
            prepared: Arc::clone(&prepared),
        };
        if !prepared.claims_whole && !dialect.locks_all {
            tracing::warn!(
                relay = self.shared.relay,
                "the leader claims every row, because the table does not allow reading rows in one query: \
                 see docs/reference/relay.md"
            );
        }
        Ok(Arc::clone(cached.insert(Arc::new(table))))
    }
}
