//! The `doctor` checks for a SQLite file and its tables.
//!
//! The outbox and the inbox have the checks for all databases, and call these through [`Checks`]. Several concern
//! *affinity*: unless a column is declared as text or blob, SQLite converts text that looks like a number.

use std::time::Instant;

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_core::statement::scan::{Lexicon, code_pieces};
use futures_util::FutureExt;
use sqlx::{AssertSqlSafe, Row, SqliteConnection, query, raw_sql};

use super::DIALECT;
use super::statements::Link;
use crate::driver::catalog::AlterTarget;
use crate::driver::checks::{ANOTHER_COLUMN, Checks, SKEW_MICROS_MAX, clock_skew, subject};
use crate::driver::rendered::Sql;
use crate::driver::sqlite::connection::Database;
use crate::driver::sqlite::{introspection, place};
use crate::driver::unit::{Pending, UnitError};
use crate::sql::CLAIM_SELECT;
use crate::table::introspection::{Column, ColumnKind, Index, TableShape};
use crate::table::mapping::{Identifier, MarkerMapping, OutboxMapping};

const SESSION_ISOLATION: &str = include_str!("sql/session_isolation.sql");
const SESSION_FACTS: &str = include_str!("sql/session_facts.sql");

impl Checks for Link<'_> {
    fn outbox<'a>(
        &'a mut self,
        mapping: &'a OutboxMapping,
        shape: &'a TableShape,
        _: bool,
    ) -> Pending<'a, Vec<Finding>> {
        outbox(self.0, mapping, shape).boxed()
    }

    fn markers<'a>(
        &'a mut self,
        mapping: &'a MarkerMapping,
        shape: &'a TableShape,
        indexes: &'a [Index],
    ) -> Pending<'a, Vec<Finding>> {
        async { Ok(markers(mapping, shape, indexes)) }.boxed()
    }
}

/// `PRAGMA synchronous` of a session that makes each COMMIT durable.
const SYNCHRONOUS_FULL: i64 = 2;

impl Database {
    /// Checks the file and consign's session settings. See [`crate::driver::Database::findings`].
    pub async fn findings(&self, process_micros: i64) -> Result<Vec<Finding>, StoreError> {
        let started = Instant::now();
        let file = self.path().display().to_string();
        let database: crate::driver::Database = self.clone().into();
        let reading = database.read(move |session| {
            async move { file_findings(session.sqlx(), &file, process_micros, started).await }.boxed()
        });
        let mut findings = reading.await?;
        findings.extend(place::finding(self.path()));
        Ok(findings)
    }
}

async fn file_findings(
    connection: &mut SqliteConnection,
    file: &str,
    process_micros: i64,
    started: Instant,
) -> Result<Vec<Finding>, UnitError> {
    let mode: String = raw_sql(SESSION_ISOLATION).fetch_one(&mut *connection).await?.try_get(0)?;
    let facts = query(SESSION_FACTS).persistent(false).fetch_one(connection).await?;
    let version: String = facts.try_get("version")?;
    let synchronous: i64 = facts.try_get("synchronous")?;
    let encoding: String = facts.try_get("encoding")?;
    let now: i64 = facts.try_get("now_micros")?;

    // The last version with the bug is 3.51.2 (sqlite.org/wal.html, "The WAL-Reset Bug").
    let version_note = format!(
        "SQLite {version}; check the versions of other programs that write this file: before 3.51.3 (except \
         3.50.7 and 3.44.6), two concurrent checkpoints can corrupt it"
    );
    let mut findings = vec![Finding::fine("server-version", file, version_note)];

    findings.push(if mode.eq_ignore_ascii_case("wal") {
        Finding::fine("sqlite-journal", file, "the journal mode is WAL")
    } else {
        Finding::error(
            "sqlite-journal",
            file,
            format!("the journal mode is {mode} instead of WAL, so readers and the writer block each other"),
            "keep the file on a local file system that supports shared memory, not on a network share",
        )
    });

    if synchronous < SYNCHRONOUS_FULL {
        findings.push(Finding::error(
            "sqlite-synchronous",
            file,
            "PRAGMA synchronous is below FULL, so a power failure can lose committed transactions",
            "check whether other code in this process sets PRAGMA synchronous",
        ));
    }

    if encoding != "UTF-8" {
        findings.push(Finding::error(
            "sqlite-encoding",
            file,
            format!("the file stores text as {encoding}, so payloads would be published in that encoding"),
            "move the data to a new file with PRAGMA encoding = 'UTF-8'",
        ));
    }

    if clock_skew(now, process_micros, started.elapsed()).saturating_abs() > SKEW_MICROS_MAX {
        findings.push(Finding::warning(
            "clock-skew",
            file,
            "SQLite's clock differs from the process's clock, although both run on this machine",
            "check whether a tool fakes the time of this process",
        ));
    }
    Ok(findings)
}

pub(crate) async fn outbox(
    connection: &mut SqliteConnection,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table();
    let mut findings = outbox_columns(mapping, shape);

    let indexes = introspection::indexes(connection, table).await?;
    let id = mapping.names()["event_id"].as_str();
    // `findings/duplicate_ids.rs` reports a missing key for every dialect.
    if exact_key(&indexes, &[id]).is_some() {
        findings.push(unique_key(&indexes, table, "outbox-key", &[id]));
    }

    if shape.column("event_id").is_some_and(|column| column.numbered)
        && !has_autoincrement(connection, table).await?
    {
        findings.push(Finding::warning(
            "outbox-id-reused",
            subject(table, &shape.columns["event_id"]),
            "the column is an INTEGER PRIMARY KEY without AUTOINCREMENT, so SQLite reuses the id of a \
             deleted last row: consumers and providers may treat a new event as a duplicate",
            recreate_table("the column is INTEGER PRIMARY KEY AUTOINCREMENT"),
        ));
    }

    if shape.is_complete() {
        findings.push(claim_plan(connection, mapping, shape).await?);
    }
    Ok(findings)
}

/// No pragma reports AUTOINCREMENT, so the table's definition is searched for the keyword.
async fn has_autoincrement(
    connection: &mut SqliteConnection,
    table: &Identifier,
) -> Result<bool, sqlx::Error> {
    const DEFINITION: &str = "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ? COLLATE NOCASE";
    let row = query(DEFINITION).bind(table.local()).persistent(false).fetch_one(connection).await?;
    let definition: String = row.try_get(0)?;
    Ok(code_pieces(&definition, Lexicon::Sqlite)
        .any(|piece| piece.text().eq_ignore_ascii_case("AUTOINCREMENT")))
}

pub(crate) fn markers(mapping: &MarkerMapping, shape: &TableShape, indexes: &[Index]) -> Vec<Finding> {
    let table = mapping.table();
    let names = mapping.names();
    let key = ["consumer_name", "business_key"].map(|column| names[column].as_str());
    let mut findings = marker_columns(table, shape);
    findings.push(unique_key(indexes, table, "marker-key", &key));
    findings.extend(extra_keys(indexes, table, &key));
    findings
}

/// Reports timestamp and payload columns whose declared type makes SQLite convert their values.
fn outbox_columns(mapping: &OutboxMapping, shape: &TableShape) -> Vec<Finding> {
    let table = mapping.table();
    let mut findings = Vec::new();
    for name in ["available_at", "locked_until", "created_at", "sent_at"] {
        let numeric = [ColumnKind::Integer, ColumnKind::Float];
        let column = shape.column(name).filter(|column| numeric.contains(&column.kind));
        findings.extend(column.map(|column| {
            Finding::error(
                "outbox-date-type",
                subject(table, column),
                format!(
                    "the column's type is {:?}, but consign stores timestamps as text in UTC",
                    column.declared
                ),
                ANOTHER_COLUMN,
            )
        }));
    }

    let exact = [ColumnKind::Text, ColumnKind::Bytes];
    if let Some(column) = shape.column("payload").filter(|column| !exact.contains(&column.kind)) {
        findings.push(Finding::warning(
            "outbox-payload-json",
            subject(table, column),
            format!(
                "the type {:?} converts text that looks like a number: 1.10 becomes 1.1",
                column.declared
            ),
            format!("if payloads can be bare numbers, {}", recreate_table("the column is BLOB or TEXT")),
        ));
    }
    findings
}

/// Reports whether the claim query reads an index in order. In the plan, `TEMP B-TREE` is a sort.
async fn claim_plan(
    connection: &mut SqliteConnection,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Finding, UnitError> {
    let claim = Sql::new(DIALECT, CLAIM_SELECT, mapping.names(), shape);
    let explain = AssertSqlSafe(format!("EXPLAIN QUERY PLAN {}", claim.sql().replace(":limit", "?")));
    let rows = query(explain).bind(100_u32).persistent(false).fetch_all(connection).await?;
    let steps = rows.iter().map(|row| row.try_get::<String, _>("detail")).collect::<Result<Vec<_>, _>>()?;
    let plan = steps.join("; ");
    let table = mapping.table().as_str();
    let searches = plan.starts_with("SEARCH") && plan.contains("INDEX");
    if searches && !plan.contains("TEMP B-TREE") {
        return Ok(Finding::fine(
            "outbox-claim-plan",
            table,
            format!("the claim query reads an index in order: {plan}"),
        ));
    }
    Ok(Finding::error(
        "outbox-claim-plan",
        table,
        format!("the claim query does not read the due rows in index order: {plan}"),
        "run `consign migrate`, then ANALYZE",
    ))
}

/// Reports key and comparison columns of the marker table that can treat different values as equal.
fn marker_columns(table: &Identifier, shape: &TableShape) -> Vec<Finding> {
    let mut findings = Vec::new();
    for name in ["consumer_name", "business_key"] {
        match shape.column(name) {
            Some(column) if column.kind == ColumnKind::Text => {}
            Some(column) => findings.push(Finding::error(
                "marker-key-type",
                subject(table, column),
                format!(
                    "the column's type is {:?}, which converts keys that look like numbers",
                    column.declared
                ),
                recreate_table("the column has a text type such as VARCHAR(128)"),
            )),
            None => {}
        }
    }

    for column in shape.others.values().filter(|column| column.kind == ColumnKind::Float) {
        findings.push(Finding::warning(
            "marker-comparison-float",
            subject(table, column),
            format!(
                "the column's type is {:?}, so values that are close to each other may compare equal",
                column.declared
            ),
            format!("if consumers compare this column, {}", recreate_table("the column is BIGINT or text")),
        ));
    }
    findings
}

/// Returns the unique index that has exactly these columns and covers all rows.
fn exact_key<'i>(indexes: &'i [Index], columns: &[&str]) -> Option<&'i Index> {
    indexes.iter().find(|index| {
        index.unique
            && !index.partial
            && index.parts.len() == columns.len()
            && columns.iter().all(|column| has_column(index, column))
    })
}

/// Checks that exactly these columns are unique together, compared byte by byte.
fn unique_key(indexes: &[Index], table: &Identifier, code: &'static str, columns: &[&str]) -> Finding {
    let key = exact_key(indexes, columns);
    let list = columns.join(" and ");
    match key {
        None => Finding::error(
            code,
            table.as_str(),
            format!("the table has no unique key on exactly {list}: duplicates would be processed twice"),
            format!(
                "CREATE UNIQUE INDEX \"{table}_{code}\" ON {} ({})",
                table.quoted(DIALECT.quote),
                columns.iter().map(|column| format!("\"{column}\"")).collect::<Vec<_>>().join(", ")
            ),
        ),
        Some(key) if key.parts.iter().any(|part| part.collation.as_deref() != Some("BINARY")) => {
            Finding::error(
                code,
                table.as_str(),
                format!("the key on {list} treats Order:42 and order:42 as the same value"),
                recreate_table("the key columns have no COLLATE clause"),
            )
        }
        Some(_) => Finding::fine(
            code,
            table.as_str(),
            format!("the key on {list} is unique and compared byte by byte"),
        ),
    }
}

/// Reports unique keys that omit a marker key column, and so can reject a new marker.
fn extra_keys(indexes: &[Index], table: &Identifier, key: &[&str]) -> Vec<Finding> {
    let further =
        indexes.iter().filter(|index| index.unique && !key.iter().all(|column| has_column(index, column)));
    let findings = further.map(|index| {
        let name = &index.name;
        let columns = index.parts.iter().map(|part| match part.column.as_str() {
            "" => "an expression",
            column => column,
        });
        let columns = columns.collect::<Vec<_>>().join(" and ");
        let fix = if name.starts_with("sqlite_autoindex_") {
            recreate_table(&format!("{columns} need not be unique"))
        } else {
            format!("DROP INDEX \"{}\"", name.replace('"', "\"\""))
        };
        let text = format!(
            "the extra unique key {name} on {columns} can reject messages that have a new business key"
        );
        Finding::error("marker-key", table.as_str(), text, fix)
    });
    findings.collect()
}

/// Returns the fix that recreates the table, because SQLite cannot alter an existing column.
pub(super) fn make_exact(_: &AlterTarget, _: &Column) -> String {
    recreate_table("the key columns have a text type and no COLLATE clause")
}

pub(super) fn make_nullable(_: &AlterTarget, column: &Column) -> String {
    recreate_table(&format!("the column {} allows NULL", column.name))
}

fn recreate_table(how: &str) -> String {
    format!("copy the rows into a new table in which {how}, then rename it to replace this table")
}

fn has_column(index: &Index, column: &str) -> bool {
    index.parts.iter().any(|part| part.column.eq_ignore_ascii_case(column))
}
