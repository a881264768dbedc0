//! `consign confirm`: allows a consumer to run with a new name, key or place of its records, or without its earlier `push_to`.
//!
//! After such a change, the consumer could apply a duplicate of an old event. It therefore does not start, or if consign does
//! not run it, causes a warning, until an operator confirms that the change is intended.

use consign_config::{ConfigArguments, parts};
use consign_operations::changes::confirm_changes;
use consign_operations::output::{self, Exit};
use serde_json::json;

use crate::actor::ActorArguments;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign confirm --consumer points --note TICKET-812\n\nRun this command with the \
         new config, before you deploy it: a consumer does not start with a new name, key or marker table until then. The \
         consumer may still not recognize every event from before the change, so their replay still needs --force.\n\nIf the consumer no longer \
         has push_to, this command discards its pushes that have not succeeded, and deletes their markers, so that a replay \
         takes effect. It names the pushes that the handler may have applied, and leaves those to you."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// The consumer that has changed.
    #[arg(long, value_name = "NAME")]
    consumer: String,
    /// State that the handler has applied none of the pushes whose outcome is unknown, and delete their markers too.
    #[arg(long)]
    unapplied: bool,
    #[command(flatten)]
    actor: ActorArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    let mut consumer = arguments.consumer;
    config.use_stored_names([&mut consumer]);
    let mut names: Vec<&str> = config.consumers.iter().map(|it| it.consumer.name()).collect();
    names.extend(config.direct_consumers().map(|(name, _)| name));
    if !names.contains(&consumer.as_str()) {
        output::print_error(format_args!("--consumer must be one of the config's consumers: {names:?}"));
        return Ok(Exit::Usage);
    }
    let store = parts::open_store(&config).await?;
    let confirmed =
        confirm_changes(&config, &store, &consumer, arguments.unapplied, &arguments.actor.audit()).await?;
    if arguments.json {
        output::print_json(&json!({ "consumer": consumer, "confirmed": confirmed }))?;
    } else if confirmed.is_empty() {
        output::print(format!("consumer {consumer:?} has no unconfirmed change\n"))?;
    } else {
        output::print(format!("confirmed: {}\n", output::printable(&confirmed.join("; "))))?;
    }
    Ok(Exit::Fine)
}
