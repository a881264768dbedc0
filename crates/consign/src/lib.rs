//! Reliable messaging inside a service: events that are sent if and only if a transaction commits, and consumers that apply
//! each of them once.
//!
//! ```no_run
//! # #[cfg(all(feature = "mysql", feature = "rabbitmq"))]
//! # mod example {
//! use consign::{Consign, HandlerError, NewEvent};
//! use sqlx::{MySql, MySqlPool, Transaction};
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct OrderPaid {
//!     order: i64,
//!     user: i64,
//!     amount: i64,
//! }
//!
//! /// Runs at most once for each order, in the transaction that remembers the order.
//! async fn award(tx: &mut Transaction<'_, MySql>, paid: &OrderPaid) -> Result<(), HandlerError> {
//!     let award = sqlx::query("UPDATE account SET points = points + ? WHERE user = ?");
//!     award.bind(paid.amount).bind(paid.user).execute(&mut **tx).await?;
//!     Ok(())
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let pool = MySqlPool::connect("mysql://shop:secret@localhost/shop").await?;
//!     let consign = Consign::new(&pool)
//!         .rabbitmq("amqp://guest:guest@localhost", "orders")
//!         .consumer("points", "OrderPaid", |paid: &OrderPaid| format!("order:{}:paid", paid.order), award)
//!         .create_tables()
//!         .declare_queues()
//!         .start()
//!         .await?;
//!
//!     // Wherever an order is paid: the order and its event, in one transaction.
//!     let paid = OrderPaid { order: 42, user: 7, amount: 100 };
//!     let mut tx = pool.begin().await?;
//!     sqlx::query("UPDATE purchase_order SET status = 'PAID' WHERE id = ?").bind(42).execute(&mut *tx).await?;
//!     consign.outbox().append(&mut tx, NewEvent::new("OrderPaid", 42, serde_json::to_vec(&paid)?)).await?;
//!     tx.commit().await?;
//!     consign.wakeup().wake();
//!
//!     tokio::signal::ctrl_c().await?;
//!     consign.drain().await;
//!     Ok(())
//! }
//! # }
//! ```
//!
//! `examples/shop.rs` is such a service that runs without any server: `cargo run --release -p consign --example shop`. consign
//! takes pools of sqlx 0.9, which it brings as [`sqlx`]; a service on another version writes the row of an event itself, as
//! services in other languages do, and leaves the relay to the program `consign`.
//!
//! | Feature | brings |
//! |---|---|
//! | `mysql`, `sqlite` | a database: MySQL 8.0.17 and MariaDB 10.6 or later, SQLite |
//! | `rabbitmq`, `rocketmq`, `embedded` | a broker; `embedded` is a queue in a SQLite file |
//! | `http`, `api` | effects at providers; the tower layer of idempotent APIs |
//!
//! All are on by default; `default-features = false` with the two that a service needs spares it the others' dependencies.
//!
//! - [`service`]: all of it with defaults, as above.
//! - [`outbox`]: appending events. [`inbox`]: consumers in Rust, and markers for a loop of your own.
//! - [`relay`]: claims outbox rows, publishes them, settles them. [`consumer`]: runs deliveries through the inbox.
//!   [`adapters`]: the kinds of destination and source.
//! - Beside a relay: [`partitions`] shares an ordered outbox with other relays, [`retention`] forgets old rows, [`faults`] tells
//!   what is wrong with the table, [`opening`] waits for a store that is away, [`wakeup`] tells that something was committed,
//!   [`reload`] brings new settings.
//! - [`effects`]: calls to providers, never repeated on hope. [`once`]: requests to your own API, each run once.
//! - [`metrics`]: what relays and consumers count and measure, for Prometheus or for a page of your own.
//! - [`transaction`]: RocketMQ's messages that go out exactly when a local transaction commits, without an outbox.
//! - [`clock`], [`draw`], [`shutdown`]: what the engines get from the process.
//! - [`mysql`], [`sqlite`], [`embedded`], [`rabbitmq`], [`rocketmq`]: the stores and brokers themselves. [`consign_core`],
//!   [`consign_store`] and [`consign_broker`] have the types that are named more rarely.

#![warn(missing_docs)]

#[cfg(any(feature = "embedded", feature = "rabbitmq", feature = "rocketmq"))]
pub mod adapters;
pub mod clock;
pub mod consumer;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod dialect;
pub mod draw;
#[cfg(all(feature = "http", any(feature = "mysql", feature = "sqlite")))]
pub mod effects;
pub mod faults;
pub mod inbox;
pub mod metrics;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
pub mod once;
pub mod opening;
pub mod outbox;
pub mod partitions;
pub mod relay;
pub mod reload;
pub mod retention;
#[cfg(all(any(feature = "mysql", feature = "sqlite"), any(feature = "embedded", feature = "rabbitmq")))]
pub mod service;
pub mod shutdown;
pub mod transaction;
pub mod wakeup;

#[cfg(feature = "embedded")]
pub use consign_broker::embedded;
#[cfg(feature = "rabbitmq")]
pub use consign_broker::rabbitmq;
#[cfg(feature = "rocketmq")]
pub use consign_broker::rocketmq;
#[cfg(feature = "mysql")]
pub use consign_store::mysql;
#[cfg(feature = "sqlite")]
pub use consign_store::sqlite;
pub use {consign_broker, consign_core, consign_store, sqlx};

#[cfg(any(feature = "mysql", feature = "sqlite"))]
pub use dialect::{Change, Dialect, Supported};
pub use inbox::HandlerError;
pub use outbox::NewEvent;
#[cfg(all(any(feature = "mysql", feature = "sqlite"), any(feature = "embedded", feature = "rabbitmq")))]
pub use service::{Consign, Running};
