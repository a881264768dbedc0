//! Runs the SQL statements of consumers' handlers on PostgreSQL.
//!
//! A statement's *signature* is the list of parameter types that the server infers for it. The driver caches
//! signatures, because it needs them to bind values.
//!
//! A *handler* makes a consumer's business change. The inbox calls these methods, which [`Handlers`] documents,
//! on a borrowed connection, the [`Link`].

use consign_core::value::Value;
use futures_util::FutureExt;

use super::statements::Link;
use crate::driver::Statements;
use crate::driver::handlers::{Handlers, Plans};
use crate::driver::rendered::Sql;
use crate::driver::session::query;
use crate::driver::unit::Pending;

impl Handlers for Link<'_> {
    fn placeholders<'a>(&'a mut self, sql: &'a str) -> Pending<'a, usize> {
        // A cached signature would hide that a table has been dropped or changed since.
        self.sessions.signatures.forget(sql);
        async move { Ok(self.sessions.signatures.of(self.connection, sql, &[]).await?.types.len()) }.boxed()
    }

    fn refresh_parameter_types<'a>(&'a mut self, sql: &'a str) -> Pending<'a, ()> {
        async move { Ok(self.sessions.signatures.forget_if_outdated(self.connection, sql).await?) }.boxed()
    }

    fn check_deferred_constraints(&mut self) -> Pending<'_, ()> {
        async { Ok(self.script("SET CONSTRAINTS ALL IMMEDIATE").await?) }.boxed()
    }

    fn prefer_indexes(&mut self) -> Pending<'_, ()> {
        async { Ok(self.script(&format!("SET LOCAL {}", super::scripts::NO_SCANS)).await?) }.boxed()
    }

    fn handle<'a>(&'a mut self, _: &'a Plans, sql: &'a str, values: &'a [Value]) -> Pending<'a, u64> {
        let statement = query(&Sql::written(super::DIALECT, sql)).bind_all(values);
        async { Ok(statement.execute(&mut self.session()).await?) }.boxed()
    }
}
