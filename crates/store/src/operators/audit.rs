//! The audit log, `consign_audit`, which records the actions of operators.
//!
//! An entry has an *action*, such as `event_requeue`, the *subject* that it changed, such as an event, and an
//! [`Audit`] with the operator and the reason. An [`AuditDraft`] is an entry whose texts are cut to fit their
//! columns.

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Database, Purpose};
use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::operators::record::draft::{AuditDraft, truncated_name};
use crate::operators::record::{Audit, AuditLine};
use crate::sql::{AUDIT_INSERT, AUDIT_SELECT};

impl Database {
    /// Returns up to `limit` audit entries with an id below `before`, newest first. With `text`, only those that
    /// contain it.
    pub async fn audit(
        &self,
        before: i64,
        text: Option<&str>,
        limit: u32,
    ) -> Result<Vec<AuditLine>, StoreError> {
        let line = |row: &Row| {
            Ok(AuditLine {
                id: row.get("id")?,
                at: row.get("at")?,
                action: row.get("action")?,
                subject: row.get("subject")?,
                by: Audit { actor: row.get("actor")?, detail: row.get("detail")? },
            })
        };
        let select =
            query(&Sql::own_with_flags(self.dialect(), AUDIT_SELECT, [(Flag::BY_TEXT, text.is_some())]));
        self.list(select.set("before", before).set("text", text).set("limit", limit), line).await
    }

    /// Writes an audit entry in its own transaction, for an action that changes no other row.
    pub async fn note(&self, audit: &Audit, action: &'static str, subject: &str) -> Result<(), StoreError> {
        let draft = AuditDraft::new(audit, action, subject);
        self.transact(Purpose::General, |session| async move { insert(session, &draft).await }.boxed()).await
    }
}

/// Like [`Database::note`], with an entry for each subject.
pub async fn note_all(
    database: &Database,
    audit: &Audit,
    action: &'static str,
    subjects: &[String],
) -> Result<(), StoreError> {
    let drafts: Vec<_> = subjects.iter().map(|subject| AuditDraft::new(audit, action, subject)).collect();
    database
        .transact(Purpose::General, |session| async move { insert_all(session, &drafts).await }.boxed())
        .await
}

/// Returns a subject as the audit log stores it.
pub fn audit_subject(subject: &str) -> String {
    truncated_name(subject)
}

/// Writes one audit entry. Call it in the transaction that performs the action.
pub(crate) async fn insert(session: &mut Session<'_>, draft: &AuditDraft) -> Result<(), UnitError> {
    insert_all(session, std::slice::from_ref(draft)).await
}

/// Writes several audit entries. Call it in the transaction that performs the actions.
pub(crate) async fn insert_all(session: &mut Session<'_>, drafts: &[AuditDraft]) -> Result<(), UnitError> {
    let insert = query(&session.own(AUDIT_INSERT))
        .list("actor", drafts.iter().map(|draft| Bind::lossy(&draft.actor)))
        .list("action", drafts.iter().map(|draft| draft.action))
        .list("subject", drafts.iter().map(|draft| Bind::lossy(&draft.subject)))
        .list("detail", drafts.iter().map(|draft| Bind::lossy(&draft.detail)));
    insert.execute(session).await.map_err(with_migration_advice)?;
    Ok(())
}
