//! `consign calls list|resolve`: HTTP calls whose outcome is unknown or that were executed twice.
//!
//! The code and the JSON call such a call an *effect*. It is *open* while it is in doubt, or *doubled* (executed
//! twice) and not yet marked as handled.

use anyhow::{Context, anyhow};
use consign_config::{ConfigArguments, parts};
use consign_operations::dead::{LetterId, letter};
use consign_operations::effects;
use consign_operations::output::{self, Decisions, Exit, Form, Table};
use serde_json::{Map, json};

use crate::actor::ActorArguments;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  consign calls list\n  consign calls resolve e-17 --note \"re_2 was \
         reversed\"\n\nExits with 3 if a provider executed a call twice. For an in-doubt call whose event \
         is DEAD, use `consign dead resolve` or `consign dead requeue --new-effect`.")]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    #[command(subcommand)]
    action: EffectsAction,
    /// Print one JSON document.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum EffectsAction {
    /// List duplicated and in-doubt calls, with the idempotency key to look up at the provider.
    List {
        /// Maximum number of calls of each kind per provider.
        #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
        limit: u32,
    },
    /// Mark a call that was executed twice as handled.
    Resolve {
        /// The id of the call's event, as shown by `consign calls list`.
        #[arg(value_name = "ID")]
        id: String,
        #[command(flatten)]
        actor: ActorArguments,
    },
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    let store = parts::open_store(&config).await?;

    match arguments.action {
        EffectsAction::List { limit } => {
            let mut all = Vec::new();
            let mut total = 0;
            let mut table = Table::new(["ID", "PROVIDER", "KEY", "DETAILS"]);
            for outbox in &config.outboxes {
                let open = effects::open(&config, &store.outbox(outbox)?, limit).await;
                let (listed, count) = open.with_context(|| format!("outbox {:?}", outbox.name))?;
                total += count;
                for open in listed {
                    table.row([
                        &LetterId::of_event(&config, outbox, &open.event_id).to_string(),
                        &open.destination,
                        &open.key,
                        &open.text,
                    ]);
                    all.push(open);
                }
            }

            if arguments.json {
                output::print_json(&json!({ "effects": all, "total": total }))?;
            } else if all.is_empty() {
                eprintln!("no HTTP call is in doubt or was executed twice");
            } else {
                output::print(&table)?;
            }
            if total > all.len() as u64 {
                eprintln!("the list has {} of {total} calls: raise --limit", all.len());
            }
            Ok(if all.iter().any(|open| open.kind == "doubled") { Exit::Findings } else { Exit::Fine })
        }
        EffectsAction::Resolve { id, actor } => {
            let (outbox, event_id) = letter::event(&config, &id)?;
            let mut decisions = Decisions::new(Form::of(arguments.json));
            if store.outbox(outbox)?.resolve_double(&event_id, &actor.audit()).await? {
                decisions.done(id, "resolved", "both provider references stay in the call's result")?;
            } else {
                decisions.failed(
                    id,
                    &anyhow!("this event has no unresolved duplicate call: see `consign calls list`"),
                );
            }
            Ok(decisions.end("resolved", Map::new())?)
        }
    }
}
