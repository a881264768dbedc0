//! `consign reload`: asks a running process to reload its config, and reports its verdict.

use std::path::PathBuf;

use consign_operations::output::{self, Exit};

use crate::reload::socket;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign reload --socket /run/consign/reload.sock\n\nThe process must have been \
         started with the same path in CONSIGN_RELOAD_SOCKET.\nExits with 0 if the process accepts its config file, \
         with 2 if it rejects the file, and with 1 if it does not answer."
)]
pub struct Arguments {
    /// The Unix socket of the running process.
    #[arg(long, env = socket::VARIABLE, value_name = "PATH")]
    socket: PathBuf,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let verdict = socket::request_reload(&arguments.socket).await?;
    let changes = verdict?;
    output::print(format_args!("reloaded: {}\n", output::printable(&changes)))?;
    Ok(Exit::Fine)
}
