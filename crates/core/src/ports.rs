//! Ports: what adapters implement. Each sentence of a trait's documentation is a test in the conformance suite.

use std::error::Error;
use std::future::Future;
use std::time::Duration;

use crate::delivery::{Message, Receipt};
use crate::guard::Progress;
use crate::lease::{Claim, ClaimRequest, Publish};
use crate::operation::{Operation, StoredMarker};
use crate::outcome::Outcome;
use crate::settle::{SettleBatch, Settled, Settlement, SweepRequest, Swept};
use crate::statement::Statement;
use crate::systemic::{SystemicFailure, SystemicFailureNote};
use crate::value::Value;

/// Why a store did not do what it was asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The store cannot be reached, is read-only, or its connection broke before COMMIT was sent. Nothing changed.
    #[error("the store is unavailable: {0}")]
    Unavailable(String),
    /// A deadlock, a lock wait timeout or a busy database: rolled back, worth another try at once.
    #[error("the store is contended: {0}")]
    Contended(String),
    /// COMMIT was sent and no answer came: it may or may not have been applied.
    #[error("the outcome of COMMIT is unknown: {0}")]
    CommitUnknown(String),
    /// A table, column or privilege is missing or has the wrong type, or a setting of the server does not let consign write.
    #[error("the database is not set up for consign: {0}")]
    Schema(String),
    /// A value was refused: too long for its column, out of range, not valid JSON. So is any other error that the database
    /// sent and that is not known to concern the server, the schema or a lock.
    #[error("the store refused a value: {0}")]
    Data(String),
    /// A statement changed another number of rows than it must; the transaction was rolled back.
    #[error("a statement changed an unexpected number of rows: {0}")]
    Mismatch(String),
}

/// What a claim brought.
#[derive(Debug, Default)]
pub struct Claimed {
    /// Rows ready to publish.
    pub claims: Vec<Claim>,
    /// Rows that can never be published, to be settled DEAD.
    pub malformed: Vec<Settlement>,
    /// True when more rows were due than the request allowed.
    pub more: bool,
    /// Due rows that cannot be published yet and were put off, out of the way of those behind them.
    pub deferred: usize,
}

/// A table of events, shared by any number of relays.
pub trait OutboxStore: Send + Sync {
    /// Claims due rows in one short transaction: NEW rows whose `available_at` has come, oldest first, rows locked by
    /// others skipped; each becomes SENDING under the request's token with its attempts raised by one. Returns only
    /// after COMMIT. A row swept twice is claimed alone, marked [`Claim::suspected`]. A row that cannot be
    /// decoded comes back as malformed and hinders nobody. On [`StoreError::CommitUnknown`] nothing is owned.
    /// A store may pass by a row that turns up with an old date, or was locked, for a bounded number of claims.
    /// Dropping the future loses at most time: the unit of work runs to its end.
    fn claim(&self, request: ClaimRequest) -> impl Future<Output = Result<Claimed, StoreError>> + Send;

    /// Settles rows under their tokens, in one transaction; the answers are in the order of the batch. A row that no
    /// longer carries its token is [`Settled::Fenced`] and untouched. May be repeated after a lost answer.
    fn settle(&self, batch: &SettleBatch) -> impl Future<Output = Result<Vec<Settled>, StoreError>> + Send;

    /// Puts rows whose lease has ended back to NEW, or to DEAD when they may be given up: their attempts reached the cap,
    /// they are old enough, and the claim before this one ended in a sweep too, where the table can tell. Relays that are
    /// killed take no other rows along. Rows locked by others are skipped. Any relay may sweep.
    fn sweep(&self, request: SweepRequest) -> impl Future<Output = Result<Swept, StoreError>> + Send;

    /// Tells the other relays of this table what `notes` say, in their order, and hears what trouble all of them know of,
    /// in one unit of work. What nobody spoke of for an hour is forgotten. Where processes cannot tell each other,
    /// [`StoreError::Schema`] says so, and each is on its own.
    fn share_trouble(
        &self,
        notes: &[SystemicFailureNote],
    ) -> impl Future<Output = Result<Vec<SystemicFailure>, StoreError>> + Send {
        let _ = notes;
        async { Err(StoreError::Schema("this store shares no trouble".into())) }
    }

    /// Says whether the relay stands by for another one that has a route which it lacks. A store that reserves rows for its relay,
    /// by partitions or as their owner, gives that up meanwhile.
    fn stand_by(&self, standing_by: bool) {
        let _ = standing_by;
    }
}

/// Which way a publish takes inside a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Many in flight on a shared channel.
    Window,
    /// Alone on a channel of its own, so that what happens to the channel is this message's doing.
    Quarantine,
}

/// Whether a destination takes publishes now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// Connected and not blocked.
    Accepting,
    /// Not connected, or blocked by the broker; with the reason.
    Unavailable(String),
}

/// Somewhere events go.
pub trait Destination: Send + Sync {
    /// Publishes and resolves by the deadline. Never fails: every end is an [`Outcome`]. A timeout is
    /// [`Outcome::Unknown`]; a message of which provably nothing left is [`Outcome::Refused`].
    fn publish(&self, lane: Lane, publish: Publish) -> impl Future<Output = Outcome> + Send;

    /// Resolves when the destination's readiness differs from `known`.
    fn readiness_after(&self, known: &Readiness) -> impl Future<Output = Readiness> + Send;

    /// Called when a relay's circuit breaker for this destination opens or closes, for metrics. Must not block.
    fn circuit_changed(&self, open: bool) {
        let _ = open;
    }
}

/// Somewhere deliveries come from. One source feeds one consumer.
pub trait Source: Send {
    /// The handle that settles one delivery.
    type Receipt: Receipt + 'static;

    /// The next delivery. The source reconnects by itself; `None` after [`Source::stop`] when nothing more comes.
    fn next(&mut self) -> impl Future<Output = Option<crate::delivery::Delivery<Self::Receipt>>> + Send;

    /// True when deliveries that this consumer leaves here hold up other consumers: then it takes them while it pauses, too.
    fn holds_up_others(&self) -> bool {
        false
    }

    /// Stops new deliveries; receipts already handed out stay valid.
    fn stop(&mut self) -> impl Future<Output = ()> + Send;

    /// Ends the source after the last receipt was settled, and returns when the broker has taken every settlement or
    /// cannot be reached within seconds. A process that exits without it may lose the last acknowledgements, and
    /// their messages come again.
    fn close(self) -> impl Future<Output = ()> + Send;
}

/// What inserting a marker came to. The unique key decides, never a SELECT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// The marker is new.
    Inserted,
    /// The key is taken: roll back, then read the marker.
    Taken,
}

/// Why a COMMIT did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommitError {
    /// Certainly rolled back.
    RolledBack(StoreError),
    /// The answer was lost: it may have been applied.
    Unknown(StoreError),
}

/// Why one statement did not run once for each of several operations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EachError {
    /// The operation at fault, by its place in the list; `None` when it is one of them and nobody knows which.
    pub at: Option<usize>,
    /// The statement's failure.
    pub error: StoreError,
}

/// An aggregate's progress, about to be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advance<'a> {
    /// The aggregate.
    pub aggregate: &'a str,
    /// Where it stands now.
    pub progress: Progress,
    /// True when [`InboxTransaction::lock_progress`] found nothing: the row is new, and the unique key decides
    /// between two that write it first.
    pub first: bool,
}

/// One open inbox transaction.
pub trait InboxTransaction: Send + Sized {
    /// Inserts the marker row. Never `INSERT IGNORE`. After [`Mark::Taken`] the caller must roll back. Only a marker that is
    /// there takes a key: what another unique key of the table refuses is [`StoreError::Data`].
    fn mark(&mut self, operation: &Operation) -> impl Future<Output = Result<Mark, StoreError>> + Send;

    /// Inserts the markers of several operations of one consumer, in the order given, which every caller sorts by key
    /// so that two of them cannot wait for each other. [`Mark::Taken`] does not say which key it was.
    fn mark_all(
        &mut self,
        operations: &[&Operation],
    ) -> impl Future<Output = Result<Mark, StoreError>> + Send {
        async move {
            for operation in operations {
                if self.mark(operation).await? == Mark::Taken {
                    return Ok(Mark::Taken);
                }
            }
            Ok(Mark::Inserted)
        }
    }

    /// Reads and locks what a consumer applied to each of these aggregates, in the order given, which every caller
    /// sorts. `None` where nothing was applied.
    fn lock_progress(
        &mut self,
        consumer: &str,
        aggregates: &[&str],
    ) -> impl Future<Output = Result<Vec<Option<Progress>>, StoreError>> + Send;

    /// Writes aggregates' progress, in the order given. A row that another transaction wrote first is
    /// [`StoreError::Contended`]: the unit is to be run again.
    fn save_progress(
        &mut self,
        consumer: &str,
        advances: &[Advance<'_>],
    ) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Runs a declared statement once for each list of values, in order, and returns the rows each run matched. An
    /// adapter may run fewer statements where the result is provably the same; then it may not know which operation
    /// failed.
    fn execute_each(
        &mut self,
        statement: &Statement,
        values: &[&[Value]],
    ) -> impl Future<Output = Result<Vec<u64>, EachError>> + Send {
        async move {
            let mut rows = Vec::with_capacity(values.len());
            for (at, values) in values.iter().enumerate() {
                let matched = self.execute(statement.sql(), values).await;
                rows.push(matched.map_err(|error| EachError { at: Some(at), error })?);
            }
            Ok(rows)
        }
    }

    /// Runs one statement with bound values (`?` placeholders in order) and returns the number of rows it matched.
    fn execute(
        &mut self,
        sql: &str,
        values: &[Value],
    ) -> impl Future<Output = Result<u64, StoreError>> + Send;

    /// What an error means that a handler met on its own way to the database. One that is not of the database, nor has
    /// such a one among its sources, is [`StoreError::Data`]: it speaks against the message.
    fn meaning(&self, error: &(dyn Error + 'static)) -> StoreError {
        StoreError::Data(error.to_string())
    }

    /// Called after a handler failed with an error other than [`StoreError::Data`]. True when the database rejected the
    /// handler's statement and nothing else: it answered, the error is no lock wait, and the transaction is still open. The
    /// message may then be the cause, whatever the error's code says. The caller rolls back afterwards.
    fn only_statement_failed(&mut self) -> impl Future<Output = bool> + Send {
        async { false }
    }

    /// The time since the Unix epoch before which markers of this consumer may have been purged; `None` when none were. Called
    /// after the markers were inserted, it covers every purge that had deleted one of them.
    fn purge_cutoff(
        &mut self,
        consumer: &str,
    ) -> impl Future<Output = Result<Option<Duration>, StoreError>> + Send {
        let _ = consumer;
        async { Ok(None) }
    }

    /// Commits.
    fn commit(self) -> impl Future<Output = Result<(), CommitError>> + Send;

    /// Rolls back, by name; the connection is usable again afterwards or thrown away.
    fn rollback(self) -> impl Future<Output = Result<(), StoreError>> + Send;
}

/// A delivery that cannot be processed, about to be put aside for operators.
#[derive(Clone, Debug)]
pub struct DeadDelivery<'a> {
    /// The consumer that gave up.
    pub consumer: &'a str,
    /// The delivery's business key, when it could be computed.
    pub business_key: Option<&'a str>,
    /// The message.
    pub message: &'a Message,
    /// Why it was given up, in words.
    pub reason: &'a str,
}

/// Why a delivery waits in the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParkReason {
    /// It was refused and is to be tried again later.
    Retry,
    /// A step of its aggregate before it is missing.
    Gap,
    /// An operator sent it back from the dead deliveries or the conflicts.
    Requeued,
    /// It was refused, and nothing speaks against it alone: the cause may be one that it shares with others.
    Held,
}

/// A delivery that is to wait in the database instead of in front of its queue.
#[derive(Clone, Debug)]
pub struct ParkDelivery<'a> {
    /// The consumer.
    pub consumer: &'a str,
    /// The delivery's business key.
    pub business_key: Option<&'a str>,
    /// The message, kept whole.
    pub message: &'a Message,
    /// Why it waits.
    pub reason: ParkReason,
    /// The same in words.
    pub detail: &'a str,
    /// How often it was refused so far.
    pub attempts: u32,
    /// The aggregate and the version that it is to apply, where each has its turn.
    pub step: Option<(&'a str, i64)>,
    /// When it is tried again at the latest. A gap is tried as soon as the step before it was applied.
    pub delay: Duration,
}

/// A delivery that waited in the database.
#[derive(Clone, Debug)]
pub struct ParkedDelivery {
    /// The row.
    pub id: i64,
    /// The lease under which it was handed out.
    pub lease_token: String,
    /// Why it waited.
    pub reason: ParkReason,
    /// True when its time is over, which ends the wait for a gap; not while an earlier step of its aggregate is parked for
    /// another reason than a gap.
    pub overdue: bool,
    /// The message; its delivery count is the number of attempts so far plus one.
    pub message: Message,
}

/// Deliveries that wait in the consumer's own database: for their next attempt, or for the step before them. They
/// survive restarts, block no queue, and are not counted by the broker.
pub trait Parking: Send + Sync {
    /// Parks a delivery and commits it. The same message of the same consumer is parked once: parking it again
    /// replaces its reason, attempts and delay, and ends a lease on it.
    fn park(&self, parked: &ParkDelivery<'_>) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Hands out at most `limit` deliveries of the consumer whose time has come or whose step has become the next
    /// one, oldest first, each leased for `lease`. Rows locked or leased by others are skipped.
    fn due(
        &self,
        consumer: &str,
        limit: u32,
        lease: Duration,
    ) -> impl Future<Output = Result<Vec<ParkedDelivery>, StoreError>> + Send;

    /// Removes a delivery after it was processed. `false` when the lease is no longer held: someone else has it.
    fn unpark(&self, id: i64, lease_token: &str) -> impl Future<Output = Result<bool, StoreError>> + Send;

    /// Ends the lease of a delivery that was not processed, so that the next one may have it at once. Nothing happens when the
    /// lease is no longer held. A store may leave it to its lease.
    fn give_back(&self, id: i64, lease_token: &str) -> impl Future<Output = Result<(), StoreError>> + Send {
        let _ = (id, lease_token);
        async { Ok(()) }
    }

    /// Makes deliveries that are parked as [`ParkReason::Held`] due at once, a bounded number of them. True when there may be
    /// more. A store may leave all of them to their time.
    fn release(&self, consumer: &str) -> impl Future<Output = Result<bool, StoreError>> + Send {
        let _ = consumer;
        async { Ok(false) }
    }

    /// Gives deliveries of these types, parked under the name `strays` because no consumer of some process takes them,
    /// to the consumer that does, due at once. Those leased by others are left, and so are copies of what waits for that
    /// consumer already. A store may leave all of them where they are.
    fn adopt(
        &self,
        strays: &str,
        consumer: &str,
        event_types: &[String],
    ) -> impl Future<Output = Result<(), StoreError>> + Send {
        let _ = (strays, consumer, event_types);
        async { Ok(()) }
    }
}

/// A consumer's side: markers and business writes in one database.
pub trait InboxStore: Send + Sync {
    /// An open transaction.
    type Transaction: InboxTransaction;

    /// Begins a transaction, READ COMMITTED or stricter.
    fn begin(&self) -> impl Future<Output = Result<Self::Transaction, StoreError>> + Send;

    /// Reads the committed marker of the operation's key, outside any transaction.
    fn marker(
        &self,
        operation: &Operation,
    ) -> impl Future<Output = Result<Option<StoredMarker>, StoreError>> + Send;

    /// Reads the committed markers of several operations of one consumer, in order, outside any transaction.
    fn markers(
        &self,
        operations: &[&Operation],
    ) -> impl Future<Output = Result<Vec<Option<StoredMarker>>, StoreError>> + Send {
        async move {
            let mut markers = Vec::with_capacity(operations.len());
            for operation in operations {
                markers.push(self.marker(operation).await?);
            }
            Ok(markers)
        }
    }

    /// Records a conflict and commits it. The same conflicting content again raises the record's count.
    fn record_conflict(
        &self,
        operation: &Operation,
        message: &Message,
        existing: &StoredMarker,
    ) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Records a dead delivery and commits it.
    fn record_dead(&self, dead: &DeadDelivery<'_>) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// The same as [`OutboxStore::share_trouble`] for the processes of one consumer.
    fn share_trouble(
        &self,
        consumer: &str,
        notes: &[SystemicFailureNote],
    ) -> impl Future<Output = Result<Vec<SystemicFailure>, StoreError>> + Send {
        let _ = (consumer, notes);
        async { Err(StoreError::Schema("this store shares no trouble".into())) }
    }
}
