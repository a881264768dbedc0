//! The checker: collects every mistake while the raw form becomes the checked one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use consign_core::declared::nearest_name;
use consign_core::finding::Finding;

use consign_store::mapping::Identifier;

use super::exposed;
use super::problem::{Place, Problem};
use super::secret::Secret;
use super::source::Source;
use super::text::{self, Limit};
use super::url::{ConnectionUrl, InvalidUrl, writes_password};

/// The environment a config is read in.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// The process's environment variables.
    pub variables: BTreeMap<String, String>,
}

impl Environment {
    /// The environment of this process; variables that are not UTF-8 are left out.
    pub fn of_process() -> Self {
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        Self { variables: variables.collect() }
    }
}

/// One pass over a config. Methods return a usable value even when they report a mistake, so that the pass goes on;
/// the config is only used when nothing was reported.
pub struct Checker<'a> {
    source: &'a Source<'a>,
    environment: &'a Environment,
    directory: &'a Path,
    problems: Vec<Problem>,
    findings: Vec<Finding>,
    /// The key of a url with a password in the config itself.
    reveals: Option<String>,
    owner: Owner,
}

/// Whose config is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// This process runs by it.
    This,
    /// Another service's: its secrets need not be here.
    Neighbour,
}

impl<'a> Checker<'a> {
    /// A checker for the config whose relative paths start at `directory`.
    pub fn new(
        source: &'a Source<'a>,
        environment: &'a Environment,
        directory: &'a Path,
        owner: Owner,
    ) -> Self {
        let problems = source.foreign().to_vec();
        Self { source, environment, directory, problems, findings: Vec::new(), reveals: None, owner }
    }

    /// Everything that was refused, and what was only found.
    pub fn into_reports(self) -> (Vec<Problem>, Vec<Finding>) {
        (self.problems, self.findings)
    }

    /// Reports a mistake.
    pub fn refuse(&mut self, key: &str, text: impl Display) {
        let place = self.source.place(key);
        self.problems.push(Problem { place, key: key.to_owned(), text: text.to_string() });
    }

    /// Reports what is wrong and no reason not to start, because configs with it have been running: `doctor` shows it, and the
    /// log of each start. The finding's subject is a key.
    pub fn tolerate(&mut self, mut finding: Finding) {
        let place = self.source.place(&finding.subject);
        finding.subject = format!("{} ({place})", finding.subject);
        self.findings.push(finding);
    }

    /// Checks who can read the config, when a password is in it.
    pub fn check_readers(&mut self, config: &Path) {
        if let Some(key) = self.reveals.take() {
            self.check_secret(&key, config);
        }
    }

    /// Checks who can read a file with a secret.
    pub fn check_secret(&mut self, key: &str, path: &Path) {
        if let Some(finding) = exposed::finding(key, path) {
            self.tolerate(finding);
        }
    }

    /// True when the key was written.
    pub fn has(&self, key: &str) -> bool {
        self.source.has(key)
    }

    /// A text that must be there and not be empty.
    pub fn required(&mut self, key: &str, value: Option<String>, example: &str) -> Option<String> {
        match value {
            Some(text) if !text.trim().is_empty() => Some(text),
            Some(_) => {
                self.refuse(key, format!("is empty: write {example}"));
                None
            }
            None => {
                self.refuse(key, format!("is missing: write {example}"));
                None
            }
        }
    }

    /// A name of our own: letters, digits, `-`, `_` and `.`, at most `length` characters, no double underscore.
    pub fn name(&mut self, key: &str, name: &str, length: usize) {
        let valid =
            |character: char| character.is_ascii_alphanumeric() || matches!(character, '-' | '_' | '.');
        if name.is_empty() || name.len() > length || !name.chars().all(valid) || name.contains("__") {
            let rule = format!("use 1 to {length} letters, digits, -, _ and . without a double underscore");
            self.refuse(key, format!("{name:?} is not a usable name: {rule}"));
        }
    }

    /// A number within bounds.
    pub fn within<N>(&mut self, key: &str, number: u64, range: RangeInclusive<N>) -> N
    where
        N: TryFrom<u64> + PartialOrd + Copy + Display,
    {
        match N::try_from(number) {
            Ok(number) if range.contains(&number) => number,
            _ => {
                let (low, high) = (range.start(), range.end());
                self.refuse(key, format!("{number} is out of range: use {low} to {high}"));
                *low
            }
        }
    }

    /// A span of whole seconds within bounds.
    pub fn seconds(&mut self, key: &str, seconds: u64, range: RangeInclusive<u64>) -> Duration {
        Duration::from_secs(self.within(key, seconds, range))
    }

    /// A span of whole milliseconds within bounds.
    pub fn milliseconds(&mut self, key: &str, milliseconds: u64, range: RangeInclusive<u64>) -> Duration {
        Duration::from_millis(self.within(key, milliseconds, range))
    }

    /// One of a few words.
    pub fn choice<T: Clone>(&mut self, key: &str, word: &str, choices: &[(&str, T)]) -> Option<T> {
        let found = choices.iter().find(|(known, _)| *known == word).map(|(_, choice)| choice.clone());
        if found.is_none() {
            let known = choices.iter().map(|(known, _)| *known);
            let fix = nearest_name(word, known.clone()).map_or_else(
                || format!("use one of {}", known.collect::<Vec<_>>().join(", ")),
                |near| format!("did you mean {near:?}?"),
            );
            self.refuse(key, format!("{word:?} is not known: {fix}"));
        }
        found
    }

    /// Reports a name that is not among the known ones, with the nearest.
    pub fn known(&mut self, key: &str, name: &str, known: &[&str], fix: &str) -> bool {
        if known.contains(&name) {
            return true;
        }
        let near = nearest_name(name, known.iter().copied());
        let fix = near.map_or_else(|| fix.to_owned(), |near| format!("did you mean {near:?}?"));
        self.refuse(key, format!("{name:?} is unknown: {fix}"));
        false
    }

    /// Reports names that stand in a list twice. `key_of` gives the key of an entry.
    pub fn unique(&mut self, names: &[&str], key_of: impl Fn(usize) -> String) {
        let mut seen = BTreeSet::new();
        for (index, name) in names.iter().enumerate() {
            if !seen.insert(name) {
                self.refuse(&key_of(index), format!("{name:?} is used twice: give every entry its own"));
            }
        }
    }

    /// A table or column name, safe to put into SQL.
    pub fn identifier(&mut self, key: &str, name: &str, kind: Named) {
        let parsed = match kind {
            Named::Table => Identifier::table(name),
            Named::Column => Identifier::column(name),
        };
        if parsed.is_ok() {
            return;
        }
        let dot = match kind {
            Named::Table => {
                ", with at most one dot between schema and table; put a name with a dot or a hyphen of its own in backticks"
            }
            Named::Column => "",
        };
        self.refuse(
            key,
            format!(
                "{name:?} is not a usable name: use letters, digits, _ and $, not starting with a digit, at most \
                 64 characters{dot}"
            ),
        );
    }

    /// A path; relative ones start at the config's folder.
    pub fn path(&self, path: &str) -> PathBuf {
        self.directory.join(path)
    }

    /// A path to a file that must exist and be within its limit.
    pub fn file(&mut self, key: &str, path: Option<String>, limit: Limit) -> Option<PathBuf> {
        let path = self.path(&path?);
        if !path.is_file() && self.owner == Owner::This {
            let shown = path.display();
            self.refuse(
                key,
                format!("{shown} is not a readable file: relative paths start at the config's folder"),
            );
        }
        if let Err(problem) = limit.check_file(&path) {
            self.refuse(key, format!("{} {problem}", path.display()));
            return None;
        }
        Some(path)
    }

    /// A url with the password from its file, when there is one.
    pub fn url(
        &mut self,
        key: &str,
        text: &str,
        schemes: &[&str],
        password: (&str, Option<String>),
    ) -> Option<ConnectionUrl> {
        let variables = &self.environment.variables;
        let unset = || (self.owner == Owner::Neighbour).then(|| "unset".to_owned());
        let parsed = ConnectionUrl::parse(text, |name| variables.get(name).cloned().or_else(unset));
        let mut url = match parsed {
            Ok(url) => url,
            Err(problem) => {
                self.refuse(key, problem);
                return None;
            }
        };
        if !schemes.contains(&url.scheme.as_str()) {
            self.refuse(key, format!("scheme {:?} is not known: use {}", url.scheme, schemes.join(" or ")));
        }
        if writes_password(text) {
            self.reveals(key);
        }
        let (password_key, file) = password;
        if let Some(secret) = file.and_then(|file| self.secret(password_key, &file)) {
            if url.password.is_some() {
                self.refuse(password_key, "the url holds a password too: keep one of them");
            }
            url.password = Some(secret);
        }
        Some(url)
    }

    /// Notes that a secret is written out at this key.
    pub fn reveals(&mut self, key: &str) {
        if matches!(self.source.place(key), Place::File { .. }) {
            self.reveals = Some(key.to_owned());
        }
    }

    /// Whether this process runs by the config.
    pub fn is_own(&self) -> bool {
        self.owner == Owner::This
    }

    /// A text with the variable's value in place of each `${NAME}`.
    pub fn expanded(&mut self, key: &str, text: &str) -> Option<Secret> {
        let mut pieces = text.split("${");
        let mut whole = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let Some((name, rest)) = piece.split_once('}') else {
                self.refuse(key, InvalidUrl::Placeholder);
                return None;
            };
            let value = self.environment.variables.get(name).map(String::as_str);
            let Some(value) = value.or((!self.is_own()).then_some("unset")) else {
                self.refuse(key, InvalidUrl::Unset(name.into()));
                return None;
            };
            whole.extend([value, rest]);
        }
        Some(Secret::new(whole))
    }

    /// The secret in a file.
    pub fn secret(&mut self, key: &str, path: &str) -> Option<Secret> {
        let path = self.path(path);
        match text::read(&path, Limit::SECRET) {
            Ok(text) => {
                // Editors and `echo` end files with a line break that is no part of the secret.
                let text = text.strip_suffix('\n').unwrap_or(&text);
                let text = text.strip_suffix('\r').unwrap_or(text);
                if text.is_empty() {
                    self.refuse(key, format!("{} is empty: put the secret into it", path.display()));
                    return None;
                }
                self.check_secret(key, &path);
                Some(Secret::new(text))
            }
            Err(_) if self.owner == Owner::Neighbour => Some(Secret::new("NotOnThisMachineAtAll")),
            Err(problem) => {
                self.refuse(key, format!("{} {problem}", path.display()));
                None
            }
        }
    }
}

/// What an identifier names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Named {
    /// A table, which may stand behind its schema and a dot.
    Table,
    Column,
}
