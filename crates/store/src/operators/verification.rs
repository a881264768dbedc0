//! Stores the state of each consumer's continuous verification, as an entry of `consign_process`.

use std::time::Duration;

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Database, Purpose};
use crate::driver::session::{Insertion, Row, query};
use crate::operators::audit;
use crate::operators::record::Audit;
use crate::operators::record::draft::AuditDraft;
use crate::outbox::settling::{count, micros};
use crate::sql::{PROCESS_INSERT, VERIFICATION_SELECT, VERIFICATION_UPDATE};
use crate::statement::rendered::Sql;

/// The entry of a consumer that no process verifies any more can be deleted after this time.
const KEPT: Duration = Duration::from_hours(7 * 24);

/// The entry of one consumer, as it was read.
#[derive(Debug)]
pub struct VerificationEntry {
    /// The database's time at the read, since the Unix epoch.
    pub now: Duration,
    /// `None` if nothing is stored.
    pub text: Option<String>,
    consumer: String,
    version: Option<String>,
}

/// `process_select.sql` leaves out the subjects with this prefix.
fn subject(consumer: &str) -> String {
    format!("verification {consumer}")
}

impl VerificationEntry {
    pub async fn read(database: &Database, consumer: &str) -> Result<Self, StoreError> {
        let select =
            query(&Sql::own(database.dialect(), VERIFICATION_SELECT)).set("subject", subject(consumer));
        let decode = |row: &Row| {
            Ok(Self {
                now: Duration::from_micros(count(row.get("now_micros")?)),
                text: row.get("facts")?,
                consumer: consumer.to_owned(),
                version: row.get("version")?,
            })
        };
        let entry = database.list(select, decode).await?.pop();
        entry.ok_or_else(|| StoreError::Data("the query for the database's time returned no row".into()))
    }

    /// Stores `text`, and records `acceptance` in the audit log. Returns false, and changes nothing, if another process
    /// has written the entry since it was read.
    pub async fn replace(
        self,
        database: &Database,
        text: &str,
        acceptance: Option<&Audit>,
    ) -> Result<bool, StoreError> {
        let exists = self.version.is_some();
        let write =
            query(&Sql::own(database.dialect(), if exists { VERIFICATION_UPDATE } else { PROCESS_INSERT }))
                .set("subject", subject(&self.consumer))
                .set("holder", uuid::Uuid::new_v4().to_string())
                .set("version", self.version)
                .set("facts", text)
                .set("duration", micros(KEPT));
        let draft = acceptance.map(|audit| AuditDraft::new(audit, "loss_accept", &self.consumer));
        let unit = database.transact(Purpose::General, move |session| {
            async move {
                let is_stored = if exists {
                    write.execute(session).await? == 1
                } else {
                    matches!(write.insert_new(session).await?, Insertion::Inserted)
                };
                if let Some(draft) = draft.filter(|_| is_stored) {
                    audit::insert(session, &draft).await?;
                }
                Ok(is_stored)
            }
            .boxed()
        });
        unit.await
    }
}
