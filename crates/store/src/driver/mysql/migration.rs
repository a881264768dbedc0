//! Plans and runs the statements of `consign migrate` on MySQL. `schema.rs` decides what is missing.
//!
//! A change is *online* if the application can keep writing, and a *rebuild* if the server copies the table. An
//! operator is warned of each rebuild, and can refuse it.
//!
//! The SQL files say `ALGORITHM = DEFAULT`, which lets the server rebuild silently. This module substitutes the
//! online algorithm, which the server rejects if it cannot comply. The rules come from the manuals of MySQL
//! (Online DDL Operations) and MariaDB (Instant ADD COLUMN for InnoDB).

use consign_core::ports::StoreError;
use futures_util::{FutureExt, TryFutureExt};

use super::connection;
use super::statements::Link;
use crate::driver::catalog;
use crate::driver::migration::{Features, Migrations, Rebuilds, Step, rebuild_not_allowed};
use crate::driver::session::{Row, Session, query};
use crate::driver::unit::{Pending, UnitError};
use crate::sql::{INTROSPECT_SERVER, INTROSPECT_TABLE};
use crate::table::mapping::Identifier;

const DEFAULT: &str = "ALGORITHM = DEFAULT";
const INSTANT: &str = "ALGORITHM = INSTANT";
const ONLINE: &str = "ALGORITHM = INPLACE, LOCK = NONE";

/// What happens to the application's writes during a rebuild.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Writes {
    Blocked,
    Continue,
}

impl Migrations for Link<'_> {
    fn lock_schema(&mut self) -> Pending<'_, ()> {
        connection::lock_schema(self.0).boxed()
    }

    fn unlock_schema(&mut self) -> Pending<'_, ()> {
        connection::unlock_schema(self.0).err_into().boxed()
    }

    fn features(&mut self) -> Pending<'_, Features> {
        async move {
            let session = &mut Session::new(Link(self.0));
            let server = query(&session.own(INTROSPECT_SERVER)).fetch_one(session).await?;
            Ok(Features {
                invisible_columns: server.get("invisible_columns")?,
                skips_invisible_clocks: !server.get::<bool>("mariadb")?,
                ..Features::default()
            })
        }
        .boxed()
    }

    fn steps(&mut self, scripts: Vec<String>) -> Pending<'_, Vec<Step>> {
        async move {
            let session = &mut Session::new(Link(self.0));
            let mut steps = Vec::new();
            let server = query(&session.own(INTROSPECT_SERVER)).fetch_one(session).await?;
            for statement in scripts.join(";\n").split(";\n").map(str::trim) {
                // An ALTER that ends with its algorithm has no changes.
                if !statement.is_empty() && !statement.ends_with(DEFAULT) {
                    steps.push(plan(session, &server, statement.to_owned()).await?);
                }
            }
            Ok(steps)
        }
        .boxed()
    }

    fn run_step(&mut self, statement: String, rebuilds: Rebuilds) -> Pending<'_, String> {
        async move { run(&mut Session::new(Link(self.0)), statement, rebuilds).await }.boxed()
    }
}

/// Rewrites a statement to its online form, or records why it needs a rebuild.
async fn plan(session: &mut Session<'_>, server: &Row, statement: String) -> Result<Step, UnitError> {
    let Some((table, changes)) = parse_alter_table(&statement) else {
        return Ok(Step { statement, rebuild: None });
    };

    let adds_columns = changes.contains("ADD COLUMN");
    let changes_keys = changes.contains(" KEY ");
    let redefines = ["AUTO_INCREMENT", "MODIFY ", "PRIMARY KEY"].iter().any(|word| changes.contains(word));
    // Columns and keys cannot be added online together.
    let obstacle = if redefines || adds_columns && changes_keys {
        Some((Writes::Blocked, "its keys or the types of its columns change".into()))
    } else {
        rebuild_reason(session, server, &table, adds_columns).await?
    };

    Ok(match obstacle {
        None => Step {
            statement: statement.replacen(DEFAULT, if adds_columns { INSTANT } else { ONLINE }, 1),
            rebuild: None,
        },
        Some((writes, why)) => {
            let writes = if writes == Writes::Blocked { "are blocked" } else { "continue" };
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
fn parse_alter_table(statement: &str) -> Option<(Identifier, &str)> {
    let (table, changes) = statement.strip_prefix("ALTER TABLE ")?.split_once(DEFAULT)?;
    Some((Identifier::table(table.trim()).ok()?, changes))
}

/// Returns `None` if columns (or else an index) can be added online. Otherwise returns whether the rebuild
/// blocks writes, and its reason. `server` is the row of `introspect_server.sql`.
async fn rebuild_reason(
    session: &mut Session<'_>,
    server: &Row,
    table: &Identifier,
    adds_columns: bool,
) -> Result<Option<(Writes, String)>, UnitError> {
    let cell = |row: &Row, name| row.get::<Option<String>>(name).map(Option::unwrap_or_default);
    // A table that this migration creates is not in the catalog yet, and has no obstacles.
    let (engine, row_format) = match catalog::introspect_table(session, INTROSPECT_TABLE, table).await?.pop()
    {
        Some(row) => (cell(&row, "engine")?, cell(&row, "row_format")?),
        None => Default::default(),
    };
    if !engine.is_empty() && !engine.eq_ignore_ascii_case("innodb") {
        return Ok(Some((Writes::Blocked, format!("its engine is {engine}"))));
    }
    if !adds_columns {
        return Ok(None);
    }

    let indexes = session.indexes(table).await?;
    let automatic = catalog::automatic_columns(session, table).await?;
    let mut parts = indexes.iter().flat_map(|index| &index.parts);
    // Each entry has: whether it applies, whether the rebuild blocks writes, and the reason.
    let obstacles = [
        (indexes.iter().any(|index| index.fulltext), Writes::Blocked, "it has a FULLTEXT index"),
        (
            server.get("mariadb")? && parts.any(|part| automatic.unstored.contains(&part.column)),
            Writes::Blocked,
            "it has an index on a virtual column",
        ),
        (row_format.eq_ignore_ascii_case("compressed"), Writes::Continue, "its row format is COMPRESSED"),
        (
            !server.get::<bool>("instant_columns")?,
            Writes::Continue,
            "MySQL before 8.0.12 cannot add columns instantly",
        ),
    ];
    Ok(obstacles.into_iter().find(|(found, ..)| *found).map(|(_, writes, why)| (writes, why.into())))
}

/// Runs one step, and returns the statement that ran. If the server rejects the online algorithm, runs the
/// step again as a rebuild, provided that `rebuilds` allows it.
async fn run(
    session: &mut Session<'_>,
    mut statement: String,
    rebuilds: Rebuilds,
) -> Result<String, UnitError> {
    let with_default_algorithm = statement.replacen(INSTANT, DEFAULT, 1).replacen(ONLINE, DEFAULT, 1);
    let table =
        parse_alter_table(&with_default_algorithm).map(|(table, _)| table.to_string()).unwrap_or_default();

    // The SQL is safe: it is rendered from this crate's files with validated names.
    let mut result = session.run(statement.as_str()).await;

    // An ordinary account cannot detect some obstacles, such as a dropped FULLTEXT index or too many
    // instant changes. The resulting errors have several codes, but all suggest another algorithm or
    // lock.
    let suggests_other_algorithm =
        |answer: &String| ["ALGORITHM=", "LOCK=", "INPLACE"].iter().any(|word| answer.contains(word));
    if let Some(answer) = error_message(&result)
        .filter(|answer| with_default_algorithm != statement && suggests_other_algorithm(answer))
    {
        let rebuild = format!(
            "{table} is rebuilt because the server cannot change it online ({answer}), and writes to it may be blocked \
                 meanwhile"
        );
        if rebuilds == Rebuilds::Refused {
            return Err(rebuild_not_allowed(&rebuild));
        }

        tracing::warn!("{rebuild}");
        statement = with_default_algorithm;
        result = session.run(statement.as_str()).await;
    }

    if error_message(&result).is_some_and(|answer| answer.starts_with("Row size too large")) {
        return Err(StoreError::Schema(format!(
                "cannot add columns to {table}, because a row would exceed the server's size limit (error 1118). VARCHAR \
                 columns count with their full length, up to 4 bytes per character, against 65,535 bytes: change the \
                 longest ones to TEXT, then run `consign migrate` again"
            ))
            .into());
    }

    result?;
    Ok(statement)
}

/// Returns the server's error message, which is in English in consign's sessions.
fn error_message(result: &Result<(), sqlx::Error>) -> Option<String> {
    Some(result.as_ref().err()?.as_database_error()?.message().to_owned())
}
