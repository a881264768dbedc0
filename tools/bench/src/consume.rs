//! `consign bench consume`: measures how fast consumers apply messages from a real queue to a real database.

mod measure;
mod scratch;

use consign_config::Config;

use super::{median, median_ratio, rounded};

use crate::queue::Against;
use crate::runner::{Report, interruptible};
use measure::Figures;
use scratch::Scratch;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign bench consume --messages 100000 --repeats 0.3 --config consign.toml \
         --json\n  consign bench consume --config kafka.toml --against amqp://127.0.0.1/\n\nNeeds a MySQL or \
         PostgreSQL store and a RabbitMQ or Kafka destination. Creates its own tables and queue or topic \
         (consign_bench_*, bench_points_account) and removes them afterwards.\n\nTimes start at the first \
         delivery. --against compares the batched consumer. The baseline of each other \
         ratio is one transaction per delivery on one connection, measured in the same round. Effects are \
         counted in the database. If the config has a [filter], the run with duplicates is repeated with \
         the filter enabled."
)]
pub struct Arguments {
    /// Total number of deliveries to process in batches, over three rounds.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(3_000..=10_000_000))]
    messages: u32,
    /// Fraction of deliveries that are duplicates in the runs with duplicates, from 0 to 0.9.
    #[arg(long, default_value_t = 0.3, value_parser = share)]
    repeats: f64,
    /// Maximum number of deliveries per transaction.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1000))]
    batch: u16,
    /// Number of concurrent transactions.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=64))]
    workers: u16,
    #[command(flatten)]
    against: Against,
}

fn share(text: &str) -> Result<f64, String> {
    let share: f64 = text.parse().map_err(|_| format!("{text:?} is not a number"))?;
    if (0.0..=0.9).contains(&share) { Ok(share) } else { Err(format!("{text} is not between 0 and 0.9")) }
}

pub async fn run(config: &Config, arguments: &Arguments) -> anyhow::Result<Report> {
    let against = arguments.against.queue(scratch::NAME).await?;
    let scratch = Scratch::create(config).await?;
    let against = against.map(|queue| Scratch { database: scratch.database.clone(), queue });
    let figures = interruptible(measure::consume(config, &scratch, against.as_ref(), arguments)).await;
    for scratch in std::iter::once(&scratch).chain(&against) {
        scratch.remove().await?;
    }
    Ok(report(arguments, &figures?))
}

fn report(arguments: &Arguments, figures: &Figures) -> Report {
    let Figures { single, batched, repeats, handler, filtered, .. } = figures;
    Report::default()
        .detail("messages", arguments.messages)
        .detail("repeats", arguments.repeats)
        .detail("batch", arguments.batch)
        .detail("workers", arguments.workers)
        .detail("filtered_with_repeats_per_second", filtered.first().map(|_| rounded(median(filtered))))
        .detail("ratio_filter", filtered.first().map(|_| rounded(median_ratio(filtered, repeats))))
        .rate("single_per_second", single)
        .rate("batched_per_second", batched)
        .rate("batched_with_repeats_per_second", repeats)
        .rate("handler_batched_per_second", handler)
        .ratio("ratio_batched", batched, single)
        .ratio("ratio_batched_with_repeats", repeats, single)
        .ratio("ratio_handler", handler, single)
        .against("batched", batched, &figures.against)
        .figure("effects_expected", figures.expected)
        .figure("effects_found", figures.found)
        .figure("lost", figures.lost)
        .figure("doubled", figures.doubled)
}
