//! Reads some pending and some sent rows of a source table, including the columns that its settings do not name.

use std::fmt::Write;

use consign_core::ports::StoreError;

use super::layout::Layout;
use super::table::SourceTable;
use crate::driver::database::Database;
use crate::driver::session::{Row, query};
use crate::outbox::Outbox;
use crate::sql;
use crate::statement::flag::Flag;
use crate::statement::rendered::Sql;
use crate::table::introspection::{Column, ColumnKind, TableShape};
use crate::table::mapping::{Identifier, Names, OutboxMapping};

/// Maximum number of rows that one query returns.
const ROWS_MAX: u32 = 500;
/// The part of a value that is read.
const CHARACTERS_MAX: usize = 60;
const YEAR_SECONDS: i64 = 365 * 86_400;

/// One column's values in the sampled rows. `None` is NULL.
pub(crate) struct Sampled {
    pub(crate) name: Identifier,
    pub(crate) column: Column,
    pub(crate) pending: Vec<Option<Cell>>,
    pub(crate) sent: Vec<Option<Cell>>,
}

pub(crate) struct Cell {
    /// The start of the value. Empty for bytes, and for JSON other than the payload.
    pub(crate) text: String,
    pub(crate) time: Option<Time>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Time {
    /// A time before 1974, which stands for "not set": Go and .NET write the year 1, and others 1970 or 1753.
    Zero,
    /// The distance from the database's clock, which is negative for the past.
    SecondsAhead(i64),
}

/// Samples all columns that are not `accepted`. With `searches_all`, it also searches the whole table for impossible
/// sent times.
pub(crate) async fn read(
    database: &Database,
    table: &SourceTable,
    searches_all: bool,
) -> Result<Vec<Sampled>, StoreError> {
    // The retry table is a placeholder that is never read.
    let source = Outbox::new(database.clone(), OutboxMapping::default(), "").intake(table.clone());
    let layout = source.read_layout(false).await?;
    let columns = database.table_columns(table.table.clone()).await?.into_iter().filter_map(|(column, _)| {
        let name = Identifier::column(&column.name).ok()?;
        Some(Sampled { name, column, pending: Vec::new(), sent: Vec::new() })
    });
    // Statements would replace a name that the layout defines.
    let mut columns: Vec<Sampled> = columns
        .filter(|it| !it.is_among(&table.accepted) && layout.names.get(it.name.as_str()).is_none())
        .collect();
    let names = fragments(&layout, &columns);
    // Without a flag, the statement reads the first rows that it finds.
    let select = |rows: Option<Flag>| {
        let text = Sql::with_flags(
            layout.dialect,
            sql::SOURCE_SAMPLE,
            &names,
            &TableShape::default(),
            rows.map(|flag| (flag, true)),
        );
        database.list(query(&text).set("limit", ROWS_MAX).once(), |row| decode(&layout, &columns, row))
    };

    let mut rows = select(Some(Flag::PENDING)).await?;
    // The newest rows show what the application writes now. Outside a backlog, the pending ones were just read.
    let has_backlog = rows.len() == ROWS_MAX as usize;
    if layout.has_flag(Flag::KEY_INDEX) || layout.columns[&table.event_id].numbered {
        rows.extend(
            select(Some(Flag::NEWEST))
                .await?
                .into_iter()
                .filter(|row| row.is_sent || row.is_pending && has_backlog),
        );
    }
    if table.keeps_rows() && !rows.iter().any(|row| row.is_sent) {
        rows.extend(select(None).await?.into_iter().filter(|row| row.is_sent));
    }
    if searches_all && table.sent_time().is_some() {
        match select(Some(Flag::IMPOSSIBLE)).await {
            // The table is too large, so the sample has to do.
            Err(StoreError::Contended(_)) => {}
            found => rows.extend(found?),
        }
    }
    for row in rows {
        for (column, cell) in columns.iter_mut().zip(row.cells) {
            if row.is_pending { &mut column.pending } else { &mut column.sent }.push(cell);
        }
    }
    Ok(columns)
}

impl Sampled {
    pub(crate) fn is_among<'n>(&self, names: impl IntoIterator<Item = &'n Identifier>) -> bool {
        names.into_iter().any(|name| name.as_str().eq_ignore_ascii_case(self.name.as_str()))
    }

    /// Returns the values other than NULL, those of pending rows first.
    pub(crate) fn cells(&self) -> impl Iterator<Item = &Cell> {
        self.pending.iter().chain(&self.sent).flatten()
    }
}

/// Defines the macros of `source_sample.sql`. Each column is read as text, and as its distance from now.
fn fragments(layout: &Layout, columns: &[Sampled]) -> Names {
    let table = &layout.table;
    let mut list = String::new();
    for (place, sampled @ Sampled { name, column, .. }) in columns.iter().enumerate() {
        let value = format!("@source.\"{name}\"");
        let is_opaque = column.kind == ColumnKind::Bytes
            || column.kind == ColumnKind::Json && !sampled.is_among(table.column("payload"));
        let text = if is_opaque {
            format!("CASE WHEN {value} IS NOT NULL THEN '' END")
        } else if column.declared == "bit(1)" {
            format!("@text(@integer({value}))")
        } else {
            format!("@left(@text({value}), {CHARACTERS_MAX})")
        };
        let may_be_time =
            is_timestamp(column) || column.kind == ColumnKind::Text && layout.dialect.has_loose_types();
        let ahead =
            if may_be_time { format!("@micros_between(@now, @stored_time({value}))") } else { "NULL".into() };
        let _ = writeln!(list, "{text} AS text{place}, @integer({ahead}) AS ahead{place},");
    }
    let impossible = table.sent_time().map(|name| match layout.columns[name].kind {
        ColumnKind::Integer => format!("@source.\"{name}\" <= 0"),
        _ => format!("@stored_time(@source.\"{name}\") NOT BETWEEN '1974-01-01' AND '2999-01-01'"),
    });
    let mut names = layout.names.clone();
    names.define("sampled_columns", list);
    names.define("has_impossible_time", impossible.unwrap_or_default());
    names.define("first_id_column", format!("@source.\"{}\"", table.event_id));
    names
}

fn is_timestamp(column: &Column) -> bool {
    column.kind == ColumnKind::DateTime || column.declared == "date"
}

struct SampledRow {
    is_pending: bool,
    is_sent: bool,
    cells: Vec<Option<Cell>>,
}

fn decode(layout: &Layout, columns: &[Sampled], row: &Row) -> Result<SampledRow, sqlx::Error> {
    let table = &layout.table;
    let has_loose_types = layout.dialect.has_loose_types();
    let now = row.get::<i64>("now_micros")? / 1_000_000;
    let mut cells = Vec::new();
    for (place, sampled) in columns.iter().enumerate() {
        let is_time = is_timestamp(&sampled.column)
            || sampled.is_among(table.created_at.iter().chain(table.sent_time()));
        let ahead = row.get::<Option<i64>>(2 * place + 1)?.map(|micros| micros / 1_000_000);
        cells.push(row.get::<Option<Vec<u8>>>(2 * place)?.map(|bytes| {
            // The value may go into `pending`, and a strict MySQL accepts its zero date only as the number 0.
            let is_zero_date = !has_loose_types && is_time && bytes.starts_with(b"0000-00-00");
            let text = if is_zero_date { "0".into() } else { String::from_utf8_lossy(&bytes).into_owned() };
            Cell { time: read_time(&text, ahead, now, is_time), text }
        }));
    }
    let is_set = |name: &str| row.get::<i64>(name).map(|number| number == 1);
    Ok(SampledRow { is_pending: is_set("row_is_pending")?, is_sent: is_set("row_is_sent")?, cells })
}

/// Reads a value as a time. `ahead` is the database's result and `now` its Unix time, both in seconds. Unless the
/// column `is_time` by its type or its role, a number counts only if it is a recent Unix time.
fn read_time(text: &str, ahead: Option<i64>, now: i64, is_time: bool) -> Option<Time> {
    /// As in `@unix_seconds`, the size of a Unix time shows its unit.
    const SECONDS_MAX: i64 = 100_000_000_000;
    let ahead = match (text, text.parse::<i64>()) {
        (_, Ok(..=0)) | ("-infinity", _) => return Some(Time::Zero),
        ("infinity", _) => i64::MAX,
        (_, Ok(number)) => {
            // Generated 64-bit ids look like nanoseconds.
            let units: &[i64] = if is_time { &[1, 1000, 1_000_000, 1_000_000_000] } else { &[1, 1000] };
            let ahead = units.iter().map(|unit| number / unit).find(|seconds| *seconds < SECONDS_MAX)? - now;
            Some(ahead).filter(|ahead| is_time || ahead.abs() < 5 * YEAR_SECONDS)?
        }
        _ if text.starts_with("0000-00-00") || text.is_empty() && is_time => return Some(Time::Zero),
        // A database with loose types also takes text such as "1.5" for a time.
        _ => ahead.filter(|_| is_time || text.get(4..5) == Some("-"))?,
    };
    Some(if ahead < 4 * YEAR_SECONDS - now { Time::Zero } else { Time::SecondsAhead(ahead) })
}
