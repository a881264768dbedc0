//! The broker interface for [transactional messages](super).
//!
//! The broker hides a *half message* from consumers until the producer sends a commit or rollback. If neither
//! arrives, the broker asks for the result with a *check-back*.

use std::future::Future;

use crate::transaction::message::{StoreName, TransactionKey, TransactionMessage};
use crate::transaction::{End, Verdict};

/// A message that the broker stores but hides from consumers until it is committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HalfMessage {
    /// The transaction's key, which is also the message id.
    pub key: TransactionKey,
    /// The store that holds the transaction's marker.
    pub store: StoreName,
    /// When its transaction began, by the store's clock, in microseconds since the Unix epoch.
    pub begun_at_micros: i64,
    /// The message.
    pub message: TransactionMessage,
}

/// Sending the half message failed, so the local transaction must not run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HalfError {
    /// Nothing was sent.
    #[error("the half message was not sent: {0}")]
    NotSent(String),
    /// The broker rejected the message, or stored it with reduced durability and was asked to discard it.
    #[error("the broker did not accept the half message: {0}")]
    Refused(String),
    /// The outcome is unknown. If the broker has the message, its check-back ends in a rollback.
    #[error("the broker did not confirm the half message: {0}")]
    Unknown(String),
}

/// The commit or rollback could not be sent. The broker recovers through a check-back.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the transaction's commit or rollback could not be sent to the broker: {0}")]
pub struct EndLost(pub String);

/// The content of a check-back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The message id.
    pub key: TransactionKey,
    /// The topic.
    pub topic: String,
    /// The marker store named in the message.
    pub store: Option<String>,
    /// The transaction's start time according to the message, in microseconds since the Unix epoch.
    pub begun_at_micros: Option<i64>,
}

/// A check-back that has not been answered yet.
pub trait Orphan: Send + Sized {
    /// Returns the check-back's content.
    fn question(&self) -> Question;

    /// Sends the answer. If it is lost, the broker checks again.
    fn answer(self, verdict: Verdict) -> impl Future<Output = Result<(), EndLost>> + Send;
}

/// A broker that supports transactional messages.
pub trait HalfMessages: Send + Sync {
    /// A handle for committing or rolling back a half message.
    type Half: Send + 'static;

    /// An unanswered check-back.
    type Orphan: Orphan;

    /// Sends a half message. Returns `Ok` only if the broker stored it with full durability.
    fn send_half(&self, half: &HalfMessage) -> impl Future<Output = Result<Self::Half, HalfError>> + Send;

    /// Sends the commit or rollback. `Ok` does not prove that the broker applied it.
    fn end(&self, half: Self::Half, end: End) -> impl Future<Output = Result<(), EndLost>> + Send;

    /// Waits for the next check-back. Returns `None` after the connection was closed permanently.
    fn next_orphan(&self) -> impl Future<Output = Option<Self::Orphan>> + Send;
}
