//! Transactional messages: sends half messages, commits or rolls them back, and answers the broker's status
//! checks.
//!
//! 1. [`Producer::send_half`] stores a *half message*, which consumers cannot see.
//! 2. The caller runs its database transaction, and reports the result with [`Producer::end`].
//! 3. If no result arrives, the broker sends a *status check* to any producer of the topic. That producer receives
//!    it as an [`Orphan`] from [`Producer::orphans`], and answers it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use tokio::sync::{Mutex, mpsc, watch};
use tokio::time::Instant;

use super::{Producer, Receipt, build_receipt};
use crate::error::CallError;
use crate::generated::messages::{
    EndTransactionRequest, Message as WireMessage, Resource, TransactionResolution, TransactionSource,
};
use crate::identity::resource;
use crate::message::{Kind, Message, MessageForm, date};
use crate::options::Address;
use crate::readiness::Readiness;
use crate::session::Recovered;
use crate::status::check;
use crate::transport::ProxyLink;

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// Deliver the message to consumers.
    Commit,
    /// Discard the message.
    Rollback,
}

impl Resolution {
    fn on_the_wire(self) -> TransactionResolution {
        match self {
            Self::Commit => TransactionResolution::Commit,
            Self::Rollback => TransactionResolution::Rollback,
        }
    }
}

/// Confirms only that the proxy received a commit or rollback. The proxy responds before the broker acts, and
/// forwards the request one-way (`ClusterMessageService.endTransactionOneway` in apache/rocketmq).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndSent {
    pub(crate) _private: (),
}

/// A stored half message awaiting commit or rollback. It is tied to the proxy that accepted it: only that
/// proxy knows its location on the broker, for about 30 seconds (`TransactionDataManager` in
/// apache/rocketmq).
///
/// If it is dropped, the broker's status checks resolve the transaction.
#[must_use = "a half message awaits its end; dropped, it waits for the broker's check"]
pub struct Half {
    receipt: Receipt,
    transaction_id: String,
    topic: Resource,
    trace_context: String,
    link: Arc<ProxyLink>,
}

impl Half {
    /// Returns the broker's confirmation that the half message is stored.
    pub fn receipt(&self) -> &Receipt {
        &self.receipt
    }

    /// Returns the broker's id for the transaction.
    pub fn transaction_id(&self) -> &str {
        &self.transaction_id
    }

    pub fn topic(&self) -> &str {
        &self.topic.name
    }
}

impl std::fmt::Debug for Half {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("Half")
            .field("receipt", &self.receipt)
            .field("transaction_id", &self.transaction_id)
            .field("topic", &self.topic.name)
            .finish_non_exhaustive()
    }
}

impl Producer {
    /// Sends a half message, which consumers cannot see until it is committed. Its kind must be
    /// [`Kind::Normal`].
    ///
    /// If it is stored without the configured durability
    /// ([`Code::is_stored_not_safe`](crate::Code::is_stored_not_safe)), no local transaction may depend on
    /// it. It is rolled back and reported as [`CallError::Answered`], as in `DefaultMQProducerImpl` of
    /// apache/rocketmq. Current proxies do not track such a send, so that rollback may have no effect. The
    /// broker's status check then finds no transaction record and gets a rollback.
    pub async fn send_half(&self, message: Message, deadline: Instant) -> Result<Half, CallError> {
        if message.kind != Kind::Normal {
            return Err(CallError::not_sent("a half message cannot have a message group or a delivery time"));
        }
        let trace_context = message.trace_context.clone().unwrap_or_default();
        let topic = resource(&message.topic);
        let message_id = message.message_id.clone();
        let (mut entry, link) = self.send_one(message, MessageForm::Half, deadline).await?;
        let status = check(entry.status.as_ref());
        // The "stored but not durable" statuses carry no transaction id. The broker uses the message id for
        // it (`SendMessageProcessor` in apache/rocketmq).
        let transaction_id = Some(std::mem::take(&mut entry.transaction_id)).filter(|id| !id.is_empty());
        let transaction_id = transaction_id.unwrap_or_else(|| message_id.clone());
        let receipt = build_receipt(message_id, &entry, &link);
        let half = Half { receipt, transaction_id, topic, trace_context, link };
        let Err(error) = status else { return Ok(half) };
        if error.code().is_some_and(crate::Code::is_stored_not_safe) {
            let deadline = Instant::now() + self.session.shared().options.request_timeout;
            if let Err(error) = self.end(half, Resolution::Rollback, deadline).await {
                tracing::debug!(%error, "cannot roll back a half message that was not stored durably");
            }
        }
        Err(error)
    }

    /// Commits or rolls back a half message through the proxy that accepted it. Success does not prove that
    /// the broker acted: only seeing the message, or no status check, does. After an error, the status check
    /// resolves it.
    pub async fn end(
        &self,
        half: Half,
        resolution: Resolution,
        deadline: Instant,
    ) -> Result<EndSent, CallError> {
        let request = EndTransactionRequest {
            topic: Some(half.topic),
            message_id: half.receipt.message_id,
            transaction_id: half.transaction_id,
            resolution: resolution.on_the_wire().into(),
            source: TransactionSource::SourceClient.into(),
            trace_context: half.trace_context,
        };
        end(&half.link, request, deadline).await
    }

    /// Returns the broker's status checks for half messages in this producer's topics, whichever producer
    /// sent them. All clones and callers share one queue, so each check is received once.
    pub fn orphans(&self) -> Orphans {
        Orphans { recovered: self.orphans.clone(), readiness: self.readiness() }
    }
}

async fn end(
    link: &ProxyLink,
    request: EndTransactionRequest,
    deadline: Instant,
) -> Result<EndSent, CallError> {
    check(link.call(request, deadline).await?.status.as_ref())?;
    Ok(EndSent { _private: () })
}

/// A stream of the broker's transaction status checks.
#[derive(Clone)]
pub struct Orphans {
    recovered: Arc<Mutex<mpsc::Receiver<Recovered>>>,
    readiness: watch::Receiver<Readiness>,
}

impl Orphans {
    /// Returns the next status check, or `None` once the producer is closed. This method is cancel safe.
    pub async fn next(&self) -> Option<Orphan> {
        let mut readiness = self.readiness.clone();
        loop {
            let recovered = tokio::select! {
                biased;
                recovered = async { self.recovered.lock().await.recv().await } => recovered?,
                _ = readiness.wait_for(|readiness| *readiness == Readiness::Closed) => return None,
            };
            // A check without a message cannot be answered.
            if let Some(orphan) = Orphan::new(recovered) {
                return Some(orphan);
            }
        }
    }
}

/// The broker's status check for an unresolved half message. A check may be repeated, even after a commit or
/// rollback was sent (apache/rocketmq#1517).
#[derive(Clone)]
pub struct Orphan {
    pub topic: String,
    /// The producer-assigned message id.
    pub message_id: String,
    /// The broker's id of the transaction.
    pub transaction_id: String,
    /// User properties.
    pub properties: BTreeMap<String, String>,
    pub body: Bytes,
    /// The creation time, by the producer's clock.
    pub born_at: Option<SystemTime>,
    /// The storage time of this copy. The broker stores the message again for each check.
    pub stored_at: Option<SystemTime>,
    /// The proxy that sent the check.
    pub endpoint: Address,
    resource: Resource,
    trace_context: String,
    link: Arc<ProxyLink>,
}

impl Orphan {
    fn new(recovered: Recovered) -> Option<Self> {
        let Recovered { command, link } = recovered;
        let WireMessage { topic, user_properties, system_properties, body } = command.message?;
        let resource = topic?;
        let system = system_properties?;
        let born_at = date(system.born_timestamp.as_ref());
        let stored_at = date(system.store_timestamp.as_ref());
        Some(Self {
            topic: resource.name.clone(),
            message_id: system.message_id,
            transaction_id: command.transaction_id,
            properties: user_properties,
            body,
            born_at,
            stored_at,
            endpoint: link.address().clone(),
            resource,
            trace_context: system.trace_context.unwrap_or_default(),
            link,
        })
    }

    /// Answers the check through the proxy that sent it. If the outcome is still unknown, do not answer: the
    /// broker repeats the check up to its configured maximum.
    pub async fn answer(&self, resolution: Resolution, deadline: Instant) -> Result<EndSent, CallError> {
        let request = EndTransactionRequest {
            topic: Some(self.resource.clone()),
            message_id: self.message_id.clone(),
            transaction_id: self.transaction_id.clone(),
            resolution: resolution.on_the_wire().into(),
            source: TransactionSource::SourceServerCheck.into(),
            trace_context: self.trace_context.clone(),
        };
        end(&self.link, request, deadline).await
    }
}

impl std::fmt::Debug for Orphan {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("Orphan")
            .field("topic", &self.topic)
            .field("message_id", &self.message_id)
            .field("transaction_id", &self.transaction_id)
            .field("endpoint", &self.endpoint)
            .finish_non_exhaustive()
    }
}
