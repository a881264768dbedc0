//! `consign bench`: measures throughput and latency on the configured servers. Ratios compare measurements
//! from the same run.
//!
//! - `relay`, `shards`, `latency`, `consume`, `order`, `transaction`, `scale`, `operations`, `effects`, `push`:
//!   the benchmarks
//! - `database`, `queue`, `topic`, `relay_process`: the tables, queues, topics and processes that they create
//! - `runner`, `durations`: Ctrl-C handling, the report and quantiles

// Unlike the standard macros, these do not panic if the reader of a pipe has exited, as `head` does.
#[macro_use(eprintln)]
extern crate anstream;

mod consume;
mod database;
mod durations;
mod effects;
mod latency;
mod operations;
mod order;
mod push;
mod queue;
mod relay;
mod relay_process;
mod runner;
mod scale;
mod shards;
mod topic;
mod transaction;

use consign_config::{ConfigArguments, setup};
use consign_operations::output::Exit;

/// The arguments of `consign bench`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Print the results as JSON.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    benchmark: Benchmark,
}

#[derive(Debug, clap::Subcommand)]
enum Benchmark {
    /// Measure how fast a relay drains a backlog, compared with the database alone and with a row-by-row
    /// relay.
    Relay(relay::Arguments),
    /// Measure many outboxes: connections, idle cost, memory, the spread of leaders, and throughput.
    Shards(shards::Arguments),
    /// Measure the time from commit to delivery at a fixed event rate.
    Latency(latency::Arguments),
    /// Measure batched consumers, compared with one transaction per delivery on one connection.
    Consume(consume::Arguments),
    /// Measure ordered mode against competing mode, and check ordering while relays are killed.
    Order(order::Arguments),
    /// Measure RocketMQ transaction messages, compared with the same local transactions without messages.
    Transaction(transaction::Arguments),
    /// Measure claim time with many SENT rows, with a backlog, with locked rows and during a purge.
    Scale(scale::Arguments),
    /// Measure dashboard pages, metrics and reconcile on a large table, and how much reconcile slows a relay.
    Operations(operations::Arguments),
    /// Measure HTTP calls and idempotent requests, and check that killed relays never charge twice.
    Effects(effects::Arguments),
    /// Measure a consumer with `push_to`, compared with a plain HTTP destination.
    Push(push::Arguments),
}

/// Runs a benchmark and prints its report.
pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let report = measure(&arguments).await?;
    report.print(arguments.json)?;
    let failed = match arguments.benchmark {
        Benchmark::Effects(_) => effects::has_failed(&report),
        Benchmark::Shards(_) => shards::has_failed(&report),
        _ => false,
    };
    Ok(if failed { Exit::Failed } else { Exit::Fine })
}

async fn measure(arguments: &Arguments) -> anyhow::Result<runner::Report> {
    let file = arguments.config.file();
    if let Benchmark::Effects(effects) = &arguments.benchmark
        && file.as_os_str() == "consign.toml"
        && !file.exists()
    {
        return Box::pin(effects::run(None, effects)).await;
    }
    let config = arguments.config.load()?;
    if config.setup.on_start {
        setup::set_up(&config).await?;
    }
    match &arguments.benchmark {
        Benchmark::Relay(arguments) => Box::pin(relay::run(&config, arguments)).await,
        Benchmark::Shards(arguments) => Box::pin(shards::run(&config, arguments)).await,
        Benchmark::Latency(arguments) => Box::pin(latency::run(&config, arguments)).await,
        Benchmark::Consume(arguments) => Box::pin(consume::run(&config, arguments)).await,
        Benchmark::Order(arguments) => Box::pin(order::run(&config, arguments)).await,
        Benchmark::Transaction(arguments) => Box::pin(transaction::run(&config, arguments)).await,
        Benchmark::Operations(arguments) => Box::pin(operations::run(&config, arguments)).await,
        Benchmark::Effects(arguments) => Box::pin(effects::run(Some(&config), arguments)).await,
        Benchmark::Push(arguments) => Box::pin(push::run(&config, arguments)).await,
        Benchmark::Scale(arguments) => Box::pin(scale::run(&config, arguments)).await,
    }
}

fn rounded(number: f64) -> f64 {
    (number * 1000.0).round() / 1000.0
}

fn median(figures: &[f64]) -> f64 {
    let mut sorted = figures.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len() / 2).copied().unwrap_or(f64::NAN)
}

/// Takes the ratio within each round, because both measurements of a round ran under the same conditions.
fn median_ratio(above: &[f64], below: &[f64]) -> f64 {
    median(&above.iter().zip(below).map(|(above, below)| above / below).collect::<Vec<_>>())
}
