//! Connection settings for PostgreSQL.
//!
//! The URL may be the one that the application uses with libpq, JDBC, node-postgres or Prisma. So the
//! parameters of those clients are translated, and sqlx gets only the ones that it knows.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fmt};

use consign_core::ports::StoreError;
use consign_socket::password::Password;
use sqlx::ConnectOptions;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use url::Url;

use super::connection::tcp_host;
use crate::driver::encryption::{Encryption, is_public_host};

/// How many names at the start of [`Options::PARAMETERS`] are passed on to sqlx.
const SQLX_PARAMETER_COUNT: usize = 8;

/// Connection settings for a PostgreSQL server. Start with [`Options::new`].
#[derive(Clone)]
#[non_exhaustive]
pub struct Options {
    /// `postgres://user:password@host:port/database`, optionally with [`Self::PARAMETERS`].
    pub url: String,
    /// Overrides the password in the URL.
    pub password: Option<Password>,
    /// The time zone of the values in `timestamp` columns, which have none themselves. `None` is UTC.
    pub time_zone: Option<String>,
    /// The schema of all tables whose names have none, or a comma-separated search path. `None` uses the role's `search_path`.
    pub schema: Option<String>,
    /// Whether to keep no prepared statements, for a pooler that does not support them.
    pub pooled: bool,
    pub encryption: Encryption,
    /// The file with the certificate authority to trust.
    pub certificate_authority: Option<PathBuf>,
    /// The most connections for handlers, and separately for consign's own work other than polls, claims and settles.
    pub connections_max: u32,
    /// How long to wait for a connection.
    pub connect_timeout: Duration,
    /// Time limit for a transaction, after which its connection is closed. It must be shorter than a lease.
    /// The server also limits statements to 10 s and lock waits to 2 s.
    pub unit_timeout: Duration,
    /// Whether the URL or `PGCHANNELBINDING` asks for channel binding. The driver substitutes `verify-full`.
    pub(super) wants_channel_binding: bool,
}

impl Options {
    /// The known query parameters of a URL. Others are ignored.
    #[rustfmt::skip]
    pub const PARAMETERS: &[&str] = &[
        "host", "port", "user", "dbname", "options", "application_name", "sslcert", "sslkey",
        "password", "sslmode", "ssl", "sslrootcert", "channel_binding", "connect_timeout", "schema", "currentSchema",
        "pgbouncer", "sslaccept", "sslnegotiation", "gssencmode", "ssl-mode", "requiressl",
        // These configure the application's own client, and have no effect here.
        "connection_limit", "pool_timeout", "socket_timeout", "statement_cache_size", "target_session_attrs",
        "uselibpqcompat", "serverVersion", "charset", "supa",
    ];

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
            wants_channel_binding: false,
        }
    }

    /// Checks the URL without connecting. The error never quotes the URL.
    pub fn check(&self) -> Result<(), StoreError> {
        self.resolve().map(drop)
    }

    /// Returns sqlx's options, and a copy of these options that includes the URL's parameters.
    pub(super) fn resolve(&self) -> Result<(PgConnectOptions, Self), StoreError> {
        // The parsers' own messages may quote parts of the URL.
        let malformed = || {
            invalid(
                "is not of the form postgres://user:password@host:port/database, with one host; reach a cluster \
                 through a proxy, or a DNS name that follows the primary",
            )
        };
        let url = Url::parse(&self.url).ok().filter(|url| matches!(url.scheme(), "postgres" | "postgresql"));
        let mut url = url.ok_or_else(malformed)?;

        let mut parameters: BTreeMap<String, String> = url.query_pairs().into_owned().collect();
        // Removes these synonyms from the parameters, and returns the value of the last one that is present.
        let mut take = |names: &[&str]| names.iter().filter_map(|name| parameters.remove(*name)).next_back();
        let mut resolved = self.clone();
        resolved.schema = resolved.schema.or(take(&["currentSchema", "schema"]));
        resolved.pooled |= take(&["pgbouncer"]).is_some_and(|value| value == "true");
        if let Some(seconds) = take(&["connect_timeout"]) {
            match seconds
                .parse()
                .map_err(|_| invalid("has a connect_timeout that is not a number of seconds"))?
            {
                // To libpq, 0 means no limit. Here, every wait has one.
                0_u16 => {}
                seconds => resolved.connect_timeout = Duration::from_secs(seconds.into()),
            }
        }

        if is_required("gssencmode", take(&["gssencmode"]), "PGGSSENCMODE")? {
            return Err(invalid(
                "has gssencmode=require, or inherits it from PGGSSENCMODE, which is not supported: use \
                 sslmode=verify-full instead",
            ));
        }
        resolved.wants_channel_binding =
            is_required("channel_binding", take(&["channel_binding"]), "PGCHANNELBINDING")?;

        // Decide the TLS mode.
        let authority = take(&["sslrootcert"]);
        // `ssl-mode` is sqlx's spelling, and `requiressl` is libpq's old one.
        let old_mode = take(&["requiressl"]).filter(|value| value == "1").map(|_| "require".to_owned());
        let stated_mode = take(&["ssl-mode", "sslmode"]).or(old_mode);
        let mut mode =
            self.ssl_mode(stated_mode.as_deref(), take(&["ssl"]).as_deref(), authority.as_deref())?;
        // sqlx has no channel binding. Its purpose is to rule out a man in the middle, and so does a verified
        // certificate and host name. Prisma's `sslaccept=strict` asks for that verification itself.
        let is_strict = match take(&["sslaccept"]).as_deref() {
            Some("strict") => true,
            Some("accept_invalid_certs") | None => false,
            Some(_) => {
                return Err(invalid("has an unknown sslaccept: set it to strict or accept_invalid_certs"));
            }
        };
        let is_off = matches!(mode, Some(PgSslMode::Disable));
        if resolved.wants_channel_binding && is_off {
            return Err(invalid(
                "has channel_binding=require, or inherits it from PGCHANNELBINDING, which needs TLS: remove it, or \
                 turn TLS on",
            ));
        } else if resolved.wants_channel_binding || is_strict && !is_off {
            mode = Some(PgSslMode::VerifyFull);
        }

        // Always give sqlx a password, even an empty one. Otherwise it reads ~/.pgpass and logs its malformed
        // lines.
        let fallback = || url.password().is_none().then(|| env::var("PGPASSWORD").unwrap_or_default());
        let configured = self.password.as_ref().map(Password::current);
        let password = configured.or(take(&["password"])).or_else(fallback);

        // sqlx logs the value of a parameter that it does not know.
        parameters.retain(|name, _| Self::PARAMETERS[..SQLX_PARAMETER_COUNT].contains(&name.as_str()));
        url.query_pairs_mut()
            .clear()
            .extend_pairs(parameters)
            .extend_pairs(password.map(|it| ("password", it)));
        let mut address = PgConnectOptions::from_url(&url).map_err(|_| malformed())?;
        if address.get_host().contains(',') {
            return Err(malformed());
        }

        // Without a stated mode, verify a public host, and any host for which an authority is named.
        let names_authority = authority.is_some() || self.certificate_authority.is_some();
        let is_verified = tcp_host(&address).is_some_and(|host| names_authority || is_public_host(host));
        let default_mode = if is_verified { PgSslMode::VerifyFull } else { PgSslMode::Prefer };
        let mut mode = match mode {
            Some(mode) => mode,
            None => inherited_mode(default_mode)?,
        };

        // sqlx has read `PGSSLROOTCERT`, but does not let the authority raise the mode.
        let default_authority = env::var("PGSSLROOTCERT").ok();
        let may_raise = self.encryption == Encryption::AsUrl && stated_mode.as_deref() != Some("no-verify");
        if may_raise && tcp_host(&address).is_some() {
            mode = raise_for_authority(mode, authority.as_deref().or(default_authority.as_deref()));
        }

        // sqlx would also accept the system's authorities, for any name.
        let has_authority = names_authority || default_authority.as_ref().is_some_and(|it| !it.is_empty());
        if has_authority && matches!(mode, PgSslMode::VerifyCa) {
            mode = PgSslMode::VerifyFull;
        }

        // `system` asks for the system's authorities, and names no file.
        let authority = authority.filter(|file| file != "system").map(PathBuf::from);
        if let Some(file) = self.certificate_authority.clone().or(authority) {
            address = address.ssl_root_cert(file);
        } else if matches!(default_authority.as_deref(), Some("system" | "")) {
            address = address.ssl_root_cert_from_pem(Vec::new());
        }
        Ok((address.ssl_mode(mode), resolved))
    }

    /// Combines `encryption` with the URL's `sslmode`, `ssl` and `sslrootcert`. Returns `None` if none of
    /// them sets a mode.
    fn ssl_mode(
        &self,
        mode: Option<&str>,
        ssl: Option<&str>,
        authority: Option<&str>,
    ) -> Result<Option<PgSslMode>, StoreError> {
        // libpq lets `sslrootcert` raise the mode. JDBC and node-postgres verify the server if `ssl` is true.
        let of_url = match (mode, ssl, authority) {
            (Some("verify-full"), ..) | (None, Some("true" | "1" | ""), _) | (.., Some("system")) => {
                Some(PgSslMode::VerifyFull)
            }
            (Some("verify-ca"), ..) | (Some("require"), _, Some(_)) => Some(PgSslMode::VerifyCa),
            (Some("require" | "no-verify"), ..) => Some(PgSslMode::Require),
            (Some("prefer" | "allow"), ..) => Some(PgSslMode::Prefer),
            (Some("disable"), ..) | (None, Some("false" | "0"), _) => Some(PgSslMode::Disable),
            (None, None, _) => None,
            _ => {
                return Err(invalid(
                    "has an unknown TLS mode: set sslmode to disable, prefer, require, verify-ca or verify-full",
                ));
            }
        };

        Ok(match self.encryption {
            Encryption::AsUrl => of_url,
            Encryption::Off => Some(PgSslMode::Disable),
            Encryption::Required => Some(PgSslMode::Require),
            Encryption::VerifyCertificate => Some(PgSslMode::VerifyCa),
            Encryption::VerifyIdentity => Some(PgSslMode::VerifyFull),
        })
    }

    /// Returns the configured schema in which tables are created.
    pub(super) fn first_schema(&self) -> Option<&str> {
        self.schema.as_deref()?.split(',').next().map(str::trim)
    }

    /// Returns the settings of every transaction, each in the form that follows `SET`.
    pub(super) fn settings(&self) -> Result<Vec<String>, StoreError> {
        crate::driver::server::check_time_zone(self.time_zone.as_deref())?;
        let zone =
            self.time_zone.iter().map(|zone| format!("TIME ZONE {}", crate::driver::zone_literal(zone)));
        let path =
            |names: &str| names.split(',').map(|name| quoted(name.trim())).collect::<Vec<_>>().join(", ");
        let schema = self.schema.iter().map(|names| format!("search_path = {}", path(names)));
        Ok(zone.chain(schema).collect())
    }
}

/// An empty variable counts as unset.
fn variable(name: &str) -> Option<String> {
    Some(env::var_os(name)?.to_string_lossy().into_owned()).filter(|value| !value.is_empty())
}

/// Reads a parameter, or else its variable, that can demand a protection. As in libpq, an unknown value is an error,
/// because it may be a mistyped `require`.
fn is_required(parameter: &str, stated: Option<String>, variable_name: &str) -> Result<bool, StoreError> {
    match stated.or_else(|| variable(variable_name)).as_deref() {
        Some("require") => Ok(true),
        Some("prefer" | "disable" | "") | None => Ok(false),
        Some(_) => Err(invalid(&format!(
            "has an unknown {parameter}, or inherits it from {variable_name}: set it to disable, prefer or require"
        ))),
    }
}

/// Returns the mode of `PGSSLMODE`, or else `default`, which libpq's old variable `PGREQUIRESSL` can only raise.
fn inherited_mode(default: PgSslMode) -> Result<PgSslMode, StoreError> {
    let requires_tls = variable("PGREQUIRESSL").is_some_and(|value| value.starts_with('1'));
    match variable("PGSSLMODE").as_deref() {
        // node-postgres has this name for `require`.
        Some("no-verify") => Ok(PgSslMode::Require),
        Some(mode) => mode.parse().map_err(|_| {
            invalid(
                "inherits an unknown TLS mode from PGSSLMODE: set that variable to disable, prefer, require, \
                 verify-ca or verify-full",
            )
        }),
        None if requires_tls && matches!(default, PgSslMode::Prefer) => Ok(PgSslMode::Require),
        None => Ok(default),
    }
}

/// Applies libpq's rules for `sslrootcert`: `system` means `verify-full`, and a file that exists turns `require` into
/// `verify-ca`. sqlx also accepts the certificate itself in `PGSSLROOTCERT`.
fn raise_for_authority(mode: PgSslMode, authority: Option<&str>) -> PgSslMode {
    let exists = |authority: &str| Path::new(authority).exists() || authority.contains("-----BEGIN");
    match (mode, authority) {
        (PgSslMode::Disable, _) => mode,
        (_, Some("system")) => PgSslMode::VerifyFull,
        (PgSslMode::Require, Some(authority)) if exists(authority) => PgSslMode::VerifyCa,
        _ => mode,
    }
}

pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn invalid(problem: &str) -> StoreError {
    StoreError::Data(format!("the URL {problem}"))
}

impl fmt::Debug for Options {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Options").field("encryption", &self.encryption).finish_non_exhaustive()
    }
}
