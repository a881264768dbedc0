//! The ports of a consumer's database: its transactions, markers, parked deliveries and dead letters.

use std::error::Error;
use std::future::Future;
use std::time::Duration;

use super::StoreError;
use crate::delivery::Message;
use crate::event::NewEvent;
use crate::guard::Progress;
use crate::operation::{Operation, StoredMarker};
use crate::problem::Problem;
use crate::statement::Statement;
use crate::value::Value;

/// The result of inserting a marker. The unique key decides, never a SELECT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// The marker is new.
    Inserted,
    /// The key already exists. Roll back, then read the marker.
    Taken,
}

/// Why a COMMIT did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommitError {
    /// The transaction was certainly rolled back.
    RolledBack(StoreError),
    /// The response was lost, so the transaction may have committed.
    Unknown(StoreError),
}

/// The error of [`InboxTransaction::execute_each`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EachError {
    /// Index of the operation that failed, if known.
    pub at: Option<usize>,
    /// The statement's failure.
    pub error: StoreError,
}

/// An aggregate's progress, about to be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advance<'a> {
    /// The aggregate.
    pub aggregate: &'a str,
    /// The aggregate's new version or state.
    pub progress: Progress,
    /// True if [`InboxTransaction::lock_progress`] found no row. The unique key resolves a race to insert.
    pub first: bool,
}

/// One open inbox transaction.
pub trait InboxTransaction: Send + Sized {
    /// Inserts the marker row, never with `INSERT IGNORE`. After [`Mark::Taken`] the caller must roll back. A
    /// violation of any other unique key of the table is [`StoreError::Data`].
    fn mark(&mut self, operation: &Operation) -> impl Future<Output = Result<Mark, StoreError>> + Send;

    /// Inserts the markers of one consumer's operations in the given order. Callers sort them by key to avoid
    /// deadlocks. [`Mark::Taken`] does not identify the existing key.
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

    /// If the operation [is being reprocessed](InboxStore::is_reprocessing), resolves its conflict and deletes the marker
    /// that it conflicts with. The caller then inserts the operation's own marker, or rolls back.
    fn release_marker(
        &mut self,
        operation: &Operation,
        message: &Message,
    ) -> impl Future<Output = Result<(), StoreError>> + Send {
        let _ = (operation, message);
        async { Ok(()) }
    }

    /// Reads and locks the consumer's progress for each aggregate, in the given (sorted) order.
    fn lock_progress(
        &mut self,
        consumer: &str,
        aggregates: &[&str],
    ) -> impl Future<Output = Result<Vec<Option<Progress>>, StoreError>> + Send;

    /// Writes progress in the given order. A row that another inserted first is [`StoreError::Contended`].
    fn save_progress(
        &mut self,
        consumer: &str,
        advances: &[Advance<'_>],
    ) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Runs a statement once per list of values, in order, and returns the matched row counts. An adapter may
    /// merge the runs if the result is provably the same, even if it then cannot locate an error.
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

    /// Classifies an error that a handler returned. An error with no database error among its sources is
    /// [`StoreError::Data`], and counts as a failed attempt of the message.
    fn meaning(&self, error: &(dyn Error + 'static)) -> StoreError {
        StoreError::Data(error.to_string())
    }

    /// Called after a handler failed with an error other than [`StoreError::Data`]. True when the database rejected the
    /// handler's statement and nothing else: it answered, the error is no lock wait, and the transaction is still open. The
    /// message may then be the cause, whatever the error's code says. The caller rolls back afterwards.
    fn only_statement_failed(&mut self) -> impl Future<Output = bool> + Send {
        async { false }
    }

    /// Returns the time (since the Unix epoch) before which this consumer's markers may have been purged, if
    /// any. When called after inserting the markers, it covers every purge that deleted one of them.
    fn purge_cutoff(
        &mut self,
        consumer: &str,
    ) -> impl Future<Output = Result<Option<Duration>, StoreError>> + Send {
        let _ = consumer;
        async { Ok(None) }
    }

    /// Appends the event of a pushed message to the outbox. Does nothing if the outbox already has the event.
    fn push(&mut self, event: NewEvent) -> impl Future<Output = Result<(), StoreError>> + Send {
        drop(event);
        async { Err(StoreError::Schema("this inbox has no outbox for pushed messages".into())) }
    }

    /// Appends the events of several pushed messages, in order. It may fail with [`StoreError::Data`] for an event
    /// that [`Self::push`] accepts, so retry the events in smaller groups.
    fn push_all(&mut self, events: &[NewEvent]) -> impl Future<Output = Result<(), StoreError>> + Send {
        async move {
            for event in events {
                self.push(event.clone()).await?;
            }
            Ok(())
        }
    }

    /// Commits the transaction.
    fn commit(self) -> impl Future<Output = Result<(), CommitError>> + Send;

    /// Rolls back explicitly. Afterwards the connection is either reusable or discarded.
    fn rollback(self) -> impl Future<Output = Result<(), StoreError>> + Send;
}

/// A delivery to store in the dead-letter table.
#[derive(Clone, Debug)]
pub struct DeadDelivery<'a> {
    /// The consumer's name.
    pub consumer: &'a str,
    /// The delivery's business key, when it could be computed.
    pub business_key: Option<&'a str>,
    /// The message.
    pub message: &'a Message,
    /// Why the delivery was dead-lettered.
    pub reason: &'a str,
    /// The aggregate whose later deliveries wait for this dead letter. It then also gets a row as [`ParkReason::Dead`].
    pub aggregate: Option<&'a str>,
}

/// Why a delivery is parked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParkReason {
    /// The delivery failed and waits for its next attempt.
    Retry,
    /// An earlier version of its aggregate is missing.
    Gap,
    /// An operator requeued it from the dead letters or the conflicts.
    Requeued,
    /// The delivery failed, but the cause may be systemic.
    Held,
    /// The delivery has not failed, and waits for an earlier parked delivery of its aggregate.
    Behind,
    /// The delivery is a dead letter. Its row only keeps its place in its aggregate, until an operator ends the wait.
    Dead,
}

/// The delay of a delivery that is parked as [`ParkReason::Behind`] or [`ParkReason::Dead`], which no time makes due.
/// A store must be able to add twice this time to the present.
pub const NEVER_DUE: Duration = Duration::from_hours(15 * 365 * 24);

/// A search for the deliveries whose wait behind earlier ones has ended; see [`Parking::followers_in_turn`].
#[derive(Clone, Copy, Debug)]
pub struct FollowerSearch<'a> {
    /// The consumer whose deliveries are wanted.
    pub consumer: &'a str,
    /// All consumers of its queue, whose deliveries share one order.
    pub consumers: &'a [String],
    /// `None` searches all aggregates, which reads every waiting delivery.
    pub aggregates: Option<&'a [String]>,
}

/// A parked delivery that holds back the later deliveries of its aggregate; see [`Parking::holders`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The value of [`ParkDelivery::aggregate`].
    pub aggregate: String,
    /// The row's id. Ids rise in the order in which deliveries were first parked.
    pub id: i64,
    /// Whether the row has a lease token. If not, it also stands for its aggregate's later rows without one.
    pub is_leased: bool,
}

/// A delivery to park, so that it waits in the database and does not block its queue.
#[derive(Clone, Debug)]
pub struct ParkDelivery<'a> {
    /// The consumer's name.
    pub consumer: &'a str,
    /// The delivery's business key.
    pub business_key: Option<&'a str>,
    /// The complete message.
    pub message: &'a Message,
    /// Why the delivery is parked.
    pub reason: ParkReason,
    /// The error text.
    pub detail: &'a str,
    /// Number of failed attempts so far.
    pub attempts: u32,
    /// The delivery's aggregate and version, if it has a sequential guard.
    pub step: Option<(&'a str, i64)>,
    /// The aggregate whose later deliveries wait for this one. Never set together with `step`.
    pub aggregate: Option<&'a str>,
    /// Maximum delay until the retry. A gap is retried as soon as the previous version is applied.
    pub delay: Duration,
}

/// A parked delivery that is due and leased to this process.
#[derive(Clone, Debug)]
pub struct ParkedDelivery {
    /// The row's id.
    pub id: i64,
    /// The lease token.
    pub lease_token: String,
    /// Why the delivery was parked.
    pub reason: ParkReason,
    /// Whether the delay has elapsed, which ends the wait for a gap. False while an earlier version of the
    /// aggregate is parked for a reason other than a gap.
    pub overdue: bool,
    /// The time since the delivery was first parked.
    pub age: Duration,
    /// The message; its delivery count is the number of attempts so far plus one.
    pub message: Message,
}

/// Stores deliveries that wait for a retry or an earlier version. Parked deliveries survive restarts, block
/// no queue, and do not raise the broker's delivery count.
pub trait Parking: Send + Sync {
    /// Parks a delivery and commits. Parking the same message for the same consumer again updates its reason,
    /// attempts and delay, and ends any lease on it.
    fn park(&self, parked: &ParkDelivery<'_>) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Parks several deliveries of one consumer, in their order. After an error, some of them may be parked.
    fn park_all(&self, all: &[ParkDelivery<'_>]) -> impl Future<Output = Result<(), StoreError>> + Send {
        async move {
            for parked in all {
                self.park(parked).await?;
            }
            Ok(())
        }
    }

    /// Leases up to `limit` deliveries whose delay has elapsed or whose version is next, oldest first. Skips rows that
    /// are locked or leased.
    fn due(
        &self,
        consumer: &str,
        limit: u32,
        lease: Duration,
    ) -> impl Future<Output = Result<Vec<ParkedDelivery>, StoreError>> + Send;

    /// Leases up to `limit` deliveries that are parked as [`ParkReason::Behind`], in the order of their ids. It leaves
    /// those behind a row that is leased, has another reason, or belongs to another consumer.
    fn followers_in_turn(
        &self,
        search: FollowerSearch<'_>,
        limit: u32,
        lease: Duration,
    ) -> impl Future<Output = Result<Vec<ParkedDelivery>, StoreError>> + Send;

    /// Returns the parked deliveries of `consumers` that hold back these aggregates: each leased one, and the first of
    /// the others.
    fn holders(
        &self,
        consumers: &[String],
        aggregates: &[&str],
    ) -> impl Future<Output = Result<Vec<Holder>, StoreError>> + Send;

    /// Returns those of the aggregates that have [holders](Self::holders). Every batch asks this, so the cost must not
    /// grow with the number of waiting deliveries.
    fn held_aggregates(
        &self,
        consumers: &[String],
        aggregates: &[&str],
    ) -> impl Future<Output = Result<Vec<String>, StoreError>> + Send {
        async move { Ok(self.holders(consumers, aggregates).await?.into_iter().map(|it| it.aggregate).collect()) }
    }

    /// Deletes processed deliveries, except those whose lease was lost to another process. Returns how many it has deleted.
    fn unpark(
        &self,
        ids: &[i64],
        lease_token: &str,
    ) -> impl Future<Output = Result<usize, StoreError>> + Send;

    /// Ends the lease of an unprocessed delivery, if it is still held. A store may let it expire instead.
    fn give_back(&self, id: i64, lease_token: &str) -> impl Future<Output = Result<(), StoreError>> + Send {
        let _ = (id, lease_token);
        async { Ok(()) }
    }

    /// Deletes the parked row of a message whose result or dead letter is durable, whatever its lease. Optional.
    fn remove_copy(
        &self,
        consumer: &str,
        message: &Message,
    ) -> impl Future<Output = Result<(), StoreError>> + Send {
        let _ = (consumer, message);
        async { Ok(()) }
    }

    /// Returns whether the dead-letter table has this message, and no operator has requeued or discarded it. Optional.
    fn has_dead_letter(
        &self,
        consumer: &str,
        message: &Message,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send {
        let _ = (consumer, message);
        async { Ok(false) }
    }

    /// Counts the consumer's parked deliveries that wait for a retry, up to `limit`. Optional: with `None`, each process
    /// counts only the deliveries that it parks.
    fn count_parked(
        &self,
        consumer: &str,
        limit: u32,
    ) -> impl Future<Output = Result<Option<u32>, StoreError>> + Send {
        let _ = (consumer, limit);
        async { Ok(None) }
    }

    /// Makes some [`ParkReason::Held`] deliveries due now, and returns true if more may remain. Optional.
    fn release(&self, consumer: &str) -> impl Future<Output = Result<bool, StoreError>> + Send {
        let _ = consumer;
        async { Ok(false) }
    }

    /// Moves unhandled messages of these types, parked under the name `unhandled`, to `consumer` and makes them
    /// due. Skips leased rows and messages that are already parked for that consumer. Optional.
    fn adopt(
        &self,
        unhandled: &str,
        consumer: &str,
        event_types: &[String],
    ) -> impl Future<Output = Result<(), StoreError>> + Send {
        let _ = (unhandled, consumer, event_types);
        async { Ok(()) }
    }
}

/// The consumer's database, which holds both the markers and the business tables.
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

    /// Records a conflict and commits. The same conflicting content again increments the record's count.
    fn record_conflict(
        &self,
        operation: &Operation,
        message: &Message,
        existing: &StoredMarker,
    ) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Like [`InboxStore::record_conflict`], for an operation whose version was applied under another key.
    fn record_reused_version(
        &self,
        operation: &Operation,
        message: &Message,
    ) -> impl Future<Output = Result<(), StoreError>> + Send {
        async { self.record_conflict(operation, message, &StoredMarker::default()).await }
    }

    /// Returns whether an operator has chosen to apply this conflicting operation, and no transaction has done so yet.
    fn is_reprocessing(
        &self,
        operation: &Operation,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send {
        let _ = operation;
        async { Ok(false) }
    }

    /// Records that an operation that was being reprocessed has changed nothing, and commits. Either its marker
    /// exists already (`is_applied`), or a guard has skipped it.
    fn end_reprocessing(
        &self,
        operation: &Operation,
        is_applied: bool,
    ) -> impl Future<Output = Result<(), StoreError>> + Send {
        let _ = (operation, is_applied);
        async { Ok(()) }
    }

    /// Stores a dead letter and commits. It holds back nothing if its message cannot be parked.
    fn record_dead(&self, dead: &DeadDelivery<'_>) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Acquires or renews the lease on `subject` for `duration`. Returns false if another holder has it.
    fn hold(
        &self,
        subject: &str,
        holder: &str,
        duration: Duration,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send {
        let _ = (subject, holder, duration);
        async { Ok(true) }
    }

    /// Shows a problem to operators for `duration`, in place of the last one of its kind from the same `reporter`.
    fn report_problem(
        &self,
        reporter: &str,
        problem: &Problem,
        duration: Duration,
    ) -> impl Future<Output = Result<(), StoreError>> + Send {
        let _ = (reporter, problem, duration);
        async { Ok(()) }
    }
}
