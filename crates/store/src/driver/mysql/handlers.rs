//! Runs the SQL statements of consumers' handlers on MySQL.
//!
//! A *handler* makes a consumer's business change. The inbox calls these methods, which [`Handlers`] documents,
//! on a borrowed connection, the [`Link`].

use consign_core::value::Value;
use futures_util::FutureExt;
use sqlx::{AssertSqlSafe, Executor, SqlSafeStr, Statement};

use super::statements::Link;
use crate::driver::Statements;
use crate::driver::handlers::{Handlers, Plans};
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::Pending;

impl Handlers for Link<'_> {
    fn placeholders<'a>(&'a mut self, sql: &'a str) -> Pending<'a, usize> {
        async move {
            let prepared = self.0.prepare(AssertSqlSafe(sql).into_sql_str()).await?;
            // sqlx reports either a list of the parameters' types or only their number.
            Ok(prepared.parameters().map_or(0, |counted| counted.right_or_else(<[_]>::len)))
        }
        .boxed()
    }

    fn handle<'a>(&'a mut self, _: &'a Plans, sql: &'a str, values: &'a [Value]) -> Pending<'a, u64> {
        let statement = query(&Sql::written(super::DIALECT, sql)).bind_all(values);
        async { Ok(statement.execute(&mut Session::new(Link(self.0))).await?) }.boxed()
    }

    /// Sets the savepoint that detects a handler's own COMMIT or ROLLBACK. Turning autocommit off also stops
    /// such a handler from committing its later writes.
    fn watch(&mut self) -> Pending<'_, ()> {
        async { Ok(self.script("SET autocommit = 0; SAVEPOINT consign_unit").await?) }.boxed()
    }

    fn begin_operation<'a>(&'a mut self, savepoint: &'a str) -> Pending<'a, ()> {
        super::connection::begin_operation(self.0, savepoint).boxed()
    }
}
