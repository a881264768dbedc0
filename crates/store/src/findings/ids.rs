//! Whether the events of an outbox can be named by its ids, and by nobody else's.

use consign_core::finding::Finding;
use uuid::Uuid;

use crate::dialect::Dialect;
use crate::findings::subject;
use crate::ids::{IdKind, IdSettings, Ids};
use crate::introspection::{Column, ColumnKind, TableShape};
use crate::mapping::{Identifier, OutboxMapping};
use crate::session::{Session, query};
use crate::sql::REPLAY_PAGE;
use crate::text::Text;
use crate::unit::UnitError;

/// How the table keeps its ids, and what speaks against them.
///
/// # Errors
/// Why no event can be named.
pub(crate) fn read(
    dialect: Dialect,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<(Ids, Option<Finding>), Finding> {
    let (table, settings) = (mapping.table(), mapping.ids());
    let column = &shape.columns["event_id"];
    let Some(kind) = IdKind::of(column, settings.bytes) else {
        let text = format!("is {}, and no event can be named by such a value", column.declared);
        return Err(Finding::error(
            "outbox-key-type",
            subject(table, column),
            text,
            with_text(dialect, mapping, column),
        ));
    };
    let shared = "is a number, which is unique in its table only: an event of another outbox may have the same id, and \
                  consumers would take one of the two for a repeat";
    let prefix =
        "write id_prefix = \"NAME-\" under [[outbox]], with a NAME that no other outbox has, in any service";
    let numbered = matches!(kind, IdKind::Number { .. });
    let finding = |make: fn(_, _, _, _) -> Finding| {
        make("outbox-id-prefix", subject(table, column), shared.to_owned(), prefix.to_owned())
    };
    match settings.prefix.as_deref() {
        None if numbered => Err(finding(Finding::error)),
        Some("") if numbered => Ok((Ids::new(kind, settings), Some(finding(Finding::warning)))),
        None | Some(_) => Ok((Ids::new(kind, settings), None)),
    }
}

/// How findings read the ids of rows; `None` for a column that cannot name events.
pub(super) fn readable(mapping: &OutboxMapping, shape: &TableShape) -> Option<Ids> {
    IdKind::of(&shape.columns["event_id"], mapping.ids().bytes).map(|kind| Ids::new(kind, mapping.ids()))
}

/// Ids of 16 bytes that the config reads in another order than the application writes.
pub(crate) async fn misread(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Option<Finding>, UnitError> {
    const SAMPLE: u32 = 20;
    let column = &shape.columns["event_id"];
    let order = mapping.ids().bytes;
    let Some(kind @ IdKind::Bytes(_)) = IdKind::of(column, order) else { return Ok(None) };
    let ids = Ids::new(kind, &IdSettings::default());
    let sample = Text::new(session.dialect(), REPLAY_PAGE, mapping.names(), shape);
    let rows = query(&sample).bind(SAMPLE).once().fetch_all(session).await?;
    let sample = rows.iter().map(|row| Ok(ids.read(row, "event_id")?.parse().ok()));
    let sample: Vec<Uuid> = sample.collect::<Result<Option<_>, sqlx::Error>>()?.unwrap_or_default();
    Ok(order.corrected(&sample).map(|right| {
        Finding::warning(
            "outbox-id-bytes",
            subject(mapping.table(), column),
            format!("the bytes of the ids are {} and read as {}, so events have other ids than in the application", right.word(), order.word()),
            format!("write id_bytes = {:?} under [[outbox]]", right.word()),
        )
    }))
}

/// How to get a text beside ids of another type, which the application goes on writing.
fn with_text(dialect: Dialect, mapping: &OutboxMapping, column: &Column) -> String {
    if dialect == Dialect::Sqlite {
        return "copy the rows into a table whose column is TEXT, BLOB or INTEGER".into();
    }
    let quoted = |name: &Identifier| name.quoted(dialect.quote());
    let names = mapping.names();
    let (status, due) = (quoted(&names["status"]), quoted(&names["available_at"]));
    let id = quoted(&names["event_id"]);
    let text =
        if column.kind == ColumnKind::Bytes { format!("HEX({id})") } else { format!("CAST({id} AS CHAR)") };
    format!(
        "ALTER TABLE {} ADD COLUMN `event_name` VARCHAR(255) CHARACTER SET ascii COLLATE ascii_bin AS ({text}) VIRTUAL, \
         ADD UNIQUE KEY (`event_name`), ADD KEY ({status}, {due}, `event_name`); then write \
         columns = {{ event_id = \"event_name\" }} under [[outbox]]",
        quoted(mapping.table())
    )
}
