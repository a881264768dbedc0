//! `consign bench scale`: measures claim time in large tables.

mod measure;
mod purge;
pub mod scratch;

use consign_config::Config;

use crate::runner::{Report, interruptible};
use scratch::Scratch;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  consign bench scale --sent 10000000 --config consign.toml --json\n\nClaims on each large \
     table alternate with claims on a baseline table that holds only the rows to claim.\n\nNeeds a MySQL \
     or PostgreSQL store and about 500 bytes of disk per row, or twice that with a binary log. Creates its \
     own tables (consign_bench_scale_*) and removes them afterwards."
)]
pub struct Arguments {
    /// Number of SENT rows in the first table. Up to a million are purged while claims continue.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(10_000..=100_000_000))]
    sent: u32,
    /// Number of NEW rows in the second table.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(100_000..=100_000_000))]
    backlog: u32,
    /// Number of locked rows at the head of the third table. The table also gets this many delayed rows.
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
