//! The scenario's database, on a server or in a SQLite file.

use std::path::Path;

use anyhow::Result;

use super::server::ServerDatabase;
use super::sqlite::SqliteFile;
use crate::services::catalog::Service;
use crate::services::site::Site;

const SQLITE_FILE: &str = "store.db";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    Postgres,
    Mysql,
    Sqlite,
}

impl Dialect {
    /// Returns the name in the scenarios and in the dumps' file names.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Postgres => "postgres",
            Self::Mysql => "mysql",
            Self::Sqlite => "sqlite",
        }
    }

    pub const fn service(self) -> Option<Service> {
        match self {
            Self::Postgres => Some(Service::Postgres),
            Self::Mysql => Some(Service::Mysql),
            Self::Sqlite => None,
        }
    }

    /// Removes the time zone for SQLite, where consign rejects that key.
    pub fn adapt_config(self, config: &str) -> String {
        if self == Self::Sqlite { config.replace("time_zone = \"+00:00\"\n", "") } else { config.into() }
    }

    /// Replaces the placeholders that `scenario.toml` describes.
    fn translate(self, statements: &str) -> String {
        let [json, timestamp, serial] = match self {
            Self::Postgres => ["JSONB", "TIMESTAMPTZ", "SERIAL"],
            Self::Mysql => ["JSON", "DATETIME(6)", "INT AUTO_INCREMENT"],
            Self::Sqlite => ["TEXT", "TEXT", "INTEGER"],
        };
        let in_hours = |hours: i32| match self {
            Self::Postgres => format!("now() + INTERVAL '{hours}' HOUR"),
            Self::Mysql => format!("NOW(6) + INTERVAL {hours} HOUR"),
            Self::Sqlite => format!("strftime('%Y-%m-%d %H:%M:%f000', 'now', '{hours} hours')"),
        };
        statements
            .replace("{json}", json)
            .replace("{timestamp}", timestamp)
            .replace("{serial}", serial)
            .replace("{ten_days_ago}", &in_hours(-10 * 24))
            .replace("{in_an_hour}", &in_hours(1))
    }
}

pub struct Database<'a> {
    dialect: Dialect,
    place: Place<'a>,
}

enum Place<'a> {
    Server(ServerDatabase<'a>),
    File(SqliteFile),
}

impl<'a> Database<'a> {
    /// Creates an empty database. That of SQLite is in the stage's `folder`.
    pub fn create(site: &'a Site, dialect: Dialect, folder: &Path) -> Result<Self> {
        let place = match dialect.service() {
            Some(service) => Place::Server(ServerDatabase::create(site, service)?),
            None => Place::File(SqliteFile::new(folder.join(SQLITE_FILE))?),
        };
        Ok(Self { dialect, place })
    }

    pub fn remove(&self) -> Result<()> {
        match &self.place {
            Place::Server(server) => server.remove(),
            Place::File(_) => Ok(()),
        }
    }

    pub fn url(&self) -> String {
        match &self.place {
            Place::Server(server) => server.url(),
            Place::File(_) => format!("sqlite:{SQLITE_FILE}"),
        }
    }

    /// Returns a line for each row.
    pub fn query(&self, sql: &str) -> Result<String> {
        match &self.place {
            Place::Server(server) => server.query(sql),
            Place::File(file) => file.query(sql),
        }
    }

    /// Runs statements of the scenario in one transaction.
    pub fn transact(&self, statements: &str) -> Result<()> {
        let statements = self.dialect.translate(statements.trim_end().trim_end_matches(';'));
        // SQLite does not wait for the write lock in a transaction that has begun by reading.
        let begin = if self.dialect == Dialect::Sqlite { "BEGIN IMMEDIATE" } else { "BEGIN" };
        self.query(&format!("{begin}; {statements}; COMMIT")).map(drop)
    }

    /// Returns statements that recreate the tables in any database, and change no setting of the session.
    pub fn dump(&self) -> Result<String> {
        match &self.place {
            Place::Server(server) => server.dump(),
            Place::File(file) => file.dump(),
        }
    }
}
