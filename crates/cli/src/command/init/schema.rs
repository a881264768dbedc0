//! Offers a separate schema on PostgreSQL, where a migration tool does not see consign's tables and so leaves them alone.
//!
//! `init` calls [`offer`] before it chooses the outbox table. The first case that applies decides:
//!
//! 1. The database is not PostgreSQL, or its URL names a schema: no setting is written.
//! 2. This service's schema already has consign's tables: that schema is written.
//! 3. consign's tables are on the search path: they stay there.
//! 4. The outbox may exist already: [`Undecided`] postpones the offer until that table is known.
//! 5. Otherwise the user chooses. The prompt proposes a separate schema. A script gets one only if a migration tool is
//!    found, because its service may write to the outbox without naming a schema.
//!
//! `names` always lists the database's tables. A table outside the search path appears as `schema.table`.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::ensure;
use consign_config::parts;
use consign_operations::schema_layout::GUIDES_SCHEMA;
use consign_store::mapping::{Identifier, OutboxMapping};

use super::arguments::Arguments;
use super::draft::{Draft, Usage, usage};
use super::replaced::ReplacedConfig;

/// The tables in which migration tools record their progress, in lower case.
const TOOLS: [(&str, &str); 10] = [
    ("alembic_version", "Alembic"),
    ("django_migrations", "Django"),
    ("_prisma_migrations", "Prisma"),
    ("flyway_schema_history", "Flyway"),
    ("databasechangelog", "Liquibase"),
    ("schema_migrations", "a migration tool"),
    ("goose_db_version", "goose"),
    ("knex_migrations", "Knex"),
    ("__efmigrationshistory", "Entity Framework"),
    ("_sqlx_migrations", "sqlx"),
];

/// The answer for "no separate schema".
const NONE: &str = "none";

/// A PostgreSQL database that may have an outbox already. The choice of a schema depends on the kind of that table.
pub struct Undecided {
    /// Where `[store]` ends in the draft.
    store_end: usize,
}

/// Adds `schema` to `[store]`, which must be the draft's last section. If the database may have this service's outbox,
/// the result makes the offer once that table is known.
pub fn offer(
    draft: &mut Draft,
    arguments: &Arguments,
    names: &[String],
) -> anyhow::Result<Option<Undecided>> {
    let config = draft.config()?;
    let url = config.store.database.postgres_url();
    let in_url = url.and_then(|url| url.parameter("schema").or(url.parameter("currentSchema")));
    draft.schema.clone_from(&arguments.schema);
    if url.is_none() || in_url.is_some() {
        share_schema(draft, names)?;
        draft.schema = in_url.and_then(|path| path.split(',').next()).map(|first| first.trim().to_owned());
        return Ok(None);
    }

    let store_end = draft.text.len();
    let has_visible_tables =
        names.iter().any(|name| !name.contains('.') && name.to_lowercase().starts_with("consign_"));
    // An earlier migration has put consign's tables into these schemas.
    let mut in_use: Vec<&str> =
        names.iter().filter_map(|name| name.strip_suffix(".consign_attempt")).collect();
    in_use.retain(|schema| Identifier::column(schema).is_ok());
    if draft.schema.is_none() && !has_visible_tables {
        draft.schema = choose_among_used(draft, arguments, names, &in_use)?;
    }

    if let Some(schema) = in_use.iter().find(|schema| draft.schema.as_deref() == Some(**schema)) {
        write(draft, store_end, schema);
        return Ok(None);
    }
    if has_visible_tables {
        ensure!(
            draft.schema.as_ref().is_none_or(|name| name == NONE),
            Usage(
                "--schema applies only before consign's tables exist, and this database has them already. Remove the \
                 flag to keep them where they are, or move them first: docs/guides/migrations.md#tables-in-public. \
                 For a second service, add ?schema=NAME to the URL instead"
                    .into()
            )
        );
        return share_schema(draft, names).map(|()| None);
    }

    let may_be_outbox = |name: &String| {
        let lower = name.to_lowercase();
        lower.contains("outbox") && (draft.schema.is_none() || is_own(draft, name))
            || arguments.table.as_ref().is_some_and(|it| it.to_lowercase() == lower)
    };
    if arguments.table.as_ref().is_some_and(|table| table.contains('.')) || names.iter().any(may_be_outbox) {
        return Ok(Some(Undecided { store_end }));
    }

    if let Some(name) = choose(draft, names)? {
        write(draft, store_end, &name);
        let outbox = arguments.table.as_deref().unwrap_or(OutboxMapping::TABLE);
        draft.notes.push(schema_note(draft, names, &name, Some(outbox)));
    }
    Ok(None)
}

/// Returns whether the table is on the connection's search path, or in this service's schema.
pub fn is_own(draft: &Draft, table: &str) -> bool {
    table.split_once('.').is_none_or(|(schema, _)| draft.schema.as_deref() == Some(schema))
}

/// Returns the name of a new outbox in a database whose other schemas have one. The schema in that name keeps the search
/// path from leading to another service's table.
pub fn qualify(draft: &Draft, table: &str) -> String {
    let schema = draft.schema.as_deref().filter(|name| *name != NONE && Identifier::column(name).is_ok());
    schema.map_or_else(|| table.to_owned(), |schema| format!("{schema}.{table}"))
}

/// Returns this service's schema if the schemas `in_use` already have consign's tables. Asks wherever a guess could
/// select the outbox of another service, whose events would then go to the wrong destination.
fn choose_among_used(
    draft: &Draft,
    arguments: &Arguments,
    names: &[String],
    in_use: &[&str],
) -> anyhow::Result<Option<String>> {
    let configured = ReplacedConfig::read(arguments.config.file()).schema;
    if configured.as_deref().is_some_and(|schema| in_use.contains(&schema)) {
        return Ok(configured);
    }

    let is_table_certain =
        arguments.table.as_ref().is_some_and(|table| table.contains('.') || names.contains(table));
    // Take the only such schema if `--table` leaves no doubt about the outbox. Also take it if it has the default
    // name, unless the user wants a new table.
    if let [only] = *in_use
        && (is_table_certain || only == GUIDES_SCHEMA && !arguments.new_table)
    {
        return Ok(Some(only.into()));
    }
    if in_use.is_empty() || is_table_certain {
        return Ok(None);
    }

    let question = format!(
        "The schemas {in_use:?} have consign's tables, which may belong to other services. Which schema is for this \
         service: one of these, a new one, or {NONE}?"
    );
    draft.ask(None, &question, "--schema NAME", None).map(Some)
}

impl Undecided {
    /// Offers the schema for a new outbox or a source table. Any other outbox must be where consign's other tables are.
    pub async fn offer_for_chosen_table(self, draft: &mut Draft, names: &[String]) -> anyhow::Result<()> {
        let is_offered = match &draft.new_table {
            Some(table) if table.schema().is_some() => table.schema() == draft.schema.as_deref(),
            Some(_) => draft.schema.is_some() || draft.can_ask() || uses_drizzle(draft, names),
            // Only a source table has a survey.
            None => draft.survey.is_some() && (draft.schema.is_some() || find_tool(draft, names).is_some()),
        };
        if !is_offered {
            return share_schema(draft, names);
        }

        let Some(name) = choose(draft, names)? else { return Ok(()) };
        let mut changed = draft.clone();
        write(&mut changed, self.store_end, &name);

        // The setting replaces the role's search path, which must not change the table that a name refers to.
        let database = parts::open_to_look(&changed.config()?.store, None).await?;
        let visible = database.table_names().await;
        database.close().await;

        // Tables of the new schema lose their prefix. Any other changed name has entered or left the search path.
        let own_prefix = format!("{name}.");
        let expected: BTreeSet<&str> =
            names.iter().map(|it| it.strip_prefix(&own_prefix).unwrap_or(it)).collect();
        if visible?.iter().all(|it| expected.contains(it.as_str())) {
            *draft = changed;
            let outbox = draft.new_table.clone();
            draft.notes.push(schema_note(draft, names, &name, outbox.as_ref().map(Identifier::local)));
            return Ok(());
        }

        let problem = format!(
            "the search path \"{name}, public\" would hide some of your tables, so init does not set it. To keep consign's \
             tables apart, write schema = \"NEW, YOURS\" in [store] before you migrate"
        );
        ensure!(draft.schema.is_none(), Usage(format!("{problem}, and remove --schema")));
        draft.notes.push(format!("{problem}, or your migration tool may offer to drop them."));
        Ok(())
    }
}

/// Handles a database in which consign's tables stay beside the application's.
fn share_schema(draft: &mut Draft, names: &[String]) -> anyhow::Result<()> {
    ensure!(
        draft.schema.as_ref().is_none_or(|name| name == NONE),
        Usage(
            "--schema applies only to PostgreSQL, and to a URL without a schema. The outbox must be new, or be \
             published as it is. Remove the flag, or add ?schema=NAME to the URL"
                .into()
        )
    );
    if let Some(tool) = find_tool(draft, names).filter(|_| draft.schema.is_none()) {
        draft.notes.push(format!(
            "{tool} manages this database, and consign's tables will be beside yours. A migration that is generated \
             from your models would drop them: docs/guides/migrations.md shows how to exclude them."
        ));
    }
    Ok(())
}

fn find_tool(draft: &Draft, names: &[String]) -> Option<&'static str> {
    let found = TOOLS.iter().find(|(table, _)| names.iter().any(|name| name.eq_ignore_ascii_case(table)));
    found.map(|(_, tool)| *tool).or_else(|| uses_drizzle(draft, names).then_some("Drizzle"))
}

/// Drizzle keeps its migration table in a schema of its own. `drizzle-kit push`, which drops unknown tables, creates no
/// such table, so the project's config file counts too.
fn uses_drizzle(draft: &Draft, names: &[String]) -> bool {
    let has_config = |folder: &Path| {
        ["ts", "js", "json"].iter().any(|ending| folder.join(format!("drizzle.config.{ending}")).is_file())
    };
    names.iter().any(|name| name.ends_with("__drizzle_migrations"))
        || has_config(Path::new("."))
        || has_config(draft.folder())
}

/// Returns the separate schema, unless the user wants none.
fn choose(draft: &Draft, names: &[String]) -> anyhow::Result<Option<String>> {
    let default = if draft.can_ask() || find_tool(draft, names).is_some() { GUIDES_SCHEMA } else { NONE };
    let question =
        "Which separate schema should hold consign's tables, out of sight of your migration tool (or none)?";
    // A script that passes a flag for every other question must not fail at this one.
    let unasked = (!Draft::has_terminal()).then_some(default);
    let name = draft.ask(draft.schema.as_deref().or(unasked), question, "--schema NAME", Some(default))?;
    Identifier::column(&name).map_err(|problem| usage(format!("--schema: {problem}")))?;
    Ok(Some(name).filter(|name| name != NONE))
}

/// `new_outbox` is `None` for a source table.
fn schema_note(draft: &Draft, names: &[String], schema: &str, new_outbox: Option<&str>) -> String {
    let tool = find_tool(draft, names).filter(|_| draft.schema.is_none());
    let why =
        tool.map(|tool| format!(", because {tool} manages this database (--schema {NONE} prevents that)"));
    let consequence = match new_outbox {
        Some(table) => format!(
            "Your service must name that schema, as in {schema}.{table}. docs/guides/migrations.md shows how your \
             tool can create them."
        ),
        None => "Your own table stays where it is.".into(),
    };
    // Version 1.0 of drizzle-kit compares all schemas by default.
    let filter = if uses_drizzle(draft, names) {
        " Set schemaFilter: [\"public\"] in Drizzle's config, or drizzle-kit 1.0 offers to drop that schema."
    } else {
        ""
    };
    format!("consign's tables go into the schema {schema}{}. {consequence}{filter}", why.unwrap_or_default())
}

/// Inserts `schema` at the end of `[store]`, which is the byte offset `store_end` in the draft.
fn write(draft: &mut Draft, store_end: usize, schema: &str) {
    let later_sections = draft.text.split_off(store_end);
    draft.comment("consign's tables are in the first schema. It also finds your tables in public.");
    draft.set("schema", if schema == "public" { schema.into() } else { format!("{schema}, public") });
    draft.text.push_str(&later_sections);
    draft.written_schema = Some(schema.into());
}
