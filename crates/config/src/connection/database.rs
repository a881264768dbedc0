//! The location of a database, as `[store]`, `[[outbox]]` and `[database.NAME]` give it.

use std::path::PathBuf;

use crate::url::ConnectionUrl;

/// The location of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Database {
    /// A server: MySQL, MariaDB or PostgreSQL, as the URL's scheme says.
    Server {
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
    /// Returns the URL of a MySQL, MariaDB or PostgreSQL database, and `None` for a SQLite file.
    pub fn server_url(&self) -> Option<&ConnectionUrl> {
        match self {
            Self::Server { url, .. } => Some(url),
            Self::Sqlite { .. } => None,
        }
    }

    pub(crate) fn server_url_mut(&mut self) -> Option<&mut ConnectionUrl> {
        match self {
            Self::Server { url, .. } => Some(url),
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
