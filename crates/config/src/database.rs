//! The location of a database, as `[store]`, `[[outbox]]` and `[database.NAME]` give it.

use std::path::PathBuf;

use super::url::ConnectionUrl;

/// The location of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Database {
    /// A server: MySQL, MariaDB or PostgreSQL, as the URL's scheme says. PostgreSQL shares this variant
    /// because a new one would break the matches of existing programs.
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
    /// Returns the URL if this is a PostgreSQL database.
    pub fn postgres_url(&self) -> Option<&ConnectionUrl> {
        match self {
            Self::MySql { url, .. } if url.is_postgres() => Some(url),
            Self::MySql { .. } | Self::Sqlite { .. } => None,
        }
    }
}
