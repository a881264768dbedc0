//! Recognises a table whose poller keeps its position in another table. Its rows do not show whether they were sent.
//!
//! That position, the *cursor*, is the id of the last published row. `init` must reject such a table: without a
//! sent marker it looks append-only, so the relay would treat every row as pending, and delete it after publishing.

use anyhow::bail;
use consign_store::introspection::ColumnKind;
use consign_store::mapping::Identifier;

use super::name::Name;
use crate::command::init::draft::Usage;
use crate::command::init::existing::Existing;

const CURSOR_WORDS: &str =
    "offset offsets cursor cursors checkpoint checkpoints position positions watermark bookmark";
const INSPECTED_MAX: usize = 50;

/// Fails if one of `tables` seems to hold a position in `table`, which has no sent marker.
pub async fn reject(table: &Existing<'_>, tables: &[String]) -> anyhow::Result<()> {
    // A cursor needs a unique number to point to.
    if !table.columns.iter().any(|(column, is_unique)| *is_unique && column.kind == ColumnKind::Integer) {
        return Ok(());
    }

    let own = Name::new(table.name.local()).joined();
    let is_related = |other: &Identifier| {
        let name = Name::new(other.local());
        *other != table.name
            && !other.local().starts_with("consign_")
            && (name.has(CURSOR_WORDS) || name.has("outbox relay publisher") || name.joined().contains(&own))
    };

    let others = tables.iter().filter_map(|name| Identifier::table(name).ok());
    for other in others.filter(is_related).take(INSPECTED_MAX) {
        let columns = table.database.table_columns(other.clone()).await?;
        let position = columns.iter().find(|(column, _)| {
            let name = Name::new(&column.name);
            let is_position =
                name.has(CURSOR_WORDS) || name.has("last") && name.ends_with("id sequence seq number");
            is_position && column.kind == ColumnKind::Integer && !column.numbered
        });
        if let Some((column, _)) = position {
            let name = &table.name;
            bail!(Usage(format!(
                "{name} has no sent marker, and seems to be read by the cursor {other}.{}, so nothing was written. \
                 consign does not follow a cursor, because that skips the rows of transactions that commit late.\n\
                 Add a nullable timestamp sent_at to {name}, stop the poller, set sent_at in the rows up to the cursor, \
                 and run init again. Advance the cursor before you ever start that poller again. If no program needs the sent rows, delete them, and pass --delete-sent.",
                column.name
            )));
        }
    }
    Ok(())
}
