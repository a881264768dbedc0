//! Offers a separate schema on PostgreSQL, where a migration tool does not see consign's tables and so leaves them alone.

use anyhow::ensure;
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

/// Adds `schema` to `[store]`, which must be the draft's last section. A schema that already holds consign's tables
/// is kept. A new one is offered only if the database has no outbox yet.
pub async fn offer(
    draft: &mut Draft,
    arguments: &Arguments,
    database: Option<&Database>,
) -> anyhow::Result<()> {
    let given = arguments.schema.as_deref();
    let config = draft.config()?;
    let url = config.store.database.postgres_url();
    let has_schema =
        url.is_some_and(|url| url.parameter("schema").or(url.parameter("currentSchema")).is_some());
    // The names of all tables, or `None` if there is no choice: this is not PostgreSQL, or the URL has a schema.
    let names = match database {
        Some(database) if url.is_some() && !has_schema => Some(database.table_names().await?),
        _ => None,
    };
    // If exactly one schema has the table `consign_attempt`, an earlier migration has put consign's tables there, and
    // the next one must not create them again.
    let mut prefixes = names.iter().flatten().filter_map(|name| name.strip_suffix("consign_attempt"));
    if let (Some(schema), None) = (prefixes.next().and_then(|start| start.strip_suffix('.')), prefixes.next())
        && given.is_none_or(|name| name == schema)
        && Identifier::column(schema).is_ok()
    {
        write(draft, schema);
        return Ok(());
    }
    // The relay's tables must be where an existing outbox is, and `--table` may name one.
    let is_outbox = |name: &String| {
        let name = name.to_lowercase();
        name.contains("outbox")
            || name.starts_with("consign_")
            || arguments.table.as_ref().is_some_and(|it| it.to_lowercase() == name)
    };
    let is_qualified = arguments.table.as_ref().is_some_and(|table| table.contains('.'));
    let Some(names) = names.filter(|names| !is_qualified && !names.iter().any(is_outbox)) else {
        ensure!(
            given.is_none_or(|name| name == NONE),
            Usage(
                "--schema applies only to a PostgreSQL database without an outbox table, and to a URL and a --table \
                 without a schema: remove it, or add ?schema=NAME to the URL"
                    .into()
            )
        );
        return Ok(());
    };
    let tool = TOOLS.iter().find(|(table, _)| names.iter().any(|name| name.eq_ignore_ascii_case(table)));
    let default = if tool.is_some() { "consign" } else { NONE };
    let question = "Which separate schema should hold consign's tables, out of sight of your migration tool?";
    // A script that passes a flag for every other question must not fail at this one.
    let unasked = (!Draft::has_terminal()).then_some(default);
    let name = draft.ask(given.or(unasked), question, "--schema NAME", Some(default))?;
    if name == NONE {
        return Ok(());
    }
    Identifier::column(&name).map_err(|problem| usage(format!("--schema: {problem}")))?;
    write(draft, &name);
    let why = tool
        .map(|(_, tool)| format!(", because {tool} manages this database (--schema {NONE} prevents that)"));
    draft.notes.push(format!(
        "consign's tables go into the schema {name}{}. Your service must name that schema, as in {name}.outbox_event. \
         docs/guides/migrations.md shows how your tool can create them.",
        why.filter(|_| given.is_none()).unwrap_or_default()
    ));
    Ok(())
}

fn write(draft: &mut Draft, schema: &str) {
    draft.comment("consign's tables are in the first schema. The statements of SQL consumers also find those in public.");
    draft.set("schema", if schema == "public" { schema.into() } else { format!("{schema}, public") });
}
