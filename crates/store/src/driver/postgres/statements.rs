//! Runs statements on PostgreSQL, and reads their rows.
//!
//! This is the driver's implementation of [`Statements`], through which all portable SQL runs. PostgreSQL's
//! parameters have types, so each statement first needs its [`Signature`]: the types that the server infers for
//! it.

use std::any::Any;
use std::sync::Arc;

use consign_core::ports::StoreError;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryStreamExt};
use sqlx::postgres::{PgArguments, PgRow};
use sqlx::query::Query;
use sqlx::{
    AssertSqlSafe, Column, PgConnection, Postgres, Row as _, TypeInfo, ValueRef, query_with, raw_sql,
};

use super::DIALECT;
use super::connection::Sessions;
use super::parameters::Signature;
use crate::driver::dialect::Dialect;
use crate::driver::failure::store_error;
use crate::driver::row::{Cells, Row, find_column};
use crate::driver::{Bound, Done, Statements, Take};

/// A borrowed connection.
pub(super) struct Link<'c> {
    pub(super) connection: &'c mut PgConnection,
    /// The settings and the cached signatures that all connections of this database share.
    pub(super) sessions: &'c Sessions,
    /// Whether the transaction only reads, so that it can begin again after an error.
    pub(super) reading: bool,
    /// Set for a poll, which is sent in one message with these settings. That needs the simple query protocol, so the
    /// query cannot have parameters, and returns its values as text.
    pub(super) before_poll: Option<&'c str>,
}

impl Link<'_> {
    /// Binds the arguments, encoded as the types that the server expects for the statement's parameters.
    async fn query(&mut self, bound: &Bound<'_>) -> sqlx::Result<Query<'static, Postgres, PgArguments>> {
        let signature = if bound.takes_text {
            Arc::new(Signature::of_text(&bound.sql, bound.arguments.len()))
        } else {
            self.sessions.signatures.of(self.connection, &bound.sql, &bound.arguments).await?
        };
        let query =
            query_with(AssertSqlSafe(Arc::clone(&signature.sql)), signature.encode(&bound.arguments)?);
        Ok(query.persistent(bound.persistent && !self.sessions.options.pooled))
    }

    /// Cleans up after a server error, and passes the result on. A schema error makes the cached parameter
    /// types suspect, so they are dropped. Any error aborts a PostgreSQL transaction, so a read-only one is
    /// begun again.
    async fn recover<T>(&mut self, result: sqlx::Result<T>) -> sqlx::Result<T> {
        if let Err(error @ sqlx::Error::Database(_)) = &result {
            if matches!(store_error(error), StoreError::Schema(_)) {
                self.sessions.signatures.clear();
            }
            if self.reading {
                // If this fails, so does the next query.
                let again = AssertSqlSafe(format!("ROLLBACK; {}", self.sessions.scripts().begin_read()));
                let _ = raw_sql(again).execute(&mut *self.connection).await;
            }
        }
        result
    }
}

impl Statements for Link<'_> {
    fn dialect(&self) -> Dialect {
        DIALECT
    }

    fn execute<'a>(&'a mut self, bound: Bound<'a>) -> BoxFuture<'a, sqlx::Result<Done>> {
        async move {
            let done = async { self.query(&bound).await?.execute(&mut *self.connection).await }.await;
            // The cached types may have caused the error, if a column has been widened since.
            let done = done.inspect_err(|_| self.sessions.signatures.forget(&bound.sql));
            Ok(Done { rows: self.recover(done).await?.rows_affected(), inserted_id: 0 })
        }
        .boxed()
    }

    fn fetch<'a>(&'a mut self, bound: Bound<'a>, take: Take<'a>) -> BoxFuture<'a, sqlx::Result<()>> {
        async move {
            let fetching = async {
                let mut rows = if let Some(settings) = self.before_poll {
                    // The statements of one message share an implicit transaction, also behind a pooler, and take one
                    // round trip. The server plans the query each time, because sqlx cannot send a prepared statement
                    // together with the settings.
                    let script = format!("{settings}{}", bound.sql);
                    raw_sql(AssertSqlSafe(script)).fetch(&mut *self.connection)
                } else {
                    self.query(&bound).await?.fetch(&mut *self.connection)
                };
                while let Some(row) = rows.try_next().await? {
                    take(Row(Box::new(row)))?;
                }
                Ok(())
            };
            let fetched = fetching.await;
            self.recover(fetched).await
        }
        .boxed()
    }

    fn script<'a>(&'a mut self, sql: &'a str) -> BoxFuture<'a, sqlx::Result<()>> {
        async move {
            let done = raw_sql(AssertSqlSafe(sql)).execute(&mut *self.connection).await;
            self.recover(done.map(drop)).await
        }
        .boxed()
    }

    fn as_any(&mut self) -> &mut dyn Any {
        self.connection
    }
}

/// A value in binary format, decoded by the type that it really has, so that statements need few casts.
enum Decoded<'r> {
    Bytes(&'r [u8]),
    Integer(i64),
    Float(f64),
    Uuid(uuid::Uuid),
}

/// Decodes one column of a row. Returns `None` for NULL.
fn decode(row: &PgRow, column: usize) -> sqlx::Result<Option<Decoded<'_>>> {
    let value = row.try_get_raw(column)?;
    if value.is_null() {
        return Ok(None);
    }
    let bytes = value.as_bytes().map_err(sqlx::Error::Decode)?;
    Ok(Some(match row.column(column).type_info().name() {
        "BOOL" => Decoded::Integer(row.try_get_unchecked::<bool, _>(column)?.into()),
        "INT2" | "INT4" | "INT8" => Decoded::Integer(row.try_get_unchecked(column)?),
        "FLOAT4" => Decoded::Float(row.try_get_unchecked::<f32, _>(column)?.into()),
        "FLOAT8" => Decoded::Float(row.try_get_unchecked(column)?),
        "UUID" => Decoded::Uuid(uuid::Uuid::from_slice(bytes).map_err(|_| missing_cast_error(row, column))?),
        // The first byte is the version of the format.
        "JSONB" => Decoded::Bytes(bytes.get(1..).unwrap_or_default()),
        // char(n) is padded with spaces.
        "CHAR" => {
            Decoded::Bytes(&bytes[..bytes.iter().rposition(|&byte| byte != b' ').map_or(0, |last| last + 1)])
        }
        "TEXT" | "VARCHAR" | "\"CHAR\"" | "NAME" | "JSON" | "BYTEA" | "XML" | "citext" => {
            Decoded::Bytes(bytes)
        }
        _ if matches!(row.column(column).type_info().kind(), sqlx::postgres::PgTypeKind::Enum(_)) => {
            Decoded::Bytes(bytes)
        }
        _ => return Err(missing_cast_error(row, column)),
    }))
}

/// Returns the error for a column whose type cannot be read as requested. The statement should cast it.
fn missing_cast_error(row: &PgRow, column: usize) -> sqlx::Error {
    let column = row.column(column);
    let source = format!("consign cannot read the type {} here", column.type_info().name()).into();
    sqlx::Error::ColumnDecode { index: column.name().to_owned(), source }
}

impl Cells for PgRow {
    fn position(&self, name: &str) -> sqlx::Result<usize> {
        find_column(self.columns(), name)
    }

    fn len(&self) -> usize {
        self.columns().len()
    }

    fn bytes(&self, column: usize) -> sqlx::Result<Option<Vec<u8>>> {
        Ok(decode(self, column)?.map(|value| match value {
            Decoded::Bytes(bytes) => bytes.to_vec(),
            Decoded::Integer(number) => number.to_string().into_bytes(),
            Decoded::Float(number) => number.to_string().into_bytes(),
            Decoded::Uuid(uuid) => uuid.to_string().into_bytes(),
        }))
    }

    fn text(&self, column: usize) -> sqlx::Result<Option<String>> {
        self.bytes(column)?.map(String::from_utf8).transpose().map_err(|_| missing_cast_error(self, column))
    }

    fn integer(&self, column: usize) -> sqlx::Result<Option<i64>> {
        match decode(self, column)? {
            None => Ok(None),
            Some(Decoded::Integer(number)) => Ok(Some(number)),
            Some(_) => Err(missing_cast_error(self, column)),
        }
    }

    fn float(&self, column: usize) -> sqlx::Result<Option<f64>> {
        match decode(self, column)? {
            None => Ok(None),
            Some(Decoded::Float(number)) => Ok(Some(number)),
            Some(_) => Err(missing_cast_error(self, column)),
        }
    }
}
