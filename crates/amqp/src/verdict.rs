//! The result of a publish.

use std::num::NonZeroU64;

/// The reason why no byte of a message was written to the socket.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotSent {
    /// The message cannot be encoded in AMQP on this connection.
    #[error("message is invalid: {0}")]
    Invalid(String),
    /// The connection is closed, blocked, paused by flow control, or too slow.
    #[error("broker is unavailable: {0}")]
    Unavailable(String),
}

/// The result of a publish.
#[must_use]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The broker confirmed the message and returned no message with the same id.
    Acked {
        /// Delivery tag on the publisher's channel.
        tag: NonZeroU64,
    },
    /// The broker could not route this message (312), or another message with the same id on this channel.
    Returned {
        /// The AMQP reply code.
        code: u16,
        text: String,
    },
    /// The broker rejected the message with `basic.nack`.
    Nacked,
    /// No byte of the message was sent.
    NotSent {
        /// Whether the message or the connection was the cause.
        reason: NotSent,
    },
    /// The deadline passed after at least one byte was written. The broker may have the message.
    TimedOut {
        /// Whether `connection.blocked` or `channel.flow` was blocking publishes at the deadline.
        blocked: bool,
    },
    /// The channel closed before the confirm arrived. The broker may have the message.
    ChannelClosed {
        /// The AMQP reply code.
        code: u16,
        /// The reply text.
        text: String,
        /// Publishes without a confirm on this channel, including this one and timed-out ones.
        in_flight: usize,
    },
    /// The connection ended before the confirm arrived. The broker may have the message.
    ConnectionLost {
        reason: String,
        /// Publishes without a confirm on this channel, including this one and timed-out ones.
        in_flight: usize,
    },
}

impl Verdict {
    pub(crate) fn unavailable(reason: impl Into<String>) -> Self {
        Self::NotSent { reason: NotSent::Unavailable(reason.into()) }
    }
}
