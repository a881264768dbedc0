//! `consign bench transaction`: compares local transactions with and without a transaction message.

mod audit;
mod measure;
mod scratch;
mod shop;
mod topic_reader;

use consign_config::Config;

use crate::runner::{Report, interruptible};
use scratch::Scratch;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign bench transaction --config consign.toml\n  consign bench transaction \
     --transactions 50000 --concurrency 128 --config consign.toml --json\n\nEach transaction inserts one \
     order. The local side only commits it. The producer side uses TransactionProducer: it sends a half \
     message, commits the order with a transaction marker, and then commits the half message. The sides \
     take turns on one connection pool. As in a service, there are more transactions than connections, and \
     no connection is held during a call to the broker.\n\ncommitted, delivered, lost, repeats (duplicates) \
     and unfounded (messages without an order) come from a final audit, which compares all orders, \
     including the warm-up, with the messages in the topic.\n\nNeeds a MySQL or PostgreSQL store with the \
     table consign_transaction, and a RocketMQ destination with name_servers: the one named in \
     [transaction], or else the first by name. Creates its own tables, topic and group \
     (consign_bench_transaction*) and rows in consign_transaction, and removes them afterwards."
)]
pub struct Arguments {
    /// Total number of transactions per side, over all rounds.
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u32).range(400..=10_000_000))]
    transactions: u32,
    /// Number of concurrent transactions, including those waiting for a connection.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=5000))]
    concurrency: u32,
    /// Size of the database connection pool.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=500))]
    connections: u32,
}

pub async fn run(config: &Config, arguments: &Arguments) -> anyhow::Result<Report> {
    let scratch = Scratch::create(config).await?;
    let report = interruptible(measure::transactions(&scratch, arguments)).await;
    scratch.remove().await?;
    report
}
