//! Spells the commands that advice recommends as the user would type them, so that they can be pasted back: with the
//! user's `--config`, or with the wrapper that `CONSIGN_COMMAND` names in place of `consign`.
//!
//! Notes, errors and wrapped text pass through here. [`print`](super::print) does not, because it also prints JSON, SQL
//! and payloads.

use std::sync::OnceLock;

use consign_core::printed::shell_option;

const PROGRAM: &str = "consign";

static SPELLING: OnceLock<Spelling> = OnceLock::new();

struct Spelling {
    change: Change,
    /// The commands that read a config, such as `consign dead list`.
    commands: Vec<String>,
}

enum Change {
    /// An option to add, such as `--config shop.toml`.
    Flag(String),
    /// What the user types in place of `consign`. It supplies the config.
    UserCommand(String),
}

/// Sets the file for this process. `commands` are those that accept the flag, such as `consign dead list`.
pub fn set_config_flag(file: &str, commands: Vec<String>) {
    SPELLING.get_or_init(|| Spelling { change: Change::Flag(shell_option("--config", file)), commands });
}

/// Sets the words that replace `consign` in `commands`. It is an alternative to [`set_config_flag`].
pub fn set_user_command(words: String, commands: Vec<String>) {
    SPELLING.get_or_init(|| Spelling { change: Change::UserCommand(words), commands });
}

/// Rewrites each command that starts `text`, or follows a backtick. Advice must therefore quote its commands.
pub fn with_config_flag(text: &str) -> String {
    SPELLING.get().map_or_else(|| text.to_owned(), |it| it.change.apply(text, &it.commands))
}

/// Like [`with_config_flag`], but adds no flag. It is for logs, which are read far from the config's path.
pub fn with_user_command(text: &str) -> String {
    replace_program(text, str::to_owned)
}

/// Like [`with_user_command`], for the strings of a JSON text.
pub fn with_user_command_in_json(json: &str) -> String {
    replace_program(json, |words| {
        let quoted = serde_json::Value::from(words).to_string();
        quoted[1..quoted.len() - 1].to_owned()
    })
}

fn replace_program(text: &str, escape: impl Fn(&str) -> String) -> String {
    match SPELLING.get() {
        Some(Spelling { change: Change::UserCommand(words), commands }) => {
            Change::UserCommand(escape(words)).apply(text, commands)
        }
        Some(Spelling { change: Change::Flag(_), .. }) | None => text.to_owned(),
    }
}

impl Change {
    fn apply(&self, text: &str, commands: &[String]) -> String {
        let rewrite = |part: &str| {
            let rewritten = commands.iter().find_map(|command| self.apply_to_command(part, command));
            rewritten.unwrap_or_else(|| part.to_owned())
        };
        text.split_inclusive('`').map(rewrite).collect()
    }

    /// Returns `None` unless `text` starts with `command`. The flag precedes the other arguments,
    /// because these may include `--`.
    fn apply_to_command(&self, text: &str, command: &str) -> Option<String> {
        let rest = text.strip_prefix(command)?;
        if rest.starts_with(" --config") {
            return Some(text.to_owned());
        }
        let is_longer_word = rest.starts_with(|next: char| next.is_alphanumeric() || next == '-');
        (!is_longer_word).then(|| match self {
            Self::Flag(option) => format!("{command} {option}{rest}"),
            Self::UserCommand(words) => text.replacen(PROGRAM, words, 1),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_get_the_flag() {
        let commands = ["consign run", "consign trace", "consign topology apply"].map(String::from);
        let flag = Change::Flag("--config a".into());

        for expected in [
            "consign trace --config a -- '-run consign run'",
            "see `consign trace --config a 7` or `consign run --config a`",
            "missing: run `consign topology apply --config a` and replay",
            "the handler answered: cannot run consign trace",
            "consign runs it; see `consign help run`",
            "`consign run --config b`",
        ] {
            assert_eq!(flag.apply(&expected.replace(" --config a", ""), &commands), expected);
        }
    }

    #[test]
    fn the_users_command_replaces_the_program_once_and_not_for_another_config() {
        let commands = ["consign trace".to_owned()];
        let change = Change::UserCommand("./manage.py consign".into());
        let expected = "see `./manage.py consign trace 7` or `consign trace --config b 7`";

        assert_eq!(change.apply(&expected.replace("./manage.py ", ""), &commands), expected);
        assert_eq!(change.apply(expected, &commands), expected);
    }
}
