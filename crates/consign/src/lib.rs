//! A transactional outbox and idempotent consumer for PostgreSQL, MySQL, MariaDB and SQLite.
//!
//! A service cannot atomically update its database and publish to a message broker. If it crashes between the
//! two, it loses the message or announces a change that never committed. Two patterns solve this:
//!
//! - With a **transactional outbox**, the service inserts the event into a table, in the same transaction as
//!   its business data. A background *relay* publishes the committed rows and retries until the broker
//!   confirms them. No event is lost, but an event may be delivered more than once.
//! - An **idempotent consumer** makes those duplicates harmless. It records a *business key*, such as
//!   `order:42:paid`, in the same transaction as its own changes, and skips messages whose key is already
//!   recorded. This deduplication record is called a *marker*.
//!
//! ```text
//! your transaction ─► outbox table ─► relay ─► broker ─► consumer ─► marker and changes in one transaction
//! ```
//!
//! To try it without a server, run `cargo run --release -p consign --example shop`.
//!
//! # Run a relay
//!
//! [`Consign`] starts the relay as a background task. Several instances of a service can run it at once.
//! The examples use a `MySqlPool`; a `PgPool` or a `SqlitePool` works the same way.
//!
//! **By default, events are published in no particular order.** This example keeps the order with
//! [`exclusive`](Consign::exclusive). On SQLite, use [`RelaySettings::ordered`](relay::RelaySettings::ordered) instead.
//!
//! ```no_run
//! # #[cfg(all(feature = "mysql", feature = "rabbitmq"))]
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let pool = sqlx::MySqlPool::connect("mysql://shop:secret@localhost/shop").await?;
//! let mut consign = consign::Consign::new(&pool)
//!     .rabbitmq("amqp://guest:guest@localhost", "orders") // the routing key is the event type
//!     .create_tables()
//!     .declare_queues()
//!     .start()
//!     .await?;
//!
//! tokio::select! {
//!     signal = tokio::signal::ctrl_c() => signal?,
//!     halted = consign.halted() => return Err(halted.into()), // also passes on a panic of the relay
//! }
//! consign.drain().await; // finishes the publishes that are in flight
//! # Ok(())
//! # }
//! ```
//!
//! # Append an event
//!
//! Pass your own transaction to the outbox. The event is published only if that transaction commits.
//! [`NewEvent::json`] builds an event from a `Serialize` value.
//!
//! ```no_run
//! # #[cfg(all(feature = "mysql", feature = "rabbitmq"))]
//! # async fn example(pool: sqlx::MySqlPool, consign: consign::Running<sqlx::MySql>) -> Result<(), Box<dyn std::error::Error>> {
//! use consign::NewEvent;
//!
//! let mut tx = pool.begin().await?;
//! sqlx::query("UPDATE purchase_order SET status = 'PAID' WHERE id = ?").bind(42).execute(&mut *tx).await?;
//! // The event type, the id of the order that it is about (the "aggregate"), and the payload.
//! let mut event = NewEvent::new("OrderPaid", 42, r#"{"order":42,"user":7,"amount":100}"#);
//! event.aggregate.kind = Some("order".into()); // so that order 42 and user 42 are two aggregates
//! consign.outbox().append(&mut tx, event).await?;
//! tx.commit().await?;
//! consign.wakeup().wake(); // optional: publish now instead of at the next poll
//! # Ok(())
//! # }
//! ```
//!
//! # Consume idempotently
//!
//! A consumer has a name, an event type, a function that returns the business key, and a handler. consign
//! inserts the marker, runs the handler in the same transaction, commits, and only then acknowledges the
//! message. The handler's changes are therefore committed at most once per key, for as long as the marker is
//! kept. If the handler fails, its transaction is rolled back and the message is retried.
//!
//! ```no_run
//! # #[cfg(all(feature = "mysql", feature = "rabbitmq"))]
//! # mod example {
//! use consign::{Consign, HandlerError};
//! use sqlx::{MySql, Transaction};
//!
//! #[derive(serde::Deserialize)]
//! struct OrderPaid {
//!     order: i64,
//!     user: i64,
//!     amount: i64,
//! }
//!
//! async fn award(tx: &mut Transaction<'_, MySql>, paid: &OrderPaid) -> Result<(), HandlerError> {
//!     let update = sqlx::query("UPDATE account SET points = points + ? WHERE user = ?");
//!     update.bind(paid.amount).bind(paid.user).execute(&mut **tx).await?;
//!     Ok(())
//! }
//!
//! # async fn example(pool: sqlx::MySqlPool) -> Result<(), Box<dyn std::error::Error>> {
//! let consign = Consign::new(&pool)
//!     .rabbitmq("amqp://guest:guest@localhost", "orders")
//!     .consumer("points", "OrderPaid", |paid: &OrderPaid| format!("order:{}:paid", paid.order), award)
//!     .create_tables()
//!     .declare_queues()
//!     .start()
//!     .await?;
//! # Ok(())
//! # }
//! # }
//! ```
//!
//! For a handler that needs settings or appends a follow-up event, use [`Consign::consumer_with_state`].
//! `examples/order_api.rs` is a complete service on axum.
//!
//! # Cargo features
//!
//! All of these are on by default, except `kafka`, `aws` and `filter`. For fewer dependencies, set `default-features = false`
//! and enable one database and one broker. [`Consign`] needs `rabbitmq`, `rocketmq`, `kafka` or `embedded`.
//!
//! | Feature | Enables |
//! |---|---|
//! | `postgres` | PostgreSQL 14 or later |
//! | `mysql` | MySQL 8.0.17 or later, and MariaDB 10.6 or later |
//! | `sqlite` | SQLite |
//! | `rabbitmq` | RabbitMQ |
//! | `rocketmq` | RocketMQ |
//! | `kafka` | Kafka, and the module `kafka`. It compiles librdkafka and links OpenSSL |
//! | `aws` | Amazon SQS and SNS: pass an `aws::AwsBroker` to [`Consign::custom_broker`]. It compiles the AWS SDK |
//! | `embedded` | A queue in a SQLite file, instead of a broker |
//! | `http` | Delivering events as HTTP calls |
//! | `api` | The tower layer for idempotent HTTP APIs |
//! | `filter` | The module `filter`, with a Redis cache for [`Consign::duplicate_filter`] |
//!
//! consign uses sqlx 0.9 and re-exports it as [`sqlx`]. A service on another sqlx version can insert outbox
//! rows with plain SQL and run the `consign` binary as its relay, as services in other languages do.
//!
//! # Modules
//!
//! | To | Use |
//! |---|---|
//! | Run a relay and consumers with defaults | [`service`] |
//! | Append events, and wake the relay | [`outbox`], [`wakeup`] |
//! | Write consumers, or deduplicate in your own consumer loop | [`inbox`] |
//! | Name and match errors | [`error`] |
//! | Test your consumers without a broker | [`testing`] |
//! | Make your HTTP API idempotent | [`idempotency`] |
//! | Call webhooks and payment APIs | [`effects`] |
//! | Send RocketMQ transactional messages, without an outbox | [`transaction`] |
//! | Publish to a destination or broker of your own | [`custom`] |
//! | Export metrics | [`metrics`] |
//! | Change the settings of the relay, a consumer or the purge | [`relay`], [`consumer`], [`retention`] |
//! | Stop a background task that you have started yourself | [`shutdown`] |
//! | Name a database's types, or create its tables | [`postgres`], [`mysql`], [`sqlite`] |

#![warn(missing_docs)]

mod backends;
pub mod consumer;
pub mod custom;
mod dialect;
#[cfg(feature = "http")]
pub mod effects;
pub mod error;
pub mod idempotency;
pub mod inbox;
pub mod metrics;
pub mod outbox;
pub mod relay;
pub mod retention;
#[cfg(any(feature = "embedded", feature = "kafka", feature = "rabbitmq", feature = "rocketmq"))]
pub mod service;
pub mod shutdown;
#[cfg(any(feature = "embedded", feature = "kafka", feature = "rabbitmq", feature = "rocketmq"))]
pub mod testing;
pub mod transaction;
pub mod wakeup;

// An item that is hidden from the documentation is no API. It is public only because the binary runs the same code.
#[doc(hidden)]
#[cfg(any(feature = "embedded", feature = "kafka", feature = "rabbitmq", feature = "rocketmq"))]
pub mod adapters;
#[doc(hidden)]
pub mod clock;
#[doc(hidden)]
pub mod draw;
#[doc(hidden)]
pub mod faults;
#[doc(hidden)]
pub mod group;
#[doc(hidden)]
pub mod opening;
#[doc(hidden)]
pub mod partitions;
#[doc(hidden)]
pub mod pause;
#[doc(hidden)]
pub mod problems;
#[doc(hidden)]
pub mod reload;

#[cfg(feature = "aws")]
pub use backends::aws;
#[cfg(feature = "filter")]
pub use backends::filter;
#[cfg(feature = "kafka")]
pub use backends::kafka;
#[cfg(feature = "mysql")]
pub use backends::mysql;
#[cfg(feature = "postgres")]
pub use backends::postgres;
#[cfg(feature = "sqlite")]
pub use backends::sqlite;
pub use dialect::{Change, ChangeWithState, Dialect, Supported};
pub use error::StoreError;
pub use inbox::HandlerError;
pub use outbox::NewEvent;
#[cfg(any(feature = "embedded", feature = "kafka", feature = "rabbitmq", feature = "rocketmq"))]
pub use service::{Consign, Running};
pub use sqlx;
