//! `[destination.NAME]`: the brokers and HTTP providers that events are sent to, and their topology.

use std::collections::BTreeMap;
use std::path::PathBuf;

use consign::effects::{Options, TlsOptions};
use consign_core::relay::RelaySettings;
use consign_core::route::DestinationName;

use super::checker::Checker;
use super::raw::{RawBroker, RawDestination};
use super::source::TYPES;
use super::text::Limit;
use super::url::ConnectionUrl;

mod embedded;
pub mod http;
pub mod rabbitmq;
mod rocketmq;

pub use embedded::EmbeddedConfig;
pub use rabbitmq::RabbitMqConfig;
pub use rocketmq::{GroupConfig, RocketMqConfig, TIMEOUT_MAX, Target, check_relay, kind_word};

/// Maximum length of an AMQP short string, in bytes.
const NAME_BYTES_MAX: usize = 255;

#[derive(Clone, Debug)]
pub enum DestinationConfig {
    /// A RabbitMQ broker.
    RabbitMq(Box<RabbitMqConfig>),
    /// A RocketMQ cluster.
    RocketMq(Box<RocketMqConfig>),
    /// A queue file on this machine.
    Embedded(EmbeddedConfig),
    /// An HTTP provider, such as a payment API.
    Http(Box<Options>),
}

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

impl DestinationConfig {
    /// Returns the provider options if this is an HTTP destination.
    pub fn provider(&self) -> Option<&Options> {
        if let Self::Http(options) = self { Some(options) } else { None }
    }

    /// Returns the names of the queues or consumer groups that consumers can read.
    pub fn queue_names(&self) -> Vec<&str> {
        match self {
            Self::RabbitMq(broker) => {
                broker.topology.queues.iter().map(|queue| queue.name.as_str()).collect()
            }
            Self::RocketMq(cluster) => cluster.groups.iter().map(|group| group.name.as_str()).collect(),
            Self::Http(_) => Vec::new(),
            Self::Embedded(file) => file.queues.iter().map(|queue| queue.name.as_str()).collect(),
        }
    }
}

/// Validates every `[destination.NAME]`. Invalid destinations are reported and omitted.
pub fn destinations(
    checker: &mut Checker<'_>,
    raw: BTreeMap<String, RawDestination>,
    relay: &RelaySettings,
) -> BTreeMap<DestinationName, DestinationConfig> {
    let mut destinations = BTreeMap::new();
    for (name, raw) in raw {
        let key = format!("destination.{name}");
        checker.name(&key, &name);
        let destination = match raw.broker {
            Some(RawBroker::RabbitMq(raw)) => rabbitmq::rabbitmq(checker, &key, *raw),
            Some(RawBroker::RocketMq(raw)) => rocketmq::rocketmq(checker, &key, *raw),
            Some(RawBroker::Embedded(raw)) => embedded::embedded(checker, &key, raw),
            Some(RawBroker::Http(raw)) => {
                http::http(checker, &key, *raw, relay).map(|it| DestinationConfig::Http(it.into()))
            }
            None => {
                reject_type(checker, &format!("{key}.type"), raw.kind);
                None
            }
        };
        if let Some(destination) = destination {
            destinations.insert(DestinationName::new(name), destination);
        }
    }
    destinations
}

fn reject_type(checker: &mut Checker<'_>, key: &str, kind: Option<String>) {
    if let Some(kind) =
        checker.required(key, kind, "type = \"rabbitmq\", \"rocketmq\", \"embedded\" or \"http\"")
    {
        checker.choice(key, &kind, &TYPES);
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

fn check_content_type(checker: &mut Checker<'_>, key: &str, content_type: Option<&str>) {
    if content_type.is_some_and(|text| !text.is_empty() && !consign_broker::envelope::is_content_type(text)) {
        let text = "invalid media type: use at most 255 printable ASCII characters, such as \"application/avro\", \
             or \"\" for no content type";
        checker.reject(&format!("{key}.content_type"), text);
    }
}

fn check_tls(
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

fn check_short_string(checker: &mut Checker<'_>, key: &str, name: &str) {
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        checker.reject(
            key,
            format!("names and keys must be 1 to {NAME_BYTES_MAX} bytes long, not {}", name.len()),
        );
    }
}
