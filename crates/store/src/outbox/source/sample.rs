//! Samples the rows of a source table, so that `consign init` and `consign doctor` can find mistakes in its config.
//!
//! For example, pending rows may have a future time in a column that the config does not name, and the relay would
//! publish them early. This file reads some pending and some sent rows, groups their values by column, and
//! recognises the values that are times. `checks/contradictions.rs` draws the conclusions.

use std::fmt::Write;

use consign_core::ports::StoreError;

use super::layout::Layout;
use super::table::SourceTable;
use crate::driver::database::Database;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::sql;
use crate::table::introspection::{Column, ColumnKind, TableShape};
use crate::table::mapping::{Identifier, Names, OutboxMapping};

/// Maximum number of rows that one query returns.
const ROWS_MAX: u32 = 500;
/// The part of a value that is read.
const CHARACTERS_MAX: usize = 60;
const YEAR_SECONDS: i64 = 365 * 86_400;
/// An earlier time stands for "not set": Go and .NET write the year 1, and others 1970 or 1753.
const FIRST_REAL_YEAR: i64 = 1974;
/// The start of that year as a Unix time, ignoring leap days.
const FIRST_REAL_UNIX_SECONDS: i64 = (FIRST_REAL_YEAR - 1970) * YEAR_SECONDS;
/// In a column of unknown purpose, a number counts as a Unix time only if it is this close to now.
const PLAUSIBLE_DISTANCE_SECONDS: i64 = 5 * YEAR_SECONDS;

/// One column's values in the sampled rows. `None` is NULL.
pub(crate) struct Sampled {
    pub(crate) name: Identifier,
    pub(crate) column: Column,
    pub(crate) pending: Vec<Option<SampledValue>>,
    pub(crate) sent: Vec<Option<SampledValue>>,
}

/// One sampled value other than NULL.
pub(crate) struct SampledValue {
    /// The start of the value. Empty for bytes, and for JSON other than the payload.
    pub(crate) text: String,
    /// `None` if the value does not look like a time.
    pub(crate) time: Option<Time>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Time {
    /// A value that stands for "not set", such as 0 or a time before [`FIRST_REAL_YEAR`].
    Zero,
    /// The distance from the database's clock, which is negative for the past.
    SecondsAhead(i64),
}

/// Samples the table's columns, except those in the config's `accepted`, which lists the columns not to report.
///
/// With `searches_all`, it also searches the whole table for rows that count as sent although their sent time is
/// impossible, such as the year 1.
pub(crate) async fn read(
    database: &Database,
    table: &SourceTable,
    searches_all: bool,
) -> Result<Vec<Sampled>, StoreError> {
    // An `Intake` inspects the source table. It needs a retry table, here a placeholder that is never read.
    let source = Outbox::new(database.clone(), OutboxMapping::default(), "").intake(table.clone());
    let layout = source.read_unmigrated_layout().await?;
    let columns = database.table_columns(table.table.clone()).await?.into_iter().filter_map(|(column, _)| {
        let name = Identifier::column(&column.name).ok()?;
        Some(Sampled { name, column, pending: Vec::new(), sent: Vec::new() })
    });
    // A column that is named like a placeholder, such as `key_index`, cannot be read: rendering would replace its
    // name.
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
    // Add the newest rows, if an index on the id finds them, because they show what the application writes now.
    // Without a backlog, the first query has already returned all pending rows.
    let has_backlog = rows.len() == ROWS_MAX as usize;
    if layout.has_flag(Flag::KEY_INDEX) || layout.columns[&table.event_id].numbered {
        rows.extend(
            select(Some(Flag::NEWEST))
                .await?
                .into_iter()
                .filter(|row| row.is_sent || row.is_pending && has_backlog),
        );
    }
    // If the sample has no sent row yet, look among any rows.
    if table.keeps_rows() && !rows.iter().any(|row| row.is_sent) {
        rows.extend(select(None).await?.into_iter().filter(|row| row.is_sent));
    }
    if searches_all && table.sent_time().is_some() {
        match select(Some(Flag::IMPOSSIBLE)).await {
            // The search has timed out, so the sample has to do.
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
    /// Returns whether this column has one of the names, ignoring case.
    pub(crate) fn is_among<'n>(&self, names: impl IntoIterator<Item = &'n Identifier>) -> bool {
        names.into_iter().any(|name| name.as_str().eq_ignore_ascii_case(self.name.as_str()))
    }

    /// Returns the values other than NULL, those of pending rows first.
    pub(crate) fn cells(&self) -> impl Iterator<Item = &SampledValue> {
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
        _ => {
            format!("@stored_time(@source.\"{name}\") NOT BETWEEN '{FIRST_REAL_YEAR}-01-01' AND '2999-01-01'")
        }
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
    cells: Vec<Option<SampledValue>>,
}

fn decode(layout: &Layout, columns: &[Sampled], row: &Row) -> Result<SampledRow, sqlx::Error> {
    let table = &layout.table;
    let has_loose_types = layout.dialect.has_loose_types();
    let now_seconds = row.get::<i64>("now_micros")? / 1_000_000;
    let mut cells = Vec::new();
    for (place, sampled) in columns.iter().enumerate() {
        let is_time_column = is_timestamp(&sampled.column)
            || sampled.is_among(table.created_at.iter().chain(table.sent_time()));
        let ahead = row.get::<Option<i64>>(2 * place + 1)?.map(|micros| micros / 1_000_000);
        cells.push(row.get::<Option<Vec<u8>>>(2 * place)?.map(|bytes| {
            // The value may be suggested for the config's `pending`, and a strict MySQL accepts its zero date only
            // as the number 0.
            let is_zero_date = !has_loose_types && is_time_column && bytes.starts_with(b"0000-00-00");
            let text = if is_zero_date { "0".into() } else { String::from_utf8_lossy(&bytes).into_owned() };
            SampledValue { time: read_time(&text, ahead, now_seconds, is_time_column), text }
        }));
    }
    let is_set = |name: &str| row.get::<i64>(name).map(|number| number == 1);
    Ok(SampledRow { is_pending: is_set("row_is_pending")?, is_sent: is_set("row_is_sent")?, cells })
}

/// Interprets a value as a time. Returns `None` if it does not look like one.
///
/// - An integer is a Unix time, and is compared with `now_seconds`, the database's Unix time.
/// - For a date, the database has computed `ahead`, the seconds from now until that date.
///
/// `is_time_column` says that the column's type or the config shows it to hold times. In any other column, a
/// positive integer must be close to now, and text must begin like `YYYY-`.
fn read_time(text: &str, ahead: Option<i64>, now_seconds: i64, is_time_column: bool) -> Option<Time> {
    /// As in `@unix_seconds`, the size of a Unix time shows its unit.
    const SECONDS_MAX: i64 = 100_000_000_000;
    let ahead = match (text, text.parse::<i64>()) {
        (_, Ok(..=0)) | ("-infinity", _) => return Some(Time::Zero),
        ("infinity", _) => i64::MAX,
        (_, Ok(number)) => {
            // Try seconds, then milliseconds, and so on. Only a time column gets the finer units, because generated
            // 64-bit ids look like nanoseconds.
            let units: &[i64] =
                if is_time_column { &[1, 1000, 1_000_000, 1_000_000_000] } else { &[1, 1000] };
            let ahead =
                units.iter().map(|unit| number / unit).find(|seconds| *seconds < SECONDS_MAX)? - now_seconds;
            Some(ahead).filter(|ahead| is_time_column || ahead.abs() < PLAUSIBLE_DISTANCE_SECONDS)?
        }
        _ if text.starts_with("0000-00-00") || text.is_empty() && is_time_column => return Some(Time::Zero),
        // A database with loose types also takes text such as "1.5" for a time.
        _ => ahead.filter(|_| is_time_column || text.get(4..5) == Some("-"))?,
    };
    Some(if ahead < FIRST_REAL_UNIX_SECONDS - now_seconds { Time::Zero } else { Time::SecondsAhead(ahead) })
}
