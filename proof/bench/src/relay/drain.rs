//! Drains a backlog through real relay processes and measures the resources used per event.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, ensure};
use futures_util::FutureExt;
use futures_util::future::{select_all, try_join_all};
use sqlx::Row;

use super::measure::draining;
use super::scratch::{OUTBOX, Scratch};
use crate::relay_process::{RelayProcess, numbers, on_store, peak_mib};
use crate::{median, rounded};

/// The name in the report, and the values of `mode` and `on_sent`.
pub type Mode = (&'static str, &'static str, &'static str);

pub const MODES: [Mode; 3] = [
    ("competing", "competing", "keep"),
    ("exclusive", "exclusive", "keep"),
    ("exclusive_delete", "exclusive", "delete"),
];

/// Linux reports CPU time in hundredths of a second.
const MICROS_PER_TICK: f64 = 10_000.0;

/// Counters by name. Unreadable ones, such as the CPU time of a remote server, are omitted.
type Counters = BTreeMap<&'static str, f64>;

#[derive(Debug)]
pub struct Drain {
    pub per_second: f64,
    pub peak_rss_mib: f64,
    pub per_event: Counters,
}

/// Drains `rows` from each shard with `relays` relays per shard. Server counters come from the first shard.
pub async fn drain(shards: &[Scratch], relays: u32, mode: Mode, rows: u32) -> anyhow::Result<Drain> {
    let first = shards.first().context("there is no database to drain")?;
    first.broker.renew().await?;
    let mut backlogs = Vec::new();
    for scratch in shards {
        scratch.database.sql(format!("TRUNCATE TABLE {OUTBOX}")).await?;
        backlogs.push(scratch.fill(OUTBOX, rows).await?);
    }
    let before = counters(first).await?;
    let each = shards.iter().flat_map(|scratch| (0..relays).map(move |_| start(scratch, mode)));
    let mut relays = each.collect::<anyhow::Result<Vec<_>>>()?;
    let watches = shards.iter().zip(&backlogs).map(|(scratch, backlog)| draining(scratch, backlog));
    let drained = tokio::select! {
        drained = try_join_all(watches) => drained?,
        (error, ..) = select_all(relays.iter_mut().map(|relay| relay.ended().boxed())) => return Err(error),
    };
    let (mut per_event, mut peak_rss_mib) = (counters(first).await?, 0.0);
    for relay in &relays {
        let process = Path::new("/proc").join(relay.id()?.to_string());
        let ((_, micros), peak) = cpu(&process)
            .zip(peak_mib(relay.id()?))
            .context("cannot read the relay's CPU time and memory from /proc")?;
        *per_event.entry("relay_cpu_us").or_default() += micros;
        peak_rss_mib = peak.max(peak_rss_mib);
    }
    try_join_all(relays.into_iter().map(RelayProcess::stop)).await?;
    let mut events = 0.0;
    for scratch in shards {
        let unsent =
            scratch.database.number(format!("SELECT COUNT(*) FROM {OUTBOX} WHERE status <> 'SENT'")).await?;
        ensure!(unsent == 0, "the relay did not send {unsent} of {rows} rows");
        events += f64::from(rows);
    }
    let (_, polls) = drained[0];
    per_event.entry("statements").and_modify(|statements| *statements -= f64::from(polls));
    for (name, count) in &mut per_event {
        *count = (*count - before.get(name).unwrap_or(&0.0)) / events;
    }
    let longest = drained.into_iter().map(|(elapsed, _)| elapsed).max().unwrap_or_default();
    Ok(Drain { per_second: events / longest.as_secs_f64(), peak_rss_mib, per_event })
}

fn start(scratch: &Scratch, (_, mode, on_sent): Mode) -> anyhow::Result<RelayProcess> {
    let sections =
        format!("[[outbox]]\ntable = \"{OUTBOX}\"\non_sent = \"{on_sent}\"\n[relay]\nmode = \"{mode}\"\n");
    let sections = sections + &numbers(&scratch.config) + &scratch.broker.sections();
    let (mut command, folder) = on_store("relay", &scratch.config, &sections)?;
    command.env("CONSIGN_BENCH_BROKER_URL", scratch.broker.url());
    RelayProcess::spawn(command, folder)
}

/// Returns the median of one counter over the rounds.
pub fn cost(drains: &[Drain], name: &str) -> f64 {
    let costs = drains.iter().filter_map(|drain| drain.per_event.get(name).copied());
    rounded(median(&costs.collect::<Vec<_>>()))
}

/// Reads the cumulative counters of the database server and of the server processes on this machine.
async fn counters(scratch: &Scratch) -> anyhow::Result<Counters> {
    let mut counters = Counters::new();
    let mut add = |name, count| *counters.entry(name).or_default() += count;
    for row in sqlx::raw_sql("SHOW GLOBAL STATUS").fetch_all(scratch.database.pool()).await? {
        let name = match row.try_get_unchecked::<&str, _>(0)? {
            "Com_stmt_execute" => "statements",
            "Com_commit" => "commits",
            "Bytes_received" | "Bytes_sent" => "database_wire_bytes",
            "Innodb_os_log_written" => "redo_bytes",
            _ => continue,
        };
        add(name, row.try_get_unchecked::<&str, _>(1)?.parse::<f64>()?);
    }
    // Needs a binary log and the REPLICATION CLIENT privilege.
    for row in sqlx::raw_sql("SHOW BINARY LOGS").fetch_all(scratch.database.pool()).await.unwrap_or_default()
    {
        add("binlog_bytes", row.try_get_unchecked::<&str, _>(1)?.parse()?);
    }
    for (program, micros) in std::fs::read_dir("/proc")?.filter_map(|entry| cpu(&entry.ok()?.path())) {
        match program.as_str() {
            "mysqld" | "mariadbd" => add("database_cpu_us", micros),
            "beam.smp" | "java" => add("broker_cpu_us", micros),
            _ => {}
        }
    }
    Ok(counters)
}

/// Returns a process's name and its user plus kernel time in microseconds (`proc_pid_stat(5)`).
fn cpu(process: &Path) -> Option<(String, f64)> {
    let stat = std::fs::read_to_string(process.join("stat")).ok()?;
    let (program, fields) = stat.split_once('(')?.1.rsplit_once(") ")?;
    let ticks: Option<f64> = fields.split(' ').skip(11).take(2).map(|ticks| ticks.parse::<f64>().ok()).sum();
    Some((program.into(), ticks? * MICROS_PER_TICK))
}
