//! `consign pause` and `consign resume`: stop and continue a destination or a consumer in all processes.

use consign_config::ConfigArguments;
use consign_config::parts::store::connect::open_store_for_outboxes;
use consign_operations::output::config_flag::with_config_flag;
use consign_operations::output::{self, Exit};
use consign_operations::pause::{self, Pausable};
use serde_json::json;

use crate::actor::ActorArguments;

#[derive(Debug, clap::Args)]
#[command(
    group = clap::ArgGroup::new("subject").required(true),
    after_help = "Examples:\n  consign pause --destination points --note \"broker upgrade\"\n  consign resume \
         --destination points\n  consign pause --consumer sms\n\nA pause lasts until it is resumed, also across \
         restarts, and `consign status` lists it. Events wait in the outbox and messages in their queue, and \
         neither uses up attempts. Consumers that share a queue stop together."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// A destination of the config.
    #[arg(long, value_name = "NAME", group = "subject")]
    destination: Option<String>,
    /// A consumer of the config.
    #[arg(long, value_name = "NAME", group = "subject")]
    consumer: Option<String>,
    #[command(flatten)]
    actor: ActorArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(mut arguments: Arguments, paused: bool) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    config.use_stored_names(&mut arguments.consumer);
    let kind = if arguments.consumer.is_some() { Pausable::Consumer } else { Pausable::Destination };
    let name = arguments.consumer.or(arguments.destination).unwrap_or_default();
    let store = open_store_for_outboxes(&config).await?;
    let (changed, text) =
        pause::set((&config, &store), kind, &name, paused, &arguments.actor.audit()).await?;
    let kind = kind.word();
    let state = if paused { "paused" } else { "resumed" };
    if arguments.json {
        output::print_json(
            &json!({ "kind": kind, "name": name, "paused": paused, "changed": changed, "text": text }),
        )?;
    } else {
        let state = if changed { format!(" {state}") } else { String::new() };
        output::print(format!("{kind} {}{state}: {}\n", output::printable(&name), with_config_flag(&text)))?;
    }
    Ok(Exit::Fine)
}
