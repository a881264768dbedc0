//! Connects sqlx's database types with consign's store backends.

use consign_core::inbox::HandlerError;
use consign_core::ports::StoreError;
use consign_store::{Backend, Transaction};
use sqlx::Pool;

/// A sqlx database that consign supports: `sqlx::MySql` (also for MariaDB) or `sqlx::Sqlite`.
pub trait Supported: sqlx::Database + Sized {
    /// The corresponding consign backend.
    type Backend: Dialect<Sqlx = Self>;
}

/// A consign backend whose transactions wrap sqlx transactions.
pub trait Dialect: Backend {
    /// The corresponding sqlx database.
    type Sqlx: Supported<Backend = Self>;

    /// Opens the database that `pool` is connected to, using separate connections.
    fn beside(pool: &Pool<Self::Sqlx>) -> impl Future<Output = Result<Self, StoreError>> + Send;

    /// Returns the sqlx transaction inside an inbox transaction. Do not commit it or roll it back.
    ///
    /// Fails if an earlier step was cancelled or failed, after which the transaction can only be rolled back.
    fn inner(
        tx: &mut Transaction<Self>,
    ) -> impl Future<Output = Result<&mut sqlx::Transaction<'static, Self::Sqlx>, StoreError>> + Send;
}

#[cfg(feature = "mysql")]
impl Supported for sqlx::MySql {
    type Backend = consign_store::mysql::Database;
}

#[cfg(feature = "mysql")]
impl Dialect for consign_store::mysql::Database {
    type Sqlx = sqlx::MySql;

    async fn beside(pool: &sqlx::MySqlPool) -> Result<Self, StoreError> {
        Ok(Self::beside(pool))
    }

    async fn inner(
        tx: &mut Transaction<Self>,
    ) -> Result<&mut sqlx::Transaction<'static, sqlx::MySql>, StoreError> {
        tx.inner().await
    }
}

#[cfg(feature = "sqlite")]
impl Supported for sqlx::Sqlite {
    type Backend = consign_store::sqlite::Database;
}

#[cfg(feature = "sqlite")]
impl Dialect for consign_store::sqlite::Database {
    type Sqlx = sqlx::Sqlite;

    async fn beside(pool: &sqlx::SqlitePool) -> Result<Self, StoreError> {
        let file = pool.connect_options().get_filename().to_string_lossy().into_owned();
        if file.contains(":memory:") || file.contains("sqlx-in-memory") {
            let text = "an in-memory SQLite database is not supported, because consign opens its own connections: \
                 connect the pool to a file";
            return Err(StoreError::Schema(text.into()));
        }
        Self::beside(pool).await
    }

    async fn inner(
        tx: &mut Transaction<Self>,
    ) -> Result<&mut sqlx::Transaction<'static, sqlx::Sqlite>, StoreError> {
        tx.inner().await
    }
}

/// A message handler written as `async fn(tx, payload)`. Implemented for all such functions whose future is
/// `Send`, and for async closures that capture nothing.
pub trait Change<'a, Tx: 'a, T: 'a>: Send + Sync {
    /// The handler's future.
    type Running: Future<Output = Result<(), HandlerError>> + Send + 'a;

    /// Calls the handler.
    fn begin(&self, tx: &'a mut Tx, payload: &'a T) -> Self::Running;
}

impl<'a, Tx, T, F, Running> Change<'a, Tx, T> for F
where
    Tx: 'a,
    T: 'a,
    F: Fn(&'a mut Tx, &'a T) -> Running + Send + Sync,
    Running: Future<Output = Result<(), HandlerError>> + Send + 'a,
{
    type Running = Running;

    fn begin(&self, tx: &'a mut Tx, payload: &'a T) -> Running {
        self(tx, payload)
    }
}
