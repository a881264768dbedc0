//! What a driver provides for the statements of consumers.

use crate::driver::unit::Pending;

/// Runs statements from a config or a handler. Their parameters are `?` in every database.
pub(crate) trait Handlers {
    /// Prepares a statement, and counts its placeholders.
    fn placeholders<'a>(&'a mut self, sql: &'a str) -> Pending<'a, usize>;
}
