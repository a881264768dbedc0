//! Validates config values and collects every error instead of stopping at the first.
//!
//! Throughout this crate, a parameter `key` or `section` is a path in the config, such as `route[0].key`. An error is
//! reported at that path's line.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use consign_core::declared::Syntax;
use consign_core::declared::nearest_name;
use consign_core::finding::Finding;

use consign_store::mapping::Identifier;

use crate::Database;
use crate::connection::secret::Secret;
use crate::parsing::problem::{Place, Problem, SHOWN_MAX};
use crate::parsing::source::ParsedText;
use crate::parsing::text::{self, Limit};
use crate::url::{ConnectionUrl, InvalidUrl, dialect, whole_placeholder, writes_password};

mod file_permissions;

/// The environment variables available to a config.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// Values by variable name.
    pub variables: BTreeMap<String, String>,
}

impl Environment {
    /// Returns this process's environment, skipping variables that are not UTF-8.
    pub fn of_process() -> Self {
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        Self { variables: variables.collect() }
    }
}

/// One validation pass over a config. Methods return a stand-in value after an error so that the pass can
/// continue. The resulting config is used only if no error was reported.
pub struct Checker<'a> {
    source: &'a ParsedText<'a>,
    pub(crate) environment: &'a Environment,
    directory: &'a Path,
    problems: Vec<Problem>,
    findings: Vec<Finding>,
    /// The key of a secret that is written directly in the config file.
    inline_secret: Option<String>,
    owner: Owner,
    /// The syntax of the store's database, for declared statements.
    pub(crate) syntax: Syntax,
    /// Whether the store's database accepts a NUL in the text of a statement.
    accepts_nul_in_sql: bool,
    /// For each outbox, the index of the `[[outbox]]` entry that describes it.
    pub(crate) outbox_entries: Vec<usize>,
}

/// Whose config is being validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// This process.
    This,
    /// This process, for a command that connects only to the databases of `[store]` and `[[outbox]]`.
    DatabaseCommand,
    /// Another service, whose secrets and files may be missing on this machine.
    OtherService,
}

impl<'a> Checker<'a> {
    pub fn new(
        source: &'a ParsedText<'a>,
        environment: &'a Environment,
        directory: &'a Path,
        owner: Owner,
    ) -> Self {
        let problems = source.foreign().to_vec();
        Self {
            source,
            environment,
            directory,
            problems,
            findings: Vec::new(),
            inline_secret: None,
            owner,
            syntax: Syntax::Common,
            accepts_nul_in_sql: false,
            outbox_entries: Vec::new(),
        }
    }

    /// Returns the errors that prevent startup, and the findings that do not.
    pub fn into_reports(self) -> (Vec<Problem>, Vec<Finding>) {
        (self.problems, self.findings)
    }

    /// Records an error that prevents startup.
    pub fn reject(&mut self, key: &str, text: impl Display) {
        // An `[[outbox]]` entry with `each` stands for many outboxes. Report its error only once.
        let is_repeated = key.split_once('.').is_some_and(|(entry, _)| self.has(&format!("{entry}.each")))
            && self.problems.iter().any(|problem| problem.key == key);
        if !is_repeated {
            let place = self.source.place(key);
            self.problems.push(Problem { place, key: key.to_owned(), text: text.to_string() });
        }
    }

    /// Returns the key of the `[[outbox]]` entry for the outbox with this index. The two indexes differ after an
    /// entry with `each`, which stands for many outboxes.
    pub fn outbox_key(&self, index: usize) -> String {
        format!("outbox[{}]", self.outbox_entries.get(index).copied().unwrap_or(index))
    }

    /// Returns the value of `result`, or records its error.
    pub fn valid<T>(&mut self, key: &str, result: Result<T, impl Display>) -> Option<T> {
        result.map_err(|problem| self.reject(key, problem)).ok()
    }

    /// Records an error for each of the section's `keys` that is set.
    pub fn forbid(&mut self, section: &str, keys: &[&str], text: &str) {
        for key in keys.iter().map(|key| format!("{section}.{key}")) {
            if self.has(&key) {
                self.reject(&key, text);
            }
        }
    }

    /// Records a problem that does not prevent startup, because the rest of the config still works. It
    /// appears in `doctor` and in the startup log. The finding's subject must be a config key.
    pub fn add_finding(&mut self, mut finding: Finding) {
        let place = self.source.place(&finding.subject);
        finding.subject = format!("{} ({place})", finding.subject);
        if !self.findings.contains(&finding) {
            self.findings.push(finding);
        }
    }

    /// Warns if the config file contains a secret and is world-readable.
    pub fn check_readers(&mut self, config: &Path) {
        if let Some(key) = self.inline_secret.take() {
            self.check_secret(&key, config);
        }
    }

    /// Warns if the file at `path`, which holds a secret, is world-readable.
    pub fn check_secret(&mut self, key: &str, path: &Path) {
        if let Some(finding) = file_permissions::check_permissions(key, path) {
            self.add_finding(finding);
        }
    }

    /// Returns whether the key is set in the file or the environment.
    pub fn has(&self, key: &str) -> bool {
        self.source.has(key)
    }

    /// Requires a non-blank string. `example` is shown in the error.
    pub fn required(&mut self, key: &str, value: Option<String>, example: &str) -> Option<String> {
        let problem = match value {
            Some(text) if !text.trim().is_empty() => return Some(text),
            Some(_) => "must not be empty",
            None => "required key is missing",
        };
        self.reject(key, format!("{problem}: write {example}"));
        None
    }

    /// Validates a user-chosen name. A double underscore is the separator in environment overrides.
    pub fn name(&mut self, key: &str, name: &str) {
        const LENGTH_MAX: usize = 64;
        let valid =
            |character: char| character.is_ascii_alphanumeric() || matches!(character, '-' | '_' | '.');
        if name.is_empty() || name.len() > LENGTH_MAX || !name.chars().all(valid) || name.contains("__") {
            let rule = format!(
                "use 1 to {LENGTH_MAX} letters, digits, hyphens, dots and underscores, with no double \
                 underscore"
            );
            self.reject(key, format!("{name:?} is not a valid name: {rule}"));
        }
    }

    /// Requires a `name` key, and validates it like [`Self::name`].
    pub fn required_name(&mut self, key: &str, name: Option<String>, example: &str) -> Option<String> {
        self.required(key, name, &format!("name = {example:?}")).inspect(|name| self.name(key, name))
    }

    /// Requires `number` to be in `range`. After an error, returns the start of the range.
    pub fn within<N>(&mut self, key: &str, number: u64, range: RangeInclusive<N>) -> N
    where
        N: TryFrom<u64> + PartialOrd + Copy + Display,
    {
        match N::try_from(number) {
            Ok(number) if range.contains(&number) => number,
            _ => {
                let low = range.start();
                let high = range.end();
                self.reject(key, format!("{number} is out of range: use {low} to {high}"));
                *low
            }
        }
    }

    pub fn seconds(&mut self, key: &str, seconds: u64, range: RangeInclusive<u64>) -> Duration {
        Duration::from_secs(self.within(key, seconds, range))
    }

    pub fn milliseconds(&mut self, key: &str, milliseconds: u64, range: RangeInclusive<u64>) -> Duration {
        Duration::from_millis(self.within(key, milliseconds, range))
    }

    /// Returns the value that `choices` has for `word`. The error suggests a similar word, or lists all.
    pub fn choice<T: Clone>(&mut self, key: &str, word: &str, choices: &[(&str, T)]) -> Option<T> {
        let found = choices.iter().find(|(known, _)| *known == word).map(|(_, choice)| choice.clone());
        if found.is_none() {
            let known = choices.iter().map(|(known, _)| *known);
            let fix = nearest_name(word, known.clone()).map_or_else(
                || format!("use one of {}", known.collect::<Vec<_>>().join(", ")),
                |near| format!("did you mean {near:?}?"),
            );
            self.reject(key, format!("unknown value {word:?}: {fix}"));
        }
        found
    }

    /// Requires `name` to be in `known`. The error suggests a similar name, or else `fix`.
    pub fn known(&mut self, key: &str, name: &str, known: &[&str], fix: &str) -> bool {
        if known.contains(&name) {
            return true;
        }
        // The search is slow in a long list, and most of so many errors are not printed.
        let near =
            if self.problems.len() < SHOWN_MAX { nearest_name(name, known.iter().copied()) } else { None };
        let fix = near.map_or_else(|| fix.to_owned(), |near| format!("did you mean {near:?}?"));
        self.reject(key, format!("unknown name {name:?}: {fix}"));
        false
    }

    /// Requires `name` to be one of the destinations `known`, which the error lists.
    pub fn known_destination(&mut self, key: &str, name: &str, known: &[&str]) -> bool {
        let others = if known.is_empty() { String::new() } else { format!(", or use one of {known:?}") };
        self.known(key, name, known, &format!("add [destination.{name}]{others}"))
    }

    /// Rejects duplicate names. `key_of` maps a list index to its config key.
    pub fn unique(&mut self, names: &[&str], key_of: impl Fn(usize) -> String) {
        let mut seen = BTreeSet::new();
        for (index, name) in names.iter().enumerate() {
            if !seen.insert(name) {
                self.reject(&key_of(index), format!("{name:?} is used twice: entries must be unique"));
            }
        }
    }

    /// Requires a table or column name that is safe to interpolate into SQL.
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
                ", with at most one dot between schema and table; use backticks around a name that contains \
                 a dot or a hyphen"
            }
            Named::Column => "",
        };
        self.reject(
            key,
            format!(
                "{name:?} is not a valid SQL name: use at most 64 letters, digits, _ and $, not starting \
                 with a digit{dot}"
            ),
        );
    }

    /// Makes the later checks of SQL follow the rules of the store's database.
    pub(crate) fn use_dialect_of(&mut self, database: &Database) {
        if database.postgres_url().is_some() {
            self.syntax = Syntax::Postgres;
        }
        self.accepts_nul_in_sql = database.accepts_nul_in_sql();
    }

    /// Rejects a statement or a condition that cannot be sent to the database.
    pub fn sql(&mut self, key: &str, sql: Option<&str>) {
        if let Some(sql) = sql
            && !self.accepts_nul_in_sql
        {
            self.valid(key, text::check_sql(sql));
        }
    }

    /// Resolves a path relative to the config file's directory.
    pub fn path(&self, path: &str) -> PathBuf {
        self.directory.join(path)
    }

    /// Resolves the path of a file that must exist and fit the size limit.
    pub fn file(&mut self, key: &str, path: Option<String>, limit: Limit) -> Option<PathBuf> {
        let path = self.path(&path?);
        if !path.is_file() && self.is_own() {
            let shown = path.display();
            self.reject(
                key,
                format!(
                    "{shown} is not a readable file (relative paths are resolved from the config file's \
                     directory)"
                ),
            );
        }
        if let Err(problem) = limit.check_file(&path) {
            self.reject(key, format!("{} {problem}", path.display()));
            return None;
        }
        Some(path)
    }

    /// Returns the path of a `sqlite:` URL, written out or given as `${NAME}`, or `None` for other URLs.
    pub fn sqlite_path(&self, url: &str) -> Option<String> {
        let name = url.trim().strip_prefix("${").and_then(|rest| rest.strip_suffix('}'));
        let url = name.and_then(|name| self.environment.variables.get(name)).map_or(url, String::as_str);
        dialect::without_driver(url).as_deref().unwrap_or(url).strip_prefix("sqlite:").map(str::to_owned)
    }

    /// Detects an ambiguous `sqlite:///name`, which is `/name` for consign and `./name` for SQLAlchemy. Returns
    /// `name` if `./name` exists and is not the same file as `/name`.
    pub fn sqlalchemy_file<'p>(&self, path: &'p str) -> Option<&'p str> {
        let relative = path.strip_prefix("///")?;
        let file = self.path(relative).canonicalize().ok().filter(|file| file.is_file())?;
        (Path::new(path).canonicalize().ok() != Some(file)).then_some(relative)
    }

    /// Parses a connection URL. `password` is the key and the value of its `password_file`. If that is set, the
    /// file's content becomes the URL's password.
    pub fn url(
        &mut self,
        key: &str,
        text: &str,
        schemes: &[&str],
        password: (&str, Option<String>),
    ) -> Option<ConnectionUrl> {
        let variables = &self.environment.variables;
        let unset = || self.stand_in(key, text, schemes.first()?);
        let parsed = ConnectionUrl::parse(text, |name| variables.get(name).cloned().or_else(unset));
        let mut url = parsed.map_err(|problem| self.reject_url(key, &problem)).ok()?;
        if !schemes.contains(&url.scheme.as_str()) {
            self.reject(
                key,
                format!("unsupported URL scheme {:?}: use {}", url.scheme, schemes.join(" or ")),
            );
        }
        if writes_password(text) {
            self.note_inline_secret(key);
        }

        let (password_key, file) = password;
        if let Some(secret) = file.and_then(|file| self.secret(password_key, &file)) {
            if url.password.is_some() {
                self.reject(password_key, "the URL also contains a password: remove one of the two");
            }
            if secret.expose().trim() != secret.expose() {
                self.add_finding(Finding::warning(
                    "password-white-space",
                    password_key,
                    "the password begins or ends with white space, such as a blank line, which is sent as part of it",
                    "remove the white space from the file, unless it belongs to the password; one final line break is \
                     ignored",
                ));
            }
            url.password = Some(secret);
        }
        Some(url)
    }

    /// Records that `key` holds a secret in plain text.
    pub fn note_inline_secret(&mut self, key: &str) {
        if matches!(self.source.place(key), Place::File { .. }) {
            self.inline_secret = Some(key.to_owned());
        }
    }

    /// Returns whether the config belongs to this process rather than to another service.
    pub fn is_own(&self) -> bool {
        self.owner != Owner::OtherService
    }

    /// Returns whether the variables and secret files of `key` must exist.
    pub fn needs_secrets(&self, key: &str) -> bool {
        match self.owner {
            Owner::This => true,
            Owner::DatabaseCommand => is_of_database(key),
            Owner::OtherService => false,
        }
    }

    /// Returns a dummy value for an unset variable in `text`, or `None` if the [`Owner`] needs the real one.
    fn stand_in(&self, key: &str, text: &str, scheme: &str) -> Option<String> {
        let is_whole_url = whole_placeholder(text).is_some() && !is_of_database(key);
        let value = if is_whole_url { format!("{scheme}://unset.invalid") } else { "unset".into() };
        (!self.needs_secrets(key)).then_some(value)
    }

    /// Reports an invalid URL. If a variable is unset and a `.env` file exists, adds that consign ignores the file.
    fn reject_url(&mut self, key: &str, problem: &InvalidUrl) {
        let files = [self.path(".env"), ".env".into()];
        let ignored = files.iter().find(|file| matches!(problem, InvalidUrl::Unset(_)) && file.is_file());
        let hint = ignored
            .map(|file| format!("; consign does not read {}, so export its variables", file.display()));
        self.reject(key, format!("{problem}{}", hint.unwrap_or_default()));
    }

    /// Replaces each `${NAME}` in `text` with the value of that environment variable.
    pub fn expanded(&mut self, key: &str, text: &str) -> Option<Secret> {
        let mut pieces = text.split("${");
        let mut whole = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let Some((name, rest)) = piece.split_once('}') else {
                self.reject(key, InvalidUrl::Placeholder);
                return None;
            };
            let value = self.environment.variables.get(name).cloned();
            let Some(value) = value.or_else(|| self.stand_in(key, text, "https")) else {
                self.reject_url(key, &InvalidUrl::Unset(name.into()));
                return None;
            };
            whole.extend([&value, rest]);
        }
        Some(Secret::new(whole))
    }

    /// Reads a secret from a file. A missing file gives a stand-in, unless the secret is needed.
    pub fn secret(&mut self, key: &str, path: &str) -> Option<Secret> {
        let path = self.path(path);
        match text::read(&path, Limit::SECRET) {
            Ok(text) => {
                let text = consign_socket::password::trim(&text);
                if text.is_empty() {
                    self.reject(key, format!("{} is empty: write the secret to this file", path.display()));
                    return None;
                }
                self.check_secret(key, &path);
                Some(Secret::of_file(text, path))
            }
            Err(_) if !self.needs_secrets(key) => Some(Secret::new("NotOnThisMachineAtAll")),
            Err(problem) => {
                self.reject(key, format!("{} {problem}", path.display()));
                None
            }
        }
    }
}

fn is_of_database(key: &str) -> bool {
    key.starts_with("store.") || key.starts_with("outbox[")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Named {
    /// A table, optionally qualified as `schema.table`.
    Table,
    Column,
}
