//! The audit log, which records the actions of operators.

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Database, Purpose};
use crate::driver::failure::migrated;
use crate::driver::session::{Row, Session, query};
use crate::driver::unit::UnitError;
use crate::operators::record::draft::AuditDraft;
use crate::operators::record::{Audit, AuditLine};
use crate::sql::{AUDIT_INSERT, AUDIT_SELECT};
use crate::statement::packet;
use crate::statement::text::{RowsText, Text};

impl Database {
    /// Returns up to `limit` audit entries with an id below `before`, newest first.
    pub async fn audit(&self, before: i64, limit: u32) -> Result<Vec<AuditLine>, StoreError> {
        let line = |row: &Row| {
            Ok(AuditLine {
                id: row.get("id")?,
                at: row.get("at")?,
                action: row.get("action")?,
                subject: row.get("subject")?,
                by: Audit { actor: row.get("actor")?, detail: row.get("detail")? },
            })
        };
        self.list(query(&Text::own(self.dialect(), AUDIT_SELECT)).bind(before).bind(limit), line).await
    }

    /// Writes an audit entry in its own transaction, for an action that changes no other row.
    pub async fn note(&self, audit: &Audit, action: &'static str, subject: &str) -> Result<(), StoreError> {
        let draft = AuditDraft::new(audit, action, subject);
        self.transact(Purpose::General, |session| async move { insert(session, &draft).await }.boxed()).await
    }
}

/// Writes one audit entry. Call it in the transaction that performs the action.
pub(crate) async fn insert(session: &mut Session<'_>, draft: &AuditDraft) -> Result<(), UnitError> {
    insert_all(session, std::slice::from_ref(draft)).await
}

/// Writes several audit entries. Call it in the transaction that performs the actions.
pub(crate) async fn insert_all(session: &mut Session<'_>, drafts: &[AuditDraft]) -> Result<(), UnitError> {
    let texts = RowsText::rendered(session.dialect(), &session.dialect().rendering(), AUDIT_INSERT);
    let weigh = |draft: &AuditDraft| {
        let detail = draft.detail.as_deref().map_or(0, str::len);
        packet::weight(4, draft.actor.len() + draft.action.len() + draft.subject.len() + detail)
    };
    for drafts in packet::pieces(drafts, |rest| packet::rows(rest, weigh)) {
        let mut insert = query(texts.sized(drafts.len()));
        for draft in drafts {
            insert = insert.bind(&draft.actor).bind(draft.action).bind(&draft.subject).bind(&draft.detail);
        }
        insert.execute(session).await.map_err(migrated)?;
    }
    Ok(())
}
