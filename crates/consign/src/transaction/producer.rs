//! Sends RocketMQ transactional messages, which consumers receive only if the caller's *local* database transaction
//! commits. The [parent module](super) has an example.
//!
//! 1. [`TransactionProducer::begin`] sends a *half message*, which the broker hides, and returns [`Prepared`].
//! 2. [`Prepared::mark`] inserts a *marker* row in the local transaction, and returns [`Marked`].
//! 3. [`Marked::commit`] commits the transaction, and tells the broker to deliver the message.
//!
//! Each step consumes the result of the one before, so none can be skipped. If the broker gets no result, it sends
//! a *check-back*, which the [service](super::service) answers from the marker. The rules of these steps are in
//! [`local`], and this file adds the I/O.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use consign_core::ports::{CommitError, StoreError};
use consign_core::time::RandomSource;
use consign_core::transaction::Spans;
use consign_core::transaction::half::{EndLost, HalfError, HalfMessage, HalfMessages};
use consign_core::transaction::local::{self, Ended, MarkError};
use consign_core::transaction::message::{InvalidMessage, TransactionKey, TransactionMessage};
use consign_store::transaction::LocalMarkers;
use futures_util::future::BoxFuture;
use sqlx::{Pool, Transaction};
use tokio::time::Instant;

use crate::clock::ProcessClock;
use crate::draw::SystemDraw;
use crate::transaction::dates::Dates;

/// The epoch of transaction keys: 2021-01-01 as Unix time.
const KEY_EPOCH_SECONDS: i64 = 1_609_459_200;

/// Sends messages that become visible when a local transaction commits. Cheap to clone.
#[derive(Debug)]
pub struct TransactionProducer<M, H> {
    shared: Arc<ProducerParts<M, H>>,
}

impl<M, H> Clone for TransactionProducer<M, H> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

#[derive(Debug)]
struct ProducerParts<M, H> {
    markers: M,
    broker: Arc<H>,
    /// The maximum transaction duration and the retention of markers.
    spans: Spans,
    clock: ProcessClock,
    /// Estimates the database's time.
    dates: Dates,
    /// A random id of this producer, which is part of each transaction key.
    identity: [u8; 8],
    /// The counter in the next transaction key. It starts at a random value.
    number: AtomicU32,
}

/// Why [`TransactionProducer::begin`] failed. Do not run the local transaction.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BeginError {
    /// The message is invalid.
    #[error(transparent)]
    Invalid(#[from] InvalidMessage),
    /// The database's clock could not be read, so inserting the marker would fail too.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The broker did not confirm the half message.
    #[error(transparent)]
    Half(#[from] HalfError),
}

/// The local transaction was rolled back, or its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitFailed {
    /// The transaction was definitely rolled back, and the rollback was reported to the broker.
    #[error("transaction {key} was rolled back: {error}")]
    RolledBack {
        /// The transaction key.
        key: TransactionKey,
        /// The database error.
        error: StoreError,
    },
    /// COMMIT got no response, so the broker was not notified. Its check-back is answered from the marker.
    #[error("the commit of transaction {key} has an unknown outcome: {error}")]
    Unknown {
        /// The transaction key.
        key: TransactionKey,
        /// The database error.
        error: StoreError,
    },
}

/// The local transaction committed. The broker was notified, or will find out by a check-back.
#[derive(Debug)]
pub struct CommitSent {
    /// The transaction key, which is also the message id, including that of any duplicate.
    pub key: TransactionKey,
    /// Whether the commit notification was sent. `Ok` does not prove that it arrived, and an error is
    /// harmless: the broker then sends a check-back.
    pub told: Result<(), EndLost>,
}

/// Why [`TransactionProducer::run`] failed.
#[derive(Debug, thiserror::Error)]
pub enum RunError<E> {
    /// No local transaction ran.
    #[error(transparent)]
    Begin(#[from] BeginError),
    /// The local transaction could not begin, and the message was rolled back.
    #[error("the local transaction could not begin: {0}")]
    Connection(sqlx::Error),
    /// The marker could not be inserted, and the local transaction was rolled back.
    #[error(transparent)]
    Mark(#[from] MarkError),
    /// The caller's closure failed, and the local transaction was rolled back.
    #[error("the local transaction was rolled back: {0}")]
    Local(E),
    /// The commit failed.
    #[error(transparent)]
    Commit(#[from] CommitFailed),
}

impl<M, H> TransactionProducer<M, H>
where
    M: LocalMarkers + 'static,
    H: HalfMessages + 'static,
{
    /// Creates a producer. `spans` must match those of the service that answers its check-backs.
    pub fn new(markers: M, broker: Arc<H>, spans: Spans) -> Self {
        let bits = SystemDraw.bits();
        let (identity, rest) = bits.split_first_chunk::<8>().expect("16 bytes contain a chunk of 8");
        let first = rest.first_chunk::<4>().expect("8 bytes contain a chunk of 4");
        Self {
            shared: Arc::new(ProducerParts {
                markers,
                broker,
                spans,
                clock: ProcessClock::start(),
                dates: Dates::default(),
                identity: *identity,
                number: AtomicU32::new(u32::from_be_bytes(*first)),
            }),
        }
    }

    /// Sends the half message. Run the local transaction only if this succeeds.
    ///
    /// After an error, call `begin` again, which uses a new key. If the broker did store the half message, it
    /// discards the message after a check-back.
    pub async fn begin(&self, message: TransactionMessage) -> Result<Prepared<M, H>, BeginError> {
        message.check()?;
        let shared = &*self.shared;
        let begun = Instant::now();
        let begun_monotonic = shared.clock.now();
        let begun_at_micros = shared.dates.at(begun, &shared.markers).await?;
        let half = HalfMessage {
            key: shared.key(begun_at_micros),
            store: shared.markers.name().clone(),
            begun_at_micros,
            message,
        };
        let sent = shared.broker.send_half(&half).await?;
        let HalfMessage { key, message, .. } = half;
        let local = local::Prepared::new(sent, key, begun_monotonic, shared.spans.longest());
        Ok(Prepared { local, message, producer: self.clone() })
    }

    /// Sends the half message, inserts the marker, runs `local` in the same transaction, commits, and
    /// notifies the broker. Every error except [`CommitFailed::Unknown`] means that the transaction did not
    /// commit.
    ///
    /// `local` must not end the transaction (as DDL does in MySQL), and must return every database error:
    /// after a deadlock MySQL has rolled back everything, including the marker, yet COMMIT still succeeds.
    pub async fn run<T, E, F>(
        &self,
        message: TransactionMessage,
        pool: &Pool<M::Database>,
        local: F,
    ) -> Result<(T, CommitSent), RunError<E>>
    where
        F: for<'t> FnOnce(&'t mut Transaction<'static, M::Database>) -> BoxFuture<'t, Result<T, E>> + Send,
        T: Send,
        E: Send,
    {
        let prepared = self.begin(message).await?;
        let mut tx = match pool.begin().await {
            Ok(tx) => tx,
            Err(error) => {
                prepared.rollback().await;
                return Err(RunError::Connection(error));
            }
        };

        let marked = prepared.mark(&mut tx).await?;
        match local(&mut tx).await {
            Ok(value) => Ok((value, marked.commit(tx).await?)),
            Err(error) => {
                marked.rollback(tx).await;
                Err(RunError::Local(error))
            }
        }
    }

    /// Tells the broker to commit or roll back the half message, and logs a failure.
    async fn end(&self, key: &TransactionKey, (half, end): Ended<H::Half>) -> Result<(), EndLost> {
        let result = self.shared.broker.end(half, end).await;
        if let Err(error) = &result {
            tracing::warn!(
                transaction = %key, %error,
                "cannot report the transaction's result to the broker; a check-back will resolve it"
            );
        }
        result
    }
}

impl<M, H> ProducerParts<M, H> {
    fn key(&self, begun_at_micros: i64) -> TransactionKey {
        let seconds = (begun_at_micros / 1_000_000 - KEY_EPOCH_SECONDS).max(0);
        let number = self.number.fetch_add(1, Ordering::Relaxed);
        TransactionKey::draw(self.identity, u32::try_from(seconds).unwrap_or(u32::MAX), number)
    }
}

/// A stored half message. If dropped, a check-back discards it after the maximum transaction duration.
#[must_use = "commit or roll back the half message, or the broker must resolve it by a check-back"]
pub struct Prepared<M, H: HalfMessages> {
    local: local::Prepared<H::Half>,
    message: TransactionMessage,
    producer: TransactionProducer<M, H>,
}

impl<M, H> Prepared<M, H>
where
    M: LocalMarkers + 'static,
    H: HalfMessages + 'static,
{
    /// Returns the transaction key, which is also the message id.
    pub fn key(&self) -> &TransactionKey {
        self.local.key()
    }

    /// Inserts the marker in your transaction. Call this first, to detect early that the transaction started
    /// too late. Afterwards, end the transaction only through [`Marked`].
    ///
    /// Roll back if any later statement fails. After a deadlock, or a lock timeout with
    /// `innodb_rollback_on_timeout`, MySQL rolls back the whole transaction, including the marker. A COMMIT
    /// would then report success to you and to the broker although the marker was not committed.
    ///
    /// The transaction must come from a pool. A nested transaction does not compile: its commit only releases
    /// a savepoint, so the message would be delivered while the data could still be rolled back.
    ///
    /// ```
    /// # use consign::transaction::{HalfMessages, LocalMarkers, MarkError, Prepared};
    /// # async fn example<M, H>(pool: sqlx::MySqlPool, prepared: Prepared<M, H>) -> Result<(), Box<dyn std::error::Error>>
    /// # where M: LocalMarkers<Database = sqlx::MySql> + 'static, H: HalfMessages + 'static {
    /// let mut tx = pool.begin().await?;
    /// let marked = prepared.mark(&mut tx).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// ```compile_fail,E0597
    /// # use consign::transaction::{HalfMessages, LocalMarkers, MarkError, Prepared};
    /// # async fn example<M, H>(pool: sqlx::MySqlPool, prepared: Prepared<M, H>) -> Result<(), Box<dyn std::error::Error>>
    /// # where M: LocalMarkers<Database = sqlx::MySql> + 'static, H: HalfMessages + 'static {
    /// let mut tx = pool.begin().await?;
    /// let mut nested = sqlx::Connection::begin(&mut *tx).await?;
    /// let marked = prepared.mark(&mut nested).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Roll the transaction back: it must not commit without its marker. The broker is not contacted while
    /// the transaction is open; a check-back resolves the half message.
    pub async fn mark(self, tx: &mut Transaction<'static, M::Database>) -> Result<Marked<M, H>, MarkError> {
        let Self { local, message, producer } = self;
        local.in_time(producer.shared.clock.now())?;
        let mark = producer.shared.markers.mark(tx, local.key(), &message).await;
        Ok(Marked { local: local.marked(mark)?, producer })
    }

    /// Discards the half message without running a local transaction.
    pub async fn rollback(self) {
        let key = self.local.key().clone();
        let _ = self.producer.end(&key, self.local.abandoned()).await;
    }
}

/// A half message whose marker has been inserted in the caller's open transaction.
#[must_use = "commit or roll back the half message, or the broker must resolve it by a check-back"]
pub struct Marked<M, H: HalfMessages> {
    local: local::Marked<H::Half>,
    producer: TransactionProducer<M, H>,
}

impl<M, H> Marked<M, H>
where
    M: LocalMarkers + 'static,
    H: HalfMessages + 'static,
{
    /// Returns the transaction key, which is also the message id.
    pub fn key(&self) -> &TransactionKey {
        self.local.key()
    }

    /// Commits the local transaction and notifies the broker, unless the outcome of the COMMIT is unknown.
    pub async fn commit(self, tx: Transaction<'static, M::Database>) -> Result<CommitSent, CommitFailed> {
        let committed = self.producer.shared.markers.commit(tx).await;
        self.ended(committed).await
    }

    /// Notifies the broker. Use this only if you committed the transaction yourself and the COMMIT succeeded.
    pub async fn committed(self) -> CommitSent {
        let key = self.local.key().clone();
        let ended = self.local.ended(&Ok(())).expect("a committed transaction has a result to report");
        CommitSent { told: self.producer.end(&key, ended).await, key }
    }

    /// Rolls the local transaction back and notifies the broker. If the ROLLBACK gets no response, the
    /// database rolls back on its own and a check-back resolves the message.
    pub async fn rollback(self, tx: Transaction<'static, M::Database>) {
        let key = self.local.key().clone();
        match tx.rollback().await {
            Ok(()) => {
                let _ = self.producer.end(&key, self.local.rolled_back()).await;
            }
            Err(error) => {
                tracing::warn!(
                    transaction = %key, %error,
                    "ROLLBACK failed; a check-back from the broker will resolve the transaction"
                );
            }
        }
    }

    /// Reports the result of a COMMIT to the broker, unless it is unknown, and converts it for the caller.
    async fn ended(self, committed: Result<(), CommitError>) -> Result<CommitSent, CommitFailed> {
        let key = self.local.key().clone();
        let told = match self.local.ended(&committed) {
            Some(ended) => self.producer.end(&key, ended).await,
            None => Ok(()),
        };
        match committed {
            Ok(()) => Ok(CommitSent { key, told }),
            Err(CommitError::RolledBack(error)) => Err(CommitFailed::RolledBack { key, error }),
            Err(CommitError::Unknown(error)) => Err(CommitFailed::Unknown { key, error }),
        }
    }
}
