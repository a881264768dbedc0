//! Transactional messages. A *half message* is invisible to consumers until its producer commits it. If the
//! broker receives no decision, it sends a *transaction check* to a producer.
//!
//! - [`RocketMqHalves`] sends half messages and receives checks, each as a [`RocketMqOrphan`].
//! - [`RocketMqLedger`] queries the brokers for the messages that they have stored.

mod ledger;
mod mapping;

use std::fmt;
use std::time::Duration;

use consign_core::transaction::half::{EndLost, HalfError, HalfMessage, HalfMessages, Orphan, Question};
use consign_core::transaction::message::{BEGUN_HEADER, STORE_HEADER, TransactionKey};
use consign_core::transaction::{End, Verdict};
use consign_rocketmq::{CallError, Code, Half, Options, Orphans, Producer, Resolution, StartError};
use tokio::time::Instant;

pub use ledger::RocketMqLedger;

/// Sends half messages and receives the broker's transaction checks for a set of topics.
///
/// The proxy sends a check to any client that declared the topic, so all such clients must share one marker
/// store. Applications with separate stores cannot answer each other's checks and need separate topics.
#[derive(Clone)]
pub struct RocketMqHalves {
    producer: Producer,
    orphans: Orphans,
    check_after: Option<Duration>,
    call_timeout: Duration,
}

impl fmt::Debug for RocketMqHalves {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("RocketMqHalves")
            .field("client_id", &self.producer.client_id())
            .field("check_after", &self.check_after)
            .finish_non_exhaustive()
    }
}

impl RocketMqHalves {
    /// Starts connecting in the background. Fails if the options are invalid.
    ///
    /// `topics` are the topics whose checks this client answers. They must have type TRANSACTION, because
    /// proxies send no checks for MIXED topics. `check_after` overrides the broker's delay before the first
    /// check. The broker rejects a commit or rollback that arrives after that delay, and uses the check's
    /// result instead.
    pub async fn start(
        connect: &Options,
        topics: impl IntoIterator<Item = String>,
        check_after: Option<Duration>,
    ) -> Result<Self, StartError> {
        let producer = Producer::start(connect, topics).await?;
        let orphans = producer.orphans();
        Ok(Self { producer, orphans, check_after, call_timeout: connect.request_timeout })
    }

    /// Unregisters from the proxies, which then send checks to other clients.
    pub async fn close(&self) {
        self.producer.close().await;
    }
}

impl HalfMessages for RocketMqHalves {
    type Half = Half;
    type Orphan = RocketMqOrphan;

    async fn send_half(&self, half: &HalfMessage) -> Result<Half, HalfError> {
        let message = mapping::message(half, self.check_after).map_err(HalfError::NotSent)?;
        let sent = self.producer.send_half(message, Instant::now() + self.call_timeout).await;
        sent.map_err(|error| match error {
            CallError::NotSent { reason } => HalfError::NotSent(reason),
            CallError::Unknown { reason } => HalfError::Unknown(reason),
            CallError::Answered { code, message } => {
                let text = format!("{code}: {message}");
                // After a server error or a proxy timeout, the message may have been stored.
                if matches!(code, Code::INTERNAL_SERVER_ERROR | Code::PROXY_TIMEOUT) {
                    HalfError::Unknown(text)
                } else {
                    HalfError::Refused(text)
                }
            }
        })
    }

    async fn end(&self, half: Half, end: End) -> Result<(), EndLost> {
        let resolution = match end {
            End::Commit(_) => Resolution::Commit,
            End::Rollback(_) => Resolution::Rollback,
        };
        let sent = self.producer.end(half, resolution, Instant::now() + self.call_timeout).await;
        sent.map(drop).map_err(|error| EndLost(error.to_string()))
    }

    async fn next_orphan(&self) -> Option<RocketMqOrphan> {
        loop {
            let orphan = self.orphans.next().await?;
            match TransactionKey::new(orphan.message_id.as_str()) {
                Ok(key) => {
                    return Some(RocketMqOrphan { key, orphan, call_timeout: self.call_timeout });
                }
                // consign did not send this message, so leave the check to its producer.
                Err(error) => {
                    tracing::warn!(
                        topic = orphan.topic, %error,
                        "ignoring a transaction check for a message that consign did not send"
                    );
                }
            }
        }
    }
}

/// A transaction check from the broker that awaits an answer.
#[derive(Debug)]
pub struct RocketMqOrphan {
    key: TransactionKey,
    orphan: consign_rocketmq::Orphan,
    call_timeout: Duration,
}

impl Orphan for RocketMqOrphan {
    fn question(&self) -> Question {
        let property = |name: &str| self.orphan.properties.get(name);
        Question {
            key: self.key.clone(),
            topic: self.orphan.topic.clone(),
            store: property(STORE_HEADER).cloned(),
            begun_at_micros: property(BEGUN_HEADER).and_then(|micros| micros.parse().ok()),
        }
    }

    async fn answer(self, verdict: Verdict) -> Result<(), EndLost> {
        let resolution = match verdict {
            Verdict::Commit(_) => Resolution::Commit,
            Verdict::Rollback(_) => Resolution::Rollback,
            // Without an answer, the broker counts this check and repeats it later.
            Verdict::Unknown(_) => return Ok(()),
        };
        let answered = self.orphan.answer(resolution, Instant::now() + self.call_timeout).await;
        answered.map(drop).map_err(|error| EndLost(error.to_string()))
    }
}
