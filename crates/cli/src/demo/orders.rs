//! The demo's order service. It commits orders with their events, and injects duplicates and conflicts.

use std::collections::VecDeque;

use consign::outbox::{NewEvent, OutboxMapping, SqliteDatabase, SqliteOutbox};
use consign_store::sqlite::Options;
use sqlx::SqlitePool;

use super::world::{LOCK_TIMEOUT, World};

/// A seeded random number generator (SplitMix64), which makes the demo repeatable.
#[derive(Debug)]
pub struct Rng(u64);

impl Rng {
    pub const fn new(seed: u64) -> Self {
        Self(seed)
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    pub fn below(&mut self, limit: u64) -> u64 {
        self.next() % limit.max(1)
    }

    pub fn index(&mut self, length: usize) -> usize {
        usize::try_from(self.below(length as u64)).expect("the value is less than a usize")
    }

    /// Returns a number in `0.0..1.0`.
    pub fn fraction(&mut self) -> f64 {
        let [a, b, c, d, ..] = self.next().to_le_bytes();
        f64::from(u32::from_le_bytes([a, b, c, d])) / (f64::from(u32::MAX) + 1.0)
    }
}

#[derive(Clone, Copy, Debug)]
struct Purchase {
    order: i64,
    user: i64,
    amount: i64,
}

impl Purchase {
    fn event(self) -> NewEvent {
        let Self { order, user, amount } = self;
        let payload = format!(r#"{{"orderId":{order},"userId":{user},"amount":{amount}}}"#);
        NewEvent::new("OrderPaid", order, payload)
    }
}

pub struct OrderService {
    database: SqliteDatabase,
    outbox: SqliteOutbox,
    consumers: SqlitePool,
}

impl OrderService {
    /// Opens the orders database, and the consumers' database to check which orders were applied.
    pub async fn open(world: &World) -> anyhow::Result<Self> {
        let options = Options { busy_timeout: LOCK_TIMEOUT, ..Options::default() };
        let database = SqliteDatabase::open_with(world.folder().join("orders.db"), options).await?;
        let outbox = SqliteOutbox::new(database.clone(), OutboxMapping::default(), "order-service");
        Ok(Self { database, outbox, consumers: world.points_pool().await? })
    }

    async fn place_order(&self, purchase: Purchase) -> anyhow::Result<()> {
        let mut tx = self.database.begin().await?;
        sqlx::query("INSERT INTO purchase_order (id, user_id, amount, status) VALUES (?, ?, ?, 'PAID')")
            .bind(purchase.order)
            .bind(purchase.user)
            .bind(purchase.amount)
            .execute(&mut *tx)
            .await?;
        self.outbox.append(&mut tx, purchase.event()).await?;
        tx.commit().await?;
        Ok(())
    }

    /// Appends another event for an existing order, with a new event id.
    async fn append_duplicate(&self, purchase: Purchase) -> anyhow::Result<()> {
        let mut tx = self.database.begin().await?;
        self.outbox.append(&mut tx, purchase.event()).await?;
        tx.commit().await?;
        Ok(())
    }

    async fn is_applied(&self, order: i64) -> anyhow::Result<bool> {
        let sql = "SELECT COUNT(*) FROM consumed_operation WHERE business_key = 'order:' || ? || ':paid'";
        let markers: i64 = sqlx::query_scalar(sql).bind(order).fetch_one(&self.consumers).await?;
        // Both consumers must apply the original event first, or the altered event could win.
        Ok(markers == 2)
    }
}

/// The sequence of purchases for one seed.
#[derive(Debug)]
pub struct Purchases {
    rng: Rng,
    produced: u64,
    /// Whether the sequence is for `--serve`, which runs until it is stopped.
    endless: bool,
    /// The orders that a duplicate or conflict can repeat.
    orders: VecDeque<Purchase>,
    /// Conflicts that are due, but wait for an order that both consumers have applied.
    conflicts_owed: u64,
}

/// Every nth event is a duplicate.
const DUPLICATE_EVERY: u64 = 40;
/// Every nth event is a conflict.
const CONFLICT_EVERY: u64 = 100;
/// In an endless sequence, conflicts are this many times rarer, so that a person can look at each one.
const RARER: u64 = 30;
/// An endless sequence repeats only this many recent orders. `--events` is larger, so they are not yet purged.
const RECENT: usize = 15;
/// In an endless sequence, every nth order is from a new user, whose account `open_accounts.sql` opens late.
const NEW_USER_EVERY: i64 = 50;

impl Purchases {
    pub const fn new(seed: u64, endless: bool) -> Self {
        Self { rng: Rng::new(seed), produced: 0, endless, orders: VecDeque::new(), conflicts_owed: 0 }
    }

    pub const fn produced(&self) -> u64 {
        self.produced
    }

    /// Commits the next event: a new purchase, a duplicate, or a conflict with a different amount.
    pub async fn next(&mut self, service: &mut OrderService) -> anyhow::Result<()> {
        let turn = self.produced + 1;
        let conflict_every = if self.endless { RARER * CONFLICT_EVERY } else { CONFLICT_EVERY };
        // The first conflict is due at event `CONFLICT_EVERY`, also in an endless sequence.
        if turn % conflict_every == CONFLICT_EVERY % conflict_every {
            self.conflicts_owed += 1;
        }
        if !self.try_conflict(service).await? {
            if turn.is_multiple_of(DUPLICATE_EVERY) && !self.orders.is_empty() {
                let chosen = self.rng.index(self.orders.len());
                service.append_duplicate(self.orders[chosen]).await?;
            } else {
                let order = self.orders.back().map_or(1, |last| last.order + 1);
                let user = i64::try_from(self.rng.below(super::world::USERS))? + 1;
                let user = if self.endless && order % NEW_USER_EVERY == 1 { 1_000 + order } else { user };
                let amount = i64::try_from(self.rng.below(500))? + 1;
                let purchase = Purchase { order, user, amount };
                service.place_order(purchase).await?;
                self.orders.push_back(purchase);
                if self.endless && self.orders.len() > RECENT {
                    self.orders.pop_front();
                }
            }
        }
        self.produced += 1;
        Ok(())
    }

    /// If a conflict is due, appends an altered event for a random order that was already applied. Returns whether it
    /// appended one.
    async fn try_conflict(&mut self, service: &OrderService) -> anyhow::Result<bool> {
        if self.conflicts_owed == 0 || self.orders.is_empty() {
            return Ok(false);
        }
        let chosen = self.orders[self.rng.index(self.orders.len())];
        if !service.is_applied(chosen.order).await? {
            return Ok(false);
        }
        service.append_duplicate(Purchase { amount: chosen.amount + 1_000, ..chosen }).await?;
        self.conflicts_owed -= 1;
        Ok(true)
    }
}
