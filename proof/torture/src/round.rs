//! Runs one round: injects faults while producers write, waits for recovery, and audits the result.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout};

use crate::audit::leader::Evidence;
use crate::audit::{self, Findings};
use crate::collector::unix_time;
use crate::database::Kind;
use crate::fault::{Entry, Fault, Setup};
use crate::fleet::Mode;
use crate::kafka::Cluster;
use crate::servers::Broker;
use crate::stage::{Scenery, Stage};
use crate::verification;

/// Time limit for the producers to commit all events.
const FINISH_LIMIT: Duration = Duration::from_mins(5);
/// Time limit for reading the whole audit queue or topic.
const READ_LIMIT: Duration = Duration::from_mins(10);

#[derive(Clone, Debug)]
pub struct Plan {
    pub events: u64,
    /// The faults, in injection order.
    pub faults: Vec<Entry>,
    pub place: Setup,
    pub database: Kind,
    pub broker: Broker,
    pub mode: Mode,
    /// Number of faults to inject between checks for full recovery.
    pub together: usize,
    pub seed: u64,
}

/// The result of a round.
#[derive(Debug, Serialize)]
pub struct Report {
    pub seed: u64,
    pub place: Setup,
    pub database: Kind,
    pub broker: Broker,
    pub mode: Mode,
    pub kills: u64,
    /// Number of injections per fault.
    pub faults: BTreeMap<&'static str, u64>,
    /// Per fault, the longest time from its end until a new event and all earlier ones were sent and applied.
    pub recovery_seconds: BTreeMap<&'static str, f64>,
    /// Exit statuses of processes that exited unexpectedly. Each one fails the round.
    pub exits: Vec<String>,
    pub rolled_back: u64,
    pub unknown_commits: u64,
    pub seconds: f64,
    #[serde(flatten)]
    pub findings: Findings,
}

impl Report {
    /// Returns true if the audit found no violation and no process exited unexpectedly.
    pub fn is_clean(&self) -> bool {
        self.findings.is_clean() && self.exits.is_empty()
    }
}

pub async fn run(scenery: &Scenery, program: &Path, plan: &Plan) -> Result<Report> {
    let started = Instant::now();
    let events = plan.events;
    let seed = plan.seed;
    let mut stage = Stage::set(scenery, program, plan).await?;
    eprintln!(
        "torture: setup {:?}, {}, mode {:?}, seed {seed}, {events} events, faults: {}",
        plan.place,
        plan.database.server(),
        plan.mode,
        plan.faults.len()
    );
    let (faults, recovery_seconds) = match inject_faults(&mut stage, plan).await {
        Ok(injected) => injected,
        Err(error) => return Err(abandon(stage, error)),
    };
    let kills = stage.fleet.kills() + stage.server_kills;
    let rolled_back = stage.load.rolled_back();
    let unknown_commits = stage.load.unknown();
    let findings = match conclude(&mut stage).await {
        Ok(findings) => findings,
        Err(error) => return Err(abandon(stage, error)),
    };
    let exits = std::mem::take(&mut stage.fleet.exits);
    let seconds = started.elapsed().as_secs_f64();
    let report = Report {
        seed,
        place: plan.place,
        database: plan.database,
        broker: plan.broker,
        mode: plan.mode,
        kills,
        faults,
        recovery_seconds,
        exits,
        rolled_back,
        unknown_commits,
        seconds,
        findings,
    };
    // A full run takes an hour, so print each result as soon as it is known.
    eprintln!("torture: audit {}", serde_json::to_string(&report)?);
    if report.is_clean() {
        stage.server.drop_database(&stage.name).await?;
        if plan.broker == Broker::Rabbitmq {
            audit::delete_topology(&stage.broker_url, &stage.name).await?;
        }
    } else {
        eprintln!("torture: database {} was kept for inspection", stage.name);
        eprintln!("torture: logs were kept in {}", stage.keep_folder().display());
    }
    Ok(report)
}

type Injected = (BTreeMap<&'static str, u64>, BTreeMap<&'static str, f64>);

/// Injects the planned faults while the producers write.
async fn inject_faults(stage: &mut Stage, plan: &Plan) -> Result<Injected> {
    let (mut injected, mut recovery) = Injected::default();
    let total = plan.faults.len() as u64;
    for (index, entry) in plan.faults.iter().enumerate() {
        if index > 0 {
            stage.wait_for_spans().await;
        }
        // Keep half of the events in reserve, for reaching failpoints and for the end of the round.
        let share = stage.spare() / (2 * (total - index as u64));
        stage.load.grant(share, spread(share));
        sleep(Duration::from_millis(stage.random.between(50, 300))).await;
        let began = Instant::now();
        let began_at = unix_time();
        entry.fault.inject(stage).await.with_context(|| format!("{} (seed {})", entry.name, plan.seed))?;
        let lasted = began.elapsed().as_secs_f64();
        if plan.mode == Mode::Exclusive && entry.fault == Fault::LockedRows {
            stage.locks.push(began_at..unix_time());
        }
        *injected.entry(entry.name).or_default() += 1;
        eprint!("torture: {}/{total} {} lasted {lasted:.1} s", index + 1, entry.name);
        if (index + 1) % plan.together == 0 {
            let seconds = stage.time_recovery().await.with_context(|| format!("after {}", entry.name))?;
            let longest = recovery.entry(entry.name).or_insert(seconds);
            *longest = longest.max(seconds);
            eprint!(", recovered in {seconds:.1} s");
        } else {
            stage.fleet.tend()?;
        }
        if entry.fault.causes_refusals() {
            stage.refusals.push(began_at..unix_time());
        }
        eprintln!(", {} events", stage.load.committed());
    }
    stage.load.grant(stage.spare(), Duration::ZERO);
    Ok((injected, recovery))
}

/// Returns the time over which to write this many events.
fn spread(events: u64) -> Duration {
    const EVENTS_PER_SECOND: u64 = 400;
    Duration::from_millis(events * 1000 / EVENTS_PER_SECOND)
}

/// Waits until all events are processed, stops the processes and runs the audit.
async fn conclude(stage: &mut Stage) -> Result<Findings> {
    let acknowledged = stage.load.finish(FINISH_LIMIT).await?;
    // An event that committed late may have been missed by the earlier checks.
    stage.finished = 1;
    stage.recovered().await?;
    verification::until_verified(&stage.fleet.paths, stage.mode).await?;
    stage.wait_for_spans().await;
    stage.fleet.stop()?;
    let reading = async {
        match stage.broker {
            Broker::Rabbitmq => audit::read_queue(&stage.broker_url, &format!("{}-audit", stage.name)).await,
            Broker::Kafka => Cluster::of(&stage.scenery.broker).await?.read(&stage.name).await,
            Broker::Sqs => stage.tap.take().context("the round has no tap")?.finish().await,
        }
    };
    let copies = timeout(READ_LIMIT, reading).await.context("timed out reading the messages")??;
    let mut findings = audit::audit(&stage.database, &copies, stage.mode, &acknowledged).await?;
    if let Some(collector) = &stage.collector {
        let evidence = Evidence {
            publishes: collector.take_publishes(),
            crashes: std::mem::take(&mut stage.fleet.relay_crashes),
            replays: std::mem::take(&mut stage.replays),
            locks: std::mem::take(&mut stage.locks),
            refusals: std::mem::take(&mut stage.refusals),
        };
        ensure!(
            !evidence.publishes.is_empty(),
            "the relays exported no spans: build consign with the feature otel"
        );
        // A standard queue of SQS keeps no order.
        let keeps_order = stage.broker != Broker::Sqs;
        audit::leader::audit(&stage.database, stage.mode, &copies, &evidence, keeps_order, &mut findings)
            .await?;
    }
    Ok(findings)
}

/// Keeps the database and logs of a failed round for inspection.
fn abandon(stage: Stage, error: anyhow::Error) -> anyhow::Error {
    let name = stage.name.clone();
    let folder = stage.keep_folder();
    error.context(format!("database {name} and the logs in {} were kept for inspection", folder.display()))
}
