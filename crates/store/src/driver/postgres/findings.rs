//! The `doctor` checks for a PostgreSQL server and its tables. Most of them are in `sql/check_*.sql`.
//!
//! Each such query returns one finding per row. To add a check, add it to the query, and its code to [`CODES`].
//! The outbox and the inbox have the checks for all databases, and call these through [`Checks`].

use std::time::Instant;

use consign_core::finding::{Finding, Severity};
use consign_core::json::Json;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::statements::Link;
use super::{DIALECT, Database};
use crate::driver::catalog::AlterTarget;
use crate::driver::checks::{
    ANOTHER_COLUMN, CheckedStatement, Checks, MIGRATE, ROW_SECURITY, clock, has_error, subject,
};
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row, Session, query};
use crate::driver::unit::{Pending, UnitError};
use crate::flag::Flag;
use crate::sql::{
    CHECK_GRANTS, CHECK_MARKERS, CHECK_OUTBOX, CHECK_SEQUENCE, CHECK_SERVER, CHECK_STATUS, CHECK_TABLE, File,
    SESSION_DEFAULTS, SESSION_FACTS,
};
use crate::table::introspection::{Column, Index, TableShape};
use crate::table::mapping::{Identifier, MarkerMapping, Names, OutboxMapping};
use crate::table::status_column;

mod statement;

/// The key in [`Names`] that tells [`check_query`] that the relay deletes the table's sent rows.
const SOURCE_TABLE: &str = "configured_source_table";
/// The same for a table whose sent rows the relay updates.
const MARKED_TABLE: &str = "marked_table";

/// The codes that the SQL files return. A finding needs a static string, so each code is looked up here.
const CODES: [&str; 28] = [
    "account-rights",
    "marker-comparison-float",
    "marker-key",
    "outbox-attempts-type",
    "outbox-column-short",
    "outbox-date-precision",
    "outbox-date-type",
    "outbox-index",
    "outbox-order-sequence",
    "outbox-payload-json",
    "outbox-payload-small",
    "outbox-status-words",
    "server-durability",
    "server-encoding",
    "server-old-snapshot",
    "server-read-only",
    "server-standby",
    "server-version",
    "session-date-style",
    "session-schema",
    "session-search-path",
    "session-summer-time",
    "session-time-zone",
    "table-exposed",
    "table-index-invalid",
    "table-rights",
    ROW_SECURITY,
    "table-unlogged",
];

/// The settings that make consign's sessions resemble those of the role's other clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SessionDefaults {
    /// The role's usual time zone, if it differs from that of consign's sessions.
    pub time_zone: Option<String>,
    /// The configured search path, extended by the schemas with operators of extensions that it lacks.
    pub schema: Option<String>,
}

impl Database {
    /// Returns the settings that a new config should have.
    pub async fn session_defaults(&self) -> Result<SessionDefaults, StoreError> {
        let select = query(&Sql::own(DIALECT, SESSION_DEFAULTS)).once();
        let database = crate::driver::Database::from(self.clone());
        let row =
            database.read(|session| async move { Ok(select.fetch_one(session).await?) }.boxed()).await?;
        let text =
            |column| row.get::<Option<String>>(column).map_err(|error| UnitError::from(error).meaning());
        let paths = self.pools.server().options.schema.as_ref().zip(text("extension_schemas")?);
        Ok(SessionDefaults {
            time_zone: text("time_zone")?,
            schema: paths.map(|(configured, missing)| format!("{configured},{missing}")),
        })
    }

    /// Checks the server and consign's session settings. See [`crate::driver::Database::findings`].
    pub async fn findings(&self, process_micros: i64) -> Result<Vec<Finding>, StoreError> {
        let started = Instant::now();
        let server = self.clone();
        let database = crate::driver::Database::from(self.clone());
        let reading = database.read(move |session| {
            async move {
                let facts = query(&session.own(SESSION_FACTS)).once().fetch_one(session).await?;
                let mut findings = run(session, query(&session.own(CHECK_SERVER))).await?;
                findings.push(clock(facts.get("now_micros")?, process_micros, started.elapsed()));
                findings.push(server.transport().finding(facts.get("encrypted")?));
                if server.pools.server().options.wants_channel_binding {
                    let text = "the URL or PGCHANNELBINDING requires channel binding; consign has none, and has verified \
                                the server's certificate and host name instead";
                    findings.push(Finding::fine("session-channel-binding", "session", text));
                }
                Ok(findings)
            }
            .boxed()
        });
        reading.await
    }
}

impl Checks for Link<'_> {
    /// `indexed` means that the table has the index on pending rows.
    fn outbox<'a>(
        &'a mut self,
        mapping: &'a OutboxMapping,
        shape: &'a TableShape,
        indexed: bool,
    ) -> Pending<'a, Vec<Finding>> {
        async move {
            let table = mapping.table();
            let mut findings = Vec::new();
            for file in [CHECK_TABLE, CHECK_OUTBOX, CHECK_STATUS] {
                findings.extend(
                    run(
                        &mut self.session(),
                        check_query(file, table, mapping.names()).set("indexed", indexed),
                    )
                    .await?,
                );
            }
            findings.extend(inexact_key_finding(
                "outbox-key-collation",
                Severity::Warning,
                table,
                &shape.columns["event_id"],
            ));

            // A missing privilege, a wrong type or row security would distort the plan.
            if shape.is_complete() && !has_error(&findings) {
                let code = "outbox-claim-plan";
                let table = table.as_str();
                findings.push(match self.slow_claim_step(mapping).await? {
                    None => Finding::fine(code, table, "the claim query reads an index in order"),
                    Some(step) => {
                        let text =
                            format!("the claim query does not read the due rows in index order: {step}");
                        Finding::error(code, table, text, MIGRATE)
                    }
                });
            }
            Ok(findings)
        }
        .boxed()
    }

    fn markers<'a>(
        &'a mut self,
        mapping: &'a MarkerMapping,
        shape: &'a TableShape,
        _: &'a [Index],
    ) -> Pending<'a, Vec<Finding>> {
        async move {
            let table = mapping.table();
            let mut findings = Vec::new();
            for file in [CHECK_TABLE, CHECK_MARKERS] {
                findings.extend(run(&mut self.session(), check_query(file, table, mapping.names())).await?);
            }
            let keys = ["consumer_name", "business_key"].into_iter().filter_map(|name| shape.column(name));
            findings.extend(
                keys.filter_map(|key| {
                    inexact_key_finding("marker-key-collation", Severity::Error, table, key)
                }),
            );
            Ok(findings)
        }
        .boxed()
    }

    /// Checks that the table is durable and hides no rows. The relay updates its rows if `is_updated`, and
    /// otherwise deletes them.
    fn storage<'a>(&'a mut self, table: &'a Identifier, is_updated: bool) -> Pending<'a, Vec<Finding>> {
        let names = Names::from([(if is_updated { MARKED_TABLE } else { SOURCE_TABLE }, table.clone())]);
        async move { run(&mut self.session(), check_query(CHECK_TABLE, table, &names)).await }.boxed()
    }

    fn grants<'a>(&'a mut self, tables: &'a [Identifier]) -> Pending<'a, Vec<Finding>> {
        let names = Json::Array(tables.iter().map(|table| Json::Text(table.quoted(DIALECT.quote))).collect());
        let checks = query(&Sql::own(DIALECT, CHECK_GRANTS)).set("tables", names.canonical());
        async move { run(&mut self.session(), checks).await }.boxed()
    }

    fn statement<'a>(&'a mut self, statement: &'a CheckedStatement) -> Pending<'a, Vec<Finding>> {
        statement::check(self, statement).boxed()
    }

    /// Returns an error text if the status column does not fit the configured status values.
    fn misread_status<'a>(
        &'a mut self,
        mapping: &'a OutboxMapping,
        _: &'a TableShape,
    ) -> Pending<'a, Option<String>> {
        async move {
            let found =
                run(&mut self.session(), check_query(CHECK_STATUS, mapping.table(), mapping.names())).await?;
            Ok(found.first().map(|Finding { subject, text, fix, .. }| format!("{subject}: {text}: {fix}")))
        }
        .boxed()
    }

    fn unordered_numbering<'a>(
        &'a mut self,
        table: &'a Identifier,
        column: &'a Column,
    ) -> Pending<'a, Option<Finding>> {
        let check = query(&Sql::own(DIALECT, CHECK_SEQUENCE))
            .set("table", table.quoted(DIALECT.quote))
            .set("column", column.name.as_str())
            .set("subject", subject(table, column));
        async move { Ok(run(&mut self.session(), check).await?.pop()) }.boxed()
    }

    fn aggregate_column(&self, table: &AlterTarget, column: &Column) -> Option<Finding> {
        inexact_key_finding("outbox-order-collation", Severity::Warning, &table.name, column)
    }
}

/// Builds the query in `file` for one table. Its template flags say which kind of table `names` describes,
/// and `:names` is a JSON object from standard column names to actual ones.
fn check_query(file: File, table: &Identifier, names: &Names) -> Query {
    let flags = [
        (Flag::OUTBOX, names.get(OutboxMapping::TABLE).is_some()),
        (Flag::SOURCE, names.get(SOURCE_TABLE).or(names.get(MARKED_TABLE)).is_some()),
        (Flag::MARKED, names.get(MARKED_TABLE).is_some()),
    ];
    // Validated names need no escapes in JSON.
    let columns = names.iter().filter(|(standard, _)| {
        ![OutboxMapping::TABLE, MarkerMapping::TABLE, SOURCE_TABLE, MARKED_TABLE].contains(standard)
    });
    let columns: Vec<String> =
        columns.map(|(standard, actual)| format!(r#""{standard}": "{actual}""#)).collect();
    query(&Sql::with_flags(DIALECT, file, names, &TableShape::default(), flags))
        .set("table", table.quoted(DIALECT.quote))
        .set("subject", table.as_str())
        .set("names", format!("{{{}}}", columns.join(", ")))
        .set("another_column", ANOTHER_COLUMN)
        .set("numbers", status_column::numeric_status_fix())
}

/// Runs a query that returns one finding per row.
async fn run(session: &mut Session<'_>, checks: Query) -> Result<Vec<Finding>, UnitError> {
    let finding = |row: &Row| {
        let code: String = row.get("code")?;
        let code =
            CODES.into_iter().find(|known| *known == code).expect("CODES lists the code of every check");
        let severity = match row.get::<String>("severity")?.as_str() {
            "fine" => Severity::Fine,
            "warning" => Severity::Warning,
            _ => Severity::Error,
        };
        Ok(Finding {
            code,
            severity,
            subject: row.get("subject")?,
            text: row.get("text")?,
            fix: row.get("fix")?,
        })
    };
    checks.once().fetch_all(session).await?.iter().map(finding).collect()
}

/// Reports a key column that treats different values as equal.
fn inexact_key_finding(
    code: &'static str,
    severity: Severity,
    table: &Identifier,
    column: &Column,
) -> Option<Finding> {
    let collation = column.collation.as_deref().filter(|name| name.ends_with("(nondeterministic)"));
    let cause = collation.or(column.declared.ends_with("citext").then_some("citext"))?;
    let text = format!("the column uses {cause}, which can treat Order:42 and order:42 as the same key");
    Some(Finding {
        code,
        severity,
        subject: subject(table, column),
        text,
        fix: collate_as_bytes(table, column),
    })
}

/// Returns the DDL that makes the column compare byte by byte, for the fix of a finding.
pub(super) fn make_exact(table: &AlterTarget, column: &Column) -> String {
    collate_as_bytes(&table.name, column)
}

fn collate_as_bytes(table: &Identifier, column: &Column) -> String {
    format!(r#"ALTER TABLE {} ALTER "{}" TYPE TEXT COLLATE "C""#, table.quoted(DIALECT.quote), column.name)
}

pub(super) fn make_nullable(table: &AlterTarget, column: &Column) -> String {
    format!(r#"ALTER TABLE {} ALTER "{}" DROP NOT NULL"#, table.name.quoted(DIALECT.quote), column.name)
}
