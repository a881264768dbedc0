//! `consign bench scale`: what a claim costs in a large table.

mod measure;
mod purge;
pub mod scratch;

use consign_config::Config;

use crate::runner::{Report, interruptible};
use scratch::Scratch;

/// What `consign bench scale` is asked to do.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  consign bench scale --sent 10000000 --config consign.toml --json\n\n\
                        Uses tables of its own (consign_bench_scale_*) beside the configured ones and removes them afterwards. Needs a \
                        MySQL store, and some 500 bytes on its disk for each row, twice that with a binary log. Claims are \
                        measured in turns with those of a table that holds nothing but the rows they take.")]
pub struct Arguments {
    /// SENT rows in the first table. Up to a million of them are purged while claims go on.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(10_000..=100_000_000))]
    sent: u32,
    /// NEW rows that wait in the second table.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(100_000..=100_000_000))]
    backlog: u32,
    /// Rows before all others in the third table that another transaction holds locked; as many are delayed.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    locked: u32,
}

pub async fn run(config: &Config, arguments: &Arguments) -> anyhow::Result<Report> {
    let scratch = Scratch::create(config).await?;
    let report =
        interruptible(measure::scale(&scratch, arguments.sent, arguments.backlog, arguments.locked)).await;
    scratch.remove().await?;
    report
}
