//! Runs the statements of handlers on MySQL.

use futures_util::FutureExt;
use sqlx::{AssertSqlSafe, Executor, SqlSafeStr, Statement};

use super::statements::Link;
use crate::driver::unit::Pending;
use crate::inbox::handlers::Handlers;

impl Handlers for Link<'_> {
    fn placeholders<'a>(&'a mut self, sql: &'a str) -> Pending<'a, usize> {
        async move {
            let prepared = self.0.prepare(AssertSqlSafe(sql).into_sql_str()).await?;
            Ok(prepared.parameters().map_or(0, |counted| counted.right_or_else(<[_]>::len)))
        }
        .boxed()
    }
}
