//! `consign bench transaction`: local transactions with a transaction message each, against the same ones without.

mod audit;
mod measure;
mod scratch;
mod shop;
mod topic_reader;

use consign_config::Config;

use crate::runner::{Report, interruptible};
use measure::Figures;
use scratch::Scratch;

/// What `consign bench transaction` is asked to do.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  consign bench transaction --config consign.toml\n  \
                        consign bench transaction --transactions 50000 --concurrency 128 --config consign.toml --json\n\n\
                        A transaction inserts one order. One side commits it and no more; the other side sends a half message, \
                        inserts marker and order in one transaction, and commits the half message, as TransactionProducer does \
                        it for a service. Both take turns on one pool of connections, with more transactions under way than it \
                        has connections, as requests of a service have: none is held while the broker is asked.\n\n\
                        committed, delivered, lost, repeats and unfounded come from an audit behind it: the orders in the \
                        database, those of the warm-up among them, against the messages in the topic. unfounded is a message \
                        whose order is not in the database.\n\n\
                        Uses tables, a topic and a group of its own (consign_bench_transaction*) and removes them afterwards. Its \
                        markers stand in consign_transaction as long as it runs. Needs a MySQL store with that table, and a \
                        RocketMQ destination with name_servers: that of [transaction], or the first in the order of their names.")]
pub struct Arguments {
    /// Transactions of each side in all, over the rounds.
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u32).range(400..=10_000_000))]
    transactions: u32,
    /// Transactions side by side, those that wait for a connection among them.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=5000))]
    concurrency: u32,
    /// Connections to the database that they share.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=500))]
    connections: u32,
}

pub async fn run(config: &Config, arguments: &Arguments) -> anyhow::Result<Report> {
    let scratch = Scratch::create(config).await?;
    let figures = interruptible(measure::transactions(&scratch, arguments)).await;
    scratch.remove().await?;
    Ok(report(arguments, &figures?))
}

fn report(arguments: &Arguments, figures: &Figures) -> Report {
    let Figures { local, producer, findings, .. } = figures;
    Report::default()
        .detail("connections", arguments.connections)
        .figure("transactions", figures.transactions)
        .figure("concurrency", arguments.concurrency)
        .rate("local_per_second", &local.per_second)
        .rate("producer_per_second", &producer.per_second)
        .ratio("ratio_to_local", &producer.per_second, &local.per_second)
        .figure("local_p50_ms", local.spans.milliseconds(0.5))
        .figure("local_p99_ms", local.spans.milliseconds(0.99))
        .figure("producer_p50_ms", producer.spans.milliseconds(0.5))
        .figure("producer_p99_ms", producer.spans.milliseconds(0.99))
        .figure("committed", findings.committed)
        .figure("delivered", findings.delivered)
        .figure("lost", findings.lost)
        .figure("repeats", findings.repeats)
        .figure("unfounded", findings.unfounded)
}
