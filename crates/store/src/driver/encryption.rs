//! TLS settings, and the check for connections that are unencrypted or unverified.
//!
//! Both drivers follow two rules:
//!
//! - A [public host](is_public_host) is verified, unless the URL or the options state a weaker mode.
//! - If a certificate is verified against a named authority, so is its host name. sqlx always trusts the system's authorities
//!   too (`connector` in its `tls_rustls.rs`), so a certificate for any other name could otherwise impersonate the server.
//!
//! The MySQL and PostgreSQL drivers each describe their connection as a [`Transport`]. `consign doctor` reports
//! its finding, and a process logs it at startup.

use std::net::IpAddr;

use consign_core::finding::Finding;
use consign_core::ports::StoreError;

/// The TLS mode of connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Encryption {
    /// Use the URL's `ssl-mode` or `sslmode`. Without one, verify a public host, and encrypt to others if they support it.
    #[default]
    AsUrl,
    /// Never encrypt.
    Off,
    /// Always encrypt, without verifying the server.
    Required,
    /// Always encrypt, and verify the server's certificate. With a named authority, also verify the host name.
    VerifyCertificate,
    /// Always encrypt, and verify the server's certificate and host name.
    VerifyIdentity,
}

const CODE: &str = "session-encryption";
const FIX: &str = "verify the server: in [store], set tls_ca_file to the authority that signed its certificate, or tls = \
     \"verified\" for a public authority; if you pass your own pool, use its mode that verifies the host name. See \
     docs/operations/security.md";

const TO_VERIFY: &str = "To verify the server, use a host name that is in its certificate, and name its authority with \
     tls_ca_file in [store], or with sslrootcert in the URL (MySQL: ssl-ca)";
const TO_SKIP_VERIFICATION: &str = "To encrypt without verification, make sslmode=require (MySQL: ssl-mode=required) the only \
     TLS setting of the URL and of [store]";

/// The last labels of names that only a private network resolves: those of RFC 6762, appendix G, and of RFC 8375, and those of
/// Kubernetes and Consul.
#[rustfmt::skip]
const INTERNAL_SUFFIXES: [&str; 13] = [
    ".localhost", ".localdomain", ".local", ".internal", ".intranet", ".private", ".corp", ".home", ".lan", ".home.arpa",
    ".svc", ".default", ".consul",
];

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
pub fn with_tls_advice(error: StoreError) -> StoreError {
    let StoreError::Unavailable(text) = error else { return error };
    // rustls cannot parse such a certificate, so it fails even where nothing is verified (launchbadge/sqlx#3091).
    let advice = if text.contains("UnsupportedCertVersion") {
        ": the server's certificate (its ssl_cert file), or the client certificate if [store] names one, is an X.509 version 1 \
         certificate, which consign cannot use even without verification. Replace it with a version 3 certificate (one with \
         extensions, such as subjectAltName), or write tls = \"off\" in [store] to connect without encryption"
    } else if text.contains("CaUsedAsEndEntity") {
        // OpenSSL accepts such a certificate, so the application may well connect to the same server.
        &format!(
            ": the server's certificate is marked as a certificate authority, as `openssl req -x509` does by default, so consign \
             cannot verify it. Replace it with one that has basicConstraints = CA:FALSE and a subjectAltName with the host name. \
             {TO_SKIP_VERIFICATION}"
        )
    } else if text.contains("invalid peer certificate") {
        &format!(". {TO_VERIFY}. {TO_SKIP_VERIFICATION}")
    } else if text.contains("server does not support TLS") {
        &format!(
            ", so give it a certificate. {TO_VERIFY}. To connect without encryption, set tls = \"off\" in [store], or make \
             sslmode=disable (MySQL: ssl-mode=disabled) the only TLS setting of the URL"
        )
    } else {
        ""
    };
    StoreError::Unavailable(text + advice)
}

/// Returns whether a URL's host may be on the internet. Private addresses, single labels and internal suffixes are not. Only the
/// text decides, because an attacker on the network could forge the answer of DNS.
pub fn is_public_host(host: &str) -> bool {
    match host.trim_matches(['[', ']']).parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(IpAddr::V4(ip)) => {
            // The shared address space of RFC 6598, which cloud networks and VPNs use.
            let is_shared = matches!(ip.octets(), [100, 64..=127, ..]);
            !(ip.is_private() || is_shared || ip.is_link_local() || ip.is_loopback() || ip.is_unspecified())
        }
        Ok(IpAddr::V6(ip)) => {
            !(ip.is_unique_local() || ip.is_unicast_link_local() || ip.is_loopback() || ip.is_unspecified())
        }
        Err(_) => {
            let name = host.trim_end_matches('.').to_ascii_lowercase();
            name.contains('.') && !INTERNAL_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
        }
    }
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
    fn only_the_text_of_a_host_decides_whether_it_is_public() {
        let private = "localhost db DB. postgres.shop.svc pg.shop.svc.cluster.local. pg.default host.docker.internal \
                       127.0.0.1 0.0.0.0 10.0.0.7 172.31.0.1 192.168.1.1 100.64.0.1 [::1] fd00::7 [fe80::1] ::ffff:10.0.0.7";
        let public = "db.example.com DB.EXAMPLE.COM. example.com db.internal.example.com localhost.example db.notlocal \
                      203.0.113.7 172.32.0.1 100.128.0.1 [2001:db8::1] ::ffff:203.0.113.7";

        for (hosts, expected) in [(private, false), (public, true)] {
            for host in hosts.split(' ') {
                assert_eq!(is_public_host(host), expected, "{host}");
            }
        }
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
            let url = format!("mysql://u@{host}/x?ssl-mode=preferred");
            assert_eq!(severity(&url, false), Some(Severity::Error), "{host}");
        }
        assert_eq!(severity("mysql://u@db/x", false), Some(Severity::Error));
        let with = |mode: &str| severity(&format!("mysql://u@db/x?ssl-mode={mode}"), false);
        assert_eq!(with("disabled"), Some(Severity::Error));
        assert_eq!(with("required"), Some(Severity::Error));
        assert_eq!(with("verify_ca"), Some(Severity::Warning));
        assert_eq!(with("verify_identity"), None);
        assert_eq!(severity("mysql://u@db/x?socket=/run/mysqld.sock", false), None);
        assert_eq!(severity("mysql://u@db/x?ssl-mode=disabled", true), Some(Severity::Warning));
    }
}
