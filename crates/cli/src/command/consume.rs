//! `consign consume`: runs the consumers without the relay, or checks them without consuming.

use std::path::PathBuf;

use consign_config::Config;
use consign_operations::output::Exit;

use crate::command::run::{self, ProcessRole};

mod check;
mod dry_run;

#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(
    group = clap::ArgGroup::new("inspect"),
    after_help = "Examples:\n  consign consume --config consign.toml\n  consign consume --check\n  consign consume \
         --dry-run order.json --consumer points-award\n  echo '{\"orderId\":42}' | consign consume \
         --dry-run - --type OrderPaid --header consign-aggregate-version=3\n\nSIGTERM or Ctrl-C starts a \
         graceful shutdown, and a second signal exits immediately. Neither loses messages.\n--check exits \
         with 3 if a consumer could not run. --dry-run exits with 3 if the message would fail, wait for an \
         earlier version, or conflict with an applied message."
)]
pub struct Arguments {
    #[command(flatten)]
    run: run::Arguments,
    /// Check queues, tables and statements against the config, without consuming.
    #[arg(long, group = "inspect")]
    check: bool,
    /// Show what the JSON payload in FILE (- for stdin) would do. Transactional tables are rolled back.
    #[arg(long, group = "inspect", value_name = "FILE")]
    dry_run: Option<PathBuf>,
    /// Print one JSON document.
    #[arg(long, requires = "inspect")]
    json: bool,
    #[command(flatten)]
    message: dry_run::MessageArguments,
}

impl Arguments {
    pub const fn only_inspects(&self) -> bool {
        self.check || self.dry_run.is_some()
    }
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let Arguments { run, check, dry_run, json, message } = arguments;
    if check {
        return check::run(&run.config.load()?, json).await;
    }
    if let Some(file) = dry_run {
        return dry_run::run(&run.config.load()?, &file, &message, json).await;
    }
    run::run(run, ProcessRole::Consumers).await
}

/// Returns the consumer that the user means, if the relay pushes its events without a queue.
fn direct_consumer<'a>(config: &'a Config, name: Option<&str>) -> Option<&'a str> {
    let mut names = config.direct_consumers().map(|(direct, _)| direct);
    names.find(|direct| name.map_or(config.consumers.is_empty(), |name| name == *direct))
}
