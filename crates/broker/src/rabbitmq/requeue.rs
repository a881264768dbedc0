//! Moves messages from a dead-letter queue back to the queue that dead-lettered them.

use std::time::Duration;

use anyhow::{Context, bail};
use consign_amqp::{Connection, FieldValue, Properties, Publication, Verdict};
use tokio::time::{Instant, timeout};

/// The time limit for each request.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The starts of the headers in which RabbitMQ records a message's failures.
const HISTORY_HEADERS: [&str; 5] =
    ["x-death", "x-first-death-", "x-last-death-", "x-delivery-count", "x-acquired-count"];

/// Moves up to `limit` messages from `dead_queue` to `queue`, and counts them in `moved`. Each is
/// acknowledged only after the broker has confirmed its copy. A message that cannot be moved returns to
/// `dead_queue` when the connection closes.
pub(super) async fn move_messages(
    connection: &Connection,
    dead_queue: &str,
    queue: &str,
    limit: u64,
    moved: &mut u64,
) -> anyhow::Result<()> {
    const SILENT: &str = "RabbitMQ did not answer in time: try again";
    let channel = timeout(TIMEOUT, connection.open_channel()).await.context(SILENT)??;
    let publisher = timeout(TIMEOUT, connection.open_publisher()).await.context(SILENT)??;

    for _ in 0..limit {
        let Some(delivery) = timeout(TIMEOUT, channel.get(dead_queue)).await.context(SILENT)?? else { break };
        let properties = delivery.properties?;

        // The consumer of `queue` might acknowledge and ignore a message that was meant for another one.
        let Some(other) = origin(&properties) else {
            bail!(
                "the next message in {dead_queue:?} was published there directly, so its queue is unknown: move it \
                 with RabbitMQ's tools, and give queue {queue:?} its own dead-letter queue"
            );
        };
        if other != queue {
            bail!(
                "the next message in {dead_queue:?} came from queue {other:?}: requeue the dead letters of that \
                 queue's consumer first, and give each queue its own dead-letter queue"
            );
        }

        // The default exchange reaches only this queue, so that other consumers get no duplicate.
        let publication = Publication {
            exchange: String::new(),
            routing_key: queue.into(),
            properties: renewed(properties)?,
            body: delivery.body,
        };
        match publisher.publish(publication, Instant::now() + TIMEOUT).await {
            Verdict::Acked { .. } => delivery.handle.ack()?,
            other => bail!(
                "RabbitMQ did not confirm a message for queue {queue:?} ({other:?}), so it stays in {dead_queue:?}: \
                 run `consign doctor`, and check that this user may write to the default exchange"
            ),
        }
        *moved += 1;
    }
    Ok(())
}

/// Returns the queue that dead-lettered the message last.
fn origin(properties: &Properties) -> Option<&str> {
    let FieldValue::Array(deaths) = properties.headers.get("x-death")? else { return None };
    deaths.first()?.as_table()?.get("queue")?.as_text()
}

/// Returns the properties with which the message starts again.
fn renewed(properties: Properties) -> anyhow::Result<Properties> {
    // RabbitMQ would also deliver the message to the queues in CC.
    let is_kept = |name: &str| name != "CC" && !HISTORY_HEADERS.iter().any(|start| name.starts_with(start));
    let headers = properties.headers.iter().filter(|(name, _)| is_kept(name));
    let headers = headers.map(|(name, value)| (name, value.clone())).collect();
    // The client matches a returned message to its publish by the id.
    let message_id = match properties.message_id.clone().filter(|id| !id.is_empty()) {
        Some(id) => id,
        None => format!("requeued-{:016x}", getrandom::u64().map_err(anyhow::Error::msg)?),
    };
    // RabbitMQ rejects a `user_id` other than that of this connection.
    Ok(Properties { headers, message_id: Some(message_id), user_id: None, ..properties })
}
