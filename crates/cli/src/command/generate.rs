//! `consign completions` and `consign man`: files generated from the same definitions as `--help`.

use std::path::PathBuf;

use anyhow::Context;
use clap::{Command, CommandFactory};
use consign_operations::output::{self, Exit};

use crate::Cli;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  source <(consign completions bash)\n  \
    consign completions zsh > ~/.zfunc/_consign\n  \
    consign completions fish > ~/.config/fish/completions/consign.fish")]
pub struct Completions {
    /// The shell that will read the script.
    shell: clap_complete::Shell,
}

#[derive(Debug, clap::Args)]
pub struct Man {
    /// The directory for the pages. It is created if it is missing.
    directory: PathBuf,
}

pub fn completions(arguments: &Completions) -> anyhow::Result<Exit> {
    // The generator would also offer hidden commands, and it panics if it cannot write.
    let all = Cli::command();
    let mut script = Vec::new();
    let mut visible = Command::new("consign")
        .version(env!("CARGO_PKG_VERSION"))
        .args(all.get_arguments())
        .subcommands(all.get_subcommands().filter(|command| !command.is_hide_set()));
    clap_complete::generate(arguments.shell, &mut visible, "consign", &mut script);
    output::print(String::from_utf8(script)?)?;
    Ok(Exit::Fine)
}

pub fn man(Man { directory }: &Man) -> anyhow::Result<Exit> {
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), directory))
        .with_context(|| format!("cannot write the man pages to {}", directory.display()))?;
    Ok(Exit::Fine)
}
