//! `consign bench relay`: measures how fast a relay drains a backlog to the broker.

mod append_only;
mod drain;
mod measure;
mod scratch;
pub mod shards;
mod source_table;

use consign_config::Config;
use consign_operations::output::Table;
use serde_json::json;

use super::{median, median_ratio, rounded};

use crate::queue::Against;
use crate::runner::{Report, interruptible};
use drain::{MODES, cost};
use measure::Figures;
use scratch::Scratch;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign bench relay --rows 100000 --config consign.toml --json\n  consign bench relay \
     --config kafka.toml --against amqp://127.0.0.1/\n\n--against compares exclusive mode. store_limit is the rate \
     of claiming rows and marking them SENT in sequence, with no other work. pipelined is the rate of the \
     whole relay engine without a broker, which a machine with few cores cannot reach with one. \
     attempt_log_cost is the fraction of that rate lost to attempt_log = \"all\". append_only drains \
     Debezium's table and counts until the last event is sent; postponed_deletes are the sent rows of a round \
     that were still in the table then, and postponed_seconds is the time to delete them. source_table \
     drains a table that marks its rows with a timestamp, and has the index that `consign doctor` suggests.\n\nCosts per event cover \
     the whole database server, and CPU covers all brokers and all databases of the store's kind on this \
     machine, so measure on an otherwise idle machine. Costs that only MySQL reports are null on \
     PostgreSQL. On SQS, requests_per_event counts the requests of one more round.\n\nNeeds a MySQL or PostgreSQL store and a RabbitMQ, RocketMQ, Kafka or SQS destination, and uses \
     the first by name. Creates its own tables and queue or topic (consign_bench*) and removes them afterwards."
)]
pub struct Arguments {
    /// Total number of rows to drain, over five rounds.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(3_000..=10_000_000))]
    rows: u32,
    /// Payload size in bytes.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(2..=1_000_000))]
    payload_bytes: u32,
    /// Number of SENT rows in the table that measures how history slows down claims.
    #[arg(long, default_value_t = 1_000_000)]
    sent_rows: u32,
    #[command(flatten)]
    against: Against,
}

pub async fn run(config: &Config, arguments: &Arguments) -> anyhow::Result<Report> {
    let against = arguments.against.queue(scratch::NAME).await?;
    let scratch = Scratch::create(config, arguments.payload_bytes).await?;
    let against = against.map(|queue| scratch.with_queue(queue));
    let figures = interruptible(measure::relay(
        config,
        &scratch,
        against.as_ref(),
        arguments.rows,
        arguments.sent_rows,
    ))
    .await;
    for scratch in std::iter::once(&scratch).chain(&against) {
        scratch.remove().await?;
    }
    Ok(report(arguments, &figures?))
}

fn report(arguments: &Arguments, figures: &Figures) -> Report {
    let [competing, exclusive, deleting, append_only, source_table] = figures
        .drains
        .each_ref()
        .map(|drains| drains.iter().map(|drain| drain.per_second).collect::<Vec<_>>());
    let postponed = figures.drains[3].iter().map(|drain| (drain.postponed.rows, drain.postponed.seconds));
    let (postponed_rows, postponed_seconds): (Vec<_>, Vec<_>) = postponed.unzip();
    let memory = figures.drains.iter().flatten().map(|drain| drain.peak_rss_mib).fold(0.0, f64::max);
    let logged = &figures.logged_per_second;
    let unlogged = &figures.unlogged_per_second;

    let mut report = Report::default()
        .detail("rows", arguments.rows)
        .detail("payload_bytes", arguments.payload_bytes)
        .detail("sent_rows", arguments.sent_rows)
        .detail("rounds", json!({ "logged_per_second": logged, "unlogged_per_second": unlogged }))
        .rate("drain_per_second", &competing)
        .rate("exclusive_per_second", &exclusive)
        .rate("exclusive_delete_per_second", &deleting)
        .rate("append_only_per_second", &append_only)
        .rate("append_only_postponed_deletes", &postponed_rows)
        .rate("append_only_postponed_seconds", &postponed_seconds)
        .rate("source_table_per_second", &source_table)
        .ratio("source_table_ratio_to_exclusive", &source_table, &exclusive)
        .rate("store_limit_per_second", &figures.store_limit_per_second)
        .rate("one_by_one_per_second", &figures.one_by_one_per_second)
        .ratio("ratio_to_store_limit", &competing, &figures.store_limit_per_second)
        .rate("pipelined_per_second", &figures.pipelined_per_second)
        .ratio("ratio_to_pipelined", &competing, &figures.pipelined_per_second)
        .figure("ratio_to_one_by_one", rounded(median(&competing) / median(&figures.one_by_one_per_second)))
        .figure("claim_ratio_with_1m_sent", rounded(figures.claim_ratio))
        .figure("attempt_log_cost", rounded(1.0 - median_ratio(logged, unlogged)))
        .figure("relay_peak_rss_mib", rounded(memory))
        .against("exclusive", &exclusive, &figures.against_per_second);
    if let Some(requests) = figures.requests_per_event {
        report = report.figure("requests_per_event", rounded(requests));
    }

    let mut costs = Table::new(std::iter::once("per event").chain(MODES.map(|(name, ..)| name)));
    for &name in figures.drains[0].iter().take(1).flat_map(|drain| drain.per_event.keys()) {
        let each = figures.drains.each_ref().map(|drains| cost(drains, name));
        report.document[format!("{name}_per_event")] = each[0].into();
        for ((mode, ..), cost) in MODES.into_iter().zip(each) {
            report.document["per_event"][mode][name] = cost.into();
        }
        costs.row(std::iter::once(name.to_owned()).chain(each.map(|cost| json!(cost).to_string())));
    }
    report.extra_table = Some(costs);
    report
}
