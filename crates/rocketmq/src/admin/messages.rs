//! Admin calls that read stored messages without consuming them, by queue offset or by message id.
//!
//! A broker does not deduplicate, so it may store several *copies* with one message id. A *half message* belongs to
//! a transaction, and stays hidden until its producer commits. The broker asks for the result with *status checks*,
//! and finally discards the message if it gets none.

use super::command::RemotingCommand;
use super::connection::AdminConnection;
use super::stored::StoredMessage;
use super::{Admin, AdminError, missing_as_none, read_number_field, rejection_error, request, response};

/// One page of messages from a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pulled {
    /// The messages in queue order. May be empty even if `more` is true, when offsets were skipped.
    pub messages: Vec<StoredMessage>,
    /// The offset for the next pull.
    pub next_offset: u64,
    /// Whether more messages may be available.
    pub more: bool,
}

impl Admin {
    /// Reads up to `limit` messages from `offset`, without waiting and without changing any group's offset.
    /// `group` must exist, but only identifies the caller. A missing topic is treated as empty.
    pub async fn pull(
        &self,
        address: &str,
        group: &str,
        topic: &str,
        queue: u32,
        offset: u64,
        limit: u32,
    ) -> Result<Pulled, AdminError> {
        const CALL: &str = "for messages";
        /// Marks a request that includes its subscription.
        const WITH_SUBSCRIPTION: u32 = 4;

        let request = RemotingCommand::request(request::PULL_MESSAGE)
            .with("consumerGroup", group)
            .with("topic", topic)
            .with("queueId", queue)
            .with("queueOffset", offset)
            .with("maxMsgNums", limit)
            .with("sysFlag", WITH_SUBSCRIPTION)
            .with("commitOffset", "0")
            .with("suspendTimeoutMillis", "0")
            .with("subscription", "*")
            .with("subVersion", "0")
            .with("expressionType", "TAG");
        let answer = self.send(address, CALL, &request).await?;

        let (messages, more) = match answer.code {
            response::SUCCESS => (decode_messages(address, CALL, &answer)?, true),
            response::PULL_RETRY_IMMEDIATELY | response::PULL_OFFSET_MOVED => (Vec::new(), true),
            response::PULL_NOT_FOUND => (Vec::new(), false),
            response::TOPIC_NOT_EXIST => {
                return Ok(Pulled { messages: Vec::new(), next_offset: offset, more: false });
            }
            _ => return Err(rejection_error(address, CALL, &answer)),
        };
        Ok(Pulled {
            messages,
            next_offset: read_number_field(address, CALL, &answer, "nextBeginOffset")?,
            more,
        })
    }

    /// Finds all visible copies of a message on the broker at `address` by its message id. The broker indexes
    /// a message shortly after storing it.
    pub async fn copies(
        &self,
        address: &str,
        topic: &str,
        message_id: &str,
    ) -> Result<Vec<StoredMessage>, AdminError> {
        self.copies_over(&mut self.connection(address), topic, message_id).await
    }

    /// Checks for each `(topic, message id)` whether [`Self::copies`] finds it. The queries share one
    /// connection, and each has its own result.
    pub async fn holds(&self, address: &str, sought: &[(&str, &str)]) -> Vec<Result<bool, AdminError>> {
        let mut connection = self.connection(address);
        let mut answers = Vec::with_capacity(sought.len());
        for (topic, message_id) in sought {
            let copies = self.copies_over(&mut connection, topic, message_id).await;
            answers.push(copies.map(|copies| !copies.is_empty()));
        }
        answers
    }

    async fn copies_over(
        &self,
        connection: &mut AdminConnection<'_>,
        topic: &str,
        message_id: &str,
    ) -> Result<Vec<StoredMessage>, AdminError> {
        const CALL: &str = "for the copies of a message";
        let request = RemotingCommand::request(request::QUERY_MESSAGE)
            .with("topic", topic)
            .with("key", message_id)
            .with("maxNum", "32")
            .with("beginTimestamp", "0")
            .with("endTimestamp", i64::MAX.to_string());
        let mut answered =
            self.call_over(connection, CALL, request.clone().with("_UNIQUE_KEY_QUERY", true)).await;
        // RocketMQ 4.9 leaves that field out of the signature, and finds the id without it.
        if matches!(&answered, Err(AdminError::Refused { remark, .. }) if remark.contains("AclException")) {
            answered = self.call_over(connection, CALL, request).await;
        }
        let Some(answer) = missing_as_none(answered, response::QUERY_NOT_FOUND)? else {
            return Ok(Vec::new());
        };
        let mut copies = decode_messages(connection.address(), CALL, &answer)?;
        // The index is keyed by hash, so it may also return other messages.
        copies.retain(|copy| copy.message_id() == Some(message_id) && copy.topic == topic);
        Ok(copies)
    }
}

fn decode_messages(
    address: &str,
    call: &'static str,
    answer: &RemotingCommand,
) -> Result<Vec<StoredMessage>, AdminError> {
    StoredMessage::decode_all(answer.body.clone()).map_err(|reason| AdminError::Malformed {
        address: address.to_owned(),
        call,
        reason,
    })
}
