//! Offers a separate schema on PostgreSQL, where a migration tool does not see consign's tables and so leaves them alone.

use std::collections::BTreeSet;

use anyhow::ensure;
use consign_config::parts;
use consign_store::Database;
use consign_store::mapping::Identifier;

use super::Arguments;
use super::draft::{Draft, Usage, usage};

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
    /// The names of all tables.
    names: Vec<String>,
    /// Where `[store]` ends in the draft.
    store_end: usize,
}

/// Adds `schema` to `[store]`, which must be the draft's last section. A schema that already holds consign's tables
/// is kept. If the database may have an outbox, the result makes the offer once that table is known.
pub async fn offer(
    draft: &mut Draft,
    arguments: &Arguments,
    database: Option<&Database>,
) -> anyhow::Result<Option<Undecided>> {
    let given = arguments.schema.as_deref();
    let config = draft.config()?;
    let url = config.store.database.postgres_url();
    let has_schema =
        url.is_some_and(|url| url.parameter("schema").or(url.parameter("currentSchema")).is_some());
    let names = if let Some(database) = database { database.table_names().await? } else { Vec::new() };
    if url.is_none() || has_schema {
        return share_schema(draft, arguments, &names).map(|()| None);
    }
    let store_end = draft.text.len();
    // If exactly one schema has the table `consign_attempt`, an earlier migration has put consign's tables there, and
    // the next one must not create them again.
    let mut prefixes = names.iter().filter_map(|name| name.strip_suffix("consign_attempt"));
    if let (Some(schema), None) = (prefixes.next().and_then(|start| start.strip_suffix('.')), prefixes.next())
        && given.is_none_or(|name| name == schema)
        && Identifier::column(schema).is_ok()
    {
        write(draft, store_end, schema);
        return Ok(None);
    }
    if names.iter().any(|name| name.to_lowercase().starts_with("consign_")) {
        return share_schema(draft, arguments, &names).map(|()| None);
    }
    let is_outbox = |name: &String| {
        let name = name.to_lowercase();
        name.contains("outbox") || arguments.table.as_ref().is_some_and(|it| it.to_lowercase() == name)
    };
    if arguments.table.as_ref().is_some_and(|table| table.contains('.')) || names.iter().any(is_outbox) {
        return Ok(Some(Undecided { names, store_end }));
    }
    if let Some(name) = choose(draft, arguments, &names)? {
        write(draft, store_end, &name);
        draft.notes.push(format!(
            "{} Your service must name that schema, as in {name}.outbox_event. docs/guides/migrations.md shows how \
             your tool can create them.",
            announce(arguments, &names, &name)
        ));
    }
    Ok(None)
}

impl Undecided {
    /// Offers the schema for a source table. Any other outbox must be where consign's other tables are.
    pub async fn offer_for_existing_table(
        self,
        draft: &mut Draft,
        arguments: &Arguments,
    ) -> anyhow::Result<()> {
        let Self { names, store_end } = self;
        if draft.survey.is_none() || arguments.schema.is_none() && find_tool(&names).is_none() {
            return share_schema(draft, arguments, &names);
        }
        let Some(name) = choose(draft, arguments, &names)? else { return Ok(()) };
        let mut changed = draft.clone();
        write(&mut changed, store_end, &name);
        // The setting replaces the role's search path, which must not change the table that a name refers to.
        let database = parts::open_to_look(&changed.config()?.store, None).await?;
        let visible = database.table_names().await;
        database.close().await;
        let own_prefix = format!("{name}.");
        let expected: BTreeSet<&str> =
            names.iter().map(|it| it.strip_prefix(&own_prefix).unwrap_or(it)).collect();
        if visible?.iter().all(|it| expected.contains(it.as_str())) {
            *draft = changed;
            draft
                .notes
                .push(format!("{} Your own table stays where it is.", announce(arguments, &names, &name)));
            return Ok(());
        }
        let problem = format!(
            "the search path \"{name}, public\" would hide some of your tables, so init does not set it. To keep consign's \
             tables apart, write schema = \"NEW, YOURS\" in [store] before you migrate"
        );
        ensure!(arguments.schema.is_none(), Usage(format!("{problem}, and remove --schema")));
        draft.notes.push(format!("{problem}, or your migration tool may offer to drop them."));
        Ok(())
    }
}

/// Handles a database in which consign's tables stay beside the application's.
fn share_schema(draft: &mut Draft, arguments: &Arguments, names: &[String]) -> anyhow::Result<()> {
    ensure!(
        arguments.schema.as_ref().is_none_or(|name| name == NONE),
        Usage(
            "--schema applies only to PostgreSQL, before consign's tables exist, and to a URL without a schema. The \
             outbox must be published as it is, or be the database's first. Remove the flag, or add ?schema=NAME to \
             the URL"
                .into()
        )
    );
    if let Some(tool) = find_tool(names).filter(|_| arguments.schema.is_none()) {
        draft.notes.push(format!(
            "{tool} manages this database, and consign's tables will be beside yours. A migration that is generated \
             from your models would drop them: docs/guides/migrations.md shows how to exclude them."
        ));
    }
    Ok(())
}

fn find_tool(names: &[String]) -> Option<&'static str> {
    let found = TOOLS.iter().find(|(table, _)| names.iter().any(|name| name.eq_ignore_ascii_case(table)));
    found.map(|(_, tool)| *tool)
}

/// Returns the separate schema, unless the user wants none.
fn choose(draft: &Draft, arguments: &Arguments, names: &[String]) -> anyhow::Result<Option<String>> {
    let default = if find_tool(names).is_some() { "consign" } else { NONE };
    let question = "Which separate schema should hold consign's tables, out of sight of your migration tool?";
    // A script that passes a flag for every other question must not fail at this one.
    let unasked = (!Draft::has_terminal()).then_some(default);
    let name =
        draft.ask(arguments.schema.as_deref().or(unasked), question, "--schema NAME", Some(default))?;
    Identifier::column(&name).map_err(|problem| usage(format!("--schema: {problem}")))?;
    Ok(Some(name).filter(|name| name != NONE))
}

fn announce(arguments: &Arguments, names: &[String], schema: &str) -> String {
    let tool = find_tool(names).filter(|_| arguments.schema.is_none());
    let why =
        tool.map(|tool| format!(", because {tool} manages this database (--schema {NONE} prevents that)"));
    format!("consign's tables go into the schema {schema}{}.", why.unwrap_or_default())
}

fn write(draft: &mut Draft, store_end: usize, schema: &str) {
    let later_sections = draft.text.split_off(store_end);
    draft.comment("consign's tables are in the first schema. It also finds your tables in public.");
    draft.set("schema", if schema == "public" { schema.into() } else { format!("{schema}, public") });
    draft.text.push_str(&later_sections);
}
