//! The `tls_*_file` keys, which databases and destinations share.

use std::path::PathBuf;

use consign::effects::TlsOptions;

use crate::checker::Checker;
use crate::parsing::text::Limit;
use crate::url::ConnectionUrl;

/// Paths of PEM files for TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate authorities to trust. `None` uses the system's.
    pub ca: Option<PathBuf>,
    /// The client's certificate chain.
    pub client_cert: Option<PathBuf>,
    /// The client's private key.
    pub client_key: Option<PathBuf>,
}

impl TlsFiles {
    pub(crate) fn options(&self) -> TlsOptions {
        let Self { ca, client_cert, client_key } = self.clone();
        TlsOptions { ca_file: ca, client_cert, client_key, server_name: None }
    }
}

/// Validates the `tls_*_file` keys of the section at `key`.
pub fn tls_files(
    checker: &mut Checker<'_>,
    key: &str,
    ca: Option<String>,
    client_cert: Option<String>,
    client_key: Option<String>,
) -> TlsFiles {
    let files = TlsFiles {
        ca: checker.file(&format!("{key}.tls_ca_file"), ca, Limit::PEM),
        client_cert: checker.file(&format!("{key}.tls_client_cert_file"), client_cert, Limit::PEM),
        client_key: checker.file(&format!("{key}.tls_client_key_file"), client_key, Limit::PEM),
    };
    if let Some(path) = &files.client_key {
        checker.check_secret(&format!("{key}.tls_client_key_file"), path);
    }
    files
}

/// Rejects TLS files unless the URL has the scheme `encrypted`, such as `amqps`. Includes [`check_client`].
pub fn check_tls(
    checker: &mut Checker<'_>,
    key: &str,
    url: &ConnectionUrl,
    encrypted: &'static str,
    tls: &TlsFiles,
) {
    if url.scheme != encrypted && *tls != TlsFiles::default() {
        let text = format!("TLS files are set, but the URL does not use TLS: write {encrypted}://");
        checker.reject(&format!("{key}.url"), text);
    }
    check_client(checker, key, tls);
}

/// Requires the client certificate and its private key to be set together.
pub fn check_client(checker: &mut Checker<'_>, key: &str, tls: &TlsFiles) {
    match (&tls.client_cert, &tls.client_key) {
        (Some(_), None) => {
            checker.reject(
                &format!("{key}.tls_client_cert_file"),
                "a client certificate needs its private key: add tls_client_key_file",
            );
        }
        (None, Some(_)) => {
            checker.reject(
                &format!("{key}.tls_client_key_file"),
                "a private key needs its client certificate: add tls_client_cert_file",
            );
        }
        (Some(_), Some(_)) | (None, None) => {}
    }
}
