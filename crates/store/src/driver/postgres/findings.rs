//! The `doctor` checks for a PostgreSQL server and its tables.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::Database;
use super::statements::Link;
use crate::driver::unit::Pending;
use crate::findings::Checks;
use crate::table::introspection::{Index, TableShape};
use crate::table::mapping::{MarkerMapping, OutboxMapping};

impl Database {
    /// Checks the server and consign's session settings. See [`crate::Database::findings`].
    pub async fn findings(&self, _process_micros: i64) -> Result<Vec<Finding>, StoreError> {
        // TRANSITIONAL: no checks yet.
        self.reach().await?;
        Ok(vec![self.transport().finding(false)])
    }
}

impl Checks for Link<'_> {
    fn outbox<'a>(&'a mut self, _: &'a OutboxMapping, _: &'a TableShape, _: bool) -> Pending<'a, Vec<Finding>> {
        async { Ok(Vec::new()) }.boxed()
    }

    fn markers<'a>(&'a mut self, _: &'a MarkerMapping, _: &'a TableShape, _: &'a [Index]) -> Pending<'a, Vec<Finding>> {
        async { Ok(Vec::new()) }.boxed()
    }
}
