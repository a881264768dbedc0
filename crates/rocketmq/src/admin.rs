//! Administration of name servers and brokers over the remoting protocol.
//!
//! *Remoting* is RocketMQ's classic TCP protocol. *Name servers* list the brokers, and the brokers of each topic,
//! which is the topic's *route*. A *master* is a broker that accepts writes, unlike its replicas.
//!
//! [`Admin`] manages topics, groups and offsets, and reads broker settings and stored messages. Every call
//! has a deadline and opens its own connection, which only batch calls reuse.
//!
//! The private methods build on each other. `send` returns any response, `call` also turns a failure code
//! into an error, and `call_json` also parses the body. The variants that end in `_over` use an existing
//! connection. The parameter `call` completes the words "the request" in errors, as in "to delete a topic".

mod broker;
pub(crate) mod command;
pub(crate) mod connection;
pub mod consumers;
mod error;
pub(crate) mod fastjson;
mod messages;
mod stored;
mod topic;

use std::sync::Arc;
use std::time::Duration;

use consign_socket::lookup;
use consign_socket::lookup::Tries;
use serde::de::DeserializeOwned;

pub use broker::{Broker, BrokerRuntime, BrokerSettings, ServerVersion};
pub use consumers::{Consumers, GroupConfig, Subscribed};
pub use error::AdminError;
pub use messages::Pulled;
pub use stored::{StoredMessage, is_system_property};
pub use topic::{Route, RouteQueues, TopicConfig};

use crate::credentials::Credentials;
use crate::options::TlsOptions;
use crate::topic_kind::TopicKind;
use broker::{ClusterInfo, RuntimeTable};
use command::RemotingCommand;
use connection::{AdminConnection, RemotingStream, Security};
pub(crate) use topic::RouteData;
use topic::TopicTable;

/// The topic to which a broker moves half messages that exceeded the status check limit or the log retention.
pub const DISCARDED_TOPIC: &str = "TRANS_CHECK_MAX_TIME_TOPIC";

/// Request codes of RocketMQ 5.
mod request {
    pub const PULL_MESSAGE: i32 = 11;
    pub const QUERY_MESSAGE: i32 = 12;
    pub const QUERY_CONSUMER_OFFSET: i32 = 14;
    pub const UPDATE_CONSUMER_OFFSET: i32 = 15;
    pub const UPDATE_AND_CREATE_TOPIC: i32 = 17;
    pub const GET_ALL_TOPIC_CONFIGS: i32 = 21;
    pub const GET_BROKER_CONFIG: i32 = 26;
    pub const GET_BROKER_RUNTIME_INFO: i32 = 28;
    pub const GET_MAX_OFFSET: i32 = 30;
    pub const GET_MIN_OFFSET: i32 = 31;
    pub const GET_ROUTE_OF_TOPIC: i32 = 105;
    pub const GET_CLUSTER_INFO: i32 = 106;
    pub const UPDATE_AND_CREATE_GROUP: i32 = 200;
    pub const GET_GROUPS: i32 = 201;
    pub const GET_CONSUMERS: i32 = 203;
    pub const DELETE_GROUP: i32 = 207;
    pub const DELETE_TOPIC_IN_BROKER: i32 = 215;
    pub const DELETE_TOPIC_IN_NAME_SERVER: i32 = 216;
    pub const GET_TOPIC_CONFIG: i32 = 351;

    /// A repeat of these requests could move a running group back, or store a message twice.
    pub const UNREPEATABLE: [i32; 1] = [UPDATE_CONSUMER_OFFSET];
}

/// Response codes that need special handling.
mod response {
    pub const SUCCESS: i32 = 0;
    pub const SYSTEM_ERROR: i32 = 1;
    pub const REQUEST_CODE_NOT_SUPPORTED: i32 = 3;
    pub const TOPIC_NOT_EXIST: i32 = 17;
    pub const PULL_NOT_FOUND: i32 = 19;
    pub const PULL_RETRY_IMMEDIATELY: i32 = 20;
    pub const PULL_OFFSET_MOVED: i32 = 21;
    pub const QUERY_NOT_FOUND: i32 = 22;
    pub const CONSUMERS_NOT_ONLINE: i32 = 206;
}

const DEADLINE: Duration = Duration::from_secs(5);

/// Connection settings for [`Admin`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminOptions {
    /// The `host:port` of each name server. They are tried in order.
    pub name_servers: Vec<String>,
    /// The `host:port` of each proxy's remoting listener (port 8080 by default). In cluster mode, only the
    /// proxies know which consumers are connected.
    pub proxies: Vec<String>,
    /// The cluster to manage. `None` means all clusters that the name server knows.
    pub cluster: Option<String>,
    /// Credentials for clusters with access control.
    pub credentials: Option<Credentials>,
    /// The timeout for one call, including connecting.
    pub deadline: Duration,
    /// TLS settings for all of these servers, with no fallback to plain text. With `None`, the access key,
    /// all commands and all fetched messages travel unencrypted.
    pub tls: Option<TlsOptions>,
}

impl AdminOptions {
    /// Creates options without TLS from `host:port` entries separated by semicolons or commas. Returns
    /// [`AdminError::Address`] if the list is empty or an entry is malformed.
    pub fn new(name_servers: &str) -> Result<Self, AdminError> {
        let entries = name_servers.split([';', ',']).map(str::trim).filter(|entry| !entry.is_empty());
        let name_servers: Vec<String> = entries.map(parse_address).collect::<Result<_, _>>()?;
        if name_servers.is_empty() {
            return Err(AdminError::Address { value: String::new() });
        }
        Ok(Self {
            name_servers,
            proxies: Vec::new(),
            cluster: None,
            credentials: None,
            deadline: DEADLINE,
            tls: None,
        })
    }
}

fn parse_address(value: &str) -> Result<String, AdminError> {
    let parsed = value.rsplit_once(':').filter(|(host, port)| {
        !host.is_empty() && !host.contains(['/', '@', ' ']) && port.parse::<u16>().is_ok_and(|port| port > 0)
    });
    // The text before an `@` may be a password that was entered by accident.
    let shown = value.rsplit('@').next().unwrap_or_default();
    parsed.map(|_| value.to_owned()).ok_or_else(|| AdminError::Address { value: shown.to_owned() })
}

/// An admin client. It is cheap to create and holds a connection only during a call.
#[derive(Clone, Debug)]
pub struct Admin {
    options: AdminOptions,
    security: Arc<Security>,
    /// Whether calls use the process's [`lookup`] timeout instead of `options.deadline`, and repeat an unanswered
    /// request if that is safe.
    makes_lookups: bool,
}

impl Admin {
    /// Creates a client without connecting.
    pub fn new(options: AdminOptions) -> Self {
        let security = Arc::new(Security::new(options.tls.clone()));
        Self { options, security, makes_lookups: false }
    }

    /// Gives each call the timeout and the retries of a lookup, in place of the deadline in the options.
    #[must_use]
    pub fn for_lookups(self) -> Self {
        Self { makes_lookups: true, ..self }
    }

    /// Returns the client's options.
    pub const fn options(&self) -> &AdminOptions {
        &self.options
    }

    /// Creates a topic on every master of the cluster. This overwrites the kind and queue count of an
    /// existing topic, so check [`Self::topic`] first if that matters.
    pub async fn create_topic(&self, name: &str, kind: TopicKind, queues: u32) -> Result<(), AdminError> {
        let topic = TopicConfig::new(name, &kind, queues);
        for broker in self.masters().await? {
            self.put_topic(&broker.address, &topic).await?;
        }
        Ok(())
    }

    /// Returns all brokers of the configured cluster, including replicas.
    pub async fn brokers(&self) -> Result<Vec<Broker>, AdminError> {
        let request = RemotingCommand::request(request::GET_CLUSTER_INFO);
        let answer: ClusterInfo = self.query_name_server("for the list of brokers", request).await?;
        let wanted =
            |broker: &Broker| self.options.cluster.as_ref().is_none_or(|name| *name == broker.cluster);
        Ok(answer.brokers().into_iter().filter(wanted).collect())
    }

    /// Returns the masters among [`Self::brokers`], or [`AdminError::NoBroker`] if there are none.
    pub async fn masters(&self) -> Result<Vec<Broker>, AdminError> {
        let mut brokers = self.brokers().await?;
        brokers.retain(|broker| broker.id == 0);
        if brokers.is_empty() {
            return Err(AdminError::NoBroker { cluster: self.options.cluster.clone() });
        }
        Ok(brokers)
    }

    /// Returns a topic's route, or `None` if the name server does not know the topic yet.
    pub async fn route(&self, topic: &str) -> Result<Option<Route>, AdminError> {
        Ok(self.route_data(topic).await?.map(RouteData::route))
    }

    pub(crate) async fn route_data(&self, topic: &str) -> Result<Option<RouteData>, AdminError> {
        let request = RemotingCommand::request(request::GET_ROUTE_OF_TOPIC)
            .with("topic", topic)
            .with("acceptStandardJsonOnly", true);
        let result = self.query_name_server::<RouteData>("for the route of a topic", request).await;
        missing_as_none(result, response::TOPIC_NOT_EXIST)
    }

    /// Returns a topic's config on the broker at `address`, or `None` if the topic does not exist there.
    pub async fn topic(&self, address: &str, name: &str) -> Result<Option<TopicConfig>, AdminError> {
        let request = RemotingCommand::request(request::GET_TOPIC_CONFIG).with("topic", name);
        match self.call_json(address, "for a topic", request).await {
            // RocketMQ 4 can only list all topics.
            Err(error) if error.is_refusal(response::REQUEST_CODE_NOT_SUPPORTED) => {
                let request = RemotingCommand::request(request::GET_ALL_TOPIC_CONFIGS);
                let mut all: TopicTable = self.call_json(address, "for its topics", request).await?;
                Ok(all.topic_config_table.remove(name))
            }
            result => missing_as_none(result, response::TOPIC_NOT_EXIST),
        }
    }

    /// Creates or updates a topic on the broker at `address`. Existing attributes are never removed.
    pub async fn put_topic(&self, address: &str, topic: &TopicConfig) -> Result<(), AdminError> {
        let request = RemotingCommand::request(request::UPDATE_AND_CREATE_TOPIC)
            .with("topic", topic.name.as_str())
            // RocketMQ's built-in template topic.
            .with("defaultTopic", "TBW102")
            .with("readQueueNums", topic.read_queues)
            .with("writeQueueNums", topic.write_queues)
            .with("perm", topic.permission)
            .with("topicFilterType", "SINGLE_TAG")
            .with("topicSysFlag", "0")
            .with("order", topic.order)
            .with("attributes", topic.attributes_added());
        self.call(address, "to create or update a topic", request).await.map(drop)
    }

    /// Deletes a topic and its messages from every master and name server. Succeeds if the topic does not
    /// exist.
    pub async fn delete_topic(&self, name: &str) -> Result<(), AdminError> {
        for broker in self.masters().await? {
            let request = RemotingCommand::request(request::DELETE_TOPIC_IN_BROKER).with("topic", name);
            self.call(&broker.address, "to delete a topic", request).await?;
        }
        for server in &self.options.name_servers {
            let request = RemotingCommand::request(request::DELETE_TOPIC_IN_NAME_SERVER).with("topic", name);
            self.call(server, "to delete a topic", request).await?;
        }
        Ok(())
    }

    /// Returns the configuration of the broker at `address`.
    pub async fn settings(&self, address: &str) -> Result<BrokerSettings, AdminError> {
        const CALL: &str = "for its settings";
        let answer = self.call(address, CALL, RemotingCommand::request(request::GET_BROKER_CONFIG)).await?;
        let text = std::str::from_utf8(&answer.body).map_err(|error| AdminError::Malformed {
            address: address.to_owned(),
            call: CALL,
            reason: error.to_string(),
        })?;
        Ok(BrokerSettings::from_lines(text))
    }

    /// Returns the version and disk usage of the broker at `address`.
    pub async fn runtime(&self, address: &str) -> Result<BrokerRuntime, AdminError> {
        let request = RemotingCommand::request(request::GET_BROKER_RUNTIME_INFO);
        let table: RuntimeTable = self.call_json(address, "for its runtime status", request).await?;
        Ok(table.runtime())
    }

    /// Tries each name server in order until one responds.
    async fn query_name_server<T: DeserializeOwned>(
        &self,
        call: &'static str,
        request: RemotingCommand,
    ) -> Result<T, AdminError> {
        let mut servers: Vec<_> = self.options.name_servers.iter().map(|it| self.connection(it)).collect();
        let (address, answer) = self.send_to_any(&mut servers, call, &request).await?;
        parse_body(address, call, &require_success(address, call, answer)?)
    }

    async fn call_json<T: DeserializeOwned>(
        &self,
        address: &str,
        call: &'static str,
        request: RemotingCommand,
    ) -> Result<T, AdminError> {
        let answer = self.call(address, call, request).await?;
        parse_body(address, call, &answer)
    }

    fn connection<'a>(&'a self, address: &'a str) -> AdminConnection<'a> {
        AdminConnection::to(address, &self.security)
    }

    /// Sends a request and turns any response code other than success into an error.
    async fn call(
        &self,
        address: &str,
        call: &'static str,
        request: RemotingCommand,
    ) -> Result<RemotingCommand, AdminError> {
        self.call_over(&mut self.connection(address), call, request).await
    }

    async fn call_over(
        &self,
        connection: &mut AdminConnection<'_>,
        call: &'static str,
        request: RemotingCommand,
    ) -> Result<RemotingCommand, AdminError> {
        let answer = self.send_over(connection, call, &request).await?;
        require_success(connection.address(), call, answer)
    }

    async fn send(
        &self,
        address: &str,
        call: &'static str,
        request: &RemotingCommand,
    ) -> Result<RemotingCommand, AdminError> {
        self.send_over(&mut self.connection(address), call, request).await
    }

    async fn send_over(
        &self,
        connection: &mut AdminConnection<'_>,
        call: &'static str,
        request: &RemotingCommand,
    ) -> Result<RemotingCommand, AdminError> {
        let (_, answer) = self.send_to_any(std::slice::from_mut(connection), call, request).await?;
        Ok(answer)
    }

    /// Returns the address and the response of the first server that responds. A lookup goes through the servers
    /// several times, so that a silent one cannot use up the time of the others.
    async fn send_to_any<'a>(
        &self,
        servers: &mut [AdminConnection<'a>],
        call: &'static str,
        request: &RemotingCommand,
    ) -> Result<(&'a str, RemotingCommand), AdminError> {
        let request = self.sign(request.clone());
        let is_repeatable = self.makes_lookups && !request::UNREPEATABLE.contains(&request.code);

        let mut tries = Tries::start();
        loop {
            let mut failure = None;
            for server in &mut *servers {
                let limit = if is_repeatable {
                    tries.limit()
                } else if self.makes_lookups {
                    tries.remaining()
                } else {
                    self.options.deadline
                };
                match server.exchange(call, &request, limit).await {
                    Err(error) if error.is_unanswered() => failure = Some(error),
                    answer => return Ok((server.address(), answer?)),
                }
            }

            if !is_repeatable || !tries.retry().await {
                return Err(match failure.expect("there is at least one server") {
                    AdminError::TimedOut { address, call, .. } if self.makes_lookups => {
                        AdminError::TimedOut { address, call, deadline: lookup::timeout() }
                    }
                    error => error,
                });
            }
        }
    }

    /// Returns a new connection on which the server has accepted `request`.
    pub(crate) async fn open_with(
        &self,
        address: &str,
        call: &'static str,
        request: RemotingCommand,
    ) -> Result<Box<dyn RemotingStream>, AdminError> {
        let mut connection = self.connection(address);
        self.call_over(&mut connection, call, request).await?;
        Ok(connection.into_stream().expect("a connection is open after a response"))
    }

    /// Signs a request if the client has credentials.
    pub(crate) fn sign(&self, request: RemotingCommand) -> RemotingCommand {
        match &self.options.credentials {
            Some(credentials) => request.signed(credentials),
            None => request,
        }
    }
}

fn require_success(
    address: &str,
    call: &'static str,
    answer: RemotingCommand,
) -> Result<RemotingCommand, AdminError> {
    if answer.code == response::SUCCESS { Ok(answer) } else { Err(rejection_error(address, call, &answer)) }
}

fn rejection_error(address: &str, call: &'static str, answer: &RemotingCommand) -> AdminError {
    let remark = answer.summary().to_owned();
    AdminError::Refused { address: address.to_owned(), call, code: answer.code, remark }
}

/// Turns a rejection with the response code `missing` into `None`.
fn missing_as_none<T>(result: Result<T, AdminError>, missing: i32) -> Result<Option<T>, AdminError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.is_refusal(missing) => Ok(None),
        Err(error) => Err(error),
    }
}

fn parse_body<T: DeserializeOwned>(
    address: &str,
    call: &'static str,
    answer: &RemotingCommand,
) -> Result<T, AdminError> {
    fastjson::parse(&answer.body).map_err(|reason| AdminError::Malformed {
        address: address.to_owned(),
        call,
        reason,
    })
}

fn read_number_field(
    address: &str,
    call: &'static str,
    answer: &RemotingCommand,
    field: &str,
) -> Result<u64, AdminError> {
    let value = answer.fields.get(field).map(String::as_str);
    value.and_then(|value| value.parse().ok()).ok_or_else(|| AdminError::Malformed {
        address: address.to_owned(),
        call,
        reason: format!("field {field} is {value:?}, expected a whole number"),
    })
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
