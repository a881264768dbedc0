//! `consign bench`: throughput on the configured parts, as ratios measured side by side in one run.

mod consume;
mod database;
mod effects;
mod latency;
mod operations;
mod order;
mod queue;
mod relay;
mod relay_process;
mod runner;
mod scale;
mod spans;
mod topic;
mod transaction;

use consign_config::{ConfigArguments, setup};
use consign_operations::output::Exit;

/// What `consign bench` is asked to do.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Print the results as JSON.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, clap::Subcommand)]
enum What {
    /// How fast a relay drains a backlog, against the store alone and against a relay that goes row by row.
    Relay(relay::Arguments),
    /// How fast relays drain all shards of the config, and how fast many drain one, against one relay on one database.
    Shards(relay::shards::Arguments),
    /// How long an event takes from its commit to the consumer, at a fixed rate.
    Latency(latency::Arguments),
    /// How fast consumers apply deliveries in batches, against one transaction per delivery on one connection.
    Consume(consume::Arguments),
    /// How fast a relay keeps the order of every aggregate, against one that keeps none; and whether it does when killed.
    Order(order::Arguments),
    /// How fast transaction messages of RocketMQ are sent, against the same local transactions without messages.
    Transaction(transaction::Arguments),
    /// What a claim costs among many SENT rows, with a backlog, behind locked rows and beside a purge.
    Scale(scale::Arguments),
    /// What pages, metrics and reconcile cost in a large table, and how fast a relay drains beside reconcile.
    Operations(operations::Arguments),
    /// How fast effects reach a provider, what an idempotent request costs, and whether killed relays charge twice.
    Effects(effects::Arguments),
}

/// Runs a benchmark and prints its report.
pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let report = measure(&arguments).await?;
    report.print(arguments.json)?;
    let failed = matches!(arguments.what, What::Effects(_)) && effects::has_failed(&report);
    Ok(if failed { Exit::Failed } else { Exit::Fine })
}

async fn measure(arguments: &Arguments) -> anyhow::Result<runner::Report> {
    let file = &arguments.config.config;
    if let What::Effects(effects) = &arguments.what
        && file.as_os_str() == "consign.toml"
        && !file.exists()
    {
        return Box::pin(effects::run(None, effects)).await;
    }
    let config = arguments.config.load()?;
    if config.setup.on_start {
        setup::set_up(&config).await?;
    }
    match &arguments.what {
        What::Relay(arguments) => Box::pin(relay::run(&config, arguments)).await,
        What::Shards(arguments) => Box::pin(relay::shards::run(&config, arguments)).await,
        What::Latency(arguments) => Box::pin(latency::run(&config, arguments)).await,
        What::Consume(arguments) => Box::pin(consume::run(&config, arguments)).await,
        What::Order(arguments) => Box::pin(order::run(&config, arguments)).await,
        What::Transaction(arguments) => Box::pin(transaction::run(&config, arguments)).await,
        What::Operations(arguments) => Box::pin(operations::run(&config, arguments)).await,
        What::Effects(arguments) => Box::pin(effects::run(Some(&config), arguments)).await,
        What::Scale(arguments) => Box::pin(scale::run(&config, arguments)).await,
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

/// Each round's two figures were taken side by side, so the ratio is taken per round.
fn median_ratio(above: &[f64], below: &[f64]) -> f64 {
    median(&above.iter().zip(below).map(|(above, below)| above / below).collect::<Vec<_>>())
}
