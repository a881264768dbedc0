//! Publishes events to a single queue, so that the other queues of their exchange get no duplicates.
//!
//! The default exchange routes to the queues that the routing key and the header `BCC` name, and removes that header
//! (<https://www.rabbitmq.com/docs/sender-selected>). With the queue in `BCC`, a message keeps its usual routing key,
//! by which many consumers choose a handler.

use std::collections::HashMap;
use std::time::Duration;

use anyhow::Context;
use consign_amqp::{ChannelError, Connection, FieldValue, Verdict};
use consign_core::event::Event;
use tokio::time::{Instant, timeout};

use super::DestinationOptions;
use super::mapping::Mapping;

/// The time limit for each request.
const TIMEOUT: Duration = Duration::from_secs(30);
const SILENT: &str = "RabbitMQ did not answer in time: try again";
const ACCESS_REFUSED: u16 = 403;
const NOT_FOUND: u16 = 404;

/// Why the broker did not confirm an event.
#[derive(Clone, Debug)]
pub struct ResendFailure {
    pub reason: String,
    pub may_have_arrived: bool,
}

/// Publishes the events in order, each with its routing key. If the whole call fails, nothing was published.
pub async fn resend(
    options: &DestinationOptions,
    queue: &str,
    events: &[(Event, String)],
) -> anyhow::Result<Vec<Result<(), ResendFailure>>> {
    let mapping = Mapping { exchange: String::new(), ..options.mapping() };
    let connection = Connection::open(&options.connect).await?;
    let results = publish_all(&connection, &mapping, queue, events).await;
    connection.close(TIMEOUT).await;
    results
}

async fn publish_all(
    connection: &Connection,
    mapping: &Mapping,
    queue: &str,
    events: &[(Event, String)],
) -> anyhow::Result<Vec<Result<(), ResendFailure>>> {
    // A queue whose name is the routing key would also get the message, so such a key is replaced.
    let mut routing_keys = HashMap::new();
    for (_, key) in events {
        if !routing_keys.contains_key(key) {
            let is_free =
                key.is_empty() || timeout(TIMEOUT, has_no_queue(connection, key)).await.context(SILENT)??;
            routing_keys.insert(key, if is_free { key.as_str() } else { queue });
        }
    }

    let publisher = timeout(TIMEOUT, connection.open_publisher()).await.context(SILENT)??;
    let deadline = Instant::now() + TIMEOUT;
    let mut confirms = Vec::new();
    for (event, key) in events {
        let publishing = mapping.publication(event, routing_keys[key].to_owned()).map(|mut publication| {
            publication.properties.headers.insert("BCC", vec![FieldValue::from(queue)]);
            publisher.publish(publication, deadline)
        });
        confirms.push(publishing);
    }

    let mut results = Vec::new();
    for confirm in confirms {
        results.push(match confirm {
            Ok(verdict) => check_verdict(&verdict.await, queue),
            Err(reason) => Err(ResendFailure { reason, may_have_arrived: false }),
        });
    }
    Ok(results)
}

async fn has_no_queue(connection: &Connection, name: &str) -> anyhow::Result<bool> {
    let answer = connection.open_channel().await?.queue_declare_passive(name).await;
    Ok(matches!(answer, Err(ChannelError::Closed { code: NOT_FOUND, .. })))
}

fn check_verdict(verdict: &Verdict, queue: &str) -> Result<(), ResendFailure> {
    let (why, may_have_arrived) = match verdict {
        Verdict::Acked { .. } => return Ok(()),
        Verdict::Returned { .. } => ("the queue does not exist; run `consign topology apply`".into(), false),
        Verdict::Nacked => ("the queue rejected it, and may be full".into(), false),
        Verdict::NotSent { reason } => (format!("it was not sent ({reason:?})"), false),
        Verdict::ChannelClosed { code: ACCESS_REFUSED, .. } => {
            ("give this user write permission on the exchange amq.default".into(), false)
        }
        Verdict::ChannelClosed { text: reason, .. } | Verdict::ConnectionLost { reason, .. } => {
            (reason.clone(), true)
        }
        Verdict::TimedOut { .. } => ("the confirm timed out".into(), true),
    };
    let reason = format!("RabbitMQ did not confirm the message for queue {queue:?}: {why}");
    Err(ResendFailure { reason, may_have_arrived })
}
