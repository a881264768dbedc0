//! `consign topology check|apply`: compares the broker with the config, or creates the missing objects.

use consign_config::{ConfigArguments, topology};
use consign_core::finding::{Severity, counted};
use consign_operations::output::Exit;

use crate::command::doctor;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign topology check --config consign.toml\n  consign topology apply --config \
         consign.toml\n  consign topology check --json\n\n`check` exits with 3 if it finds errors. `apply` \
         exits with 1 if it rejects the topology or fails."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    #[command(subcommand)]
    action: TopologyAction,
}

#[derive(Debug, clap::Subcommand)]
enum TopologyAction {
    /// Compare the broker with the config, and change nothing.
    Check {
        /// Print one JSON document.
        #[arg(long)]
        json: bool,
    },
    /// Create the configured exchanges, queues and bindings, or topics and groups. An existing object that
    /// differs is an error. Creates nothing if `doctor` would report an error about the result.
    Apply {
        /// Create the objects even if `doctor` would report errors.
        #[arg(long)]
        force: bool,
    },
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    match arguments.action {
        TopologyAction::Check { json } => {
            let findings = topology::check(&config).await?;
            doctor::print(&findings, json)?;
            let errors = findings.iter().any(|finding| finding.severity == Severity::Error);
            Ok(if errors { Exit::Findings } else { Exit::Fine })
        }
        TopologyAction::Apply { force } => {
            let errors = topology::errors_if_applied(&config).await?;
            eprint!("{}", errors.iter().map(doctor::lines).collect::<String>());
            anyhow::ensure!(
                force || errors.is_empty(),
                "nothing was created, because the topology has {}: correct the config, or add --force to create it \
                 as it is",
                counted(errors.len(), "error")
            );
            topology::apply(&config).await?;
            Ok(Exit::Fine)
        }
    }
}
