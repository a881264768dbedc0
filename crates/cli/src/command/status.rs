//! `consign status`: whether everything is all right, the current counts, and each problem with its next command.

use std::time::Duration;

use consign_config::ConfigArguments;
use consign_config::parts::store::connect::open_store_for_outboxes;
use consign_operations::output::{self, Exit};
use consign_operations::status::Status;
use consign_store::outbox::queries::status::Totals;
use tokio::time::MissedTickBehavior;

mod glance;
mod tables;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign status --config consign.toml\n  consign status --json\n  consign status \
         --watch\n  consign status --outbox tenant-7\n\nExits with 1 if a lookup failed, and otherwise with 3 if a provider executed an HTTP call twice, or if more than parked_max messages of a consumer are parked."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
    /// Print all counts as tables, including leaders, partitions and queues, instead of the verdict.
    #[arg(long, conflicts_with = "json")]
    details: bool,
    /// Print again every second until interrupted.
    #[arg(long)]
    watch: bool,
    /// Show only this outbox. Without it, the tables show a total and the ten worst of many outboxes.
    #[arg(long, value_name = "NAME")]
    outbox: Option<String>,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    const EVERY: Duration = Duration::from_secs(1);
    let config = arguments.config.load()?;
    let only = arguments.outbox.as_deref();
    if let Some(Err(error)) = only.map(|name| consign_operations::dead::letter::outbox(&config, Some(name))) {
        output::print_error(error);
        return Ok(Exit::Usage);
    }
    let store = open_store_for_outboxes(&config).await?;
    let totals = if arguments.json || arguments.details { Totals::Count } else { Totals::Skip };

    let mut ticks = tokio::time::interval(EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let status = Box::pin(Status::read_with(&config, &store, only, totals)).await;
        let exit = status.as_ref().map_or(Exit::Failed, Status::exit);
        match status {
            // A `Value` sorts the keys.
            Ok(status) if arguments.json => output::print_json(&serde_json::to_value(status)?)?,
            Ok(mut status) => {
                let omissions = status.summarize();
                if arguments.details {
                    tables::print(status)?;
                } else {
                    glance::print(&config, &status, omissions)?;
                }
            }
            // With `--watch`, keep polling so that the operator sees the end of the outage.
            Err(error) if arguments.watch => {
                eprintln!(
                    "cannot read the status, trying again: {}",
                    output::printable(&format!("{error:#}"))
                );
            }
            Err(error) => return Err(error),
        }
        if !arguments.watch {
            return Ok(exit);
        }
    }
}
