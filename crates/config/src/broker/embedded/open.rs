//! The embedded queue behind [`BrokerConfig`].

use consign::adapters::AnyBroker;
use consign_broker::embedded;
use consign_core::finding::Finding;
use consign_store::diagnostic::counted;
use consign_store::sqlite::place;
use serde_json::{Value, json};

use super::EmbeddedConfig;
use crate::broker::{At, BrokerConfig, Counter, QueueDepth, QueueInfo, Reach, Work};

impl BrokerConfig for EmbeddedConfig {
    fn queue_names(&self) -> Vec<&str> {
        self.queues.iter().map(|queue| queue.name.as_str()).collect()
    }

    fn address(&self) -> Option<String> {
        Some(self.path.display().to_string())
    }

    fn identity(&self) -> Option<String> {
        Some(self.path.file_name()?.display().to_string())
    }

    fn reach(&self, key: &str, _: &str, queue: &str) -> Reach {
        let declared = self.queues.iter().find(|declared| declared.name == queue);
        Reach::gets(declared.is_some_and(|it| it.bindings.iter().any(|topic| is_prefix_match(topic, key))))
    }

    fn open<'a>(&'a self, _: At<'a>) -> Work<'a, Option<AnyBroker>> {
        Box::pin(async { Ok(Some(AnyBroker::Embedded(open_file(self).await?))) })
    }

    fn check<'a>(&'a self, At { name, .. }: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let file = match open_queues(self).await {
                Ok(file) => {
                    let text = format!(
                        "{} in {}",
                        counted(file.counts().await?.len(), "queue"),
                        self.path.display()
                    );
                    Finding::fine("embedded-queues", name.as_str(), text)
                }
                Err(error) => {
                    Finding::error("queue-file-unavailable", name.as_str(), error.to_string(), QUEUE_FILE)
                }
            };
            Ok([file].into_iter().chain(place::finding(&self.path)).collect())
        })
    }

    fn apply<'a>(&'a self, _: At<'a>) -> Work<'a, Option<String>> {
        Box::pin(async {
            open_file(self).await?;
            Ok(Some(format!("the file has {} as configured", counted(self.queues.len(), "queue"))))
        })
    }

    fn counter(&self, opened: &AnyBroker) -> anyhow::Result<Option<Box<dyn Counter>>> {
        Ok(if let AnyBroker::Embedded(file) = opened { Some(Box::new(file.clone())) } else { None })
    }

    fn status<'a>(&'a self, at: At<'a>) -> Work<'a, Vec<Value>> {
        let entry = move |counts: embedded::QueueCounts| {
            json!({
                "destination": at.name.as_str(), "queue": counts.queue, "ready": counts.ready,
                "delayed": counts.delayed, "leased": counts.leased,
            })
        };
        Box::pin(async move { Ok(open_file(self).await?.counts().await?.into_iter().map(entry).collect()) })
    }

    fn find<'a>(&'a self, queue: &'a str, event_id: &'a str) -> Work<'a, QueueInfo> {
        Box::pin(async { Ok(QueueInfo::Searched(embedded::look_for(&self.path, queue, event_id).await?)) })
    }
}

impl Counter for embedded::Queue {
    fn count<'a>(&'a mut self, queue: &'a str) -> Work<'a, Option<QueueDepth>> {
        Box::pin(async move {
            let counts = self.counts().await?.into_iter().find(|counts| counts.queue == queue);
            Ok(counts.map(|counts| QueueDepth { messages: counts.ready, consumers: None, partitions: None }))
        })
    }
}

/// The suggested fix for a queue file that cannot be opened.
pub const QUEUE_FILE: &str = "set path to an existing queue file or a new file, in a directory that exists and is writable by this \
     user";

/// Opens a queue file and declares its queues.
pub async fn open_file(config: &EmbeddedConfig) -> anyhow::Result<embedded::Queue> {
    open_queues(config).await.map_err(|error| anyhow::anyhow!("{error}; {QUEUE_FILE}"))
}

/// Like [`open_file`], but the error does not include the suggested fix.
pub async fn open_queues(config: &EmbeddedConfig) -> Result<embedded::Queue, embedded::QueueError> {
    let queue = embedded::Queue::open(&config.path).await?;
    for declared in &config.queues {
        let topics: Vec<&str> = declared.bindings.iter().map(String::as_str).collect();
        queue.declare(&declared.name, &topics).await?;
    }
    Ok(queue)
}

/// Matches like the embedded queue: exactly, or by the prefix before a trailing `*`.
fn is_prefix_match(topic: &str, key: &str) -> bool {
    topic == key || topic.strip_suffix('*').is_some_and(|prefix| key.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_embedded_topic_is_exact_or_a_beginning() {
        assert!(
            is_prefix_match("dead", "dead")
                && is_prefix_match("dead.*", "dead.sms")
                && is_prefix_match("*", "x")
        );
        assert!(!is_prefix_match("dead", "dead.sms") && !is_prefix_match("dead.*", "dead"));
    }
}
