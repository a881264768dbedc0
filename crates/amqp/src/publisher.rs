//! Publishes messages and returns a [`Verdict`] for each.
//!
//! The channel is in *confirm mode*, so the broker acks or nacks every publish. The *mandatory* flag makes it
//! return a message that reaches no queue. This file only encodes a message and queues it for the connection's
//! task, which matches those answers to it in `confirms.rs`.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::command::{ChannelLease, ConnectionCommand, PublishRequest};
use crate::error::{ChannelError, ChannelId};
use crate::properties::Properties;
use crate::request;
use crate::verdict::{NotSent, Verdict};

/// A message to publish. It is always sent with the mandatory flag, and must have a message id.
#[derive(Clone, Debug, PartialEq)]
pub struct Publication {
    /// The exchange, or empty for the default exchange.
    pub exchange: String,
    /// Routing key, at most 255 bytes.
    pub routing_key: String,
    /// The properties. `message_id` must be set and not empty.
    pub properties: Properties,
    /// The body. Large bodies are sent without copying.
    pub body: Bytes,
}

/// A channel in confirm mode, shared by its clones. It closes when no clone or pending publish is left.
#[derive(Clone, Debug)]
pub struct Publisher {
    lease: Arc<ChannelLease>,
}

impl Publisher {
    pub(crate) fn new(lease: ChannelLease) -> Self {
        Self { lease: Arc::new(lease) }
    }

    /// Returns the channel's id. Together with the tag in [`Verdict::Acked`], it identifies a confirm.
    pub fn id(&self) -> ChannelId {
        self.lease.id
    }

    /// Returns whether the channel is open. A blocked connection counts as open.
    pub fn is_open(&self) -> bool {
        self.lease.is_open()
    }

    /// Returns why the channel closed, or `None` while it is open.
    pub fn ended(&self) -> Option<ChannelError> {
        self.lease.ended()
    }

    /// Waits until the channel ends.
    pub async fn closed(&self) -> ChannelError {
        let mut end = self.lease.end.clone();
        match end.wait_for(Option::is_some).await {
            Ok(reason) => (*reason).clone().unwrap_or_else(|| self.lease.lost()),
            Err(_) => self.lease.lost(),
        }
    }

    /// Publishes one message.
    ///
    /// The message is queued immediately, in call order. The returned future only waits for the verdict and
    /// may be dropped. It resolves by `deadline`, apart from scheduling delays.
    pub fn publish(
        &self,
        publication: Publication,
        deadline: Instant,
    ) -> impl Future<Output = Verdict> + Send + 'static + use<> {
        let queued = self.enqueue(publication, deadline);
        let lease = Arc::clone(&self.lease);
        async move {
            match queued {
                Err(reason) => Verdict::NotSent { reason },
                Ok(verdict) => verdict.await.unwrap_or_else(|_| Verdict::ConnectionLost {
                    // The runtime dropped the connection's task, so the in-flight count is unknown.
                    reason: lease.lost().to_string(),
                    in_flight: usize::MAX,
                }),
            }
        }
    }

    fn enqueue(
        &self,
        publication: Publication,
        deadline: Instant,
    ) -> Result<oneshot::Receiver<Verdict>, NotSent> {
        let Publication { exchange, routing_key, mut properties, body } = publication;
        if properties.message_id.as_deref().is_none_or(str::is_empty) {
            return Err(NotSent::Invalid("message_id is required to match returns to publishes".to_owned()));
        }
        let ChannelLease { id, frame_max, .. } = *self.lease;
        let frames = request::publish(id.number, frame_max, &exchange, &routing_key, &properties, &body)
            .map_err(|error| NotSent::Invalid(error.to_string()))?;
        if let Some(reason) = self.lease.ended() {
            return Err(NotSent::Unavailable(reason.to_string()));
        }
        let (reply, verdict) = oneshot::channel();
        let message_id = properties.message_id.take().unwrap_or_default();
        let publish = PublishRequest { key: self.lease.key, frames, message_id, deadline, reply };
        match self.lease.commands.send(ConnectionCommand::Publish(publish)) {
            Ok(()) => Ok(verdict),
            Err(_) => Err(NotSent::Unavailable(self.lease.lost().to_string())),
        }
    }
}
