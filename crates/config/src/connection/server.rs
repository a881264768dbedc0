//! Validates the URLs of database servers and their TLS settings.
//!
//! The drivers read their settings from the URL's query, so keys such as `tls` and `schema` are added to it. This
//! applies to `[store]`, to outboxes with their own `url` (*shards*), and to `[database.NAME]`.

use consign_core::declared::nearest_name;
use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_store::mysql::tls_parameters::{UNNAMED_UNSUPPORTED, explain_unsupported, is_tls_name};
use consign_store::postgres;

use super::database::Database;
use super::tls::{TlsFiles, check_client, tls_files};
use crate::checker::Checker;
use crate::parsing::text::Limit;
use crate::raw::RawStore;
use crate::url::ConnectionUrl;
use crate::url::dialect::{MYSQL_KEYS, SSL_MODES, is_harmless_libpq_tls};

/// How the URLs of one kind of server are written.
struct UrlSyntax {
    example: &'static str,
    /// All known query parameters.
    keys: &'static [&'static str],
    /// How many of the first `keys` an error message lists.
    listed: usize,
    /// The parameter for the TLS mode, and two of its values.
    mode: &'static str,
    off: &'static str,
    verified: &'static str,
    /// The parameters for the certificate authority, the client's certificate and its key.
    files: [&'static str; 3],
}

const MYSQL: UrlSyntax = UrlSyntax {
    example: "mysql://user@host:3306/database",
    keys: &MYSQL_KEYS,
    listed: 7,
    mode: "ssl-mode",
    off: "disabled",
    verified: "verify_identity",
    files: ["ssl-ca", "ssl-cert", "ssl-key"],
};

const POSTGRES: UrlSyntax = UrlSyntax {
    example: "postgres://user@host:5432/database",
    keys: postgres::Options::PARAMETERS,
    listed: 20,
    mode: "sslmode",
    off: "disable",
    verified: "verify-full",
    files: ["sslrootcert", "sslcert", "sslkey"],
};

/// The TLS mode for database connections.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Tls {
    /// Follow the URL. By default, verify a public host, and encrypt to others if they support it.
    #[default]
    AsUrl,
    /// Encryption is explicitly disabled.
    Off,
    /// Verify the server's certificate and host name against the public authorities and the CA file.
    Verified(TlsFiles),
}

/// Validates the TLS keys of `[store]`.
pub fn read_tls(checker: &mut Checker<'_>, raw: &mut RawStore) -> Tls {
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
pub fn server_url(
    checker: &mut Checker<'_>,
    section: &str,
    url: &str,
    password_file: Option<String>,
    tls: &Tls,
) -> Option<ConnectionUrl> {
    let key = format!("{section}.url");
    let password_key = format!("{section}.password_file");
    let schemes = ["postgres", "postgresql", "mysql", "mariadb"];
    let mut url = checker.url(&key, url, &schemes, (&password_key, password_file))?;

    let syntax = if url.is_postgres() { &POSTGRES } else { &MYSQL };
    if url.path.is_none() && !(url.is_postgres() && url.parameter("dbname").is_some()) {
        checker.reject(&key, format!("the URL has no database name: write {}", syntax.example));
    }
    check_query(checker, &key, &url, syntax);
    if url.is_postgres() {
        if let Err(StoreError::Data(problem)) = postgres::Options::new(url.expose()).check() {
            checker.reject(&key, problem);
        }
        if *tls != Tls::AsUrl {
            // `sslrootcert=system` selects a TLS mode by itself, and the keys of `[store]` must decide.
            url.query.retain(|(name, value)| name != "sslrootcert" || value != "system");
        }
    }

    // If a parameter is repeated, the driver uses the last value.
    let mut append = |key: &str, value: String| url.query.push((key.into(), value));
    match tls {
        Tls::AsUrl => {}
        Tls::Off => append(syntax.mode, syntax.off.into()),
        Tls::Verified(TlsFiles { ca, client_cert, client_key }) => {
            append(syntax.mode, syntax.verified.into());
            for (key, file) in syntax.files.into_iter().zip([ca, client_cert, client_key]) {
                if let Some(file) = file {
                    append(key, file.display().to_string());
                }
            }
        }
    }
    Some(url)
}

/// Adds the keys `schema` and `pooled` of `section` to the URL's query, where the driver reads them.
pub fn add_postgres_keys(
    checker: &mut Checker<'_>,
    section: &str,
    database: &mut Database,
    schema: Option<String>,
    pooled: bool,
) {
    match database.server_url_mut() {
        Some(url) if url.is_postgres() => {
            if schema
                .as_ref()
                .is_some_and(|names| names.split(',').any(|name| !(1..=63).contains(&name.trim().len())))
            {
                checker.reject(
                    &format!("{section}.schema"),
                    "must be a name of 1 to 63 bytes, such as \"shop\"",
                );
            }
            url.query.extend(schema.map(|name| ("schema".into(), name)));
            url.query.extend(pooled.then(|| ("pgbouncer".into(), "true".into())));
        }
        _ => checker.forbid(section, &["schema", "pooled"], "applies only to PostgreSQL: remove it"),
    }
}

/// Gives a shard the schema and the pooler setting of `[store]`, unless the shard's URL has its own.
pub fn inherit_from_store(shard: &mut ConnectionUrl, home: &ConnectionUrl) {
    for names in [&["schema", "currentSchema"][..], &["pgbouncer"]] {
        if names.iter().all(|name| shard.parameter(name).is_none()) {
            shard.query.extend(home.query.iter().filter(|(name, _)| names.contains(&name.as_str())).cloned());
        }
    }
}

/// Checks the URL's query, because the driver ignores unknown parameters, and rejects some values without naming the
/// parameter.
fn check_query(checker: &mut Checker<'_>, key: &str, url: &ConnectionUrl, syntax: &UrlSyntax) {
    for (name, value) in &url.query {
        let is_known =
            syntax.keys.contains(&name.as_str()) || url.is_postgres() && is_harmless_libpq_tls(name, value);
        // Ignoring such a parameter could weaken encryption. `translate_tls` has judged those of a MySQL URL.
        if !is_known && url.is_postgres() && is_tls_name(name) {
            let problem =
                if url.may_spill_password { UNNAMED_UNSUPPORTED.into() } else { explain_unsupported(name) };
            checker.reject(key, format!("the URL {problem}"));
        } else if !is_known {
            let (text, fix) = if url.may_spill_password {
                (
                    "the URL has an unknown query parameter that has no effect".into(),
                    "remove the parameter, or write %3F for a ? and %26 for an & in the password".into(),
                )
            } else {
                (
                    format!("the URL's query parameter {name:?} is unknown and has no effect"),
                    suggest_replacement(name, syntax),
                )
            };
            checker.add_finding(Finding::error("url-key-unknown", key, text, fix));
        } else if !url.is_postgres()
            && matches!(name.as_str(), "ssl-mode" | "sslmode")
            && !SSL_MODES.contains(&value.to_ascii_lowercase().as_str())
        {
            checker
                .reject(key, format!("the URL has an unknown ssl-mode: use one of {}", SSL_MODES.join(", ")));
        } else if name == "options" && value.to_ascii_lowercase().contains("timezone=") {
            checker.add_finding(Finding::warning(
                "url-time-zone",
                key,
                "the time zone in the URL's options has no effect, because the driver overrides it with UTC",
                "remove it, and set time_zone in [store]",
            ));
        } else if matches!(name.as_str(), "time-zone" | "timezone") {
            checker.add_finding(Finding::warning(
                "url-time-zone",
                key,
                format!(
                    "the URL's query parameter {name:?} has no effect on the time zone of consign's sessions"
                ),
                "remove it, and set time_zone in [store]",
            ));
        } else if name == "statement-cache-capacity" && value.parse::<usize>().is_err() {
            checker.reject(key, "statement-cache-capacity in the URL must be a whole number");
        } else if (syntax.files.contains(&name.as_str())
            || matches!(name.as_str(), "sslca" | "sslcert" | "sslkey"))
            && let Err(problem) = Limit::PEM.check_file(value.as_ref())
        {
            checker.reject(key, format!("the {name} file {problem}"));
        }
    }
}

fn suggest_replacement(name: &str, UrlSyntax { keys, listed, mode, verified, .. }: &UrlSyntax) -> String {
    let name = name.to_ascii_lowercase().replace('_', "-");
    match nearest_name(&name, keys.iter().copied()) {
        Some("time-zone" | "timezone") => "remove it, and set time_zone in [store]".into(),
        Some(near) => format!("write {near}, or remove it"),
        None if name.contains("ssl") || name.contains("tls") => {
            format!("write tls = \"verified\" in [store] instead, or {mode}={verified} in the url")
        }
        None => format!("remove it; the supported parameters are {}", keys[..*listed].join(", ")),
    }
}
