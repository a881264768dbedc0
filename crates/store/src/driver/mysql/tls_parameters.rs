//! Translates the TLS parameters of other MySQL drivers into those of sqlx.
//!
//! sqlx ignores a parameter that it does not know, so it would send the password to an unverified server although the
//! URL has `sslaccept=strict`. A `mysql://` URL does not say which driver it was written for. The translation
//! therefore never goes below sqlx's default, which is to encrypt if the server offers it:
//!
//! - A parameter that asks for verification gets it, even beside a weaker mode.
//! - A certificate authority or `ssl=true` implies verification, unless the URL states a mode or relaxes TLS.
//! - A parameter that turns TLS on requires it. On a public host, it implies verification too.
//! - A parameter that disables or relaxes TLS exempts a public host from verification. Otherwise it stays in the query, where
//!   sqlx ignores it and `doctor` reports it.
//! - Any other TLS parameter is an error.
//!
//! Translating the result again changes nothing, so the config and the driver can both do it.

use serde_json::{Map, Value};

use crate::driver::encryption::is_public_host;

/// A parameter with one of these in its name concerns encryption.
const TLS_WORDS: [&str; 6] = ["ssl", "tls", "cert", "keystore", "truststore", "gssenc"];

/// A switch with one of these in its name relaxes TLS when it is on, as `tls-skip-verify` does.
const NEGATIONS: [&str; 7] = ["skip", "disable", "insecure", "invalid", "noverify", "nossl", "trustserver"];

/// Like [`explain_unsupported`], for a parameter whose name may be the rest of a password.
pub const UNNAMED_UNSUPPORTED: &str = "has a TLS parameter that consign cannot apply: remove the parameter, or write %3F \
     for a ? and %26 for an & in the password";

/// The TLS modes, from the weakest to the strictest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mode {
    Disabled,
    Preferred,
    Required,
    VerifyCa,
    VerifyIdentity,
}

impl Mode {
    /// Reads a mode of MySQL's or MariaDB's connectors, of .NET, of Ruby or of libpq. `word` is [`simplified`].
    fn parse(word: &str) -> Option<Self> {
        // Ruby's drivers also accept the names of the C constants, such as `SSL_MODE_VERIFY_CA`.
        match word.strip_prefix("sslmode").unwrap_or(word) {
            "disabled" | "disable" => Some(Self::Disabled),
            "preferred" | "prefered" | "prefer" | "allow" => Some(Self::Preferred),
            "required" | "require" | "trust" => Some(Self::Required),
            "verifyca" => Some(Self::VerifyCa),
            "verifyidentity" | "verifyfull" => Some(Self::VerifyIdentity),
            // `SslMode.java` of MariaDB Connector/J has these aliases.
            other => {
                parse_switch(other).map(|is_on| if is_on { Self::VerifyIdentity } else { Self::Disabled })
            }
        }
    }

    /// Returns the value of sqlx's `ssl-mode`.
    fn name(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::Preferred => "preferred",
            Self::Required => "required",
            Self::VerifyCa => "verify_ca",
            Self::VerifyIdentity => "verify_identity",
        }
    }
}

/// What one query parameter says about TLS.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Meaning {
    /// Nothing that changes the mode.
    Neutral,
    /// A mode that sqlx reads itself.
    OwnMode(Mode),
    /// A mode in another driver's spelling.
    ForeignMode(Mode),
    /// A switch that asks for at least this mode.
    Demands(Mode),
    /// A switch that turns TLS on, and implies a verified certificate and host name.
    Enables,
    /// A switch that turns TLS on, and says nothing about verification.
    Encrypts,
    /// A switch that turns TLS on, and verification off.
    EncryptsUnverified,
    /// A switch that says that this mode is enough.
    Relaxes(Mode),
    /// The file of a certificate authority, and the mode that it implies.
    Authority(Mode),
    ClientCertificate,
    ClientKey,
    Unsupported,
}

impl Meaning {
    /// Returns the strictest mode that other parameters may imply beside this one.
    fn implied_max(self) -> Mode {
        match self {
            Self::OwnMode(_) | Self::ForeignMode(_) => Mode::Disabled,
            Self::Relaxes(mode) => mode,
            Self::EncryptsUnverified => Mode::Required,
            _ => Mode::VerifyIdentity,
        }
    }
}

/// Rewrites the decoded `query` of a URL with this `scheme` and `host`. The error continues a sentence whose subject is the
/// URL, and quotes no value.
pub fn translate_tls(scheme: &str, host: &str, query: &mut Vec<(String, String)>) -> Result<(), String> {
    let meanings = read_query(scheme, query);
    let implied_max = meanings.iter().map(|meaning| meaning.implied_max()).min();
    let implied = |mode: Mode| Some(mode).min(implied_max).filter(|mode| *mode >= Mode::Required);
    let has_own_mode = meanings.iter().any(|meaning| matches!(meaning, Meaning::OwnMode(_)));
    let verifies_by_default =
        !has_own_mode && is_public_host(host) && query.iter().all(|(name, _)| name != "socket");

    let mut own_mode = None;
    let mut wanted_mode = None;
    let mut files = Vec::new();
    let mut kept = Vec::new();
    for (index, ((name, value), meaning)) in query.iter().zip(meanings).enumerate() {
        let mut keep = || kept.push((name.clone(), value.clone()));
        let mut keep_file = |own_name: &str| {
            if name == own_name || *name == own_name.replace('-', "") {
                keep();
            } else {
                files.push((own_name.to_owned(), value.clone()));
            }
        };
        match meaning {
            Meaning::OwnMode(mode) => {
                own_mode = Some(mode);
                keep();
            }
            Meaning::ForeignMode(mode) | Meaning::Demands(mode) if mode >= Mode::Required => {
                wanted_mode = wanted_mode.max(Some(mode));
            }
            Meaning::Enables | Meaning::Encrypts | Meaning::EncryptsUnverified => {
                let may_verify = meaning == Meaning::Enables || verifies_by_default;
                let verified = implied(Mode::VerifyIdentity).filter(|_| may_verify);
                wanted_mode = wanted_mode.max(verified).max(Some(Mode::Required));
            }
            Meaning::ForeignMode(_) | Meaning::Relaxes(_) if verifies_by_default => {
                let verified = implied_max.filter(|mode| *mode == Mode::VerifyCa);
                wanted_mode = wanted_mode.max(verified).max(Some(Mode::Preferred));
            }
            Meaning::Authority(mode) => {
                wanted_mode = wanted_mode.max(implied(mode));
                keep_file("ssl-ca");
            }
            Meaning::ClientCertificate => keep_file("ssl-cert"),
            Meaning::ClientKey => keep_file("ssl-key"),
            Meaning::Neutral | Meaning::ForeignMode(_) | Meaning::Demands(_) | Meaning::Relaxes(_) => keep(),
            Meaning::Unsupported => return Err(describe_unsupported(query, index)),
        }
    }

    // If a parameter is repeated, sqlx uses the last value. So a file in sqlx's own spelling overrides a translated one.
    let stricter_mode = wanted_mode.filter(|mode| Some(*mode) > own_mode);
    *query = files;
    query.extend(kept);
    query.extend(stricter_mode.map(|mode| ("ssl-mode".to_owned(), mode.name().to_owned())));
    Ok(())
}

/// Returns whether a parameter asks for encryption or verification in a way that [`translate_tls`] applies.
pub fn strengthens_tls(name: &str, value: &str) -> bool {
    match read_parameter("mysql", name, value) {
        Meaning::OwnMode(mode) | Meaning::ForeignMode(mode) | Meaning::Demands(mode) => {
            mode >= Mode::Required
        }
        Meaning::Enables
        | Meaning::Encrypts
        | Meaning::EncryptsUnverified
        | Meaning::Authority(_)
        | Meaning::ClientCertificate
        | Meaning::ClientKey => true,
        Meaning::Neutral | Meaning::Relaxes(_) | Meaning::Unsupported => false,
    }
}

/// Returns whether the name of a parameter suggests that it concerns encryption.
pub fn is_tls_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    TLS_WORDS.iter().any(|word| name.contains(word))
}

/// Explains that consign cannot apply the TLS parameter `name`, in the same form as the error of [`translate_tls`].
pub fn explain_unsupported(name: &str) -> String {
    format!(
        "has the TLS parameter {name:?}, which consign cannot apply: replace it with sslmode, or with tls and \
         tls_ca_file in [store]"
    )
}

/// Returns the meaning of each parameter.
fn read_query(scheme: &str, query: &[(String, String)]) -> Vec<Meaning> {
    let mut meanings: Vec<_> =
        query.iter().map(|(name, value)| read_parameter(scheme, name, value)).collect();

    // To Prisma, `sslcert` is the certificate authority (`quaint/src/connector/mysql/url.rs`). To other drivers it is
    // the client's certificate, which is useless without its key.
    if !meanings.contains(&Meaning::ClientKey) {
        for ((name, _), meaning) in query.iter().zip(&mut meanings) {
            if name == "sslcert" && *meaning == Meaning::ClientCertificate {
                *meaning = Meaning::Authority(Mode::VerifyCa);
            }
        }
    }
    meanings
}

fn read_parameter(scheme: &str, name: &str, value: &str) -> Meaning {
    let word = simplified(value);
    if matches!(name, "ssl-mode" | "sslmode") {
        return match Mode::parse(&word) {
            Some(mode) if value.eq_ignore_ascii_case(mode.name()) => Meaning::OwnMode(mode),
            Some(mode) => Meaning::ForeignMode(mode),
            // The config and sqlx reject the value.
            None => Meaning::Neutral,
        };
    }

    // Doctrine and Laravel pass on PDO's options, as in `driverOptions[1009]` and `options[1009]`. The numbers are the
    // values of `PDO::MYSQL_ATTR_SSL_*` with mysqlnd.
    let simple_name = simplified(name);
    let key = simple_name.strip_prefix("driver").unwrap_or(&simple_name);
    let key = key.strip_prefix("mysqlattr").unwrap_or(key);
    // An empty value asks for nothing, but a bare `ssl-verify-server-cert` may be meant as a flag.
    if value.is_empty() && !key.contains("verify") {
        return Meaning::Neutral;
    }

    match (key, parse_switch(&word)) {
        ("tlssniservername", _) if name == "tls-sni-servername" => Meaning::Neutral,

        // `ssl_ca` means the same as in a URL that names a SQLAlchemy driver.
        ("sslca", _) if name == "ssl_ca" => Meaning::Authority(Mode::VerifyIdentity),
        ("sslca" | "tlsca" | "serversslcert" | "cacertificatefile" | "options1009", _) => {
            Meaning::Authority(Mode::VerifyCa)
        }
        ("sslcert" | "tlscert" | "options1008", _) => Meaning::ClientCertificate,
        ("sslkey" | "tlskey" | "options1007", _) => Meaning::ClientKey,
        ("options1010", _) => Meaning::Unsupported,

        // With `tls=true`, Go verifies the certificate and the host name (`dsn.go` of go-sql-driver/mysql).
        ("tls", Some(true)) | ("trustservercertificate", Some(false)) => {
            Meaning::Demands(Mode::VerifyIdentity)
        }
        // MariaDB's JDBC driver verifies the server when it encrypts, and Connector/J does not.
        ("usessl", Some(true)) if scheme == "mariadb" => Meaning::Enables,
        ("usessl" | "requiressl", Some(true)) => Meaning::Encrypts,
        ("usessl", Some(false)) | ("ssldisabled", Some(true)) => Meaning::Relaxes(Mode::Disabled),
        ("ssldisabled" | "disablesslhostnameverification", Some(false)) => Meaning::Neutral,
        // Drivers disagree on whether `ssl=true` verifies the server, so assume that it does.
        ("ssl", Some(true)) => Meaning::Enables,
        ("ssl", _) if value.trim_start().starts_with('{') => read_node_options(value),
        // The only named profile of Node's mysql2.
        ("ssl", _) if word == "amazonrds" => Meaning::Demands(Mode::VerifyIdentity),
        ("ssl" | "tls" | "sslmode" | "tlsmode", _) => match word.as_str() {
            "skipverify" | "noverify" | "insecure" => Meaning::EncryptsUnverified,
            _ => Mode::parse(&word).map_or(Meaning::Unsupported, Meaning::ForeignMode),
        },

        ("sslaccept", _) if word == "strict" => Meaning::Demands(Mode::VerifyIdentity),
        ("sslaccept", _) if word == "acceptinvalidcerts" => Meaning::EncryptsUnverified,
        ("disablesslhostnameverification", Some(true)) => Meaning::Relaxes(Mode::VerifyCa),
        _ => read_verification(key, &word).unwrap_or_else(|| read_unknown(name, &word)),
    }
}

/// Reads a switch that turns verification on or off. Returns `None` if `key` is no such switch.
fn read_verification(key: &str, word: &str) -> Option<Meaning> {
    let (when_on, when_off) = match key {
        "verifyservercertificate" | "sslverifycert" | "verifyca" => (Mode::VerifyCa, Mode::Required),
        "sslverifyidentity" | "sslcheckhostname" | "verifyidentity" => (Mode::VerifyIdentity, Mode::VerifyCa),
        "sslverify"
        | "sslverifyservercert"
        | "options1014"
        | "rejectunauthorized"
        | "sslrejectunauthorized" => (Mode::VerifyIdentity, Mode::Required),
        _ => return None,
    };
    // PyMySQL also accepts `ssl_verify_cert=required`.
    Some(match parse_switch(word).or((word == "required").then_some(true)) {
        Some(true) => Meaning::Demands(when_on),
        Some(false) => Meaning::Relaxes(when_off),
        None => Meaning::Unsupported,
    })
}

/// Reads the JSON object that Node's mysql2 accepts as `ssl`. `rejectUnauthorized` is true by default
/// (`lib/connection_config.js`).
fn read_node_options(json: &str) -> Meaning {
    let Ok(options) = serde_json::from_str::<Map<String, Value>>(json) else { return Meaning::Unsupported };
    let is_off = |key: &str| options.get(key) == Some(&Value::Bool(false));
    let is_supported = |(key, value): (&String, &Value)| match key.as_str() {
        "rejectUnauthorized" | "verifyIdentity" => value.is_boolean(),
        // rustls has no older version.
        "minVersion" => matches!(value.as_str(), Some("TLSv1" | "TLSv1.1" | "TLSv1.2")),
        _ => false,
    };

    if is_off("rejectUnauthorized") {
        Meaning::EncryptsUnverified
    } else if !options.iter().all(is_supported) {
        Meaning::Unsupported
    } else if is_off("verifyIdentity") {
        Meaning::Demands(Mode::VerifyCa)
    } else {
        // mysql2 checks the host name only with `verifyIdentity`. But without that check, any certificate of a public
        // authority could impersonate the server.
        Meaning::Demands(Mode::VerifyIdentity)
    }
}

/// Reads a parameter without a rule of its own. Drivers have many switches that turn TLS or one of its checks off, so
/// these are recognised by their form, such as `requireSSL=false` and `tls-skip-verify`.
fn read_unknown(name: &str, word: &str) -> Meaning {
    if !is_tls_name(name) {
        return Meaning::Neutral;
    }

    let key = simplified(name);
    let is_negated = NEGATIONS.iter().any(|negation| key.contains(negation));
    let is_on = parse_switch(word).or(word.is_empty().then_some(true));
    // `fallbackToSystemTrustStore=false` has that form too, but restricts the authorities.
    if is_on == Some(is_negated) && !key.contains("truststore") {
        Meaning::Relaxes(Mode::Required)
    } else {
        Meaning::Unsupported
    }
}

fn parse_switch(word: &str) -> Option<bool> {
    match word {
        "true" | "1" | "yes" | "on" => Some(true),
        "false" | "0" | "no" | "off" | "none" => Some(false),
        _ => None,
    }
}

/// Keeps only letters and digits, in lower case, so that `ssl_mode`, `sslMode` and `SSL Mode` are equal.
fn simplified(text: &str) -> String {
    text.chars().filter(char::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase()).collect()
}

/// Describes the parameter at `index`. Its name is omitted if it may be part of a password with an unencoded `?` or `&`.
fn describe_unsupported(query: &[(String, String)], index: usize) -> String {
    let follows_password = query[..index].iter().any(|(name, _)| name.eq_ignore_ascii_case("password"));
    let has_at = query.iter().any(|(name, value)| name.contains('@') || value.contains('@'));
    if follows_password || has_at {
        return UNNAMED_UNSUPPORTED.into();
    }
    explain_unsupported(&query[index].0)
}
