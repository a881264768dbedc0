//! The idempotent consumer. It inserts a *marker* (a deduplication record) and makes the business change in
//! one transaction, and acknowledges the message only after the commit.
//!
//! ```text
//! Delivery ─► begin ─► marker ─► guard ─► cut-off ─► handler ─► commit ─► Committed ─► ack
//!                        │         │         └ older than a marker purge ─► rollback
//!                        │         └ stale, or a version is missing ─► rollback
//!                        └ key exists ─► rollback ─► read marker ─► Duplicate or Conflict
//! ```
//!
//! An [`Operation`] is the parsed form of a message: its business key, and the content that a duplicate must share.
//! A [`Receipt`] is the handle that acknowledges a delivery.
//!
//! Deliveries may share a transaction ([`Inbox::process_all`]). Each gets the result that it would get alone.

use std::error::Error;
use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use crate::declared::FormerKey;
use crate::delivery::{AckPermit, Delivery, Message, Receipt, ReceiptLost};
use crate::event::REPROCESSED_HEADER;
use crate::operation::Operation;
use crate::outcome::Proof;
use crate::ports::{DeadDelivery, InboxStore, ParkDelivery, Parking, StoreError};
use crate::safeguard::Safeguard;

mod batch;
pub mod cutoff;
#[cfg(feature = "mutants")]
mod mutants;
mod transaction;

/// The result of processing a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Processed {
    /// The business change was made and committed.
    Applied,
    /// The same operation was applied before: nothing was changed.
    Duplicate,
    /// The key, or a guard's version, was applied before with different content. Only the conflict record was written.
    Conflict,
    /// The same or a newer version was already applied to the aggregate: nothing was changed.
    Stale,
}

/// Returns whether the message is the copy that was parked when an operator reprocessed its conflict.
pub fn is_reprocessed(message: &Message) -> bool {
    message.last_header(REPROCESSED_HEADER).is_some()
}

/// Why a guard skipped a message that is not merely late, so that an operation may be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SkipWarning {
    /// An operator has reprocessed the conflict, and a newer version was applied first.
    #[error(
        "skipped a reprocessed conflict, because a newer version of its aggregate was applied first: correct the \
         business tables if they lack its change"
    )]
    ReprocessedTooLate,
}

#[derive(Clone, Copy, Debug)]
struct Success {
    processed: Processed,
    warning: Option<SkipWarning>,
}

impl From<Processed> for Success {
    fn from(processed: Processed) -> Self {
        Self { processed, warning: None }
    }
}

/// Why a delivery could not be processed. Nothing was committed, except possibly with `CommitUnknown`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProcessError {
    /// The store failed; the delivery is not at fault.
    #[error(transparent)]
    Store(StoreError),
    /// The handler failed, or the database rejected one of the message's values. This counts as an attempt.
    #[error("{0}")]
    Handler(String),
    /// An earlier version of the aggregate is missing, so the delivery must wait.
    #[error("version {version} of {aggregate} came before version {expected}")]
    Gap {
        /// The aggregate.
        aggregate: String,
        /// The version that must come first.
        expected: i64,
        /// The version that arrived.
        version: i64,
    },
    /// The outcome of COMMIT is unknown. If it succeeded, the next attempt finds the marker.
    #[error("{0}")]
    CommitUnknown(StoreError),
}

/// What the inbox knows about a failure beyond its error. The consumer engine uses it to decide what is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureOrigin {
    /// The error needs no special handling.
    AsReported,
    /// The error looks like an outage or a schema error, but only the handler's statement failed: the message may be the cause.
    Statement,
    /// The handler failed with an error that is not from the database, such as a timeout or a panic.
    Application,
    /// A guard has refused the operation, which may be waiting for a later message.
    Guard,
    /// The event is older than the [cut-off](cutoff) of a purge.
    BeforeCutoff,
    /// The database was unavailable before the transaction began, for example because it admits no further connection.
    NotBegun,
}

#[derive(Clone, Debug)]
struct InboxFailure {
    error: ProcessError,
    cause: FailureOrigin,
}

impl From<ProcessError> for InboxFailure {
    fn from(error: ProcessError) -> Self {
        Self { error, cause: FailureOrigin::AsReported }
    }
}

/// A handler's failure. The whole transaction is rolled back.
///
/// `?` converts every type that implements [`Error`]. Convert a boxed or `anyhow` error with
/// [`from_dyn`](Self::from_dyn). In both cases the store searches the error and its sources for a database error, so a
/// deadlock, a lock timeout or a lost connection does not count as a failed attempt of the message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandlerError {
    /// The message cannot be applied, for example because of invalid content or a wrong row count.
    Refused(String),
    /// The database failed.
    Store(StoreError),
    /// Any other error. The store classifies it with [`meaning`](crate::ports::InboxTransaction::meaning).
    Met(Met),
}

impl HandlerError {
    /// Wraps a `Box<dyn Error + Send + Sync>` or an `anyhow::Error`, as in `result.map_err(HandlerError::from_dyn)`.
    ///
    /// Those types do not implement [`Error`], so `?` cannot convert them. The error keeps its sources, and is
    /// classified as if the handler had returned it directly.
    // The usual bound, `Into<Box<dyn Error>>`, would hide the outermost error in an `anyhow::Error` from downcasts.
    pub fn from_dyn(error: impl AsRef<dyn Error + Send + Sync> + Send + Sync + 'static) -> Self {
        let met = Met(Arc::new(error));
        match met.error().downcast_ref::<StoreError>() {
            Some(error) => Self::Store(error.clone()),
            None => Self::Met(met),
        }
    }
}

impl<E: Error + Send + Sync + 'static> From<E> for HandlerError {
    fn from(error: E) -> Self {
        let error: Box<dyn Error + Send + Sync> = Box::new(error);
        Self::from_dyn(error)
    }
}

/// A type-erased handler error. It compares equal only to its own clones.
#[derive(Clone)]
pub struct Met(Arc<dyn AsRef<dyn Error + Send + Sync> + Send + Sync>);

impl Met {
    /// Returns the wrapped error.
    pub fn error(&self) -> &(dyn Error + 'static) {
        let error: &(dyn Error + Send + Sync + 'static) = (*self.0).as_ref();
        error
    }
}

impl fmt::Debug for Met {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Met").field(&self.error()).finish()
    }
}

impl PartialEq for Met {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Met {}

/// The business change, run inside the transaction that holds the marker.
pub trait Handler<Tx>: Send + Sync {
    /// Makes the change. An error rolls back the transaction, including the marker.
    fn apply(
        &self,
        tx: &mut Tx,
        operation: &Operation,
        message: &Message,
    ) -> impl Future<Output = Result<(), HandlerError>> + Send;

    /// Returns the keys under which an earlier config may have applied the message.
    #[doc(hidden)]
    fn former_keys(&self) -> &[FormerKey] {
        &[]
    }

    /// Applies several operations in one transaction. An override must have the same effect as calling
    /// [`Handler::apply`] for each operation in order.
    fn apply_each<'a>(
        tx: &'a mut Tx,
        work: &'a [Work<'a, Self>],
    ) -> impl Future<Output = Result<(), EachFailed>> + Send + 'a
    where
        Self: Sized,
        Tx: Send,
    {
        async move {
            for (at, work) in work.iter().enumerate() {
                let applied = work.handler.apply(tx, work.operation, work.message).await;
                applied.map_err(|error| EachFailed { at: Some(at), error })?;
            }
            Ok(())
        }
    }
}

/// One of several operations that share a transaction.
#[derive(Debug)]
pub struct Work<'a, H> {
    /// The operation to apply.
    pub operation: &'a Operation,
    /// The message that the operation came from.
    pub message: &'a Message,
    /// The handler that applies the operation.
    pub handler: &'a H,
}

impl<H> Clone for Work<'_, H> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<H> Copy for Work<'_, H> {}

/// The error of [`Handler::apply_each`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EachFailed {
    /// Index of the operation that failed, if known.
    pub at: Option<usize>,
    /// The handler's failure.
    pub error: HandlerError,
}

/// A delivery whose result is committed. This is the only type that can acknowledge a delivery as processed.
///
/// ```
/// # use consign_core::{delivery::Receipt, inbox::Committed};
/// async fn acknowledge(committed: Committed<impl Receipt>) {
///     let _ = committed.ack().await;
/// }
/// ```
///
/// It cannot be acknowledged twice, and its receipt cannot be extracted:
///
/// ```compile_fail,E0382
/// # use consign_core::{delivery::Receipt, inbox::Committed};
/// async fn acknowledge_twice(committed: Committed<impl Receipt>) {
///     let _ = committed.ack().await;
///     let _ = committed.ack().await;
/// }
/// ```
///
/// ```compile_fail,E0616
/// # use consign_core::{delivery::Receipt, inbox::Committed};
/// fn take<R: Receipt>(committed: Committed<R>) -> R {
///     committed.receipt
/// }
/// ```
#[must_use = "an unacknowledged delivery is redelivered"]
#[derive(Debug)]
pub struct Committed<R> {
    /// The committed result.
    pub processed: Processed,
    /// The message.
    pub message: Message,
    pub(crate) warning: Option<SkipWarning>,
    receipt: R,
}

impl<R: Receipt> Committed<R> {
    /// Acknowledges the delivery. A lost receipt is harmless: the redelivery is detected as a duplicate.
    pub async fn ack(self) -> Result<Processed, ReceiptLost> {
        self.receipt.ack(AckPermit(())).await.map(|()| self.processed)
    }

    pub(crate) fn stays_with_broker(&self) -> bool {
        self.receipt.stays_with_broker()
    }

    /// Returns the receipt with its permit, for a caller that acknowledges several deliveries at once.
    pub(crate) fn into_receipt(self) -> (R, AckPermit) {
        (self.receipt, AckPermit(()))
    }

    /// Converts the result into a failure, for a conflict that is dead-lettered or stops the consumer.
    pub fn refuse(self, reason: impl Into<String>) -> Failed<R> {
        let Self { message, receipt, .. } = self;
        Failed::refused(Delivery { message, receipt }, reason)
    }
}

/// A delivery that could not be processed. It can be retried, parked or dead-lettered, but has no `ack`:
///
/// ```compile_fail,E0599
/// # use consign_core::{delivery::Receipt, inbox::Failed};
/// async fn acknowledge(failed: Failed<impl Receipt>) {
///     let _ = failed.ack().await;
/// }
/// ```
#[must_use = "a failed delivery must be retried, parked or dead-lettered"]
#[derive(Debug)]
pub struct Failed<R> {
    /// Why processing failed.
    pub error: ProcessError,
    /// The message.
    pub message: Message,
    pub(crate) cause: FailureOrigin,
    receipt: R,
}

impl<R: Receipt> Failed<R> {
    /// Wraps a delivery that was rejected before any transaction, for example because it has no business key.
    pub fn refused(delivery: Delivery<R>, reason: impl Into<String>) -> Self {
        let Delivery { message, receipt } = delivery;
        Self {
            error: ProcessError::Handler(reason.into()),
            cause: FailureOrigin::AsReported,
            message,
            receipt,
        }
    }

    /// Returns the delivery for a retry in memory, as needed during a database outage. Brokers drop a message
    /// that is returned to them too often (`x-delivery-limit` of quorum queues).
    pub fn again(self) -> Delivery<R> {
        let Self { message, receipt, .. } = self;
        Delivery { message, receipt }
    }

    /// See [`Receipt::stays_with_broker`].
    pub fn stays_with_broker(&self) -> bool {
        self.receipt.stays_with_broker()
    }

    /// Returns whether the database or the handler rejected the message's values, as a constraint does.
    pub(crate) fn is_data_error(&self) -> bool {
        matches!(self.error, ProcessError::Handler(_))
            && matches!(self.cause, FailureOrigin::AsReported | FailureOrigin::Guard)
    }

    pub(crate) fn retries_locally(&self) -> bool {
        self.receipt.retries_locally()
    }

    /// Returns the number of earlier failed attempts; see [`Receipt::refusals`].
    pub fn refusals(&self) -> Option<u32> {
        self.receipt.refusals()
    }

    pub(crate) fn parked_for(&self) -> Duration {
        self.receipt.parked_for()
    }

    /// Returns the delivery to the broker, to be redelivered after about `delay`.
    pub async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        self.receipt.retry(delay).await
    }

    /// Acknowledges the delivery, given proof that the dead-letter destination accepted the message.
    pub async fn dead_lettered(self, published: &Proof) -> Result<(), ReceiptLost> {
        // Only the existence of the proof matters here.
        let _ = published;
        self.receipt.ack(AckPermit(())).await
    }

    /// Parks the delivery in the database, then acknowledges it. If parking fails, returns it with the error.
    /// The inner result is that of the acknowledgement. `parked.message` is replaced by this delivery's message.
    pub async fn park<S: Parking>(
        self,
        store: &S,
        parked: ParkDelivery<'_>,
    ) -> Result<Result<(), ReceiptLost>, (Self, StoreError)> {
        let parked = ParkDelivery { message: &self.message, ..parked };
        match store.park(&parked).await {
            Err(error) if !Safeguard::ParkCommitted.is_disabled_by_test() => Err((self, error)),
            Ok(()) | Err(_) => Ok(self.receipt.ack(AckPermit(())).await),
        }
    }

    /// Like [`Self::park`] for several deliveries, each with its entry in `parked`. Returns all of them after an error.
    pub(crate) async fn park_all<S: Parking>(
        all: Vec<Self>,
        store: &S,
        parked: Vec<ParkDelivery<'_>>,
    ) -> Result<Vec<Result<(), ReceiptLost>>, Vec<Self>> {
        assert_eq!(all.len(), parked.len(), "each delivery needs its row");
        let rows = parked.into_iter().zip(&all).map(|(row, it)| ParkDelivery { message: &it.message, ..row });
        let rows: Vec<ParkDelivery<'_>> = rows.collect();
        if store.park_all(&rows).await.is_err() {
            return Err(all);
        }
        Ok(futures_util::future::join_all(all.into_iter().map(|it| it.receipt.ack(AckPermit(())))).await)
    }

    /// Stores the delivery in the dead-letter table, then calls [`Receipt::put_aside`]. If storing fails,
    /// returns the delivery with the error. The dead letter holds back `aggregate`.
    pub async fn record_dead<S: InboxStore>(
        self,
        store: &S,
        consumer: &str,
        business_key: Option<&str>,
        aggregate: Option<&str>,
    ) -> Result<Result<(), ReceiptLost>, (Self, StoreError)> {
        let reason = self.error.to_string();
        let dead =
            DeadDelivery { consumer, business_key, message: &self.message, reason: &reason, aggregate };
        match store.record_dead(&dead).await {
            Err(error) if !Safeguard::DeadRecordCommitted.is_disabled_by_test() => Err((self, error)),
            Ok(()) | Err(_) => Ok(self.receipt.put_aside(AckPermit(())).await),
        }
    }
}

/// Applies deliveries idempotently to one database.
#[derive(Clone, Debug)]
pub struct Inbox<S> {
    store: S,
}

impl<S: InboxStore> Inbox<S> {
    /// Creates an inbox for `store`.
    pub const fn new(store: S) -> Self {
        Self { store }
    }

    /// Returns the store.
    pub const fn store(&self) -> &S {
        &self.store
    }

    /// Processes one delivery. However often an operation is delivered, it is applied at most once. On
    /// failure the caller must retry or dead-letter the returned [`Failed`].
    ///
    /// Run this in a task that is never aborted, so that the transaction reaches its COMMIT or ROLLBACK.
    pub async fn process<R: Receipt>(
        &self,
        delivery: Delivery<R>,
        operation: &Operation,
        handler: &impl Handler<S::Transaction>,
    ) -> Result<Committed<R>, Failed<R>> {
        let Delivery { message, receipt } = delivery;
        let work = [Work { operation, message: &message, handler }];
        let result = batch::run(&self.store, &work, &[], false).await.remove(0);
        conclude(result, message, receipt)
    }

    /// Processes deliveries of one consumer in as few transactions as possible, and returns the results in
    /// order.
    ///
    /// `look_first` reads the markers before the first transaction, which pays off when duplicates are
    /// common. The unique key decides in either case. As with [`Inbox::process`], never abort the task.
    pub async fn process_all<R: Receipt, H: Handler<S::Transaction>>(
        &self,
        units: Vec<Unit<R, H>>,
        look_first: bool,
    ) -> Vec<Concluded<R, H>> {
        self.process_in_order(units, &[], look_first).await
    }

    /// Like [`Inbox::process_all`], where `aggregates` has the aggregate of each unit. After a unit has failed, the
    /// later ones of its aggregate are not attempted, and get the same error. A guard's refusal stops no other unit.
    pub(crate) async fn process_in_order<R: Receipt, H: Handler<S::Transaction>>(
        &self,
        units: Vec<Unit<R, H>>,
        aggregates: &[Option<String>],
        look_first: bool,
    ) -> Vec<Concluded<R, H>> {
        let work: Vec<Work<'_, H>> = units.iter().map(Unit::work).collect();
        let results = batch::run(&self.store, &work, aggregates, look_first).await;
        let mut concluded = Vec::with_capacity(units.len());
        for (unit, result) in units.into_iter().zip(results) {
            let Unit { delivery, operation, handler } = unit;
            let result = conclude(result, delivery.message, delivery.receipt);
            concluded.push(Concluded { result, operation, handler });
        }
        concluded
    }
}

/// The result of one delivery in a batch, with everything needed to retry it.
#[must_use = "a delivery that is neither acknowledged nor retried stays unacknowledged"]
#[derive(Debug)]
pub struct Concluded<R, H> {
    /// The delivery's result.
    pub result: Result<Committed<R>, Failed<R>>,
    /// The delivery's operation.
    pub operation: Operation,
    /// The operation's handler.
    pub handler: H,
}

/// A delivery with its parsed operation and its handler.
#[derive(Debug)]
pub struct Unit<R, H> {
    /// The delivery.
    pub delivery: Delivery<R>,
    /// The delivery's operation.
    pub operation: Operation,
    /// The handler that applies the operation.
    pub handler: H,
}

impl<R, H> Unit<R, H> {
    fn work(&self) -> Work<'_, H> {
        Work { operation: &self.operation, message: &self.delivery.message, handler: &self.handler }
    }
}

#[expect(
    clippy::result_large_err,
    reason = "both variants hold the delivery, so boxing one would only add a move"
)]
fn conclude<R>(
    result: Result<Success, InboxFailure>,
    message: Message,
    receipt: R,
) -> Result<Committed<R>, Failed<R>> {
    match result {
        Ok(Success { processed, warning }) => Ok(Committed { processed, message, warning, receipt }),
        Err(InboxFailure { error, cause }) => Err(Failed { error, message, cause, receipt }),
    }
}
