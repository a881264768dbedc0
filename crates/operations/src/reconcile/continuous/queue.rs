//! Asks the broker how far a consumer has read, so that a lost event can be distinguished from one that is still
//! queued. The verification, `reconcile` and `run --until-idle` use it.
//!
//! It takes the first answer that the broker supports: the offsets of a consumer group, the depth of a queue, or a
//! search of the embedded queue.

use std::fmt;

use consign_broker::admin::{DepthCounter, GroupOffsets, Lookup};
use consign_broker::embedded::Look;
use consign_config::{Config, ConsumerConfig};
use consign_core::verification::{PartitionOffsets, Progress};
use consign_socket::lookup;

use crate::external::separate_denial;
use crate::pause::{self, Pausable};
use crate::places::{QueryError, Receiver, query_within};
use crate::reconcile::records::Recipient;

/// Keeps its connection between rounds.
#[derive(Default)]
pub struct QueueReader {
    counter: Option<Box<dyn DepthCounter>>,
}

/// Each variant holds the name of the queue.
#[derive(Debug)]
pub enum QueueReadError {
    Missing(String),
    NotReported(String),
    /// The account has no access to the queue. The second string is the broker's answer.
    Denied(String, String),
    Failed(String, QueryError),
}

impl QueueReader {
    /// Like [`Self::read_queue`], for any recipient. A push handler has no queue: it has accepted every SENT push.
    pub(in crate::reconcile) async fn read(
        &mut self,
        recipient: &Recipient,
    ) -> Result<Progress, QueueReadError> {
        let Some(receiver) = recipient.receiver() else { return Ok(Progress::Accepted) };
        if is_paused(receiver).await {
            return Ok(Progress::Unknown);
        }
        self.read_queue(&receiver.config, &receiver.consumer).await
    }

    pub async fn read_queue(
        &mut self,
        config: &Config,
        consumer: &ConsumerConfig,
    ) -> Result<Progress, QueueReadError> {
        let queue = &consumer.queue;
        let failed = |error| QueueReadError::Failed(queue.clone(), error);
        let missing = || QueueReadError::Missing(queue.clone());
        let not_reported = || QueueReadError::NotReported(queue.clone());

        let source = config.destinations.get(&consumer.source).ok_or_else(not_reported)?;
        let inspector =
            query_within(lookup::timeout(), async { source.create_inspector() }).await.map_err(failed)?;
        let inspector = inspector.ok_or_else(not_reported)?;
        let in_order = inspector.delivers_in_order();

        if let Some(offsets) =
            query_within(lookup::timeout(), inspector.read_offsets(queue)).await.map_err(failed)?
        {
            if offsets.is_empty() {
                return Err(missing());
            }
            let entry = |GroupOffsets { partition, next, end, is_committed, .. }| {
                (partition, PartitionOffsets { next, end, is_committed })
            };
            return Ok(Progress::Offsets { partitions: offsets.into_iter().map(entry).collect(), in_order });
        }

        let Some(mut counter) = self.counter.take().or_else(|| inspector.create_counter()) else {
            // The embedded queue has no counter. A search for any id, here an empty one, also counts its messages,
            // including those that consumers hold.
            let Lookup::Searched(Look { messages, .. }) =
                query_within(lookup::timeout(), inspector.find_event(queue, "")).await.map_err(failed)?
            else {
                return Err(not_reported());
            };
            return Ok(Progress::Queue {
                is_empty: messages == 0,
                may_have_consumers: messages > 0,
                in_order,
            });
        };

        let reading = async { separate_denial(counter.read_depth(queue).await) };
        let depth = query_within(lookup::timeout(), reading).await.map_err(failed)?;
        self.counter = Some(counter);
        let depth = depth.map_err(|denial| QueueReadError::Denied(queue.clone(), denial.to_string()))?;
        let depth = depth.ok_or_else(missing)?;
        Ok(Progress::Queue {
            is_empty: depth.messages == 0,
            may_have_consumers: depth.consumers != Some(0),
            in_order,
        })
    }
}

/// A paused consumer may keep the messages that it has fetched, so its empty queue proves nothing. Returns false if
/// the pauses cannot be read.
async fn is_paused(receiver: &Receiver) -> bool {
    let Some(inbox) = receiver.inbox.as_ref().ok().filter(|_| !receiver.consumer.is_external()) else {
        return false;
    };
    let pauses = inbox.database().pauses().await.unwrap_or_default();
    let names = pause::together(&receiver.config, Pausable::Consumer, receiver.consumer.consumer.name());
    pauses.iter().any(|pause| pause.kind == Pausable::Consumer && names.contains(&pause.name.as_str()))
}

impl fmt::Display for QueueReadError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing(queue) => {
                write!(formatter, "the broker shows no queue {queue}: see `consign topology check`")
            }
            Self::NotReported(queue) => write!(
                formatter,
                "lost messages look like waiting ones, because the broker does not report on {queue}: on RocketMQ, set \
                 name_servers, unless the group is in broadcasting mode, which has no offsets at the broker"
            ),
            Self::Denied(queue, answer) => write!(
                formatter,
                "lost messages look like waiting ones, because the broker denies access to {queue}: {answer}"
            ),
            Self::Failed(queue, error) => {
                write!(
                    formatter,
                    "messages may be waiting in queue {queue}, which cannot be queried: {error}"
                )
            }
        }
    }
}
