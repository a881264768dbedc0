//! The url of a MySQL server: what the driver reads of its query, and how connections are kept from others.

use consign_core::declared::nearest_name;
use consign_core::finding::Finding;

use super::checker::Checker;
use super::destination::{TlsFiles, check_client, tls_files};
use super::raw::RawStore;
use super::text::Limit;
use super::url::ConnectionUrl;

/// What the driver knows of a query; each may be written with and without its dash, where it has two spellings.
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

/// Who can read connections to a server, as `[store]` says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Tls {
    /// As the url says; without a word there, encrypted when the server offers it, and nobody verified.
    #[default]
    AsUrl,
    /// Whoever is on the way: that was decided.
    Off,
    /// Only the server: its certificate and its name are verified, by public authorities and those of a file.
    Verified(TlsFiles),
}

/// Checks what `[store]` says about encryption.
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
        checker.refuse(
            "store.tls",
            "is \"off\" although tls files are given: write \"verified\", or remove them",
        );
    }
    tls
}

/// The url of `section`, which must name a database, with `tls` in its query, so that all who connect by it do so alike.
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
        checker.refuse(&key, "names no database: write mysql://user@host:3306/database");
    }
    check_query(checker, &key, &url);
    // The driver takes the last of several.
    let mut say = |key: &str, value: String| url.query.push((key.into(), value));
    match tls {
        Tls::AsUrl => {}
        Tls::Off => say("ssl-mode", "disabled".into()),
        Tls::Verified(TlsFiles { ca, client_cert, client_key }) => {
            say("ssl-mode", "verify_identity".into());
            for (key, file) in [("ssl-ca", ca), ("ssl-cert", client_cert), ("ssl-key", client_key)] {
                if let Some(file) = file {
                    say(key, file.display().to_string());
                }
            }
        }
    }
    Some(url)
}

/// The driver passes over keys that it does not know, and refuses some values without naming them.
fn check_query(checker: &mut Checker<'_>, key: &str, url: &ConnectionUrl) {
    // With an `@` behind the question mark, the query may be the rest of a password.
    let is_shown = !url.query.iter().any(|(name, value)| name.contains('@') || value.contains('@'));
    for (name, value) in &url.query {
        if !QUERY_KEYS.contains(&name.as_str()) {
            let (text, fix) = if is_shown {
                (format!("the query has {name:?}, which does nothing"), instead_of(name))
            } else {
                (
                    "the query has a key that does nothing".into(),
                    "remove it; write a ? of the password as %3F".into(),
                )
            };
            checker.tolerate(Finding::error("url-key-unknown", key, text, fix));
        } else if matches!(name.as_str(), "ssl-mode" | "sslmode")
            && !SSL_MODES.contains(&value.to_ascii_lowercase().as_str())
        {
            checker.refuse(
                key,
                format!("has an ssl-mode that does not exist: use one of {}", SSL_MODES.join(", ")),
            );
        } else if name == "statement-cache-capacity" && value.parse::<usize>().is_err() {
            checker.refuse(key, "has a statement-cache-capacity that is no number");
        } else if matches!(name.as_str(), "ssl-ca" | "sslca" | "ssl-cert" | "sslcert" | "ssl-key" | "sslkey")
            && let Err(problem) = Limit::PEM.check_file(value.as_ref())
        {
            checker.refuse(key, format!("the file of {name} {problem}"));
        }
    }
}

/// What to write instead of an unknown key.
fn instead_of(name: &str) -> String {
    let name = name.to_ascii_lowercase().replace('_', "-");
    match nearest_name(&name, QUERY_KEYS) {
        Some(near) => format!("write {near}, or remove it"),
        None if name.contains("ssl") || name.contains("tls") => {
            "write tls = \"verified\" in [store] instead, or ssl-mode=verify_identity in the url".into()
        }
        None => format!("remove it; known are {}", QUERY_KEYS[..9].join(", ")),
    }
}
