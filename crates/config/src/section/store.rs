//! `[store]` and `[inbox]`: the database and the table of deduplication records.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::finding::Finding;

use crate::checker::{Checker, Named};
use crate::connection::database::Database;
use crate::connection::server::{self, Tls, add_postgres_keys, server_url};
use crate::raw::{RawInbox, RawStore};

/// The standard column names of the inbox table, with the optional columns last.
pub const INBOX_COLUMNS: [&str; 7] = [
    "consumer_name",
    "business_key",
    "event_id",
    "fingerprint",
    "comparison_version",
    "applied_at",
    "aggregate_version",
];

/// The keys of `[store]` that do not apply to SQLite.
const SERVER_KEYS: [&str; 10] = [
    "password_file",
    "aws_iam_region",
    "time_zone",
    "schema",
    "pooled",
    "single_writer",
    "tls",
    "tls_ca_file",
    "tls_client_cert_file",
    "tls_client_key_file",
];

/// The upper bound for retention periods: 100 years.
pub const DAYS_MAX: u64 = 36_500;

/// The database and its connection settings.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    pub database: Database,
    /// The TLS mode, which also applies to outboxes in other databases.
    pub tls: Tls,
    /// Maximum size of the connection pool.
    pub connections: u32,
    /// The most connections of a process to one server, if outboxes have their own databases.
    pub server_connections: u32,
    /// Whether the config states that limit, so that it also applies to a single database.
    pub states_server_connections: bool,
    /// Whether all writes go to one node of a cluster. It also applies to outboxes in other databases.
    pub is_single_writer: bool,
}

/// The table of deduplication records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InboxConfig {
    /// The table name, optionally qualified with its schema.
    pub table: String,
    /// Maps standard column names to this table's names, where they differ.
    pub columns: BTreeMap<String, String>,
    /// How long deduplication records are kept. `None` keeps them forever.
    pub retention: Option<Duration>,
    /// Whether running processes purge the records that are older than `retention`.
    pub purges_in_background: bool,
    /// The names under which this service writes records without a consumer in the config.
    pub other_names: Vec<String>,
    /// Whether the config states that the records of all unknown names belong to other services.
    pub is_shared: bool,
    /// The name of the outbox that stores the messages of `push_to`, if the config sets it.
    pub push_outbox: Option<String>,
    /// How far back operators may replay events.
    pub replay_horizon: Duration,
    /// How long a message that no consumer of its queue handles stays parked.
    pub unhandled_patience: Duration,
}

impl InboxConfig {
    /// Returns this table's name for a standard column.
    pub fn actual<'a>(&'a self, column: &'a str) -> &'a str {
        self.columns.get(column).map_or(column, String::as_str)
    }
}

pub fn read_store(checker: &mut Checker<'_>, raw: Option<RawStore>) -> Option<StoreConfig> {
    const EXAMPLE: &str = "url = \"postgres://user@host:5432/database\", \"mysql://user@host:3306/database\" or \"sqlite:file.db\"";
    let Some(mut raw) = raw else {
        checker.reject("store", format!("the section is missing: write [store] with {EXAMPLE}"));
        return None;
    };
    let connections = checker.within("store.connections", raw.connections, 1..=1000);
    let server_connections = checker.within("store.server_connections", raw.server_connections, 2..=10_000);
    let states_server_connections = checker.has("store.server_connections");
    let is_single_writer = raw.single_writer;
    let url = checker.required("store.url", raw.url.take(), EXAMPLE)?;
    if let Some(path) = checker.sqlite_path(&url) {
        checker.forbid("store", &SERVER_KEYS, "does not apply to sqlite: remove it");
        let database = sqlite_file(checker, "store.url", &path)?;
        return Some(StoreConfig {
            database,
            tls: Tls::AsUrl,
            connections,
            server_connections,
            states_server_connections,
            is_single_writer,
        });
    }
    let tls = server::read_tls(checker, &mut raw);
    let mut database = server(checker, "store", &url, raw.password_file, raw.time_zone, &tls)?;
    add_postgres_keys(checker, "store", &mut database, raw.schema, raw.pooled);
    if let (Some(region), Some(url)) = (raw.aws_iam_region, database.server_url_mut()) {
        crate::connection::iam::log_in_to_rds(checker, "store", url, &tls, region);
    }
    Some(StoreConfig {
        database,
        tls,
        connections,
        server_connections,
        states_server_connections,
        is_single_writer,
    })
}

/// Resolves the path of a `sqlite:` URL.
pub fn sqlite_file(checker: &mut Checker<'_>, key: &str, path: &str) -> Option<Database> {
    let path = checker.expanded(key, path)?;
    let path = path.expose();
    if let Some(path) = path_on_drive(path).filter(|_| cfg!(windows)) {
        return Some(Database::Sqlite { path: path.into() });
    }

    if let Some(relative) = checker.sqlalchemy_file(path) {
        let text =
            format!("the URL names /{relative}, but SQLAlchemy would open the existing file ./{relative}");
        let fix = format!("write \"sqlite:{relative}\" for that file, or \"sqlite:/{relative}\"");
        checker.add_finding(Finding::warning("sqlite-path-absolute", key, text, fix));
    }
    let path = path.strip_prefix("//").unwrap_or(path);
    if path.is_empty() || path.contains([':', '?']) {
        // An in-memory database is private to one connection, but consign uses several.
        checker.reject(key, "the URL must name a file, without options: write \"sqlite:file.db\"");
        return None;
    }
    Some(Database::Sqlite { path: checker.path(path) })
}

/// Recognises an absolute Windows path without options, as in `sqlite:C:\shop.db` or `sqlite:///C:/shop.db`.
fn path_on_drive(path: &str) -> Option<&str> {
    let path = path.trim_start_matches('/');
    let rest = path.strip_prefix(|drive: char| drive.is_ascii_alphabetic())?.strip_prefix(':')?;
    (rest.starts_with(['/', '\\']) && !rest.contains([':', '?'])).then_some(path)
}

/// Validates the server URL and time zone of `section`.
pub fn server(
    checker: &mut Checker<'_>,
    section: &str,
    url: &str,
    password_file: Option<String>,
    time_zone: Option<String>,
    tls: &Tls,
) -> Option<Database> {
    if let Some(zone) = &time_zone
        && !is_time_zone(zone)
    {
        let text = format!(
            "{zone:?} is not a time zone: write an offset such as \"+09:00\", or a name such as \"Asia/Tokyo\""
        );
        checker.reject(&format!("{section}.time_zone"), text);
    }
    let url = server_url(checker, section, url, password_file, tls)?;
    Some(Database::Server { url, time_zone })
}

/// Accepts an offset in MySQL's range, or text that looks like a zone name.
fn is_time_zone(text: &str) -> bool {
    let Some(offset) = text.strip_prefix(['+', '-']) else {
        let plain = |character: char| character.is_ascii_alphanumeric() || "_/+-".contains(character);
        return text.starts_with(|first: char| first.is_ascii_alphabetic()) && text.chars().all(plain);
    };
    let Some((hours, minutes)) = offset.split_once(':') else { return false };
    let number = |digits: &str| match digits.len() {
        2 if digits.bytes().all(|byte| byte.is_ascii_digit()) => digits.parse::<i32>().ok(),
        _ => None,
    };
    let (Some(hours), Some(minutes)) = (number(hours), number(minutes)) else { return false };
    let total = (hours * 60 + minutes) * if text.starts_with('-') { -1 } else { 1 };
    minutes < 60 && (-(13 * 60 + 59)..=14 * 60).contains(&total)
}

pub fn read_inbox(checker: &mut Checker<'_>, raw: RawInbox) -> InboxConfig {
    checker.identifier("inbox.table", &raw.table, Named::Table);
    columns(checker, "inbox", &raw.columns, &INBOX_COLUMNS);
    let retention_days =
        raw.retention_days.map(|days| checker.within("inbox.retention_days", days, 0..=DAYS_MAX));
    if raw.background_purge && retention_days.is_none() {
        checker.reject(
            "inbox.background_purge",
            "needs the age of the markers to purge: add retention_days = 30",
        );
    }
    if raw.purge_scope.as_ref().is_some_and(|scope| scope != "own") {
        checker.reject(
            "inbox.purge_scope",
            "must be \"own\", because a purge never deletes the markers of other services: list any further names of \
             this service in other_names",
        );
    }
    let replay_days: u64 = checker.within("inbox.replay_horizon_days", raw.replay_horizon_days, 0..=DAYS_MAX);
    let unhandled_patience =
        checker.seconds("inbox.unhandled_seconds", raw.unhandled_seconds, 0..=DAYS_MAX * 86_400);
    InboxConfig {
        table: raw.table,
        columns: raw.columns,
        retention: retention_days.map(days),
        purges_in_background: raw.background_purge,
        other_names: raw.other_names,
        is_shared: raw.purge_scope.is_some(),
        push_outbox: raw.push_outbox,
        replay_horizon: days(replay_days),
        unhandled_patience,
    }
}

pub fn days(days: u64) -> Duration {
    Duration::from_hours(days * 24)
}

/// Validates a column mapping: each key must be a standard column, and the resulting names must be distinct.
pub fn columns(checker: &mut Checker<'_>, key: &str, columns: &BTreeMap<String, String>, standard: &[&str]) {
    let actual = |column: &'_ str| columns.get(column).map_or(column.to_owned(), Clone::clone);
    for (column, name) in columns {
        let key = format!("{key}.columns.{column}");
        checker.identifier(&key, name, Named::Column);
        if !standard.contains(&column.as_str()) {
            checker.known(
                &key,
                column,
                standard,
                &format!("the standard columns are {}", standard.join(", ")),
            );
            continue;
        }
        let other =
            standard.iter().find(|other| **other != column && actual(other).eq_ignore_ascii_case(name));
        if let Some(other) = other {
            checker.reject(
                &key,
                format!("{name:?} is also the name of the {other} column: column names must be distinct"),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::path_on_drive;

    #[test]
    fn a_windows_path_has_a_drive_and_no_options() {
        assert_eq!(path_on_drive(r"C:\shop.db"), Some(r"C:\shop.db"));
        assert_eq!(path_on_drive("///c:/shop.db"), Some("c:/shop.db"));
        for other in [":memory:", "C:shop.db", "C:/shop.db?mode=memory", "file:/shop.db", "/shop.db"] {
            assert_eq!(path_on_drive(other), None, "{other}");
        }
    }
}
