//! Management channels, which declare, bind and inspect queues and exchanges, and fetch single messages.
//!
//! Each call sends one AMQP *method*, a protocol command, and waits for its reply. The numbers in errors are AMQP
//! reply codes: 404 is `NOT_FOUND`, 406 `PRECONDITION_FAILED`, and 540 `NOT_IMPLEMENTED`.

use std::sync::Arc;

use crate::command::{ChannelLease, MethodReply};
use crate::consumer::Delivery;
use crate::error::{ChannelError, ChannelId};
use crate::method::{self, MethodId, ServerMethod};
use crate::request::Declaration;
use crate::table::FieldTable;
use crate::wire::TooLong;

impl From<TooLong> for ChannelError {
    fn from(error: TooLong) -> Self {
        Self::Invalid(error.to_string())
    }
}

/// The settings with which an exchange is declared.
#[derive(Clone, Debug, PartialEq)]
pub struct ExchangeDeclaration {
    /// `direct`, `topic`, `fanout`, `headers`, or a type provided by a plugin.
    pub kind: String,
    /// Whether the exchange survives a broker restart.
    pub durable: bool,
    /// Whether the exchange is deleted when its last binding is removed.
    pub auto_delete: bool,
    /// Whether only other exchanges can publish to it.
    pub internal: bool,
    /// Additional arguments, such as `alternate-exchange`.
    pub arguments: FieldTable,
}

impl ExchangeDeclaration {
    /// Returns the declaration of a durable exchange of the given type.
    pub fn durable(kind: impl Into<String>) -> Self {
        Self {
            kind: kind.into(),
            durable: true,
            auto_delete: false,
            internal: false,
            arguments: FieldTable::new(),
        }
    }
}

/// The settings with which a queue is declared.
#[derive(Clone, Debug, PartialEq)]
pub struct QueueDeclaration {
    /// Whether the queue survives a broker restart.
    pub durable: bool,
    /// Whether the queue is private to this connection and deleted when the connection closes.
    pub exclusive: bool,
    /// Whether the queue is deleted when its last consumer disconnects.
    pub auto_delete: bool,
    /// Additional arguments, such as `x-queue-type`.
    pub arguments: FieldTable,
}

impl QueueDeclaration {
    /// Returns the declaration of a durable, non-exclusive queue.
    pub fn durable(arguments: FieldTable) -> Self {
        Self { durable: true, exclusive: false, auto_delete: false, arguments }
    }
}

/// The status of a queue, as reported by the broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueStatus {
    /// The queue's name, which the broker generates if the declared name was empty.
    pub name: String,
    /// The number of messages that are ready for delivery.
    pub messages: u32,
    pub consumers: u32,
}

/// A management channel. An error such as 404 closes it: later calls return the same
/// [`ChannelError::Closed`], and the caller must open a new channel.
///
/// Dropping a call's future is safe, but the request may still take effect. Calls have no timeout. Heartbeats
/// detect a broken connection, and the caller must add a timeout for a slow broker.
#[derive(Debug)]
pub struct Channel {
    lease: Arc<ChannelLease>,
}

// The flags that several methods have. Each method lists its flags in the order of the AMQP specification.
/// Declares the object, instead of only checking that it exists.
const NOT_PASSIVE: bool = false;
const PASSIVE: bool = true;
/// Leaves `no-wait` unset, so that the broker replies.
const WANT_REPLY: bool = false;
/// Leaves `no-ack` unset.
const MANUAL_ACK: bool = false;
/// A passive declaration ignores the three flags between these two.
const PASSIVE_FLAGS: [bool; 5] = [PASSIVE, false, false, false, WANT_REPLY];

impl Channel {
    pub(crate) fn new(lease: ChannelLease) -> Self {
        Self { lease: Arc::new(lease) }
    }

    /// Returns the channel's id.
    pub fn id(&self) -> ChannelId {
        self.lease.id
    }

    /// Returns why the channel closed, or `None` while it is open.
    pub fn ended(&self) -> Option<ChannelError> {
        self.lease.ended()
    }

    /// Declares an exchange; fails with 406 if it exists and differs.
    pub async fn exchange_declare(
        &self,
        name: &str,
        declaration: &ExchangeDeclaration,
    ) -> Result<(), ChannelError> {
        let flags =
            [NOT_PASSIVE, declaration.durable, declaration.auto_delete, declaration.internal, WANT_REPLY];
        let names = [("exchange", name), ("exchange type", &declaration.kind)];
        let id = method::EXCHANGE_DECLARE;
        self.call_method(
            id,
            &names,
            Some(&flags),
            Some(&declaration.arguments),
            &[method::EXCHANGE_DECLARE_OK],
        )
        .await
        .map(drop)
    }

    /// Checks that an exchange exists, without comparing its settings. Fails with 404 if it does not.
    pub async fn exchange_declare_passive(&self, name: &str) -> Result<(), ChannelError> {
        let names = [("exchange", name), ("exchange type", "")];
        let id = method::EXCHANGE_DECLARE;
        self.call_method(
            id,
            &names,
            Some(&PASSIVE_FLAGS),
            Some(&FieldTable::new()),
            &[method::EXCHANGE_DECLARE_OK],
        )
        .await
        .map(drop)
    }

    /// Deletes an exchange; with `if_unused` fails with 406 while it has bindings.
    pub async fn exchange_delete(&self, name: &str, if_unused: bool) -> Result<(), ChannelError> {
        let names = [("exchange", name)];
        let flags = [if_unused, WANT_REPLY];
        self.call_method(method::EXCHANGE_DELETE, &names, Some(&flags), None, &[method::EXCHANGE_DELETE_OK])
            .await
            .map(drop)
    }

    /// Binds exchange `destination` to exchange `source`.
    pub async fn exchange_bind(
        &self,
        destination: &str,
        source: &str,
        routing_key: &str,
        arguments: &FieldTable,
    ) -> Result<(), ChannelError> {
        let names = [("destination", destination), ("source", source), ("routing_key", routing_key)];
        let expects = &[method::EXCHANGE_BIND_OK];
        self.call_method(method::EXCHANGE_BIND, &names, Some(&[WANT_REPLY]), Some(arguments), expects)
            .await
            .map(drop)
    }

    /// Declares a queue; fails with 406 if it exists and differs. An empty name lets the broker choose.
    pub async fn queue_declare(
        &self,
        name: &str,
        declaration: &QueueDeclaration,
    ) -> Result<QueueStatus, ChannelError> {
        let flags =
            [NOT_PASSIVE, declaration.durable, declaration.exclusive, declaration.auto_delete, WANT_REPLY];
        self.queue_status(name, &flags, &declaration.arguments).await
    }

    /// Returns a queue's status, without comparing its settings. Fails with 404 if the queue does not exist.
    pub async fn queue_declare_passive(&self, name: &str) -> Result<QueueStatus, ChannelError> {
        self.queue_status(name, &PASSIVE_FLAGS, &FieldTable::new()).await
    }

    async fn queue_status(
        &self,
        name: &str,
        flags: &[bool],
        arguments: &FieldTable,
    ) -> Result<QueueStatus, ChannelError> {
        let names = [("queue", name)];
        let expects = &[method::QUEUE_DECLARE_OK];
        let reply =
            self.call_method(method::QUEUE_DECLARE, &names, Some(flags), Some(arguments), expects).await?;
        match reply.method {
            ServerMethod::QueueDeclareOk { queue, messages, consumers } => {
                Ok(QueueStatus { name: queue, messages, consumers })
            }
            other => Err(unexpected_reply(&other)),
        }
    }

    /// Binds a queue to an exchange.
    pub async fn queue_bind(
        &self,
        queue: &str,
        exchange: &str,
        routing_key: &str,
        arguments: &FieldTable,
    ) -> Result<(), ChannelError> {
        let names = [("queue", queue), ("exchange", exchange), ("routing_key", routing_key)];
        let expects = &[method::QUEUE_BIND_OK];
        self.call_method(method::QUEUE_BIND, &names, Some(&[WANT_REPLY]), Some(arguments), expects)
            .await
            .map(drop)
    }

    /// Removes a binding of a queue. Succeeds if the binding does not exist.
    pub async fn queue_unbind(
        &self,
        queue: &str,
        exchange: &str,
        routing_key: &str,
        arguments: &FieldTable,
    ) -> Result<(), ChannelError> {
        let names = [("queue", queue), ("exchange", exchange), ("routing_key", routing_key)];
        let expects = &[method::QUEUE_UNBIND_OK];
        self.call_method(method::QUEUE_UNBIND, &names, None, Some(arguments), expects).await.map(drop)
    }

    /// Drops all ready messages of a queue and returns how many there were.
    pub async fn queue_purge(&self, name: &str) -> Result<u32, ChannelError> {
        let names = [("queue", name)];
        let expects = &[method::QUEUE_PURGE_OK];
        let reply = self.call_method(method::QUEUE_PURGE, &names, Some(&[WANT_REPLY]), None, expects).await?;
        message_count(&reply)
    }

    /// Deletes a queue and returns the number of deleted messages. Fails with 406 if `if_unused` is set and
    /// the queue has consumers, or if `if_empty` is set and it has messages. Quorum queues support neither
    /// flag, and `RabbitMQ` then closes the whole connection with 540.
    pub async fn queue_delete(
        &self,
        name: &str,
        if_unused: bool,
        if_empty: bool,
    ) -> Result<u32, ChannelError> {
        let names = [("queue", name)];
        let flags = [if_unused, if_empty, WANT_REPLY];
        let expects = &[method::QUEUE_DELETE_OK];
        let reply = self.call_method(method::QUEUE_DELETE, &names, Some(&flags), None, expects).await?;
        message_count(&reply)
    }

    /// Fetches one message from a queue, if there is one. The message must be acknowledged like any delivery.
    pub async fn get(&self, queue: &str) -> Result<Option<Delivery>, ChannelError> {
        let names = [("queue", queue)];
        let expects = &[method::BASIC_GET_OK, method::BASIC_GET_EMPTY];
        let reply = self.call_method(method::BASIC_GET, &names, Some(&[MANUAL_ACK]), None, expects).await?;
        match (reply.method, reply.content) {
            (ServerMethod::GetOk(origin), Some(content)) => {
                Ok(Some(Delivery::new(Arc::clone(&self.lease), origin, &content)))
            }
            _ => Ok(None),
        }
    }

    /// Sends a method with its names, flags and arguments, and waits for one of the replies in `expects`.
    async fn call_method(
        &self,
        id: MethodId,
        names: &[(&'static str, &str)],
        flags: Option<&[bool]>,
        arguments: Option<&FieldTable>,
        expects: &'static [MethodId],
    ) -> Result<MethodReply, ChannelError> {
        let channel = self.lease.id.number;
        let frame = Declaration { channel, id, names, flags, arguments }.encode()?;
        self.lease.call(frame, expects, None).await
    }
}

fn message_count(reply: &MethodReply) -> Result<u32, ChannelError> {
    match &reply.method {
        ServerMethod::Counted { messages, .. } => Ok(*messages),
        other => Err(unexpected_reply(other)),
    }
}

/// Indicates a bug in this crate: the session only accepts the reply methods that the caller listed.
fn unexpected_reply(method: &ServerMethod) -> ChannelError {
    ChannelError::Closed { code: 0, text: format!("unexpected reply method {}", method.id()) }
}
