//! Connection settings for PostgreSQL.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use consign_core::ports::StoreError;
use sqlx::postgres::{PgConnectOptions, PgSslMode};

use crate::driver::encryption::Encryption;

/// Connection settings for a PostgreSQL server. Start with [`Options::new`].
#[derive(Clone)]
#[non_exhaustive]
pub struct Options {
    /// `postgres://user:password@host:port/database`.
    pub url: String,
    /// Overrides the password in the URL.
    pub password: Option<String>,
    /// The time zone of the values in `timestamp` columns, which have none themselves. `None` is UTC.
    pub time_zone: Option<String>,
    /// The schema of all tables whose names have none. `None` uses the role's `search_path`.
    pub schema: Option<String>,
    /// Whether to keep no prepared statements, for a pooler that does not support them.
    pub pooled: bool,
    pub encryption: Encryption,
    /// The file with the certificate authority to trust.
    pub certificate_authority: Option<PathBuf>,
    /// Size of the pool for inbox transactions, status and migrations. Claims and settles have their own.
    pub connections_max: u32,
    /// How long to wait for a connection.
    pub connect_timeout: Duration,
    /// Time limit for a transaction, after which its connection is closed. It must be shorter than a lease.
    /// The server also limits statements to 10 s and lock waits to 2 s.
    pub unit_timeout: Duration,
}

impl Options {
    /// Returns the default options for the server at `url`.
    pub fn new(url: impl Into<String>) -> Self {
        Self {
            url: url.into(),
            password: None,
            time_zone: None,
            schema: None,
            pooled: false,
            encryption: Encryption::default(),
            certificate_authority: None,
            connections_max: 8,
            connect_timeout: Duration::from_secs(5),
            unit_timeout: Duration::from_secs(15),
        }
    }

    pub(super) fn connect_options(&self) -> Result<PgConnectOptions, StoreError> {
        let malformed =
            || StoreError::Data("url is not of the form postgres://user:password@host:port/database".into());
        if !["postgres://", "postgresql://"].iter().any(|scheme| self.url.starts_with(scheme)) {
            return Err(malformed());
        }
        // Discard sqlx's error message, which may quote parts of the URL.
        let mut options = self.url.parse::<PgConnectOptions>().map_err(|_| malformed())?;
        if let Some(password) = &self.password {
            options = options.password(password);
        }
        if let Some(file) = &self.certificate_authority {
            options = options.ssl_root_cert(file);
        }
        Ok(match self.encryption {
            Encryption::AsUrl => options,
            Encryption::Off => options.ssl_mode(PgSslMode::Disable),
            Encryption::Required => options.ssl_mode(PgSslMode::Require),
            Encryption::VerifyCertificate => options.ssl_mode(PgSslMode::VerifyCa),
            Encryption::VerifyIdentity => options.ssl_mode(PgSslMode::VerifyFull),
        })
    }

    /// Returns the settings of every transaction, each in the form that follows `SET`.
    pub(super) fn settings(&self) -> Result<Vec<String>, StoreError> {
        crate::driver::server::check_time_zone(self.time_zone.as_deref())?;
        let zone = self.time_zone.iter().map(|zone| {
            // As a plain string, '+09:00' would be a POSIX zone, which is nine hours behind UTC.
            let interval = if zone.starts_with(['+', '-']) { "INTERVAL " } else { "" };
            format!("TIME ZONE {interval}'{zone}'")
        });
        let schema = self.schema.iter().map(|name| format!("search_path = \"{}\"", name.replace('"', "\"\"")));
        Ok(zone.chain(schema).collect())
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Options").field("encryption", &self.encryption).finish_non_exhaustive()
    }
}
