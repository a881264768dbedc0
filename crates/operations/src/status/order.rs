//! The part of a status about the order at consumers: the messages that hold back others, and the queues that have a
//! second reader.

use consign_config::Config;
use consign_config::parts::Store;
use consign_core::outcome::without_body;
use consign_core::printed::shell_option;
use serde::Serialize;

use super::consumers::BacklogRow;
use crate::blockers;
use crate::dead::LetterId;

/// A parked message that holds back later messages of its aggregate. The field names are the keys of `--json`.
#[derive(Debug, Serialize)]
pub struct BlockingMessage {
    pub consumer: String,
    pub aggregate: String,
    /// The message id, or else the business key.
    pub message_id: Option<String>,
    pub cause: BlockingCause,
    pub waiting: u64,
    pub error: String,
    /// The command that ends the wait: the requeue of a dead letter, and otherwise a skip.
    pub command: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum BlockingCause {
    Failing,
    Dead,
    /// The message is dead, but has no unresolved dead letter that an operator could requeue or discard.
    DeadLetterGone,
}

/// A queue that keeps its order only with one reader, and has several.
#[derive(Debug)]
pub(crate) struct SpreadQueue {
    pub consumer: String,
    pub queue: String,
    pub readers: u64,
}

/// Returns the blocking messages of each queue, those with most followers first.
pub(super) async fn read_blocking_messages(
    config: &Config,
    store: &Store,
) -> anyhow::Result<Vec<BlockingMessage>> {
    let inbox = store.inbox(config)?;
    let mut rows = Vec::new();
    for blocker in blockers::read(config, &inbox).await? {
        let letter = if blocker.is_dead { inbox.dead_letter_of(&blocker).await? } else { None };
        let skip = blocker.trace_id.as_deref().map(|id| skip_command(&blocker.consumer, id));
        let (cause, command) = match letter {
            Some(id) => {
                (BlockingCause::Dead, Some(format!("consign dead requeue {}", LetterId::Delivery(id))))
            }
            None if blocker.is_dead => (BlockingCause::DeadLetterGone, skip),
            None => (BlockingCause::Failing, skip),
        };
        rows.push(BlockingMessage {
            error: without_body(&blocker.detail).to_owned(),
            consumer: blocker.consumer,
            aggregate: blocker.aggregate,
            message_id: blocker.trace_id,
            cause,
            waiting: blocker.followers,
            command,
        });
    }
    Ok(rows)
}

fn skip_command(consumer: &str, message: &str) -> String {
    let consumer = shell_option("--consumer", consumer);
    let message = shell_option("--message", message);
    format!("consign skip {consumer} {message} --reason TEXT")
}

/// Returns each such queue once. consign's own processes take turns, so the other reader is another program.
pub(super) async fn find_spread_queues(
    config: &Config,
    backlogs: &[BacklogRow],
) -> anyhow::Result<Vec<SpreadQueue>> {
    let mut spread: Vec<SpreadQueue> = Vec::new();
    for consumer in &config.consumers {
        let name = consumer.consumer.name();
        let readers =
            backlogs.iter().find(|row| row.consumer == name).and_then(|row| row.readers).unwrap_or(0);
        let is_listed = spread.iter().any(|it| it.queue == consumer.queue);
        if consumer.reads_alone
            && readers > 1
            && !is_listed
            && config.destinations[&consumer.source].spreads_over_readers(&consumer.queue).await?
        {
            spread.push(SpreadQueue { consumer: name.into(), queue: consumer.queue.clone(), readers });
        }
    }
    Ok(spread)
}
