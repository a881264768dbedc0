//! The setup `throughput` of `consign bench shards`: drains the same backlog with one relay, with several
//! relays, and across all shards.

use consign_config::{Config, Database};
use consign_operations::output::Table;
use serde_json::json;

use super::drain::{Drain, MODES, Mode, cost, drain};
use super::measure::ROUNDS;
use super::scratch::{BROKERS, NAME, Scratch};
use crate::queue::Queue;
use crate::runner::{Report, interruptible};
use crate::{median, median_ratio, rounded};

const PAYLOAD_BYTES: u32 = 200;
const COSTS: [&str; 3] = ["database_cpu_us", "broker_cpu_us", "relay_cpu_us"];

/// The flags of this setup.
#[derive(Debug, clap::Args)]
pub(crate) struct Sizes {
    /// For `throughput`: the number of rows per drain, over all shards. Default: 40000.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1_000..=10_000_000))]
    rows: Option<u32>,
    /// For `throughput`: the number of relays in the runs where several share one database. Default: 4.
    #[arg(long, value_parser = clap::value_parser!(u32).range(2..=64))]
    relays: Option<u32>,
}

impl Sizes {
    pub(crate) const fn is_given(&self) -> bool {
        self.rows.is_some() || self.relays.is_some()
    }

    fn rows(&self) -> u32 {
        self.rows.unwrap_or(40_000)
    }

    fn relays(&self) -> u32 {
        self.relays.unwrap_or(4)
    }
}

/// One combination of mode, shards and relays, with its result in each round.
struct Layout {
    mode: Mode,
    shards: usize,
    relays: u32,
    drains: Vec<Drain>,
}

/// Returns why this setup cannot run with the config.
pub(crate) fn obstacle(config: &Config) -> Option<String> {
    if matches!(config.store.database, Database::Sqlite { .. }) {
        return Some("it needs a MySQL or PostgreSQL server in [store]".into());
    }
    Queue::of(config, NAME, "this setup", BROKERS).err().map(|error| error.to_string())
}

pub(crate) async fn run(config: &Config, sizes: &Sizes) -> anyhow::Result<Report> {
    let mut shards = Vec::new();
    let layouts = interruptible(measure(config, &mut shards, sizes)).await;
    for scratch in &shards {
        scratch.remove().await?;
    }
    Ok(report(sizes, &layouts?))
}

async fn measure(config: &Config, shards: &mut Vec<Scratch>, sizes: &Sizes) -> anyhow::Result<Vec<Layout>> {
    let elsewhere = config.outboxes.iter().filter_map(|outbox| outbox.database.as_ref());
    for database in std::iter::once(&config.store.database).chain(elsewhere) {
        if shards.iter().all(|scratch| scratch.config.store.database != *database) {
            let mut own = Config { outboxes: Vec::new(), ..config.clone() };
            own.store.database = database.clone();
            shards.push(Scratch::create(&own, PAYLOAD_BYTES).await?);
        }
    }

    let mut layouts = Vec::new();
    for mode in &MODES[..2] {
        let spread = (shards.len() > 1).then_some((shards.len(), 1));
        for (shards, relays) in [(1, 1), (1, sizes.relays())].into_iter().chain(spread) {
            layouts.push(Layout { mode: *mode, shards, relays, drains: Vec::new() });
        }
    }

    for round in 1..=ROUNDS {
        eprintln!(
            "bench: round {round} of {ROUNDS}: {} rows in each of {} layouts",
            sizes.rows(),
            layouts.len()
        );
        for layout in &mut layouts {
            let rows = sizes.rows() / u32::try_from(layout.shards)?;
            layout.drains.push(drain(&shards[..layout.shards], layout.relays, layout.mode, rows).await?);
        }
    }
    Ok(layouts)
}

fn report(sizes: &Sizes, layouts: &[Layout]) -> Report {
    let rates = |layout: &Layout| layout.drains.iter().map(|drain| drain.per_second).collect::<Vec<_>>();
    let keys = [&["mode", "shards", "relays_each", "per_second", "ratio"][..], &COSTS].concat();
    let mut table = Table::new(keys.iter().copied());
    let mut lines = Vec::new();
    for layout in layouts {
        let single = layouts.iter().find(|other| other.mode == layout.mode).unwrap_or(layout);
        let mut line = json!({
            "mode": layout.mode.0, "shards": layout.shards, "relays_each": layout.relays,
            "per_second": rounded(median(&rates(layout))), "ratio": rounded(median_ratio(&rates(layout), &rates(single))),
        });
        for name in COSTS {
            line[name] = cost(&layout.drains, name).into();
        }
        table.row(
            keys.iter().map(|&key| line[key].as_str().map_or_else(|| line[key].to_string(), str::to_owned)),
        );
        lines.push(line);
    }
    let mut report = Report::default().detail("rows", sizes.rows()).detail("layouts", lines);
    report.extra_table = Some(table);
    report
}
