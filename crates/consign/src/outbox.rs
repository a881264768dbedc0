//! Appends events to the outbox inside your own transaction.
//!
//! An outbox needs no running relay. Create it once, and clone it where you need it.
//!
//! ```no_run
//! # async fn example(pool: sqlx::MySqlPool) -> Result<(), Box<dyn std::error::Error>> {
//! use consign::outbox::{MySqlDatabase, MySqlOutbox, NewEvent, OutboxMapping};
//!
//! let outbox = MySqlOutbox::new(MySqlDatabase::beside(&pool), OutboxMapping::default(), "shop");
//!
//! let mut tx = pool.begin().await?;
//! sqlx::query("UPDATE purchase_order SET status = 'PAID' WHERE id = ?").bind(42).execute(&mut *tx).await?;
//! outbox.append(&mut tx, NewEvent::new("OrderPaid", 42, r#"{"orderId":42,"userId":7,"amount":100}"#)).await?;
//! tx.commit().await?;
//! # Ok(())
//! # }
//! ```

pub use consign_core::event::{Aggregate, EventId, NewEvent};
pub use consign_store::append::AppendError;
pub use consign_store::mapping::{Identifier, OutboxMapping, Statuses};
#[cfg(feature = "mysql")]
pub use consign_store::mysql::{Database as MySqlDatabase, Outbox as MySqlOutbox};
#[cfg(feature = "postgres")]
pub use consign_store::postgres::{Database as PostgresDatabase, Outbox as PostgresOutbox};
pub use consign_store::record::Audit;
#[cfg(feature = "sqlite")]
pub use consign_store::sqlite::{Database as SqliteDatabase, Outbox as SqliteOutbox};
pub use consign_store::{ColumnValue, ExistingRows, Intake, SourceTable, TypeSource, WhenSent};
