//! `consign init`: inspects a database and a broker, and writes a config for them.
//!
//! Each step writes a part of the config:
//!
//! 1. `schema` offers a separate PostgreSQL schema.
//! 2. `table` chooses the outbox. `source` describes an application's own table, `columns` and `statuses` map a table
//!    that consign may change, and `production` adds the settings of a new one. `sequence` stops at a table that
//!    cannot keep an order.
//! 3. `broker` writes a new destination, or with `poller` the one that is in use. `destination_keys` and `rocketmq` have
//!    the keys that both need. `push` writes a consumer instead.
//! 4. `other_services` checks that the outbox is not another service's, and `own_table` proposes a separate one.
//!
//! The steps share `arguments` (the flags), `draft` (the text so far, and the prompts), `existing` (the definition of a
//! table), `mode` (the relay mode) and `replaced` (the config that `--force` replaces).

mod arguments;
mod broker;
mod columns;
mod destination_keys;
mod draft;
mod existing;
mod mode;
mod other_services;
mod own_table;
mod poller;
mod production;
mod push;
mod replaced;
mod rocketmq;
mod schema;
mod sequence;
mod source;
mod statuses;
mod table;

use std::io::Write;
use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use consign_config::Database;
use consign_config::{Config, StoreConfig, parts};
use consign_operations::output::{self, Exit, Table};
use serde_json::json;

use crate::command::dashboard::sign_in;
use crate::command::preview::messages::{self, MessagePreview};
use crate::command::{doctor, usage};
use crate::platform;
pub use arguments::Arguments;
use broker::ChosenDestination;
use draft::{Draft, Usage, folder};

pub async fn run(mut arguments: Arguments) -> anyhow::Result<Exit> {
    if arguments.name_server.is_some() {
        // The flag wins over a RabbitMQ that only the environment names.
        arguments
            .broker
            .take_if(|url| url.starts_with("amqp") && std::env::var("AMQP_URL").is_ok_and(|it| it == *url));
    }
    init(&arguments).await.or_else(usage::report)
}

/// Builds the config section by section, and writes the file only if every step has succeeded.
async fn init(arguments: &Arguments) -> anyhow::Result<Exit> {
    let file = arguments.config.file();
    ensure!(
        arguments.force || file.symlink_metadata().is_err(),
        Usage(format!("{} exists: pass --force to replace it, or --config for another file", file.display()))
    );
    ensure!(folder(file).is_dir(), "the directory of {} does not exist: create it", file.display());

    let mut draft = Draft::new(file, arguments.yes);
    draft.keeps_order = arguments.ordered.as_deref() != Some("no");
    let question = "What is the database's URL (postgres://…, mysql://… or sqlite:FILE)?";
    let mut url = draft.ask(arguments.database.as_deref(), question, "--database URL", None)?;
    let Connected { store, name, database } = loop {
        let before = draft.clone();
        match connect(&mut draft, arguments, &url).await {
            Ok(connected) => break connected,
            Err(error) => {
                draft = before;
                url = draft.ask_again(error, question)?;
            }
        }
    };

    // The database's name starts the default names of topics, queues and id prefixes.
    let name: String =
        name.chars().filter(|it| it.is_ascii_alphanumeric() || "_-".contains(*it)).take(48).collect();
    let name = if name.is_empty() { "app" } else { &name };

    let destination = Box::pin(write_sections(&mut draft, arguments, &store, database.as_ref(), name)).await;
    if let Some(database) = database {
        database.close().await;
    }
    let destination = destination?;

    let config = draft.config()?;
    if let Some(table) = &config.outboxes[0].source {
        draft.notes.extend(source::order_notes(&config, table));
    } else {
        let notes = mode::order_notes(&draft, &config, destination);
        draft.notes.extend(notes);
    }
    draft.notes.extend(rocketmq::tag_note(&draft, &config));
    rocketmq::write_consumer_example(&mut draft, &config);

    let mut preview = MessagePreview::default();
    match messages::read(&config, &config.outboxes[0], None).await {
        Ok(latest) => preview.add(&config, &config.outboxes[0], latest),
        Err(error) => draft.notes.push(format!("no message can be shown yet: {error:#}.")),
    }

    if matches!(destination, ChosenDestination::Handler) {
        push::add_signing_key(&mut draft, folder(file))?;
    }
    if let Some(token_file) = config.dashboard.as_ref().and_then(|it| it.local_token.as_ref())
        && let Err(error) = sign_in::ensure_token(token_file)
    {
        draft.notes.push(format!("the dashboard's pages stay closed: {error:#}."));
    }
    write(file, &draft.text, arguments.force).with_context(|| format!("cannot write {}", file.display()))?;
    report(arguments, &draft, &config, &preview, destination)
}

/// Writes `[[outbox]]` and the destination. `database` is `None` for a SQLite file that does not exist yet.
async fn write_sections(
    draft: &mut Draft,
    arguments: &Arguments,
    store: &StoreConfig,
    database: Option<&consign_store::Database>,
    database_name: &str,
) -> anyhow::Result<ChosenDestination> {
    let names = if let Some(database) = database { database.table_names().await? } else { Vec::new() };
    let undecided = schema::offer(draft, arguments, &names)?;
    draft.errors = table::section(draft, arguments, &store.database, database, &names, database_name).await?;
    if let Some(undecided) = undecided {
        undecided.offer_for_chosen_table(draft, &names).await?;
    }

    let destination = match &arguments.push_to {
        Some(url) => push::section(draft, arguments, url).await.map(|()| ChosenDestination::Handler)?,
        None => broker::section(draft, arguments, database, database_name).await?,
    };
    if !names.is_empty() {
        other_services::check(draft, arguments, &names).await?;
    }
    Ok(destination)
}

struct Connected {
    store: StoreConfig,
    /// The database's name.
    name: String,
    /// `None` for a SQLite file that does not exist yet.
    database: Option<consign_store::Database>,
}

/// Writes `[store]`, and connects with the settings that it gives.
async fn connect(draft: &mut Draft, arguments: &Arguments, url: &str) -> anyhow::Result<Connected> {
    let url = draft.url(url, "DATABASE")?;
    draft.add("[store]");
    draft.set("url", url);
    if let Some(zone) = &arguments.time_zone {
        draft.set("time_zone", zone.as_str());
    }

    let Config { store, findings, .. } = draft.config()?;
    let ambiguous = findings.iter().filter(|finding| finding.code == "sqlite-path-absolute");
    draft.notes.extend(ambiguous.map(|finding| format!("{}: {}.", finding.text, finding.fix)));

    let (name, database) = match &store.database {
        // Opening a SQLite file must not create it.
        Database::Sqlite { path } if !path.exists() => {
            ensure!(folder(path).is_dir(), "the directory of {} does not exist: create it", path.display());
            (stem(path), None)
        }
        Database::Sqlite { path } => (stem(path), Some(parts::open_to_look(&store, None).await?)),
        Database::Server { url, .. } => {
            let opened = parts::open_to_look(&store, None).await.map_err(|error| {
                // A server that has reported its version has accepted the login.
                if !consign_store::driver::version::outdated_servers().is_empty() {
                    return anyhow!("{error:#}");
                }
                anyhow!("{error:#}\nCheck the address, user and password, and that the database exists.")
            })?;
            let opened = session_settings(draft, arguments, opened).await?;
            (url.path.clone().unwrap_or_default(), Some(opened))
        }
    };
    Ok(Connected { store, name, database })
}

/// Prints the result and the next steps.
fn report(
    arguments: &Arguments,
    draft: &Draft,
    config: &Config,
    preview: &MessagePreview,
    destination: ChosenDestination,
) -> anyhow::Result<Exit> {
    let file = arguments.config.file();
    let summary = draft.survey.as_ref().map(|survey| source::SourceSummary::new(config, survey));
    let outbox = &config.outboxes[0];
    let table = outbox.source.as_ref().map_or(outbox.table.as_str(), |it| it.table.as_str());
    let has_unusable_rows = matches!(destination, ChosenDestination::Existing) && preview.has_problems();
    let exit = if draft.errors.is_empty() && !has_unusable_rows { Exit::Fine } else { Exit::Findings };

    if arguments.json {
        let errors = (draft.errors.iter())
            .map(|it| json!({ "code": it.code, "subject": it.subject, "text": it.text, "fix": it.fix }));
        output::print_json(&json!({
            "file": file.display().to_string(), "table": table, "variables": draft.unset, "notes": draft.notes,
            "errors": errors.collect::<Vec<_>>(), "source": summary.map(|summary| summary.document),
            "preview": preview.document(),
        }))?;
        return Ok(exit);
    }

    let print_line = |line: &str| output::print(output::printable(line) + "\n");
    print_line(&format!("Wrote {} for the outbox table {table}.", file.display()))?;
    summary.iter().flat_map(|summary| &summary.lines).try_for_each(|line| print_line(line))?;
    if !preview.messages.is_empty() {
        let mut types = Table::new(["event type", "destination"]);
        for (event_type, place) in preview.destinations() {
            types.row([event_type, &place]);
        }
        output::print(format!("\n{}\n{types}\n", preview.text()))?;
    }

    draft.notes.iter().try_for_each(|note| print_line(&format!("Note: {note}")))?;
    for (name, value) in &draft.unset {
        print_line(&format!("Set the variable {name} to {value}. The file does not contain it."))?;
    }
    if !draft.errors.is_empty() {
        output::print(format!(
            "Fix this first:\n{}",
            draft.errors.iter().map(doctor::lines).collect::<String>()
        ))?;
    }

    let steps = match destination {
        ChosenDestination::New => {
            "consign migrate && consign topology apply && consign doctor && consign run"
        }
        ChosenDestination::Handler => "consign migrate && consign run",
        ChosenDestination::Existing => {
            "consign preview --compare FILE, with a message that your poller has sent. If the poller wraps the payload \
             or adds headers, your consumers cannot use these messages yet.\n\
             Then stop the poller, and run: consign migrate && consign doctor && consign run"
        }
    };
    let steps = steps.replace(" && ", platform::COMMAND_SEPARATOR);
    let config = if file == Path::new("consign.toml") { "" } else { ", with the same --config" };
    output::print(format!("Next{config}: {steps}\n"))?;
    Ok(exit)
}

/// On PostgreSQL, copies the role's time zone and the needed search path into `[store]`, so that a consumer's SQL
/// behaves as it does in the application's sessions. Reconnects if it sets the time zone, so that `init` reads
/// times as the relay will.
async fn session_settings(
    draft: &mut Draft,
    arguments: &Arguments,
    mut database: consign_store::Database,
) -> anyhow::Result<consign_store::Database> {
    let consign_store::Database::Postgres(server) = &database else { return Ok(database) };
    let defaults = server.session_defaults().await?;
    if let Some(zone) = defaults.time_zone.filter(|_| arguments.time_zone.is_none()) {
        draft.comment("The time zone of this role's other sessions. It applies to columns without a zone.");
        draft.set("time_zone", zone);
        database.close().await;
        database = parts::open_to_look(&draft.config()?.store, None).await?;
    }
    if let Some(schemas) = defaults.schema {
        draft.comment("The URL's schema, and the schemas with the operators of extensions such as citext.");
        draft.set("schema", schemas);
    }
    Ok(database)
}

fn stem(file: &Path) -> String {
    file.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

/// Renames a complete file into place, so that a crash leaves either the old config or the new one.
fn write(file: &Path, text: &str, replace: bool) -> std::io::Result<()> {
    let mut new = platform::ordinary_temp_file(folder(file))?;
    new.write_all(text.as_bytes())?;
    new.as_file().sync_all()?;
    if replace { new.persist(file) } else { new.persist_noclobber(file) }?;
    Ok(())
}
