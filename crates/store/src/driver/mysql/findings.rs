//! The `doctor` checks for a MySQL server and its tables.
//!
//! The outbox and the inbox have the checks for all databases, and call these through [`Checks`]. Columns are looked up
//! by their default names, which a *mapping* from the config translates. A *shape* is the table's actual list of
//! columns.
//!
//! The submodules check the status column (`columns`), the markers' unique keys (`keys`) and the settings
//! (`server`).

use std::time::Instant;

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use futures_util::FutureExt;
use sqlx::mysql::MySqlRow;
use sqlx::{AssertSqlSafe, MySqlConnection, Row, query, raw_sql};

use super::DIALECT;
use super::statements::Link;
use crate::driver::catalog::AlterTarget;
use crate::driver::checks::{ANOTHER_COLUMN, CheckedStatement, Checks, subject};
use crate::driver::mysql::connection::Database;
use crate::driver::mysql::introspection;
use crate::driver::mysql::privileges::Privileges;
use crate::driver::rendered::Sql;
use crate::driver::unit::{Pending, UnitError};
use crate::sql::CLAIM_SELECT;
use crate::table::introspection::{Column, ColumnKind, Index, TableShape, Unit};
use crate::table::mapping::{Identifier, MarkerMapping, OutboxMapping};

mod columns;
mod keys;
mod server;
mod statement;

const SESSION_FACTS: &str = include_str!("sql/session_facts.sql");
const SESSION_CIPHER: &str = include_str!("sql/session_cipher.sql");
/// The size of the claim whose plan is checked.
const CLAIMED_ROWS: u32 = 100;

impl Checks for Link<'_> {
    fn outbox<'a>(
        &'a mut self,
        mapping: &'a OutboxMapping,
        shape: &'a TableShape,
        indexed: bool,
    ) -> Pending<'a, Vec<Finding>> {
        outbox(self.0, mapping, shape, indexed).boxed()
    }

    fn markers<'a>(
        &'a mut self,
        mapping: &'a MarkerMapping,
        shape: &'a TableShape,
        indexes: &'a [Index],
    ) -> Pending<'a, Vec<Finding>> {
        markers(self.0, mapping, shape, indexes).boxed()
    }

    fn storage<'a>(&'a mut self, table: &'a Identifier, _: bool) -> Pending<'a, Vec<Finding>> {
        engine_findings(self.0, table).boxed()
    }

    /// Preparing the statement has already checked the privileges.
    fn statement<'a>(&'a mut self, statement: &'a CheckedStatement) -> Pending<'a, Vec<Finding>> {
        async move {
            let mut findings = match statement::written_table(&statement.sql) {
                Some(table) => engine_findings(self.0, &table).await?,
                None => Vec::new(),
            };
            for finding in &mut findings {
                finding.text.push_str(", so a message that is retried changes it twice");
            }
            let row_count_finding = statement.miscounted_rows.map(|expected| {
                Finding::warning(
                    "statement-row-count",
                    &statement.subject,
                    format!("expect_rows is {expected}, but the server counts an updated existing row twice"),
                    "write expect_rows = \">=1\"",
                )
            });
            findings.extend(row_count_finding);
            Ok(findings)
        }
        .boxed()
    }

    fn misread_status<'a>(
        &'a mut self,
        mapping: &'a OutboxMapping,
        shape: &'a TableShape,
    ) -> Pending<'a, Option<String>> {
        async { Ok(columns::numeric_status_error(mapping, shape)) }.boxed()
    }

    fn without_on_update(&self, table: &AlterTarget, column: &Column) -> String {
        columns::redeclare_timestamp(table, column)
    }

    fn aggregate_column(&self, table: &AlterTarget, column: &Column) -> Option<Finding> {
        key_collation_finding("outbox-order-collation", table, column, Finding::warning)
    }
}

impl Database {
    /// Checks the server and consign's session settings. See [`crate::driver::Database::findings`].
    pub async fn findings(&self, process_micros: i64) -> Result<Vec<Finding>, StoreError> {
        let started = Instant::now();
        let server = self.clone();
        let database = crate::driver::Database::from(self.clone());
        let reading = database.read(move |session| {
            async move {
                let connection = session.sqlx::<MySqlConnection>();
                let facts = raw_sql(SESSION_FACTS).fetch_one(&mut *connection).await?;
                let mut findings =
                    server::findings(&facts, server.time_zone(), process_micros, started.elapsed())?;
                let cipher = raw_sql(SESSION_CIPHER).fetch_one(&mut *connection).await?;
                findings.push(server.transport().finding(!cell(&cipher, "Value")?.is_empty()));
                findings.push(Privileges::read(connection).await?.finding());
                Ok(findings)
            }
            .boxed()
        });
        reading.await
    }
}

/// Runs the MySQL-specific checks of an outbox table. `indexed` means that it has the index on pending rows.
pub(crate) async fn outbox(
    connection: &mut MySqlConnection,
    mapping: &OutboxMapping,
    shape: &TableShape,
    indexed: bool,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table();
    let mut findings = engine_findings(connection, table).await?;
    let target = introspection::alter_target(connection, table).await?;
    findings.extend(outbox_columns(&target, mapping, shape));
    if shape.is_complete() {
        findings.push(claim_plan(connection, mapping, shape, indexed).await?);
    }
    Ok(findings)
}

pub(crate) async fn markers(
    connection: &mut MySqlConnection,
    mapping: &MarkerMapping,
    shape: &TableShape,
    indexes: &[Index],
) -> Result<Vec<Finding>, UnitError> {
    let mut findings = engine_findings(connection, mapping.table()).await?;
    let target = introspection::alter_target(connection, mapping.table()).await?;
    findings.extend(marker_columns(&target, shape));
    findings.extend(keys::markers(&target, mapping, shape, indexes));
    findings.extend(Privileges::read(connection).await?.trigger_finding());
    Ok(findings)
}

fn outbox_columns(table: &AlterTarget, mapping: &OutboxMapping, shape: &TableShape) -> Vec<Finding> {
    let mut findings = Vec::new();
    for name in ["available_at", "locked_until", "created_at", "sent_at"] {
        findings.extend(shape.column(name).and_then(|column| timestamp_finding(table, column)));
    }
    findings.extend(shape.column("lease_token").and_then(|column| short_token_finding(table, column)));
    findings.extend(columns::missing_status_finding(table, mapping, shape));
    if let Some(column) = shape.column("event_id") {
        findings.extend(key_collation_finding("outbox-key-collation", table, column, Finding::warning));
    }
    if let Some(column) = shape.column("attempts")
        && (column.kind != ColumnKind::Integer || column.declared.starts_with("tinyint"))
    {
        findings.push(Finding::warning(
            "outbox-attempts-type",
            subject(&table.name, column),
            format!(
                "the column's type is {}, which cannot count a large number of attempts",
                column.declared
            ),
            columns::modify_type(table, column, "INT"),
        ));
    }
    findings.extend(shape.column("payload").and_then(|column| payload_type_finding(table, column)));
    findings.extend(shape.column("payload").and_then(|column| payload_character_set_finding(table, column)));
    findings
}

/// Reports a payload column whose character set cannot store all of Unicode.
fn payload_character_set_finding(table: &AlterTarget, column: &Column) -> Option<Finding> {
    const COMPLETE: [&str; 6] = ["utf8mb4", "utf16", "utf16le", "utf32", "gb18030", "binary"];
    let set = column.character_set.as_deref().filter(|set| !COMPLETE.contains(set))?;
    let converted = Column { collation: None, ..column.clone() };
    Some(Finding::warning(
        "outbox-payload-charset",
        subject(&table.name, column),
        format!(
            "the column has the character set {set}, so the database rejects a payload with other \
             characters, such as an emoji"
        ),
        columns::modify_type(table, &converted, "LONGTEXT CHARACTER SET utf8mb4"),
    ))
}

/// Reports a payload column that reformats payloads, or limits them to less than 1 MiB.
fn payload_type_finding(table: &AlterTarget, column: &Column) -> Option<Finding> {
    const SMALL_BYTES: u64 = 1 << 20;
    if column.kind == ColumnKind::Json {
        return Some(Finding::warning(
            "outbox-payload-json",
            subject(&table.name, column),
            "payloads are not stored byte for byte: the JSON type changes key order and spacing, and rounds \
             numbers beyond the precision of a double; rows that were already rounded cannot be detected",
            format!(
                "if consumers verify signatures, or payloads contain decimals or numbers above 2^53: {}",
                columns::modify_type(table, column, "LONGTEXT CHARACTER SET utf8mb4")
            ),
        ));
    }
    if column.length.is_some_and(|length| length < SMALL_BYTES) {
        let large = if column.kind == ColumnKind::Text { "LONGTEXT" } else { "LONGBLOB" };
        return Some(Finding::warning(
            "outbox-payload-small",
            subject(&table.name, column),
            format!("the column's type is {}, which limits payloads to less than 1 MiB", column.declared),
            columns::modify_type(table, column, large),
        ));
    }
    None
}

/// Reports a column that is not a timestamp, or is less precise than a millisecond.
fn timestamp_finding(table: &AlterTarget, column: &Column) -> Option<Finding> {
    if column.kind != ColumnKind::DateTime {
        return Some(Finding::error(
            "outbox-date-type",
            subject(&table.name, column),
            format!("the column's type is {}, but consign needs a timestamp", column.declared),
            ANOTHER_COLUMN,
        ));
    }
    // With millisecond precision or better, the rounding error is shorter than a claim takes.
    let precision = match column.fraction.unwrap_or(0) {
        0 => "whole seconds",
        1 => "tenths of a second",
        2 => "hundredths of a second",
        _ => return None,
    };
    Some(Finding::error(
        "outbox-date-precision",
        subject(&table.name, column),
        format!("the type {} stores only {precision}, so delays and leases are imprecise", column.declared),
        columns::redeclare_timestamp(table, column),
    ))
}

/// Reports a column that is too short for a lease token.
fn short_token_finding(table: &AlterTarget, column: &Column) -> Option<Finding> {
    const LEASE_TOKEN_LENGTH: u64 = 32;
    column.length.is_some_and(|length| length < LEASE_TOKEN_LENGTH).then(|| {
        Finding::error(
            "outbox-column-short",
            subject(&table.name, column),
            format!(
                "the type {} is too short for a lease token, which has {LEASE_TOKEN_LENGTH} characters",
                column.declared
            ),
            columns::modify_type(table, column, "VARCHAR(64)"),
        )
    })
}

/// Runs EXPLAIN on the claim query, and reports whether it reads an index in order. In the plan, the access
/// type `ALL` is a table scan, and `filesort` is a sort.
async fn claim_plan(
    connection: &mut MySqlConnection,
    mapping: &OutboxMapping,
    shape: &TableShape,
    indexed: bool,
) -> Result<Finding, UnitError> {
    let claim = Sql::new(DIALECT, CLAIM_SELECT, mapping.names(), shape);
    let explain = AssertSqlSafe(format!("EXPLAIN FORMAT=TRADITIONAL {}", claim.sql().replace(":limit", "?")));
    let row = query(explain).bind(CLAIMED_ROWS).persistent(false).fetch_one(connection).await?;
    let cell = |name: &str| row.try_get_unchecked::<Option<String>, _>(name).map(Option::unwrap_or_default);
    let access = cell("type")?;
    let key = cell("key")?;
    let extra = cell("Extra")?;
    let table = mapping.table().as_str();

    if indexed
        && access == "ALL"
        && let Some(finding) = estimated_rows(&row).and_then(|rows| small_scan_finding(mapping.table(), rows))
    {
        return Ok(finding);
    }

    if access == "ALL" || extra.contains("filesort") {
        return Ok(Finding::error(
            "outbox-claim-plan",
            table,
            format!(
                "the claim query does not read an index in order (access {access}, index {key:?}, \
                 {extra:?}), so it locks more rows than it claims"
            ),
            format!("run `consign migrate`, then ANALYZE TABLE {}", mapping.table().quoted(DIALECT.quote)),
        ));
    }

    Ok(Finding::fine("outbox-claim-plan", table, format!("the claim query reads index {key} in order")))
}

/// Judges the scan of a table that has its index. MariaDB prefers a scan when a claim would take much of the
/// table, and uses the index once the table has grown. Returns `None` if the table is too large for that
/// explanation.
fn small_scan_finding(table: &Identifier, rows: u64) -> Option<Finding> {
    const SMALL_TABLE_ROWS_MAX: u64 = 1_000;
    if rows <= CLAIMED_ROWS.into() {
        let text = "the table is too small for the claim to need its index";
        return Some(Finding::fine("outbox-claim-plan", table.as_str(), text));
    }
    (rows <= SMALL_TABLE_ROWS_MAX).then(|| {
        Finding::warning(
            "outbox-claim-plan",
            table.as_str(),
            format!(
                "the table has its index, but the server prefers to scan its {rows} rows, so a claim briefly locks \
                 more rows than it takes"
            ),
            format!(
                "no change is needed while the table is this small; run `consign doctor` again when it has over \
                 {SMALL_TABLE_ROWS_MAX} rows"
            ),
        )
    })
}

/// Reads the column `rows` of an EXPLAIN row, which MySQL returns as an integer and MariaDB as text.
fn estimated_rows(plan: &MySqlRow) -> Option<u64> {
    let text = || plan.try_get_unchecked::<String, _>("rows").ok()?.parse().ok();
    plan.try_get::<u64, _>("rows").ok().or_else(text)
}

/// Reports key and comparison columns of the marker table that can treat different values as equal.
fn marker_columns(table: &AlterTarget, shape: &TableShape) -> Vec<Finding> {
    let keys = ["consumer_name", "business_key"].into_iter().filter_map(|name| shape.column(name));
    let keys = keys
        .filter_map(|column| key_collation_finding("marker-key-collation", table, column, Finding::error));
    let mut findings: Vec<Finding> = keys.collect();
    for column in shape.others.values().filter(|column| column.kind == ColumnKind::Float) {
        findings.push(Finding::warning(
            "marker-comparison-float",
            subject(&table.name, column),
            format!(
                "the column's type is {}, so values that are close to each other may compare equal",
                column.declared
            ),
            "if consumers compare this column, change it to DECIMAL",
        ));
    }
    findings
}

/// Reports a table whose storage engine has no transactions.
async fn engine_findings(
    connection: &mut MySqlConnection,
    table: &Identifier,
) -> Result<Vec<Finding>, UnitError> {
    let engine = introspection::engine(connection, table).await?.unwrap_or_default();
    // A view has no engine, and this account may be unable to see the underlying table.
    if engine.is_empty() || engine.eq_ignore_ascii_case("innodb") {
        return Ok(Vec::new());
    }
    Ok(vec![Finding::error(
        "table-engine",
        table.as_str(),
        format!("the table uses the engine {engine:?}, which does not support transactions"),
        format!("ALTER TABLE {} ENGINE = InnoDB", table.quoted(DIALECT.quote)),
    )])
}

/// Reports a collation that treats different keys as equal. `severity` sets the severity for ignoring case;
/// ignoring trailing spaces is always a warning.
pub(crate) fn key_collation_finding(
    code: &'static str,
    table: &AlterTarget,
    column: &Column,
    severity: fn(&'static str, String, String, String) -> Finding,
) -> Option<Finding> {
    let collation = column.collation.as_deref()?;
    let is_case_sensitive = collation.ends_with("_bin") || collation.contains("_cs") || collation == "binary";
    let compares_trailing_spaces =
        collation.contains("_0900_") || collation.contains("nopad") || collation == "binary";
    let fix = make_exact(table, column);
    if !is_case_sensitive {
        let text = format!("the collation {collation} treats Order:42 and order:42 as the same key");
        return Some(severity(code, subject(&table.name, column), text, fix));
    }
    if !compares_trailing_spaces && column.unit == Unit::Characters {
        let text = format!("the collation {collation} ignores spaces at the end of a key");
        return Some(Finding::warning(code, subject(&table.name, column), text, fix));
    }
    None
}

/// Returns the statement that gives a text column a binary collation without padding. MySQL and MariaDB have different
/// names for it, and each reads only the executable comment that is meant for it.
pub(super) fn make_exact(table: &AlterTarget, column: &Column) -> String {
    let collation =
        column.collation.as_ref().map(|_| "/*!80017 utf8mb4_0900_bin */ /*M! utf8mb4_nopad_bin */".into());
    columns::modify_type(table, &Column { collation, ..column.clone() }, &column.declared)
}

pub(super) fn make_nullable(table: &AlterTarget, column: &Column) -> String {
    columns::modify_type(table, &Column { nullable: true, ..column.clone() }, &column.declared)
}

/// Reads a column as text, with NULL as the empty string.
fn cell(row: &MySqlRow, name: &str) -> Result<String, sqlx::Error> {
    Ok(row.try_get_unchecked::<Option<String>, _>(name)?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use consign_core::finding::Severity;

    use super::*;

    #[test]
    fn the_scan_of_a_small_table_with_its_index_is_no_error() {
        let table = Identifier::table("outbox_event").unwrap();

        let severities = [100, 200, 1_001].map(|rows| small_scan_finding(&table, rows).map(|it| it.severity));

        assert_eq!(severities, [Some(Severity::Fine), Some(Severity::Warning), None]);
    }
}
