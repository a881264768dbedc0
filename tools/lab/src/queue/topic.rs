//! The RocketMQ part of the naive queue client.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail};
use consign_rocketmq::admin::{Admin, StoredMessage};
use consign_rocketmq::{
    CallError, Code, Consumer, Filter, Handle, Kind, Message, Producer, Received, Subscription,
};
use tokio::sync::{Mutex, OnceCell};
use tokio::time::Instant;

use super::{Answer, REPLY_TIMEOUT, ROUTE};
use crate::database::Database;
use crate::sandbox::{INVISIBLE, Messages, Sandbox};

/// The shortest long poll that a proxy allows by default.
const POLL: Duration = Duration::from_secs(5);
const PULL: u32 = 32;
/// Interval between polls for new messages. Each poll queries two servers.
pub const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the name of the group that reads stored messages for the audit without consuming them.
pub fn reader(name: &str) -> String {
    format!("{name}_audit")
}

pub struct Topic {
    sandbox: Sandbox,
    producer: Producer,
    /// Joins the group on the first receive.
    consumer: OnceCell<Consumer>,
    admin: Admin,
    master: String,
    seen: Mutex<Seen>,
    database: Database,
}

/// The messages read from the topic so far, counted by id.
#[derive(Default)]
struct Seen {
    next_offset: u64,
    copies: BTreeMap<String, i64>,
}

impl Topic {
    /// Opens the topic. `proxy_port` is an optional local proxy port.
    pub async fn open(
        sandbox: &Sandbox,
        database: &Database,
        proxy_port: Option<u16>,
    ) -> anyhow::Result<Self> {
        let cluster = sandbox.cluster()?;
        let producer = Producer::start(&cluster.options_through(proxy_port), [sandbox.name.clone()]).await?;
        let admin = cluster.admin()?;
        let master = admin.masters().await?.remove(0).address;
        Ok(Self {
            sandbox: sandbox.clone(),
            producer,
            consumer: OnceCell::new(),
            admin,
            master,
            seen: Mutex::default(),
            database: database.clone(),
        })
    }

    /// Builds a message. On a FIFO topic, all messages share one message group.
    pub fn message(&self, id: &str, body: &str) -> Message {
        Message {
            topic: self.sandbox.name.clone(),
            message_id: id.to_owned(),
            body: body.to_owned().into(),
            tag: Some(ROUTE.to_owned()),
            kind: match self.sandbox.messages {
                Messages::Fifo => Kind::Fifo { group: "orders".to_owned() },
                Messages::Normal | Messages::Transaction => Kind::Normal,
            },
            ..Message::default()
        }
    }

    /// Sends a message and waits up to `within` for its status.
    pub async fn publish(&self, message: Message, within: Duration) -> anyhow::Result<Answer> {
        match self.producer.send(message, Instant::now() + within).await {
            Ok(_) => Ok(Answer::Taken),
            Err(CallError::Answered { code: Code::TOPIC_NOT_FOUND, .. }) => Ok(Answer::NoQueue),
            Err(CallError::Answered { .. } | CallError::Unknown { .. }) => Ok(Answer::None),
            Err(CallError::NotSent { reason }) => bail!("cannot send the message: {reason}"),
        }
    }

    /// Sends a message and ignores its status.
    pub fn send_blindly(&self, message: Message) {
        let producer = self.producer.clone();
        tokio::spawn(async move { producer.send(message, Instant::now() + REPLY_TIMEOUT).await });
    }

    async fn consumer(&self) -> anyhow::Result<&Consumer> {
        let starting = || async {
            let subscription = Subscription { topic: self.sandbox.name.clone(), filter: Filter::All };
            Consumer::start(&self.sandbox.cluster()?.options(), &self.sandbox.name, vec![subscription])
                .await
                .context("cannot join the consumer group")
        };
        self.consumer.get_or_try_init(starting).await
    }

    /// Receives up to `max` messages in one long poll. They stay hidden from others for [`INVISIBLE`].
    pub async fn receive(&self, max: u32) -> anyhow::Result<Vec<Received>> {
        match self.consumer().await?.receive(max, INVISIBLE, POLL).await {
            Ok(received) => Ok(received),
            // The proxy does not know this client at the moment. The caller polls again.
            Err(CallError::NotSent { .. } | CallError::Answered { .. } | CallError::Unknown { .. }) => {
                tokio::time::sleep(POLL_INTERVAL).await;
                Ok(Vec::new())
            }
        }
    }

    /// Acknowledges a message. With an expired handle this has no effect, and the message is redelivered.
    pub async fn ack(&self, id: &str, handle: Handle) -> anyhow::Result<()> {
        if self.consumer().await?.ack(handle, Instant::now() + REPLY_TIMEOUT).await.is_ok() {
            acknowledged(&self.database, id).await?;
        }
        Ok(())
    }

    /// Makes a message visible again after a short delay.
    pub async fn requeue(&self, handle: Handle) -> anyhow::Result<()> {
        const SOON: Duration = Duration::from_millis(100);
        let given_back =
            self.consumer().await?.change_invisible(handle, SOON, Instant::now() + REPLY_TIMEOUT).await;
        given_back.map(drop).map_err(|kept| kept.error.into())
    }

    /// Returns the number of unacknowledged messages. RocketMQ does not report it, so the lab tracks acks
    /// itself.
    pub async fn left(&self) -> anyhow::Result<u64> {
        let mut seen = self.seen.lock().await;
        let (messages, next_offset) = self.stored_from(seen.next_offset).await?;
        for message in messages {
            *seen.copies.entry(message.message_id().unwrap_or_default().to_owned()).or_default() += 1;
        }
        seen.next_offset = next_offset;
        let acknowledged = self
            .database
            .rows("SELECT COUNT(*), message_id FROM acknowledged_message GROUP BY message_id")
            .await?;
        let acknowledged: BTreeMap<String, i64> =
            acknowledged.into_iter().map(|(count, id)| (id, count)).collect();
        let left = seen.copies.iter().map(|(id, copies)| copies - acknowledged.get(id).unwrap_or(&0));
        Ok(left.map(|left| left.max(0).unsigned_abs()).sum())
    }

    /// Returns all messages stored in the topic, regardless of consumer offsets.
    pub async fn stored(&self) -> anyhow::Result<Vec<StoredMessage>> {
        Ok(self.stored_from(0).await?.0)
    }

    /// Waits until a message is visible to consumers.
    pub async fn wait_for(&self, id: &str) -> anyhow::Result<()> {
        const TIMEOUT: Duration = Duration::from_secs(30);
        let deadline = Instant::now() + TIMEOUT;
        while !self.stored().await?.iter().any(|message| message.message_id() == Some(id)) {
            anyhow::ensure!(
                Instant::now() < deadline,
                "message {id} did not reach the topic within {TIMEOUT:?}"
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn stored_from(&self, mut offset: u64) -> anyhow::Result<(Vec<StoredMessage>, u64)> {
        let reader = reader(&self.sandbox.name);
        let topic = &self.sandbox.name;
        let mut stored = Vec::new();
        loop {
            let pulled = self.admin.pull(&self.master, &reader, topic, 0, offset, PULL).await?;
            offset = pulled.next_offset;
            stored.extend(pulled.messages);
            if !pulled.more {
                return Ok((stored, offset));
            }
        }
    }
}

/// Records that a message was acknowledged.
pub async fn acknowledged(database: &Database, id: &str) -> anyhow::Result<()> {
    let sql = "INSERT INTO acknowledged_message (message_id) VALUES (?)";
    database.execute(sql, &[id.into()]).await.map(drop)
}
