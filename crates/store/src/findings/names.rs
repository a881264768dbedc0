//! A configured name that misses its table.

use consign_core::finding::Finding;

use crate::introspection::look;
use crate::mapping::Identifier;
use crate::session::Session;
use crate::unit::UnitError;

/// Reports `schema.table` when the database has a table whose own name is that text, dot included.
pub(crate) async fn dotted(
    session: &mut Session<'_>,
    table: &Identifier,
) -> Result<Option<Finding>, UnitError> {
    let (Some(schema), Some(literal)) = (table.schema(), table.literal()) else { return Ok(None) };
    let local = table.local();
    Ok(look::exists(session, &literal).await?.then(|| {
        Finding::error(
            "table-name-dotted",
            table.as_str(),
            format!("means the table {local} in the database {schema}, so consign does not use the existing table {literal}"),
            format!("to use the existing table, write table = \"{literal}\" in the config"),
        )
    }))
}
