//! Partitions: which relay claims which aggregates.

use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use consign_core::ports::StoreError;
use futures_util::FutureExt;
use uuid::Uuid;

use super::{Held, OrderedOutbox};
use crate::database::{Backend, Purpose};
use crate::failure::migrated;
use crate::introspection::look;
use crate::mapping::{Identifier, OutboxMapping};
use crate::order::share::{Holder, Rebalance, Slot, rebalance};
use crate::order::{Holdings, OrderSettings};
use crate::session::{Bind, Session, query};
use crate::settling::count;
use crate::settling::micros;
use crate::sql::{
    PARTITION_GIVE, PARTITION_HELD, PARTITION_INSERT, PARTITION_LOCK, PARTITION_RENEW, PARTITION_TAKE,
    RELAY_LEAVE, RELAY_LIVE, RELAY_SEEN,
};
use crate::statement::{lists, padded};
use crate::text::Text;
use crate::unit::UnitError;

/// The rows of one outbox in the tables of partitions and relays.
#[derive(Clone, Debug)]
struct Key {
    outbox: String,
    partitions: u16,
}

impl<D: Backend> OrderedOutbox<D> {
    /// Whether the database has the tables that relays share aggregates by; `consign migrate` makes them. Without them
    /// every relay claims everything, which keeps the order just as well.
    ///
    /// # Errors
    /// The database cannot be reached.
    pub async fn can_share(&self) -> Result<bool, StoreError> {
        let look = self.outbox.store().read(|session| {
            async move {
                for table in ["consign_partition", "consign_relay"] {
                    let table = Identifier::table(table).expect("a constant name");
                    if !look::exists(session, &table).await? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            .boxed()
        });
        look.await
    }

    /// The same with partitions only where the database has their tables.
    ///
    /// # Errors
    /// The database cannot be reached.
    pub async fn as_shared(self) -> Result<Self, StoreError> {
        if self.settings().partitions == 0 || self.can_share().await? {
            return Ok(self);
        }
        Ok(self.outbox.ordered(OrderSettings { partitions: 0, ..self.settings() }))
    }

    /// Looks at all partitions once: keeps this relay's, takes free ones up to its share, gives up what is above it.
    /// `relay` must be unique for each life of a process, such as its name with random bits. What is held is claimed
    /// from until `lease` is over; call it several times per lease. Without partitions it does nothing. A relay that
    /// stands by gives up all partitions.
    ///
    /// Surplus goes at once: rows in flight are SENDING and hold their aggregates up for the next holder by themselves.
    ///
    /// # Errors
    /// The database cannot be reached, or the tables are missing. What was held stays held until its lease ends.
    pub async fn hold_partitions(&self, relay: &str, lease: Duration) -> Result<Holdings, StoreError> {
        let partitions = self.settings().partitions;
        if partitions == 0 {
            return Ok(Holdings::default());
        }
        if self.shared.standing_by.load(Ordering::Relaxed) {
            return self.release_partitions().await.map(|()| Holdings::default());
        }
        let key = Key::new(self.outbox.mapping(), partitions);
        let before = self.held();
        let known = if before.relay == relay { before.clone() } else { Held::default() };
        let held = Held { relay: relay.into(), ..known };
        let look = self.outbox.store().transact(Purpose::Settle, move |session| {
            async move { key.look(session, held, lease).await.map_err(explained) }.boxed()
        });
        let (held, relays, taken) = look.await?;
        let gone = before.tokens.keys().filter(|number| !held.tokens.contains_key(number)).count();
        let holdings = Holdings {
            partitions: held.tokens.keys().copied().collect(),
            taken,
            gone: u16::try_from(gone).unwrap_or(u16::MAX),
            relays,
        };
        *self.shared.held.lock().unwrap_or_else(PoisonError::into_inner) = held;
        Ok(holdings)
    }

    /// Gives up all partitions and takes leave, so that others need not wait for the lease to end. Nothing is claimed
    /// afterwards.
    ///
    /// # Errors
    /// The database cannot be reached: the leases end by themselves.
    pub async fn release_partitions(&self) -> Result<(), StoreError> {
        let held = std::mem::take(&mut *self.shared.held.lock().unwrap_or_else(PoisonError::into_inner));
        if held.relay.is_empty() {
            return Ok(());
        }
        let key = Key::new(self.outbox.mapping(), self.settings().partitions);
        let leaving = self.outbox.store().transact(Purpose::Settle, move |session| {
            async move {
                let numbers: Vec<u16> = held.tokens.keys().copied().collect();
                key.give(session, &held.relay, &numbers).await.map_err(explained)?;
                key.leave(session, &held.relay).await.map_err(explained)
            }
            .boxed()
        });
        leaving.await
    }
}

/// The tables are consign's own, and an older version may not have made them.
fn explained(error: UnitError) -> UnitError {
    match error {
        UnitError::Sql(error) => migrated(error),
        UnitError::Store(error) => error.into(),
    }
}

impl Key {
    fn new(mapping: &OutboxMapping, partitions: u16) -> Self {
        Self { outbox: mapping.table().as_str().into(), partitions }
    }

    /// One look; gives what is held afterwards, the number of relays, and how many partitions are new.
    async fn look(
        &self,
        session: &mut Session<'_>,
        mut held: Held,
        lease: Duration,
    ) -> Result<(Held, u16, u16), UnitError> {
        query(&session.own(RELAY_SEEN))
            .bind(&self.outbox)
            .bind(self.partitions)
            .bind(&held.relay)
            .bind(Bind::After(micros(lease)))
            .execute(session)
            .await?;
        let mut slots = self.lock(session, &held).await?;
        if slots.len() < usize::from(self.partitions) {
            self.insert(session, &slots).await?;
            slots = self.lock(session, &held).await?;
        }
        // After the lock, so that relays that look one after the other each see all those before them.
        let relays = self.live(session).await?;
        let Rebalance { keep, take, give } = rebalance(&slots, &relays, &held.relay);
        let taken = u16::try_from(take.len()).unwrap_or(u16::MAX);
        held.tokens.retain(|number, _| keep.contains(number));
        // A lease that has two thirds of its time left is as good as new: an idle relay need not write each second.
        let looked = Instant::now();
        if held.renewed.is_none_or(|renewed| looked.duration_since(renewed) >= lease / 3) {
            self.renew(session, &keep, lease).await?;
            held.renewed = Some(looked);
        }
        self.give(session, &held.relay, &give).await?;
        // A token for each look: what was taken earlier keeps the one it has.
        let token = Uuid::new_v4().simple().to_string();
        self.take(session, &held.relay, &token, &take, lease).await?;
        held.tokens.extend(take.into_iter().map(|number| (number, token.clone())));
        Ok((held, u16::try_from(relays.len()).unwrap_or(u16::MAX), taken))
    }

    async fn lock(&self, session: &mut Session<'_>, held: &Held) -> Result<Vec<Slot>, UnitError> {
        let select = query(&session.own(PARTITION_LOCK)).bind(&self.outbox).bind(self.partitions);
        let rows = select.fetch_all(session).await?;
        let slots = rows.iter().map(|row| {
            let number: i64 = row.get(0)?;
            let number = u16::try_from(number).unwrap_or(u16::MAX);
            let relay: Option<String> = row.get(1)?;
            let token: Option<String> = row.get(2)?;
            let live = row.get::<i64>(3)? == 1;
            let mine = relay.as_deref() == Some(held.relay.as_str());
            let holder = match (live, mine) {
                (true, true) if held.tokens.get(&number) == token.as_ref() => Holder::Me,
                (true, false) if relay.is_some() => Holder::Other,
                // Its own name with a token it does not know: the answer of an earlier look was lost.
                _ => Holder::Nobody,
            };
            Ok(Slot { number, holder })
        });
        Ok(slots.collect::<Result<_, sqlx::Error>>()?)
    }

    async fn insert(&self, session: &mut Session<'_>, present: &[Slot]) -> Result<(), UnitError> {
        const ROWS_MAX: usize = 128;
        let present: BTreeSet<u16> = present.iter().map(|slot| slot.number).collect();
        let missing: Vec<u16> = (0..self.partitions).filter(|number| !present.contains(number)).collect();
        let dialect = session.dialect();
        for part in missing.chunks(ROWS_MAX) {
            let text = Text::rendered(dialect, &dialect.rendering().rows(part.len()), PARTITION_INSERT);
            let mut insert = query(&text).once();
            for number in part {
                insert = insert.bind(&self.outbox).bind(self.partitions).bind(number);
            }
            insert.execute(session).await?;
        }
        Ok(())
    }

    async fn live(&self, session: &mut Session<'_>) -> Result<BTreeSet<String>, UnitError> {
        let select = query(&session.own(RELAY_LIVE)).bind(&self.outbox).bind(self.partitions);
        let rows = select.fetch_all(session).await?;
        Ok(rows.iter().map(|row| row.get(0)).collect::<Result<_, sqlx::Error>>()?)
    }

    async fn renew(
        &self,
        session: &mut Session<'_>,
        numbers: &[u16],
        lease: Duration,
    ) -> Result<(), UnitError> {
        for list in lists(numbers) {
            let text = session.own_list(PARTITION_RENEW, list.len());
            let update = query(&text)
                .bind(Bind::After(micros(lease)))
                .bind(&self.outbox)
                .bind(self.partitions)
                .bind_all(padded(list));
            update.execute(session).await?;
        }
        Ok(())
    }

    async fn take(
        &self,
        session: &mut Session<'_>,
        relay: &str,
        token: &str,
        numbers: &[u16],
        lease: Duration,
    ) -> Result<(), UnitError> {
        for list in lists(numbers) {
            let text = session.own_list(PARTITION_TAKE, list.len());
            let mut update = query(&text).bind(relay).bind(token).bind(Bind::After(micros(lease)));
            update = update.bind(&self.outbox).bind(self.partitions);
            update = update.bind_all(padded(list));
            update.execute(session).await?;
        }
        Ok(())
    }

    async fn give(&self, session: &mut Session<'_>, relay: &str, numbers: &[u16]) -> Result<(), UnitError> {
        for list in lists(numbers) {
            let text = session.own_list(PARTITION_GIVE, list.len());
            let update =
                query(&text).bind(&self.outbox).bind(self.partitions).bind(relay).bind_all(padded(list));
            update.execute(session).await?;
        }
        Ok(())
    }

    async fn leave(&self, session: &mut Session<'_>, relay: &str) -> Result<(), UnitError> {
        let delete = query(&session.own(RELAY_LEAVE)).bind(&self.outbox).bind(self.partitions).bind(relay);
        delete.execute(session).await?;
        Ok(())
    }
}

/// What a claim checks before it looks for rows.
#[derive(Debug)]
pub(super) struct Fence {
    key: Key,
    held: Held,
}

impl Fence {
    pub(super) fn new(mapping: &OutboxMapping, partitions: u16, held: Held) -> Self {
        Self { key: Key::new(mapping, partitions), held }
    }

    /// True when nothing is held to begin with.
    pub(super) fn is_empty(&self) -> bool {
        self.held.tokens.is_empty()
    }

    /// Those of the partitions that are still held, under locks that last as long as the claim.
    pub(super) async fn held(&self, session: &mut Session<'_>) -> Result<Vec<u16>, UnitError> {
        let select = query(&session.own(PARTITION_HELD))
            .bind(&self.key.outbox)
            .bind(self.key.partitions)
            .bind(&self.held.relay);
        let rows = select.fetch_all(session).await.map_err(migrated)?;
        let mut held = Vec::with_capacity(rows.len());
        for row in &rows {
            let number = u16::try_from(count(row.get(0)?)).unwrap_or(u16::MAX);
            let token: Option<String> = row.get(1)?;
            if token.is_some() && self.held.tokens.get(&number) == token.as_ref() {
                held.push(number);
            }
        }
        Ok(held)
    }

    /// The partitions as the claim's statement takes them; `None` when they are all there are.
    pub(super) fn restriction(&self, held: &[u16]) -> Option<String> {
        let numbers = || held.iter().map(u16::to_string).collect::<Vec<_>>().join(",");
        (held.len() < usize::from(self.key.partitions)).then(numbers)
    }
}
