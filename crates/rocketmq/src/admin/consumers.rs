//! Admin calls for consumer groups, their offsets and their members.
//!
//! A topic has numbered queues on each broker, and a group's *offset* is its position in one of them. Each broker
//! keeps its own groups and offsets, so most calls take a broker's `address`. The private structs mirror the JSON
//! of the responses.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::command::RemotingCommand;
use super::{Admin, AdminError, missing_as_none, parse_body, read_number_field, request, response};
use crate::classic::link::NO_PERMISSION;

/// A consumer group's config on one broker.
///
/// Other attributes and retry policies are not represented, so writing this over an existing group resets
/// them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupConfig {
    #[serde(rename = "groupName")]
    pub name: String,
    /// Whether the group may consume.
    #[serde(rename = "consumeEnable")]
    pub enabled: bool,
    /// Whether the messages of a message group are delivered one at a time. If not, even a FIFO topic is
    /// consumed in parallel.
    #[serde(rename = "consumeMessageOrderly", default)]
    pub ordered: bool,
    /// Number of redeliveries before a message goes to the group's dead-letter topic.
    #[serde(rename = "retryMaxTimes")]
    pub retries: u32,
}

impl GroupConfig {
    /// Creates the config of an enabled group.
    pub fn new(name: impl Into<String>, ordered: bool, retries: u32) -> Self {
        Self { name: name.into(), enabled: true, ordered, retries }
    }
}

/// The current members of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consumers {
    /// The ids of the connected clients, sorted.
    pub clients: Vec<String>,
    /// The group's subscriptions. A broker keeps only the most recent one for each topic.
    pub subscriptions: Vec<Subscribed>,
}

/// A subscription of a group.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Subscribed {
    pub topic: String,
    /// The language of the expression: `TAG` or `SQL92`.
    #[serde(rename = "expressionType", default)]
    pub language: Option<String>,
    /// The filter expression. `*` matches all messages.
    #[serde(rename = "subString", default)]
    pub expression: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct GroupTable {
    #[serde(default)]
    subscription_group_table: BTreeMap<String, GroupConfig>,
    #[serde(default)]
    data_version: serde_json::Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConsumerConnection {
    #[serde(default)]
    connection_set: Vec<MemberConnection>,
    #[serde(default)]
    subscription_table: BTreeMap<String, Subscribed>,
    message_model: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MemberConnection {
    client_id: String,
}

impl Admin {
    /// Creates a consumer group on every master. `ordered` is required to consume FIFO topics in order, and
    /// `retries` counts redeliveries. An existing group is overwritten, with defaults for all other settings.
    pub async fn create_group(&self, name: &str, ordered: bool, retries: u32) -> Result<(), AdminError> {
        let group = GroupConfig::new(name, ordered, retries);
        for broker in self.masters().await? {
            self.put_group(&broker.address, &group).await?;
        }
        Ok(())
    }

    /// Returns all consumer groups on the broker at `address`, by name. This client never requests a single
    /// group, because a broker with `autoCreateSubscriptionGroup` would create it.
    pub async fn groups(&self, address: &str) -> Result<BTreeMap<String, GroupConfig>, AdminError> {
        const CALL: &str = "for the consumer groups";
        const RESTARTS_MAX: usize = 5;

        let mut restarts = 0;
        let mut groups = BTreeMap::new();
        let mut version = None;
        loop {
            // Newer brokers return pages, which are consistent as long as the data version is unchanged.
            let mut request =
                RemotingCommand::request(request::GET_GROUPS).with("groupSeq", groups.len().to_string());
            if let Some(version) = version {
                request = request.with("dataVersion", serde_json::Value::to_string(&version));
            }
            let answer = match self.call(address, CALL, request).await {
                // Brokers up to 5.5.0 fail with an index error, even on the first page, if a group is created
                // or deleted concurrently. Start again.
                Err(error) if error.is_refusal(response::SYSTEM_ERROR) && restarts < RESTARTS_MAX => {
                    restarts += 1;
                    groups.clear();
                    version = None;
                    continue;
                }
                answer => answer?,
            };

            let page: GroupTable = parse_body(address, CALL, &answer)?;
            let count_before = groups.len();
            groups.extend(page.subscription_group_table);
            // A broker without pages reports no total. A page that adds no group also ends the loop.
            let total_groups =
                answer.fields.get("totalGroupNum").and_then(|total| total.parse().ok()).unwrap_or(0);
            if groups.len() >= total_groups || groups.len() == count_before {
                return Ok(groups);
            }
            version = Some(page.data_version);
        }
    }

    /// Returns a consumer group on the broker at `address`, or `None` if it does not exist.
    pub async fn group(&self, address: &str, name: &str) -> Result<Option<GroupConfig>, AdminError> {
        Ok(self.groups(address).await?.remove(name))
    }

    /// Creates or overwrites a consumer group on the broker at `address`. Other settings are reset to their
    /// defaults.
    pub async fn put_group(&self, address: &str, group: &GroupConfig) -> Result<(), AdminError> {
        let body = serde_json::to_vec(group).expect("a group config serializes to JSON");
        let request = RemotingCommand::request(request::UPDATE_AND_CREATE_GROUP).with_body(body);
        self.call(address, "to create or update a consumer group", request).await.map(drop)
    }

    /// Deletes a consumer group and its offsets from every master.
    pub async fn delete_group(&self, name: &str) -> Result<(), AdminError> {
        for broker in self.masters().await? {
            let request = RemotingCommand::request(request::DELETE_GROUP)
                .with("groupName", name)
                .with("cleanOffset", true);
            self.call(&broker.address, "to delete a consumer group", request).await?;
        }
        Ok(())
    }

    /// Returns the group members known to the broker or proxy at `address`. `None` does not prove that the
    /// group is empty: a proxy in cluster mode does not report its clients to brokers
    /// (`ClusterConsumerManager` in apache/rocketmq).
    pub async fn consumers(&self, address: &str, group: &str) -> Result<Option<Consumers>, AdminError> {
        let Some(answer) = self.consumer_connection(address, group).await? else { return Ok(None) };
        let mut clients: Vec<String> =
            answer.connection_set.into_iter().map(|connection| connection.client_id).collect();
        clients.sort_unstable();
        let subscriptions = answer.subscription_table.into_values().collect();
        Ok(Some(Consumers { clients, subscriptions }))
    }

    async fn consumer_connection(
        &self,
        address: &str,
        group: &str,
    ) -> Result<Option<ConsumerConnection>, AdminError> {
        let request = RemotingCommand::request(request::GET_CONSUMERS).with("consumerGroup", group);
        let answered =
            self.call_json::<ConsumerConnection>(address, "for the consumers of a group", request).await;
        missing_as_none(answered, response::CONSUMERS_NOT_ONLINE)
    }

    /// The offset that the next message of a queue will have.
    pub async fn end_offset(&self, address: &str, topic: &str, queue: u32) -> Result<u64, AdminError> {
        const CALL: &str = "for the end of a queue";
        let request =
            RemotingCommand::request(request::GET_MAX_OFFSET).with("topic", topic).with("queueId", queue);
        let answer = self.call(address, CALL, request).await?;
        read_number_field(address, CALL, &answer, "offset")
    }

    /// Returns the offset of a queue's oldest message, or [`Self::end_offset`] if the queue is empty.
    pub async fn first_offset(&self, address: &str, topic: &str, queue: u32) -> Result<u64, AdminError> {
        const CALL: &str = "for the beginning of a queue";
        let request =
            RemotingCommand::request(request::GET_MIN_OFFSET).with("topic", topic).with("queueId", queue);
        let answer = self.call(address, CALL, request).await?;
        read_number_field(address, CALL, &answer, "offset")
    }

    /// Returns a group's offset in a queue, or `None` if the group has not consumed from it yet.
    pub async fn group_offset(
        &self,
        address: &str,
        group: &str,
        topic: &str,
        queue: u32,
    ) -> Result<Option<u64>, AdminError> {
        const CALL: &str = "for the offset of a group";
        let request = RemotingCommand::request(request::QUERY_CONSUMER_OFFSET)
            .with("consumerGroup", group)
            .with("topic", topic)
            .with("queueId", queue)
            .with("setZeroIfNotFound", false);
        let answered = self.call(address, CALL, request).await;
        match missing_as_none(answered, response::QUERY_NOT_FOUND)? {
            Some(answer) => read_number_field(address, CALL, &answer, "offset").map(Some),
            None => Ok(None),
        }
    }

    /// Stores a group's offset in a queue. The broker persists offsets every few seconds, so a crash may
    /// revert it.
    pub async fn put_group_offset(
        &self,
        address: &str,
        group: &str,
        topic: &str,
        queue: u32,
        offset: u64,
    ) -> Result<(), AdminError> {
        let request = RemotingCommand::request(request::UPDATE_CONSUMER_OFFSET)
            .with("consumerGroup", group)
            .with("topic", topic)
            .with("queueId", queue)
            .with("commitOffset", offset);
        self.call(address, "to set the offset of a group", request).await.map(drop)
    }
}

/// Returns whether the group's connected members are in broadcasting mode, in which each keeps its offsets on its own
/// disk (`LocalFileOffsetStore` in apache/rocketmq). The broker does not know the mode of a group without members.
pub async fn is_broadcasting(admin: &Admin, address: &str, group: &str) -> Result<bool, AdminError> {
    let members = match admin.consumer_connection(address, group).await {
        // An account that may only read offsets must still get the lag, as for a group without members.
        Err(error) if error.is_refusal(NO_PERMISSION) => None,
        members => members?,
    };
    Ok(members.is_some_and(|members| members.message_model.as_deref() == Some("BROADCASTING")))
}
