//! A thin layer over the sqlx drivers: connections, statements and bound values for any dialect.

use std::borrow::Cow;
use std::sync::Arc;

use consign_core::event::EventId;
use consign_core::transaction::message::TransactionKey;
use consign_core::value::Value;
use futures_util::TryStreamExt;
use sqlx::{AssertSqlSafe, Either, Executor, SqlSafeStr, Statement, query_with, raw_sql};
#[cfg(feature = "mysql")]
use sqlx::{MySqlConnection, mysql::MySqlArguments};
#[cfg(feature = "sqlite")]
use sqlx::{SqliteConnection, sqlite::SqliteArguments};

use crate::dialect::Dialect;
use crate::sql::File;
use crate::statement::bucket;
use crate::text::{Text, taken};
use crate::unit::UnitError;

mod row;

pub(crate) use row::{ColumnKey, Row};

pub(crate) enum Session<'c> {
    #[cfg(feature = "mysql")]
    MySql(&'c mut MySqlConnection),
    #[cfg(feature = "sqlite")]
    Sqlite(&'c mut SqliteConnection),
}

impl Session<'_> {
    pub(crate) const fn dialect(&self) -> Dialect {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(_) => Dialect::MySql,
            #[cfg(feature = "sqlite")]
            Self::Sqlite(_) => Dialect::Sqlite,
        }
    }

    #[cfg(feature = "mysql")]
    pub(crate) const fn mysql(&mut self) -> Option<&mut MySqlConnection> {
        match self {
            Self::MySql(connection) => Some(connection),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(_) => None,
        }
    }

    #[cfg(feature = "sqlite")]
    pub(crate) const fn sqlite(&mut self) -> Option<&mut SqliteConnection> {
        match self {
            Self::Sqlite(connection) => Some(connection),
            #[cfg(feature = "mysql")]
            Self::MySql(_) => None,
        }
    }

    /// Renders a statement that needs no name mapping, such as one on consign's own tables.
    pub(crate) fn own(&self, file: File) -> Text {
        Text::own(self.dialect(), file)
    }

    /// Like [`Self::own`], with template flags.
    pub(crate) fn own_where<'w>(&self, file: File, words: impl IntoIterator<Item = (&'w str, bool)>) -> Text {
        Text::own_where(self.dialect(), file, words)
    }

    /// Like [`Self::own`], for a list of `length` items.
    pub(crate) fn own_list(&self, file: File, length: usize) -> Text {
        self.own_list_where(file, length, [])
    }

    /// Like [`Self::own`], for `length` list items or rows and with template flags.
    pub(crate) fn own_list_where<'w>(
        &self,
        file: File,
        length: usize,
        words: impl IntoIterator<Item = (&'w str, bool)>,
    ) -> Text {
        let (present, size) = (taken(words).collect(), bucket(length));
        Text::rendered(
            self.dialect(),
            &self.dialect().rendering().present(&present).placeholders(size).rows(size),
            file,
        )
    }

    /// Prepares a config's or handler's statement, which has no payload data, and counts its placeholders.
    pub(crate) async fn placeholders(&mut self, sql: String) -> Result<usize, sqlx::Error> {
        let sql = AssertSqlSafe(sql).into_sql_str();
        let counted = match self {
            #[cfg(feature = "mysql")]
            Self::MySql(connection) => {
                connection.prepare(sql).await?.parameters().map(|counted| counted.map_left(<[_]>::len))
            }
            #[cfg(feature = "sqlite")]
            Self::Sqlite(connection) => {
                connection.prepare(sql).await?.parameters().map(|counted| counted.map_left(<[_]>::len))
            }
        };
        Ok(counted.map_or(0, Either::into_inner))
    }

    /// Takes the migration lock and lifts the session's time limits.
    pub(crate) async fn lock_schema(&mut self) -> Result<(), UnitError> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(connection) => crate::mysql::connection::lock_schema(connection).await,
            #[cfg(feature = "sqlite")]
            Self::Sqlite(connection) => crate::sqlite::connection::lock_schema(connection).await,
        }
    }

    /// Ends a migration: releases the lock on MySQL, and commits on SQLite.
    pub(crate) async fn unlock_schema(&mut self) -> Result<(), sqlx::Error> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(connection) => crate::mysql::connection::unlock_schema(connection).await,
            #[cfg(feature = "sqlite")]
            Self::Sqlite(connection) => crate::sqlite::connection::unlock_schema(connection).await,
        }
    }

    /// Runs one or more statements that have no bound values.
    pub(crate) async fn run(&mut self, sql: impl Into<Arc<str>>) -> Result<(), sqlx::Error> {
        let sql = AssertSqlSafe(sql.into());
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(connection) => raw_sql(sql).execute(&mut **connection).await.map(|_| ()),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(connection) => raw_sql(sql).execute(&mut **connection).await.map(|_| ()),
        }
    }
}

pub(crate) enum Bind<'v> {
    Null,
    Text(Cow<'v, str>),
    Bytes(Cow<'v, [u8]>),
    Integer(i128),
    Float(f64),
    /// A decimal number as its digits, which must never be converted to floating point.
    Digits(&'v str),
    /// An offset into the future, in microseconds.
    After(i64),
    /// An offset into the past, in microseconds.
    Before(i64),
}

pub(crate) struct Query {
    sql: AssertSqlSafe<Arc<str>>,
    values: Values,
    persistent: bool,
}

/// The bound values in the driver's own form, so that the query borrows nothing.
enum Values {
    #[cfg(feature = "mysql")]
    MySql(MySqlArguments),
    #[cfg(feature = "sqlite")]
    Sqlite(SqliteArguments),
}

pub(crate) fn query(text: &Text) -> Query {
    let values = match text.dialect() {
        #[cfg(feature = "mysql")]
        Dialect::MySql => Values::MySql(MySqlArguments::default()),
        #[cfg(feature = "sqlite")]
        Dialect::Sqlite => Values::Sqlite(SqliteArguments::default()),
        #[cfg(not(all(feature = "mysql", feature = "sqlite")))]
        _ => unreachable!("this dialect is not compiled in"),
    };
    Query { sql: text.sql(), values, persistent: true }
}

impl Query {
    pub(crate) fn bind<'v>(mut self, value: impl Into<Bind<'v>>) -> Self {
        self.values.add(value.into());
        self
    }

    pub(crate) fn bind_all<'v, V: Into<Bind<'v>>>(mut self, values: impl IntoIterator<Item = V>) -> Self {
        for value in values {
            self.values.add(value.into());
        }
        self
    }

    /// Does not cache the prepared statement. Use it for statements that rarely run.
    pub(crate) const fn once(mut self) -> Self {
        self.persistent = false;
        self
    }

    /// Runs the statement, and returns how many rows it changed.
    pub(crate) async fn execute(self, session: &mut Session<'_>) -> Result<u64, sqlx::Error> {
        Ok(self.run(session).await?.0)
    }

    /// Runs a single-row INSERT, and returns its auto-increment value, if any.
    pub(crate) async fn insert(self, session: &mut Session<'_>) -> Result<i128, sqlx::Error> {
        Ok(self.run(session).await?.1)
    }

    async fn run(self, session: &mut Session<'_>) -> Result<(u64, i128), sqlx::Error> {
        let Self { sql, values, persistent } = self;
        match (session, values) {
            #[cfg(feature = "mysql")]
            (Session::MySql(connection), Values::MySql(values)) => {
                let done = query_with(sql, values).persistent(persistent).execute(&mut **connection).await?;
                Ok((done.rows_affected(), done.last_insert_id().into()))
            }
            #[cfg(feature = "sqlite")]
            (Session::Sqlite(connection), Values::Sqlite(values)) => {
                let done = query_with(sql, values).persistent(persistent).execute(&mut **connection).await?;
                Ok((done.rows_affected(), done.last_insert_rowid().into()))
            }
            #[cfg(all(feature = "mysql", feature = "sqlite"))]
            (Session::MySql(_) | Session::Sqlite(_), _) => Err(wrong_dialect()),
        }
    }

    /// Streams the rows to `take`, so that large rows are not all in memory at once.
    pub(crate) async fn each(
        self,
        session: &mut Session<'_>,
        take: &mut (dyn FnMut(Row) -> Result<(), sqlx::Error> + Send),
    ) -> Result<(), sqlx::Error> {
        let Self { sql, values, persistent } = self;
        match (session, values) {
            #[cfg(feature = "mysql")]
            (Session::MySql(connection), Values::MySql(values)) => {
                let mut rows = query_with(sql, values).persistent(persistent).fetch(&mut **connection);
                while let Some(row) = rows.try_next().await? {
                    take(Row::MySql(row))?;
                }
                Ok(())
            }
            #[cfg(feature = "sqlite")]
            (Session::Sqlite(connection), Values::Sqlite(values)) => {
                let mut rows = query_with(sql, values).persistent(persistent).fetch(&mut **connection);
                while let Some(row) = rows.try_next().await? {
                    take(Row::Sqlite(row))?;
                }
                Ok(())
            }
            #[cfg(all(feature = "mysql", feature = "sqlite"))]
            (Session::MySql(_) | Session::Sqlite(_), _) => Err(wrong_dialect()),
        }
    }

    pub(crate) async fn fetch_all(self, session: &mut Session<'_>) -> Result<Vec<Row>, sqlx::Error> {
        let mut rows = Vec::new();
        self.each(session, &mut |row| {
            rows.push(row);
            Ok(())
        })
        .await?;
        Ok(rows)
    }

    pub(crate) async fn fetch_optional(self, session: &mut Session<'_>) -> Result<Option<Row>, sqlx::Error> {
        Ok(self.fetch_all(session).await?.into_iter().next())
    }

    pub(crate) async fn fetch_one(self, session: &mut Session<'_>) -> Result<Row, sqlx::Error> {
        self.fetch_optional(session).await?.ok_or(sqlx::Error::RowNotFound)
    }
}

impl Values {
    fn add(&mut self, value: Bind<'_>) {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(arguments) => crate::mysql::value::add(arguments, value),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(arguments) => crate::sqlite::value::add(arguments, value),
        }
    }
}

#[cfg(all(feature = "mysql", feature = "sqlite"))]
fn wrong_dialect() -> sqlx::Error {
    sqlx::Error::Configuration("the statement was rendered for a different SQL dialect".into())
}

impl<'v> From<&'v str> for Bind<'v> {
    fn from(text: &'v str) -> Self {
        Self::Text(text.into())
    }
}

impl<'v> From<&'v String> for Bind<'v> {
    fn from(text: &'v String) -> Self {
        Self::Text(text.as_str().into())
    }
}

impl<'v> From<&'v &str> for Bind<'v> {
    fn from(text: &'v &str) -> Self {
        Self::Text((*text).into())
    }
}

impl<'v> From<&'v EventId> for Bind<'v> {
    fn from(id: &'v EventId) -> Self {
        id.as_str().into()
    }
}

impl<'v> From<&'v TransactionKey> for Bind<'v> {
    fn from(key: &'v TransactionKey) -> Self {
        key.as_str().into()
    }
}

impl From<String> for Bind<'_> {
    fn from(text: String) -> Self {
        Self::Text(text.into())
    }
}

impl<'v> From<&'v [u8]> for Bind<'v> {
    fn from(bytes: &'v [u8]) -> Self {
        Self::Bytes(bytes.into())
    }
}

impl From<Vec<u8>> for Bind<'_> {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Bytes(bytes.into())
    }
}

impl<T: Into<Self>> From<Option<T>> for Bind<'_> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

impl<'v, T> From<&'v Option<T>> for Bind<'v>
where
    &'v T: Into<Self>,
{
    fn from(value: &'v Option<T>) -> Self {
        value.as_ref().into()
    }
}

macro_rules! integers {
    ($($integer:ty)*) => {
        $(
            impl From<$integer> for Bind<'_> {
                fn from(number: $integer) -> Self {
                    Self::Integer(number.into())
                }
            }

            impl From<&$integer> for Bind<'_> {
                fn from(number: &$integer) -> Self {
                    Self::Integer((*number).into())
                }
            }
        )*
    };
}

integers!(bool u16 u32 i32 i64 u64);

impl<'v> From<&'v Value> for Bind<'v> {
    fn from(value: &'v Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Integer(number) => Self::Integer(*number),
            Value::Decimal(digits) => Self::Digits(digits),
            Value::Text(text) | Value::Json(text) => text.into(),
            Value::Boolean(truth) => (*truth).into(),
            Value::Timestamp(instant) => instant.to_string().into(),
        }
    }
}
