//! `consign effects list|resolve`: effects at providers that may have been done, or were done twice.

use anyhow::{Context, anyhow};
use consign_config::{ConfigArguments, parts};
use consign_operations::dead::{LetterId, letter};
use consign_operations::effects;
use consign_operations::output::{self, Decisions, Exit, Form, Table};
use serde_json::{Map, json};

use crate::actor::ActorArguments;

/// What `consign effects` is asked to do.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign effects list\n  consign effects resolve e-17 --note \"re_2 was reversed\"\n\n\
                        Exit code 3: a provider did an effect twice. A doubtful effect that is DEAD is decided by \
                        `consign dead resolve` or `consign dead requeue --new-effect`."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    #[command(subcommand)]
    action: Action,
    /// Print one JSON document.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List what was done twice and what is in doubt, with the key to ask the provider for.
    List {
        /// At most this many of each kind at each provider.
        #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
        limit: u32,
    },
    /// Note that an effect that was done twice has been dealt with.
    Resolve {
        /// Its event, as the list calls it.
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
        Action::List { limit } => {
            let (mut all, mut table) = (Vec::new(), Table::new(["ID", "AT", "KEY", "WHAT"]));
            for outbox in &config.outboxes {
                let open = effects::open(&config, &store.outbox(outbox)?, limit).await;
                for open in open.with_context(|| format!("outbox {:?}", outbox.name))? {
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
                output::print_json(&json!({ "effects": all }))?;
            } else if all.is_empty() {
                eprintln!("no effect is in doubt, and none was done twice");
            } else {
                output::print(&table)?;
            }
            Ok(if all.iter().any(|open| open.kind == "doubled") { Exit::Findings } else { Exit::Fine })
        }
        Action::Resolve { id, actor } => {
            let (outbox, event_id) = letter::event(&config, &id)?;
            let mut decisions = Decisions::new(Form::of(arguments.json));
            if store.outbox(outbox)?.resolve_double(&event_id, &actor.audit()).await? {
                decisions.done(id, "resolved", "both references stay in its result")?;
            } else {
                decisions.failed(
                    id,
                    &anyhow!("no second effect of it waits for anybody: see `consign effects list`"),
                );
            }
            Ok(decisions.end("resolved", Map::new())?)
        }
    }
}
