//! `consign dead resolve`: records that the provider executed or declined an in-doubt HTTP call, or marks a task as done.

use consign_config::{Config, parts};
use consign_core::effect::Verdict;
use consign_operations::dead::letter;
use consign_operations::effects::{self, CallDecision};
use consign_operations::output::{Decisions, Exit, Form};

use crate::actor::ActorArguments;

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("decision").required(true))]
pub struct Arguments {
    /// The dead event's id, as shown by `consign dead list`.
    #[arg(value_name = "ID")]
    id: String,
    /// The provider's reference for the completed call, such as a refund id. A task gets its marker, and never runs
    /// again.
    #[arg(long, value_name = "REFERENCE", value_parser = effects::reference, group = "decision")]
    done: Option<String>,
    /// The provider declined the call, so it is not sent again.
    #[arg(long, group = "decision")]
    declined: bool,
    /// Type of the follow-up event [default: the type configured for the lookup or for 2xx responses, or with
    /// --declined for a refusal].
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
    Arguments { id, done, declined, event, actor, json }: Arguments,
) -> anyhow::Result<Exit> {
    let (declared, event_id) = letter::event(config, &id)?;
    let outbox = parts::open_store(config).await?.outbox(declared)?;
    let mut decisions = Decisions::new(Form::of(json));
    let decision = if declined {
        CallDecision::Declined
    } else {
        CallDecision::Done { reference: done.as_deref().unwrap_or_default() }
    };
    match effects::resolve(config, (declared, &outbox), &event_id, (decision, event), &actor.audit()).await {
        Ok(answer) => {
            let status = match answer.verdict {
                Verdict::Confirmed => "SENT",
                Verdict::Rejected => "DISCARDED",
            };
            let marker = answer.marker_key().map(|key| format!(", and the task of {key} never runs again"));
            let follow_up =
                answer.follow_up.map(|event| format!(", and its follow-up event {event} will be published"));
            decisions.done(
                id,
                "resolved",
                &format!("the event is {status}{}", follow_up.or(marker).unwrap_or_default()),
            )?;
        }
        Err(error) => decisions.failed(id, &error),
    }
    Ok(decisions.end("resolved", serde_json::Map::new())?)
}
