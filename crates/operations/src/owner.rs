//! The service to which a record belongs: this one, or another one in `[database.NAME]`.
//!
//! Each database numbers its dead letters and conflicts from 1, so an id means nothing without its owner. A command
//! about another service's record therefore gets that service's `--config`.

use consign_config::{Config, Database, Environment};
use consign_core::printed::shell_option;

/// The commands whose name has a second word.
const COMMAND_GROUPS: [&str; 4] = ["calls", "conflicts", "dead", "topology"];

/// The default is this service.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner(Option<OtherService>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct OtherService {
    name: String,
    /// `None` if a command with that file would open another database here than `[database.NAME]` does.
    config_file: Option<String>,
}

impl Owner {
    /// Returns the owner of an outbox, a consumer or a check. Those of another service are named `SERVICE/NAME`.
    pub fn of(config: &Config, name: &str) -> Self {
        name.split_once('/').map_or_else(Self::default, |(service, _)| Self::named(config, service))
    }

    /// Returns the service of `[database.NAME]`.
    pub fn named(config: &Config, service: &str) -> Self {
        Self(config.neighbours.get(service).and_then(|it| it.config.as_deref()).map(|file| OtherService {
            name: service.into(),
            config_file: is_file_sufficient(config, service).then(|| file.to_string_lossy().into_owned()),
        }))
    }

    /// Returns the NAME of `[database.NAME]`, or `None` for this service.
    pub fn other_service(&self) -> Option<&str> {
        self.0.as_ref().map(|service| service.name.as_str())
    }

    /// Makes a command such as `consign dead list` act on this owner. A command that names a config is unchanged.
    pub fn command(&self, command: &str) -> String {
        let Some(OtherService { name, config_file }) = &self.0 else { return command.into() };
        let words: Vec<&str> = command.split(' ').collect();
        let is_in_group = words.get(1).is_some_and(|word| COMMAND_GROUPS.contains(word));
        let (own_words, arguments) = words.split_at(words.len().min(if is_in_group { 3 } else { 2 }));
        if arguments.first().is_some_and(|word| word.starts_with("--config")) {
            return command.into();
        }

        // The placeholder is no file, so a pasted command fails instead of opening the wrong database.
        let placeholder = format!("CONFIG_OF_{}", name.to_uppercase());
        let option = shell_option("--config", config_file.as_ref().unwrap_or(&placeholder));
        [own_words, &[option.as_str()], arguments].concat().join(" ")
    }

    /// Applies [`Self::command`] to each command between backticks.
    pub fn advice(&self, text: &str) -> String {
        let part = |part: &str| match part.strip_suffix('`').filter(|it| it.starts_with("consign ")) {
            Some(command) => self.command(command) + "`",
            None => part.to_owned(),
        };
        let mut parts = text.split_inclusive('`');
        parts.next().map(str::to_owned).into_iter().chain(parts.map(part)).collect()
    }

    /// Applies [`Self::advice`] to an error of this owner's database.
    pub(crate) fn error(&self, error: anyhow::Error) -> anyhow::Error {
        if self.0.is_some() { anyhow::anyhow!(self.advice(&format!("{error:#}"))) } else { error }
    }
}

/// Returns whether the service's config file alone leads to its database, in the environment of this process. It may
/// not if it uses `DATABASE_URL`, for which `[database.NAME]` then has a `url`.
fn is_file_sufficient(config: &Config, service: &str) -> bool {
    // Such a variable overrides `[store]` in whichever file a command is given.
    if Environment::of_process().variables.into_iter().any(|(name, _)| name == "CONSIGN__STORE__URL") {
        return false;
    }
    let mut without_url = config.neighbours[service].clone();
    let Some(store) = without_url.store.take() else { return true };
    matches!(without_url.config(), Ok(Some(theirs)) if is_same_database(&theirs.store.database, &store.database))
}

/// Ignores the accounts, because `[database.NAME]` usually has one that can only read.
fn is_same_database(one: &Database, other: &Database) -> bool {
    match (one, other) {
        (Database::Server { url: one, .. }, Database::Server { url: other, .. }) => {
            (&one.host, one.port, &one.path) == (&other.host, other.port, &other.path)
        }
        (Database::Sqlite { path: one }, Database::Sqlite { path: other }) => one == other,
        (Database::Server { .. }, Database::Sqlite { .. })
        | (Database::Sqlite { .. }, Database::Server { .. }) => false,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub fn points(config_file: Option<&str>) -> Owner {
        Owner(Some(OtherService { name: "points".into(), config_file: config_file.map(str::to_owned) }))
    }

    #[test]
    fn the_config_follows_the_name_of_each_command() {
        for expected in [
            "see `consign dead show --config p.toml delivery:1`",
            "run `consign migrate --config p.toml`, or `consign purge --config p.toml --markers`",
            "`consign trace --config p.toml -- '-a  b'`",
            "consign runs `it`; see `consign topology check --config other.toml`",
        ] {
            let advice = points(Some("p.toml")).advice(&expected.replace(" --config p.toml", ""));

            assert_eq!(advice, expected);
        }
    }

    #[test]
    fn this_service_needs_no_config_and_an_unusable_file_becomes_a_placeholder() {
        assert_eq!(Owner::default().command("consign dead list"), "consign dead list");
        assert_eq!(points(None).command("consign dead list"), "consign dead list --config CONFIG_OF_POINTS");
    }
}
