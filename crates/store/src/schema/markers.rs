//! The part of a migration that creates or extends the marker table.

use std::collections::BTreeSet;

use consign_core::ports::StoreError;

use super::{render, with_index_names};
use crate::driver::catalog;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::flag::{Flag, enabled_flags};
use crate::sql::{ADD_COMPARISON_COLUMN, CREATE_CONSUMED_OPERATION, EXTEND_CONSUMED_OPERATION};
use crate::table::mapping::{ComparisonColumn, Identifier, MARKER_OPTIONAL, MarkerMapping};

/// Returns the statement that creates the marker table or adds its optional columns; `None` if it is
/// complete. Only a new table gets the push index, because building it takes long on a large one.
pub(super) async fn missing_markers(
    session: &mut Session<'_>,
    mapping: &MarkerMapping,
    push_index: bool,
) -> Result<Option<String>, UnitError> {
    let dialect = session.dialect();
    let names = mapping.names();
    let Some(shape) = catalog::shape(session, MarkerMapping::TABLE, names).await? else {
        let names = with_index_names(session.features().await?, names, mapping.table());
        let flags = enabled_flags([(Flag::PUSH_INDEX, push_index)]).collect();
        return Ok(Some(render(dialect, CREATE_CONSUMED_OPERATION, &names, &flags)));
    };
    require_columns(mapping.table(), &shape.missing(&["consumer_name", "business_key"]))?;
    let complete = shape.missing(&MARKER_OPTIONAL).is_empty();
    Ok((!complete).then(|| render(dialect, EXTEND_CONSUMED_OPERATION, names, &shape.present())))
}

/// Returns a statement for each comparison column that the marker table lacks.
pub(super) async fn missing_comparison(
    session: &mut Session<'_>,
    mapping: &MarkerMapping,
    columns: &[ComparisonColumn],
) -> Result<Vec<String>, UnitError> {
    let shape = catalog::shape(session, MarkerMapping::TABLE, mapping.names()).await?;
    let dialect = session.dialect();
    let others = shape.iter().flat_map(|shape| shape.others.values());
    let wanted: Vec<_> = columns.iter().map(|column| &column.name).collect();
    catalog::check_names(dialect, mapping.table(), &wanted, others)?;
    let exists = |name: &str| {
        shape.as_ref().is_some_and(|shape| shape.others.contains_key(&name.to_ascii_lowercase()))
    };
    let lacking = columns.iter().filter(|column| !exists(column.name.as_str()));
    let statements = lacking.map(|column| {
        let mut names = mapping.names().clone();
        names.insert("comparison_column", column.name.clone());
        render(
            dialect,
            ADD_COMPARISON_COLUMN,
            &names,
            &BTreeSet::from([column.type_flag().name().to_owned()]),
        )
    });
    Ok(statements.collect())
}

fn require_columns(table: &Identifier, lacking: &[&str]) -> Result<(), StoreError> {
    if lacking.is_empty() {
        return Ok(());
    }
    Err(StoreError::Schema(format!(
        "{table} exists and lacks {}: map these columns to the table's own in the config, or name another \
         table",
        lacking.join(", ")
    )))
}
