//! Searches all rows of an outbox for an aggregate or a business key, for `consign trace` and the dashboard.
//!
//! Without an index, that reads the whole table, which can time out. So a search has two steps, and keeps the result
//! of the newest rows if the second step fails.

use consign_core::ports::StoreError;
use consign_store::Outbox;
use consign_store::trace::{Searched, Sought};

use crate::places::{QueryError, query};

/// Number of rows per status that the first step reads.
pub const NEWEST_ROWS: u32 = 4000;

/// One search of one outbox.
#[derive(Clone, Copy)]
pub struct HistorySearch<'a> {
    pub store: &'a Outbox,
    pub sought: Sought<'a>,
    /// Maximum number of events to return.
    pub limit: u32,
}

impl HistorySearch<'_> {
    /// The first step, which is complete if the column has an index or the table is small.
    pub async fn read_newest(self) -> Result<Searched, StoreError> {
        self.store.search(self.sought, Some(NEWEST_ROWS), self.limit).await
    }

    /// Completes the result of the first step. After an error, `found` is unchanged, and says how far back it goes.
    pub async fn complete(self, found: &mut Searched) -> Result<(), QueryError> {
        if found.back_to.is_some() {
            *found = query(self.store.search(self.sought, None, self.limit)).await?;
        }
        Ok(())
    }
}
