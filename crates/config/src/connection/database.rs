//! The location of a database, as `[store]`, `[[outbox]]` and `[database.NAME]` give it.

use std::path::{Path, PathBuf};

use crate::url::ConnectionUrl;

/// The location of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Database {
    /// A server: MySQL, MariaDB or PostgreSQL, as the URL's scheme says. PostgreSQL shares this variant
    /// because a new one would break the matches of existing programs. Use [`Self::server`] and
    /// [`Self::server_url`] instead of naming it.
    MySql {
        /// The server URL. Its path is the database name, and its query includes the TLS settings,
        /// `schema` and `pooled`.
        url: ConnectionUrl,
        /// The session time zone. `None` is the server's global setting on MySQL, and UTC on PostgreSQL.
        time_zone: Option<String>,
    },
    /// A SQLite file.
    Sqlite { path: PathBuf },
}

impl Database {
    /// Describes a database on a MySQL, MariaDB or PostgreSQL server, as the URL's scheme says. Without a
    /// `time_zone`, sessions use the server's global setting on MySQL, and UTC on PostgreSQL.
    pub fn server(url: ConnectionUrl, time_zone: Option<String>) -> Self {
        Self::MySql { url, time_zone }
    }

    /// Returns the URL of a MySQL, MariaDB or PostgreSQL database, and `None` for a SQLite file.
    pub fn server_url(&self) -> Option<&ConnectionUrl> {
        match self {
            Self::MySql { url, .. } => Some(url),
            Self::Sqlite { .. } => None,
        }
    }

    pub(crate) fn server_url_mut(&mut self) -> Option<&mut ConnectionUrl> {
        match self {
            Self::MySql { url, .. } => Some(url),
            Self::Sqlite { .. } => None,
        }
    }

    /// Only MySQL accepts a NUL in the text of a statement, inside a string.
    pub(crate) fn accepts_nul_in_sql(&self) -> bool {
        self.server_url().is_some_and(|url| !url.is_postgres())
    }

    /// Returns the URL if this is a PostgreSQL database.
    pub fn postgres_url(&self) -> Option<&ConnectionUrl> {
        self.server_url().filter(|url| url.is_postgres())
    }

    /// Returns whether the config says that the URL leads to a connection pooler.
    pub(crate) fn is_pooled(&self) -> bool {
        self.postgres_url().and_then(|url| url.parameter("pgbouncer")) == Some("true")
    }
}

/// The borrowed fields of a [`Database`], for code that handles both servers and files.
#[derive(Clone, Copy, Debug)]
pub enum Location<'a> {
    /// MySQL, MariaDB or PostgreSQL.
    Server { url: &'a ConnectionUrl, time_zone: Option<&'a str> },
    /// SQLite.
    File { path: &'a Path },
}

impl<'a> Location<'a> {
    pub fn of(database: &'a Database) -> Self {
        match database {
            Database::MySql { url, time_zone } => Self::Server { url, time_zone: time_zone.as_deref() },
            Database::Sqlite { path } => Self::File { path },
        }
    }
}
