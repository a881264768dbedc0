//! Sends messages over the gRPC protocol of RocketMQ 5, through the *proxies* in front of the brokers.
//!
//! A send gets the topic's brokers and proxies (its *route*) from the `ClientSession`, and uses the first proxy that it
//! can reach. If the route seems outdated, the send evicts it from the cache.
//!
//! `transaction` adds *half messages*, which stay hidden until they are committed. The broker asks for the result
//! of an unresolved one, an *orphan*, with a status check.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::{Mutex, mpsc, watch};
use tokio::time::Instant;

use crate::code::Code;
use crate::error::{CallError, StartError};
use crate::generated::messages::settings::PubSub;
use crate::generated::messages::{
    ClientType, Publishing, SendMessageRequest, SendMessageResponse, SendResultEntry,
};
use crate::identity::{ClientIdentity, resource};
use crate::message::{Kind, Message, MessageForm};
use crate::options::{Address, Options};
use crate::readiness::Readiness;
use crate::route::TopicRoute;
use crate::session::{ClientRole, ClientSession, Recovered};
use crate::status::check;
use crate::transport::ProxyLink;

mod transaction;

pub use transaction::{EndSent, Half, Orphan, Orphans, Resolution};

/// Maximum number of queued transaction status checks. The broker repeats any that are dropped.
const ORPHANS_MAX: usize = 1024;
/// The largest body that this client announces to the proxy, which enforces its own limit.
const BODY_BYTES_MAX: i32 = 4 << 20;

/// Confirms that the broker stored a message according to its flush and replication settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The id that the caller gave the message.
    pub message_id: String,
    /// The offset in the queue. The protocol does not identify the queue.
    pub offset: i64,
    /// The handle for recalling a delayed message.
    pub recall_handle: Option<String>,
    /// The proxy that accepted the message.
    pub endpoint: Address,
}

/// A producer. Clones share one session, which ends with [`close`](Self::close) or when the last clone is
/// dropped.
///
/// If a proxy is unreachable, the producer tries another. A request that may have been sent is never retried.
#[derive(Clone)]
pub struct Producer {
    session: Arc<ClientSession>,
    orphans: Arc<Mutex<mpsc::Receiver<Recovered>>>,
}

impl Producer {
    /// Starts a producer on the current tokio runtime. It connects in the background, so an unavailable proxy
    /// does not delay the start. See [`readiness`](Self::readiness).
    ///
    /// The producer may receive status checks for any half message in `topics`, because the broker treats the
    /// topic as the producer group.
    pub async fn start(
        options: &Options,
        topics: impl IntoIterator<Item = String>,
    ) -> Result<Self, StartError> {
        let identity = Arc::new(ClientIdentity::new(options)?);
        let topics: BTreeSet<String> = topics.into_iter().collect();
        let publishing = Publishing {
            topics: topics.iter().map(|topic| resource(topic)).collect(),
            max_body_size: BODY_BYTES_MAX,
            validate_message_type: true,
        };
        let (orphans, recovered) = mpsc::channel(ORPHANS_MAX);
        let role = ClientRole {
            client_type: ClientType::Producer,
            pub_sub: PubSub::Publishing(publishing),
            group: None,
            topics: topics.into_iter().collect(),
            orphans: Some(orphans),
        };
        let session = ClientSession::start(options, identity, role).await?;
        Ok(Self { session: Arc::new(session), orphans: Arc::new(Mutex::new(recovered)) })
    }

    /// Returns the id that identifies this producer to the proxies.
    pub fn client_id(&self) -> &str {
        self.session.shared().identity.client_id()
    }

    /// Watches whether this producer is registered with a proxy.
    pub fn readiness(&self) -> watch::Receiver<Readiness> {
        self.session.shared().readiness()
    }

    /// Returns a topic's cached route. Only the routes of the topics given to [`start`](Self::start) are refreshed
    /// every 30 seconds. Any other stays cached until a send finds it unusable.
    pub async fn route(&self, topic: &str, deadline: Instant) -> Result<TopicRoute, CallError> {
        Ok(self.session.shared().route(topic, deadline).await?.summary())
    }

    /// Sends one message. If the future is dropped, the message may or may not have been sent.
    pub async fn send(&self, message: Message, deadline: Instant) -> Result<Receipt, CallError> {
        let message_id = message.message_id.clone();
        let (entry, link) = self.send_one(message, MessageForm::Whole, deadline).await?;
        check(entry.status.as_ref())?;
        Ok(build_receipt(message_id, &entry, &link))
    }

    /// Sends several messages in one request and returns their results in input order.
    ///
    /// The broker stores the batch atomically in one queue, at consecutive offsets, and the proxy returns one
    /// status for all messages (`SendMessageActivity` and `LocalMessageService` in apache/rocketmq).
    ///
    /// Nothing is sent unless all messages have the same topic and [`Kind::Normal`]. The proxy would ignore
    /// the message group of a batch (apache/rocketmq#10924).
    pub async fn send_many(
        &self,
        messages: Vec<Message>,
        deadline: Instant,
    ) -> Vec<Result<Receipt, CallError>> {
        let count = messages.len();
        let Some(topic) = messages.first().map(|message| message.topic.clone()) else { return Vec::new() };
        if messages.iter().any(|message| message.topic != topic || message.kind != Kind::Normal) {
            let text = "all messages in a batch must have the same topic, no message group and no delay";
            return vec![Err(CallError::not_sent(text)); count];
        }

        let identity = &self.session.shared().identity;
        let ids: Vec<String> = messages.iter().map(|message| message.message_id.clone()).collect();
        let messages =
            messages.into_iter().map(|message| message.into_wire(identity, MessageForm::Whole)).collect();
        let (entries, link) =
            match self.request(&topic, None, SendMessageRequest { messages }, deadline).await {
                Ok(answer) => answer,
                Err(error) => return vec![Err(error); count],
            };

        let result = |entry: &SendResultEntry, id, position| {
            check(entry.status.as_ref())?;
            let offset = entry.offset.saturating_add(position);
            Ok(Receipt { offset, ..build_receipt(id, entry, &link) })
        };
        match entries.as_slice() {
            // One entry stands for the whole batch, and has the offset of its first message.
            [entry] => ids.into_iter().zip(0..).map(|(id, index)| result(entry, id, index)).collect(),
            entries if entries.len() == count => {
                ids.into_iter().zip(entries).map(|(id, entry)| result(entry, id, 0)).collect()
            }
            entries => {
                let text = format!("the response has {} entries for a batch of {count}", entries.len());
                vec![Err(CallError::unknown(text)); count]
            }
        }
    }

    async fn send_one(
        &self,
        message: Message,
        stage: MessageForm,
        deadline: Instant,
    ) -> Result<(SendResultEntry, Arc<ProxyLink>), CallError> {
        let topic = message.topic.clone();
        let group = match &message.kind {
            Kind::Fifo { group } => Some(group.clone()),
            Kind::Normal | Kind::Delay { .. } => None,
        };
        let wire = message.into_wire(&self.session.shared().identity, stage);
        let request = SendMessageRequest { messages: vec![wire] };
        let (entries, link) = self.request(&topic, group.as_deref(), request, deadline).await?;
        let count = entries.len();
        match <[SendResultEntry; 1]>::try_from(entries) {
            Ok([entry]) => Ok((entry, link)),
            Err(_) => {
                Err(CallError::unknown(format!("the response has {count} entries for a single message")))
            }
        }
    }

    /// Sends the request and returns the response entries. Only these, not the overall status, give each
    /// message's result.
    async fn request(
        &self,
        topic: &str,
        group: Option<&str>,
        request: SendMessageRequest,
        deadline: Instant,
    ) -> Result<(Vec<SendResultEntry>, Arc<ProxyLink>), CallError> {
        let shared = self.session.shared();
        let route = shared.route(topic, deadline).await?;
        let addresses = route.writable_for(group);
        if addresses.is_empty() {
            shared.evict_route(topic);
            let message = format!("topic {topic} has no writable queue");
            return Err(CallError::Answered { code: Code::FORBIDDEN, message });
        }

        let mut failure = CallError::not_sent(format!("topic {topic} has no proxy"));
        for link in addresses.iter().map(|address| shared.link(address)) {
            match link.call(request.clone(), deadline).await {
                Ok(response) => {
                    let answer = take_entries(response);
                    if answer.as_ref().is_err_and(|error| error.code() == Some(Code::TOPIC_NOT_FOUND)) {
                        shared.evict_route(topic);
                    }
                    return answer.map(|entries| (entries, link));
                }
                // The request was not sent, so it is safe to try another proxy.
                Err(error @ CallError::NotSent { .. }) => failure = error,
                Err(error) => return Err(error),
            }
        }

        shared.evict_route(topic);
        Err(failure)
    }

    /// Stops the background tasks and unregisters from the proxies. Calls in progress continue.
    pub async fn close(&self) {
        self.session.close().await;
    }
}

/// Returns the response's entries, or the overall error if there are none.
fn take_entries(response: SendMessageResponse) -> Result<Vec<SendResultEntry>, CallError> {
    if response.entries.is_empty() {
        check(response.status.as_ref())?;
        return Err(CallError::unknown("the response has no entries"));
    }
    Ok(response.entries)
}

/// Builds a receipt with the caller's message id, because a batch's entry carries a different id.
fn build_receipt(message_id: String, entry: &SendResultEntry, link: &ProxyLink) -> Receipt {
    Receipt {
        message_id,
        offset: entry.offset,
        recall_handle: Some(entry.recall_handle.clone()).filter(|handle| !handle.is_empty()),
        endpoint: link.address().clone(),
    }
}
