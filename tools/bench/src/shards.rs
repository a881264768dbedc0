//! `consign bench shards`: measures what many outboxes cost, and how throughput scales with them.
//!
//! - `connections`, `idle`, `backlogs`, `leaders`: the setups. `throughput` is in [`crate::relay::shards`].
//! - `server`, `deployment`, `queue_file`, `counting_proxy`: the databases, processes and instruments they use

mod backlogs;
mod connections;
mod counting_proxy;
mod deployment;
mod idle;
mod leaders;
mod queue_file;
mod server;

use anyhow::bail;
use clap::ValueEnum;
use consign_config::Config;

use crate::relay::shards as throughput;
use crate::runner::{Report, interruptible};
use server::Server;

const EVENTS: u32 = 1000;
const SECONDS: u32 = 20;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign bench shards --config consign.toml --json\n  consign bench shards --only \
         idle-schemas --seconds 120\n  consign bench shards --only databases,leaders --outboxes 6\n  consign bench \
         shards --rows 40000 --relays 4\n\nAll setups except throughput need a PostgreSQL server in [store], and a \
         role with CREATEDB. They start relays with default settings, a dashboard and an embedded queue. They \
         create their own databases (consign_bench_*) and remove them afterwards, also after Ctrl-C. They change \
         no setting of the server, but compete for its connections, so do not use a production server. backlogs \
         needs 700 MB in the temporary directory.\n\nthroughput needs a MySQL or PostgreSQL store and a broker. \
         Its shards are the [store] database and the database of each outbox that has a url. The baseline of each \
         ratio is one relay on one database, in the same mode and round. CPU time is per event and covers all \
         brokers, relays and databases of the [store]'s kind on this machine. It creates the tables and the queue \
         of `bench relay` in every shard. Without --only, --rows and --relays select this setup alone.\n\nThe \
         result of a setup is \"met\" or \"missed\" for its goal, \"measured\" if no goal applies, \"skipped\" or \
         \"failed\". Exits with code 1 if a setup failed, if a setup in --only cannot run, or if none can run."
)]
pub(crate) struct Arguments {
    /// Run only these setups. Separate several with commas.
    #[arg(long, value_name = "SETUP", value_delimiter = ',')]
    only: Vec<Setup>,
    /// Number of databases or schemas in each setup, instead of the number that its goal is for.
    #[arg(long, value_parser = clap::value_parser!(u32).range(2..=1000))]
    outboxes: Option<u32>,
    /// Number of events per outbox in `databases`, `many-databases` and `backlogs`.
    #[arg(long, default_value_t = EVENTS, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    events: u32,
    /// How long to observe an idle relay. Some of its work recurs only once a minute.
    #[arg(long, default_value_t = SECONDS, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,
    #[command(flatten)]
    throughput: throughput::Sizes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Setup {
    /// 10 databases on one server: the relay's connections.
    Databases,
    /// 50 databases on one server: whether all publish, and whether the application can still log in.
    ManyDatabases,
    /// 200 idle schemas: statements per second, and the delay of a first event.
    IdleSchemas,
    /// 50 backlogs of 12 kB events: the relay's memory, and duplicates.
    Backlogs,
    /// 12 exclusive outboxes on three relays: the leaders per relay.
    Leaders,
    /// The configured shards and broker: the rate with more shards, and with more relays per database.
    Throughput,
}

impl Setup {
    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Returns the setup's key in the JSON document.
    fn key(self) -> String {
        self.name().replace('-', "_")
    }
}

/// The result of a setup that ran to its end.
struct Measurement {
    figures: Report,
    goal: &'static str,
    verdict: GoalVerdict,
}

enum GoalVerdict {
    Met,
    Missed,
    /// The goal does not apply, for this reason.
    Measured(String),
    /// The relay did not publish all events.
    Failed(String),
}

impl GoalVerdict {
    /// A goal applies only to a setup of its standard size.
    fn of(is_standard: bool, is_met: bool) -> Self {
        match (is_standard, is_met) {
            (false, _) => Self::Measured("the goal applies only to the standard size of this setup".into()),
            (true, true) => Self::Met,
            (true, false) => Self::Missed,
        }
    }

    fn unpublished(published: u32, events: u32) -> Self {
        Self::Failed(format!("the relay published only {published} of {events} events"))
    }
}

pub(crate) async fn run(config: &Config, arguments: &Arguments) -> anyhow::Result<Report> {
    let named = match &arguments.only[..] {
        [] if arguments.throughput.is_given() => &[Setup::Throughput],
        named => named,
    };
    let selected = Setup::value_variants().iter().filter(|setup| named.is_empty() || named.contains(setup));
    let server = if named.is_empty() || named.iter().any(|setup| *setup != Setup::Throughput) {
        Server::open(config).await?
    } else {
        Err(String::new())
    };

    let plan: Vec<_> = selected.map(|&setup| (setup, obstacle(setup, config, &server))).collect();
    for (setup, obstacle) in &plan {
        match obstacle {
            Some(reason) if named.is_empty() => eprintln!("bench: skipping {}: {reason}", setup.name()),
            Some(reason) => bail!("cannot run the setup {}: {reason}", setup.name()),
            None => {}
        }
    }
    if plan.iter().all(|(_, obstacle)| obstacle.is_some()) {
        bail!(
            "no setup can run with this config: use a PostgreSQL server in [store], and a role with CREATEDB"
        );
    }

    // The keys of this setup are at the top of the document. It handles Ctrl-C itself.
    let report = if plan.contains(&(Setup::Throughput, None)) {
        Box::pin(throughput::run(config, &arguments.throughput)).await?
    } else {
        Report::default()
    };

    let server = server.ok();
    let report = interruptible(run_plan(report, plan, server.as_ref(), arguments)).await;
    if let Some(server) = &server {
        server.drop_databases().await?;
    }
    report
}

/// Returns true if a setup ended with an error, or left events unpublished.
pub(crate) fn has_failed(report: &Report) -> bool {
    Setup::value_variants().iter().any(|setup| report.document[setup.key()]["result"] == "failed")
}

/// Returns why the setup cannot run.
fn obstacle(setup: Setup, config: &Config, server: &Result<Server, String>) -> Option<String> {
    match (setup, server) {
        (Setup::Throughput, _) => throughput::obstacle(config),
        (_, Err(reason)) => Some(reason.clone()),
        (Setup::IdleSchemas, Ok(server)) => server.unencrypted_address().err().map(|error| error.to_string()),
        (Setup::Backlogs, _) if !cfg!(target_os = "linux") => {
            Some("it reads the relay's memory from /proc: run it on Linux".into())
        }
        (Setup::Databases | Setup::ManyDatabases | Setup::Backlogs | Setup::Leaders, Ok(_)) => None,
    }
}

/// Adds a section for each setup. A setup that fails does not stop the others.
async fn run_plan(
    mut report: Report,
    plan: Vec<(Setup, Option<String>)>,
    server: Option<&Server>,
    arguments: &Arguments,
) -> anyhow::Result<Report> {
    for (setup, obstacle) in plan {
        let section = match (obstacle, server) {
            (Some(reason), _) => Report::default().figure("result", "skipped").figure("reason", reason),
            (None, Some(server)) if setup != Setup::Throughput => {
                eprintln!("bench: setup {}", setup.name());
                // A run that was killed may have left its databases.
                server.drop_databases().await?;
                let measured = measure(setup, server, arguments).await;
                server.drop_databases().await?;
                measured.map_or_else(
                    |error| {
                        eprintln!("bench: the setup {} failed: {error:#}", setup.name());
                        Report::default().figure("result", "failed").figure("reason", format!("{error:#}"))
                    },
                    describe,
                )
            }
            (None, _) => Report::default().detail("result", "measured"),
        };
        report = report.section(&setup.key(), section);
    }
    Ok(report)
}

async fn measure(setup: Setup, server: &Server, arguments: &Arguments) -> anyhow::Result<Measurement> {
    match setup {
        Setup::Databases => Box::pin(connections::few_databases(server, arguments)).await,
        Setup::ManyDatabases => Box::pin(connections::many_databases(server, arguments)).await,
        Setup::IdleSchemas => Box::pin(idle::measure(server, arguments)).await,
        Setup::Backlogs => Box::pin(backlogs::measure(server, arguments)).await,
        Setup::Leaders => Box::pin(leaders::measure(server, arguments)).await,
        Setup::Throughput => bail!("the setup throughput creates no databases"),
    }
}

fn describe(Measurement { figures, goal, verdict }: Measurement) -> Report {
    let figures = figures.figure("goal", goal);
    match verdict {
        GoalVerdict::Met => figures.figure("result", "met"),
        GoalVerdict::Missed => figures.figure("result", "missed"),
        GoalVerdict::Measured(reason) => figures.figure("result", "measured").figure("reason", reason),
        GoalVerdict::Failed(reason) => figures.figure("result", "failed").figure("reason", reason),
    }
}
