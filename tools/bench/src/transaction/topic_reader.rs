//! Reads a topic directly from its brokers, without a consumer.

use anyhow::Context;
use consign_broker::rocketmq::Admin;

use super::audit::Audit;

/// Messages requested per pull. A broker may be configured to return fewer.
const MESSAGES_MAX: u32 = 256;

/// A read position in every queue of a topic.
pub struct TopicReader {
    admin: Admin,
    topic: String,
    queues: Vec<Queue>,
}

struct Queue {
    broker: String,
    number: u32,
    offset: u64,
}

#[derive(serde::Deserialize)]
struct Payload {
    #[serde(rename = "orderId")]
    order: u32,
}

impl TopicReader {
    /// Starts at the current end, because messages of a deleted topic with the same name may still exist.
    /// Pulls use the group that is named after the topic.
    pub async fn at_the_end(admin: &Admin, topic: &str) -> anyhow::Result<Self> {
        let mut queues = Vec::new();
        for broker in admin.masters().await? {
            let found = admin.topic(&broker.address, topic).await?;
            let found = found.with_context(|| format!("broker {} has no topic {topic}", broker.name))?;
            for number in 0..found.read_queues {
                let offset = admin.end_offset(&broker.address, topic, number).await?;
                queues.push(Queue { broker: broker.address.clone(), number, offset });
            }
        }
        Ok(Self { admin: admin.clone(), topic: topic.to_owned(), queues })
    }

    /// Reads all new messages of every queue.
    pub async fn read_into(&mut self, audit: &mut Audit) -> anyhow::Result<()> {
        for queue in &mut self.queues {
            loop {
                let pulled = self
                    .admin
                    .pull(&queue.broker, &self.topic, &self.topic, queue.number, queue.offset, MESSAGES_MAX)
                    .await?;
                for message in &pulled.messages {
                    let payload: Payload = serde_json::from_slice(&message.body)
                        .context("the topic holds a message from another sender")?;
                    audit.read(payload.order);
                }
                queue.offset = pulled.next_offset;
                if !pulled.more {
                    break;
                }
            }
        }
        Ok(())
    }
}
