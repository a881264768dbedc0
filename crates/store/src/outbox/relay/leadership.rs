//! One relay's part in the election of an outbox's leader, in exclusive mode and for a source table.
//!
//! Only the leader publishes. It holds the *leader lease*, a row in the database with an expiry and a random token
//! (`leader_lease.rs`). The other relays are standbys. They try to acquire the lease at each *claim*, that is,
//! whenever they ask for events to publish.
//!
//! ```text
//! standby ──acquire──► leader ──drain──► draining ──resign──► resigned ──renew──► standby
//!                        └── the lease expires, unless `renew` extends it ──► standby
//! ```
//!
//! A background task calls `renew` several times per lease. It calls `drain` and `resign` instead at shutdown, and
//! while this relay *yields* to one that is better suited.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consign_core::leader::Leader;
use consign_core::ports::StoreError;
use consign_core::time::Monotonic;
use futures_util::FutureExt;
use uuid::Uuid;

use crate::driver::database::Purpose;
use crate::driver::session::Session;
use crate::driver::unit::{Pending, UnitError};
use crate::outbox::Outbox;
use crate::outbox::relay::leader_lease::{LeaderLease, LeaseRow, hex};

/// How often a draining leader checks whether the results of its publishes are written.
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(in crate::outbox) struct Leadership {
    outbox: Outbox,
    /// This relay's name, which the lease shows to operators.
    pub(in crate::outbox) relay: String,
    lease_length: Duration,
    /// The zero of the clock that `now` reads.
    origin: Instant,
    /// This relay's view of the leader lease, and the rows of the outbox that it is publishing.
    leader: Mutex<Leader>,
    /// Locked for the whole of each claim, so that no claim is running once the leader starts to drain.
    claims: tokio::sync::Mutex<Claims>,
    yielding: Mutex<Yielding>,
}

/// Whether this relay may claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Claims {
    /// The relay is the leader or a standby. `renew` sets this.
    Allowed,
    /// The relay is draining or has resigned. `drain` sets this.
    Stopped,
}

/// The reasons for which this relay leaves the lease to other relays.
#[derive(Debug, Default)]
struct Yielding {
    /// Another relay has a route that this one lacks.
    lacks_route: bool,
    /// Until then, a relay that leads fewer outboxes can take this one over.
    rebalances_until: Monotonic,
}

/// A leader's write to its own lease.
#[derive(Clone, Copy)]
enum LeaseChange {
    /// Start the lease's full length again.
    Extend,
    /// End the lease and remove the token, which tells the next leader that this one resigned cleanly.
    Release,
    /// End the lease but leave the token, as a crash would.
    Expire,
}

/// While a turn exists, no other task of this relay can claim or start to drain.
pub(in crate::outbox) struct ClaimTurn<'l> {
    claims: tokio::sync::MutexGuard<'l, Claims>,
}

impl Leadership {
    /// Creates a standby. No relay holds more than `held_max` rows in memory.
    pub(in crate::outbox) fn new(
        outbox: Outbox,
        relay: String,
        lease_length: Duration,
        held_max: usize,
    ) -> Self {
        Self {
            outbox,
            relay,
            lease_length,
            origin: Instant::now(),
            leader: Leader::new(held_max).into(),
            claims: Claims::Allowed.into(),
            yielding: Mutex::default(),
        }
    }

    pub(in crate::outbox) fn now(&self) -> Monotonic {
        Monotonic::new(self.origin.elapsed())
    }

    pub(in crate::outbox) fn leader(&self) -> MutexGuard<'_, Leader> {
        self.leader.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the token of the leader lease; `None` if this relay is not the leader.
    pub(in crate::outbox) fn token(&self) -> Option<u128> {
        self.leader().token(self.now())
    }

    /// Waits until no other claim is running. Returns `None` if the relay is draining or has resigned.
    pub(in crate::outbox) async fn turn(&self) -> Option<ClaimTurn<'_>> {
        let turn = self.exclude_claims().await;
        (*turn.claims == Claims::Allowed).then_some(turn)
    }

    /// Waits until no claim is running, and keeps further ones from starting.
    pub(in crate::outbox) async fn exclude_claims(&self) -> ClaimTurn<'_> {
        ClaimTurn { claims: self.claims.lock().await }
    }

    /// Returns the handle that reads and writes the lease's row. Fails if the database has no table for that row.
    pub(in crate::outbox) async fn lease(&self) -> Result<LeaderLease, StoreError> {
        let lease = self.outbox.prepared().await?.leader_lease.clone().ok_or_else(|| {
            StoreError::Schema(
                "exclusive mode needs a database server with the table consign_partition: run `consign migrate`".into(),
            )
        });
        // The error clears the cached schema, so that the next call notices a migration.
        self.outbox.reset_if_stale(lease)
    }

    /// Returns the token of the leader lease, after acquiring the lease if it is free or has expired.
    pub(in crate::outbox) async fn acquire(self: &Arc<Self>) -> Result<Option<u128>, StoreError> {
        if let Some(token) = self.token() {
            return Ok(Some(token));
        }
        // Claims resume their scan at a bookmark. Another leader may have left rows before this relay's old one.
        self.outbox.shared.bookmark.clear();
        let row = self.lease().await?;
        let this = Arc::clone(self);
        self.write_lease(move |session| async move { this.take_if_free(session, &row).await }.boxed())
            .await?;
        Ok(self.token())
    }

    async fn take_if_free(&self, session: &mut Session<'_>, row: &LeaderLease) -> Result<(), UnitError> {
        let previous = row.lease(session).await?;
        if previous.live {
            return Ok(());
        }
        let token = Uuid::new_v4().as_u128();
        let requested_at = self.now();
        // This is a compare-and-set, so only one of several standbys wins.
        let has_won = row.change(session, &previous, Some((&self.relay, token)), self.lease_length).await?;
        if has_won {
            // A leader that resigns cleanly removes its token.
            let follows_crash = previous.token.is_some();
            self.leader().begin(token, requested_at.plus(self.lease_length), follows_crash);
            tracing::info!(
                table = %self.outbox.mapping().table(),
                relay = self.relay,
                expired = previous.relay,
                "this relay is now the leader of the outbox"
            );
        }
        Ok(())
    }

    /// Extends the lease of a leader, and makes a relay that has resigned a standby again.
    pub(in crate::outbox) async fn renew(&self) -> Result<(), StoreError> {
        // A slow claim must not delay the renewal. If a claim holds the lock, a later call does this.
        if let Ok(mut claims) = self.claims.try_lock() {
            *claims = Claims::Allowed;
        }
        self.change_lease(LeaseChange::Extend).await
    }

    /// Stops claims, and keeps the lease until this relay has finished the rows that it is publishing. The rows of a
    /// source table are tracked elsewhere, so `holds_source_rows` reports on those.
    pub(in crate::outbox) async fn drain(
        &self,
        holds_source_rows: impl Fn(Monotonic) -> bool,
    ) -> Result<(), StoreError> {
        *self.claims.lock().await = Claims::Stopped;
        while self.token().is_some() && (holds_source_rows(self.now()) || !self.leader().is_idle()) {
            self.change_lease(LeaseChange::Extend).await?;
            tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
            // Forget the rows whose time to publish has run out, so that the wait ends.
            self.leader().sweep(self.now());
        }
        Ok(())
    }

    /// Gives up the lease after [`Self::drain`].
    pub(in crate::outbox) async fn resign(&self) -> Result<(), StoreError> {
        // A leader *inherits* the rows that a crashed predecessor may have published. If some are left, the next
        // leader must see a crash too, so that it flags those rows as possible duplicates.
        let has_inherited_rows = self.leader().leaves_duplicates(self.now());
        self.change_lease(if has_inherited_rows { LeaseChange::Expire } else { LeaseChange::Release }).await
    }

    /// Changes the lease in the database, and then in memory. Does nothing on a standby.
    async fn change_lease(&self, change: LeaseChange) -> Result<(), StoreError> {
        let Some(token) = self.token() else { return Ok(()) };
        let (holder, time_left) = match change {
            LeaseChange::Extend => (Some(self.relay.clone()), self.lease_length),
            LeaseChange::Expire => (Some(self.relay.clone()), Duration::ZERO),
            LeaseChange::Release => (None, Duration::ZERO),
        };
        let row = self.lease().await?;
        // The write succeeds only if the lease is live and has this token. The relay's name is not compared.
        let expected = LeaseRow { relay: None, token: Some(hex(token)), live: true };
        // Count from before the request, so that the lease ends here no later than in the database.
        let requested_at = self.now();
        let changing = self.write_lease(move |session| {
            async move {
                let holder = holder.as_deref().map(|relay| (relay, token));
                row.change(session, &expected, holder, time_left).await
            }
            .boxed()
        });
        let was_still_leader = changing.await?;
        let expiry = if was_still_leader { requested_at.plus(time_left) } else { requested_at };
        self.leader().renew(token, expiry);
        Ok(())
    }

    /// Uses autocommit if possible: a relay that is paused before its COMMIT locks all other relays out. Never shares the
    /// permits of general work, because slow purges can hold all of those for longer than a lease.
    async fn write_lease<T, W>(&self, unit: W) -> Result<T, StoreError>
    where
        T: Send + 'static,
        W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> Pending<'s, T> + Send + 'static,
    {
        let store = self.outbox.store();
        let purpose = if store.dialect().autocommits { Purpose::Autocommit } else { Purpose::Settle };
        store.transact(purpose, unit).await
    }

    /// Returns whether this relay should resign instead of renewing the lease.
    pub(in crate::outbox) fn is_yielding(&self) -> bool {
        let yielding = self.yielding();
        yielding.lacks_route || self.now() < yielding.rebalances_until
    }

    /// Yields for `duration` from now, to spread the outboxes evenly over the relays.
    pub(in crate::outbox) fn yield_for(&self, duration: Duration) {
        self.yielding().rebalances_until = self.now().plus(duration);
        self.end_idle_state();
    }

    /// Starts or stops yielding to a relay that has a route which this one lacks.
    pub(in crate::outbox) fn set_lacks_route(&self, lacks_route: bool) {
        self.yielding().lacks_route = lacks_route;
        self.end_idle_state();
    }

    fn yielding(&self) -> MutexGuard<'_, Yielding> {
        self.yielding.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A relay counts as idle after several empty claims, and would then hand its lease over late.
    fn end_idle_state(&self) {
        self.outbox.shared.empty_claims.store(0, Ordering::Relaxed);
    }
}
