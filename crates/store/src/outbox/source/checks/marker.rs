//! The `doctor` checks for the *sent marker* of a source table: the columns of the application's own table
//! that show whether a row is pending, sent or failed.

use consign_core::finding::{Finding, counted};
use consign_core::ports::StoreError;

use super::CheckDepth;
use crate::driver::database::Database;
use crate::outbox::source::{Intake, SourceTable, StrandedRows};

/// Reports values that the table would reject, a missing index on pending rows, and rows in a state that no
/// relay publishes. `source` runs the queries on the source table.
pub(super) async fn findings(
    database: &Database,
    source: &Intake,
    table: &SourceTable,
    depth: CheckDepth,
) -> Result<Vec<Finding>, StoreError> {
    if table.is_append_only() {
        return Ok(Vec::new());
    }

    let name = table.table.as_str();
    let mut findings = rejected_values(database, table).await?;
    if depth == CheckDepth::Thorough
        && let Some(index) = source.missing_index().await?
    {
        findings.push(Finding::warning("source-index-missing", name, index.reason, index.statement));
    }

    for (code, state, fix, found) in [
        (
            "source-rows-unknown",
            "neither pending nor sent, because the application writes new events with a value that `pending` lacks, or \
             because an earlier poller was stopped while it was sending them",
            "make them pending again, or list their values in `pending` or `ignored` of [outbox.source]",
            source.unknown_rows().await,
        ),
        (
            "source-rows-failed",
            "marked as failed by another program",
            "make them pending again, or list their values in `ignored` of [outbox.source]",
            source.failed_rows().await,
        ),
    ] {
        match found {
            Ok(StrandedRows { rows, example: Some(id) }) => {
                let least = if rows >= StrandedRows::COUNTED_MAX.into() { "at least " } else { "" };
                let text =
                    format!("no relay publishes {least}{}, such as {id:?}: {state}", counted(rows, "row"));
                findings.push(Finding::warning(code, name, text, fix));
            }
            Ok(_) => {}
            Err(StoreError::Contended(_)) => {
                let text = format!("the search for rows that are {state} timed out");
                findings.push(Finding::warning(
                    code,
                    name,
                    text,
                    "delete old sent rows, or run that search yourself",
                ));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(findings)
}

/// Reports the values that the relay would write, and that an enum type or a CHECK constraint does not allow.
async fn rejected_values(database: &Database, table: &SourceTable) -> Result<Vec<Finding>, StoreError> {
    let columns = database.table_columns(table.table.clone()).await?;
    let mut findings = Vec::new();
    for (name, value) in table.sent_values().iter().chain(&table.failed) {
        let column = columns.iter().find(|(column, _)| column.name.eq_ignore_ascii_case(name.as_str()));
        let Some(((column, _), value)) = column.zip(value.text()) else { continue };
        let allowed = database.allowed_values(&table.table, column).await?;
        if !allowed.is_empty() && !allowed.iter().any(|it| it.eq_ignore_ascii_case(&value)) {
            findings.push(Finding::error(
                "source-value-rejected",
                format!("{}.{name}", table.table),
                format!("the column does not allow {value:?}, so the relay cannot mark rows and would send them again"),
                format!("use one of {allowed:?} in `sent` and `failed` of [outbox.source]"),
            ));
        }
    }
    Ok(findings)
}
