//! One relay's part in the election of an outbox's leader, in exclusive mode and for a source table.
//!
//! The leader holds the *leader lease*, a row in the database (`leader_lease.rs`). The other relays are standbys, and
//! try to acquire the lease whenever they claim.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consign_core::leader::{FetchMode, Leader};
use consign_core::ports::StoreError;
use consign_core::time::Monotonic;
use futures_util::FutureExt;
use uuid::Uuid;

use super::Outbox;
use super::leader_lease::{LeaderLease, Lease, hex};
use crate::driver::database::Purpose;
use crate::driver::session::Session;
use crate::driver::unit::Pending;

/// How often a resigning leader checks whether its rows are settled.
const RESIGN_POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct Leadership {
    outbox: Outbox,
    pub(super) relay: String,
    /// The length of the leader lease.
    length: Duration,
    /// The zero of the clock that `now` reads.
    origin: Instant,
    /// This relay's view of the leader lease, and the rows of the outbox that it has read and not yet settled.
    leader: Mutex<Leader>,
    /// Whether the relay is resigning or has resigned. It is locked for the whole of each claim, so that no claim is
    /// running once the leader starts to resign.
    is_leaving: tokio::sync::Mutex<bool>,
    /// Whether this relay yields to one that has a route which this one lacks.
    is_standing_by: AtomicBool,
    /// Until when this relay yields to one that leads fewer outboxes.
    yields_until: Mutex<Monotonic>,
}

/// The right to claim. Only one exists at a time.
pub(super) struct Turn<'l> {
    is_leaving: tokio::sync::MutexGuard<'l, bool>,
}

impl Leadership {
    /// Creates a standby. No relay holds more than `held_max` rows in memory.
    pub(super) fn new(outbox: Outbox, relay: String, length: Duration, held_max: usize) -> Self {
        Self {
            outbox,
            relay,
            length,
            origin: Instant::now(),
            leader: Leader::new(held_max).into(),
            is_leaving: false.into(),
            is_standing_by: false.into(),
            yields_until: Mutex::default(),
        }
    }

    pub(super) fn now(&self) -> Monotonic {
        Monotonic::new(self.origin.elapsed())
    }

    pub(super) fn leader(&self) -> MutexGuard<'_, Leader> {
        self.leader.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the token of the leader lease; `None` if this relay is not the leader.
    pub(super) fn token(&self) -> Option<u128> {
        self.leader().token(self.now())
    }

    /// Waits until no other claim is running. Returns `None` if the relay is resigning or has resigned.
    pub(super) async fn turn(&self) -> Option<Turn<'_>> {
        Some(self.exclude_claims().await).filter(|turn| !*turn.is_leaving)
    }

    /// Waits until no claim is running, and keeps further ones from starting.
    pub(super) async fn exclude_claims(&self) -> Turn<'_> {
        Turn { is_leaving: self.is_leaving.lock().await }
    }

    /// Returns the row of the leader lease. Fails if the database has no table for it.
    pub(super) async fn lease(&self) -> Result<LeaderLease, StoreError> {
        let lease = self.outbox.prepared().await?.leader_lease.clone().ok_or_else(|| {
            StoreError::Schema(
                "exclusive mode needs a database server with the table consign_partition: run `consign migrate`".into(),
            )
        });
        self.outbox.reset_if_stale(lease)
    }

    /// Returns the token of the leader lease, after acquiring the lease if it is free or has expired.
    pub(super) async fn acquire(self: &Arc<Self>) -> Result<Option<u128>, StoreError> {
        if let Some(token) = self.token() {
            return Ok(Some(token));
        }
        // The previous leader's rows may lie before the bookmark from this relay's earlier term.
        self.outbox.shared.bookmark.clear();
        let lease = self.lease().await?;
        let this = Arc::clone(self);
        let acquiring = self.write_lease(move |session| {
            async move {
                let known = lease.lease(session).await?;
                let token = Uuid::new_v4().as_u128();
                let asked = this.now();
                if !known.live
                    && lease.change(session, &known, Some((&this.relay, token)), this.length).await?
                {
                    // A token that is still in the row means that the previous leader did not resign.
                    this.leader().begin(token, asked.plus(this.length), known.token.is_some());
                    tracing::info!(
                        table = %this.outbox.mapping().table(),
                        relay = this.relay,
                        expired = known.relay,
                        "this relay is now the leader of the outbox"
                    );
                }
                Ok(())
            }
            .boxed()
        });
        acquiring.await.map(|()| self.token())
    }

    pub(super) fn is_standing_by(&self) -> bool {
        self.is_standing_by.load(Ordering::Relaxed)
            || self.now() < *self.yields_until.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Resigns at the next renewal, and leaves the lease to other relays for `duration` from now.
    pub(super) fn yield_for(&self, duration: Duration) {
        *self.yields_until.lock().unwrap_or_else(PoisonError::into_inner) = self.now().plus(duration);
        self.outbox.shared.empty_claims.store(0, Ordering::Relaxed);
    }

    pub(super) fn stand_by(&self, standing_by: bool) {
        self.is_standing_by.store(standing_by, Ordering::Relaxed);
        // End the idle state, in which the relay would hand its lease over late.
        self.outbox.shared.empty_claims.store(0, Ordering::Relaxed);
    }

    /// Renews the leader lease, and lets the relay claim again if it had resigned.
    pub(super) async fn renew(&self) -> Result<(), StoreError> {
        // If a claim holds the lock, a later call clears the flag.
        if let Ok(mut is_leaving) = self.is_leaving.try_lock() {
            *is_leaving = false;
        }
        self.set_expiry(self.length, true).await
    }

    /// Stops claims, and keeps the lease until the outbox's rows are settled and `holds_other_rows` is false.
    pub(super) async fn drain(&self, holds_other_rows: impl Fn(Monotonic) -> bool) -> Result<(), StoreError> {
        *self.is_leaving.lock().await = true;
        while self.token().is_some() && (holds_other_rows(self.now()) || !self.leader().is_idle()) {
            self.set_expiry(self.length, true).await?;
            tokio::time::sleep(RESIGN_POLL_INTERVAL).await;
            self.leader().sweep(self.now());
        }
        Ok(())
    }

    /// Gives up the lease after [`Self::drain`].
    pub(super) async fn resign(&self) -> Result<(), StoreError> {
        // If rows of a crashed predecessor remain, end the lease as if this relay had crashed too. The next
        // leader then flags those rows as possible duplicates.
        let is_unfinished = self.leader().fetch_mode(self.now()) == FetchMode::Inherit;
        self.set_expiry(Duration::ZERO, is_unfinished).await
    }

    /// Makes the leader lease end `length` from now. Does nothing on a standby. Without `keeps_token`, the
    /// relay's name and token are removed, which tells the next leader that this one resigned cleanly.
    async fn set_expiry(&self, length: Duration, keeps_token: bool) -> Result<(), StoreError> {
        let Some(token) = self.token() else { return Ok(()) };
        let lease = self.lease().await?;
        let relay = self.relay.clone();
        let asked = self.now();
        let known = Lease { relay: None, token: Some(hex(token)), live: true };
        let changing = self.write_lease(move |session| {
            async move {
                let to = keeps_token.then_some((relay.as_str(), token));
                lease.change(session, &known, to, length).await
            }
            .boxed()
        });
        // Count from before the request, so that the lease ends here no later than in the database. If the
        // row did not match, the lease is already lost.
        let until = if changing.await? { asked.plus(length) } else { asked };
        self.leader().renew(token, until);
        Ok(())
    }

    /// Uses autocommit if possible: a relay that is paused before its COMMIT locks all other relays out.
    async fn write_lease<T, W>(&self, unit: W) -> Result<T, StoreError>
    where
        T: Send + 'static,
        W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> Pending<'s, T> + Send + 'static,
    {
        let store = self.outbox.store();
        store
            .transact(if store.dialect().autocommits { Purpose::Autocommit } else { Purpose::General }, unit)
            .await
    }
}
