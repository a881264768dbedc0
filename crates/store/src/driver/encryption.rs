//! TLS settings, and the check for connections that are unencrypted or unverified.
//!
//! The MySQL and PostgreSQL drivers each describe their connection as a [`Transport`]. `consign doctor` reports
//! its finding, and a process logs it at startup.

use std::net::IpAddr;

use consign_core::finding::Finding;
use consign_core::ports::StoreError;

/// The TLS mode of connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Encryption {
    /// Use the URL's `ssl-mode` or `sslmode`. Without one, encrypt if the server supports it.
    #[default]
    AsUrl,
    /// Never encrypt.
    Off,
    /// Always encrypt, without verifying the server.
    Required,
    /// Always encrypt, and verify the server's certificate.
    VerifyCertificate,
    /// Always encrypt, and verify the server's certificate and host name.
    VerifyIdentity,
}

const CODE: &str = "session-encryption";
const FIX: &str = "verify the server: in [store], set tls_ca_file to the authority that signed its certificate, or tls = \
     \"verified\" for a public authority; if you pass your own pool, use its mode that verifies the host name. See \
     docs/operations/security.md";

/// How a server is reached.
pub(super) struct Transport<'h> {
    /// `None` for a Unix socket.
    pub(super) host: Option<&'h str>,
    /// The effective mode. `AsUrl` means encryption only if the server offers it.
    pub(super) mode: Encryption,
    /// Whether the operator has accepted the risk by disabling TLS in the config. That makes the error a warning.
    pub(super) accepted: bool,
}

impl Transport<'_> {
    /// Builds the `doctor` finding about TLS. `encrypted` is the state observed on a live session.
    pub(super) fn finding(&self, encrypted: bool) -> Finding {
        let fine = || Finding::fine(CODE, "session", "the connection is local or uses verified TLS");
        self.exposure_finding(Some(encrypted)).unwrap_or_else(fine)
    }

    /// Reports a remote connection that could be read or intercepted. `encrypted` is `None` if no session was
    /// inspected.
    pub(super) fn exposure_finding(&self, encrypted: Option<bool>) -> Option<Finding> {
        let subject = format!("connection to {}", self.host.filter(|host| !is_this_machine(host))?);
        let text = match (self.mode, encrypted) {
            (Encryption::VerifyIdentity, _) => return None,
            // The driver trusts the public authorities in addition to the configured one.
            (Encryption::VerifyCertificate, _) => {
                let text = "the server's certificate is verified, but its host name is not: any certificate from a \
                 public authority can impersonate the server";
                return Some(Finding::warning(CODE, subject, text, FIX));
            }
            (Encryption::Off, _) | (Encryption::AsUrl, Some(false)) => {
                "the connection is not encrypted: an attacker on the network can read all payloads"
            }
            (Encryption::AsUrl, None) => {
                "the connection is encrypted only if the server offers TLS, and the server is not verified: an \
             attacker on the network can read and modify all traffic"
            }
            (Encryption::AsUrl | Encryption::Required, _) => {
                "the connection is encrypted, but the server is not verified: an attacker on the network can \
             read and modify all traffic"
            }
        };
        let finding = if self.accepted { Finding::warning } else { Finding::error };
        Some(finding(CODE, subject, text.to_owned(), FIX.to_owned()))
    }
}

/// Appends advice to a TLS error.
pub(super) fn with_tls_advice(error: StoreError) -> StoreError {
    let StoreError::Unavailable(text) = error else { return error };
    // rustls cannot parse such a certificate, so it fails even where nothing is verified (launchbadge/sqlx#3091).
    let advice = if text.contains("UnsupportedCertVersion") {
        ": the server's certificate (its ssl_cert file), or the client certificate if [store] names one, is an X.509 version 1 \
         certificate, which consign cannot use even without verification. Replace it with a version 3 certificate (one with \
         extensions, such as subjectAltName), or write tls = \"off\" in [store] to connect without encryption"
    } else if text.contains("CaUsedAsEndEntity") {
        // OpenSSL accepts such a certificate, so the application may well connect to the same server.
        ": the server's certificate is marked as a certificate authority, as `openssl req -x509` does by default, so consign \
         cannot verify it. Replace it with one that has basicConstraints = CA:FALSE and a subjectAltName with the host name"
    } else if text.contains("invalid peer certificate") {
        ": connect with a host name that is in the server's certificate, and set tls_ca_file to the \
         authority that signed it"
    } else if text.contains("server does not support TLS") {
        ": give the server a certificate, or set tls = \"off\" in [store] if unencrypted traffic is \
         acceptable"
    } else {
        ""
    };
    StoreError::Unavailable(text + advice)
}

fn is_this_machine(host: &str) -> bool {
    if let Ok(address) = host.parse::<IpAddr>() {
        return address.to_canonical().is_loopback();
    }
    let name = host.trim_end_matches('.').to_ascii_lowercase();
    name == "localhost" || name.ends_with(".localhost")
}

#[cfg(all(test, feature = "mysql"))]
mod tests {
    use consign_core::finding::Severity;

    use super::*;
    use crate::driver::mysql::Options;

    fn severity(url: &str, accepted: bool) -> Option<Severity> {
        let options = Options::new(url).connect_options().expect("a url");
        crate::driver::mysql::connection::transport(&options, accepted)
            .exposure_finding(None)
            .map(|finding| finding.severity)
    }

    #[test]
    fn a_version_1_certificate_error_names_both_fixes() {
        let error = "invalid peer certificate: Other(OtherError(UnsupportedCertVersion))";

        let text = with_tls_advice(StoreError::Unavailable(error.into())).to_string();

        for words in ["X.509 version 1", "ssl_cert", "version 3", "tls = \"off\""] {
            assert!(text.contains(words), "{text}");
        }
        assert!(!text.contains("tls_ca_file"), "{text}");
    }

    #[test]
    fn the_error_for_an_authority_as_the_servers_certificate_names_the_extensions() {
        let error = "invalid peer certificate: Other(OtherError(CaUsedAsEndEntity))";

        let text = with_tls_advice(StoreError::Unavailable(error.into())).to_string();

        assert!(text.contains("CA:FALSE") && text.contains("subjectAltName"), "{text}");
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
