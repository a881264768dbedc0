//! The step of `consign init` that finds the outbox table, and writes `[[outbox]]` into the draft config:
//!
//! - A table that does not exist gets consign's own layout from `consign migrate`.
//! - A table that has or gets consign's columns, such as the lease, is mapped by [`columns`].
//! - Any other table stays unchanged, and [`source`] describes it as a source table.
//!
//! `names` always lists all tables of the database.

use std::hash::{DefaultHasher, Hash, Hasher};

use anyhow::ensure;
use consign_core::declared::nearest_name;
use consign_core::finding::Finding;
use consign_store::Database;
use consign_store::mapping::{Identifier, OutboxMapping};

use super::arguments::Arguments;
use super::draft::{Draft, Usage, usage};
use super::existing::Existing;
use super::mode;
use super::replaced::ReplacedConfig;
use super::{columns, other_services, production, schema, source};

/// The standard columns that only a table in consign's own layout has.
const OWN_COLUMNS: [&str; 4] = ["lease_token", "locked_until", "last_outcome", "destination"];

/// Writes `[[outbox]]`, and returns the table's errors that a migration does not fix.
///
/// `place` is the database's location, and `name` its name. `database` is `None` for a SQLite file that does not
/// exist yet.
pub async fn section(
    draft: &mut Draft,
    arguments: &Arguments,
    place: &consign_config::Database,
    database: Option<&Database>,
    names: &[String],
    name: &str,
) -> anyhow::Result<Vec<Finding>> {
    let table = choose(draft, arguments, database, names).await?;
    let found =
        if let Some(database) = database { database.table_columns(table.clone()).await? } else { Vec::new() };
    let is_file = matches!(place, consign_config::Database::Sqlite { .. });

    let Some(database) = database.filter(|_| !found.is_empty()) else {
        confirm_new_table(draft, arguments, &table, names)?;
        write_new_table(draft, arguments, &table)?;
        production::sections(draft);
        return Ok(Vec::new());
    };

    // The default prefix of numeric ids includes a hash of the table's location. Services often have equal database
    // and table names, and a consumer would skip their equal ids as duplicates.
    let mut hasher = DefaultHasher::new();
    (format!("{place:?}"), &table).hash(&mut hasher);
    let table = Existing {
        database,
        is_file,
        name: table,
        columns: found,
        id_prefix: format!("{name}-{:04x}-", hasher.finish() & 0xffff),
    };

    let has = |name: &str| table.column(name).is_ok();
    let is_migrated = has("lease_token") && has("locked_until") || has("consign_delay");
    let names_own_column =
        arguments.column.iter().any(|(standard, _)| OWN_COLUMNS.contains(&standard.as_str()));
    if arguments.add_columns || is_migrated || names_own_column {
        reject_source_flags(arguments, &format!("{} has or gets consign's own columns", table.name))?;
        return columns::section(draft, arguments, &table).await;
    }

    source::section(draft, arguments, &table, names).await?;
    mode::check_source_table(draft, arguments)?;
    Ok(Vec::new())
}

/// Fails if `--table` may be a mistake for one of the tables in `names`, unless the user says otherwise. The relay
/// would watch an empty table while the events wait in the other.
fn confirm_new_table(
    draft: &Draft,
    arguments: &Arguments,
    table: &Identifier,
    names: &[String],
) -> anyhow::Result<()> {
    let mut candidates = named_like(names, &["outbox", &table.local().to_lowercase()]);
    let nearest = nearest_name(table.as_str(), application_tables(names));
    candidates.extend(nearest.filter(|name| !candidates.contains(name)));
    if arguments.table.is_none() || arguments.new_table || candidates.is_empty() {
        return Ok(());
    }
    let question = format!(
        "The table {table} does not exist, but the database has {candidates:?}. Create a new, empty outbox (yes)?"
    );
    let flags = format!("--table with the name of the existing table, or --new-table to create {table}");
    ensure!(
        draft.ask(None, &question, &flags, None)? == "yes",
        Usage(format!("nothing was written: pass {flags}"))
    );
    Ok(())
}

fn application_tables(names: &[String]) -> impl Iterator<Item = &str> {
    names.iter().map(String::as_str).filter(|name| !name.contains("consign_"))
}

/// Returns the first tables whose names contain one of `words`.
fn named_like<'n>(names: &'n [String], words: &[&str]) -> Vec<&'n str> {
    const SHOWN_MAX: usize = 10;
    let is_like = |name: &&str| words.iter().any(|word| name.to_lowercase().contains(word));
    application_tables(names).filter(is_like).take(SHOWN_MAX).collect()
}

fn write_new_table(draft: &mut Draft, arguments: &Arguments, table: &Identifier) -> anyhow::Result<()> {
    ensure!(
        arguments.column.is_empty() && arguments.status.is_empty() && !arguments.add_columns,
        Usage(format!(
            "the table {table} does not exist, so --column, --status and --add-columns do not apply: correct --table"
        ))
    );
    reject_source_flags(arguments, &format!("the table {table} does not exist"))?;
    draft.notes.push(format!("{table} does not exist yet: `consign migrate` creates it."));
    draft.add("\n# Your service inserts events into this table. `consign migrate` creates it.\n[[outbox]]");
    draft.set("table", table.as_str());
    draft.new_table = Some(table.clone());
    if let Some(prefix) = &arguments.id_prefix {
        draft.set("id_prefix", prefix.as_str());
    }
    Ok(())
}

/// Fails if a flag is given that applies only to an application's unchanged table.
fn reject_source_flags(arguments: &Arguments, reason: &str) -> anyhow::Result<()> {
    ensure!(
        !arguments.delete_sent && arguments.event_type.is_none() && arguments.event_type_field.is_none(),
        Usage(format!(
            "{reason}, so --delete-sent, --event-type and --event-type-field do not apply: remove them"
        ))
    );
    ensure!(
        arguments.pending.is_empty() && arguments.sent.is_empty() && arguments.accept.is_empty(),
        Usage(format!("{reason}, so --pending, --sent and --accept do not apply: remove them"))
    );
    Ok(())
}

/// Chooses the outbox among the tables in `names`. Only a table that is called an outbox is a default: a table of
/// `events` may be an inbox or a log. A table of another schema is never a default, because it may belong to another
/// service.
async fn choose(
    draft: &mut Draft,
    arguments: &Arguments,
    database: Option<&Database>,
    names: &[String],
) -> anyhow::Result<Identifier> {
    let own_names: Vec<String> = names.iter().filter(|name| schema::is_own(draft, name)).cloned().collect();
    let own = named_like(&own_names, &["outbox"]);
    let outboxes = named_like(names, &["outbox"]);
    let is_default_name_free = own.iter().all(|name| name.rsplit('.').next() != Some(OutboxMapping::TABLE));
    let name = if let Some(name) = &arguments.table {
        name.clone()
    } else if outboxes.is_empty() {
        note_candidates(draft, &named_like(names, &["event", "message", "published"]));
        OutboxMapping::TABLE.into()
    } else if arguments.new_table && is_default_name_free || own.is_empty() && draft.schema.is_some() {
        // Plan a new table without asking: the user wants one, or all outboxes are outside this service's schema.
        note_candidates(draft, &outboxes);
        schema::qualify(draft, OutboxMapping::TABLE)
    } else {
        let question = format!("Which table is the outbox: one of {outboxes:?}, or a new one?");
        let is_unambiguous = own.len() == 1 && (outboxes.len() == 1 || draft.schema.is_some());
        let default = match database {
            _ if arguments.new_table => None,
            Some(database) if !is_unambiguous => {
                earlier_choice(draft, arguments, database, &own, names).await
            }
            Some(_) | None => own.first().copied(),
        };
        let chosen = draft.ask(None, &question, "--table NAME", default)?;
        if !is_unambiguous && !draft.can_ask() {
            note_candidates(draft, &own.iter().copied().filter(|name| *name != chosen).collect::<Vec<_>>());
        }
        chosen
    };
    Identifier::table(&name)
        .map_err(|problem| usage(format!("{problem}. Rename the table, or pass --table with another one")))
}

/// Returns the one of several outboxes that this command has probably chosen before a later service added its own: the
/// table of the replaced config, or else the first that got a relay. [`other_services`] checks the latter afterwards.
async fn earlier_choice<'n>(
    draft: &Draft,
    arguments: &Arguments,
    database: &Database,
    outboxes: &[&'n str],
    names: &[String],
) -> Option<&'n str> {
    // The new config could not reach a table that its schema hides.
    let is_hidden =
        |name: &str| draft.written_schema.as_ref().is_some_and(|it| names.contains(&format!("{it}.{name}")));
    let candidates: Vec<&str> = outboxes.iter().copied().filter(|name| !is_hidden(name)).collect();

    let replaced = ReplacedConfig::read(arguments.config.file());
    if let Some(named) = candidates.iter().copied().find(|name| replaced.names_table(name, names)) {
        return Some(named);
    }
    // Without the records, the user has to name the table.
    other_services::first_relayed(database, &candidates).await.unwrap_or_default()
}

fn note_candidates(draft: &mut Draft, tables: &[&str]) {
    if !tables.is_empty() {
        draft
            .notes
            .push(format!("if one of {tables:?} is your outbox, run init again with --force --table NAME."));
    }
}
