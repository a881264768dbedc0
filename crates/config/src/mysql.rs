//! Validates MySQL URLs and their TLS settings.

use consign_core::declared::nearest_name;
use consign_core::finding::Finding;

use super::checker::Checker;
use super::destination::{TlsFiles, check_client, tls_files};
use super::raw::RawStore;
use super::text::Limit;
use super::url::ConnectionUrl;

/// The query parameters that the driver supports. The last five are alternative spellings without a hyphen.
const QUERY_KEYS: [&str; 14] = [
    "ssl-mode",
    "ssl-ca",
    "ssl-cert",
    "ssl-key",
    "charset",
    "collation",
    "socket",
    "time-zone",
    "statement-cache-capacity",
    "sslmode",
    "sslca",
    "sslcert",
    "sslkey",
    "timezone",
];
const SSL_MODES: [&str; 5] = ["disabled", "preferred", "required", "verify_ca", "verify_identity"];

/// The TLS mode for database connections.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Tls {
    /// Follow the URL. By default, encrypt if the server supports it, without verifying the certificate.
    #[default]
    AsUrl,
    /// Encryption is explicitly disabled.
    Off,
    /// Verify the server's certificate and host name against the public authorities and the CA file.
    Verified(TlsFiles),
}

/// Validates the TLS keys of `[store]`.
pub fn tls(checker: &mut Checker<'_>, raw: &mut RawStore) -> Tls {
    let files = [&mut raw.tls_ca_file, &mut raw.tls_client_cert_file, &mut raw.tls_client_key_file];
    let [ca, client_cert, client_key] = files.map(Option::take);
    let files = tls_files(checker, "store", ca, client_cert, client_key);
    check_client(checker, "store", &files);
    let has_files = files != TlsFiles::default();
    let Some(word) = &raw.tls else { return if has_files { Tls::Verified(files) } else { Tls::AsUrl } };
    let words = [("verified", Tls::Verified(files)), ("off", Tls::Off)];
    let tls = checker.choice("store.tls", word, &words).unwrap_or_default();
    if tls == Tls::Off && has_files {
        checker.reject(
            "store.tls",
            "TLS is \"off\", but TLS files are set: write \"verified\" or remove the files",
        );
    }
    tls
}

/// Parses the URL of `section` and adds the TLS settings to its query, so that every connection uses them.
pub fn mysql_url(
    checker: &mut Checker<'_>,
    section: &str,
    url: &str,
    password_file: Option<String>,
    tls: &Tls,
) -> Option<ConnectionUrl> {
    let (key, password_key) = (format!("{section}.url"), format!("{section}.password_file"));
    let mut url = checker.url(&key, url, &["mysql", "mariadb"], (&password_key, password_file))?;
    if url.path.is_none() {
        checker.reject(&key, "the URL has no database name: write mysql://user@host:3306/database");
    }
    check_query(checker, &key, &url);
    // If a parameter is repeated, the driver uses the last value.
    let mut append = |key: &str, value: String| url.query.push((key.into(), value));
    match tls {
        Tls::AsUrl => {}
        Tls::Off => append("ssl-mode", "disabled".into()),
        Tls::Verified(TlsFiles { ca, client_cert, client_key }) => {
            append("ssl-mode", "verify_identity".into());
            for (key, file) in [("ssl-ca", ca), ("ssl-cert", client_cert), ("ssl-key", client_key)] {
                if let Some(file) = file {
                    append(key, file.display().to_string());
                }
            }
        }
    }
    Some(url)
}

/// The driver ignores unknown parameters, and rejects some values without naming the parameter.
fn check_query(checker: &mut Checker<'_>, key: &str, url: &ConnectionUrl) {
    // A query that contains `@` may be the rest of a password.
    let is_shown = !url.query.iter().any(|(name, value)| name.contains('@') || value.contains('@'));
    for (name, value) in &url.query {
        if !QUERY_KEYS.contains(&name.as_str()) {
            let (text, fix) = if is_shown {
                (
                    format!("the URL's query parameter {name:?} is unknown and has no effect"),
                    suggest_replacement(name),
                )
            } else {
                (
                    "the URL has an unknown query parameter that has no effect".into(),
                    "remove the parameter, or write %3F if the ? is part of the password".into(),
                )
            };
            checker.add_finding(Finding::error("url-key-unknown", key, text, fix));
        } else if matches!(name.as_str(), "ssl-mode" | "sslmode")
            && !SSL_MODES.contains(&value.to_ascii_lowercase().as_str())
        {
            checker
                .reject(key, format!("the URL has an unknown ssl-mode: use one of {}", SSL_MODES.join(", ")));
        } else if name == "statement-cache-capacity" && value.parse::<usize>().is_err() {
            checker.reject(key, "statement-cache-capacity in the URL must be a whole number");
        } else if matches!(name.as_str(), "ssl-ca" | "sslca" | "ssl-cert" | "sslcert" | "ssl-key" | "sslkey")
            && let Err(problem) = Limit::PEM.check_file(value.as_ref())
        {
            checker.reject(key, format!("the {name} file {problem}"));
        }
    }
}

fn suggest_replacement(name: &str) -> String {
    let name = name.to_ascii_lowercase().replace('_', "-");
    match nearest_name(&name, QUERY_KEYS) {
        Some(near) => format!("write {near}, or remove it"),
        None if name.contains("ssl") || name.contains("tls") => {
            "write tls = \"verified\" in [store] instead, or ssl-mode=verify_identity in the url".into()
        }
        None => format!("remove it; the supported parameters are {}", QUERY_KEYS[..9].join(", ")),
    }
}
