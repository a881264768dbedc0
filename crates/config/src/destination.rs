//! `[destination.NAME]`, and the keys that several destination types have. The types are in [`crate::broker`].

use std::collections::BTreeMap;
use std::path::PathBuf;

use consign::effects::TlsOptions;
use consign_core::relay::RelaySettings;
use consign_core::route::DestinationName;

use super::broker::{Destinations, TYPES};
use super::checker::Checker;
use super::raw::RawDestination;
use super::text::Limit;
use super::url::ConnectionUrl;

/// Maximum length of an AMQP short string, in bytes.
const NAME_BYTES_MAX: usize = 255;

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

/// Validates every `[destination.NAME]`. Invalid destinations are reported and omitted.
pub fn destinations(
    checker: &mut Checker<'_>,
    raw: BTreeMap<String, RawDestination>,
    relay: &RelaySettings,
) -> Destinations {
    let mut destinations = BTreeMap::new();
    for (name, raw) in raw {
        let key = format!("destination.{name}");
        checker.name(&key, &name);
        let Some(broker) = raw.broker else {
            reject_type(checker, &format!("{key}.type"), raw.kind);
            continue;
        };
        destinations.extend(broker.read(checker, &key, relay).map(|it| (DestinationName::new(name), it)));
    }
    destinations
}

fn reject_type(checker: &mut Checker<'_>, key: &str, kind: Option<String>) {
    let names: Vec<String> = TYPES.iter().map(|(name, _)| format!("{name:?}")).collect();
    let (last, others) = names.split_last().expect("the list of types is not empty");
    if let Some(kind) = checker.required(key, kind, &format!("type = {} or {last}", others.join(", "))) {
        checker.choice(key, &kind, TYPES);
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

pub fn check_content_type(checker: &mut Checker<'_>, key: &str, content_type: Option<&str>) {
    if content_type.is_some_and(|text| !text.is_empty() && !consign_broker::envelope::is_content_type(text)) {
        let text = "invalid media type: use at most 255 printable ASCII characters, such as \"application/avro\", \
             or \"\" for no content type";
        checker.reject(&format!("{key}.content_type"), text);
    }
}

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

pub fn check_short_string(checker: &mut Checker<'_>, key: &str, name: &str) {
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        checker.reject(
            key,
            format!("names and keys must be 1 to {NAME_BYTES_MAX} bytes long, not {}", name.len()),
        );
    }
}
