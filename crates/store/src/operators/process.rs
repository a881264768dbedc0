//! Leases in `consign_process`: a process holds a subject for a limited time and publishes facts about it.

use std::time::Duration;

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Database, Purpose};
use crate::driver::failure::{is_duplicate, migrated};
use crate::driver::session::{Bind, Row, query};
use crate::outbox::settling::micros;
use crate::sql::{PROCESS_FORGET, PROCESS_INSERT, PROCESS_RENEW, PROCESS_SELECT};
use crate::statement::text::Text;

/// Maximum number of subjects read, well above the number of processes that share a database.
const SUBJECTS_MAX: u32 = 500;

impl Database {
    /// Acquires or renews `subject` and stores its `facts`. Returns false if another process holds it.
    pub async fn hold(
        &self,
        subject: &str,
        holder: &str,
        facts: &str,
        duration: Duration,
    ) -> Result<bool, StoreError> {
        let [renew, insert] = [PROCESS_RENEW, PROCESS_INSERT].map(|file| {
            query(&Text::own(self.dialect(), file))
                .bind(Bind::After(micros(duration)))
                .bind_all([facts, subject, holder])
        });
        let unit = self.transact(Purpose::General, move |session| {
            async move {
                if renew.execute(session).await.map_err(migrated)? == 1 {
                    return Ok(true);
                }
                query(&session.own(PROCESS_FORGET)).execute(session).await?;
                match insert.execute(session).await {
                    Err(error) if is_duplicate(&error) => Ok(false),
                    inserted => Ok(inserted? == 1),
                }
            }
            .boxed()
        });
        unit.await
    }

    /// Returns every subject that is currently held, with its facts.
    pub async fn held(&self) -> Result<Vec<(String, String)>, StoreError> {
        let select = query(&Text::own(self.dialect(), PROCESS_SELECT)).bind(SUBJECTS_MAX);
        self.list(select, |row: &Row| Ok((row.get("subject")?, row.get("facts")?))).await
    }
}
