//! RocketMQ transactional messages: consumers receive a message only if your local transaction commits.
//!
//! The producer first sends a *half message*, which the broker hides from consumers. It then inserts a
//! *marker* row in the local transaction, commits, and reports the result to the broker.
//!
//! ```no_run
//! # use consign::transaction::{BeginError, CommitFailed, HalfMessages, LocalMarkers, TransactionMessage, TransactionProducer};
//! # async fn example<M, H>(pool: sqlx::MySqlPool, producer: TransactionProducer<M, H>) -> Result<(), Box<dyn std::error::Error>>
//! # where M: LocalMarkers<Database = sqlx::MySql> + 'static, H: HalfMessages + 'static {
//! let message = TransactionMessage::new("orders", "OrderPaid", r#"{"orderId":42,"userId":7,"amount":100}"#);
//! let prepared = producer.begin(message).await?;          // sends the half message
//! let mut tx = pool.begin().await?;
//! let marked = prepared.mark(&mut tx).await?;             // inserts the marker
//! sqlx::query("UPDATE purchase_order SET status = 'PAID' WHERE id = ?").bind(42).execute(&mut *tx).await?;
//! marked.commit(tx).await?;                               // commits, then notifies the broker
//! # Ok(())
//! # }
//! ```
//!
//! If that report is lost, the broker sends a *check-back*, which [`service`] answers from the markers. The
//! service also resends lost messages and purges old markers. At least one process with access to the
//! database must run it: `consign run` or `consign relay` with `[transaction]`, or your own program:
//!
//! ```no_run
//! use std::sync::Arc;
//!
//! use consign::shutdown::shutdown;
//! use consign::transaction::service::{ServiceSettings, TransactionService};
//! use consign::transaction::{
//!     MarkerKeeping, MySqlDatabase, MySqlMarkers, MySqlOptions, RocketMqAdmin, RocketMqAdminOptions, RocketMqHalves,
//!     RocketMqLedger, RocketMqOptions, Spans, StoreName, TransactionProducer,
//! };
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let database = MySqlDatabase::connect(&MySqlOptions::new("mysql://app:secret@db/shop")).await?;
//! let markers = MySqlMarkers::new(database, StoreName::new("orders-db")?, MarkerKeeping::default());
//! let proxy: RocketMqOptions = "rocketmq://access:secret@mq:8081".parse()?;
//!
//! // A connection that declares no topic receives no check-backs.
//! let halves = RocketMqHalves::start(&proxy, [], None).await?;
//! let producer = TransactionProducer::new(markers.clone(), Arc::new(halves), Spans::default());
//!
//! // A connection that declares a topic must answer the check-backs for all its half messages.
//! let halves = Arc::new(RocketMqHalves::start(&proxy, ["orders".to_owned()], None).await?);
//! let brokers = RocketMqAdmin::new(RocketMqAdminOptions::new("name-server:9876")?);
//! let service = TransactionService {
//!     markers,
//!     broker: Arc::clone(&halves),
//!     ledger: Some(RocketMqLedger::new(brokers)),
//!     settings: ServiceSettings::default(),
//! };
//! let (trigger, stop) = shutdown();
//! let answering = tokio::spawn(service.run(stop));
//! // On shutdown:
//! trigger.request();
//! answering.await?;
//! halves.close().await;
//! # drop(producer);
//! # Ok(())
//! # }
//! ```

mod dates;
mod producer;
pub mod service;

#[cfg(feature = "rocketmq")]
pub use consign_broker::rocketmq::{
    Admin as RocketMqAdmin, AdminOptions as RocketMqAdminOptions, Options as RocketMqOptions, RocketMqHalves,
    RocketMqLedger,
};
pub use consign_core::transaction::half::{EndLost, HalfError, HalfMessages};
pub use consign_core::transaction::local::MarkError;
pub use consign_core::transaction::message::{
    InvalidMessage, InvalidStoreName, StoreName, TransactionKey, TransactionMessage,
};
pub use consign_core::transaction::repair::LedgerError;
pub use consign_core::transaction::{InvalidSpans, Spans};
#[cfg(feature = "mysql")]
pub use consign_store::mysql::{
    Database as MySqlDatabase, Options as MySqlOptions, TransactionMarkers as MySqlMarkers,
};
#[cfg(feature = "postgres")]
pub use consign_store::postgres::{
    Database as PostgresDatabase, Options as PostgresOptions, TransactionMarkers as PostgresMarkers,
};
#[cfg(feature = "sqlite")]
pub use consign_store::sqlite::{Database as SqliteDatabase, TransactionMarkers as SqliteMarkers};
pub use consign_store::transaction::{LocalMarkers, MarkerKeeping, MessageCopy};
pub use producer::{BeginError, CommitFailed, CommitSent, Marked, Prepared, RunError, TransactionProducer};
