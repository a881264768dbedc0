//! Drains a backlog through real relay processes and measures the resources used per event.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use futures_util::FutureExt;
use futures_util::future::{select_all, try_join_all};
use sqlx::{MySqlPool, Row};

use super::append_only::{self, Postponed};
use super::measure::draining;
use super::scratch::{APPEND_ONLY, OUTBOX, Scratch};
use super::source_table;
use crate::database::Database;
use crate::relay_process::{RelayProcess, numbers, on_store, peak_mib};
use crate::{median, rounded};

/// The name in the report, and the values of `mode` and `on_sent`.
pub type Mode = (&'static str, &'static str, &'static str);

pub const MODES: [Mode; 5] = [
    ("competing", "competing", "keep"),
    ("exclusive", "exclusive", "keep"),
    ("exclusive_delete", "exclusive", "delete"),
    ("append_only", "exclusive", "keep"),
    ("source_table", "exclusive", "keep"),
];

/// Linux reports CPU time in hundredths of a second.
const MICROS_PER_TICK: f64 = 10_000.0;

/// Counters by name. Unreadable ones, such as the CPU time of a remote server, are omitted. Those
/// that only MySQL has are NaN on PostgreSQL, which is null in the report.
type Counters = BTreeMap<&'static str, f64>;

#[derive(Debug)]
pub struct Drain {
    pub per_second: f64,
    pub peak_rss_mib: f64,
    /// Includes the cost of the postponed deletes.
    pub per_event: Counters,
    pub postponed: Postponed,
}

/// Drains `rows` from each shard with `relays` relays per shard. Server counters come from the first shard.
pub async fn drain(shards: &[Scratch], relays: u32, mode: Mode, rows: u32) -> anyhow::Result<Drain> {
    ensure!(
        cfg!(target_os = "linux"),
        "this benchmark reads CPU time and memory from /proc: run it on Linux"
    );

    let first = shards.first().context("there is no database to drain")?;
    first.queue.renew().await?;
    let has_order_index = matches!(mode.0, "exclusive" | "exclusive_delete");
    let mut backlogs = Vec::new();
    for scratch in shards {
        scratch.database.recreate_outbox(OUTBOX, has_order_index).await?;
        backlogs.push(scratch.fill(OUTBOX, rows).await?);
    }
    match mode.0 {
        "append_only" => append_only::take_rows(first).await?,
        "source_table" => source_table::take_rows(first).await?,
        _ => {}
    }

    let before = counters(first).await?;
    let each = shards.iter().flat_map(|scratch| (0..relays).map(move |_| start(scratch, mode)));
    let mut relays = each.collect::<anyhow::Result<Vec<_>>>()?;
    let watches = shards.iter().zip(&backlogs).map(|(scratch, backlog)| draining(scratch, backlog));
    let watching = async {
        match mode.0 {
            "append_only" => append_only::draining(first).await.map(|(one, later)| (vec![one], later)),
            "source_table" => Ok((vec![source_table::draining(first).await?], Postponed::default())),
            _ => Ok((try_join_all(watches).await?, Postponed::default())),
        }
    };
    let (drained, postponed) = tokio::select! {
        drained = watching => drained?,
        (error, ..) = select_all(relays.iter_mut().map(|relay| relay.ended().boxed())) => return Err(error),
    };

    let mut per_event = counters(first).await?;
    let mut peak_rss_mib = 0.0;
    for relay in &relays {
        let process = Path::new("/proc").join(relay.id()?.to_string());
        let (Cpu { own: micros, .. }, peak) = cpu(&process)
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
        if has_order_index {
            // The measurements between the drains are of competing mode.
            scratch.database.recreate_outbox(OUTBOX, false).await?;
        }
    }
    if first.queue.is_kafka {
        first.queue.expect(shards.len() * rows as usize).await?;
    }

    let (_, polls) = drained[0];
    per_event.entry("statements").and_modify(|statements| *statements -= f64::from(polls));
    for (name, count) in &mut per_event {
        *count = (*count - before.get(name).unwrap_or(&0.0)) / events;
    }
    let longest = drained.into_iter().map(|(elapsed, _)| elapsed).max().unwrap_or_default();
    Ok(Drain { per_second: events / longest.as_secs_f64(), peak_rss_mib, per_event, postponed })
}

fn start(scratch: &Scratch, (name, mode, on_sent): Mode) -> anyhow::Result<RelayProcess> {
    let source = match name {
        "append_only" => format!("append_only.table = \"{APPEND_ONLY}\"\n"),
        "source_table" => source_table::section(),
        _ => String::new(),
    };
    let sections = format!(
        "[[outbox]]\ntable = \"{OUTBOX}\"\non_sent = \"{on_sent}\"\n{source}[relay]\nmode = \"{mode}\"\n"
    );
    let sections = sections + &numbers(&scratch.config) + &scratch.queue.sections();
    let (mut command, folder) = on_store("relay", &scratch.config, &sections)?;
    command.env(consign_config::scratch::Scratch::URL, &scratch.queue.scratch.url);
    RelayProcess::spawn(command, folder)
}

/// Returns the median of one counter over the rounds.
pub fn cost(drains: &[Drain], name: &str) -> f64 {
    let costs = drains.iter().filter_map(|drain| drain.per_event.get(name).copied());
    rounded(median(&costs.collect::<Vec<_>>()))
}

/// Reads the cumulative counters of the database server and of the server processes on this machine.
async fn counters(scratch: &Scratch) -> anyhow::Result<Counters> {
    let database = &scratch.database;
    let mut counters = match database {
        Database::MySql(_, pool) => mysql_counters(pool).await?,
        Database::Postgres(..) => {
            // pg_stat_database lags by seconds, so count transaction ids: each transaction that writes takes one.
            let sql = "SELECT pg_snapshot_xmax(pg_current_snapshot())::text::float8
                       UNION ALL SELECT (pg_current_wal_insert_lsn() - '0/0')::float8";
            let values = database.column::<f64>(sql.into()).await?.into_iter().chain([f64::NAN; 3]);
            let names = ["commits", "redo_bytes", "statements", "database_wire_bytes", "binlog_bytes"];
            names.into_iter().zip(values).collect()
        }
    };
    let server = database.either(["mysqld", "mariadbd"], ["postgres", "postmaster"]);
    for (name, programs) in [("database_cpu_us", server), ("broker_cpu_us", ["beam.smp", "java"])] {
        let forks = programs.contains(&"postgres");
        counters.extend(cpu_of_all(programs, forks)?.map(|micros| (name, micros)));
    }
    Ok(counters)
}

async fn mysql_counters(pool: &MySqlPool) -> anyhow::Result<Counters> {
    let mut counters = Counters::new();
    let mut add = |name, count| *counters.entry(name).or_default() += count;
    for row in sqlx::raw_sql("SHOW GLOBAL STATUS").fetch_all(pool).await? {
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
    for row in sqlx::raw_sql("SHOW BINARY LOGS").fetch_all(pool).await.unwrap_or_default() {
        add("binlog_bytes", row.try_get_unchecked::<&str, _>(1)?.parse()?);
    }
    Ok(counters)
}

/// Adds up the CPU time of all processes with these names, or returns `None` if there are none. `forks` is for
/// a server with one process per connection, whose exited processes count as child time of their parent.
fn cpu_of_all(programs: [&str; 2], forks: bool) -> anyhow::Result<Option<f64>> {
    let read = || -> anyhow::Result<BTreeMap<_, _>> {
        let all = std::fs::read_dir("/proc")?
            .flatten()
            .filter_map(|entry| Some((entry.path(), cpu(&entry.path())?)));
        Ok(all.filter(|(_, cpu)| programs.contains(&cpu.program.as_str())).collect())
    };
    let mut earlier = read()?;
    let mut processes = read()?;
    // A process that exits during a reading may be missed, or counted twice.
    while forks
        && processes.iter().any(|(path, cpu)| earlier.get(path).is_some_and(|it| it.children < cpu.children))
    {
        earlier = std::mem::replace(&mut processes, read()?);
    }
    let micros = |(path, cpu): (&PathBuf, &Cpu)| {
        if !forks {
            return cpu.own;
        }
        // Ticks are rounded down, which would hide 10 ms of each new process. schedstat has nanoseconds.
        let nanos = std::fs::read_to_string(path.join("schedstat")).ok();
        let nanos = nanos.and_then(|text| text.split(' ').next()?.parse::<f64>().ok());
        cpu.own.max(nanos.unwrap_or(0.0) / 1000.0) + cpu.children
    };
    Ok(earlier.iter().map(micros).reduce(|sum, micros| sum + micros))
}

/// User plus kernel time in microseconds.
struct Cpu {
    program: String,
    own: f64,
    /// The time of child processes that have exited.
    children: f64,
}

/// Reads `proc_pid_stat(5)`.
fn cpu(process: &Path) -> Option<Cpu> {
    let stat = std::fs::read_to_string(process.join("stat")).ok()?;
    let (program, fields) = stat.split_once('(')?.1.rsplit_once(") ")?;
    let micros = |first| -> Option<f64> {
        fields
            .split(' ')
            .skip(first)
            .take(2)
            .map(|ticks| Some(ticks.parse::<f64>().ok()? * MICROS_PER_TICK))
            .sum()
    };
    Some(Cpu { program: program.into(), own: micros(11)?, children: micros(13)? })
}
