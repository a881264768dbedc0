//! `type = "rocketmq"`: proxies, name servers, message type, topics and consumer groups.
//!
//! RocketMQ has two protocols. A *proxy* speaks gRPC. Brokers speak the *classic* protocol, which RocketMQ and the
//! config keys call *remoting*, and so do the *name servers*, which list the brokers of each topic. A destination with
//! a `url` publishes and consumes through proxies, and uses the classic protocol only for administration. One without
//! a `url` publishes over the classic protocol, and cannot consume.
//!
//! RocketMQ's message types are mutually exclusive, and a topic accepts only one. Invalid combinations are
//! rejected here, because silently dropping a message group or a delay would break ordering or timing.

use std::collections::BTreeSet;
use std::net::Ipv6Addr;
use std::time::Duration;

use consign::service::assembly::Receiver;
use consign_broker::rocketmq::message_id::MessageIds;
use consign_broker::rocketmq::{
    EmptyBody, Filter, Group, MessageType, StoredStatus, Subscription, Topic, TopicKind,
};
use consign_core::finding::Finding;
use consign_core::relay::RelaySettings;
use consign_rocketmq::Address;

use crate::checker::Checker;
use crate::connection::tls::{TlsFiles, check_tls, tls_files};
use crate::section::envelope::read_content_type;
use crate::url::{ConnectionUrl, whole_placeholder};

pub mod classic;
mod cluster;
pub mod connect;
mod consumer;
pub mod keys;
mod names;
mod open;

use keys::{Keys, RawGroup, RawTopic};

const PROXY_PORT: u16 = 8081;
const REMOTING_PORT: u16 = 8080;
const NAME_SERVER_PORT: u16 = 9876;
/// Maximum timeout in a URL, in seconds. Other clients use milliseconds, so larger values suggest a mix-up.
const TIMEOUT_MAX: u16 = 300;
/// A proxy's default limit on delays (`maxDelayTimeMills`), in seconds.
const DELAY_MAX: u64 = 86_400;
/// For how many seconds a proxy can hide a delivered message from other consumers.
const INVISIBLE: std::ops::RangeInclusive<u64> = 10..=43_200;
const REMOTING_TLS: [(&str, bool); 2] = [("verified", true), ("off", false)];

/// A RocketMQ cluster and the topics and groups that it must have.
#[derive(Clone, Debug)]
pub struct RocketMqConfig {
    /// The URL of the first proxy, or else of the first name server. Its user is the access key and its password is
    /// the secret key.
    pub url: ConnectionUrl,
    /// All proxies, including the first. Empty if the relay publishes over the classic protocol.
    pub proxies: Vec<Address>,
    /// The proxies' remoting listeners, used to list group members. May be empty.
    pub remoting_proxies: Vec<Address>,
    /// The name servers, used to create and check the topology. Empty disables administration.
    pub name_servers: Vec<Address>,
    /// TLS files, all unset if TLS is not used.
    pub tls: TlsFiles,
    /// Whether connections to name servers, brokers and remoting listeners also use TLS.
    pub secure_administration: bool,
    /// The type of message that the relay sends.
    pub message_type: MessageType,
    /// Send statuses that count as success even though the message is not yet durable.
    pub accepted: Vec<StoredStatus>,
    /// How to handle an event with an empty payload.
    pub empty_body: EmptyBody,
    /// Whether a message's id is the event id, or is derived in the format that RocketMQ's tools can open.
    pub message_ids: MessageIds,
    /// Larger payloads are rejected before sending. `None` uses the broker's default limit.
    pub message_bytes_max: Option<usize>,
    /// The content type of messages whose event names none.
    pub content_type: String,
    pub topics: Vec<Topic>,
    pub fixed_queues: classic::FixedQueues,
    /// The consumer groups.
    pub groups: Vec<GroupConfig>,
}

/// A consumer group with its single subscription. Members with differing subscriptions would lose messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    pub name: String,
    /// The topic and the tag filter.
    pub subscription: Subscription,
    /// Whether the messages of a message group are delivered one at a time, in order.
    pub ordered: bool,
    /// Number of redeliveries before the broker moves a message to the group's dead-letter topic.
    pub retries: u32,
    /// Whether failed deliveries return to the broker instead of being parked in the database.
    pub broker_retries: bool,
    /// Whether recorded dead letters are also forwarded to the group's dead-letter topic.
    pub dead_letter_topic: bool,
    /// How long a delivered message stays hidden from other consumers.
    pub invisible: Duration,
}

impl GroupConfig {
    /// Returns the part of the group's settings that brokers store.
    pub fn group(&self) -> Group {
        let Self { name, ordered, retries, subscription, .. } = self.clone();
        Group { name, ordered, retries, subscriptions: vec![subscription] }
    }

    /// Returns whether failed deliveries return to the broker, which then counts their attempts.
    pub const fn keeps_refused(&self) -> bool {
        self.ordered || self.broker_retries
    }
}

impl RocketMqConfig {
    /// Returns the configured topic with this name.
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.iter().find(|topic| topic.name == name)
    }

    /// Returns the configured group with this name.
    pub fn group(&self, name: &str) -> Option<&GroupConfig> {
        self.groups.iter().find(|group| group.name == name)
    }

    /// Returns `message_type` as it is spelled in the config.
    pub const fn message_word(&self) -> &'static str {
        match self.message_type {
            MessageType::Normal => "normal",
            MessageType::Fifo => "fifo",
            MessageType::Delay(_) => "delay",
        }
    }

    /// Returns whether `topic` accepts the message type that the relay sends.
    pub const fn may_send_to(&self, topic: &Topic) -> bool {
        matches!(
            (&topic.kind, self.message_type),
            (TopicKind::Mixed, _)
                | (TopicKind::Normal, MessageType::Normal)
                | (TopicKind::Fifo, MessageType::Fifo)
                | (TopicKind::Delay, MessageType::Delay(_))
        )
    }

    /// Returns whether the relay publishes over the classic protocol, without a proxy.
    pub(crate) const fn is_classic(&self) -> bool {
        self.proxies.is_empty()
    }

    /// Two destinations count as one cluster if they share a proxy.
    fn is_same_cluster(&self, other: &Self) -> bool {
        self.proxies.iter().any(|proxy| other.proxies.contains(proxy))
    }
}

pub fn read(checker: &mut Checker<'_>, key: &str, raw: Keys, _: &RelaySettings) -> Option<RocketMqConfig> {
    classic::check_keys(checker, key, &raw);
    let fixed_queues = classic::fixed_queues(&raw);
    let message_type = message_type(checker, key, raw.message_type.as_deref(), raw.delay_seconds);
    let statuses_key = format!("{key}.accept_statuses");
    let statuses = StoredStatus::ALL.map(|status| (status.name(), status));
    let mut accepted = Vec::new();
    for (index, word) in raw.accept_statuses.iter().enumerate() {
        accepted.extend(checker.choice(&format!("{statuses_key}[{index}]"), word, &statuses));
    }

    let topics: Vec<_> = raw
        .topic
        .into_iter()
        .enumerate()
        .filter_map(|(index, raw)| read_topic(checker, &format!("{key}.topic[{index}]"), raw))
        .collect();
    let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    checker.unique(&names, |index| format!("{key}.topic[{index}].name"));

    let groups: Vec<_> = raw
        .group
        .into_iter()
        .enumerate()
        .filter_map(|(index, raw)| read_group(checker, &format!("{key}.group[{index}]"), raw, &topics))
        .collect();
    let mut group_names = BTreeSet::new();
    for (index, group) in groups.iter().enumerate() {
        if !group_names.insert(group.name.clone()) {
            let text = format!("{:?} is used twice: {}", group.name, ONE_SUBSCRIPTION);
            checker.reject(&format!("{key}.group[{index}].name"), text);
        }
    }

    let bodies = [("reject", EmptyBody::Reject), ("placeholder", EmptyBody::Placeholder)];
    let empty_body = raw.empty_body.as_deref().unwrap_or("reject");
    let empty_body = checker.choice(&format!("{key}.empty_body"), empty_body, &bodies);
    let ids = [("event_id", MessageIds::EventId), ("rocketmq", MessageIds::Derived)];
    let message_ids = raw.message_ids.as_deref().unwrap_or("event_id");
    let message_ids = checker.choice(&format!("{key}.message_ids"), message_ids, &ids).unwrap_or_default();
    let content_type = read_content_type(checker, key, raw.content_type);
    let bytes_key = format!("{key}.message_bytes_max");
    let message_bytes_max = raw.message_bytes_max.map(|bytes| checker.within(&bytes_key, bytes, 1..=1 << 30));

    let tls = tls_files(checker, key, raw.tls_ca_file, raw.tls_client_cert_file, raw.tls_client_key_file);
    let mut proxies = read_addresses(checker, &format!("{key}.endpoints"), &raw.endpoints, PROXY_PORT);
    let remoting_proxies =
        read_addresses(checker, &format!("{key}.remoting_endpoints"), &raw.remoting_endpoints, REMOTING_PORT);
    let name_servers =
        read_addresses(checker, &format!("{key}.name_servers"), &raw.name_servers, NAME_SERVER_PORT);

    let (url, secure_administration) = if raw.url.is_none() && !raw.name_servers.is_empty() {
        let login = classic::AccessKeys {
            access_key: raw.access_key,
            secret_key: raw.secret_key,
            password_file: raw.password_file,
        };
        let is_secure = classic::read_tls(checker, key, raw.remoting_tls.as_deref(), &tls);
        (login.read(checker, key, name_servers.first()?)?, is_secure)
    } else {
        let url = read_url(checker, key, raw.url, raw.password_file)?;
        check_tls(checker, key, &url, "rocketmqs", &tls);
        if name_servers.is_empty() {
            let text = "has no effect without name_servers: add name_servers or remove this key";
            checker.forbid(key, &["remoting_endpoints", "remoting_tls"], text);
        }
        let has_name_servers = !name_servers.is_empty();
        let is_secure =
            secure_administration(checker, key, raw.remoting_tls.as_deref(), &url, has_name_servers);
        proxies.insert(0, Address { host: url.host.clone(), port: url.port.unwrap_or(PROXY_PORT) });
        (url, is_secure)
    };

    Some(RocketMqConfig {
        url,
        proxies,
        remoting_proxies,
        name_servers,
        tls,
        secure_administration,
        message_type: message_type?,
        accepted,
        empty_body: empty_body?,
        message_ids,
        message_bytes_max,
        content_type,
        topics,
        fixed_queues,
        groups,
    })
}

/// Returns whether the remoting protocol uses TLS. It is off by default, which is reported
/// if the URL is `rocketmqs://`.
fn secure_administration(
    checker: &mut Checker<'_>,
    key: &str,
    word: Option<&str>,
    url: &ConnectionUrl,
    has_name_servers: bool,
) -> bool {
    let url_key = format!("{key}.url");
    let tls_key = format!("{key}.remoting_tls");
    let behind_tls = url.scheme == "rocketmqs";
    let Some(word) = word else {
        if behind_tls && has_name_servers {
            checker.add_finding(Finding::error(
                "administration-in-plain-text",
                url_key,
                "rocketmqs:// encrypts only connections to proxies; connections to name servers, brokers \
                 and remoting_endpoints expose the access key, all commands and looked-up messages in plain \
                 text",
                "set remoting_tls = \"verified\" if those servers have certificates, or remoting_tls = \
                 \"off\" if the network is trusted",
            ));
        }
        return false;
    };

    let secure = checker.choice(&tls_key, word, &REMOTING_TLS).unwrap_or_default();
    if secure && !behind_tls {
        checker.reject(&tls_key, "\"verified\" requires TLS to the proxies too: write rocketmqs:// in url");
    }
    secure
}

const ONE_SUBSCRIPTION: &str = "all members of a group must have the same subscription, because the proxy discards messages that a \
     member did not subscribe to; give each subscription its own group";

fn read_url(
    checker: &mut Checker<'_>,
    key: &str,
    url: Option<String>,
    password_file: Option<String>,
) -> Option<ConnectionUrl> {
    let url_key = format!("{key}.url");
    let example =
        "url = \"rocketmq://access-key@host:8081\" for a proxy, or only name_servers = [\"host:9876\"]";
    let url = checker.required(&url_key, url, example)?;
    let several = "the URL lists several proxies: keep the first and move the others to endpoints";
    // `Checker::url` would report a list only as an invalid host.
    if consign_socket::url::parse(&url).is_ok_and(|parts| parts.addresses.len() > 1) {
        checker.reject(&url_key, several);
        return None;
    }

    let password_key = format!("{key}.password_file");
    let url = checker.url(&url_key, &url, &["rocketmq", "rocketmqs"], (&password_key, password_file))?;
    // A variable in the host may also hold a list.
    if url.host.contains(',') {
        checker.reject(&url_key, several);
    }
    if url.path.is_some() {
        checker.reject(&url_key, "a RocketMQ URL cannot have a path: remove the path");
    }
    if url.user.is_some() != url.password.is_some() {
        let text =
            "the URL has only one of access key and secret key: write both or neither, or add password_file";
        checker.reject(&url_key, text);
    }

    // Errors must not quote the query: it may be the rest of a password with an unescaped `?`.
    let known = |name: &str| matches!(name, "connection_timeout" | "request_timeout" | "access_points_only");
    let fits = |(name, value): &(String, String)| match name.as_str() {
        "connection_timeout" | "request_timeout" => value.parse::<u16>().is_ok_and(|seconds| seconds > 0),
        "access_points_only" => value.parse::<bool>().is_ok(),
        _ => true,
    };
    if url.query.iter().any(|(name, _)| name == "namespace") {
        let text = "RocketMQ 5 proxies ignore the namespace parameter, so environments would share topics: remove \
             it and use distinct topic and group names in each environment";
        checker.reject(&url_key, text);
    } else if !url.query.iter().all(|(name, _)| known(name)) {
        let text = "the URL has an unknown query parameter: use connection_timeout, request_timeout or \
             access_points_only";
        checker.reject(&url_key, text);
    } else if !url.query.iter().all(fits) {
        let text = "the URL has an invalid query value: timeouts are whole seconds from 1 to 65535, and \
             access_points_only is true or false";
        checker.reject(&url_key, text);
    } else {
        check_timeouts(checker, &url_key, &url);
    }
    Some(url)
}

fn check_timeouts(checker: &mut Checker<'_>, key: &str, url: &ConnectionUrl) {
    for (name, value) in url.query.iter().filter(|(name, _)| name != "access_points_only") {
        let Some(seconds) = value.parse().ok().filter(|seconds: &u16| *seconds > TIMEOUT_MAX) else {
            continue;
        };
        checker.add_finding(Finding::error(
            "timeout-in-milliseconds",
            key,
            format!("{name}={seconds} is read as seconds and capped at {TIMEOUT_MAX}"),
            format!(
                "write {name}={} if you meant milliseconds, or else at most {TIMEOUT_MAX}",
                (seconds / 1000).max(1)
            ),
        ));
    }
}

/// Parses a list of `host:port`. `port` is the default.
fn read_addresses(checker: &mut Checker<'_>, key: &str, written: &[String], port: u16) -> Vec<Address> {
    let mut addresses = Vec::new();
    for (index, text) in written.iter().enumerate() {
        let key = format!("{key}[{index}]");
        let variable =
            whole_placeholder(text).and_then(|name| checker.environment.variables.get(name)).cloned();
        // A variable can list whole addresses, as RocketMQ's `NAMESRV_ADDR` does. A bare IPv6 address is only a host.
        if let Some(list) = variable.filter(|value| value.parse::<Ipv6Addr>().is_err()) {
            let entries = list.trim().trim_end_matches(';').split([';', ',']);
            addresses.extend(entries.filter_map(|entry| read_address(checker, &key, entry.trim(), port)));
        } else {
            addresses.extend(read_address(checker, &key, text, port));
        }
    }
    addresses
}

fn read_address(checker: &mut Checker<'_>, key: &str, text: &str, port: u16) -> Option<Address> {
    if text.contains("://") {
        checker.reject(key, format!("expected an address, not a URL: write host:{port}"));
        return None;
    }
    let url = checker.url(key, &format!("rocketmq://{text}"), &["rocketmq"], ("", None))?;
    if url.user.is_some() || url.path.is_some() || !url.query.is_empty() || url.host.contains(',') {
        checker.reject(key, format!("expected only a host and a port: write host:{port}"));
    }
    Some(Address { host: url.host, port: url.port.unwrap_or(port) })
}

/// Validates `message_type` together with `delay_seconds`, which only the type "delay" has.
fn message_type(
    checker: &mut Checker<'_>,
    key: &str,
    word: Option<&str>,
    delay: Option<u64>,
) -> Option<MessageType> {
    let words = [
        ("normal", Some(MessageType::Normal)),
        ("fifo", Some(MessageType::Fifo)),
        ("delay", Some(MessageType::Delay(Duration::ZERO))),
        // Listed so that it gets its own error below.
        ("transaction", None),
    ];
    let type_key = format!("{key}.message_type");
    let delay_key = format!("{key}.delay_seconds");
    let word = word.unwrap_or("normal");
    let chosen = checker.choice(&type_key, word, &words)?;
    if chosen.is_none() {
        checker.reject(
            &type_key,
            "a relay cannot send transactional messages: use normal, fifo or delay here, and send them from \
             your service with a TransactionProducer (see [transaction])",
        );
    }

    match (chosen, delay) {
        (Some(MessageType::Delay(_)), Some(seconds)) => {
            Some(MessageType::Delay(checker.seconds(&delay_key, seconds, 1..=DELAY_MAX)))
        }
        (Some(MessageType::Delay(_)), None) => {
            checker.reject(
                &delay_key,
                "required key is missing: write delay_seconds = 60, or use another message_type",
            );
            None
        }
        (_, Some(seconds)) => {
            checker.reject(
                &delay_key,
                format!(
                    "a delay of {seconds} s cannot be combined with message_type = {word:?}: set \
                     message_type = \"delay\", or remove delay_seconds and schedule events with available_at"
                ),
            );
            None
        }
        (chosen, None) => chosen,
    }
}

fn read_topic(checker: &mut Checker<'_>, key: &str, raw: RawTopic) -> Option<Topic> {
    let name_key = format!("{key}.name");
    let name = checker.required(&name_key, raw.name, "name = \"orders\"");
    if let Some(name) = &name {
        names::check_topic(checker, &name_key, name);
    }
    let kinds = [
        ("normal", TopicKind::Normal),
        ("fifo", TopicKind::Fifo),
        ("delay", TopicKind::Delay),
        ("transaction", TopicKind::Transaction),
        ("mixed", TopicKind::Mixed),
    ];
    let kind = checker.choice(&format!("{key}.type"), &raw.kind, &kinds);
    let queues = checker.within(&format!("{key}.queues"), raw.queues, 1..=1024);
    Some(Topic { name: name?, kind: kind?, queues })
}

fn read_group(checker: &mut Checker<'_>, key: &str, raw: RawGroup, topics: &[Topic]) -> Option<GroupConfig> {
    let name_key = format!("{key}.name");
    let topic_key = format!("{key}.topic");
    let name = checker.required(&name_key, raw.name, "name = \"points-award\"");
    if let Some(name) = &name {
        names::check_group(checker, &name_key, name);
    }

    let topic = checker.required(&topic_key, raw.topic, "topic = \"orders\"");
    let mut kind = None;
    if let Some(topic) = &topic {
        let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        checker.known(&topic_key, topic, &names, "add the topic to this destination");
        kind = topics.iter().find(|known| known.name == *topic).map(|known| &known.kind);
    }

    for (index, tag) in raw.tags.iter().enumerate() {
        if tag.trim().is_empty() || tag.contains(['|', ' ', '*']) || tag.chars().any(char::is_control) {
            let text =
                format!("{tag:?} is not a valid tag: write one tag per entry, or tags = [] for all tags");
            checker.reject(&format!("{key}.tags[{index}]"), text);
        }
    }
    if let (Some(true), Some(kind)) = (raw.ordered, kind)
        && !matches!(kind, TopicKind::Fifo | TopicKind::Mixed)
    {
        let text = format!(
            "has no effect on a topic of type {}: change the topic's type to fifo, or remove this key",
            kind_word(kind)
        );
        checker.reject(&format!("{key}.ordered"), text);
    }

    let retries_key = format!("{key}.retries");
    if raw.retries == 0 {
        let text = "must be at least 1 (the default is 16): with 0, messages held by a crashed consumer go to the \
             dead-letter topic unprocessed";
        checker.reject(&retries_key, text);
    }
    let retries = checker.within(&retries_key, raw.retries, 0..=1000);

    let invisible = checker.seconds(&format!("{key}.invisible_seconds"), raw.invisible_seconds, INVISIBLE);
    let ordered = raw.ordered.unwrap_or(kind == Some(&TopicKind::Fifo));
    let filter = if raw.tags.is_empty() { Filter::All } else { Filter::Tag(raw.tags.join(" || ")) };
    Some(GroupConfig {
        name: name?,
        subscription: Subscription { topic: topic?, filter },
        ordered,
        retries,
        broker_retries: raw.broker_retries,
        dead_letter_topic: raw.dead_letter_topic,
        invisible,
    })
}

/// Returns a topic type as it is spelled in the config.
pub fn kind_word(kind: &TopicKind) -> String {
    kind.as_str().to_lowercase()
}

/// Returns what the destination needs to keep the order. A proxy spreads normal messages over their topic's queues.
pub fn receiver(keys: &keys::Keys) -> Receiver {
    match keys.message_type.as_deref() {
        Some("fifo") => Receiver::FifoBroker,
        None | Some("normal") if keys.url.is_none() => Receiver::SequentialBroker,
        _ => Receiver::Unordered,
    }
}
