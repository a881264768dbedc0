//! The consumers' database: committed rows and the uncommitted writes of open transactions.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::guard::Progress;
use consign_core::operation::StoredMarker;
use consign_core::ports::{Holder, ParkDelivery, ParkReason, ParkedDelivery};
use consign_core::time::Monotonic;

use super::locks::Locks;

/// A row of the business table, which gets one row per effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub order: i64,
    pub user: i64,
    pub amount: i64,
    /// The aggregate that the order belongs to.
    pub stream: i64,
    pub version: i64,
}

#[derive(Clone, Debug)]
pub struct Conflict {
    pub consumer: String,
    pub key: String,
    /// Number of times this conflicting content arrived.
    pub count: u64,
    pub message_id: Option<String>,
}

/// A dead-lettered delivery.
#[derive(Clone, Debug)]
pub struct Dead {
    pub consumer: String,
    pub message_id: Option<String>,
    /// When it was stored, until an operator discards it.
    pub open_since: Option<Monotonic>,
}

/// A parked delivery.
#[derive(Clone, Debug)]
pub struct Parked {
    pub id: i64,
    pub consumer: String,
    pub message: Message,
    pub reason: ParkReason,
    /// Number of failed attempts.
    pub attempts: u32,
    /// The aggregate key and version of the message, if the consumer has a version guard.
    pub step: Option<(String, i64)>,
    /// The aggregate whose later deliveries wait for this one.
    pub aggregate: Option<String>,
    pub parked_at: Monotonic,
    pub due_at: Monotonic,
    /// The lease token and the end of the lease.
    pub lease: Option<(String, Monotonic)>,
    /// At its last lease, the row was past its due time and no earlier version was parked.
    pub overdue: bool,
}

impl Parked {
    fn is_leased(&self, now: Monotonic) -> bool {
        self.lease.as_ref().is_some_and(|(_, until)| *until > now)
    }

    fn holds_back(&self, consumer: &str, aggregate: &str) -> bool {
        self.consumer == consumer && self.aggregate.as_deref() == Some(aggregate)
    }
}

/// The uncommitted writes of an open transaction.
#[derive(Debug, Default)]
pub struct Open {
    pub markers: Vec<(String, StoredMarker)>,
    pub progress: Vec<(String, Progress)>,
    /// Points to add, as (account, points).
    pub points: Vec<(i64, i64)>,
    pub entries: Vec<Entry>,
    /// The (process, incarnation) that opened the transaction.
    pub owner: (usize, u64),
    /// Set if the server has rolled the transaction back.
    pub broken: Option<Broken>,
    /// The client has disconnected, but the server has not detected that yet.
    pub orphan: bool,
}

/// The reason why the server rolled a transaction back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Broken {
    Deadlock,
    Connection,
}

#[derive(Debug, Default)]
pub struct Tables {
    /// Committed markers by consumer and key.
    pub markers: BTreeMap<String, StoredMarker>,
    /// Committed progress by consumer and aggregate.
    pub progress: BTreeMap<String, Progress>,
    /// Committed points by account.
    pub accounts: BTreeMap<i64, i64>,
    /// Committed entries by order.
    pub entries: BTreeMap<i64, Vec<Entry>>,
    /// Conflicts by consumer, key and content.
    pub conflicts: BTreeMap<(String, String), Conflict>,
    pub dead: Vec<Dead>,
    /// Parked deliveries, ordered by id.
    pub parked: Vec<Parked>,
    /// Open transactions, indexed by number. A finished transaction leaves `None`.
    pub open: Vec<Option<Open>>,
    pub locks: Locks,
    parked_ids: i64,
    lease_tokens: u64,
}

/// Returns the key of a marker or progress row. Neither part contains a zero byte in the simulation.
pub fn place(consumer: &str, name: &str) -> String {
    let mut place = String::with_capacity(consumer.len() + 1 + name.len());
    place.push_str(consumer);
    place.push('\0');
    place.push_str(name);
    place
}

impl Tables {
    pub fn begin(&mut self, owner: (usize, u64)) -> usize {
        let open = Open { owner, ..Open::default() };
        if let Some(hole) = self.open.iter().position(Option::is_none) {
            self.open[hole] = Some(open);
            return hole;
        }
        self.open.push(Some(open));
        self.open.len() - 1
    }

    /// Returns an open transaction. Panics if the transaction has ended.
    pub fn transaction(&mut self, number: usize) -> &mut Open {
        self.open[number].as_mut().expect("the transaction is open")
    }

    /// Returns the number of open transactions that the server has not rolled back.
    pub fn open_transactions(&self) -> usize {
        self.open.iter().flatten().filter(|open| open.broken.is_none()).count()
    }

    /// Makes a transaction's writes visible.
    pub fn apply(&mut self, open: Open) {
        self.markers.extend(open.markers);
        self.progress.extend(open.progress);
        for (user, points) in open.points {
            *self.accounts.entry(user).or_default() += points;
        }
        for entry in open.entries {
            self.entries.entry(entry.order).or_default().push(entry);
        }
    }

    /// Parks a message and, with `ends_lease`, releases its lease. Returns true if it was already parked.
    pub fn park(&mut self, parked: &ParkDelivery<'_>, now: Monotonic, ends_lease: bool) -> bool {
        let same = |row: &&mut Parked| {
            row.consumer == parked.consumer
                && row.message.id == parked.message.id
                && row.message.body == parked.message.body
        };
        let step = parked.step.map(|(aggregate, version)| (place(parked.consumer, aggregate), version));
        let due_at = now.plus(parked.delay);

        if let Some(row) = self.parked.iter_mut().find(same) {
            row.reason = parked.reason;
            row.attempts = parked.attempts;
            row.step = step;
            row.aggregate = parked.aggregate.map(str::to_owned);
            row.due_at = due_at;
            if ends_lease {
                row.lease = None;
            }
            return true;
        }

        self.parked_ids += 1;
        self.parked.push(Parked {
            id: self.parked_ids,
            consumer: parked.consumer.to_owned(),
            message: parked.message.clone(),
            reason: parked.reason,
            attempts: parked.attempts,
            step,
            aggregate: parked.aggregate.map(str::to_owned),
            parked_at: now,
            due_at,
            lease: None,
            overdue: false,
        });
        false
    }

    /// Returns true if an earlier version of the aggregate is parked for a reason other than a gap.
    fn waits_for_a_parked_step(&self, place: usize) -> bool {
        let Some((aggregate, version)) = &self.parked[place].step else { return false };
        self.parked.iter().any(|row| {
            let step = row.step.as_ref().filter(|_| row.reason != ParkReason::Gap);
            step.is_some_and(|(other, earlier)| other == aggregate && earlier < version)
        })
    }

    /// Returns the deliveries that hold back an aggregate: each leased one, and the first of the others.
    pub fn holders(&self, consumer: &str, aggregate: &str) -> Vec<Holder> {
        let rows = self.parked.iter().filter(|row| row.holds_back(consumer, aggregate));
        let leased = rows.clone().filter(|row| row.lease.is_some());
        let holder = |row: &Parked| Holder {
            aggregate: aggregate.to_owned(),
            id: row.id,
            is_leased: row.lease.is_some(),
        };
        leased.chain(rows.filter(|row| row.lease.is_none()).take(1)).map(holder).collect()
    }

    /// Returns true if the delivery has waited behind others of its aggregate, and its turn has come.
    fn is_in_turn(&self, row: &Parked, now: Monotonic) -> bool {
        let Some(aggregate) = row.aggregate.as_deref().filter(|_| row.reason == ParkReason::Behind) else {
            return false;
        };
        !self.parked.iter().any(|earlier| {
            earlier.id < row.id
                && earlier.holds_back(&row.consumer, aggregate)
                && (earlier.reason != ParkReason::Behind || earlier.is_leased(now))
        })
    }

    /// Leases due deliveries. With `waits_here`, a version is not overdue while an earlier one is parked.
    pub fn due(
        &mut self,
        consumer: &str,
        limit: u32,
        lease: Duration,
        now: Monotonic,
        waits_here: bool,
    ) -> Vec<ParkedDelivery> {
        let next = |row: &Parked| {
            let step = row.step.as_ref().filter(|_| row.reason == ParkReason::Gap);
            step.is_some_and(|(aggregate, version)| {
                let applied = self.progress.get(aggregate).and_then(|progress| progress.version);
                applied.is_some_and(|applied| applied >= version - 1)
            })
        };

        let mut found: Vec<usize> = (0..self.parked.len())
            .filter(|place| {
                let row = &self.parked[*place];
                row.consumer == consumer && !row.is_leased(now) && (row.due_at <= now || next(row))
            })
            .collect();
        found.sort_by_key(|place| (self.parked[*place].due_at, self.parked[*place].id));
        found.truncate(limit as usize);
        self.lease(found, lease, now, waits_here)
    }

    /// Leases the deliveries whose turn has come, in order.
    pub fn followers_in_turn(
        &mut self,
        consumer: &str,
        limit: u32,
        lease: Duration,
        now: Monotonic,
    ) -> Vec<ParkedDelivery> {
        let is_free =
            |row: &Parked| row.consumer == consumer && !row.is_leased(now) && self.is_in_turn(row, now);
        let found = (0..self.parked.len()).filter(|place| is_free(&self.parked[*place]));
        self.lease(found.take(limit as usize).collect(), lease, now, true)
    }

    /// Discards the dead letters that hold back an aggregate, as an operator would.
    pub fn discard_blockers(&mut self) {
        for row in self.parked.extract_if(.., |row| row.reason == ParkReason::Dead) {
            for dead in self.dead.iter_mut().filter(|dead| dead.message_id == row.message.id) {
                dead.open_since = None;
            }
        }
    }

    fn lease(
        &mut self,
        found: Vec<usize>,
        lease: Duration,
        now: Monotonic,
        waits_here: bool,
    ) -> Vec<ParkedDelivery> {
        let mut deliveries = Vec::with_capacity(found.len());
        for place in found {
            self.lease_tokens += 1;
            let token = self.lease_tokens.to_string();
            let behind = self.waits_for_a_parked_step(place);
            let row = &mut self.parked[place];
            row.overdue = row.due_at <= now && !behind;
            let overdue = row.due_at <= now && !(waits_here && behind);
            row.lease = Some((token.clone(), now.plus(lease)));

            let mut message = row.message.clone();
            message.delivery_count = row.attempts + 1;
            deliveries.push(ParkedDelivery {
                id: row.id,
                lease_token: token,
                reason: row.reason,
                overdue,
                age: now.since(row.parked_at),
                message,
            });
        }
        deliveries
    }

    /// Releases a lease if the token still matches.
    pub fn give_back(&mut self, id: i64, lease_token: &str) {
        let held = |row: &&mut Parked| {
            row.id == id && row.lease.as_ref().is_some_and(|(token, _)| token == lease_token)
        };
        if let Some(row) = self.parked.iter_mut().find(held) {
            row.lease = None;
        }
    }

    /// Makes held deliveries due immediately.
    pub fn release(&mut self, consumer: &str, now: Monotonic) {
        for row in &mut self.parked {
            if row.consumer == consumer && row.reason == ParkReason::Held {
                row.due_at = row.due_at.min(now);
            }
        }
    }

    /// Moves parked unhandled messages of the given event types to `consumer`.
    pub fn adopt(&mut self, unhandled: &str, consumer: &str, event_types: &[String], now: Monotonic) {
        let waits = |row: &Parked, message: &Message| {
            row.consumer == consumer && row.message.id == message.id && row.message.body == message.body
        };
        for at in 0..self.parked.len() {
            let row = &self.parked[at];
            let wanted = row.message.message_type.as_ref().is_some_and(|found| event_types.contains(found));
            let free = row.lease.as_ref().is_none_or(|(_, until)| *until <= now);
            let waits_already = self.parked.iter().any(|other| waits(other, &row.message));
            if row.consumer == unhandled && wanted && free && !waits_already {
                consumer.clone_into(&mut self.parked[at].consumer);
                self.parked[at].due_at = now;
            }
        }
    }

    /// Removes a parked delivery. With `checks_lease`, the lease token must match.
    pub fn unpark(&mut self, id: i64, lease_token: &str, checks_lease: bool) -> Option<Parked> {
        let held =
            |row: &Parked| !checks_lease || row.lease.as_ref().is_some_and(|(token, _)| token == lease_token);
        let at = self.parked.iter().position(|row| row.id == id && held(row))?;
        Some(self.parked.remove(at))
    }
}
