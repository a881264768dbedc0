//! Checks that the id column of an outbox yields event ids that are usable and unique across outboxes.
//!
//! An id column holds text, numbers or 16-byte UUIDs. Its *id format*, [`Ids`], converts those values to event
//! ids, with the config's `id_prefix` and `id_bytes`; see `table/ids.rs`.

use consign_core::finding::Finding;
use uuid::Uuid;

use crate::driver::checks::subject;
use crate::driver::dialect::{Dialect, Typing};
use crate::driver::ids::Ids;
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::findings::fix_sql;
use crate::flag::Flag;
use crate::sql::SAMPLE_IDS;
use crate::table::ids::{IdKind, IdSettings, UuidBytes};
use crate::table::introspection::{Column, ColumnKind, TableShape};
use crate::table::mapping::OutboxMapping;

/// Returns the id format of the table with an optional warning, or an error finding if the ids are unusable.
pub(crate) fn read(
    dialect: Dialect,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<(Ids, Option<Finding>), Finding> {
    let table = mapping.table();
    let settings = mapping.ids();
    let column = &shape.columns["event_id"];
    let Some(kind) = IdKind::of(column, settings.bytes) else {
        let text = format!("has type {}, which consign cannot use as an event id", column.declared);
        return Err(Finding::error(
            "outbox-key-type",
            subject(table, column),
            text,
            text_copy_fix(dialect, mapping, column),
        ));
    };

    let problem = "is a number, which is unique only within its table: an event of another outbox may have the same \
         id, and consumers would skip one of the two as a duplicate";
    let fix =
        "set id_prefix = \"NAME-\" under [[outbox]], with a NAME that no other outbox in any service uses";
    let is_number = matches!(kind, IdKind::Number { .. });
    let finding = |make: fn(_, _, _, _) -> Finding| {
        make("outbox-id-prefix", subject(table, column), problem.to_owned(), fix.to_owned())
    };

    let ids = Ids::new(kind, settings);
    // Such a database fails even a comparison with an id that the column cannot hold, as one with NUL.
    let ids = if dialect.rejects_unstorable { ids.storable_in(column) } else { ids };

    // Numeric ids need a prefix. An empty one is a deliberate choice, so it is only a warning.
    match settings.prefix.as_deref() {
        None if is_number => Err(finding(Finding::error)),
        Some("") if is_number => Ok((ids, Some(finding(Finding::warning)))),
        None | Some(_) => Ok((ids, None)),
    }
}

/// Returns the id format for findings that quote ids; `None` if the column is unusable as an id.
pub(crate) fn usable_id_format(mapping: &OutboxMapping, shape: &TableShape) -> Option<Ids> {
    IdKind::of(&shape.columns["event_id"], mapping.ids().bytes).map(|kind| Ids::new(kind, mapping.ids()))
}

/// Returns the byte order in which the application writes 16-byte UUIDs, if it is not the configured one.
pub(crate) async fn other_order(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Option<UuidBytes>, UnitError> {
    const SAMPLE: u32 = 20;
    let column = &shape.columns["event_id"];
    let order = mapping.ids().bytes;
    let Some(kind @ IdKind::Bytes(_)) = IdKind::of(column, order) else { return Ok(None) };
    // Read the ids without their prefix, so that they parse as UUIDs.
    let ids = Ids::new(kind, &IdSettings::default());
    let sample = Sql::new(session.dialect(), SAMPLE_IDS, mapping.names(), shape);
    let rows = query(&sample).set("limit", SAMPLE).once().fetch_all(session).await?;
    let sample = rows.iter().map(|row| Ok(ids.read(row, "event_id")?.parse().ok()));
    let sample: Vec<Uuid> = sample.collect::<Result<Option<_>, sqlx::Error>>()?.unwrap_or_default();
    Ok(order.corrected_byte_order(&sample))
}

/// Reports 16-byte UUIDs that the config reads in a different byte order than the application writes.
pub(crate) async fn byte_order_finding(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Option<Finding>, UnitError> {
    let column = &shape.columns["event_id"];
    let order = mapping.ids().bytes;
    Ok(other_order(session, mapping, shape).await?.map(|actual| {
        Finding::warning(
            "outbox-id-bytes",
            subject(mapping.table(), column),
            format!(
                "the ids are stored in byte order {} but read as {}, so published event ids differ from the \
                 application's ids",
                actual.word(),
                order.word()
            ),
            format!("set id_bytes = {:?} under [[outbox]]", actual.word()),
        )
    }))
}

/// Returns the fix for an unusable id column: a generated text copy, which needs no change to producers.
fn text_copy_fix(dialect: Dialect, mapping: &OutboxMapping, column: &Column) -> String {
    if dialect.typing == Typing::Affinity {
        return "copy the rows into a table whose id column is TEXT, BLOB or INTEGER".into();
    }
    let flags = [(Flag::BINARY, column.kind == ColumnKind::Bytes)];
    let add = fix_sql(dialect, mapping, &flags, "@add_text_id");
    format!(
        "{add}; then write columns = {{ event_id = \"event_name\" }} under [[outbox]]. Choose a quiet time: adding \
         the column can block producers while the table is rewritten"
    )
}
