//! Translates database URLs as JDBC and SQLAlchemy write them.
//!
//! Users can then copy the URL of their application. [`without_driver`] corrects the scheme before the URL is
//! parsed, and [`translate`] converts its query afterwards. The TLS parameters that any MySQL URL may have are left to
//! the store's `translate_tls`, which runs last.

use consign_store::driver::encryption::is_public_host;
use consign_store::mysql::tls_parameters::{explain_unsupported, is_tls_name, strengthens_tls};
use consign_store::postgres;

use super::{ConnectionUrl, Secret};

/// The known query parameters of a MySQL URL. Error messages list the first seven.
pub const MYSQL_KEYS: [&str; 15] = [
    "ssl-mode",
    "ssl-ca",
    "ssl-cert",
    "ssl-key",
    "collation",
    "socket",
    "statement-cache-capacity",
    "sslmode",
    "sslca",
    "sslcert",
    "sslkey",
    "tls-sni-servername",
    // These have no effect, because consign sets the session's character set and time zone itself.
    "charset",
    "time-zone",
    "timezone",
];
/// From the weakest to the strictest.
pub const SSL_MODES: [&str; 5] = ["disabled", "preferred", "required", "verify_ca", "verify_identity"];

/// Parameters that configure only the application's own driver, in lower case. `serverTimezone` is among them
/// because it describes the server's zone, which consign reads from the server.
const IGNORED: &str = "allowmultiqueries allowpublickeyretrieval autoreconnect cacheprepstmts characterencoding \
    charactersetresults connect_timeout connectioncollation connectiontimezone connecttimeout \
    createdatabaseifnotexist failoverreadonly logintimeout nullcatalogmeanscurrent prepared_statement_cache_size \
    preparethreshold prepstmtcachesize prepstmtcachesqllimit read_timeout rewritebatchedinserts \
    rewritebatchedstatements servertimezone sockettimeout stringtype targetservertype tcpkeepalive \
    tinyint1isbit use_unicode uselegacydatetimecode useserverprepstmts useunicode write_timeout \
    zerodatetimebehavior";

/// Removes `jdbc:` or `+driver` from a database URL. Returns `None` if the URL has neither.
pub fn without_driver(text: &str) -> Option<String> {
    let (scheme, rest) = text.split_once(':')?;
    let native = match scheme.split_once('+') {
        // For SQLAlchemy, the path begins after the third slash.
        Some(("sqlite", _)) => format!("sqlite:{}", rest.strip_prefix("///").unwrap_or(rest)),
        Some((database, _)) => format!("{database}:{rest}"),
        None if scheme == "jdbc" => rest.to_owned(),
        None => return None,
    };
    matches!(native.split_once(':')?.0, "postgresql" | "postgres" | "mysql" | "mariadb" | "sqlite")
        .then_some(native)
}

/// Replaces the driver's parameters with consign's. Unknown ones stay, so that `doctor` reports them.
pub fn translate(url: &mut ConnectionUrl) -> Result<(), String> {
    let is_postgres = url.is_postgres();
    let known = if is_postgres { postgres::Options::PARAMETERS } else { &MYSQL_KEYS };

    // MySQL's drivers set TLS with a mode or with several switches. As in Connector/J, a stated mode wins over
    // the switches that are read here. Otherwise the strictest mode that a switch implies wins.
    let mut stated_mode = None;
    let mut implied_modes = Vec::new();
    let mut follows_password = false;
    // A switch that only turns TLS on states no weaker mode, so a public host is still verified.
    let skips_verification = url.query.iter().any(|(name, value)| {
        name.eq_ignore_ascii_case("verifyServerCertificate") && value.eq_ignore_ascii_case("false")
    });
    let is_public = is_public_host(&url.host);
    let encrypted = if is_public && !skips_verification { "verify_identity" } else { "required" };
    for (name, value) in std::mem::take(&mut url.query) {
        let lower = name.to_ascii_lowercase();
        let word = value.to_ascii_lowercase().replace('-', "_");
        let mut keep = |name: &str| url.query.push((name.into(), value.clone()));
        match (is_postgres, lower.as_str(), word.as_str()) {
            (_, "user", _) => url.user = Some(value),
            (_, "password", _) => url.password = Some(Secret::new(value)),
            (true, "applicationname", _) => keep("application_name"),
            (true, "channelbinding", _) => keep("channel_binding"),
            (true, "connecttimeout", _) => keep("connect_timeout"),
            (true, "ssl", "disable" | "prefer" | "require" | "verify_ca" | "verify_full") => keep("sslmode"),
            (false, "unix_socket", _) => keep("socket"),
            (false, "serversslcert", _) => keep("ssl-ca"),
            (false, "ssl_ca" | "ssl_cert" | "ssl_key", _) => {
                keep(&lower.replace('_', "-"));
                implied_modes.push(if lower == "ssl_ca" { "verify_identity" } else { encrypted });
            }
            (false, "sslmode" | "ssl_mode" | "ssl-mode", _) => {
                stated_mode = Some(mysql_mode(&word).to_owned());
            }
            (false, "usessl", "false") | (false, "ssl_disabled", "true") => implied_modes.push("disabled"),
            // MariaDB's driver verifies the server when it encrypts, and MySQL's does not.
            (false, "usessl", "true") if url.scheme == "mariadb" => implied_modes.push("verify_identity"),
            (false, "usessl" | "requiressl", "true") => implied_modes.push(encrypted),
            (false, "verifyservercertificate", "true") => implied_modes.push("verify_ca"),
            (false, "requiressl" | "verifyservercertificate" | "ssl_disabled", "false")
            | (true, "gssencmode", "disable") => {}
            (true, ..) if is_harmless_libpq_tls(&name, &value) => {}
            _ if known.contains(&name.as_str()) => keep(&name),
            (false, ..) if strengthens_tls(&name, &value) => keep(&name),
            _ if IGNORED.split(' ').any(|ignored| ignored == lower) => {}
            // The name may be the rest of the password, so it must not be printed.
            _ if follows_password => {
                return Err(
                    "has an unsupported parameter after its password: remove the parameter, or write %26 \
                    for an & in the password"
                        .into(),
                );
            }
            // Ignoring such a parameter could weaken encryption.
            _ if is_tls_name(&name) => return Err(explain_unsupported(&name)),
            _ => keep(&name),
        }
        follows_password = lower == "password";
    }

    let strictest = SSL_MODES.into_iter().rfind(|mode| implied_modes.contains(mode));
    let strictest = strictest.or((is_public && skips_verification && !is_postgres).then_some("preferred"));
    url.query.extend(stated_mode.or(strictest.map(Into::into)).map(|mode| ("ssl-mode".into(), mode)));

    // These parts are printed, and would show the password of a URL such as `//host/db;password=…`.
    if [Some(&url.host), url.path.as_ref(), url.user.as_ref()]
        .into_iter()
        .flatten()
        .any(|part| part.contains('='))
    {
        return Err("has parameters in its host, database or user: write them after a ?, joined by &".into());
    }
    Ok(())
}

/// Returns whether a TLS parameter of libpq asks for nothing that consign's connections lack, so that ignoring it cannot
/// weaken them. rustls sends the server's name, never compresses, and has no version below 1.2.
pub fn is_harmless_libpq_tls(name: &str, value: &str) -> bool {
    matches!(
        (name, value),
        ("sslcompression" | "ssl_max_protocol_version" | "sslkeylogfile", _)
            | ("sslsni", "1")
            | ("sslcertmode", "allow")
            | ("ssl_min_protocol_version", "TLSv1" | "TLSv1.1" | "TLSv1.2")
            | ("sslcrl" | "sslcrldir" | "sslpassword" | "ssl_min_protocol_version", "")
    )
}

/// Translates the TLS modes of MariaDB's JDBC driver. Other words are validated later.
fn mysql_mode(word: &str) -> &str {
    match word {
        "disable" => "disabled",
        "trust" => "required",
        "verify_full" => "verify_identity",
        other => other,
    }
}
