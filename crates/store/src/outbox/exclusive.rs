//! Exclusive mode: one relay owns the outbox, reads rows without a write, and writes each once, after its proof.
//!
//! The engine cannot tell: it gets claims and gives settlements. `take` reads rows, `unclaimed` settles them.

mod take;
pub(super) mod unclaimed;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consign_core::lease::ClaimRequest;
use consign_core::owner::{Owner, Taking};
use consign_core::ports::{Claimed, StoreError};
use consign_core::settle::{SettleBatch, Settled};
use consign_core::time::Monotonic;
use futures_util::FutureExt;
use uuid::Uuid;

use super::Outbox;
use super::ownership::{Lease, Ownership, hex};
use super::prepared::{Prepared, select_words};
use crate::database::{Backend, Database};
use crate::sql::{CLAIM_MARK, CLAIM_SELECT, OWNER_RIVALS, SETTLE_DELETE, SETTLE_SENT};
use crate::text::{ListText, Text};
use unclaimed::Unclaimed;

/// How often an owner that is leaving looks whether its rows are settled.
const LEAVING_LOOK: Duration = Duration::from_millis(50);

/// An outbox on a server, for a relay that publishes alone or stands by. Cloning it shares everything.
#[derive(Clone, Debug)]
pub struct ExclusiveOutbox<D = Database> {
    outbox: Outbox<D>,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    relay: String,
    lease: Duration,
    origin: Instant,
    owner: Mutex<Owner>,
    table: Mutex<Option<Arc<Table>>>,
    /// Held for a whole claim, so that none is under way once the relay is leaving.
    turn: tokio::sync::Mutex<Turn>,
    standing_by: AtomicBool,
}

#[derive(Debug, Default)]
struct Turn {
    leaving: bool,
    /// When to look for the claims of others again.
    rivals_due: Monotonic,
}

/// The table as it is, with an owner's statements.
#[derive(Debug)]
struct Table {
    prepared: Arc<Prepared>,
    ownership: Ownership,
    /// From the oldest row on, and from a place.
    ids: [Text; 2],
    rows: ListText,
    rivals: Text,
    mark: ListText,
    sent: ListText,
}

impl<D: Backend> Outbox<D> {
    /// The outbox for a relay that owns it for a `lease` at a time. No relay of it has more than `held_max` rows in its hands.
    pub fn exclusive(self, relay: String, lease: Duration, held_max: usize) -> ExclusiveOutbox<D> {
        let shared = Shared {
            relay,
            lease,
            origin: Instant::now(),
            owner: Owner::new(held_max).into(),
            table: Mutex::default(),
            turn: Turn::default().into(),
            standing_by: false.into(),
        };
        ExclusiveOutbox { outbox: self, shared: Arc::new(shared) }
    }

    /// The relay that owns the outbox now.
    ///
    /// # Errors
    /// The database cannot be reached, or the table does not fit.
    pub async fn owner(&self) -> Result<Option<String>, StoreError> {
        let Some(ownership) = self.prepared().await?.ownership.clone() else { return Ok(None) };
        let lease =
            self.store().read(|session| async move { ownership.lease(session).await }.boxed()).await?;
        Ok(lease.relay.filter(|_| lease.live))
    }
}

impl Shared {
    fn now(&self) -> Monotonic {
        Monotonic::new(self.origin.elapsed())
    }

    fn owner(&self) -> MutexGuard<'_, Owner> {
        self.owner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn tenure(&self) -> Option<u128> {
        self.owner().token(self.now())
    }

    fn beware(&self, why: &str) {
        if self.owner().beware(self.now()) {
            tracing::warn!(
                relay = self.relay,
                why,
                "the owner claims its rows, until a minute after the last such sign"
            );
        }
    }
}

impl<D: Backend> ExclusiveOutbox<D> {
    /// The table; sweeps and trouble are as in competing mode.
    pub const fn outbox(&self) -> &Outbox<D> {
        &self.outbox
    }

    /// Looks at the tables.
    ///
    /// # Errors
    /// The database cannot be reached, or they do not fit.
    pub async fn check(&self) -> Result<(), StoreError> {
        self.table().await.map(drop)
    }

    /// Due rows while this relay owns the outbox. One that stands by takes over here, since only a relay that can publish asks.
    ///
    /// # Errors
    /// As a claim's.
    pub async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let (table, mut turn) = (self.table().await?, self.shared.turn.lock().await);
        if turn.leaving {
            return Ok(Claimed::default());
        }
        if self.shared.tenure().is_none() {
            // What the last owner held may lie before the place that this relay got to in an earlier time as the owner.
            self.outbox.shared.bookmark.forget();
            self.take_over(&table).await?;
        }
        let Some(tenure) = self.shared.tenure() else { return Ok(Claimed::default()) };
        self.outbox.noting(take::take(self, table, request, tenure, &mut turn).await)
    }

    /// Settles claimed rows under their tokens, and the others under the lease.
    ///
    /// # Errors
    /// As a settle's.
    pub async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        let table = self.table().await?;
        let unclaimed =
            Unclaimed::of(batch, &self.shared, Arc::clone(&table), self.outbox.shared.keeping.lease);
        let settled =
            super::settle::settle(self.outbox.store(), Arc::clone(&table.prepared), batch, unclaimed.clone())
                .await;
        if matches!(settled, Err(StoreError::Data(_) | StoreError::Mismatch(_))) {
            self.shared.beware(
                "the database refuses to change a row, which a claim finds out before it is published",
            );
        }
        let answers = self.outbox.noting(settled)?;
        if unclaimed.is_some() && answers.contains(&Settled::Fenced) {
            self.shared.beware("somebody else changed a row that it had read");
        }
        let mut owner = self.shared.owner();
        batch.settlements.iter().for_each(|one| owner.settled(one.id().as_str(), one.token().bits()));
        Ok(answers)
    }

    /// While the relay stands by for one with a route that it lacks, [`hold`](Self::hold) releases the outbox.
    pub fn stand_by(&self, standing_by: bool) {
        self.shared.standing_by.store(standing_by, Ordering::Relaxed);
    }

    /// Renews the lease where it has one, and takes part again after [`release`](Self::release). Call it several times per lease.
    ///
    /// # Errors
    /// The database cannot be reached: the lease lasts until its end.
    pub async fn hold(&self) -> Result<(), StoreError> {
        if self.shared.standing_by.load(Ordering::Relaxed) {
            return self.release().await;
        }
        // A claim under way says that it takes part, or the next call will.
        if let Ok(mut turn) = self.shared.turn.try_lock() {
            turn.leaving = false;
        }
        self.prolong(self.shared.lease, true).await
    }

    /// Takes no more rows, waits until those that it has are settled, and leaves the outbox to the next relay.
    ///
    /// # Errors
    /// The database cannot be reached: the lease ends by itself.
    pub async fn release(&self) -> Result<(), StoreError> {
        let shared = &self.shared;
        shared.turn.lock().await.leaving = true;
        while shared.tenure().is_some() && !shared.owner().is_idle() {
            self.prolong(shared.lease, true).await?;
            tokio::time::sleep(LEAVING_LOOK).await;
            shared.owner().sweep(shared.now());
        }
        // What it has inherited and not dealt with, the next one inherits.
        let unfinished = shared.owner().taking(shared.now()) == Taking::Inherit;
        self.prolong(Duration::ZERO, unfinished).await
    }

    async fn prolong(&self, length: Duration, named: bool) -> Result<(), StoreError> {
        let Some(token) = self.shared.tenure() else { return Ok(()) };
        let (table, relay, asked) = (self.table().await?, self.shared.relay.clone(), self.shared.now());
        let known = Lease { relay: None, token: Some(hex(token)), live: true };
        // No transaction: a relay that is paused before its COMMIT would keep all others out.
        let changing = self.outbox.store().read(move |session| {
            async move {
                let to = named.then_some((relay.as_str(), token));
                table.ownership.change(session, &known, to, length).await
            }
            .boxed()
        });
        let until = if changing.await? { asked.plus(length) } else { asked };
        self.shared.owner().renew(token, until);
        Ok(())
    }

    async fn take_over(&self, table: &Arc<Table>) -> Result<(), StoreError> {
        let (table, shared) = (Arc::clone(table), Arc::clone(&self.shared));
        let taking = self.outbox.store().read(move |session| {
            async move {
                let (known, token, asked) =
                    (table.ownership.lease(session).await?, Uuid::new_v4().as_u128(), shared.now());
                if !known.live
                    && table
                        .ownership
                        .change(session, &known, Some((&shared.relay, token)), shared.lease)
                        .await?
                {
                    shared.owner().begin(token, asked.plus(shared.lease), known.token.is_some());
                    tracing::info!(
                        relay = shared.relay,
                        expired = known.relay,
                        "this relay owns the outbox now"
                    );
                }
                Ok(())
            }
            .boxed()
        });
        taking.await
    }

    async fn table(&self) -> Result<Arc<Table>, StoreError> {
        let prepared = self.outbox.prepared().await?;
        let mut kept = self.shared.table.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(table) = kept.as_ref().filter(|table| Arc::ptr_eq(&table.prepared, &prepared)) {
            return Ok(Arc::clone(table));
        }
        let lacking = || {
            StoreError::Schema(
                "exclusive mode needs the table consign_partition on a server: run `consign migrate`".into(),
            )
        };
        let (dialect, names, shape) = (self.outbox.dialect(), &prepared.names, &prepared.shape);
        let words = || prepared.update_words().chain([("unclaimed", true)]);
        let unclaimed = |file| ListText::with_words(dialect, file, names, shape, words());
        let table = Table {
            ownership: self.outbox.noting(prepared.ownership.clone().ok_or_else(lacking))?,
            ids: [false, true].map(|from| {
                Text::with_words(
                    dialect,
                    CLAIM_SELECT,
                    names,
                    shape,
                    select_words(shape, [("ids", true), ("from", from)]),
                )
            }),
            rows: ListText::with_words(
                dialect,
                CLAIM_SELECT,
                names,
                shape,
                select_words(shape, [("listed", true), ("whole", prepared.claims_whole)]),
            ),
            rivals: Text::new(dialect, OWNER_RIVALS, names, shape),
            mark: unclaimed(CLAIM_MARK),
            sent: unclaimed(if prepared.deletes_sent { SETTLE_DELETE } else { SETTLE_SENT }),
            prepared: Arc::clone(&prepared),
        };
        if !prepared.claims_whole {
            tracing::warn!(
                relay = self.shared.relay,
                "the owner claims all rows, since it cannot read them in one step: see docs/operations/performance.md"
            );
        }
        Ok(Arc::clone(kept.insert(Arc::new(table))))
    }
}
