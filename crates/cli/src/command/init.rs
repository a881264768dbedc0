//! `consign init`: inspects a database and a broker, and writes a config for them.
//!
//! `draft` collects the text and asks questions. `table` chooses the outbox. `source` describes an
//! application's own table, and `columns` and `statuses` map one that consign may change. `schema` offers a
//! separate schema, and `broker` writes the destination: a new one, or with `poller` the one that is in use. `push`
//! writes a consumer instead. `rocketmq` has the keys of that broker, and `production` adds the settings of a new outbox.
//! `mode` chooses the relay mode.

mod broker;
mod columns;
mod draft;
mod mode;
mod poller;
mod production;
mod push;
mod rocketmq;
mod schema;
mod source;
mod statuses;
mod table;

use std::fs::Permissions;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use consign_config::internal::Location;
use consign_config::{Config, ConfigArguments, StoreConfig, parts};
use consign_core::relay::Order;
use consign_operations::output::{self, Exit, Table};
use serde_json::json;

use crate::command::preview::messages::{self, Preview};
use crate::command::{doctor, usage};
use broker::Destination;
use draft::{Draft, Usage};
use mode::Mode;

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "command-line flags")]
#[command(after_help = "Examples:\n  consign init\n  \
    consign init --database postgres://app@db/shop --push-to http://127.0.0.1:8000/events --yes\n  \
    consign init --database mysql://app@db/shop --broker amqp://app@mq/%2f --yes\n  \
    consign init --database postgres://app@db/shop --broker kafka://kafka-1:9092,kafka-2:9092 --yes\n  \
    consign init --database sqlite:shop.db --broker embedded:queues.db --yes\n  \
    consign init --table outbox --queue orders --yes\n  \
    consign init --table outbox --topic orders --route PaymentFailed=payments\n  \
    consign init --table local_message --name-server 127.0.0.1:9876 --topic orders --yes\n  \
    consign init --table outbox --exchange shop --routing-key '{event_type}'\n  \
    consign init --table outbox --column payload=body --status NEW=pending --status SENT=done\n\n\
    An existing outbox table is published as it is, to the topic, queue or exchange that you name. The command shows what it has inferred about the table, and asks \
    wherever a mistake would resend, skip or delete events.\n\n\
    Writes only the config file, with no password in it, and for --push-to a signing key. Exits with 2 if it needs an answer, and with 3 if it \
    wrote the config but the table, the broker or a route needs a change.")]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// The database: postgres://…, mysql://… or sqlite:FILE. JDBC and SQLAlchemy URLs work too.
    #[arg(long, env = "DATABASE_URL", hide_env_values = true, value_name = "URL")]
    database: Option<String>,
    #[arg(long, env = "AMQP_URL", hide_env_values = true, value_name = "URL")]
    #[arg(help = format!("Where events go: {}", broker::KINDS))]
    broker: Option<String>,
    /// Instead of a broker: the URL of your service's endpoint, which gets every event in a signed POST request.
    #[arg(long, value_name = "URL", conflicts_with_all = [
        "poller", "name_server", "sasl_mechanism", "key_converter", "value_converter", "tls_ca_file", "allow_network",
        "duplicates",
    ])]
    push_to: Option<String>,
    #[command(flatten)]
    poller: poller::Arguments,
    /// The name of a new exchange or topic, and of its first queue [default: DATABASE-events]. With --push-to, the
    /// consumer's name [default: app].
    #[arg(long)]
    name: Option<String>,
    /// The outbox table. If it does not exist, `consign migrate` creates it.
    #[arg(long)]
    table: Option<String>,
    /// Plan a new table, although the database has one that may be the outbox.
    #[arg(long)]
    new_table: bool,
    /// Whether to select ordered mode, in which a failed or delayed event holds back the later events of its aggregate.
    /// Pushes keep their order only with yes, and a new table keeps none with no [default: ask for a new table and for
    /// pushes; with --yes, a new table gets exclusive mode from a database server to Kafka, RabbitMQ or RocketMQ
    /// without a proxy, which keeps the order and holds nothing back; otherwise no].
    #[arg(long, value_parser = ["yes", "no"])]
    ordered: Option<String>,
    /// PostgreSQL: a separate schema for consign's tables, or "none" [default: consign if a migration tool
    /// manages the database].
    #[arg(long, value_name = "NAME")]
    schema: Option<String>,
    /// Your name for a standard column, such as payload=body, status=published or sent_at=processed_on. Can be
    /// repeated. event_id and payload take several names with commas, and no name leaves a column unused. RocketMQ also
    /// has tag and keys.
    #[arg(long, value_name = "STANDARD=YOURS", value_parser = pair)]
    column: Vec<(String, String)>,
    /// The meaning of a status value: NEW, SENDING, SENT, DEAD, DISCARDED or ignore. Can be repeated.
    #[arg(long, value_name = "MEANING=VALUE", value_parser = pair)]
    status: Vec<(String, String)>,
    /// Publish only the rows with one of these values, such as blocked=false,NULL. For a column of the sent marker,
    /// these are further values of pending rows. Can be repeated.
    #[arg(long, value_name = "COLUMN=VALUES", value_parser = pair)]
    pending: Vec<(String, String)>,
    /// A further value to write to a sent row, such as 'expires_at=NOW + 1 day'. Can be repeated.
    #[arg(long, value_name = "COLUMN=VALUE", value_parser = pair, conflicts_with = "delete_sent")]
    sent: Vec<(String, String)>,
    /// Keep the mapping although this column's values seem to contradict it. Can be repeated.
    #[arg(long, value_name = "COLUMN", value_delimiter = ',')]
    accept: Vec<String>,
    /// The time zone in which producers write times without a zone, such as +08:00 [default: the database's].
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    time_zone: Option<String>,
    /// The type of all events, for a table without a column for it [default: the table's name].
    #[arg(long, value_name = "TYPE", conflicts_with = "event_type_field")]
    event_type: Option<String>,
    /// The field of the JSON payload that has the event's type, such as meta.type.
    #[arg(long, value_name = "PATH")]
    event_type_field: Option<String>,
    /// Delete the rows of an existing table once they are sent, instead of marking them.
    #[arg(long)]
    delete_sent: bool,
    /// Let `consign migrate` add consign's own columns to an existing table, so that several relays can publish it
    /// at once.
    #[arg(long, conflicts_with_all = ["delete_sent", "event_type", "event_type_field"])]
    add_columns: bool,
    /// The prefix that makes numeric event ids unique among all services.
    #[arg(long, value_name = "PREFIX")]
    id_prefix: Option<String>,
    /// RocketMQ's name servers, with commas or semicolons. Without --broker, consign publishes over the classic
    /// protocol, and needs no proxy.
    #[arg(long, value_name = "HOST:PORT")]
    name_server: Option<String>,
    /// The access key for RocketMQ without a proxy. The variable `ROCKETMQ_SECRET_KEY` must hold its secret.
    #[arg(long, value_name = "KEY", requires = "name_server", conflicts_with = "push_to")]
    access_key: Option<String>,
    /// Kafka's SASL mechanism [default: scram-sha-512].
    #[arg(long, value_parser = ["scram-sha-512", "scram-sha-256", "plain"])]
    sasl_mechanism: Option<String>,
    /// For Debezium's table and Kafka: the connector's key converter [default: json].
    #[arg(long, value_parser = ["string", "json", "json-with-schema"])]
    key_converter: Option<String>,
    /// The connector's value converter [default: json].
    #[arg(long, value_parser = ["string", "json", "json-with-schema"])]
    value_converter: Option<String>,
    /// The certificate authorities of the broker (PEM), relative to the config [default: the system's].
    #[arg(long, value_name = "FILE")]
    tls_ca_file: Option<String>,
    /// The network of an HTTP endpoint that is private or unencrypted, such as 10.1.0.0/16.
    #[arg(long, value_name = "CIDR")]
    allow_network: Option<String>,
    /// How an HTTP endpoint treats a duplicate request [default: harmful].
    #[arg(long, value_parser = broker::DUPLICATES, alias = "second-copy")]
    duplicates: Option<String>,
    /// Accept the default answers, and fail at a question that has no safe default.
    #[arg(long)]
    yes: bool,
    /// Replace an existing config file.
    #[arg(long)]
    force: bool,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

impl Arguments {
    fn names_rocketmq(&self) -> bool {
        self.name_server.is_some() || self.broker.as_ref().is_some_and(|url| url.starts_with("rocketmq"))
    }
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(key, value)| (key.into(), value.into())).ok_or("write NAME=VALUE")
}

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
    let file = &arguments.config.config;
    ensure!(
        arguments.force || file.symlink_metadata().is_err(),
        Usage(format!("{} exists: pass --force to replace it, or --config for another file", file.display()))
    );
    ensure!(folder(file).is_dir(), "the directory of {} does not exist: create it", file.display());
    let mut draft = Draft::new(file, arguments.yes);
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
    // Write `[[outbox]]` and the destination. The block lets the database be closed after an error too.
    let sections = async {
        let undecided = schema::offer(&mut draft, arguments, database.as_ref()).await?;
        draft.errors =
            table::section(&mut draft, arguments, &store.database, database.as_ref(), name).await?;
        if let Some(undecided) = undecided {
            undecided.offer_for_existing_table(&mut draft).await?;
        }
        match &arguments.push_to {
            Some(url) => push::section(&mut draft, arguments, url).await.map(|()| Destination::Handler),
            None => broker::section(&mut draft, arguments, database.as_ref(), name).await,
        }
    };
    let destination = sections.await;
    if let Some(database) = database {
        database.close().await;
    }
    let destination = destination?;
    let config = draft.config()?;
    if let Some(table) = &config.outboxes[0].append_only {
        draft.notes.extend(source::order_notes(&config, table));
    } else if matches!(destination, Destination::Existing) {
        draft.notes.extend(order_note(draft.mode, &config).map(String::from));
    }
    draft.notes.extend(rocketmq::tag_note(&draft, &config));
    rocketmq::write_consumer_example(&mut draft, &config);
    let mut preview = Preview::default();
    match messages::read(&config, &config.outboxes[0], None).await {
        Ok(latest) => preview.add(&config, &config.outboxes[0], latest),
        Err(error) => draft.notes.push(format!("no message can be shown yet: {error:#}.")),
    }
    if matches!(destination, Destination::Handler) {
        push::add_signing_key(&mut draft, folder(file))?;
    }
    write(file, &draft.text, arguments.force).with_context(|| format!("cannot write {}", file.display()))?;
    report(arguments, &draft, &config, &preview, destination)
}

/// Returns what can reorder the events of consign's own table on their way through an existing destination.
fn order_note(mode: Mode, config: &Config) -> Option<&'static str> {
    if mode == Mode::Default && config.relay.settings.order == Order::Competing {
        return Some(
            "events are published in no order. If consumers need one, read docs/guides/ordering.md.",
        );
    }
    let is_rabbitmq = config.destinations.values().any(|destination| destination.kind() == "rabbitmq");
    is_rabbitmq.then_some("your queues keep the order of events only while each has one active consumer.")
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
    let (name, database) = match Location::of(&store.database) {
        // Opening a SQLite file must not create it.
        Location::File { path } if !path.exists() => {
            ensure!(folder(path).is_dir(), "the directory of {} does not exist: create it", path.display());
            (stem(path), None)
        }
        Location::File { path } => (stem(path), Some(parts::open_to_look(&store, None).await?)),
        Location::Server { url, .. } => {
            let opened = parts::open_to_look(&store, None).await.map_err(|error| {
                // A server that has reported its version has accepted the login.
                if !consign_store::internal::outdated_servers().is_empty() {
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
    preview: &Preview,
    destination: Destination,
) -> anyhow::Result<Exit> {
    let file = &arguments.config.config;
    let summary = draft.survey.as_ref().map(|survey| source::Summary::new(config, survey));
    let outbox = &config.outboxes[0];
    let table = outbox.append_only.as_ref().map_or(outbox.table.as_str(), |it| it.table.as_str());
    let has_unusable_rows = matches!(destination, Destination::Existing) && preview.has_problems();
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
        Destination::New => "consign migrate && consign topology apply && consign doctor && consign run",
        Destination::Handler => "consign migrate && consign run",
        Destination::Existing => {
            "consign preview --compare FILE, with a message that your poller has sent. If the poller wraps the payload \
             or adds headers, your consumers cannot use these messages yet.\n\
             Then stop the poller, and run: consign migrate && consign doctor && consign run"
        }
    };
    let config = if file == Path::new("consign.toml") { "" } else { ", with the same --config" };
    output::print(format!("Next{config}: {steps}\n"))?;
    Ok(exit)
}

/// Writes the settings under which consumers' statements mean what they mean in the role's other sessions. Returns
/// the database with that time zone, so that `init` reads times as the relay will.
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

fn folder(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn stem(file: &Path) -> String {
    file.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

/// Renames a complete file into place, so that a crash leaves either the old config or the new one.
fn write(file: &Path, text: &str, replace: bool) -> std::io::Result<()> {
    let mut new =
        tempfile::Builder::new().permissions(Permissions::from_mode(0o666)).tempfile_in(folder(file))?;
    new.write_all(text.as_bytes())?;
    new.as_file().sync_all()?;
    if replace { new.persist(file) } else { new.persist_noclobber(file) }?;
    Ok(())
}
