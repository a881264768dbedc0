//! RabbitMQ over AMQP 0-9-1.
//!
//! ```text
//! Publish ─► publication ─► channel with confirms ─► Verdict ─► Outcome
//! queue ─► delivery ─► (Message, RabbitMqReceipt) ─► ack or, after its delay, requeue
//! ```
//!
//! - [`RabbitMqDestination`] publishes with confirms. Suspected poison messages use a separate connection.
//! - [`RabbitMqSource`] consumes on its own connection, because a connection that the broker has blocked for
//!   publishing would also delay acknowledgements.
//! - [`Topology`] declares and checks exchanges and queues, using only AMQP.
//! - [`Administration`] serves the operator's commands.
//!
//! Connections reconnect automatically, with jitter. Each new connection has a new incarnation number.

pub mod administration;
mod connection;
mod consumer;
mod denied_keys;
#[cfg(test)]
mod fuzz;
mod mapping;
mod outcome;
pub mod properties;
pub mod publisher;
mod rebinding;
mod requeue;
pub mod resend;
mod server;
mod topology;

pub use administration::Administration;
pub use consumer::{RabbitMqReceipt, RabbitMqSource, SourceOptions};
pub use publisher::{CHANNELS_MAX, DestinationOptions, RabbitMqDestination};
pub use topology::{
    Binding, DeadLetterStrategy, Exchange, ExchangeKind, HeadersBinding, Mistake, Overflow, Queue,
    QueueCounter, QueueKind, Topology, TopologyError, queue_key,
};

/// Connection options and argument types of the AMQP client.
pub use consign_amqp::{
    CONNECTION_TIMEOUT_MAX, ConnectOptions, FieldTable, FieldValue, QueueStatus, TlsOptions, UriError,
};
