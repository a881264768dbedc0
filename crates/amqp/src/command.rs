//! The commands that handles send to the connection's task.
//!
//! One task owns the socket and the protocol state, called the *session*. The *handles* are the public types, such
//! as `Publisher` and `Consumer`. A handle encodes its frames, queues a [`ConnectionCommand`], and gets any answer
//! through the `reply` sender in that command. The handles of one channel share a [`ChannelLease`], which has no
//! time limit, unlike the leases of a relay.

use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use crate::error::{ChannelError, ChannelId, ConsumerEnd};
use crate::method::{DeliveryArguments, MethodId, RawContent, ServerMethod};
use crate::request::Frames;
use crate::verdict::Verdict;

/// A request to the connection's task. Commands are processed in the order sent.
#[derive(Debug)]
pub(crate) enum ConnectionCommand {
    OpenChannel {
        reply: oneshot::Sender<Result<OpenedChannel, ChannelError>>,
    },
    Call(MethodCall),
    Publish(PublishRequest),
    /// An ack, which may be combined with others into one frame.
    Ack {
        key: ChannelKey,
        tag: u64,
    },
    /// A nack or reject of the given deliveries.
    Nack {
        key: ChannelKey,
        tags: RangeInclusive<u64>,
        frame: Bytes,
    },
    /// Requeues every unsettled delivery.
    RequeueAll {
        key: ChannelKey,
    },
    /// A method that has no reply.
    Send {
        key: ChannelKey,
        frame: Bytes,
    },
    CloseChannel {
        key: ChannelKey,
    },
    Close {
        deadline: Instant,
    },
}

/// Identifies a channel within its connection. Channel numbers are reused, but serials are not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChannelKey {
    pub(crate) number: u16,
    pub(crate) serial: u64,
}

/// The server's answer to a [`MethodCall`]. Only `basic.get-ok` has content.
#[derive(Debug)]
pub(crate) struct MethodReply {
    pub(crate) method: ServerMethod,
    pub(crate) content: Option<RawContent>,
}

pub(crate) type ReplySender = oneshot::Sender<Result<MethodReply, ChannelError>>;

/// A synchronous method: its encoded frame, the methods that may answer it, and where to send the answer.
#[derive(Debug)]
pub(crate) struct MethodCall {
    pub(crate) key: ChannelKey,
    pub(crate) frame: Bytes,
    pub(crate) expects: &'static [MethodId],
    /// The receiver of deliveries, if the method is `basic.consume`.
    pub(crate) sink: Option<Sink>,
    pub(crate) reply: ReplySender,
}

#[derive(Debug)]
pub(crate) struct PublishRequest {
    pub(crate) key: ChannelKey,
    pub(crate) frames: Frames,
    pub(crate) message_id: String,
    pub(crate) deadline: Instant,
    pub(crate) reply: oneshot::Sender<Verdict>,
}

/// The session's link to a consumer.
#[derive(Debug)]
pub(crate) struct Sink {
    /// The channel is unbounded, but the session admits at most `prefetch` unsettled deliveries.
    pub(crate) deliveries: mpsc::UnboundedSender<(DeliveryArguments, RawContent)>,
    pub(crate) prefetch: u16,
    /// Reading pauses while this many body bytes are unsettled.
    pub(crate) bytes_max: usize,
    /// Set by the side that cancels the consumer first.
    pub(crate) end: Arc<OnceLock<ConsumerEnd>>,
}

/// A newly allocated channel. `opened` resolves when the server confirms it.
#[derive(Debug)]
pub(crate) struct OpenedChannel {
    pub(crate) lease: ChannelLease,
    pub(crate) opened: oneshot::Receiver<Result<MethodReply, ChannelError>>,
}

/// Ownership of a channel. Dropping the lease closes the channel.
#[derive(Debug)]
pub(crate) struct ChannelLease {
    pub(crate) id: ChannelId,
    pub(crate) key: ChannelKey,
    pub(crate) frame_max: usize,
    pub(crate) commands: mpsc::UnboundedSender<ConnectionCommand>,
    /// Set once, when the channel ends.
    pub(crate) end: watch::Receiver<Option<ChannelError>>,
}

impl ChannelLease {
    pub(crate) fn ended(&self) -> Option<ChannelError> {
        self.end.borrow().clone()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.end.borrow().is_none()
    }

    /// Returns the error to report when the connection's task no longer accepts commands.
    pub(crate) fn lost(&self) -> ChannelError {
        self.ended().unwrap_or_else(|| ChannelError::Closed {
            code: 0,
            text: "the connection's task has stopped".to_owned(),
        })
    }

    /// Sends an encoded method, and waits for one of the replies in `expects`.
    pub(crate) async fn call(
        &self,
        frame: Bytes,
        expects: &'static [MethodId],
        sink: Option<Sink>,
    ) -> Result<MethodReply, ChannelError> {
        if frame.len() > self.frame_max {
            let text = format!(
                "the request needs {} bytes, but the connection's frame limit is {}",
                frame.len(),
                self.frame_max
            );
            return Err(ChannelError::Invalid(text));
        }
        if let Some(reason) = self.ended() {
            return Err(reason);
        }
        let (reply, answer) = oneshot::channel();
        let call = MethodCall { key: self.key, frame, expects, sink, reply };
        if self.commands.send(ConnectionCommand::Call(call)).is_err() {
            return Err(self.lost());
        }
        answer.await.unwrap_or_else(|_| Err(self.lost()))
    }
}

impl Drop for ChannelLease {
    fn drop(&mut self) {
        // Sending fails only if the task has stopped, in which case the channel is already closed.
        drop(self.commands.send(ConnectionCommand::CloseChannel { key: self.key }));
    }
}
