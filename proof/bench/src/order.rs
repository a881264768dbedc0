//! `consign bench order`: ordered mode against competing mode, and under kill -9.

mod audit;
mod measure;
mod scratch;

use consign_config::Config;

use super::{median, rounded};

use crate::runner::{Report, interruptible};
use measure::{Figures, LEASE, PARTITION_LEASE};
use scratch::Scratch;

/// What `consign bench order` is asked to do.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  consign bench order --aggregates 10000 --events 200000 --kill --json\n\n\
                        A consumer checks the version of every event it receives: a version that is neither the next one \
                        nor a copy of one it has seen is a violation. takeover_*_ms tell how long the aggregates stood still \
                        that a killed relay had begun. Uses a table, an exchange and a queue of its own \
                        (consign_bench_*) and removes them afterwards. Needs a MySQL store and a RabbitMQ destination."
)]
pub struct Arguments {
    /// Aggregates that the events belong to.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    aggregates: u32,
    /// Events in all, over the rounds of both modes and the round with kills.
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u32).range(1_000..=10_000_000))]
    events: u32,
    /// Kill relays with SIGKILL in the middle of a last round.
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
        .figure("violations", figures.violations)
        .figure("lost", figures.lost)
        .figure("repeats", figures.repeats)
        .figure("relay_kills", figures.relay_kills)
        .figure("takeover_p50_ms", rounded(median(&figures.takeover_ms)))
        .figure("takeover_max_ms", rounded(figures.takeover_ms.iter().copied().fold(f64::NAN, f64::max)))
        .figure("partition_lease_ms", PARTITION_LEASE.as_secs() * 1000)
        .figure("lease_ms", LEASE.as_secs() * 1000)
        .rate("ordered_per_second", &figures.ordered_per_second)
        .rate("competing_per_second", &figures.competing_per_second)
        .ratio("ratio_to_competing", &figures.ordered_per_second, &figures.competing_per_second)
}
