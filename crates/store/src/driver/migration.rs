//! The steps of a migration, and what a driver provides to plan and run them.
//!
//! `schema.rs` renders a script for each table that needs a change. The driver's [`Migrations`] turns the scripts
//! into [`Step`]s, and [`run`] runs them. A step is *online* unless it copies a table or blocks writes, which is
//! a *rebuild*.

use consign_core::ports::StoreError;

use crate::driver::dialect::Dialect;
use crate::driver::session::{Session, query};
use crate::driver::unit::{Pending, UnitError};
use crate::flag::{Flag, enabled_flags};
use crate::sql::{CLOSE_TABLES, INTROSPECT_WAKE_TRIGGER, WAKE_FUNCTION, WAKE_TRIGGER};
use crate::table::mapping::{Identifier, Names, OutboxMapping};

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

/// How a server treats schema changes.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the features are independent")]
pub(crate) struct Features {
    /// Whether a column can be hidden from `SELECT *` and from an INSERT without a column list.
    pub(crate) invisible_columns: bool,
    /// Whether such an INSERT stores NULL in a hidden column that defaults to the current time.
    pub(crate) skips_invisible_clocks: bool,
    /// Whether an INSERT without a column list may omit the last columns.
    pub(crate) short_inserts: bool,
    /// Whether consign chooses index names that must be unique within the database.
    pub(crate) global_index_names: bool,
    /// Whether a table has to be copied to gain an auto-increment key.
    pub(crate) copies_tables: bool,
    /// Whether the migration lock occupies its connection, so that the steps need another one.
    pub(crate) separate_lock: bool,
}

/// What a driver provides for changing table definitions.
pub(crate) trait Migrations {
    /// Takes the lock that allows one migration at a time.
    fn lock_schema(&mut self) -> Pending<'_, ()>;

    /// Ends a migration.
    fn unlock_schema(&mut self) -> Pending<'_, ()>;

    fn features(&mut self) -> Pending<'_, Features>;

    /// Turns rendered SQL files into steps that run online where possible.
    fn steps(&mut self, scripts: Vec<String>) -> Pending<'_, Vec<Step>>;

    /// Runs one step and returns what ran. `rebuilds` decides about a rebuild that the plan did not foresee.
    fn run_step(&mut self, statement: String, rebuilds: Rebuilds) -> Pending<'_, String>;
}

/// Runs the steps, and never rebuilds a table without a warning.
pub(crate) async fn run(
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
    for Step { statement, rebuild } in steps {
        if let Some(rebuild) = rebuild {
            tracing::warn!("{rebuild}");
        }
        statements.push(session.run_step(statement, rebuilds).await?);
    }
    Ok(statements)
}

/// Returns the statement that closes new tables, whose names are `quoted`, to the roles of an HTTP API. Returns `None`
/// if there is no table, or if the dialect has no such roles.
pub(crate) fn closing_statement(dialect: Dialect, quoted: &[String]) -> Option<String> {
    let body = dialect.rendering().render(dialect.template(CLOSE_TABLES));
    let tables: Vec<String> = quoted.iter().map(|table| format!("        {}", literal(table))).collect();

    let statement = format!("DO {}", literal(&body.replace("{tables}", &tables.join(",\n"))));
    (!body.is_empty() && !tables.is_empty()).then_some(statement)
}

/// Returns the statement that gives the outbox the trigger which wakes a relay, or `None` if the dialect has no such
/// trigger. The statement does nothing if the table has the trigger, or must not get it.
pub(crate) fn wake_trigger_statement(dialect: Dialect, outbox: &Names) -> Option<String> {
    let table = &outbox[OutboxMapping::TABLE];
    let mut names = outbox.clone();
    names.insert("consign_wake", Identifier::joined(table.schema(), "consign_wake"));
    let flags = enabled_flags([(Flag::IN_SCHEMA, table.schema().is_some())]).collect();
    let render = |file| dialect.rendering().names(&names).present(&flags).render(dialect.template(file));

    let body = render(WAKE_TRIGGER)
        .replace("{function}", &literal(&render(WAKE_FUNCTION)))
        .replace("{table}", &literal(&table.quoted(dialect.quote)));
    (!body.is_empty()).then(|| format!("DO {}", literal(&body)))
}

/// Returns whether [`wake_trigger_statement`] would change this existing table.
pub(crate) async fn lacks_wake_trigger(session: &mut Session<'_>, table: &Identifier) -> sqlx::Result<bool> {
    let select =
        session.own_with_flags(INTROSPECT_WAKE_TRIGGER, [(Flag::IN_SCHEMA, table.schema().is_some())]);
    let select = query(&select).set("table", table.quoted(session.dialect().quote)).with_text_parameters();
    Ok(select.fetch_optional(session).await?.is_some())
}

/// Quotes a string. Some migration tools would split a body in dollar quotes at its semicolons.
fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

pub(crate) fn rebuild_not_allowed(rebuild: &str) -> UnitError {
    let remedy = "run `consign migrate --yes` when that is acceptable, or use an online schema change tool";
    StoreError::Schema(format!("the migration stopped before this step: {rebuild}. To continue, {remedy}"))
        .into()
}
