//! A message queue in a SQLite file, with topics, queues and leased deliveries. Several processes can share
//! the file, and any of them may crash at any time.
//!
//! ```text
//! publish, claim, acknowledge, retry ─► writer task: one BEGIN IMMEDIATE for all that wait ─► COMMIT ─► answers
//! ```
//!
//! Every call sends a command to the writer task and waits for the result. Dropping the call's future does
//! not interrupt the transaction. Commands that arrive during a commit share the next transaction.
//!
//! `fence.rs` keeps the order of publishes through a locked file, and `claim.rs` that of deliveries through a
//! consumer's crash.

mod administration;
mod claim;
pub mod destination;
mod fence;
mod file;
pub mod search;
mod source;
mod statement;
mod writer;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use consign_core::event::NAME_BYTES_MAX;
use consign_core::ports::Readiness;
use tokio::sync::{mpsc, oneshot, watch};

pub use administration::{Administration, QUEUE_FILE_FIX};
pub use destination::EmbeddedDestination;
use fence::Fence;
pub use search::{Look, look_for};
pub use source::{EmbeddedReceipt, EmbeddedSource, SourceOptions};
use writer::{QueueWriter, WriterCommand};

/// Capacity of the writer's command channel. Callers wait when the channel is full.
const COMMANDS_MAX: usize = 1024;

/// An error of the embedded queue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueueError {
    /// The file cannot be opened, stayed locked or is read-only, or the disk is full. Nothing was changed.
    #[error("the queue file {path} is unavailable: {reason}", path = path.display())]
    Unavailable { path: PathBuf, reason: String },
    /// The outcome of COMMIT is unknown.
    #[error("the outcome of COMMIT on the queue file is unknown: {0}")]
    CommitUnknown(String),
    /// A queue name or topic name is invalid.
    #[error("{field} {name:?} {problem}")]
    InvalidName {
        /// `queue` or `topic`.
        field: &'static str,
        name: String,
        /// The problem and how to fix it.
        problem: &'static str,
    },
    /// The writer task has stopped, for example because the runtime is shutting down.
    #[error("the embedded queue is closed")]
    Closed,
}

/// The number of messages in one queue, by state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueCounts {
    pub queue: String,
    /// Messages that are due and not leased.
    pub ready: u64,
    /// Messages that wait for a retry.
    pub delayed: u64,
    /// Messages that are leased to a consumer.
    pub leased: u64,
}

/// A handle to a queue file. Clones share one writer task. The file is closed when the last handle,
/// destination, source and receipt is dropped.
#[derive(Clone, Debug)]
pub struct Queue {
    shared: Arc<SharedQueueFile>,
}

#[derive(Debug)]
struct SharedQueueFile {
    path: PathBuf,
    commands: mpsc::Sender<WriterCommand>,
    readiness: watch::Receiver<Readiness>,
    /// Incremented by each commit that makes messages available, to wake the sources in this process.
    arrivals: watch::Sender<u64>,
    fence: Fence,
}

impl Queue {
    /// Opens the file, creates it and its tables if they are missing, and starts the writer task.
    ///
    /// # Errors
    /// The file cannot be opened or stays locked for ten seconds.
    pub async fn open(path: impl AsRef<Path>) -> Result<Self, QueueError> {
        let path = path.as_ref().to_owned();
        let (commands, receiver) = mpsc::channel(COMMANDS_MAX);
        let (readiness_sender, readiness) = watch::channel(Readiness::Accepting);
        let arrivals = watch::Sender::new(0);
        let fence = Fence::default();
        let writer =
            QueueWriter::open(&path, receiver, readiness_sender, arrivals.clone(), fence.clone()).await?;
        tokio::spawn(writer.run());
        Ok(Self { shared: Arc::new(SharedQueueFile { path, commands, readiness, arrivals, fence }) })
    }

    /// Returns the path of the queue file.
    pub fn path(&self) -> &Path {
        &self.shared.path
    }

    /// Creates a queue and binds topics to it. A topic is a route key, or a prefix followed by `*`. Declaring
    /// a queue again adds new bindings and removes none.
    ///
    /// # Errors
    /// A name is empty or too long, a topic has a `*` before its end, or the file is unavailable.
    pub async fn declare(&self, queue: &str, topics: &[&str]) -> Result<(), QueueError> {
        check_name("queue", queue)?;
        for topic in topics {
            check_name("topic", topic)?;
            if topic.find('*').is_some_and(|at| at + 1 < topic.len()) {
                return Err(QueueError::InvalidName {
                    field: "topic",
                    name: (*topic).to_owned(),
                    problem: "has a * before its end: write a prefix followed by one *",
                });
            }
        }
        let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
        self.shared
            .request(|answer| WriterCommand::Declare { queue: queue.to_owned(), topics, answer })
            .await?
    }

    /// Returns the message counts of all declared queues, sorted by name.
    pub async fn counts(&self) -> Result<Vec<QueueCounts>, QueueError> {
        self.shared.request(|answer| WriterCommand::Count { answer }).await?
    }

    /// Returns a destination that publishes to the queues bound to each route key. `origin` is the zero point
    /// of the relay's monotonic clock, and `source` is the CloudEvents source.
    pub fn destination(
        &self,
        origin: tokio::time::Instant,
        source: impl Into<Arc<str>>,
    ) -> EmbeddedDestination {
        EmbeddedDestination::new(Arc::clone(&self.shared), origin, source.into())
    }

    /// Returns a source that consumes from one queue.
    pub fn source(&self, options: SourceOptions) -> EmbeddedSource {
        EmbeddedSource::new(Arc::clone(&self.shared), options)
    }
}

impl SharedQueueFile {
    async fn request<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<T>) -> WriterCommand,
    ) -> Result<T, QueueError> {
        let (answer, answered) = oneshot::channel();
        self.commands.send(command(answer)).await.map_err(|_| QueueError::Closed)?;
        answered.await.map_err(|_| QueueError::Closed)
    }
}

fn check_name(field: &'static str, name: &str) -> Result<(), QueueError> {
    let problem = match name.len() {
        0 => "is empty: give it a name",
        1..=NAME_BYTES_MAX => return Ok(()),
        _ => "is too long: use at most 255 bytes",
    };
    Err(QueueError::InvalidName { field, name: name.to_owned(), problem })
}

/// Converts a duration to milliseconds, capped so that adding it to a timestamp cannot overflow.
fn milliseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX / 4).min(i64::MAX / 4)
}
