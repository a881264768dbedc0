//! Connects sqlx's database types with consign's store backends.
//!
//! An application names its database by a sqlx type, such as `Pool<Postgres>`, while the store is generic over a
//! [`Backend`]. [`Supported`] maps the first to the second, so that the builder can infer the backend from a pool.
//! [`Dialect`] maps back, so that a handler gets a plain sqlx transaction. [`Change`] is the bound on such a
//! handler, and [`ChangeWithState`] on a handler that also takes state.

use consign_core::inbox::HandlerError;
use consign_core::ports::StoreError;
use consign_store::{Backend, SqlxBackend, Transaction};
use sqlx::Pool;

/// A sqlx database that consign supports: `sqlx::Postgres`, `sqlx::MySql` (also for MariaDB) or `sqlx::Sqlite`.
pub trait Supported: sqlx::Database + Sized {
    /// The corresponding consign backend.
    type Backend: Dialect<Sqlx = Self>;

    /// Implements [`Dialect::beside`].
    #[doc(hidden)]
    fn backend_beside(pool: &Pool<Self>) -> impl Future<Output = Result<Self::Backend, StoreError>> + Send;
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

impl<D: SqlxBackend<Sqlx: Supported<Backend = D>>> Dialect for D {
    type Sqlx = <D as SqlxBackend>::Sqlx;

    fn beside(pool: &Pool<Self::Sqlx>) -> impl Future<Output = Result<Self, StoreError>> + Send {
        Supported::backend_beside(pool)
    }

    fn inner(
        tx: &mut Transaction<Self>,
    ) -> impl Future<Output = Result<&mut sqlx::Transaction<'static, Self::Sqlx>, StoreError>> + Send {
        tx.inner()
    }
}

#[cfg(feature = "postgres")]
impl Supported for sqlx::Postgres {
    type Backend = consign_store::postgres::Database;

    async fn backend_beside(pool: &Pool<Self>) -> Result<Self::Backend, StoreError> {
        Ok(Self::Backend::beside(pool))
    }
}

#[cfg(feature = "mysql")]
impl Supported for sqlx::MySql {
    type Backend = consign_store::mysql::Database;

    async fn backend_beside(pool: &Pool<Self>) -> Result<Self::Backend, StoreError> {
        Ok(Self::Backend::beside(pool))
    }
}

#[cfg(feature = "sqlite")]
impl Supported for sqlx::Sqlite {
    type Backend = consign_store::sqlite::Database;

    async fn backend_beside(pool: &Pool<Self>) -> Result<Self::Backend, StoreError> {
        let file = pool.connect_options().get_filename().to_string_lossy().into_owned();
        if file.contains(":memory:") || file.contains("sqlx-in-memory") {
            let text = "an in-memory SQLite database is not supported, because consign opens its own connections: \
                 connect the pool to a file";
            return Err(StoreError::Schema(text.into()));
        }
        Self::Backend::beside(pool).await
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

/// Like [`Change`], for a handler written as `async fn(tx, payload, state)`.
// Not exported: applications only pass functions, so they need neither name nor implement this trait.
pub trait ChangeWithState<'a, Tx: 'a, T: 'a, S: 'a>: Send + Sync {
    /// The handler's future.
    type Running: Future<Output = Result<(), HandlerError>> + Send + 'a;

    /// Calls the handler.
    fn begin_with(&self, tx: &'a mut Tx, payload: &'a T, state: &'a S) -> Self::Running;
}

impl<'a, Tx, T, S, F, Running> ChangeWithState<'a, Tx, T, S> for F
where
    Tx: 'a,
    T: 'a,
    S: 'a,
    F: Fn(&'a mut Tx, &'a T, &'a S) -> Running + Send + Sync,
    Running: Future<Output = Result<(), HandlerError>> + Send + 'a,
{
    type Running = Running;

    fn begin_with(&self, tx: &'a mut Tx, payload: &'a T, state: &'a S) -> Running {
        self(tx, payload, state)
    }
}
