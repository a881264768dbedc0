//! Stores which destinations and consumers an operator has paused, with `consign pause` or on the dashboard.
//!
//! A pause is a row of `consign_pause`, with a *subject* such as `consumer points` as its key. Resuming deletes
//! the row. Running processes read the table to learn of both.

use std::time::Duration;

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Database, Purpose};
use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Insertion, Row, query};
use crate::operators::audit;
use crate::operators::record::Audit;
use crate::operators::record::draft::AuditDraft;
use crate::operators::walk::age;
use crate::sql::{PAUSE_DELETE, PAUSE_INSERT, PAUSE_SELECT};

/// What an operator can pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Pausable {
    Destination,
    Consumer,
}

impl Pausable {
    pub const ALL: &[Self] = &[Self::Destination, Self::Consumer];

    /// Returns the word that is stored and printed before the name.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Destination => "destination",
            Self::Consumer => "consumer",
        }
    }
}

/// A destination or consumer that is paused.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Pause {
    pub kind: Pausable,
    pub name: String,
    /// The operator and the note.
    pub by: Audit,
    /// When the pause began, in UTC.
    pub since: String,
    pub age: Duration,
}

impl Pause {
    /// Returns whether this pause is of the named destination or consumer.
    pub fn is(&self, kind: Pausable, name: &str) -> bool {
        self.kind == kind && self.name == name
    }
}

impl Database {
    /// Returns all pauses. Fails with [`StoreError::Schema`] if the table is missing or may not be read.
    pub async fn pauses(&self) -> Result<Vec<Pause>, StoreError> {
        let read = |row: &Row| {
            let subject: String = row.get("subject")?;
            let (word, name) = subject.split_once(' ').unwrap_or_default();
            // A later release may pause other things.
            let Some(&kind) = Pausable::ALL.iter().find(|kind| kind.word() == word) else { return Ok(None) };
            let by = Audit { actor: row.get("actor")?, detail: row.get("note")? };
            let since = row.get("paused_at")?;
            let age = age(row, "age_seconds")?.unwrap_or_default();
            Ok(Some(Pause { kind, name: name.into(), by, since, age }))
        };
        let pauses = self.list(query(&Sql::own(self.dialect(), PAUSE_SELECT)), read).await?;
        Ok(pauses.into_iter().flatten().collect())
    }

    /// Pauses or resumes a destination or a consumer, with an audit entry. Returns false, and changes nothing,
    /// if it is already in that state.
    pub async fn set_paused(
        &self,
        kind: Pausable,
        name: &str,
        paused: bool,
        audit: &Audit,
    ) -> Result<bool, StoreError> {
        let subject = format!("{} {name}", kind.word());
        let audit_entry = AuditDraft::new(audit, if paused { "pause" } else { "resume" }, &subject);
        // The audit entry truncates a long subject, and a truncated subject would match no destination or
        // consumer.
        if audit_entry.subject != subject {
            return Err(StoreError::Data(format!("the {}'s name is too long to be paused", kind.word())));
        }

        let statement = query(&Sql::own(self.dialect(), if paused { PAUSE_INSERT } else { PAUSE_DELETE }))
            .set("subject", &subject)
            .set("actor", Bind::lossy(&audit_entry.actor))
            .set("note", Bind::lossy(&audit_entry.detail));

        let unit = self.transact(Purpose::General, move |session| {
            async move {
                let changed = if paused {
                    matches!(
                        statement.insert_new(session).await.map_err(with_migration_advice)?,
                        Insertion::Inserted
                    )
                } else {
                    statement.execute(session).await.map_err(with_migration_advice)? == 1
                };
                if changed {
                    audit::insert(session, &audit_entry).await?;
                }
                Ok(changed)
            }
            .boxed()
        });
        unit.await
    }
}
