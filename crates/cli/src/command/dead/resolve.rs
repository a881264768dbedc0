//! `consign dead resolve`: records an operator's confirmation that an in-doubt HTTP call succeeded.

use consign_config::{Config, parts};
use consign_operations::dead::letter;
use consign_operations::effects;
use consign_operations::output::{Decisions, Exit, Form};

use crate::actor::ActorArguments;

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The dead event's id, as shown by `consign dead list`.
    #[arg(value_name = "ID")]
    id: String,
    /// The provider's reference for the completed call, such as a refund id.
    #[arg(long, value_name = "REFERENCE", value_parser = effects::reference)]
    done: String,
    /// Type of the follow-up event [default: the type configured for the lookup or for 2xx responses].
    #[arg(long, value_name = "TYPE")]
    event: Option<String>,
    #[command(flatten)]
    actor: ActorArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(
    config: &Config,
    Arguments { id, done, event, actor, json }: Arguments,
) -> anyhow::Result<Exit> {
    let (outbox, event_id) = letter::event(config, &id)?;
    let outbox = parts::open_store(config).await?.outbox(outbox)?;
    let mut decisions = Decisions::new(Form::of(json));
    match effects::resolve(config, &outbox, &event_id, (&done, event), &actor.audit()).await {
        Ok(Some(event)) => {
            decisions.done(
                id,
                "resolved",
                &format!("the event is SENT, and its follow-up event {event} will be published"),
            )?;
        }
        Ok(None) => decisions.done(id, "resolved", "the event is SENT")?,
        Err(error) => decisions.failed(id, &error),
    }
    Ok(decisions.end("resolved", serde_json::Map::new())?)
}
