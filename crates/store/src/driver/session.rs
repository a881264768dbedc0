//! Handles for one database connection, which hide the driver's types from the rest of the crate.
//!
//! - [`Session`] borrows a connection. All statements run on one, and it dereferences to the driver's methods.
//! - [`Live`] owns a transaction that stays open while the application's handler runs.
//! - [`Dedicated`] owns a connection outside the pools, as for a migration.
//!
//! The last two lend out sessions. Each is a boxed pair of the driver's database and sqlx's transaction or
//! connection.

use std::any::Any;
use std::ops::{Deref, DerefMut};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

pub(crate) use crate::driver::query::{Insertion, Query, query};
use crate::driver::rendered::Sql;
pub(crate) use crate::driver::row::{ColumnKey, Row};
use crate::driver::unit::UnitError;
pub(crate) use crate::driver::value::Bind;
use crate::driver::{Connection, SqlxBackend};
use crate::flag::Flag;
use crate::sql::File;
use crate::table::introspection::Index;
use crate::table::mapping::Identifier;

/// A borrowed connection.
pub(crate) struct Session<'c> {
    connection: Box<dyn Connection + 'c>,
    /// See [`Self::cache_indexes`].
    cached_indexes: Option<(Identifier, Vec<Index>)>,
}

impl<'c> Session<'c> {
    pub(super) fn new(connection: impl Connection + 'c) -> Self {
        Self { connection: Box::new(connection), cached_indexes: None }
    }

    /// Reads a table's indexes once for all later calls of [`Self::indexes`]. The session must then run no DDL.
    pub(crate) async fn cache_indexes(&mut self, table: &Identifier) -> Result<(), UnitError> {
        self.cached_indexes = Some((table.clone(), self.connection.indexes(table).await?));
        Ok(())
    }

    /// Returns every usable index of `table`, including primary and unique keys.
    pub(crate) async fn indexes(&mut self, table: &Identifier) -> Result<Vec<Index>, UnitError> {
        match &self.cached_indexes {
            Some((cached, indexes)) if cached == table => Ok(indexes.clone()),
            _ => self.connection.indexes(table).await,
        }
    }

    /// Returns sqlx's connection, for the driver that created the session.
    pub(super) fn sqlx<C: 'static>(&mut self) -> &mut C {
        self.connection.as_any().downcast_mut().expect("the session belongs to this driver")
    }

    /// Renders a statement that needs no name mapping, such as one on consign's own tables.
    pub(crate) fn own(&self, file: File) -> Sql {
        Sql::own(self.dialect(), file)
    }

    /// Like [`Self::own`], with template flags.
    pub(crate) fn own_with_flags(&self, file: File, flags: impl IntoIterator<Item = (Flag, bool)>) -> Sql {
        Sql::own_with_flags(self.dialect(), file, flags)
    }

    /// Runs one or more statements that have no bound values.
    pub(crate) async fn run(&mut self, sql: impl AsRef<str>) -> Result<(), sqlx::Error> {
        self.connection.script(sql.as_ref()).await
    }
}

impl<'c> Deref for Session<'c> {
    type Target = dyn Connection + 'c;

    fn deref(&self) -> &Self::Target {
        &*self.connection
    }
}

impl DerefMut for Session<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut *self.connection
    }
}

/// An open transaction that spans several steps. Dropping it rolls back.
pub(crate) type Live = Box<dyn OpenTransaction>;

pub(crate) trait OpenTransaction: Send + Sync {
    fn session(&mut self) -> Session<'_>;

    /// Commits. `watched` says that the savepoint `consign_unit` was set. The commit then fails if that savepoint
    /// is gone, which shows that the transaction ended earlier, for example by a handler's own COMMIT.
    fn commit(self: Box<Self>, watched: bool) -> BoxFuture<'static, Result<(), sqlx::Error>>;

    fn rollback(self: Box<Self>) -> BoxFuture<'static, Result<(), sqlx::Error>>;

    fn as_any(&mut self) -> &mut dyn Any;
}

impl dyn OpenTransaction {
    /// Returns sqlx's transaction. `D` must be the backend that began it.
    pub(crate) fn sqlx<D: SqlxBackend>(&mut self) -> &mut sqlx::Transaction<'static, D::Sqlx> {
        self.as_any().downcast_mut().expect("the transaction has the database type of its store")
    }
}

/// A transaction of sqlx, as an [`OpenTransaction`].
pub(super) struct SqlxTransaction<D: SqlxBackend> {
    pub(super) database: D,
    pub(super) transaction: sqlx::Transaction<'static, D::Sqlx>,
    /// The permit of a server's pool, which is released when the transaction has ended.
    pub(super) permit: Option<tokio::sync::OwnedSemaphorePermit>,
}

impl<D: SqlxBackend> OpenTransaction for SqlxTransaction<D>
where
    <D::Sqlx as sqlx::Database>::Connection: Sync,
{
    fn session(&mut self) -> Session<'_> {
        self.database.session(&mut self.transaction)
    }

    fn commit(self: Box<Self>, watched: bool) -> BoxFuture<'static, Result<(), sqlx::Error>> {
        let Self { transaction, permit, .. } = *self;
        D::commit(transaction, watched).inspect(|_| drop(permit)).boxed()
    }

    fn rollback(self: Box<Self>) -> BoxFuture<'static, Result<(), sqlx::Error>> {
        let Self { transaction, permit, .. } = *self;
        transaction.rollback().inspect(|_| drop(permit)).boxed()
    }

    fn as_any(&mut self) -> &mut dyn Any {
        &mut self.transaction
    }
}

/// A connection outside the pools, for long-running work.
pub(crate) type Dedicated = Box<dyn OwnConnection>;

pub(crate) trait OwnConnection: Send {
    fn session(&mut self) -> Session<'_>;

    /// Closes the connection. Errors are ignored, because the database ends the session in any case.
    fn close(self: Box<Self>) -> BoxFuture<'static, ()>;
}

impl<D: SqlxBackend> OwnConnection for (D, <D::Sqlx as sqlx::Database>::Connection) {
    fn session(&mut self) -> Session<'_> {
        self.0.session(&mut self.1)
    }

    fn close(self: Box<Self>) -> BoxFuture<'static, ()> {
        sqlx::Connection::close(self.1).map(drop).boxed()
    }
}
