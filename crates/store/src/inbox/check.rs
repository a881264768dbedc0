//! Checks a consumer's configuration against the database without consuming any message.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::Backend;
use crate::inbox::demand::MarkerDemand;
use crate::inbox::{Inbox, record};
use crate::table::introspection::catalog;
use crate::table::mapping::MarkerMapping;

impl<D: Backend> Inbox<D> {
    /// Reports the requirements of a consumer that the marker table does not meet.
    pub async fn consumer_findings(&self, demand: &MarkerDemand) -> Result<Vec<Finding>, StoreError> {
        let (mapping, demand) = (self.mapping().clone(), demand.clone());
        let reading = self.store().read(move |session| {
            async move {
                let shape = catalog::shape(session, MarkerMapping::TABLE, mapping.names()).await?;
                Ok(demand.findings(mapping.table(), shape.as_ref(), session.dialect()))
            }
            .boxed()
        });
        reading.await
    }

    /// Returns the size in bytes of the largest message that fits one statement; `None` if there is no limit.
    /// A larger message cannot be parked, and its dead letter is stored in parts.
    pub async fn largest_message(&self) -> Result<Option<u64>, StoreError> {
        self.store().read(|session| record::largest_message(session).boxed()).await
    }

    /// Prepares a statement without running it, and returns the number of its placeholders.
    pub async fn prepare(&self, sql: &str) -> Result<usize, StoreError> {
        let sql = sql.to_owned();
        self.store().read(move |session| async move { session.placeholders(&sql).await }.boxed()).await
    }
}
