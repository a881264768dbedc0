//! The task that makes all changes to the embedded broker's SQLite file.
//!
//! Publishers and consumers send it [`WriterCommand`]s. It runs all waiting commands in one `BEGIN IMMEDIATE`
//! transaction, and replies after COMMIT. The task is never aborted, so a transaction is never interrupted.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_core::event::Event;
use consign_core::outcome::{NO_SUBSCRIBER, Outcome, Proof, UnknownReason};
use consign_core::ports::Readiness;
use sqlx::sqlite::SqliteConnection;
use sqlx::{Connection, Row, SqliteExecutor};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};

use super::claim::{ClaimRequest, LeasedMessage, claim, has_claimable};
use super::fence::Fence;
use super::file::{connect, primary_code};
use super::{QueueCounts, QueueError, milliseconds, statement};
use crate::envelope;

/// Maximum number of commands in a transaction. Limits the latency of the first command.
const BATCH_MAX: usize = 256;
/// How long the file counts as unavailable after a failed transaction. The relay learns of the failure in that time,
/// and stops publishing.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) enum WriterCommand {
    Publish(PublishCommand),
    /// Answers `false` if the lease token is no longer valid.
    Settle {
        message: LeasedId,
        to: SettleTo,
        answer: oneshot::Sender<Result<bool, QueueError>>,
    },
    Claim(ClaimCommand),
    Declare {
        queue: String,
        topics: Vec<String>,
        answer: oneshot::Sender<Result<(), QueueError>>,
    },
    Count {
        answer: oneshot::Sender<Result<Vec<QueueCounts>, QueueError>>,
    },
}

#[derive(Debug)]
pub(super) struct PublishCommand {
    pub event: Arc<Event>,
    pub topic: String,
    pub source: Arc<str>,
    pub started: Instant,
    /// Set by the writer when it starts the insert, or by the caller at its deadline. The message is
    /// published only if the writer sets the flag first.
    pub decided: Arc<AtomicBool>,
    pub answer: oneshot::Sender<Outcome>,
}

#[derive(Debug)]
pub(super) struct ClaimCommand {
    pub request: ClaimRequest,
    pub answer: oneshot::Sender<Result<Vec<LeasedMessage>, QueueError>>,
}

/// A claimed message's row id, and the token of its lease.
#[derive(Clone, Debug)]
pub(super) struct LeasedId {
    pub id: i64,
    pub token: Arc<str>,
}

/// What becomes of a leased message.
#[derive(Clone, Copy, Debug)]
pub(super) enum SettleTo {
    Acknowledged,
    Retry(Duration),
    /// No handler saw the message, so the delivery is not counted.
    Released,
}

/// A reply that is sent after COMMIT.
enum PendingReply {
    Publish(oneshot::Sender<Outcome>, Outcome),
    Settle(oneshot::Sender<Result<bool, QueueError>>, bool),
    Claim(oneshot::Sender<Result<Vec<LeasedMessage>, QueueError>>, Vec<LeasedMessage>),
    Declare(oneshot::Sender<Result<(), QueueError>>),
    Count(oneshot::Sender<Result<Vec<QueueCounts>, QueueError>>, Vec<QueueCounts>),
}

enum BatchError {
    RolledBack(String),
    /// COMMIT failed, so the transaction may or may not have been applied.
    CommitUnknown(String),
}

pub(super) struct QueueWriter {
    path: PathBuf,
    commands: mpsc::Receiver<WriterCommand>,
    readiness: watch::Sender<Readiness>,
    /// Incremented when messages become available, which wakes the consumers.
    arrivals: watch::Sender<u64>,
    fence: Fence,
    /// The earliest time at which an unavailable file can accept publishes again.
    probe_at: Instant,
    connection: Option<SqliteConnection>,
}

impl QueueWriter {
    pub async fn open(
        path: &Path,
        commands: mpsc::Receiver<WriterCommand>,
        readiness: watch::Sender<Readiness>,
        arrivals: watch::Sender<u64>,
        fence: Fence,
    ) -> Result<Self, QueueError> {
        let connection = connect(path).await.map_err(|error| unavailable_error(path, &error))?;
        Ok(Self {
            path: path.to_owned(),
            commands,
            readiness,
            arrivals,
            fence,
            probe_at: Instant::now(),
            connection: Some(connection),
        })
    }

    pub async fn run(mut self) {
        let mut batch = Vec::with_capacity(BATCH_MAX);
        loop {
            let accepting = *self.readiness.borrow() == Readiness::Accepting;
            let received = if accepting {
                self.commands.recv_many(&mut batch, BATCH_MAX).await
            } else if let Ok(received) =
                timeout_at(self.probe_at, self.commands.recv_many(&mut batch, BATCH_MAX)).await
            {
                received
            } else {
                // The relay does not publish while the file is unavailable, so probe it with an empty transaction.
                self.serve(Vec::new()).await;
                continue;
            };
            if received == 0 {
                break;
            }

            let writes = self.serve_reads(std::mem::take(&mut batch)).await;
            if !writes.is_empty() {
                self.serve(writes).await;
            }
        }

        if let Some(connection) = self.connection.take() {
            // Closing runs a checkpoint. If that fails, the next process recovers the write-ahead log.
            let _ = connection.close().await;
        }
    }

    /// Serves counts and empty claims without the write lock, and returns the remaining commands. A batch
    /// that contains a write needs the lock anyway and is returned unchanged.
    async fn serve_reads(&mut self, batch: Vec<WriterCommand>) -> Vec<WriterCommand> {
        if batch
            .iter()
            .any(|command| !matches!(command, WriterCommand::Claim(_) | WriterCommand::Count { .. }))
        {
            return batch;
        }
        let mut writes = Vec::with_capacity(batch.len());
        for command in batch {
            match command {
                WriterCommand::Count { answer } => {
                    let counted = match self.connection().await {
                        Ok(connection) => count(connection).await,
                        Err(error) => Err(error),
                    };
                    let _ = answer.send(counted.map_err(|error| unavailable_error(&self.path, &error)));
                }
                WriterCommand::Claim(claim) => match self.has_claimable(&claim.request).await {
                    Ok(true) => writes.push(WriterCommand::Claim(claim)),
                    Ok(false) => drop(claim.answer.send(Ok(Vec::new()))),
                    Err(error) => drop(claim.answer.send(Err(unavailable_error(&self.path, &error)))),
                },
                other => writes.push(other),
            }
        }
        writes
    }

    async fn has_claimable(&mut self, request: &ClaimRequest) -> Result<bool, sqlx::Error> {
        has_claimable(self.connection().await?, request).await
    }

    /// Runs a batch in one transaction, replies to each command, and reports whether the file is available.
    async fn serve(&mut self, batch: Vec<WriterCommand>) {
        let mut not_run = batch.into_iter();
        let mut answers = Vec::with_capacity(not_run.len());
        match self.transact(&mut not_run, &mut answers).await {
            Ok(arrived) => {
                if Instant::now() >= self.probe_at {
                    self.readiness.send_if_modified(|readiness| {
                        std::mem::replace(readiness, Readiness::Accepting) != Readiness::Accepting
                    });
                }
                if arrived {
                    self.arrivals.send_modify(|count| *count += 1);
                }
                answers.into_iter().for_each(PendingReply::committed);
            }
            Err(failure) => {
                let (BatchError::RolledBack(reason) | BatchError::CommitUnknown(reason)) = &failure;
                tracing::error!(
                    path = %self.path.display(), %reason,
                    "the embedded queue's transaction failed"
                );
                self.probe_at = Instant::now() + PROBE_INTERVAL;
                self.fence.raise(self.probe_at);
                self.readiness.send_replace(Readiness::Unavailable(reason.clone()));
                // Closing the connection rolls back any open transaction. The next command reconnects.
                self.connection = None;

                for answer in answers {
                    answer.failed(&self.path, &failure);
                }
                for command in not_run {
                    command.failed(&self.path, reason);
                }
            }
        }
    }

    /// Runs the commands and commits. Returns whether any made messages available. After an error, `batch`
    /// has the commands that did not run.
    async fn transact(
        &mut self,
        batch: &mut impl Iterator<Item = WriterCommand>,
        answers: &mut Vec<PendingReply>,
    ) -> Result<bool, BatchError> {
        let rolled_back = |error: sqlx::Error| BatchError::RolledBack(error.to_string());
        let fence = self.fence.clone();
        let connection = self.connection().await.map_err(rolled_back)?;
        execute(&mut *connection, "BEGIN IMMEDIATE").await.map_err(rolled_back)?;
        let mut arrived = false;
        for command in batch {
            match run(connection, &fence, command, answers).await {
                Ok(made_available) => arrived |= made_available,
                Err(error) => {
                    let reason = error.to_string();
                    if let Err(rollback) = execute(&mut *connection, "ROLLBACK").await {
                        // SQLite may have rolled back already. The connection is discarded either way.
                        tracing::debug!(%rollback, "rollback after a failed statement also failed");
                    }
                    return Err(BatchError::RolledBack(reason));
                }
            }
        }
        execute(connection, "COMMIT").await.map_err(|error| BatchError::CommitUnknown(error.to_string()))?;
        Ok(arrived)
    }

    async fn connection(&mut self) -> Result<&mut SqliteConnection, sqlx::Error> {
        if self.connection.is_none() {
            self.connection = Some(connect(&self.path).await?);
        }
        Ok(self.connection.as_mut().expect("the connection was opened above"))
    }
}

/// Runs one command in the open transaction and returns whether it made messages available. On error the
/// caller must roll back; the command's reply is already in `answers`.
async fn run(
    connection: &mut SqliteConnection,
    fence: &Fence,
    command: WriterCommand,
    answers: &mut Vec<PendingReply>,
) -> Result<bool, sqlx::Error> {
    match command {
        WriterCommand::Publish(publish) => {
            if publish.decided.swap(true, Ordering::AcqRel) {
                return Ok(false);
            }
            if fence.excludes(publish.started) {
                // Further publishes may have started behind this one. The reply does not wait for COMMIT, or more would.
                fence.raise(Instant::now());
                drop(
                    publish
                        .answer
                        .send(refused("an earlier publish failed, and this one must not overtake it")),
                );
                return Ok(false);
            }

            let (outcome, failure) = match append(connection, &publish).await {
                Ok(outcome) => (outcome, None),
                Err(error) if message_at_fault(&error) => (
                    Outcome::Rejected { reason: format!("the queue file rejected the message: {error}") },
                    None,
                ),
                Err(error) => (refused(&error.to_string()), Some(error)),
            };

            let arrived = matches!(outcome, Outcome::Confirmed(_));
            answers.push(PendingReply::Publish(publish.answer, outcome));
            failure.map_or(Ok(arrived), Err)
        }
        WriterCommand::Settle { message, to, answer } => {
            let settled = settle(connection, &message, to).await;
            let had_lease = *settled.as_ref().unwrap_or(&false);
            answers.push(PendingReply::Settle(answer, had_lease));
            settled.map(|had_lease| had_lease && !matches!(to, SettleTo::Acknowledged))
        }
        WriterCommand::Claim(ClaimCommand { request, answer }) => {
            if answer.is_closed() {
                return Ok(false);
            }
            let (leased, failure) = match claim(connection, &request).await {
                Ok(leased) => (leased, None),
                Err(error) => (Vec::new(), Some(error)),
            };
            answers.push(PendingReply::Claim(answer, leased));
            failure.map_or(Ok(false), Err)
        }
        WriterCommand::Declare { queue, topics, answer } => {
            let declared = declare(connection, &queue, &topics).await;
            answers.push(PendingReply::Declare(answer));
            declared.map(|()| false)
        }
        WriterCommand::Count { answer } => {
            let (counts, failure) = match count(connection).await {
                Ok(counts) => (counts, None),
                Err(error) => (Vec::new(), Some(error)),
            };
            answers.push(PendingReply::Count(answer, counts));
            failure.map_or(Ok(false), Err)
        }
    }
}

async fn append(connection: &mut SqliteConnection, publish: &PublishCommand) -> Result<Outcome, sqlx::Error> {
    let event = &publish.event;
    let headers = envelope::headers(event, &publish.source);
    let headers = serde_json::to_string(&headers).expect("string pairs always serialize to JSON");
    let ids: Vec<i64> = sqlx::query_scalar(statement::PUBLISH)
        .bind(&publish.topic)
        .bind(event.id.as_str())
        .bind(&event.event_type)
        .bind(headers)
        .bind(event.payload.as_deref().unwrap_or_default())
        .fetch_all(connection)
        .await?;
    Ok(match ids.first() {
        Some(id) => Outcome::Confirmed(Proof::Appended { partition: 0, offset: *id }),
        None => Outcome::Unroutable {
            code: NO_SUBSCRIBER,
            text: format!("no queue is bound to topic {:?}", publish.topic),
        },
    })
}

/// Acknowledges, delays or releases a message. Returns false if its lease token is no longer valid.
async fn settle(
    connection: &mut SqliteConnection,
    message: &LeasedId,
    to: SettleTo,
) -> Result<bool, sqlx::Error> {
    let query = match to {
        SettleTo::Acknowledged => sqlx::query(statement::ACKNOWLEDGE).bind(message.id).bind(&*message.token),
        SettleTo::Retry(delay) => {
            sqlx::query(statement::RETRY).bind(message.id).bind(&*message.token).bind(milliseconds(delay))
        }
        SettleTo::Released => sqlx::query(statement::RELEASE).bind(message.id).bind(&*message.token),
    };
    Ok(query.execute(connection).await?.rows_affected() == 1)
}

async fn declare(
    connection: &mut SqliteConnection,
    queue: &str,
    topics: &[String],
) -> Result<(), sqlx::Error> {
    sqlx::query(statement::DECLARE_QUEUE).bind(queue).execute(&mut *connection).await?;
    for topic in topics {
        sqlx::query(statement::DECLARE_BINDING).bind(topic).bind(queue).execute(&mut *connection).await?;
    }
    Ok(())
}

async fn count(connection: &mut SqliteConnection) -> Result<Vec<QueueCounts>, sqlx::Error> {
    let rows = sqlx::query(statement::COUNTS).fetch_all(connection).await?;
    rows.iter()
        .map(|row| {
            let number = |index: usize| row.try_get::<i64, _>(index).map(i64::unsigned_abs);
            Ok(QueueCounts {
                queue: row.try_get(0)?,
                ready: number(1)?,
                delayed: number(2)?,
                leased: number(3)?,
            })
        })
        .collect()
}

async fn execute(executor: impl SqliteExecutor<'_>, sql: &'static str) -> Result<(), sqlx::Error> {
    sqlx::query(sql).execute(executor).await.map(drop)
}

/// Returns whether the error (size limit or constraint) failed only the statement, not the transaction.
fn message_at_fault(error: &sqlx::Error) -> bool {
    const TOO_BIG: i32 = 18;
    const CONSTRAINT: i32 = 19;
    matches!(primary_code(error), Some(TOO_BIG | CONSTRAINT))
}

pub(super) fn unavailable_error(path: &Path, error: &sqlx::Error) -> QueueError {
    QueueError::Unavailable { path: path.to_owned(), reason: error.to_string() }
}

fn refused(reason: &str) -> Outcome {
    Outcome::Refused { reason: format!("the queue file is unavailable: {reason}"), retry_after: None }
}

impl PendingReply {
    /// Sends the reply after a successful COMMIT. If the caller of a claim has stopped waiting, the claimed
    /// messages are redelivered when their leases expire.
    fn committed(self) {
        match self {
            Self::Publish(answer, outcome) => drop(answer.send(outcome)),
            Self::Settle(answer, had_lease) => drop(answer.send(Ok(had_lease))),
            Self::Claim(answer, leased) => drop(answer.send(Ok(leased))),
            Self::Declare(answer) => drop(answer.send(Ok(()))),
            Self::Count(answer, counts) => drop(answer.send(Ok(counts))),
        }
    }

    fn failed(self, path: &Path, failure: &BatchError) {
        let error = || match failure {
            BatchError::RolledBack(reason) => {
                QueueError::Unavailable { path: path.to_owned(), reason: reason.clone() }
            }
            BatchError::CommitUnknown(reason) => QueueError::CommitUnknown(reason.clone()),
        };
        match self {
            // These two outcomes come from the statement and do not depend on the transaction's result.
            Self::Publish(answer, outcome @ (Outcome::Rejected { .. } | Outcome::Unroutable { .. })) => {
                drop(answer.send(outcome));
            }
            Self::Publish(answer, _) => drop(answer.send(match failure {
                BatchError::RolledBack(reason) => refused(reason),
                BatchError::CommitUnknown(reason) => {
                    Outcome::Unknown(UnknownReason::ConnectionLost(reason.clone()))
                }
            })),
            Self::Settle(answer, _) => drop(answer.send(Err(error()))),
            Self::Claim(answer, _) => drop(answer.send(Err(error()))),
            Self::Declare(answer) => drop(answer.send(Err(error()))),
            Self::Count(answer, _) => drop(answer.send(Err(error()))),
        }
    }
}

impl WriterCommand {
    /// Replies with an error because the transaction failed before this command ran.
    fn failed(self, path: &Path, reason: &str) {
        let error = || QueueError::Unavailable { path: path.to_owned(), reason: reason.to_owned() };
        match self {
            Self::Publish(publish) => drop(publish.answer.send(refused(reason))),
            Self::Settle { answer, .. } => drop(answer.send(Err(error()))),
            Self::Claim(claim) => drop(claim.answer.send(Err(error()))),
            Self::Declare { answer, .. } => drop(answer.send(Err(error()))),
            Self::Count { answer } => drop(answer.send(Err(error()))),
        }
    }
}
