//! Fault injection on real servers: kills processes and servers while producers write, then audits the
//! tables.
//!
//! - [`round`]: runs one round; [`fault`]: the faults; [`stage`]: the database, queues and proxies of a round
//! - [`setup`]: the server setups; [`servers`]: starts and kills servers
//! - [`database`]: the differences between MySQL and PostgreSQL; [`kafka`]: reads the cluster with `kcat`
//! - [`load`]: the producers; [`fleet`]: the relay and consumer processes
//! - [`audit`]: counts lost and duplicated events; [`collector`]: records the relays' publish spans
//! - [`tenants`]: the outboxes that a round adds and removes; [`http`]: reads the relays' HTTP requests
//! - [`promises`]: the table of promises, on the config of `consign init`; [`rocketmq`]: reads its RocketMQ topics
//!
//! Run it with `cargo xtask torture`, which builds `consign` with failpoints.

mod audit;
mod collector;
mod database;
mod fault;
mod fleet;
mod http;
mod kafka;
mod load;
mod promises;
mod rocketmq;
mod round;
mod servers;
mod setup;
mod sqs;
mod stage;
mod tenants;
mod verification;

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use clap::Parser;
use consign_testkit::random::{Random, random_bytes};
use serde_json::json;

use database::Kind;
use fault::{Entry, FAULTS, Setup};
use fleet::Mode;
use round::{Plan, Report};
use servers::Broker;
use setup::{Impossible, Ready};

/// Each fault is injected once per this many events.
const EVENTS_PER_PASS: u64 = 50_000;

/// Inject faults into real servers and processes, then check that no event was lost or applied twice.
#[derive(Debug, Parser)]
struct Arguments {
    /// Path of the `consign` binary to test. Rounds need its `failpoints` feature.
    #[arg(long, overrides_with = "consign")]
    consign: PathBuf,
    /// Path of the `xtask` binary, which starts and kills the servers.
    #[arg(long, env = "CONSIGN_XTASK")]
    xtask: PathBuf,
    /// Data directory of the servers. Only one torture run can use it at a time.
    #[arg(long, env = "CONSIGN_SERVICES_DIR")]
    services: PathBuf,
    /// Number of rounds.
    #[arg(long, default_value_t = 1)]
    rounds: u64,
    /// Number of events per round and mode, at least 1000. With --short, the modes share them.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1000..))]
    events: u64,
    /// Inject only this fault. With --promises, run only the rows with these words, such as frozen/mysql. May be repeated.
    #[arg(long)]
    only: Vec<String>,
    /// The database [default: mysql; with --short, postgres in exclusive mode].
    #[arg(long, value_enum)]
    database: Option<Kind>,
    /// The broker. Kafka runs as a cluster of three nodes, and SQS is an emulator.
    #[arg(long, value_enum, default_value = "rabbitmq")]
    broker: Broker,
    /// Run only this relay mode. May be repeated [default: all but tenants, and for RabbitMQ also without ordered].
    #[arg(long, value_enum)]
    mode: Vec<Mode>,
    /// Inject only the failpoints and a kill of each process and server. With --promises, run only the rows of CI.
    #[arg(long, conflicts_with = "only")]
    short: bool,
    /// Run the table of promises instead of rounds.
    #[arg(long, conflicts_with_all = ["rounds", "events", "database", "broker", "mode"])]
    promises: bool,
    /// Path of an earlier release's binary. Adds the rows in which one of the relays is that release.
    #[arg(long, requires = "promises")]
    earlier: Option<PathBuf>,
    /// Number of rows that run at once, at most two for each core. Rows with ordered pushes run last, half as many at once.
    #[arg(long, requires = "promises", default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..))]
    jobs: u8,
    /// Seed of the first round. Each further round adds 1.
    #[arg(long)]
    seed: Option<u64>,
    /// Print the result as a single line of JSON.
    #[arg(long)]
    json: bool,
}

#[tokio::main]
async fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match run(&arguments).await {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("torture: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(arguments: &Arguments) -> Result<bool> {
    let _alone = lock_servers(&arguments.services)?;
    let seed = match arguments.seed {
        Some(seed) => seed,
        None => u64::from(u32::from_le_bytes(random_bytes())),
    };
    if arguments.promises {
        return promises::run(arguments, seed).await;
    }
    let faults = chosen(&arguments.only)?;
    let database = arguments.database.unwrap_or(Kind::Mysql);
    let modes: &[Mode] = match (arguments.mode.as_slice(), arguments.broker) {
        ([], Broker::Rabbitmq) => &[Mode::Competing, Mode::Exclusive, Mode::AppendOnly, Mode::SourceTable],
        ([], Broker::Kafka | Broker::Sqs) => {
            &[Mode::Competing, Mode::Exclusive, Mode::AppendOnly, Mode::SourceTable, Mode::Ordered]
        }
        (chosen, _) => chosen,
    };
    let applies =
        |entry: &Entry| modes.iter().any(|&mode| entry.fault.applies_to(database, arguments.broker, mode));
    if let Some(entry) = faults.iter().find(|entry| !arguments.only.is_empty() && !applies(entry)) {
        bail!(
            "the fault `{}` does not apply to {} with this broker and mode: choose another --database, --broker \
             or --mode",
            entry.name,
            database.server()
        );
    }
    let mut outcome = Outcome::default();
    for round in 0..arguments.rounds {
        for place in Setup::ALL {
            let plans =
                modes.iter().filter_map(|&mode| plan(arguments, &faults, (place, mode), seed + round));
            let plans: Vec<Plan> = plans.collect();
            let Some(plan) = plans.first() else { continue };
            let mut databases: Vec<_> = plans.iter().map(|plan| plan.database.server()).collect();
            databases.dedup();
            match Ready::prepare(place, arguments.broker, &databases, &arguments.xtask).await? {
                Ok(ready) => outcome.reports.extend(run_plans(ready, &arguments.consign, &plans).await?),
                Err(Impossible(why)) => {
                    eprintln!("torture: skipping faults that this machine does not support: {why}");
                    let faults: Vec<&str> = plan.faults.iter().map(|entry| entry.name).collect();
                    outcome.impossible.insert(faults.join(" "), why);
                }
            }
        }
    }
    outcome.print(arguments.json);
    Ok(outcome.passed())
}

/// Locks the servers in `folder` until the file is dropped. A second run would mistake this run's faults for
/// failures and stop its servers.
fn lock_servers(folder: &Path) -> Result<File> {
    std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let path = folder.join("torture.lock");
    let file = File::create(&path).with_context(|| format!("cannot create {}", path.display()))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => bail!(
            "another torture run is using the servers in {}: wait for it to finish, or set a different \
             CONSIGN_SERVICES_DIR and CONSIGN_SERVICES_PORT_BASE",
            folder.display()
        ),
        Err(TryLockError::Error(error)) => {
            Err(error).with_context(|| format!("cannot lock {}", path.display()))
        }
    }
}

/// Plans the part of a round that uses this setup and mode. Returns `None` if it has no faults.
fn plan(arguments: &Arguments, faults: &[Entry], (place, mode): (Setup, Mode), seed: u64) -> Option<Plan> {
    let faults = if arguments.short { &fault::short(mode) } else { faults };
    // One short run covers both databases.
    let usual = if arguments.short && mode == Mode::Exclusive { Kind::Postgres } else { Kind::Mysql };
    let database = arguments.database.unwrap_or(usual);
    let faults = faults.iter().filter(|entry| entry.fault.applies_to(database, arguments.broker, mode));
    let here = |place: Setup| faults.clone().filter(move |entry| entry.fault.place() == place).copied();
    let mut random = Random::new(seed);
    // Each pass injects all faults in a new random order.
    let passes = if arguments.only.is_empty() { arguments.events.div_ceil(EVENTS_PER_PASS) } else { 1 };
    let mut chosen = Vec::new();
    for _ in 0..passes {
        let mut pass: Vec<Entry> = here(place).collect();
        random.shuffle(&mut pass);
        chosen.extend(pass);
    }
    if chosen.is_empty() {
        return None;
    }
    // The other setups each get a tenth of the events.
    let others = Setup::ALL.iter().filter(|&&other| other != Setup::Usual && here(other).next().is_some());
    let others = others.count() as u64;
    let usual = here(Setup::Usual).next().is_some();
    let events = match place {
        Setup::Usual if arguments.short => arguments.events / 5 * if mode.has_leader() { 1 } else { 3 },
        Setup::Usual => arguments.events - arguments.events / 10 * others,
        _ if usual => arguments.events / 10,
        _ => arguments.events / others,
    };
    let together = if arguments.short { 4 } else { 1 };
    Some(Plan { events, faults: chosen, place, database, broker: arguments.broker, mode, together, seed })
}

/// Runs the plans on one setup, then restores its servers.
async fn run_plans(ready: Ready, program: &Path, plans: &[Plan]) -> Result<Vec<Report>> {
    let parts = async {
        let mut reports = Vec::new();
        for plan in plans {
            reports.push(round::run(&ready.scenery, program, plan).await?);
        }
        Ok(reports)
    };
    let outcome = tokio::select! {
        outcome = parts => outcome,
        interrupt = tokio::signal::ctrl_c() => match interrupt {
            Ok(()) => Err(anyhow::anyhow!("interrupted")),
            Err(error) => Err(error).context("cannot listen for ctrl-c"),
        },
    };
    ready.leave().await?;
    outcome
}

/// Returns the faults named by `--only`, or all faults.
fn chosen(only: &[String]) -> Result<Vec<Entry>> {
    if only.is_empty() {
        return Ok(FAULTS.to_vec());
    }
    let mut chosen = Vec::new();
    for wanted in only {
        let Some(entry) = FAULTS.iter().find(|entry| entry.name == wanted) else {
            let known: Vec<_> = FAULTS.iter().map(|entry| entry.name).collect();
            bail!("unknown fault `{wanted}`; use one of: {}", known.join(" "));
        };
        chosen.push(*entry);
    }
    Ok(chosen)
}

#[derive(Debug, Default)]
struct Outcome {
    reports: Vec<Report>,
    /// Faults that this machine does not support, with the reason.
    impossible: BTreeMap<String, String>,
}

impl Outcome {
    /// Returns true if at least one round ran and all rounds were clean.
    fn passed(&self) -> bool {
        !self.reports.is_empty() && self.reports.iter().all(Report::is_clean)
    }

    fn print(&self, one_line: bool) {
        let sum = |count: fn(&Report) -> u64| self.reports.iter().map(count).sum::<u64>();
        let document = json!({
            "events": sum(|report| report.findings.committed),
            "kills": sum(|report| report.kills),
            "lost": sum(|report| report.findings.lost),
            "doubled": sum(|report| report.findings.doubled),
            "unexplained_duplicates": sum(|report| report.findings.unexplained_duplicates),
            "rounds": self.reports,
            "impossible": self.impossible,
        });
        if one_line {
            println!("{document}");
        } else {
            println!("{document:#}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_chosen_by_name_and_all_when_none_is_named() {
        let names = |only: &[&str]| -> Vec<&str> {
            let only: Vec<String> = only.iter().map(ToString::to_string).collect();
            chosen(&only).unwrap().iter().map(|entry| entry.name).collect()
        };

        assert_eq!(names(&["storm"]), ["storm"]);
        assert_eq!(names(&[]).len(), FAULTS.len());
    }

    #[test]
    fn outboxes_are_reloaded_only_in_tenants_mode_which_has_no_other_fault() {
        let arguments =
            Arguments::parse_from(["torture", "--consign=c", "--xtask=x", "--services=s", "--events=1000"]);
        let names = |mode| -> Vec<&str> {
            let plan = plan(&arguments, FAULTS, (Setup::Usual, mode), 1).unwrap();
            plan.faults.iter().map(|entry| entry.name).collect()
        };

        assert_eq!(names(Mode::Tenants), ["reload-outboxes"]);
        assert!(!names(Mode::Competing).contains(&"reload-outboxes"));
    }

    #[test]
    fn a_run_fails_without_rounds_or_with_an_unexpected_exit() {
        let report = |exits: &[&str]| Report {
            seed: 1,
            place: Setup::Usual,
            database: Kind::Mysql,
            broker: Broker::Rabbitmq,
            mode: Mode::Competing,
            kills: 0,
            faults: BTreeMap::new(),
            recovery_seconds: BTreeMap::new(),
            exits: exits.iter().map(ToString::to_string).collect(),
            rolled_back: 0,
            unknown_commits: 0,
            seconds: 1.0,
            findings: audit::Findings::default(),
        };
        let passed = |reports| Outcome { reports, ..Outcome::default() }.passed();

        assert!(passed(vec![report(&[])]));
        assert!(!passed(vec![]));
        assert!(!passed(vec![report(&[]), report(&["relay: exit status: 101"])]));
    }

    #[test]
    fn a_second_run_on_the_same_servers_is_rejected_until_the_first_ends() {
        let folder = tempfile::tempdir().unwrap();

        let first = lock_servers(folder.path()).unwrap();
        let error = lock_servers(folder.path()).unwrap_err().to_string();

        assert!(error.contains("another torture"), "{error}");
        drop(first);
        lock_servers(folder.path()).unwrap();
    }

    #[test]
    fn an_unknown_fault_is_rejected_with_the_list_of_faults() {
        let error = chosen(&["earthquake".into()]).unwrap_err().to_string();

        assert!(error.contains("`earthquake`") && error.contains("kill-relay"), "{error}");
    }
}
