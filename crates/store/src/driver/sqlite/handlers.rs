//! Runs the SQL statements of consumers' handlers on SQLite.
//!
//! A *handler* makes a consumer's business change. The inbox calls these methods, which [`Handlers`] documents,
//! on a borrowed connection, the [`Link`].

use consign_core::value::Value;
use futures_util::FutureExt;
use sqlx::{AssertSqlSafe, Executor, SqlSafeStr, Statement};

use super::statements::Link;
use crate::driver::handlers::{Handlers, Plans};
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

    fn handle<'a>(&'a mut self, plans: &'a Plans, sql: &'a str, values: &'a [Value]) -> Pending<'a, u64> {
        super::execute::run(self.0, plans, sql, values).boxed()
    }
}
