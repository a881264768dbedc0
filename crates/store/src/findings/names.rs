//! Detects a table name that contains a dot and is misread as `schema.table`.

use consign_core::finding::Finding;

use crate::driver::catalog;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::table::mapping::Identifier;

/// Reports a configured `schema.table` if the database has a table with exactly that name, including the dot.
pub(crate) async fn dotted_name_findings(
    session: &mut Session<'_>,
    table: &Identifier,
) -> Result<Option<Finding>, UnitError> {
    let (Some(schema), Some(literal)) = (table.schema(), table.literal()) else { return Ok(None) };
    let local = table.local();
    Ok(catalog::exists(session, &literal).await?.then(|| {
        Finding::error(
            "table-name-dotted",
            table.as_str(),
            format!(
                "is read as the table {local} in the schema or database {schema}, so consign does not use the \
                 existing table {literal}"
            ),
            format!("to use the existing table, write table = \"{literal}\" in the config"),
        )
    }))
}
