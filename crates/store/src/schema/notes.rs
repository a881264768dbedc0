//! Warns about a migration's effects on the application's statements, and about a misconfigured table name.
//!
//! `schema.rs` adds these *notes* to a migration's plan, for the operator to read first. They never stop a
//! migration.

use crate::driver::catalog;
use crate::driver::migration::Features;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::findings::names;
use crate::table::mapping::Identifier;

/// Returns a note if a source table is missing.
pub(super) async fn source_note(
    session: &mut Session<'_>,
    table: &Identifier,
) -> Result<Option<String>, UnitError> {
    let note = format!(
        "the source table {table} does not exist, and consign does not create it. Create it, or correct its `table` \
         key or the database in the url"
    );
    Ok((!catalog::exists(session, table).await?).then_some(note))
}

/// Returns the notes for the outbox or the marker table. `statements` is the whole migration. `is_customized`
/// means that the config changes the table's defaults, which suggests that it describes an existing table.
pub(super) async fn table_notes(
    session: &mut Session<'_>,
    server: Features,
    table: &Identifier,
    is_customized: bool,
    statements: &[String],
) -> Result<Vec<String>, UnitError> {
    let dotted = names::dotted_name_findings(session, table).await?;
    let mut notes = Vec::from_iter(dotted.map(|found| format!("{table} {}: {}", found.text, found.fix)));
    if !catalog::exists(session, table).await? {
        if is_customized {
            notes.push(format!(
                "{table} does not exist and is created empty. If the config describes an existing table, correct its \
                 `table` key or the database in the url"
            ));
        }
        return Ok(notes);
    }

    let quote = session.dialect().quote;
    let alter = format!("ALTER TABLE {} ", table.quoted(quote));
    let alterations = statements.iter().filter(|sql| sql.contains(&alter));
    // The SQL files quote the standard columns, but not consign's bookkeeping columns. Those can be ignored here,
    // because they are either invisible or added together with a standard column.
    let added_columns =
        || alterations.clone().flat_map(|sql| sql.split("ADD COLUMN ")).filter(|sql| sql.starts_with(quote));

    // A visible column breaks the application's statements that have no column list.
    if added_columns().any(|column| !server.invisible_columns || !column.contains("INVISIBLE")) {
        let insert = if server.short_inserts {
            String::new()
        } else {
            format!("INSERT INTO {table} VALUES (...) and ")
        };
        notes.push(format!(
            "{table} gains visible columns. These statements fail afterwards unless they list their columns: \
             {insert}INSERT INTO ... SELECT * FROM {table}"
        ));
    } else if added_columns().next().is_some() {
        notes.push(format!(
            "{table} gains invisible columns, so statements without a column list keep working. SELECT * does not show \
             the new columns: name them to read or copy them"
        ));
    }
    Ok(notes)
}
