//! Runs the statements of handlers on PostgreSQL.

use consign_core::value::Value;
use futures_util::FutureExt;

use super::statements::Link;
use crate::driver::unit::Pending;
use crate::inbox::handlers::Handlers;
use crate::table::introspection::Column;

impl Handlers for Link<'_> {
    fn placeholders<'a>(&'a mut self, sql: &'a str) -> Pending<'a, usize> {
        async move { Ok(self.sessions.signatures.of(self.connection, sql).await?.types.len()) }.boxed()
    }
}

/// TRANSITIONAL: checks only the length.
pub(super) fn check_value(value: &Value, column: &Column) -> Result<(), String> {
    match value {
        Value::Text(text) if column.excess(text).is_some() => Err(format!("column {} is too short", column.name)),
        _ => Ok(()),
    }
}
