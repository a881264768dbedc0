//! Declares and inspects the queues of a file.

use std::path::PathBuf;

use consign_core::finding::{Finding, counted};
use consign_core::route::DestinationName;
use serde_json::{Value, json};

use super::{Queue, QueueCounts, QueueError, look_for};
use crate::admin::{BrokerAdmin, Depth, DepthCounter, Inspector, Lookup, Request};

/// The suggested fix for a queue file that cannot be opened.
pub const QUEUE_FILE_FIX: &str = "set path to an existing queue file or a new file, in a directory that exists and is writable by this \
     user";

/// A queue file and the queues that it must have.
#[derive(Clone, Debug)]
pub struct Administration {
    pub path: PathBuf,
    /// The name of each queue, and the topics that are bound to it.
    pub queues: Vec<(String, Vec<String>)>,
}

impl Administration {
    /// Describes a file without opening it.
    pub const fn new(path: PathBuf, queues: Vec<(String, Vec<String>)>) -> Self {
        Self { path, queues }
    }

    /// Opens the file and declares its queues. The error includes the suggested fix.
    pub async fn open_file(&self) -> anyhow::Result<Queue> {
        self.open_queues().await.map_err(|error| anyhow::anyhow!("{error}; {QUEUE_FILE_FIX}"))
    }

    /// Like [`Self::open_file`], but the error does not include the suggested fix.
    pub async fn open_queues(&self) -> Result<Queue, QueueError> {
        let file = Queue::open(&self.path).await?;
        for (queue, topics) in &self.queues {
            let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
            file.declare(queue, &topics).await?;
        }
        Ok(file)
    }
}

impl BrokerAdmin for Administration {
    fn check_topology<'a>(&'a self, name: &'a DestinationName) -> Request<'a, Vec<Finding>> {
        Box::pin(async move {
            let finding = match self.open_queues().await {
                Ok(file) => {
                    let queues = counted(file.counts().await?.len(), "queue");
                    let text = format!("{queues} in {}", self.path.display());
                    Finding::fine("embedded-queues", name.as_str(), text)
                }
                Err(error) => {
                    Finding::error("queue-file-unavailable", name.as_str(), error.to_string(), QUEUE_FILE_FIX)
                }
            };
            Ok(vec![finding])
        })
    }

    fn apply_topology<'a>(&'a self, _: &'a DestinationName) -> Request<'a, Option<String>> {
        Box::pin(async {
            self.open_file().await?;
            Ok(Some(format!("the file has {} as configured", counted(self.queues.len(), "queue"))))
        })
    }
}

impl Inspector for Administration {
    fn delivers_in_order(&self) -> bool {
        true
    }

    fn describe_queues<'a>(&'a self, name: &'a DestinationName) -> Request<'a, Vec<Value>> {
        let entry = move |counts: QueueCounts| {
            json!({
                "destination": name.as_str(), "queue": counts.queue, "ready": counts.ready,
                "delayed": counts.delayed, "leased": counts.leased,
            })
        };
        Box::pin(async move { Ok(self.open_file().await?.counts().await?.into_iter().map(entry).collect()) })
    }

    fn find_event<'a>(&'a self, queue: &'a str, event_id: &'a str) -> Request<'a, Lookup> {
        Box::pin(async { Ok(Lookup::Searched(look_for(&self.path, queue, event_id).await?)) })
    }
}

/// An open file is its own counter, so that polling starts no second writer task.
impl DepthCounter for Queue {
    fn read_depth<'a>(&'a mut self, queue: &'a str) -> Request<'a, Option<Depth>> {
        Box::pin(async move {
            let counts = self.counts().await?.into_iter().find(|counts| counts.queue == queue);
            Ok(counts.map(|counts| Depth::new(counts.ready)))
        })
    }
}
