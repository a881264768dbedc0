//! `--promises`: tests the README's promises on the config of `consign init --yes` or of a worker, with the default mode
//! and the real timeouts.
//!
//! - [`table`]: the rows, each a path and a fault
//! - [`deployment`]: sets up a row's path; [`destination`]: the differences between the brokers
//! - [`endpoint`]: receives pushes and webhooks
//! - [`fault`]: injects a row's fault; [`verdict`]: checks the promises afterwards
//! - [`second_type`]: audits the second event type; [`order`]: checks the order across both types
//! - [`writes`]: counts the writes to rows
//!
//! Each relay has its own proxies, so the rows run side by side on one set of servers.

mod deployment;
mod destination;
mod endpoint;
mod fault;
mod order;
mod second_type;
mod table;
mod verdict;
mod writes;

use std::path::PathBuf;
use std::rc::Rc;

use anyhow::{Result, anyhow};
use serde::Serialize;
use tokio::sync::{RwLock, Semaphore};
use tokio::task::{JoinSet, LocalSet};
use tokio::time::Instant;

use crate::Arguments;
use crate::servers::Servers;
use deployment::Deployment;
use table::{Broker, Fault, Row};
use verdict::Verdict;

/// What all rows of a run share.
struct Run {
    servers: Servers,
    program: PathBuf,
    earlier_program: Option<PathBuf>,
    seed: u64,
    /// A row that reconfigures a master has RocketMQ to itself.
    rocketmq: RwLock<()>,
}

#[derive(Debug, Serialize)]
struct Report {
    row: String,
    seconds: u64,
    #[serde(flatten)]
    verdict: Verdict,
    /// The database and the folder of a failed row.
    kept: Option<String>,
}

/// Runs the selected rows, and returns whether all of them passed.
pub async fn run(arguments: &Arguments, seed: u64) -> Result<bool> {
    let rows = table::select(&arguments.only, arguments.short, arguments.earlier.is_some())?;
    let mut names: Vec<_> = rows.iter().flat_map(Row::broker_servers).copied().collect();
    names.extend(rows.iter().map(|row| row.database.server()));
    names.sort_unstable();
    names.dedup();
    let run = Rc::new(Run {
        servers: Servers::raise(arguments.xtask.clone(), &names).await?,
        program: arguments.consign.clone(),
        earlier_program: arguments.earlier.clone(),
        seed,
        rocketmq: RwLock::new(()),
    });
    eprintln!("torture: {} rows, seed {seed}", rows.len());
    let reports = LocalSet::new().run_until(run_rows(&run, rows, arguments.jobs.into())).await;
    run.servers.put_back().await?;
    let reports = reports?;
    let failed = reports.iter().filter(|report| !report.verdict.failures.is_empty()).count();
    if arguments.json {
        println!("{}", serde_json::json!({ "failed": failed, "rows": reports }));
    } else {
        println!("{} of {} rows kept every promise", reports.len() - failed, reports.len());
    }
    Ok(failed == 0)
}

/// Runs the rows with ordered pushes or webhooks after the others. Each such call waits for the commit of the one before it, so on a
/// saturated machine its row falls behind the producers. The other rows just take larger batches.
async fn run_rows(run: &Rc<Run>, rows: Vec<Row>, jobs: usize) -> Result<Vec<Report>> {
    let (ordered_pushes, others) =
        rows.into_iter().partition(|row| row.ends_at_endpoint() && row.promises_order());
    let mut reports = run_concurrently(run, others, jobs).await?;
    reports.extend(run_concurrently(run, ordered_pushes, jobs.div_ceil(2)).await?);
    Ok(reports)
}

async fn run_concurrently(run: &Rc<Run>, rows: Vec<Row>, jobs: usize) -> Result<Vec<Report>> {
    let jobs = Rc::new(Semaphore::new(jobs));
    let mut tasks = JoinSet::new();
    for row in rows {
        let run = Rc::clone(run);
        let jobs = Rc::clone(&jobs);
        tasks.spawn_local(async move {
            if row.fault == Fault::RefusingMaster {
                // Other rows wait for this one, so it does not wait for a job.
                let _alone = run.rocketmq.write().await;
                return run_row(&run, row).await;
            }
            let _shared = if row.broker == Broker::Rocketmq { Some(run.rocketmq.read().await) } else { None };
            let _job = jobs.acquire().await;
            run_row(&run, row).await
        });
    }
    tokio::select! {
        reports = tasks.join_all() => Ok(reports),
        Ok(()) = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
    }
}

async fn run_row(run: &Run, row: Row) -> Report {
    let started = Instant::now();
    let mut verdict = Verdict::default();
    let mut kept = None;
    match Deployment::create(run, row).await {
        Ok(mut deployment) => {
            // The audit also runs after a failure, because it shows the consequences.
            verdict.record(fault::inject(&mut deployment).await);
            let audited = verdict.audit(&mut deployment).await;
            verdict.record(audited);
            if verdict.failures.is_empty() {
                verdict.record(deployment.remove().await);
            } else {
                kept = Some(deployment.keep());
            }
        }
        Err(error) => verdict.record(Err(error.context("cannot set up the row"))),
    }
    let report = Report { row: row.name(), seconds: started.elapsed().as_secs(), verdict, kept };
    report.print();
    report
}

impl Report {
    fn print(&self) {
        let Verdict { events, duplicates, waiting, failures, .. } = &self.verdict;
        let waits = self.verdict.healthy_wait_max_seconds.zip(self.verdict.healthy_wait_median_seconds);
        let healthy = waits.map(|(longest, median)| {
            format!(", healthy events waited up to {longest:.1} s (median {median:.1} s)")
        });

        eprintln!(
            "{} {:<58} {:>3} s, {events} events, {duplicates} duplicates, {} writes for each of {} waiting rows{}",
            if failures.is_empty() { "ok    " } else { "FAILED" },
            self.row,
            self.seconds,
            waiting.per_row(),
            waiting.rows,
            healthy.unwrap_or_default()
        );
        for line in failures.iter().chain(&self.kept) {
            eprintln!("       {line}");
        }
    }
}
