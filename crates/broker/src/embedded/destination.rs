//! Publishes to the embedded queue, a broker in a SQLite file. Each publish is a command to the file's writer task
//! (`writer.rs`), which replies after its COMMIT.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use consign_core::event::Event;
use consign_core::lease::Publish;
use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::ports::{Destination, PublishMode, Readiness};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::SharedQueueFile;
use super::writer::{PublishCommand, WriterCommand};
use crate::envelope;
use crate::envelope::WireMessage;

/// A destination whose route keys are topics of the embedded queue.
#[derive(Clone, Debug)]
pub struct EmbeddedDestination {
    shared: Arc<SharedQueueFile>,
    origin: Instant,
    source: Arc<str>,
}

impl EmbeddedDestination {
    pub(super) fn new(shared: Arc<SharedQueueFile>, origin: Instant, source: Arc<str>) -> Self {
        Self { shared, origin, source }
    }
}

impl Destination for EmbeddedDestination {
    /// Both publish modes work the same way, because a rejected message rolls back only its own statement.
    async fn publish(&self, _mode: PublishMode, publish: Publish) -> Outcome {
        let deadline = self.origin + publish.deadline.since_origin();
        let started = Instant::now();
        if deadline <= started {
            return refused("the publish deadline has already passed");
        }

        // The writer sets this flag before it inserts the message, and this call sets it at the deadline. If
        // the call is first, the writer skips the message, so the publish certainly had no effect.
        let decided = Arc::new(AtomicBool::new(false));
        let (answer, answered) = oneshot::channel();
        let command = WriterCommand::Publish(PublishCommand {
            event: publish.event,
            topic: publish.route.key,
            source: Arc::clone(&self.source),
            started,
            decided: Arc::clone(&decided),
            answer,
        });

        let exchange = async {
            if self.shared.commands.send(command).await.is_err() {
                return refused("the embedded queue is closed");
            }
            // If the writer stopped without replying, it may have been in the middle of COMMIT.
            answered.await.unwrap_or_else(|_| {
                Outcome::Unknown(UnknownReason::ConnectionLost(
                    "the embedded queue's writer task stopped".to_owned(),
                ))
            })
        };
        if let Ok(outcome) = timeout_at(deadline, exchange).await {
            return outcome;
        }

        // The fence must be up before the writer can skip this message and go on to the next one.
        self.shared.fence.raise(Instant::now());
        if decided.swap(true, Ordering::AcqRel) {
            Outcome::Unknown(UnknownReason::ConfirmTimedOut)
        } else {
            refused("the queue file stayed busy until the publish deadline")
        }
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        let mut readiness = self.shared.readiness.clone();
        let changed = readiness.wait_for(|now| now != known).await.map(|now| now.clone());
        match changed {
            Ok(now) => now,
            Err(_) => wait_until_closed(known).await,
        }
    }
}

/// Returns the message that would be published for an event, without connecting.
pub fn preview(source: &str, event: &Event, topic: &str) -> WireMessage {
    WireMessage {
        address: vec![("topic", topic.into())],
        key: None,
        headers: envelope::headers(event, source),
        properties: vec![("message_id", event.id.to_string()), ("type", event.event_type.clone())],
        body: Some(event.payload.as_deref().unwrap_or_default().into()),
    }
}

/// Reports once that the writer has stopped. Later calls never return.
async fn wait_until_closed(known: &Readiness) -> Readiness {
    let closed = Readiness::Unavailable("the embedded queue is closed".to_owned());
    if *known == closed {
        std::future::pending::<()>().await;
    }
    closed
}

fn refused(reason: &str) -> Outcome {
    Outcome::Refused { reason: reason.to_owned(), retry_after: None }
}
