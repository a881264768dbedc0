//! `consign migrate`: creates missing tables, columns and indexes.
//!
//! The command plans the statements for every database of the config, and then prints or runs them. A *rebuild* is
//! a step that copies a table or blocks writes, and may need the operator's consent. An outbox that fails does not
//! stop the others: its error is collected and reported at the end. `script` prints DDL without a connection.

use std::io::{IsTerminal, stderr, stdin};

use anyhow::{anyhow, ensure};
use consign_config::parts::store::connect::open_store_for_outboxes;
use consign_config::parts::store::for_each_outbox;
use consign_config::parts::store::schema::MigrationPlan;
use consign_config::{Config, ConfigArguments, parts};
use consign_core::finding::{Finding, counted};
use consign_core::ports::StoreError;
use consign_operations::doctor::unfilled_marker_columns;
use consign_operations::output::{self, Exit, Progress};
use consign_operations::pause::places::StoredPauses;
use consign_operations::relay_mode::mode_problem;
use consign_operations::schema_layout::{unmoved_tables_note, unread_outbox_findings};
use consign_store::{Migration, Rebuilds};

use super::doctor;
use super::run::worker::refuse_foreign_outbox;

mod script;

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
#[command(
    after_help = "Examples:\n  consign migrate --config consign.toml --print\n  consign migrate --config \
         consign.toml\n  consign migrate --print --dialect postgres --schema consign\n\nMigrations never delete rows and are safe to repeat. Your own tables only gain \
         nullable columns and indexes. consign's tables may also have columns widened or, on SQLite, be \
         copied into a new table.\n\nOn a terminal, the command asks before it rebuilds a table or blocks \
         writes. Without a terminal it prints a warning and continues, unless --online is given."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Print the SQL statements without running them.
    #[arg(long)]
    print: bool,
    /// With --print: add a trigger that copies each new row of the append-only table into the outbox table.
    #[arg(long, requires = "print")]
    copy_trigger: bool,
    #[command(flatten)]
    script: script::Arguments,
    /// Do not ask before rebuilding a table or blocking writes.
    #[arg(long, conflicts_with = "online")]
    yes: bool,
    /// Fail instead of rebuilding a table or blocking writes.
    #[arg(long)]
    online: bool,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    if let Some(dialect) = &arguments.script.dialect {
        return script::print(dialect, &arguments.script);
    }

    let config = arguments.config.load_for_databases()?;
    let mut sources = config.outboxes.iter().filter_map(|outbox| outbox.source.as_ref());
    if arguments.copy_trigger && !sources.any(consign_store::SourceTable::has_debezium_layout) {
        output::print_error(
            "--copy-trigger needs the table to copy from: add [outbox.append_only] to the config",
        );
        return Ok(Exit::Usage);
    }

    let store = open_store_for_outboxes(&config).await?;
    let mut plan = MigrationPlan::read(&store, &config).await?;
    let mut failures = plan.take_failures();
    let mut migrations = plan.migrations();
    let unmoved = unless_reported(unmoved_tables_note(&config, &store).await.map_err(Into::into), &failures)?;
    let has_unmoved_tables = unmoved.is_some();
    if let Some(home) = migrations.get_mut(&None) {
        home.notes.extend(unmoved);
    }
    // Find the NOT NULL columns of the marker table that a consumer does not fill. A migration never changes a
    // column of the application, so the user has to run these fixes.
    let unfilled = unless_reported(unfilled_marker_columns(&config, &store).await, &failures)?;

    if arguments.print {
        let triggers = triggers(&config, &store, arguments.copy_trigger).await?;
        for (shard, migration) in &migrations {
            print(shard.as_deref(), migration)?;
        }
        for finding in unfilled.iter().chain(&find_unread_outboxes(&config, &store).await) {
            output::print(format!(
                "-- Warning: {}: {}. Fix: {}\n",
                finding.subject, finding.text, finding.fix
            ))?;
        }
        output::print(triggers)?;
        return report_failures(&config, failures);
    }

    if failures.is_empty() {
        Box::pin(refuse_foreign_outbox(&config, &store)).await?;
    }

    let mut rebuilding = false;
    for migration in migrations.values() {
        for note in &migration.notes {
            eprintln!("migrate: {note}");
        }
        for rebuild in migration.steps.iter().filter_map(|step| step.rebuild.as_ref()) {
            eprintln!("migrate: warning: {rebuild}");
            rebuilding = true;
        }
    }
    let rebuilds = decide_rebuilds(&arguments, rebuilding)?;

    // A paused destination must stay paused for an outbox in a new database, so the pauses are copied there below.
    let pauses = StoredPauses::read(&config, &store).await;
    let mut progress = Progress::start();
    let show = |done, all| progress.update(|| format!("migrated {done} of {all} sets of tables"));
    let (statements, failed) = plan.apply(rebuilds, show).await;
    drop(progress);
    failures.extend(failed.into_iter().map(reworded));
    failures.extend(pauses.copy_to_new_databases().await);

    // Do not say that everything is in place if a problem remains.
    let mut remaining = [unfilled, find_unread_outboxes(&config, &store).await].concat();
    let check_order = |outbox| mode_problem(&config, &store, outbox);
    for (_, warning) in for_each_outbox(&config.outboxes, check_order).await {
        remaining.extend(unless_reported(warning, &failures)?);
    }
    if !statements.is_empty() || remaining.is_empty() && failures.is_empty() && !has_unmoved_tables {
        report(&statements);
    }
    for finding in
        remaining.into_iter().chain(unless_reported(store.grant_findings(&config).await, &failures)?)
    {
        eprint!("{}", doctor::lines(&finding));
    }
    report_failures(&config, failures)
}

/// Ignores the error of a further check if the migration has one of its own.
fn unless_reported<T: Default>(found: anyhow::Result<T>, failures: &[anyhow::Error]) -> anyhow::Result<T> {
    if failures.is_empty() { found } else { Ok(found.unwrap_or_default()) }
}

/// The search reads tables that may belong to other services, so its failure does not fail a migration.
async fn find_unread_outboxes(config: &Config, store: &parts::Store) -> Vec<Finding> {
    unread_outbox_findings(config, store).await.unwrap_or_else(|error| {
        output::print_note(format_args!("the search for unread outboxes failed: {error:#}"));
        Vec::new()
    })
}

/// Returns the exit code. With several outboxes, prints every failure. With one, the migration has stopped at its
/// only failure, which becomes the error.
fn report_failures(config: &Config, mut failures: Vec<anyhow::Error>) -> anyhow::Result<Exit> {
    if config.outboxes.len() == 1 || failures.is_empty() {
        return failures.pop().map_or(Ok(Exit::Fine), Err);
    }
    for failure in &failures {
        output::print_error(format_args!("{failure:#}"));
    }
    eprintln!("migrate: the other outboxes are not affected; fix these errors, and run the command again");
    Ok(Exit::Failed)
}

/// Prints SQL that any client can run. Notes and warnings become SQL comments. `shard` names an outbox of the
/// database, unless it is the database of `[store]`.
fn print(shard: Option<&str>, migration: &Migration) -> anyhow::Result<()> {
    if let Some(outbox) = shard
        && !migration.steps.is_empty()
    {
        output::print(format!("-- In the database of outbox {outbox}:\n"))?;
    }
    for note in &migration.notes {
        output::print(format!("-- Note: {note}\n"))?;
    }
    for step in &migration.steps {
        if let Some(rebuild) = &step.rebuild {
            output::print(format!("-- Warning: {rebuild}\n"))?;
        }
        output::print(format!("{};\n", step.statement.trim_end()))?;
    }
    Ok(())
}

/// Returns the copy trigger of each append-only table if it is `wanted`, and otherwise a comment that offers it.
async fn triggers(config: &Config, store: &parts::Store, wanted: bool) -> anyhow::Result<String> {
    let mut texts = Vec::new();
    for outbox in &config.outboxes {
        let Some(table) = outbox.source.as_ref().filter(|it| it.has_debezium_layout()) else { continue };
        let name = &outbox.name;
        let from = &table.table;
        let to = &outbox.table;
        texts.push(if wanted {
            format!(
                "-- In the database of outbox {name}: copies each new row of {from} into {to}.\n\
                 -- Next, remove [outbox.append_only] from the config; until then, events are published twice.\n\
                 -- On PostgreSQL, first grant INSERT on {to} to the producers.\n{};\n",
                store.outbox(outbox)?.copy_trigger(table).await.map_err(|error| match error {
                    StoreError::Schema(text) => anyhow!(text),
                    other => other.into(),
                })?
            )
        } else {
            format!(
                "-- Note: if you need order or replay, or producers delete their rows from {from}, add \
                 --copy-trigger for a trigger that copies each row into {to}.\n"
            )
        });
    }
    Ok(texts.concat())
}

/// Decides whether tables may be rebuilt. A script cannot answer a prompt, so without a terminal they may.
fn decide_rebuilds(arguments: &Arguments, rebuilding: bool) -> anyhow::Result<Rebuilds> {
    if arguments.online {
        ensure!(
            !rebuilding,
            "the migration cannot run online, and nothing was changed: use --yes to allow the rebuild"
        );
        return Ok(Rebuilds::Refused);
    }
    if arguments.yes || !stdin().is_terminal() || !stderr().is_terminal() {
        return Ok(Rebuilds::Allowed);
    }
    if !rebuilding {
        // The server may still need a rebuild that could not be foreseen, and the operator has not agreed to one.
        return Ok(Rebuilds::Refused);
    }
    eprint!("Continue? [y/N] ");
    ensure!(agrees()?, "the migration was cancelled, and nothing was changed");
    Ok(Rebuilds::Allowed)
}

/// Reads the answer to a question whose default is no.
pub fn agrees() -> std::io::Result<bool> {
    let mut answer = String::new();
    stdin().read_line(&mut answer)?;
    Ok(["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()))
}

/// Removes the prefix "the database has a setup problem" from schema errors, since it would mislead in
/// the command that sets the database up.
fn reworded(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref() {
        Some(StoreError::Schema(text)) => anyhow!("cannot migrate {error}: {text}"),
        _ => error,
    }
}

fn report(statements: &[String]) {
    match statements.len() {
        0 => eprintln!("migrate: everything is in place"),
        count => eprintln!("migrate: ran {}", counted(count, "statement")),
    }
}
