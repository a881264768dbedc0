//! Leases on partitions, which distribute the aggregates of an outbox among its relays.
//!
//! Each relay repeats one transaction: it records in `consign_relay` that it is alive, locks the outbox's
//! rows in `consign_partition`, and takes or releases partitions until it has its share. A claim trusts
//! the result of the last such transaction, because the order also holds if two relays claim from one partition.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use consign_core::ports::StoreError;
use futures_util::FutureExt;
use uuid::Uuid;

use super::{HeldPartitions, OrderedOutbox};
use crate::driver::catalog;
use crate::driver::database::{Backend, Purpose};
use crate::driver::failure::with_migration_advice;
use crate::driver::session::{Query, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::order::share::{Holder, Rebalance, Slot, rebalance};
use crate::outbox::order::{Holdings, OrderSettings};
use crate::sql::{
    File, PARTITION_GIVE, PARTITION_INSERT, PARTITION_LOCK, PARTITION_RENEW, PARTITION_TAKE, RELAY_LEAVE,
    RELAY_LIVE, RELAY_SEEN,
};
use crate::table::mapping::{Identifier, OutboxMapping};
use crate::table::numbers::micros;

/// Identifies the rows of one outbox in `consign_partition` and `consign_relay`.
#[derive(Clone, Debug)]
struct OutboxKey {
    outbox: String,
    partitions: u16,
}

impl<D: Backend> OrderedOutbox<D> {
    /// Returns whether the partition tables exist; `consign migrate` creates them. Without them, every relay
    /// claims from all aggregates, which also preserves the order.
    pub async fn can_share(&self) -> Result<bool, StoreError> {
        let work = self.outbox.store().read(|session| {
            async move {
                for table in ["consign_partition", "consign_relay"] {
                    let table = Identifier::table(table).expect("the constant is a valid table name");
                    if !catalog::exists(session, &table).await? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            .boxed()
        });
        work.await
    }

    /// Disables partitions if the database lacks their tables.
    pub async fn as_shared(self) -> Result<Self, StoreError> {
        if self.settings().partitions == 0 || self.can_share().await? {
            return Ok(self);
        }
        Ok(self.outbox.ordered(OrderSettings { partitions: 0, ..self.settings() }))
    }

    /// Renews this relay's partitions, acquires free ones up to its share, and releases any surplus. Call it
    /// several times per `lease`. A relay on standby releases all partitions.
    ///
    /// `relay` must be unique for each process run, for example a name with a random suffix. Surplus
    /// partitions are released at once: their in-flight rows are SENDING, which blocks those aggregates for
    /// the next holder.
    ///
    /// After an error, the relay keeps its partitions.
    pub async fn hold_partitions(&self, relay: &str, lease: Duration) -> Result<Holdings, StoreError> {
        let partitions = self.settings().partitions;
        if partitions == 0 {
            return Ok(Holdings::default());
        }
        if self.shared.standing_by.load(Ordering::Relaxed) {
            return self.release_partitions().await.map(|()| Holdings::default());
        }
        self.finish_start().await?;
        let key = OutboxKey::new(self.outbox.mapping(), partitions);
        let before = self.held().clone();
        let known = if before.relay == relay { before.clone() } else { HeldPartitions::default() };
        let held = HeldPartitions { relay: relay.into(), ..known };
        let work = self.outbox.store().transact(Purpose::Settle, move |session| {
            async move { key.rebalance(session, held, lease).await.map_err(with_migration_advice) }.boxed()
        });
        let (held, relays, taken) = work.await?;
        let gone = before.tokens.keys().filter(|number| !held.tokens.contains_key(number)).count();
        let holdings = Holdings {
            partitions: held.tokens.keys().copied().collect(),
            taken,
            gone: u16::try_from(gone).unwrap_or(u16::MAX),
            relays,
        };
        *self.held() = held;
        Ok(holdings)
    }

    /// Releases all partitions and deregisters the relay, so that other relays need not wait for its leases
    /// to expire. The relay claims nothing afterwards, even after an error. The call can then be repeated.
    pub async fn release_partitions(&self) -> Result<(), StoreError> {
        self.held().tokens.clear();
        let relay = self.held().relay.clone();
        if relay.is_empty() {
            return Ok(());
        }
        let key = OutboxKey::new(self.outbox.mapping(), self.settings().partitions);
        let leaving = self.outbox.store().transact(Purpose::Settle, move |session| {
            async move {
                // Heartbeats are locked before partitions, as in a rebalance. InnoDB's DELETE also waits for the
                // heartbeats of other relays, so the opposite order would deadlock.
                let leave = key.query(session, RELAY_LEAVE).set("relay", &relay);
                leave.execute(session).await.map_err(with_migration_advice)?;
                let give = key.query(session, PARTITION_GIVE).set("relay", &relay);
                give.list("numbers", 0..key.partitions).execute(session).await.map_err(with_migration_advice)
            }
            .boxed()
        });
        leaving.await?;
        *self.held() = HeldPartitions::default();
        Ok(())
    }
}

impl OutboxKey {
    fn new(mapping: &OutboxMapping, partitions: u16) -> Self {
        Self { outbox: mapping.table().as_str().into(), partitions }
    }

    fn query(&self, session: &Session<'_>, file: File) -> Query {
        query(&session.own(file)).set("outbox", &self.outbox).set("partition_count", self.partitions)
    }

    /// Returns the held partitions, the number of live relays, and the number of new partitions.
    async fn rebalance(
        &self,
        session: &mut Session<'_>,
        mut held: HeldPartitions,
        lease: Duration,
    ) -> Result<(HeldPartitions, u16, u16), UnitError> {
        let relay = held.relay.clone();
        let lease_query = |session: &Session<'_>, file| {
            self.query(session, file).set("relay", &relay).set("lease", micros(lease))
        };
        lease_query(session, RELAY_SEEN).execute(session).await?;

        let mut slots = self.lock(session, &held).await?;
        if slots.len() < usize::from(self.partitions) {
            let present: BTreeSet<u16> = slots.iter().map(|slot| slot.number).collect();
            let missing = (0..self.partitions).filter(|number| !present.contains(number));
            let insert = self.query(session, PARTITION_INSERT).list("numbers", missing);
            insert.once().execute(session).await?;
            slots = self.lock(session, &held).await?;
        }

        // Read the relays after taking the lock, so that each relay sees all that rebalanced before it.
        let rows = self.query(session, RELAY_LIVE).fetch_all(session).await?;
        let relays = rows.iter().map(|row| row.get(0)).collect::<Result<BTreeSet<String>, _>>()?;
        let Rebalance { keep, take, give } = rebalance(&slots, &relays, &held.relay);
        let taken = u16::try_from(take.len()).unwrap_or(u16::MAX);
        held.tokens.retain(|number, _| keep.contains(number));

        // Renew only after a third of the lease, so that an idle relay does not write every second.
        let now = Instant::now();
        if held.renewed.is_none_or(|renewed| now.duration_since(renewed) >= lease / 3) {
            lease_query(session, PARTITION_RENEW).list("numbers", &keep).execute(session).await?;
            held.renewed = Some(now);
        }
        lease_query(session, PARTITION_GIVE).list("numbers", &give).execute(session).await?;

        // Newly acquired partitions get a new token. The others keep theirs.
        let token = Uuid::new_v4().simple().to_string();
        lease_query(session, PARTITION_TAKE)
            .set("token", &token)
            .list("numbers", &take)
            .execute(session)
            .await?;
        held.tokens.extend(take.into_iter().map(|number| (number, token.clone())));
        Ok((held, u16::try_from(relays.len()).unwrap_or(u16::MAX), taken))
    }

    /// Locks the outbox's partition rows, and returns who holds each.
    async fn lock(&self, session: &mut Session<'_>, held: &HeldPartitions) -> Result<Vec<Slot>, UnitError> {
        let rows = self.query(session, PARTITION_LOCK).fetch_all(session).await?;
        let slots = rows.iter().map(|row| {
            let number: i64 = row.get(0)?;
            let number = u16::try_from(number).unwrap_or(u16::MAX);
            let relay: Option<String> = row.get(1)?;
            let token: Option<String> = row.get(2)?;
            let live = row.get::<bool>(3)?;
            let mine = relay.as_deref() == Some(held.relay.as_str());
            let holder = match (live, mine) {
                (true, true) if held.tokens.get(&number) == token.as_ref() => Holder::Me,
                (true, false) if relay.is_some() => Holder::Other,
                // Includes this relay's name with an unknown token, left by a COMMIT whose response was lost.
                _ => Holder::Nobody,
            };
            Ok(Slot { number, holder })
        });
        Ok(slots.collect::<Result<_, sqlx::Error>>()?)
    }
}

impl HeldPartitions {
    /// Formats the partitions as a parameter of a claim; `None` if they are all of the `total`.
    pub(super) fn restriction(&self, total: u16) -> Option<String> {
        let numbers = || self.tokens.keys().map(u16::to_string).collect::<Vec<_>>().join(",");
        (self.tokens.len() < usize::from(total)).then(numbers)
    }
}
