//! `consign adopt`: records what happens to the rows that an append-only table has before its first start.
//!
//! Such a table has no sent marker, so a relay cannot tell whether Debezium has already published those rows. It
//! waits until the table is *adopted*: an operator has chosen, once, to publish or to delete them.

use std::io::{IsTerminal, stderr, stdin};
use std::time::Duration;

use anyhow::ensure;
use consign_config::{ConfigArguments, parts};
use consign_core::finding::counted;
use consign_operations::output::{self, Exit, Progress};
use consign_store::ExistingRows;
use serde_json::json;
use tokio::time::{Instant, timeout};

use crate::actor::ActorArguments;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign adopt --existing-rows publish\n  consign adopt --existing-rows delete \
    --yes --note TICKET-812\n\nDebezium leaves published rows in its table, so a relay does not touch an \
    append-only table that has rows until you choose. The choice is made once, and is recorded in consign_audit."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Whether relays publish the rows that the table has now, or this command deletes them unpublished.
    #[arg(long, value_name = "CHOICE", value_parser = ["publish", "delete"])]
    existing_rows: String,
    /// The outbox. Required if several have an append-only table.
    #[arg(long, value_name = "NAME")]
    outbox: Option<String>,
    /// Do not ask before deleting.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    actor: ActorArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    let tables = config.outboxes.iter().filter_map(|outbox| Some((outbox, outbox.source.as_ref()?)));
    let tables = tables.filter(|(_, table)| table.is_append_only());
    let named =
        tables.clone().filter(|(it, _)| arguments.outbox.as_ref().is_none_or(|name| it.name == *name));
    let [(outbox, table)] = named.collect::<Vec<_>>()[..] else {
        let names: Vec<_> = tables.map(|(outbox, _)| &outbox.name).collect();
        output::print_error(if names.is_empty() {
            "the config has no append-only table, and a table with a sent marker needs no adoption".into()
        } else {
            format!("give --outbox with one of the outboxes that have an append-only table: {names:?}")
        });
        return Ok(Exit::Usage);
    };

    // `intake` opens the source table. Its `status(0)` reads the recorded choice and counts no rows.
    let source = parts::open_store(&config).await?.outbox(outbox)?.intake(table.clone());
    let name = &table.table;
    let word = &arguments.existing_rows;
    let choice = if word == "delete" { ExistingRows::Delete } else { ExistingRows::Publish };
    if choice == ExistingRows::Delete && !arguments.yes && source.status(0).await?.adopted.is_none() {
        if !stdin().is_terminal() || !stderr().is_terminal() {
            output::print_error(format!(
                "nothing was changed: add --yes to delete the rows of {name} unpublished"
            ));
            return Ok(Exit::Usage);
        }
        eprint!("Delete all rows of {name} without publishing them? [y/N] ");
        ensure!(super::migrate::agrees()?, "the command was cancelled, and nothing was changed");
    }

    let audit = arguments.actor.audit();
    let started = Instant::now();
    let mut progress = Progress::start();
    let mut adopting = Box::pin(source.adopt(choice, &audit));
    // The timeout only updates the progress line. `deleted` is `None` if a choice was already recorded.
    let deleted = loop {
        match timeout(Duration::from_millis(100), &mut adopting).await {
            Ok(deleted) => break deleted?,
            Err(_) => progress.update(|| format!("adopting {name}: {} s", started.elapsed().as_secs())),
        }
    };
    ensure!(
        deleted.is_some() || source.status(0).await?.adopted == Some(choice),
        "{name} is already adopted with the other choice, and nothing was changed: relays publish all its rows"
    );

    if arguments.json {
        output::print_json(&json!({
            "outbox": outbox.name, "table": name.as_str(), "existing_rows": word, "changed": deleted.is_some(),
            "deleted": deleted.unwrap_or(0),
        }))?;
    } else {
        let done = deleted.map_or("was already adopted".into(), |rows| {
            format!("is adopted, {} deleted", counted(rows, "row"))
        });
        output::print(format!("{name} {done}: relays publish every row that it has from now on\n"))?;
    }
    Ok(Exit::Fine)
}
