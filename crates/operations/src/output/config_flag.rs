//! Repeats the user's `--config` in the commands that advice recommends, so that they can be pasted back.
//!
//! Notes, errors and wrapped text pass through here. [`print`](super::print) does not, because it also prints JSON, SQL
//! and payloads.

use std::sync::OnceLock;

use consign_core::internal::shell_option;

static FLAG: OnceLock<ConfigFlag> = OnceLock::new();

struct ConfigFlag {
    option: String,
    commands: Vec<String>,
}

/// Sets the file for this process. `commands` are those that accept the flag, such as `consign dead list`.
pub fn set_config_flag(file: &str, commands: Vec<String>) {
    FLAG.get_or_init(|| ConfigFlag { option: shell_option("--config", file), commands });
}

/// Adds the flag to each command that starts `text`, or follows a backtick. Advice must therefore quote its commands.
pub fn with_config_flag(text: &str) -> String {
    FLAG.get().map_or_else(|| text.to_owned(), |flag| flag.add_to_text(text))
}

impl ConfigFlag {
    fn add_to_text(&self, text: &str) -> String {
        let parts = text.split_inclusive('`');
        parts.map(|part| self.add_to_command(part).unwrap_or_else(|| part.to_owned())).collect()
    }

    /// Returns `None` unless `text` starts with a command. The flag precedes the other arguments,
    /// because these may include `--`.
    fn add_to_command(&self, text: &str) -> Option<String> {
        self.commands.iter().find_map(|command| {
            let rest = text.strip_prefix(command.as_str())?;
            if rest.starts_with(" --config") {
                return Some(text.to_owned());
            }
            let is_longer_word = rest.starts_with(|next: char| next.is_alphanumeric() || next == '-');
            (!is_longer_word).then(|| format!("{command} {}{rest}", self.option))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_get_the_flag() {
        let commands = ["consign run", "consign trace", "consign topology apply"].map(String::from).into();
        let flag = ConfigFlag { option: "--config a".into(), commands };

        for expected in [
            "consign trace --config a -- '-run consign run'",
            "see `consign trace --config a 7` or `consign run --config a`",
            "missing: run `consign topology apply --config a` and replay",
            "the handler answered: cannot run consign trace",
            "consign runs it; see `consign help run`",
            "`consign run --config b`",
        ] {
            assert_eq!(flag.add_to_text(&expected.replace(" --config a", "")), expected);
        }
    }
}
