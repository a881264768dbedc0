//! The `doctor` checks for ordered mode that apply to every dialect.

use consign_core::finding::Finding;

use crate::driver::catalog::new_index::NewIndex;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::outbox::order::{index_columns, index_holds_type};
use crate::table::introspection::{ColumnKind, TableShape};
use crate::table::mapping::{Identifier, OutboxMapping};

/// Checks that the table has a `sequence` that follows the order of the INSERTs.
pub(crate) async fn sequence(
    session: &mut Session<'_>,
    table: &Identifier,
    shape: &TableShape,
) -> Result<Finding, UnitError> {
    let Some(column) = shape.column("sequence") else {
        return Ok(Finding::warning(
            "outbox-order-sequence",
            table.as_str(),
            "the table lacks the column sequence, so events are ordered by created_at, then event_id: \
             events of one aggregate can be published out of order if they have the same created_at, or if \
             their producers differ in clock or time zone",
            "while no event is waiting, add an auto-increment column and map it to sequence, then run \
             `consign migrate`",
        ));
    };
    let warning = session.unordered_numbering(table, column).await?;
    let text = "the sequence column defines the order within an aggregate";
    Ok(warning.unwrap_or_else(|| Finding::fine("outbox-order-sequence", table.as_str(), text)))
}

/// Checks the types of the columns that define the order.
pub(crate) fn column_types(table: &Identifier, shape: &TableShape) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(column) = shape.column("sequence")
        && column.kind != ColumnKind::Integer
    {
        findings.push(Finding::error(
            "outbox-order-sequence",
            format!("{table}.{}", column.name),
            format!("the column's type is {}, which may not sort in numeric order", column.declared),
            "make it a BIGINT NOT NULL auto-increment or identity column with a unique key",
        ));
    }

    if let Some(column) = shape.column("aggregate_id")
        && matches!(column.kind, ColumnKind::Float | ColumnKind::Json | ColumnKind::Other)
        && column.declared != "uuid"
    {
        findings.push(Finding::error(
            "outbox-order-type",
            format!("{table}.{}", column.name),
            format!(
                "the column's type is {}, so different aggregates may compare equal, and equal ones may not \
                 match",
                column.declared
            ),
            "change the column to BIGINT or VARCHAR(128)",
        ));
    }
    findings
}

/// Builds the finding for a table without an index on the rows of each aggregate.
pub(crate) async fn missing_index(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Finding, UnitError> {
    let quote = session.dialect().quote;
    let mut names = index_columns(shape).to_vec();
    if shape.has("aggregate_type") && index_holds_type(shape) {
        names.push("aggregate_type");
    }
    let quoted: Vec<String> = names.iter().map(|name| mapping.names()[name].quoted(quote)).collect();
    let index = NewIndex {
        table: mapping.table().clone(),
        name: format!("{:.50}_aggregate", mapping.table().local()),
        is_unique: false,
        definition: format!("({})", quoted.join(", ")),
    };
    let statements = index.statements(session).await?;

    Ok(Finding::warning(
        "outbox-order-index",
        mapping.table().as_str(),
        format!(
            "no index begins with {}: each ordered claim reads all unfinished rows",
            index_columns(shape).join(", ")
        ),
        format!("run `consign migrate`, or {statements}"),
    ))
}
