//! The single checks of an outbox table that apply to every dialect. `consign doctor` runs them all
//! (`outbox/findings.rs`), and a relay runs some at its start.
//!
//! Each compares a *mapping*, the table and column names from the config, with the table's *shape*, the columns that it
//! really has.
//!
//! | Module | Subject |
//! |---|---|
//! | `ids`, `duplicate_ids` | the type and the uniqueness of event ids |
//! | `unclaimable`, `headers` | rows that no relay can claim or publish |
//! | `mutable_columns` | columns that change by themselves on UPDATE |
//! | `names` | table names with a dot |

use consign_core::finding::{Finding, Severity};
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::checks::{MIGRATE, has_error};
use crate::driver::database::Database;
use crate::driver::dialect::Dialect;
use crate::driver::session::{Query, Row, Session};
use crate::driver::unit::UnitError;
use crate::flag::{Flag, enabled_flags};
use crate::sql::{self, CHECK_GRANTS};
use crate::table::mapping::{Identifier, OUTBOX_CONTENT, OutboxMapping};

pub(crate) mod duplicate_ids;
pub(crate) mod headers;
pub(crate) mod ids;
pub(crate) mod mutable_columns;
pub(crate) mod names;
pub(crate) mod unclaimable;

/// The fix for missing columns of a view, which a migration cannot change.
pub(crate) const VIEW: &str = "add the missing columns to the view";

impl Database {
    /// Checks that a table is durable and transactional, and hides no rows from this account. A missing table has
    /// no findings.
    pub async fn storage_findings(&self, table: &Identifier) -> Result<Vec<Finding>, StoreError> {
        let table = table.clone();
        self.read(|session| async move { session.storage(&table, false).await }.boxed()).await
    }

    /// Reports if everyone, or the role of an HTTP API, has access to these tables or to consign's own.
    pub async fn grant_findings(&self, tables: Vec<Identifier>) -> Result<Vec<Finding>, StoreError> {
        match self.read_grants(tables).await {
            // The findings of the tables report a schema that this account may not use.
            Err(StoreError::Schema(_)) => Ok(Vec::new()),
            findings => findings,
        }
    }

    /// Fails if the role of an HTTP API has access to these tables or to consign's own, or if the database is
    /// unavailable. Any other failure of the check is only logged, because it shows nothing about the tables.
    pub async fn reject_open_tables(&self, tables: Vec<Identifier>) -> Result<(), StoreError> {
        let findings = match self.read_grants(tables).await {
            Ok(findings) => findings,
            Err(error @ StoreError::Unavailable(_)) => return Err(error),
            Err(error) => {
                tracing::warn!(%error, "cannot check whether the tables are open to an HTTP API; run `consign doctor`");
                return Ok(());
            }
        };

        match findings.into_iter().find(|finding| finding.severity == Severity::Error) {
            Some(Finding { subject, text, fix, .. }) => {
                Err(StoreError::Schema(format!("because of {subject}, {text}: {fix}")))
            }
            None => Ok(()),
        }
    }

    async fn read_grants(&self, mut tables: Vec<Identifier>) -> Result<Vec<Finding>, StoreError> {
        if self.dialect().template(CHECK_GRANTS).is_empty() {
            return Ok(Vec::new());
        }

        // The prefix alone would also match an application's table, such as `consign_orders`.
        let created = sql::ALL.iter().filter_map(|file| file.0.strip_prefix("create_"));
        tables.extend(created.filter(|table| table.starts_with("consign_")).flat_map(Identifier::table));
        self.read(|session| async move { session.grants(&tables).await }.boxed()).await
    }
}

/// Returns whether queries failed for a reason that one of the findings reports, such as a missing privilege.
pub(crate) fn is_explained(error: &UnitError, findings: &[Finding]) -> bool {
    matches!(error.meaning(), StoreError::Schema(_) | StoreError::Data(_)) && has_error(findings)
}

/// Runs a query that samples the outbox. Returns no rows on a timeout, which `outbox-rows` reports.
async fn run_sample(session: &mut Session<'_>, select: Query) -> Result<Vec<Row>, UnitError> {
    match select.once().fetch_all(session).await.map_err(UnitError::from) {
        Err(error) if matches!(error.meaning(), StoreError::Contended(_)) => Ok(Vec::new()),
        rows => rows,
    }
}

/// Returns the fix for missing required columns. A migration cannot add the application's data columns.
pub(crate) fn missing_columns_fix(lacking: &[&str], is_view: bool) -> String {
    let content: Vec<&str> =
        lacking.iter().copied().filter(|column| OUTBOX_CONTENT.contains(column)).collect();
    if !content.is_empty() {
        return format!(
            "in `columns` of this outbox, set the table's own column names for: {}",
            content.join(", ")
        );
    }
    if is_view { VIEW } else { MIGRATE }.into()
}

/// Renders the SQL of a fix on one line. The template can use the macros in `doctor_macros.sql`.
pub(crate) fn fix_sql(
    dialect: Dialect,
    mapping: &OutboxMapping,
    flags: &[(Flag, bool)],
    template: &str,
) -> String {
    let flags = enabled_flags(flags.iter().copied()).collect();
    let sql = dialect.rendering().names(mapping.names()).present(&flags).render(template);
    sql.lines().map(str::trim).collect::<Vec<_>>().join(" ")
}
