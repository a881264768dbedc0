//! Whether connections are encrypted, and whether it is known who answers at their other end.

use std::net::IpAddr;

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use sqlx::mysql::{MySqlConnectOptions, MySqlSslMode};

/// Whether connections are encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Encryption {
    /// As the url says; without a word there, encrypted when the server offers it.
    #[default]
    AsUrl,
    /// Never.
    Off,
    /// Always, without verifying the server.
    Required,
    /// Always, the server's certificate verified.
    VerifyCertificate,
    /// Always, the server's certificate and its name verified.
    VerifyIdentity,
}

impl Encryption {
    pub(super) fn apply(self, options: MySqlConnectOptions) -> MySqlConnectOptions {
        match self {
            Self::AsUrl => options,
            Self::Off => options.ssl_mode(MySqlSslMode::Disabled),
            Self::Required => options.ssl_mode(MySqlSslMode::Required),
            Self::VerifyCertificate => options.ssl_mode(MySqlSslMode::VerifyCa),
            Self::VerifyIdentity => options.ssl_mode(MySqlSslMode::VerifyIdentity),
        }
    }
}

pub(super) const CODE: &str = "session-encryption";
const FIX: &str = "have the server verified: tls_ca_file in [store] names the authority that signed its certificate, and tls = \
                   \"verified\" is enough for a public one; a pool of your own needs MySqlSslMode::VerifyIdentity. See \
                   docs/operations/security.md";

/// What is to be said about connections to another machine on which others can read, or answer in the server's place; `None` when
/// nobody can. `encrypted` is what a session found, and `accepted` that going without encryption was decided.
pub(super) fn exposure(
    options: &MySqlConnectOptions,
    accepted: bool,
    encrypted: Option<bool>,
) -> Option<Finding> {
    if options.get_socket().is_some() || is_this_machine(options.get_host()) {
        return None;
    }
    let subject = format!("connection to {}", options.get_host());
    let text = match (options.get_ssl_mode(), encrypted) {
        (MySqlSslMode::VerifyIdentity, _) => return None,
        // The driver adds the configured authority to the public ones.
        (MySqlSslMode::VerifyCa, _) => {
            let text = "the server's certificate is verified and its name is not: whoever has a certificate of any public \
                        authority can answer in its place";
            return Some(Finding::warning(CODE, subject, text, FIX));
        }
        (MySqlSslMode::Disabled, _) | (MySqlSslMode::Preferred, Some(false)) => {
            "it is not encrypted: whoever is on the way reads all payloads"
        }
        (MySqlSslMode::Preferred, None) => {
            "it is encrypted only if the server offers that, and nobody checks who answers: whoever is on the way can read and \
             change everything"
        }
        (MySqlSslMode::Preferred | MySqlSslMode::Required, _) => {
            "it is encrypted, and nobody checks who answers: whoever is on the way can read and change everything"
        }
    };
    let finding = if accepted { Finding::warning } else { Finding::error };
    Some(finding(CODE, subject, text.to_owned(), FIX.to_owned()))
}

/// Says what to do when a server could not prove that it is the right one.
pub(super) fn explained(error: StoreError) -> StoreError {
    let StoreError::Unavailable(text) = error else { return error };
    // rustls cannot parse such a certificate, so it fails even where nothing is verified (launchbadge/sqlx#3091).
    let advice = if text.contains("UnsupportedCertVersion") {
        ": the server's certificate (its ssl_cert file), or the client certificate if [store] names one, is an X.509 version 1 \
         certificate, which consign cannot use even without verification. Replace it with a version 3 certificate (one with \
         extensions, such as subjectAltName), or write tls = \"off\" in [store] to connect without encryption"
    } else if text.contains("invalid peer certificate") {
        ": connect by a name that is in its certificate, and name the authority that signed it in tls_ca_file"
    } else if text.contains("server does not support TLS") {
        ": give it a certificate, or write tls = \"off\" in [store] if others may read along"
    } else {
        ""
    };
    StoreError::Unavailable(text + advice)
}

/// Whether connections to a host stay on this machine, as far as its name tells.
fn is_this_machine(host: &str) -> bool {
    if let Ok(address) = host.parse::<IpAddr>() {
        return address.to_canonical().is_loopback();
    }
    let name = host.trim_end_matches('.').to_ascii_lowercase();
    name == "localhost" || name.ends_with(".localhost")
}

#[cfg(test)]
mod tests {
    use consign_core::finding::Severity;

    use super::*;
    use crate::mysql::Options;

    fn severity(url: &str, accepted: bool) -> Option<Severity> {
        let options = Options::new(url).connect_options().expect("a url");
        exposure(&options, accepted, None).map(|finding| finding.severity)
    }

    #[test]
    fn a_version_1_certificate_is_named_with_both_ways_out() {
        let error = "invalid peer certificate: Other(OtherError(UnsupportedCertVersion))";

        let text = explained(StoreError::Unavailable(error.into())).to_string();

        for words in ["X.509 version 1", "ssl_cert", "version 3", "tls = \"off\""] {
            assert!(text.contains(words), "{text}");
        }
        assert!(!text.contains("tls_ca_file"), "{text}");
    }

    #[test]
    fn only_a_verified_name_or_this_machine_is_safe() {
        for host in [
            "127.0.0.1",
            "127.8.9.1",
            "[::1]",
            "[::ffff:127.0.0.1]",
            "localhost",
            "LOCALHOST.",
            "db.localhost",
        ] {
            assert_eq!(severity(&format!("mysql://u@{host}/x"), false), None, "{host}");
        }
        for host in ["10.0.0.7", "[fe80::1]", "db", "localhost.example", "0.0.0.0"] {
            assert_eq!(severity(&format!("mysql://u@{host}/x"), false), Some(Severity::Error), "{host}");
        }
        let with = |mode: &str| severity(&format!("mysql://u@db/x?ssl-mode={mode}"), false);
        assert_eq!(with("disabled"), Some(Severity::Error));
        assert_eq!(with("required"), Some(Severity::Error));
        assert_eq!(with("verify_ca"), Some(Severity::Warning));
        assert_eq!(with("verify_identity"), None);
        assert_eq!(severity("mysql://u@db/x?socket=/run/mysqld.sock", false), None);
        assert_eq!(severity("mysql://u@db/x?ssl-mode=disabled", true), Some(Severity::Warning));
    }
}
