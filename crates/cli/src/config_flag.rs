//! Decides whether the commands that consign recommends need `--config`.
//!
//! After `consign status --config shop.toml`, a hint such as `consign dead list` must name that file too. `main`
//! records it here once, and `with_config_flag` in `operations` adds it to printed text. A wrapper that supplies the config,
//! such as a worker's script, names itself in `CONSIGN_COMMAND` instead.

use std::path::PathBuf;

use clap::{ArgMatches, CommandFactory};
use consign_operations::output::config_flag::{set_config_flag, set_user_command};

use crate::Cli;

/// Records the wrapper or the config file for printed commands. The file is omitted if a command without `--config`
/// would read it too.
pub fn repeat_in_advice(matches: &ArgMatches) {
    if let Some(words) = std::env::var("CONSIGN_COMMAND").ok().filter(|words| !words.trim().is_empty()) {
        return set_user_command(words, commands_with_config());
    }

    let Some((_, arguments)) = matches.subcommand() else { return };
    let Ok(Some(file)) = arguments.try_get_one::<PathBuf>("config") else { return };
    let implied = std::env::var_os("CONSIGN_CONFIG").unwrap_or_else(|| "consign.toml".into());
    if file.as_os_str() != implied.as_os_str() {
        set_config_flag(&file.to_string_lossy(), commands_with_config());
    }
}

/// Lists the commands that accept `--config`, such as `consign dead list`.
fn commands_with_config() -> Vec<String> {
    let cli = Cli::command();
    let mut names = Vec::new();
    for command in cli.get_subcommands().filter(|it| it.get_arguments().any(|flag| flag.get_id() == "config"))
    {
        let name = format!("consign {}", command.get_name());
        if command.has_subcommands() {
            names.extend(command.get_subcommands().map(|action| format!("{name} {}", action.get_name())));
        } else {
            names.push(name);
        }
    }
    names
}
