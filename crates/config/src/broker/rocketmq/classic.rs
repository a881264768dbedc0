//! Validates the keys of a RocketMQ destination without `url`. It uses no gRPC proxy: it asks its `name_servers`
//! for the brokers, and publishes to them over the *classic* protocol, which config keys call *remoting*.

use std::collections::BTreeMap;

use consign_rocketmq::Address;

use super::REMOTING_TLS;
use super::keys::{Keys, RawTopic};
use crate::checker::Checker;
use crate::connection::tls::{TlsFiles, check_client};
use crate::url::ConnectionUrl;

/// The end of an error about a feature that the classic protocol lacks.
pub const NEEDS_PROXY: &str = "a RocketMQ 5 proxy, but the destination has no url and can only publish: start a proxy \
                               (mqbroker --enable-proxy), and add url = \"rocketmq://host:8081\"";

/// For each topic with `brokers`, those brokers with their number of queues.
pub type FixedQueues = BTreeMap<String, Vec<(String, u32)>>;

/// Rejects the keys for proxies if there is no `url`, and those for the classic protocol if there is one.
pub(super) fn check_keys(checker: &mut Checker<'_>, key: &str, raw: &Keys) {
    if raw.url.is_none() {
        let text = "lists proxies, but the destination has no url: add url, or remove this key";
        return checker.forbid(key, &["endpoints", "remoting_endpoints"], text);
    }
    let text = "applies only without url: write rocketmq://access-key:secret-key@host:8081 in url";
    checker.forbid(key, &["access_key", "secret_key"], text);
    for index in 0..raw.topic.len() {
        let text = "has no effect, because the proxy chooses the queue: remove this key, or url";
        checker.forbid(&format!("{key}.topic[{index}]"), &["brokers"], text);
    }
}

/// Returns whether the connections use TLS.
pub(super) fn read_tls(checker: &mut Checker<'_>, key: &str, word: Option<&str>, tls: &TlsFiles) -> bool {
    let is_secure = checker.choice(&format!("{key}.remoting_tls"), word.unwrap_or("off"), &REMOTING_TLS);
    if is_secure == Some(false) {
        let text = "has no effect without TLS: write remoting_tls = \"verified\"";
        checker.forbid(key, &["tls_ca_file", "tls_client_cert_file", "tls_client_key_file"], text);
    }
    check_client(checker, key, tls);
    is_secure.unwrap_or_default()
}

/// The unvalidated credentials.
pub(super) struct AccessKeys {
    pub access_key: Option<String>,
    pub secret_key: Option<String>,
    pub password_file: Option<String>,
}

impl AccessKeys {
    /// Returns the URL of a name server with these credentials.
    pub fn read(self, checker: &mut Checker<'_>, key: &str, name_server: &Address) -> Option<ConnectionUrl> {
        // The config paths, for errors.
        let [access_path, secret_path, file_key] =
            ["access_key", "secret_key", "password_file"].map(|name| format!("{key}.{name}"));
        let secrets = self.secret_key.iter().chain(&self.password_file).count();
        if secrets != usize::from(self.access_key.is_some()) {
            checker.reject(
                key,
                "has incomplete credentials: write access_key with one of secret_key and password_file",
            );
        }

        let text = format!("rocketmq://{name_server}");
        let mut url = checker.url(
            &format!("{key}.name_servers[0]"),
            &text,
            &["rocketmq"],
            (&file_key, self.password_file),
        )?;

        if let Some(text) = self.access_key {
            url.user = Some(checker.expanded(&access_path, &text)?.expose().to_owned());
        }
        if let Some(text) = self.secret_key {
            if !text.contains("${") {
                checker.note_inline_secret(&secret_path);
            }
            url.password = Some(checker.expanded(&secret_path, &text)?);
        }
        Some(url)
    }
}

/// Collects the topics that list their `brokers`. With a fixed list, an aggregate's events stay on one queue even
/// while its broker is down, which keeps their order.
pub fn fixed_queues(raw: &Keys) -> FixedQueues {
    let list = |topic: &RawTopic| {
        let queues = u32::try_from(topic.queues).ok()?;
        let mut list: Vec<_> = topic.brokers.iter().map(|broker| (broker.clone(), queues)).collect();
        // The Java client numbers the queues in this order.
        list.sort();
        list.dedup();
        Some((topic.name.clone()?, list))
    };
    raw.topic.iter().filter(|topic| !topic.brokers.is_empty()).filter_map(list).collect()
}
