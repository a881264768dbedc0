//! A small AMQP 0-9-1 client for tokio, with publisher confirms and consumers.
//!
//! Other Rust clients attach a returned message to whichever confirm arrives next. Here every publish gets
//! its own [`Verdict`], and [`Verdict::Acked`] means that the broker confirmed this publish and returned no
//! message with its id.
//!
//! Each [`Connection`] has one task that owns the socket. [`Channel`], [`Publisher`], [`Consumer`] and
//! [`DeliveryHandle`] send commands to it. The client never reconnects or retries: when a connection ends,
//! all pending calls fail, and the caller opens a new connection with a new incarnation number.
//!
//! Modules: `connection` does the I/O, `session` and `confirms` hold the protocol state, and `frame`,
//! `method`, `request`, `properties` and `wire` encode and decode.
//!
//! ```no_run
//! use std::time::Duration;
//! use consign_amqp::{ConnectOptions, Connection, Properties, Publication, Verdict};
//! use tokio::time::Instant;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let options: ConnectOptions = "amqp://guest:guest@localhost/".parse()?;
//! let connection = Connection::open(&options).await?;
//! let publisher = connection.open_publisher().await?;
//! let publication = Publication {
//!     exchange: "orders".to_owned(),
//!     routing_key: "order.paid".to_owned(),
//!     properties: Properties { message_id: Some("e-1".to_owned()), delivery_mode: Some(2), ..Properties::default() },
//!     body: "{}".into(),
//! };
//! match publisher.publish(publication, Instant::now() + Duration::from_secs(15)).await {
//!     Verdict::Acked { tag } => println!("confirmed with tag {tag}"),
//!     verdict => println!("not confirmed: {verdict:?}"),
//! }
//! # Ok(())
//! # }
//! ```

mod channel;
mod command;
mod confirms;
mod connection;
mod consumer;
mod error;
mod frame;
#[cfg(test)]
mod fuzz;
mod method;
mod options;
mod properties;
mod publisher;
mod request;
mod session;
mod table;
mod verdict;
mod wire;

pub use channel::{Channel, ExchangeDeclaration, QueueDeclaration, QueueStatus};
pub use connection::{Connection, ServerInfo};
pub use consumer::{ConsumeOptions, Consumer, Delivery, DeliveryHandle, DeliveryId, HandleLost};
pub use error::{ChannelError, ChannelId, CloseReason, ClosedBy, ConnectError, ConsumerEnd};
pub use options::{CONNECTION_TIMEOUT_MAX, ConnectOptions, TlsOptions, UriError};
pub use properties::{Properties, UndecodableProperties};
pub use publisher::{Publication, Publisher};
pub use table::{FieldTable, FieldValue};
pub use verdict::{NotSent, Verdict};
