//! Stores small pieces of state that all processes share, such as the progress of continuous verification.
//!
//! Each *entry* is a row of `consign_process`, which otherwise holds the leases of single processes; see
//! `process.rs`. Writes use optimistic locking: each stores a random version in the column `holder`, and succeeds
//! only if the row still has the version that was read.

use std::time::Duration;

use consign_core::ports::StoreError;
use futures_util::FutureExt;
use serde::de::DeserializeOwned;

use crate::driver::database::{Database, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::{Insertion, Row, query};
use crate::operators::audit;
use crate::operators::process::find_in_all_schemas;
use crate::operators::record::Audit;
use crate::operators::record::draft::AuditDraft;
use crate::sql::{ENTRY_SELECT, ENTRY_UPDATE, PROCESS_INSERT};
use crate::table::numbers::{count, micros};

/// Precedes the stored text, so that it is not valid JSON. Readers of the table tell an entry from the report of a
/// process by that.
const PREFIX: &str = "state ";

/// What an entry holds. `process_select.sql` leaves out these subjects.
#[derive(Clone, Copy, Debug)]
pub enum EntrySubject<'a> {
    /// The continuous verification of this consumer.
    Verification(&'a str),
    /// The names and keys of all consumers.
    Consumers,
    /// The destinations to which relays publish each outbox.
    Destinations,
}

impl EntrySubject<'_> {
    /// Parses the JSON of an entry, or returns the default if nothing is stored.
    ///
    /// An entry that cannot be parsed never counts as absent, because it may hold reported losses, or a change that makes
    /// a replay unsafe. It is a [`StoreError::Data`], and must stay in its row: a later version may have written it.
    pub fn parse<T: DeserializeOwned + Default>(self, text: Option<&str>) -> Result<T, StoreError> {
        let Some(text) = text else { return Ok(T::default()) };
        serde_json::from_str(text).map_err(|error| {
            let content = match self {
                Self::Verification(_) => "the consumer's reported and accepted losses",
                Self::Consumers => "the earlier names and keys of all consumers",
                Self::Destinations => "which service relays each outbox",
            };
            StoreError::Data(format!(
                "the row of consign_process with the subject {:?} cannot be parsed ({error}). If a later version of \
                 consign has written it, use that version. Otherwise restore the row, or delete it to forget {content}",
                self.name()
            ))
        })
    }

    fn name(self) -> String {
        match self {
            Self::Verification(consumer) => format!("verification {consumer}"),
            Self::Consumers => "consumers".into(),
            Self::Destinations => "destinations".into(),
        }
    }

    fn retention(self) -> Duration {
        let days = match self {
            // Reported losses must outlast a long stop of all processes, or the next purge would delete their events.
            Self::Verification(_) => 90,
            Self::Consumers | Self::Destinations => 30 * 365,
        };
        Duration::from_hours(days * 24)
    }
}

/// Returns an entry's text from each schema that has the entry, with whether that schema has this session's tables.
pub async fn read_entry_of_all_schemas(
    database: &Database,
    subject: EntrySubject<'_>,
) -> Result<Vec<(String, bool)>, StoreError> {
    let found = find_in_all_schemas(database, &subject.name()).await?;
    Ok(found
        .into_iter()
        .map(|(facts, is_own)| (facts.trim_start_matches(PREFIX).to_owned(), is_own))
        .collect())
}

/// An entry as it was read.
#[derive(Debug)]
pub struct VersionedEntry {
    /// The database's time at the read, since the Unix epoch.
    pub now: Duration,
    /// `None` if nothing is stored.
    pub text: Option<String>,
    subject: String,
    /// The entry can be deleted this long after its last write.
    retention: Duration,
    version: Option<String>,
}

impl VersionedEntry {
    pub async fn read(database: &Database, subject: EntrySubject<'_>) -> Result<Self, StoreError> {
        let retention = subject.retention();
        let subject = subject.name();
        let select = query(&Sql::own(database.dialect(), ENTRY_SELECT)).set("subject", &subject);
        let decode = |row: &Row| {
            let facts: Option<String> = row.get("facts")?;
            Ok(Self {
                now: Duration::from_micros(count(row.get("now_micros")?)),
                text: facts.map(|facts| facts.trim_start_matches(PREFIX).to_owned()),
                subject: subject.clone(),
                retention,
                version: row.get("version")?,
            })
        };
        let entry = database.list(select, decode).await?.pop();
        entry.ok_or_else(|| StoreError::Data("the query for the database's time returned no row".into()))
    }

    /// Stores `text`. Returns false, and changes nothing, if another process has written the entry since it was
    /// read.
    ///
    /// `action` adds an audit entry in the same transaction. It has the operator, the action's name and its
    /// subject.
    pub async fn replace(
        self,
        database: &Database,
        text: &str,
        action: Option<(&Audit, &'static str, &str)>,
    ) -> Result<bool, StoreError> {
        let exists = self.version.is_some();
        let write = query(&Sql::own(database.dialect(), if exists { ENTRY_UPDATE } else { PROCESS_INSERT }))
            .set("subject", self.subject)
            .set("holder", uuid::Uuid::new_v4().to_string())
            .set("version", self.version)
            .set("facts", format!("{PREFIX}{text}"))
            .set("duration", micros(self.retention));
        let draft = action.map(|(audit, action, subject)| AuditDraft::new(audit, action, subject));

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
