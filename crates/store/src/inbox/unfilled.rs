//! Finds the columns of the marker table that need a value, but get none from a consumer.
//!
//! The INSERT of a marker fills only consign's own columns and those in the consumer's `compare`. Any other NOT
//! NULL column without a default, such as one that only another consumer compares, fails every such INSERT.

use consign_core::declared::{DeclaredComparison, DeclaredConsumer};
use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::catalog;
use crate::driver::catalog::AlterTarget;
use crate::driver::checks::subject;
use crate::driver::session::Row;
use crate::inbox::Inbox;
use crate::sql::INTROSPECT_REQUIRED;
use crate::table::introspection::Column;
use crate::table::mapping::MarkerMapping;

/// Reports each such column once, with the consumers whose every message would fail on it.
pub async fn unfilled_column_findings(
    inbox: &Inbox,
    consumers: &[&DeclaredConsumer],
) -> Result<Vec<Finding>, StoreError> {
    if consumers.is_empty() {
        return Ok(Vec::new());
    }
    let table = inbox.mapping().table();
    let (target, required) = read_required_columns(inbox).await?;
    let findings = required.into_iter().filter_map(|column| {
        let failing: Vec<&str> = consumers.iter().filter(|it| !fills(it, &column)).map(|it| it.name()).collect();
        let text = format!(
            "the column is NOT NULL and has no default, but it is not in `compare` of consumer {}, so each of its \
             messages would fail",
            failing.join(" or ")
        );
        let fix = (inbox.store().dialect().make_nullable)(&target, &column);
        (!failing.is_empty()).then(|| Finding::error("marker-column-unfilled", subject(table, &column), text, fix))
    });
    Ok(findings.collect())
}

fn fills(consumer: &DeclaredConsumer, column: &Column) -> bool {
    match consumer.comparison() {
        DeclaredComparison::Columns(compared) => {
            compared.iter().any(|compared| compared.column.eq_ignore_ascii_case(&column.name))
        }
        DeclaredComparison::Fingerprint(_) => false,
    }
}

/// Returns the table, and its columns that need a value, other than consign's own; none if it does not exist.
async fn read_required_columns(inbox: &Inbox) -> Result<(AlterTarget, Vec<Column>), StoreError> {
    let mapping = inbox.mapping().clone();
    let reading = inbox.store().read(move |session| {
        async move {
            let shape =
                catalog::shape(session, MarkerMapping::TABLE, mapping.names()).await?.unwrap_or_default();
            let rows = catalog::introspect_table(session, INTROSPECT_REQUIRED, mapping.table()).await?;
            let required: Vec<String> =
                rows.iter().map(|row: &Row| row.get("name")).collect::<Result<_, _>>()?;
            let columns: Vec<Column> = shape
                .others
                .into_values()
                .filter(|column| !column.numbered && required.contains(&column.name))
                .collect();
            Ok((session.alter_target(mapping.table()).await?, columns))
        }
        .boxed()
    });
    reading.await
}
