//! The config that `consign init` is writing, and its prompts. Every step of the command receives the [`Draft`].
//!
//! The config is plain TOML text, so that it can have comments. Steps append to it, and a key therefore belongs to
//! the section that was opened last. [`Draft::config`] parses the text so far. To try something out, a step clones
//! the draft.
//!
//! Every question has a flag that answers it in a script. Passwords never enter the text: [`Draft::url`] replaces
//! them with environment variables.

use std::collections::BTreeMap;
use std::io::{BufRead, IsTerminal, Read, stderr, stdin};
use std::path::{Path, PathBuf};

use anyhow::{bail, ensure};
use consign_config::{Config, ConnectionUrl, Environment, Secret, writes_password};
use consign_core::finding::{Finding, Severity};
use consign_operations::output::printable;
use consign_store::SourceSurvey;
use consign_store::introspection::Column;
use consign_store::mapping::Identifier;

pub use crate::command::usage::{Usage, usage};

/// Maximum length of an answer, in bytes.
const ANSWER_MAX: usize = 4096;

/// The text of the new config, and what `init` has learned while writing it.
#[derive(Clone)]
pub struct Draft {
    pub text: String,
    /// What the user should know or do afterwards.
    pub notes: Vec<String>,
    /// The errors that the user has to fix before the start.
    pub errors: Vec<Finding>,
    /// The variables that the user has to set, each with a description of its value.
    pub unset: BTreeMap<String, String>,
    /// Set for Debezium's table: its columns, whose types decide some settings of the Kafka preset.
    pub debezium: Option<Vec<Column>>,
    /// Set for a source table: its rows counted by state, and its first message.
    pub survey: Option<SourceSurvey>,
    /// Whether a new queue or topic should keep the order of events.
    pub keeps_order: bool,
    /// False for an existing table with consign's columns that cannot get the index on aggregates.
    pub can_index_aggregates: bool,
    /// The PostgreSQL schema that a flag, an answer or the URL names for this service. It can be "none".
    pub schema: Option<String>,
    /// The first schema of the key `schema`, if a step has written that.
    pub written_schema: Option<String>,
    /// The outbox, if `consign migrate` has yet to create it.
    pub new_table: Option<Identifier>,
    /// The results of [`Self::url`], by the flag that gives each URL.
    pub written_urls: BTreeMap<String, String>,
    /// The process's variables, and those of `unset`.
    environment: Environment,
    file: PathBuf,
    /// `--yes`: take the defaults, and never prompt.
    yes: bool,
}

impl Draft {
    pub fn new(file: impl Into<PathBuf>, yes: bool) -> Self {
        let mut environment = Environment::of_process();
        // An override would make the command inspect something other than its arguments.
        environment.variables.retain(|name, _| !name.starts_with("CONSIGN__"));
        let text = "# Written by `consign init`. Paths are relative to this file. docs/reference/config.md lists all keys.\n\n";
        Self {
            text: text.into(),
            notes: Vec::new(),
            errors: Vec::new(),
            unset: BTreeMap::new(),
            debezium: None,
            survey: None,
            keeps_order: true,
            can_index_aggregates: true,
            schema: None,
            written_schema: None,
            new_table: None,
            written_urls: BTreeMap::new(),
            environment,
            file: file.into(),
            yes,
        }
    }

    /// Returns the directory of the config.
    pub fn folder(&self) -> &Path {
        folder(&self.file)
    }

    /// Appends fixed text. Text from users or servers must go through [`Self::set`] or [`Self::comment`].
    pub fn add(&mut self, lines: &str) {
        self.text.extend([lines, "\n"]);
    }

    pub fn set(&mut self, key: &str, value: impl Into<toml::Value>) {
        self.add(&format!("{key} = {}", value.into()));
    }

    pub fn set_sql(&mut self, key: &str, expression: &str) {
        self.set(key, toml::Table::from_iter([("sql".into(), expression.into())]));
    }

    /// Returns whether [`Self::set`] has written the key.
    pub fn has(&self, key: &str) -> bool {
        self.text.contains(&format!("\n{key} = "))
    }

    /// Removes a key that [`Self::set`] has written.
    pub fn remove(&mut self, key: &str) {
        let start = format!("{key} = ");
        self.text = self.text.split_inclusive('\n').filter(|line| !line.starts_with(&start)).collect();
    }

    pub fn comment(&mut self, text: &str) {
        self.add(&format!("# {}", printable(text)));
    }

    /// Validates the text so far.
    pub fn config(&self) -> anyhow::Result<Config> {
        let config = Config::read("the new config", &self.text, self.folder(), &self.environment);
        let config = config.map_err(|error| {
            let problems = error.problems.iter().map(|problem| format!("{}: {}", problem.key, problem.text));
            usage(problems.collect::<Vec<_>>().join("\n"))
        })?;
        match config.findings.iter().find(|finding| finding.severity == Severity::Error) {
            Some(error) => Err(usage(format!("{}: {}", error.text, error.fix))),
            None => Ok(config),
        }
    }

    pub fn has_terminal() -> bool {
        stdin().is_terminal() && stderr().is_terminal()
    }

    pub fn can_ask(&self) -> bool {
        !self.yes && Self::has_terminal()
    }

    /// Shows why a server's URL does not work, and asks for another. Returns `error` if it cannot ask.
    pub fn ask_again(&self, error: anyhow::Error, question: &str) -> anyhow::Result<String> {
        if !self.can_ask() || error.is::<Usage>() {
            return Err(error);
        }
        for line in format!("{error:#}").lines() {
            eprintln!("{}", printable(line));
        }
        self.ask(None, question, "", None)
    }

    /// Returns the value of a flag if it was `given`. Otherwise asks, or takes the default with `--yes`. If it cannot
    /// ask, the error tells the user to pass `flag`.
    pub fn ask(
        &self,
        given: Option<&str>,
        question: &str,
        flag: &str,
        default: Option<&str>,
    ) -> anyhow::Result<String> {
        if let Some(answer) = given.or(default.filter(|_| self.yes)) {
            return Ok(answer.into());
        }
        if !self.can_ask() {
            let or = default.map(|default| format!(", or --yes to accept {default:?}")).unwrap_or_default();
            bail!(Usage(format!(
                "an answer is needed, and nothing was written. {question}\nPass {flag}{or}."
            )));
        }

        loop {
            let shown = default.map(|default| format!(" [{default}]")).unwrap_or_default();
            eprint!("{} ", printable(&format!("{question}{shown}")));
            let mut line = String::new();
            stdin().lock().take(ANSWER_MAX as u64).read_line(&mut line)?;
            ensure!(
                line.len() < ANSWER_MAX,
                Usage(format!("an answer must be shorter than {ANSWER_MAX} bytes"))
            );
            ensure!(!line.is_empty(), "the input ended, and nothing was written");
            if let Some(answer) = Some(line.trim()).filter(|answer| !answer.is_empty()).or(default) {
                return Ok(answer.into());
            }
        }
    }

    /// Asks a question that has no default, and repeats it until `accept` takes the answer.
    pub fn insist<T>(
        &self,
        question: &str,
        flag: &str,
        mut accept: impl FnMut(&str) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        loop {
            match accept(&self.ask(None, question, flag, None)?) {
                Ok(value) => return Ok(value),
                Err(error) => eprintln!("{}", printable(&error.to_string())),
            }
        }
    }

    /// Returns the value of the variable if `text` is `${NAME}`, and otherwise `text`.
    pub fn resolved<'t>(&'t self, text: &'t str) -> &'t str {
        let name = text.strip_prefix("${").and_then(|rest| rest.strip_suffix('}'));
        name.and_then(|name| self.environment.variables.get(name)).map_or(text, String::as_str)
    }

    /// Returns a URL as the config should have it: with a variable in place of any secret. `owner` is
    /// `DATABASE`, `BROKER` or `PUSH_TO`.
    pub fn url(&mut self, text: &str, owner: &str) -> anyhow::Result<String> {
        let flag = format!("--{}", owner.to_lowercase().replace('_', "-"));
        let url = self.without_secrets(text, owner, &flag)?;
        self.written_urls.insert(flag, url.clone());
        Ok(url)
    }

    fn without_secrets(&mut self, text: &str, owner: &str, flag: &str) -> anyhow::Result<String> {
        if let Some(variable) =
            self.existing_variable(&["DATABASE_URL", "AMQP_URL", "URL", "URI", "DSN"], text)
        {
            return Ok(variable);
        }
        if text.starts_with("http") && text.contains('?') {
            // The query of a webhook URL often holds a token.
            return Ok(self.new_variable(format!("CONSIGN_{owner}_URL"), text, format!("the URL of {flag}")));
        }

        // A file's path, an HTTP URL, and a URL whose password is already a variable stay as they are.
        let is_file = text.split(':').take(2).any(|scheme| scheme.starts_with("sqlite"));
        if is_file || text.starts_with("http") || text.contains("${") && !has_literal_password(text) {
            return Ok(text.into());
        }

        let url = ConnectionUrl::parse(text, |name| self.environment.variables.get(name).cloned());
        let mut url = url.map_err(|problem| usage(format!("{flag} {problem}")))?;
        let Some(password) = url.password.take().filter(|it| !it.expose().is_empty()) else {
            return Ok(url.expose());
        };
        if url.scheme.starts_with("amqp")
            && url.user.as_deref() == Some("guest")
            && password.expose() == "guest"
        {
            // RabbitMQ's well-known account is also consign's default.
            url.user = None;
            return Ok(url.expose());
        }

        let variable =
            self.existing_variable(&["PASS", "SECRET", "_PWD"], password.expose()).unwrap_or_else(|| {
                let meaning = format!("the password in {flag}, without percent-encoding");
                self.new_variable(format!("CONSIGN_{owner}_PASSWORD"), password.expose(), meaning)
            });
        // `expose` would percent-encode `${NAME}`, so print an empty password and insert the variable afterwards.
        url.password = Some(Secret::new(""));
        Ok(url.expose().replacen(":@", &format!(":{variable}@"), 1))
    }

    /// Returns `${NAME}` for a variable that already has this value, and one of `words` in its name.
    fn existing_variable(&self, words: &[&str], value: &str) -> Option<String> {
        let is_usable = |name: &str| {
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
                && !self.unset.contains_key(name)
        };
        words.iter().find_map(|word| {
            let mut variables = self.environment.variables.iter();
            let (name, _) =
                variables.find(|(name, held)| *held == value && name.contains(word) && is_usable(name))?;
            Some(format!("${{{name}}}"))
        })
    }

    /// Returns `${NAME}` for a variable that the user must set later. Until then, the draft is validated with
    /// `value`.
    fn new_variable(&mut self, name: String, value: &str, meaning: String) -> String {
        let placeholder = format!("${{{name}}}");
        self.environment.variables.insert(name.clone(), value.into());
        self.unset.insert(name, meaning);
        placeholder
    }
}

/// Returns whether the URL has a password outside of variables, even a part of one such as `abc${REST}`.
fn has_literal_password(url: &str) -> bool {
    let after_variables = url.split("${").skip(1).filter_map(|piece| Some(piece.split_once('}')?.1));
    writes_password(&url.split("${").take(1).chain(after_variables).collect::<String>())
}

/// Returns the directory of a file, which is `.` for a bare name.
pub fn folder(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Returns one value as itself, and several as a list.
pub fn one_or_list(mut values: Vec<toml::Value>) -> toml::Value {
    if values.len() == 1 { values.remove(0) } else { values.into() }
}
