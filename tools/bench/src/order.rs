//! `consign bench order`: compares ordered and competing mode, and checks ordering under `kill -9`.

mod audit;
mod measure;
mod scratch;

use consign_config::Config;

use super::{median, rounded};

use crate::runner::{Report, interruptible};
use measure::{Figures, LEASE, PARTITION_LEASE};
use scratch::Scratch;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  consign bench order --aggregates 10000 --events 200000 --kill --json\n\nA consumer \
         checks the version of every event. A version that is neither the next one nor a duplicate is a \
         violation. takeover_*_ms is how long the aggregates of a killed relay made no progress.\n\nNeeds a \
         MySQL or PostgreSQL store and a RabbitMQ or Kafka destination. Creates its own table and queue \
         or topic (consign_bench_*) and removes them afterwards."
)]
pub struct Arguments {
    /// Number of aggregates to spread the events over.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    aggregates: u32,
    /// Total number of events over all rounds.
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u32).range(1_000..=10_000_000))]
    events: u32,
    /// Add a final round in which relays are killed with SIGKILL.
    #[arg(long)]
    kill: bool,
}

pub async fn run(config: &Config, arguments: &Arguments) -> anyhow::Result<Report> {
    let scratch = Scratch::create(config).await?;
    let figures = interruptible(measure::order(config, &scratch, arguments)).await;
    scratch.remove().await?;
    Ok(report(arguments, &figures?))
}

fn report(arguments: &Arguments, figures: &Figures) -> Report {
    Report::default()
        .detail("aggregates", arguments.aggregates)
        .detail("events", figures.events)
        .detail("takeovers", figures.takeover_ms.len())
        .figure("violations", figures.seen.violations)
        .figure("lost", figures.events - figures.seen.events)
        .figure("repeats", figures.seen.repeats)
        .figure("relay_kills", figures.relay_kills)
        .figure("takeover_p50_ms", rounded(median(&figures.takeover_ms)))
        .figure("takeover_max_ms", rounded(figures.takeover_ms.iter().copied().fold(f64::NAN, f64::max)))
        .figure("partition_lease_ms", PARTITION_LEASE.as_secs() * 1000)
        .figure("lease_ms", LEASE.as_secs() * 1000)
        .rate("ordered_per_second", &figures.ordered_per_second)
        .rate("competing_per_second", &figures.competing_per_second)
        .ratio("ratio_to_competing", &figures.ordered_per_second, &figures.competing_per_second)
}
