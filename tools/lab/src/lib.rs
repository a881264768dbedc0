//! `consign lab`: reproduces failures between a commit, a message and its effect. Each scenario has two
//! sides: a naive implementation that must show a defect, and one with consign that must not.
//!
//! - `scenario`: one file per scenario; `runner`: runs a side as child processes; `process`: one such process
//! - `pipeline`, `shop`: the side with consign; `queue`, `cache`, `database`: clients for the naive side
//! - `transactional`: RocketMQ transaction messages for both sides; `link`: injects network failures
//! - `servers`: the servers to use; `provisioner`, `sandbox`: an isolated database and queue for each side
//! - `audit`: counts defects; `record`: the timeline; `report`, `html`, `text`: the output

// Unlike the standard macros, these do not panic if the reader of a pipe has exited, as `head` does.
#[macro_use(eprintln)]
extern crate anstream;

mod audit;
mod cache;
mod database;
mod html;
mod link;
mod pipeline;
mod process;
mod provisioner;
mod queue;
mod record;
mod report;
mod runner;
mod sandbox;
mod scenario;
mod servers;
mod shop;
mod text;
mod transactional;

use std::cmp::Reverse;
use std::path::PathBuf;

use anyhow::{Context, anyhow};
use clap::ValueEnum;
use consign_operations::output::Exit;
use futures_util::{StreamExt, TryStreamExt};

pub use process::{Arguments as LifeArguments, run as live};

use process::Side;
use provisioner::Provisioner;
use report::Report;
use runner::SideResult;
use sandbox::Backend;
use scenario::Scenario;
use servers::{ServerArguments, Servers, UsageError, usage_error};
use text::Language;

/// The arguments of `consign lab`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign lab\n  consign lab --only commit-then-send --json\n  consign lab --html \
         lab.html --language zh\n  consign lab --mysql 'mysql://root:${PASSWORD}@127.0.0.1:3306/mysql' \
         --rabbitmq amqp://127.0.0.1/ --only rabbitmq\n  consign lab --only rocketmq --mysql \
         mysql://root@127.0.0.1:3306/mysql --rocketmq rocketmq://127.0.0.1:8081 --rocketmq-name-servers \
         127.0.0.1:9876\n  consign lab --only kafka --postgres postgres://postgres@127.0.0.1/postgres --kafka \
         kafka://127.0.0.1:9092\n\nEach scenario runs twice: with naive code and with consign. Without server \
         options, the lab uses SQLite and the embedded queue.\n\nExits with code 1 if the naive code did \
         not show the expected defect, or if consign showed any defect."
)]
pub struct Arguments {
    /// Run only this scenario or backend. May be repeated. The backends are embedded, effects (HTTP calls and
    /// APIs), rabbitmq, rocketmq and kafka (each with MySQL or PostgreSQL), and redis (also with RabbitMQ).
    /// If you name no servers, those from `cargo xtask services urls` are used.
    #[arg(long, value_name = "ID|BACKEND")]
    only: Vec<String>,
    #[command(flatten)]
    servers: ServerArguments,
    /// Print the results as JSON.
    #[arg(long)]
    json: bool,
    /// Write a self-contained HTML report with a timeline of each run.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Language of the table and the HTML report.
    #[arg(long, value_enum, default_value_t)]
    language: Language,
}

/// Number of scenarios that run concurrently.
const CONCURRENCY: usize = 4;
/// Higher on RocketMQ and Kafka, where sides mostly wait for invisible times and sessions to expire. Each has
/// its own topic and group.
const WAITING_CONCURRENCY: usize = 8;

/// The results of both sides of a scenario on one backend.
struct Comparison {
    id: Scenario,
    backend: Backend,
    naive: SideResult,
    consign: SideResult,
}

impl Comparison {
    /// Returns true if the naive side shows the scenario's defect and the side with consign shows none.
    fn passed(&self) -> bool {
        self.naive.found.shows(self.id.defect()) && self.consign.found.is_good()
    }
}

/// Runs the selected scenarios and prints the report.
pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    match compare(&arguments).await {
        Ok(compared) => {
            let report = Report { compared: &compared };
            if arguments.json {
                report.print_json()?;
            } else {
                report.print_table(arguments.language)?;
            }
            if let Some(file) = &arguments.html {
                std::fs::write(file, html::document(&report, arguments.language))
                    .with_context(|| format!("cannot write {}", file.display()))?;
            }
            Ok(if report.passed() { Exit::Fine } else { Exit::Failed })
        }
        Err(error) if error.is::<UsageError>() => {
            eprintln!("error: {error}");
            Ok(Exit::Usage)
        }
        Err(error) => Err(error),
    }
}

async fn compare(arguments: &Arguments) -> anyhow::Result<Vec<Comparison>> {
    let on_servers = |word: &String| match Scenario::from_str(word, false) {
        Ok(id) => id.backends().iter().all(|it| it.needs_servers()),
        Err(_) => Backend::ALL.iter().any(|it| it.needs_servers() && it.name() == word),
    };
    let servers = Servers::of(&arguments.servers, arguments.only.iter().any(on_servers))?;
    let chosen = choose(&arguments.only, &servers)?;
    let provisioner = &Provisioner::new(servers)?;
    provisioner.reach(&chosen.iter().map(|(_, backend)| *backend).collect::<Vec<_>>()).await?;

    let (mut waiting, busy): (Vec<_>, Vec<_>) = chosen.into_iter().partition(|(_, backend)| backend.waits());
    // Every crash adds a wait, so start the scenarios with the most crashes first.
    waiting.sort_by_key(|(id, _)| Reverse(id.crashes(Side::Naive)));
    let running = async {
        let (mut compared, waited) = tokio::try_join!(
            compare_all(provisioner, busy, CONCURRENCY),
            compare_all(provisioner, waiting, WAITING_CONCURRENCY)
        )?;
        compared.extend(waited);
        compared.sort_by_key(|compared| {
            (Scenario::ALL.iter().position(|id| *id == compared.id), compared.backend)
        });
        anyhow::Ok(compared)
    };

    let compared = tokio::select! {
        compared = running => compared,
        _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
    };
    let cleared = provisioner.clear().await;
    let compared = compared?;
    cleared?;
    Ok(compared)
}

async fn compare_all(
    provisioner: &Provisioner,
    chosen: Vec<(Scenario, Backend)>,
    concurrency: usize,
) -> anyhow::Result<Vec<Comparison>> {
    let comparing = futures_util::stream::iter(chosen).map(|(id, backend)| async move {
        let sides = (
            runner::run(provisioner, backend, id, Side::Naive),
            runner::run(provisioner, backend, id, Side::Consign),
        );
        let (naive, consign) = if backend.waits() {
            tokio::try_join!(sides.0, sides.1)?
        } else {
            (sides.0.await?, sides.1.await?)
        };
        anyhow::Ok(Comparison { id, backend, naive, consign })
    });
    comparing.buffer_unordered(concurrency).try_collect().await
}

/// Returns every scenario on every available backend, filtered by `--only`.
fn choose(only: &[String], servers: &Servers) -> anyhow::Result<Vec<(Scenario, Backend)>> {
    let mut ids = Vec::new();
    let mut backends = Vec::new();
    for word in only {
        match (
            Scenario::from_str(word, false),
            Backend::ALL.into_iter().find(|backend| backend.name() == word),
        ) {
            (_, Some(backend)) => backends.push(backend),
            (Ok(id), None) => ids.push(id),
            (Err(_), None) => {
                let known: Vec<&str> = Scenario::ALL.iter().map(|id| id.name()).collect();
                let text = format!(
                    "{word:?} is not a backend (embedded, effects, rabbitmq, redis, rocketmq, kafka) or a \
                     scenario ({})",
                    known.join(", ")
                );
                return Err(usage_error("--only", text));
            }
        }
    }

    let available = servers.backends();
    if let Some(missing) = backends.iter().find(|backend| !available.contains(backend)) {
        let needs = match missing {
            Backend::Redis => "--mysql, --rabbitmq and --redis",
            Backend::RocketMq => "--mysql, --rocketmq and --rocketmq-name-servers",
            Backend::Kafka => "--mysql and --kafka",
            Backend::RabbitMq | Backend::Embedded | Backend::Effects => "--mysql and --rabbitmq",
        };
        return Err(usage_error(
            "--only",
            format!(
                "{} needs {needs}, or a --config that names these servers; --postgres can replace --mysql",
                missing.name()
            ),
        ));
    }

    let chosen: Vec<_> = Scenario::ALL
        .iter()
        .filter(|id| ids.is_empty() || ids.contains(id))
        .flat_map(|id| id.backends().iter().map(|backend| (*id, *backend)))
        .filter(|(_, backend)| {
            available.contains(backend) && (backends.is_empty() || backends.contains(backend))
        })
        .collect();
    if chosen.is_empty() {
        return Err(usage_error(
            "--only",
            "nothing to run: the selected scenarios run only on other backends",
        ));
    }
    Ok(chosen)
}
