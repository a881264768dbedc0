//! Runs the statements of a migration online where possible, and never rebuilds a table without a warning.
//!
//! The MySQL files say `ALGORITHM = DEFAULT`, which lets the server silently copy the table. This module
//! substitutes the online algorithm, which the server rejects if it cannot comply. The rules come from the
//! manuals of MySQL (Online DDL Operations) and MariaDB (Instant ADD COLUMN for InnoDB).

use consign_core::ports::StoreError;

use crate::driver::dialect::Dialect;
use crate::driver::session::{Row, Session, query};
use crate::driver::unit::UnitError;
use crate::sql::{INTROSPECT_SERVER, INTROSPECT_TABLE};
use crate::table::introspection::catalog;
use crate::table::mapping::Identifier;

const DEFAULT: &str = "ALGORITHM = DEFAULT";
const INSTANT: &str = "ALGORITHM = INSTANT";
const ONLINE: &str = "ALGORITHM = INPLACE, LOCK = NONE";

/// The plan of a migration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Migration {
    /// The statements, in order; none when nothing is missing.
    pub steps: Vec<Step>,
    /// Warnings to read before migrating, such as statements of the application that will fail afterwards.
    pub notes: Vec<String>,
}

/// One statement of a migration.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Step {
    pub statement: String,
    /// Set if the statement rebuilds a table or blocks writes to it. Names the table and the reason.
    pub rebuild: Option<String>,
}

/// Whether a migration may rebuild a table or block writes to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rebuilds {
    /// Log a warning and continue.
    Allowed,
    /// Fail the migration.
    Refused,
}

/// The server's capabilities for schema changes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Server {
    pub(super) mariadb: bool,
    instant_columns: bool,
    pub(super) invisible_columns: bool,
}

impl Server {
    pub(super) async fn read(session: &mut Session<'_>) -> Result<Self, UnitError> {
        if session.dialect() != Dialect::MySql {
            return Ok(Self::default());
        }
        let row = query(&session.own(INTROSPECT_SERVER)).fetch_one(session).await?;
        let can = |name| row.get::<i64>(name).map(|number| number > 0);
        Ok(Self {
            mariadb: can("mariadb")?,
            instant_columns: can("instant_columns")?,
            invisible_columns: can("invisible_columns")?,
        })
    }
}

/// Splits a rendered file into statements, dropping empty ALTERs. SQLite runs the file as a whole.
pub(super) fn separate(dialect: Dialect, rendered: String) -> Vec<String> {
    if dialect == Dialect::Sqlite {
        return vec![rendered];
    }
    let statements = rendered.split(";\n").map(str::trim);
    statements.filter(|statement| !statement.ends_with(DEFAULT)).map(str::to_owned).collect()
}

/// Rewrites a statement to its online form, or records why it needs a rebuild.
pub(super) async fn plan(
    session: &mut Session<'_>,
    server: Server,
    statement: String,
) -> Result<Step, UnitError> {
    if session.dialect() == Dialect::Sqlite {
        let creates = statement.starts_with("CREATE TABLE");
        let reads_rows = statement.contains("INSERT INTO")
            || !creates && (statement.contains("CREATE INDEX") || statement.contains("UPDATE "));
        let rebuild = "a statement indexes or rewrites all rows of a table, and SQLite blocks all writes to the file meanwhile";
        return Ok(Step { statement, rebuild: reads_rows.then(|| rebuild.into()) });
    }
    let Some((table, changes)) = altered(&statement) else { return Ok(Step { statement, rebuild: None }) };
    let (columns, keys) = (changes.contains("ADD COLUMN"), changes.contains(" KEY "));
    let redefines = ["AUTO_INCREMENT", "MODIFY ", "PRIMARY KEY"].iter().any(|word| changes.contains(word));
    let obstacle = if redefines || columns && keys {
        Some((true, "its keys or the types of its columns change".into()))
    } else {
        obstacle(session, server, &table, columns).await?
    };
    Ok(match obstacle {
        None => Step {
            statement: statement.replacen(DEFAULT, if columns { INSTANT } else { ONLINE }, 1),
            rebuild: None,
        },
        Some((blocks, why)) => {
            let writes = if blocks { "are blocked" } else { "continue" };
            Step {
                statement,
                rebuild: Some(format!(
                    "{table} is rebuilt because {why}, and writes to it {writes} meanwhile"
                )),
            }
        }
    })
}

/// Returns the table and the changes of an `ALTER TABLE` with `ALGORITHM = DEFAULT`.
fn altered(statement: &str) -> Option<(Identifier, &str)> {
    let (table, changes) = statement.strip_prefix("ALTER TABLE ")?.split_once(DEFAULT)?;
    Some((Identifier::table(table.trim()).ok()?, changes))
}

/// If adding `columns` (or else an index) needs a rebuild, returns whether it blocks writes, and the reason.
async fn obstacle(
    session: &mut Session<'_>,
    server: Server,
    table: &Identifier,
    columns: bool,
) -> Result<Option<(bool, String)>, UnitError> {
    let cell = |row: &Row, name| row.get::<Option<String>>(name).map(Option::unwrap_or_default);
    // A table that this migration creates is not in the catalog yet, and has no obstacles.
    let (engine, row_format) = match catalog::about(session, INTROSPECT_TABLE, table).await?.pop() {
        Some(row) => (cell(&row, "engine")?, cell(&row, "row_format")?),
        None => Default::default(),
    };
    if !engine.is_empty() && !engine.eq_ignore_ascii_case("innodb") {
        return Ok(Some((true, format!("its engine is {engine}"))));
    }
    if !columns {
        return Ok(None);
    }
    let (indexes, automatic) = (session.indexes(table).await?, catalog::automatic(session, table).await?);
    let mut parts = indexes.iter().flat_map(|index| &index.parts);
    let obstacles = [
        (indexes.iter().any(|index| index.fulltext), true, "it has a FULLTEXT index"),
        (
            server.mariadb && parts.any(|part| automatic.unstored.contains(&part.column)),
            true,
            "it has an index on a virtual column",
        ),
        (row_format.eq_ignore_ascii_case("compressed"), false, "its row format is COMPRESSED"),
        (!server.instant_columns, false, "MySQL before 8.0.12 cannot add columns instantly"),
    ];
    Ok(obstacles.into_iter().find(|(found, ..)| *found).map(|(_, blocks, why)| (blocks, why.into())))
}

pub(super) async fn run(
    session: &mut Session<'_>,
    steps: Vec<Step>,
    rebuilds: Rebuilds,
) -> Result<Vec<String>, UnitError> {
    if let (Rebuilds::Refused, Some(rebuild)) =
        (rebuilds, steps.iter().find_map(|step| step.rebuild.as_ref()))
    {
        return Err(rebuild_not_allowed(rebuild));
    }
    let mut statements = Vec::new();
    for Step { mut statement, rebuild } in steps {
        let plain = statement.replacen(INSTANT, DEFAULT, 1).replacen(ONLINE, DEFAULT, 1);
        let table = altered(&plain).map(|(table, _)| table.to_string()).unwrap_or_default();
        if let Some(rebuild) = rebuild {
            tracing::warn!("{rebuild}");
        }
        // The SQL is safe: it is rendered from this crate's files with validated names.
        let mut result = session.run(statement.as_str()).await;
        // An ordinary account cannot detect some obstacles, such as a dropped FULLTEXT index or too many
        // instant changes. The resulting errors have several codes, but all suggest another algorithm or
        // lock.
        let suggests =
            |answer: &String| ["ALGORITHM=", "LOCK=", "INPLACE"].iter().any(|word| answer.contains(word));
        if let Some(answer) = answer(&result).filter(|answer| plain != statement && suggests(answer)) {
            let rebuild = format!(
                "{table} is rebuilt because the server cannot change it online ({answer}), and writes to it may be blocked \
                 meanwhile"
            );
            if rebuilds == Rebuilds::Refused {
                return Err(rebuild_not_allowed(&rebuild));
            }
            tracing::warn!("{rebuild}");
            statement = plain;
            result = session.run(statement.as_str()).await;
        }
        if answer(&result).is_some_and(|answer| answer.starts_with("Row size too large")) {
            return Err(StoreError::Schema(format!(
                "cannot add columns to {table}, because a row would exceed the server's size limit (error 1118). VARCHAR \
                 columns count with their full length, up to 4 bytes per character, against 65,535 bytes: change the \
                 longest ones to TEXT, then run `consign migrate` again"
            ))
            .into());
        }
        result?;
        statements.push(statement);
    }
    Ok(statements)
}

/// Returns the server's error message, which is in English in consign's sessions.
fn answer(result: &Result<(), sqlx::Error>) -> Option<String> {
    Some(result.as_ref().err()?.as_database_error()?.message().to_owned())
}

fn rebuild_not_allowed(rebuild: &str) -> UnitError {
    let remedy = "run `consign migrate --yes` when that is acceptable, or use an online schema change tool";
    StoreError::Schema(format!("the migration stopped before this step: {rebuild}. To continue, {remedy}"))
        .into()
}
