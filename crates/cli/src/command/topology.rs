//! `consign topology check|apply`: the broker compared with the config, or made to fit it.

use consign_config::{ConfigArguments, topology};
use consign_core::finding::Severity;
use consign_operations::output::Exit;
use consign_store::diagnostic::counted;

use crate::command::doctor;

/// What `consign topology` is asked to do.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign topology check --config consign.toml\n  consign topology apply --config consign.toml\n  \
                        consign topology check --json\n\nExit 3 when check finds errors, 1 when apply refuses or fails."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Compare; change nothing.
    Check {
        /// Print one JSON document.
        #[arg(long)]
        json: bool,
    },
    /// Create the exchanges, queues and bindings of the config, or the topics and groups; existing ones that differ are
    /// errors. Creates nothing if `doctor` would report an error about the result.
    Apply {
        /// Create them despite such errors.
        #[arg(long)]
        force: bool,
    },
}

/// Checks or applies.
pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    match arguments.action {
        Action::Check { json } => {
            let findings = topology::check(&config).await?;
            doctor::print(&findings, json)?;
            let errors = findings.iter().any(|finding| finding.severity == Severity::Error);
            Ok(if errors { Exit::Findings } else { Exit::Fine })
        }
        Action::Apply { force } => {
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
